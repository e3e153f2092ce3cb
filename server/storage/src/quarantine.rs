//! Tracks the corrupt ranges of a log across restarts. Recovery, reads and the scrubber find them.
//!
//! ```text
//! 0                      version                                        the partition's `quarantine` file
//! 2                      number of lines
//! 0 4096 4200 100 120    segment, start byte, end byte, start offset, end offset (ends are exclusive)
//! 0 8000 8000 180 190    empty byte range: the records are missing
//! ```
//! - Readers skip quarantined bytes, and reads of their offsets fail. Recovery never truncates them.
//! - At startup, the segments listed in the file are checked even if they need no recovery. An entry is removed, with a
//!   log message, when its segment is deleted or found to be valid.
//! - The file is replaced atomically and can be derived from the log, so a corrupt file only costs one full scan.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::Offset;
use model::record_batch::BatchHeader;
use tracing::{error, info, warn};

use crate::disk::{Disk, File, read_file_if_there, remove_file_if_there, replace_file};
use crate::file_names::Kind;
use crate::leader_epochs::LeaderEpochs;
use crate::log_reader::{DamagedRange, Shared};
use crate::scan::Check;
use crate::segment::{Segment, Wait};
use crate::survey::{Fault, Hole, Rules, Survey, survey};

pub(crate) const QUARANTINE_FILE: &str = "quarantine";
pub(crate) const FILE_BYTES_MAX: usize = 64 << 20;
const VERSION: &str = "0";

/// The persistent list of a log's corrupt ranges.
pub(crate) struct Quarantine<D: Disk> {
    disk: D,
    directory: PathBuf,
    state: Mutex<State>,
    /// One segment is examined at a time.
    examining: Mutex<()>,
}

#[derive(Default)]
struct State {
    /// The offset ranges whose data is missing entirely.
    lost: Vec<DamagedRange>,
    /// The contents of the file, or empty if there is no file.
    text: String,
}

/// A line of the file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Line {
    pub(crate) segment: Offset,
    pub(crate) bytes: std::ops::Range<u64>,
    pub(crate) range: DamagedRange,
}

/// The contents of the file at startup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Recorded {
    Lines(Vec<Line>),
    /// The file is malformed, so any segment may be corrupt.
    Malformed,
}

impl Default for Recorded {
    /// There is no file.
    fn default() -> Self {
        Recorded::Lines(Vec::new())
    }
}

impl<D: Disk> Quarantine<D> {
    pub(crate) fn new(disk: D, directory: PathBuf, lost: Vec<DamagedRange>, recorded: &Recorded) -> Self {
        let text = match recorded {
            Recorded::Lines(lines) => to_text(lines),
            Recorded::Malformed => "useless".to_owned(),
        };
        Quarantine {
            disk,
            directory,
            state: Mutex::new(State { lost, text }),
            examining: Mutex::new(()),
        }
    }

