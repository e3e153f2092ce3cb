//! The `worker` command: runs processors and the HTTP API beside an Apache Kafka cluster.
//!
//! ```text
//! start: bind, answer probes ─> check the brokers ─> join the group ─> create the internal topics ─> run tasks, serve the API
//! stop:  close the listeners ─> stop tasks ─> leave the group
//! ```

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use cli::options::ClusterArgs;
use config::security::HTTP_LISTENER;
use config::{BrokerSettings, Configs};
use gateway::{Figure, Figures, GatewayParts, Readiness};
use processors::{Plugins, Worker, WorkerError, WorkerParts};
use security::Authorizer;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use super::broker_role::{COMPILED_FOLDER, HISTORY_FILE};
use super::http::{self, Http};
use super::mirrored_acls::MirroredAcls;
use super::taken_ports::DefaultListeners;
use super::{StopSignals, announce, block_on};
use crate::audit::AuditWriter;
use crate::config::connections::ConnectionSource;
use crate::config::worker::{IdFile, WorkerArgs};
use crate::directories::draw;
use crate::listeners::{AdvertisedEndpoints, Listeners, allowed_hosts, bind_http, bind_webhooks};
use crate::plugin_host::LazyHost;
use crate::protection::Protection;
use crate::telemetry;

const READINESS_INTERVAL: Duration = Duration::from_millis(100);

/// Runs a worker until it receives a stop signal.
pub(crate) fn run(cluster: &ClusterArgs, args: WorkerArgs) -> anyhow::Result<()> {
    telemetry::install();
    let (settings, security) = args.settings()?;
    let protection = Arc::new(Protection::load(security, &settings)?);
    if protection.authorizer.has_policy() {
        ensure!(
            cluster.credentials.to_brokers().sends_password(),
            "a worker checks passwords by logging in to Kafka, so --command-config must name a listener with PLAIN or SCRAM"
        );
        telemetry::hide_quotes();
    }
    super::memory_budget::set(&settings);
    let connections = ConnectionSource::load(&args.connections, &settings, &Configs::new())?;
    block_on(serve(cluster, settings, protection, connections, &args.data_dir))
        .map_err(|error| DefaultListeners::default().advise(error))
}

async fn serve(
    cluster: &ClusterArgs,
    settings: BrokerSettings,
    protection: Arc<Protection>,
    connections: ConnectionSource,
    directory: &Path,
) -> anyhow::Result<()> {
    let registry = cluster.credentials.to_registry()?;
    let (mut signals, id_file) = (StopSignals::install()?, IdFile::open(directory)?);
    let mut listeners = Listeners {
        http: bind_http(&settings.http_listeners, || protection.gate(HTTP_LISTENER))?,
        webhooks: bind_webhooks(&settings.webhook_listeners, &protection)?,
        ..Listeners::default()
    };
    let addresses: Result<Vec<_>, _> = listeners.http.iter().map(|it| it.socket.local_addr()).collect();
    let (addresses, url) = (
        addresses.context("cannot read the address of a listener")?,
        listeners.http_url(),
    );
    // Without logins, the API lends the worker's own to every caller.
    let (authorizer, exposed) = (
        &protection.authorizer,
        addresses.iter().find(|it| !it.ip().is_loopback()),
    );
    if let Some(address) = exposed.filter(|_| cluster.credentials.to_brokers().is_secure() && !authorizer.has_policy())
    {
        warn!(
            "the HTTP API at {address} has no authentication: anyone who can connect to it has this worker's rights in Kafka"
        );
    }
    let unadvertised = AdvertisedEndpoints {
        broker: Vec::new(),
        controller: Vec::new(),
    };
    let hosts = allowed_hosts(&settings, &unadvertised);
    let mut http = Http::start(
        listeners.take_http(),
        Vec::new(),
        &settings,
        hosts.clone(),
        authorizer.clone(),
        protection.clone(),
    )?;
    tokio::spawn(protection.clone().follow(None));
    let Some(worker) = join(cluster, authorizer, &addresses, &id_file, &http, &mut signals).await? else {
        return Ok(());
    };
    let audit = authorizer.audit().map(|it| AuditWriter::start(it.clone(), None));
    let acls = MirroredAcls {
        client: worker.client().clone(),
        accounts: protection.accounts.clone(),
        fault: watch::Sender::new(None),
    };
    if authorizer.has_policy() {
        acls.refresh(true).await;
    }

    let host = Arc::new(LazyHost::new(directory.join(COMPILED_FOLDER), &settings));
    let runtime = worker.start_runtime(host, directory.to_owned(), registry, connections.follow());
    let plugins = runtime.plugins();
    http.open(GatewayParts {
        client: worker.client().clone(),
        plugins: plugins.clone(),
        figures: figures(plugins.clone(), protection.clone()),
        compaction: Arc::new(|_| BTreeMap::new()),
        build: http::build(),
        readiness: http.readiness.subscribe(),
        limits: http::limits(&settings),
        history_file: Some(directory.join(HISTORY_FILE)),
        allowed_hosts: hosts,
        access_log: settings.http_access_log,
    });
    announce(&greeting(&cluster.bootstrap, url.as_deref()));
    let failure = tokio::select! {
        () = signals.received() => None,
        failure = worker.failed() => Some(failure),
        never = report_readiness(&plugins, &acls, &http) => match never {},
        never = acls.follow(), if authorizer.has_policy() => match never {},
    };

    http.readiness.send_replace(Readiness::Stopping);
    // A change in progress needs the runtime to finish.
    http.close().await;
    runtime.stop().await;
    worker.leave().await;
    if let Some(writer) = audit {
        writer.stop().await;
    }
    match failure {
        None => {
            info!("shut down cleanly");
            Ok(())
        }
        Some(failure @ WorkerError::DuplicateId(_)) => {
            let id = id_file.renew()?;
            Err(failure).context(format!("start this worker again, and it takes the new id {id}"))
        }
        Some(failure) => Err(failure.into()),
    }
}

