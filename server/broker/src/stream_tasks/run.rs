//! One run of a task: restores its state, then reads, aggregates and commits until it is stopped or fails.
//!
//! ```text
//! restoring ──► running ◄──► paused
//!     ▲            │
//!     └ backing off┘         stopped: final for this run
//! ```

use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{FetchLimits, Fetched, Isolation, Start};
use model::{Monotonic, Offset, PartitionIndex, TopicPartition};
use plugin::dead_letter::RedriveTarget;
use plugin::logs::Level;
use plugin::report::TaskAssignment;
use plugin::running::TaskPhase;
use plugin::{Deployment, Logs, Measurements, ProcessorName};
use streams::{Effect, Task};
use tokio::sync::watch;
use tracing::{error, info, warn};

use super::back_off::BackOff;
use super::board::TaskEntry;
use super::changelog::Ids;
use super::restore::behind;
use super::rows::{Step, Steps};
use super::step_size::StepSize;
use super::supervisor::TaskParts;
use crate::errors::describe;

/// How long one fetch waits for new rows.
const FETCH_WAIT: Duration = Duration::from_secs(5);
/// A fetch and its decoded records fit into a core's cache.
const FETCH_BYTES_MAX: usize = 256 << 10;
/// The maximum records per fetch. It only matters for large or compressed batches.
const FETCH_RECORDS_MAX: usize = 65_536;
/// The interval at which a paused task refreshes the end offset of its input.
const PAUSED_LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// A command from the supervisor to a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Run,
    Pause,
    /// If a reason is given, the task's status becomes stopped.
    Stop(Option<String>),
}

/// The reason why a run is interrupted.
#[derive(Debug)]
pub(super) enum Halt {
    /// The supervisor requested a stop.
    Asked(Option<String>),
    /// A transient error. The task is restored and retries.
    Again(String),
    /// The local store failed. It is wiped and restored from the changelog.
    Store(String),
    /// A permanent error.
    Stop(String),
}

/// A call into a task.
enum Call {
    Rows(Step),
    Resume,
    Claim,
    Commit,
    Flush,
}

/// What a call leaves to do once its records are written.
enum Next {
    Proceed,
    Repeat,
    BackOff(Duration, String),
    Halt(Halt),
}

/// The dependencies of one run.
pub(super) struct Job {
    pub(super) parts: Arc<TaskParts>,
    pub(super) name: ProcessorName,
    pub(super) deployment: Arc<Deployment>,
    pub(super) input: TopicPartition,
    pub(super) changelog: TopicPartition,
    /// The offset up to which the task has read or written its changelog.
    pub(super) changelog_end: Offset,
    pub(super) ids: Ids,
    pub(super) assignment: TaskAssignment,
    pub(super) logs: Arc<Logs>,
    pub(super) measurements: Arc<Measurements>,
    pub(super) place: Arc<TaskEntry>,
    pub(super) commands: watch::Receiver<Command>,
    /// The results that the output topic has rejected since the last restore.
    pub(super) refused: u64,
    pub(super) has_warned_of_partial_results: bool,
    pub(super) has_warned_of_full_cache: bool,
}

impl Job {
    pub(super) fn partition(&self) -> PartitionIndex {
        self.input.partition
    }

    /// Returns when the run has ended. The outcome is published on the task board.
    pub(super) async fn run(mut self) {
        let mut back_off = BackOff::default();
        let version = self.deployment.version;
        self.log(Level::Info, format!("starting version {version}"), Vec::new());
        loop {
            let halt = match self.go(&mut back_off).await {
                Halt::Store(reason) => self.wipe(reason).await,
                halt => halt,
            };
            let halt = match halt {
                Halt::Again(reason) => {
                    let wait = back_off.next();
                    warn!(plugin = %self.name, partition = %self.partition(), reason, wait_ms = wait.as_millis(), "task failed; retrying after a backoff");
                    self.log(
                        Level::Warn,
                        format!("retrying in {} ms: {reason}", wait.as_millis()),
                        Vec::new(),
                    );
                    self.place.set_phase(TaskPhase::BackingOff { reason });
                    match self.pause_for(wait).await {
                        Ok(()) => continue,
                        Err(halt) => halt,
                    }
                }
                halt => halt,
            };
            match halt {
                Halt::Asked(None) => {
                    info!(plugin = %self.name, partition = %self.partition(), "task ended");
                    self.log(Level::Info, format!("version {version} ended"), Vec::new());
                }
                Halt::Asked(Some(reason)) | Halt::Stop(reason) | Halt::Again(reason) | Halt::Store(reason) => {
                    self.stop(reason);
                }
            }
            return;
        }
    }

