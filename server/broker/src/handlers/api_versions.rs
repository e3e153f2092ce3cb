//! ApiVersions, versions 0–5: returns this listener's APIs and the cluster's features (KIP-35, KIP-584).
//!
//! The response header is always version 0, so any client can read it. The connection layer responds to versions that
//! are too new. From version 5, a request names the expected cluster and node. A mismatch returns REBOOTSTRAP_REQUIRED
//! (KIP-1242).
//!
//! The metadata finalizes Kafka's features, also those whose requests this broker does not serve. They are left out.

use std::ops::RangeInclusive;
use std::sync::Arc;

use metadata::image::FeaturesImage;
use model::ErrorCode;
use network::{Answer, ApiVersionRange, RequestContext};
use protocol::Text;
use protocol::messages::api_versions_request::ApiVersionsRequest;
use protocol::messages::api_versions_response::{
    ApiVersion, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};

use crate::node::Broker;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=5;
const FIRST_WITH_FEATURES_FROM_ZERO: i16 = 4;

pub(crate) fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: &ApiVersionsRequest,
    ranges: &[ApiVersionRange],
) -> Answer {
    if !request.is_valid(context.api_version) {
        return refuse(ErrorCode::InvalidRequest);
    }
    if let Some(cluster_id) = request.cluster_id.as_deref()
        && (cluster_id != broker.cluster_id() || request.node_id != broker.id().get())
    {
        return refuse(ErrorCode::RebootstrapRequired);
    }
    let view = broker.view();
    let served = FeaturesImage::SERVED.iter().filter(|(_, _, max)| *max > 0);
    let level_of = |name: &str| match name {
        FeaturesImage::KRAFT => broker.controller().kraft_version(),
        _ => view.image.features.level(name),
    };
    Answer::now(ApiVersionsResponse {
        api_keys: ranges
            .iter()
            .map(|range| ApiVersion {
                api_key: range.api_key.code(),
                min_version: *range.advertised.start(),
                max_version: *range.advertised.end(),
                ..ApiVersion::default()
            })
            .collect(),
        supported_features: served
            .clone()
            // Up to version 3, a range that starts at 0 is indistinguishable from "not supported" (KAFKA-17011).
            .filter(|(_, min, _)| context.api_version >= FIRST_WITH_FEATURES_FROM_ZERO || *min > 0)
            .map(|(name, min_version, max_version)| SupportedFeatureKey {
                name: Text::from(*name),
                min_version: *min_version,
                max_version: *max_version,
                ..SupportedFeatureKey::default()
            })
            .collect(),
        finalized_features_epoch: view.image.end_offset.get() - 1,
        finalized_features: served
            .map(|(name, _, max)| (name, level_of(name).min(*max)))
            .filter(|(_, level)| *level > 0)
            .map(|(name, level)| FinalizedFeatureKey {
                name: Text::from(*name),
                max_version_level: level,
                min_version_level: level,
                ..FinalizedFeatureKey::default()
            })
            .collect(),
        ..ApiVersionsResponse::default()
    })
}

fn refuse(code: ErrorCode) -> Answer {
    Answer::now(ApiVersionsResponse {
        error_code: code.code(),
        ..ApiVersionsResponse::default()
    })
}
