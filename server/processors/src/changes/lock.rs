//! The lock by which brokers take turns to change modules and deployments.
//!
//! A change spans several topics: deleting a module checks the deployments, and deleting a processor deletes its
//! changelog. The lock is held while the last record of the deployments topic names a broker under [`LOCK_KEY`]. Every
//! batch of the holder ends with that record. All appends are conditional, so a broker that has lost the lock cannot
//! write. Workers take turns in the same way.

use std::time::Duration;

use bytes::Bytes;
use client::conditional::Append;
use client::{CallContext, Client, FetchLimits, Start};
use deployment::records::LOCK_KEY;
use model::{BrokerId, Offset};
use tokio::time::{Instant, sleep};

use super::log::{Entry, InternalTopic};
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

/// A live broker loses the lock if it writes nothing for this long.
const SILENCE_MAX: Duration = Duration::from_secs(20);
pub(super) const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
const ACQUIRE_WAIT_MAX: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const TOPIC: InternalTopic = InternalTopic::Deployments;

/// The record that gives the lock to `holder`, or frees it.
pub(super) fn entry(holder: Option<BrokerId>) -> Entry {
    (Bytes::from_static(LOCK_KEY), holder.map(|id| id.to_string().into()))
}

/// Takes the lock and returns the end of the topic. No other request on this broker may hold it or wait for it.
pub(super) async fn acquire(plugins: &Plugins, broker: BrokerId) -> Result<Offset, Error> {
    let (client, context, worker) = (&plugins.client, &plugins.context, plugins.worker_id());
    let start = Instant::now();
    let (mut seen, mut seen_since) = (Offset::ZERO, start);
    while start.elapsed() < ACQUIRE_WAIT_MAX {
        let mut end = TOPIC.end(client, context).await?;
        if end != seen {
            (seen, seen_since) = (end, Instant::now());
        }
        let is_free = match worker {
            _ if seen_since.elapsed() > SILENCE_MAX => true,
            Some(_) => !is_held_by_other_worker(plugins, broker).await?,
            None => !is_held_by_other(client, context, broker, end).await?,
        };
        if is_free
            && TOPIC
                .append(client, context, worker, &mut end, &[entry(Some(broker))])
                .await?
                == Append::Committed
        {
            return Ok(end);
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(concurrent_change())
}

async fn is_held_by_other(
    client: &Client,
    context: &CallContext,
    broker: BrokerId,
    end: Offset,
) -> Result<bool, Error> {
    let Some(last) = Offset::from_wire(end.get() - 1) else {
        return Ok(false);
    };
    let fetched = client
        .fetch(
            context,
            &TOPIC.partition(),
            Start::Offset(last),
            &FetchLimits::default(),
        )
        .await?;
    let Some(record) = fetched.records.into_iter().next() else {
        // Either compaction has removed a tombstone, or a new leader does not show the record yet.
        return Ok(fetched.end < end);
    };
    let found = (record.key.unwrap_or_default(), record.value);
    let live = client.live_nodes(context).await?;
    Ok(live
        .iter()
        .any(|node| node.id != broker && entry(Some(node.id)) == found))
}

/// Markers and aborted records may follow the last record. If that is newer than the caller's end, its append is refused.
async fn is_held_by_other_worker(plugins: &Plugins, worker: BrokerId) -> Result<bool, Error> {
    let (partition, limits) = (TOPIC.partition(), FetchLimits::default());
    let fetching = plugins
        .client
        .fetch(&plugins.context, &partition, Start::Last(1), &limits);
    let Some(record) = fetching.await?.records.into_iter().next_back() else {
        return Ok(false);
    };
    let found = (record.key.unwrap_or_default(), record.value);
    Ok(plugins
        .workers()
        .into_iter()
        .any(|id| id != worker && entry(Some(id)) == found))
}

/// Frees the lock, unless another broker has taken it since the topic ended at `end`.
pub(super) async fn release(client: &Client, context: &CallContext, worker: Option<BrokerId>, mut end: Offset) {
    if let Err(error) = TOPIC.append(client, context, worker, &mut end, &[entry(None)]).await {
        tracing::warn!(
            error = model::causes::describe(&error),
            "cannot release the deployment lock; it will expire"
        );
    }
}

pub(super) fn concurrent_change() -> Error {
    let detail = "another request is changing modules or deployments; repeat this request";
    Error::new(Refusal::ConcurrentChange, detail)
}
