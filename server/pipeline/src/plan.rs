//! Decides whether an edited pipeline can go on with the state and the positions of the running one, and says why.
//!
//! State fits as long as its records would have the same keys, times and windows. Steps without state may change what
//! reaches it from now on, which is the purpose of editing them.

mod combining;
mod layout;
mod outline;
mod stages;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Display;

use deployment::operation::Operation;
use deployment::stage::{Stage, StateAction, StateStep};
use deployment::{Deployment, ProcessorName};
use streams::TaskOptions;
use streams::changelog::Progress;

pub use self::combining::{Obstacle, combine, combines};
pub use self::layout::keep_layouts;
use self::outline::{Outline, State, Stateless, is_same_config};
pub use self::stages::{Sent, StagePlan, describe};
use crate::duration::shown;
use crate::file::error::brief;
use crate::file::quoting::characters;
use crate::file::summary::{self};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    None,
    /// What changes.
    KeepsState(Vec<String>),
    /// Why, with the step that loses its state. A replay resets all other steps too.
    NeedsReplay(Vec<String>),
}

/// Compares the stages of two versions of a pipeline, each in any order. It ignores `version`, `paused`, `previous`,
/// `owner`, `first_partitions`, `first_offsets`, `changelog_id`, `topic_plugins`, `stores_typed_keys`, `ignores_field_order`, `layout` and
/// what [`combine`] adds.
#[must_use]
pub fn compare(current: &[(ProcessorName, Deployment)], wanted: &[(ProcessorName, Deployment)]) -> Edit {
    if definitions(current) == definitions(wanted) {
        return Edit::None;
    }
    let (Some(old), Some(new)) = (Outline::of(current), Outline::of(wanted)) else {
        let reason = "the pipeline loses its state, because some of its processors are missing";
        return Edit::NeedsReplay(vec![reason.to_owned()]);
    };
    let mut findings = Findings::default();
    findings.compare_input(&old, &new);
    findings.compare_state_names(&old, &new);
    for state in &old.states {
        if let Some(successor) = new.state(state.name()) {
            findings.compare_state(state, successor);
        }
    }
    if new.last.writes_table() && old.last.output != new.last.output {
        let to = &new.last.output;
        let loss =
            format!("the table must be built again, because {to} would get only the rows that change from now on");
        findings.losses.push(loss);
    }
    if !findings.losses.is_empty() {
        return Edit::NeedsReplay(findings.losses);
    }
    findings.compare_steps(&old.tail, &new.tail);
    if findings.has_edited_steps && new.last.writes_table() {
        let effect = "the edit applies to each row of the table from its next change on; to apply it to all rows, replay the \
                      pipeline";
        findings.changes.push(effect.to_owned());
    }
    findings.compare_settings(&old, &new);
    if findings.changes.is_empty() {
        findings
            .changes
            .push("only the way in which the steps are written changes".to_owned());
    }
    Edit::KeepsState(findings.changes)
}

/// Lets the stages place and compare keys by their bytes, as release 0.3.0 does.
pub fn compare_key_bytes(stages: &mut [(ProcessorName, Deployment)]) {
    for stage in stages.iter_mut().flat_map(|(_, deployment)| &mut deployment.stage) {
        stage.ignores_field_order = false;
    }
}

/// State that was stored by the bytes of its keys must still be found that way after an edit.
pub fn keep_key_comparison(current: &[(ProcessorName, Deployment)], wanted: &mut [(ProcessorName, Deployment)]) {
    let mut stages = current.iter().flat_map(|(_, deployment)| &deployment.stage);
    if !stages.any(|stage| stage.ignores_field_order) {
        compare_key_bytes(wanted);
    }
}

fn definitions(stages: &[(ProcessorName, Deployment)]) -> BTreeMap<&ProcessorName, Deployment> {
    let definition = |deployment: &Deployment| Deployment {
        version: 1,
        paused: false,
        previous: None,
        owner: None,
        first_partitions: None,
        first_offsets: Vec::new(),
        changelog_id: None,
        topic_plugins: None,
        stage: deployment.stage.clone().map(|stage| Stage {
            stores_typed_keys: false,
            ignores_field_order: false,
            state: stage.state.clone().map(|state| StateStep { layout: None, ..state }),
            ..combining::plain(stage)
        }),
        ..deployment.clone()
    };
    stages.iter().map(|(name, it)| (name, definition(it))).collect()
}

