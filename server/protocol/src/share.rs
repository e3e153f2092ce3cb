//! The codes of share groups (KIP-932), and the tagged fields with which the HTTP API uses them.

use bytes::Bytes;

use crate::UnknownTaggedFields;

/// The session epochs that open and close a share session.
pub const OPENING_EPOCH: i32 = 0;
pub const CLOSING_EPOCH: i32 = -1;
/// The acquire mode that never exceeds `max_records`. The other one completes the last batch.
pub const RECORD_LIMIT_MODE: i8 = 1;

/// Marks a ShareFetch or ShareAcknowledge that needs no session. Its locks belong to its member id until they time out.
///
/// - A fetch of 0 records locks nothing, and waits until there is something to fetch.
/// - A partition that the group has not read starts at its first record, unless the group sets `share.auto.offset.reset`.
/// - Send it with [`CLOSING_EPOCH`], so that Apache Kafka answers SHARE_SESSION_NOT_FOUND.
pub const SESSIONLESS_TAG: u32 = 0x4d51;
const IN_FLIGHT_TAG: u32 = 0x4d52;
/// Marks a ShareAcknowledge whose releases mean [`AcknowledgeType::Undelivered`]. A leader that ignores it counts the deliveries.
pub const UNDELIVERED_TAG: u32 = 0x4d56;

/// What a consumer says about a record that it has locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap = 0,
    Accept = 1,
    Release = 2,
    Reject = 3,
    Renew = 4,
    /// The record has not reached a worker, so this delivery does not count. It is sent as a release with [`UNDELIVERED_TAG`].
    Undelivered,
}

impl AcknowledgeType {
    #[must_use]
    pub fn from_wire(code: i8) -> Option<Self> {
        let all = [Self::Gap, Self::Accept, Self::Release, Self::Reject, Self::Renew];
        all.into_iter().find(|it| *it as i8 == code)
    }

    #[must_use]
    pub fn to_wire(self) -> i8 {
        match self {
            Self::Undelivered => Self::Release as i8,
            other => other as i8,
        }
    }
}

/// The part of a partition's lag that does not wait for a consumer. Only its leader knows it.
///
/// A partition has this field in the response to DescribeShareGroupOffsets, and to a ShareAcknowledge without a session or acknowledgements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InFlight {
    pub locked: i64,
    /// The records that still have to be written to the dead-letter topic.
    pub archiving: i64,
    /// How many of both kinds are below the log start offset.
    pub deleted: i64,
    /// From here on, every offset is a record. `None` in a log with transactions or compaction.
    pub dense_from: Option<i64>,
}

impl InFlight {
    #[must_use]
    pub fn of(fields: &UnknownTaggedFields) -> Option<Self> {
        let mut numbers = fields
            .get(IN_FLIGHT_TAG)?
            .as_chunks()
            .0
            .iter()
            .map(|it| i64::from_be_bytes(*it));
        Some(InFlight {
            locked: numbers.next()?,
            archiving: numbers.next()?,
            deleted: numbers.next().unwrap_or(0),
            dense_from: numbers.next().filter(|it| *it >= 0),
        })
    }

    pub fn add_to(self, fields: &mut UnknownTaggedFields) {
        let numbers = [self.locked, self.archiving, self.deleted, self.dense_from.unwrap_or(-1)];
        fields.push(IN_FLIGHT_TAG, Bytes::from(numbers.map(i64::to_be_bytes).concat()));
    }
}

#[must_use]
pub fn is_sessionless(fields: &UnknownTaggedFields) -> bool {
    fields.get(SESSIONLESS_TAG).is_some()
}
