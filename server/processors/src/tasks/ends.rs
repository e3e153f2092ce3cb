//! Looks up where inputs end. That keeps the lag true for tasks that do not fetch: paused and stopped ones, and those that wait
//! for an output.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use client::admin::OffsetSpec;
use client::{CallContext, Client, Isolation};
use deployment::placement::Placement;
use model::{PartitionIndex, TopicName, TopicPartition};
use streams::TopicEnds;

use super::board::TaskEntry;
use super::parts::TaskParts;

const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn keep_ends_current(parts: &TaskParts) -> Infallible {
    loop {
        tokio::time::sleep(REFRESH_INTERVAL).await;
        refresh_ends(parts, &parts.board.all()).await;
    }
}

/// A topic that does not exist has no partitions.
pub(crate) async fn high_watermarks(client: &Client, placement: &dyn Placement, topics: Vec<TopicName>) -> TopicEnds {
    let mut partitions: BTreeMap<TopicName, Vec<TopicPartition>> = BTreeMap::new();
    for topic in topics {
        let count = placement.layout().topic(topic.as_str());
        let indexes = (0..).take(count.map_or(0, |it| it.partitions));
        let all = Vec::from_iter(indexes.map(|index| topic.partition(PartitionIndex::new(index))));
        partitions.insert(topic, all);
    }
    let mut specs = BTreeMap::new();
    for partition in partitions.values().flatten() {
        specs.insert(partition.clone(), OffsetSpec::Latest);
    }
    let listed = client
        .list_available_offsets(&CallContext::node(), &specs, Isolation::ReadUncommitted)
        .await;
    let end = |partition: &TopicPartition| Some(listed.get(partition)?.as_ref().ok()?.as_ref()?.offset);
    let mut ends = TopicEnds::new();
    for (topic, all) in partitions {
        ends.insert(topic, all.iter().map(end).collect());
    }
    ends
}

/// Looks up the end offsets of the tasks' inputs.
pub(super) async fn refresh_ends(parts: &TaskParts, tasks: &[Arc<TaskEntry>]) {
    let before = Vec::from_iter(tasks.iter().map(|task| task.ends()));
    let inputs = tasks.iter().flat_map(|task| &task.inputs);
    let specs: BTreeMap<_, _> = inputs.map(|input| (input.clone(), OffsetSpec::Latest)).collect();
    if specs.is_empty() {
        return;
    }
    let listed = parts
        .client
        .list_available_offsets(&parts.context, &specs, Isolation::ReadUncommitted)
        .await;
    for (task, before) in tasks.iter().zip(before) {
        for (input, partition) in task.inputs.iter().enumerate() {
            // If the task has fetched meanwhile, it may know a later end.
            if let Some(Ok(Some(end))) = listed.get(partition)
                && task.ends()[input] == before[input]
            {
                task.set_end(input, end.offset);
            }
        }
    }
}
