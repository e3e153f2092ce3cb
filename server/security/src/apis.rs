//! The access rule of each Kafka API. A request is refused as a whole if the caller lacks one of the rights in its row.

use model::{ErrorCode, Uuid};
use protocol::{ApiKey, Request, Response, Text};

use crate::authorizer::Operation::{self, *};
use crate::authorizer::Resource::{self, Cluster, Group, Topic, TransactionalId};
use crate::authorizer::{Authorizer, Denial};
use crate::caller::CallContext;

/// The resource types of DescribeConfigs, and the key type of FindCoordinator.
const TOPIC_CONFIG: i8 = 2;
const GROUP_CONFIG: i8 = 32;
const TRANSACTION_KEY: i8 = 1;
/// Only the nodes fetch `__cluster_metadata`.
const METADATA_TOPIC_ID: Uuid = Uuid::from_bytes(1u128.to_be_bytes());
const CONSUMER_REPLICA_ID: i32 = -1;

/// Finds the name of a topic by its id.
pub type TopicNames<'a> = &'a dyn Fn(Uuid) -> Option<String>;

/// Collects the rights that a request needs.
struct Needs<'a> {
    check: &'a mut dyn FnMut(Operation, Resource<'_>),
    names: TopicNames<'a>,
    has_unknown_id: bool,
}

