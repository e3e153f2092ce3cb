//! Passes the records of one produced batch to a validator, in calls of bounded size.
//!
//! A trap halves the size of all further calls for the batch. That isolates a record that causes traps, and it also
//! finds the size that a slow validator can handle in time. Every record that the result names was refused. The list
//! may be incomplete, because one refused record already rejects the batch.

use std::time::{Duration, Instant};

use model::record_batch::{Batch, BatchError, DecompressionLimit, RecordReader, RecordView};
use model::{ErrorCode, Offset, PartitionIndex, TopicName};
use plugin::{BatchBuilder, InstanceLimits, Trap, TrapKind, Validator};
use storage::AppendError;

use super::unavailable;
use crate::errors::Refusal;

const CALL_RECORDS_MAX: usize = 1024;
/// A call's last record may exceed it.
const CALL_BYTES_MAX: usize = 256 << 10;
/// What a header takes in a call besides its name and value.
const HEADER_OVERHEAD_BYTES: usize = 16;
/// A larger record cannot fit into an instance.
const RECORD_BYTES_MAX: usize = InstanceLimits::REQUEST.memory_bytes;
/// The search ends after this many refused records, or after this many that trapped. Each trap costs a new instance.
const REFUSED_MAX: usize = 1024;
const TRAPPED_MAX: usize = 16;
const REASON_BYTES_MAX: usize = 512;
/// No call starts later than this after the first.
const BATCH_TIME_MAX: Duration = Duration::from_secs(10);

struct Search<'a> {
    validator: &'a mut dyn Validator,
    topic: &'a TopicName,
    deadline: Instant,
    call_records: usize,
    trapped: usize,
    /// The index in the batch and the reason, in ascending order.
    refused: Vec<(i32, String)>,
    is_out_of_time: bool,
    failed_start: Option<Trap>,
}

/// # Errors
/// INVALID_RECORD if the validator refuses a record or traps on it. A retriable error if it takes too long or does not start.
pub(super) fn judge(
    validator: &mut dyn Validator,
    topic: &TopicName,
    partition: PartitionIndex,
    batch: &[u8],
    limit: DecompressionLimit,
) -> Result<(), Refusal> {
    let mut search = Search::new(validator, topic, Instant::now() + BATCH_TIME_MAX);
    search.read(partition, batch, limit).map_err(AppendError::Corrupt)?;
    search.verdict()
}

impl<'a> Search<'a> {
    fn new(validator: &'a mut dyn Validator, topic: &'a TopicName, deadline: Instant) -> Self {
        Search {
            validator,
            topic,
            deadline,
            call_records: CALL_RECORDS_MAX,
            trapped: 0,
            refused: Vec::new(),
            is_out_of_time: false,
            failed_start: None,
        }
    }

    /// Decompresses only as many records as one call takes. A row's offset is its index in the batch.
    fn read(&mut self, partition: PartitionIndex, batch: &[u8], limit: DecompressionLimit) -> Result<(), BatchError> {
        let mut reader = RecordReader::new(Batch::split_first(batch)?.0, limit)?;
        let mut index = Offset::ZERO;
        let mut has_more = true;
        while has_more && !self.is_over() {
            let (mut rows, mut bytes) = (BatchBuilder::new(0, partition, index), 0);
            let mut oversized = None;
            while rows.len() < CALL_RECORDS_MAX && bytes < CALL_BYTES_MAX {
                let Some(record) = reader.next_record()? else {
                    has_more = false;
                    break;
                };
                let size = size_bytes(&record);
                let headers = record.headers.map(|header| (header.key, header.value));
                let push = || rows.push(index, record.timestamp, record.key, record.value, headers);
                if !matches!((size <= RECORD_BYTES_MAX).then(push), Some(Ok(()))) {
                    oversized = Some(index);
                }
                (index, bytes) = (index.plus(1), bytes + size);
            }
            self.call(&rows.finish());
            if let Some(index) = oversized {
                self.refuse(index, "the record does not fit into the validator's memory");
            }
        }
        Ok(())
    }

