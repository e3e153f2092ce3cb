//! Fetches the public documents of an identity provider, also after they have moved.

use std::io;

use axum::http::header::LOCATION;
use axum::http::{Request, Response, Uri};
use bytes::Bytes;
use client::http::fetch_document;
use config::security::is_safe_url;
use network::Connector;

const REDIRECTS_MAX: usize = 5;

/// Sends a GET request and follows its redirects. `connector` is for `https` URLs.
///
/// # Errors
/// If a server does not answer, or a redirect leads away from `https`.
pub async fn fetch_provider_document(connector: &Connector, url: &str) -> io::Result<Response<Bytes>> {
    let mut url: Uri = url.parse().map_err(io::Error::other)?;

    for _ in 0..=REDIRECTS_MAX {
        let request = Request::get(&url).body(Bytes::new()).map_err(io::Error::other)?;
        let response = fetch_document(connector, request).await?;
        let location = response.headers().get(LOCATION);
        let Some(location) = location.filter(|_| response.status().is_redirection()) else {
            return Ok(response);
        };

        let target = location.to_str().ok().and_then(|location| target(&url, location));
        url = target
            .ok_or_else(|| io::Error::other(format!("{url} redirects to {location:?}, which is no https URL")))?;
    }
    Err(io::Error::other(format!(
        "the provider redirects more than {REDIRECTS_MAX} times"
    )))
}

/// Plain HTTP is allowed only from one loopback address to another.
fn target(from: &Uri, location: &str) -> Option<Uri> {
    let scheme = from.scheme_str()?;
    let authority = from.authority()?;
    let (folder, _) = from.path().rsplit_once('/')?;
    let has_scheme = location.split(['/', '?']).next()?.contains(':');

    let url = match location {
        _ if has_scheme => location.to_owned(),
        _ if location.starts_with("//") => format!("{scheme}:{location}"),
        _ if location.starts_with('/') => format!("{scheme}://{authority}{location}"),
        _ if location.starts_with('?') => format!("{scheme}://{authority}{}{location}", from.path()),
        _ => format!("{scheme}://{authority}{folder}/{location}"),
    };
    let is_allowed = url.starts_with("https://") || scheme == "http" && is_safe_url(&url);
    url.parse().ok().filter(|_| is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_may_be_relative_but_never_leaves_https() {
        for (from, location, expected) in [
            ("https://a/b/keys", "https://c/keys", Some("https://c/keys")),
            ("https://a/b/keys", "//c/keys", Some("https://c/keys")),
            ("https://a:1/b/keys", "/c?d=e://f", Some("https://a:1/c?d=e://f")),
            ("https://a/b/keys", "c", Some("https://a/b/c")),
            ("https://a/b/keys", "?c", Some("https://a/b/keys?c")),
            ("https://a/keys", "http://a/keys", None),
            ("https://a/keys", "http://localhost/keys", None),
            ("https://a/keys", "file:/keys", None),
            ("http://localhost:1/keys", "/c", Some("http://localhost:1/c")),
            ("http://localhost:1/keys", "http://a/keys", None),
        ] {
            let found = target(&from.parse().unwrap(), location).map(|url| url.to_string());
            assert_eq!(found.as_deref(), expected, "{location} from {from}");
        }
    }
}
