//! The voter sets and levels of kraft.version in the log, by offset. A truncation restores the earlier ones.

use model::Offset;
use protocol::internal_records::control::ControlRecord;

use crate::{ControlRecordError, KRaftVersion, QuorumRecords, VoterSet};

/// The state of a snapshot and every change in the log after it.
#[derive(Clone, Debug, Default)]
pub struct VoterHistory {
    base: QuorumRecords,
    /// The offset of each control record and the state after it, in ascending order.
    changes: Vec<(Offset, QuorumRecords)>,
}

impl VoterHistory {
    #[must_use]
    pub fn new(base: QuorumRecords) -> Self {
        VoterHistory {
            base,
            changes: Vec::new(),
        }
    }

    /// Applies a control record that was appended at `offset`.
    ///
    /// # Errors
    /// If the record has an invalid version or voter set.
    pub fn see(&mut self, offset: Offset, record: &ControlRecord) -> Result<(), ControlRecordError> {
        if matches!(record, ControlRecord::KRaftVersion(_) | ControlRecord::KRaftVoters(_)) {
            let mut next = self.at(Offset::MAX).clone();
            next.see(Some(offset), record)?;
            self.changes.push((offset, next));
        }
        Ok(())
    }

    /// Forgets the records from `end` on.
    pub fn truncate(&mut self, end: Offset) {
        self.changes.retain(|(offset, _)| *offset < end);
    }

    /// The state after the records below `end`.
    #[must_use]
    pub fn at(&self, end: Offset) -> &QuorumRecords {
        let last = self.changes.iter().rfind(|(offset, _)| *offset < end);
        last.map_or(&self.base, |(_, state)| state)
    }

    #[must_use]
    pub fn kraft_version(&self) -> KRaftVersion {
        self.at(Offset::MAX).kraft_version.unwrap_or(KRaftVersion::Static)
    }

    /// The voter set after the records below `end`.
    #[must_use]
    pub fn voters_at(&self, end: Offset) -> Option<&VoterSet> {
        self.at(end).voters.as_ref().map(|(voters, _)| voters)
    }

    /// The offset of the latest voter set, unless it comes from a snapshot.
    pub(crate) fn last_change(&self) -> Option<Offset> {
        self.at(Offset::MAX).voters.as_ref()?.1
    }
}
