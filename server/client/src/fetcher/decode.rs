//! Decodes the batches of a Fetch response into records.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bytes::Bytes;
use model::record_batch::{BatchError, Batches, ControlType, Record, RecordHeader, TimestampType, records};
use model::{Arrival, Arrivals, LeaderEpoch, Offset, Timestamp, TopicPartition};
use protocol::messages::fetch_response::AbortedTransaction;

use super::fetch::PartitionAnswer;
use super::keeping::Keeping;
use super::{BATCH_DECOMPRESSED, FetchLimits, Isolation};
use crate::Error;

/// The limit on the decoded size of one read. The batch that crosses it is still decoded completely.
const DECODED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// A read decompresses about this many times the bytes that it has asked for. Repetitive JSON expands fifty times.
const EXPANSION_MAX: usize = 4;
/// How far a batch's record count is trusted for reserving memory.
const RESERVED_RECORDS_MAX: usize = 8192;

/// Decoded records and the next offset to read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Decoded<R = Vec<Record>> {
    pub(crate) records: R,
    pub(crate) next: Offset,
    /// The latest leader epoch of the batches.
    pub(super) epoch: Option<LeaderEpoch>,
    /// How many of the offsets belong to markers and aborted records.
    pub(super) hidden_offsets: i64,
}

impl PartitionAnswer {
    /// Decodes the records from `position`, within `limits`.
    pub(super) fn decode<R: Keeping>(
        &self,
        partition: &TopicPartition,
        position: Offset,
        limits: &FetchLimits,
    ) -> Result<Decoded<R>, Error> {
        let mut decoding = self.decoding(position, limits.isolation);
        decoding.content_bytes_max = limits.bytes_max.saturating_mul(EXPANSION_MAX);
        let read = decoding.part(limits.records_max, DECODED_BYTES_MAX);
        read.map_err(|damage| damage.of(partition))
    }

    /// Apache Kafka reports no arrivals. In a topic with `LogAppendTime`, the batches have them.
    pub(super) fn arrivals_or_append_times(&self) -> Arrivals {
        if self.arrivals.as_slice().is_empty() {
            append_times(&self.records)
        } else {
            self.arrivals.clone()
        }
    }

    /// Returns an incremental decoder that starts at `position`.
    pub(super) fn decoding(&self, position: Offset, isolation: Isolation) -> Decoding<'_> {
        let aborted: &[AbortedTransaction] = match isolation {
            Isolation::ReadCommitted => &self.aborted,
            Isolation::ReadUncommitted => &[],
        };
        Decoding::new(&self.records, position, aborted)
    }
}

fn append_times(batches: &[u8]) -> Arrivals {
    Batches::new(batches)
        .map_while(|batch| Some(batch.ok()?.header))
        .filter(|header| header.attributes.timestamp_type() == TimestampType::LogAppendTime)
        .filter_map(|header| {
            Some(Arrival::new(
                header.next_offset(),
                Timestamp::from_wire(header.max_timestamp)?,
            ))
        })
        .collect()
}

/// A batch that cannot be read, at this offset or after it.
#[derive(Debug)]
pub(crate) struct CorruptBatch {
    offset: Offset,
    source: BatchError,
}

impl CorruptBatch {
    pub(crate) fn of(self, partition: &TopicPartition) -> Error {
        Error::Batch {
            partition: partition.clone(),
            offset: self.offset,
            source: self.source,
        }
    }
}

/// The memory used by a record, including its structs.
#[must_use]
pub fn record_bytes(record: &Record) -> usize {
    let length = |field: &Option<Bytes>| field.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter();
    let headers = headers.map(|header| size_of::<RecordHeader>() + header.key.len() + length(&header.value));
    size_of::<Record>() + length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

/// Decodes batches until the input ends. A truncated last batch is left for the next fetch. A corrupt batch also ends
/// decoding, and is an error if nothing was decoded before it.
#[derive(Clone)]
pub(crate) struct Decoding<'a> {
    bytes: &'a Bytes,
    batches: Batches<'a>,
    filter: AbortFilter<'a>,
    position: Offset,
    is_over: bool,
    /// A part ends with the batch whose keys, values and headers exceed this.
    content_bytes_max: usize,
}

impl<'a> Decoding<'a> {
    pub(crate) fn new(bytes: &'a Bytes, position: Offset, aborted: &'a [AbortedTransaction]) -> Self {
        Decoding {
            bytes,
            batches: Batches::new(bytes),
            filter: AbortFilter::new(aborted),
            position,
            is_over: false,
            content_bytes_max: usize::MAX,
        }
    }

