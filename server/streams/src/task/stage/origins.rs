//! Tells the plugin of a table where each record stands among those of all sources, whatever the pace.
//!
//! A record does not wait for a silent source, which can then still send an older version of its row. The plugin remembers the rows
//! for which that is possible, and ignores such a version. A replay would have had it first.
//!
//! If the id is the key of a single topic, a row changes its partition only when that topic grows. The version that arrives later is
//! then the right one, whatever its time. So only a tombstone without an event time is remembered, which a replay has too early.

use deployment::table::{RowOrigin, RowPosition};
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
        // A tombstone without an event time does not move the carried time, so its timestamp has to place it.
        let time_ms = carried_ms.max(timestamp.millis()).max(0);
        let others = self.lowest_of_empty[side].into_iter().chain(next).min();

        let origin = RowOrigin {
            position: RowPosition {
                time_ms,
                source: number_of(source),
            },
            is_ahead: (self.merges_versions || !has_time) && others.is_some_and(|others| others < (time_ms, source)),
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
