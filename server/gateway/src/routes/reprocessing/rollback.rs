//! `POST /api/v1/processors/{name}/rollback`: returns to the previous version.

use axum::Json;
use axum::extract::State;

use crate::bodies::SmallBody;
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};
use crate::routes::parameters::{Caller, NamedProcessor};
use crate::routes::processors::{Processor, expect_nothing};

/// Roll a processor back
///
/// The next version has the module, configuration, outputs and event time from before their last change.
/// State, position and other settings are kept. Only
/// one step back is possible, so a repeated request does not undo the rollback.
#[schema_attributes::operation(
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
    Ok(Json(Processor::show(&gateway, &context, &name, &next)))
}
