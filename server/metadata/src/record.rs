//! Encodes metadata records in the version that `metadata.version` requires, and verifies them.
//!
//! One bad record stops every node that reads it, at every start. A record is therefore appended only if it decodes to
//! the original value.

use std::fmt;

use bytes::Bytes;
use protocol::internal_records::metadata::{BrokerRegistrationChangeRecord, MetadataRecord};
use protocol::{DecodeError, EncodeError};

/// A `metadata.version` level. It determines the record types and versions that all nodes understand.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct MetadataVersion(i16);

impl MetadataVersion {
    /// The feature's name.
    pub const FEATURE: &str = "metadata.version";
    /// 3.3-IV3, the lowest level that Kafka 4.4.0 supports.
    pub const LEAST: MetadataVersion = MetadataVersion(7);
    /// 4.4-IV2, the level at which Kafka 4.4.0 formats storage.
    pub const LATEST: MetadataVersion = MetadataVersion(33);

    /// `None` for a level that this node does not know.
    #[must_use]
    pub const fn from_level(level: i16) -> Option<Self> {
        if level >= Self::LEAST.0 && level <= Self::LATEST.0 {
            Some(MetadataVersion(level))
        } else {
            None
        }
    }

    #[must_use]
    pub const fn level(self) -> i16 {
        self.0
    }

    /// Whether the leader epoch rises when the in-sync replicas shrink, as it did before 3.6-IV0.
    #[must_use]
    pub const fn raises_leader_epoch_on_shrink(self) -> bool {
        self.0 < 12
    }

    /// Whether controllers register (3.7-IV0).
    #[must_use]
    pub const fn has_controller_registration(self) -> bool {
        self.0 >= 15
    }

    /// Whether controllers can be unregistered (4.4-IV2).
    #[must_use]
    pub const fn has_controller_unregistration(self) -> bool {
        self.0 >= 33
    }

    /// Whether partitions record the directory of each replica (3.7-IV2).
    #[must_use]
    pub const fn has_directories(self) -> bool {
        self.0 >= 17
    }

    /// Whether registrations include cordoned directories (4.3-IV0).
    #[must_use]
    pub const fn has_cordoned_directories(self) -> bool {
        self.0 >= 30
    }

    /// Whether the metadata at this level may hold something that the `lower` level cannot.
    #[must_use]
    pub fn has_changed_metadata_since(self, lower: MetadataVersion) -> bool {
        // The levels that Kafka 4.4.0 marks as changing the metadata.
        let changes = [8, 11, 13, 14, 15, 17, 23, 30, 32, 33];
        changes.into_iter().any(|level| lower.0 < level && level <= self.0)
    }
}

