//! Warns a processor of trouble in those that write its input.

use model::{Fault, FaultCode, Impact, Timestamp};

use super::{held_ms, incomplete};
use crate::operation::{EmitSpec, Kind};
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
        let detail =
            format!("The task of {name} for partition {partition} {state}. No window closes until it goes on.");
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
        has_work && self.tasks.iter().any(is_waiting)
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
