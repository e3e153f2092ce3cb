//! Short descriptions of steps and their settings, in the words of the file.

use deployment::operation::{JoinSpec, Operation, WindowSpec};
use deployment::records::Guarantee;
use deployment::stage::{Action, Branch, RowFormat, Template};
use model::TopicName;

use super::chain::{Aggregator, Body, Module, Step};
use super::document::GUARANTEES;
use super::error::brief;
use super::operation::{EMIT_MODES, JOIN_KINDS, UNITS};
use super::step::ROW_FORMATS;
use crate::duration::shown;

const ROWS: &str = "one row for each key";

pub(super) fn of_step(step: &Step) -> String {
    brief(&match &step.body {
        Body::Stateless(action) => {
            let topics = Vec::from_iter(step.topics.iter().map(|topic| topic.value.clone()));
            of_action(action, &topics).1
        }
        Body::Wasm(module) => of_module(module),
        Body::Dedupe { by, within_ms } => format!("by {} within {}", of_template(by), shown(*within_ms)),
        Body::Sort { grace_ms } => format!("by event time, with grace {}", shown(*grace_ms)),
        Body::Delay { until } => format!("until {until}"),
        Body::Aggregate { operation, aggregator } => {
            let results = match aggregator {
                Aggregator::Fields(fields) => listed(fields.iter().map(|(name, _)| name.clone())),
                Aggregator::Module(module) => of_module(module),
            };
            let shape = ["window type", "window", "gap", "unit"];
            format!("{}: {results}", values(operation, &shape))
        }
        Body::Join(join) => {
            let shape = values(&join.operation, &["kind", "join type"]);
            let on = join.on.as_ref().map(|on| format!(" on {}", of_template(on)));
            format!(
                "{shape} with {}{} as {}",
                join.topic,
                on.unwrap_or_default(),
                join.field
            )
        }
        Body::Table(format) => of_table(*format),
    })
}

/// Code can hold a key, and a summary needs only the right to describe the pipeline.
fn of_module(module: &Module) -> String {
    match module.code {
        Some(_) => "JavaScript".to_owned(),
        None => module.path.value.clone(),
    }
}

/// The type of a step without state, and what it does. `routes` are the outputs from 1 on.
pub(crate) fn of_action(action: &Action, routes: &[TopicName]) -> (&'static str, String) {
    let branch = |branch: &Branch| {
        let topic = (1_u32..).zip(routes).find(|(output, _)| *output == branch.output);
        format!("to {} when {}", topic.map_or("", |(_, it)| it.as_str()), branch.when)
    };
    let text = match action {
        Action::Filter(condition) => condition.clone(),
        Action::Map(template) => of_template(template),
        Action::FilterWithoutTombstones(condition) => format!("{{when: {condition}, tombstones: drop}}"),
        Action::Set(fields) | Action::Headers(fields) => of_fields(fields),
        Action::SetPaths(fields) => {
            let named = fields.iter().map(|(path, template)| (path.join("."), template.clone()));
            of_fields(&Vec::from_iter(named))
        }
        Action::RemovePaths(paths) => listed(paths.iter().map(|path| path.join("."))),
        Action::Remove(names) => names.join(", "),
        Action::Key(template) => of_template(template),
        Action::Explode { items, field } => match field {
            Some(field) => format!("{items} as {field}"),
            None => items.clone(),
        },
        Action::Route(branches) => listed(branches.iter().map(branch)),
        Action::Lookup {
            topic,
            key,
            field,
            format,
        } => {
            let format = format.map_or_else(String::new, |format| format!(" ({})", of_row_format(Some(format))));
            format!("{topic}{format} by {} as {field}", of_template(key))
        }
        Action::JoinedTable(format) => of_row_format(*format),
        Action::Wasm { name, .. } => name.clone(),
        Action::PrepareAggregate => String::new(),
        Action::PrepareDedupe(id) => of_template(id),
        Action::PrepareDelay(until) => until.clone(),
        Action::Table { format, .. } => of_table(*format),
        Action::PrepareJoin(key) | Action::PrepareRows(key) => key.as_ref().map(of_template).unwrap_or_default(),
    };
    (action.kind(), text)
}

