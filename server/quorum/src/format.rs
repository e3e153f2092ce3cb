//! Formats log directories and writes the controller's bootstrap checkpoint, like Kafka's `storage format --standalone`
//! (KIP-853).
//!
//! The checkpoint is written before `meta.properties`, so a directory that has that file is completely formatted.

use std::io;
use std::path::{Path, PathBuf};

use metadata::Entropy;
use model::{BrokerId, DirectoryId, Timestamp};
use raft::{ReplicaKey, Voter, VoterEndpoint, VoterSet};
use storage::Disk;
use storage::log_directory::{self, DirectoryError, MetaProperties};

use crate::metadata_log::metadata_directory;
use crate::snapshot_file::{self, SnapshotError};

/// The directories to format and the identity to give them.
#[derive(Clone, Debug)]
pub struct FormatRequest<'a> {
    pub cluster_id: &'a str,
    pub node_id: BrokerId,
    /// All log directories, including the metadata directory.
    pub log_directories: &'a [PathBuf],
    pub metadata_directory: &'a Path,
    /// The controller's endpoints by listener name. This node becomes the only voter. `None` for a node that
    /// joins a quorum or founds one with others.
    pub controller_endpoints: Option<Vec<VoterEndpoint>>,
    pub now: Timestamp,
}

/// The result of formatting.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Formatted {
    /// The ids given to the log directories, in their order.
    pub directory_ids: Vec<DirectoryId>,
}

/// Why a node cannot be formatted.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error("the metadata directory {0} is not one of the log directories")]
    NotALogDirectory(PathBuf),
    #[error("directory {0} is already formatted")]
    AlreadyFormatted(PathBuf),
    #[error("a controller needs at least one endpoint")]
    NoEndpoint,
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error("cannot write the bootstrap checkpoint")]
    Snapshot(#[from] SnapshotError),
    #[error("cannot format {path}")]
    Io {
        path: PathBuf,
        #[source]
        error: io::Error,
    },
}

/// Formats all directories of a node.
///
/// # Errors
/// If any directory is already formatted, or the disk fails.
pub fn format<D: Disk>(
    disk: &D,
    request: &FormatRequest<'_>,
    entropy: &mut dyn Entropy,
) -> Result<Formatted, FormatError> {
    if !request
        .log_directories
        .iter()
        .any(|directory| directory == request.metadata_directory)
    {
        return Err(FormatError::NotALogDirectory(request.metadata_directory.to_owned()));
    }
    for directory in request.log_directories {
        if is_formatted(disk, directory)? {
            return Err(FormatError::AlreadyFormatted(directory.clone()));
        }
    }
    let mut directory_ids = Vec::with_capacity(request.log_directories.len());
    for directory in request.log_directories {
        let id = entropy.uuid();
        if directory == request.metadata_directory {
            create_metadata_log(disk, request, id)?;
        }
        let properties = MetaProperties {
            version: 1,
            cluster_id: Some(request.cluster_id.to_owned()),
            node_id: Some(request.node_id),
            directory_id: Some(id),
        };
        log_directory::format(disk, directory, &properties)?;
        directory_ids.push(id);
    }
    Ok(Formatted { directory_ids })
}

fn is_formatted<D: Disk>(disk: &D, directory: &Path) -> Result<bool, FormatError> {
    use storage::log_directory::MetaPropertiesError;
    match MetaProperties::read(disk, directory) {
        Ok(_) => Ok(true),
        Err(MetaPropertiesError::Missing(_)) => Ok(false),
        Err(error) => Err(DirectoryError::from(error).into()),
    }
}

fn create_metadata_log<D: Disk>(
    disk: &D,
    request: &FormatRequest<'_>,
    directory_id: DirectoryId,
) -> Result<(), FormatError> {
    if request.controller_endpoints.as_ref().is_some_and(Vec::is_empty) {
        return Err(FormatError::NoEndpoint);
    }
    let directory = metadata_directory(request.metadata_directory);
    let made = disk
        .create_directory(&directory)
        .and_then(|()| disk.sync_directory(request.metadata_directory));
    made.map_err(|error| FormatError::Io {
        path: directory.clone(),
        error,
    })?;
    let Some(endpoints) = &request.controller_endpoints else {
        return Ok(());
    };
    let key = ReplicaKey {
        id: request.node_id,
        directory: directory_id,
    };
    let voters = VoterSet::new([Voter::new(key, endpoints.to_vec())]);
    snapshot_file::write_bootstrap(disk, &directory, &voters, request.now)?;
    Ok(())
}
