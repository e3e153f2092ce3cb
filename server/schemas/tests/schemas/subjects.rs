//! The rules of the store, and the bugs that other registries have had with them.

use std::collections::BTreeMap;

use proptest::prelude::*;
use schemas::SchemaKey;
use schemas::store::{Candidate, Code, Config, Deleted, Level, Mode, Record, Store, Which};
use serde_json::{Value, json};

use crate::topic::{Topic, candidate, parse};

/// Each is compatible with all others.
fn avro(number: usize) -> Value {
    json!({"schema": {"type": "record", "name": "R", "fields": [{"name": format!("f{number}"), "type": "int", "default": 0}]}})
}

fn with(mut body: Value, more: Value) -> Value {
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    body
}

fn record(key: &str, value: Option<&str>) -> Record {
    Record {
        key: key.into(),
        value: value.map(Into::into),
    }
}

fn text_of(store: &Store, id: i32) -> Option<String> {
    store
        .holders(SchemaKey::Id(id), "")
        .next()
        .map(|it| it.content.text.clone())
}

#[test]
fn a_version_whose_key_has_an_old_spelling_stays_deleted_after_compaction() {
    let mut topic = Topic::default();
    let value = r#"{"subject":"a","version":1,"id":7,"schema":"\"int\"","deleted":false}"#;
    topic.append([record(
        r#"{"subject":"a","version":1,"magic":0,"keytype":"SCHEMA"}"#,
        Some(value),
    )]);
    topic
        .change(|it| it.delete_version("a", Which::Number(1), false))
        .unwrap();
    assert_eq!(text_of(&topic.compacted().store, 7).unwrap(), "\"int\"");
    topic
        .change(|it| it.delete_version("a", Which::Number(1), true))
        .unwrap();
    let mut restarted = topic.compacted();
    assert_eq!(text_of(&restarted.store, 7), None);
    assert_eq!(restarted.register("b", avro(0)).unwrap().id, 8);
}

