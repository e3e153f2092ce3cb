//! A topic's configuration as typed fields, used by storage, replication and the produce path.

use crate::BrokerSettings;
use crate::error::ConfigError;
use crate::keys::{Scope, all, lookup};
use crate::layers::{BrokerValues, Configs};
use crate::value::Value;
use model::{BrokerId, PartitionIndex, Timestamp};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub const REMOTE_STORAGE_KEY: &str = "remote.storage.enable";
pub const RESTORED_AT_KEY: &str = "millstream.restored.at.ms";
/// The ids of the topics that a restored topic has its records from, oldest first.
pub const RESTORED_IDS_KEY: &str = "millstream.restored.topic.ids";
/// Set from the creation of a topic until its records are restored.
pub const RESTORE_FROM_KEY: &str = "millstream.restore.from";
/// The value of [`RESTORED_AT_KEY`] until a controller replaces it with its time. It is later than any record.
pub const RESTORED_AT_PENDING: &str = "9223372036854775807";

/// `delete` removes segments by age and size. `compact` keeps the latest record of each key. Both or neither may be
/// set.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CleanupPolicy {
    pub delete: bool,
    pub compact: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimestampType {
    CreateTime,
    LogAppendTime,
}

/// The codec of stored batches: the producer's, or a fixed one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CompressionType {
    Producer,
    Uncompressed,
    /// `None` stands for the codec's own default, which Kafka writes as -1.
    Gzip {
        level: Option<u8>,
    },
    Snappy,
    Lz4 {
        level: u8,
    },
    Zstd {
        level: i32,
    },
}

/// The durability that an acknowledgement guarantees.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AckDurability {
    /// Every in-sync replica has synced the record.
    Fsync,
    /// Every in-sync replica has the record in its page cache, as with Kafka.
    Replicated,
}

/// How thoroughly produced batches are validated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProduceValidation {
    Batch,
    Records,
}

/// The replicas of a topic whose replication is rate limited (KIP-73).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum ThrottledReplicas {
    #[default]
    None,
    All,
    /// Shared, because each partition keeps a copy of its topic's settings.
    Listed(Arc<BTreeSet<(PartitionIndex, BrokerId)>>),
}

