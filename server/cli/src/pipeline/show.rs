//! Formats plans, pipelines and their status.

use api::pipeline_plans::{DeclaredTopic, PipelineAction, PipelinePlan, PlannedStage, PlannedTopic, StageOutput};
use api::pipeline_status::{PipelineStatus, PipelineStep, PipelineSummary, StepDelayed, StepWaiting};
use api::sinks::SinkPlan;
use api::sources::SourcePlan;
use model::rfc3339::utc;

use super::plan::Plan;
use crate::output::{Table, api_name, cell, counted, one_line, print_line, printable, tell};
use crate::wasm::show::{WARNING_LABEL, fault_paragraph};

pub(super) fn plan(plan: &Plan) -> anyhow::Result<()> {
    print_line(&plan_lines(plan).join("\n"))?;
    plan.file.pipelines.iter().for_each(warn);
    for sink in &plan.file.sinks {
        warnings(&Vec::from_iter(
            sink.warnings
                .iter()
                .map(|warning| format!("sink {}: {warning}", sink.name)),
        ));
    }
    warnings(&plan.file.warnings);
    Ok(())
}

pub(super) fn stages(plan: &Plan) -> anyhow::Result<()> {
    for stage in plan.file.pipelines.iter().flat_map(|pipeline| &pipeline.stages) {
        print_line(&format!("\n{}", stage_lines(stage).join("\n")))?;
    }
    Ok(())
}

pub(super) fn warnings(warnings: &[String]) {
    for warning in warnings {
        tell(&format!("warning: {}", printable(warning)));
    }
}

pub(super) fn warn(plan: &PipelinePlan) {
    for warning in &plan.warnings {
        tell(&format!("warning: pipeline {}: {}", plan.name, printable(warning)));
    }
}

fn plan_lines(plan: &Plan) -> Vec<String> {
    let mut lines = Vec::new();
    lines.extend(
        plan.uploads
            .iter()
            .map(|path| format!("module {}: upload", printable(path))),
    );
    lines.extend(
        plan.schemas
            .keys()
            .map(|subject| format!("subject {}: register a new version", printable(subject))),
    );
    lines.extend(plan.file.topics.iter().map(topic_line));

    let pipelines = &plan.file.pipelines;
    let sinks = &plan.file.sinks;
    let sources = &plan.file.sources;
    let mut actions = pipelines
        .iter()
        .map(|pipeline| &pipeline.action)
        .chain(sinks.iter().map(|sink| &sink.action))
        .chain(sources.iter().map(|source| &source.action));
    let has_changes = !lines.is_empty() || actions.any(|action| *action != PipelineAction::None);
    lines.extend(pipelines.iter().flat_map(pipeline_lines));
    lines.extend(sinks.iter().flat_map(sink_lines));
    lines.extend(sources.iter().flat_map(source_lines));
    if !has_changes {
        lines.push("nothing to change".to_owned());
    }
    lines
}

fn pipeline_lines(pipeline: &PipelinePlan) -> Vec<String> {
    let action = match pipeline.action.known() {
        Some(PipelineAction::None) => "unchanged".to_owned(),
        _ if pipeline.needs_replay => "needs --replay, which resets every step".to_owned(),
        _ => api_name(&pipeline.action),
    };
    let mut lines = vec![format!("pipeline {}: {action}", pipeline.name)];

    let reasons = pipeline.loses_state.iter().chain(&pipeline.changes);
    lines.extend(reasons.map(|reason| format!("  {}", printable(reason))));

    for topic in &pipeline.create_topics {
        let is_reset = topic.internal && pipeline.action == PipelineAction::Replay;
        let verb = if is_reset { "start an empty" } else { "create" };
        let kind = if topic.internal { "internal topic" } else { "topic" };
        let partitions = counted(topic.partitions, "partition");
        lines.push(format!("  {verb} {kind} {} with {partitions}", topic.name));
    }
    lines
}

fn stage_lines(stage: &PlannedStage) -> Vec<String> {
    let mut lines = vec![format!("stage {}", stage.name), format!("  reads {}", stage.input)];
    let steps = stage.steps.iter();
    lines.extend(steps.map(|step| format!("  runs step {} ({})", u32::from(step.index) + 1, step.kind)));

    let mut sent = match stage.sends.known() {
        Some(StageOutput::WholeRecords) => format!("sends whole records to {}", stage.output),
        Some(StageOutput::PartialResults) => {
            format!(
                "sends partial results to {}, for the fields {}",
                stage.output,
                stage.fields.join(", ")
            )
        }
        Some(StageOutput::Results) | None => format!("writes to {}", stage.output),
    };
    sent.extend(stage.reason.as_ref().map(|reason| format!(", because {reason}")));
    lines.push(format!("  {}", printable(&sent)));
    lines
}

