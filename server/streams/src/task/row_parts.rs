//! Copies the parts of a row, or of a plugin's reply, that outlive the call.

use std::collections::BTreeMap;

use bytes::Bytes;
use plugin::{Header, Rejection, Row};

/// A copy of a row's headers. Invalid UTF-8 in names is replaced.
pub(super) fn headers(row: &Row<'_>) -> Vec<Header> {
    let header = |(name, value): (&[u8], Option<&[u8]>)| Header {
        name: plugin::error::lossy(name).into_owned().into(),
        value: value.map(Bytes::copy_from_slice),
    };
    row.headers().map(header).collect()
}

pub(super) fn header_bytes(headers: &[Header]) -> usize {
    let size = |header: &Header| header.name.len() + header.value.as_ref().map_or(0, Bytes::len);
    headers.iter().map(size).sum()
}

/// Maps each rejected row to its first reason.
pub(super) fn reasons(rejections: &[Rejection]) -> BTreeMap<usize, String> {
    let mut reasons = BTreeMap::new();
    for rejection in rejections {
        reasons
            .entry(rejection.row as usize)
            .or_insert_with(|| rejection.reason.clone());
    }
    reasons
}
