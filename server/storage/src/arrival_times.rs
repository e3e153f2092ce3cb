//! Stores when a log's records arrived ([`model::Arrivals`]), in a file that Kafka ignores.
//!
//! ```text
//! 0            8         12        16
//! | end offset | second  | CRC-32C |     one entry for each second with an append
//! ```
//! - An entry is written with the first append of its second. Its final end is written with the next entry, or when the
//!   segment is rolled or closed.
//! - Appends do not sync the file, and readers skip invalid entries. The records of a lost entry get the next entry's time.
//! - A truncation is synced, because an old entry would make the records that replace the removed ones look older.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::checksum::crc32c;
use model::{Arrival, Arrivals, Offset, Timestamp};
use tracing::debug;

use crate::disk::{Disk, File, OpenMode, replace_file};
use crate::file_names::ARRIVAL_TIMES;
use crate::log_reader::LogReader;
use crate::segment::{Wait, fill};

const ENTRY_BYTES: u64 = 16;
/// The entries that stay in memory, for readers near the log's end.
const RECENT_MAX: usize = 32;
/// The entries of one lookup. Only the gaps of a compacted log can span more.
const LOOKUP_MAX: u64 = 16_384;
/// The file may hold one entry for each batch that could fit into the log, within this range. Beyond that it is thinned.
const ENTRIES_MAX: RangeInclusive<u64> = 1 << 16..=1 << 22;
const BATCH_BYTES_MIN: u64 = 64;
/// Fewer entries of deleted records are not worth a rewrite.
const OBSOLETE_MIN: u64 = 4096;
/// How far a segment's modification time may be from the second of its last append.
const MODIFIED_SLACK_MS: i64 = 100;

pub(crate) struct ArrivalTimes<D> {
    disk: D,
    path: PathBuf,
    tail: Mutex<Tail>,
}

/// The newest entries.
#[derive(Default)]
struct Tail {
    recent: VecDeque<Arrival>,
    /// The position in the file, in entries, of the first of `recent`.
    first_index: u64,
    /// How many of `recent` are in the file as they are here.
    saved: usize,
}

impl<D: Disk> ArrivalTimes<D> {
    pub(crate) fn new(disk: D, directory: &Path) -> Self {
        ArrivalTimes {
            disk,
            path: directory.join(ARRIVAL_TIMES),
            tail: Mutex::default(),
        }
    }

    /// Loads an existing file. After a crash, `modified` is the modification time of the last segment.
    pub(crate) fn load(&self, log_end: Offset, modified: Option<Timestamp>) -> io::Result<()> {
        let file = self.disk.open(&self.path, OpenMode::Read)?;
        if !self.load_tail(&file, log_end)? {
            self.truncate(log_end)?;
        }
        let last = self.tail().recent.back().copied();
        // A copied file can have any modification time, so it only confirms that no append followed the last entry's second.
        if let Some((last, modified)) = last.zip(modified)
            && (-1000 - MODIFIED_SLACK_MS..=MODIFIED_SLACK_MS).contains(&(modified.millis() - last.time().millis()))
        {
            self.note([Arrival { end: log_end, ..last }]);
            self.save();
        }
        Ok(())
    }

    /// Returns whether the file's last entries are valid and within the log.
    fn load_tail(&self, file: &D::File, log_end: Offset) -> io::Result<bool> {
        let count = count(file)?;
        let first_index = count.saturating_sub(RECENT_MAX as u64);
        let recent = VecDeque::from(read(file, first_index..count, Wait::Allowed)?);
        let is_sound = recent.len() as u64 == count - first_index && recent.iter().all(|it| it.end <= log_end);
        *self.tail() = match is_sound {
            true => Tail {
                saved: recent.len(),
                recent,
                first_index,
            },
            false => Tail {
                first_index: count,
                ..Tail::default()
            },
        };
        Ok(is_sound)
    }

