//! The broker's periodic tasks: retention, checkpoints, and syncs triggered by record count or age.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use config::BrokerSettings;
use model::causes::describe;
use model::{PartitionIndex, TopicId};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::{error, info, warn};

use crate::full_followers::learn_log_starts;
use crate::node::Broker;
use crate::partitions::Partition;

/// The maximum time that data without a waiter stays unsynced.
const FLUSH_INTERVAL: Duration = Duration::from_millis(50);
/// The interval for checking `flush.ms`, `flush.messages` and recovery points that are due for a checkpoint.
const SYNC_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval for recording the trusted time. The check at startup has a tolerance of one day.
const KNOWN_TIME_INTERVAL: Duration = Duration::from_mins(10);
/// The interval for checking a full disk for free space.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval for repeating the warning about a full disk.
const FULL_DISK_REMINDER_INTERVAL: Duration = Duration::from_mins(5);
/// The maximum interval between retention checks while a disk is full.
const RETENTION_INTERVAL_WHEN_FULL: Duration = Duration::from_secs(10);

/// The number of segments retained because of future timestamps, for each partition that has any.
type FutureSegments = BTreeMap<(TopicId, PartitionIndex), usize>;

pub(crate) fn spawn(broker: &Arc<Broker>, future_segments: Arc<AtomicU64>, tasks: &mut JoinSet<()>) {
    let queues = broker.partitions().queues().clone();
    tasks.spawn(async move { queues.wake_relay.run().await });
    tasks.spawn(flush(broker.clone()));
    tasks.spawn(keep_high_watermarks(broker.clone()));
    tasks.spawn(keep_retention(broker.clone(), future_segments));
    tasks.spawn(keep_room(broker.clone()));
    tasks.spawn(keep_checkpoints(broker.clone()));
    tasks.spawn(keep_syncs(broker.clone()));
    tasks.spawn(keep_time(broker.clone()));
}

/// Syncs data that no request waits for, such as records produced with acks=1.
pub(crate) async fn flush(broker: Arc<Broker>) {
    let unsynced = &broker.partitions().queues().unsynced;
    loop {
        unsynced.added().await;
        sleep(FLUSH_INTERVAL).await;
        for (topic, index) in unsynced.take() {
            if let Some(partition) = broker.partitions().get(topic, index) {
                partition.start_sync();
            }
        }
    }
}

/// A partition with one replica needs no checkpoint of its own: after a restart, its whole log is committed.
async fn keep_high_watermarks(broker: Arc<Broker>) {
    loop {
        sleep(
            broker
                .settings()
                .replication
                .high_watermark_checkpoint_interval
                .max(FLUSH_INTERVAL),
        )
        .await;
        on_pool(&broker, |broker| {
            let partitions = broker.partitions().matching_in_replication(Partition::is_replicated);
            if let Err(error) = broker.directories().write_high_watermarks(&partitions) {
                error!(%error, "cannot write the high watermark checkpoint");
            }
        })
        .await;
    }
}

async fn keep_retention(broker: Arc<Broker>, future_segments: Arc<AtomicU64>) {
    let mut future = FutureSegments::new();
    let mut since = Instant::now();
    let mut is_first = true;
    // No log is open until the broker is unfenced.
    let mut views = broker.views();
    let is_open = views
        .wait_for(|view| view.shows(broker.id(), broker.epoch()))
        .await
        .is_ok();
    if !is_open {
        return;
    }
    loop {
        while since.elapsed() < retention_wait(&broker.settings(), is_first, broker.directories().figures().full > 0) {
            sleep(ROOM_CHECK_INTERVAL.min(broker.settings().log.retention_check_interval)).await;
        }
        (since, is_first) = (Instant::now(), false);
        if broker.directories().figures().full > 0 {
            learn_log_starts(&broker).await;
        }
        future = match on_pool(&broker, move |broker| retain_all(broker, &future)).await {
            Some(future) => future,
            // The node is shutting down.
            None => return,
        };
        future_segments.store(future.values().sum::<usize>() as u64, Ordering::Relaxed);
    }
}

