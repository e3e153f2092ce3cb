//! The response that fails a whole request, for each API that a node serves.
//!
//! Where a response has an error code for each topic, partition or group, it names all those of the request, as in Kafka.

use std::collections::BTreeSet;

use bytes::Bytes;
use model::{ErrorCode, Uuid};

use crate::messages::{
    add_offsets_to_txn_response::*, add_partitions_to_txn_request::AddPartitionsToTxnTopic,
    add_partitions_to_txn_response::*, add_raft_voter_response::*, allocate_producer_ids_response::*,
    alter_client_quotas_response as altered_quotas, alter_configs_response as replaced_configs,
    alter_partition_reassignments_response::*, alter_partition_response::AlterPartitionResponse,
    alter_replica_log_dirs_response::*, alter_user_scram_credentials_response::*,
    assign_replicas_to_dirs_response::AssignReplicasToDirsResponse,
    begin_quorum_epoch_response::BeginQuorumEpochResponse, broker_heartbeat_response::*,
    broker_registration_response::*, controller_registration_response::*, create_acls_response::*,
    create_partitions_response::*, create_topics_response::*, delete_acls_response::*, delete_groups_response::*,
    delete_records_response::*, delete_topics_response::*, describe_acls_response::DescribeAclsResponse,
    describe_client_quotas_response::DescribeClientQuotasResponse, describe_configs_response::*,
    describe_groups_response::*, describe_log_dirs_response::*, describe_producers_response,
    describe_quorum_response::DescribeQuorumResponse, describe_transactions_response::*,
    describe_user_scram_credentials_response::*, elect_leaders_response::*,
    end_quorum_epoch_response::EndQuorumEpochResponse, end_txn_response::*, envelope_response::*, fetch_response,
    fetch_snapshot_response::FetchSnapshotResponse, find_coordinator_response::*, heartbeat_response::*,
    incremental_alter_configs_response::*, init_producer_id_response::*, join_group_response::*,
    leave_group_response::*, list_config_resources_response::*, list_groups_response::*, list_offsets_response::*,
    list_partition_reassignments_response::*, list_transactions_response::ListTransactionsResponse,
    offset_commit_response::*, offset_delete_response::*, offset_fetch_response::*,
    offset_for_leader_epoch_response::*, produce_response::*, remove_raft_voter_response::*,
    sasl_authenticate_response::*, sasl_handshake_response::*, sync_group_response::*, txn_offset_commit_response::*,
    unregister_broker_response::*, unregister_controller_response::*, update_features_response::UpdateFeaturesResponse,
    update_raft_voter_response::UpdateRaftVoterResponse, vote_response::VoteResponse, write_txn_markers_response::*,
};
use crate::{Request, Response, Text, messages};

/// A struct whose other fields have their defaults. A field without a value copies the variable of its name.
macro_rules! new {
    ($($kind:ident)::+ { $($field:ident $(: $value:expr)?),* }) => {{
        #[allow(clippy::needless_update, reason = "the macro does not know the other fields")]
        let value = $($kind)::+ { $($field: new!(@value $field $(, $value)?),)* ..Default::default() };
        value
    }};
    (@value $field:ident) => { Clone::clone(&$field) };
    (@value $field:ident, $value:expr) => { $value };
}

impl Request {
    /// `None` for an API that is never refused as a whole.
    #[must_use]
    pub fn refusal(&self, version: i16, code: ErrorCode, message: Option<&str>) -> Option<Response> {
        let message = message.map(Text::from);
        with_one_code(self, version, code.code(), &message)
            .or_else(|| by_partition(self, version, code.code(), &message))
            .or_else(|| by_name(self, version, code.code(), &message))
            .or_else(|| of_modern_groups(self, code.code(), &message))
    }
}

