//! One partition of a coordinator's topic as a deterministic state machine that a [`Runner`](crate::Runner) drives.
//!
//! ```text
//!   log ──replay───▶ ┌───────┐ ──Append{write, records}──▶ log ──appended(write, end)──┐
//!   request─handle─▶ │ shard │ ──Respond{token, response}─▶ client                     │
//!   clock ─on_tick─▶ └───────┘ ◀───────────committed(high watermark)───────────────────┘
//! ```
//!
//! The contract between runner and shard:
//! - The runner executes effects in order. It reports each `Append` once, by [`Shard::appended`] or
//!   [`Shard::append_failed`], before any other input. A shard can therefore undo a failed write by going back to what it had
//!   before.
//! - A write may be split into several batches at record boundaries. Every prefix of a write is a valid log.
//! - A token identifies a pending request. Each token gets exactly one response, unless the shard is dropped.
//!   [`Shard::resign`] responds to all pending requests.
//! - If a request times out, the broker responds itself and ignores the shard's later response.
//! - A write that could be in the log is never reported as failed. The shard is dropped and loaded again instead.

use std::net::IpAddr;

use bytes::Bytes;
use model::{ErrorCode, Monotonic, Offset, ProducerEpoch, ProducerId, Timestamp, Uuid};
use protocol::{Request, Response};

use crate::group::HeartbeatContext;
use crate::transaction::Markers;

/// A view of the cluster's current topics.
pub trait TopicLookup {
    /// `None` if there is no topic of that name.
    fn id(&self, name: &str) -> Option<Uuid>;
    /// `None` if there is no topic of that id.
    fn name(&self, id: Uuid) -> Option<String>;
    /// The number of partitions. 0 if there is no topic of that name.
    fn partitions(&self, name: &str) -> i32;

    fn has_partition(&self, name: &str, partition: i32) -> bool {
        (0..self.partitions(name)).contains(&partition)
    }
}

/// A topic's id and a partition's index, as a client has sent them.
pub type PartitionId = (Uuid, i32);

/// The partitions must be sorted.
pub(crate) fn by_topic<'a>(partitions: impl IntoIterator<Item = &'a PartitionId>) -> Vec<(Uuid, Vec<i32>)> {
    let all = Vec::from_iter(partitions);
    all.chunk_by(|one, next| one.0 == next.0)
        .map(|of| (of[0].0, of.iter().map(|it| it.1).collect()))
        .collect()
}

/// Sorted partitions as a list of structs with `topic_id` and `partitions`. Each message has its own type for them.
macro_rules! topic_rows {
    ($($row:ident)::+, $partitions:expr) => {
        Vec::from_iter($crate::shard::by_topic($partitions).into_iter().map(|(topic_id, partitions)| {
            $($row)::+ { topic_id, partitions, ..Default::default() }
        }))
    };
}

/// The partitions in such a list.
macro_rules! from_topics {
    ($rows:expr) => {
        $rows
            .iter()
            .flat_map(|row| row.partitions.iter().map(|it| (row.topic_id, *it)))
    };
}

pub(crate) use {from_topics, topic_rows};

/// A request with its context. It is authorized, and of an API and version that the shard serves.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    pub request: &'a Request,
    pub version: i16,
    /// Empty if the client gave none.
    pub client_id: &'a str,
    pub client_address: IpAddr,
    /// Higher for each connection that the node has accepted. 0 if the request came on none.
    pub connection: u64,
    /// An unused id, if the shard has asked for one with [`NEEDS_PRODUCER_ID`](crate::transaction::NEEDS_PRODUCER_ID).
    pub new_producer_id: Option<ProducerId>,
    /// Random bytes, new ones for each request that may need a member id.
    pub entropy: [u8; 16],
    pub topics: &'a dyn TopicLookup,
    /// Whether the caller may describe a topic. The authorizer has not seen the names within a classic member's subscription.
    pub may_describe: &'a dyn Fn(&str) -> bool,
    pub heartbeat: Option<&'a HeartbeatContext<'a>>,
}

/// The two clocks at one moment: timestamps in records come from the wall clock, timeouts from the monotonic one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    pub wall: Timestamp,
    pub monotonic: Monotonic,
}

/// The broker's id for a pending request. Unique within the lifetime of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// The shard's id for a requested append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WriteId(pub u64);

/// An encoded log record. A `None` value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub key: Bytes,
    pub value: Option<Bytes>,
}

