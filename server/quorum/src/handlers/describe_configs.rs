//! DescribeConfigs 1–4 on a controller: returns this node's configuration or the cluster-wide defaults (KIP-919).

use std::ops::RangeInclusive;

use config::Described;
use metadata::image::ConfigResourceType;
use metadata::{ControllerOptions, Image, describe_resource};
use model::ErrorCode;
use protocol::Text;
use protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::describe_configs_response::{DescribeConfigsResponse, DescribeConfigsResult};

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=4;
/// The maximum number of resources described. There are only two, and each has hundreds of keys.
const RESOURCES_MAX: usize = 16;

pub(crate) fn answer(
    request: &DescribeConfigsRequest,
    image: &Image,
    options: &ControllerOptions,
) -> DescribeConfigsResponse {
    let id = options.node_id.to_string();
    let configs = image.configs.broker_layers(id.as_str().into(), &options.static_configs);
    let refusal = Text::from(format!(
        "a controller describes only itself: use broker {id}, or an empty name for the defaults"
    ));
    let results = request.resources.iter().enumerate().map(|(index, resource)| {
        let described = described(resource, &id).filter(|_| index < RESOURCES_MAX);
        let entries = described.map(|it| describe_resource(it, &configs, request, resource));
        let code = if entries.is_some() {
            ErrorCode::None
        } else {
            ErrorCode::InvalidRequest
        };
        DescribeConfigsResult {
            error_code: code.code(),
            error_message: entries.is_none().then(|| refusal.clone()),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs: entries.unwrap_or_default(),
            ..Default::default()
        }
    });
    DescribeConfigsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

fn described(resource: &DescribeConfigsResource, id: &str) -> Option<Described<'static>> {
    match (
        ConfigResourceType::from_wire(resource.resource_type)?,
        &*resource.resource_name,
    ) {
        (ConfigResourceType::Broker, "") => Some(Described::BrokerDefaults),
        (ConfigResourceType::Broker, name) if name == id => Some(Described::Broker),
        _ => None,
    }
}