#[rustfmt::skip]
fn with_one_code(request: &Request, version: i16, error_code: i16, message: &Option<Text>) -> Option<Response> {
    let error_message = message.clone();
    Some(match request {
        Request::AddOffsetsToTxn(_) => new!(AddOffsetsToTxnResponse { error_code }).into(),
        Request::AddRaftVoter(_) => new!(AddRaftVoterResponse { error_code, error_message }).into(),
        Request::AllocateProducerIds(_) => new!(AllocateProducerIdsResponse { error_code }).into(),
        Request::AlterPartition(_) => new!(AlterPartitionResponse { error_code }).into(),
        Request::AssignReplicasToDirs(_) => new!(AssignReplicasToDirsResponse { error_code }).into(),
        Request::BeginQuorumEpoch(_) => new!(BeginQuorumEpochResponse { error_code }).into(),
        Request::BrokerHeartbeat(_) => new!(BrokerHeartbeatResponse { error_code }).into(),
        Request::BrokerRegistration(_) => new!(BrokerRegistrationResponse { error_code }).into(),
        Request::ControllerRegistration(_) => new!(ControllerRegistrationResponse { error_code, error_message }).into(),
        Request::DescribeAcls(_) => new!(DescribeAclsResponse { error_code, error_message }).into(),
        Request::DescribeClientQuotas(_) => new!(DescribeClientQuotasResponse { error_code, error_message, entries: None }).into(),
        Request::DescribeLogDirs(_) => new!(DescribeLogDirsResponse { error_code }).into(),
        Request::DescribeQuorum(_) => new!(DescribeQuorumResponse { error_code, error_message }).into(),
        Request::EndQuorumEpoch(_) => new!(EndQuorumEpochResponse { error_code }).into(),
        Request::EndTxn(_) => new!(EndTxnResponse { error_code }).into(),
        Request::Envelope(_) => new!(EnvelopeResponse { error_code }).into(),
        Request::FetchSnapshot(_) => new!(FetchSnapshotResponse { error_code }).into(),
        Request::Heartbeat(_) => new!(HeartbeatResponse { error_code }).into(),
        Request::InitProducerId(_) => new!(InitProducerIdResponse { error_code, producer_epoch: -1 }).into(),
        Request::JoinGroup(it) => {
            let protocol_name = (version < 7).then(Text::new);
            new!(JoinGroupResponse { error_code, protocol_name, member_id: it.member_id.clone() }).into()
        }
        Request::LeaveGroup(_) => new!(LeaveGroupResponse { error_code }).into(),
        Request::ListConfigResources(_) => new!(ListConfigResourcesResponse { error_code }).into(),
        Request::ListGroups(_) => new!(ListGroupsResponse { error_code }).into(),
        Request::ListTransactions(_) => new!(ListTransactionsResponse { error_code }).into(),
        Request::OffsetDelete(_) if error_code != ErrorCode::TopicAuthorizationFailed.code() => new!(OffsetDeleteResponse { error_code }).into(),
        Request::RemoveRaftVoter(_) => new!(RemoveRaftVoterResponse { error_code, error_message }).into(),
        Request::SaslAuthenticate(_) => new!(SaslAuthenticateResponse { error_code, error_message }).into(),
        Request::SaslHandshake(_) => new!(SaslHandshakeResponse { error_code }).into(),
        Request::SyncGroup(_) => new!(SyncGroupResponse { error_code }).into(),
        Request::UnregisterBroker(_) => new!(UnregisterBrokerResponse { error_code, error_message }).into(),
        Request::UnregisterController(_) => new!(UnregisterControllerResponse { error_code, error_message }).into(),
        Request::UpdateFeatures(_) => new!(UpdateFeaturesResponse { error_code, error_message }).into(),
        Request::UpdateRaftVoter(_) => new!(UpdateRaftVoterResponse { error_code }).into(),
        Request::Vote(_) => new!(VoteResponse { error_code }).into(),
        _ => return None,
    })
}

