//! Turns the metadata of a backup point into that of a cluster which has been shut down cleanly, and has no address yet.
//!
//! - Every broker is fenced, and has one directory and no listener. No controller is registered.
//! - No partition has a leader. All its replicas have the same log, so each may lead. A reassignment counts as complete.
//! - Leader epochs and producer ids are skipped, because the original has gone on with them.
//! - Throttles are gone, and so are the dynamic keys that name addresses, keys or directories of the original's machines.
//! - Retention by time begins again.

use std::collections::BTreeSet;

use config::{RESTORED_AT_KEY, RESTORED_AT_PENDING, Scope, UpdateMode, lookup};
use metadata::image::{BrokerRegistration, ConfigResource, ConfigResourceType};
use metadata::{Image, Replay, ReplayError};
use model::{BrokerId, DirectoryId, Uuid};
use protocol::internal_records::metadata::{
    ConfigRecord, MetadataRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
};

use crate::recovery::{EPOCHS_SKIPPED, PRODUCER_IDS_SKIPPED};

const OFFSETS_TOPIC: &str = "__consumer_offsets";
const LISTENER_PREFIX: &str = "listener.name.";
const THROTTLE_KEYS: [&str; 6] = [
    "follower.replication.throttled.rate",
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.rate",
    "leader.replication.throttled.replicas",
    "millstream.balance.throttled",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

struct Rules<'a> {
    original: &'a Image,
    single_node: Option<BrokerId>,
    directory_of: &'a dyn Fn(BrokerId) -> DirectoryId,
}

pub(super) fn replayed(records: impl IntoIterator<Item = MetadataRecord>) -> Result<Image, ReplayError> {
    let mut replay = Replay::default();
    for record in records {
        replay.record(&record)?;
    }
    Ok(replay.image().clone())
}

pub(super) fn restored(
    original: &Image,
    single_node: Option<BrokerId>,
    directory_of: &dyn Fn(BrokerId) -> DirectoryId,
) -> Result<Image, ReplayError> {
    let rules = Rules {
        original,
        single_node,
        directory_of,
    };

    let kept = original.records().filter_map(|record| match record {
        MetadataRecord::RegisterBroker(_) | MetadataRecord::RegisterController(_) | MetadataRecord::ProducerIds(_) => {
            None
        }
        MetadataRecord::Partition(partition) => Some(rules.partition(&partition).into()),
        MetadataRecord::Config(config) if !rules.keeps(&config) => None,
        other => Some(other),
    });
    let brokers = original
        .cluster
        .brokers
        .values()
        .filter_map(|broker| rules.registration(broker));
    let producer_ids = ProducerIdsRecord {
        broker_id: -1,
        broker_epoch: -1,
        next_producer_id: original
            .next_producer_id
            .unwrap_or(0)
            .saturating_add(PRODUCER_IDS_SKIPPED),
        ..ProducerIdsRecord::default()
    };

    replayed(
        kept.chain(brokers)
            .chain([producer_ids.into()])
            .chain(retention_records(original)),
    )
}

pub(super) fn dropped_keys(original: &Image) -> Vec<String> {
    let of_brokers = original
        .configs
        .iter()
        .filter(|(resource, _)| resource.kind == ConfigResourceType::Broker);
    let keys = of_brokers
        .flat_map(|(_, values)| values.keys())
        .filter(|key| belongs_to_machine(key));
    BTreeSet::from_iter(keys.map(ToString::to_string)).into_iter().collect()
}

impl Rules<'_> {
    /// It keeps its epoch, which the marker of a clean shutdown must name.
    fn registration(&self, broker: &BrokerRegistration) -> Option<MetadataRecord> {
        if self.single_node.is_some_and(|id| id != broker.id) {
            return None;
        }

        let record = RegisterBrokerRecord {
            incarnation_id: Uuid::ZERO,
            end_points: Vec::new(),
            fenced: true,
            in_controlled_shutdown: false,
            log_dirs: vec![(self.directory_of)(broker.id)],
            cordoned_log_dirs: None,
            ..broker.to_record()
        };
        Some(record.into())
    }

    fn partition(&self, original: &PartitionRecord) -> PartitionRecord {
        let staying = original
            .replicas
            .iter()
            .filter(|id| !original.removing_replicas.contains(id));
        let replicas: Vec<BrokerId> = match self.single_node {
            Some(id) => vec![id],
            None => staying.filter_map(|id| BrokerId::from_wire(*id)).collect(),
        };
        let wire_ids = Vec::from_iter(replicas.iter().map(|id| id.get()));

        let mut record = PartitionRecord {
            topic_id: original.topic_id,
            partition_id: original.partition_id,
            replicas: wire_ids.clone(),
            directories: replicas.iter().map(|id| (self.directory_of)(*id)).collect(),
            leader: -1,
            leader_epoch: original.leader_epoch.saturating_add(EPOCHS_SKIPPED),
            partition_epoch: original.partition_epoch.saturating_add(EPOCHS_SKIPPED),
            ..PartitionRecord::default()
        };
        if self.original.features.has_eligible_leader_replicas() {
            record.eligible_leader_replicas = Some(wire_ids);
        } else {
            // Without that feature, a partition waits for its last in-sync replica.
            let was_active = |id: &&BrokerId| self.original.cluster.is_active(**id);
            let last = replicas.iter().find(was_active).or(replicas.first());
            record.isr = Vec::from_iter(last.map(|id| id.get()));
        }
        record
    }

    fn keeps(&self, config: &ConfigRecord) -> bool {
        if THROTTLE_KEYS.contains(&&*config.name) {
            return false;
        }
        if config.resource_type != ConfigResourceType::Broker.wire() {
            return true;
        }

        let is_of = |id: BrokerId| config.resource_name.is_empty() || *config.resource_name == *id.to_string();
        self.single_node.is_none_or(is_of) && !belongs_to_machine(&config.name)
    }
}

/// The keys that can only be set for one broker are those of its listeners, their security and its directories.
fn belongs_to_machine(key: &str) -> bool {
    let is_per_broker = lookup(Scope::Broker, key).is_some_and(|definition| definition.update == UpdateMode::PerBroker);
    is_per_broker || key.starts_with(LISTENER_PREFIX) || key == "advertised.listeners"
}

/// A default of the brokers may differ from node to node, so only a topic's own settings can show that it loses nothing by retention.
fn retention_records(original: &Image) -> impl Iterator<Item = MetadataRecord> {
    original.topics.iter().filter_map(|topic| {
        let resource = ConfigResource::topic(topic.name.as_str());
        let value = |key| original.configs.get(&resource, key);
        let lacks_policy = |name| value("cleanup.policy").is_some_and(|policy| !policy.contains(name));
        let is_timeless = value("retention.ms").is_some_and(|retention| retention.trim() == "-1");
        // A compacted log is also spared by its size at first.
        let keeps_old_records = lacks_policy("delete") || (is_timeless && lacks_policy("compact"));

        // The group coordinator deletes old offsets itself.
        let expires = !keeps_old_records || topic.name.as_str() == OFFSETS_TOPIC;
        expires.then(|| resource.record(RESTORED_AT_KEY.into(), Some(RESTORED_AT_PENDING.into())))
    })
}
