//! Checkpoint files. Each is a metadata snapshot, named by its end offset and epoch (KIP-630).
//!
//! ```text
//!  control batch   SnapshotHeader, KRaftVersion, KRaftVoters
//!  data batches    the image's records
//!  control batch   SnapshotFooter
//! ```
//!
//! Offsets within the file start at 0, and all batches have the snapshot's epoch. A file gets its final name only after
//! it is fully synced. A file without a header or footer is rejected.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use metadata::controller::bootstrap_records;
use metadata::{Image, MetadataVersion, RecordError, seal};
use model::record_batch::{BatchBuilder, BatchError, BatchOptions, Batches, DecompressionLimit, records};
use model::{ControllerEpoch, LeaderEpoch, Offset, Timestamp};
use protocol::DecodeError;
use protocol::internal_records::control::ControlRecord;
use protocol::internal_records::metadata::MetadataRecord;
use raft::{ControlRecordError, KRaftVersion, QuorumRecords, SnapshotId, VoterSet, snapshot_footer, snapshot_header};
use storage::disk::{DirectoryEntry, Disk, File, OpenMode, read_small_file};

/// A batch of a snapshot is closed at this size.
const BATCH_BYTES: usize = 1 << 20;
/// The maximum number of records per snapshot batch, as in Kafka.
const BATCH_RECORDS: i32 = 10_000;
/// The maximum snapshot size. A million partitions take about 100 MiB.
pub(crate) const SNAPSHOT_BYTES_MAX: usize = 2 << 30;

/// Why a snapshot cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("cannot read or write snapshot {id}")]
    Io {
        id: SnapshotId,
        #[source]
        error: io::Error,
    },
    #[error("snapshot {id} has a corrupt batch")]
    Batch {
        id: SnapshotId,
        #[source]
        error: BatchError,
    },
    #[error("snapshot {id} has a record that cannot be read")]
    Decode {
        id: SnapshotId,
        #[source]
        error: DecodeError,
    },
    #[error("snapshot {id} has an invalid control record")]
    Control {
        id: SnapshotId,
        #[source]
        error: ControlRecordError,
    },
    #[error("cannot encode a record of snapshot {id}")]
    Record {
        id: SnapshotId,
        #[source]
        error: RecordError,
    },
    #[error("snapshot {id} has a missing or misplaced header or footer")]
    Incomplete { id: SnapshotId },
}

/// The contents of a snapshot.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub(crate) quorum: QuorumRecords,
    pub(crate) last_timestamp: Timestamp,
    pub(crate) records: Vec<MetadataRecord>,
}

/// The contents of a snapshot other than its data records.
pub(crate) struct Frame<'a> {
    pub(crate) id: SnapshotId,
    /// The timestamp of the last log batch that the snapshot covers.
    pub(crate) last_timestamp: Timestamp,
    pub(crate) kraft_version: KRaftVersion,
    pub(crate) voters: &'a VoterSet,
    pub(crate) now: Timestamp,
}

pub(crate) fn path(directory: &Path, id: SnapshotId) -> PathBuf {
    directory.join(format!("{id}{}", SnapshotId::EXTENSION))
}

/// The path of a snapshot that is not complete yet.
pub(crate) fn part_path(directory: &Path, id: SnapshotId) -> PathBuf {
    directory.join(format!("{id}{}{}", SnapshotId::EXTENSION, SnapshotId::PART_EXTENSION))
}

/// Writes the checkpoint from which the first leader of a new cluster starts.
pub(crate) fn write_bootstrap<D: Disk>(
    disk: &D,
    directory: &Path,
    voters: &VoterSet,
    now: Timestamp,
) -> Result<u64, SnapshotError> {
    let frame = Frame {
        id: SnapshotId::BOOTSTRAP,
        last_timestamp: now,
        kraft_version: KRaftVersion::Dynamic,
        voters,
        now,
    };
    write(
        disk,
        directory,
        &frame,
        bootstrap_records().into_iter(),
        MetadataVersion::LATEST,
    )
}

