//! Writes a Protobuf message as JSON. A field without presence is shown even at its default, and a map is sorted by key.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, ReflectMessage, Value};

use super::wire::check_message;
use super::{ANY, DECIMAL, Protobuf, Special, packed_type, special};
use crate::decimal::Decimal;
use crate::framing::Framed;
use crate::value::{Budget, Converted, Located, Style, refuse, write_base64, write_float, write_json};

struct Decoder<'a> {
    style: Style,
    out: &'a mut Vec<u8>,
    start: usize,
    budget: Budget,
}

impl Protobuf {
    pub(crate) fn decode(&self, data: &Framed<'_>, style: Style, out: &mut Vec<u8>) -> Converted {
        let (descriptor, bytes) = self.message_of(data)?;
        check_message(&descriptor, bytes, 1, &mut Budget::default())?;
        let message = DynamicMessage::decode(descriptor, bytes).map_err(refuse)?;
        Decoder {
            style,
            start: out.len(),
            out,
            budget: Budget::default(),
        }
        .message(&message, 0)
    }
}

impl Decoder<'_> {
    fn message(&mut self, message: &DynamicMessage, depth: usize) -> Converted {
        let descriptor = message.descriptor();
        let field = |number| message.get_field_by_number(number);
        match (special(&descriptor), descriptor.get_field(1)) {
            (Some(Special::Wrapper), Some(only)) => return self.value(&only.kind(), &message.get_field(&only), depth),
            (Some(_), _) => return serde_json::to_writer(&mut *self.out, message).map_err(refuse),
            _ => {}
        }
        if descriptor.full_name() == DECIMAL
            && self.style == Style::Plain
            && let (Some(Value::Bytes(bytes)), Some(Value::I32(scale))) = (field(1).as_deref(), field(3).as_deref())
        {
            self.out.extend(Decimal::from_bytes(bytes, *scale)?.to_string().bytes());
            return Ok(());
        }
        self.out.push(b'{');
        if descriptor.full_name() == ANY
            && let (Some(Value::String(url)), Some(Value::Bytes(bytes))) = (field(1).as_deref(), field(2).as_deref())
            && let Some(packed) = packed_type(&descriptor, url)
        {
            self.label("@type");
            write_json(self.out, url);
            let is_nested = special(&packed).is_some() || packed.full_name() == ANY;
            let packed = DynamicMessage::decode(packed, bytes.clone()).map_err(refuse)?;
            if is_nested {
                self.label("value");
                self.message(&packed, depth + 1)?;
            } else {
                self.fields(&packed, depth + 1)?;
            }
        } else {
            self.fields(message, depth + 1)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    fn fields(&mut self, message: &DynamicMessage, depth: usize) -> Converted {
        for field in message
            .descriptor()
            .fields()
            .filter(|it| !it.supports_presence() || message.has_field(it))
        {
            self.label(if self.style == Style::Plain {
                field.name()
            } else {
                field.json_name()
            });
            self.field(&field, &message.get_field(&field), depth)
                .in_field(field.name())?;
        }
        Ok(())
    }

    fn field(&mut self, field: &FieldDescriptor, value: &Value, depth: usize) -> Converted {
        match (value, field.kind()) {
            (Value::List(items), kind) => {
                self.out.push(b'[');
                for (index, item) in items.iter().enumerate() {
                    self.out.extend((index > 0).then_some(b','));
                    self.value(&kind, item, depth).at_index(index)?;
                }
                self.out.push(b']');
            }
            (Value::Map(entries), Kind::Message(entry)) => {
                let mut entries = Vec::from_iter(entries);
                entries.sort_by_key(|it| it.0);
                self.out.push(b'{');
                for (key, value) in entries {
                    let key = if let MapKey::String(text) = key {
                        text.clone()
                    } else {
                        Value::from(key.clone()).to_string()
                    };
                    self.label(&key);
                    self.value(&entry.map_entry_value_field().kind(), value, depth)
                        .in_field(&key)?;
                }
                self.out.push(b'}');
            }
            (_, kind) => self.value(&kind, value, depth)?,
        }
        Ok(())
    }

    fn value(&mut self, kind: &Kind, value: &Value, depth: usize) -> Converted {
        self.budget.spend(depth, self.out.len() - self.start)?;
        let out = &mut *self.out;
        match value {
            Value::Bool(value) => write_json(out, value),
            Value::I32(value) => write_json(out, value),
            Value::U32(value) => write_json(out, value),
            Value::I64(_) | Value::U64(_) if self.style == Style::RestProxy => write_json(out, &value.to_string()),
            Value::I64(value) => write_json(out, value),
            Value::U64(value) => write_json(out, value),
            Value::F32(value) => write_float(out, *value),
            Value::F64(value) => write_float(out, *value),
            Value::String(text) => write_json(out, text),
            Value::Bytes(bytes) => write_base64(out, bytes),
            Value::EnumNumber(number) => match kind.as_enum().and_then(|it| it.get_value(*number)) {
                Some(symbol) => write_json(out, symbol.name()),
                None => write_json(out, number),
            },
            Value::Message(message) => return self.message(message, depth),
            Value::List(_) | Value::Map(_) => return Err(refuse("a list or a map is inside another")),
        }
        Ok(())
    }

    fn label(&mut self, name: &str) {
        self.out.extend((self.out.last() != Some(&b'{')).then_some(b','));
        write_json(self.out, name);
        self.out.push(b':');
    }
}
