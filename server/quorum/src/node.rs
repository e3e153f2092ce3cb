//! One synchronous quorum node: the Raft core, the metadata log and, on the leader, the active controller.
//!
//! The caller feeds it requests, responses, ticks and completed syncs. After each input it takes the [`Output`]s and
//! starts the sync and the snapshot that are due. Every error is fatal: the node must be dropped with its outputs.

mod active;
mod effects;
mod full_disk;
mod output;
mod unwritten;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use metadata::image::BrokerEpoch;
use metadata::{Entropy, Image, Replay};
use model::{BrokerId, Monotonic, Offset};
use protocol::internal_records::metadata::MetadataRecord;
use protocol::{Request, Response};
use raft::{Identity, Log, LogEnd, QuorumState, Raft, RequestId, SendError, SnapshotId};
use storage::{Disk, SyncDone, SyncHandle};

use crate::metadata_log::{MetadataLog, SnapshotJob, WrittenSnapshot};
use crate::moment::Moment;
use crate::operations::{self, disk_refused, not_controller};
use crate::options::NodeOptions;
use crate::snapshot_file::SnapshotError;
use crate::{describe_quorum, identity_file};
use active::Active;
pub use active::Call;
pub use output::{NodeError, Output};

/// The interval of the active controller's periodic work, and of attempts to write `quorum-state` to a full disk.
const ACTIVE_TICK: Duration = Duration::from_millis(100);
/// The interval of the periodic work of other nodes.
const STANDBY_TICK: Duration = Duration::from_secs(1);

enum Role {
    /// Replays the committed records.
    Standby(Box<Replay>),
    Active(Box<Active>),
}

/// A voter or an observer of the controller quorum.
pub struct Node<D: Disk> {
    options: NodeOptions,
    log: MetadataLog<D>,
    raft: Raft,
    /// The core's state, while the disk is too full to save it.
    unsaved: Option<QuorumState>,
    /// The end of the log when a write last failed for lack of space.
    full_at: Option<LogEnd>,
    /// Whether the disk was too full to save the core's identity.
    is_identity_unsaved: bool,
    bootstrap: Vec<MetadataRecord>,
    role: Role,
    /// The state from which the active controller started.
    before_activation: Replay,
    high_watermark: Offset,
    /// The latest committed image.
    latest: Arc<Image>,
    /// The registrations whose process is known to have ended.
    dead_brokers: BTreeMap<BrokerId, BrokerEpoch>,
    /// The voters that a recovery has removed, until the controller first becomes active after it.
    lost_voters: Vec<BrokerId>,
    outputs: Vec<Output>,
    last_tick: Monotonic,
    last_clean: Monotonic,
    snapshots: SnapshotState,
}

/// When the next snapshot is due.
struct SnapshotState {
    running: bool,
    requested: bool,
    since: Monotonic,
    log_size_bytes: u64,
}

impl<D: Disk> Node<D> {
    /// Opens the metadata log in a formatted directory. The only voter of a quorum leads after one sync.
    ///
    /// # Errors
    /// If the log cannot be read or written, or the node has no way to find its quorum.
    pub fn open(disk: D, log_directory: &Path, options: NodeOptions, now: Moment) -> Result<Self, NodeError> {
        // With the same directory id and no log, a voter would vote as if it had never acknowledged a record.
        if !options.endpoints.is_empty() {
            MetadataLog::check_exists(&disk, log_directory)?;
        }
        let (raft, mut identity) = (options.raft(), identity_file::read(&disk, log_directory)?);
        let (log, loaded) = MetadataLog::open(disk, log_directory, options.log, raft.listed_voters.clone(), now.wall)?;
        if identity.has_met_fork && log.end().offset == Offset::ZERO {
            return Err(NodeError::OtherHistory);
        }
        // A node is marked once it has records. If they are gone, it is no longer the replica that acknowledged them.
        if identity.mark.is_some()
            && log.end().offset == Offset::ZERO
            && log.voters().is_empty()
            && !options.endpoints.is_empty()
        {
            identity.directory = Some(options.incarnation_id);
            log.save_identity(&identity)?;
        }
        let seed = u128::from_be_bytes(*options.incarnation_id.as_bytes()) as u64;
        let mut node = Node {
            raft: Raft::start(raft, loaded.quorum_state, identity, seed, &log, now.monotonic)?,
            high_watermark: loaded.replay.image().end_offset,
            role: Role::Standby(Box::new(loaded.replay)),
            before_activation: Replay::default(),
            unsaved: None,
            full_at: None,
            is_identity_unsaved: false,
            bootstrap: loaded.bootstrap,
            latest: Arc::default(),
            dead_brokers: BTreeMap::new(),
            lost_voters: lost_voters(identity, &log),
            outputs: Vec::new(),
            last_tick: now.monotonic,
            last_clean: now.monotonic,
            snapshots: SnapshotState {
                running: false,
                requested: false,
                since: now.monotonic,
                log_size_bytes: log.log_size_bytes(),
            },
            options,
            log,
        };
        node.proceed(now)?;
        Ok(node)
    }

