//! The leader role: serves the log to the other replicas and advances the high watermark.
//!
//! The high watermark is the offset that a majority of voters has synced. It advances only after it passes the start of
//! the epoch (Raft, section 5.4.2). The leader resigns if a majority stops fetching, or once its own removal from the
//! voter set is committed.

mod progress;
mod voter_changes;

use std::cmp::Reverse;

use model::{BrokerId, ControllerEpoch, ErrorCode, Monotonic, Offset};

use crate::control_records::{epoch_start, voters_record};
use crate::local::{FETCH_WAIT_MAX, Local, Purpose, Step, Transition};
use crate::message::{Body, Caller, Fetch, FetchSnapshot, Reply, Rpc, VoterChange};
use crate::{Address, Effect, Log, LogEnd, ReplicaKey, Voter};
pub use progress::ReplicaProgress;
use progress::Replicas;
use voter_changes::VoterChanges;

/// The maximum number of fetches that wait for records. Further fetches get an empty response immediately.
const WAITING_MAX: usize = 4096;

/// The data for DescribeQuorum (KIP-836, KIP-853).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumDescription {
    pub leader: BrokerId,
    pub epoch: ControllerEpoch,
    /// `None` until the start of the epoch is committed.
    pub high_watermark: Option<Offset>,
    pub voters: Vec<(Voter, ReplicaProgress)>,
    pub observers: Vec<(ReplicaKey, ReplicaProgress)>,
}

#[derive(Debug)]
pub(crate) struct Leader {
    since: Monotonic,
    /// The offset of the epoch's first record.
    epoch_start: Offset,
    replicas: Replicas,
    /// The fetches that wait for records or for a new high watermark, with their deadlines.
    waiting: Vec<(Caller, Fetch, Monotonic)>,
    changes: VoterChanges,
}

impl Leader {
    /// Begins the epoch with its LeaderChange record.
    pub(crate) fn new(granting: &[BrokerId], local: &Local, step: &mut Step<'_>) -> Self {
        let (log, history) = (step.log, step.log.history());
        // The bootstrap checkpoint is never sent to other nodes, so the first leader copies its voters to the log.
        let is_bootstrap = history.voters_at(Offset::MAX).is_some()
            && history.last_change().is_none()
            && log.newest_snapshot().is_none();
        let version = is_bootstrap.then(|| history.kraft_version());
        let relocated = local.relocated_voters(log);

        let voters = relocated.as_ref().unwrap_or(log.voters());
        let mut records = epoch_start(local.key().id, granting, voters, version);
        if relocated.is_some() && !is_bootstrap {
            records.push(voters_record(voters));
        }
        step.effects.push(Effect::AppendControl(records));

        Leader {
            since: step.now,
            epoch_start: log.end().offset,
            replicas: Replicas::new(local.key()),
            waiting: Vec::new(),
            changes: VoterChanges::default(),
        }
    }

    fn high_watermark(&self, local: &Local) -> Option<Offset> {
        local.high_watermark.filter(|offset| *offset > self.epoch_start)
    }

    pub(crate) fn poll(&mut self, local: &mut Local, step: &mut Step<'_>) -> Option<Transition> {
        self.advance(local, step);
        let high_watermark = self.high_watermark(local);
        for (caller, fetch, deadline) in std::mem::take(&mut self.waiting) {
            let has_news = fetch.log_end.offset < step.log.end().offset || fetch.high_watermark < high_watermark;
            if has_news || local.is_due(deadline, step.now) {
                self.send_records(caller, &fetch, local, step);
            } else {
                self.waiting.push((caller, fetch, deadline));
            }
        }
        if high_watermark.is_some() {
            self.changes.poll(&self.replicas, local, step);
            if !local.may_stand(step.log) {
                return Some(Transition::Resigned);
            }
            let followed_at = self.replicas.of_majority(step.log, step.now, |it| it.previous_fetch);
            local.caught_up_at = local.caught_up_at.max(followed_at.or(Some(self.since)));
            local.join(step);
        }
        if local.is_due(self.resigns_at(local, step), step.now) {
            return Some(Transition::Resigned);
        }
        let timeout = local.options.tuning.fetch_timeout;
        for (voter, address) in local.peers(step.log) {
            let last_fetch = self.replicas.get(voter, step.log, step.now).last_fetch;
            if last_fetch.is_none_or(|at| local.is_due(at.plus(timeout / 2), step.now)) {
                let begin = Rpc::BeginEpoch {
                    leader: local.hint(),
                    addressee: Some(voter),
                };
                local.send(Purpose::BeginEpoch, &address, &begin, step);
            }
        }
        None
    }

