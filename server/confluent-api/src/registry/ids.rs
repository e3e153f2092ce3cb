//! The routes that find a schema by its id or its GUID. A known one is served from memory, even while `_schemas` has no leader.

use std::collections::BTreeSet;

use axum::response::Response;
use gateway::problem::Problem;
use schemas::SchemaKey;
use schemas::store::{Code, Deleted, Version, context_of};
use serde::Serialize;
use utoipa::ToSchema;

use super::documents::RegisteredSchema;
use super::{Call, answer};

/// Without a `limit`, one answer could hold the whole registry several times over.
const LISTED_BYTES_MAX: usize = 64 << 20;

#[derive(Serialize, ToSchema)]
pub(crate) struct SubjectVersion {
    subject: String,
    version: i32,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
pub(crate) struct ContextId {
    context: String,
    id: i32,
}

/// Read a schema by its id
#[utoipa::path(
    get,
    path = "/schemas/ids/{id}",
    tag = "schemas",
    operation_id = "read_schema",
    params(("subject" = Option<String>, Query), ("format" = Option<String>, Query)),
    responses((status = 200, description = "The schema", body = RegisteredSchema))
)]
pub(crate) async fn read(call: Call) -> Result<Response, Problem> {
    Ok(answer(
        RegisteredSchema::formatted(&call, &named_schema(&call).await?).await?,
    ))
}

/// Read a schema by its GUID
#[utoipa::path(
    get,
    path = "/schemas/guids/{guid}",
    tag = "schemas",
    operation_id = "read_schema_by_guid",
    params(("format" = Option<String>, Query)),
    responses((status = 200, description = "The schema", body = RegisteredSchema))
)]
pub(crate) async fn read_by_guid(call: Call) -> Result<Response, Problem> {
    read(call).await
}

/// Read only the text of a schema
#[utoipa::path(
    get,
    path = "/schemas/ids/{id}/schema",
    tag = "schemas",
    operation_id = "read_schema_text",
    params(("subject" = Option<String>, Query), ("format" = Option<String>, Query)),
    responses((status = 200, description = "The schema's text", body = String, content_type = "application/vnd.schemaregistry.v1+json"))
)]
pub(crate) async fn read_text(call: Call) -> Result<Response, Problem> {
    Ok(super::subjects::text(
        RegisteredSchema::formatted(&call, &named_schema(&call).await?).await?,
    ))
}

/// List the subjects that have a schema
#[utoipa::path(
    get,
    path = "/schemas/ids/{id}/subjects",
    tag = "schemas",
    operation_id = "list_subjects_of_schema",
    params(("subject" = Option<String>, Query), ("deleted" = Option<bool>, Query), ("offset" = Option<i32>, Query), ("limit" = Option<i32>, Query)),
    responses((status = 200, description = "Their names", body = Vec<String>))
)]
pub(crate) async fn subjects(call: Call) -> Result<Response, Problem> {
    let holders = holders(&call, call.deleted()).await?;
    Ok(answer(
        call.page(BTreeSet::from_iter(holders.iter().map(|it| &*it.subject))),
    ))
}

/// List the versions that have a schema
#[utoipa::path(
    get,
    path = "/schemas/ids/{id}/versions",
    tag = "schemas",
    operation_id = "list_versions_of_schema",
    params(("subject" = Option<String>, Query), ("deleted" = Option<bool>, Query), ("offset" = Option<i32>, Query), ("limit" = Option<i32>, Query)),
    responses((status = 200, description = "The versions", body = Vec<SubjectVersion>))
)]
pub(crate) async fn versions(call: Call) -> Result<Response, Problem> {
    let holders = holders(&call, call.deleted()).await?.into_iter();
    Ok(answer(call.page(holders.map(|it| SubjectVersion {
        subject: it.subject.to_string(),
        version: it.number,
    }))))
}

