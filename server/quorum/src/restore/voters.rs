//! Chooses the first voters of a restored cluster.
//!
//! They are those of `controller.quorum.voters`. Without that list, no node knows which id is at which address. The controller with the
//! lowest id at the backup point is then the only voter, and the others add themselves once they have its metadata.

use model::BrokerId;
use raft::{VoterEndpoint, VoterSet};

use super::{Error, Founding};

/// What a node's configuration says about the quorum.
pub struct LocalNode {
    pub id: BrokerId,
    /// Those of its controller. A node that is only a broker has none.
    pub endpoints: Vec<VoterEndpoint>,
    /// `controller.quorum.voters`
    pub listed_voters: Vec<(BrokerId, VoterEndpoint)>,
    pub names_other_controllers: bool,
}

/// A node's part in the new quorum.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Seat {
    /// It is one of these first voters.
    Voter(VoterSet),
    /// It becomes a voter once this node leads.
    Joining {
        founder: BrokerId,
    },
    Observer,
}

impl Founding {
    /// # Errors
    /// If the node would not find the quorum.
    pub fn seat_of(&self, node: LocalNode) -> Result<Seat, Error> {
        if node.endpoints.is_empty() {
            return Ok(Seat::Observer);
        }

        if !node.listed_voters.is_empty() {
            let listed = node.listed_voters.into_iter();
            let voters = VoterSet::new(listed.map(|(id, endpoint)| self.voter(id, vec![endpoint])));
            let is_listed = voters.get(node.id).is_some();
            return Ok(if is_listed { Seat::Voter(voters) } else { Seat::Observer });
        }

        match self.founder().ok_or(Error::NoFounder)? {
            founder if founder == node.id => Ok(Seat::Voter(VoterSet::new([self.voter(node.id, node.endpoints)]))),
            founder if node.names_other_controllers => Ok(Seat::Joining { founder }),
            founder => Err(Error::OtherFounder(founder)),
        }
    }

    /// A node whose broker was down comes last, because it may be gone for good.
    fn founder(&self) -> Option<BrokerId> {
        let cluster = &self.original.cluster;
        let was_down = |id: BrokerId| cluster.broker(id).is_some_and(|broker| broker.fenced);
        let controllers = cluster.controllers.keys().copied();
        self.single_node
            .or_else(|| controllers.min_by_key(|id| (was_down(*id), *id)))
    }
}
