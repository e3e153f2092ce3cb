//! The node's listeners. They are bound early, so that a port conflict is reported before anything is written, and
//! accept connections later.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use broker::Advertised;
use config::security::{HTTP_LISTENER, HttpAuthentication, OpenListeners};
use config::{Address, BrokerSettings, ConnectionSettings, Endpoint, HttpListener, Listener as Setting};
use gateway::AllowedHosts;
use network::{ConnectionLimits, Gate, Listener, ListenerLimits, ListenerMetrics, SocketOptions};
use rustix::system::uname;
use tracing::warn;

use crate::config::NodeConfig;
use crate::connection_quotas;
use crate::protection::Protection;

/// The maximum idle time of a new connection before its first request.
const FIRST_REQUEST_WAIT_MAX: Duration = Duration::from_secs(10);
/// The idle timeout used when idle connections are never closed.
const FOR_EVER: Duration = Duration::from_secs(u32::MAX as u64);

/// The bound sockets of both roles.
#[derive(Default)]
pub(crate) struct Listeners {
    pub(crate) broker: Vec<Listener>,
    pub(crate) controller: Vec<Listener>,
    pub(crate) http: Vec<gateway::Listener>,
    pub(crate) webhooks: Vec<gateway::Listener>,
}

/// The endpoints that this node advertises.
pub(crate) struct AdvertisedEndpoints {
    pub(crate) broker: Vec<Advertised>,
    pub(crate) controller: Vec<Advertised>,
}

impl AdvertisedEndpoints {
    /// The address to give to Kafka clients as `bootstrap.servers`.
    pub(crate) fn bootstrap(&self) -> String {
        let address = self.broker.first().map(|endpoint| Address {
            host: endpoint.host.clone(),
            port: endpoint.port,
        });
        address.map(|address| address.to_string()).unwrap_or_default()
    }
}

impl Listeners {
    pub(crate) async fn bind(config: &NodeConfig) -> anyhow::Result<Self> {
        let settings = &config.settings;
        let limits = limits(&settings.connections).await;
        // A controller must not take the default port from a broker on the same machine.
        let http = if settings.roles.broker || config.static_configs.contains_key("millstream.http.listeners") {
            &settings.http_listeners[..]
        } else {
            &[]
        };
        let webhooks = if settings.roles.broker {
            &settings.webhook_listeners[..]
        } else {
            &[]
        };
        let protection = &config.protection;
        let listeners = Listeners {
            broker: bind(&settings.listeners.broker, &limits, protection).await?,
            controller: bind(&settings.listeners.controller, &limits, protection).await?,
            http: bind_http(http, || protection.gate(HTTP_LISTENER))?,
            webhooks: bind_webhooks(webhooks, protection)?,
        };
        listeners.check_open(protection)?;
        Ok(listeners)
    }

    /// Applies `millstream.open.listeners`.
    fn check_open(&self, protection: &Protection) -> anyhow::Result<()> {
        let settings = &protection.settings;
        let needs_login = |name: &str| settings.listeners[name].needs_login();
        let kafka = self
            .broker
            .iter()
            .chain(&self.controller)
            .filter(|it| !needs_login(it.name()));
        let http = self.http.iter().filter(|it| {
            settings.http.authentication != HttpAuthentication::Required
                && !(it.gate.tls.is_some() && needs_login(HTTP_LISTENER))
        });
        let open = kafka.map(|it| (it.name(), it.local_address().ok()));
        for (name, address) in open.chain(http.map(|it| (HTTP_LISTENER, it.socket.local_addr().ok()))) {
            let Some(address) = address.filter(|it| !it.ip().is_loopback()) else {
                continue;
            };
            let fact =
                format!("the listener {name} at {address} is reachable beyond loopback and has no authentication");
            let rights = match settings.acls {
                Some(_) => "has the rights of User:ANONYMOUS",
                None => "controls the cluster",
            };
            match settings.open_listeners {
                OpenListeners::Allow => {}
                OpenListeners::Warn => warn!("{fact}: anyone who can connect to it {rights}"),
                OpenListeners::Refuse => bail!("{fact}, which millstream.open.listeners=refuse forbids"),
            }
        }
        Ok(())
    }

