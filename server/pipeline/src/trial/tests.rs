//! Previews, and random pipelines against a model.

mod aggregates;
mod closing;
mod combining;
mod debezium;
mod delays;
mod field_order;
mod inputs;
mod lookups;
mod naive;
mod properties;
mod shapes;
mod sorting;
mod sources;
mod tables;

use bytes::Bytes;
use model::Timestamp;

use super::preview::{Preview, RECORDS_MAX, Sample, Sources};
use super::*;
use crate::compile::compile;
use crate::file::Pipeline;

fn topic(name: &str) -> TopicName {
    TopicName::new(name).unwrap()
}

fn text(bytes: Option<&[u8]>) -> Option<String> {
    bytes.map(|it| String::from_utf8_lossy(it).into_owned())
}

fn record(key: Option<&str>, value: Option<&str>, time_ms: i64) -> TopicRecord {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    TopicRecord {
        key: key.map(bytes),
        value: value.map(bytes),
        timestamp: Timestamp::from_millis(time_ms),
        headers: Vec::new(),
    }
}

fn sources(values: &[&str]) -> Sources {
    Sources {
        input: Sample::numbered(values.iter().copied().map(|value| record(Some("a"), Some(value), 0))),
        now: Timestamp::from_millis(1 << 40),
        ..Sources::default()
    }
}

fn preview_until(lines: &[&str], sources: &Sources, is_overdue: bool) -> Preview {
    let text = format!("from: in\nto: out\n{}", lines.join("\n"));
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{errors:#?}"));
    let stages = compile(&pipeline, &|_| None).unwrap().stages;
    Preview::of(&pipeline, &stages, sources, &|| is_overdue)
}

fn preview(lines: &[&str], sources: &Sources) -> Preview {
    preview_until(lines, sources, false)
}

fn values(records: &[TopicRecord]) -> Vec<String> {
    records.iter().filter_map(|it| text(it.value.as_deref())).collect()
}

/// The records that each step has passed and rejected.
fn counts(preview: &Preview) -> Vec<(usize, usize)> {
    let steps = preview.steps.iter();
    steps.map(|it| (it.records.len(), it.rejected.len())).collect()
}

#[test]
fn a_preview_shows_each_rejection_once_and_closes_all_windows() {
    let lines = [
        "time: value.at",
        "steps:",
        "- filter: value.n > 0",
        "- route: [{ when: value.n > 99, to: large }]",
        "- key: value.user",
        "- aggregate: { window: { type: tumbling, size: 1s }, emit: final, fields: { n: sum(value.n) } }",
        "- lookup: { topic: users, key: key, as: user }",
        "- map: [value.user, value.n, window.start]",
    ];
    let mut sources = sources(&[
        r#"{"n":1}"#,
        r#"{"at":1000000000000}"#,
        r#"{"at":1000000000000,"n":100}"#,
        r#"{"at":1000000000000,"n":1,"user":"ada"}"#,
        r#"{"at":1000000000001,"n":2,"user":"ada"}"#,
        r#"{"at":1000000000002,"n":4,"user":null}"#,
        r#"{"at":1000000001000,"n":0}"#,
        r#"{"at":1000000000003,"n":8,"user":"ada"}"#,
        r#"{"at":1000000001001,"n":16,"user":"bob"}"#,
    ]);
    let users = [
        ("ada", Some("1")),
        ("bob", Some("2")),
        ("ada", Some("3")),
        ("bob", None),
    ];
    let users = Sample::numbered(users.map(|(key, value)| record(Some(key), value, 0)));
    sources.others.insert(topic("users"), users);
    let found = preview(&lines, &sources);
    assert_eq!(counts(&found), [(6, 2), (5, 0), (5, 0), (2, 2), (2, 0), (2, 0)]);
    assert_eq!(
        values(&found.steps[5].records),
        [r#"[3,3,"2001-09-09T01:46:40Z"]"#, r#"[null,16,"2001-09-09T01:46:41Z"]"#]
    );
    let (reason, late) = &found.steps[3].rejected[1];
    assert_eq!(late.timestamp.millis(), 1_000_000_000_003, "{reason}");
}

#[test]
fn a_preview_rejects_a_record_with_all_that_was_made_of_it() {
    let mut sources = sources(&["[1,2]", r#"[3,"four",5]"#]);
    (sources.input[0].partition, sources.input[0].offset) = (PartitionIndex::new(7), model::Offset::new(40));
    let found = preview(
        &["steps:", "- explode: value", "- map: value * partition + offset"],
        &sources,
    );
    assert_eq!(counts(&found), [(5, 0), (2, 1)]);
    assert_eq!(values(&found.steps[1].records), ["47", "54"]);
}

#[test]
fn a_preview_joins_and_goes_on_to_a_second_step_with_state() {
    let lines = [
        "steps:",
        "- join: { topic: prices, as: price }",
        "- aggregate: { window: { type: global }, fields: { total: sum(value.n * value.price) } }",
    ];
    let mut sources = sources(&[r#"{"n":1}"#, r#"{"n":2}"#]);
    let mut prices = Sample::numbered([record(None, Some("1"), 0), record(Some("a"), Some("10"), 0)]);
    prices[1].partition = PartitionIndex::new(5);
    sources.others.insert(topic("prices"), prices);
    let found = preview(&lines, &sources);
    assert_eq!(counts(&found), [(2, 1), (2, 0)]);
    assert_eq!(values(&found.steps[1].records), [r#"{"total":10}"#, r#"{"total":30}"#]);
}

#[test]
fn a_preview_warns_of_each_limit_that_it_reaches() {
    let has_warning = |found: &Preview, part: &str| found.warnings.iter().any(|it| it.contains(part));
    let list = format!("[{}0]", "0,".repeat(RECORDS_MAX));
    let found = preview(&["steps:", "- explode: value"], &sources(&[list.as_str()]));
    assert!(counts(&found) == [(RECORDS_MAX, 0)] && has_warning(&found, "only the first"));

    let large = format!(r#"{{"text":"{}"}}"#, "a".repeat(500_000));
    let steps = [&["steps:"][..], &["- filter: size > 0"; 40][..]].concat();
    let found = preview(&steps, &sources(&[large.as_str()]));
    assert!(found.steps.len() == 33 && has_warning(&found, "stops at step 34"));

    for step in ["- filter: value > 0", "- dedupe: { by: value, within: 1s }"] {
        let found = preview_until(&["steps:", step], &sources(&["1"]), true);
        assert!(found.steps.is_empty() && has_warning(&found, "takes too long"));
    }
}
