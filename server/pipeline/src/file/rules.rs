//! The rules that span several steps or pipelines, and the warnings.

use std::collections::{BTreeMap, BTreeSet};

use deployment::operation::{EmitSpec, JoinKind, JoinSpec};
use deployment::pipeline::REPARTITION_SUFFIX;
use deployment::records::{CHANGELOG_SUFFIX, DEAD_LETTER_SUFFIX, Guarantee};
use deployment::stage::Action;
use model::TopicName;

use super::chain::{Body, Join, Located, Step, reads_value};
use super::edits::tombstone_warning;
use super::error::FileError;
use super::{Pipeline, ROUTES_MAX, table};

pub(super) fn of_steps(steps: &[Step], guarantee: Option<Guarantee>) -> Vec<FileError> {
    let mut errors = repeated_names(steps, &Step::always_has_state);
    errors.extend(state_after_delay(steps, &Step::always_has_state));
    errors.extend(table::errors(steps, guarantee));

    let (events, _) = table::split(steps);
    errors.extend(aggregates_of_updates(events));
    errors.extend(outdated_rows(events));
    errors
}

/// A name identifies a step's state, so no two steps share one.
pub(crate) fn repeated_names(steps: &[Step], has_state: &dyn Fn(&Step) -> bool) -> Vec<FileError> {
    let (mut errors, mut named) = (Vec::new(), BTreeMap::new());
    for step in steps.iter().filter(|step| step.name.is_some() || has_state(step)) {
        let name = step.state_name();
        let Some(line) = named.insert(name, step.at.line) else {
            continue;
        };
        let taken = format!("the step on line {line} is already called `{name}`");
        errors.push(match &step.name {
            Some(own) => FileError::new(own.at, taken),
            None => FileError::new(
                step.at,
                format!("this step needs a `name` for its state, because {taken}"),
            ),
        });
    }
    errors
}

/// Records leave a `delay` by the clock and keep their event times, so a later step with state would find them late.
pub(crate) fn state_after_delay(steps: &[Step], has_state: &dyn Fn(&Step) -> bool) -> Vec<FileError> {
    let mut from_delay = steps.iter().skip_while(|step| !matches!(step.body, Body::Delay { .. }));
    let Some(delay) = from_delay.next() else {
        return Vec::new();
    };

    let refusal = |step: &Step| {
        let message = format!(
            "this {} has state, so it cannot follow the `delay` on line {}; move it before that step, or into another pipeline",
            step.kind, delay.at.line
        );
        FileError::new(step.at, message)
    };
    from_delay.filter(|step| has_state(step)).map(refusal).collect()
}

/// An update replaces an earlier result. No step in between changes that, and an aggregate would add up both.
fn aggregates_of_updates(steps: &[Step]) -> Vec<FileError> {
    let (mut errors, mut updating) = (Vec::new(), None::<(&str, &str)>);
    for step in steps {
        match &step.body {
            Body::Aggregate { operation, .. } => {
                if let Some((name, remedy)) = updating {
                    let message = format!(
                        "this aggregate would count records twice, because step {name} updates its results; {remedy}"
                    );
                    errors.push(FileError::new(step.at, message));
                }
                let remedy = "put `- table: {}` after that step, or give it `emit: final` and a window that closes";
                updating = (operation.emit != Some(EmitSpec::Final)).then_some((step.state_name(), remedy));
            }
            Body::Join(join) if joins_tables(join) => {
                updating = Some((
                    step.state_name(),
                    "put `- table: {}` after that step, or use a stream-table join or a lookup",
                ));
            }
            _ => {}
        }
    }
    errors
}

fn joins_tables(join: &Join) -> bool {
    matches!(join.operation.join, Some(JoinSpec::TableTable { .. }))
}

