//! Routes to list, create, describe and delete topics, and to add partitions.

use std::collections::BTreeMap;

use api::compaction::PartitionCompaction;
use axum::Json;
use axum::extract::State;
use axum::http::header::LOCATION;
use axum::http::{HeaderName, StatusCode};
use client::admin::{ConfigResource, NewTopic, OffsetSpec};
use client::{CallContext, Client, Isolation, Topic};
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::problem::Problem;
use gateway::routes::Rule;
use gateway::routes::parameters::{
    Caller, NamedTopic, Parameters, WritableTopic, checked_limit, is_own_topic, topic_name,
};
use model::{Offset, PartitionIndex, TopicName, TopicPartition};
use security::Operation;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use crate::configs::{Config, config_text, shown};

const LIST_LIMIT_DEFAULT: usize = 1000;
const LIST_LIMIT_MAX: usize = 10_000;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListParameters {
    /// List only topics whose names start with this prefix.
    prefix: Option<String>,
    /// Continue from the `next` value of a previous response.
    cursor: Option<String>,
    /// Maximum number of topics to return.
    #[param(minimum = 1, maximum = 10_000, default = 1000)]
    limit: Option<usize>,
}

/// A page of topics, sorted by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct Topics {
    topics: Vec<TopicSummary>,
    /// The cursor for the next page. Null on the last page.
    #[schema(required)]
    next: Option<String>,
}

/// Summary of a topic.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicSummary {
    name: String,
    /// The topic id in Kafka's format: 22 characters of URL-safe base64.
    id: String,
    /// Whether this is an internal topic.
    internal: bool,
    partitions: usize,
    replication_factor: usize,
}

/// A topic to be created.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateTopic<'a> {
    #[schema(value_type = String, max_length = 249)]
    name: String,
    /// The partition count. Defaults to the cluster's setting.
    #[schema(minimum = 1)]
    partitions: Option<u32>,
    /// The replication factor. Defaults to the cluster's setting.
    #[schema(minimum = 1)]
    replication_factor: Option<u16>,
    /// Kafka topic configuration, such as `{"retention.ms": 3600000}`.
    #[serde(borrow, default)]
    #[schema(value_type = BTreeMap<String, serde_json::Value>)]
    configs: BTreeMap<String, &'a RawValue>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ChangeParameters {
    /// Validate the request without applying it.
    #[serde(default)]
    pub(super) validate_only: bool,
}

/// A topic that was created.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicCreated {
    name: String,
    id: String,
    #[schema(required)]
    partitions: Option<u32>,
    #[schema(required)]
    replication_factor: Option<u16>,
    /// The effective configuration, with the cluster's defaults. It is empty without the right DescribeConfigs on the topic.
    configs: BTreeMap<String, String>,
}

/// A topic with its partitions and configuration.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicDetail {
    name: String,
    id: String,
    internal: bool,
    partitions: Vec<PartitionDetail>,
    /// Empty without the right DescribeConfigs.
    configs: Vec<Config>,
}

/// A partition with its replicas and offsets.
#[derive(Serialize, ToSchema)]
pub(crate) struct PartitionDetail {
    partition: i32,
    /// The leader's broker id, or null if there is no leader.
    #[schema(required)]
    leader: Option<i32>,
    #[schema(required)]
    leader_epoch: Option<i32>,
    replicas: Vec<i32>,
    /// The in-sync replicas.
    isr: Vec<i32>,
    /// The log start offset, or null if the leader is unavailable.
    #[schema(required)]
    start: Option<i64>,
    /// The offset of the next record.
    #[schema(required)]
    end: Option<i64>,
    /// Where readers of committed records stop. It is below `end` while a transaction is open.
    #[schema(required)]
    last_stable_offset: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compaction: Option<PartitionCompaction>,
}

/// A request to increase a topic's partition count.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AddPartitions {
    /// The new total, including existing partitions.
    #[schema(minimum = 1)]
    count: u32,
}

/// List topics
#[utoipa::path(
    get,
    path = "/api/v1/topics",
    tag = "topics",
    operation_id = "list_topics",
    params(ListParameters),
    responses((status = 200, description = "The topics, sorted by name", body = Topics))
)]
pub(crate) async fn list(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(wanted): Parameters<ListParameters>,
) -> Result<Json<Topics>, Problem> {
    let limit = checked_limit(wanted.limit, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX)?;
    let prefix = wanted.prefix.unwrap_or_default();
    let after = wanted.cursor.unwrap_or_default();
    let topics = gateway.client.list_topics(&context).await?;
    let mut rest = topics
        .iter()
        .filter(|topic| topic.name.as_str().starts_with(&prefix) && topic.name.as_str() > after.as_str());
    let page: Vec<TopicSummary> = rest.by_ref().take(limit).map(summary).collect();
    let next = rest.next().and_then(|_| page.last().map(|last| last.name.clone()));
    Ok(Json(Topics { topics: page, next }))
}

fn summary(topic: &Topic) -> TopicSummary {
    TopicSummary {
        name: topic.name.to_string(),
        id: topic.id.to_string(),
        internal: topic.internal || is_own_topic(&topic.name),
        partitions: topic.partitions.len(),
        // A partition has more replicas while it moves.
        replication_factor: topic.partitions.iter().map(|it| it.replicas.len()).min().unwrap_or(0),
    }
}

