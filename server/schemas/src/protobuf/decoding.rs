//! Writes a Protobuf message as JSON. A field without presence is shown even at its default, and a map is sorted by key.
//!
//! It reads the encoding directly, because the library's values take hundreds of times the size of a value of many small messages.

use std::borrow::Cow;

use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use super::field::{Field, is_extension_number};
use super::wire::{check_message, take};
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

/// One occurrence of a field.
struct Entry<'a> {
    number: u32,
    /// Among the entries of its message.
    place: u32,
    wire_type: WireType,
    bytes: &'a [u8],
}

/// The entries of a message, by number and then by place.
struct Entries<'a>(Vec<Entry<'a>>);

impl Protobuf {
    pub(crate) fn decode(&self, data: &Framed<'_>, style: Style, out: &mut Vec<u8>) -> Converted {
        let (descriptor, bytes) = self.message_of(data)?;
        Decoder::run(&descriptor, bytes, style, out)
    }

    /// The plain form, with null for each field of the top level that is not set.
    pub(crate) fn decode_with_nulls(&self, data: &Framed<'_>, out: &mut Vec<u8>) -> Converted {
        let (descriptor, bytes) = self.message_of(data)?;
        Decoder::run(&descriptor, bytes, Style::Plain, out)?;
        if special(&descriptor).is_some() || descriptor.full_name() == ANY || out.pop_if(|last| *last == b'}').is_none()
        {
            return Ok(());
        }

        let entries = Entries::of([bytes])?;
        for field in descriptor.fields() {
            if field.supports_presence() && entries.of_field(&field).is_empty() {
                out.extend((out.last() != Some(&b'{')).then_some(b','));
                write_json(out, field.name());
                out.extend(b":null");
            }
        }
        out.push(b'}');
        Ok(())
    }

    /// Decodes by this file's first message if that is another version of the writer's, so that fields go by their numbers.
    pub(crate) fn decode_as_reader(&self, writer: &Protobuf, data: &Framed<'_>, out: &mut Vec<u8>) -> Converted {
        let (own, (written, bytes)) = (self.message_named(None)?, writer.message_of(data)?);
        let keeps_numbers = |old: MessageDescriptor| {
            let new = own.parent_pool().get_message_by_name(old.full_name());
            new.is_none_or(|new| {
                old.fields().all(|old| {
                    new.get_field_by_name(old.name())
                        .is_none_or(|it| it.number() == old.number())
                })
            })
        };
        let is_version =
            own.full_name() == written.full_name() && written.parent_pool().all_messages().all(keeps_numbers);
        Decoder::run(if is_version { &own } else { &written }, bytes, Style::Plain, out)
    }
}

impl Entry<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        prost::encoding::encode_key(self.number, self.wire_type, out);
        if self.wire_type == WireType::LengthDelimited {
            prost::encoding::encode_varint(self.bytes.len() as u64, out);
        }
        out.extend(self.bytes);
    }
}

impl<'a> Entries<'a> {
    /// A message that occurs several times is the sum of its parts.
    fn of(parts: impl IntoIterator<Item = &'a [u8]>) -> Converted<Self> {
        let (mut entries, mut place) = (Vec::new(), 0);
        for mut rest in parts {
            while !rest.is_empty() {
                let (number, wire_type) = decode_key(&mut rest).map_err(refuse)?;
                entries.push(Entry {
                    number,
                    place,
                    wire_type,
                    bytes: take(wire_type, &mut rest)?,
                });
                place += 1;
            }
        }
        entries.sort_by_key(|it| it.number);
        Ok(Entries(entries))
    }

    fn all(&self, number: u32) -> &[Entry<'a>] {
        let rest = &self.0[self.0.partition_point(|it| it.number < number)..];
        &rest[..rest.partition_point(|it| it.number == number)]
    }

    /// Empty bytes decode to the default of every type.
    fn last(&self, number: u32) -> &'a [u8] {
        self.all(number).last().map_or(&[], |it| it.bytes)
    }

    /// Another member of its `oneof` clears what came before it.
    fn of_field(&self, field: &FieldDescriptor) -> &[Entry<'a>] {
        let own = self.all(field.number());
        let Some(oneof) = field.containing_oneof().filter(|_| !own.is_empty()) else {
            return own;
        };
        let others = oneof.fields().filter(|it| it != field);
        let cleared_at = others.filter_map(|it| Some(self.all(it.number()).last()?.place)).max();
        &own[own.partition_point(|it| Some(it.place) < cleared_at)..]
    }
}

