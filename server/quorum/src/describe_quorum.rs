//! DescribeQuorum 0–2: returns the voters and their replication progress (KIP-836, KIP-853). Only the leader can
//! respond. It reports the current time as its own last fetch time.

use std::ops::RangeInclusive;

use model::{ErrorCode, Monotonic, Offset};
use protocol::messages::describe_quorum_request::{self, DescribeQuorumRequest};
use protocol::messages::describe_quorum_response::{
    DescribeQuorumResponse, Listener, Node, PartitionData, ReplicaState, TopicData,
};
use raft::{QuorumDescription, ReplicaKey, ReplicaProgress, Voter};

use crate::metadata_log::METADATA_TOPIC;
use crate::moment::Moment;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=2;
/// The first version with directory ids and the voters' listeners.
const FIRST_WITH_NODES: i16 = 2;

pub(crate) fn answer(
    request: &DescribeQuorumRequest,
    version: i16,
    description: Option<QuorumDescription>,
    now: Moment,
) -> DescribeQuorumResponse {
    let is_metadata = |topic: &describe_quorum_request::TopicData| {
        &*topic.topic_name == METADATA_TOPIC
            && matches!(topic.partitions.as_slice(), [partition] if partition.partition_index == 0)
    };
    if !matches!(request.topics.as_slice(), [topic] if is_metadata(topic)) {
        let topics = request.topics.iter().map(unknown).collect();
        return DescribeQuorumResponse {
            error_message: None,
            topics,
            ..DescribeQuorumResponse::default()
        };
    }
    let (partition, nodes) = match description {
        Some(description) => {
            let voters = description.voters.iter().filter(|_| version >= FIRST_WITH_NODES);
            (
                described(&description, version, now),
                voters.map(|(voter, _)| node(voter)).collect(),
            )
        }
        None => (refused(0, ErrorCode::NotLeaderOrFollower), Vec::new()),
    };
    DescribeQuorumResponse {
        error_message: None,
        topics: vec![TopicData {
            topic_name: METADATA_TOPIC.into(),
            partitions: vec![partition],
            ..TopicData::default()
        }],
        nodes,
        ..DescribeQuorumResponse::default()
    }
}

/// The request that asks about the metadata log.
pub(crate) fn request() -> DescribeQuorumRequest {
    let topic = describe_quorum_request::TopicData {
        topic_name: METADATA_TOPIC.into(),
        partitions: vec![Default::default()],
        ..Default::default()
    };
    DescribeQuorumRequest {
        topics: vec![topic],
        ..Default::default()
    }
}

fn described(description: &QuorumDescription, version: i16, now: Moment) -> PartitionData {
    let millis = |at: Option<Monotonic>| at.map_or(-1, |at| now.wall_time_of(at).millis());
    let state = |key: ReplicaKey, progress: &ReplicaProgress| ReplicaState {
        replica_id: key.id.get(),
        replica_directory_id: if version >= FIRST_WITH_NODES {
            key.directory
        } else {
            model::Uuid::ZERO
        },
        log_end_offset: progress.log_end.map_or(-1, Offset::get),
        last_fetch_timestamp: millis(progress.last_fetch),
        last_caught_up_timestamp: millis(progress.last_caught_up),
        ..ReplicaState::default()
    };
    PartitionData {
        error_message: None,
        leader_id: description.leader.get(),
        leader_epoch: description.epoch.get(),
        high_watermark: description.high_watermark.map_or(-1, Offset::get),
        current_voters: description
            .voters
            .iter()
            .map(|(voter, it)| state(voter.key, it))
            .collect(),
        observers: description.observers.iter().map(|(key, it)| state(*key, it)).collect(),
        ..PartitionData::default()
    }
}

fn node(voter: &Voter) -> Node {
    let listener = |endpoint: &raft::VoterEndpoint| Listener {
        name: endpoint.name.clone(),
        host: endpoint.host.clone(),
        port: endpoint.port,
        ..Listener::default()
    };
    Node {
        node_id: voter.key.id.get(),
        listeners: voter.endpoints.iter().map(listener).collect(),
        ..Node::default()
    }
}

fn unknown(topic: &describe_quorum_request::TopicData) -> TopicData {
    let partitions = topic.partitions.iter();
    TopicData {
        topic_name: topic.topic_name.clone(),
        partitions: partitions
            .map(|partition| refused(partition.partition_index, ErrorCode::UnknownTopicOrPartition))
            .collect(),
        ..TopicData::default()
    }
}

fn refused(partition_index: i32, code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index,
        error_code: code.code(),
        error_message: None,
        ..PartitionData::default()
    }
}
