//! Opens a log and recovers it after a crash.
//!
//! After a clean shutdown, the segment list, the last segment's indexes and the producer snapshot are trusted.
//! Otherwise recovery reads every batch, starting with the segment that contains the recovery point:
//! - Invalid bytes after the recovery point are truncated as a torn tail if no valid batch follows them.
//! - A replica also truncates them if the batches that follow belong to an epoch that was never synced.
//! - Any other missing or invalid data is corruption. It is kept, quarantined and never served. Appends continue in a
//!   new segment.
//!
//! Indexes, leader epochs and producer state are rebuilt from the batches read. Recovery is idempotent.

mod epochs;
mod lost_segments;
mod replay;
mod resume;
mod transactions;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::sync::{Arc, RwLock};

use arc_swap::ArcSwap;
use model::{LeaderEpoch, Offset, Timestamp};
use tracing::warn;

use crate::arrival_times::ArrivalTimes;
use crate::batch_bases::BatchBases;
use crate::compaction::{complete_swaps, read_removed_tombstones};
use crate::disk::{DirectoryEntry, Disk, File, OpenMode, is_full, remove_file_if_there};
use crate::file_names::{
    ARRIVAL_TIMES, CLEANED_SUFFIX, DELETED_SUFFIX, Kind, LEADER_EPOCH_CHECKPOINT, LEADER_EPOCH_COPY,
    REMOVED_TOMBSTONES, SEGMENT_LIST, TEMPORARY_SUFFIX, TRUNCATED_SUFFIX,
};
use crate::log_reader::{DamagedRange, Shared};
use crate::options::{Durability, LogOptions};
use crate::partition_log::{Active, PartitionLog, Parts, rewrite_index_files};
use crate::quarantine::{
    QUARANTINE_FILE, Quarantine, Recorded, examine, holes_of, read_recorded, report_corruption, report_lost,
};
use crate::scan::{self, Check};
use crate::segment::{Indexes, Segment, Wait, set_limits};
use crate::segment_list::SegmentList;
use crate::survey::{Gaps, Rules, survey};
use crate::transactions::IndexFiles;
use crate::{offset_index, time_index};

use epochs::Epochs;
use replay::{Replay, load_latest, remove_snapshots_above};
pub(crate) use replay::{load_snapshot, read_marker, replay_producers, visit_headers};
pub(crate) use resume::reopen_segment;
use resume::{read_index_files, resume};
use transactions::TransactionFiles;

/// The maximum number of segments in a partition.
const SEGMENTS_MAX: usize = 1_000_000;

/// The checkpointed state of a log before it is opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Start {
    /// Whether the last shutdown was clean.
    pub clean: bool,
    /// As recorded in the directory's checkpoint; all below was durable.
    pub recovery_point: Offset,
    /// As recorded in the directory's checkpoint.
    pub log_start_offset: Offset,
    /// The directory's checkpoints show that a release which keeps a segment list has had this replica open.
    pub had_segment_list: bool,
}

/// The result of recovering a log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Recovery {
    /// The number of bytes scanned.
    pub bytes_read: u64,
    /// The number of bytes truncated from a torn tail.
    pub bytes_cut: u64,
    /// The number of segments whose indexes were rebuilt.
    pub indexes_rebuilt: usize,
    pub wrong_log_start: Option<WrongLogStart>,
    pub damage: Vec<DamagedRange>,
}

/// The leader epochs overruled [`Start::log_start_offset`], and a crash does not explain the difference.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WrongLogStart {
    pub checkpointed: Offset,
    pub corrected: Offset,
}

/// An error opening a log.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("the directory holds more than {SEGMENTS_MAX} segments")]
    TooManySegments,
    #[error("cannot open the log")]
    Io(#[from] io::Error),
}

