//! The `serve` command: runs one node with the broker and controller roles in one process.
//!
//! ```text
//! start: bind ─> open directories ─> start quorum ─> register broker, catch up ─> accept connections
//! stop:  stop tasks ─> leave cluster ─> close listeners ─> close logs ─> stop quorum ─> mark directories clean
//! ```

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use broker::{
    BrokerDispatch, BrokerParts, Clock, ControllerClient, LogDirectories, Plugins, PluginsParts, Registration,
    RunningBroker,
};
use client::Client;
use gateway::{Build, GatewayParts, Limits, Readiness};
use metadata::image::FeaturesImage;
use network::{Dispatch, Listener};
use quorum::{ControllerDispatch, ImageStream, Quorum};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tracing::{error, info, warn};

use crate::config::{NodeConfig, ServeArgs, controller_port};
use crate::directories::{Directories, draw};
use crate::in_process::InProcessController;
use crate::listeners::{Listeners, allowed_hosts};
use crate::node::{self, QuorumParts};
use crate::plugin_host::LazyHost;
use crate::{connection_quotas, figures, output, service_manager, telemetry};

/// The maximum number of threads that block on disks at a time.
const BLOCKING_THREADS_MAX: usize = 64;
/// The maximum number of metadata updates queued for the broker. The quorum merges further updates into one.
const METADATA_UPDATES_MAX: usize = 1;
/// The subdirectory of the data directory for the compiled code of modules.
const COMPILED_FOLDER: &str = "compiled";
/// The source commit, if it was set at build time.
const COMMIT: Option<&str> = option_env!("MILLSTREAM_COMMIT");
/// An open file limit below this value causes a warning.
const FILES_MIN: u64 = 4096;
/// From this open file limit upwards, startup does not count the files that the logs need.
const FILES_PLENTY: u64 = 1 << 17;
/// The maximum wait for remaining async tasks after the node has stopped.
const RUNTIME_WAIT_MAX: Duration = Duration::from_secs(5);

/// Runs a node until it receives a stop signal.
pub(crate) fn run(args: ServeArgs) -> anyhow::Result<()> {
    run_with(args, |_| {})
}

/// Like [`run`], and calls `on_ready` inside the node's runtime after the start-up lines are printed.
///
/// `on_ready` receives the base URL of the HTTP API, or `None` without an HTTP listener. It must not block.
pub(crate) fn run_with(args: ServeArgs, on_ready: impl FnOnce(Option<String>) + Send + 'static) -> anyhow::Result<()> {
    telemetry::install();
    let config = NodeConfig::load(args)?;
    raise_file_limit();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .build()
        .context("cannot start the async runtime")?;
    let result = runtime.block_on(serve(config, on_ready));
    runtime.shutdown_timeout(RUNTIME_WAIT_MAX);
    result
}

/// Raises the open file limit to the hard limit. Each segment needs three descriptors and each connection one.
fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    if limit.current < limit.maximum || limit.maximum.is_none() {
        let raised = Rlimit {
            current: limit.maximum,
            maximum: limit.maximum,
        };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            warn!(%error, current = limit.current, maximum = limit.maximum, "cannot raise the open file limit");
        }
    }
}

/// Logs a warning with the number of descriptors needed if the open file limit is low.
fn check_file_limit(directories: &LogDirectories) {
    let Some(limit) = getrlimit(Resource::Nofile)
        .current
        .filter(|limit| *limit < FILES_PLENTY)
    else {
        return;
    };
    match directories.files_needed() {
        Ok(needed) if limit < needed.max(FILES_MIN) => warn!(
            limit,
            needed,
            "the open file limit is low (ulimit -n) and some logs may fail to open; each non-empty segment needs \
             three file descriptors, and each empty partition and each connection needs one"
        ),
        Ok(_) => {}
        Err(error) => warn!(%error, limit, "cannot determine how many open files the node needs"),
    }
}

