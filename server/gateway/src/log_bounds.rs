//! Offset lookups for operations that need an answer from every partition.

use std::collections::BTreeMap;
use std::ops::Range;

use axum::http::StatusCode;
use client::admin::OffsetSpec;
use client::{CallContext, Client, Isolation, Topic};
use model::{Gather, TopicPartition};

use crate::problem::Problem;

/// The log start offset and the end offset of partitions.
pub(crate) type Bounds = BTreeMap<TopicPartition, Range<i64>>;

pub(crate) fn partitions_of(topic: &Topic) -> Vec<TopicPartition> {
    let indexes = topic.partitions.iter().map(|it| it.index);
    indexes
        .map(|partition| TopicPartition {
            topic: topic.name.clone(),
            partition,
        })
        .collect()
}

pub(crate) async fn bounds(
    client: &Client,
    context: &CallContext,
    partitions: &[TopicPartition],
) -> Result<Bounds, Problem> {
    let starts = offsets(client, context, partitions, OffsetSpec::Earliest).await?;
    let ends = offsets(client, context, partitions, OffsetSpec::Latest).await?;
    let bounds = partitions
        .iter()
        .map(|name| match starts.get(name).zip(ends.get(name)) {
            Some((&start, &end)) if start <= end => Ok((name.clone(), start..end)),
            _ => {
                let detail = format!("the leader of {name} did not report its offsets");
                Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "offset_not_available", detail).retryable())
            }
        });
    bounds.collect()
}

/// Leaves out the partitions in which no record matches.
pub(crate) async fn offsets(
    client: &Client,
    context: &CallContext,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<BTreeMap<TopicPartition, i64>, Problem> {
    let specs = partitions.iter().map(|name| (name.clone(), spec)).gather();
    let mut offsets = BTreeMap::new();
    for (name, found) in client
        .list_available_offsets(context, &specs, Isolation::default())
        .await
    {
        offsets.extend(found?.map(|it| (name, it.offset.get())));
    }
    Ok(offsets)
}
