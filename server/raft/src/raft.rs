//! The Raft state machine: holds the node's current role and changes it.

mod requests;

use std::time::Duration;

use model::{BrokerId, ControllerEpoch, ErrorCode, Monotonic, Offset};
use protocol::Response;

use crate::candidate::Candidate;
use crate::discovery::{self, Discovery};
use crate::follower::{Contact, Follower};
use crate::identity::Relation;
use crate::leader::Leader;
use crate::local::{Local, PAUSE, Purpose, Step, Transition};
use crate::message::{Body, LeaderHint, Reply};
use crate::prospective::Prospective;
use crate::resigned::Resigned;
use crate::unattached::Unattached;
use crate::{
    Address, Effect, Identity, KRaftVersion, Log, Mark, Options, QuorumDescription, QuorumState, ReplicaKey, RequestId,
    SendError, wire,
};

/// The least timeout. With none, roles would change forever without time passing.
const TIMEOUT_MIN: Duration = Duration::from_millis(10);

/// The reason why a node cannot join the quorum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    #[error("the metadata log names no voters, and the configuration names no other controller")]
    NoVoters,
    #[error("node {node} is not in the voter set, which is {voters}")]
    NotAVoter { node: ReplicaKey, voters: String },
    #[error("node {0} is the only voter of its quorum, so process.roles must include controller")]
    NotAController(BrokerId),
    #[error("the controller epoch has reached its maximum")]
    EpochsUsedUp,
}

/// The role, for logs and metrics.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoleName {
    Unattached,
    Prospective,
    Candidate,
    Leader,
    Follower,
    Resigned,
}

#[derive(Debug)]
enum Role {
    Unattached(Unattached),
    Prospective(Prospective),
    Candidate(Candidate),
    Leader(Leader),
    Follower(Follower),
    Resigned(Resigned),
}

/// One node of the quorum, a voter or an observer.
#[derive(Debug)]
pub struct Raft {
    local: Local,
    role: Role,
    discovery: Discovery,
}

impl Raft {
    /// Starts from the contents of `quorum-state`. `seed` determines the random election timeouts.
    ///
    /// # Errors
    /// If the node can neither lead nor ask another node for the leader.
    pub fn start(
        mut options: Options,
        mut state: QuorumState,
        identity: Identity,
        seed: u64,
        log: &dyn Log,
        now: Monotonic,
    ) -> Result<Self, StartError> {
        options.node.key.directory = identity.directory.unwrap_or(options.node.key.directory);
        let (key, tuning) = (options.node.key, &mut options.tuning);
        tuning.election_timeout = tuning.election_timeout.max(TIMEOUT_MIN);
        tuning.fetch_timeout = tuning.fetch_timeout.max(TIMEOUT_MIN);
        if state.epoch < log.end().epoch {
            // The file was lost or is an old copy. The log's last epoch had a leader, so no vote may be granted in it.
            state = QuorumState {
                epoch: log.end().epoch,
                leader: None,
                voted: Some((key.id, Some(key.directory))),
            };
        }
        let mut local = Local::new(options, state, identity, seed);
        check_start(&local, log)?;
        let peers = local.peers(log);
        let leader = peers.iter().find(|(voter, _)| Some(voter.id) == local.state.leader);
        let role = if let Some((_, address)) = leader {
            local.leader_address = Some(address.clone());
            Role::Follower(Follower::new(address.clone(), &local, now))
        } else if local.state.leader == Some(key.id) && local.may_stand(log) && !peers.is_empty() {
            Role::Resigned(Resigned::new(
                peers.iter().map(|(voter, _)| *voter).collect(),
                &mut local,
                now,
            ))
        } else {
            Role::Unattached(Unattached {
                deadline: local.election_deadline(now),
            })
        };
        Ok(Raft {
            local,
            role,
            discovery: Discovery::default(),
        })
    }

