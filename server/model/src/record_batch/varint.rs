//! The zigzag varints used in records: seven bits per byte, least significant group first.

/// The longest encoding of an i32.
pub(super) const VARINT_BYTES_MAX: usize = 5;
pub(super) const VARLONG_BYTES_MAX: usize = 10;

/// Consumes an i64. Returns `None` if it is truncated or too long.
#[inline(always)]
pub(super) fn take_varlong(input: &mut &[u8]) -> Option<i64> {
    let bits = take_zigzag(input, u64::BITS)?;
    Some((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed())
}

/// Consumes an i32. Returns `None` if it is truncated, too long or out of range.
#[inline(always)]
pub(super) fn take_varint(input: &mut &[u8]) -> Option<i32> {
    let bits = take_zigzag(input, u32::BITS)? as u32;
    Some((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed())
}

/// Consumes a number of `width` bits and leaves it in zigzag form: 0, 1, 2 and 3 stand for 0, -1, 1 and -2.
#[inline(always)]
pub(super) fn take_zigzag(input: &mut &[u8], width: u32) -> Option<u64> {
    // Two bytes hold nearly every delta, length and count.
    let bits;
    (bits, *input) = match **input {
        [first @ ..0x80, ref rest @ ..] => (first.into(), rest),
        [first, second @ ..0x80, ref rest @ ..] => (u64::from(first & 0x7f) | u64::from(second) << 7, rest),
        _ => split_long(input, width)?,
    };
    Some(bits)
}

/// It takes the input by value, so that the callers can keep theirs in registers.
#[cold]
#[inline(never)]
fn split_long(input: &[u8], width: u32) -> Option<(u64, &[u8])> {
    let (mut bits, mut shift, mut bytes) = (0, 0, input.iter());
    loop {
        let byte = *bytes.next()?;
        if width - shift <= 7 && byte >> (width - shift) > 0 {
            return None;
        }
        bits |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((bits, bytes.as_slice()));
        }
        shift += 7;
    }
}

#[inline]
pub(super) fn put_varlong(output: &mut Vec<u8>, value: i64) {
    let mut bits = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while bits >= 0x80 {
        output.push(low_byte(bits) | 0x80);
        bits >>= 7;
    }
    output.push(low_byte(bits));
}

#[inline]
pub(super) fn put_varint(output: &mut Vec<u8>, value: i32) {
    put_varlong(output, i64::from(value));
}

/// How many bytes [`put_varlong`] writes for `value`.
#[inline]
pub(super) fn varlong_bytes(value: i64) -> usize {
    let bits = ((value << 1) ^ (value >> 63)).cast_unsigned();
    (64 - (bits | 1).leading_zeros() as usize).div_ceil(7)
}

#[inline]
fn low_byte(bits: u64) -> u8 {
    bits.to_le_bytes()[0]
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_varlong_survives_and_has_the_length_foretold(value: i64) {
            let mut bytes = Vec::new();
            put_varlong(&mut bytes, value);
            prop_assert_eq!(bytes.len(), varlong_bytes(value));
            let mut input = &bytes[..];
            prop_assert_eq!(take_varlong(&mut input), Some(value));
            prop_assert!(input.is_empty());
        }

        #[test]
        fn a_varint_survives(value: i32) {
            let mut bytes = Vec::new();
            put_varint(&mut bytes, value);
            prop_assert_eq!(take_varint(&mut &bytes[..]), Some(value));
        }
    }

    #[test]
    fn a_varint_greater_than_32_bits_is_refused() {
        assert_eq!(take_varint(&mut &[0xff, 0xff, 0xff, 0xff, 0x1f][..]), None);
        assert_eq!(take_varint(&mut &[0x80, 0x80, 0x80, 0x80, 0x80, 0x00][..]), None);
        assert_eq!(take_varlong(&mut &[0xff; 10][..]), None);
        assert_eq!(take_varint(&mut &[0x80][..]), None);
    }
}
