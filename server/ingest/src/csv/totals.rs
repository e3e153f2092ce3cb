//! Recognises a row of totals at the end of a table. As a record, it would double every sum.

use super::cell::{Decimal, Number, plain_amount};
use super::rows::{Row, Rows};
use crate::error::Error;

const LABELS: [&str; 8] = [
    "total",
    "totals",
    "grand total",
    "sum",
    "summe",
    "gesamt",
    "totale",
    "totaal",
];
/// A spreadsheet adds the numbers before it rounds them.
const RELATIVE_ERROR_MAX: f64 = 1e-4;

/// Only an empty cell can be before the label.
pub(super) fn has_total_label(row: Row<'_>) -> bool {
    let first = row.cells().find(|cell| !cell.is_empty()).unwrap_or_default();
    let label = first.strip_suffix(':').unwrap_or(first);
    LABELS.iter().any(|known| known.eq_ignore_ascii_case(label))
}

/// Whether most numbers in this line are the sums of those above them. Total is also the name of a company.
pub(super) fn has_sum(mut rows: Rows, width: usize, line: u64) -> Result<bool, Error> {
    let mut sums = vec![[0.0; 2]; width];
    let mut numbers = 0;
    let mut matches = 0;

    while rows.advance()? {
        let is_total = rows.line_number == line;
        let Ok(row) = rows.row() else { continue };

        for (sums, cell) in sums.iter_mut().zip(row.cells()) {
            let readings = [Decimal::Point, Decimal::Comma].map(|decimal| value(cell, decimal).unwrap_or(0.0));
            if is_total && readings != [0.0; 2] {
                let is_sum = |(sum, number): (&f64, f64)| (sum - number).abs() < number.abs() * RELATIVE_ERROR_MAX;
                numbers += 1;
                matches += usize::from(sums.iter().zip(readings).any(is_sum));
            }
            *sums = [sums[0] + readings[0], sums[1] + readings[1]];
        }
    }
    Ok(2 * matches > numbers)
}

fn value(cell: &str, decimal: Decimal) -> Option<f64> {
    let mut json = Vec::new();
    Number::parse(&plain_amount(cell), decimal)?.write_json(&mut json);
    std::str::from_utf8(&json).ok()?.parse().ok()
}
