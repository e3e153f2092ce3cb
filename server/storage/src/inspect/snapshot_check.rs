//! Checks that each producer's last batch in a snapshot matches the log at the snapshot's offset.
//!
//! The log may have fewer producers than a snapshot, because old batches are deleted. It may have more, because Kafka
//! expires idle producers. Neither is a fault. The snapshots of a compacted log cannot be compared.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};

use model::record_batch::{BatchHeader, ControlType};
use model::{Offset, ProducerId};

use super::Watcher;
use super::finding::{Fault, Finding};
use crate::disk::{Disk, read_small_file};
use crate::file_names::Kind;
use crate::producer_state::{ProducerStates, SNAPSHOT_BYTES_MAX};

/// With more producers than this, snapshots are parsed but not compared.
const PRODUCERS_MAX: usize = 1_000_000;

/// # Errors
/// Returns the reason if the bytes are not a valid producer snapshot.
pub fn check_snapshot(bytes: &[u8]) -> Result<(), String> {
    ProducerStates::from_snapshot(bytes)
        .map(|_| ())
        .map_err(|error| error.to_string())
}

/// Checks each snapshot of a partition when the scan reaches its offset.
pub(super) struct SnapshotChecks<'a, D> {
    disk: &'a D,
    directory: &'a Path,
    waiting: VecDeque<Offset>,
    producers: ProducerStates,
    /// The offset at which the scan started.
    from: Option<Offset>,
    /// Whether the scan has seen every batch ever written from that offset on.
    comparable: bool,
}

impl<'a, D: Disk> SnapshotChecks<'a, D> {
    /// `offsets` must be in ascending order.
    pub(super) fn new(disk: &'a D, directory: &'a Path, offsets: Vec<Offset>, comparable: bool) -> Self {
        SnapshotChecks {
            disk,
            directory,
            waiting: offsets.into(),
            producers: ProducerStates::default(),
            from: None,
            comparable,
        }
    }

    /// Checks the snapshots up to `offset`, the base offset of the next batch.
    pub(super) fn before(&mut self, offset: Offset, watcher: &mut dyn Watcher) {
        self.from.get_or_insert(offset);
        while let Some(next) = self.waiting.front().copied().filter(|next| *next <= offset) {
            self.waiting.pop_front();
            self.check(next, watcher);
        }
    }

    pub(super) fn note(&mut self, header: &BatchHeader, marker: Option<(ControlType, i32)>) {
        if self.comparable {
            self.producers.note(header, marker);
            if self.producers.len() > PRODUCERS_MAX {
                self.stop_comparing();
            }
        }
    }

    /// Stops comparing, because a log with gaps yields incomplete producer state.
    pub(super) fn stop_comparing(&mut self) {
        self.comparable = false;
        self.producers = ProducerStates::default();
    }

    pub(super) fn finish(mut self, end: Offset, watcher: &mut dyn Watcher) {
        self.before(end, watcher);
        // Snapshots past the log end cannot be compared with the log.
        self.stop_comparing();
        for offset in std::mem::take(&mut self.waiting) {
            self.check(offset, watcher);
            let fault = Fault::SnapshotAboveEnd { end };
            watcher.found(self.finding(offset, fault));
        }
    }

    fn path(&self, offset: Offset) -> PathBuf {
        Kind::ProducerSnapshot.path(self.directory, offset)
    }

    fn finding(&self, offset: Offset, fault: Fault) -> Finding {
        Finding {
            path: self.path(offset),
            position: None,
            offsets: None,
            fault,
        }
    }

    fn check(&self, offset: Offset, watcher: &mut dyn Watcher) {
        let bytes = match read_small_file(self.disk, &self.path(offset), SNAPSHOT_BYTES_MAX) {
            Ok(bytes) => bytes,
            // A running node has removed it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return,
            Err(error) => return watcher.found(self.finding(offset, Fault::Io(error.to_string()))),
        };
        match ProducerStates::from_snapshot(&bytes) {
            Err(error) => watcher.found(self.finding(offset, Fault::SnapshotUnreadable(error.to_string()))),
            Ok(snapshot) => {
                if let Some(producer) = self.differs(&snapshot, offset) {
                    watcher.found(self.finding(offset, Fault::SnapshotDiffers { producer }));
                }
            }
        }
    }

    /// Returns a producer whose last batch differs between the snapshot and the log.
    fn differs(&self, snapshot: &ProducerStates, of: Offset) -> Option<ProducerId> {
        let mut in_log = self.producers.last_of_each().peekable();
        for (id, last) in snapshot.last_of_each() {
            let Some(data_offset) = last.data_offset else { continue };
            let producer = ProducerId::from_wire(id);
            if data_offset >= of {
                return producer;
            }
            // Both are sorted by producer id.
            while in_log.next_if(|(other, _)| *other < id).is_some() {}
            let read_all = self.comparable && self.from.is_some_and(|from| data_offset >= from);
            if !read_all {
                continue;
            }
            let same = in_log
                .next_if(|(other, _)| *other == id)
                .is_some_and(|(_, logged)| logged.epoch == last.epoch && logged.data_offset == last.data_offset);
            if !same {
                return producer;
            }
        }
        None
    }
}