/// Writes a snapshot atomically. Returns its size in bytes.
pub(crate) fn write<D: Disk>(
    disk: &D,
    directory: &Path,
    frame: &Frame<'_>,
    records: impl Iterator<Item = MetadataRecord>,
    version: MetadataVersion,
) -> Result<u64, SnapshotError> {
    let id = frame.id;
    let io = |error| SnapshotError::Io { id, error };
    let target = path(directory, id);
    let part = part_path(directory, id);
    let file = disk.open(&part, OpenMode::Replace).map_err(io)?;

    let mut size_bytes = 0;
    encode(frame, records, version, &mut |batch| {
        file.write_all_at(&[IoSlice::new(batch)], size_bytes)?;
        size_bytes += batch.len() as u64;
        Ok(())
    })?;

    file.sync().map_err(io)?;
    disk.rename(&part, &target).map_err(io)?;
    disk.sync_directory(directory).map_err(io)?;
    Ok(size_bytes)
}

/// The image as the content of a snapshot file. It names no voters, because a restored cluster has its own.
///
/// # Errors
/// If a record cannot be encoded in the image's metadata version.
pub fn encode_snapshot(image: &Image, now: Timestamp) -> Result<Bytes, SnapshotError> {
    let frame = Frame {
        id: SnapshotId {
            end_offset: image.end_offset,
            epoch: image.epoch,
        },
        last_timestamp: image.last_timestamp,
        kraft_version: KRaftVersion::Static,
        voters: &VoterSet::EMPTY,
        now,
    };

    let mut content = Vec::new();
    encode(
        &frame,
        image.records(),
        image.features.metadata_version_or_latest(),
        &mut |batch| {
            content.extend_from_slice(batch);
            Ok(())
        },
    )?;
    Ok(content.into())
}

/// Gives each batch of a snapshot to `put`.
fn encode(
    frame: &Frame<'_>,
    records: impl Iterator<Item = MetadataRecord>,
    version: MetadataVersion,
    put: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> Result<(), SnapshotError> {
    let id = frame.id;
    let mut output = Output {
        id,
        epoch: LeaderEpoch::new(id.epoch.get()),
        put,
        next_offset: Offset::ZERO,
    };
    output.control(
        &snapshot_header(frame.last_timestamp, frame.kraft_version, frame.voters),
        frame.now,
    )?;
    let mut batch = output.batch(false);
    for record in records {
        let sealed = seal(record, version).map_err(|error| SnapshotError::Record { id, error })?;
        let full =
            batch.uncompressed_bytes() + sealed.bytes.len() > BATCH_BYTES || batch.record_count() >= BATCH_RECORDS;
        if full && !batch.is_empty() {
            output.put(batch)?;
            batch = output.batch(false);
        }
        let appended = batch.append(frame.now, None, Some(&sealed.bytes), &[]);
        appended.map_err(|error| SnapshotError::Batch { id, error })?;
    }
    if !batch.is_empty() {
        output.put(batch)?;
    }
    output.control(&[snapshot_footer()], frame.now)
}

/// A snapshot that is being written.
struct Output<'a> {
    id: SnapshotId,
    epoch: LeaderEpoch,
    put: &'a mut dyn FnMut(&[u8]) -> io::Result<()>,
    next_offset: Offset,
}

impl Output<'_> {
    fn batch(&self, control: bool) -> BatchBuilder {
        BatchBuilder::new(BatchOptions {
            base_offset: self.next_offset,
            partition_leader_epoch: Some(self.epoch),
            control,
            ..BatchOptions::default()
        })
    }

    fn control(&mut self, records: &[ControlRecord], now: Timestamp) -> Result<(), SnapshotError> {
        let id = self.id;
        let mut batch = self.batch(true);
        append_control(&mut batch, records, now).map_err(|error| SnapshotError::Batch { id, error })?;
        self.put(batch)
    }

    fn put(&mut self, batch: BatchBuilder) -> Result<(), SnapshotError> {
        let id = self.id;
        let count = i64::from(batch.record_count());
        let bytes = batch.build().map_err(|error| SnapshotError::Batch { id, error })?;
        (self.put)(&bytes).map_err(|error| SnapshotError::Io { id, error })?;
        self.next_offset = self.next_offset.plus(count);
        Ok(())
    }
}

