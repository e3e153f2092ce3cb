//! A fast path for validating the most common records: those without headers whose varints take at most two bytes each.
//!
//! ```text
//! length │ attributes │ timestamp delta │ offset delta │ key length │ key │ value length │ value │ 0
//! └───────────────── read together: at most 9 bytes ────────────────┘
//! ```
//! The general parser gives the same result for every record accepted here. It handles all other records.

use super::prefix::Notes;

/// A power of two, so that positions in the head need no bounds checks.
const HEAD_BYTES: usize = 16;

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
        let head: &[u8; HEAD_BYTES] = input.first_chunk()?;
        let in_head = |at: usize| Number::read(head[at % HEAD_BYTES], head[(at + 1) % HEAD_BYTES], at);
        let length = in_head(0)?;
        let timestamp_delta = in_head(length.end + 1)?;
        let offset_delta = in_head(timestamp_delta.end)?;
        let key = in_head(offset_delta.end)?;
        let key_end = key.field_end()?;
        let (record, rest) = input.split_at_checked(length.field_end()?)?;
        let [first, second] = *record.get(key_end..)?.first_chunk()?;
        let value = Number::read(first, second, key_end)?;
        let value_end = value.field_end()?;
        if value_end + 1 != record.len() || record[value_end] != 0 {
            return None;
        }
        if let Some([keys, values]) = notes {
            if !key.is_null() {
                keys.note(&record[key.end..key_end]);
            }
            if !value.is_null() {
                values.note(&record[value.end..value_end]);
            }
        }
        *input = rest;
        Some(ShortRecord {
            timestamp_delta: timestamp_delta.signed().into(),
            offset_delta: offset_delta.signed(),
            is_keyless: key.is_null(),
        })
    }
}

/// A varint of one or two bytes. Lengths stay in zigzag form, where an even number is twice the length and 1 is null.
#[derive(Clone, Copy)]
struct Number {
    zigzag: usize,
    /// The position behind it.
    end: usize,
}

impl Number {
    #[inline(always)]
    fn read(first: u8, second: u8, at: usize) -> Option<Self> {
        let (zigzag, end) = match (first < 0x80, second < 0x80) {
            (true, _) => (usize::from(first), at + 1),
            (false, true) => (usize::from(first & 0x7f) | usize::from(second) << 7, at + 2),
            (false, false) => return None,
        };
        Some(Number { zigzag, end })
    }

    #[inline(always)]
    fn is_null(self) -> bool {
        self.zigzag == 1
    }

    /// The position behind the field that has this length.
    #[inline(always)]
    fn field_end(self) -> Option<usize> {
        (self.zigzag & 1 == 0 || self.is_null()).then(|| self.end + (self.zigzag >> 1))
    }

    #[inline(always)]
    fn signed(self) -> i32 {
        let bits = self.zigzag as i32;
        (bits >> 1) ^ -(bits & 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record_batch::reader::take_record;

    #[test]
    fn whatever_the_fast_path_accepts_the_general_parser_reads_alike() {
        let fields = |it: ShortRecord| (it.timestamp_delta, it.offset_delta, it.is_keyless);
        let with_nulls = [&[12, 0, 3, 2, 1, 1, 0][..], &[0; HEAD_BYTES]].concat();
        let with_long_numbers = [&[0x94, 1, 0, 0x81, 1, 0x80, 1, 2, b'k', 0x80, 1][..], &[0; 65]].concat();
        for record in [with_nulls, with_long_numbers] {
            assert!(ShortRecord::take(&mut &record[..], None).is_some());
            for (at, byte) in (0..record.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
                let mut changed = record.clone();
                changed[at] = byte;
                let (mut fast, mut general) = (&changed[..], &changed[..]);
                if let Some(short) = ShortRecord::take(&mut fast, None) {
                    let expected = fields(take_record(&mut general, 0).unwrap().into());
                    assert_eq!((fields(short), fast), (expected, general), "byte {byte} at {at}");
                }
            }
        }
    }
}
