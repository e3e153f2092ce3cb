//! Formats plans, pipelines and their status.

use serde_json::Value;

use crate::http::items;
use crate::output::{Table, counted, joined, print_line, printable, tell};
use crate::wasm::show::{cell, faults, text, time};

pub(super) fn plan(plan: &Value) -> anyhow::Result<()> {
    print_line(&plan_lines(plan).join("\n"))?;
    items(&plan["pipelines"]).iter().for_each(warn);
    warn(plan);
    Ok(())
}

/// Prints the warnings of a response, such as the plan of a file or of one pipeline.
pub(super) fn warn(plan: &Value) {
    let subject = plan["name"]
        .as_str()
        .map(|name| format!("pipeline {name}: "))
        .unwrap_or_default();
    for warning in texts(&plan["warnings"]) {
        tell(&format!("warning: {subject}{warning}"));
    }
}

fn plan_lines(plan: &Value) -> Vec<String> {
    let mut lines = Vec::from_iter(texts(&plan["uploads"]).map(|path| format!("module {path}: upload")));
    let subjects = plan["schemas"].as_object().into_iter().flat_map(|it| it.keys());
    lines.extend(subjects.map(|subject| format!("subject {}: register a new version", printable(subject))));
    lines.extend(items(&plan["topics"]).iter().map(topic_line));
    let mut has_changes = !lines.is_empty();
    for pipeline in items(&plan["pipelines"]) {
        has_changes |= pipeline["action"] != "none";
        let action = match text(pipeline, "action") {
            "none" => "unchanged",
            _ if pipeline["needs_replay"] == true => "needs --replay, which resets every step",
            other => other,
        };
        lines.push(format!("pipeline {}: {action}", cell(pipeline, "name")));
        let reasons = texts(&pipeline["loses_state"]).chain(texts(&pipeline["changes"]));
        lines.extend(reasons.map(|reason| format!("  {reason}")));
        for topic in items(&pipeline["create_topics"]) {
            let kind = if topic["internal"] == true {
                "internal topic"
            } else {
                "topic"
            };
            let partitions = counted(&topic["partitions"], "partition");
            let is_reset = topic["internal"] == true && pipeline["action"] == "replay";
            let verb = if is_reset { "start an empty" } else { "create" };
            lines.push(format!("  {verb} {kind} {} with {partitions}", cell(topic, "name")));
        }
    }
    if !has_changes {
        lines.push("nothing to change".to_owned());
    }
    lines
}

fn topic_line(topic: &Value) -> String {
    let (current, wanted) = (&topic["current_partitions"], &topic["partitions"]);
    let mut parts = Vec::new();
    if current.is_null() {
        parts.push(format!("create with {}", counted(wanted, "partition")));
    } else if current != wanted {
        parts.push(format!("grow from {current} to {wanted} partitions"));
    }
    let keys = topic["configs"]
        .as_object()
        .into_iter()
        .flat_map(|configs| configs.keys());
    parts.extend(keys.map(|key| format!("set {}={}", printable(key), cell(&topic["configs"], key))));
    format!("topic {}: {}", cell(topic, "name"), parts.join(", "))
}

fn texts(list: &Value) -> impl Iterator<Item = String> {
    items(list).iter().filter_map(Value::as_str).map(printable)
}

pub(super) fn pipelines(rows: &[Value]) -> Table<'_, Value> {
    Table::of(rows)
        .column("NAME", |row| cell(row, "name"))
        .column("STATE", |row| cell(row, "state"))
        .column("VERSION", |row| cell(row, "version"))
        .column("FROM", |row| cell(row, "from"))
        .column("TO", |row| cell(row, "to"))
        .column("STEPS", |row| cell(row, "steps"))
        .column("LAG", lag)
        .column("GUARANTEE", |row| cell(row, "guarantee"))
}

fn lag(status: &Value) -> String {
    match status["lag"].as_i64() {
        Some(lag) if status["lag_is_exact"] == false => format!("at most {lag}"),
        Some(lag) => lag.to_string(),
        None => "unknown".to_owned(),
    }
}