    /// Returns the advertised addresses, with system-assigned ports and the host name filled in.
    pub(crate) fn advertised(&self, settings: &BrokerSettings) -> anyhow::Result<AdvertisedEndpoints> {
        let mut controller = settings.listeners.advertised_controller.clone();
        // Other nodes cannot connect to a wildcard. A listed voter is reached at the host in its entry.
        let listed = settings.quorum.voters.iter().find(|voter| voter.id == settings.node_id);
        for Endpoint { address, .. } in &mut controller {
            if address.host.is_empty() || address.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
                address.host = listed.map(|voter| voter.address.host.clone()).unwrap_or_default();
            }
        }
        Ok(AdvertisedEndpoints {
            broker: advertise(&settings.listeners.advertised, &self.broker)?,
            controller: advertise(&controller, &self.controller)?,
        })
    }

    pub(crate) fn metrics(&self) -> Vec<ListenerMetrics> {
        self.broker
            .iter()
            .chain(&self.controller)
            .map(Listener::metrics)
            .collect()
    }

    /// The sockets for the HTTP server.
    pub(crate) fn take_http(&mut self) -> Vec<gateway::Listener> {
        self.http.drain(..).chain(self.webhooks.drain(..)).collect()
    }

    /// The base URL at which a local client reaches the first HTTP listener.
    pub(crate) fn http_url(&self) -> Option<String> {
        let first = self.http.first()?;
        let scheme = if first.gate.tls.is_some() { "https" } else { "http" };
        Some(connectable_url(scheme, first.socket.local_addr().ok()?))
    }
}

/// The host names that the HTTP API accepts.
pub(crate) fn allowed_hosts(settings: &BrokerSettings, advertised: &AdvertisedEndpoints) -> AllowedHosts {
    // A resolver is not asked for the qualified name because it could delay the start.
    let hosts_file = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
    let mut own = machine_names(&machine_name(), &hosts_file);
    let endpoints = advertised.broker.iter().chain(&advertised.controller);
    own.extend(endpoints.map(|endpoint| endpoint.host.clone()));
    own.extend(
        settings
            .listeners
            .broker
            .iter()
            .filter_map(|listener| listener.host.clone()),
    );
    AllowedHosts {
        configured: settings.http_allowed_hosts.clone(),
        own,
        cors_origins: settings.http_cors_origins.clone(),
    }
}

fn machine_name() -> String {
    uname().nodename().to_string_lossy().into_owned()
}

/// `name`, its first label, and the qualified names that the hosts file lists on the same line.
fn machine_names(name: &str, hosts_file: &str) -> Vec<String> {
    let short = name.split('.').next().unwrap_or(name);
    let mut names = vec![name, short];
    for line in hosts_file.lines() {
        let aliases = line.split('#').next().unwrap_or_default().split_whitespace().skip(1);
        if aliases.clone().any(|alias| alias == name) {
            names.extend(aliases.filter(|alias| alias.split('.').next() == Some(short)));
        }
    }
    names.sort_unstable();
    names.dedup();
    names.into_iter().map(str::to_owned).collect()
}

/// Browsers refuse to connect to a wildcard address, so loopback replaces it.
fn connectable_url(scheme: &str, mut address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(match address {
            SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        });
    }
    format!("{scheme}://{address}")
}

async fn bind(settings: &[Setting], limits: &ListenerLimits, protection: &Protection) -> anyhow::Result<Vec<Listener>> {
    let mut bound = Vec::new();
    for setting in settings {
        let host = setting.host.as_deref().unwrap_or_default();
        let listener = Listener::bind(&setting.name, host, setting.port, limits.clone()).await?;
        bound.push(listener.behind(protection.gate(&setting.name)));
    }
    Ok(bound)
}

