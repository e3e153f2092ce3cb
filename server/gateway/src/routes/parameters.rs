//! Extractors for the path, query and caller. They report errors as problem documents.

use axum::extract::{FromRequestParts, MatchedPath, Path, Query};
use axum::http::request::Parts;
use client::CallContext;
use deployment::ProcessorName;
use deployment::pipeline::REPARTITION_SUFFIX;
use deployment::records::{CHANGELOG_SUFFIX, DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};
use deployment::report::TASKS_TOPIC;
use deployment::write_rules::VALIDATORS_TOPIC;
use model::{BrokerId, GroupId, TopicName};
use plugin::Digest;
use serde::de::DeserializeOwned;

use crate::connection::ConnectionEnds;
use crate::gateway::Gateway;
use crate::openapi::query_parameters;
use crate::problem::Problem;

/// Query parameters. Unknown parameters are rejected.
pub struct Parameters<T>(pub T);

impl<T: DeserializeOwned> FromRequestParts<Gateway> for Parameters<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Query(query) = Query::from_request_parts(parts, gateway).await?;
        Ok(Parameters(query))
    }
}

/// Query parameters from two structs. Serde cannot both flatten a struct and reject unknown parameters.
pub(crate) struct ParameterPair<A, B>(pub(crate) A, pub(crate) B);

impl<A: DeserializeOwned, B: DeserializeOwned> FromRequestParts<Gateway> for ParameterPair<A, B> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &Gateway) -> Result<Self, Problem> {
        let route = parts.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
        let known = query_parameters(route, &parts.method);
        let Query(given): Query<Vec<(String, String)>> = Query::try_from_uri(&parts.uri)?;
        if let Some((name, _)) = given.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            let known = known.join(", ");
            return Err(Problem::invalid(format!(
                "invalid query: unknown parameter `{name}`, expected one of {known}"
            )));
        }
        Ok(ParameterPair(
            Query::try_from_uri(&parts.uri)?.0,
            Query::try_from_uri(&parts.uri)?.0,
        ))
    }
}

/// The single path parameter.
pub struct Named(pub String);

impl FromRequestParts<Gateway> for Named {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Path(name) = Path::from_request_parts(parts, gateway).await?;
        Ok(Named(name))
    }
}

/// The topic that the path names.
pub struct NamedTopic(pub TopicName);

impl FromRequestParts<Gateway> for NamedTopic {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Named(name) = Named::from_request_parts(parts, gateway).await?;
        topic_name(&name).map(NamedTopic)
    }
}

/// Like [`NamedTopic`], for a route that changes the records or partitions. Refuses the node's own topics, changelogs and
/// repartition topics.
pub struct WritableTopic(pub TopicName);

impl FromRequestParts<Gateway> for WritableTopic {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let NamedTopic(topic) = NamedTopic::from_request_parts(parts, gateway).await?;
        check_writable(gateway, &topic).map(|()| WritableTopic(topic))
    }
}

pub fn check_writable(gateway: &Gateway, topic: &TopicName) -> Result<(), Problem> {
    let processor = topic.as_str().strip_suffix(CHANGELOG_SUFFIX);
    let processor = processor.and_then(|name| ProcessorName::new(name.to_owned()).ok());
    let detail = match processor.filter(|name| gateway.plugins.processor(name).is_some()) {
        Some(name) if gateway.plugins.find_sink(&name).is_ok() => {
            format!("topic {topic} holds the position of sink {name}, and is deleted with it")
        }
        Some(name) => {
            format!("topic {topic} holds the state of processor {name}; to reset that state, replay the processor")
        }
        None if topic.as_str().ends_with(REPARTITION_SUFFIX) && gateway.plugins.write_rules().is_changelog(topic) => {
            format!("topic {topic} carries records between the steps of a pipeline; to empty it, replay the pipeline")
        }
        None if is_own_topic(topic) => format!("topic {topic} is internal and cannot be changed through this API"),
        None => return Ok(()),
    };
    Err(Problem::conflict("internal_topic", detail))
}

/// The processor that the path names.
pub struct NamedProcessor(pub ProcessorName);

impl FromRequestParts<Gateway> for NamedProcessor {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Named(name) = Named::from_request_parts(parts, gateway).await?;
        let name = ProcessorName::new(name);
        name.map(NamedProcessor)
            .map_err(|error| Problem::unprocessable("invalid_processor_name", error.to_string()))
    }
}

/// The module that the path names by its digest.
pub struct NamedModule(pub Digest);

impl FromRequestParts<Gateway> for NamedModule {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Named(digest) = Named::from_request_parts(parts, gateway).await?;
        let digest = digest.parse::<Digest>();
        digest
            .map(NamedModule)
            .map_err(|error| Problem::unprocessable("invalid_digest", error.to_string()))
    }
}

/// The group that the path names.
pub struct NamedGroup(pub GroupId);

impl FromRequestParts<Gateway> for NamedGroup {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Named(name) = Named::from_request_parts(parts, gateway).await?;
        let id = GroupId::new(&name);
        id.map(NamedGroup)
            .ok_or_else(|| Problem::invalid("the group name must not be empty"))
    }
}

/// The node that the path names.
pub struct NamedNode(pub BrokerId);

impl FromRequestParts<Gateway> for NamedNode {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Named(name) = Named::from_request_parts(parts, gateway).await?;
        let id = name.parse().ok().and_then(BrokerId::from_wire);
        id.map(NamedNode)
            .ok_or_else(|| Problem::invalid("the node id must be a number from 0 to 2147483647"))
    }
}

/// The client on whose behalf the handler calls the cluster.
pub struct Caller(pub CallContext);

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(Caller(caller_of(parts).clone()))
    }
}

pub fn caller_of(head: &Parts) -> &CallContext {
    &ConnectionEnds::of(&head.extensions).caller
}

/// The value of the parameter `limit`.
pub fn checked_limit(wanted: Option<usize>, default: usize, max: usize) -> Result<usize, Problem> {
    let limit = wanted.unwrap_or(default);
    if !(1..=max).contains(&limit) {
        return Err(Problem::invalid(format!("`limit` must be between 1 and {max}")));
    }
    Ok(limit)
}

pub fn topic_name(name: &str) -> Result<TopicName, Problem> {
    TopicName::new(name).map_err(|error| Problem::unprocessable("invalid_topic_exception", error.to_string()))
}

/// Whether the topic stores the node's own state. Kafka brokers and release 0.2.0 do not mark it as internal.
pub fn is_own_topic(name: &TopicName) -> bool {
    [
        PLUGINS_TOPIC,
        DEPLOYMENTS_TOPIC,
        TASKS_TOPIC,
        VALIDATORS_TOPIC,
        crate::idempotency::TOPIC,
        security::tokens::TOKENS_TOPIC,
        schemas::store::TOPIC,
    ]
    .contains(&name.as_str())
}
