//! Routes to see why a processor left records out, and to redrive them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use api::comparison::RowPreview;
use axum::Json;
use axum::extract::State;
use client::{CallContext, Client};
use deployment::ProcessorName;
use deployment::running::{ProcessorStatus, TaskStatus};
use gateway::bodies::SmallBody;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedProcessor};
use gateway::{Gateway, fields};
use model::record_batch::Record;
use model::{Offset, TopicPartition};
use monitor::lookups::records_at;
use monitor::stats::processors::total;
use processors::dead_letters::{self, Backlog, LETTERS_MAX, Letter, RedriveOptions, Scan};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::processors::unknown;

/// The most dead letters that are grouped, and their size. The partitions share both.
const SCANNED_MAX: usize = 10_000;
const SCANNED_BYTES_MAX: usize = 32 << 20;
const REASONS_MAX: usize = 50;
const LATEST_MAX: usize = 20;
const EXAMPLES_MAX: usize = 10;
const PREVIEW_BYTES_MAX: usize = 1024;

/// The records that a processor left out.
#[derive(Serialize, ToSchema)]
pub(crate) struct Rejections {
    dead_letter_topic: String,
    /// The number of dead letters that have not been redriven. Beyond 100,000 or 16 MiB, it also counts the offsets that
    /// transactions take.
    pending: i64,
    /// How many of them were grouped: the newest 10,000, and at most 32 MiB.
    scanned: usize,
    /// The 50 most frequent reasons, most frequent first.
    reasons: Vec<RejectionReason>,
    /// The last 20 dead letters.
    latest: Vec<DeadLetter>,
    late: SkippedRows,
    null_keys: SkippedRows,
    /// Set if a redrive can lose records, because they are late for a window, a join by time, `sort` or `dedupe`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    redrive_warning: Option<String>,
}

/// Dead letters whose reasons differ only in numbers.
#[derive(Serialize, ToSchema)]
pub(crate) struct RejectionReason {
    /// The reason of the example.
    reason: String,
    count: usize,
    example: DeadLetter,
}

/// A record of the dead-letter topic.
#[derive(Clone, Serialize, ToSchema)]
pub(crate) struct DeadLetter {
    reason: String,
    #[schema(inline)]
    kind: LetterKind,
    /// The version of the processor that rejected it.
    #[schema(required)]
    version: Option<u64>,
    /// Whether it was rejected again after a redrive.
    redriven: bool,
    #[schema(required)]
    source: Option<SourceRow>,
    record: RowPreview,
}

/// `row`: an input record. `result`: a result or a window, which cannot be redriven.
#[derive(Clone, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum LetterKind {
    Row,
    Result,
}

/// The input record that caused a dead letter.
#[derive(Clone, Serialize, ToSchema)]
pub(crate) struct SourceRow {
    topic: String,
    partition: i32,
    offset: i64,
}

/// Input records that are counted but do not become dead letters.
#[derive(Serialize, ToSchema)]
pub(crate) struct SkippedRows {
    /// The total, as in the processor's status.
    count: u64,
    reason: String,
    /// The latest such record of up to 10 tasks, since they started.
    examples: Vec<RowPreview>,
}

/// The result of a redrive, in numbers of dead letters.
#[derive(Serialize, ToSchema)]
pub(crate) struct Redriven {
    /// Copied to the input topic.
    sent: usize,
    /// Passed over: results, duplicates and records whose content was omitted.
    skipped: usize,
    /// Left for the next request.
    remaining: i64,
    /// Left for the cause in `held_because`, with the dead letters after them.
    held: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline, nullable = false)]
    held_because: Option<Hold>,
    /// Set if the copies can be dropped as late. `dry_run` shows it before anything is sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    warning: Option<String>,
}

/// `rejected_again`: this version has rejected a copy again, so deploy a new one. `right_side`: a record from the right side of a
/// join cannot be redriven, so write it again yourself and then pass over it with `skip_right_side`.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Hold {
    RejectedAgain,
    RightSide,
}

