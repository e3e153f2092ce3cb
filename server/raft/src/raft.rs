//! The Raft state machine: holds the node's current role and routes inputs to it.

use model::{BrokerId, ControllerEpoch, Offset};

use crate::candidate::Candidate;
use crate::control_records::epoch_start;
use crate::leader::{Advance, Leader};
use crate::resigned::Resigned;
use crate::unattached::Unattached;
use crate::{Effect, KRaftVersion, QuorumDescription, QuorumState, ReplicaKey, VoterSet, VoterSetSource};

/// The state read from disk at startup.
#[derive(Clone, Debug)]
pub struct Start {
    pub node: ReplicaKey,
    /// The contents of `quorum-state`, or the default if the file is missing.
    pub quorum_state: QuorumState,
    pub kraft_version: KRaftVersion,
    pub voters: VoterSet,
    pub voters_source: VoterSetSource,
    /// The log end offset and the epoch of the last batch. The whole log is synced.
    pub log_end: Offset,
    pub last_epoch: ControllerEpoch,
}

/// The reason why a node cannot join the quorum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    #[error("the voter set is empty: format the metadata directory first")]
    NoVoters,
    #[error("node {node} is not in the voter set, which is {voters}")]
    NotAVoter { node: ReplicaKey, voters: String },
    #[error("the voter set is {voters}: only a quorum with the single voter {node} is supported")]
    OtherVoters { node: ReplicaKey, voters: String },
    #[error("the controller epoch has reached its maximum")]
    EpochsUsedUp,
}

/// An operation requires the leader, but this node is not the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this node does not lead the quorum")]
pub struct NotLeader;

/// The role, for logs and metrics.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoleName {
    Unattached,
    Candidate,
    Leader,
    Resigned,
}

#[derive(Clone, Debug)]
enum Role {
    Unattached(Unattached),
    Candidate(Candidate),
    Leader(Leader),
    Resigned(Resigned),
}

/// One node of the quorum.
#[derive(Clone, Debug)]
pub struct Raft {
    node: ReplicaKey,
    kraft_version: KRaftVersion,
    voters: VoterSet,
    voters_source: VoterSetSource,
    role: Role,
    log_end: Offset,
    synced: Offset,
}

impl Raft {
    /// Starts in the stored epoch and begins an election in the next one. If the log has a later epoch, `quorum-state`
    /// was lost or replaced by an older copy. This is safe, because the only voter cannot have voted for another node.
    ///
    /// # Errors
    /// If the node is not the only voter.
    pub fn start(start: Start, effects: &mut Vec<Effect>) -> Result<Self, StartError> {
        check_voters(start.node, &start.voters)?;
        let epoch = start.quorum_state.epoch.max(start.last_epoch);
        let unattached = Unattached { epoch };
        let candidate = unattached.stand().ok_or(StartError::EpochsUsedUp)?;
        let mut raft = Raft {
            node: start.node,
            kraft_version: start.kraft_version,
            voters: start.voters,
            voters_source: start.voters_source,
            role: Role::Unattached(unattached),
            log_end: start.log_end,
            synced: start.log_end,
        };
        effects.push(Effect::SaveQuorumState(candidate.vote(raft.node)));
        raft.role = Role::Candidate(candidate);
        Ok(raft)
    }

    #[must_use]
    pub fn role(&self) -> RoleName {
        match self.role {
            Role::Unattached(_) => RoleName::Unattached,
            Role::Candidate(_) => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
            Role::Resigned(_) => RoleName::Resigned,
        }
    }

    #[must_use]
    pub fn epoch(&self) -> ControllerEpoch {
        match &self.role {
            Role::Unattached(role) => role.epoch,
            Role::Candidate(role) => role.epoch,
            Role::Leader(role) => role.epoch,
            Role::Resigned(role) => role.epoch,
        }
    }

    #[must_use]
    pub fn node(&self) -> ReplicaKey {
        self.node
    }

    #[must_use]
    pub fn kraft_version(&self) -> KRaftVersion {
        self.kraft_version
    }

    #[must_use]
    pub fn voters(&self) -> &VoterSet {
        &self.voters
    }

