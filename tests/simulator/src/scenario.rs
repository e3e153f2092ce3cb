//! The shape of one run: its nodes and their configuration.

use std::time::Duration;

use metadata::ControllerOptions;
use metadata::image::Endpoint;
use model::{BrokerId, PartitionIndex, Uuid};
use quorum::NodeOptions;
use raft::{Address, ReplicaKey};
use replication::FetcherOptions;
use storage::compaction::CompactionOptions;
use storage::{Durability, LogOptions};

use crate::backups;
use crate::random::Random;

pub(crate) const CLUSTER_ID: &str = "BdapmVWEy080AAdoE0wltw";
pub(crate) const LISTENER: &str = "CONTROLLER";
pub(crate) const LOG_DIRECTORY: &str = "/data";
pub(crate) const TOPIC: &str = "events";
/// This partition holds a group coordinator's records. Producers write to the two before it.
pub(crate) const GROUPS_PARTITION: PartitionIndex = PartitionIndex::new(2);
/// Only runs with transactions have this partition, which holds their coordinator's records.
pub(crate) const TRANSACTIONS_PARTITION: PartitionIndex = PartitionIndex::new(3);
/// Some runs compact this partition.
pub(crate) const COMPACTED_PARTITION: PartitionIndex = PartitionIndex::new(1);
/// These two are shorter than the defaults, so that many faults outlast them.
pub(crate) const LAG_MAX: Duration = Duration::from_millis(1800);
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_millis(2500);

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
    pub(crate) in_sync_min: usize,
    pub(crate) durability: Durability,
    pub(crate) deletes_records: bool,
    pub(crate) compacts: bool,
    pub(crate) transacts: bool,
    /// Whether the partitions of the coordinators are compacted, in a run with transactions.
    compacts_coordinators: bool,
    /// Leaders do not say which tombstones they have removed, as if Apache Kafka's cleaner had done it.
    pub(crate) hides_removed_tombstones: bool,
    pub(crate) backups: Option<archive::Options>,
    snapshot_after_bytes: u64,
    fetch_bytes_max: usize,
}

impl Scenario {
    pub(crate) fn draw(seed: u64, random: &mut Random) -> Self {
        let (founders, controllers, nodes) = random.pick(&[(3, 3, 3), (3, 3, 4), (3, 4, 4), (1, 3, 3), (5, 5, 5)]);
        Scenario {
            founders,
            controllers,
            nodes,
            membership: random.pick(&[Membership::ByOperator, Membership::AutoJoin]),
            in_sync_min: random.pick(&[1, 2, 2, 2]),
            durability: if random.percent(85) {
                Durability::Fsync
            } else {
                Durability::Replicated
            },
            deletes_records: random.percent(40),
            compacts: random.percent(50),
            transacts: random.percent(50),
            compacts_coordinators: random.percent(30),
            hides_removed_tombstones: random.percent(30),
            snapshot_after_bytes: random.pick(&[1500, 6000, 1 << 20]),
            fetch_bytes_max: random.pick(&[300, 1 << 20]),
            backups: backups::options(seed, random),
        }
    }

    pub(crate) fn ids(&self) -> Vec<BrokerId> {
        (1..=self.nodes).map(BrokerId::new).collect()
    }

    pub(crate) fn partitions(&self) -> i32 {
        TRANSACTIONS_PARTITION.get() + i32::from(self.transacts)
    }

    pub(crate) fn log_options(&self, partition: PartitionIndex) -> LogOptions {
        let compact = match partition {
            COMPACTED_PARTITION => self.compacts,
            GROUPS_PARTITION | TRANSACTIONS_PARTITION => self.transacts && self.compacts_coordinators,
            _ => false,
        };
        LogOptions {
            durability: self.durability,
            compact,
            delete: !compact,
            compaction: CompactionOptions {
                delete_retention_ms: 200,
                ..CompactionOptions::default()
            },
            segment_size_bytes: if compact && partition == COMPACTED_PARTITION {
                400
            } else {
                2048
            },
            index_interval_bytes: 256,
            is_replicated: true,
            keeps_arrival_times: true,
            ..LogOptions::default()
        }
    }

    pub(crate) fn fetcher_options(&self) -> FetcherOptions {
        FetcherOptions {
            partition_bytes_max: self.fetch_bytes_max as u32 / 2,
            response_bytes_max: self.fetch_bytes_max as u32,
            bytes_min: 1,
            wait_max: Duration::from_millis(500),
            backoff_max: Duration::from_secs(1),
        }
    }

    pub(crate) fn options(&self, key: ReplicaKey, incarnation_id: Uuid) -> NodeOptions {
        let controller = ControllerOptions {
            cluster_id: CLUSTER_ID.to_owned(),
            node_id: key.id,
            session_timeout: SESSION_TIMEOUT,
            min_in_sync_replicas: self.in_sync_min as i32,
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
