//! The `__cluster_metadata-0` directory: the metadata log, its snapshots and `quorum-state`.
//!
//! ```text
//!  records covered by the snapshot   │ log
//!  ────────────────────────────────▶ │ ────────────────────────▶ end
//!                snapshot end offset ┘ the log starts at or before this offset
//! ```
//!
//! At startup, the state is the newest snapshot plus the log after it. The recovery point has its own checkpoint file
//! in this directory, because the log directory's checkpoint belongs to the broker.

mod batches;
mod committed_offset;
mod error;
mod pending_write;
mod snapshots;
mod truncation;
mod view;

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use metadata::controller::bootstrap_records;
use metadata::{Replay, SealedRecord};
use model::record_batch::{Batch, BatchBuilder, BatchError, BatchOptions, Batches};
use model::{ControllerEpoch, Offset, PartitionIndex, Timestamp, TopicName, TopicPartition, Uuid};
use protocol::internal_records::control::ControlRecord;
use protocol::internal_records::metadata::MetadataRecord;
pub use raft::METADATA_TOPIC;
use raft::{Identity, Log, QuorumState, QuorumStateError, ReplicaKey, SnapshotId, VoterHistory, VoterSet};
use storage::disk::{Disk, is_full, read_file_if_there, replace_file};
use storage::{
    AppendAs, DamagedRange, LogOptions, Offsets, Origin, PartitionLog, RECOVERY_POINT_CHECKPOINT, Read, ReadError,
    ReadRequest, Start, SyncDone, SyncHandle, Wait, read_checkpoint, write_checkpoint,
};

use crate::identity_file;
use crate::snapshot_file::{self, append_control, leader_epoch};
pub(crate) use batches::{BATCH_BYTES_MAX, note_voters, replay_batch, replay_snapshot};
use committed_offset::CommittedOffset;
pub use error::MetadataLogError;
pub use snapshots::{SnapshotJob, WrittenSnapshot};

pub(crate) const QUORUM_STATE: &str = "quorum-state";
pub(crate) const QUORUM_STATE_BYTES_MAX: usize = 64 << 10;
const PARTITION_METADATA: &str = "partition.metadata";
/// The read size during replay.
const REPLAY_BYTES: usize = 4 << 20;

/// The segment and retention settings of the metadata log.
#[derive(Clone, Copy, Debug)]
pub struct MetadataLogOptions {
    /// `metadata.log.segment.bytes`
    pub segment_size_bytes: u32,
    /// `metadata.log.segment.ms`
    pub segment_ms: i64,
    /// `metadata.max.retention.bytes`
    pub retention_bytes: u64,
    /// `metadata.max.retention.ms`
    pub retention_ms: i64,
}

impl Default for MetadataLogOptions {
    fn default() -> Self {
        const WEEK_MS: i64 = 7 * 24 * 3_600_000;
        MetadataLogOptions {
            segment_size_bytes: 1 << 30,
            segment_ms: WEEK_MS,
            retention_bytes: 100 << 20,
            retention_ms: WEEK_MS,
        }
    }
}

/// The state loaded when the log was opened.
pub(crate) struct Loaded {
    /// The newest snapshot. The log after it is replayed once it is known to be committed.
    pub(crate) replay: Replay,
    pub(crate) quorum_state: QuorumState,
    /// The records with which the first active controller of a cluster begins.
    pub(crate) bootstrap: Vec<MetadataRecord>,
}

/// A retained snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Snapshot {
    id: SnapshotId,
    size_bytes: u64,
    /// The time the snapshot was written, or the startup time if it already existed then.
    since: Timestamp,
}

/// The open metadata log with its snapshots.
pub(crate) struct MetadataLog<D: Disk> {
    disk: D,
    directory: PathBuf,
    options: MetadataLogOptions,
    log: PartitionLog<D>,
    snapshots: Vec<Snapshot>,
    /// The leader's snapshot of which a part has been written.
    receiving: Option<SnapshotId>,
    /// Whether the file `pending-write` may exist.
    has_pending_write: bool,
    history: VoterHistory,
    committed: CommittedOffset,
    /// `controller.quorum.voters`
    listed_voters: VoterSet,
}

