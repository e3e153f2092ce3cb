//! One fetcher: sends a request to its leader, applies the response, waits for the syncs and repeats.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model::causes::describe;
use model::{BrokerId, LeaderEpoch, Offset};
use network::Peer;
use protocol::Response;
use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use replication::{FetchPosition, Fetched, Fetcher, FollowError, PartitionKey};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use crate::node::Broker;
use crate::partitions::{Committed, Partition};
use crate::peers::{self, PeerError};
use crate::throttles::{SharedThrottle, follower_rate};

/// The delay before a failed connection is opened again.
const RECONNECT_WAIT: Duration = Duration::from_millis(100);
/// How long a new partition waits for the request in flight. Then that request is abandoned with its connection.
const NEW_PARTITION_WAIT_MAX: Duration = Duration::from_millis(20);
/// How long the next request waits for syncs. A slower partition misses it.
const SYNC_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a response may be overdue without a byte arriving. TCP would take minutes to give up or to try again.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// The number of failures in a row from which they are logged. A few are normal at each change of leader.
const FAILURES_LOGGED_MIN: u32 = 8;
/// The largest response that is applied without a blocking thread.
const QUICK_BYTES_MAX: usize = 2 << 20;
const QUICK_PARTITIONS_MAX: usize = 64;
const EARLIEST_TIMESTAMP: i64 = -2;

/// What all fetchers of a broker share.
pub(super) struct Shared {
    pub(super) broker: Arc<Broker>,
    throttle: SharedThrottle,
    pub(super) received_bytes: AtomicU64,
    pub(super) truncations: AtomicU64,
}

/// The partitions that a fetcher must start or stop following.
#[derive(Default)]
pub(super) struct Changes {
    follows: Mutex<BTreeMap<PartitionKey, bool>>,
    changed: Notify,
}

struct Answer {
    partition: Arc<Partition>,
    asked: FetchPosition,
    fetched: Fetched,
}

struct Task {
    shared: Arc<Shared>,
    leader: BrokerId,
    purpose: String,
    fetcher: Fetcher,
    peer: Option<Peer>,
}

/// Runs until the task is aborted.
pub(super) async fn run(shared: Arc<Shared>, leader: BrokerId, number: usize, changes: Arc<Changes>) {
    let broker = shared.broker.clone();
    let mut task = Task {
        shared,
        leader,
        purpose: format!("fetcher-{number}"),
        fetcher: Fetcher::new(broker.id(), broker.epoch(), (&broker.settings().replication).into()),
        peer: None,
    };
    let mut failures = 0u32;
    loop {
        let Some(request) = task.next_request(&changes) else {
            let wait = task.fetcher.wait(broker.clock().monotonic());
            let _ = timeout(wait, changes.added()).await;
            continue;
        };
        match task.exchange(request, &changes).await {
            Ok(answers) => {
                if std::mem::take(&mut failures) >= FAILURES_LOGGED_MIN {
                    info!(broker_id = %leader, "fetching from the leader again");
                }
                task.apply(answers).await;
            }
            Err(error) => {
                failures = failures.saturating_add(1);
                if is_logged(failures) {
                    warn!(broker_id = %leader, failures, error = describe(&error), "cannot fetch from the leader");
                }
                task.fetcher.reset();
                sleep(RECONNECT_WAIT).await;
            }
        }
    }
}

impl Task {
    fn next_request(&mut self, changes: &Changes) -> Option<FetchRequest> {
        let follows = std::mem::take(&mut *changes.lock());
        for (key, is_followed) in follows {
            match is_followed {
                true => self.fetcher.add(key),
                false => self.fetcher.remove(key),
            }
        }
        let Shared { broker, throttle, .. } = &*self.shared;
        let now = broker.clock().monotonic();
        self.fetcher.request(now, |(topic, index)| {
            let partition = broker.partitions().get(topic, index)?;
            let is_allowed = follower_rate(broker, &partition).is_none_or(|rate| throttle.allows(rate, now));
            partition.fetch_position(self.leader).filter(|_| is_allowed)
        })
    }

    /// Sends a request. The connection is kept only if the response arrives.
    async fn exchange(&mut self, request: FetchRequest, changes: &Changes) -> Result<Vec<Answer>, PeerError> {
        let broker = &self.shared.broker;
        let peer = match self.peer.take() {
            Some(peer) => peer,
            None => peers::connect(broker, self.leader, &self.purpose).await?,
        };
        let settings = broker.settings().replication;
        // The first request of a session is never abandoned, so a stream of new partitions cannot stall the others.
        let may_abandon = request.session_epoch > 0;
        let response = tokio::select! {
            biased;
            response = peers::fetch(&peer, request, settings.socket_timeout) => response?,
            () = peer.silent_for(settings.fetch_wait_max + SILENCE_MAX) => return Err(PeerError::Silent),
            () = changes.overdue(), if may_abandon => {
                self.fetcher.reset();
                return Ok(Vec::new());
            }
        };
        let mut answers = Vec::new();
        for ((topic, index), asked, mut fetched) in self.fetcher.on_response(response).map_err(PeerError::Refused)? {
            let Some(partition) = broker.partitions().get(topic, index) else {
                continue;
            };
            if let Fetched::OutOfRange {
                log_start_offset: start @ None,
            } = &mut fetched
            {
                *start = leader_log_start(broker, &peer, &partition, asked.leader_epoch).await?;
            }
            answers.push(Answer {
                partition,
                asked,
                fetched,
            });
        }
        self.peer = Some(peer);
        Ok(answers)
    }

