//! Decides which `Host` and `Origin` headers are accepted.
//!
//! The `Host` check prevents DNS rebinding, where a web page points its own domain at this node. That needs a name which
//! the page's owner controls, so IP addresses and loopback names are always accepted. The port is ignored because port
//! mappings and tunnels change it.
//!
//! The `Origin` check prevents requests from other pages. The scheme is ignored because a proxy may terminate TLS.
//!
//! A page on another port of the same machine is refused if the browser sends `Sec-Fetch-Site`. Without that header, two
//! cases look like a reverse proxy and pass with any port: the origin uses one of the node's own non-loopback names while
//! `Host` has a different name, or both have the same name and a proxy has removed the port from `Host`.

use std::net::IpAddr;

use axum::http::header::ORIGIN;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use crate::cors;
use crate::problem::Problem;

const KEY: &str = "millstream.http.allowed.hosts";
const CORS_KEY: &str = "millstream.http.cors.allowed.origins";
/// Browsers send this to HTTPS and loopback URLs, and scripts cannot set it (W3C Fetch Metadata).
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const HTTP_PORT: u16 = 80;
const HTTPS_PORT: u16 = 443;

/// The host names that requests may use in addition to IP addresses and loopback names.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct AllowedHosts {
    /// The entries of `millstream.http.allowed.hosts`: `name`, `*.suffix` or `*`, each with an optional `:port`.
    pub configured: Vec<String>,
    /// The names of the machine and of the node's listeners, without ports.
    pub own: Vec<String>,
    /// The entries of `millstream.http.cors.allowed.origins`: other sites whose pages may call the API.
    pub cors_origins: Vec<String>,
}

impl AllowedHosts {
    /// Checks a request for `host` that arrived on `local_port`.
    pub(crate) fn check(&self, host: &Authority, headers: &HeaderMap, local_port: Option<u16>) -> Result<(), Problem> {
        let host = HostPort::parse(host.as_str());
        if !self.allows_host(&host) {
            let detail = format!(
                "host {} is not allowed; add it to the configuration key {KEY}",
                host.name
            );
            return Err(Problem::new(StatusCode::FORBIDDEN, "host_not_allowed", detail));
        }
        for origin in headers.get_all(ORIGIN) {
            let is_allowed = HostPort::of_origin(origin).is_some_and(|origin| {
                match headers.get(SEC_FETCH_SITE).map(HeaderValue::as_bytes) {
                    Some(b"cross-site" | b"same-site") => false,
                    // A proxy may have replaced `Host`, so the rebinding check is repeated on the browser's name.
                    Some(b"same-origin") => self.allows_host(&origin),
                    _ => self.allows_origin(&origin, &host, local_port),
                }
            });
            if !is_allowed && !cors::is_listed(&self.cors_origins, origin) {
                let detail = format!(
                    "requests from origin {} are not allowed; if this is the address of a reverse proxy for this node, \
                     add its host to the configuration key {KEY}; if it is another application, add it to {CORS_KEY}",
                    String::from_utf8_lossy(origin.as_bytes())
                );
                return Err(Problem::new(StatusCode::FORBIDDEN, "origin_not_allowed", detail));
            }
        }
        Ok(())
    }

    fn allows_host(&self, host: &HostPort) -> bool {
        host.address().is_some() || host.is_loopback() || self.is_own(host) || self.is_configured(host)
    }

    /// Decides for clients that do not send `Sec-Fetch-Site`.
    fn allows_origin(&self, origin: &HostPort, host: &HostPort, local_port: Option<u16>) -> bool {
        if self.is_configured(origin) {
            return true;
        }
        if origin.name != host.name {
            // By default nginx sends the upstream's address as `Host`.
            return self.is_own(origin) && !origin.is_loopback();
        }
        match host.port {
            Some(_) => origin.port == host.port,
            None if local_port == Some(HTTP_PORT) => matches!(origin.port, Some(HTTP_PORT | HTTPS_PORT)),
            // A direct request would name the port. A proxy removed it, as nginx's `$host` does.
            None => true,
        }
    }

    fn is_own(&self, host: &HostPort) -> bool {
        self.own.iter().any(|name| normalized(name) == host.name)
    }

    fn is_configured(&self, host: &HostPort) -> bool {
        self.configured.iter().map(|entry| HostPort::parse(entry)).any(|entry| {
            let name_matches = match entry.name.strip_prefix('*') {
                Some(suffix) => host.name.ends_with(suffix),
                None => entry.name == host.name,
            };
            name_matches && entry.port.zip(host.port).is_none_or(|(allowed, used)| allowed == used)
        })
    }
}

/// A normalized host name and its port, if known.
struct HostPort {
    name: String,
    port: Option<u16>,
}

