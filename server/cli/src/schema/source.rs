//! Reads the registry that `schema copy` copies from. Registries differ in how they cut lists short, and in what they answer for a
//! subject without settings of its own.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use client::http::percent_encoded;
use serde_json::Value;

use super::{PAGE_SUBJECTS, subject_path, version_path};
use crate::http::HttpClient;
use crate::output::{counted, tell};

const PAGES_MAX: usize = 100_000;
/// The most versions of one subject that are asked for one by one.
const UNLISTED_VERSIONS_MAX: i64 = 100_000;
/// Apicurio 2 lists this many subjects by default, and has no way to ask for the rest.
pub(super) const UNPAGED_SUBJECTS_MAX: usize = 1000;
const ABSENT_SUBJECT: &str = "millstream-absent-subject-5f1c9a7e";
const LEVEL: &str = "compatibilityLevel";

/// A subject and a version.
pub(super) type Place = (String, i64);

pub(super) struct Copied {
    pub(super) document: Value,
    pub(super) is_deleted: bool,
}

#[derive(Default)]
pub(super) struct Listing<T> {
    pub(super) items: BTreeSet<T>,
    /// The registry ignores `offset`, and its list has just the length at which some cut it off.
    pub(super) may_be_cut: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Setting {
    Config,
    Mode,
}

impl Setting {
    /// An empty scope is the whole registry.
    pub(super) fn path(self, scope: &str) -> String {
        let route = match self {
            Setting::Config => "/config",
            Setting::Mode => "/mode",
        };
        if scope.is_empty() {
            return route.to_owned();
        }
        format!("{route}/{}", percent_encoded(scope))
    }
}

pub(super) struct Source(pub(super) HttpClient);

impl Source {
    pub(super) async fn subjects(&self) -> anyhow::Result<Listing<String>> {
        let mut subjects = Listing::default();

        // Some registries list other contexts only with this prefix, and others take it literally.
        for prefix in ["", "&subjectPrefix=%3A*%3A"] {
            let path = format!("/subjects?deleted=true{prefix}");
            let listed = self.list(&path, |name| name.as_str().map(str::to_owned)).await?;
            let listed = listed.context("it has no route /subjects (404)")?;
            subjects.items.extend(listed.items);
            subjects.may_be_cut |= listed.may_be_cut;
        }
        Ok(subjects)
    }

    pub(super) async fn versions(&self, subject: &str) -> anyhow::Result<Vec<(Place, Copied)>> {
        let path = format!("{}/versions", subject_path(subject));
        let live = self.list(&format!("{path}?deleted=false"), Value::as_i64).await?;
        let mut live = live.unwrap_or_default().items;
        let all = self.list(&format!("{path}?deleted=true"), Value::as_i64).await?;
        let mut all = all.context("it is listed, but has no versions (404)")?.items;

        // Apicurio lists only the first 500 versions, whatever the offset.
        let latest = self.0.get_if_found(&version_path(subject, "latest")).await?;
        let latest = latest.and_then(|version| version["version"].as_i64()).unwrap_or(0);
        let last_listed = all.last().copied().unwrap_or(0);
        ensure!(
            latest.saturating_sub(last_listed) <= UNLISTED_VERSIONS_MAX,
            "its list of versions ends at {last_listed}, but its latest version is {latest}"
        );
        for number in (last_listed..latest).map(|before| before + 1) {
            if self.0.exists(&format!("{path}/{number}")).await? {
                live.insert(number);
                all.insert(number);
            } else if self.0.exists(&version_path(subject, number)).await? {
                all.insert(number);
            }
        }

        let mut versions = Vec::new();
        for number in all {
            let document = self.0.get(&version_path(subject, number)).await?;
            let is_deleted = !live.contains(&number);
            versions.push(((subject.to_owned(), number), Copied { document, is_deleted }));
        }
        Ok(versions)
    }

