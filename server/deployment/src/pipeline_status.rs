//! Derives the status of a pipeline from those of its stages.

use std::ops::Range;
use std::sync::Arc;

use model::{Fault, FaultCode, Impact, Offset, PartitionIndex, Timestamp, TopicName};

use crate::closing::ClosingProgress;
use crate::pipeline::{Intent, PipelineName, StepOutline, StoredPipeline};
use crate::records::ProcessorName;
use crate::running::{ProcessorStatus, TaskPhase, TaskStatus};
use crate::stage::{INPUT_BLAME, Source, Stage, StateAction, StepCounts, TIME_BLAME, blamed_step};

/// Behind a repartition topic, these repeat what an earlier stage reports.
const PASSED_ON_CODES: [FaultCode; 2] = [FaultCode::UpstreamFault, FaultCode::RepeatedInput];

#[derive(Clone, Debug)]
pub struct PipelineStatus {
    pub name: PipelineName,
    pub record: Arc<StoredPipeline>,
    /// Upstream first.
    pub stages: Vec<StageStatus>,
}

#[derive(Clone, Debug)]
pub struct StageStatus {
    pub processor: ProcessorStatus,
    /// By partition of the input. `None` if one is unknown, or if a task's status may be that of an earlier version.
    ///
    /// They must be looked up after the statuses of all stages. They then include all that an earlier stage has written up to its
    /// position, so no record is in neither lag.
    pub ends: Option<Vec<Offset>>,
    /// The records at the offsets of [`StageStatus::unread`]. `None` if they were not counted.
    pub unread_records: Option<UnreadCount>,
}

/// A number of records. It is never too low.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnreadCount {
    pub records: i64,
    pub is_exact: bool,
}

impl UnreadCount {
    pub const ZERO: Self = UnreadCount::at_most(0);

    #[must_use]
    pub const fn at_most(records: i64) -> Self {
        let is_exact = records == 0;
        UnreadCount { records, is_exact }
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        UnreadCount {
            records: self.records.saturating_add(other.records),
            is_exact: self.is_exact && other.is_exact,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepStatus<'a> {
    pub outline: &'a StepOutline,
    /// `None` during an unfinished change.
    pub processor: Option<&'a ProcessorName>,
    pub counts: StepCounts,
    pub last_rejection: Option<&'a str>,
    pub waiting: Option<Waiting<'a>>,
    /// Set for a `delay`.
    pub delayed: Option<Delayed>,
}

/// The records that a `delay` holds. They are no lag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delayed {
    pub records: u64,
    pub next_due_ms: Option<i64>,
}

impl Delayed {
    #[must_use]
    pub fn of(tasks: &[TaskStatus]) -> Self {
        let counts = tasks.iter().map(|task| task.tally.counts.waiting);
        let due_times = tasks.iter().filter_map(|task| task.stage.as_ref()?.next_due_ms);
        Delayed {
            records: counts.fold(0, u64::saturating_add),
            next_due_ms: due_times.min(),
        }
    }
}

/// What the next window or timer of a step waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting<'a> {
    pub needs_time_ms: i64,
    pub topic: &'a TopicName,
    /// The one that is furthest behind. `None` if all are silent.
    pub partition: Option<i32>,
    /// The event time that it has reached.
    pub time_ms: Option<i64>,
}

/// A fault or a warning, and the processor that has it.
pub type Finding<'a> = (Option<&'a ProcessorName>, Fault);

impl PipelineStatus {
    /// The sum over all stages. `None` if that of one is unknown.
    #[must_use]
    pub fn lag(&self) -> Option<UnreadCount> {
        if self.record.unfinished.is_some() || self.stages.is_empty() {
            return None;
        }
        let mut stages = self.stages.iter();
        let sum = stages.try_fold(UnreadCount::ZERO, |sum, stage| Some(sum.plus(stage.lag()?)))?;
        // Programs wait for 0 before they read the results, and an unread progress record or marker can still close a window.
        let is_unsettled = sum.records == 0 && self.stages.iter().any(StageStatus::is_reading);
        Some(if is_unsettled { UnreadCount::at_most(1) } else { sum })
    }

