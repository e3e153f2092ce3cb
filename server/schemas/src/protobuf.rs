//! Protobuf schemas. Libraries parse the text and resolve its names.

mod built_in;
mod compatibility;
mod decoding;
mod descriptors;
mod encoding;
mod evolution;
mod field;
mod options;
mod printing;
mod wire;

use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use prost_reflect::{Cardinality, FileDescriptor, Kind, MessageDescriptor};

use crate::framing::{Framed, read_zigzag, write_zigzag};
use crate::limits::NESTING_MAX;
use crate::outline::{FIELDS_MAX, Outline, has_room};
use crate::schema::Import;
use crate::value::{Converted, refuse};
use descriptors::Options;
use field::Field;

const DECIMAL: &str = "confluent.type.Decimal";
const ANY: &str = "google.protobuf.Any";

pub(crate) struct Protobuf {
    /// With its names and options as the text has them.
    written: FileDescriptorProto,
    imports: Vec<FileDescriptorProto>,
    file: FileDescriptor,
}

/// The well-known types whose JSON is not an object of their fields.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Special {
    /// The value of its only field.
    Wrapper,
    /// A timestamp, a duration or a field mask.
    Text,
    /// A `Struct`, a `ListValue` or a `Value`.
    Json,
}

impl Protobuf {
    pub(crate) fn parse(text: &str, imports: &[Import<'_>]) -> Result<Self, String> {
        let mut files = Vec::new();
        for Import { name, text } in imports {
            let file = descriptors::read(name, text, &files).map_err(|error| format!("reference {name}: {error}"))?;
            files.push(file);
        }
        let written = descriptors::read(descriptors::OWN_NAME, text, &files)?;
        let file = descriptors::link(&written, &files, Options::Essential)?;
        Ok(Protobuf {
            written,
            imports: files,
            file,
        })
    }

    pub(crate) fn text(&self, normalizes: bool) -> String {
        printing::print(&self.written, normalizes.then(|| self.file.file_descriptor_proto()))
    }

    pub(crate) fn serialized(&self) -> String {
        descriptors::serialize(&self.written, &self.imports, &self.file)
    }

    pub(crate) fn message_names(&self) -> Vec<String> {
        fn add(message: &MessageDescriptor, names: &mut Vec<String>) {
            names.extend((!message.is_map_entry()).then(|| message.full_name().to_owned()));
            message.child_messages().for_each(|it| add(&it, names));
        }
        let mut names = Vec::new();
        self.file.messages().for_each(|it| add(&it, &mut names));
        names
    }

    /// The message that a value's indexes name, and its bytes.
    pub(crate) fn message_of<'a>(&self, data: &Framed<'a>) -> Converted<(MessageDescriptor, &'a [u8])> {
        let mut rest = data.in_header.unwrap_or(data.rest);
        let count = read_zigzag(&mut rest).filter(|it| (0..=NESTING_MAX as i64).contains(it));
        let indexes = count.and_then(|count| {
            (0..count)
                .map(|_| usize::try_from(read_zigzag(&mut rest)?).ok())
                .collect::<Option<Vec<_>>>()
        });
        // Clients differ in whether the entries of maps count.
        let named = indexes.and_then(|it| self.message_at(&it, false).or_else(|| self.message_at(&it, true)));
        match (named, data.in_header) {
            (Some(message), None) => Ok((message, rest)),
            (Some(message), Some(_)) => Ok((message, data.rest)),
            // kafkajs writes no indexes. Bytes that only look like that fail in the decoding.
            (None, None | Some([])) => Ok((self.message_named(None)?, data.rest)),
            (None, Some(_)) => Err(refuse("the header's indexes name no message of the schema")),
        }
    }

    fn message_at(&self, indexes: &[usize], counts_entries: bool) -> Option<MessageDescriptor> {
        let (first, nested) = indexes.split_first().unwrap_or((&0, &[]));
        let mut found = (
            self.file.messages().nth(*first)?,
            self.written.message_type.get(*first)?,
        );
        for index in nested {
            let mut children = found
                .0
                .child_messages()
                .zip(&found.1.nested_type)
                .filter(|it| counts_entries || !is_made_for_map(it.1));
            let child = children.nth(*index)?;
            drop(children);
            found = child;
        }
        Some(found.0).filter(|it| !it.is_map_entry())
    }

