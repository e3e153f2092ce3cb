//! The faults that verification can find in log files, each with an explanation and a remedy.

use std::fmt;
use std::path::PathBuf;

use model::record_batch::BatchError;
use model::{LeaderEpoch, Offset, ProducerId};

use super::batch_file::Unreadable;

/// The severity of a fault.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    /// The log is intact, but an unused file or directory remains.
    Leftover,
    /// The log is intact, but an auxiliary file must be rebuilt from it.
    Repairable,
    /// Records are damaged or missing.
    Damage,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Severity::Leftover => "leftover",
            Severity::Repairable => "repairable",
            Severity::Damage => "damage",
        })
    }
}

/// A fault and where it is.
#[derive(Clone, PartialEq, Debug)]
pub struct Finding {
    pub path: PathBuf,
    /// The first byte in the file.
    pub position: Option<u64>,
    /// The affected offsets: start (inclusive) and end (exclusive).
    pub offsets: Option<(Offset, Offset)>,
    pub fault: Fault,
}

/// A problem in the files of a log.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum Fault {
    #[error("the batch's checksum is wrong")]
    Checksum,
    #[error("{bytes} bytes are not a valid batch: {reason}")]
    Unreadable { bytes: u64, reason: Unreadable },
    #[error("the last {bytes} bytes are an incomplete batch")]
    TornTail { bytes: u64 },
    #[error("the batch starts below the expected offset {expected}")]
    OffsetsGoBack { expected: Offset },
    #[error("the batch's base offset differs from the one it was written with")]
    OffsetMoved,
    #[error("{count} offsets are missing")]
    OffsetGap { count: i64 },
    #[error("the records in the batch cannot be read: {0}")]
    Records(BatchError),
    #[error("the batch is too large to inspect")]
    TooLargeToRead,
    #[error("the leader epoch decreases from {before} to {found}")]
    EpochGoesBack { before: LeaderEpoch, found: LeaderEpoch },
    #[error("the log ends at offset {end}, below the recovery point {recorded}")]
    EndBelowRecoveryPoint { end: Offset, recorded: Offset },

    #[error("the file is missing")]
    IndexMissing,
    #[error("the index has no entry for a log of {log_bytes} bytes")]
    IndexEmpty { log_bytes: u64 },
    #[error("the size of the file, {bytes} bytes, is not a multiple of {entry_bytes}")]
    IndexSize { bytes: u64, entry_bytes: usize },
    #[error("entry {entry} is out of order")]
    IndexOrder { entry: u64 },
    #[error("entry {entry} points past the end of the log")]
    IndexBeyondLog { entry: u64 },
    #[error(
        "entry {entry} maps offset {offset} to position {position}, but the batch that ends at this offset is not \
         there"
    )]
    OffsetIndexEntry { entry: u64, offset: Offset, position: u32 },
    #[error(
        "entry {entry} lists {timestamp} as the largest timestamp up to offset {offset}, which does not match the log"
    )]
    TimeIndexEntry { entry: u64, offset: Offset, timestamp: i64 },
    #[error("the last entry does not have the segment's largest timestamp, {timestamp}")]
    TimeIndexIncomplete { timestamp: i64 },
    #[error("entry {entry} is not an aborted transaction of this segment")]
    TransactionIndexEntry { entry: u64 },
    #[error("the transaction that is aborted at offset {marker} is not listed")]
    TransactionIndexIncomplete { marker: Offset },
    #[error("the list of batch base offsets is corrupt or belongs to another segment")]
    Bases,

    #[error("the producer snapshot cannot be read: {0}")]
    SnapshotUnreadable(String),
    #[error("the producer snapshot is past the log end offset {end}")]
    SnapshotAboveEnd { end: Offset },
    #[error("the producer snapshot does not match the log for producer {producer}")]
    SnapshotDiffers { producer: ProducerId },

    #[error("the leader epochs are malformed or out of order")]
    EpochsMalformed,
    #[error("the file is missing although the log has leader epochs")]
    EpochsMissing,
    #[error("the batch has leader epoch {found}, but the checkpoint lists {listed} for its offset")]
    EpochNotListed { found: LeaderEpoch, listed: ListedEpoch },
    #[error("leader epoch {epoch} starts past the log end offset {end}")]
    EpochAboveEnd { epoch: LeaderEpoch, end: Offset },

    #[error("{0}")]
    CheckpointMalformed(String),
    #[error("the log start offset {recorded} is past the log end offset {end}")]
    LogStartAboveEnd { recorded: Offset, end: Offset },
    #[error("the high watermark {recorded} is past the log end offset {end}")]
    HighWatermarkAboveEnd { recorded: Offset, end: Offset },
    #[error("the cleaner checkpoint {recorded} is past the log end offset {end}")]
    CleanedAboveEnd { recorded: Offset, end: Offset },
    #[error("{0}")]
    MetaProperties(String),
    #[error("the topic's id cannot be read")]
    PartitionMetadata,

    #[error("the file is marked for deletion")]
    DeletedFile,
    #[error("the file belongs to an unfinished compaction")]
    CleanedFile,
    #[error("the file belongs to a compacted segment that was being swapped in")]
    SwapFile,
    #[error("the file was being written to replace another")]
    TemporaryFile,
    #[error("the index belongs to no segment")]
    OrphanIndex,
    #[error("the partition was deleted")]
    DeletedFolder,
    #[error("the partition is not in the cluster's metadata")]
    StrayFolder,
    #[error("the replica was being moved from another directory")]
    FutureFolder,

    #[error("the file cannot be read: {0}")]
    Io(String),
}

