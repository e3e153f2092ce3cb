//! The log cleaner threads. Each thread claims the dirtiest unclaimed compacted partition and cleans it.
//!
//! - The partition lock is held to select a partition and to swap in a segment, but not while a segment is written.
//! - All threads share `log.cleaner.io.max.bytes.per.second`, and the key maps share `log.cleaner.dedupe.buffer.size`.
//! - An uncleanable partition is skipped until the node restarts. This is logged once and shown in its compaction
//!   progress. Each partition holds its own cleaning state.
//! - The threads stop before the logs are closed. With `log.cleaner.enable=false` they do not start.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use memory::Purpose;
use model::causes::describe;
use model::{Offset, PartitionIndex, TopicName};
use storage::PartitionLog;
use storage::compaction::{Backlog, CleanError, CleanedSegment, Cleaning, CleaningLimits, SwapError, Tally, View};
use tracing::{debug, error, info, warn};

use crate::budget::Budget;
use crate::cleaning_state::{CompactionProgress, CompactionRound, CompactionState};
use crate::node::Broker;
use crate::partitions::{LogDisk, Partition};

/// The maximum number of threads, regardless of the configuration.
const THREADS_MAX: usize = 64;
/// The bytes processed between checks of the rate limit and the stop signal.
const PACE_BYTES: usize = 256 << 10;
/// A round gets this much for its key map however short memory is, because the map must take the keys of a whole batch.
const MAP_BYTES_MIN: usize = 16 << 20;

/// The cleaner threads and their shared state.
pub(crate) struct Cleaner {
    broker: Arc<Broker>,
    state: Mutex<State>,
    /// Notified when the threads must stop.
    stopped: Condvar,
    budget: Budget,
    totals: Totals,
}

#[derive(Default)]
struct State {
    stopping: bool,
    threads: Vec<JoinHandle<()>>,
    dirty_ratio_max: f64,
}

#[derive(Default)]
struct Totals {
    rounds: AtomicU64,
    failures: AtomicU64,
    bytes_read: AtomicU64,
    bytes_written: AtomicU64,
    records_removed: AtomicU64,
}

/// Compaction metrics: totals since the node started, and current values.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct CleanerFigures {
    pub rounds: u64,
    pub failures: u64,
    /// The bytes read to build key maps and to rewrite segments.
    pub bytes_read: u64,
    pub bytes_written: u64,
    pub records_removed: u64,
    /// Partitions that are being cleaned now.
    pub cleaning: usize,
    pub uncleanable: usize,
    /// The highest dirty ratio of any partition at the last check.
    pub dirty_ratio_max: f64,
}

/// A partition claimed by a cleaner thread.
struct Job {
    partition: Arc<Partition>,
    backlog: Backlog,
}