#[rustfmt::skip]
fn by_partition(request: &Request, version: i16, error_code: i16, message: &Option<Text>) -> Option<Response> {
    let error_message = message.clone();
    Some(match request {
        Request::Produce(it) => new!(ProduceResponse { responses: each(&it.topic_data, |topic| {
            let partition_responses = each(&topic.partition_data, |it| {
                new!(PartitionProduceResponse { index: it.index, error_code, error_message, base_offset: -1 })
            });
            new!(TopicProduceResponse { name: topic.name.clone(), topic_id: topic.topic_id, partition_responses })
        })}).into(),
        Request::Fetch(it) => new!(fetch_response::FetchResponse {
            // Consumers look for the error in the partitions. A fetch in a session may name none.
            error_code: if it.topics.is_empty() { error_code } else { 0 },
            responses: each(&it.topics, |topic| {
                let partitions = each(&topic.partitions, |it| new!(fetch_response::PartitionData {
                    partition_index: it.partition, error_code, high_watermark: -1, records: Some(Bytes::new())
                }));
                new!(fetch_response::FetchableTopicResponse { topic: topic.topic.clone(), topic_id: topic.topic_id, partitions })
            })
        }).into(),
        Request::ListOffsets(it) => new!(ListOffsetsResponse { topics: each(&it.topics, |topic| {
            let partitions = each(&topic.partitions, |it| {
                new!(ListOffsetsPartitionResponse { partition_index: it.partition_index, error_code })
            });
            new!(ListOffsetsTopicResponse { name: topic.name.clone(), partitions })
        })}).into(),
        Request::OffsetForLeaderEpoch(it) => new!(OffsetForLeaderEpochResponse { topics: each(&it.topics, |topic| {
            let partitions = each(&topic.partitions, |it| new!(EpochEndOffset { partition: it.partition, error_code }));
            new!(OffsetForLeaderTopicResult { topic: topic.topic.clone(), partitions })
        })}).into(),
        Request::DeleteRecords(it) => new!(DeleteRecordsResponse { topics: each(&it.topics, |topic| {
            let partitions = each(&topic.partitions, |it| {
                new!(DeleteRecordsPartitionResult { partition_index: it.partition_index, error_code, low_watermark: -1 })
            });
            new!(DeleteRecordsTopicResult { name: topic.name.clone(), partitions })
        })}).into(),
        Request::AlterReplicaLogDirs(it) => new!(AlterReplicaLogDirsResponse { results: each(it.dirs.iter().flat_map(|it| &it.topics), |topic| {
            let partitions = each(&topic.partitions, |it| new!(AlterReplicaLogDirPartitionResult { partition_index: *it, error_code }));
            new!(AlterReplicaLogDirTopicResult { topic_name: topic.name.clone(), partitions })
        })}).into(),
        Request::AlterPartitionReassignments(it) => new!(AlterPartitionReassignmentsResponse { error_code, error_message, responses: each(&it.topics, |topic| {
            let partitions = each(&topic.partitions, |it| {
                new!(ReassignablePartitionResponse { partition_index: it.partition_index, error_code, error_message })
            });
            new!(ReassignableTopicResponse { name: topic.name.clone(), partitions })
        })}).into(),
        Request::ListPartitionReassignments(it) => new!(ListPartitionReassignmentsResponse { error_code, error_message, topics: each(it.topics.iter().flatten(), |topic| {
            let partitions = each(&topic.partition_indexes, |it| new!(OngoingPartitionReassignment { partition_index: *it }));
            new!(OngoingTopicReassignment { name: topic.name.clone(), partitions })
        })}).into(),
        Request::ElectLeaders(it) => new!(ElectLeadersResponse {
            // Version 0 has no code for the whole request.
            error_code: if version == 0 { 0 } else { error_code },
            replica_election_results: each(it.topic_partitions.iter().flatten(), |topic| {
                let partition_result = each(&topic.partitions, |it| new!(PartitionResult { partition_id: *it, error_code, error_message }));
                new!(ReplicaElectionResult { topic: topic.topic.clone(), partition_result })
            })
        }).into(),
        Request::OffsetCommit(it) => new!(OffsetCommitResponse { topics: each(&it.topics, |topic| {
            let partitions = each(&topic.partitions, |it| {
                new!(OffsetCommitResponsePartition { partition_index: it.partition_index, error_code })
            });
            new!(OffsetCommitResponseTopic { name: topic.name.clone(), topic_id: topic.topic_id, partitions })
        })}).into(),
        Request::OffsetDelete(it) => new!(OffsetDeleteResponse { topics: each(&it.topics, |topic| {
            let partitions = each(&topic.partitions, |it| {
                new!(OffsetDeleteResponsePartition { partition_index: it.partition_index, error_code })
            });
            new!(OffsetDeleteResponseTopic { name: topic.name.clone(), partitions })
        })}).into(),
        Request::TxnOffsetCommit(it) => new!(TxnOffsetCommitResponse { topics: each(&it.topics, |topic| {
            let partitions = each(&topic.partitions, |it| {
                new!(TxnOffsetCommitResponsePartition { partition_index: it.partition_index, error_code })
            });
            new!(TxnOffsetCommitResponseTopic { name: topic.name.clone(), topic_id: topic.topic_id, partitions })
        })}).into(),
        Request::AddPartitionsToTxn(_) if version >= 4 && error_code == ErrorCode::ClusterAuthorizationFailed.code() => {
            new!(AddPartitionsToTxnResponse { error_code }).into()
        }
        Request::AddPartitionsToTxn(it) => {
            let results = |topics: &[AddPartitionsToTxnTopic]| each(topics, |topic| {
                let results_by_partition = each(&topic.partitions, |it| {
                    new!(AddPartitionsToTxnPartitionResult { partition_index: *it, partition_error_code: error_code })
                });
                new!(AddPartitionsToTxnTopicResult { name: topic.name.clone(), results_by_partition })
            });
            let results_by_transaction = each(&it.transactions, |it| {
                new!(AddPartitionsToTxnResult { transactional_id: it.transactional_id.clone(), topic_results: results(&it.topics) })
            });
            new!(AddPartitionsToTxnResponse { results_by_transaction, results_by_topic_v3_and_below: results(&it.v3_and_below_topics) }).into()
        }
        Request::WriteTxnMarkers(it) => new!(WriteTxnMarkersResponse { markers: each(&it.markers, |marker| {
            new!(WritableTxnMarkerResult { producer_id: marker.producer_id, topics: each(&marker.topics, |topic| {
                let partitions = each(&topic.partition_indexes, |it| new!(WritableTxnMarkerPartitionResult { partition_index: *it, error_code }));
                new!(WritableTxnMarkerTopicResult { name: topic.name.clone(), partitions })
            })})
        })}).into(),
        Request::DescribeProducers(it) => new!(describe_producers_response::DescribeProducersResponse { topics: each(&it.topics, |topic| {
            let partitions = each(&topic.partition_indexes, |it| {
                new!(describe_producers_response::PartitionResponse { partition_index: *it, error_code, error_message })
            });
            new!(describe_producers_response::TopicResponse { name: topic.name.clone(), partitions })
        })}).into(),
        // Version 1 has no code for the whole group.
        Request::OffsetFetch(it) if version < 2 => new!(OffsetFetchResponse { error_code, topics: each(it.topics.iter().flatten(), |topic| {
            let partitions = each(&topic.partition_indexes, |it| new!(OffsetFetchResponsePartition {
                partition_index: *it, error_code, committed_offset: -1, metadata: Some(Text::new())
            }));
            new!(OffsetFetchResponseTopic { name: topic.name.clone(), partitions })
        })}).into(),
        _ => return None,
    })
}

