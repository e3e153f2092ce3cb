//! What a worker knows of the cluster and of its group.
//!
//! A membership counts for one session from the start of its last confirmed heartbeat. Each layout reads the clock, so a
//! worker that wakes from a freeze has no tasks even before its next heartbeat.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use client::Topic;
use deployment::ProcessorName;
use deployment::assignment::Assignment;
use deployment::placement::{Layout, NextChange, NodeLayout, PartitionLayout, Placement, TopicLayout, TopicLimits};
use model::{BrokerId, LeaderEpoch, PartitionIndex};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::WorkerError;
use super::group::GROUP;

pub(super) const MESSAGE_BYTES_KEY: &str = "max.message.bytes";
pub(super) const SEGMENT_BYTES_KEY: &str = "segment.bytes";
/// Kafka's defaults.
const MESSAGE_BYTES: u32 = 1_048_588;
const SEGMENT_BYTES: u32 = 1 << 30;
const REFRESH_WAIT_MAX: Duration = Duration::from_secs(3);
const LAPSE_CHECK_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct GroupPlacement {
    id: BrokerId,
    state: watch::Sender<State>,
    /// Counts the requests for a refresh.
    pub(super) requested: watch::Sender<u64>,
    /// The last request that preceded the reading of the current topics.
    pub(super) refreshed: watch::Sender<u64>,
}

#[derive(Clone, Default)]
pub(super) struct State {
    pub(super) topics: Arc<Topics>,
    pub(super) assignment: Arc<Assignment>,
    member_until: Option<Instant>,
    /// Whether the internal topics and transactions have been found to work since the start.
    pub(super) is_prepared: bool,
    /// The last error, which may explain why the worker is no member or not prepared.
    error: Option<Arc<str>>,
    pub(super) failure: Option<WorkerError>,
}

#[derive(Default, PartialEq, Eq)]
pub(super) struct Topics {
    pub(super) by_name: BTreeMap<String, Topic>,
    /// By topic and key.
    pub(super) settings: BTreeMap<String, BTreeMap<String, String>>,
}

struct Snapshot {
    id: BrokerId,
    state: State,
    is_member: bool,
}

impl GroupPlacement {
    pub(super) fn new(id: BrokerId) -> Self {
        GroupPlacement {
            id,
            state: watch::Sender::default(),
            requested: watch::Sender::new(0),
            refreshed: watch::Sender::new(0),
        }
    }

    pub(super) fn state(&self) -> State {
        self.state.borrow().clone()
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(change);
    }

    pub(super) fn confirm_membership(&self, until: Instant) {
        self.state.send_if_modified(|state| {
            let had_lapsed = !state.is_member();
            state.member_until = Some(until);
            state.error.take_if(|_| state.is_prepared);
            had_lapsed
        });
    }

    pub(super) fn end_membership(&self) {
        self.change(|state| state.member_until = None);
    }

    pub(super) fn fail(&self, failure: WorkerError) {
        self.change(|state| (state.member_until, state.failure) = (None, Some(failure)));
    }

    /// Keeps an error for [`Layout::fault`], and logs it unless it is the same as the last.
    pub(super) fn note_error(&self, error: &str) {
        self.state.send_if_modified(|state| {
            if state.error.replace(error.into()).as_deref() != Some(error) {
                warn!(error, "a request to Kafka has failed; will retry");
            }
            false
        });
    }

    /// A membership lapses without any event. This makes it a change, at which the supervisor stops the tasks.
    pub(super) async fn announce_lapses(&self) -> Infallible {
        let mut announced = None;
        loop {
            sleep(LAPSE_CHECK_INTERVAL).await;
            let state = self.state();
            if !state.is_member() && state.member_until.is_some() && state.member_until != announced {
                announced = state.member_until;
                warn!(
                    group_id = GROUP,
                    "the membership is no longer confirmed; stopping all tasks"
                );
                self.change(|_| {});
            }
        }
    }
}

impl State {
    pub(super) fn is_member(&self) -> bool {
        self.member_until.is_some_and(|until| Instant::now() < until)
    }
}

impl Topics {
    pub(super) fn setting(&self, topic: &str, key: &str) -> Option<&str> {
        Some(self.settings.get(topic)?.get(key)?.as_str())
    }
}

impl Placement for GroupPlacement {
    fn node(&self) -> BrokerId {
        self.id
    }

    fn layout(&self) -> Box<dyn Layout> {
        let state = self.state();
        Box::new(Snapshot {
            id: self.id,
            is_member: state.is_member(),
            state,
        })
    }