    /// Handles a request. It gets exactly one [`Output::Respond`], now or later.
    pub fn on_request(&mut self, call: Call, now: Moment, entropy: &mut dyn Entropy) -> Result<(), NodeError> {
        let api_key = call.request.api_key();
        if raft::APIS.iter().any(|(key, _)| *key == api_key) {
            self.step(now, |raft, step| {
                raft.on_request(call.id, &call.request, call.version, step)
            })?;
            return self.proceed(now);
        }
        let response = match (&call.request, operations::find(api_key), &mut self.role) {
            (Request::DescribeQuorum(request), ..) => {
                let description = self.raft.describe(&self.log, now.monotonic);
                Some(call.respond(Some(
                    describe_quorum::answer(request, call.version, description, now).into(),
                )))
            }
            (_, None, _) => Some(call.respond(None)),
            (_, _, Role::Standby(_)) => Some(call.refuse(&not_controller())),
            // On a full disk, the remaining space is kept for operations that free space.
            (Request::CreateTopics(_) | Request::CreatePartitions(_), ..) if !self.log.accepts_new_data() => {
                Some(call.refuse(&disk_refused()))
            }
            (_, Some(_), Role::Active(active)) => active.decide(call, self.log.voters(), now, entropy),
        };
        self.outputs.extend(response);
        self.proceed(now)
    }

    /// Handles the outcome of an [`Output::Send`].
    pub fn on_response(
        &mut self,
        id: RequestId,
        outcome: Result<Response, SendError>,
        now: Moment,
    ) -> Result<(), NodeError> {
        self.step(now, |raft, step| raft.on_response(id, outcome, step))?;
        self.proceed(now)
    }

    /// The process behind a broker registration has ended. A standby remembers this in case it becomes active.
    pub fn on_broker_dead(&mut self, id: BrokerId, epoch: BrokerEpoch, now: Moment) -> Result<(), NodeError> {
        self.dead_brokers.insert(id, epoch);
        if let Role::Active(active) = &mut self.role {
            active.controller.end_session(id, epoch);
            active.fence_stale_brokers(now);
        }
        self.proceed(now)
    }

    /// A broker accepts connections again.
    pub fn on_broker_reachable(&mut self, id: BrokerId) {
        self.dead_brokers.remove(&id);
    }

    /// The time of the next [`Node::tick`]. Any input may change it.
    #[must_use]
    pub fn wake_at(&self) -> Monotonic {
        let is_busy = self.is_active() || self.unsaved.is_some();
        let periodic = self.last_tick.plus(if is_busy { ACTIVE_TICK } else { STANDBY_TICK });
        self.raft.wake_at().map_or(periodic, |at| at.min(periodic))
    }

    /// Acts on timeouts and runs periodic work.
    pub fn tick(&mut self, now: Moment, entropy: &mut dyn Entropy) -> Result<(), NodeError> {
        self.last_tick = now.monotonic;
        if let Some(state) = self.unsaved.clone() {
            self.save(state)?;
        }
        if self.is_identity_unsaved {
            self.save_identity(self.raft.identity())?;
        }
        self.save_committed_offset(now)?;
        // After a pause of the process, the leader must resign before it takes the silence for expired sessions.
        self.proceed(now)?;
        if let Role::Active(active) = &mut self.role {
            active.tick(self.options.no_op_interval, now, entropy);
        }
        if now.monotonic.since(self.last_clean) >= self.options.clean_interval {
            self.last_clean = now.monotonic;
            let committed = self.high_watermark.min(self.log.synced_offset());
            match self.log.clean(committed, now.wall) {
                Err(error) if self.can_wait_out(&error) => {}
                cleaned => cleaned?,
            }
        }
        self.proceed(now)
    }