    async fn apply(&mut self, answers: Vec<Answer>) {
        if answers.is_empty() {
            return;
        }
        let shared = self.shared.clone();
        // As for a produce request, a change of threads would cost more than the write to the page cache.
        let applied = match are_quick_appends(&answers) {
            true => catch_unwind(AssertUnwindSafe(|| shared.apply(answers))).ok(),
            false => tokio::task::spawn_blocking(move || shared.apply(answers)).await.ok(),
        };
        // A panic must not end the fetcher, which nothing would restart.
        let Some(applied) = applied else {
            return self.fetcher.reset();
        };
        let deadline = Instant::now() + SYNC_WAIT_MAX;
        for (partition, outcome) in applied {
            match outcome {
                Ok(synced) => {
                    self.fetcher.on_success(partition.key());
                    if let Some(synced) = synced {
                        // The replica has no position until its sync succeeds.
                        let _ = timeout_at(deadline, synced).await;
                    }
                }
                Err(error) => {
                    let failures = self
                        .fetcher
                        .on_failure(partition.key(), self.shared.broker.clock().monotonic());
                    if is_logged(failures) {
                        let (topic, partition, error) = (partition.topic(), partition.index(), describe(&error));
                        warn!(%topic, %partition, broker_id = %self.leader, failures, error, "cannot replicate the partition");
                    }
                }
            }
        }
    }
}

type Applied = (Arc<Partition>, Result<Option<Committed>, FollowError>);

impl Shared {
    pub(super) fn new(broker: Arc<Broker>) -> Self {
        Shared {
            broker,
            throttle: SharedThrottle::default(),
            received_bytes: AtomicU64::new(0),
            truncations: AtomicU64::new(0),
        }
    }

    /// Writes the answers to the logs. Blocks on the disk.
    fn apply(&self, answers: Vec<Answer>) -> Vec<Applied> {
        let (directories, now) = (self.broker.directories(), self.broker.clock().now());
        let (mut applied, mut trimmed) = (Vec::with_capacity(answers.len()), Vec::new());
        for Answer {
            partition,
            asked,
            fetched,
        } in answers
        {
            self.received_bytes
                .fetch_add(fetched.size_bytes() as u64, Ordering::Relaxed);
            self.truncations
                .fetch_add(matches!(fetched, Fetched::Diverged(_)).into(), Ordering::Relaxed);
            if follower_rate(&self.broker, &partition).is_some() {
                self.throttle.spend(fetched.size_bytes());
            }
            let outcome = partition.apply_fetched(asked, &fetched, now, directories.checkpoint_lowering(&partition));
            if partition.ends().log_start_offset != asked.log_start_offset {
                trimmed.push(partition.clone());
            }
            applied.push((partition, outcome));
        }
        // The next request reports the new log start offsets, which completes a DeleteRecords request.
        if !trimmed.is_empty()
            && let Err(error) = directories.write_checkpoints(&trimmed)
        {
            warn!(error = describe(&error), "cannot write checkpoints");
        }
        applied
    }
}

impl Changes {
    pub(super) fn set(&self, key: PartitionKey, is_followed: bool) {
        self.lock().insert(key, is_followed);
        self.changed.notify_one();
    }

    /// Resolves when there is a partition to start following.
    async fn added(&self) {
        while !self.lock().values().any(|is_followed| *is_followed) {
            self.changed.notified().await;
        }
    }

    async fn overdue(&self) {
        self.added().await;
        sleep(NEW_PARTITION_WAIT_MAX).await;
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartitionKey, bool>> {
        self.follows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Asks a leader for its log start offset, which Kafka's out-of-range answer lacks.
pub(crate) async fn leader_log_start(
    broker: &Broker,
    peer: &Peer,
    partition: &Partition,
    leader_epoch: Option<LeaderEpoch>,
) -> Result<Option<Offset>, PeerError> {
    let asked = ListOffsetsPartition {
        partition_index: partition.index().get(),
        current_leader_epoch: leader_epoch.map_or(-1, LeaderEpoch::get),
        timestamp: EARLIEST_TIMESTAMP,
        ..ListOffsetsPartition::default()
    };
    let request = ListOffsetsRequest {
        replica_id: broker.id().get(),
        topics: vec![ListOffsetsTopic {
            name: partition.topic().as_str().into(),
            partitions: vec![asked],
            ..ListOffsetsTopic::default()
        }],
        ..ListOffsetsRequest::default()
    };
    let Response::ListOffsets(response) = peer.call(request.into(), i16::MAX, SILENCE_MAX).await? else {
        return Ok(None);
    };
    let answer = response.topics.first().and_then(|topic| topic.partitions.first());
    Ok(answer
        .filter(|it| it.error_code == 0)
        .and_then(|it| Offset::from_wire(it.offset)))
}

/// Whether the answers only extend logs that keep up with their leader. A truncation, a new epoch and a new log start
/// offset each wait for the disk, and a replica that catches up can write faster than its disk.
fn are_quick_appends(answers: &[Answer]) -> bool {
    let only_extends = |Answer {
                            partition,
                            asked,
                            fetched,
                        }: &Answer| {
        matches!(fetched, Fetched::Records { ends, .. } if ends.log_start_offset <= asked.log_start_offset)
            && asked.log_start_offset < asked.offset
            && asked.last_epoch == asked.leader_epoch
            && partition.is_in_sync()
    };
    answers.len() <= QUICK_PARTITIONS_MAX
        && answers.iter().map(|it| it.fetched.size_bytes()).sum::<usize>() <= QUICK_BYTES_MAX
        && answers.iter().all(only_extends)
}

/// A lasting failure is logged at growing intervals.
fn is_logged(failures: u32) -> bool {
    failures >= FAILURES_LOGGED_MIN && failures.is_power_of_two()
}
