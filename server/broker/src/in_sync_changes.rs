//! Lets leaders check their followers, and sends their proposals for in-sync replicas to the controller (KIP-497).

use std::sync::Arc;
use std::time::Duration;

use protocol::Response;
use replication::PartitionKey;
use replication::alter_partition::{self, Proposals};
use tokio::time::sleep;
use tracing::warn;

use crate::node::Broker;

/// The interval for lag checks and for repeating failed proposals.
const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum number of partitions per request.
const PARTITIONS_MAX: usize = 2000;

/// Runs until the task is aborted.
pub(crate) async fn watch_followers(broker: Arc<Broker>) {
    loop {
        sleep(TICK_INTERVAL).await;
        broker
            .partitions()
            .queues()
            .shared_reads()
            .expire(broker.clock().monotonic());
        let mut leaders = broker.partitions().all();
        leaders.retain(|it| it.is_leader() && (it.is_replicated() || it.assignment().is_recovering));
        if leaders.is_empty() {
            continue;
        }
        let (lag_max, now) = (broker.settings().replication.lag_time_max, broker.clock().monotonic());
        // Appends that are blocked on a disk may hold partition locks.
        let _ = tokio::task::spawn_blocking(move || leaders.iter().for_each(|it| it.tick(lag_max, now))).await;
    }
}

/// Runs until the task is aborted, with one request in flight at a time.
pub(crate) async fn send_proposals(broker: Arc<Broker>) {
    let queue = &broker.partitions().queues().proposing;
    loop {
        queue.added().await;
        let keys: Vec<PartitionKey> = queue.take().into_iter().collect();
        for keys in keys.chunks(PARTITIONS_MAX) {
            send(&broker, keys).await;
        }
    }
}

async fn send(broker: &Broker, keys: &[PartitionKey]) {
    let proposals = keys.iter().filter_map(|key| {
        let partition = broker.partitions().get(key.0, key.1)?;
        Some((*key, partition.with_replica(|replica| replica.take_proposal())?))
    });
    let proposals: Proposals = proposals.collect();
    if proposals.is_empty() {
        return;
    }
    let request = alter_partition::request(broker.id(), broker.epoch(), &proposals);
    let response = match broker.controller().call(request.into()).await {
        Ok(Response::AlterPartition(response)) => Some(response),
        Ok(_) => None,
        Err(error) => {
            warn!(%error, partitions = proposals.len(), "cannot send in-sync replica changes to the controller");
            None
        }
    };
    for ((topic, index), proposal, outcome) in alter_partition::outcomes(proposals, response.as_ref()) {
        if let Some(partition) = broker.partitions().get(topic, index) {
            partition.drive(|replica, effects| replica.on_proposal_outcome(&proposal, outcome, effects));
        }
    }
}
