//! The access rule of each Kafka API. A request passes as a whole if the caller has all rights in its row. Otherwise `partial` judges
//! each of its entries.

use std::collections::BTreeSet;

use model::{ErrorCode, Uuid};
use protocol::messages::produce_request::ProduceRequest;
use protocol::share::is_sessionless;
use protocol::{ApiKey, Request, Response, Text};

use crate::authorizer::Operation::{self, *};
use crate::authorizer::Resource::{self, Cluster, Group, Topic, TransactionalId};
use crate::authorizer::{Authorizer, Denial};
use crate::caller::CallContext;
use crate::standard_policy::is_reserved;

/// The resource types of DescribeConfigs, and the key type of FindCoordinator.
const TOPIC_CONFIG: i8 = 2;
const GROUP_CONFIG: i8 = 32;
const TRANSACTION_KEY: i8 = 1;
const SHARE_KEY: i8 = 2;
/// Only the nodes fetch `__cluster_metadata`.
const METADATA_TOPIC_ID: Uuid = Uuid::from_bytes(1u128.to_be_bytes());
const CONSUMER_REPLICA_ID: i32 = -1;
const RESTORE_FROM_KEY: &str = "millstream.restore.from";
const DEAD_LETTER_TOPIC_KEY: &str = "errors.deadletterqueue.topic.name";
const DEAD_LETTER_COPY_KEY: &str = "errors.deadletterqueue.copy.record.enable";

/// Finds the name of a topic by its id.
pub type TopicNames<'a> = &'a dyn Fn(Uuid) -> Option<String>;

/// Checks the rights that a request needs, and keeps the first that is missing.
struct Needs<'a> {
    authorizer: &'a Authorizer,
    caller: &'a CallContext,
    names: TopicNames<'a>,
    verdict: Result<(), Denial>,
    has_unknown_id: bool,
}

