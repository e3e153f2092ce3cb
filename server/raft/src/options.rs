//! The configuration of one node of the quorum.

use std::time::Duration;

use protocol::Text;

use crate::{Address, Voter, VoterSet};

/// The identity of a node and the controllers that its configuration names.
#[derive(Clone, Debug)]
pub struct Options {
    /// This node as a voter set would record it. A node without the controller role has no endpoints.
    pub node: Voter,
    pub cluster_id: Text,
    /// The name of the listener on which controllers are reached.
    pub listener: Text,
    /// `controller.quorum.voters`, without directory ids.
    pub listed_voters: VoterSet,
    /// `controller.quorum.bootstrap.servers`
    pub bootstrap_servers: Vec<Address>,
    pub tuning: Tuning,
}

/// The other `controller.quorum.*` keys. The defaults are Kafka's.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    pub election_timeout: Duration,
    pub election_backoff_max: Duration,
    pub fetch_timeout: Duration,
    /// The caller fails a request that has no response after this time.
    pub request_timeout: Duration,
    pub retry_backoff: Duration,
    pub fetch_bytes_max: usize,
    pub fetch_snapshot_bytes_max: usize,
    pub auto_join: bool,
}

impl Default for Tuning {
    fn default() -> Self {
        Tuning {
            election_timeout: Duration::from_secs(1),
            election_backoff_max: Duration::from_secs(1),
            fetch_timeout: Duration::from_secs(2),
            request_timeout: Duration::from_secs(2),
            retry_backoff: Duration::from_millis(20),
            fetch_bytes_max: 1 << 20,
            fetch_snapshot_bytes_max: 1 << 20,
            auto_join: false,
        }
    }
}
