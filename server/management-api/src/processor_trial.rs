//! `POST /api/v1/processors/{name}/test`: runs a deployment on records of its input, and writes nothing.

use api::processor_logs::LogLevel;
use axum::Json;
use axum::extract::State;
use client::{CallContext, FetchLimits, Isolation, Start};
use deployment::Deployment;
use deployment::records::From;
use deployment::trial::TrialRecord;
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::problem::{Document, Problem};
use gateway::routes::parameters::{Caller, NamedProcessor, Parameters, checked_limit};
use model::{Arrivals, ErrorCode, Offset, PartitionIndex, TopicName, TopicPartition};
use plugin::logs::LogEntry;
use plugin::{Batch, BatchBuilder};
use processors::check_time;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::processor_spec::ProcessorSpec;
use crate::processor_state::{ProcessorStore, StoreEntry};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1_000;
/// A stream finds its partners only if much of the table is read.
const TABLE_RECORDS_MAX: usize = 50_000;
/// The size after which the sample of an input ends.
const SAMPLE_BYTES_MAX: usize = 16 << 20;
const FETCHES_MAX: usize = 64;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct TestParameters {
    /// The partition to take the records from (default 0).
    #[param(minimum = 0)]
    partition: Option<i32>,
    /// The most records to take from each stream (default 100).
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// What a processor would do with a sample of its input.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorTest {
    /// The number of records in the sample.
    records: usize,
    results: Vec<TestRecord>,
    /// What would go to the dead-letter topic.
    rejections: Vec<TestRecord>,
    /// The records that were too late to have any effect.
    late: Vec<TestRecord>,
    /// Whether a list above was cut at 1000 records or 4 MiB, or a table was too large to be read whole.
    truncated: bool,
    /// The number of records that had no key or no value, or were late for any of their windows.
    skipped: usize,
    /// The first 100 entries of each store, after the last record. Windows that are still open are here.
    state: Vec<ProcessorStore>,
    logs: Vec<TestLogLine>,
    /// Why the processor could not go on, or null.
    #[schema(required)]
    error: Option<String>,
}

/// A result, or a record that was rejected or late.
#[derive(Serialize, ToSchema)]
pub(crate) struct TestRecord {
    /// The topic that would receive the record. Null for a late record without a late topic.
    #[schema(required)]
    topic: Option<String>,
    #[serde(flatten)]
    content: StoreEntry,
    /// The topic of the record that led to this one.
    input: String,
    /// The offset of that record. Null if a timer did.
    #[schema(required)]
    offset: Option<i64>,
    /// Why the record was rejected or late.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    reason: Option<String>,
}

/// A message that the module has logged.
#[derive(Serialize, ToSchema)]
pub(crate) struct TestLogLine {
    level: LogLevel,
    message: String,
}

impl TestLogLine {
    pub(crate) fn show(entry: LogEntry) -> Self {
        TestLogLine {
            level: entry.level.into(),
            message: entry.message,
        }
    }
}

/// Test a processor
///
/// Runs the specification on records of one input partition, with an empty state. Nothing is written or created, and the
/// processor need not exist. The sample begins at `from`. With `latest`, it is the last records. A table on the right
/// side of a join is read from its beginning. A node runs one test at a time, for about 10 seconds at most.
#[utoipa::path(
    post,
    path = "/api/v1/processors/{name}/test",
    tag = "processors",
    operation_id = "test_processor",
    params(TestParameters),
    request_body = ProcessorSpec<'_>,
    responses(
        (status = 200, description = "The outcome", body = ProcessorTest),
        (status = 422, description = "The specification is invalid; see `field`", body = Document),
    )
)]
pub(crate) async fn test(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    Parameters(wanted): Parameters<TestParameters>,
    body: SmallBody,
) -> Result<Json<ProcessorTest>, Problem> {
    let deployment = body.parse::<ProcessorSpec<'_>>()?.read()?;
    let partition = PartitionIndex::from_wire(wanted.partition.unwrap_or(0));
    let partition = partition.ok_or_else(|| Problem::invalid("`partition` must not be negative"))?;
    let limit = checked_limit(wanted.limit, LIMIT_DEFAULT, LIMIT_MAX)?;
    gateway.plugins.check_module(&deployment)?;

    // The samples may wait for a partition, so they are read before the node's only turn for trials is taken.
    let reading = gateway.reads.turns.take(format!("trial of {}", deployment.input)).await;
    let (rows, is_table_cut) = samples(&gateway, &context, &deployment, partition, limit).await?;
    let turn = gateway.trials.clone().lock_owned().await;
    drop(reading);

    let records = rows.iter().map(Batch::len).sum();
    let report = gateway
        .plugins
        .trial(&context, name.clone(), deployment.clone(), rows, turn)
        .await?;
    let show = |topic: Option<&TopicName>, record: TrialRecord| TestRecord {
        topic: topic.map(ToString::to_string),
        content: StoreEntry::show(
            record.key.as_deref(),
            record.value.as_deref(),
            record.window,
            Some(record.timestamp),
        ),
        input: deployment.input_at(record.input).to_string(),
        offset: record.offset.map(Offset::get),
        reason: record.reason,
    };
    let dead_letters = name.dead_letter_topic();
    Ok(Json(ProcessorTest {
        records,
        results: report
            .results
            .into_iter()
            .map(|it| show(deployment.outputs().nth(it.output as usize), it))
            .collect(),
        rejections: report
            .rejections
            .into_iter()
            .map(|it| show(Some(&dead_letters), it))
            .collect(),
        late: report
            .late
            .into_iter()
            .map(|it| show(deployment.late_topic.as_ref(), it))
            .collect(),
        truncated: report.is_truncated || is_table_cut,
        skipped: report.skipped,
        state: report
            .state
            .into_iter()
            .map(|(store, page)| ProcessorStore::show(store, partition, &page))
            .collect(),
        logs: report.logs.into_iter().map(TestLogLine::show).collect(),
        error: report.error,
    }))
}

