//! The rules that find a processor's faults in the status of its tasks. Each fault says what is wrong and what to do.

mod keys;
mod repeats;
mod shares;
mod sinks;
mod stages;
mod times;
mod upstream;

use std::ops::Range;

use model::{Fault, FaultCode, Impact, Timestamp};

use crate::allowance::Allowance;
use crate::operation::{CalendarUnit, EmitSpec, JoinKind, JoinSpec, Operation, TimeSource, WindowSpec};
use crate::records::{Deployment, From};
use crate::running::{ProcessorStatus, TaskPhase, TaskStatus};
use crate::stage::Stage;
use crate::tally::{DAY_MS, MODULE, RecordCounts, SETTINGS};

/// Results that wait for more input are a fault once they are overdue by this much.
const OVERDUE_MS_MIN: i64 = 30 * 60_000;
/// Before that, they are a warning once their partition has been quiet for this long.
const QUIET_MS_MIN: i64 = 10_000;
const LACKS_RIGHT: &str = "waits for a right";
const FINDS_NO_PARTNERS: &str = "has a join that finds no partners";
const MISSES_LOOKUPS: &str = "has lookups that find no row";

/// Whether a task's reason says that its owner lacks a right.
fn is_denial(deployment: &Deployment, reason: &str) -> bool {
    let owner = deployment.owner.as_ref();
    let principal = owner.map_or_else(|| "User:ANONYMOUS".to_owned(), |it| it.principal());
    reason.starts_with(&format!("{principal} lacks the right "))
}

impl ProcessorStatus {
    /// Replaces the reasons of its tasks, because they can quote records. An owner who may no longer read must still learn that.
    pub fn hide_reasons(&mut self) {
        for task in &mut self.tasks {
            let of_phase = match &mut task.phase {
                TaskPhase::BackingOff { reason } if is_denial(&self.deployed.deployment, reason) => None,
                TaskPhase::BackingOff { reason } | TaskPhase::Stopped { reason } => Some(reason),
                _ => None,
            };
            for reason in task.last_rejection.iter_mut().chain(of_phase) {
                "the processor's status shows the reason to users who may read its inputs".clone_into(reason);
            }
        }
    }

    /// The worst fault of a task, then the faults of the records. Each code occurs once.
    #[must_use]
    pub fn faults(&self, now: Timestamp) -> Vec<Fault> {
        if self.deployed.deployment.is_sink() {
            return self.sink_faults(now);
        }

        let others = [
            (Allowance::WithoutValue, self.without_value()),
            (Allowance::Rejected, self.rejected()),
            (Allowance::Idle, self.overdue(now)),
            (Allowance::MixedState, self.mixed_state()),
            (Allowance::Repeated, self.repeated_input()),
        ];
        let always = [self.task_fault(), self.deleted_unread(now), self.unclear_time_unit()];
        let mut faults = Vec::from_iter(always.into_iter().flatten().map(|it| self.adapted_to_pipeline(it)));
        faults.extend(self.unless_allowed((Allowance::SplitKeys, self.split_keys())));
        faults.extend(self.losses(now));
        faults.extend(others.into_iter().filter_map(|it| self.unless_allowed(it)));
        faults
    }

    /// The losses that are too few or too old for a fault, and the signs of a mistake that the processor cannot be sure of.
    #[must_use]
    pub fn warnings(&self, now: Timestamp) -> Vec<Fault> {
        if self.deployed.deployment.is_sink() {
            return self.sink_warnings(now);
        }

        let signs = [
            (Allowance::Idle, self.halted_upstream()),
            (Allowance::Late, self.split_sessions()),
            (Allowance::Misordered, self.outdated_output()),
            (Allowance::EventTime, self.unused_time_field()),
            (
                Allowance::EventTime,
                self.clock_skew().or_else(|| self.slow_partition(now)),
            ),
            (Allowance::EventTime, self.times_in_1970()),
            (Allowance::Unmatched, self.disjoint_tables()),
            (Allowance::Repeated, self.possibly_repeated_input()),
            (Allowance::Repeated, self.repeated_output()),
            (Allowance::Repeated, self.repeated_after_crash()),
            (Allowance::Repeated, self.summed_updates()),
            (Allowance::MixedState, self.mixed_modules()),
            (Allowance::MixedState, self.mixed_output()),
            (Allowance::WithoutValue, self.few_without_value()),
            (Allowance::Idle, self.abandoned_input()),
            (Allowance::Idle, self.held_back(now)),
        ];
        let all = self.small_losses(now).into_iter().chain(signs);
        all.filter_map(|it| self.unless_allowed(it))
            .chain(self.ignored_topic_plugins())
            .chain(self.throttled())
            .chain(self.partial_totals(now))
            .chain(self.upstream_fault(now))
            .collect()
    }