impl ThrottledReplicas {
    #[must_use]
    pub fn contains(&self, partition: PartitionIndex, broker: BrokerId) -> bool {
        match self {
            ThrottledReplicas::None => false,
            ThrottledReplicas::All => true,
            ThrottledReplicas::Listed(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}

/// One topic's values. `None` stands for "no limit".
#[derive(Clone, PartialEq, Debug)]
pub struct TopicSettings {
    pub segment_bytes: u32,
    pub segment: Duration,
    pub segment_jitter: Duration,
    pub segment_index_bytes: u32,
    pub index_interval_bytes: u32,
    pub preallocate: bool,
    pub retention: Option<Duration>,
    /// No record counts as older for `retention`.
    pub restored_at: Option<Timestamp>,
    pub is_restoring: bool,
    pub retention_bytes: Option<u64>,
    pub file_delete_delay: Duration,
    pub cleanup_policy: CleanupPolicy,
    pub delete_retention: Duration,
    pub min_cleanable_dirty_ratio: f64,
    pub min_compaction_lag: Duration,
    pub max_compaction_lag: Option<Duration>,
    /// The maximum batch size after compression.
    pub max_message_bytes: u32,
    pub max_decompressed_message_bytes: u32,
    pub timestamp_type: TimestampType,
    pub timestamp_before_max: Option<Duration>,
    pub timestamp_after_max: Option<Duration>,
    pub compression: CompressionType,
    pub min_insync_replicas: u32,
    /// Whether share groups may write their dead letters to the topic.
    pub takes_dead_letters: bool,
    pub leader_throttled_replicas: ThrottledReplicas,
    pub follower_throttled_replicas: ThrottledReplicas,
    pub flush_messages: Option<u64>,
    pub flush: Option<Duration>,
    pub durability: AckDurability,
    pub validation: ProduceValidation,
    /// For keys and for values.
    pub schema_validation: [Option<SchemaValidation>; 2],
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SchemaValidation {
    pub strategy: SubjectNameStrategy,
    /// Otherwise only the schema's id is checked.
    pub checks_payload: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SubjectNameStrategy {
    /// `TOPIC-value`
    Topic,
    /// The full name of the record's type.
    Record,
    /// `TOPIC-TYPE`
    TopicRecord,
}

impl SchemaValidation {
    /// Whether the check needs more of a schema than its id.
    #[must_use]
    pub fn needs_parsing(self) -> bool {
        self.checks_payload || self.strategy != SubjectNameStrategy::Topic
    }
}

impl TopicSettings {
    /// Resolves a topic's settings from its overrides and the broker's defaults.
    ///
    /// The controller has already validated the overrides. A value that this version cannot parse, such as one from a
    /// later version, is ignored.
    #[must_use]
    pub fn resolve(overrides: &Configs, broker: &BrokerSettings) -> TopicSettings {
        Self::read(overrides, &broker.topic_default_texts)
    }

    /// Whether a topic asks for Kafka's tiered storage, which Millstream lacks. `text` is its value of [`REMOTE_STORAGE_KEY`].
    #[must_use]
    pub fn wants_remote_storage(text: Option<&str>) -> bool {
        text.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
    }

    /// For the values that DescribeConfigs returns, which include the broker's defaults.
    #[must_use]
    pub fn of_described(configs: &Configs) -> TopicSettings {
        Self::read(configs, &Configs::new())
    }

    /// Until when a restore keeps retention by time from deleting anything.
    #[must_use]
    pub fn retention_suspended_until(&self) -> Option<Timestamp> {
        let retention = self.retention.filter(|_| self.cleanup_policy.delete)?;
        let retention_ms = i64::try_from(retention.as_millis()).unwrap_or(i64::MAX);
        Some(Timestamp::from_millis(
            self.restored_at?.millis().saturating_add(retention_ms),
        ))
    }

    pub(crate) fn read(overrides: &Configs, defaults: &Configs) -> TopicSettings {
        let values = TopicValues { overrides, defaults };
        let is_restoring = overrides.contains_key(RESTORE_FROM_KEY);
        let restored_at_ms = if is_restoring {
            i64::MAX
        } else {
            values.number(RESTORED_AT_KEY)
        };

        TopicSettings {
            segment_bytes: values
                .size("internal.segment.bytes")
                .unwrap_or_else(|| values.u32("segment.bytes")),
            segment: values.duration("segment.ms"),
            segment_jitter: values.duration("segment.jitter.ms"),
            segment_index_bytes: values.u32("segment.index.bytes"),
            index_interval_bytes: values.u32("index.interval.bytes"),
            preallocate: values.boolean("preallocate"),
            retention: values.limit("retention.ms").map(Duration::from_millis),
            restored_at: Timestamp::from_wire(restored_at_ms),
            is_restoring,
            retention_bytes: values.limit("retention.bytes"),
            file_delete_delay: values.duration("file.delete.delay.ms"),
            cleanup_policy: values.cleanup_policy(),
            delete_retention: values.duration("delete.retention.ms"),
            min_cleanable_dirty_ratio: values.double("min.cleanable.dirty.ratio"),
            min_compaction_lag: values.duration("min.compaction.lag.ms"),
            max_compaction_lag: values.bound("max.compaction.lag.ms").map(Duration::from_millis),
            max_message_bytes: values.u32("max.message.bytes"),
            max_decompressed_message_bytes: values.u32("max.decompressed.message.bytes"),
            timestamp_type: match values.text("message.timestamp.type").as_str() {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            timestamp_before_max: values
                .bound("message.timestamp.before.max.ms")
                .map(Duration::from_millis),
            timestamp_after_max: values
                .bound("message.timestamp.after.max.ms")
                .map(Duration::from_millis),
            compression: values.compression(),
            takes_dead_letters: values.boolean("errors.deadletterqueue.group.enable"),
            min_insync_replicas: values.u32("min.insync.replicas"),
            leader_throttled_replicas: values.throttled("leader.replication.throttled.replicas"),
            follower_throttled_replicas: values.throttled("follower.replication.throttled.replicas"),
            flush_messages: values.bound("flush.messages"),
            flush: values.bound("flush.ms").map(Duration::from_millis),
            durability: match values.text("millstream.acks.durability").as_str() {
                "replicated" => AckDurability::Replicated,
                _ => AckDurability::Fsync,
            },
            validation: match values.text("millstream.produce.validation").as_str() {
                "records" => ProduceValidation::Records,
                _ => ProduceValidation::Batch,
            },
            schema_validation: [
                values.schema_validation([
                    "confluent.key.schema.validation",
                    "confluent.key.subject.name.strategy",
                    "millstream.key.schema.validation",
                ]),
                values.schema_validation([
                    "confluent.value.schema.validation",
                    "confluent.value.subject.name.strategy",
                    "millstream.value.schema.validation",
                ]),
            ],
        }
    }
}

/// Returns the broker's default for each topic key, in the topic key's unit.
///
/// # Errors
/// If a broker value is invalid for its topic key.
pub(crate) fn default_texts(broker: &BrokerValues) -> Result<Configs, ConfigError> {
    let mut texts = Configs::new();
    for key in all(Scope::Topic) {
        let text = broker
            .by_synonyms(key.synonyms)
            .or_else(|| key.default_text().map(str::to_owned));
        let Some(text) = text else { continue };
        // Broker keys accept any negative time as unlimited. The topic key accepts only -1.
        let text = if key.name == "retention.ms" && text.trim().starts_with('-') {
            "-1".to_owned()
        } else {
            text
        };
        key.parse(&text)?;
        texts.insert(key.name.to_owned(), text);
    }
    Ok(texts)
}

/// A topic's overrides and defaults, by topic key.
struct TopicValues<'a> {
    overrides: &'a Configs,
    defaults: &'a Configs,
}

impl TopicValues<'_> {
    fn schema_validation(&self, [by_id, strategy, payload]: [&str; 3]) -> Option<SchemaValidation> {
        let checks_payload = self.text(payload) == "payload";
        let strategy = match self.text(strategy).rsplit('.').next() {
            Some("RecordNameStrategy") => SubjectNameStrategy::Record,
            Some("TopicRecordNameStrategy") => SubjectNameStrategy::TopicRecord,
            _ => SubjectNameStrategy::Topic,
        };
        (checks_payload || self.boolean(by_id)).then_some(SchemaValidation {
            strategy,
            checks_payload,
        })
    }

    fn get(&self, name: &str) -> Option<Value> {
        let key = lookup(Scope::Topic, name)?;
        let set = [self.overrides, self.defaults]
            .into_iter()
            .filter_map(|it| it.get(name));
        let mut texts = set.map(String::as_str).chain(key.default_text());
        texts.find_map(|text| key.parse(text).ok())
    }

    fn number(&self, name: &str) -> i64 {
        self.get(name).and_then(|value| value.number()).unwrap_or(-1)
    }

    /// Reads a number where a negative value means no limit.
    fn limit(&self, name: &str) -> Option<u64> {
        u64::try_from(self.number(name)).ok()
    }

    /// Reads a number where `i64::MAX` means no limit.
    fn bound(&self, name: &str) -> Option<u64> {
        match self.number(name) {
            i64::MAX => None,
            number => u64::try_from(number).ok(),
        }
    }

    fn size(&self, name: &str) -> Option<u32> {
        u32::try_from(self.number(name)).ok()
    }

    fn u32(&self, name: &str) -> u32 {
        self.size(name).unwrap_or(0)
    }

    fn duration(&self, name: &str) -> Duration {
        Duration::from_millis(self.limit(name).unwrap_or(0))
    }

    fn boolean(&self, name: &str) -> bool {
        matches!(self.get(name), Some(Value::Boolean(true)))
    }

    fn double(&self, name: &str) -> f64 {
        match self.get(name) {
            Some(Value::Double(value)) => value,
            _ => 0.0,
        }
    }

    fn text(&self, name: &str) -> String {
        self.get(name).map(|value| value.to_text()).unwrap_or_default()
    }

    fn throttled(&self, name: &str) -> ThrottledReplicas {
        let replica = |entry: &String| {
            let (partition, broker) = entry.split_once(':')?;
            PartitionIndex::from_wire(partition.parse().ok()?).zip(BrokerId::from_wire(broker.parse().ok()?))
        };
        match self.get(name) {
            Some(Value::List(entries)) if entries == ["*"] => ThrottledReplicas::All,
            Some(Value::List(entries)) if !entries.is_empty() => {
                ThrottledReplicas::Listed(Arc::new(entries.iter().filter_map(replica).collect()))
            }
            _ => ThrottledReplicas::None,
        }
    }

    fn cleanup_policy(&self) -> CleanupPolicy {
        let Some(Value::List(entries)) = self.get("cleanup.policy") else {
            return CleanupPolicy::default();
        };
        CleanupPolicy {
            delete: entries.iter().any(|entry| entry == "delete"),
            compact: entries.iter().any(|entry| entry == "compact"),
        }
    }

    fn compression(&self) -> CompressionType {
        let level = |name: &str| u8::try_from(self.number(name)).ok();
        match self.text("compression.type").as_str() {
            "uncompressed" => CompressionType::Uncompressed,
            "gzip" => CompressionType::Gzip {
                level: level("compression.gzip.level"),
            },
            "snappy" => CompressionType::Snappy,
            "lz4" => CompressionType::Lz4 {
                level: level("compression.lz4.level").unwrap_or(9),
            },
            "zstd" => CompressionType::Zstd {
                level: i32::try_from(self.number("compression.zstd.level")).unwrap_or(3),
            },
            _ => CompressionType::Producer,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BrokerConfigs;

    fn broker(lines: &str) -> BrokerSettings {
        let mut configs = BrokerConfigs::default();
        let base = "process.roles=broker,controller|node.id=1|controller.listener.names=CONTROLLER|\
                    listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093|\
                    controller.quorum.bootstrap.servers=127.0.0.1:9093";
        for line in base.split('|').chain(lines.split('|')).filter(|line| !line.is_empty()) {
            let (name, value) = line.split_once('=').expect("a pair");
            configs.static_values.insert(name.to_owned(), value.to_owned());
        }
        BrokerSettings::resolve(&configs).expect("a broker")
    }

    fn overrides(pairs: &[(&str, &str)]) -> Configs {
        pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn without_any_setting_the_values_are_kafkas_defaults() {
        let topic = TopicSettings::resolve(&Configs::new(), &broker(""));
        assert_eq!(topic.segment_bytes, 1 << 30);
        assert_eq!(topic.segment, Duration::from_hours(168));
        assert_eq!(topic.retention, Some(Duration::from_hours(168)));
        assert_eq!(topic.retention_bytes, None);
        assert_eq!(
            topic.cleanup_policy,
            CleanupPolicy {
                delete: true,
                compact: false
            }
        );
        assert_eq!(topic.max_message_bytes, 1_048_588);
        assert_eq!(topic.timestamp_before_max, None);
        assert_eq!(topic.timestamp_after_max, Some(Duration::from_hours(1)));
        assert_eq!(topic.compression, CompressionType::Producer);
        assert_eq!((topic.flush_messages, topic.flush), (None, None));
        assert_eq!(topic.max_compaction_lag, None);
        assert_eq!(topic.durability, AckDurability::Fsync);
    }

    #[test]
    fn milliseconds_win_over_minutes_and_minutes_over_hours() {
        let of = |lines: &str| TopicSettings::resolve(&Configs::new(), &broker(lines)).retention;
        assert_eq!(of("log.retention.hours=2"), Some(Duration::from_hours(2)));
        assert_eq!(
            of("log.retention.hours=2|log.retention.minutes=3"),
            Some(Duration::from_mins(3))
        );
        assert_eq!(
            of("log.retention.hours=2|log.retention.minutes=3|log.retention.ms=4"),
            Some(Duration::from_millis(4))
        );
        assert_eq!(of("log.retention.hours=-1"), None);
    }

    #[test]
    fn an_override_wins_over_the_broker() {
        let broker = broker("log.segment.bytes=2000000|compression.type=zstd|millstream.acks.durability=replicated");
        let topic = TopicSettings::resolve(
            &overrides(&[
                ("segment.bytes", "1048576"),
                ("compression.zstd.level", "7"),
                ("cleanup.policy", ""),
            ]),
            &broker,
        );
        assert_eq!(topic.segment_bytes, 1_048_576);
        assert_eq!(topic.compression, CompressionType::Zstd { level: 7 });
        assert_eq!(topic.cleanup_policy, CleanupPolicy::default());
        assert_eq!(topic.durability, AckDurability::Replicated);
    }

    #[test]
    fn throttles_name_replicas_and_rates() {
        let broker = broker("leader.replication.throttled.rate=7");
        assert_eq!(broker.replication.leader_throttle_bytes_per_second, Some(7));
        assert_eq!(broker.replication.follower_throttle_bytes_per_second, None);
        for (value, expected) in [("", [false, false]), ("*", [true, true]), ("5:5, 0:1", [true, false])] {
            let topic =
                TopicSettings::resolve(&overrides(&[("leader.replication.throttled.replicas", value)]), &broker);
            let has = |(index, id)| {
                topic
                    .leader_throttled_replicas
                    .contains(PartitionIndex::new(index), BrokerId::new(id))
            };
            assert_eq!([(0, 1), (1, 0)].map(has), expected, "{value}");
            assert_eq!(topic.follower_throttled_replicas, ThrottledReplicas::None);
        }
    }

    #[test]
    fn an_invalid_override_is_ignored() {
        let topic = TopicSettings::resolve(&overrides(&[("segment.bytes", "soon")]), &broker(""));
        assert_eq!(topic.segment_bytes, 1 << 30);
    }
}
