//! Samples the cluster in the background, and keeps the [`Stats`] in memory and in a file.
//!
//! One task takes all samples, so their cost does not grow with the number of requests. In a small cluster a request waits
//! for a new sample. In a large one it gets the last sample at once and brings the next one forward.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::admin::{ClusterState, GroupSample};
use client::{CallContext, Client};
use deployment::running::ProcessorStatus;
use model::{GroupId, Monotonic, Offset, TopicPartition};
use tokio::sync::{Notify, RwLock, RwLockReadGuard, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::history_file::HistoryFile;
use crate::stats::Stats;
use crate::{lookups, marker_search};

/// The most partitions, groups and committed offsets of a small cluster.
const SMALL_SIZE_MAX: usize = 2000;
/// Keeps the monitor out of the node's start.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(50);
const IDLE_PAUSE_MIN: Duration = Duration::from_secs(15);
const IDLE_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The pause as a multiple of a sample's duration, without and with requests.
const IDLE_PAUSE_FACTOR: u32 = 50;
const WATCHED_PAUSE_FACTOR: u32 = 10;
const SAMPLE_WAIT_MAX: Duration = Duration::from_secs(30);

/// Returns the status of all processors and sinks, or `None` while the node does not know them yet.
pub type ProcessorSource = Box<dyn Fn() -> Option<Vec<ProcessorStatus>> + Send + Sync>;

/// Adds to a sample what only this node knows.
type Completion = Box<dyn Fn(&mut ClusterState) + Send + Sync>;

/// Why there is no current sample. All requests that wait for it get the same error.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] Arc<client::Error>),
    #[error("cannot sample the cluster: {0}")]
    Unavailable(String),
}

pub struct Monitor {
    client: Client,
    processors: ProcessorSource,
    complete: Completion,
    history_file: Option<PathBuf>,
    started: Instant,
    stats: Arc<RwLock<Stats>>,
    /// Counts the requests that wait for a new sample.
    tickets: watch::Sender<u64>,
    /// Notified by requests that do not wait.
    watched: Notify,
    outcome: watch::Sender<Outcome>,
    all_read_full_cursors: AtomicBool,
}

/// The result of the last attempt to sample.
struct Outcome {
    /// It began after this ticket was drawn.
    ticket: u64,
    /// The number of partitions, groups and committed offsets.
    size: Result<usize, Error>,
}

impl Monitor {
    pub fn new(client: Client, processors: ProcessorSource, history_file: Option<PathBuf>) -> Self {
        Monitor {
            client,
            processors,
            complete: Box::new(|_| {}),
            history_file,
            started: Instant::now(),
            stats: Arc::default(),
            tickets: watch::Sender::new(0),
            watched: Notify::new(),
            outcome: watch::Sender::new(Outcome { ticket: 0, size: Ok(0) }),
            all_read_full_cursors: AtomicBool::new(false),
        }
    }

    /// Lets `complete` add to each sample what only this node knows.
    #[must_use]
    pub fn completing(self, complete: impl Fn(&mut ClusterState) + Send + Sync + 'static) -> Self {
        let complete = Box::new(complete);
        Monitor { complete, ..self }
    }

    /// Whether every node is known to accept leader epochs and the topic's mark in a cursor. During an upgrade, a load balancer may send the next
    /// request to one that does not.
    pub fn all_read_full_cursors(&self) -> bool {
        self.all_read_full_cursors.load(Ordering::Relaxed)
    }

    /// Only a node that knows all to be upgraded writes such a cursor. One that has just started need not wait for a sample then.
    pub fn note_full_cursor(&self) {
        self.all_read_full_cursors.store(true, Ordering::Relaxed);
    }