#[rustfmt::skip]
fn by_name(request: &Request, version: i16, error_code: i16, message: &Option<Text>) -> Option<Response> {
    let error_message = message.clone();
    Some(match request {
        Request::CreateTopics(it) => new!(CreateTopicsResponse {
            topics: each(&it.topics, |it| new!(CreatableTopicResult { name: it.name.clone(), error_code, error_message }))
        }).into(),
        Request::CreatePartitions(it) => new!(CreatePartitionsResponse {
            results: each(&it.topics, |it| new!(CreatePartitionsTopicResult { name: it.name.clone(), error_code, error_message }))
        }).into(),
        Request::DeleteTopics(it) => {
            let named = it.topic_names.iter().map(|name| (Some(name.clone()), Uuid::ZERO));
            let topics = named.chain(it.topics.iter().map(|it| (it.name.clone(), it.topic_id)));
            let responses = each(topics, |(name, topic_id)| new!(DeletableTopicResult { name, topic_id, error_code, error_message }));
            new!(DeleteTopicsResponse { responses }).into()
        }
        Request::DescribeConfigs(it) => new!(DescribeConfigsResponse { results: each(&it.resources, |it| new!(DescribeConfigsResult {
            resource_type: it.resource_type, resource_name: it.resource_name.clone(), error_code, error_message
        }))}).into(),
        Request::AlterConfigs(it) => new!(replaced_configs::AlterConfigsResponse { responses: each(&it.resources, |it| {
            new!(replaced_configs::AlterConfigsResourceResponse {
                resource_type: it.resource_type, resource_name: it.resource_name.clone(), error_code, error_message
            })
        })}).into(),
        Request::IncrementalAlterConfigs(it) => new!(IncrementalAlterConfigsResponse { responses: each(&it.resources, |it| {
            new!(AlterConfigsResourceResponse {
                resource_type: it.resource_type, resource_name: it.resource_name.clone(), error_code, error_message
            })
        })}).into(),
        Request::CreateAcls(it) => new!(CreateAclsResponse {
            results: each(&it.creations, |_| new!(AclCreationResult { error_code, error_message }))
        }).into(),
        Request::DeleteAcls(it) => new!(DeleteAclsResponse {
            filter_results: each(&it.filters, |_| new!(DeleteAclsFilterResult { error_code, error_message }))
        }).into(),
        Request::AlterUserScramCredentials(it) => {
            let users = BTreeSet::from_iter(it.deletions.iter().map(|it| &it.name).chain(it.upsertions.iter().map(|it| &it.name)));
            let results = each(users, |user| new!(AlterUserScramCredentialsResult { user: user.clone(), error_code, error_message }));
            new!(AlterUserScramCredentialsResponse { results }).into()
        }
        Request::DescribeUserScramCredentials(it) => new!(DescribeUserScramCredentialsResponse { error_code, error_message,
            results: each(it.users.iter().flatten(), |_| new!(DescribeUserScramCredentialsResult { error_code, error_message }))
        }).into(),
        Request::AlterClientQuotas(it) => new!(altered_quotas::AlterClientQuotasResponse { entries: each(&it.entries, |entry| {
            let entity = each(&entry.entity, |it| {
                new!(altered_quotas::EntityData { entity_type: it.entity_type.clone(), entity_name: it.entity_name.clone() })
            });
            new!(altered_quotas::EntryData { error_code, error_message, entity })
        })}).into(),
        Request::DescribeGroups(it) => new!(DescribeGroupsResponse {
            groups: each(&it.groups, |it| new!(DescribedGroup { group_id: it.clone(), error_code }))
        }).into(),
        Request::DeleteGroups(it) => new!(DeleteGroupsResponse {
            results: each(&it.groups_names, |it| new!(DeletableGroupResult { group_id: it.clone(), error_code }))
        }).into(),
        Request::DescribeTransactions(it) => new!(DescribeTransactionsResponse {
            transaction_states: each(&it.transactional_ids, |it| new!(TransactionState { transactional_id: it.clone(), error_code }))
        }).into(),
        Request::OffsetFetch(_) if version < 8 => new!(OffsetFetchResponse { error_code }).into(),
        Request::OffsetFetch(it) => new!(OffsetFetchResponse {
            groups: each(&it.groups, |it| new!(OffsetFetchResponseGroup { group_id: it.group_id.clone(), error_code }))
        }).into(),
        Request::FindCoordinator(_) if version < 4 => {
            new!(FindCoordinatorResponse { error_code, error_message, node_id: -1, port: -1 }).into()
        }
        Request::FindCoordinator(it) => new!(FindCoordinatorResponse { coordinators: each(&it.coordinator_keys, |it| {
            new!(Coordinator { key: it.clone(), error_code, error_message, node_id: -1, port: -1 })
        })}).into(),
        _ => return None,
    })
}

