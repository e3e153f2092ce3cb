//! The subjects of the registry, as the records of `_schemas` leave them.
//!
//! On a broker, only [`Store::apply`] changes the state. A request is decided against it and returns a [`Change`], whose records must be appended
//! right after those that the store has applied. An id is then never given to two schemas, without any lock between nodes.

mod content;
mod deletion;
mod error;
mod ledger;
mod mirror;
mod names;
mod parsed;
mod queries;
mod records;
mod registration;
mod settings;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::framing::Guid;
use parsed::Cache;
use records::{Key, SchemaValue};

pub use content::{Content, Metadata, Reference};
pub use error::{Code, Error};
pub use ledger::{Ledger, Reading};
pub use names::{DEFAULT_CONTEXT, context_of, in_context, is_context, topic_of};
pub use parsed::Source;
pub use queries::{Deleted, Which};
pub use records::Record;
pub use registration::Candidate;
pub use settings::{Config, Level, Mode, Policy};

pub const TOPIC: &str = "_schemas";

#[derive(Default)]
pub struct Store {
    subjects: BTreeMap<Arc<str>, BTreeMap<i32, Version>>,
    contexts: BTreeMap<String, Context>,
    by_guid: BTreeMap<Guid, Vec<Place>>,
    /// The versions that refer to each version.
    referrers: BTreeMap<Place, Vec<Place>>,
    /// By subject or context. The default context has the empty name.
    configs: BTreeMap<String, Config>,
    modes: BTreeMap<String, Mode>,
    /// The other ways in which a key has been written. Compaction keeps a record for each.
    spellings: BTreeMap<Key, Vec<Vec<u8>>>,
    /// The records that could not be read.
    skipped: u64,
    /// The versions that a record with another id has replaced, as one from a backup can.
    overwritten: u64,
    /// It grows with each record.
    revision: u64,
    parsed: Arc<Cache>,
}

/// A subject and a version number.
type Place = (Arc<str>, i32);

#[derive(Default)]
struct Context {
    by_id: BTreeMap<i32, Vec<Place>>,
    /// It never falls, even if the topic is deleted.
    highest_id: i32,
    is_listed: bool,
}

/// The revision of a version that a registration has answered with, and that the store has not applied yet.
const UNSTORED: u64 = 0;

#[derive(Clone, Debug)]
pub struct Version {
    /// With its context, unless that is the default one.
    pub subject: Arc<str>,
    pub number: i32,
    pub id: i32,
    /// A soft-deleted version is hidden, but its id still resolves.
    pub is_deleted: bool,
    pub timestamp_ms: i64,
    pub content: Arc<Content>,
    /// The store's revision when it was added, which identifies it in the cache.
    revision: u64,
}

/// What a request adds to the topic, and its answer once that is done.
#[derive(Debug)]
pub struct Change<T> {
    pub records: Vec<Record>,
    pub answer: T,
}

impl Store {
    /// Applies the next record of the topic. One that cannot be read is counted and changes nothing.
    pub fn apply(&mut self, key: Option<&[u8]>, value: Option<&[u8]>, timestamp_ms: i64) {
        self.revision += 1;
        let applied = key.and_then(|bytes| {
            let key = Key::read(bytes)?;
            self.apply_value(&key, value, timestamp_ms)?;
            self.note_spelling(key, bytes, value.is_some());
            Some(())
        });
        self.skipped += u64::from(applied.is_none());
    }

    /// Forgets everything but the highest ids, because the topic is read again.
    pub fn reset(&mut self) {
        let before = std::mem::take(self);
        let highest = |(name, it): (&String, &Context)| {
            (
                name.clone(),
                Context {
                    highest_id: it.highest_id,
                    ..Context::default()
                },
            )
        };
        (self.contexts, self.revision) = (before.contexts.iter().map(highest).collect(), before.revision + 1);
    }

    #[must_use]
    pub fn skipped(&self) -> u64 {
        self.skipped
    }

    #[must_use]
    pub fn version_count(&self) -> usize {
        self.subjects.values().map(BTreeMap::len).sum()
    }

