//! The `serve` command: runs one node with the broker role, the controller role or both.
//!
//! ```text
//! start: bind, answer probes ─> open directories ─> find the quorum's leader ─> register broker, catch up ─> accept connections
//! stop:  stop tasks ─> leave cluster ─> close listeners ─> close logs ─> stop quorum ─> mark directories clean
//! ```

mod broker_role;
mod file_limit;
mod http;
mod memory_budget;
mod mirrored_acls;
mod running_listeners;
pub(crate) mod taken_ports;
pub(crate) mod worker;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use broker::{Broker, Clock, LogDirectories, LogDisk};
use cli::output;
use config::security::HttpAuthentication;
use gateway::Readiness;
use quorum::{ControllerDispatch, ControllerHandle, Quorum};
use security::Authorizer;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing::info;

use crate::audit::AuditWriter;
use crate::config::{NodeConfig, ServeArgs, controller_port, warn_about_min_in_sync, warn_about_replication};
use crate::directories::{Directories, draw, stored_cluster_id};
use crate::dynamic_configs::DynamicConfigs;
use crate::listeners::{Listeners, allowed_hosts};
use crate::membership::{Membership, check_not_running};
use crate::node::{self, QuorumParts};
use crate::{service_manager, telemetry};
use broker_role::{BrokerRole, Prepared, greeting};
use http::Http;
use running_listeners::RunningListeners;

/// The maximum number of threads that block on disks at a time.
const BLOCKING_THREADS_MAX: usize = 64;
/// The maximum wait for remaining async tasks after the node has stopped.
const RUNTIME_WAIT_MAX: Duration = Duration::from_secs(5);
const COPYING_METADATA: &str = "copying the metadata log";
const QUICK_BUILD: &str =
    "This is a quick build. It is not for measurements or production: `make release` builds the optimised binary.";

/// Runs a node until it receives a stop signal. Calls `on_ready` inside its runtime after the start-up lines are printed.
///
/// `on_ready` receives the base URL of the HTTP API, or `None` without an HTTP listener. It must not block.
pub(crate) fn run(args: ServeArgs, on_ready: impl FnOnce(Option<String>) + Send + 'static) -> anyhow::Result<()> {
    telemetry::install();
    let config = NodeConfig::load(args)?;
    let authorizer = config.protection.authorizer.clone();
    if authorizer.has_policy() {
        telemetry::hide_quotes();
    }
    memory_budget::set(&config.settings);
    let defaults = config.default_listeners;
    block_on(serve(config, authorizer, on_ready)).map_err(|error| defaults.advise(error))
}

fn block_on(node: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    file_limit::raise();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .build()
        .context("cannot start the async runtime")?;
    let result = runtime.block_on(node);
    runtime.shutdown_timeout(RUNTIME_WAIT_MAX);
    result
}

