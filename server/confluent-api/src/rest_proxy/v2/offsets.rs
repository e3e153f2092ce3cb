//! The partitions of a v2 instance: their assignment, positions and committed offsets.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use client::Start;
use client::group_member::Commit;
use gateway::consumers::{ConsumerId, Source};
use gateway::problem::Problem;
use gateway::routes::parameters::{Parameters, topic_name};
use gateway::routes::time_field;
use model::{Offset, PartitionIndex, Timestamp, TopicPartition};
use serde::Deserialize;
use serde_json::{Value, json};

use super::instances::Count;
use super::media::{Body, answer};
use crate::rest_proxy::call::{Call, unknown_partition};
use crate::rest_proxy::jackson;

/// A partition, with the fields that its route needs. Other fields are ignored, so a client can send a record back.
#[derive(Deserialize)]
struct Row {
    topic: String,
    #[serde(deserialize_with = "jackson::quotable")]
    partition: i32,
    #[serde(default, deserialize_with = "jackson::quotable")]
    offset: Option<i64>,
    metadata: Option<String>,
    #[serde(default, deserialize_with = "time_field::deserialize_position")]
    timestamp: Option<i64>,
}

#[derive(Deserialize)]
struct Partitions {
    partitions: Vec<Row>,
}

/// Unknown fields are refused, because a misspelled list would commit everything.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CommitRequest {
    /// Confluent's form: the offsets of the last processed records.
    offsets: Option<Vec<Row>>,
    /// Redpanda's form: the offsets to store.
    partitions: Option<Vec<Row>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SeekRequest {
    offsets: Option<Vec<Row>>,
    timestamps: Option<Vec<Row>>,
}

pub(super) async fn assign(call: Call, id: ConsumerId, body: Body) -> Result<StatusCode, Problem> {
    let consumer = call.gateway.consumers.get(&id)?;
    let partitions = partitions(&body)?;
    check_exist(&call, partitions.iter()).await?;
    consumer.set_source(if partitions.is_empty() {
        Source::Nothing
    } else {
        Source::Partitions(partitions)
    })?;
    consumer.await_assignment().await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn assignment(call: Call, id: ConsumerId) -> Result<Response, Problem> {
    let assigned = call.gateway.consumers.get(&id)?.assignment().unwrap_or_default();
    let rows = assigned
        .iter()
        .map(|it| json!({"topic": it.topic.as_str(), "partition": it.partition.get()}));
    Ok(answer(json!({"partitions": rows.collect::<Value>()})))
}

pub(super) async fn commit(
    call: Call,
    id: ConsumerId,
    Parameters(count): Parameters<Count>,
    body: Body,
) -> Result<Response, Problem> {
    let consumer = call.gateway.consumers.get(&id)?;
    let CommitRequest { offsets, partitions } = body.parse()?;
    let (wanted, response) = match (offsets, partitions) {
        (None, None) => (None, answer(json!([]))),
        (Some(rows), None) => (Some(commit_of(rows, 1)?), answer(json!([]))),
        (None, Some(rows)) => (Some(commit_of(rows, 0)?), StatusCode::NO_CONTENT.into_response()),
        (Some(_), Some(_)) => return Err(Problem::field("partitions", "cannot be combined with `offsets`")),
    };
    if let Some(wanted) = &wanted {
        check_exist(&call, wanted.offsets.keys()).await?;
    }
    consumer.commit(wanted, count.received).await?;
    Ok(response)
}

/// Without a body, which many clients cannot send with GET, returns all offsets of the group.
pub(super) async fn committed(call: Call, id: ConsumerId, body: Body) -> Result<Response, Problem> {
    let _consumer = call.gateway.consumers.get(&id)?;
    let wanted = (!body.json.bytes.is_empty()).then(|| partitions(&body)).transpose()?;
    let offsets = call
        .client()
        .group_offsets(&call.context, &id.group, wanted.as_ref(), false)
        .await?;
    let rows = offsets.iter().map(|(it, committed)| {
        json!({
            "topic": it.topic.as_str(),
            "partition": it.partition.get(),
            "offset": committed.offset.get(),
            "metadata": committed.metadata,
        })
    });
    Ok(answer(json!({"offsets": rows.collect::<Value>()})))
}

pub(super) async fn seek(call: Call, id: ConsumerId, body: Body) -> Result<StatusCode, Problem> {
    let consumer = call.gateway.consumers.get(&id)?;
    let wanted: SeekRequest = body.parse()?;
    let mut starts = Vec::new();
    for row in wanted.offsets.iter().flatten() {
        starts.push((row.partition()?, Start::Offset(row.offset_plus(0)?)));
    }
    for row in wanted.timestamps.iter().flatten() {
        let time = row.timestamp.and_then(Timestamp::from_wire);
        let time = time.ok_or_else(|| Problem::field("timestamp", "must be a time from 1970 on"))?;
        starts.push((row.partition()?, Start::Time(time)));
    }
    consumer.seek(starts).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn seek_to_beginning(call: Call, id: ConsumerId, body: Body) -> Result<StatusCode, Problem> {
    seek_all(&call, &id, &body, Start::Earliest).await
}

pub(super) async fn seek_to_end(call: Call, id: ConsumerId, body: Body) -> Result<StatusCode, Problem> {
    seek_all(&call, &id, &body, Start::Latest).await
}

/// As in Kafka's consumer, an empty list means all assigned partitions.
async fn seek_all(call: &Call, id: &ConsumerId, body: &Body, start: Start) -> Result<StatusCode, Problem> {
    let consumer = call.gateway.consumers.get(id)?;
    let mut partitions = partitions(body)?;
    if partitions.is_empty() {
        consumer.await_assignment().await?;
        partitions.extend(consumer.assignment().ok_or_else(|| consumer.rebalancing())?);
    }
    consumer
        .seek(partitions.into_iter().map(|partition| (partition, start)).collect())
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

fn partitions(body: &Body) -> Result<BTreeSet<TopicPartition>, Problem> {
    body.parse::<Partitions>()?
        .partitions
        .iter()
        .map(Row::partition)
        .collect()
}

fn commit_of(rows: Vec<Row>, increment: i64) -> Result<Commit, Problem> {
    let mut commit = Commit::default();
    for row in rows {
        let partition = row.partition()?;
        commit.offsets.insert(partition.clone(), row.offset_plus(increment)?);
        commit.metadata.insert(partition, row.metadata.unwrap_or_default());
    }
    Ok(commit)
}

async fn check_exist(call: &Call, partitions: impl Iterator<Item = &TopicPartition>) -> Result<(), Problem> {
    for TopicPartition { topic, partition } in partitions {
        // The cached topic may lack a new partition.
        if call
            .client()
            .topic(&call.context, topic)
            .await?
            .partition(*partition)
            .is_none()
            && call
                .client()
                .describe_topic(&call.context, topic)
                .await?
                .partition(*partition)
                .is_none()
        {
            return Err(unknown_partition(topic, partition));
        }
    }
    Ok(())
}

impl Row {
    fn partition(&self) -> Result<TopicPartition, Problem> {
        let topic = topic_name(&self.topic)?;
        let partition =
            PartitionIndex::from_wire(self.partition).ok_or_else(|| unknown_partition(&topic, self.partition))?;
        Ok(TopicPartition { topic, partition })
    }

    fn offset_plus(&self, increment: i64) -> Result<Offset, Problem> {
        let offset = self
            .offset
            .and_then(|offset| Offset::from_wire(offset.checked_add(increment)?));
        offset.ok_or_else(|| Problem::field("offset", "is missing or out of range"))
    }
}
