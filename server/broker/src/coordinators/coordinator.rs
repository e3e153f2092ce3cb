//! Runs the shard of one partition that this node leads: loads it, drives its timers and responds to its callers.
//!
//! All inputs of the shard and their appends run under one lock, so the log has the same order as the decisions. Nothing
//! waits while holding the lock. A separate task awaits the commit of each append.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use coordinator::{Call, Effect, Log, Now, Runner, Shard, Token};
use model::causes::describe;
use model::{ErrorCode, Offset, Timestamp};
use protocol::Response;
use storage::Origin;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tracing::{error, warn};

use super::loading::load;
use crate::clock::Clock;
use crate::partitions::{Committed, Partition};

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
}

pub(crate) struct Coordinator<S> {
    partition: Arc<Partition>,
    clock: Clock,
    state: Mutex<State<S>>,
    /// The next deadline may have changed.
    rescheduled: Notify,
}

/// The partition during one step, with the commits that its appends wait for.
struct Appends<'a> {
    partition: &'a Arc<Partition>,
    uncommitted: Vec<Committed>,
    committed_end: Option<Offset>,
}

impl<S: Shard + Send + 'static> Coordinator<S> {
    /// Starts loading the partition. Requests fail with COORDINATOR_LOAD_IN_PROGRESS until it is loaded.
    pub(crate) fn start(
        partition: Arc<Partition>,
        empty_shard: impl Fn() -> S + Send + 'static,
        clock: Clock,
    ) -> (Arc<Self>, JoinHandle<()>) {
        let state = State {
            phase: Phase::Loading,
            callers: BTreeMap::new(),
            next_token: 0,
        };
        let coordinator = Arc::new(Coordinator {
            partition,
            clock,
            state: Mutex::new(state),
            rescheduled: Notify::new(),
        });
        let task = tokio::spawn(coordinator.clone().run(empty_shard));
        (coordinator, task)
    }

    /// Submits a request. The response arrives immediately or when the operation completes. It may never arrive if the
    /// coordinator resigns first.
    ///
    /// # Errors
    /// If the shard is still loading, or another broker leads the partition.
    pub(crate) fn submit(self: &Arc<Self>, call: Call<'_>) -> Result<oneshot::Receiver<Response>, ErrorCode> {
        let mut state = self.lock();
        match state.phase {
            Phase::Loading | Phase::Stale => return Err(ErrorCode::CoordinatorLoadInProgress),
            Phase::Over => return Err(ErrorCode::NotCoordinator),
            Phase::Active(_) => state.next_token += 1,
        }
        let (token, (sender, answer)) = (Token(state.next_token), oneshot::channel());
        state.callers.insert(token, sender);
        self.step(&mut state, &|shard, now, effects| {
            shard.handle(token, call, now, effects)
        });
        Ok(answer)
    }

    /// Gives the shard an input that no request waits for, if it is loaded.
    pub(crate) fn notify(self: &Arc<Self>, input: &dyn Fn(&mut S, Now, &mut Vec<Effect>)) {
        self.step(&mut self.lock(), input);
    }

    /// Resigns after the partition was moved or deleted. Pending requests fail with NOT_COORDINATOR.
    pub(crate) fn resign(self: &Arc<Self>) {
        let mut state = self.lock();
        self.step(&mut state, &|shard, _, effects| {
            shard.resign(ErrorCode::NotCoordinator, effects)
        });
        state.phase = Phase::Over;
        state.callers.clear();
        self.rescheduled.notify_one();
    }

    pub(crate) fn partition(&self) -> &Partition {
        &self.partition
    }

    /// Serves the partition until it is given up, loading it again after each write with an unknown outcome.
    async fn run(self: Arc<Self>, empty_shard: impl Fn() -> S) {
        loop {
            // Loading stops at the high watermark, which must first pass everything in the log. The previous leader may
            // have acknowledged all of it.
            if !self.partition.until_committed().await {
                return self.resign();
            }
            self.load_and_tick(empty_shard()).await;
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

    /// Loads the shard, then ticks for as long as it is active.
    async fn load_and_tick(self: &Arc<Self>, shard: S) {
        let partition = self.partition.clone();
        match tokio::task::spawn_blocking(move || load(&partition, shard)).await {
            Ok(Ok(runner)) => self.activate(runner),
            Ok(Err(error)) => {
                let (topic, partition) = (self.partition.topic(), self.partition.index());
                error!(%topic, %partition, error = describe(&error), "cannot load the coordinator");
                self.lock().phase = Phase::Over;
            }
            // The node is shutting down.
            Err(_) => return,
        }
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
            self.step(&mut state, &S::loaded);
        }
    }

    /// Returns the time of the next tick, if any. The outer `None` means that the coordinator has stopped.
    fn next_wait(&self) -> Option<Option<Instant>> {
        let now = self.clock.monotonic();
        match &self.lock().phase {
            Phase::Over | Phase::Stale => None,
            Phase::Loading => Some(None),
            Phase::Active(runner) => Some(
                runner
                    .shard()
                    .next_deadline()
                    .map(|due| Instant::now() + due.since(now)),
            ),
        }
    }

    fn step(self: &Arc<Self>, state: &mut State<S>, input: &dyn Fn(&mut S, Now, &mut Vec<Effect>)) {
        let Phase::Active(runner) = &mut state.phase else {
            return;
        };
        let mut log = Appends {
            partition: &self.partition,
            uncommitted: Vec::new(),
            committed_end: None,
        };
        let now = Now {
            // Offset expiration uses this time.
            wall: self.clock.for_ages(),
            monotonic: self.clock.monotonic(),
        };
        // The caller's connection may be gone.
        let respond = |token, response| {
            if let Some(caller) = state.callers.remove(&token) {
                drop(caller.send(response));
            }
        };
        if runner
            .step(&mut log, now, |shard, effects| input(shard, now, effects), respond)
            .is_err()
        {
            warn!(topic = %self.partition.topic(), partition = %self.partition.index(), "partial write, reloading the coordinator");
            return self.reload(state);
        }
        for committed in log.uncommitted {
            tokio::spawn(self.clone().await_commit(committed));
        }
        if let Some(end) = log.committed_end {
            self.step(state, &|shard, now, effects| shard.committed(end, now, effects));
        }
        self.rescheduled.notify_one();
    }

    async fn await_commit(self: Arc<Self>, committed: Committed) {
        let Ok(Ok(())) = committed.await else {
            return self.reload(&mut self.lock());
        };
        let high_watermark = self.partition.ends().high_watermark;
        self.notify(&|shard, now, effects| shard.committed(high_watermark, now, effects));
    }

    fn lock(&self) -> MutexGuard<'_, State<S>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log for Appends<'_> {
    fn batch_bytes_max(&self) -> usize {
        self.partition.options().max_message_bytes
    }

    fn append(&mut self, batch: &Bytes, now: Timestamp) -> Result<Offset, ErrorCode> {
        let (appended, committed) = self
            .partition
            .append(batch, Origin::Coordinator, now, true)
            .map_err(|it| it.code)?;
        let end = appended.last_offset.plus(1);
        match committed {
            Some(committed) => self.uncommitted.push(committed),
            None => self.committed_end = Some(end),
        }
        Ok(end)
    }

    fn refused(&mut self, code: ErrorCode) {
        // The change of the in-sync replicas is already logged, and every commit would repeat this.
        if code != ErrorCode::NotEnoughReplicas {
            warn!(topic = %self.partition.topic(), partition = %self.partition.index(), %code, "cannot append the coordinator's records");
        }
    }
}

#[cfg(test)]
mod tests;
