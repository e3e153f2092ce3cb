//! Converts broker and topic settings to the options of the broker's components.

use std::time::Duration;

use config::{AckDurability, BrokerSettings, CompressionType, ProduceValidation, TopicSettings};
use coordinator::group::GroupConfig;
use coordinator::transaction::TransactionConfig;
use metadata::image::TopicImage;
use model::record_batch::{self, Compression, DecompressionLimit};
use model::{PartitionIndex, TopicId};
use storage::compaction::CompactionOptions;
use storage::{CompressionPolicy, Durability, LogOptions};

pub(crate) fn group_config(settings: &BrokerSettings) -> GroupConfig {
    let (groups, consumers, shares) = (&settings.groups, &settings.consumer_groups, &settings.share_groups);
    GroupConfig {
        session_timeout_min: groups.session_timeout_min,
        session_timeout_max: groups.session_timeout_max,
        initial_rebalance_delay: groups.initial_rebalance_delay,
        group_size_max: groups.size_max,
        offset_metadata_units_max: groups.offset_metadata_bytes_max,
        offsets_retention: groups.offset_retention,
        offsets_retention_check_interval: groups.offset_retention_check_interval,
        restored_at: None,
        consumer_size_max: consumers.size_max,
        share_size_max: shares.size_max,
        modern_session_timeout_max: consumers.session_timeout_max.max(shares.session_timeout_max),
        assignors: consumers.assignors.clone(),
        upgrades: consumers.upgrades,
        downgrades: consumers.downgrades,
    }
}

pub(crate) fn transaction_config(settings: &BrokerSettings) -> TransactionConfig {
    let transactions = &settings.transactions;
    TransactionConfig {
        timeout_max: transactions.timeout_max,
        id_expiration: transactions.id_expiration,
        expiration_check_interval: transactions.expiration_check_interval,
    }
}

/// The options with which a broker opens the log of one of the topic's partitions.
#[must_use]
pub fn replica_log_options(
    topic: &TopicImage,
    index: PartitionIndex,
    settings: &TopicSettings,
    broker: &BrokerSettings,
) -> LogOptions {
    LogOptions {
        is_replicated: topic
            .partitions
            .get(&index)
            .is_some_and(|partition| partition.replicas.len() > 1),
        // No processor reads the internal topics.
        keeps_arrival_times: !topic.name.as_str().starts_with("__"),
        ..log_options(settings, broker, jitter(topic.id, index))
    }
}

/// `jitter`, in `0.0..1.0`, is the fraction of `segment.jitter.ms` by which the partition rolls early. It keeps
/// partitions that were created together from rolling at the same time.
pub(crate) fn log_options(topic: &TopicSettings, broker: &BrokerSettings, jitter: f64) -> LogOptions {
    LogOptions {
        segment_size_bytes: topic.segment_bytes,
        segment_ms: segment_ms(topic),
        segment_jitter_ms: millis(topic.segment_jitter.mul_f64(jitter.clamp(0.0, 1.0))),
        index_size_bytes_max: topic.segment_index_bytes,
        index_interval_bytes: topic.index_interval_bytes,
        retention_ms: topic.retention.map(millis),
        restored_at: topic.restored_at,
        retention_bytes: topic.retention_bytes,
        delete: topic.cleanup_policy.delete,
        compact: topic.cleanup_policy.compact,
        compaction: CompactionOptions {
            dirty_ratio_min: topic.min_cleanable_dirty_ratio,
            lag_ms_min: millis(topic.min_compaction_lag),
            lag_ms_max: topic.max_compaction_lag.map(millis),
            delete_retention_ms: millis(topic.delete_retention),
        },
        max_message_bytes: topic.max_message_bytes as usize,
        timestamp_type: match topic.timestamp_type {
            config::TimestampType::CreateTime => record_batch::TimestampType::CreateTime,
            config::TimestampType::LogAppendTime => record_batch::TimestampType::LogAppendTime,
        },
        timestamp_before_max_ms: topic.timestamp_before_max.map_or(i64::MAX, millis),
        timestamp_after_max_ms: topic.timestamp_after_max.map_or(i64::MAX, millis),
        compression: compression(topic.compression),
        notes_prefixes: topic.schema_validation != [None; 2],
        validate_records: topic.validation == ProduceValidation::Records,
        decompression_limit: DecompressionLimit::bytes(topic.max_decompressed_message_bytes as usize),
        producer_id_expiration_ms: millis(broker.log.producer_id_expiration),
        durability: match topic.durability {
            AckDurability::Fsync => Durability::Fsync,
            AckDurability::Replicated => Durability::Replicated,
        },
        flush_messages: topic
            .flush_messages
            .map_or(i64::MAX, |messages| i64::try_from(messages).unwrap_or(i64::MAX)),
        flush_ms: topic.flush.map_or(i64::MAX, millis),
        ..LogOptions::default()
    }
}

/// A compacted topic rolls its segments early enough to meet `max.compaction.lag.ms`.
fn segment_ms(topic: &TopicSettings) -> i64 {
    let lag = topic.max_compaction_lag.filter(|_| topic.cleanup_policy.compact);
    millis(lag.map_or(topic.segment, |lag| lag.min(topic.segment)))
}

fn compression(wanted: CompressionType) -> CompressionPolicy {
    let fixed = |compression, level| CompressionPolicy::Fixed { compression, level };
    match wanted {
        CompressionType::Producer => CompressionPolicy::Producer,
        CompressionType::Uncompressed => fixed(Compression::None, None),
        CompressionType::Gzip { level } => fixed(Compression::Gzip, level.map(i32::from)),
        CompressionType::Snappy => fixed(Compression::Snappy, None),
        CompressionType::Lz4 { level } => fixed(Compression::Lz4, Some(i32::from(level))),
        CompressionType::Zstd { level } => fixed(Compression::Zstd, Some(level)),
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Returns a pseudo-random number in `0.0..1.0` that is constant for a partition.
pub(crate) fn jitter(topic: TopicId, partition: PartitionIndex) -> f64 {
    let mixed = topic
        .as_bytes()
        .iter()
        .fold(u64::from(partition.get().unsigned_abs()), |mixed, byte| {
            (mixed ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        });
    f64::from(u32::try_from(mixed >> 32).unwrap_or(0)) / (f64::from(u32::MAX) + 1.0)
}
