//! An in-memory broker for tests. It checks client requests strictly and supports fault injection.

mod groups;
mod log;
mod transactions;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use model::{BrokerId, ErrorCode, PartitionIndex, TopicId, TopicName, TopicPartition};
use network::{Answer, ApiVersionRange, Dispatch, DispatchFuture, RequestContext};
use protocol::messages::api_versions_response::{ApiVersion, ApiVersionsResponse, FinalizedFeatureKey};
use protocol::messages::create_topics_response::{CreatableTopicResult, CreateTopicsResponse};
use protocol::messages::describe_log_dirs_response::{DescribeLogDirsResponse, DescribeLogDirsResult};
use protocol::messages::find_coordinator_response::{Coordinator, FindCoordinatorResponse};
use protocol::messages::metadata_request::MetadataRequest;
use protocol::messages::metadata_response::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use protocol::{ApiKey, Request, Response, Text};
use tokio::sync::Notify;

use crate::{Client, Options};
use groups::Group;
use log::Log;
use transactions::Transaction;

pub(crate) use transactions::Flavor;

pub(crate) const NODE_ID: i32 = 1;

/// A fault injected into the next request of an API.
#[derive(Clone, Debug)]
pub(crate) enum Fault {
    /// Returns the error for every item without executing the request.
    Refuse(ErrorCode),
    /// Executes the request, then returns the error.
    RefuseAfter(ErrorCode),
    /// Closes the connection without executing the request.
    Close,
    /// Executes the request, then closes the connection without a response.
    CloseAfter,
    /// Executes the request after this time.
    Delay(Duration),
}

pub(crate) struct FakeNode {
    versions: Vec<ApiVersionRange>,
    state: Mutex<State>,
    appended: Notify,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) address: Option<(String, i32)>,
    pub(crate) topics: BTreeMap<TopicName, FakeTopic>,
    pub(crate) groups: BTreeMap<String, Group>,
    pub(crate) transactions: BTreeMap<String, Transaction>,
    pub(crate) flavor: Flavor,
    /// The most batches of a partition in one Fetch response.
    pub(crate) fetch_batches_max: Option<usize>,
    pub(crate) faults: BTreeMap<ApiKey, VecDeque<Fault>>,
    /// API, version and principal of every request, in order.
    pub(crate) asked: Vec<(ApiKey, i16, String)>,
    /// The maximum batch size.
    pub(crate) batch_bytes_max: Option<usize>,
    /// A log directory that has failed, with all partitions in it.
    pub(crate) failed_directory: Option<String>,
    /// A value that no record may have.
    pub(crate) forbidden_value: Option<Bytes>,
    /// Plays Apache Kafka, whose coordinator skips the markers of partitions without a leader.
    pub(crate) is_kafka: bool,
    producer_ids: i64,
}

pub(crate) struct FakeTopic {
    pub(crate) id: TopicId,
    pub(crate) leader: i32,
    pub(crate) partitions: Vec<Log>,
}

pub(crate) fn topic(name: &str) -> TopicName {
    TopicName::new(name).unwrap()
}

pub(crate) fn partition(name: &str, index: i32) -> TopicPartition {
    TopicPartition {
        topic: topic(name),
        partition: PartitionIndex::new(index),
    }
}

impl FakeNode {
    /// Creates a node with one topic, `first`, that has `count` partitions.
    pub(crate) fn with_partitions(count: usize) -> Arc<Self> {
        let node = FakeNode {
            versions: ApiKey::ALL
                .iter()
                .map(|key| ApiVersionRange::plain(*key, key.stable_versions()))
                .collect(),
            state: Mutex::default(),
            appended: Notify::new(),
        };
        node.add_topic("first", count);
        Arc::new(node)
    }

    /// A node that serves one API only.
    pub(crate) fn serving_only(api_key: ApiKey, versions: std::ops::RangeInclusive<i16>) -> Arc<Self> {
        Arc::new(FakeNode {
            versions: vec![ApiVersionRange::plain(api_key, versions)],
            state: Mutex::default(),
            appended: Notify::new(),
        })
    }

    pub(crate) fn client(self: &Arc<Self>) -> Client {
        self.client_with(Options {
            call_wait_max: Duration::from_secs(5),
            ..Options::default()
        })
    }

