//! Collects fetched records into row batches for plugins. Offsets, timestamps, nulls and headers are preserved.
//!
//! Small fetches stay in the processor's cache, and large steps save plugin work. With a backlog, a step therefore
//! takes several fetches. It never waits for records that have yet to be produced.

use client::LentRecords;
use deployment::dead_letter::SkippedCopies;
use model::record_batch::RecordView;
use model::{Arrivals, Offset, PartitionIndex};
use plugin::schemas::Decoder;
use plugin::{Batch, BatchBuilder};
use streams::task::TOMBSTONE_RUN_MAX;
use tracing::warn;

/// How far the tombstones at the end of a step may exceed its size.
const TOMBSTONE_BYTES_MAX: usize = 16 << 20;

/// Room for the row that exceeds the size of a step. Without it, all earlier rows would move.
const LAST_ROW_BYTES: usize = 16 << 10;

/// Rows of one step, and the positions before and after them.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) batch: Batch,
    pub(super) start: Offset,
    pub(super) next: Offset,
}

impl Step {
    /// See [`Batch::decoded`].
    pub(super) fn decoded(&self, start: Offset, decoder: &dyn Decoder) -> Step {
        self.with_batch(self.batch.decoded(start, decoder, None))
    }

    /// The step with its decoded rows, if it has any. It ends where they do.
    pub(super) fn with_batch(&self, decoded: Option<Batch>) -> Step {
        let batch = decoded.unwrap_or_else(|| self.batch.clone());
        let (last, mut offsets) = (
            batch.rows().last().map(|row| row.offset()),
            self.batch.rows().map(|row| row.offset()),
        );
        let next = offsets.find(|it| Some(*it) > last).unwrap_or(self.next);
        Step {
            batch,
            start: self.start,
            next,
        }
    }
}

pub(super) struct Steps {
    input: u32,
    partition: PartitionIndex,
    /// The step that is being collected begins at `start`. Its rows are below `position`.
    builder: BatchBuilder,
    start: Offset,
    position: Offset,
    /// The rest of the last fetch, which ended at `fetched`.
    records: LentRecords,
    fetched: Offset,
    has_backlog: bool,
    /// When the records from `start` on arrived.
    arrivals: Arrivals,
    /// How many tombstones the step ends with. `None` if it may end with one.
    tombstones: Option<usize>,
}

impl Steps {
    pub(super) fn new(input: u32, partition: PartitionIndex, position: Offset) -> Self {
        Steps {
            input,
            partition,
            builder: BatchBuilder::new(input, partition, position),
            start: position,
            position,
            records: LentRecords::default(),
            fetched: position,
            has_backlog: false,
            arrivals: Arrivals::default(),
            tombstones: None,
        }
    }

    /// Lets a step go on until the row after its last tombstones, by which a join orders them.
    pub(super) fn look_past_tombstones(&mut self) {
        self.tombstones = Some(0);
    }

    /// Where the next step begins.
    pub(super) fn start(&self) -> Offset {
        self.start
    }

    /// Where to fetch once [`Steps::next`] has returned `None`.
    pub(super) fn fetch_position(&self) -> Offset {
        self.position
    }

    pub(super) fn has_more(&self) -> bool {
        self.has_backlog || !self.records.is_empty()
    }

    /// Takes a fetch that ended at `next`, of a partition that can be read up to `end`.
    pub(super) fn add(&mut self, records: LentRecords, next: Offset, end: Offset) {
        debug_assert_eq!(self.records.len(), 0, "the last fetch has been used");
        self.has_backlog = self.position < next && next < end;
        self.records = records;
        self.fetched = next;
    }

    pub(super) fn add_arrivals(&mut self, arrivals: &Arrivals) {
        self.arrivals.extend(arrivals.as_slice().iter().copied());
    }

    /// Lets the step end without the backlog, which cannot be fetched. Returns whether it has rows.
    pub(super) fn end_early(&mut self) -> bool {
        self.has_backlog = false;
        !self.builder.is_empty()
    }

    /// Returns a step once it has reached a limit or the end of the input. Its last row may exceed `bytes_max`. It leaves out `skipped`.
    pub(super) fn next(&mut self, rows_max: usize, bytes_max: usize, skipped: &SkippedCopies) -> Option<Step> {
        let mut records = std::mem::take(&mut self.records);
        records.take_while(|record| skipped.contains_headers(record.headers) || self.take(record, rows_max, bytes_max));
        if !records.is_empty() {
            self.records = records;
            return Some(self.finish());
        }

        self.position = self.position.max(self.fetched);
        // A step without rows moves the position past a gap, which should not wait for the next row.
        let waits = self.has_backlog && !self.builder.is_empty();
        (self.start < self.position && !waits).then(|| self.finish())
    }

    /// Returns false if the step ends before this record.
    #[inline]
    fn take(&mut self, record: RecordView<'_>, rows_max: usize, bytes_max: usize) -> bool {
        if record.offset < self.position {
            // Only a malformed batch has offsets that do not increase.
            warn!(partition = %self.partition, offset = %record.offset, "skipping a record with an out-of-order offset");
            return true;
        }
        if self.builder.is_empty() {
            self.builder = BatchBuilder::new(self.input, self.partition, record.offset);
            if self.has_backlog {
                self.builder.reserve(rows_max, bytes_max + LAST_ROW_BYTES);
            }
        }

        let is_full = match self.tombstones {
            Some(1..TOMBSTONE_RUN_MAX) => self.builder.arena_bytes() >= bytes_max + TOMBSTONE_BYTES_MAX,
            _ => self.builder.len() >= rows_max || self.builder.arena_bytes() >= bytes_max,
        };
        if is_full || !push(&mut self.builder, record) {
            assert!(!self.builder.is_empty(), "a record is smaller than an arena");
            self.position = record.offset;
            return false;
        }

        self.position = record.offset.plus(1);
        self.tombstones = self
            .tombstones
            .map(|run| if record.value.is_none() { run + 1 } else { 0 });
        true
    }

