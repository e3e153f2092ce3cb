//! Checks and converts incoming requests. Each function returns `None` for an invalid request.

use std::time::Duration;

use model::{BrokerId, ControllerEpoch, ErrorCode, Offset, Uuid};
use protocol::messages::add_raft_voter_request::AddRaftVoterRequest;
use protocol::messages::begin_quorum_epoch_request::BeginQuorumEpochRequest;
use protocol::messages::end_quorum_epoch_request::EndQuorumEpochRequest;
use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::fetch_snapshot_request::FetchSnapshotRequest;
use protocol::messages::update_raft_voter_request::UpdateRaftVoterRequest;
use protocol::messages::vote_request::VoteRequest;
use protocol::{Request, Text};

use crate::message::{Fetch, FetchSnapshot, LeaderHint, METADATA_TOPIC, Rpc, Vote, VoterChange};
use crate::{Address, LogEnd, Options, ReplicaKey, SnapshotId, Voter, VoterEndpoint};

/// The maximum number of listeners of a voter.
const ENDPOINTS_MAX: usize = 32;

pub(crate) fn read_request(request: &Request, options: &Options) -> Result<Rpc, ErrorCode> {
    let (cluster_id, rpc) = match request {
        Request::Vote(request) => (&request.cluster_id, vote(request)),
        Request::BeginQuorumEpoch(request) => (&request.cluster_id, begin_epoch(request, &options.listener)),
        Request::EndQuorumEpoch(request) => (&request.cluster_id, end_epoch(request)),
        Request::Fetch(request) => (&request.cluster_id, fetch(request)),
        Request::FetchSnapshot(request) => (&request.cluster_id, fetch_snapshot(request)),
        Request::AddRaftVoter(request) => (&request.cluster_id, add_voter(request)),
        Request::UpdateRaftVoter(request) => (&request.cluster_id, update_voter(request)),
        Request::RemoveRaftVoter(request) => {
            let key = voter_key(request.voter_id, request.voter_directory_id);
            (&request.cluster_id, key.map(VoterChange::Remove).map(Rpc::ChangeVoters))
        }
        _ => (&None, None),
    };
    if cluster_id.as_ref().is_some_and(|id| *id != options.cluster_id) {
        return Err(ErrorCode::InconsistentClusterId);
    }
    rpc.ok_or(ErrorCode::InvalidRequest)
}

fn only<T>(items: &[T]) -> Option<&T> {
    items.first().filter(|_| items.len() == 1)
}

fn key(id: i32, directory: Uuid) -> Option<ReplicaKey> {
    BrokerId::from_wire(id).map(|id| ReplicaKey { id, directory })
}

fn voter_key(id: i32, directory: Uuid) -> Option<ReplicaKey> {
    key(id, directory).filter(|_| !directory.is_zero())
}

fn log_end(epoch: i32, offset: i64) -> Option<LogEnd> {
    Some(LogEnd {
        epoch: ControllerEpoch::from_wire(epoch)?,
        offset: Offset::from_wire(offset)?,
    })
}

fn leader(id: i32, epoch: i32, address: Option<Address>) -> Option<LeaderHint> {
    Some(LeaderHint {
        epoch: ControllerEpoch::from_wire(epoch)?,
        id: Some(BrokerId::from_wire(id)?),
        address,
    })
}

fn vote(request: &VoteRequest) -> Option<Rpc> {
    let topic = only(&request.topics).filter(|topic| topic.topic_name == METADATA_TOPIC)?;
    let partition = only(&topic.partitions).filter(|partition| partition.partition_index == 0)?;
    let epoch = ControllerEpoch::from_wire(partition.replica_epoch)?;
    let log_end = log_end(partition.last_offset_epoch, partition.last_offset)?;
    let is_possible = log_end.epoch < epoch || partition.pre_vote && log_end.epoch == epoch;
    is_possible.then_some(Rpc::Vote(Vote {
        candidate: key(partition.replica_id, partition.replica_directory_id)?,
        addressee: key(request.voter_id, partition.voter_directory_id),
        epoch,
        log_end,
        is_pre_vote: partition.pre_vote,
    }))
}

