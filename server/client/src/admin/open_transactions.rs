//! Finds the open transactions that hold partitions back, and aborts those that no coordinator will end.
//!
//! ```text
//!   leaders: last stable offset < high watermark? ──► their producers ──► coordinators ──► the producers again
//! ```
//! A transaction that ends during these steps looks as if its coordinator had forgotten it. So it counts as hanging only if
//! all coordinators have answered, and it is still open at the same offset afterwards.
//!
//! Within a node, the lookups are the node's own. A transactional id that is hidden from the caller would look unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{BrokerId, ErrorCode, Offset, ProducerId, Timestamp, TopicPartition};
use protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::{ApiKey, Response, Text};
use security::{Operation, Resource};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::answer_of;
use super::offsets::{OffsetSpec, probe_offsets};
use super::probe::{PROBE_WAIT_MAX, Session};
use super::producers::{ActiveProducer, producer_from, producers_request};
use super::state::refusal;
use super::transactions::TransactionDescription;
use crate::call::Route;
use crate::topic_rows::with_partitions;
use crate::{Boxed, CallContext, Client, Error, Isolation, Target};

/// How long all lookups at the coordinators may take together.
const COORDINATORS_WAIT_MAX: Duration = Duration::from_secs(5);

/// What [`Client::open_transactions`] found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OpenTransactions {
    /// Sorted by partition, then by first offset.
    pub transactions: Vec<OpenTransaction>,
    /// The partitions whose leader did not tell.
    pub unchecked: BTreeSet<TopicPartition>,
}

/// What [`Client::stable_ends`] found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StableEnds {
    /// Lacks the partitions whose leader did not tell.
    pub last_stable_offsets: BTreeMap<TopicPartition, Offset>,
    /// The oldest open transaction of each partition that is held back.
    pub held_back_by: BTreeMap<TopicPartition, OpenTransaction>,
}

/// A transaction in one partition. Readers of committed records cannot pass its first offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenTransaction {
    pub partition: TopicPartition,
    pub first_offset: Offset,
    pub producer: ActiveProducer,
    pub status: TransactionStatus,
}

/// What the coordinators know of an open transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransactionStatus {
    Coordinated {
        /// `None` if the caller may not describe it.
        transactional_id: Option<String>,
        /// The time since the coordinator began the transaction.
        age: Duration,
        timeout: Duration,
    },
    /// No coordinator knows it, so none will end it.
    Hanging,
    /// Its coordinator may be one that did not answer.
    Unknown {
        /// The time since [`ActiveProducer::last_timestamp`], which may be an event time.
        last_record_age: Option<Duration>,
    },
}

/// The latest transactions of some producers.
#[derive(Default)]
struct Owners {
    described: BTreeMap<ProducerId, TransactionDescription>,
    /// Whether no coordinator has the others.
    is_complete: bool,
}

/// The producers with an open transaction, in each partition that the leader has described.
type OpenProducers = BTreeMap<TopicPartition, Vec<(Offset, ActiveProducer)>>;

impl Client {
    /// Looks up the last stable offsets that belong to high watermarks which the caller has just looked up. In this order, a
    /// difference always means an open transaction. Leaves out the partitions whose leader does not tell.
    pub async fn last_stable_offsets(
        &self,
        context: &CallContext,
        high_watermarks: &BTreeMap<TopicPartition, Offset>,
    ) -> BTreeMap<TopicPartition, Offset> {
        let specs: BTreeMap<_, _> = high_watermarks
            .keys()
            .map(|it| (it.clone(), OffsetSpec::Latest))
            .collect();
        let listed = self
            .list_available_offsets(context, &specs, Isolation::ReadCommitted)
            .await;
        let mut offsets = BTreeMap::new();
        for (partition, found) in listed {
            if let (Ok(Some(found)), Some(end)) = (found, high_watermarks.get(&partition)) {
                offsets.insert(partition, found.offset.min(*end));
            }
        }
        offsets
    }

