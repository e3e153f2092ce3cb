//! One run of a task: restores its state, then reads, processes and commits until it is stopped or fails.
//!
//! ```text
//! restoring ──► running ◄──► paused
//!     ▲            │
//!     └ backing off┘         stopped: the run only answers queries until it is replaced
//! ```

use std::sync::Arc;
use std::time::{Duration, Instant};

use client::BackOff;
use deployment::dead_letter::SkippedCopies;
use deployment::operation::WindowSpec;
use deployment::report::TaskAssignment;
use deployment::running::TaskPhase;
use deployment::{Deployment, ProcessorName};
use futures_util::future::BoxFuture;
use memory::{Charge, Purpose};
use model::causes::describe;
use model::{PartitionIndex, TopicPartition};
use plugin::logs::Level;
use plugin::{Logs, Measurements};
use registry::{Inquirer, NodeCatalog};
use security::quotas::QuotaKind;
use streams::{Calendar, Definition, Effect, Task};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{error, info, warn};

use super::board::TaskEntry;
use super::changelog::{Epochs, Ids, input_id};
use super::closing::ClosingWatch;
use super::ends::refresh_ends;
use super::halt::Halt;
use super::inputs::{Inputs, Read};
use super::landmarks::Landmarks;
use super::launch::{Command, Launch};
use super::parts::TaskParts;
use super::queries::Query;
use super::rows::Step;
use super::sink::SinkTask;
use super::stage::{HOLD_INTERVAL, StageRun, writers};
use super::step_size::StepSize;
use super::task_log::TaskLog;
use super::upstream::UpstreamWatch;
use crate::schema_use::Encoder;

/// How long a stopping task with nothing else to commit tries to record that it has stopped cleanly.
const LAST_COMMIT_WAIT_MAX: Duration = Duration::from_secs(1);
/// How often a task that lacks a right looks whether it is back.
const RIGHTS_INTERVAL: Duration = Duration::from_millis(250);
/// A task keeps this much cache however short memory is. With less, it would write its store after almost every call.
const CACHE_BYTES_MIN: usize = 1 << 20;

/// A call into a task.
pub(super) enum Call {
    Rows(Arc<Vec<Step>>),
    Idle,
    HeldBack,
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

/// The [`Launcher`](super::launch::Launcher) of a node. Every deployment but a sink runs as a [`Job`].
pub(crate) fn launch(launch: Launch) -> BoxFuture<'static, ()> {
    if launch.processor.deployed.deployment.is_sink() {
        return Box::pin(SinkTask::new(launch).run());
    }
    Box::pin(Job::new(launch).run())
}

/// One run of a task that passes its records through a [`streams::Task`].
pub(super) struct Job {
    pub(super) parts: Arc<TaskParts>,
    /// Reads the inputs and writes the results. The node itself keeps the state.
    pub(super) owner: client::CallContext,
    pub(super) name: ProcessorName,
    pub(super) deployment: Arc<Deployment>,
    pub(super) inputs: InputPartitions,
    pub(super) outputs: Outputs,
    pub(super) task_log: TaskLog,
    pub(super) ids: Ids,
    pub(super) assignment: TaskAssignment,
    pub(super) logs: Arc<Logs>,
    pub(super) measurements: Arc<Measurements>,
    pub(super) entry: Arc<TaskEntry>,
    pub(super) commands: watch::Receiver<Command>,
    pub(super) append_wait_max: Option<Duration>,
    pub(super) has_warned_of_full_cache: bool,
    pub(super) cache_memory: Charge,
    pub(super) catalog: Arc<NodeCatalog>,
    pub(super) stage: StageRun,
    pub(super) upstream: UpstreamWatch,
    pub(super) closing: ClosingWatch,
    /// Has a change if the metadata or the deployments have had one since the task last checked its rights and its tables.
    pub(super) surroundings: watch::Receiver<u64>,
}

/// The partitions that a task reads. Each field has the input first, and then the right side of a join.
pub(super) struct InputPartitions {
    pub(super) partitions: Vec<TopicPartition>,
    pub(super) skipped_copies: Vec<SkippedCopies>,
    pub(super) epochs: Epochs,
    pub(super) landmarks: Landmarks,
}

