//! What the writers of a repartition topic tell its readers. It is the last header of each record. Numbers are big-endian.
//!
//! ```text
//! record     | 1, or 2 without an event time | writer u8 | its partition i32 | carried time i64 | timestamp i64 |
//! partial    | 4                             | as a record                                                  | records u32 | behind u32 |
//! progress   | 3                             | writer u8 | its partition i32 | time i64         | claim |
//! claim      | 0 |   or   | 1 | end i64 | hold i64 | count u8 | for each topic: length u8, name, sum i64 |
//! ```
//! A time of -1 stands for none. The timestamp is here because the topic could refuse or replace that of the record.
//!
//! A writer that did not start at the beginning of its input adds 128 to the first byte, and the time at which it started to the end.

use std::cmp::Reverse;
use std::num::NonZeroU32;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::record_batch::Record;
use model::{Offset, Timestamp, TopicName};
use plugin::{Header, Row};

use crate::window::TIME_MS_MAX;

/// The name of the header that each record of a repartition topic ends with.
pub const STAGE_HEADER: &str = "stage";
/// A reader keeps something for each partition that a record names.
const PARTITIONS_MAX: i32 = 100_000;
const RECORD: u8 = 1;
const RECORD_WITHOUT_TIME: u8 = 2;
const PROGRESS: u8 = 3;
const PARTIAL: u8 = 4;
const HAS_JOINED: u8 = 128;
pub(super) const RECORD_BYTES: usize = 22;
pub(super) const PARTIAL_BYTES: usize = RECORD_BYTES + 8;
/// The most records in one partial result.
pub(super) const PARTIAL_RECORDS_MAX: u32 = 256;

/// One task that writes to a repartition topic. In a tie of times, the lower one comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SourceId {
    /// The right side of a join is the last writer.
    pub writer: Reverse<u8>,
    pub partition: i32,
}

/// A source says that it has nothing more to send, for as long as some topics do not grow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Claim {
    /// Where the source's own input partition ends.
    pub end: Offset,
    /// The source has open windows or timers. Their results will have this carried time or a later one.
    pub hold: Option<Timestamp>,
    /// The topics further upstream, each with the sum of its end offsets. An end never falls, so an equal sum means equal ends.
    pub sums: Vec<(TopicName, i64)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Envelope {
    pub source: SourceId,
    /// The source's stream time, less what its results can lag behind that.
    pub time: Option<Timestamp>,
    pub content: Content,
    /// Windows that begin by then may lack records, because the source or one further upstream has skipped earlier ones.
    pub joined_at: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Record {
        timestamp: Timestamp,
        has_time: bool,
    },
    /// Its timestamp is the latest of its records.
    Partial {
        timestamp: Timestamp,
        partial: Partial,
    },
    Progress(Option<Claim>),
}

/// What a [partial result](super::combiner) says about its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::task) struct Partial {
    pub records: NonZeroU32,
    /// The most that one of them was behind its carried time.
    pub behind_ms: u32,
}

impl Envelope {
    /// `None` if the row does not come from a stage.
    pub(super) fn of(row: &Row<'_>) -> Option<Self> {
        let (name, value) = row.headers().last()?;
        Self::decode(value.filter(|_| name == STAGE_HEADER.as_bytes())?)
    }

