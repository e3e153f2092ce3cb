//! Splits a table into rows and cells. Spaces around a cell are dropped, unless they are inside its quotes.
//!
//! `csv_core` accepts any input. A quote that is never closed would silently swallow the rows after it, so each quoted cell is checked.

use std::ops::Range;

use csv_core::{ReadFieldResult, ReaderBuilder};
use memchr::{memchr, memchr_iter};

use crate::error::{Error, Flaw};
use crate::json::utf8;
use crate::limits::{COLUMNS_MAX, ITEM_BYTES_MAX};
use crate::lines::{BYTE_ORDER_MARK, Lines};
use crate::source::Input;

pub(super) struct Rows {
    lines: Lines,
    separator: u8,
    /// Built at the first quote, because its tables take longer than a small request.
    parser: Option<Box<csv_core::Reader>>,
    line: Vec<u8>,
    /// The cells of the current row are parts of this text.
    text: Vec<u8>,
    cells: Vec<Range<usize>>,
    flaw: Option<Flaw>,
    /// The line in which the current row begins.
    pub(super) line_number: u64,
    pub(super) empty_rows: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Row<'a> {
    text: &'a str,
    cells: &'a [Range<usize>],
}

impl Rows {
    pub(super) fn new(input: Input, separator: u8) -> Self {
        Rows {
            lines: Lines::new(input),
            separator,
            parser: None,
            line: Vec::new(),
            text: Vec::new(),
            cells: Vec::new(),
            flaw: None,
            line_number: 0,
            empty_rows: 0,
        }
    }

    /// The lines before it need not be CSV.
    pub(super) fn skip_to_line(&mut self, number: u64) -> Result<(), Error> {
        while self.lines.number + 1 < number && self.lines.read(&mut self.line)?.is_some() {}
        Ok(())
    }

    /// Moves to the next row that is not empty. Returns false after the last.
    pub(super) fn advance(&mut self) -> Result<bool, Error> {
        while let Some(ending) = self.lines.read(&mut self.line)? {
            self.line_number = self.lines.number;
            self.cells.clear();
            self.flaw = None;
            if self.line.starts_with(BYTE_ORDER_MARK) {
                self.line.drain(..BYTE_ORDER_MARK.len());
            }

            // A table that was copied from Markdown has a fence around it.
            if matches!(self.line.trim_ascii_end(), b"```" | b"```csv" | b"```tsv") {
                continue;
            }

            if memchr(b'"', &self.line).is_some() {
                self.line.extend_from_slice(ending);
                self.split_with_quotes()?;
            } else {
                std::mem::swap(&mut self.line, &mut self.text);
                self.split_plain();
            }

            if self.cells.len() > COLUMNS_MAX {
                return Err(Flaw::TooManyCells.at_line(self.line_number).into());
            }
            if self.flaw.is_some() || self.cells.iter().any(|cell| !cell.is_empty()) {
                return Ok(true);
            }
            self.empty_rows += 1;
        }
        Ok(false)
    }