/// Returns the path of the metadata log within a log directory.
pub(crate) fn metadata_directory(log_directory: &Path) -> PathBuf {
    log_directory.join(format!("{METADATA_TOPIC}-0"))
}

fn metadata_partition() -> TopicPartition {
    TopicPartition {
        topic: TopicName::new(METADATA_TOPIC).expect("the topic name is valid"),
        partition: PartitionIndex::new(0),
    }
}

impl<D: Disk> MetadataLog<D> {
    /// Fails if the directory is missing, which [`MetadataLog::open`] would create.
    pub(crate) fn check_exists(disk: &D, log_directory: &Path) -> Result<(), MetadataLogError> {
        let directory = metadata_directory(log_directory);
        match disk.list(&directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(MetadataLogError::Removed(directory)),
            _ => Ok(()),
        }
    }

    /// Opens the metadata log and reads its newest snapshot and its voters.
    pub(crate) fn open(
        disk: D,
        log_directory: &Path,
        options: MetadataLogOptions,
        listed_voters: VoterSet,
        now: Timestamp,
    ) -> Result<(Self, Loaded), MetadataLogError> {
        let directory = metadata_directory(log_directory);
        let io = MetadataLogError::io;
        disk.create_directory(&directory)
            .map_err(io("cannot create the metadata log directory"))?;
        write_partition_metadata(&disk, &directory).map_err(io("cannot write partition.metadata"))?;
        let ids = snapshot_file::list(&disk, &directory).map_err(io("cannot list the metadata snapshots"))?;
        if ids.is_empty() {
            // The directory may be new, and a vote can be saved in it before the log is first synced.
            disk.sync_directory(log_directory)
                .map_err(io("cannot create the metadata log directory"))?;
        }
        let recovery_point = recovery_point(&disk, &directory)?;
        let start = Start {
            clean: false,
            recovery_point,
            // No checkpoint has it. The leader epochs decide, and this value counts only if they are lost.
            log_start_offset: ids.last().map_or(Offset::ZERO, |id| id.end_offset.min(recovery_point)),
            had_segment_list: false,
        };
        let (log, recovery) = PartitionLog::open(disk.clone(), &directory, log_options(options), start, now)?;
        if recovery.bytes_cut > 0 {
            tracing::warn!(
                bytes = recovery.bytes_cut,
                "truncated an incomplete write at the end of the metadata log"
            );
        }
        let newest = ids.last().copied();
        let mut this = MetadataLog {
            snapshots: ids
                .iter()
                .map(|id| Snapshot {
                    id: *id,
                    size_bytes: 0,
                    since: now,
                })
                .collect(),
            disk,
            directory,
            options,
            log,
            receiving: None,
            has_pending_write: false,
            history: VoterHistory::default(),
            committed: CommittedOffset::default(),
            listed_voters,
        };
        this.repair(newest, recovery.damage, now)?;
        this.load_committed_offset();
        let loaded = this.load(newest)?;
        // The last process may have been killed before its removal of `pending-write` was durable.
        if this.voters().len() > 1 {
            this.disk
                .sync_directory(&this.directory)
                .map_err(io("cannot sync the recovered metadata log"))?;
        }
        if this.log.synced_offset() < this.log.log_end_offset() {
            this.log
                .sync_now()
                .map_err(io("cannot sync the recovered metadata log"))?;
        }
        this.end_pending_write()?;
        Ok((this, loaded))
    }