/// How a task writes its results, and what has become of them.
#[derive(Default)]
pub(super) struct Outputs {
    pub(super) encoder: Option<Arc<Encoder>>,
    /// See [`Limits::result_bytes`](streams::Limits::result_bytes).
    pub(super) result_bytes: usize,
    /// The results that the output topic has rejected since the last restore.
    pub(super) refused: u64,
    pub(super) has_warned_of_partial_results: bool,
}

impl Job {
    fn new(launch: Launch) -> Self {
        let skipped_copies = launch.skipped_copies();
        let deployed = launch.processor.deployed;
        let owner = crate::owner::of(&deployed.deployment);
        let catalog = NodeCatalog::new(
            &launch.parts.registry,
            &deployed.deployment.input,
            Inquirer::Owner(owner.clone()),
        );

        let inputs = InputPartitions {
            partitions: launch.entry.inputs.clone(),
            skipped_copies,
            epochs: [None; 2],
            landmarks: [None; 2],
        };

        Job {
            owner,
            surroundings: launch.parts.board.reconciliations(),
            name: deployed.name,
            deployment: Arc::new(launch.parts.effective(&deployed.deployment)),
            parts: launch.parts,
            inputs,
            outputs: Outputs {
                result_bytes: launch.result_bytes,
                ..Outputs::default()
            },
            task_log: launch.task_log,
            ids: Ids {
                changelog: launch.changelog_id,
                input: input_id(launch.input_id, launch.right_id),
            },
            assignment: launch.assignment,
            logs: launch.processor.logs,
            measurements: launch.processor.measurements,
            entry: launch.entry,
            commands: launch.commands,
            append_wait_max: None,
            has_warned_of_full_cache: false,
            cache_memory: Purpose::Caches.account().charge(0),
            catalog,
            stage: StageRun::default(),
            upstream: UpstreamWatch::default(),
            closing: ClosingWatch::default(),
        }
    }

    pub(super) fn partition(&self) -> PartitionIndex {
        self.task_log.partition.partition
    }

