//! The resigned role: the node led this epoch and appends no more. It tells the voters, so that they elect a successor
//! without waiting for their timeouts. A leader that restarts also begins here.

use std::collections::BTreeSet;

use model::{BrokerId, Monotonic};

use crate::ReplicaKey;
use crate::local::{Local, Purpose, Step, Transition};
use crate::message::{LeaderHint, Rpc};

#[derive(Debug)]
pub(crate) struct Resigned {
    /// The other voters, the longest log first.
    successors: Vec<ReplicaKey>,
    /// The voters that have neither responded nor been found dead.
    pub(crate) untold: BTreeSet<BrokerId>,
    pub(crate) deadline: Monotonic,
}

impl Resigned {
    pub(crate) fn new(successors: Vec<ReplicaKey>, local: &mut Local, now: Monotonic) -> Self {
        Resigned {
            untold: successors.iter().map(|voter| voter.id).collect(),
            successors,
            deadline: local.election_deadline(now),
        }
    }

    pub(crate) fn poll(&self, local: &mut Local, step: &mut Step<'_>) -> Option<Transition> {
        if local.may_stand(step.log) && local.is_due(self.deadline, step.now) {
            return Some(Transition::NextEpoch);
        }
        let leader = LeaderHint {
            id: Some(local.key().id),
            ..local.hint()
        };
        let end = Rpc::EndEpoch {
            leader,
            successors: self.successors.clone(),
        };
        for (voter, address) in local.peers(step.log) {
            if self.untold.contains(&voter.id) {
                local.send(Purpose::EndEpoch(voter.id), &address, &end, step);
            }
        }
        None
    }
}
