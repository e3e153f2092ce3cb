//! Reads from the logs the times that samples could not observe. Each call does a bounded part of the work.

use std::collections::BTreeMap;
use std::time::Duration;

use client::admin::OffsetSpec;
use client::{CallContext, Client, FetchLimits, Isolation, Start};
use model::record_batch::Record;
use model::{Offset, PartitionIndex, TopicName, TopicPartition};
use tokio::sync::RwLock;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::stats::Stats;

const RECORDS_MAX: usize = 256;
const CONCURRENT_FETCHES_MAX: usize = 4;
const RECORDS_WAIT_MAX: Duration = Duration::from_secs(3);
/// The topic that reaches this number is the last of a call.
const DATED_PARTITIONS_MAX: usize = 2000;

/// A partition and an offset in it.
pub type RecordAddress = (TopicPartition, i64);

/// Applies `extract` to the first record at or after each address. The result is `None` if there is no readable record, and
/// is missing if the limits did not allow the lookup.
pub async fn records_at<T: Send + 'static>(
    client: &Client,
    context: &CallContext,
    addresses: Vec<RecordAddress>,
    extract: fn(&TopicPartition, &Record) -> T,
) -> BTreeMap<RecordAddress, Option<T>> {
    let deadline = Instant::now() + RECORDS_WAIT_MAX;
    let (mut found, mut fetches) = (BTreeMap::new(), JoinSet::new());
    let mut addresses = addresses.into_iter().take(RECORDS_MAX);
    loop {
        for (partition, offset) in addresses.by_ref().take(CONCURRENT_FETCHES_MAX - fetches.len()) {
            let (client, context) = (client.clone(), context.clone());
            fetches.spawn(async move {
                let limits = FetchLimits {
                    records_max: 1,
                    bytes_max: 1,
                    ..FetchLimits::default()
                };
                let fetched = client
                    .fetch(&context, &partition, Start::Offset(Offset::new(offset)), &limits)
                    .await;
                let value = fetched
                    .ok()
                    .and_then(|it| Some(extract(&partition, it.records.first()?)));
                ((partition, offset), value)
            });
        }
        match timeout_at(deadline, fetches.join_next()).await {
            Ok(Some(fetched)) => found.extend(fetched),
            _ => return found,
        }
    }
}

/// Looks up the timestamps at the positions of one group or of all. The largest lags come first.
pub(crate) async fn date_positions(client: &Client, stats: &RwLock<Stats>, only: Option<&str>) {
    let wanted = undated_positions(&*stats.read().await, only);
    if wanted.is_empty() {
        return;
    }
    let addresses = wanted.iter().map(|(_, address)| address.clone()).collect();
    let found = records_at(client, &CallContext::node(), addresses, |_, it| it.timestamp.millis()).await;
    let stats = &mut *stats.write().await;
    for (name, address) in wanted {
        if let Some((group, timestamp)) = stats.groups.by_name.get_mut(&name).zip(found.get(&address)) {
            group.current.learn(
                &address.0,
                address.1,
                timestamp.filter(|time| *time >= 0),
                stats.sampled_at,
            );
        }
    }
}

fn undated_positions(stats: &Stats, only: Option<&str>) -> Vec<(String, RecordAddress)> {
    let mut wanted = Vec::new();
    for (name, group) in stats
        .groups
        .by_name
        .iter()
        .filter(|(name, _)| only.is_none_or(|only| only == *name))
    {
        let positions = group.current.positions.iter();
        wanted.extend(positions.filter_map(|it| Some((it.lag?, name, &it.partition, it.waiting.wanted()?))));
    }
    wanted.sort_by_key(|(lag, ..)| -lag);
    wanted.truncate(RECORDS_MAX);
    wanted
        .into_iter()
        .map(|(_, name, partition, offset)| (name.clone(), (partition.clone(), offset)))
        .collect()
}

/// Takes the largest timestamp as the last write of topics that were written while this node took no samples.
pub(crate) async fn date_topics(client: &Client, stats: &RwLock<Stats>) {
    let mut specs = BTreeMap::new();
    for (name, topic) in &stats.read().await.topics.by_name {
        if specs.len() < DATED_PARTITIONS_MAX
            && topic.is_undated()
            && let Ok(name) = TopicName::new(name)
        {
            let indexes = (0..).map(PartitionIndex::new).take(topic.partitions.len());
            specs.extend(indexes.map(|partition| (name.partition(partition), OffsetSpec::MaxTimestamp)));
        }
    }
    let listed = client
        .list_available_offsets(&CallContext::node(), &specs, Isolation::ReadUncommitted)
        .await;
    let stats = &mut *stats.write().await;
    for (partition, found) in listed {
        let time = found
            .ok()
            .and_then(|it| it?.timestamp)
            .map(|it| it.millis().min(stats.sampled_at));
        if let Some(topic) = stats.topics.by_name.get_mut(partition.topic.as_str()) {
            topic.date(time.max(topic.last_write));
        }
    }
}
