//! The unattached role, in which a node starts. The node knows no leader for its epoch and is not a candidate.
//!
//! It becomes a candidate when the election timer expires. A single voter does so immediately.

use model::ControllerEpoch;

use crate::candidate::Candidate;

#[derive(Clone, Debug)]
pub(crate) struct Unattached {
    pub(crate) epoch: ControllerEpoch,
}

impl Unattached {
    /// Becomes a candidate in the next epoch. Returns `None` if the epoch would overflow.
    pub(crate) fn stand(&self) -> Option<Candidate> {
        let epoch = self.epoch.next()?;
        Some(Candidate { epoch })
    }
}
