//! Integers in groups of 7 bits, the lowest first. A signed one has its sign in the lowest bit.

pub(super) fn write(mut number: u128, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
pub(super) fn read(bytes: &mut &[u8]) -> Option<u128> {
    if let [byte @ 0..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return Some((*byte).into());
    }

    let (mut number, mut shift) = (0_u128, 0_u32);
    loop {
        let (&byte, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u128::from(byte & 0x7f).checked_shl(shift)?;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
}

pub(super) fn write_signed(number: i128, out: &mut Vec<u8>) {
    write(((number << 1) ^ (number >> 127)) as u128, out);
}

pub(super) fn read_signed(bytes: &mut &[u8]) -> Option<i128> {
    let number = read(bytes)?;
    Some((number >> 1) as i128 ^ -((number & 1) as i128))
}

/// Writes bytes after their length.
pub(super) fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write(bytes.len() as u128, out);
    out.extend_from_slice(bytes);
}

pub(super) fn read_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(read(bytes)?).ok()?;
    bytes.split_off(..length)
}
