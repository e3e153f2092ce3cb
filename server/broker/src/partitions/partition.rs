//! One partition on this node: locking, syncs and wake-ups around its replica.
//!
//! The lock is held for appends to the page cache and for bookkeeping, never for a sync. Reads use the log's reader and
//! take no lock. The high watermark that bounds them is published atomically.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use bytes::Bytes;
use model::record_batch::DecompressionLimit;
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicName, TopicPartition, Uuid};
use replication::{Effect, Produced, Replica, WaiterId};
use storage::disk::FailureKind;
use storage::{
    DamagedRange, DeleteRecordsError, Disk, LogOptions, LogReader, Origin, PartitionLog, ReadError, ReadRequest,
    Scrubbed, SyncHandle, Wait,
};
use tokio::sync::{Notify, oneshot};
use tracing::error;

use super::{Flusher, LogDisk};
use crate::cleaner::CleaningState;
use crate::errors::{Refusal, describe};

/// The minimum time between the starts of two syncs of a log under concurrent produce requests. On a fast disk, this
/// lets more requests share a sync, which costs more CPU than appending a small batch. A single producer that awaits
/// each response is never delayed.
const SYNC_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The readable offset range of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ends {
    pub(crate) log_start_offset: Offset,
    pub(crate) high_watermark: Offset,
}

/// The fetch result of one partition.
pub(crate) struct Slice {
    pub(crate) records: Bytes,
    pub(crate) ends: Option<Ends>,
    /// Nothing was read, because the read would have blocked on the disk.
    pub(crate) on_disk: bool,
    /// Committed records follow: the read stopped at a size limit or at the end of a segment.
    pub(crate) has_more: bool,
}

/// The result of a ListOffsets lookup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoundOffset {
    pub(crate) offset: Offset,
    pub(crate) time: Option<Timestamp>,
    pub(crate) leader_epoch: Option<LeaderEpoch>,
}

/// The result of an append.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Appended {
    pub(crate) first_offset: Offset,
    pub(crate) last_offset: Offset,
    /// Set if the topic uses LogAppendTime.
    pub(crate) log_append_time: Option<Timestamp>,
}

/// Resolves when the appended records are committed or can no longer be committed.
pub(crate) type Committed = oneshot::Receiver<Result<(), ErrorCode>>;

/// The handle that wakes a waiter.
enum Waiting {
    Producer(oneshot::Sender<Result<(), ErrorCode>>),
    Consumer(Arc<Notify>),
}

struct State {
    replica: Replica<LogDisk>,
    waiting: BTreeMap<WaiterId, Waiting>,
    effects: Vec<Effect>,
    /// A thread is already assigned to the next sync and starts it after [`SYNC_INTERVAL_MIN`].
    gathering: bool,
    /// The number of threads waiting on `sync_ended`. Notifying costs a system call even without waiters.
    awaiting_sync: usize,
}

/// The current log, for lock-free readers. After a move, an old instance can still read the earlier contents.
struct CurrentLog {
    reader: LogReader<LogDisk>,
    /// The disk of the log directory.
    disk: LogDisk,
}

impl CurrentLog {
    fn of(replica: &Replica<LogDisk>) -> Self {
        CurrentLog {
            reader: replica.log().reader(),
            disk: replica.log().disk().clone(),
        }
    }
}

/// A partition that this node leads.
pub(crate) struct Partition {
    topic: TopicName,
    topic_id: Uuid,
    index: PartitionIndex,
    internal: bool,
    state: Mutex<State>,
    current_log: ArcSwap<CurrentLog>,
    /// A copy of the log's options, for validation without the lock.
    options: ArcSwap<LogOptions>,
    high_watermark: AtomicI64,
    leader_epoch: AtomicI64,
    appended_bytes: AtomicU64,
    replicas: AtomicU64,
    in_sync_replicas: AtomicU64,
    in_sync_replicas_min: AtomicU64,
    /// The partition was deleted, or the node is shutting down.
    closed: AtomicBool,
    flusher: Arc<Flusher>,
    /// Notified when a sync ends.
    sync_ended: Condvar,
    /// The cleaner's state for this partition.
    cleaning_state: Mutex<CleaningState>,
}

