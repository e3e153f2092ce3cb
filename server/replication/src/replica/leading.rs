//! The inputs of a replica that leads.

use std::time::Duration;

use bytes::Bytes;
use model::record_batch::Batches;
use model::{ErrorCode, LeaderEpoch, Monotonic, Offset, ProducerId, Timestamp};
use storage::{
    AppendError, Appended, DeleteRecordsError, Disk, IncomingBatch, LogReader, Origin, ReadError, ReadRequest, Wait,
};

use super::{Effect, Replica, Role};
use crate::fetch::{FetchPosition, Fetched, FollowerIdentity, LogEnds};
use crate::fetch_session::SessionRead;
use crate::in_sync_replicas::{Proposal, ProposalOutcome};
use crate::leader::{FollowerStatus, Leader};
use crate::refused_batches::{IN_FLIGHT_MAX, ProducerHistory};
use crate::tombstones::RemovedTombstones;
use crate::waiters::WaiterId;

/// A batch to append.
#[derive(Clone, Copy, Debug)]
pub struct Produced<'a> {
    pub batch: IncomingBatch<'a>,
    /// Whether to return a [`WaiterId`] that is reached when the records are committed. None is returned if they
    /// already are.
    pub wait: bool,
}

type AppendOutcome = Result<(Appended, Option<WaiterId>), AppendError>;

/// An accepted follower fetch. Its records can be read without the replica.
#[derive(Clone, Copy, Debug)]
pub struct FollowerRead {
    ends: LogEnds,
    log_end: Offset,
}

