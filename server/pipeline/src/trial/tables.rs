//! The lookup tables of a trial. They give the same answers as those of a node.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use deployment::stage::{LookupTable, RowFormat};
use model::{PartitionIndex, Timestamp, TopicName};
use schemas::debezium::{self, EventError};
use streams::pipeline_trial::TopicRecord;

use crate::run::rows::{lookup_key, lookup_key_of_event};

/// A clone shares the tables.
#[derive(Clone, Default)]
pub(super) struct Tables(Arc<RwLock<BTreeMap<TopicName, Contents>>>);

/// A topic can be read both ways, and its records come before the steps.
#[derive(Default)]
struct Contents {
    /// Its keys have a schema, and come as their JSON.
    has_decoded_keys: bool,
    records: Rows,
    events: Rows,
}

/// The last record of each key in each partition. The one with the latest timestamp counts.
#[derive(Default)]
struct Rows(BTreeMap<Vec<u8>, BTreeMap<PartitionIndex, Version>>);

struct Version {
    timestamp: Timestamp,
    value: Result<Option<Bytes>, EventError>,
}

struct Table {
    tables: Tables,
    topic: TopicName,
    format: Option<RowFormat>,
}

impl Tables {
    /// Call it before the topic's first record.
    pub(super) fn note_decoded_keys(&self, topic: &TopicName) {
        let mut tables = self.0.write().unwrap_or_else(PoisonError::into_inner);
        tables.entry(topic.clone()).or_default().has_decoded_keys = true;
    }

    pub(super) fn put(&self, topic: &TopicName, partition: PartitionIndex, record: &TopicRecord) {
        let mut tables = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let contents = tables.entry(topic.clone()).or_default();
        contents.events.put_event(partition, record);

        let key = match record.key.as_deref() {
            Some(json) if contents.has_decoded_keys => lookup_key(json),
            stored => stored.map(<[u8]>::to_vec),
        };
        if let Some(key) = key {
            contents
                .records
                .put(key, partition, record.timestamp, Ok(record.value.clone()));
        }
    }

    pub(super) fn table(&self, topic: &TopicName, format: Option<RowFormat>) -> Arc<dyn LookupTable> {
        Arc::new(Table {
            tables: self.clone(),
            topic: topic.clone(),
            format,
        })
    }
}

impl Rows {
    fn put(
        &mut self,
        key: Vec<u8>,
        partition: PartitionIndex,
        timestamp: Timestamp,
        value: Result<Option<Bytes>, EventError>,
    ) {
        self.0
            .entry(key)
            .or_default()
            .insert(partition, Version { timestamp, value });
    }

    fn put_event(&mut self, partition: PartitionIndex, record: &TopicRecord) {
        let row = debezium::row(record.value.as_deref());
        if row == Err(EventError::Truncate) {
            let versions = self.0.values_mut().flat_map(BTreeMap::values_mut);
            for version in versions.filter(|version| version.value != Ok(None)) {
                version.value = Err(EventError::Truncate);
            }
        }

        let Some(key) = record.key.as_deref().and_then(lookup_key_of_event) else {
            return;
        };
        let previous = self.get(&key).ok().flatten();
        let complete = |row: debezium::Row| Bytes::from(row.completed(previous.as_deref()));
        self.put(key, partition, record.timestamp, row.map(|row| row.map(complete)));
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EventError> {
        let versions = self.0.get(key).into_iter().flat_map(BTreeMap::values);
        let latest = versions.max_by_key(|version| version.timestamp);
        latest.map_or(Ok(None), |version| version.value.clone())
    }
}

impl Table {
    fn row(&self, key: &[u8]) -> Result<Option<Bytes>, EventError> {
        let tables = self.tables.0.read().unwrap_or_else(PoisonError::into_inner);
        match (tables.get(&self.topic), self.format) {
            (None, _) => Ok(None),
            (Some(contents), None) => contents.records.get(key),
            (Some(contents), Some(RowFormat::Debezium)) => contents.events.get(key),
        }
    }
}

impl LookupTable for Table {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.row(key).ok()?
    }

    fn flaw(&self, key: &[u8]) -> Option<String> {
        self.row(key).err().map(|error| error.to_string())
    }

    fn has_decoded_keys(&self) -> bool {
        let tables = self.tables.0.read().unwrap_or_else(PoisonError::into_inner);
        self.format.is_some()
            || tables
                .get(&self.topic)
                .is_some_and(|contents| contents.has_decoded_keys)
    }
}
