//! The settings of the topics in which the cluster keeps its own state.
//!
//! All topic creation goes through the controller, so the settings are applied here. The `cleanup.policy` of these
//! topics is fixed: with another one, retention would delete committed offsets, modules and deployments.
//!
//! Unless the operator sets its replication factor, an internal topic has a replica on each broker, up to three.
//!
//! The transaction topic has its own `min.insync.replicas`, and so has the share topic. The default of 2 is meant for three
//! replicas: with two, it would stop all transactions whenever one broker restarts. Unless the operator sets the key, such
//! a topic uses the cluster's minimum, like the offsets topic, until it has three replicas.

use config::{BrokerConfigs, Configs};
use model::ErrorCode;
use protocol::internal_records::metadata::MetadataRecord;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};

use super::configs::MIN_IN_SYNC_REPLICAS;
use super::{Controller, Refusal};
use crate::image::{ConfigResource, ConfigResourceType, Image, PartitionImage, TopicImage};

pub(super) const TRANSACTION_TOPIC: &str = "__transaction_state";
const CLEANUP_POLICY: &str = "cleanup.policy";
/// The replication factor that internal topics grow to if the operator sets none.
const REPLICATION_FACTOR: usize = 3;

/// Where a setting's value comes from.
#[derive(Clone, Copy)]
enum Source {
    Fixed(&'static str),
    BrokerKey(&'static str),
}

struct InternalTopic {
    name: &'static str,
    partitions: Source,
    replication_factor_key: &'static str,
    cleanup_policy: &'static str,
    default_configs: &'static [(&'static str, Source)],
}

static INTERNAL_TOPICS: [InternalTopic; 10] = [
    InternalTopic {
        name: "__consumer_offsets",
        partitions: Source::BrokerKey("offsets.topic.num.partitions"),
        replication_factor_key: "offsets.topic.replication.factor",
        cleanup_policy: "compact",
        default_configs: &[
            ("compression.type", Source::Fixed("producer")),
            ("segment.bytes", Source::BrokerKey("offsets.topic.segment.bytes")),
        ],
    },
    InternalTopic {
        name: TRANSACTION_TOPIC,
        partitions: Source::BrokerKey("transaction.state.log.num.partitions"),
        replication_factor_key: "transaction.state.log.replication.factor",
        cleanup_policy: "compact",
        default_configs: &[
            ("compression.type", Source::Fixed("uncompressed")),
            (MIN_IN_SYNC_REPLICAS, Source::BrokerKey("transaction.state.log.min.isr")),
            (
                "segment.bytes",
                Source::BrokerKey("transaction.state.log.segment.bytes"),
            ),
            ("unclean.leader.election.enable", Source::Fixed("false")),
        ],
    },
    InternalTopic {
        name: "__share_group_state",
        partitions: Source::BrokerKey("share.coordinator.state.topic.num.partitions"),
        replication_factor_key: "share.coordinator.state.topic.replication.factor",
        cleanup_policy: "delete",
        default_configs: &[
            ("compression.type", Source::Fixed("producer")),
            (
                MIN_IN_SYNC_REPLICAS,
                Source::BrokerKey("share.coordinator.state.topic.min.isr"),
            ),
            ("retention.ms", Source::Fixed("-1")),
            (
                "segment.bytes",
                Source::BrokerKey("share.coordinator.state.topic.segment.bytes"),
            ),
        ],
    },
    InternalTopic::of_plugins("__millstream_plugins"),
    InternalTopic::of_plugins("__millstream_deployments"),
    InternalTopic::of_plugins("__millstream_tasks"),
    InternalTopic::of_plugins("__millstream_validators"),
    InternalTopic {
        name: "__millstream_requests",
        partitions: Source::Fixed("1"),
        replication_factor_key: "offsets.topic.replication.factor",
        cleanup_policy: "delete",
        default_configs: &[
            ("max.message.bytes", Source::Fixed("8388608")),
            ("retention.bytes", Source::Fixed("-1")),
            ("retention.ms", Source::Fixed("3600000")),
            ("segment.ms", Source::Fixed("3600000")),
        ],
    },
    InternalTopic {
        name: security::tokens::TOKENS_TOPIC,
        partitions: Source::Fixed("1"),
        replication_factor_key: "offsets.topic.replication.factor",
        cleanup_policy: "compact",
        default_configs: &[
            ("max.message.bytes", Source::Fixed("1048588")),
            // A replica that lacks a tombstone would bring a revoked token back.
            ("unclean.leader.election.enable", Source::Fixed("false")),
        ],
    },
    InternalTopic {
        name: security::audit::AUDIT_TOPIC,
        partitions: Source::Fixed("1"),
        replication_factor_key: "offsets.topic.replication.factor",
        cleanup_policy: "delete",
        default_configs: &[
            ("retention.bytes", Source::Fixed("10737418240")),
            ("retention.ms", Source::Fixed("2592000000")),
            ("segment.ms", Source::Fixed("86400000")),
        ],
    },
];