impl<D: Disk> PartitionLog<D> {
    /// Opens the log in `directory`, creating it if needed.
    ///
    /// # Errors
    /// Returns any I/O error. Corrupt records are not an error and are reported in [`Recovery`].
    pub fn open(
        disk: D,
        directory: &Path,
        options: LogOptions,
        start: Start,
        now: Timestamp,
    ) -> Result<(PartitionLog<D>, Recovery), OpenError> {
        let names = match disk.list(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                disk.create_directory(directory)?;
                Vec::new()
            }
            listed => listed?,
        };
        let mut opening = Opening::new(&disk, directory, &options, start, &names)?;
        let recorded = match names.iter().any(|entry| entry.name == QUARANTINE_FILE) {
            true => read_recorded(&disk, directory)?,
            false => Recorded::default(),
        };
        let compaction_offsets = match names.iter().any(|entry| entry.name == REMOVED_TOMBSTONES) {
            true => read_removed_tombstones(&disk, directory)?,
            false => Some([Offset::ZERO; 2]),
        };
        let has_saved_tails = names.iter().any(|entry| entry.name.ends_with(TRUNCATED_SUFFIX));
        let has_epoch_checkpoint = names.iter().any(|entry| entry.name == LEADER_EPOCH_CHECKPOINT);
        let has_arrival_times = names.iter().any(|entry| entry.name == ARRIVAL_TIMES);
        let bases = opening.tidy(names)?;
        // Recovery can change this time.
        let modified = match bases.last().filter(|_| has_arrival_times && !start.clean) {
            Some(base) => disk
                .open(&Kind::Log.path(directory, *base), OpenMode::Read)?
                .modified()?,
            None => None,
        };
        opening.find_lost_end(bases.last().copied(), &recorded);
        let opened = if bases.is_empty() {
            opening.create(now)?
        } else {
            opening.load(&bases, now)?
        };
        let synced = if opening.start.clean {
            opened.end
        } else {
            start.recovery_point.min(opened.end)
        };
        set_limits(&opened.segments);
        if let Some(last) = opened.segments.last() {
            last.publish(last.size(), opened.end);
        }
        opening.find_lost(&opened.segments)?;
        let lacks_list = options.compact && !opening.has_segment_list && opened.segments.len() > 1;
        if options.is_replicated && (!has_epoch_checkpoint || (lacks_list && start.had_segment_list)) {
            opening.distrust_gaps(&opened.segments)?;
        }
        let lost_start = opening.find_lost_start(opened.segments[0].base_offset);
        opening.recheck_quarantined(&recorded, &opened)?;
        let log_start = match lost_start {
            Some((log_start, _)) => log_start,
            None => opening.log_start(&opened)?,
        };
        opening.write_epochs(log_start, &opened.segments)?;
        let unsynced_epoch_start = opening.unsynced_epoch_start();
        let Opening {
            epochs,
            lost,
            mut recovery,
            replay,
            names_changed,
            segment_list,
            snapshot_at,
            transaction_files,
            suspects,
            ..
        } = opening;
        let segments = opened.segments;
        for segment in &segments {
            for hole in segment.holes().iter() {
                report_corruption(directory, segment.base_offset, hole);
            }
        }
        let is_whole = segments.last().is_none_or(|last| last.holes().is_empty());
        // A crash can leave a cleaned segment as the last. Its `.bases` file would not list the new batches.
        let is_cleaned = segments.last().is_some_and(|last| last.bases().is_some());
        let appends_here = is_whole && !is_cleaned && opened.reached == opened.end;
        let last_sealed = segments.iter().rev().nth(1).map(|it| it.base_offset);
        let last_with_gaps = last_sealed.filter(|_| lacks_list).or(segment_list.last_with_gaps);
        let after_gaps = segments.iter().find(|it| Some(it.base_offset) > last_with_gaps);
        let foreign_gaps_to = after_gaps.map_or(opened.end, |it| it.base_offset);
        // Values that are too high only make a follower copy the log again.
        let [tombstones_removed_to, complete_at] = compaction_offsets.unwrap_or([opened.end, Offset::MAX]);
        let shared = Shared {
            foreign_gaps_to: AtomicI64::new(foreign_gaps_to.get()),
            segments: ArcSwap::from_pointee(segments),
            log_start: AtomicI64::new(log_start.get()),
            log_end: AtomicI64::new(opened.end.get()),
            synced: AtomicI64::new(synced.get()),
            truncations: AtomicU64::new(0),
            epochs: RwLock::new(epochs.all),
            damage: ArcSwap::default(),
            offline: AtomicBool::new(false),
            has_gaps: AtomicBool::new(options.compact || segment_list.last_with_gaps.is_some()),
            tombstones_removed_to: AtomicI64::new(tombstones_removed_to.get()),
            complete_at: AtomicI64::new(complete_at.get()),
            has_saved_tails: AtomicBool::new(has_saved_tails),
            quarantine: Quarantine::new(disk.clone(), directory.to_owned(), lost, &recorded),
            arrival_times: ArrivalTimes::new(disk.clone(), directory),
            transaction_files: IndexFiles::new(disk.clone(), directory),
        };
        if has_arrival_times {
            shared.arrival_times.load(opened.end, modified)?;
        }
        shared.refresh_damage();
        let mut log = PartitionLog::from_parts(Parts {
            disk: disk.clone(),
            directory: directory.to_owned(),
            options: options.clone(),
            shared: Arc::new(shared),
            active: opened.active,
            has_transactions: transaction_files.exist() || replay.producers.has_transactions(),
            opened_from: snapshot_at,
            producers: replay.producers,
            recovery_point: start.recovery_point,
            unsynced: opened.unsynced,
            names_changed,
            is_closed: opened.is_closed,
            are_epochs_written: epochs.are_of_this_boot,
            last_with_gaps: segment_list.last_with_gaps,
        });
        // The quarantine file records the loss by now, so a crash cannot leave the empty segment unexplained.
        if let Some((_, base)) = lost_start {
            log.insert_empty_segment(base)?;
        }
        log.settle_transactions(&transaction_files, &suspects, &recorded)?;
        let bytes_cut = log.cut_torn_batches(unsynced_epoch_start, start.recovery_point, now)?;
        recovery.bytes_cut += bytes_cut;
        recovery.damage = log.damage().to_vec();
        if !appends_here || bytes_cut > 0 {
            // Do not append to a corrupt segment, unless there is no space for a new one.
            match log.roll(now) {
                Err(error) if is_full(&error) => {
                    warn!(directory = %directory.display(), %error, "cannot roll a new segment")
                }
                rolled => rolled?,
            }
        }
        if let Some(base) = last_with_gaps.filter(|_| lacks_list) {
            match log.mark_gaps_in(base) {
                Err(error) if is_full(&error) => {
                    warn!(directory = %directory.display(), %error, "cannot write the segment list")
                }
                written => written?,
            }
        }
        Ok((log, recovery))
    }

    /// Truncates the log at an unsynced corrupt range that ends at `end`, if there is one. Returns the bytes removed.
    fn cut_torn_batches(&mut self, end: Option<Offset>, recovery_point: Offset, now: Timestamp) -> io::Result<u64> {
        let (damage, size_bytes) = (self.damage(), self.size_bytes());
        if let Some(torn) = damage.iter().find(|it| Some(it.to) == end && it.from >= recovery_point) {
            self.truncate_to(torn.from, now, |_| Ok(()))?;
        }
        Ok(size_bytes - self.size_bytes())
    }
}

