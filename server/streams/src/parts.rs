//! The stored form of a key, a value or a part of a header: its length as a big-endian u32, and its bytes. The greatest length
//! stands for null.

use bytes::{Buf, BufMut, Bytes};

use crate::changelog::ChangelogError;

const NULL_LENGTH: u32 = u32::MAX;

/// # Panics
/// If the part is larger than any batch.
pub fn put(part: Option<&[u8]>, bytes: &mut Vec<u8>) {
    let length = part.map(|part| u32::try_from(part.len()).expect("a batch is smaller than that"));
    bytes.put_u32(length.unwrap_or(NULL_LENGTH));
    bytes.put_slice(part.unwrap_or_default());
}

/// Takes the next part off the front.
///
/// # Errors
/// If the bytes end too early.
pub fn take(bytes: &mut Bytes) -> Result<Option<Bytes>, ChangelogError> {
    match bytes.try_get_u32() {
        Ok(NULL_LENGTH) => Ok(None),
        Ok(length) if length as usize <= bytes.len() => Ok(Some(bytes.split_to(length as usize))),
        _ => Err(ChangelogError::Length(bytes.len())),
    }
}
