//! The file that stores a node's [`Identity`]. It is beside the metadata log's directory, so that it outlasts that.

use std::path::Path;

use raft::Identity;
use storage::disk::{Disk, read_file_if_there, replace_file};

use crate::metadata_log::MetadataLogError;

pub(crate) const IDENTITY_FILE: &str = ".millstream_quorum";
const FILE_BYTES_MAX: usize = 64 << 10;

/// A node without a valid file takes the mark of its leader, as a node of an earlier release does.
pub(crate) fn read<D: Disk>(disk: &D, log_directory: &Path) -> Result<Identity, MetadataLogError> {
    let path = log_directory.join(IDENTITY_FILE);
    let bytes = read_file_if_there(disk, &path, FILE_BYTES_MAX);
    let Some(bytes) = bytes.map_err(MetadataLogError::io("cannot read .millstream_quorum"))? else {
        return Ok(Identity::default());
    };
    Ok(Identity::parse(&String::from_utf8_lossy(&bytes)).unwrap_or_else(|| {
        tracing::warn!(path = %path.display(), "ignoring a corrupt file");
        Identity::default()
    }))
}

pub(crate) fn write<D: Disk>(disk: &D, log_directory: &Path, identity: &Identity) -> Result<(), MetadataLogError> {
    replace_file(disk, &log_directory.join(IDENTITY_FILE), identity.render().as_bytes())
        .map_err(MetadataLogError::io("cannot write .millstream_quorum"))
}