struct Opening<'a, D: Disk> {
    disk: &'a D,
    directory: &'a Path,
    options: &'a LogOptions,
    start: Start,
    recovery: Recovery,
    epochs: Epochs,
    /// The segments that have a `.bases` file, ascending.
    listed: Vec<Offset>,
    /// The segments that have an index file, ascending. A segment with both indexes appears twice.
    indexed: Vec<Offset>,
    /// The offset ranges whose data is missing entirely.
    lost: Vec<DamagedRange>,
    /// The base offsets of segments that have indexes but no log file.
    without_log: Vec<Offset>,
    segment_list: SegmentList,
    has_segment_list: bool,
    has_completed_swap: bool,
    replay: Replay,
    /// The offsets of the producer snapshots found, ascending.
    snapshots: Vec<Offset>,
    /// The offset of the loaded producer snapshot, or 0 if there was none.
    snapshot_at: Offset,
    transaction_files: TransactionFiles,
    /// The segments in which the replay of the producer state has met corrupt batches.
    suspects: Vec<Arc<Segment<D::File>>>,
    /// Files were created, removed or renamed.
    names_changed: bool,
}

struct Opened<F> {
    segments: Vec<Arc<Segment<F>>>,
    active: Active<F>,
    end: Offset,
    /// The end of the last segment's records. Less than `end` if records are missing.
    reached: Offset,
    /// Files that may hold bytes that are not on the disk yet.
    unsynced: Vec<F>,
    /// The log is in the state that [`PartitionLog::close`] leaves.
    is_closed: bool,
}

/// A segment that was read, its indexes in memory.
struct Loaded<F> {
    active: Active<F>,
    end: Offset,
    reached: Offset,
}

