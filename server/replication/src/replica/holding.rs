//! A leader holds its high watermark for a backup point.
//!
//! While all leaders of a cluster do that, nothing is committed anywhere, so their high watermarks belong to one instant. Appends
//! and replication continue, and acknowledgements wait. The caller ends every hold after a bounded time.

use model::ErrorCode;
use storage::{Disk, PinnedLog};

use super::{Effect, Replica, Role};

impl<D: Disk> Replica<D> {
    /// Pins all committed records.
    ///
    /// # Errors
    /// If this replica does not lead, is offline, or does not know yet how much its predecessor has committed.
    pub fn pin_committed(&self) -> Result<PinnedLog<D>, ErrorCode> {
        if self.offline || self.log.is_offline() {
            return Err(ErrorCode::KafkaStorageError);
        }
        Ok(self.log.pin(self.latest_offset()?))
    }

    /// Commits nothing until [`Replica::release`]. Has no effect unless this replica leads.
    pub fn hold(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            leader.is_held = true;
        }
    }

    /// Returns whether this replica has led, and committed nothing, ever since [`Replica::hold`].
    pub fn release(&mut self, effects: &mut Vec<Effect>) -> bool {
        let Role::Leader(leader) = &mut self.role else {
            return false;
        };
        let was_held = std::mem::take(&mut leader.is_held);
        self.advance(effects);
        was_held
    }
}
