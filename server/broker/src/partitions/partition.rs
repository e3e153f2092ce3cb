//! One partition on this node: locking, syncs and wake-ups around its replica.
//!
//! The lock is held for appends to the page cache and for bookkeeping, never for a sync. Reads use the log's reader and
//! take no lock. The high watermark and last stable offset that bound them are published atomically.

mod reading;
mod replicating;
mod restoring;
mod wakeups;
mod writing;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use config::SchemaValidation;
use model::{BrokerId, ErrorCode, Monotonic, Offset, PartitionIndex, TopicName, TopicPartition, Uuid};
use replication::{Effect, LogEnds, PartitionKey, PartitionState, Replica, WaiterId};
use storage::disk::FailureKind;
use storage::{Disk, LogOptions, LogReader, PartitionLog};
use tokio::sync::oneshot;
use tracing::error;

use super::traffic::Traffic;
use super::{Listeners, LogDisk, Queues, sync_threads};
use crate::cleaning_state::CleaningState;
pub(crate) use reading::{FoundOffset, Isolation, Slice};
pub(crate) use replicating::{FollowerFetch, Watcher};
use wakeups::{Waiting, Wakeups};

/// The minimum time between the starts of two syncs of a log under concurrent produce requests. On a fast disk, this
/// lets more requests share a sync, which costs more CPU than appending a small batch. A single producer that awaits
/// each response is never delayed.
const SYNC_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The replication throttles that the topic's configuration applies to this replica.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Throttles {
    pub(crate) as_leader: bool,
    pub(crate) as_follower: bool,
}

/// Resolves when a change to the log is committed, or when this replica can no longer tell.
pub(crate) type Committed = oneshot::Receiver<Result<(), ErrorCode>>;

struct State {
    replica: Replica<LogDisk>,
    waiting: BTreeMap<WaiterId, Waiting>,
    /// The fetch sessions to wake at the next append.
    watchers: Vec<Watcher>,
    /// The idle consumers to wake when records become readable, or the role changes.
    readers: Listeners,
    effects: Vec<Effect>,
    /// The next sync waits for a thread, or for [`SYNC_INTERVAL_MIN`] to pass.
    is_sync_queued: bool,
    /// The number of threads waiting on `sync_ended`. Notifying costs a system call even without waiters.
    awaiting_sync: usize,
}

impl State {
    /// Returns true if the caller must queue a sync, because none is queued or running.
    fn claim_sync(&mut self) -> bool {
        !self.replica.is_syncing() && !std::mem::replace(&mut self.is_sync_queued, true)
    }

    fn await_result(&mut self, waiter: WaiterId) -> Committed {
        let (sender, receiver) = oneshot::channel();
        self.waiting.insert(waiter, Waiting::Result(sender));
        receiver
    }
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

/// A replica on this broker, as leader or follower.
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
    /// See [`unstable_from`]. It is published before the high watermark and read after it.
    unstable_from: AtomicI64,
    broker: BrokerId,
    /// A copy of the replica's leader and replicas, for checks without the lock.
    assignment: ArcSwap<PartitionState>,
    /// It follows from `assignment`, and is read for all partitions several times a second.
    watches_followers: AtomicBool,
    throttles: ArcSwap<Throttles>,
    schema_validation: Mutex<[Option<SchemaValidation>; 2]>,
    /// Spares other topics the lock.
    validates_schemas: AtomicBool,
    is_restoring: AtomicBool,
    appended_bytes: AtomicU64,
    pub(crate) traffic: Traffic,
    /// The partition was deleted, or the node is shutting down.
    closed: AtomicBool,
    deleted: AtomicBool,
    /// Another program has deleted the log's files.
    unlinked: AtomicBool,
    /// See [`Partition::postpone_file_check`].
    is_file_check_due: AtomicBool,
    /// A copy of [`PartitionLog::is_at_rest`].
    is_at_rest: AtomicBool,
    queues: Arc<Queues>,
    /// Notified when a sync ends.
    sync_ended: Condvar,
    /// The cleaner's state for this partition.
    cleaning_state: Mutex<CleaningState>,
}

