//! Rebuilds a partition's indexes, and any missing or invalid producer snapshots, from its log.
//!
//! ```text
//! BASE.log ──read──▶ BASE.index.tmp, BASE.timeindex.tmp ──sync──▶ renamed ──▶ directory synced
//! ```
//! The log is never modified. Unreadable ranges get no entries, and a torn tail is left for the next start to truncate.
//! A crash leaves either the old or the new version of each file. A `.txnindex` file is kept as it is where an unreadable
//! range may hide a marker.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use model::{Offset, Timestamp};

use super::batch_file::{BatchAt, BatchFile, Step};
use super::target::{Target, TargetError, lock};
use super::verify::folders;
use super::{Finding, Watcher};
use crate::disk::{Disk, File, OpenMode, read_small_file, remove_file_if_there, replace_file};
use crate::file_names::{Kind, TEMPORARY_SUFFIX, suffixed};
use crate::log_directory::FolderKind;
use crate::options::LogOptions;
use crate::partition_log::Active;
use crate::producer_state::{ProducerStates, SNAPSHOT_BYTES_MAX};
use crate::recovery::read_marker;
use crate::scan::{self, Check};
use crate::segment::{Indexes, Segment};
use crate::transactions::{IndexBuilder, TransactionIndex};

const COMPARE_BYTES: usize = 64 << 10;

/// The settings for rebuilding indexes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RebuildOptions {
    /// `index.interval.bytes`
    pub index_interval_bytes: u32,
}

/// The result of rebuilding one file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rebuilt {
    pub path: PathBuf,
    /// Whether the file changed.
    pub changed: bool,
}

/// The statistics of a rebuild.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Tally {
    pub partitions: u64,
    pub segments: u64,
    pub files_changed: u64,
    /// The number of log bytes that are not valid batches.
    pub bytes_unreadable: u64,
}

/// Receives the result for each rebuilt file.
pub trait RebuildObserver: Watcher {
    fn rebuilt(&mut self, file: Rebuilt);
}

/// Rebuilds the indexes at `target` while holding the directory's lock.
///
/// # Errors
/// Fails if a node is using the directory, or on an I/O error. Files already rebuilt are kept.
pub fn rebuild<D: Disk>(
    disk: &D,
    target: &Target,
    options: RebuildOptions,
    audience: &mut dyn RebuildObserver,
) -> Result<Tally, TargetError> {
    let _lock = lock(disk, target)?;
    let mut tally = Tally::default();
    let mut one = |path: &Path| {
        let options = LogOptions {
            index_interval_bytes: options.index_interval_bytes,
            ..LogOptions::default()
        };
        let rebuilding = Rebuilding::new(disk, path, options, &mut *audience, &mut tally);
        rebuilding.run().map_err(|error| TargetError::Io {
            path: path.to_owned(),
            error,
        })
    };
    match target {
        Target::Partition { path, .. } => one(path)?,
        Target::Directory(directory) => {
            let listed = folders(disk, directory).map_err(|error| TargetError::Io {
                path: directory.clone(),
                error,
            })?;
            for folder in listed.iter().filter(|folder| folder.kind == FolderKind::Partition) {
                one(&directory.join(&folder.name))?;
            }
        }
    }
    Ok(tally)
}

/// Rebuilds the files of `copy` if a segment of its `original` has markers and no verified transaction index. Kafka trusts
/// the index that it finds, and takes a missing one for an empty one.
pub(crate) fn complete_for_kafka<D: Disk>(disk: &D, original: &Path, copy: &Path) -> io::Result<()> {
    let entries = disk.list(original)?;
    let files = entries.iter().filter_map(|entry| Kind::parse(&entry.name));
    let bases: Vec<Offset> = files
        .filter(|(kind, _)| *kind == Kind::Log)
        .map(|(_, base)| base)
        .collect();
    let mut has_markers = false;
    for base in &bases {
        let log = disk.open(&Kind::Log.path(original, *base), OpenMode::Read)?;
        let size = log.size_bytes()?;
        if !has_markers && TransactionIndex::load(disk, original, *base, (&log, size))?.is_none() {
            scan::scan(&log, 0, size, *base, Check::Headers, |header, _| {
                has_markers |= header.attributes.is_control();
                Ok(())
            })?;
        }
    }
    if has_markers {
        Rebuilding::new(
            disk,
            copy,
            LogOptions::default(),
            &mut Unobserved,
            &mut Tally::default(),
        )
        .run()?;
        for base in bases {
            remove_file_if_there(disk, &Kind::TransactionSum.path(copy, base))?;
        }
    }
    Ok(())
}

