//! The active controller. It validates operations against the image and generates metadata records.
//!
//! Each operation has its own file and returns an [`Outcome`]. The caller appends its records as one batch, passes them
//! to [`Controller::replay`] and sends the response after the commit. Only broker sessions, the reported logs and
//! the state of maintenance are kept outside the image. The next controller starts them again.
//!
//! Every decision about a partition passes through `partition_change`.

use std::collections::BTreeSet;
use std::time::Duration;

use config::Configs;
use model::{BrokerId, ControllerEpoch, ErrorCode, Monotonic, Offset, Timestamp, Uuid};
use protocol::internal_records::metadata::MetadataRecord;
use security::scram::Credential;

use crate::delta::{Delta, Replay};
use crate::image::{BrokerRegistration, Image, ReplayError};
use crate::{MetadataVersion, RecordError, SealedRecord, seal};

mod acls;
mod activation;
mod broker_fencing;
mod broker_heartbeat;
mod broker_registration;
mod broker_sessions;
mod client_quotas;
mod config_layers;
mod configs;
mod controller_registration;
mod directory_assignment;
mod feature_updates;
mod features;
mod in_sync_changes;
mod internal_topics;
mod leader_election;
mod log_comparison;
mod maintenance;
mod partition_change;
mod partition_creation;
mod partition_reassignment;
mod producer_ids;
mod scram_credentials;
mod topic_creation;
mod topic_deletion;

pub use activation::bootstrap_records;
pub use broker_sessions::BrokerHeartbeats;
pub use features::mark_millstream_broker;
pub use internal_topics::{complete_internal_topic, is_internal_topic};
use log_comparison::ReportedLogs;
use maintenance::Maintenance;
pub use producer_ids::PRODUCER_ID_BLOCK;

/// The maximum number of records in one user operation and in one batch.
pub const RECORDS_PER_OPERATION_MAX: usize = 10_000;
/// How many partitions one request may create.
pub const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// A source of random numbers.
pub trait Entropy {
    fn next_u64(&mut self) -> u64;

    /// A number below `bound`, which is not 0.
    fn below(&mut self, bound: usize) -> usize {
        let bound = u64::try_from(bound).unwrap_or(u64::MAX);
        usize::try_from(self.next_u64() % bound).unwrap_or(0)
    }

    /// Generates a random UUID.
    fn uuid(&mut self) -> Uuid {
        loop {
            let (high, low) = (self.next_u64(), self.next_u64());
            // Set the RFC 4122 version and variant bits. They also keep the id out of the reserved range.
            let high = (high & 0xffff_ffff_ffff_0fff) | 0x4000;
            let low = (low & 0x3fff_ffff_ffff_ffff) | 0x8000_0000_0000_0000;
            let mut bytes = [0; 16];
            bytes[..8].copy_from_slice(&high.to_be_bytes());
            bytes[8..].copy_from_slice(&low.to_be_bytes());
            if let Some(id) = Uuid::from_entropy([bytes]) {
                return id;
            }
        }
    }
}

/// The clock and random source of an operation.
pub struct OpContext<'a> {
    pub now: Monotonic,
    pub entropy: &'a mut dyn Entropy,
}

/// The records to append as one batch, and the response to send after they commit. Without records, the response is
/// valid immediately.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome<R> {
    pub records: Vec<MetadataRecord>,
    pub response: R,
}

impl<R> Outcome<R> {
    fn of(response: R) -> Self {
        Outcome {
            records: Vec::new(),
            response,
        }
    }
}

/// The error for a rejected operation or item. Codes and messages follow Kafka 4.4.0.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code:?}: {}", message.as_deref().unwrap_or("no details"))]
pub struct Refusal {
    pub code: ErrorCode,
    pub message: Option<String>,
}

impl Refusal {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Refusal {
            code,
            message: Some(message.into()),
        }
    }

    #[must_use]
    pub fn bare(code: ErrorCode) -> Self {
        Refusal { code, message: None }
    }
}

/// The controller's settings from the node configuration.
#[derive(Clone, Debug)]
pub struct ControllerOptions {
    pub cluster_id: String,
    pub node_id: BrokerId,
    /// `broker.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `num.partitions`.
    pub default_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i16,
    /// `delete.topic.enable`.
    pub topic_deletion_enabled: bool,
    /// The static `min.insync.replicas`. It is the initial cluster-wide value when eligible leader replicas are
    /// enabled.
    pub min_in_sync_replicas: i32,
    /// The node's static configuration, used where no dynamic value is set.
    pub static_configs: Configs,
    /// The finalized level of `kraft.version`, which the quorum knows.
    pub kraft_version: i16,
    /// The broker in the controller's own process. Until it sends a heartbeat, its registration may be that of an
    /// earlier process, so a new incarnation need not wait for the session to expire.
    pub local_broker: Option<BrokerId>,
    /// Whether `authorizer.class.name` is set. ACLs cannot be changed otherwise.
    pub has_authorizer: bool,
    /// `millstream.bootstrap.scram`: the users that a new cluster begins with.
    pub first_users: Vec<(String, Credential)>,
    /// Whether a cluster that this controller founds replaces dead brokers by default.
    pub founds_with_healing: bool,
    /// Whether the node's file system ignores case. Topics `orders` and `Orders` would then share their directories.
    pub file_names_ignore_case: bool,
}

