//! Runs processors beside an Apache Kafka cluster.
//!
//! ```text
//! cluster: Kafka's metadata ──────────────┐
//!                                         ├──► placement ──► the same runtime as in a broker
//! group: assignment, heartbeats ──────────┘
//! ```
//! The group only decides who should run a task. Kafka's transactions decide whose writes count: see `tasks::on_worker` and
//! `changes::transactional`. A wrong belief about the membership therefore costs time, and never a result.
//!
//! `cluster` polls Kafka's metadata and keeps the internal topics. `group` joins a consumer group, whose leader shares out the
//! tasks with `deployment::assignment`. `placement` turns both into a `Layout`. A task's owner therefore comes from
//! `Layout::tasks`, never from the leader of its input. Kafka ignores conditional appends, so transactions fence
//! (docs/decisions/0035) each commit and each change.
//!
//! `client` builds only the current form of each request, and `network::peer::older_forms` fits it to an older broker. If a
//! cluster refuses one of the worker's topics, `topic_limits` finds the settings that it accepts.

mod cluster;
mod exposure;
mod group;
mod placement;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client::admin::ClusterState;
use client::{Client, Options};
use deployment::assignment::{RELEASE_MARK, WorkerIdentity};
use deployment::placement::Placement;
use model::{BrokerId, Fault, FaultCode};
use plugin::Host;
use security::Accounts;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::connections::Connections;
use crate::layout_watch::await_layout;
use crate::plugins::Plugins;
use crate::runtime::{Runtime, RuntimeParts};
use group::Group;
use placement::GroupPlacement;

/// How long a stopping worker waits to release the deployment lock, and then to leave its group. Both expire anyway.
const LEAVE_WAIT_MAX: Duration = Duration::from_secs(2);

/// What a worker needs to join its group.
pub struct WorkerParts {
    pub bootstrap: Vec<String>,
    pub connector: client::Connector,
    /// Judges the callers of the HTTP API, and the owners of processors.
    pub authorizer: security::Authorizer,
    pub id: BrokerId,
    /// See [`WorkerIdentity::process`].
    pub process: String,
    /// The addresses of the HTTP listeners.
    pub listeners: Vec<SocketAddr>,
}

impl WorkerParts {
    fn new_client(&self) -> Client {
        let options = Options {
            connector: self.connector.clone(),
            authorizer: self.authorizer.clone(),
            ..Options::default()
        };
        Client::remote(&self.bootstrap, options)
    }
}

/// Why a worker cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WorkerError {
    #[error(
        "broker {0} runs Millstream, whose brokers run processors themselves: use its HTTP API, and run workers only beside \
         a cluster of Apache Kafka brokers"
    )]
    MillstreamBroker(BrokerId),
    #[error("another running worker has the id {0}, as with a copied data directory")]
    DuplicateId(BrokerId),
}

/// A member of the group of workers.
pub struct Worker {
    client: Client,
    placement: Arc<GroupPlacement>,
    plugins: Arc<OnceLock<Arc<Plugins>>>,
    stop: watch::Sender<()>,
    running: JoinHandle<()>,
}

