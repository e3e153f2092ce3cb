//! The loop of a task that writes to PostgreSQL: it reads a batch, writes it, and reads the next.
//!
//! The position in the database counts, because it commits with the rows. That in the changelog follows it, for the status, and also has
//! the offsets of the dead letters.

use std::sync::Arc;
use std::time::Duration;

use client::BackOff;
use client::clock::{monotonic, now};
use connector::postgres::{Backlog, Blame, MissingPosition, OFFSETS_TABLE, Statement, StoredPosition, Table};
use deployment::sink::PostgresSink;
use memory::{Charge, Purpose};
use model::record_batch::Record;
use model::{LeaderEpoch, Monotonic, Offset};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::super::halt::Halt;
use super::progress::{Progress, Waiting, attempt};
use super::reading::{Content, Fetch, Input, Read};
use super::{DRAIN_WAIT_MAX, SinkTask, Subject};
use crate::connections::{Failure, Outside, Session, TaskRow};

const BATCH_RECORDS_MAX: usize = 5_000;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// A task that has caught up lets records gather for this long, so that they share a transaction.
const GATHERING: Duration = Duration::from_millis(100);
/// How often a task with a backlog commits to its changelog.
const COMMIT_INTERVAL: Duration = Duration::from_millis(250);
/// How often a task without records looks whether the database has lost rows.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(15);

pub(super) struct Delivery<'a> {
    task: &'a mut SinkTask,
    subject: Arc<Subject>,
    sink: &'a PostgresSink,
    row: TaskRow,
    backlog: Backlog,
    /// The latest fetch, in the order of its offsets.
    inputs: Arc<Vec<Input>>,
    memory: Charge,
    progress: Progress,
    back_off: BackOff,
    is_failing: bool,
    waiting_since: Option<Monotonic>,
    /// When the database was last asked for its position, and whether it has had the expected one in this run.
    checked_at: Option<Instant>,
    is_confirmed: bool,
    committed_at: Instant,
}

/// How a transaction has ended, if not with an error.
enum Outcome {
    Written,
    /// Nothing was written, because these records do not fit the table. Each has its offset and the reason.
    Misfits(Vec<(i64, String)>),
    /// Nothing was written, because the database has this position.
    Elsewhere(Option<StoredPosition>),
}

impl<'a> Delivery<'a> {
    pub(super) fn new(task: &'a mut SinkTask, sink: &'a PostgresSink) -> Result<Self, Halt> {
        let subject = task.subject.clone();
        subject.connection(Outside::database)?;

        Ok(Delivery {
            sink,
            row: TaskRow {
                sink: subject.name.to_string(),
                topic_id: subject.input_id.to_string(),
                partition: subject.input.partition.get(),
                started_ms: task.committed.started_ms.unwrap_or_default(),
            },
            backlog: Backlog::new(sink, task.committed.clone()),
            inputs: Arc::default(),
            memory: Purpose::Caches.account().charge(0),
            progress: Progress::begin(&subject),
            back_off: BackOff::default(),
            is_failing: false,
            waiting_since: None,
            checked_at: None,
            is_confirmed: false,
            committed_at: Instant::now(),
            subject,
            task,
        })
    }

    /// Returns when the task is paused or stopped.
    pub(super) async fn run(mut self) -> Result<(), Halt> {
        while self.task.may_run() {
            let is_check_due = self.checked_at.is_none_or(|at| at.elapsed() >= IDLE_CHECK_INTERVAL);
            self.show();

            if self.backlog.is_empty() && !is_check_due {
                self.read().await?;
            } else {
                self.write().await?;
            }
        }

        self.show();
        self.commit(Vec::new()).await
    }

    async fn read(&mut self) -> Result<(), Halt> {
        let had_records = !std::mem::take(&mut self.inputs).is_empty();
        self.memory.set(0);

        let (position, epoch) = self.backlog.fetch_position();
        let fetch = Fetch {
            position: Offset::new(position),
            epoch: epoch.and_then(LeaderEpoch::from_wire),
            records_max: BATCH_RECORDS_MAX,
            bytes_max: BATCH_BYTES_MAX,
        };
        let is_caught_up = self.subject.entry.ends()[0].is_none_or(|end| end <= fetch.position);
        if is_caught_up || self.committed_at.elapsed() >= COMMIT_INTERVAL {
            self.commit(Vec::new()).await?;
        }

        let subject = self.subject.clone();
        let reading = async move {
            if is_caught_up && had_records {
                sleep(GATHERING).await;
            }
            subject.read(fetch, |inputs| inputs).await
        };
        match self.task.unless_halted(Duration::ZERO, reading).await.transpose()? {
            Some(Read::Records { prepared, next, epoch }) => self.admit(prepared, next, epoch),
            Some(Read::Deleted(log_start)) => self.pass_deleted(fetch.position, log_start).await?,
            None => {}
        }
        Ok(())
    }

