//! Which schemas can be registered, and what their patterns then mean.

use schemas::Style;
use schemas::store::{Code, Mode};
use serde_json::{Value, json};

use crate::topic::{Topic, parse};

fn register(format: &str, schema: &Value) -> Result<(), String> {
    match Topic::default().register("a", json!({"schemaType": format, "schema": schema})) {
        Ok(_) => Ok(()),
        Err(error) => {
            assert_eq!(error.code, Code::InvalidSchema);
            Err(error.to_string())
        }
    }
}

fn allows(schema: &Value, value: &Value) -> bool {
    register("JSON", schema).unwrap();
    let parsed = parse("JSON", &schema.to_string());
    parsed.encode(1, &value.to_string(), None, Style::Plain).is_ok()
}

#[test]
fn patterns_may_have_a_dash_beside_a_class_lookaround_and_backreferences() {
    for (pattern, matching, others) in [
        (r"^[\w-.]+$", "a-b.c", &["a/b"][..]),
        (r"^[+-\d]+\d-\d$", "+-11-2", &[",1-2"]),
        (r"^(?=.*\d)(?=.*[)A-Z]).{4,}$", "abC1", &["abc1", "abCD", "C1"]),
        (r"^(?!\s*$|(a|b)$).+", "ab", &["  ", "a", ""]),
        (r"(?=.*\d)(?=.*[a-z]).{4,}", "-ab1", &["abcd", "a1"]),
        (r"^((?!--)[\w-.])*$", "a-b-c", &["a--b"]),
        (
            r"^((?!-)[a-z-]{1,63}(?<!-)\.)+[a-z]{2,6}$",
            "a-b.org",
            &["a-.org", "-a.org"],
        ),
        (r#"^(["'])\w*\1$"#, "'a'", &["'a\""]),
    ] {
        let schema = json!({"properties": {"pattern": {"pattern": pattern, "allOf": [{"maxLength": 9}]}}});
        for value in [json!(matching), json!(7)] {
            assert!(allows(&schema, &json!({"pattern": value})), "{pattern} {value}");
        }
        for other in others {
            assert!(!allows(&schema, &json!({"pattern": other})), "{pattern} {other}");
        }
    }

    let by_name = json!({"patternProperties": {r"^[\w-.]+$": {"type": "integer"}}, "additionalProperties": false});
    assert!(allows(&by_name, &json!({"a-b": 1})) && !allows(&by_name, &json!({"a/b": 1})));

    let unless_prefixed = json!({"patternProperties": {"^(?!x-)": {"type": "integer"}}});
    assert!(allows(&unless_prefixed, &json!({"a": 1, "x-a": ""})) && !allows(&unless_prefixed, &json!({"a": ""})));

    let data = json!({"pattern": r"[\w-.]"});
    assert!(allows(&json!({"const": data}), &data));
}

#[test]
fn a_match_that_takes_too_long_is_refused_even_where_it_must_fail() {
    let schema = json!({"not": {"pattern": "^((?!b)a*)*c$"}});
    assert!(allows(&schema, &json!("aa")) && !allows(&schema, &json!("aac")));

    let long = json!("a".repeat(100)).to_string();
    let error = parse("JSON", &schema.to_string())
        .encode(1, &long, None, Style::Plain)
        .unwrap_err();
    assert!(error.to_string().contains("backtracking"), "{error}");

    for pattern in ["^((?=.*a).)*$", "(x(?:(?<=a+)b)){2,}"] {
        let error = register("JSON", &json!({"pattern": pattern})).unwrap_err();
        assert!(error.contains("repeats a lookaround"), "{pattern}: {error}");
    }
    for pattern in [r"^(?=.*a)(b)*$", r"^((?=a{1,3})\w)+$", r"(\(?=[*]\+)+"] {
        register("JSON", &json!({"pattern": pattern})).unwrap();
    }
}

#[test]
fn a_relative_id_may_have_folders() {
    for id in [
        "shop/order.json",
        "./shop/v1/order.json#",
        "shop/",
        "../shop/order.json",
    ] {
        let schema = json!({
            "$id": id,
            "properties": {"count": {"$ref": "#/definitions/count"}, "line": {"$ref": "#/definitions/line"}},
            "definitions": {
                "count": {"type": "integer"},
                "line": {"$id": "parts/line.json", "items": {"$ref": "#/definitions/name"}, "definitions": {"name": {"type": "string"}}},
            },
        });
        assert!(allows(&schema, &json!({"count": 1, "line": ["a"]})), "{id}");
        assert!(!allows(&schema, &json!({"count": "1"})), "{id}");
        assert!(!allows(&schema, &json!({"line": [1]})), "{id}");
    }
}

#[test]
fn a_descriptor_with_editions_or_an_unknown_syntax_is_refused() {
    // Each has a name and a syntax: `editions`, `proto4` and the empty one.
    for (descriptor, reason) in [
        ("CgFhYghlZGl0aW9ucw==", "editions are not"),
        ("CgFhYgZwcm90bzQ=", "proto4"),
    ] {
        let error = register("PROTOBUF", &json!(descriptor)).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    assert_eq!(register("PROTOBUF", &json!("CgFhIgMKAU1iAA==")), Ok(()));
}

fn record_with(field: &Value) -> Value {
    json!({"type": "record", "name": "R", "fields": [field]})
}

#[test]
fn a_new_avro_schema_needs_valid_names_and_defaults() {
    let point = json!({"type": "record", "name": "P", "fields": [{"name": "x", "type": "int"}]});
    let with_default = |of: Value, default: Value| json!({"name": "a", "type": of, "default": default});

    for (field, is_valid) in [
        (json!({"name": "größe_2", "type": "int"}), true),
        (json!({"name": "a-b", "type": "int"}), false),
        (json!({"name": "1a", "type": "int"}), false),
        (
            json!({"name": "a", "type": {"type": "fixed", "name": "F F", "size": 1}}),
            false,
        ),
        (
            json!({"name": "a", "type": {"type": "enum", "name": "E", "symbols": ["N/A"]}}),
            false,
        ),
        (with_default(json!("int"), json!("zero")), false),
        (with_default(json!("int"), json!(1_u64 << 31)), false),
        (with_default(json!("string"), json!(null)), false),
        (with_default(json!("double"), json!("NaN")), true),
        (with_default(json!(["string", "null"]), json!(null)), true),
        (
            with_default(json!({"type": "array", "items": "long"}), json!([1, 1.5])),
            false,
        ),
        (with_default(point.clone(), json!({"x": 1})), true),
        (with_default(point.clone(), json!({})), false),
    ] {
        assert_eq!(register("AVRO", &record_with(&field)).is_ok(), is_valid, "{field}");
    }
}

#[test]
fn an_imported_avro_schema_may_break_those_rules_and_is_found_again() {
    let schema = record_with(&json!({"name": "a-b", "type": "int", "default": "zero"}));
    let mut topic = Topic::default();

    topic.change(|store| store.set_mode("", Mode::Import, false)).unwrap();
    topic.register("a", json!({"schema": schema, "id": 7})).unwrap();
    topic
        .change(|store| store.set_mode("", Mode::Readwrite, false))
        .unwrap();

    assert_eq!(topic.register("a", json!({"schema": schema})).unwrap().id, 7);
}