    fn resigns_at(&self, local: &Local, step: &Step<'_>) -> Monotonic {
        let timeout = local.options.tuning.fetch_timeout;
        let heard = self
            .replicas
            .of_majority(step.log, step.now, |replica| replica.last_fetch);
        heard.unwrap_or(self.since).plus(timeout + timeout / 2)
    }

    /// A leader that was frozen finds old fetches when it wakes up. Their senders may have elected another since.
    fn note_fetch(&mut self, replica: ReplicaKey, matched: Option<Offset>, local: &Local, step: &Step<'_>) {
        if step.now < self.resigns_at(local, step) {
            self.replicas.on_fetch(replica, matched, step.log, step.now);
        }
    }

    fn advance(&self, local: &mut Local, step: &mut Step<'_>) {
        let synced = self.replicas.of_majority(step.log, step.now, |replica| replica.log_end);
        if let Some(offset) = synced.filter(|offset| *offset > self.epoch_start) {
            let is_first = self.high_watermark(local).is_none();
            // The controller starts from the whole log, so a fetch inside the epoch's first batch does not count.
            if is_first && offset < step.log.end().offset {
                return;
            }
            local.commit(offset, step);
            step.effects.extend(is_first.then_some(Effect::Lead {
                epoch: local.state.epoch,
            }));
        }
    }

    pub(crate) fn on_fetch(&mut self, caller: Caller, fetch: Fetch, local: &Local, step: &mut Step<'_>) {
        let correction = correction(fetch.log_end, step.log);
        if let Some(replica) = fetch.replica {
            let matched = correction.is_none().then_some(fetch.log_end.offset);
            self.note_fetch(replica, matched, local, step);
        }
        match correction {
            Some(body) => local.respond(caller, ErrorCode::None, body, step),
            None if self.waiting.len() >= WAITING_MAX => self.send_records(caller, &fetch, local, step),
            None => self
                .waiting
                .push((caller, fetch, step.now.plus(fetch.wait_max.min(FETCH_WAIT_MAX)))),
        }
    }

    fn send_records(&self, caller: Caller, fetch: &Fetch, local: &Local, step: &mut Step<'_>) {
        let bytes_max = fetch.bytes_max.min(local.options.tuning.fetch_bytes_max);
        let Some(bytes) = step.log.read(fetch.log_end.offset, bytes_max) else {
            // A snapshot takes the replica past a corrupt batch.
            return match step
                .log
                .newest_snapshot()
                .filter(|id| id.end_offset > fetch.log_end.offset)
            {
                Some(id) => local.respond(caller, ErrorCode::None, Body::Snapshot(id), step),
                None => local.respond(caller, ErrorCode::UnknownServerError, Body::None, step),
            };
        };
        let body = Body::Records {
            bytes,
            log_start: step.log.start_offset(),
            high_watermark: self.high_watermark(local),
        };
        local.respond(caller, ErrorCode::None, body, step);
    }

