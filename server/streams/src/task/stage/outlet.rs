//! What a stage passes on to the readers of its repartition topic: a carried time with each result, its progress, and its silence.
//!
//! The time lags behind stream time by the longest that a result can, so no result is late in the next stage. A progress record goes
//! out with a commit, and only if it says something new.

use std::time::Duration;

use bytes::BytesMut;
use deployment::operation::CalendarUnit;
use model::{Monotonic, PartitionIndex, Timestamp};
use plugin::Header;

use super::envelope::{Claim, Content, Envelope, RECORD_BYTES, SourceId};
use crate::definition::Definition;
use crate::emit::Emit;
use crate::task::{ResultRow, TaskOptions};
use crate::window::Windows;

/// The envelopes that share an allocation.
const BUFFER_BYTES: usize = 256 * RECORD_BYTES;
/// How often a time is passed on that the readers only show.
const SELDOM_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Outlet {
    source: SourceId,
    delay_ms: i64,
    /// All results with a lower carried time have been emitted.
    pub time: Option<Timestamp>,
    sent_time: Option<Timestamp>,
    /// When the last progress record went out.
    sent_at: Option<Monotonic>,
    /// See [`deployment::shortcuts::Shortcuts::passes_time_seldom`]. The claim that follows the last record brings the last time.
    pub passes_time_seldom: bool,
    pub claim: Option<Claim>,
    is_claim_sent: bool,
    /// The task may claim to be silent from then on.
    pub claims_at: Option<Monotonic>,
}

/// What a result carries to the next stage.
#[derive(Clone, Copy)]
pub(super) struct Passed {
    pub time: Option<Timestamp>,
    pub has_time: bool,
}

/// Puts envelopes on the results of one call. It changes nothing in the task, because the call may still fail.
pub(super) struct Sealer {
    source: SourceId,
    now: Option<Timestamp>,
    pub joined_at: Option<Timestamp>,
    buffer: BytesMut,
}

impl Outlet {
    pub(super) fn new(writer: u8, options: &TaskOptions) -> Self {
        Outlet {
            source: SourceId::new(writer, options.partition.get()),
            delay_ms: delay_ms(options),
            time: None,
            sent_time: None,
            sent_at: None,
            passes_time_seldom: false,
            claim: None,
            is_claim_sent: false,
            claims_at: None,
        }
    }

    /// The time that is passed on at a stream time.
    pub(super) fn delayed(&self, stream_time: Option<Timestamp>) -> Option<Timestamp> {
        Timestamp::from_wire(stream_time?.millis().saturating_sub(self.delay_ms))
    }

    pub(super) fn set_claim(&mut self, claim: Claim) {
        self.is_claim_sent &= self.claim.as_ref() == Some(&claim);
        self.claim = Some(claim);
    }

    /// A claim that no longer holds needs no record. The readers find that out from the end of the input, or from the next result.
    pub(super) fn has_news(&self, now: Monotonic) -> bool {
        let is_too_soon = self.passes_time_seldom && self.sent_at.is_some_and(|at| now.since(at) < SELDOM_INTERVAL);
        (self.time > self.sent_time && !is_too_soon) || (self.claim.is_some() && !self.is_claim_sent)
    }

    /// The header of the progress record for the next commit.
    pub(super) fn announce(&mut self, joined_at: Option<Timestamp>, now: Monotonic) -> Option<Header> {
        if !self.has_news(now) {
            return None;
        }
        (self.sent_time, self.is_claim_sent) = (self.time, true);
        self.sent_at = Some(now);
        let envelope = Envelope {
            source: self.source,
            time: self.time,
            content: Content::Progress(self.claim.clone()),
            joined_at,
        };
        Some(envelope.header(&mut BytesMut::new()))
    }

    pub(super) fn sealer(&self, now: Option<Timestamp>, joined_at: Option<Timestamp>) -> Sealer {
        Sealer {
            source: self.source,
            now,
            joined_at,
            buffer: BytesMut::new(),
        }
    }
}

impl Sealer {
    /// Leaves a routed record as it is.
    pub(super) fn seal(&mut self, result: &mut ResultRow, Passed { time, has_time }: Passed) {
        if result.output != 0 {
            return;
        }
        if self.buffer.capacity() < RECORD_BYTES {
            self.buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        let timestamp = result.timestamp;
        let envelope = Envelope {
            source: self.source,
            time,
            content: Content::Record { timestamp, has_time },
            joined_at: self.joined_at,
        };
        result.headers.push(envelope.header(&mut self.buffer));
        // A topic refuses a timestamp that is far ahead of its clock.
        result.timestamp = self.now.map_or(timestamp, |now| now.min(timestamp));
        // A producer would spread the records without a key by its pace.
        result.partition = result.key.is_none().then_some(PartitionIndex::new(0));
    }
}

/// How far the event time of a result can be behind the stream time at which it arises.
///
/// A transform, a running total and a table join answer each row at once. Their results are no later than that row is.
pub(super) fn delay_ms(options: &TaskOptions) -> i64 {
    match options.definition {
        _ if let Some(grace_ms) = options.sort_grace_ms() => grace_ms,
        Definition::Aligned(it) if it.emit == Emit::Final => it.grace_ms,
        Definition::Aligned(it) => longest_ms(it.windows) + it.grace_ms,
        Definition::Sliding(it) if it.emit == Emit::Final => it.grace_ms,
        Definition::Sliding(it) => it.size_ms + it.grace_ms,
        Definition::Session(it) => it.gap_ms + it.grace_ms,
        Definition::StreamStream(it) => it.before_ms.max(it.after_ms) + it.grace_ms + 1,
        Definition::StreamTable(it) => it.grace_ms,
        Definition::Transform | Definition::Rekey { .. } | Definition::Table(_) | Definition::TableTable(_) => 0,
    }
}

fn longest_ms(windows: Windows) -> i64 {
    const HOUR_MS: i64 = 3_600_000;
    /// No time zone sets its clocks back by more.
    const SHIFT_MS_MAX: i64 = 3 * HOUR_MS;
    match windows {
        Windows::Tumbling(it) => it.size_ms(),
        Windows::Hopping(it) => it.size_ms(),
        Windows::Calendar(it) => {
            let days = match it.unit {
                CalendarUnit::Day => 1,
                CalendarUnit::Week => 7,
                CalendarUnit::Month => 31,
            };
            days * 24 * HOUR_MS + SHIFT_MS_MAX
        }
        Windows::Global => 0,
    }
}
