//! Reads a whole table once, to find its columns and their types.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::layout::{Header, Layout, announced_separator};
use super::rows::Rows;
use super::tally::{Choice, Tally, choose_decimal};
use super::totals::{has_sum, has_total_label};
use super::{Column, ColumnType, Decimal, Table};
use crate::error::{Error, Flaw, quoted};
use crate::options::Options;
use crate::source::Input;
use crate::spreadsheet::unmarked;

/// What is known about a table before it is read.
#[derive(Clone, Copy)]
pub(crate) struct Hints {
    pub(crate) has_tabs: bool,
    pub(crate) has_marks: bool,
}

/// What the rows below the header contain.
#[derive(Default)]
struct Contents {
    tallies: Vec<Tally>,
    rows: u64,
    short_rows: u64,
    first_short_line: Option<u64>,
    first_repeated_header: Option<u64>,
    /// The line of the last row, if only that one is labelled as a sum.
    total_line: Option<u64>,
}

/// `head` is the beginning of what `open` returns.
pub(crate) fn survey(
    open: &dyn Fn() -> Result<Input, Error>,
    head: &Bytes,
    hints: Hints,
    options: &Options,
    warnings: &mut Vec<String>,
) -> Result<Table, Error> {
    // A file that has lost its line ends would get a misleading error about its cells.
    if memchr::memchr2(b'\n', b'\r', head).is_none() && options.header.is_none() {
        return Err(Error::NoRows);
    }

    let (mut table, width) = find_layout(head, hints, options, warnings)?;
    let mut rows = Rows::new(open()?, table.separator);
    rows.skip_to_line(table.first_line)?;

    table.header_cells = if table.has_header {
        read_header(&mut rows)?
    } else {
        vec![String::new(); width]
    };
    table.columns = name_columns(&table, options).map_err(|flaw| flaw.at_line(rows.line_number))?;

    let mut contents = Contents::read(&mut rows, &table)?;
    if contents.rows == 0 {
        return Err(Error::NoRows);
    }
    if let Some(line) = contents.total_line
        && has_sum(table.rows(open()?)?, table.header_cells.len(), line)?
    {
        warnings.push(format!(
            "line {line} has the totals of the rows above it, and is left out"
        ));
        table.total_line = Some(line);
        contents = Contents::read(&mut table.rows(open()?)?, &table)?;
    }

    table.empty_rows = rows.empty_rows;
    contents.add_warnings(warnings);

    // A separator at the end of each line makes a column without a name and without values.
    let is_unnamed = |column: &Column| table.has_header && table.header_cells[column.index].is_empty();
    table
        .columns
        .retain(|column| !is_unnamed(column) || contents.tallies[column.index].is_used);
    for column in table.columns.iter().filter(|column| is_unnamed(column)) {
        warnings.push(format!(
            "column {} has no name in the header, so it is called {}",
            column.index + 1,
            quoted(&column.name)
        ));
    }

    decide_types(&mut table, &contents.tallies, options, warnings)?;
    Ok(table)
}

/// Whether text without a type would be better read as CSV.
pub(crate) fn looks_like_table(head: &Bytes) -> bool {
    head.trim_ascii().contains(&b'\n') && Layout::find(head, 1, b',').is_regular_table()
}

/// Returns a table without columns, and the usual number of cells in a row.
fn find_layout(
    head: &Bytes,
    hints: Hints,
    options: &Options,
    warnings: &mut Vec<String>,
) -> Result<(Table, usize), Error> {
    let announced = announced_separator(head);
    let mut first_line = match options.header {
        Some(Header::AtLine(line)) => line,
        _ => 1 + u64::from(announced.is_some()),
    };

    let declared = (hints.has_tabs && head.contains(&b'\t')).then_some(b'\t');
    let layout = match options.separator.or(announced).or(declared) {
        Some(separator) => Layout::with(head, first_line, separator),
        None => Layout::find(head, first_line, if hints.has_tabs { b'\t' } else { b',' }),
    };

    if options.header.is_none()
        && let Some(line) = layout.header_line()?
    {
        first_line = line;
        if layout.first_line() != Some(line) {
            warnings.push(format!(
                "the header is in line {line}, and the lines above it are left out; `header` names another line"
            ));
        }
    }

    let table = Table {
        separator: layout.separator,
        decimal: Decimal::Point,
        empty_rows: 0,
        first_line,
        total_line: None,
        has_marks: hints.has_marks,
        has_header: options.header != Some(Header::Absent),
        header_cells: Vec::new(),
        columns: Vec::new(),
    };
    Ok((table, layout.width))
}

