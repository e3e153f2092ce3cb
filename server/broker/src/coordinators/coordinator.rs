//! Runs one shard of `__consumer_offsets`: executes its effects in order, drives its timers and responds to its
//! callers.
//!
//! All shard operations and their appends run under one lock, so the log has the same order as the decisions. Nothing
//! waits while holding the lock. A separate task awaits the commit of each append.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use coordinator::group::{GroupCall, GroupConfig, GroupResponse};
use coordinator::{Effect, GroupShard, Now, Record, Shard, Token};
use model::causes::describe;
use model::record_batch::{BatchBuilder, BatchOptions};
use model::{ErrorCode, Offset, Timestamp};
use storage::Origin;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tracing::{error, warn};

use super::loading::{LoadError, load};
use crate::clock::Clock;
use crate::partitions::{Committed, Partition};

/// The maximum batch size. A larger write is split at record boundaries.
const BATCH_BYTES_MAX: usize = 512 * 1024;

enum Phase {
    Loading,
    Active(Box<GroupShard>),
    /// The outcome of a write is unknown, so the shard was dropped. It is loaded again once the log is committed.
    Stale,
    /// The log could not be read, or another broker leads the partition.
    Over,
}

/// Why a write did not reach the log in full.
enum WriteError {
    /// Nothing was appended.
    Refused(ErrorCode),
    /// The first batches were appended.
    Partial,
}

struct State {
    phase: Phase,
    callers: BTreeMap<Token, oneshot::Sender<GroupResponse>>,
    next_token: u64,
}

/// The coordinator for one `__consumer_offsets` partition that this node leads.
pub(crate) struct GroupCoordinator {
    partition: Arc<Partition>,
    clock: Clock,
    state: Mutex<State>,
    /// The next deadline may have changed.
    rescheduled: Notify,
}

impl GroupCoordinator {
    /// Starts loading the partition. Requests fail with COORDINATOR_LOAD_IN_PROGRESS until it is loaded.
    pub(crate) fn start(partition: Arc<Partition>, config: GroupConfig, clock: Clock) -> (Arc<Self>, JoinHandle<()>) {
        let state = State {
            phase: Phase::Loading,
            callers: BTreeMap::new(),
            next_token: 0,
        };
        let coordinator = Arc::new(GroupCoordinator {
            partition,
            clock,
            state: Mutex::new(state),
            rescheduled: Notify::new(),
        });
        let task = tokio::spawn(coordinator.clone().run(config));
        (coordinator, task)
    }

    /// Submits a request. The response arrives immediately or when the operation completes. It may never arrive if the
    /// coordinator resigns first.
    ///
    /// # Errors
    /// If the groups are still loading, or another broker coordinates them.
    pub(crate) fn submit(self: &Arc<Self>, call: GroupCall<'_>) -> Result<oneshot::Receiver<GroupResponse>, ErrorCode> {
        let now = self.now();
        let mut state = self.lock();
        let token = Token(state.next_token);
        let State {
            phase,
            callers,
            next_token,
        } = &mut *state;
        let shard = match phase {
            Phase::Loading | Phase::Stale => return Err(ErrorCode::CoordinatorLoadInProgress),
            Phase::Over => return Err(ErrorCode::NotCoordinator),
            Phase::Active(shard) => shard,
        };
        *next_token += 1;
        let (sender, answer) = oneshot::channel();
        callers.insert(token, sender);
        let mut effects = Vec::new();
        shard.handle(token, call, now, &mut effects);
        self.carry_out(&mut state, effects);
        Ok(answer)
    }

    /// Deletes the committed offsets of deleted topics.
    pub(crate) fn topics_deleted(self: &Arc<Self>, topics: &[String]) {
        let mut state = self.lock();
        let Phase::Active(shard) = &mut state.phase else { return };
        let mut effects = Vec::new();
        shard.topics_deleted(topics.iter().map(String::as_str), &mut effects);
        self.carry_out(&mut state, effects);
    }