async fn serve(config: NodeConfig, on_ready: impl FnOnce(Option<String>)) -> anyhow::Result<()> {
    let NodeConfig {
        static_configs,
        settings,
        data_directory,
        chosen_controller_port,
        command_line_keys,
    } = config;
    let clock = Clock::start();
    let listeners = Listeners::bind(&settings).await?;
    let advertised = listeners.advertised(&settings)?;
    let found = Directories::open(&settings, |paths, metadata_directory| {
        node::format(
            &settings,
            paths,
            metadata_directory,
            &advertised.controller,
            clock.now(),
        )
    })?;
    if let Some(port) = chosen_controller_port {
        controller_port::save(&data_directory, port);
    }
    let quorum = node::start_quorum(QuorumParts {
        settings: &settings,
        static_configs: static_configs.clone(),
        cluster_id: &found.cluster_id,
        disk: found.metadata_disk,
        metadata_directory: &found.metadata_directory,
        directory_id: found.metadata_directory_id,
        endpoints: &advertised.controller,
    })?;
    tokio::spawn(connection_quotas::follow(
        quorum.handle().subscribe(),
        settings.node_id,
        static_configs.clone(),
        command_line_keys,
        listeners.broker.iter().map(Listener::admission).collect(),
    ));
    let controller = Arc::new(ControllerDispatch::new(quorum.handle()));
    let channel = InProcessController {
        controller: controller.clone(),
        handle: quorum.handle(),
        listener: settings
            .listeners
            .controller_names
            .first()
            .map_or("CONTROLLER", String::as_str)
            .into(),
        node_id: settings.node_id.get(),
    };
    let directories = LogDirectories::new(found.opened, settings.topic_defaults.file_delete_delay)?;
    let directories = Arc::new(directories.with(found.missing, &found.metadata_directory));
    let counted = directories.clone();
    // The check lists every partition directory, so it runs in the background.
    tokio::task::spawn_blocking(move || check_file_limit(&counted));
    if let Some(known) = directories.known_time(clock.now()) {
        clock.resume_from(known);
    }
    let http_url = listeners.http_url();
    let greeting = greeting(&advertised.bootstrap(), http_url.as_deref());
    let allowed_hosts = allowed_hosts(&settings, &advertised);
    let limits = Limits {
        idle_max: settings.http_idle_max,
        ..Limits::default()
    };
    let registration = Registration {
        incarnation_id: draw()?,
        listeners: advertised.broker,
        features: FeaturesImage::SUPPORTED.to_vec(),
        rack: settings.rack.clone(),
        log_directories: directories.ids(),
        previous_broker_epoch: directories.previous_broker_epoch(),
    };
    let (node_id, inter_broker_name) = (settings.node_id, settings.listeners.inter_broker_name.clone());
    let parts = BrokerParts {
        cluster_id: found.cluster_id,
        clock,
        static_configs,
        settings,
        controller: ControllerClient::new(Arc::new(channel)),
        directories: directories.clone(),
    };
    let (sender, updates) = mpsc::channel(METADATA_UPDATES_MAX);
    tokio::spawn(forward_images(quorum.handle().subscribe(), sender));
    // Serve the controller listener first, so that tools can query it while the broker catches up.
    let mut open = RunningListeners::new();
    open.serve(listeners.controller, &controller);
    let broker = broker::start(parts, registration, updates).await?;
    // Once clients are served, a signal must lead to a clean shutdown.
    let terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    let interrupt = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
    let broker_dispatch = Arc::new(BrokerDispatch::new(broker.workers().clone()));
    open.serve(listeners.broker, &broker_dispatch);
    let listener = inter_broker_name.as_str().into();
    let client = Client::in_process(
        broker_dispatch,
        node_id,
        client::Options {
            listener,
            ..client::Options::default()
        },
    );
    let host = Arc::new(LazyHost::new(data_directory.join(COMPILED_FOLDER)));
    let plugins = Plugins::start(
        broker.broker(),
        PluginsParts {
            client: client.clone(),
            host: host.clone(),
            data_directory,
        },
    );
    open.serve_http(
        listeners.http,
        GatewayParts {
            client,
            plugins: plugins.running(),
            host,
            figures: figures::of(broker.workers()),
            compaction: figures::compaction(broker.workers()),
            build: Build {
                version: env!("CARGO_PKG_VERSION").to_owned(),
                commit: COMMIT.unwrap_or("unknown").to_owned(),
            },
            readiness: open.readiness.subscribe(),
            limits,
            allowed_hosts,
        },
    );
    info!("ready");
    output::tell(&greeting);
    service_manager::notify("READY=1");
    on_ready(http_url);
    let mut node = Node {
        quorum,
        broker,
        plugins,
        open,
        directories,
    };
    node.until_stopped(terminate, interrupt).await?;
    service_manager::notify("STOPPING=1");
    node.stop().await
}

