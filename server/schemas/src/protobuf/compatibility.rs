//! Compatibility of Protobuf files, with the verdicts of Confluent's registry. Messages match by name, and fields by number.

use std::collections::BTreeSet;

use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax};

use super::{Protobuf, type_name};
use crate::comparison::{Comparison, all};

impl Protobuf {
    pub(crate) fn reads(&self, writer: &Protobuf, check: &mut Comparison<'_>) -> bool {
        let (own, other) = (self.file.package_name(), writer.file.package_name());
        let has_package = own == other || {
            let reason = format!(
                "the package is `{own}` in {}, but `{other}` in {}",
                check.reader, check.writer
            );
            check.refuse(
                reason,
                format_args!("keep the package `{other}`"),
                format_args!("keep the package `{own}`"),
            )
        };
        has_package & definitions(self.file.messages(), writer.file.messages(), check)
    }
}

fn definitions(
    read: impl Iterator<Item = MessageDescriptor>,
    written: impl Iterator<Item = MessageDescriptor>,
    check: &mut Comparison<'_>,
) -> bool {
    let read = std::collections::BTreeMap::from_iter(read.map(|it| (it.name().to_owned(), it)));
    all(written.filter(|it| !it.is_map_entry()).map(|other| {
        check.at(other.name(), |check| match read.get(other.name()) {
            Some(own) => messages(own, &other, check),
            None => check.refuse_reading(
                "this message",
                "keep the message",
                "define the message in another subject",
            ),
        })
    }))
}

fn messages(read: &MessageDescriptor, written: &MessageDescriptor, check: &mut Comparison<'_>) -> bool {
    let address = |it: &MessageDescriptor| std::ptr::from_ref(it.descriptor_proto()).addr();
    check.pair(address(read), address(written), |check| {
        let exclusions = all(read
            .oneofs()
            .filter(|it| !it.is_synthetic())
            .map(|it| check.at(it.name(), |check| oneof(&it, written, check))));
        let known = all(written.fields().map(|other| {
            check.at(other.name(), |check| match read.get_field(other.number()) {
                Some(own) if has_left_its_oneof(&own, &other, read) => only_written(&other, read, check),
                Some(own) => fields(&own, &other, check),
                None => only_written(&other, read, check),
            })
        }));
        let added = read.fields().filter(|it| written.get_field(it.number()).is_none());
        let added = all(added.map(|own| check.at(own.name(), |check| only_read(&own, written, check))));
        exclusions & known & added & definitions(read.child_messages(), written.child_messages(), check)
    })
}

/// The writer must not be able to set two of its fields.
fn oneof(read: &OneofDescriptor, written: &MessageDescriptor, check: &mut Comparison<'_>) -> bool {
    let origins = read.fields().filter_map(|it| written.get_field(it.number()));
    let origins =
        BTreeSet::from_iter(origins.map(|it| oneof_of(&it).map(|it| it.name().to_owned()).ok_or(it.number())));
    origins.len() <= 1
        || check.refuse_reading(
            "two fields of this oneof at once",
            "move only one existing field into a oneof",
            "keep the fields in the oneof",
        )
}

fn has_left_its_oneof(own: &FieldDescriptor, written: &FieldDescriptor, read: &MessageDescriptor) -> bool {
    let kept = oneof_of(written).and_then(|it| read.oneofs().find(|own| own.name() == it.name()));
    kept.is_some_and(|it| oneof_of(own) != Some(it))
}

fn only_written(field: &FieldDescriptor, read: &MessageDescriptor, check: &mut Comparison<'_>) -> bool {
    let survives = |it: OneofDescriptor| {
        read.oneofs().any(|own| own.name() == it.name()) || it.fields().any(|it| read.get_field(it.number()).is_some())
    };
    if field.cardinality() == Cardinality::Required {
        check.refuse_reading("this required field", "keep the field", "make the field optional")
    } else if oneof_of(field).is_some_and(survives) {
        check.refuse_reading(
            "this field of a oneof",
            "keep the field, and mark it as deprecated",
            "add the field outside the oneof",
        )
    } else {
        true
    }
}

