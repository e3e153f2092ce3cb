//! `/api/v1/processors/{name}/shadow`: starts, shows, promotes and deletes a processor's shadow.

use api::processors::Processor;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gateway::Gateway;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::fields::{config, optional, parsed};
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedProcessor};
use processors::ShadowChanges;
use serde::Deserialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::processors::{show_processor, status_of};

/// How a shadow differs from its processor. An absent field has the processor's value.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ShadowSpec<'a> {
    /// The SHA-256 of an uploaded module.
    #[serde(borrow)]
    #[schema(value_type = Option<String>)]
    module: Option<&'a RawValue>,
    /// The module's whole configuration.
    #[schema(value_type = Option<BTreeMap<String, String>>)]
    config: Option<&'a RawValue>,
    /// The start position: `earliest`, `latest`, `offset:N` or `time:T`, as in a deployment.
    #[schema(value_type = Option<String>, pattern = "^(earliest|latest|offset:[0-9]+|time:.+)$")]
    from: Option<&'a RawValue>,
}

impl ShadowSpec<'_> {
    fn read(&self) -> Result<ShadowChanges, Problem> {
        let text = optional::<String>;
        Ok(ShadowChanges {
            module: parsed("module", text("module", self.module)?.map(|it| it.parse()).transpose())?,
            config: self.config.map(|_| config(self.config)).transpose()?,
            from: parsed("from", text("from", self.from)?.map(|it| it.parse()).transpose())?,
        })
    }
}

/// Start a shadow of a processor
///
/// The shadow is the processor `{name}-shadow`. It reads the same input with an empty state and writes to topics of its
/// own. A running shadow with the same specification goes on. Any other is deleted with its results.
#[utoipa::path(
    put,
    path = "/api/v1/processors/{name}/shadow",
    tag = "processors",
    operation_id = "deploy_shadow",
    request_body = ShadowSpec<'_>,
    responses(
        (status = 200, description = "The shadow was replaced or is unchanged", body = Processor),
        (status = 201, description = "The shadow was created", body = Processor),
    )
)]
pub(crate) async fn deploy(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<(StatusCode, Json<Processor>), Problem> {
    let spec: ShadowSpec<'_> = body.parse()?;
    let (stored, wanted) = gateway.plugins.deploy_shadow(&context, &name, spec.read()?).await?;
    let shown = show_processor(&gateway, &context, &wanted.name, &wanted.deployment);
    Ok((status_of(stored), Json(shown)))
}

/// Describe a processor's shadow
#[utoipa::path(
    get,
    path = "/api/v1/processors/{name}/shadow",
    tag = "processors",
    operation_id = "describe_shadow",
    responses((status = 200, description = "The shadow", body = Processor))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
) -> Result<Json<Processor>, Problem> {
    let shadow = gateway.plugins.find_shadow(&name)?;
    Ok(Json(show_processor(
        &gateway,
        &context,
        &shadow.name,
        &shadow.deployment,
    )))
}

/// Delete a processor's shadow
///
/// Also deletes the shadow's state, results and dead letters.
#[utoipa::path(
    delete,
    path = "/api/v1/processors/{name}/shadow",
    tag = "processors",
    operation_id = "delete_shadow",
    responses((status = 204, description = "The shadow was deleted"))
)]
pub(crate) async fn delete(
    State(gateway): State<Gateway>,
    NamedProcessor(name): NamedProcessor,
) -> Result<StatusCode, Problem> {
    gateway.plugins.delete_shadow(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Promote a processor's shadow
///
/// The processor gets the shadow's module and configuration, and keeps its own state, position and outputs. The shadow
/// is deleted.
#[utoipa::path(
    post,
    path = "/api/v1/processors/{name}/shadow/promote",
    tag = "processors",
    operation_id = "promote_shadow",
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The processor was upgraded", body = Processor))
)]
pub(crate) async fn promote(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<Json<Processor>, Problem> {
    expect_nothing(&body)?;
    let next = gateway.plugins.promote_shadow(&context, &name).await?;
    Ok(Json(show_processor(&gateway, &context, &name, &next)))
}