/// The schema registry's topic has these defaults, and grows like the others. It is not repaired or guarded, because another registry or
/// an application may own a topic of this name.
static SCHEMAS_TOPIC: InternalTopic = InternalTopic {
    name: "_schemas",
    partitions: Source::Fixed("1"),
    replication_factor_key: "offsets.topic.replication.factor",
    cleanup_policy: "compact",
    default_configs: &[
        // A schema of 1 MiB grows when it is escaped.
        ("max.message.bytes", Source::Fixed("8388608")),
        ("unclean.leader.election.enable", Source::Fixed("false")),
    ],
};

/// Fills in what a request to create an internal topic leaves open, and sets its cleanup policy. Returns `None` for
/// other topics.
#[must_use]
pub fn complete_internal_topic(
    requested: &CreatableTopic,
    image: &Image,
    layers: impl FnOnce() -> BrokerConfigs,
) -> Option<CreatableTopic> {
    let has_other_policy =
        |it: &CreatableTopicConfig| &*it.name == CLEANUP_POLICY && it.value.as_deref() != Some("compact");
    let is_for_schemas = &*requested.name == SCHEMAS_TOPIC.name && !requested.configs.iter().any(has_other_policy);
    let internal = InternalTopic::named(&requested.name).or(is_for_schemas.then_some(&SCHEMAS_TOPIC))?;
    let layers = layers();
    let mut topic = requested.clone();
    if topic.assignments.is_empty() {
        // A value that is not a number becomes 0, which topic creation refuses.
        if topic.num_partitions == -1 {
            topic.num_partitions = internal.partitions.value(&layers).parse().unwrap_or(0);
        }
        if topic.replication_factor == -1 {
            let brokers = image.cluster.brokers.values();
            let usable = brokers.filter(|broker| !image.is_cordoned(broker)).count();
            let factor = internal
                .explicit_factor(&layers.static_values)
                .unwrap_or(usable.clamp(1, REPLICATION_FACTOR));
            topic.replication_factor = i16::try_from(factor).unwrap_or(0);
        }
    }
    topic.configs.retain(|config| &*config.name != CLEANUP_POLICY);
    let is_set = |name: &str| requested.configs.iter().any(|config| &*config.name == name);
    let replicas = match topic.assignments.first() {
        Some(assignment) => assignment.broker_ids.len(),
        None => usize::try_from(topic.replication_factor).unwrap_or(0),
    };
    let is_explicit = internal.min_in_sync().is_some_and(|source| source.is_explicit(&layers));
    let is_deferred = |name: &str| name == MIN_IN_SYNC_REPLICAS && replicas < REPLICATION_FACTOR && !is_explicit;
    for (name, value) in internal.configs_to_set(&layers, |name| is_set(name) || is_deferred(name)) {
        topic.configs.push(CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
            ..CreatableTopicConfig::default()
        });
    }
    Some(topic)
}

impl Controller {
    /// The internal topics that exist, each with the replication factor that it should grow to.
    pub(super) fn internal_replication_targets(&self) -> impl Iterator<Item = (&TopicImage, usize)> {
        let schemas = self
            .image()
            .topics
            .by_name(SCHEMAS_TOPIC.name)
            .filter(|it| it.partitions.len() == 1);
        INTERNAL_TOPICS
            .iter()
            .chain(schemas.map(|_| &SCHEMAS_TOPIC))
            .filter_map(|internal| {
                let topic = self.image().topics.by_name(internal.name)?;
                Some((
                    &**topic,
                    internal
                        .explicit_factor(&self.options.static_configs)
                        .unwrap_or(REPLICATION_FACTOR),
                ))
            })
    }

    /// The records that give internal topics their own `min.insync.replicas`, once all their partitions have three replicas.
    pub(super) fn protect_grown_topics(&self) -> Vec<MetadataRecord> {
        let has_grown = |it: &PartitionImage| it.replicas.len() >= REPLICATION_FACTOR && !it.is_reassigning();
        let mut records = Vec::new();
        for internal in &INTERNAL_TOPICS {
            let (Some(source), Some(topic)) = (internal.min_in_sync(), self.image().topics.by_name(internal.name))
            else {
                continue;
            };
            let resource = ConfigResource::topic(internal.name);
            let is_set = self.image().configs.get(&resource, MIN_IN_SYNC_REPLICAS).is_some();
            if !is_set && topic.partitions.values().all(|it| has_grown(it)) {
                let value = source.value(&self.own_layers());
                let record = resource.record(MIN_IN_SYNC_REPLICAS.into(), Some(value.into()));
                records.extend(self.with_eligible_cleared(&resource, vec![record]));
            }
        }
        records
    }