impl<'a, D: Disk> Opening<'a, D> {
    fn new(
        disk: &'a D,
        directory: &'a Path,
        options: &'a LogOptions,
        start: Start,
        names: &[DirectoryEntry],
    ) -> io::Result<Self> {
        let segment_list = match names.iter().any(|entry| entry.name == SEGMENT_LIST) {
            true => SegmentList::read(disk, directory)?,
            false => None,
        };
        Ok(Opening {
            disk,
            directory,
            options,
            start,
            recovery: Recovery::default(),
            epochs: Epochs::default(),
            listed: Vec::new(),
            indexed: Vec::new(),
            lost: Vec::new(),
            without_log: Vec::new(),
            has_segment_list: segment_list.is_some(),
            segment_list: segment_list.unwrap_or_default(),
            has_completed_swap: false,
            replay: Replay::default(),
            snapshots: Vec::new(),
            snapshot_at: Offset::ZERO,
            transaction_files: TransactionFiles::of(names),
            suspects: Vec::new(),
            names_changed: false,
        })
    }

    /// Removes leftover files from the directory. Returns the base offsets of the segments, ascending.
    fn tidy(&mut self, mut entries: Vec<DirectoryEntry>) -> Result<Vec<Offset>, OpenError> {
        if complete_swaps(self.disk, self.directory, &entries)? {
            (self.names_changed, self.has_completed_swap) = (true, true);
            entries = self.disk.list(self.directory)?;
        }
        let mut bases = Vec::new();
        for entry in &entries {
            let name = entry.name.as_str();
            if [DELETED_SUFFIX, CLEANED_SUFFIX, TEMPORARY_SUFFIX]
                .iter()
                .any(|suffix| name.ends_with(suffix))
            {
                self.disk.remove_file(&self.directory.join(name))?;
                self.names_changed = true;
            } else if let Some((Kind::Log, base)) = Kind::parse(name) {
                bases.push(base);
            }
        }
        if bases.len() > SEGMENTS_MAX {
            return Err(OpenError::TooManySegments);
        }
        for entry in &entries {
            let Some((kind, base)) = Kind::parse(&entry.name) else {
                continue;
            };
            let is_of_segment = kind != Kind::Log && Kind::OF_SEGMENT.contains(&kind);
            if is_of_segment && bases.binary_search(&base).is_err() {
                if kind == Kind::OffsetIndex {
                    self.without_log.push(base);
                }
                self.disk.remove_file(&self.directory.join(&entry.name))?;
                self.names_changed = true;
                continue;
            }
            match kind {
                Kind::Bases => self.listed.push(base),
                Kind::OffsetIndex | Kind::TimeIndex => self.indexed.push(base),
                Kind::ProducerSnapshot => self.snapshots.push(base),
                Kind::Log | Kind::TransactionIndex | Kind::TransactionSum => {}
            }
        }
        Ok(bases)
    }

    fn create(&mut self, now: Timestamp) -> io::Result<Opened<D::File>> {
        let base = self.start.log_start_offset;
        let active = Active::create(self.disk, self.directory, base, now)?;
        let end = base.max(self.start.recovery_point);
        if end > base {
            self.lose(base, end);
            self.names_changed = true;
        }
        self.names_changed |= remove_snapshots_above(self.disk, self.directory, base)?;
        Ok(Opened {
            segments: vec![active.segment.clone()],
            active,
            end,
            reached: base,
            unsynced: Vec::new(),
            is_closed: end == base,
        })
    }

    fn load(&mut self, bases: &[Offset], now: Timestamp) -> io::Result<Opened<D::File>> {
        if self.start.clean {
            if let Some(opened) = self.load_clean(bases, now)? {
                return Ok(opened);
            }
            warn!(directory = %self.directory.display(), "the log does not match the state recorded at clean shutdown: recovering it");
            self.start.clean = false;
        }
        self.load_unclean(bases, now)
    }

