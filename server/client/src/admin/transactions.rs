//! Admin operations on transactional ids, as their coordinators see them (KIP-664).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp, TopicName, TopicPartition,
};
use protocol::messages::describe_transactions_request::DescribeTransactionsRequest;
use protocol::messages::describe_transactions_response::TransactionState;
use protocol::messages::list_transactions_request::ListTransactionsRequest;
use protocol::{ApiKey, Response, Text};
use tokio::task::JoinSet;

use super::answer_of;
use super::probe::PROBE_WAIT_MAX;
use crate::topic_rows::partitions_from;
use crate::{
    CallContext, Client, Error, FetchLimits, Isolation, ProducerOptions, Start, Target, TransactionalProducer,
};

const STATE_TOPIC: &str = "__transaction_state";
const ONGOING: &str = "Ongoing";
const PREPARE_COMMIT: &str = "PrepareCommit";
const COMPLETE_COMMIT: &str = "CompleteCommit";
const COMPLETE_ABORT: &str = "CompleteAbort";
/// The start of the names of the states in which the coordinator writes markers.
const PREPARE: &str = "Prepare";

/// What [`Client::list_transactions`] found.
#[derive(Debug, Default)]
pub struct TransactionList {
    /// Sorted by transactional id.
    pub transactions: Vec<TransactionListing>,
    /// The brokers that did not list theirs.
    pub failures: BTreeMap<BrokerId, Error>,
    /// Whether each partition of `__transaction_state` is known to have a leader that answered.
    pub is_complete: bool,
}

/// One entry of a transaction listing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransactionListing {
    pub transactional_id: String,
    pub producer_id: ProducerId,
    /// For example `Ongoing`, `PrepareCommit`, `CompleteAbort` or `Empty`.
    pub state: String,
    pub coordinator: BrokerId,
}

/// The latest transaction of a transactional id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransactionDescription {
    pub transactional_id: String,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// As [`TransactionListing::state`].
    pub state: String,
    pub timeout: Duration,
    /// By the coordinator's clock.
    pub started_at: Option<Timestamp>,
    pub partitions: BTreeSet<TopicPartition>,
    pub coordinator: Option<BrokerId>,
}

impl TransactionListing {
    #[must_use]
    pub fn is_open(&self) -> bool {
        is_open(&self.state)
    }
}

impl TransactionDescription {
    /// Whether its outcome is decided, and the markers are not all written yet.
    #[must_use]
    pub fn is_ending(&self) -> bool {
        self.state.starts_with(PREPARE)
    }

    /// Whether it has committed. `None` unless the coordinator counts it as complete.
    pub(crate) fn has_committed(&self) -> Option<bool> {
        match self.state.as_str() {
            COMPLETE_COMMIT => Some(true),
            COMPLETE_ABORT => Some(false),
            _ => None,
        }
    }

    #[must_use]
    pub fn is_open(&self) -> bool {
        is_open(&self.state)
    }
}

fn is_open(state: &str) -> bool {
    state == ONGOING || state.starts_with(PREPARE)
}

/// How a transaction has ended, as a reader of committed records sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    Committed,
    Aborted,
    /// It is open, or an older transaction hides its end.
    Undecided,
}

/// The outcome of [`Client::abort_transaction`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub enum TransactionAbort {
    /// The producer is fenced, and its transaction is aborted.
    Aborted,
    /// The producer is fenced, and its transaction has ended. No record of it could be read, so a commit may have come first.
    Unconfirmed,
    /// The producer is fenced, but it committed its transaction just before that.
    CommittedFirst,
    /// The producer is fenced. It had no open transaction. If it has missed the response to its last commit, it now gets an
    /// error for that commit, so the caller must learn the outcome here.
    NoneOpen { last_committed: bool },
    /// Nothing was changed, because a commit cannot be taken back.
    AlreadyCommitting,
}

impl Client {
    /// Asks all brokers for the transactional ids that are visible to the principal.
    ///
    /// # Errors
    /// If no broker answers, or one is too old for this request.
    pub async fn list_transactions(&self, context: &CallContext) -> Result<TransactionList, Error> {
        self.list_transactions_of(context, Vec::new(), self.options().call_wait_max / 3)
            .await
    }

