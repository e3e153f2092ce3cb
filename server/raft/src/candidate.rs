//! The candidate role: the node has raised the epoch and voted for itself. It leads once a majority has voted for it.

use model::Monotonic;

use crate::ballot::Ballot;
use crate::local::{Local, Step, Transition};

#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) ballot: Ballot,
    pub(crate) deadline: Monotonic,
}

impl Candidate {
    pub(crate) fn new(local: &mut Local, now: Monotonic) -> Self {
        Candidate {
            ballot: Ballot::new(local.key().id, false),
            deadline: local.election_deadline(now),
        }
    }

    pub(crate) fn poll(&self, local: &mut Local, step: &mut Step<'_>) -> Option<Transition> {
        if self.ballot.is_won(step.log.voters()) {
            // The first batch of the epoch must not follow a write that a power failure could still lose.
            return step.log.is_synced().then(|| Transition::Leader {
                granting: self.ballot.granting(),
            });
        }
        if local.is_due(self.deadline, step.now) {
            return Some(Transition::Prospective);
        }
        self.ballot.request_votes(local, step);
        None
    }
}
