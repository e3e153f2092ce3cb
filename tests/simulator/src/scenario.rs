//! The shape of one run: its nodes and their configuration.

use std::time::Duration;

use metadata::ControllerOptions;
use metadata::image::Endpoint;
use model::{BrokerId, Uuid};
use quorum::NodeOptions;
use raft::{Address, ReplicaKey};

use crate::random::Random;

pub(crate) const CLUSTER_ID: &str = "BdapmVWEy080AAdoE0wltw";
pub(crate) const LISTENER: &str = "CONTROLLER";
pub(crate) const LOG_DIRECTORY: &str = "/data";

/// How the voters change. A run has one kind, because together they could take away the majority for good.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Membership {
    /// An operator adds and removes voters.
    ByOperator,
    /// Controllers join by themselves, and one may lose its disk.
    AutoJoin,
}

/// Node ids start at 1: first the founding voters, then the other controllers, then the rest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scenario {
    pub(crate) founders: i32,
    pub(crate) controllers: i32,
    pub(crate) nodes: i32,
    pub(crate) membership: Membership,
    snapshot_after_bytes: u64,
    fetch_bytes_max: usize,
}

impl Scenario {
    pub(crate) fn draw(random: &mut Random) -> Self {
        let (founders, controllers, nodes) = random.pick(&[(3, 3, 3), (3, 3, 4), (3, 4, 4), (1, 3, 3), (5, 5, 5)]);
        Scenario {
            founders,
            controllers,
            nodes,
            membership: random.pick(&[Membership::ByOperator, Membership::AutoJoin]),
            snapshot_after_bytes: random.pick(&[1500, 6000, 1 << 20]),
            fetch_bytes_max: random.pick(&[300, 1 << 20]),
        }
    }

    pub(crate) fn ids(&self) -> Vec<BrokerId> {
        (1..=self.nodes).map(BrokerId::new).collect()
    }

    pub(crate) fn options(&self, key: ReplicaKey, incarnation_id: Uuid) -> NodeOptions {
        let controller = ControllerOptions {
            cluster_id: CLUSTER_ID.to_owned(),
            node_id: key.id,
            local_broker: Some(key.id),
            ..Default::default()
        };
        let mut options = NodeOptions::new(controller, key.directory, incarnation_id);
        if key.id.get() <= self.controllers {
            let Address { host, port } = address_of(key.id);
            options.endpoints = vec![Endpoint {
                name: LISTENER.into(),
                host,
                port,
                security_protocol: 0,
            }];
        }
        options.listed_voters = (1..=self.founders)
            .map(BrokerId::new)
            .map(|id| (id, address_of(id)))
            .collect();
        options.bootstrap_servers = (1..=self.controllers).map(BrokerId::new).map(address_of).collect();
        options.tuning.auto_join = self.membership == Membership::AutoJoin;
        options.tuning.fetch_bytes_max = self.fetch_bytes_max;
        options.tuning.fetch_snapshot_bytes_max = 1000;
        options.snapshot_after_bytes = self.snapshot_after_bytes;
        options.clean_interval = Duration::from_secs(1);
        options.log.segment_size_bytes = 4096;
        options.log.retention_bytes = 4096;
        options
    }
}

/// A node's port is its id.
pub(crate) fn address_of(id: BrokerId) -> Address {
    Address {
        host: "node".into(),
        port: id.get() as u16,
    }
}

pub(crate) fn node_at(address: &Address) -> BrokerId {
    BrokerId::new(address.port.into())
}
