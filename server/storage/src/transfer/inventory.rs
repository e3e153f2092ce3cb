//! Lists the contents of a log directory: the partitions and files to copy, and the entries to skip.

use std::io;
use std::path::{Path, PathBuf};

use model::{LeaderEpoch, TopicId};

use super::{LOST_AND_FOUND, TransferError};
use crate::checkpoint::{
    CLEANER_CHECKPOINT, HIGH_WATERMARK_CHECKPOINT, IN_SYNC_EPOCH_CHECKPOINT, LOG_START_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT, is_copy, read_checkpoint,
};
use crate::disk::{DirectoryEntry, Disk, File, OpenMode, RESERVE_FILE, read_file_if_there};
use crate::file_names::{
    ARRIVAL_TIMES, CLEANED_SUFFIX, DELETED_SUFFIX, Kind, LEADER_EPOCH_CHECKPOINT, LEADER_EPOCH_COPY,
    REMOVED_TOMBSTONES, SEGMENT_LIST, SWAP_SUFFIX, TEMPORARY_SUFFIX,
};
use crate::leader_epochs::LeaderEpochs;
use crate::log_directory::{
    CLEAN_SHUTDOWN_FILE, Folder, FolderKind, KNOWN_TIME_FILE, LOCK_FILE, META_PROPERTIES, PARTITION_METADATA,
    SMALL_FILE_BYTES_MAX, parse_partition_metadata,
};
use crate::quarantine::QUARANTINE_FILE;
use crate::relocation::MOVE_FILE;

/// The size of the largest leader epoch checkpoint that is read.
const EPOCHS_BYTES_MAX: usize = 64 << 20;

/// The contents of a log directory.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// Whether the last shutdown was clean.
    pub clean: bool,
    /// Partitions in use and those set aside as strays, by name.
    pub partitions: Vec<PartitionFolder>,
    /// The entries under the directory that are not copied.
    pub left_out: Vec<LeftOut>,
}

/// A partition directory.
#[derive(Clone, Debug)]
pub struct PartitionFolder {
    pub folder: Folder,
    /// `None` if the directory has no topic id.
    pub topic_id: Option<TopicId>,
    /// The leader epoch of the last write.
    pub latest_epoch: Option<LeaderEpoch>,
    /// Whether a Millstream node has quarantined part of the log.
    pub is_quarantined: bool,
    pub files: Vec<FileToCopy>,
}

/// A file of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileToCopy {
    pub name: String,
    pub size_bytes: u64,
    /// The file is the log of a sealed segment, which is never written to.
    pub is_complete_log: bool,
    /// The file is specific to Millstream and can be rebuilt.
    pub is_own: bool,
}

/// An entry that is not copied.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LeftOut {
    /// It was being created or deleted when the node stopped, and the node would remove it.
    Leftover(PathBuf),
    /// A replica being moved between log directories.
    Future(PathBuf),
    /// It does not belong in a log directory.
    Unknown(PathBuf),
}

/// Lists a log directory, skipping the names in `apart`.
///
/// # Errors
/// Fails if the directory cannot be read, or if a checkpoint or `partition.metadata` is malformed.
pub fn stock<D: Disk>(disk: &D, directory: &Path, apart: &[&str]) -> Result<Inventory, TransferError> {
    let mut inventory = Inventory {
        clean: exists(disk, &directory.join(CLEAN_SHUTDOWN_FILE))?,
        ..Inventory::default()
    };
    // A corrupt checkpoint is left for the owning node, which rebuilds it at its next start.
    for name in [
        RECOVERY_POINT_CHECKPOINT,
        LOG_START_CHECKPOINT,
        HIGH_WATERMARK_CHECKPOINT,
    ] {
        read_checkpoint(disk, directory, name)?;
    }
    for entry in list(disk, directory)? {
        let path = directory.join(&entry.name);
        if apart.contains(&entry.name.as_str()) || entry.name == LOST_AND_FOUND {
            continue;
        }
        if !entry.is_directory {
            inventory.left_out.extend(left_out_file(&path, &entry.name));
            continue;
        }
        match Folder::parse(&entry.name) {
            None => inventory.left_out.push(LeftOut::Unknown(path)),
            Some(folder) => match folder.kind {
                FolderKind::Deleted => inventory.left_out.push(LeftOut::Leftover(path)),
                FolderKind::Future => inventory.left_out.push(LeftOut::Future(path)),
                FolderKind::Partition | FolderKind::Stray => {
                    let partition = partition(disk, &path, folder, &mut inventory.left_out)?;
                    inventory.partitions.push(partition);
                }
            },
        }
    }
    Ok(inventory)
}

/// The checkpoints of a log directory, which are copied unchanged.
pub(super) const CHECKPOINTS: [&str; 4] = [
    RECOVERY_POINT_CHECKPOINT,
    LOG_START_CHECKPOINT,
    HIGH_WATERMARK_CHECKPOINT,
    CLEANER_CHECKPOINT,
];

