//! One synchronous quorum node. Inputs change its log and state, and the changes take effect once they are synced.
//!
//! An operation is decided on the current image. Its records are then verified by decoding them, replayed and appended.
//! Records that fail to replay never reach the log, and a failed append is rolled back. Operations decided during a
//! sync are buffered and written as one batch afterwards.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use metadata::image::Endpoint;
use metadata::{
    Controller, ControllerOptions, Delta, Entropy, Image, OpContext, Outcome, Refusal, Replay, SealedRecord,
};
use model::{ControllerEpoch, DirectoryId, ErrorCode, Monotonic, Offset, Timestamp, Uuid};
use protocol::internal_records::control::ControlRecord;
use protocol::internal_records::metadata::{MetadataRecord, NoOpRecord};
use protocol::messages::controller_registration_request::{self, ControllerRegistrationRequest};
use protocol::{Request, Response};
use raft::{
    ControlRecordError, Effect, KRaftVersion, NotLeader, QuorumRecords, Raft, ReplicaKey, SnapshotId, VoterSetSource,
};
use storage::{Disk, SyncDone, SyncHandle};

use crate::metadata_log::{Loaded, MetadataLog, MetadataLogError, MetadataLogOptions, SnapshotJob, WrittenSnapshot};
use crate::snapshot_file::SnapshotError;

mod unwritten;

use unwritten::Unwritten;

/// The interval of retention checks for snapshots and the log.
const CLEAN_INTERVAL: Duration = Duration::from_secs(60);

/// The configuration of a quorum node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    pub controller: ControllerOptions,
    /// The id of the metadata directory.
    pub directory_id: DirectoryId,
    /// A new random id for each process.
    pub incarnation_id: Uuid,
    /// The controller's advertised endpoints.
    pub endpoints: Vec<Endpoint>,
    pub log: MetadataLogOptions,
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub snapshot_after_bytes: u64,
    /// `metadata.log.max.snapshot.interval.ms`
    pub snapshot_after: Duration,
    /// `metadata.max.idle.interval.ms`
    pub no_op_interval: Duration,
}

impl NodeOptions {
    /// Creates options with Kafka's defaults.
    #[must_use]
    pub fn new(controller: ControllerOptions, directory_id: DirectoryId, incarnation_id: Uuid) -> Self {
        NodeOptions {
            controller,
            directory_id,
            incarnation_id,
            endpoints: Vec::new(),
            log: MetadataLogOptions::default(),
            snapshot_after_bytes: 20 << 20,
            snapshot_after: Duration::from_secs(3600),
            no_op_interval: Duration::from_millis(500),
        }
    }
}

