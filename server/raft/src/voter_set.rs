//! The voter set (KIP-853): each voter's node id, metadata directory id and endpoints.

use std::collections::BTreeMap;
use std::fmt;

use model::{BrokerId, DirectoryId, Offset};
use protocol::Text;

/// Identifies a replica of the metadata log. A node that restarts with an empty disk is a different replica.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ReplicaKey {
    pub id: BrokerId,
    /// Zero if the directory is unknown (kraft.version 0).
    pub directory: DirectoryId,
}

impl fmt::Display for ReplicaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.id, self.directory)
    }
}

/// The feature `kraft.version`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum KRaftVersion {
    /// 0: voters come from the configuration.
    Static = 0,
    /// 1: voters come from the log.
    Dynamic = 1,
}

impl KRaftVersion {
    /// `None` for a level that does not exist.
    #[must_use]
    pub const fn from_level(level: i16) -> Option<Self> {
        match level {
            0 => Some(KRaftVersion::Static),
            1 => Some(KRaftVersion::Dynamic),
            _ => None,
        }
    }

    #[must_use]
    pub const fn level(self) -> i16 {
        self as i16
    }
}

/// A voter's endpoint for one listener name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VoterEndpoint {
    pub name: Text,
    pub host: Text,
    pub port: u16,
}

/// One voter as the voter set records it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Voter {
    pub key: ReplicaKey,
    pub endpoints: Vec<VoterEndpoint>,
    /// The minimum and maximum supported kraft.version.
    pub kraft_versions: (i16, i16),
}

/// The voters, keyed by their unique node ids.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct VoterSet(BTreeMap<BrokerId, Voter>);

/// The location of the current voter set.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum VoterSetSource {
    /// The bootstrap checkpoint (offset 0, epoch 0). It is never sent to other nodes, so the first leader copies the
    /// set to the log.
    Bootstrap,
    /// In a later snapshot, or in the log at this offset.
    Log(Offset),
}

impl VoterSet {
    #[must_use]
    pub fn new(voters: impl IntoIterator<Item = Voter>) -> Self {
        VoterSet(voters.into_iter().map(|voter| (voter.key.id, voter)).collect())
    }

    #[must_use]
    pub fn get(&self, id: BrokerId) -> Option<&Voter> {
        self.0.get(&id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Voter> {
        self.0.values()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether `replica` is a voter. The node id must match, and so must the directory id if the set has one.
    #[must_use]
    pub fn is_voter(&self, replica: ReplicaKey) -> bool {
        self.get(replica.id)
            .is_some_and(|voter| voter.key.directory.is_zero() || voter.key.directory == replica.directory)
    }
}
