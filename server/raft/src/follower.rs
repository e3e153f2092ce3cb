//! The follower role: the node copies the leader's log, or its snapshot if the log is no longer available.
//!
//! A voter becomes prospective when it has not fetched for `controller.quorum.fetch.timeout.ms`, or as soon as it knows
//! that the leader is gone.

mod log_check;
mod membership;

use model::record_batch::BatchHeader;
use model::{ErrorCode, Monotonic, Offset};

use crate::local::{FETCH_WAIT_MAX, Local, PAUSE, Purpose, Step, Transition};
use crate::message::{Body, FetchSnapshot, Reply, Rpc};
use crate::{Address, Effect, Exclusion, SendError, SnapshotId};
use log_check::{LogCheck, is_forked};
use membership::Membership;

/// The outcome of the last fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Contact {
    Untried,
    Working,
    Failed,
}

#[derive(Debug)]
pub(crate) struct Follower {
    pub(crate) leader: Address,
    pub(crate) deadline: Monotonic,
    pub(crate) contact: Contact,
    pub(crate) membership: Membership,
    /// The leader has resigned. A response that was already on its way does not postpone the election.
    has_epoch_ended: bool,
    /// Set only while this node's log is known to be a prefix of the leader's.
    leader_high_watermark: Option<Offset>,
    /// When the last two fetches ended, the earlier one first. The leader has answered the last one between these times.
    answered_at: [Monotonic; 2],
    /// The snapshot being fetched, and the number of bytes received.
    download: Option<(SnapshotId, u64)>,
    check: LogCheck,
}

impl Follower {
    pub(crate) fn new(leader: Address, local: &Local, now: Monotonic) -> Self {
        Follower {
            leader,
            deadline: now.plus(local.options.tuning.fetch_timeout),
            contact: Contact::Untried,
            membership: Membership::default(),
            has_epoch_ended: false,
            leader_high_watermark: None,
            answered_at: [now; 2],
            download: None,
            check: LogCheck::Due,
        }
    }

    pub(crate) fn poll(&mut self, local: &mut Local, step: &mut Step<'_>) -> Option<Transition> {
        if let Some(high_watermark) = self.leader_high_watermark {
            let end = step.log.end().offset;
            local.commit(high_watermark.min(end), step);
            if end >= high_watermark {
                local.caught_up_at = local.caught_up_at.max(Some(self.answered_at[0]));
                local.update_identity(step, |identity| identity.has_met_fork = false);
                self.membership.poll(&self.leader, local, step);
            }
        }
        if local.may_stand(step.log) && local.is_due(self.deadline, step.now) {
            return Some(Transition::Prospective);
        }
        let tuning = local.options.tuning;
        let rpc = match self.download {
            Some((id, position)) => Some(Rpc::FetchSnapshot(FetchSnapshot {
                replica: Some(local.key()),
                epoch: local.state.epoch,
                id,
                position,
                bytes_max: tuning.fetch_snapshot_bytes_max,
            })),
            None => {
                let wait_max = FETCH_WAIT_MAX.min(tuning.fetch_timeout.min(tuning.request_timeout) / 4);
                let mut rpc = local.fetch(wait_max, tuning.fetch_bytes_max, step.log);
                if let Some(Rpc::Fetch(fetch)) = &mut rpc
                    && let Some(offset) = self.check.fetch_offset(step.log)
                {
                    (fetch.log_end.offset, fetch.bytes_max) = (offset, 1);
                }
                rpc
            }
        };
        if let Some(rpc) = rpc {
            local.send(Purpose::Replicate, &self.leader, &rpc, step);
        }
        None
    }

