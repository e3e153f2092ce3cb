//! The results that were recorded from Confluent's registry. tests/cases/schemas/README.md describes them.

use schemas::Style;
use schemas::store::{Candidate, Config, Deleted, Level, Which};
use serde_json::{Value, json};

use crate::topic::{Topic, candidate, decode, parse};

fn file(name: &str) -> Value {
    let path = format!("{}/../../tests/cases/schemas/{name}.json", env!("CARGO_MANIFEST_DIR"));
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Registers the side's references, and returns its request.
fn request(topic: &mut Topic, format: &Value, side: &Value, prefix: &str) -> Value {
    let references = list(&side["references"]).iter().map(|reference| {
        let subject = format!("{prefix}-{}", reference["name"].as_str().unwrap());
        let body = request(topic, format, reference, &subject);
        json!({"name": reference["name"], "subject": subject, "version": topic.register(&subject, body).unwrap().number})
    });
    let text = if format == "PROTOBUF" {
        side["schema"].clone()
    } else {
        side["schema"].to_string().into()
    };
    json!({"schemaType": format, "references": Vec::from_iter(references), "schema": text})
}

#[test]
fn each_pair_gets_the_recorded_verdicts_and_a_harmful_one_a_warning() {
    let mut wrong = Vec::new();
    for file in ["avro", "protobuf", "json-schema"].map(file) {
        assert_eq!(list(&file["cases"]).len(), 28);
        for case in list(&file["cases"]) {
            let mut topic = Topic::default();
            let [old, new] = ["old", "new"].map(|side| request(&mut topic, &file["schemaType"], &case[side], side));
            topic.register("trips", old).unwrap();
            let [backward, forward] = ["backward", "forward"].map(|it| case[it] == true);
            for (level, expected) in [
                (Level::Backward, backward),
                (Level::Forward, forward),
                (Level::Full, backward && forward),
            ] {
                let policy = serde_json::from_value(case["policy"].clone()).unwrap();
                let config = Config {
                    compatibility_level: Some(level),
                    compatibility_policy: policy,
                    ..Config::default()
                };
                topic.change(|it| it.update_config("trips", config)).unwrap();
                let found = topic
                    .store
                    .check("trips", &candidate(new.clone()), Some(Which::Latest))
                    .unwrap();
                let lacks_warning = case["harm"].is_string() && found.warnings.is_empty();
                if found.incompatible.is_empty() != expected
                    || lacks_warning
                    || found.incompatible.iter().any(|it| it.fix.is_empty())
                {
                    wrong.push(format!("{} at {level:?}: {found:?}", case["name"]));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn each_text_is_stored_with_the_recorded_spelling_and_guid() {
    for case in list(&file("texts")["cases"]) {
        for (normalizes, text, guid) in [(false, "stored", "guid"), (true, "normalized", "normalized_guid")] {
            let sent = candidate(json!({"schemaType": case["schemaType"], "schema": case["sent"]}));
            let mut topic = Topic::default();
            let version = topic
                .change(|it| it.register("a", &Candidate { normalizes, ..sent }))
                .unwrap();
            assert_eq!(version.content.text, case[text].as_str().unwrap(), "{}", case["name"]);
            assert_eq!(version.content.guid.to_string(), case[guid], "{}", case["name"]);
            let again = candidate(json!({"schemaType": case["schemaType"], "schema": case[text]}));
            assert!(
                topic.store.register("a", &again).unwrap().records.is_empty(),
                "{}",
                case["name"]
            );
        }
    }
}

#[test]
fn each_request_adds_the_recorded_records() {
    let (recorded, mut topic) = (file("topic"), Topic::default());
    for step in &list(&recorded["steps"])[1..] {
        let (request, body, before) = (step["request"].as_str().unwrap(), &step["body"], topic.records.len());
        let (target, is_permanent) = (request.trim_end_matches("?permanent=true"), request.ends_with("=true"));
        let config = || {
            serde_json::from_value(json!({"compatibilityLevel": body["compatibility"], "normalize": body["normalize"]}))
                .unwrap()
        };
        match target.split('/').collect::<Vec<_>>()[..] {
            ["POST ", "subjects", subject, _] => {
                let version = topic.register(subject, body.clone()).unwrap();
                let answer = json!([version.id, version.number, version.content.guid.to_string()]);
                assert_eq!(
                    answer,
                    json!(["id", "version", "guid"].map(|it| &step["answer"][it])),
                    "{request}"
                );
            }
            ["PUT ", "config"] => topic.change(|it| it.update_config("", config())).unwrap(),
            ["PUT ", "config", subject] => topic.change(|it| it.update_config(subject, config())).unwrap(),
            ["PUT ", "mode", subject] => topic
                .change(|it| it.set_mode(subject, serde_json::from_value(body["mode"].clone()).unwrap(), false))
                .unwrap(),
            ["DELETE ", "mode", subject] => assert_eq!(
                json!(topic.change(|it| it.delete_mode(subject, false)).unwrap()),
                step["answer"]["mode"]
            ),
            ["DELETE ", "subjects", subject] => assert_eq!(
                json!(topic.change(|it| it.delete_subject(subject, is_permanent)).unwrap()),
                step["answer"]
            ),
            ["DELETE ", "subjects", subject, _, number] => {
                assert_eq!(
                    topic
                        .change(|it| it.delete_version(subject, number.parse().unwrap(), false))
                        .unwrap(),
                    step["answer"]
                );
            }
            _ => panic!("{request}"),
        }
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let written = topic.records[before..]
            .iter()
            .map(|it| json!({"key": text(&it.key), "value": it.value.as_deref().map(text)}));
        // Confluent's registry does not keep the highest id.
        let written = Vec::from_iter(written.filter(|it| !it["key"].as_str().unwrap().contains("NOOP")));
        assert_eq!(written, list(&step["records"]), "{request}");
    }
    for store in [&topic.store, &topic.compacted().store] {
        let names = |deleted| json!(Vec::from_iter(store.subjects(":*:", deleted).map(|it| &*it.subject)));
        assert_eq!(names(Deleted::Hidden), recorded["after"]["/subjects"]);
        assert_eq!(names(Deleted::Included), recorded["after"]["/subjects?deleted=true"]);
        assert_eq!(json!(Vec::from_iter(store.contexts())), recorded["after"]["/contexts"]);
        assert_eq!(json!(store.config("")), recorded["after"]["/config"]);
        assert_eq!((store.highest_id("."), store.skipped()), (41, 0));
    }
}

#[test]
fn each_value_has_the_recorded_bytes_and_json() {
    for case in list(&file("values")["cases"]) {
        let [name, format, schema, sent] =
            ["name", "schemaType", "schema", "sent"].map(|it| case[it].as_str().unwrap());
        let schema = parse(format, schema);
        let encoded = schema.encode(1, sent, None, Style::RestProxy);
        // docs/guides/schemas.md lists these as differences.
        let is_accepted_here = ["avro-not-a-number", "avro-missing-field-with-default"].contains(&name);
        assert_eq!(
            encoded.is_err(),
            case["refused"] == true && !is_accepted_here,
            "{name}: {encoded:?}"
        );
        if let (Ok(bytes), Some(hex)) = (encoded, case["hex"].as_str()) {
            let payload = &bytes[if format == "PROTOBUF" { 6 } else { 5 }..];
            assert_eq!(
                payload.iter().map(|it| format!("{it:02x}")).collect::<String>(),
                hex,
                "{name}"
            );
            assert_eq!(
                decode(&schema, &bytes, Style::RestProxy).unwrap(),
                case["read"],
                "{name}"
            );
        }
    }
}
