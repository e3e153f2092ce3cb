//! Deletes versions, subjects and contexts. A soft deletion hides a version, and only a soft-deleted one can be removed for good.

use std::collections::BTreeSet;

use serde_json::json;

use super::error::{Code, Error};
use super::names::{DEFAULT_CONTEXT, context_of, in_context};
use super::queries::{Deleted, Which};
use super::records::{Key, Record};
use super::{Change, Store, Version};

impl Store {
    /// # Errors
    /// If the version does not exist, is in the wrong state, or is referenced.
    pub fn delete_version(&self, subject: &str, which: Which, is_permanent: bool) -> Result<Change<i32>, Error> {
        let hides = which == Which::Latest && !is_permanent;
        let version = self.version(subject, which, if hides { Deleted::Hidden } else { Deleted::Included })?;
        self.check_writable(subject)?;
        let name = format!("version {} of subject {subject}", version.number);
        let records = match (version.is_deleted, is_permanent) {
            (true, true) => self.removal(&[version])?,
            (true, false) => return Err(Code::VersionSoftDeleted.because(already_deleted(&name))),
            (false, true) => return Err(Code::VersionNotSoftDeleted.because(not_yet_deleted(&name))),
            (false, false) => {
                self.check_unreferenced(&[version], Deleted::Hidden)?;
                vec![Record::of_version(&Version {
                    is_deleted: true,
                    ..version.clone()
                })]
            }
        };
        let is_last = is_permanent && self.of_subject(subject).count() == 1;
        let records = records
            .into_iter()
            .chain(self.settings_removal(subject).filter(|_| is_last));
        Ok(Change {
            records: records.collect(),
            answer: version.number,
        })
    }

    /// The answer is the versions that it deletes.
    ///
    /// # Errors
    /// If the subject does not exist, is in the wrong state, or is referenced.
    pub fn delete_subject(&self, subject: &str, is_permanent: bool) -> Result<Change<Vec<i32>>, Error> {
        let all = self.versions(subject, Deleted::Included)?;
        self.check_writable(subject)?;
        let (live, name) = (
            Vec::from_iter(all.iter().copied().filter(|it| !it.is_deleted)),
            format!("subject {subject}"),
        );
        let (records, deleted) = match (live.last(), is_permanent) {
            (None, true) => (
                self.removal(&all)?
                    .into_iter()
                    .chain(self.settings_removal(subject))
                    .collect(),
                &all,
            ),
            (None, false) => return Err(Code::SubjectSoftDeleted.because(already_deleted(&name))),
            (Some(_), true) => return Err(Code::SubjectNotSoftDeleted.because(not_yet_deleted(&name))),
            (Some(_), false) => {
                self.check_unreferenced(&live, Deleted::Hidden)?;
                // It replaces the subject's earlier record in compaction, so it must cover those versions too.
                let last = all.last().map(|it| it.number);
                (
                    vec![Key::DeleteSubject(subject.to_owned()).with(json!({ "version": last }))],
                    &live,
                )
            }
        };
        Ok(Change {
            records,
            answer: deleted.iter().map(|it| it.number).collect(),
        })
    }

    /// # Errors
    /// If it has subjects.
    pub fn delete_context(&self, name: &str) -> Result<Change<()>, Error> {
        let scope = in_context(name, "");
        if let Some(version) = self.in_scope(&scope).next() {
            return Err(Code::ContextNotEmpty.because(format!("the context still has the subject {}", version.subject)));
        }
        let name = Some(context_of(&scope)).filter(|it| *it != DEFAULT_CONTEXT);
        let key = name.map(|it| Key::Context(it.to_owned()));
        Ok(Change {
            records: key.iter().flat_map(|it| self.tombstones(it)).collect(),
            answer: (),
        })
    }

    /// The records that remove these versions for good. Compaction then forgets their ids, so the highest is written down.
    pub(super) fn removal(&self, versions: &[&Version]) -> Result<Vec<Record>, Error> {
        self.check_unreferenced(versions, Deleted::Included)?;
        let highest = versions
            .iter()
            .map(|it| (context_of(&it.subject), it.id))
            .find(|(context, id)| self.highest_id(context) == *id);
        let highest = highest.map(|(context, id)| Key::HighestId(context.to_owned()).with(json!({ "id": id })));
        Ok(highest
            .into_iter()
            .chain(versions.iter().rev().flat_map(|it| self.tombstones(&it.key())))
            .collect())
    }

    fn settings_removal(&self, subject: &str) -> impl Iterator<Item = Record> {
        let mode = self.own_mode(subject).map(|_| Key::Mode(subject.to_owned()));
        let config = self.own_config(subject).map(|_| Key::Config(subject.to_owned()));
        mode.into_iter().chain(config).flat_map(|it| self.tombstones(&it))
    }

    fn check_unreferenced(&self, versions: &[&Version], counted: Deleted) -> Result<(), Error> {
        let own = BTreeSet::from_iter(versions.iter().map(|it| it.revision));
        let is_needed = |version: &&&Version| {
            self.referrers(version)
                .any(|it| counted.shows(it) && !own.contains(&it.revision))
        };
        versions
            .iter()
            .find(is_needed)
            .map_or(Ok(()), |Version { subject, number, .. }| {
                let reason = format!(
                    "another schema references version {number} of subject {subject}; delete that schema first"
                );
                Err(Code::ReferenceExists.because(reason))
            })
    }
}

fn already_deleted(name: &str) -> String {
    format!("{name} is already deleted; add `permanent=true` to remove it for good")
}

fn not_yet_deleted(name: &str) -> String {
    format!("{name} must first be deleted without `permanent=true`")
}
