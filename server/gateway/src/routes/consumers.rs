//! Routes to consume as a member of a group. The client keeps only the consumer's name.
//!
//! A poll always starts at the last commit, so a lost response or a lost node can only repeat records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::group_member::Commit;
use model::{Offset, PartitionIndex, TopicName, TopicPartition};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::consume::{Formats, ReadRecord};
use super::parameters::{Caller, topic_name};
use crate::bodies::{SmallBody, at_most};
use crate::consumers::{
    ConsumerId, Delivery, PAGE_BYTES_MAX, PAGE_RECORDS_MAX, ReadLimits, Reset, Settings, Source, TOPICS_MAX,
    idle_timeout,
};
use crate::fields::{self, parsed};
use crate::format::{Embedded, Format, ReadFormat};
use crate::gateway::Gateway;
use crate::isolation::{IsolationLevel, isolation};
use crate::problem::{Document, Problem};
use crate::response_memory;

const LIMIT_DEFAULT: usize = 100;
const WAIT_MS_DEFAULT: u64 = 1000;
const WAIT_MS_MAX: u64 = 30_000;

#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "it only documents the path")]
struct ConsumerPath {
    /// The group's name.
    group: String,
    /// The consumer's name. Give each process its own.
    name: String,
}

/// What a consumer reads.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"topics": ["hello"]})))]
pub(crate) struct ConsumerPoll {
    /// The topics. A different list than in the last poll rebalances the group.
    #[serde(deserialize_with = "at_most::<_, _, TOPICS_MAX>")]
    #[schema(min_items = 1, max_items = 1000)]
    topics: Vec<String>,
    /// Where to start in a partition without a committed offset (default `earliest`). Only the poll that creates the
    /// consumer sets this.
    from: Option<ConsumerStart>,
    /// Maximum number of records to return (default 100).
    #[schema(minimum = 1, maximum = 10_000)]
    limit: Option<usize>,
    /// Milliseconds to wait if no record is available (default 1000).
    #[schema(maximum = 30_000)]
    wait: Option<u64>,
    /// The format of returned keys (default `text`).
    key_format: Option<ReadFormat>,
    /// The format of returned values (default `json`).
    value_format: Option<ReadFormat>,
    /// Whether the records of open and aborted transactions are returned (default `read_committed`). All polls of a consumer
    /// must agree.
    isolation_level: Option<IsolationLevel>,
    /// The consumer leaves the group after this many milliseconds without a request (default 300000). Only the poll
    /// that creates the consumer sets this.
    #[schema(minimum = 1000, maximum = 3_600_000)]
    idle_timeout_ms: Option<u64>,
}

/// The start position in a partition without a committed offset.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ConsumerStart {
    Earliest,
    Latest,
}

/// Records that the group has not committed.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct PolledRecords {
    records: Vec<PolledRecord>,
    /// The offsets that commit these records. They also pass transaction markers, so they can move without records.
    offsets: Vec<ConsumerOffset>,
    /// The offset of the first record of each partition, for an atomic write. Absent if there are no records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    starts: Vec<ConsumerOffset>,
    /// Offsets that were deleted before the group committed them. Absent if there are none. With transactions, they can be
    /// those of markers and aborted records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deleted_unread: Vec<DeletedOffsets>,
}

/// The offsets of a partition from `start` up to, but not including, `end`.
#[derive(Serialize, ToSchema)]
pub(crate) struct DeletedOffsets {
    topic: String,
    partition: i32,
    start: i64,
    end: i64,
}

/// A stored record and its topic.
#[derive(Serialize, ToSchema)]
pub(crate) struct PolledRecord {
    topic: String,
    #[serde(flatten)]
    record: ReadRecord,
}

/// A position in a partition.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConsumerOffset {
    topic: String,
    #[schema(minimum = 0)]
    partition: i32,
    /// The next offset to read: that of the last processed record plus one.
    #[schema(minimum = 0)]
    offset: i64,
}

/// What to commit.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConsumerCommit {
    /// If omitted, all records of the last poll are committed.
    offsets: Option<Vec<ConsumerOffset>>,
}

/// The offsets that a commit moved.
#[derive(Serialize, ToSchema)]
pub(crate) struct ConsumerCommitted {
    offsets: Vec<ConsumerOffset>,
}

