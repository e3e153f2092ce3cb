//! Lets a follower on a full disk delete the records that its leader has deleted.
//!
//! Such a follower does not fetch, so it learns neither the log start offset nor the high watermark. A trim would never reach it,
//! and retention would stop at its last segment.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use model::causes::describe;
use model::{BrokerId, LeaderEpoch, Offset};
use tokio::time::timeout;
use tracing::warn;

use crate::housekeeping::on_pool;
use crate::node::Broker;
use crate::partitions::Partition;
use crate::peers::{self, PeerError};
use crate::replica_fetchers::leader_log_start;

/// A silent leader must not delay retention for long.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(2);

struct Follower {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
}

/// Call it before retention. A leader that does not answer is asked again the next time.
pub(crate) async fn learn_log_starts(broker: &Arc<Broker>) {
    let by_leader = on_pool(broker, |broker| followers_by_leader(broker))
        .await
        .unwrap_or_default();
    join_all(
        by_leader
            .into_iter()
            .map(|(leader, followers)| learn_from(broker, leader, followers)),
    )
    .await;
}

fn followers_by_leader(broker: &Broker) -> BTreeMap<BrokerId, Vec<Follower>> {
    let mut by_leader = BTreeMap::<BrokerId, Vec<Follower>>::new();

    for partition in broker.partitions().all() {
        let state = partition.assignment();
        if let Some(leader) = state.leader
            && partition.size_bytes() > 0
            && !partition.is_in_sync()
            && !partition.accepts_records()
        {
            let leader_epoch = state.leader_epoch;
            by_leader.entry(leader).or_default().push(Follower {
                partition,
                leader_epoch,
            });
        }
    }
    by_leader
}

async fn learn_from(broker: &Arc<Broker>, leader: BrokerId, followers: Vec<Follower>) -> Result<(), PeerError> {
    let peer = peers::connect(broker, leader, "full-disk").await?;

    for follower in followers {
        let asking = leader_log_start(broker, &peer, &follower.partition, Some(follower.leader_epoch));
        if let Some(start) = timeout(ANSWER_WAIT_MAX, asking)
            .await
            .map_err(|_| PeerError::Silent)??
        {
            on_pool(broker, move |_| follower.delete_before(start)).await;
        }
    }
    Ok(())
}

impl Follower {
    fn delete_before(&self, start: Offset) {
        let partition = &self.partition;
        partition.drive(|replica, _| {
            // The directory may belong to another partition by now.
            if partition.is_writable()
                && let Err(error) = replica.on_leader_log_start(self.leader_epoch, start)
            {
                warn!(topic = %partition.topic(), partition = %partition.index(), error = describe(&error), "cannot delete the records that the leader has deleted");
            }
        });
    }
}