/// A batch of each input, and whether a table has more records.
async fn samples(
    gateway: &Gateway,
    context: &CallContext,
    deployment: &Deployment,
    partition: PartitionIndex,
    limit: usize,
) -> Result<(Vec<Batch>, bool), Problem> {
    let start = match deployment.from {
        From::Earliest => Start::Earliest,
        From::Latest => Start::Last(limit as u64),
        From::Offset(offset) => Start::Offset(offset),
        From::Time(time) => Start::Time(time),
    };
    let (mut rows, mut is_table_cut) = (Vec::new(), false);
    for (input, (field, topic)) in (0..).zip(deployment.read_topics()) {
        let is_table = input == 1 && deployment.operation.joins_table();
        let (start, limit) = if is_table {
            (Start::Earliest, TABLE_RECORDS_MAX)
        } else {
            (start, limit)
        };
        let partition = topic.partition(partition);
        let sampled = sample(gateway, context, &partition, input, start, limit).await;
        let (batch, is_whole) = sampled.map_err(|error| match error.code() {
            ErrorCode::UnknownTopicOrPartition => {
                let detail = format!(
                    "`{field}`: topic {topic} or its partition {} does not exist",
                    partition.partition
                );
                Problem::unprocessable("unknown_topic", detail).of_field(field)
            }
            _ => error.into(),
        })?;
        check_time(&gateway.client, context, deployment, topic).await?;
        is_table_cut |= is_table && !is_whole;
        rows.push(batch);
    }
    Ok((rows, is_table_cut))
}

/// Also returns whether the sample reaches the end of the partition.
async fn sample(
    gateway: &Gateway,
    context: &CallContext,
    partition: &TopicPartition,
    input: u32,
    mut start: Start,
    limit: usize,
) -> Result<(Batch, bool), client::Error> {
    let (mut builder, mut next) = (
        BatchBuilder::new(input, partition.partition, Offset::ZERO),
        Offset::ZERO,
    );
    let mut arrivals = Arrivals::default();
    for _ in 0..FETCHES_MAX {
        let limits = FetchLimits {
            records_max: limit - builder.len(),
            isolation: Isolation::ReadCommitted,
            wants_arrivals: true,
            ..FetchLimits::default()
        };
        let fetched = gateway.client.fetch(context, partition, start, &limits).await?;
        arrivals.extend(fetched.arrivals.as_slice().iter().copied());
        for record in &fetched.records {
            if builder.is_empty() {
                builder = BatchBuilder::new(input, partition.partition, record.offset);
            }
            let headers = record
                .headers
                .iter()
                .map(|header| (&header.key[..], header.value.as_deref()));
            let (key, value) = (record.key.as_deref(), record.value.as_deref());
            // Only a malformed batch has offsets that do not increase.
            let fits = record.offset >= next && builder.len() < limit && builder.arena_bytes() < SAMPLE_BYTES_MAX;
            if !fits
                || builder
                    .push(record.offset, record.timestamp, key, value, headers)
                    .is_err()
            {
                return Ok((builder.finish().with_arrivals(arrivals), false));
            }
            next = record.offset.plus(1);
        }
        if fetched.next >= fetched.end || builder.len() == limit {
            return Ok((builder.finish().with_arrivals(arrivals), fetched.next >= fetched.end));
        }
        start = Start::Offset(fetched.next);
    }
    Ok((builder.finish().with_arrivals(arrivals), false))
}
