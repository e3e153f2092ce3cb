//! Counts the records of an export as it arrives. A node writes each on one line, apart from line breaks in quoted CSV cells.

use super::FileFormat;

pub(super) struct RecordCount {
    format: FileFormat,
    lines: usize,
    is_in_cell: bool,
}

impl RecordCount {
    pub(super) fn new(format: FileFormat) -> Self {
        RecordCount {
            format,
            lines: 0,
            is_in_cell: false,
        }
    }

    pub(super) fn add(&mut self, piece: &[u8]) {
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', piece).chain([piece.len()]) {
            if self.format == FileFormat::Csv {
                self.is_in_cell ^= memchr::memchr_iter(b'"', &piece[start..end]).count() % 2 == 1;
            }
            self.lines += usize::from(end < piece.len() && !self.is_in_cell);
            start = end;
        }
    }

    pub(super) fn records(&self) -> usize {
        let other_lines = match self.format {
            FileFormat::Ndjson => 0,
            FileFormat::Csv => 1,
            FileFormat::Json => 2,
        };
        self.lines.saturating_sub(other_lines)
    }
}
