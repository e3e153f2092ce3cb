//! Sends a request to the node that is responsible for it.
//!
//! ```text
//!   call(context, target, request)
//!        │ routing: target → node
//!        ├── this node ──► its dispatch, unencoded, at the highest version that it supports
//!        └── another  ──► pool ──► network::Peer, encoded at the highest common version
//! ```
//! Other nodes see only this node, so a client in a node checks the caller's rights before it sends them a request.
//!
//! A call is a single attempt. The caller retries if the operation is safe to repeat. A failure only invalidates the
//! cached route, so that the next attempt looks it up again.

mod liveness;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use model::{BrokerId, ErrorCode, GroupId, TopicId, TopicName, TopicPartition};
use network::quotas::Quotas;
use network::{Answer, CallError, Connector, Dispatch, Lane, Pool, RequestContext};
use protocol::{ApiKey, Request, Response, Text};
use security::{Authorizer, CallContext, Operation, Resource};
use tokio::time::{Instant, timeout};

use crate::Boxed;
use crate::Error;
use crate::fetcher::Findings;
use crate::routing::Routing;

/// From version 10, OffsetFetch and OffsetCommit identify topics only by id. This client uses names, which stay valid
/// when a topic is recreated.
const OFFSETS_BY_NAME_VERSION_MAX: i16 = 9;
/// The same holds for TxnOffsetCommit from version 6.
const TRANSACTION_OFFSETS_BY_NAME_VERSION_MAX: i16 = 5;
/// Later versions of AddPartitionsToTxn are for brokers.
const ADD_PARTITIONS_VERSION_MAX: i16 = 3;
/// Version 6 of InitProducerId is for two-phase commits.
const INIT_PRODUCER_VERSION_MAX: i16 = 5;
/// From version 13, Produce and Fetch identify topics only by id. Some clusters have no ids, although their brokers offer that version.
const RECORDS_BY_NAME_VERSION_MAX: i16 = 12;
/// Extra time for the overall call timeout. The request's own timeout must fire first, because it discards the
/// unresponsive connection.
const LIMIT_SLACK: Duration = Duration::from_millis(100);

/// Client settings.
#[derive(Clone, Debug)]
pub struct Options {
    /// The client id shown in node logs and metrics.
    pub client_id: String,
    /// TLS and the login for connections to brokers.
    pub connector: Connector,
    /// The listener whose settings and addresses apply to in-process calls.
    pub listener: Arc<str>,
    /// The timeout of one call, excluding any wait that the request specifies. Also limits how long an operation is
    /// retried.
    pub call_wait_max: Duration,
    /// The maximum age of cached metadata (`metadata.max.age.ms`).
    pub metadata_age_max: Duration,
    /// Judges the callers of a client outside a node, for whom the cluster sees only the client's own login.
    pub authorizer: Authorizer,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            client_id: crate::NODE_CLIENT_ID.to_owned(),
            connector: Connector::default(),
            listener: "PLAINTEXT".into(),
            call_wait_max: Duration::from_secs(30),
            metadata_age_max: Duration::from_secs(60),
            authorizer: Authorizer::OPEN,
        }
    }
}

/// The logical destination of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Target {
    /// The local node, or any reachable broker.
    AnyBroker,
    Broker(BrokerId),
    /// A broker that forwards requests to the controller. Every KRaft broker does, so an in-process client uses the
    /// local node.
    Controller,
    LeaderOf(TopicPartition),
    CoordinatorOf(GroupId),
    /// The coordinator of a transactional id.
    TransactionCoordinatorOf(Arc<str>),
}

struct Local {
    node: Arc<dyn Dispatch>,
    id: BrokerId,
    correlation: AtomicI32,
}

/// A handle to a cluster. Clones share connections and cached metadata.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

struct Inner {
    options: Options,
    local: Option<Local>,
    bootstrap: Vec<String>,
    connector: Connector,
    pool: Pool,
    routing: Routing,
    findings: Findings,
}

/// The resolved destination of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Route {
    Local,
    Remote(String),
}

impl Client {
    /// Connects to a cluster through any of the `bootstrap` addresses (`host:port`).
    ///
    /// # Errors
    /// If no address is reachable.
    pub async fn connect(bootstrap: &[String], options: Options) -> Result<Self, Error> {
        let client = Client::remote(bootstrap, options);
        client.any_broker(None).await?;
        Ok(client)
    }

    /// Like [`Client::connect`], but connects at the first call.
    #[must_use]
    pub fn remote(bootstrap: &[String], options: Options) -> Self {
        Client::build(bootstrap.to_vec(), None, options)
    }

