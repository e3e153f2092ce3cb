//! The gateway's dependencies, limits and shared handler state.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use client::{CallContext, Client, Producer, ProducerOptions};
use model::BrokerId;
use monitor::Monitor;
use processors::Plugins;
use processors::coders::Coders;
use tokio::sync::{Mutex, Semaphore, watch};

use crate::authentication::Authenticator;
use crate::bodies::WebhookMemory;
use crate::compaction::Compaction;
use crate::consumers::{Consumers, Peers};
use crate::hosts::AllowedHosts;
use crate::idempotency::IdempotencyKeys;
use crate::latest::LatestRecords;
use crate::merged_logs::MergedLogs;
use crate::metrics::{Figure, Metrics};
use crate::producer_pool::ProducerPool;
use crate::read::Reads;
use crate::search::Searches;
use crate::topic_rules::TopicRules;

/// Resource limits of the HTTP API.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Maximum size of a request body.
    pub body_bytes_max: usize,
    /// Maximum memory for all request bodies. Beyond it, writes to stalled partitions fail first, and then new requests.
    pub bodies_bytes_max: usize,
    /// The same for the bodies of `ingest` and their records.
    pub data_bytes_max: usize,
    /// Timeout for reading a body.
    pub body_wait_max: Duration,
    /// Maximum concurrent module uploads. Each may use the maximum module size in addition to the body memory limit.
    pub uploads_max: usize,
    /// Timeout for reading a module or a large file.
    pub upload_wait_max: Duration,
    /// Maximum combined size of the request line and headers.
    pub header_bytes_max: usize,
    /// How long a new connection may take to send the headers of its first request.
    pub header_wait_max: Duration,
    /// How long a kept connection may take to send the headers of its next request; `None` for no limit.
    pub idle_max: Option<Duration>,
    /// Maximum open connections that have begun a request. Further ones wait, except for probes.
    pub connections_max: usize,
    /// Maximum exports, streaming writes and streams of logs.
    pub streams_max: usize,
    /// The keys for which the indexes of `latest` have room, at about 20 bytes each.
    pub indexed_keys_max: usize,
    /// Time that in-flight requests have to finish at shutdown.
    pub stop_wait_max: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            body_bytes_max: 8 * 1024 * 1024,
            bodies_bytes_max: 24 * 1024 * 1024,
            data_bytes_max: 512 * 1024 * 1024,
            body_wait_max: Duration::from_secs(30),
            uploads_max: 2,
            upload_wait_max: Duration::from_secs(120),
            header_bytes_max: 16 * 1024,
            header_wait_max: Duration::from_secs(10),
            idle_max: Some(Duration::from_secs(180)),
            connections_max: 1024,
            streams_max: 256,
            indexed_keys_max: 4_000_000,
            stop_wait_max: Duration::from_secs(5),
        }
    }
}

impl Limits {
    /// Maximum event streams of records, and requests that wait for records. They leave an eighth of the connections to others.
    fn waiting_max(&self) -> usize {
        self.connections_max - self.connections_max / 8
    }

    /// Maximum connections of a port for webhooks that have sent no valid one yet. The minimum is for a sender's bursts.
    pub(crate) fn unverified_connections_max(&self) -> usize {
        (self.connections_max / 16).max(128)
    }
}

/// Whether the node is ready for requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Readiness {
    /// The node is starting. The string names what it is waiting for.
    Starting(String),
    Ready,
    /// A worker has lost its cluster. The string says why.
    Disconnected(String),
    Stopping,
}

/// Build information.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Build {
    pub version: String,
    /// The commit it was built from, or `unknown`.
    pub commit: String,
}

/// The dependencies and settings of a gateway.
pub struct GatewayParts {
    pub client: Client,
    /// Deployed plugins and their status on this node.
    pub plugins: Arc<Plugins>,
    /// Metrics from the rest of the node.
    pub figures: Figures,
    /// Compaction status of topics.
    pub compaction: Compaction,
    /// Where the history of rates, sizes and lag is saved. `None` keeps it only in memory.
    pub history_file: Option<PathBuf>,
    pub build: Build,
    pub readiness: watch::Receiver<Readiness>,
    pub limits: Limits,
    pub allowed_hosts: AllowedHosts,
    /// Whether every request is logged.
    pub access_log: bool,
}

/// Returns current metrics from the rest of the node.
pub type Figures = Arc<dyn Fn() -> Vec<Figure> + Send + Sync>;

