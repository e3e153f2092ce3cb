//! Decides from the configuration whether an empty node founds a cluster alone, and keeps nodes out of foreign clusters.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use anyhow::{bail, ensure};
use broker::{Advertised, is_node_at};
use config::{Address, BrokerSettings};
use network::{Connector, Lane, Listener, Pool};
use protocol::Response;
use protocol::messages::describe_cluster_request::DescribeClusterRequest;
use protocol::messages::describe_cluster_response::DescribeClusterResponse;
use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::directories::draw;

/// The maximum wait for other controllers to say which cluster they belong to.
const PROBE_WAIT_MAX: Duration = Duration::from_millis(500);
const ENDPOINT_TYPE_CONTROLLER: i8 = 2;
const CLIENT_ID: &str = "millstream-startup";

/// What the configuration says about the rest of the cluster.
pub(crate) struct Membership {
    /// The controllers that the configuration names, except this node.
    pub(crate) others: Vec<Address>,
    /// The address and cluster id of one that is part of a working quorum.
    running: Option<(Address, String)>,
}

impl Membership {
    /// `bound` and `advertised` are this node's controller listeners.
    pub(crate) async fn find(settings: &BrokerSettings, bound: &[Listener], advertised: &[Advertised]) -> Self {
        let (own, others): (Vec<_>, Vec<_>) = settings
            .quorum
            .voters
            .iter()
            .partition(|voter| settings.roles.controller && voter.id == settings.node_id);
        let mut others: Vec<Address> = others.iter().map(|voter| voter.address.clone()).collect();
        let bound: Vec<SocketAddr> = bound.iter().filter_map(|it| it.local_address().ok()).collect();
        for address in &settings.quorum.bootstrap_servers {
            let is_own = address.port == 0
                || own.iter().any(|voter| voter.address == *address)
                || advertised
                    .iter()
                    .any(|it| it.host == address.host && it.port == address.port)
                || reaches(address, &bound).await;
            if !is_own && !others.contains(address) {
                others.push(address.clone());
            }
        }
        Membership { others, running: None }
    }

    /// Whether an empty node becomes the only voter of a new cluster.
    pub(crate) fn founds_alone(&self, settings: &BrokerSettings) -> bool {
        settings.roles.controller && self.others.is_empty()
    }

    /// The cluster id with which to format an empty node.
    pub(crate) fn new_cluster_id(&self, settings: &BrokerSettings) -> anyhow::Result<String> {
        match (&settings.cluster_id, self.others.first(), &self.running) {
            (_, None, _) if !settings.roles.controller => {
                bail!("a broker must know its controllers: set controller.quorum.bootstrap.servers")
            }
            (Some(id), ..) => Ok(id.clone()),
            (None, None, _) => Ok(draw()?.to_string()),
            (None, _, Some((address, id))) => {
                bail!(
                    "this node has no data: to join the cluster of the controller at {address}, set millstream.cluster.id={id}"
                )
            }
            (None, Some(other), None) => bail!(
                "this node has no data and names another controller, {other}: set millstream.cluster.id to the id of that \
                 cluster. For a new cluster, give all nodes the same new id, such as {}. To run a single node, remove \
                 controller.quorum.voters and controller.quorum.bootstrap.servers",
                draw()?
            ),
        }
    }

    /// Compares the configured cluster id, the one in the log directories and those of the other controllers. This comes
    /// before anything is written, so that a mistyped id does not end up in a directory.
    pub(crate) async fn check(
        &mut self,
        settings: &BrokerSettings,
        connector: &Connector,
        stored: Option<&str>,
    ) -> anyhow::Result<()> {
        let (directory, configured) = (&settings.log.metadata_directory, settings.cluster_id.as_deref());
        if let Some((stored, configured)) = stored.zip(configured) {
            ensure!(
                configured == stored,
                "{directory} belongs to cluster {stored}, but millstream.cluster.id is {configured}: correct the key, \
                 or use an empty directory"
            );
            // A restart asks nobody. The quorum still stops the node if most controllers disagree.
            return Ok(());
        }
        let own = stored.or(configured);
        let mut probes: JoinSet<_> = self
            .others
            .iter()
            .map(|it| probe(connector.clone(), it.clone()))
            .collect();
        while let Some(probed) = probes.join_next().await {
            match probed.ok().flatten() {
                Some((_, id)) if Some(id.as_str()) == own => return Ok(()),
                found => self.running = found.or(self.running.take()),
            }
        }
        let Some((own, (address, theirs))) = own.zip(self.running.as_ref()) else {
            return Ok(());
        };
        let subject = stored.map_or("millstream.cluster.id names".to_owned(), |_| {
            format!("{directory} belongs to")
        });
        bail!("{subject} cluster {own}, but the controller at {address} has cluster id {theirs}")
    }
}