/// `None` for an API without a rule.
#[rustfmt::skip]
fn rule(request: &Request, version: i16, needs: &mut Needs<'_>) -> Option<()> {
    match request {
        // These tell only what a client needs in order to connect.
        Request::ApiVersions(_) | Request::DescribeCluster(_) => {}
        // Their handlers judge each topic, and `Authorizer::filter` each group and transactional id.
        Request::Metadata(_) | Request::DescribeTopicPartitions(_) | Request::ListGroups(_) | Request::ListTransactions(_) => {}

        Request::Produce(it) => {
            it.transactional_id.iter().for_each(|id| needs.right(Write, TransactionalId(id)));
            it.topic_data.iter().for_each(|it| needs.topic(Write, &it.name, it.topic_id));
        }
        Request::Fetch(it) if [it.replica_id, it.replica_state.replica_id] != [CONSUMER_REPLICA_ID; 2]
            || it.topics.iter().any(|it| it.topic_id == METADATA_TOPIC_ID) => needs.right(ClusterAction, Cluster),
        Request::Fetch(it) => it.topics.iter().for_each(|it| needs.topic(Read, &it.topic, it.topic_id)),
        Request::ListOffsets(it) => it.topics.iter().for_each(|it| needs.right(Describe, Topic(&it.name))),
        Request::OffsetForLeaderEpoch(it) => it.topics.iter().for_each(|it| needs.right(Describe, Topic(&it.topic))),
        Request::DeleteRecords(it) => it.topics.iter().for_each(|it| needs.right(Delete, Topic(&it.name))),
        Request::InitProducerId(it) => match &it.transactional_id {
            Some(id) => needs.right(Write, TransactionalId(id)),
            None => needs.right(IdempotentWrite, Cluster),
        },

        Request::AddPartitionsToTxn(it) if version < 4 => {
            needs.right(Write, TransactionalId(&it.v3_and_below_transactional_id));
            it.v3_and_below_topics.iter().for_each(|it| needs.right(Write, Topic(&it.name)));
        }
        Request::AddPartitionsToTxn(_) | Request::WriteTxnMarkers(_) => needs.right(ClusterAction, Cluster),
        Request::AddOffsetsToTxn(it) => {
            needs.right(Write, TransactionalId(&it.transactional_id));
            needs.right(Read, Group(&it.group_id));
        }
        Request::TxnOffsetCommit(it) => {
            needs.right(Write, TransactionalId(&it.transactional_id));
            needs.right(Read, Group(&it.group_id));
            it.topics.iter().for_each(|it| needs.topic(Read, &it.name, it.topic_id));
        }
        Request::EndTxn(it) => needs.right(Write, TransactionalId(&it.transactional_id)),
        Request::DescribeProducers(it) => it.topics.iter().for_each(|it| needs.right(Read, Topic(&it.name))),
        Request::DescribeTransactions(it) => it.transactional_ids.iter().for_each(|id| needs.right(Describe, TransactionalId(id))),

        Request::CreateTopics(it) => it.topics.iter().for_each(|it| needs.right(Create, Topic(&it.name))),
        Request::CreatePartitions(it) => it.topics.iter().for_each(|it| needs.right(Alter, Topic(&it.name))),
        Request::DeleteTopics(it) => {
            it.topic_names.iter().for_each(|name| needs.right(Delete, Topic(name)));
            it.topics.iter().for_each(|it| needs.topic(Delete, it.name.as_deref().unwrap_or_default(), it.topic_id));
        }
        Request::DescribeConfigs(it) => it.resources.iter().for_each(|it| needs.config(DescribeConfigs, it.resource_type, &it.resource_name)),
        Request::IncrementalAlterConfigs(it) => it.resources.iter().for_each(|it| needs.config(AlterConfigs, it.resource_type, &it.resource_name)),

        Request::FindCoordinator(it) => {
            for key in it.coordinator_keys.iter().chain((version < 4).then_some(&it.key)) {
                needs.right(Describe, if it.key_type == TRANSACTION_KEY { TransactionalId(key) } else { Group(key) });
            }
        }
        Request::JoinGroup(it) => needs.right(Read, Group(&it.group_id)),
        Request::SyncGroup(it) => needs.right(Read, Group(&it.group_id)),
        Request::Heartbeat(it) => needs.right(Read, Group(&it.group_id)),
        Request::LeaveGroup(it) => needs.right(Read, Group(&it.group_id)),
        Request::OffsetCommit(it) => {
            needs.right(Read, Group(&it.group_id));
            it.topics.iter().for_each(|it| needs.topic(Read, &it.name, it.topic_id));
        }
        // `Authorizer::filter` judges the topics.
        Request::OffsetFetch(it) => {
            let groups = it.groups.iter().map(|it| &it.group_id).chain((version < 8).then_some(&it.group_id));
            groups.for_each(|id| needs.right(Describe, Group(id)));
        }
        Request::OffsetDelete(it) => {
            needs.right(Delete, Group(&it.group_id));
            it.topics.iter().for_each(|it| needs.right(Read, Topic(&it.name)));
        }
        Request::DescribeGroups(it) => it.groups.iter().for_each(|id| needs.right(Describe, Group(id))),
        Request::ConsumerGroupDescribe(it) => it.group_ids.iter().for_each(|id| needs.right(Describe, Group(id))),
        Request::DeleteGroups(it) => it.groups_names.iter().for_each(|id| needs.right(Delete, Group(id))),

        Request::DescribeLogDirs(_) | Request::DescribeQuorum(_) | Request::ListPartitionReassignments(_) => needs.right(Describe, Cluster),
        Request::AlterReplicaLogDirs(_) | Request::AlterPartitionReassignments(_) | Request::ElectLeaders(_)
        | Request::UpdateFeatures(_) | Request::UnregisterBroker(_) | Request::AddRaftVoter(_) | Request::RemoveRaftVoter(_) => needs.right(Alter, Cluster),
        // The request inside an envelope is then judged for the client that made it.
        Request::Envelope(_) | Request::BrokerRegistration(_) | Request::BrokerHeartbeat(_) | Request::ControllerRegistration(_)
        | Request::AllocateProducerIds(_) | Request::AlterPartition(_) | Request::AssignReplicasToDirs(_) | Request::Vote(_)
        | Request::BeginQuorumEpoch(_) | Request::EndQuorumEpoch(_) | Request::FetchSnapshot(_) | Request::UpdateRaftVoter(_) => {
            needs.right(ClusterAction, Cluster);
        }
        _ => return None,
    }
    Some(())
}

