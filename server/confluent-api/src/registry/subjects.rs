//! The routes for subjects, their versions and compatibility.

use axum::response::{IntoResponse, Response};
use gateway::problem::Problem;
use gateway::rest_proxy_errors::REGISTRY_JSON;
use schemas::store::{Code, Deleted, Version, Which};
use security::Operation::{Delete, Describe, Write};
use serde::Serialize;
use utoipa::ToSchema;

use super::documents::{NewSchema, RegisteredSchema};
use super::{Body, Call, answer};

#[derive(Serialize, ToSchema)]
pub(crate) struct Compatibility {
    is_compatible: bool,
    /// The reasons, with `verbose=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<Vec<String>>,
}

/// List the names of subjects
#[utoipa::path(
    get,
    path = "/subjects",
    tag = "schemas",
    operation_id = "list_subject_names",
    params(("subjectPrefix" = Option<String>, Query), ("deleted" = Option<bool>, Query), ("deletedOnly" = Option<bool>, Query), ("offset" = Option<i32>, Query), ("limit" = Option<i32>, Query)),
    responses((status = 200, description = "The names, sorted", body = Vec<String>))
)]
pub(crate) async fn list(call: Call) -> Result<Response, Problem> {
    let (store, prefix) = (call.registry().current().await?, call.prefix());
    let names = store.subjects(&prefix, call.deleted()).map(|it| &*it.subject);
    Ok(answer(call.page(names.filter(|it| call.user.sees(it)))))
}

/// List the versions of a subject
#[utoipa::path(
    get,
    path = "/subjects/{subject}/versions",
    tag = "schemas",
    operation_id = "list_schema_versions",
    params(("deleted" = Option<bool>, Query), ("deletedOnly" = Option<bool>, Query), ("offset" = Option<i32>, Query), ("limit" = Option<i32>, Query)),
    responses((status = 200, description = "The version numbers", body = Vec<i32>))
)]
pub(crate) async fn versions(call: Call) -> Result<Response, Problem> {
    let subject = call.subject(Some(Describe)).await?;
    let store = call.registry().store();
    Ok(answer(call.page(
        store.versions(&subject, call.deleted())?.iter().map(|it| it.number),
    )))
}

/// Register a schema
///
/// If the subject has the schema already, that version is returned. An incompatible schema gets 409, with each reason and its fix.
#[utoipa::path(
    post,
    path = "/subjects/{subject}/versions",
    tag = "schemas",
    operation_id = "register_schema",
    params(("normalize" = Option<bool>, Query)),
    request_body = NewSchema,
    responses((status = 200, description = "The version", body = RegisteredSchema))
)]
pub(crate) async fn register(call: Call, body: Body) -> Result<Response, Problem> {
    let subject = call.subject_of_candidate(Write).await?;
    let candidate = call.candidate(&subject, &body).await?;
    let version = call.registry().register(subject, candidate).await?;
    Ok(answer(RegisteredSchema::registered(&version)))
}

/// Find the version of a subject that has a schema
#[utoipa::path(
    post,
    path = "/subjects/{subject}",
    tag = "schemas",
    operation_id = "look_up_schema",
    params(("normalize" = Option<bool>, Query), ("deleted" = Option<bool>, Query), ("format" = Option<String>, Query)),
    request_body = NewSchema,
    responses((status = 200, description = "The version", body = RegisteredSchema))
)]
pub(crate) async fn look_up(call: Call, body: Body) -> Result<Response, Problem> {
    let (subject, deleted) = (call.subject(None).await?, call.deleted());
    let is_needed = {
        let store = call.registry().store();
        let versions = store.versions(&subject, Deleted::Included).unwrap_or_default();
        versions
            .iter()
            .any(|version| store.is_needed_by(version, |it| call.user.sees(it)))
    };
    if !is_needed {
        call.user.check(Describe, &subject)?;
    }
    let candidate = call.candidate(&subject, &body).await?;
    let version = call
        .registry()
        .examine(move |store| store.look_up(&subject, &candidate, deleted).cloned())
        .await?;
    call.user.check_version(&call.registry().store(), &version)?;
    Ok(answer(RegisteredSchema::formatted(&call, &version).await?))
}

/// Read a version of a subject
#[utoipa::path(
    get,
    path = "/subjects/{subject}/versions/{version}",
    tag = "schemas",
    operation_id = "read_schema_version",
    params(("deleted" = Option<bool>, Query), ("format" = Option<String>, Query)),
    responses((status = 200, description = "The version", body = RegisteredSchema))
)]
pub(crate) async fn read(call: Call) -> Result<Response, Problem> {
    Ok(answer(
        RegisteredSchema::formatted(&call, &named_version(&call).await?).await?,
    ))
}

/// Read only the text of a version
#[utoipa::path(
    get,
    path = "/subjects/{subject}/versions/{version}/schema",
    tag = "schemas",
    operation_id = "read_schema_version_text",
    params(("deleted" = Option<bool>, Query), ("format" = Option<String>, Query)),
    responses((status = 200, description = "The schema's text", body = String, content_type = "application/vnd.schemaregistry.v1+json"))
)]
pub(crate) async fn read_text(call: Call) -> Result<Response, Problem> {
    Ok(text(
        RegisteredSchema::formatted(&call, &named_version(&call).await?).await?,
    ))
}

