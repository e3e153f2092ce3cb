//! Builds responses. An error without a leader hint concerns the whole request, any other the partition.

use bytes::Bytes;
use model::{BrokerId, Offset, Uuid};
use protocol::messages::add_raft_voter_response::AddRaftVoterResponse;
use protocol::messages::remove_raft_voter_response::RemoveRaftVoterResponse;
use protocol::messages::{
    begin_quorum_epoch_response as begin, end_quorum_epoch_response as end, fetch_response,
    fetch_snapshot_response as snapshot, update_raft_voter_response as update, vote_response,
};
use protocol::{ApiKey, Response};

use crate::Address;
use crate::message::{Body, METADATA_TOPIC, Reply};

/// The fields that the responses have in common.
struct Head {
    error_code: i16,
    has_partition: bool,
    leader_id: i32,
    leader_epoch: i32,
    address: Option<Address>,
}

impl Head {
    fn top_level_code(&self) -> i16 {
        if self.has_partition { 0 } else { self.error_code }
    }

    fn topics<T>(&self, topic: T) -> Vec<T> {
        self.has_partition.then_some(topic).into_iter().collect()
    }
}

/// `None` if the API is not one of the quorum's.
pub(crate) fn write_response(api_key: ApiKey, version: i16, reply: Reply) -> Option<Response> {
    let first_with_address = match api_key {
        ApiKey::Fetch => 16,
        ApiKey::UpdateRaftVoter => 0,
        _ => 1,
    };
    let (error_code, hint) = (reply.code.code(), reply.leader.as_ref());
    let head = Head {
        error_code,
        has_partition: hint.is_some(),
        leader_id: hint.and_then(|hint| hint.id).map_or(-1, BrokerId::get),
        leader_epoch: hint.map_or(-1, |hint| hint.epoch.get()),
        address: hint
            .and_then(|hint| hint.address.clone())
            .filter(|_| version >= first_with_address),
    };
    let error_message = match &reply.body {
        Body::Reason(reason) => Some(reason.into()),
        _ => None,
    };
    Some(match api_key {
        ApiKey::Vote => vote(&head, reply.body == Body::Granted),
        ApiKey::BeginQuorumEpoch => begin_epoch(&head),
        ApiKey::EndQuorumEpoch => end_epoch(&head),
        ApiKey::Fetch => fetch(&head, reply.body),
        ApiKey::FetchSnapshot => fetch_snapshot(&head, reply.body),
        ApiKey::UpdateRaftVoter => update_voter(head),
        ApiKey::AddRaftVoter => Response::from(AddRaftVoterResponse {
            error_code,
            error_message,
            ..Default::default()
        }),
        ApiKey::RemoveRaftVoter => Response::from(RemoveRaftVoterResponse {
            error_code,
            error_message,
            ..Default::default()
        }),
        _ => return None,
    })
}