fn sink_lines(sink: &SinkPlan) -> Vec<String> {
    let action = match sink.action.known() {
        Some(PipelineAction::None) => "unchanged".to_owned(),
        Some(PipelineAction::Create) => format!("create, starting at {}", sink.start),
        _ => api_name(&sink.action),
    };
    change_lines(
        format!("sink {}: {action}", sink.name),
        &sink.changes,
        &sink.create_topics,
    )
}

fn source_lines(source: &SourcePlan) -> Vec<String> {
    let action = match source.action.known() {
        Some(PipelineAction::None) => "unchanged".to_owned(),
        Some(PipelineAction::Create) => format!("create, taking POST {}", source.path),
        _ => api_name(&source.action),
    };
    change_lines(
        format!("source {}: {action}", source.name),
        &source.changes,
        &source.create_topics,
    )
}

fn change_lines(headline: String, changes: &[String], topics: &[PlannedTopic]) -> Vec<String> {
    let mut lines = vec![headline];
    lines.extend(changes.iter().map(|change| format!("  {}", printable(change))));

    for topic in topics {
        let kind = if topic.internal { "internal topic" } else { "topic" };
        lines.push(format!(
            "  create {kind} {} with {}",
            topic.name,
            counted(topic.partitions, "partition")
        ));
    }
    lines
}

fn topic_line(topic: &DeclaredTopic) -> String {
    let wanted = topic.partitions;
    let mut parts = match topic.current_partitions {
        None => vec![format!("create with {}", counted(wanted, "partition"))],
        Some(current) if current != wanted => vec![format!("grow from {current} to {wanted} partitions")],
        Some(_) => Vec::new(),
    };

    for (key, value) in &topic.configs {
        parts.push(format!("set {}={}", printable(key), one_line(value)));
    }
    format!("topic {}: {}", topic.name, parts.join(", "))
}

pub(super) fn pipelines(rows: &[PipelineSummary]) -> Table<'_, PipelineSummary> {
    Table::of(rows)
        .column("NAME", |row| &row.name)
        .column("STATE", |row| api_name(&row.state))
        .column("VERSION", |row| row.version)
        .column("FROM", |row| {
            if row.inputs.is_empty() {
                row.from.clone()
            } else {
                row.inputs.join(",")
            }
        })
        .column("TO", |row| &row.to)
        .column("STEPS", |row| row.steps)
        .column("LAG", |row| lag(row.lag, row.lag_is_exact))
        .column("GUARANTEE", |row| api_name(&row.guarantee))
}

fn lag(records: Option<i64>, is_exact: bool) -> String {
    match records {
        Some(records) if is_exact => records.to_string(),
        Some(records) => format!("at most {records}"),
        None => "unknown".to_owned(),
    }
}

pub(super) fn status(status: &PipelineStatus) -> anyhow::Result<()> {
    print_line(&format!("{}\n", headline(status)))?;
    Table::of(&status.steps)
        .column("STEP", number)
        .column("KIND", |step| &step.kind)
        .column("NAME", |step| cell(step.name.as_deref().map(one_line)))
        .column("RECEIVED", |step| step.received)
        .column("PASSED", |step| step.passed)
        .column("DROPPED", |step| step.dropped)
        .column("ROUTED", |step| step.routed)
        .column("REJECTED", |step| step.rejected)
        .column("LATE", |step| step.late)
        .column("PROCESSOR", |step| cell(step.processor.as_ref()))
        .print()?;

    let mut notes = Vec::from_iter(status.steps.iter().flat_map(step_notes));
    if status.steps.iter().any(|step| step.waiting.is_some()) {
        notes.push(format!(
            "if the input is complete, run `millstream pipeline close-windows {}`",
            status.name
        ));
    }
    if !notes.is_empty() {
        print_line(&format!("\n{}", notes.join("\n")))?;
    }

    for (faults, label) in [(&status.faults, ""), (&status.warnings, WARNING_LABEL)] {
        for fault in faults {
            let place = fault.processor.as_ref().map(|name| format!(" in {name}"));
            let heading = format!("{}{}{label}", fault.code, place.unwrap_or_default());
            print_line(&fault_paragraph(&heading, &fault.title, &fault.detail, &fault.remedy))?;
        }
    }
    Ok(())
}

