//! The routes for the configuration and the mode of subjects and contexts, and for what describes the registry itself.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::parameters::Caller;
use schemas::store::{Code, Config, Mode, is_context};
use security::Operation::AlterConfigs;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use super::{Body, Call, answer};

/// What is left out comes from the subject's context.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[allow(dead_code, reason = "it only describes `Config` in the OpenAPI document")]
pub(crate) struct SubjectConfig {
    /// In a change: `NONE`, `BACKWARD`, `FORWARD` or `FULL`, the last three also with `_TRANSITIVE`.
    compatibility: Option<String>,
    /// The same level, as a read returns it.
    compatibility_level: Option<String>,
    /// `STRICT` or `LENIENT`. The latter lets a JSON Schema gain and lose optional properties.
    compatibility_policy: Option<String>,
    /// A property of the metadata. Only versions with the same value are compared.
    compatibility_group: Option<String>,
    normalize: Option<bool>,
    /// The subject to which requests for this one go.
    alias: Option<String>,
    default_metadata: Option<Value>,
    override_metadata: Option<Value>,
    default_rule_set: Option<Value>,
    override_rule_set: Option<Value>,
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct SubjectMode {
    /// `READWRITE`, `READONLY`, `READONLY_OVERRIDE` or `IMPORT`.
    mode: String,
}

/// Read the default configuration of subjects
#[utoipa::path(
    get,
    path = "/config",
    tag = "schemas",
    operation_id = "read_registry_config",
    responses((status = 200, description = "The configuration", body = SubjectConfig))
)]
pub(crate) async fn global_config(call: Call) -> Result<Response, Problem> {
    config(call).await
}

/// Change the default configuration of subjects
#[utoipa::path(
    put,
    path = "/config",
    tag = "schemas",
    operation_id = "set_registry_config",
    request_body = SubjectConfig,
    responses((status = 200, description = "What was set", body = SubjectConfig))
)]
pub(crate) async fn set_global_config(call: Call, body: Body) -> Result<Response, Problem> {
    set_config(call, body).await
}

/// Reset the default configuration of subjects
#[utoipa::path(
    delete,
    path = "/config",
    tag = "schemas",
    operation_id = "delete_registry_config",
    responses((status = 200, description = "The configuration before", body = SubjectConfig))
)]
pub(crate) async fn delete_global_config(call: Call) -> Result<Response, Problem> {
    delete_config(call).await
}

/// Read a subject's configuration
///
/// A subject without one of its own gets 404, unless `defaultToGlobal` is set.
#[utoipa::path(
    get,
    path = "/config/{subject}",
    tag = "schemas",
    operation_id = "read_subject_config",
    params(("defaultToGlobal" = Option<bool>, Query)),
    responses((status = 200, description = "The configuration", body = SubjectConfig))
)]
pub(crate) async fn config(call: Call) -> Result<Response, Problem> {
    let (store, scope) = (call.registry().current().await?, call.scope());
    let config = store.config(&scope);
    match store.own_config(&scope) {
        _ if scope.is_empty() || call.flag("defaultToGlobal") => Ok(answer(config)),
        Some(own) => Ok(answer(Config {
            compatibility_level: config.compatibility_level,
            ..own.clone()
        })),
        None => Err(Code::NoSubjectConfig
            .because(format!("{scope} has no configuration of its own"))
            .into()),
    }
}