    /// Lists the transactional ids with these producer ids, or all if there are none. Each broker has `wait` to answer.
    pub(super) async fn list_transactions_of(
        &self,
        context: &CallContext,
        producer_ids: Vec<i64>,
        wait: Duration,
    ) -> Result<TransactionList, Error> {
        let coordinators = self.state_leaders().await;
        let request = ListTransactionsRequest {
            producer_id_filters: producer_ids,
            ..Default::default()
        };
        let mut asked = JoinSet::new();
        for node in self.live_nodes(context).await? {
            let (client, context, request, id) = (self.clone(), context.clone(), request.clone(), node.id);
            asked.spawn(async move { (id, client.list_at(&context, id, request, wait).await) });
        }
        let (mut list, mut answered, mut by_id) = (TransactionList::default(), BTreeSet::new(), BTreeMap::new());
        for (id, listed) in asked.join_all().await {
            match listed {
                Ok(listed) => {
                    answered.insert(id);
                    by_id.extend(listed.into_iter().map(|it| (it.transactional_id.clone(), it)));
                }
                Err(error @ Error::Unsupported(_)) => return Err(error),
                Err(error) => {
                    list.failures.insert(id, error);
                }
            }
        }
        list.transactions = by_id.into_values().collect();
        // If a coordinator has moved meanwhile, neither broker may have listed its ids.
        let is_steady = self.state_leaders().await == coordinators;
        let has_answered = |leader: Option<BrokerId>| leader.is_some_and(|id| answered.contains(&id));
        list.is_complete = is_steady && coordinators.is_some_and(|all| all.into_iter().all(|it| has_answered(it.0)));
        Ok(list)
    }

    /// Fails with a retriable error while one of these producers may have a commit whose markers are not all written. It asks as
    /// the node, because a reader has no rights on the transactional ids.
    pub(crate) async fn check_none_committing(&self, producer_ids: &[i64]) -> Result<(), Error> {
        let list = self
            .list_transactions_of(&CallContext::node(), producer_ids.to_vec(), PROBE_WAIT_MAX)
            .await?;
        let knows_all = list.is_complete || list.transactions.len() == producer_ids.len();
        if knows_all && list.transactions.iter().all(|listed| listed.state != PREPARE_COMMIT) {
            return Ok(());
        }

        let what = "waiting for the outcome of a transaction";
        Err(Error::refused(ErrorCode::CoordinatorNotAvailable.code(), None, what))
    }

    /// The leaders of the partitions of `__transaction_state`, or `None` if the lookup fails.
    async fn state_leaders(&self) -> Option<Vec<(Option<BrokerId>, Option<LeaderEpoch>)>> {
        let (context, name) = (CallContext::node(), TopicName::new(STATE_TOPIC).ok()?);
        match self.ask_topic(&context, &name, false).await {
            Ok(topic) => Some(topic.partitions.iter().map(|it| (it.leader, it.leader_epoch)).collect()),
            Err(error) => error.is_unknown_topic().then(Vec::new),
        }
    }

    async fn list_at(
        &self,
        context: &CallContext,
        coordinator: BrokerId,
        request: ListTransactionsRequest,
        wait: Duration,
    ) -> Result<Vec<TransactionListing>, Error> {
        let response = self
            .call_within(context, Target::Broker(coordinator), request.into(), wait)
            .await?;
        let response = answer_of!(response, ListTransactions);
        Error::check(response.error_code, None, || {
            format!("listing the transactions of broker {coordinator}")
        })?;
        let listings = response.transaction_states.iter().filter_map(|row| {
            Some(TransactionListing {
                transactional_id: row.transactional_id.to_string(),
                producer_id: ProducerId::from_wire(row.producer_id)?,
                state: row.transaction_state.to_string(),
                coordinator,
            })
        });
        Ok(listings.collect())
    }

    /// Describes listed transactions with one request to each coordinator. Leaves out those without a prompt answer.
    pub async fn describe_listed_transactions(
        &self,
        context: &CallContext,
        listed: &[TransactionListing],
    ) -> Vec<TransactionDescription> {
        let mut by_coordinator: BTreeMap<BrokerId, Vec<Text>> = BTreeMap::new();
        for listing in listed {
            by_coordinator
                .entry(listing.coordinator)
                .or_default()
                .push(Text::from(&listing.transactional_id));
        }
        let mut described = Vec::new();
        for (coordinator, transactional_ids) in by_coordinator {
            let request = DescribeTransactionsRequest {
                transactional_ids,
                ..Default::default()
            };
            let answer = self.call_within(context, Target::Broker(coordinator), request.into(), PROBE_WAIT_MAX);
            if let Ok(Response::DescribeTransactions(response)) = answer.await {
                let rows = response.transaction_states.iter();
                described.extend(rows.filter_map(|row| description_from(row).ok()));
            }
        }
        described
    }

