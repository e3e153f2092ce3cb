//! Broker startup and shutdown.

use std::sync::Arc;
use std::time::Duration;

use metadata::{Delta, Image};
use model::Uuid;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{MissedTickBehavior, interval};
use tracing::{info, warn};

use crate::assignments;
use crate::components::Components;
use crate::coordinators::{abort_forgotten_transactions, prune_share_state};
use crate::directory_watch;
use crate::file_watch;
use crate::housekeeping;
use crate::in_sync_changes;
use crate::lifecycle::{self, Registration, RegistrationError};
use crate::metadata_listener;
use crate::node::{Broker, BrokerParts};
use crate::partitions::LogDirectoriesError;
use crate::withdrawal::withdraw_unwritable;

/// How often logs that could not be opened are tried again.
const REOPEN_INTERVAL: Duration = Duration::from_secs(1);

/// One update from the metadata log. Updates arrive in order.
pub type MetadataUpdate = (Arc<Delta>, Arc<Image>);

/// The reason why a broker cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Registration(#[from] RegistrationError),
    #[error("{0}")]
    Fatal(String),
}

/// A broker that is part of its cluster.
pub struct RunningBroker {
    broker: Arc<Broker>,
    components: Arc<Components>,
    tasks: JoinSet<()>,
    heartbeats: AbortHandle,
    /// The reason for a fatal failure: the log directories failed, or the metadata stream ended.
    failed: watch::Receiver<Option<String>>,
}

/// Registers the broker and follows the metadata log. Returns when the broker sees itself unfenced. Its logs are then
/// open, and the first client sees a cluster with a live broker.
///
/// # Errors
/// If the controller rejects the broker, or the metadata stream ends during startup.
pub async fn start(
    parts: BrokerParts,
    registration: Registration,
    updates: mpsc::Receiver<MetadataUpdate>,
) -> Result<RunningBroker, StartError> {
    let broker = Broker::new(parts);
    let components = Components::new(broker.clone());
    let mut tasks = JoinSet::new();
    let (fail, mut failed) = watch::channel(None);
    tasks.spawn(follow(
        components.clone(),
        registration.incarnation_id,
        updates,
        fail.clone(),
    ));
    tasks.spawn(directory_watch::keep_watch(broker.clone(), fail.clone()));
    let epoch = lifecycle::register(&broker, &registration).await?;
    broker.set_epoch(epoch);
    tokio::select! {
        caught_up = lifecycle::catch_up(&broker) => caught_up?,
        why = why_failed(&mut failed) => return Err(StartError::Fatal(why)),
    }
    let heartbeats = tasks.spawn(lifecycle::send_heartbeats(broker.clone(), fail));
    tasks.spawn(in_sync_changes::watch_followers(components.clone()));
    tasks.spawn(in_sync_changes::send_proposals(broker.clone()));
    tasks.spawn(assignments::report_to_controller(
        broker.clone(),
        components.assignments.clone(),
    ));
    tasks.spawn(withdraw_unwritable(broker.clone(), components.assignments.clone()));
    tasks.spawn(crate::acl_lease::keep_lease(broker.clone()));
    tasks.spawn(abort_forgotten_transactions(components.coordinators.clone()));
    tasks.spawn(prune_share_state(components.coordinators.clone()));
    tasks.spawn(crate::queues::report_faults(broker.clone(), components.queues.clone()));
    housekeeping::spawn(&broker, components.future_segments.clone(), &mut tasks);
    components.cleaner.start();
    components.scrubber.start();
    components.repairer.start();
    let mut views = broker.views();
    tokio::select! {
        shown = views.wait_for(|view| view.shows(broker.id(), epoch)) => drop(shown),
        why = why_failed(&mut failed) => return Err(StartError::Fatal(why)),
    }
    components.mover.start();
    tasks.spawn(file_watch::keep_watch(broker.clone()));
    info!(broker_id = %broker.id(), broker_epoch = epoch, "broker is running");
    Ok(RunningBroker {
        broker,
        components,
        tasks,
        heartbeats,
        failed,
    })
}

/// Applies metadata updates in order. Between updates, retries the logs that failed to open.
async fn follow(
    components: Arc<Components>,
    incarnation: Uuid,
    mut updates: mpsc::Receiver<MetadataUpdate>,
    fail: watch::Sender<Option<String>>,
) {
    let mut reopen = interval(REOPEN_INTERVAL);
    reopen.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut attempt = 0;
    loop {
        let update = tokio::select! {
            update = updates.recv() => match update {
                Some(update) => Some(update),
                None => break,
            },
            _ = reopen.tick(), if components.broker.partitions().has_unopened() => None,
        };
        attempt += u32::from(update.is_none());
        let components = components.clone();
        let applied = tokio::task::spawn_blocking(move || match update {
            Some((delta, image)) => {
                if metadata_listener::apply(&components, incarnation, &delta, image) {
                    // Done between two updates, so that no log is created for a later image meanwhile.
                    housekeeping::set_strays_aside(&components.broker);
                }
            }
            None => metadata_listener::open_unopened(&components, attempt),
        });
        if let Err(error) = applied.await {
            warn!(%error, "cannot apply further metadata updates");
            break;
        }
    }
    let why = "cannot apply further metadata updates".to_owned();
    fail.send_if_modified(|known| known.is_none().then(|| *known = Some(why)).is_some());
}

/// Waits for a fatal failure and returns its reason.
async fn why_failed(failed: &mut watch::Receiver<Option<String>>) -> String {
    match failed.wait_for(Option::is_some).await {
        Ok(why) => why.clone().unwrap_or_default(),
        Err(_) => "the broker's tasks have ended".to_owned(),
    }
}

impl RunningBroker {
    #[must_use]
    pub fn broker(&self) -> &Arc<Broker> {
        &self.broker
    }

    #[must_use]
    pub fn components(&self) -> &Arc<Components> {
        &self.components
    }

    /// Waits for a fatal failure and returns its reason.
    pub async fn failed(&self) -> String {
        why_failed(&mut self.failed.clone()).await
    }

    /// Requests a controlled shutdown. Clients may still be served in the meantime.
    pub async fn leave(&self) {
        // A regular heartbeat would unfence the broker again.
        self.heartbeats.abort();
        lifecycle::leave(&self.broker).await;
    }

    /// Closes all logs cleanly and returns the broker epoch. Stop serving clients first.
    ///
    /// # Errors
    /// If a log cannot be closed cleanly. The directories must then not be marked as clean.
    pub async fn stop(mut self) -> Result<i64, LogDirectoriesError> {
        self.tasks.shutdown().await;
        let components = self.components.clone();
        let _ = tokio::task::spawn_blocking(move || components.stop()).await;
        let broker = self.broker.clone();
        let epoch = broker.epoch();
        let closed = tokio::task::spawn_blocking(move || {
            broker.directories().write_known_time(broker.clock().known());
            let partitions = broker.partitions().all();
            broker.directories().close(&partitions)
        });
        closed.await.map_err(|_| LogDirectoriesError::Closed)??;
        Ok(epoch)
    }
}