/// Around a table-table join, each record replaces the row of its key. A step that leaves out a record, or moves it to another key,
/// would leave the earlier row in the table.
fn outdated_rows(steps: &[Step]) -> Vec<FileError> {
    const BY_VALUE: &str = "a deletion has no value to take the key from, and rows with the same field would replace each other; \
                            use `key` or `key_json`, or join many rows to one with `- table: {}` and `on`";
    let is_tables = |step: &Step| matches!(&step.body, Body::Join(join) if joins_tables(join));
    let ends_table = |step: &Step| matches!(step.body, Body::Aggregate { .. } | Body::Join(_)) && !is_tables(step);
    let mut errors = Vec::new();
    for part in steps.split(ends_table) {
        let Some(join) = part.iter().find(|step| is_tables(step)) else {
            continue;
        };
        for step in part {
            let cause = match &step.body {
                Body::Stateless(Action::Filter(_) | Action::FilterWithoutTombstones(_)) => {
                    "a row that no longer passes would keep its earlier value; delete it with `map: \"CONDITION ? value : null\"`"
                }
                Body::Sort { .. } => {
                    "a late change of a row would be left out, and the row would keep its earlier value"
                }
                Body::Delay { .. } => "an earlier change of a row could overtake a later one",
                Body::Wasm(_) if step.is_script() => {
                    "a row for which it returns nothing would keep its earlier value; use `map`, or run the script in another pipeline and return null to delete a row"
                }
                Body::Stateless(Action::Route(_) | Action::Explode { .. }) => {
                    "it would leave earlier values of a row in place; use it in another pipeline that reads this one's output"
                }
                Body::Stateless(Action::Key(key)) | Body::Join(Join { key: Some(key), .. }) if reads_value(key) => {
                    BY_VALUE
                }
                _ => continue,
            };
            let message = format!(
                "step {} joins two tables, so this {} would give wrong rows: {cause}",
                join.state_name(),
                step.kind
            );
            errors.push(FileError::new(step.at, message));
        }
    }
    errors
}

/// The topics of the stream-table joins whose key may change from one value of a row to the next.
pub(super) fn rekeyed_tables(steps: &[Step]) -> impl Iterator<Item = (&str, &TopicName)> {
    steps.iter().filter_map(|step| match &step.body {
        Body::Join(join) if matches!(join.operation.join, Some(JoinSpec::StreamTable { .. })) => {
            let may_change = !join.has_stable_key && join.key.as_ref().is_some_and(reads_value);
            may_change.then(|| (step.state_name(), &join.topic))
        }
        _ => None,
    })
}

pub(super) fn of_topics(pipeline: &Pipeline) -> Vec<FileError> {
    let mut errors = Vec::new();
    let mut refuse = |topic: &Located<TopicName>, problem: &str| {
        errors.push(FileError::new(topic.at, format!("`{}` {problem}", topic.value)));
    };
    for topic in pipeline.inputs().chain(pipeline.outputs()) {
        if is_kept_by(pipeline, &topic.value) {
            refuse(topic, "is reserved for this pipeline's own use");
        }
    }
    for output in pipeline.outputs() {
        if is_internal(&output.value) {
            refuse(output, "is an internal topic");
        } else if pipeline.inputs().any(|input| input.value == output.value) {
            refuse(
                output,
                "is also an input of this pipeline, so records would go round in a loop",
            );
        }
    }
    for route in pipeline.routes().filter(|route| route.value == pipeline.to.value) {
        refuse(route, "is also the pipeline's `to`; a route needs another topic");
    }
    if let Some(late) = &pipeline.late_topic
        && pipeline.outputs().filter(|output| output.value == late.value).count() > 1
    {
        refuse(late, "is also another output; late records need their own topic");
    }
    if let Some(surplus) = pipeline.routes().nth(ROUTES_MAX) {
        let message = format!("the pipeline has more than {ROUTES_MAX} routes");
        errors.push(FileError::new(surplus.at, message));
    }
    errors
}

/// Pipelines are applied one at a time, so these mistakes would otherwise show when half of the file is running.
pub(super) fn between_pipelines(pipelines: &[Pipeline]) -> Vec<FileError> {
    let mut readers: BTreeMap<&TopicName, Vec<usize>> = BTreeMap::new();
    for (index, pipeline) in pipelines.iter().enumerate() {
        // A change of a lookup table produces no record.
        let joins = pipeline.steps.iter().filter_map(|step| match &step.body {
            Body::Join(join) => Some(&join.topic),
            _ => None,
        });
        for topic in joins.chain(pipeline.sources()) {
            readers.entry(topic).or_default().push(index);
        }
    }
    let mut errors = Vec::new();
    for (index, pipeline) in pipelines.iter().enumerate() {
        let mut reached = BTreeSet::new();
        for output in pipeline.outputs() {
            let mut others = pipelines.iter().filter(|other| other.name != pipeline.name);
            if let Some(owner) = others.find(|other| is_kept_by(other, &output.value)) {
                let message = format!("`{}` is reserved for the pipeline {}", output.value, owner.name);
                errors.push(FileError::new(output.at, message));
            }
            // Each pipeline is visited once. Its loops with itself have their own error.
            let mut open = vec![(index, &output.value)];
            while let Some((writer, topic)) = open.pop() {
                for &reader in readers.get(topic).into_iter().flatten() {
                    if reader == writer || !reached.insert(reader) {
                        continue;
                    }
                    if reader == index {
                        let through = &pipelines[writer].name;
                        let message = format!("records would go round in a loop through the pipeline {through}");
                        errors.push(FileError::new(output.at, message));
                    } else {
                        open.extend(pipelines[reader].outputs().map(|next| (reader, &next.value)));
                    }
                }
            }
        }
    }
    errors
}