impl HostPort {
    fn parse(text: &str) -> Self {
        let with_port = text
            .rsplit_once(':')
            .and_then(|(name, port)| Some((name, Some(port.parse().ok()?))));
        let (name, port) = with_port.unwrap_or((text, None));
        HostPort {
            name: normalized(name),
            port,
        }
    }

    /// `None` for origins that are not HTTP, such as `null`.
    fn of_origin(origin: &HeaderValue) -> Option<Self> {
        let (authority, default_port) = match origin.to_str().ok()?.split_once("://")? {
            ("http", authority) => (authority, HTTP_PORT),
            ("https", authority) => (authority, HTTPS_PORT),
            _ => return None,
        };
        if authority.contains('@') || authority.parse::<Authority>().is_err() {
            return None;
        }
        let mut origin = HostPort::parse(authority);
        origin.port.get_or_insert(default_port);
        Some(origin)
    }

    fn address(&self) -> Option<IpAddr> {
        self.name.parse().ok()
    }

    fn is_loopback(&self) -> bool {
        match self.address() {
            Some(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
            None => self.name == "localhost" || self.name.ends_with(".localhost"),
        }
    }
}

/// Lower case, without the brackets of an IPv6 address and the final dot of an absolute name.
fn normalized(name: &str) -> String {
    name.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIGURED: &[&str] = &["Streams.example", "*.svc.example", "fixed.example:8443"];

    fn allows(configured: &[&str], host: &str, origin: &str, site: &str, local_port: u16) -> bool {
        let allowed = AllowedHosts {
            configured: configured.iter().map(ToString::to_string).collect(),
            cors_origins: Vec::new(),
            own: ["Node1", "localhost", "127.0.0.1", "0.0.0.0"].map(str::to_owned).into(),
        };
        let headers = [(ORIGIN, origin), (SEC_FETCH_SITE, site)]
            .into_iter()
            .filter(|(_, value)| !value.is_empty());
        let headers = headers.map(|(name, value)| (name, value.parse().unwrap())).collect();
        allowed
            .check(&host.parse().unwrap(), &headers, Some(local_port))
            .is_ok()
    }

    #[test]
    fn only_names_that_a_foreign_page_cannot_own_are_allowed() {
        let allowed = "localhost LOCALHOST.:9000 a.localhost:1 127.0.0.1:9 [::1] [::1]:9 192.0.2.1:30080 node1:9 \
                       streams.example streams.example.:9 a.b.svc.example fixed.example:8443 fixed.example";
        for host in allowed.split(' ') {
            assert!(allows(CONFIGURED, host, "", "", 8080), "{host}");
        }
        let refused = "evil.example:8080 127.0.0.1.evil.example localhost.evil.example notlocalhost node1.evil.example \
                       a.streams.example svc.example evilsvc.example fixed.example:9";
        for host in refused.split(' ') {
            assert!(!allows(CONFIGURED, host, "", "", 8080), "{host}");
            assert!(allows(&["*"], host, "", "", 8080), "{host}");
        }
    }

    #[test]
    fn the_ui_works_through_tunnels_and_proxies() {
        for (host, origin, site) in [
            ("localhost:9000", "http://localhost:9000", ""),
            ("node1:443", "https://node1", ""),
            ("192.0.2.1", "http://192.0.2.1:8081", ""),
            ("127.0.0.1:8080", "https://streams.example", ""),
            ("127.0.0.1:8080", "https://a.svc.example:8443", "same-origin"),
            ("127.0.0.1:8080", "http://node1:8081", ""),
            ("127.0.0.1:8080", "http://localhost:8081", "same-origin"),
        ] {
            assert!(allows(CONFIGURED, host, origin, site, 8080), "{host} {origin}");
        }
    }

    #[test]
    fn other_pages_are_refused() {
        for (host, origin, site) in [
            ("localhost:8080", "null", "same-origin"),
            ("localhost:8080", "file://", ""),
            ("localhost:8080", "http://localhost", ""),
            ("localhost:8080", "http://localhost:3000", ""),
            ("localhost:8080", "http://127.0.0.1:3000", ""),
            ("localhost:8080", "http://0.0.0.0:3000", ""),
            ("localhost:8080", "http://192.0.2.1:8080", ""),
            ("localhost", "http://localhost:3000", "same-site"),
            ("node1:8080", "http://node1:3000", ""),
            ("127.0.0.1:8080", "http://node1:3000", "cross-site"),
            ("127.0.0.1:8080", "https://evil.example", "same-origin"),
            ("127.0.0.1:8080", "https://evil.example/.svc.example", ""),
            ("fixed.example:8443", "https://fixed.example", ""),
        ] {
            assert!(!allows(CONFIGURED, host, origin, site, 8080), "{host} {origin}");
        }
        assert!(!allows(&[], "node1", "http://node1:3000", "", 80));
        assert!(!allows(&["*"], "node1", "https://evil.example", "cross-site", 8080));
    }
}
