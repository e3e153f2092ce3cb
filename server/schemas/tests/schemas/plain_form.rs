//! The JSON of values in the native API.

use schemas::{Framed, Style};
use serde_json::json;

use crate::topic::{decode, parse};

const ORDER: &str = r#"syntax = "proto3"; package shop;
    message Order {
      int64 total_cents = 1; confluent.type.Decimal price = 2; google.protobuf.Timestamp at = 3; map<string, Line> lines = 4;
      repeated sint32 steps = 5; oneof pay { string card = 6; bool cash = 7; } google.protobuf.Struct extra = 8;
      google.protobuf.Any note = 9; google.protobuf.DoubleValue weight = 10; google.type.Date day = 11;
      message Line { uint64 count = 1; }
    }
    message Refund { float share = 1; }"#;

/// What is read after `sent` was written as a field of this Avro type, or why it is refused.
fn avro(of: &str, sent: &str) -> String {
    let schema = parse(
        "AVRO",
        &format!(r#"{{"type":"record","name":"V","fields":[{{"name":"x","type":{of}}}]}}"#),
    );
    match schema.encode(1, &format!(r#"{{"x":{sent}}}"#), None, Style::Plain) {
        Ok(bytes) => decode(&schema, &bytes, Style::Plain)
            .map(|it| it[5..it.len() - 1].to_owned())
            .unwrap(),
        Err(error) => error.to_string(),
    }
}

fn logical(base: &str, name: &str) -> String {
    format!(r#"{{"type":"{base}","logicalType":"{name}","precision":30,"scale":2,"name":"F","size":16}}"#)
}

#[test]
fn avro_values_come_back_as_they_were_written() {
    let car = r#"["null",{"type":"record","name":"Car","fields":[{"name":"Car","type":"int"}]}]"#;
    for (of, value) in [
        (r#"["null","string"]"#, r#""a""#),
        (r#"["null","string"]"#, "null"),
        (r#"["null","string","long"]"#, r#"{"long":-9223372036854775808}"#),
        (car, r#"{"Car":1}"#),
        (r#""bytes""#, r#""AP9B""#),
        (r#""float""#, "0.1"),
        (r#""double""#, r#""-Infinity""#),
        (
            r#"{"type":"map","values":{"type":"array","items":"boolean"}}"#,
            r#"{"z":[true,false],"a":[]}"#,
        ),
        (&logical("bytes", "decimal"), "-1234567890123456789012345678.90"),
        (&logical("fixed", "decimal"), "-0.05"),
        (&logical("int", "date"), r#""1969-12-31""#),
        (&logical("int", "time-millis"), r#""23:59:59.999""#),
        (&logical("long", "timestamp-micros"), r#""1969-12-31T23:59:59.999999Z""#),
        (&logical("long", "timestamp-millis"), r#""9999-12-31T23:59:59.999Z""#),
        (&logical("long", "timestamp-millis"), "9223372036854775807"),
        (
            &logical("long", "local-timestamp-millis"),
            r#""2026-01-31T08:30:00.000""#,
        ),
    ] {
        assert_eq!(avro(of, value), value, "{of}");
    }
}

#[test]
fn avro_takes_other_spellings_of_the_same_value() {
    let millis = logical("long", "timestamp-millis");
    for (of, sent, read) in [
        (r#""long""#, r#""9007199254740993""#, "9007199254740993"),
        (r#""int""#, "1e3", "1000"),
        (r#"["null","string"]"#, r#"{"string":"a"}"#, r#""a""#),
        (&logical("bytes", "decimal"), r#""1.5""#, "1.50"),
        (&millis, "1767225600000", r#""2026-01-01T00:00:00.000Z""#),
        (
            &millis,
            r#""2026-01-01T01:00:00+01:00""#,
            r#""2026-01-01T00:00:00.000Z""#,
        ),
        (
            r#"{"type":"record","name":"R","fields":[{"name":"a","type":["int","null"],"default":7}]}"#,
            "{}",
            r#"{"a":7}"#,
        ),
    ] {
        assert_eq!(avro(of, sent), read, "{of}");
    }
}

#[test]
fn avro_refuses_what_it_would_have_to_change_and_names_the_field() {
    let legs = r#"{"type":"array","items":{"type":"record","name":"Leg","fields":[{"name":"km","type":"int"}]}}"#;
    for (of, sent, reason) in [
        (legs, r#"[{"km":1},{"km":1.5}]"#, "`x[1].km`: expected a whole number"),
        (
            legs,
            r#"[{"km":1,"miles":1}]"#,
            "`x[0].miles`: the schema has no such field; it has km",
        ),
        (legs, "[{}]", "`x[0].km`: the field is missing"),
        (r#"["int","string"]"#, "1", "needs its type"),
        (r#""float""#, "1e39", "too large"),
        (&logical("bytes", "decimal"), "1.005", "2 after it"),
        (
            &logical("long", "timestamp-millis"),
            r#""2026-01-01T00:00:00.0001Z""#,
            "more digits",
        ),
        (
            &logical("long", "timestamp-millis"),
            r#""2026-01-01T00:00:00""#,
            "such as",
        ),
        (
            &logical("long", "local-timestamp-millis"),
            r#""2026-01-01T00:00:00+01:00""#,
            "such as",
        ),
        (&logical("int", "date"), r#""2026-01-01T23:00:00-05:00""#, "such as"),
    ] {
        assert!(avro(of, sent).contains(reason), "{}", avro(of, sent));
    }
}

#[test]
fn big_decimals_and_fixed_uuids_are_shown_as_numbers_and_text() {
    let uuid = r#""00112233-4455-6677-8899-aabbccddeeff""#;
    let uuid_bytes = Vec::from_iter((0..16).map(|index| index * 0x11));

    for (of, shown, bytes, in_base64) in [
        (
            logical("bytes", "big-decimal"),
            "-12.50",
            &b"\x08\x04\xfb\x1e\x04"[..],
            r#""BPseBA==""#,
        ),
        (
            logical("fixed", "uuid"),
            uuid,
            &uuid_bytes[..],
            r#""ABEiM0RVZneImaq7zN3u/w==""#,
        ),
    ] {
        let schema = parse("AVRO", &of);
        for sent in [shown, in_base64] {
            let written = schema.encode(1, sent, None, Style::Plain).unwrap();
            assert_eq!(&written[5..], bytes);
            assert_eq!(decode(&schema, &written, Style::Plain).unwrap(), shown);
        }
    }

    assert_eq!(avro(&logical("bytes", "big-decimal"), "1E+3"), "1E+3");
    assert_eq!(avro(&logical("bytes", "big-decimal"), r#""/w==""#), r#""/w==""#);
    assert!(avro(&logical("fixed", "uuid"), r#""0011-2233-!""#).contains("expected a UUID"));
}

#[test]
fn a_protobuf_message_comes_back_as_it_was_written() {
    let order =
        r#"{"total_cents":9007199254740993,"price":-12.30,"at":"2026-01-01T00:00:00.500Z","lines":{"a":{"count":0},
        "b":{"count":18446744073709551615}},"steps":[-1,2],"cash":false,"extra":{"a":[1.5,null],"b":"c"},
        "note":{"@type":"x/shop.Refund","share":0.1},"weight":2.5,"day":{"year":2026,"month":1,"day":0}}"#
            .replace([' ', '\n'], "");
    let schema = parse("PROTOBUF", ORDER);
    for (message, sent, indexes) in [
        (None, &*order, &[0][..]),
        (Some("Refund"), r#"{"share":"NaN"}"#, &[2, 2]),
        (Some("shop.Order.Line"), r#"{"count":1}"#, &[4, 0, 0]),
    ] {
        let bytes = schema.encode(1, sent, message, Style::Plain).unwrap();
        assert!(bytes[5..].starts_with(indexes), "{bytes:?}");
        assert_eq!(decode(&schema, &bytes, Style::Plain).unwrap(), sent);
        // The same payload, named by a header, and without indexes.
        let (header, payload, mut json) = (&bytes[..5 + indexes.len()], &bytes[5 + indexes.len()..], Vec::new());
        schema
            .decode(
                &Framed::of(payload, Some(header)).unwrap(),
                Style::Plain,
                None,
                &mut json,
            )
            .unwrap();
        assert_eq!(json, sent.as_bytes());
        assert!(message.is_some() || decode(&schema, &[&bytes[..5], payload].concat(), Style::Plain).unwrap() == sent);
    }
    for (sent, reason) in [
        (
            json!({"lines": {"a": {"count": -1}}}),
            "`lines.a.count`: expected a whole number",
        ),
        (json!({"card": "a", "cash": true}), "only one of"),
        (json!({"total": 1}), "`total`: message Order has no such field"),
    ] {
        let error = schema
            .encode(1, &sent.to_string(), None, Style::Plain)
            .unwrap_err()
            .to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_json_value_is_stored_as_it_is_if_it_satisfies_the_schema() {
    let schema = parse(
        "JSON",
        r#"{"properties":{"legs":{"items":{"properties":{"km":{"maximum":9007199254740992}}}}}}"#,
    );
    let sent = r#"{"legs": [{"km": 1.50}]}"#;
    assert_eq!(
        decode(
            &schema,
            &schema.encode(1, sent, None, Style::Plain).unwrap(),
            Style::Plain
        )
        .unwrap(),
        sent
    );
    let error = schema
        .encode(1, r#"{"legs":[{"km":9007199254740993}]}"#, None, Style::Plain)
        .unwrap_err();
    assert_eq!(error.path, "legs[0].km");
}

#[test]
fn an_avro_file_may_have_a_byte_order_mark_and_comments() {
    let text = "\u{feff}/* License */\r\n{\"type\": \"enum\", // Why\r\n\"name\": \"E\", \"doc\": \"\\\"//\", \"symbols\": [\"A\"]}";
    assert_eq!(
        parse("AVRO", text).text(false),
        r#"{"type":"enum","name":"E","doc":"\"//","symbols":["A"]}"#
    );
}

const TRIP: &str =
    "syntax = 'proto2'; package transit; message Trip { optional string id = 1; extensions 100 to 199; }";
const TRIP_EXTENSIONS: &str = "extend Trip { optional string train = 100; repeated sint32 delays = 101; }
    message Crew { required int64 size = 1; extend Trip { optional Crew crew = 102; } }";
const EXTENDED_TRIP: &[u8] = b"\0\0\0\0\x01\0\x0a\x01a\xa2\x06\x01t\xa8\x06\x01\xa8\x06\x04\xb2\x06\x02\x08\x03";

#[test]
fn declared_extensions_are_read_and_written_by_name() {
    let schema = parse("PROTOBUF", &format!("{TRIP} {TRIP_EXTENSIONS}"));
    let trip = r#"{"id":"a","[transit.train]":"t","[transit.delays]":[-1,2],"[transit.Crew.crew]":{"size":3}}"#;

    assert_eq!(decode(&schema, EXTENDED_TRIP, Style::Plain).unwrap(), trip);
    assert_eq!(schema.encode(1, trip, None, Style::Plain).unwrap(), EXTENDED_TRIP);
    assert_eq!(
        decode(&schema, &EXTENDED_TRIP[..9], Style::Plain).unwrap(),
        r#"{"id":"a"}"#
    );

    let fields = schema.outline(None).unwrap().fields;
    assert!(fields.iter().any(|field| field.name == "[transit.train]"));

    let without_size = [&EXTENDED_TRIP[..9], b"\xb2\x06\x00"].concat();
    let error = decode(&schema, &without_size, Style::Plain).unwrap_err().to_string();
    assert!(error.contains("required field is missing"), "{error}");
}

#[test]
fn undeclared_extensions_keep_their_bytes() {
    let schema = parse("PROTOBUF", TRIP);
    let trip = r#"{"id":"a","[100]":"ogYBdA==","[101]":"qAYBqAYE","[102]":"sgYCCAM="}"#;

    assert_eq!(decode(&schema, EXTENDED_TRIP, Style::Plain).unwrap(), trip);
    assert_eq!(schema.encode(1, trip, None, Style::Plain).unwrap(), EXTENDED_TRIP);
    assert_eq!(
        decode(&schema, EXTENDED_TRIP, Style::RestProxy).unwrap(),
        r#"{"id":"a"}"#
    );

    let declaring = parse("PROTOBUF", &format!("{TRIP} {TRIP_EXTENSIONS}"));
    assert_eq!(declaring.encode(1, trip, None, Style::Plain).unwrap(), EXTENDED_TRIP);

    for (sent, reason) in [
        (r#"{"[100]":"CgFh"}"#, "the encoding of field 100"),
        (r#"{"[100]":"ogYFdA=="}"#, "end too early"),
        (r#"{"[200]":""}"#, "no such field"),
        (r#"{"[transit.train]":"t"}"#, "no such field"),
    ] {
        let error = schema.encode(1, sent, None, Style::Plain).unwrap_err().to_string();
        assert!(error.contains(reason), "{sent}: {error}");
    }
}

#[test]
fn a_protobuf_field_that_occurs_again_is_merged_or_replaced() {
    let text = "syntax = 'proto3'; message M { oneof o { M m = 1; sint32 s = 2; } repeated sfixed32 r = 3; map<sint64, int32> p = 4; int32 i = 5; }";
    let schema = parse("PROTOBUF", text);
    let minus_one = b"\x28\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01";
    for (bytes, expected) in [
        (
            &b"\x0a\x02\x10\x03\x0a\x02\x28\x01"[..],
            r#"{"m":{"s":-2,"r":[],"p":{},"i":1},"r":[],"p":{},"i":0}"#,
        ),
        (
            b"\x0a\x02\x28\x01\x10\x03\x0a\x00",
            r#"{"m":{"r":[],"p":{},"i":0},"r":[],"p":{},"i":0}"#,
        ),
        (b"\x0a\x00\x10\x00", r#"{"s":0,"r":[],"p":{},"i":0}"#),
        (
            b"\x1d\xfe\xff\xff\xff\x28\x01\x1a\x04\x02\0\0\0\x1a\x00\x28\x02",
            r#"{"r":[-2,2],"p":{},"i":2}"#,
        ),
        (
            b"\x22\x04\x08\x14\x10\x01\x22\x02\x08\x01\x22\x00\x22\x04\x08\x14\x10\x02",
            r#"{"r":[],"p":{"-1":0,"0":0,"10":2},"i":0}"#,
        ),
        (minus_one, r#"{"r":[],"p":{},"i":-1}"#),
    ] {
        let framed = [b"\0\0\0\0\x01\0", bytes].concat();
        assert_eq!(decode(&schema, &framed, Style::Plain).unwrap(), expected);
    }
}

#[test]
fn a_value_is_converted_to_another_version_by_the_rules_of_its_format() {
    let converted = |format, old: &str, new: &str, json: &str| {
        let (old, new) = (parse(format, old), parse(format, new));
        let stored = old.encode(1, json, None, Style::Plain).unwrap();
        let bytes = new
            .convert(2, &old, &Framed::of(&stored, None).unwrap())
            .map_err(|it| it.to_string())?;
        decode(&new, &bytes, Style::Plain)
    };
    let record = |name: &str, fields| json!({"type": "record", "name": name, "fields": fields}).to_string();
    let colours = |symbols| json!({"type": "enum", "name": "E", "symbols": symbols, "default": "A"});
    let old = record(
        "R",
        json!([
            {"name": "text", "type": "string"}, {"name": "data", "type": {"type": "array", "items": "bytes"}}, {"name": "gone", "type": "int"},
            {"name": "old", "type": ["null", "int"]}, {"name": "any", "type": ["int", "string"]}, {"name": "e", "type": colours(json!(["A", "B"]))},
        ]),
    );
    let fields = json!([
        {"name": "text", "type": "bytes"}, {"name": "data", "type": {"type": "array", "items": "string"}},
        {"name": "new", "aliases": ["old"], "type": ["null", "string", "long"]}, {"name": "any", "type": ["null", "string"]},
        {"name": "e", "type": colours(json!(["A"]))}, {"name": "added", "type": "int", "default": 7},
    ]);
    let value = r#"{"text":"test","data":["dGVzdA=="],"gone":1,"old":2,"any":{"string":"a"},"e":"B"}"#;
    let expected = r#"{"text":"dGVzdA==","data":["test"],"new":{"long":2},"any":"a","e":"A","added":7}"#;
    assert_eq!(
        converted("AVRO", &old, &record("R", fields.clone()), value).unwrap(),
        expected
    );
    assert!(
        converted("AVRO", &old, &record("Other", fields), value)
            .unwrap_err()
            .contains("`gone`")
    );

    let message = |fields: &str| format!("syntax = 'proto3'; message M {{ {fields} }}");
    let (old, value) = (
        message("string a = 1; int32 b = 2; int32 c = 3;"),
        r#"{"a":"test","b":2,"c":3}"#,
    );
    for (new, expected) in [
        ("bytes a = 1; int64 renamed = 2;", r#"{"a":"dGVzdA==","renamed":2}"#),
        ("string a = 1; int32 c = 2; int32 b = 3;", r#"{"a":"test","c":3,"b":2}"#),
    ] {
        assert_eq!(converted("PROTOBUF", &old, &message(new), value).unwrap(), expected);
    }
}