    /// Restores the task and runs it until it is interrupted.
    async fn go(&mut self, back_off: &mut BackOff) -> Halt {
        self.place.set_phase(TaskPhase::Restoring);
        let task = match self.restore().await {
            Ok(task) => task,
            Err(halt) => return halt,
        };
        let position = task.position();
        info!(plugin = %self.name, partition = %self.partition(), offset = %position, "task restored");
        self.log(
            Level::Info,
            format!("restored, resuming at offset {position}"),
            Vec::new(),
        );
        match self.work(task, back_off).await {
            Ok(never) => match never {},
            Err(halt) => halt,
        }
    }

    /// Wipes a failed local store, which is only a cache of the changelog. The task retries after a backoff that grows
    /// until it makes progress. If the store cannot be wiped, its database is reopened.
    async fn wipe(&self, reason: String) -> Halt {
        warn!(plugin = %self.name, partition = %self.partition(), reason, "the local store failed; rebuilding it");
        let (stores, name) = (self.parts.stores.clone(), self.name.clone());
        let (partition, ids) = (self.partition(), self.ids);
        let wiped = self.on_pool(move || {
            let wiped = stores.recreate(&name, partition, ids).inspect_err(|_| stores.give_up());
            wiped.map(drop)
        });
        match wiped.await {
            Err(halt) => halt,
            Ok(Err(error)) => Halt::Again(describe(&error)),
            Ok(Ok(())) => Halt::Again(reason),
        }
    }

    async fn work(&mut self, task: Task, back_off: &mut BackOff) -> Result<std::convert::Infallible, Halt> {
        self.refused = 0;
        self.place.show(&task, self.refused);
        self.wait_while_paused(task.position()).await?;
        let mut size = StepSize::new(&task.options().windows());
        let task = self.advance(task, Call::Claim, &mut size).await?;
        self.place.set_phase(TaskPhase::Running);
        let mut task = self.advance(task, Call::Resume, &mut size).await?;
        let (restored_end, mut steps) = (self.changelog_end, Steps::new(self.partition(), task.position()));
        loop {
            if self.changelog_end > restored_end {
                back_off.reset();
            }
            if !self.may_run() {
                task = self.flush(task, &mut size).await?;
                // A paused task holds no records.
                steps = Steps::new(self.partition(), task.position());
                self.wait_while_paused(task.position()).await?;
                task = self.advance(task, Call::Resume, &mut size).await?;
                continue;
            }
            if let Some(step) = steps.next(size.rows(), size.bytes()) {
                let next = step.next;
                task = self.advance(task, Call::Rows(step), &mut size).await?;
                if task.position() < next {
                    // The task backed off within the step, so the remaining rows are fetched again.
                    steps = Steps::new(self.partition(), task.position());
                }
            } else if !self.fetch(&mut steps, task.deadline()).await? && self.may_run() {
                task = self.advance(task, Call::Resume, &mut size).await?;
            }
        }
    }

    /// Commits before a pause or a stop, so that no result is repeated afterwards.
    async fn flush(&mut self, task: Task, size: &mut StepSize) -> Result<Task, Halt> {
        let flushed = self.advance(task, Call::Flush, size).await;
        if let (Err(Halt::Again(reason)), Err(stop)) = (&flushed, self.check_commands()) {
            let deployed = self.parts.deployments.all().unwrap_or_default();
            if deployed.iter().any(|it| it.deployed.name == self.name) {
                warn!(plugin = %self.name, partition = %self.partition(), reason, "cannot commit before stopping; the latest results will be repeated");
            }
            return Err(stop);
        }
        flushed
    }

    /// Calls the task on the blocking pool and executes its effects. Returns early if a command arrives.
    async fn advance(&mut self, mut task: Task, mut call: Call, size: &mut StepSize) -> Result<Task, Halt> {
        loop {
            let (effects, next);
            (task, call, effects) = self.call(task, call, size).await?;
            self.warn_of_partial_results(&task);
            (task, next) = self.execute(task, effects).await?;
            // The status never runs ahead of the changelog, so a crash does not move it back.
            if task.is_committed() {
                self.place.show(&task, self.refused);
            }
            match next {
                Next::Repeat if self.may_run() || matches!(call, Call::Flush) => {}
                // An operator should not have to wait a commit interval to see that a task rejects its input.
                Next::Proceed if !task.is_committed() && self.place.hides_change_of_rejecting(&task) => {
                    call = Call::Commit;
                }
                Next::Proceed | Next::Repeat => return Ok(task),
                Next::Halt(halt) => return Err(halt),
                Next::BackOff(wait, reason) => {
                    warn!(plugin = %self.name, partition = %self.partition(), reason, "plugin call failed; retrying after a backoff");
                    let message = format!("retrying in {} ms: {reason}", wait.as_millis());
                    self.log(Level::Warn, message, Vec::new());
                    self.place.set_phase(TaskPhase::BackingOff { reason });
                    self.pause_for(wait).await?;
                    self.place.set_phase(TaskPhase::Running);
                    call = Call::Resume;
                }
            }
        }
    }