    pub(crate) fn client_with(self: &Arc<Self>, options: Options) -> Client {
        Client::in_process(self.clone(), BrokerId::new(NODE_ID), options)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add_topic(&self, name: &str, count: usize) {
        let mut state = self.state();
        let mut id = [7; 16];
        id[15] = u8::try_from(state.topics.len()).unwrap();
        let created = FakeTopic {
            id: TopicId::from_bytes(id),
            leader: NODE_ID,
            partitions: std::iter::repeat_with(Log::default).take(count).collect(),
        };
        state.topics.insert(topic(name), created);
    }

    /// Faults of the next requests of an API, in their order.
    pub(crate) fn fail_next(&self, api_key: ApiKey, faults: impl IntoIterator<Item = Fault>) {
        self.state().faults.entry(api_key).or_default().extend(faults);
    }

    /// The number of requests received for an API.
    pub(crate) fn asked(&self, api_key: ApiKey) -> usize {
        self.state().asked.iter().filter(|(key, _, _)| *key == api_key).count()
    }

    /// The values in a partition of `first`, in their order.
    pub(crate) fn values(&self, index: usize) -> Vec<String> {
        self.state().topics[&topic("first")].partitions[index].values()
    }

    /// The values of the committed records in a partition of `first`.
    pub(crate) fn committed_values(&self, index: i32) -> Vec<String> {
        self.state().log("first", index).committed_values()
    }

    /// Appends a transactional record to a partition of `first`, without a coordinator.
    pub(crate) fn append_transactional(&self, index: i32, producer_id: i64, value: &str) {
        self.state()
            .log("first", index)
            .append_transactional(producer_id, value);
        self.wake();
    }

    /// Ends a transaction of [`FakeNode::append_transactional`].
    pub(crate) fn append_marker(&self, index: i32, producer_id: i64, commits: bool) {
        self.state()
            .log("first", index)
            .append_marker((producer_id, 0), commits);
        self.wake();
    }

    /// Wakes pending fetches.
    pub(crate) fn wake(&self) {
        self.appended.notify_waiters();
    }

    fn respond(&self, request: Request, version: i16, fault: Option<&Fault>) -> Response {
        let refusal = match fault {
            Some(Fault::Refuse(code)) => Some(*code),
            _ => None,
        };
        let mut state = self.state();
        match request {
            Request::ApiVersions(_) => self.api_versions_response(state.flavor).into(),
            Request::Metadata(request) => state.metadata(&request, refusal).into(),
            Request::CreateTopics(request) => {
                drop(state);
                let mut rows = Vec::new();
                for row in &request.topics {
                    let count = usize::try_from(row.num_partitions).unwrap_or(1);
                    if refusal.is_none() {
                        self.add_topic(&row.name, count);
                    }
                    rows.push(CreatableTopicResult {
                        name: row.name.clone(),
                        error_code: code(refusal),
                        num_partitions: row.num_partitions,
                        ..Default::default()
                    });
                }
                CreateTopicsResponse {
                    topics: rows,
                    ..Default::default()
                }
                .into()
            }
            Request::FindCoordinator(request) => {
                let row = |key: &Text| Coordinator {
                    key: key.clone(),
                    node_id: NODE_ID,
                    error_code: code(refusal),
                    ..Default::default()
                };
                let coordinators = request.coordinator_keys.iter().map(row).collect();
                FindCoordinatorResponse {
                    coordinators,
                    ..Default::default()
                }
                .into()
            }
            Request::Produce(request) => state.produce(&request, version, refusal).into(),
            Request::Fetch(request) => state.fetch(&request, refusal).into(),
            Request::ListOffsets(request) => state.list_offsets(&request, refusal).into(),
            Request::DescribeLogDirs(_) => state.directories().into(),
            request => state.transaction_request(request, version, refusal),
        }
    }

    fn api_versions_response(&self, flavor: Flavor) -> ApiVersionsResponse {
        let row = |range: &ApiVersionRange| ApiVersion {
            api_key: range.api_key.code(),
            min_version: *range.advertised.start(),
            max_version: match (range.api_key, flavor) {
                (ApiKey::AddPartitionsToTxn, Flavor::Unverified | Flavor::Undescribed) => 3,
                (ApiKey::DescribeTransactions, Flavor::Undescribed) => -1,
                _ => *range.advertised.end(),
            },
            ..Default::default()
        };
        let feature = FinalizedFeatureKey {
            name: "transaction.version".into(),
            max_version_level: if flavor == Flavor::V2 { 2 } else { 1 },
            ..Default::default()
        };
        ApiVersionsResponse {
            api_keys: self.versions.iter().map(row).collect(),
            finalized_features: vec![feature],
            ..Default::default()
        }
    }

    /// A fetch that finds nothing waits for something to be appended.
    async fn answer(&self, request: Request, version: i16, fault: Option<Fault>) -> Answer {
        if matches!(fault, Some(Fault::Close)) {
            return Answer::Close;
        }
        if let Some(Fault::Delay(wait)) = fault {
            tokio::time::sleep(wait).await;
        }
        if let Request::Fetch(fetch) = &request
            && fault.is_none()
        {
            let appended = self.appended.notified();
            if !self.state().has_records_for(fetch) {
                let wait = Duration::from_millis(u64::try_from(fetch.max_wait_ms).unwrap_or(0));
                // Respond with the current data, whether or not the wait timed out.
                let _ = tokio::time::timeout(wait, appended).await;
            }
        }
        let mut response = self.respond(request, version, fault.as_ref());
        self.wake();
        match fault {
            Some(Fault::CloseAfter) => Answer::Close,
            Some(Fault::RefuseAfter(refused)) => {
                if let Response::Produce(response) = &mut response {
                    let rows = response
                        .responses
                        .iter_mut()
                        .flat_map(|topic| &mut topic.partition_responses);
                    rows.for_each(|row| row.error_code = refused.code());
                }
                if let Response::EndTxn(response) = &mut response {
                    response.error_code = refused.code();
                }
                Answer::now(response)
            }
            _ => Answer::now(response),
        }
    }
}

pub(crate) fn code(refusal: Option<ErrorCode>) -> i16 {
    refusal.unwrap_or(ErrorCode::None).code()
}

impl State {
    fn directories(&self) -> DescribeLogDirsResponse {
        let failed = self.failed_directory.iter().map(|path| DescribeLogDirsResult {
            error_code: ErrorCode::KafkaStorageError.code(),
            log_dir: Text::from(path.as_str()),
            ..Default::default()
        });
        let sound = DescribeLogDirsResult {
            log_dir: "/sound".into(),
            ..Default::default()
        };
        DescribeLogDirsResponse {
            results: failed.chain([sound]).collect(),
            ..Default::default()
        }
    }

