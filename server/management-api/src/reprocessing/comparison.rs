//! `GET /api/v1/processors/{name}/shadow/comparison`: compares the results of a processor and its shadow.

use std::collections::BTreeSet;
use std::ops::Range;

use api::comparison::{Comparison, ComparisonGap, DifferenceKind, ResultDifference};
use api::processor_status::lag;
use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use client::CallContext;
use client::admin::OffsetSpec;
use client::log_bounds::{bounds, offsets, partitions_of};
use deployment::{Deployment, ProcessorName};
use gateway::matching::{OutputRecord, Pair, pair};
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedProcessor, Parameters};
use gateway::routes::positions;
use gateway::{Gateway, fields};
use model::Timestamp;
use processors::blocking;
use processors::dead_letters::Scan;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::rejections::preview_row;

/// The most results that are read from each side, and their size.
const RESULTS_MAX: usize = 100_000;
const RESULT_BYTES_MAX: usize = 32 << 20;
/// The most examples of each kind of difference.
const EXAMPLES_MAX: usize = 10;
/// The most header names in an example, and the bytes of each.
const HEADERS_MAX: usize = 10;
const HEADER_NAME_BYTES_MAX: usize = 256;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ComparisonParameters {
    /// Compare only results with this timestamp or a later one, in milliseconds since 1970.
    #[param(minimum = 0, value_type = Option<i64>)]
    since: Option<String>,
    /// Compare only results with an earlier timestamp.
    #[param(minimum = 0, value_type = Option<i64>)]
    until: Option<String>,
    /// The most results to read from each side. Defaults to 100,000.
    #[param(minimum = 1, maximum = 100_000)]
    limit: Option<usize>,
}

/// Reads the two sides and notes what it cannot cover.
struct Reader<'a> {
    gateway: &'a Gateway,
    context: &'a CallContext,
    times: Range<i64>,
    limit: usize,
    gaps: BTreeSet<ComparisonGap>,
}

/// Compare a shadow's results with its processor's
///
/// Results are matched by output, key, window, timestamp and occurrence.
#[utoipa::path(
    get,
    path = "/api/v1/processors/{name}/shadow/comparison",
    tag = "processors",
    operation_id = "compare_shadow",
    params(ComparisonParameters),
    responses((status = 200, description = "The counts with examples", body = Comparison))
)]
pub(crate) async fn compare(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    Parameters(wanted): Parameters<ComparisonParameters>,
) -> Result<Json<Comparison>, Problem> {
    let mut reader = Reader::new(&gateway, &context, &wanted)?;
    let (primary, shadow) = (
        gateway.plugins.find_primary(&name)?,
        gateway.plugins.find_shadow(&name)?,
    );
    let _permit = gateway.reads.turns.take(shadow.name.to_string()).await;
    // A task writes its results before it commits, so those of the positions seen here are in the outputs.
    let positions = [&name, &shadow.name].map(|name| positions(&gateway, name));
    let old = reader.results(&primary).await?;
    let new = reader.results(&shadow.deployment).await?;
    // The input's end comes last. If both had reached it, neither has written since.
    let input = gateway.client.describe_topic(&context, &primary.input).await?;
    let ends = offsets(&gateway.client, &context, &partitions_of(&input), OffsetSpec::Latest).await?;
    let ends: Vec<_> = ends.into_values().map(Some).collect();
    let behind = [ComparisonGap::ProcessorBehind, ComparisonGap::ShadowBehind];
    let behind = behind.into_iter().zip(positions).filter(|(_, it)| *it != ends);
    reader.gaps.extend(behind.map(|(gap, _)| gap));
    let settings = |it: &Deployment| (it.operation.clone(), it.max_future_ms, it.extra_outputs.len());
    if settings(&primary) != settings(&shadow.deployment) {
        reader.gaps.insert(ComparisonGap::SettingsDiffer);
    }

    let mut comparison = Comparison {
        complete: reader.gaps.is_empty(),
        incomplete_because: reader.gaps.into_iter().map(Into::into).collect(),
        ..Comparison::default()
    };
    let count = move || {
        pair(&old, &new, |pair| add_pair(&mut comparison, &pair));
        Json(comparison)
    };
    Ok(blocking(count).await?)
}