    /// Loads the log without recovery. Returns `None` if the files are inconsistent.
    fn load_clean(&mut self, bases: &[Offset], now: Timestamp) -> io::Result<Option<Opened<D::File>>> {
        let Some((last, sealed)) = bases.split_last() else {
            return Ok(None);
        };
        let mut segments = sealed
            .iter()
            .map(|base| self.open_sealed(*base))
            .collect::<io::Result<Vec<_>>>()?;
        let Some(loaded) = self.resume_last(*last, now)? else {
            return Ok(None);
        };
        // A clean shutdown records the exact log end offset. A mismatch means that the log or the checkpoint is
        // corrupt. The recovery point is capped by the high watermark, so the last producer snapshot must confirm the end
        // of a replica with uncommitted records.
        let is_confirmed = loaded.end > self.start.recovery_point && self.snapshots.last() == Some(&loaded.end);
        if loaded.end != self.start.recovery_point && !is_confirmed {
            return Ok(None);
        }
        segments.push(loaded.active.segment.clone());
        set_limits(&segments);
        let is_empty = segments.iter().all(|segment| segment.size() == 0);
        let on_disk = self.read_epochs(bases)?;
        let on_disk = self.fitting(on_disk, &segments, loaded.end)?;
        self.epochs.known = on_disk.clone().unwrap_or_default();
        if on_disk.is_none() {
            self.visit_epochs(&segments, loaded.end)?;
        }
        self.finish_epochs(on_disk, loaded.end, loaded.end);
        self.load_producers(&segments, loaded.end)?;
        self.resume_index(&loaded.active.segment)?;
        Ok(Some(Opened {
            segments,
            active: loaded.active,
            end: loaded.end,
            reached: loaded.end,
            unsynced: Vec::new(),
            is_closed: self.snapshot_at == loaded.end || is_empty,
        }))
    }

    /// Loads the log, scanning the segments that a crash may have affected.
    fn load_unclean(&mut self, bases: &[Offset], now: Timestamp) -> io::Result<Opened<D::File>> {
        let bases = self.drop_empty_tail(bases)?;
        let first = bases
            .partition_point(|base| *base <= self.start.recovery_point)
            .saturating_sub(1);
        let mut segments = bases[..first]
            .iter()
            .map(|base| self.open_sealed(*base))
            .collect::<io::Result<Vec<_>>>()?;
        // Snapshots within the recovered range may describe a lost tail.
        let trusted = bases[first];
        set_limits(&segments);
        if let Some(last) = segments.last() {
            last.set_limit(trusted);
        }
        self.names_changed |= remove_snapshots_above(self.disk, self.directory, trusted)?;
        self.load_producers(&segments, trusted)?;
        let epochs = self.read_epochs(&bases)?;
        let epochs = match self.epochs.are_trusted || epochs.is_none() {
            true => self.fitting(epochs, &segments, trusted)?,
            // No checksum confirms the epochs, so check them against the unrecovered segments too before using them for
            // validation.
            false => {
                let unread = bases[first..].iter().map(|base| self.open_unread(*base));
                let unread = unread.collect::<io::Result<Vec<_>>>()?;
                let all = [&segments[..], &unread].concat();
                set_limits(&unread);
                let epochs = self.fitting(epochs, &segments, trusted)?;
                self.fitting(epochs, &all, self.start.recovery_point)?
            }
        };
        match &epochs {
            Some(epochs) => {
                self.epochs.known = epochs.clone();
                if !self.epochs.are_trusted {
                    self.epochs.known.truncate_from_end(self.start.recovery_point);
                }
            }
            None => self.visit_epochs(&segments, trusted)?,
        }
        let mut unsynced = Vec::new();
        let mut last = None;
        for (index, base) in bases.iter().enumerate().skip(first) {
            let next_base = bases.get(index + 1).copied();
            let mut loaded = self.reread(*base, next_base, now)?;
            self.recovery.indexes_rebuilt += 1;
            if loaded.active.is_empty() {
                loaded.active.finish_empty();
            } else {
                rewrite_index_files(self.disk, self.directory, &mut loaded.active)?;
            }
            segments.push(loaded.active.segment.clone());
            let is_last = next_base.is_none_or(|next| self.drops_what_follows(loaded.end, next));
            if is_last {
                self.remove_segments(&bases[index + 1..])?;
                last = Some(loaded);
                break;
            }
            let index_files = loaded.active.finish_indexes(self.disk, self.directory)?;
            unsynced.push(loaded.active.segment.log.clone());
            unsynced.extend(index_files.clone());
            unsynced.extend(self.seal_index(&loaded.active.segment)?);
            let [offsets, times] = index_files;
            loaded
                .active
                .segment
                .with_indexes(|indexes| *indexes = Indexes::Files { offsets, times });
        }
        let Some(Loaded { active, end, reached }) = last else {
            return Err(io::Error::other("no segment to load"));
        };
        self.finish_epochs(epochs, self.start.recovery_point, end);
        // A process that was killed may have left a new epoch in the page cache. It must be durable with its records.
        let latest = self.epochs.all.latest().filter(|_| self.epochs.are_of_this_boot);
        if latest.is_some_and(|latest| latest.start_offset >= self.start.recovery_point) {
            unsynced.push(
                self.disk
                    .open(&self.directory.join(LEADER_EPOCH_COPY), OpenMode::ReadWrite)?,
            );
        }
        if self.names_changed {
            // Removed files must not reappear after new records are appended.
            self.disk.sync_directory(self.directory)?;
        }
        self.names_changed = true;
        Ok(Opened {
            segments,
            active,
            end,
            reached,
            unsynced,
            is_closed: false,
        })
    }

