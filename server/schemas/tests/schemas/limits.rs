//! Schemas and values that exceed a limit are refused, without exhausting the stack or the memory.

use schemas::store::Code;
use schemas::{Framed, Style};
use serde_json::{Value, json};

use crate::topic::{Topic, decode, parse};

fn refusal(format: &str, schema: impl Into<Value>) -> String {
    let error = Topic::default()
        .register("a", json!({"schemaType": format, "schema": schema.into()}))
        .unwrap_err();
    format!("{:?} {error}", error.code)
}

fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    [open.repeat(depth), inner.to_owned(), close.repeat(depth)].concat()
}

/// Each definition refers to the next.
fn chain(length: usize, link: impl Fn(Value) -> Value) -> Value {
    let next = |at: usize| json!({"$ref": format!("#/definitions/{at}")});
    let definitions = (0..length)
        .map(|at| (at.to_string(), link(next(at + 1))))
        .chain([(length.to_string(), json!({"type": "integer"}))]);
    json!({"allOf": [next(0)], "definitions": Value::Object(definitions.collect())})
}

#[test]
fn a_schema_beyond_a_limit_is_refused() {
    let forward = Vec::from_iter((0..5000).map(|at| json!({"type": "record", "name": format!("R{at}"), "fields": [{"name": "a", "type": format!("R{}", (at + 1) % 5000)}]})));
    for (found, expected) in [
        (
            refusal("AVRO", json!({"type": "int", "a": "x".repeat(1 << 20)})),
            "TooLarge",
        ),
        (
            refusal("AVRO", nested(r#"{"type":"array","items":"#, r#""int""#, "}", 101)),
            "nested more than 100",
        ),
        (refusal("AVRO", forward), "nested more than 100"),
        (refusal("JSON", nested("[", "", "]", 100_000)), "nested more than 100"),
        (refusal("JSON", json!({"$ref": "#"})), "loop"),
        (
            refusal("JSON", json!({"anyOf": [{"type": "null"}, {"not": {"$ref": "#"}}]})),
            "loop",
        ),
        (refusal("JSON", chain(10_000, |next| next)), "chain"),
        (
            refusal("JSON", chain(40, |next| json!({"allOf": [next, next]}))),
            "subschemas",
        ),
        (
            refusal("JSON", json!({"$ref": "http://127.0.0.1:1/a.json"})),
            "never fetched",
        ),
        (
            refusal("JSON", json!({"properties": {"a": {"$ref": "file:///etc/hostname"}}})),
            "never fetched",
        ),
        (refusal("JSON", json!({"pattern": "((?=.*a).)*"})), "takes too long"),
        (
            refusal("JSON", json!({"pattern": "((a{1000}){1000}){1000}"})),
            "InvalidSchema",
        ),
        (
            refusal("PROTOBUF", nested("message A {", "", "}", 5000)),
            "InvalidSchema",
        ),
        (
            refusal("PROTOBUF", format!("option (a) = {};", nested("{a:", "1", "}", 50_000))),
            "nested more than",
        ),
    ] {
        assert!(found.contains(expected), "{found:.300}");
    }
}

#[test]
fn a_long_chain_of_types_is_registered_and_its_comparison_ends() {
    let messages =
        String::from_iter((0..3000).map(|at| format!("message M{at} {{ optional M{} a = 1; }}", (at + 1) % 3000)));
    for (format, schema, changed) in [
        (
            "JSON",
            chain(8000, |next| json!({"items": next})),
            chain(8001, |next| json!({"items": next})),
        ),
        (
            "PROTOBUF",
            messages.clone().into(),
            format!("{messages} message N {{}}").into(),
        ),
    ] {
        let mut topic = Topic::default();
        topic
            .register("a", json!({"schemaType": format, "schema": schema}))
            .unwrap();
        let error = topic
            .register("a", json!({"schemaType": format, "schema": changed}))
            .unwrap_err();
        assert!(error.message.contains("too complex"), "{error}");
    }
}

#[test]
fn a_schema_has_at_most_a_thousand_references_and_each_counts_once() {
    let mut topic = Topic::default();
    let reference = |at: usize| json!({"name": format!("E{at}"), "subject": format!("s{at}"), "version": 1});
    let enumeration = |at: usize, references: Vec<Value>| json!({"schema": {"type": "enum", "name": format!("E{at}"), "symbols": []}, "references": references});
    for at in 0..1000 {
        // Without the memory of what was visited, the first 60 would have 2^60 paths.
        let references = (at.max(2) - 2..at).filter(|_| at < 60).map(reference);
        topic
            .register(&format!("s{at}"), enumeration(at, references.collect()))
            .unwrap();
    }
    topic
        .register("s1000", enumeration(1000, (0..1000).map(reference).collect()))
        .unwrap();
    let error = topic
        .register("a", enumeration(1001, vec![reference(1000)]))
        .unwrap_err();
    assert!(
        error.code == Code::InvalidSchema && error.message.contains("at most 1000"),
        "{error}"
    );
}

#[test]
fn a_value_beyond_a_limit_is_refused() {
    let list = r#"{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}"#;
    let wide = json!({"type": "array", "items": {"type": "record", "name": "R", "fields": [{"name": "x".repeat(1000), "type": "null"}]}}).to_string();
    let endless = r#"{"type":"record","name":"L","fields":[{"name":"next","type":"L","default":{}}]}"#;
    let framed = |payload: &[u8]| [&[0, 0, 0, 0, 1], payload].concat();
    let many = framed(&[0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]);
    let any = parse(
        "PROTOBUF",
        "syntax = 'proto3'; message A { google.protobuf.Any a = 1; }",
    );
    let wrap =
        |inner: Vec<u8>, head: &[u8]| [head, &[inner.len() as u8 | 0x80, (inner.len() >> 7) as u8], &inner].concat();
    let packed = (0..500).fold(Vec::new(), |inner, _| wrap(wrap(inner, b"\x0a\x01A\x12"), b"\x0a"));
    for (schema, bytes, expected) in [
        (
            parse("AVRO", r#"{"type":"array","items":"null"}"#),
            many.clone(),
            "items",
        ),
        (parse("AVRO", &wide), many.clone(), "larger than 8 MiB"),
        (parse("AVRO", r#""bytes""#), many, "end too early"),
        (parse("AVRO", list), framed(&[2; 100_000]), "nested more than 100"),
        (parse("AVRO", endless), framed(&[]), "nested more than 100"),
        (any, framed(&[&[0], &packed[..]].concat()), "nested more than 100"),
    ] {
        assert!(
            decode(&schema, &bytes, Style::Plain).unwrap_err().contains(expected),
            "{expected}"
        );
        assert!(schema.check(&Framed::of(&bytes, None).unwrap()).is_err());
    }
    let refused = |format, schema: &str, json: &str| {
        parse(format, schema)
            .encode(1, json, None, Style::Plain)
            .unwrap_err()
            .reason
    };
    assert!(refused("AVRO", endless, "{}").contains("nested more than 100"));
    assert!(refused("JSON", "{}", &nested("[", "", "]", 101)).contains("nested more than 100"));
}

#[test]
fn a_recursive_json_schema_checks_a_deep_value_in_linear_time_and_on_a_small_stack() {
    let mut long = chain(45, |next| json!({"allOf": [next]}));
    long["definitions"]["45"] = json!({"type": "array", "items": {"$ref": "#"}});
    let branching = json!({"anyOf": [{"type": "array", "items": {"$ref": "#"}}, {"type": "array", "items": {"$ref": "#"}, "minItems": 0}]});
    for schema in [long, branching] {
        let schema = parse("JSON", &schema.to_string());
        assert!(schema.encode(1, &nested("[", "", "]", 10), None, Style::Plain).is_ok());
        for depth in [10, 100] {
            assert!(
                schema
                    .encode(1, &nested("[", "1", "]", depth), None, Style::Plain)
                    .is_err()
            );
        }
    }
}
