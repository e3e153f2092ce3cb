//! The v3 routes for the configuration of a topic, a broker or all brokers. The path's parameters select which.

use axum::Json;
use axum::http::StatusCode;
use client::admin::{CONFIG_TEXT_BYTES_MAX, ConfigChange, ConfigEntry, ConfigResource, ConfigSource};
use gateway::bodies::SmallBody;
use gateway::problem::Problem;
use model::ErrorCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::scope::{Answer, List, Resource, Scope, not_found};
use crate::rest_proxy::writing::changeable;

const TOPIC_KIND: &str = "KafkaTopicConfig";
const BROKER_KIND: &str = "KafkaBrokerConfig";

/// Clients send numbers and booleans with or without quotes.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct ConfigValue(pub(super) String);

impl TryFrom<Value> for ConfigValue {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        match value {
            Value::String(text) => Ok(ConfigValue(text)),
            Value::Number(_) | Value::Bool(_) => Ok(ConfigValue(value.to_string())),
            _ => Err("a configuration value must be a string, a number or a boolean"),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Update {
    value: ConfigValue,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Alteration {
    data: Vec<Change>,
    validate_only: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    name: String,
    value: Option<ConfigValue>,
    operation: Option<String>,
}

pub(super) async fn list(scope: Scope) -> Answer<List> {
    let owner = owner(&scope).await?;
    list_of(&scope, kind(&owner), vec![owner]).await
}

pub(super) async fn of_all_brokers(scope: Scope) -> Answer<List> {
    let owners = scope
        .brokers()
        .await?
        .iter()
        .map(|node| ConfigResource::Broker(node.id))
        .collect();
    list_of(&scope, BROKER_KIND, owners).await
}

pub(super) async fn of_all_topics(scope: Scope) -> Answer<List> {
    let owners = scope
        .listed_topics()
        .await?
        .into_iter()
        .map(|topic| ConfigResource::Topic(topic.name))
        .collect();
    list_of(&scope, TOPIC_KIND, owners).await
}

pub(super) async fn describe(scope: Scope) -> Answer {
    let (owner, name) = (owner(&scope).await?, scope.parameter("name"));
    let entries = scope.client().describe_configs(&scope.context, &owner, None).await?;
    Ok(Json(document(&scope, &owner, find(&entries, name)?)))
}

pub(super) async fn set(scope: Scope, body: SmallBody) -> Result<StatusCode, Problem> {
    let change = (scope.parameter("name").to_owned(), Some(body.parse::<Update>()?.value));
    apply(&scope, vec![change], false).await
}

pub(super) async fn reset(scope: Scope) -> Result<StatusCode, Problem> {
    apply(&scope, vec![(scope.parameter("name").to_owned(), None)], false).await
}

pub(super) async fn alter(scope: Scope, body: SmallBody) -> Result<StatusCode, Problem> {
    let wanted: Alteration = body.parse()?;
    let mut changes = Vec::new();
    for Change { name, value, operation } in wanted.data {
        changes.push(match operation.as_deref() {
            None | Some("SET") if value.is_some() => (name, value),
            Some("DELETE") => (name, None),
            _ => {
                return Err(Problem::field(
                    "data",
                    format!("{name} needs SET with a `value`, or DELETE"),
                ));
            }
        });
    }
    apply(&scope, changes, wanted.validate_only.unwrap_or(false)).await
}

/// A change without a value resets its key.
async fn apply(
    scope: &Scope,
    wanted: Vec<(String, Option<ConfigValue>)>,
    validate_only: bool,
) -> Result<StatusCode, Problem> {
    if scope.has("topic") {
        changeable(scope.topic_name()?)?;
    }
    let owner = owner(scope).await?;
    let entries = scope.client().describe_configs(&scope.context, &owner, None).await?;
    let mut changes = Vec::new();
    for (name, value) in wanted {
        // The client checks this too, but its error becomes error_code 40002, not 400.
        if name.len().max(value.as_ref().map_or(0, |value| value.0.len())) > CONFIG_TEXT_BYTES_MAX {
            return Err(Problem::invalid(format!(
                "a configuration key or value can have at most {CONFIG_TEXT_BYTES_MAX} bytes"
            )));
        }
        // Only a topic describes every key that can be set.
        if scope.has("topic") {
            find(&entries, &name)?;
        }
        changes.push(match value {
            Some(ConfigValue(value)) => ConfigChange::Set(name, value),
            None => ConfigChange::Unset(name),
        });
    }
    scope
        .client()
        .alter_configs(&scope.context, &owner, &changes, validate_only)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn owner(scope: &Scope) -> Result<ConfigResource, Problem> {
    Ok(if scope.has("topic") {
        ConfigResource::Topic(scope.topic().await?.name)
    } else if scope.has("broker") {
        ConfigResource::Broker(scope.broker().await?.id)
    } else {
        ConfigResource::BrokerDefault
    })
}

async fn list_of(scope: &Scope, kind: &str, owners: Vec<ConfigResource>) -> Answer<List> {
    let mut list = scope.list(kind, [])?;
    for owner in owners {
        match scope.client().describe_configs(&scope.context, &owner, None).await {
            // The topic was deleted meanwhile.
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {}
            entries => list.extend(entries?.iter().map(|entry| document(scope, &owner, entry)))?,
        }
        tokio::task::yield_now().await;
    }
    Ok(list)
}

fn find<'a>(entries: &'a [ConfigEntry], name: &str) -> Result<&'a ConfigEntry, Problem> {
    let found = entries.iter().find(|entry| entry.name == name);
    found.ok_or_else(|| not_found(format!("this configuration has no key {name}")))
}

fn kind(owner: &ConfigResource) -> &'static str {
    match owner {
        ConfigResource::Topic(_) => TOPIC_KIND,
        ConfigResource::Broker(_) => BROKER_KIND,
        _ => "KafkaClusterConfig",
    }
}

fn document(scope: &Scope, owner: &ConfigResource, entry: &ConfigEntry) -> Value {
    let (parent, noun, field, id) = match owner {
        ConfigResource::Topic(name) => (Resource::topic(name), "config", "topic_name", json!(name.as_str())),
        ConfigResource::Broker(id) => (Resource::broker(*id), "config", "broker_id", json!(id.get())),
        _ => (Resource::default(), "broker-config", "config_type", json!("BROKER")),
    };
    let synonyms = entry
        .synonyms
        .iter()
        .map(|it| json!({"name": it.name, "value": it.value, "source": it.source.name()}));
    let fields = json!({
        field: id,
        "name": entry.name,
        "value": entry.value,
        "is_default": entry.source == ConfigSource::Default,
        "is_read_only": entry.read_only,
        "is_sensitive": entry.sensitive,
        "source": entry.source.name(),
        "synonyms": synonyms.collect::<Value>(),
    });
    scope.document(kind(owner), &parent.item(noun, &entry.name), fields)
}
