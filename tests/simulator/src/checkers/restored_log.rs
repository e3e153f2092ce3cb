//! Restores a partition of a point to a new disk, and reads it for the checkers.

use std::path::Path;

use archive::{ArchivedLog, restore_log};
use model::record_batch::BatchHeader;
use model::{BrokerId, Offset, Timestamp};
use replication::Replica;
use storage::{LogOptions, PartitionLog, SimDisk, Start};

use crate::backups::bucket::Objects;
use crate::backups::host::finish;
use crate::batches::{Content, Record, for_each_batch, visible_records};

const READ_BYTES_MAX: usize = 1 << 16;

pub(super) struct RestoredLog {
    pub(super) start: Offset,
    pub(super) stable: Offset,
    pub(super) end: Offset,
    pub(super) is_compacted: bool,
    pub(super) batches: Vec<BatchHeader>,
    /// What a committed read returns.
    pub(super) visible: Vec<Record>,
    /// The records from the last stable offset on. A decided transaction can still make them visible.
    pub(super) unstable: Vec<Record>,
}

impl RestoredLog {
    pub(super) fn of(objects: &Objects, archived: &ArchivedLog, now: Timestamp) -> anyhow::Result<Self> {
        let options = LogOptions {
            compact: archived.has_gaps,
            ..LogOptions::default()
        };
        let (mut log, _) = PartitionLog::open(SimDisk::new(0), Path::new("/restored"), options, Start::default(), now)?;
        finish(restore_log(objects, archived, &mut log, now))?;

        let start = log.log_start_offset();
        let end = log.log_end_offset();
        anyhow::ensure!(
            (start, end) == (archived.start, archived.end()),
            "the log reaches from {start} to {end}"
        );
        let replica = Replica::open(BrokerId::new(1), log, end)?;
        let stable = replica.last_stable_offset();

        let mut batches = Vec::new();
        let mut unstable = Vec::new();
        for_each_batch(replica.log(), start..end, |batch| {
            batches.push(batch.header);
            if batch.header.last_offset() >= stable {
                unstable.extend(Content::of(batch)?.records);
            }
            Ok(())
        })?;

        Ok(RestoredLog {
            start,
            stable,
            end,
            is_compacted: archived.has_gaps,
            batches,
            visible: visible_records(&replica, start, READ_BYTES_MAX)?,
            unstable,
        })
    }
}