#[test]
fn unreadable_records_are_counted_and_an_unparsable_schema_is_served() {
    let mut topic = Topic::default();
    let key = r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#;
    topic.append([
        record(key, Some(r#"{"id":3,"schema":"{broken"}"#)),
        record(key, Some("[")),
        record("garbage", None),
    ]);
    assert_eq!(
        (topic.store.skipped(), text_of(&topic.store, 3).unwrap().as_str()),
        (2, "{broken")
    );
    assert_eq!(
        topic
            .store
            .look_up("a", &candidate(json!({"schema": "{broken"})), Deleted::Hidden)
            .unwrap()
            .id,
        3
    );
    assert!(
        topic
            .register("a", avro(0))
            .unwrap_err()
            .message
            .contains("version 1 cannot be compared")
    );
    assert_eq!(topic.register("b", avro(0)).unwrap().id, 4);
}

#[test]
fn a_deleted_topic_does_not_free_its_ids() {
    let mut topic = Topic::default();
    topic.register("a", avro(0)).unwrap();
    topic.store.reset();
    assert_eq!(topic.register("a", avro(1)).unwrap().id, 2);
}

#[test]
fn a_soft_deleted_schema_comes_back_with_its_id_as_a_new_version() {
    let mut topic = Topic::default();
    for number in 1..=2 {
        topic.register("a", avro(number)).unwrap();
    }
    for _ in 1..=2 {
        topic.change(|it| it.delete_version("a", Which::Latest, false)).unwrap();
    }
    assert_eq!(topic.store.subjects("", Deleted::Hidden).count(), 0);
    let again = topic.register("a", avro(1)).unwrap();
    assert_eq!(
        (
            again.id,
            again.number,
            topic.store.subjects("", Deleted::Hidden).count()
        ),
        (1, 3, 1)
    );
}

#[test]
fn a_referrer_blocks_a_deletion_and_the_last_version_takes_the_settings_along() {
    let mut topic = Topic::default();
    topic.register("a", avro(0)).unwrap();
    topic
        .change(|it| {
            it.update_config(
                "a",
                Config {
                    compatibility_level: Some(Level::None),
                    ..Config::default()
                },
            )
        })
        .unwrap();
    topic
        .register(
            "b",
            json!({"schema": ["null", "R"], "references": [{"name": "R", "subject": "a", "version": -1}]}),
        )
        .unwrap();
    let mut delete = |subject, is_permanent| {
        topic
            .change(|it| it.delete_subject(subject, is_permanent))
            .map_err(|it| it.code)
            .err()
    };
    let outcomes = [
        ("a", false),
        ("b", true),
        ("b", false),
        ("b", false),
        ("a", false),
        ("a", true),
        ("b", true),
        ("a", true),
    ]
    .map(|it| delete(it.0, it.1));
    use Code::*;
    assert_eq!(
        outcomes,
        [
            Some(ReferenceExists),
            Some(SubjectNotSoftDeleted),
            None,
            Some(SubjectSoftDeleted),
            None,
            Some(ReferenceExists),
            None,
            None
        ]
    );
    assert_eq!(topic.store.own_config("a"), None);
}

#[test]
fn a_read_only_subject_answers_for_a_known_schema_and_an_override_beats_its_mode() {
    let mut topic = Topic::default();
    topic.register("a", avro(0)).unwrap();
    topic.change(|it| it.set_mode("a", Mode::Readwrite, false)).unwrap();
    topic
        .change(|it| it.set_mode("", Mode::ReadonlyOverride, false))
        .unwrap();
    assert_eq!(topic.register("a", avro(0)).unwrap().id, 1);
    assert_eq!(topic.register("a", avro(1)).unwrap_err().code, Code::NotPermitted);
}

#[test]
fn an_import_keeps_the_text_and_never_overwrites_an_id_or_a_version() {
    let mut topic = Topic::default();
    topic.register("a", avro(0)).unwrap();
    assert_eq!(
        topic.register("a", with(avro(1), json!({"id": 9}))).unwrap_err().code,
        Code::NotPermitted
    );
    assert_eq!(
        topic
            .change(|it| it.set_mode("", Mode::Import, false))
            .unwrap_err()
            .code,
        Code::NotPermitted
    );
    topic.change(|it| it.set_mode("", Mode::Import, true)).unwrap();
    let mut import = |id, version| {
        topic
            .register("a", json!({"schema": " \"int\"", "id": id, "version": version}))
            .map_err(|it| it.code)
    };
    assert_eq!(
        [import(1, 2).err(), import(5, 1).err()],
        [Some(Code::NotPermitted), Some(Code::IdMismatch)]
    );
    assert_eq!(import(5, 4).unwrap().content.text, " \"int\"");
}

#[test]
fn metadata_passes_to_the_next_version_and_a_given_version_is_written_into_it() {
    let mut topic = Topic::default();
    topic
        .register(
            "a",
            with(avro(0), json!({"metadata": {"properties": {"owner": "ada"}}})),
        )
        .unwrap();
    assert_eq!(topic.register("a", avro(0)).unwrap().number, 1);
    assert_eq!(
        topic
            .register("a", with(avro(1), json!({"version": 3})))
            .unwrap_err()
            .code,
        Code::InvalidSchema
    );
    let second = topic.register("a", with(avro(1), json!({"version": 2}))).unwrap();
    assert_eq!(
        json!(second.content.metadata),
        json!({"properties": {"confluent:version": "2", "owner": "ada"}})
    );
    assert_eq!(
        topic
            .register("a", with(avro(0), json!({"version": -1})))
            .unwrap()
            .number,
        3
    );
}

#[test]
fn a_refusal_names_each_field_and_its_fix_and_a_transitive_level_sees_older_versions() {
    let mut topic = Topic::default();
    let trip = |fields: Value| json!({"schema": {"type": "record", "name": "Trip", "fields": fields}});
    topic.register("a", trip(json!([]))).unwrap();
    topic
        .register("a", trip(json!([{"name": "seats", "type": "int", "default": 1}])))
        .unwrap();
    let required = trip(json!([{"name": "seats", "type": "int"}]));
    assert!(
        topic
            .store
            .check("a", &candidate(required.clone()), None)
            .unwrap()
            .incompatible
            .is_empty()
    );
    let config = Config {
        compatibility_level: Some(Level::BackwardTransitive),
        ..Config::default()
    };
    topic.change(|it| it.update_config("", config)).unwrap();
    let message = topic.register("a", required).unwrap_err().message;
    assert!(
        message.ends_with(
            "`seats`: the new schema needs this field, but version 1 does not write it; give `seats` a default"
        ),
        "{message}"
    );
    assert!(
        topic
            .store
            .check("unknown", &candidate(avro(0)), Some(Which::Latest))
            .unwrap()
            .incompatible
            .is_empty()
    );
}

#[test]
fn a_descriptor_finds_its_text_and_keeps_its_options() {
    let text = r#"syntax = "proto3"; package city; import "confluent/meta.proto"; option java_package = "org.city";
        message Trip { map<string, Leg> legs = 1; optional string pass_word = 2 [(confluent.field_meta) = { tags: ["PII"] }, deprecated = true];
          oneof pay { bool cash = 3; } reserved 9 to 11; message Leg { enum Kind { A = 0; B = -1; } } }"#;
    let mut topic = Topic::default();
    topic
        .register("a", json!({"schemaType": "PROTOBUF", "schema": text}))
        .unwrap();
    let descriptor =
        candidate(json!({"schemaType": "PROTOBUF", "schema": parse("PROTOBUF", text).serialized().unwrap()}));
    let printed = parse("PROTOBUF", descriptor.schema.as_ref().unwrap()).text(true);
    assert_eq!(printed, parse("PROTOBUF", text).text(true));
    assert_eq!(
        topic
            .store
            .look_up(
                "a",
                &Candidate {
                    normalizes: true,
                    ..descriptor
                },
                Deleted::Hidden
            )
            .unwrap()
            .id,
        1
    );
}

#[test]
fn a_schema_that_refers_to_itself_gets_a_second_version() {
    let mut topic = Topic::default();
    for (number, limit) in [(1, 5), (2, 6)] {
        let schema = json!({"type": "object", "maxProperties": limit, "properties": {"next": {"$ref": "#"}}});
        assert_eq!(
            topic
                .register("a", json!({"schemaType": "JSON", "schema": schema}))
                .unwrap()
                .number,
            number
        );
    }
}

#[test]
fn a_repeated_field_number_is_refused() {
    let body =
        json!({"schemaType": "PROTOBUF", "schema": "syntax = 'proto3'; message A { int32 a = 1; int32 b = 1; }"});
    assert_eq!(
        Topic::default().register("a", body).unwrap_err().code,
        Code::InvalidSchema
    );
}

proptest! {
    /// Three nodes decide on what they have read, and only a change that continues the log is appended. Nodes restart after compactions.
    #[test]
    fn no_id_gets_two_schemas_and_every_node_reads_the_same(steps in prop::collection::vec((0..3_usize, 0..9_u8, 0..2_usize, 0..5_usize), 1..80)) {
        let (mut log, mut given) = (Topic::default(), BTreeMap::new());
        let mut nodes = [(); 3].map(|()| (Topic::default(), 0));
        for (node, action, subject, schema) in steps {
            let ((own, next), subject) = (&mut nodes[node], ["a", "b"][subject]);
            if action == 8 {
                (*own, *next) = (log.compacted(), log.records.len());
            }
            if action % 2 == 0 || schema > 0 {
                own.append(log.records[std::mem::replace(next, log.records.len())..].to_vec());
            }
            let (store, mut registered) = (&own.store, None);
            let records = match action {
                0..=2 => store.register(subject, &candidate(avro(schema))).map(|it| (registered = Some(it.answer), it.records).1),
                3 | 4 => store.delete_version(subject, Which::Number(schema as i32), action == 4).map(|it| it.records),
                _ => store.delete_subject(subject, action > 5).map(|it| it.records),
            };
            if *next == log.records.len() {
                let state = |store: &Store| {
                    let versions = ["a", "b"].into_iter().flat_map(|it| store.versions(it, Deleted::Included).unwrap_or_default());
                    (store.highest_id("."), Vec::from_iter(versions.map(|it| (it.subject.clone(), it.number, it.id, it.is_deleted))))
                };
                prop_assert_eq!(state(store), state(&log.store));
                log.append(records.unwrap_or_default());
                if let Some(version) = registered {
                    prop_assert_eq!(*given.entry(version.id).or_insert(schema), schema);
                }
            }
        }
    }
}

#[test]
fn versions_that_are_not_stored_yet_do_not_share_a_parsed_schema() {
    let topic = Topic::default();
    for text in [r#""int""#, r#""string""#] {
        let answer = topic
            .store
            .register("a", &candidate(json!({"schema": text})))
            .unwrap()
            .answer;
        assert_eq!(topic.store.source(&answer).schema().unwrap().text(false), text);
    }
}

#[test]
fn a_mirror_follows_a_subject_that_is_deleted_and_begun_again() {
    let (mut store, shown) = (
        Store::default(),
        |id: i32, text: &str| json!({"id": id, "schema": text}),
    );
    store.adopt("a", 1, &shown(1, r#""int""#), true).unwrap();
    store.adopt("a", 2, &shown(2, r#""long""#), true).unwrap();
    store.adopt("a", 2, &shown(2, r#""long""#), false).unwrap();
    assert_eq!(store.version("a", Which::Latest, Deleted::Hidden).unwrap().id, 2);
    store.adopt("a", 1, &shown(3, r#""string""#), true).unwrap();
    store.keep_live("a", |it| it <= 1);
    let latest = store.version("a", Which::Latest, Deleted::Hidden).unwrap();
    assert_eq!(
        (latest.id, store.source(latest).schema().unwrap().text(false)),
        (3, r#""string""#.to_owned())
    );
}

proptest! {
    #[test]
    fn the_usual_spelling_of_a_subject_does_not_change_again(context in "[:.a]{0,8}", subject in "(:\\.|[:.a]){0,8}") {
        let usual = schemas::store::in_context(&context, &subject);
        prop_assert_eq!(schemas::store::in_context(".", &usual), usual);
    }
}

#[test]
fn new_metadata_cannot_move_an_inherited_reference() {
    let mut topic = Topic::default();
    for (subject, doc) in [("secret", "one"), ("secret", "two"), ("mine", "one"), ("mine", "two")] {
        let fixed = json!({"type": "fixed", "name": "F", "size": 1, "doc": doc});
        topic.register(subject, json!({"schema": fixed})).unwrap();
    }
    let reference = |subject, version| json!([{"name": "F", "subject": subject, "version": version}]);
    let text = json!({"type": "array", "items": "F"});
    topic
        .register("a", json!({"schema": text, "references": reference("secret", 1)}))
        .unwrap();
    let body = json!({"schema": " ", "metadata": {"properties": {"a": "b"}}, "references": reference("mine", 2)});
    assert_eq!(topic.register("a", body).unwrap().content.references[0].version, 1);
}

#[test]
fn the_refusal_of_a_renamed_field_suggests_an_alias() {
    let (mut topic, with) = (
        Topic::default(),
        |field| json!({"schema": {"type": "record", "name": "R", "fields": [field]}}),
    );
    topic
        .register("a", with(json!({"name": "old", "type": "int"})))
        .unwrap();
    let found = topic
        .store
        .check("a", &candidate(with(json!({"name": "new", "type": "int"}))), None)
        .unwrap();
    assert!(
        found.incompatible[0].fix.contains(r#"add "old" to its aliases"#),
        "{:?}",
        found.incompatible
    );
    topic
        .register(
            "a",
            with(json!({"name": "new", "type": "int", "aliases": ["old", "old"]})),
        )
        .unwrap();
}

#[test]
fn a_default_of_the_wrong_type_is_invalid_and_a_misleading_one_gets_a_warning() {
    let (mut topic, record) = (
        Topic::default(),
        |fields| json!({"schema": {"type": "record", "name": "R", "fields": fields}}),
    );
    topic.register("a", record(json!([]))).unwrap();
    let time = json!({"type": "long", "logicalType": "timestamp-millis"});
    let money = json!({"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2});
    for (kind, default, warnings) in [
        (&time, json!(0), Ok(0)),
        (&time, json!(null), Err(Code::InvalidSchema)),
        (&time, json!("2026-01-01T00:00:00Z"), Err(Code::InvalidSchema)),
        (&money, json!("\0"), Ok(0)),
        (&money, json!("0.00"), Ok(1)),
        (&money, json!(0), Err(Code::InvalidSchema)),
    ] {
        let new = candidate(record(json!([{"name": "due", "type": kind, "default": default}])));
        let found = topic.store.check("a", &new, Some(Which::Latest));
        assert_eq!(
            found
                .map(|found| (found.incompatible.len(), found.warnings.len()))
                .map_err(|error| error.code),
            warnings.map(|warnings| (0, warnings)),
            "{default}"
        );
    }
}
