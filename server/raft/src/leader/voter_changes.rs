//! Adds, removes and updates voters, one at a time (KIP-853). Any two majorities of consecutive voter sets overlap.

use std::time::Duration;

use model::{ErrorCode, Monotonic};

use super::progress::Replicas;
use crate::control_records::voters_record;
use crate::local::{Local, Purpose, Step};
use crate::message::{Body, Caller, Reply, Rpc, VoterChange};
use crate::{Address, Effect, KRaftVersion, ReplicaKey, Voter, VoterSet};

/// The maximum time that a request waits for its change.
const WAIT_MAX: Duration = Duration::from_secs(30);

type Refusal = (ErrorCode, String);

#[derive(Debug, Default)]
pub(super) struct VoterChanges {
    pending: Option<Pending>,
    /// Whether the leader has compared its own entry with its configuration.
    has_checked_own_entry: bool,
}

#[derive(Debug)]
struct Pending {
    voters: VoterSet,
    /// The address of a new voter that must respond before the change is appended.
    probing: Option<Address>,
    /// When a removal was requested. It is appended once a majority of the remaining voters has fetched since. A voter
    /// that has just died still looks caught up, and the quorum would stop until it returns.
    unconfirmed_since: Option<Monotonic>,
    /// The request that waits for the change, and its deadline.
    caller: Option<(Caller, Monotonic)>,
    awaits_commit: bool,
}

impl VoterChanges {
    pub(super) fn begin(
        &mut self,
        caller: Caller,
        change: VoterChange,
        replicas: &Replicas,
        local: &Local,
        step: &mut Step<'_>,
    ) -> Result<(), Refusal> {
        let current = step.log.voters();
        if step.log.history().kraft_version() == KRaftVersion::Static {
            let reason = "the voters of a static quorum (kraft.version 0) cannot be changed";
            return Err((ErrorCode::UnsupportedVersion, reason.to_owned()));
        }
        if self.pending.is_some() || local.uncommitted_change(step.log).is_some() {
            return Err((
                ErrorCode::RequestTimedOut,
                "another change of the voters is in progress".to_owned(),
            ));
        }
        let unconfirmed_since = matches!(change, VoterChange::Remove(_)).then_some(step.now);
        let (voters, probing, timeout, awaits_commit) = match change {
            VoterChange::Add {
                voter,
                timeout,
                awaits_commit,
            } => {
                let address = address_of(&voter, local)?;
                check_addition(voter.key, replicas, local, step)?;
                (
                    with(current, voter),
                    Some(address),
                    timeout.min(WAIT_MAX),
                    awaits_commit,
                )
            }
            VoterChange::Remove(key) => (without(key, replicas, local, step)?, None, WAIT_MAX, true),
            VoterChange::Update { voter, .. } => {
                address_of(&voter, local)?;
                check_voter(voter.key, current)?;
                check_versions(voter.kraft_versions)?;
                (with(current, voter), None, WAIT_MAX, false)
            }
        };
        if probing.is_none() && unconfirmed_since.is_none() && voters != *current {
            append(&voters, step);
        }
        self.pending = Some(Pending {
            voters,
            probing,
            unconfirmed_since,
            caller: Some((caller, step.now.plus(timeout))),
            awaits_commit,
        });
        Ok(())
    }

    /// Call this only after a record of the epoch is committed.
    pub(super) fn poll(&mut self, replicas: &Replicas, local: &mut Local, step: &mut Step<'_>) {
        let Some(pending) = &mut self.pending else {
            return self.update_own_entry(local, step);
        };
        if let Some(since) = pending.unconfirmed_since {
            let has_fetched =
                |key| key == local.key() || replicas.get(key, step.log, step.now).last_fetch > Some(since);
            if pending.voters.has_majority(|voter| has_fetched(voter.key)) {
                pending.unconfirmed_since = None;
                append(&pending.voters, step);
            } else if local.is_due(since.plus(local.options.tuning.fetch_timeout), step.now) {
                let reason = "no majority of the remaining voters is running; nothing was changed".to_owned();
                self.finish(ErrorCode::RequestTimedOut, Body::Reason(reason), local, step);
            }
            return;
        }
        let is_appended = pending.voters == *step.log.voters();
        if is_appended && (!pending.awaits_commit || local.uncommitted_change(step.log).is_none()) {
            return self.finish(ErrorCode::None, Body::None, local, step);
        }
        if let Some((caller, _)) = pending
            .caller
            .take_if(|(_, deadline)| local.is_due(*deadline, step.now))
        {
            let reason = "the change of the voters was not committed in time".to_owned();
            local.respond(caller, ErrorCode::RequestTimedOut, Body::Reason(reason), step);
            // A change that is on its way to the log still excludes the next one.
            self.pending.take_if(|pending| pending.probing.is_some());
        } else if let Some(address) = &pending.probing {
            local.send(Purpose::Probe, address, &Rpc::ApiVersions, step);
        }
    }