fn headline(status: &PipelineStatus) -> String {
    let state = api_name(&status.state);
    let lag = lag(status.lag, status.lag_is_exact);
    let mut line = format!("{}, version {}, {state}, lag {lag}", status.name, status.version);

    // The state is `running` while tasks restore, and a large table can take minutes.
    let restoring: usize = status
        .processors
        .iter()
        .map(|processor| processor.restoring_tasks)
        .sum();
    if restoring > 0 {
        line.push_str(&format!(
            ", {} still reading state or lookup tables",
            counted(restoring, "task")
        ));
    }

    line.extend(
        status
            .owner
            .as_ref()
            .map(|owner| format!(", runs as {}", printable(owner))),
    );
    line
}

/// People count steps from 1.
fn number(step: &PipelineStep) -> u32 {
    u32::from(step.index) + 1
}

fn step_notes(step: &PipelineStep) -> Vec<String> {
    let number = number(step);
    let mut notes = Vec::new();
    if let Some(waiting) = &step.waiting {
        notes.push(format!("step {number} {}", awaited_time(waiting)));
    }
    if let Some(StepDelayed {
        records,
        next_due_ms: Some(due_ms),
    }) = step.delayed
    {
        notes.push(format!(
            "step {number} holds {}; the next is due at {}",
            counted(records, "record"),
            utc(due_ms)
        ));
    }
    if let Some(reason) = &step.last_rejection {
        notes.push(format!("last rejection in step {number}: {}", one_line(reason)));
    }
    notes
}

fn awaited_time(waiting: &StepWaiting) -> String {
    let place = match waiting.partition {
        Some(partition) => format!("partition {partition} of {}", waiting.topic),
        None => waiting.topic.clone(),
    };
    let reached = match waiting.time_ms {
        Some(time_ms) => format!("is at {}", utc(time_ms)),
        None => "has no time yet".to_owned(),
    };
    format!("waits for event time {}; {place} {reached}", utc(waiting.needs_time_ms))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::http::document;

    #[test]
    fn the_status_counts_the_tasks_that_process_nothing_yet() {
        let processor = |count| json!({"name": "p", "input": "a", "state": "running", "lag_is_exact": true, "dead_letter_topic": "d", "restoring_tasks": count});
        let line = |counts: [u64; 2]| {
            let status = json!({
                "name": "p", "version": 1, "state": "running", "lag": 0, "lag_is_exact": true, "from": "a", "to": "b", "modules": {},
                "guarantee": "exactly_once", "faults": [], "warnings": [], "steps": [], "processors": counts.map(processor),
            });
            headline(&document(&status).unwrap())
        };

        assert_eq!(line([0, 0]), "p, version 1, running, lag 0");
        assert!(line([1, 2]).ends_with("lag 0, 3 tasks still reading state or lookup tables"));
    }

    #[test]
    fn a_plan_names_each_change_or_says_that_there_is_none() {
        let lines =
            |response: &Value| plan_lines(&Plan::new(response.clone(), Vec::new(), Default::default()).unwrap());
        let mut plan = json!({"topics": [], "warnings": [], "pipelines": [{
            "name": "a", "version": 1, "action": "none", "needs_replay": false, "changes": [], "loses_state": [], "create_topics": [],
            "warnings": [],
        }]});
        assert_eq!(lines(&plan), ["pipeline a: unchanged", "nothing to change"]);

        plan["topics"] =
            json!([{"name": "in", "current_partitions": 1, "partitions": 3, "configs": {"retention.ms": "5"}}]);
        plan["pipelines"][0] = json!({
            "name": "a", "version": 2, "action": "replay", "needs_replay": true, "changes": [], "loses_state": ["why"],
            "create_topics": [{"name": "out", "partitions": 1, "internal": false}], "warnings": [],
        });
        let expected = [
            "topic in: grow from 1 to 3 partitions, set retention.ms=5",
            "pipeline a: needs --replay, which resets every step",
            "  why",
            "  create topic out with 1 partition",
        ];
        assert_eq!(lines(&plan), expected);
    }

    #[test]
    fn an_open_window_names_the_time_and_the_partition_that_it_waits_for() {
        let waiting = json!({"needs_time_ms": 60_000, "topic": "in", "partition": 2, "time_ms": null});
        let step = json!({
            "index": 0, "kind": "aggregate", "line": 1, "summary": "", "topics": [], "received": 0, "passed": 0, "dropped": 0,
            "routed": 0, "rejected": 0, "late": 0, "waiting": waiting,
        });
        assert_eq!(
            step_notes(&document(&step).unwrap()),
            ["step 1 waits for event time 1970-01-01T00:01:00.000Z; partition 2 of in has no time yet"]
        );
    }
}