/// Why a round ended early.
#[derive(Debug, thiserror::Error)]
enum RoundError {
    #[error(transparent)]
    Clean(#[from] CleanError),
    #[error(transparent)]
    Swap(#[from] SwapError),
    #[error("cannot write the cleaner checkpoint")]
    Checkpoint(#[from] crate::partitions::LogDirectoriesError),
}

impl Cleaner {
    pub(crate) fn new(broker: Arc<Broker>) -> Arc<Self> {
        Arc::new(Cleaner {
            broker,
            state: Mutex::default(),
            stopped: Condvar::new(),
            budget: Budget::default(),
            totals: Totals::default(),
        })
    }

    /// Starts the threads if the cleaner is enabled.
    pub(crate) fn start(self: &Arc<Self>) {
        if self.broker.settings().log.cleaner_enabled {
            self.grow();
        }
    }

    pub(crate) fn figures(&self) -> CleanerFigures {
        let total = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let mut figures = CleanerFigures {
            rounds: total(&self.totals.rounds),
            failures: total(&self.totals.failures),
            bytes_read: total(&self.totals.bytes_read),
            bytes_written: total(&self.totals.bytes_written),
            records_removed: total(&self.totals.records_removed),
            cleaning: 0,
            uncleanable: 0,
            dirty_ratio_max: self.lock().dirty_ratio_max,
        };
        for partition in self.broker.partitions().all() {
            let cleaning_state = partition.cleaning_state();
            figures.cleaning += usize::from(cleaning_state.busy);
            let is_given_up = cleaning_state.uncleanable.is_some();
            drop(cleaning_state);
            let is_uncleanable = is_given_up || partition.with_replica(|replica| is_damaged(replica.log()));
            figures.uncleanable += usize::from(is_uncleanable);
        }
        figures
    }

    /// Returns the compaction progress of each local replica of a topic. Partitions without compaction
    /// are omitted. May block on the disk.
    pub(crate) fn progress(&self, topic: &TopicName) -> BTreeMap<PartitionIndex, CompactionProgress> {
        let partitions = self.broker.partitions().topic(topic);
        let progress = partitions
            .iter()
            .filter_map(|partition| Some((partition.index(), progress(&self.broker, partition)?)));
        progress.collect()
    }

    /// Stops and joins the threads, interrupting any running round.
    pub(crate) fn stop(&self) {
        let threads = {
            let mut state = self.lock();
            state.stopping = true;
            std::mem::take(&mut state.threads)
        };
        self.stopped.notify_all();
        for thread in threads {
            if thread.join().is_err() {
                error!("a log cleaner thread panicked");
            }
        }
    }

    /// Starts threads up to the configured number. Surplus threads exit by themselves.
    fn grow(self: &Arc<Self>) {
        let mut state = self.lock();
        state.threads.retain(|thread| !thread.is_finished());
        let wanted = threads(&self.broker);
        while state.threads.len() < wanted && !state.stopping {
            let (number, cleaner) = (state.threads.len(), self.clone());
            let name = format!("cleaner-{number}");
            match std::thread::Builder::new()
                .name(name)
                .spawn(move || run(&cleaner, number))
            {
                Ok(thread) => state.threads.push(thread),
                Err(error) => {
                    error!(%error, "cannot start a log cleaner thread");
                    return;
                }
            }
        }
    }

    /// Claims the dirtiest unclaimed partition that is due for cleaning.
    fn take(&self) -> Option<Job> {
        let broker = &self.broker;
        let now = broker.clock().for_ages();
        let (mut best, mut best_cleaned_to) = (None::<Job>, None);
        let mut dirty_ratio_max = 0f64;
        for partition in broker.partitions().all() {
            if !partition.is_writable() || !partition.cleaning_state().is_free(Instant::now()) {
                continue;
            }
            let Some(view) = view(&partition) else { continue };
            let cleaned_to = cleaned_to(broker, &partition);
            match view.backlog(cleaned_to, now) {
                Ok(backlog) => {
                    dirty_ratio_max = dirty_ratio_max.max(backlog.dirty_ratio());
                    let is_dirtiest = best
                        .as_ref()
                        .is_none_or(|best| backlog.dirty_ratio() > best.backlog.dirty_ratio());
                    if backlog.is_due(view.options()) && is_dirtiest {
                        (best, best_cleaned_to) = (Some(Job { partition, backlog }), cleaned_to);
                    }
                }
                Err(error) => self.give_up(&partition, &error),
            }
        }
        let mut state = self.lock();
        state.dirty_ratio_max = dirty_ratio_max;
        let stopping = state.stopping;
        drop(state);
        best.filter(|best| {
            let mut cleaning_state = best.partition.cleaning_state();
            // Another thread may have claimed, cleaned or repaired the partition in the meantime.
            let is_current = cleaning_state.cleaned_to == Some(best_cleaned_to);
            let taken = !stopping && is_current && cleaning_state.is_free(Instant::now());
            cleaning_state.busy |= taken;
            taken
        })
    }

    fn give_back(&self, partition: &Partition) {
        partition.cleaning_state().busy = false;
    }

    fn give_up(&self, partition: &Partition, error: &(dyn std::error::Error + 'static)) {
        self.totals.failures.fetch_add(1, Ordering::Relaxed);
        let error = describe(error);
        partition.cleaning_state().uncleanable = Some(error.clone());
        error!(topic = %partition.topic(), partition = %partition.index(), error, "cannot clean the log; skipping it until the node restarts");
    }

    fn rest(&self, partition: &Partition, wait: Duration, error: &(dyn std::error::Error + 'static)) {
        partition.cleaning_state().resting = Some((Instant::now() + wait, describe(error)));
    }

    /// Sleeps for up to `wait`. Returns true if the threads must stop.
    fn pause(&self, wait: Duration) -> bool {
        let state = self.lock();
        let waited = self.stopped.wait_timeout_while(state, wait, |state| !state.stopping);
        waited.unwrap_or_else(PoisonError::into_inner).0.stopping
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether corrupt records prevent compaction of the log.
fn is_damaged(log: &PartitionLog<LogDisk>) -> bool {
    log.options().compact && !log.damage().is_empty()
}

fn view(partition: &Arc<Partition>) -> Option<View<LogDisk>> {
    partition.with_replica(|replica| replica.log().compaction_view(replica.high_watermark()))
}

/// Returns the offset up to which a partition is clean. The checkpoint is read only once.
fn cleaned_to(broker: &Broker, partition: &Partition) -> Option<Offset> {
    let known = partition.cleaning_state().cleaned_to;
    known.unwrap_or_else(|| {
        let recorded = broker.directories().cleaned_to(&partition.topic_partition());
        *partition.cleaning_state().cleaned_to.get_or_insert(recorded)
    })
}

/// Returns the compaction progress of a partition, or `None` if compaction is not enabled for it.
fn progress(broker: &Broker, partition: &Arc<Partition>) -> Option<CompactionProgress> {
    if !partition.with_replica(|replica| replica.log().options().compact) {
        return None;
    }
    let now = broker.clock().for_ages();
    let view = view(partition).filter(|_| partition.is_writable());
    let backlog = view
        .as_ref()
        .map(|view| view.backlog(cleaned_to(broker, partition), now));
    let is_due = view.zip(backlog.as_ref()).is_some_and(|(view, backlog)| {
        let backlog = backlog.as_ref().ok();
        backlog.is_some_and(|backlog| backlog.is_due(view.options()))
    });
    let cleaning_state = partition.cleaning_state();
    let state = match (&cleaning_state.uncleanable, &cleaning_state.resting, &backlog) {
        _ if cleaning_state.busy => CompactionState::Cleaning,
        (Some(reason), ..) => CompactionState::Uncleanable(reason.clone()),
        (_, _, Some(Err(error))) => CompactionState::Uncleanable(describe(error)),
        (_, _, None) => CompactionState::Uncleanable(match partition.damage().first() {
            Some(range) => CleanError::Damaged(range.from).to_string(),
            None => "the log is offline".to_owned(),
        }),
        _ if !broker.settings().log.cleaner_enabled => CompactionState::Disabled,
        (_, Some((_, reason)), _) => CompactionState::Failed(reason.clone()),
        _ if is_due => CompactionState::Due,
        _ => CompactionState::Idle,
    };
    Some(CompactionProgress {
        state,
        backlog: backlog.and_then(Result::ok),
        last_round: cleaning_state.last_round,
    })
}

fn threads(broker: &Broker) -> usize {
    broker.settings().log.cleaner_threads.clamp(1, THREADS_MAX)
}

/// The loop of one thread. Thread 0 starts more threads when the configured number grows.
fn run(cleaner: &Arc<Cleaner>, number: usize) {
    let broker = &cleaner.broker;
    while number < threads(broker) {
        if number == 0 {
            cleaner.grow();
        }
        match cleaner.take() {
            Some(job) => {
                clean(cleaner, &job);
                cleaner.give_back(&job.partition);
                if cleaner.pause(Duration::ZERO) {
                    return;
                }
            }
            None if cleaner.pause(broker.settings().log.cleaner_backoff) => return,
            None => {}
        }
    }
}

/// Runs one cleaning round on a partition and handles its errors.
fn clean(cleaner: &Cleaner, job: &Job) {
    let partition = &job.partition;
    let broker = &cleaner.broker;
    let (topic, index) = (partition.topic(), partition.index());
    let began = Instant::now();
    match round(cleaner, job) {
        Ok(tally) => {
            cleaner.totals.rounds.fetch_add(1, Ordering::Relaxed);
            let removed = tally.records_before.saturating_sub(tally.records_after);
            cleaner.totals.records_removed.fetch_add(removed, Ordering::Relaxed);
            let (before, after) = (tally.bytes_before, tally.bytes_after);
            let (keys, map_bytes, duration) = (tally.keys, tally.map_bytes, began.elapsed());
            let mut cleaning_state = partition.cleaning_state();
            cleaning_state.resting = None;
            cleaning_state.last_round = Some(CompactionRound {
                ended: broker.clock().now(),
                duration,
                bytes_before: before,
                bytes_after: after,
                records_removed: removed,
            });
            drop(cleaning_state);
            let millis = duration.as_millis();
            info!(%topic, partition = %index, keys, map_bytes, removed, before, after, millis, "log cleaned");
        }
        // The node is shutting down, or the partition was deleted.
        Err(RoundError::Clean(CleanError::Stopped)) => {}
        Err(RoundError::Swap(error @ SwapError::Changed)) => {
            debug!(%topic, partition = %index, %error, "log not cleaned");
            cleaner.rest(partition, broker.settings().log.cleaner_backoff, &error);
        }
        // The corruption is now known, so health reports it and the cleaner waits for its repair.
        Err(RoundError::Clean(CleanError::Damaged(offset))) if is_corrupt_at(partition, offset) => {
            cleaner.totals.failures.fetch_add(1, Ordering::Relaxed);
        }
        Err(error) if is_retriable(&error) => {
            cleaner.totals.failures.fetch_add(1, Ordering::Relaxed);
            warn!(%topic, partition = %index, error = describe(&error), "cannot clean the log; will retry");
            cleaner.rest(partition, broker.settings().log.cleaner_backoff, &error);
        }
        // The partition and its directory were deleted in the meantime.
        Err(_) if !partition.is_writable() => {}
        Err(error) => cleaner.give_up(partition, &error),
    }
}

fn is_corrupt_at(partition: &Arc<Partition>, offset: Offset) -> bool {
    let scrubbed = partition.reader().scrub(offset, |_| ControlFlow::Continue(()));
    scrubbed.is_ok() && !partition.damage().is_empty()
}

/// Whether the error is retriable. A full disk may get free space, and a failed checkpoint only causes a range to be
/// cleaned again.
fn is_retriable(error: &RoundError) -> bool {
    match error {
        RoundError::Clean(CleanError::Io(error)) => storage::disk::is_full(error),
        RoundError::Checkpoint(_) => true,
        _ => false,
    }
}

fn round(cleaner: &Cleaner, job: &Job) -> Result<Tally, RoundError> {
    let (partition, broker) = (&job.partition, &cleaner.broker);
    let now = broker.clock().for_ages();
    let mut limits = limits(broker);
    // With a smaller map, compaction only takes more rounds.
    let mut memory = Purpose::Caches.account().charge(0);
    limits.map_bytes = limits.map_bytes.min(memory.fair_bytes().max(MAP_BYTES_MIN));
    memory.set(limits.map_bytes);

    // After a crash and an unclean election, the high watermark tells whether lost records have replaced others here.
    broker.directories().write_high_watermark(partition)?;
    let mut cleaning = partition.with_replica(|replica| replica.begin_cleaning(&job.backlog, limits, now));
    let mut pending = 0;
    let mut pace = |bytes: usize| {
        pending += bytes;
        if pending < PACE_BYTES {
            return ControlFlow::Continue(());
        }
        let wait = broker
            .settings()
            .log
            .cleaner_bytes_per_second
            .map_or(Duration::ZERO, |rate| {
                cleaner.budget.spend(pending, rate, Instant::now())
            });
        pending = 0;
        if cleaner.pause(wait) || !partition.is_writable() || partition.cleaning_state().moving {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    };
    let done = work(broker, partition, &mut cleaning, &mut pace);
    let tally = cleaning.tally();
    let read = tally.bytes_mapped + tally.bytes_before;
    cleaner.totals.bytes_read.fetch_add(read, Ordering::Relaxed);
    cleaner
        .totals
        .bytes_written
        .fetch_add(tally.bytes_after, Ordering::Relaxed);
    done?;
    broker
        .directories()
        .write_cleaned_to(&partition.topic_partition(), cleaning.end())?;
    partition.cleaning_state().cleaned_to = Some(Some(cleaning.end()));
    Ok(tally)
}

fn work(
    broker: &Arc<Broker>,
    partition: &Arc<Partition>,
    cleaning: &mut Cleaning<LogDisk>,
    pace: &mut dyn FnMut(usize) -> ControlFlow<()>,
) -> Result<(), RoundError> {
    cleaning.map_keys(pace)?;
    while let Some(cleaned) = cleaning.clean_group(pace)? {
        swap(broker, partition, cleaned)?;
    }
    Ok(())
}

fn swap(broker: &Broker, partition: &Arc<Partition>, cleaned: CleanedSegment<LogDisk>) -> Result<(), RoundError> {
    let removed = partition.with_replica(|replica| {
        // The directory may belong to another partition by now.
        if !partition.is_writable() {
            return Err(RoundError::Clean(CleanError::Stopped));
        }
        Ok(replica.log_mut().swap_in(cleaned)?)
    })?;
    broker.unlink_later(partition.topic(), removed.files);
    Ok(())
}

/// Returns the memory limits of one thread.
fn limits(broker: &Broker) -> CleaningLimits {
    let settings = &broker.settings().log;
    let threads = threads(broker);
    let map_bytes = usize::try_from(settings.cleaner_dedupe_buffer_bytes).unwrap_or(usize::MAX) / threads;
    CleaningLimits {
        map_bytes,
        map_load_factor: settings.cleaner_load_factor,
        buffer_bytes: (settings.cleaner_io_buffer_bytes / threads / 2).max(1),
    }
}
