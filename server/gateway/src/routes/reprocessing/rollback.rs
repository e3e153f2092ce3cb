//! `POST /api/v1/processors/{name}/rollback`: returns to the previous module and configuration.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use plugin::Deployment;

use crate::bodies::SmallBody;
use crate::deployments::Writer;
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};
use crate::routes::parameters::{Caller, NamedProcessor};
use crate::routes::processors::{Processor, check, expect_nothing, find_primary};

/// Roll a processor back
///
/// The next version has the module and configuration from before their last change. State and position are kept. Only
/// one step back is possible, so a repeated request does not undo the rollback.
#[utoipa::path(
    post,
    path = "/api/v1/processors/{name}/rollback",
    tag = "processors",
    operation_id = "roll_back_processor",
    params(("name" = String, Path, description = "The processor's name")),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses(
        (status = 200, description = "The processor was rolled back", body = Processor),
        (status = 409, description = "There is no previous version, or its module was deleted", body = Document,
            content_type = "application/problem+json"),
        (status = "default", description = "The request failed", body = Document, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn roll_back(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<Json<Processor>, Problem> {
    expect_nothing(&body)?;
    let mut writer = Writer::begin(&gateway, &context).await?;
    let current = find_primary(&gateway, &name)?;
    let previous = current.previous.clone().ok_or_else(|| {
        let detail = format!("processor {name} has no earlier module or configuration to return to");
        Problem::new(StatusCode::CONFLICT, "no_previous_version", detail)
    })?;
    if let Some(module) = previous.module.filter(|it| gateway.plugins.module(it).is_none()) {
        let version = previous.version;
        let detail = format!("module {module} of version {version} was deleted; upload it again");
        return Err(Problem::new(StatusCode::CONFLICT, "module_deleted", detail));
    }
    let next = Deployment {
        version: current.version.saturating_add(1),
        module: previous.module,
        config: previous.config,
        previous: None,
        ..Deployment::clone(&current)
    };
    check(&gateway, &name, &next).await?;
    writer.write_processor(&name, Some(&next)).await?;
    Ok(Json(Processor::show(&gateway, &name, &next)))
}
