//! `GET /api/v1/topics/{topic}/timeline`: how a topic's offsets are spread over time, from the time index.

use axum::Json;
use axum::extract::State;
use client::admin::OffsetSpec;
use client::clock::now;
use model::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::parameters::{Caller, NamedTopic, Parameters};
use super::positions;
use crate::gateway::Gateway;
use crate::problem::Problem;
use crate::read::{From, Reader};

const BUCKETS_DEFAULT: usize = 60;
const BUCKETS_MAX: usize = 500;
/// Each bucket takes one lookup in each partition.
const LOOKUPS_MAX: usize = 10_000;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct TimelineParameters {
    /// Milliseconds since 1970 or an RFC 3339 time. The default is the time of the first record.
    since: Option<String>,
    /// The end of the last bucket. The default is now.
    until: Option<String>,
    /// Maximum number of buckets. Topics with many partitions get fewer.
    #[param(minimum = 1, maximum = 500, default = 60)]
    buckets: Option<usize>,
    /// The partition to count. By default, all partitions are added up.
    #[param(minimum = 0)]
    partition: Option<i32>,
}

/// A period, divided into buckets of equal length.
#[derive(Serialize, ToSchema)]
pub(crate) struct Timeline {
    since: i64,
    until: i64,
    /// Empty if the topic has no records.
    buckets: Vec<TimelineBucket>,
}

/// A part of a timeline.
#[derive(Serialize, ToSchema)]
pub(crate) struct TimelineBucket {
    start: i64,
    /// The number of offsets. It is the number of records if timestamps ascend, and the topic has neither compaction nor
    /// transactions.
    offsets: i64,
}

/// Count records over time
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/timeline",
    tag = "records",
    operation_id = "topic_timeline",
    params(TimelineParameters),
    responses((status = 200, description = "The timeline", body = Timeline))
)]
pub(crate) async fn timeline(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    Parameters(wanted): Parameters<TimelineParameters>,
) -> Result<Json<Timeline>, Problem> {
    let (since, until) = positions::period(wanted.since.as_deref(), wanted.until.as_deref())?;
    let count = wanted.buckets.unwrap_or(BUCKETS_DEFAULT);
    if !(1..=BUCKETS_MAX).contains(&count) {
        return Err(Problem::invalid(format!(
            "`buckets` must be between 1 and {BUCKETS_MAX}"
        )));
    }
    let reader = Reader::new(&gateway.reads, &context, &topic);
    let partitions = reader
        .select(positions::partition(wanted.partition)?, &From::Earliest)
        .await?
        .online;
    let ends = reader.list(&partitions, OffsetSpec::Latest).await?;
    let at = |millis: i64| reader.list_some(&partitions, OffsetSpec::Time(Timestamp::from_millis(millis)));
    let first = at(0).await?.into_values().filter_map(|it| it?.timestamp).min();
    let until = until.map_or(now().millis() + 1, Timestamp::millis);
    let since = since.or(first).map_or(until, Timestamp::millis).clamp(0, until);
    let span = i128::from(first.map_or(0, |_| until - since));
    let count = span.min(count.min(LOOKUPS_MAX / partitions.len().max(1)) as i128);
    let mut edges = Vec::new();
    for number in 0..=count {
        let time = since + (span * number / count.max(1)) as i64;
        let found = at(time).await?.into_iter();
        let later = found.filter_map(|(index, found)| Some(ends.get(&index)?.since(found?.offset).max(0)));
        edges.push((time, later.fold(0, i64::saturating_add)));
    }
    let buckets = edges.array_windows().map(|[(start, from), (_, to)]| TimelineBucket {
        start: *start,
        offsets: (from - to).max(0),
    });
    let buckets = buckets.collect();
    Ok(Json(Timeline { since, until, buckets }))
}