    fn finish(&mut self) -> Step {
        let start = std::mem::replace(&mut self.start, self.position);
        self.tombstones = self.tombstones.map(|_| 0);
        let empty = BatchBuilder::new(self.input, self.partition, self.position);
        let arrivals = self.arrivals.clone();
        self.arrivals.forget_below(self.position);
        Step {
            batch: std::mem::replace(&mut self.builder, empty)
                .finish()
                .with_arrivals(arrivals),
            start,
            next: self.position,
        }
    }
}

#[inline]
fn push(builder: &mut BatchBuilder, record: RecordView<'_>) -> bool {
    let headers = record.headers.map(|header| (header.key, header.value));
    builder
        .push(record.offset, record.timestamp, record.key, record.value, headers)
        .is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::Timestamp;
    use model::record_batch::{self, BatchOptions, DecompressionLimit, Records};

    fn record(offset: i64, key: Option<&str>, value: Option<&str>) -> Records {
        let mut batch = record_batch::BatchBuilder::new(BatchOptions {
            base_offset: Offset::new(offset),
            ..BatchOptions::default()
        });
        let header = ("h", None);
        let time = Timestamp::from_millis(offset * 10);
        batch
            .append(time, key.map(str::as_bytes), value.map(str::as_bytes), &[header])
            .unwrap();
        record_batch::records(&batch.build().unwrap(), DecompressionLimit::DEFAULT).unwrap()
    }

    /// Adds a fetch and returns the steps that it completes, as their offsets and their next position.
    fn add(steps: &mut Steps, offsets: &[i64], [next, end]: [i64; 2], limits: [usize; 2]) -> Vec<(Vec<i64>, i64)> {
        let records = offsets.iter().map(|offset| record(*offset, Some("k"), None)).collect();
        steps.add(records, Offset::new(next), Offset::new(end));
        let offsets = |step: &Step| step.batch.rows().map(|row| row.offset().get()).collect();
        let steps = std::iter::from_fn(|| steps.next(limits[0], limits[1], &SkippedCopies::default()));
        steps.map(|step| (offsets(&step), step.next.get())).collect()
    }

    fn cut(position: i64, offsets: &[i64], next: i64, rows_max: usize) -> Vec<(Vec<i64>, i64)> {
        let mut steps = Steps::new(0, PartitionIndex::new(0), Offset::new(position));
        add(&mut steps, offsets, [next, next], [rows_max, 100])
    }

    #[test]
    fn a_step_takes_several_fetches_only_while_there_is_a_backlog() {
        let mut steps = Steps::new(0, PartitionIndex::new(0), Offset::ZERO);
        assert_eq!(add(&mut steps, &[0, 1], [2, 9], [3, 100]), []);
        assert_eq!(add(&mut steps, &[2, 3], [5, 9], [3, 100]), [(vec![0, 1, 2], 3)]);
        assert_eq!(steps.fetch_position(), Offset::new(5));
        assert_eq!(add(&mut steps, &[], [5, 9], [3, 100]), [(vec![3], 5)]);
        assert_eq!(
            add(&mut steps, &[5, 6, 7], [9, 9], [3, 3]),
            [(vec![5, 6], 7), (vec![7], 9)]
        );
    }

    #[test]
    fn each_step_ends_where_the_next_begins_and_the_last_where_the_fetch_did() {
        assert_eq!(cut(3, &[3, 5, 9], 12, 2), [(vec![3, 5], 9), (vec![9], 12)]);
        assert_eq!(cut(3, &[], 4, 2), [(vec![], 4)]);
        assert_eq!(cut(3, &[], 3, 2), []);
    }

    #[test]
    fn a_step_can_go_on_until_the_row_after_its_tombstones() {
        let mut steps = Steps::new(0, PartitionIndex::new(0), Offset::ZERO);
        steps.look_past_tombstones();
        let with_value = |offset| record(offset, Some("k"), (offset == 0 || offset > 2).then_some(""));
        steps.add((0..7).map(with_value).collect(), Offset::new(7), Offset::new(7));
        let sizes = std::iter::from_fn(|| Some(steps.next(2, 100, &SkippedCopies::default())?.batch.len()));
        assert_eq!(Vec::from_iter(sizes), [4, 2, 1]);
    }

    #[test]
    fn offsets_that_do_not_increase_are_skipped() {
        assert_eq!(cut(0, &[0, 5, 5, 2, 6], 4, 10), [(vec![0, 5, 6], 7)]);
    }

    #[test]
    fn nulls_headers_and_times_stay_as_they_are() {
        let records = LentRecords::from_iter([record(7, None, None)]);
        let mut steps = Steps::new(0, PartitionIndex::new(2), Offset::new(7));
        steps.add(records, Offset::new(8), Offset::new(8));
        let step = steps.next(9, 100, &SkippedCopies::default()).unwrap();
        let row = step.batch.row(0);
        assert_eq!((row.key(), row.value(), row.timestamp().millis()), (None, None, 70));
        assert_eq!(row.headers().collect::<Vec<_>>(), [(&b"h"[..], None)]);
    }
}
