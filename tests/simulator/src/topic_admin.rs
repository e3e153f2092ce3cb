//! The operator's requests about the topic: creation, reassignments and elections.

use metadata::{Entropy, Image};
use model::{BrokerId, Offset};
use protocol::Request;
use protocol::messages::alter_partition_reassignments_request::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use protocol::messages::elect_leaders_request::{ElectLeadersRequest, TopicPartitions};
use storage::Durability;

use crate::checkers::Checkers;
use crate::scenario::{Scenario, TOPIC};
use crate::world::World;

/// Forces leaders for the partitions that may need an operator, once all nodes are back that ever will be.
///
/// A partition must recover by itself if no node is dead and no disk lost. It must also do so from a dead node alone, if
/// it has three replicas and has committed to two disks.
pub(crate) fn unclean_election(
    image: &Image,
    scenario: &Scenario,
    dead: Option<BrokerId>,
    checkers: &mut Checkers,
) -> Option<Request> {
    let all_are_back = scenario
        .ids()
        .iter()
        .all(|id| image.cluster.is_active(*id) != (dead == Some(*id)));
    let topic = image.topics.by_name(TOPIC).filter(|_| all_are_back)?;
    let commits_to_two_disks = scenario.in_sync_min > 1 && scenario.durability == Durability::Fsync;
    let stuck = topic.partitions.iter().filter(|(index, it)| {
        let has_commits = checkers.records(**index).end > Offset::ZERO;
        let survives_death = commits_to_two_disks && has_commits && it.replicas.len() - it.adding_replicas.len() >= 3;
        it.leader.is_none() && (checkers.complete_leader.has_lost_disk || (dead.is_some() && !survives_death))
    });
    let partitions: Vec<i32> = stuck.map(|(index, _)| index.get()).collect();
    (!partitions.is_empty()).then(|| {
        Request::from(ElectLeadersRequest {
            election_type: 1,
            topic_partitions: Some(vec![TopicPartitions {
                topic: TOPIC.into(),
                partitions,
                ..Default::default()
            }]),
            ..Default::default()
        })
    })
}

pub(crate) fn next_request(image: &Image, scenario: &Scenario, world: &mut World) -> Option<Request> {
    if image.topics.by_name(TOPIC).is_none() {
        let topic = CreatableTopic {
            name: TOPIC.into(),
            num_partitions: scenario.partitions(),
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
        partition_index: random.below(scenario.partitions() as usize) as i32,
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
