//! Compares the expected and actual outcome of a case.
//!
//! Some differences are allowed. Rows with the same `in` may be reordered, and so may the list of a session. A row
//! without a partner may come at any time after it has closed. Drop counts may differ (with `rekey_field`, drops are
//! ignored), floats may differ by 1e-9, and closed windows may remain in the store.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::feed::Row;
use super::{Case, Outcome, OutputEntry, StoreEntry};
use crate::definition::{Definition, StreamStream};

/// `last` is the task that gave the output, and `rows` are its rows.
pub(super) fn differences(
    case: &Case,
    mut ours: Outcome,
    last: &Definition,
    rows: &[Row],
    stream_time: Option<i64>,
) -> Vec<String> {
    let (mut wanted, mut lines) = (case.wanted.clone(), Vec::new());
    if case.operator == "clickstream" {
        for entry in &mut wanted.output {
            let Value::Object(fields) = &entry.value else { continue };
            let field = |name| fields.get(name).cloned().unwrap_or_default();
            let view = if field("page").is_null() {
                Value::Null
            } else {
                json!([field("page"), field("profile")])
            };
            entry.value = json!([view, field("search")]);
        }
    }
    match last {
        Definition::Session(_) => {
            check_tombstone_order(&ours.output, &mut lines);
            [&mut wanted, &mut ours].into_iter().for_each(sort_lists);
        }
        Definition::StreamStream(join) => {
            check_unmatched(join, &ours.output, rows, &mut lines);
            let output = wanted.output.iter_mut().chain(&mut ours.output);
            output
                .filter(|entry| lone_side(entry).is_some())
                .for_each(|entry| entry.input = None);
        }
        _ => {}
    }
    match_up("result", &wanted.output, &ours.output, same_output, &mut lines);
    if let (Some(wanted), Some(ours)) = (&wanted.store, &ours.store) {
        let closed_end = closed_end(last, stream_time);
        let mut wanted = wanted.clone();
        wanted.retain(|entry| entry.window_end.is_none() || entry.window_end > closed_end);
        match_up("store", &wanted, ours, same_stored, &mut lines);
    }
    if case.params.rekey_field.is_none() {
        let dropped = |outcome: &Outcome| outcome.dropped.iter().map(|(input, _)| *input).collect::<BTreeSet<_>>();
        let (wanted, ours) = (dropped(&wanted), dropped(&ours));
        lines.extend(
            wanted
                .difference(&ours)
                .map(|input| format!("- dropped: input {input}")),
        );
        lines.extend(
            ours.difference(&wanted)
                .map(|input| format!("+ dropped: input {input}")),
        );
    }
    let stopped_at = |outcome: &Outcome| Some(outcome.error.as_ref()?.get("in").cloned());
    if stopped_at(&wanted) != stopped_at(&ours) {
        lines.push(format!("- error: {:?}", wanted.error));
        lines.push(format!("+ error: {:?}", ours.error));
    }
    lines
}

/// The greatest end of a closed window.
fn closed_end(definition: &Definition, stream_time: Option<i64>) -> Option<i64> {
    match definition {
        Definition::Aligned(it) => Some(stream_time? - it.grace_ms),
        Definition::Sliding(it) => Some(stream_time? - it.grace_ms - 1),
        Definition::Session(it) => Some(stream_time? - it.grace_ms - it.gap_ms - 1),
        _ => None,
    }
}

fn sort_lists(outcome: &mut Outcome) {
    let stored = outcome.store.iter_mut().flatten().map(|entry| &mut entry.value);
    for value in outcome.output.iter_mut().map(|entry| &mut entry.value).chain(stored) {
        if let Value::Array(list) = value {
            list.sort_by_key(Value::to_string);
        }
    }
}

fn check_tombstone_order(output: &[OutputEntry], lines: &mut Vec<String>) {
    let is_wrong =
        |pair: &&[OutputEntry]| pair[0].input == pair[1].input && !pair[0].value.is_null() && pair[1].value.is_null();
    lines.extend(
        output
            .windows(2)
            .filter(is_wrong)
            .map(|pair| format!("+ tombstone after its merged session: {:?}", pair[1])),
    );
}

/// The side of a result that has no partner.
fn lone_side(entry: &OutputEntry) -> Option<usize> {
    Some(1 - entry.value.as_array()?.iter().take(2).position(Value::is_null)?)
}

