//! Finds the separator and the header in the first rows of a table.
//!
//! ```text
//!   Sales in March;;        a title: it fills few cells, or an empty row follows it
//!   ;;
//!   day;shop;total          the header: the first row that is as full as the data, and has only names
//!   01.03.2024;Rome;19,99
//! ```

use std::collections::BTreeMap;
use std::io::Cursor;

use bytes::Bytes;

use super::cell::{Decimal, Number, is_missing};
use super::rows::Rows;
use crate::error::Error;
use crate::time::is_date;

const SEPARATORS: [u8; 4] = [b'|', b',', b';', b'\t'];
const SAMPLE_ROWS_MAX: usize = 500;
const DETAIL_ROWS_MAX: usize = 30;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Header {
    /// The columns are named `column1`, `column2` and so on.
    Absent,
    AtLine(u64),
}

/// The first rows, as one separator splits them.
pub(super) struct Layout {
    pub(super) separator: u8,
    rows: Vec<SampledRow>,
    /// The most frequent number of cells.
    pub(super) width: usize,
    rows_of_width: usize,
}

struct SampledRow {
    line: u64,
    cells: Vec<Content>,
    filled: usize,
    /// It begins with `#`.
    is_comment: bool,
    /// Its first cell ends in a colon, as in `Exported:`.
    is_labelled: bool,
    empty_rows_above: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Empty,
    Missing,
    Text,
    /// Tables of statistics have a column for each.
    Year,
    Number,
    Date,
}

impl Header {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text {
            "none" | "false" => Some(Header::Absent),
            "true" => Some(Header::AtLine(1)),
            _ => text.parse().ok().filter(|line| *line > 0).map(Header::AtLine),
        }
    }
}

impl Layout {
    /// Chooses the separator that gives the most rows of one width. `usual` is for a table with one column.
    pub(super) fn find(head: &Bytes, first_line: u64, usual: u8) -> Self {
        let present = SEPARATORS.into_iter().filter(|separator| head.contains(separator));
        let tables = present
            .map(|separator| Layout::with(head, first_line, separator))
            .filter(|layout| layout.width > 1);

        // In a tie, the commas are more likely to be inside the cells than the semicolons or tabs.
        let best = tables.max_by_key(|layout| {
            (
                layout.evidence(),
                matches!(layout.separator, b';' | b'\t'),
                layout.width,
            )
        });
        best.unwrap_or_else(|| Layout::with(head, first_line, usual))
    }

    pub(super) fn with(head: &Bytes, first_line: u64, separator: u8) -> Self {
        let mut reader = Rows::new(Box::new(Cursor::new(head.clone())), separator);
        let mut rows = Vec::new();
        let mut widths = BTreeMap::<usize, usize>::new();

        // The head can end inside a quoted cell. Real errors appear when the whole table is read.
        let is_open = reader.skip_to_line(first_line).is_ok();
        while is_open && rows.len() < SAMPLE_ROWS_MAX && reader.advance().unwrap_or(false) {
            let row = SampledRow::of(&reader);
            let is_remark = row.is_comment && reader.raw_cells().next().is_some_and(|cell| cell.starts_with(b"# "));
            if !reader.has_quoting_flaw() && !is_remark {
                *widths.entry(row.cells.len()).or_default() += 1;
            }
            rows.push(row);
        }

        let most_frequent = widths.into_iter().max_by_key(|(width, count)| (*count, *width));
        let (width, rows_of_width) = most_frequent.unwrap_or((1, 0));
        Layout {
            separator,
            rows,
            width,
            rows_of_width,
        }
    }

    /// A separator that splits every row, the header too, is better than one that is only regular in the data.
    fn evidence(&self) -> (bool, usize) {
        (self.rows.iter().all(|row| row.cells.len() > 1), self.rows_of_width)
    }

    pub(super) fn is_regular_table(&self) -> bool {
        let has_names = self.rows.first().is_some_and(SampledRow::has_only_names);
        has_names && self.width > 1 && self.rows_of_width > 1 && self.rows_of_width + 1 >= self.rows.len()
    }

    pub(super) fn first_line(&self) -> Option<u64> {
        self.rows.first().map(|row| row.line)
    }

    /// The line of the header, or `None` if no row could be read.
    pub(super) fn header_line(&self) -> Result<Option<u64>, Error> {
        let index = self.header_below_titles().unwrap_or(0);
        let Some(header) = self.rows.get(index) else {
            return Ok(None);
        };

        if header.is_data_like(&self.rows[index + 1..]) {
            return Err(Error::NoHeader(header.line));
        }
        Ok(Some(header.line))
    }

