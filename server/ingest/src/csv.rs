//! Turns each row of a table into a JSON object. A type belongs to a column, never to a cell.

mod cell;
mod layout;
mod rows;
mod survey;
mod tally;
mod totals;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use schemas::Outline;

use crate::error::{Error, Flaw, quoted};
use crate::field::Field;
use crate::options::Options;
use crate::source::Input;
use crate::{json, spreadsheet};
pub use cell::Decimal;
use cell::Number;
pub(crate) use layout::Header;
use rows::Rows;
pub(crate) use survey::{Hints, looks_like_table, survey};

const LISTED_COLUMNS_MAX: usize = 30;

/// How a table is written.
#[derive(Clone, Debug)]
pub struct Table {
    pub separator: u8,
    pub decimal: Decimal,
    pub empty_rows: u64,
    /// The line of the header, or of the first row if there is none.
    first_line: u64,
    has_header: bool,
    /// Whether texts can have the apostrophes of an export.
    has_marks: bool,
    /// The last row, if it has the sums of the others.
    total_line: Option<u64>,
    /// One for each cell of a row, and empty if that has no name.
    header_cells: Vec<String>,
    columns: Vec<Column>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ColumnType {
    Text,
    Number,
    Boolean,
    /// Each cell is JSON. This is never guessed.
    Json,
}

#[derive(Clone, Debug)]
struct Column {
    /// Of its cell in a row.
    index: usize,
    name: String,
    /// The name in JSON, with its colon.
    prefix: Vec<u8>,
    /// `None` as long as no value shows it. It then counts as text.
    kind: Option<ColumnType>,
    /// The JSON of an empty cell. `None` leaves the field out, so that it gets the default of its schema.
    empty: Option<&'static str>,
    /// The signs that its amounts lose when they become numbers.
    currencies: BTreeSet<char>,
}

/// Reads the rows of a table whose types are known.
pub(crate) struct TableReader {
    table: Table,
    rows: Rows,
    key_column: Option<usize>,
    time_column: Option<usize>,
    /// Set if `time_column` has only the date.
    time_of_day_column: Option<usize>,
}

/// Where the key and the time are in the JSON of a row. A range is empty if its field was left out.
#[derive(Default)]
pub(crate) struct Spans {
    pub(crate) key: Option<Range<usize>>,
    pub(crate) time: Option<Range<usize>>,
    pub(crate) time_of_day: Option<Range<usize>>,
}

impl Table {
    #[must_use]
    pub fn header_line(&self) -> Option<u64> {
        self.has_header.then_some(self.first_line)
    }

    pub fn columns(&self) -> impl Iterator<Item = (&str, ColumnType)> {
        self.columns
            .iter()
            .map(|column| (column.name.as_str(), column.kind.unwrap_or(ColumnType::Text)))
    }

    /// Gives the columns of one name the same type in all tables. Returns those that have become text because the tables differ.
    pub(crate) fn unify(tables: &mut [&mut Table]) -> Vec<String> {
        let mut kinds = BTreeMap::<String, ColumnType>::new();
        let mut differing = Vec::new();
        for column in tables.iter().flat_map(|table| &table.columns) {
            let Some(kind) = column.kind else { continue };
            let shared = kinds.entry(column.name.clone()).or_insert(kind);
            if *shared != kind {
                *shared = ColumnType::Text;
                differing.push(column.name.clone());
            }
        }

        for column in tables.iter_mut().flat_map(|table| &mut table.columns) {
            column.kind = kinds.get(&column.name).copied();
        }
        differing.sort();
        differing.dedup();
        differing
    }

    /// Without their signs, `$5` and `¥500` would look like amounts of one currency.
    pub(crate) fn check_currencies(tables: &[&mut Table]) -> Result<(), Error> {
        let mut first_signs = BTreeMap::<&str, char>::new();
        for column in tables.iter().flat_map(|table| &table.columns) {
            for &other in &column.currencies {
                let first = *first_signs.entry(&column.name).or_insert(other);
                if first != other {
                    let column = quoted(&column.name);
                    return Err(Error::MixedCurrencies { column, first, other });
                }
            }
        }
        Ok(())
    }

    pub(crate) fn unknown_column(&self, parameter: &'static str, name: &str) -> Error {
        let mut names: Vec<String> = self
            .columns
            .iter()
            .take(LISTED_COLUMNS_MAX)
            .map(|column| quoted(&column.name))
            .collect();
        if self.columns.len() > LISTED_COLUMNS_MAX {
            names.push("and more".to_owned());
        }
        Error::parameter(
            parameter,
            format!("names {}, but the columns are {}", quoted(name), names.join(", ")),
        )
    }

    /// The rows below the header.
    fn rows(&self, input: Input) -> Result<Rows, Error> {
        let mut rows = Rows::new(input, self.separator);
        rows.skip_to_line(self.first_line)?;
        if self.has_header {
            rows.advance()?;
        }
        Ok(rows)
    }

    fn index_of(&self, field: &Field) -> Result<usize, Error> {
        let column = field
            .column_names()
            .find_map(|name| self.columns.iter().find(|column| column.name == name));
        column
            .map(|column| column.index)
            .ok_or_else(|| self.unknown_column(field.parameter(), field.name()))
    }

    /// The column of the time, or that of the date and that of the time of day.
    fn indexes_of_time(&self, field: Option<&Field>) -> Result<[Option<usize>; 2], Error> {
        let Some(field) = field else { return Ok([None; 2]) };
        match (self.index_of(field), field.halves()) {
            (Err(_), Some([date, time])) => Ok([Some(self.index_of(&date)?), Some(self.index_of(&time)?)]),
            (found, _) => Ok([Some(found?), None]),
        }
    }

