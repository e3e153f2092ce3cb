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

use anyhow::Context;
use cli::options::ClusterArgs;
use config::BrokerSettings;
use gateway::{Figure, Figures, GatewayParts, Readiness};
use processors::{Plugins, Worker, WorkerError, WorkerParts};
use security::Authorizer;
use tokio::time::sleep;
use tracing::{info, warn};

use super::broker_role::{COMPILED_FOLDER, HISTORY_FILE};
use super::http::{self, Http};
use super::{StopSignals, announce, block_on};
use crate::config::worker::{IdFile, WorkerArgs};
use crate::directories::draw;
use crate::listeners::{AdvertisedEndpoints, Listeners, allowed_hosts, bind_http};
use crate::plugin_host::LazyHost;
use crate::telemetry;

const READINESS_INTERVAL: Duration = Duration::from_millis(100);

/// Runs a worker until it receives a stop signal.
pub(crate) fn run(cluster: &ClusterArgs, args: WorkerArgs) -> anyhow::Result<()> {
    telemetry::install();
    block_on(serve(cluster, args.settings()?, &args.data_dir))
}

async fn serve(cluster: &ClusterArgs, settings: BrokerSettings, directory: &Path) -> anyhow::Result<()> {
    let (mut signals, id_file) = (StopSignals::install()?, IdFile::open(directory)?);
    let listeners = Listeners {
        http: bind_http(&settings.http_listeners, Arc::default).await?,
        ..Listeners::default()
    };
    let addresses: Result<Vec<_>, _> = listeners.http.iter().map(|it| it.socket.local_addr()).collect();
    let (addresses, url) = (
        addresses.context("cannot read the address of a listener")?,
        listeners.http_url(),
    );
    // The API lends the worker's login to every caller.
    let exposed = addresses.iter().find(|it| !it.ip().is_loopback());
    if let Some(address) = exposed.filter(|_| cluster.credentials.to_brokers().is_secure()) {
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
        listeners.http,
        Vec::new(),
        &settings,
        hosts.clone(),
        Authorizer::OPEN,
        None,
    )?;
    let Some(worker) = join(cluster, &addresses, &id_file, &http, &mut signals).await? else {
        return Ok(());
    };

    let host = Arc::new(LazyHost::new(directory.join(COMPILED_FOLDER)));
    let runtime = worker.start_runtime(host, directory.to_owned());
    let plugins = runtime.plugins();
    http.open(GatewayParts {
        client: worker.client().clone(),
        plugins: plugins.clone(),
        figures: figures(plugins.clone()),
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
        never = report_readiness(&plugins, &http) => match never {},
    };

    http.readiness.send_replace(Readiness::Stopping);
    // A change in progress needs the runtime to finish.
    http.close().await;
    runtime.stop().await;
    worker.leave().await;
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
async fn report_readiness(plugins: &Plugins, http: &Http) -> Infallible {
    loop {
        http.readiness.send_replace(match plugins.worker_fault() {
            Some(fault) => Readiness::Disconnected(fault),
            None if plugins.is_caught_up() => Readiness::Ready,
            None => Readiness::Starting("loading modules and deployments".to_owned()),
        });
        sleep(READINESS_INTERVAL).await;
    }
}

fn figures(plugins: Arc<Plugins>) -> Figures {
    Arc::new(move || {
        vec![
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
        ]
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
