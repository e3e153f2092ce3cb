//! A broker's view of the cluster.

use std::sync::Arc;

use metadata::image::{BrokerRegistration, Image, PartitionImage};
use model::{BrokerId, coordinator_partition};

/// A snapshot of the cluster metadata.
#[derive(Clone, Default)]
pub struct View {
    pub image: Arc<Image>,
}

impl View {
    /// The brokers that are not fenced.
    pub(crate) fn live_brokers(&self) -> impl Iterator<Item = &BrokerRegistration> {
        self.image
            .cluster
            .brokers
            .values()
            .map(AsRef::as_ref)
            .filter(|registration| !registration.fenced)
    }

    /// Whether a broker is live and has this listener.
    pub(crate) fn is_reachable(&self, broker: BrokerId, listener: &str) -> bool {
        self.live_broker(broker)
            .is_some_and(|it| it.endpoint(listener).is_some())
    }

    /// The ids of the replicas that a client of this listener cannot use.
    pub(crate) fn offline_replicas(&self, partition: &PartitionImage, listener: &str) -> Vec<i32> {
        let replicas = partition.replicas.iter().copied();
        let offline =
            replicas.filter(|it| !self.is_reachable(*it, listener) || !self.has_online_replica(*it, partition));
        offline.map(BrokerId::get).collect()
    }

    /// Whether a broker's replica of a partition is in an online log directory.
    pub(crate) fn has_online_replica(&self, broker: BrokerId, partition: &PartitionImage) -> bool {
        let directory = partition.directory_of(broker);
        self.image.cluster.has_online_directory(broker, directory)
    }

    /// `None` if the topic does not exist.
    pub(crate) fn partition_count(&self, topic: &str) -> Option<i32> {
        let count = self.image.topics.by_name(topic)?.partitions.len();
        i32::try_from(count).ok().filter(|count| *count > 0)
    }

    /// The leader of the partition of an internal topic that a group or transactional id belongs to.
    pub(crate) fn coordinator_of(&self, topic: &str, key: &str) -> Option<BrokerId> {
        let index = coordinator_partition(key, self.partition_count(topic)?);
        self.image.topics.partition(topic, index)?.leader
    }

    /// Whether this incarnation of a broker is unfenced. Once a broker sees itself unfenced, its logs are open.
    pub(crate) fn shows(&self, id: BrokerId, epoch: i64) -> bool {
        self.live_broker(id)
            .is_some_and(|registration| registration.epoch.get() == epoch)
    }

    pub(crate) fn live_broker(&self, id: BrokerId) -> Option<&BrokerRegistration> {
        self.image
            .cluster
            .broker(id)
            .filter(|registration| !registration.fenced)
    }
}