/// A consumer and its assignment.
#[derive(Serialize, ToSchema)]
pub(crate) struct ConsumerDetail {
    group: String,
    name: String,
    /// The broker that runs the consumer.
    broker: Option<i32>,
    topics: Vec<String>,
    /// Whether the consumer is waiting for an assignment.
    rebalancing: bool,
    /// The assigned partitions of each topic.
    partitions: BTreeMap<String, Vec<i32>>,
}

/// Read records as a member of a group
///
/// The first poll creates the consumer and waits for its assignment. Each poll starts at the group's committed offsets,
/// so records are returned again until you commit them. Any broker accepts the request.
#[utoipa::path(
    post,
    path = "/api/v1/groups/{group}/consumers/{name}/poll",
    tag = "groups",
    operation_id = "poll_consumer",
    params(ConsumerPath),
    request_body = ConsumerPoll,
    responses((status = 200, description = "Records", body = PolledRecords))
)]
pub(crate) async fn poll(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    id: ConsumerId,
    body: SmallBody,
) -> Result<Json<PolledRecords>, Problem> {
    let wanted: ConsumerPoll = body.parse()?;
    drop(body);
    let (topics, limits, settings) = (wanted.topics()?, wanted.limits()?, wanted.settings()?);
    for topic in &topics {
        gateway.client.topic(&context, topic).await?;
    }
    let consumer = gateway.consumers.get_or_create(&id, context.clone(), settings).await?;
    if consumer.settings.isolation != settings.isolation {
        let reason = "differs from that of the poll that created this consumer; delete the consumer first";
        return Err(Problem::field("isolation_level", reason));
    }
    consumer.set_source(Source::Topics(topics))?;
    let page = match consumer.read(&limits, None).await {
        // The node is stopping or the consumer was replaced. The next poll finds or creates its successor.
        Err(crate::consumers::Error::Unknown(..)) => return Err(consumer.rebalancing().into()),
        page => page?,
    };
    consumer.authorize(&context, &page)?;
    let formats = Formats::new(wanted.key_format, wanted.value_format);
    let mut records = Vec::new();
    for (TopicPartition { topic, partition }, stored) in &page.records {
        let stored: Vec<_> = stored.iter().map(|record| (*partition, record.clone())).collect();
        let shown = formats.show(&gateway, &context, topic, &stored).await?.into_iter();
        records.extend(shown.map(|record| PolledRecord {
            topic: topic.to_string(),
            record,
        }));
    }
    if !consumer.hand_over(&page) {
        return Ok(Json::default());
    }
    let deleted = page.deleted_unread.iter().map(|(name, offsets)| DeletedOffsets {
        topic: name.topic.to_string(),
        partition: name.partition.get(),
        start: offsets.start.get(),
        end: offsets.end.get(),
    });
    // A partition can have several runs of records, and the last entry of a key counts.
    let runs = page.records.iter().rev();
    let starts = runs.filter_map(|(partition, records)| Some((partition.clone(), records.first()?.offset)));
    Ok(Json(PolledRecords {
        records,
        starts: shown(starts.collect()),
        deleted_unread: deleted.collect(),
        offsets: shown(page.next),
    }))
}

/// Commit the records of a poll
///
/// Send `{}` to commit the last poll, or `offsets` to commit up to a position. A commit never moves the group back, so
/// it is safe to repeat.
#[utoipa::path(
    post,
    path = "/api/v1/groups/{group}/consumers/{name}/commit",
    tag = "groups",
    operation_id = "commit_consumer",
    params(ConsumerPath),
    request_body = ConsumerCommit,
    responses(
        (status = 200, description = "The offsets are stored", body = ConsumerCommitted),
        (status = "default", description = "The request failed; uncommitted records are delivered again",
            body = Document),
    )
)]
pub(crate) async fn commit(
    State(gateway): State<Gateway>,
    id: ConsumerId,
    body: SmallBody,
) -> Result<Json<ConsumerCommitted>, Problem> {
    let wanted = if body.bytes.is_empty() {
        ConsumerCommit::default()
    } else {
        body.parse()?
    };
    let offsets = wanted
        .offsets
        .map(|offsets| offsets.iter().map(ConsumerOffset::read).collect::<Result<_, _>>());
    let wanted = offsets.transpose()?.map(|offsets| Commit {
        offsets,
        ..Commit::default()
    });
    let stored = gateway.consumers.get(&id)?.commit(wanted, None).await?;
    Ok(Json(ConsumerCommitted { offsets: shown(stored) }))
}

