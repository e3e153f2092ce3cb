//! Routes for the lag, trend and members of consumer groups.

use std::collections::BTreeMap;

use api::transactions::OpenTransaction;
use axum::Json;
use axum::extract::State;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::Rule;
use gateway::routes::parameters::{Caller, NamedGroup, Parameters};
use model::{BrokerId, TopicName};
use monitor::stats::Stats;
use monitor::stats::groups::{DepartedMember, Group, GroupFigures, LagRange, LagTrend};
use monitor::stats::series::{COARSE, HistoryRange, Points, TimeAxis};
use security::Operation::Describe;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::listing::{Direction, HistoryParameters, Listing, SortKey};
use crate::groups::{Member, members, readers};

const TOPICS_NAMED_MAX: usize = 10;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListParameters {
    /// List only groups whose names or topics contain this text, in any case.
    search: Option<String>,
    /// `behind`: only groups that are a minute or more behind. `empty`: only groups without members.
    #[param(inline)]
    show: Option<Show>,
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
    Behind,
    Empty,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Sort {
    Name,
    Lag,
    LagMs,
    Members,
    State,
}

/// A page of groups with their statistics.
#[derive(Serialize, ToSchema)]
pub(crate) struct GroupStatsList {
    sampled_at: i64,
    groups: Vec<GroupStats>,
    /// The number of groups on all pages.
    matched: usize,
    totals: GroupTotals,
    spark_axis: TimeAxis,
    /// False if a coordinator did not answer, so that groups may be missing.
    complete: bool,
}

/// Numbers of groups, regardless of `search` and `show`.
#[derive(Serialize, ToSchema)]
pub(crate) struct GroupTotals {
    groups: usize,
    behind: usize,
    empty: usize,
}

/// The statistics of a group. Null means unknown.
#[derive(Serialize, ToSchema)]
pub(crate) struct GroupStats {
    group: String,
    /// The group state, or `Unknown` while its coordinator does not answer.
    state: String,
    members: usize,
    /// The former number of members, if some left in the last 3 hours and were not replaced.
    #[schema(required)]
    members_before: Option<usize>,
    #[schema(required)]
    members_left_at: Option<i64>,
    /// The first 10 topics that it reads.
    topics: Vec<String>,
    topic_count: usize,
    /// End offsets minus committed offsets. Null if a partition has records but no committed offset.
    #[schema(required)]
    lag: Option<i64>,
    /// The limits of the lag, if it is null because a partition has no committed offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    lag_range: Option<LagRange>,
    /// An estimate of how long the oldest unread record has waited.
    #[schema(required)]
    lag_ms: Option<i64>,
    /// Whether `lag_ms` is a minute or more.
    behind: bool,
    trend: LagTrend,
    /// The time until the lag is zero, if the group is catching up.
    #[schema(required)]
    catch_up_ms: Option<i64>,
    /// Records written to its partitions a second. Both rates include transaction markers and aborted records.
    #[schema(required)]
    rate_written: Option<f64>,
    /// Records committed a second.
    #[schema(required)]
    rate_read: Option<f64>,
    /// The history of `lag`.
    spark: Points,
}

/// A group's statistics with its members, partitions and history.
#[derive(Serialize, ToSchema)]
pub(crate) struct GroupHistory {
    sampled_at: i64,
    group: GroupStats,
    assignor: String,
    #[schema(required)]
    coordinator: Option<i32>,
    members: Vec<Member>,
    /// The last 16 members that left, newest first.
    departed: Vec<DepartedMember>,
    /// The partitions that have committed offsets or a member. If all members have left, also the others that have records.
    partitions: Vec<PartitionLag>,
    axis: TimeAxis,
    lag: Points,
    rate_written: Points,
    rate_read: Points,
}

/// A group's statistics in one partition.
#[derive(Serialize, ToSchema)]
pub(crate) struct PartitionLag {
    topic: String,
    partition: i32,
    /// The id of the member that the partition is assigned to.
    #[schema(required)]
    member: Option<String>,
    #[schema(required)]
    committed: Option<i64>,
    /// The log start offset.
    #[schema(required)]
    start: Option<i64>,
    #[schema(required)]
    end: Option<i64>,
    /// Where readers of committed records stop. It is below `end` while a transaction is open.
    #[schema(required)]
    last_stable_offset: Option<i64>,
    /// The oldest open transaction, if one holds the partition back.
    #[schema(required)]
    held_back_by: Option<OpenTransaction>,
    #[schema(required)]
    lag: Option<i64>,
    #[schema(required)]
    lag_ms: Option<i64>,
    #[schema(required)]
    rate_written: Option<f64>,
    #[schema(required)]
    rate_read: Option<f64>,
}

/// List groups with their lag and its trend
#[utoipa::path(
    get,
    path = "/api/v1/stats/groups",
    tag = "stats",
    operation_id = "list_group_stats",
    params(ListParameters),
    responses((status = 200, description = "A page of groups", body = GroupStatsList))
)]
pub(crate) async fn list(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(wanted): Parameters<ListParameters>,
) -> Result<Json<GroupStatsList>, Problem> {
    let listing = Listing::new(wanted.search, wanted.order, wanted.offset, wanted.limit)?;
    let (show, sort) = (wanted.show.unwrap_or(Show::All), wanted.sort.unwrap_or(Sort::Name));
    let stats = gateway.monitor.stats(wanted.fresh).await?;
    let groups = stats.groups.by_name.iter();
    let visible = Vec::from_iter(groups.filter(|(name, _)| gateway.allows(&context, Rule::Group(Describe), name)));
    let shows = |topic: &TopicName| gateway.allows(&context, Rule::Topic(Describe), topic.as_str());
    let shown = |show: Show| {
        visible
            .iter()
            .copied()
            .filter(move |(_, group)| show.includes(&group.current))
    };
    let rows: Vec<_> = shown(show)
        .filter(|(name, group)| {
            listing.matches(name)
                || group
                    .current
                    .topics
                    .iter()
                    .any(|it| listing.matches(it.as_str()) && shows(it))
        })
        .map(|(name, group)| (sort.key(name, &group.current), (name, group)))
        .collect();
    let [groups, behind, empty] = [Show::All, Show::Behind, Show::Empty].map(|show| shown(show).count());
    let spark_axis = stats.axis(COARSE, HistoryRange::Auto, HistoryRange::ThreeHours);
    Ok(Json(GroupStatsList {
        sampled_at: stats.sampled_at,
        matched: rows.len(),
        groups: listing
            .page(rows)
            .map(|(name, group)| GroupStats::new(name, group, spark_axis, &shows))
            .collect(),
        totals: GroupTotals { groups, behind, empty },
        spark_axis,
        complete: stats.groups.is_complete,
    }))
}

