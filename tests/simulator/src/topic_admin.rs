//! The operator's requests about the topic: creation, reassignments and preferred leaders.

use metadata::{Entropy, Image};
use protocol::Request;
use protocol::messages::alter_partition_reassignments_request::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use protocol::messages::elect_leaders_request::ElectLeadersRequest;

use crate::scenario::{PARTITIONS, Scenario, TOPIC};
use crate::world::World;

pub(crate) fn next_request(image: &Image, scenario: &Scenario, world: &mut World) -> Option<Request> {
    if image.topics.by_name(TOPIC).is_none() {
        let topic = CreatableTopic {
            name: TOPIC.into(),
            num_partitions: PARTITIONS,
            replication_factor: 3,
            ..Default::default()
        };
        return Some(
            CreateTopicsRequest {
                topics: vec![topic],
                ..Default::default()
            }
            .into(),
        );
    }
    let random = &mut world.random;
    if world.is_healed || random.percent(70) {
        return None;
    }
    if random.percent(50) {
        return Some(
            ElectLeadersRequest {
                topic_partitions: None,
                ..Default::default()
            }
            .into(),
        );
    }
    let mut brokers: Vec<i32> = (1..=scenario.nodes).collect();
    let replicas = (0..random.pick(&[2, 3, 3, 3])).map(|_| brokers.swap_remove(random.below(brokers.len())));
    let partition = ReassignablePartition {
        // Without replicas, the request cancels a reassignment.
        replicas: Some(replicas.collect()).filter(|_| random.percent(80)),
        partition_index: random.below(PARTITIONS as usize) as i32,
        ..Default::default()
    };
    let topics = vec![ReassignableTopic {
        name: TOPIC.into(),
        partitions: vec![partition],
        ..Default::default()
    }];
    Some(
        AlterPartitionReassignmentsRequest {
            topics,
            ..Default::default()
        }
        .into(),
    )
}