    /// The counts of all tasks.
    #[must_use]
    pub fn records(&self) -> RecordCounts {
        let counts = self.tasks.iter().map(|task| task.tally.counts);
        counts.fold(RecordCounts::default(), RecordCounts::plus)
    }

    /// Whether a task does not read, and probably will not until somebody acts.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.tasks.iter().any(|task| match &task.phase {
            TaskPhase::Stopped { .. } => true,
            TaskPhase::BackingOff { reason } => task.is_stuck || is_denial(&self.deployed.deployment, reason),
            _ => false,
        })
    }

    /// Whether results wait for a later event time.
    #[must_use]
    pub fn has_waiting_results(&self) -> bool {
        held_ms(self.operation()).is_some() && self.tasks.iter().any(|task| self.holds_results(task))
    }

    fn unless_allowed(&self, (allowance, fault): (Allowance, Option<Fault>)) -> Option<Fault> {
        let fault = fault.filter(|_| !self.deployed.deployment.allow.contains(&allowance))?;
        let (mut fault, name) = (self.adapted_to_pipeline(fault), allowance.name());
        fault.remedy += &match self.deployed.deployment.stage {
            Some(_) => format!(" If this is intended, give the pipeline `allow: [{name}]`."),
            None => format!(" If this is intended, deploy with `--allow {name}`."),
        };
        Some(fault)
    }

    fn task_fault(&self) -> Option<Fault> {
        let faults = self.tasks.iter().filter_map(|task| {
            let (code, impact, condition, reason, remedy) = match &task.phase {
                TaskPhase::Stopped { reason } => (
                    FaultCode::ProcessorFailed,
                    Impact::Stalled,
                    "has stopped",
                    reason.as_str(),
                    "Remove the cause, then resume the processor.",
                ),
                _ if self.deployed.deployment.paused => return None,
                TaskPhase::BackingOff { reason } if is_denial(&self.deployed.deployment, reason) => (
                    FaultCode::ProcessorRetrying,
                    Impact::Stalled,
                    LACKS_RIGHT,
                    reason.as_str(),
                    "Grant the right with `millstream acl allow`, and it continues by itself. Or deploy it again with another owner.",
                ),
                TaskPhase::BackingOff { reason } => (
                    FaultCode::ProcessorRetrying,
                    if task.is_stuck { Impact::Stalled } else { Impact::Delayed },
                    "is retrying",
                    reason.as_str(),
                    "It continues by itself when the cause is gone.",
                ),
                TaskPhase::Running if task.is_rejecting => (
                    FaultCode::ProcessorRejecting,
                    Impact::Stalled,
                    "rejects its records",
                    task.last_rejection
                        .as_deref()
                        .unwrap_or("all recent records were rejected"),
                    "Correct its configuration or its input, then replay the processor. A redrive is not enough for records that \
                     had no key, or whose windows have closed.",
                ),
                _ => return None,
            };

            let detail = format!("Partition {}: {reason}.", task.partition);
            Some(Fault::of_processor(code, impact, condition, detail, remedy))
        });
        faults.min_by_key(|fault| (fault.impact, fault.code))
    }

    fn ignored_topic_plugins(&self) -> Option<Fault> {
        let topic = self.ignored_plugins.first()?;
        let remedy = if self.deployed.deployment.stage.is_some() {
            "Apply its file again. The plan names the change."
        } else {
            "Deploy it with `--topic-plugins true`. If its module handles the stored bytes itself, use `--topic-plugins false`."
        };

        Some(incomplete(
            FaultCode::IgnoredTopicPlugins,
            "ignores the plugins of a topic",
            format!(
                "Topic {topic} has a serde or a partitioner, but the tasks use the stored bytes and the default partitions."
            ),
            remedy,
        ))
    }

    fn throttled(&self) -> Option<Fault> {
        let (task, key) = self.tasks.iter().find_map(|task| Some((task, task.quota.as_ref()?)))?;
        let detail = format!(
            "In the last 10 seconds, partition {} has waited for its owner's quota {key}.",
            task.partition
        );
        let remedy = "If its lag grows, raise the quota with `millstream quota set`.";

        Some(Fault::of_processor(
            FaultCode::Throttled,
            Impact::Delayed,
            "is slowed down",
            detail,
            remedy,
        ))
    }

    fn deleted_unread(&self, now: Timestamp) -> Option<Fault> {
        let latest_ms = self.tasks.iter().filter_map(|task| task.tally.deleted_at_ms).max()?;
        (now.millis().saturating_sub(latest_ms) < DAY_MS).then(|| {
            let count = self.records().deleted_unread;
            incomplete(
                FaultCode::DeletedUnread,
                "has missed records",
                format!(
                    "In total, {count} offsets of its input were deleted before it read them. The results lack the records at \
                     those offsets. Transaction markers and aborted records take offsets too, and are no loss."
                ),
                "Raise the input's retention, or keep the processor's lag lower. This fault ends 24 hours after the last loss.",
            )
        })
    }

    /// Other windows say this in a header of their results.
    fn partial_totals(&self, now: Timestamp) -> Option<Fault> {
        let is_new = now.millis().saturating_sub(self.deployed.since.millis()) < DAY_MS;
        let pipeline = self.deployed.deployment.pipeline();
        let is_source = |it: &&ProcessorStatus| {
            let Deployment { stage, from, .. } = &*it.deployed.deployment;
            *from == From::Earliest && !stage.as_ref().is_some_and(Stage::is_repartitioned)
        };
        let siblings = self.upstream.iter();
        let siblings = siblings.filter(|it| pipeline.is_some() && it.deployed.deployment.pipeline() == pipeline);
        let mut tasks = siblings.chain([self]).filter(is_source).flat_map(|it| &it.tasks);
        let task = tasks.find(|task| {
            let has_skipped = task.position.is_some_and(|it| it.get() > 0) && !task.tally.has_seen_all_offsets;
            match pipeline {
                Some(_) => has_skipped,
                // Tasks that began in an earlier release never have `has_seen_all_offsets`. A partition that has lost all its
                // records has no first event time.
                None => task.tally.joined_at_ms.is_some() || (has_skipped && task.processed == 0),
            }
        });
        let task = task.filter(|_| is_new && self.operation().window == Some(WindowSpec::Global {}))?;
        let detail = format!(
            "The first records of partition {} were deleted before it started.",
            task.partition
        );
        let remedy = "Raise the input's retention if later replays must be complete. This warning ends a day after the deployment.";
        Some(incomplete(
            FaultCode::DeletedUnread,
            "has totals that lack the earliest records",
            detail,
            remedy,
        ))
    }

    fn overdue(&self, now: Timestamp) -> Option<Fault> {
        let held_ms = held_ms(self.operation()).filter(|_| self.operation().idle_after_ms.is_none())?;
        self.quiet_for(held_ms.saturating_add(OVERDUE_MS_MIN).saturating_add(1)..i64::MAX, now)
    }

    /// Results that wait, and are not overdue.
    fn held_back(&self, now: Timestamp) -> Option<Fault> {
        let held_ms = held_ms(self.operation()).filter(|_| self.overdue(now).is_none())?;
        if self.operation().idle_after_ms.is_none() {
            return self.quiet_for(QUIET_MS_MIN..i64::MAX, now);
        }
        let remedy = match self.next_release_ms(now) {
            Some(wait_ms) => format!("The clock releases the next results within {}.", rounded_up(wait_ms)),
            None => format!(
                "The clock closes what is open after up to {} without a record, which includes the grace period.",
                rounded_up(held_ms.unsigned_abs())
            ),
        };
        let fault = self.quiet_for(QUIET_MS_MIN..held_ms, now)?;
        Some(Fault { remedy, ..fault })
    }

    fn holds_results(&self, task: &TaskStatus) -> bool {
        let counts = task.tally.counts;
        (counts.waiting > 0 || (self.operation().window.is_some() && counts.used > 0))
            && task.stage.as_ref().is_none_or(|it| it.closes_at_ms.is_some())
            && !task.tally.has_closed_all
    }

    /// Finds the tasks with waiting results that have had nothing to read for so many milliseconds.
    fn quiet_for(&self, range_ms: Range<i64>, now: Timestamp) -> Option<Fault> {
        let quiet_ms = |task: &TaskStatus| Some(now.millis().saturating_sub(task.tally.read_at_ms?));
        // That warning has the remedy. The one below would be refused.
        if self.halted_upstream().is_some() {
            return None;
        }

        let mut quiet = self.tasks.iter().filter(|task| {
            let is_quiet = quiet_ms(task).is_some_and(|it| range_ms.contains(&it));
            // Behind a repartition topic, time goes on for as long as any writer has records.
            task.stage.as_ref().is_none_or(|it| it.waits_for.is_none())
                && self.holds_results(task)
                && is_quiet
                && task.phase == TaskPhase::Running
                && task.position == task.end_offset
        });
        let first = quiet.next()?;
        let others = match quiet.count() {
            0 => String::new(),
            count => format!(" The same holds for {count} more."),
        };
        let detail = format!(
            "Partition {} of {} has had no record for {}, and its last results wait for a later event time.{others}",
            first.partition,
            self.deployed.deployment.input,
            rounded_up(quiet_ms(first)?.unsigned_abs())
        );
        let remedy = "Deploy it with `--idle-after`, so that the clock closes what is open. That takes up to the length of a \
                      window plus the grace period. With `--emit update`, windows give their results at once.";
        Some(incomplete(
            FaultCode::OverdueResults,
            "holds back results",
            detail,
            remedy,
        ))
    }

    /// Whether windows are open that began before the [`SETTINGS`] or the [`MODULE`] changed.
    fn has_windows_from_before(&self, change: usize) -> bool {
        let Some(window) = &self.operation().window else {
            return false;
        };
        let open_ms = open_ms(window).saturating_add(self.operation().grace_ms());
        self.tasks.iter().any(|task| {
            let times = task.stream_time.zip(task.tally.changed_at_ms[change]);
            times.is_some_and(|(now, changed_ms)| now.millis().saturating_sub(changed_ms) <= open_ms)
        })
    }

    /// A new module often computes the same as the old one, so this is only a warning.
    fn mixed_modules(&self) -> Option<Fault> {
        (self.has_windows_from_before(MODULE) && self.mixed_state().is_none()).then(|| {
            incomplete(
                FaultCode::MixedState,
                "continues windows that another module began",
                "Its module has changed. The windows that were open then mix results of the old and the new module.".to_owned(),
                "If the modules compute or store different things, replay the processor with a new `--output-topic`. This warning \
                 ends when those windows have closed.",
            )
        })
    }

    fn mixed_state(&self) -> Option<Fault> {
        self.has_windows_from_before(SETTINGS).then(|| {
            incomplete(
                FaultCode::MixedState,
                "continues windows that began with other settings",
                "Its `config` or `time` has changed. The windows that were open then mix results of the old and the new \
                 settings."
                    .to_owned(),
                "Replay the processor with a new `--output-topic`. Otherwise this fault ends when those windows have closed.",
            )
        })
    }

    fn operation(&self) -> &Operation {
        &self.deployed.deployment.operation
    }

    /// `processor_rejecting` then gives the cause.
    fn is_rejecting(&self) -> bool {
        self.task_fault()
            .is_some_and(|fault| fault.code == FaultCode::ProcessorRejecting)
    }
}