    fn call(&mut self, rows: &plugin::Batch) {
        let (mut start, mut is_retry) = (0, false);
        while start < rows.len() && !self.is_over() {
            if Instant::now() >= self.deadline {
                self.is_out_of_time = true;
                return;
            }
            let part = rows.slice(start..rows.len().min(start + self.call_records));
            match self.validator.validate(self.topic.as_str(), &part) {
                Ok(mut rejections) => {
                    rejections.sort_by_key(|rejection| rejection.row);
                    rejections.dedup_by_key(|rejection| rejection.row);
                    for rejection in rejections {
                        let index = part.row(0).offset().plus(i64::from(rejection.row));
                        self.refuse(index, &format!("refused by the validator: {}", rejection.reason));
                    }
                }
                Err(trap) if trap.kind == TrapKind::Start => {
                    self.failed_start = Some(trap);
                    return;
                }
                Err(_) if part.len() > 1 => {
                    self.call_records = part.len().div_ceil(2);
                    continue;
                }
                // A busy machine can cause a timeout.
                Err(trap) if trap.kind.is_transient() && !is_retry => {
                    is_retry = true;
                    continue;
                }
                Err(trap) => {
                    self.trapped += 1;
                    self.refuse(part.row(0).offset(), &format!("the validator trapped: {trap}"));
                }
            }
            (start, is_retry) = (start + part.len(), false);
        }
    }

    fn refuse(&mut self, index: Offset, reason: &str) {
        if self.refused.len() < REFUSED_MAX {
            let index = i32::try_from(index.get()).expect("a batch counts its records in an int32");
            let reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
            self.refused.push((index, reason.to_owned()));
        }
    }

    fn is_over(&self) -> bool {
        self.is_out_of_time
            || self.failed_start.is_some()
            || self.trapped >= TRAPPED_MAX
            || self.refused.len() >= REFUSED_MAX
    }

    fn verdict(self) -> Result<(), Refusal> {
        let message = match self.refused.first() {
            // librdkafka and older clients do not show the errors of single records.
            Some((index, reason)) => format!("record {index} of the batch: {reason}"),
            None if self.is_out_of_time => {
                let seconds = BATCH_TIME_MAX.as_secs();
                return Err(unavailable(format!(
                    "the validator took more than {seconds} seconds; send smaller batches"
                )));
            }
            None => match self.failed_start {
                Some(trap) => return Err(unavailable(format!("the validator cannot run: {trap}"))),
                None => return Ok(()),
            },
        };
        Err(Refusal {
            record_errors: self.refused,
            ..Refusal::new(ErrorCode::InvalidRecord, message)
        })
    }
}

