//! Formats processors, modules and tasks as tables. Missing fields are shown as `-`.

use model::rfc3339::utc;
use pipeline::size::shown_size;
use serde_json::Value;

use crate::duration::shown;
use crate::http::items;
use crate::output::{Table, joined, print_line};

/// Number of digits in an abbreviated digest.
const DIGEST_SHOWN: usize = 12;

/// A string field of an object.
pub(crate) fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or("-")
}

/// A field of any type as a table cell.
pub(crate) fn cell(value: &Value, name: &str) -> String {
    match &value[name] {
        Value::Null => "-".to_owned(),
        // Modules supply some of these texts. They must not break the table or control the terminal.
        Value::String(text) => text.replace(char::is_control, " "),
        other => other.to_string(),
    }
}

/// A field with milliseconds since 1970 as a table cell.
pub(crate) fn time(value: &Value, name: &str) -> String {
    value[name].as_i64().map_or_else(|| cell(value, name), utc)
}

fn short_digest(value: &Value, name: &str) -> String {
    text(value, name).chars().take(DIGEST_SHOWN).collect()
}

/// Describes a window or a join.
fn summary(spec: &Value) -> String {
    let millis = |name: &str| spec[name].as_i64();
    let mut line = text(spec, "type").to_owned();
    if let Some(size) = millis("size_ms").filter(|size| *size > 0) {
        line.push_str(&format!(" {}", shown(size)));
    }
    if let Some(advance) = millis("advance_ms") {
        line.push_str(&format!(" by {}", shown(advance)));
    }
    if let Some(gap) = millis("gap_ms") {
        line.push_str(&format!(" gap {}", shown(gap)));
    }
    if spec["unit"].is_string() {
        line.push_str(&format!(" {} in {}", text(spec, "unit"), cell(spec, "time_zone")));
    }
    if spec["with"].is_string() {
        line.push_str(&format!(" {} with {}", text(spec, "kind"), text(spec, "with")));
    }
    for (what, name) in [
        ("before", "before_ms"),
        ("after", "after_ms"),
        ("history", "history_ms"),
    ] {
        line.extend(millis(name).map(|millis| format!(", {what} {}", shown(millis))));
    }
    if let Some(grace) = millis("grace_ms").filter(|grace| *grace != 0) {
        line.push_str(&format!(", grace {}", shown(grace)));
    }
    line
}

pub(super) fn processors(rows: &[Value]) -> Table<'_, Value> {
    Table::of(rows)
        .column("NAME", |row| cell(row, "name"))
        .column("STATE", |row| cell(row, "state"))
        .column("VERSION", |row| cell(row, "version"))
        .column("INPUT", |row| cell(row, "input"))
        .column("OUTPUT", |row| cell(row, "output"))
        .column("WINDOW", |row| summary(&windowed(row)["window"]))
        .column("EMIT", |row| cell(windowed(row), "emit"))
        .column("MODULE", |row| short_digest(row, "module"))
        .column("FUTURE ROWS", |row| cell(row, "future_rows"))
        .column("KIND", |row| cell(row, "kind"))
        .column("LAST REJECTION", |row| cell(row, "last_rejection"))
        .column("GUARANTEE", |row| cell(row, "guarantee"))
}

/// The processor if it has windows, or null.
fn windowed(processor: &Value) -> &Value {
    match processor["window"]["type"] == "none" {
        true => &Value::Null,
        false => processor,
    }
}

pub(super) fn modules(rows: &[Value]) -> Table<'_, Value> {
    Table::of(rows)
        .column("SHA256", |row| cell(row, "sha256"))
        .column("NAME", |row| cell(row, "name"))
        .column("VERSION", |row| cell(row, "version"))
        .column("KIND", |row| cell(row, "world"))
        .column("SIZE", |row| cell(row, "size"))
}

pub(super) fn module_line(module: &Value) -> String {
    format!(
        "{} {}, a {} of {} bytes",
        text(module, "name"),
        text(module, "version"),
        text(module, "world"),
        module["size"]
    )
}