    /// Rows are not repartitioned, so a key that the module assigns can occur in several tasks. Warns once per run.
    fn warn_of_partial_results(&mut self, task: &Task) {
        if self.has_warned_of_partial_results || !task.has_changed_keys() {
            return;
        }
        let (view, input) = (self.parts.broker.view(), &self.deployment.input);
        let count = view
            .image
            .topics
            .by_name(input.as_str())
            .map_or(0, |topic| topic.partitions.len());
        if count > 1 {
            self.has_warned_of_partial_results = true;
            let message = format!(
                "results may be partial: the grouping key differs from the record key, and each of the {count} \
                 partitions of {input} is aggregated separately; use the grouping key as the record key, or an input \
                 with one partition"
            );
            self.log(Level::Warn, message, Vec::new());
        }
    }

    async fn call(&self, mut task: Task, call: Call, size: &mut StepSize) -> Result<(Task, Call, Vec<Effect>), Halt> {
        let clock = self.parts.broker.clock();
        task.set_wall_clock(clock.now());
        task.set_clock(clock.monotonic());
        let (before, traps) = (task.position(), task.calls().traps);
        let called = self.on_pool(move || {
            let (mut effects, start) = (Vec::new(), Instant::now());
            match &call {
                Call::Rows(step) => task.on_rows(&step.batch, step.next, &mut effects),
                Call::Resume => task.resume(&mut effects),
                Call::Claim => task.claim(&mut effects),
                Call::Commit => task.commit_now(&mut effects),
                Call::Flush => task.flush(&mut effects),
            }
            (task, call, effects, start.elapsed())
        });
        let (task, call, effects, elapsed) = called.await?;
        match &call {
            _ if task.calls().traps > traps => size.reset(),
            Call::Rows(step) if before < task.position() => size.on_step(step.batch.len(), elapsed),
            _ => {}
        }
        Ok((task, call, effects))
    }

    async fn execute(&mut self, mut task: Task, effects: Vec<Effect>) -> Result<(Task, Next), Halt> {
        let (mut next, emit) = (Next::Proceed, task.options().emit);
        for effect in effects {
            match effect {
                Effect::Deliver(delivery) => self.deliver(delivery, emit).await?,
                Effect::Commit(commit) => {
                    // Deleting a processor also deletes its changelog.
                    let view = self.parts.broker.view();
                    if view.image.topics.by_id(self.ids.changelog).is_none() {
                        self.check_commands()?;
                    }
                    self.append(commit.changelog).await?;
                }
                Effect::Checkpoint => task = self.checkpoint(task).await?,
                Effect::Yield => next = Next::Repeat,
                Effect::BackOff { wait, reason, .. } => next = Next::BackOff(wait, reason),
                Effect::Stop { reason } => next = Next::Halt(Halt::Stop(reason)),
                Effect::StoreFailed { reason } => next = Next::Halt(Halt::Store(reason)),
            }
        }
        Ok((task, next))
    }

    async fn checkpoint(&mut self, mut task: Task) -> Result<Task, Halt> {
        if task.is_cache_full() && !std::mem::replace(&mut self.has_warned_of_full_cache, true) {
            let message = format!(
                "the open windows need more than cache_bytes ({}); processing is slower, and commits and interval \
                 updates come early",
                task.options().cache_bytes
            );
            self.log(Level::Warn, message, Vec::new());
        }
        let (stores, end) = (self.parts.stores.clone(), self.changelog_end);
        let written = self.on_pool(move || {
            let written = task.checkpoint(end).inspect_err(|_| stores.give_up());
            written.map(|()| task)
        });
        written.await?.map_err(|error| Halt::Again(describe(&error)))
    }

