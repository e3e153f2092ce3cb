//! Stores the leader epochs of a log in Kafka's `leader-epoch-checkpoint` and in a checksummed copy.
//!
//! ```text
//! 1f2e3d4c                                  CRC-32C of the following lines         `leader-epoch-checkpoint.copy`
//! 6c1f0d5e-8a0b-4c0e-9d55-3a4f0f2d7c11      boot id at the time of writing, if known
//! 0                                         the checkpoint
//! 1
//! 3 1200
//! ```
//! - The copy is written first and is durable before a record of a new epoch is acknowledged. If the files agree, they
//!   are trusted.
//! - They differ if one is corrupt or stale, or if Kafka has since written to the log. In that case, or if the copy is
//!   incomplete or corrupt, the epochs are checked against the batches.
//! - Only a reboot can lose unsynced writes. If the copy was written since the last boot, a batch whose epoch it does
//!   not list is corrupt. A copy from an earlier boot may be older than the end of the log.

use std::io::{self, IoSlice};
use std::path::Path;

use crate::disk::{Disk, File, OpenMode, read_file_if_there};
use crate::file_names::{LEADER_EPOCH_CHECKPOINT, LEADER_EPOCH_COPY, TEMPORARY_SUFFIX};
use crate::leader_epochs::LeaderEpochs;

pub(crate) const CHECKPOINT_BYTES_MAX: usize = 16 << 20;

/// The contents of a valid copy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct EpochCopy {
    pub(crate) epochs: LeaderEpochs,
    /// Whether the copy was written during the current boot.
    pub(crate) is_of_this_boot: bool,
}

/// Writes both files. Before acknowledging records of a new epoch, sync the returned file, and the directory if the
/// copy is a new file.
///
/// # Errors
/// Returns any I/O error.
pub(crate) fn write<D: Disk>(disk: &D, directory: &Path, epochs: &LeaderEpochs) -> io::Result<D::File> {
    let text = epochs.to_text();
    let copy = disk.open(&directory.join(LEADER_EPOCH_COPY), OpenMode::Replace)?;
    copy.write_all_at(&[IoSlice::new(copy_of(disk, &text).as_bytes())], 0)?;
    let temporary = directory.join([LEADER_EPOCH_CHECKPOINT, TEMPORARY_SUFFIX].concat());
    let checkpoint = disk.open(&temporary, OpenMode::Replace)?;
    checkpoint.write_all_at(&[IoSlice::new(text.as_bytes())], 0)?;
    disk.rename(&temporary, &directory.join(LEADER_EPOCH_CHECKPOINT))?;
    Ok(copy)
}

/// Writes both files and makes the epochs durable.
///
/// # Errors
/// Returns any I/O error.
pub(crate) fn write_durably<D: Disk>(disk: &D, directory: &Path, epochs: &LeaderEpochs) -> io::Result<()> {
    write(disk, directory, epochs)?.sync()?;
    disk.sync_directory(directory)
}

/// Returns the contents of the copy for `checkpoint`.
pub(crate) fn copy_of<D: Disk>(disk: &D, checkpoint: &str) -> String {
    let behind = format!("{}\n{checkpoint}", disk.boot_id().unwrap_or_default());
    format!("{:08x}\n{behind}", model::checksum::crc32c(behind.as_bytes()))
}

/// Reads the copy. Returns `None` if it is missing or invalid.
///
/// # Errors
/// Returns any I/O error.
pub(crate) fn read_copy<D: Disk>(disk: &D, directory: &Path) -> io::Result<Option<EpochCopy>> {
    let bytes = read_file_if_there(disk, &directory.join(LEADER_EPOCH_COPY), CHECKPOINT_BYTES_MAX)?;
    Ok(bytes.as_deref().and_then(parse_copy).map(|(boot, epochs)| EpochCopy {
        epochs,
        is_of_this_boot: !boot.is_empty() && disk.boot_id().as_deref() == Some(boot),
    }))
}

fn parse_copy(bytes: &[u8]) -> Option<(&str, LeaderEpochs)> {
    let (checksum, behind) = std::str::from_utf8(bytes).ok()?.split_once('\n')?;
    if checksum != format!("{:08x}", model::checksum::crc32c(behind.as_bytes())) {
        return None;
    }
    let (boot, checkpoint) = behind.split_once('\n')?;
    Some((boot, LeaderEpochs::from_text(checkpoint)?))
}

#[cfg(test)]
mod tests {
    use model::{LeaderEpoch, Offset};

    use super::*;
    use crate::SimDisk;

    #[test]
    fn a_copy_is_read_back_and_knows_its_boot_and_any_flipped_bit_is_noticed() {
        let disk = SimDisk::new(1);
        let directory = Path::new("/t-0");
        disk.create_directory(directory).unwrap();
        assert_eq!(read_copy(&disk, directory).unwrap(), None);
        let mut epochs = LeaderEpochs::default();
        epochs.assign(LeaderEpoch::new(3), Offset::new(1200));
        write_durably(&disk, directory, &epochs).unwrap();
        disk.sync_directory(Path::new("/")).unwrap();
        let copy = |is_of_this_boot| {
            Some(EpochCopy {
                epochs: epochs.clone(),
                is_of_this_boot,
            })
        };
        assert_eq!(read_copy(&disk, directory).unwrap(), copy(true));
        disk.restart();
        assert_eq!(read_copy(&disk, directory).unwrap(), copy(false));
        let path = directory.join(LEADER_EPOCH_COPY);
        let size = disk.open(&path, OpenMode::Read).unwrap().size_bytes().unwrap();
        for byte in 0..usize::try_from(size).unwrap() {
            for bit in 0..8 {
                assert!(disk.flip_bit(&path, byte, bit));
                assert_eq!(read_copy(&disk, directory).unwrap(), None, "byte {byte} bit {bit}");
                assert!(disk.flip_bit(&path, byte, bit));
            }
        }
    }
}
