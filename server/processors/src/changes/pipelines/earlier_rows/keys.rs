//! A bounded set of the keys that need a tombstone.

use std::collections::BTreeMap;

use bytes::Bytes;
use client::ProduceRecord;
use model::record_batch::{Record, RecordHeader};
use model::{PartitionIndex, Timestamp};
use plugin::schemas::KEY_SCHEMA_HEADER;

const BYTES_MAX: usize = 16 << 20;
/// What the map and the allocator take for a key, beside its bytes.
const ENTRY_BYTES: usize = 160;

/// It copies what it keeps, because a part of a record would hold on to its whole fetch.
#[derive(Default)]
pub(super) struct Keys {
    rows: BTreeMap<Bytes, Row>,
    size_bytes: usize,
}

struct Row {
    /// With the current time, a tombstone would make the results of the replay late for a reader of the output.
    timestamp: Timestamp,
    /// A reader cannot decode the key without it.
    key_schema: Option<Bytes>,
}

impl Keys {
    pub(super) fn insert(&mut self, record: &Record) {
        let Some(key) = &record.key else { return };
        self.remove(record);

        let header = record.headers.iter().rfind(|header| header.key == KEY_SCHEMA_HEADER);
        let row = Row {
            timestamp: record.timestamp,
            key_schema: header.and_then(|header| header.value.as_deref().map(Bytes::copy_from_slice)),
        };
        self.size_bytes += row.size_bytes(key);
        self.rows.insert(Bytes::copy_from_slice(key), row);
    }

    pub(super) fn remove(&mut self, record: &Record) {
        if let Some(key) = &record.key
            && let Some(row) = self.rows.remove(key)
        {
            self.size_bytes -= row.size_bytes(key);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.size_bytes >= BYTES_MAX
    }

    pub(super) fn contains(&self, record: &Record) -> bool {
        record.key.as_ref().is_some_and(|key| self.rows.contains_key(key))
    }

    pub(super) fn first_tombstones(&self, count: usize, partition: PartitionIndex) -> Vec<ProduceRecord> {
        let tombstones = self.rows.iter().take(count).map(|(key, row)| ProduceRecord {
            partition: Some(partition),
            timestamp: Timestamp::from_wire(row.timestamp.millis()),
            key: Some(key.clone()),
            value: None,
            headers: Vec::from_iter(row.key_schema.clone().map(|schema| RecordHeader {
                key: KEY_SCHEMA_HEADER.into(),
                value: Some(schema),
            })),
        });
        tombstones.collect()
    }

    pub(super) fn remove_first(&mut self, count: usize) {
        for (key, row) in std::iter::from_fn(|| self.rows.pop_first()).take(count) {
            self.size_bytes -= row.size_bytes(&key);
        }
    }
}

impl Row {
    fn size_bytes(&self, key: &[u8]) -> usize {
        ENTRY_BYTES + key.len() + self.key_schema.as_ref().map_or(0, Bytes::len)
    }
}

#[cfg(test)]
mod tests {
    use model::Offset;

    use super::*;

    fn record(key: &[u8], time_ms: i64, headers: &[&'static str]) -> Record {
        let header = |name: &&'static str| RecordHeader {
            key: Bytes::from_static(name.as_bytes()),
            value: Some(Bytes::from_static(b"id")),
        };

        Record {
            offset: Offset::ZERO,
            timestamp: Timestamp::from_millis(time_ms),
            key: Some(Bytes::copy_from_slice(key)),
            value: Some(Bytes::new()),
            headers: headers.iter().map(header).collect(),
        }
    }

    #[test]
    fn a_tombstone_has_the_time_and_the_key_schema_of_the_last_record() {
        let mut keys = Keys::default();
        keys.insert(&record(b"a", 1, &[]));
        keys.insert(&record(b"a", 2, &["other", KEY_SCHEMA_HEADER]));

        let tombstones = keys.first_tombstones(9, PartitionIndex::new(3));
        let [tombstone] = &tombstones[..] else {
            panic!("{tombstones:?}");
        };
        assert_eq!(tombstone.partition, Some(PartitionIndex::new(3)));
        assert_eq!(tombstone.timestamp, Some(Timestamp::from_millis(2)));
        assert_eq!(tombstone.headers, record(b"a", 2, &[KEY_SCHEMA_HEADER]).headers);
    }

    #[test]
    fn only_the_keys_that_it_holds_fill_it() {
        let [first, second] = [1, 2].map(|byte| record(&vec![byte; BYTES_MAX / 2], 0, &[]));
        let mut keys = Keys::default();

        keys.insert(&first);
        keys.insert(&first);
        assert!(!keys.is_full());

        keys.insert(&second);
        assert!(keys.is_full());

        keys.remove(&first);
        assert!(!keys.is_full());
    }
}
