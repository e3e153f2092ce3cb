//! Keeps a controller's own entry in the voter set current, and adds it if `controller.quorum.auto.join.enable` is set.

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
                local.has_joined |= local.uncommitted_change(step.log).is_none();
                return;
            }
            Some(entry) if entry.key == node.key => VoterChange::Update {
                voter: node.clone(),
                epoch: local.state.epoch,
            },
            _ if !options.tuning.auto_join || local.has_joined => return,
            Some(predecessor) => match predecessor.address(&options.listener) {
                // A node that was given a running voter's id by mistake must not replace that voter.
                Some(address) if Some(&address) != local.address().as_ref() && !self.is_predecessor_gone => {
                    return local.send(Purpose::Probe, &address, &Rpc::ApiVersions, step);
                }
                _ => VoterChange::Remove(predecessor.key),
            },
            None => VoterChange::Add {
                voter: node.clone(),
                timeout: options.tuning.request_timeout,
                awaits_commit: true,
            },
        };
        local.send(Purpose::ChangeVoters, leader, &Rpc::ChangeVoters(change), step);
    }
}