fn size_bytes(record: &RecordView<'_>) -> usize {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers = record.headers;
    let headers = headers.map(|header| HEADER_OVERHEAD_BYTES + header.key.len() + length(header.value));
    length(record.key) + length(record.value) + headers.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use model::Timestamp;
    use model::record_batch::{BatchOptions, Compression};
    use plugin::Rejection;

    use super::*;

    /// Does what each value says.
    #[derive(Default)]
    struct Scripted {
        calls: usize,
        accepted: Vec<i64>,
        rows_max: Option<usize>,
        has_stalled: bool,
    }

    impl Validator for Scripted {
        fn validate(&mut self, _: &str, rows: &plugin::Batch) -> Result<Vec<Rejection>, Trap> {
            self.calls += 1;
            let has = |value: &str| rows.rows().any(|row| row.value() == Some(value.as_bytes()));
            if has("no start") {
                return Err(Trap::new(TrapKind::Start, "no schema"));
            }
            if has("trap") {
                return Err(Trap::new(TrapKind::Fault, "broken"));
            }
            let stalls = has("stall") && !std::mem::replace(&mut self.has_stalled, true);
            if stalls || has("loop") || self.rows_max.is_some_and(|max| rows.len() > max) {
                return Err(Trap::new(TrapKind::Interrupted, "too slow"));
            }
            let (bad, good): (Vec<_>, Vec<_>) = rows.rows().partition(|row| row.value() == Some(b"bad"));
            self.accepted.extend(good.iter().map(|row| row.offset().get()));
            let rejection = |row: &plugin::Row<'_>| Rejection {
                row: u32::try_from(row.index()).unwrap(),
                reason: "ä".repeat(REASON_BYTES_MAX),
            };
            // A plugin may name its rows in any order, and more than once.
            Ok(bad.iter().rev().chain(&bad).map(rejection).collect())
        }
    }

    fn batch(values: &[&str], compression: Compression) -> Bytes {
        let mut builder = model::record_batch::BatchBuilder::new(BatchOptions {
            compression,
            ..BatchOptions::default()
        });
        for value in values {
            let value = Some(value.as_bytes());
            builder.append(Timestamp::default(), None, value, &[]).unwrap();
        }
        builder.build().unwrap()
    }

    fn verdict(validator: &mut Scripted, batch: &[u8], time: Duration) -> Result<(), Refusal> {
        let topic = TopicName::new("t").unwrap();
        let mut search = Search::new(validator, &topic, Instant::now() + time);
        let limit = DecompressionLimit::bytes(2 * RECORD_BYTES_MAX);
        search.read(PartitionIndex::new(0), batch, limit).unwrap();
        search.verdict()
    }

    fn refused(validator: &mut Scripted, values: &[&str], compression: Compression) -> Vec<i32> {
        let Err(refusal) = verdict(validator, &batch(values, compression), Duration::from_secs(3600)) else {
            return Vec::new();
        };
        assert_eq!(refusal.code, ErrorCode::InvalidRecord);
        assert!(refusal.record_errors.iter().all(|it| it.1.len() <= REASON_BYTES_MAX));
        refusal.record_errors.iter().map(|it| it.0).collect()
    }

    #[test]
    fn refused_and_trapping_records_are_named_by_their_index_in_the_batch() {
        let mut values = vec!["good"; 3000];
        for (index, value) in [(0, "bad"), (7, "bad"), (1024, "trap"), (2000, "loop"), (2999, "bad")] {
            values[index] = value;
        }
        for compression in [Compression::None, Compression::Gzip, Compression::Zstd] {
            let mut validator = Scripted::default();
            assert_eq!(refused(&mut validator, &values, compression), [0, 7, 1024, 2000, 2999]);
            assert_eq!(validator.accepted.len(), 2995);
        }
    }

    #[test]
    fn a_slow_validator_gets_smaller_calls_and_sees_every_record_once() {
        let mut validator = Scripted {
            rows_max: Some(5),
            ..Scripted::default()
        };
        assert_eq!(refused(&mut validator, &["good"; 2048], Compression::None), [0; 0]);
        assert_eq!(validator.accepted, (0..2048).collect::<Vec<_>>());
    }

    #[test]
    fn a_timeout_is_retried_once() {
        for (value, expected) in [("stall", vec![]), ("loop", vec![0])] {
            let mut validator = Scripted::default();
            assert_eq!(refused(&mut validator, &[value], Compression::None), expected);
            assert_eq!(validator.calls, 2);
        }
    }

    #[test]
    fn the_work_for_a_batch_of_bad_records_is_bounded() {
        for (value, named, calls) in [("trap", TRAPPED_MAX, 10 + TRAPPED_MAX), ("bad", REFUSED_MAX, 1)] {
            let mut validator = Scripted::default();
            let found = refused(&mut validator, &vec![value; 5000], Compression::None);
            assert_eq!((found.len(), validator.calls), (named, calls));
        }
    }

    #[test]
    fn a_record_that_cannot_fit_is_refused_without_a_call() {
        let (mut validator, huge) = (Scripted::default(), "x".repeat(RECORD_BYTES_MAX + 1));
        assert_eq!(refused(&mut validator, &["a", &huge, "b"], Compression::None), [1]);
        assert_eq!(validator.accepted, [0, 2]);
    }

    #[test]
    fn a_batch_that_was_not_judged_in_time_gets_a_retriable_error() {
        let batch = batch(&["good"], Compression::None);
        let refusal = verdict(&mut Scripted::default(), &batch, Duration::ZERO).unwrap_err();
        assert!(refusal.code.is_retriable() && refusal.record_errors.is_empty());
    }

    #[test]
    fn a_failed_start_gets_a_retriable_error() {
        let batch = batch(&["good", "no start"], Compression::None);
        let refusal = verdict(&mut Scripted::default(), &batch, Duration::from_secs(3600)).unwrap_err();
        assert!(refusal.code.is_retriable() && refusal.record_errors.is_empty());
    }
}