struct Unobserved;

impl Watcher for Unobserved {
    fn found(&mut self, _: Finding) {}

    fn read(&mut self, _: u64) {}
}

impl RebuildObserver for Unobserved {
    fn rebuilt(&mut self, _: Rebuilt) {}
}

struct Rebuilding<'a, D: Disk> {
    disk: &'a D,
    directory: &'a Path,
    options: LogOptions,
    audience: &'a mut dyn RebuildObserver,
    tally: &'a mut Tally,
    producers: ProducerStates,
    /// False after corruption, which may have destroyed a producer's last batch.
    knows_producers: bool,
    /// The end offset scanned so far.
    end: Option<Offset>,
    /// A log without batches has no indexes or snapshots.
    has_batches: bool,
}

impl<'a, D: Disk> Rebuilding<'a, D> {
    fn new(
        disk: &'a D,
        directory: &'a Path,
        options: LogOptions,
        audience: &'a mut dyn RebuildObserver,
        tally: &'a mut Tally,
    ) -> Self {
        Rebuilding {
            disk,
            directory,
            options,
            audience,
            tally,
            producers: ProducerStates::default(),
            knows_producers: true,
            end: None,
            has_batches: false,
        }
    }

    fn run(mut self) -> io::Result<()> {
        self.tally.partitions += 1;
        let entries = self.disk.list(self.directory)?;
        let of_kind = |wanted: Kind| {
            let mut offsets: Vec<Offset> = entries
                .iter()
                .filter_map(|entry| match Kind::parse(&entry.name) {
                    Some((kind, offset)) if kind == wanted => Some(offset),
                    _ => None,
                })
                .collect();
            offsets.sort();
            offsets
        };
        let bases = of_kind(Kind::Log);
        // Each snapshot is loaded when the scan reaches its offset.
        let mut snapshots = of_kind(Kind::ProducerSnapshot);
        snapshots.extend(bases.iter().skip(1));
        snapshots.sort();
        snapshots.dedup();
        let mut snapshots = snapshots.into_iter().peekable();
        for base in &bases {
            self.segment(*base, &mut snapshots)?;
        }
        if let Some(end) = self.end.filter(|_| self.has_batches) {
            // Write a snapshot at the log end, as a clean shutdown does.
            self.snapshots_up_to(end, &mut snapshots)?;
            self.snapshot(end)?;
        }
        Ok(())
    }

    fn segment(
        &mut self,
        base: Offset,
        snapshots: &mut std::iter::Peekable<impl Iterator<Item = Offset>>,
    ) -> io::Result<()> {
        self.tally.segments += 1;
        self.end = Some(self.end.map_or(base, |end| end.max(base)));
        self.snapshots_up_to(base, snapshots)?;
        let log = BatchFile::open(self.disk, &Kind::Log.path(self.directory, base))?;
        let size = log.size_bytes();
        let index_paths = [Kind::OffsetIndex, Kind::TimeIndex].map(|kind| kind.path(self.directory, base));
        if size == 0 && !self.is_there(&index_paths[0])? && !self.is_there(&index_paths[1])? {
            return Ok(());
        }
        let indexes = Indexes::Memory {
            offsets: Vec::new(),
            times: Vec::new(),
        };
        let segment = Arc::new(Segment::new(base, log.file().clone(), size, indexes));
        let [offsets, times] = index_paths.each_ref().map(|path| {
            let temporary = suffixed(path, TEMPORARY_SUFFIX);
            self.disk.open(&temporary, OpenMode::Replace)
        });
        let mut active = Active::resume(segment, Timestamp::default()).with_index_files(offsets?, times?);
        let path = Kind::TransactionIndex.path(self.directory, base);
        let mut transactions = IndexBuilder::new(self.disk, suffixed(&path, TEMPORARY_SUFFIX));
        let (knew_producers, unreadable) = (self.knows_producers, self.tally.bytes_unreadable);
        log.walk(0, |step| -> io::Result<bool> {
            match step {
                Step::Batch(batch) if batch.is_sound && self.is_in_order(&batch) => {
                    self.snapshots_up_to(batch.header.first_offset(), snapshots)?;
                    active.note(&batch.header, batch.position, &self.options);
                    let marker = read_marker(log.file(), &batch.header, batch.position)?;
                    transactions.note(&batch.header, self.producers.note(&batch.header, marker))?;
                    self.end = Some(batch.header.next_offset());
                    self.has_batches = true;
                    self.audience.read(batch.header.size_bytes() as u64);
                }
                other => self.pass_over(other.bytes()),
            }
            Ok(true)
        })?;
        for file in active.finish_indexes(self.disk, self.directory)? {
            file.sync()?;
        }
        for path in &index_paths {
            self.put(path)?;
        }
        match knew_producers && unreadable == self.tally.bytes_unreadable {
            true => self.put_transactions(base, &log, transactions)?,
            false => remove_file_if_there(self.disk, &suffixed(&path, TEMPORARY_SUFFIX))?,
        }
        self.disk.sync_directory(self.directory)
    }

