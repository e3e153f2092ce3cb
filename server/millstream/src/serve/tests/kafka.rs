//! The rules of the Kafka APIs, on the listeners of both brokers and of the controller.

use model::Uuid;
use network::Peer;
use protocol::header::{decode_response_header, encode_request_header};
use protocol::messages::*;
use protocol::{ApiKey, Message, Reader, Request, Response, Text, Writer};

use super::*;

const WAIT: Duration = Duration::from_secs(120);

macro_rules! new {
    ($($kind:ident)::+ { $($field:ident $(: $value:expr)?),* }) => { $($kind)::+ { $($field $(: $value)?,)* ..Default::default() } };
}

fn one<T: Default>() -> Vec<T> {
    vec![T::default()]
}

fn since<T: Default>(first: i16, version: i16) -> Vec<T> {
    Vec::from_iter((version >= first).then(T::default))
}

fn before<T: Default>(first: i16, version: i16) -> Vec<T> {
    Vec::from_iter((version < first).then(T::default))
}

/// A request that names at least one resource.
#[rustfmt::skip]
fn sample(api_key: ApiKey, version: i16, topic_id: Uuid) -> Request {
    let name = || Text::from(SECRET);
    let partitions = new!(offset_fetch_request::OffsetFetchRequestTopic { partition_indexes: one() });
    let partitions_before_8 = Vec::from_iter((version < 8).then_some(partitions));
    match api_key {
        ApiKey::Produce => Request::Produce(new!(produce_request::ProduceRequest {
            acks: -1, topic_data: vec![new!(produce_request::TopicProduceData { name: name(), topic_id, partition_data: one() })]
        })),
        ApiKey::Fetch => Request::Fetch(new!(fetch_request::FetchRequest {
            topics: vec![new!(fetch_request::FetchTopic { topic: name(), topic_id, partitions: one() })]
        })),
        ApiKey::ListOffsets => Request::ListOffsets(new!(list_offsets_request::ListOffsetsRequest {
            topics: vec![new!(list_offsets_request::ListOffsetsTopic { name: name(), partitions: one() })]
        })),
        ApiKey::OffsetForLeaderEpoch => Request::OffsetForLeaderEpoch(new!(offset_for_leader_epoch_request::OffsetForLeaderEpochRequest {
            topics: vec![new!(offset_for_leader_epoch_request::OffsetForLeaderTopic { topic: name(), partitions: one() })]
        })),
        ApiKey::DeleteRecords => Request::DeleteRecords(new!(delete_records_request::DeleteRecordsRequest {
            topics: vec![new!(delete_records_request::DeleteRecordsTopic { name: name(), partitions: one() })]
        })),
        ApiKey::Metadata => Request::Metadata(new!(metadata_request::MetadataRequest {
            topics: Some(vec![new!(metadata_request::MetadataRequestTopic { name: Some(name()) })]), allow_auto_topic_creation: true
        })),
        ApiKey::DescribeTopicPartitions => Request::DescribeTopicPartitions(new!(describe_topic_partitions_request::DescribeTopicPartitionsRequest {
            topics: vec![new!(describe_topic_partitions_request::TopicRequest { name: name() })]
        })),
        ApiKey::CreateTopics => Request::CreateTopics(new!(create_topics_request::CreateTopicsRequest { topics: one() })),
        ApiKey::CreatePartitions => Request::CreatePartitions(new!(create_partitions_request::CreatePartitionsRequest { topics: one() })),
        ApiKey::DeleteTopics => Request::DeleteTopics(new!(delete_topics_request::DeleteTopicsRequest {
            topic_names: before(6, version), topics: since(6, version)
        })),
        ApiKey::DescribeConfigs => Request::DescribeConfigs(new!(describe_configs_request::DescribeConfigsRequest { resources: one() })),
        ApiKey::IncrementalAlterConfigs => Request::IncrementalAlterConfigs(new!(incremental_alter_configs_request::IncrementalAlterConfigsRequest { resources: one() })),
        ApiKey::AlterConfigs => Request::AlterConfigs(new!(alter_configs_request::AlterConfigsRequest { resources: one() })),
        ApiKey::FindCoordinator => Request::FindCoordinator(new!(find_coordinator_request::FindCoordinatorRequest { coordinator_keys: since(4, version) })),
        ApiKey::OffsetCommit => Request::OffsetCommit(new!(offset_commit_request::OffsetCommitRequest {
            topics: vec![new!(offset_commit_request::OffsetCommitRequestTopic { name: name(), topic_id, partitions: one() })]
        })),
        ApiKey::OffsetFetch => Request::OffsetFetch(new!(offset_fetch_request::OffsetFetchRequest {
            groups: since(8, version), topics: Some(partitions_before_8)
        })),
        ApiKey::DescribeGroups => Request::DescribeGroups(new!(describe_groups_request::DescribeGroupsRequest { groups: one() })),
        ApiKey::DeleteGroups => Request::DeleteGroups(new!(delete_groups_request::DeleteGroupsRequest { groups_names: one() })),
        ApiKey::ElectLeaders => Request::ElectLeaders(new!(elect_leaders_request::ElectLeadersRequest {
            topic_partitions: Some(vec![new!(elect_leaders_request::TopicPartitions { partitions: one() })])
        })),
        ApiKey::AlterReplicaLogDirs => Request::AlterReplicaLogDirs(new!(alter_replica_log_dirs_request::AlterReplicaLogDirsRequest {
            dirs: vec![new!(alter_replica_log_dirs_request::AlterReplicaLogDir { topics: vec![new!(alter_replica_log_dirs_request::AlterReplicaLogDirTopic { partitions: one() })] })]
        })),
        ApiKey::AddPartitionsToTxn => Request::AddPartitionsToTxn(new!(add_partitions_to_txn_request::AddPartitionsToTxnRequest {
            v3_and_below_topics: Vec::from_iter((version < 4).then(|| new!(add_partitions_to_txn_request::AddPartitionsToTxnTopic { partitions: one() })))
        })),
        ApiKey::TxnOffsetCommit => Request::TxnOffsetCommit(new!(txn_offset_commit_request::TxnOffsetCommitRequest {
            topics: vec![new!(txn_offset_commit_request::TxnOffsetCommitRequestTopic { name: name(), topic_id, partitions: one() })]
        })),
        ApiKey::WriteTxnMarkers => Request::WriteTxnMarkers(new!(write_txn_markers_request::WriteTxnMarkersRequest {
            markers: vec![new!(write_txn_markers_request::WritableTxnMarker { topics: vec![new!(write_txn_markers_request::WritableTxnMarkerTopic { partition_indexes: one() })] })]
        })),
        ApiKey::DescribeProducers => Request::DescribeProducers(new!(describe_producers_request::DescribeProducersRequest {
            topics: vec![new!(describe_producers_request::TopicRequest { name: name(), partition_indexes: one() })]
        })),
        ApiKey::DescribeTransactions => Request::DescribeTransactions(new!(describe_transactions_request::DescribeTransactionsRequest { transactional_ids: one() })),
        ApiKey::CreateAcls => Request::CreateAcls(new!(create_acls_request::CreateAclsRequest { creations: one() })),
        ApiKey::DeleteAcls => Request::DeleteAcls(new!(delete_acls_request::DeleteAclsRequest { filters: one() })),
        ApiKey::AlterUserScramCredentials => Request::AlterUserScramCredentials(new!(alter_user_scram_credentials_request::AlterUserScramCredentialsRequest { deletions: one() })),
        ApiKey::AlterClientQuotas => Request::AlterClientQuotas(new!(alter_client_quotas_request::AlterClientQuotasRequest { entries: one() })),
        ApiKey::InitializeShareGroupState => Request::from(new!(initialize_share_group_state_request::InitializeShareGroupStateRequest {
            topics: vec![new!(initialize_share_group_state_request::InitializeStateData { partitions: one() })]
        })),
        ApiKey::ReadShareGroupState => Request::from(new!(read_share_group_state_request::ReadShareGroupStateRequest {
            topics: vec![new!(read_share_group_state_request::ReadStateData { partitions: one() })]
        })),
        ApiKey::WriteShareGroupState => Request::from(new!(write_share_group_state_request::WriteShareGroupStateRequest {
            topics: vec![new!(write_share_group_state_request::WriteStateData { partitions: one() })]
        })),
        ApiKey::DeleteShareGroupState => Request::from(new!(delete_share_group_state_request::DeleteShareGroupStateRequest {
            topics: vec![new!(delete_share_group_state_request::DeleteStateData { partitions: one() })]
        })),
        ApiKey::ReadShareGroupStateSummary => Request::from(new!(read_share_group_state_summary_request::ReadShareGroupStateSummaryRequest {
            topics: vec![new!(read_share_group_state_summary_request::ReadStateSummaryData { partitions: one() })]
        })),
        ApiKey::ConsumerGroupDescribe => Request::from(new!(consumer_group_describe_request::ConsumerGroupDescribeRequest { group_ids: one() })),
        ApiKey::ShareGroupDescribe => Request::from(new!(share_group_describe_request::ShareGroupDescribeRequest { group_ids: one() })),
        ApiKey::DescribeShareGroupOffsets => Request::from(new!(describe_share_group_offsets_request::DescribeShareGroupOffsetsRequest { groups: one() })),
        ApiKey::ConsumerGroupHeartbeat => Request::ConsumerGroupHeartbeat(Default::default()),
        ApiKey::ShareGroupHeartbeat => Request::ShareGroupHeartbeat(Default::default()),
        ApiKey::ShareFetch => Request::ShareFetch(Default::default()),
        ApiKey::ShareAcknowledge => Request::ShareAcknowledge(Default::default()),
        ApiKey::AlterShareGroupOffsets => Request::AlterShareGroupOffsets(Default::default()),
        ApiKey::DeleteShareGroupOffsets => Request::DeleteShareGroupOffsets(Default::default()),
        ApiKey::DescribeAcls => Request::DescribeAcls(Default::default()),
        ApiKey::DescribeUserScramCredentials => Request::DescribeUserScramCredentials(Default::default()),
        ApiKey::DescribeClientQuotas => Request::DescribeClientQuotas(Default::default()),
        ApiKey::ListTransactions => Request::ListTransactions(Default::default()),
        ApiKey::AddOffsetsToTxn => Request::AddOffsetsToTxn(Default::default()),
        ApiKey::EndTxn => Request::EndTxn(Default::default()),
        ApiKey::ApiVersions => Request::ApiVersions(Default::default()),
        ApiKey::DescribeCluster => Request::DescribeCluster(Default::default()),
        ApiKey::ListGroups => Request::ListGroups(Default::default()),
        ApiKey::InitProducerId => Request::InitProducerId(Default::default()),
        ApiKey::JoinGroup => Request::JoinGroup(Default::default()),
        ApiKey::SyncGroup => Request::SyncGroup(Default::default()),
        ApiKey::Heartbeat => Request::Heartbeat(Default::default()),
        ApiKey::LeaveGroup => Request::LeaveGroup(Default::default()),
        ApiKey::OffsetDelete => Request::OffsetDelete(Default::default()),
        ApiKey::DescribeLogDirs => Request::DescribeLogDirs(Default::default()),
        ApiKey::DescribeQuorum => Request::DescribeQuorum(Default::default()),
        ApiKey::ListPartitionReassignments => Request::ListPartitionReassignments(Default::default()),
        ApiKey::AlterPartitionReassignments => Request::AlterPartitionReassignments(Default::default()),
        ApiKey::UpdateFeatures => Request::UpdateFeatures(Default::default()),
        ApiKey::ListConfigResources => Request::ListConfigResources(Default::default()),
        ApiKey::UnregisterBroker => Request::UnregisterBroker(Default::default()),
        ApiKey::UnregisterController => Request::UnregisterController(Default::default()),
        ApiKey::AddRaftVoter => Request::AddRaftVoter(Default::default()),
        ApiKey::RemoveRaftVoter => Request::RemoveRaftVoter(Default::default()),
        ApiKey::Envelope => Request::Envelope(Default::default()),
        ApiKey::BrokerRegistration => Request::BrokerRegistration(Default::default()),
        ApiKey::BrokerHeartbeat => Request::BrokerHeartbeat(Default::default()),
        ApiKey::ControllerRegistration => Request::ControllerRegistration(Default::default()),
        ApiKey::AllocateProducerIds => Request::AllocateProducerIds(Default::default()),
        ApiKey::AlterPartition => Request::AlterPartition(Default::default()),
        ApiKey::AssignReplicasToDirs => Request::AssignReplicasToDirs(Default::default()),
        ApiKey::Vote => Request::Vote(Default::default()),
        ApiKey::BeginQuorumEpoch => Request::BeginQuorumEpoch(Default::default()),
        ApiKey::EndQuorumEpoch => Request::EndQuorumEpoch(Default::default()),
        ApiKey::FetchSnapshot => Request::FetchSnapshot(Default::default()),
        ApiKey::UpdateRaftVoter => Request::UpdateRaftVoter(Default::default()),
        _ => panic!("{api_key} is served, so it needs an access rule and a sample here"),
    }
}

