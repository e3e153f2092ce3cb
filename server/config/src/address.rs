//! Parses and prints `host:port`.

use std::fmt;

/// A host and a port. IPv6 addresses are written in brackets and kept without.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    /// `None` unless `text` is `host:port` with a host.
    #[must_use]
    pub fn parse(text: &str) -> Option<Address> {
        let address = Self::parse_with_any_host(text)?;
        if address.host.is_empty() { None } else { Some(address) }
    }

    /// The host may be empty, which stands for all interfaces.
    pub(crate) fn parse_with_any_host(text: &str) -> Option<Address> {
        let (host, port) = text.rsplit_once(':')?;
        let port = port.parse().ok()?;
        let host = match host.strip_prefix('[') {
            Some(rest) => rest.strip_suffix(']')?,
            None if host.contains(':') => return None,
            None => host,
        };
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:%".contains(&byte);
        if host.bytes().all(allowed) {
            Some(Address {
                host: host.to_owned(),
                port,
            })
        } else {
            None
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A voter of `controller.quorum.voters`: id and address.
pub(crate) fn parse_voter(text: &str) -> Option<(i32, Address)> {
    let (id, address) = text.split_once('@')?;
    let id: i32 = id.parse().ok()?;
    if id < 0 {
        return None;
    }
    Address::parse(address).map(|address| (id, address))
}
