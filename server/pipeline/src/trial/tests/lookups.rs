//! Records that find no partner in a lookup or a join.

use deployment::tally::RecordCounts;
use model::{PartitionIndex, Timestamp};
use streams::PipelineTrial;

use super::{record, text, topic};
use crate::compile::compile;
use crate::file::Pipeline;
use crate::trial::{Environment, TrialSettings};

pub(super) fn start(environment: &Environment, steps: &[&str]) -> PipelineTrial<'static> {
    let text = format!("from: in\nto: out\nsteps:\n- {}", steps.join("\n- "));
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{errors:#?}"));
    let settings = TrialSettings {
        now: Timestamp::from_millis(1_000_000),
        ..TrialSettings::default()
    };
    let stages = compile(&pipeline, &|_| None).unwrap().stages;
    environment.start(&stages, settings).unwrap()
}

fn push(trial: &mut PipelineTrial<'_>, name: &str, values: &[&str]) {
    for value in values {
        trial
            .push(&topic(name), None, record(Some("a"), Some(value), 5))
            .unwrap();
    }
}

fn counts(trial: &PipelineTrial<'_>) -> RecordCounts {
    let all = trial.tasks().map(|(_, task)| task.tally().counts);
    all.fold(RecordCounts::default(), RecordCounts::plus)
}

#[test]
fn a_record_counts_as_missed_if_any_lookup_finds_no_row_for_its_key() {
    let by_field = "lookup: { topic: rows, key: value.row, as: found }";
    let by_key = "lookup: { topic: rows, key: key, as: own }";
    let last = "aggregate: { window: { type: global }, fields: { row: max(value.row) } }";

    for (steps, expected) in [
        (&[by_field][..], (2, 1)),
        (&[by_key, by_field, "filter: value.found != null"], (3, 1)),
        (&[last, by_field], (3, 2)),
    ] {
        let environment = Environment::default();
        environment.put(&topic("rows"), PartitionIndex::new(0), &record(Some("a"), Some("1"), 0));

        let mut trial = start(&environment, steps);
        push(
            &mut trial,
            "in",
            &[r#"{"row":"a"}"#, r#"{"row":"z"}"#, r#"{"row":null}"#],
        );
        trial.finish().unwrap();

        let counts = counts(&trial);
        assert_eq!((counts.looked_up, counts.missed), expected, "{steps:?}");
    }
}

#[test]
fn a_join_that_keeps_records_without_a_partner_keeps_those_without_a_key() {
    let left = r#"{"to":null,"other":null}"#;
    let right = r#"{"other":{"to":null}}"#;

    for (fields, expected) in [
        ("kind: inner", &[][..]),
        ("kind: left", &[left]),
        ("kind: left, history: 1h, grace: 1m", &[left]),
        ("type: stream-stream, before: 1m, kind: left", &[left]),
        ("type: stream-stream, before: 1m, kind: outer", &[right, left]),
    ] {
        let join = format!("join: {{ topic: right, key: value.to, as: other, {fields} }}");
        let mut trial = start(&Environment::default(), &["key: value.to", &join]);
        push(&mut trial, "in", &[r#"{"to":null}"#]);
        push(&mut trial, "right", &[r#"{"to":null}"#]);
        trial.finish().unwrap();

        let output = trial.take();
        let values = output
            .records
            .iter()
            .filter_map(|(_, record)| text(record.value.as_deref()));
        assert_eq!(Vec::from_iter(values), expected, "{fields}");
        assert_eq!(output.dead_letters.len(), 2 - expected.len(), "{fields}");
        assert_eq!((trial.step_counts()[1].dropped, counts(&trial).without_key), (0, 0));
    }
}