    #[must_use]
    pub fn role(&self) -> RoleName {
        match self.role {
            Role::Unattached(_) => RoleName::Unattached,
            Role::Prospective(_) => RoleName::Prospective,
            Role::Candidate(_) => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
            Role::Follower(_) => RoleName::Follower,
            Role::Resigned(_) => RoleName::Resigned,
        }
    }

    #[must_use]
    pub fn epoch(&self) -> ControllerEpoch {
        self.local.state.epoch
    }

    #[must_use]
    pub fn node(&self) -> ReplicaKey {
        self.local.key()
    }

    /// The leader of the current epoch and its address, if known.
    #[must_use]
    pub fn leader(&self) -> Option<(BrokerId, Address)> {
        let address = self.local.leader_address.clone();
        let address = address.filter(|address| self.has_working_leader() || !self.is_foreign(address));
        self.local.state.leader.zip(address)
    }

    #[must_use]
    pub fn identity(&self) -> Identity {
        self.local.identity
    }

    /// Whether the controller at `address` last answered for another cluster or founding.
    #[must_use]
    pub fn is_foreign(&self, address: &Address) -> bool {
        self.discovery.foreign.contains(address)
    }

    /// Whether this process has had all records that a leader had committed.
    #[must_use]
    pub fn has_caught_up(&self) -> bool {
        self.local.caught_up_at.is_some()
    }

    /// When that was last the case. Messages that have waited through a freeze of this process do not move it past the freeze.
    #[must_use]
    pub fn caught_up_at(&self) -> Option<Monotonic> {
        self.local.caught_up_at
    }

    /// Whether this node leads as the only voter, so that nothing is committed without it.
    #[must_use]
    pub fn is_alone(&self, log: &dyn Log) -> bool {
        self.local.is_alone(log)
    }

    /// Whether this controller is meant to have a vote, and has none yet.
    #[must_use]
    pub fn lacks_vote(&self, log: &dyn Log) -> bool {
        let (local, key) = (&self.local, self.local.key());
        let is_replaced = log.voters().get(key.id).is_some() && !log.voters().is_voter(key);
        let is_controller = !local.options.node.endpoints.is_empty();
        is_controller && !local.has_joined && (is_replaced || local.identity.is_reclaiming_vote)
    }

    /// The time at which [`Raft::poll`] must be called if there is no other input.
    #[must_use]
    pub fn wake_at(&self) -> Option<Monotonic> {
        self.local.wake_at
    }

    /// `None` if this node does not lead.
    #[must_use]
    pub fn describe(&self, log: &dyn Log, now: Monotonic) -> Option<QuorumDescription> {
        match &self.role {
            Role::Leader(leader) => Some(leader.describe(&self.local, log, now)),
            _ => None,
        }
    }

    /// The controllers that this node waits for. Empty if it has a working leader.
    #[must_use]
    pub fn awaited(&self, log: &dyn Log) -> Vec<Address> {
        if self.has_working_leader() {
            return Vec::new();
        }
        let listed = self.discovery.awaited(&self.local);
        if listed.is_empty() || !self.local.is_new(log) {
            return discovery::contacts(&self.local, log).into_iter().collect();
        }
        let listener = &self.local.options.listener;
        listed.iter().filter_map(|voter| voter.address(listener)).collect()
    }

    /// The voters that this node cannot ask for their votes, because its configuration has none of the addresses in its log and
    /// lists no others for them. Empty if it has a working leader, or is no voter.
    #[must_use]
    pub fn unlisted_voters(&self, log: &dyn Log) -> Vec<BrokerId> {
        if self.has_working_leader() || !log.voters().is_voter(self.node()) {
            return Vec::new();
        }
        self.local.unlisted_voters(log)
    }

    fn has_working_leader(&self) -> bool {
        matches!(
            self.role,
            Role::Leader(_)
                | Role::Follower(Follower {
                    contact: Contact::Working,
                    ..
                })
        )
    }

