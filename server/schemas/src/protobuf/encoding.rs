//! Writes JSON as a Protobuf message. The library's own reader names no path in its errors, and writes maps in a random order.

use prost::Message;
use prost::encoding::{WireType, decode_key, encode_key, encode_varint};
use prost_reflect::prost_types::value::Kind as Json;
use prost_reflect::{Cardinality, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, prost_types};
use serde::de::value::{Error, StrDeserializer};

use super::field::{Field, extension_number};
use super::wire::{check_message, take};
use super::{ANY, DECIMAL, Protobuf, Special, packed_type, special, type_name};
use crate::decimal::Decimal;
use crate::framing::write_zigzag;
use crate::tree::Tree;
use crate::value::{Budget, Converted, Located, Style, expected, read_base64, read_float, read_integer, refuse};

impl Protobuf {
    pub(crate) fn encode(&self, value: &Tree, message: Option<&str>, style: Style, out: &mut Vec<u8>) -> Converted {
        let message = self.message_named(message)?;
        self.write_indexes(&message, out);
        let encoded = Encoder(style).message(&message, value)?;
        // Messages can nest more deeply than their JSON, and nothing may be written that cannot be read.
        check_message(&message, &encoded, 1, &mut Budget::default())?;
        out.extend(encoded);
        Ok(())
    }
}

/// The JSON's own limits bound its work.
#[derive(Clone, Copy)]
struct Encoder(Style);

impl Encoder {
    fn message(self, message: &MessageDescriptor, value: &Tree) -> Converted<Vec<u8>> {
        let member = |name: &str, value: Tree| (name.to_owned(), value);
        match (special(message), value) {
            (Some(Special::Wrapper), _) => self.fields(message, &[member("value", value.clone())]),
            (Some(Special::Text), Tree::Text(text)) => {
                let parsed = DynamicMessage::deserialize(message.clone(), StrDeserializer::<Error>::new(text));
                let example = if message.name() == "Duration" {
                    "1.5s"
                } else {
                    "2026-01-31T08:30:00Z"
                };
                Ok(parsed
                    .map_err(|_| refuse(format_args!("expected a {} such as {example}", message.name())))?
                    .encode_to_vec())
            }
            (Some(Special::Text), _) => Err(expected("a string", value)),
            (Some(Special::Json), _) => match (message.name(), json(value)?) {
                ("Struct", Json::StructValue(it)) => Ok(it.encode_to_vec()),
                ("ListValue", Json::ListValue(it)) => Ok(it.encode_to_vec()),
                ("Value", kind) => Ok(prost_types::Value { kind: Some(kind) }.encode_to_vec()),
                (name, _) => Err(expected(if name == "Struct" { "an object" } else { "an array" }, value)),
            },
            (None, Tree::Object(members)) => match value.get("@type").and_then(Tree::text) {
                Some(url) if message.full_name() == ANY => self.any(message, url, value),
                _ => self.fields(message, members),
            },
            (None, _) if message.full_name() == DECIMAL && self.0 == Style::Plain => {
                let decimal = Decimal::read(value)?;
                let scale = i32::try_from(decimal.scale()).map_err(|_| refuse("the exponent is too large"))?;
                let mut out = Vec::new();
                prost::encoding::bytes::encode(1, &decimal.to_bytes(), &mut out);
                prost::encoding::uint64::encode(2, &(decimal.precision() as u64), &mut out);
                (scale != 0).then(|| prost::encoding::int32::encode(3, &scale, &mut out));
                Ok(out)
            }
            (None, _) => Err(expected("an object", value)),
        }
    }

    fn any(self, any: &MessageDescriptor, url: &str, value: &Tree) -> Converted<Vec<u8>> {
        let packed = packed_type(any, url)
            .ok_or_else(|| refuse("the schema has no such message"))
            .in_field("@type")?;
        let value = match special(&packed).is_some() || packed.full_name() == ANY {
            true => self
                .message(&packed, value.get("value").unwrap_or(&Tree::Null))
                .in_field("value")?,
            false => self.fields(&packed, value.members().iter().filter(|it| it.0 != "@type"))?,
        };
        Ok(prost_types::Any {
            type_url: url.to_owned(),
            value,
        }
        .encode_to_vec())
    }