    fn put_transactions(&mut self, base: Offset, log: &BatchFile<D::File>, builder: IndexBuilder<D>) -> io::Result<()> {
        let mut index = builder.finish(self.producers.first_unstable_offset());
        let [path, sum_path] = [Kind::TransactionIndex, Kind::TransactionSum].map(|it| it.path(self.directory, base));
        if !index.is_empty() {
            index.sync(self.disk, &suffixed(&path, TEMPORARY_SUFFIX))?;
            self.put(&path)?;
        } else if self.is_there(&path)? {
            self.disk.remove_file(&path)?;
            self.tell(&path, true);
        }
        let sum = index.write_sum(self.disk, &sum_path, (log.file(), log.size_bytes()))?;
        sum.map_or(Ok(()), |file| file.sync())
    }

    fn is_there(&self, path: &Path) -> io::Result<bool> {
        match self.disk.open(path, OpenMode::Read) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn is_in_order(&self, batch: &BatchAt) -> bool {
        self.end.is_none_or(|end| batch.header.first_offset() >= end)
    }

    fn pass_over(&mut self, bytes: Range<u64>) {
        let bytes = bytes.end - bytes.start;
        self.knows_producers = false;
        self.tally.bytes_unreadable += bytes;
        self.audience.read(bytes);
    }

    /// Replaces the file at `path` with the temporary file if they differ.
    fn put(&mut self, path: &Path) -> io::Result<()> {
        let temporary = suffixed(path, TEMPORARY_SUFFIX);
        let changed = !self.same(path, &temporary)?;
        if changed {
            self.disk.rename(&temporary, path)?;
        } else {
            self.disk.remove_file(&temporary)?;
        }
        self.tell(path, changed);
        Ok(())
    }

    fn tell(&mut self, path: &Path, changed: bool) {
        self.tally.files_changed += u64::from(changed);
        self.audience.rebuilt(Rebuilt {
            path: path.to_owned(),
            changed,
        });
    }

    fn same(&self, one: &Path, other: &Path) -> io::Result<bool> {
        let one = match self.disk.open(one, OpenMode::Read) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(error),
        };
        let other = self.disk.open(other, OpenMode::Read)?;
        let size = one.size_bytes()?;
        if size != other.size_bytes()? {
            return Ok(false);
        }
        let mut position = 0;
        while position < size {
            let part = usize::try_from(size - position).map_or(COMPARE_BYTES, |left| left.min(COMPARE_BYTES));
            let (mut left, mut right) = (vec![0; part], vec![0; part]);
            crate::disk::read_exact_at(&one, &mut left, position)?;
            crate::disk::read_exact_at(&other, &mut right, position)?;
            if left != right {
                return Ok(false);
            }
            position += part as u64;
        }
        Ok(true)
    }

    fn snapshots_up_to(
        &mut self,
        offset: Offset,
        snapshots: &mut std::iter::Peekable<impl Iterator<Item = Offset>>,
    ) -> io::Result<()> {
        while let Some(of) = snapshots.next_if(|of| *of <= offset) {
            self.snapshot(of)?;
        }
        Ok(())
    }

    /// Loads the snapshot at `offset`, which the scan has reached. Writes it if it is missing or invalid.
    fn snapshot(&mut self, offset: Offset) -> io::Result<()> {
        let path = Kind::ProducerSnapshot.path(self.directory, offset);
        let is_there = match read_small_file(self.disk, &path, SNAPSHOT_BYTES_MAX) {
            Ok(bytes) => {
                if let Ok(producers) = ProducerStates::from_snapshot(&bytes) {
                    // The snapshot may cover batches that have since been deleted.
                    self.producers = producers;
                    self.knows_producers = true;
                    return Ok(());
                }
                true
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => true,
            Err(error) => return Err(error),
        };
        if self.knows_producers {
            replace_file(self.disk, &path, &self.producers.to_snapshot())?;
            self.tell(&path, true);
        } else if is_there {
            remove_file_if_there(self.disk, &path)?;
            self.tell(&path, true);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