    fn metadata(&self, request: &MetadataRequest, refusal: Option<ErrorCode>) -> MetadataResponse {
        let (host, port) = self.address.clone().unwrap_or_else(|| ("127.0.0.1".to_owned(), 9092));
        let node = MetadataResponseBroker {
            node_id: NODE_ID,
            host: Text::from(host),
            port,
            ..Default::default()
        };
        let names: Vec<String> = match &request.topics {
            None => self.topics.keys().map(ToString::to_string).collect(),
            Some(rows) => rows.iter().map(|row| row.name.as_deref().unwrap().to_owned()).collect(),
        };
        MetadataResponse {
            brokers: vec![node],
            controller_id: NODE_ID,
            topics: names.iter().map(|name| self.metadata_of(name, refusal)).collect(),
            ..Default::default()
        }
    }

    fn metadata_of(&self, name: &str, refusal: Option<ErrorCode>) -> MetadataResponseTopic {
        let Some(found) = self.topics.get(name).filter(|_| refusal.is_none()) else {
            return MetadataResponseTopic {
                name: Some(Text::from(name)),
                error_code: refusal.unwrap_or(ErrorCode::UnknownTopicOrPartition).code(),
                ..Default::default()
            };
        };
        let has_failed = self.failed_directory.is_some();
        let partition = |(index, _)| MetadataResponsePartition {
            partition_index: index,
            leader_id: if has_failed { -1 } else { found.leader },
            offline_replicas: if has_failed { vec![NODE_ID] } else { Vec::new() },
            leader_epoch: 0,
            replica_nodes: vec![NODE_ID],
            isr_nodes: vec![NODE_ID],
            ..Default::default()
        };
        MetadataResponseTopic {
            name: Some(Text::from(name)),
            topic_id: found.id,
            partitions: (0..).zip(&found.partitions).map(partition).collect(),
            ..Default::default()
        }
    }
}

impl Dispatch for FakeNode {
    fn api_versions(&self) -> &[ApiVersionRange] {
        &self.versions
    }

    fn has_kafka_brokers(&self) -> bool {
        self.state().is_kafka
    }

    fn dispatch(self: Arc<Self>, context: RequestContext, request: Request) -> DispatchFuture {
        let api_key = request.api_key();
        let principal = context.caller.principal.name.to_string();
        self.state().asked.push((api_key, context.api_version, principal));
        let fault = self.state().faults.get_mut(&api_key).and_then(VecDeque::pop_front);
        let version = context.api_version;
        Box::pin(async move { self.answer(request, version, fault).await })
    }
}