/// The epoch that the checkpoint lists for an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedEpoch(pub Option<LeaderEpoch>);

impl fmt::Display for ListedEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(epoch) => epoch.fmt(f),
            None => f.write_str("none"),
        }
    }
}

const REBUILD: &str = "Rebuild it with millstream log rebuild-index";
const NEXT_START: &str = "The node rebuilds the file at its next start";

impl Fault {
    /// A machine-readable name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Fault::Checksum => "checksum",
            Fault::Unreadable { .. } => "unreadable",
            Fault::TornTail { .. } => "torn-tail",
            Fault::OffsetsGoBack { .. } => "offsets-go-back",
            Fault::OffsetMoved => "offset-moved",
            Fault::OffsetGap { .. } => "offset-gap",
            Fault::Records(_) => "records",
            Fault::TooLargeToRead => "too-large-to-read",
            Fault::EpochGoesBack { .. } => "epoch-goes-back",
            Fault::EndBelowRecoveryPoint { .. } => "end-below-recovery-point",
            Fault::IndexMissing => "index-missing",
            Fault::IndexEmpty { .. } => "index-empty",
            Fault::IndexSize { .. } => "index-size",
            Fault::IndexOrder { .. } => "index-order",
            Fault::IndexBeyondLog { .. } => "index-beyond-log",
            Fault::OffsetIndexEntry { .. } => "offset-index-entry",
            Fault::TimeIndexEntry { .. } => "time-index-entry",
            Fault::TimeIndexIncomplete { .. } => "time-index-incomplete",
            Fault::TransactionIndexEntry { .. } => "transaction-index-entry",
            Fault::TransactionIndexIncomplete { .. } => "transaction-index-incomplete",
            Fault::Bases => "bases",
            Fault::SnapshotUnreadable(_) => "snapshot-unreadable",
            Fault::SnapshotAboveEnd { .. } => "snapshot-above-end",
            Fault::SnapshotDiffers { .. } => "snapshot-differs",
            Fault::EpochsMalformed => "epochs-malformed",
            Fault::EpochsMissing => "epochs-missing",
            Fault::EpochNotListed { .. } => "epoch-not-listed",
            Fault::EpochAboveEnd { .. } => "epoch-above-end",
            Fault::CheckpointMalformed(_) => "checkpoint-malformed",
            Fault::LogStartAboveEnd { .. } => "log-start-above-end",
            Fault::HighWatermarkAboveEnd { .. } => "high-watermark-above-end",
            Fault::CleanedAboveEnd { .. } => "cleaned-above-end",
            Fault::MetaProperties(_) => "meta-properties",
            Fault::PartitionMetadata => "partition-metadata",
            Fault::DeletedFile => "deleted-file",
            Fault::CleanedFile => "cleaned-file",
            Fault::SwapFile => "swap-file",
            Fault::TemporaryFile => "temporary-file",
            Fault::OrphanIndex => "orphan-index",
            Fault::DeletedFolder => "deleted-folder",
            Fault::StrayFolder => "stray-folder",
            Fault::FutureFolder => "future-folder",
            Fault::Io(_) => "io",
        }
    }

    #[must_use]
    pub fn severity(&self) -> Severity {
        match self {
            Fault::Checksum
            | Fault::Unreadable { .. }
            | Fault::OffsetsGoBack { .. }
            | Fault::OffsetMoved
            | Fault::OffsetGap { .. }
            | Fault::Records(_)
            | Fault::TooLargeToRead
            | Fault::EpochGoesBack { .. }
            | Fault::EndBelowRecoveryPoint { .. }
            | Fault::LogStartAboveEnd { .. }
            | Fault::HighWatermarkAboveEnd { .. }
            | Fault::MetaProperties(_)
            | Fault::PartitionMetadata
            | Fault::Io(_) => Severity::Damage,
            Fault::DeletedFile
            | Fault::CleanedFile
            | Fault::SwapFile
            | Fault::TemporaryFile
            | Fault::OrphanIndex
            | Fault::DeletedFolder
            | Fault::StrayFolder
            | Fault::FutureFolder => Severity::Leftover,
            _ => Severity::Repairable,
        }
    }

    /// A short explanation of the fault.
    #[must_use]
    pub fn meaning(&self) -> &'static str {
        match self {
            Fault::Checksum | Fault::Unreadable { .. } => {
                "The data changed after it was written, and these records are no longer served. `log dump \
                 --print-records` shows any that are still readable"
            }
            Fault::TornTail { .. } => "A crash interrupted a write. None of it was acknowledged as durable",
            Fault::OffsetsGoBack { .. } => {
                "The base offset, which the checksum does not cover, is wrong, or the same offsets were written twice"
            }
            Fault::OffsetMoved => "The base offset, which the checksum does not cover, is wrong",
            Fault::OffsetGap { .. } => {
                "Records are missing between two batches. This is expected only in a compacted log"
            }
            Fault::Records(_) => "The data is stored as the producer sent it, but it does not contain valid records",
            Fault::TooLargeToRead => "The checksum is valid, but the records were not checked",
            Fault::EpochGoesBack { .. } => {
                "The leader epoch, which the checksum does not cover, is wrong, or the replica's history has diverged"
            }
            Fault::EndBelowRecoveryPoint { .. } => "The end of the log is missing: files were removed or replaced",
            Fault::IndexMissing
            | Fault::IndexEmpty { .. }
            | Fault::IndexSize { .. }
            | Fault::IndexOrder { .. }
            | Fault::IndexBeyondLog { .. }
            | Fault::OffsetIndexEntry { .. } => "No data is lost. Reads are slower because they scan the log",
            Fault::TimeIndexEntry { .. } | Fault::TimeIndexIncomplete { .. } => {
                "No data is lost. Timestamp lookups are slower, and another broker may return wrong results"
            }
            Fault::Bases => "No data is lost. A corrupt base offset within a compaction gap cannot be detected",
            Fault::TransactionIndexEntry { .. } | Fault::TransactionIndexIncomplete { .. } => {
                "No data is lost. Millstream rebuilds the index, but another broker may return aborted records"
            }
            Fault::SnapshotUnreadable(_) | Fault::SnapshotDiffers { .. } => {
                "The state of idempotent producers may be wrong, so retried batches could be accepted as new"
            }
            Fault::SnapshotAboveEnd { .. } => "The snapshot covers records that are no longer in the log",
            Fault::EpochsMalformed
            | Fault::EpochsMissing
            | Fault::EpochNotListed { .. }
            | Fault::EpochAboveEnd { .. } => "Replicas compare these epochs to find where their logs diverge",
            Fault::CheckpointMalformed(_) => "The checkpointed offsets of all partitions are unknown",
            Fault::LogStartAboveEnd { .. } | Fault::HighWatermarkAboveEnd { .. } | Fault::CleanedAboveEnd { .. } => {
                "The checkpoint belongs to an earlier log of the same name, or the end of the log is missing"
            }
            Fault::MetaProperties(_) => "The directory's cluster and node are unknown, so no node can start with it",
            Fault::PartitionMetadata => "The partition's topic is unknown, so the partition is not served",
            Fault::DeletedFile | Fault::CleanedFile | Fault::TemporaryFile | Fault::OrphanIndex => {
                "It uses disk space and is never read"
            }
            Fault::SwapFile => "A crash interrupted the swap, so both the segment and its replacement exist",
            Fault::DeletedFolder => "It uses disk space and is never read",
            Fault::StrayFolder => "The node keeps it so that you can inspect it",
            Fault::FutureFolder => "The move did not finish",
            Fault::Io(_) => "The disk has failed or the file permissions are wrong",
        }
    }

    /// A short description of the remedy.
    #[must_use]
    pub fn advice(&self) -> &'static str {
        match self {
            Fault::Checksum
            | Fault::Unreadable { .. }
            | Fault::OffsetsGoBack { .. }
            | Fault::OffsetMoved
            | Fault::EpochGoesBack { .. }
            | Fault::EndBelowRecoveryPoint { .. } => {
                "Replace the disk if it is faulty. A running node copies these records from another replica. Without \
                 one, seek past these offsets, or stop the node and restore the file from a backup"
            }
            Fault::OffsetGap { .. } => {
                "If the topic was ever compacted, no action is needed. Otherwise stop the node and restore the files \
                 from a backup"
            }
            Fault::Records(_) => "Consumers stop at this batch. Seek past it, or trim the topic to remove it",
            Fault::TooLargeToRead => "Read it with a consumer",
            Fault::TornTail { .. } => "Start the node, which truncates the incomplete batch",
            Fault::IndexMissing
            | Fault::IndexEmpty { .. }
            | Fault::IndexSize { .. }
            | Fault::IndexOrder { .. }
            | Fault::IndexBeyondLog { .. }
            | Fault::OffsetIndexEntry { .. }
            | Fault::TimeIndexEntry { .. }
            | Fault::TimeIndexIncomplete { .. }
            | Fault::TransactionIndexEntry { .. }
            | Fault::TransactionIndexIncomplete { .. }
            | Fault::SnapshotUnreadable(_) => REBUILD,
            Fault::SnapshotDiffers { .. } => {
                "Stop the node, remove the snapshot, and rebuild it with millstream log rebuild-index"
            }
            Fault::SnapshotAboveEnd { .. } | Fault::Bases => "Stop the node and remove the file",
            Fault::EpochsMalformed | Fault::EpochsMissing => NEXT_START,
            Fault::EpochNotListed { .. } | Fault::EpochAboveEnd { .. } => {
                "Stop the node and remove leader-epoch-checkpoint. It is rebuilt from the log"
            }
            Fault::CheckpointMalformed(_) => {
                "Stop the node and remove the file. The next start then reads the logs in full. Check the log start offsets afterwards, and repeat any trims that were lost"
            }
            Fault::LogStartAboveEnd { .. } | Fault::HighWatermarkAboveEnd { .. } | Fault::CleanedAboveEnd { .. } => {
                "If the partition's files were replaced on purpose, no action is needed. Otherwise restore them"
            }
            Fault::MetaProperties(_) => "Restore the file from a backup",
            Fault::PartitionMetadata => {
                "Write two lines to the file: `version: 0` and `topic_id: ID`. Describe the topic to find its id"
            }
            Fault::DeletedFile
            | Fault::CleanedFile
            | Fault::SwapFile
            | Fault::TemporaryFile
            | Fault::OrphanIndex
            | Fault::DeletedFolder
            | Fault::FutureFolder => "The node removes it, after file.delete.delay.ms or when it starts",
            Fault::StrayFolder => "Move or remove it once you are sure that it is not needed",
            Fault::Io(_) => "Check the file permissions and the system log. Replace the disk if it is faulty",
        }
    }
}