    /// Like [`Client::last_stable_offsets`], and finds out who holds the partitions back.
    pub async fn stable_ends(
        &self,
        context: &CallContext,
        high_watermarks: &BTreeMap<TopicPartition, Offset>,
    ) -> StableEnds {
        let last_stable_offsets = self.last_stable_offsets(context, high_watermarks).await;
        let mut held = BTreeSet::new();
        for (partition, offset) in &last_stable_offsets {
            if high_watermarks.get(partition) != Some(offset) {
                held.insert(partition.clone());
            }
        }
        let mut held_back_by = BTreeMap::new();
        for transaction in self.open_transactions(context, &held).await.transactions {
            held_back_by.entry(transaction.partition.clone()).or_insert(transaction);
        }
        StableEnds {
            last_stable_offsets,
            held_back_by,
        }
    }

    /// Finds the open transactions in `partitions`, for example in those of a group. If there are none, this takes two
    /// ListOffsets requests for each leader.
    pub async fn open_transactions(
        &self,
        context: &CallContext,
        partitions: &BTreeSet<TopicPartition>,
    ) -> OpenTransactions {
        let mut by_leader: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
        let mut unchecked = BTreeSet::new();
        for partition in partitions {
            if let Ok(leader) = self.leader(context, partition).await {
                by_leader.entry(leader).or_default().push(partition.clone());
            } else {
                unchecked.insert(partition.clone());
            }
        }
        let mut leaders = Vec::new();
        for (leader, led) in by_leader {
            match self.broker(context, leader).await {
                Ok(route) => leaders.push((route, led)),
                Err(_) => unchecked.extend(led),
            }
        }
        let mut found = self.probe_transactions(context, leaders).await;
        // Their leaders may have changed.
        for partition in &found.unchecked {
            self.routing().forget_topic(&partition.topic);
        }
        found.unchecked.append(&mut unchecked);
        found
    }