fn read_header(rows: &mut Rows) -> Result<Vec<String>, Error> {
    if !rows.advance()? {
        return Err(Error::NoRows);
    }

    let line = rows.line_number;
    let row = rows.row().map_err(|flaw| flaw.at_line(line))?;
    Ok(row.cells().map(|cell| cell.trim().to_owned()).collect())
}

fn name_columns(table: &Table, options: &Options) -> Result<Vec<Column>, Flaw> {
    let mut names = BTreeSet::new();
    let mut columns = Vec::new();

    for (index, cell) in table.header_cells.iter().enumerate() {
        let name = if cell.is_empty() {
            format!("column{}", index + 1)
        } else {
            unmarked(cell)
                .filter(|_| table.has_marks)
                .unwrap_or_else(|| cell.clone())
        };
        if !names.insert(name.clone()) {
            return Err(Flaw::RepeatedName(quoted(name)));
        }
        columns.push(Column::new(index, name, options));
    }
    Ok(columns)
}

fn decide_types(
    table: &mut Table,
    tallies: &[Tally],
    options: &Options,
    warnings: &mut Vec<String>,
) -> Result<(), Error> {
    let may_be_numbers = table
        .columns
        .iter()
        .filter(|column| matches!(column.kind, None | Some(ColumnType::Number)));
    let may_be_numbers: Vec<&Tally> = may_be_numbers.map(|column| &tallies[column.index]).collect();

    let choice = match options.decimal {
        Some(decimal) => Choice {
            decimal,
            is_certain: true,
        },
        None => choose_decimal(&may_be_numbers, table.separator)?,
    };
    table.decimal = choice.decimal;

    for column in &mut table.columns {
        let tally = &tallies[column.index];
        column.currencies.clone_from(&tally.currencies);
        match column.kind {
            Some(ColumnType::Number) => tally.check_numbers(choice)?,
            Some(_) => {}
            None => {
                column.kind = tally.column_type(choice);
                warnings.extend(tally.warning(&column.name, choice));
            }
        }
    }
    Ok(())
}

impl Contents {
    fn read(rows: &mut Rows, table: &Table) -> Result<Self, Error> {
        let width = table.header_cells.len();
        let named_width = table
            .header_cells
            .iter()
            .rposition(|name| !name.is_empty())
            .map_or(width, |last| last + 1);
        let mut contents = Contents {
            tallies: table.columns.iter().map(|column| Tally::new(column.kind)).collect(),
            ..Contents::default()
        };
        let mut has_had_total = false;

        while rows.advance()? && Some(rows.line_number) != table.total_line {
            let line = rows.line_number;
            if table.is_header_again(rows) {
                contents.first_repeated_header.get_or_insert(line);
                continue;
            }

            // The reader reports a bad row. Its cells may be in the wrong columns, so they must not decide any type.
            contents.rows += 1;
            let Ok(row) = rows.row().and_then(|row| row.within(width)) else {
                continue;
            };

            if row.cells().len() < named_width {
                contents.short_rows += 1;
                contents.first_short_line.get_or_insert(line);
            }
            for (tally, cell) in contents.tallies.iter_mut().zip(row.cells()) {
                tally.add(cell, line);
            }

            let is_total = has_total_label(row);
            contents.total_line = (is_total && !has_had_total && contents.rows > 2).then_some(line);
            has_had_total |= is_total;
        }
        Ok(contents)
    }

    fn add_warnings(&self, warnings: &mut Vec<String>) {
        if let Some(line) = self.first_short_line {
            let lines = match self.short_rows {
                1 => format!("line {line} has"),
                count => format!("{count} rows, the first in line {line}, have"),
            };
            warnings.push(format!("{lines} too few cells; the missing ones are null"));
        }
        if let Some(line) = self.first_repeated_header {
            warnings.push(format!("line {line} repeats the header; such lines are left out"));
        }
        if let Some(line) = self.total_line {
            warnings.push(format!(
                "line {line} is labelled as a total, but most of its numbers are not the sums of the rows above it, so it becomes a record"
            ));
        }
    }
}