#[derive(Default)]
struct Findings {
    changes: Vec<String>,
    losses: Vec<String>,
    /// Whether a step without state differs.
    has_edited_steps: bool,
}

impl Findings {
    fn lose(&mut self, step: &str, cause: impl Display) {
        self.losses
            .push(format!("step {step} loses its state, because {cause}"));
    }

    fn compare_input(&mut self, old: &Outline<'_>, new: &Outline<'_>) {
        let from = change("`from`", &old.from, &new.from);
        let time = expression_change("`time`", old.time, new.time);
        if old.states.is_empty() {
            self.losses
                .extend(from.map(|cause| format!("the pipeline loses its position, because {cause}")));
            self.changes.extend(time);
            return;
        }
        if let Some(cause) = from {
            for state in &old.states {
                self.lose(state.name(), &cause);
            }
        }
        if let Some(cause) = time {
            for state in old.states.iter().filter(|state| !state.is_delay()) {
                self.lose(state.name(), &cause);
            }
            self.changes.push(cause);
        }
    }

    fn compare_state_names(&mut self, old: &Outline<'_>, new: &Outline<'_>) {
        for state in old.states.iter().filter(|state| new.state(state.name()).is_none()) {
            self.lose(state.name(), "no step with state has this name any more");
        }
        for state in new.states.iter().filter(|state| old.state(state.name()).is_none()) {
            let name = state.name();
            self.losses.push(format!(
                "step {name} is new, and must build its state from the start of the input"
            ));
        }
        let kept = old.states.iter().filter(|state| new.state(state.name()).is_some());
        let successors = new.states.iter().filter(|state| old.state(state.name()).is_some());
        for (state, _) in kept.zip(successors).filter(|(one, other)| one.name() != other.name()) {
            self.lose(state.name(), "the order of the steps with state changes");
        }
    }

    fn compare_state(&mut self, old: &State<'_>, new: &State<'_>) {
        let name = old.name();
        if let Some(cause) = change("its type", old.kind(), new.kind()) {
            self.lose(name, cause);
            return;
        }
        // A `delay` never compares its records, so each can keep the key and the due time that it has.
        let is_by_key = !old.is_delay();
        let key = expression_change("the `key` before it", &old.keys(), &new.keys()).filter(|_| is_by_key);
        let topology = match (old.is_repartitioned, new.is_repartitioned) {
            (false, true) => Some("a step before it now makes its records move to other partitions".to_owned()),
            (true, false) => Some("its records no longer move to other partitions before it".to_owned()),
            _ => None,
        };
        // Records that wait in the repartition topic have the old id, key and time, like those in the state.
        let causes = [
            key.or(topology),
            expression_change(
                if old.step.is_written() {
                    "its `by`"
                } else {
                    "`on` of the next join"
                },
                &old.id,
                &new.id,
            )
            .filter(|_| is_by_key),
            expression_change("its `key`", &old.right_key, &new.right_key),
            change(
                "its `format`",
                &summary::of_row_format(old.right_format),
                &summary::of_row_format(new.right_format),
            ),
            expression_change("the time of its topic", old.right_time, new.right_time),
        ];
        for cause in causes.into_iter().flatten() {
            self.lose(name, cause);
        }
        self.compare_operation(name, &old.deployment.operation, &new.deployment.operation);
        self.compare_action(old, new);
        if new.keeps_keyless && !old.keeps_keyless {
            self.changes.push(format!(
                "step {name} no longer rejects a record without a key, and gives it with null"
            ));
        }
        if self.compare_steps(&old.before, &new.before) && !old.step.action.has_rows() {
            self.changes.push(format!(
                "step {name} keeps its state; the records that it holds or that wait for it stay as the old steps made them"
            ));
        }
    }