    pub(crate) fn on_fetch_snapshot(
        &mut self,
        caller: Caller,
        fetch: FetchSnapshot,
        local: &Local,
        step: &mut Step<'_>,
    ) {
        let FetchSnapshot { id, position, .. } = fetch;
        if let Some(replica) = fetch.replica {
            self.note_fetch(replica, None, local, step);
        }
        let bytes_max = fetch.bytes_max.min(local.options.tuning.fetch_snapshot_bytes_max);
        let (code, body) = match step.log.read_snapshot(id, position, bytes_max) {
            None => (ErrorCode::SnapshotNotFound, Body::None),
            Some((_, size)) if position >= size => (ErrorCode::PositionOutOfRange, Body::None),
            Some((bytes, size)) => (
                ErrorCode::None,
                Body::SnapshotPart {
                    id,
                    position,
                    size,
                    bytes,
                },
            ),
        };
        local.respond(caller, code, body, step);
    }

    pub(crate) fn on_voter_change(&mut self, caller: Caller, change: VoterChange, local: &Local, step: &mut Step<'_>) {
        // An earlier leader may have appended a change that this one has never seen. Committing a record of this epoch
        // rules it out.
        let begun = match self.high_watermark(local) {
            Some(_) => self.changes.begin(caller, change, &self.replicas, local, step),
            None => Err((
                ErrorCode::RequestTimedOut,
                "the leader has just been elected; try again".to_owned(),
            )),
        };
        if let Err((code, reason)) = begun {
            local.respond(caller, code, Body::Reason(reason), step);
        }
    }

    pub(crate) fn on_probed(&mut self, address: &Address, reply: Option<Reply>, local: &Local, step: &mut Step<'_>) {
        self.changes.on_probed(address, reply, local, step);
    }

    /// The batches that waited to be written were dropped.
    pub(crate) fn on_write_failed(&mut self, local: &Local, step: &mut Step<'_>) {
        self.changes.on_write_failed(local, step);
    }

    /// The other voters, the longest log first.
    pub(crate) fn successors(&self, local: &Local, step: &Step<'_>) -> Vec<ReplicaKey> {
        let mut voters: Vec<ReplicaKey> = local.peers(step.log).into_iter().map(|(voter, _)| voter).collect();
        voters.sort_by_key(|voter| Reverse(self.replicas.get(*voter, step.log, step.now).log_end));
        voters
    }

    /// Fails the requests that still wait.
    pub(crate) fn close(mut self, local: &Local, step: &mut Step<'_>) {
        for (caller, ..) in self.waiting {
            local.respond(caller, ErrorCode::NotLeaderOrFollower, Body::None, step);
        }
        self.changes
            .finish(ErrorCode::NotLeaderOrFollower, Body::None, local, step);
    }

    pub(crate) fn describe(&self, local: &Local, log: &dyn Log, now: Monotonic) -> QuorumDescription {
        let progress = |voter: &Voter| {
            let mut progress = self.replicas.get(voter.key, log, now);
            // Tools compute each replica's lag from the leader's entry, and a follower may have synced first.
            if voter.key.id == local.key().id {
                progress.log_end = Some(log.end().offset);
            }
            (voter.clone(), progress)
        };
        QuorumDescription {
            leader: local.key().id,
            epoch: local.state.epoch,
            high_watermark: self.high_watermark(local),
            voters: log.voters().iter().map(progress).collect(),
            observers: self.replicas.observers(log, now),
        }
    }
}

/// What a replica must do before it can append, or `None` if its log is a prefix of this one.
fn correction(theirs: LogEnd, log: &dyn Log) -> Option<Body> {
    let snapshot = log.newest_snapshot().map(Body::Snapshot);
    if theirs.offset == Offset::ZERO {
        return snapshot;
    }
    match log
        .end_of_epoch(theirs.epoch)
        .filter(|_| theirs.offset >= log.start_offset())
    {
        Some(ours) if ours.epoch == theirs.epoch && ours.offset >= theirs.offset => None,
        Some(ours) => Some(Body::Diverging(ours)),
        None => Some(snapshot.expect("a snapshot covers the records before the start of the log")),
    }
}