    /// The value is cut from `buffer`, so that many headers share an allocation.
    pub(super) fn header(&self, buffer: &mut BytesMut) -> Header {
        let kind = match self.content {
            Content::Record { has_time: true, .. } => RECORD,
            Content::Record { has_time: false, .. } => RECORD_WITHOUT_TIME,
            Content::Partial { .. } => PARTIAL,
            Content::Progress(_) => PROGRESS,
        };
        buffer.put_u8(kind | self.joined_at.map_or(0, |_| HAS_JOINED));
        self.source.put(buffer);
        put_time(buffer, self.time);
        match &self.content {
            Content::Record { timestamp, .. } => buffer.put_i64(timestamp.millis()),
            Content::Partial { timestamp, partial } => {
                buffer.put_i64(timestamp.millis());
                buffer.put_u32(partial.records.get());
                buffer.put_u32(partial.behind_ms);
            }
            Content::Progress(claim) => put_claim(buffer, claim.as_ref()),
        }
        if self.joined_at.is_some() {
            put_time(buffer, self.joined_at);
        }
        let value: Bytes = buffer.split().freeze();
        Header {
            name: STAGE_HEADER.into(),
            value: Some(value),
        }
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let kind = bytes.try_get_u8().ok()?;
        let (source, time) = (SourceId::read(&mut bytes)?, read_time(&mut bytes)?);
        let content = match kind & !HAS_JOINED {
            RECORD | RECORD_WITHOUT_TIME => Content::Record {
                timestamp: Timestamp::from_millis(bytes.try_get_i64().ok()?),
                has_time: kind & !HAS_JOINED == RECORD,
            },
            PARTIAL => Content::Partial {
                timestamp: Timestamp::from_millis(bytes.try_get_i64().ok()?),
                partial: Partial {
                    records: NonZeroU32::new(bytes.try_get_u32().ok()?)
                        .filter(|count| count.get() <= PARTIAL_RECORDS_MAX)?,
                    behind_ms: bytes.try_get_u32().ok()?,
                },
            },
            PROGRESS => Content::Progress(read_claim(&mut bytes)?),
            _ => return None,
        };
        let joined_at = match kind & HAS_JOINED {
            0 => None,
            _ => read_time(&mut bytes)?,
        };
        bytes.is_empty().then_some(Envelope {
            source,
            time,
            content,
            joined_at,
        })
    }
}

/// Whether a record of a repartition topic only passes on its writer's progress.
#[must_use]
pub fn is_progress(record: &Record) -> bool {
    let header = record.headers.last().filter(|it| it.key == STAGE_HEADER);
    matches!(header.and_then(|it| it.value.as_deref()), Some([kind, ..]) if kind & !HAS_JOINED == PROGRESS)
}

impl SourceId {
    pub(super) fn new(writer: u8, partition: i32) -> Self {
        let writer = Reverse(writer);
        SourceId { writer, partition }
    }

    pub(super) fn writer_index(self) -> usize {
        usize::from(self.writer.0)
    }

    pub(super) fn put(self, bytes: &mut BytesMut) {
        bytes.put_u8(self.writer.0);
        bytes.put_i32(self.partition);
    }

    pub(super) fn read(bytes: &mut &[u8]) -> Option<Self> {
        let (writer, partition) = (bytes.try_get_u8().ok()?, bytes.try_get_i32().ok()?);
        (0..PARTITIONS_MAX)
            .contains(&partition)
            .then(|| SourceId::new(writer, partition))
    }
}

pub(super) fn put_time(bytes: &mut BytesMut, time: Option<Timestamp>) {
    bytes.put_i64(time.map_or(-1, Timestamp::millis));
}

/// `None` if the bytes are malformed.
pub(super) fn read_time(bytes: &mut &[u8]) -> Option<Option<Timestamp>> {
    let millis = bytes.try_get_i64().ok()?;
    (-1..=TIME_MS_MAX)
        .contains(&millis)
        .then(|| Timestamp::from_wire(millis))
}

pub(super) fn read_offset(bytes: &mut &[u8]) -> Option<Offset> {
    Offset::from_wire(bytes.try_get_i64().ok()?)
}

pub(super) fn put_claim(bytes: &mut BytesMut, claim: Option<&Claim>) {
    // Only forged claims can add up to more topics.
    let counted = claim.and_then(|claim| Some((claim, u8::try_from(claim.sums.len()).ok()?)));
    bytes.put_u8(counted.is_some().into());
    let Some((claim, count)) = counted else { return };
    bytes.put_i64(claim.end.get());
    put_time(bytes, claim.hold);
    bytes.put_u8(count);
    for (topic, sum) in &claim.sums {
        bytes.put_u8(u8::try_from(topic.as_str().len()).expect("a topic's name has at most 249 bytes"));
        bytes.put_slice(topic.as_str().as_bytes());
        bytes.put_i64(*sum);
    }
}