/// Change a subject's configuration
#[utoipa::path(
    put,
    path = "/config/{subject}",
    tag = "schemas",
    operation_id = "set_subject_config",
    request_body = SubjectConfig,
    responses((status = 200, description = "What was set", body = SubjectConfig))
)]
pub(crate) async fn set_config(call: Call, body: Body) -> Result<Response, Problem> {
    let mut given: Map<String, Value> = body.parse(Code::InvalidLevel)?;
    if ["validateFields", "validateRules"]
        .iter()
        .any(|it| given.get(*it) == Some(&Value::Bool(true)))
    {
        return Err(Code::NotPermitted
            .because("this registry supports neither `validateFields` nor `validateRules`")
            .into());
    }
    for (from, to) in [
        ("compatibility", "compatibilityLevel"),
        ("compatibilityPolicy", "compatibilityPolicy"),
    ] {
        if let Some(word) = given.remove(from).filter(|it| !it.is_null()) {
            given.insert(
                to.to_owned(),
                word.as_str().map_or(word.clone(), |it| it.to_uppercase().into()),
            );
        }
    }
    let update =
        Config::deserialize(Value::Object(given)).map_err(|error| Code::InvalidLevel.because(error.to_string()))?;
    let (scope, mut shown) = (
        call.scope(),
        json!(Config {
            compatibility_level: None,
            ..update.clone()
        }),
    );
    if let Some(level) = update.compatibility_level {
        shown["compatibility"] = level.name().into();
    }
    call.registry()
        .change(move |store| store.update_config(&scope, update.clone()))
        .await?;
    Ok(answer(shown))
}

/// Remove a subject's own configuration
#[utoipa::path(
    delete,
    path = "/config/{subject}",
    tag = "schemas",
    operation_id = "delete_subject_config",
    responses((status = 200, description = "The configuration before", body = SubjectConfig))
)]
pub(crate) async fn delete_config(call: Call) -> Result<Response, Problem> {
    let scope = call.scope();
    Ok(answer(
        call.registry().change(move |store| store.delete_config(&scope)).await?,
    ))
}

/// Read the default mode of subjects
#[utoipa::path(
    get,
    path = "/mode",
    tag = "schemas",
    operation_id = "read_registry_mode",
    responses((status = 200, description = "The mode", body = SubjectMode))
)]
pub(crate) async fn global_mode(call: Call) -> Result<Response, Problem> {
    mode(call).await
}

/// Set the default mode of subjects
#[utoipa::path(
    put,
    path = "/mode",
    tag = "schemas",
    operation_id = "set_registry_mode",
    params(("force" = Option<bool>, Query)),
    request_body = SubjectMode,
    responses((status = 200, description = "The mode", body = SubjectMode))
)]
pub(crate) async fn set_global_mode(call: Call, body: Body) -> Result<Response, Problem> {
    set_mode(call, body).await
}

/// Reset the default mode of subjects
#[utoipa::path(
    delete,
    path = "/mode",
    tag = "schemas",
    operation_id = "delete_registry_mode",
    params(("recursive" = Option<bool>, Query)),
    responses((status = 200, description = "The mode before", body = SubjectMode))
)]
pub(crate) async fn delete_global_mode(call: Call) -> Result<Response, Problem> {
    delete_mode(call).await
}

/// Read a subject's mode
///
/// A subject without one of its own gets 404, unless `defaultToGlobal` is set.
#[utoipa::path(
    get,
    path = "/mode/{subject}",
    tag = "schemas",
    operation_id = "read_subject_mode",
    params(("defaultToGlobal" = Option<bool>, Query)),
    responses((status = 200, description = "The mode", body = SubjectMode))
)]
pub(crate) async fn mode(call: Call) -> Result<Response, Problem> {
    let (store, scope) = (call.registry().current().await?, call.scope());
    let mode = if scope.is_empty() || call.flag("defaultToGlobal") {
        Some(store.mode(&scope))
    } else {
        store.own_mode(&scope)
    };
    Ok(shown(mode.ok_or_else(|| {
        Code::NoSubjectMode.because(format!("{scope} has no mode of its own"))
    })?))
}