    /// Acts on expired timers and on changes of the log.
    pub fn poll(&mut self, step: &mut Step<'_>) {
        self.local.wake_at = None;
        while let Some(transition) = self.poll_role(step) {
            self.change_role(transition, step);
            // The new role relies on the effects of the change.
            if !step.effects.is_empty() {
                return;
            }
        }
        if let Role::Unattached(role) = &mut self.role
            && let Some(voters) = self.discovery.founders(&self.local, step.log)
        {
            role.deadline = step.now;
            step.effects.push(Effect::Found(voters));
        } else if !self.local.is_stopping
            && matches!(
                self.role,
                Role::Unattached(_)
                    | Role::Resigned(_)
                    | Role::Follower(Follower {
                        contact: Contact::Failed,
                        ..
                    })
            )
        {
            discovery::ask(&mut self.local, step);
        }
    }

    fn poll_role(&mut self, step: &mut Step<'_>) -> Option<Transition> {
        let local = &mut self.local;
        match &mut self.role {
            Role::Unattached(role) => role.poll(local, step),
            Role::Prospective(role) => role.poll(local, step),
            Role::Candidate(role) => role.poll(local, step),
            Role::Leader(role) => role.poll(local, step),
            Role::Follower(role) => role.poll(local, step),
            Role::Resigned(role) => role.poll(local, step),
        }
    }

    fn change_role(&mut self, transition: Transition, step: &mut Step<'_>) {
        let (local, now) = (&mut self.local, step.now);
        let (key, epoch) = (local.key(), local.state.epoch);
        let next_epoch = || epoch.next().expect("a node in the last epoch does not stand");
        let role = match transition {
            Transition::Prospective if local.may_stand(step.log) => Role::Prospective(Prospective::new(local, now)),
            Transition::Prospective | Transition::Withdraw => match local.leader_address.clone() {
                Some(address) => Role::Follower(Follower::new(address, local, now)),
                None => {
                    let backoff = local.jitter(local.options.tuning.election_backoff_max).max(TIMEOUT_MIN);
                    Role::Unattached(Unattached {
                        deadline: now.plus(backoff),
                    })
                }
            },
            Transition::Candidate => {
                local.leader_address = None;
                local.save(
                    QuorumState {
                        epoch: next_epoch(),
                        leader: None,
                        voted: Some((key.id, Some(key.directory))),
                    },
                    step,
                );
                Role::Candidate(Candidate::new(local, now))
            }
            Transition::Leader { granting } => {
                local.leader_address = local.address();
                // No vote is recorded, because a node that knows the leader of its epoch grants none.
                local.save(
                    QuorumState {
                        epoch,
                        leader: Some(key.id),
                        voted: None,
                    },
                    step,
                );
                // Directory ids are random, and no later founding has them. With the first voter's, two leaders choose the
                // same mark, although the second may not have received the first one's.
                if step.log.history().kraft_version() == KRaftVersion::Dynamic {
                    let first = Mark {
                        id: step.log.voters().iter().next().map_or(key, |first| first.key).directory,
                        recovery: None,
                    };
                    local.update_identity(step, |identity| identity.mark = identity.mark.or(Some(first)));
                }
                Role::Leader(Leader::new(&granting, local, step))
            }
            Transition::Resigned => {
                let Role::Leader(leader) = &self.role else { return };
                local.leader_address = None;
                Role::Resigned(Resigned::new(leader.successors(local, step), local, now))
            }
            Transition::NextEpoch => return self.observe(LeaderHint::leaderless(next_epoch()), step),
        };
        self.enter(role, epoch, step);
    }

    /// Replaces the role that the node had in `epoch`. Responses to that role's requests are ignored from now on.
    fn enter(&mut self, role: Role, epoch: ControllerEpoch, step: &mut Step<'_>) {
        self.local.forget_requests();
        if let Role::Leader(leader) = std::mem::replace(&mut self.role, role) {
            step.effects.push(Effect::Resign { epoch });
            leader.close(&self.local, step);
        }
    }

