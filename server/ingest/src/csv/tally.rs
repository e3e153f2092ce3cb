//! Counts what the cells of a column can be, and decides the types and the decimal mark from that.

use std::collections::BTreeSet;

use super::ColumnType;
use super::cell::{Decimal, Number, boolean, currency, is_missing, is_number, is_plain_integer, plain_amount};
use crate::error::{Error, quoted};

/// After this many more texts than numbers, the rest of a column can change neither its type nor a warning.
const TEXT_LEAD_MAX: u64 = 1000;

#[derive(Clone, Default)]
pub(super) struct Tally {
    pub(super) is_used: bool,
    /// Whether `types` or a schema makes it a column of numbers, which can then have currency signs.
    takes_amounts: bool,
    pub(super) currencies: BTreeSet<char>,
    /// The cells that are neither empty nor missing.
    values: u64,
    booleans: u64,
    with_point: Reading,
    with_comma: Reading,
}

/// The column with one of the decimal marks.
#[derive(Clone, Default)]
struct Reading {
    texts: u64,
    first_text: Option<Example>,
    /// A number with this mark that is also valid, but a thousand times as large, with the other.
    first_open: Option<Example>,
}

#[derive(Clone)]
struct Example {
    line: u64,
    /// In quotes.
    cell: String,
    is_amount: bool,
    is_percentage: bool,
}

/// The decimal mark of a table.
#[derive(Clone, Copy)]
pub(super) struct Choice {
    pub(super) decimal: Decimal,
    /// False if no number shows it. Thousands separators are then not trusted.
    pub(super) is_certain: bool,
}

impl Tally {
    pub(super) fn new(given_type: Option<ColumnType>) -> Self {
        Tally {
            takes_amounts: given_type == Some(ColumnType::Number),
            ..Tally::default()
        }
    }

    #[inline]
    pub(super) fn add(&mut self, cell: &str, line: u64) {
        self.is_used |= !cell.is_empty();
        if self.takes_amounts {
            self.currencies.extend(currency(cell));
        }

        let texts = self.with_point.texts.min(self.with_comma.texts) - self.booleans;
        if 2 * texts > self.values + TEXT_LEAD_MAX {
            return;
        }

        if is_plain_integer(cell) {
            self.values += 1;
        } else if self.takes_amounts {
            self.add_other(&plain_amount(cell), line);
        } else {
            self.add_other(cell.trim_ascii(), line);
        }
    }

    fn add_other(&mut self, cell: &str, line: u64) {
        if is_missing(cell) {
            return;
        }
        self.values += 1;
        self.booleans += u64::from(boolean(cell).is_some());

        let example = || Example {
            line,
            cell: quoted(cell),
            is_amount: is_number(&plain_amount(cell)),
            is_percentage: cell.strip_suffix('%').is_some_and(|rest| is_number(rest.trim_end())),
        };
        let fits_point = Number::guess(cell, Decimal::Point).is_some();
        let fits_comma = Number::guess(cell, Decimal::Comma).is_some();

        for (reading, fits, mark) in [
            (&mut self.with_point, fits_point, '.'),
            (&mut self.with_comma, fits_comma, ','),
        ] {
            if !fits {
                reading.texts += 1;
                reading.first_text.get_or_insert_with(example);
            } else if fits_point && fits_comma && cell.contains(mark) {
                reading.first_open.get_or_insert_with(example);
            }
        }
    }

    /// `None` if the column has no values.
    pub(super) fn column_type(&self, choice: Choice) -> Option<ColumnType> {
        match self.values {
            0 => None,
            all if self.booleans == all => Some(ColumnType::Boolean),
            _ if self.spoiler(choice).is_none() => Some(ColumnType::Number),
            _ => Some(ColumnType::Text),
        }
    }

    /// Says why a column is text although most of its cells are numbers.
    pub(super) fn warning(&self, name: &str, choice: Choice) -> Option<String> {
        let Example {
            line,
            cell,
            is_amount,
            is_percentage,
        } = self.spoiler(choice)?;
        let other = choice.decimal.other();

        let advice = if self.reading(other).texts == 0 {
            "if it is a number, name the decimal mark with `decimal`"
        } else if self.is_mostly_numbers(choice.decimal) {
            "`types` sets the type of a column"
        } else if *is_amount {
            "for sums, `types=COLUMN:number` reads its amounts without the currency"
        } else if *is_percentage {
            "for sums, save its numbers without percent signs"
        } else {
            return None;
        };
        Some(format!(
            "column {} is text because of {cell} in line {line}; {advice}",
            quoted(name)
        ))
    }

    /// The first cell that keeps the column from being numbers.
    fn spoiler(&self, choice: Choice) -> Option<&Example> {
        let grouped = self.reading(choice.decimal.other()).first_open.as_ref();
        self.reading(choice.decimal)
            .first_text
            .as_ref()
            .or(grouped.filter(|_| !choice.is_certain))
    }

    /// Refuses a column that must be numbers, if it is not known which.
    pub(super) fn check_numbers(&self, choice: Choice) -> Result<(), Error> {
        match &self.reading(choice.decimal.other()).first_open {
            Some(example) if !choice.is_certain => Err(example.refusal()),
            _ => Ok(()),
        }
    }

    fn is_mostly_numbers(&self, decimal: Decimal) -> bool {
        2 * self.reading(decimal).texts <= self.values
    }

    fn reading(&self, decimal: Decimal) -> &Reading {
        match decimal {
            Decimal::Point => &self.with_point,
            Decimal::Comma => &self.with_comma,
        }
    }
}

impl Example {
    fn refusal(&self) -> Error {
        Error::OpenDecimal {
            line: self.line,
            cell: self.cell.clone(),
        }
    }
}

/// Spreadsheets separate cells with semicolons where the comma is the decimal mark. Elsewhere, `1,2` is as likely a list.
pub(super) fn choose_decimal(columns: &[&Tally], separator: u8) -> Result<Choice, Error> {
    let numeric = |decimal| columns.iter().filter(move |column| column.is_mostly_numbers(decimal));
    let is_shown = |decimal: Decimal| {
        numeric(decimal).any(|column| column.reading(decimal).texts < column.reading(decimal.other()).texts)
    };
    let open = |decimal: Decimal| {
        let mut fitting = numeric(decimal).filter(|column| column.with_point.texts == column.with_comma.texts);
        fitting.find_map(|column| column.reading(decimal).first_open.as_ref())
    };
    let shows_point = is_shown(Decimal::Point);
    let shows_comma = is_shown(Decimal::Comma);

    let is_point_in_doubt = if separator == b';' {
        shows_point == shows_comma
    } else {
        shows_comma && !shows_point
    };
    if is_point_in_doubt && let Some(example) = open(Decimal::Point) {
        return Err(example.refusal());
    }

    // The points may be those of outline numbers, such as 1.1 and 1.2.
    if separator == b';'
        && shows_point
        && !shows_comma
        && let Some(example) = open(Decimal::Comma)
    {
        return Err(example.refusal());
    }

    let has_comma = shows_comma || open(Decimal::Comma).is_some();
    if separator == b';' && has_comma {
        return Ok(Choice {
            decimal: Decimal::Comma,
            is_certain: true,
        });
    }
    Ok(Choice {
        decimal: Decimal::Point,
        is_certain: shows_point && !shows_comma,
    })
}
