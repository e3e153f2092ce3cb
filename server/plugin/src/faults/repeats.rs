//! Describes the [repeated results](crate::repeats) in a processor's topics.

use model::TopicName;

use super::{Fault, incomplete};
use crate::operation::Kind;
use crate::repeats::Repeats;
use crate::running::ProcessorStatus;

impl ProcessorStatus {
    /// A table that reads the same changes twice ends with the same values.
    pub(super) fn repeated_input(&self) -> Option<Fault> {
        let is_harmless =
            |input: &TopicName, it: &Repeats| self.operation().kind() == Kind::Table && it.origin == *input;
        let mut inputs = self.repeated_inputs();
        let found = inputs.find(|(input, it)| it.is_certain && !is_harmless(input, it))?;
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
        let is_own =
            |(topic, it): &&(TopicName, Repeats)| it.origin == *topic && self.deployed.deployment.writes_to(topic);
        let (topic, repeats) = self.repeats.iter().find(is_own)?;
        let detail = format!(
            "{} Consumers get both. A new result does not replace an earlier one with another key or window.",
            cause(repeats)
        );
        let remedy = format!(
            "Give the processor a new topic instead of {topic}, or delete all records of {topic}. Then replay it."
        );
        Some(incomplete(
            "repeated_output",
            "may have the results of two runs in its output",
            detail,
            &remedy,
        ))
    }

    fn repeated_inputs(&self) -> impl Iterator<Item = &(TopicName, Repeats)> {
        let is_input = |topic: &TopicName| self.deployed.deployment.inputs().any(|it| it == topic);
        self.repeats.iter().filter(move |(topic, _)| is_input(topic))
    }
}

fn describe_input((input, repeats): &(TopicName, Repeats), condition: &'static str) -> Fault {
    let Repeats { processor, origin, .. } = repeats;
    let mut detail = cause(repeats);
    if origin != input {
        detail += &format!(" The input {input} was computed from that topic.");
    }
    let remedy = format!(
        "Replay {processor} into a new topic instead of {origin}. Then replace each processor downstream with one that has the new \
         input and a new output."
    );
    incomplete("repeated_input", condition, detail, &remedy)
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
