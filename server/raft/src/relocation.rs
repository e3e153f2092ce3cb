//! Keeps a copy of a cluster apart from the original.
//!
//! A backup has the ids and the mark of the original, and its log has the original's addresses. Only the configuration tells the two
//! apart. A node is *relocated* if its configuration has none of the voters' addresses in its log. It then contacts only the
//! controllers in its configuration and the leader that they name. A relocated leader begins its epoch with the voters at their new
//! addresses, so a log has either all old addresses or none.

use model::BrokerId;

use crate::local::Local;
use crate::{Address, Log, Voter, VoterSet};

impl Local {
    /// It ends once the node has caught up with a leader. Its configuration may only have other names for the same controllers.
    pub(crate) fn is_relocated(&self, log: &dyn Log) -> bool {
        let options = &self.options;
        let is_configured = |address: Address| {
            let mut named = options.listed_voters.iter().chain([&options.node]);
            options.bootstrap_servers.contains(&address)
                || named.any(|voter| voter.address(&options.listener).as_ref() == Some(&address))
        };

        let mut recorded = log.voters().iter().filter_map(|voter| voter.address(&options.listener));
        self.caught_up_at.is_none() && !log.voters().is_empty() && !recorded.any(is_configured)
    }

    /// Where this node may contact a voter of its log.
    pub(crate) fn address_of(&self, voter: &Voter, log: &dyn Log) -> Option<Address> {
        let entry = if self.is_relocated(log) {
            self.options.listed_voters.get(voter.key.id)?
        } else {
            voter
        };
        entry.address(&self.options.listener)
    }

    /// The other voters for which a relocated node has no address. It cannot lead without one for each.
    pub(crate) fn unlisted_voters(&self, log: &dyn Log) -> Vec<BrokerId> {
        if !self.is_relocated(log) {
            return Vec::new();
        }

        let ids = log.voters().iter().map(|voter| voter.key.id);
        ids.filter(|id| *id != self.key().id && self.options.listed_voters.get(*id).is_none())
            .collect()
    }

    /// The voters of the log at their new addresses, if this node is relocated. Each adds its other listeners when it follows.
    pub(crate) fn relocated_voters(&self, log: &dyn Log) -> Option<VoterSet> {
        let options = &self.options;
        let relocated = log.voters().iter().map(|voter| {
            let configured = if voter.key.id == options.node.key.id {
                &options.node
            } else {
                options.listed_voters.get(voter.key.id).unwrap_or(voter)
            };

            Voter {
                endpoints: configured.endpoints.clone(),
                ..voter.clone()
            }
        });
        self.is_relocated(log).then(|| VoterSet::new(relocated))
    }
}
