//! Lists and describes queues, and changes their settings.

use api::queues::{Queue, QueueSettings};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::admin::{ConfigChange, ConfigResource, NewTopic};
use client::{CallContext, Client};
use futures_util::future::join_all;
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::fields::parsed;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedGroup, Parameters, check_writable};
use model::{ErrorCode, TopicName};
use monitor::queue_documents::{
    COPY_KEY, DEAD_LETTER_TOPIC_KEY, DELIVERY_LIMIT_KEY, ISOLATION_KEY, LOCK_KEY, START_KEY, read_queue, read_settings,
};
use security::Operation;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// Each one costs several requests.
const LISTED_MAX: usize = 50;
/// A dead letter is larger than its record, and a topic's default limit would stall the queue at a record that has just fitted.
const DEAD_LETTER_BYTES_MAX: usize = 32 << 20;
const PREFIX_KEY: &str = "errors.deadletterqueue.topic.name.prefix";
const TAKES_DEAD_LETTERS_KEY: &str = "errors.deadletterqueue.group.enable";

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListParameters {
    /// The queues to skip.
    offset: Option<usize>,
}

/// Up to 50 queues, sorted by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct Queues {
    queues: Vec<Queue>,
    /// The number of all queues.
    total: usize,
}

/// The settings to change. The others are kept.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"dead_letter_topic": "dlq.hello"})))]
pub(crate) struct QueueChanges {
    /// How long a received record stays locked.
    lock_ms: Option<i32>,
    /// How often a record is delivered before it fails.
    delivery_limit: Option<i32>,
    /// Where a partition starts that the queue has not read yet: `earliest`, `latest`, or an age such as `by_duration:PT1H`.
    from: Option<String>,
    /// `read_committed`, or `read_uncommitted`, which is the default of a queue.
    isolation_level: Option<String>,
    /// The topic for failed records, which is created if it is missing. With an empty name, failed records are skipped.
    dead_letter_topic: Option<String>,
    /// Whether a dead letter has the key, value and headers of its record. True by default if the request names a topic.
    copy_records: Option<bool>,
}

/// List queues
#[utoipa::path(
    get,
    path = "/api/v1/queues",
    tag = "queues",
    operation_id = "list_queues",
    params(ListParameters),
    responses((status = 200, description = "The queues", body = Queues))
)]
pub(crate) async fn list(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(wanted): Parameters<ListParameters>,
) -> Result<Json<Queues>, Problem> {
    let mut groups = gateway.client.list_groups(&context).await?;
    groups.retain(|it| it.is_share_group());
    let mut reads = Vec::new();
    for group in groups.iter().skip(wanted.offset.unwrap_or(0)).take(LISTED_MAX) {
        reads.push(Box::pin(read_queue(&gateway.client, &context, &group.id)));
    }
    let mut queues = join_all(reads).await;
    queues.iter_mut().for_each(|it| it.partitions.clear());
    Ok(Json(Queues {
        queues,
        total: groups.len(),
    }))
}

/// Describe what waits in a queue and what is in flight
#[utoipa::path(
    get,
    path = "/api/v1/queues/{group}",
    tag = "queues",
    operation_id = "describe_queue",
    responses((status = 200, description = "The queue", body = Queue))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(id): NamedGroup,
) -> Result<Json<Queue>, Problem> {
    match gateway.client.describe_share_group(&context, &id).await {
        Err(error) if error.code() == ErrorCode::GroupIdNotFound => {
            let detail = format!("there is no queue {id}; the first receive creates a queue, and its settings do not");
            Err(Problem::not_found("group_id_not_found", detail))
        }
        Err(error) if error.code() != ErrorCode::TopicAuthorizationFailed => Err(error.into()),
        _ => Ok(Json(Box::pin(read_queue(&gateway.client, &context, &id)).await)),
    }
}

/// Read the settings of a queue
#[utoipa::path(
    get,
    path = "/api/v1/queues/{group}/settings",
    tag = "queues",
    operation_id = "describe_queue_settings",
    responses((status = 200, description = "The settings", body = QueueSettings))
)]
pub(crate) async fn settings(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(id): NamedGroup,
) -> Result<Json<QueueSettings>, Problem> {
    Ok(Json(read_settings(&gateway.client, &context, &id).await?))
}

