//! Runs all tasks of a pipeline in memory, with a clock that moves only on request. They are the tasks that a node runs.
//!
//! Push records, let the tasks [`run`](PipelineTrial::run) or [`wait`](PipelineTrial::wait), [`finish`](PipelineTrial::finish), and
//! [`take`](PipelineTrial::take) the output. A test of pace can instead [`step`](PipelineTrial::step) and [`crash`](PipelineTrial::crash)
//! single tasks in any order.

mod closing;
mod topics;

pub use topics::TopicRecord;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use deployment::closing::ClosingRequest;
use deployment::shortcuts::Shortcuts;
use deployment::stage::{Source, StageSteps, StepCounts};
use deployment::{Deployment, ProcessorName};
use model::causes::describe;
use model::{Monotonic, Offset, PartitionIndex, Timestamp, TopicName};
use plugin::state::{StatePage, StateQuery};

use crate::changelog::ChangelogRecord;
use crate::emit::window_headers;
use crate::store::MemoryStore;
use crate::task::{DeadLetter, Delivery, Effect, Limits, Plugin, Restoration, ResultRow, Task, TaskOptions};
use crate::trial::{HELD_BYTES_MAX, HELD_MAX, TrialError};
use crate::window::TIME_MS_MAX;
use topics::Topics;

/// The rows that a task is given at a time.
const ROWS_PER_STEP: usize = 1_024;
/// How often a task may yield in a row. Only a plugin that keeps its own timers due comes near it.
const YIELDS_MAX: u32 = 10_000;
/// How often the clock stops at a deadline during one wait. It then jumps to the end.
const DEADLINES_MAX: usize = 10_000;

/// Starts the plugin and the steps of one task. It is called again after a crash.
pub type StartTask<'a> =
    Box<dyn FnMut(&ProcessorName, &Deployment, PartitionIndex) -> Result<(Plugin, StageSteps), String> + 'a>;

#[derive(Clone, Debug, Default)]
pub struct TrialSettings {
    /// Where the wall clock starts. A record may be `max_future` ahead of it.
    pub now: Timestamp,
    /// The partition counts of the topics that the stages read. A topic that is not named has one partition.
    pub partitions: BTreeMap<TopicName, u32>,
    pub limits: Limits,
    /// The stages that have other limits.
    pub stage_limits: BTreeMap<ProcessorName, Limits>,
    /// Whether tasks take their [`Shortcuts`], as on a node. The order of updates then depends on pace.
    pub takes_shortcuts: bool,
}

/// What readers of committed records have got.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrialOutput {
    /// The records of `to` and of the routes.
    pub records: Vec<(TopicName, TopicRecord)>,
    pub dead_letters: Vec<(ProcessorName, DeadLetter)>,
    /// The records that were too late, whether or not the pipeline has a late topic.
    pub late: Vec<(ProcessorName, DeadLetter)>,
}

pub struct PipelineTrial<'a> {
    stages: Vec<(ProcessorName, Deployment)>,
    /// By stage, then by partition.
    runs: Vec<Run>,
    topics: Topics,
    start: StartTask<'a>,
    settings: TrialSettings,
    elapsed: Duration,
    output: TrialOutput,
    /// The number and the size of the records that were written since the output was taken.
    written: (usize, usize),
    is_overdue: Box<dyn Fn() -> bool + 'a>,
    closing: Option<ClosingRequest>,
}

/// A task, and what would outlive its crash.
struct Run {
    stage: usize,
    partition: PartitionIndex,
    task: Task,
    /// Compacted.
    changelog: BTreeMap<Bytes, Bytes>,
    /// The open transaction.
    uncommitted: Vec<Delivery>,
    yields: u32,
}