fn vote(head: &Head, vote_granted: bool) -> Response {
    let partitions = vec![vote_response::PartitionData {
        error_code: head.error_code,
        leader_id: head.leader_id,
        leader_epoch: head.leader_epoch,
        vote_granted,
        ..Default::default()
    }];
    let endpoints = head.address.iter().map(|it| vote_response::NodeEndpoint {
        node_id: head.leader_id,
        host: it.host.clone(),
        port: it.port,
        ..Default::default()
    });
    Response::from(vote_response::VoteResponse {
        error_code: head.top_level_code(),
        node_endpoints: endpoints.collect(),
        topics: head.topics(vote_response::TopicData {
            topic_name: METADATA_TOPIC.into(),
            partitions,
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn begin_epoch(head: &Head) -> Response {
    let partitions = vec![begin::PartitionData {
        error_code: head.error_code,
        leader_id: head.leader_id,
        leader_epoch: head.leader_epoch,
        ..Default::default()
    }];
    let endpoints = head.address.iter().map(|it| begin::NodeEndpoint {
        node_id: head.leader_id,
        host: it.host.clone(),
        port: it.port,
        ..Default::default()
    });
    Response::from(begin::BeginQuorumEpochResponse {
        error_code: head.top_level_code(),
        node_endpoints: endpoints.collect(),
        topics: head.topics(begin::TopicData {
            topic_name: METADATA_TOPIC.into(),
            partitions,
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn end_epoch(head: &Head) -> Response {
    let partitions = vec![end::PartitionData {
        error_code: head.error_code,
        leader_id: head.leader_id,
        leader_epoch: head.leader_epoch,
        ..Default::default()
    }];
    let endpoints = head.address.iter().map(|it| end::NodeEndpoint {
        node_id: head.leader_id,
        host: it.host.clone(),
        port: it.port,
        ..Default::default()
    });
    Response::from(end::EndQuorumEpochResponse {
        error_code: head.top_level_code(),
        node_endpoints: endpoints.collect(),
        topics: head.topics(end::TopicData {
            topic_name: METADATA_TOPIC.into(),
            partitions,
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn fetch(head: &Head, body: Body) -> Response {
    let mut partition = fetch_response::PartitionData {
        error_code: head.error_code,
        high_watermark: -1,
        current_leader: fetch_response::LeaderIdAndEpoch {
            leader_id: head.leader_id,
            leader_epoch: head.leader_epoch,
            ..Default::default()
        },
        records: Some(Bytes::new()),
        ..Default::default()
    };
    match body {
        Body::Records {
            bytes,
            log_start,
            high_watermark,
        } => {
            partition.records = Some(bytes);
            partition.log_start_offset = log_start.get();
            partition.high_watermark = high_watermark.map_or(-1, Offset::get);
        }
        Body::Diverging(end) => {
            partition.diverging_epoch.epoch = end.epoch.get();
            partition.diverging_epoch.end_offset = end.offset.get();
        }
        Body::Snapshot(id) => {
            partition.snapshot_id.epoch = id.epoch.get();
            partition.snapshot_id.end_offset = id.end_offset.get();
        }
        // Kafka sends -1 with every error and does not read the field.
        Body::EmptyNode => partition.high_watermark = 0,
        _ => {}
    }
    let endpoints = head.address.iter().map(|it| fetch_response::NodeEndpoint {
        node_id: head.leader_id,
        host: it.host.clone(),
        port: it.port.into(),
        ..Default::default()
    });
    Response::from(fetch_response::FetchResponse {
        error_code: head.top_level_code(),
        node_endpoints: endpoints.collect(),
        responses: head.topics(fetch_response::FetchableTopicResponse {
            topic_id: Uuid::ONE,
            partitions: vec![partition],
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn fetch_snapshot(head: &Head, body: Body) -> Response {
    let mut partition = snapshot::PartitionSnapshot {
        error_code: head.error_code,
        current_leader: snapshot::LeaderIdAndEpoch {
            leader_id: head.leader_id,
            leader_epoch: head.leader_epoch,
            ..Default::default()
        },
        ..Default::default()
    };
    if let Body::SnapshotPart {
        id,
        position,
        size,
        bytes,
    } = body
    {
        partition.snapshot_id.epoch = id.epoch.get();
        partition.snapshot_id.end_offset = id.end_offset.get();
        partition.position = position.cast_signed();
        partition.size = size.cast_signed();
        partition.unaligned_records = bytes;
    }
    let endpoints = head.address.iter().map(|it| snapshot::NodeEndpoint {
        node_id: head.leader_id,
        host: it.host.clone(),
        port: it.port,
        ..Default::default()
    });
    Response::from(snapshot::FetchSnapshotResponse {
        error_code: head.top_level_code(),
        node_endpoints: endpoints.collect(),
        topics: head.topics(snapshot::TopicSnapshot {
            name: METADATA_TOPIC.into(),
            partitions: vec![partition],
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn update_voter(head: Head) -> Response {
    let (host, port) = head.address.map(|it| (it.host, it.port.into())).unwrap_or_default();
    Response::from(update::UpdateRaftVoterResponse {
        error_code: head.error_code,
        current_leader: update::CurrentLeader {
            leader_id: head.leader_id,
            leader_epoch: head.leader_epoch,
            host,
            port,
            ..Default::default()
        },
        ..Default::default()
    })
}