impl<D: Disk> Replica<D> {
    /// Appends batches from `origin`, in one write if possible. Returns the outcome of each.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if this replica does not lead.
    pub fn append_all(
        &mut self,
        produced: &[Produced<'_>],
        origin: Origin,
        now: Timestamp,
        effects: &mut Vec<Effect>,
    ) -> Result<Vec<AppendOutcome>, ErrorCode> {
        self.leader()?;
        if self.offline {
            return Ok(produced.iter().map(|_| Err(AppendError::Offline)).collect());
        }
        let batches = produced.iter().map(|produced| produced.batch);
        let appended = self.log.append_all(batches, self.state.leader_epoch, origin, now);
        let has_changed = appended.iter().any(Result::is_ok);
        if has_changed {
            self.wake_followers(effects);
            self.advance(effects);
        }
        let outcomes = appended.into_iter().zip(produced).map(|(appended, produced)| {
            let appended = appended?;
            // A duplicate may have been committed long ago, or not yet.
            let end = appended.last_offset.plus(1);
            if !produced.wait {
                self.acknowledged_end = self.acknowledged_end.max(end);
            }
            let waits = produced.wait && end > self.high_watermark;
            Ok((appended, waits.then(|| self.producers.add(end, &mut self.numbers))))
        });
        let outcomes = outcomes.collect();
        if has_changed {
            self.want_sync(effects);
        }
        Ok(outcomes)
    }

    /// Registers a waiter for the records that were acknowledged before their commit, if they lack only this replica's
    /// own sync. Kafka commits such records as it appends them, so clients expect to find them.
    pub fn wait_for_acknowledged(&mut self, effects: &mut Vec<Effect>) -> Option<WaiterId> {
        let end = self.acknowledged_end.min(self.log.log_end_offset());
        let commits_alone = self.is_leader() && self.state.in_sync == [self.broker] && self.state.has_enough_in_sync();
        if !commits_alone || self.offline || end <= self.high_watermark {
            return None;
        }
        let waiter = self.producers.add(end, &mut self.numbers);
        self.want_sync(effects);
        Some(waiter)
    }

    /// Returns what this replica knows about the earlier batches of a producer.
    #[must_use]
    pub fn producer_history(&self, producer: ProducerId, now: Monotonic) -> ProducerHistory {
        if self.log.producers().contains(producer) {
            return ProducerHistory::Known;
        }
        let is_new = |at| self.state.leader_epoch > LeaderEpoch::ZERO && now.since(at) < IN_FLIGHT_MAX;
        match self.leader().map(Leader::elected_at) {
            _ if self.log.log_end_offset() == Offset::ZERO => ProducerHistory::Doubtful,
            Ok(elected_at) if is_new(elected_at) => ProducerHistory::NewLeader(elected_at),
            Ok(_) => ProducerHistory::Unknown,
            Err(_) => ProducerHistory::Doubtful,
        }
    }

    /// Returns the high watermark once it is at least as high as that of every earlier leader (KIP-207).
    ///
    /// # Errors
    /// OFFSET_NOT_AVAILABLE until then. NOT_LEADER_OR_FOLLOWER if this replica does not lead.
    pub fn latest_offset(&self) -> Result<Offset, ErrorCode> {
        match self.high_watermark >= self.leader()?.epoch_start() {
            true => Ok(self.high_watermark),
            false => Err(ErrorCode::OffsetNotAvailable),
        }
    }

    /// Advances the log start offset. Returns a waiter if an in-sync follower has yet to do the same.
    ///
    /// # Errors
    /// If this replica does not lead, `offset` is above the high watermark or the disk fails.
    pub fn delete_records_before(
        &mut self,
        offset: Offset,
        effects: &mut Vec<Effect>,
    ) -> Result<Option<WaiterId>, ErrorCode> {
        let low_watermark = self.leader()?.low_watermark(&self.state, offset);
        match self.log.delete_records_before(offset, self.high_watermark) {
            Ok(_) => self.wake_followers(effects),
            Err(DeleteRecordsError::AboveHighWatermark { .. }) => return Err(ErrorCode::OffsetOutOfRange),
            Err(DeleteRecordsError::Io(_)) => return Err(ErrorCode::KafkaStorageError),
        }
        Ok((low_watermark < offset).then(|| self.deletions.add(offset, &mut self.numbers)))
    }

    /// Checks a follower's position against the log and records its progress.
    ///
    /// # Errors
    /// The answer for the follower, if it cannot continue from there.
    pub fn on_follower_fetch(
        &mut self,
        mut follower: FollowerIdentity,
        read: &SessionRead,
        now: Monotonic,
        effects: &mut Vec<Effect>,
    ) -> Result<FollowerRead, Fetched> {
        self.check_follower(follower, read.position).map_err(Fetched::Refused)?;
        self.check_position(read.position)?;
        follower.may_join &= self.torn_from().is_none();
        let log_end = self.log.log_end_offset();
        if let (Role::Leader(leader), true) = (&mut self.role, read.is_fresh) {
            leader.on_fetch(&self.state, follower, read.position, self.high_watermark, log_end, now);
            self.advance(effects);
        }
        Ok(FollowerRead {
            ends: LogEnds {
                log_start_offset: self.log.log_start_offset(),
                last_stable_offset: self.last_stable_offset(),
                high_watermark: self.high_watermark,
            },
            log_end,
        })
    }

    /// Checks that a reader has seen only records of this log. Two logs that have the same epoch at the same offset are
    /// equal up to there.
    ///
    /// # Errors
    /// The answer for the reader, if it cannot continue from there.
    pub fn check_position(&self, position: FetchPosition) -> Result<(), Fetched> {
        let start = self.log.log_start_offset();
        let out_of_range = || Fetched::OutOfRange {
            log_start_offset: Some(start),
        };
        if let Some(last_epoch) = position.last_epoch.filter(|_| position.offset >= start) {
            let end = self.log.reader().end_of_epoch(last_epoch).ok_or_else(out_of_range)?;
            if end.epoch < last_epoch || end.end_offset < position.offset {
                return Err(Fetched::Diverged(end));
            }
        }
        match (start..=self.log.log_end_offset()).contains(&position.offset) {
            true => Ok(()),
            false => Err(out_of_range()),
        }
    }

    /// Checks for followers that have lagged for `lag_max`. Call this several times a second.
    pub fn on_tick(&mut self, lag_max: Duration, now: Monotonic, effects: &mut Vec<Effect>) {
        // An offline leader refuses its followers. They must stay in sync to take over.
        let is_online = !self.offline && !self.log.is_offline();
        if let (Role::Leader(leader), true) = (&mut self.role, is_online) {
            leader.on_tick(&self.state, self.log.log_end_offset(), lag_max, now);
            leader.markers.forget_expired(self.log.producers());
            self.advance(effects);
        }
    }

    /// Returns the proposal to send, if any. The caller reports its outcome to [`Replica::on_proposal_outcome`].
    pub fn take_proposal(&mut self) -> Option<Proposal> {
        match &mut self.role {
            Role::Leader(leader) => leader.take_proposal(),
            Role::Follower(_) | Role::Idle => None,
        }
    }

    pub fn on_proposal_outcome(&mut self, sent: &Proposal, outcome: ProposalOutcome, effects: &mut Vec<Effect>) {
        if let Role::Leader(leader) = &mut self.role {
            leader.on_proposal_outcome(sent, outcome);
            self.advance(effects);
        }
    }

    /// Returns the followers, or none if this replica does not lead.
    pub fn followers(&self) -> impl Iterator<Item = FollowerStatus> {
        self.leader()
            .into_iter()
            .flat_map(|leader| leader.followers(&self.state))
    }

    pub(super) fn leader(&self) -> Result<&Leader, ErrorCode> {
        match &self.role {
            Role::Leader(leader) => Ok(leader),
            Role::Follower(_) | Role::Idle => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    fn check_follower(&self, follower: FollowerIdentity, position: FetchPosition) -> Result<(), ErrorCode> {
        if self.offline {
            return Err(ErrorCode::KafkaStorageError);
        }
        self.state.check_leader_epoch(position.leader_epoch)?;
        match (self.leader()?.has_follower(follower.id), position.leader_epoch) {
            (true, _) => Ok(()),
            // The follower may know of a reassignment before this leader does.
            (false, Some(_)) => Err(ErrorCode::UnknownLeaderEpoch),
            (false, None) => Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}

impl FollowerRead {
    /// Reads up to the log end, including records that the leader is still syncing. Returns the answer and whether more
    /// records follow, or `None` if the read would have to wait for the disk.
    #[must_use]
    pub fn read<D: Disk>(&self, reader: &LogReader<D>, read: &SessionRead, wait: Wait) -> Option<(Fetched, bool)> {
        if read.position.offset == self.log_end || (read.bytes_max == 0 && !read.min_one) {
            return Some(self.without_records(read));
        }
        let request = ReadRequest {
            from: read.position.offset,
            max_bytes: read.bytes_max,
            up_to: self.log_end,
            min_one: read.min_one,
            wait,
        };
        let refusal = match reader.read(request) {
            Ok(found) => {
                return self.answer(reader, read, (found.bytes, found.next_offset), wait);
            }
            Err(ReadError::WouldBlock) => return None,
            Err(ReadError::OutOfRange { log_start_offset, .. }) => Fetched::OutOfRange {
                log_start_offset: Some(log_start_offset),
            },
            Err(ReadError::Corrupt(_)) => Fetched::Refused(ErrorCode::CorruptMessage),
            Err(ReadError::Io(_)) => Fetched::Refused(ErrorCode::KafkaStorageError),
        };
        Some((refusal, false))
    }

    /// Like [`FollowerRead::read`], with the records that were read for another follower at the same offset.
    #[must_use]
    pub fn with_records<D: Disk>(
        &self,
        reader: &LogReader<D>,
        read: &SessionRead,
        records: Bytes,
        wait: Wait,
    ) -> Option<(Fetched, bool)> {
        let last = Batches::new(&records).flatten().last();
        let next = last.map_or(read.position.offset, |it| it.header.next_offset());
        self.answer(reader, read, (records, next), wait)
    }

    /// The records must be read first, because the cleaner may remove a tombstone at any time.
    fn answer<D: Disk>(
        &self,
        reader: &LogReader<D>,
        read: &SessionRead,
        (records, next): (Bytes, Offset),
        wait: Wait,
    ) -> Option<(Fetched, bool)> {
        let tombstones = match reader.tombstones_removed_to() {
            removed_to if removed_to > read.position.offset => RemovedTombstones::Below(removed_to),
            _ if !reader.may_have_gaps() => RemovedTombstones::Untold,
            _ if reader.foreign_gaps_to() > read.position.offset => RemovedTombstones::InOldGaps,
            _ => RemovedTombstones::None,
        };
        let fetched = Fetched::Records {
            records,
            ends: self.ends,
            tombstones,
            arrivals: reader.arrivals(read.position.offset..next, wait)?,
        };
        Some((fetched, next < self.log_end))
    }

    /// Like [`FollowerRead::read`], but leaves all records for later.
    #[must_use]
    pub fn without_records(&self, read: &SessionRead) -> (Fetched, bool) {
        let (records, ends) = (Bytes::new(), self.ends);
        (Fetched::records(records, ends), self.has_records(read))
    }

    /// Whether the log has records that the follower lacks.
    #[must_use]
    pub fn has_records(&self, read: &SessionRead) -> bool {
        read.position.offset < self.log_end
    }
}
