//! The file with the node's last known time: `{"version":0,"millis":1796000000000,"doubtedForMillis":0}`.
//!
//! The node compares the system clock with it at startup. If the file is lost, the clock is trusted.

use std::io;
use std::path::Path;
use std::time::Duration;

use model::Timestamp;
use serde::{Deserialize, Serialize};

use super::SMALL_FILE_BYTES_MAX;
use crate::disk::{Disk, read_file_if_there, replace_file};

pub const KNOWN_TIME_FILE: &str = ".millstream_time";

const VERSION: i32 = 0;

/// The last known time, and how long the wall clock had been distrusted by then.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KnownTime {
    pub time: Timestamp,
    pub doubted_for: Duration,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    version: i32,
    millis: i64,
    doubted_for_millis: u64,
}

/// Returns `None` if the file is missing or invalid.
pub(super) fn read<D: Disk>(disk: &D, directory: &Path) -> io::Result<Option<KnownTime>> {
    let bytes = read_file_if_there(disk, &directory.join(KNOWN_TIME_FILE), SMALL_FILE_BYTES_MAX)?;
    let content: Option<Content> = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    Ok(content
        .filter(|content| content.version == VERSION && content.millis >= 0)
        .map(|content| KnownTime {
            time: Timestamp::from_millis(content.millis),
            doubted_for: Duration::from_millis(content.doubted_for_millis),
        }))
}

pub(super) fn write<D: Disk>(disk: &D, directory: &Path, known: KnownTime) -> io::Result<()> {
    let content = Content {
        version: VERSION,
        millis: known.time.millis(),
        doubted_for_millis: u64::try_from(known.doubted_for.as_millis()).unwrap_or(u64::MAX),
    };
    let text = serde_json::to_string(&content).map_err(io::Error::other)?;
    replace_file(disk, &directory.join(KNOWN_TIME_FILE), text.as_bytes())
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;

    use super::*;
    use crate::disk::{File, OpenMode, SimDisk};

    #[test]
    fn what_was_known_is_read_back_and_garbage_says_nothing() {
        let disk = SimDisk::new(1);
        let directory = Path::new("/d");
        disk.create_directory(directory).unwrap();
        assert_eq!(read(&disk, directory).unwrap(), None);
        let known = KnownTime {
            time: Timestamp::from_millis(1_796_000_000_000),
            doubted_for: Duration::from_mins(10),
        };
        write(&disk, directory, known).unwrap();
        assert_eq!(read(&disk, directory).unwrap(), Some(known));
        for garbage in ["", "\0\0\0", r#"{"version":0,"millis":-5,"doubtedForMillis":0}"#] {
            let file = disk.open(&directory.join(KNOWN_TIME_FILE), OpenMode::Replace).unwrap();
            file.write_all_at(&[IoSlice::new(garbage.as_bytes())], 0).unwrap();
            assert_eq!(read(&disk, directory).unwrap(), None, "{garbage:?}");
        }
    }
}
