//! Sorts values by time in two temporary files, so that the heap does not grow with their number.
//!
//! ```text
//!   index    | time | start | time | start | …            big-endian, so that the order of the bytes is that of the entries
//!   values   | file | line | item | length | value | …
//! ```

#![allow(unsafe_code, reason = "mapping a file is unsafe; see the SAFETY comment")]

use std::fs::File;
use std::io::{self, BufWriter, Write};

use anyhow::Context;
use ingest::{Position, TimeTrend};
use memmap2::MmapMut;
use model::Timestamp;

use super::files::Origin;
use super::parts::PartWriter;

const NUMBER_BYTES: usize = size_of::<u64>();
const VALUE_HEAD_BYTES: usize = 4 * NUMBER_BYTES;
const BUFFER_BYTES: usize = 256 << 10;
const FAILURE: &str = "cannot keep the copy for --sort; TMPDIR chooses its directory";

pub(super) struct Sorted {
    index: BufWriter<File>,
    values: BufWriter<File>,
    values_bytes: u64,
    files: Vec<CopiedFile>,
}

struct CopiedFile {
    /// Where its first value is in `values`.
    start: u64,
    trend: TimeTrend,
}

impl Sorted {
    pub(super) fn new() -> anyhow::Result<Self> {
        let file = || {
            tempfile::tempfile()
                .map(|file| BufWriter::with_capacity(BUFFER_BYTES, file))
                .context(FAILURE)
        };
        Ok(Sorted {
            index: file()?,
            values: file()?,
            values_bytes: 0,
            files: Vec::new(),
        })
    }

    /// The time must not be before 1970, and the files must come in order.
    pub(super) fn add(&mut self, time: Timestamp, origin: Origin, value: &[u8]) -> anyhow::Result<()> {
        self.files.resize_with(origin.file + 1, || CopiedFile {
            start: self.values_bytes,
            trend: TimeTrend::default(),
        });
        self.files[origin.file].trend.add(time);

        let entry = [time.millis().unsigned_abs(), self.values_bytes];
        let head = [
            origin.file as u64,
            origin.position.line,
            origin.position.item.unwrap_or(0),
            value.len() as u64,
        ];

        self.index
            .write_all(entry.map(u64::to_be_bytes).as_flattened())
            .context(FAILURE)?;
        self.values
            .write_all(head.map(u64::to_be_bytes).as_flattened())
            .context(FAILURE)?;
        self.values.write_all(value).context(FAILURE)?;
        self.values_bytes += (VALUE_HEAD_BYTES + value.len()) as u64;
        Ok(())
    }

    /// Values with the same time keep their order, unless their file is newest first.
    pub(super) fn read(self, out: &mut PartWriter) -> anyhow::Result<()> {
        let values = map(self.values).context(FAILURE)?;
        let mut index = map(self.index).context(FAILURE)?;

        let (entries, _) = index.as_chunks_mut::<{ 2 * NUMBER_BYTES }>();
        entries.sort_unstable_by_key(|entry| u128::from_be_bytes(*entry));

        let time_and_file = |entry: &[u8]| {
            let [time, start] = numbers(entry);
            (time, self.files.partition_point(|file| file.start <= start) - 1)
        };
        for ties in entries.chunk_by_mut(|one, next| time_and_file(one) == time_and_file(next)) {
            let (_, file) = time_and_file(&ties[0]);
            if self.files[file].trend.is_newest_first() {
                ties.reverse();
            }
        }

        for entry in entries {
            let [_, start] = numbers(entry);
            let stored = &values[usize::try_from(start)?..];
            let [file, line, item, length] = numbers(stored);

            let position = Position {
                line,
                item: (item > 0).then_some(item),
            };
            out.add(
                Origin {
                    file: usize::try_from(file)?,
                    position,
                },
                &stored[VALUE_HEAD_BYTES..][..usize::try_from(length)?],
            )?;
        }
        Ok(())
    }
}

fn map(file: BufWriter<File>) -> io::Result<MmapMut> {
    let file = file.into_inner()?;
    // SAFETY: The file has no name, and its only handle is dropped here. So nothing but the map can change it.
    unsafe { MmapMut::map_mut(&file) }
}

fn numbers<const COUNT: usize>(bytes: &[u8]) -> [u64; COUNT] {
    let (chunks, _) = bytes.as_chunks::<NUMBER_BYTES>();
    std::array::from_fn(|index| u64::from_be_bytes(chunks[index]))
}
