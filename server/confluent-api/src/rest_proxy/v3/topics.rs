//! The v3 routes that list, create, grow and delete topics.

use std::collections::BTreeMap;

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use client::Topic;
use client::admin::NewTopic;
use gateway::bodies::SmallBody;
use gateway::fields::parsed;
use gateway::problem::Problem;
use gateway::routes::parameters::{Parameters, check_writable};
use model::{BrokerId, PartitionIndex, TopicName};
use security::Operation;
use serde::Deserialize;
use serde_json::{Value, json};

use super::configs::ConfigValue;
use super::scope::{Answer, List, Resource, Scope};
use crate::rest_proxy::call::is_internal;
use crate::rest_proxy::jackson;
use crate::rest_proxy::writing::changeable;

const OPERATIONS: [(Operation, &str); 8] = [
    (Operation::Read, "READ"),
    (Operation::Write, "WRITE"),
    (Operation::Create, "CREATE"),
    (Operation::Delete, "DELETE"),
    (Operation::Alter, "ALTER"),
    (Operation::Describe, "DESCRIBE"),
    (Operation::DescribeConfigs, "DESCRIBE_CONFIGS"),
    (Operation::AlterConfigs, "ALTER_CONFIGS"),
];

#[derive(Default, Deserialize)]
pub(super) struct Details {
    #[serde(default, alias = "includeAuthorizedOperations")]
    include_authorized_operations: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    topic_name: String,
    #[serde(default, deserialize_with = "jackson::quotable")]
    partitions_count: Option<i32>,
    #[serde(default, deserialize_with = "jackson::quotable")]
    replication_factor: Option<i32>,
    replicas_assignments: Option<BTreeMap<i32, Vec<i32>>>,
    configs: Option<Vec<NewConfig>>,
    #[serde(default, deserialize_with = "jackson::quotable")]
    validate_only: Option<bool>,
}

#[derive(Deserialize)]
struct NewConfig {
    name: String,
    value: Option<ConfigValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Growth {
    #[serde(deserialize_with = "jackson::quotable")]
    partitions_count: u32,
}

pub(super) async fn list(scope: Scope, Parameters(details): Parameters<Details>) -> Answer<List> {
    scope.list(
        "KafkaTopic",
        scope
            .listed_topics()
            .await?
            .iter()
            .map(|topic| described(&scope, topic, &details)),
    )
}

pub(super) async fn describe(scope: Scope, Parameters(details): Parameters<Details>) -> Answer {
    Ok(Json(described(&scope, &scope.topic().await?, &details)))
}

pub(super) async fn create(scope: Scope, body: SmallBody) -> Result<Response, Problem> {
    let wanted: Creation = body.parse()?;
    let validate_only = wanted.validate_only.unwrap_or(false);
    let created = scope
        .client()
        .create_topic(&scope.context, &wanted.read()?, validate_only)
        .await?;
    let (partitions, factor) = (created.partitions.unwrap_or(0), created.replication_factor.unwrap_or(0));
    let document = Json(document(&scope, &created.name, partitions as usize, factor.into()));
    if validate_only {
        return Ok(document.into_response());
    }
    Ok((
        StatusCode::CREATED,
        [(LOCATION, scope.url(&Resource::topic(&created.name)))],
        document,
    )
        .into_response())
}

pub(super) async fn add_partitions(scope: Scope, body: SmallBody) -> Answer {
    let (topic, wanted) = (changeable(scope.topic_name()?)?, body.parse::<Growth>()?);
    check_writable(&scope.gateway, &topic)?;
    scope
        .client()
        .create_partitions(&scope.context, &topic, wanted.partitions_count, false)
        .await?;
    describe(scope, Parameters(Details::default())).await
}

pub(super) async fn delete(scope: Scope) -> Result<StatusCode, Problem> {
    scope
        .client()
        .delete_topic(&scope.context, &changeable(scope.topic_name()?)?)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

impl Creation {
    fn read(self) -> Result<NewTopic, Problem> {
        let assignments = self
            .replicas_assignments
            .into_iter()
            .flatten()
            .map(|(partition, brokers)| {
                PartitionIndex::from_wire(partition).zip(brokers.into_iter().map(BrokerId::from_wire).collect())
            });
        let assignments = assignments
            .collect::<Option<_>>()
            .ok_or("partitions and brokers must not be negative");
        let configs = self.configs.into_iter().flatten();
        Ok(NewTopic {
            name: changeable(parsed("topic_name", TopicName::new(&self.topic_name))?)?,
            partitions: count("partitions_count", self.partitions_count)?,
            replication_factor: count("replication_factor", self.replication_factor)?,
            assignments: parsed("replicas_assignments", assignments)?,
            configs: configs
                .filter_map(|config| Some((config.name, config.value?.0)))
                .collect(),
        })
    }
}

/// As in CreateTopics, -1 selects the cluster's default.
fn count<T: TryFrom<i32>>(name: &str, value: Option<i32>) -> Result<Option<T>, Problem> {
    let count = value.filter(|value| *value != -1).map(T::try_from).transpose();
    count.map_err(|_| Problem::field(name, "is out of range"))
}

fn described(scope: &Scope, topic: &Topic, details: &Details) -> Value {
    // A moving partition lists both its old and its new replicas.
    let factor = topic.partitions.iter().map(|partition| partition.replicas.len()).min();
    let mut document = document(scope, &topic.name, topic.partitions.len(), factor.unwrap_or(0));
    document["is_internal"] = (topic.internal || is_internal(&topic.name)).into();
    if details.include_authorized_operations {
        let (authorizer, resource) = (
            scope.client().authorizer(),
            security::Resource::Topic(topic.name.as_str()),
        );
        let allowed = OPERATIONS
            .iter()
            .filter(|(it, _)| authorizer.allows(&scope.context, *it, resource));
        document["authorized_operations"] = allowed.map(|(_, name)| *name).collect();
    }
    document
}

fn document(scope: &Scope, name: &TopicName, partitions: usize, replication_factor: usize) -> Value {
    let topic = Resource::topic(name);
    let fields = json!({
        "topic_name": name.as_str(),
        "is_internal": false,
        "replication_factor": replication_factor,
        "partitions_count": partitions,
        "partitions": scope.link(&topic, "/partitions"),
        "configs": scope.link(&topic, "/configs"),
        "partition_reassignments": scope.link(&topic, "/partitions/-/reassignment"),
        "authorized_operations": [],
    });
    scope.document("KafkaTopic", &topic, fields)
}