fn left_out_file(path: &Path, name: &str) -> Option<LeftOut> {
    let known = [
        CLEAN_SHUTDOWN_FILE,
        KNOWN_TIME_FILE,
        IN_SYNC_EPOCH_CHECKPOINT,
        LOCK_FILE,
        META_PROPERTIES,
        RESERVE_FILE,
    ];
    if CHECKPOINTS.contains(&name) || is_copy(name) || known.contains(&name) {
        return None;
    }
    Some(match name.ends_with(TEMPORARY_SUFFIX) {
        true => LeftOut::Leftover(path.to_owned()),
        false => LeftOut::Unknown(path.to_owned()),
    })
}

fn partition<D: Disk>(
    disk: &D,
    path: &Path,
    folder: Folder,
    left_out: &mut Vec<LeftOut>,
) -> Result<PartitionFolder, TransferError> {
    let entries = list(disk, path)?;
    let mut partition = PartitionFolder {
        topic_id: None,
        latest_epoch: None,
        is_quarantined: entries.iter().any(|entry| entry.name == QUARANTINE_FILE),
        files: Vec::new(),
        folder,
    };
    let parsed = entries.iter().filter_map(|entry| Kind::parse(&entry.name));
    let last_log = parsed
        .filter(|(kind, _)| *kind == Kind::Log)
        .map(|(_, offset)| offset)
        .max();
    for entry in &entries {
        let file = path.join(&entry.name);
        let kind = Kind::parse(&entry.name);
        if entry.is_directory || !is_taken(&entry.name) {
            left_out.push(match is_leftover(&entry.name) {
                true => LeftOut::Leftover(file),
                false => LeftOut::Unknown(file),
            });
            continue;
        }
        let size_bytes = disk
            .open(&file, OpenMode::Read)
            .and_then(|opened| opened.size_bytes())
            .map_err(TransferError::io(&file))?;
        partition.files.push(FileToCopy {
            name: entry.name.clone(),
            size_bytes,
            is_complete_log: matches!(kind, Some((Kind::Log, offset)) if Some(offset) < last_log),
            is_own: is_own(&entry.name),
        });
    }
    if let Some(bytes) = read_if_there(disk, &path.join(PARTITION_METADATA), SMALL_FILE_BYTES_MAX)? {
        let name = || TransferError::PartitionMetadata(partition.folder.name.clone());
        partition.topic_id = Some(parse_partition_metadata(&bytes).ok_or_else(name)?);
    }
    if let Some(bytes) = read_if_there(disk, &path.join(LEADER_EPOCH_CHECKPOINT), EPOCHS_BYTES_MAX)? {
        // A malformed checkpoint is rebuilt from the batches when the log is opened.
        let epochs = LeaderEpochs::from_text(&String::from_utf8_lossy(&bytes));
        partition.latest_epoch = epochs.and_then(|epochs| Some(epochs.latest()?.epoch));
    }
    Ok(partition)
}

/// Whether to copy a file. Segments, snapshots, partition metadata and the cleaner's `.swap` files are copied.
fn is_taken(name: &str) -> bool {
    let name = name.strip_suffix(SWAP_SUFFIX).unwrap_or(name);
    Kind::parse(name).is_some() || [LEADER_EPOCH_CHECKPOINT, PARTITION_METADATA].contains(&name) || is_own(name)
}

fn is_own(name: &str) -> bool {
    let name = name.strip_suffix(SWAP_SUFFIX).unwrap_or(name);
    matches!(Kind::parse(name), Some((Kind::Bases | Kind::TransactionSum, _)))
        || [
            ARRIVAL_TIMES,
            LEADER_EPOCH_COPY,
            QUARANTINE_FILE,
            REMOVED_TOMBSTONES,
            SEGMENT_LIST,
        ]
        .contains(&name)
}

fn is_leftover(name: &str) -> bool {
    let suffixes = [DELETED_SUFFIX, CLEANED_SUFFIX, TEMPORARY_SUFFIX];
    name == MOVE_FILE || suffixes.iter().any(|suffix| name.ends_with(suffix))
}

fn list<D: Disk>(disk: &D, path: &Path) -> Result<Vec<DirectoryEntry>, TransferError> {
    disk.list(path).map_err(TransferError::io(path))
}

pub(super) fn exists<D: Disk>(disk: &D, path: &Path) -> Result<bool, TransferError> {
    match disk.open(path, OpenMode::Read) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(TransferError::io(path)(error)),
    }
}

fn read_if_there<D: Disk>(disk: &D, path: &Path, size_max: usize) -> Result<Option<Vec<u8>>, TransferError> {
    read_file_if_there(disk, path, size_max).map_err(TransferError::io(path))
}