    fn admit(&mut self, inputs: Vec<Input>, next: Offset, epoch: Option<LeaderEpoch>) {
        let places = inputs
            .iter()
            .map(|input| (input.stored.offset.get(), input.epoch.map(LeaderEpoch::get)));
        self.backlog.admit(places, (next.get(), epoch.map(LeaderEpoch::get)));

        // The statements have a second copy of each value.
        self.memory.set(2 * inputs.iter().map(Input::size_bytes).sum::<usize>());
        self.inputs = Arc::new(inputs);
        self.waiting_since = Some(monotonic());
    }

    async fn pass_deleted(&mut self, position: Offset, log_start: Offset) -> Result<(), Halt> {
        // The table may have those records, if the task has crashed before it could note that in its changelog.
        if !self.is_confirmed {
            return self.write().await;
        }
        if self.subject.skipped_offset() != Some(position.get()) {
            self.commit(Vec::new()).await?;
            return Err(self.subject.deleted_unread(&(position..log_start)));
        }

        self.backlog.skip_deleted(log_start.get());
        Ok(())
    }

    /// With an empty batch, it only checks the position.
    async fn write(&mut self) -> Result<(), Halt> {
        let database = self.subject.connection(Outside::database)?;
        let first = self.backlog.batch().next();
        let start = Instant::now();

        let writing = async {
            let session = database.session(&self.subject.name).await?;
            let ended = timeout(Session::WAIT_MAX, self.transact_and_release(session)).await;
            ended.unwrap_or_else(|_| Err("the database does not answer in time".to_owned().into()))
        };
        let Some(ended) = self.task.unless_halted(DRAIN_WAIT_MAX, writing).await else {
            return Ok(());
        };
        self.checked_at = Some(Instant::now());

        let outcome = match ended {
            Ok(outcome) => outcome?,
            Err(failure) => return self.fail(failure, first, start.elapsed()).await,
        };
        self.is_failing = false;
        self.back_off.reset();

        match outcome {
            Outcome::Written => self.succeed(first, start.elapsed()),
            Outcome::Misfits(misfits) => {
                self.note_misfits(&misfits, start.elapsed());
                self.reject(misfits).await?;
            }
            Outcome::Elsewhere(stored) if self.backlog.shares_row() => self.leave_row(stored).await?,
            Outcome::Elsewhere(stored) => self.follow(stored)?,
        }
        self.is_confirmed = true;
        self.waiting_since = Some(monotonic());
        Ok(())
    }

    async fn transact_and_release(&self, session: Session<'_>) -> Result<Result<Outcome, Halt>, Failure> {
        let ended = self.transact(&session).await;
        match ended {
            Ok(Ok(Outcome::Written)) => session.release(),
            _ => session.roll_back().await,
        }
        ended
    }

    /// The inner error is that of the task itself.
    async fn transact(&self, session: &Session<'_>) -> Result<Result<Outcome, Halt>, Failure> {
        // The wait for the session may have been long.
        if let Err(halt) = self.subject.connection(Outside::database) {
            return Ok(Err(halt));
        }

        session.begin().await?;
        let tables = Arc::new(session.tables(self.sink).await?);
        let stored = session.lock_position(&tables, &self.row).await?;
        if self.backlog.shares_row() || stored.map(|stored| stored.next) != self.backlog.expected() {
            return Ok(Ok(Outcome::Elsewhere(stored)));
        }

        let mut statements = Vec::new();
        if let Some(position) = self.backlog.after_batch() {
            let preparing = {
                let tables = tables.clone();
                let inputs = self.inputs.clone();
                let offsets = Vec::from_iter(self.backlog.batch());
                move || prepare(&tables.target, &inputs, &offsets)
            };
            statements = match self.subject.parts.on_pool(preparing).await {
                Ok(Ok(statements)) => statements,
                Ok(Err(misfits)) => return Ok(Ok(Outcome::Misfits(misfits))),
                Err(halt) => return Ok(Err(halt)),
            };
            session
                .store_position(&tables, &self.row, position, stored.is_none())
                .await?;
        }

        session.commit(&statements).await?;
        Ok(Ok(Outcome::Written))
    }

    fn succeed(&mut self, first: Option<i64>, duration: Duration) {
        if let Some(first) = first {
            let count = self.backlog.batch().len();
            let answer = format!("{count} {} written", if count == 1 { "record" } else { "records" });
            self.progress
                .note(attempt(Offset::new(first), duration, true, answer.as_bytes()), None);
        }
        self.backlog.note_written();
    }

