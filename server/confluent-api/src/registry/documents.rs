//! The JSON of a schema in the registry's API.

use gateway::problem::Problem;
use gateway::schema_reading::parsed;
use schemas::store::{Content, Version};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::Call;

/// A schema, and where it is registered.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RegisteredSchema {
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    version: i32,
    id: i32,
    guid: String,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    schema_type: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    references: Vec<SchemaReference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<Value>,
    pub(super) schema: String,
    /// When the version was written, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    ts: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<bool>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct SchemaReference {
    /// What the schema calls it: the full name of an Avro type, a Protobuf import, or a `$ref`.
    name: String,
    subject: String,
    /// In a request, -1 is the latest version.
    version: i32,
}

/// A schema to register, look up or check.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[allow(dead_code, reason = "it only describes `Candidate` in the OpenAPI document")]
pub(crate) struct NewSchema {
    /// The schema's text. For Protobuf, it can also be a file descriptor in base64.
    schema: String,
    /// `AVRO` (the default), `PROTOBUF` or `JSON`.
    schema_type: Option<String>,
    references: Option<Vec<SchemaReference>>,
    /// `tags`, `properties` and `sensitive`. Without it, a new version keeps that of the previous one.
    metadata: Option<Value>,
    /// It is stored for the clients, and not executed.
    rule_set: Option<Value>,
    /// Only in the mode `IMPORT`.
    id: Option<i32>,
    /// The next version or -1. In the mode `IMPORT`, any version.
    version: Option<i32>,
}

impl RegisteredSchema {
    pub(super) fn of(version: &Version) -> Self {
        RegisteredSchema {
            subject: Some(version.subject.to_string()),
            ts: Some(version.timestamp_ms),
            deleted: Some(version.is_deleted),
            ..Self::registered(version)
        }
    }

    /// The answer to a registration.
    pub(super) fn registered(version: &Version) -> Self {
        let Content {
            format,
            text,
            references,
            metadata,
            rule_set,
            guid,
        } = &*version.content;
        let references = references.iter().cloned();
        RegisteredSchema {
            subject: None,
            version: version.number,
            id: version.id,
            guid: guid.to_string(),
            schema_type: format.name(),
            references: references
                .map(|it| SchemaReference {
                    name: it.name,
                    subject: it.subject,
                    version: it.version,
                })
                .collect(),
            metadata: metadata.as_ref().map(|it| json!(it)),
            rule_set: rule_set.as_deref().cloned(),
            schema: text.clone(),
            ts: None,
            deleted: None,
        }
    }

    /// With the text in the request's `format`. One that does not apply to the schema is ignored.
    pub(super) async fn formatted(call: &Call, version: &Version) -> Result<Self, Problem> {
        let mut shown = RegisteredSchema::of(version);
        let convert = match (call.parameter("format"), version.content.format) {
            (Some("serialized"), schemas::Format::Protobuf) => schemas::Schema::serialized,
            (Some("resolved"), schemas::Format::Avro) => schemas::Schema::resolved_text,
            _ => return Ok(shown),
        };
        let source = call.registry().store().source(version);
        let schema = Box::pin(parsed(source)).await?;
        shown.schema = tokio::task::spawn_blocking(move || convert(&schema))
            .await?
            .unwrap_or(shown.schema);
        Ok(shown)
    }
}