/// The dependencies of a partition.
pub(crate) struct PartitionParts {
    pub(crate) topic: TopicName,
    pub(crate) topic_id: Uuid,
    pub(crate) index: PartitionIndex,
    pub(crate) replica: Replica<LogDisk>,
    pub(crate) replicas: usize,
    pub(crate) in_sync_replicas: usize,
    pub(crate) in_sync_replicas_min: usize,
    pub(crate) flusher: Arc<Flusher>,
}

impl Partition {
    pub(crate) fn new(parts: PartitionParts) -> Arc<Self> {
        let PartitionParts {
            topic,
            topic_id,
            index,
            replica,
            replicas,
            in_sync_replicas,
            in_sync_replicas_min,
            flusher,
        } = parts;
        Arc::new(Partition {
            internal: crate::handlers::is_internal(&topic),
            topic,
            topic_id,
            index,
            current_log: ArcSwap::from_pointee(CurrentLog::of(&replica)),
            options: ArcSwap::from_pointee(replica.log().options().clone()),
            high_watermark: AtomicI64::new(replica.high_watermark().get()),
            leader_epoch: AtomicI64::new(replica.leader_epoch().get().into()),
            appended_bytes: AtomicU64::new(0),
            replicas: AtomicU64::new(replicas as u64),
            in_sync_replicas: AtomicU64::new(in_sync_replicas as u64),
            in_sync_replicas_min: AtomicU64::new(in_sync_replicas_min as u64),
            closed: AtomicBool::new(false),
            state: Mutex::new(State {
                replica,
                waiting: BTreeMap::new(),
                effects: Vec::new(),
                gathering: false,
                awaiting_sync: 0,
            }),
            flusher,
            sync_ended: Condvar::new(),
            cleaning_state: Mutex::default(),
        })
    }

    pub(crate) fn topic(&self) -> &TopicName {
        &self.topic
    }

    pub(crate) fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    pub(crate) fn index(&self) -> PartitionIndex {
        self.index
    }

    pub(crate) fn place(&self) -> TopicPartition {
        TopicPartition {
            topic: self.topic.clone(),
            partition: self.index,
        }
    }

    pub(crate) fn options(&self) -> Arc<LogOptions> {
        self.options.load_full()
    }

    /// Returns the offset of the next record.
    pub(crate) fn log_end_offset(&self) -> Offset {
        self.current_log.load().reader.log_end_offset()
    }

    /// Returns the offset below which all records are durable.
    pub(crate) fn recovery_point(&self) -> Offset {
        self.current_log.load().reader.synced_offset()
    }

    /// Locks the cleaner's state. Hold this lock only briefly, and take no other lock while holding it.
    pub(crate) fn cleaning_state(&self) -> MutexGuard<'_, CleaningState> {
        self.cleaning_state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the partition belongs to an internal topic.
    pub(crate) fn is_internal(&self) -> bool {
        self.internal
    }