    /// Returns when the run has ended. The outcome is published on the task board.
    pub(super) async fn run(mut self) {
        let mut back_off = BackOff::default();
        let version = self.deployment.version;
        self.log(Level::Info, format!("starting version {version}"), Vec::new());
        self.log_time_zone_rules();
        loop {
            let halt = self.go(&mut back_off).await;
            self.cache_memory.set(0);
            self.task_log.abandon_transactions().await;
            let halt = match halt {
                Halt::Store(reason) => self.wipe(reason).await,
                halt => halt,
            };
            let halt = match halt {
                Halt::Again(reason) => {
                    let wait = back_off.next_wait();
                    // A replay and the removal of a shadow pause the task and then delete its changelog.
                    if self.may_run() {
                        warn!(plugin = %self.name, partition = %self.partition(), reason, wait_ms = wait.as_millis(), "task failed; retrying after a backoff");
                        let message = format!("retrying in {} ms: {reason}", wait.as_millis());
                        self.log(Level::Warn, message, Vec::new());
                    }
                    self.entry.set_phase(TaskPhase::BackingOff { reason });
                    match self.await_retry(wait).await {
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
                    self.stage = StageRun::default();
                    // Only a command to stop ends this.
                    let _ = self.answer_without_task(None).await;
                }
            }
            return;
        }
    }

    /// A missing right costs nothing to check, so the task need not sit out a long backoff after it has returned.
    async fn await_retry(&mut self, wait: Duration) -> Result<(), Halt> {
        let now = tokio::time::Instant::now;
        let end = now() + wait;
        if self.check_rights().is_ok() {
            return self.answer_without_task(Some(end)).await;
        }

        while self.check_rights().is_err() && now() < end {
            self.answer_without_task(Some(now() + RIGHTS_INTERVAL)).await?;
        }
        Ok(())
    }

    /// Restores the task and runs it until it is interrupted.
    async fn go(&mut self, back_off: &mut BackOff) -> Halt {
        self.entry.set_phase(TaskPhase::Restoring);
        let restored = match self.check_rights() {
            Ok(()) => self.restore().await,
            Err(halt) => Err(halt),
        };
        self.entry.set_restored(None);
        let task = match restored {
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
        if !task.tally().is_flushed && !task.tally().repeated_from.is_empty() {
            let message =
                format!("the last run did not end cleanly; results from offset {position} on may be repeated");
            self.log(Level::Info, message, Vec::new());
        }
        match self.work(task, back_off).await {
            Ok(never) => match never {},
            Err(halt) => halt,
        }
    }

    /// Wipes a failed local store, which is only a cache of the changelog. The task retries after a backoff that grows
    /// until it makes progress. If the store cannot be wiped, its database is reopened.
    pub(super) async fn wipe(&self, reason: String) -> Halt {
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

    async fn work(&mut self, mut task: Task, back_off: &mut BackOff) -> Result<std::convert::Infallible, Halt> {
        self.outputs.refused = 0;
        if self.entry.ends()[0].is_none() {
            refresh_ends(&self.parts, std::slice::from_ref(&self.entry)).await;
        }
        self.stage.generation = None;
        self.follow_stages(&mut task);
        self.entry.show(&task, self.outputs.refused);
        let mut task = self.wait_while_paused(task).await?;
        self.upstream = UpstreamWatch::default();
        self.closing = ClosingWatch::default();
        self.follow_upstream(&mut task);
        self.learn_epochs(task.positions().to_vec()).await;
        let mut size = StepSize::new(&task.options().definition, self.deployment.stage.as_ref());
        let task = self.advance(task, Call::Claim, &mut size).await?;
        self.entry.set_phase(TaskPhase::Running);
        let mut task = self.advance(task, Call::Resume, &mut size).await?;
        let restored_end = self.task_log.end;
        let mut inputs = Inputs::at(&task, self.inputs.epochs);
        loop {
            if self.task_log.end > restored_end {
                back_off.reset();
            }
            if !self.may_run() {
                task = self.flush(task, &mut size).await?;
                // A paused task holds no records.
                inputs = Inputs::at(&task, self.inputs.epochs);
                task = self.wait_while_paused(task).await?;
                // The pause has withdrawn any request to close the windows.
                self.follow_closing(&mut task).await;
                task = self.advance(task, Call::Resume, &mut size).await?;
                continue;
            }
            task = self.act_on_closing(task, &mut size).await?;
            self.follow_stages(&mut task);
            let held = self
                .is_ahead(&task)
                .then_some(HOLD_INTERVAL)
                .or_else(|| self.throttle());
            // The tasks that this one waits for may need its turn.
            if held.is_some() || task.awaits_closing() {
                inputs.turn = None;
            }
            task = match held {
                Some(wait) => self.hold(task, wait.min(HOLD_INTERVAL), &mut size).await?,
                None if task.awaits_closing() => self.await_closing(task, &mut size).await?,
                None if self.awaits_fillers().await => self.hold(task, Duration::ZERO, &mut size).await?,
                None => self.read_and_process(task, &mut inputs, &mut size).await?,
            };
            // With a backlog, a read never waits. Steps and queries then take turns.
            if let Some(query) = self.entry.queries.waiting() {
                task = self.commit_and_answer(task, query, &mut size).await?;
            }
            self.trim_input().await;
            // Writers that wait for a turn cannot catch up.
            let is_paced = inputs.turn.as_ref().is_none_or(|turn| !turn.has_waited);
            let time = task.passed_time().filter(|_| is_paced);
            self.keep_pace(time, task.position(), size.rows()).await;
        }
    }

    /// A task uses its tables and its changelog as the node, and a fetch may have waited since before a right was removed.
    pub(super) fn check_rights(&self) -> Result<(), Halt> {
        self.parts.check_rights(&self.owner, &self.name, &self.deployment)
    }

    async fn read_and_process(
        &mut self,
        mut task: Task,
        inputs: &mut Inputs,
        size: &mut StepSize,
    ) -> Result<Task, Halt> {
        if !writers(&self.deployment).is_empty() {
            inputs.follow(&task);
        }
        let again_at = self.follow_upstream(&mut task);
        let surveys_at = task.is_closing().then_some(self.closing.surveys_at);
        let deadline = [again_at, surveys_at, task.deadline()].into_iter().flatten().min();
        inputs.is_resting = inputs.is_resting && deadline.is_none() && self.may_rest(&task);
        let read = self.read(inputs, deadline, size).await;
        inputs.is_resting = deadline.is_none() && matches!(read, Ok(Read::Idle));
        self.surroundings.mark_unchanged();
        // A fetch may have waited since before the owner lost a right, and its error names neither.
        if matches!(read, Ok(_) | Err(Halt::Again(_))) {
            self.check_rights()?;
        }
        let read = read?;
        // A processor that was deployed meanwhile may have written these rows.
        self.follow_upstream(&mut task);
        self.follow_stages(&mut task);
        // They may also have come after a request to close the windows.
        task = self.act_on_closing(task, size).await?;
        self.inputs.epochs = inputs.epochs();
        inputs.report_gaps(&mut task);
        let checked = match &read {
            Read::Rows(steps) => self
                .check_key_schemas(steps)
                .await
                .and(self.learn_key_schemas(steps).await),
            _ => Ok(()),
        };
        if let Err(halt) = checked.and_then(|()| self.check_tables()) {
            self.flush(task, size).await?;
            return Err(halt);
        }
        let call = match read {
            Read::Rows(steps) if !self.tables_cover(&steps) => {
                // The tasks that fill the tables may need the turn.
                inputs.turn = None;
                inputs.put_back(steps, &task);
                return Ok(task);
            }
            Read::Rows(steps) => {
                let steps = Arc::new(steps);
                let decoded = match self.decode(steps.clone(), task.positions()).await {
                    Ok(decoded) => decoded,
                    Err(halt) => return Err(self.commit_before_retry(task, halt, size).await),
                };
                task = self.advance(task, Call::Rows(decoded), size).await?;
                inputs.put_back(Arc::into_inner(steps).expect("the call has ended"), &task);
                None
            }
            Read::Idle => Some(Call::Idle),
            Read::HeldBack => Some(Call::HeldBack),
            Read::Corrupt(reason) => return Err(self.commit_before_retry(task, Halt::Again(reason), size).await),
            Read::Query(query) => return self.commit_and_answer(task, query, size).await,
            Read::NoTurn => return Box::pin(self.await_turn(task, inputs, size)).await,
            Read::Interrupted => return Ok(task),
        };
        let has_ends = self.look_up_ends(&mut task).await;
        if let Some(call) = call.or(has_ends.then_some(Call::Resume)) {
            task = self.advance(task, call, size).await?;
        }
        self.share_turn(task, inputs, size).await
    }

    /// Whether an idle task without a deadline has nothing to do until records arrive or its surroundings change.
    fn may_rest(&self, task: &Task) -> bool {
        // Only the end of a wait shows that a connection to another broker is dead.
        let reads_locally = !self.parts.placement.is_worker() && self.inputs.partitions.len() == 1;
        // Each call gives back the memory that the budget lacks.
        let has_spare_memory = task.cached_bytes() > CACHE_BYTES_MIN;

        reads_locally
            && !has_spare_memory
            && self.stage.tables.is_empty()
            && !self.owes_trimming()
            && task.wanted_ends().is_empty()
    }

    async fn act_on_closing(&mut self, mut task: Task, size: &mut StepSize) -> Result<Task, Halt> {
        if self.follow_closing(&mut task).await {
            return self.advance(task, Call::Resume, size).await;
        }
        Ok(task)
    }

    /// Waits a little for the other tasks of the pipeline to close their windows.
    async fn await_closing(&mut self, task: Task, size: &mut StepSize) -> Result<Task, Halt> {
        sleep(
            self.closing
                .surveys_at
                .since(client::clock::monotonic())
                .min(HOLD_INTERVAL),
        )
        .await;
        self.check_rights()?;
        self.advance(task, Call::Idle, size).await
    }

    /// Commits when the next rows are corrupt or cannot be decoded. Otherwise each retry would repeat the results since the last commit.
    /// A task that cannot reach its input does not, because it may have a successor by now.
    async fn commit_before_retry(&mut self, task: Task, halt: Halt, size: &mut StepSize) -> Halt {
        let reason = match &halt {
            Halt::Again(reason) if !task.is_committed() => reason.clone(),
            _ => return halt,
        };
        // The same fault can make the commit wait.
        self.entry.set_phase(TaskPhase::BackingOff { reason });
        match self.flush(task, size).await {
            Ok(_) | Err(Halt::Again(_)) => halt,
            Err(other) => other,
        }
    }

    /// Waits a little for a quota, or for the readers of the task's repartition topic. They must get all that it has written.
    async fn hold(&mut self, mut task: Task, wait: Duration, size: &mut StepSize) -> Result<Task, Halt> {
        if !task.is_committed() {
            task = self.advance(task, Call::Commit, size).await?;
        }
        sleep(wait).await;
        self.check_rights()?;
        Ok(task)
    }

    /// With `exactly_once`, an answer shows nothing that an abort could take back.
    pub(super) async fn commit_and_answer(
        &mut self,
        mut task: Task,
        query: Query,
        size: &mut StepSize,
    ) -> Result<Task, Halt> {
        if self.deployment.is_exactly_once() && task.has_uncommitted_work() {
            task = self.advance(task, Call::Commit, size).await?;
        }
        self.answer(task, query).await
    }

    /// Commits before a pause or a stop, so that no result is repeated afterwards.
    async fn flush(&mut self, task: Task, size: &mut StepSize) -> Result<Task, Halt> {
        let has_changes = task.has_uncommitted_work();
        self.append_wait_max = (!has_changes && self.check_commands().is_err()).then_some(LAST_COMMIT_WAIT_MAX);
        let flushed = self.advance(task, Call::Flush, size).await;
        if let (Err(Halt::Again(reason)), Err(stop)) = (&flushed, self.check_commands()) {
            let deployed = self.parts.deployments.all().unwrap_or_default();
            let repeats = has_changes && !self.deployment.is_exactly_once();
            if repeats && deployed.iter().any(|it| it.deployed.name == self.name) {
                warn!(plugin = %self.name, partition = %self.partition(), reason, "cannot commit before stopping; the latest results will be repeated");
            }
            return Err(stop);
        }
        flushed
    }

    /// Calls the task on the blocking pool and executes its effects. Returns early if a command arrives.
    pub(super) async fn advance(&mut self, mut task: Task, mut call: Call, size: &mut StepSize) -> Result<Task, Halt> {
        loop {
            let (effects, next);
            task.set_cache_bytes(self.cache_bytes());
            (task, call, effects) = self.call(task, call, size).await?;
            self.warn_of_partial_results(&task);
            (task, next) = self.execute(task, effects).await?;
            self.cache_memory.set(task.cached_bytes());
            if task.is_committed() {
                self.stage.committed = task.position();
            }
            // The status shows no work that the changelog lacks, so a crash does not take any back.
            if !task.has_uncommitted_work() {
                self.entry.show(&task, self.outputs.refused);
            }
            match next {
                Next::Repeat if self.may_run() || matches!(call, Call::Flush) => {}
                // An operator should not have to wait a commit interval to see that a task rejects its input.
                Next::Proceed if !task.is_committed() && self.entry.hides_change_of_rejecting(&task) => {
                    call = Call::Commit;
                }
                Next::Proceed | Next::Repeat => return Ok(task),
                Next::Halt(halt) => return Err(halt),
                Next::BackOff(wait, reason) => {
                    warn!(plugin = %self.name, partition = %self.partition(), reason, "plugin call failed; retrying after a backoff");
                    let message = format!("retrying in {} ms: {reason}", wait.as_millis());
                    self.log(Level::Warn, message, Vec::new());
                    self.entry.set_phase(TaskPhase::BackingOff { reason });
                    task = self.answer_for(task, wait).await?;
                    self.entry.set_phase(TaskPhase::Running);
                    call = Call::Resume;
                }
            }
        }
    }

    /// Rows are not repartitioned, so a key that the module assigns can occur in several tasks. Warns once per run.
    fn warn_of_partial_results(&mut self, task: &Task) {
        if self.outputs.has_warned_of_partial_results || !task.has_changed_keys() {
            return;
        }
        let (count, input) = (self.partition_count(), &self.deployment.input);
        if count > 1 {
            self.outputs.has_warned_of_partial_results = true;
            let message = format!(
                "results may be partial: the grouping key differs from the record key, and each of the {count} \
                 partitions of {input} is processed separately; put a processor with --rekey before this one"
            );
            self.log(Level::Warn, message, Vec::new());
        }
    }

    /// The deployment's `cache_bytes`, or less if the node's memory budget is short.
    pub(super) fn cache_bytes(&self) -> usize {
        let wanted = usize::try_from(self.deployment.state.cache_bytes).unwrap_or(usize::MAX);
        self.cache_memory.fair_bytes().max(CACHE_BYTES_MIN).min(wanted)
    }

    pub(super) fn partition_count(&self) -> u32 {
        let layout = self.parts.placement.layout();
        let input = layout.topic(self.deployment.input.as_str());
        input.map_or(0, |topic| u32::try_from(topic.partitions).unwrap_or(u32::MAX))
    }

    fn log_time_zone_rules(&self) {
        if let Some(WindowSpec::Calendar { .. }) = self.deployment.operation.window {
            let (level, advice) = match Calendar::has_old_rules(client::clock::now()) {
                true => (Level::Warn, ", which are over a year old; upgrade Millstream"),
                false => (Level::Info, ""),
            };
            let message = format!("using the time zone rules of {}{advice}", Calendar::rules_version());
            self.log(level, message, Vec::new());
        }
    }

    async fn call(&self, mut task: Task, call: Call, size: &mut StepSize) -> Result<(Task, Call, Vec<Effect>), Halt> {
        task.set_wall_clock(client::clock::now());
        task.set_clock(client::clock::monotonic());
        task.set_partition_count(self.partition_count());
        self.set_writer_partitions(&mut task);
        let (before, traps) = (task.counters().processed, task.calls().traps);
        let called = self.on_pool(move || {
            let (mut effects, start) = (Vec::new(), Instant::now());
            match &call {
                Call::Rows(steps) if task.options().stage.is_some() => {
                    let Step { batch, start, next } = &steps[0];
                    task.on_stage_rows(batch, *start..*next, &mut effects);
                }
                Call::Rows(steps) => {
                    let inputs: Vec<_> = steps.iter().map(|step| (&step.batch, step.next)).collect();
                    task.on_inputs(&inputs, &mut effects);
                }
                Call::Idle => task.on_idle(&mut effects),
                Call::HeldBack => task.on_held_back(&mut effects),
                Call::Resume => task.resume(&mut effects),
                Call::Claim => task.claim(&mut effects),
                Call::Commit => task.commit_now(&mut effects),
                Call::Flush => task.flush(&mut effects),
            }
            (task, call, effects, start.elapsed())
        });
        let (task, call, effects, elapsed) = called.await?;
        if let Some(budget) = self.budget(QuotaKind::RequestTime) {
            budget.charge_time(elapsed);
        }
        match &call {
            _ if task.calls().traps > traps => size.reset(),
            Call::Rows(steps) if before < task.counters().processed => {
                size.on_step(steps.iter().map(|step| step.batch.len()).sum(), elapsed);
            }
            _ => {}
        }
        Ok((task, call, effects))
    }

    async fn execute(&mut self, mut task: Task, effects: Vec<Effect>) -> Result<(Task, Next), Halt> {
        let (mut next, emit) = (Next::Proceed, task.options().definition.emit());
        for effect in effects {
            match effect {
                Effect::Deliver(delivery) => task.note_rejected_results(&self.deliver(delivery, emit).await?),
                Effect::Commit(mut commit) => {
                    // Deleting a processor also deletes its changelog.
                    let layout = self.parts.placement.layout();
                    if layout
                        .topic(self.task_log.topic().as_str())
                        .is_none_or(|it| it.id != self.ids.changelog)
                    {
                        self.check_commands()?;
                    }
                    let wait_max = self.append_wait_max.unwrap_or(Duration::MAX);
                    let start = Instant::now();
                    let ends_transaction = self.task_log.is_in_transaction();
                    task.complete(&mut commit);
                    let appended = tokio::time::timeout(wait_max, self.append(commit)).await;
                    appended.map_err(|_| Halt::Again("the last commit timed out".to_owned()))??;
                    if ends_transaction {
                        task.note_transaction_cost(start.elapsed());
                    }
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
        // Other operators buffer only their changes, so a full cache is normal for them.
        let keeps_windows = matches!(task.options().definition, Definition::Aligned(_));
        if task.is_cache_full() && keeps_windows && !std::mem::replace(&mut self.has_warned_of_full_cache, true) {
            let cache_bytes = task.options().cache_bytes;
            let is_cut = (cache_bytes as u64) < self.deployment.state.cache_bytes;
            let limit = if is_cut {
                "the task's share of millstream.memory.bytes"
            } else {
                "cache_bytes"
            };
            let message = format!(
                "the open windows need more than {limit} ({cache_bytes}); processing is slower, and commits and interval \
                 updates come early"
            );
            self.log(Level::Warn, message, Vec::new());
        }
        let stores = self.parts.stores.clone();
        let end = self.task_log.end;
        let written = self.on_pool(move || {
            let written = task.checkpoint(end).inspect_err(|_| stores.give_up());
            written.map(|()| task)
        });
        written.await?.map_err(|error| Halt::Again(describe(&error)))
    }

    pub(super) fn may_run(&self) -> bool {
        self.commands.has_changed().is_ok() && *self.commands.borrow() == Command::Run
    }

    async fn wait_while_paused(&mut self, mut task: Task) -> Result<Task, Halt> {
        self.check_commands()?;
        if *self.commands.borrow_and_update() != Command::Pause {
            return Ok(task);
        }
        let position = task.position();
        info!(plugin = %self.name, partition = %self.partition(), offset = %position, "task paused");
        self.log(Level::Info, format!("paused at offset {position}"), Vec::new());
        self.entry.set_phase(TaskPhase::Paused);
        refresh_ends(&self.parts, std::slice::from_ref(&self.entry)).await;
        while *self.commands.borrow_and_update() == Command::Pause {
            tokio::select! {
                _ = self.commands.changed() => {}
                query = self.entry.queries.next() => task = self.answer(task, query).await?,
            }
            self.check_commands()?;
        }
        self.log(Level::Info, "resumed".to_owned(), Vec::new());
        self.entry.set_phase(TaskPhase::Running);
        Ok(task)
    }

    pub(super) async fn pause_for(&mut self, wait: Duration) -> Result<(), Halt> {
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
    /// If the work panics, which stops only this task, if a module could not reach the schema registry, or if the work has lacked a schema.
    pub(super) async fn on_pool<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Halt> {
        let done = self.parts.on_pool(work).await?;
        let loading = self.stage.missed_schemas.load(&self.parts.registry);
        if loading.await.map_err(Halt::Again)? {
            return Err(Halt::Again(
                "it has had to load the schemas of its waiting records".to_owned(),
            ));
        }

        self.catalog
            .take_outage()
            .map_or(Ok(done), |reason| Err(Halt::Again(reason)))
    }

    fn stop(&self, reason: String) {
        error!(plugin = %self.name, partition = %self.partition(), reason, "task stopped");
        self.log(Level::Error, format!("stopped: {reason}"), Vec::new());
        self.entry.set_phase(TaskPhase::Stopped { reason });
    }

    pub(super) fn log(&self, level: Level, message: String, fields: Vec<(String, String)>) {
        let now = client::clock::now();
        self.logs.push_from_node(now, self.partition(), level, message, fields);
    }
}