impl<'a> PipelineTrial<'a> {
    /// `stages` has each stage after those that write its input.
    ///
    /// # Errors
    /// If a deployment is not a valid stage, or its plugins do not start.
    pub fn new(
        stages: &[(ProcessorName, Deployment)],
        settings: TrialSettings,
        start: StartTask<'a>,
    ) -> Result<Self, TrialError> {
        let mut trial = PipelineTrial {
            stages: stages.to_vec(),
            runs: Vec::new(),
            topics: Topics::default(),
            start,
            settings,
            elapsed: Duration::ZERO,
            output: TrialOutput::default(),
            written: (0, 0),
            is_overdue: Box::new(|| false),
            closing: None,
        };
        for (stage, (_, deployment)) in stages.iter().enumerate() {
            let count = trial.settings.partitions.get(&deployment.input).map_or(1, |it| *it);
            trial.topics.create(&deployment.input, count);
            for partition in (0..count.cast_signed()).map(PartitionIndex::new) {
                let task = trial.restore(stage, partition, BTreeMap::new())?;
                trial.runs.push(Run {
                    stage,
                    partition,
                    task,
                    changelog: BTreeMap::new(),
                    uncommitted: Vec::new(),
                    yields: 0,
                });
            }
        }
        Ok(trial)
    }

    /// Sets a condition that is checked between steps and ends the trial.
    pub fn give_up_when(&mut self, is_overdue: impl Fn() -> bool + 'a) {
        self.is_overdue = Box::new(is_overdue);
    }

    /// Appends a record to `from`, or to the topic of a join. Without a partition, its key decides.
    ///
    /// # Errors
    /// If no stage reads that partition.
    pub fn push(
        &mut self,
        topic: &TopicName,
        partition: Option<PartitionIndex>,
        record: TopicRecord,
    ) -> Result<(), TrialError> {
        self.topics.append(topic, partition, record)
    }

    /// Runs and commits until no task has anything to do at the current time. Records can then still wait for a partition that has not
    /// been silent for long enough, as one side of a join does for the other.
    ///
    /// # Errors
    /// If a task would stop or back off, or the output is too large.
    pub fn run(&mut self) -> Result<(), TrialError> {
        // One round is enough, unless a route leads to a join. Each further one has new records or a new phase of closing, whose
        // number is bounded.
        loop {
            let mut has_read = false;
            for index in 0..self.runs.len() {
                while self.step(index, ROWS_PER_STEP)? {
                    has_read = true;
                }
                while self.call(index, Task::commit_now)? {}
            }
            if !has_read {
                return Ok(());
            }
        }
    }

    /// Lets time pass without a record. Partitions become silent, and intervals, wall-clock timers and `idle_after` become due.
    ///
    /// # Errors
    /// See [`PipelineTrial::run`].
    pub fn wait(&mut self, duration: Duration) -> Result<(), TrialError> {
        let end = self.elapsed.saturating_add(duration);
        for _ in 0..DEADLINES_MAX {
            self.run()?;
            let deadlines = self.runs.iter().filter_map(|run| run.task.deadline());
            let ahead = deadlines.map(Monotonic::since_start).filter(|at| *at > self.elapsed);
            match ahead.min().filter(|at| *at < end) {
                Some(at) => self.elapsed = at,
                None => break,
            }
        }
        self.elapsed = end;
        self.run()
    }

    /// Ends the input: processes all records, closes all windows and emits what is outstanding or delayed. No record may follow.
    ///
    /// # Errors
    /// See [`PipelineTrial::run`].
    pub fn finish(&mut self) -> Result<(), TrialError> {
        self.run()?;
        for index in 0..self.runs.len() {
            self.runs[index].task.end_input();
            while self.step(index, ROWS_PER_STEP)? {}
            self.flush(index)?;
        }
        Ok(())
    }

    /// Takes the output so far.
    pub fn take(&mut self) -> TrialOutput {
        self.written = (0, 0);
        std::mem::take(&mut self.output)
    }

