//! Adapts the faults of a processor that belongs to a pipeline. It changes only through the pipeline's file.

use super::Fault;
use crate::running::ProcessorStatus;
use crate::stage::Stage;

impl ProcessorStatus {
    /// Whether the writers of its repartition topic may have gone back in time. That is unknown without their status.
    pub(super) fn may_get_repeats(&self) -> bool {
        let deployment = &self.deployed.deployment;
        let mut tasks = self.upstream.iter().flat_map(|source| &source.tasks);
        !deployment.is_exactly_once()
            && deployment.stage.as_ref().is_some_and(Stage::is_repartitioned)
            && (self.upstream.is_empty() || tasks.any(|task| !task.tally.repeated_from.is_empty()))
    }

    pub(super) fn adapted_to_pipeline(&self, fault: Fault) -> Fault {
        let pipeline = self.deployed.deployment.pipeline();
        match pipeline.and_then(|pipeline| remedy(fault.code, pipeline)) {
            Some(remedy) => Fault { remedy, ..fault },
            None => fault,
        }
    }
}

/// `None` if the remedy for a processor fits.
fn remedy(code: &str, pipeline: &str) -> Option<String> {
    let action = match code {
        "processor_failed" => {
            return Some(format!(
                "Remove the cause, then run `millstream pipeline resume {pipeline}`."
            ));
        }
        "overdue_results" => {
            let remedy = "With `idle_after`, the clock closes what is open. That takes up to the length of a window plus the grace \
                          period. With `emit: update`, windows give their results at once.";
            return Some(remedy.to_owned());
        }
        "processor_rejecting" | "rejected_records" | "rejected_results" | "keyless_records" => {
            "Correct the step that the dead letters name, or the input."
        }
        "late_records" => {
            "Give the step a longer `grace`, `history` or `within`. Against a fast clock, lower `max_future` instead."
        }
        "misordered_records" => "Check the producers' clocks, and the `time` of both sides.",
        "unmatched_records" => {
            "Check that both sides have the same keys, and times that fit. A `lookup` step takes the latest value whatever its time."
        }
        "split_keys" => "Add the step `key: key` before the step with state, so that the records are repartitioned.",
        "unclear_time_unit" | "unused_time_field" => "Set `time` to an expression that gives the time of the event.",
        "repeated_after_crash" => {
            "If readers must count each record once, set `guarantee: exactly_once` and a new `to`."
        }
        "repeated_output" | "mixed_output" | "mixed_state" => "Set `to` to a new topic.",
        "repeated_input" => "Let the writer start over with a new output topic. Read that topic, and set a new `to`.",
        "abandoned_input" => "Read the topic that has replaced it.",
        "summed_updates" => "Read that processor's input instead, or results with `emit: final`.",
        _ => return None,
    };
    Some(format!(
        "{action} Then apply the file. `millstream pipeline replay {pipeline}` computes the earlier results again."
    ))
}
