//! Aborts open transactions that no coordinator knows. They would hold back their partitions for ever.
//!
//! Verification keeps such a transaction from beginning here. One can still come with a log that Kafka wrote, or remain when
//! an unclean election loses its marker or a disk loses the coordinator's log.
//!
//! An abort needs proof: every partition of `__transaction_state` has answered, and none has the transaction. A coordinator
//! lets go of a transaction only after its marker is committed, so one that is still open afterwards is forgotten.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{BrokerId, ErrorCode, LeaderEpoch, Monotonic, Offset, PartitionIndex, ProducerId, coordinator_partition};
use protocol::messages::describe_transactions_request::DescribeTransactionsRequest;
use protocol::messages::describe_transactions_response::TransactionState;
use protocol::messages::list_transactions_request::ListTransactionsRequest;
use protocol::{Response, Text};
use replication::{Marker, MarkerCondition, PartitionKey};
use storage::ActiveProducer;
use tokio::time::sleep;
use tracing::warn;

use super::Coordinators;
use crate::internal_topics::TRANSACTIONS_TOPIC;
use crate::partitions::Partition;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The coordinators are asked only about transactions that have been open for this long.
const SUSPECT_AFTER: Duration = Duration::from_secs(20);
/// The maximum number of transactions in one check.
const SUSPECTS_MAX: usize = 10_000;

struct Open {
    partition: Arc<Partition>,
    producer: ActiveProducer,
    first_offset: Offset,
}

/// A producer with a topic and partition of its transaction.
type Known = BTreeSet<(i64, Text, i32)>;

/// Runs until the task is aborted.
pub(crate) async fn abort_forgotten_transactions(coordinators: Arc<Coordinators>) {
    let mut first_seen = BTreeMap::<(PartitionKey, ProducerId, Offset), Monotonic>::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        let mut held_back = coordinators.broker.partitions().all();
        held_back.retain(|it| it.is_leader() && it.last_stable_offset() < it.ends().high_watermark);
        let mut open = Vec::new();
        if !held_back.is_empty() {
            // Appends that are blocked on a disk may hold partition locks.
            let found = tokio::task::spawn_blocking(move || held_back.iter().flat_map(open_transactions).collect());
            open = found.await.unwrap_or_default();
        }
        let now = coordinators.broker.clock().monotonic();
        let earlier = std::mem::take(&mut first_seen);
        open.retain(|it: &Open| {
            let key = (it.partition.key(), it.producer.id, it.first_offset);
            let since = earlier.get(&key).copied().unwrap_or(now);
            first_seen.insert(key, since);
            now.since(since) >= SUSPECT_AFTER
        });
        open.truncate(SUSPECTS_MAX);
        if !open.is_empty() {
            coordinators.abort_if_forgotten(&open).await;
        }
    }
}

fn open_transactions(partition: &Arc<Partition>) -> impl Iterator<Item = Open> {
    partition.active_producers().into_iter().filter_map(|producer| {
        Some(Open {
            partition: partition.clone(),
            first_offset: producer.transaction_start_offset?,
            producer,
        })
    })
}

impl Coordinators {
    async fn abort_if_forgotten(&self, suspects: &[Open]) {
        let producers = BTreeSet::from_iter(suspects.iter().map(|it| it.producer.id.get()));
        let Some(known) = self.known_transactions(Vec::from_iter(producers)).await else {
            return;
        };
        for Open {
            partition,
            producer,
            first_offset,
        } in suspects
        {
            let (topic, index) = (partition.topic().as_str(), partition.index().get());
            if known.contains(&(producer.id.get(), topic.to_owned().into(), index)) {
                continue;
            }
            let marker = Marker {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                commits: false,
                coordinator_epoch: producer.coordinator_epoch.unwrap_or(-1),
                raises_epoch: false,
                condition: MarkerCondition::OpenSince(*first_offset),
            };
            let is_same = |it: &Open| it.producer.id == producer.id && it.first_offset == *first_offset;
            if open_transactions(partition).any(|it| is_same(&it)) && self.markers.append(topic, index, &marker).is_ok()
            {
                warn!(topic, partition = index, producer_id = %producer.id, offset = %first_offset, "aborting an open transaction that no coordinator knows");
            }
        }
    }

    /// The unfinished transactions of these producers. `None` unless every coordinator has answered.
    async fn known_transactions(&self, producers: Vec<i64>) -> Option<Known> {
        let leaders = self.transaction_leaders()?;
        let mut probes = BTreeMap::<BrokerId, Vec<Text>>::new();
        for (index, id) in probe_ids(leaders.len())? {
            probes.entry(leaders.get(&index)?.0).or_default().push(id);
        }
        let list = ListTransactionsRequest {
            producer_id_filters: producers,
            ..Default::default()
        };
        let (list, mut known) = (list.into(), Known::new());
        for (broker, mut ids) in probes {
            // A list silently leaves out the partitions that a broker does not coordinate, but a description fails for them.
            self.describe_all(broker, &ids).await?;
            let Response::ListTransactions(listed) = self.ask_transactions(broker, &list).await? else {
                return None;
            };
            if listed.error_code != ErrorCode::None.code() {
                return None;
            }
            ids.extend(listed.transaction_states.into_iter().map(|it| it.transactional_id));
            for state in self.describe_all(broker, &ids).await? {
                for topic in &state.topics {
                    known.extend(
                        topic
                            .partitions
                            .iter()
                            .map(|index| (state.producer_id, topic.topic.clone(), *index)),
                    );
                }
            }
        }
        (self.transaction_leaders()? == leaders).then_some(known)
    }

    /// Empty if the topic does not exist. `None` if a partition has no leader.
    fn transaction_leaders(&self) -> Option<BTreeMap<PartitionIndex, (BrokerId, LeaderEpoch)>> {
        let image = self.broker.view().image;
        let partitions = image
            .topics
            .by_name(TRANSACTIONS_TOPIC)
            .into_iter()
            .flat_map(|it| &it.partitions);
        partitions
            .map(|(index, it)| Some((*index, (it.leader?, it.leader_epoch))))
            .collect()
    }

    /// `None` unless the broker coordinates all the ids.
    async fn describe_all(&self, broker: BrokerId, ids: &[Text]) -> Option<Vec<TransactionState>> {
        let request = DescribeTransactionsRequest {
            transactional_ids: ids.to_vec(),
            ..Default::default()
        };
        let Response::DescribeTransactions(response) = self.ask_transactions(broker, &request.into()).await? else {
            return None;
        };
        let answers = [ErrorCode::None.code(), ErrorCode::TransactionalIdNotFound.code()];
        let states = response.transaction_states;
        (states.len() == ids.len() && states.iter().all(|it| answers.contains(&it.error_code))).then_some(states)
    }
}

/// A transactional id for each of the partitions. The last character of an id adds its own code to the hash.
fn probe_ids(partitions: usize) -> Option<BTreeMap<PartitionIndex, Text>> {
    let count = i32::try_from(partitions).ok()?;
    let ids = (' '..='\u{d7ff}').take(partitions).map(|last| format!("p{last}"));
    let ids = BTreeMap::from_iter(ids.map(|id| (coordinator_partition(&id, count), Text::from(id))));
    (ids.len() == partitions).then_some(ids)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_partition_has_an_id_to_probe_it_with() {
        for partitions in [0, 1, 7, 50, 10_000] {
            assert_eq!(probe_ids(partitions).map(|ids| ids.len()), Some(partitions));
        }
    }
}