pub(super) fn module(module: &Value) -> anyhow::Result<()> {
    print_line(&format!("{}\n{}", text(module, "sha256"), module_line(module)))?;
    if let Some(doc) = module["doc"].as_str().filter(|doc| !doc.is_empty()) {
        print_line(doc)?;
    }
    let parameters = items(&module["parameters"]);
    if parameters.is_empty() {
        return Ok(());
    }
    print_line("")?;
    Table::of(parameters)
        .column("SETTING", |it| cell(it, "name"))
        .column("REQUIRED", |it| if it["required"] == true { "yes" } else { "no" })
        .column("DEFAULT", |it| cell(it, "default"))
        .column("DESCRIPTION", |it| cell(it, "doc"))
        .print()
}

pub(super) fn processor(processor: &Value) -> anyhow::Result<()> {
    print_line(&format!(
        "{}, version {}, {}\n",
        text(processor, "name"),
        processor["version"],
        text(processor, "state")
    ))?;
    let list = |name: &str| joined(items(&processor[name]).iter().filter_map(Value::as_str), ", ");
    let rows = [
        ("kind", cell(processor, "kind")),
        ("pipeline", cell(processor, "pipeline")),
        ("module", cell(processor, "module")),
        ("input", cell(processor, "input")),
        ("input format", text(processor, "input_format").replace("bytes", "")),
        ("from", start_position(text(processor, "from"))),
        ("output", cell(processor, "output")),
        ("output subject", cell(processor, "output_subject")),
        ("output schema", cell(processor, "output_schema_id")),
        ("extra outputs", list("extra_outputs")),
        ("late records", cell(processor, "late_topic")),
        ("dead letters", cell(processor, "dead_letter_topic")),
        ("changelog", cell(processor, "changelog_topic")),
        ("stores", list("stores")),
        ("allowed", list("allow")),
        ("window", summary(&windowed(processor)["window"])),
        ("join", summary(&processor["join"])),
        ("count by", cell(&processor["table"], "count_by")),
        ("new key", cell(&processor["rekey"], "field")),
        ("time", cell(processor, "time")),
        (
            "max future",
            processor["max_future_ms"]
                .as_i64()
                .map_or_else(|| "none".to_owned(), shown),
        ),
        ("emit", cell(windowed(processor), "emit")),
        ("guarantee", cell(processor, "guarantee")),
    ];
    // A node of an earlier release reports none of these.
    let setting = |what, field, show: fn(i64) -> String| Some((what, show(processor[field].as_i64()?)));
    let settings = [
        setting("emit interval", "emit_interval_ms", shown),
        setting("idle after", "idle_after_ms", shown),
        processor["table"]["history_ms"]
            .as_i64()
            .map(|millis| ("history", shown(millis))),
        setting("commit interval", "commit_interval_ms", shown),
        setting("commit bytes", "commit_bytes", shown_size),
        setting("cache bytes", "cache_bytes", shown_size),
    ];
    let rows = rows
        .into_iter()
        .filter(|(_, value)| !matches!(value.as_str(), "" | "-"));
    let rows = rows.chain(settings.into_iter().flatten());
    let mut rows = Vec::from_iter(rows.map(|(what, value)| (what.to_owned(), value)));
    if let Some(config) = processor["config"].as_object() {
        for name in config.keys() {
            rows.push((format!("config {name}"), cell(&processor["config"], name)));
        }
    }
    Table::of(&rows)
        .column("FIELD", |(what, _)| what)
        .column("VALUE", |(_, value)| value)
        .print()
}

pub(super) fn tasks(status: &Value) -> Table<'_, Value> {
    Table::of(items(&status["tasks"]))
        .column("PARTITION", |task| cell(task, "partition"))
        .column("BROKER", |task| cell(task, "broker"))
        .column("STATE", |task| cell(task, "state"))
        .column("POSITION", |task| cell(task, "position"))
        .column("END", |task| cell(task, "end_offset"))
        .column("LAG", |task| cell(task, "lag"))
        .column("STREAM TIME", |task| time(task, "stream_time"))
        .column("PROCESSED", |task| cell(task, "processed"))
        .column("LATE", |task| cell(task, "late"))
        .column("NO KEY", |task| cell(task, "null_keys"))
        .column("REJECTED", |task| cell(task, "rejected"))
        .column("TRAPS", |task| cell(task, "traps"))
        .column("FUTURE ROWS", |task| cell(task, "future_rows"))
        .column("REASON", |task| cell(task, "reason"))
}