    /// Creates a client inside a node. Requests for `broker_id` go directly to `node`.
    #[must_use]
    pub fn in_process(node: Arc<dyn Dispatch>, broker_id: BrokerId, options: Options) -> Self {
        let local = Local {
            node,
            id: broker_id,
            correlation: AtomicI32::new(0),
        };
        Client::build(Vec::new(), Some(local), options)
    }

    fn build(bootstrap: Vec<String>, local: Option<Local>, options: Options) -> Self {
        let connector = options.connector.named(&options.client_id);
        let routing = Routing::new(options.metadata_age_max);
        Client {
            inner: Arc::new(Inner {
                pool: Pool::new(connector.clone()),
                connector,
                options,
                local,
                bootstrap,
                routing,
                findings: Findings::default(),
            }),
        }
    }

    #[must_use]
    pub fn options(&self) -> &Options {
        &self.inner.options
    }

    #[must_use]
    pub fn connector(&self) -> &Connector {
        &self.inner.connector
    }

    /// That of the node in which this client runs, or else that of its options.
    #[must_use]
    pub fn authorizer(&self) -> &Authorizer {
        match &self.inner.local {
            Some(local) => local.node.authorizer(),
            None => &self.inner.options.authorizer,
        }
    }

    /// Those of the node in which this client runs. `None` while the cluster has none.
    #[must_use]
    pub fn quotas(&self) -> Option<&Quotas> {
        self.inner.local.as_ref()?.node.quotas()
    }

    /// # Errors
    /// If the caller lacks this right on the topic.
    pub fn authorize(&self, context: &CallContext, operation: Operation, topic: &TopicName) -> Result<(), Error> {
        Ok(self
            .authorizer()
            .check(context, operation, Resource::Topic(topic.as_str()))?)
    }

    /// Checks a request that is about to leave this node.
    pub(crate) fn check_outgoing(&self, context: &CallContext, request: &Request) -> Result<(), Error> {
        let version = version_max(request.api_key());
        let (authorizer, names) = (self.authorizer(), |id| self.topic_name(id));
        authorizer.check_request(context, request, version, &names)?;
        if let Request::Metadata(request) = request {
            for name in request.topics.iter().flatten().filter_map(|it| it.name.as_deref()) {
                authorizer.check(context, Operation::Describe, Resource::Topic(name))?;
            }
        }
        authorizer.record_changes(context, request, &names);
        Ok(())
    }

    pub(crate) fn filter_incoming(&self, context: &CallContext, response: &mut Response) {
        let authorizer = self.authorizer();
        let shows = |name: &Option<Text>| {
            let topic = Resource::Topic(name.as_deref().unwrap_or_default());
            authorizer.allows_all(context) || authorizer.allows(context, Operation::Describe, topic)
        };
        // A broker's handler judges these topics, but another node does not know the caller.
        match response {
            Response::Metadata(it) => it.topics.retain(|it| shows(&it.name)),
            Response::DescribeTopicPartitions(it) => it.topics.retain(|it| shows(&it.name)),
            _ => authorizer.filter(context, response, &|id| self.topic_name(id)),
        }
    }

    fn topic_name(&self, id: TopicId) -> Option<String> {
        match &self.inner.local {
            Some(local) => local.node.topic_name(id),
            None => self.inner.routing.topic_name(id),
        }
    }

    /// Whether a broker may run Apache Kafka. Only a node knows that none does.
    pub(crate) fn may_meet_kafka(&self) -> bool {
        let local = self.inner.local.as_ref();
        local.is_none_or(|local| local.node.has_kafka_brokers())
    }

    pub(crate) fn routing(&self) -> &Routing {
        &self.inner.routing
    }

    pub(crate) fn findings(&self) -> &Findings {
        &self.inner.findings
    }

    /// The broker in which this client runs.
    #[must_use]
    pub fn local_id(&self) -> Option<BrokerId> {
        self.inner.local.as_ref().map(|local| local.id)
    }

    /// Sends a request and returns the response without checking its error codes.
    ///
    /// # Errors
    /// If the target cannot be resolved or reached, the node does not support the request, or the call times out.
    pub async fn call(&self, context: &CallContext, target: Target, request: Request) -> Result<Response, Error> {
        let wait = self.inner.options.call_wait_max + asked_wait(&request);
        self.call_within(context, target, request, wait).await
    }

