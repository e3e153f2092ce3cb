//! The first records of a newly active controller. They bootstrap an empty cluster and abort any open metadata
//! transaction.

use config::{FOUNDING_BALANCE_MODE_KEY, RESTORED_AT_KEY, RESTORED_AT_PENDING};
use model::Timestamp;
use protocol::internal_records::metadata::{
    AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord, FeatureLevelRecord, MetadataRecord,
};

use super::scram_credentials::credential_record;
use super::{Controller, Outcome};
use crate::image::{ConfigResource, FeaturesImage};

/// The name of the bootstrap transaction, as in Kafka.
const BOOTSTRAP: &str = "Bootstrap records";
const MIN_IN_SYNC_REPLICAS: &str = "min.insync.replicas";

/// The feature records that formatting puts into the first checkpoint.
#[must_use]
pub fn bootstrap_records() -> Vec<MetadataRecord> {
    let record = |(name, feature_level): (&str, i16)| {
        MetadataRecord::from(FeatureLevelRecord {
            name: name.into(),
            feature_level,
            ..FeatureLevelRecord::default()
        })
    };
    FeaturesImage::INITIAL.into_iter().map(record).collect()
}

impl Controller {
    /// Returns the records to append on activation. `bootstrap` holds the data records of the checkpoint written by
    /// formatting.
    #[must_use]
    pub fn activate(&self, bootstrap: &[MetadataRecord]) -> Outcome<()> {
        let mut records = Vec::new();
        let mut is_empty = self.image().is_empty();
        if let Some(open) = self.replay.open_transaction() {
            is_empty |= open == BOOTSTRAP;
            records.push(
                AbortTransactionRecord {
                    reason: Some("Controller failover".into()),
                    ..AbortTransactionRecord::default()
                }
                .into(),
            );
        }
        if is_empty {
            records.extend(self.bootstrap_transaction(bootstrap));
        } else {
            // A broker starts retention only after it has registered, which comes later in the log.
            records.extend(self.repair_internal_topics());
        }
        Outcome { records, response: () }
    }

    /// Gives the topics of a restored cluster the time of its first start. Its voters are restored at different times, and must
    /// begin with the same metadata.
    #[must_use]
    pub fn date_restored_topics(&self, now: Timestamp) -> Vec<MetadataRecord> {
        let configs = self.image().configs.iter();
        let pending = configs.filter(|(_, values)| {
            values
                .get(RESTORED_AT_KEY)
                .is_some_and(|value| **value == *RESTORED_AT_PENDING)
        });
        let dated =
            pending.map(|(topic, _)| topic.record(RESTORED_AT_KEY.into(), Some(now.millis().to_string().into())));
        dated.collect()
    }

    fn bootstrap_transaction(&self, bootstrap: &[MetadataRecord]) -> Vec<MetadataRecord> {
        let begin = BeginTransactionRecord {
            name: Some(BOOTSTRAP.into()),
            ..BeginTransactionRecord::default()
        };
        let mut records = vec![MetadataRecord::from(begin)];
        records.extend(bootstrap.iter().cloned());
        let users = self.options.first_users.iter();
        records.extend(users.map(|(name, credential)| credential_record(name.as_str().into(), credential)));
        let has_elr = bootstrap.iter().any(|record| match record {
            MetadataRecord::FeatureLevel(level) => {
                &*level.name == FeaturesImage::ELIGIBLE_LEADER_REPLICAS && level.feature_level > 0
            }
            _ => false,
        });
        if has_elr {
            let value = self.options.min_in_sync_replicas.to_string();
            records.push(ConfigResource::all_brokers().record(MIN_IN_SYNC_REPLICAS.into(), Some(value.into())));
        }
        if self.options.founds_with_healing {
            records.push(ConfigResource::all_brokers().record(FOUNDING_BALANCE_MODE_KEY.into(), Some("heal".into())));
        }
        records.push(EndTransactionRecord::default().into());
        records
    }
}
