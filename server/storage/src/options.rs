//! The configuration of a log, with Kafka's topic defaults. Every setting can change while the log is open.

use crate::compaction::CompactionOptions;
use model::Timestamp;
use model::record_batch::{Compression, DecompressionLimit, TimestampType};

/// The compression policy for produced batches.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum CompressionPolicy {
    /// `compression.type=producer`: kept as sent.
    #[default]
    Producer,
    /// Any other value: batches that use a different codec are recompressed.
    Fixed {
        compression: Compression,
        level: Option<i32>,
    },
}

/// The guarantee that an acknowledgement gives (`millstream.acks.durability`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Durability {
    /// Records are on disk. A segment is synced before the next is created, so records after a gap indicate corruption,
    /// never a crash.
    #[default]
    Fsync,
    /// Records are in the replicas' memory, as in Kafka. Nothing waits for the disk. After a crash, records that follow
    /// a gap are truncated.
    Replicated,
}

/// The settings of one log.
#[derive(Clone, PartialEq, Debug)]
pub struct LogOptions {
    /// `segment.bytes`
    pub segment_size_bytes: u32,
    /// `segment.ms`
    pub segment_ms: i64,
    /// The time subtracted from `segment.ms`. The caller picks it at random between 0 and `segment.jitter.ms`.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`
    pub index_size_bytes_max: u32,
    /// `index.interval.bytes`
    pub index_interval_bytes: u32,
    /// `retention.ms`; `None` is -1, for ever.
    pub retention_ms: Option<i64>,
    /// `millstream.restored.at.ms`; no record counts as older for `retention_ms`, and `retention_bytes` spares a compacted log at first.
    pub restored_at: Option<Timestamp>,
    /// `retention.bytes`; `None` is -1, without limit.
    pub retention_bytes: Option<u64>,
    /// `cleanup.policy` has "delete".
    pub delete: bool,
    /// `cleanup.policy` has "compact".
    pub compact: bool,
    /// The settings that apply if `compact` is set.
    pub compaction: CompactionOptions,
    /// `max.message.bytes`
    pub max_message_bytes: usize,
    /// `message.timestamp.type`
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`
    pub timestamp_after_max_ms: i64,
    /// `compression.type` and its level
    pub compression: CompressionPolicy,
    /// `millstream.acks.durability`
    pub durability: Durability,
    /// `millstream.produce.validation=records`: compressed batches are also decompressed and validated.
    pub validate_records: bool,
    /// Whether validation also notes what the keys and values begin with, for the check of their schemas.
    pub notes_prefixes: bool,
    /// The maximum decompressed size of a batch.
    pub decompression_limit: DecompressionLimit,
    /// `producer.id.expiration.ms`
    pub producer_id_expiration_ms: i64,
    /// `flush.messages`: how many records may be unsynced before [`crate::PartitionLog::sync_is_due`] says so.
    pub flush_messages: i64,
    /// `flush.ms`
    pub flush_ms: i64,
    /// Whether the partition has other replicas, from which lost segments can be copied.
    pub is_replicated: bool,
    /// Whether the log stores when its records arrive. Processors need that to recognise a fast clock.
    pub keeps_arrival_times: bool,
}

impl Default for LogOptions {
    fn default() -> Self {
        const HOUR_MS: i64 = 3_600_000;
        const DAY_MS: i64 = 24 * HOUR_MS;
        LogOptions {
            segment_size_bytes: 1 << 30,
            segment_ms: 7 * DAY_MS,
            segment_jitter_ms: 0,
            index_size_bytes_max: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: Some(7 * DAY_MS),
            restored_at: None,
            retention_bytes: None,
            delete: true,
            compact: false,
            compaction: CompactionOptions::default(),
            max_message_bytes: 1_048_588,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: HOUR_MS,
            compression: CompressionPolicy::Producer,
            durability: Durability::Fsync,
            validate_records: false,
            notes_prefixes: false,
            decompression_limit: DecompressionLimit::DEFAULT,
            producer_id_expiration_ms: DAY_MS,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            is_replicated: false,
            keeps_arrival_times: false,
        }
    }
}
