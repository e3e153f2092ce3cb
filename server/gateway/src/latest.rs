//! Finds the newest committed record of a key.
//!
//! Any partitioner may have written the key, so every partition counts. Within one, the last record is the newest. Between them,
//! the timestamp decides, and then the higher partition, because keys move to added ones.
//!
//! Each lookup first asks the leaders where the partitions end, and brings the [`index`] up to there. It therefore sees all that
//! was acknowledged before, through any node, and nothing runs between lookups.

mod index;
mod partition;

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::Isolation;
use client::admin::OffsetSpec;
use model::PartitionIndex;
use model::record_batch::Record;
use processors::Plugins;
use tokio::sync::Mutex;

use self::index::{Indexes, KeyHash, KeyLocation, LogId};
use self::partition::PartitionLookup;
use crate::problem::Problem;
use crate::read::{From, Reader};

const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// What all lookups of a node share.
pub(crate) struct LatestRecords {
    indexes: Arc<Mutex<Indexes>>,
    keys_max: usize,
    /// It has a random key, so that no producer can choose keys that collide.
    hasher: RandomState,
}

/// One way in which a key may be stored.
pub(crate) struct KeyForm {
    pub(crate) bytes: Bytes,
    /// Whether a header must name the key's schema, or must not. The text `2` is also Avro for 25.
    pub(crate) has_schema_header: Option<bool>,
}

impl KeyForm {
    fn matches(&self, record: &Record) -> bool {
        let has_header = || {
            record
                .headers
                .iter()
                .any(|header| header.key == schemas::Part::Key.header())
        };
        record.key.as_ref() == Some(&self.bytes) && self.has_schema_header.is_none_or(|wanted| wanted == has_header())
    }
}

impl LatestRecords {
    pub(crate) fn new(keys_max: usize) -> Self {
        LatestRecords {
            indexes: Arc::new(Mutex::new(Indexes::new(keys_max))),
            keys_max,
            hasher: RandomState::new(),
        }
    }

    /// `keys` are the forms in which one key may be stored. The record may be a tombstone.
    ///
    /// # Errors
    /// If any partition cannot be read, because it may have a newer record.
    pub(crate) async fn find(
        &self,
        reader: &Reader<'_>,
        plugins: &Plugins,
        keys: &[KeyForm],
    ) -> Result<Option<(PartitionIndex, Record)>, Problem> {
        let selected = reader.select_online(None, &From::Earliest).await?;
        if let Some(index) = selected.offline.first() {
            let partition = reader.partition(*index);
            let detail =
                format!("{partition} is offline, and may have the key's newest record; see /api/v1/cluster/health");
            return Err(Problem::unavailable("leader_not_available", detail));
        }

        let uncommitted = reader.with_isolation(Isolation::ReadUncommitted);
        let (ends, epochs) = uncommitted.locate(&selected.online, OffsetSpec::Latest).await?;
        let hashes = Vec::from_iter(keys.iter().map(|key| KeyHash(self.hasher.hash_one(&key.bytes))));
        // A worker's cluster may have no topic ids. An index from an earlier lookup may then be that of a deleted topic.
        let lacks_id = selected.topic_id.is_zero() && reader.client().local_id().is_none();
        let unshared = lacks_id.then(|| LatestRecords {
            hasher: self.hasher.clone(),
            ..LatestRecords::new(self.keys_max)
        });
        let copies = plugins.copies_in(reader.topic, selected.topic_id);
        let mut lookups = Vec::with_capacity(ends.len());
        for (index, end) in ends {
            let lookup = PartitionLookup {
                shared: unshared.as_ref().unwrap_or(self),
                reader,
                keys,
                hashes: &hashes,
                log: LogId {
                    topic_id: selected.topic_id,
                    partition: reader.partition(index),
                },
                copies: &copies,
                high_watermark: end,
                leader_epoch: epochs.get(&index).copied(),
            };
            let view = lookup.catch_up(end).await?;
            lookups.push((index, lookup, view));
        }

        // A record from an index spares the scans all older ones.
        lookups.sort_by_key(|(_, _, view)| matches!(view.location, KeyLocation::Below(_)));
        let mut newest: Option<(PartitionIndex, Record)> = None;
        for (index, lookup, view) in lookups {
            let since = newest.as_ref().map(|(_, record)| record.timestamp);
            let found = lookup.last_record(view, since).await?.map(|record| (index, record));
            newest = newest
                .into_iter()
                .chain(found)
                .max_by_key(|(index, record)| (record.timestamp, *index));
        }

        reader.check_same_topic(selected.topic_id).await?;
        Ok(newest)
    }

    /// Runs until the node stops.
    pub(crate) async fn drop_idle_indexes(&self) {
        loop {
            tokio::time::sleep(IDLE_CHECK_INTERVAL).await;
            self.indexes.lock().await.drop_idle(client::clock::monotonic());
        }
    }
}
