//! The state of one transactional id, and its record in `__transaction_state` in the format of Kafka 4.4.0.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{ErrorCode, Monotonic, Offset, ProducerEpoch, ProducerId, Timestamp};
use protocol::Text;
use protocol::internal_records::prefixed::{decode_versioned, encode_versioned};
use protocol::internal_records::transaction_coordinator::transaction_log_value::PartitionsSchema;
use protocol::internal_records::transaction_coordinator::{Key, TransactionLogKey, TransactionLogValue};

use crate::shard::{Producer, Record, ReplayError};

/// Kafka 3.5 and later read this version.
const VALUE_VERSION: i16 = 1;
const KEY_TYPE: i16 = 0;
/// The value of `ClientTransactionVersion` for an end that has raised the epoch.
const RAISING_VERSION: i16 = 2;

/// The last epoch in which a producer may write. The one above it is kept for the markers.
pub(super) const LAST_EPOCH: ProducerEpoch = ProducerEpoch::new(i16::MAX - 1);

/// Topic names and partition indexes.
pub type Partitions = BTreeSet<(Text, i32)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Empty,
    Ongoing,
    Prepared { commits: bool },
    Complete { commits: bool },
}

/// The statuses with Kafka's names, in the order of their numbers.
pub(super) const STATUSES: [(Status, &str); 6] = [
    (Status::Empty, "Empty"),
    (Status::Ongoing, "Ongoing"),
    (Status::Prepared { commits: true }, "PrepareCommit"),
    (Status::Prepared { commits: false }, "PrepareAbort"),
    (Status::Complete { commits: true }, "CompleteCommit"),
    (Status::Complete { commits: false }, "CompleteAbort"),
];

/// A transactional id, with its producer and its current or last transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Transaction {
    pub(super) producer: Producer,
    /// The producer's id before its epochs ran out.
    pub(super) previous_id: Option<ProducerId>,
    /// The id that the producer gets once the prepared transaction is complete.
    pub(super) next_id: Option<ProducerId>,
    pub(super) timeout: Duration,
    pub(super) status: Status,
    /// Of a prepared transaction, those that may still lack their marker.
    pub(super) partitions: Partitions,
    pub(super) started_at: Option<Timestamp>,
    pub(super) updated_at: Timestamp,
    /// Whether the end of the transaction raises the epoch.
    pub(super) raises_epoch: bool,
    pub(super) local: Local,
}

/// What a coordinator knows about a transaction but does not store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Local {
    /// Who the producer was before the last change of its epoch. It may not have received the response.
    pub(super) earlier: Option<Producer>,
    /// When the ongoing transaction times out.
    pub(super) deadline: Monotonic,
    /// The oldest connection on which the producer may end the ongoing transaction.
    pub(super) connection: u64,
    /// The log offset by which the decision of a prepared transaction is known to be committed.
    pub(super) decision: Option<Offset>,
    /// Whether the producer has asked for a commit in this epoch before any transaction began.
    pub(super) has_early_commit: bool,
    /// How often its markers have been sent.
    pub(super) attempts: u32,
    /// Whether it is complete, while the log still has it as prepared.
    pub(super) is_unstored: bool,
}

/// Returns the transactional id of a record, with its producer if a commit is decided and not complete. `None` for another record.
pub(crate) fn committing_producer(record: &Record) -> Result<Option<(Text, Option<ProducerId>)>, ReplayError> {
    Ok(Transaction::decode(record)?.ok().map(|(id, transaction)| {
        let committing = transaction.filter(|transaction| transaction.status == Status::Prepared { commits: true });
        (id, committing.map(|transaction| transaction.producer.id))
    }))
}

impl Status {
    fn number(self) -> usize {
        let number = STATUSES.iter().position(|(status, _)| *status == self);
        number.expect("the table has every status")
    }

    pub(super) fn name(self) -> &'static str {
        STATUSES[self.number()].1
    }

    pub(super) fn is_prepared(self) -> bool {
        matches!(self, Status::Prepared { .. })
    }
}

