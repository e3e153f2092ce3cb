//! Repairs a corrupt segment with batches from another replica.
//!
//! The segment is rewritten from its own valid batches and the peer's copies of the others, and swapped in like a
//! cleaned segment. Nothing is truncated, and the old file stays until the new one is durable. A peer's batch is used
//! only if its leader epoch is the one that this log lists for its offsets, which proves that it is the same batch. The
//! epoch of the next valid batch proves that too. A crash can lose the first batch of an epoch together with its entry.
//!
//! Several lost segments in a row are one range. Each repair then fills one segment, and leaves an empty one for the rest.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use model::record_batch::{Batch, BatchHeader, Batches};
use model::{LeaderEpoch, Offset, Timestamp};

use super::cleaner::{CleanedSegment, Output, remove_cleaned};
use super::restored_transactions::{may_lack_markers, untrusted_to};
use super::{CleanError, Pace, SwapError};
use crate::disk::Disk;
use crate::log_reader::{LogReader, ReadError, ReadRequest};
use crate::options::LogOptions;
use crate::partition_log::{PartitionLog, marker};
use crate::retention::Removed;
use crate::segment::{Segment, Wait};

/// The size of each read and write.
const BUFFER_BYTES: usize = 1 << 20;

/// Returns, for each peer that answers, its batches from an offset on.
pub type PeerCopies<'a> = dyn FnMut(Offset) -> Vec<Bytes> + 'a;

/// The repair of one segment. It runs without the log's lock, and not at the same time as a cleaning round.
pub struct Repair<D: Disk> {
    disk: D,
    directory: PathBuf,
    options: LogOptions,
    reader: LogReader<D>,
    segment: Arc<Segment<D::File>>,
    /// The first corrupt offset.
    damaged: Offset,
    end: Offset,
    now: Timestamp,
    has_transactions: bool,
    /// The log's count of truncations when the repair began.
    truncations: u64,
}

/// A rewritten segment, ready to be swapped in.
pub struct RepairedSegment<D: Disk> {
    cleaned: CleanedSegment<D>,
    end: Offset,
    /// The epochs that begin earlier than the log lists them.
    earlier_starts: BTreeMap<LeaderEpoch, Offset>,
    /// Whether it lacks records, which may be tombstones that only the peer has removed.
    is_compacted: bool,
    /// The result of [`untrusted_to`] if the log has transactions, and the count of truncations for which it holds.
    untrusted_to: Option<(Offset, u64)>,
}

impl<D: Disk> RepairedSegment<D> {
    /// The offset after the segment.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }
}

/// How far compaction has got in one replica.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Compacted {
    /// See [`LogReader::tombstones_removed_to`].
    pub tombstones_removed_to: Offset,
    /// See [`LogReader::foreign_gaps_to`].
    pub foreign_gaps_to: Offset,
    /// The values that the tombstones below this offset have deleted are gone.
    pub cleaned_to: Offset,
}

impl<D: Disk> LogReader<D> {
    /// `cleaned_to` is the cleaner's checkpoint for this log.
    #[must_use]
    pub fn compacted(&self, cleaned_to: Option<Offset>) -> Compacted {
        let tombstones_removed_to = self.tombstones_removed_to();
        Compacted {
            tombstones_removed_to,
            foreign_gaps_to: self.foreign_gaps_to(),
            cleaned_to: cleaned_to.unwrap_or_default().max(tombstones_removed_to),
        }
    }