/// `None` if the bytes are malformed.
pub(super) fn read_claim(bytes: &mut &[u8]) -> Option<Option<Claim>> {
    if bytes.try_get_u8().ok()? == 0 {
        return Some(None);
    }
    let (end, hold, mut sums) = (read_offset(bytes)?, read_time(bytes)?, Vec::new());
    for _ in 0..bytes.try_get_u8().ok()? {
        let length = usize::from(bytes.try_get_u8().ok()?);
        let topic = TopicName::new(std::str::from_utf8(bytes.get(..length)?).ok()?).ok()?;
        bytes.advance(length);
        sums.push((topic, bytes.try_get_i64().ok()?));
    }
    Some(Some(Claim { end, hold, sums }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn examples() -> [(Envelope, Vec<u8>); 4] {
        let number = |value: i64| value.to_be_bytes().to_vec();
        let record = Envelope {
            source: SourceId::new(1, 2),
            time: None,
            content: Content::Record {
                timestamp: Timestamp::from_millis(4),
                has_time: false,
            },
            joined_at: None,
        };
        let progress = Envelope {
            source: SourceId::new(0, 2),
            time: Some(Timestamp::from_millis(3)),
            content: Content::Progress(Some(Claim {
                end: Offset::new(5),
                hold: Some(Timestamp::from_millis(6)),
                sums: vec![(TopicName::new("t").unwrap(), 7)],
            })),
            joined_at: None,
        };
        let joined = Envelope {
            joined_at: Some(Timestamp::from_millis(8)),
            ..record.clone()
        };
        let partial = Envelope {
            content: Content::Partial {
                timestamp: Timestamp::from_millis(4),
                partial: Partial {
                    records: NonZeroU32::new(2).unwrap(),
                    behind_ms: 3,
                },
            },
            ..record.clone()
        };
        let claim = [vec![1], number(5), number(6), vec![1, 1, b't'], number(7)].concat();
        [
            (record, [vec![2, 1, 0, 0, 0, 2], number(-1), number(4)].concat()),
            (
                partial,
                [
                    vec![4, 1, 0, 0, 0, 2],
                    number(-1),
                    number(4),
                    vec![0, 0, 0, 2, 0, 0, 0, 3],
                ]
                .concat(),
            ),
            (progress, [vec![3, 0, 0, 0, 0, 2], number(3), claim].concat()),
            (
                joined,
                [vec![130, 1, 0, 0, 0, 2], number(-1), number(4), number(8)].concat(),
            ),
        ]
    }

    /// This format is persisted.
    #[test]
    fn a_stored_record_tells_whether_it_only_passes_on_progress() {
        for (envelope, bytes) in examples() {
            let header = model::record_batch::RecordHeader {
                key: STAGE_HEADER.into(),
                value: Some(bytes.into()),
            };
            let record = Record {
                offset: Offset::ZERO,
                timestamp: Timestamp::from_millis(0),
                key: None,
                value: None,
                headers: vec![header],
            };
            assert_eq!(is_progress(&record), matches!(envelope.content, Content::Progress(_)));
        }
    }

    #[test]
    fn the_bytes_stay() {
        for (envelope, bytes) in examples() {
            assert_eq!(envelope.header(&mut BytesMut::new()).value.unwrap(), bytes);
            assert_eq!(Envelope::decode(&bytes), Some(envelope));
        }
    }

    proptest! {
        #[test]
        fn damaged_bytes_are_read_or_refused(which in 0..4usize, at in 0..50usize, byte: u8) {
            let mut bytes = examples()[which].1.clone();
            let at = at % bytes.len();
            prop_assert_eq!(Envelope::decode(&bytes[..at]), None);
            bytes[at] = byte;
            let _ = Envelope::decode(&bytes);
        }
    }
}
