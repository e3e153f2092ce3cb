//! The state that all roles share: identity, epoch, high watermark, timers and the requests in flight.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{BrokerId, ErrorCode, Monotonic, Offset};

use crate::identity::{Relation, Stamp};
use crate::message::{Body, Caller, Fetch, LeaderHint, Reply, Rpc};
use crate::{Address, Effect, Exclusion, Identity, Log, Options, QuorumState, ReplicaKey, RequestId, wire};

/// The least delay between repeated questions to one node, and between the turns of voters in an election.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);
/// The maximum time that a fetch waits for records, as in Kafka.
pub(crate) const FETCH_WAIT_MAX: Duration = Duration::from_millis(500);

/// The surroundings of one input.
pub struct Step<'a> {
    pub now: Monotonic,
    pub log: &'a dyn Log,
    pub effects: &'a mut Vec<Effect>,
}

/// The role that a role asks to change to.
#[derive(Debug)]
pub(crate) enum Transition {
    Prospective,
    Candidate,
    Leader {
        granting: Vec<BrokerId>,
    },
    Resigned,
    /// Follow the known leader again, or be unattached.
    Withdraw,
    /// Be unattached in the next epoch.
    NextEpoch,
}

/// Why a request was sent. One request per purpose and address is in flight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Purpose {
    Vote(BrokerId),
    BeginEpoch,
    EndEpoch(BrokerId),
    Replicate,
    Discover,
    /// Checks that a controller is running.
    Probe,
    ChangeVoters,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Slot {
    InFlight(RequestId),
    PausedUntil(Monotonic),
}

#[derive(Debug)]
pub(crate) struct Local {
    pub(crate) options: Options,
    /// The contents of `quorum-state`.
    pub(crate) state: QuorumState,
    pub(crate) identity: Identity,
    /// The address of `state.leader`, unless that is known to have resigned.
    pub(crate) leader_address: Option<Address>,
    pub(crate) high_watermark: Option<Offset>,
    /// The earliest future deadline that the last poll looked at.
    pub(crate) wake_at: Option<Monotonic>,
    pub(crate) is_stopping: bool,
    /// Whether this process has seen itself in an up-to-date voter set. If it is removed then, it does not rejoin.
    pub(crate) has_joined: bool,
    /// The last time at which this process is known to have had all records that a leader had committed.
    pub(crate) caught_up_at: Option<Monotonic>,
    /// When a majority first granted this process its pre-vote.
    pub(crate) first_won_at: Option<Monotonic>,
    requests: BTreeMap<(Purpose, Address), Slot>,
    requests_sent: u64,
    random: u64,
}

impl Local {
    pub(crate) fn new(options: Options, state: QuorumState, identity: Identity, seed: u64) -> Self {
        Local {
            options,
            state,
            identity,
            leader_address: None,
            high_watermark: None,
            wake_at: None,
            is_stopping: false,
            has_joined: false,
            caught_up_at: None,
            first_won_at: None,
            requests: BTreeMap::new(),
            requests_sent: 0,
            random: seed,
        }
    }

    pub(crate) fn key(&self) -> ReplicaKey {
        self.options.node.key
    }

    pub(crate) fn address(&self) -> Option<Address> {
        self.options.node.address(&self.options.listener)
    }

    /// The other voters that have an address.
    pub(crate) fn peers(&self, log: &dyn Log) -> Vec<(ReplicaKey, Address)> {
        let others = log.voters().iter().filter(|voter| voter.key.id != self.key().id);
        others
            .filter_map(|voter| Some((voter.key, self.address_of(voter, log)?)))
            .collect()
    }

    /// Whether this node was elected as the only voter. Before that, a removed voter can still lead.
    pub(crate) fn is_alone(&self, log: &dyn Log) -> bool {
        log.voters().is_only(self.key()) && self.state.leader == Some(self.key().id)
    }

    /// The offset of the latest voter set, unless it is known to be committed.
    pub(crate) fn uncommitted_change(&self, log: &dyn Log) -> Option<Offset> {
        log.history()
            .last_change()
            .filter(|offset| Some(*offset) >= self.high_watermark)
    }

    /// Whether this node may start an election. A removed voter may until its removal is committed, because its log
    /// can be the only one that is long enough to win.
    pub(crate) fn may_stand(&self, log: &dyn Log) -> bool {
        let before = self
            .uncommitted_change(log)
            .and_then(|offset| log.history().voters_at(offset));
        let is_voter = log.voters().is_voter(self.key()) || before.is_some_and(|voters| voters.is_voter(self.key()));
        let is_able = !self.options.node.endpoints.is_empty() && self.state.epoch.next().is_some();
        is_voter && is_able && !self.is_stopping && self.identity.may_vote(log) && self.unlisted_voters(log).is_empty()
    }

    /// Whether this node has never been part of a quorum. One that has lost its log must not found another.
    pub(crate) fn is_new(&self, log: &dyn Log) -> bool {
        log.end().offset == Offset::ZERO && log.voters().is_empty() && self.identity == Identity::default()
    }

    /// Notes that this node is in a committed voter set.
    pub(crate) fn join(&mut self, step: &mut Step<'_>) {
        self.has_joined = true;
        self.update_identity(step, |identity| identity.is_reclaiming_vote = false);
    }

    pub(crate) fn update_identity(&mut self, step: &mut Step<'_>, change: impl FnOnce(&mut Identity)) {
        let before = self.identity;
        change(&mut self.identity);
        if self.identity != before {
            step.effects.push(Effect::SaveIdentity(self.identity));
        }
    }

