//! The demo's generated flights and stock prices. No delay, distance or price is real.
//!
//! A row depends only on its number, and event time never decreases from one row to the next.

use model::rfc3339::{MILLIS_MAX, date_of};
use serde_json::{Value, json};

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 24 * 60 * MINUTE_MS;
/// 2001-01-01T00:00:00Z
const FIRST_FLIGHT_MS: i64 = 978_307_200_000;
const FLIGHT_INTERVAL_MS: i64 = 7 * MINUTE_MS;
/// The order of departures. Hubs appear several times.
const ORIGINS: &[&str] = &[
    "ORD", "DFW", "ATL", "ORD", "LAX", "DFW", "PHX", "ORD", "ATL", "DTW", "DFW", "LAS", "ORD", "LAX", "ATL", "DEN",
    "SFO", "ORD", "DFW", "SEA", "ATL", "BOS", "LAX",
];
const SYMBOLS: &[&str] = &["MSFT", "AMZN", "IBM", "GOOG", "AAPL"];
const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// A feed and the processor that reads it.
pub(super) struct DataSet {
    pub(super) topic: &'static str,
    /// Row `n` has the key `keys[n % keys.len()]`.
    pub(super) keys: &'static [&'static str],
    pub(super) row: fn(usize) -> Value,
    /// The feed ends here, because later dates would have five-digit years.
    pub(super) rows_max: usize,
    /// Rows that an empty topic receives at once, so that the first charts are not empty.
    pub(super) initial_rows: usize,
    pub(super) rows_per_request: usize,
    pub(super) request_interval_ms: u64,
    pub(super) processor: &'static str,
    pub(super) output: &'static str,
    pub(super) value_field: &'static str,
    pub(super) size_ms: i64,
    pub(super) advance_ms: i64,
}

pub(super) static DATA_SETS: [DataSet; 2] = [
    DataSet {
        topic: "flights",
        keys: ORIGINS,
        row: flight,
        rows_max: ((MILLIS_MAX - FIRST_FLIGHT_MS) / FLIGHT_INTERVAL_MS) as usize,
        initial_rows: 400,
        rows_per_request: 8,
        request_interval_ms: 250,
        processor: "flight-delays",
        output: "flight-delays-by-origin",
        value_field: "delay",
        size_ms: 60 * MINUTE_MS,
        advance_ms: 15 * MINUTE_MS,
    },
    DataSet {
        topic: "stocks",
        keys: SYMBOLS,
        row: stock,
        rows_max: 8_000 * MONTHS.len() * SYMBOLS.len(),
        initial_rows: 120,
        rows_per_request: 1,
        request_interval_ms: 1_000,
        processor: "stock-prices",
        output: "stock-prices-by-symbol",
        value_field: "price",
        size_ms: 90 * DAY_MS,
        advance_ms: 30 * DAY_MS,
    },
];

fn flight(number: usize) -> Value {
    let time = FIRST_FLIGHT_MS + number as i64 * FLIGHT_INTERVAL_MS;
    let (year, month, day) = date_of(time);
    let (hour, minute) = (time / (60 * MINUTE_MS) % 24, time / MINUTE_MS % 60);
    let origin = ORIGINS[number % ORIGINS.len()];
    let others: Vec<&str> = ORIGINS.iter().copied().filter(|airport| *airport != origin).collect();
    let destination = others[noise(number, 1) % others.len()];
    let route: usize = origin.bytes().chain(destination.bytes()).map(usize::from).sum();
    // Delays build up during the day, and one flight in twelve is held up for longer.
    let held_up = if noise(number, 2).is_multiple_of(12) {
        noise(number, 3) % 120
    } else {
        0
    };
    let delay = hour - 20 + (noise(number, 4) % 25 + held_up) as i64;
    json!({
        "date": format!("{year}/{month:02}/{day:02} {hour:02}:{minute:02}"),
        "delay": delay,
        "distance": 300 + noise(route, 5) % 2_000,
        "origin": origin,
        "destination": destination,
    })
}

fn stock(number: usize) -> Value {
    let (month, symbol) = (number / SYMBOLS.len(), number % SYMBOLS.len());
    // A moving sum of noise wanders like a price but stays within bounds.
    let drift: usize = (month..month + 18).map(|step| noise(step, symbol) % 400).sum();
    let cents = (drift + 100) * (symbol + 1);
    json!({
        "symbol": SYMBOLS[symbol],
        "date": format!("{} 1 {}", MONTHS[month % 12], 2_000 + month / 12),
        "price": cents as f64 / 100.0,
    })
}

/// A repeatable pseudo-random number. Each `series` is independent of the others.
pub(super) fn noise(number: usize, series: usize) -> usize {
    model::murmur2(format!("{series}/{number}").as_bytes()).cast_unsigned() as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_run_from_the_first_row_to_the_year_9999() {
        assert_eq!(flight(9)["date"], "2001/01/01 01:03");
        assert_eq!(stock(5)["date"], "Feb 1 2000");
        for data in &DATA_SETS {
            let last = (data.row)(data.rows_max - 1);
            assert!(last["date"].as_str().unwrap().contains("9999"), "{last}");
        }
    }
}