impl Record {
    /// The type with which the key begins.
    pub(crate) fn key_type(&self) -> Result<i16, ReplayError> {
        let prefix = self.key.first_chunk().ok_or(ReplayError::KeyTooShort(self.key.len()))?;
        Ok(i16::from_be_bytes(*prefix))
    }
}

/// A producer in one of its epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

impl Producer {
    /// `None` if a value is negative.
    #[must_use]
    pub fn from_wire(id: i64, epoch: i16) -> Option<Self> {
        Some(Producer {
            id: ProducerId::from_wire(id)?,
            epoch: ProducerEpoch::from_wire(epoch)?,
        })
    }

    pub(crate) fn first_epoch(id: ProducerId) -> Self {
        let epoch = ProducerEpoch::ZERO;
        Producer { id, epoch }
    }
}

/// An action that the runner executes for the shard.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Append the records in order, after all earlier appends. With a `producer`, they belong to its transaction.
    Append {
        write: WriteId,
        records: Vec<Record>,
        producer: Option<Producer>,
    },
    /// Ask the leaders of a transaction's partitions to write its markers.
    SendMarkers(Markers),
    /// Send a response.
    Respond { token: Token, response: Response },
}

/// The result of replaying a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replayed {
    Applied,
    /// The key type is unknown. The record is skipped, as in Kafka.
    Unknown {
        record_type: i16,
    },
}

/// A malformed record. A partition that contains one must not be served.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("record key of {0} bytes is too short to contain a type")]
    KeyTooShort(usize),
    #[error("cannot decode the {what} of a record")]
    Decode {
        what: &'static str,
        #[source]
        source: protocol::DecodeError,
    },
    #[error("a record has a field with an invalid value")]
    Invalid,
}

/// One partition of a coordinator's topic.
pub trait Shard {
    /// Applies one record during loading. Records arrive in log order.
    ///
    /// # Errors
    /// If a record of a known type cannot be decoded.
    fn replay(&mut self, record: &Record) -> Result<Replayed, ReplayError>;

    /// Like [`Shard::replay`], for a record in a transaction. Only offsets are written in transactions.
    ///
    /// # Errors
    /// As for [`Shard::replay`].
    fn replay_transactional(&mut self, _producer: ProducerId, _record: &Record) -> Result<Replayed, ReplayError> {
        Err(ReplayError::Invalid)
    }

    /// Applies the marker that ends a producer's transaction.
    fn replay_marker(&mut self, _producer: ProducerId, _commits: bool) {}

    /// All records up to the high watermark have been replayed: timers start, requests may come.
    fn loaded(&mut self, now: Now, effects: &mut Vec<Effect>);

    fn handle(&mut self, token: Token, call: Call<'_>, now: Now, effects: &mut Vec<Effect>);

    /// When [`Shard::on_tick`] is due next.
    fn next_deadline(&self) -> Option<Monotonic>;

    fn on_tick(&mut self, now: Now, effects: &mut Vec<Effect>);

    /// Reports that the write is in the log. `end` is the offset after its last record.
    fn appended(&mut self, write: WriteId, end: Offset);

    /// Reports that no part of the write is in the log. The shard rolls it back and fails its requests with `error`.
    fn append_failed(&mut self, write: WriteId, error: ErrorCode, now: Now, effects: &mut Vec<Effect>);

    /// Everything below `high_watermark` is committed: writes up to it take effect and their callers are answered.
    fn committed(&mut self, high_watermark: Offset, now: Now, effects: &mut Vec<Effect>);

    /// Reports lost leadership. All pending requests fail with `error`, and the shard must not be used again.
    fn resign(&mut self, error: ErrorCode, effects: &mut Vec<Effect>);
}

/// Fails a whole request, as while a partition is loading or led elsewhere. Heartbeats succeed during loading, because membership
/// cannot be checked yet.
///
/// # Panics
/// If the request is not for a coordinator.
#[must_use]
pub fn refusal(request: &Request, version: i16, error: ErrorCode) -> Response {
    let error = match (request, error) {
        (Request::Heartbeat(_), ErrorCode::CoordinatorLoadInProgress) => ErrorCode::None,
        _ => error,
    };
    request
        .refusal(version, error, None)
        .expect("each API of a coordinator has a refusal")
}

/// Append errors concern the coordinator's partition, not the client's topics. Transient errors become
/// COORDINATOR_NOT_AVAILABLE. Errors that require a new coordinator lookup become NOT_COORDINATOR.
pub(crate) fn append_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::ConcurrentTransactions => ErrorCode::CoordinatorLoadInProgress,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize => {
            ErrorCode::UnknownServerError
        }
        other => other,
    }
}
