//! Makes the first election after a start wait briefly for all voters, so that the longest log wins.
//!
//! Any majority has all committed records, unless disks were restored from snapshots of different moments. Then only the latest
//! snapshot has them, and its node would have to stop if two earlier ones elected a leader without it.

use crate::ballot::Ballot;
use crate::local::{Local, Step};

/// How long a majority waits for a voter that does not answer, in election timeouts.
const ABSENCE_TIMEOUTS_MAX: u32 = 5;
/// A voter that refuses may have the longer log, and may itself wait for an absent one.
const REFUSAL_TIMEOUTS_MAX: u32 = 2 * ABSENCE_TIMEOUTS_MAX;

impl Local {
    /// Whether this node must still wait for other voters, although it has won the pre-election `ballot`.
    pub(crate) fn awaits_all_voters(&mut self, ballot: &Ballot, step: &Step<'_>) -> bool {
        let has_history = step.log.end().epoch.get() > 0;
        if self.caught_up_at.is_some() || !has_history || ballot.is_unanimous(step.log.voters()) {
            return false;
        }

        let timeouts = if ballot.has_refusal() {
            REFUSAL_TIMEOUTS_MAX
        } else {
            ABSENCE_TIMEOUTS_MAX
        };
        let won_at = *self.first_won_at.get_or_insert(step.now);
        !self.is_due(won_at.plus(self.options.tuning.election_timeout * timeouts), step.now)
    }
}