impl Worker {
    /// Connects and joins in the background, for as long as that takes.
    #[must_use]
    pub fn start(parts: WorkerParts) -> Self {
        let client = parts.new_client();
        let placement = Arc::new(GroupPlacement::new(parts.id));
        let known = placement.clone();
        client.follow(move |name| known.layout().topic(name.as_str()).map(|it| (it.id, it.partitions)));
        let (plugins, stop) = (Arc::<OnceLock<_>>::default(), watch::Sender::new(()));
        let running = run(
            parts,
            client.clone(),
            placement.clone(),
            plugins.clone(),
            stop.subscribe(),
        );
        Worker {
            running: tokio::spawn(running),
            client,
            placement,
            plugins,
            stop,
        }
    }

    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Why the worker runs no tasks.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        self.placement.layout().fault()
    }

    /// Returns when the worker is a member, and the internal topics exist.
    pub async fn admitted(&self) {
        await_layout(&*self.placement, |it| it.fault().is_none().then_some(())).await;
    }

    /// Returns when the worker has given up its membership for good.
    pub async fn failed(&self) -> WorkerError {
        loop {
            let change = self.placement.next_change();
            if let Some(failure) = self.placement.state().failure {
                return failure;
            }
            change.await;
        }
    }

    /// Call it once, after [`Worker::admitted`]. Until then, the worker's id may be that of another.
    #[must_use]
    pub fn start_runtime(
        &self,
        host: Arc<dyn Host>,
        data_directory: PathBuf,
        remote_registry: Option<registry::Remote>,
        connections: Arc<Connections>,
    ) -> Runtime {
        let runtime = Runtime::start(RuntimeParts {
            client: self.client.clone(),
            placement: self.placement.clone(),
            // No commit gets there, because each ends a transaction.
            host,
            data_directory,
            metadata_directory: None,
            remote_registry,
            connections,
        });
        self.plugins.get_or_init(|| runtime.plugins());
        runtime
    }

    /// Stop the runtime first. The other workers then take over at once, from its last commits.
    pub async fn leave(self) {
        if let Some(plugins) = self.plugins.get() {
            drop(timeout(LEAVE_WAIT_MAX, plugins.changes.lock()).await);
        }
        self.stop.send_replace(());
        // The task only ends with an error if it has panicked, which is logged.
        let _ = self.running.await;
    }
}

async fn run(
    parts: WorkerParts,
    client: Client,
    placement: Arc<GroupPlacement>,
    plugins: Arc<OnceLock<Arc<Plugins>>>,
    mut stop: watch::Receiver<()>,
) {
    // Kafka answers the requests of a connection in order, and a heartbeat must not wait behind a slow one.
    let own_client = parts.new_client();
    let group = Group::new(own_client, placement.clone(), plugins);
    let mut member_id = String::new();
    let working = async {
        let host = match cluster::connect(&client, &placement).await {
            Ok(host) => host,
            Err(failure) => return failure,
        };
        let identity = WorkerIdentity {
            id: parts.id.get(),
            process: parts.process + RELEASE_MARK,
            host,
            listeners: parts.listeners,
        };
        tokio::select! {
            failure = group.take_part(&identity, &mut member_id) => failure,
            failure = cluster::watch_brokers(&client) => failure,
            never = cluster::follow_topics(&client, &placement) => match never {},
            never = placement.announce_lapses() => match never {},
        }
    };
    tokio::select! {
        failure = working => placement.fail(failure),
        _ = stop.changed() => {}
    }
    let _ = timeout(LEAVE_WAIT_MAX, group.leave(&member_id)).await;
}

impl Plugins {
    /// The id of this node, if it is a worker.
    pub fn worker_id(&self) -> Option<BrokerId> {
        self.placement.is_worker().then(|| self.placement.node())
    }

    /// The workers that share the tasks, sorted by id. Empty on a broker.
    pub fn workers(&self) -> Vec<BrokerId> {
        if !self.placement.is_worker() {
            return Vec::new();
        }
        self.placement.layout().nodes().iter().map(|it| it.id).collect()
    }

    /// The addresses of a worker's HTTP API. They come from the group, never from a request.
    pub fn worker_addresses(&self, worker: BrokerId) -> Vec<SocketAddr> {
        self.placement.layout().http_addresses(worker)
    }

    /// Why this worker runs no tasks. `None` on a broker.
    pub fn worker_fault(&self) -> Option<String> {
        self.placement.layout().fault()
    }

    /// Returns when this worker has lost its group. On a broker, it never does.
    pub async fn disconnected(&self) -> Fault {
        disconnection(&await_layout(&*self.placement, |it| it.fault()).await)
    }

    /// On a worker, adds the faults that a Millstream broker would have reported itself.
    pub fn add_worker_faults(&self, state: &mut ClusterState, accounts: &Accounts) {
        if self.placement.is_worker() {
            state.is_apache_kafka = true;
            state.reported_faults.extend(self.faults());
            state.reported_faults.extend(exposure::fault(&self.client, accounts));
            state
                .reported_faults
                .extend(self.worker_fault().as_deref().map(disconnection));
        }
    }
}

fn disconnection(fault: &str) -> Fault {
    let remedy = "Check that Kafka runs, and that the worker reaches the addresses which its brokers advertise.";

    Fault::of_cluster(FaultCode::WorkerDisconnected, format!("The {fault}."), remedy)
}
