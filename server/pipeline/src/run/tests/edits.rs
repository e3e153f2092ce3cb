//! Tests of nested fields, of headers, and of filters that drop tombstones. The steps come from the text of a file.

use super::*;
use crate::compile::tests::stages;

fn lines(steps: &str, values: &[&str]) -> Vec<String> {
    let text = format!("{{ from: in, to: out, steps: [{steps}] }}");
    let stages = stages(&Pipeline::parse("p", text.as_bytes()).unwrap());
    let steps = stages[0].1.stage.as_ref().unwrap().steps();
    let actions = steps.map(|step| step.action.clone()).collect();

    let rows = Vec::from_iter(values.iter().map(|value| ("k", *value, 0)));
    let rows = batch_with(0, &rows, &[("old", "1"), ("debug", "2"), ("old", "3")]);
    let lines = run(None, actions, &rows).unwrap().lines().into_iter();
    lines.map(|line| line.replace(" old=1 debug=2 old=3", "")).collect()
}

#[test]
fn set_creates_the_missing_parents_of_a_path() {
    let values = [
        r#"{"a": {"x": 1.0, "b": {"y": [ 1 ]}}, "z": 2.50}"#,
        r#"{"a": null}"#,
        r#"{"a": {"x": 1}, "a": {"x": 2}}"#,
        "-",
        r#"{"a": {"b": 5}}"#,
    ];
    assert_eq!(
        lines(r#"{ set: { a.b.c: 1, "a.b": 2, a.x: value.?a.x } }"#, &values),
        [
            r#"k {"a":{"x":1.0,"b":{"y":[ 1 ],"c":1}},"z":2.50,"a.b":2}"#,
            r#"k {"a":{"b":{"c":1},"x":null},"a.b":2}"#,
            r#"k {"a":{"x":2,"b":{"c":1}},"a.b":2}"#,
            "k -",
            "step 1 (set): the field `b` is int, not a JSON object",
        ]
    );
}

#[test]
fn remove_ignores_missing_parents_but_not_lists() {
    let values = [
        r#"{"user": {"phone": 1, "name": "a", "phone": 2}, "value": {"n": 1}}"#,
        r#"{"user": null}"#,
        r#"{"other": 1}"#,
        "-",
        r#"{"user": [{"phone": 1}]}"#,
    ];
    assert_eq!(
        lines("{ remove: [user.phone, value.value.n] }", &values),
        [
            r#"k {"user":{"name":"a"},"value":{}}"#,
            r#"k {"user":null}"#,
            r#"k {"other":1}"#,
            "k -",
            "step 1 (remove): the field `user` is list, not a JSON object",
        ]
    );
}

#[test]
fn headers_are_replaced_and_removed_and_later_steps_see_that() {
    let steps = "{ headers: { old: value.n, debug: null, was: headers.old } }, { map: headers }";
    assert_eq!(
        lines(steps, &[r#"{"n": 7}"#, r#"{"n": null}"#, "-", "{}"]),
        [
            r#"k {"old":"7","was":"3"} old=7 was=3"#,
            r#"k {"was":"3"} was=3"#,
            "k - old=1 old=3 was=3",
            "step 1 (headers): `value.n`: the field `value.n` is missing",
        ]
    );
}

#[test]
fn a_filter_drops_tombstones_only_if_it_says_so() {
    let values = ["1", "2", "-"];
    assert_eq!(
        lines("{ filter: { when: value > 1, tombstones: drop } }", &values),
        ["k 2"]
    );
    assert_eq!(lines("{ filter: { when: value > 1 } }", &values), ["k 2", "k -"]);
}

#[test]
fn a_filter_that_tests_for_null_gets_a_warning_with_the_step_to_write() {
    let warnings = |filter: &str| {
        let text = format!("{{ from: in, to: out, steps: [{{ filter: {filter} }}] }}");
        Pipeline::parse("p", text.as_bytes()).unwrap().warnings()
    };
    let suggested = "{ when: 'value != null && value.a', tombstones: drop }";

    assert!(warnings("value != null && value.a")[0].ends_with(&format!("write `filter: {suggested}`")));
    assert!(warnings(suggested).is_empty());
    assert!(warnings("value.value != null").is_empty());
}
