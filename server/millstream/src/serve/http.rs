//! The node's HTTP listeners, and the readiness that they report.
//!
//! A node is ready once it has nothing left to wait for, and then stays ready until it stops. A fault elsewhere in the
//! cluster must not take a working node out of its load balancer. The gateway makes one exception: a node without a lease on its
//! ACLs refuses ordinary users.

use std::convert::Infallible;
use std::future::pending;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context;
use config::BrokerSettings;
use gateway::routes::Route;
use gateway::{AllowedHosts, Build, GatewayParts, Limits, Listener, ProbeParts, Readiness, Server};
use memory::Budget;
use network::ListenerMetrics;
use quorum::ControllerHandle;
use rustix::process::{Resource, getrlimit};
use security::Authorizer;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::figures;
use crate::protection::Protection;

/// How often a starting node checks what it waits for.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The part of the memory budget for which a node serves one more HTTP connection by default.
const BUDGET_BYTES_PER_CONNECTION: usize = 64 << 10;
/// The source commit, if it was set at build time.
const COMMIT: Option<&str> = option_env!("MILLSTREAM_COMMIT");

pub(super) struct Http {
    server: Server,
    stop: watch::Sender<bool>,
    pub(super) readiness: watch::Sender<Readiness>,
    /// The source of the metrics, once the quorum node runs.
    pub(super) quorum: Arc<OnceLock<ControllerHandle>>,
    /// The counts of the node's Kafka listeners.
    pub(super) kafka: Vec<ListenerMetrics>,
}

impl Http {
    /// Begins to answer probes.
    pub(super) fn start(
        listeners: Vec<Listener>,
        kafka: Vec<ListenerMetrics>,
        settings: &BrokerSettings,
        allowed_hosts: AllowedHosts,
        authorizer: Authorizer,
        protection: Arc<Protection>,
    ) -> anyhow::Result<Self> {
        let readiness = watch::Sender::new(Readiness::Starting("reading the log directories".to_owned()));
        let (stop, quorum) = (watch::Sender::new(false), Arc::<OnceLock<ControllerHandle>>::default());
        let (source, counted) = (quorum.clone(), kafka.clone());
        let parts = ProbeParts {
            logins: protection.http_logins.clone(),
            is_broker: settings.roles.broker,
            build: build(),
            readiness: readiness.subscribe(),
            figures: Arc::new(move || {
                let mut all = source.get().map(figures::quorum).unwrap_or_default();
                all.extend(counted.iter().flat_map(figures::of_listener));
                all.extend(protection.figures());
                all
            }),
            limits: limits(settings),
            allowed_hosts,
            authorizer,
        };
        Ok(Http {
            server: Server::start(listeners, parts, stop.subscribe()).context("cannot serve the HTTP API")?,
            stop,
            readiness,
            quorum,
            kafka,
        })
    }

    /// Serves the whole API.
    pub(super) fn open(&mut self, parts: GatewayParts) {
        self.server.open(parts, &routes());
    }

    /// Reports what a starting node waits for, or with `None` that it is ready.
    pub(super) fn report(&self, awaited: Option<String>) {
        if self.is_starting() {
            self.readiness
                .send_replace(awaited.map_or(Readiness::Ready, Readiness::Starting));
        }
    }

    /// Repeats [`Http::report`] until the node is ready. Never returns.
    pub(super) async fn keep_reporting(&self, awaited: impl Fn() -> Option<String>) -> Infallible {
        while self.is_starting() {
            self.report(awaited());
            sleep(CHECK_INTERVAL).await;
        }
        pending().await
    }

    fn is_starting(&self) -> bool {
        matches!(*self.readiness.borrow(), Readiness::Starting(_))
    }

    /// Closes all connections.
    pub(super) async fn close(&mut self) {
        self.stop.send_replace(true);
        self.server.stopped().await;
    }
}

pub(super) fn build() -> Build {
    Build {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: COMMIT.unwrap_or("unknown").to_owned(),
    }
}

pub(super) fn limits(settings: &BrokerSettings) -> Limits {
    Limits {
        idle_max: settings.http_idle_max,
        connections_max: settings.http_connections_max.unwrap_or_else(default_connections_max),
        ..Limits::default()
    }
}

/// Logs and Kafka connections keep half of the open files.
fn default_connections_max() -> usize {
    let files = getrlimit(Resource::Nofile)
        .current
        .and_then(|files| usize::try_from(files).ok());
    let by_memory = Budget::of_process().limit_bytes() / BUDGET_BYTES_PER_CONNECTION;
    by_memory.min(files.unwrap_or(usize::MAX) / 2)
}

/// All routes of the HTTP API.
pub(super) fn routes() -> Vec<Route> {
    [
        gateway::routes::routes(),
        management_api::routes(),
        confluent_api::routes(),
    ]
    .concat()
}
