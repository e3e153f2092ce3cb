//! Takes replicas that cannot be written out of the in-sync replicas, so that their partitions continue elsewhere.
//!
//! The causes are a full or read-only disk, a log that does not open and deleted files. The broker is alive, so the
//! controller would leave it the leader. The broker therefore assigns the replica to the *lost* directory (KIP-858). It
//! keeps the log, rejoins by fetching once it can write, and then reports the real directory again.
//!
//! An eligible leader replica that must truncate corrupt records gives up its eligibility in the same way.

use std::sync::Arc;
use std::time::Duration;

use metadata::image::LOST_DIRECTORY;
use replication::{PartitionKey, PartitionState};
use tokio::time::sleep;
use tracing::warn;

use crate::assignments::Assignments;
use crate::housekeeping::on_pool;
use crate::node::Broker;
use crate::partitions::Partition;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the task is aborted.
pub(crate) async fn withdraw_unwritable(broker: Arc<Broker>, assignments: Arc<Assignments>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        // A full disk is checked for free space again.
        let keys = on_pool(&broker, |broker| to_withdraw(broker)).await.unwrap_or_default();
        if !keys.is_empty() {
            warn!(
                partitions = keys.len(),
                "cannot write these replicas; taking them out of the in-sync and eligible replicas"
            );
        }
        for (topic, index) in keys {
            assignments.tell(topic, index, LOST_DIRECTORY);
        }
    }
}

fn to_withdraw(broker: &Broker) -> Vec<PartitionKey> {
    let mut keys = broker.partitions().unopened();
    // A replica that is the only one has nobody to hand over to.
    let running = broker.partitions().matching_in_replication(Partition::is_replicated);
    keys.extend(
        running
            .iter()
            .filter(|it| it.is_in_sync() && !it.accepts_records())
            .map(|it| it.key()),
    );
    keys.retain(|key| is_dispensable(broker, *key) == Some(true));
    let corrupt = running
        .iter()
        .filter(|it| !it.is_in_sync() && it.with_replica(|replica| replica.must_withdraw()));
    keys.extend(corrupt.map(|it| it.key()));
    let unlinked = running.iter().filter(|it| it.is_unlinked()).map(|it| it.key());
    keys.extend(unlinked.filter(|key| awaits_refill(broker, *key) == Some(true)));
    keys
}

/// Whether another replica can refill this one, and the controller has not been told that it is lost. Waiting for
/// `min.insync.replicas` would not help, because deleted files do not come back.
fn awaits_refill(broker: &Broker, (topic, index): PartitionKey) -> Option<bool> {
    let image = broker.view().image;
    let partition = image.topics.by_id(topic)?.partitions.get(&index)?;
    let has_source = partition.leader.is_some() && partition.in_sync_replicas.iter().any(|id| *id != broker.id());
    Some(has_source && partition.directory_of(broker.id()) != LOST_DIRECTORY)
}

/// Whether this broker is in sync, and the others that are can commit without it.
fn is_dispensable(broker: &Broker, (topic, index): PartitionKey) -> Option<bool> {
    let image = broker.view().image;
    let topic = image.topics.by_id(topic)?;
    let partition = topic
        .partitions
        .get(&index)
        .filter(|it| it.in_sync_replicas.contains(&broker.id()))?;
    let settings = broker.topic_settings(&image, topic.name.as_str());
    let state = PartitionState::of(partition, settings.min_insync_replicas as usize);
    Some(state.in_sync.len() > state.in_sync_min.max(1))
}