    /// Like [`Client::call`], with an explicit overall timeout.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub fn call_within<'a>(
        &'a self,
        context: &'a CallContext,
        target: Target,
        request: Request,
        wait: Duration,
    ) -> Boxed<'a, Result<Response, Error>> {
        self.call_up_to(context, target, request, i16::MAX, wait)
    }

    /// Like [`Client::call_within`], for a request whose meaning changes in the versions above `version_limit`.
    pub(crate) fn call_up_to<'a>(
        &'a self,
        context: &'a CallContext,
        target: Target,
        request: Request,
        version_limit: i16,
        wait: Duration,
    ) -> Boxed<'a, Result<Response, Error>> {
        Box::pin(async move {
            let api_key = request.api_key();
            let start = Instant::now();
            let attempt = async {
                let route = self.route(context, &target).await?;
                let left = wait.saturating_sub(start.elapsed());
                tokio::select! {
                    biased;
                    answer = self.exchange_up_to(context, &route, request, version_limit, left) => answer,
                    fenced = self.until_fenced(context, &route) => Err(fenced),
                }
            };
            let result = match timeout(wait + LIMIT_SLACK, attempt).await {
                Ok(result) => result,
                Err(_) => Err(Error::Timeout {
                    what: format!("finding {target:?} for {api_key:?}"),
                    waited: wait,
                }),
            };
            if let Err(error) = &result {
                self.invalidate_route(&target, error);
            }
            result
        })
    }

    /// Invalidates the cached route to `target` if `error` suggests that it is stale.
    pub(crate) fn invalidate_route(&self, target: &Target, error: &Error) {
        if !error.invalidates_route() {
            return;
        }
        match target {
            Target::LeaderOf(partition) => self.inner.routing.forget_topic(&partition.topic),
            Target::CoordinatorOf(group) => self.inner.routing.forget_coordinator(group),
            Target::TransactionCoordinatorOf(id) => self.inner.routing.forget_transaction_coordinator(id),
            Target::Controller | Target::Broker(_) => self.inner.routing.forget_brokers(),
            Target::AnyBroker => {}
        }
    }

    async fn route(&self, context: &CallContext, target: &Target) -> Result<Route, Error> {
        match target {
            Target::AnyBroker => self.any_broker(None).await,
            Target::Controller if self.inner.local.is_some() => Ok(Route::Local),
            Target::Controller => match self.controller(context).await? {
                Some(id) => self.any_broker(Some(self.node(context, id).await?.address())).await,
                None => self.any_broker(None).await,
            },
            Target::Broker(id) => self.broker(context, *id).await,
            Target::LeaderOf(partition) => {
                let leader = self.leader(context, partition).await?;
                self.broker(context, leader).await
            }
            Target::CoordinatorOf(group) => {
                let coordinator = self.coordinator(context, group).await?;
                self.broker(context, coordinator).await
            }
            Target::TransactionCoordinatorOf(id) => {
                let coordinator = self.transaction_coordinator(context, id).await?;
                self.broker(context, coordinator).await
            }
        }
    }

    pub(crate) async fn broker(&self, context: &CallContext, id: BrokerId) -> Result<Route, Error> {
        if self.local_id() == Some(id) {
            return Ok(Route::Local);
        }
        let node = self.node(context, id).await?;
        Ok(Route::Remote(node.address()))
    }

    /// Sends one request on a resolved route.
    pub(crate) fn exchange<'a>(
        &'a self,
        context: &'a CallContext,
        route: &'a Route,
        request: Request,
        wait: Duration,
    ) -> Boxed<'a, Result<Response, Error>> {
        self.exchange_up_to(context, route, request, i16::MAX, wait)
    }

    fn exchange_up_to<'a>(
        &'a self,
        context: &'a CallContext,
        route: &'a Route,
        request: Request,
        version_limit: i16,
        wait: Duration,
    ) -> Boxed<'a, Result<Response, Error>> {
        Box::pin(async move {
            let version_max = version_max(request.api_key()).min(version_limit);
            match (route, &self.inner.local) {
                (Route::Local, Some(local)) => {
                    let api_key = request.api_key();
                    let call = local.call(context, &self.inner.options, request, version_max);
                    let answer = timeout(wait, call).await;
                    answer.map_err(|_| Error::Timeout {
                        what: format!("in-process {api_key:?} request"),
                        waited: wait,
                    })?
                }
                (Route::Local, None) => unreachable!("only a client in process routes to its own node"),
                (Route::Remote(address), _) => {
                    self.check_outgoing(context, &request)?;
                    let pool = &self.inner.pool;
                    let version_max = version_max.min(version_for_topics(&request));
                    let mut answer = pool.call(address, lane(&request), request, version_max, wait).await;
                    answer.iter_mut().for_each(|it| self.filter_incoming(context, it));
                    answer.map_err(|source| match source {
                        CallError::Unsupported { api_key, .. } => Error::Unsupported(api_key),
                        CallError::TooOld { .. } => {
                            Error::refused(ErrorCode::UnsupportedVersion.code(), None, source.to_string())
                        }
                        source => Error::Call {
                            address: address.clone(),
                            source,
                        },
                    })
                }
            }
        })
    }
}

