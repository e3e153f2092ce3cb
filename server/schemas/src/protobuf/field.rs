//! A field of a message or a proto2 extension of it. The library has a type for each, but they are encoded alike.
//!
//! In JSON, an extension has its full name in brackets, as in Protobuf's own mapping: `[transit.train]`. One that the schema does not
//! declare has its number there, `[1001]`, and its value is the base64 of its encoding, tags included.

use prost_reflect::{ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor};

pub(super) enum Field {
    Own(FieldDescriptor),
    Extension(ExtensionDescriptor),
}

impl Field {
    pub(super) fn numbered(message: &MessageDescriptor, number: u32) -> Option<Self> {
        let own = message.get_field(number).map(Field::Own);
        own.or_else(|| message.get_extension(number).map(Field::Extension))
    }

    pub(super) fn named(message: &MessageDescriptor, name: &str) -> Option<Self> {
        let own = message
            .get_field_by_name(name)
            .or_else(|| message.get_field_by_json_name(name));
        own.map(Field::Own)
            .or_else(|| message.get_extension_by_json_name(name).map(Field::Extension))
    }

    /// Its name in the plain form.
    pub(super) fn name(&self) -> &str {
        match self {
            Field::Own(field) => field.name(),
            Field::Extension(extension) => extension.json_name(),
        }
    }

    pub(super) fn number(&self) -> u32 {
        match self {
            Field::Own(field) => field.number(),
            Field::Extension(extension) => extension.number(),
        }
    }

    pub(super) fn kind(&self) -> Kind {
        match self {
            Field::Own(field) => field.kind(),
            Field::Extension(extension) => extension.kind(),
        }
    }

    pub(super) fn is_list(&self) -> bool {
        match self {
            Field::Own(field) => field.is_list(),
            Field::Extension(extension) => extension.is_list(),
        }
    }

    pub(super) fn is_map(&self) -> bool {
        match self {
            Field::Own(field) => field.is_map(),
            Field::Extension(extension) => extension.is_map(),
        }
    }

    pub(super) fn is_packed(&self) -> bool {
        match self {
            Field::Own(field) => field.is_packed(),
            Field::Extension(extension) => extension.is_packed(),
        }
    }

    pub(super) fn supports_presence(&self) -> bool {
        match self {
            Field::Own(field) => field.supports_presence(),
            Field::Extension(extension) => extension.supports_presence(),
        }
    }
}

pub(super) fn is_extension_number(message: &MessageDescriptor, number: u32) -> bool {
    message.extension_ranges().any(|range| range.contains(&number))
}

/// The number in a name such as `[1001]`, if the message leaves it to extensions.
pub(super) fn extension_number(message: &MessageDescriptor, name: &str) -> Option<u32> {
    let number = name.strip_prefix('[')?.strip_suffix(']')?.parse().ok()?;
    is_extension_number(message, number).then_some(number)
}
