//! Runs the shard of one partition that this node leads: loads it, drives its timers and responds to its callers.
//!
//! All inputs of the shard and their appends run under one lock, so the log has the same order as the decisions. Nothing
//! waits while holding the lock. A separate task awaits the commit of each append.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use coordinator::transaction::Markers;
use coordinator::{Call, Effect, GroupShard, Loader, Log, Now, Runner, Shard, Token};
use model::causes::describe;
use model::record_batch::BatchHeader;
use model::{ErrorCode, Monotonic, Offset, Timestamp};
use protocol::Response;
use replication::{Marker, Produced, VerificationGuard};
use storage::Origin;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tracing::{error, warn};

use super::loading::load;
use crate::clock::Clock;
use crate::partitions::{Committed, Partition};

/// While a disk is full, every request that writes is refused.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_mins(1);

enum Phase<S> {
    Loading,
    Active(Runner<S>),
    /// The outcome of a write is unknown, so the shard was dropped. It is loaded again once the log is committed.
    Stale,
    /// The log could not be read, or another broker leads the partition.
    Over,
}

struct State<S> {
    phase: Phase<S>,
    callers: BTreeMap<Token, oneshot::Sender<Response>>,
    next_token: u64,
    /// When the task wakes up next.
    next_tick: Option<Monotonic>,
    logged_refusals: LoggedRefusals,
}

/// When each cause of a refused append was last logged.
#[derive(Default)]
struct LoggedRefusals(BTreeMap<i16, Monotonic>);

impl LoggedRefusals {
    /// Returns whether to log this refusal.
    fn admit(&mut self, code: ErrorCode, now: Monotonic) -> bool {
        // The change of the in-sync replicas is already logged, and a fenced producer is told so.
        if matches!(code, ErrorCode::NotEnoughReplicas | ErrorCode::InvalidProducerEpoch) {
            return false;
        }

        let last = self.0.get(&code.code());
        let is_due = last.is_none_or(|last| now.since(*last) >= REFUSAL_LOG_INTERVAL);
        if is_due {
            self.0.insert(code.code(), now);
        }
        is_due
    }
}

/// Starts an attempt to write a transaction's markers. It is called under the coordinator's lock.
type SendMarkers<S> = Box<dyn Fn(&Arc<Coordinator<S>>, Markers) + Send + Sync>;

pub(crate) struct Coordinator<S> {
    partition: Arc<Partition>,
    clock: Clock,
    state: Mutex<State<S>>,
    send_markers: SendMarkers<S>,
    /// The next deadline has become earlier, or the coordinator has stopped.
    rescheduled: Notify,
}

/// The partition during one step, with the commits that its appends wait for.
struct Appends<'a> {
    partition: &'a Arc<Partition>,
    guard: Option<VerificationGuard>,
    uncommitted: Vec<Committed>,
    committed_end: Option<Offset>,
    refusals: Vec<ErrorCode>,
}