pub(super) fn is_internal(topic: &TopicName) -> bool {
    topic.as_str().starts_with("__")
}

/// Whether the topic is named like one of the pipeline's own. Others, such as `orders.paid`, may begin with its name.
fn is_kept_by(pipeline: &Pipeline, topic: &TopicName) -> bool {
    let suffixes = [CHANGELOG_SUFFIX, DEAD_LETTER_SUFFIX, REPARTITION_SUFFIX];
    let parts = topic.as_str().split_once('.');
    parts.is_some_and(|(owner, rest)| owner == pipeline.name && suffixes.iter().any(|suffix| rest.ends_with(*suffix)))
}

pub(super) fn warnings(pipeline: &Pipeline) -> Vec<String> {
    let mut warnings = Vec::new();
    let never_idles = pipeline.idle_after_ms.is_none();
    let (events, _) = table::split(&pipeline.steps);
    for (index, step) in pipeline.steps.iter().enumerate() {
        let name = step.state_name();
        match &step.body {
            Body::Aggregate { operation, .. } if never_idles && operation.emit == Some(EmitSpec::Final) => {
                warnings.push(format!(
                    "step {name} has `emit: final` and the pipeline has no `idle_after`, so the last window waits for a \
                     later record or for `millstream pipeline close-windows {}`", pipeline.name
                ));
            }
            Body::Sort { .. } if never_idles => warnings.push(format!(
                "step {name} holds records back and the pipeline has no `idle_after`, so the last ones wait for a later \
                 record or for `millstream pipeline close-windows {}`", pipeline.name
            )),
            Body::Join(join) => warnings.extend(join_warnings(pipeline, name, join)),
            Body::Stateless(_) if index < events.len() => warnings.extend(tombstone_warning(step)),
            _ => {}
        }
    }
    let steps = || pipeline.steps.iter();
    if steps().all(|step| matches!(step.body, Body::Stateless(_) | Body::Delay { .. })) {
        let cause = if steps().any(Step::always_has_state) {
            "`delay` goes by the clock"
        } else {
            "no step has state"
        };
        let settings = [
            ("idle_after", !never_idles),
            ("late_topic", pipeline.late_topic.is_some()),
        ];
        for (name, _) in settings.into_iter().filter(|(_, is_set)| *is_set) {
            warnings.push(format!("`{name}` has no effect, because {cause}"));
        }
    }
    warnings
}

fn join_warnings(pipeline: &Pipeline, name: &str, join: &Join) -> Vec<String> {
    let (mut warnings, topic) = (Vec::new(), &join.topic);
    let waits = match join.operation.join {
        Some(JoinSpec::StreamStream { kind, .. }) => kind != JoinKind::Inner,
        _ => join.operation.grace_ms() > 0,
    };
    if waits && pipeline.idle_after_ms.is_none() {
        warnings.push(format!(
            "step {name} holds results back and the pipeline has no `idle_after`, so the last ones wait for a later record \
             or for `millstream pipeline close-windows {}`", pipeline.name
        ));
    }
    if join.time.is_none() && pipeline.time.is_some() {
        warnings.push(format!(
            "step {name} applies the pipeline's `time` to the records of {topic} too; if they lack its fields, give the \
             step its own `time`, such as `time: timestamp`"
        ));
    }
    if matches!(join.operation.join, Some(JoinSpec::StreamTable { .. })) {
        warnings.push(format!(
            "step {name} joins in the order of event time, so a record finds no row of {topic} that has a later time; for \
             a table that was loaded after the records, use `lookup`"
        ));
    }
    warnings
}
