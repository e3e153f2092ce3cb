//! The lookup tables of a trial. They give the same answers as those of a node.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use deployment::stage::{LookupTable, RowFormat};
use model::{PartitionIndex, Timestamp, TopicName};
use schemas::debezium::{self, Change, EventError};
use streams::pipeline_trial::TopicRecord;

use crate::run::rows::{EventPlace, Truncations, compared_key, lookup_key, lookup_key_of_event};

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
struct Rows {
    versions: BTreeMap<Vec<u8>, BTreeMap<PartitionIndex, Version>>,
    truncations: Truncations,
    event_count: i64,
}

struct Version {
    timestamp: Timestamp,
    value: Result<Option<Bytes>, EventError>,
    place: Option<EventPlace>,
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
            let version = Version {
                timestamp: record.timestamp,
                value: Ok(record.value.clone()),
                place: None,
            };
            contents.records.put(&key, partition, version);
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
    fn put(&mut self, key: &[u8], partition: PartitionIndex, version: Version) {
        let key = compared_key(key).into_owned();
        self.versions.entry(key).or_default().insert(partition, version);
    }

    fn put_event(&mut self, partition: PartitionIndex, record: &TopicRecord) {
        let event = debezium::event(record.value.as_deref());
        let source = u64::from(partition.get().unsigned_abs());
        self.event_count += 1;
        let place = event
            .as_ref()
            .ok()
            .map(|event| EventPlace::new(event, record.timestamp, source, self.event_count));

        let key = record.key.as_deref().and_then(lookup_key_of_event);
        let value = match event.map(|event| event.change) {
            Ok(Change::Truncation) => return self.truncations.note(place.expect("a TRUNCATE is an event")),
            Ok(Change::Deletion) => Ok(None),
            Ok(Change::Row(row)) => {
                let previous = key.as_ref().and_then(|key| self.get(key).ok()?);
                Ok(Some(Bytes::from(row.completed(previous.as_deref()))))
            }
            Err(error) => Err(error),
        };

        if let Some(key) = key {
            let timestamp = record.timestamp;
            self.put(
                &key,
                partition,
                Version {
                    timestamp,
                    value,
                    place,
                },
            );
        }
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EventError> {
        let key = compared_key(key);
        let versions = self.versions.get(&*key).into_iter().flat_map(BTreeMap::values);
        let latest = versions.max_by_key(|version| version.timestamp);
        let is_truncated = |version: &Version| version.place.is_some_and(|place| self.truncations.has_deleted(&place));
        latest
            .filter(|latest| !is_truncated(latest))
            .map_or(Ok(None), |version| version.value.clone())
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
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, String> {
        self.row(key).map_err(|error| error.to_string())
    }

    fn has_decoded_keys(&self) -> bool {
        let tables = self.tables.0.read().unwrap_or_else(PoisonError::into_inner);
        self.format.is_some()
            || tables
                .get(&self.topic)
                .is_some_and(|contents| contents.has_decoded_keys)
    }
}
