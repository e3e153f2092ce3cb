//! `POST /api/v1/pipeline-preview`: checks the text of a pipeline, and shows records after each step. It writes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use api::pipeline_plans::PipelineError;
use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use client::CallContext;
use deployment::pipeline::PipelineName;
use gateway::Gateway;
use gateway::bodies::{JsonBody, at_most};
use gateway::fields::parsed;
use gateway::problem::{Problem, pipeline_error};
use gateway::routes::Rule;
use gateway::routes::parameters::Caller;
use model::Timestamp;
use pipeline::trial::TopicRecord;
use pipeline::trial::preview::{RECORDS_MAX, StepPreview};
use plugin::{Digest, Header};
use processors::PipelineDraft;
use security::Operation;
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;
use utoipa::ToSchema;

use crate::processor_trial::TestLogLine;

/// Room for a text as a JSON string, and for records.
pub(crate) const REQUEST_BYTES_MAX: usize = 4 << 20;
/// How long a request waits for the previews and tests before it.
const TURN_WAIT_MAX: Duration = Duration::from_secs(60);

/// A pipeline to try.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PreviewRequest {
    /// One pipeline, as YAML or JSON.
    text: String,
    /// The pipeline's name. If it exists, a path in the text keeps the module that it has there.
    name: Option<String>,
    /// The SHA-256 for each path of a module in the text.
    #[serde(default)]
    modules: BTreeMap<String, String>,
    /// The input. Without any, it is the latest records of `from`.
    #[serde(default, deserialize_with = "at_most::<_, _, RECORDS_MAX>")]
    #[schema(max_items = 1000)]
    records: Vec<PreviewInput>,
}

/// A record to try.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PreviewInput {
    /// For a pipeline with several inputs: one of them. The default is the first.
    topic: Option<String>,
    key: Option<String>,
    /// The text of the value, such as `{"total":5}`. Null is a tombstone.
    value: Option<String>,
    /// The default is the current time.
    #[schema(minimum = 0)]
    timestamp_ms: Option<i64>,
}

/// What a pipeline would do with some records.
#[derive(Serialize, ToSchema)]
pub(crate) struct PipelinePreview {
    /// The mistakes in the text. If there are any, `input` and `steps` are empty.
    errors: Vec<PipelineError>,
    /// They also name each topic that is missing, empty or read only in part, and each limit that the preview has reached.
    warnings: Vec<String>,
    input: Vec<PreviewRecord>,
    steps: Vec<PreviewStep>,
}

/// A step with the records that it gives.
#[derive(Serialize, ToSchema)]
pub(crate) struct PreviewStep {
    /// From 0.
    index: u16,
    kind: String,
    #[schema(required)]
    name: Option<String>,
    line: usize,
    summary: String,
    /// What goes on to the next step.
    records: Vec<PreviewRecord>,
    /// The dead letters and the late records. Those of the pipeline's `time` are at the first step.
    rejected: Vec<PreviewRejection>,
    /// What the step has printed, in order. After 1,000 lines or 128 KiB, a last line says how many there were. A step at which the
    /// preview stops has its lines, but no records. A step with a hidden secret has only a notice.
    logs: Vec<TestLogLine>,
}

/// A record that a step has not taken.
#[derive(Serialize, ToSchema)]
pub(crate) struct PreviewRejection {
    reason: String,
    record: PreviewRecord,
}

/// A record as text. Bytes that are not UTF-8 are replaced.
#[derive(Serialize, ToSchema)]
pub(crate) struct PreviewRecord {
    #[schema(required)]
    key: Option<String>,
    #[schema(required)]
    value: Option<String>,
    timestamp_ms: i64,
    headers: Vec<PreviewHeader>,
    #[schema(required)]
    window: Option<PreviewWindow>,
}

/// A header as text.
#[derive(Serialize, ToSchema)]
pub(crate) struct PreviewHeader {
    name: String,
    #[schema(required)]
    value: Option<String>,
}

/// The window of a result.
#[derive(Serialize, ToSchema)]
pub(crate) struct PreviewWindow {
    start_ms: i64,
    end_ms: i64,
}