/// Create a topic
///
/// The topic is ready to use when the response arrives.
#[utoipa::path(
    post,
    path = "/api/v1/topics",
    tag = "topics",
    operation_id = "create_topic",
    params(ChangeParameters),
    request_body = CreateTopic<'_>,
    responses(
        (status = 201, description = "The topic was created or, with `validate_only`, the request is valid", body = TopicCreated),
    )
)]
pub(crate) async fn create(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(how): Parameters<ChangeParameters>,
    body: SmallBody,
) -> Result<(StatusCode, [(HeaderName, String); 1], Json<TopicCreated>), Problem> {
    let wanted: CreateTopic<'_> = body.parse()?;
    let mut topic = NewTopic::named(topic_name(&wanted.name)?);
    topic.partitions = wanted.partitions;
    topic.replication_factor = wanted.replication_factor;
    for (name, value) in wanted.configs {
        let text = config_text(&name, value)?;
        let text = text
            .ok_or_else(|| Problem::invalid(format!("the value of {name} is null; omit the key to use the default")))?;
        topic.configs.insert(name, text);
    }
    let created = gateway.client.create_topic(&context, &topic, how.validate_only).await?;
    let location = format!("/api/v1/topics/{}", created.name);
    let configs = created
        .configs
        .into_iter()
        .filter_map(|(key, (value, _))| Some((key, value?)));
    let created = TopicCreated {
        name: created.name.to_string(),
        id: created.id.to_string(),
        partitions: created.partitions,
        replication_factor: created.replication_factor,
        configs: configs.collect(),
    };
    Ok((StatusCode::CREATED, [(LOCATION, location)], Json(created)))
}

/// Describe a topic's partitions and configuration
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}",
    tag = "topics",
    operation_id = "describe_topic",
    responses((status = 200, description = "The topic", body = TopicDetail))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(name): NamedTopic,
) -> Result<Json<TopicDetail>, Problem> {
    let topic = gateway.client.describe_topic(&context, &name).await?;
    let resource = ConfigResource::Topic(name.clone());
    let (starts, ends, configs, mut compaction) = tokio::join!(
        bounds(&gateway.client, &context, &topic, OffsetSpec::Earliest),
        bounds(&gateway.client, &context, &topic, OffsetSpec::Latest),
        async {
            match gateway.allows(&context, Rule::Topic(Operation::DescribeConfigs), name.as_str()) {
                true => gateway.client.describe_configs(&context, &resource, None).await,
                false => Ok(Vec::new()),
            }
        },
        compaction(&gateway, &name),
    );
    let stable = gateway.client.last_stable_offsets(&context, &ends).await;
    let at = |bounds: &BTreeMap<TopicPartition, Offset>, index| {
        bounds.get(&name.partition(index)).map(|offset| offset.get())
    };
    let partitions = topic.partitions.iter().map(|partition| PartitionDetail {
        partition: partition.index.get(),
        leader: partition.leader.map(|id| id.get()),
        leader_epoch: partition.leader_epoch.map(|epoch| epoch.get()),
        replicas: partition.replicas.iter().map(|id| id.get()).collect(),
        isr: partition.in_sync_replicas.iter().map(|id| id.get()).collect(),
        start: at(&starts, partition.index),
        end: at(&ends, partition.index),
        last_stable_offset: at(&stable, partition.index),
        compaction: compaction.remove(&partition.index),
    });
    Ok(Json(TopicDetail {
        name: name.to_string(),
        id: topic.id.to_string(),
        internal: topic.internal || is_own_topic(&topic.name),
        partitions: partitions.collect(),
        configs: configs?.into_iter().map(shown).collect(),
    }))
}

/// Reads the topic's compaction status on a blocking thread.
async fn compaction(gateway: &Gateway, name: &TopicName) -> BTreeMap<PartitionIndex, PartitionCompaction> {
    let (ask, name) = (gateway.compaction.clone(), name.clone());
    let asked = tokio::task::spawn_blocking(move || ask(&name)).await;
    asked.unwrap_or_default()
}

/// Lists offsets, omitting partitions that have no leader or return an error.
async fn bounds(
    client: &Client,
    context: &CallContext,
    topic: &Topic,
    spec: OffsetSpec,
) -> BTreeMap<TopicPartition, Offset> {
    let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
    let specs = led
        .map(|partition| (topic.name.partition(partition.index), spec))
        .collect();
    let listed = client
        .list_available_offsets(context, &specs, Isolation::ReadUncommitted)
        .await;
    let found = listed
        .into_iter()
        .filter_map(|(partition, found)| Some((partition, found.ok().flatten()?.offset)));
    found.collect()
}

/// Delete a topic with all its records
#[utoipa::path(
    delete,
    path = "/api/v1/topics/{topic}",
    tag = "topics",
    operation_id = "delete_topic",
    responses((status = 204, description = "The topic was deleted"))
)]
pub(crate) async fn delete(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(name): NamedTopic,
) -> Result<StatusCode, Problem> {
    if is_own_topic(&name) {
        let detail =
            format!("cannot delete internal topic {name}; delete modules, processors and subjects individually");
        return Err(Problem::conflict("internal_topic", detail));
    }
    gateway.client.delete_topic(&context, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Add partitions to a topic
///
/// This changes the mapping of keys to partitions.
#[utoipa::path(
    post,
    path = "/api/v1/topics/{topic}/partitions",
    tag = "topics",
    operation_id = "add_partitions",
    params(ChangeParameters),
    request_body = AddPartitions,
    responses((status = 204, description = "The partitions were added or, with `validate_only`, the request is valid"))
)]
pub(crate) async fn add_partitions(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    WritableTopic(name): WritableTopic,
    Parameters(how): Parameters<ChangeParameters>,
    body: SmallBody,
) -> Result<StatusCode, Problem> {
    let wanted: AddPartitions = body.parse()?;
    gateway
        .client
        .create_partitions(&context, &name, wanted.count, how.validate_only)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