/// List the ids that a schema has in each context
#[utoipa::path(
    get,
    path = "/schemas/guids/{guid}/ids",
    tag = "schemas",
    operation_id = "list_ids_of_schema",
    responses((status = 200, description = "The ids", body = Vec<ContextId>))
)]
pub(crate) async fn of_guid(call: Call) -> Result<Response, Problem> {
    let holders = holders(&call, Deleted::Included).await?.into_iter();
    Ok(answer(BTreeSet::from_iter(holders.map(|it| ContextId {
        context: context_of(&it.subject).to_owned(),
        id: it.id,
    }))))
}

/// List schemas
#[utoipa::path(
    get,
    path = "/schemas",
    tag = "schemas",
    operation_id = "list_schemas",
    params(("subjectPrefix" = Option<String>, Query), ("deleted" = Option<bool>, Query), ("latestOnly" = Option<bool>, Query), ("offset" = Option<i32>, Query), ("limit" = Option<i32>, Query)),
    responses((status = 200, description = "The versions, by subject", body = Vec<RegisteredSchema>))
)]
pub(crate) async fn list(call: Call) -> Result<Response, Problem> {
    let page = {
        let (store, prefix, deleted) = (call.registry().current().await?, call.prefix(), call.deleted());
        let subjects = store
            .subjects(&prefix, deleted)
            .filter(|it| call.user.sees(&it.subject));
        let versions = subjects.flat_map(|latest| match call.flag("latestOnly") {
            true => vec![latest],
            false => store.versions(&latest.subject, deleted).unwrap_or_default(),
        });
        call.page(versions.cloned())
    };
    if page.iter().map(|it| it.content.text.len()).sum::<usize>() > LISTED_BYTES_MAX {
        let reason = format!(
            "these schemas have more than {} MiB; read them in pages, with `offset` and `limit`",
            LISTED_BYTES_MAX >> 20
        );
        return Err(Code::TooLarge.because(reason).into());
    }
    Ok(tokio::task::spawn_blocking(move || answer(Vec::from_iter(page.iter().map(RegisteredSchema::of)))).await?)
}

/// List the formats of schemas
#[utoipa::path(
    get,
    path = "/schemas/types",
    tag = "schemas",
    operation_id = "list_schema_types",
    responses((status = 200, description = "Their names", body = Vec<String>))
)]
pub(crate) async fn types() -> Response {
    answer(["JSON", "PROTOBUF", "AVRO"])
}

fn key(call: &Call) -> Result<SchemaKey, Problem> {
    let key = match call.path.get("guid") {
        Some(guid) => guid.parse().map(SchemaKey::Guid),
        None => call.named("id").parse().map(SchemaKey::Id),
    };
    Ok(key.map_err(|_| Code::UnknownSchema.because("the path has no valid id"))?)
}

async fn named_schema(call: &Call) -> Result<Version, Problem> {
    let (key, subject) = (key(call)?, call.qualify(call.parameter("subject").unwrap_or_default()));
    let known = call
        .registry()
        .known()
        .and_then(|store| call.user.find_settled(&store, key, &subject).cloned());
    match known {
        Some(version) => Ok(version),
        None => call
            .user
            .find(&*Box::pin(call.registry().current()).await?, key, &subject)
            .cloned(),
    }
}

/// Those that the caller may see.
async fn holders(call: &Call, deleted: Deleted) -> Result<Vec<Version>, Problem> {
    let (key, subject) = (key(call)?, call.qualify(call.parameter("subject").unwrap_or_default()));
    let store = call.registry().current().await?;
    call.user.find(&store, key, &subject)?;
    let shown = store
        .holders(key, &subject)
        .filter(|it| deleted.shows(it) && store.is_needed_by(it, |it| call.user.sees(it)));
    let mut holders = Vec::from_iter(shown.cloned());
    holders.sort_by_key(|it| (it.subject.clone(), it.number));
    Ok(holders)
}
