//! Writes this node's snapshots, receives the leader's, and deletes old ones with the log that they cover.

use std::io::{self, IoSlice};
use std::path::PathBuf;

use metadata::{Image, Replay};
use model::{Offset, Timestamp};
use raft::{KRaftVersion, QuorumRecords, SnapshotId, VoterHistory, VoterSet};
use storage::disk::{Disk, File, OpenMode};

use super::{MetadataLog, MetadataLogError, Snapshot, replay_snapshot};
use crate::snapshot_file::{self, Contents, SNAPSHOT_BYTES_MAX, SnapshotError};

impl<D: Disk> MetadataLog<D> {
    /// Returns a job that writes a snapshot of `image`. Run it on a thread that may block.
    pub(crate) fn snapshot_job(&self, image: Image, now: Timestamp) -> SnapshotJob<D> {
        SnapshotJob {
            disk: self.disk.clone(),
            directory: self.directory.clone(),
            quorum: self.history.at(image.end_offset).clone(),
            image,
            now,
        }
    }

    /// Registers a snapshot that a job has written.
    pub(crate) fn snapshot_written(&mut self, written: WrittenSnapshot, now: Timestamp) {
        self.snapshots.push(Snapshot {
            id: written.id,
            size_bytes: written.size_bytes,
            since: now,
        });
        self.snapshots.sort_by_key(|snapshot| snapshot.id);
    }

    /// Deletes the oldest snapshot and the log up to the next snapshot while the size or age limit is exceeded. The
    /// newest snapshot is always kept.
    pub(crate) fn clean(&mut self, committed: Offset, now: Timestamp) -> Result<(), MetadataLogError> {
        let io = MetadataLogError::io;
        while let [oldest, next, ..] = self.snapshots.as_slice() {
            let (oldest, next) = (*oldest, *next);
            let size = self.log.size_bytes() + self.snapshots.iter().map(|snapshot| snapshot.size_bytes).sum::<u64>();
            let age_ms = now.millis().saturating_sub(next.since.millis());
            if size <= self.options.retention_bytes && age_ms <= self.options.retention_ms {
                break;
            }
            if next.id.end_offset > committed {
                break;
            }
            self.advance_start(next.id.end_offset)?;
            self.log
                .enforce_retention(now, committed)
                .map_err(io("cannot delete old metadata log segments"))?;
            let path = snapshot_file::path(&self.directory, oldest.id);
            self.disk
                .remove_file(&path)
                .map_err(io("cannot delete an old metadata snapshot"))?;
            self.snapshots.remove(0);
        }
        Ok(())
    }

    /// Writes the bootstrap checkpoint of a new cluster.
    pub(crate) fn found(&mut self, voters: VoterSet, now: Timestamp) -> Result<(), MetadataLogError> {
        let size_bytes = snapshot_file::write_bootstrap(&self.disk, &self.directory, &voters, now)?;
        self.snapshots = vec![Snapshot {
            id: SnapshotId::BOOTSTRAP,
            size_bytes,
            since: now,
        }];
        self.history = VoterHistory::new(QuorumRecords {
            kraft_version: Some(KRaftVersion::Dynamic),
            voters: Some((voters, None)),
        });
        Ok(())
    }

    /// Writes part of the leader's snapshot. After the last part, syncs the file and returns its checked contents.
    pub(crate) fn receive_snapshot(
        &mut self,
        id: SnapshotId,
        position: u64,
        bytes: &[u8],
        is_last: bool,
    ) -> Result<Option<Contents>, SnapshotError> {
        let io = |error| SnapshotError::Io { id, error };
        if position > SNAPSHOT_BYTES_MAX as u64 {
            return Err(io(io::ErrorKind::FileTooLarge.into()));
        }
        if let Some(abandoned) = self.receiving.replace(id).filter(|earlier| *earlier != id) {
            // The next startup removes the file if this fails.
            let _left = self
                .disk
                .remove_file(&snapshot_file::part_path(&self.directory, abandoned));
        }
        let part = snapshot_file::part_path(&self.directory, id);
        let mode = if position == 0 {
            OpenMode::Replace
        } else {
            OpenMode::ReadWrite
        };
        let file = self.disk.open(&part, mode).map_err(io)?;
        file.write_all_at(&[IoSlice::new(bytes)], position).map_err(io)?;
        if !is_last {
            return Ok(None);
        }
        file.sync().map_err(io)?;
        snapshot_file::read_file(&self.disk, &part, id).map(Some)
    }

    /// Replaces the log and all snapshots with a received snapshot. If a crash interrupts this after the rename, the
    /// next startup discards the log.
    pub(crate) fn install_snapshot(
        &mut self,
        id: SnapshotId,
        size_bytes: u64,
        contents: Contents,
        now: Timestamp,
    ) -> Result<Replay, MetadataLogError> {
        let io = MetadataLogError::io;
        let replay = replay_snapshot(id, &contents)?;
        let (disk, directory) = (&self.disk, &self.directory);
        disk.rename(
            &snapshot_file::part_path(directory, id),
            &snapshot_file::path(directory, id),
        )
        .and_then(|()| disk.sync_directory(directory))
        .map_err(io("cannot store the leader's snapshot"))?;
        self.receiving = None;
        self.restart_at(id.end_offset, now)?;
        self.history = VoterHistory::new(contents.quorum);
        let replaced = std::mem::replace(
            &mut self.snapshots,
            vec![Snapshot {
                id,
                size_bytes,
                since: now,
            }],
        );
        for old in replaced.iter().filter(|old| old.id != id) {
            let removed = self.disk.remove_file(&snapshot_file::path(&self.directory, old.id));
            removed.map_err(io("cannot delete an old metadata snapshot"))?;
        }
        Ok(replay)
    }
}

/// A snapshot to be written.
pub struct SnapshotJob<D: Disk> {
    disk: D,
    directory: PathBuf,
    image: Image,
    quorum: QuorumRecords,
    now: Timestamp,
}

/// A snapshot that is on the disk.
pub struct WrittenSnapshot {
    pub(crate) id: SnapshotId,
    size_bytes: u64,
}

impl<D: Disk> SnapshotJob<D> {
    /// Writes the snapshot. Blocks on the disk.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn run(self) -> Result<WrittenSnapshot, SnapshotError> {
        let id = SnapshotId {
            end_offset: self.image.end_offset,
            epoch: self.image.epoch,
        };
        let voters = self.quorum.voters.map(|(voters, _)| voters).unwrap_or_default();
        let frame = snapshot_file::Frame {
            id,
            last_timestamp: self.image.last_timestamp,
            kraft_version: self.quorum.kraft_version.unwrap_or(KRaftVersion::Static),
            voters: &voters,
            now: self.now,
        };
        let version = self.image.features.metadata_version_or_latest();
        let size_bytes = snapshot_file::write(&self.disk, &self.directory, &frame, self.image.records(), version)?;
        Ok(WrittenSnapshot { id, size_bytes })
    }
}
