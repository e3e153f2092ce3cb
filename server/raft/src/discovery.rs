//! Finds the leader, and founds the cluster if there has never been one.
//!
//! A node without a working leader sends a fetch to every controller that it knows. Each response names the leader, if
//! there is one. The same fetches found a cluster: a request carries the sender's directory id, and a response says
//! whether the receiver is empty. The listed voter with the lowest id founds the cluster once every other listed voter
//! has told this process that it is empty. A majority is not enough, because the missing voter may hold the only copy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{BrokerId, DirectoryId, ErrorCode};

use crate::local::{Local, Purpose, Step};
use crate::message::{Body, Reply};
use crate::{Address, Effect, Exclusion, Log, ReplicaKey, Voter, VoterSet};

#[derive(Debug, Default)]
pub(crate) struct Discovery {
    /// The directory ids of the listed voters.
    directories: BTreeMap<BrokerId, DirectoryId>,
    /// The controllers whose last response said that they are empty.
    empty: BTreeSet<Address>,
    /// The controllers whose last response said that they belong to another cluster or founding.
    pub(crate) foreign: BTreeSet<Address>,
}

/// The addresses of all other controllers in the configuration and in the log.
pub(crate) fn contacts(local: &Local, log: &dyn Log) -> BTreeSet<Address> {
    let (options, own) = (&local.options, local.address());
    let listed = options.listed_voters.iter();
    let recorded = log.voters().iter().filter(|voter| voter.key != local.key());

    listed
        .filter_map(|voter| voter.address(&options.listener))
        .chain(recorded.filter_map(|voter| local.address_of(voter, log)))
        .chain(options.bootstrap_servers.iter().cloned())
        .filter(|address| Some(address) != own.as_ref())
        .collect()
}

/// Asks every known controller for the leader.
pub(crate) fn ask(local: &mut Local, step: &mut Step<'_>) {
    // The records in the response are not used, so the fetch asks for as few as possible.
    if let Some(fetch) = local.fetch(Duration::ZERO, 1, step.log) {
        for address in contacts(local, step.log) {
            local.send(Purpose::Discover, &address, &fetch, step);
        }
    }
}

impl Discovery {
    pub(crate) fn on_fetch(&mut self, replica: ReplicaKey, local: &Local) {
        if local.options.listed_voters.get(replica.id).is_some() && !replica.directory.is_reserved() {
            self.directories.insert(replica.id, replica.directory);
        }
    }

    pub(crate) fn on_response(&mut self, from: &Address, reply: Option<&Reply>, local: &Local, step: &mut Step<'_>) {
        self.empty.remove(from);
        self.foreign.remove(from);
        let Some(reply) = reply else { return };
        if reply.body == Body::EmptyNode {
            self.empty.insert(from.clone());
        }
        if reply.code == ErrorCode::InconsistentClusterId {
            self.foreign.insert(from.clone());
            // One misconfigured controller must not stop the others, and nothing stops a node that has joined.
            if local.high_watermark.is_none() && self.foreign.len() > contacts(local, step.log).len() / 2 {
                step.effects.push(Effect::Exclude(match reply.body {
                    Body::OtherFounding => Exclusion::OtherFounding(from.clone()),
                    _ => Exclusion::OtherCluster(from.clone()),
                }));
            }
        }
    }

    /// The other listed voters that are not known to be empty.
    pub(crate) fn awaited<'a>(&self, local: &'a Local) -> Vec<&'a Voter> {
        let is_empty = |voter: &Voter| {
            voter
                .address(&local.options.listener)
                .is_some_and(|it| self.empty.contains(&it))
        };
        let listed = local.options.listed_voters.iter();
        listed
            .filter(|voter| voter.key.id != local.key().id && !is_empty(voter))
            .collect()
    }

    /// The voters of the new cluster, if this node must found it now.
    pub(crate) fn founders(&self, local: &Local, log: &dyn Log) -> Option<VoterSet> {
        let mut listed = local.options.listed_voters.iter();
        let is_lowest = listed.next()?.key.id == local.key().id && local.address().is_some();
        // A list of one has nobody to ask. Such a node is a voter from the time it is formatted, or it joins.
        if !is_lowest || local.options.listed_voters.len() == 1 || !local.is_new(log) || !self.awaited(local).is_empty()
        {
            return None;
        }
        let mut voters = vec![local.options.node.clone()];
        for voter in listed {
            let key = ReplicaKey {
                id: voter.key.id,
                directory: *self.directories.get(&voter.key.id)?,
            };
            voters.push(Voter::new(key, voter.endpoints.clone()));
        }
        Some(VoterSet::new(voters))
    }
}
