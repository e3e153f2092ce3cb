//! The follower of one epoch: where it fetches from, and how the leader's answer changes its log.
//!
//! - A fetch acknowledges everything below its offset. With `fsync` durability, a follower therefore fetches only when
//!   its log is synced.
//! - A follower truncates only where the leader's epochs differ from its own, never to its high watermark, which may be
//!   behind the leader's (KIP-101, KIP-279). The next three rules are the exceptions.
//! - It copies the log again from the start if the leader has removed tombstones that it lacks. If the leader does not tell,
//!   any record that compaction has removed beyond the follower's end may have been a tombstone. Transaction markers
//!   count as tombstones.
//! - A leader that has copied a gap does not know where in it an epoch began, so its epochs may not confirm the end of a
//!   compacted log. The follower then drops the records that it does not know to be committed.
//! - It copies a compacted log again after an election that has lost committed records. One of the two logs may lack values
//!   that those records had replaced. An unfinished copy may lack them although all its records are the leader's.
//! - It saves the records that it drops if they may have been committed.
//! - It takes the leader's high watermark only from an answer that confirms its log.

use std::io;

use model::record_batch::{BatchError, BatchHeader, Batches};
use model::{Arrivals, ErrorCode, LeaderEpoch, Offset, Timestamp};
use storage::{AppendError, DeleteRecordsError, Disk, EpochEnd, PartitionLog};

use crate::fetch::{FetchPosition, Fetched, LogEnds};
use crate::high_watermark::{batch_end, counted};
use crate::tombstones::{RemovedTombstones, compacted_to};

/// The time between two attempts at a copy that takes too long.
const COPY_PAUSE_MS: u64 = 5000;

/// Durably lowers the log's checkpoints to an offset. It is called before records are removed from there on.
pub(crate) type LowerCheckpoints<'a> = dyn FnMut(Offset) -> io::Result<()> + 'a;