impl Local {
    async fn call(
        &self,
        context: &CallContext,
        options: &Options,
        request: Request,
        version_max: i16,
    ) -> Result<Response, Error> {
        let api_key = request.api_key();
        let served = self.node.api_versions().iter().find(|range| range.api_key == api_key);
        let api_version = served
            .map(|range| (*range.served.start(), (*range.served.end()).min(version_max)))
            .filter(|(low, high)| low <= high)
            .map(|(_, high)| high)
            .ok_or(Error::Unsupported(api_key))?;
        let request_context = RequestContext {
            caller: context.clone(),
            listener: options.listener.clone(),
            connection: 0,
            client_id: Some(Text::from(options.client_id.as_str())),
            correlation_id: self.correlation.fetch_add(1, Ordering::Relaxed) & i32::MAX,
            api_version,
        };
        let mut answer = self.node.clone().dispatch(request_context, request).await;
        loop {
            match answer {
                Answer::Response(response, _) => return Ok(*response),
                Answer::Later(later) => answer = later.await,
                Answer::Nothing | Answer::Close => return Err(Error::Closed(api_key)),
            }
        }
    }
}

/// The highest API version that this client uses, if lower than the codec's.
pub(crate) fn version_max(api_key: ApiKey) -> i16 {
    match api_key {
        ApiKey::OffsetFetch | ApiKey::OffsetCommit => OFFSETS_BY_NAME_VERSION_MAX,
        ApiKey::TxnOffsetCommit => TRANSACTION_OFFSETS_BY_NAME_VERSION_MAX,
        ApiKey::AddPartitionsToTxn => ADD_PARTITIONS_VERSION_MAX,
        ApiKey::InitProducerId => INIT_PRODUCER_VERSION_MAX,
        _ => i16::MAX,
    }
}

fn version_for_topics(request: &Request) -> i16 {
    let lacks_id = match request {
        Request::Produce(produce) => produce.topic_data.iter().any(|topic| topic.topic_id.is_zero()),
        Request::Fetch(fetch) => fetch.topics.iter().any(|topic| topic.topic_id.is_zero()),
        _ => false,
    };
    if lacks_id {
        RECORDS_BY_NAME_VERSION_MAX
    } else {
        i16::MAX
    }
}

/// How long the request allows the node to delay its response.
fn asked_wait(request: &Request) -> Duration {
    let asked_ms = match request {
        Request::Fetch(fetch) => fetch.max_wait_ms,
        Request::ShareFetch(fetch) => fetch.max_wait_ms,
        Request::JoinGroup(join) => join.rebalance_timeout_ms.max(join.session_timeout_ms),
        _ => 0,
    };
    Duration::from_millis(u64::try_from(asked_ms).unwrap_or(0))
}

/// Responses on a connection keep the request order, so a request that may block needs its own connection.
fn lane(request: &Request) -> Lane {
    match request {
        Request::Fetch(fetch) if fetch.max_wait_ms > 0 => Lane::LongPoll,
        Request::Produce(_) => Lane::Write,
        // These wait for other brokers.
        Request::ShareFetch(_)
        | Request::ShareAcknowledge(_)
        | Request::ShareGroupHeartbeat(_)
        | Request::DescribeShareGroupOffsets(_) => Lane::Exclusive,
        Request::JoinGroup(_) | Request::SyncGroup(_) => Lane::Exclusive,
        // These wait for replication, and some for the markers of the previous transaction.
        Request::InitProducerId(init) if init.transactional_id.is_some() => Lane::Exclusive,
        Request::AddPartitionsToTxn(_)
        | Request::AddOffsetsToTxn(_)
        | Request::TxnOffsetCommit(_)
        | Request::EndTxn(_)
        | Request::WriteTxnMarkers(_) => Lane::Exclusive,
        _ => Lane::Shared,
    }
}