    /// Adopts a higher epoch, or a leader of the current epoch that this node did not know.
    fn observe(&mut self, hint: LeaderHint, step: &mut Step<'_>) {
        let local = &mut self.local;
        let known = local.state.clone();
        let in_log = || local.address_of(step.log.voters().get(hint.id?)?, step.log);
        // The others may still name this node, or the one whose disk it has replaced.
        let is_own = |(id, address): &(BrokerId, Address)| {
            Some(address) == local.address().as_ref() || *id == local.key().id && local.may_stand(step.log)
        };
        let leader = hint
            .id
            .zip(hint.address.or_else(in_log))
            .filter(|leader| !is_own(leader));
        let is_news = leader.as_ref().is_some_and(|(id, address)| {
            let may_have_moved = matches!(
                self.role,
                Role::Unattached(_)
                    | Role::Follower(Follower {
                        contact: Contact::Failed,
                        ..
                    })
            );
            known.leader.is_none()
                || known.leader == Some(*id) && may_have_moved && local.leader_address.as_ref() != Some(address)
        });
        if hint.epoch < known.epoch || hint.epoch == known.epoch && !is_news {
            return;
        }
        let (leader, address) = leader.unzip();
        let voted = known.voted.filter(|_| hint.epoch == known.epoch);
        local.save(
            QuorumState {
                epoch: hint.epoch,
                leader,
                voted,
            },
            step,
        );
        local.leader_address.clone_from(&address);
        let role = match (address, &self.role) {
            (Some(address), _) => Role::Follower(Follower::new(address, local, step.now)),
            (None, Role::Leader(_)) => Role::Unattached(Unattached {
                deadline: local.election_deadline(step.now),
            }),
            // The timer keeps running. Otherwise a candidate that cannot win could keep this node from standing.
            (
                None,
                Role::Unattached(Unattached { deadline })
                | Role::Prospective(Prospective { deadline, .. })
                | Role::Candidate(Candidate { deadline, .. })
                | Role::Follower(Follower { deadline, .. })
                | Role::Resigned(Resigned { deadline, .. }),
            ) => Role::Unattached(Unattached { deadline: *deadline }),
        };
        self.enter(role, known.epoch, step);
    }

    /// Handles the outcome of an [`Effect::Send`].
    pub fn on_response(&mut self, id: RequestId, outcome: Result<Response, SendError>, step: &mut Step<'_>) {
        let Some((purpose, from)) = self.local.complete(id) else {
            return;
        };
        let outcome = outcome.and_then(|response| self.read_response(response, step).ok_or(SendError::Lost));
        let before = (self.role(), self.local.hint());
        // An election may come to nothing while the old leader goes on. An observer that had adopted the election's
        // epoch could not fetch from that leader any more. A node that is not the addressed voter may belong to
        // another quorum.
        if let Ok(Reply {
            leader: Some(hint),
            code,
            ..
        }) = &outcome
            && *code != ErrorCode::InvalidVoterKey
            && (hint.id.is_some() || self.local.may_stand(step.log))
        {
            self.observe(hint.clone(), step);
        }
        let tuning = self.local.options.tuning;
        let pause = match purpose {
            Purpose::Vote(_) | Purpose::EndEpoch(_) | Purpose::Discover => Some(tuning.retry_backoff.max(PAUSE)),
            // A node that has removed its predecessor goes on to add itself.
            Purpose::ChangeVoters if outcome.as_ref().is_ok_and(|it| it.code == ErrorCode::None) => Some(PAUSE),
            Purpose::BeginEpoch | Purpose::Probe | Purpose::ChangeVoters => Some(tuning.fetch_timeout / 4),
            Purpose::Replicate => None,
        };
        if let Some(pause) = pause {
            self.local.pause(purpose, &from, step.now.plus(pause));
        }
        if before == (self.role(), self.local.hint()) {
            self.deliver(purpose, &from, outcome, step);
        }
    }

