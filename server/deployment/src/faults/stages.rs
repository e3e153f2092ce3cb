//! Adapts the faults of a processor that belongs to a pipeline. It changes only through the pipeline's file.

use model::{Fault, FaultCode, Timestamp};

use super::{QUIET_MS_MIN, incomplete, rounded_up};
use crate::running::{ProcessorStatus, TaskPhase};
use crate::stage::{Order, Source, Stage};

/// With a larger lag, a partition is behind because of its backlog.
const SMALL_LAG_MAX: i64 = 1_000;
/// A task that has any lag and has read nothing for this long is not at work, as when its node has died.
const STALLED_MS_MIN: i64 = 3_000;
const BEHIND_MS_MIN: i64 = 60_000;

impl ProcessorStatus {
    /// Whether the writers of its repartition topic may have gone back in time. That is unknown without their status.
    pub(super) fn may_get_repeats(&self) -> bool {
        let deployment = &self.deployed.deployment;
        let mut tasks = self.upstream.iter().flat_map(|source| &source.tasks);
        !deployment.is_exactly_once()
            && deployment.stage.as_ref().is_some_and(Stage::is_repartitioned)
            && (self.upstream.is_empty() || tasks.any(|task| !task.tally.repeated_from.is_empty()))
    }

    /// Records and windows wait for the partition that is furthest behind in event time, even if it has no lag.
    pub(super) fn slow_partition(&self, now: Timestamp) -> Option<Fault> {
        let Source::Repartition { writers, order } = &self.deployed.deployment.stage.as_ref()?.source else {
            return None;
        };
        let mut stages = self.tasks.iter().filter_map(|task| task.stage.as_ref());
        let laggard = stages
            .find(|it| it.waiting_records > 0 && *order != Order::Arrival)?
            .waits_for?;
        let is_writer = |it: &&ProcessorStatus| writers.iter().any(|writer| writer.processor == it.deployed.name);
        let tasks = self.upstream.iter().filter(is_writer).flat_map(|it| &it.tasks);
        let latest_ms = tasks.filter_map(|task| task.stream_time).max()?.millis();
        let writer = writers.get(usize::from(laggard.writer))?;
        let source = self.upstream.iter().find(|it| it.deployed.name == writer.processor)?;
        let task = source.tasks.iter().find(|it| it.partition.get() == laggard.partition)?;
        let quiet_ms = now.millis().saturating_sub(task.tally.read_at_ms?);
        let lag_max = if quiet_ms < STALLED_MS_MIN { SMALL_LAG_MAX } else { 0 };
        let is_read = task.phase == TaskPhase::Running
            && task.quota.is_none()
            && task.end_offset?.since(task.position?) <= lag_max;
        let is_active = quiet_ms < QUIET_MS_MIN;
        let is_settled = now.millis().saturating_sub(self.deployed.since.millis()) >= QUIET_MS_MIN;
        let state = match laggard.time_ms.map(|time_ms| latest_ms.saturating_sub(time_ms)) {
            Some(behind_ms @ BEHIND_MS_MIN..) => {
                format!("is {} behind the others", rounded_up(behind_ms.unsigned_abs()))
            }
            Some(_) => return None,
            None => "is unknown".to_owned(),
        };
        (is_read && is_active && is_settled).then(|| {
            let detail = format!(
                "Partition {} of {} gets records, but its event time {state}. The records of the other partitions wait until it \
                 catches up or falls silent.",
                laggard.partition, writer.input
            );
            let remedy = "Check the clock of its producer, and whether it gets only tombstones or rejected records.";
            incomplete(FaultCode::ClockSkew, "waits for one partition", detail, remedy)
        })
    }

    /// The longest that `idle_after` takes to close the next window. Only the tasks of a stage report when that is due.
    pub(super) fn next_release_ms(&self, now: Timestamp) -> Option<u64> {
        let waiting = self.tasks.iter().filter(|task| self.holds_results(task));
        let lacking_ms = waiting.filter_map(|task| {
            // Stream time does not follow the clock beyond the present.
            let reached = task.stream_time?.min(now);
            u64::try_from(task.stage.as_ref()?.closes_at_ms?.saturating_sub(reached.millis())).ok()
        });
        Some(lacking_ms.min()?.max(self.operation().idle_after_ms?))
    }

    pub(super) fn writes_rows(&self) -> bool {
        self.deployed.deployment.stage.as_ref().is_some_and(Stage::writes_rows)
    }

