//! Warns a processor of trouble in those that write its input.

use model::{Fault, FaultCode, Impact, Timestamp};

use super::{held_ms, incomplete};
use crate::operation::{EmitSpec, Kind, TimeSource};
use crate::records::Deployment;
use crate::running::{ProcessorStatus, TaskPhase, TaskStatus};
use crate::stage::{Source, Writer};

/// The warnings that say that results are wrong or missing, and that do not reach a reader in another way.
const INHERITED_WARNINGS: [FaultCode; 3] = [
    FaultCode::MixedOutput,
    FaultCode::RepeatedAfterCrash,
    FaultCode::AbandonedInput,
];

impl ProcessorStatus {
    pub(super) fn upstream_fault(&self, now: Timestamp) -> Option<Fault> {
        let (source, fault) = self.upstream.iter().find_map(|source| {
            let mut faults = source.faults(now).into_iter();
            let fault = faults.find(|fault| fault.impact != Impact::Delayed && fault.code != FaultCode::RepeatedInput);
            let warning = || {
                source
                    .warnings(now)
                    .into_iter()
                    .find(|it| INHERITED_WARNINGS.contains(&it.code))
            };
            Some((&source.deployed.name, fault.or_else(warning)?))
        })?;
        let detail = format!("Its input comes from processor {source}, which {}.", fault.condition);
        let remedy = format!("The status of {source} gives the remedy.");
        Some(incomplete(
            FaultCode::UpstreamFault,
            "may read wrong or incomplete results",
            detail,
            &remedy,
        ))
    }

    /// Its time stands still while a task upstream does, so that the records of that task are not late.
    pub(super) fn halted_upstream(&self) -> Option<Fault> {
        self.awaited_replay().or_else(|| self.halted_task())
    }

    fn awaited_replay(&self) -> Option<Fault> {
        let mut running = self.tasks.iter().filter(|task| task.phase == TaskPhase::Running);
        let name = running.find_map(|task| task.stage.as_ref()?.awaits_replay_of.as_ref())?;
        let detail =
            format!("Records wait for the table of a lookup until the replay of pipeline {name} has filled it again.");
        let remedy = format!("It continues by itself, unless the status of {name} shows that the replay has failed.");
        Some(incomplete(
            FaultCode::WaitsForUpstream,
            "waits for a replay upstream",
            detail,
            &remedy,
        ))
    }

    fn halted_task(&self) -> Option<Fault> {
        let (deployed, partition, state) = self.upstream.iter().find_map(|source| {
            source.tasks.iter().find_map(|task| {
                let state = match task.phase {
                    TaskPhase::Paused => "is paused",
                    TaskPhase::Stopped { .. } => "has stopped",
                    TaskPhase::BackingOff { .. } => "is retrying",
                    TaskPhase::Restoring | TaskPhase::Running => return None,
                };
                (!self.deployed.deployment.paused && self.waits_for(source, task)).then_some((
                    &source.deployed,
                    task.partition,
                    state,
                ))
            })
        })?;
        let name = &deployed.name;
        let effect = if self.tasks.iter().any(awaits_table) {
            "Records wait for the table of a lookup"
        } else if self.operation().window.is_some() {
            "No window closes"
        } else {
            "The results lack its records"
        };
        let detail = format!("The task of {name} for partition {partition} {state}. {effect} until it goes on.");
        let subject = deployed.deployment.pipeline().unwrap_or(name.as_str());
        let remedy = format!("Resume {subject}, or remove the cause that its status gives.");
        Some(incomplete(
            FaultCode::WaitsForUpstream,
            "waits for a processor upstream",
            detail,
            &remedy,
        ))
    }

