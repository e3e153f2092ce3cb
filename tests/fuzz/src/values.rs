//! Decodes values by a schema. An input is a framed value for the schema in `schemas/`, or a schema's text and then a framed value.

use std::sync::OnceLock;

use schemas::{Directions, Format, Framed, Schema, Style};
use serde_json::value::RawValue;

pub(crate) fn decode(format: Format, input: &[u8]) {
    static USUAL: OnceLock<Schema> = OnceLock::new();
    let usual = USUAL.get_or_init(|| {
        let text = match format {
            Format::Avro => include_str!("../schemas/avro"),
            Format::Protobuf => include_str!("../schemas/protobuf"),
            Format::Json => include_str!("../schemas/json"),
        };
        Schema::parse(format, text, &[]).expect("the schema is valid")
    });
    let (text, value) = input.split_at(input.iter().position(|it| *it == 0).unwrap_or(input.len()));
    if text.is_empty() {
        return decode_value(usual, value);
    }
    let Ok(schema) = Schema::parse(format, &String::from_utf8_lossy(text), &[]) else {
        return;
    };
    for normalizes in [false, true] {
        drop(schema.text(normalizes));
    }
    drop(schema.compare(
        usual,
        "the other",
        Directions {
            backward: true,
            forward: true,
        },
        false,
    ));
    drop(schema.outline(None));
    decode_value(&schema, value);
}

fn decode_value(schema: &Schema, value: &[u8]) {
    let Some(data) = Framed::of(value, None) else { return };
    drop(schema.check(&data));
    for style in [Style::Plain, Style::RestProxy] {
        let mut json = Vec::new();
        if schema.decode(&data, style, None, &mut json).is_ok() {
            let json = std::str::from_utf8(&json).expect("a decoded value is text");
            serde_json::from_str::<&RawValue>(json).expect("a decoded value is JSON");
            drop(schema.encode(1, json, schema.message_of(&data).as_deref(), style));
        }
        drop(schema.encode(
            1,
            &String::from_utf8_lossy(value.get(5..).unwrap_or_default()),
            None,
            style,
        ));
    }
}
