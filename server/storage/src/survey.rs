//! Scans a segment from start to end and separates valid batches from corrupt ranges.
//!
//! ```text
//! valid | valid |  hole  | valid |  …  | tail
//!               ^from    ^to           ^ no valid batch from here on
//! ```
//! - A batch's checksum does not cover its base offset, length, leader epoch and magic byte. These are checked against its
//!   neighbours: batches are contiguous or, after compaction, do not overlap; a segment ends where the next one starts; an
//!   epoch is in the epoch cache, or is a later one that two consecutive batches share.
//! - After a corrupt batch the scan resumes where that batch's length points. If no valid batch is there, it searches byte by
//!   byte. Record values can contain bytes that look like batches, so a match needs further evidence: see `Walk::search`.

mod corrupt_batch;

use std::io;
use std::ops::Range;

use model::record_batch::{BatchHeader, HEADER_BYTES};
use model::{LeaderEpoch, Offset};

use crate::batch_bases::Bases;
use crate::disk::File;
use crate::leader_epochs::{EpochSpan, LeaderEpochs};
use crate::scan::{CANDIDATES_MAX, Check, Window};
use crate::segment::Segment;
use corrupt_batch::CorruptBatch;

/// How far past its stated end the real end of a corrupt batch is searched.
const END_SEARCH_BYTES_MAX: u64 = 64 << 10;
/// The leader epoch of a batch for which no leader has set one.
const UNSTAMPED: i32 = -1;

/// The kind of corruption in a byte range.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    /// The header is invalid, or the batch extends past the end of the segment.
    NoBatch,
    Checksum,
    /// The checksum is valid, but the offsets do not fit between the adjacent batches.
    Order,
    /// The checksum is valid, but the leader epoch is wrong.
    Epoch,
}

/// A corrupt byte range that is never served, and the offsets lost with it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Hole {
    pub(crate) bytes: Range<u64>,
    pub(crate) from: Offset,
    pub(crate) to: Offset,
    pub(crate) fault: Fault,
}

/// The rule for accepting a gap before the last batch of a log as a compaction gap. No later batch can confirm it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Gaps {
    Nowhere,
    /// Only after other gaps. A leader writes none, but a follower of a compacted log receives many.
    AfterOthers,
    /// Unless the gap or the batch covers the checkpointed log end offset.
    Anywhere,
    /// A follower is known to have copied gaps. Its checkpoint may be the leader's high watermark, which can lie in one.
    Copied,
}

/// The known facts that a segment is checked against.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules<'a> {
    pub(crate) base: Offset,
    /// The position at which the scan starts, and the offset expected there.
    pub(crate) start: (u64, Offset),
    /// The base offset of the next segment, or the known log end offset.
    pub(crate) limit: Option<Offset>,
    /// A previously checkpointed log end offset, which must be a batch boundary. 0 if there is none.
    pub(crate) recorded: Offset,
    pub(crate) gaps: Gaps,
    /// `None` if the epochs are unknown.
    pub(crate) epochs: Option<&'a LeaderEpochs>,
    /// Batches that end from here on may have a later epoch than any that is known.
    pub(crate) newer_from: Offset,
    /// The leader epoch of the first batch after the segment.
    pub(crate) next_epoch: Option<LeaderEpoch>,
    /// The batch base offsets from the `.bases` file, if there is one.
    pub(crate) bases: Option<&'a Bases>,
}

impl<'a> Rules<'a> {
    /// Creates rules for a segment when only its base offset is known.
    pub(crate) fn bare(base: Offset) -> Self {
        Rules {
            base,
            start: (0, base),
            limit: None,
            recorded: Offset::ZERO,
            gaps: Gaps::Anywhere,
            epochs: None,
            newer_from: Offset::ZERO,
            next_epoch: None,
            bases: None,
        }
    }

    /// Creates rules for a segment that ends at `limit` and whose epochs are all known.
    pub(crate) fn sealed(base: Offset, limit: Offset, epochs: &'a LeaderEpochs, bases: Option<&'a Bases>) -> Self {
        Rules {
            limit: Some(limit),
            epochs: Some(epochs),
            newer_from: Offset::MAX,
            bases,
            ..Rules::bare(base)
        }
    }

    /// Whether the batch's offsets are allowed when `expected` is the next offset.
    #[inline]
    fn admit(&self, header: &BatchHeader, expected: Offset) -> bool {
        header.first_offset() >= expected
            && self.limit.is_none_or(|limit| header.next_offset() <= limit)
            && header.last_offset().since(self.base) <= i64::from(i32::MAX)
    }
}