/// Find the latest version with these properties in its metadata
#[utoipa::path(
    get,
    path = "/subjects/{subject}/metadata",
    tag = "schemas",
    operation_id = "find_schema_by_metadata",
    params(("key" = Option<String>, Query), ("value" = Option<String>, Query), ("deleted" = Option<bool>, Query), ("format" = Option<String>, Query)),
    responses((status = 200, description = "The version", body = RegisteredSchema))
)]
pub(crate) async fn find_by_metadata(call: Call) -> Result<Response, Problem> {
    let subject = call.subject(Some(Describe)).await?;
    let all = |name| call.query.iter().filter(move |it| it.0 == name).map(|it| &it.1);
    let matches = |it: &&Version| {
        all("key")
            .zip(all("value"))
            .all(|(key, value)| it.content.property(key) == Some(value))
    };
    let found = call
        .registry()
        .store()
        .versions(&subject, call.deleted())?
        .into_iter()
        .rfind(matches)
        .cloned();
    let version = found
        .ok_or_else(|| Code::UnknownSchema.because(format!("no version of subject {subject} has these properties")))?;
    Ok(answer(RegisteredSchema::formatted(&call, &version).await?))
}

/// List the schemas that reference a version
#[utoipa::path(
    get,
    path = "/subjects/{subject}/versions/{version}/referencedby",
    tag = "schemas",
    operation_id = "list_schema_referrers",
    params(("offset" = Option<i32>, Query), ("limit" = Option<i32>, Query)),
    responses((status = 200, description = "Their ids", body = Vec<i32>))
)]
pub(crate) async fn referrers(call: Call) -> Result<Response, Problem> {
    let subject = call.subject(Some(Describe)).await?;
    let store = call.registry().store();
    let referrers = store.referrers(store.version(&subject, call.named("version").parse()?, Deleted::Included)?);
    let ids = std::collections::BTreeSet::from_iter(referrers.filter(|it| !it.is_deleted).map(|it| it.id));
    Ok(answer(call.page(ids)))
}

/// Delete a subject
///
/// The ids of its schemas still resolve, so records can be read. A second request with `permanent=true` removes them.
#[utoipa::path(
    delete,
    path = "/subjects/{subject}",
    tag = "schemas",
    operation_id = "delete_subject",
    params(("permanent" = Option<bool>, Query)),
    responses((status = 200, description = "The deleted versions", body = Vec<i32>))
)]
pub(crate) async fn delete(call: Call) -> Result<Response, Problem> {
    let (subject, is_permanent) = (call.subject(Some(Delete)).await?, call.flag("permanent"));
    Ok(answer(
        call.registry()
            .change(move |store| store.delete_subject(&subject, is_permanent))
            .await?,
    ))
}

/// Delete a version
///
/// Its id still resolves, so records can be read. A second request with `permanent=true` removes it.
#[utoipa::path(
    delete,
    path = "/subjects/{subject}/versions/{version}",
    tag = "schemas",
    operation_id = "delete_schema_version",
    params(("permanent" = Option<bool>, Query)),
    responses((status = 200, description = "The deleted version", body = i32))
)]
pub(crate) async fn delete_version(call: Call) -> Result<Response, Problem> {
    let (subject, which, is_permanent) = (
        call.subject(Some(Delete)).await?,
        call.named("version").parse()?,
        call.flag("permanent"),
    );
    Ok(answer(
        call.registry()
            .change(move |store| store.delete_version(&subject, which, is_permanent))
            .await?,
    ))
}

/// Check a schema against the versions that its subject's level names
#[utoipa::path(
    post,
    path = "/compatibility/subjects/{subject}/versions",
    tag = "schemas",
    operation_id = "check_compatibility",
    params(("verbose" = Option<bool>, Query), ("normalize" = Option<bool>, Query)),
    request_body = NewSchema,
    responses((status = 200, description = "The verdict", body = Compatibility))
)]
pub(crate) async fn check(call: Call, body: Body) -> Result<Response, Problem> {
    verdict(&call, &body, None).await
}

/// Check a schema against one version
#[utoipa::path(
    post,
    path = "/compatibility/subjects/{subject}/versions/{version}",
    tag = "schemas",
    operation_id = "check_compatibility_with_version",
    params(("verbose" = Option<bool>, Query), ("normalize" = Option<bool>, Query)),
    request_body = NewSchema,
    responses((status = 200, description = "The verdict", body = Compatibility))
)]
pub(crate) async fn check_against(call: Call, body: Body) -> Result<Response, Problem> {
    verdict(&call, &body, Some(call.named("version").parse()?)).await
}

async fn verdict(call: &Call, body: &Body, against: Option<Which>) -> Result<Response, Problem> {
    let subject = call.subject(Some(Describe)).await?;
    let candidate = call.candidate(&subject, body).await?;
    let reasons = call
        .registry()
        .examine(move |store| store.check(&subject, &candidate, against))
        .await?
        .incompatible;
    let messages = call
        .flag("verbose")
        .then(|| reasons.iter().map(ToString::to_string).collect());
    Ok(answer(Compatibility {
        is_compatible: reasons.is_empty(),
        messages,
    }))
}

async fn named_version(call: &Call) -> Result<Version, Problem> {
    let (subject, which) = (call.subject(None).await?, call.named("version").parse()?);
    let store = call.registry().store();
    match store.version(&subject, which, call.deleted()) {
        Ok(version) => call.user.check_version(&store, version).map(|()| version.clone()),
        Err(error) => call.user.check(Describe, &subject).and(Err(error.into())),
    }
}

pub(super) fn text(shown: RegisteredSchema) -> Response {
    ([(axum::http::header::CONTENT_TYPE, REGISTRY_JSON)], shown.schema).into_response()
}