/// Describe a consumer
///
/// This also resets its idle timeout.
#[utoipa::path(
    get,
    path = "/api/v1/groups/{group}/consumers/{name}",
    tag = "groups",
    operation_id = "describe_consumer",
    params(ConsumerPath),
    responses((status = 200, description = "The consumer", body = ConsumerDetail))
)]
pub(crate) async fn describe(State(gateway): State<Gateway>, id: ConsumerId) -> Result<Json<ConsumerDetail>, Problem> {
    let consumer = gateway.consumers.get(&id)?;
    let assignment = consumer.assignment();
    let mut partitions: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for assigned in assignment.iter().flatten() {
        partitions
            .entry(assigned.topic.to_string())
            .or_default()
            .push(assigned.partition.get());
    }
    Ok(Json(ConsumerDetail {
        group: id.group.to_string(),
        name: id.name,
        broker: gateway.node_id.map(model::BrokerId::get),
        topics: consumer.topics().iter().map(ToString::to_string).collect(),
        rebalancing: assignment.is_none(),
        partitions,
    }))
}

/// Remove a consumer from its group
///
/// The other members take over its partitions. Nothing is committed.
#[utoipa::path(
    delete,
    path = "/api/v1/groups/{group}/consumers/{name}",
    tag = "groups",
    operation_id = "delete_consumer",
    params(ConsumerPath),
    responses((status = 204, description = "The consumer has left"))
)]
pub(crate) async fn delete(State(gateway): State<Gateway>, id: ConsumerId) -> Result<StatusCode, Problem> {
    gateway.consumers.get(&id)?.close(None).await;
    Ok(StatusCode::NO_CONTENT)
}

impl ConsumerPoll {
    fn topics(&self) -> Result<BTreeSet<TopicName>, Problem> {
        if self.topics.is_empty() {
            return Err(Problem::field("topics", "must name at least one topic"));
        }
        self.topics.iter().map(|name| topic_name(name)).collect()
    }

    fn limits(&self) -> Result<ReadLimits, Problem> {
        let records_max = fields::limit(self.limit, LIMIT_DEFAULT, PAGE_RECORDS_MAX)?;
        let wait = self.wait.unwrap_or(WAIT_MS_DEFAULT);
        if wait > WAIT_MS_MAX {
            return Err(Problem::field(
                "wait",
                format!("must be at most {WAIT_MS_MAX} milliseconds"),
            ));
        }
        Ok(ReadLimits {
            records_max,
            bytes_max: response_memory::page_bytes(PAGE_BYTES_MAX),
            wait: Duration::from_millis(wait),
        })
    }

    fn settings(&self) -> Result<Settings, Problem> {
        Ok(Settings {
            delivery: Delivery::UntilCommitted,
            reset: match self.from {
                None | Some(ConsumerStart::Earliest) => Reset::Earliest,
                Some(ConsumerStart::Latest) => Reset::Latest,
            },
            isolation: isolation(self.isolation_level),
            idle_timeout: parsed("idle_timeout_ms", idle_timeout(self.idle_timeout_ms))?,
            format: Embedded::Plain(Format::Json),
            wait: Duration::ZERO,
            bytes_min: 0,
        })
    }
}

impl ConsumerOffset {
    pub(super) fn read(&self) -> Result<(TopicPartition, Offset), Problem> {
        let topic = topic_name(&self.topic)?;
        match (
            PartitionIndex::from_wire(self.partition),
            Offset::from_wire(self.offset),
        ) {
            (Some(partition), Some(offset)) => Ok((TopicPartition { topic, partition }, offset)),
            _ => Err(Problem::field(
                "offsets",
                "`partition` and `offset` must not be negative",
            )),
        }
    }
}

pub(super) fn shown(offsets: BTreeMap<TopicPartition, Offset>) -> Vec<ConsumerOffset> {
    let rows = offsets.into_iter().map(|(it, offset)| ConsumerOffset {
        topic: it.topic.to_string(),
        partition: it.partition.get(),
        offset: offset.get(),
    });
    rows.collect()
}
