//! The headers of dead letters, and the records by which they are redriven. See docs/processing/processors.md.

use std::collections::BTreeMap;

use model::TopicId;
use model::record_batch::{Headers, Record};
use serde::{Deserialize, Serialize};

pub const PREFIX: &[u8] = b"dead-letter.";
/// The first header after those of the original.
pub const TOPIC: &str = "dead-letter.topic";
pub const PARTITION: &str = "dead-letter.partition";
pub const OFFSET: &str = "dead-letter.offset";
pub const WINDOW_START: &str = "dead-letter.window.start";
pub const WINDOW_END: &str = "dead-letter.window.end";
pub const OUTPUT: &str = "dead-letter.output";
pub const MODULE: &str = "dead-letter.module";
pub const PROCESSOR: &str = "dead-letter.processor";
pub const VERSION: &str = "dead-letter.version";
pub const REASON: &str = "dead-letter.reason";
/// Holds the original timestamp if the dead-letter topic rejected the record.
pub const TIMESTAMP: &str = "dead-letter.timestamp";
/// Names the parts of the original that were omitted because the dead-letter topic rejected them.
pub const OMITTED: &str = "dead-letter.omitted";
pub const LATE_PREFIX: &[u8] = b"late.";
/// On a record in the late topic, after its own headers: its origin, and why it was late.
pub const LATE_TOPIC: &str = "late.topic";
pub const LATE_PARTITION: &str = "late.partition";
pub const LATE_OFFSET: &str = "late.offset";
pub const LATE_PROCESSOR: &str = "late.processor";
pub const LATE_REASON: &str = "late.reason";
/// On a rekey's copy of a record from a fast clock: `TIMESTAMP,ARRIVAL`, the copy's timestamp and the arrival of the original.
pub const REKEY_ARRIVAL: &str = "rekey.arrival";
/// On a redriven copy: its [`RedriveTarget`].
pub const REDRIVE_TARGET: &str = "redrive.target";
/// On a redriven copy: the offset of the rejected record, in the same partition.
pub const REDRIVE_OFFSET: &str = "redrive.offset";

/// Offsets by partition.
pub type Offsets = BTreeMap<i32, i64>;

/// How far a processor's dead letters have been redriven.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedriveProgress {
    /// The id of the dead-letter topic. The offsets mean nothing in a recreated topic.
    pub topic_id: String,
    /// The first dead letters that have not been handled.
    pub next: Offsets,
    pub unconfirmed: Option<UnconfirmedRedrive>,
}

/// A redrive that has begun. Any part of its copies may be in the input topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnconfirmedRedrive {
    /// It covers the dead letters below these offsets.
    pub until: Offsets,
    /// The end offsets of the input before each attempt.
    pub attempts: Vec<Offsets>,
}

/// The state that a redriven copy is meant for. Any other processor has read the original, and so has a processor that
/// was created again under the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RedriveTarget {
    pub input: TopicId,
    pub changelog: TopicId,
}

impl RedriveTarget {
    #[must_use]
    pub fn encode(self) -> String {
        format!("{}:{}", self.input, self.changelog)
    }

    #[must_use]
    pub fn of(record: &Record) -> Option<Self> {
        let header = record.headers.iter().rfind(|header| header.key == REDRIVE_TARGET)?;
        Self::decode(header.value.as_ref()?)
    }

    fn decode(value: &[u8]) -> Option<Self> {
        let (input, changelog) = std::str::from_utf8(value).ok()?.split_once(':')?;
        Some(RedriveTarget {
            input: input.parse().ok()?,
            changelog: changelog.parse().ok()?,
        })
    }

    /// Whether a redrive has copied the record within this topic. Its original is there too, and its key may have had a newer value
    /// since. A reader of latest values therefore skips it.
    #[must_use]
    pub fn is_copy_in(topic: TopicId, record: &Record) -> bool {
        Self::of(record).is_some_and(|target| target.input == topic)
    }

    /// Whether the record is a copy for another processor. A copy that was passed on to another topic is an ordinary
    /// record there.
    #[inline]
    #[must_use]
    pub fn ignores(self, record: &Record) -> bool {
        !record.headers.is_empty() && Self::of(record).is_some_and(|target| self.is_rival_of(target))
    }

    /// Like [`RedriveTarget::ignores`], for the headers of a borrowed record.
    #[inline]
    #[must_use]
    pub fn ignores_headers(self, headers: Headers<'_>) -> bool {
        let header = headers.filter(|header| header.key == REDRIVE_TARGET.as_bytes()).last();
        let target = header.and_then(|header| Self::decode(header.value?));
        target.is_some_and(|target| self.is_rival_of(target))
    }

    fn is_rival_of(self, other: Self) -> bool {
        other.input == self.input && other != self
    }
}
