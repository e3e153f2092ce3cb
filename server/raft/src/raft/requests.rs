//! Handles the requests of other nodes: checks their epoch, grants votes, and passes the rest to the role.

use std::cmp::Ordering;

use model::{ControllerEpoch, ErrorCode};
use protocol::Request;

use super::{Raft, Role};
use crate::identity::Relation;
use crate::leader::Leader;
use crate::local::{Local, Step, Transition};
use crate::message::{Body, Caller, LeaderHint, Rpc, Vote, VoterChange};
use crate::unattached::Unattached;
use crate::{CallId, Effect, QuorumState, ReplicaKey, wire};

/// The most by which a request may raise the epoch. Epochs never decrease, so one bad request could otherwise use them
/// all up. A node that really is this far behind learns the epoch from the responses to its own requests.
const EPOCH_STEP_MAX: i32 = 1 << 16;

impl Raft {
    /// Handles a request of one of the [`crate::APIS`]. It gets exactly one [`Effect::Respond`], now or later.
    pub fn on_request(&mut self, call: CallId, request: &Request, version: i16, step: &mut Step<'_>) {
        let caller = Caller {
            id: call,
            api_key: request.api_key(),
            version,
        };
        let rpc = match wire::read_request(request, &self.local.options) {
            Ok(rpc) => rpc,
            // This response has no mark, because marks mean nothing between clusters with different ids.
            Err(code) => {
                let response = wire::refused(caller.api_key, code).map(Box::new);
                return step
                    .effects
                    .extend(response.map(|response| Effect::Respond { call, response }));
            }
        };
        let relation = self.local.meet(wire::stamp_of_request(request), step);
        // A fetch changes nothing here, and its sender knows better than this node whether the mark in the response fits.
        if !matches!(relation, Relation::Same | Relation::Successor) && !matches!(rpc, Rpc::Fetch(_)) {
            return self.local.refuse(caller, ErrorCode::InconsistentClusterId, step);
        }
        if let Err(code) = self.handle(caller, rpc, step) {
            let body = if self.local.is_new(step.log) {
                Body::EmptyNode
            } else {
                Body::None
            };
            self.local.respond(caller, code, body, step);
        }
    }

    fn handle(&mut self, caller: Caller, rpc: Rpc, step: &mut Step<'_>) -> Result<(), ErrorCode> {
        match rpc {
            // The only voter has no other leader. It has founded a second quorum on a new disk, with the same cluster
            // id. With the epoch of the first, it could elect itself and overwrite that quorum's log.
            Rpc::BeginEpoch { leader, .. } | Rpc::EndEpoch { leader, .. }
                if self.local.is_alone(step.log) && !self.precedes_recovery(leader.epoch) =>
            {
                return Err(ErrorCode::InvalidVoterKey);
            }
            Rpc::Vote(vote) => {
                self.check_addressee(vote.addressee)?;
                self.adopt(LeaderHint::leaderless(vote.epoch), step)?;
                let body = if self.grants(&vote, step) {
                    Body::Granted
                } else {
                    Body::None
                };
                self.local.respond(caller, ErrorCode::None, body, step);
            }
            Rpc::BeginEpoch { leader, addressee } => {
                self.adopt(leader, step)?;
                self.check_addressee(addressee)?;
                if matches!(self.role, Role::Prospective(_)) {
                    self.change_role(Transition::Withdraw, step);
                }
                self.local.respond(caller, ErrorCode::None, Body::None, step);
            }
            Rpc::EndEpoch { leader, successors } => {
                self.adopt(leader, step)?;
                if let Role::Follower(follower) = &mut self.role {
                    let turn = successors
                        .iter()
                        .take_while(|voter| voter.id != self.local.key().id)
                        .count();
                    follower.on_epoch_ended(turn, step.now);
                }
                self.local.respond(caller, ErrorCode::None, Body::None, step);
            }
            Rpc::Fetch(fetch) => {
                if let Some(replica) = fetch.replica {
                    self.discovery.on_fetch(replica, &self.local);
                }
                let (leader, local) = self.leading(fetch.epoch)?;
                leader.on_fetch(caller, fetch, local, step);
            }
            Rpc::FetchSnapshot(fetch) => {
                let (leader, local) = self.leading(fetch.epoch)?;
                leader.on_fetch_snapshot(caller, fetch, local, step);
            }
            Rpc::ChangeVoters(change) => {
                let (leader, local) = match change {
                    VoterChange::Update { epoch, .. } => self.leading(epoch)?,
                    _ => self.leading(self.epoch())?,
                };
                leader.on_voter_change(caller, change, local, step);
            }
            Rpc::ApiVersions => return Err(ErrorCode::InvalidRequest),
        }
        Ok(())
    }