/// Get a group's lag by partition, and its history
#[utoipa::path(
    get,
    path = "/api/v1/stats/groups/{group}",
    tag = "stats",
    operation_id = "describe_group_stats",
    params(HistoryParameters),
    responses((status = 200, description = "The statistics and their history", body = GroupHistory))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(id): NamedGroup,
    Parameters(wanted): Parameters<HistoryParameters>,
) -> Result<Json<GroupHistory>, Problem> {
    let stats = gateway.monitor.stats_of_group(id.as_str(), wanted.fresh).await?;
    let Some(group) = stats.groups.by_name.get(id.as_str()) else {
        return Err(if stats.groups.is_complete {
            Problem::not_found("group_id_not_found", format!("group {id} does not exist"))
        } else {
            let detail = format!("group {id} was not found, but not all coordinators answered");
            Problem::unavailable("coordinator_not_available", detail)
        });
    };
    let axis = stats.axis(COARSE, wanted.range.unwrap_or_default(), HistoryRange::ThreeHours);
    let description = group.current.description.as_ref();
    let shows = |topic: &TopicName| gateway.allows(&context, Rule::Topic(Describe), topic.as_str());
    let mut partitions = partitions(&stats, &group.current);
    partitions.retain(|it| gateway.allows(&context, Rule::Topic(Describe), &it.topic));
    for open in partitions.iter_mut().filter_map(|it| it.held_back_by.as_mut()) {
        open.transactional_id
            .take_if(|id| !gateway.allows(&context, Rule::Transaction(Describe), id));
    }
    Ok(Json(GroupHistory {
        sampled_at: stats.sampled_at,
        group: GroupStats::new(id.as_str(), group, axis, &shows),
        assignor: description.map(|it| it.assignor.clone()).unwrap_or_default(),
        coordinator: description.and_then(|it| it.coordinator).map(BrokerId::get),
        members: description.map(members).unwrap_or_default(),
        departed: group.departed.clone(),
        partitions,
        axis,
        lag: group.lag_history.points(axis),
        rate_written: group.written_history.points(axis),
        rate_read: group.read_history.points(axis),
    }))
}