pub(super) fn status(status: &Value) -> anyhow::Result<()> {
    let [name, version, state] = ["name", "version", "state"].map(|field| cell(status, field));
    let lag = lag(status);
    let owner = status["owner"]
        .as_str()
        .map(|it| format!(", runs as {}", printable(it)))
        .unwrap_or_default();
    let restoring = restoring(status).unwrap_or_default();
    print_line(&format!(
        "{name}, version {version}, {state}, lag {lag}{restoring}{owner}\n"
    ))?;
    let steps = items(&status["steps"]);
    Table::of(steps)
        .column("STEP", number)
        .column("KIND", |step| cell(step, "kind"))
        .column("NAME", |step| cell(step, "name"))
        .column("RECEIVED", |step| cell(step, "received"))
        .column("PASSED", |step| cell(step, "passed"))
        .column("DROPPED", |step| cell(step, "dropped"))
        .column("ROUTED", |step| cell(step, "routed"))
        .column("REJECTED", |step| cell(step, "rejected"))
        .column("LATE", |step| cell(step, "late"))
        .column("PROCESSOR", |step| cell(step, "processor"))
        .print()?;
    let mut notes = Vec::from_iter(steps.iter().flat_map(step_notes));
    if steps.iter().any(|step| step["waiting"].is_object()) {
        notes.push(format!(
            "if the input is complete, run `millstream pipeline close-windows {name}`"
        ));
    }
    if !notes.is_empty() {
        print_line(&format!("\n{}", joined(notes, "\n")))?;
    }
    faults(status).iter().try_for_each(|line| print_line(line))
}

/// The state is `running` while tasks restore, and a large table can take minutes.
fn restoring(status: &Value) -> Option<String> {
    let processors = items(&status["processors"]).iter();
    let count: u64 = processors
        .filter_map(|processor| processor["restoring_tasks"].as_u64())
        .sum();
    (count > 0).then(|| format!(", {} still reading state or lookup tables", counted(count, "task")))
}

/// People count steps from 1.
fn number(step: &Value) -> u64 {
    step["index"].as_u64().unwrap_or_default().saturating_add(1)
}

fn step_notes(step: &Value) -> Vec<String> {
    let (number, waiting, mut notes) = (number(step), &step["waiting"], Vec::new());
    if waiting.is_object() {
        let topic = cell(waiting, "topic");
        let place = match waiting["partition"].as_i64() {
            Some(partition) => format!("partition {partition} of {topic}"),
            None => topic,
        };
        let reached = match waiting["time_ms"].is_null() {
            true => "has no time yet".to_owned(),
            false => format!("is at {}", time(waiting, "time_ms")),
        };
        let needed = time(waiting, "needs_time_ms");
        notes.push(format!(
            "step {number} waits for event time {needed}; {place} {reached}"
        ));
    }
    if step["last_rejection"].is_string() {
        notes.push(format!(
            "last rejection in step {number}: {}",
            cell(step, "last_rejection")
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_status_counts_the_tasks_that_process_nothing_yet() {
        let status = |counts: [u64; 2]| json!({"processors": counts.map(|count| json!({"restoring_tasks": count}))});
        assert_eq!(restoring(&status([0, 0])), None);
        assert_eq!(
            restoring(&status([1, 2])).unwrap(),
            ", 3 tasks still reading state or lookup tables"
        );
    }

    #[test]
    fn a_plan_names_each_change_or_says_that_there_is_none() {
        let mut plan = json!({"pipelines": [{"name": "a", "action": "none"}]});
        assert_eq!(plan_lines(&plan), ["pipeline a: unchanged", "nothing to change"]);
        plan["topics"] =
            json!([{"name": "in", "current_partitions": 1, "partitions": 3, "configs": {"retention.ms": "5"}}]);
        plan["pipelines"][0] = json!({
            "name": "a", "action": "replay", "needs_replay": true, "loses_state": ["why"],
            "create_topics": [{"name": "out", "partitions": 1, "internal": false}],
        });
        let expected = [
            "topic in: grow from 1 to 3 partitions, set retention.ms=5",
            "pipeline a: needs --replay, which resets every step",
            "  why",
            "  create topic out with 1 partition",
        ];
        assert_eq!(plan_lines(&plan), expected);
    }

    #[test]
    fn an_open_window_names_the_time_and_the_partition_that_it_waits_for() {
        let waiting = json!({"needs_time_ms": 60_000, "topic": "in", "partition": 2, "time_ms": null});
        assert_eq!(
            step_notes(&json!({"index": 0, "waiting": waiting})),
            ["step 1 waits for event time 1970-01-01T00:01:00.000Z; partition 2 of in has no time yet"]
        );
    }
}
