//! What the web UI and the command line need beyond Confluent's API: an overview, reasons with their paths, and the fields of a schema.

use axum::Json;
use gateway::problem::Problem;
use gateway::routes::parameters::{Parameters, checked_limit};
use gateway::schema_reading::parsed;
use schemas::store::{Deleted, Which, topic_of};
use schemas::{Difference, Outline};
use security::Operation::Describe;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::documents::NewSchema;
use super::{Body, Call};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct SubjectFilter {
    /// Text that the name must contain, in any case.
    search: Option<String>,
    /// Also list the subjects whose versions are all soft-deleted.
    #[serde(default)]
    deleted: bool,
    offset: Option<usize>,
    #[param(minimum = 1, maximum = 10_000, default = 100)]
    limit: Option<usize>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct SubjectList {
    subjects: Vec<SubjectSummary>,
    /// The number of subjects on all pages.
    matched: usize,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct SubjectSummary {
    name: String,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    format: &'static str,
    latest_version: i32,
    /// Of the latest version.
    id: i32,
    /// The compatibility level that applies.
    level: String,
    mode: String,
    /// The topic that the name belongs to, which need not exist. Null unless it ends in `-key` or `-value`.
    #[schema(required)]
    topic: Option<String>,
    deleted: bool,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct SchemaCheck {
    compatible: bool,
    level: String,
    /// The version that has this schema already, or null.
    #[schema(required)]
    version: Option<i32>,
    reasons: Vec<SchemaDifference>,
    /// Changes that the level allows, but that can damage data.
    warnings: Vec<SchemaDifference>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct SchemaDifference {
    /// The field, such as `legs[].km`. Empty for the whole schema.
    path: String,
    reason: String,
    /// Null for a warning.
    #[schema(required)]
    fix: Option<String>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct FieldsParameters {
    /// By default, the latest.
    #[param(minimum = 1)]
    version: Option<i32>,
    /// For Protobuf, by default the file's first.
    message: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct SchemaFields {
    id: i32,
    version: i32,
    /// The full names of Protobuf's messages.
    messages: Vec<String>,
    value: SchemaField,
}

/// The shape of a value in the plain form.
#[derive(Serialize, ToSchema)]
pub(crate) struct SchemaField {
    /// Empty for the whole value.
    name: String,
    /// `object`, `string`, `integer`, `number`, `boolean`, `enum`, or `json` for anything else.
    kind: &'static str,
    /// In the schema's own words, such as `timestamp-millis`.
    type_name: String,
    required: bool,
    nullable: bool,
    /// As JSON text.
    #[serde(skip_serializing_if = "Option::is_none")]
    default: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    doc: Option<String>,
    /// Of an `enum`.
    symbols: Vec<String>,
    /// Of an `object`.
    #[schema(no_recursion)]
    fields: Vec<SchemaField>,
}

/// List subjects with their latest version and settings
#[utoipa::path(
    get,
    path = "/api/v1/subjects",
    tag = "schemas",
    operation_id = "list_subjects",
    params(SubjectFilter),
    responses((status = 200, description = "The subjects, sorted by name", body = SubjectList))
)]
pub(crate) async fn list(
    call: Call,
    Parameters(wanted): Parameters<SubjectFilter>,
) -> Result<Json<SubjectList>, Problem> {
    let (limit, search) = (
        checked_limit(wanted.limit, 100, 10_000)?,
        wanted.search.unwrap_or_default().to_lowercase(),
    );
    let store = call.registry().current().await?;
    let all = store.subjects(
        ":*:",
        if wanted.deleted {
            Deleted::Included
        } else {
            Deleted::Hidden
        },
    );
    let matched =
        Vec::from_iter(all.filter(|it| it.subject.to_lowercase().contains(&search) && call.user.sees(&it.subject)));
    let subjects = matched
        .iter()
        .skip(wanted.offset.unwrap_or(0))
        .take(limit)
        .map(|it| SubjectSummary {
            name: it.subject.to_string(),
            format: it.content.format.name(),
            latest_version: it.number,
            id: it.id,
            level: store.config(&it.subject).level().name(),
            mode: store.mode(&it.subject).name(),
            topic: Some(topic_of(&it.subject))
                .filter(|_| it.subject.ends_with("-key") || it.subject.ends_with("-value"))
                .map(str::to_owned),
            deleted: it.is_deleted,
        });
    Ok(Json(SubjectList {
        subjects: subjects.collect(),
        matched: matched.len(),
    }))
}

/// Check a new version of a subject
///
/// Nothing is registered. An invalid schema gets 422.
#[utoipa::path(
    post,
    path = "/api/v1/subjects/{subject}/check",
    tag = "schemas",
    operation_id = "check_schema",
    request_body = NewSchema,
    responses((status = 200, description = "The verdict", body = SchemaCheck))
)]
pub(crate) async fn check(call: Call, body: Body) -> Result<Json<SchemaCheck>, Problem> {
    let subject = call.subject_of_candidate(Describe).await?;
    let candidate = call.candidate(&subject, &body).await?;
    let shown = |all: Vec<Difference>| {
        let all = all
            .into_iter()
            .map(|Difference { path, reason, fix }| (path, reason, Some(fix).filter(|it| !it.is_empty())));
        all.map(|(path, reason, fix)| SchemaDifference { path, reason, fix })
            .collect()
    };
    let checked = call.registry().examine_subject(subject, move |store, subject| {
        let version = store
            .look_up(subject, &candidate, Deleted::Hidden)
            .ok()
            .map(|it| it.number);
        let found = if version.is_some() {
            Default::default()
        } else {
            store.check(subject, &candidate, None)?
        };
        Ok(SchemaCheck {
            compatible: found.incompatible.is_empty(),
            level: store.config(subject).level().name(),
            version,
            reasons: shown(found.incompatible),
            warnings: shown(found.warnings),
        })
    });
    Ok(Json(checked.await?))
}

/// Describe the fields of a subject's schema
#[utoipa::path(
    get,
    path = "/api/v1/subjects/{subject}/fields",
    tag = "schemas",
    operation_id = "describe_schema_fields",
    params(FieldsParameters),
    responses((status = 200, description = "The fields", body = SchemaFields))
)]
pub(crate) async fn fields(
    call: Call,
    Parameters(wanted): Parameters<FieldsParameters>,
) -> Result<Json<SchemaFields>, Problem> {
    let subject = call.subject(Some(Describe)).await?;
    let source = {
        let store = call.registry().store();
        store.source(store.version(
            &subject,
            wanted.version.map_or(Which::Latest, Which::Number),
            Deleted::Hidden,
        )?)
    };
    let (id, version, schema) = (source.version.id, source.version.number, parsed(source).await?);
    let outline = schema
        .outline(wanted.message.as_deref())
        .map_err(|error| Problem::field("message", error.to_string()))?;
    Ok(Json(SchemaFields {
        id,
        version,
        messages: schema.messages(),
        value: outline.into(),
    }))
}

impl From<Outline> for SchemaField {
    fn from(of: Outline) -> Self {
        SchemaField {
            name: of.name,
            kind: of.kind,
            type_name: of.type_name,
            required: of.is_required,
            nullable: of.is_nullable,
            default: of.default,
            doc: of.doc,
            symbols: of.symbols,
            fields: of.fields.into_iter().map(SchemaField::from).collect(),
        }
    }
}