fn is_refusal(response: &Response) -> bool {
    let shown = format!("{response:?}");
    [29, 30, 31, 53]
        .iter()
        .any(|code| shown.contains(&format!("error_code: {code},")))
}

async fn connect(user: User, address: &str) -> Peer {
    Peer::over(user.connect(address).await, address, "test".into())
        .await
        .unwrap()
}

pub(super) async fn every_api_refuses_mallory(cluster: &Cluster) {
    let all_topics = || Request::from(new!(metadata_request::MetadataRequest { topics: None }));
    let admin = connect(User::Anonymous, &cluster.kafka[0]).await;
    let Response::Metadata(metadata) = admin.call(all_topics(), i16::MAX, WAIT).await.unwrap() else {
        unreachable!()
    };
    let topic_id = metadata
        .topics
        .iter()
        .find(|it| it.name.as_deref() == Some(SECRET))
        .unwrap()
        .topic_id;
    let mut refused = 0;
    for address in cluster.kafka.iter().chain([&cluster.controller]) {
        let peer = connect(User::Mallory, address).await;
        let Ok(Response::ApiVersions(served)) = peer.call(sample(ApiKey::ApiVersions, 0, topic_id), 2, WAIT).await
        else {
            unreachable!()
        };
        for row in served.api_keys {
            let api_key = ApiKey::from_code(row.api_key).unwrap();
            if matches!(api_key, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
                continue;
            }
            for version in row.min_version.max(*api_key.versions().start())..=row.max_version {
                let request = sample(api_key, version, topic_id);
                assert!(security::has_rule(&request), "{api_key}");
                let response = peer
                    .call_version(request, version, WAIT)
                    .await
                    .unwrap_or_else(|it| panic!("{api_key} {version}: {it:?}"));
                match api_key {
                    ApiKey::ApiVersions | ApiKey::DescribeCluster | ApiKey::ListGroups | ApiKey::ListTransactions => {
                        assert!(!format!("{response:?}").contains(SECRET))
                    }
                    // These versions have no field for an error.
                    ApiKey::DescribeLogDirs if version < 3 => assert!(format!("{response:?}").contains("results: []")),
                    _ => assert!(is_refusal(&response), "{address}: {api_key} {version}: {response:?}"),
                }
                refused += usize::from(is_refusal(&response));
            }
        }
    }
    assert!(refused > 300, "{refused}");
    let lists = [
        all_topics(),
        Request::DescribeTopicPartitions(Default::default()),
        Request::ListGroups(Default::default()),
    ];
    for (user, sees) in [(User::Mallory, false), (User::Ada, true)] {
        let peer = connect(user, &cluster.kafka[0]).await;
        for request in lists.clone() {
            let response = format!("{:?}", peer.call(request, i16::MAX, WAIT).await.unwrap());
            assert_eq!(response.contains(SECRET), sees, "{response}");
        }
        let fetched = peer.call(sample(ApiKey::Fetch, 13, topic_id), 13, WAIT).await.unwrap();
        assert_eq!(is_refusal(&fetched), !sees);
    }
}

