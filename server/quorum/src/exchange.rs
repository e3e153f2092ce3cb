//! Migrates a stopped node's log directory between Apache Kafka and Millstream. Implements `log import` and
//! `log export`.
//!
//! ```text
//!  source (read, locked)                    target
//!  partitions, checkpoints ───── copied ──▶ the same files
//!  __cluster_metadata-0 ─ read ─▶ plan ───▶ one snapshot at the log end, this node as the only voter; quorum-state
//!                                  │
//!                                  └──────▶ notices: data that is kept but has no effect in the target
//! ```
//!
//! - Nothing is written until the plan is complete. The plan depends only on the data that was read.
//! - The metadata is decoded and re-encoded, not copied, so the target holds only records that this version understands
//!   (docs/decisions/0013).
//! - The node id, cluster id, directory id, topic ids and partition epochs are preserved. New epochs are higher than
//!   all earlier ones.

mod groups;
mod notice;
mod plan;
mod source;

use std::io;
use std::path::{Path, PathBuf};

use model::Timestamp;
use raft::{KRaftVersion, QuorumState};
use storage::disk::{Disk, replace_file};
use storage::log_directory::{MetaProperties, MetaPropertiesError};
use storage::transfer::{CopyOptions, Inventory, SourceLock, Staging, Tally, TransferError, lock_source, stock};

use crate::identity_file::IDENTITY_FILE;
use crate::metadata_log::{
    METADATA_TOPIC, MetadataLogError, QUORUM_STATE, metadata_directory, write_partition_metadata,
};
use crate::snapshot_file::{self, Frame, SnapshotError};

pub use groups::OtherGroups;
pub use notice::Notice;
pub use plan::{Plan, Refusal, Source, plan};
pub use source::SourceMetadata;

/// The name of the log directory within the target.
pub const LOG_FOLDER: &str = "log";

/// The initial metadata of older Kafka releases. The log holds the same records.
const BOOTSTRAP_CHECKPOINT: &str = "bootstrap.checkpoint";

/// The direction of a migration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    /// To Millstream, from Kafka or another Millstream node.
    Import,
    /// From Millstream to Kafka.
    Export,
}

/// The source and direction of a migration.
#[derive(Clone, Debug)]
pub struct Request {
    /// A log directory.
    pub source: PathBuf,
    /// The directory of the metadata log, if it differs from `source`.
    pub metadata_directory: Option<PathBuf>,
    pub direction: Direction,
}

