//! `/api/v1/processors/{name}/shadow`: starts, shows, promotes and deletes a processor's shadow.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use plugin::{Deployment, ProcessorName};
use serde::Deserialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::bodies::SmallBody;
use crate::deployments::{Shadow, Writer};
use crate::fields::{config, optional, parsed};
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};
use crate::routes::parameters::{Caller, NamedProcessor};
use crate::routes::processors::{Processor, after, check, check_room, expect_nothing, find_primary};

/// How a shadow differs from its processor. An absent field has the processor's value.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ShadowSpec<'a> {
    /// The SHA-256 of an uploaded module.
    #[serde(borrow, default)]
    #[schema(value_type = Option<String>)]
    module: Option<&'a RawValue>,
    /// The module's whole configuration.
    #[serde(borrow, default)]
    #[schema(value_type = Option<BTreeMap<String, String>>)]
    config: Option<&'a RawValue>,
    /// The start position: `earliest`, `latest`, `offset:N` or `time:T`, as in a deployment.
    #[serde(borrow, default)]
    #[schema(value_type = Option<String>, pattern = "^(earliest|latest|offset:[0-9]+|time:.+)$")]
    from: Option<&'a RawValue>,
}

impl ShadowSpec<'_> {
    fn apply(&self, mut deployment: Deployment) -> Result<Deployment, Problem> {
        if let Some(module) = optional::<String>("module", self.module)? {
            deployment.module = Some(parsed("module", module.parse())?);
        }
        if self.config.is_some() {
            deployment.config = config(self.config)?;
        }
        if let Some(from) = optional::<String>("from", self.from)? {
            deployment.from = parsed("from", from.parse())?;
        }
        Ok(deployment)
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
    params(("name" = String, Path, description = "The processor's name")),
    request_body = ShadowSpec<'_>,
    responses(
        (status = 200, description = "The shadow was replaced or is unchanged", body = Processor),
        (status = 201, description = "The shadow was created", body = Processor),
        (status = "default", description = "The request failed", body = Document, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn deploy(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<(StatusCode, Json<Processor>), Problem> {
    let spec: ShadowSpec<'_> = body.parse()?;
    let mut writer = Writer::begin(&gateway, &context).await?;
    let primary = find_primary(&gateway, &name)?;
    let wanted = Shadow::new(&name, spec.apply(Deployment::clone(&primary))?)?;
    let current = Shadow::of(&gateway, &name);
    if current.as_ref().is_none_or(|it| !it.is_like(&wanted)) {
        wanted.check_names(&writer, current.as_ref()).await?;
        check(&gateway, &wanted.name, &wanted.deployment).await?;
        match &current {
            Some(current) => current.remove(&mut writer).await?,
            None => check_room(&gateway)?,
        }
        wanted.create(&mut writer, &primary).await?;
    }
    let status = current.map_or(StatusCode::CREATED, |_| StatusCode::OK);
    let shown = Processor::show(&gateway, &wanted.name, &wanted.deployment);
    Ok((status, Json(shown)))
}

/// Describe a processor's shadow
#[utoipa::path(
    get,
    path = "/api/v1/processors/{name}/shadow",
    tag = "processors",
    operation_id = "describe_shadow",
    params(("name" = String, Path, description = "The processor's name")),
    responses(
        (status = 200, description = "The shadow", body = Processor),
        (status = "default", description = "The request failed", body = Document, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    NamedProcessor(name): NamedProcessor,
) -> Result<Json<Processor>, Problem> {
    let shadow = find(&gateway, &name)?;
    Ok(Json(Processor::show(&gateway, &shadow.name, &shadow.deployment)))
}

/// Delete a processor's shadow
///
/// Also deletes the shadow's state, results and dead letters.
#[utoipa::path(
    delete,
    path = "/api/v1/processors/{name}/shadow",
    tag = "processors",
    operation_id = "delete_shadow",
    params(("name" = String, Path, description = "The processor's name")),
    responses(
        (status = 204, description = "The shadow was deleted"),
        (status = "default", description = "The request failed", body = Document, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn delete(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
) -> Result<StatusCode, Problem> {
    let mut writer = Writer::begin(&gateway, &context).await?;
    find(&gateway, &name)?.remove(&mut writer).await?;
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
    params(("name" = String, Path, description = "The processor's name")),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses(
        (status = 200, description = "The processor was upgraded", body = Processor),
        (status = "default", description = "The request failed", body = Document, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn promote(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<Json<Processor>, Problem> {
    expect_nothing(&body)?;
    let mut writer = Writer::begin(&gateway, &context).await?;
    let (current, shadow) = (find_primary(&gateway, &name)?, find(&gateway, &name)?);
    let wanted = Deployment {
        module: shadow.deployment.module,
        config: shadow.deployment.config.clone(),
        ..Deployment::clone(&current)
    };
    let next = after(wanted, &current);
    if next != *current {
        check(&gateway, &name, &next).await?;
        writer.write_processor(&name, Some(&next)).await?;
    }
    shadow.remove(&mut writer).await?;
    Ok(Json(Processor::show(&gateway, &name, &next)))
}

pub(super) fn find(gateway: &Gateway, name: &ProcessorName) -> Result<Shadow, Problem> {
    find_primary(gateway, name)?;
    Shadow::of(gateway, name).ok_or_else(|| {
        let detail = format!("processor {name} has no shadow");
        Problem::new(StatusCode::NOT_FOUND, "no_shadow", detail)
    })
}