async fn serve(
    config: NodeConfig,
    authorizer: Authorizer,
    on_ready: impl FnOnce(Option<String>),
) -> anyhow::Result<()> {
    let Some((mut node, prepared)) = Node::start(config, authorizer).await? else {
        return Ok(());
    };
    let (quorum, settings) = (node.quorum.handle(), &prepared.config.settings);
    let joined = quorum.image_when(|image| image.features.metadata_version().is_some());
    let in_stage = |stage: &str| Some(quorum.waiting().unwrap_or_else(|| stage.to_owned()));
    // No log is open yet, so a clean shutdown before this run still holds.
    let clean_epoch = prepared.directories.previous_broker_epoch();
    match node.run_until(joined, || in_stage(COPYING_METADATA)).await {
        Ok(Some(_)) => {}
        Ok(None) => return node.stop(clean_epoch).await,
        Err(error) => return mark_clean(&node.directories, clean_epoch).and(Err(error)),
    }
    let status = quorum.status();
    if settings.roles.controller && !status.is_voter && !status.lacks_vote && !settings.quorum.auto_join {
        let id = settings.node_id;
        info!("this controller has joined without a vote; `millstream cluster voters add {id}` makes it a voter");
    }
    if !settings.roles.broker {
        node.http.report(awaited(&quorum, None));
        announce(&format!(
            "Controller {} of cluster {}",
            settings.node_id,
            quorum.cluster_id()
        ));
        on_ready(None);
        let audit = prepared
            .authorizer
            .audit()
            .map(|it| AuditWriter::start(it.clone(), None));
        node.run_until(pending::<()>(), || awaited(&quorum, None)).await?;
        if let Some(writer) = audit {
            writer.stop().await;
        }
        return node.stop(None).await;
    }
    if status.is_leader && status.voter_count == 1 && quorum.image().cluster.brokers.len() <= 1 {
        warn_about_replication(settings, &prepared.config.static_configs);
    }
    let static_configs = prepared.config.static_configs.clone();
    let needs_login = prepared.config.protection.http_logins.authentication == HttpAuthentication::Required;
    let greeting = greeting(&prepared.advertised.bootstrap(), node.http_url.as_deref(), needs_login);
    let joining = BrokerRole::join(prepared, quorum.clone());
    let stage = || in_stage("registering the broker and opening its logs");
    let Some((broker, prepared)) = node.run_until(joining, stage).await?.transpose()? else {
        return node.stop(None).await;
    };
    let role = BrokerRole::serve(broker, prepared, quorum.clone(), &mut node.http)?;
    // The broker has caught up, so the image has the current value.
    warn_about_min_in_sync(&static_configs, &quorum.image());
    let catching_up = || awaited(&quorum, Some(role.broker.broker().as_ref()));
    node.http.report(catching_up());
    announce(&greeting);
    on_ready(node.http_url.clone());
    if let Some(why) = node.run_until(role.broker.failed(), catching_up).await? {
        bail!("the broker failed: {why}");
    }
    match role.stop(&mut node.http).await {
        Ok(broker_epoch) => node.stop(Some(broker_epoch)).await,
        Err(error) => node
            .quorum
            .stop()
            .await
            .context("cannot close the metadata log")
            .and(Err(error)),
    }
}

/// What a node that serves still lacks before the cluster can do without another node.
fn awaited(quorum: &ControllerHandle, broker: Option<&Broker>) -> Option<String> {
    let status = quorum.status();
    let lack = match broker.map_or(0, Broker::replicas_catching_up) {
        _ if !status.has_caught_up => COPYING_METADATA.to_owned(),
        _ if status.lacks_vote => "waiting for this controller's vote; see `millstream cluster health`".to_owned(),
        0 => return None,
        count => format!("waiting for {} to catch up", output::counted(count, "replica")),
    };
    Some(quorum.waiting().unwrap_or(lack))
}

fn announce(greeting: &str) {
    info!("ready");
    output::tell(greeting);
    // Only the profile of `make run` has debug assertions.
    if cfg!(debug_assertions) {
        output::tell(QUICK_BUILD);
    }
    service_manager::notify("READY=1");
}

/// The parts that a node has in any role.
struct Node {
    quorum: Quorum,
    controller_listeners: RunningListeners,
    directories: Arc<LogDirectories>,
    metadata_disk: LogDisk,
    http: Http,
    http_url: Option<String>,
    signals: StopSignals,
}

struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    fn install() -> anyhow::Result<Self> {
        Ok(StopSignals {
            terminate: signal(SignalKind::terminate()).context("cannot handle SIGTERM")?,
            interrupt: signal(SignalKind::interrupt()).context("cannot handle SIGINT")?,
        })
    }

    async fn received(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => info!("received SIGTERM; shutting down"),
            _ = self.interrupt.recv() => info!("received SIGINT; shutting down"),
        }
        service_manager::notify("STOPPING=1");
    }
}

