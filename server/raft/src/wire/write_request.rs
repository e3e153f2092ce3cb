//! Builds outgoing requests.

use model::{BrokerId, Offset, Uuid};
use protocol::Request;
use protocol::messages::api_versions_request::ApiVersionsRequest;
use protocol::messages::remove_raft_voter_request::RemoveRaftVoterRequest;
use protocol::messages::{
    add_raft_voter_request as add, begin_quorum_epoch_request as begin, end_quorum_epoch_request as end, fetch_request,
    fetch_snapshot_request as snapshot, update_raft_voter_request as update, vote_request,
};

use crate::message::{Fetch, FetchSnapshot, LeaderHint, METADATA_TOPIC, Rpc, Vote, VoterChange};
use crate::{Options, ReplicaKey};

pub(crate) fn write_request(rpc: &Rpc, options: &Options) -> Request {
    match rpc {
        Rpc::Vote(it) => vote(it, options),
        Rpc::BeginEpoch { leader, addressee } => begin_epoch(leader, *addressee, options),
        Rpc::EndEpoch { leader, successors } => end_epoch(leader, successors, options),
        Rpc::Fetch(it) => fetch(it, options),
        Rpc::FetchSnapshot(it) => fetch_snapshot(it, options),
        Rpc::ChangeVoters(change) => change_voters(change, options),
        Rpc::ApiVersions => Request::from(ApiVersionsRequest {
            client_software_name: "millstream".into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
            ..Default::default()
        }),
    }
}

fn ids(key: Option<ReplicaKey>) -> (i32, Uuid) {
    key.map_or((-1, Uuid::ZERO), |key| (key.id.get(), key.directory))
}

fn int32(value: impl TryInto<i32>) -> i32 {
    value.try_into().unwrap_or(i32::MAX)
}