/// `None` for an API without a rule.
#[rustfmt::skip]
fn rule(request: &Request, version: i16, needs: &mut Needs<'_>) -> Option<()> {
    match request {
        // These tell only what a client needs in order to connect.
        Request::ApiVersions(_) | Request::DescribeCluster(_) | Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => {}
        // Their handlers judge each topic, and `Authorizer::filter` each group and transactional id.
        Request::Metadata(_) | Request::DescribeTopicPartitions(_) | Request::ListGroups(_) | Request::ListTransactions(_) => {}

        Request::Produce(it) => needs.produce(it),
        Request::Fetch(it) if [it.replica_id, it.replica_state.replica_id] != [CONSUMER_REPLICA_ID; 2]
            || it.topics.iter().any(|it| it.topic_id == METADATA_TOPIC_ID) => needs.right(ClusterAction, Cluster),
        Request::Fetch(it) => it.topics.iter().for_each(|it| needs.topic(Read, &it.topic, it.topic_id)),
        Request::ListOffsets(it) => it.topics.iter().for_each(|it| needs.right(Describe, Topic(&it.name))),
        Request::OffsetForLeaderEpoch(_) if needs.has(ClusterAction, Cluster) => {}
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
        Request::AddPartitionsToTxn(_) => needs.right(ClusterAction, Cluster),
        Request::WriteTxnMarkers(_) if needs.has(ClusterAction, Cluster) => {}
        Request::WriteTxnMarkers(_) => needs.right(Alter, Cluster),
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

        Request::CreateTopics(it) => for topic in &it.topics {
            needs.right(Create, Topic(&topic.name));
            // The new topic can get the records of any other.
            if topic.configs.iter().any(|config| &*config.name == RESTORE_FROM_KEY) {
                needs.right(Alter, Cluster);
            }
        },
        Request::CreatePartitions(it) => it.topics.iter().for_each(|it| needs.right(Alter, Topic(&it.name))),
        Request::DeleteTopics(it) => {
            it.topic_names.iter().for_each(|name| needs.deletion(name, Uuid::ZERO));
            it.topics.iter().for_each(|it| needs.deletion(it.name.as_deref().unwrap_or_default(), it.topic_id));
        }
        Request::DescribeConfigs(it) => it.resources.iter().for_each(|it| needs.right(DescribeConfigs, config_resource(it.resource_type, &it.resource_name))),
        Request::IncrementalAlterConfigs(it) => for it in &it.resources {
            needs.alteration(config_resource(it.resource_type, &it.resource_name), it.configs.iter().map(|it| (&*it.name, it.value.as_deref())));
        },
        Request::AlterConfigs(it) => for it in &it.resources {
            needs.alteration(config_resource(it.resource_type, &it.resource_name), it.configs.iter().map(|it| (&*it.name, it.value.as_deref())));
        },

        Request::FindCoordinator(it) if it.key_type == SHARE_KEY => needs.right(ClusterAction, Cluster),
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
        // A pattern matches only the topics that its caller may describe.
        Request::ConsumerGroupHeartbeat(it) => needs.subscription(&it.group_id, it.subscribed_topic_names.as_deref()),

        Request::ShareGroupHeartbeat(it) => needs.subscription(&it.group_id, it.subscribed_topic_names.as_deref()),
        Request::ShareGroupDescribe(it) => it.group_ids.iter().for_each(|id| needs.right(Describe, Group(id))),
        // A request names only some topics of its session, so the handler judges those of a session.
        Request::ShareFetch(it) => {
            needs.right(Read, Group(it.group_id.as_deref().unwrap_or_default()));
            it.topics.iter().filter(|_| is_sessionless(&it.unknown_tagged_fields)).for_each(|it| needs.topic(Read, "", it.topic_id));
        }
        Request::ShareAcknowledge(it) => {
            needs.right(Read, Group(it.group_id.as_deref().unwrap_or_default()));
            it.topics.iter().filter(|_| is_sessionless(&it.unknown_tagged_fields)).for_each(|it| needs.topic(Read, "", it.topic_id));
        }
        // `Authorizer::filter` judges the topics.
        Request::DescribeShareGroupOffsets(it) => it.groups.iter().for_each(|it| needs.right(Describe, Group(&it.group_id))),
        Request::AlterShareGroupOffsets(it) => {
            needs.right(Read, Group(&it.group_id));
            it.topics.iter().for_each(|it| needs.right(Read, Topic(&it.topic_name)));
        }
        Request::DeleteShareGroupOffsets(it) => {
            needs.right(Delete, Group(&it.group_id));
            it.topics.iter().for_each(|it| needs.right(Read, Topic(&it.topic_name)));
        }
        Request::InitializeShareGroupState(_) | Request::ReadShareGroupState(_) | Request::WriteShareGroupState(_)
        | Request::DeleteShareGroupState(_) | Request::ReadShareGroupStateSummary(_) => needs.right(ClusterAction, Cluster),

        Request::DescribeAcls(_) | Request::DescribeUserScramCredentials(_) => needs.right(Describe, Cluster),
        Request::CreateAcls(_) | Request::DeleteAcls(_) | Request::AlterUserScramCredentials(_) => needs.right(Alter, Cluster),
        Request::DescribeClientQuotas(_) | Request::ListConfigResources(_) => needs.right(DescribeConfigs, Cluster),
        Request::AlterClientQuotas(_) => needs.right(AlterConfigs, Cluster),

        Request::DescribeLogDirs(_) | Request::DescribeQuorum(_) | Request::ListPartitionReassignments(_) => needs.right(Describe, Cluster),
        Request::AlterReplicaLogDirs(_) | Request::AlterPartitionReassignments(_) | Request::ElectLeaders(_)
        | Request::UpdateFeatures(_) | Request::UnregisterBroker(_) | Request::UnregisterController(_)
        | Request::AddRaftVoter(_) | Request::RemoveRaftVoter(_) => needs.right(Alter, Cluster),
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
    let caller = CallContext::anonymous();
    rule(request, 0, &mut Needs::new(&Authorizer::OPEN, &caller, &|_| None)).is_some()
}

impl<'a> Needs<'a> {
    fn new(authorizer: &'a Authorizer, caller: &'a CallContext, names: TopicNames<'a>) -> Self {
        Needs {
            authorizer,
            caller,
            names,
            verdict: Ok(()),
            has_unknown_id: false,
        }
    }

    fn has(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.authorizer.grants(self.caller, operation, resource)
    }

    fn right(&mut self, operation: Operation, resource: Resource<'_>) {
        if self.verdict.is_ok() {
            self.verdict = self.authorizer.check(self.caller, operation, resource);
        }
    }

    fn produce(&mut self, request: &ProduceRequest) {
        request
            .transactional_id
            .iter()
            .for_each(|id| self.right(Write, TransactionalId(id)));
        request
            .topic_data
            .iter()
            .for_each(|it| self.topic(Write, &it.name, it.topic_id));
    }

    /// A broker writes dead letters with its own rights, from any topic that the group reads. A right to the group alone must not direct them.
    fn alteration<'b>(&mut self, resource: Resource<'_>, values: impl Iterator<Item = (&'b str, Option<&'b str>)>) {
        self.right(AlterConfigs, resource);
        for (key, value) in values.filter(|_| matches!(resource, Group(_))) {
            match (key, value.unwrap_or_default().trim()) {
                (_, "") | (DEAD_LETTER_COPY_KEY, "false") => {}
                (DEAD_LETTER_COPY_KEY, _) => self.right(AlterConfigs, Cluster),
                (DEAD_LETTER_TOPIC_KEY, topic) => {
                    self.right(AlterConfigs, Cluster);
                    self.right(Write, Topic(topic));
                }
                _ => {}
            }
        }
    }

    fn subscription(&mut self, group_id: &str, topics: Option<&[Text]>) {
        self.right(Read, Group(group_id));
        topics
            .into_iter()
            .flatten()
            .for_each(|it| self.right(Describe, Topic(it)));
    }

    /// A request that has both a name and an id needs the right for both.
    fn topic(&mut self, operation: Operation, name: &str, id: Uuid) {
        if !name.is_empty() || id.is_zero() {
            self.right(operation, Topic(name));
        }
        match (!id.is_zero()).then(|| (self.names)(id)) {
            // The reason must not reveal the name of a topic that the caller knows only by its id.
            Some(Some(name))
                if self.verdict.is_ok() && self.authorizer.check(self.caller, operation, Topic(&name)).is_err() =>
            {
                let shown = if self.has(Describe, Topic(&name)) {
                    name
                } else {
                    id.to_string()
                };
                self.verdict = Err(Denial {
                    code: ErrorCode::TopicAuthorizationFailed,
                    reason: format!(
                        "{} lacks the right {operation:?} on topic {shown}",
                        self.caller.principal
                    ),
                });
            }
            // The topic could appear before the handler looks it up.
            Some(None) => self.has_unknown_id = true,
            _ => {}
        }
    }

    /// As in Kafka, Delete on the cluster also deletes topics. Without it, deleting by name also needs Describe.
    fn deletion(&mut self, name: &str, id: Uuid) {
        let is_ordinary = |name: &str| !is_reserved(Delete, Topic(name));
        let is_covered = is_ordinary(name) && (id.is_zero() || (self.names)(id).is_some_and(|it| is_ordinary(&it)));
        if !(is_covered && self.has(Delete, Cluster)) {
            self.topic(Delete, name, id);
            if !name.is_empty() {
                self.right(Describe, Topic(name));
            }
        }
    }
}