    /// Fetches input records. Returns false if a command arrives or the task's deadline passes first.
    async fn fetch(&mut self, steps: &mut Steps, deadline: Option<Monotonic>) -> Result<bool, Halt> {
        let position = steps.fetch_position();
        let limits = FetchLimits {
            records_max: FETCH_RECORDS_MAX,
            bytes_max: FETCH_BYTES_MAX,
            wait: FETCH_WAIT,
            isolation: Isolation::ReadCommitted,
        };
        let (parts, input) = (self.parts.clone(), self.input.clone());
        let until_deadline = deadline.map(|deadline| deadline.since(parts.broker.clock().monotonic()));
        let fetch = parts
            .client
            .fetch(&parts.context, &input, Start::Offset(position), &limits);
        let fetched = tokio::select! {
            fetched = fetch => fetched,
            () = tokio::time::sleep(until_deadline.unwrap_or_default()), if deadline.is_some() => return Ok(false),
            changed = self.commands.changed() => return changed.map(|()| false).map_err(|_| Halt::Asked(None)),
        };
        match fetched {
            Ok(Fetched {
                mut records, next, end, ..
            }) => {
                self.place.set_end(end);
                let Ids { input, changelog } = self.ids;
                records.retain(|record| !RedriveTarget { input, changelog }.ignores(record));
                steps.add(records, next, end);
            }
            Err(error) => {
                let start = behind(&error, position).ok_or_else(|| Halt::Again(describe(&error)))?;
                let lost = start.since(position);
                warn!(plugin = %self.name, partition = %self.partition(), offset = %position, lost, "rows were deleted before they were read");
                let text = format!("{lost} rows starting at offset {position} were deleted before they were read");
                self.log(Level::Error, text, Vec::new());
                steps.add(Vec::new(), start, start);
            }
        }
        Ok(true)
    }

    fn may_run(&self) -> bool {
        self.commands.has_changed().is_ok() && *self.commands.borrow() == Command::Run
    }

    async fn wait_while_paused(&mut self, position: Offset) -> Result<(), Halt> {
        self.check_commands()?;
        if *self.commands.borrow_and_update() != Command::Pause {
            return Ok(());
        }
        info!(plugin = %self.name, partition = %self.partition(), offset = %position, "task paused");
        self.log(Level::Info, format!("paused at offset {position}"), Vec::new());
        self.place.set_phase(TaskPhase::Paused);
        while *self.commands.borrow_and_update() == Command::Pause {
            if let Ok(end) = self.input_end().await {
                self.place.set_end(end);
            }
            // The loop condition handles both a timeout and a new command.
            let _ = tokio::time::timeout(PAUSED_LOOK_INTERVAL, self.commands.changed()).await;
            self.check_commands()?;
        }
        self.log(Level::Info, "resumed".to_owned(), Vec::new());
        self.place.set_phase(TaskPhase::Running);
        Ok(())
    }

    async fn input_end(&self) -> Result<Offset, client::Error> {
        let parts = &self.parts;
        let (context, isolation) = (&parts.context, Isolation::ReadCommitted);
        parts
            .client
            .position(context, &self.input, Start::Latest, isolation)
            .await
    }

    async fn pause_for(&mut self, wait: Duration) -> Result<(), Halt> {
        let until = tokio::time::Instant::now() + wait;
        loop {
            self.check_commands()?;
            tokio::select! {
                () = tokio::time::sleep_until(until) => return Ok(()),
                changed = self.commands.changed() => changed.map_err(|_| Halt::Asked(None))?,
            }
        }
    }

    pub(super) fn check_commands(&self) -> Result<(), Halt> {
        match (&*self.commands.borrow(), self.commands.has_changed()) {
            (Command::Stop(reason), _) => Err(Halt::Asked(reason.clone())),
            (_, Err(_)) => Err(Halt::Asked(None)),
            _ => Ok(()),
        }
    }

    /// Runs CPU-bound or blocking work on the blocking pool, at most one job per core.
    ///
    /// # Errors
    /// If the work panics. Only this task stops.
    pub(super) async fn on_pool<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Halt> {
        let permit = self.parts.cores.clone().acquire_owned().await;
        let worked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        worked.await.map_err(|error| match error.try_into_panic() {
            Ok(panic) => Halt::Stop(format!("the task panicked: {}", panic_text(&*panic))),
            Err(_) => Halt::Asked(None),
        })
    }

    fn stop(&self, reason: String) {
        error!(plugin = %self.name, partition = %self.partition(), reason, "task stopped");
        self.log(Level::Error, format!("stopped: {reason}"), Vec::new());
        self.place.set_phase(TaskPhase::Stopped { reason });
    }

    pub(super) fn log(&self, level: Level, message: String, fields: Vec<(String, String)>) {
        let now = self.parts.broker.clock().now();
        self.logs.push(now, self.partition(), level, message, fields);
    }
}

/// Returns the message of a panic.
pub(super) fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no panic message")
}
