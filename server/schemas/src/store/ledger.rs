//! What a broker remembers of the registry outside its topic. If the topic loses schemas, their ids are not given out again.
//!
//! A schema also goes by a permanent deletion, whose tombstone a stopped broker may never see. Fewer ids are therefore a loss only if
//! the topic has not simply grown.

use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use super::Store;
use crate::framing::SchemaKey;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ledger {
    read: Option<Reading>,
    overwritten: u64,
    contexts: BTreeMap<String, Entry>,
}

/// The records that a store was built from.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reading {
    pub topic_id: String,
    pub start_offset: i64,
    pub end_offset: i64,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Entry {
    /// With the missing ones.
    all: Ids,
    /// What `all` was before a loss. A new schema gets a higher id, so it does not make up for a lost one.
    before_loss: Option<Ids>,
    missing: usize,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Ids {
    highest: i32,
    count: usize,
}

impl Ledger {
    /// An empty store that gives out none of these ids.
    #[must_use]
    pub fn new_store(&self) -> Store {
        let mut store = Store::default();
        for (name, entry) in &self.contexts {
            store.contexts.entry(name.clone()).or_default().highest_id = entry.all.highest;
        }
        store
    }

    /// The topic was deleted or truncated, however it looks when it has been read again.
    pub fn note_reset(&mut self) {
        self.read = None;
    }

    /// The store must have reached the end of the topic.
    pub fn update(&mut self, store: &Store, now: Reading) {
        let has_grown = store.overwritten <= self.overwritten
            && self.read.as_ref().is_some_and(|it| {
                (&it.topic_id, it.start_offset) == (&now.topic_id, now.start_offset) && it.end_offset < now.end_offset
            });
        for (name, context) in &store.contexts {
            let entry = self.contexts.entry(name.clone()).or_default();
            let mut expected = entry.before_loss.unwrap_or_default();
            // A permanent deletion does not add to an earlier loss.
            expected.count -= expected.missing(store, name).saturating_sub(entry.missing);
            if !has_grown && entry.all.missing(store, name) > expected.missing(store, name) {
                expected = entry.all;
            }
            let missing = expected.missing(store, name);
            (entry.before_loss, entry.missing) = ((missing > 0).then_some(expected), missing);
            entry.all = Ids {
                highest: context.highest_id,
                count: context.by_id.len() + missing,
            };
        }
        (self.read, self.overwritten) = (Some(now), store.overwritten);
    }

    /// The number of schemas that the store has lost.
    #[must_use]
    pub fn missing(&self, store: &Store, has_topic: bool) -> usize {
        self.losses(store, has_topic).map(|it| it.count).sum()
    }

    /// Whether a schema that the store does not have can be one of those.
    #[must_use]
    pub fn may_have_lost(&self, store: &Store, has_topic: bool, key: SchemaKey) -> bool {
        self.losses(store, has_topic).any(|lost| match key {
            SchemaKey::Id(id) => (1..=lost.highest).contains(&id),
            SchemaKey::Guid(_) => true,
        })
    }

    fn losses(&self, store: &Store, has_topic: bool) -> impl Iterator<Item = Ids> {
        self.contexts.iter().filter_map(move |(name, entry)| {
            let expected = if has_topic { entry.before_loss? } else { entry.all };
            let count = expected.missing(store, name);
            (count > 0).then_some(Ids { count, ..expected })
        })
    }
}

impl Ids {
    fn missing(self, store: &Store, context: &str) -> usize {
        if self.count == 0 {
            return 0;
        }
        let later = (Bound::Excluded(self.highest), Bound::Unbounded);
        let ids = store.contexts.get(context).map(|it| &it.by_id);
        self.count
            .saturating_sub(ids.map_or(0, |it| it.len() - it.range(later).count()))
    }
}
