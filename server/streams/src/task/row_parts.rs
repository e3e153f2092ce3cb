//! The size of the headers of a result, and the reasons in a plugin's reply.

use std::collections::BTreeMap;

use bytes::Bytes;
use plugin::{Header, Rejection};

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
