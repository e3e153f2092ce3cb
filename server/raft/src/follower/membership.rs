//! Keeps a controller's own entry in the voter set current.
//!
//! A controller that has lost its log takes its vote back in two changes: it removes the entry with its old directory
//! id, and adds itself. Any other controller adds itself only if `controller.quorum.auto.join.enable` is set.

use crate::local::{Local, Purpose, Step};
use crate::message::{Rpc, VoterChange};
use crate::{Address, KRaftVersion};

#[derive(Debug, Default)]
pub(crate) struct Membership {
    /// Whether the voter with this node's id and another directory id has failed to respond.
    pub(crate) is_predecessor_gone: bool,
}

impl Membership {
    /// Call this only while the log is up to date.
    pub(super) fn poll(&self, leader: &Address, local: &mut Local, step: &mut Step<'_>) {
        let options = &local.options;
        let node = &options.node;
        if node.endpoints.is_empty() || local.is_stopping || step.log.history().kraft_version() == KRaftVersion::Static
        {
            return;
        }
        let change = match step.log.voters().get(node.key.id) {
            Some(entry) if entry == node => {
                if local.uncommitted_change(step.log).is_none() {
                    local.join(step);
                }
                return;
            }
            Some(entry) if entry.key == node.key => VoterChange::Update {
                voter: node.clone(),
                epoch: local.state.epoch,
            },
            _ if local.has_joined => return,
            Some(predecessor) => {
                let elsewhere = predecessor.address(&options.listener);
                // A node that was given a voter's id by mistake must not replace that voter.
                if let Some(address) = elsewhere.filter(|it| Some(it) != local.address().as_ref()) {
                    if !options.tuning.auto_join && options.listed_voters.get(node.key.id).is_none() {
                        return;
                    }
                    if !self.is_predecessor_gone {
                        return local.send(Purpose::Probe, &address, &Rpc::ApiVersions, step);
                    }
                }
                // After the removal, only this says that the node had a vote.
                local.update_identity(step, |identity| identity.is_reclaiming_vote = true);
                VoterChange::Remove(predecessor.key)
            }
            None if !options.tuning.auto_join && !local.identity.is_reclaiming_vote => return,
            None => VoterChange::Add {
                voter: node.clone(),
                timeout: options.tuning.request_timeout,
                awaits_commit: true,
            },
        };
        local.send(Purpose::ChangeVoters, leader, &Rpc::ChangeVoters(change), step);
    }
}