    #[must_use]
    pub fn steps(&self) -> Vec<StepStatus<'_>> {
        self.record.steps.iter().map(|outline| self.step(outline)).collect()
    }

    /// A warning for a caller who is about to take the results for complete. The reasons stay out, because they can quote records.
    #[must_use]
    pub fn omissions(&self) -> Option<String> {
        let tasks = || self.stages.iter().flat_map(|stage| &stage.processor.tasks);
        let steps = self.steps();
        let joins = steps.iter().filter(|step| step.outline.kind == "join");
        let delays = steps.iter().filter_map(|step| step.delayed);
        let counts: [(u64, &str); 6] = [
            (steps.iter().map(|step| step.counts.late).sum(), "late"),
            (steps.iter().map(|step| step.counts.rejected).sum(), "rejected"),
            (tasks().map(|task| task.tally.counts.partly_late).sum(), "partly late"),
            (joins.map(|step| step.counts.dropped).sum(), "dropped by a join"),
            (
                tasks().map(|task| task.tally.counts.deleted_unread).sum(),
                "deleted before they were read",
            ),
            (delays.map(|delayed| delayed.records).sum(), "not yet due"),
        ];

        let found = counts.into_iter().filter(|(count, _)| *count > 0);
        let found = Vec::from_iter(found.map(|(count, cause)| format!("{count} {cause}")));
        if found.is_empty() {
            return None;
        }
        Some(format!(
            "the results may lack records: {}; `millstream pipeline status {}` has the details",
            found.join(", "),
            self.name
        ))
    }

    /// The worst first.
    #[must_use]
    pub fn faults(&self, now: Timestamp) -> Vec<Finding<'_>> {
        if let Some(fault) = self.record.unfinished_change(&self.name, now) {
            return Vec::from_iter((!self.record.is_at_work(now)).then_some((None, fault)));
        }
        let mut faults = self.findings(|processor| processor.faults(now));
        faults.sort_by_key(|(_, fault)| fault.impact);
        faults
    }

    #[must_use]
    pub fn warnings(&self, now: Timestamp) -> Vec<Finding<'_>> {
        if let Some(warning) = self.record.unfinished_change(&self.name, now) {
            return Vec::from_iter(self.record.is_at_work(now).then_some((None, warning)));
        }

        let mut warnings = self.findings(|processor| processor.warnings(now));
        // A stage behind the first cannot tell that the timestamps which it gets come from a field.
        let mut stages = self.stages.iter().filter_map(StageStatus::stage);
        if stages.any(|stage| matches!(stage.source, Source::Topic { time: Some(_) })) {
            warnings.retain(|(_, warning)| warning.code != FaultCode::UnusedTimeField);
        }

        // Every stage waits for the same processor. The last one says best what that means.
        let is_wait = |(_, warning): &Finding<'_>| warning.code == FaultCode::WaitsForUpstream;
        let last_wait = warnings.extract_if(.., |finding| is_wait(finding)).last();
        warnings.splice(..0, last_wait);

        warnings.extend(self.current_stages().iter().filter_map(StageStatus::incomplete_counts));
        warnings.extend(self.closing_windows());
        warnings
    }

    fn closing_windows(&self) -> Option<Finding<'_>> {
        let survey = self.record.unfinished_closing()?.survey(|name| {
            let stage = self.stages.iter().find(|stage| stage.processor.deployed.name == *name);
            stage.map_or_else(Vec::new, |stage| ClosingProgress::of_tasks(&stage.processor.tasks))
        });
        let detail = "Newer records wait until all its tasks have done that.".to_owned();
        let remedy = "It continues by itself. To withdraw the request, pause and resume the pipeline.";

        let warning = Fault::of_processor(
            FaultCode::ClosingWindows,
            Impact::Delayed,
            "is closing its windows",
            detail,
            remedy,
        );
        (!survey.is_complete()).then_some((None, warning))
    }

    /// The stages that are left during an unfinished change belong to another text.
    fn current_stages(&self) -> &[StageStatus] {
        match self.record.unfinished {
            Some(_) => &[],
            None => &self.stages,
        }
    }

    fn findings(&self, find: impl Fn(&ProcessorStatus) -> Vec<Fault>) -> Vec<Finding<'_>> {
        let mut found = Vec::new();
        for stage in self.current_stages() {
            let mut faults = find(&stage.processor);
            if stage.stage().is_some_and(Stage::is_repartitioned) {
                faults.retain(|fault| !PASSED_ON_CODES.contains(&fault.code));
            }
            let name = &stage.processor.deployed.name;
            found.extend(faults.into_iter().map(|fault| (Some(name), fault)));
        }
        found
    }

    /// The stages before a step with state prepare its records, and count what they drop or reject under its index.
    fn step<'a>(&'a self, outline: &'a StepOutline) -> StepStatus<'a> {
        let index = outline.index;
        let mut stages = Vec::from_iter(self.current_stages().iter().filter(|stage| stage.runs(index)));
        let last = stages.pop();
        // With several inputs, the first stage of each runs the same steps.
        let is_parallel = last.is_some_and(|last| !last.has_state_at(index));
        let parallel = Vec::from_iter(stages.extract_if(.., |_| is_parallel));

        // A stage that only tracks the rows of this step counts those of them that their topic refuses.
        let is_tracker = |stage: &&StageStatus| !stage.runs(index) && stage.state_index() == Some(index);
        stages.extend(self.current_stages().iter().filter(is_tracker));

        let mut counts = last.map(|stage| stage.counts(index)).unwrap_or_default();
        counts.index = index;
        for stage in &parallel {
            counts = plus(counts, &stage.counts(index));
        }
        for earlier in &stages {
            let StepCounts { dropped, rejected, .. } = earlier.counts(index);
            let ended = StepCounts {
                received: dropped.saturating_add(rejected),
                dropped,
                rejected,
                ..StepCounts::default()
            };
            counts = plus(counts, &ended);
        }
        let mut rejecting = last.into_iter().chain(parallel).chain(stages);
        StepStatus {
            outline,
            processor: last.map(|stage| &stage.processor.deployed.name),
            counts,
            last_rejection: rejecting.find_map(|stage| stage.last_rejection(index)),
            waiting: last.and_then(|stage| stage.waiting(index)),
            delayed: last.and_then(|stage| stage.delayed(index)),
        }
    }
}