/// Preview a pipeline
///
/// Checks the text, and runs its steps with an empty state on the latest 100 records of `from`. All windows close at the end. Nothing is
/// written or created, and the pipeline need not exist. A text with mistakes is answered with 200 too. Up to 50,000 records are read from
/// the topics of lookups and joins. A node runs one preview at a time. It reads for 10 seconds at most, and then runs for as long.
#[utoipa::path(
    post,
    path = "/api/v1/pipeline-preview",
    tag = "pipelines",
    operation_id = "preview_pipeline",
    request_body = PreviewRequest,
    responses((status = 200, description = "The mistakes, or the records after each step", body = PipelinePreview))
)]
pub(crate) async fn preview(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    body: JsonBody<REQUEST_BYTES_MAX>,
) -> Result<Json<PipelinePreview>, Problem> {
    let draft = body.parse::<PreviewRequest>()?.read(&gateway, &context)?;
    let turn = await_turn(&gateway).await?;
    let preview = gateway.plugins.preview_pipeline(&context, draft, turn).await?;
    Ok(Json(PipelinePreview {
        errors: preview.errors.into_iter().map(pipeline_error).collect(),
        warnings: preview.warnings,
        input: preview.input.iter().map(PreviewRecord::show).collect(),
        steps: preview.steps.into_iter().map(PreviewStep::show).collect(),
    }))
}

pub(crate) async fn await_turn(gateway: &Gateway) -> Result<OwnedMutexGuard<()>, Problem> {
    let turn = timeout(TURN_WAIT_MAX, gateway.trials.clone().lock_owned()).await;
    turn.map_err(|_| Problem::unavailable("overloaded", "too many previews are waiting; retry later"))
}

impl PreviewInput {
    pub(crate) fn read_all(given: Vec<Self>) -> Result<Vec<TopicRecord>, Problem> {
        let now = client::clock::now();
        let mut records = Vec::new();

        for record in given {
            let timestamp = record.timestamp_ms.map_or(Some(now), Timestamp::from_wire);
            records.push(TopicRecord {
                key: record.key.map(Bytes::from),
                value: record.value.map(Bytes::from),
                timestamp: parsed("records", timestamp.ok_or("`timestamp_ms` must not be negative"))?,
                headers: Vec::new(),
            });
        }
        Ok(records)
    }
}

impl PreviewRequest {
    fn read(self, gateway: &Gateway, caller: &CallContext) -> Result<PipelineDraft, Problem> {
        let name = self.name.as_deref().and_then(|name| PipelineName::new(name).ok());
        let found = name.and_then(|name| gateway.plugins.pipeline(&name));
        let record_for = |operation: Operation| {
            let found = found.as_ref()?;
            let is_allowed = gateway.allows(caller, Rule::Pipeline(operation), found.name.as_str());
            is_allowed.then(|| found.record.clone())
        };
        let stored = record_for(Operation::Alter);
        let known = stored.clone().or_else(|| record_for(Operation::DescribeConfigs));
        let known = known.map(|it| it.modules.clone()).unwrap_or_default();
        let mut modules = BTreeMap::new();
        for (path, digest) in known.into_iter().chain(self.modules) {
            modules.insert(path, parsed("modules", digest.parse::<Digest>())?);
        }
        let topics = self.records.iter().map(|record| record.topic.clone()).collect();
        let records = PreviewInput::read_all(self.records)?;
        Ok(PipelineDraft {
            name: self.name,
            text: self.text,
            modules,
            stored,
            records,
            topics,
        })
    }
}

impl PreviewStep {
    fn show(shown: StepPreview) -> Self {
        let rejected = shown.rejected.into_iter().map(|(reason, record)| PreviewRejection {
            reason,
            record: PreviewRecord::show(&record),
        });
        PreviewStep {
            index: shown.step.index,
            kind: shown.step.kind.to_owned(),
            name: shown.step.name,
            line: shown.step.line,
            summary: shown.step.summary,
            records: shown.records.iter().map(PreviewRecord::show).collect(),
            rejected: rejected.collect(),
            logs: shown.logs.into_iter().map(TestLogLine::show).collect(),
        }
    }
}

impl PreviewRecord {
    fn show(record: &TopicRecord) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let header = |header: &Header| PreviewHeader {
            name: header.name.to_string(),
            value: header.value.as_deref().map(text),
        };

        PreviewRecord {
            headers: record.headers.iter().map(header).collect(),
            key: record.key.as_deref().map(text),
            value: record.value.as_deref().map(text),
            timestamp_ms: record.timestamp.millis(),
            window: record.window().map(|window| PreviewWindow {
                start_ms: window.start.millis(),
                end_ms: window.end.millis(),
            }),
        }
    }
}