    /// Resigns after the partition was moved or deleted. Pending requests fail with NOT_COORDINATOR.
    pub(crate) fn resign(self: &Arc<Self>) {
        let mut state = self.lock();
        if let Phase::Active(shard) = &mut state.phase {
            let mut effects = Vec::new();
            shard.resign(ErrorCode::NotCoordinator, &mut effects);
            self.carry_out(&mut state, effects);
        }
        state.phase = Phase::Over;
        state.callers.clear();
        self.rescheduled.notify_one();
    }

    pub(crate) fn partition(&self) -> &Partition {
        &self.partition
    }

    /// Serves the partition until it is given up, loading it again after each write with an unknown outcome.
    async fn run(self: Arc<Self>, config: GroupConfig) {
        loop {
            // Loading stops at the high watermark, which must first pass everything in the log. The previous leader may
            // have acknowledged all of it.
            if !self.partition.until_committed().await {
                return self.resign();
            }
            self.load_and_tick(config.clone()).await;
            let mut state = self.lock();
            let Phase::Stale = state.phase else { return };
            state.phase = Phase::Loading;
        }
    }

    /// Drops the shard, because it cannot know whether its last writes will be committed.
    fn reload(&self, state: &mut State) {
        if let Phase::Active(_) = state.phase {
            state.phase = Phase::Stale;
            // Waiting callers get NOT_COORDINATOR, which leaves the outcome open and makes them retry.
            state.callers.clear();
            self.rescheduled.notify_one();
        }
    }

    /// Loads the shard, then ticks for as long as it is active.
    async fn load_and_tick(self: &Arc<Self>, config: GroupConfig) {
        let partition = self.partition.clone();
        let loaded = tokio::task::spawn_blocking(move || load(&partition, GroupShard::new(config))).await;
        match loaded {
            Ok(Ok(shard)) => self.activate(shard),
            Ok(Err(error)) => return self.give_up(&error),
            // The node is shutting down.
            Err(_) => return,
        }
        while let Some(deadline) = self.next_wait() {
            match deadline {
                Some(deadline) => tokio::select! {
                    () = sleep_until(deadline) => self.tick(),
                    () = self.rescheduled.notified() => {}
                },
                None => self.rescheduled.notified().await,
            }
        }
    }

    fn activate(self: &Arc<Self>, mut shard: GroupShard) {
        let mut state = self.lock();
        if !matches!(state.phase, Phase::Loading) {
            return;
        }
        let mut effects = Vec::new();
        shard.loaded(self.now(), &mut effects);
        state.phase = Phase::Active(Box::new(shard));
        self.carry_out(&mut state, effects);
    }

    fn give_up(&self, error: &LoadError) {
        error!(partition = %self.partition.index(), error = describe(error), "cannot load consumer groups");
        self.lock().phase = Phase::Over;
    }

    /// Returns the time of the next tick, if any. The outer `None` means that the coordinator has stopped.
    fn next_wait(&self) -> Option<Option<Instant>> {
        let now = self.clock.monotonic();
        match &self.lock().phase {
            Phase::Over | Phase::Stale => None,
            Phase::Loading => Some(None),
            Phase::Active(shard) => Some(shard.next_deadline().map(|due| Instant::now() + due.since(now))),
        }
    }

    fn tick(self: &Arc<Self>) {
        let mut state = self.lock();
        let Phase::Active(shard) = &mut state.phase else { return };
        let mut effects = Vec::new();
        shard.on_tick(self.now(), &mut effects);
        self.carry_out(&mut state, effects);
    }

