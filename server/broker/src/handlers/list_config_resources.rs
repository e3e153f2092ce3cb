//! ListConfigResources, versions 0–1: names all topics, brokers and their loggers, and the groups and client metrics that have values (KIP-1142).
//!
//! Version 0 lists only client metrics.

use std::ops::RangeInclusive;

use metadata::image::ConfigResourceType as Kind;
use model::ErrorCode;
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::list_config_resources_request::ListConfigResourcesRequest;
use protocol::messages::list_config_resources_response::{ConfigResource, ListConfigResourcesResponse};

use super::loggers::RESOURCE_TYPE as BROKER_LOGGER;
use crate::node::Broker;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=1;

pub(crate) fn handle(broker: &Broker, context: &RequestContext, request: &ListConfigResourcesRequest) -> Answer {
    let (types, mut response) = (&request.resource_types, ListConfigResourcesResponse::default());
    if types
        .iter()
        .any(|it| Kind::from_wire(*it).is_none() && *it != BROKER_LOGGER)
    {
        response.error_code = ErrorCode::UnsupportedVersion.code();
        return Answer::now(response);
    }
    let is_wanted = |wire: &i8| match context.api_version {
        0 => *wire == Kind::ClientMetrics.wire(),
        _ => types.is_empty() || types.contains(wire),
    };
    let image = &broker.view().image;
    let [groups, metrics, brokers, topics] =
        [Kind::Group, Kind::ClientMetrics, Kind::Broker, Kind::Topic].map(Kind::wire);
    for resource_type in [groups, metrics, BROKER_LOGGER, brokers, topics]
        .into_iter()
        .filter(is_wanted)
    {
        let names: Vec<Text> = match Kind::from_wire(resource_type) {
            Some(Kind::Topic) => image.topics.iter().map(|it| it.name.as_str().into()).collect(),
            Some(Kind::Broker) | None => image.cluster.brokers.keys().map(|id| id.to_string().into()).collect(),
            Some(kind) => {
                let configured = image.configs.iter().filter(|(it, _)| it.kind == kind);
                configured.map(|(it, _)| it.name.clone()).collect()
            }
        };
        response
            .config_resources
            .extend(names.into_iter().map(|resource_name| ConfigResource {
                resource_name,
                resource_type,
                ..Default::default()
            }));
    }
    Answer::now(response)
}
