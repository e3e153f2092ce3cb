//! Damaged schemas and values cause errors, and never a panic. What is accepted must survive a round trip.

use proptest::prelude::*;
use schemas::{Directions, Format, Framed, Schema, Style};

use crate::topic::{decode, parse};

const SAMPLES: [(&str, &str, &str); 3] = [
    (
        "AVRO",
        r#"{"type":"record","name":"a.R","fields":[{"name":"u","type":["null","R","string"],"default":null},
        {"name":"m","type":{"type":"map","values":{"type":"array","items":{"type":"long","logicalType":"timestamp-millis"}}}},
        {"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
        {"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"]}},{"name":"f","type":{"type":"fixed","name":"F","size":2}}]}"#,
        r#"{"u":{"string":"é"},"m":{"k":["2026-01-01T00:00:00Z",5]},"d":1.5,"e":"B","f":"AAE="}"#,
    ),
    (
        "PROTOBUF",
        r#"syntax = "proto3"; package a; message R { map<int32, R> m = 1 [(x) = { y: [1, "z"] }]; repeated sint64 s = 2; reserved 20 to 30;
        oneof o { confluent.type.Decimal d = 3; string t = 4; } google.protobuf.Any a = 5; google.protobuf.Value v = 6;
        google.protobuf.Timestamp at = 7; enum E { A = 0; } E e = 8; }"#,
        r#"{"m":{"1":{"t":"é"}},"s":[-1,2],"d":1.5,"a":{"@type":"a.R","e":3},"v":{"a":[1]},"at":"2026-01-01T00:00:00Z"}"#,
    ),
    (
        "JSON",
        r##"{"type":["object","null"],"properties":{"a":{"$ref":"#/definitions/b"},"n":{"multipleOf":0.5}},"patternProperties":{"^x":{"not":{}}},
        "definitions":{"b":{"oneOf":[{"enum":[1,"é"]},{"items":[{"$ref":"#"}]}]}},"required":["a"]}"##,
        r#"{"a":[{"a":[null]}],"n":1.5}"#,
    ),
];

/// Replaces, removes or inserts bytes, often with one from elsewhere in the input.
fn damaged(original: &[u8], edits: &[(usize, u8, u8)]) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for &(at, how, byte) in edits {
        let (at, known) = (at % bytes.len(), bytes[usize::from(byte) % bytes.len()]);
        match how % 4 {
            0 => bytes[at] = byte,
            1 => bytes[at] = known,
            2 => bytes.insert(at, known),
            _ => drop(bytes.remove(at)),
        }
    }
    bytes
}

fn edits() -> impl Strategy<Value = Vec<(usize, u8, u8)>> {
    prop::collection::vec(any::<(usize, u8, u8)>(), 0..4)
}

proptest! {
    #[test]
    fn damaged_bytes_decode_to_json_or_fail(sample in 0..3_usize, edits in edits()) {
        let (format, text, json) = SAMPLES[sample];
        let schema = parse(format, text);
        let encoded = schema.encode(1, json, None, Style::Plain).unwrap();
        let bytes = [&encoded[..5], &damaged(&encoded[5..], &edits)].concat();
        let checked = schema.check(&Framed::of(&bytes, None).unwrap());
        for style in [Style::Plain, Style::RestProxy] {
            if let Ok(json) = decode(&schema, &bytes, style) {
                prop_assert!(serde_json::from_str::<serde::de::IgnoredAny>(&json).is_ok(), "{json}");
                prop_assert!(checked.is_ok() || format == "JSON");
            }
        }
    }

    #[test]
    fn damaged_json_encodes_to_bytes_that_pass_the_check_or_fails(sample in 0..3_usize, edits in edits()) {
        let (format, text, json) = SAMPLES[sample];
        let schema = parse(format, text);
        if let Ok(bytes) = schema.encode(1, &String::from_utf8_lossy(&damaged(json.as_bytes(), &edits)), None, Style::Plain) {
            prop_assert_eq!(schema.check(&Framed::of(&bytes, None).unwrap()), Ok(()));
        }
    }

    #[test]
    fn a_damaged_schema_prints_a_stable_text_or_fails(sample in 0..3_usize, edits in edits()) {
        let (name, text, json) = SAMPLES[sample];
        let format: Format = serde_json::from_value(name.into()).unwrap();
        if let Ok(schema) = Schema::parse(format, &String::from_utf8_lossy(&damaged(text.as_bytes(), &edits)), &[]) {
            let printed = schema.text(false);
            prop_assert_eq!(&parse(name, &printed).text(false), &printed);
            let _ = schema.compare(&parse(name, text), "old", Directions { backward: true, forward: true }, false);
            let _ = (schema.text(true), schema.serialized(), schema.outline(None), schema.encode(1, json, None, Style::Plain));
        }
    }
}