    /// Takes leaders with partitions that the caller may describe.
    pub(super) fn probe_transactions<'a>(
        &'a self,
        context: &'a CallContext,
        leaders: Vec<(Route, Vec<TopicPartition>)>,
    ) -> Boxed<'a, OpenTransactions> {
        Box::pin(async move {
            let mut asked = JoinSet::new();
            for (route, led) in leaders {
                asked.spawn(look_at_leader(Session::new(self, &CallContext::node(), route), led));
            }
            let (mut found, mut looks, mut ids) = (OpenTransactions::default(), Vec::new(), BTreeSet::new());
            for (session, open, unchecked) in asked.join_all().await {
                found.unchecked.extend(unchecked);
                ids.extend(open.values().flatten().map(|(_, producer)| producer.id.get()));
                looks.push((session, open));
            }
            if ids.is_empty() {
                return found;
            }
            let owners = self.owners(ids.into_iter().collect()).await;
            let (mut confirmed, now) = (JoinSet::new(), crate::clock::now());
            for (session, open) in looks {
                confirmed.spawn(confirm(session, self.judge(context, open, &owners, now)));
            }
            let confirmed = confirmed.join_all().await;
            found.transactions = confirmed.into_iter().flatten().collect();
            found
                .transactions
                .sort_by_key(|it| (it.partition.clone(), it.first_offset));
            found
        })
    }

    fn judge(
        &self,
        context: &CallContext,
        open: OpenProducers,
        owners: &Owners,
        now: Timestamp,
    ) -> Vec<OpenTransaction> {
        let mut transactions = Vec::new();
        for (partition, producers) in open {
            for (first_offset, producer) in producers {
                let mut status = owners.status(&partition, &producer, now);
                if let TransactionStatus::Coordinated { transactional_id, .. } = &mut status {
                    let authorizer = self.authorizer();
                    transactional_id.take_if(|id| {
                        !authorizer.allows(context, Operation::Describe, Resource::TransactionalId(id.as_str()))
                    });
                }
                transactions.push(OpenTransaction {
                    partition: partition.clone(),
                    first_offset,
                    producer,
                    status,
                });
            }
        }
        transactions
    }

    async fn owners(&self, producer_ids: Vec<i64>) -> Owners {
        let owners = timeout(COORDINATORS_WAIT_MAX, self.ask_owners(producer_ids)).await;
        owners.ok().flatten().unwrap_or_default()
    }

    async fn ask_owners(&self, producer_ids: Vec<i64>) -> Option<Owners> {
        let context = CallContext::node();
        let list = self
            .list_transactions_of(&context, producer_ids, PROBE_WAIT_MAX)
            .await
            .ok()?;
        let described = self.describe_listed_transactions(&context, &list.transactions).await;
        let described: BTreeMap<_, _> = described
            .into_iter()
            .map(|described| (described.producer_id, described))
            .collect();
        Some(Owners {
            is_complete: list.is_complete && described.len() == list.transactions.len(),
            described,
        })
    }

    /// Aborts the transaction that starts at `first_offset` in one partition, by writing a marker there.
    ///
    /// # Errors
    /// RESOURCE_NOT_FOUND if no open transaction starts there. INVALID_TXN_STATE if its coordinator can still end it or its
    /// producer can still write, and COORDINATOR_NOT_AVAILABLE if that cannot be ruled out: the marker would then abort a part
    /// of a transaction. Otherwise an error from the leader or from [`Client::call`].
    pub async fn abort_hanging_transaction(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        first_offset: Offset,
    ) -> Result<(), Error> {
        let what = || format!("aborting the transaction at offset {first_offset} of {partition}");
        let not_found = || refusal(ErrorCode::ResourceNotFound, what(), "no open transaction starts there");
        let producer = self
            .producer_open_since(context, partition, first_offset)
            .await?
            .ok_or_else(not_found)?;
        let owners = self.owners(vec![producer.id.get()]).await;
        if let Some((code, reason)) = owners.objection(partition, &producer) {
            return Err(refusal(code, what(), reason));
        }
        if self.producer_open_since(context, partition, first_offset).await? != Some(producer) {
            return Err(not_found());
        }
        self.write_marker(context, partition, &producer, false).await
    }

    /// Ends a producer's open transaction in one partition. There is one attempt, because a repeated marker could hit a later
    /// transaction.
    pub(crate) async fn write_marker(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        producer: &ActiveProducer,
        commits: bool,
    ) -> Result<(), Error> {
        let (target, request) = (
            Target::LeaderOf(partition.clone()),
            marker_request(partition, producer, commits),
        );
        let response = self.call(context, target.clone(), request.into()).await?;
        let response = answer_of!(response, WriteTxnMarkers);
        let topics = response.markers.iter().flat_map(|marker| &marker.topics);
        let row = topics.flat_map(|topic| &topic.partitions).next();
        let row = row.ok_or_else(|| Error::lacking(ApiKey::WriteTxnMarkers, format!("partition {partition}")))?;
        let what = || format!("writing a transaction marker to {partition}");
        Error::check(row.error_code, None, what).inspect_err(|error| self.invalidate_route(&target, error))
    }

    async fn producer_open_since(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        first_offset: Offset,
    ) -> Result<Option<ActiveProducer>, Error> {
        let producers = self.describe_producers(context, partition).await?;
        Ok(producers.into_iter().find(|it| it.open_since == Some(first_offset)))
    }
}

impl Owners {
    fn status(&self, partition: &TopicPartition, producer: &ActiveProducer, now: Timestamp) -> TransactionStatus {
        match self.described.get(&producer.id) {
            Some(found) if found.is_open() && found.partitions.contains(partition) => TransactionStatus::Coordinated {
                transactional_id: Some(found.transactional_id.clone()),
                age: found.started_at.map_or(Duration::ZERO, |time| age(time, now)),
                timeout: found.timeout,
            },
            // A coordinator that writes markers may not list all partitions.
            Some(found) if !found.is_ending() => TransactionStatus::Hanging,
            None if self.is_complete => TransactionStatus::Hanging,
            _ => unknown(producer, now),
        }
    }

    /// Why a marker that no coordinator has asked for is not safe.
    fn objection(&self, partition: &TopicPartition, producer: &ActiveProducer) -> Option<(ErrorCode, &'static str)> {
        let has_same_epoch = self
            .described
            .get(&producer.id)
            .is_some_and(|it| it.producer_epoch == producer.epoch);
        match self.status(partition, producer, Timestamp::default()) {
            TransactionStatus::Coordinated { .. } => Some((
                ErrorCode::InvalidTxnState,
                "its coordinator knows it; abort it by its transactional id, which covers all its partitions",
            )),
            TransactionStatus::Unknown { .. } => Some((
                ErrorCode::CoordinatorNotAvailable,
                "a coordinator that may know it does not answer or is writing markers; try again",
            )),
            TransactionStatus::Hanging if has_same_epoch => Some((
                ErrorCode::InvalidTxnState,
                "its producer can still write to the partition; first fence it by aborting its transactional id",
            )),
            TransactionStatus::Hanging => None,
        }
    }
}