impl Node {
    /// Returns `None` if a stop signal comes while the node waits for a copy of the metadata.
    async fn start(config: NodeConfig, authorizer: Authorizer) -> anyhow::Result<Option<(Self, Prepared)>> {
        let mut signals = StopSignals::install()?;
        let (settings, clock, incarnation_id) = (&config.settings, Clock::start(), draw()?);
        let archive = crate::config::archive::of_node(&config.static_configs)?;
        let mut listeners = Listeners::bind(&config).await?;
        let advertised = listeners.advertised(settings)?;
        let (http_url, hosts) = (listeners.http_url(), allowed_hosts(settings, &advertised));
        let kafka = listeners.metrics();
        let http = Http::start(
            listeners.take_http(),
            kafka,
            settings,
            hosts,
            authorizer.clone(),
            config.protection.clone(),
        )?;
        let protection = &config.protection;
        protection.fetch_token_keys();
        let endpoints = &advertised.controller;
        let stored_id = stored_cluster_id(settings);
        let mut membership = Membership::find(settings, &listeners.controller, endpoints).await;
        if !membership.others.is_empty() {
            protection.warn_about_super_users();
        }
        membership
            .check(settings, &protection.to_controllers, stored_id.as_deref())
            .await?;
        if settings.roles.controller && stored_id.is_some() && !membership.others.is_empty() {
            check_not_running(settings, &protection.to_controllers, &listeners.controller, endpoints).await?;
        }
        let found = Directories::open(settings, |paths, metadata_directory| {
            node::format(settings, &membership, paths, metadata_directory, endpoints, clock.now())
        })?;
        if let Some(port) = config.chosen_controller_port {
            controller_port::save(&config.data_directory, port);
        }
        let directories = LogDirectories::new(found.opened, settings.topic_defaults.file_delete_delay)?;
        let directories = Arc::new(directories.with(found.missing, &found.metadata_directory));
        let parts = QuorumParts {
            settings,
            static_configs: &config.static_configs,
            protection,
            cluster_id: &found.cluster_id,
            disk: found.metadata_disk.clone(),
            metadata_directory: &found.metadata_directory,
            directory_id: found.metadata_directory_id,
            incarnation_id,
            endpoints,
            membership: &membership,
        };
        let quorum = tokio::select! {
            biased;
            started = node::start_quorum(parts, |reason| http.report(Some(reason))) => started?,
            () = signals.received() => return mark_clean(&directories, directories.previous_broker_epoch()).map(|()| None),
        };
        let changes = DynamicConfigs::new(&quorum.handle(), &config);
        tokio::spawn(protection.clone().follow(Some(changes)));
        http.quorum.get_or_init(|| quorum.handle());
        let dispatch = Arc::new(ControllerDispatch::new(
            quorum.handle(),
            authorizer.clone(),
            protection.clone(),
        ));
        let controller_listeners = RunningListeners::serve(std::mem::take(&mut listeners.controller), &dispatch);
        let node = Node {
            quorum,
            controller_listeners,
            directories: directories.clone(),
            metadata_disk: found.metadata_disk,
            http,
            http_url,
            signals,
        };
        Ok(Some((
            node,
            Prepared {
                config,
                archive,
                authorizer,
                clock,
                incarnation_id,
                listeners,
                advertised,
                directories,
                metadata_directory: found.metadata_directory,
            },
        )))
    }

    /// Waits for `work`, and meanwhile tells probes what is `awaited`. Returns `None` if a stop signal comes first.
    ///
    /// # Errors
    /// If the quorum node fails.
    async fn run_until<T>(
        &mut self,
        work: impl Future<Output = T>,
        awaited: impl Fn() -> Option<String>,
    ) -> anyhow::Result<Option<T>> {
        tokio::select! {
            biased;
            error = self.quorum.ended() => return Err(error).context(self.why_quorum_failed()),
            () = self.signals.received() => {}
            done = work => return Ok(Some(done)),
            never = self.http.keep_reporting(awaited) => match never {},
        }
        self.http.readiness.send_replace(Readiness::Stopping);
        Ok(None)
    }

    /// The broker notices a failed disk too. Whichever is first names it in the same words.
    fn why_quorum_failed(&self) -> String {
        let directory = self.metadata_disk.directory().display();
        match self.metadata_disk.failure_kind() {
            Some(_) => format!("the log directory {directory}, which holds the metadata log, has failed"),
            None => "the controller quorum failed".to_owned(),
        }
    }

    /// `clean_epoch` is the broker epoch in which the partitions' logs were last closed, if they were closed cleanly.
    async fn stop(mut self, clean_epoch: Option<i64>) -> anyhow::Result<()> {
        self.quorum.stop().await.context("cannot close the metadata log")?;
        tokio::join!(self.controller_listeners.close(), self.http.close());
        mark_clean(&self.directories, clean_epoch)?;
        info!("shut down cleanly");
        Ok(())
    }
}

fn mark_clean(directories: &LogDirectories, clean_epoch: Option<i64>) -> anyhow::Result<()> {
    Ok(clean_epoch.map_or(Ok(()), |epoch| directories.mark_clean(epoch))?)
}

#[cfg(test)]
mod tests;