/// A fatal error of a quorum node.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Log(#[from] MetadataLogError),
    #[error(transparent)]
    Raft(#[from] raft::StartError),
    #[error("this node generated an invalid control record")]
    Control(#[from] ControlRecordError),
    #[error("cannot write a snapshot")]
    Snapshot(#[from] SnapshotError),
    #[error("the metadata log has no metadata.version that this node supports")]
    NoMetadataVersion,
    #[error("the controller task ended unexpectedly")]
    Panicked,
}

/// A reading of the wall clock and the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) wall: Timestamp,
    pub(crate) monotonic: Monotonic,
}

/// A decided operation. Its response may be sent once all offsets below `after` are committed.
#[derive(Debug)]
pub(crate) struct Called {
    pub(crate) response: Response,
    pub(crate) after: Offset,
}

/// Whether this node is the active controller or is waiting to become it.
enum Role {
    Waiting(Replay),
    Active(Controller),
}

pub(crate) struct Node<D: Disk> {
    options: NodeOptions,
    log: MetadataLog<D>,
    raft: Raft,
    quorum: QuorumRecords,
    bootstrap: Vec<MetadataRecord>,
    role: Role,
    /// Images that are appended and not yet committed, the oldest first. Bounded by what one sync covers.
    uncommitted: VecDeque<(Offset, Delta, Arc<Image>)>,
    /// The images committed since the last [`Node::take_committed`].
    committed: VecDeque<(Delta, Arc<Image>)>,
    unwritten: Unwritten,
    refused_after: Option<Offset>,
    high_watermark: Offset,
    latest: Arc<Image>,
    last_no_op: Monotonic,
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
    /// Opens and replays the log and starts an election. The node leads once its first [`Node::begin_sync`] has
    /// completed.
    pub(crate) fn open(disk: D, log_directory: &Path, options: NodeOptions, now: Moment) -> Result<Self, NodeError> {
        let (log, loaded) = MetadataLog::open(disk, log_directory, options.log, now.wall)?;
        let Loaded {
            replay,
            quorum,
            quorum_state,
            bootstrap,
        } = loaded;
        let mut effects = Vec::new();
        let (voters, source) = match quorum.voters.clone() {
            Some((voters, Some(offset))) => (voters, VoterSetSource::Log(offset)),
            Some((voters, None)) => (voters, source_of_snapshot(&log)),
            None => (raft::VoterSet::default(), VoterSetSource::Bootstrap),
        };
        let start = raft::Start {
            node: ReplicaKey {
                id: options.controller.node_id,
                directory: options.directory_id,
            },
            quorum_state,
            kraft_version: quorum.kraft_version.unwrap_or(KRaftVersion::Static),
            voters,
            voters_source: source,
            log_end: log.log_end_offset(),
            last_epoch: log.last_epoch(),
        };
        let raft = Raft::start(start, &mut effects)?;
        let log_size_bytes = log.log_size_bytes();
        let mut node = Node {
            latest: Arc::new(replay.image().clone()),
            role: Role::Waiting(replay),
            options,
            log,
            raft,
            quorum,
            bootstrap,
            uncommitted: VecDeque::new(),
            committed: VecDeque::new(),
            unwritten: Unwritten::default(),
            refused_after: None,
            high_watermark: Offset::ZERO,
            last_no_op: now.monotonic,
            last_clean: now.monotonic,
            snapshots: SnapshotState {
                running: false,
                requested: false,
                since: now.monotonic,
                log_size_bytes,
            },
        };
        node.options.controller.kraft_version = node.raft.kraft_version().level();
        node.execute(effects, now)?;
        Ok(node)
    }

    /// Executes effects in order, including those that they trigger.
    fn execute(&mut self, effects: Vec<Effect>, now: Moment) -> Result<(), NodeError> {
        let mut queue = VecDeque::from(effects);
        while let Some(effect) = queue.pop_front() {
            let mut more = Vec::new();
            match effect {
                Effect::SaveQuorumState(state) => {
                    let voters: Vec<ReplicaKey> = self.raft.voters().iter().map(|voter| voter.key).collect();
                    self.log.save_quorum_state(&state, self.raft.kraft_version(), &voters)?;
                    self.raft.on_quorum_state_saved(state.epoch, &mut more);
                }
                Effect::AppendControl { epoch, records } => self.append_control(epoch, &records, now, &mut more)?,
                // The driver polls `begin_sync` instead.
                Effect::Sync => {}
                Effect::AdvanceHighWatermark(offset) => self.advance(offset),
                Effect::Lead { epoch } => {
                    tracing::info!(epoch = epoch.get(), "became leader of the controller quorum");
                    self.activate(now)?;
                }
                Effect::Resign { epoch } => {
                    tracing::info!(epoch = epoch.get(), "resigned as leader of the controller quorum")
                }
            }
            queue.extend(more);
        }
        Ok(())
    }

    fn append_control(
        &mut self,
        epoch: ControllerEpoch,
        records: &[ControlRecord],
        now: Moment,
        effects: &mut Vec<Effect>,
    ) -> Result<(), NodeError> {
        let first = self.log.log_end_offset();
        let end = self.log.append_control(epoch, records, now.wall)?;
        let mut offset = first;
        for record in records {
            self.quorum.see(Some(offset), record)?;
            offset = offset.plus(1);
        }
        match &mut self.role {
            Role::Waiting(replay) => replay.batch_ended(end, epoch, now.wall),
            Role::Active(controller) => controller.control_batch(end, epoch, now.wall),
        }
        self.raft.on_appended(end, effects);
        Ok(())
    }

    fn advance(&mut self, offset: Offset) {
        self.high_watermark = offset;
        while let Some((end, ..)) = self.uncommitted.front()
            && *end <= offset
            && let Some((_, delta, image)) = self.uncommitted.pop_front()
        {
            self.latest = image.clone();
            self.committed.push_back((delta, image));
        }
    }

    /// Activates the controller after the first batch of this node's epoch is committed.
    fn activate(&mut self, now: Moment) -> Result<(), NodeError> {
        let Role::Waiting(replay) = &mut self.role else {
            return Ok(());
        };
        let options = self.options.controller.clone();
        let controller = Controller::new(options, std::mem::take(replay), now.monotonic);
        let founding = controller.activate(&self.bootstrap);
        self.role = Role::Active(controller);
        self.last_no_op = now.monotonic;
        self.append(founding.records, now)?
            .map_err(|_| NodeError::NoMetadataVersion)?;
        let registration = self.registration();
        let controller = self.active().map_err(|_| NodeError::NoMetadataVersion)?;
        if controller.image().features.metadata_version().is_none() {
            return Err(NodeError::NoMetadataVersion);
        }
        // Older metadata versions do not support controller registration.
        if let Ok(outcome) = controller.register_controller(&registration) {
            self.append(outcome.records, now)?
                .map_err(|_| NodeError::NoMetadataVersion)?;
        }
        Ok(())
    }

    fn registration(&self) -> ControllerRegistrationRequest {
        let listener = |endpoint: &Endpoint| controller_registration_request::Listener {
            name: endpoint.name.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
            ..Default::default()
        };
        let features = metadata::image::FeaturesImage::SUPPORTED.iter();
        ControllerRegistrationRequest {
            controller_id: self.options.controller.node_id.get(),
            incarnation_id: self.options.incarnation_id,
            listeners: self.options.endpoints.iter().map(listener).collect(),
            features: features
                .map(|(name, least, greatest)| controller_registration_request::Feature {
                    name: (*name).into(),
                    min_supported_version: *least,
                    max_supported_version: *greatest,
                    ..Default::default()
                })
                .collect(),
            ..ControllerRegistrationRequest::default()
        }
    }

    fn active(&mut self) -> Result<&mut Controller, NotLeader> {
        match &mut self.role {
            Role::Active(controller) => Ok(controller),
            Role::Waiting(_) => Err(NotLeader),
        }
    }

    /// Returns the log end offset including the records not yet written.
    fn decided_end(&self) -> Offset {
        let unwritten = i64::try_from(self.unwritten.record_count()).expect("fewer than 2^63 records wait");
        self.log.log_end_offset().plus(unwritten)
    }

    /// Appends the records of one operation, immediately or after the pending sync. An inner error means that none of
    /// them will be appended.
    fn append(&mut self, records: Vec<MetadataRecord>, now: Moment) -> Result<Result<(), Refusal>, NodeError> {
        if records.is_empty() {
            return Ok(Ok(()));
        }
        let not_leading = Refusal {
            code: ErrorCode::NotController,
            message: None,
        };
        let end = self.decided_end();
        let (Ok(epoch), Role::Active(controller)) = (self.raft.append_epoch(), &mut self.role) else {
            return Ok(Err(not_leading));
        };
        let before = controller.checkpoint();
        let sealed = match replay_sealed(controller, records, end, epoch, now) {
            Ok(sealed) => sealed,
            Err(refusal) => {
                controller.restore(before);
                return Ok(Err(refusal));
            }
        };
        let end = controller.image().end_offset;
        if let Some((delta, image)) = controller.take_delta() {
            self.uncommitted.push_back((end, delta, Arc::new(image)));
        }
        let must_wait = !self.unwritten.is_empty() || !self.log.is_synced();
        self.unwritten.push(sealed, now.wall, before);
        if must_wait {
            return Ok(Ok(()));
        }
        self.write(now)
    }

    /// Writes the next batch. If the write fails, that batch and all later operations are rolled back.
    fn write(&mut self, now: Moment) -> Result<Result<(), Refusal>, NodeError> {
        let Some(batch) = self.unwritten.pop() else {
            return Ok(Ok(()));
        };
        let Ok(epoch) = self.raft.append_epoch() else {
            return Ok(Ok(()));
        };
        let end = match self.log.append_data(epoch, &batch.records, batch.at) {
            Ok(end) => end,
            Err(error) => {
                tracing::error!(
                    error = &error as &dyn std::error::Error,
                    "cannot append to the metadata log"
                );
                self.take_back(batch.before);
                return Ok(Err(disk_refused()));
            }
        };
        let mut effects = Vec::new();
        self.raft.on_appended(end, &mut effects);
        self.execute(effects, now)?;
        Ok(Ok(()))
    }

    fn take_back(&mut self, before: Replay) {
        let end = self.log.log_end_offset();
        self.unwritten.clear();
        self.uncommitted.retain(|(offset, ..)| *offset <= end);
        self.refused_after = Some(end);
        if let Role::Active(controller) = &mut self.role {
            controller.restore(before);
        }
    }

    /// Returns, once, the log end offset at the last failed write. Operations that wait for a later offset must fail.
    pub(crate) fn take_refused_after(&mut self) -> Option<Offset> {
        self.refused_after.take()
    }

    /// Handles one request. The inner error is the reason for a rejection.
    pub(crate) fn call(
        &mut self,
        request: &Request,
        version: i16,
        now: Moment,
        entropy: &mut dyn Entropy,
    ) -> Result<Result<Called, Refusal>, NodeError> {
        if let Request::DescribeQuorum(request) = request {
            let description = self.raft.describe();
            let response = crate::handlers::describe_quorum::answer(request, description, now.wall);
            return Ok(Ok(Called {
                response: response.into(),
                after: Offset::ZERO,
            }));
        }
        if grows(request) && !self.log.accepts_new_data() {
            return Ok(Err(disk_refused()));
        }
        let decided = match self.active() {
            Ok(controller) => decide(controller, request, version, now, entropy),
            Err(NotLeader) => Err(Refusal {
                code: ErrorCode::NotController,
                message: None,
            }),
        };
        let outcome = match decided {
            Ok(outcome) => outcome,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let appended = self.append(outcome.records, now)?;
        // Even without records, the response may depend on uncommitted ones.
        let after = self.decided_end();
        Ok(appended.map(|()| Called {
            response: outcome.response,
            after,
        }))
    }

    /// Runs periodic work: appends no-op records, fences brokers with expired sessions and applies retention.
    pub(crate) fn tick(&mut self, now: Moment) -> Result<(), NodeError> {
        if self.active().is_err() {
            return Ok(());
        }
        while let Ok(controller) = self.active()
            && let Some(outcome) = controller.fence_stale_broker(now.monotonic)
        {
            tracing::warn!(
                broker_id = outcome.response.get(),
                "fencing a broker whose session has expired"
            );
            if self.append(outcome.records, now)?.is_err() {
                break;
            }
        }
        if now.monotonic.since(self.last_no_op) >= self.options.no_op_interval {
            self.last_no_op = now.monotonic;
            // A failure means a full disk and is already logged. The next no-op tries again.
            let _refused = self.append(vec![NoOpRecord::default().into()], now)?;
        }
        if now.monotonic.since(self.last_clean) >= CLEAN_INTERVAL {
            self.last_clean = now.monotonic;
            self.log.clean(self.high_watermark, now.wall)?;
        }
        Ok(())
    }

    /// Returns the next sync to run, if one is needed.
    pub(crate) fn begin_sync(&mut self) -> Option<SyncHandle<D>> {
        self.log.begin_sync()
    }

    pub(crate) fn synced(&mut self, done: SyncDone, now: Moment) -> Result<(), NodeError> {
        let synced = self.log.synced(done)?;
        let mut effects = Vec::new();
        self.raft.on_synced(synced, &mut effects);
        self.execute(effects, now)?;
        if self.log.is_synced() {
            // Waiting operations learn of a failure through `take_refused_after`.
            let _refused = self.write(now)?;
        }
        Ok(())
    }

    /// Syncs on this thread until everything is committed.
    pub(crate) fn settle(&mut self, now: Moment) -> Result<(), NodeError> {
        while let Some(handle) = self.begin_sync() {
            self.synced(handle.run(), now)?;
        }
        Ok(())
    }

    pub(crate) fn kraft_version(&self) -> i16 {
        self.raft.kraft_version().level()
    }

    pub(crate) fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Returns the images committed since the last call, oldest first.
    pub(crate) fn take_committed(&mut self) -> VecDeque<(Delta, Arc<Image>)> {
        std::mem::take(&mut self.committed)
    }

    /// Requests a snapshot of the committed state.
    pub(crate) fn request_snapshot(&mut self) {
        self.snapshots.requested = true;
    }

    /// Returns a snapshot job if a snapshot is due.
    pub(crate) fn begin_snapshot(&mut self, now: Moment) -> Option<SnapshotJob<D>> {
        let state = &self.snapshots;
        let grown = self.log.log_size_bytes().saturating_sub(state.log_size_bytes);
        let is_due = state.requested
            || grown >= self.options.snapshot_after_bytes
            || now.monotonic.since(state.since) >= self.options.snapshot_after;
        let newest = self.log.newest_snapshot().map_or(Offset::ZERO, |id| id.end_offset);
        if !is_due || state.running || self.latest.end_offset <= newest || self.latest.end_offset > self.high_watermark
        {
            return None;
        }
        self.snapshots = SnapshotState {
            running: true,
            requested: false,
            since: now.monotonic,
            log_size_bytes: self.log.log_size_bytes(),
        };
        Some(
            self.log
                .snapshot_job(Image::clone(&self.latest), self.quorum.clone(), now.wall),
        )
    }

    /// Applies the result of a snapshot job. A failed snapshot is retried when the next one is due.
    pub(crate) fn snapshot_done(
        &mut self,
        done: Result<WrittenSnapshot, SnapshotError>,
        now: Moment,
    ) -> Option<SnapshotId> {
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

    /// Syncs all appended records and stops cleanly.
    pub(crate) fn stop(mut self, now: Moment) -> Result<(), NodeError> {
        self.settle(now)?;
        let mut effects = Vec::new();
        self.raft.on_shutdown(&mut effects);
        self.execute(effects, now)?;
        self.log.close()?;
        Ok(())
    }
}

/// The error for operations whose records could not be written.
pub(crate) fn disk_refused() -> Refusal {
    Refusal {
        code: ErrorCode::KafkaStorageError,
        message: Some("the controller cannot write to its disk".to_owned()),
    }
}

/// Seals and replays the records of a batch that will begin at `log_end`.
fn replay_sealed(
    controller: &mut Controller,
    records: Vec<MetadataRecord>,
    log_end: Offset,
    epoch: ControllerEpoch,
    now: Moment,
) -> Result<Vec<SealedRecord>, Refusal> {
    let sealed = controller.seal(records).map_err(|error| impossible(&error))?;
    let count = i64::try_from(sealed.len()).expect("a batch has fewer than 2^63 records");
    let replayed = controller.replay(&sealed, log_end.plus(count), epoch, now.wall, now.monotonic);
    replayed.map_err(|error| impossible(&error))?;
    Ok(sealed)
}

fn impossible(error: &(dyn std::error::Error + 'static)) -> Refusal {
    tracing::error!(error, "a controller operation generated invalid records");
    Refusal {
        code: ErrorCode::UnknownServerError,
        message: Some("the controller generated an invalid record".to_owned()),
    }
}

/// Voters from the bootstrap checkpoint must still be appended to the log. Voters from a later snapshot already were.
fn source_of_snapshot<D: Disk>(log: &MetadataLog<D>) -> VoterSetSource {
    match log.newest_snapshot() {
        Some(id) => VoterSetSource::Log(id.end_offset),
        None => VoterSetSource::Bootstrap,
    }
}

/// Whether a request needs more disk space. On a full disk, the remaining space is kept for operations that free space.
fn grows(request: &Request) -> bool {
    matches!(request, Request::CreateTopics(_) | Request::CreatePartitions(_))
}

fn decide(
    controller: &mut Controller,
    request: &Request,
    version: i16,
    now: Moment,
    entropy: &mut dyn Entropy,
) -> Result<Outcome<Response>, Refusal> {
    let mut context = OpContext {
        now: now.monotonic,
        entropy,
    };
    let context = &mut context;
    match request {
        Request::BrokerRegistration(request) => controller.register_broker(request, context).map(general),
        Request::BrokerHeartbeat(request) => controller.broker_heartbeat(request, context).map(general),
        Request::ControllerRegistration(request) => controller.register_controller(request).map(general),
        Request::CreateTopics(request) => controller.create_topics(request, context).map(general),
        Request::DeleteTopics(request) => controller.delete_topics(request, version).map(general),
        Request::CreatePartitions(request) => controller.create_partitions(request, context).map(general),
        Request::IncrementalAlterConfigs(request) => controller.incremental_alter_configs(request).map(general),
        Request::AlterPartitionReassignments(request) => Ok(general(controller.alter_partition_reassignments(request))),
        Request::ListPartitionReassignments(request) => Ok(general(controller.list_partition_reassignments(request))),
        Request::AllocateProducerIds(request) => controller.allocate_producer_ids(request).map(general),
        Request::AlterPartition(request) => controller.alter_partition(request, version).map(general),
        Request::AssignReplicasToDirs(request) => controller.assign_replicas_to_directories(request).map(general),
        _ => Err(Refusal {
            code: ErrorCode::UnsupportedVersion,
            message: None,
        }),
    }
}

fn general<R: Into<Response>>(outcome: Outcome<R>) -> Outcome<Response> {
    Outcome {
        records: outcome.records,
        response: outcome.response.into(),
    }
}

#[cfg(test)]
pub(crate) mod tests;
