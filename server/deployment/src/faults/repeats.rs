//! Describes the [repeated results](crate::repeats) in a processor's topics.

use model::{Fault, FaultCode, TopicName};

use super::incomplete;
use crate::operation::EmitSpec;
use crate::repeats::{Mixture, OutputHistory, Repeats};
use crate::running::ProcessorStatus;

impl ProcessorStatus {
    pub(super) fn repeated_input(&self) -> Option<Fault> {
        let mut inputs = self.repeated_inputs();
        let found = inputs.find(|(input, it)| it.harms(input, &self.deployed.deployment))?;
        Some(describe_input(found, "reads repeated results"))
    }

    pub(super) fn possibly_repeated_input(&self) -> Option<Fault> {
        let found = self
            .repeated_inputs()
            .next()
            .filter(|_| self.repeated_input().is_none())?;
        Some(describe_input(found, "may read repeated results"))
    }

    pub(super) fn repeated_output(&self) -> Option<Fault> {
        let is_own = |(topic, it): &(&TopicName, &Repeats)| {
            it.origin == **topic && !it.are_deleted_rows && self.deployed.deployment.writes_to(topic)
        };
        let (topic, repeats) = self.repeats_in(self.histories.iter()).find(is_own)?;
        let detail = format!(
            "{} Consumers get both. A new result does not replace an earlier one with another key or window.",
            cause(repeats)
        );
        let remedy = format!(
            "Give the processor a new topic instead of {topic}, or delete all records of {topic}. Then replay it."
        );
        Some(incomplete(
            FaultCode::RepeatedOutput,
            "may have the results of two runs in its output",
            detail,
            &remedy,
        ))
    }

    /// Repeated updates replace their first copies, so they need no warning. A change to `exactly_once` does not end the
    /// warning, because the repeats stay in the output.
    pub(super) fn repeated_after_crash(&self) -> Option<Fault> {
        let writes_events = match &self.operation().table {
            Some(table) => table.count_by.is_some(),
            None => self.operation().emit.is_none_or(|it| it == EmitSpec::Final),
        };
        let (partition, offset) = self.tasks.iter().filter(|_| writes_events).find_map(|task| {
            // The position moves only with the next commit, which comes after the repeats.
            let ends = [
                task.position.max(task.end_offset),
                task.right_position.max(task.right_end_offset),
            ];
            let mut inputs = task.tally.repeated_from.iter().zip(ends);
            let (from, _) = inputs.find(|(from, end)| end.is_some_and(|it| it.get() > **from))?;
            Some((task.partition, from))
        })?;
        let mut detail =
            format!("After a crash or a failover, the task of partition {partition} went back to offset {offset}.");
        let remedy = if self.deployed.deployment.is_exactly_once() {
            detail += " That crash came while its guarantee was at_least_once.";
            "If its readers must count each record once, replay it with a new `--output-topic` and replace them."
        } else {
            "If its readers must count each record once, deploy it with `--guarantee exactly_once`. Then replay it with a new \
             `--output-topic` and replace them."
        };
        Some(incomplete(
            FaultCode::RepeatedAfterCrash,
            "may have written some results twice",
            detail,
            remedy,
        ))
    }

    pub(super) fn mixed_output(&self) -> Option<Fault> {
        let deployment = &self.deployed.deployment;
        let (output, mixture) = self.histories.iter().find_map(|(topic, history)| {
            let is_own = match history.mixture? {
                Mixture::Deleted => deployment.writes_to(topic) && self.records().read() > 0,
                _ => *topic == deployment.output,
            };
            is_own.then_some((topic, history.mixture?))
        })?;
        let detail = match mixture {
            Mixture::Settings => {
                format!("Its key field or its source of time has changed, and {output} still has the earlier results.")
            }
            Mixture::Start => {
                "Its start position has changed, which has no effect while it keeps its state.".to_owned()
            }
            Mixture::Moved => format!("It now writes to {output}, which lacks the keys that have not changed since."),
            Mixture::AppendTime => format!(
                "{output} has message.timestamp.type=LogAppendTime, so the copies lose their event times. A new topic needs CreateTime."
            ),
            Mixture::Latest => {
                format!(
                    "It has started over at the end of its input, and {output} still has values of the earlier run."
                )
            }
            Mixture::Deleted => {
                format!("{output} was deleted, and lacks the earlier results unless they were restored.")
            }
            Mixture::Runs => {
                format!("It now writes to {output}, which has the results of an earlier run and not those of this one.")
            }
        };
        let remedy = "Replay the processor with a new `--output-topic`.";
        Some(incomplete(
            FaultCode::MixedOutput,
            "has an output that does not match its settings",
            detail,
            remedy,
        ))
    }

    pub(super) fn input_histories(&self) -> impl Iterator<Item = &(TopicName, OutputHistory)> {
        self.histories
            .iter()
            .filter(|(topic, _)| self.deployed.deployment.inputs().any(|it| it == topic))
    }

    fn repeated_inputs(&self) -> impl Iterator<Item = (&TopicName, &Repeats)> {
        self.repeats_in(self.input_histories())
    }

    fn repeats_in<'a>(
        &'a self,
        histories: impl Iterator<Item = &'a (TopicName, OutputHistory)>,
    ) -> impl Iterator<Item = (&'a TopicName, &'a Repeats)> {
        histories
            .filter_map(|(topic, it)| Some((topic, it.repeats_for(&self.deployed.name, &self.deployed.deployment)?)))
    }
}

fn describe_input((input, repeats): (&TopicName, &Repeats), condition: &'static str) -> Fault {
    let Repeats { processor, origin, .. } = repeats;
    let mut detail = cause(repeats);
    if origin != input {
        detail += &format!(" The input {input} was computed from that topic.");
    }
    let remedy = format!(
        "Pause {processor}, deploy it with new topics for {origin} and its other outputs, and replay it. Then replace each \
         processor downstream with one that has the new input and a new output."
    );
    incomplete(FaultCode::RepeatedInput, condition, detail, &remedy)
}

fn cause(repeats: &Repeats) -> String {
    let Repeats { processor, origin, .. } = repeats;
    match repeats.is_certain {
        true => format!("Processor {processor} started over after an earlier run had written its results to {origin}."),
        false => {
            format!("Processor {processor} started when {origin} already had records, which may be the same results.")
        }
    }
}