/// Adds control records to a control batch.
pub(crate) fn append_control(
    batch: &mut BatchBuilder,
    records: &[ControlRecord],
    now: Timestamp,
) -> Result<(), BatchError> {
    const UNWRITABLE: BatchError = BatchError::Unbuildable("cannot encode a control record");
    for record in records {
        let key = record.key_bytes().map_err(|_| UNWRITABLE)?;
        let value = record.value_bytes().map_err(|_| UNWRITABLE)?;
        batch.append(now, Some(&key), Some(&value), &[])?;
    }
    Ok(())
}

/// Reads a whole snapshot.
pub(crate) fn read<D: Disk>(disk: &D, directory: &Path, id: SnapshotId) -> Result<Contents, SnapshotError> {
    read_file(disk, &path(directory, id), id)
}

pub(crate) fn read_file<D: Disk>(disk: &D, path: &Path, id: SnapshotId) -> Result<Contents, SnapshotError> {
    let bytes = read_small_file(disk, path, SNAPSHOT_BYTES_MAX);
    decode(
        &Bytes::from(bytes.map_err(|error| SnapshotError::Io { id, error })?),
        id,
    )
}

/// `id` is only for errors.
pub(crate) fn decode(bytes: &Bytes, id: SnapshotId) -> Result<Contents, SnapshotError> {
    let mut contents = Contents::default();
    let (mut has_header, mut has_footer) = (false, false);
    for batch in Batches::new(bytes) {
        let batch = batch.map_err(|error| SnapshotError::Batch { id, error })?;
        batch.check_crc().map_err(|error| SnapshotError::Batch { id, error })?;
        if has_footer {
            return Err(SnapshotError::Incomplete { id });
        }
        let is_control = batch.header.attributes.is_control();
        let entries = records(&bytes.slice_ref(batch.bytes()), DecompressionLimit::DEFAULT);
        for record in entries.map_err(|error| SnapshotError::Batch { id, error })? {
            let record = record.map_err(|error| SnapshotError::Batch { id, error })?;
            let decode = |error| SnapshotError::Decode { id, error };
            if !is_control {
                let (record, _) = MetadataRecord::from_bytes(record.value.unwrap_or_default()).map_err(decode)?;
                contents.records.push(record);
                continue;
            }
            let (key, value) = (record.key.unwrap_or_default(), record.value.unwrap_or_default());
            match ControlRecord::from_bytes(key, value).map_err(decode)? {
                ControlRecord::SnapshotHeader(header) => {
                    has_header = true;
                    contents.last_timestamp = Timestamp::from_millis(header.last_contained_log_timestamp);
                }
                ControlRecord::SnapshotFooter(_) => has_footer = true,
                other => {
                    let seen = contents.quorum.see(None, &other);
                    seen.map_err(|error| SnapshotError::Control { id, error })?;
                }
            }
        }
        if !has_header {
            return Err(SnapshotError::Incomplete { id });
        }
    }
    if has_header && has_footer {
        Ok(contents)
    } else {
        Err(SnapshotError::Incomplete { id })
    }
}

/// Lists the complete snapshots in `directory`, oldest first. Deletes partial files left by a crash.
pub(crate) fn list<D: Disk>(disk: &D, directory: &Path) -> io::Result<Vec<SnapshotId>> {
    let entries = disk.list(directory)?;
    for entry in entries.iter().filter(|entry| !entry.is_directory) {
        let part = entry.name.strip_suffix(SnapshotId::PART_EXTENSION);
        if part.is_some_and(|name| name.ends_with(SnapshotId::EXTENSION)) {
            disk.remove_file(&directory.join(&entry.name))?;
        }
    }
    Ok(among(&entries))
}

/// Returns the complete snapshots among directory entries, oldest first.
pub(crate) fn among(entries: &[DirectoryEntry]) -> Vec<SnapshotId> {
    let files = entries.iter().filter(|entry| !entry.is_directory);
    let named = files.filter_map(|entry| entry.name.strip_suffix(SnapshotId::EXTENSION)?.parse().ok());
    let mut found: Vec<SnapshotId> = named.collect();
    found.sort_unstable();
    found
}

/// Converts a controller epoch to a leader epoch of the log.
pub(crate) fn leader_epoch(epoch: ControllerEpoch) -> LeaderEpoch {
    LeaderEpoch::new(epoch.get())
}
