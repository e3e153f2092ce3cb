//! Formats processors, modules and tasks as tables.

use api::Extensible;
use api::modules::Module;
use api::processor_operations::{ProcessorWindow, WindowType};
use api::processor_status::{ProcessorRecords, ProcessorStatus, ProcessorTask};
use api::processors::Processor;
use deployment::operation::{JoinSpec, RekeySpec, TableSpec};
use model::rfc3339::utc;
use pipeline::size::shown_size;
use plugin::schemas::InputFormat;

use crate::duration::shown;
use crate::output::{Table, api_name, cell, joined, one_line, print_line};

/// Number of digits in an abbreviated digest.
const DIGEST_SHOWN: usize = 12;
pub(crate) const WARNING_LABEL: &str = " (warning)";

/// `None` for a processor without windows.
fn window_summary(window: &ProcessorWindow) -> Option<String> {
    if window.r#type == WindowType::None {
        return None;
    }

    let mut line = api_name(&window.r#type);
    if window.size_ms > 0 {
        line.push_str(&format!(" {}", shown(window.size_ms)));
    }
    line.extend(window.advance_ms.map(|advance_ms| format!(" by {}", shown(advance_ms))));
    line.extend(window.gap_ms.map(|gap_ms| format!(" gap {}", shown(gap_ms))));
    if let Some(unit) = &window.unit {
        line.push_str(&format!(" {} in {}", api_name(unit), cell(window.time_zone.as_ref())));
    }
    Some(line + &grace(window.grace_ms))
}

fn join_summary(join: &Extensible<JoinSpec>) -> String {
    let Extensible::Known(join) = join else {
        return api_name(join);
    };

    match join {
        JoinSpec::StreamTable {
            with,
            kind,
            history_ms,
            grace_ms,
        } => {
            let history = history_ms.map(|history_ms| format!(", history {}", shown(history_ms)));
            format!(
                "stream-table {} with {with}{}{}",
                api_name(kind),
                history.unwrap_or_default(),
                grace(*grace_ms)
            )
        }
        JoinSpec::StreamStream {
            with,
            kind,
            before_ms,
            after_ms,
            grace_ms,
        } => format!(
            "stream-stream {} with {with}, before {}, after {}{}",
            api_name(kind),
            shown(*before_ms),
            shown(*after_ms),
            grace(*grace_ms)
        ),
        JoinSpec::TableTable { with, kind } => format!("table-table {} with {with}", api_name(kind)),
    }
}

fn grace(grace_ms: i64) -> String {
    match grace_ms {
        0 => String::new(),
        _ => format!(", grace {}", shown(grace_ms)),
    }
}

/// Only windows have an emit mode.
fn emit(processor: &Processor) -> Option<String> {
    (processor.window.r#type != WindowType::None).then(|| api_name(&processor.emit))
}

pub(super) fn processors(rows: &[Processor]) -> Table<'_, Processor> {
    Table::of(rows)
        .column("NAME", |row| &row.name)
        .column("STATE", |row| api_name(&row.state))
        .column("VERSION", |row| row.version)
        .column("INPUT", |row| &row.input)
        .column("OUTPUT", |row| &row.output)
        .column("WINDOW", |row| cell(window_summary(&row.window)))
        .column("EMIT", |row| cell(emit(row)))
        .column("MODULE", |row| {
            row.module.chars().take(DIGEST_SHOWN).collect::<String>()
        })
        .column("FUTURE ROWS", |row| row.future_rows)
        .column("KIND", |row| api_name(&row.kind))
        .column("LAST REJECTION", |row| {
            cell(row.last_rejection.as_deref().map(one_line))
        })
        .column("GUARANTEE", |row| api_name(&row.guarantee))
}

pub(super) fn modules(rows: &[Module]) -> Table<'_, Module> {
    Table::of(rows)
        .column("SHA256", |row| &row.sha256)
        .column("NAME", |row| one_line(&row.name))
        .column("VERSION", |row| one_line(&row.version))
        .column("KIND", |row| &row.world)
        .column("SIZE", |row| row.size)
}

pub(super) fn module_line(module: &Module) -> String {
    format!(
        "{} {}, a {} of {} bytes",
        module.name, module.version, module.world, module.size
    )
}