    /// Returns the leader of the current epoch, if known.
    #[must_use]
    pub fn leader(&self) -> Option<BrokerId> {
        matches!(self.role, Role::Leader(_)).then_some(self.node.id)
    }

    #[must_use]
    pub fn high_watermark(&self) -> Option<Offset> {
        match &self.role {
            Role::Leader(leader) => leader.high_watermark(),
            _ => None,
        }
    }

    /// The epoch to stamp on a batch that is about to be appended.
    ///
    /// # Errors
    /// If this node does not lead.
    pub fn append_epoch(&self) -> Result<ControllerEpoch, NotLeader> {
        match &self.role {
            Role::Leader(leader) => Ok(leader.epoch),
            _ => Err(NotLeader),
        }
    }

    /// # Errors
    /// If this node does not lead.
    pub fn describe(&self) -> Result<QuorumDescription, NotLeader> {
        match &self.role {
            Role::Leader(leader) => Ok(QuorumDescription {
                leader: self.node.id,
                epoch: leader.epoch,
                high_watermark: leader.high_watermark(),
                voters: self.voters.clone(),
                log_end: self.log_end,
            }),
            _ => Err(NotLeader),
        }
    }

    /// Reports that the `quorum-state` of `epoch` is on disk. A candidate then counts its own vote, which wins a
    /// single-voter election.
    pub fn on_quorum_state_saved(&mut self, epoch: ControllerEpoch, effects: &mut Vec<Effect>) {
        if epoch != self.epoch() {
            return;
        }
        let Role::Candidate(candidate) = &self.role else { return };
        let leader = candidate.win();
        effects.push(Effect::SaveQuorumState(leader.state(self.node)));
        let bootstrap = (self.voters_source == VoterSetSource::Bootstrap).then_some(self.kraft_version);
        effects.push(Effect::AppendControl {
            epoch: leader.epoch,
            records: epoch_start(self.node.id, &self.voters, bootstrap),
        });
        self.role = Role::Leader(leader);
    }

    /// A batch of this node's epoch is in the log, which now ends at `end`.
    ///
    /// # Panics
    /// If the log would shrink: a leader never truncates.
    pub fn on_appended(&mut self, end: Offset, effects: &mut Vec<Effect>) {
        assert!(end > self.log_end, "an append moves the log's end forward");
        let start = self.log_end;
        self.log_end = end;
        if let Role::Leader(leader) = &mut self.role {
            if self.voters_source == VoterSetSource::Bootstrap {
                // The batch is LeaderChange, KRaftVersion, KRaftVoters. A voter set takes effect when it is appended.
                self.voters_source = VoterSetSource::Log(start.plus(2));
            }
            leader.on_appended(end);
            effects.push(Effect::Sync);
        }
    }

    /// Everything below `synced` is on this node's disk.
    pub fn on_synced(&mut self, synced: Offset, effects: &mut Vec<Effect>) {
        assert!(synced <= self.log_end, "no more is synced than was appended");
        self.synced = self.synced.max(synced);
        let Role::Leader(leader) = &mut self.role else { return };
        let epoch = leader.epoch;
        match leader.on_synced(self.synced) {
            Advance::None => {}
            Advance::First(offset) => effects.extend([Effect::AdvanceHighWatermark(offset), Effect::Lead { epoch }]),
            Advance::Further(offset) => effects.push(Effect::AdvanceHighWatermark(offset)),
        }
    }

    /// The node is about to stop.
    pub fn on_shutdown(&mut self, effects: &mut Vec<Effect>) {
        let epoch = self.epoch();
        if matches!(self.role, Role::Leader(_)) {
            effects.push(Effect::Resign { epoch });
        }
        self.role = Role::Resigned(Resigned { epoch });
    }
}

fn check_voters(node: ReplicaKey, voters: &VoterSet) -> Result<(), StartError> {
    let text = || {
        let keys: Vec<String> = voters.iter().map(|voter| voter.key.to_string()).collect();
        keys.join(", ")
    };
    if voters.is_empty() {
        Err(StartError::NoVoters)
    } else if !voters.is_voter(node) {
        Err(StartError::NotAVoter { node, voters: text() })
    } else if voters.len() > 1 {
        Err(StartError::OtherVoters { node, voters: text() })
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