    /// Whether decoding has finished.
    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    /// The next offset to read.
    pub(super) fn position(&self) -> Offset {
        self.position
    }

    /// Decodes batches until a limit is reached. Reaching `records_max` finishes decoding.
    pub(crate) fn part<R: Keeping>(
        &mut self,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<Decoded<R>, CorruptBatch> {
        let position = self.position;
        let mut decoded = Decoded {
            records: R::default(),
            next: position,
            epoch: None,
            hidden_offsets: 0,
        };
        let mut decoded_bytes = 0;
        while decoded.records.count() < records_max && decoded_bytes < bytes_max {
            match self.batch(position, records_max, &mut decoded, &mut decoded_bytes) {
                Ok(true) if decoded_bytes - decoded.records.count() * size_of::<Record>() > self.content_bytes_max => {
                    break;
                }
                Ok(true) => {}
                Ok(false) => {
                    self.is_over = true;
                    break;
                }
                Err(source) => {
                    self.is_over = true;
                    if decoded.next == position {
                        let offset = position;
                        return Err(CorruptBatch { offset, source });
                    }
                    break;
                }
            }
        }
        self.is_over |= decoded.records.count() >= records_max;
        self.position = decoded.next;
        Ok(decoded)
    }

    /// Decodes one batch. Returns false if no complete batch remains or the record limit is reached inside it.
    fn batch<R: Keeping>(
        &mut self,
        position: Offset,
        records_max: usize,
        decoded: &mut Decoded<R>,
        decoded_bytes: &mut usize,
    ) -> Result<bool, BatchError> {
        let Some(batch) = self.batches.next() else {
            return Ok(false);
        };
        let batch = match batch.and_then(|batch| batch.check_crc().map(|()| batch)) {
            Err(BatchError::Truncated { .. }) => return Ok(false),
            read => read?,
        };
        let header = batch.header;
        let whole = self.bytes.slice_ref(batch.bytes());
        // The filter sees the batches before the position too, because one of them may end an aborted transaction.
        let is_hidden = self.filter.hides(&header, &whole);
        if header.last_offset() < position {
            return Ok(true);
        }
        decoded.epoch = decoded.epoch.max(header.leader_epoch());
        if is_hidden {
            let first = decoded.next.get().max(header.base_offset);
            decoded.hidden_offsets += (header.next_offset().get() - first).max(0);
        }
        let is_whole = is_hidden || take_records(whole, position, records_max, decoded, decoded_bytes)?;
        if is_whole {
            decoded.next = header.next_offset();
        }
        Ok(is_whole)
    }
}

/// Adds the records of a batch; false if the limit was reached before its end.
fn take_records<R: Keeping>(
    batch: Bytes,
    position: Offset,
    records_max: usize,
    decoded: &mut Decoded<R>,
    decoded_bytes: &mut usize,
) -> Result<bool, BatchError> {
    let mut records = records(&batch, BATCH_DECOMPRESSED)?;
    let room = records_max.saturating_sub(decoded.records.count());
    let expected = records.remaining_from(position).min(room).min(RESERVED_RECORDS_MAX);
    decoded.records.begin(&records, position, expected);

    records.lend(|record, buffer| {
        if record.offset < position {
            return true;
        }
        if decoded.records.count() >= records_max {
            return false;
        }
        *decoded_bytes += decoded.records.keep(record, buffer);
        decoded.next = record.offset.plus(1);
        true
    })
}

/// Filters out control batches and aborted transactions, each from its first offset to its abort marker (KIP-98). It needs no
/// state from earlier fetches: each response lists all aborted transactions that overlap it.
#[derive(Clone)]
struct AbortFilter<'a> {
    /// By descending first offset.
    coming: Vec<&'a AbortedTransaction>,
    open: BTreeSet<i64>,
}

impl<'a> AbortFilter<'a> {
    fn new(aborted: &'a [AbortedTransaction]) -> Self {
        let mut coming: Vec<_> = aborted.iter().collect();
        coming.sort_by_key(|transaction| Reverse(transaction.first_offset));
        AbortFilter {
            coming,
            open: BTreeSet::new(),
        }
    }

    fn hides(&mut self, header: &model::record_batch::BatchHeader, batch: &Bytes) -> bool {
        while let Some(transaction) = self.coming.pop_if(|it| it.first_offset <= header.last_offset().get()) {
            self.open.insert(transaction.producer_id);
        }
        if header.attributes.is_control() {
            if self.open.contains(&header.producer_id) && control_type(batch) == Some(ControlType::Abort) {
                self.open.remove(&header.producer_id);
            }
            return true;
        }
        header.attributes.is_transactional() && self.open.contains(&header.producer_id)
    }
}

