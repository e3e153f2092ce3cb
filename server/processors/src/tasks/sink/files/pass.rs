//! One reading of a file's range. It writes the lines of a new file, or compares them with an existing one.
//!
//! It can end before the range does. The rest then goes into a later file, so no limit can keep a task from going on.

use std::sync::Arc;

use bytes::Bytes;
use connector::files::{ExistingFile, Field, Line, NewFile, Presence};
use memory::Charge;
use model::record_batch::Record;
use model::{Offset, PartitionIndex};

use super::super::super::halt::Halt;
use super::super::Subject;
use super::super::reading::{Content, Fetch, Input, Read, copied};
use super::LETTERS_MAX;

const LETTER_BYTES_MAX: usize = 4 << 20;
/// An estimate for a fetch, its decoded records and the compressor.
const WORK_BYTES: usize = 2 << 20;
/// A pass may hold this much beside that, however short memory is.
const HELD_BYTES_MIN: usize = 1 << 20;
const LEFT_OUT: &str = "the file for its offset was already there, and does not have the record";

pub(super) struct Pass<F> {
    pub(super) file: F,
    /// Its position is the first offset that the pass has not dealt with.
    pub(super) fetch: Fetch,
    pub(super) rejected: Vec<(Record, String)>,
    rejected_bytes: usize,
    partition: PartitionIndex,
    skipped_offset: Option<i64>,
    /// Set if the first record was deleted.
    pub(super) log_start: Option<Offset>,
}

/// What a pass does with the records.
pub(super) trait File: Send + 'static {
    /// `line` has the reason if the record cannot be one. Returns the reason for a dead letter.
    fn take(&mut self, offset: Offset, line: Result<Line<'_>, &str>) -> Option<String>;

    fn is_over(&self) -> bool;

    fn memory_bytes(&self) -> usize;
}

pub(super) struct Writing {
    pub(super) file: NewFile,
    pub(super) text_bytes_max: usize,
}

pub(super) struct Comparing {
    pub(super) file: ExistingFile,
    /// The first offset at which the file has another record than the topic.
    pub(super) difference: Option<Offset>,
}

impl<F: File> Pass<F> {
    pub(super) async fn run(
        subject: &Arc<Subject>,
        file: F,
        fetch: Fetch,
        end: Offset,
        memory: &mut Charge,
    ) -> Result<Self, Halt> {
        let start = fetch.position;
        let mut pass = Pass {
            file,
            fetch,
            rejected: Vec::new(),
            rejected_bytes: 0,
            partition: subject.input.partition,
            skipped_offset: subject.skipped_offset(),
            log_start: None,
        };

        memory.set(WORK_BYTES);
        while pass.fetch.position < end {
            let position = pass.fetch.position;
            if position > start && pass.held_bytes() > memory.fair_bytes().max(HELD_BYTES_MIN) {
                break;
            }

            let mut fetched = match subject.read_stored(pass.fetch).await? {
                Read::Records { prepared, .. } => prepared,
                Read::Deleted(log_start) => {
                    pass.log_start = (position == start).then_some(log_start);
                    break;
                }
            };
            fetched.records.retain(|record| record.offset < end);
            fetched.next = fetched.next.min(end);
            pass.fetch.epoch = fetched.epoch;

            let taking = subject.decode(fetched, move |inputs| (pass.take(&inputs), pass));
            let ((left_out, taken), next) = taking.await?;
            pass = taken;
            pass.fetch.position = left_out.unwrap_or(next);
            memory.set(WORK_BYTES + pass.held_bytes());

            // A new leader can have less than the range, for a while or for good.
            if left_out.is_some() || next == position {
                break;
            }
        }
        Ok(pass)
    }

    /// Returns the offset of the first record that it has no room for.
    fn take(&mut self, inputs: &[Input]) -> Option<Offset> {
        for input in inputs {
            let offset = input.stored.offset;
            if self.is_over() {
                return Some(offset);
            }

            let line = match &input.content {
                Ok(content) => Ok(line_of(self.partition, input, content)),
                Err(reason) => Err(reason.as_str()),
            };
            if let Some(reason) = self.file.take(offset, line) {
                self.rejected_bytes += input.stored.size_bytes() + reason.len();
                self.rejected.push((copied(&input.stored), reason));
            }
        }
        None
    }

    fn held_bytes(&self) -> usize {
        self.file.memory_bytes() + self.rejected_bytes
    }

    /// A skip takes effect at once. In a file with later records, it would wait for the store.
    fn is_over(&self) -> bool {
        let is_skipped = |(record, _): &(Record, String)| self.skipped_offset == Some(record.offset.get());

        self.file.is_over()
            || self.rejected.len() >= LETTERS_MAX
            || self.rejected_bytes >= LETTER_BYTES_MAX
            || self.rejected.last().is_some_and(is_skipped)
    }
}

impl File for Writing {
    fn take(&mut self, _offset: Offset, line: Result<Line<'_>, &str>) -> Option<String> {
        line.map(|line| self.file.add(&line)).err().map(str::to_owned)
    }

    fn is_over(&self) -> bool {
        self.file.text_bytes() >= self.text_bytes_max
    }

    fn memory_bytes(&self) -> usize {
        self.file.memory_bytes()
    }
}

impl File for Comparing {
    fn take(&mut self, offset: Offset, line: Result<Line<'_>, &str>) -> Option<String> {
        let line = match line {
            Ok(line) => line,
            // The file's writer may have been able to decode it.
            Err(reason) => return (!self.file.has(offset)).then(|| reason.to_owned()),
        };

        let presence = self.file.compare(&line);
        if presence == Presence::Different {
            self.difference = Some(offset);
        }
        (presence == Presence::Absent).then(|| LEFT_OUT.to_owned())
    }

    fn is_over(&self) -> bool {
        self.difference.is_some()
    }

    /// An early end would free none of it, and the next pass would read the file again.
    fn memory_bytes(&self) -> usize {
        0
    }
}

fn line_of<'a>(partition: PartitionIndex, input: &'a Input, content: &'a Content) -> Line<'a> {
    let key = match (&content.key_json, &input.key) {
        (Some(json), _) => Some(Field::Decoded(json)),
        (None, Some(key)) if input.has_typed_key => Some(Field::TypedKey(key)),
        (None, key) => key.as_deref().map(Field::StoredKey),
    };

    let stored = input.stored.value.as_deref();
    let value_of = |value: &'a Bytes| {
        if stored.is_some_and(|stored| std::ptr::eq(stored, &**value)) {
            Field::StoredValue(value)
        } else {
            Field::Decoded(value)
        }
    };

    Line {
        partition,
        record: &input.stored,
        key,
        value: content.value.as_ref().map(value_of),
    }
}
