//! What all tasks of a node share.

use std::sync::Arc;
use std::time::Duration;

use client::{CallContext, Client, Producer, ProducerOptions};
use deployment::placement::Placement;
use deployment::{Deployment, ProcessorName};
use memory::{Budget, SubjectLimit, Turns};
use model::causes::describe;
use tokio::sync::Semaphore;

use super::board::TaskBoard;
use super::halt::Halt;
use super::local_store::Stores;
use super::pace::Pace;
use super::tables::Tables;
use crate::coders::Coders;
use crate::connections::Connections;
use crate::deployments::Deployments;
use crate::modules::Modules;
use crate::plugins::Plugins;

/// The maximum wait for results to be acknowledged before the step is repeated.
const DELIVERY_WAIT_MAX: Duration = Duration::from_secs(15);
/// The maximum unacknowledged bytes of a producer. All tasks without transactions share one.
const DELIVERY_BYTES_MAX: usize = 16 << 20;
/// A task holds about 4 MiB in its turn, so all turns take an eighth of the budget.
const BUDGET_BYTES_PER_TURN: usize = 32 << 20;
/// One processor gets three of four turns at most.
const TURNS_MIN: usize = 4;
const TURNS_MAX: usize = 1 << 16;
/// A step of a slow plugin can take seconds.
const STALLED_AFTER: Duration = Duration::from_secs(5);
/// For each connection. Between these, a core compresses one file while another is on its way.
const UPLOADS_MIN: usize = 4;
const UPLOADS_MAX: usize = 16;

pub(super) fn producer_options() -> ProducerOptions {
    ProducerOptions {
        delivery_wait_max: DELIVERY_WAIT_MAX,
        buffer_bytes_max: DELIVERY_BYTES_MAX,
        ..ProducerOptions::default()
    }
}

/// The dependencies shared by all tasks.
pub(crate) struct TaskParts {
    pub(super) placement: Arc<dyn Placement>,
    pub(super) client: Client,
    pub(super) context: CallContext,
    pub(super) producer: Producer,
    pub(super) host: Arc<dyn plugin::Host>,
    pub(super) modules: Arc<Modules>,
    pub(super) deployments: Arc<Deployments>,
    pub(super) board: Arc<TaskBoard>,
    pub(super) stores: Arc<Stores>,
    pub(super) registry: Arc<registry::Registry>,
    /// Apart from those of the gateway, so that no request waits behind a backlog.
    pub(super) coders: Arc<Coders>,
    pub(super) tables: Tables,
    pub(super) turns: Arc<Turns>,
    pub(super) pace: Pace,
    /// One permit per core. Limits how many tasks compute at a time.
    pub(super) cores: Arc<Semaphore>,
    pub(super) connections: Arc<Connections>,
    /// Limits the files in memory by connection, so a store that hangs holds up no other.
    pub(super) uploads: SubjectLimit,
}

impl TaskParts {
    pub(crate) fn new(plugins: &Arc<Plugins>, stores: Arc<Stores>) -> Self {
        let client = plugins.client.clone();
        let context = CallContext::node();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        TaskParts {
            producer: Producer::new(client.clone(), context.clone(), producer_options()),
            turns: Arc::new(turns_of_node()),
            pace: Pace::default(),
            placement: plugins.placement.clone(),
            client,
            context,
            host: plugins.host.clone(),
            modules: plugins.modules.clone(),
            deployments: plugins.deployments.clone(),
            board: plugins.board.clone(),
            stores,
            registry: plugins.registry.clone(),
            coders: Arc::new(Coders::new(plugins.clone())),
            tables: Tables::default(),
            cores: Arc::new(Semaphore::new(cores)),
            connections: plugins.connections.clone(),
            uploads: SubjectLimit::new((2 * cores).clamp(UPLOADS_MIN, UPLOADS_MAX)),
        }
    }

    pub(super) fn check_rights(
        &self,
        owner: &CallContext,
        name: &ProcessorName,
        deployment: &Deployment,
    ) -> Result<(), Halt> {
        let leased = self.client.authorizer().check_lease(owner, client::clock::monotonic);
        leased.map_err(|error| Halt::Again(error.to_string()))?;

        let allowed = crate::owner::check_rights(&self.client, owner, name, deployment);
        allowed.map_err(|error| Halt::Again(describe(&error)))
    }

    /// Runs CPU-bound or blocking work on the blocking pool, at most one job per core. A panic stops only its task.
    pub(super) async fn on_pool<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Halt> {
        let permit = self.cores.clone().acquire_owned().await;
        let worked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        worked.await.map_err(Halt::from)
    }
}

/// See [`turns`](super::turns).
fn turns_of_node() -> Turns {
    let count = Budget::of_process().limit_bytes() / BUDGET_BYTES_PER_TURN;
    Turns::new(count.clamp(TURNS_MIN, TURNS_MAX), STALLED_AFTER)
}
