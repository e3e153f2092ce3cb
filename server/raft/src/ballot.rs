//! Requests and counts the votes of one election or pre-election.

use std::collections::BTreeMap;

use model::BrokerId;

use crate::VoterSet;
use crate::local::{Local, Purpose, Step};
use crate::message::{Rpc, Vote};

#[derive(Debug)]
pub(crate) struct Ballot {
    is_pre_vote: bool,
    /// Whether each voter that responded granted its vote.
    votes: BTreeMap<BrokerId, bool>,
}

impl Ballot {
    /// Starts with the candidate's own vote.
    pub(crate) fn new(candidate: BrokerId, is_pre_vote: bool) -> Self {
        Ballot {
            is_pre_vote,
            votes: [(candidate, true)].into(),
        }
    }

    pub(crate) fn record(&mut self, voter: BrokerId, is_granted: bool) {
        // A refusal may come from another node at the voter's old address.
        *self.votes.entry(voter).or_default() |= is_granted;
    }

    pub(crate) fn is_won(&self, voters: &VoterSet) -> bool {
        voters.has_majority(|voter| self.votes.get(&voter.key.id) == Some(&true))
    }

    pub(crate) fn is_unanimous(&self, voters: &VoterSet) -> bool {
        voters.iter().all(|voter| self.votes.get(&voter.key.id) == Some(&true))
    }

    pub(crate) fn has_refusal(&self) -> bool {
        self.votes.values().any(|is_granted| !is_granted)
    }

    pub(crate) fn is_lost(&self, voters: &VoterSet) -> bool {
        !voters.has_majority(|voter| self.votes.get(&voter.key.id) != Some(&false))
    }

    pub(crate) fn granting(&self) -> Vec<BrokerId> {
        self.votes
            .iter()
            .filter_map(|(id, is_granted)| is_granted.then_some(*id))
            .collect()
    }

    /// Asks the voters that have not granted their vote. One that rejected a pre-vote grants it once it has noticed
    /// that the leader is gone.
    pub(crate) fn request_votes(&self, local: &mut Local, step: &mut Step<'_>) {
        for (voter, address) in local.peers(step.log) {
            if self.votes.get(&voter.id) != Some(&true) {
                let vote = Vote {
                    candidate: local.key(),
                    addressee: Some(voter),
                    epoch: local.state.epoch,
                    log_end: step.log.end(),
                    is_pre_vote: self.is_pre_vote,
                };
                // Only a leader can record a voter's new address, so until then only the configuration has it.
                let listed = local.options.listed_voters.get(voter.id);
                let listed = listed.and_then(|it| it.address(&local.options.listener));
                let request = Rpc::Vote(vote);
                for to in [Some(address), listed].iter().flatten() {
                    local.send(Purpose::Vote(voter.id), to, &request, step);
                }
            }
        }
    }
}
