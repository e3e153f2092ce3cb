//! Collects the [`ClusterState`].
//!
//! One broker supplies the brokers and partitions. Everything else comes from probes that run at the same time, and is
//! left out if a node does not answer.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use model::{BrokerId, ErrorCode, Fault, FaultCode, LeaderEpoch, PartitionIndex, TopicName, TopicPartition};
use protocol::Response;
use protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;
use protocol::messages::describe_log_dirs_response::DescribeLogDirsResponse;
use protocol::messages::describe_topic_partitions_request::{DescribeTopicPartitionsRequest, TopicRequest};
use protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsRequest;
use protocol::messages::metadata_request::MetadataRequest;
use tokio::task::JoinSet;

use super::answer_of;
use super::backups::BACKUP_AGE_TAG;
use super::balance::{BALANCE_KEYS, BalanceKeys};
use super::configs::ConfigResource;
use super::moves::{Move, moves_from};
use super::probe::{Session, Unanswered, Values, node_from, partition_from, values_from, values_request};
use super::reported_faults::{FAULTS_TAG, decode_faults};
use super::state::{
    BrokerState, ClusterState, LogDirectory, NodeSettings, PartitionState, Quorum, QuorumAccess, ReplicaLog, except,
};
use super::throttles::THROTTLED_REPLICAS;
use super::voters::{quorum_from, quorum_request};
use crate::call::Route;
use crate::topic_rows::ids_from;
use crate::{CallContext, Client, Error, Target};

pub(super) const CORDONED: &str = "cordoned.log.dirs";
const MIN_IN_SYNC: &str = "min.insync.replicas";
const NODE_KEYS: [&str; 5] = [
    "process.roles",
    CORDONED,
    "listeners",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
];

/// What one broker said about itself.
struct BrokerReport {
    id: BrokerId,
    settings: Option<NodeSettings>,
    /// The response to DescribeLogDirs.
    answer: Option<Response>,
}

impl BrokerReport {
    /// A node asks the others as its own user. One that refuses that user cannot report anything to it, not even this.
    fn refusal_of(&self, asking: BrokerId) -> Option<Fault> {
        let (id, Some(Response::DescribeLogDirs(response))) = (self.id, &self.answer) else {
            return None;
        };
        if id == asking || response.error_code != ErrorCode::ClusterAuthorizationFailed.code() {
            return None;
        }

        let detail = format!("Broker {id} refuses the requests of broker {asking}.");
        let remedy = format!("Add the user of broker {asking} to super.users on broker {id}, and restart it.");

        Some(Fault::of_cluster(FaultCode::UnauthorizedNodes, detail, remedy).caused_by(&[id]))
    }
}

impl Client {
    /// Describes the nodes, the quorum and all replicas. Works without a controller and while brokers are down.
    ///
    /// # Errors
    /// If no broker answers.
    pub async fn cluster_state(&self, context: &CallContext) -> Result<ClusterState, Error> {
        let mut state = self.all_brokers(context).await?;
        let entry = self.any_broker(None).await?;
        let (reports, (access, quorum, settings), moves) = tokio::join!(
            self.broker_reports(context, &state),
            self.probe_quorum(context, &entry, &state),
            self.probe_moves(context, &entry, &state),
        );
        // A broker may have restarted before it answered. Partitions that were read earlier would still show it as in sync.
        self.add_partitions_to(&mut state, context).await?;
        let (mut configs, awaited) = tokio::join!(
            self.configs_of_lagging(context, &entry, &state),
            self.awaited_replicas(context, &entry, &state),
        );
        (state.quorum_access, state.quorum, state.settings) = (access, quorum, settings);
        add_moves(&mut state, moves.unwrap_or_default());
        if let Some(own_id) = self.local_id() {
            state
                .reported_faults
                .extend(reports.iter().filter_map(|report| report.refusal_of(own_id)));
        }
        add_reports(&mut state, reports);
        let running = BTreeSet::from_iter(state.brokers.keys().copied().filter(|id| state.is_running(*id)));
        if state.quorum.is_none() {
            // Without a controller, nothing removes a stopped broker from the in-sync sets.
            for partition in state.partitions.values_mut() {
                partition.in_sync.retain(|id| running.contains(id));
            }
            configs.extend(self.configs_of_lagging(context, &entry, &state).await);
        }
        for (name, partition) in &mut state.partitions {
            if let Some(values) = configs.get(name.topic.as_str()) {
                partition.min_in_sync = values.get(MIN_IN_SYNC).and_then(|text| text.parse().ok());
                partition.throttled = THROTTLED_REPLICAS.iter().any(|key| values.contains_key(*key));
            }
            partition.awaited = awaited.get(name).cloned().unwrap_or_default();
            // A replica that crashed does not lead before the controller has compared its log with others.
            let down = Vec::from_iter(partition.replicas.iter().copied().filter(|id| !running.contains(id)));
            let has_returned = !partition.awaited.is_empty() && partition.awaited.iter().all(|id| running.contains(id));
            if has_returned && !down.is_empty() {
                partition.awaited = down;
            }
        }
        let leaders = self.running_leaders(&state);
        state.open_transactions = self.probe_transactions(context, leaders).await.transactions;
        Ok(state)
    }

