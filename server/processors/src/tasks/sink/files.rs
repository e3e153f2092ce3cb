//! The loop of a task that writes files, exactly once. The records wait in their topic, and each step ends with a commit.
//!
//! ```text
//! open: the first record names the file ──► gather: the file is due, and its range ends ──► upload: the position moves
//! ```
//! Invariants:
//! - A file's name is committed before its first upload, and stays until a file of that name exists. No upload replaces a file, so
//!   of all attempts, also those of replaced tasks, one succeeds.
//! - The position passes only records that are in that file or become dead letters. If the file was there already, it is read and
//!   compared with the topic, because its writer may have had another range or other dead letters.
//! - A step can be cancelled at any point, and so a command never waits for the store.

mod pass;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use client::clock::now;
use client::{BackOff, Fetched};
use connector::files::{FILE_BYTES_MAX, Gathered, Limits, SeenEnd, open_plan};
use deployment::sink::{FilePlan, FilesSink, SinkCommit, SinkPosition};
use memory::{Charge, Purpose};
use model::record_batch::Record;
use model::{LeaderEpoch, Monotonic, Offset};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::super::halt::Halt;
use super::progress::{Progress, Waiting};
use super::reading::{Fetch, Input, Read};
use super::{SinkTask, Subject};
use crate::connections::Outside;

/// For a read that waits for new records. Every task has one in flight.
const LIGHT_FETCH_BYTES_MAX: usize = 64 << 10;
const FETCH_BYTES_MAX: usize = 512 << 10;
const FETCH_RECORDS_MAX: usize = 10_000;
/// For one commit.
const LETTERS_MAX: usize = 1_000;
/// A task that has caught up pauses this long, so that it reads many records at a time.
const TICK: Duration = Duration::from_millis(250);

struct FileWriter<'a> {
    subject: Arc<Subject>,
    files: &'a FilesSink,
    progress: Progress,
    /// For the file in progress and its dead letters.
    memory: Charge,
    seen_end: Option<SeenEnd>,
    /// It is small after a failure.
    file_bytes_max: usize,
    back_off: BackOff,
    /// Since when the file is being written.
    due_since: Option<Monotonic>,
}

/// The next commit.
struct Step {
    commit: SinkCommit,
    delivered: u64,
    rejected: Vec<(Record, String)>,
}

/// Returns when the task is paused or stopped.
pub(super) async fn deliver(task: &mut SinkTask, files: &FilesSink) -> Result<(), Halt> {
    let subject = task.subject.clone();
    subject.connection(Outside::bucket)?;
    let mut writer = FileWriter {
        progress: Progress::begin(&subject),
        subject,
        files,
        memory: Purpose::Caches.account().charge(0),
        seen_end: None,
        file_bytes_max: FILE_BYTES_MAX,
        back_off: BackOff::default(),
        due_since: None,
    };
    writer.show(0, false);

    while task.may_run() {
        let stepping = Box::pin(writer.step(task.committed.clone()));
        let Some(step) = task.unless_halted(Duration::ZERO, stepping).await.transpose()? else {
            break;
        };

        if step.commit != task.committed {
            task.commit(step.commit, step.delivered, step.rejected).await?;
        }
        writer.memory.set(0);
    }
    Ok(())
}