pub(crate) fn config_resource(resource_type: i8, name: &str) -> Resource<'_> {
    match resource_type {
        TOPIC_CONFIG => Topic(name),
        GROUP_CONFIG => Group(name),
        _ => Cluster,
    }
}

impl Authorizer {
    /// Like [`Authorizer::check_request`], without a copy of the request.
    #[must_use]
    pub fn allows_produce(&self, caller: &CallContext, request: &ProduceRequest, names: TopicNames<'_>) -> bool {
        if self.allows_all(caller) {
            return true;
        }
        let mut needs = Needs::new(self, caller, names);
        needs.produce(request);
        needs.verdict.is_ok() && !needs.has_unknown_id
    }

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
        let mut needs = Needs::new(self, caller, names);
        let (code, reason) = match rule(request, version, &mut needs) {
            None => (ErrorCode::ClusterAuthorizationFailed, "the API has no access rule"),
            Some(()) if needs.has_unknown_id => (ErrorCode::UnknownTopicId, "no topic has this id"),
            Some(()) => return needs.verdict.map_err(|it| as_for_consumers(request.api_key(), it)),
        };
        needs.verdict.and(Err(Denial {
            code,
            reason: reason.to_owned(),
        }))
    }

    /// Replaces the offsets of the topics that an OffsetFetch request names and its caller may not describe. Call it before
    /// [`Authorizer::filter`], which would remove them.
    pub fn refuse_named_offsets(
        &self,
        caller: &CallContext,
        request: &Request,
        response: &mut Response,
        names: TopicNames<'_>,
    ) {
        let (Request::OffsetFetch(request), Response::OffsetFetch(response)) = (request, response) else {
            return;
        };
        if self.allows_all(caller) {
            return;
        }
        let is_hidden = |name: &Text, id: Uuid| match name.is_empty() {
            true => names(id).is_some_and(|name| self.check(caller, Describe, Topic(&name)).is_err()),
            false => self.check(caller, Describe, Topic(name)).is_err(),
        };
        macro_rules! refuse {
            ($topic:expr) => {
                for it in &mut $topic.partitions {
                    (it.error_code, it.metadata) = (ErrorCode::TopicAuthorizationFailed.code(), Some(Text::new()));
                    (it.committed_offset, it.committed_leader_epoch) = (-1, -1);
                }
            };
        }
        let topics = response.topics.iter_mut().filter(|_| request.topics.is_some());
        topics
            .filter(|it| is_hidden(&it.name, Uuid::ZERO))
            .for_each(|it| refuse!(it));
        // A group that is also asked for all its topics would show the names of hidden ones.
        let unnamed = BTreeSet::from_iter(
            request
                .groups
                .iter()
                .filter(|it| it.topics.is_none())
                .map(|it| &it.group_id),
        );
        for group in response.groups.iter_mut().filter(|it| !unnamed.contains(&it.group_id)) {
            let topics = group.topics.iter_mut();
            topics
                .filter(|it| is_hidden(&it.name, it.topic_id))
                .for_each(|it| refuse!(it));
        }
    }

    /// Removes the groups, transactional ids, topics and configurations that the caller may not describe.
    pub fn filter(&self, caller: &CallContext, response: &mut Response, names: TopicNames<'_>) {
        let shows = |name: &Text, id: Uuid| match name.is_empty() {
            true => names(id).is_some_and(|name| self.allows(caller, Describe, Topic(&name))),
            false => self.allows(caller, Describe, Topic(name)),
        };
        let denied = ErrorCode::TopicAuthorizationFailed.code();
        macro_rules! hide_groups {
            ($groups:expr, $($assignment:ident),+) => {
                for group in $groups {
                    let assignments = group.members.iter().flat_map(|it| [$(&it.$assignment),+]);
                    if !assignments.flat_map(|it| &it.topic_partitions).all(|it| shows(&it.topic_name, it.topic_id)) {
                        (group.group_id, group.error_code) = (std::mem::take(group).group_id, denied);
                        group.error_message = Some("the group reads a topic that the caller may not describe".into());
                    }
                    group.members.iter_mut().for_each(|it| it.subscribed_topic_names.retain(|it| shows(it, Uuid::ZERO)));
                }
            };
        }
        match response {
            _ if self.allows_all(caller) => {}
            Response::ConsumerGroupDescribe(it) => hide_groups!(&mut it.groups, assignment, target_assignment),
            Response::ShareGroupDescribe(it) => hide_groups!(&mut it.groups, assignment),
            Response::DescribeShareGroupOffsets(it) => {
                for group in &mut it.groups {
                    group.topics.retain(|it| {
                        shows(&it.topic_name, it.topic_id) || it.partitions.iter().any(|it| it.error_code == denied)
                    });
                }
            }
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
                let refusals = [ErrorCode::TopicAuthorizationFailed, ErrorCode::UnknownTopicId].map(ErrorCode::code);
                let is_refusal = |code: i16| refusals.contains(&code);
                it.topics.retain(|it| {
                    shows(&it.name, Uuid::ZERO) || it.partitions.iter().any(|it| is_refusal(it.error_code))
                });
                for group in &mut it.groups {
                    group.topics.retain(|it| {
                        shows(&it.name, it.topic_id) || it.partitions.iter().any(|it| is_refusal(it.error_code))
                    });
                }
            }
            Response::CreateTopics(it) => {
                let created = it
                    .topics
                    .iter_mut()
                    .filter(|it| it.error_code == ErrorCode::None.code());
                for topic in created.filter(|it| !self.allows(caller, DescribeConfigs, Topic(&it.name))) {
                    topic.topic_config_error_code = ErrorCode::TopicAuthorizationFailed.code();
                    (topic.num_partitions, topic.replication_factor, topic.configs) = (-1, -1, Some(Vec::new()));
                }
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