    /// Returns the bytes appended since this node opened the log.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.appended_bytes.load(Ordering::Acquire)
    }

    /// Returns the size of the log.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.lock().replica.log().size_bytes()
    }

    /// Whether there are records that are not readable yet but will be committed soon.
    pub(crate) fn has_uncommitted(&self) -> bool {
        self.current_log.load().reader.log_end_offset() > self.ends().high_watermark && self.is_writable()
    }

    pub(crate) fn ends(&self) -> Ends {
        Ends {
            log_start_offset: self.current_log.load().reader.log_start_offset(),
            high_watermark: Offset::new(self.high_watermark.load(Ordering::Acquire)),
        }
    }

    /// Whether the partition can no longer be read.
    pub(crate) fn is_offline(&self) -> bool {
        let current_log = self.current_log.load();
        let failed = match current_log.disk.failure_kind() {
            Some(FailureKind::Dead) => true,
            // A read-only disk still serves reads.
            Some(FailureKind::ReadOnly) => false,
            None => current_log.reader.is_offline(),
        };
        failed || self.closed.load(Ordering::Acquire)
    }

    /// Whether the partition is writable. Does not check for a full disk.
    pub(crate) fn is_writable(&self) -> bool {
        self.current_log.load().disk.failure_kind().is_none() && !self.is_offline()
    }

    /// Returns the partition's log directory.
    pub(crate) fn log_directory(&self) -> PathBuf {
        self.current_log.load().disk.directory().to_owned()
    }

    /// Whether the disk has space for an append from `origin`. On a full disk, group coordinators may use part of the
    /// reserve.
    fn has_room_for(&self, origin: Origin) -> bool {
        let current_log = self.current_log.load();
        let disk = &current_log.disk;
        disk.accepts_new_data() || (origin != Origin::Client && disk.has_half_of_reserve())
    }

    /// # Errors
    /// FENCED_LEADER_EPOCH if the caller's epoch is older than the current one. UNKNOWN_LEADER_EPOCH if it is newer
    /// (KIP-320).
    pub(crate) fn check_leader_epoch(&self, known: Option<LeaderEpoch>) -> Result<(), Refusal> {
        let current = self.leader_epoch.load(Ordering::Acquire);
        match known.map(|epoch| i64::from(epoch.get())) {
            Some(epoch) if epoch < current => Err(ErrorCode::FencedLeaderEpoch.into()),
            Some(epoch) if epoch > current => Err(ErrorCode::UnknownLeaderEpoch.into()),
            _ => Ok(()),
        }
    }

    /// Appends one batch. With `wait_for_all`, also returns a receiver that resolves on commit, unless the batch is
    /// already committed.
    pub(crate) fn append(
        self: &Arc<Self>,
        batch: &[u8],
        origin: Origin,
        now: Timestamp,
        wait_for_all: bool,
    ) -> Result<(Appended, Option<Committed>), Refusal> {
        if wait_for_all {
            self.check_in_sync_replicas()?;
        }
        let produced = Produced {
            batch: batch.into(),
            wait: wait_for_all,
        };
        let mut outcomes = self.append_all(&[produced], origin, now);
        outcomes.pop().expect("each batch has an outcome")
    }

    /// Like [`Partition::append`] for several batches, which are written together if possible. The caller must call
    /// [`Partition::check_in_sync_replicas`] for batches that wait for their commit.
    pub(crate) fn append_all(
        self: &Arc<Self>,
        produced: &[Produced<'_>],
        origin: Origin,
        now: Timestamp,
    ) -> Vec<Result<(Appended, Option<Committed>), Refusal>> {
        if !self.is_writable() || !self.has_room_for(origin) {
            let refused = produced.iter().map(|_| Err(ErrorCode::KafkaStorageError.into()));
            return refused.collect();
        }
        let mut state = self.lock();
        let State {
            replica,
            waiting,
            effects,
            ..
        } = &mut *state;
        let mut size = 0;
        let outcomes = replica.append_all(produced, origin, now, effects);
        let outcomes = outcomes.into_iter().map(|outcome| {
            let (appended, waiter) = outcome?;
            size += appended.size_bytes as u64;
            let committed = waiter.map(|waiter| {
                let (sender, committed) = oneshot::channel();
                waiting.insert(waiter, Waiting::Producer(sender));
                committed
            });
            let appended = Appended {
                first_offset: appended.first_offset,
                last_offset: appended.last_offset,
                log_append_time: appended.log_append_time,
            };
            Ok((appended, committed))
        });
        let outcomes = outcomes.collect();
        self.appended_bytes.fetch_add(size, Ordering::AcqRel);
        self.carry_out(state);
        outcomes
    }

    /// # Errors
    /// NOT_ENOUGH_REPLICAS if fewer than `min.insync.replicas` replicas are in sync.
    pub(crate) fn check_in_sync_replicas(&self) -> Result<(), Refusal> {
        // As in Kafka, `min.insync.replicas` never requires more replicas than the partition has.
        let configured = self.in_sync_replicas_min.load(Ordering::Acquire);
        let least = configured.min(self.replicas.load(Ordering::Acquire));
        match self.in_sync_replicas.load(Ordering::Acquire) < least {
            true => Err(ErrorCode::NotEnoughReplicas.into()),
            false => Ok(()),
        }
    }

    /// Reads whole batches starting at `from`, up to the high watermark.
    pub(crate) fn read(&self, from: Offset, bytes_max: usize, first: bool, wait: Wait) -> Result<Slice, Refusal> {
        if self.is_offline() {
            return Err(ErrorCode::KafkaStorageError.into());
        }
        let ends = self.ends();
        let request = ReadRequest {
            from,
            max_bytes: bytes_max,
            up_to: ends.high_watermark,
            min_one: first,
            wait,
        };
        match self.current_log.load().reader.read(request) {
            Ok(read) => Ok(Slice {
                records: read.bytes,
                ends: Some(ends),
                on_disk: false,
                has_more: read.next_offset < ends.high_watermark,
            }),
            Err(storage::ReadError::WouldBlock) => Ok(Slice {
                records: Bytes::new(),
                ends: Some(ends),
                on_disk: true,
                has_more: false,
            }),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the known corrupt ranges.
    pub(crate) fn damage(&self) -> Arc<Vec<DamagedRange>> {
        self.current_log.load().reader.damage()
    }

    /// As [`LogReader::scrub`].
    pub(crate) fn scrub(
        &self,
        from: Offset,
        pace: impl FnMut(usize) -> ControlFlow<()>,
    ) -> Result<Option<Scrubbed>, ReadError> {
        self.current_log.load().reader.scrub(from, pace)
    }

    /// Returns the offset after the last committed record.
    pub(crate) fn latest(&self) -> FoundOffset {
        let offset = self.ends().high_watermark;
        FoundOffset {
            offset,
            time: None,
            leader_epoch: self.epoch_of(offset),
        }
    }

    pub(crate) fn earliest(&self) -> FoundOffset {
        let offset = self.current_log.load().reader.log_start_offset();
        FoundOffset {
            offset,
            time: None,
            leader_epoch: self.epoch_of(offset),
        }
    }

    /// Finds the first committed record with a timestamp of `time` or later.
    pub(crate) fn offset_at(&self, time: Timestamp) -> Result<Option<FoundOffset>, Refusal> {
        let found =
            self.current_log
                .load()
                .reader
                .offset_for_timestamp(time, DecompressionLimit::DEFAULT, Wait::Allowed)?;
        Ok(self.committed(found))
    }

    /// Finds the first committed record with the largest timestamp.
    pub(crate) fn offset_of_greatest_time(&self) -> Result<Option<FoundOffset>, Refusal> {
        let found = self
            .current_log
            .load()
            .reader
            .offset_of_max_timestamp(DecompressionLimit::DEFAULT, Wait::Allowed)?;
        Ok(self.committed(found))
    }

    /// Returns the highest known epoch that is not above `epoch`, and its end offset.
    pub(crate) fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.current_log
            .load()
            .reader
            .end_of_epoch(epoch)
            .map(|end| (end.epoch, end.end_offset))
    }

    /// Makes all records below `offset` unreadable (DeleteRecords). `None` means the high watermark. Returns the new
    /// log start offset.
    pub(crate) fn delete_records_before(&self, offset: Option<Offset>) -> Result<Offset, Refusal> {
        let mut state = self.lock();
        let high_watermark = state.replica.high_watermark();
        let offset = offset.unwrap_or(high_watermark);
        let start = state.replica.log_mut().delete_records_before(offset, high_watermark);
        start.map_err(|error| match error {
            DeleteRecordsError::AboveHighWatermark { .. } => ErrorCode::OffsetOutOfRange.into(),
            DeleteRecordsError::Io(_) => Refusal::new(ErrorCode::KafkaStorageError, describe(&error)),
        })
    }

    /// Registers for a wake-up when the high watermark has passed `seen`; `None` if it has, or never will.
    pub(crate) fn wait_for_more(self: &Arc<Self>, seen: Offset, grown: &Arc<Notify>) -> Option<WaiterId> {
        if self.is_offline() {
            return None;
        }
        let mut state = self.lock();
        let State {
            replica,
            waiting,
            effects,
            ..
        } = &mut *state;
        let waiter = replica.wait_for_more(seen, effects)?;
        waiting.insert(waiter, Waiting::Consumer(grown.clone()));
        self.carry_out(state);
        Some(waiter)
    }

    /// Unregisters a waiter.
    pub(crate) fn forget(&self, waiter: WaiterId) {
        let mut state = self.lock();
        state.waiting.remove(&waiter);
        state.replica.forget(waiter);
    }

    /// Starts a sync if there is unsynced data and no sync is running.
    pub(crate) fn start_sync(self: &Arc<Self>) {
        let handle = self.lock().replica.begin_sync();
        if let Some(handle) = handle {
            let partition = self.clone();
            tokio::task::spawn_blocking(move || partition.sync_until_clean(handle));
        }
    }

    /// Runs a maintenance operation on the replica under the lock.
    pub(crate) fn with_replica<T>(self: &Arc<Self>, act: impl FnOnce(&mut Replica<LogDisk>) -> T) -> T {
        let mut state = self.lock();
        let done = act(&mut state.replica);
        self.carry_out(state);
        done
    }

    /// Applies a re-election of this node or a change of the in-sync replicas.
    pub(crate) fn set_leadership(&self, leader_epoch: LeaderEpoch, replicas: usize, in_sync_replicas: usize) {
        self.lock().replica.set_leader_epoch(leader_epoch);
        self.leader_epoch.store(leader_epoch.get().into(), Ordering::Release);
        self.replicas.store(replicas as u64, Ordering::Release);
        self.in_sync_replicas.store(in_sync_replicas as u64, Ordering::Release);
    }

    /// Applies new log settings.
    pub(crate) fn reconfigure(self: &Arc<Self>, options: LogOptions) {
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        self.options.store(Arc::new(options.clone()));
        replica.set_options(options, effects);
        self.carry_out(state);
    }

    pub(crate) fn set_in_sync_replicas_min(&self, least: usize) {
        self.in_sync_replicas_min.store(least as u64, Ordering::Release);
    }

    /// Closes the partition of a deleted topic. Appends, reads and pending waits fail.
    pub(crate) fn delete(self: &Arc<Self>) {
        self.closed.store(true, Ordering::Release);
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        replica.go_offline(effects);
        self.carry_out(state);
    }

    /// Handles a failure of the log directory. Pending waits fail.
    pub(crate) fn directory_failed(self: &Arc<Self>) {
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        replica.go_offline(effects);
        self.carry_out(state);
    }

    /// Waits for a running sync, then closes the log cleanly. Later appends fail. A log in a failed directory cannot be
    /// closed cleanly and is recovered at the next startup.
    pub(crate) fn close(self: &Arc<Self>) -> io::Result<()> {
        let has_failed = self.current_log.load().disk.failure_kind().is_some();
        self.closed.store(true, Ordering::Release);
        let mut state = self.lock_after_sync();
        let State { replica, effects, .. } = &mut *state;
        let closed = match has_failed {
            true => Ok(()),
            false => replica.log_mut().close().map(|_| ()),
        };
        replica.go_offline(effects);
        self.carry_out(state);
        closed
    }

    /// Syncs repeatedly while requests are waiting for newly appended data.
    fn sync_until_clean(self: Arc<Self>, handle: SyncHandle<LogDisk>) {
        let mut next = Some(handle);
        while let Some(handle) = next.take() {
            let begun = Instant::now();
            let done = handle.run();
            let mut state = self.lock();
            let State { replica, effects, .. } = &mut *state;
            if let Err(error) = replica.synced(done, effects) {
                error!(topic = %self.topic, partition = %self.index, %error, "sync failed: the log is offline");
            }
            let again = effects.contains(&Effect::Sync);
            effects.retain(|effect| *effect != Effect::Sync);
            state.gathering = again;
            if state.awaiting_sync > 0 {
                self.sync_ended.notify_all();
            }
            self.carry_out(state);
            if again {
                thread::sleep(SYNC_INTERVAL_MIN.saturating_sub(begun.elapsed()));
                let mut state = self.lock();
                state.gathering = false;
                next = state.replica.begin_sync();
            }
        }
    }

    /// Replaces the log with the one that `change` returns. No append or sync runs in the meantime. Returns `None` if
    /// the partition is closed.
    pub(crate) fn replace_log<T, E>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut Replica<LogDisk>) -> Result<(PartitionLog<LogDisk>, T), E>,
    ) -> Option<Result<T, E>> {
        let mut state = self.lock_after_sync();
        if self.closed.load(Ordering::Acquire) {
            return None;
        }
        let State { replica, effects, .. } = &mut *state;
        let changed = change(replica).map(|(log, outcome)| {
            replica.replace_log(log, effects);
            self.current_log.store(Arc::new(CurrentLog::of(replica)));
            outcome
        });
        if replica.log().is_offline() {
            replica.go_offline(effects);
        }
        self.carry_out(state);
        Some(changed)
    }

    /// Executes the replica's effects. Releases the lock before waking any waiter.
    fn carry_out(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        self.high_watermark
            .store(state.replica.high_watermark().get(), Ordering::Release);
        let effects = std::mem::take(&mut state.effects);
        let mut woken = Vec::new();
        let mut sync = None;
        let mut soon = false;
        for effect in &effects {
            match effect {
                Effect::Sync if state.gathering => {}
                Effect::Sync => sync = sync.or_else(|| state.replica.begin_sync()),
                Effect::SyncSoon => soon = true,
                Effect::Reached(waiter) => woken.extend(state.waiting.remove(waiter).map(|it| (it, Ok(())))),
                Effect::Failed(waiter) => {
                    let code = if self.closed.load(Ordering::Acquire) {
                        ErrorCode::NotLeaderOrFollower
                    } else {
                        ErrorCode::KafkaStorageError
                    };
                    woken.extend(state.waiting.remove(waiter).map(|it| (it, Err(code))));
                }
            }
        }
        drop(state);
        if let Some(handle) = sync {
            let partition = self.clone();
            tokio::task::spawn_blocking(move || partition.sync_until_clean(handle));
        }
        if soon {
            self.flusher.add(self.clone());
        }
        // Wake the newest first. A connection awaits its oldest response, so the others are ready when it wakes.
        for (waiting, result) in woken.into_iter().rev() {
            match waiting {
                // The request may have timed out in the meantime.
                Waiting::Producer(sender) => drop(sender.send(result)),
                Waiting::Consumer(grown) => grown.notify_one(),
            }
        }
    }

    fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.current_log.load().reader.epoch_of(offset)
    }

    fn committed(&self, found: Option<storage::TimestampOffset>) -> Option<FoundOffset> {
        let end = self.ends().high_watermark;
        found.filter(|found| found.offset < end).map(|found| FoundOffset {
            offset: found.offset,
            time: Some(found.timestamp),
            leader_epoch: found.leader_epoch,
        })
    }

    /// Acquires the lock once no sync is running.
    fn lock_after_sync(&self) -> MutexGuard<'_, State> {
        let mut state = self.lock();
        while state.replica.is_syncing() {
            state.awaiting_sync += 1;
            state = self.sync_ended.wait(state).unwrap_or_else(PoisonError::into_inner);
            state.awaiting_sync -= 1;
        }
        state
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