fn begin_epoch(request: &BeginQuorumEpochRequest, listener: &str) -> Option<Rpc> {
    let topic = only(&request.topics).filter(|topic| topic.topic_name == METADATA_TOPIC)?;
    let partition = only(&topic.partitions).filter(|partition| partition.partition_index == 0)?;
    let endpoint = request
        .leader_endpoints
        .iter()
        .find(|it| it.name.eq_ignore_ascii_case(listener));
    let address = endpoint.map(|it| Address {
        host: it.host.clone(),
        port: it.port,
    });
    Some(Rpc::BeginEpoch {
        leader: leader(partition.leader_id, partition.leader_epoch, address)?,
        addressee: key(request.voter_id, partition.voter_directory_id),
    })
}

fn end_epoch(request: &EndQuorumEpochRequest) -> Option<Rpc> {
    let topic = only(&request.topics).filter(|topic| topic.topic_name == METADATA_TOPIC)?;
    let partition = only(&topic.partitions).filter(|partition| partition.partition_index == 0)?;
    let candidates = partition
        .preferred_candidates
        .iter()
        .map(|it| key(it.candidate_id, it.candidate_directory_id));
    let of_version_0 = partition.preferred_successors.iter().map(|id| key(*id, Uuid::ZERO));
    Some(Rpc::EndEpoch {
        leader: leader(partition.leader_id, partition.leader_epoch, None)?,
        successors: candidates.chain(of_version_0).collect::<Option<_>>()?,
    })
}

fn fetch(request: &FetchRequest) -> Option<Rpc> {
    let topic = only(&request.topics).filter(|topic| topic.topic_id == Uuid::ONE)?;
    let partition = only(&topic.partitions).filter(|partition| partition.partition == 0)?;
    let epoch = ControllerEpoch::from_wire(partition.current_leader_epoch)?;
    // The id moved to another field in version 15. The absent one is -1.
    let replica_id = request.replica_id.max(request.replica_state.replica_id);
    Some(Rpc::Fetch(Fetch {
        replica: key(replica_id, partition.replica_directory_id),
        epoch,
        log_end: log_end(partition.last_fetched_epoch, partition.fetch_offset).filter(|end| end.epoch <= epoch)?,
        high_watermark: Offset::from_wire(partition.high_watermark),
        wait_max: Duration::from_millis(request.max_wait_ms.try_into().ok()?),
        bytes_max: request.max_bytes.try_into().ok()?,
    }))
}

fn fetch_snapshot(request: &FetchSnapshotRequest) -> Option<Rpc> {
    let topic = only(&request.topics).filter(|topic| topic.name == METADATA_TOPIC)?;
    let partition = only(&topic.partitions).filter(|partition| partition.partition == 0)?;
    let end = log_end(partition.snapshot_id.epoch, partition.snapshot_id.end_offset)?;
    Some(Rpc::FetchSnapshot(FetchSnapshot {
        replica: key(request.replica_id, partition.replica_directory_id),
        epoch: ControllerEpoch::from_wire(partition.current_leader_epoch)?,
        id: SnapshotId {
            end_offset: end.offset,
            epoch: end.epoch,
        },
        position: partition.position.try_into().ok()?,
        bytes_max: request.max_bytes.try_into().ok()?,
    }))
}

fn endpoints<'a>(listeners: impl ExactSizeIterator<Item = (&'a Text, &'a Text, u16)>) -> Option<Vec<VoterEndpoint>> {
    let endpoints = listeners.map(|(name, host, port)| VoterEndpoint {
        name: name.clone(),
        host: host.clone(),
        port,
    });
    (endpoints.len() <= ENDPOINTS_MAX).then(|| endpoints.collect())
}

fn add_voter(request: &AddRaftVoterRequest) -> Option<Rpc> {
    let endpoints = endpoints(request.listeners.iter().map(|it| (&it.name, &it.host, it.port)))?;
    Some(Rpc::ChangeVoters(VoterChange::Add {
        voter: Voter::new(voter_key(request.voter_id, request.voter_directory_id)?, endpoints),
        timeout: Duration::from_millis(request.timeout_ms.try_into().ok()?),
        awaits_commit: request.ack_when_committed,
    }))
}

fn update_voter(request: &UpdateRaftVoterRequest) -> Option<Rpc> {
    let range = &request.kraft_version_feature;
    let voter = Voter {
        key: voter_key(request.voter_id, request.voter_directory_id)?,
        endpoints: endpoints(request.listeners.iter().map(|it| (&it.name, &it.host, it.port)))?,
        kraft_versions: (range.min_supported_version, range.max_supported_version),
    };
    let epoch = ControllerEpoch::from_wire(request.current_leader_epoch)?;
    Some(Rpc::ChangeVoters(VoterChange::Update { voter, epoch }))
}
