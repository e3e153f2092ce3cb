//! The clean shutdown marker file: `{"version":0,"brokerEpoch":17}`. The controller uses the epoch to confirm that the
//! broker lost no data (KIP-966).

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::SMALL_FILE_BYTES_MAX;
use crate::disk::{Disk, read_file_if_there, replace_file};

pub const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";

#[derive(Serialize, Deserialize)]
struct Content {
    version: i32,
    #[serde(rename = "brokerEpoch")]
    broker_epoch: i64,
}

/// Removes the file and returns its broker epoch. Returns `None` if the file is missing, or -1 if it has no epoch.
pub(super) fn take<D: Disk>(disk: &D, directory: &Path) -> io::Result<Option<i64>> {
    let path = directory.join(CLEAN_SHUTDOWN_FILE);
    let Some(bytes) = read_file_if_there(disk, &path, SMALL_FILE_BYTES_MAX)? else {
        return Ok(None);
    };
    disk.remove_file(&path)?;
    disk.sync_directory(directory)?;
    let content: Option<Content> = serde_json::from_slice(&bytes).ok();
    Ok(Some(content.map_or(-1, |content| content.broker_epoch)))
}

pub(super) fn put<D: Disk>(disk: &D, directory: &Path, broker_epoch: Option<i64>) -> io::Result<()> {
    let content = Content {
        version: 0,
        broker_epoch: broker_epoch.unwrap_or(-1),
    };
    let text = serde_json::to_string(&content).map_err(io::Error::other)?;
    replace_file(disk, &directory.join(CLEAN_SHUTDOWN_FILE), text.as_bytes())
}
