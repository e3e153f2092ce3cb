//! Starts and stops the followers of the internal topics, and the supervisor of tasks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use client::follower::{Source, follow};
use client::{CallContext, Client, Producer, ProducerOptions};
use deployment::placement::Placement;
use deployment::records::{DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};
use deployment::report::TASKS_TOPIC;
use plugin::Host;
use registry::{Registry, Remote};
use tokio::task::JoinSet;

use crate::changes::store_new_topic_ids;
use crate::connections::Connections;
use crate::deployments::Deployments;
use crate::layout_watch::known_topics;
use crate::modules::Modules;
use crate::plugins::Plugins;
use crate::reporter::Reporter;
use crate::reports::Reports;
use crate::tasks::{Stores, StoresSettings, Supervisor, TaskBoard, TaskParts, launch};
use crate::{changelog_replicas, changelog_segments};

/// How long tasks may take to finish their step when the node stops.
const STOP_WAIT_MAX: Duration = Duration::from_secs(5);
/// The subdirectory of the data directory for uploaded modules.
const MODULES_FOLDER: &str = "modules";
/// The subdirectory of the data directory for the local stores of tasks.
const STORES_FOLDER: &str = "stores";

/// The dependencies of the plugin runtime.
pub struct RuntimeParts {
    pub client: Client,
    pub placement: Arc<dyn Placement>,
    pub host: Arc<dyn Host>,
    /// The node's data directory, which contains the modules and local stores.
    pub data_directory: PathBuf,
    /// A broker's. The registry keeps a file there, which must last as long as the cluster does, and no longer.
    pub metadata_directory: Option<PathBuf>,
    /// The schema registry of a worker's cluster.
    pub remote_registry: Option<Remote>,
    pub connections: Arc<Connections>,
}

/// The plugin runtime of a running node.
pub struct Runtime {
    plugins: Arc<Plugins>,
    followers: JoinSet<()>,
    supervisor: Supervisor,
}

impl Runtime {
    /// Starts following the module and deployment topics.
    #[must_use]
    pub fn start(parts: RuntimeParts) -> Self {
        let RuntimeParts {
            client,
            placement,
            host,
            data_directory,
            metadata_directory,
            remote_registry,
            connections,
        } = parts;
        let registry = Registry::new(
            client.clone(),
            remote_registry,
            metadata_directory.as_ref().unwrap_or(&data_directory),
        );
        let context = CallContext::node();
        let board = Arc::new(TaskBoard::new(placement.node()));
        let modules = Arc::new(Modules::new(data_directory.join(MODULES_FOLDER), host.clone()));
        let reports = Arc::new(Reports::default());
        let deployments = Arc::new(Deployments::new(
            placement.clone(),
            (modules.clone(), registry.clone()),
            board.clone(),
            reports.clone(),
        ));
        let stores = Stores::new(data_directory.join(STORES_FOLDER), StoresSettings::default());

        let source = |topic| Source {
            client: client.clone(),
            topics: known_topics(placement.clone()),
            topic,
        };
        let mut followers = JoinSet::new();
        followers.spawn(follow(source(PLUGINS_TOPIC), modules.clone()));
        followers.spawn(follow(source(DEPLOYMENTS_TOPIC), deployments.clone()));
        followers.spawn(follow(source(TASKS_TOPIC), reports.clone()));

        let reporter = Reporter {
            placement: placement.clone(),
            client: client.clone(),
            context: context.clone(),
            board: board.clone(),
            reports: reports.clone(),
        };
        followers.spawn(reporter.run());
        followers.spawn(changelog_segments::limit(
            placement.clone(),
            client.clone(),
            context.clone(),
            deployments.clone(),
        ));
        let growing = changelog_replicas::grow(placement.clone(), client.clone(), context.clone(), deployments.clone());
        // Beside a worker, Kafka's operator decides about the replicas, and the schemas belong to that cluster's registry.
        if !placement.is_worker() {
            followers.spawn(growing);
            followers.spawn(follow(source(schemas::store::TOPIC), registry.clone()));
        }
        let plugins = Arc::new(Plugins {
            producer: Producer::new(client.clone(), context.clone(), ProducerOptions::default()),
            context,
            client,
            placement,
            host,
            changes: Arc::default(),
            detached: Arc::default(),
            table_replays: tokio::sync::Semaphore::new(crate::changes::TABLE_REPLAYS_MAX),
            parsing: Arc::default(),
            loading_scripts: Arc::default(),
            recent_lookup: Default::default(),
            modules,
            deployments,
            board,
            reports,
            registry,
            connections,
        });
        if plugins.placement.is_worker() {
            followers.spawn(store_new_topic_ids(plugins.clone()));
        }

        let supervisor = Supervisor::start(TaskParts::new(&plugins, Arc::new(stores)), launch);
        Runtime {
            plugins,
            followers,
            supervisor,
        }
    }

    #[must_use]
    pub fn plugins(&self) -> Arc<Plugins> {
        self.plugins.clone()
    }

    /// Lets every task finish its step. A task that takes too long is aborted and resumes from its last commit at the
    /// next startup.
    pub async fn stop(mut self) {
        self.followers.shutdown().await;
        self.supervisor.stop(STOP_WAIT_MAX).await;
    }

    #[cfg(test)]
    pub(crate) async fn kill(mut self) {
        self.supervisor.kill().await;
        self.followers.shutdown().await;
    }
}