pub(super) fn module(module: &Module) -> anyhow::Result<()> {
    print_line(&format!("{}\n{}", module.sha256, module_line(module)))?;
    if !module.doc.is_empty() {
        print_line(&module.doc)?;
    }
    if module.parameters.is_empty() {
        return Ok(());
    }

    print_line("")?;
    Table::of(&module.parameters)
        .column("SETTING", |parameter| one_line(&parameter.name))
        .column("REQUIRED", |parameter| if parameter.required { "yes" } else { "no" })
        .column("DEFAULT", |parameter| cell(parameter.default.as_deref().map(one_line)))
        .column("DESCRIPTION", |parameter| one_line(&parameter.doc))
        .print()
}

pub(super) fn processor(processor: &Processor) -> anyhow::Result<()> {
    let state = api_name(&processor.state);
    print_line(&format!("{}, version {}, {state}\n", processor.name, processor.version))?;

    let mut rows = Vec::new();
    for (field, value) in definition(processor).into_iter().chain(task_settings(processor)) {
        rows.extend(
            value
                .filter(|value| !value.is_empty())
                .map(|value| (field.to_owned(), value)),
        );
    }
    for (name, value) in &processor.config {
        rows.push((format!("config {name}"), one_line(value)));
    }

    Table::of(&rows)
        .column("FIELD", |(field, _)| field)
        .column("VALUE", |(_, value)| value)
        .print()
}

/// A row of `wasm describe`. It is left out if it has no value, or an empty one.
type Field = (&'static str, Option<String>);

fn definition(processor: &Processor) -> Vec<Field> {
    let input_format = Some(&processor.input_format).filter(|format| **format != InputFormat::Bytes);
    let unknown_table = processor.table.as_ref().filter(|table| table.known().is_none());
    let count_by = known_table(processor).and_then(|table| table.count_by.as_deref());

    vec![
        ("kind", Some(api_name(&processor.kind))),
        ("pipeline", processor.pipeline.clone()),
        ("module", Some(processor.module.clone())),
        ("input", Some(processor.input.clone())),
        ("input format", input_format.map(api_name)),
        ("from", Some(start_position(&processor.from))),
        ("output", Some(processor.output.clone())),
        ("output subject", processor.output_subject.as_deref().map(one_line)),
        ("output schema", processor.output_schema_id.map(|id| id.to_string())),
        ("extra outputs", Some(processor.extra_outputs.join(", "))),
        ("late records", processor.late_topic.clone()),
        ("dead letters", Some(processor.dead_letter_topic.clone())),
        ("changelog", Some(processor.changelog_topic.clone())),
        ("stores", Some(processor.stores.join(", "))),
        ("allowed", Some(joined(processor.allow.iter().map(api_name), ", "))),
        ("window", window_summary(&processor.window)),
        ("join", processor.join.as_ref().map(join_summary)),
        ("table", unknown_table.map(api_name)),
        ("count by", count_by.map(one_line)),
        ("new key", processor.rekey.as_ref().map(new_key)),
        ("time", Some(one_line(&processor.time))),
        (
            "max future",
            Some(processor.max_future_ms.map_or_else(|| "none".to_owned(), shown)),
        ),
        ("emit", emit(processor)),
        ("guarantee", Some(api_name(&processor.guarantee))),
    ]
}

fn known_table(processor: &Processor) -> Option<&TableSpec> {
    processor.table.as_ref()?.known()
}

fn new_key(rekey: &Extensible<RekeySpec>) -> String {
    match rekey {
        Extensible::Known(rekey) => one_line(&rekey.field),
        unknown => api_name(unknown),
    }
}

fn task_settings(processor: &Processor) -> Vec<Field> {
    // Release 0.1 reports none of these. No later one allows a cache of this size.
    if processor.cache_bytes == 0 {
        return Vec::new();
    }

    let duration = |millis: u64| shown(millis.cast_signed());
    let size = |bytes: u64| shown_size(bytes.cast_signed());
    vec![
        ("emit interval", processor.emit_interval_ms.map(duration)),
        ("idle after", processor.idle_after_ms.map(duration)),
        (
            "history",
            known_table(processor).and_then(|table| table.history_ms).map(shown),
        ),
        ("commit interval", Some(duration(processor.commit_interval_ms))),
        ("commit bytes", Some(size(processor.commit_bytes))),
        ("cache bytes", Some(size(processor.cache_bytes))),
    ]
}

pub(super) fn tasks(status: &ProcessorStatus) -> Table<'_, ProcessorTask> {
    Table::of(&status.tasks)
        .column("PARTITION", |task| task.partition)
        .column("BROKER", |task| task.broker)
        .column("STATE", |task| api_name(&task.state))
        .column("POSITION", |task| cell(task.position))
        .column("END", |task| cell(task.end_offset))
        .column("LAG", |task| cell(task.lag))
        .column("STREAM TIME", |task| cell(task.stream_time.map(utc)))
        .column("PROCESSED", |task| task.processed)
        .column("LATE", |task| task.late)
        .column("NO KEY", |task| task.null_keys)
        .column("REJECTED", |task| task.rejected)
        .column("TRAPS", |task| task.traps)
        .column("FUTURE ROWS", |task| task.future_rows)
        .column("REASON", |task| cell(task.reason.as_deref().map(one_line)))
}