    /// The counts of the file's steps, by index.
    #[must_use]
    pub fn step_counts(&self) -> Vec<StepCounts> {
        let mut sums: BTreeMap<u16, StepCounts> = BTreeMap::new();
        for run in &self.runs {
            let stage = self.stages[run.stage].1.stage.as_ref();
            let state = stage.and_then(|it| it.state.as_ref()).map(|it| it.index);
            for counts in run.task.stage_progress().unwrap_or_default().steps {
                // A stage may prepare the records of the next one's step with state, which receives them again.
                let is_preparing = state != Some(counts.index) && self.has_state_at(counts.index);
                let passed_on = if is_preparing { counts.passed } else { 0 };
                let sum = sums.entry(counts.index).or_default();
                sum.index = counts.index;
                sum.received += counts.received - passed_on;
                sum.passed += counts.passed - passed_on;
                sum.dropped += counts.dropped;
                sum.routed += counts.routed;
                sum.rejected += counts.rejected;
                sum.late += counts.late;
            }
        }
        sums.into_values().collect()
    }

    /// The tasks by stage, then by partition. [`PipelineTrial::step`] and [`PipelineTrial::crash`] take an index into them.
    pub fn tasks(&self) -> impl ExactSizeIterator<Item = (&ProcessorName, &Task)> {
        self.runs.iter().map(|run| (&self.stages[run.stage].0, &run.task))
    }

    /// Reads the state of one task.
    ///
    /// # Errors
    /// See [`Task::query`].
    ///
    /// # Panics
    /// If there is no such task.
    pub fn query(&mut self, index: usize, query: &StateQuery) -> Result<StatePage, TrialError> {
        self.runs[index].task.query(query).map_err(failure)
    }