    /// Removes trailing segments that have no valid or synced batch, as left by a roll just before a crash. Always
    /// keeps the first segment.
    fn drop_empty_tail(&mut self, bases: &[Offset]) -> io::Result<Vec<Offset>> {
        let mut bases = bases.to_vec();
        while let [_, .., last] = bases[..] {
            let path = Kind::Log.path(self.directory, last);
            let file = self.disk.open(&path, OpenMode::Read)?;
            let size = file.size_bytes()?;
            if last < self.start.recovery_point || scan::first_valid_batch(&file, size, last)?.is_some() {
                break;
            }
            if size > 0 && self.has_valid_batch(&file, size, last)? {
                break;
            }
            self.remove_segments(&[last])?;
            bases.pop();
        }
        Ok(bases)
    }

    /// Whether to delete the segments from `next` on although they contain records. If the log is not synced at each
    /// roll, a crash can lose the end of one segment and keep part of the next.
    fn drops_what_follows(&self, end: Offset, next: Offset) -> bool {
        self.options.durability == Durability::Replicated
            && !self.options.compact
            && end < next
            && end >= self.start.recovery_point
    }

    fn remove_segments(&mut self, bases: &[Offset]) -> io::Result<()> {
        for base in bases.iter().rev() {
            let log = self.disk.open(&Kind::Log.path(self.directory, *base), OpenMode::Read)?;
            self.recovery.bytes_cut += log.size_bytes()?;
            for kind in Kind::OF_SEGMENT.into_iter().rev() {
                remove_file_if_there(self.disk, &kind.path(self.directory, *base))?;
            }
            self.names_changed = true;
        }
        Ok(())
    }

    /// Scans a whole segment, and truncates or reports invalid data.
    fn reread(&mut self, base: Offset, next_base: Option<Offset>, now: Timestamp) -> io::Result<Loaded<D::File>> {
        let log = self
            .disk
            .open(&Kind::Log.path(self.directory, base), OpenMode::ReadWrite)?;
        let size = log.size_bytes()?;
        let indexes = Indexes::Memory {
            offsets: Vec::new(),
            times: Vec::new(),
        };
        let segment = Arc::new(Segment::new(base, log, size, indexes));
        segment.set_bases(self.open_bases(base, size)?);
        let bases = segment.load_bases()?;
        let mut active = Active::resume(segment.clone(), now);
        let (options, known_epochs) = (self.options, self.epochs.known.clone());
        let next_epoch = match next_base {
            Some(next) => self.first_epoch(next)?,
            None => None,
        };
        let gaps = match options.compact {
            _ if self.segment_list.last_with_gaps >= Some(base) => Gaps::Copied,
            true => Gaps::AfterOthers,
            false => Gaps::Nowhere,
        };
        let mut transactions = self.reindex(base)?;
        let replay = &mut self.replay;
        let rules = Rules {
            base,
            start: (0, base),
            limit: next_base,
            recorded: self.start.recovery_point,
            gaps,
            epochs: Some(&known_epochs),
            newer_from: match (self.epochs.are_trusted, self.epochs.are_of_this_boot) {
                (true, true) => Offset::MAX,
                // Records that were unsynced when the machine stopped may have an epoch that never reached the disk.
                (true, false) => self.start.recovery_point,
                (false, _) => Offset::ZERO,
            },
            next_epoch,
            bases: bases.as_ref(),
        };
        let found = survey(&segment.log, size, rules, Check::Checksums, |header, position| {
            active.note(header, position, options);
            transactions.note(header, replay.note(&segment.log, header, position)?)
        })?;
        self.keep_index(&segment, transactions)?;
        self.recovery.bytes_read += size;
        let reached = found.next_offset;
        let mut holes = found.holes.clone();
        let lost_to = match next_base {
            Some(next) if self.drops_what_follows(reached, next) => reached,
            // Gaps between segments are not data loss if they come from the cleaner or from the leader's log.
            Some(next) if found.tail.is_some() || gaps == Gaps::Nowhere => next,
            Some(_) => reached,
            // A batch with a valid checksum is not torn, even if its offset is wrong.
            None => match found.tail {
                Some(tail) if tail.offsets > 0 => self.start.recovery_point.max(reached.plus(tail.offsets)),
                _ => self.start.recovery_point,
            },
        };
        let mut end = reached;
        let mut kept = found.position;
        if lost_to > reached {
            end = lost_to;
            match found.tail {
                Some(_) => {
                    holes = holes_of(&found, size, Some(lost_to));
                    kept = size;
                }
                None => self.lose(reached, lost_to),
            }
        } else if found.tail.is_some() {
            self.recovery.bytes_cut += size - found.position;
            segment.log.truncate(found.position)?;
            segment.log.sync()?;
        }
        segment.publish_size(kept);
        if !holes.is_empty() {
            segment.set_holes(holes);
        }
        Ok(Loaded { active, end, reached })
    }

