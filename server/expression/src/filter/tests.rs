//! Tests of the filter language and its limits.

use model::record_batch::{Record, RecordHeader};
use model::{Offset, PartitionIndex, Timestamp};

use super::*;

const ORDER: &str = r#" {"id":9223372036854775807,"big":18446744073709551615,"amount":12.5,"count":3,
    "user":{"name":"Zo\u00eb"},"tags":["a","bc"],"a-b":null,"paid":true}"#;

fn judge(filter: &str, value: &[u8]) -> Result<bool, FilterError> {
    let record = &Record {
        offset: Offset::new(7),
        timestamp: Timestamp::from_millis(86_400_000),
        key: Some("42".into()),
        value: Some(value.to_vec().into()),
        headers: vec![RecordHeader {
            key: "source".into(),
            value: Some("web".into()),
        }],
    };
    let (partition, key, value) = (PartitionIndex::new(2), record.key.as_deref(), Some(value));
    Filter::compile(filter)?.matches(Subject {
        partition,
        record,
        key,
        value,
    })
}

fn run(filter: &str, value: &[u8]) -> Result<bool, String> {
    judge(filter, value).map_err(|error| error.text)
}

#[test]
fn a_missing_field_is_distinguished_from_other_errors() {
    for (filter, value, is_absent) in [
        ("value.a > 1", "{}", true),
        ("value.a > 1", "plain text", true),
        ("value.a > 1", r#"{"a":null}"#, true),
        ("value.a.b == 1", r#"{"a":null}"#, true),
        ("value.a * 2 > 1", r#"{"a":null}"#, true),
        ("value.a.startsWith('x')", r#"{"a":null}"#, true),
        ("value.a.matches('x')", r#"{"a":null}"#, true),
        ("headers.trace == 'x'", "{}", true),
        ("value.a > 1", r#"{"a":"7"}"#, false),
        ("value.a * 2 > 1", r#"{"a":"7"}"#, false),
        ("1 / value.a > 1", r#"{"a":0}"#, false),
    ] {
        let error = judge(filter, value.as_bytes()).unwrap_err();
        assert_eq!(error.is_absent_field, is_absent, "{filter} on {value}: {}", error.text);
    }
}

#[test]
fn filters_see_every_part_of_a_record() {
    for filter in [
        "value.id == 9223372036854775807 && value.id != 9223372036854775806 && value.big > value.id",
        "value.amount > 12 && value.count < 3.5 && value.count == 3.0 && value.paid",
        "value.user.name == 'Zoë' && has(value.user.name) && !has(value.none)",
        "value['a-b'] == null && 'tags' in value && size(value) == 8",
        "value.tags.exists(value, value.matches('^b')) && value.tags.map(t, size(t)) == [1, 2]",
        "value.tags.filter(t, t != 'a').all(t, matches(t, '(?i)C$')) && type(value.count) == int",
        "key == '42' && key_json == 42 && value_text.contains('paid') && size > 100",
        "headers.source == 'web' && partition == 2 && offset == 7",
        "timestamp == timestamp('1970-01-01T00:00:00Z') + duration('24h') && timestamp_ms == 86400000",
        "value.none == 1 || true",
        "value.count * 1.5 == 4.5 && value.amount - 2 == 10.5 && value.big - value.id - 1 == value.id",
        "value.count / 2 == 1.5 && (value['count'] + 2) / 2 == 2.5 && int(value.count) / 2 == 1 && offset / 2 == 3",
        "value.id / 1 == value.id && key + 'x' == '42x' && value.tags.exists_one(t, [t] + ['a'] == ['a', 'a'])",
        "timestamp('2026-01-01T01:00:00+02:00').getHours() == 23 && duration('1h30m') == duration('5400s')",
        r"!value.user.name.matches('^\\w+$') && key.matches('^[\\d\\s]+\\b$') && !key.matches('^\\w{500}$')",
    ] {
        assert_eq!(run(filter, ORDER.as_bytes()), Ok(true), "{filter}");
        assert_eq!(run(&format!("!({filter})"), ORDER.as_bytes()), Ok(false), "{filter}");
    }
}

#[test]
fn values_that_are_not_json_are_text_or_bytes() {
    for text in ["hello", "007", "+1", "{} x", "", "inf"] {
        assert_eq!(run(&format!("value == '{text}'"), text.as_bytes()), Ok(true), "{text}");
    }
    assert_eq!(run(r"value == b'\xff'", b"\xff"), Ok(true));
    let deep = "[".repeat(5_000) + &"]".repeat(5_000);
    assert_eq!(run("size(value) == 1", deep.as_bytes()), Ok(true));
}

#[test]
fn errors_name_their_cause() {
    for (filter, cause) in [
        ("value.a >", "column"),
        ("amount > 1", "value.amount"),
        ("key.includes('a')", "unknown function `includes`"),
        ("key.matches('(')", "unclosed group"),
        ("key.matches(key)", "in quotes"),
        ("value.count", "returns int"),
        ("value.none == 1", "none"),
        ("duration('1h 30m') > duration('0')", "without spaces"),
        ("value.big * 2 > 0", "overflow"),
        ("value.count / 0 > 0", "division by zero"),
        ("key * 2 > 0", "string and int"),
    ] {
        let error = run(filter, ORDER.as_bytes()).unwrap_err();
        assert!(error.contains(cause), "{filter}: {error}");
    }
}

#[test]
fn no_filter_exhausts_the_stack() {
    let shapes = [
        ("(", ")"),
        ("[", "]"),
        ("1+", ""),
        ("", ".a"),
        ("", "[0]"),
        ("int(", ")"),
        ("true?1:", ""),
        ("{1:", "}"),
        ("[1].map(x,", ")"),
    ];
    for (open, close) in shapes {
        for count in (1..60).chain([4000 / (open.len() + close.len())]) {
            // None of them returns a boolean.
            assert!(run(&format!("{}offset{}", open.repeat(count), close.repeat(count)), b"").is_err());
        }
    }
    assert_eq!(run(&("offset == 1 || ".repeat(200) + "true"), b""), Ok(true));
}

#[test]
fn loops_and_growing_values_run_out_of_budget() {
    let list = format!("[{}0]", "0,".repeat(999));
    assert_eq!(run("value.all(x, x == 0)", list.as_bytes()), Ok(true));
    for filter in [
        "value.all(a, value.all(b, value.all(c, true)))".to_owned(),
        format!(
            "size([value_text]{}) > 0",
            ".map(x, [x,x,x,x,x,x,x,x,x,x,x,x])".repeat(8)
        ),
    ] {
        assert!(
            run(&filter, list.as_bytes()).unwrap_err().contains("too costly"),
            "{filter}"
        );
    }
}

#[test]
fn mistakes_in_constants_and_calls_fail_on_each_record() {
    let smallest = "(-9223372036854775807 - 1)";
    let overflows = [" / -1", " % -1", " * -1"].map(|rest| format!("{smallest}{rest} == 1"));
    let others = [
        "int(1e99) == 1",
        "uint(-1) == 1u",
        "key.contains()",
        "size() == 1",
        "timestamp.getHours('Mars') == 1",
        "timestamp('9999-12-31T23:59:59Z') + duration('2000000h') < timestamp",
    ];
    for filter in overflows.iter().map(String::as_str).chain(others) {
        assert!(Filter::compile(filter).is_ok(), "{filter}");
        assert!(!judge(filter, b"").unwrap_err().is_absent_field, "{filter}");
    }
}

#[test]
fn a_missing_field_does_not_hide_a_spent_budget() {
    let list = format!("[{}0]", "0,".repeat(999));
    let error = judge("value.a || value.all(a, value.all(b, true))", list.as_bytes()).unwrap_err();
    assert!(error.text.contains("too costly") && !error.is_absent_field, "{error:?}");
}

#[test]
fn compile_errors_have_a_line_and_a_column() {
    for (filter, start) in [
        (
            "'é' == vaule",
            "column 8: unknown variable `vaule`; did you mean `value`?",
        ),
        ("true &&\n  window.start", "line 2, column 3: unknown variable `window`"),
        ("€", "column 1: "),
    ] {
        let error = Filter::compile(filter).err().unwrap();
        assert!(error.starts_with(start), "{error}");
    }
}

#[test]
fn integer_division_and_has_follow_plain_cel() {
    assert_eq!(
        run("7 / 2 == 3 && !has(value.a) && !has(value.?a.b) // a comment", b"{}"),
        Ok(true)
    );
    for value in ["null", "text", "[1]", "1"] {
        assert!(
            judge("!has(value.a)", value.as_bytes()).unwrap_err().is_absent_field,
            "{value}"
        );
    }
}