    fn waits_for(&self, source: &ProcessorStatus, task: &TaskStatus) -> bool {
        let writers: &[Writer] = match self.deployed.deployment.stage.as_ref().map(|it| &it.source) {
            Some(Source::Repartition { writers, .. }) => writers,
            _ => &[],
        };
        if let Some(writer) = writers.iter().position(|it| it.processor == source.deployed.name) {
            let mut laggards = self.tasks.iter().filter_map(|own| own.stage.as_ref()?.waits_for);
            return laggards.any(|it| usize::from(it.writer) == writer && it.partition == task.partition.get());
        }
        let has_work = task.position.is_none()
            || task.position < task.end_offset
            || task.right_position < task.right_end_offset
            || task.closed_time < task.stream_time.max(task.withheld_time());
        let needs_clock = self.operation().idle_after_ms.is_some() && held_ms(self.operation()).is_some();
        // Behind a repartition topic, it is the writers that withhold time.
        let is_waiting = |own: &TaskStatus| {
            (writers.is_empty() && own.withheld_time().is_some()) || (needs_clock && self.holds_results(own))
        };
        let is_waiting = self.tasks.iter().any(is_waiting);
        if is_waiting && needs_clock && source.deployed.deployment.owed_time(task).is_some() {
            return true;
        }

        // Whatever a pipeline does, its results are incomplete, and `close-windows` is refused.
        let deployment = &self.deployed.deployment;
        let is_other_pipeline =
            deployment.stage.is_some() && deployment.pipeline() != source.deployed.deployment.pipeline();
        has_work && (is_waiting || is_other_pipeline)
    }

    /// An aggregate takes each record for a new event. That suits a maximum of updates, so this is only a warning.
    pub(super) fn summed_updates(&self) -> Option<Fault> {
        let mut readers = Vec::from_iter((self.operation().kind() == Kind::Aggregate).then_some(self));
        // `upstream` has each processor after one of its readers.
        let source = self.upstream.iter().find(|source| {
            let written = &source.deployed.deployment;
            let is_read = readers.iter().any(|it| {
                it.deployed
                    .deployment
                    .inputs()
                    .any(|input| written.outputs().any(|it| it == input))
            });
            let kind = source.operation().kind();
            readers.extend((is_read && ![Kind::Aggregate, Kind::Table].contains(&kind)).then_some(*source));
            is_read && kind == Kind::Aggregate && source.operation().emit != Some(EmitSpec::Final)
        })?;
        let name = &source.deployed.name;
        let detail = format!(
            "Its input comes from processor {name}, whose results replace earlier ones. A sum or a count includes all of them."
        );
        let remedy = format!("Read the input of {name} instead, or the output of a processor with `--emit final`.");
        Some(incomplete(
            FaultCode::SummedUpdates,
            "aggregates updates as if they were events",
            detail,
            &remedy,
        ))
    }

    /// An ordinary producer may have taken over, so this is only a warning.
    pub(super) fn abandoned_input(&self) -> Option<Fault> {
        let (input, writer) = self
            .input_histories()
            .find_map(|(input, it)| Some((input, it.abandoned_by.as_ref()?)))?;
        let detail = format!("Processor {writer} wrote to {input}, and was deleted or now writes to another topic.");
        let remedy = "Replace this processor with one that reads the new topic and has a new output.";
        Some(incomplete(
            FaultCode::AbandonedInput,
            "reads a topic that no processor writes any more",
            detail,
            remedy,
        ))
    }
}

impl Deployment {
    /// No result that a task of this processor holds back has an earlier timestamp. `None` if it holds none.
    #[must_use]
    pub fn owed_time(&self, task: &TaskStatus) -> Option<Timestamp> {
        if self.stage.is_some() {
            return task.stage.as_ref()?.owed_time_ms.map(Timestamp::from_millis);
        }

        let counts = task.tally.counts;
        let has_results = counts.waiting > 0 || (self.operation.window.is_some() && counts.used > 0);
        if !has_results || task.tally.has_closed_all {
            return None;
        }
        let time_ms = task.stream_time?.millis().saturating_sub(held_ms(&self.operation)?);
        Some(Timestamp::from_millis(time_ms.max(0)))
    }

    /// The stream time at which a task has given all results that it holds back now. `None` if it holds none.
    #[must_use]
    pub fn releases_all_at(&self, task: &TaskStatus) -> Option<Timestamp> {
        self.owed_time(task)?;

        let held_ms = held_ms(&self.operation).unwrap_or(0);
        let last_ms = task.stream_time?.millis().saturating_add(held_ms).saturating_add(1);
        let next_ms = task.stage.as_ref().and_then(|stage| stage.closes_at_ms);
        Some(Timestamp::from_millis(last_ms.max(next_ms.unwrap_or(0))))
    }

    /// Whether the event time of a record is its timestamp.
    #[must_use]
    pub fn goes_by_timestamps(&self) -> bool {
        match &self.stage {
            Some(stage) => !matches!(stage.source, Source::Topic { time: Some(_) }),
            None => self.operation.time == TimeSource::Record,
        }
    }
}

fn awaits_table(task: &TaskStatus) -> bool {
    task.stage.as_ref().is_some_and(|stage| stage.awaits_table)
}