/// A request to redrive dead letters.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Redrive)]
pub(crate) struct RedriveRequest {
    /// Maximum number of dead letters to handle. Defaults to 10,000.
    #[schema(minimum = 1, maximum = 10_000)]
    limit: Option<usize>,
    /// Report the numbers without sending anything.
    #[serde(default)]
    dry_run: bool,
    /// Pass over records from the right side of a join, which cannot be redriven. By default they are held.
    #[serde(default)]
    skip_right_side: bool,
}

/// List a processor's rejected and late records by reason
#[utoipa::path(
    get,
    path = "/api/v1/processors/{name}/rejections",
    tag = "processors",
    operation_id = "list_rejections",
    responses((status = 200, description = "The reasons with examples", body = Rejections))
)]
pub(crate) async fn list(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
) -> Result<Json<Rejections>, Problem> {
    let client = &gateway.client;
    let status = gateway.plugins.status(&name).ok_or_else(|| unknown(&name))?;
    let backlog = Backlog::find(&gateway.plugins, &context, &name).await?;
    let _permit = gateway.reads.turns.take(name.dead_letter_topic().to_string()).await;
    let (mut reasons, latest) = group(client, &context, &backlog).await?;
    let pending = backlog.count(client, &context).await;
    let scanned = reasons.iter().map(|it| it.count).sum();
    reasons.sort_by_key(|it| Reverse(it.count));
    reasons.truncate(REASONS_MAX);
    Ok(Json(Rejections {
        dead_letter_topic: name.dead_letter_topic().to_string(),
        pending,
        scanned,
        reasons,
        latest,
        late: SkippedRows {
            count: total(&status, |task| task.late),
            reason: "the record arrived after its window and the grace period had ended".to_owned(),
            examples: examples(client, &context, &status, |task| task.last_late).await,
        },
        null_keys: SkippedRows {
            count: total(&status, |task| task.null_keys),
            reason: "the record has no key".to_owned(),
            examples: examples(client, &context, &status, |task| task.last_null_key).await,
        },
        redrive_warning: gateway.plugins.redrive_warning(&status.deployed),
    }))
}