    /// Makes the recovered log continue the newest snapshot. Fails if records after that snapshot are corrupt.
    fn repair(
        &mut self,
        newest: Option<SnapshotId>,
        damage: Vec<DamagedRange>,
        now: Timestamp,
    ) -> Result<(), MetadataLogError> {
        let damage = self.recover_pending_write(damage, now)?;
        let snapshot_end = newest.map_or(Offset::ZERO, |id| id.end_offset);
        if let Some(damage) = damage.iter().find(|damage| damage.to > snapshot_end) {
            return Err(MetadataLogError::Damaged {
                from: damage.from,
                to: damage.to,
            });
        }
        // A crash may have lost the end of the log, or come before the leader's snapshot had replaced the log.
        let is_ahead = |id: &SnapshotId| {
            self.log.log_end_offset() < id.end_offset
                || self
                    .log
                    .latest_epoch()
                    .is_some_and(|epoch| epoch < leader_epoch(id.epoch))
        };
        if let Some(id) = newest.filter(is_ahead) {
            self.restart_at(id.end_offset, now)?;
        }
        if !damage.is_empty() {
            // The snapshot covers the damage. Other nodes must be sent the snapshot instead of these records.
            self.advance_start(snapshot_end)?;
        }
        Ok(())
    }

    /// Whether the disk has space for new user data.
    pub(crate) fn accepts_new_data(&self) -> bool {
        self.disk.accepts_new_data()
    }

    /// Whether a disk error has left the log in an unknown state.
    pub(crate) fn is_offline(&self) -> bool {
        self.log.is_offline()
    }

    fn load(&mut self, newest: Option<SnapshotId>) -> Result<Loaded, MetadataLogError> {
        let (mut replay, mut history, mut bootstrap) =
            (Replay::default(), VoterHistory::default(), bootstrap_records());
        if let Some(id) = newest {
            let contents = snapshot_file::read(&self.disk, &self.directory, id)?;
            replay = replay_snapshot(id, &contents)?;
            history = VoterHistory::new(contents.quorum);
            if id == SnapshotId::BOOTSTRAP {
                bootstrap = contents.records;
            }
        }
        let (log_start, snapshot_end) = (self.log.log_start_offset(), replay.image().end_offset);
        if snapshot_end < log_start {
            return Err(MetadataLogError::Gap {
                log_start,
                snapshot_end,
            });
        }
        self.visit(snapshot_end, Offset::MAX, |bytes, batch| {
            // The replay would find a corrupt batch only after the node has voted with this log.
            let offset = batch.header.first_offset();
            batch
                .check_crc()
                .map_err(|error| MetadataLogError::Batch { offset, error })?;
            note_voters(bytes, batch, &mut history)
        })?;
        self.history = history;
        Ok(Loaded {
            replay,
            quorum_state: self.read_quorum_state()?,
            bootstrap,
        })
    }

    /// Continues `replay` with the batches that end at or before `end`.
    pub(crate) fn replay(&self, replay: &mut Replay, end: Offset) -> Result<(), MetadataLogError> {
        self.visit(replay.image().end_offset, end, |bytes, batch| {
            replay_batch(bytes, batch, replay)
        })
    }