    fn message_named(&self, name: Option<&str>) -> Converted<MessageDescriptor> {
        let Some(name) = name else {
            return self
                .file
                .messages()
                .next()
                .ok_or_else(|| refuse("the schema has no message"));
        };
        let (pool, package) = (self.file.parent_pool(), self.file.package_name());
        let found = pool
            .get_message_by_name(name)
            .or_else(|| pool.get_message_by_name(&format!("{package}.{name}")));
        let unknown = || {
            refuse(format_args!(
                "the schema has no message {name}; it has {}",
                self.message_names().join(", ")
            ))
        };
        found
            .filter(|it| it.parent_file() == self.file && !it.is_map_entry())
            .ok_or_else(unknown)
    }

    fn write_indexes(&self, message: &MessageDescriptor, out: &mut Vec<u8>) {
        let (mut siblings, mut indexes) = (&self.written.message_type, Vec::new());
        // The path alternates between a field of the descriptor and an index in it.
        for index in message.path().iter().skip(1).step_by(2).map(|it| *it as usize) {
            indexes.push(siblings[..index].iter().filter(|it| !is_made_for_map(it)).count());
            siblings = &siblings[index].nested_type;
        }
        if indexes == [0] {
            indexes.clear();
        }
        std::iter::once(indexes.len())
            .chain(indexes)
            .for_each(|it| write_zigzag(out, it as i64));
    }

    pub(crate) fn outline(&self, message: Option<&str>) -> Converted<Outline> {
        Ok(outline_of(&self.message_named(message)?, 0, &mut { FIELDS_MAX }))
    }
}

fn outline_of(message: &MessageDescriptor, depth: usize, left: &mut usize) -> Outline {
    let leaf = |kind| Outline::of(kind, message.full_name());
    let field_count = message.fields().len() + message.extensions().len();
    match (special(message), message.get_field(1)) {
        (Some(Special::Wrapper), Some(value)) => field_outline(&Field::Own(value), depth, left),
        (Some(Special::Text), _) => leaf("string"),
        (None, _) if message.full_name() == DECIMAL => leaf("number"),
        (None, _) if message.full_name() != ANY && has_room(left, depth, field_count) => {
            let extensions = message.extensions().map(Field::Extension);
            let fields = message.fields().map(Field::Own).chain(extensions).map(|field| Outline {
                name: field.name().to_owned(),
                is_required: matches!(&field, Field::Own(own) if own.cardinality() == Cardinality::Required),
                ..field_outline(&field, depth + 1, left)
            });
            Outline {
                fields: fields.collect(),
                ..leaf("object")
            }
        }
        _ => leaf("json"),
    }
}

fn field_outline(field: &Field, depth: usize, left: &mut usize) -> Outline {
    let leaf = |kind| Outline::of(kind, type_name(&field.kind()));
    match field.kind() {
        _ if field.is_map() => Outline::of("json", "map"),
        kind if field.is_list() => Outline::of("json", format!("repeated {}", type_name(&kind))),
        Kind::Message(message) => outline_of(&message, depth, left),
        Kind::Enum(it) => Outline {
            symbols: it.values().map(|it| it.name().to_owned()).collect(),
            ..leaf("enum")
        },
        Kind::Bool => leaf("boolean"),
        Kind::String | Kind::Bytes => leaf("string"),
        Kind::Double | Kind::Float => leaf("number"),
        _ => leaf("integer"),
    }
}

fn special(message: &MessageDescriptor) -> Option<Special> {
    Some(match message.full_name().strip_prefix("google.protobuf.")? {
        "Timestamp" | "Duration" | "FieldMask" => Special::Text,
        "Struct" | "ListValue" | "Value" => Special::Json,
        _ if message.parent_file().name() == "google/protobuf/wrappers.proto" => Special::Wrapper,
        _ => return None,
    })
}

/// Whether the parser has added the message for a `map<…>`. One that the text spells out has an uninterpreted option.
fn is_made_for_map(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|it| it.map_entry())
}

/// The message of a `google.protobuf.Any`, if the schema has it.
fn packed_type(any: &MessageDescriptor, type_url: &str) -> Option<MessageDescriptor> {
    any.parent_pool().get_message_by_name(type_url.rsplit('/').next()?)
}

fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(it) => it.full_name().to_owned(),
        Kind::Enum(it) => it.full_name().to_owned(),
        scalar => format!("{scalar:?}"),
    }
}
