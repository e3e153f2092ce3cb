//! The broker role of a node, with its plugins and the HTTP API.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use broker::{
    BackupParts, Backups, BrokerDispatch, BrokerParts, Clock, ControllerClient, LeaderPlacement, LogDirectories,
    Registration, RunningBroker,
};
use bucket::Bucket;
use client::Client;
use gateway::GatewayParts;
use metadata::image::FeaturesImage;
use model::Uuid;
use network::Listener;
use processors::{Runtime, RuntimeParts};
use quorum::{ControllerHandle, ImageStream};
use security::Authorizer;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tracing::error;

use super::file_limit;
use super::http::{self, Http};
use super::running_listeners::RunningListeners;
use crate::audit::{self, AuditWriter};
use crate::config::NodeConfig;
use crate::controller_channel::QuorumChannel;
use crate::dynamic_configs::DynamicConfigs;
use crate::listeners::{AdvertisedEndpoints, Listeners, allowed_hosts};
use crate::plugin_host::LazyHost;
use crate::{connection_quotas, figures, telemetry};

/// The maximum number of metadata updates queued for the broker. The quorum merges further updates into one.
const METADATA_UPDATES_MAX: usize = 1;
/// The subdirectory of the data directory for the compiled code of modules.
pub(super) const COMPILED_FOLDER: &str = "compiled";
/// The file in the data directory for the history of rates, sizes and lag.
pub(super) const HISTORY_FILE: &str = "history.json.gz";

/// What the node has prepared before its broker starts.
pub(super) struct Prepared {
    pub(super) config: NodeConfig,
    pub(super) archive: Option<Bucket>,
    pub(super) authorizer: Authorizer,
    pub(super) clock: Clock,
    pub(super) incarnation_id: Uuid,
    pub(super) listeners: Listeners,
    pub(super) advertised: AdvertisedEndpoints,
    pub(super) directories: Arc<LogDirectories>,
    pub(super) metadata_directory: PathBuf,
}

/// A broker that serves clients.
pub(super) struct BrokerRole {
    pub(super) broker: RunningBroker,
    processors: Runtime,
    audit: Option<AuditWriter>,
    balancing: JoinHandle<()>,
    backups: Option<Backups>,
    open: RunningListeners,
}

impl BrokerRole {
    /// Joins the cluster. The broker serves no clients yet.
    pub(super) async fn join(
        prepared: Prepared,
        quorum: ControllerHandle,
    ) -> anyhow::Result<(RunningBroker, Prepared)> {
        let (config, clock, directories) = (&prepared.config, prepared.clock.clone(), prepared.directories.clone());
        tokio::spawn(connection_quotas::follow(
            DynamicConfigs::new(&quorum, config),
            prepared.listeners.broker.iter().map(Listener::admission).collect(),
        ));
        let counted = directories.clone();
        // The check lists every partition directory, so it runs in the background.
        tokio::task::spawn_blocking(move || file_limit::check(&counted));
        if let Some(known) = directories.known_time(clock.now()) {
            clock.resume_from(known);
        }
        let registration = Registration {
            incarnation_id: prepared.incarnation_id,
            listeners: prepared.advertised.broker.clone(),
            features: FeaturesImage::SERVED
                .into_iter()
                .chain([(FeaturesImage::PLUGIN, 0, 1)])
                .collect(),
            rack: config.settings.rack.clone(),
            log_directories: directories.ids(),
            previous_broker_epoch: directories.previous_broker_epoch(),
        };
        let (sender, updates) = mpsc::channel(METADATA_UPDATES_MAX);
        tokio::spawn(forward_images(quorum.subscribe(), sender));
        let parts = BrokerParts {
            cluster_id: quorum.cluster_id().to_owned(),
            clock,
            static_configs: config.static_configs.clone(),
            settings: config.settings.clone(),
            controller: ControllerClient::new(Arc::new(QuorumChannel::new(quorum))),
            authorizer: prepared.authorizer.clone(),
            connector: config.protection.to_brokers.clone(),
            directories,
        };
        let broker = broker::start(parts, registration, updates).await?;
        Ok((broker, prepared))
    }

