//! `GET`, `PUT` and `DELETE /api/v1/topics/{topic}/plugins`: a topic's serdes, partitioner and validator.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use deployment::TopicPlugins;
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::fields::{config, optional, parsed, shown_config};
use gateway::problem::{Document, Problem};
use gateway::routes::parameters::{Caller, NamedTopic};
use model::TopicId;
use plugin::Digest;
use processors::coders::Role;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::processors::status_of;

/// The plugins to bind to a topic, each identified by its module's SHA-256. At least one is required.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BindTopicPlugins<'a> {
    /// The serde for keys that are written or read as JSON.
    #[serde(borrow)]
    #[schema(value_type = Option<String>)]
    key_serde: Option<&'a RawValue>,
    /// The serde for values that are written or read as JSON.
    #[schema(value_type = Option<String>)]
    value_serde: Option<&'a RawValue>,
    /// The partitioner for records without an explicit partition.
    #[schema(value_type = Option<String>)]
    partitioner: Option<&'a RawValue>,
    /// The validator for the records of all producers, including Kafka clients and processors.
    #[schema(value_type = Option<String>)]
    validator: Option<&'a RawValue>,
    /// Configuration shared by all of the topic's plugins.
    #[schema(value_type = Option<BTreeMap<String, String>>)]
    config: Option<&'a RawValue>,
}

/// The plugins bound to a topic. A plugin that is not set is omitted.
#[derive(Serialize, ToSchema)]
#[schema(as = TopicPlugins)]
pub(crate) struct BoundTopicPlugins {
    #[serde(skip_serializing_if = "Option::is_none")]
    key_serde: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_serde: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    partitioner: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    validator: Option<String>,
    /// The configuration, without secret parameters.
    config: BTreeMap<String, String>,
}

impl BindTopicPlugins<'_> {
    fn read(&self, topic: TopicId) -> Result<TopicPlugins, Problem> {
        let digest = |name, written| {
            let text: Option<String> = optional(name, written)?;
            text.map(|text| parsed(name, text.parse::<Digest>())).transpose()
        };
        let plugins = TopicPlugins {
            topic_id: Some(topic),
            key_serde: digest("key_serde", self.key_serde)?,
            value_serde: digest("value_serde", self.value_serde)?,
            partitioner: digest("partitioner", self.partitioner)?,
            validator: digest("validator", self.validator)?,
            config: config(self.config)?,
        };
        if Role::all_of(&plugins).is_empty() {
            let reason =
                "set this field, `value_serde`, `partitioner` or `validator`; use DELETE to unbind all plugins";
            return Err(Problem::field("key_serde", reason));
        }
        Ok(plugins)
    }
}

impl BoundTopicPlugins {
    fn show(gateway: &Gateway, plugins: &TopicPlugins) -> Self {
        let modules: Vec<_> = Role::all_of(plugins)
            .iter()
            .map(|(_, digest)| gateway.plugins.module(digest))
            .collect();
        let text = |digest: &Option<Digest>| digest.map(|digest| digest.to_string());
        BoundTopicPlugins {
            key_serde: text(&plugins.key_serde),
            value_serde: text(&plugins.value_serde),
            partitioner: text(&plugins.partitioner),
            validator: text(&plugins.validator),
            config: shown_config(&plugins.config, modules),
        }
    }
}

/// Get a topic's plugins
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/plugins",
    tag = "modules",
    operation_id = "describe_topic_plugins",
    responses((status = 200, description = "The plugins", body = BoundTopicPlugins))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
) -> Result<Json<BoundTopicPlugins>, Problem> {
    let bound = match gateway.plugins.topic_plugins(&topic) {
        Some(bound) => bound,
        None => {
            gateway.client.describe_topic(&context, &topic).await?;
            TopicPlugins::default().into()
        }
    };
    Ok(Json(BoundTopicPlugins::show(&gateway, &bound)))
}

/// Bind plugins to a topic
///
/// Replaces any previous binding. The validator judges the new records of all producers. The other plugins apply to
/// records written and read over HTTP, including reads of existing records.
#[utoipa::path(
    put,
    path = "/api/v1/topics/{topic}/plugins",
    tag = "modules",
    operation_id = "bind_topic_plugins",
    request_body = BindTopicPlugins<'_>,
    responses(
        (status = 200, description = "The binding was replaced or is unchanged", body = BoundTopicPlugins),
        (status = 201, description = "The plugins were bound", body = BoundTopicPlugins),
        (status = 422, description = "The binding is invalid; see `field`", body = Document),
    )
)]
pub(crate) async fn bind(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    body: SmallBody,
) -> Result<(StatusCode, Json<BoundTopicPlugins>), Problem> {
    let wanted = body.parse::<BindTopicPlugins<'_>>()?;
    let described = gateway.client.describe_topic(&context, &topic).await?;
    let wanted = wanted.read(described.id)?;
    let stored = gateway.plugins.bind(&topic, &wanted).await?;
    Ok((status_of(stored), Json(BoundTopicPlugins::show(&gateway, &wanted))))
}

/// Unbind a topic's plugins
#[utoipa::path(
    delete,
    path = "/api/v1/topics/{topic}/plugins",
    tag = "modules",
    operation_id = "unbind_topic_plugins",
    responses(
        (status = 204, description = "The plugins were unbound"),
        (status = 404, description = "The topic has no plugins", body = Document),
        (status = 422, description = "The state of a reader depends on the key serde", body = Document),
    )
)]
pub(crate) async fn unbind(
    State(gateway): State<Gateway>,
    NamedTopic(topic): NamedTopic,
) -> Result<StatusCode, Problem> {
    gateway.plugins.unbind(&topic).await?;
    Ok(StatusCode::NO_CONTENT)
}
