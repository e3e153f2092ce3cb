//! Rebuilds the producer state and leader epochs of a log. Producer state comes from the latest snapshot and the
//! batches after it.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use model::record_batch::{Batch, BatchHeader, ControlType};
use model::{LeaderEpoch, Offset};
use tracing::warn;

use crate::disk::{Disk, File, read_exact_at, read_small_file};
use crate::file_names::Kind;
use crate::leader_epochs::LeaderEpochs;
use crate::partition_log::marker;
use crate::producer_state::{ProducerStates, SNAPSHOT_BYTES_MAX};
use crate::scan::Check;
use crate::segment::{Segment, Wait};
use crate::survey::{Rules, survey};
use crate::transactions::TransactionIndexEntry;

/// The size of the largest batch that is parsed as a transaction marker. Real markers are 78 bytes.
const MARKER_BATCH_BYTES_MAX: usize = 4096;

/// The state collected during the recovery scan, so that each batch is read only once.
#[derive(Debug, Default)]
pub(super) struct Replay {
    pub(super) producers: ProducerStates,
    /// The batches' epochs, a run for each change.
    epochs: Vec<Run>,
}

/// Neighbouring batches of one epoch.
#[derive(Clone, Copy, Debug)]
struct Run {
    epoch: LeaderEpoch,
    start: Offset,
    end: Offset,
    batches: u64,
}

impl Replay {
    /// Records the batch at `position` in `file`. Returns the transaction that it aborts.
    #[inline]
    pub(super) fn note<F: File>(
        &mut self,
        file: &F,
        header: &BatchHeader,
        position: u64,
    ) -> io::Result<Option<TransactionIndexEntry>> {
        self.note_epoch(header);
        Ok(self.producers.note(header, read_marker(file, header, position)?))
    }

    #[inline]
    pub(super) fn note_epoch(&mut self, header: &BatchHeader) {
        let Some(epoch) = header.leader_epoch() else { return };
        let (start, end) = (header.first_offset(), header.next_offset());
        match self.epochs.last_mut() {
            Some(run) if run.epoch == epoch => {
                run.end = end;
                run.batches += 1;
            }
            _ => self.epochs.push(Run {
                epoch,
                start,
                end,
                batches: 1,
            }),
        }
    }

    /// Whether every batch has the epoch listed for it.
    pub(super) fn confirms(&self, epochs: &LeaderEpochs) -> bool {
        self.epochs.iter().all(|run| {
            let last = Offset::from_wire(run.end.get() - 1).unwrap_or(run.start);
            epochs.epoch_of(run.start) == Some(run.epoch) && epochs.epoch_of(last) == Some(run.epoch)
        })
    }

    /// Appends the epochs of the batches that end above `from` to `epochs`.
    pub(super) fn assign_to(&self, epochs: &mut LeaderEpochs, from: Offset) {
        for run in self.runs().iter().filter(|run| run.end > from) {
            epochs.assign(run.epoch, run.start);
        }
    }

    /// Appends only the epochs that are later than all in `epochs`.
    pub(super) fn assign_later(&self, epochs: &mut LeaderEpochs) {
        for run in self.runs() {
            if epochs.latest().is_some_and(|latest| latest.epoch < run.epoch) {
                epochs.assign(run.epoch, run.start);
            }
        }
    }

    /// Returns the runs in ascending epoch order. If two runs are out of order, the shorter one is treated as corrupt.
    fn runs(&self) -> Vec<Run> {
        let mut runs: Vec<Run> = Vec::new();
        for run in &self.epochs {
            while runs
                .last()
                .is_some_and(|last| last.epoch > run.epoch && last.batches <= run.batches)
            {
                runs.pop();
            }
            match runs.last_mut() {
                Some(last) if last.epoch > run.epoch => {}
                Some(last) if last.epoch == run.epoch => {
                    last.end = run.end;
                    last.batches += run.batches;
                }
                _ => runs.push(*run),
            }
        }
        runs
    }
}

/// Loads the latest valid snapshot at or below `end`, and returns its offset too. Returns empty state and 0 if there is
/// none.
pub(crate) fn load_snapshot<D: Disk>(disk: &D, directory: &Path, end: Offset) -> io::Result<(ProducerStates, Offset)> {
    let mut offsets: Vec<Offset> = disk
        .list(directory)?
        .iter()
        .filter_map(|entry| match Kind::parse(&entry.name) {
            Some((Kind::ProducerSnapshot, offset)) if offset <= end => Some(offset),
            _ => None,
        })
        .collect();
    offsets.sort();
    load_latest(disk, directory, offsets.into_iter())
}

