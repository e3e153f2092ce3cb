//! Asks a producer's coordinator before its first write opens a transaction in a partition (KIP-890). No marker would ever
//! end a transaction that the coordinator does not know.

use std::collections::BTreeMap;
use std::time::Duration;

use coordinator::Producer;
use coordinator::transaction::{Partitions, by_topic};
use model::{BrokerId, ErrorCode};
use protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::{Request, Response, Text};
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::{Coordinators, Extras};
use crate::internal_topics::TRANSACTIONS_TOPIC;
use crate::peers::own_context;

/// Longer than a coordinator takes to give up on a commit.
const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(6);
/// Kafka's coordinator refuses while it completes the previous transaction. This is how long and how often it is asked again.
const RETRY_WAIT_MAX: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// The partitions that a producer wants to write to in its transaction.
pub(crate) struct Joining {
    pub(crate) transactional_id: Text,
    pub(crate) producer: Producer,
    pub(crate) partitions: Partitions,
    /// Whether the producer leaves it to the leader to add them, as in transactions V2.
    pub(crate) adds: bool,
}

/// The coordinator's answer for each partition.
pub(crate) struct Verdicts(Result<BTreeMap<(Text, i32), ErrorCode>, ErrorCode>);

impl Verdicts {
    /// # Errors
    /// COORDINATOR_NOT_AVAILABLE if there is no answer yet, CONCURRENT_TRANSACTIONS while the previous transaction completes,
    /// and otherwise the reason why the producer must not write.
    pub(crate) fn of(&self, topic: &str, index: i32) -> Result<(), ErrorCode> {
        let verdicts = self.0.as_ref().map_err(|code| *code);
        let verdict = verdicts.map_or_else(Some, |all| all.get(&(topic.to_owned().into(), index)).copied());
        Err(match verdict {
            Some(ErrorCode::None) => return Ok(()),
            Some(ErrorCode::ProducerFenced) => ErrorCode::InvalidProducerEpoch,
            Some(ErrorCode::ClusterAuthorizationFailed) => ErrorCode::InvalidTxnState,
            Some(code @ ErrorCode::ConcurrentTransactions) => code,
            Some(code) if !code.is_retriable() && code != ErrorCode::OperationNotAttempted => code,
            _ => ErrorCode::CoordinatorNotAvailable,
        })
    }
}

impl Coordinators {
    pub(crate) async fn verify(&self, joining: &Joining) -> Verdicts {
        let topics = by_topic(&joining.partitions).into_iter();
        let topics = topics.map(|(name, partitions)| AddPartitionsToTxnTopic {
            name,
            partitions,
            ..Default::default()
        });
        let request = Request::from(AddPartitionsToTxnRequest {
            transactions: vec![AddPartitionsToTxnTransaction {
                transactional_id: joining.transactional_id.clone(),
                producer_id: joining.producer.id.get(),
                producer_epoch: joining.producer.epoch.get(),
                verify_only: !joining.adds,
                topics: topics.collect(),
                ..Default::default()
            }],
            ..Default::default()
        });
        let retry_end = Instant::now() + RETRY_WAIT_MAX;
        loop {
            let verdicts = self.verify_once(&joining.transactional_id, &request).await;
            let is_early =
                |all: &BTreeMap<_, ErrorCode>| all.values().any(|it| *it == ErrorCode::ConcurrentTransactions);
            if !verdicts.as_ref().is_ok_and(is_early) || Instant::now() >= retry_end {
                return Verdicts(verdicts);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn verify_once(&self, id: &str, request: &Request) -> Result<BTreeMap<(Text, i32), ErrorCode>, ErrorCode> {
        let view = self.broker.view();
        let leader = view.coordinator_of(TRANSACTIONS_TOPIC, id);
        let leader = leader.ok_or(ErrorCode::CoordinatorNotAvailable)?;
        let Some(Response::AddPartitionsToTxn(response)) = self.ask_transactions(leader, request).await else {
            return Err(ErrorCode::CoordinatorNotAvailable);
        };
        let code = |code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
        if code(response.error_code) != ErrorCode::None {
            return Err(code(response.error_code));
        }
        let topics = response.results_by_transaction.iter().flat_map(|it| &it.topic_results);
        let verdicts = topics.flat_map(|topic| {
            let partitions = topic.results_by_partition.iter();
            partitions.map(|it| ((topic.name.clone(), it.partition_index), code(it.partition_error_code)))
        });
        Ok(verdicts.collect())
    }

    /// Sends a request to the transaction coordinators of a broker, which may be this one.
    pub(super) async fn ask_transactions(&self, broker: BrokerId, request: &Request) -> Option<Response> {
        if broker != self.broker.id() {
            let answer = self.peers.call(broker, request.clone(), RESPONSE_WAIT_MAX).await;
            let answer = answer.inspect_err(|error| debug!(%error, "cannot reach a transaction coordinator"));
            return answer.ok();
        }
        Some(
            self.transactions
                .call(&own_context(request), request, Extras::default())
                .await,
        )
    }
}
