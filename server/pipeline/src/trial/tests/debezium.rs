//! Tables that are read from the change events of Debezium.

use model::PartitionIndex;
use streams::PipelineTrial;

use super::lookups::start;
use super::{record, text, topic};
use crate::trial::preview::Sample;
use crate::trial::{Environment, TopicRecord};

const UNAVAILABLE: &str = r#""__debezium_unavailable_value""#;

fn event(id: u32, op: &str, after: &str, time_ms: i64) -> TopicRecord {
    let value = format!(r#"{{"before":null,"after":{after},"op":"{op}"}}"#);
    record(Some(&format!(r#"{{"id":{id}}}"#)), Some(&value), time_ms)
}

/// Row 1 is updated without its bio, row 2 is deleted, and row 3 becomes row 4.
fn events() -> Vec<TopicRecord> {
    vec![
        event(1, "r", r#"{"n":1,"bio":"long"}"#, 1),
        event(2, "c", r#"{"n":2,"bio":"b"}"#, 2),
        event(3, "c", r#"{"n":3,"bio":"c"}"#, 3),
        event(1, "u", &format!(r#"{{"n":5,"bio":{UNAVAILABLE}}}"#), 4),
        event(1, "u", &format!(r#"{{"n":6,"bio":{UNAVAILABLE}}}"#), 5),
        event(2, "d", "null", 6),
        record(Some(r#"{"id":2}"#), None, 6),
        event(3, "d", "null", 7),
        event(4, "c", &format!(r#"{{"n":3,"bio":{UNAVAILABLE}}}"#), 7),
    ]
}

fn truncate() -> TopicRecord {
    record(None, Some(r#"{"before":null,"after":null,"op":"t"}"#), 8)
}

/// Only row 2 comes back.
fn with_truncate() -> Vec<TopicRecord> {
    [events(), vec![truncate(), event(2, "c", r#"{"n":8}"#, 8)]].concat()
}

/// The last value of each key in the output, and the reasons of the dead letters.
fn outcome(mut trial: PipelineTrial<'_>) -> (Vec<String>, Vec<String>) {
    trial.finish().unwrap();
    let output = trial.take();

    let mut rows = std::collections::BTreeMap::new();
    for (_, record) in output.records {
        assert_eq!(record.headers, []);
        rows.insert(text(record.key.as_deref()).unwrap(), text(record.value.as_deref()));
    }
    let rows = rows
        .into_iter()
        .filter_map(|(key, value)| Some(format!("{key} {}", value?)));
    let reasons = output.dead_letters.into_iter().map(|(_, letter)| letter.reason);
    (rows.collect(), reasons.collect())
}

fn ask_for_all(trial: &mut PipelineTrial<'_>, time_ms: i64) {
    for id in ["1", "2", "3", "4"] {
        trial
            .push(&topic("in"), None, record(Some(id), Some("{}"), time_ms))
            .unwrap();
    }
}

const FOUND: [&str; 4] = [
    r#"1 {"row":{"n":6,"bio":"long"}}"#,
    r#"2 {"row":null}"#,
    r#"3 {"row":null}"#,
    r#"4 {"row":{"n":3}}"#,
];

const FOUND_AFTER_TRUNCATE: [&str; 4] = [
    r#"1 {"row":null}"#,
    r#"2 {"row":{"n":8}}"#,
    r#"3 {"row":null}"#,
    r#"4 {"row":null}"#,
];

#[test]
fn a_join_sees_the_current_rows_and_none_from_before_a_truncate() {
    for fields in ["type: stream-table", "history: 1h", "type: table-table"] {
        let join = format!("join: {{ topic: rows, format: debezium, kind: left, as: row, {fields} }}");
        let joined = |events: Vec<TopicRecord>| {
            let mut trial = start(&Environment::default(), &[&join]);
            ask_for_all(&mut trial, if fields == "type: table-table" { 0 } else { 10 });
            for event in events {
                trial.push(&topic("rows"), None, event).unwrap();
            }
            outcome(trial)
        };

        assert_eq!(joined(events()).0, FOUND, "{fields}");
        let (rows, reasons) = joined(with_truncate());
        assert_eq!(rows, FOUND_AFTER_TRUNCATE, "{fields}");
        assert_eq!(reasons, [""; 0]);
    }
}

#[test]
fn a_join_by_a_column_no_longer_finds_a_row_that_is_deleted_or_truncated() {
    let join = "join: { topic: rows, format: debezium, kind: left, key: value.n, stable_key: true, as: row }";
    let row = |id: u32, n: u32, time_ms| event(id, "c", &format!(r#"{{"n":{n}}}"#), time_ms);
    let mut trial = start(&Environment::default(), &[join]);

    ask_for_all(&mut trial, 20);
    let tombstone = record(Some(r#"{"id":13}"#), None, 10);
    for event in [
        row(11, 1, 1),
        truncate(),
        row(12, 2, 9),
        row(13, 3, 9),
        event(13, "d", "null", 10),
        tombstone,
    ] {
        trial.push(&topic("rows"), None, event).unwrap();
    }

    let (rows, reasons) = outcome(trial);
    assert_eq!(rows, FOUND_AFTER_TRUNCATE.map(|row| row.replace('8', "2")));
    assert_eq!(reasons, [""; 0]);
}

#[test]
fn a_lookup_sees_the_current_rows_and_none_from_before_a_truncate() {
    for key in ["key", "{ id: int(key) }"] {
        let environment = Environment::default();
        let put = |event: &TopicRecord| environment.put(&topic("rows"), PartitionIndex::new(0), event);
        let look_up = || {
            let lookup = format!("lookup: {{ topic: rows, format: debezium, key: {key}, as: row }}");
            let mut trial = start(&environment, &[&lookup]);
            ask_for_all(&mut trial, 0);
            outcome(trial)
        };

        events().iter().for_each(put);
        assert_eq!(look_up().0, FOUND);

        with_truncate()[events().len()..].iter().for_each(put);
        assert_eq!(look_up().0, FOUND_AFTER_TRUNCATE);
    }
}

#[test]
fn the_order_of_the_fields_in_the_key_of_a_lookup_makes_no_difference() {
    let environment = Environment::default();
    let line = record(
        Some(r#"{"order":7,"line":1.50}"#),
        Some(r#"{"op":"c","after":{"n":1}}"#),
        0,
    );
    environment.put(&topic("lines"), PartitionIndex::new(0), &line);

    let lookup = "lookup: { topic: lines, format: debezium, key: { line: value.line, order: value.order }, as: row }";
    let mut trial = start(&environment, &[lookup, "map: value.row"]);
    trial
        .push(
            &topic("in"),
            None,
            record(Some("k"), Some(r#"{"order":7,"line":1.5}"#), 0),
        )
        .unwrap();
    assert_eq!(outcome(trial).0, [r#"k {"n":1}"#]);
}

const TABLE: &str = "table: { format: debezium }";

#[test]
fn a_table_has_the_current_rows_after_a_crash_at_any_point() {
    for crashes_at in 0..events().len() {
        let mut trial = start(
            &Environment::default(),
            &[TABLE, "map: { bio: size(value.bio), n: value.n }"],
        );
        for (index, event) in events().into_iter().enumerate() {
            trial.push(&topic("in"), None, event).unwrap();
            if index == crashes_at {
                trial.run().unwrap();
                trial.crash(0).unwrap();
            }
        }

        trial.run().unwrap();
        let counts = trial.step_counts()[0];
        assert_eq!((counts.received, counts.passed, counts.rejected), (9, 9, 0));

        // Row 4 has never had a bio.
        let (rows, reasons) = outcome(trial);
        assert_eq!(rows, [r#"1 {"bio":4,"n":6}"#]);
        assert_eq!(reasons.len(), 1);
    }
}

#[test]
fn a_table_is_joined_by_a_foreign_key_and_aggregated() {
    let steps = [
        TABLE,
        "join: { topic: rows, format: debezium, on: value.owner, as: row }",
        "key: value.row.bio",
        "aggregate: { window: { type: global }, fields: { total: sum(value.amount * value.row.n) } }",
    ];
    let mut trial = start(&Environment::default(), &steps);
    for (id, op, owner, amount) in [(7, "r", 1, 10), (8, "c", 2, 100), (7, "u", 1, 20)] {
        let order = event(id, op, &format!(r#"{{"owner":{owner},"amount":{amount}}}"#), 0);
        trial.push(&topic("in"), None, order).unwrap();
    }
    for event in events() {
        trial.push(&topic("rows"), None, event).unwrap();
        trial.run().unwrap();
    }

    assert_eq!(outcome(trial), (vec![r#"long {"total":120}"#.to_owned()], Vec::new()));
}

#[test]
fn a_preview_shows_complete_rows() {
    let mut sources = super::sources(&[]);
    sources.input = Sample::numbered(events().into_iter().take(4));
    let found = super::preview(&["steps:", &format!("- {TABLE}"), "- filter: value.n > 4"], &sources);
    assert_eq!(super::values(&found.steps[1].records), [r#"{"n":5,"bio":"long"}"#]);
}
