//! `POST /api/v1/processors/{name}/replay`: discards a processor's state and starts it again.

use api::processors::Processor;
use axum::Json;
use axum::extract::State;
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::fields::{optional, parsed, required};
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedProcessor};
use model::TopicName;
use serde::Deserialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::processors::show_processor;

/// Where a replay starts and where it writes.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Replay<'a> {
    /// The start position in every partition: `earliest`, `latest`, `offset:N` or `time:T`, as in a deployment.
    #[serde(borrow)]
    #[schema(value_type = String, required, pattern = "^(earliest|latest|offset:[0-9]+|time:.+)$")]
    from: Option<&'a RawValue>,
    /// The output topic from now on. It is created if it is missing. Defaults to the current one. If another processor
    /// reads that, you must name it.
    #[schema(value_type = Option<String>)]
    output: Option<&'a RawValue>,
}

/// Replay a processor's input
///
/// Discards the state and starts the next version at `from`, also if the processor was paused. Earlier results stay in
/// their topics. After an error, repeat the request.
#[utoipa::path(
    post,
    path = "/api/v1/processors/{name}/replay",
    tag = "processors",
    operation_id = "replay_processor",
    request_body = Replay<'_>,
    responses((status = 200, description = "The replay has started", body = Processor))
)]
pub(crate) async fn replay(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<Json<Processor>, Problem> {
    let wanted: Replay<'_> = body.parse()?;
    let from = parsed("from", required::<String>("from", wanted.from)?.parse())?;
    let output = optional::<String>("output", wanted.output)?;
    let output = parsed("output", output.as_deref().map(TopicName::new).transpose())?;
    let next = gateway.plugins.replay(&context, &name, from, output).await?;
    Ok(Json(show_processor(&gateway, &context, &name, &next)))
}