    fn visit(
        &self,
        mut from: Offset,
        end: Offset,
        mut visitor: impl FnMut(&Bytes, &Batch<'_>) -> Result<(), MetadataLogError>,
    ) -> Result<(), MetadataLogError> {
        let end = end.min(self.log.log_end_offset());
        while from < end {
            let read = self.read_batches(from, REPLAY_BYTES)?;
            if read.next_offset <= from {
                return Err(MetadataLogError::Damaged { from, to: end });
            }
            for batch in Batches::new(&read.bytes) {
                let batch = batch.map_err(|error| MetadataLogError::Batch { offset: from, error })?;
                if batch.header.next_offset() <= end {
                    visitor(&read.bytes, &batch)?;
                }
            }
            from = read.next_offset;
        }
        Ok(())
    }

    fn read_batches(&self, from: Offset, max_bytes: usize) -> Result<Read, ReadError> {
        self.log.reader().read(ReadRequest {
            from,
            max_bytes,
            up_to: Offset::MAX,
            min_one: true,
            wait: Wait::Allowed,
        })
    }

    /// Reads `quorum-state`. With a single voter, a corrupt file is rebuilt from the log's epochs. With more, the file
    /// may have held a vote for another node.
    fn read_quorum_state(&self) -> Result<QuorumState, MetadataLogError> {
        let path = self.directory.join(QUORUM_STATE);
        let bytes = read_file_if_there(&self.disk, &path, QUORUM_STATE_BYTES_MAX);
        let Some(bytes) = bytes.map_err(MetadataLogError::io("cannot read quorum-state"))? else {
            return Ok(QuorumState::default());
        };
        match QuorumState::parse(&String::from_utf8_lossy(&bytes)) {
            Err(error) if self.voters().len() <= 1 && !matches!(error, QuorumStateError::Version(_)) => {
                tracing::warn!(path = %path.display(), %error, "quorum-state is corrupt; rebuilding it");
                Ok(QuorumState::default())
            }
            parsed => Ok(parsed?),
        }
    }

    pub(crate) fn save_quorum_state(&self, state: &QuorumState) -> Result<(), MetadataLogError> {
        let voters: Vec<ReplicaKey> = self.voters().iter().map(|voter| voter.key).collect();
        let text = state.render(self.history.kraft_version(), &voters);
        let saved = replace_file(&self.disk, &self.directory.join(QUORUM_STATE), text.as_bytes());
        saved.map_err(MetadataLogError::io("cannot write quorum-state"))
    }

    pub(crate) fn save_identity(&self, identity: &Identity) -> Result<(), MetadataLogError> {
        let log_directory = self.directory.parent().expect("the directory is in a log directory");
        identity_file::write(&self.disk, log_directory, identity)
    }

    /// Appends control records as one batch. Returns the log's end.
    pub(crate) fn append_control(
        &mut self,
        epoch: ControllerEpoch,
        records: &[ControlRecord],
        now: Timestamp,
    ) -> Result<Offset, MetadataLogError> {
        let offset = self.log.log_end_offset();
        let mut batch = BatchBuilder::new(BatchOptions {
            control: true,
            ..BatchOptions::default()
        });
        let bytes = append_control(&mut batch, records, now).and_then(|()| batch.build());
        let bytes = bytes.map_err(|error| MetadataLogError::Batch { offset, error })?;
        let mut history = self.history.clone();
        for (index, record) in (0..).zip(records) {
            let seen = history.see(offset.plus(index), record);
            seen.map_err(|error| MetadataLogError::Control { offset, error })?;
        }
        let end = self.append(bytes, epoch, now)?;
        self.history = history;
        Ok(end)
    }

    /// Appends data records as one batch. All have the same timestamp, as Kafka requires. Returns the log end offset.
    pub(crate) fn append_data(
        &mut self,
        epoch: ControllerEpoch,
        records: &[SealedRecord],
        now: Timestamp,
    ) -> Result<Offset, MetadataLogError> {
        let offset = self.log.log_end_offset();
        let mut batch = BatchBuilder::new(BatchOptions::default());
        let filled = records
            .iter()
            .try_for_each(|record| batch.append(now, None, Some(&record.bytes), &[]));
        let bytes = filled.and_then(|()| batch.build());
        let bytes = bytes.map_err(|error| MetadataLogError::Batch { offset, error })?;
        self.append(bytes, epoch, now)
    }

    fn append(&mut self, batch: Bytes, epoch: ControllerEpoch, now: Timestamp) -> Result<Offset, MetadataLogError> {
        let role = AppendAs::Leader {
            epoch: leader_epoch(epoch),
            origin: Origin::Quorum,
        };
        self.log.append(&batch, role, now)?;
        Ok(self.log.log_end_offset())
    }

    /// Appends batches from the leader of `epoch`. An incomplete last batch is ignored.
    pub(crate) fn append_fetched(
        &mut self,
        bytes: &Bytes,
        epoch: ControllerEpoch,
        now: Timestamp,
    ) -> Result<(), MetadataLogError> {
        let (mut end, mut history) = (self.end(), self.history.clone());
        for batch in Batches::new(bytes) {
            let batch = match batch {
                Err(BatchError::Truncated { .. }) => break,
                batch => batch.map_err(|error| MetadataLogError::Batch {
                    offset: end.offset,
                    error,
                })?,
            };
            let offset = batch.header.first_offset();
            end.epoch = ControllerEpoch::from_wire(batch.header.partition_leader_epoch)
                .filter(|it| offset == end.offset && (end.epoch..=epoch).contains(it))
                .ok_or(MetadataLogError::OutOfOrder { offset })?;
            end.offset = batch.header.next_offset();
            note_voters(bytes, &batch, &mut history)?;
        }
        if Batches::new(bytes).nth(1).is_some_and(|second| second.is_ok()) {
            self.begin_pending_write(end.offset)?;
        }
        self.log.append(bytes, AppendAs::Follower, now)?;
        self.history = history;
        Ok(())
    }

    pub(crate) fn begin_sync(&mut self) -> Option<SyncHandle<D>> {
        self.log.begin_sync()
    }

    /// Applies the result of a sync. Returns the synced offset.
    pub(crate) fn synced(&mut self, done: SyncDone) -> Result<Offset, MetadataLogError> {
        let io = MetadataLogError::io;
        let synced = self.log.synced(done).map_err(io("cannot sync the metadata log"))?;
        self.end_pending_write()?;
        if self.log.recovery_point_due() {
            match record_point(&self.disk, &self.directory, synced) {
                Ok(()) => self.log.recovery_point_recorded(synced),
                // The old point stays valid, and the next sync tries again.
                Err(error) if is_full(&error) => {}
                Err(error) => return Err(io("cannot write the recovery point of the metadata log")(error)),
            }
        }
        Ok(synced)
    }

    pub(crate) fn log_size_bytes(&self) -> u64 {
        self.log.size_bytes()
    }

    /// Closes the log cleanly.
    pub(crate) fn close(mut self) -> Result<(), MetadataLogError> {
        let end = self
            .log
            .close()
            .map_err(MetadataLogError::io("cannot close the metadata log"))?;
        record_point(&self.disk, &self.directory, end).map_err(MetadataLogError::io(
            "cannot write the recovery point of the metadata log",
        ))
    }
}

fn log_options(options: MetadataLogOptions) -> LogOptions {
    LogOptions {
        segment_size_bytes: options.segment_size_bytes,
        segment_ms: options.segment_ms,
        // Only records covered by a snapshot are deleted, by `MetadataLog::clean`.
        retention_ms: None,
        retention_bytes: None,
        max_message_bytes: BATCH_BYTES_MAX,
        ..LogOptions::default()
    }
}

pub(crate) fn write_partition_metadata<D: Disk>(disk: &D, directory: &Path) -> io::Result<()> {
    let path = directory.join(PARTITION_METADATA);
    if read_file_if_there(disk, &path, QUORUM_STATE_BYTES_MAX)?.is_some() {
        return Ok(());
    }
    let text = format!("version: 0\ntopic_id: {}", Uuid::ONE);
    replace_file(disk, &path, text.as_bytes())
}

fn recovery_point<D: Disk>(disk: &D, directory: &Path) -> Result<Offset, MetadataLogError> {
    let points = read_checkpoint(disk, directory, RECOVERY_POINT_CHECKPOINT)?;
    Ok(points.get(&metadata_partition()).copied().unwrap_or_default())
}

fn record_point<D: Disk>(disk: &D, directory: &Path, point: Offset) -> io::Result<()> {
    let points: Offsets = [(metadata_partition(), point)].into();
    write_checkpoint(disk, directory, RECOVERY_POINT_CHECKPOINT, &points)
}
