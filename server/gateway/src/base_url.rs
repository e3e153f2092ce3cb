//! The URL at which the client reached this node, for links and cookies.
//!
//! The result only goes back to the sender of the headers. The node never connects to it.

use axum::http::HeaderMap;
use axum::http::uri::Authority;

/// Each link of a list repeats the URL.
const PART_BYTES_MAX: usize = 300;

/// Honours `Forwarded` (RFC 7239) and `X-Forwarded-Proto`, `-Host`, `-Port` and `-Prefix`. Ignores invalid values.
pub fn base_url(headers: &HeaderMap) -> String {
    // The first entry of a list comes from the proxy that is closest to the client.
    let first = |name: &str| {
        let entry = headers.get(name)?.to_str().ok()?.split(',').next()?;
        (entry.len() <= PART_BYTES_MAX).then(|| entry.trim())
    };
    let forwarded = |wanted: &str| {
        let mut pairs = first("forwarded")?
            .split(';')
            .filter_map(|pair| pair.trim().split_once('='));
        pairs
            .find(|(name, _)| name.eq_ignore_ascii_case(wanted))
            .map(|(_, value)| value.trim_matches('"'))
    };
    let (scheme, default_port) = match forwarded("proto").or(first("x-forwarded-proto")) {
        Some(scheme) if scheme.eq_ignore_ascii_case("https") => ("https", 443),
        _ => ("http", 80),
    };
    let hosts = [forwarded("host"), first("x-forwarded-host"), first("host")]
        .into_iter()
        .flatten();
    let host = hosts
        .filter(|host| !host.contains('@'))
        .find_map(|host| host.parse().ok());
    let host = host.unwrap_or(Authority::from_static("localhost"));
    let port = host.port_u16().or_else(|| first("x-forwarded-port")?.parse().ok());
    let port = port
        .filter(|port| *port != default_port)
        .map(|port| format!(":{port}"))
        .unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~%".contains(&byte);
    let prefix = first("x-forwarded-prefix").filter(|prefix| prefix.starts_with('/') && prefix.bytes().all(is_plain));
    format!(
        "{scheme}://{}{port}{}",
        host.host(),
        prefix.unwrap_or_default().trim_end_matches('/')
    )
}
