//! Pipelines with several topics in `from`.

use model::Timestamp;
use streams::PipelineTrial;

use super::{record, sources, text, topic, values};
use crate::compile::{Compiled, compile};
use crate::file::Pipeline;
use crate::plan::{Edit, compare};
use crate::trial::preview::Preview;
use crate::trial::{Environment, TrialSettings};

const BASE_MS: i64 = 1_000_000_020_000;

fn parsed(from: &str, lines: &[&str]) -> Pipeline {
    let text = format!("from: {from}\nto: out\n{}", lines.join("\n"));
    Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{errors:#?}"))
}

fn compiled(from: &str, lines: &[&str]) -> Compiled {
    compile(&parsed(from, lines), &|_| None).unwrap()
}

fn start(from: &str, lines: &[&str]) -> PipelineTrial<'static> {
    let settings = TrialSettings {
        now: Timestamp::from_millis(2 * BASE_MS),
        ..TrialSettings::default()
    };
    Environment::default()
        .start(&compiled(from, lines).stages, settings)
        .unwrap()
}

fn push(trial: &mut PipelineTrial<'_>, name: &str, value: &str, time_ms: i64) {
    trial
        .push(&topic(name), None, record(Some("k"), Some(value), time_ms))
        .unwrap();
}

fn results(trial: &mut PipelineTrial<'_>) -> Vec<String> {
    let output = trial.take();
    assert_eq!((output.dead_letters, output.late), (Vec::new(), Vec::new()));
    let records = output.records.iter();
    records
        .filter_map(|(_, record)| text(record.value.as_deref()))
        .collect()
}

#[test]
fn a_window_waits_for_every_input_and_ties_go_by_topic_name() {
    let lines = [
        r#"time: 'topic == "web" ? value.at : value.ts'"#,
        "steps:",
        "- map: topic",
        "- aggregate:",
        "    window: { type: tumbling, size: 1m }",
        "    emit: final",
        "    fields: { n: count(), first: first(value), last: last(value) }",
    ];

    for from in ["[web, app]", "[app, web]"] {
        let mut trial = start(from, &lines);
        for at in [BASE_MS, BASE_MS + 600_000] {
            push(&mut trial, "web", &format!(r#"{{"at":{at}}}"#), 0);
        }
        trial.run().unwrap();
        assert!(results(&mut trial).is_empty());

        trial.crash(2).unwrap();
        push(&mut trial, "app", &format!(r#"{{"ts":{BASE_MS}}}"#), 0);
        trial.request_closing();
        trial.run().unwrap();
        assert_eq!(
            results(&mut trial),
            [
                r#"{"n":2,"first":"app","last":"web"}"#,
                r#"{"n":1,"first":"web","last":"web"}"#
            ]
        );
    }
}

#[test]
fn all_inputs_are_the_left_side_of_a_join() {
    for join in [
        &["- join: { topic: prices, as: price }"][..],
        &["- join: { topic: prices, as: price, before: 1m }"],
        &[
            "- key: topic",
            "- table: {}",
            "- join: { topic: prices, on: '\"k\"', as: price }",
        ],
    ] {
        let mut trial = start("[a, b, c]", &[&["steps:", "- map: { from: topic }"][..], join].concat());
        push(&mut trial, "prices", "7", 5);
        for name in ["a", "b", "c"] {
            push(&mut trial, name, "{}", 5);
        }
        trial.finish().unwrap();

        let mut found = results(&mut trial);
        found.sort();
        assert_eq!(
            found,
            ["a", "b", "c"].map(|name| format!(r#"{{"from":"{name}","price":7}}"#))
        );
    }
}

#[test]
fn only_another_set_of_inputs_needs_a_replay() {
    for steps in ["steps: []", "steps: [{ join: { topic: a, as: other } }]"] {
        let edit = |old: &str, new: &str| compare(&compiled(old, &[steps]).stages, &compiled(new, &[steps]).stages);
        assert_eq!([edit("[a, b]", "[b, a]"), edit("a", "[a]")], [Edit::None, Edit::None]);

        let Edit::NeedsReplay(reasons) = edit("[a, b]", "[a, b, c]") else {
            panic!("an added topic keeps the state");
        };
        assert!(
            reasons[0].ends_with("`from` changes from a and b to a and b and c"),
            "{reasons:?}"
        );
    }
}

#[test]
fn mistakes_in_the_inputs_are_refused() {
    let aggregate = "{ aggregate: { window: { type: global }, fields: { n: count() } } }";
    for (text, expected) in [
        ("from: []".to_owned(), "at least one topic"),
        ("from: [a, a]".to_owned(), "already has `a`"),
        ("from: [a, out]".to_owned(), "go round in a loop"),
        (
            format!("from: a\nsteps: [{aggregate}, {{ map: topic }}]"),
            "`topic` is not known",
        ),
    ] {
        let errors = Pipeline::parse("p", format!("to: out\n{text}").as_bytes()).unwrap_err();
        assert!(errors[0].message.contains(expected), "{errors:?}");
    }
}

#[test]
fn a_preview_knows_the_topic_of_each_record() {
    let total = "- aggregate: { window: { type: global }, fields: { from: last(value) } }";
    let pipeline = parsed("[web, app]", &["steps:", "- map: topic", total]);
    let mut sources = sources(&["1", "2"]);
    sources.input[1].source = 1;

    let stages = compile(&pipeline, &|_| None).unwrap().stages;
    let found = Preview::of(&pipeline, &stages, &sources, &|| false);
    assert_eq!(values(&found.steps[0].records), [r#""web""#, r#""app""#]);
    assert_eq!(
        values(&found.steps[1].records),
        [r#"{"from":"app"}"#, r#"{"from":"web"}"#]
    );
}