    /// As for a processor, only the interval and a longer grace period of a window fit the state.
    fn compare_operation(&mut self, name: &str, old: &Operation, new: &Operation) {
        let options = TaskOptions::of(old).ok().zip(TaskOptions::of(new).ok());
        let is_extended = old.window.is_some()
            && new.grace_ms() > old.grace_ms()
            && options.is_some_and(|(old, new)| Progress::is_adoptable(&old, &new));
        let wanted = BTreeMap::from_iter(summary::settings(new));
        for (setting, value) in summary::settings(old) {
            // A setting that only one of them has follows from another type, which both have.
            let wanted = wanted.get(setting).unwrap_or(&value);
            match change(&format!("its {setting}"), &value, wanted) {
                Some(text) if is_extended => {
                    self.changes.push(format!(
                        "step {name} keeps its state, and {text}; closed windows stay closed"
                    ));
                }
                Some(cause) => self.lose(name, cause),
                None => {}
            }
        }
        let (old, new) = (interval(old.emit_interval_ms), interval(new.emit_interval_ms));
        self.changes
            .extend(change(&format!("`emit_interval` of step {name}"), &old, &new));
    }

    fn compare_action(&mut self, old: &State<'_>, new: &State<'_>) {
        let name = old.name();
        match (&old.step.action, &new.step.action) {
            (StateAction::Aggregate(before), StateAction::Aggregate(after)) if before != after => {
                let edit = layout::compare_fields(old.step, before, after);
                for cause in edit.losses {
                    self.lose(name, cause);
                }
                self.changes.extend(edit.changes);
            }
            (StateAction::GroupRows(before), StateAction::GroupRows(after)) if before != after => {
                // A function that counted only the rows which change from now on would give wrong results.
                if layout::part_counts(before) != layout::part_counts(after) {
                    self.lose(
                        name,
                        "its aggregate functions change, and each must have all rows of the table",
                    );
                }
                self.changes.push(format!(
                    "the fields of step {name} change, and use the same aggregate functions"
                ));
            }
            (StateAction::JoinRows(before), StateAction::JoinRows(after)) => {
                if (&before.topic, before.kind) != (&after.topic, after.kind) {
                    self.lose(name, "its `topic` or its `kind` changes");
                }
                self.changes
                    .extend(change(&format!("`as` of step {name}"), &before.field, &after.field));
            }
            (StateAction::Dedupe { within_ms: before }, StateAction::Dedupe { within_ms: after }) => {
                let text = change(&format!("`within` of step {name}"), &shown(*before), &shown(*after));
                self.changes
                    .extend(text.map(|text| text + "; ids that it has forgotten stay forgotten"));
            }
            (StateAction::Sort { grace_ms: before }, StateAction::Sort { grace_ms: after }) => {
                let text = change(&format!("`grace` of step {name}"), &shown(*before), &shown(*after));
                self.changes.extend(
                    text.map(|text| text + "; waiting records stay, and a time that is already late stays late"),
                );
            }
            (StateAction::Delay, StateAction::Delay) => {
                let text = expression_change(&format!("`until` of step {name}"), &old.id, &new.id);
                self.changes
                    .extend(text.map(|text| text + "; waiting records keep their due times"));
            }
            (StateAction::Join { field: before }, StateAction::Join { field: after }) => {
                self.changes
                    .extend(change(&format!("`as` of step {name}"), before, after));
            }
            _ => {}
        }
        if old.deployment.limits != new.deployment.limits {
            self.changes
                .push(format!("`call_time` or `memory` of step {name} changes"));
        }

        // The values of a configuration may be secret.
        let parts = [
            (
                if new.step.is_script { "script" } else { "code" },
                old.deployment.module != new.deployment.module,
            ),
            (
                "config",
                !is_same_config(&old.deployment.config, &new.deployment.config),
            ),
        ];
        for (part, _) in parts.into_iter().filter(|(_, differs)| *differs) {
            self.changes.push(format!(
                "the {part} of step {name} changes; it goes on with the state of the old one, so replay the pipeline if \
                 they compute or store different things"
            ));
        }
    }

