//! Compares the results of a step with its expectations.

use super::file::Step;
use super::records::Record;

/// What a step caused.
#[derive(Debug, Default)]
pub(super) struct Results {
    pub(super) written: Vec<Record>,
    /// The reason of each rejected row.
    pub(super) rejected: Vec<String>,
    /// Only a pipeline's are compared.
    pub(super) late: Vec<Record>,
    /// Rows that the task skipped. They are not compared, but they often explain a difference.
    pub(super) skipped: Vec<String>,
}

/// Lines in the form of a diff, or none if the results are as expected. Order matters only within an output.
pub(super) fn between(step: &Step, results: &Results) -> Vec<String> {
    let (expected, written) = (by_output(&step.expect), by_output(&results.written));
    let mut lines = align(&expected, &written, |expected, written| expected.matches(written), "");
    let contains = |part: &String, reason: &String| reason.contains(part.as_str());
    lines.extend(align(&step.rejected, &results.rejected, contains, "rejected: "));
    lines.extend(align(&step.late, &results.late, Record::matches, "late: "));
    if lines.iter().all(|line| line.starts_with(' ')) {
        return Vec::new();
    }
    lines.extend(results.skipped.iter().map(|note| format!("skipped: {note}")));
    lines
}

/// Puts items into the expected order, but none before an earlier one with which it `has_order`.
pub(super) fn arranged<T>(
    expected: &[T],
    mut found: Vec<T>,
    matches: impl Fn(&T, &T) -> bool,
    has_order: impl Fn(&T, &T) -> bool,
) -> Vec<T> {
    let mut arranged = Vec::new();
    for item in expected {
        let is_free = |index: usize| !found[..index].iter().any(|earlier| has_order(earlier, &found[index]));
        let index = (0..found.len()).find(|&index| matches(item, &found[index]) && is_free(index));
        arranged.extend(index.map(|index| found.remove(index)));
    }
    arranged.extend(found);
    arranged
}

fn by_output(records: &[Record]) -> Vec<&Record> {
    let mut records: Vec<_> = records.iter().collect();
    records.sort_by_key(|record| record.topic);
    records
}

/// Pairs each expected item with the next item that matches it, so that one mistake does not mark all later lines.
fn align<T: std::fmt::Display>(
    expected: &[T],
    found: &[T],
    matches: impl Fn(&T, &T) -> bool,
    label: &str,
) -> Vec<String> {
    let line = |sign: char, item: &T| format!("{sign} {label}{item}");
    let (mut lines, mut rest) = (Vec::new(), found);
    for item in expected {
        let Some(index) = rest.iter().position(|other| matches(item, other)) else {
            lines.push(line('-', item));
            continue;
        };
        lines.extend(rest[..index].iter().map(|other| line('+', other)));
        lines.push(line(' ', &rest[index]));
        rest = &rest[index + 1..];
    }
    lines.extend(rest.iter().map(|other| line('+', other)));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(expected: &[(u32, i64)], written: &[(u32, i64)], reasons: [&[&str]; 2]) -> Vec<String> {
        let records = |rows: &[(u32, i64)]| {
            let record = |&(topic, time)| Record {
                topic,
                time: Some(time),
                ..Record::default()
            };
            rows.iter().map(record).collect()
        };
        let [parts, rejected] = reasons.map(|texts| texts.iter().map(|text| (*text).to_owned()).collect());
        let step = Step {
            wait_ms: 0,
            send: Vec::new(),
            decode: Vec::new(),
            expect: records(expected),
            rejected: parts,
            late: Vec::new(),
            ends_input: false,
        };
        between(
            &step,
            &Results {
                written: records(written),
                rejected,
                ..Results::default()
            },
        )
    }

    #[test]
    fn order_matters_only_within_an_output() {
        assert!(lines(&[(0, 1), (1, 2)], &[(1, 2), (0, 1)], [&["b"], &["abc"]]).is_empty());
        assert!(!lines(&[(0, 1), (0, 2)], &[(0, 2), (0, 1)], [&[], &[]]).is_empty());
    }

    #[test]
    fn missing_and_surplus_items_are_marked() {
        assert_eq!(
            lines(&[(0, 1), (0, 3)], &[(0, 2), (0, 3)], [&[], &["why"]]),
            ["- { time: 1 }", "+ { time: 2 }", "  { time: 3 }", "+ rejected: why"]
        );
    }
}
