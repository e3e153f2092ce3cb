//! Tracks the topics that hold the results of two runs, and the processors that read both.
//!
//! ```text
//! orders ──► rekey (replayed) ──► by-shop ──► count ──► totals ──► table
//!                                 has each record twice  is too high
//! ```
//! The finding belongs to the topic, so it outlasts the processor that caused it. It ends for a reader that starts again after
//! the earlier results, and for all when the topic is deleted.

use std::collections::{BTreeMap, BTreeSet};

use model::checksum::crc32c;
use model::{TopicId, TopicName};
use serde::{Deserialize, Serialize};

use crate::operation::{JoinSpec, Kind, WindowSpec};
use crate::records::{Deployment, From, ProcessorName, encode_value};
use crate::running::Deployed;
use crate::stage::Stage;
use crate::string_encoded::{optional_text, text, texts};

/// What earlier runs have left in a topic.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct OutputHistory {
    /// A processor has written to the topic, and was then deleted, replayed or given another output.
    pub has_earlier_run: bool,
    pub repeats: Option<Repeats>,
    /// The last processor that wrote to the topic, if none does now.
    #[serde(with = "optional_text")]
    pub abandoned_by: Option<ProcessorName>,
    pub mixture: Option<Mixture>,
    /// The latest of the earlier runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_run: Option<Run>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    #[serde(with = "text")]
    pub input: TopicName,
    /// A hash of what gives the results their keys and times.
    pub settings: u32,
}

/// Why a topic does not hold what the current settings of its processor would have written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mixture {
    /// Earlier results have other keys or times.
    Settings,
    /// The processor has skipped records that its new start position includes.
    Start,
    /// The processor has moved to the output of an earlier run.
    Runs,
    /// The processor keeps a value for each key, and has moved to a topic that lacks the earlier ones.
    Moved,
    /// The topic replaces the timestamps of a rekey's copies.
    AppendTime,
    /// The processor keeps a value for each key, and has started over at the end of its input.
    Latest,
    /// The topic was deleted while the processor kept its state and its position.
    Deleted,
}

/// The record in the deployments topic. A topic that is created again under the same name has no history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredHistory {
    #[serde(with = "text")]
    pub topic_id: TopicId,
    #[serde(flatten)]
    pub history: OutputHistory,
}

/// A topic holds repeated records, or results that were computed from them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeats {
    /// The processor that started over.
    #[serde(with = "text")]
    pub processor: ProcessorName,
    /// Its output: this topic, or one upstream.
    #[serde(with = "text")]
    pub origin: TopicName,
    /// False if the earlier records may have come from an ordinary producer, or from input that is not read again.
    pub is_certain: bool,
    /// By partition: where the earlier records end. `None` if that is unknown, as it is downstream.
    pub ends: Option<Vec<i64>>,
    /// The processors that started after the earlier records.
    #[serde(with = "texts")]
    pub unaffected: Vec<ProcessorName>,
    /// The topic is the output of a table, whose replay has deleted the earlier rows. Its current rows are right.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub are_deleted_rows: bool,
}

/// The offsets of a topic, by partition, when a processor starts without a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicOffsets {
    /// Where the processor starts in an input. The log start offsets in an output.
    pub starts: Vec<i64>,
    pub ends: Vec<i64>,
}

/// A deployment, replay or deletion that is about to be stored.
pub struct Change<'a> {
    pub name: &'a ProcessorName,
    /// `None` for a deletion.
    pub next: Option<&'a Deployment>,
    /// Whether the processor has used a record so far, or may have.
    pub has_results: bool,
    /// Whether it is a rekey whose output gives each copy the time of its append.
    pub loses_times: bool,
    /// Whether it writes a table, and its replay has deleted the earlier rows in its output.
    pub has_deleted_rows: bool,
    /// Present if the processor starts without a state. A topic whose offsets are unknown is missing, and counts as filled.
    pub fresh_start: Option<BTreeMap<TopicName, TopicOffsets>>,
}

pub type Histories = BTreeMap<TopicName, OutputHistory>;

impl OutputHistory {
    #[must_use]
    pub fn repeats_for(&self, name: &ProcessorName, processor: &Deployment) -> Option<&Repeats> {
        let repeats = self.repeats.as_ref()?;
        (!repeats.unaffected.contains(name) && repeats.concerns(processor)).then_some(repeats)
    }
}

