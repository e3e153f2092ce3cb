//! Checks Protobuf's encoding against a message, without building values. Decoding relies on it for its limits.

use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Cardinality, Kind, MessageDescriptor};

use super::field::Field;
use super::{ANY, Protobuf, packed_type};
use crate::framing::Framed;
use crate::value::{Budget, Converted, Located, refuse};

impl Protobuf {
    pub(crate) fn check(&self, data: &Framed<'_>) -> Converted {
        let (message, bytes) = self.message_of(data)?;
        check_message(&message, bytes, 1, &mut Budget::default())
    }
}

pub(super) fn check_message(
    message: &MessageDescriptor,
    mut rest: &[u8],
    depth: usize,
    budget: &mut Budget,
) -> Converted {
    let mut missing = Vec::from_iter(message.fields().filter(|it| it.cardinality() == Cardinality::Required));
    let (is_any, mut any) = (message.full_name() == ANY, [&[][..]; 2]);
    budget.spend(depth, 0)?;
    while !rest.is_empty() {
        budget.spend(depth, 0)?;
        let (number, wire_type) = decode_key(&mut rest).map_err(|_| refuse("the bytes are no Protobuf message"))?;
        let bytes = take(wire_type, &mut rest)?;
        if let Some(field) = Field::numbered(message, number) {
            check_field(&field, wire_type, bytes, depth, budget).in_field(field.name())?;
            missing.retain(|it| it.number() != number);
        }
        if let (true, 1 | 2) = (is_any, number) {
            any[number as usize - 1] = bytes;
        }
    }
    match (
        missing.first(),
        is_any
            .then(|| packed_type(message, &String::from_utf8_lossy(any[0])))
            .flatten(),
    ) {
        (Some(field), _) => Err(refuse("the required field is missing")).in_field(field.name()),
        (None, Some(packed)) => check_message(&packed, any[1], depth + 1, budget),
        (None, None) => Ok(()),
    }
}

fn check_field(field: &Field, wire_type: WireType, mut bytes: &[u8], depth: usize, budget: &mut Budget) -> Converted {
    match field.kind() {
        kind if kind.wire_type() != wire_type => {
            if wire_type != WireType::LengthDelimited || !field.is_list() {
                return Err(refuse("the bytes hold another type under this field's number"));
            }
            while !bytes.is_empty() {
                budget.spend(depth, 0)?;
                take(kind.wire_type(), &mut bytes)?;
            }
            Ok(())
        }
        Kind::Message(message) => check_message(&message, bytes, depth + 1, budget),
        Kind::String if std::str::from_utf8(bytes).is_err() => Err(refuse("a string is not UTF-8")),
        _ => Ok(()),
    }
}

/// Returns the bytes of a number, or the content of a field that has a length.
pub(super) fn take<'a>(wire_type: WireType, rest: &mut &'a [u8]) -> Converted<&'a [u8]> {
    let length = match wire_type {
        WireType::Varint => {
            let mut after = *rest;
            decode_varint(&mut after).ok().map(|_| rest.len() - after.len())
        }
        WireType::ThirtyTwoBit => Some(4),
        WireType::SixtyFourBit => Some(8),
        WireType::LengthDelimited => decode_varint(rest).ok().and_then(|it| usize::try_from(it).ok()),
        WireType::StartGroup | WireType::EndGroup => {
            return Err(refuse("the bytes hold a group, which is not supported"));
        }
    };
    length
        .and_then(|it| rest.split_off(..it))
        .ok_or_else(|| refuse("the bytes end too early"))
}
