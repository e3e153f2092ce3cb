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
/// What stands in the epoch's place where no leader has stamped the batch.
const UNSTAMPED: i32 = -1;

/// What is wrong with a stretch of bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    /// No header, or one that reaches beyond the segment.
    NoBatch,
    Checksum,
    /// A sound checksum under offsets that do not fit between the neighbours.
    Order,
    /// A sound checksum under a leader epoch that was not its own.
    Epoch,
}

/// A stretch of bytes that is never served, and the offsets that are missing for it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Hole {
    pub(crate) bytes: Range<u64>,
    pub(crate) from: Offset,
    pub(crate) to: Offset,
    pub(crate) fault: Fault,
}

/// Where a gap before the very last batch of a log may be one that compaction left: nothing behind it bears it out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Gaps {
    Nowhere,
    /// What a leader writes has none; what a follower gets of a compacted log has many.
    BehindOthers,
    Anywhere,
}

/// What is known of a segment beside its bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules<'a> {
    pub(crate) base: Offset,
    /// Where the walk begins: a position, and the offset that is expected there.
    pub(crate) start: (u64, Offset),
    /// Where the next segment begins, or the log's known end.
    pub(crate) limit: Option<Offset>,
    /// A log's end that was recorded once: the end of a batch. 0 for none.
    pub(crate) recorded: Offset,
    pub(crate) gaps: Gaps,
    /// None where nothing is known of the epochs.
    pub(crate) epochs: Option<&'a LeaderEpochs>,
    /// Batches that end from here on may have a later epoch than any that is known.
    pub(crate) newer_from: Offset,
    /// That of the first batch behind the segment.
    pub(crate) next_epoch: Option<LeaderEpoch>,
    /// Where the batches begin, if that was written down.
    pub(crate) bases: Option<&'a Bases>,
}

impl<'a> Rules<'a> {
    /// For a segment of which no more is known than its name.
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

    /// For a segment that ends at `limit` and of which all epochs are known.
    pub(crate) fn sealed(base: Offset, limit: Offset, epochs: &'a LeaderEpochs, bases: Option<&'a Bases>) -> Self {
        Rules {
            limit: Some(limit),
            epochs: Some(epochs),
            newer_from: Offset::MAX,
            bases,
            ..Rules::bare(base)
        }
    }

    /// Whether a batch of these offsets may stand where `expected` is next.
    #[inline]
    fn admit(&self, header: &BatchHeader, expected: Offset) -> bool {
        header.first_offset() >= expected
            && self.limit.is_none_or(|limit| header.next_offset() <= limit)
            && header.last_offset().since(self.base) <= i64::from(i32::MAX)
    }
}

/// What a segment holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Survey {
    pub(crate) holes: Vec<Hole>,
    /// Behind the last sound batch.
    pub(crate) position: u64,
    /// The offset after its last record, or the segment's base.
    pub(crate) next_offset: Offset,
    /// What is wrong from there on, if anything is.
    pub(crate) tail: Option<Tail>,
}

/// The end of a segment behind its last sound batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Tail {
    pub(crate) fault: Fault,
    /// How many offsets the batches there have of which only the place or the epoch is wrong: none of them is given away again.
    pub(crate) offsets: i64,
}

enum Judgement {
    Sound(BatchHeader),
    Bad(Tail),
}

struct Walk<'a, F> {
    file: &'a F,
    window: Window<'a, F>,
    size: u64,
    rules: Rules<'a>,
    check: Check,
    /// The batch here shares the blame with the one before it.
    suspect_at: Option<u64>,
    /// What seems to be a batch here was found byte by byte, maybe within the damaged one.
    guessed_at: Option<u64>,
    has_gap: bool,
    /// The epoch of the last batch that was looked up, and from where on it holds: most of a log is of one.
    span: (Offset, EpochSpan),
    /// An epoch later than any that is known, which two batches in a row have.
    later_epoch: Option<i32>,
}

