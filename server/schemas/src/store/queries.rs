//! Finds subjects and versions.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::str::FromStr;

use super::error::{Code, Error};
use super::names::{DEFAULT_CONTEXT, context_of, in_context, is_context, split};
use super::{Place, Store, Version};
use crate::framing::SchemaKey;

/// How many referring versions a search for a right looks at.
const REFERRERS_MAX: usize = 10_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Which {
    Latest,
    Number(i32),
}

/// Whether soft-deleted versions count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Deleted {
    Hidden,
    Included,
    Only,
}

impl Deleted {
    #[must_use]
    pub fn shows(self, version: &Version) -> bool {
        self == Deleted::Included || version.is_deleted == (self == Deleted::Only)
    }
}

impl FromStr for Which {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match text.parse() {
            Ok(number @ 1..) => Ok(Which::Number(number)),
            _ if text == "-1" || text.eq_ignore_ascii_case("latest") => Ok(Which::Latest),
            _ => Err(Code::InvalidVersion.because("a version is `latest`, or a number from 1 to 2147483647")),
        }
    }
}

impl Store {
    /// The newest version of each subject that begins with `prefix`. `:*:` in it stands for every context.
    pub fn subjects<'a>(&'a self, prefix: &'a str, deleted: Deleted) -> impl Iterator<Item = &'a Version> {
        let matching = self
            .subjects
            .iter()
            .filter(move |(subject, _)| match prefix.strip_prefix(":*:") {
                Some(start) => split(subject).1.starts_with(start),
                None => context_of(subject) == context_of(prefix) && split(subject).1.starts_with(split(prefix).1),
            });
        matching.filter_map(move |(_, versions)| {
            let live = versions.values().rfind(|it| !it.is_deleted);
            live.or(versions.values().next_back()).filter(|it| deleted.shows(it))
        })
    }

    /// The oldest first.
    ///
    /// # Errors
    /// If there is none.
    pub fn versions(&self, subject: &str, deleted: Deleted) -> Result<Vec<&Version>, Error> {
        let found = Vec::from_iter(self.of_subject(subject).filter(|it| deleted.shows(it)));
        if found.is_empty() {
            Err(self.unknown_subject(subject))
        } else {
            Ok(found)
        }
    }

    /// # Errors
    /// If the subject or the version does not exist.
    pub fn version(&self, subject: &str, which: Which, deleted: Deleted) -> Result<&Version, Error> {
        let mut shown = self.of_subject(subject).filter(|it| deleted.shows(it));
        let latest = shown.next_back().ok_or_else(|| self.unknown_subject(subject))?;
        let Which::Number(number) = which else {
            return Ok(latest);
        };
        let found = self.subjects[subject].get(&number).filter(|it| deleted.shows(it));
        found.ok_or_else(|| Code::UnknownVersion.because(format!("subject {subject} has no version {number}")))
    }

    /// The versions that have a schema, soft-deleted ones too. An id belongs to the context of `subject`. If the subject names no
    /// context, one in which a subject of that name has the id counts too, as in Confluent's registry.
    pub fn holders<'a>(&'a self, key: SchemaKey, subject: &str) -> impl Iterator<Item = &'a Version> + use<'a> {
        let places = match key {
            SchemaKey::Guid(guid) => self.by_guid.get(&guid),
            SchemaKey::Id(id) => {
                let own = self.contexts.get(context_of(subject)).and_then(|it| it.by_id.get(&id));
                let has_subject = |places: &&Vec<Place>| places.iter().any(|it| split(&it.0).1 == subject);
                let is_open = self.contexts.len() > 1 || own.is_none();
                let all = self
                    .contexts
                    .values()
                    .filter(|_| is_open)
                    .filter_map(|it| it.by_id.get(&id));
                { all }.find(has_subject).or(own)
            }
        };
        self.versions_at(places)
    }

    /// The versions that refer to this one directly.
    pub fn referrers<'a>(&'a self, version: &Version) -> impl Iterator<Item = &'a Version> + use<'a> {
        self.versions_at(self.referrers.get(&version.place()))
    }

    /// Whether `accepts` takes the version's subject, or that of a version that needs it.
    pub fn is_needed_by(&self, version: &Version, accepts: impl Fn(&str) -> bool) -> bool {
        if accepts(&version.subject) {
            return true;
        }
        let (mut waiting, mut seen) = (vec![version], BTreeSet::new());
        while let Some(next) = waiting.pop().filter(|_| seen.len() < REFERRERS_MAX) {
            for referrer in self.referrers(next).filter(|it| seen.insert(it.revision)) {
                if accepts(&referrer.subject) {
                    return true;
                }
                waiting.push(referrer);
            }
        }
        false
    }

    pub fn contexts(&self) -> impl Iterator<Item = &str> {
        let named = self
            .contexts
            .iter()
            .filter(|(name, it)| *name != DEFAULT_CONTEXT && (it.is_listed || !it.by_id.is_empty()));
        std::iter::once(DEFAULT_CONTEXT).chain(named.map(|(name, _)| name.as_str()))
    }

    #[must_use]
    pub fn highest_id(&self, context: &str) -> i32 {
        self.contexts.get(context).map_or(0, |it| it.highest_id)
    }

    /// The subject that requests for this one go to.
    #[must_use]
    pub fn alias(&self, subject: &str) -> Option<String> {
        let alias = self.configs.get(subject)?.alias.as_ref().filter(|it| !it.is_empty())?;
        Some(in_context(context_of(subject), alias))
    }

    pub(super) fn of_subject<'a>(&'a self, subject: &str) -> impl DoubleEndedIterator<Item = &'a Version> + use<'a> {
        self.subjects.get(subject).into_iter().flat_map(|it| it.values())
    }

    /// The versions of a subject, or of a whole context.
    pub(super) fn in_scope<'a>(&'a self, scope: &'a str) -> impl Iterator<Item = &'a Version> {
        let end = if is_context(scope) {
            Bound::Unbounded
        } else {
            Bound::Included(scope)
        };
        let subjects = self.subjects.range::<str, _>((Bound::Included(scope), end));
        subjects
            .filter(move |it| context_of(it.0) == context_of(scope))
            .flat_map(|it| it.1.values())
    }

    pub(super) fn at(&self, (subject, number): &Place) -> Option<&Version> {
        self.subjects.get(subject)?.get(number)
    }

    pub(super) fn versions_at<'a>(&'a self, places: Option<&'a Vec<Place>>) -> impl Iterator<Item = &'a Version> {
        places.into_iter().flatten().filter_map(|it| self.at(it))
    }

    pub(super) fn unknown_subject(&self, subject: &str) -> Error {
        let state = if self.of_subject(subject).any(|it| it.is_deleted) {
            "is deleted"
        } else {
            "does not exist"
        };
        Code::UnknownSubject.because(format!("subject {subject} {state}"))
    }
}
