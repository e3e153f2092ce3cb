//! Creates v2 consumer instances and manages their subscriptions.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use client::Isolation;
use gateway::Gateway;
use gateway::base_url::base_url;
use gateway::consumers::{Api, ConsumerId, Delivery, Reset, Search, Settings, Source, TOPICS_MAX, idle_timeout};
use gateway::problem::Problem;
use gateway::routes::forwarding::{generated_name, path_of, search};
use gateway::routes::parameters::{Parameters, topic_name};
use serde::Deserialize;
use serde_json::{Value, json};

use super::media::{BINARY, Body, answer, named};
use crate::rest_proxy::call::Call;

const WAIT_MS_DEFAULT: u64 = 1000;
const FETCH_MIN_BYTES: std::ops::RangeInclusive<i64> = -1..=10_000_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Subscription {
    topics: Option<Vec<String>>,
    #[serde(alias = "topicPattern")]
    topic_pattern: Option<String>,
}

/// How many reads of the instance have succeeded for the client.
#[derive(Deserialize)]
pub(super) struct Count {
    pub(super) received: Option<u64>,
}

pub(super) async fn create(call: Call, headers: HeaderMap, body: Body) -> Result<Response, Problem> {
    let gateway = &call.gateway;
    let mut properties = Properties(body.parse()?);
    let chosen = properties.take(&["id", "name"], |name| Some(name.to_owned()))?;
    let settings = properties.settings()?;
    let name = chosen.clone().unwrap_or_else(|| generated_name(gateway));
    let id = ConsumerId::new(&call.context, Api::RestProxy, call.parameter("group"), &name)?;
    let is_elsewhere =
        || async { chosen.is_some() && matches!(search(gateway, &call.context, &id).await, Ok(Search::Found(_))) };
    gateway.consumers.await_predecessor(&id).await;
    if is_elsewhere().await {
        return Err(id.exists().into());
    }
    let consumer = gateway.consumers.create(&id, call.context.clone(), settings)?;
    // Of two nodes that create one name concurrently, at least one finds the other now.
    if is_elsewhere().await {
        consumer.close(None).await;
        return Err(id.exists().into());
    }
    Ok(answer(
        json!({"instance_id": name, "base_uri": base_url(&headers) + &path_of(&id)}),
    ))
}

pub(super) async fn delete(
    State(gateway): State<Gateway>,
    id: ConsumerId,
    Parameters(count): Parameters<Count>,
) -> Result<StatusCode, Problem> {
    gateway.consumers.get(&id)?.close(count.received).await;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn subscribe(
    State(gateway): State<Gateway>,
    id: ConsumerId,
    body: Body,
) -> Result<StatusCode, Problem> {
    let consumer = gateway.consumers.get(&id)?;
    let wanted: Subscription = body.parse()?;
    let source = match (wanted.topics, wanted.topic_pattern) {
        (Some(topics), Some(_)) if !topics.is_empty() => {
            return Err(Problem::new(
                StatusCode::CONFLICT,
                "illegal_state",
                "`topics` and `topic_pattern` exclude each other",
            ));
        }
        (_, Some(pattern)) => Source::pattern(&pattern)?,
        (Some(topics), None) if topics.is_empty() => Source::Nothing,
        (Some(topics), None) if topics.len() <= TOPICS_MAX => {
            Source::Topics(topics.iter().map(|name| topic_name(name)).collect::<Result<_, _>>()?)
        }
        (_, None) => {
            return Err(Problem::field(
                "topics",
                format!("must be a list of at most {TOPICS_MAX} topics"),
            ));
        }
    };
    consumer.set_source(source)?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn subscription(State(gateway): State<Gateway>, id: ConsumerId) -> Result<Response, Problem> {
    let topics: Value = gateway
        .consumers
        .get(&id)?
        .topics()
        .iter()
        .map(ToString::to_string)
        .collect();
    Ok(answer(json!({"topics": topics})))
}

pub(super) async fn unsubscribe(State(gateway): State<Gateway>, id: ConsumerId) -> Result<StatusCode, Problem> {
    let consumer = gateway.consumers.get(&id)?;
    consumer.set_source(Source::Nothing)?;
    consumer.await_assignment().await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The settings of a new instance. Clients send numbers and booleans with or without quotes.
struct Properties(BTreeMap<String, Value>);

impl Properties {
    fn settings(mut self) -> Result<Settings, Problem> {
        let format = self.take(&["format"], |name| named(&name.to_ascii_lowercase()))?;
        let reset = self.take(&["auto.offset.reset"], |name| {
            match name.to_ascii_lowercase().as_str() {
                "earliest" => Some(Reset::Earliest),
                "latest" => Some(Reset::Latest),
                "none" => Some(Reset::Fail),
                _ => None,
            }
        })?;
        let isolation = self.take(&["isolation.level"], |name| match name.to_ascii_lowercase().as_str() {
            "read_committed" => Some(Isolation::ReadCommitted),
            "read_uncommitted" => Some(Isolation::ReadUncommitted),
            _ => None,
        })?;
        let auto_commit = self.take(&["auto.commit.enable", "enable.auto.commit"], |it| {
            it.to_ascii_lowercase().parse().ok()
        })?;
        let bytes_min = self
            .take(&["fetch.min.bytes", "responseMinBytes"], |it| it.parse().ok())?
            .unwrap_or(0);
        let wait = self.take(&["consumer.request.timeout.ms", "requestWaitMs"], |it| it.parse().ok())?;
        let idle = self.take(&["consumer.instance.timeout.ms"], |it| it.parse().ok())?;
        if let Some(name) = self.0.keys().next() {
            return Err(invalid(name, "is not a setting of a consumer instance"));
        }
        if !FETCH_MIN_BYTES.contains(&bytes_min) {
            let detail = format!("`fetch.min.bytes` must be between -1 and {}", FETCH_MIN_BYTES.end());
            return Err(Problem::new(
                StatusCode::BAD_REQUEST,
                "consumer_config_constraint",
                detail,
            ));
        }
        Ok(Settings {
            delivery: if auto_commit == Some(false) {
                Delivery::ManualCommit
            } else {
                Delivery::AutoCommit
            },
            reset: reset.unwrap_or(Reset::Latest),
            isolation: isolation.unwrap_or(Isolation::ReadCommitted),
            idle_timeout: idle_timeout(idle).map_err(|reason| invalid("consumer.instance.timeout.ms", &reason))?,
            format: format.unwrap_or(BINARY),
            wait: Duration::from_millis(wait.unwrap_or(WAIT_MS_DEFAULT)),
            bytes_min: usize::try_from(bytes_min).unwrap_or(0),
        })
    }

    /// Removes a setting under all of its names. The first name takes precedence.
    fn take<T>(&mut self, names: &[&str], parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>, Problem> {
        let mut found = None;
        for name in names.iter().rev() {
            let text = match self.0.remove(*name) {
                None | Some(Value::Null) => continue,
                Some(Value::String(text)) => text,
                Some(Value::Array(_) | Value::Object(_)) => return Err(invalid(name, "must be a string")),
                Some(value) => value.to_string(),
            };
            found = Some(parse(&text).ok_or_else(|| invalid(name, &format!("cannot be `{text:.100}`")))?);
        }
        Ok(found)
    }
}

fn invalid(name: &str, reason: &str) -> Problem {
    Problem::new(
        StatusCode::UNPROCESSABLE_ENTITY,
        "invalid_consumer_config",
        format!("`{name:.100}` {reason}"),
    )
}
