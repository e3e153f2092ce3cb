//! Recognises a row of totals at the end of a table. As a record, it would double every sum.

use super::cell::{Decimal, Number};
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

pub(super) fn has_total_label(row: Row<'_>) -> bool {
    let mut labels = row.cells().take(2).map(|cell| cell.strip_suffix(':').unwrap_or(cell));
    labels.any(|label| LABELS.iter().any(|known| known.eq_ignore_ascii_case(label)))
}

/// Whether a number in this line is the sum of those above it. Total is also the name of a company.
pub(super) fn has_sum(mut rows: Rows, width: usize, line: u64) -> Result<bool, Error> {
    let mut sums = vec![[0.0; 2]; width];

    while rows.advance()? {
        let is_total = rows.line_number == line;
        let Ok(row) = rows.row() else { continue };

        for (sums, cell) in sums.iter_mut().zip(row.cells()) {
            for (sum, decimal) in sums.iter_mut().zip([Decimal::Point, Decimal::Comma]) {
                let number = value(cell, decimal).unwrap_or(0.0);
                if is_total && (*sum - number).abs() < number.abs() * RELATIVE_ERROR_MAX {
                    return Ok(true);
                }
                *sum += number;
            }
        }
    }
    Ok(false)
}

fn value(cell: &str, decimal: Decimal) -> Option<f64> {
    let mut json = Vec::new();
    Number::parse(cell, decimal)?.write_json(&mut json);
    std::str::from_utf8(&json).ok()?.parse().ok()
}