#[rustfmt::skip]
fn of_modern_groups(request: &Request, error_code: i16, message: &Option<Text>) -> Option<Response> {
    use messages::{
        alter_share_group_offsets_response::*, consumer_group_describe_response as consumer_groups, delete_share_group_offsets_response::*,
        describe_share_group_offsets_response::*, share_group_describe_response as share_groups,
    };
    let (error_message, is_about_topics) = (message.clone(), error_code == ErrorCode::TopicAuthorizationFailed.code());
    macro_rules! whole {
        ($module:ident::$response:ident) => { new!(messages::$module::$response { error_code, error_message }).into() };
    }
    macro_rules! state {
        ($request:ident, $module:ident::$response:ident, $result:ident) => {
            new!(messages::$module::$response { results: each(&$request.topics, |topic| {
                let partitions = each(&topic.partitions, |it| new!(messages::$module::PartitionResult { partition: it.partition, error_code, error_message }));
                new!(messages::$module::$result { topic_id: topic.topic_id, partitions })
            })}).into()
        };
    }
    Some(match request {
        Request::ConsumerGroupHeartbeat(_) => whole!(consumer_group_heartbeat_response::ConsumerGroupHeartbeatResponse),
        Request::ShareGroupHeartbeat(_) => whole!(share_group_heartbeat_response::ShareGroupHeartbeatResponse),
        Request::ShareFetch(_) => whole!(share_fetch_response::ShareFetchResponse),
        Request::ShareAcknowledge(_) => whole!(share_acknowledge_response::ShareAcknowledgeResponse),
        Request::ConsumerGroupDescribe(it) => new!(consumer_groups::ConsumerGroupDescribeResponse {
            groups: each(&it.group_ids, |it| new!(consumer_groups::DescribedGroup { group_id: it.clone(), error_code, error_message }))
        }).into(),
        Request::ShareGroupDescribe(it) => new!(share_groups::ShareGroupDescribeResponse {
            groups: each(&it.group_ids, |it| new!(share_groups::DescribedGroup { group_id: it.clone(), error_code, error_message }))
        }).into(),
        Request::DescribeShareGroupOffsets(it) => new!(DescribeShareGroupOffsetsResponse {
            groups: each(&it.groups, |it| new!(DescribeShareGroupOffsetsResponseGroup { group_id: it.group_id.clone(), error_code, error_message }))
        }).into(),
        Request::AlterShareGroupOffsets(it) if is_about_topics => new!(AlterShareGroupOffsetsResponse { responses: each(&it.topics, |topic| {
            let partitions = each(&topic.partitions, |it| {
                new!(AlterShareGroupOffsetsResponsePartition { partition_index: it.partition_index, error_code, error_message })
            });
            new!(AlterShareGroupOffsetsResponseTopic { topic_name: topic.topic_name.clone(), partitions })
        })}).into(),
        Request::AlterShareGroupOffsets(_) => new!(AlterShareGroupOffsetsResponse { error_code, error_message }).into(),
        Request::DeleteShareGroupOffsets(it) if is_about_topics => new!(DeleteShareGroupOffsetsResponse {
            responses: each(&it.topics, |it| new!(DeleteShareGroupOffsetsResponseTopic { topic_name: it.topic_name.clone(), error_code, error_message }))
        }).into(),
        Request::DeleteShareGroupOffsets(_) => new!(DeleteShareGroupOffsetsResponse { error_code, error_message }).into(),
        Request::InitializeShareGroupState(it) => state!(it, initialize_share_group_state_response::InitializeShareGroupStateResponse, InitializeStateResult),
        Request::ReadShareGroupState(it) => state!(it, read_share_group_state_response::ReadShareGroupStateResponse, ReadStateResult),
        Request::WriteShareGroupState(it) => state!(it, write_share_group_state_response::WriteShareGroupStateResponse, WriteStateResult),
        Request::DeleteShareGroupState(it) => state!(it, delete_share_group_state_response::DeleteShareGroupStateResponse, DeleteStateResult),
        Request::ReadShareGroupStateSummary(it) => {
            state!(it, read_share_group_state_summary_response::ReadShareGroupStateSummaryResponse, ReadStateSummaryResult)
        }
        _ => return None,
    })
}

fn each<I: IntoIterator, T>(items: I, entry: impl FnMut(I::Item) -> T) -> Vec<T> {
    items.into_iter().map(entry).collect()
}