fn unknown(producer: &ActiveProducer, now: Timestamp) -> TransactionStatus {
    TransactionStatus::Unknown {
        last_record_age: producer.last_timestamp.map(|time| age(time, now)),
    }
}

fn age(time: Timestamp, now: Timestamp) -> Duration {
    Duration::from_millis(u64::try_from(now.millis().saturating_sub(time.millis())).unwrap_or(0))
}

/// Returns the open transactions of the partitions that are held back, and the partitions that could not be checked.
async fn look_at_leader(
    mut session: Session,
    led: Vec<TopicPartition>,
) -> (Session, OpenProducers, Vec<TopicPartition>) {
    // The high watermarks come first. Otherwise any record between the two lookups would look like an open transaction.
    let ends = probe_offsets(&mut session, &led, OffsetSpec::Latest, Isolation::ReadUncommitted).await;
    let stable = probe_offsets(&mut session, &led, OffsetSpec::Latest, Isolation::ReadCommitted).await;
    let (mut held, mut unchecked) = (Vec::new(), Vec::new());
    for partition in led {
        match stable.get(&partition).zip(ends.get(&partition)) {
            Some((stable, end)) if stable < end => held.push(partition),
            Some(_) => {}
            None => unchecked.push(partition),
        }
    }
    let open = open_producers(&mut session, &held).await;
    unchecked.extend(held.into_iter().filter(|it| !open.contains_key(it)));
    (session, open, unchecked)
}

async fn open_producers(session: &mut Session, partitions: &[TopicPartition]) -> OpenProducers {
    let mut open = OpenProducers::new();
    if partitions.is_empty() {
        return open;
    }
    let Some(Response::DescribeProducers(response)) = session.ask(producers_request(partitions).into()).await else {
        return open;
    };
    for topic in &response.topics {
        for (partition, row) in with_partitions(&topic.name, &topic.partitions, |it| it.partition_index) {
            if row.error_code == ErrorCode::None.code() {
                let producers = row.active_producers.iter().filter_map(producer_from);
                open.insert(
                    partition,
                    producers.filter_map(|it| Some((it.open_since?, it))).collect(),
                );
            }
        }
    }
    open
}

/// Removes the transactions without a coordinator that have ended since the first look.
async fn confirm(mut session: Session, mut transactions: Vec<OpenTransaction>) -> Vec<OpenTransaction> {
    let doubtful = without_coordinator(&transactions);
    let open = open_producers(&mut session, &doubtful).await;
    transactions.retain_mut(|transaction| match open.get(&transaction.partition) {
        Some(producers) => producers.iter().any(|(offset, _)| *offset == transaction.first_offset),
        None => {
            if transaction.status == TransactionStatus::Hanging {
                transaction.status = unknown(&transaction.producer, crate::clock::now());
            }
            true
        }
    });
    transactions
}

fn without_coordinator(transactions: &[OpenTransaction]) -> Vec<TopicPartition> {
    let doubtful = transactions
        .iter()
        .filter(|it| !matches!(it.status, TransactionStatus::Coordinated { .. }));
    let partitions: BTreeSet<TopicPartition> = doubtful.map(|open| open.partition.clone()).collect();
    partitions.into_iter().collect()
}

fn marker_request(partition: &TopicPartition, producer: &ActiveProducer, commits: bool) -> WriteTxnMarkersRequest {
    let topic = WritableTxnMarkerTopic {
        name: Text::from(partition.topic.as_str()),
        partition_indexes: vec![partition.partition.get()],
        ..Default::default()
    };
    let marker = WritableTxnMarker {
        producer_id: producer.id.get(),
        producer_epoch: producer.epoch.get(),
        transaction_result: commits,
        topics: vec![topic],
        // The leader refuses a lower epoch than that of the last marker. A higher one could fence the real coordinator.
        coordinator_epoch: producer.coordinator_epoch.unwrap_or(0),
        ..Default::default()
    };
    WriteTxnMarkersRequest {
        markers: vec![marker],
        ..Default::default()
    }
}