    /// Describes the latest transaction of a transactional id.
    ///
    /// # Errors
    /// TRANSACTIONAL_ID_NOT_FOUND, or an error from [`Client::call`].
    pub async fn describe_transaction(
        &self,
        context: &CallContext,
        transactional_id: &str,
    ) -> Result<TransactionDescription, Error> {
        let request = DescribeTransactionsRequest {
            transactional_ids: vec![Text::from(transactional_id)],
            ..Default::default()
        };
        let target = Target::TransactionCoordinatorOf(transactional_id.into());
        let described = self.administer(context, target, request, |response| {
            let response = answer_of!(response, DescribeTransactions);
            let lacking = || {
                Error::lacking(
                    ApiKey::DescribeTransactions,
                    format!("transactional id {transactional_id}"),
                )
            };
            description_from(response.transaction_states.first().ok_or_else(lacking)?)
        });
        let mut described = described.await?;
        described.coordinator = self.transaction_coordinator(context, transactional_id).await.ok();
        Ok(described)
    }

    /// Fences the producer of a transactional id, which aborts its open transaction. Returns when the markers are written.
    ///
    /// # Errors
    /// TRANSACTIONAL_ID_NOT_FOUND, or an error from [`Client::call`].
    pub async fn abort_transaction(
        &self,
        context: &CallContext,
        transactional_id: &str,
    ) -> Result<TransactionAbort, Error> {
        // Fencing an unknown id would create it.
        let partitions = self.describe_transaction(context, transactional_id).await?.partitions;
        let open = self.open_transactions(context, &partitions).await.transactions;
        // A transaction that has ended during this lookup must not be taken for open.
        let found = self.describe_transaction(context, transactional_id).await?;
        if found.state == PREPARE_COMMIT {
            return Ok(TransactionAbort::AlreadyCommitting);
        }
        let options = ProducerOptions::default();
        let fenced =
            TransactionalProducer::init(self.clone(), context.clone(), options, transactional_id, found.timeout);
        if let Err(error) = fenced.await {
            // The end may be decided, and wait for a partition that accepts no writes.
            return match self.describe_transaction(context, transactional_id).await {
                Ok(now) if now.state == PREPARE_COMMIT => Ok(TransactionAbort::AlreadyCommitting),
                Ok(now) if now.is_ending() => Ok(TransactionAbort::Aborted),
                _ => Err(error),
            };
        }
        if !found.is_open() {
            let last_committed = found.state == COMPLETE_COMMIT;
            return Ok(TransactionAbort::NoneOpen { last_committed });
        }
        // The response to the fence is the same whether it came first or the producer's commit did.
        for transaction in open.iter().filter(|it| it.producer.id == found.producer_id) {
            let outcome = self.outcome_of(context, &transaction.partition, transaction.first_offset);
            match outcome.await {
                Ok(Outcome::Committed) => return Ok(TransactionAbort::CommittedFirst),
                Ok(Outcome::Aborted) => return Ok(TransactionAbort::Aborted),
                Ok(Outcome::Undecided) | Err(_) => {}
            }
        }
        Ok(TransactionAbort::Unconfirmed)
    }

    /// How the transaction of the record at `offset` has ended.
    ///
    /// # Errors
    /// See [`Client::fetch`].
    pub async fn outcome_of(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Result<Outcome, Error> {
        let limits = FetchLimits {
            records_max: 1,
            bytes_max: 1,
            isolation: Isolation::ReadCommitted,
            ..FetchLimits::default()
        };
        let fetched = self.fetch(context, partition, Start::Offset(offset), &limits).await?;
        Ok(match fetched.records.first() {
            _ if fetched.next <= offset => Outcome::Undecided,
            Some(record) if record.offset == offset => Outcome::Committed,
            _ => Outcome::Aborted,
        })
    }
}

fn description_from(row: &TransactionState) -> Result<TransactionDescription, Error> {
    let is_unknown = row.error_code == ErrorCode::TransactionalIdNotFound.code();
    let reason = is_unknown.then_some("no producer has used this id, or it has expired");
    Error::check(row.error_code, reason, || {
        format!("looking up transactional id {}", row.transactional_id)
    })?;
    let lacking = || Error::lacking(ApiKey::DescribeTransactions, "a producer id");
    let partitions = row
        .topics
        .iter()
        .flat_map(|it| partitions_from(&it.topic, &it.partitions));
    Ok(TransactionDescription {
        transactional_id: row.transactional_id.to_string(),
        producer_id: ProducerId::from_wire(row.producer_id).ok_or_else(lacking)?,
        producer_epoch: ProducerEpoch::from_wire(row.producer_epoch).unwrap_or_default(),
        state: row.transaction_state.to_string(),
        timeout: Duration::from_millis(u64::try_from(row.transaction_timeout_ms).unwrap_or(0)),
        started_at: Timestamp::from_wire(row.transaction_start_time_ms),
        partitions: partitions.collect(),
        coordinator: None,
    })
}