impl fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A record that must not be appended.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum RecordError {
    #[error("{name} requires metadata.version {needs}, but the current level is {at}")]
    NotYet {
        name: &'static str,
        at: MetadataVersion,
        needs: i16,
    },
    #[error("cannot encode {name}")]
    Encode {
        name: &'static str,
        #[source]
        source: EncodeError,
    },
    #[error("cannot decode {name} after encoding it")]
    Decode {
        name: &'static str,
        #[source]
        source: DecodeError,
    },
    #[error("{0} differs after encoding and decoding")]
    Differs(&'static str),
}

/// A record with its verified encoding, including the frame.
#[derive(Clone, Debug, PartialEq)]
pub struct SealedRecord {
    pub record: MetadataRecord,
    pub bytes: Bytes,
}

/// Encodes `record` for `version` and verifies it by decoding.
///
/// # Errors
/// If the level does not support the record, or the decoded record differs.
pub fn seal(record: MetadataRecord, version: MetadataVersion) -> Result<SealedRecord, RecordError> {
    let name = record.name();
    let needs = first_level(&record);
    if version.level() < needs {
        return Err(RecordError::NotYet {
            name,
            at: version,
            needs,
        });
    }
    let record_version = record_version(&record, version);
    let bytes = record
        .to_bytes(record_version)
        .map_err(|source| RecordError::Encode { name, source })?;
    let (read, read_version) =
        MetadataRecord::from_bytes(bytes.clone()).map_err(|source| RecordError::Decode { name, source })?;
    if read != record || read_version != record_version {
        return Err(RecordError::Differs(name));
    }
    Ok(SealedRecord { record, bytes })
}

/// The level that introduced the record type.
fn first_level(record: &MetadataRecord) -> i16 {
    match record {
        MetadataRecord::UserScramCredential(_) | MetadataRecord::RemoveUserScramCredential(_) => 11,
        MetadataRecord::BeginTransaction(_)
        | MetadataRecord::EndTransaction(_)
        | MetadataRecord::AbortTransaction(_) => 13,
        MetadataRecord::DelegationToken(_) | MetadataRecord::RemoveDelegationToken(_) => 14,
        MetadataRecord::RegisterController(_) => 15,
        MetadataRecord::ClearElr(_) => 23,
        MetadataRecord::BrokerRegistrationChange(change) if change.cordoned_log_dirs.is_some() => 30,
        MetadataRecord::UnregisterController(_) => 33,
        _ => MetadataVersion::LEAST.level(),
    }
}

fn record_version(record: &MetadataRecord, version: MetadataVersion) -> i16 {
    match record {
        MetadataRecord::RegisterBroker(_) => match version.level() {
            30.. => 4,
            17.. => 3,
            8.. => 2,
            _ => 1,
        },
        MetadataRecord::Partition(_) | MetadataRecord::PartitionChange(_) => match version.level() {
            23.. => 2,
            17.. => 1,
            _ => 0,
        },
        MetadataRecord::BrokerRegistrationChange(change) => lowest_version(change),
        _ => 0,
    }
}

/// Registration changes use the lowest version that has all their fields.
fn lowest_version(change: &BrokerRegistrationChangeRecord) -> i16 {
    if change.cordoned_log_dirs.is_some() {
        3
    } else if !change.log_dirs.is_empty() {
        2
    } else {
        i16::from(change.in_controlled_shutdown != 0)
    }
}

#[cfg(test)]
mod tests {
    use model::Uuid;
    use protocol::internal_records::metadata::{
        ConfigRecord, NoOpRecord, PartitionChangeRecord, RegisterControllerRecord,
    };

    use super::*;

    #[test]
    fn a_no_op_is_the_four_bytes_that_kafka_writes() {
        let sealed = seal(NoOpRecord::default().into(), MetadataVersion::LATEST).unwrap();
        assert_eq!(&sealed.bytes[..], [1, 20, 0, 0]);
    }

    #[test]
    fn the_cluster_level_config_is_written_as_kafka_writes_it() {
        let record = ConfigRecord {
            resource_type: 4,
            name: "min.insync.replicas".into(),
            value: Some("1".into()),
            ..ConfigRecord::default()
        };
        let sealed = seal(record.into(), MetadataVersion::LATEST).unwrap();
        assert_eq!(
            &sealed.bytes[..],
            b"\x01\x04\x00\x04\x01\x14min.insync.replicas\x021\x00"
        );
    }

    #[test]
    fn registration_changes_take_the_lowest_version_that_holds_them() {
        let version =
            |change: BrokerRegistrationChangeRecord| seal(change.into(), MetadataVersion::LATEST).unwrap().bytes[2];
        let change = BrokerRegistrationChangeRecord {
            fenced: -1,
            ..Default::default()
        };
        assert_eq!(version(change.clone()), 0);
        assert_eq!(
            version(BrokerRegistrationChangeRecord {
                in_controlled_shutdown: 1,
                ..change.clone()
            }),
            1
        );
        assert_eq!(
            version(BrokerRegistrationChangeRecord {
                log_dirs: vec![Uuid::ONE],
                ..change.clone()
            }),
            2
        );
        assert_eq!(
            version(BrokerRegistrationChangeRecord {
                cordoned_log_dirs: Some(Vec::new()),
                ..change
            }),
            3
        );
    }

    #[test]
    fn a_record_that_the_level_does_not_have_is_refused() {
        let old = MetadataVersion::from_level(14).unwrap();
        let error = seal(RegisterControllerRecord::default().into(), old).unwrap_err();
        assert!(matches!(error, RecordError::NotYet { needs: 15, .. }), "{error}");
        let change = PartitionChangeRecord {
            eligible_leader_replicas: Some(vec![1]),
            ..Default::default()
        };
        assert!(seal(change.clone().into(), old).is_err());
        assert!(seal(change.into(), MetadataVersion::LATEST).is_ok());
    }
}