impl Decoder<'_> {
    fn run(descriptor: &MessageDescriptor, bytes: &[u8], style: Style, out: &mut Vec<u8>) -> Converted {
        check_message(descriptor, bytes, 1, &mut Budget::default())?;
        let mut decoder = Decoder {
            style,
            start: out.len(),
            out,
            budget: Budget::default(),
        };
        decoder.message(descriptor, &Entries::of([bytes])?, 0)
    }

    fn message(&mut self, message: &MessageDescriptor, entries: &Entries<'_>, depth: usize) -> Converted {
        match special(message) {
            Some(Special::Text) => return self.text(message, entries),
            Some(_) => {
                let mut shown = message
                    .fields()
                    .filter(|it| !it.supports_presence() || !entries.of_field(it).is_empty());
                match shown.next().filter(|it| it.name() != "null_value") {
                    Some(only) => {
                        let own = entries.of_field(&only);
                        self.field(&Field::Own(only), own, depth)?;
                    }
                    None => self.out.extend(b"null"),
                }
                return Ok(());
            }
            None => {}
        }
        if message.full_name() == DECIMAL && self.style == Style::Plain {
            let decimal = Decimal::from_bytes(entries.last(1), varint(entries.last(3)) as i32)?;
            self.out.extend(decimal.to_string().bytes());
            return Ok(());
        }
        self.out.push(b'{');
        let url = (message.full_name() == ANY).then(|| String::from_utf8_lossy(entries.last(1)));
        if let Some((packed, url)) = url.and_then(|url| Some((packed_type(message, &url)?, url))) {
            self.label("@type");
            write_json(self.out, &url);
            let inner = Entries::of([entries.last(2)])?;
            if special(&packed).is_some() || packed.full_name() == ANY {
                self.label("value");
                self.message(&packed, &inner, depth + 1)?;
            } else {
                self.fields(&packed, &inner, depth + 1)?;
            }
        } else if message.full_name() != ANY || !entries.0.is_empty() {
            self.fields(message, entries, depth + 1)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    /// The library knows the texts of timestamps, durations and field masks.
    fn text(&mut self, message: &MessageDescriptor, entries: &Entries<'_>) -> Converted {
        let mut whole = DynamicMessage::new(message.clone());
        for entry in &entries.0 {
            let mut encoded = Vec::new();
            entry.encode(&mut encoded);
            prost::Message::merge(&mut whole, &encoded[..]).map_err(refuse)?;
        }
        serde_json::to_writer(&mut *self.out, &whole).map_err(refuse)
    }

    fn fields(&mut self, message: &MessageDescriptor, entries: &Entries<'_>, depth: usize) -> Converted {
        for field in message.fields() {
            let own = entries.of_field(&field);
            if !own.is_empty() || !field.supports_presence() {
                self.label(if self.style == Style::Plain {
                    field.name()
                } else {
                    field.json_name()
                });
                let field = Field::Own(field);
                self.field(&field, own, depth).in_field(field.name())?;
            }
        }

        if message.extension_ranges().next().is_some() {
            self.extensions(message, entries, depth)?;
        }
        Ok(())
    }

    /// Only those that the value has are shown.
    fn extensions(&mut self, message: &MessageDescriptor, entries: &Entries<'_>, depth: usize) -> Converted {
        for own in entries.0.chunk_by(|left, right| left.number == right.number) {
            let number = own[0].number;
            match Field::numbered(message, number) {
                Some(extension @ Field::Extension(_)) => {
                    self.label(extension.name());
                    self.field(&extension, own, depth).in_field(extension.name())?;
                }
                // Serializers register the file of the message, which does not import the files that extend it.
                None if self.style == Style::Plain && is_extension_number(message, number) => {
                    self.budget.spend(depth, self.out.len() - self.start)?;
                    let mut encoded = Vec::new();
                    for entry in own {
                        entry.encode(&mut encoded);
                    }
                    self.label(&format!("[{number}]"));
                    write_base64(self.out, &encoded);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn field(&mut self, field: &Field, own: &[Entry<'_>], depth: usize) -> Converted {
        if own.is_empty() && (field.is_list() || field.is_map()) {
            self.budget.spend(depth, self.out.len() - self.start)?;
        }
        match field.kind() {
            Kind::Message(pair) if field.is_map() => self.map(&pair, own, depth),
            kind if field.is_list() => self.list(&kind, own, depth),
            kind => self.value(&kind, own.iter().map(|it| it.bytes), depth),
        }
    }

    fn list(&mut self, kind: &Kind, own: &[Entry<'_>], depth: usize) -> Converted {
        let mut index = 0;
        let mut add = |decoder: &mut Self, bytes: &[u8]| {
            decoder.out.extend((index > 0).then_some(b','));
            index += 1;
            decoder.value(kind, [bytes], depth).at_index(index - 1)
        };
        self.out.push(b'[');
        for entry in own {
            let mut packed = entry.bytes;
            if entry.wire_type == kind.wire_type() {
                add(self, std::mem::take(&mut packed))?;
            }
            while !packed.is_empty() {
                add(self, take(kind.wire_type(), &mut packed)?)?;
            }
        }
        self.out.push(b']');
        Ok(())
    }

    fn map(&mut self, pair: &MessageDescriptor, own: &[Entry<'_>], depth: usize) -> Converted {
        let (key_kind, value_kind) = (pair.map_entry_key_field().kind(), pair.map_entry_value_field().kind());
        let mut pairs = Vec::with_capacity(own.len());
        // The last entry of a key counts.
        for entry in own.iter().rev() {
            let key = Entries::of([entry.bytes])?.last(1);
            pairs.push(match key_kind {
                Kind::String => ((0, key), entry.bytes),
                _ => ((integer(&key_kind, key), &[][..]), entry.bytes),
            });
        }
        pairs.sort_by_key(|it| it.0);
        pairs.dedup_by_key(|it| it.0);
        self.out.push(b'{');
        for ((number, text), bytes) in pairs {
            let key: Cow<'_, str> = match key_kind {
                Kind::String => String::from_utf8_lossy(text),
                Kind::Bool => (number != 0).to_string().into(),
                _ => number.to_string().into(),
            };
            self.label(&key);
            let entries = Entries::of([bytes])?;
            self.value(&value_kind, entries.all(2).iter().map(|it| it.bytes), depth)
                .in_field(&key)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    fn value<'a>(&mut self, kind: &Kind, parts: impl IntoIterator<Item = &'a [u8]>, depth: usize) -> Converted {
        self.budget.spend(depth, self.out.len() - self.start)?;
        if let Kind::Message(message) = kind {
            return self.message(message, &Entries::of(parts)?, depth);
        }
        let (out, bytes) = (&mut *self.out, parts.into_iter().last().unwrap_or_default());
        match kind {
            Kind::Bool => write_json(out, &(varint(bytes) != 0)),
            Kind::Float => write_float(out, f32::from_bits(fixed(bytes) as u32)),
            Kind::Double => write_float(out, f64::from_bits(fixed(bytes))),
            Kind::String => write_json(out, &String::from_utf8_lossy(bytes)),
            Kind::Bytes => write_base64(out, bytes),
            Kind::Enum(symbols) => match symbols.get_value(varint(bytes) as i32) {
                Some(symbol) => write_json(out, symbol.name()),
                None => write_json(out, &(varint(bytes) as i32)),
            },
            Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64
                if self.style == Style::RestProxy =>
            {
                write_json(out, &integer(kind, bytes).to_string());
            }
            _ => write_json(out, &integer(kind, bytes)),
        }
        Ok(())
    }

    fn label(&mut self, name: &str) {
        self.out.extend((self.out.last() != Some(&b'{')).then_some(b','));
        write_json(self.out, name);
        self.out.push(b':');
    }
}

fn integer(kind: &Kind, bytes: &[u8]) -> i128 {
    let signed = |zigzag: u64| i128::from(zigzag >> 1) ^ -i128::from(zigzag & 1);
    match kind {
        Kind::Bool => (varint(bytes) != 0).into(),
        Kind::Int32 => (varint(bytes) as i32).into(),
        Kind::Int64 => varint(bytes).cast_signed().into(),
        Kind::Uint32 => (varint(bytes) as u32).into(),
        Kind::Sint32 => signed((varint(bytes) as u32).into()),
        Kind::Sint64 => signed(varint(bytes)),
        Kind::Fixed32 | Kind::Fixed64 => fixed(bytes).into(),
        Kind::Sfixed32 => (fixed(bytes) as i32).into(),
        Kind::Sfixed64 => fixed(bytes).cast_signed().into(),
        _ => varint(bytes).into(),
    }
}

fn varint(mut bytes: &[u8]) -> u64 {
    decode_varint(&mut bytes).unwrap_or_default()
}

fn fixed(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}