/// Change the settings of a queue
///
/// The queue need not exist yet. The settings also apply to Kafka's share consumers in this group.
#[utoipa::path(
    patch,
    path = "/api/v1/queues/{group}/settings",
    tag = "queues",
    operation_id = "alter_queue_settings",
    request_body = QueueChanges,
    responses((status = 204, description = "The settings were changed"))
)]
pub(crate) async fn alter(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(id): NamedGroup,
    body: SmallBody,
) -> Result<StatusCode, Problem> {
    let wanted: QueueChanges = body.parse()?;
    let topic = wanted.dead_letter_topic.as_deref().filter(|it| !it.is_empty());
    let topic = parsed("dead_letter_topic", topic.map(TopicName::new).transpose())?;
    let copies = wanted.copy_records.or(topic.is_some().then_some(true));
    let values = [
        (LOCK_KEY, wanted.lock_ms.map(|it| it.to_string())),
        (DELIVERY_LIMIT_KEY, wanted.delivery_limit.map(|it| it.to_string())),
        (START_KEY, wanted.from),
        (ISOLATION_KEY, wanted.isolation_level),
        (DEAD_LETTER_TOPIC_KEY, wanted.dead_letter_topic),
        (COPY_KEY, copies.map(|it| it.to_string())),
    ];
    let changes = Vec::from_iter(
        values
            .into_iter()
            .filter_map(|(key, value)| Some(ConfigChange::Set(key.to_owned(), value?))),
    );
    let (client, group) = (&gateway.client, ConfigResource::Group(id));
    if let Some(topic) = topic {
        // The broker will write there at the caller's request.
        client.authorize(&context, Operation::Write, &topic)?;
        check_writable(&gateway, &topic)?;
        client.alter_configs(&context, &group, &changes, true).await?;
        Box::pin(check_prefix(client, &topic)).await?;
        Box::pin(prepare_topic(client, &context, topic)).await?;
    }
    client.alter_configs(&context, &group, &changes, false).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The broker would accept any name, and stall the queue at its first failed record.
async fn check_prefix(client: &Client, topic: &TopicName) -> Result<(), Problem> {
    let node = CallContext::node();
    let any = client.nodes(&node).await?.first().map(|it| it.id);
    let broker = client
        .local_id()
        .or(any)
        .map_or(ConfigResource::BrokerDefault, ConfigResource::Broker);
    let prefix = value_of(client, &node, &broker, PREFIX_KEY).await?;
    if topic.as_str().starts_with(&prefix) {
        return Ok(());
    }
    let reason = format!("must begin with `{prefix}` ({PREFIX_KEY}), as in `{prefix}{topic}`");
    Err(Problem::field("dead_letter_topic", reason))
}

/// Creates the topic, or lets an existing one take dead letters.
async fn prepare_topic(client: &Client, context: &CallContext, topic: TopicName) -> Result<(), client::Error> {
    let (key, value) = (TAKES_DEAD_LETTERS_KEY.to_owned(), true.to_string());
    if client
        .describe_topic(context, &topic)
        .await
        .is_err_and(|it| it.is_unknown_topic())
    {
        let mut new = NewTopic::named(topic.clone());
        new.configs.insert(key.clone(), value.clone());
        new.configs
            .insert("max.message.bytes".to_owned(), DEAD_LETTER_BYTES_MAX.to_string());
        match client.create_topic(context, &new, false).await {
            Err(error) if error.code() == ErrorCode::TopicAlreadyExists => {}
            created => return created.map(drop),
        }
    }
    // Whoever could create the topic can repeat the request without further rights.
    let resource = ConfigResource::Topic(topic);
    if value_of(client, &CallContext::node(), &resource, &key)
        .await
        .is_ok_and(|it| it == value)
    {
        return Ok(());
    }
    client
        .alter_configs(context, &resource, &[ConfigChange::Set(key, value)], false)
        .await
}

async fn value_of(
    client: &Client,
    context: &CallContext,
    resource: &ConfigResource,
    key: &str,
) -> Result<String, client::Error> {
    let mut entries = client
        .describe_configs(context, resource, Some(&[key.to_owned()]))
        .await?;
    Ok(entries.pop().and_then(|it| it.value).unwrap_or_default())
}