    /// Serves Kafka clients and the HTTP API.
    pub(super) fn serve(
        broker: RunningBroker,
        prepared: Prepared,
        quorum: ControllerHandle,
        http: &mut Http,
    ) -> anyhow::Result<Self> {
        let (settings, data_directory) = (prepared.config.settings, prepared.config.data_directory);
        let allowed_hosts = allowed_hosts(&settings, &prepared.advertised);
        let protection = prepared.config.protection;
        let access_log = settings.http_access_log;
        let options = client::Options {
            listener: settings.listeners.inter_broker_name.as_str().into(),
            connector: protection.to_brokers.clone(),
            ..client::Options::default()
        };
        let broker_dispatch = BrokerDispatch::new(broker.components().clone(), telemetry::report())
            .with_loggers(&telemetry::LEVELS)
            .with_listeners(protection.clone())
            .with_surveys(options.clone(), monitor::cluster_documents::encoded_status);
        let broker_dispatch = Arc::new(broker_dispatch);

        let client = Client::in_process(broker_dispatch.clone(), settings.node_id, options);
        let node = broker.broker().clone();
        client.follow(move |topic| node.id_and_partitions(topic));
        let host = Arc::new(LazyHost::new(data_directory.join(COMPILED_FOLDER), &settings));
        let history_file = Some(data_directory.join(HISTORY_FILE));
        let processors = Runtime::start(RuntimeParts {
            metadata_directory: Some(prepared.metadata_directory),
            remote_registry: None,
            connections: prepared.config.connections.follow(),
            client: client.clone(),
            placement: Arc::new(LeaderPlacement(broker.broker().clone())),
            host,
            data_directory,
        });
        let start_backups = |bucket| start_backups(&broker, bucket, quorum.clone(), client.clone(), &processors);
        let backups = prepared.archive.map(start_backups).transpose()?;
        let of_backups = figures::of_backups(backups.as_ref());

        let watched = Arc::downgrade(&processors.plugins());
        let (protected, id, clock) = (protection.clone(), settings.node_id, prepared.clock);
        let metadata = quorum.clone();
        let faults = move || {
            let mut found = watched.upgrade().map(|it| it.faults()).unwrap_or_default();
            found.extend(protected.faults(id, clock.now()));
            let cluster = &metadata.image().cluster;
            if cluster
                .brokers
                .keys()
                .chain(cluster.controllers.keys())
                .any(|node| *node != id)
            {
                found.extend(protected.node_rights_fault(id));
            }
            found
        };
        broker
            .components()
            .attach_plugins(processors.plugins().write_rules(), faults);
        broker
            .components()
            .attach_registry(processors.plugins().registry.clone());
        let of_node = figures::of(broker.components(), quorum, http.kafka.clone());
        let audit = prepared
            .authorizer
            .audit()
            .map(|it| AuditWriter::start(it.clone(), Some(client.clone())));
        let balancing = tokio::spawn(broker::keep_balanced(broker.broker().clone(), client.clone()));
        let limited = client.clone();
        http.open(GatewayParts {
            client,
            plugins: processors.plugins(),
            figures: Arc::new(move || {
                of_node()
                    .into_iter()
                    .chain(of_backups())
                    .chain(protection.figures())
                    .chain(figures::quotas(&limited))
                    .collect()
            }),
            compaction: figures::compaction(broker.components()),
            build: http::build(),
            readiness: http.readiness.subscribe(),
            limits: http::limits(&settings),
            history_file,
            allowed_hosts,
            access_log,
        });
        // The Kafka listeners open last, so that the validators and the HTTP API already work when a client connects.
        let open = RunningListeners::serve(prepared.listeners.broker, &broker_dispatch);

        Ok(BrokerRole {
            broker,
            processors,
            audit,
            balancing,
            backups,
            open,
        })
    }

    /// Leaves the cluster and closes the logs. Returns the broker epoch.
    pub(super) async fn stop(mut self, http: &mut Http) -> anyhow::Result<i64> {
        self.balancing.abort();
        drop(self.backups);
        self.processors.stop().await;
        // After the broker has left, its own write could find no leader.
        let audit = match self.audit {
            Some(writer) => Some(writer.stop().await),
            None => None,
        };
        self.broker.leave().await;
        tokio::join!(self.open.close(), http.close());
        audit.iter().for_each(|it| audit::log_rest(it));
        let closed = self.broker.stop().await;
        if closed.is_err() {
            error!("the logs were not closed cleanly; they will be recovered at the next startup");
        }
        Ok(closed?)
    }
}

fn start_backups(
    broker: &RunningBroker,
    bucket: Bucket,
    quorum: ControllerHandle,
    client: Client,
    processors: &Runtime,
) -> anyhow::Result<Backups> {
    let plugins = processors.plugins();
    let parts = BackupParts {
        bucket,
        client,
        founding: Box::new(move || quorum.founding()),
        encode_snapshot: |image| {
            quorum::encode_snapshot(image, client::clock::now()).map_err(|error| error.to_string())
        },
        decode_snapshot: |snapshot| quorum::restore::decode_snapshot(snapshot).map_err(|error| error.to_string()),
        bind_plugins: Box::new(move |topic, restored| {
            let plugins = plugins.clone();
            Box::pin(async move {
                plugins
                    .bind_restored(&topic, &restored)
                    .await
                    .map_err(|error| error.to_string())
            })
        }),
    };
    Backups::start(broker.components(), parts).context("cannot start the threads for backups")
}

/// Returns the startup banner: the node's addresses and example HTTP commands to produce and read a record.
pub(super) fn greeting(bootstrap: &str, http_url: Option<&str>, needs_login: bool) -> String {
    let mut text = format!("Kafka clients: {bootstrap}");
    if let Some(url) = http_url {
        text.push_str(&format!(
            "\nHTTP: {url}, API reference at {url}/docs\nWeb UI: {url}/ui/"
        ));
    }
    // The examples would fail without credentials and the certificate.
    if let Some(url) = http_url.filter(|it| !needs_login && it.starts_with("http:")) {
        let topics = format!("{url}/api/v1/topics");
        let json = "-H 'content-type: application/json'";
        text.push_str(&format!(
            "\n\n  \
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