/// The reason why a migration failed.
#[derive(Debug, thiserror::Error)]
pub enum ExchangeError {
    #[error(transparent)]
    Properties(#[from] MetaPropertiesError),
    #[error(transparent)]
    Transfer(#[from] TransferError),
    #[error("{} has no metadata log: pass the metadata.log.dir directory with --metadata-dir", .0.display())]
    NoMetadataLog(PathBuf),
    #[error("cannot read the metadata log of {}", .path.display())]
    Metadata {
        path: PathBuf,
        #[source]
        error: MetadataLogError,
    },
    #[error("{} cannot be migrated", .path.display())]
    Refused {
        path: PathBuf,
        #[source]
        refusal: Refusal,
    },
    #[error("target {} and source {} must not contain each other", .target.display(), .source_directory.display())]
    Within { target: PathBuf, source_directory: PathBuf },
    #[error("cannot write the metadata")]
    Snapshot(#[from] SnapshotError),
    #[error("cannot access {}", .path.display())]
    Io {
        path: PathBuf,
        #[source]
        error: io::Error,
    },
}

/// A validated source that can be migrated. It stays locked, so that no node starts on it.
pub struct Exchange<D: Disk> {
    disk: D,
    _locks: Vec<SourceLock<D::File>>,
    source: PathBuf,
    inventory: Inventory,
    plan: Plan,
}

/// A file to write next to the log directory.
#[derive(Clone, Debug)]
pub struct ExtraFile<'a> {
    pub name: &'a str,
    pub text: &'a str,
}

impl<D: Disk> Exchange<D> {
    /// Locks and reads a source and plans its migration.
    ///
    /// # Errors
    /// If a node is running on the source, or it cannot be migrated. Nothing is changed in that case.
    pub fn examine(disk: D, request: &Request) -> Result<Self, ExchangeError> {
        let source = &request.source;
        let metadata_directory = request.metadata_directory.as_ref().unwrap_or(source);
        let properties = MetaProperties::read(&disk, source)?;
        let metadata_properties = MetaProperties::read(&disk, metadata_directory)?;
        let mut locks = vec![lock_source(&disk, source)?];
        if metadata_directory != source {
            locks.push(lock_source(&disk, metadata_directory)?);
        }
        let apart = [&format!("{METADATA_TOPIC}-0"), BOOTSTRAP_CHECKPOINT, IDENTITY_FILE];
        let inventory = stock(&disk, source, &apart)?;
        let refused = |refusal| ExchangeError::Refused {
            path: source.clone(),
            refusal,
        };
        if !inventory.clean && !inventory.partitions.is_empty() {
            // Report this first, because it may cause other errors. A controller-only node writes no clean shutdown
            // marker.
            return Err(refused(Refusal::NotClean));
        }
        let metadata = source::read(&disk, metadata_directory).map_err(|error| match error {
            MetadataLogError::NotFormatted => ExchangeError::NoMetadataLog(metadata_directory.clone()),
            error => ExchangeError::Metadata {
                path: metadata_directory.clone(),
                error,
            },
        })?;
        let groups = other_groups(&disk, source, &inventory)?;
        let found = Source {
            properties: &properties,
            metadata_properties: &metadata_properties,
            metadata: &metadata,
            inventory: &inventory,
            groups: &groups,
        };
        let plan = plan(&found, request.direction).map_err(refused)?;
        Ok(Exchange {
            disk,
            _locks: locks,
            source: source.clone(),
            inventory,
            plan,
        })
    }

    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns the total size of the files to migrate.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        let files = self.inventory.partitions.iter().flat_map(|partition| &partition.files);
        files.map(|file| file.size_bytes).sum()
    }

    /// Creates `target/log`. `target` must be empty or missing. Paths must be absolute.
    ///
    /// # Errors
    /// If `target` is not empty, or the disk fails. `target/log` is then not created, and a later attempt starts over.
    pub fn carry_out(
        self,
        target: &Path,
        options: CopyOptions,
        beside: &[ExtraFile<'_>],
        now: Timestamp,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Tally, ExchangeError> {
        if target.starts_with(&self.source) || self.source.starts_with(target) {
            return Err(ExchangeError::Within {
                target: target.to_owned(),
                source_directory: self.source,
            });
        }
        let names: Vec<&str> = beside.iter().map(|file| file.name).collect();
        let options = CopyOptions {
            for_kafka: self.plan.is_for_kafka(),
            ..options
        };
        let staging = Staging::begin(self.disk.clone(), target, LOG_FOLDER, &names)?;
        let tally = staging.copy(&self.source, &self.inventory, options, progress)?;
        self.write_metadata(staging.path(), now)?;
        let properties = MetaProperties {
            version: 1,
            cluster_id: Some(self.plan.cluster_id.clone()),
            node_id: Some(self.plan.node_id),
            directory_id: Some(self.plan.directory_id),
        };
        properties.write(&self.disk, staging.path())?;
        for file in beside {
            let path = target.join(file.name);
            let written = replace_file(&self.disk, &path, file.text.as_bytes());
            written.map_err(|error| ExchangeError::Io { path, error })?;
        }
        staging.finish()?;
        Ok(tally)
    }

    /// Writes the metadata log directory with a snapshot and an empty log.
    fn write_metadata(&self, log_directory: &Path, now: Timestamp) -> Result<(), ExchangeError> {
        let directory = metadata_directory(log_directory);
        let io = |error| ExchangeError::Io {
            path: directory.clone(),
            error,
        };
        self.disk.create_directory(&directory).map_err(io)?;
        write_partition_metadata(&self.disk, &directory).map_err(io)?;
        let plan = &self.plan;
        let frame = Frame {
            id: plan.snapshot,
            last_timestamp: plan.image.last_timestamp,
            kraft_version: KRaftVersion::Dynamic,
            voters: &plan.voters,
            now,
        };
        let version = plan.image.features.metadata_version_or_latest();
        snapshot_file::write(&self.disk, &directory, &frame, plan.records(), version)?;
        let state = QuorumState {
            epoch: plan.epoch,
            ..QuorumState::default()
        };
        let text = state.render(KRaftVersion::Dynamic, &[]);
        replace_file(&self.disk, &directory.join(QUORUM_STATE), text.as_bytes()).map_err(io)
    }
}

fn other_groups<D: Disk>(disk: &D, source: &Path, inventory: &Inventory) -> Result<OtherGroups, ExchangeError> {
    let mut groups = OtherGroups::default();
    let of_offsets = inventory
        .partitions
        .iter()
        .filter(|it| it.folder.partition.topic.as_str() == groups::OFFSETS_TOPIC);
    for partition in of_offsets {
        groups::gather(disk, source, partition, &mut groups).map_err(|error| ExchangeError::Io {
            path: source.join(&partition.folder.name),
            error,
        })?;
    }
    Ok(groups)
}

#[cfg(test)]
mod tests;
