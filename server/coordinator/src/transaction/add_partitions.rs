//! AddPartitionsToTxn, versions 0–5: adds partitions to a producer's transaction, and begins one if there is none.
//!
//! Up to version 3, the producer sends it before it writes. From version 4, a partition's leader sends it when the first
//! batch arrives (KIP-890): to add the partition, or with `verify_only` to check that the producer has done so.
//!
//! A request names one transaction. [`crate::fan_out`] splits those with several.

use model::ErrorCode;
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::{Request, Response, Text};

use super::config::PARTITIONS_BYTES_MAX;
use super::shard::{Caller, Decision, TransactionShard};
use super::state::{Local, Partitions, Status, Transaction};
use crate::shard::{Call, Now};

/// The fields that are the same in all versions.
struct Addition<'a> {
    producer_id: i64,
    producer_epoch: i16,
    topics: &'a [AddPartitionsToTxnTopic],
    is_from_leader: bool,
    verify_only: bool,
}

impl<'a> Addition<'a> {
    fn of(request: &'a Request) -> Option<Self> {
        let Request::AddPartitionsToTxn(request) = request else {
            return None;
        };
        Some(match request.transactions.first() {
            Some(transaction) => Addition {
                producer_id: transaction.producer_id,
                producer_epoch: transaction.producer_epoch,
                topics: &transaction.topics,
                is_from_leader: true,
                verify_only: transaction.verify_only,
            },
            None => Addition {
                producer_id: request.v3_and_below_producer_id,
                producer_epoch: request.v3_and_below_producer_epoch,
                topics: &request.v3_and_below_topics,
                is_from_leader: false,
                verify_only: false,
            },
        })
    }

    fn partitions(&self) -> impl Iterator<Item = (Text, i32)> + '_ {
        let topics = self.topics.iter();
        topics.flat_map(|topic| topic.partitions.iter().map(|index| (topic.name.clone(), *index)))
    }
}

impl TransactionShard {
    pub(super) fn add_partitions(&mut self, id: &Text, caller: &Caller, now: Now) -> Decision {
        let addition = Addition::of(&caller.request).ok_or(ErrorCode::InvalidRequest)?;
        let known = self.transactions.get(id).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if known.status.is_prepared() {
            return Ok(None);
        }
        known.check_producer(addition.producer_id, addition.producer_epoch)?;
        let is_ongoing = known.status == Status::Ongoing;
        let is_added = |partition: &(Text, i32)| is_ongoing && known.partitions.contains(partition);
        if addition.verify_only {
            let verdict = |topic: &Text, index| match is_added(&(topic.clone(), index)) {
                true => ErrorCode::None,
                false => ErrorCode::TransactionAbortable,
            };
            return Ok(Some(with_partition_codes(caller.response(ErrorCode::None), verdict)));
        }
        if !is_ongoing || !addition.partitions().all(|partition| is_added(&partition)) {
            let mut transaction = known.clone();
            if !is_ongoing {
                (transaction.status, transaction.started_at) = (Status::Ongoing, Some(now.wall));
                transaction.partitions.clear();
                transaction.local = Local {
                    deadline: now.monotonic.plus(transaction.timeout),
                    ..Local::default()
                };
            }
            transaction.raises_epoch = addition.is_from_leader;
            transaction.partitions.extend(addition.partitions());
            if encoded_bytes(&transaction.partitions) > PARTITIONS_BYTES_MAX {
                return Err(ErrorCode::PolicyViolation);
            }
            self.store(id, Some(transaction), now);
        }
        // The request that began the transaction may itself have been a late one.
        if let Some(Transaction { local, .. }) = self.transactions.get_mut(id).filter(|_| !addition.is_from_leader) {
            local.connection = local.connection.max(caller.connection);
        }
        Ok(Some(caller.response(ErrorCode::None)))
    }
}

/// Returns the response if the request adds a partition that does not exist. None of its partitions is then added.
pub(super) fn refuse_unknown_partitions(call: &Call<'_>) -> Option<Response> {
    let mut partitions = Addition::of(call.request)?.topics.iter();
    let exists = |topic: &Text, index| call.topics.has_partition(topic, index);
    if partitions.all(|topic| topic.partitions.iter().all(|index| exists(&topic.name, *index))) {
        return None;
    }
    let response = crate::refusal(call.request, call.version, ErrorCode::None);
    Some(with_partition_codes(response, |topic, index| {
        match exists(topic, index) {
            true => ErrorCode::OperationNotAttempted,
            false => ErrorCode::UnknownTopicOrPartition,
        }
    }))
}

/// Sets the error code of each partition in an AddPartitionsToTxn response.
pub fn with_partition_codes(mut response: Response, code: impl Fn(&Text, i32) -> ErrorCode) -> Response {
    if let Response::AddPartitionsToTxn(response) = &mut response {
        let transactions = response.results_by_transaction.iter_mut();
        let topics = transactions.flat_map(|it| &mut it.topic_results);
        for topic in topics.chain(&mut response.results_by_topic_v3_and_below) {
            for partition in &mut topic.results_by_partition {
                partition.partition_error_code = code(&topic.name, partition.partition_index).code();
            }
        }
    }
    response
}

/// An upper bound of the size of the partitions in a record.
fn encoded_bytes(partitions: &Partitions) -> usize {
    const TOPIC_OVERHEAD_BYTES: usize = 8;
    let mut last_topic = None;
    let sizes = partitions
        .iter()
        .map(|(topic, _)| match last_topic.replace(topic) == Some(topic) {
            true => size_of::<i32>(),
            false => size_of::<i32>() + TOPIC_OVERHEAD_BYTES + topic.len(),
        });
    sizes.sum()
}