impl Partition {
    pub(crate) fn new(
        topic: TopicName,
        (topic_id, index): PartitionKey,
        replica: Replica<LogDisk>,
        queues: Arc<Queues>,
    ) -> Arc<Self> {
        queues.note_assignment(replica.state());
        Arc::new(Partition {
            internal: crate::internal_topics::is_internal(topic.as_str()),
            topic,
            topic_id,
            index,
            current_log: ArcSwap::from_pointee(CurrentLog::of(&replica)),
            options: ArcSwap::from_pointee(replica.log().options().clone()),
            high_watermark: AtomicI64::new(replica.high_watermark().get()),
            unstable_from: AtomicI64::new(unstable_from(&replica).get()),
            broker: replica.broker(),
            assignment: ArcSwap::from_pointee(replica.state().clone()),
            watches_followers: AtomicBool::new(watches_followers(&replica)),
            throttles: ArcSwap::default(),
            schema_validation: Mutex::default(),
            validates_schemas: AtomicBool::new(false),
            is_restoring: AtomicBool::new(false),
            appended_bytes: AtomicU64::new(0),
            traffic: Traffic::default(),
            deleted: AtomicBool::new(false),
            unlinked: AtomicBool::new(false),
            is_file_check_due: AtomicBool::new(false),
            is_at_rest: AtomicBool::new(replica.log().is_at_rest()),
            closed: AtomicBool::new(false),
            state: Mutex::new(State {
                replica,
                waiting: BTreeMap::new(),
                watchers: Vec::new(),
                readers: Listeners::default(),
                effects: Vec::new(),
                is_sync_queued: false,
                awaiting_sync: 0,
            }),
            queues,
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

    pub(crate) fn key(&self) -> PartitionKey {
        (self.topic_id, self.index)
    }

    pub(crate) fn assignment(&self) -> Arc<PartitionState> {
        self.assignment.load_full()
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.assignment.load().leader == Some(self.broker)
    }

    /// Whether this replica leads, and may have to propose a change of the in-sync replicas.
    pub(crate) fn watches_followers(&self) -> bool {
        self.watches_followers.load(Ordering::Acquire)
    }

    pub(crate) fn is_in_sync(&self) -> bool {
        self.assignment.load().in_sync.contains(&self.broker)
    }

    /// Whether other brokers have replicas too.
    pub(crate) fn is_replicated(&self) -> bool {
        self.assignment.load().replicas.len() > 1
    }

    /// Whether the replica was deleted. Its name may belong to another log by now.
    pub(crate) fn is_deleted(&self) -> bool {
        self.deleted.load(Ordering::Acquire)
    }

    pub(crate) fn throttles(&self) -> Throttles {
        **self.throttles.load()
    }

    pub(crate) fn topic_partition(&self) -> TopicPartition {
        self.topic.partition(self.index)
    }

    pub(crate) fn options(&self) -> Arc<LogOptions> {
        self.options.load_full()
    }

    /// Returns the offset of the next record.
    pub(crate) fn log_end_offset(&self) -> Offset {
        self.current_log.load().reader.log_end_offset()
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

    pub(crate) fn ends(&self) -> LogEnds {
        let log_start_offset = self.current_log.load().reader.log_start_offset();
        let high_watermark = Offset::new(self.high_watermark.load(Ordering::Acquire));
        let unstable_from = Offset::new(self.unstable_from.load(Ordering::Acquire));
        LogEnds {
            log_start_offset,
            last_stable_offset: unstable_from.max(log_start_offset).min(high_watermark),
            high_watermark,
        }
    }

    /// As [`Replica::last_stable_offset`], without the lock.
    pub(crate) fn last_stable_offset(&self) -> Offset {
        self.ends().last_stable_offset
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
        self.current_log.load().disk.failure_kind().is_none() && !self.is_offline() && !self.is_unlinked()
    }

    /// Whether the log's files were found to be deleted. They are still open, so they serve reads and followers.
    pub(crate) fn is_unlinked(&self) -> bool {
        self.unlinked.load(Ordering::Acquire)
    }

    /// Looks for the log's files, which blocks on the disk.
    pub(crate) fn check_files(&self) {
        let state = self.lock();
        // A deletion closes the partition and takes the lock before it renames the directory.
        let is_in_use = !self.closed.load(Ordering::Acquire) && self.current_log.load().disk.failure_kind().is_none();
        if is_in_use && state.replica.log().is_unlinked() && !self.unlinked.swap(true, Ordering::AcqRel) {
            error!(topic = %self.topic, partition = %self.index, "the log's files were deleted; it takes no more records");
        }
        self.is_file_check_due.store(false, Ordering::Release);
    }

    /// Leaves [`Partition::check_files`] to the next append, so that an idle partition costs no system call.
    pub(crate) fn postpone_file_check(&self) {
        self.is_file_check_due.store(true, Ordering::Release);
    }

    #[inline]
    fn check_files_if_due(&self) {
        if self.is_file_check_due.load(Ordering::Acquire) {
            self.check_files();
        }
    }

    /// As [`PartitionLog::is_at_rest`], without the lock.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.is_at_rest.load(Ordering::Acquire)
    }

    /// Returns the partition's log directory.
    pub(crate) fn log_directory(&self) -> PathBuf {
        self.current_log.load().disk.directory().to_owned()
    }

    /// Whether the replica can take records now, as a leader or as a follower.
    pub(crate) fn accepts_records(&self) -> bool {
        self.is_writable() && self.has_room(self.internal)
    }

    /// Whether the disk has space for an append. On a full disk, internal topics and markers may use part of the reserve.
    fn has_room(&self, may_use_reserve: bool) -> bool {
        let current_log = self.current_log.load();
        let disk = &current_log.disk;
        disk.accepts_new_data() || (may_use_reserve && disk.has_half_of_reserve())
    }

    /// Starts a sync if there is unsynced data and no sync is running.
    pub(crate) fn start_sync(self: &Arc<Self>) {
        if self.lock().claim_sync() {
            self.queue_sync();
        }
    }

    /// Runs a maintenance operation on the replica under the lock.
    pub(crate) fn with_replica<T>(self: &Arc<Self>, act: impl FnOnce(&mut Replica<LogDisk>) -> T) -> T {
        self.drive(|replica, _| act(replica))
    }

    /// Passes an input to the replica under the lock and executes its effects.
    pub(crate) fn drive<T>(self: &Arc<Self>, act: impl FnOnce(&mut Replica<LogDisk>, &mut Vec<Effect>) -> T) -> T {
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        let done = act(replica, effects);
        self.carry_out(state);
        done
    }

    /// Applies the leader and replicas from the metadata. Returns the previous ones.
    pub(crate) fn assign(self: &Arc<Self>, assignment: PartitionState, now: Monotonic) -> Arc<PartitionState> {
        let before = self.drive(|replica, effects| {
            replica.on_state(assignment, now, effects);
            self.queues.note_assignment(replica.state());
            self.watches_followers
                .store(watches_followers(replica), Ordering::Release);
            self.assignment.swap(Arc::new(replica.state().clone()))
        });
        self.lock().readers.wake(self.key());
        before
    }

    /// Applies new log settings.
    pub(crate) fn reconfigure(self: &Arc<Self>, options: LogOptions) {
        self.drive(|replica, effects| {
            self.options.store(Arc::new(options.clone()));
            replica.set_options(options, effects);
        });
    }

    pub(crate) fn set_throttles(&self, throttles: Throttles) {
        self.throttles.store(Arc::new(throttles));
    }

    pub(crate) fn set_schema_validation(&self, wanted: [Option<SchemaValidation>; 2]) {
        *self.schema_validation.lock().unwrap_or_else(PoisonError::into_inner) = wanted;
        self.validates_schemas.store(wanted != [None; 2], Ordering::Release);
    }

    /// For keys and for values. `None` if neither is validated.
    pub(crate) fn schema_validation(&self) -> Option<[Option<SchemaValidation>; 2]> {
        let wanted = || *self.schema_validation.lock().unwrap_or_else(PoisonError::into_inner);
        self.validates_schemas.load(Ordering::Acquire).then(wanted)
    }

    /// Closes a replica that was deleted or moved to another broker. Appends, reads and pending waits fail.
    pub(crate) fn delete(self: &Arc<Self>) {
        self.deleted.store(true, Ordering::Release);
        self.closed.store(true, Ordering::Release);
        self.drive(|replica, effects| replica.go_offline(ErrorCode::NotLeaderOrFollower, effects));
        // A running sync may still open the directory, which is about to be renamed.
        self.lock_after_sync().readers.wake(self.key());
    }

    /// Handles a failure of the log directory. Pending waits fail.
    pub(crate) fn directory_failed(self: &Arc<Self>) {
        self.drive(|replica, effects| replica.go_offline(ErrorCode::KafkaStorageError, effects));
        self.lock().readers.wake(self.key());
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
        replica.go_offline(ErrorCode::NotLeaderOrFollower, effects);
        self.carry_out(state);
        closed
    }

    fn queue_sync(self: &Arc<Self>) {
        let partition = self.clone();
        sync_threads::take_turns(move || partition.sync());
    }

    /// Syncs all that was appended until now. Returns true if requests already wait for the next sync.
    fn sync(self: &Arc<Self>) -> bool {
        let mut state = self.lock();
        state.is_sync_queued = false;
        let Some(handle) = state.replica.begin_sync() else {
            return false;
        };
        drop(state);
        let begun = Instant::now();
        let done = handle.run();
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        if let Err(error) = replica.synced(done, effects) {
            error!(topic = %self.topic, partition = %self.index, %error, "sync failed: the log is offline");
        }
        let again = effects.contains(&Effect::Sync);
        state.is_sync_queued = again;
        if state.awaiting_sync > 0 {
            self.sync_ended.notify_all();
        }
        let (wakeups, key) = (self.apply_effects(state), self.key());
        if !wakeups.is_empty() {
            self.queues.wake_relay.pass(move || wakeups.wake(key));
        }
        if again {
            thread::sleep(SYNC_INTERVAL_MIN.saturating_sub(begun.elapsed()));
        }
        again
    }

    /// Replaces the log with the one that `change` returns. No append or sync runs in the meantime. Returns `None` if
    /// the partition is closed.
    pub(crate) fn replace_log<E>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut Replica<LogDisk>) -> Result<PartitionLog<LogDisk>, E>,
    ) -> Option<Result<(), E>> {
        let mut state = self.lock_after_sync();
        if self.closed.load(Ordering::Acquire) {
            return None;
        }
        let State { replica, effects, .. } = &mut *state;
        let changed = change(replica).map(|log| {
            replica.replace_log(log, effects);
            self.current_log.store(Arc::new(CurrentLog::of(replica)));
        });
        if replica.log().is_offline() {
            replica.go_offline(ErrorCode::KafkaStorageError, effects);
        }
        self.carry_out(state);
        Some(changed)
    }

    /// Executes the replica's effects. Releases the lock before waking any waiter.
    fn carry_out(self: &Arc<Self>, state: MutexGuard<'_, State>) {
        self.apply_effects(state).wake(self.key());
    }

    #[inline]
    fn apply_effects(self: &Arc<Self>, mut state: MutexGuard<'_, State>) -> Wakeups {
        let unstable = unstable_from(&state.replica).get();
        let has_stabilized = self.unstable_from.swap(unstable, Ordering::AcqRel) != unstable;
        let high_watermark = state.replica.high_watermark().get();
        let has_committed = self.high_watermark.swap(high_watermark, Ordering::AcqRel) != high_watermark;
        self.is_at_rest
            .store(state.replica.log().is_at_rest(), Ordering::Release);

        let (mut woken, mut watchers, mut sync) = (Vec::new(), Vec::new(), false);
        for effect in std::mem::take(&mut state.effects) {
            match effect {
                Effect::Sync => sync |= state.claim_sync(),
                Effect::SyncSoon => self.queues.unsynced.add(self.key()),
                Effect::Propose => self.queues.proposing.add(self.key()),
                Effect::WakeFollowers => watchers.append(&mut state.watchers),
                Effect::Reached(waiter) => woken.extend(state.waiting.remove(&waiter).map(|it| (it, Ok(())))),
                Effect::Failed(waiter, code) => woken.extend(state.waiting.remove(&waiter).map(|it| (it, Err(code)))),
            }
        }
        if has_committed {
            watchers.extend(state.watchers.extract_if(.., |it| it.serves_consumers));
            for session in state.watchers.iter().filter_map(|it| it.changed.upgrade()) {
                session.add_quietly(self.key());
            }
        }
        let readers = (has_committed || has_stabilized).then(|| std::mem::take(&mut state.readers));
        drop(state);
        if sync {
            self.queue_sync();
        }
        Wakeups {
            readers: readers.unwrap_or_default(),
            watchers,
            waiters: woken,
        }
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

fn watches_followers(replica: &Replica<LogDisk>) -> bool {
    let state = replica.state();
    state.leader == Some(replica.broker()) && (state.replicas.len() > 1 || state.is_recovering)
}

/// Returns the last stable offset if a transaction holds it back, and otherwise the maximum offset. Without transactions,
/// a reader then never sees it behind the high watermark.
fn unstable_from(replica: &Replica<LogDisk>) -> Offset {
    match replica.last_stable_offset() {
        stable if stable < replica.high_watermark() => stable,
        _ => Offset::MAX,
    }
}