/// The lines below the table of tasks. A node of an earlier release reports only the rejections.
pub(super) fn notes(status: &ProcessorStatus) -> Vec<String> {
    let mut lines = Vec::new();
    if status.records.read > 0 {
        lines.push(format!("\nrecords: {}", record_counts(&status.records)));
        let missed_windows: u64 = status.tasks.iter().map(|task| task.late).sum();
        if status.records.late < missed_windows {
            lines.push("The column LATE counts a record once for each closed window that it missed.".into());
        }
    }

    lines.extend(status.tasks.iter().filter_map(last_rejection));
    lines.extend(status.tasks.iter().filter_map(repeated_results));

    for (faults, label) in [(&status.faults, ""), (&status.warnings, WARNING_LABEL)] {
        for fault in faults {
            let heading = format!("{}{label}", fault.code);
            lines.push(fault_paragraph(&heading, &fault.title, &fault.detail, &fault.remedy));
        }
    }
    lines
}

/// Omits the counts that are 0.
fn record_counts(records: &ProcessorRecords) -> String {
    let counts = [
        (records.read, "read"),
        (records.used, "used"),
        (records.filtered, "filtered"),
        (records.unmatched, "unmatched"),
        (records.waiting, "waiting"),
        (records.late, "late"),
        (records.rejected, "rejected"),
        (records.without_key, "without key"),
        (records.deleted_unread, "deleted unread"),
    ];
    let counts = counts.into_iter().filter(|(count, _)| *count != 0);
    joined(counts.map(|(count, name)| format!("{count} {name}")), ", ")
}

fn last_rejection(task: &ProcessorTask) -> Option<String> {
    let reason = one_line(task.last_rejection.as_ref()?);
    Some(format!("last rejection in partition {}: {reason}", task.partition))
}

fn repeated_results(task: &ProcessorTask) -> Option<String> {
    let left = task.repeated_from.first()?;
    let mut line = format!(
        "partition {} may have repeated results from offset {left}",
        task.partition
    );
    line.extend(
        task.repeated_from
            .get(1)
            .map(|right| format!(" ({right} on the right side)")),
    );
    Some(line)
}

/// A fault or a warning of a processor or a pipeline.
pub(crate) fn fault_paragraph(heading: &str, title: &str, detail: &str, remedy: &str) -> String {
    let [heading, title, detail, remedy] = [heading, title, detail, remedy].map(one_line);
    format!("\n{heading}: {title}. {detail}\n  {remedy}")
}