/// Fails if another process with this controller's id answers at its advertised or listed address. It is the original of
/// a cloned disk, and the quorum would count the votes and acknowledgements of both as those of one voter.
pub(crate) async fn check_not_running(
    settings: &BrokerSettings,
    connector: &Connector,
    bound: &[Listener],
    advertised: &[Advertised],
) -> anyhow::Result<()> {
    let id = settings.node_id;
    let listed = settings.quorum.voters.iter().find(|voter| voter.id == id);
    let own = advertised.first().map(|own| Address {
        host: own.host.clone(),
        port: own.port,
    });
    let mut addresses = Vec::from_iter(own.into_iter().chain(listed.map(|voter| voter.address.clone())));
    addresses.dedup();
    let bound: Vec<SocketAddr> = bound.iter().filter_map(|it| it.local_address().ok()).collect();
    let connector = connector.named(CLIENT_ID);
    for address in addresses {
        // This node does not answer yet, so a probe of its own listener would take the whole wait.
        let is_elsewhere = timeout(PROBE_WAIT_MAX, reaches(&address, &bound)).await == Ok(false);
        ensure!(
            !(is_elsewhere && is_node_at(&connector, &address.to_string(), id, PROBE_WAIT_MAX).await),
            "duplicate node.id: controller {id} is already running at {address}; stop that one, or give this node its own id \
             and empty log directories"
        );
    }
    Ok(())
}

/// Whether a connection to `address` arrives at one of the sockets in `bound`.
async fn reaches(address: &Address, bound: &[SocketAddr]) -> bool {
    let Some(socket) = bound.iter().find(|socket| socket.port() == address.port) else {
        return false;
    };
    // Only an address of this machine can be bound.
    let is_local = |ip: IpAddr| UdpSocket::bind((ip, 0)).is_ok();
    let resolved: Vec<SocketAddr> = lookup_host((address.host.as_str(), address.port))
        .await
        .into_iter()
        .flatten()
        .collect();
    // One name may stand for all controllers, of which this node is only one.
    resolved
        .iter()
        .any(|it| it.ip() == socket.ip() || socket.ip().is_unspecified())
        && resolved.iter().all(|it| it.ip().is_loopback() || is_local(it.ip()))
}

/// Returns the address of the active controller of a cluster, if one of `controllers` knows it and it answers.
pub(crate) async fn find_leader(
    connector: &Connector,
    controllers: impl Iterator<Item = Address>,
    cluster_id: &str,
) -> Option<Address> {
    let confirm = |connector: Connector, address: Address| async move {
        let hint = describe(&connector, &address).await?;
        let leader = hint.brokers.iter().find(|it| it.broker_id == hint.controller_id)?;
        let address = Address {
            host: leader.host.to_string(),
            port: leader.port.try_into().ok()?,
        };
        // A controller goes on naming a dead leader until another is elected.
        let own = describe(&connector, &address).await?;
        (own.controller_id == hint.controller_id).then_some((address, own.cluster_id))
    };
    let probes: JoinSet<_> = controllers.map(|it| confirm(connector.clone(), it)).collect();
    let mut leaders = probes.join_all().await.into_iter().flatten();
    leaders.find(|(_, id)| *id == cluster_id).map(|(address, _)| address)
}

/// Returns the cluster id of a controller that knows a leader.
async fn probe(connector: Connector, address: Address) -> Option<(Address, String)> {
    let cluster_id = describe(&connector, &address).await?.cluster_id;
    Some((address, cluster_id.into()))
}

/// Returns `None` unless the controller answers and knows a leader.
async fn describe(connector: &Connector, address: &Address) -> Option<DescribeClusterResponse> {
    let request = DescribeClusterRequest {
        endpoint_type: ENDPOINT_TYPE_CONTROLLER,
        ..Default::default()
    };
    let pool = Pool::eager(connector.named(CLIENT_ID));
    let address = address.to_string();
    let response = pool.call(&address, Lane::Exclusive, request.into(), i16::MAX, PROBE_WAIT_MAX);

    match response.await.ok()? {
        Response::DescribeCluster(it) if it.error_code == 0 && it.controller_id >= 0 => Some(it),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_is_this_node_only_if_it_leads_to_its_listener() {
        for (address, bound, expected) in [
            ("localhost:9093", "127.0.0.1:9093", true),
            ("127.0.0.1:9093", "0.0.0.0:9093", true),
            ("127.0.0.1:9094", "0.0.0.0:9093", false),
            ("127.0.0.2:9093", "127.0.0.1:9093", false),
        ] {
            let found = reaches(&Address::parse(address).unwrap(), &[bound.parse().unwrap()]).await;
            assert_eq!(found, expected, "{address} with a listener on {bound}");
        }
    }
}