fn incomplete(code: FaultCode, condition: &'static str, detail: String, remedy: &str) -> Fault {
    Fault::of_processor(code, Impact::Degraded, condition, detail, remedy)
}

/// A duration as the command line takes it.
fn rounded_up(millis: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let (unit_ms, unit) = units.into_iter().find(|(it, _)| millis >= 3 * it).unwrap_or((1, "ms"));
    format!("{}{unit}", millis.div_ceil(unit_ms))
}

/// The longest event time for which a result waits. `None` if none waits, or if event time is the clock.
fn held_ms(operation: &Operation) -> Option<i64> {
    let length_ms = match (&operation.window, &operation.join) {
        _ if operation.time == TimeSource::Processing => return None,
        (Some(window), _) if operation.emit == Some(EmitSpec::Final) => open_ms(window),
        (_, Some(JoinSpec::StreamTable { .. })) => 0,
        (
            _,
            Some(JoinSpec::StreamStream {
                kind,
                before_ms,
                after_ms,
                ..
            }),
        ) if *kind != JoinKind::Inner => before_ms.saturating_add(*after_ms),
        _ => return None,
    };
    Some(length_ms.saturating_add(operation.grace_ms()))
}

/// How much event time can pass between a record and the end of its window. Further records can extend a session.
fn open_ms(window: &WindowSpec) -> i64 {
    match *window {
        WindowSpec::Tumbling { size_ms, .. }
        | WindowSpec::Hopping { size_ms, .. }
        | WindowSpec::Sliding { size_ms, .. } => size_ms,
        WindowSpec::Session { gap_ms, .. } => gap_ms,
        WindowSpec::Calendar { unit, .. } => match unit {
            CalendarUnit::Day => DAY_MS,
            CalendarUnit::Week => 7 * DAY_MS,
            CalendarUnit::Month => 31 * DAY_MS,
        },
        WindowSpec::Global {} => i64::MAX,
    }
}

#[cfg(test)]
mod tests;