    /// Whether a peer's copy of the corrupt range at `from` agrees with the rest of this log about the deleted keys. It does
    /// not if one of the logs may have removed a tombstone, and the other may still have the value that it deleted.
    #[must_use]
    pub fn can_repair_from(&self, from: Offset, own: Compacted, peer: Compacted) -> bool {
        let to = self.damage().iter().map(|range| range.to).find(|to| *to > from);
        let to = to.unwrap_or(Offset::MAX);
        // Any of the records that another cleaner has removed may have been a tombstone.
        let peer_may_lack_to = peer.tombstones_removed_to.max(peer.foreign_gaps_to).min(to);
        let lacks_tombstones = from > self.log_start_offset() && peer_may_lack_to > from.max(own.cleaned_to);
        let has_deleted_values = own.tombstones_removed_to > from.max(peer.cleaned_to);
        let may_have_deleted_values = own.foreign_gaps_to > to.max(peer.cleaned_to);
        !lacks_tombstones && !has_deleted_values && !may_have_deleted_values
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Starts the repair of the first segment with known corruption at or after `from`, if there is one. An active
    /// segment is rolled first.
    ///
    /// # Errors
    /// If the roll fails.
    pub fn begin_repair(&mut self, from: Offset, now: Timestamp) -> io::Result<Option<Repair<D>>> {
        self.shared().refresh_damage();
        let from = from.max(self.log_start_offset());
        let Some(damaged) = self.damage().iter().find(|it| it.to > from).map(|it| it.from.max(from)) else {
            return Ok(None);
        };
        if self
            .segments()
            .last()
            .is_some_and(|active| active.base_offset <= damaged)
        {
            self.roll(now)?;
        }
        let segments = self.segments();
        let segment = segments.iter().rfind(|segment| segment.base_offset <= damaged);
        Ok(segment.and_then(|segment| {
            Some(Repair {
                disk: self.disk().clone(),
                directory: self.directory().to_owned(),
                options: self.options().clone(),
                reader: self.reader(),
                segment: segment.clone(),
                damaged,
                end: segment.limit()?,
                now,
                has_transactions: self.has_transactions(),
                truncations: self.shared().truncations.load(Ordering::Acquire),
            })
        }))
    }

    /// Durably swaps in a repaired segment and serves its records again.
    ///
    /// # Errors
    /// See [`PartitionLog::swap_in`].
    pub fn complete_repair(&mut self, repaired: RepairedSegment<D>) -> Result<Removed, SwapError> {
        let segment = repaired.cleaned.segment.clone();
        if self
            .segments()
            .iter()
            .any(|it| Arc::ptr_eq(it, &repaired.cleaned.replaced[0]))
        {
            for (epoch, start) in repaired.earlier_starts {
                self.change_epochs(|epochs| epochs.start_earlier(epoch, start))?;
            }
            if let Some(limit) = repaired.cleaned.replaced[0]
                .limit()
                .filter(|limit| *limit > repaired.end)
            {
                // The rest gets an entry of its own. A restart drops an entry whose first records are there.
                self.shared().forget_lost(repaired.end, repaired.end);
                self.shared().note_lost(repaired.end, limit);
                self.insert_empty_segment(repaired.end)?;
            }
            if repaired.is_compacted {
                self.note_foreign_gaps(segment.base_offset, repaired.end)?;
            }
        }
        let removed = self.swap_in(repaired.cleaned)?;
        if let Err(error) = self.settle_repair(segment.base_offset, repaired.end, repaired.untrusted_to) {
            // The quarantine file still lists the range, so the next start does this again.
            self.shared().offline.store(true, Ordering::Release);
            return Err(error.into());
        }
        self.shared().forget_lost(segment.base_offset, repaired.end);
        Ok(removed)
    }

    /// Discards what a replay across the corrupt range of the segment `base..end` may have got wrong.
    fn settle_repair(&mut self, base: Offset, end: Offset, untrusted_to: Option<(Offset, u64)>) -> io::Result<()> {
        let truncations = self.shared().truncations.load(Ordering::Acquire);
        match untrusted_to {
            None => Ok(()),
            Some((to, count)) if to == Offset::MAX || count != truncations => self.reload_producers_from(base),
            Some((to, _)) => {
                self.discard_derived(end..to)?;
                // The peer's copy may have aborted batches that the cleaner has removed here, with their index entries.
                match self.reader().may_have_gaps() {
                    true => self.discard_indexes(end),
                    false => Ok(()),
                }
            }
        }
    }
}

impl<D: Disk> Repair<D> {
    /// The offset after the segment.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }

