//! Backups. `archive` decides, and these tasks give it the logs, the bucket and the other brokers.
//!
//! Every broker holds and uploads the partitions that it leads. The unfenced broker with the lowest id also coordinates: it takes the
//! points, sweeps the archive and answers the operator. Two brokers may briefly both do that, which can only fail an attempt.
//!
//! Uploads, sweeps, verifications and restores use the disk and hash large objects, so they have their own threads.

mod coordinator;
mod holding;
mod host;
mod peers;
mod report;
mod requests;
mod restoring;
mod upkeep;
mod uploads;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use archive::{Owner, OwnerError};
use bucket::Bucket;
use bytes::Bytes;
use client::{Boxed, Client};
use deployment::TopicPlugins;
use metadata::Image;
use model::{TopicName, Uuid};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinSet;

use crate::components::Components;
use crate::node::Broker;
use crate::peers::Peers;
use coordinator::Coordinator;
use holding::Holding;
use host::NodeHost;
use restoring::Restores;
use uploads::Uploads;

pub use report::BackupFigures;
pub(crate) use requests::handle;
pub(crate) use restoring::restore_faults;

const THREADS: usize = 2;

/// Gives a restored topic its plugins.
type BindPlugins = Box<dyn Fn(TopicName, TopicPlugins) -> Boxed<'static, Result<(), String>> + Send + Sync>;

/// What backups need from the rest of the node.
pub struct BackupParts {
    pub bucket: Bucket,
    pub client: Client,
    /// The mark of the controller quorum and, after a recovery, the one that it replaces.
    pub founding: Box<dyn Fn() -> Option<(Uuid, Option<Uuid>)> + Send + Sync>,
    pub encode_snapshot: fn(&Image) -> Result<Bytes, String>,
    pub decode_snapshot: fn(&Bytes) -> Result<Image, String>,
    pub bind_plugins: BindPlugins,
}

/// The running backups of a broker. They stop when this is dropped.
pub struct Backups {
    archiver: Arc<Archiver>,
    _tasks: JoinSet<()>,
    threads: Option<Runtime>,
}

pub(crate) struct Archiver {
    broker: Arc<Broker>,
    host: NodeHost,
    client: Client,
    peers: Peers,
    founding: Box<dyn Fn() -> Option<(Uuid, Option<Uuid>)> + Send + Sync>,
    encode_snapshot: fn(&Image) -> Result<Bytes, String>,
    decode_snapshot: fn(&Bytes) -> Result<Image, String>,
    bind_plugins: BindPlugins,
    threads: Handle,
    holding: Holding,
    uploads: Uploads,
    restores: Restores,
    coordinator: Coordinator,
}

#[derive(Debug, thiserror::Error)]
enum ClaimError {
    #[error("backups need controllers of Millstream 0.4.0 or later")]
    NoFounding,
    #[error(transparent)]
    Owner(#[from] OwnerError),
}

impl Backups {
    /// Call it inside the runtime, once for a broker.
    ///
    /// # Errors
    /// If the system starts no further threads.
    pub fn start(components: &Components, parts: BackupParts) -> io::Result<Self> {
        let broker = components.broker.clone();
        let threads = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .thread_name("archiver")
            .enable_all()
            .build()?;

        let archiver = Arc::new(Archiver {
            host: NodeHost::new(broker.clone(), parts.bucket),
            peers: Peers::new(broker.clone(), "backup"),
            client: parts.client,
            founding: parts.founding,
            encode_snapshot: parts.encode_snapshot,
            decode_snapshot: parts.decode_snapshot,
            bind_plugins: parts.bind_plugins,
            threads: threads.handle().clone(),
            restores: Restores::default(),
            holding: Holding::default(),
            uploads: Uploads::default(),
            coordinator: Coordinator::default(),
            broker,
        });
        components.archiver.get_or_init(|| Arc::downgrade(&archiver));

        let mut tasks = JoinSet::new();
        tasks.spawn(archiver.clone().coordinate());
        tasks.spawn(archiver.clone().report_faults());
        tasks.spawn_on(archiver.clone().keep_up(), threads.handle());
        tasks.spawn_on(archiver.clone().keep_swept(), threads.handle());
        tasks.spawn_on(archiver.clone().keep_filling(), threads.handle());
        tasks.spawn(archiver.clone().keep_finishing());
        Ok(Backups {
            archiver,
            _tasks: tasks,
            threads: Some(threads),
        })
    }

    /// Returns a function that samples the metrics.
    pub fn figures(&self) -> impl Fn() -> Option<BackupFigures> + Send + Sync + use<> {
        let archiver = Arc::downgrade(&self.archiver);
        move || Some(archiver.upgrade()?.figures())
    }
}

impl Drop for Backups {
    fn drop(&mut self) {
        // A request to a bucket that hangs must not delay the shutdown.
        if let Some(threads) = self.threads.take() {
            threads.shutdown_background();
        }
    }
}

impl Archiver {
    /// Checks that the archive is this cluster's, before anything is written to it.
    async fn claim(&self) -> Result<(), ClaimError> {
        let (founding, replaced) = (self.founding)().ok_or(ClaimError::NoFounding)?;
        let owner = Owner {
            cluster_id: self.broker.cluster_id().to_owned(),
            founding,
        };
        Ok(archive::claim(&self.host, &owner, replaced).await?)
    }

    fn is_enabled(&self) -> bool {
        self.broker.settings().backup.is_enabled
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