/// Why a follower made no progress. It fetches again after a delay.
#[derive(Debug, thiserror::Error)]
pub enum FollowError {
    #[error("the leader refused the fetch: {0}")]
    Refused(ErrorCode),
    #[error("the log directory is full")]
    DiskFull,
    #[error(
        "the copy of this compacted log starts over, because it took longer than delete.retention.ms and the leader may have \
         removed tombstones meanwhile; raise delete.retention.ms of the topic until the replica is in sync"
    )]
    CopyTooSlow,
    #[error("cannot append the leader's records")]
    Append(#[from] AppendError),
    #[error("cannot advance the log start offset")]
    LogStart(#[from] DeleteRecordsError),
    #[error("cannot truncate the log")]
    Truncate(#[from] io::Error),
}

/// The worst election since a follower's last record was written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissedElection {
    Clean,
    /// It has lost committed records if one of the logs was a snapshot.
    Comparison,
    Unclean,
}

#[derive(Debug)]
pub(crate) struct Follower {
    leader_epoch: LeaderEpoch,
    /// The leader's high watermark in its last answer that confirmed this log.
    leader_high_watermark: Offset,
    pub(crate) has_heard_leader: bool,
    /// When the replica began to copy the whole log from this leader, if it is not in sync yet. Gaps are expected then.
    pub(crate) copy_began: Option<Timestamp>,
    copy_failed: Option<Timestamp>,
    /// Whether this leader has continued the log.
    has_appended: bool,
    /// The first offset of the records that were saved last, until the caller has taken it.
    pub(crate) saved_from: Option<Offset>,
}

impl Follower {
    pub(crate) fn new(leader_epoch: LeaderEpoch) -> Self {
        Follower {
            leader_epoch,
            leader_high_watermark: Offset::ZERO,
            has_heard_leader: false,
            copy_began: None,
            copy_failed: None,
            has_appended: false,
            saved_from: None,
        }
    }

    pub(crate) fn leader_high_watermark(&self) -> Offset {
        self.leader_high_watermark
    }

    /// Returns the position of a fetch from `offset`, or `None` until the log is synced up to there.
    pub(crate) fn position<D: Disk>(&self, log: &PartitionLog<D>, offset: Offset) -> Option<FetchPosition> {
        let is_durable = counted(log.options().durability, log.synced_offset(), offset) >= offset;
        is_durable.then(|| FetchPosition {
            leader_epoch: Some(self.leader_epoch),
            offset,
            last_epoch: Offset::from_wire(offset.get() - 1).and_then(|last| log.reader().epoch_of(last)),
            log_start_offset: log.log_start_offset(),
        })
    }

    /// Whether the log has gaps but not the records that caused them, and an election may have lost those records.
    pub(crate) fn has_doubtful_gaps<D: Disk>(&self, log: &PartitionLog<D>, missed: MissedElection) -> bool {
        let is_unfinished = !is_empty(log) && log.log_end_offset() < log.reader().complete_at();
        is_unfinished && missed != MissedElection::Clean && self.copy_began.is_none() && !self.has_appended
    }

    /// Applies the answer to a fetch from `asked`. An answer for another epoch or offset is ignored. Records below
    /// `high_watermark` are committed. The high watermark lags, after a crash by seconds, so any record may be.
    pub(crate) fn on_fetched<D: Disk>(
        &mut self,
        log: &mut PartitionLog<D>,
        (high_watermark, missed, is_electable): (Offset, MissedElection, bool),
        asked: FetchPosition,
        fetched: &Fetched,
        now: Timestamp,
        lower: &mut LowerCheckpoints<'_>,
    ) -> Result<(), FollowError> {
        let is_probe = asked.offset == Offset::MAX && !is_electable && self.has_doubtful_gaps(log, missed);
        if asked.leader_epoch != Some(self.leader_epoch) || (asked.offset != log.log_end_offset() && !is_probe) {
            return Ok(());
        }
        let committed = match missed {
            MissedElection::Clean => high_watermark,
            MissedElection::Comparison | MissedElection::Unclean => asked.offset,
        };
        match fetched {
            Fetched::Records {
                records,
                ends,
                tombstones,
                arrivals,
            } => {
                if self
                    .copy_failed
                    .is_some_and(|at| now.millis().abs_diff(at.millis()) < COPY_PAUSE_MS)
                {
                    return Err(FollowError::CopyTooSlow);
                }
                let next_epoch = BatchHeader::parse(records).ok().and_then(|first| first.leader_epoch());
                let may_end_in_gap =
                    log.options().compact && high_watermark < asked.offset && asked.offset < ends.high_watermark;
                // A full response leaves the records for the next one. Only their epoch can confirm the end of this log.
                if may_end_in_gap && records.is_empty() && !self.has_appended {
                    return Ok(());
                }
                let is_unconfirmed = next_epoch > asked.last_epoch && *tombstones != RemovedTombstones::None;
                if is_unconfirmed && may_end_in_gap {
                    match committed_end(log, high_watermark) {
                        None => {
                            self.save_if_committed(log, high_watermark, committed)?;
                            return Ok(restart(log, ends.log_start_offset, now, lower)?);
                        }
                        Some(end) if end < asked.offset => return self.truncate(log, end, committed, now, lower),
                        Some(_) => {}
                    }
                }
                if is_empty(log) {
                    self.copy_began = Some(now);
                }
                let is_behind = asked.offset < ends.high_watermark && self.copy_began.is_none();
                if missed == MissedElection::Unclean && log.reader().may_have_gaps() && is_behind {
                    return Ok(restart(log, ends.log_start_offset, now, lower)?);
                }
                if !records.is_empty() && self.has_missed_tombstones(log, records, *tombstones, now)? {
                    let was_too_slow = self.copy_began.is_some() && *tombstones == RemovedTombstones::Untold;
                    restart(log, ends.log_start_offset, now, lower)?;
                    self.copy_failed = was_too_slow.then_some(now);
                    return Ok(());
                }
                self.append(log, (records, arrivals), *ends, now, lower)?;
                self.has_appended |= log.log_end_offset() > asked.offset;
                self.leader_high_watermark = ends.high_watermark;
                let committed = ends.high_watermark.min(log.log_end_offset());
                log.delete_records_before(ends.log_start_offset.min(committed), committed)?;
                Ok(())
            }
            Fetched::Diverged(leader_end) => {
                let target = common_end(log, *leader_end);
                // A crash may have lowered the high watermark. An electable replica must keep its committed records.
                let may_have_lost = missed != MissedElection::Clean && !is_electable && target < asked.offset;
                if (log.reader().may_have_gaps() || is_probe) && (target < high_watermark || may_have_lost) {
                    // The leader has never heard of an epoch if it has copied a gap in place of all its records.
                    let is_erased_epoch = high_watermark <= leader_end.end_offset && missed == MissedElection::Clean;
                    if !is_erased_epoch && target < log.log_end_offset() {
                        self.save(log, target)?;
                    }
                    return Ok(restart(log, log.log_start_offset(), now, lower)?);
                }
                self.truncate(log, target, committed, now, lower)
            }
            // The leader has deleted all that this log holds.
            Fetched::OutOfRange {
                log_start_offset: Some(start),
            } if *start > asked.offset || is_empty(log) => Ok(restart(log, *start, now, lower)?),
            // The epochs do not explain the difference, so nothing is removed.
            Fetched::OutOfRange { .. } => Err(FollowError::Refused(ErrorCode::OffsetOutOfRange)),
            Fetched::Refused(code) => Err(FollowError::Refused(*code)),
        }
    }

    fn truncate<D: Disk>(
        &mut self,
        log: &mut PartitionLog<D>,
        target: Offset,
        committed: Offset,
        now: Timestamp,
        lower: &mut LowerCheckpoints<'_>,
    ) -> Result<(), FollowError> {
        self.save_if_committed(log, target, committed)?;
        lower(target)?;
        Ok(log.truncate_to(target, now, lower).map(drop)?)
    }

    /// After an unclean election, the records from `from` on may be the last copy of acknowledged ones.
    fn save_if_committed<D: Disk>(&mut self, log: &PartitionLog<D>, from: Offset, committed: Offset) -> io::Result<()> {
        if from < committed {
            self.save(log, from)?;
        }
        Ok(())
    }

    fn save<D: Disk>(&mut self, log: &PartitionLog<D>, from: Offset) -> io::Result<()> {
        log.save_tail(from, self.leader_epoch)?;
        self.saved_from = Some(from);
        Ok(())
    }

    /// Whether the log may have records whose tombstones the leader no longer has. Otherwise the log is about to lack the same
    /// tombstones as the leader's, and notes that.
    fn has_missed_tombstones<D: Disk>(
        &self,
        log: &mut PartitionLog<D>,
        records: &[u8],
        tombstones: RemovedTombstones,
        now: Timestamp,
    ) -> io::Result<bool> {
        let (removed_to, end) = (log.reader().tombstones_removed_to(), log.log_end_offset());
        let reported = match tombstones {
            RemovedTombstones::Below(offset) => offset,
            _ => Offset::ZERO,
        };
        // A value that is copied now keeps its tombstone for at least this long.
        let retention_ms = log.options().compaction.delete_retention_ms;
        let is_recent = |began: Timestamp| now.millis().saturating_sub(began.millis()) <= retention_ms;
        let (leader_removed_to, is_new_copy) = match (tombstones, log.options().compact) {
            (RemovedTombstones::InOldGaps, true) => (compacted_to(records, end), self.copy_began.is_some()),
            (RemovedTombstones::Untold, true) => (compacted_to(records, end), self.copy_began.is_some_and(is_recent)),
            _ => (reported, is_empty(log)),
        };
        // A marker goes when the last record of its transaction has gone, so not in offset order. An earlier leader that had
        // removed later tombstones may still have had the records.
        let may_lack_marker = !self.has_appended && log.producers().first_unstable_offset().is_some();
        let complete_to = if may_lack_marker { end } else { end.max(removed_to) };
        if leader_removed_to > complete_to && !is_new_copy {
            return Ok(true);
        }
        // Beyond its end, the log may have noted more for an earlier leader than holds for this one.
        let next = removed_to.min(end).max(reported);
        if next != removed_to {
            log.set_tombstones_removed_to(next)?;
        }
        Ok(false)
    }

    fn append<D: Disk>(
        &self,
        log: &mut PartitionLog<D>,
        (records, arrivals): (&[u8], &Arrivals),
        leader: LogEnds,
        now: Timestamp,
        lower: &mut LowerCheckpoints<'_>,
    ) -> Result<(), FollowError> {
        let records = self.usable(records).map_err(AppendError::from)?;
        let Ok(first) = BatchHeader::parse(records) else {
            return Ok(());
        };
        // DeleteRecords can put a log start offset inside a batch. All records before that offset are deleted.
        if first.first_offset() < log.log_end_offset()
            && log.log_end_offset() <= leader.log_start_offset.max(log.log_start_offset())
        {
            restart(log, first.first_offset(), now, lower)?;
        }
        if log.options().compact && compacted_to(records, log.log_end_offset()) > Offset::ZERO {
            // Only committed records replace others.
            log.set_complete_at(leader.high_watermark.max(log.reader().complete_at()))?;
        }
        log.append_as_follower(records, arrivals.as_slice(), now)?;
        Ok(())
    }

    /// Returns the leading batches that are complete and not from a later epoch. Kafka cuts an answer at its size limit,
    /// and may send what it has copied from its successor (KAFKA-18723).
    fn usable<'r>(&self, records: &'r [u8]) -> Result<&'r [u8], BatchError> {
        let mut size = 0;
        for batch in Batches::new(records) {
            match batch {
                Ok(batch) if batch.header.leader_epoch() <= Some(self.leader_epoch) => size += batch.bytes().len(),
                Ok(_) | Err(BatchError::Truncated { .. }) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(&records[..size])
    }
}

/// Returns an offset after which the two logs certainly differ. The next fetch checks the part before it.
fn common_end<D: Disk>(log: &PartitionLog<D>, leader_end: EpochEnd) -> Offset {
    let own = log.reader().end_of_epoch(leader_end.epoch);
    let own_end = own.map_or(log.log_end_offset(), |own| own.end_offset);
    own_end.min(leader_end.end_offset)
}

/// The end of the batch that reaches the high watermark, which can lie in a gap. `None` if no such batch can be read.
fn committed_end<D: Disk>(log: &PartitionLog<D>, high_watermark: Offset) -> Option<Offset> {
    Some(batch_end(log, Offset::from_wire(high_watermark.get() - 1)?)?.max(high_watermark))
}

fn is_empty<D: Disk>(log: &PartitionLog<D>) -> bool {
    log.log_start_offset() == log.log_end_offset()
}

fn restart<D: Disk>(
    log: &mut PartitionLog<D>,
    start: Offset,
    now: Timestamp,
    lower: &mut LowerCheckpoints<'_>,
) -> io::Result<()> {
    // A crash can leave any prefix of the segments, so no checkpoint may promise records.
    lower(Offset::ZERO)?;
    log.restart_at(start, now, lower)?;
    log.set_complete_at(Offset::ZERO)
}