    /// Handles the outcome of a Fetch or FetchSnapshot request.
    pub(crate) fn on_response(&mut self, outcome: Result<Reply, SendError>, local: &mut Local, step: &mut Step<'_>) {
        let tuning = local.options.tuning;
        self.leader_high_watermark = None;
        self.answered_at = [self.answered_at[1], step.now];
        let is_gone = match outcome {
            Ok(reply) if reply.code == ErrorCode::None => {
                if !self.has_epoch_ended {
                    self.contact = Contact::Working;
                    self.deadline = step.now.plus(tuning.fetch_timeout);
                }
                return self.apply(reply.body, step);
            }
            Ok(reply) => {
                self.download = None;
                reply.code == ErrorCode::NotLeaderOrFollower
            }
            Err(error) => error == SendError::Refused,
        };
        let backoff = if self.contact == Contact::Failed {
            tuning.retry_backoff.max(PAUSE)
        } else {
            tuning.retry_backoff
        };
        local.pause(Purpose::Replicate, &self.leader, step.now.plus(backoff));
        // Another process may answer the next fetch.
        (self.contact, self.check) = (Contact::Failed, LogCheck::Due);
        if is_gone && !self.has_epoch_ended {
            let ids = step.log.voters().iter().map(|voter| voter.key.id);
            let turn = ids
                .filter(|id| Some(*id) != local.state.leader && *id < local.key().id)
                .count();
            self.stand_in_turn(turn, step.now.plus(tuning.retry_backoff));
        }
    }

    fn apply(&mut self, body: Body, step: &mut Step<'_>) {
        let download = self.download.take();
        if let LogCheck::Fetching(own) = self.check {
            match &body {
                Body::Records { bytes, .. } if bytes.is_empty() => return,
                Body::Records { bytes, .. } => {
                    match BatchHeader::parse(bytes).is_ok_and(|leaders| is_forked(&own, &leaders)) {
                        true => step
                            .effects
                            .push(Effect::Exclude(Exclusion::Forked(own.first_offset()))),
                        false => self.check = LogCheck::Done,
                    }
                    return;
                }
                // The leader no longer has the batch. It may still have the next one.
                Body::Snapshot(_) => return self.check = LogCheck::Done,
                _ => {}
            }
        }
        match body {
            Body::Records {
                bytes, high_watermark, ..
            } => {
                if !bytes.is_empty() {
                    step.effects.push(Effect::AppendFetched(bytes));
                }
                self.leader_high_watermark = high_watermark;
            }
            Body::Diverging(theirs) => {
                let ours = step.log.end_of_epoch(theirs.epoch).unwrap_or_default();
                step.effects.push(Effect::Truncate(ours.offset.min(theirs.offset)));
                self.check = LogCheck::Due;
            }
            Body::Snapshot(id) => self.download = Some((id, 0)),
            Body::SnapshotPart {
                id,
                position,
                size,
                bytes,
            } if download == Some((id, position)) => {
                let received = position + bytes.len() as u64;
                let is_last = received >= size;
                self.download = (!is_last).then_some((id, received));
                step.effects.push(Effect::WriteSnapshot {
                    id,
                    position,
                    bytes,
                    is_last,
                });
            }
            _ => {}
        }
    }

    /// The leader has resigned and named `turn` other voters before this one.
    pub(crate) fn on_epoch_ended(&mut self, turn: usize, now: Monotonic) {
        self.has_epoch_ended = true;
        self.contact = Contact::Failed;
        self.stand_in_turn(turn, now);
    }

    /// All voters learn at the same time that the leader is gone. They take turns, so that they do not split the vote.
    fn stand_in_turn(&mut self, turn: usize, first: Monotonic) {
        let delay = PAUSE.saturating_mul(u32::try_from(turn).unwrap_or(u32::MAX));
        self.deadline = self.deadline.min(first.plus(delay));
    }

    /// The fetched data could not be written. It is fetched again after a while.
    pub(crate) fn on_write_failed(&mut self, local: &mut Local, now: Monotonic) {
        self.download = None;
        local.pause(Purpose::Replicate, &self.leader, now.plus(FETCH_WAIT_MAX));
    }
}