fn start_position(from: &str) -> String {
    let millis = from.strip_prefix("time:").and_then(|millis| millis.parse::<i64>().ok());
    millis.map_or_else(|| from.to_owned(), |millis| format!("time:{}", utc(millis)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::http::document;

    /// A status with only the fields of release 0.1, and two tasks.
    fn status() -> ProcessorStatus {
        let task = |partition| {
            json!({
                "partition": partition, "broker": 1, "state": "running", "late": 3, "rejected": 0, "processed": 9, "null_keys": 0,
                "guest_calls": 1, "traps": 0,
            })
        };
        document(&json!({"state": "running", "version": 1, "tasks": [task(0), task(1)]})).unwrap()
    }

    #[test]
    fn windows_are_shown_in_the_units_that_they_were_meant_in() {
        let summary = |window: Value| cell(window_summary(&document(&window).unwrap()));
        let hopping = json!({"type": "hopping", "size_ms": 3_600_000, "advance_ms": 900_000, "grace_ms": 0});
        assert_eq!(summary(hopping), "hopping 1h by 15m");
        let tumbling = json!({"type": "tumbling", "size_ms": 1_500, "grace_ms": 60_000});
        assert_eq!(summary(tumbling), "tumbling 1500ms, grace 1m");
        assert_eq!(summary(json!({"type": "none", "size_ms": 0, "grace_ms": 0})), "-");
    }

    #[test]
    fn a_join_is_shown_with_its_limits() {
        let summary = |join: Value| join_summary(&document(&join).unwrap());
        let streams = json!({"type": "stream-stream", "with": "b", "kind": "left", "before_ms": 0, "after_ms": 5_000, "grace_ms": 1_000});
        assert_eq!(
            summary(streams),
            "stream-stream left with b, before 0ms, after 5s, grace 1s"
        );
        let table = json!({"type": "stream-table", "with": "b", "kind": "inner", "history_ms": 60_000, "grace_ms": 0});
        assert_eq!(summary(table), "stream-table inner with b, history 1m");
    }

    #[test]
    fn the_values_and_settings_of_a_later_release_are_shown_as_the_node_sent_them() {
        let later = json!({
            "name": "p", "version": 1, "state": "draining", "kind": "sink", "module": "", "input": "a", "from": "earliest",
            "output": "b", "dead_letter_topic": "d", "changelog_topic": "c", "config": {}, "input_format": "columns",
            "window": {"type": "counted", "size_ms": 0, "grace_ms": 0, "unit": "year", "time_zone": "UTC"},
            "emit": "early", "guarantee": "at_most_once", "allow": ["late", "skew"],
            "join": {"type": "table-table", "with": "b", "kind": "inner", "on": "id"},
            "table": {"ttl_ms": 5}, "rekey": {"fields": ["x"]},
        });
        let processor: Processor = document(&later).unwrap();
        let shown = definition(&processor);

        assert_eq!(api_name(&processor.state), "draining");
        for (field, value) in [
            ("kind", "sink"),
            ("input format", "columns"),
            ("window", "counted year in UTC"),
            ("emit", "early"),
            ("guarantee", "at_most_once"),
            ("allowed", "late, skew"),
            ("join", &later["join"].to_string()),
            ("table", r#"{"ttl_ms":5}"#),
            ("new key", r#"{"fields":["x"]}"#),
        ] {
            assert!(shown.contains(&(field, Some(value.to_owned()))), "{field} in {shown:?}");
        }
    }

    #[test]
    fn a_warning_follows_the_faults_and_is_marked() {
        let fault = |code| json!([{"code": code, "title": "Title", "detail": "Detail.", "remedy": "Remedy."}]);
        let mut status = status();
        status.warnings = document(&fault("few")).unwrap();
        status.faults = document(&fault("many")).unwrap();

        let expected = [
            "\nmany: Title. Detail.\n  Remedy.",
            "\nfew (warning): Title. Detail.\n  Remedy.",
        ];
        assert_eq!(notes(&status), expected);
    }

    #[test]
    fn the_late_column_is_explained_where_it_exceeds_the_late_records() {
        let mut status = status();
        status.records.read = 9;
        status.records.late = 6;
        assert_eq!(notes(&status), ["\nrecords: 9 read, 6 late"]);

        status.records.late = 3;
        assert!(notes(&status)[1].contains("once for each closed window"));
    }

    #[test]
    fn a_rejection_is_shown_on_one_line() {
        let mut status = status();
        status.tasks[1].last_rejection = Some("no\nfield".to_owned());
        assert_eq!(notes(&status), ["last rejection in partition 1: no field"]);
    }
}