    /// Returns `None` if the response must be ignored.
    fn read_response(&mut self, mut response: Response, step: &mut Step<'_>) -> Option<Reply> {
        let stamp = wire::stamp_of_response(&mut response);
        let reply = wire::read_response(response)?;
        match self.local.meet(stamp, step) {
            Relation::Same | Relation::Successor => {}
            Relation::Foreign => return Some(Reply::bare(ErrorCode::InconsistentClusterId, Body::OtherFounding)),
            Relation::SuccessorWithLoss | Relation::SuccessorOfFork | Relation::Predecessor => return None,
        }
        // The leader has confirmed that this node's log is a part of its own.
        if let (Some(stamp), Body::Records { .. }) = (stamp, &reply.body)
            && step.log.synced_offset() > Offset::ZERO
        {
            self.local
                .update_identity(step, |identity| identity.mark = Some(stamp.mark));
        }
        Some(reply)
    }

    /// Passes an outcome to the role that sent the request.
    fn deliver(&mut self, purpose: Purpose, from: &Address, outcome: Result<Reply, SendError>, step: &mut Step<'_>) {
        let local = &mut self.local;
        match (purpose, &mut self.role) {
            (
                Purpose::Vote(voter),
                Role::Prospective(Prospective { ballot, .. }) | Role::Candidate(Candidate { ballot, .. }),
            ) => {
                let Ok(reply) = outcome else { return };
                let is_granted = reply.code == ErrorCode::None && reply.body == Body::Granted;
                ballot.record(voter, is_granted);
                let says_it_leads = reply.leader.is_some_and(|hint| hint.id == Some(voter));
                if !is_granted && says_it_leads && local.state.leader == Some(voter) {
                    self.change_role(Transition::Withdraw, step);
                }
            }
            (Purpose::EndEpoch(voter), Role::Resigned(role)) if outcome != Err(SendError::Lost) => {
                role.untold.remove(&voter);
            }
            (Purpose::Replicate, Role::Follower(role)) => role.on_response(outcome, local, step),
            (Purpose::Probe, Role::Follower(role)) => role.membership.is_predecessor_gone = outcome.is_err(),
            (Purpose::Probe, Role::Leader(role)) => role.on_probed(from, outcome.ok(), local, step),
            (Purpose::Discover, _) => self.discovery.on_response(from, outcome.as_ref().ok(), local, step),
            _ => {}
        }
    }

    /// Reports that records or a part of a snapshot could not be written. A leader makes way for another voter.
    pub fn on_write_failed(&mut self, step: &mut Step<'_>) {
        match &mut self.role {
            Role::Follower(role) => role.on_write_failed(&mut self.local, step.now),
            Role::Leader(role) if step.log.voters().is_only(self.local.key()) => {
                role.on_write_failed(&self.local, step)
            }
            _ => self.resign(step),
        }
    }

    /// Ends this node's epoch, if it leads.
    pub fn resign(&mut self, step: &mut Step<'_>) {
        self.change_role(Transition::Resigned, step);
    }

    /// The node is about to stop. It still votes, but no longer leads or stands.
    pub fn on_shutdown(&mut self, step: &mut Step<'_>) {
        self.local.is_stopping = true;
        match self.role {
            Role::Prospective(_) | Role::Candidate(_) => self.change_role(Transition::Withdraw, step),
            _ => self.resign(step),
        }
    }

    /// Whether some voter has not yet been told that this node has resigned.
    #[must_use]
    pub fn is_handing_over(&self) -> bool {
        matches!(&self.role, Role::Resigned(role) if !role.untold.is_empty())
    }
}

fn check_start(local: &Local, log: &dyn Log) -> Result<(), StartError> {
    let (node, voters) = (local.key(), log.voters());
    local.state.epoch.next().ok_or(StartError::EpochsUsedUp)?;
    if voters.is_only(node) && local.options.node.endpoints.is_empty() {
        Err(StartError::NotAController(node.id))
    } else if voters.is_voter(node) || !discovery::contacts(local, log).is_empty() {
        Ok(())
    } else if voters.is_empty() {
        Err(StartError::NoVoters)
    } else {
        let keys: Vec<String> = voters.iter().map(|voter| voter.key.to_string()).collect();
        Err(StartError::NotAVoter {
            node,
            voters: keys.join(", "),
        })
    }
}
