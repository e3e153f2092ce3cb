//! `POST /api/v1/processors/{name}/rollback`: returns to the previous version.

use api::processors::Processor;
use axum::Json;
use axum::extract::State;
use gateway::Gateway;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::problem::{Document, Problem};
use gateway::routes::parameters::{Caller, NamedProcessor};

use crate::processors::show_processor;

/// Roll a processor back
///
/// The next version has the module, configuration, outputs and event time from before their last change.
/// State, position and other settings are kept. Only
/// one step back is possible, so a repeated request does not undo the rollback.
#[utoipa::path(
    post,
    path = "/api/v1/processors/{name}/rollback",
    tag = "processors",
    operation_id = "roll_back_processor",
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses(
        (status = 200, description = "The processor was rolled back", body = Processor),
        (status = 409, description = "There is no previous version, or its module was deleted", body = Document),
    )
)]
pub(crate) async fn roll_back(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<Json<Processor>, Problem> {
    expect_nothing(&body)?;
    let next = gateway.plugins.roll_back(&context, &name).await?;
    Ok(Json(show_processor(&gateway, &context, &name, &next)))
}
