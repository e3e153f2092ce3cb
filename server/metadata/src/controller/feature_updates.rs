//! UpdateFeatures: changes the finalized levels of features, all of them or none (KIP-584, KIP-778).
//!
//! Every registered broker and controller must support the new level, and every voter must be registered. Beyond Kafka's
//! checks, this controller refuses the changes that it cannot carry out safely. As in Kafka, `AllowDowngrade` of version 0
//! has no effect.

use std::collections::BTreeMap;

use model::{BrokerId, ErrorCode};
use protocol::Text;
use protocol::internal_records::metadata::{FeatureLevelRecord, MetadataRecord};
use protocol::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};
use protocol::messages::update_features_response::{UpdatableFeatureResult, UpdateFeaturesResponse};

use super::configs::MIN_IN_SYNC_REPLICAS;
use super::{Controller, Outcome, Refusal, check_batch};
use crate::MetadataVersion;
use crate::image::{ConfigResource, ConfigResourceType, FeaturesImage, SupportedRange};

const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;
/// The `metadata.version` whose partition records hold eligible leader replicas (4.0-IV1).
const FIRST_WITH_ELIGIBLE: i16 = 23;
/// The characters of a client's feature name that an error repeats.
const NAME_LENGTH_MAX: usize = 249;

impl Controller {
    /// `voters` are the current voters of the quorum.
    ///
    /// # Errors
    /// INVALID_UPDATE_VERSION if any of the updates is refused.
    pub fn update_features(
        &self,
        request: &UpdateFeaturesRequest,
        voters: &[BrokerId],
    ) -> Result<Outcome<UpdateFeaturesResponse>, Refusal> {
        // The last update of a feature wins.
        let updates: BTreeMap<&str, &FeatureUpdateKey> = request
            .feature_updates
            .iter()
            .map(|it| (it.feature.as_str(), it))
            .collect();
        let metadata_level = match updates.get(MetadataVersion::FEATURE) {
            Some(update) => update.max_version_level,
            None => self.finalized_level(MetadataVersion::FEATURE),
        };
        let mut records = Vec::new();
        for update in updates.values() {
            let checked = self.check_feature_update(update, metadata_level, voters);
            checked.map_err(|cause| {
                let message =
                    format!("The update failed for all features since the following feature had an error: {cause}");
                Refusal::new(ErrorCode::InvalidUpdateVersion, message)
            })?;
            // Other features depend on `metadata.version`, so it changes first.
            let is_first = update.feature == MetadataVersion::FEATURE;
            let at = if is_first { 0 } else { records.len() };
            records.splice(at..at, self.feature_records(update));
        }
        check_batch(&records)?;
        if request.validate_only {
            records.clear();
        }
        let results = updates.values().map(|update| UpdatableFeatureResult {
            feature: update.feature.clone(),
            error_message: Some("NONE".into()),
            ..UpdatableFeatureResult::default()
        });
        Ok(Outcome {
            records,
            response: UpdateFeaturesResponse {
                error_message: None,
                results: results.collect(),
                ..UpdateFeaturesResponse::default()
            },
        })
    }

    /// `metadata_level` is the level of `metadata.version` after the whole request.
    fn check_feature_update(
        &self,
        update: &FeatureUpdateKey,
        metadata_level: i16,
        voters: &[BrokerId],
    ) -> Result<(), String> {
        let (feature, level) = (update.feature.as_str(), update.max_version_level);
        let current = self.finalized_level(feature);
        let invalid =
            |cause: &str| format!("Invalid update version {level} for feature {feature:.NAME_LENGTH_MAX$}. {cause}");
        if ![UPGRADE, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE].contains(&update.upgrade_type) {
            return Err(invalid("The controller does not support the given upgrade type."));
        }
        if level < 0 {
            return Err(invalid("A feature version cannot be less than 0."));
        }
        // `kafka-features upgrade --release-version` names all features, also those that Millstream's brokers do not serve.
        if level != current {
            self.check_nodes_support(feature, level, voters)
                .map_err(|cause| invalid(&cause))?;
        }
        if level < current && update.upgrade_type == UPGRADE {
            return Err(invalid(
                "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe \
                 downgrade.",
            ));
        }
        if level > current && update.upgrade_type != UPGRADE {
            return Err(invalid("Can't downgrade to a newer version."));
        }
        match feature {
            _ if supported_here(feature).is_none() => {
                Err(invalid(&format!("Feature {feature:.NAME_LENGTH_MAX$} not found.")))
            }
            _ if level == current => Ok(()),
            MetadataVersion::FEATURE => self.check_metadata_version_update(update),
            FeaturesImage::KRAFT if level < current => Err(invalid("Can't downgrade the version of this feature.")),
            FeaturesImage::KRAFT => Err(invalid(
                "A Millstream controller cannot move controller.quorum.voters into the metadata log of a running cluster.",
            )),
            FeaturesImage::ELIGIBLE_LEADER_REPLICAS => self
                .check_eligible_update(level, metadata_level)
                .map_err(|cause| invalid(&cause)),
            // The other features change only what brokers do.
            _ => Ok(()),
        }
    }

