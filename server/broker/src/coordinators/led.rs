//! The coordinators of one internal topic on this node, and the routing of requests to them.
//!
//! A group or transactional id belongs to one partition and is coordinated by that partition's leader. A request for several
//! is split, and the responses are merged.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use coordinator::fan_out::{Targets, merge, split};
use coordinator::group::HeartbeatContext;
use coordinator::transaction::Markers;
use coordinator::{Call, Shard, TopicLookup, refusal};
use model::{ErrorCode, LeaderEpoch, PartitionIndex, ProducerId, Uuid, coordinator_partition};
use network::RequestContext;
use protocol::{Request, Response};
use replication::VerificationGuard;
use security::{Operation, Resource};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use super::coordinator::Coordinator;
use super::patterns;
use crate::node::Broker;
use crate::partitions::Partition;
use crate::view::View;

/// How long a transaction's request waits for its commit, which stalls while an in-sync follower is silent.
const TRANSACTION_WAIT_MAX: Duration = Duration::from_secs(5);

struct Running<S> {
    coordinator: Arc<Coordinator<S>>,
    task: AbortHandle,
    epoch: Option<LeaderEpoch>,
}

/// The coordinators of the partitions of one topic that this node leads.
pub(crate) struct Led<S> {
    broker: Arc<Broker>,
    topic: &'static str,
    running: RwLock<BTreeMap<PartitionIndex, Running<S>>>,
}

/// What a handler has prepared for a request.
#[derive(Clone, Copy, Default)]
pub(crate) struct Extras {
    /// See [`Call::new_producer_id`].
    pub(crate) new_producer_id: Option<ProducerId>,
    /// Lets the request's records begin a transaction in the coordinator's partition.
    pub(crate) guard: Option<VerificationGuard>,
}

impl TopicLookup for View {
    fn id(&self, name: &str) -> Option<Uuid> {
        self.image.topics.by_name(name).map(|topic| topic.id)
    }

    fn partitions(&self, name: &str) -> i32 {
        self.partition_count(name).unwrap_or(0)
    }

    fn name(&self, id: Uuid) -> Option<String> {
        self.image.topics.by_id(id).map(|topic| topic.name.as_str().to_owned())
    }
}