/// Returns the delay from the last retention check, or from startup, to the next check.
fn retention_wait(settings: &BrokerSettings, is_first: bool, is_full: bool) -> Duration {
    let interval = settings.log.retention_check_interval;
    match (is_first, is_full) {
        // Retention may be the only way to free space.
        (true, true) => Duration::ZERO,
        // As in Kafka, background work is delayed after startup (log.initial.task.delay.ms).
        (true, false) => settings.log.initial_task_delay + interval,
        (false, true) => interval.min(RETENTION_INTERVAL_WHEN_FULL),
        (false, false) => interval,
    }
}

/// Unlinks files that are due for deletion. On a full disk, also rechecks the free space and unlinks pending files
/// early.
async fn keep_room(broker: Arc<Broker>) {
    let mut full_since = None;
    loop {
        sleep(ROOM_CHECK_INTERVAL).await;
        let now = broker.clock().monotonic();
        if broker.directories().has_due(now) {
            on_pool(&broker, move |broker| broker.directories().unlink_due(now)).await;
        }
        let is_full = broker.directories().figures().full > 0;
        let tells = reminds(&mut full_since, is_full, Instant::now());
        if is_full {
            on_pool(&broker, move |broker| broker.directories().recheck_full_disks(tells)).await;
        }
    }
}

/// Whether to repeat the full-disk warning. `since` is the time of the last warning. The first warning is logged by the
/// code that detects the full disk.
fn reminds(since: &mut Option<Instant>, is_full: bool, now: Instant) -> bool {
    let told = *since.get_or_insert(now);
    let is_due = is_full && now - told >= FULL_DISK_REMINDER_INTERVAL;
    if is_due || !is_full {
        *since = is_full.then_some(now);
    }
    is_due
}

/// Applies retention to all partitions. Returns the counts of segments with future timestamps for comparison with the
/// next run.
fn retain_all(broker: &Arc<Broker>, known: &FutureSegments) -> FutureSegments {
    let mut future = FutureSegments::new();
    for partition in broker.partitions().all() {
        let key = (partition.topic_id(), partition.index());
        let segments = retain(broker, &partition);
        if segments > 0 {
            future.insert(key, segments);
        }
        if segments > known.get(&key).copied().unwrap_or(0) {
            warn!(topic = %partition.topic(), partition = %partition.index(), segments,
                "time-based retention cannot delete segments whose record timestamps are in the future");
        }
    }
    future
}

fn retain(broker: &Arc<Broker>, partition: &Arc<Partition>) -> usize {
    if !partition.is_writable() {
        return 0;
    }
    let now = broker.clock().for_ages();
    let removed = partition.with_replica(|replica| {
        let high_watermark = replica.high_watermark();
        replica.log_mut().remove_expired_producers(now);
        replica.log_mut().enforce_retention(now, high_watermark)
    });
    match removed {
        Ok(removed) => {
            if removed.segments > 0 {
                let (segments, bytes) = (removed.segments, removed.size_bytes);
                info!(topic = %partition.topic(), partition = %partition.index(), segments, bytes, "segments deleted");
                broker.unlink_later(partition.topic(), removed.files);
            }
            removed.future_segments
        }
        Err(error) => {
            let error = describe(&error);
            error!(topic = %partition.topic(), partition = %partition.index(), error, "retention failed");
            0
        }
    }
}

async fn keep_checkpoints(broker: Arc<Broker>) {
    loop {
        sleep(broker.settings().log.recovery_point_interval).await;
        on_pool(&broker, write_checkpoints).await;
    }
}

async fn keep_time(broker: Arc<Broker>) {
    loop {
        on_pool(&broker, |broker| {
            broker.directories().write_known_time(broker.clock().known());
        })
        .await;
        sleep(KNOWN_TIME_INTERVAL).await;
    }
}

