//! One partition of a coordinator's topic as a deterministic state machine that the broker drives.
//!
//! ```text
//!   log ──replay───▶ ┌───────┐ ──Append{write, records}──▶ log ──appended(write, end)──┐
//!   request─handle─▶ │ shard │ ──Respond{token, response}─▶ client                     │
//!   clock ─on_tick─▶ └───────┘ ◀───────────committed(high watermark)───────────────────┘
//! ```
//!
//! The contract between broker and shard:
//! - The broker executes effects in order. It reports each `Append` once, by [`Shard::appended`] or
//!   [`Shard::append_failed`]. Requests and ticks may arrive in between.
//! - A write may be split into several batches at record boundaries. Every prefix of a write is a valid log.
//! - A token identifies a pending request. Each token gets exactly one response, unless the shard is dropped.
//!   [`Shard::resign`] responds to all pending requests.
//! - If a request times out, the broker responds itself and ignores the shard's later response.
//! - The broker must not report a write as failed if it could be in the log. If that is unknown, it resigns and reloads
//!   the shard.

use bytes::Bytes;
use model::{ErrorCode, Monotonic, Offset, Timestamp};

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

/// An action that the broker executes for the shard.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect<Response> {
    /// Append the records in order, after all earlier appends.
    Append { write: WriteId, records: Vec<Record> },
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
}

/// One partition of a coordinator's topic.
pub trait Shard {
    /// A request with its context.
    type Call<'a>;
    type Response;

    /// Applies one record during loading. Records arrive in log order.
    ///
    /// # Errors
    /// If a record of a known type cannot be decoded.
    fn replay(&mut self, record: &Record) -> Result<Replayed, ReplayError>;

    /// All records up to the high watermark have been replayed: timers start, requests may come.
    fn loaded(&mut self, now: Now, effects: &mut Vec<Effect<Self::Response>>);

    fn handle(&mut self, token: Token, call: Self::Call<'_>, now: Now, effects: &mut Vec<Effect<Self::Response>>);

    /// When [`Shard::on_tick`] is due next.
    fn next_deadline(&self) -> Option<Monotonic>;

    fn on_tick(&mut self, now: Now, effects: &mut Vec<Effect<Self::Response>>);

    /// Reports that the write is in the log. `end` is the offset after its last record.
    fn appended(&mut self, write: WriteId, end: Offset);

    /// Reports that no part of the write is in the log. The shard rolls it back and fails its requests with `error`.
    fn append_failed(&mut self, write: WriteId, error: ErrorCode, now: Now, effects: &mut Vec<Effect<Self::Response>>);

    /// Everything below `high_watermark` is committed: writes up to it take effect and their callers are answered.
    fn committed(&mut self, high_watermark: Offset, now: Now, effects: &mut Vec<Effect<Self::Response>>);

    /// Reports lost leadership. All pending requests fail with `error`, and the shard must not be used again.
    fn resign(&mut self, error: ErrorCode, effects: &mut Vec<Effect<Self::Response>>);
}
