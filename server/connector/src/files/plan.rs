//! Names the next file of a partition after its first record, and tells when it is due.

use std::time::Duration;

use deployment::sink::FilePlan;
use model::record_batch::Record;
use model::rfc3339::{MILLIS_MAX, date_of};
use model::{LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};
use ring::digest::{SHA256, digest};

use crate::Retention;

/// Of lines, before compression. The line that reaches it is the last.
pub const FILE_BYTES_MAX: usize = 64 << 20;
/// About what a line has beside the bytes of its record.
const LINE_OVERHEAD_BYTES: usize = 128;
/// This part of a full file stands for the rest of a backlog, which then is not read twice.
const SAMPLE_DIVISOR: usize = 16;
/// Records that wait for their file use at most this part of their topic's retention. At half, the sink has a fault.
const RETENTION_DIVISOR: i64 = 4;
/// Records with old timestamps are near their retention from the start. They still must not make a file each.
const OLD_RECORDS_WAIT_MS: i64 = 10_000;
/// A leader rounds an arrival up to a second, which can be in the next day.
const ARRIVAL_ROUNDING_MS_MAX: i64 = 999;

/// Where the committed records of a partition have ended at some time. Those from there on have come later.
#[derive(Clone, Copy, Debug)]
pub struct SeenEnd {
    pub offset: Offset,
    pub time: Timestamp,
}

/// A file is due when it has reached one of them.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub every_ms: i64,
    pub retention: Option<Retention>,
}

/// The records that wait for a file, as far as they have been counted.
#[derive(Clone, Copy, Debug)]
pub struct Gathered {
    start: Offset,
    next: Offset,
    count: usize,
    line_bytes: usize,
    first_timestamp: Option<Timestamp>,
}

/// Apache Kafka reports no `arrival`. The record's own timestamp then stands in, as far as it can be true.
#[must_use]
pub fn open_plan(
    first: &Record,
    epoch: Option<LeaderEpoch>,
    arrival: Option<Timestamp>,
    seen_end: Option<SeenEnd>,
    now: Timestamp,
) -> FilePlan {
    let not_before = seen_end.filter(|end| end.offset <= first.offset).map(|end| end.time);
    let stamped = Timestamp::from_wire(first.timestamp.millis()).unwrap_or(now);
    let arrival = match arrival {
        Some(rounded) => Timestamp::from_millis(rounded.millis() - ARRIVAL_ROUNDING_MS_MAX),
        None => not_before.map_or(stamped, |time| time.max(stamped)),
    };

    FilePlan {
        offset: first.offset.get(),
        epoch: epoch.map_or(0, LeaderEpoch::get),
        arrival_ms: arrival.min(now).millis(),
        end: None,
    }
}

/// `PREFIX/date=DAY/TOPIC_ID-PARTITION-EPOCH-OFFSET.jsonl.gz`
///
/// The id is in hex. In its usual base64 it can begin with `_`, and Spark and Athena pass over such a file.
#[must_use]
pub fn file_name(prefix: &str, topic_id: TopicId, input: &TopicPartition, plan: &FilePlan) -> String {
    let mut id = *topic_id.as_bytes();
    if topic_id.is_zero() {
        let hash = digest(&SHA256, input.topic.as_str().as_bytes());
        id = *hash.as_ref().first_chunk().expect("the hash is longer than an id");
    }

    let id = u128::from_be_bytes(id);
    let (year, month, day) = date_of(plan.arrival_ms.clamp(0, MILLIS_MAX));
    let FilePlan { epoch, offset, .. } = plan;
    format!(
        "{prefix}/date={year:04}-{month:02}-{day:02}/{id:032x}-{}-{epoch}-{offset:020}.jsonl.gz",
        input.partition
    )
}

impl Gathered {
    #[must_use]
    pub fn new(start: Offset) -> Self {
        Gathered {
            start,
            next: start,
            count: 0,
            line_bytes: 0,
            first_timestamp: None,
        }
    }

    pub fn add(&mut self, records: &[Record], next: Offset) {
        self.next = next;
        self.count += records.len();
        self.line_bytes += records.iter().map(Record::size_bytes).sum::<usize>() + records.len() * LINE_OVERHEAD_BYTES;
        self.first_timestamp = self.first_timestamp.or(records.first().map(|first| first.timestamp));
    }

