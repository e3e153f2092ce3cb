//! Values that are read and written across the versions of a subject.

use schemas::{ChangedNames, Format, Framed, Schema, Style};

fn record(fields: &str) -> Schema {
    let text = format!(r#"{{"type":"record","name":"Row","fields":[{fields}]}}"#);
    Schema::parse(Format::Avro, &text, &[]).unwrap()
}

fn message(fields: &str) -> Schema {
    let text = format!("syntax = \"proto3\"; message Row {{ repeated Item items = 1; }} message Item {{ {fields} }}");
    Schema::parse(Format::Protobuf, &text, &[]).unwrap()
}

fn read(reader: &Schema, writer: &Schema, json: &str) -> String {
    let bytes = writer.encode(1, json, None, Style::Plain).unwrap();
    let mut read = Vec::new();
    reader
        .decode_version(writer, &Framed::of(&bytes, None).unwrap(), &mut read)
        .unwrap();

    let read = String::from_utf8(read).unwrap();
    assert!(reader.completes(writer) || read == json, "{read} needs no completion");
    read
}

#[test]
fn another_version_gets_the_names_types_and_defaults_of_the_reader_and_keeps_its_own_fields() {
    let amount = r#"{"name":"amount","type":"int"}"#;
    let total = r#"{"name":"total","type":"long","aliases":["amount"]}"#;
    let both = format!(r#"{amount},{{"name":"unit","type":"string","default":"EUR"}}"#);
    let either = r#"{"name":"amount","type":["int","string"]}"#;
    let list = |fields: &str| {
        let items = format!(r#"{{"type":"record","name":"Item","fields":[{fields}]}}"#);
        format!(r#"{{"name":"items","type":["null",{{"type":"array","items":{items}}}]}}"#)
    };

    for (reader, writer, written, expected) in [
        (&*both, amount, r#"{"amount":1}"#, r#"{"amount":1,"unit":"EUR"}"#),
        (
            amount,
            &*both,
            r#"{"amount":1,"unit":"USD"}"#,
            r#"{"amount":1,"unit":"USD"}"#,
        ),
        (total, amount, r#"{"amount":1}"#, r#"{"total":1}"#),
        (amount, total, r#"{"total":1}"#, r#"{"amount":1}"#),
        (amount, either, r#"{"amount":{"int":1}}"#, r#"{"amount":1}"#),
        (
            &list(&both),
            &list(amount),
            r#"{"items":[{"amount":1}]}"#,
            r#"{"items":[{"amount":1,"unit":"EUR"}]}"#,
        ),
    ] {
        assert_eq!(read(&record(reader), &record(writer), written), expected);
    }
    assert!(!record(amount).completes(&record(&both)));
}

#[test]
fn a_protobuf_field_that_the_writer_lacks_has_its_default() {
    let reader = message("int32 n = 1; string unit = 3;");
    let writer = message("int32 n = 1; bool old = 2;");
    let read = read(&reader, &writer, r#"{"items":[{"n":1,"old":true}]}"#);
    assert_eq!(read, r#"{"items":[{"n":1,"old":true,"unit":""}]}"#);
}

#[test]
fn only_the_fields_that_differ_between_versions_are_left_out() {
    let avro = |more: &str| {
        let item = format!(r#"{{"type":"record","name":"Item","fields":[{{"name":"n","type":"int"}}{more}]}}"#);
        record(&format!(
            r#"{{"name":"items","type":{{"type":"array","items":{item}}}}}"#
        ))
    };
    let json = |more: &str| {
        let item = format!(r#"{{"properties":{{"n":{{}}{more}}},"additionalProperties":false}}"#);
        let text = format!(r#"{{"properties":{{"items":{{"items":{item}}}}}}}"#);
        Schema::parse(Format::Json, &text, &[]).unwrap()
    };

    for (old, new) in [
        (avro(""), avro(r#",{"name":"unit","type":"string","default":""}"#)),
        (message("int32 n = 1;"), message("int32 n = 1; string unit = 2;")),
        (json(""), json(r#","unit":{}"#)),
    ] {
        let mut changed = ChangedNames::default();
        changed.add(&[&old, &new]);

        let expected = old.encode(1, r#"{"items":[{"n":1}]}"#, None, Style::Plain);
        assert_eq!(
            old.encode_without(1, r#"{"items":[{"n":1,"unit":"g"}]}"#, &changed),
            expected
        );
        assert!(
            old.encode_without(1, r#"{"items":[{"n":1,"typo":"g"}]}"#, &changed)
                .is_err()
        );
    }
}

#[test]
fn a_new_symbol_is_written_as_the_default_of_its_enum() {
    let state = |symbols: &str| {
        record(&format!(
            r#"{{"name":"state","type":{{"type":"enum","name":"State","symbols":[{symbols}],"default":"A"}}}}"#
        ))
    };
    let old = state(r#""A""#);
    let mut changed = ChangedNames::default();
    changed.add(&[&old, &state(r#""A","B""#)]);

    let expected = old.encode(1, r#"{"state":"A"}"#, None, Style::Plain);
    assert_eq!(old.encode_without(1, r#"{"state":"B"}"#, &changed), expected);
    assert!(old.encode_without(1, r#"{"state":"C"}"#, &changed).is_err());
}