/// Returns the startup banner: the node's addresses and example HTTP commands to produce and read a record.
fn greeting(bootstrap: &str, http_url: Option<&str>) -> String {
    let mut text = format!("Kafka clients: {bootstrap}");
    if let Some(url) = http_url {
        let topics = format!("{url}/api/v1/topics");
        let json = "-H 'content-type: application/json'";
        text.push_str(&format!(
            "\nHTTP: {url}, API reference at {url}/docs\nWeb UI: {url}/ui/\n\n  \
             curl {json} -d '{{\"name\":\"hello\",\"partitions\":3}}' {topics}\n  \
             curl {json} -d '{{\"records\":[{{\"key\":\"a\",\"value\":{{\"n\":1}}}}]}}' {topics}/hello/records\n  \
             curl '{topics}/hello/records?from=earliest&limit=10'\n"
        ));
    }
    text
}

/// Forwards each committed image to the broker.
async fn forward_images(mut images: ImageStream, broker: mpsc::Sender<broker::MetadataUpdate>) {
    while let Some(published) = images.next().await {
        if broker.send((published.delta, published.image)).await.is_err() {
            return;
        }
    }
}

/// The running listeners and their stop signal.
struct RunningListeners {
    stop: watch::Sender<bool>,
    readiness: watch::Sender<Readiness>,
    serving: JoinSet<()>,
}

impl RunningListeners {
    fn new() -> Self {
        RunningListeners {
            stop: watch::Sender::new(false),
            readiness: watch::Sender::new(Readiness::Starting("the broker is joining the cluster".to_owned())),
            serving: JoinSet::new(),
        }
    }

    fn serve<N: Dispatch>(&mut self, listeners: Vec<Listener>, node: &Arc<N>) {
        for listener in listeners {
            let address = listener
                .local_address()
                .map(|address| address.to_string())
                .unwrap_or_default();
            info!(listener = listener.name(), address, "listening");
            self.serving.spawn(listener.serve(node.clone(), self.stop.subscribe()));
        }
    }

    fn serve_http(&mut self, listeners: Vec<TcpListener>, parts: GatewayParts) {
        self.readiness.send_replace(Readiness::Ready);
        let stop = self.stop.subscribe();
        self.serving.spawn(async move {
            if let Err(error) = gateway::serve(listeners, parts, stop).await {
                error!(%error, "cannot serve the HTTP API");
            }
        });
    }

    /// Closes all connections.
    async fn close(&mut self) {
        self.readiness.send_replace(Readiness::Stopping);
        self.stop.send_replace(true);
        while self.serving.join_next().await.is_some() {}
    }
}

/// A running node.
struct Node {
    quorum: Quorum,
    broker: RunningBroker,
    plugins: Plugins,
    open: RunningListeners,
    directories: Arc<LogDirectories>,
}

impl Node {
    /// Returns when the node receives a stop signal.
    ///
    /// # Errors
    /// If a component of the node fails.
    async fn until_stopped(&mut self, mut terminate: Signal, mut interrupt: Signal) -> anyhow::Result<()> {
        tokio::select! {
            _ = terminate.recv() => info!("received SIGTERM; shutting down"),
            _ = interrupt.recv() => info!("received SIGINT; shutting down"),
            why = self.broker.failed() => anyhow::bail!("the broker failed: {why}"),
            error = self.quorum.ended() => return Err(error).context("the controller quorum failed"),
        }
        Ok(())
    }

    async fn stop(mut self) -> anyhow::Result<()> {
        self.plugins.stop().await;
        self.broker.leave().await;
        self.open.close().await;
        let closed = self.broker.stop().await;
        self.quorum.stop().await.context("cannot close the metadata log")?;
        match closed {
            Ok(broker_epoch) => {
                self.directories.mark_clean(broker_epoch)?;
                info!("shut down cleanly");
                Ok(())
            }
            Err(error) => {
                error!("the logs were not closed cleanly; they will be recovered at the next startup");
                Err(error.into())
            }
        }
    }
}