    async fn probe_moves(&self, context: &CallContext, entry: &Route, state: &ClusterState) -> Option<Vec<Move>> {
        let request = || ListPartitionReassignmentsRequest::default().into();
        match moves_from(self.probe(context, entry, request()).await?) {
            // With ZooKeeper, a broker does not forward the request.
            Err(error) if error.code() == ErrorCode::NotController && self.local_id().is_none() => {
                let controller = self.route_to(&state.brokers.get(&state.named_controller?)?.node);
                moves_from(self.probe(context, &controller, request()).await?).ok()
            }
            listed => listed.ok(),
        }
    }

    fn running_leaders(&self, state: &ClusterState) -> Vec<(Route, Vec<TopicPartition>)> {
        let mut by_leader: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
        for (name, partition) in &state.partitions {
            if let Some(leader) = partition.leader.filter(|id| state.is_running(*id)) {
                by_leader.entry(leader).or_default().push(name.clone());
            }
        }
        let leaders = by_leader.into_iter();
        leaders
            .filter_map(|(id, led)| Some((self.route_to(&state.brokers.get(&id)?.node), led)))
            .collect()
    }

    /// The state that a move is planned on. It waits for the controller, because a plan must know the moves under way.
    ///
    /// # Errors
    /// If no broker or no controller answers.
    pub async fn planning_state(&self, context: &CallContext) -> Result<ClusterState, Error> {
        let moves = self.list_moves(context).await?;
        let mut state = self.layout(context).await?;
        let reports = self.broker_reports(context, &state).await;
        add_moves(&mut state, moves);
        add_reports(&mut state, reports);
        Ok(state)
    }

    /// The brokers and partitions alone.
    pub(super) async fn layout(&self, context: &CallContext) -> Result<ClusterState, Error> {
        let mut state = self.all_brokers(context).await?;
        self.add_partitions_to(&mut state, context).await?;
        Ok(state)
    }

    async fn all_brokers(&self, context: &CallContext) -> Result<ClusterState, Error> {
        // Kafka lists fenced brokers only since 4.0.
        let response = self.ask_cluster(context, true).await?;
        let brokers = response.brokers.iter().filter_map(|row| {
            let broker = BrokerState {
                node: node_from(row)?,
                fenced: row.is_fenced,
                directories: None,
            };
            Some((broker.node.id, broker))
        });
        Ok(ClusterState {
            id: response.cluster_id.to_string(),
            brokers: brokers.collect(),
            named_controller: BrokerId::from_wire(response.controller_id),
            ..ClusterState::default()
        })
    }