    /// Acts on the mark of a message: the node goes over to a recovered quorum, or stops if that lacks its records.
    pub(crate) fn meet(&mut self, stamp: Option<Stamp>, step: &mut Step<'_>) -> Relation {
        let relation = self.identity.relation(stamp, step.log);
        match relation {
            Relation::Successor => self.update_identity(step, |identity| identity.mark = stamp.map(|it| it.mark)),
            Relation::SuccessorWithLoss => step.effects.push(Effect::Exclude(Exclusion::Recovered)),
            Relation::SuccessorOfFork => step.effects.push(Effect::Exclude(Exclusion::RecoveredFromFork)),
            Relation::Same | Relation::Predecessor | Relation::Foreign => {}
        }
        relation
    }

    fn stamp(&self) -> Option<Stamp> {
        let sender = self.key().directory;
        self.identity.mark.map(|mark| Stamp { sender, mark })
    }

    pub(crate) fn save(&mut self, state: QuorumState, step: &mut Step<'_>) {
        if state != self.state {
            self.state = state.clone();
            step.effects.push(Effect::SaveQuorumState(state));
        }
    }

    pub(crate) fn commit(&mut self, offset: Offset, step: &mut Step<'_>) {
        if Some(offset) > self.high_watermark {
            self.high_watermark = Some(offset);
            step.effects.push(Effect::AdvanceHighWatermark(offset));
        }
    }

    /// Whether `deadline` has passed. If not, the node asks to be polled then.
    pub(crate) fn is_due(&mut self, deadline: Monotonic, now: Monotonic) -> bool {
        if deadline > now {
            self.wake_at = Some(self.wake_at.map_or(deadline, |known| known.min(deadline)));
        }
        deadline <= now
    }

    /// A random duration below `limit`, from Knuth's linear congruential generator.
    pub(crate) fn jitter(&mut self, limit: Duration) -> Duration {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        limit / 1024 * (self.random >> 54) as u32
    }

    /// A time between one and two election timeouts from now.
    pub(crate) fn election_deadline(&mut self, now: Monotonic) -> Monotonic {
        let timeout = self.options.tuning.election_timeout;
        now.plus(timeout + self.jitter(timeout))
    }

    /// A Kafka node halts if a response names a leader without an address, so the hint has both or neither.
    pub(crate) fn hint(&self) -> LeaderHint {
        LeaderHint {
            epoch: self.state.epoch,
            id: self.state.leader.filter(|_| self.leader_address.is_some()),
            address: self.leader_address.clone(),
        }
    }

    /// The fetch for the records after this node's log. It acknowledges the whole log, so there is none before the log
    /// is synced.
    pub(crate) fn fetch(&self, wait_max: Duration, bytes_max: usize, log: &dyn Log) -> Option<Rpc> {
        let fetch = Fetch {
            replica: Some(self.key()),
            epoch: self.state.epoch,
            log_end: log.end(),
            high_watermark: self.high_watermark,
            wait_max,
            bytes_max,
        };
        log.is_synced().then_some(Rpc::Fetch(fetch))
    }

    /// Sends a request, unless the previous one of its kind is in flight or ended too recently.
    pub(crate) fn send(&mut self, purpose: Purpose, to: &Address, rpc: &Rpc, step: &mut Step<'_>) {
        let key = (purpose, to.clone());
        match self.requests.get(&key).copied() {
            Some(Slot::InFlight(_)) => return,
            Some(Slot::PausedUntil(until)) if !self.is_due(until, step.now) => return,
            _ => {}
        }
        self.requests_sent += 1;
        let id = RequestId(self.requests_sent);
        self.requests.insert(key, Slot::InFlight(id));
        let mut request = Box::new(wire::write_request(rpc, &self.options));
        wire::stamp_request(&mut request, self.stamp());
        step.effects.push(Effect::Send {
            id,
            to: to.clone(),
            request,
        });
    }

    /// Ends a request. Returns `None` if an earlier role sent it.
    pub(crate) fn complete(&mut self, id: RequestId) -> Option<(Purpose, Address)> {
        let (key, _) = self.requests.iter().find(|(_, slot)| **slot == Slot::InFlight(id))?;
        let key = key.clone();
        self.requests.remove(&key);
        Some(key)
    }

    pub(crate) fn pause(&mut self, purpose: Purpose, address: &Address, until: Monotonic) {
        self.requests
            .insert((purpose, address.clone()), Slot::PausedUntil(until));
    }

    pub(crate) fn forget_requests(&mut self) {
        self.requests.clear();
    }

    pub(crate) fn respond(&self, caller: Caller, code: ErrorCode, body: Body, step: &mut Step<'_>) {
        let reply = Reply {
            code,
            leader: Some(self.hint()),
            body,
        };
        self.reply(caller, reply, step);
    }

    /// Fails a whole request. The response names no leader and no epoch.
    pub(crate) fn refuse(&self, caller: Caller, code: ErrorCode, step: &mut Step<'_>) {
        self.reply(caller, Reply::bare(code, Body::None), step);
    }

    fn reply(&self, caller: Caller, reply: Reply, step: &mut Step<'_>) {
        if let Some(mut response) = wire::write_response(caller.api_key, caller.version, reply) {
            let stamp = self.stamp().filter(|_| caller.api_key.is_flexible(caller.version));
            wire::stamp_response(&mut response, stamp);
            step.effects.push(Effect::Respond {
                call: caller.id,
                response: Box::new(response),
            });
        }
    }
}
