//! The scheme, the host and the port of an endpoint.

use std::fmt;
use std::net::IpAddr;

use hyper::Uri;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Origin {
    pub(crate) is_secure: bool,
    /// In lower case. An IPv6 address has its brackets.
    host: String,
    pub(crate) port: u16,
}

impl Origin {
    /// `None` if the text has anything else, such as a user or a path.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let url: Uri = text.parse().ok()?;
        Origin::of(&url).filter(|_| url.path() == "/" && !text.contains(['?', '#']))
    }

    pub(crate) fn of(url: &Uri) -> Option<Self> {
        let is_secure = match url.scheme_str()? {
            "https" => true,
            "http" => false,
            _ => return None,
        };

        let authority = url.authority()?;
        let host = authority.host();
        let is_in_host = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte);
        if host.is_empty() || !host.bytes().all(is_in_host) {
            return None;
        }

        // The prefix is missing if there is a user.
        let port = match authority.as_str().strip_prefix(host)? {
            "" => default_port(is_secure),
            rest => rest.strip_prefix(':')?.parse().ok()?,
        };
        Some(Origin {
            is_secure,
            host: host.to_ascii_lowercase(),
            port,
        })
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host().parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }

    /// For a socket and a certificate.
    pub(crate) fn host(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// The header `Host` as the signature covers it, which is without a default port.
    pub(crate) fn authority(&self) -> String {
        if self.port == default_port(self.is_secure) {
            self.host.clone()
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(formatter, "{scheme}://{}", self.authority())
    }
}

fn default_port(is_secure: bool) -> u16 {
    if is_secure { 443 } else { 80 }
}
