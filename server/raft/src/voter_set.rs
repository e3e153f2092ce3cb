//! The voter set (KIP-853): each voter's node id, metadata directory id and endpoints.

use std::collections::BTreeMap;
use std::fmt;

use model::{BrokerId, DirectoryId};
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

/// The host and port of a controller listener.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Address {
    pub host: Text,
    pub port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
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

impl Voter {
    /// Creates a voter that supports the same levels of kraft.version as this node.
    #[must_use]
    pub fn new(key: ReplicaKey, endpoints: Vec<VoterEndpoint>) -> Self {
        Voter {
            key,
            endpoints,
            kraft_versions: (KRaftVersion::Static.level(), KRaftVersion::Dynamic.level()),
        }
    }

    #[must_use]
    pub fn address(&self, listener: &str) -> Option<Address> {
        let endpoint = self
            .endpoints
            .iter()
            .find(|endpoint| endpoint.name.eq_ignore_ascii_case(listener))?;
        Some(Address {
            host: endpoint.host.clone(),
            port: endpoint.port,
        })
    }
}

impl VoterSet {
    pub const EMPTY: VoterSet = VoterSet(BTreeMap::new());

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

    /// Whether more than half of the voters satisfy `condition`.
    pub(crate) fn has_majority(&self, condition: impl Fn(&Voter) -> bool) -> bool {
        self.iter().filter(|voter| condition(voter)).count() > self.len() / 2
    }

    /// Whether `replica` is the only voter.
    #[must_use]
    pub fn is_only(&self, replica: ReplicaKey) -> bool {
        self.len() == 1 && self.is_voter(replica)
    }

    /// Whether `replica` is a voter. The node id must match, and so must the directory id if the set has one.
    #[must_use]
    pub fn is_voter(&self, replica: ReplicaKey) -> bool {
        self.get(replica.id)
            .is_some_and(|voter| voter.key.directory.is_zero() || voter.key.directory == replica.directory)
    }
}