    fn next_change(&self) -> NextChange {
        let mut changes = self.state.subscribe();
        Box::pin(async move {
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }

    fn is_worker(&self) -> bool {
        true
    }

    fn refresh(&self) -> NextChange {
        self.requested.send_modify(|count| *count += 1);
        let (request, mut refreshed) = (*self.requested.borrow(), self.refreshed.subscribe());
        Box::pin(async move {
            // A layout that is too old makes tasks back off until the next one.
            let _ = timeout(REFRESH_WAIT_MAX, refreshed.wait_for(|last| *last >= request)).await;
        })
    }
}

impl Layout for Snapshot {
    fn nodes(&self) -> Vec<NodeLayout> {
        let workers = self.state.assignment.workers.iter();
        let nodes = workers
            .filter_map(|it| BrokerId::from_wire(it.id))
            .map(|id| NodeLayout {
                id,
                is_live: true,
                runs_plugins: true,
            });
        nodes.collect()
    }

    fn topic(&self, name: &str) -> Option<TopicLayout> {
        self.state.topics.by_name.get(name).map(|it| TopicLayout {
            id: it.id,
            partitions: it.partitions.len(),
        })
    }

    /// Its leader and replicas are Kafka's brokers.
    fn partition(&self, topic: &str, index: PartitionIndex) -> Option<PartitionLayout> {
        let partition = self.state.topics.by_name.get(topic)?.partition(index)?;
        Some(PartitionLayout {
            leader: partition.leader,
            leader_epoch: partition.leader_epoch.unwrap_or(LeaderEpoch::new(0)),
            replicas: partition.replicas.clone(),
            is_moving: false,
        })
    }

    fn limits(&self, topic: &str) -> TopicLimits {
        let number = |key: &str| self.state.topics.setting(topic, key)?.parse::<u32>().ok();
        TopicLimits {
            max_message_bytes: number(MESSAGE_BYTES_KEY).unwrap_or(MESSAGE_BYTES),
            segment_bytes: number(SEGMENT_BYTES_KEY).unwrap_or(SEGMENT_BYTES),
        }
    }

    fn tasks(&self, name: &ProcessorName, input: &str) -> Vec<(PartitionIndex, PartitionLayout)> {
        let partitions = self
            .state
            .topics
            .by_name
            .get(input)
            .into_iter()
            .flat_map(|it| &it.partitions);
        let tasks = partitions.map(|partition| {
            let owner = self.state.assignment.owner(name.as_str(), partition.index);
            let task = PartitionLayout {
                leader: owner.filter(|_| self.is_member).map(|(worker, _)| worker),
                leader_epoch: owner.map_or(LeaderEpoch::new(0), |(_, epoch)| epoch),
                replicas: Vec::new(),
                is_moving: false,
            };
            (partition.index, task)
        });
        tasks.collect()
    }

    /// Another worker can join at any time, and needs the reports of this one.
    fn has_several_nodes(&self) -> bool {
        true
    }

    fn outdated_nodes(&self) -> Vec<BrokerId> {
        self.state.assignment.outdated_workers()
    }

    fn fault(&self) -> Option<String> {
        let cause = match (self.state.failure, self.state.error.as_deref()) {
            (Some(failure), _) => failure.to_string(),
            _ if self.is_member && self.state.is_prepared => return None,
            (None, Some(error)) => error.to_owned(),
            (None, None) if self.is_member => "it is preparing its topics".to_owned(),
            (None, None) => format!("Kafka has not confirmed that it is a member of group {GROUP}"),
        };
        Some(format!("worker {} runs no tasks: {cause}", self.id))
    }

    fn http_addresses(&self, worker: BrokerId) -> Vec<SocketAddr> {
        self.state.assignment.http_addresses(self.id, worker)
    }
}

#[cfg(test)]
mod tests {
    use client::Partition;
    use deployment::assignment::WorkerIdentity;
    use model::{TopicId, TopicName};

    use super::*;

    const ID: BrokerId = BrokerId::new(7);
    const SESSION: Duration = Duration::from_secs(10);

    /// A member that has the only task of processor `p`, which reads topic `t`.
    fn member() -> GroupPlacement {
        let worker = WorkerIdentity {
            id: ID.get(),
            process: String::new(),
            host: std::net::Ipv4Addr::LOCALHOST.into(),
            listeners: Vec::new(),
        };
        let candidate = Assignment::default().candidate(worker, false, None);
        let topic = Topic {
            name: TopicName::new("t").unwrap(),
            id: TopicId::ONE,
            internal: false,
            partitions: vec![Partition {
                index: PartitionIndex::new(0),
                leader: Some(BrokerId::new(1)),
                leader_epoch: None,
                replicas: Vec::new(),
                in_sync_replicas: Vec::new(),
                offline_replicas: Vec::new(),
            }],
        };
        let placement = GroupPlacement::new(ID);
        placement.change(|state| {
            state.assignment = Arc::new(Assignment::new(vec![candidate], Some([("p".to_owned(), 1)].into())));
            state.topics = Arc::new(Topics {
                by_name: [("t".to_owned(), topic)].into(),
                settings: BTreeMap::new(),
            });
            state.is_prepared = true;
        });
        placement.confirm_membership(Instant::now() + SESSION);
        placement
    }

    fn owner(placement: &GroupPlacement) -> Option<BrokerId> {
        placement.layout().tasks(&ProcessorName::new("p").unwrap(), "t")[0]
            .1
            .leader
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_has_no_tasks_after_a_session_without_a_heartbeat() {
        let placement = member();
        assert_eq!((owner(&placement), placement.layout().fault()), (Some(ID), None));
        tokio::time::advance(SESSION).await;
        assert_eq!(owner(&placement), None);
        assert!(placement.layout().fault().unwrap().contains("has not confirmed"));

        let change = placement.next_change();
        placement.confirm_membership(Instant::now() + SESSION);
        timeout(SESSION, change).await.unwrap();
        assert_eq!(owner(&placement), Some(ID));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lapse_is_announced_as_a_change() {
        let placement = member();
        tokio::select! {
            changed = timeout(2 * SESSION, placement.next_change()) => changed.unwrap(),
            never = placement.announce_lapses() => match never {},
        }
        assert_eq!(owner(&placement), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_of_a_pipeline_waits_for_workers_and_not_for_the_leader_of_its_input() {
        let placement = member();
        for assigned_or_not in ["p", "new"] {
            let name = ProcessorName::new(assigned_or_not).unwrap();
            let nodes = crate::pipelines::task_nodes(&placement, &name, "t");
            assert_eq!(nodes, [(PartitionIndex::new(0), ID)]);
        }
    }
}