    fn fields<'a>(
        self,
        message: &MessageDescriptor,
        members: impl IntoIterator<Item = &'a (String, Tree)>,
    ) -> Converted<Vec<u8>> {
        let mut given = Vec::new();
        let mut by_number = Vec::new();
        for (name, value) in members {
            if let Some(number) = extension_number(message, name) {
                by_number.extend(encoded_extension(number, value).in_field(name)?);
                continue;
            }
            let field = Field::named(message, name)
                .ok_or_else(|| refuse(format_args!("message {} has no such field", message.name())))
                .in_field(name)?;
            if *value != Tree::Null || (type_name(&field.kind()) == "google.protobuf.Value" && !field.is_list()) {
                given.push((field, value));
            }
        }
        given.sort_by_key(|it| it.0.number());
        if let Some(twice) = given.windows(2).find(|it| it[0].0.number() == it[1].0.number()) {
            return Err(refuse("the field is given under both of its names")).in_field(twice[0].0.name());
        }
        let is_given =
            |field: &FieldDescriptor| given.binary_search_by_key(&field.number(), |it| it.0.number()).is_ok();
        if let Some(field) = message
            .fields()
            .find(|it| it.cardinality() == Cardinality::Required && !is_given(it))
        {
            return Err(refuse("the required field is missing")).in_field(field.name());
        }
        for oneof in message.oneofs() {
            if let [first, second, ..] = &Vec::from_iter(oneof.fields().filter(is_given))[..] {
                return Err(refuse(format_args!(
                    "only one of `{}` and `{}` can be set",
                    first.name(),
                    second.name()
                )))
                .in_field(second.name());
            }
        }
        let mut out = Vec::new();
        given
            .iter()
            .try_for_each(|(field, value)| self.field(field, value, &mut out).in_field(field.name()))?;
        out.extend(by_number);
        Ok(out)
    }

    fn field(self, field: &Field, value: &Tree, out: &mut Vec<u8>) -> Converted {
        let (kind, number) = (field.kind(), field.number());
        match (value, &kind) {
            (Tree::Object(entries), Kind::Message(entry)) if field.is_map() => {
                entries.iter().try_for_each(|(key, value)| {
                    let (key_kind, mut bytes) = (entry.map_entry_key_field().kind(), Vec::new());
                    let typed = key
                        .parse()
                        .ok()
                        .filter(|_| key_kind == Kind::Bool)
                        .map_or_else(|| key.as_str().into(), Tree::Bool);
                    self.tagged(1, &key_kind, &typed, &mut bytes).in_field(key)?;
                    self.tagged(2, &entry.map_entry_value_field().kind(), value, &mut bytes)
                        .in_field(key)?;
                    prost::encoding::bytes::encode(number, &bytes, out);
                    Ok(())
                })
            }
            _ if field.is_map() => Err(expected("an object", value)),
            (Tree::List(items), _) if field.is_packed() => {
                let mut bytes = Vec::new();
                items
                    .iter()
                    .enumerate()
                    .try_for_each(|(at, item)| self.value(&kind, item, &mut bytes).at_index(at))?;
                (!items.is_empty()).then(|| prost::encoding::bytes::encode(number, &bytes, out));
                Ok(())
            }
            (Tree::List(items), _) if field.is_list() => items
                .iter()
                .enumerate()
                .try_for_each(|(at, item)| self.tagged(number, &kind, item, out).at_index(at)),
            _ if field.is_list() => Err(expected("an array", value)),
            _ => {
                let (start, key_bytes) = (out.len(), prost::encoding::key_len(number));
                self.tagged(number, &kind, value, out)?;
                // The default of every scalar is encoded as zeros.
                if !field.supports_presence() && out[start + key_bytes..].iter().all(|it| *it == 0) {
                    out.truncate(start);
                }
                Ok(())
            }
        }
    }

    fn tagged(self, number: u32, kind: &Kind, value: &Tree, out: &mut Vec<u8>) -> Converted {
        encode_key(number, kind.wire_type(), out);
        if kind.wire_type() != WireType::LengthDelimited {
            return self.value(kind, value, out);
        }
        let mut bytes = Vec::new();
        self.value(kind, value, &mut bytes)?;
        encode_varint(bytes.len() as u64, out);
        out.extend(bytes);
        Ok(())
    }

    /// Without a length.
    fn value(self, kind: &Kind, value: &Tree, out: &mut Vec<u8>) -> Converted {
        let int32 = || read_integer::<i32>(value, true, "an int32");
        let int64 = || read_integer::<i64>(value, true, "an int64");
        let uint32 = || read_integer::<u32>(value, true, "a uint32");
        let uint64 = || read_integer::<u64>(value, true, "a uint64");
        match (kind, value) {
            (Kind::Double, _) => out.extend(read_float::<f64>(value, true)?.to_le_bytes()),
            (Kind::Float, _) => out.extend(read_float::<f32>(value, true)?.to_le_bytes()),
            (Kind::Enum(it), Tree::Text(name)) => {
                let names = || Vec::from_iter(it.values().map(|it| it.name().to_owned())).join(", ");
                let symbol = it
                    .get_value_by_name(name)
                    .ok_or_else(|| refuse(format_args!("expected one of {:.500}", names())))?;
                encode_varint(i64::from(symbol.number()).cast_unsigned(), out);
            }
            (Kind::Int32 | Kind::Enum(_), _) => encode_varint(i64::from(int32()?).cast_unsigned(), out),
            (Kind::Int64, _) => encode_varint(int64()?.cast_unsigned(), out),
            (Kind::Uint32, _) => encode_varint(uint32()?.into(), out),
            (Kind::Uint64, _) => encode_varint(uint64()?, out),
            (Kind::Sint32, _) => write_zigzag(out, int32()?.into()),
            (Kind::Sint64, _) => write_zigzag(out, int64()?),
            (Kind::Fixed32, _) => out.extend(uint32()?.to_le_bytes()),
            (Kind::Fixed64, _) => out.extend(uint64()?.to_le_bytes()),
            (Kind::Sfixed32, _) => out.extend(int32()?.to_le_bytes()),
            (Kind::Sfixed64, _) => out.extend(int64()?.to_le_bytes()),
            (Kind::Bool, Tree::Bool(value)) => out.push(u8::from(*value)),
            (Kind::Bool, _) => return Err(expected("true or false", value)),
            (Kind::String, Tree::Text(text)) => out.extend(text.bytes()),
            (Kind::String, _) => return Err(expected("a string", value)),
            (Kind::Bytes, _) => out.extend(read_base64(value)?),
            (Kind::Message(message), _) => out.extend(self.message(message, value)?),
        }
        Ok(())
    }
}