    async fn add_partitions_to(&self, state: &mut ClusterState, context: &CallContext) -> Result<(), Error> {
        let request = MetadataRequest {
            topics: None,
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let topics = self.administer(context, Target::AnyBroker, request, |it| {
            Ok(answer_of!(it, Metadata).topics)
        });
        for topic in topics.await? {
            let Some(name) = topic.name.as_deref().and_then(|name| TopicName::new(name).ok()) else {
                continue;
            };
            state.topic_ids.insert(name.clone(), topic.topic_id);
            state.partitions.extend(topic.partitions.iter().filter_map(|row| {
                let partition = PartitionState {
                    leader: BrokerId::from_wire(row.leader_id),
                    leader_epoch: LeaderEpoch::from_wire(row.leader_epoch),
                    replicas: ids_from(&row.replica_nodes),
                    in_sync: ids_from(&row.isr_nodes),
                    ..PartitionState::default()
                };
                let name = name.partition(PartitionIndex::from_wire(row.partition_index)?);
                Some((name, partition))
            }));
        }
        Ok(())
    }

    async fn broker_reports(&self, context: &CallContext, state: &ClusterState) -> Vec<BrokerReport> {
        let mut asked = JoinSet::new();
        for broker in state.brokers.values().filter(|broker| !broker.fenced) {
            let (client, context) = (self.clone(), context.clone());
            let (id, route) = (broker.node.id, self.route_to(&broker.node));
            asked.spawn(async move {
                let mut request = DescribeLogDirsRequest {
                    topics: None,
                    ..Default::default()
                };
                request.unknown_tagged_fields.push(FAULTS_TAG, Bytes::new());
                let mut session = Session::new(&client, &context, route.clone());
                let (settings, answer) = tokio::join!(
                    client.node_settings(&context, &route, id),
                    session.try_ask(request.into())
                );
                let answer = match answer {
                    // The broker runs, and hides its directories.
                    Err(Unanswered::Unsupported) => Some(DescribeLogDirsResponse::default().into()),
                    answer => answer.ok(),
                };
                BrokerReport { id, settings, answer }
            });
        }
        asked.join_all().await
    }

    /// The quorum, and the settings of the voters that are not brokers.
    async fn probe_quorum(
        &self,
        context: &CallContext,
        entry: &Route,
        state: &ClusterState,
    ) -> (QuorumAccess, Option<Quorum>, BTreeMap<BrokerId, NodeSettings>) {
        let answer = Session::new(self, context, entry.clone())
            .try_ask(quorum_request())
            .await;
        let (access, quorum) = match answer.map(quorum_from) {
            Err(Unanswered::Unsupported) => (QuorumAccess::Unsupported, None),
            Ok(Err(error)) if error.code() == ErrorCode::ClusterAuthorizationFailed => (QuorumAccess::Denied, None),
            answer => (QuorumAccess::Offered, answer.ok().and_then(Result::ok)),
        };
        let mut asked = JoinSet::new();
        for voter in quorum.iter().flat_map(|quorum| &quorum.voters) {
            if let Some(endpoint) = &voter.endpoint
                && !voter.is_lagging()
                && !state.brokers.contains_key(&voter.id)
            {
                let (client, context) = (self.clone(), context.clone());
                let (id, route) = (voter.id, Route::Remote(endpoint.address()));
                asked.spawn(async move { Some((id, client.node_settings(&context, &route, id).await?)) });
            }
        }
        let settings = asked.join_all().await;
        (access, quorum, settings.into_iter().flatten().collect())
    }

    async fn node_settings(&self, context: &CallContext, route: &Route, id: BrokerId) -> Option<NodeSettings> {
        let request = values_request([ConfigResource::Broker(id)], &[&NODE_KEYS[..], &BALANCE_KEYS].concat());
        let (_, values) = values_from(self.probe(context, route, request).await?).pop_first()?;
        let [roles, cordoned, listeners, voters, bootstrap_servers] = NODE_KEYS.map(|key| {
            let entries = values.get(key).into_iter().flat_map(|text| text.split(','));
            entries.map(|entry| entry.trim().to_owned()).collect::<Vec<String>>()
        });
        Some(NodeSettings {
            is_controller: roles.iter().any(|role| role == "controller"),
            cordoned: cordoned == ["*"],
            listeners,
            voters,
            bootstrap_servers,
            balance: BalanceKeys::from_values(&values),
        })
    }

    async fn configs_of_lagging(
        &self,
        context: &CallContext,
        entry: &Route,
        state: &ClusterState,
    ) -> BTreeMap<String, Values> {
        let topics = topics_where(state, |it| it.in_sync.len() < it.replicas.len());
        if topics.is_empty() {
            return BTreeMap::new();
        }
        let [leaders, followers] = THROTTLED_REPLICAS;
        let request = values_request(
            topics.into_iter().map(ConfigResource::Topic),
            &[MIN_IN_SYNC, leaders, followers],
        );
        self.probe(context, entry, request)
            .await
            .map(values_from)
            .unwrap_or_default()
    }

    /// The replicas that could lead each leaderless partition. One page of partitions is enough for a diagnosis.
    async fn awaited_replicas(
        &self,
        context: &CallContext,
        entry: &Route,
        state: &ClusterState,
    ) -> BTreeMap<TopicPartition, Vec<BrokerId>> {
        let mut request = DescribeTopicPartitionsRequest::default();
        for name in topics_where(state, |it| it.leader.is_none()) {
            request.topics.push(TopicRequest {
                name: name.as_str().into(),
                ..Default::default()
            });
        }
        let mut awaited = BTreeMap::new();
        if !request.topics.is_empty()
            && let Some(Response::DescribeTopicPartitions(response)) = self.probe(context, entry, request.into()).await
        {
            for topic in &response.topics {
                awaited.extend(
                    topic
                        .partitions
                        .iter()
                        .filter(|row| row.leader_id < 0)
                        .filter_map(|row| {
                            let sets = [
                                Some(&row.isr_nodes),
                                row.eligible_leader_replicas.as_ref(),
                                row.last_known_elr.as_ref(),
                            ];
                            let ids = sets.into_iter().flatten().find(|ids| !ids.is_empty())?;
                            Some((
                                partition_from(topic.name.as_deref()?, row.partition_index)?,
                                ids_from(ids),
                            ))
                        }),
                );
            }
        }
        awaited
    }
}

fn topics_where(state: &ClusterState, concerned: fn(&PartitionState) -> bool) -> BTreeSet<TopicName> {
    state
        .partitions
        .iter()
        .filter(|(_, it)| concerned(it))
        .map(|(name, _)| name.topic.clone())
        .collect()
}

fn add_moves(state: &mut ClusterState, moves: Vec<Move>) {
    for Move { partition, from, to } in moves {
        if let Some(partition) = state.partitions.get_mut(&partition) {
            (partition.adding, partition.removing) = (except(&to, &from), except(&from, &to));
            partition.replicas = [&to[..], &partition.removing].concat();
        }
    }
}

fn add_reports(state: &mut ClusterState, reports: Vec<BrokerReport>) {
    let count = |value: i64| u64::try_from(value).ok();
    for BrokerReport { id, settings, answer } in reports {
        state.settings.extend(settings.map(|settings| (id, settings)));
        let (Some(Response::DescribeLogDirs(response)), Some(broker)) = (answer, state.brokers.get_mut(&id)) else {
            continue;
        };
        let faults = response.unknown_tagged_fields.get(FAULTS_TAG);
        let faults = faults.and_then(|bytes| decode_faults(id, bytes));
        state.reported_faults.extend(faults.unwrap_or_default());

        // The coordinator knows the newest point first.
        let age = response.unknown_tagged_fields.get(BACKUP_AGE_TAG);
        let age_ms = age.and_then(|bytes| Some(u64::from_be_bytes(bytes[..].try_into().ok()?)));
        state.backup_age_ms = state.backup_age_ms.into_iter().chain(age_ms).min();

        let described = response.results.iter().map(|row| LogDirectory {
            path: row.log_dir.to_string(),
            offline: row.error_code != 0,
            total_bytes: count(row.total_bytes),
            usable_bytes: count(row.usable_bytes),
        });
        broker.directories = Some(described.collect());
        for topic in response.results.iter().flat_map(|row| &row.topics) {
            for row in topic.partitions.iter().filter(|row| !row.is_future_key) {
                let name = partition_from(&topic.name, row.partition_index);
                if let Some(partition) = name.and_then(|name| state.partitions.get_mut(&name)) {
                    let log = ReplicaLog {
                        size_bytes: count(row.partition_size).unwrap_or(0),
                        lag: count(row.offset_lag).unwrap_or(0),
                    };
                    partition.logs.insert(id, log);
                }
            }
        }
    }
}