pub(crate) fn bind_http(
    settings: &[HttpListener],
    tls_gate: impl Fn() -> Arc<Gate>,
) -> anyhow::Result<Vec<gateway::Listener>> {
    let mut bound = Vec::new();
    for HttpListener { address, has_tls } in settings {
        // With the standard library's short backlog, a burst of connections makes others wait for a retransmission.
        let socket = network::listener::listen(*address, SocketOptions::default());
        bound.push(gateway::Listener {
            socket: socket.with_context(|| format!("cannot bind the HTTP listener to {address}"))?,
            gate: if *has_tls { tls_gate() } else { Arc::default() },
            is_for_webhooks: false,
        });
    }
    Ok(bound)
}

pub(crate) fn bind_webhooks(
    settings: &[HttpListener],
    protection: &Protection,
) -> anyhow::Result<Vec<gateway::Listener>> {
    let mut bound = bind_http(settings, || protection.gate(HTTP_LISTENER))?;
    bound.iter_mut().for_each(|listener| listener.is_for_webhooks = true);
    Ok(bound)
}

fn advertise(endpoints: &[Endpoint], bound: &[Listener]) -> anyhow::Result<Vec<Advertised>> {
    let advertised = endpoints.iter().map(|endpoint| {
        let socket = bound.iter().find(|listener| listener.name() == endpoint.name);
        let port = match (endpoint.address.port, socket) {
            (0, Some(listener)) => listener
                .local_address()
                .context("cannot determine the port of a listener")?
                .port(),
            (port, _) => port,
        };
        let host = match endpoint.address.host.as_str() {
            "" => machine_name(),
            host => host.to_owned(),
        };
        Ok(Advertised {
            name: endpoint.name.clone(),
            host,
            port,
            security_protocol: endpoint.protocol.code(),
        })
    });
    advertised.collect()
}

async fn limits(settings: &ConnectionSettings) -> ListenerLimits {
    let idle_max = settings.idle_max.unwrap_or(FOR_EVER);
    ListenerLimits {
        quotas: connection_quotas::resolve(settings).await,
        socket: SocketOptions {
            send_buffer_bytes: settings.send_buffer_bytes,
            receive_buffer_bytes: settings.receive_buffer_bytes,
            backlog: settings.listen_backlog,
        },
        connection: ConnectionLimits {
            frame_bytes_max: settings.request_bytes_max,
            first_request_wait_max: FIRST_REQUEST_WAIT_MAX.min(idle_max),
            idle_max,
            // A socket takes more data only when a third of its buffer is free. For a client that reads 16 KiB/s, that can take
            // over a minute.
            write_wait_max: idle_max,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_addresses_can_be_given_to_clients() {
        for (bound, url) in [
            ("0.0.0.0:80", "http://127.0.0.1:80"),
            ("[::]:80", "http://[::1]:80"),
            ("192.0.2.1:80", "http://192.0.2.1:80"),
        ] {
            assert_eq!(connectable_url("http", bound.parse().unwrap()), url);
        }
        let endpoint = Advertised {
            name: "PLAINTEXT".into(),
            host: "::1".into(),
            port: 9092,
            security_protocol: 0,
        };
        let advertised = AdvertisedEndpoints {
            broker: vec![endpoint],
            controller: Vec::new(),
        };
        assert_eq!(advertised.bootstrap(), "[::1]:9092");
    }

    #[test]
    fn the_machine_is_known_by_its_short_and_qualified_names() {
        let hosts_file = "127.0.1.1 a.lan a other # a.old\n0.0.0.0 a.ads.example\n";
        assert_eq!(machine_names("a", hosts_file), ["a", "a.lan"]);
        assert_eq!(machine_names("b.lan", ""), ["b", "b.lan"]);
    }
}