    pub(crate) fn has_lost(&self) -> bool {
        !self.lock().lost.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// # Errors
/// Returns any I/O error except a missing file.
pub(crate) fn read_recorded<D: Disk>(disk: &D, directory: &std::path::Path) -> io::Result<Recorded> {
    let bytes = read_file_if_there(disk, &directory.join(QUARANTINE_FILE), FILE_BYTES_MAX)?;
    Ok(bytes.map_or_else(Recorded::default, |bytes| {
        parse(&bytes).map_or(Recorded::Malformed, Recorded::Lines)
    }))
}

impl<D: Disk> Shared<D> {
    /// Reads a whole segment and quarantines its corrupt ranges. Blocks until done.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub(crate) fn examine(&self, segment: &Arc<Segment<D::File>>) -> io::Result<()> {
        let quarantine = &self.quarantine;
        let _one = quarantine.examining.lock().unwrap_or_else(PoisonError::into_inner);
        let truncations = self.truncations.load(Ordering::Acquire);
        // An append publishes its epoch and its end before its size. A batch beyond those would look corrupt.
        let size = segment.size();
        let epochs = self.with_epochs(Clone::clone);
        let appended_to = Some(segment.end_max()).filter(|end| end.get() < i64::MAX);
        let limit = segment
            .limit()
            .unwrap_or_else(|| self.log_end_offset().max(appended_to.unwrap_or_default()));
        let examined = examine_first(size, segment, limit, &epochs, |_| Ok(()))?;
        if truncations != self.truncations.load(Ordering::Acquire) {
            return Ok(());
        }
        if examined.is_list_useless {
            self.drop_bases(segment, examined.holes.is_empty());
        }
        self.note_holes(segment, examined.holes);
        if self.lacks(segment, examined.next_offset, Wait::Allowed)? {
            self.note_lost(examined.next_offset, limit);
        }
        Ok(())
    }

    /// Records a range of missing offsets.
    pub(crate) fn note_lost(&self, from: Offset, to: Offset) {
        let mut state = self.quarantine.lock();
        if state.lost.iter().any(|range| range.from <= from && to <= range.to) {
            return;
        }
        report_lost(&self.quarantine.directory, from, to);
        state.lost.push(DamagedRange { from, to });
        drop(state);
        self.refresh_damage();
    }

    /// Stops treating the offsets in `from..to` as missing, because they were repaired or truncated.
    pub(crate) fn forget_lost(&self, from: Offset, to: Offset) {
        let mut state = self.quarantine.lock();
        let outside = state
            .lost
            .iter()
            .flat_map(|lost| [(lost.from, lost.to.min(from)), (lost.from.max(to), lost.to)]);
        state.lost = outside
            .filter(|(from, to)| from < to)
            .map(|(from, to)| DamagedRange { from, to })
            .collect();
        drop(state);
        self.refresh_damage();
    }

    /// Discards a `.bases` file that is corrupt or does not match the segment, for example after Kafka cleaned it
    /// again. The file stays on disk if the segment is corrupt, because the segment may be the cause of the mismatch.
    fn drop_bases(&self, segment: &Segment<D::File>, is_whole: bool) {
        let path = Kind::Bases.path(&self.quarantine.directory, segment.base_offset);
        warn!(path = %path.display(), "ignoring an invalid list of batch base offsets");
        segment.set_bases(None);
        if is_whole && let Err(error) = remove_file_if_there(&self.quarantine.disk, &path) {
            warn!(path = %path.display(), %error, "cannot remove the invalid list of batch base offsets");
        }
    }

    /// Records the corrupt ranges of a segment.
    pub(crate) fn note_holes(&self, segment: &Segment<D::File>, holes: Vec<Hole>) {
        let known = segment.holes();
        if *known == holes {
            return;
        }
        for hole in holes.iter().filter(|hole| !known.contains(hole)) {
            report_corruption(&self.quarantine.directory, segment.base_offset, hole);
        }
        for hole in known.iter().filter(|hole| !holes.contains(hole)) {
            let directory = self.quarantine.directory.display();
            let (from, to) = (hole.from, hole.to);
            info!(%directory, %from, %to, "quarantine entry superseded after rechecking the segment");
        }
        segment.set_holes(holes);
        self.refresh_damage();
    }

    /// Updates the list of corrupt ranges and its file, after corruption is found or a segment is removed.
    pub(crate) fn refresh_damage(&self) {
        let mut state = self.quarantine.lock();
        let log_start = self.log_start_offset();
        state.lost.retain(|range| range.to > log_start);
        let segments = self.segments.load_full();
        let mut lines: Vec<Line> = Vec::new();
        for segment in segments.iter() {
            let holes = segment.holes();
            lines.extend(holes.iter().filter(|hole| hole.to > log_start).map(|hole| Line {
                segment: segment.base_offset,
                bytes: hole.bytes.clone(),
                range: DamagedRange {
                    from: hole.from,
                    to: hole.to,
                },
            }));
        }
        lines.extend(state.lost.iter().map(|range| {
            Line {
                segment: segments
                    .iter()
                    .rfind(|segment| segment.base_offset <= range.from)
                    .map_or(range.from, |segment| segment.base_offset),
                bytes: 0..0,
                range: *range,
            }
        }));
        lines.sort_by_key(|line| line.range.from);
        let text = to_text(&lines);
        self.damage
            .store(Arc::new(lines.into_iter().map(|line| line.range).collect()));
        if text == state.text {
            return;
        }
        let directory = &self.quarantine.directory;
        let path = directory.join(QUARANTINE_FILE);
        let written = if text.is_empty() {
            info!(directory = %directory.display(), "the log no longer has corrupt records");
            remove_file_if_there(&self.quarantine.disk, &path)
        } else {
            replace_file(&self.quarantine.disk, &path, text.as_bytes())
        };
        match written {
            Ok(()) => state.text = text,
            Err(error) => warn!(path = %path.display(), %error, "cannot update the quarantine file"),
        }
    }
}

/// The result of checking a whole segment.
pub(crate) struct Examined {
    pub(crate) holes: Vec<Hole>,
    /// The offset after the last record, corrupt or not.
    pub(crate) next_offset: Offset,
    /// The `.bases` file exists but is corrupt or belongs to another segment.
    pub(crate) is_list_useless: bool,
}

/// Checks a whole segment that ends at `limit` and whose epochs are all known. Calls `visit` for each valid batch.
///
/// # Errors
/// Returns any I/O error or error from `visit`.
pub(crate) fn examine<F: File>(
    segment: &Segment<F>,
    limit: Offset,
    epochs: &LeaderEpochs,
    visit: impl FnMut(&BatchHeader) -> io::Result<()>,
) -> io::Result<Examined> {
    examine_first(segment.size(), segment, limit, epochs, visit)
}

/// Like [`examine`], for the first `size` bytes.
fn examine_first<F: File>(
    size: u64,
    segment: &Segment<F>,
    limit: Offset,
    epochs: &LeaderEpochs,
    mut visit: impl FnMut(&BatchHeader) -> io::Result<()>,
) -> io::Result<Examined> {
    let bases = segment.load_bases()?;
    let rules = Rules::sealed(segment.base_offset, limit, epochs, bases.as_ref());
    let found = survey(&segment.log, size, rules, Check::Checksums, |header, _| visit(header))?;
    Ok(Examined {
        holes: holes_of(&found, size, Some(limit)),
        next_offset: found.tail.map_or(found.next_offset, |_| limit),
        is_list_useless: bases.is_none() && segment.bases().is_some(),
    })
}

/// Returns the corrupt ranges of a segment that ends at `limit`, including its tail.
pub(crate) fn holes_of(found: &Survey, size: u64, limit: Option<Offset>) -> Vec<Hole> {
    let mut holes = found.holes.clone();
    if let Some(tail) = found.tail {
        let least = found.next_offset.plus(tail.offsets.max(1));
        holes.push(Hole {
            bytes: found.position..size,
            from: found.next_offset,
            to: limit.map_or(least, |limit| limit.max(found.next_offset)),
            fault: tail.fault,
        });
    }
    holes
}

/// Logs the cause, location and offsets of a corrupt range.
pub(crate) fn report_corruption(directory: &std::path::Path, segment: Offset, hole: &Hole) {
    let what = match hole.fault {
        Fault::NoBatch => "the batch header is invalid",
        Fault::Checksum => "the checksum is wrong",
        Fault::Order => "the offsets do not match the adjacent batches",
        Fault::Epoch => {
            "the leader epoch does not match the epoch listed for these offsets. If this partition's \
             leader-epoch-checkpoint was copied from elsewhere, stop the node and remove it. It is then rebuilt, and \
             the records are served again"
        }
    };
    error!(
        file = %Kind::Log.path(directory, segment).display(),
        position = hole.bytes.start,
        size = hole.bytes.end - hole.bytes.start,
        from = %hole.from,
        to = %hole.to,
        what,
        "records are corrupt on disk: they are quarantined and kept, but not served"
    );
}

/// Logs a range of records that is missing entirely.
pub(crate) fn report_lost(directory: &std::path::Path, from: Offset, to: Offset) {
    error!(directory = %directory.display(), %from, %to, "records are missing from the log files");
}

fn to_text(lines: &[Line]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let mut text = format!("{VERSION}\n{}\n", lines.len());
    for Line { segment, bytes, range } in lines {
        text.push_str(&format!(
            "{segment} {} {} {} {}\n",
            bytes.start, bytes.end, range.from, range.to
        ));
    }
    text
}

fn parse(bytes: &[u8]) -> Option<Vec<Line>> {
    let text = std::str::from_utf8(bytes).ok()?;
    let mut lines = text.lines();
    if lines.next()? != VERSION {
        return None;
    }
    let count: usize = lines.next()?.parse().ok()?;
    let lines: Vec<Line> = lines.map(parse_line).collect::<Option<_>>()?;
    (lines.len() == count).then_some(lines)
}

fn parse_line(line: &str) -> Option<Line> {
    let mut fields = line.split(' ');
    let mut next = || fields.next()?.parse::<i64>().ok();
    let (segment, start, end, from, to) = (next()?, next()?, next()?, next()?, next()?);
    let line = Line {
        segment: Offset::from_wire(segment)?,
        bytes: u64::try_from(start).ok()?..u64::try_from(end).ok()?,
        range: DamagedRange {
            from: Offset::from_wire(from)?,
            to: Offset::from_wire(to)?,
        },
    };
    (fields.next().is_none() && line.range.from < line.range.to && line.bytes.start <= line.bytes.end).then_some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_read_back_and_nonsense_is_useless() {
        let line = |segment, bytes, from, to| Line {
            segment: Offset::new(segment),
            bytes,
            range: DamagedRange {
                from: Offset::new(from),
                to: Offset::new(to),
            },
        };
        let lines = [line(0, 4096..4200, 100, 120), line(0, 0..0, 180, 190)];
        let text = to_text(&lines);
        assert_eq!(text, "0\n2\n0 4096 4200 100 120\n0 0 0 180 190\n");
        assert_eq!(parse(text.as_bytes()).unwrap(), lines);
        for nonsense in [
            "",
            "1\n0\n",
            "0\n1\n",
            "0\n1\n0 1 2 3\n",
            "0\n1\n0 1 2 9 3\n",
            "0\n1\n0 1 2 3 4 5\n",
        ] {
            assert_eq!(parse(nonsense.as_bytes()), None, "{nonsense:?}");
        }
    }
}
