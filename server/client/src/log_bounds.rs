//! Offset lookups for operations that need an answer from every partition. They see only committed records.

use std::collections::BTreeMap;
use std::ops::Range;

use model::{ErrorCode, TopicPartition};

use crate::admin::OffsetSpec;
use crate::{CallContext, Client, Error, Isolation, Topic};

/// The log start offset and the last stable offset of partitions.
pub type Bounds = BTreeMap<TopicPartition, Range<i64>>;

pub fn partitions_of(topic: &Topic) -> Vec<TopicPartition> {
    let indexes = topic.partitions.iter().map(|it| it.index);
    indexes.map(|partition| topic.name.partition(partition)).collect()
}

pub async fn bounds(client: &Client, context: &CallContext, partitions: &[TopicPartition]) -> Result<Bounds, Error> {
    let starts = offsets(client, context, partitions, OffsetSpec::Earliest).await?;
    let ends = offsets(client, context, partitions, OffsetSpec::Latest).await?;
    let bounds = partitions
        .iter()
        .map(|name| match starts.get(name).zip(ends.get(name)) {
            Some((&start, &end)) if start <= end => Ok((name.clone(), start..end)),
            _ => Err(Error::Refused {
                what: format!("the leader of {name} did not report its offsets"),
                code: ErrorCode::OffsetNotAvailable,
                message: None,
            }),
        });
    bounds.collect()
}

/// Leaves out the partitions in which no record matches.
pub async fn offsets(
    client: &Client,
    context: &CallContext,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let specs = partitions.iter().map(|name| (name.clone(), spec)).collect();
    let mut offsets = BTreeMap::new();
    for (name, found) in client
        .list_available_offsets(context, &specs, Isolation::ReadCommitted)
        .await
    {
        offsets.extend(found?.map(|it| (name, it.offset.get())));
    }
    Ok(offsets)
}