fn only_read(field: &FieldDescriptor, written: &MessageDescriptor, check: &mut Comparison<'_>) -> bool {
    let (number, reader, writer) = (field.number(), check.reader, check.writer);
    if field.cardinality() == Cardinality::Required {
        let reason = format_args!("{reader} requires this field, but {writer} does not write it");
        return check.refuse(reason, "make the field optional", "keep the field");
    }
    match written.get_field_by_name(field.name()).map(|it| it.number()) {
        _ if !check.is_backward => true,
        Some(old) => check.warn(format_args!(
            "its number changes from {old} to {number}, so readers lose its value"
        )),
        None if written.reserved_ranges().any(|it| it.contains(&number)) => check.warn(format_args!(
            "the number {number} was reserved, so older records may hold another field under it"
        )),
        None => true,
    }
}

fn fields(read: &FieldDescriptor, written: &FieldDescriptor, check: &mut Comparison<'_>) -> bool {
    let (reader, writer) = (check.reader, check.writer);
    if read.name() != written.name() && check.is_backward {
        check.warn(format_args!(
            "it is renamed to `{}`, which changes its name in JSON",
            read.name()
        ));
    }
    let describe = |it: &FieldDescriptor| {
        if it.is_map() {
            "a map".to_owned()
        } else {
            format!("{}{}", label(it).unwrap_or_default(), type_name(&it.kind()))
        }
    };
    let is_number = !matches!(read.kind(), Kind::String | Kind::Bytes | Kind::Message(_));
    match (read.kind(), written.kind()) {
        (Kind::Message(own), Kind::Message(other)) if read.is_map() && written.is_map() => {
            kinds(
                &own.map_entry_key_field().kind(),
                &other.map_entry_key_field().kind(),
                check,
            ) & check.at("[]", |check| {
                kinds(
                    &own.map_entry_value_field().kind(),
                    &other.map_entry_value_field().kind(),
                    check,
                )
            })
        }
        _ if read.is_map() != written.is_map()
            || (is_number && label(read).zip(label(written)).is_some_and(|(a, b)| a != b)) =>
        {
            check.refuse_type(&describe(read), &describe(written))
        }
        (own, other) => {
            if written.is_list() && !read.is_list() {
                check.warn(format_args!(
                    "{writer} writes a list, of which {reader} keeps at most one value"
                ));
            }
            kinds(&own, &other, check)
        }
    }
}

fn kinds(read: &Kind, written: &Kind, check: &mut Comparison<'_>) -> bool {
    let local_name = |it: &MessageDescriptor| {
        it.full_name()
            .strip_prefix(it.package_name())
            .map(|it| it.trim_start_matches('.').to_owned())
    };
    match (read, written) {
        (Kind::Message(own), Kind::Message(other)) if local_name(own) == local_name(other) => {
            messages(own, other, check)
        }
        _ if group(read).is_none() || group(read) != group(written) => {
            check.refuse_type(&type_name(read), &type_name(written))
        }
        (Kind::Enum(_), Kind::Enum(_) | Kind::Int32)
        | (Kind::Int32, Kind::Enum(_))
        | (Kind::Bytes, _)
        | (_, Kind::Bool) => true,
        (Kind::Int64, Kind::Int32 | Kind::Uint32 | Kind::Enum(_))
        | (Kind::Uint64, Kind::Uint32)
        | (Kind::Sint64, _) => true,
        _ if read == written => true,
        _ => {
            let (reader, writer, own, other) = (check.reader, check.writer, type_name(read), type_name(written));
            check.warn(format_args!(
                "{reader} reads {own}, which cannot hold every {other} that {writer} writes"
            ))
        }
    }
}

/// The scalars of a group have the same encoding.
fn group(kind: &Kind) -> Option<u8> {
    Some(match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => 0,
        Kind::Sint32 | Kind::Sint64 => 1,
        Kind::Fixed32 | Kind::Sfixed32 => 2,
        Kind::Fixed64 | Kind::Sfixed64 => 3,
        Kind::String | Kind::Bytes => 4,
        Kind::Float => 5,
        Kind::Double => 6,
        Kind::Message(_) => return None,
    })
}

/// The word that the text has before the type.
fn label(field: &FieldDescriptor) -> Option<&'static str> {
    let is_proto2 = field.parent_file().syntax() == Syntax::Proto2;
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated "),
        Cardinality::Required => Some("required "),
        Cardinality::Optional => (field.field_descriptor_proto().proto3_optional()
            || (is_proto2 && oneof_of(field).is_none()))
        .then_some("optional "),
    }
}

fn oneof_of(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|it| !it.is_synthetic())
}