pub(super) fn control_type(batch: &Bytes) -> Option<ControlType> {
    let first = records(batch, BATCH_DECOMPRESSED).ok()?.next()?.ok()?;
    ControlType::from_key(first.key.as_deref()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LentRecords;
    use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer, Compression};
    use model::{ProducerEpoch, ProducerId, Timestamp};

    const ALL: usize = usize::MAX;

    fn decode(
        bytes: &Bytes,
        position: Offset,
        records_max: usize,
        aborted: &[AbortedTransaction],
    ) -> Result<Decoded, CorruptBatch> {
        Decoding::new(bytes, position, aborted).part(records_max, DECODED_BYTES_MAX)
    }

    fn options(base_offset: i64) -> BatchOptions {
        BatchOptions {
            base_offset: Offset::new(base_offset),
            ..BatchOptions::default()
        }
    }

    #[test]
    fn only_append_times_count_as_arrivals() {
        let appended = BatchOptions {
            log_append_time: Some(Timestamp::from_millis(7_500)),
            ..options(0)
        };
        let arrivals = append_times(&[batch(appended, &["a", "b"]), batch(options(2), &["c"])].concat());
        assert_eq!(arrivals.time_of(Offset::new(1)), Some(Timestamp::from_millis(8_000)));
        assert_eq!(arrivals.time_of(Offset::new(2)), None);
    }

    /// Takes them two at a time.
    fn lent_values(bytes: &[u8], position: i64, records_max: usize) -> (Vec<String>, i64) {
        let bytes = Bytes::copy_from_slice(bytes);
        let mut decoding = Decoding::new(&bytes, Offset::new(position), &[]);
        let Decoded { mut records, next, .. } = decoding.part::<LentRecords>(records_max, ALL).unwrap();

        let mut values = Vec::new();
        while !records.is_empty() {
            let (left, goal) = (records.len(), values.len() + 2);
            records.take_while(|record| {
                let is_wanted = values.len() < goal;
                values.extend(is_wanted.then(|| String::from_utf8_lossy(record.value.unwrap()).into_owned()));
                is_wanted
            });
            assert_eq!(records.len(), left.saturating_sub(2));
        }
        (values, next.get())
    }

    #[test]
    fn lent_records_are_those_from_the_position_up_to_the_limit_or_a_malformed_one() {
        let compressed = BatchOptions {
            compression: Compression::Lz4,
            ..options(3)
        };
        let bytes = [batch(options(0), &["a", "b", "c"]), batch(compressed, &["d", "e", "f"])].concat();
        let values = |letters: &str| Vec::from_iter(letters.chars().map(String::from));
        assert_eq!(lent_values(&bytes, 1, ALL), (values("bcdef"), 6));
        assert_eq!(lent_values(&bytes, 1, 3), (values("bcd"), 4));

        // The last record claims a header that it lacks.
        let mut malformed = batch(options(0), &["a", "b", "c"]).to_vec();
        *malformed.last_mut().unwrap() = 2;
        let checksum = model::checksum::crc32c(&malformed[21..]);
        malformed[17..21].copy_from_slice(&checksum.to_be_bytes());
        assert_eq!(lent_values(&malformed, 0, ALL), (values("ab"), 2));
    }

    fn transactional(base_offset: i64, producer: i64) -> BatchOptions {
        BatchOptions {
            producer: Some(BatchProducer {
                id: ProducerId::new(producer),
                epoch: ProducerEpoch::ZERO,
                base_sequence: model::Sequence::from_wire(0),
            }),
            transactional: true,
            ..options(base_offset)
        }
    }

    fn batch(options: BatchOptions, values: &[&str]) -> Bytes {
        let mut builder = BatchBuilder::new(options);
        for value in values {
            builder
                .append(Timestamp::from_millis(5), None, Some(value.as_bytes()), &[])
                .unwrap();
        }
        builder.build().unwrap()
    }

    fn marker(base_offset: i64, producer: i64, kind: ControlType) -> Bytes {
        let mut builder = BatchBuilder::new(BatchOptions {
            control: true,
            ..transactional(base_offset, producer)
        });
        builder
            .append_control(kind, Timestamp::from_millis(5), &[0; 6])
            .unwrap();
        builder.build().unwrap()
    }

    fn values(decoded: &Decoded) -> Vec<(i64, &str)> {
        decoded
            .records
            .iter()
            .map(|record| {
                (
                    record.offset.get(),
                    std::str::from_utf8(record.value.as_deref().unwrap()).unwrap(),
                )
            })
            .collect()
    }

    #[test]
    fn every_compression_is_read() {
        for compression in Compression::ALL {
            let bytes = batch(
                BatchOptions {
                    compression,
                    ..options(7)
                },
                &["a", "b"],
            );
            let decoded = decode(&bytes, Offset::new(7), ALL, &[]).unwrap();
            assert_eq!(values(&decoded), [(7, "a"), (8, "b")]);
            assert_eq!(decoded.next, Offset::new(9));
        }
    }

    #[test]
    fn records_before_the_position_are_left_out_of_a_batch() {
        let bytes = [batch(options(0), &["a", "b"]), batch(options(2), &["c"])]
            .concat()
            .into();
        let decoded = decode(&bytes, Offset::new(1), ALL, &[]).unwrap();
        assert_eq!(values(&decoded), [(1, "b"), (2, "c")]);
    }

    #[test]
    fn a_limit_inside_a_batch_leaves_the_rest_for_the_next_read() {
        let bytes = batch(options(0), &["a", "b", "c"]);
        let decoded = decode(&bytes, Offset::ZERO, 2, &[]).unwrap();
        assert_eq!(values(&decoded), [(0, "a"), (1, "b")]);
        assert_eq!(decoded.next, Offset::new(2));
    }

    #[test]
    fn the_position_passes_gaps_and_control_batches() {
        let bytes = [batch(options(3), &["a"]), marker(4, 1, ControlType::Commit)]
            .concat()
            .into();
        let decoded = decode(&bytes, Offset::new(1), ALL, &[]).unwrap();
        assert_eq!(values(&decoded), [(3, "a")]);
        assert_eq!((decoded.next, decoded.hidden_offsets), (Offset::new(5), 1));
    }

    #[test]
    fn a_batch_that_was_cut_off_comes_with_the_next_read() {
        let whole: Vec<u8> = [batch(options(0), &["a"]), batch(options(1), &["b"])].concat();
        let bytes = Bytes::from(whole).slice(..100);
        let decoded = decode(&bytes, Offset::ZERO, ALL, &[]).unwrap();
        assert_eq!(values(&decoded), [(0, "a")]);
        assert_eq!(decoded.next, Offset::new(1));
    }

    #[test]
    fn damage_is_an_error_only_when_the_position_has_come_to_it() {
        let good = batch(options(0), &["a"]);
        let mut bad = batch(options(1), &["b"]).to_vec();
        *bad.last_mut().unwrap() ^= 1;
        let bytes = Bytes::from([good.to_vec(), bad].concat());
        let decoded = decode(&bytes, Offset::ZERO, ALL, &[]).unwrap();
        assert_eq!(decoded.next, Offset::new(1));
        let damage = decode(&bytes.slice(good.len()..), decoded.next, ALL, &[]).unwrap_err();
        assert_eq!(damage.offset, Offset::new(1));
        assert!(matches!(damage.source, BatchError::Checksum { .. }), "{damage:?}");
        let mut decoding = Decoding::new(&bytes, Offset::ZERO, &[]);
        assert_eq!(decoding.part::<Vec<Record>>(ALL, 1).unwrap().next, Offset::new(1));
        assert!(!decoding.is_over());
        assert_eq!(decoding.part::<Vec<Record>>(ALL, 1).unwrap_err().offset, Offset::new(1));
    }

    #[test]
    fn an_aborted_transaction_is_hidden_and_the_next_of_its_producer_is_not() {
        let bytes: Bytes = [
            batch(transactional(0, 7), &["aborted"]),
            batch(transactional(1, 8), &["other"]),
            marker(2, 7, ControlType::Abort),
            batch(transactional(3, 7), &["kept"]),
            marker(4, 7, ControlType::Commit),
        ]
        .concat()
        .into();
        let aborted = [AbortedTransaction {
            producer_id: 7,
            first_offset: 0,
            ..Default::default()
        }];
        let decoded = decode(&bytes, Offset::ZERO, ALL, &aborted).unwrap();
        assert_eq!(values(&decoded), [(1, "other"), (3, "kept")]);
        assert_eq!((decoded.next, decoded.hidden_offsets), (Offset::new(5), 3));
        let mut decoding = Decoding::new(&bytes, Offset::ZERO, &aborted);
        let parts = [
            decoding.part::<Vec<Record>>(ALL, 1).unwrap(),
            decoding.part::<Vec<Record>>(ALL, 1).unwrap(),
        ];
        assert_eq!(parts.each_ref().map(values), [vec![(1, "other")], vec![(3, "kept")]]);
    }
}
