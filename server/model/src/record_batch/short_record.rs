//! A fast path for validating the most common records: those without headers whose varints take at most two bytes each.
//!
//! ```text
//! length │ attributes │ timestamp delta │ offset delta │ key length │ key │ value length │ value │ 0
//! └───────────────── read together: at most 9 bytes ────────────────┘
//! ```
//! The general parser gives the same result for every record accepted here. It handles all other records.

use super::prefix::Notes;

/// The record fields that batch validation needs.
pub(super) struct ShortRecord {
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) is_keyless: bool,
}

impl ShortRecord {
    /// Consumes one record. Returns `None` and leaves `input` unchanged if the fast path does not apply.
    #[inline(always)]
    pub(super) fn take(input: &mut &[u8], notes: Notes<'_>) -> Option<Self> {
        let mut head = Head::of(input.first_chunk()?);
        let length = head.number()?;
        let body_at = head.taken;
        head.byte();
        let timestamp_delta = head.number()?;
        let offset_delta = head.number()?;
        let key_length = head.number()?;
        let value_length_at = head.taken + blob_bytes(key_length)?;
        let (value_length, value_at) = number_at(input, value_length_at)?;
        let headers_at = value_at + blob_bytes(value_length)?;
        let end = body_at + usize::try_from(length).ok()?;
        if headers_at + 1 != end || *input.get(headers_at)? != 0 {
            return None;
        }
        if let Some([keys, values]) = notes {
            if key_length >= 0 {
                keys.note(&input[head.taken..value_length_at]);
            }
            if value_length >= 0 {
                values.note(&input[value_at..headers_at]);
            }
        }
        *input = &input[end..];
        Some(ShortRecord {
            timestamp_delta: timestamp_delta.into(),
            offset_delta,
            is_keyless: key_length < 0,
        })
    }
}

/// The bytes that a record begins with, in a register.
struct Head {
    bits: u128,
    taken: usize,
}

impl Head {
    fn of(bytes: &[u8; 16]) -> Self {
        Head {
            bits: u128::from_le_bytes(*bytes),
            taken: 0,
        }
    }

    #[inline]
    fn byte(&mut self) {
        self.bits >>= 8;
        self.taken += 1;
    }

    /// Reads a varint of one or two bytes.
    #[inline]
    fn number(&mut self) -> Option<i32> {
        let [first, second, ..] = self.bits.to_le_bytes();
        let (number, bytes) = short_number(first, second)?;
        self.bits >>= 8 * bytes;
        self.taken += bytes;
        Some(number)
    }
}

/// The number at `at` and where it ends.
#[inline]
fn number_at(input: &[u8], at: usize) -> Option<(i32, usize)> {
    let [first, second] = *input.get(at..)?.first_chunk()?;
    let (number, bytes) = short_number(first, second)?;
    Some((number, at + bytes))
}

/// A zigzag number that begins with `first`, and how many of the two bytes it takes; `None` if it takes more.
#[inline]
fn short_number(first: u8, second: u8) -> Option<(i32, usize)> {
    let (bits, bytes) = match (first < 0x80, second < 0x80) {
        (true, _) => (i32::from(first), 1),
        (false, true) => (i32::from(first & 0x7f) | i32::from(second) << 7, 2),
        (false, false) => return None,
    };
    Some(((bits >> 1) ^ -(bits & 1), bytes))
}

/// The size of a key or value with this length prefix. -1 means null.
#[inline]
fn blob_bytes(length: i32) -> Option<usize> {
    match length {
        -1 => Some(0),
        length => usize::try_from(length).ok(),
    }
}