fn check_unmatched(join: &StreamStream, output: &[OutputEntry], rows: &[Row], lines: &mut Vec<String>) {
    for entry in output.iter().filter(|entry| entry.key.is_some()) {
        let Some(side) = lone_side(entry) else { continue };
        let seen = rows.iter().filter(|row| Some(row.origin) <= entry.input);
        let open_until = entry.timestamp + [join.after_ms, join.before_ms][side] + join.grace_ms;
        if seen.map(|row| row.timestamp).max() <= Some(open_until) {
            lines.push(format!("+ result before its row had closed: {entry:?}"));
        }
    }
}

/// Matches expected and actual entries one to one.
fn match_up<T: std::fmt::Debug>(
    what: &str,
    wanted: &[T],
    ours: &[T],
    same: impl Fn(&T, &T) -> bool,
    lines: &mut Vec<String>,
) {
    let mut left: Vec<&T> = ours.iter().collect();
    for want in wanted {
        match left.iter().position(|our| same(want, our)) {
            Some(index) => {
                left.remove(index);
            }
            None => lines.push(format!("- {what}: {want:?}")),
        }
    }
    lines.extend(left.iter().map(|our| format!("+ {what}: {our:?}")));
}

fn same_output(wanted: &OutputEntry, ours: &OutputEntry) -> bool {
    wanted.input == ours.input
        && wanted.key == ours.key
        && (wanted.window_start, wanted.window_end) == (ours.window_start, ours.window_end)
        && wanted.timestamp == ours.timestamp
        && same_value(&wanted.value, &ours.value)
}

fn same_stored(wanted: &StoreEntry, ours: &StoreEntry) -> bool {
    wanted.key == ours.key
        && (wanted.window_start, wanted.window_end) == (ours.window_start, ours.window_end)
        && wanted.timestamp == ours.timestamp
        && same_value(&wanted.value, &ours.value)
}

fn same_value(wanted: &Value, ours: &Value) -> bool {
    const TOLERANCE: f64 = 1e-9;
    match (wanted, ours) {
        (Value::Number(wanted), Value::Number(ours)) => match (wanted.as_i64(), ours.as_i64()) {
            (Some(wanted), Some(ours)) => wanted == ours,
            _ => match (wanted.as_f64(), ours.as_f64()) {
                (Some(wanted), Some(ours)) => (wanted - ours).abs() <= TOLERANCE * wanted.abs().max(1.0),
                _ => false,
            },
        },
        (Value::Array(wanted), Value::Array(ours)) => {
            wanted.len() == ours.len() && wanted.iter().zip(ours).all(|(wanted, ours)| same_value(wanted, ours))
        }
        (Value::Object(wanted), Value::Object(ours)) => {
            wanted.len() == ours.len()
                && wanted
                    .iter()
                    .all(|(name, wanted)| ours.get(name).is_some_and(|ours| same_value(wanted, ours)))
        }
        _ => wanted == ours,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_are_compared_as_numbers() {
        assert!(same_value(&json!({"avg": 8627.0}), &json!({"avg": 8627})));
        assert!(same_value(&json!([0.1]), &json!([0.100_000_000_000_1])));
        assert!(!same_value(&json!([0.1]), &json!([0.100_01])));
        assert!(!same_value(&json!({"a": 1}), &json!({"a": 1, "b": 2})));
        assert!(!same_value(
            &json!(9_007_199_254_740_993_i64),
            &json!(9_007_199_254_740_992_i64)
        ));
    }

    #[test]
    fn a_result_too_many_and_one_too_few_are_told_apart() {
        let entry = |key: &str| OutputEntry {
            input: Some(0),
            key: Some(key.to_owned()),
            window_start: None,
            window_end: None,
            value: Value::Null,
            timestamp: 0,
        };
        let mut lines = Vec::new();
        match_up(
            "result",
            &[entry("a"), entry("a")],
            &[entry("a"), entry("b")],
            same_output,
            &mut lines,
        );
        assert_eq!(lines.len(), 2);
        assert!(
            lines[0].starts_with("- result") && lines[0].contains("\"a\""),
            "{lines:?}"
        );
        assert!(
            lines[1].starts_with("+ result") && lines[1].contains("\"b\""),
            "{lines:?}"
        );
    }
}
