//! Tests of requests that the simulator's nodes rarely or never send: invalid, competing and older ones.

use protocol::Writer;
use protocol::messages::add_raft_voter_request::{AddRaftVoterRequest, Listener};
use protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use protocol::messages::remove_raft_voter_request::RemoveRaftVoterRequest;
use protocol::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};
use protocol::messages::vote_request::{self, VoteRequest};

use super::*;
use crate::METADATA_TOPIC;

fn leader() -> Node<SimDisk> {
    let disk = SimDisk::new(1);
    open(&disk, options(formatted(&disk), 1), at(1)).unwrap()
}

fn fetch(current_leader_epoch: i32, last_fetched_epoch: i32, fetch_offset: i64) -> FetchRequest {
    let partitions = vec![FetchPartition {
        current_leader_epoch,
        last_fetched_epoch,
        fetch_offset,
        ..Default::default()
    }];
    FetchRequest {
        topics: vec![FetchTopic {
            topic_id: Uuid::ONE,
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn vote(replica_id: i32, replica_epoch: i32) -> Request {
    let partitions = vec![vote_request::PartitionData {
        replica_id,
        replica_epoch,
        ..Default::default()
    }];
    let topics = vec![vote_request::TopicData {
        topic_name: METADATA_TOPIC.into(),
        partitions,
        ..Default::default()
    }];
    Request::from(VoteRequest {
        topics,
        ..Default::default()
    })
}

fn add(voter_id: i32, listener: &str) -> Request {
    Request::from(AddRaftVoterRequest {
        cluster_id: None,
        voter_id,
        voter_directory_id: Uuid::from_bytes([7; 16]),
        listeners: vec![Listener {
            name: listener.into(),
            host: "127.0.0.1".into(),
            port: 9094,
            ..Default::default()
        }],
        ..Default::default()
    })
}

#[test]
fn invalid_requests_get_their_error_and_leave_the_leader_in_place() {
    let mut node = leader();
    let foreign = FetchRequest {
        cluster_id: Some("other".into()),
        ..fetch(1, 0, 0)
    };
    let remove_last = RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: 1,
        voter_directory_id: node.raft.node().directory,
        ..Default::default()
    };
    for (request, expected) in [
        (foreign.into(), ErrorCode::InconsistentClusterId),
        (fetch(0, 0, 0).into(), ErrorCode::FencedLeaderEpoch),
        (fetch(2, 0, 0).into(), ErrorCode::UnknownLeaderEpoch),
        (fetch(1, 2, 0).into(), ErrorCode::InvalidRequest),
        (fetch(1, 1, -1).into(), ErrorCode::InvalidRequest),
        (vote(2, i32::MAX), ErrorCode::UnknownLeaderEpoch),
        (add(1, "CONTROLLER"), ErrorCode::DuplicateVoter),
        (add(2, "OTHER"), ErrorCode::InvalidRequest),
        (add(2, "CONTROLLER"), ErrorCode::RequestTimedOut),
        (remove_last.into(), ErrorCode::VoterNotFound),
    ] {
        let code = match call(&mut node, request.clone(), at(2)).unwrap() {
            Response::Fetch(it) => it
                .responses
                .first()
                .map_or(it.error_code, |it| it.partitions[0].error_code),
            Response::Vote(it) => it.topics[0].partitions[0].error_code,
            Response::AddRaftVoter(it) => it.error_code,
            Response::RemoveRaftVoter(it) => it.error_code,
            other => panic!("{other:?}"),
        };
        assert_eq!(ErrorCode::from_code(code), Some(expected), "{request:?}");
        assert_eq!(
            (node.is_active(), node.raft.epoch().get(), node.log.voters().len()),
            (true, 1, 1)
        );
    }
}

fn lower_transaction_version(max_version_level: i16) -> Request {
    let update = FeatureUpdateKey {
        feature: "transaction.version".into(),
        max_version_level,
        upgrade_type: 2,
        ..Default::default()
    };
    Request::from(UpdateFeaturesRequest {
        feature_updates: vec![update],
        ..Default::default()
    })
}

#[test]
fn a_feature_update_is_committed_or_refused_as_a_whole() {
    let mut node = leader();
    for (level, expected) in [(1, ErrorCode::None), (2, ErrorCode::InvalidUpdateVersion)] {
        let Response::UpdateFeatures(response) = call(&mut node, lower_transaction_version(level), at(2)).unwrap()
        else {
            panic!("update")
        };
        assert_eq!(response.error_code, expected.code());
        assert_eq!(node.image().features.level("transaction.version"), 1);
    }
    let moved = operations::refused(&lower_transaction_version(1), 2, &not_controller());
    assert!(operations::is_not_controller(&moved.unwrap()));
}

#[test]
fn responses_can_be_encoded_in_every_served_version() {
    let mut node = leader();
    for (request, versions) in [
        (fetch(1, 0, 0).into(), 13..=18),
        (vote(2, 1), 0..=2),
        (lower_transaction_version(2), 0..=2),
        (lower_transaction_version(-1), 0..=2),
        (describe_quorum::request().into(), describe_quorum::VERSIONS),
    ] {
        for version in versions {
            let call = Call {
                id: CallId(0),
                request: request.clone(),
                version,
            };
            node.on_request(call, at(2), &mut Seeded(1)).unwrap();
            responses(&mut node)[0].encode(&mut Writer::new(), version).unwrap();
        }
    }
}

#[test]
fn the_controller_serves_everything_that_brokers_forward() {
    let decided = operations::OPERATIONS
        .iter()
        .map(|it| (it.api_key, it.versions.clone()));
    let described = (protocol::ApiKey::DescribeQuorum, describe_quorum::VERSIONS);
    let served: Vec<_> = decided.chain(raft::APIS).chain([described]).collect();
    for api in metadata::FORWARDED_APIS {
        assert!(served.contains(api), "{api:?}");
    }
}

#[test]
fn a_vote_excludes_other_candidates_and_earlier_epochs_even_after_a_power_loss() {
    let disk = SimDisk::new(1);
    formatted(&disk);
    // Under another directory id the node never stands itself.
    let options = NodeOptions {
        bootstrap_servers: vec![raft::Address {
            host: "127.0.0.1".into(),
            port: 9094,
        }],
        ..options(Uuid::from_bytes([9; 16]), 1)
    };
    for (candidate, epoch, expected) in [(2, 5, true), (3, 5, false), (2, 5, true), (2, 4, false), (3, 6, true)] {
        let mut node = open(&disk, options.clone(), at(1)).unwrap();
        let Response::Vote(response) = call(&mut node, vote(candidate, epoch), at(2)).unwrap() else {
            panic!("vote")
        };
        assert_eq!(
            response.topics[0].partitions[0].vote_granted, expected,
            "node {candidate} in epoch {epoch}"
        );
        disk.restart();
    }
}