impl Default for ControllerOptions {
    fn default() -> Self {
        ControllerOptions {
            cluster_id: String::new(),
            node_id: BrokerId::new(1),
            session_timeout: Duration::from_secs(9),
            default_partitions: 1,
            default_replication_factor: 1,
            topic_deletion_enabled: true,
            min_in_sync_replicas: 1,
            static_configs: Configs::new(),
            kraft_version: 1,
            local_broker: None,
            has_authorizer: false,
            first_users: Vec::new(),
            founds_with_healing: false,
            file_names_ignore_case: false,
        }
    }
}

/// The controller and the state it decides on.
pub struct Controller {
    options: ControllerOptions,
    replay: Replay,
    heartbeats: BrokerHeartbeats,
    reported_logs: ReportedLogs,
    maintenance: Maintenance,
}

impl Controller {
    /// Creates a controller from a fully replayed log. Broker sessions restart at `now`.
    #[must_use]
    pub fn new(options: ControllerOptions, replay: Replay, now: Monotonic) -> Self {
        Controller {
            heartbeats: BrokerHeartbeats::inherit(replay.image(), options.session_timeout, now),
            reported_logs: ReportedLogs::default(),
            maintenance: Maintenance::new(&options.static_configs, now),
            options,
            replay,
        }
    }

    /// The state that decisions are made on: everything appended, committed or not.
    #[must_use]
    pub fn image(&self) -> &Image {
        self.replay.image()
    }

    /// Encodes and verifies records at the current `metadata.version`.
    ///
    /// # Errors
    /// If a record does not decode to its original value. None of the records may then be appended.
    pub fn seal(&self, records: Vec<MetadataRecord>) -> Result<Vec<SealedRecord>, RecordError> {
        let version = self.metadata_version_of(&records);
        records.into_iter().map(|record| seal(record, version)).collect()
    }

    /// The current metadata version, or the one that the bootstrap batch sets.
    fn metadata_version_of(&self, records: &[MetadataRecord]) -> MetadataVersion {
        let in_batch = records.iter().find_map(|record| match record {
            MetadataRecord::FeatureLevel(level) if &*level.name == MetadataVersion::FEATURE => {
                MetadataVersion::from_level(level.feature_level)
            }
            _ => None,
        });
        let in_force = self.image().features.metadata_version();
        in_force.or(in_batch).unwrap_or(MetadataVersion::LATEST)
    }

    /// Applies a batch that ends at `end_offset`. The append may still be pending.
    ///
    /// # Errors
    /// If a record is inconsistent with the image. The state is then invalid until [`Controller::restore`] is called.
    pub fn replay(
        &mut self,
        records: &[SealedRecord],
        end_offset: Offset,
        epoch: ControllerEpoch,
        timestamp: Timestamp,
        now: Monotonic,
    ) -> Result<(), ReplayError> {
        for sealed in records {
            self.heartbeats.note(&sealed.record, self.replay.image(), now);
            self.reported_logs.note(&sealed.record);
            self.maintenance.note(&sealed.record, self.replay.image());
            self.replay.record(&sealed.record)?;
        }
        self.replay.batch_ended(end_offset, epoch, timestamp);
        Ok(())
    }

    /// Returns a cheap copy of the state, for rollback after a failed append.
    #[must_use]
    pub fn checkpoint(&self) -> Replay {
        self.replay.clone()
    }

    /// Rolls back to a checkpoint.
    pub fn restore(&mut self, checkpoint: Replay) {
        self.replay = checkpoint;
        self.maintenance.invalidate();
    }

    /// Advances past a quorum control batch.
    pub fn control_batch(&mut self, end_offset: Offset, epoch: ControllerEpoch, timestamp: Timestamp) {
        self.replay.batch_ended(end_offset, epoch, timestamp);
    }

    /// Returns the changes since the last call, for the brokers.
    pub fn take_delta(&mut self) -> Option<(Delta, Image)> {
        self.replay.take()
    }

    /// Returns the broker's registration if `epoch` matches.
    fn registered(&self, id: i32, epoch: i64) -> Result<&BrokerRegistration, Refusal> {
        let broker = BrokerId::from_wire(id).and_then(|id| self.image().cluster.broker(id));
        let Some(broker) = broker else {
            let message = format!("No broker registration found for broker id {id}");
            return Err(Refusal::new(ErrorCode::StaleBrokerEpoch, message));
        };
        if broker.epoch.get() != epoch {
            let message = format!("Expected broker epoch {}, but got broker epoch {epoch}", broker.epoch);
            return Err(Refusal::new(ErrorCode::StaleBrokerEpoch, message));
        }
        Ok(broker)
    }
}

/// The keys that occur more than once. A request can have a million entries, too many to compare in pairs.
fn duplicates<K: Ord>(keys: impl Iterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.filter_map(|key| seen.replace(key)).collect()
}

/// Rejects records that do not fit in one batch.
fn check_batch(records: &[MetadataRecord]) -> Result<(), Refusal> {
    if records.len() > RECORDS_PER_OPERATION_MAX {
        let message = "Unable to perform excessively large batch operation.";
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests;