    /// Call it once for each row.
    pub(super) fn row(&mut self) -> Result<Row<'_>, Flaw> {
        match self.flaw.take() {
            Some(flaw) => Err(flaw),
            None => Ok(Row {
                text: utf8(&self.text)?,
                cells: &self.cells,
            }),
        }
    }

    /// The cells of the current row, also if it has a flaw.
    pub(super) fn raw_cells(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.cells.iter().map(|cell| &self.text[cell.clone()])
    }

    pub(super) fn has_quoting_flaw(&self) -> bool {
        self.flaw.is_some()
    }

    fn split_plain(&mut self) {
        let mut start = 0;
        for cell in self.text.split(|byte| *byte == self.separator).take(COLUMNS_MAX + 1) {
            let unindented = cell.trim_ascii_start();
            let first = start + cell.len() - unindented.len();
            self.cells.push(first..first + unindented.trim_ascii_end().len());
            start += cell.len() + 1;
        }
    }

    /// The line has its ending, so every cell is followed by a byte that ends it.
    fn split_with_quotes(&mut self) -> Result<(), Error> {
        let separator = self.separator;
        let mut at = 0;
        self.text.clear();

        while self.cells.len() <= COLUMNS_MAX {
            let start = self.text.len();
            at += self.line[at..]
                .iter()
                .take_while(|byte| **byte == b' ' && separator != b' ')
                .count();
            at = if self.line[at] == b'"' {
                self.read_quoted(at)?
            } else {
                self.read_unquoted(at)
            };
            self.cells.push(start..self.text.len());

            // Without it, the halves of a damaged character in two cells would be valid together.
            self.text.push(b' ');
            if self.line[at] != separator {
                break;
            }
            at += 1;
        }
        Ok(())
    }

    /// Adds the cell at `start` to the text. Returns the position of the byte that ends it.
    fn read_unquoted(&mut self, start: usize) -> usize {
        let rest = &self.line[start..];
        let length = rest
            .iter()
            .take_while(|byte| ![self.separator, b'\r', b'\n'].contains(byte))
            .count();
        self.text.extend_from_slice(rest[..length].trim_ascii());
        start + length
    }

    /// Like `read_unquoted`. The result can be in a later line.
    fn read_quoted(&mut self, start: usize) -> Result<usize, Error> {
        let first_line = self.lines.number;
        let text_start = self.text.len();
        let (end, quotes) = self.unquote(start)?;

        // The parser keeps whatever follows the closing quote.
        let written = self.line[..end].trim_ascii_end();
        let kept_quotes = memchr_iter(b'"', &self.text[text_start..]).count();
        if written.ends_with(b"\"") && quotes == 2 * kept_quotes + 2 {
            self.text.truncate(self.text.len() - (end - written.len()));
            return Ok(end);
        }

        if self.lines.number > first_line {
            return Err(Flaw::UnclosedQuote.at_line(first_line).into());
        }
        // Many programs that write tabs have no quoting.
        if self.separator == b'\t' {
            self.text.truncate(text_start);
            return Ok(self.read_unquoted(start));
        }
        self.flaw = Some(Flaw::TextAfterQuote);
        Ok(end)
    }

    /// Runs the parser over one cell. Returns where it has ended, and how many quotes it has read.
    fn unquote(&mut self, mut at: usize) -> Result<(usize, usize), Error> {
        let first_line = self.lines.number;
        let parser = self
            .parser
            .get_or_insert_with(|| Box::new(ReaderBuilder::new().delimiter(self.separator).build()));
        let mut output = [0; 128];
        let mut quotes = 0;
        parser.reset();

        loop {
            let (result, read, written) = parser.read_field(&self.line[at..], &mut output);
            quotes += self.line[at..at + read].iter().filter(|byte| **byte == b'"').count();
            self.text.extend_from_slice(&output[..written]);
            at += read;

            if matches!(result, ReadFieldResult::Field { .. }) {
                return Ok((at - 1, quotes));
            }
            if at == self.line.len() {
                let ending = self
                    .lines
                    .read(&mut self.line)?
                    .filter(|_| self.text.len() <= ITEM_BYTES_MAX);
                self.line
                    .extend_from_slice(ending.ok_or(Flaw::UnclosedQuote.at_line(first_line))?);
                at = 0;
            }
        }
    }
}

impl<'a> Row<'a> {
    pub(super) fn cells(self) -> impl ExactSizeIterator<Item = &'a str> {
        self.cells.iter().map(move |cell| &self.text[cell.clone()])
    }

    /// A short row has empty cells at its end.
    #[inline]
    pub(super) fn cell(self, index: usize) -> &'a str {
        self.cells.get(index).map_or("", |cell| &self.text[cell.clone()])
    }

    /// Empty cells beyond the last column lose nothing.
    pub(super) fn within(self, columns: usize) -> Result<Self, Flaw> {
        if self.cells.iter().skip(columns).any(|cell| !cell.is_empty()) {
            return Err(Flaw::SurplusCells {
                cells: self.cells.len(),
                columns,
            });
        }
        Ok(self)
    }
}
