//! Finds the HTTP API of a broker.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use model::BrokerId;
use protocol::messages::describe_cluster_request::DescribeClusterRequest;
use security::ForwardingKeys;
use tokio::net::lookup_host;

use super::{ConfigResource, answer_of};
use crate::{CallContext, Client, Error, Node, Target};

const LISTENERS_KEY: &str = "millstream.http.listeners";
/// The tagged field of DescribeCluster that asks for a broker's forwarding keys, and that holds them.
pub const FORWARDING_KEY_TAG: u32 = 0x4d4b;

/// Where a broker serves HTTP.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HttpAddress {
    pub socket: SocketAddr,
    pub has_tls: bool,
}

impl Client {
    /// `None` if the broker is of an earlier release, or this node lacks ClusterAction.
    ///
    /// # Errors
    /// If the broker does not answer.
    pub async fn forwarding_keys(&self, broker: BrokerId) -> Result<Option<ForwardingKeys>, Error> {
        let mut request = DescribeClusterRequest::default();
        request.unknown_tagged_fields.push(FORWARDING_KEY_TAG, Bytes::new());
        let response = self
            .call(&CallContext::node(), Target::Broker(broker), request.into())
            .await?;
        let response = answer_of!(response, DescribeCluster);
        let field = response.unknown_tagged_fields.get(FORWARDING_KEY_TAG);
        Ok(field.and_then(|bytes| ForwardingKeys::decode(bytes)))
    }

    /// The addresses of a broker's HTTP listeners that can be reached from here, those with TLS first. A Kafka broker has none.
    ///
    /// # Errors
    /// If the broker does not answer.
    pub async fn http_addresses(&self, context: &CallContext, node: &Node) -> Result<Vec<HttpAddress>, Error> {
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
fn reachable(listeners: &str, hosts: &[IpAddr]) -> Vec<HttpAddress> {
    let bound = listeners.split(',').filter_map(|entry| {
        let (scheme, address) = entry.trim().trim_end_matches('/').split_once("://")?;
        Some((
            address.replace("localhost", "127.0.0.1").parse::<SocketAddr>().ok()?,
            scheme == "https",
        ))
    });
    let mut addresses = Vec::new();
    for (address, has_tls) in bound.filter(|(address, _)| address.port() != 0) {
        let at = |ip: IpAddr| HttpAddress {
            socket: SocketAddr::new(ip, address.port()),
            has_tls,
        };
        if address.ip().is_unspecified() {
            let served = hosts.iter().filter(|host| host.is_ipv4() || address.is_ipv6());
            addresses.extend(served.copied().map(at));
        } else if !address.ip().is_loopback() || hosts.iter().any(IpAddr::is_loopback) {
            // The loopback address of another machine would lead to some program on this one.
            addresses.push(at(address.ip()));
        }
    }
    addresses.sort_by_key(|it| !it.has_tls);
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
            (
                "http://127.0.0.1:1,https://127.0.0.1:2",
                "127.0.0.1",
                "[127.0.0.1:2, 127.0.0.1:1]",
            ),
            ("", "127.0.0.1", "[]"),
        ] {
            let found = reachable(listeners, &[host.parse().unwrap()])
                .into_iter()
                .map(|it| it.socket);
            assert_eq!(format!("{:?}", Vec::from_iter(found)), expected);
        }
    }
}