    #[must_use]
    pub fn next(&self) -> Offset {
        self.next
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// Whether the records up to `end` fill a file.
    #[must_use]
    pub fn is_full(&self, end: Offset, limits: &Limits) -> bool {
        let retained = limits.retention.and_then(|retention| retention.bytes);
        let retained = retained.and_then(|bytes| usize::try_from(bytes / RETENTION_DIVISOR).ok());
        let full_bytes = retained.map_or(FILE_BYTES_MAX, |bytes| bytes.min(FILE_BYTES_MAX));

        let counted = u128::from(self.next.since(self.start).unsigned_abs());
        let all = u128::from(end.max(self.next).since(self.start).unsigned_abs());
        self.line_bytes >= full_bytes / SAMPLE_DIVISOR && self.line_bytes as u128 * all >= full_bytes as u128 * counted
    }

    /// How long the file may still wait for more records.
    #[must_use]
    pub fn wait_left(&self, plan: &FilePlan, limits: &Limits, now: Timestamp) -> Duration {
        let mut wait_ms = limits.every_ms;
        if let Some(retention_ms) = limits.retention.and_then(|retention| retention.ms) {
            let usable_ms = retention_ms / RETENTION_DIVISOR;
            let stamped = self
                .first_timestamp
                .and_then(|time| Timestamp::from_wire(time.millis()));
            let age_ms = stamped.map_or(0, |time| plan.arrival_ms.saturating_sub(time.millis()).max(0));
            wait_ms = wait_ms
                .min(usable_ms)
                .min((usable_ms - age_ms).max(OLD_RECORDS_WAIT_MS));
        }

        // The plan may come from a node whose clock is ahead.
        let waited_ms = now.millis().saturating_sub(plan.arrival_ms).max(0);
        Duration::from_millis((wait_ms - waited_ms).max(0).unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use model::{PartitionIndex, TopicName};

    use super::super::line::tests::record;
    use super::*;

    const HOUR_MS: i64 = 3_600_000;
    const HOURLY: Limits = Limits {
        every_ms: HOUR_MS,
        retention: None,
    };

    fn stamped(offset: i64, millis: i64) -> Record {
        Record {
            timestamp: Timestamp::from_millis(millis),
            ..record(offset, b"")
        }
    }

    fn retaining(ms: Option<i64>, bytes: Option<i64>) -> Limits {
        let retention = Some(Retention { ms, bytes });
        Limits { retention, ..HOURLY }
    }

    #[test]
    fn a_name_keeps_its_form_and_tells_topics_without_an_id_apart() {
        let plan = FilePlan {
            offset: 42,
            epoch: 3,
            arrival_ms: 1_769_903_999_999,
            end: None,
        };
        let name = |id, topic| {
            let input = TopicName::new(topic).unwrap().partition(PartitionIndex::new(7));
            file_name("shop/orders", id, &input, &plan)
        };

        assert_eq!(
            name(TopicId::ONE, "a"),
            "shop/orders/date=2026-01-31/00000000000000000000000000000001-7-3-00000000000000000042.jsonl.gz"
        );
        assert_ne!(name(TopicId::ZERO, "a"), name(TopicId::ZERO, "b"));
    }

    #[test]
    fn without_an_arrival_a_timestamp_counts_as_far_as_it_can_be_true() {
        let time = Timestamp::from_millis;
        let seen_end = Some(SeenEnd {
            offset: Offset::new(10),
            time: time(500),
        });
        for (offset, timestamp, arrival, expected) in [
            (10, 700, Some(1_000), 1),
            (10, 1, None, 500),
            (9, 1, None, 1),
            (10, 700, None, 700),
            (10, i64::MAX, None, 1_000),
            (9, -1, None, 1_000),
        ] {
            let plan = open_plan(
                &stamped(offset, timestamp),
                None,
                arrival.map(time),
                seen_end,
                time(1_000),
            );
            assert_eq!(plan.arrival_ms, expected);
        }
    }

    #[test]
    fn the_wait_counts_from_the_first_arrival_and_ends_well_before_retention() {
        let arrival_ms = 1_000 * HOUR_MS;
        let plan = FilePlan {
            arrival_ms,
            ..FilePlan::default()
        };
        for (limits, age_ms, waited_ms, expected_ms) in [
            (HOURLY, 0, 1_000, HOUR_MS - 1_000),
            (HOURLY, 0, 2 * HOUR_MS, 0),
            (HOURLY, 0, -HOUR_MS, HOUR_MS),
            (retaining(Some(HOUR_MS), None), 0, 0, HOUR_MS / 4),
            (
                retaining(Some(168 * HOUR_MS), None),
                900 * HOUR_MS,
                0,
                OLD_RECORDS_WAIT_MS,
            ),
        ] {
            let mut gathered = Gathered::new(Offset::ZERO);
            gathered.add(&[stamped(0, arrival_ms - age_ms)], Offset::new(1));
            let left = gathered.wait_left(&plan, &limits, Timestamp::from_millis(arrival_ms + waited_ms));
            assert_eq!(left.as_millis(), expected_ms as u128);
        }
    }

    #[test]
    fn a_backlog_is_full_after_a_sample_of_it() {
        let large = [record(0, &vec![0; 1 << 20])];
        let mut gathered = Gathered::new(Offset::ZERO);
        gathered.add(&large, Offset::new(1));
        assert!(!gathered.is_full(Offset::new(1_000), &HOURLY));
        assert!(gathered.is_full(Offset::new(1), &retaining(None, Some(4 << 20))));

        (2..=4).for_each(|next| gathered.add(&large, Offset::new(next)));
        assert!(!gathered.is_full(Offset::new(63), &HOURLY));
        assert!(gathered.is_full(Offset::new(64), &HOURLY));
    }
}
