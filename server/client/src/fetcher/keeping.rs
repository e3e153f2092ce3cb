//! The two forms in which a fetch keeps its records.
//!
//! A [`Record`] shares its batch, which costs an atomic operation for each part and an allocation for its headers. A reader that copies
//! the records anyway saves that with [`LentRecords`].

use std::collections::VecDeque;

use bytes::Bytes;
use model::Offset;
use model::record_batch::{Record, RecordHeader, RecordView, Records};

/// What a fetch collects its records in.
pub trait Keeping: Default + Send + 'static {
    fn count(&self) -> usize;

    /// About `expected` records of this batch follow, from the offset `from` on.
    fn begin(&mut self, batch: &Records, from: Offset, expected: usize);

    /// Returns the [memory](super::record_bytes) that the record counts for.
    fn keep(&mut self, record: RecordView<'_>, buffer: &Bytes) -> usize;
}

/// Records that have been checked, and stay in the bytes of their batches.
#[derive(Debug, Default)]
pub struct LentRecords {
    batches: VecDeque<LentBatch>,
    count: usize,
    size_bytes: usize,
    header_count: usize,
}

#[derive(Debug)]
struct LentBatch {
    records: Records,
    from: Offset,
    /// How many of its records are left. Others may follow them, which can be malformed.
    count: usize,
}

impl LentRecords {
    /// The number of records that are left.
    #[must_use]
    pub fn len(&self) -> usize {
        self.count
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The size of the keys, values and headers that were fetched.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// The [memory](super::record_bytes) that they would take as [`Record`]s.
    #[must_use]
    pub fn decoded_bytes(&self) -> usize {
        self.size_bytes + struct_bytes(self.count, self.header_count)
    }

    /// Lends the records to `take` until it returns false. That record stays the next.
    #[inline]
    pub fn take_while(&mut self, mut take: impl FnMut(RecordView<'_>) -> bool) {
        while let Some(LentBatch { records, from, count }) = self.batches.front_mut() {
            let before = *count;
            // Only a record after the last one can be malformed.
            let _ = records.lend(|record, _| {
                if record.offset < *from {
                    return true;
                }
                let is_taken = *count > 0 && take(record);
                *count -= usize::from(is_taken);
                is_taken
            });

            self.count -= before - *count;
            if *count > 0 {
                return;
            }
            self.batches.pop_front();
        }
    }
}

/// Takes each batch up to its first malformed record.
impl FromIterator<Records> for LentRecords {
    fn from_iter<I: IntoIterator<Item = Records>>(batches: I) -> Self {
        let mut lent = LentRecords::default();
        for mut batch in batches {
            lent.begin(&batch, Offset::ZERO, 0);
            let _ = batch.lend(|record, buffer| lent.keep(record, buffer) > 0);
        }
        lent
    }
}

impl Keeping for LentRecords {
    fn count(&self) -> usize {
        self.count
    }

    fn begin(&mut self, batch: &Records, from: Offset, _expected: usize) {
        self.batches.push_back(LentBatch {
            records: batch.clone(),
            from,
            count: 0,
        });
    }

    #[inline]
    fn keep(&mut self, record: RecordView<'_>, _buffer: &Bytes) -> usize {
        let size_bytes = record.size_bytes();
        self.batches.back_mut().expect("a batch has begun").count += 1;
        self.count += 1;
        self.size_bytes += size_bytes;
        self.header_count += record.headers.len();
        size_bytes + struct_bytes(1, record.headers.len())
    }
}

impl Keeping for Vec<Record> {
    fn count(&self) -> usize {
        self.len()
    }

    fn begin(&mut self, _batch: &Records, _from: Offset, expected: usize) {
        self.reserve(expected);
    }

    #[inline(always)]
    fn keep(&mut self, record: RecordView<'_>, buffer: &Bytes) -> usize {
        let record = record.shared(buffer);
        let memory_bytes = super::record_bytes(&record);
        self.push(record);
        memory_bytes
    }
}

fn struct_bytes(records: usize, headers: usize) -> usize {
    records * size_of::<Record>() + headers * size_of::<RecordHeader>()
}