    /// Concatenated files repeat their header. With one column, such a row is as likely a value.
    fn is_header_again(&self, rows: &Rows) -> bool {
        self.header_cells.len() > 1 && rows.raw_cells().eq(self.header_cells.iter().map(String::as_bytes))
    }
}

impl ColumnType {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let all = [
            ColumnType::Text,
            ColumnType::Number,
            ColumnType::Boolean,
            ColumnType::Json,
        ];
        all.into_iter().find(|kind| kind.name() == name)
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            ColumnType::Text => "text",
            ColumnType::Number => "number",
            ColumnType::Boolean => "boolean",
            ColumnType::Json => "json",
        }
    }

    /// `None` for a field that takes several types.
    fn of_schema(field: &Outline) -> Option<Self> {
        let is_collection = ["array", "map", "repeated"]
            .iter()
            .any(|word| field.type_name.starts_with(word));
        match field.kind {
            "string" | "enum" => Some(ColumnType::Text),
            "integer" | "number" => Some(ColumnType::Number),
            "boolean" => Some(ColumnType::Boolean),
            kind => (kind == "object" || is_collection).then_some(ColumnType::Json),
        }
    }
}

impl Column {
    fn new(index: usize, name: String, options: &Options) -> Self {
        let field = options
            .schema
            .iter()
            .flat_map(|schema| &schema.fields)
            .find(|field| field.name == name);
        let kind = options
            .types
            .get(&name)
            .copied()
            .or(field.and_then(ColumnType::of_schema));
        let empty = match field.filter(|field| !field.is_nullable) {
            Some(field) if !field.is_required => None,
            Some(field) if field.kind == "string" => Some("\"\""),
            _ => Some("null"),
        };

        let mut prefix = Vec::new();
        json::write_string(&name, &mut prefix);
        prefix.push(b':');
        Column {
            index,
            name,
            prefix,
            kind,
            empty,
            currencies: BTreeSet::new(),
        }
    }

    /// Writes nothing if the field is to be left out.
    #[inline]
    fn write(&self, cell: &str, table: &Table, out: &mut Vec<u8>) -> Result<(), Flaw> {
        let original = if table.has_marks {
            spreadsheet::unmarked(cell)
        } else {
            None
        };
        let cell = original.as_deref().unwrap_or(cell);

        match self.kind.unwrap_or(ColumnType::Text) {
            ColumnType::Number if cell::is_plain_integer(cell) => out.extend_from_slice(cell.as_bytes()),
            ColumnType::Text if !cell.is_empty() => json::write_string(cell, out),
            kind => self.convert(cell.trim_ascii(), kind, table.decimal, out)?,
        }
        Ok(())
    }

    fn convert(&self, cell: &str, kind: ColumnType, decimal: Decimal, out: &mut Vec<u8>) -> Result<(), Flaw> {
        let wrong_type = || Flaw::WrongType {
            cell: quoted(cell),
            column: quoted(&self.name),
            wanted: kind.name(),
        };

        match kind {
            _ if cell::is_missing(cell) => out.extend_from_slice(self.empty.unwrap_or_default().as_bytes()),
            ColumnType::Text => json::write_string(cell, out),
            ColumnType::Number => match Number::parse(cell, decimal) {
                Some(number) => number.write_json(out),
                None => Number::parse(&cell::plain_amount(cell), decimal)
                    .ok_or_else(wrong_type)?
                    .write_json(out),
            },
            ColumnType::Boolean => {
                // A column of digits is never guessed to be booleans, but `types` or a schema can say so.
                let word = match cell {
                    "1" => "true",
                    "0" => "false",
                    _ => cell::boolean(cell).ok_or_else(wrong_type)?,
                };
                out.extend_from_slice(word.as_bytes());
            }
            ColumnType::Json => {
                json::validate(cell).map_err(|_| wrong_type())?;
                let mut value = cell.as_bytes().to_vec();
                json::compact(&mut value)?;
                out.append(&mut value);
            }
        }
        Ok(())
    }
}

impl TableReader {
    pub(crate) fn open(input: Input, table: &Table, options: &Options) -> Result<Self, Error> {
        let [time_column, time_of_day_column] = table.indexes_of_time(options.time.as_ref())?;
        Ok(TableReader {
            table: table.clone(),
            rows: table.rows(input)?,
            key_column: options.key.as_ref().map(|field| table.index_of(field)).transpose()?,
            time_column,
            time_of_day_column,
        })
    }

    /// Moves to the next row, and returns its line.
    pub(crate) fn advance(&mut self) -> Result<Option<u64>, Error> {
        while self.rows.advance()? {
            if !self.table.is_header_again(&self.rows) && Some(self.rows.line_number) != self.table.total_line {
                return Ok(Some(self.rows.line_number));
            }
        }
        Ok(None)
    }

    /// Replaces `out` by the JSON of the current row.
    pub(crate) fn write_row(&mut self, out: &mut Vec<u8>) -> Result<Spans, Flaw> {
        out.clear();
        let row = self.rows.row()?.within(self.table.header_cells.len())?;
        let mut spans = Spans::default();

        out.push(b'{');
        for column in &self.table.columns {
            out.extend_from_slice(&column.prefix);
            let start = out.len();
            column.write(row.cell(column.index), &self.table, out)?;

            let mut written = start..out.len();
            if written.is_empty() {
                out.truncate(start - column.prefix.len());
                written = 0..0;
            } else {
                out.push(b',');
            }

            if self.key_column == Some(column.index) {
                spans.key = Some(written.clone());
            }
            if self.time_column == Some(column.index) {
                spans.time = Some(written.clone());
            }
            if self.time_of_day_column == Some(column.index) {
                spans.time_of_day = Some(written);
            }
        }
        out.pop_if(|byte| *byte == b',');
        out.push(b'}');
        Ok(spans)
    }
}
