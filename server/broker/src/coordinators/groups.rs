//! The group coordinators of this node and the routing of requests to them.
//!
//! A group belongs to one partition of `__consumer_offsets` and is coordinated by that partition's leader. A request
//! for several groups is split by group, and the responses are merged in request order.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use coordinator::group::fan_out::{Targets, merge, split};
use coordinator::group::{GroupConfig, refusal};
use coordinator::{Call, GroupShard, TopicLookup};
use model::{ErrorCode, PartitionIndex, Uuid};
use network::RequestContext;
use protocol::messages::list_groups_response::ListGroupsResponse;
use protocol::{Request, Response};
use tokio::task::AbortHandle;

use super::coordinator::Coordinator;
use crate::internal_topics::OFFSETS_TOPIC;
use crate::node::Broker;
use crate::partitions::Partition;
use crate::settings::group_config;
use crate::view::View;

type GroupCoordinator = Coordinator<GroupShard>;

struct Running {
    coordinator: Arc<GroupCoordinator>,
    task: AbortHandle,
}

/// All group coordinators of this node.
pub(crate) struct Groups {
    config: GroupConfig,
    broker: Arc<Broker>,
    running: RwLock<BTreeMap<PartitionIndex, Running>>,
}

impl TopicLookup for View {
    fn id(&self, name: &str) -> Option<Uuid> {
        self.image.topics.by_name(name).map(|topic| topic.id)
    }

    fn has_partition(&self, name: &str, partition: i32) -> bool {
        let index = PartitionIndex::from_wire(partition);
        index.is_some_and(|index| self.image.topics.partition(name, index).is_some())
    }

    fn name(&self, id: Uuid) -> Option<String> {
        self.image.topics.by_id(id).map(|topic| topic.name.as_str().to_owned())
    }
}

impl Groups {
    pub(crate) fn new(broker: Arc<Broker>) -> Self {
        Groups {
            config: group_config(&broker.settings()),
            broker,
            running: RwLock::default(),
        }
    }

    /// Starts the coordinator for an offsets partition that this node now leads.
    pub(crate) fn start(&self, partition: Arc<Partition>) {
        let index = partition.index();
        let mut running = self.running.write().unwrap_or_else(PoisonError::into_inner);
        running.entry(index).or_insert_with(|| {
            let config = self.config.clone();
            let empty_shard = move || GroupShard::new(config.clone());
            let (coordinator, task) = Coordinator::start(partition, empty_shard, self.broker.clock().clone());
            Running {
                coordinator,
                task: task.abort_handle(),
            }
        });
    }

    /// Stops the coordinator for a partition that this node no longer leads.
    pub(crate) fn stop(&self, index: PartitionIndex) {
        let mut running = self.running.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(Running { coordinator, task }) = running.remove(&index) {
            coordinator.resign();
            task.abort();
        }
    }

    /// Stops all coordinators.
    pub(crate) fn stop_all(&self) {
        let mut running = self.running.write().unwrap_or_else(PoisonError::into_inner);
        for Running { coordinator, task } in std::mem::take(&mut *running).into_values() {
            coordinator.resign();
            task.abort();
        }
    }

    pub(crate) fn topics_deleted(&self, topics: &[String]) {
        for coordinator in self.all() {
            coordinator.notify(&|shard, _, effects| shard.topics_deleted(topics.iter().map(String::as_str), effects));
        }
    }

    /// Handles any request of the group protocol.
    pub(crate) async fn call(&self, context: &RequestContext, request: Request) -> Response {
        let (version, view) = (context.api_version, self.broker.view());
        let partitions = view
            .image
            .topics
            .by_name(OFFSETS_TOPIC)
            .map_or(0, |topic| topic.partitions.len());
        let Some(partitions) = i32::try_from(partitions).ok().filter(|count| *count > 0) else {
            return match request {
                Request::ListGroups(_) => ListGroupsResponse::default().into(),
                request => refusal(&request, version, ErrorCode::NotCoordinator),
            };
        };
        let parts: Vec<(Option<Arc<GroupCoordinator>>, Request)> = match split(request.clone(), version, partitions) {
            Targets::Some(parts) => parts.into_iter().map(|(index, part)| (self.get(index), part)).collect(),
            Targets::AllLocal(part) => self.all().into_iter().map(|it| (Some(it), part.clone())).collect(),
        };
        let mut answers = Vec::with_capacity(parts.len());
        for (coordinator, part) in parts {
            answers.push(match coordinator {
                Some(coordinator) => self.ask(context, &view, &coordinator, &part).await,
                None => refusal(&part, version, ErrorCode::NotCoordinator),
            });
        }
        merge(answers).unwrap_or_else(|| refusal(&request, version, ErrorCode::None))
    }

    async fn ask(
        &self,
        context: &RequestContext,
        view: &View,
        coordinator: &Arc<GroupCoordinator>,
        request: &Request,
    ) -> Response {
        let version = context.api_version;
        if self.broker.check_leads(coordinator.partition(), None).is_err() {
            return refusal(request, version, ErrorCode::NotCoordinator);
        }
        let mut entropy = [0; 16];
        if getrandom::fill(&mut entropy).is_err() {
            return refusal(request, version, ErrorCode::UnknownServerError);
        }
        let answer = coordinator.submit(Call {
            request,
            version,
            client_id: context.client_id.as_deref().unwrap_or_default(),
            client_address: context.caller.address.ip(),
            entropy,
            topics: view,
        });
        let answer = match (answer, request) {
            (Err(code), _) => Err(code),
            // A commit stalls while an in-sync follower is silent.
            (Ok(answer), Request::OffsetCommit(_)) => {
                let limited = tokio::time::timeout(self.broker.settings().groups.offset_commit_timeout, answer);
                limited.await.map_err(|_| ErrorCode::CoordinatorNotAvailable)
            }
            (Ok(answer), _) => Ok(answer.await),
        };
        let answer = answer.and_then(|answer| answer.map_err(|_| ErrorCode::NotCoordinator));
        answer.unwrap_or_else(|code| refusal(request, version, code))
    }

    fn get(&self, index: PartitionIndex) -> Option<Arc<GroupCoordinator>> {
        let running = self.running.read().unwrap_or_else(PoisonError::into_inner);
        running.get(&index).map(|running| running.coordinator.clone())
    }

    fn all(&self) -> Vec<Arc<GroupCoordinator>> {
        let running = self.running.read().unwrap_or_else(PoisonError::into_inner);
        running.values().map(|running| running.coordinator.clone()).collect()
    }
}
