//! Compresses the lines of a new file, and compares lines with a file that exists.

use std::io::{BufRead, BufReader, Read, Write};
use std::ops::Range;

use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use flate2::{Compression, Crc};
use model::Offset;

use super::line::{HEAD_BYTES_MAX, Line, offset_in};
use super::plan::FILE_BYTES_MAX;

/// The compressor is slow with a line at a time.
const CHUNK_BYTES: usize = 64 << 10;
/// No line is shorter than its head, so no sink writes more.
const LINES_MAX: usize = FILE_BYTES_MAX / HEAD_BYTES_MAX;
/// The last line of a file can be a record of any size, with six bytes for each that is escaped.
const EXISTING_TEXT_BYTES_MAX: u64 = 1 << 30;

pub struct NewFile {
    compressor: GzEncoder<Vec<u8>>,
    /// The lines that the compressor has not got yet.
    chunk: Vec<u8>,
    text_bytes: usize,
    line_count: u64,
}

/// What is in a file that has the name of a new one. It is the outcome of an earlier attempt, or of another sink.
pub struct ExistingFile {
    /// The offset and the checksum of each line, in ascending order. There is at least one.
    lines: Vec<(Offset, u32)>,
    compared: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Presence {
    Present,
    Absent,
    /// The file has another line for that offset.
    Different,
}

impl Default for NewFile {
    fn default() -> Self {
        NewFile {
            compressor: GzEncoder::new(Vec::new(), Compression::fast()),
            chunk: Vec::new(),
            text_bytes: 0,
            line_count: 0,
        }
    }
}

impl NewFile {
    pub fn add(&mut self, line: &Line<'_>) {
        let before = self.chunk.len();
        line.write(&mut self.chunk);
        self.text_bytes += self.chunk.len() - before;
        self.line_count += 1;

        if self.chunk.len() >= CHUNK_BYTES {
            self.compress_chunk();
        }
    }

    #[must_use]
    pub fn line_count(&self) -> u64 {
        self.line_count
    }

    /// The size of its lines before compression.
    #[must_use]
    pub fn text_bytes(&self) -> usize {
        self.text_bytes
    }

    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.compressor.get_ref().capacity() + self.chunk.capacity()
    }

    #[must_use]
    pub fn finish(mut self) -> Vec<u8> {
        self.compress_chunk();
        self.compressor.finish().expect("it writes to memory")
    }

    fn compress_chunk(&mut self) {
        self.compressor.write_all(&self.chunk).expect("it writes to memory");
        self.chunk.clear();
    }
}

impl ExistingFile {
    /// `None` unless a sink could have written the content.
    #[must_use]
    pub fn read(content: &[u8]) -> Option<Self> {
        let text = MultiGzDecoder::new(content).take(EXISTING_TEXT_BYTES_MAX);
        let mut text = BufReader::with_capacity(CHUNK_BYTES, text);
        let mut lines: Vec<(Offset, u32)> = Vec::new();
        let mut head = Vec::new();

        while !text.fill_buf().ok()?.is_empty() {
            let checksum = read_line(&mut text, &mut head)?;
            let offset = offset_in(&head).filter(|offset| offset.get() < i64::MAX / 2)?;
            if lines.len() >= LINES_MAX || lines.last().is_some_and(|(last, _)| *last >= offset) {
                return None;
            }
            lines.push((offset, checksum));
        }

        let compared = Vec::new();
        (!lines.is_empty() && text.get_ref().limit() > 0).then_some(ExistingFile { lines, compared })
    }

    /// The offset after its last line.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.lines.last().expect("it has a line").0.plus(1)
    }

    #[must_use]
    pub fn count_in(&self, offsets: Range<Offset>) -> u64 {
        let below = |bound: Offset| self.lines.partition_point(|(offset, _)| *offset < bound);
        below(offsets.end).saturating_sub(below(offsets.start)) as u64
    }

    #[must_use]
    pub fn has(&self, offset: Offset) -> bool {
        self.checksum_at(offset).is_some()
    }

    pub fn compare(&mut self, line: &Line<'_>) -> Presence {
        let Some(expected) = self.checksum_at(line.record.offset) else {
            return Presence::Absent;
        };

        self.compared.clear();
        line.write(&mut self.compared);
        let mut checksum = Crc::new();
        checksum.update(&self.compared);
        if checksum.sum() == expected {
            Presence::Present
        } else {
            Presence::Different
        }
    }

    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.lines.capacity() * size_of::<(Offset, u32)>() + self.compared.capacity()
    }

    fn checksum_at(&self, wanted: Offset) -> Option<u32> {
        let index = self.lines.binary_search_by_key(&wanted, |(offset, _)| *offset).ok()?;
        Some(self.lines[index].1)
    }
}

/// Keeps only the head, because a line can be large. Returns the checksum, or `None` if the line has no end.
fn read_line(text: &mut impl BufRead, head: &mut Vec<u8>) -> Option<u32> {
    let mut checksum = Crc::new();
    head.clear();

    loop {
        let buffered = text.fill_buf().ok().filter(|buffered| !buffered.is_empty())?;
        let line_break = memchr::memchr(b'\n', buffered);
        let piece = line_break.map_or(buffered, |at| &buffered[..=at]);
        checksum.update(piece);
        head.extend_from_slice(&piece[..piece.len().min(HEAD_BYTES_MAX - head.len())]);

        let piece_bytes = piece.len();
        text.consume(piece_bytes);
        if line_break.is_some() {
            return Some(checksum.sum());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::line::tests::{line_of, record};
    use super::*;

    fn file_of(records: &[(i64, &[u8])]) -> Vec<u8> {
        let mut file = NewFile::default();
        for (offset, value) in records {
            file.add(&line_of(&record(*offset, value)));
        }
        file.finish()
    }

    #[test]
    fn an_existing_file_tells_which_records_it_has() {
        let long = vec![b'x'; 3 * CHUNK_BYTES];
        let mut file = ExistingFile::read(&file_of(&[(3, b"a"), (5, &long), (6, b"c")])).unwrap();
        assert_eq!(file.end(), Offset::new(7));
        assert_eq!(file.count_in(Offset::new(4)..Offset::new(9)), 2);

        for (offset, value, expected) in [
            (3, &b"a"[..], Presence::Present),
            (4, b"a", Presence::Absent),
            (5, &long, Presence::Present),
            (5, &long[1..], Presence::Different),
            (6, b"c", Presence::Present),
        ] {
            assert_eq!(file.compare(&line_of(&record(offset, value))), expected);
        }
    }

    #[test]
    fn a_file_that_is_cut_off_or_foreign_is_refused() {
        let whole = file_of(&[(1, b"a"), (2, b"b")]);
        for size in 0..whole.len() {
            assert!(ExistingFile::read(&whole[..size]).is_none(), "{size}");
        }

        let mut foreign = NewFile::default();
        foreign.chunk.extend_from_slice(b"{\"id\":1}\n");
        for content in [
            foreign.finish(),
            file_of(&[]),
            file_of(&[(2, b"a"), (2, b"b")]),
            file_of(&[(i64::MAX, b"")]),
        ] {
            assert!(ExistingFile::read(&content).is_none());
        }
    }
}
