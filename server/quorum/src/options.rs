//! The configuration of a quorum node, and what it tells the other nodes about itself.

use std::time::Duration;

use metadata::image::Endpoint;
use metadata::{ControllerOptions, Image};
use model::{BrokerId, DirectoryId, Uuid};
use network::Connector;
use protocol::Text;
use protocol::messages::controller_registration_request::{self, ControllerRegistrationRequest};
use raft::{Address, ReplicaKey, Tuning, Voter, VoterEndpoint, VoterSet};
use security::Accounts;

use crate::metadata_log::MetadataLogOptions;

/// The configuration of a quorum node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    pub controller: ControllerOptions,
    /// The id of the metadata directory.
    pub directory_id: DirectoryId,
    /// A new random id for each process, which the node's broker shares. It also seeds the election timeouts.
    pub incarnation_id: Uuid,
    /// The controller's advertised endpoints. A node without any is an observer that never votes.
    pub endpoints: Vec<Endpoint>,
    /// The name of the listener on which controllers are reached.
    pub listener: Text,
    /// `controller.quorum.voters`
    pub listed_voters: Vec<(BrokerId, Address)>,
    /// `controller.quorum.bootstrap.servers`
    pub bootstrap_servers: Vec<Address>,
    pub tuning: Tuning,
    /// The interval of retention checks for snapshots and the log.
    pub clean_interval: Duration,
    pub log: MetadataLogOptions,
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub snapshot_after_bytes: u64,
    /// `metadata.log.max.snapshot.interval.ms`
    pub snapshot_after: Duration,
    /// `metadata.max.idle.interval.ms`
    pub no_op_interval: Duration,
    /// TLS and the login for connections to controllers.
    pub connector: Connector,
    /// Gets the committed ACLs and users.
    pub accounts: Accounts,
}

impl NodeOptions {
    /// Creates options with Kafka's defaults.
    #[must_use]
    pub fn new(controller: ControllerOptions, directory_id: DirectoryId, incarnation_id: Uuid) -> Self {
        NodeOptions {
            controller,
            directory_id,
            incarnation_id,
            endpoints: Vec::new(),
            listener: "CONTROLLER".into(),
            listed_voters: Vec::new(),
            bootstrap_servers: Vec::new(),
            tuning: Tuning::default(),
            clean_interval: Duration::from_secs(2),
            log: MetadataLogOptions::default(),
            snapshot_after_bytes: 20 << 20,
            snapshot_after: Duration::from_secs(3600),
            no_op_interval: Duration::from_millis(500),
            connector: Connector::default(),
            accounts: Accounts::default(),
        }
    }

    pub(crate) fn raft(&self) -> raft::Options {
        let endpoint = |name: &Text, host: &Text, port| VoterEndpoint {
            name: name.clone(),
            host: host.clone(),
            port,
        };
        let listed = self.listed_voters.iter().map(|(id, address)| {
            let key = ReplicaKey {
                id: *id,
                directory: Uuid::ZERO,
            };
            Voter::new(key, vec![endpoint(&self.listener, &address.host, address.port)])
        });
        let key = ReplicaKey {
            id: self.controller.node_id,
            directory: self.directory_id,
        };
        let endpoints = self.endpoints.iter().map(|it| endpoint(&it.name, &it.host, it.port));
        raft::Options {
            node: Voter::new(key, endpoints.collect()),
            cluster_id: self.controller.cluster_id.as_str().into(),
            listener: self.listener.clone(),
            listed_voters: VoterSet::new(listed),
            bootstrap_servers: self.bootstrap_servers.clone(),
            tuning: self.tuning,
        }
    }

    /// Whether `image` has this process's controller registration.
    pub(crate) fn is_registered(&self, image: &Image) -> bool {
        let registration = image.cluster.controllers.get(&self.controller.node_id);
        registration.is_some_and(|it| it.incarnation_id == self.incarnation_id)
    }

    pub(crate) fn registration(&self) -> ControllerRegistrationRequest {
        let listener = |endpoint: &Endpoint| controller_registration_request::Listener {
            name: endpoint.name.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
            ..Default::default()
        };
        let features = metadata::image::FeaturesImage::SUPPORTED.iter();
        ControllerRegistrationRequest {
            controller_id: self.controller.node_id.get(),
            incarnation_id: self.incarnation_id,
            listeners: self.endpoints.iter().map(listener).collect(),
            features: features
                .map(|(name, least, greatest)| controller_registration_request::Feature {
                    name: (*name).into(),
                    min_supported_version: *least,
                    max_supported_version: *greatest,
                    ..Default::default()
                })
                .collect(),
            ..ControllerRegistrationRequest::default()
        }
    }
}