impl Transaction {
    /// Checks that a request comes from the current producer.
    pub(super) fn check_producer(&self, id: i64, epoch: i16) -> Result<(), ErrorCode> {
        if id != self.producer.id.get() {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        match epoch == self.producer.epoch.get() && self.producer.epoch <= LAST_EPOCH {
            true => Ok(()),
            false => Err(ErrorCode::ProducerFenced),
        }
    }

    /// Who the producer is once the prepared transaction is complete.
    pub(super) fn next_producer(&self) -> Producer {
        self.next_id.map_or(self.producer, Producer::first_epoch)
    }

    pub(super) fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout.as_millis()).unwrap_or(i32::MAX)
    }

    /// `None` makes a tombstone.
    pub(super) fn encode(id: &Text, transaction: Option<&Transaction>) -> Record {
        let key = Key::from(TransactionLogKey {
            transactional_id: id.clone(),
        });
        let value = transaction.map(|it| encode_versioned(&it.to_value(), VALUE_VERSION));
        Record {
            key: key.to_bytes().expect("the length of the id was checked"),
            value: value.map(|value| value.expect("the size of the partitions was checked")),
        }
    }

    /// Returns the id and its state, or `Ok(Err(type))` for a key of another type.
    pub(super) fn decode(record: &Record) -> Result<Result<(Text, Option<Transaction>), i16>, ReplayError> {
        let record_type = record.key_type()?;
        if record_type != KEY_TYPE {
            return Ok(Err(record_type));
        }
        let failed = |what| move |source| ReplayError::Decode { what, source };
        let (key, _) = decode_versioned::<TransactionLogKey>(record.key.clone()).map_err(failed("key"))?;
        let value = record.value.clone().map(decode_versioned::<TransactionLogValue>);
        let value = value.transpose().map_err(failed("value"))?;
        let transaction = value.map(|(value, _)| Transaction::from_value(value).ok_or(ReplayError::Invalid));
        Ok(Ok((key.transactional_id, transaction.transpose()?)))
    }

    fn to_value(&self) -> TransactionLogValue {
        let topics = by_topic(&self.partitions).into_iter();
        let topics = topics.map(|(topic, partition_ids)| PartitionsSchema {
            topic,
            partition_ids,
            ..PartitionsSchema::default()
        });
        TransactionLogValue {
            producer_id: self.producer.id.get(),
            previous_producer_id: self.previous_id.map_or(-1, ProducerId::get),
            next_producer_id: self.next_id.map_or(-1, ProducerId::get),
            producer_epoch: self.producer.epoch.get(),
            transaction_timeout_ms: self.timeout_ms(),
            transaction_status: i8::try_from(self.status.number()).unwrap_or_default(),
            transaction_partitions: (self.status != Status::Empty).then(|| topics.collect()),
            transaction_last_update_timestamp_ms: self.updated_at.millis(),
            transaction_start_timestamp_ms: self.started_at.map_or(-1, Timestamp::millis),
            client_transaction_version: if self.raises_epoch { RAISING_VERSION } else { 0 },
            ..TransactionLogValue::default()
        }
    }

    fn from_value(value: TransactionLogValue) -> Option<Self> {
        let (status, _) = STATUSES.get(usize::try_from(value.transaction_status).ok()?)?;
        let topics = value.transaction_partitions.iter().flatten();
        let partitions = topics.flat_map(|it| it.partition_ids.iter().map(|index| (it.topic.clone(), *index)));
        let producer = Producer::from_wire(value.producer_id, value.producer_epoch)?;
        let raises_epoch = value.client_transaction_version >= RAISING_VERSION;
        let previous_id = ProducerId::from_wire(value.previous_producer_id);
        let earlier = match status {
            Status::Prepared { .. } | Status::Complete { .. } if raises_epoch => {
                let before_new_id = previous_id.map(|id| Producer { id, epoch: LAST_EPOCH });
                Producer::from_wire(value.producer_id, value.producer_epoch - 1).or(before_new_id)
            }
            _ => None,
        };
        Some(Transaction {
            producer,
            previous_id,
            next_id: ProducerId::from_wire(value.next_producer_id),
            timeout: Duration::from_millis(u64::try_from(value.transaction_timeout_ms).ok()?),
            status: *status,
            partitions: partitions.collect(),
            started_at: Timestamp::from_wire(value.transaction_start_timestamp_ms),
            updated_at: Timestamp::from_millis(value.transaction_last_update_timestamp_ms),
            raises_epoch,
            local: Local {
                earlier,
                ..Local::default()
            },
        })
    }
}

/// Groups partitions by topic, as requests and records list them.
#[must_use]
pub fn by_topic(partitions: &Partitions) -> Vec<(Text, Vec<i32>)> {
    let mut topics: Vec<(Text, Vec<i32>)> = Vec::new();
    for (topic, index) in partitions {
        match topics.last_mut() {
            Some((last, indexes)) if last == topic => indexes.push(*index),
            _ => topics.push((topic.clone(), vec![*index])),
        }
    }
    topics
}

/// The time from `earlier` to `later`, or zero if the clock went back.
pub(super) fn elapsed(earlier: Timestamp, later: Timestamp) -> Duration {
    Duration::from_millis(u64::try_from(later.millis().saturating_sub(earlier.millis())).unwrap_or(0))
}
