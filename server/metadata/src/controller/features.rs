//! Checks that a registering node supports the cluster's finalized features, and transactions once they are in use.

use bytes::Bytes;
use model::ErrorCode;
use protocol::internal_records::metadata::RegisterBrokerRecord;
use protocol::messages::broker_registration_request::BrokerRegistrationRequest;

use super::internal_topics::TRANSACTION_TOPIC;
use super::{Controller, Refusal};
use crate::MetadataVersion;
use crate::image::{FeaturesImage, takes_markers};

/// The tagged field that marks a Millstream broker's registration. Kafka numbers its own tags from 0 and ignores others.
const MILLSTREAM_TAG: u32 = 0x4d53;

/// Marks a registration as that of a Millstream broker. A Millstream cluster finalizes the same levels as Kafka, some of
/// which its brokers can read but do not serve. Its controller accepts a marked broker regardless.
pub fn mark_millstream_broker(request: &mut BrokerRegistrationRequest) {
    if !is_millstream_broker(request) {
        request.unknown_tagged_fields.push(MILLSTREAM_TAG, Bytes::new());
    }
}

fn is_millstream_broker(request: &BrokerRegistrationRequest) -> bool {
    request.unknown_tagged_fields.get(MILLSTREAM_TAG).is_some()
}

impl Controller {
    /// The finalized level of any feature, `kraft.version` included.
    pub(super) fn finalized_level(&self, feature: &str) -> i16 {
        if feature == FeaturesImage::KRAFT {
            self.options.kraft_version
        } else {
            self.image().features.level(feature)
        }
    }

    /// Features at a level above 0, `kraft.version` included.
    fn finalized_features(&self) -> impl Iterator<Item = (&str, i16)> {
        let kraft = (FeaturesImage::KRAFT, self.options.kraft_version);
        let others = self.image().features.iter().map(|(name, level)| (&**name, level));
        others.chain((kraft.1 > 0).then_some(kraft))
    }

    /// # Errors
    /// If the node does not support a finalized level. An unlisted feature supports only level 0. A Millstream
    /// broker is checked only for `metadata.version`.
    pub(super) fn check_supports_features(&self, request: &BrokerRegistrationRequest) -> Result<(), Refusal> {
        let is_listed = |feature: &str| request.features.iter().any(|it| &*it.name == feature);
        if !is_listed(MetadataVersion::FEATURE) {
            let message = "Request features do not contain 'metadata.version'";
            return Err(Refusal::new(ErrorCode::InvalidRegistration, message));
        }
        let is_millstream = is_millstream_broker(request);
        let is_checked = |feature: &str| !is_millstream || feature == MetadataVersion::FEATURE;
        for range in request.features.iter().filter(|range| is_checked(&range.name)) {
            self.check_range(&range.name, range.min_supported_version, range.max_supported_version)?;
        }
        for (feature, _) in self.finalized_features() {
            if is_checked(feature) && !is_listed(feature) {
                self.check_range(feature, 0, 0)?;
            }
        }
        Ok(())
    }

    /// Transactions are in use if they are enabled and their topic exists. They are not enabled while any broker has an
    /// old registration, so such a broker can restart at any point of a rolling upgrade.
    ///
    /// # Errors
    /// If the broker cannot take markers, and transactions are in use.
    pub(super) fn check_takes_markers(&self, record: &RegisterBrokerRecord) -> Result<(), Refusal> {
        let image = self.image();
        let is_in_use = image.check_transactions().is_ok() && image.topics.by_name(TRANSACTION_TOPIC).is_some();
        if takes_markers(record) || !is_in_use {
            return Ok(());
        }
        let message = "The cluster uses transactions, and the broker runs a Millstream version without them. It would show \
                       aborted records and leave transactions open. Upgrade the broker.";
        Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
    }

    fn check_range(&self, feature: &str, least: i16, greatest: i16) -> Result<(), Refusal> {
        let level = self.finalized_level(feature);
        if (least..=greatest).contains(&level) {
            return Ok(());
        }
        let message = format!(
            "Unable to register because the broker does not support finalized version {level} of {feature}. The broker \
             wants a version between {least} and {greatest}, inclusive."
        );
        Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
    }
}