async fn keep_syncs(broker: Arc<Broker>) {
    loop {
        sleep(SYNC_CHECK_INTERVAL).await;
        let now = broker.clock().now();
        let mut record = false;
        let changed = broker.partitions().matching(|partition| !partition.is_at_rest());
        for partition in changed.iter().filter(|partition| partition.is_writable()) {
            let (due, moved) =
                partition.with_replica(|replica| (replica.log().sync_is_due(now), replica.log().recovery_point_due()));
            record |= moved;
            if due {
                partition.start_sync();
            }
        }
        if record {
            on_pool(&broker, write_checkpoints).await;
        }
    }
}

/// Marks partition directories that are not in the metadata as stray, and keeps those that may be the last copy.
pub(crate) fn set_strays_aside(broker: &Arc<Broker>) {
    let now = broker.clock().monotonic();
    if let Err(error) = broker
        .directories()
        .set_strays_aside(&broker.view().image, broker.id(), now)
    {
        error!(error = describe(&error), "cannot rename stray partition directories");
    }
    broker
        .directories()
        .abandon_leftovers(&broker.view().image, broker.id());
}

fn write_checkpoints(broker: &Arc<Broker>) {
    if let Err(error) = broker.directories().write_checkpoints(&broker.partitions().all()) {
        error!(error = describe(&error), "cannot write checkpoints");
    }
}

/// Runs `work` on the blocking pool. Returns `None` if the node is shutting down.
pub(crate) async fn on_pool<T: Send + 'static>(
    broker: &Arc<Broker>,
    work: impl FnOnce(&Arc<Broker>) -> T + Send + 'static,
) -> Option<T> {
    let broker = broker.clone();
    tokio::task::spawn_blocking(move || work(&broker)).await.ok()
}

#[cfg(test)]
mod tests {
    use config::ServerProperties;
    use storage::{LogOptions, Origin};

    use super::*;
    use crate::fixture::{broker, lead, one_record};

    #[test]
    fn retention_runs_at_once_where_a_start_finds_a_full_disk() {
        let configs = ServerProperties::single_node().load().unwrap().configs;
        let settings = BrokerSettings::resolve(&configs).unwrap();
        let wait = |is_first, is_full| retention_wait(&settings, is_first, is_full).as_secs();
        assert_eq!(wait(true, true), 0);
        assert_eq!(wait(true, false), 30 + 300);
        assert_eq!((wait(false, true), wait(false, false)), (10, 300));
    }

    #[test]
    fn a_disk_that_stays_full_is_named_again_now_and_then() {
        let start = Instant::now();
        let mut since = None;
        let seconds = |range: std::ops::Range<u64>, is_full, since: &mut Option<Instant>| -> Vec<u64> {
            range
                .filter(|second| reminds(since, is_full, start + Duration::from_secs(*second)))
                .collect()
        };
        assert_eq!(seconds(0..1_000, true, &mut since), [300, 600, 900]);
        assert!(seconds(1_000..2_000, false, &mut since).is_empty());
        assert_eq!(seconds(2_000..2_400, true, &mut since), [2_300]);
    }

    #[tokio::test]
    async fn a_partition_is_at_rest_only_while_its_records_are_synced() {
        let temporary = tempfile::tempdir().unwrap();
        let broker = broker(temporary.path());
        let partition = lead(&broker, "a", LogOptions::default(), |_| {});
        let (batch, now) = one_record(&broker);
        assert!(partition.is_at_rest());

        partition.append(&batch, Origin::Client, now, false).unwrap();
        assert!(!partition.is_at_rest());

        let (_, committed) = partition.append(&batch, Origin::Client, now, true).unwrap();
        committed.unwrap().await.unwrap().unwrap();
        assert!(partition.is_at_rest());
    }
}