    /// A leader from before a recovery must learn the new epoch, which ends its own also if it knows no marks.
    fn precedes_recovery(&self, epoch: ControllerEpoch) -> bool {
        let recovery = self.local.identity.mark.and_then(|mark| mark.recovery);
        recovery.is_some_and(|recovery| epoch < recovery.epoch)
    }

    /// A node with a new disk has forgotten its records and votes. It must not vote in place of its predecessor.
    fn check_addressee(&self, addressee: Option<ReplicaKey>) -> Result<(), ErrorCode> {
        let own = self.local.key();
        let is_own = |key: ReplicaKey| key == own || key.id == own.id && key.directory.is_zero();
        if addressee.is_none_or(is_own) {
            Ok(())
        } else {
            Err(ErrorCode::InvalidVoterKey)
        }
    }

    /// Moves to the sender's epoch, unless that is over.
    fn adopt(&mut self, hint: LeaderHint, step: &mut Step<'_>) -> Result<(), ErrorCode> {
        if hint.epoch < self.epoch() {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if hint.epoch.get() - self.epoch().get() > EPOCH_STEP_MAX {
            return Err(ErrorCode::UnknownLeaderEpoch);
        }
        self.observe(hint, step);
        Ok(())
    }

    fn leading(&mut self, epoch: ControllerEpoch) -> Result<(&mut Leader, &Local), ErrorCode> {
        match (epoch.cmp(&self.local.state.epoch), &mut self.role) {
            (Ordering::Less, _) => Err(ErrorCode::FencedLeaderEpoch),
            (Ordering::Greater, _) => Err(ErrorCode::UnknownLeaderEpoch),
            (Ordering::Equal, Role::Leader(leader)) => Ok((leader, &self.local)),
            (Ordering::Equal, _) => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Decides on a vote in the current epoch. Neither node needs to be in this node's voter set, which may be behind.
    fn grants(&mut self, vote: &Vote, step: &mut Step<'_>) -> bool {
        if !self.local.identity.may_vote(step.log) {
            return false;
        }
        let is_up_to_date = vote.log_end >= step.log.end();
        let candidate = vote.candidate;
        if vote.is_pre_vote {
            if let Role::Prospective(role) = &mut self.role
                && (vote.log_end, self.local.key().id) > (step.log.end(), candidate.id)
            {
                role.yield_turn(step.now);
            }
            return is_up_to_date && !self.has_working_leader();
        }
        if let Some((id, directory)) = self.local.state.voted {
            return id == candidate.id && directory.is_none_or(|directory| directory == candidate.directory);
        }
        if self.local.state.leader.is_some() || !is_up_to_date {
            return false;
        }
        let voted = Some((candidate.id, Some(candidate.directory).filter(|id| !id.is_zero())));
        let granted = QuorumState {
            voted,
            ..self.local.state
        };
        self.local.save(granted, step);
        let deadline = self.local.election_deadline(step.now);
        self.enter(Role::Unattached(Unattached { deadline }), vote.epoch, step);
        true
    }
}