/// Waits for Kafka as long as it takes. Returns `None` if a stop signal comes first.
async fn join(
    cluster: &ClusterArgs,
    authorizer: &Authorizer,
    listeners: &[SocketAddr],
    id_file: &IdFile,
    http: &Http,
    signals: &mut StopSignals,
) -> anyhow::Result<Option<Worker>> {
    let mut id = id_file.read()?;
    loop {
        let worker = Worker::start(WorkerParts {
            bootstrap: cluster.bootstrap.clone(),
            connector: cluster.credentials.to_brokers(),
            authorizer: authorizer.clone(),
            id,
            process: draw()?.to_string(),
            listeners: listeners.to_vec(),
        });
        let outcome = tokio::select! {
            () = signals.received() => None,
            () = worker.admitted() => Some(Ok(())),
            failure = worker.failed() => Some(Err(failure)),
            never = http.keep_reporting(|| Some(worker.fault().unwrap_or_default())) => match never {},
        };
        if outcome == Some(Ok(())) {
            return Ok(Some(worker));
        }
        worker.leave().await;
        match outcome {
            Some(Err(failure @ WorkerError::DuplicateId(_))) => {
                id = id_file.renew()?;
                warn!(%failure, %id, "taking a new id");
            }
            Some(Err(failure)) => return Err(failure.into()),
            _ => return Ok(None),
        }
    }
}

/// Unlike a broker, a worker can serve nothing without its cluster, so it does not stay ready.
async fn report_readiness(plugins: &Plugins, acls: &MirroredAcls, http: &Http) -> Infallible {
    loop {
        http.readiness
            .send_replace(match plugins.worker_fault().or_else(|| acls.fault.borrow().clone()) {
                Some(fault) => Readiness::Disconnected(fault),
                None if plugins.is_caught_up() => Readiness::Ready,
                None => Readiness::Starting("loading modules and deployments".to_owned()),
            });
        sleep(READINESS_INTERVAL).await;
    }
}

fn figures(plugins: Arc<Plugins>, protection: Arc<Protection>) -> Figures {
    Arc::new(move || {
        let own = [
            Figure::gauge(
                "millstream_worker_connected",
                "1 while Kafka confirms that this worker is a member of its group.",
                plugins.worker_fault().is_none().into(),
            ),
            Figure::gauge(
                "millstream_worker_members",
                "Workers that shared the tasks at the last rebalance.",
                plugins.workers().len() as f64,
            ),
        ];
        own.into_iter().chain(protection.figures()).collect()
    })
}

fn greeting(bootstrap: &[String], url: Option<&str>) -> String {
    let http = url.map(|url| format!("\nHTTP: {url}, API reference at {url}/docs\nWeb UI: {url}/ui/"));
    format!(
        "Worker beside Kafka at {}{}",
        bootstrap.join(","),
        http.unwrap_or_default()
    )
}