    fn header_below_titles(&self) -> Option<usize> {
        let regular = self.rows.iter().filter(|row| row.cells.len() == self.width);
        let filled_max = regular.map(|row| row.filled).max()?;

        let index = (0..self.rows.len()).find(|index| {
            let row = &self.rows[*index];
            // R and pandas give their column of row numbers no name.
            let names = row.filled + usize::from(row.cells[0] == Content::Empty);
            // A header can begin with `#` too. Then data follows it.
            let has_data_below =
                self.rows.get(index + 1).is_some_and(|next| !next.is_comment) && !self.is_header_by_types(index + 1);
            let is_remark = row.is_comment && !(row.cells.len() == self.width && has_data_below);
            names >= filled_max && !is_remark
        })?;

        let header = &self.rows[index];
        let is_typed = self.is_header_by_types(index);
        let is_title = |row: &SampledRow| {
            let is_apart = row.empty_rows_above < header.empty_rows_above;
            row.is_comment || row.is_labelled || is_apart || is_typed || (row.filled == 1 && header.filled > 2)
        };
        // Lines such as `Account,4711` look like a table too, but are clearly narrower than the real one or apart from it.
        let begins_table = |(at, row): (usize, &SampledRow)| {
            let is_distinct = row.empty_rows_above < header.empty_rows_above || header.filled > 3;
            let is_detail = row.filled <= 2 && is_distinct && index <= DETAIL_ROWS_MAX;
            row.filled > 1 && !row.is_comment && !row.is_labelled && !is_detail && self.is_header_by_types(at)
        };
        if self.rows[..index].iter().enumerate().any(begins_table) {
            return None;
        }

        let has_rows = index + 1 < self.rows.len();
        (has_rows && header.has_only_names() && self.rows[..index].iter().all(is_title)).then_some(index)
    }

    /// Whether the row has only names, and the next has a number or a date under one.
    fn is_header_by_types(&self, index: usize) -> bool {
        matches!(self.rows.get(index..), Some([row, next, ..]) if row.has_only_names() && row.names_a_value_of(next))
    }
}

impl SampledRow {
    fn of(reader: &Rows) -> Self {
        let cells: Vec<Content> = reader
            .raw_cells()
            .map(|cell| Content::of(&String::from_utf8_lossy(cell)))
            .collect();
        let first = reader.raw_cells().next().unwrap_or_default();

        SampledRow {
            line: reader.line_number,
            filled: cells.iter().filter(|cell| **cell != Content::Empty).count(),
            cells,
            is_comment: first.starts_with(b"#"),
            is_labelled: first.ends_with(b":"),
            empty_rows_above: reader.empty_rows,
        }
    }

    fn has_only_names(&self) -> bool {
        !self
            .cells
            .iter()
            .any(|cell| matches!(cell, Content::Number | Content::Date))
    }

    fn names_a_value_of(&self, row: &SampledRow) -> bool {
        let mut columns = self.cells.iter().zip(&row.cells);
        columns.any(|column| matches!(column, (Content::Text, Content::Year | Content::Number | Content::Date)))
    }

    /// Whether it has a number or a date where the rows below have one, and no name above any.
    fn is_data_like(&self, below: &[SampledRow]) -> bool {
        let Some(next) = below.first() else {
            return false;
        };
        let years = self.cells.iter().filter(|cell| **cell == Content::Year).count();
        let is_alike = |column: (&Content, &Content)| match column {
            (Content::Year, Content::Number) => years == 1,
            (Content::Year | Content::Number, Content::Year | Content::Number) | (Content::Date, Content::Date) => true,
            _ => false,
        };
        self.cells.iter().zip(&next.cells).any(is_alike) && !self.names_a_value_of(next)
    }
}

impl Content {
    fn of(cell: &str) -> Self {
        let is_number = |decimal| Number::parse(cell, decimal).is_some();
        match cell {
            "" => Content::Empty,
            _ if is_missing(cell) => Content::Missing,
            _ if matches!(cell.parse(), Ok(1700..=2100)) => Content::Year,
            _ if is_number(Decimal::Point) || is_number(Decimal::Comma) => Content::Number,
            _ if is_date(cell) => Content::Date,
            _ => Content::Text,
        }
    }
}

/// The separator of a first line such as `sep=;`, which is meant for Excel.
pub(super) fn announced_separator(head: &[u8]) -> Option<u8> {
    let rest = head.strip_prefix(b"\"").unwrap_or(head).strip_prefix(b"sep=")?;
    rest.first().copied().filter(|separator| SEPARATORS.contains(separator))
}