impl StageStatus {
    #[must_use]
    pub fn stage(&self) -> Option<&Stage> {
        self.processor.deployed.deployment.stage.as_ref()
    }

    /// The offsets that each task has yet to read. `None` if those of one are unknown.
    #[must_use]
    pub fn unread(&self) -> Option<Vec<(PartitionIndex, Range<i64>)>> {
        // A new partition may have no task yet.
        let ends = self.ends.as_ref().filter(|it| it.len() == self.processor.tasks.len())?;
        let of_task = |(task, end): (&TaskStatus, &Offset)| {
            let (position, end) = (task.position.filter(|it| it <= end)?.get(), end.get());
            let waiting = task.stage.as_ref().filter(|it| it.waiting_records > 0);
            Some((
                task.partition,
                waiting.map_or(position, |it| it.read_offset.clamp(position, end))..end,
            ))
        };
        self.processor.tasks.iter().zip(ends).map(of_task).collect()
    }

    /// The records that it has not read, and those that it has read and that wait for their turn.
    #[must_use]
    pub fn lag(&self) -> Option<UnreadCount> {
        let offsets = self
            .unread()?
            .iter()
            .map(|(_, it)| it.end - it.start)
            .fold(0, i64::saturating_add);
        let waiting = self
            .processor
            .tasks
            .iter()
            .flat_map(|it| &it.stage)
            .map(|it| UnreadCount {
                records: it.waiting_records.cast_signed(),
                is_exact: !it.has_read_ahead,
            });
        Some(waiting.fold(
            self.unread_records.unwrap_or(UnreadCount::at_most(offsets)),
            UnreadCount::plus,
        ))
    }

    fn is_reading(&self) -> bool {
        let mut tasks = self.processor.tasks.iter().zip(self.ends.iter().flatten());
        !self.processor.deployed.deployment.paused
            && tasks.any(|(task, end)| task.position < Some(*end) && !matches!(task.phase, TaskPhase::Stopped { .. }))
    }

    /// A task learns its counts when it restores its state.
    fn incomplete_counts(&self) -> Option<Finding<'_>> {
        let mut unrestored = self.processor.tasks.iter().filter(|it| it.stage.is_none());
        let task =
            unrestored.find(|it| matches!(it.phase, TaskPhase::BackingOff { .. } | TaskPhase::Stopped { .. }))?;
        let name = &self.processor.deployed.name;
        let detail = format!(
            "Partition {} of {name} has not started, so its counts and earlier faults are missing.",
            task.partition
        );
        let remedy = "They return when it runs.";

