//! The cluster state after replaying the metadata log up to an exclusive end offset.
//!
//! An image consists of a few `Arc`s, so it is cheap to clone and share between threads. Replay copies only the part
//! that it changes, and only if that part is shared.

use std::sync::Arc;

use model::{BrokerId, ControllerEpoch, Offset, Timestamp, TopicId};
use protocol::internal_records::metadata::MetadataRecord;

mod client_quotas;
mod cluster;
mod configs;
mod features;
mod security;
mod snapshot;
mod topics;
mod transactions;

pub use self::security::SecurityImage;
pub(crate) use self::security::acl_of;
pub use client_quotas::{ClientQuotasImage, QuotaEntity};
pub(crate) use cluster::takes_markers;
pub use cluster::{BrokerEpoch, BrokerRegistration, ClusterImage, ControllerRegistration, Endpoint, SupportedRange};
pub use configs::{ConfigResource, ConfigResourceType, ConfigsImage, texts};
pub use features::FeaturesImage;
pub use topics::{
    ElectionEpoch, LOST_DIRECTORY, LeaderRecoveryState, PartitionEpoch, PartitionImage, TopicImage, TopicsImage,
};
pub use transactions::TransactionsDisabled;

pub(crate) const CORDONED_DIRECTORIES: &str = "cordoned.log.dirs";

/// The complete cluster metadata.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Image {
    /// The offset after the last replayed record.
    pub end_offset: Offset,
    /// Epoch and append time of the last batch in it.
    pub epoch: ControllerEpoch,
    pub last_timestamp: Timestamp,
    pub features: Arc<FeaturesImage>,
    pub cluster: Arc<ClusterImage>,
    pub topics: Arc<TopicsImage>,
    pub configs: Arc<ConfigsImage>,
    pub client_quotas: Arc<ClientQuotasImage>,
    /// The first unallocated producer id.
    pub next_producer_id: Option<i64>,
    pub security: Arc<SecurityImage>,
}

/// A record that is inconsistent with the image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    #[error("broker id {0} is negative")]
    BrokerId(i32),
    #[error("broker epoch {0} is negative")]
    BrokerEpoch(i64),
    #[error("broker {broker} is not registered under epoch {epoch}")]
    UnknownBroker { broker: BrokerId, epoch: i64 },
    #[error("controller {0} is not registered")]
    UnknownController(BrokerId),
    #[error("invalid {field}: {value}")]
    Value { field: &'static str, value: i64 },
    #[error("invalid topic name {0:?}")]
    TopicName(String),
    #[error("topic {name} already exists with id {known}, but a record creates it with id {new}")]
    TopicExists { name: String, known: TopicId, new: TopicId },
    #[error("unknown topic id {0}")]
    UnknownTopicId(TopicId),
    #[error("unknown topic {0}")]
    UnknownTopic(String),
    #[error("unknown partition {partition} of topic id {topic_id}")]
    UnknownPartition { topic_id: TopicId, partition: i32 },
    #[error("partition {partition} of topic id {topic_id} has {directories} directories for {replicas} replicas")]
    Directories {
        topic_id: TopicId,
        partition: i32,
        directories: usize,
        replicas: usize,
    },
    #[error("this node does not support level {level} of feature {name}")]
    FeatureLevel { name: String, level: i16 },
    #[error("next producer id {next} is not above {current}")]
    ProducerId { next: i64, current: i64 },
    #[error("unknown access control entry {0}")]
    UnknownAclId(model::Uuid),
    #[error("nested metadata transaction")]
    NestedTransaction,
    #[error("cannot end a metadata transaction: none is open")]
    NoTransaction,
}

impl ReplayError {
    fn value(field: &'static str, value: impl Into<i64>) -> Self {
        let value = value.into();
        ReplayError::Value { field, value }
    }
}

impl Image {
    /// Whether a record since `earlier` may have changed the cluster. An idle controller writes records that change nothing.
    #[must_use]
    pub fn may_differ_from(&self, earlier: &Image) -> bool {
        // Without `..`, so that a new part of the image cannot be forgotten here.
        let Image {
            end_offset: _,
            epoch: _,
            last_timestamp: _,
            next_producer_id: _,
            features,
            cluster,
            topics,
            configs,
            client_quotas,
            security,
        } = self;

        let is_shared = Arc::ptr_eq(features, &earlier.features)
            && Arc::ptr_eq(cluster, &earlier.cluster)
            && Arc::ptr_eq(topics, &earlier.topics)
            && Arc::ptr_eq(configs, &earlier.configs)
            && Arc::ptr_eq(client_quotas, &earlier.client_quotas)
            && Arc::ptr_eq(security, &earlier.security);
        !is_shared
    }