/// State shared by all handlers.
pub struct Shared {
    pub client: Client,
    pub authenticator: Arc<Authenticator>,
    /// The id of this broker or worker.
    pub node_id: Option<BrokerId>,
    /// Writes as the node. A request must use [`Producer::for_caller`].
    pub producer: Producer,
    pub(crate) transactional_producers: ProducerPool,
    pub consumers: Consumers,
    pub plugins: Arc<Plugins>,
    /// Lets one test of a processor, or one preview of a pipeline, run at a time.
    pub trials: Arc<Mutex<()>>,
    pub monitor: Arc<Monitor>,
    /// The serdes and partitioners bound to topics.
    pub(crate) coders: Arc<Coders>,
    pub(crate) figures: Figures,
    pub compaction: Compaction,
    pub build: Build,
    pub(crate) readiness: watch::Receiver<Readiness>,
    pub limits: Limits,
    pub(crate) allowed_hosts: AllowedHosts,
    pub(crate) access_log: bool,
    pub(crate) searches: Arc<Searches>,
    pub idempotency_keys: Arc<IdempotencyKeys>,
    pub(crate) metrics: Metrics,
    pub merged_logs: MergedLogs,
    /// Remaining body memory, one permit per KiB.
    pub(crate) bodies: Arc<Semaphore>,
    /// The same for `ingest`.
    pub(crate) data_bodies: Arc<Semaphore>,
    pub(crate) webhook_bodies: WebhookMemory,
    pub(crate) topic_rules: TopicRules,
    /// Permits for module uploads.
    pub(crate) uploads: Arc<Semaphore>,
    /// See [`Limits::streams_max`].
    pub(crate) streams: Arc<Semaphore>,
    pub reads: Reads,
    pub(crate) latest_records: LatestRecords,
    /// Becomes true at shutdown, which ends event streams.
    pub stop: watch::Receiver<bool>,
}

/// The state of the router.
pub type Gateway = Arc<Shared>;

/// Bytes per body memory permit.
pub(crate) const BODY_PERMIT_BYTES: usize = 1024;

impl Shared {
    pub(crate) fn new(parts: GatewayParts, authenticator: Arc<Authenticator>, stop: watch::Receiver<bool>) -> Self {
        let producer = Producer::new(parts.client.clone(), CallContext::node(), ProducerOptions::default());
        let permits = |bytes: usize| (bytes / BODY_PERMIT_BYTES).clamp(1, Semaphore::MAX_PERMITS);
        let plugins = parts.plugins.clone();
        let has_acls = parts.client.authorizer().has_policy();
        let processors = Box::new(move || {
            let mut statuses = plugins.is_caught_up().then(|| plugins.statuses())?;
            statuses.extend(plugins.reported_sink_statuses());
            // The overview needs no right to read any topic.
            statuses
                .iter_mut()
                .filter(|_| has_acls)
                .for_each(|it| it.hide_reasons());
            Some(statuses)
        });
        let plugins = parts.plugins.clone();
        let monitor = Monitor::new(parts.client.clone(), processors, parts.history_file);
        let accounts = authenticator.logins.accounts.clone();
        let monitor = Arc::new(monitor.completing(move |state| plugins.add_worker_faults(state, &accounts)));
        let worker_id = parts.plugins.worker_id();
        if worker_id.is_some() {
            // Every release that has workers reads such cursors, and Kafka's brokers would never confirm it.
            monitor.note_full_cursor();
        }
        let node_id = parts.client.local_id().or(worker_id);
        let peers = Peers::new(parts.client.clone(), parts.plugins.clone(), node_id, &authenticator);
        let coders = Arc::new(Coders::new(parts.plugins.clone()));
        Shared {
            authenticator,
            idempotency_keys: IdempotencyKeys::new(parts.client.clone(), producer.clone()),
            producer,
            transactional_producers: ProducerPool::new(parts.client.clone(), node_id),
            consumers: Consumers::new(parts.client.clone(), peers, stop.clone()),
            reads: Reads::new(
                parts.client.clone(),
                monitor.clone(),
                parts.limits.waiting_max(),
                stop.clone(),
            ),
            monitor,
            client: parts.client,
            node_id,
            searches: Arc::new(Searches::new(coders.clone())),
            coders,
            plugins: parts.plugins,
            latest_records: LatestRecords::new(parts.limits.indexed_keys_max),
            trials: Arc::default(),
            metrics: Metrics::new(&parts.build),
            merged_logs: MergedLogs::default(),
            figures: parts.figures,
            compaction: parts.compaction,
            build: parts.build,
            readiness: parts.readiness,
            allowed_hosts: parts.allowed_hosts,
            access_log: parts.access_log,
            bodies: Arc::new(Semaphore::new(permits(parts.limits.bodies_bytes_max))),
            data_bodies: Arc::new(Semaphore::new(permits(parts.limits.data_bytes_max))),
            webhook_bodies: WebhookMemory::new(permits(parts.limits.bodies_bytes_max)),
            topic_rules: TopicRules::default(),
            uploads: Arc::new(Semaphore::new(parts.limits.uploads_max.max(1))),
            streams: Arc::new(Semaphore::new(parts.limits.streams_max)),
            limits: parts.limits,
            stop,
        }
    }
}
