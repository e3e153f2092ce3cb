//! ListConfigResources, versions 0–1: names all topics and brokers, and the groups and client metrics that have values (KIP-1142).
//!
//! Version 0 lists only client metrics. No broker loggers are listed, because DescribeConfigs does not serve them.

use std::ops::RangeInclusive;

use metadata::image::ConfigResourceType as Kind;
use model::ErrorCode;
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::list_config_resources_request::ListConfigResourcesRequest;
use protocol::messages::list_config_resources_response::{ConfigResource, ListConfigResourcesResponse};

use crate::node::Broker;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=1;
const BROKER_LOGGER: i8 = 8;

pub(crate) fn handle(broker: &Broker, context: &RequestContext, request: &ListConfigResourcesRequest) -> Answer {
    let (types, mut response) = (&request.resource_types, ListConfigResourcesResponse::default());
    if types
        .iter()
        .any(|it| Kind::from_wire(*it).is_none() && *it != BROKER_LOGGER)
    {
        response.error_code = ErrorCode::UnsupportedVersion.code();
        return Answer::now(response);
    }
    let is_wanted = |kind: &Kind| match context.api_version {
        0 => *kind == Kind::ClientMetrics,
        _ => types.is_empty() || types.contains(&kind.wire()),
    };
    let image = &broker.view().image;
    for kind in [Kind::Group, Kind::ClientMetrics, Kind::Broker, Kind::Topic]
        .into_iter()
        .filter(is_wanted)
    {
        let names: Vec<Text> = match kind {
            Kind::Topic => image.topics.iter().map(|it| it.name.as_str().into()).collect(),
            Kind::Broker => image.cluster.brokers.keys().map(|id| id.to_string().into()).collect(),
            Kind::Group | Kind::ClientMetrics => {
                let configured = image.configs.iter().filter(|(it, _)| it.kind == kind);
                configured.map(|(it, _)| it.name.clone()).collect()
            }
        };
        response
            .config_resources
            .extend(names.into_iter().map(|resource_name| ConfigResource {
                resource_name,
                resource_type: kind.wire(),
                ..Default::default()
            }));
    }
    Answer::now(response)
}
