//! Routes for the sizes, rates and readers of topics.

use axum::Json;
use axum::extract::State;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::Rule;
use gateway::routes::parameters::{Caller, NamedTopic, Parameters};
use monitor::stats::meter::DAY_MS;
use monitor::stats::series::{COARSE, HistoryRange, Points, TimeAxis};
use monitor::stats::topics::Topic;
use security::Operation::{Describe, DescribeConfigs};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::listing::{Direction, HistoryParameters, Listing, SortKey};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListParameters {
    /// List only topics whose names contain this text, in any case.
    search: Option<String>,
    /// `written`: only topics written in the last 24 hours. `unread`: only topics that no group or processor reads.
    #[param(inline)]
    show: Option<Show>,
    /// Include topics whose names start with `__`, and the changelog, dead-letter and repartition topics of processors.
    #[serde(default)]
    internal: bool,
    /// The column to sort by. Defaults to `name`.
    #[param(inline)]
    sort: Option<Sort>,
    /// Defaults to `asc` for text and `desc` for numbers. Unknown values come last.
    #[param(inline)]
    order: Option<Direction>,
    /// The number of rows to skip.
    offset: Option<usize>,
    /// Maximum number of rows to return.
    #[param(minimum = 1, maximum = 20_000, default = 100)]
    limit: Option<usize>,
    /// Wait for a new sample, also in a large cluster.
    #[serde(default)]
    fresh: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Show {
    All,
    Written,
    Unread,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Sort {
    Name,
    Partitions,
    Messages,
    Size,
    RateIn,
    RateOut,
    Retention,
    LastWrite,
    Readers,
}

/// A page of topics with their statistics.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicStatsList {
    sampled_at: i64,
    topics: Vec<TopicStats>,
    /// The number of topics on all pages.
    matched: usize,
    totals: TopicTotals,
    spark_axis: TimeAxis,
}

/// Totals regardless of `search` and `show`. Sums leave out unknown values.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct TopicTotals {
    topics: usize,
    written: usize,
    unread: usize,
    /// The number of internal topics, also if they are not included.
    internal: usize,
    partitions: usize,
    messages: i64,
    size_bytes: i64,
    /// The name of the largest topic.
    #[schema(required)]
    largest: Option<String>,
    largest_size_bytes: i64,
}

/// The statistics of a topic. Null means unknown.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicStats {
    name: String,
    id: String,
    internal: bool,
    /// The pipeline of which it is an internal topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pipeline: Option<String>,
    partitions: usize,
    replication_factor: usize,
    under_replicated_partitions: usize,
    offline_partitions: usize,
    /// End offsets minus log start offsets, without transaction markers. Compaction and aborts leave fewer records.
    #[schema(required)]
    messages: Option<i64>,
    /// The size of one replica of each partition.
    #[schema(required)]
    size_bytes: Option<i64>,
    /// The size of all replicas on running brokers.
    #[schema(required)]
    disk_bytes: Option<i64>,
    /// Records written a second, including aborted records but no transaction markers.
    #[schema(required)]
    rate_in: Option<f64>,
    /// Records a second that groups commit and processors read.
    #[schema(required)]
    rate_out: Option<f64>,
    #[schema(required)]
    cleanup_policy: Option<String>,
    /// -1 for no limit.
    #[schema(required)]
    retention_ms: Option<i64>,
    /// For each partition. -1 for no limit.
    #[schema(required)]
    retention_bytes: Option<i64>,
    /// When the node last saw the topic grow. For earlier writes, the largest record timestamp.
    #[schema(required)]
    last_write: Option<i64>,
    /// The number of groups that read it.
    groups: usize,
    /// The number of processors and sinks that read it.
    processors: usize,
    /// The history of `rate_in`.
    spark: Points,
}

/// A topic's statistics with their history.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicHistory {
    sampled_at: i64,
    topic: TopicStats,
    axis: TimeAxis,
    rate_in: Points,
    rate_out: Points,
    size_bytes: Points,
}

/// List topics with their sizes, rates and readers
#[utoipa::path(
    get,
    path = "/api/v1/stats/topics",
    tag = "stats",
    operation_id = "list_topic_stats",
    params(ListParameters),
    responses((status = 200, description = "A page of topics", body = TopicStatsList))
)]
pub(crate) async fn list(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(wanted): Parameters<ListParameters>,
) -> Result<Json<TopicStatsList>, Problem> {
    let listing = Listing::new(wanted.search, wanted.order, wanted.offset, wanted.limit)?;
    let (show, sort) = (wanted.show.unwrap_or(Show::All), wanted.sort.unwrap_or(Sort::Name));
    let stats = gateway.monitor.stats(wanted.fresh).await?;
    let (mut totals, mut rows) = (TopicTotals::default(), Vec::new());
    let shows_configs = |name: &str| gateway.allows(&context, Rule::Topic(DescribeConfigs), name);
    let topics = stats.topics.by_name.iter();
    for (name, topic) in topics.filter(|(name, _)| gateway.allows(&context, Rule::Topic(Describe), name)) {
        totals.internal += usize::from(topic.current.is_internal);
        if wanted.internal || !topic.current.is_internal {
            totals.add(name, topic, stats.sampled_at);
            if show.includes(topic, stats.sampled_at) && listing.matches(name) {
                let is_hidden = matches!(sort, Sort::Retention) && !shows_configs(name);
                rows.push((sort.key(name, topic).filter(|_| !is_hidden), (name, topic)));
            }
        }
    }
    let spark_axis = stats.axis(COARSE, HistoryRange::Auto, HistoryRange::Day);
    Ok(Json(TopicStatsList {
        sampled_at: stats.sampled_at,
        matched: rows.len(),
        topics: listing
            .page(rows)
            .map(|(name, topic)| TopicStats::new(name, topic, spark_axis, shows_configs(name)))
            .collect(),
        totals,
        spark_axis,
    }))
}