    fn note_misfits(&mut self, misfits: &[(i64, String)], duration: Duration) {
        if let Some((offset, reason)) = misfits.last() {
            let failed = attempt(Offset::new(*offset), duration, false, reason.as_bytes());
            self.progress.note(failed, None);
        }
    }

    async fn fail(&mut self, failure: Failure, first: Option<i64>, duration: Duration) -> Result<(), Halt> {
        if failure.blame != Blame::Database && self.backlog.halve() {
            return Ok(());
        }

        let answer = failure.answer.unwrap_or_default();
        let offset = Offset::new(first.unwrap_or(self.backlog.fetch_position().0));
        let mut failed = attempt(offset, duration, false, answer.as_bytes());
        failed.error = Some(failure.cause.clone());

        if let Some(offset) = first.filter(|_| failure.blame == Blame::Record) {
            self.progress.note(failed, None);
            self.is_failing = false;
            self.waiting_since = Some(monotonic());
            return self.reject(vec![(offset, failure.reason)]).await;
        }

        self.progress.note(failed, Some(&failure.cause));
        self.is_failing = true;
        // `skip` goes by the position in the status.
        self.commit(Vec::new()).await?;
        self.show();
        let waiting = sleep(self.back_off.next_wait());
        self.task.unless_halted(Duration::ZERO, waiting).await;
        Ok(())
    }

    async fn reject(&mut self, misfits: Vec<(i64, String)>) -> Result<(), Halt> {
        self.backlog
            .reject(&Vec::from_iter(misfits.iter().map(|(offset, _)| *offset)));
        let rejected = misfits
            .into_iter()
            .map(|(offset, reason)| (input_at(&self.inputs, offset).stored.clone(), reason));
        self.commit(rejected.collect()).await
    }

    fn follow(&mut self, stored: Option<StoredPosition>) -> Result<(), Halt> {
        let Subject { name, input, .. } = &*self.subject;
        if let Some((stored, expected)) = stored.zip(self.backlog.expected())
            && stored.next < expected
        {
            warn!(sink = %name, partition = %input.partition, offset = stored.next, expected, "database has lost rows; writing them again");
        }

        self.backlog.follow(stored).map_err(|MissingPosition| self.lost_row())
    }

    async fn leave_row(&mut self, stored: Option<StoredPosition>) -> Result<(), Halt> {
        let left = self.backlog.leave_row(stored, now().millis());
        left.map_err(|MissingPosition| self.lost_row())?;
        self.row.started_ms = self.backlog.commit.started_ms.unwrap_or_default();
        self.commit(Vec::new()).await
    }

    fn lost_row(&self) -> Halt {
        Halt::Stop(format!(
            "table {OFFSETS_TABLE} has lost the row of this task, so it is unknown which records the database has; {}",
            self.subject.way_to_start_over()
        ))
    }

    async fn commit(&mut self, rejected: Vec<(Record, String)>) -> Result<(), Halt> {
        if self.backlog.commit != self.task.committed {
            self.task.commit(self.backlog.commit.clone(), 0, rejected).await?;
            self.backlog.commit = self.task.committed.clone();
        }
        self.committed_at = Instant::now();
        Ok(())
    }

    fn show(&mut self) {
        let count = self.backlog.len();
        let waiting = Waiting {
            count,
            failing: if self.is_failing {
                self.backlog.batch().len().max(1)
            } else {
                0
            },
            concurrency: 1,
            since: self.waiting_since.filter(|_| count > 0),
        };
        self.progress.show(&self.subject, &waiting);
    }
}

/// `Err` has the offset of each record that cannot be written, and the reason.
fn prepare(table: &Table, inputs: &[Input], offsets: &[i64]) -> Result<Vec<Statement>, Vec<(i64, String)>> {
    let mut remaining = inputs.iter();
    let mut contents = Vec::with_capacity(offsets.len());
    let mut misfits = Vec::new();

    for offset in offsets {
        let input = remaining.find(|input| input.stored.offset.get() == *offset);
        match &input.expect("the backlog has the offsets of the fetch").content {
            Ok(content) => contents.push(content),
            Err(reason) => misfits.push((*offset, reason.clone())),
        }
    }
    if !misfits.is_empty() {
        return Err(misfits);
    }

    let statements = table.statements(contents.into_iter().map(Content::readable));
    statements.map_err(|misfits| {
        Vec::from_iter(
            misfits
                .iter()
                .map(|(index, misfit)| (offsets[*index], misfit.to_string())),
        )
    })
}

fn input_at(inputs: &[Input], offset: i64) -> &Input {
    &inputs[inputs.partition_point(|input| input.stored.offset.get() < offset)]
}
