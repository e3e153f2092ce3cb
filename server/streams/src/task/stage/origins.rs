//! Tells the plugin of a table where each record stands among those of all sources, whatever the pace.
//!
//! The sources are merged by carried time, which is not enough. A record does not wait for a silent source, and one that is out of order
//! in its own source carries a later time than it has. So where versions are merged, the plugin remembers the event time of every row, and
//! ignores an older version from another source.
//!
//! If the id is the key of a single topic, a row changes its partition only when that topic grows. The version that arrives later is
//! then the right one, whatever its time. So only a tombstone without an event time is remembered, which a replay has too early.

use deployment::table::{Retention, RowOrigin, RowPosition};
use model::Timestamp;

use super::envelope::SourceId;
use super::sequencer::Bound;

/// For the records of one release.
pub(super) struct Origins {
    /// See [`deployment::stage::Stage::merges_versions`].
    merges_versions: bool,
    /// By side of a join: the lowest that a source without a waiting record can still send, whether or not it is silent.
    lowest_of_empty: [Option<(Bound, SourceId)>; 2],
    value: Vec<u8>,
}

impl Origins {
    pub(super) fn new(merges_versions: bool) -> Self {
        Origins {
            merges_versions,
            lowest_of_empty: [None; 2],
            value: Vec::new(),
        }
    }

    pub(super) fn note_empty(&mut self, side: usize, bound: (Bound, SourceId)) {
        let lowest = &mut self.lowest_of_empty[side];
        *lowest = Some(lowest.map_or(bound, |lowest| lowest.min(bound)));
    }

    /// `next` is the first waiting record of the other sources.
    pub(super) fn header_value(
        &mut self,
        side: usize,
        (carried_ms, source): (Bound, SourceId),
        timestamp: Timestamp,
        has_time: bool,
        next: Option<(Bound, SourceId)>,
    ) -> &[u8] {
        let time_ms = timestamp.millis().max(0);
        let others = self.lowest_of_empty[side].into_iter().chain(next).min();
        let retention = match others {
            Some(_) if self.merges_versions => Retention::Always,
            Some(others) if !has_time && others < (time_ms, source) => Retention::UntilSettled,
            _ => Retention::None,
        };

        let origin = RowOrigin {
            position: RowPosition {
                time_ms,
                source: number_of(source),
            },
            retention,
            settled_ms: others.map_or(carried_ms, |(others_ms, _)| others_ms.min(carried_ms)),
        };
        self.value.clear();
        origin.put(&mut self.value);
        &self.value
    }
}

/// The numbers have the order of their sources. They are stored.
fn number_of(source: SourceId) -> u64 {
    (u64::from(u8::MAX - source.writer.0) << 32) | u64::from(source.partition.unsigned_abs())
}
