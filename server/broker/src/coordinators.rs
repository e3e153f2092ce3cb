//! The coordinators on this node: I/O wrappers around the shards of the `coordinator` crate.
//!
//! A transaction takes these steps:
//!
//! 1. The leader verifies a transaction's first batch with its coordinator (`verification`), and appends it unless a marker came
//!    meanwhile.
//! 2. On EndTxn or a timeout, `coordinator::transaction` writes its decision to `__transaction_state`. It responds once that is
//!    committed.
//! 3. `markers` sends conditional markers (docs/decisions/0032) until every partition has committed one. A new coordinator sends
//!    them again.
//! 4. The last stable offset advances, `storage::transactions` indexes an abort, and group shards apply or drop pending offsets.

mod coordinator;
mod forgotten;
mod led;
mod loading;
mod markers;
mod patterns;
mod shares;
mod verification;

use std::sync::Arc;

use ::coordinator::share::ShareShard;
use ::coordinator::{GroupShard, TransactionShard};
use config::TopicSettings;
use model::{PartitionIndex, TopicName};

use crate::internal_topics::{OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC};
use crate::node::Broker;
use crate::partitions::Partition;
use crate::peers::Peers;
use crate::settings::{group_config, transaction_config};
pub(crate) use forgotten::abort_forgotten_transactions;
pub(crate) use led::{Extras, Led};
pub(crate) use markers::MarkerWriter;
pub(crate) use shares::{SHARE_STATE_VERSIONS, prune_share_state};
pub(crate) use verification::{Joining, Verdicts};

/// The coordinators of the partitions that this node leads.
pub(crate) struct Coordinators {
    broker: Arc<Broker>,
    peers: Arc<Peers>,
    /// Stalled queues must not take the connections of transactions.
    pub(crate) share_peers: Peers,
    pub(crate) groups: Arc<Led<GroupShard>>,
    pub(crate) transactions: Led<TransactionShard>,
    pub(crate) shares: Led<ShareShard>,
    share_turns: shares::Turns,
    pub(crate) markers: Arc<MarkerWriter>,
}

impl Coordinators {
    pub(crate) fn new(broker: Arc<Broker>) -> Self {
        let groups = Arc::new(Led::new(broker.clone(), OFFSETS_TOPIC));
        let peers = Arc::new(Peers::new(broker.clone(), "transactions"));
        Coordinators {
            markers: Arc::new(MarkerWriter::new(broker.clone(), groups.clone(), peers.clone())),
            transactions: Led::new(broker.clone(), TRANSACTIONS_TOPIC),
            shares: Led::new(broker.clone(), SHARE_TOPIC),
            share_turns: Default::default(),
            share_peers: Peers::new(broker.clone(), "queues"),
            groups,
            peers,
            broker,
        }
    }

    /// Starts the coordinator of a partition that this node leads, if its topic has coordinators and it is not running.
    pub(crate) fn start(&self, partition: &Arc<Partition>, topic: &TopicSettings) {
        match partition.topic().as_str() {
            OFFSETS_TOPIC => {
                let mut config = group_config(&self.broker.settings());
                config.restored_at = topic.restored_at;
                let empty_shard = move || GroupShard::new(config.clone());
                self.groups.start(partition, None, empty_shard, |_, _| {});
            }
            SHARE_TOPIC => {
                let updates = self.broker.settings().share_groups.updates_per_snapshot;
                self.shares
                    .start(partition, None, move || ShareShard::new(updates), |_, _| {});
            }
            TRANSACTIONS_TOPIC => {
                let (config, log) = (transaction_config(&self.broker.settings()), partition.clone());
                // Markers carry the leader epoch, so each epoch gets a new shard.
                let epoch = partition.assignment().leader_epoch;
                let empty_shard = move || {
                    TransactionShard::new(config.clone(), epoch, log.log_end_offset())
                        .with_next_connection(network::next_connection())
                };
                let writer = self.markers.clone();
                self.transactions
                    .start(partition, Some(epoch), empty_shard, move |coordinator, markers| {
                        tokio::spawn(writer.clone().send(coordinator.clone(), markers));
                    });
            }
            _ => {}
        }
    }

    /// Stops the coordinator of a partition that this node no longer leads, if there is one.
    pub(crate) fn stop(&self, topic: &TopicName, index: PartitionIndex) {
        match topic.as_str() {
            OFFSETS_TOPIC => self.groups.stop(index),
            SHARE_TOPIC => self.shares.stop(index),
            TRANSACTIONS_TOPIC => self.transactions.stop(index),
            _ => {}
        }
    }

    pub(crate) fn stop_all(&self) {
        self.transactions.stop_all();
        self.shares.stop_all();
        self.groups.stop_all();
    }

    pub(crate) fn topics_deleted(&self, topics: &[String]) {
        for coordinator in self.groups.all() {
            coordinator.notify(&|shard, _, effects| shard.topics_deleted(topics.iter().map(String::as_str), effects));
        }
    }
}