fn vote(vote: &Vote, options: &Options) -> Request {
    let (voter_id, voter_directory_id) = ids(vote.addressee);
    let partitions = vec![vote_request::PartitionData {
        replica_epoch: vote.epoch.get(),
        replica_id: vote.candidate.id.get(),
        replica_directory_id: vote.candidate.directory,
        voter_directory_id,
        last_offset_epoch: vote.log_end.epoch.get(),
        last_offset: vote.log_end.offset.get(),
        pre_vote: vote.is_pre_vote,
        ..Default::default()
    }];
    Request::from(vote_request::VoteRequest {
        cluster_id: Some(options.cluster_id.clone()),
        voter_id,
        topics: vec![vote_request::TopicData {
            topic_name: METADATA_TOPIC.into(),
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    })
}

fn begin_epoch(leader: &LeaderHint, addressee: Option<ReplicaKey>, options: &Options) -> Request {
    let (voter_id, voter_directory_id) = ids(addressee);
    let partitions = vec![begin::PartitionData {
        voter_directory_id,
        leader_id: leader.id.map_or(-1, BrokerId::get),
        leader_epoch: leader.epoch.get(),
        ..Default::default()
    }];
    let endpoints = options.node.endpoints.iter().map(|it| begin::LeaderEndpoint {
        name: it.name.clone(),
        host: it.host.clone(),
        port: it.port,
        ..Default::default()
    });
    Request::from(begin::BeginQuorumEpochRequest {
        cluster_id: Some(options.cluster_id.clone()),
        voter_id,
        topics: vec![begin::TopicData {
            topic_name: METADATA_TOPIC.into(),
            partitions,
            ..Default::default()
        }],
        leader_endpoints: endpoints.collect(),
        ..Default::default()
    })
}

fn end_epoch(leader: &LeaderHint, successors: &[ReplicaKey], options: &Options) -> Request {
    let candidates = successors.iter().map(|key| end::ReplicaInfo {
        candidate_id: key.id.get(),
        candidate_directory_id: key.directory,
        ..Default::default()
    });
    let partitions = vec![end::PartitionData {
        leader_id: leader.id.map_or(-1, BrokerId::get),
        leader_epoch: leader.epoch.get(),
        preferred_candidates: candidates.collect(),
        ..Default::default()
    }];
    let endpoints = options.node.endpoints.iter().map(|it| end::LeaderEndpoint {
        name: it.name.clone(),
        host: it.host.clone(),
        port: it.port,
        ..Default::default()
    });
    Request::from(end::EndQuorumEpochRequest {
        cluster_id: Some(options.cluster_id.clone()),
        topics: vec![end::TopicData {
            topic_name: METADATA_TOPIC.into(),
            partitions,
            ..Default::default()
        }],
        leader_endpoints: endpoints.collect(),
        ..Default::default()
    })
}

fn fetch(fetch: &Fetch, options: &Options) -> Request {
    let (replica_id, replica_directory_id) = ids(fetch.replica);
    let partitions = vec![fetch_request::FetchPartition {
        current_leader_epoch: fetch.epoch.get(),
        fetch_offset: fetch.log_end.offset.get(),
        last_fetched_epoch: fetch.log_end.epoch.get(),
        replica_directory_id,
        high_watermark: fetch.high_watermark.map_or(-1, Offset::get),
        ..Default::default()
    }];
    Request::from(fetch_request::FetchRequest {
        cluster_id: Some(options.cluster_id.clone()),
        replica_state: fetch_request::ReplicaState {
            replica_id,
            ..Default::default()
        },
        max_wait_ms: int32(fetch.wait_max.as_millis()),
        max_bytes: int32(fetch.bytes_max),
        topics: vec![fetch_request::FetchTopic {
            topic_id: Uuid::ONE,
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    })
}

fn fetch_snapshot(fetch: &FetchSnapshot, options: &Options) -> Request {
    let (replica_id, replica_directory_id) = ids(fetch.replica);
    let partitions = vec![snapshot::PartitionSnapshot {
        current_leader_epoch: fetch.epoch.get(),
        snapshot_id: snapshot::SnapshotId {
            end_offset: fetch.id.end_offset.get(),
            epoch: fetch.id.epoch.get(),
            ..Default::default()
        },
        position: fetch.position.cast_signed(),
        replica_directory_id,
        ..Default::default()
    }];
    Request::from(snapshot::FetchSnapshotRequest {
        cluster_id: Some(options.cluster_id.clone()),
        replica_id,
        max_bytes: int32(fetch.bytes_max),
        topics: vec![snapshot::TopicSnapshot {
            name: METADATA_TOPIC.into(),
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    })
}

fn change_voters(change: &VoterChange, options: &Options) -> Request {
    match change {
        VoterChange::Add {
            voter,
            timeout,
            awaits_commit,
        } => {
            let listeners = voter.endpoints.iter().map(|it| add::Listener {
                name: it.name.clone(),
                host: it.host.clone(),
                port: it.port,
                ..Default::default()
            });
            Request::from(add::AddRaftVoterRequest {
                cluster_id: Some(options.cluster_id.clone()),
                timeout_ms: int32(timeout.as_millis()),
                voter_id: voter.key.id.get(),
                voter_directory_id: voter.key.directory,
                listeners: listeners.collect(),
                ack_when_committed: *awaits_commit,
                ..Default::default()
            })
        }
        VoterChange::Remove(key) => Request::from(RemoveRaftVoterRequest {
            cluster_id: Some(options.cluster_id.clone()),
            voter_id: key.id.get(),
            voter_directory_id: key.directory,
            ..Default::default()
        }),
        VoterChange::Update { voter, epoch } => {
            let listeners = voter.endpoints.iter().map(|it| update::Listener {
                name: it.name.clone(),
                host: it.host.clone(),
                port: it.port,
                ..Default::default()
            });
            Request::from(update::UpdateRaftVoterRequest {
                cluster_id: Some(options.cluster_id.clone()),
                current_leader_epoch: epoch.get(),
                voter_id: voter.key.id.get(),
                voter_directory_id: voter.key.directory,
                listeners: listeners.collect(),
                kraft_version_feature: update::KRaftVersionFeature {
                    min_supported_version: voter.kraft_versions.0,
                    max_supported_version: voter.kraft_versions.1,
                    ..Default::default()
                },
                ..Default::default()
            })
        }
    }
}