impl FileWriter<'_> {
    async fn step(&mut self, committed: SinkCommit) -> Result<Step, Halt> {
        match committed.file {
            None => self.open(committed).await,
            Some(plan @ FilePlan { end: None, .. }) => self.gather(committed, plan).await,
            Some(plan @ FilePlan { end: Some(end), .. }) => self.upload(committed, plan, Offset::new(end)).await,
        }
    }

    /// Waits a few seconds for the first record of a file. Those before it that cannot be decoded become dead letters at once.
    async fn open(&mut self, committed: SinkCommit) -> Result<Step, Halt> {
        let fetch = Fetch {
            records_max: LETTERS_MAX,
            bytes_max: LIGHT_FETCH_BYTES_MAX,
            ..fetch_at(&committed)
        };
        let mut fetched = match self.subject.read_stored(fetch).await? {
            Read::Records { prepared, .. } => prepared,
            Read::Deleted(log_start) => return self.skip_deleted(committed, log_start),
        };
        let seen_end = self.seen_end.replace(end_of(&fetched));
        let arrivals = std::mem::take(&mut fetched.arrivals);
        let epoch = fetched.epoch;

        // Otherwise a stream of aborted transactions would cost a commit for each.
        if fetched.records.is_empty() && fetched.next >= fetched.end {
            sleep(TICK).await;
        }

        let ((rejected, first), next) = self.subject.decode(fetched, split_at_first_line).await?;
        let mut step = Step::to(
            committed,
            first.as_ref().map_or(next, |first| first.stored.offset),
            epoch,
        );
        step.rejected = rejected;
        let restore_epoch = step
            .commit
            .restore
            .as_ref()
            .and_then(|restore| LeaderEpoch::from_wire(restore.epoch));
        step.commit.file = first.map(|first| {
            let arrival = arrivals.time_of(first.stored.offset);
            open_plan(&first.stored, first.epoch.max(restore_epoch), arrival, seen_end, now())
        });
        Ok(step)
    }

    /// Counts the records that arrive, without keeping them, until the file is full or its time is over.
    async fn gather(&mut self, mut committed: SinkCommit, plan: FilePlan) -> Result<Step, Halt> {
        let subject = self.subject.clone();
        let limits = Limits {
            every_ms: self.files.every_ms.try_into().unwrap_or(i64::MAX),
            retention: subject.retention().await,
        };
        let mut fetch = fetch_at(&committed);
        let is_skipped = subject.skipped_offset() == Some(fetch.position.get());
        let mut gathered = Gathered::new(fetch.position);

        // The first read has no limit of time, because it tells where the range can end.
        let mut due_at: Option<Instant> = None;
        let mut end = fetch.position;
        while due_at.is_none_or(|at| at > Instant::now()) {
            let reading = subject.count_more(fetch, gathered.next() < end);
            let wait_left = due_at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
            let Ok(read) = timeout(wait_left, reading).await else {
                break;
            };
            let fetched = match read? {
                Read::Records { prepared, .. } => prepared,
                Read::Deleted(log_start) => return self.skip_deleted(committed, log_start),
            };

            gathered.add(&fetched.records, fetched.next);
            self.seen_end = Some(end_of(&fetched));
            end = fetched.end.max(fetched.next);
            fetch.position = fetched.next;
            fetch.epoch = fetched.epoch;
            drop(fetched);
            self.show(gathered.count(), false);

            if is_skipped || gathered.is_full(end, &limits) {
                break;
            }
            let due_at = *due_at.get_or_insert_with(|| Instant::now() + gathered.wait_left(&plan, &limits, now()));
            if gathered.next() == end {
                sleep_until(due_at.min(Instant::now() + TICK)).await;
            }
        }

        let end = Some(end.get());
        committed.file = Some(FilePlan { end, ..plan });
        Ok(Step::of(committed))
    }

    /// The task stops, unless an operator has accepted the loss.
    fn skip_deleted(&self, committed: SinkCommit, log_start: Offset) -> Result<Step, Halt> {
        let position = Offset::new(committed.position.next);
        if self.subject.skipped_offset() != Some(position.get()) {
            return Err(self.subject.deleted_unread(&(position..log_start)));
        }

        let mut step = Step::to(committed, log_start, None);
        let counts = &mut step.commit.counts;
        counts.lost = counts.lost.saturating_add(log_start.since(position).unsigned_abs());
        Ok(step)
    }

    fn show(&mut self, count: usize, has_failed: bool) {
        let waiting = Waiting {
            count,
            failing: if has_failed { count } else { 0 },
            concurrency: 1,
            since: self.due_since,
        };
        self.progress.show(&self.subject, &waiting);
    }
}

impl Subject {
    /// Tasks with a backlog take turns, because a node can have thousands.
    async fn count_more(&self, mut fetch: Fetch, has_backlog: bool) -> Result<Read<Fetched>, Halt> {
        let mut _turn = None;
        if has_backlog {
            _turn = Some(self.parts.turns.take(self.name.to_string()).await);
        } else {
            fetch.bytes_max = LIGHT_FETCH_BYTES_MAX;
        }
        self.read_stored(fetch).await
    }
}

impl Step {
    fn of(commit: SinkCommit) -> Self {
        Step {
            commit,
            delivered: 0,
            rejected: Vec::new(),
        }
    }

    /// The plan stays while a part of its range is left, because a file of its name may exist with that part.
    fn to(mut commit: SinkCommit, next: Offset, epoch: Option<LeaderEpoch>) -> Self {
        commit.position = SinkPosition {
            next: next.get(),
            unfinished: Vec::new(),
        };
        commit.input_epoch = epoch.map(LeaderEpoch::get);
        commit.file.take_if(|plan| plan.end.is_none_or(|end| end <= next.get()));
        Step::of(commit)
    }
}

fn fetch_at(commit: &SinkCommit) -> Fetch {
    Fetch {
        position: Offset::new(commit.position.next),
        epoch: commit.input_epoch.and_then(LeaderEpoch::from_wire),
        records_max: FETCH_RECORDS_MAX,
        bytes_max: FETCH_BYTES_MAX,
    }
}

fn end_of(fetched: &Fetched) -> SeenEnd {
    SeenEnd {
        offset: fetched.end,
        time: now(),
    }
}

/// Returns the dead letters up to the first record that can be a line, and that record.
fn split_at_first_line(inputs: Vec<Input>) -> (Vec<(Record, String)>, Option<Input>) {
    let mut rejected = Vec::new();
    for input in inputs {
        match input.content {
            Ok(_) => return (rejected, Some(input)),
            Err(reason) => rejected.push((input.stored, reason)),
        }
    }
    (rejected, None)
}
