//! The cookies of the web UI.
//!
//! A cookie without a `Path` is valid in the folder of the request that set it. That keeps the path prefix of a reverse proxy.

use std::time::Duration;

use axum::http::header::{COOKIE, SET_COOKIE};
use axum::http::{HeaderMap, HeaderName, HeaderValue};

use crate::base_url::base_url;

/// Another site cannot make a browser send this header without a CORS preflight.
pub(crate) const CSRF: HeaderName = HeaderName::from_static("x-millstream-csrf");

pub struct Cookie {
    name: &'static str,
    same_site: &'static str,
    pub lifetime: Duration,
}

pub const SESSION: Cookie = Cookie {
    name: "millstream_session",
    same_site: "Strict",
    lifetime: Duration::from_hours(12),
};

/// A single sign-on in progress. The browser must send it when it comes back from the provider's site.
pub const SIGN_ON: Cookie = Cookie {
    name: "millstream_sign_on",
    same_site: "Lax",
    lifetime: Duration::from_mins(10),
};

impl Cookie {
    pub fn read<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str> {
        // Another application on this host may have cookies that are not ASCII.
        let pairs = headers
            .get_all(COOKIE)
            .iter()
            .flat_map(|it| it.as_bytes().split(|byte| *byte == b';'));
        pairs
            .filter_map(|pair| std::str::from_utf8(pair).ok()?.trim().split_once('='))
            .find_map(|(name, value)| (name == self.name).then_some(value))
    }

    /// An empty value deletes the cookie. The value and the path must be ASCII without `;`.
    pub fn set(&self, request: &HeaderMap, value: &str, path: Option<&str>) -> (HeaderName, HeaderValue) {
        let Cookie { name, same_site, .. } = self;
        let seconds = if value.is_empty() { 0 } else { self.lifetime.as_secs() };
        let mut text = format!("{name}={value}; Max-Age={seconds}; HttpOnly; SameSite={same_site}");
        text.extend(path.map(|path| format!("; Path={path}")));
        text.extend(base_url(request).starts_with("https:").then_some("; Secure"));
        (SET_COOKIE, text.try_into().expect("the parts are ASCII"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_is_found_among_those_of_other_applications() {
        let mut headers = HeaderMap::new();
        headers.append(
            COOKIE,
            HeaderValue::from_bytes(b"a=\xff; old_millstream_session=1").unwrap(),
        );
        assert_eq!(SESSION.read(&headers), None);
        headers.append(
            COOKIE,
            HeaderValue::from_bytes(b"b; c=\xff;millstream_session=2; d=3").unwrap(),
        );
        assert_eq!(SESSION.read(&headers), Some("2"));
    }
}