    pub(super) fn adapted_to_pipeline(&self, fault: Fault) -> Fault {
        let pipeline = self.deployed.deployment.pipeline();
        if let Some(pipeline) = pipeline.filter(|_| fault.code == FaultCode::OverdueResults) {
            let otherwise = match self.operation().idle_after_ms {
                Some(_) => &fault.remedy,
                None => {
                    "With `idle_after`, the clock closes what is open. With `emit: update`, windows give their results at once."
                }
            };
            let remedy =
                format!("If the input is complete, run `millstream pipeline close-windows {pipeline}`. {otherwise}");
            return Fault { remedy, ..fault };
        }

        let is_rejection = [FaultCode::RejectedRecords, FaultCode::RejectedResults].contains(&fault.code);
        if let Some(pipeline) = pipeline.filter(|_| is_rejection && self.writes_rows()) {
            let remedy = format!(
                "A rejected row is missing from the results until its next change, and a rejected tombstone leaves its row in them. \
                 Correct the row at its source. Or correct the step that the dead letters name, apply the file, and run \
                 `millstream pipeline replay {pipeline}`. The count includes rows that have been corrected since."
            );
            return Fault { remedy, ..fault };
        }

        // For a step with state, the copies would come out of order, and most likely too late.
        let stage = self.deployed.deployment.stage.as_ref();
        let can_redrive = stage.is_some_and(|stage| !stage.feeds_state())
            && [FaultCode::RejectedRecords, FaultCode::ProcessorRejecting].contains(&fault.code);
        if let Some(pipeline) = pipeline.filter(|_| can_redrive && !self.writes_rows()) {
            let remedy = format!(
                "Correct the step that the dead letters name, or the input. Then apply the file. `millstream pipeline redrive \
                 {pipeline}` processes the dead letters again. `millstream pipeline replay {pipeline}` computes all earlier results \
                 again instead, so readers and sinks get them twice."
            );
            return Fault { remedy, ..fault };
        }

        match pipeline
            .filter(|_| {
                ![super::LACKS_RIGHT, super::MISSES_LOOKUPS, super::FINDS_NO_PARTNERS].contains(&&*fault.condition)
            })
            .and_then(|pipeline| remedy(fault.code, pipeline))
        {
            Some(remedy) => Fault { remedy, ..fault },
            None => fault,
        }
    }
}

/// `None` if the remedy for a processor fits.
fn remedy(code: FaultCode, pipeline: &str) -> Option<String> {
    let action = match code {
        FaultCode::ProcessorFailed => {
            return Some(format!(
                "Remove the cause, then run `millstream pipeline resume {pipeline}`. If its input or an internal topic was deleted, \
                 it needs `millstream pipeline replay {pipeline}`."
            ));
        }
        FaultCode::ProcessorRetrying => {
            let remedy =
                "It continues by itself when the cause is gone. If one of its topics is missing, apply its file again.";
            return Some(remedy.to_owned());
        }
        FaultCode::ProcessorRejecting
        | FaultCode::RejectedRecords
        | FaultCode::RejectedResults
        | FaultCode::KeylessRecords => "Correct the step that the dead letters name, or the input.",
        FaultCode::LateRecords => {
            "Give the step a longer `grace`, `history` or `within`. Against a fast clock, lower `max_future` instead."
        }
        FaultCode::MisorderedRecords => "Check the producers' clocks, and the `time` of both sides.",
        FaultCode::UnmatchedRecords => {
            "Check that both sides have the same keys, and times that fit. A `lookup` step takes the latest value whatever its time."
        }
        FaultCode::SplitKeys => {
            "Add the step `key: key` before the step with state, so that the records are repartitioned."
        }
        FaultCode::UnclearTimeUnit | FaultCode::UnusedTimeField => {
            "Set `time` to an expression that gives the time of the event."
        }
        FaultCode::RepeatedAfterCrash => {
            "If readers must count each record once, set `guarantee: exactly_once` and a new `to`."
        }
        FaultCode::RepeatedOutput | FaultCode::MixedOutput | FaultCode::MixedState => "Set `to` to a new topic.",
        FaultCode::RepeatedInput => {
            "Let the writer start over with a new output topic. Read that topic, and set a new `to`."
        }
        FaultCode::AbandonedInput => "Read the topic that has replaced it.",
        FaultCode::SummedUpdates => "Read that processor's input instead, or results with `emit: final`.",
        _ => return None,
    };
    Some(format!(
        "{action} Then apply the file. `millstream pipeline replay {pipeline}` computes all earlier results again. \
         It appends them to the output, or replaces the rows of a table."
    ))
}
