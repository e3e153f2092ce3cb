//! The schema for editors has the same names, choices and limits as the parser.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::file::document::{ALLOWANCES, FILE_FIELDS, GUARANTEES, PIPELINE_FIELDS, TOPIC_FIELDS};
use crate::file::edits::{FILTER_FIELDS, TOMBSTONE_RULES};
use crate::file::operation::{EMIT_MODES, JOIN_KINDS, JOIN_TYPES, UNITS, WINDOW_FIELDS, WINDOW_TYPES};
use crate::file::sink::{
    CONCURRENCY_MAX, FILES_FIELDS, HTTP_FIELDS, POSTGRES_FIELDS, REPLY_FIELDS, SINK_FIELDS, UPSERT_COLUMNS_MAX,
};
use crate::file::step::{
    AGGREGATE_FIELDS, DEDUPE_FIELDS, DELAY_FIELDS, EXPLODE_FIELDS, JOIN_FIELDS, KINDS, LOOKUP_FIELDS, ROUTE_FIELDS,
    SCRIPT_FIELDS, SORT_FIELDS, TABLE_FIELDS, WASM_FIELDS,
};
use crate::file::webhook::{SOURCE_FIELDS, WEBHOOK_FIELDS};
use crate::file::{FIELDS_MAX, NAME_LENGTH_MAX, PIPELINES_MAX, ROUTES_MAX, SCHEMA, STEPS_MAX, TOPICS_MAX};

fn at(pointer: &str) -> Value {
    let schema: Value = serde_json::from_str(SCHEMA).unwrap();
    schema
        .pointer(pointer)
        .unwrap_or_else(|| panic!("the schema lacks {pointer}"))
        .clone()
}

fn names<T>(choices: &[(&str, T)]) -> Value {
    choices.iter().map(|(name, _)| *name).collect()
}

#[test]
fn the_schema_describes_the_fields_that_the_parser_knows() {
    for (pointer, known) in [
        ("", FILE_FIELDS),
        ("/definitions/topic", TOPIC_FIELDS),
        ("/definitions/pipeline", PIPELINE_FIELDS),
        ("/definitions/source", SOURCE_FIELDS),
        ("/definitions/webhook", WEBHOOK_FIELDS),
        ("/definitions/sink", SINK_FIELDS),
        ("/definitions/http", HTTP_FIELDS),
        ("/definitions/postgres", POSTGRES_FIELDS),
        ("/definitions/files", FILES_FIELDS),
        ("/definitions/reply", REPLY_FIELDS),
        ("/definitions/step", KINDS),
        ("/definitions/filter", FILTER_FIELDS),
        ("/definitions/explode", EXPLODE_FIELDS),
        ("/definitions/route", ROUTE_FIELDS),
        ("/definitions/dedupe", DEDUPE_FIELDS),
        ("/definitions/sort", SORT_FIELDS),
        ("/definitions/delay", DELAY_FIELDS),
        ("/definitions/aggregate", AGGREGATE_FIELDS),
        ("/definitions/window", WINDOW_FIELDS),
        ("/definitions/lookup", LOOKUP_FIELDS),
        ("/definitions/join", JOIN_FIELDS),
        ("/definitions/table", TABLE_FIELDS),
        ("/definitions/script", SCRIPT_FIELDS),
        ("/definitions/wasm", WASM_FIELDS),
    ] {
        let object = at(pointer);
        let properties = object["properties"].as_object().unwrap();
        let described: BTreeSet<&str> = properties.keys().map(String::as_str).collect();
        assert_eq!(described, BTreeSet::from_iter(known.iter().copied()), "{pointer}");
        assert!(properties.values().all(|it| it["description"].is_string()), "{pointer}");
        assert_eq!(object["additionalProperties"], Value::Bool(false), "{pointer}");
    }
}

#[test]
fn the_schema_has_the_choices_and_the_limits_of_the_parser() {
    for (pointer, expected) in [
        ("/definitions/pipeline/properties/guarantee/enum", names(GUARANTEES)),
        (
            "/definitions/allowance/enum",
            ALLOWANCES.iter().map(|it| it.name()).collect::<Value>(),
        ),
        ("/definitions/aggregate/properties/emit/enum", names(EMIT_MODES)),
        ("/definitions/filter/properties/tombstones/enum", names(TOMBSTONE_RULES)),
        ("/definitions/window/properties/type/enum", names(WINDOW_TYPES)),
        ("/definitions/window/properties/unit/enum", names(UNITS)),
        ("/definitions/join/properties/type/enum", names(JOIN_TYPES)),
        ("/definitions/join/properties/kind/enum", names(JOIN_KINDS)),
        (
            "/definitions/http/properties/concurrency/maximum",
            Value::from(CONCURRENCY_MAX),
        ),
        (
            "/definitions/postgres/properties/upsert/maxItems",
            Value::from(UPSERT_COLUMNS_MAX),
        ),
        ("/properties/topics/maxProperties", Value::from(TOPICS_MAX)),
        ("/properties/pipelines/maxProperties", Value::from(PIPELINES_MAX)),
        (
            "/definitions/pipeline/properties/steps/maxItems",
            Value::from(STEPS_MAX),
        ),
        (
            "/definitions/step/properties/set/maxProperties",
            Value::from(FIELDS_MAX),
        ),
        ("/definitions/step/properties/route/maxItems", Value::from(ROUTES_MAX)),
        ("/definitions/name/maxLength", Value::from(NAME_LENGTH_MAX)),
    ] {
        assert_eq!(at(pointer), expected, "{pointer}");
    }
}
