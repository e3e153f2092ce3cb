//! Turns the pieces of a point into the log of a new topic in a running cluster.
//!
//! ```text
//! archived             start
//!               |─batch──┼─|  gap  |─batch─|
//! restored  |░░░|─batch──┼─|░░░░░░░|─batch─|      ░ empty batches
//!           0
//! ```
//! - Records keep their offsets. Empty batches fill all gaps, so the followers copy the log like any other.
//! - Producers get other ids. The original ones may still be at work, and a batch of theirs would otherwise pass for a duplicate.
//! - The result depends only on the point and the leader epochs, so a new leader goes on from the end of its log.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use model::record_batch::{Batch, BatchError, BatchHeader, HEADER_BYTES, LENGTH_PREFIX_BYTES};
use model::{LeaderEpoch, Offset, ProducerId, TopicName};

use crate::point::{Gap, Point, PointId};
use crate::reading::{APPEND_BYTES_MAX, APPEND_OFFSETS_MAX};

/// No controller hands out an id with this bit.
const RESTORED_PRODUCER: i64 = 1 << 62;
const OFFSETS: &str = "offsets";
const PARTIAL: &str = "partial";

/// The value of `millstream.restore.from`: `POINT/TOPIC`, which `/offsets` and `/partial` may follow.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicSource {
    pub point: PointId,
    pub topic: TopicName,
    pub wants_offsets: bool,
    pub allows_partial: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SourceError {
    #[error("millstream.restore.from must be POINT/TOPIC, with the id of a point from `millstream backup list`")]
    Syntax,
    #[error("topic {0} is internal, and comes back only with `millstream backup restore`")]
    Internal(TopicName),
}

/// What is left of one piece.
pub struct Copying {
    records: Bytes,
    end: Offset,
}

impl TopicSource {
    /// # Errors
    /// For an internal topic. Its copy would be readable for those who may not read the original.
    pub fn new(point: PointId, topic: TopicName) -> Result<Self, SourceError> {
        if is_internal(&topic) {
            return Err(SourceError::Internal(topic));
        }
        Ok(TopicSource {
            point,
            topic,
            wants_offsets: false,
            allows_partial: false,
        })
    }

    /// A partition that the point lacks, and that this restore needs. The internal topics decide its transactions and offsets.
    #[must_use]
    pub fn gap_in<'a>(&self, point: &'a Point) -> Option<&'a Gap> {
        let is_needed = |gap: &&Gap| gap.topic == self.topic || is_internal(&gap.topic);
        point.gaps.iter().find(is_needed).filter(|_| !self.allows_partial)
    }
}

impl FromStr for TopicSource {
    type Err = SourceError;

    fn from_str(text: &str) -> Result<Self, SourceError> {
        let mut parts = text.trim().split('/');
        let point = parts.next().and_then(|point| point.parse().ok());
        let topic = parts.next().and_then(|topic| TopicName::new(topic).ok());
        let (point, topic) = point.zip(topic).ok_or(SourceError::Syntax)?;

        let mut source = TopicSource::new(point, topic)?;
        for option in parts {
            match option {
                OFFSETS => source.wants_offsets = true,
                PARTIAL => source.allows_partial = true,
                _ => return Err(SourceError::Syntax),
            }
        }
        Ok(source)
    }
}

impl fmt::Display for TopicSource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.point, self.topic)?;
        if self.wants_offsets {
            write!(formatter, "/{OFFSETS}")?;
        }
        if self.allows_partial {
            write!(formatter, "/{PARTIAL}")?;
        }
        Ok(())
    }
}

impl Copying {
    /// `records` are those of a piece that ends at `end`.
    #[must_use]
    pub fn new(records: Bytes, end: Offset) -> Self {
        Copying { records, end }
    }

    /// Returns the batches for one append to a log that ends at `log_end`. They are empty once the log has the whole piece.
    ///
    /// # Errors
    /// If the piece does not consist of batches.
    pub fn next_append(
        &mut self,
        log_end: Offset,
        epoch: LeaderEpoch,
        segment_bytes: usize,
    ) -> Result<Vec<u8>, BatchError> {
        let offset_max = log_end.plus(APPEND_OFFSETS_MAX);
        let bytes_max = APPEND_BYTES_MAX.min(segment_bytes);
        let mut batches = Vec::new();
        let mut next = log_end;

        while !self.records.is_empty() {
            let (batch, _) = Batch::split_first(&self.records)?;
            let header = batch.header;
            if header.next_offset() <= next {
                self.records = self.records.slice(header.size_bytes()..);
                continue;
            }

            let fits = batches.len() + header.size_bytes() <= bytes_max && header.next_offset() <= offset_max;
            if !fits && !batches.is_empty() {
                return Ok(batches);
            }
            if header.first_offset() > next {
                next = push_empty(&mut batches, next..header.first_offset().min(offset_max), epoch);
                continue;
            }

            let producer_id = header.producer_id().map_or(-1, |id| restored_producer(id).get());
            push(
                &mut batches,
                BatchHeader { producer_id, ..header },
                batch.payload(),
                epoch,
            );
            next = header.next_offset();
        }

        if batches.is_empty() && next < self.end {
            push_empty(&mut batches, next..self.end.min(offset_max), epoch);
        }
        Ok(batches)
    }
}