    /// Adds entries in offset order. Writes to the file only if a new second begins.
    pub(crate) fn note(&self, arrivals: impl IntoIterator<Item = Arrival>) {
        let mut tail = self.tail();
        let mut has_grown = false;
        for arrival in arrivals {
            match tail.recent.back_mut() {
                Some(last) if arrival.end <= last.end => continue,
                Some(last) if arrival.second == last.second => *last = arrival,
                _ => {
                    tail.recent.push_back(arrival);
                    has_grown = true;
                }
            }
            tail.saved = tail.saved.min(tail.recent.len() - 1);
        }
        drop(tail);
        if has_grown {
            self.save();
        }
    }

    /// Writes what the file lacks. A failure must not fail an append, so it only loses entries.
    pub(crate) fn save(&self) {
        let tail = self.tail();
        let bytes = encode(tail.recent.iter().skip(tail.saved));
        let position = (tail.first_index + tail.saved as u64) * ENTRY_BYTES;
        drop(tail);
        if bytes.is_empty() {
            return;
        }
        let file = self.disk.open(&self.path, OpenMode::Create);
        let written = file.and_then(|file| file.write_all_at(&[IoSlice::new(&bytes)], position));
        let mut tail = self.tail();
        match written {
            Ok(()) => tail.saved = tail.recent.len(),
            Err(error) => debug!(%error, path = %self.path.display(), "cannot write arrival times"),
        }
        let excess = tail.recent.len().saturating_sub(RECENT_MAX);
        let saved_excess = excess.min(tail.saved);
        tail.recent.drain(..excess);
        tail.recent.shrink_to(2 * RECENT_MAX);
        (tail.first_index, tail.saved) = (tail.first_index + saved_excess as u64, tail.saved - saved_excess);
    }

    /// Durably removes the times of the offsets from `end` on.
    pub(crate) fn truncate(&self, end: Offset) -> io::Result<()> {
        self.save();
        let Some(file) = self.open_if_there(OpenMode::ReadWrite)? else {
            *self.tail() = Tail::default();
            return Ok(());
        };
        let mut kept = index_of(&file, end, Wait::Allowed)?;
        if kept < count(&file)?
            && let [cut] = read(&file, kept..kept + 1, Wait::Allowed)?[..]
        {
            // An entry that repeats the end of the one before it has no effect.
            let bytes = encode([&Arrival { end, ..cut }]);
            file.write_all_at(&[IoSlice::new(&bytes)], kept * ENTRY_BYTES)?;
            kept += 1;
        }
        file.truncate(kept * ENTRY_BYTES)?;
        file.sync()?;
        self.load_tail(&file, end).map(drop)
    }

    /// Rewrites the file if half of it is about deleted records, or if it is too large for the log.
    pub(crate) fn shrink(&self, log: Range<Offset>, log_size_bytes: u64) -> io::Result<()> {
        if self.tail().first_index < OBSOLETE_MIN {
            return Ok(());
        }
        self.save();
        let Some(file) = self.open_if_there(OpenMode::Read)? else {
            return Ok(());
        };
        let (obsolete, count) = (index_of(&file, log.start, Wait::Allowed)?, count(&file)?);
        let limit = (log_size_bytes / BATCH_BYTES_MIN).clamp(*ENTRIES_MAX.start(), *ENTRIES_MAX.end());
        if obsolete < count / 2 && count <= limit {
            return Ok(());
        }
        let entries = read(&file, obsolete..count, Wait::Allowed)?;
        // Dropping every second entry of the older half moves those records to the next entry's time.
        let thinned = if count - obsolete > limit * 3 / 4 {
            entries.len() / 2
        } else {
            0
        };
        let (older, newer) = entries.split_at(thinned);
        let bytes = encode(older.iter().skip(1).step_by(2).chain(newer));
        let replaced = replace_file(&self.disk, &self.path, &bytes);
        // A failure can come after the rename.
        self.load_tail(&self.disk.open(&self.path, OpenMode::Read)?, log.end)?;
        replaced
    }

