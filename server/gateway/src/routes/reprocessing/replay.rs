//! `POST /api/v1/processors/{name}/replay`: discards a processor's state and starts it again.
//!
//! The processor is paused while its changelog is replaced, so no crash can lose the deployment. A task of the old
//! version cannot write to the new changelog, because its commits name the id of the old one.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use model::TopicName;
use plugin::deployment::From;
use plugin::{Deployment, ProcessorName};
use serde::Deserialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::bodies::SmallBody;
use crate::dead_letters::redrive::dismiss_inherited;
use crate::deployments::{Writer, await_start, delete_changelog, prepare_topics};
use crate::fields::{optional, parsed, required};
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};
use crate::routes::parameters::{Caller, NamedProcessor};
use crate::routes::processors::{Processor, check, find_primary};

/// Where a replay starts and where it writes.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Replay<'a> {
    /// The start position in every partition: `earliest`, `latest`, `offset:N` or `time:T`, as in a deployment.
    #[serde(borrow, default)]
    #[schema(value_type = String, required, pattern = "^(earliest|latest|offset:[0-9]+|time:.+)$")]
    from: Option<&'a RawValue>,
    /// The output topic from now on. It is created if it is missing. Defaults to the current one. If another processor
    /// reads that, you must name it.
    #[serde(borrow, default)]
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
    params(("name" = String, Path, description = "The processor's name")),
    request_body = Replay<'_>,
    responses(
        (status = 200, description = "The replay has started", body = Processor),
        (status = "default", description = "The request failed", body = Document, content_type = "application/problem+json"),
    )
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
    let mut writer = Writer::begin(&gateway, &context).await?;
    let current = find_primary(&gateway, &name)?;
    // This step keeps the output, so that nothing computed from the old state can reach a new one.
    let paused = Deployment {
        version: current.version.saturating_add(1),
        from,
        paused: true,
        ..Deployment::clone(&current)
    };
    if output.is_none() && from != From::Latest {
        check_no_reader(&gateway, &name, &current.output)?;
    }
    let mut next = Deployment {
        output: output.unwrap_or_else(|| current.output.clone()),
        paused: false,
        ..paused.clone()
    };
    // Whatever can refuse the request comes before the state is discarded.
    check(&gateway, &name, &next).await?;
    prepare_topics(&writer, &name, &next, false).await?;

    writer.write_processor(&name, Some(&paused)).await?;
    writer.confirm_turn().await?;
    delete_changelog(&writer, &name).await?;
    if from != From::Latest {
        dismiss_inherited(&gateway, &context, &mut writer, &name).await?;
    }
    next.first_partitions = prepare_topics(&writer, &name, &next, false).await?;
    writer.change_processor(&name, Some(&next), true).await?;
    await_start(&writer, &name).await;
    Ok(Json(Processor::show(&gateway, &name, &next)))
}

/// A processor that reads the output would get each result a second time.
fn check_no_reader(gateway: &Gateway, name: &ProcessorName, output: &TopicName) -> Result<(), Problem> {
    let processors = gateway.plugins.processors();
    let mut readers = processors
        .iter()
        .filter(|it| it.deployment.inputs().any(|input| input == output));
    let Some(reader) = readers.next() else { return Ok(()) };
    let detail = format!(
        "processor {} reads {output} and would get the results of {name} twice; replay to a new output topic, or name {output} \
         as the output to accept that",
        reader.name
    );
    Err(Problem::new(StatusCode::CONFLICT, "output_in_use", detail).of_field("output"))
}
