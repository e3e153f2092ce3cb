//! DescribeTransactions, version 0, and ListTransactions, versions 0–2 (KIP-664). The broker applies the pattern of
//! version 2.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{ErrorCode, Timestamp};
use protocol::Text;
use protocol::messages::describe_transactions_request::DescribeTransactionsRequest;
use protocol::messages::describe_transactions_response::{DescribeTransactionsResponse, TopicData, TransactionState};
use protocol::messages::list_transactions_request::ListTransactionsRequest;
use protocol::messages::list_transactions_response::{self, ListTransactionsResponse};

use super::shard::TransactionShard;
use super::state::{STATUSES, Transaction, by_topic, elapsed};
use crate::shard::Now;

/// Kafka accepts these as filters, but no transaction is ever listed with them.
const UNLISTED_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

impl TransactionShard {
    pub(super) fn describe(&self, request: &DescribeTransactionsRequest) -> DescribeTransactionsResponse {
        let states = request
            .transactional_ids
            .iter()
            .map(|id| match self.transactions.get(id) {
                Some(transaction) => description(id, transaction),
                None => TransactionState {
                    transactional_id: id.clone(),
                    error_code: match id.is_empty() {
                        true => ErrorCode::InvalidRequest.code(),
                        false => ErrorCode::TransactionalIdNotFound.code(),
                    },
                    ..TransactionState::default()
                },
            });
        DescribeTransactionsResponse {
            transaction_states: states.collect(),
            ..DescribeTransactionsResponse::default()
        }
    }

    pub(super) fn list(&self, request: &ListTransactionsRequest, now: Now) -> ListTransactionsResponse {
        let states: BTreeSet<&str> = request.state_filters.iter().map(|it| &**it).collect();
        let producers: BTreeSet<i64> = request.producer_id_filters.iter().copied().collect();
        let age_min = u64::try_from(request.duration_filter).ok().map(Duration::from_millis);
        let listed = self.transactions.iter().filter(|(_, it)| {
            (states.is_empty() || states.contains(it.status.name()))
                && (producers.is_empty() || producers.contains(&it.producer.id.get()))
                && age_min.is_none_or(|age_min| elapsed(it.started_at.unwrap_or_default(), now.wall) > age_min)
        });
        let listed = listed.map(|(id, it)| list_transactions_response::TransactionState {
            transactional_id: id.clone(),
            producer_id: it.producer.id.get(),
            transaction_state: it.status.name().into(),
            ..Default::default()
        });
        let is_known = |name: &str| STATUSES.iter().any(|it| it.1 == name) || UNLISTED_STATES.contains(&name);
        let unknown = states.iter().filter(|name| !is_known(name));
        ListTransactionsResponse {
            unknown_state_filters: unknown.map(|name| Text::from(name.to_string())).collect(),
            transaction_states: listed.collect(),
            ..ListTransactionsResponse::default()
        }
    }
}

fn description(id: &Text, transaction: &Transaction) -> TransactionState {
    let topics = by_topic(&transaction.partitions).into_iter();
    let topics = topics.map(|(topic, partitions)| TopicData {
        topic,
        partitions,
        ..TopicData::default()
    });
    TransactionState {
        transactional_id: id.clone(),
        transaction_state: transaction.status.name().into(),
        transaction_timeout_ms: transaction.timeout_ms(),
        transaction_start_time_ms: transaction.started_at.map_or(-1, Timestamp::millis),
        producer_id: transaction.producer.id.get(),
        producer_epoch: transaction.producer.epoch.get(),
        topics: topics.collect(),
        ..TransactionState::default()
    }
}