    /// The statistics. With `fresh`, they show every change made before the call.
    pub async fn stats(&self, fresh: bool) -> Result<RwLockReadGuard<'_, Stats>, Error> {
        let is_large = matches!(self.outcome.borrow().size, Ok(size) if size > SMALL_SIZE_MAX);
        if is_large && !fresh {
            self.watched.notify_one();
        } else {
            self.tickets.send_modify(|count| *count += 1);
            let (ticket, mut outcomes) = (*self.tickets.borrow(), self.outcome.subscribe());
            match timeout(SAMPLE_WAIT_MAX, outcomes.wait_for(|it| it.ticket >= ticket)).await {
                Ok(Ok(outcome)) => outcome.size.clone()?,
                _ => return Err(unavailable("the cluster did not answer in time")),
            };
        }
        Ok(self.stats.read().await)
    }

    /// The statistics of the last sample, however old. Asks for no new one. For threads that may block.
    pub fn blocking_stats(&self) -> RwLockReadGuard<'_, Stats> {
        self.stats.blocking_read()
    }

    /// Moves a group's committed offsets past the deleted ones that an earlier sample found to be markers or aborted records.
    pub async fn skip_deleted_markers(&self, group: &GroupId, committed: &mut BTreeMap<TopicPartition, Offset>) {
        if let Some(group) = self.stats.read().await.groups.by_name.get(group.as_str()) {
            for (partition, offset) in committed {
                *offset = group.after_deleted_markers(partition, *offset);
            }
        }
    }

    /// Like [`Monitor::stats`], and looks up the lag in time of this group before that of others.
    pub async fn stats_of_group(&self, name: &str, fresh: bool) -> Result<RwLockReadGuard<'_, Stats>, Error> {
        drop(self.stats(fresh).await?);
        lookups::date_positions(&self.client, &self.stats, Some(name)).await;
        Ok(self.stats.read().await)
    }

    /// Samples until `stop` resolves, then saves the history.
    pub async fn run(&self, stop: impl Future<Output = ()>) {
        let mut file = HistoryFile::new(self.history_file.clone(), self.stats.clone(), self.client.local_id());
        tokio::select! {
            () = stop => {}
            () = self.keep_sampling(&mut file) => {}
        }
        self.outcome.send_replace(Outcome {
            ticket: u64::MAX,
            size: Err(unavailable("the node is stopping")),
        });
        file.close().await;
    }

    async fn keep_sampling(&self, file: &mut HistoryFile) {
        let mut tickets = self.tickets.subscribe();
        let _ = timeout(FIRST_PAUSE, tickets.wait_for(|count| *count > 0)).await;
        file.load().await;
        let (mut is_watched, mut groups) = (false, BTreeMap::new());
        loop {
            let (start, ticket) = (Instant::now(), *tickets.borrow_and_update());
            is_watched |= ticket > self.outcome.borrow().ticket;
            let size = self.sample(&mut groups, is_watched).await;
            if size.is_ok() {
                // These read logs, which an unwatched node should leave alone.
                if is_watched {
                    tokio::join!(
                        lookups::date_topics(&self.client, &self.stats),
                        lookups::date_positions(&self.client, &self.stats, None)
                    );
                }
                file.changed().await;
            }
            self.outcome.send_replace(Outcome { ticket, size });
            let took = start.elapsed();
            sleep(PAUSE_MIN).await;
            let watched = async {
                sleep((took * WATCHED_PAUSE_FACTOR).min(IDLE_PAUSE_MIN)).await;
                self.watched.notified().await;
            };
            is_watched = tokio::select! {
                _ = tickets.changed() => true,
                () = watched => true,
                () = sleep((took * IDLE_PAUSE_FACTOR).clamp(IDLE_PAUSE_MIN, IDLE_PAUSE_MAX)) => false,
            };
        }
    }

    /// Replaces `groups` with those of the new sample.
    async fn sample(&self, groups: &mut BTreeMap<GroupId, GroupSample>, is_watched: bool) -> Result<usize, Error> {
        let mut sample = self
            .client
            .sample_cluster(&CallContext::node(), groups)
            .await
            .map_err(Arc::new)?;
        (self.complete)(&mut sample.state);
        if !sample.reports.is_empty() {
            self.all_read_full_cursors
                .store(!sample.has_older_release, Ordering::Relaxed);
        }
        let size =
            sample.state.partitions.len() + sample.groups.values().map(|it| 1 + it.committed.len()).sum::<usize>();
        let processors = (self.processors)();
        let now = client::clock::now().millis();
        let (stats, clock) = (self.stats.clone(), Monotonic::from_start(self.started.elapsed()));

        marker_search::run(&self.client, &self.stats, &sample, is_watched).await;
        let observed = spawn_blocking(move || {
            stats
                .blocking_write()
                .observe(&sample, processors.as_deref(), now, clock);
            sample.groups
        });
        *groups = observed.await.map_err(|error| unavailable(&error.to_string()))?;
        Ok(size)
    }
}

fn unavailable(reason: &str) -> Error {
    Error::Unavailable(reason.to_owned())
}
