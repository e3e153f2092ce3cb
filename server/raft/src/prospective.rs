//! The prospective role: the node asks whether it would win an election before it raises the epoch (KIP-996).
//!
//! A node that is cut off therefore cannot unseat a working leader when it returns. Nothing is written to disk.

use model::Monotonic;

use crate::ballot::Ballot;
use crate::local::{Local, PAUSE, Step, Transition};

#[derive(Debug)]
pub(crate) struct Prospective {
    pub(crate) ballot: Ballot,
    pub(crate) deadline: Monotonic,
    yields_until: Option<Monotonic>,
}

impl Prospective {
    pub(crate) fn new(local: &mut Local, now: Monotonic) -> Self {
        Prospective {
            ballot: Ballot::new(local.key().id, true),
            deadline: local.election_deadline(now),
            yields_until: None,
        }
    }

    /// Lets another prospective voter go first, once. If both became candidates, they would split the vote.
    pub(crate) fn yield_turn(&mut self, now: Monotonic) {
        self.yields_until.get_or_insert(now.plus(2 * PAUSE));
    }

    pub(crate) fn poll(&self, local: &mut Local, step: &mut Step<'_>) -> Option<Transition> {
        let voters = step.log.voters();
        if self.ballot.is_won(voters) {
            if local.awaits_all_voters(&self.ballot, step) {
                self.ballot.request_votes(local, step);
                return None;
            }
            let has_turn = self.yields_until.is_none_or(|until| local.is_due(until, step.now));
            return has_turn.then_some(Transition::Candidate);
        }
        if self.ballot.is_lost(voters) || local.is_due(self.deadline, step.now) {
            return Some(Transition::Withdraw);
        }
        self.ballot.request_votes(local, step);
        None
    }
}