pub(super) async fn a_topic_that_a_user_may_not_describe_cannot_be_deleted(cluster: &Cluster) {
    cluster.revoke(&[(Operation::Describe, SECRET)]);
    let bob = connect(User::Bob, &cluster.kafka[0]).await;

    let request = new!(delete_topics_request::DeleteTopicsRequest {
        topic_names: vec![SECRET.into()]
    });
    let Ok(Response::DeleteTopics(response)) = bob.call_version(request.into(), 5, WAIT).await else {
        unreachable!()
    };
    assert_eq!(response.responses[0].error_code, 29);

    let (status, _) = User::Bob
        .http(&cluster.http[0], "DELETE /api/v1/topics/secret", Value::Null)
        .await;
    assert_eq!(status, 403);
    cluster.revoke(&[]);
}

pub(super) async fn the_controller_judges_the_client_inside_an_envelope(cluster: &Cluster) {
    let broker = connect(User::Anonymous, &cluster.controller).await;
    for (name, is_refused) in [("Mallory", true), ("Ada", false)] {
        let (api_key, mut data, mut principal) = (ApiKey::ListPartitionReassignments, Writer::new(), Writer::new());
        encode_request_header(api_key, 0, 1, None, &mut data).unwrap();
        sample(api_key, 0, Uuid::ZERO).encode(&mut data, 0).unwrap();
        principal.i16(0);
        let identity = new!(default_principal_data::DefaultPrincipalData {
            r#type: "User".into(),
            name: name.into()
        });
        identity.encode(&mut principal, 0).unwrap();
        let envelope = envelope_request::EnvelopeRequest {
            request_data: data.into_bytes(),
            request_principal: Some(principal.into_bytes()),
            client_host_address: vec![127, 0, 0, 1].into(),
            ..Default::default()
        };
        let Ok(Response::Envelope(answer)) = broker.call(envelope.into(), 0, WAIT).await else {
            unreachable!()
        };
        let mut reader = Reader::new(answer.response_data.unwrap());
        decode_response_header(api_key, 0, &mut reader).unwrap();
        assert_eq!(
            is_refusal(&Response::decode(api_key, 0, &mut reader).unwrap()),
            is_refused
        );
    }
}