/// Walks over the first `size` bytes of `file`; `visit` is shown the sound batches.
///
/// # Errors
/// As the disk and `visit` say.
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
    // Where the damage begins that the walk is behind of, and its first fault.
    let mut open: Option<(u64, Tail)> = None;
    let mut at = position;
    while at < size {
        match walk.judge(at, expected, open.is_some())? {
            Judgement::Sound(header) => {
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
            Judgement::Bad(tail) => {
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

/// The offset from which on the headers of a segment are not in order, from `start` on; `None` if all are.
///
/// # Errors
/// As the disk says.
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
    // Once for each batch of a log: to hand its result over in memory costs as much as all the rest.
    #[inline(always)]
    #[expect(
        clippy::inline_always,
        reason = "a quarter of the time that recovery takes, measured"
    )]
    fn judge(&mut self, at: u64, expected: Offset, after_hole: bool) -> io::Result<Judgement> {
        let bad = |fault| Ok(Judgement::Bad(Tail { fault, offsets: 0 }));
        let Some(header) = self.window.header(at)? else {
            return self.judge_negative(at).map(Judgement::Bad);
        };
        if self.check == Check::Checksums && !self.window.is_sound(&header, at)? {
            return bad(Fault::Checksum);
        }
        let misplaced = |fault| {
            let offsets = i64::from(header.last_offset_delta) + 1;
            Ok(Judgement::Bad(Tail { fault, offsets }))
        };
        let behind = at + header.size_bytes() as u64;
        // Nothing but the damage before it can tell where the last batch belongs.
        if self.suspect_at == Some(at) || !self.rules.admit(&header, expected) {
            return misplaced(Fault::Order);
        }
        let is_placed = match self.rules.bases {
            // Those of the damaged ones are passed over.
            Some(bases) if after_hole => bases.next_from(header.first_offset()) == Some(header.first_offset()),
            Some(bases) => bases.next_from(expected) == Some(header.first_offset()),
            None => {
                let explained = behind >= self.size && after_hole;
                header.first_offset() <= expected || explained || self.bears_gap(&header, behind, expected)?
            }
        };
        if !is_placed {
            return misplaced(Fault::Order);
        }
        if !self.is_of_its_epoch(&header) && !self.is_of_later_epoch(&header, behind)? {
            return misplaced(Fault::Epoch);
        }
        Ok(Judgement::Sound(header))
    }

    /// What is wrong where there is no header. A batch with a right checksum and a negative base offset keeps its offsets.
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

    /// Whether a batch that begins above `expected` may: its successor tells.
    fn bears_gap(&mut self, header: &BatchHeader, behind: u64, expected: Offset) -> io::Result<bool> {
        if behind >= self.size {
            let crosses = expected < self.rules.recorded && self.rules.recorded < header.next_offset();
            let may_be = match self.rules.gaps {
                Gaps::Nowhere => false,
                Gaps::BehindOthers => self.has_gap,
                Gaps::Anywhere => true,
            };
            return Ok(self.rules.limit.is_some() || may_be && !crosses);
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
            // Either of the two is out of place, and nothing tells which.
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

    /// Whether the known epochs are those of an earlier time, when that of the batch had not begun. Two in a row bear each
    /// other out.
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

    /// Where the next batch may stand behind the damaged one at `at`.
    fn next_candidate(&mut self, at: u64, expected: Offset) -> io::Result<Option<u64>> {
        let corrupt = CorruptBatch::new(at, self.window.at(at, HEADER_BYTES)?);
        if let Some(behind) = corrupt.end.filter(|behind| *behind <= self.size)
            && (self.is_batch(behind, expected)?.is_some() || behind == self.size && self.is_length_borne_out(at)?)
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

    /// Whether the batch at `at`, which ends with the segment, has its length right: by its checksum.
    fn is_length_borne_out(&mut self, at: u64) -> io::Result<bool> {
        match self.window.header(at)? {
            Some(header) => self.window.is_sound(&header, at),
            None => Ok(false),
        }
    }

    /// The header of the sound batch at `at` of an offset that could follow `expected`.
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

    /// Where the headers that follow one another from `at` on end.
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