/// Whether the table has a row for the request's API. A node serves no other.
#[must_use]
pub fn has_rule(request: &Request) -> bool {
    rule(
        request,
        0,
        &mut Needs {
            check: &mut |_, _| {},
            names: &|_| None,
            has_unknown_id: false,
        },
    )
    .is_some()
}

impl Needs<'_> {
    fn right(&mut self, operation: Operation, resource: Resource<'_>) {
        (self.check)(operation, resource);
    }

    /// A request that has both a name and an id needs the right for both.
    fn topic(&mut self, operation: Operation, name: &str, id: Uuid) {
        if !name.is_empty() || id.is_zero() {
            self.right(operation, Topic(name));
        }
        match (!id.is_zero()).then(|| (self.names)(id)) {
            Some(Some(name)) => self.right(operation, Topic(&name)),
            // The topic could appear before the handler looks it up.
            Some(None) => self.has_unknown_id = true,
            None => {}
        }
    }

    fn config(&mut self, operation: Operation, resource_type: i8, name: &str) {
        let resource = match resource_type {
            TOPIC_CONFIG => Topic(name),
            GROUP_CONFIG => Group(name),
            _ => Cluster,
        };
        self.right(operation, resource);
    }
}

impl Authorizer {
    /// # Errors
    /// With the first right that the caller lacks.
    pub fn check_request(
        &self,
        caller: &CallContext,
        request: &Request,
        version: i16,
        names: TopicNames<'_>,
    ) -> Result<(), Denial> {
        if self.allows_all(caller) {
            return Ok(());
        }
        let mut verdict = Ok(());
        let check = &mut |operation, resource: Resource<'_>| {
            if verdict.is_ok() {
                verdict = self.check(caller, operation, resource);
            }
        };
        let mut needs = Needs {
            check,
            names,
            has_unknown_id: false,
        };
        let (code, reason) = match rule(request, version, &mut needs) {
            None => (ErrorCode::ClusterAuthorizationFailed, "the API has no access rule"),
            Some(()) if needs.has_unknown_id => (ErrorCode::UnknownTopicId, "no topic has this id"),
            Some(()) => return verdict.map_err(|it| as_for_consumers(request.api_key(), it)),
        };
        verdict.and(Err(Denial {
            code,
            reason: reason.to_owned(),
        }))
    }

    /// Removes the groups, transactional ids and topics that the caller may not describe.
    pub fn filter(&self, caller: &CallContext, response: &mut Response, names: TopicNames<'_>) {
        let shows = |name: &Text, id: Uuid| match name.is_empty() {
            true => names(id).is_some_and(|name| self.allows(caller, Describe, Topic(&name))),
            false => self.allows(caller, Describe, Topic(name)),
        };
        match response {
            _ if self.allows_all(caller) => {}
            Response::ListGroups(it) if !self.allows(caller, Describe, Cluster) => {
                it.groups
                    .retain(|it| self.allows(caller, Describe, Group(&it.group_id)));
            }
            Response::ListTransactions(it) => {
                it.transaction_states
                    .retain(|it| self.allows(caller, Describe, TransactionalId(&it.transactional_id)));
            }
            Response::DescribeTransactions(it) => {
                it.transaction_states
                    .iter_mut()
                    .for_each(|it| it.topics.retain(|it| shows(&it.topic, Uuid::ZERO)));
            }
            Response::OffsetFetch(it) => {
                it.topics.retain(|it| shows(&it.name, Uuid::ZERO));
                it.groups
                    .iter_mut()
                    .for_each(|it| it.topics.retain(|it| shows(&it.name, it.topic_id)));
            }
            _ => {}
        }
    }
}

/// Kafka refuses a follower's fetch with the same code as a consumer's.
fn as_for_consumers(api_key: ApiKey, denial: Denial) -> Denial {
    match api_key {
        ApiKey::Fetch => Denial {
            code: ErrorCode::TopicAuthorizationFailed,
            ..denial
        },
        _ => denial,
    }
}
