//! The high watermark of the metadata log never moves back within a process.

use std::collections::BTreeMap;

use model::{BrokerId, Offset};

use crate::event::ProcessId;

#[derive(Default)]
pub(crate) struct MetadataHighWatermark(BTreeMap<(BrokerId, u32), Offset>);

impl MetadataHighWatermark {
    /// Returns the previous value.
    pub(crate) fn advance(&mut self, process: ProcessId, now: Offset) -> Offset {
        let before = self.0.insert((process.node, process.run), now).unwrap_or_default();
        assert!(
            before <= now,
            "the high watermark of {process:?} fell from {before} to {now}"
        );
        before
    }
}
