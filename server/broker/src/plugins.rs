//! The plugin runtime of this node: the cluster's modules and deployments, and the tasks that run them.
//!
//! ```text
//! __millstream_plugins ──► follower ──► modules: files, loaded while in use ──────────────┐
//! __millstream_deployments ──► follower ──► deployments ──► stream_tasks: supervisor ──► one task per partition
//! tasks ──► reporter ──► __millstream_tasks ──► follower ──► reports: the status of tasks on other brokers
//! ```
//! All state comes from these topics, and nothing else changes it. Until the topics exist, the only cost is a few idle
//! futures.

mod changelog_replicas;
mod check;
mod deployments;
mod follower;
mod incoming;
mod modules;
mod reporter;
mod reports;
mod running;
mod trials;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use client::{CallContext, Client};
use plugin::deployment::{DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};
use plugin::report::TASKS_TOPIC;
use plugin::{Host, RunningPlugins};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::node::Broker;
use crate::stream_tasks::{Stores, StoresSettings};
use crate::stream_tasks::{Supervisor, TaskBoard, TaskParts};
use crate::workers::Workers;

pub(crate) use check::options as task_options;
pub(crate) use deployments::{Deployments, Processor};
pub(crate) use modules::Modules;
pub(crate) use running::instance_settings;

use follower::{Source, follow};
use reporter::Reporter;
use reports::Reports;
use running::NodePlugins;

/// How long tasks may take to finish their step when the node stops.
const STOP_WAIT_MAX: Duration = Duration::from_secs(5);
/// The subdirectory of the data directory for uploaded modules.
const MODULES_FOLDER: &str = "modules";
/// The subdirectory of the data directory for the local stores of tasks.
const STORES_FOLDER: &str = "stores";

/// The dependencies of the plugin runtime.
pub struct PluginsParts {
    /// An in-process client. Requests for this node go directly to its dispatcher.
    pub client: Client,
    pub host: Arc<dyn Host>,
    /// The node's data directory, which contains the modules and local stores.
    pub data_directory: PathBuf,
}

/// The plugin runtime of a running node.
pub struct Plugins {
    running: Arc<NodePlugins>,
    followers: JoinSet<()>,
    supervisor: Supervisor,
}

impl Plugins {
    /// Starts following the module and deployment topics.
    #[must_use]
    pub fn start(broker: &Arc<Broker>, parts: PluginsParts) -> Self {
        let PluginsParts {
            client,
            host,
            data_directory,
        } = parts;
        let context = CallContext::anonymous();
        let board = Arc::new(TaskBoard::new(broker.id()));
        let modules = Arc::new(Modules::new(data_directory.join(MODULES_FOLDER), host));
        let reports = Arc::new(Reports::default());
        let deployments = Arc::new(Deployments::new(broker.clone(), board.clone(), reports.clone()));
        let stores = Stores::new(data_directory.join(STORES_FOLDER), StoresSettings::default());
        let reached = [PLUGINS_TOPIC, DEPLOYMENTS_TOPIC].map(|topic| (topic, Arc::new(AtomicBool::new(false))));
        let (progress, progressed) = watch::channel(());
        let source = |(topic, reached)| Source {
            broker: broker.clone(),
            client: client.clone(),
            context: context.clone(),
            topic,
            reached,
            progress: progress.clone(),
        };
        let [of_modules, of_deployments] = reached.clone().map(source);
        let mut followers = JoinSet::new();
        followers.spawn(follow(of_modules, modules.clone()));
        followers.spawn(follow(of_deployments, deployments.clone()));
        followers.spawn(follow(source((TASKS_TOPIC, Arc::default())), reports.clone()));
        let reporter = Reporter {
            broker: broker.clone(),
            client: client.clone(),
            context: context.clone(),
            board: board.clone(),
            reports: reports.clone(),
        };
        followers.spawn(reporter.run());
        let growing = changelog_replicas::grow(broker.clone(), client.clone(), context.clone(), deployments.clone());
        followers.spawn(growing);
        let supervisor = Supervisor::start(TaskParts::new(
            broker.clone(),
            client,
            context,
            modules.clone(),
            deployments.clone(),
            board.clone(),
            Arc::new(stores),
        ));
        let running = Arc::new(NodePlugins {
            broker: broker.clone(),
            reached,
            progressed,
            modules,
            deployments,
            board,
            reports,
        });
        let plugins = Arc::downgrade(&running);
        broker
            .faults()
            .watch(move || plugins.upgrade().map(|it| it.faults()).unwrap_or_default());
        Plugins {
            running,
            followers,
            supervisor,
        }
    }

    /// Gives the produce path access to the validators of topics.
    pub fn enforce_validators(&self, workers: &Workers) {
        let (deployments, modules) = (self.running.deployments.clone(), self.running.modules.clone());
        workers.topic_validators.attach(deployments, modules);
    }

    /// Returns the interface that the HTTP API uses to query plugins.
    #[must_use]
    pub fn running(&self) -> Arc<dyn RunningPlugins> {
        self.running.clone()
    }

    /// Lets every task finish its step. A task that takes too long is aborted and resumes from its last commit at the
    /// next startup.
    pub async fn stop(mut self) {
        self.followers.shutdown().await;
        self.supervisor.stop(STOP_WAIT_MAX).await;
    }
}