    /// Returns the outputs since the last call, oldest first.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Returns the next sync to run, if one is needed and none is running.
    pub fn begin_sync(&mut self) -> Option<SyncHandle<D>> {
        self.log.begin_sync()
    }

    pub fn synced(&mut self, done: SyncDone, now: Moment) -> Result<(), NodeError> {
        self.log.synced(done)?;
        self.proceed(now)
    }

    /// Syncs on this thread until everything that is decided is on this node's disk.
    pub fn settle(&mut self, now: Moment) -> Result<(), NodeError> {
        while let Some(handle) = self.begin_sync() {
            self.synced(handle.run(), now)?;
        }
        Ok(())
    }

    #[must_use]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    #[must_use]
    pub fn log(&self) -> &dyn Log {
        &self.log
    }

    /// The controller, with the changes that are not committed yet. `None` unless this node is the active one.
    #[must_use]
    pub fn controller(&self) -> Option<&metadata::Controller> {
        match &self.role {
            Role::Active(active) => Some(&active.controller),
            _ => None,
        }
    }

    /// Whether this node is the active controller.
    #[must_use]
    pub fn is_active(&self) -> bool {
        matches!(self.role, Role::Active(_))
    }

    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// The latest committed image. It is empty until the node has heard from a leader.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        &self.latest
    }

    /// Requests a snapshot of the committed state.
    pub fn request_snapshot(&mut self) {
        self.snapshots.requested = true;
    }

    /// Returns a snapshot job if a snapshot is due.
    pub fn begin_snapshot(&mut self, now: Moment) -> Option<SnapshotJob<D>> {
        let state = &self.snapshots;
        let grown = self.log.log_size_bytes().saturating_sub(state.log_size_bytes);
        let is_due = state.requested
            || grown >= self.options.snapshot_after_bytes
            || now.monotonic.since(state.since) >= self.options.snapshot_after;
        let newest = self.log.newest_snapshot().map_or(Offset::ZERO, |id| id.end_offset);
        if !is_due
            || state.running
            || self.latest.end_offset <= newest
            || self.latest.features.metadata_version().is_none()
        {
            return None;
        }
        self.snapshots = SnapshotState {
            running: true,
            requested: false,
            since: now.monotonic,
            log_size_bytes: self.log.log_size_bytes(),
        };
        Some(self.log.snapshot_job(Image::clone(&self.latest), now.wall))
    }

    /// Applies the result of a snapshot job. A failed snapshot is retried when the next one is due.
    pub fn snapshot_done(&mut self, done: Result<WrittenSnapshot, SnapshotError>, now: Moment) -> Option<SnapshotId> {
        self.snapshots.running = false;
        match done {
            Ok(written) => {
                let id = written.id;
                tracing::info!(%id, "wrote a snapshot of the metadata");
                self.log.snapshot_written(written, now.wall);
                Some(id)
            }
            Err(error) => {
                tracing::error!(
                    error = &error as &dyn std::error::Error,
                    "cannot write a metadata snapshot"
                );
                None
            }
        }
    }

    /// Gives up the lead for good. Keep the node running while [`Raft::is_handing_over`].
    pub fn begin_shutdown(&mut self, now: Moment) -> Result<(), NodeError> {
        self.step(now, Raft::on_shutdown)?;
        self.proceed(now)
    }

    /// Syncs all appended records and closes the log. No sync may be running.
    pub fn stop(mut self, now: Moment) -> Result<(), NodeError> {
        self.settle(now)?;
        Ok(self.log.close()?)
    }
}

/// The voters that a recovery has removed, if the log ends with that recovery.
fn lost_voters(identity: Identity, log: &dyn Log) -> Vec<BrokerId> {
    let recovery = identity.mark.and_then(|mark| mark.recovery);
    let recovery = recovery.filter(|recovery| recovery.epoch == log.end().epoch);
    let before = recovery.and_then(|recovery| log.history().voters_at(recovery.kept.offset));
    let ids = before
        .into_iter()
        .flat_map(|voters| voters.iter().map(|voter| voter.key.id));
    ids.filter(|id| log.voters().get(*id).is_none()).collect()
}

#[cfg(test)]
pub(crate) mod tests;