    /// Executes the shard's effects in order. The result of an append may add more effects.
    fn carry_out(self: &Arc<Self>, state: &mut State, effects: Vec<Effect<GroupResponse>>) {
        let mut effects = std::collections::VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::Respond { token, response } => {
                    // The caller's connection may be gone.
                    if let Some(caller) = state.callers.remove(&token) {
                        let _ = caller.send(response);
                    }
                }
                Effect::Append { write, records } => {
                    let Phase::Active(shard) = &mut state.phase else { return };
                    let mut more = Vec::new();
                    let now = self.now();
                    match append(&self.partition, &records, now.wall) {
                        Ok((end, committed)) => {
                            shard.appended(write, end);
                            match committed {
                                None => shard.committed(end, now, &mut more),
                                Some(committed) => self.await_commit(committed),
                            }
                        }
                        Err(WriteError::Refused(code)) => shard.append_failed(write, code, now, &mut more),
                        Err(WriteError::Partial) => {
                            warn!(partition = %self.partition.index(), "partial write, reloading groups");
                            self.reload(state);
                            break;
                        }
                    }
                    effects.extend(more);
                }
            }
        }
        self.rescheduled.notify_one();
    }

    fn await_commit(self: &Arc<Self>, committed: Committed) {
        let coordinator = self.clone();
        tokio::spawn(async move {
            match committed.await {
                Ok(Ok(())) => coordinator.committed(),
                Ok(Err(_)) | Err(_) => coordinator.reload(&mut coordinator.lock()),
            }
        });
    }

    fn committed(self: &Arc<Self>) {
        let high_watermark = self.partition.ends().high_watermark;
        let mut state = self.lock();
        let Phase::Active(shard) = &mut state.phase else { return };
        let mut effects = Vec::new();
        shard.committed(high_watermark, self.now(), &mut effects);
        self.carry_out(&mut state, effects);
    }

    fn now(&self) -> Now {
        Now {
            // Offset expiration uses this time.
            wall: self.clock.for_ages(),
            monotonic: self.clock.monotonic(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Appends the records of one write in one or more batches. Returns the offset after the last record and a receiver
/// that resolves when it is committed.
fn append(
    partition: &Arc<Partition>,
    records: &[Record],
    now: Timestamp,
) -> Result<(Offset, Option<Committed>), WriteError> {
    let refused = |code: ErrorCode| {
        // The change of the in-sync replicas is already logged, and every commit would repeat this.
        if code != ErrorCode::NotEnoughReplicas {
            warn!(topic = %partition.topic(), partition = %partition.index(), %code, "cannot append group coordinator records");
        }
        WriteError::Refused(code)
    };
    let mut last = None;
    for batch in build_batches(records, partition.options().max_message_bytes, now).map_err(refused)? {
        match partition.append(&batch, Origin::Coordinator, now, true) {
            Ok((appended, committed)) => last = Some((appended.last_offset.plus(1), committed)),
            Err(refusal) => {
                let error = refused(refusal.code);
                return Err(last.map_or(error, |_| WriteError::Partial));
            }
        }
    }
    last.ok_or(WriteError::Refused(ErrorCode::UnknownServerError))
}

/// Builds all batches before the first is appended, so that one above `limit_bytes` cannot cause a partial write.
fn build_batches(records: &[Record], limit_bytes: usize, now: Timestamp) -> Result<Vec<Bytes>, ErrorCode> {
    let mut batches = Vec::new();
    let mut left = records;
    while !left.is_empty() {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        let mut taken = 0;
        for record in left {
            let size = record.key.len() + record.value.as_ref().map_or(0, Bytes::len);
            if taken > 0 && builder.uncompressed_bytes() + size > BATCH_BYTES_MAX {
                break;
            }
            builder
                .append(now, Some(&record.key), record.value.as_deref(), &[])
                .map_err(|_| ErrorCode::UnknownServerError)?;
            taken += 1;
        }
        left = &left[taken..];
        let batch = builder.build().map_err(|_| ErrorCode::UnknownServerError)?;
        if batch.len() > limit_bytes {
            return Err(ErrorCode::MessageTooLarge);
        }
        batches.push(batch);
    }
    Ok(batches)
}

#[cfg(test)]
mod tests;