    /// Asks for pages until one has nothing new. A short page is not the last, because a registry may have a lower limit, or filter
    /// each page. `None` if the list does not exist.
    async fn list<T: Ord>(&self, path: &str, read: fn(&Value) -> Option<T>) -> anyhow::Result<Option<Listing<T>>> {
        let mut items = BTreeSet::new();
        let mut offset = 0;

        for _ in 0..PAGES_MAX {
            let query = format!("{path}&offset={offset}&limit={PAGE_SUBJECTS}");
            let page = match self.0.get_if_found(&query).await? {
                Some(Value::Array(page)) => page,
                Some(_) => bail!("{path} is no list"),
                None if offset == 0 => return Ok(None),
                None => Vec::new(),
            };

            let known = items.len();
            for item in &page {
                items.insert(read(item).with_context(|| format!("{path} has an item of the wrong type"))?);
            }
            if items.len() == known {
                let may_be_cut = page.len() == known && known == UNPAGED_SUBJECTS_MAX;
                return Ok(Some(Listing { items, may_be_cut }));
            }
            offset += page.len();
        }
        bail!("the list {path} has more than {PAGES_MAX} pages")
    }

    /// What the registry answers for a scope, be it the scope's own or inherited.
    pub(super) async fn setting(&self, setting: Setting, scope: &str) -> anyhow::Result<Option<Value>> {
        let answer = self.0.get_if_found(&setting.path(scope)).await?;
        Ok(answer.filter(Value::is_object))
    }

    async fn effective(&self, setting: Setting, subject: &str) -> anyhow::Result<Option<Value>> {
        let path = format!("{}?defaultToGlobal=true", setting.path(subject));
        self.0.get_if_found(&path).await
    }

    /// The settings that subjects do not inherit.
    ///
    /// Confluent answers 404 for a subject without its own. Apicurio answers the level `NONE`, and the mode of the whole registry.
    pub(super) async fn own_settings(
        &self,
        setting: Setting,
        subjects: &BTreeSet<String>,
    ) -> anyhow::Result<BTreeMap<String, Value>> {
        let mut answers = BTreeMap::new();
        for subject in subjects {
            let answer = self.setting(setting, subject).await?;
            answers.extend(answer.map(|settings| (subject.clone(), settings)));
        }
        if answers.is_empty() || answers.len() < subjects.len() {
            return Ok(answers);
        }

        let answers_for_any_name = self.setting(setting, ABSENT_SUBJECT).await?.is_some();
        if !answers_for_any_name && self.effective(setting, ABSENT_SUBJECT).await?.is_some() {
            return Ok(answers);
        }

        let global = self.setting(setting, "").await?.unwrap_or_default();
        let mut own = BTreeMap::new();
        let mut shows_inheritance = false;
        for (subject, settings) in answers {
            let effective = self.effective(setting, &subject).await?;
            if effective.is_some_and(|effective| effective[LEVEL] != settings[LEVEL]) {
                shows_inheritance = true;
            } else if !is_part_of(&settings, &global) {
                own.insert(subject, settings);
            }
        }

        // Older releases of Apicurio ignore `defaultToGlobal`.
        let is_apicurio = answers_for_any_name || self.0.url().path().contains("/ccompat/");
        if is_apicurio && !shows_inheritance {
            drop_doubtful_levels(&mut own);
        }
        Ok(own)
    }
}

fn is_part_of(settings: &Value, whole: &Value) -> bool {
    let mut members = settings.as_object().into_iter().flatten();
    members.all(|(name, value)| value.is_null() || whole[name] == *value)
}

/// A level that is too strict refuses a schema with its reason. `NONE` would let a breaking one pass.
fn drop_doubtful_levels(own: &mut BTreeMap<String, Value>) {
    let before = own.len();
    own.retain(|_, settings| settings[LEVEL] != "NONE");

    if own.len() < before {
        tell(&format!(
            "warning: the other registry does not tell the level NONE from an inherited level; the global level now applies to {}. \
             To turn checks off, run `millstream schema config SUBJECT --level NONE`",
            counted(before - own.len(), "subject")
        ));
    }
}