/// The committed position of each task, or `None` for a task that lags on any input.
fn positions(gateway: &Gateway, name: &ProcessorName) -> Vec<Option<i64>> {
    let tasks = gateway.plugins.status(name).map(|it| it.tasks).unwrap_or_default();
    let positions = tasks.iter().map(|task| task.position.filter(|_| lag(task) == Some(0)));
    positions.map(|position| position.map(model::Offset::get)).collect()
}

impl<'a> Reader<'a> {
    fn new(gateway: &'a Gateway, context: &'a CallContext, wanted: &ComparisonParameters) -> Result<Self, Problem> {
        let limit = fields::limit(wanted.limit, RESULTS_MAX, RESULTS_MAX)?;
        let millis = |field, text: Option<&str>| {
            if text.is_some_and(|text| text.starts_with('-')) {
                return Err(Problem::field(field, "must not be negative"));
            }
            Ok(positions::time(field, text)?.map(Timestamp::millis))
        };
        let since = millis("since", wanted.since.as_deref())?;
        let until = millis("until", wanted.until.as_deref())?;

        Ok(Reader {
            gateway,
            context,
            times: since.unwrap_or(i64::MIN)..until.unwrap_or(i64::MAX),
            limit,
            gaps: BTreeSet::new(),
        })
    }

    /// Results outside the time range count towards the limits, so that those bound the work.
    async fn results(&mut self, deployment: &Deployment) -> Result<Vec<OutputRecord>, Problem> {
        let (client, context) = (&self.gateway.client, self.context);
        let (mut results, mut count, mut size_bytes) = (Vec::new(), 0, 0);
        for (output, topic) in deployment.outputs().enumerate() {
            let partitions = partitions_of(&client.describe_topic(context, topic).await?);
            let ranges = bounds(client, context, &partitions).await?;
            let starts = match Timestamp::from_wire(self.times.start.max(-1)) {
                Some(since) => Some(offsets(client, context, &partitions, OffsetSpec::Time(since)).await?),
                None => None,
            };
            for (partition, range) in &ranges {
                let start = match &starts {
                    Some(starts) => starts.get(partition).copied().unwrap_or(range.end),
                    None => range.start,
                };
                if range.start > 0 && start <= range.start {
                    self.gaps.insert(ComparisonGap::ResultsDeleted);
                }
                let mut scan = Scan::new(client, context, partition, start.max(range.start)..range.end);
                while let Some(record) = scan.next().await? {
                    count += 1;
                    if count > self.limit || size_bytes + scan.size_bytes > RESULT_BYTES_MAX {
                        self.gaps.insert(ComparisonGap::LimitReached);
                        return Ok(results);
                    }
                    if self.times.contains(&record.timestamp.millis()) {
                        let partition = partition.clone();
                        results.push(OutputRecord {
                            output,
                            partition,
                            record,
                        });
                    }
                }
                size_bytes += scan.size_bytes;
            }
        }
        Ok(results)
    }
}

fn add_pair(comparison: &mut Comparison, pair: &Pair<'_>) {
    let (count, kind, old, new) = match *pair {
        Pair::Same => return comparison.same += 1,
        Pair::Changed(old, new) => (&mut comparison.changed, DifferenceKind::Changed, Some(old), Some(new)),
        Pair::Missing(old) => (&mut comparison.missing, DifferenceKind::Missing, Some(old), None),
        Pair::Extra(new) => (&mut comparison.extra, DifferenceKind::Extra, None, Some(new)),
    };
    *count += 1;
    if *count <= EXAMPLES_MAX {
        let window = old.or(new).map(OutputRecord::window).unwrap_or_default();
        let [window_start, window_end] = window.map(|text| std::str::from_utf8(text?).ok()?.parse().ok());
        let preview = |result: &OutputRecord| preview_row(&result.partition, &result.record);
        let headers = old.zip(new).into_iter().flat_map(|(old, new)| old.changed_headers(new));
        let text = |name: &Bytes| String::from_utf8_lossy(&name[..name.len().min(HEADER_NAME_BYTES_MAX)]).into_owned();
        comparison.examples.push(ResultDifference {
            kind: kind.into(),
            window_start,
            window_end,
            processor: old.map(preview),
            shadow: new.map(preview),
            changed_headers: headers.take(HEADERS_MAX).map(text).collect(),
        });
    }
}
