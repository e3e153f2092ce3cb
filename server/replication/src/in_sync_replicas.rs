//! A leader's pending change of the in-sync replicas (KIP-497).
//!
//! A change takes effect when the metadata log shows it, never on the controller's response. Until then the leader
//! cannot know which replicas the controller may elect, so a commit needs the old members and the proposed ones.
//!
//! A proposal is valid for one partition epoch. A refusal does not end it, because an earlier copy of the request may
//! still be on its way. The leader proposes the unchanged set instead, which raises the epoch and voids all copies.

use model::{BrokerId, LeaderEpoch};

use crate::partition_state::PartitionState;

/// The in-sync replicas that a leader asks the controller for. It also reports that the leader has recovered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal {
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: i32,
    /// A joining replica has the broker epoch of its fetch, so that the controller refuses it after a restart (KIP-903).
    pub members: Vec<(BrokerId, Option<i64>)>,
}

/// The controller's response to a proposal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProposalOutcome {
    /// The partition has a later epoch, through this proposal or another change. The metadata log will show it.
    Superseded,
    /// The controller had nothing to change and kept the epoch. Kafka's controller answers this way.
    Unchanged,
    /// A member is fenced, shutting down or restarted.
    Ineligible,
    /// There was no response, or an error that may pass.
    Unknown,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Due,
    Sent,
    /// To be sent again at the next tick.
    Failed,
}

/// A proposal that the metadata log does not show yet.
#[derive(Debug)]
pub(crate) struct PendingChange {
    proposal: Proposal,
    joining: Option<BrokerId>,
    stage: Stage,
}

impl PendingChange {
    /// Proposes the current members for which `stays` holds.
    pub(crate) fn keep(state: &PartitionState, stays: impl Fn(BrokerId) -> bool) -> Self {
        let members = state.in_sync.iter().filter(|id| stays(**id));
        PendingChange {
            proposal: Proposal {
                leader_epoch: state.leader_epoch,
                partition_epoch: state.partition_epoch,
                members: members.map(|id| (*id, None)).collect(),
            },
            joining: None,
            stage: Stage::Due,
        }
    }

    /// Proposes the current members and one more.
    pub(crate) fn add(state: &PartitionState, id: BrokerId, broker_epoch: Option<i64>) -> Self {
        let mut change = PendingChange::keep(state, |_| true);
        change.proposal.members.push((id, broker_epoch));
        change.joining = Some(id);
        change
    }

    /// Whether the controller may already have added this replica.
    pub(crate) fn adds(&self, id: BrokerId) -> bool {
        self.joining == Some(id)
    }

    pub(crate) fn is_based_on(&self, state: &PartitionState) -> bool {
        self.proposal.partition_epoch == state.partition_epoch
    }

    pub(crate) fn is_due(&self) -> bool {
        self.stage == Stage::Due
    }

    pub(crate) fn take_due(&mut self) -> Option<Proposal> {
        self.is_due().then(|| {
            self.stage = Stage::Sent;
            self.proposal.clone()
        })
    }

    pub(crate) fn on_tick(&mut self) {
        if self.stage == Stage::Failed {
            self.stage = Stage::Due;
        }
    }

    /// Returns the change if it is still pending.
    pub(crate) fn on_outcome(mut self, sent: &Proposal, outcome: ProposalOutcome) -> Option<Self> {
        match outcome {
            _ if *sent != self.proposal => {}
            ProposalOutcome::Superseded => {}
            ProposalOutcome::Unchanged => return None,
            ProposalOutcome::Ineligible => {
                self.proposal.members.retain(|(id, _)| Some(*id) != self.joining);
                self.stage = if *sent == self.proposal {
                    Stage::Failed
                } else {
                    Stage::Due
                };
            }
            ProposalOutcome::Unknown => self.stage = Stage::Failed,
        }
        Some(self)
    }
}