/// The bytes of an extension that is given by its number. They must not set any other field.
fn encoded_extension(number: u32, value: &Tree) -> Converted<Vec<u8>> {
    if *value == Tree::Null {
        return Ok(Vec::new());
    }

    let bytes = read_base64(value)?;
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        match decode_key(&mut rest) {
            Ok((found, wire_type)) if found == number => take(wire_type, &mut rest)?,
            _ => {
                return Err(refuse(format_args!(
                    "expected the encoding of field {number}, with its tag"
                )));
            }
        };
    }
    Ok(bytes)
}

fn json(value: &Tree) -> Converted<Json> {
    let wrapped = |it| json(it).map(|kind| prost_types::Value { kind: Some(kind) });
    Ok(match value {
        Tree::Null => Json::NullValue(0),
        Tree::Bool(value) => Json::BoolValue(*value),
        Tree::Integer(_) | Tree::Number(_) => Json::NumberValue(read_float(value, false)?),
        Tree::Text(text) => Json::StringValue(text.clone()),
        Tree::List(items) => Json::ListValue(prost_types::ListValue {
            values: items.iter().map(wrapped).collect::<Converted<_>>()?,
        }),
        Tree::Object(members) => {
            let fields = members.iter().map(|(name, it)| Ok((name.clone(), wrapped(it)?)));
            Json::StructValue(prost_types::Struct {
                fields: fields.collect::<Converted<_>>()?,
            })
        }
    })
}