    /// Like [`LogReader::can_repair_from`], but also looks at the peer's `copy` of the batches from `from` on.
    #[must_use]
    pub fn accepts(&self, from: Offset, copy: &[u8], mut own: Compacted, mut peer: Compacted) -> bool {
        // Compaction only ever removes records, so a copy of the same size has the same ones.
        let holes = self.segment.holes();
        let is_same_size = holes.iter().any(|hole| {
            let batches = Batches::new(copy).map_while(Result::ok);
            let sizes = batches.map(|it| (it.header.first_offset(), it.bytes().len() as u64));
            let (inside, after): (Vec<_>, Vec<_>) = sizes.partition(|(first, _)| *first < hole.to);
            let size = inside.iter().map(|(_, size)| size).sum::<u64>();
            let is_whole = !after.is_empty() || hole.to >= self.end;
            hole.from == from && is_whole && size == hole.bytes.end - hole.bytes.start && size > 0
        });
        if self.is_younger_than_tombstones() {
            (own.foreign_gaps_to, peer.foreign_gaps_to) = (Offset::ZERO, Offset::ZERO);
        }
        let has_removed = self.has_transactions && peer.tombstones_removed_to.max(peer.foreign_gaps_to) > from;
        let lacks_markers = || has_removed && may_lack_markers(&self.reader, from, copy);
        is_same_size || (self.reader.can_repair_from(from, own, peer) && !lacks_markers())
    }

    /// Whether the batch before the corrupt range is so recent that no cleaner can have removed a later tombstone.
    fn is_younger_than_tombstones(&self) -> bool {
        let before = Offset::from_wire(self.damaged.get() - 1).map(|from| ReadRequest {
            from,
            max_bytes: 1,
            up_to: self.damaged,
            min_one: true,
            wait: Wait::Allowed,
        });
        let read = before.and_then(|request| self.reader.read(request).ok());
        let header = read.and_then(|read| BatchHeader::parse(&read.bytes).ok());
        let age_ms = header.map(|it| self.now.millis().saturating_sub(it.max_timestamp));
        age_ms.is_some_and(|age| (0..self.options.compaction.delete_retention_ms).contains(&age))
    }

    /// Writes the repaired segment.
    ///
    /// # Errors
    /// [`CleanError::Damaged`] if no peer has a corrupt batch. The log is unchanged after any error.
    pub fn run(&self, peers: &mut PeerCopies<'_>, pace: &mut Pace<'_>) -> Result<RepairedSegment<D>, CleanError> {
        // A repair that cannot succeed is tried again and again, so it must fail before it copies a gigabyte.
        self.peer_batches(self.damaged, peers)?;
        let written = self.write(peers, pace);
        if written.is_err() {
            remove_cleaned(&self.disk, &self.directory, self.segment.base_offset)?;
        }
        written
    }