/// The result of scanning a segment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Survey {
    pub(crate) holes: Vec<Hole>,
    /// The position after the last valid batch.
    pub(crate) position: u64,
    /// The offset after its last record, or the segment's base.
    pub(crate) next_offset: Offset,
    /// The invalid data after that position, if any.
    pub(crate) tail: Option<Tail>,
}

/// The part of a segment after its last valid batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Tail {
    pub(crate) fault: Fault,
    /// The number of offsets in batches that have only a wrong base offset or epoch. These offsets are never
    /// reassigned.
    pub(crate) offsets: i64,
}

enum BatchStatus {
    Sound(BatchHeader),
    Bad(Tail),
}

struct Walk<'a, F> {
    file: &'a F,
    window: Window<'a, F>,
    size: u64,
    rules: Rules<'a>,
    check: Check,
    /// The position of a batch that conflicts with its predecessor, so both count as corrupt.
    suspect_at: Option<u64>,
    /// The position of a candidate found by byte search. It may be inside the corrupt batch.
    guessed_at: Option<u64>,
    has_gap: bool,
    /// The last epoch lookup and the offset from which it applies. It is cached because most batches share an epoch.
    span: (Offset, EpochSpan),
    /// An epoch later than any that is known, which two batches in a row have.
    later_epoch: Option<i32>,
}

/// Scans the first `size` bytes of `file` and calls `visit` for each valid batch.
///
/// # Errors
/// Returns any I/O error or error from `visit`.
pub(crate) fn survey<F: File>(
    file: &F,
    size: u64,
    rules: Rules<'_>,
    check: Check,
    mut visit: impl FnMut(&BatchHeader, u64) -> io::Result<()>,
) -> io::Result<Survey> {
    let mut walk = Walk {
        file,
        window: Window::new(file, size, check),
        size,
        rules,
        check,
        suspect_at: None,
        guessed_at: None,
        has_gap: false,
        span: (
            Offset::MAX,
            EpochSpan {
                epoch: None,
                until: Offset::ZERO,
            },
        ),
        later_epoch: None,
    };
    let mut holes: Vec<Hole> = Vec::new();
    let (mut position, mut expected) = rules.start;
    // The start and first fault of the current corrupt range.
    let mut open: Option<(u64, Tail)> = None;
    let mut at = position;
    while at < size {
        match walk.judge(at, expected, open.is_some())? {
            BatchStatus::Sound(header) => {
                if let Some((from, tail)) = open.take() {
                    holes.push(Hole {
                        bytes: from..at,
                        from: expected,
                        to: header.first_offset(),
                        fault: tail.fault,
                    });
                }
                visit(&header, at)?;
                at += header.size_bytes() as u64;
                (position, expected) = (at, header.next_offset());
            }
            BatchStatus::Bad(tail) => {
                match &mut open {
                    Some((_, first)) if walk.guessed_at != Some(at) => first.offsets += tail.offsets,
                    Some(_) => {}
                    None => open = Some((at, tail)),
                }
                match walk.next_candidate(at, expected)? {
                    Some(next) => at = next,
                    None => break,
                }
            }
        }
    }
    Ok(Survey {
        holes,
        position,
        next_offset: expected,
        tail: open.map(|(_, tail)| tail),
    })
}

/// Returns the first offset from `start` on at which a segment's headers are out of order, or `None` if all are in
/// order.
///
/// # Errors
/// Returns any I/O error.
pub(crate) fn first_disorder<F: File>(
    segment: &Segment<F>,
    start: (u64, Offset),
    end: Offset,
    mut visit: impl FnMut(&BatchHeader),
) -> io::Result<Option<Offset>> {
    let bases = segment.load_bases()?;
    let rules = Rules {
        start,
        limit: Some(end),
        bases: bases.as_ref(),
        ..Rules::bare(segment.base_offset)
    };
    let found = survey(&segment.log, segment.size(), rules, Check::Headers, |header, _| {
        visit(header);
        Ok(())
    })?;
    let hole = found.holes.first().map(|hole| hole.from);
    Ok(hole.or(found.tail.map(|_| found.next_offset)))
}