    fn check_nodes_support(&self, feature: &str, level: i16, voters: &[BrokerId]) -> Result<(), String> {
        let (image, own_id) = (self.image(), self.options.node_id);
        let registered = |ranges: &[SupportedRange]| {
            let range = ranges.iter().find(|range| range.feature == feature);
            range.map(|range| (range.least, range.greatest))
        };
        check_supports("Local controller", own_id, supported_here(feature), level)?;
        for (id, broker) in &image.cluster.brokers {
            check_supports("Broker", *id, registered(&broker.features), level)?;
        }
        if !image
            .features
            .metadata_version_or_latest()
            .has_controller_registration()
        {
            return Ok(());
        }
        let controllers = &image.cluster.controllers;
        for (id, controller) in controllers.iter().filter(|(id, _)| **id != own_id) {
            check_supports("Controller", *id, registered(&controller.features), level)?;
        }
        match voters
            .iter()
            .find(|id| **id != own_id && !controllers.contains_key(*id))
        {
            Some(id) => Err(format!(
                "controller {id} has not registered, and may not support this feature"
            )),
            None => Ok(()),
        }
    }

    fn check_metadata_version_update(&self, update: &FeatureUpdateKey) -> Result<(), String> {
        let (current, level) = (
            self.image().features.metadata_version_or_latest(),
            update.max_version_level,
        );
        let target = MetadataVersion::from_level(level).ok_or_else(|| format!("Invalid metadata.version {level}."))?;
        if target > current && !current.has_directories() {
            // Brokers would have to register again, with their directories.
            return Err(format!(
                "Invalid metadata.version {level}. A Millstream controller cannot upgrade from a level below 17 (3.7-IV2)."
            ));
        }
        if !current.has_changed_metadata_since(target) {
            return Ok(());
        }
        let cause = match update.upgrade_type {
            UNSAFE_DOWNGRADE => "Unsafe metadata downgrade is not supported in this version.",
            _ => "Refusing to perform the requested downgrade because it might delete metadata information.",
        };
        Err(format!(
            "Unsupported metadata.version downgrade from {current} to {target}. {cause}"
        ))
    }

    fn check_eligible_update(&self, level: i16, metadata_level: i16) -> Result<(), String> {
        if level == 0 {
            let cause = "A Millstream controller needs this feature to find a replica with all committed records after a crash.";
            return Err(cause.to_owned());
        }
        if metadata_level < FIRST_WITH_ELIGIBLE {
            return Err(format!(
                "{} could not be set to {level} because it depends on metadata.version level {FIRST_WITH_ELIGIBLE}",
                FeaturesImage::ELIGIBLE_LEADER_REPLICAS
            ));
        }
        // Such a partition keeps its last leader in the in-sync replicas, where elections with this feature do not expect it.
        let mut topics = self.image().topics.iter();
        match topics.find(|topic| topic.partitions.values().any(|it| it.leader.is_none())) {
            Some(topic) => Err(format!(
                "Topic {} has a partition without a leader. Start its brokers first.",
                topic.name
            )),
            None => Ok(()),
        }
    }

    fn feature_records(&self, update: &FeatureUpdateKey) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        if update.max_version_level == self.finalized_level(&update.feature) {
            return records;
        }
        if update.feature == FeaturesImage::ELIGIBLE_LEADER_REPLICAS {
            records = self.one_minimum_for_all_brokers();
        }
        records.push(MetadataRecord::from(FeatureLevelRecord {
            name: update.feature.clone(),
            feature_level: update.max_version_level,
            ..FeatureLevelRecord::default()
        }));
        records
    }

    /// A replica is eligible only if its leader uses the same `min.insync.replicas` as the controller (KIP-966).
    fn one_minimum_for_all_brokers(&self) -> Vec<MetadataRecord> {
        let (configs, all_brokers) = (&self.image().configs, ConfigResource::all_brokers());
        let mut records = Vec::new();
        if configs.get(&all_brokers, MIN_IN_SYNC_REPLICAS).is_none() {
            let value = Text::from(self.options.min_in_sync_replicas.to_string());
            records.push(all_brokers.record(MIN_IN_SYNC_REPLICAS.into(), Some(value)));
        }
        for (resource, values) in configs.iter() {
            let is_one_broker = resource.kind == ConfigResourceType::Broker && *resource != all_brokers;
            if is_one_broker && values.contains_key(MIN_IN_SYNC_REPLICAS) {
                records.push(resource.record(MIN_IN_SYNC_REPLICAS.into(), None));
            }
        }
        records
    }
}

fn supported_here(feature: &str) -> Option<(i16, i16)> {
    let known = FeaturesImage::SUPPORTED.into_iter().find(|(name, ..)| *name == feature);
    known.map(|(_, least, greatest)| (least, greatest))
}

/// A node without a `range` for the feature supports only level 0.
fn check_supports(role: &str, id: BrokerId, range: Option<(i16, i16)>, level: i16) -> Result<(), String> {
    match range.unwrap_or((0, 0)) {
        (least, greatest) if (least..=greatest).contains(&level) => Ok(()),
        (_, 0) => Err(format!("{role} {id} does not support this feature.")),
        (least, greatest) if least == greatest => Err(format!("{role} {id} only supports versions {least}")),
        (least, greatest) => Err(format!("{role} {id} only supports versions {least}-{greatest}")),
    }
}