    /// The records that correct stored internal topics with a wrong cleanup policy. Partition counts stay as they are,
    /// because another count would move groups away from their committed offsets.
    pub(super) fn repair_internal_topics(&self) -> Vec<MetadataRecord> {
        let layers = self.own_layers();
        let mut records = Vec::new();
        for internal in &INTERNAL_TOPICS {
            let resource = ConfigResource::topic(internal.name);
            let stored = self.configs_of(&resource);
            let is_right = stored
                .get(CLEANUP_POLICY)
                .is_some_and(|policy| policy == internal.cleanup_policy);
            if is_right || self.image().topics.by_name(internal.name).is_none() {
                continue;
            }
            // Maintenance sets the minimum when it is due.
            let is_settled = |name: &str| stored.contains_key(name) || name == MIN_IN_SYNC_REPLICAS;
            for (name, value) in internal.configs_to_set(&layers, is_settled) {
                records.push(resource.record(name.into(), Some(value.into())));
            }
        }
        records
    }
}

/// Whether the cluster keeps its own state in a topic of this name.
#[must_use]
pub fn is_internal_topic(topic: &str) -> bool {
    InternalTopic::named(topic).is_some()
}

/// Whether the controller adds replicas to a topic of this name.
pub(super) fn grows(topic: &str) -> bool {
    is_internal_topic(topic) || topic == SCHEMAS_TOPIC.name
}

/// Refuses a change to the cleanup policy of an internal topic.
pub(super) fn check_cleanup_policy(resource: &ConfigResource, key: &str, value: Option<&str>) -> Result<(), Refusal> {
    let is_policy = resource.kind == ConfigResourceType::Topic && key == CLEANUP_POLICY;
    match InternalTopic::named(&resource.name) {
        Some(InternalTopic {
            name, cleanup_policy, ..
        }) if is_policy && value != Some(cleanup_policy) => {
            let message = format!("Internal topic {name} requires {CLEANUP_POLICY}={cleanup_policy}.");
            Err(Refusal::new(ErrorCode::InvalidConfig, message))
        }
        _ => Ok(()),
    }
}

/// Refuses new partitions for an internal topic. The partition count decides where a key's state is looked up.
pub(super) fn check_new_partitions(topic: &str) -> Result<(), Refusal> {
    if !is_internal_topic(topic) {
        return Ok(());
    }
    let message =
        format!("Cannot add partitions to internal topic {topic}: its stored state depends on the partition count.");
    Err(Refusal::new(ErrorCode::InvalidPartitions, message))
}

impl InternalTopic {
    const fn of_plugins(name: &'static str) -> Self {
        InternalTopic {
            name,
            partitions: Source::Fixed("1"),
            replication_factor_key: "offsets.topic.replication.factor",
            cleanup_policy: "compact",
            // 1 MiB + 64 KiB: the pieces of a module must fit whatever `message.max.bytes` is.
            default_configs: &[("max.message.bytes", Source::Fixed("1114112"))],
        }
    }

    fn explicit_factor(&self, static_configs: &Configs) -> Option<usize> {
        static_configs.get(self.replication_factor_key)?.trim().parse().ok()
    }

    fn min_in_sync(&self) -> Option<Source> {
        let default = self
            .default_configs
            .iter()
            .find(|(name, _)| *name == MIN_IN_SYNC_REPLICAS);
        default.map(|(_, source)| *source)
    }

    fn named(name: &str) -> Option<&'static Self> {
        INTERNAL_TOPICS.iter().find(|topic| topic.name == name)
    }

    /// The cleanup policy, and each default that is not set already.
    fn configs_to_set(&self, layers: &BrokerConfigs, is_set: impl Fn(&str) -> bool) -> Vec<(&'static str, String)> {
        let mut configs = vec![(CLEANUP_POLICY, self.cleanup_policy.to_owned())];
        let missing = self.default_configs.iter().filter(|(name, _)| !is_set(name));
        configs.extend(missing.map(|(name, source)| (*name, source.value(layers))));
        configs
    }
}

impl Source {
    /// Whether the operator has chosen the value.
    fn is_explicit(self, layers: &BrokerConfigs) -> bool {
        matches!(self, Source::BrokerKey(key) if layers.static_values.contains_key(key))
    }

    fn value(self, layers: &BrokerConfigs) -> String {
        match self {
            Source::Fixed(value) => value.to_owned(),
            Source::BrokerKey(key) => layers.broker_value(key).unwrap_or_default().trim().to_owned(),
        }
    }
}