impl<S: Shard + Send + 'static> Coordinator<S> {
    /// Starts loading the partition. Requests fail with COORDINATOR_LOAD_IN_PROGRESS until it is loaded. A new partition has
    /// nothing to load, and is served at once.
    pub(crate) fn start(
        partition: Arc<Partition>,
        empty_shard: impl Fn() -> S + Send + 'static,
        send_markers: SendMarkers<S>,
        clock: Clock,
    ) -> (Arc<Self>, JoinHandle<()>) {
        let state = State {
            phase: Phase::Loading,
            callers: BTreeMap::new(),
            next_token: 0,
            next_tick: None,
            logged_refusals: LoggedRefusals::default(),
        };
        let coordinator = Arc::new(Coordinator {
            partition,
            clock,
            state: Mutex::new(state),
            send_markers,
            rescheduled: Notify::new(),
        });
        // The request that creates the topic is followed at once by a commit, which librdkafka's admin client does not retry.
        if coordinator.partition.is_leader() && coordinator.partition.log_end_offset() == Offset::ZERO {
            coordinator.activate(Loader::new(empty_shard()).finish());
        }
        let task = tokio::spawn(coordinator.clone().run(empty_shard));
        (coordinator, task)
    }

    /// Submits a request. The response arrives immediately or when the operation completes. It may never arrive if the
    /// coordinator resigns first.
    ///
    /// # Errors
    /// If the shard is still loading, or another broker leads the partition.
    pub(crate) fn submit(
        self: &Arc<Self>,
        call: Call<'_>,
        guard: Option<VerificationGuard>,
    ) -> Result<oneshot::Receiver<Response>, ErrorCode> {
        let mut state = self.lock();
        match state.phase {
            Phase::Loading | Phase::Stale => return Err(ErrorCode::CoordinatorLoadInProgress),
            Phase::Over => return Err(ErrorCode::NotCoordinator),
            Phase::Active(_) => state.next_token += 1,
        }
        let (token, (sender, answer)) = (Token(state.next_token), oneshot::channel());
        state.callers.insert(token, sender);
        self.step(&mut state, guard, &|shard, now, effects| {
            shard.handle(token, call, now, effects)
        });
        Ok(answer)
    }

    /// # Errors
    /// As for [`Coordinator::submit`].
    pub(crate) fn read<T>(&self, read: impl FnOnce(&S) -> T) -> Result<T, ErrorCode> {
        match &self.lock().phase {
            Phase::Loading | Phase::Stale => Err(ErrorCode::CoordinatorLoadInProgress),
            Phase::Over => Err(ErrorCode::NotCoordinator),
            Phase::Active(runner) => Ok(read(runner.shard())),
        }
    }

    /// Gives the shard an input that no request waits for, if it is loaded.
    pub(crate) fn notify(self: &Arc<Self>, input: &dyn Fn(&mut S, Now, &mut Vec<Effect>)) {
        self.step(&mut self.lock(), None, input);
    }

    /// Resigns after the partition was moved or deleted. Pending requests fail with NOT_COORDINATOR.
    pub(crate) fn resign(self: &Arc<Self>) {
        let mut state = self.lock();
        self.step(&mut state, None, &|shard, _, effects| {
            shard.resign(ErrorCode::NotCoordinator, effects)
        });
        state.phase = Phase::Over;
        state.callers.clear();
        self.rescheduled.notify_one();
    }

    pub(crate) fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    /// Serves the partition until it is given up, loading it again after each write with an unknown outcome.
    async fn run(self: Arc<Self>, empty_shard: impl Fn() -> S) {
        loop {
            if matches!(self.lock().phase, Phase::Loading) {
                // Loading stops at the high watermark, which must first pass everything in the log. The previous leader may
                // have acknowledged all of it.
                if !self.partition.until_committed().await {
                    return self.resign();
                }
                self.load(empty_shard()).await;
            }
            self.tick().await;
            let mut state = self.lock();
            let Phase::Stale = state.phase else { return };
            state.phase = Phase::Loading;
        }
    }

    /// Drops the shard, because it cannot know whether its last writes will be committed.
    fn reload(&self, state: &mut State<S>) {
        if let Phase::Active(_) = state.phase {
            state.phase = Phase::Stale;
            // Waiting callers get NOT_COORDINATOR, which leaves the outcome open and makes them retry.
            state.callers.clear();
            self.rescheduled.notify_one();
        }
    }

    async fn load(self: &Arc<Self>, shard: S) {
        let partition = self.partition.clone();
        match tokio::task::spawn_blocking(move || load(&partition, shard)).await {
            Ok(Ok(runner)) => self.activate(runner),
            Ok(Err(error)) => {
                let (topic, partition) = (self.partition.topic(), self.partition.index());
                error!(%topic, %partition, error = describe(&error), "cannot load the coordinator");
                self.lock().phase = Phase::Over;
            }
            // The node is shutting down.
            Err(_) => {}
        }
    }

    /// Drives the shard's timers for as long as it is active.
    async fn tick(self: &Arc<Self>) {
        while let Some(deadline) = self.next_wait() {
            match deadline {
                Some(deadline) => tokio::select! {
                    () = sleep_until(deadline) => self.notify(&S::on_tick),
                    () = self.rescheduled.notified() => {}
                },
                None => self.rescheduled.notified().await,
            }
        }
    }

    fn activate(self: &Arc<Self>, runner: Runner<S>) {
        let mut state = self.lock();
        if let Phase::Loading = state.phase {
            state.phase = Phase::Active(runner);
            self.step(&mut state, None, &S::loaded);
        }
    }

    /// Returns the time of the next tick, if any. The outer `None` means that the shard is not active.
    fn next_wait(&self) -> Option<Option<Instant>> {
        let now = self.clock.monotonic();
        let mut state = self.lock();
        state.next_tick = match &state.phase {
            Phase::Over | Phase::Stale | Phase::Loading => return None,
            Phase::Active(runner) => runner.shard().next_deadline(),
        };
        Some(state.next_tick.map(|due| Instant::now() + due.since(now)))
    }

    fn step(
        self: &Arc<Self>,
        state: &mut State<S>,
        guard: Option<VerificationGuard>,
        input: &dyn Fn(&mut S, Now, &mut Vec<Effect>),
    ) {
        let Phase::Active(runner) = &mut state.phase else {
            return;
        };
        let now = Now {
            // Offset expiration uses this time.
            wall: self.clock.for_ages(),
            monotonic: self.clock.monotonic(),
        };
        let mut log = Appends {
            partition: &self.partition,
            guard,
            uncommitted: Vec::new(),
            committed_end: None,
            refusals: Vec::new(),
        };
        // The caller's connection may be gone.
        let respond = |token, response| {
            if let Some(caller) = state.callers.remove(&token) {
                drop(caller.send(response));
            }
        };
        let stepped = runner.step(&mut log, now, |shard, effects| input(shard, now, effects), respond);

        for code in log.refusals {
            if state.logged_refusals.admit(code, now.monotonic) {
                warn!(topic = %self.partition.topic(), partition = %self.partition.index(), %code, "cannot append the coordinator's records");
            }
        }

        let Ok(to_send) = stepped else {
            warn!(topic = %self.partition.topic(), partition = %self.partition.index(), "partial write, reloading the coordinator");
            return self.reload(state);
        };
        let deadline = runner.shard().next_deadline();
        if deadline.is_some_and(|due| state.next_tick.is_none_or(|tick| due < tick)) {
            state.next_tick = deadline;
            self.rescheduled.notify_one();
        }
        for markers in to_send {
            (self.send_markers)(self, markers);
        }
        for committed in log.uncommitted {
            tokio::spawn(self.clone().await_commit(committed));
        }
        if let Some(end) = log.committed_end {
            self.step(state, None, &|shard, now, effects| shard.committed(end, now, effects));
        }
    }

    async fn await_commit(self: Arc<Self>, committed: Committed) -> Result<(), ErrorCode> {
        let result = committed.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower));
        let high_watermark = self.partition.ends().high_watermark;
        match result {
            Ok(()) => self.notify(&|shard, now, effects| shard.committed(high_watermark, now, effects)),
            Err(_) => self.reload(&mut self.lock()),
        }
        result
    }

    fn lock(&self) -> MutexGuard<'_, State<S>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Coordinator<GroupShard> {
    /// Appends a marker in order with the shard's own writes. The result arrives once the shard has applied it.
    ///
    /// # Errors
    /// As for [`Partition::append_marker`], and NOT_LEADER_OR_FOLLOWER while the shard is loading.
    pub(crate) fn append_marker(self: &Arc<Self>, marker: &Marker) -> Result<Option<Committed>, ErrorCode> {
        let mut state = self.lock();
        if let Phase::Loading | Phase::Stale = state.phase {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let appended = self.partition.append_marker(marker, self.clock.for_ages());
        let (appended, committed) = appended.map_err(|it| it.code)?;
        if let Some(end) = appended.map(|it| it.last_offset.plus(1)) {
            self.step(&mut state, None, &|shard, now, effects| {
                shard.marker_appended(marker.producer_id, marker.commits, end);
                if committed.is_none() {
                    shard.committed(end, now, effects);
                }
            });
        }
        Ok(committed.map(|committed| {
            let ((sender, applied), coordinator) = (oneshot::channel(), self.clone());
            tokio::spawn(async move { sender.send(coordinator.await_commit(committed).await) });
            applied
        }))
    }
}

impl Log for Appends<'_> {
    fn batch_bytes_max(&self) -> usize {
        self.partition.options().max_message_bytes
    }

    fn append(&mut self, batch: &Bytes, now: Timestamp) -> Result<Offset, ErrorCode> {
        let appended = match BatchHeader::parse(batch).is_ok_and(|it| it.attributes.is_transactional()) {
            false => self.partition.append(batch, Origin::Coordinator, now, true),
            true => self.partition.check_in_sync_replicas().and_then(|()| {
                let (batch, wait) = (batch[..].into(), true);
                self.partition.append_transactional(
                    Produced { batch, wait },
                    self.guard,
                    None,
                    Origin::Coordinator,
                    now,
                )
            }),
        };
        let (appended, committed) = appended.map_err(|it| it.code)?;
        let end = appended.last_offset.plus(1);
        match committed {
            Some(committed) => self.uncommitted.push(committed),
            None => self.committed_end = Some(end),
        }
        Ok(end)
    }

    fn refused(&mut self, code: ErrorCode) {
        self.refusals.push(code);
    }
}

#[cfg(test)]
mod tests;
