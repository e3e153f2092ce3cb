//! Reaches the share coordinators, does the work that share groups have for them, and keeps their logs short.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use coordinator::TopicLookup;
use coordinator::group::{ShareGroupTopics, ShareWork};
use coordinator::share::requests::{ShareKey, StateRequest, outcome};
use coordinator::share::{FIRST_STATE_EPOCH, StoredState, coordinator_key};
use futures_util::future::{BoxFuture, join_all};
use model::causes::describe;
use model::{ErrorCode, coordinator_partition};
use protocol::{ApiKey, Text};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{Coordinators, Extras};
use crate::internal_topics::SHARE_TOPIC;
use crate::peers::own_context;
use crate::topic_creation::create_coordinator_topic;
use crate::view::View;

pub(crate) const SHARE_STATE_VERSIONS: [(ApiKey, RangeInclusive<i16>); 5] = [
    (ApiKey::InitializeShareGroupState, 0..=0),
    (ApiKey::ReadShareGroupState, 0..=0),
    (ApiKey::WriteShareGroupState, 0..=1),
    (ApiKey::DeleteShareGroupState, 0..=0),
    (ApiKey::ReadShareGroupStateSummary, 0..=1),
];
/// A coordinator that moves or loads is asked again, for `share.coordinator.write.timeout.ms`.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Each request to another broker takes a connection.
const REQUESTS_AT_ONCE_MAX: usize = 32;
const PRUNE_INTERVAL: Duration = Duration::from_secs(10);

/// The work of a group is done by one request at a time. A slow deletion could otherwise remove state that was initialized after it.
pub(super) type Turns = [Mutex<()>; 32];

impl Coordinators {
    /// # Errors
    /// The coordinator's refusal, or COORDINATOR_NOT_AVAILABLE if there is no answer.
    pub(crate) fn share_state<'a>(
        &'a self,
        key: &'a ShareKey,
        request: &StateRequest,
    ) -> BoxFuture<'a, Result<StoredState, ErrorCode>> {
        let (request, name) = (request.to_wire(key), coordinator_key(&key.0, key.1));
        let wait = self.broker.settings().share_groups.write_timeout;
        let deadline = Instant::now() + wait;
        Box::pin(async move {
            while Instant::now() < deadline {
                let response = match self.broker.view().coordinator_of(SHARE_TOPIC, &name) {
                    Some(it) if it == self.broker.id() => Some(
                        self.shares
                            .call(&own_context(&request), &request, Extras::default())
                            .await,
                    ),
                    Some(it) => self.share_peers.call(it, request.clone(), wait).await.ok(),
                    None => None,
                };
                match response.as_ref().map(outcome) {
                    Some(Err(code)) if code.is_retriable() && code != ErrorCode::FencedLeaderEpoch => {}
                    Some(outcome) => return outcome,
                    None => {}
                }
                sleep(RETRY_PAUSE).await;
            }
            Err(ErrorCode::CoordinatorNotAvailable)
        })
    }

    /// Once a coordinator has not answered, the remaining requests fail without being sent.
    pub(crate) async fn share_states(
        &self,
        requests: &[(ShareKey, StateRequest)],
    ) -> Vec<Result<StoredState, ErrorCode>> {
        let (mut outcomes, unanswered) = (Vec::new(), Err(ErrorCode::CoordinatorNotAvailable));
        for some in requests.chunks(REQUESTS_AT_ONCE_MAX) {
            create_coordinator_topic(&self.broker, SHARE_TOPIC).await;
            outcomes.extend(
                join_all(Vec::from_iter(
                    some.iter().map(|(key, request)| self.share_state(key, request)),
                ))
                .await,
            );
            if outcomes[outcomes.len() - some.len()..].contains(&unanswered) {
                break;
            }
        }
        outcomes.resize(requests.len(), unanswered);
        outcomes
    }

    pub(crate) fn share_topics(&self, group_id: &str) -> Result<ShareGroupTopics, ErrorCode> {
        self.groups.of(group_id)?.read(|it| it.share_topics(group_id))
    }

    pub(crate) fn has_share_work(&self, group_id: &str) -> bool {
        self.groups
            .of(group_id)
            .and_then(|it| it.read(|it| it.share_work(group_id)))
            .is_ok_and(|it| it != ShareWork::default())
    }

    pub(crate) async fn share_turn(&self, group_id: &str) -> MutexGuard<'_, ()> {
        let at = coordinator_partition(group_id, self.share_turns.len() as i32);
        self.share_turns[at.get() as usize].lock().await
    }

    /// Initializes and deletes the state that a share group intends to. The caller must have the group's turn.
    pub(crate) async fn do_share_work(&self, group_id: &Text, _turn: &MutexGuard<'_, ()>) -> Result<(), ErrorCode> {
        let coordinator = self.groups.of(group_id)?;
        let (work, view) = (coordinator.read(|it| it.share_work(group_id))?, self.broker.view());
        if work == ShareWork::default() {
            return Ok(());
        }
        // The share coordinators drop the state of a deleted topic by themselves.
        let count = |id| view.name(id).map_or(0, |it| view.partitions(&it));
        let mut requests = Vec::new();
        for &(partition, start) in work.initialize.iter().filter(|it| count(it.0.0) > 0) {
            requests.push((
                (group_id.clone(), partition),
                StateRequest::Initialize {
                    state_epoch: FIRST_STATE_EPOCH,
                    start,
                },
            ));
        }
        for &id in &work.delete {
            requests.extend((0..count(id)).map(|index| ((group_id.clone(), (id, index)), StateRequest::Delete)));
        }
        let mut failures = self.share_states(&requests).await.into_iter().filter_map(Result::err);
        // A later state epoch means that there is state already.
        if let Some(code) = failures.find(|it| *it != ErrorCode::FencedStateEpoch) {
            return Err(code);
        }
        coordinator.notify(&|shard, now, effects| shard.share_work_done(group_id, &work, now, effects));
        Ok(())
    }
}

/// Writes the checkpoints that are due, and deletes the records before those that are committed.
pub(crate) async fn prune_share_state(coordinators: Arc<Coordinators>) {
    loop {
        sleep(PRUNE_INTERVAL).await;
        for coordinator in coordinators.shares.all() {
            let partition = coordinator.partition().clone();
            let broker = coordinators.broker.clone();
            coordinator.notify(&|shard, now, effects| {
                if shard.is_checkpoint_due() {
                    let topics = View {
                        image: broker.controller().committed_image(),
                    };
                    shard.checkpoint(partition.log_end_offset(), &topics, now, effects);
                }
            });
            let start = coordinator.read(|it| it.unneeded_before()).unwrap_or_default();
            if start > partition.ends().log_start_offset {
                let deleting = tokio::task::spawn_blocking(move || {
                    if partition.delete_records_before(Some(start)).is_ok()
                        && let Err(error) = broker.directories().write_log_start(&partition, start)
                    {
                        warn!(topic = SHARE_TOPIC, partition = %partition.index(), error = describe(&error), "cannot store the log start offset");
                    }
                });
                drop(deleting.await);
            }
        }
    }
}