/// Get the history of a topic's rates and size
#[utoipa::path(
    get,
    path = "/api/v1/stats/topics/{topic}",
    tag = "stats",
    operation_id = "describe_topic_stats",
    params(HistoryParameters),
    responses((status = 200, description = "The statistics and their history", body = TopicHistory))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(name): NamedTopic,
    Parameters(wanted): Parameters<HistoryParameters>,
) -> Result<Json<TopicHistory>, Problem> {
    let id = gateway.client.describe_topic(&context, &name).await?.id.to_string();
    // The topic may be newer than the last sample.
    for fresh in [wanted.fresh, true] {
        let stats = gateway.monitor.stats(fresh).await?;
        if let Some(topic) = stats.topics.by_name.get(name.as_str()).filter(|it| it.id == id) {
            let axis = stats.axis(COARSE, wanted.range.unwrap_or_default(), HistoryRange::Day);
            return Ok(Json(TopicHistory {
                sampled_at: stats.sampled_at,
                topic: TopicStats::new(
                    name.as_str(),
                    topic,
                    axis,
                    gateway.allows(&context, Rule::Topic(DescribeConfigs), name.as_str()),
                ),
                axis,
                rate_in: topic.in_history.points(axis),
                rate_out: topic.out_history.points(axis),
                size_bytes: topic.size_history.points(axis),
            }));
        }
    }
    Err(Problem::not_found(
        "unknown_topic_or_partition",
        format!("topic {name} was deleted"),
    ))
}

impl Show {
    fn includes(self, topic: &Topic, now: i64) -> bool {
        match self {
            Show::All => true,
            Show::Written => topic.last_write > Some(now - DAY_MS),
            Show::Unread => topic.current.groups + topic.current.processors == 0,
        }
    }
}

impl Sort {
    fn key<'a>(self, name: &'a str, topic: &Topic) -> Option<SortKey<'a>> {
        let current = &topic.current;
        Some(SortKey::Number(match self {
            Sort::Name => return Some(SortKey::Text(name)),
            Sort::Partitions => topic.partitions.len() as i64,
            Sort::Messages => current.messages?,
            Sort::Size => current.size_bytes?,
            Sort::RateIn => (topic.rate_in.rate()? * 1e3).round() as i64,
            Sort::RateOut => (topic.rate_out.rate()? * 1e3).round() as i64,
            Sort::Retention => match current.retention.ms? {
                ms if ms >= 0 && current.retention.cleanup_policy.as_ref()?.contains("delete") => ms,
                _ => i64::MAX,
            },
            Sort::LastWrite => topic.last_write?,
            Sort::Readers => (current.groups + current.processors) as i64,
        }))
    }
}

impl TopicTotals {
    fn add(&mut self, name: &str, topic: &Topic, now: i64) {
        let size_bytes = topic.current.size_bytes.unwrap_or(0);
        self.topics += 1;
        self.written += usize::from(Show::Written.includes(topic, now));
        self.unread += usize::from(Show::Unread.includes(topic, now));
        self.partitions += topic.partitions.len();
        self.messages = self.messages.saturating_add(topic.current.messages.unwrap_or(0));
        self.size_bytes = self.size_bytes.saturating_add(size_bytes);
        if size_bytes > self.largest_size_bytes {
            (self.largest, self.largest_size_bytes) = (Some(name.to_owned()), size_bytes);
        }
    }
}

impl TopicStats {
    fn new(name: &str, topic: &Topic, axis: TimeAxis, shows_configs: bool) -> Self {
        let current = &topic.current;
        let retention = shows_configs.then_some(&current.retention);
        TopicStats {
            name: name.to_owned(),
            id: topic.id.clone(),
            internal: current.is_internal,
            pipeline: current.pipeline.clone(),
            partitions: topic.partitions.len(),
            replication_factor: current.replication_factor,
            under_replicated_partitions: current.under_replicated,
            offline_partitions: current.offline,
            messages: current.messages,
            size_bytes: current.size_bytes,
            disk_bytes: current.disk_bytes,
            rate_in: topic.rate_in.rate(),
            rate_out: topic.rate_out.rate(),
            cleanup_policy: retention.and_then(|it| it.cleanup_policy.clone()),
            retention_ms: retention.and_then(|it| it.ms),
            retention_bytes: retention.and_then(|it| it.bytes),
            last_write: topic.last_write,
            groups: current.groups,
            processors: current.processors,
            spark: topic.in_history.points(axis),
        }
    }
}