/// Like [`load_snapshot`], given the snapshot offsets in ascending order.
pub(super) fn load_latest<D: Disk>(
    disk: &D,
    directory: &Path,
    offsets: impl DoubleEndedIterator<Item = Offset>,
) -> io::Result<(ProducerStates, Offset)> {
    for offset in offsets.rev() {
        let path = Kind::ProducerSnapshot.path(directory, offset);
        let bytes = read_small_file(disk, &path, SNAPSHOT_BYTES_MAX)?;
        match ProducerStates::from_snapshot(&bytes) {
            Ok(producers) => return Ok((producers, offset)),
            Err(error) => {
                warn!(path = %path.display(), %error, "removing an invalid producer snapshot");
                disk.remove_file(&path)?;
            }
        }
    }
    Ok((ProducerStates::default(), Offset::ZERO))
}

/// Applies the batches in `offsets` to the producer state of a snapshot. Returns the segments with corrupt ranges, which
/// the caller must quarantine, because the state lacks their markers.
pub(crate) fn replay_producers<F: File>(
    segments: &[Arc<Segment<F>>],
    offsets: Range<Offset>,
    has_gaps: bool,
    producers: &mut ProducerStates,
) -> io::Result<Vec<Arc<Segment<F>>>> {
    // Retention may have deleted markers that came after the snapshot.
    if has_gaps || segments.first().map_or(offsets.end, |it| it.base_offset) > offsets.start {
        producers.open.drop_compacted(segments, offsets.start)?;
    }
    visit_headers(segments, offsets.start, offsets.end, |header, marker| {
        producers.note(header, marker);
        Ok(())
    })
}

/// Visits the headers of the batches that end at or above `from` and below `end`. Skips corrupt ranges, and returns the
/// segments in which it has found new ones.
pub(crate) fn visit_headers<F: File>(
    segments: &[Arc<Segment<F>>],
    from: Offset,
    end: Offset,
    mut visit: impl FnMut(&BatchHeader, Option<(ControlType, i32)>) -> io::Result<()>,
) -> io::Result<Vec<Arc<Segment<F>>>> {
    let mut suspects = Vec::new();
    if from >= end {
        return Ok(suspects);
    }
    let first = segments
        .partition_point(|segment| segment.base_offset <= from)
        .saturating_sub(1);
    for segment in &segments[first..] {
        let mut behind = Offset::ZERO;
        let mut take = |header: &BatchHeader, position: u64| {
            let is_wanted = header.last_offset() >= from && header.last_offset() < end;
            if !is_wanted || header.first_offset() < behind {
                return Ok(());
            }
            let marker = read_marker(&segment.log, header, position)?;
            behind = header.next_offset();
            visit(header, marker)
        };
        let mut outcome = Ok(());
        let visited = segment.visit_from(from, Wait::Allowed, |found| {
            outcome = take(&found.header, found.position);
            outcome.is_err()
        });
        match visited.and(outcome) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                let bases = segment.load_bases()?;
                let rules = Rules {
                    limit: segment.limit(),
                    bases: bases.as_ref(),
                    ..Rules::bare(segment.base_offset)
                };
                survey(&segment.log, segment.size(), rules, Check::Checksums, take)?;
                suspects.push(segment.clone());
            }
            visited => visited?,
        }
    }
    Ok(suspects)
}

/// Reads the transaction marker from the control batch at `position` in `file`.
///
/// # Errors
/// Returns `InvalidData` for a corrupt batch that may be a marker.
#[inline]
pub(crate) fn read_marker<F: File>(
    file: &F,
    header: &BatchHeader,
    position: u64,
) -> io::Result<Option<(ControlType, i32)>> {
    let size = header.size_bytes();
    // A corrupt marker may have lost either of its attributes.
    let may_be_marker =
        header.attributes.is_control() || (header.attributes.is_transactional() && header.base_sequence < 0);
    if !may_be_marker || size > MARKER_BATCH_BYTES_MAX {
        return Ok(None);
    }
    let mut bytes = vec![0; size];
    read_exact_at(file, &mut bytes, position)?;
    match Batch::split_first(&bytes) {
        Ok((batch, _)) if batch.check_crc().is_ok() => Ok(marker(header, batch.payload())),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "a control batch is corrupt")),
    }
}

/// Removes the snapshots of offsets above `offset`; whether there were any.
pub(super) fn remove_snapshots_above<D: Disk>(disk: &D, directory: &Path, offset: Offset) -> io::Result<bool> {
    let mut removed = false;
    for entry in disk.list(directory)? {
        if matches!(Kind::parse(&entry.name), Some((Kind::ProducerSnapshot, of)) if of > offset) {
            disk.remove_file(&directory.join(&entry.name))?;
            removed = true;
        }
    }
    Ok(removed)
}