impl<F: File> Walk<'_, F> {
    // This runs for every batch, and returning its result through memory costs as much as the rest of the work.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "saves a measured quarter of the recovery time")]
    fn judge(&mut self, at: u64, expected: Offset, after_hole: bool) -> io::Result<BatchStatus> {
        let bad = |fault| Ok(BatchStatus::Bad(Tail { fault, offsets: 0 }));
        let Some(header) = self.window.header(at)? else {
            return self.judge_negative(at).map(BatchStatus::Bad);
        };
        if self.check == Check::Checksums && !self.window.is_sound(&header, at)? {
            return bad(Fault::Checksum);
        }
        let misplaced = |fault| {
            let offsets = i64::from(header.last_offset_delta) + 1;
            Ok(BatchStatus::Bad(Tail { fault, offsets }))
        };
        let behind = at + header.size_bytes() as u64;
        // Only preceding corruption can explain the offset of the last batch.
        if self.suspect_at == Some(at) || !self.rules.admit(&header, expected) {
            return misplaced(Fault::Order);
        }
        let is_placed = match self.rules.bases {
            // Skip the entries of the corrupt batches.
            Some(bases) if after_hole => bases.next_from(header.first_offset()) == Some(header.first_offset()),
            Some(bases) => bases.next_from(expected) == Some(header.first_offset()),
            None => {
                let explained = behind >= self.size && after_hole;
                header.first_offset() <= expected || explained || self.is_gap_confirmed(&header, behind, expected)?
            }
        };
        if !is_placed {
            return misplaced(Fault::Order);
        }
        if !self.is_of_its_epoch(&header) && !self.is_of_later_epoch(&header, behind)? {
            return misplaced(Fault::Epoch);
        }
        Ok(BatchStatus::Sound(header))
    }

    /// Classifies an invalid header. A batch with a valid checksum and a negative base offset keeps its offsets.
    #[cold]
    fn judge_negative(&mut self, at: u64) -> io::Result<Tail> {
        let (fault, offsets) = (Fault::NoBatch, 0);
        let Some(mut bytes) = self.window.at(at, HEADER_BYTES)?.first_chunk::<HEADER_BYTES>().copied() else {
            return Ok(Tail { fault, offsets });
        };
        bytes[0] ^= 0x80;
        match BatchHeader::parse(&bytes) {
            Ok(header) if header.size_bytes() as u64 <= self.size - at && self.window.is_sound(&header, at)? => {
                Ok(Tail {
                    fault: Fault::Order,
                    offsets: i64::from(header.last_offset_delta) + 1,
                })
            }
            _ => Ok(Tail { fault, offsets }),
        }
    }

    /// Uses the next batch to decide whether a batch may start above `expected`.
    fn is_gap_confirmed(&mut self, header: &BatchHeader, behind: u64, expected: Offset) -> io::Result<bool> {
        if behind >= self.size {
            let crosses = expected < self.rules.recorded && self.rules.recorded < header.next_offset();
            let may_be = match self.rules.gaps {
                Gaps::Nowhere => false,
                Gaps::AfterOthers => self.has_gap && !crosses,
                Gaps::Anywhere => !crosses,
                Gaps::Copied => true,
            };
            return Ok(self.rules.limit.is_some() || may_be);
        }
        let Some(next) = self.window.header(behind)? else {
            return Ok(true);
        };
        let offsets = i64::from(header.last_offset_delta) + 1;
        if next.first_offset() >= header.next_offset() || next.first_offset() < expected.plus(offsets) {
            self.has_gap = true;
            return Ok(true);
        }
        if next.first_offset() > expected.plus(offsets) {
            // One of the two batches has a wrong offset, but it is not known which.
            self.suspect_at = Some(behind);
        }
        Ok(false)
    }

    #[inline]
    fn is_of_its_epoch(&mut self, header: &BatchHeader) -> bool {
        let epoch = header.partition_leader_epoch;
        let Some(epochs) = self.rules.epochs else { return true };
        let last = header.last_offset();
        if last < self.span.0 || last >= self.span.1.until {
            self.span = (last, epochs.span_of(last));
        }
        let known = self.span.1.epoch;
        let is_newer = || {
            header.last_offset() >= self.rules.newer_from
                && epochs.latest().is_some_and(|latest| epoch > latest.epoch.get())
        };
        epoch == UNSTAMPED || known.is_none_or(|known| known.get() == epoch) || is_newer()
    }

    /// Whether the batch's epoch began after the known epochs were recorded. Two consecutive batches with that epoch
    /// confirm it.
    #[cold]
    fn is_of_later_epoch(&mut self, header: &BatchHeader, behind: u64) -> io::Result<bool> {
        let epoch = header.partition_leader_epoch;
        let latest = self.rules.epochs.and_then(LeaderEpochs::latest);
        if latest.is_none_or(|latest| epoch <= latest.epoch.get() || header.first_offset() < latest.start_offset) {
            return Ok(false);
        }
        if self.later_epoch != Some(epoch) {
            let next = match self.is_batch(behind, header.next_offset())? {
                None if behind == self.size => self.rules.next_epoch,
                next => next.and_then(|next| next.leader_epoch()),
            };
            if next != header.leader_epoch() {
                return Ok(false);
            }
            self.later_epoch = Some(epoch);
        }
        Ok(true)
    }

    /// Finds the position of the next possible batch after the corrupt one at `at`.
    fn next_candidate(&mut self, at: u64, expected: Offset) -> io::Result<Option<u64>> {
        let corrupt = CorruptBatch::new(at, self.window.at(at, HEADER_BYTES)?);
        if let Some(behind) = corrupt.end.filter(|behind| *behind <= self.size)
            && (self.is_batch(behind, expected)?.is_some() || behind == self.size && self.is_length_confirmed(at)?)
        {
            // A corrupt length can point at a later batch, or at one inside a record value.
            let end = self
                .end_by_checksum(at + 1, behind, expected, corrupt)?
                .unwrap_or(behind);
            return Ok(Some(end).filter(|end| *end < self.size));
        }
        self.guessed_at = self.search(at + 1, expected, corrupt)?;
        Ok(self.guessed_at)
    }

    /// Returns the position near `stated_end` up to which the checksum of `corrupt` matches, if there is one.
    fn end_by_checksum(
        &mut self,
        from: u64,
        stated_end: u64,
        expected: Offset,
        mut corrupt: CorruptBatch,
    ) -> io::Result<Option<u64>> {
        if corrupt.clone().ends_at(self.file, stated_end)? {
            return Ok(Some(stated_end));
        }
        let (mut at, rules) = (from, self.rules);
        for _ in 0..CANDIDATES_MAX {
            let found = self.window.find_header(at, |header| rules.admit(header, expected))?;
            let end = found.map_or(self.size, |(_, start)| start);
            if corrupt.ends_at(self.file, end)? {
                return Ok(Some(end));
            }
            if end >= self.size.min(stated_end + END_SEARCH_BYTES_MAX) {
                break;
            }
            at = end + 1;
        }
        Ok(None)
    }

    /// Whether the checksum confirms the length of the batch at `at`, the last in the segment.
    fn is_length_confirmed(&mut self, at: u64) -> io::Result<bool> {
        match self.window.header(at)? {
            Some(header) => self.window.is_sound(&header, at),
            None => Ok(false),
        }
    }

    /// Returns the header at `at`, if the batch is valid and could follow `expected`.
    fn is_batch(&mut self, at: u64, expected: Offset) -> io::Result<Option<BatchHeader>> {
        match self.window.header(at)? {
            Some(header) if self.rules.admit(&header, expected) && self.window.is_sound(&header, at)? => {
                Ok(Some(header))
            }
            _ => Ok(None),
        }
    }

    /// Searches byte by byte for the batch that follows `corrupt`.
    ///
    /// The best match starts a run of batches that reaches the end of the segment. The second best has the next offset. Where
    /// a match may be part of a record value, the corrupt batch's checksum must confirm that the batch ends there.
    fn search(&mut self, from: u64, expected: Offset, mut corrupt: CorruptBatch) -> io::Result<Option<u64>> {
        let seems_last = corrupt.end == Some(self.size);
        let mut at = from;
        let mut second_best = None;
        for _ in 0..CANDIDATES_MAX {
            let rules = self.rules;
            let found = self.window.find_header(at, |header| rules.admit(header, expected))?;
            let Some((header, start)) = found else { break };
            at = start + 1;
            if !self.window.is_sound(&header, start)? {
                continue;
            }
            let end = self.end_of_row(start, expected)?;
            if end == self.size && (!seems_last || corrupt.ends_at(self.file, start)?) {
                return Ok(Some(start));
            }
            if corrupt.next_offset == Some(header.base_offset)
                && (corrupt.is_header_overwritten && !seems_last || corrupt.ends_at(self.file, start)?)
            {
                second_best = second_best.or(Some(start));
            }
            at = end.max(at);
        }
        Ok(second_best)
    }

    /// Returns the end of the chain of consecutive headers that starts at `at`.
    fn end_of_row(&self, at: u64, expected: Offset) -> io::Result<u64> {
        let mut window = Window::new(self.file, self.size, Check::Headers);
        let (mut at, mut expected) = (at, expected);
        while at < self.size {
            match window.header(at)? {
                Some(header) if self.rules.admit(&header, expected) => {
                    at += header.size_bytes() as u64;
                    expected = header.next_offset();
                }
                _ => break,
            }
        }
        Ok(at)
    }
}
