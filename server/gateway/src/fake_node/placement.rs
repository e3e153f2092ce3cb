//! A placement in which the gateway's own node runs no task. A test can write the reports of another node instead.

use std::collections::BTreeMap;

use deployment::placement::{Layout, NextChange, NodeLayout, PartitionLayout, Placement, TopicLayout, TopicLimits};
use deployment::records::ProcessorName;
use deployment::report::TASKS_TOPIC;
use model::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};

use super::{FakeNode, NODE_ID};

const OWN: BrokerId = BrokerId::new(NODE_ID + 1);
const OTHER: BrokerId = BrokerId::new(NODE_ID);

/// The partition count of each topic.
struct Topics(BTreeMap<String, usize>);

impl Placement for FakeNode {
    fn node(&self) -> BrokerId {
        OWN
    }

    fn layout(&self) -> Box<dyn Layout> {
        let topics = self.topics.lock().unwrap();
        Box::new(Topics(
            topics.iter().map(|(name, logs)| (name.clone(), logs.len())).collect(),
        ))
    }

    fn next_change(&self) -> NextChange {
        let mut changes = self.topic_changes.subscribe();
        Box::pin(async move { changes.changed().await.unwrap() })
    }
}

impl Layout for Topics {
    /// The other node joins with its first report.
    fn nodes(&self) -> Vec<NodeLayout> {
        let ids = self
            .0
            .contains_key(TASKS_TOPIC)
            .then_some(OTHER)
            .into_iter()
            .chain([OWN]);
        ids.map(|id| NodeLayout {
            id,
            is_live: true,
            runs_plugins: true,
        })
        .collect()
    }

    fn topic(&self, name: &str) -> Option<TopicLayout> {
        self.0.get(name).map(|&partitions| TopicLayout {
            id: TopicId::ZERO,
            partitions,
        })
    }

    fn partition(&self, topic: &str, _: PartitionIndex) -> Option<PartitionLayout> {
        self.0.get(topic).map(|_| PartitionLayout {
            leader: (topic.starts_with("__") || self.has_several_nodes()).then_some(OTHER),
            leader_epoch: LeaderEpoch::new(0),
            replicas: vec![OTHER],
            is_moving: false,
        })
    }

    /// There are none until the other node has joined.
    fn tasks(&self, _: &ProcessorName, input: &str) -> Vec<(PartitionIndex, PartitionLayout)> {
        let mut tasks = self.partitions(input);
        tasks.retain(|(_, partition)| partition.leader.is_some());
        tasks
    }

    fn limits(&self, _: &str) -> TopicLimits {
        TopicLimits {
            max_message_bytes: 1 << 20,
            segment_bytes: 1 << 30,
        }
    }
}