    /// Describes the edits in a run of steps without state, and returns whether there are any.
    fn compare_steps(&mut self, old: &[Stateless<'_>], new: &[Stateless<'_>]) -> bool {
        if old.len() == new.len() && old.iter().zip(new).all(|(old, new)| old.is_same(new)) {
            return false;
        }
        self.has_edited_steps = true;

        let (mut removed, mut added) = (Vec::from_iter(old), Vec::new());
        for step in new {
            match removed.iter().position(|other| other.is_same(step)) {
                Some(index) => {
                    removed.remove(index);
                }
                None => added.push(step),
            }
        }
        if removed.is_empty() && added.is_empty() {
            self.changes.push("the order of steps without state changes".to_owned());
        }
        for step in added {
            let index = removed.iter().position(|other| other.kind == step.kind);
            self.changes.push(match index.map(|index| removed.remove(index)) {
                Some(old) if old.text == step.text => format!("step {} changes", step.label()),
                Some(old) => {
                    let ([old, new], kind) = (differing(&old.text, &step.text), step.kind);
                    format!("step `{kind}: {old}` becomes `{kind}: {new}`")
                }
                None => format!("step {} is added", step.label()),
            });
        }
        self.changes
            .extend(removed.iter().map(|step| format!("step {} is removed", step.label())));
        true
    }

    fn compare_settings(&mut self, old: &Outline<'_>, new: &Outline<'_>) {
        for ((name, old), (_, new)) in settings(old).iter().zip(&settings(new)) {
            self.changes.extend(change(name, old, new));
        }

        let known = old.first.stage.as_ref().map_or(&[][..], |stage| &stage.reader_schemas);
        for schema in new.first.stage.iter().flat_map(|stage| &stage.reader_schemas) {
            if !known.contains(schema) {
                let subject = &schema.subject;
                self.changes.push(format!(
                    "the steps see all records of subject {subject} by schema {}",
                    schema.id
                ));
            }
        }

        let start = change("`start`", &old.first.from.to_string(), &new.first.from.to_string());
        self.changes
            .extend(start.map(|text| text + ", which has no effect without a replay"));
    }
}

fn settings(outline: &Outline<'_>) -> [(&'static str, String); 7] {
    let (first, last) = (outline.first, outline.last);
    let late_topic = last.late_topic.as_ref().map_or("none", |topic| topic.as_str());
    let allowed = Vec::from_iter(last.allow.iter().map(|it| it.name()));
    [
        ("`to`", last.output.to_string()),
        (
            "`output_subject`",
            last.output_schema
                .as_ref()
                .map_or_else(|| "none".to_owned(), |it| format!("schema {} of {}", it.id, it.subject)),
        ),
        ("`guarantee`", summary::of_guarantee(last.guarantee)),
        ("`late_topic`", late_topic.to_owned()),
        ("`idle_after`", interval(last.operation.idle_after_ms)),
        (
            "`max_future`",
            first.max_future_ms.map_or_else(|| "none".to_owned(), shown),
        ),
        ("`allow`", format!("[{}]", allowed.join(", "))),
    ]
}

fn interval(millis: Option<u64>) -> String {
    millis.map_or_else(|| "none".to_owned(), |millis| shown(millis.cast_signed()))
}

fn change(what: &str, old: &str, new: &str) -> Option<String> {
    let [from, to] = differing(old, new);
    (old != new).then(|| format!("{what} changes from {from} to {to}"))
}

/// Two texts in brief. If that would hide their difference, they begin at the item or word before it.
fn differing(old: &str, new: &str) -> [String; 2] {
    let same = old
        .char_indices()
        .zip(new.chars())
        .take_while(|((_, old), new)| old == new);
    let same = &old[..same.last().map_or(0, |((at, _), _)| at)];
    match same
        .rfind(", ")
        .or(same.rfind(' '))
        .filter(|_| brief(old) == brief(new))
    {
        Some(at) => [old, new].map(|text| format!("…{}", brief(&text[at + 1..]))),
        None => [old, new].map(brief),
    }
}

/// White space outside strings is no change.
fn expression_change(what: &str, old: &str, new: &str) -> Option<String> {
    let compact = |text: &str| {
        let kept = characters(text).filter(|(_, character, is_quoted)| *is_quoted || !character.is_whitespace());
        String::from_iter(kept.map(|(_, character, _)| character))
    };
    change(what, old, new).filter(|_| compact(old) != compact(new))
}
