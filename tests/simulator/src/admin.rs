//! The operator: writes unique values to the metadata log, and adds and removes voters.
//!
//! A write is the registration of a controller that does not exist. It is the smallest operation that needs no broker.

use std::collections::BTreeMap;
use std::time::Duration;

use model::BrokerId;
use protocol::messages::add_raft_voter_request::{AddRaftVoterRequest, Listener};
use protocol::messages::controller_registration_request::ControllerRegistrationRequest;
use protocol::messages::remove_raft_voter_request::RemoveRaftVoterRequest;
use protocol::{Request, Response};
use raft::{Address, ReplicaKey, RoleName};

use crate::balancing::Balancing;
use crate::event::{Event, Outcome, Sender};
use crate::node::Node;
use crate::scenario::{LISTENER, Membership, Scenario, address_of};
use crate::surroundings::Surroundings;
use crate::topic_admin;

/// The numbers of the writes lie above all node ids.
const FIRST_WRITE: i32 = 1000;
const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Admin {
    writes: i32,
    /// While this is set, the operator leaves the replicas and the voters alone.
    pub(crate) balancing: Option<Balancing>,
}

impl Admin {
    /// Sends a request to every node that takes itself for the leader, and schedules the next.
    pub(crate) fn act(&mut self, nodes: &BTreeMap<BrokerId, Node>, scenario: &Scenario, around: &mut Surroundings) {
        let world = &mut around.world;
        let range = if world.random.percent(40) { 0..10 } else { 10..1200 };
        let delay = world.random.millis(range);
        world.schedule(delay, Event::Admin);
        let planned = self
            .balancing
            .as_mut()
            .map(|balancing| balancing.requests(nodes, world));
        for leader in nodes
            .values()
            .filter_map(Node::quorum)
            .filter(|it| it.raft().role() == RoleName::Leader)
        {
            let forced = topic_admin::unclean_election(leader.image(), scenario, around.dead, &mut around.checkers);
            let forced = forced.filter(|_| world.is_healed && around.has_operator);
            let requests = match (forced, &planned) {
                (Some(forced), _) => vec![forced],
                (None, Some(planned)) => planned.clone(),
                (None, None) => Vec::from_iter(topic_admin::next_request(leader.image(), scenario, world)),
            };
            for request in requests {
                around.network.send(
                    world,
                    Sender::Admin(None),
                    leader.raft().node().id,
                    Box::new(request),
                    TIMEOUT,
                );
            }
            let changes_voters = scenario.membership == Membership::ByOperator && planned.is_none();
            let (write, request) = if changes_voters && !world.is_healed && world.random.percent(30) {
                let key = nodes[&world.random.pick(&scenario.ids()[..scenario.controllers as usize])].key;
                (
                    None,
                    if leader.log().voters().is_voter(key) {
                        remove(key)
                    } else {
                        add(key)
                    },
                )
            } else {
                self.writes += 1;
                let controller_id = FIRST_WRITE + self.writes;
                (
                    Some(controller_id),
                    Request::from(ControllerRegistrationRequest {
                        controller_id,
                        ..Default::default()
                    }),
                )
            };
            around.network.send(
                world,
                Sender::Admin(write),
                leader.raft().node().id,
                Box::new(request),
                TIMEOUT,
            );
        }
    }
}

pub(crate) fn on_outcome(write: Option<i32>, outcome: &Outcome, around: &mut Surroundings) {
    if let (Some(write), Ok(Response::ControllerRegistration(response))) = (write, outcome.as_deref())
        && response.error_code == 0
    {
        around
            .checkers
            .acknowledged_metadata
            .on_acknowledged(BrokerId::new(write));
    }
}

fn add(key: ReplicaKey) -> Request {
    let Address { host, port } = address_of(key.id);
    Request::from(AddRaftVoterRequest {
        cluster_id: None,
        timeout_ms: 1000,
        voter_id: key.id.get(),
        voter_directory_id: key.directory,
        listeners: vec![Listener {
            name: LISTENER.into(),
            host,
            port,
            ..Default::default()
        }],
        ..Default::default()
    })
}

fn remove(key: ReplicaKey) -> Request {
    Request::from(RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: key.id.get(),
        voter_directory_id: key.directory,
        ..Default::default()
    })
}