impl<S: Shard + Send + 'static> Led<S> {
    pub(super) fn new(broker: Arc<Broker>, topic: &'static str) -> Self {
        Led {
            broker,
            topic,
            running: RwLock::default(),
        }
    }

    /// Starts a partition's coordinator, unless one was started with the same `epoch`.
    pub(super) fn start(
        &self,
        partition: &Arc<Partition>,
        epoch: Option<LeaderEpoch>,
        empty_shard: impl Fn() -> S + Send + 'static,
        send_markers: impl Fn(&Arc<Coordinator<S>>, Markers) + Send + Sync + 'static,
    ) {
        let mut running = self.running.write().unwrap_or_else(PoisonError::into_inner);
        if running.get(&partition.index()).is_some_and(|it| it.epoch == epoch) {
            return;
        }
        if let Some(earlier) = running.remove(&partition.index()) {
            earlier.stop();
        }
        let clock = self.broker.clock().clone();
        let (coordinator, task) = Coordinator::start(partition.clone(), empty_shard, Box::new(send_markers), clock);
        let task = task.abort_handle();
        running.insert(
            partition.index(),
            Running {
                coordinator,
                task,
                epoch,
            },
        );
    }

    pub(super) fn stop(&self, index: PartitionIndex) {
        let mut running = self.running.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(running) = running.remove(&index) {
            running.stop();
        }
    }

    pub(super) fn stop_all(&self) {
        let mut running = self.running.write().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *running).into_values().for_each(Running::stop);
    }

    /// Handles any request of the shard's APIs.
    pub(crate) async fn call(&self, context: &RequestContext, request: &Request, extras: Extras) -> Response {
        let (version, view) = (context.api_version, self.broker.view());
        let Some(partitions) = view.partition_count(self.topic) else {
            return match request {
                Request::ListGroups(_) | Request::ListTransactions(_) => refusal(request, version, ErrorCode::None),
                _ => refusal(request, version, ErrorCode::NotCoordinator),
            };
        };
        let parts: Vec<(Option<Arc<Coordinator<S>>>, Request)> = match split(request.clone(), version, partitions) {
            Targets::Some(parts) => parts.into_iter().map(|(index, part)| (self.get(index), part)).collect(),
            Targets::AllLocal(part) => self.all().into_iter().map(|it| (Some(it), part.clone())).collect(),
        };
        let submitted = Vec::from_iter(parts.into_iter().map(|(coordinator, part)| {
            let coordinator = coordinator.ok_or(ErrorCode::NotCoordinator);
            let answer = coordinator.and_then(|it| self.submit(context, &view, &it, &part, extras));
            (part, answer)
        }));
        let deadline = self.wait_max(request).map(|wait| Instant::now() + wait);
        let mut answers = Vec::with_capacity(submitted.len());
        for (part, answer) in submitted {
            let answer = match (answer, deadline) {
                (Err(code), _) => Err(code),
                (Ok(answer), None) => Ok(answer.await),
                (Ok(answer), Some(at)) => timeout_at(at, answer).await.or(Err(ErrorCode::CoordinatorNotAvailable)),
            };
            let answer = answer.and_then(|answer| answer.map_err(|_| ErrorCode::NotCoordinator));
            answers.push(answer.unwrap_or_else(|code| refusal(&part, version, code)));
        }
        merge(answers).unwrap_or_else(|| refusal(request, version, ErrorCode::None))
    }

    fn submit(
        &self,
        context: &RequestContext,
        view: &View,
        coordinator: &Arc<Coordinator<S>>,
        request: &Request,
        extras: Extras,
    ) -> Result<oneshot::Receiver<Response>, ErrorCode> {
        if self.broker.check_leads(coordinator.partition(), None).is_err() {
            return Err(ErrorCode::NotCoordinator);
        }
        let mut entropy = [0; 16];
        if matches!(request, Request::JoinGroup(_))
            || matches!(request, Request::ConsumerGroupHeartbeat(it) if it.member_id.is_empty())
        {
            getrandom::fill(&mut entropy).or(Err(ErrorCode::UnknownServerError))?;
        }
        let timing = match request {
            Request::ConsumerGroupHeartbeat(it) => Some(self.broker.group_options(&it.group_id).consumer),
            Request::ShareGroupHeartbeat(it) => Some(self.broker.group_options(&it.group_id).share),
            _ => None,
        };
        let matching = &|pattern: &str| patterns::matching(&self.broker, &context.caller, pattern);
        let heartbeat = timing.map(|it| HeartbeatContext {
            heartbeat_interval: it.heartbeat_interval,
            session_timeout: it.session_timeout,
            assignment_interval: it.assignment_interval,
            principal: &context.caller.principal.name,
            matching,
        });
        let may_describe = &|topic: &str| {
            let authorizer = self.broker.authorizer();
            authorizer
                .check(&context.caller, Operation::Describe, Resource::Topic(topic))
                .is_ok()
        };
        let call = Call {
            request,
            version: context.api_version,
            client_id: context.client_id.as_deref().unwrap_or_default(),
            client_address: context.caller.address.ip(),
            connection: context.connection,
            new_producer_id: extras.new_producer_id,
            entropy,
            topics: view,
            may_describe,
            heartbeat: heartbeat.as_ref(),
        };
        coordinator.submit(call, extras.guard)
    }

    /// `None` for the requests of a classic group's members, which have timeouts of their own.
    fn wait_max(&self, request: &Request) -> Option<Duration> {
        match request {
            _ if self.topic == crate::internal_topics::SHARE_TOPIC => {
                Some(self.broker.settings().share_groups.write_timeout)
            }
            Request::OffsetCommit(_)
            | Request::TxnOffsetCommit(_)
            | Request::ConsumerGroupHeartbeat(_)
            | Request::ShareGroupHeartbeat(_)
            | Request::AlterShareGroupOffsets(_)
            | Request::DeleteShareGroupOffsets(_) => Some(self.broker.settings().groups.offset_commit_timeout),
            Request::InitProducerId(_) | Request::AddPartitionsToTxn(_) | Request::EndTxn(_) => {
                Some(TRANSACTION_WAIT_MAX)
            }
            _ => None,
        }
    }

    /// The coordinator of a key, if this broker runs it.
    pub(super) fn of(&self, key: &str) -> Result<Arc<Coordinator<S>>, ErrorCode> {
        let partitions = self.broker.view().partition_count(self.topic);
        let found = partitions.and_then(|count| self.get(coordinator_partition(key, count)));
        found
            .filter(|it| self.broker.check_leads(it.partition(), None).is_ok())
            .ok_or(ErrorCode::NotCoordinator)
    }

    pub(super) fn get(&self, index: PartitionIndex) -> Option<Arc<Coordinator<S>>> {
        let running = self.running.read().unwrap_or_else(PoisonError::into_inner);
        running.get(&index).map(|running| running.coordinator.clone())
    }

    pub(super) fn all(&self) -> Vec<Arc<Coordinator<S>>> {
        let running = self.running.read().unwrap_or_else(PoisonError::into_inner);
        running.values().map(|running| running.coordinator.clone()).collect()
    }
}

impl<S: Shard + Send + 'static> Running<S> {
    fn stop(self) {
        self.coordinator.resign();
        self.task.abort();
    }
}
