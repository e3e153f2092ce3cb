//! Lets leaders check their followers, and sends their proposals for in-sync replicas to the controller (KIP-497).
//!
//! A broker that its followers cannot reach leaves the in-sync replicas instead of removing them. It does so like one
//! that cannot write. See [`crate::withdrawal`].

use std::sync::Arc;
use std::time::Duration;

use metadata::image::LOST_DIRECTORY;
use protocol::Response;
use replication::alter_partition::{self, Proposals};
use replication::{FollowerSilence, PartitionKey, Reachability};
use tokio::time::sleep;
use tracing::warn;

use crate::components::Components;
use crate::node::Broker;
use crate::partitions::Partition;

/// The interval for lag checks and for repeating failed proposals.
const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum number of partitions per request.
const PARTITIONS_MAX: usize = 2000;

/// Runs until the task is aborted.
pub(crate) async fn watch_followers(components: Arc<Components>) {
    let broker = &components.broker;
    let (mut silence, mut reachability) = (FollowerSilence::default(), Reachability::Reachable);
    loop {
        sleep(TICK_INTERVAL).await;
        broker
            .partitions()
            .queues()
            .shared_reads()
            .expire(broker.clock().monotonic());
        let leaders = broker
            .partitions()
            .matching_in_replication(Partition::watches_followers);
        let before = std::mem::replace(&mut reachability, judge(&components, &leaders, &mut silence));
        if reachability == Reachability::Unreachable {
            if before != reachability {
                warn!(
                    "no follower reaches this broker; handing over its partitions: check advertised.listeners and the network"
                );
            }
            for partition in leaders.iter().filter(|it| it.assignment().in_sync.len() > 1) {
                let (topic, index) = partition.key();
                components.assignments.tell(topic, index, LOST_DIRECTORY);
            }
        }
        if leaders.is_empty() {
            continue;
        }
        let lag_max = match reachability {
            Reachability::Reachable => broker.settings().replication.lag_time_max,
            Reachability::Doubtful | Reachability::Unreachable => Duration::MAX,
        };
        let now = broker.clock().monotonic();
        // Appends that are blocked on a disk may hold partition locks.
        let _ = tokio::task::spawn_blocking(move || leaders.iter().for_each(|it| it.tick(lag_max, now))).await;
    }
}

fn judge(components: &Components, leaders: &[Arc<Partition>], silence: &mut FollowerSilence) -> Reachability {
    let broker = &components.broker;
    let settings = components.broker.settings();
    if components.sessions.take_has_request() || !broker.has_lease() {
        silence.reset();
    }
    let in_sync = leaders.iter().flat_map(|it| it.assignment().in_sync.clone());
    silence.on_tick(
        in_sync.filter(|id| *id != broker.id()),
        settings.heartbeat.session_timeout,
        settings.replication.fetch_wait_max,
        broker.clock().monotonic(),
    )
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