impl Run {
    fn of(deployment: &Deployment) -> Self {
        let operation = &deployment.operation;
        Run {
            input: deployment.input.clone(),
            settings: crc32c(&encode_value(&(&operation.rekey, operation.time.without_unit()))),
        }
    }
}

impl TopicOffsets {
    /// Partitions that were added later have no earlier records.
    fn starts_after(&self, ends: &[i64]) -> bool {
        self.starts.iter().zip(ends).all(|(start, end)| start >= end)
    }
}

impl Change<'_> {
    /// `deployed` are the processors before the change.
    pub fn apply(&self, histories: &mut Histories, deployed: &[Deployed]) {
        let (own, others): (Vec<_>, Vec<_>) = deployed.iter().partition(|it| it.name == *self.name);
        let current = own.first().map(|it| &*it.deployment);
        let continues_in = |topic: &TopicName| {
            let writes = |it: Option<&Deployment>| it.is_some_and(|it| it.writes_to(topic));
            self.fresh_start.is_none() && writes(current) && writes(self.next)
        };
        for (_, topic) in current.into_iter().flat_map(Deployment::written_topics) {
            if !continues_in(topic) {
                let history = histories.entry(topic.clone()).or_default();
                let is_last = !others.iter().any(|it| it.deployment.writes_to(topic));
                (history.has_earlier_run, history.abandoned_by) = (true, is_last.then(|| self.name.clone()));
                history.last_run = current.map(Run::of);
            }
        }
        let Some(next) = self.next else { return };
        for (_, topic) in next.written_topics() {
            // Every output has a history, because the topic id beside it reveals a deletion.
            let history = histories.entry(topic.clone()).or_default();
            history.abandoned_by = None;
            // What a new start finds in the topic counts as repeats instead.
            history
                .mixture
                .take_if(|_| self.fresh_start.is_some() && next.from != From::Latest);
        }
        if let Some(offsets) = &self.fresh_start {
            self.start_reading(next, offsets, histories);
        }
        if let Some(mixture) = self.mixture(current, next, histories) {
            histories.entry(next.output.clone()).or_default().mixture = Some(mixture);
        }
        let inherited = next.inputs().find_map(|input| {
            let repeats = histories.get(input)?.repeats_for(self.name, next)?;
            Some(downstream(repeats, input, next))
        });
        let outputs = next.written_topics().map(|(_, topic)| topic.clone());
        let dead_letters = self.fresh_start.as_ref().map(|_| self.name.dead_letter_topic());
        for topic in outputs.filter(|it| !continues_in(it)).chain(dead_letters) {
            let own = || self.own_repeats(next, &topic, histories, &others);
            if let Some(repeats) = inherited.clone().or_else(own) {
                spread(topic, repeats, histories, &others);
            }
        }
    }

    /// Without `current`, the processor is new, or was deleted and has kept its state.
    fn mixture(&self, current: Option<&Deployment>, next: &Deployment, histories: &Histories) -> Option<Mixture> {
        let has_earlier_run = histories.get(&next.output).is_some_and(|it| it.has_earlier_run);
        if self.loses_times {
            return Some(Mixture::AppendTime);
        }
        if let Some(offsets) = &self.fresh_start {
            let has_values = has_earlier_run && offsets.get(&next.output).is_none_or(|it| !it.starts_after(&it.ends));
            return (next.from == From::Latest && has_values && keeps_values(next)).then_some(Mixture::Latest);
        }
        let has_changed = |before: &Run| self.has_results && before.settings != Run::of(next).settings;
        let Some(current) = current else {
            return has_changed(histories.get(&next.output)?.last_run.as_ref()?).then_some(Mixture::Settings);
        };
        if current.output != next.output {
            has_earlier_run
                .then_some(Mixture::Runs)
                .or((keeps_values(next) && self.has_results).then_some(Mixture::Moved))
        } else if has_changed(&Run::of(current)) {
            Some(Mixture::Settings)
        } else {
            (current.from != next.from && next.from == From::Earliest).then_some(Mixture::Start)
        }
    }

    fn start_reading(&self, next: &Deployment, offsets: &BTreeMap<TopicName, TopicOffsets>, histories: &mut Histories) {
        for (input, from) in next.input_starts() {
            if let Some(repeats) = histories.get_mut(input).and_then(|it| it.repeats.as_mut()) {
                let known = offsets.get(input).zip(repeats.ends.as_ref());
                repeats.unaffected.retain(|it| it != self.name);
                if from == From::Latest || known.is_some_and(|(offsets, ends)| offsets.starts_after(ends)) {
                    repeats.unaffected.push(self.name.clone());
                }
            }
        }
    }

    fn own_repeats(
        &self,
        next: &Deployment,
        topic: &TopicName,
        histories: &Histories,
        others: &[&Deployed],
    ) -> Option<Repeats> {
        let offsets = self.fresh_start.as_ref()?.get(topic);
        let has_earlier_run = histories.get(topic).is_some_and(|it| it.has_earlier_run);
        let writers = Vec::from_iter(others.iter().filter(|it| it.deployment.writes_to(topic)));
        // Several processors may merge different inputs into one topic.
        let is_merge = !writers.is_empty() && writers.iter().all(|it| it.deployment.input != next.input);
        let was_never_written = offsets.is_some_and(|it| it.ends.iter().all(|end| *end == 0));
        if next.from == From::Latest || was_never_written || (is_merge && !has_earlier_run) {
            return None;
        }
        let last_run = histories.get(topic).and_then(|it| it.last_run.as_ref());
        let is_new_source = is_merge && last_run.is_some_and(|it| it.input != next.input);
        // Deleted records still matter to the readers that have had them.
        let is_empty = offsets.is_some_and(|it| it.starts_after(&it.ends));
        Some(Repeats {
            processor: self.name.clone(),
            origin: topic.clone(),
            is_certain: has_earlier_run && !is_new_source && next.from == From::Earliest && offsets.is_some(),
            ends: offsets.map(|it| it.ends.clone()),
            unaffected: Vec::from_iter(is_empty.then(|| self.name.clone())),
            are_deleted_rows: self.has_deleted_rows && *topic == next.output,
        })
    }
}