    /// Whether a broker takes no new replicas (KIP-1066). The dynamic value counts before the broker has reported it,
    /// so a broker that is down can be drained too.
    pub(crate) fn is_cordoned(&self, broker: &BrokerRegistration) -> bool {
        let resource = ConfigResource::broker(broker.id.to_string().into());
        let configured = self.configs.get(&resource, CORDONED_DIRECTORIES);
        let reported = broker.cordoned_directories.as_deref().unwrap_or_default();
        configured.is_some_and(|value| value.trim() == "*")
            || (!reported.is_empty() && broker.directories.iter().all(|id| reported.contains(id)))
    }

    /// Applies one record. [`crate::Replay`] handles transaction markers.
    ///
    /// # Errors
    /// If the record is inconsistent with the image. The image must then be discarded.
    pub(crate) fn replay(&mut self, record: &MetadataRecord) -> Result<(), ReplayError> {
        match record {
            MetadataRecord::RegisterBroker(record) => Arc::make_mut(&mut self.cluster).register_broker(record),
            MetadataRecord::UnregisterBroker(record) => Arc::make_mut(&mut self.cluster).unregister_broker(record),
            MetadataRecord::BrokerRegistrationChange(record) => {
                Arc::make_mut(&mut self.cluster).change_registration(record)
            }
            MetadataRecord::FenceBroker(record) => {
                Arc::make_mut(&mut self.cluster).set_fenced(record.id, record.epoch, true)
            }
            MetadataRecord::UnfenceBroker(record) => {
                Arc::make_mut(&mut self.cluster).set_fenced(record.id, record.epoch, false)
            }
            MetadataRecord::RegisterController(record) => Arc::make_mut(&mut self.cluster).register_controller(record),
            MetadataRecord::UnregisterController(record) => {
                Arc::make_mut(&mut self.cluster).unregister_controller(record)
            }
            MetadataRecord::Topic(record) => Arc::make_mut(&mut self.topics).create(record),
            MetadataRecord::Partition(record) => Arc::make_mut(&mut self.topics).set_partition(record),
            MetadataRecord::PartitionChange(record) => Arc::make_mut(&mut self.topics).change_partition(record),
            MetadataRecord::ClearElr(record) => Arc::make_mut(&mut self.topics).clear_elr(record),
            MetadataRecord::RemoveTopic(record) => {
                let name = Arc::make_mut(&mut self.topics).remove(record)?;
                Arc::make_mut(&mut self.configs).remove_topic(&name);
                Ok(())
            }
            MetadataRecord::Config(record) => Arc::make_mut(&mut self.configs).set(record),
            MetadataRecord::FeatureLevel(record) => Arc::make_mut(&mut self.features).set(record),
            MetadataRecord::ClientQuota(record) => {
                Arc::make_mut(&mut self.client_quotas).set(record);
                Ok(())
            }
            MetadataRecord::ProducerIds(record) => self.set_next_producer_id(record.next_producer_id),
            MetadataRecord::AccessControlEntry(_)
            | MetadataRecord::RemoveAccessControlEntry(_)
            | MetadataRecord::UserScramCredential(_)
            | MetadataRecord::RemoveUserScramCredential(_)
            | MetadataRecord::DelegationToken(_)
            | MetadataRecord::RemoveDelegationToken(_) => Arc::make_mut(&mut self.security).replay(record),
            // The log may contain obsolete state from a ZooKeeper migration that finished before Kafka 4.
            MetadataRecord::NoOp(_) | MetadataRecord::ZkMigrationState(_) => Ok(()),
            MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => Ok(()),
        }
    }

    fn set_next_producer_id(&mut self, next: i64) -> Result<(), ReplayError> {
        match self.next_producer_id {
            Some(current) if next <= current => Err(ReplayError::ProducerId { next, current }),
            _ if next < 0 => Err(ReplayError::ProducerId { next, current: 0 }),
            _ => {
                self.next_producer_id = Some(next);
                Ok(())
            }
        }
    }

    /// Whether nothing has been replayed into it but no-ops.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let position = Image {
            end_offset: self.end_offset,
            epoch: self.epoch,
            last_timestamp: self.last_timestamp,
            ..Image::default()
        };
        *self == position
    }
}

/// Converts protocol integers to broker ids.
pub(crate) fn broker_ids(ids: &[i32]) -> Result<Vec<BrokerId>, ReplayError> {
    ids.iter().map(|id| broker_id(*id)).collect()
}

pub(crate) fn broker_id(id: i32) -> Result<BrokerId, ReplayError> {
    BrokerId::from_wire(id).ok_or(ReplayError::BrokerId(id))
}

/// The reverse of [`broker_ids`].
pub(crate) fn wire_ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.get()).collect()
}
