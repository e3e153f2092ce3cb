//! `GET /api/v1/topics/{topic}/usage`: what would be affected if the topic were deleted.

use axum::Json;
use axum::extract::State;
use deployment::TopicPlugins;
use deployment::running::Deployed;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::Rule;
use gateway::routes::parameters::{Caller, NamedTopic};
use model::TopicName;
use monitor::stats::meter::complete_sum;
use processors::coders::Role;
use security::Operation::Describe;
use serde::Serialize;
use utoipa::ToSchema;

/// The groups, processors and plugins that use a topic.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicUsage {
    groups: Vec<TopicReader>,
    queues: Vec<TopicQueue>,
    processors: Vec<TopicProcessor>,
    /// The names of the sources that write it.
    sources: Vec<String>,
    plugins: Vec<TopicPluginUse>,
    /// False if a coordinator did not answer, so that groups may be missing.
    complete: bool,
}

/// A group with committed offsets or assignments in the topic.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicReader {
    group: String,
    state: String,
    members: usize,
    /// Its lag in this topic, or null if unknown.
    #[schema(required)]
    lag: Option<i64>,
}

/// A share group that reads the topic.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicQueue {
    group: String,
    /// Its lag in this topic, or null if unknown.
    #[schema(required)]
    lag: Option<i64>,
}

/// A processor that reads or writes the topic.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicProcessor {
    name: String,
    #[schema(inline)]
    role: TopicRole,
    /// The pipeline that it belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pipeline: Option<String>,
    /// Whether it is a sink.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    sink: bool,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum TopicRole {
    Input,
    Output,
    DeadLetter,
    Changelog,
    Lookup,
}

/// A plugin that is bound to the topic.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicPluginUse {
    #[schema(inline, value_type = PluginRole)]
    role: &'static str,
    /// The SHA-256 of its module.
    module: String,
}

#[derive(ToSchema)]
#[schema(rename_all = "snake_case")]
#[allow(dead_code, reason = "it only describes `Role` in the OpenAPI document")]
enum PluginRole {
    KeySerde,
    ValueSerde,
    Partitioner,
    Validator,
}

/// List the groups, processors and plugins that use a topic
///
/// Producers, and consumers without a group, are not listed.
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/usage",
    tag = "topics",
    operation_id = "describe_topic_usage",
    responses((status = 200, description = "The current users", body = TopicUsage))
)]
pub(crate) async fn usage(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
) -> Result<Json<TopicUsage>, Problem> {
    gateway.client.describe_topic(&context, &topic).await?;
    let stats = gateway.monitor.stats(true).await?;
    let readers = stats.groups.by_name.iter().filter(|(name, it)| {
        it.current.topics.contains(&topic) && gateway.allows(&context, Rule::Group(Describe), name)
    });
    let groups = readers.map(|(name, group)| TopicReader {
        group: name.clone(),
        state: group.current.state().to_owned(),
        members: group.current.members(),
        lag: group.current.lag_in(&topic),
    });
    let queues = stats.groups.queues.iter().filter_map(|(name, queue)| {
        let mut rows = queue
            .progress
            .iter()
            .flatten()
            .filter(|it| it.partition.topic == topic)
            .peekable();
        (rows.peek().is_some() && gateway.allows(&context, Rule::Group(Describe), name)).then(|| TopicQueue {
            group: name.clone(),
            lag: complete_sum(rows.map(|it| it.lag)),
        })
    });

    let mut sources = gateway.plugins.sources();
    sources.retain(|deployed| {
        let is_written = deployed.source.to == topic || deployed.name.dead_letter_topic() == topic;
        is_written && gateway.allows(&context, Rule::Processor(Describe), deployed.name.as_str())
    });
    Ok(Json(TopicUsage {
        sources: sources.iter().map(|deployed| deployed.name.to_string()).collect(),
        groups: groups.collect(),
        queues: queues.collect(),
        processors: gateway
            .plugins
            .processors()
            .iter()
            .filter(|it| gateway.allows(&context, Rule::Processor(Describe), it.name.as_str()))
            .filter_map(|it| processor(it, &topic))
            .collect(),
        plugins: gateway
            .plugins
            .topic_plugins(&topic)
            .as_deref()
            .map(plugins)
            .unwrap_or_default(),
        complete: stats.groups.is_complete && stats.groups.queues.values().all(|it| it.progress.is_some()),
    }))
}

fn processor(Deployed { name, deployment, .. }: &Deployed, topic: &TopicName) -> Option<TopicProcessor> {
    let (dead_letters, changelog) = (name.dead_letter_topic(), name.changelog_topic());
    let inputs = deployment.inputs().map(|topic| (TopicRole::Input, topic));
    let outputs = deployment.written_topics().map(|(_, topic)| (TopicRole::Output, topic));
    let tables = deployment.lookup_topics().map(|topic| (TopicRole::Lookup, topic));
    let own = [
        (TopicRole::DeadLetter, &dead_letters),
        (TopicRole::Changelog, &changelog),
    ];
    let (role, _) = inputs
        .chain(outputs)
        .chain(tables)
        .chain(own)
        .find(|(_, used)| *used == topic)?;
    Some(TopicProcessor {
        name: name.to_string(),
        role,
        pipeline: deployment.pipeline().map(str::to_owned),
        sink: deployment.is_sink(),
    })
}

fn plugins(bound: &TopicPlugins) -> Vec<TopicPluginUse> {
    let uses = Role::all_of(bound).into_iter().map(|(role, module)| TopicPluginUse {
        role: role.name(),
        module: module.to_string(),
    });
    uses.collect()
}