    fn apply_value(&mut self, key: &Key, value: Option<&[u8]>, timestamp_ms: i64) -> Option<()> {
        match (key, value) {
            (Key::Schema(subject, number), None) => self.remove(subject, *number),
            (Key::Schema(subject, number), Some(value)) => {
                self.insert(subject, *number, records::read(value)?, timestamp_ms)
            }
            (Key::Config(scope), None) => _ = self.configs.remove(scope),
            (Key::Config(scope), Some(value)) => _ = self.configs.insert(scope.clone(), records::read(value)?),
            (Key::Mode(scope), None) => _ = self.modes.remove(scope),
            (Key::Mode(scope), Some(value)) => _ = self.modes.insert(scope.clone(), records::member(value, "mode")?),
            (Key::DeleteSubject(subject), Some(value)) => {
                let last: i32 = records::member(value, "version")?;
                let versions = self
                    .subjects
                    .get_mut(subject.as_str())
                    .into_iter()
                    .flat_map(|it| it.range_mut(..=last));
                versions.for_each(|(_, it)| it.is_deleted = true);
            }
            (Key::ClearSubject(scope), Some(_)) => {
                let deleted = Vec::from_iter(self.in_scope(scope).filter(|it| it.is_deleted).map(Version::place));
                deleted
                    .iter()
                    .for_each(|(subject, number)| self.remove(subject, *number));
            }
            (Key::Context(name), _) => self.contexts.entry(name.clone()).or_default().is_listed = value.is_some(),
            (Key::HighestId(name), Some(value)) => {
                let id = records::member(value, "id")?;
                let context = self.contexts.entry(name.clone()).or_default();
                context.highest_id = context.highest_id.max(id);
            }
            (Key::Noop, _) | (Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::HighestId(_), None) => {}
        }
        Some(())
    }

    fn insert(&mut self, subject: &str, number: i32, value: SchemaValue, timestamp_ms: i64) {
        let before = self.subjects.get(subject).and_then(|it| it.get(&number));
        self.overwritten += u64::from(before.is_some_and(|it| it.id != value.id));
        self.remove(subject, number);
        let (id, is_deleted, content) = (value.id, value.deleted, value.into_content());
        let guid = content.guid;
        let shared = self
            .versions_at(self.by_guid.get(&guid))
            .next()
            .map(|it| &it.content)
            .filter(|it| ***it == content);
        let content = shared.cloned().unwrap_or_else(|| content.into());
        let subject = self
            .subjects
            .get_key_value(subject)
            .map_or_else(|| subject.into(), |it| it.0.clone());
        let version = Version {
            subject,
            number,
            id,
            is_deleted,
            timestamp_ms,
            content,
            revision: self.revision,
        };
        let context = self
            .contexts
            .entry(context_of(&version.subject).to_owned())
            .or_default();
        context.highest_id = context.highest_id.max(id);
        link(&mut context.by_id, id, &version);
        link(&mut self.by_guid, guid, &version);
        version
            .referenced()
            .for_each(|it| link(&mut self.referrers, it, &version));
        self.subjects
            .entry(version.subject.clone())
            .or_default()
            .insert(number, version);
    }

    fn remove(&mut self, subject: &str, number: i32) {
        let Some(version) = self.subjects.get_mut(subject).and_then(|it| it.remove(&number)) else {
            return;
        };
        if self.subjects[subject].is_empty() {
            self.subjects.remove(subject);
        }
        if let Some(context) = self.contexts.get_mut(context_of(subject)) {
            unlink(&mut context.by_id, &version.id, &version);
        }
        unlink(&mut self.by_guid, &version.content.guid, &version);
        version
            .referenced()
            .for_each(|it| unlink(&mut self.referrers, &it, &version));
    }

    fn note_spelling(&mut self, key: Key, bytes: &[u8], has_value: bool) {
        if key != Key::Noop && key.bytes() != bytes {
            let known = self.spellings.entry(key).or_default();
            known.retain(|it| it != bytes);
            known.extend(has_value.then(|| bytes.to_vec()));
        }
    }

    /// The records that delete a key in every spelling.
    fn tombstones(&self, key: &Key) -> impl Iterator<Item = Record> + use<'_> {
        let all = self
            .spellings
            .get(key)
            .into_iter()
            .flatten()
            .cloned()
            .chain([key.bytes()]);
        all.map(|key| Record { key, value: None })
    }
}

impl Version {
    fn place(&self) -> Place {
        (self.subject.clone(), self.number)
    }

    fn key(&self) -> Key {
        Key::Schema(self.subject.to_string(), self.number)
    }

    fn referenced(&self) -> impl Iterator<Item = Place> {
        self.content.references.iter().map(|it| it.place(&self.subject))
    }
}

fn link<K: Ord>(index: &mut BTreeMap<K, Vec<Place>>, key: K, version: &Version) {
    // Most lists have one entry, and a new vector would reserve four.
    index
        .entry(key)
        .or_insert_with(|| Vec::with_capacity(1))
        .push(version.place());
}

fn unlink<K: Ord>(index: &mut BTreeMap<K, Vec<Place>>, key: &K, version: &Version) {
    let is_empty = index.get_mut(key).is_some_and(|places| {
        places.retain(|it| (&it.0, it.1) != (&version.subject, version.number));
        places.is_empty()
    });
    if is_empty {
        index.remove(key);
    }
}
