//! Where the tasks of processors run. A broker answers from its metadata: a task runs on the leader of its input partition.
//! A worker answers from the metadata of the cluster beside it, and from the [assignment](crate::assignment) of its group.

use std::net::SocketAddr;
use std::pin::Pin;

use model::{BrokerId, LeaderEpoch, PartitionIndex, TopicId, TopicName};

use crate::records::ProcessorName;

/// Resolves at the first change after its creation. To miss no change, create it before you read the state.
pub type NextChange = Pin<Box<dyn Future<Output = ()> + Send>>;

pub trait Placement: Send + Sync {
    /// The id of this node.
    fn node(&self) -> BrokerId;

    fn layout(&self) -> Box<dyn Layout>;

    fn next_change(&self) -> NextChange;

    /// Whether this node runs beside Apache Kafka, where only transactions fence.
    fn is_worker(&self) -> bool {
        false
    }

    /// Resolves when the layout has the topics that exist now, or after a few seconds. A broker's layout is never far behind.
    fn refresh(&self) -> NextChange {
        Box::pin(std::future::ready(()))
    }
}

/// The cluster at one moment.
pub trait Layout: Send + Sync {
    /// Sorted by id.
    fn nodes(&self) -> Vec<NodeLayout>;

    fn topic(&self, name: &str) -> Option<TopicLayout>;

    fn partition(&self, topic: &str, index: PartitionIndex) -> Option<PartitionLayout>;

    /// The defaults if the topic does not exist.
    fn limits(&self, topic: &str) -> TopicLimits;

    /// Empty if the topic does not exist.
    fn partitions(&self, topic: &str) -> Vec<(PartitionIndex, PartitionLayout)> {
        let indexes = (0..)
            .take(self.topic(topic).map_or(0, |it| it.partitions))
            .map(PartitionIndex::new);
        indexes
            .filter_map(|index| Some((index, self.partition(topic, index)?)))
            .collect()
    }

    /// The tasks of a processor, one for each partition of its input. The leader of each is the node that runs it.
    fn tasks(&self, _name: &ProcessorName, input: &str) -> Vec<(PartitionIndex, PartitionLayout)> {
        self.partitions(input)
    }

    /// The ids that a topic had before `topic restore` gave it a new one, oldest first.
    fn restored_ids(&self, _topic: &str) -> Vec<TopicId> {
        Vec::new()
    }

    /// The topics whose settings ask for schema validation.
    fn topics_with_schema_validation(&self) -> Vec<TopicName> {
        Vec::new()
    }

    /// Whether other nodes may run tasks and make changes.
    fn has_several_nodes(&self) -> bool {
        self.nodes().len() > 1
    }

    /// Unlike a request for a coordinator, this changes nothing.
    ///
    /// # Errors
    /// What the operator must do, if a broker runs a release without transactions and pipelines.
    fn check_releases(&self) -> Result<(), String> {
        Ok(())
    }

    /// The nodes of release 0.3.0 or earlier, sorted by id. A broker that is down counts with the release that it ran last.
    fn outdated_nodes(&self) -> Vec<BrokerId> {
        Vec::new()
    }

    /// Why this worker must run no task and make no change.
    fn fault(&self) -> Option<String> {
        None
    }

    /// Where this worker reaches the HTTP API of another.
    fn http_addresses(&self, _worker: BrokerId) -> Vec<SocketAddr> {
        Vec::new()
    }
}

#[derive(Clone, Copy, Debug)]
pub struct NodeLayout {
    pub id: BrokerId,
    pub is_live: bool,
    /// False for an Apache Kafka broker.
    pub runs_plugins: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TopicLayout {
    pub id: TopicId,
    pub partitions: usize,
}

#[derive(Clone, Debug)]
pub struct PartitionLayout {
    /// `None` while the partition is offline, or no node has the task.
    pub leader: Option<BrokerId>,
    /// It rises with each new leader, and fences the tasks of earlier ones.
    pub leader_epoch: LeaderEpoch,
    /// Both the old and the new ones while the partition moves.
    pub replicas: Vec<BrokerId>,
    pub is_moving: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct TopicLimits {
    pub max_message_bytes: u32,
    pub segment_bytes: u32,
}
