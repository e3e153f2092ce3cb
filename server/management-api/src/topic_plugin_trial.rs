//! `POST /api/v1/topics/{topic}/plugins/test`: tries serdes, a partitioner and a validator. It binds and stores nothing.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use gateway::Gateway;
use gateway::bodies::{JsonBody, at_most};
use gateway::fields::{config, parsed};
use gateway::problem::{Document, Problem};
use gateway::routes::parameters::{Caller, NamedTopic};
use model::{Offset, PartitionIndex};
use pipeline::trial::preview::RECORDS_MAX;
use plugin::Digest;
use plugin::script::Mistake;
use processors::binding_trials::{BindingDraft, DraftPlugin, TriedPart, TriedRecord};
use processors::coders::Role;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::pipelines::preview::{PreviewInput, REQUEST_BYTES_MAX, await_turn};
use crate::processor_trial::TestLogLine;

/// The plugins to try. Those that the topic has now take no part.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicPluginTestRequest {
    key_serde: Option<PluginChoice>,
    value_serde: Option<PluginChoice>,
    partitioner: Option<PluginChoice>,
    validator: Option<PluginChoice>,
    /// Configuration shared by the plugins. The stored one is not used.
    #[schema(value_type = Option<BTreeMap<String, String>>)]
    config: Option<Box<RawValue>>,
    /// Each is treated as a write. A key or value with a serde is JSON text. Without any, the latest 20 stored records are read.
    #[serde(default, deserialize_with = "at_most::<_, _, RECORDS_MAX>")]
    #[schema(max_items = 1000)]
    records: Vec<PreviewInput>,
}

/// A plugin, with exactly one of these fields.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PluginChoice {
    /// The SHA-256 of an uploaded module.
    module: Option<String>,
    /// The text of a JavaScript file. It needs the right to upload modules.
    code: Option<String>,
}

/// What the plugins would do with some records.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicPluginTest {
    /// If there are any, `records` is empty.
    errors: Vec<TopicPluginError>,
    records: Vec<TestedRecord>,
    /// The last 200 lines that the plugins have printed.
    logs: Vec<TestLogLine>,
}

/// Why a plugin does not load or start.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicPluginError {
    /// The plugin's field in the request.
    role: &'static str,
    /// The line in the script, from 1.
    #[schema(required)]
    line: Option<usize>,
    #[schema(required)]
    column: Option<usize>,
    message: String,
}

/// A record after the plugins. One that cannot be encoded reaches neither the partitioner nor the validator.
#[derive(Serialize, ToSchema)]
pub(crate) struct TestedRecord {
    /// Where the record is stored. Null for a record of the request.
    #[schema(required)]
    partition: Option<i32>,
    #[schema(required)]
    offset: Option<i64>,
    #[schema(required)]
    key: Option<TestedPart>,
    #[schema(required)]
    value: Option<TestedPart>,
    /// Null if no partitioner has made a choice.
    #[schema(required)]
    chosen_partition: Option<i32>,
    #[schema(required)]
    partitioner_error: Option<String>,
    /// Why the validator has not accepted the record.
    #[schema(required)]
    rejection: Option<String>,
}

/// A key or a value that is not null.
#[derive(Serialize, ToSchema)]
pub(crate) struct TestedPart {
    /// The stored bytes in base64. Null if encoding has failed.
    #[schema(required)]
    stored: Option<String>,
    /// The JSON text that the serde makes of them. Null without a serde.
    #[schema(required)]
    decoded: Option<String>,
    #[schema(required)]
    error: Option<String>,
}

/// Test plugins on a topic
///
/// Encodes the given records, or reads the latest stored ones. It then decodes, partitions and validates each. Nothing is bound or
/// stored. A plugin with mistakes is answered with 200 too. A node runs one test at a time. After 10 seconds or 16 MiB of output, each
/// remaining step has an error that begins with `not tested`.
#[utoipa::path(
    post,
    path = "/api/v1/topics/{topic}/plugins/test",
    tag = "modules",
    operation_id = "test_topic_plugins",
    request_body = TopicPluginTestRequest,
    responses(
        (status = 200, description = "The mistakes, or the records", body = TopicPluginTest),
        (status = 422, description = "The request is invalid; see `field`", body = Document),
    )
)]
pub(crate) async fn test(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    body: JsonBody<REQUEST_BYTES_MAX>,
) -> Result<Json<TopicPluginTest>, Problem> {
    let draft = body.parse::<TopicPluginTestRequest>()?.read()?;

    let turn = await_turn(&gateway).await?;
    let trial = gateway.plugins.try_binding(&context, &topic, draft, turn).await?;

    let errors = trial
        .errors
        .iter()
        .map(|(role, error)| TopicPluginError::show(*role, &error.to_string()));
    Ok(Json(TopicPluginTest {
        errors: errors.collect(),
        records: trial.records.into_iter().map(TestedRecord::show).collect(),
        logs: trial.logs.into_iter().map(TestLogLine::show).collect(),
    }))
}

impl TopicPluginTestRequest {
    fn read(self) -> Result<BindingDraft, Problem> {
        let mut plugins = BTreeMap::new();
        for (role, choice) in [
            (Role::KeySerde, self.key_serde),
            (Role::ValueSerde, self.value_serde),
            (Role::Partitioner, self.partitioner),
            (Role::Validator, self.validator),
        ] {
            if let Some(choice) = choice {
                plugins.insert(role, choice.read(role.name())?);
            }
        }

        Ok(BindingDraft {
            plugins,
            config: config(self.config.as_deref())?,
            records: PreviewInput::read_all(self.records)?,
        })
    }
}

impl PluginChoice {
    fn read(self, field: &str) -> Result<DraftPlugin, Problem> {
        match (self.module, self.code) {
            (Some(digest), None) => parsed(field, digest.parse::<Digest>()).map(DraftPlugin::Module),
            (None, Some(code)) => Ok(DraftPlugin::Code(code)),
            _ => Err(Problem::field(field, "set either `module` or `code`")),
        }
    }
}

impl TopicPluginError {
    fn show(role: Role, reason: &str) -> Self {
        let mistake = Mistake::in_upload(reason);
        TopicPluginError {
            role: role.name(),
            line: mistake.as_ref().map(|mistake| mistake.line),
            column: mistake.as_ref().map(|mistake| mistake.column),
            message: mistake.map_or(reason, |mistake| mistake.message).to_owned(),
        }
    }
}

impl TestedRecord {
    fn show(record: TriedRecord) -> Self {
        TestedRecord {
            partition: record.partition.map(PartitionIndex::get),
            offset: record.offset.map(Offset::get),
            key: record.key.map(TestedPart::show),
            value: record.value.map(TestedPart::show),
            chosen_partition: record.chosen_partition.map(PartitionIndex::get),
            partitioner_error: record.partitioner_error.map(|error| error.to_string()),
            rejection: record.rejection.map(|error| error.to_string()),
        }
    }
}

impl TestedPart {
    fn show(part: TriedPart) -> Self {
        TestedPart {
            stored: part.stored.map(|bytes| STANDARD.encode(bytes)),
            decoded: part.decoded,
            error: part.error.map(|error| error.to_string()),
        }
    }
}
