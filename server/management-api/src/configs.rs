//! `GET` and `PATCH /api/v1/topics/{topic}/configs`.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::admin::{ConfigChange, ConfigEntry, ConfigResource, ConfigSource, ConfigType};
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedTopic, Parameters, check_writable, is_own_topic};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

/// A configuration key and its effective value.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct Config {
    name: String,
    /// Null if the value is unset or sensitive.
    #[schema(required)]
    value: Option<String>,
    /// The source of the value, such as `DYNAMIC_TOPIC_CONFIG` or `DEFAULT_CONFIG`.
    source: &'static str,
    /// The value type, such as `LONG`.
    #[serde(rename = "type")]
    kind: &'static str,
    read_only: bool,
    sensitive: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    documentation: Option<String>,
    /// The value that applies without the topic's override.
    #[serde(skip_serializing_if = "Option::is_none")]
    default: Option<String>,
    /// The valid values, or the valid entries of a list.
    #[serde(skip_serializing_if = "Option::is_none")]
    allowed_values: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    minimum: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    maximum: Option<f64>,
    /// False if the key is accepted for compatibility with Kafka, but has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    in_effect: Option<bool>,
}

/// A topic's configuration.
#[derive(Serialize, ToSchema)]
pub(crate) struct Configs {
    configs: Vec<Config>,
}

/// Changes to a topic's configuration, applied atomically.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AlterConfigs<'a> {
    /// New values by key. Null removes the topic's override. Other keys are unchanged.
    #[serde(borrow)]
    #[schema(value_type = BTreeMap<String, serde_json::Value>)]
    configs: BTreeMap<String, &'a RawValue>,
}

// Unknown parameters are ignored, as they were before this route had any.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct AlterParameters {
    /// Validate the request without applying it.
    #[serde(default)]
    validate_only: bool,
}

/// Get a topic's configuration
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/configs",
    tag = "topics",
    operation_id = "describe_topic_configs",
    responses((status = 200, description = "All keys with their effective values", body = Configs))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(name): NamedTopic,
) -> Result<Json<Configs>, Problem> {
    let resource = ConfigResource::Topic(name);
    let entries = gateway.client.describe_configs(&context, &resource, None).await?;
    let documented = entries.into_iter().map(|mut entry| {
        let documentation = entry.documentation.take();
        let hints = std::mem::take(&mut entry.hints);
        Config {
            documentation,
            default: hints.default,
            allowed_values: hints
                .allowed_values
                .map(|list| list.split(',').map(str::to_owned).collect()),
            minimum: hints.minimum.and_then(|text| text.parse().ok()),
            maximum: hints.maximum.and_then(|text| text.parse().ok()),
            in_effect: hints.in_effect,
            ..shown(entry)
        }
    });
    Ok(Json(Configs {
        configs: documented.collect(),
    }))
}

/// Change a topic's configuration
#[utoipa::path(
    patch,
    path = "/api/v1/topics/{topic}/configs",
    tag = "topics",
    operation_id = "alter_topic_configs",
    params(AlterParameters),
    request_body = AlterConfigs<'_>,
    responses((status = 204, description = "The changes were applied or, with `validate_only`, the request is valid"))
)]
pub(crate) async fn alter(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(name): NamedTopic,
    Parameters(how): Parameters<AlterParameters>,
    body: SmallBody,
) -> Result<StatusCode, Problem> {
    let wanted: AlterConfigs<'_> = body.parse()?;
    let mut changes = Vec::new();
    for (key, value) in wanted.configs {
        // The registry asks for this change if the topic was created with another policy.
        if key == "cleanup.policy" && is_own_topic(&name) && name.as_str() != schemas::store::TOPIC {
            check_writable(&gateway, &name)?;
        }
        changes.push(match config_text(&key, value)? {
            Some(text) => ConfigChange::Set(key, text),
            None => ConfigChange::Unset(key),
        });
    }
    let resource = ConfigResource::Topic(name);
    gateway
        .client
        .alter_configs(&context, &resource, &changes, how.validate_only)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// A key without its documentation.
pub(super) fn shown(entry: ConfigEntry) -> Config {
    Config {
        name: entry.name,
        value: entry.value,
        source: ConfigSource::name(entry.source),
        kind: kind_name(entry.kind),
        read_only: entry.read_only,
        sensitive: entry.sensitive,
        ..Config::default()
    }
}

fn kind_name(kind: ConfigType) -> &'static str {
    match kind {
        ConfigType::Boolean => "BOOLEAN",
        ConfigType::String => "STRING",
        ConfigType::Int => "INT",
        ConfigType::Short => "SHORT",
        ConfigType::Long => "LONG",
        ConfigType::Double => "DOUBLE",
        ConfigType::List => "LIST",
        ConfigType::Class => "CLASS",
        ConfigType::Password => "PASSWORD",
        ConfigType::Unknown => "UNKNOWN",
    }
}

/// Converts a JSON string, number or boolean to a Kafka configuration value. Returns `None` for null.
pub(super) fn config_text(name: &str, value: &RawValue) -> Result<Option<String>, Problem> {
    let text = value.get();
    match text.as_bytes().first() {
        Some(b'"') => serde_json::from_str(text)
            .map(Some)
            .map_err(|error| Problem::invalid(format!("the value of {name} is not a valid string: {error}"))),
        Some(b'{' | b'[') => Err(Problem::invalid(format!(
            "the value of {name} must be a string, a number or a boolean"
        ))),
        _ if text == "null" => Ok(None),
        _ => Ok(Some(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_values_may_be_json_numbers_and_booleans() {
        let text = |json: &str| config_text("k", serde_json::from_str(json).unwrap());
        assert_eq!(text("\"a,b\""), Ok(Some("a,b".to_owned())));
        assert_eq!(text("3600000"), Ok(Some("3600000".to_owned())));
        assert_eq!(text("0.50"), Ok(Some("0.50".to_owned())));
        assert_eq!(text("true"), Ok(Some("true".to_owned())));
        assert_eq!(text("null"), Ok(None));
        assert!(text("[1]").is_err() && text("{}").is_err());
    }
}