impl Repeats {
    /// A table that reads a replayed table deletes its rows too, and then has the right ones.
    fn concerns(&self, reader: &Deployment) -> bool {
        !(self.are_deleted_rows && reader.stage.as_ref().is_some_and(Stage::begins_table_before_state))
    }

    /// Whether they certainly make the results of a processor that reads `input` wrong. A table that reads the same changes twice
    /// ends with the same values.
    pub(crate) fn harms(&self, input: &TopicName, reader: &Deployment) -> bool {
        let begins_table = reader.stage.as_ref().is_some_and(Stage::begins_table_before_state);
        let is_table = begins_table || reader.operation.kind() == Kind::Table;
        self.is_certain && (!is_table || self.origin != *input)
    }
}

/// Whether each result is the current value of its key.
fn keeps_values(deployment: &Deployment) -> bool {
    let operation = &deployment.operation;
    operation.table.is_some()
        || matches!(operation.join, Some(JoinSpec::TableTable { .. }))
        || matches!(operation.window, Some(WindowSpec::Global {}))
}

/// The finding for the outputs of a processor that reads `input`.
fn downstream(repeats: &Repeats, input: &TopicName, reader: &Deployment) -> Repeats {
    Repeats {
        is_certain: repeats.harms(input, reader),
        ends: None,
        unaffected: Vec::new(),
        are_deleted_rows: false,
        ..repeats.clone()
    }
}

/// Marks a topic, and all topics that its records reach through `processors`.
fn spread(first: TopicName, repeats: Repeats, histories: &mut Histories, processors: &[&Deployed]) {
    let (mut seen, mut waiting) = (BTreeSet::new(), vec![(first.clone(), repeats)]);
    while let Some((topic, mut repeats)) = waiting.pop() {
        let readers = processors
            .iter()
            .filter(|it| it.deployment.inputs().any(|input| *input == topic));
        for reader in readers
            .map(|it| &it.deployment)
            .filter(|reader| repeats.concerns(reader))
        {
            let next = downstream(&repeats, &topic, reader);
            // A topic is visited again if a second path brings a certain finding.
            let outputs = reader.written_topics().map(|(_, output)| output);
            let unseen = outputs.filter(|it| **it != first && seen.insert(((*it).clone(), next.is_certain)));
            waiting.extend(unseen.map(|output| (output.clone(), next.clone())));
        }
        let known = &mut histories.entry(topic).or_default().repeats;
        repeats.is_certain |= known.as_ref().is_some_and(|it| it.is_certain);
        *known = Some(repeats);
    }
}

#[cfg(test)]
mod tests;