/// The id that a producer's batches have in a restored topic.
#[must_use]
pub fn restored_producer(id: ProducerId) -> ProducerId {
    ProducerId::new(id.get() | RESTORED_PRODUCER)
}

/// Returns the end of the offsets.
fn push_empty(batches: &mut Vec<u8>, offsets: std::ops::Range<Offset>, epoch: LeaderEpoch) -> Offset {
    let header = BatchHeader {
        base_offset: offsets.start.get(),
        batch_length: i32::try_from(HEADER_BYTES - LENGTH_PREFIX_BYTES).expect("a header is short"),
        last_offset_delta: i32::try_from(offsets.end.since(offsets.start) - 1)
            .expect("an append has few enough offsets"),
        base_timestamp: -1,
        max_timestamp: -1,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        ..BatchHeader::default()
    };
    push(batches, header, &[], epoch);
    offsets.end
}

fn push(batches: &mut Vec<u8>, mut header: BatchHeader, payload: &[u8], epoch: LeaderEpoch) {
    header.partition_leader_epoch = epoch.get();
    header.seal(payload);
    batches.extend_from_slice(&header.to_bytes());
    batches.extend_from_slice(payload);
}

fn is_internal(topic: &TopicName) -> bool {
    topic.as_str().starts_with("__")
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer, Batches};
    use model::{ProducerEpoch, Sequence};

    use super::*;

    fn batch(offset: i64) -> Bytes {
        let mut builder = BatchBuilder::new(BatchOptions {
            base_offset: Offset::new(offset),
            producer: Some(BatchProducer {
                id: ProducerId::new(7),
                epoch: ProducerEpoch::new(0),
                base_sequence: Sequence::from_wire(0),
            }),
            ..BatchOptions::default()
        });
        builder
            .append(Timestamp::from_millis(1), None, Some(b"value"), &[])
            .unwrap();
        builder.build().unwrap()
    }

    /// The first offset, the end and the number of records of each batch.
    fn copied(piece: &[i64], end: i64, log_end: i64, segment_bytes: usize) -> Vec<(i64, i64, i32)> {
        let records: Vec<u8> = piece.iter().flat_map(|offset| batch(*offset)).collect();
        let mut copying = Copying::new(records.into(), Offset::new(end));
        let mut found: Vec<(i64, i64, i32)> = Vec::new();
        loop {
            let log_end = Offset::new(found.last().map_or(log_end, |last| last.1));
            let batches = copying
                .next_append(log_end, LeaderEpoch::new(3), segment_bytes)
                .unwrap();
            if batches.is_empty() {
                return found;
            }

            for batch in Batches::new(&batches).map(Result::unwrap) {
                let header = batch.header;
                batch.check_crc().unwrap();
                assert_eq!(header.partition_leader_epoch, 3);
                assert_eq!(
                    header.producer_id,
                    if header.record_count > 0 { (1 << 62) + 7 } else { -1 }
                );
                assert!(header.next_offset().since(log_end) <= APPEND_OFFSETS_MAX);
                found.push((header.base_offset, header.next_offset().get(), header.record_count));
            }
        }
    }

    #[test]
    fn empty_batches_fill_the_gaps_wherever_a_leader_takes_over() {
        let whole = [(0, 5, 0), (5, 6, 1), (6, 7, 1), (7, 9, 0), (9, 10, 1), (10, 12, 0)];
        for segment_bytes in [1, 200, 1 << 30] {
            for (index, (log_end, _, _)) in whole.iter().enumerate() {
                assert_eq!(copied(&[5, 6, 9], 12, *log_end, segment_bytes), whole[index..]);
            }
        }
        assert_eq!(copied(&[5, 6, 9], 12, 12, 200), []);
    }

    #[test]
    fn a_long_gap_is_filled_in_steps_that_fit_a_segment() {
        let step = APPEND_OFFSETS_MAX;
        let far = 2 * step + 5;
        assert_eq!(
            copied(&[far], far + 1, 0, 1 << 30),
            [(0, step, 0), (step, 2 * step, 0), (2 * step, far, 0), (far, far + 1, 1)]
        );
        assert_eq!(copied(&[], step + 1, 0, 1 << 30), [(0, step, 0), (step, step + 1, 0)]);
    }

    #[test]
    fn a_source_names_a_point_and_a_topic_that_is_not_internal() {
        let point = PointId::new(Timestamp::from_millis(1000), 1);
        for text in [format!("{point}/orders"), format!("{point}/orders/offsets/partial")] {
            assert_eq!(text.parse::<TopicSource>().unwrap().to_string(), text);
        }
        for text in [
            "orders".to_owned(),
            "s3://bucket/orders".to_owned(),
            format!("{point}/orders/all"),
        ] {
            assert_eq!(text.parse::<TopicSource>(), Err(SourceError::Syntax));
        }
        let internal = format!("{point}/__consumer_offsets").parse::<TopicSource>();
        assert!(matches!(internal, Err(SourceError::Internal(_))));
    }
}
