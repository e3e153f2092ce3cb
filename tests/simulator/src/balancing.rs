//! Stands in for the brokers' task that heals and evens out the cluster.
//!
//! Each node judges by its own image, so one that is cut off or paused goes on planning with old metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use balancer::{Broker, Cluster, Mode, Partition, Planner, Round, Settings};
use metadata::Image;
use model::{BrokerId, TopicPartition};
use protocol::Request;
use protocol::messages::alter_partition_reassignments_request::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

use crate::node::Node;
use crate::world::World;

/// Many faults outlast this.
pub(crate) const DEAD_AFTER: Duration = Duration::from_secs(1);

pub(crate) struct Balancing {
    settings: Settings,
    planners: BTreeMap<BrokerId, Planner>,
    /// How many moves have been asked for.
    pub(crate) moves: u64,
}

impl Balancing {
    pub(crate) fn new(world: &mut World) -> Self {
        Balancing {
            settings: Settings {
                mode: world.random.pick(&[Mode::Heal, Mode::Even, Mode::Even]),
                dead_after: DEAD_AFTER,
                moves_max: world.random.pick(&[1, 4]),
                disk_percent_max: 80,
            },
            planners: BTreeMap::new(),
            moves: 0,
        }
    }

    /// Runs a round on each node that takes itself for the planner, and returns their requests.
    pub(crate) fn requests(&mut self, nodes: &BTreeMap<BrokerId, Node>, world: &mut World) -> Vec<Request> {
        let mut requests = Vec::new();
        for (id, node) in nodes {
            let image = node.quorum().map(quorum::Node::image);
            let Some(image) = image.filter(|image| planner_of(image) == Some(*id)) else {
                self.planners.remove(id);
                continue;
            };

            let planner = self.planners.entry(*id).or_default();
            planner.observe(
                image.cluster.brokers.values().map(|broker| (broker.id, broker.fenced)),
                world.now,
            );
            let round = planner.decide(&cluster_of(image), &self.settings, &BTreeSet::new(), world.now);
            if !round.start.is_empty() || !round.cancel.is_empty() {
                world.note(format_args!("planner {id}: {round:?}"));
                self.moves += round.start.len() as u64;
                requests.push(request(&round));
            }
        }
        requests
    }
}

fn planner_of(image: &Image) -> Option<BrokerId> {
    let mut brokers = image.cluster.brokers.values();
    brokers.find(|broker| !broker.fenced).map(|broker| broker.id)
}

fn cluster_of(image: &Image) -> Cluster {
    let mut cluster = Cluster::default();
    for id in image.cluster.brokers.keys() {
        let broker = Broker {
            is_running: image.cluster.is_active(*id),
            ..Broker::default()
        };
        cluster.brokers.insert(*id, broker);
    }

    for topic in image.topics.iter() {
        for (index, partition) in &topic.partitions {
            let current = Partition {
                has_leader: partition.leader.is_some(),
                replicas: partition.replicas.clone(),
                in_sync: partition.in_sync_replicas.clone(),
                adding: partition.adding_replicas.clone(),
                removing: partition.removing_replicas.clone(),
                log_bytes: BTreeMap::new(),
            };
            cluster.partitions.insert(topic.name.partition(*index), current);
        }
    }
    cluster
}

fn request(round: &Round) -> Request {
    let row = |name: &TopicPartition, replicas: Option<&[BrokerId]>| ReassignableTopic {
        name: name.topic.as_str().into(),
        partitions: vec![ReassignablePartition {
            partition_index: name.partition.get(),
            replicas: replicas.map(|ids| ids.iter().map(|id| id.get()).collect()),
            ..Default::default()
        }],
        ..Default::default()
    };

    let started = round
        .start
        .iter()
        .map(|planned| row(&planned.partition, Some(&planned.to)));
    let cancelled = round.cancel.iter().map(|name| row(name, None));
    Request::from(AlterPartitionReassignmentsRequest {
        allow_replication_factor_change: false,
        topics: started.chain(cancelled).collect(),
        ..Default::default()
    })
}