    /// The records that a task has committed to its changelog, and not deleted.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn changelog(&self, index: usize) -> &BTreeMap<Bytes, Bytes> {
        &self.runs[index].changelog
    }

    /// Moves the clock, and runs no task.
    pub fn move_clock(&mut self, duration: Duration) {
        self.elapsed = self.elapsed.saturating_add(duration);
    }

    /// Gives one task up to `rows_max` rows, or tells it that its input has none. Returns whether it should be called again.
    ///
    /// # Errors
    /// See [`PipelineTrial::run`].
    ///
    /// # Panics
    /// If there is no such task.
    pub fn step(&mut self, index: usize, rows_max: usize) -> Result<bool, TrialError> {
        if self.follow_closing(index)? {
            return Ok(true);
        }
        if self.runs[index].task.awaits_closing() {
            return self.call(index, Task::on_idle);
        }

        let (run, input) = (&self.runs[index], self.input_of(index));
        let (from, log) = (run.task.read_position(), self.topics.log(&input, run.partition)?);
        let end = log.end();
        if from >= end {
            self.look_up_ends(index);
            return Ok(self.call(index, Task::on_idle)? || self.runs[index].task.read_position() < end);
        }
        let (batch, offsets) = log.read(run.partition, from, rows_max)?;
        let has_yielded = self.call(index, |task, effects| task.on_stage_rows(&batch, offsets, effects))?;
        if !has_yielded && self.look_up_ends(index) {
            self.call(index, Task::resume)?;
        }
        Ok(true)
    }

    /// Lets one task do what it does before it pauses or ends.
    ///
    /// # Errors
    /// See [`PipelineTrial::run`].
    ///
    /// # Panics
    /// If there is no such task.
    pub fn flush(&mut self, index: usize) -> Result<(), TrialError> {
        while self.call(index, Task::flush)? {}
        Ok(())
    }

    /// Replaces a task with one that is restored from its changelog. With `exactly_once`, its output since the last commit is gone.
    ///
    /// # Errors
    /// If the task cannot be restored.
    ///
    /// # Panics
    /// If there is no such task.
    pub fn crash(&mut self, index: usize) -> Result<(), TrialError> {
        let run = &self.runs[index];
        let (stage, partition, changelog) = (run.stage, run.partition, run.changelog.clone());
        self.runs[index].task = self.restore(stage, partition, changelog)?;
        self.runs[index].uncommitted.clear();
        while self.call(index, Task::claim)? {}
        Ok(())
    }

    /// Gives a stage another deployment with the same input. Its tasks go on from their last commit, as after a crash.
    ///
    /// # Errors
    /// If there is no such stage, or a task cannot take over its state.
    pub fn redeploy(&mut self, name: &ProcessorName, deployment: &Deployment) -> Result<(), TrialError> {
        let mut stages = self.stages.iter();
        let stage = stages.position(|(known, it)| known == name && it.input == deployment.input);
        let stage = stage.ok_or_else(|| TrialError(format!("no processor {name} reads {}", deployment.input)))?;
        self.stages[stage].1 = deployment.clone();
        for index in 0..self.runs.len() {
            if self.runs[index].stage == stage {
                self.crash(index)?;
            }
        }
        Ok(())
    }

    fn restore(
        &mut self,
        stage: usize,
        partition: PartitionIndex,
        changelog: BTreeMap<Bytes, Bytes>,
    ) -> Result<Task, TrialError> {
        let (name, deployment) = &self.stages[stage];
        let limits = self.settings.stage_limits.get(name).unwrap_or(&self.settings.limits);
        let options = TaskOptions {
            partition,
            keeps_late_rows: true,
            is_transactional: deployment.is_exactly_once(),
            limits: limits.clone(),
            ..TaskOptions::for_deployment(deployment).map_err(failure)?
        };
        if options.stage.is_none() {
            return Err(TrialError(format!("processor {name} belongs to no pipeline")));
        }
        let (plugin, steps) = (self.start)(name, deployment, partition).map_err(TrialError)?;
        let mut restoration = Restoration::new(options, Box::new(MemoryStore::new())).map_err(failure)?;
        for (key, value) in changelog {
            let value = Some(value);
            restoration.apply(ChangelogRecord { key, value }).map_err(failure)?;
        }
        let mut task = restoration.finish_with(plugin, steps).map_err(failure)?;

        if self.settings.takes_shortcuts {
            let deployed = Vec::from_iter(self.stages.iter().map(|(_, other)| other));
            task.set_shortcuts(Shortcuts::of(deployment, &deployed));
        }
        Ok(task)
    }

    fn input_of(&self, index: usize) -> TopicName {
        self.stages[self.runs[index].stage].1.input.clone()
    }

    fn has_state_at(&self, index: u16) -> bool {
        let mut states = self
            .stages
            .iter()
            .filter_map(|(_, it)| it.stage.as_ref()?.state.as_ref());
        states.any(|state| state.index == index && state.is_written())
    }

    /// Returns whether the task has wanted any.
    fn look_up_ends(&mut self, index: usize) -> bool {
        let task = &mut self.runs[index].task;
        let ends = self.topics.ends(task.wanted_ends());
        if !ends.is_empty() {
            task.note_ends(&ends);
        }
        !ends.is_empty()
    }

    /// Makes one call into a task, and executes its effects. Returns whether it has yielded.
    fn call(&mut self, index: usize, call: impl FnOnce(&mut Task, &mut Vec<Effect>)) -> Result<bool, TrialError> {
        if (self.is_overdue)() {
            return Err(TrialError("the test takes too long".to_owned()));
        }
        let (now, run, mut effects) = (self.wall_clock(), &mut self.runs[index], Vec::new());
        run.task.set_wall_clock(now);
        run.task.set_clock(Monotonic::from_start(self.elapsed));
        if let Some(Source::Repartition { writers, .. }) = self.stages[run.stage].1.stage.as_ref().map(|it| &it.source)
        {
            for writer in writers {
                let count = self.topics.partition_count(&writer.input);
                run.task.set_writer_partitions(&writer.input, count);
            }
        }
        let processed = run.task.counters().processed;
        call(&mut run.task, &mut effects);
        let has_yielded = effects.last() == Some(&Effect::Yield);
        let is_stuck = has_yielded && run.task.counters().processed == processed;
        run.yields = if is_stuck { run.yields + 1 } else { 0 };
        if run.yields > YIELDS_MAX {
            return Err(TrialError(
                "a task does not come to an end; does a timer set itself again?".to_owned(),
            ));
        }
        effects.into_iter().try_for_each(|effect| self.execute(index, effect))?;
        Ok(has_yielded)
    }

    #[must_use]
    pub fn wall_clock(&self) -> Timestamp {
        let elapsed_ms = i64::try_from(self.elapsed.as_millis()).unwrap_or(i64::MAX);
        Timestamp::from_millis(self.settings.now.millis().saturating_add(elapsed_ms).min(TIME_MS_MAX))
    }

    fn execute(&mut self, index: usize, effect: Effect) -> Result<(), TrialError> {
        let (input, run) = (self.input_of(index), &mut self.runs[index]);
        match effect {
            Effect::Deliver(delivery) if run.task.options().is_transactional => run.uncommitted.push(delivery),
            Effect::Deliver(delivery) => self.publish(index, delivery)?,
            Effect::Commit(commit) => {
                for ChangelogRecord { key, value } in commit.copy_changelog() {
                    match value {
                        Some(value) => run.changelog.insert(key, value),
                        None => run.changelog.remove(&key),
                    };
                }
                let stage = self.stages[run.stage].1.stage.as_ref();
                if stage.is_some_and(|it| matches!(it.source, Source::Repartition { .. })) {
                    self.topics.log(&input, run.partition)?.trim(commit.position);
                }
                for delivery in std::mem::take(&mut run.uncommitted) {
                    self.publish(index, delivery)?;
                }
            }
            Effect::Checkpoint => run.task.checkpoint(Offset::ZERO).map_err(failure)?,
            Effect::Yield => {}
            Effect::BackOff { reason, .. } | Effect::Stop { reason } | Effect::StoreFailed { reason } => {
                return Err(TrialError(reason));
            }
        }
        Ok(())
    }

    fn publish(&mut self, index: usize, delivery: Delivery) -> Result<(), TrialError> {
        let run = &self.runs[index];
        let ((name, deployment), emit) = (&self.stages[run.stage], run.task.options().definition.emit());
        let is_repartitioning = deployment.stage.as_ref().is_some_and(|it| it.writes_as.is_some());
        let (count, size_bytes) = &mut self.written;
        *count += delivery.results.len() + delivery.dead_letters.len() + delivery.late.len();
        let partitions = self.topics.partition_count(&deployment.output).cast_signed();
        for result in ResultRow::place(delivery.results, deployment, partitions) {
            let topic = deployment.outputs().nth(result.output as usize);
            let topic = topic.expect("outputs are checked when rows are taken");
            let of_window = result.window.zip(emit).map(|(it, emit)| window_headers(it, emit));
            let record = TopicRecord {
                key: result.key,
                value: result.value,
                timestamp: result.timestamp,
                headers: of_window.into_iter().flatten().chain(result.headers).collect(),
            };
            *size_bytes += record.size_bytes();
            if self.topics.partition_count(topic) > 0 {
                self.topics.append(topic, result.partition, record.clone())?;
            }
            if !is_repartitioning || result.output != 0 {
                self.output.records.push((topic.clone(), record));
            }
        }
        if let Some(header) = delivery.progress {
            let record = TopicRecord {
                headers: vec![header],
                ..TopicRecord::default()
            };
            for partition in 0..partitions {
                let partition = Some(PartitionIndex::new(partition));
                self.topics.append(&deployment.output, partition, record.clone())?;
            }
        }
        let named = |letter: DeadLetter| (name.clone(), letter);
        self.output
            .dead_letters
            .extend(delivery.dead_letters.into_iter().map(named));
        self.output.late.extend(delivery.late.into_iter().map(named));
        if *count > HELD_MAX || *size_bytes > HELD_BYTES_MAX {
            return Err(TrialError(format!(
                "the output exceeds {HELD_MAX} records or {HELD_BYTES_MAX} bytes"
            )));
        }
        Ok(())
    }
}

fn failure(error: impl std::error::Error) -> TrialError {
    TrialError(describe(&error))
}
