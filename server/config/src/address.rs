//! Parses and prints `host:port`.

use std::fmt;

use model::BrokerId;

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
        Self::parse_with_any_host(text).filter(|address| !address.host.is_empty())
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
        host.bytes().all(allowed).then(|| Address {
            host: host.to_owned(),
            port,
        })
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
pub(crate) fn parse_voter(text: &str) -> Option<(BrokerId, Address)> {
    let (id, address) = text.split_once('@')?;
    Some((BrokerId::from_wire(id.parse().ok()?)?, Address::parse(address)?))
}