    /// The leader's address may have changed since the voter set was written.
    fn update_own_entry(&mut self, local: &Local, step: &mut Step<'_>) {
        let (node, current) = (&local.options.node, step.log.voters());
        if !std::mem::replace(&mut self.has_checked_own_entry, true)
            && current
                .get(node.key.id)
                .is_some_and(|entry| entry.key == node.key && entry != node)
        {
            let voters = with(current, node.clone());
            append(&voters, step);
            self.pending = Some(Pending {
                voters,
                probing: None,
                unconfirmed_since: None,
                caller: None,
                awaits_commit: false,
            });
        }
    }

    pub(super) fn on_probed(&mut self, address: &Address, reply: Option<Reply>, local: &Local, step: &mut Step<'_>) {
        let Some(pending) = self
            .pending
            .as_mut()
            .filter(|pending| pending.probing.as_ref() == Some(address))
        else {
            return;
        };
        let checked = match reply.map(|reply| reply.body) {
            Some(Body::KRaftVersions(least, greatest)) => check_versions((least, greatest)),
            _ => Err((
                ErrorCode::RequestTimedOut,
                format!("the new voter does not respond at {address}"),
            )),
        };
        match checked {
            Ok(()) => {
                pending.probing = None;
                append(&pending.voters, step);
            }
            Err((code, reason)) => self.finish(code, Body::Reason(reason), local, step),
        }
    }

    pub(super) fn on_write_failed(&mut self, local: &Local, step: &mut Step<'_>) {
        if self
            .pending
            .as_ref()
            .is_some_and(|pending| pending.voters != *step.log.voters())
        {
            self.finish(ErrorCode::KafkaStorageError, Body::None, local, step);
        }
    }

    pub(super) fn finish(&mut self, code: ErrorCode, body: Body, local: &Local, step: &mut Step<'_>) {
        if let Some((caller, _)) = self.pending.take().and_then(|pending| pending.caller) {
            local.respond(caller, code, body, step);
        }
    }
}

fn append(voters: &VoterSet, step: &mut Step<'_>) {
    step.effects.push(Effect::AppendControl(vec![voters_record(voters)]));
}

fn with(voters: &VoterSet, voter: Voter) -> VoterSet {
    VoterSet::new(voters.iter().cloned().chain([voter]))
}

/// The voters without `key`. They must be able to commit the change, or the quorum would stop.
fn without(key: ReplicaKey, replicas: &Replicas, local: &Local, step: &Step<'_>) -> Result<VoterSet, Refusal> {
    check_voter(key, step.log.voters())?;
    let rest = VoterSet::new(step.log.voters().iter().filter(|voter| voter.key != key).cloned());
    if rest.is_empty() {
        return Err((
            ErrorCode::VoterNotFound,
            format!("node {} is the last voter and cannot be removed", key.id),
        ));
    }
    if !rest.has_majority(|voter| is_caught_up(voter.key, replicas, local, step)) {
        let reason = format!(
            "without node {}, no majority of the voters is running and caught up",
            key.id
        );
        return Err((ErrorCode::RequestTimedOut, reason));
    }
    Ok(rest)
}

fn check_addition(key: ReplicaKey, replicas: &Replicas, local: &Local, step: &Step<'_>) -> Result<(), Refusal> {
    if let Some(known) = step.log.voters().get(key.id) {
        let reason = format!(
            "node {} is already a voter, with directory id {}",
            key.id, known.key.directory
        );
        return Err((ErrorCode::DuplicateVoter, reason));
    }
    if !is_caught_up(key, replicas, local, step) {
        let reason = format!(
            "node {} with directory id {} has not caught up with the metadata log",
            key.id, key.directory
        );
        return Err((ErrorCode::RequestTimedOut, reason));
    }
    Ok(())
}

fn is_caught_up(key: ReplicaKey, replicas: &Replicas, local: &Local, step: &Step<'_>) -> bool {
    let last = replicas.get(key, step.log, step.now).last_caught_up;
    last.is_some_and(|at| step.now.since(at) <= local.options.tuning.fetch_timeout)
}

fn check_voter(key: ReplicaKey, voters: &VoterSet) -> Result<(), Refusal> {
    if voters.is_voter(key) {
        return Ok(());
    }
    Err((
        ErrorCode::VoterNotFound,
        format!("node {} with directory id {} is not a voter", key.id, key.directory),
    ))
}

fn check_versions((least, greatest): (i16, i16)) -> Result<(), Refusal> {
    if least >= 0 && (least..=greatest).contains(&KRaftVersion::Dynamic.level()) {
        return Ok(());
    }
    Err((
        ErrorCode::InvalidRequest,
        "the voter does not support kraft.version 1".to_owned(),
    ))
}

fn address_of(voter: &Voter, local: &Local) -> Result<Address, Refusal> {
    let listener = &local.options.listener;
    let address = voter
        .address(listener)
        .filter(|address| !address.host.is_empty() && address.port != 0);
    address.ok_or_else(|| {
        (
            ErrorCode::InvalidRequest,
            format!("the voter has no address for listener {listener}"),
        )
    })
}