    fn lookup(&self, offsets: Range<Offset>, wait: Wait) -> io::Result<Arrivals> {
        let tail = self.tail();
        let is_recent = tail.first_index == 0 || tail.recent.front().is_some_and(|it| it.end <= offsets.start);
        if is_recent {
            let first = tail.recent.partition_point(|it| it.end <= offsets.start);
            return Ok(within(tail.recent.range(first..).copied(), &offsets));
        }
        let recent = tail.recent.clone();
        drop(tail);
        let file = self.disk.open(&self.path, OpenMode::Read)?;
        // One more entry stands in if the last one is invalid.
        let end = count(&file)?.min(index_of(&file, offsets.end, wait)? + 2);
        let first = index_of(&file, offsets.start, wait)?.clamp(end.saturating_sub(LOOKUP_MAX), end);
        // The last entry's end is in memory only. It can repeat an entry of the file, which is then skipped.
        let stored = read(&file, first..end, wait)?;
        Ok(within(stored.into_iter().chain(recent), &offsets))
    }

    fn open_if_there(&self, mode: OpenMode) -> io::Result<Option<D::File>> {
        match self.disk.open(&self.path, mode) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            opened => opened.map(Some),
        }
    }

    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<D: Disk> LogReader<D> {
    /// Returns when the records at `offsets` arrived, as far as that is known. `None` if the read would block.
    #[must_use]
    pub fn arrivals(&self, offsets: Range<Offset>, wait: Wait) -> Option<Arrivals> {
        if offsets.is_empty() {
            return Some(Arrivals::default());
        }
        match self.shared().arrival_times.lookup(offsets, wait) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => None,
            // The disk has reported its error, and the records are still worth reading.
            found => Some(found.unwrap_or_default()),
        }
    }
}

/// The entries that cover `offsets`. The last one ends with them.
fn within(entries: impl Iterator<Item = Arrival>, offsets: &Range<Offset>) -> Arrivals {
    let cut = |it: Arrival| Arrival {
        end: it.end.min(offsets.end),
        ..it
    };
    entries.filter(|it| it.end > offsets.start).map(cut).collect()
}

fn count(file: &impl File) -> io::Result<u64> {
    Ok(file.size_bytes()? / ENTRY_BYTES)
}

/// The index of the entry that covers `offset`. An invalid entry can make it too low.
fn index_of(file: &impl File, offset: Offset, wait: Wait) -> io::Result<u64> {
    let (mut low, mut high) = (0, count(file)?);
    while low < high {
        let middle = low.midpoint(high);
        // The next entry stands in for a single invalid one.
        match read(file, middle..high.min(middle + 2), wait)?.first() {
            Some(entry) if entry.end <= offset => low = middle + 1,
            _ => high = middle,
        }
    }
    Ok(low)
}

/// Reads the valid ones of these entries.
fn read(file: &impl File, indexes: Range<u64>, wait: Wait) -> io::Result<Vec<Arrival>> {
    let mut bytes = vec![0; ((indexes.end - indexes.start) * ENTRY_BYTES) as usize];
    if !bytes.is_empty() {
        fill(file, &mut bytes, indexes.start * ENTRY_BYTES, wait)?;
    }
    let decode = |entry: &[u8]| {
        let (fields, checksum) = entry.split_last_chunk()?;
        Arrival::from_bytes(fields).filter(|_| crc32c(fields) == u32::from_be_bytes(*checksum))
    };
    Ok(bytes.chunks(ENTRY_BYTES as usize).filter_map(decode).collect())
}

fn encode<'a>(entries: impl IntoIterator<Item = &'a Arrival>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for fields in entries.into_iter().map(|it| it.to_bytes()) {
        bytes.extend(fields);
        bytes.extend(crc32c(&fields).to_be_bytes());
    }
    bytes
}

#[cfg(test)]
mod tests;