    /// Returns the leader epoch of the segment's first batch, if that batch is valid.
    fn first_epoch(&self, base: Offset) -> io::Result<Option<LeaderEpoch>> {
        let log = self.disk.open(&Kind::Log.path(self.directory, base), OpenMode::Read)?;
        let first = scan::first_valid_batch(&log, log.size_bytes()?, base)?;
        Ok(first.and_then(|first| first.leader_epoch()))
    }

    fn lose(&mut self, from: Offset, to: Offset) {
        let to = to.max(from.plus(1));
        report_lost(self.directory, from, to);
        self.lost.push(DamagedRange { from, to });
    }

    /// Whether the file contains any valid batch.
    fn has_valid_batch(&self, file: &D::File, size: u64, base: Offset) -> io::Result<bool> {
        let rules = Rules {
            epochs: Some(&self.epochs.known),
            ..Rules::bare(base)
        };
        let found = survey(file, size, rules, Check::Checksums, |_, _| Ok(()))?;
        // A batch with a wrong offset counts too.
        Ok(found.next_offset > base || found.tail.is_some_and(|tail| tail.offsets > 0))
    }

    /// Rechecks the quarantined segments and restores the list of missing ranges.
    fn recheck_quarantined(&mut self, recorded: &Recorded, opened: &Opened<D::File>) -> io::Result<()> {
        if *recorded == Recorded::Malformed {
            warn!(directory = %self.directory.display(), "the quarantine file is malformed: checking all segments");
        }
        for segment in &opened.segments {
            let is_named = match recorded {
                Recorded::Lines(lines) => lines
                    .iter()
                    .any(|line| line.segment == segment.base_offset && !line.bytes.is_empty()),
                Recorded::Malformed => true,
            };
            // The corrupt ranges of segments that were just recovered are already known.
            if !is_named || !segment.holes().is_empty() {
                continue;
            }
            let limit = segment.limit().unwrap_or(opened.end);
            let holes = examine(segment, limit, &self.epochs.all, |_| Ok(()))?.holes;
            self.recovery.bytes_read += segment.size();
            if holes.is_empty() {
                warn!(file = %Kind::Log.path(self.directory, segment.base_offset).display(), "rechecked the segment and found no corruption");
            } else {
                segment.set_holes(holes);
            }
        }
        let Recorded::Lines(lines) = recorded else {
            return Ok(());
        };
        for line in lines.iter().filter(|line| line.bytes.is_empty()) {
            let known = self
                .lost
                .iter()
                .any(|range| range.from <= line.range.from && line.range.to <= range.to);
            let holder = opened.segments.iter().rfind(|it| it.base_offset <= line.range.from);
            let is_there = match holder.map(|segment| segment.find(line.range.from, Wait::Allowed)) {
                Some(Ok(Some(found))) => found.header.first_offset() < line.range.to,
                _ => false,
            };
            if !known && !is_there && line.range.to <= opened.end {
                self.lost.push(line.range);
            }
        }
        Ok(())
    }

    /// Opens a sealed segment.
    fn open_sealed(&mut self, base: Offset) -> io::Result<Arc<Segment<D::File>>> {
        let segment = self.open_indexed(base)?;
        segment.set_bases(self.open_bases(base, segment.size())?);
        Ok(segment)
    }

    /// Opens a segment for inspection before it is recovered.
    fn open_unread(&self, base: Offset) -> io::Result<Arc<Segment<D::File>>> {
        let log = self.disk.open(&Kind::Log.path(self.directory, base), OpenMode::Read)?;
        let size = log.size_bytes()?;
        let indexes = Indexes::Memory {
            offsets: Vec::new(),
            times: Vec::new(),
        };
        Ok(Arc::new(Segment::new(base, log, size, indexes)))
    }

