//! Reads the lists of `Accept` and `Accept-Encoding`.

use axum::http::{HeaderMap, HeaderName};

/// Whether the header names `wanted` with a nonzero weight (RFC 9110, 12.4.2).
pub(crate) fn accepts(headers: &HeaderMap, header: HeaderName, wanted: &str) -> bool {
    let values = headers.get_all(header).iter().filter_map(|value| value.to_str().ok());

    values.flat_map(|value| value.split(',')).any(|item| {
        let mut parts = item.split(';').map(str::trim);
        let is_named = parts.next().is_some_and(|name| name.eq_ignore_ascii_case(wanted));
        let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok());
        is_named && weight.is_none_or(|weight| weight > 0.0)
    })
}
