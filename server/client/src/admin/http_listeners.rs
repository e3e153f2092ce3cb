//! Finds the HTTP API of a broker.

use std::net::{IpAddr, SocketAddr};

use tokio::net::lookup_host;

use super::ConfigResource;
use crate::{CallContext, Client, Error, Node};

const LISTENERS_KEY: &str = "millstream.http.listeners";

impl Client {
    /// The addresses of a broker's HTTP listeners that can be reached from here. A Kafka broker has none.
    ///
    /// # Errors
    /// If the broker does not answer.
    pub async fn http_addresses(&self, context: &CallContext, node: &Node) -> Result<Vec<SocketAddr>, Error> {
        let (resource, keys) = (ConfigResource::Broker(node.id), [LISTENERS_KEY.to_owned()]);
        let entries = self.describe_configs(context, &resource, Some(&keys)).await?;
        let listeners = entries.into_iter().find(|entry| entry.name == LISTENERS_KEY);
        let hosts = lookup_host(node.address()).await;
        let hosts = hosts.map_err(|error| Error::Invalid(format!("cannot resolve {}: {error}", node.host)))?;
        let hosts: Vec<IpAddr> = hosts.map(|address| address.ip()).collect();
        Ok(reachable(
            &listeners.and_then(|it| it.value).unwrap_or_default(),
            &hosts,
        ))
    }
}

/// The addresses of a broker's HTTP listeners as seen from here. `hosts` are the addresses of its Kafka listener.
fn reachable(listeners: &str, hosts: &[IpAddr]) -> Vec<SocketAddr> {
    let bound = listeners.split(',').filter_map(|entry| {
        let address = entry.trim().strip_prefix("http://")?.trim_end_matches('/');
        address.replace("localhost", "127.0.0.1").parse::<SocketAddr>().ok()
    });
    let mut addresses = Vec::new();
    for address in bound.filter(|address| address.port() != 0) {
        if address.ip().is_unspecified() {
            let served = hosts.iter().filter(|host| host.is_ipv4() || address.is_ipv6());
            addresses.extend(served.map(|host| SocketAddr::new(*host, address.port())));
        } else if !address.ip().is_loopback() || hosts.iter().any(IpAddr::is_loopback) {
            // The loopback address of another machine would lead to some program on this one.
            addresses.push(address);
        }
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_is_used_only_where_it_leads_to_its_broker() {
        for (listeners, host, expected) in [
            ("http://0.0.0.0:8080", "192.0.2.7", "[192.0.2.7:8080]"),
            ("http://[::]:8080/", "2001:db8::7", "[[2001:db8::7]:8080]"),
            ("http://0.0.0.0:8080", "2001:db8::7", "[]"),
            (
                "http://127.0.0.1:8080, http://192.0.2.8:80",
                "192.0.2.7",
                "[192.0.2.8:80]",
            ),
            ("http://localhost:8081", "127.0.0.1", "[127.0.0.1:8081]"),
            ("http://127.0.0.1:0", "127.0.0.1", "[]"),
            ("", "127.0.0.1", "[]"),
        ] {
            assert_eq!(
                format!("{:?}", reachable(listeners, &[host.parse().unwrap()])),
                expected
            );
        }
    }
}