/// Set a subject's mode
///
/// `IMPORT` needs AlterConfigs on the cluster, and a subject without versions unless `force` is set.
#[utoipa::path(
    put,
    path = "/mode/{subject}",
    tag = "schemas",
    operation_id = "set_subject_mode",
    params(("force" = Option<bool>, Query)),
    request_body = SubjectMode,
    responses((status = 200, description = "The mode", body = SubjectMode))
)]
pub(crate) async fn set_mode(call: Call, body: Body) -> Result<Response, Problem> {
    let name = body.parse::<SubjectMode>(Code::InvalidMode)?.mode.to_uppercase();
    let mode = Mode::deserialize(json!(name)).map_err(|error| Code::InvalidMode.because(error.to_string()))?;
    // An import chooses ids, which all subjects share.
    if mode == Mode::Import {
        call.user.check(AlterConfigs, "")?;
    }
    let (scope, is_forced) = (call.scope(), call.flag("force"));
    call.registry()
        .change(move |store| store.set_mode(&scope, mode, is_forced))
        .await?;
    Ok(shown(mode))
}

/// Remove a subject's own mode
#[utoipa::path(
    delete,
    path = "/mode/{subject}",
    tag = "schemas",
    operation_id = "delete_subject_mode",
    params(("recursive" = Option<bool>, Query)),
    responses((status = 200, description = "The mode before", body = SubjectMode))
)]
pub(crate) async fn delete_mode(call: Call) -> Result<Response, Problem> {
    let scope = call.scope();
    let is_recursive = call.flag("recursive") && is_context(&scope);
    Ok(shown(
        call.registry()
            .change(move |store| store.delete_mode(&scope, is_recursive))
            .await?,
    ))
}

/// List the contexts of subjects
#[utoipa::path(
    get,
    path = "/contexts",
    tag = "schemas",
    operation_id = "list_contexts",
    params(("offset" = Option<i32>, Query), ("limit" = Option<i32>, Query)),
    responses((status = 200, description = "Their names. The default one is `.`.", body = Vec<String>))
)]
pub(crate) async fn contexts(call: Call) -> Result<Response, Problem> {
    let store = call.registry().current().await?;
    Ok(answer(call.page(store.contexts())))
}

/// Delete a context that has no subjects
#[utoipa::path(
    delete,
    path = "/contexts/{context}",
    tag = "schemas",
    operation_id = "delete_context",
    responses((status = 204, description = "The context was deleted"))
)]
pub(crate) async fn delete_context(call: Call) -> Result<StatusCode, Problem> {
    let name = call.named("context").to_owned();
    call.registry().change(move |store| store.delete_context(&name)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// List the subjects that are associated with a topic
///
/// This registry has no associations. Confluent's serializers ask for them, and then use the topic's name.
#[utoipa::path(
    get,
    path = "/associations/resources/{namespace}/{resource}",
    tag = "schemas",
    operation_id = "list_associations",
    responses((status = 200, description = "An empty list", body = Vec<Value>))
)]
pub(crate) async fn associations(_checks_path: Call) -> Response {
    answer(json!([]))
}

/// Read the registry's cluster id
#[utoipa::path(
    get,
    path = "/v1/metadata/id",
    tag = "schemas",
    operation_id = "read_registry_id",
    responses((status = 200, description = "The ids of the cluster and the registry", body = Value))
)]
pub(crate) async fn server_id(State(gateway): State<Gateway>, Caller(caller): Caller) -> Result<Response, Problem> {
    let id = gateway.client.describe_cluster(&caller).await?.id;
    let clusters = json!({"kafka-cluster": id, "schema-registry-cluster": "schema-registry"});
    Ok(answer(json!({"scope": {"path": [], "clusters": clusters}})))
}

/// Read the registry's version
#[utoipa::path(
    get,
    path = "/v1/metadata/version",
    tag = "schemas",
    operation_id = "read_registry_version",
    responses((status = 200, description = "Millstream's version and commit", body = Value))
)]
pub(crate) async fn server_version(State(gateway): State<Gateway>) -> Response {
    answer(json!({"version": gateway.build.version, "commitId": gateway.build.commit}))
}

fn shown(mode: Mode) -> Response {
    answer(SubjectMode { mode: mode.name() })
}