/// The lines below the table of tasks. A node of an earlier release reports only the rejections.
pub(super) fn notes(status: &Value) -> Vec<String> {
    let (records, mut lines) = (&status["records"], Vec::new());
    if records["read"].as_u64().is_some_and(|read| read > 0) {
        let names = [
            "read",
            "used",
            "filtered",
            "unmatched",
            "waiting",
            "late",
            "rejected",
            "without_key",
            "deleted_unread",
        ];
        let counts = names.into_iter().filter(|name| records[name] != 0);
        let counts = Vec::from_iter(counts.map(|name| format!("{} {}", records[name], name.replace('_', " "))));
        lines.push(format!("\nrecords: {}", counts.join(", ")));
        let missed_windows: u64 = items(&status["tasks"])
            .iter()
            .filter_map(|it| it["late"].as_u64())
            .sum();
        if records["late"].as_u64().is_some_and(|late| late < missed_windows) {
            lines.push("The column LATE counts a record once for each closed window that it missed.".into());
        }
    }
    lines.extend(rejections(status));
    for task in items(&status["tasks"]) {
        if let [left, right @ ..] = items(&task["repeated_from"]) {
            let right = right
                .first()
                .map(|it| format!(" ({it} on the right side)"))
                .unwrap_or_default();
            let partition = &task["partition"];
            lines.push(format!(
                "partition {partition} may have repeated results from offset {left}{right}"
            ));
        }
    }
    lines.extend(faults(status));
    lines
}

/// The faults of a processor or a pipeline, then its warnings.
pub(crate) fn faults(status: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for (list, label) in [("faults", ""), ("warnings", " (warning)")] {
        for fault in items(&status[list]) {
            let [code, title, detail, remedy] = ["code", "title", "detail", "remedy"].map(|name| cell(fault, name));
            let place = fault["processor"]
                .as_str()
                .map(|name| format!(" in {name}"))
                .unwrap_or_default();
            lines.push(format!("\n{code}{place}{label}: {title}. {detail}\n  {remedy}"));
        }
    }
    lines
}

/// One line for each task that has rejected a row.
fn rejections(status: &Value) -> Vec<String> {
    let tasks = items(&status["tasks"]).iter();
    tasks
        .filter(|task| task["last_rejection"].is_string())
        .map(|task| {
            format!(
                "last rejection in partition {}: {}",
                task["partition"],
                cell(task, "last_rejection")
            )
        })
        .collect()
}

fn start_position(from: &str) -> String {
    let millis = from.strip_prefix("time:").and_then(|millis| millis.parse::<i64>().ok());
    millis.map_or_else(|| from.to_owned(), |millis| format!("time:{}", utc(millis)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn windows_are_shown_in_the_units_that_they_were_meant_in() {
        let hopping = json!({"type": "hopping", "size_ms": 3_600_000, "advance_ms": 900_000, "grace_ms": 0});
        assert_eq!(summary(&hopping), "hopping 1h by 15m");
        let tumbling = json!({"type": "tumbling", "size_ms": 1_500, "grace_ms": 60_000});
        assert_eq!(summary(&tumbling), "tumbling 1500ms, grace 1m");
        assert_eq!(summary(&Value::Null), "-");
    }

    #[test]
    fn a_warning_follows_the_faults_and_is_marked() {
        let fault = |code| json!([{"code": code, "title": "Title", "detail": "Detail.", "remedy": "Remedy."}]);
        let lines = notes(&json!({"warnings": fault("few"), "faults": fault("many")}));
        let expected = [
            "\nmany: Title. Detail.\n  Remedy.",
            "\nfew (warning): Title. Detail.\n  Remedy.",
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn the_late_column_is_explained_where_it_exceeds_the_late_records() {
        let lines = |late| notes(&json!({"records": {"read": 9, "late": late}, "tasks": [{"late": 2}, {"late": 4}]}));
        assert_eq!(lines(6).len(), 1);
        assert!(lines(3)[1].contains("once for each closed window"));
    }

    #[test]
    fn a_rejection_is_shown_on_one_line() {
        let status = json!({"tasks": [{"partition": 0}, {"partition": 1, "last_rejection": "no\nfield"}]});
        assert_eq!(rejections(&status), ["last rejection in partition 1: no field"]);
    }
}