pub(crate) fn of_template(template: &Template) -> String {
    match template {
        Template::Expression(source) => source.clone(),
        Template::List(items) => format!("[{}]", listed(items.iter().map(of_template))),
        Template::Object(fields) => of_fields(fields),
    }
}

fn of_table(format: Option<RowFormat>) -> String {
    format.map_or_else(
        || ROWS.to_owned(),
        |format| format!("{ROWS} ({})", word(ROW_FORMATS, format)),
    )
}

pub(crate) fn of_row_format(format: Option<RowFormat>) -> String {
    format.map_or_else(|| "none".to_owned(), |format| word(ROW_FORMATS, format))
}

pub(crate) fn of_guarantee(guarantee: Guarantee) -> String {
    word(GUARANTEES, guarantee)
}

/// All settings of a window or a join that its state depends on, each with its name.
pub(crate) fn settings(operation: &Operation) -> Vec<(&'static str, String)> {
    let mut settings = operation.window.as_ref().map(window_settings).unwrap_or_default();
    settings.extend(operation.join.iter().flat_map(join_settings));
    settings.push(("grace", shown(operation.grace_ms())));
    settings.extend(operation.emit.map(|emit| ("emit mode", word(EMIT_MODES, emit))));
    settings
}

fn window_settings(window: &WindowSpec) -> Vec<(&'static str, String)> {
    let (name, mut settings) = match window {
        WindowSpec::Tumbling { size_ms, .. } => ("tumbling", vec![("window", shown(*size_ms))]),
        WindowSpec::Hopping {
            size_ms, advance_ms, ..
        } => (
            "hopping",
            vec![("window", shown(*size_ms)), ("advance", shown(*advance_ms))],
        ),
        WindowSpec::Sliding { size_ms, .. } => ("sliding", vec![("window", shown(*size_ms))]),
        WindowSpec::Session { gap_ms, .. } => ("session", vec![("gap", shown(*gap_ms))]),
        WindowSpec::Calendar { unit, time_zone, .. } => (
            "calendar",
            vec![("unit", word(UNITS, *unit)), ("time zone", time_zone.clone())],
        ),
        WindowSpec::Global {} => ("global", Vec::new()),
    };
    settings.insert(0, ("window type", name.to_owned()));
    settings
}

fn join_settings(join: &JoinSpec) -> Vec<(&'static str, String)> {
    let (name, kind, own) = match join {
        JoinSpec::StreamTable { kind, history_ms, .. } => {
            let history = history_ms.map_or_else(|| "none".to_owned(), shown);
            ("stream-table", kind, vec![("history", history)])
        }
        JoinSpec::StreamStream {
            kind,
            before_ms,
            after_ms,
            ..
        } => {
            let range = vec![("`before`", shown(*before_ms)), ("`after`", shown(*after_ms))];
            ("stream-stream", kind, range)
        }
        JoinSpec::TableTable { kind, .. } => ("table-table", kind, Vec::new()),
    };
    let mut settings = vec![
        ("kind", word(JOIN_KINDS, *kind)),
        ("join type", name.to_owned()),
        ("topic", join.with().to_string()),
    ];
    settings.extend(own);
    settings
}

fn values(operation: &Operation, names: &[&str]) -> String {
    let chosen = settings(operation).into_iter().filter(|(name, _)| names.contains(name));
    Vec::from_iter(chosen.map(|(_, value)| value)).join(" ")
}

fn of_fields(fields: &[(String, Template)]) -> String {
    let fields = fields.iter().map(|(name, it)| format!("{name}: {}", of_template(it)));
    format!("{{{}}}", listed(fields))
}

fn listed(items: impl Iterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}

fn word<T: PartialEq>(choices: &[(&str, T)], value: T) -> String {
    let choice = choices.iter().find(|(_, it)| *it == value);
    choice.map_or("", |(name, _)| *name).to_owned()
}