/// Redrive a processor's dead letters
///
/// Copies rejected records to the end of the input topic. Other processors ignore the copies, but consumers of that topic
/// receive them. A record whose windows have closed counts as late. Repeat the request while `remaining` is above zero, and
/// after an error. It continues where the last one ended.
#[utoipa::path(
    post,
    path = "/api/v1/processors/{name}/redrive",
    tag = "processors",
    operation_id = "redrive_dead_letters",
    request_body = RedriveRequest,
    responses((status = 200, description = "What was sent and what is left", body = Redriven))
)]
pub(crate) async fn redrive(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<Json<Redriven>, Problem> {
    gateway.plugins.find(&name)?;
    redrive_letters(&gateway, context, name, body.parse()?).await
}

/// For a processor or a sink.
pub(crate) async fn redrive_letters(
    gateway: &Gateway,
    context: CallContext,
    name: ProcessorName,
    wanted: RedriveRequest,
) -> Result<Json<Redriven>, Problem> {
    let options = RedriveOptions {
        limit: fields::limit(wanted.limit, LETTERS_MAX, LETTERS_MAX)?,
        skips_right_side: wanted.skip_right_side,
        is_dry_run: wanted.dry_run,
    };
    let done = gateway.plugins.clone().redrive(context, name, options).await?;
    Ok(Json(Redriven {
        sent: done.sent,
        skipped: done.skipped,
        remaining: done.remaining,
        held: done.held,
        held_because: done.held_because.map(|hold| match hold {
            dead_letters::Hold::RejectedAgain => Hold::RejectedAgain,
            dead_letters::Hold::RightSide => Hold::RightSide,
        }),
        warning: done.warning,
    }))
}

/// Returns all reasons of the newest dead letters, and the last letters.
async fn group(
    client: &Client,
    context: &CallContext,
    backlog: &Backlog,
) -> Result<(Vec<RejectionReason>, Vec<DeadLetter>), Problem> {
    let (mut reasons, mut latest) = (BTreeMap::<String, (usize, DeadLetter)>::new(), Vec::new());
    // Small partitions come first and leave the rest of their share to the others.
    let mut partitions: Vec<_> = backlog.pending.iter().collect();
    partitions.sort_by_key(|(_, offsets)| Reverse(offsets.end - offsets.start));
    let (mut letters_left, mut bytes_left) = (SCANNED_MAX, SCANNED_BYTES_MAX);
    while let Some((partition, offsets)) = partitions.pop() {
        let [letters_max, bytes_max] = [letters_left, bytes_left].map(|left| left / (partitions.len() + 1));
        let offsets = offsets.start.max(offsets.end - letters_max as i64)..offsets.end;
        let (letters, size_bytes) = newest(client, context, partition, offsets, bytes_max).await?;
        (letters_left, bytes_left) = (
            letters_left.saturating_sub(letters.len()),
            bytes_left.saturating_sub(size_bytes),
        );
        latest.extend(letters.iter().take(LATEST_MAX).cloned());
        for letter in letters {
            let pattern = letter.reason.replace(|it: char| it.is_ascii_digit(), "");
            let (count, example) = reasons.entry(pattern).or_insert_with(|| (0, letter.clone()));
            *count += 1;
            if letter.record.timestamp > example.record.timestamp {
                *example = letter;
            }
        }
        latest.sort_by_key(|it| Reverse(it.record.timestamp));
        latest.truncate(LATEST_MAX);
    }
    let reasons = reasons.into_values().map(|(count, example)| RejectionReason {
        reason: example.reason.clone(),
        count,
        example,
    });
    Ok((reasons.collect(), latest))
}

/// Returns letters, newest first, and their size. Reads backwards in growing ranges, so that the limit cuts off old ones.
async fn newest(
    client: &Client,
    context: &CallContext,
    partition: &TopicPartition,
    mut unread: Range<i64>,
    bytes_max: usize,
) -> Result<(Vec<DeadLetter>, usize), Problem> {
    let (mut letters, mut size_bytes, mut length) = (Vec::new(), 0, 1);
    while !unread.is_empty() && size_bytes < bytes_max {
        let start = unread.start.max(unread.end - length);
        let mut scan = Scan::new(client, context, partition, start..unread.end);
        while size_bytes + scan.size_bytes < bytes_max
            && let Some(record) = scan.next().await?
        {
            letters.push(DeadLetter::new(partition, &record));
        }
        (unread.end, size_bytes, length) = (start, size_bytes + scan.size_bytes, length * 2);
    }
    letters.sort_by_key(|it| Reverse(it.record.offset));
    Ok((letters, size_bytes))
}

async fn examples(
    client: &Client,
    context: &CallContext,
    status: &ProcessorStatus,
    offset: fn(&TaskStatus) -> Option<Offset>,
) -> Vec<RowPreview> {
    let address = |task: &TaskStatus| {
        let partition = status.deployed.deployment.input.partition(task.partition);
        Some((partition, offset(task)?.get()))
    };
    let addresses = status.tasks.iter().filter_map(address).take(EXAMPLES_MAX).collect();
    let found = records_at(client, context, addresses, preview_row).await;
    // After compaction, another record may follow the offset.
    found
        .into_iter()
        .filter_map(|((_, offset), row)| row.filter(|it| it.offset == offset))
        .collect()
}

impl DeadLetter {
    fn new(partition: &TopicPartition, record: &Record) -> Self {
        let letter = Letter::new(record);
        DeadLetter {
            reason: preview(letter.reason().as_bytes()),
            kind: if letter.is_result() {
                LetterKind::Result
            } else {
                LetterKind::Row
            },
            version: letter.version(),
            redriven: letter.is_redriven(),
            source: letter.source().map(|(topic, partition, offset)| SourceRow {
                topic: preview(topic.as_bytes()),
                partition,
                offset,
            }),
            record: preview_row(partition, record),
        }
    }
}

pub(super) fn preview_row(partition: &TopicPartition, record: &Record) -> RowPreview {
    RowPreview {
        topic: partition.topic.to_string(),
        partition: partition.partition.get(),
        offset: record.offset.get(),
        timestamp: record.timestamp.millis(),
        key: record.key.as_deref().map(preview),
        value: record.value.as_deref().map(preview),
        truncated: record
            .key
            .iter()
            .chain(&record.value)
            .any(|bytes| bytes.len() > PREVIEW_BYTES_MAX),
    }
}

fn preview(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(PREVIEW_BYTES_MAX)]).into_owned()
}