fn partitions(stats: &Stats, group: &GroupFigures) -> Vec<PartitionLag> {
    let readers = group.description.as_ref().map(readers).unwrap_or_default();
    let names = readers
        .keys()
        .copied()
        .chain(group.uncommitted.iter().map(|(name, _)| name));
    let mut positions: BTreeMap<_, _> = names.map(|name| (name, None)).collect();
    positions.extend(group.positions.iter().map(|it| (&it.partition, Some(it))));
    let rows = positions.into_iter().map(|(name, position)| {
        let log = stats.topics.partition(name);
        let oldest = stats.open_transactions.get(name).and_then(|open| open.first());
        let end = log.and_then(|it| it.end);
        PartitionLag {
            topic: name.topic.to_string(),
            partition: name.partition.get(),
            member: readers.get(name).map(ToString::to_string),
            committed: position.map(|it| it.committed),
            start: log.and_then(|it| it.start),
            end,
            last_stable_offset: end.map(|end| oldest.map_or(end, |it| it.start_offset.min(end))),
            held_back_by: oldest.cloned(),
            lag: position.and_then(|it| it.lag),
            lag_ms: position.and_then(|it| it.lag_ms(stats.sampled_at)),
            rate_written: log.and_then(|it| it.rate_in.rate()),
            rate_read: position.and_then(|it| it.rate_read.rate()),
        }
    });
    rows.collect()
}

impl Show {
    fn includes(self, group: &GroupFigures) -> bool {
        match self {
            Show::All => true,
            Show::Behind => group.is_behind(),
            Show::Empty => group.description.is_some() && group.members() == 0,
        }
    }
}

impl Sort {
    fn key<'a>(self, name: &'a str, group: &'a GroupFigures) -> Option<SortKey<'a>> {
        Some(match self {
            Sort::Name => SortKey::Text(name),
            Sort::State => SortKey::Text(group.state()),
            Sort::Lag => SortKey::Number(group.lag.or(group.lag_range().map(|it| it.max))?),
            Sort::LagMs => SortKey::Number(group.lag_ms?),
            Sort::Members => SortKey::Number(group.members() as i64),
        })
    }
}

impl GroupStats {
    fn new(name: &str, group: &Group, axis: TimeAxis, shows: &dyn Fn(&TopicName) -> bool) -> Self {
        let current = &group.current;
        let topics = Vec::from_iter(current.topics.iter().filter(|it| shows(it)));
        GroupStats {
            group: name.to_owned(),
            state: current.state().to_owned(),
            members: current.members(),
            members_before: group.shrinkage.map(|it| it.members_before),
            members_left_at: group.shrinkage.map(|it| it.time),
            topics: topics.iter().take(TOPICS_NAMED_MAX).map(ToString::to_string).collect(),
            topic_count: topics.len(),
            lag: current.lag,
            lag_range: current.lag_range(),
            lag_ms: current.lag_ms,
            behind: current.is_behind(),
            trend: current.trend(),
            catch_up_ms: current.catch_up_ms(),
            rate_written: current.rate_written.rate(),
            rate_read: current.rate_read.rate(),
            spark: group.lag_history.points(axis),
        }
    }
}