    /// Opens the `.bases` file of a cleaned segment. Removes it if it records a different segment size.
    fn open_bases(&self, base: Offset, size: u64) -> io::Result<Option<BatchBases<D::File>>> {
        if self.listed.binary_search(&base).is_err() {
            return Ok(None);
        }
        let path = Kind::Bases.path(self.directory, base);
        let bases = BatchBases::open(self.disk.open(&path, OpenMode::Read)?, size)?;
        if bases.is_none() {
            warn!(path = %path.display(), "removing a list of batch base offsets that does not match its segment");
            // If the file reappears after a crash, it is removed again.
            self.disk.remove_file(&path)?;
        }
        Ok(bases)
    }

    /// Opens a segment and its indexes. Rebuilds indexes that are invalid.
    fn open_indexed(&mut self, base: Offset) -> io::Result<Arc<Segment<D::File>>> {
        let log = self
            .disk
            .open(&Kind::Log.path(self.directory, base), OpenMode::ReadWrite)?;
        let size = log.size_bytes()?;
        let offsets = self.open_index(Kind::OffsetIndex, base, offset_index::ENTRY_BYTES)?;
        let times = self.open_index(Kind::TimeIndex, base, time_index::ENTRY_BYTES)?;
        if let (Some(offsets), Some(times)) = (offsets, times) {
            let is_suspicious = offsets.size_bytes()? == 0 && size > 2 * u64::from(self.options.index_interval_bytes);
            if !is_suspicious {
                return Ok(Arc::new(Segment::new(
                    base,
                    log,
                    size,
                    Indexes::Files { offsets, times },
                )));
            }
        }
        let indexes = Indexes::Memory {
            offsets: Vec::new(),
            times: Vec::new(),
        };
        let segment = Arc::new(Segment::new(base, log, size, indexes));
        let mut active = Active::resume(segment.clone(), Timestamp::default());
        survey(
            &segment.log,
            size,
            Rules::bare(base),
            Check::Headers,
            |header, position| {
                active.note(header, position, self.options);
                Ok(())
            },
        )?;
        self.recovery.indexes_rebuilt += 1;
        self.names_changed = true;
        rewrite_index_files(self.disk, self.directory, &mut active)?;
        let [offsets, times] = active.finish_indexes(self.disk, self.directory)?;
        segment.with_indexes(|indexes| *indexes = Indexes::Files { offsets, times });
        Ok(segment)
    }

    fn open_index(&self, kind: Kind, base: Offset, entry_bytes: usize) -> io::Result<Option<D::File>> {
        match self.disk.open(&kind.path(self.directory, base), OpenMode::ReadWrite) {
            Ok(file) => Ok(file.size_bytes()?.is_multiple_of(entry_bytes as u64).then_some(file)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reopens the last segment after a clean shutdown. Returns `None` if it does not end with a complete batch.
    fn resume_last(&mut self, base: Offset, now: Timestamp) -> io::Result<Option<Loaded<D::File>>> {
        let log = self
            .disk
            .open(&Kind::Log.path(self.directory, base), OpenMode::ReadWrite)?;
        let size = log.size_bytes()?;
        let indexes = Indexes::Memory {
            offsets: Vec::new(),
            times: Vec::new(),
        };
        let segment = Arc::new(Segment::new(base, log, size, indexes));
        let index_files = match self.indexed.binary_search(&base).is_ok() {
            true => read_index_files(self.disk, self.directory, base, self.options)?,
            false => None,
        };
        let (active, end) = resume(
            self.disk,
            self.directory,
            &segment,
            size,
            index_files,
            self.options,
            now,
        )?;
        Ok((!end.faulty).then_some(Loaded {
            active,
            end: end.next_offset,
            reached: end.next_offset,
        }))
    }

    /// Loads the producer state up to `end` from the latest snapshot and the batches after it.
    fn load_producers(&mut self, segments: &[Arc<Segment<D::File>>], end: Offset) -> io::Result<()> {
        // Those above `end` may have been removed since.
        let snapshots = self.snapshots.iter().copied().filter(|at| *at <= end);
        let (mut producers, from) = load_latest(self.disk, self.directory, snapshots)?;
        let has_gaps = self.options.compact || self.segment_list.last_with_gaps.is_some();
        self.suspects = replay_producers(segments, from..end, has_gaps, &mut producers)?;
        self.snapshot_at = from;
        self.replay.producers = producers;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