    fn write(&self, peers: &mut PeerCopies<'_>, pace: &mut Pace<'_>) -> Result<RepairedSegment<D>, CleanError> {
        let base = self.segment.base_offset;
        let mut output = Output::create(&self.disk, &self.directory, base, BUFFER_BYTES, self.now)?;
        let (mut next, mut written_end, mut has_gaps) = (base.max(self.reader.log_start_offset()), base, false);
        let (mut earlier_starts, mut records) = (BTreeMap::new(), 0);
        let (shared, start) = (self.reader.shared(), next);
        let mut open = self.has_transactions.then(|| shared.open_at(start)).transpose()?;
        while next < self.end && !(output.size >= self.options.segment_size_bytes.into() && self.is_rest_lost(next)) {
            let (batches, after) = self.batches(next, peers)?;
            for batch in Batches::new(&batches).map_while(Result::ok) {
                let listed = self.reader.epoch_of(batch.header.last_offset());
                if let Some(epoch) = batch.header.leader_epoch().filter(|epoch| Some(*epoch) != listed) {
                    earlier_starts.entry(epoch).or_insert(batch.header.first_offset());
                }
                has_gaps |= batch.header.first_offset() != written_end;
                written_end = batch.header.next_offset();
                records += i64::from(batch.header.record_count);
                output.append(&batch.header, batch.bytes(), &self.options, pace)?;
                if open.is_none() && batch.header.attributes.is_transactional() {
                    open = Some(shared.open_at(start)?);
                }
                if let Some(open) = &mut open {
                    let aborted = open.note(&batch.header, marker(&batch.header, batch.payload()));
                    output.transactions.note(&batch.header, aborted)?;
                }
            }
            next = after;
        }
        output.flush(pace)?;
        let end = next.min(self.end);
        Ok(RepairedSegment {
            cleaned: CleanedSegment {
                segment: output.finish(&self.disk, &self.directory, has_gaps.then_some(end), open.as_ref())?,
                replaced: vec![self.segment.clone()],
                tombstones_removed_to: Offset::ZERO,
            },
            end,
            earlier_starts,
            is_compacted: self.reader.may_have_gaps() && records < end.since(base),
            untrusted_to: match open {
                Some(open) => Some((untrusted_to(&self.reader, base..end, open)?, self.truncations)),
                None => None,
            },
        })
    }

    /// Whether the segment has no bytes for the offsets from `from` on.
    fn is_rest_lost(&self, from: Offset) -> bool {
        let is_damaged = self
            .reader
            .damage()
            .iter()
            .any(|it| it.from <= from && it.to >= self.end);
        is_damaged && self.segment.holes().iter().all(|hole| hole.to <= from)
    }

    /// Returns the next batches, and a higher offset to continue from.
    fn batches(&self, from: Offset, peers: &mut PeerCopies<'_>) -> Result<(Bytes, Offset), CleanError> {
        let request = ReadRequest {
            from,
            max_bytes: BUFFER_BYTES,
            up_to: self.end,
            min_one: true,
            wait: Wait::Allowed,
        };
        match self.reader.read(request) {
            Ok(read) if read.bytes.is_empty() => {
                let next_damage = self.reader.damage().iter().map(|it| it.from).find(|it| *it > from);
                Ok((Bytes::new(), next_damage.unwrap_or(self.end)))
            }
            Ok(read) => Ok((read.bytes, read.next_offset)),
            Err(ReadError::Corrupt(_)) => self.peer_batches(from, peers),
            Err(error) => Err(error.into()),
        }
    }

    /// Like [`Repair::batches`] within a corrupt range.
    fn peer_batches(&self, from: Offset, peers: &mut PeerCopies<'_>) -> Result<(Bytes, Offset), CleanError> {
        let range = self.reader.damage().iter().find(|range| range.to > from).copied();
        let to = range.map_or(self.end, |range| range.to.min(self.end));
        let usable = peers(from).into_iter().find_map(|copy| {
            let (mut size, mut next) = (0, from);
            for batch in Batches::new(&copy).map_while(Result::ok) {
                if next >= to || !self.continues_at(next, to, &batch) {
                    break;
                }
                if batch.header.first_offset() >= to {
                    // The peer has compacted the rest of the range away.
                    next = to;
                } else if batch.header.next_offset() <= self.end {
                    (size, next) = (size + batch.bytes().len(), batch.header.next_offset());
                } else {
                    break;
                }
            }
            (next > from).then(|| (copy.slice(..size), next))
        });
        usable.ok_or(CleanError::Damaged(from))
    }

    fn continues_at(&self, next: Offset, damage_end: Offset, batch: &Batch<'_>) -> bool {
        let (first, last) = (batch.header.first_offset(), batch.header.last_offset());
        let holds_log_start = next == self.reader.log_start_offset() && (first..=last).contains(&next);
        let is_placed = first == next || holds_log_start || (first > next && self.options.compact);
        let epochs = [last, damage_end.max(last)].map(|offset| self.reader.epoch_of(offset));
        is_placed && epochs.contains(&batch.header.leader_epoch()) && batch.check_crc().is_ok()
    }
}