        let warning = Fault::of_processor(
            FaultCode::IncompleteCounts,
            Impact::Delayed,
            "shows incomplete counts",
            detail,
            remedy,
        );
        Some((Some(name), warning))
    }

    fn runs(&self, index: u16) -> bool {
        self.has_state_at(index)
            || self
                .stage()
                .is_some_and(|it| it.steps().any(|step| step.index == index))
    }

    fn has_state_at(&self, index: u16) -> bool {
        let state = self.stage().and_then(|stage| stage.state.as_ref());
        state.is_some_and(|state| state.index == index && state.is_written())
    }

    fn state_index(&self) -> Option<u16> {
        Some(self.stage()?.state.as_ref()?.index)
    }

    fn counts(&self, index: u16) -> StepCounts {
        let all = self.processor.tasks.iter().flat_map(step_counts);
        all.filter(|it| it.index == index).fold(StepCounts::default(), plus)
    }

    /// A task keeps only its latest reason. The module of a step with state, and the task itself, name no step in theirs.
    fn last_rejection(&self, index: u16) -> Option<&str> {
        self.processor.tasks.iter().find_map(|task| {
            let reason = task.last_rejection.as_deref()?;
            let is_own = match blamed_step(reason) {
                Some(step) => step == index,
                None if reason.starts_with(TIME_BLAME) || reason.starts_with(INPUT_BLAME) => {
                    step_counts(task).first().is_some_and(|first| first.index == index)
                }
                None => self.state_index() == Some(index),
            };
            let has_rejected = step_counts(task).iter().any(|it| it.index == index && it.rejected > 0);
            (is_own && has_rejected).then_some(reason)
        })
    }

    fn delayed(&self, index: u16) -> Option<Delayed> {
        let is_delay = self.has_state_at(index) && self.stage()?.delays();
        is_delay.then(|| Delayed::of(&self.processor.tasks))
    }

    fn waiting(&self, index: u16) -> Option<Waiting<'_>> {
        let stage = self.stage().filter(|_| self.has_state_at(index))?;
        // The timers of `dedupe` only forget ids, and hold back no record.
        if matches!(stage.state.as_ref()?.action, StateAction::Dedupe { .. }) {
            return None;
        }
        // What a task knows of its input is out of date while it does not read.
        let running = self.processor.tasks.iter().filter(|it| it.phase == TaskPhase::Running);
        let open = running.filter_map(|task| {
            // The timers that are left then only delete what a join or a sliding window has kept.
            let progress = task.stage.as_ref().filter(|_| !task.tally.has_closed_all)?;
            Some((progress.closes_at_ms?, task, progress.waits_for))
        });
        let (needs_time_ms, task, laggard) = open.min_by_key(|(closes_at_ms, ..)| *closes_at_ms)?;
        let time_ms = task.stream_time.map(Timestamp::millis);
        let (topic, partition, time_ms) = match (&stage.source, laggard) {
            (Source::Topic { .. }, _) => {
                let input = &self.processor.deployed.deployment.input;
                (input, Some(task.partition.get()), time_ms)
            }
            (Source::Repartition { writers, .. }, Some(laggard)) => {
                let writer = writers.get(usize::from(laggard.writer))?;
                (&writer.input, Some(laggard.partition), laggard.time_ms)
            }
            (Source::Repartition { writers, .. }, None) => (&writers.first()?.input, None, time_ms),
        };
        Some(Waiting {
            needs_time_ms,
            topic,
            partition,
            time_ms,
        })
    }
}

impl StoredPipeline {
    /// Describes its unfinished change. That is a fault unless a node [is at work](StoredPipeline::is_at_work) on it.
    #[must_use]
    pub fn unfinished_change(&self, name: &PipelineName, now: Timestamp) -> Option<Fault> {
        let intent = self.unfinished?;
        if !self.is_at_work(now) {
            return Some(intent.fault(name));
        }

        Some(Fault::of_processor(
            FaultCode::UnfinishedChange,
            Impact::Delayed,
            "is starting its table over",
            format!("Its replay first deletes the earlier rows in {}.", self.to),
            "It continues by itself when they are deleted.",
        ))
    }
}

impl Intent {
    /// Only the replay of a table tells that it is still at work. Other changes are brief, and are a fault while in progress.
    fn fault(self, name: &PipelineName) -> Fault {
        let (what, remedy) = match self {
            Intent::Create => ("creation", "apply its file again".to_owned()),
            Intent::Replay => (
                "replay",
                format!("apply its file again, or run `millstream pipeline replay {name}`"),
            ),
            Intent::Delete => ("deletion", format!("run `millstream pipeline delete {name}`")),
        };
        let detail = format!("Its {what} has begun and is not finished.");
        let remedy = format!("If the request has failed or was interrupted, {remedy}.");

        Fault::of_processor(
            FaultCode::UnfinishedChange,
            Impact::Stalled,
            "does not run",
            detail,
            remedy,
        )
    }
}

fn step_counts(task: &TaskStatus) -> &[StepCounts] {
    task.stage.as_ref().map_or(&[][..], |progress| &progress.steps[..])
}

fn plus(sum: StepCounts, other: &StepCounts) -> StepCounts {
    StepCounts {
        index: sum.index,
        received: sum.received.saturating_add(other.received),
        passed: sum.passed.saturating_add(other.passed),
        dropped: sum.dropped.saturating_add(other.dropped),
        routed: sum.routed.saturating_add(other.routed),
        rejected: sum.rejected.saturating_add(other.rejected),
        late: sum.late.saturating_add(other.late),
    }
}

#[cfg(test)]
mod tests;
