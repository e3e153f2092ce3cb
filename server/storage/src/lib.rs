//! Partition logs on disk: segments, indexes, producer state, transactions, leader epochs, checkpoints and recovery.
//!
//! The files are byte for byte compatible with Apache Kafka 4.4.0. The crate is deterministic and synchronous. Time is
//! an argument and the disk is a trait, so the same code runs on a real disk and on a simulated disk with faults.

mod arrival_times;
mod batch_bases;
mod checkpoint;
pub mod compaction;
pub mod disk;
mod epoch_files;
mod file_names;
mod index_search;
pub mod inspect;
mod leader_epochs;
pub mod log_directory;
mod log_reader;
mod offset_index;
mod options;
mod partition_log;
mod producer_state;
mod quarantine;
mod recovery;
pub mod relocation;
mod retention;
mod scan;
mod scrub;
mod segment;
mod segment_list;
mod survey;
mod time_index;
mod transactions;
pub mod transfer;

pub use checkpoint::{
    CLEANER_CHECKPOINT, CheckpointError, HIGH_WATERMARK_CHECKPOINT, IN_SYNC_EPOCH_CHECKPOINT, LOG_START_CHECKPOINT,
    Offsets, RECOVERY_POINT_CHECKPOINT, read_checkpoint, write_checkpoint,
};
pub use disk::{Disk, File, GuardedDisk, RealDisk, SimDisk};
pub use leader_epochs::{EpochEnd, EpochStart, LeaderEpochs};
pub use log_directory::LogDirectory;
pub use log_reader::{
    DamagedRange, LogReader, PinnedLog, Read, ReadError, ReadRequest, ReadSource, SegmentBytes, TimestampOffset,
};
pub use options::{CompressionPolicy, Durability, LogOptions};
pub use partition_log::{
    AppendAs, AppendError, Appended, IncomingBatch, Origin, PartitionLog, SyncDone, SyncHandle, ValidatedBatch,
};
pub use producer_state::{ActiveProducer, DuplicateBatch, ProducerError, ProducerStates};
pub use recovery::{OpenError, Recovery, Start, WrongLogStart};
pub use retention::{DeleteRecordsError, Removed};
pub use scrub::Scrubbed;
pub use segment::Wait;
pub use transactions::AbortedTransaction;
