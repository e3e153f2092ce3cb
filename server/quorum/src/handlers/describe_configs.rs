//! DescribeConfigs 1–4 on a controller: returns this node's configuration or the cluster-wide defaults (KIP-919).

use std::ops::RangeInclusive;

use config::{BrokerConfigs, ConfigEntry, Configs, Described, describe};
use metadata::image::{ConfigResource, ConfigResourceType};
use metadata::{ControllerOptions, Image};
use model::ErrorCode;
use protocol::Text;
use protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=4;
/// The maximum number of resources described. There are only two, and each has hundreds of keys.
const RESOURCES_MAX: usize = 16;

pub(crate) fn answer(
    request: &DescribeConfigsRequest,
    image: &Image,
    options: &ControllerOptions,
) -> DescribeConfigsResponse {
    let id = options.node_id.to_string();
    let configs = BrokerConfigs {
        static_values: options.static_configs.clone(),
        dynamic_default: dynamic(image, ""),
        dynamic_broker: dynamic(image, &id),
    };
    let refusal = Text::from(format!(
        "a controller describes only itself: use broker {id}, or an empty name for the defaults"
    ));
    let results = request.resources.iter().enumerate().map(|(index, resource)| {
        let entries = (index < RESOURCES_MAX)
            .then(|| entries(resource, &id, &configs))
            .flatten();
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
            configs: entries
                .into_iter()
                .flatten()
                .map(|entry| render(entry, request))
                .collect(),
            ..Default::default()
        }
    });
    DescribeConfigsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

fn dynamic(image: &Image, name: &str) -> Configs {
    let values = image.configs.of(&ConfigResource {
        kind: ConfigResourceType::Broker,
        name: name.into(),
    });
    values
        .iter()
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect()
}

fn entries(resource: &DescribeConfigsResource, id: &str, configs: &BrokerConfigs) -> Option<Vec<ConfigEntry>> {
    let described = match (
        ConfigResourceType::from_wire(resource.resource_type)?,
        &*resource.resource_name,
    ) {
        (ConfigResourceType::Broker, "") => Described::BrokerDefaults,
        (ConfigResourceType::Broker, name) if name == id => Described::Broker,
        _ => return None,
    };
    let wanted: Option<Vec<&str>> = resource
        .configuration_keys
        .as_ref()
        .map(|keys| keys.iter().map(|key| &**key).collect());
    Some(describe(described, configs, wanted.as_deref()))
}

fn render(entry: ConfigEntry, request: &DescribeConfigsRequest) -> DescribeConfigsResourceResult {
    let synonyms = entry.synonyms.into_iter().map(|synonym| DescribeConfigsSynonym {
        name: Text::from(synonym.name),
        value: synonym.value.map(Text::from),
        source: synonym.source.code(),
        ..Default::default()
    });
    DescribeConfigsResourceResult {
        name: Text::from(entry.name),
        value: entry.value.map(Text::from),
        read_only: entry.read_only,
        config_source: entry.source.code(),
        is_sensitive: entry.is_sensitive,
        synonyms: if request.include_synonyms {
            synonyms.collect()
        } else {
            Vec::new()
        },
        config_type: entry.kind.map_or(0, |kind| kind.code()),
        documentation: entry
            .documentation
            .filter(|_| request.include_documentation)
            .map(Text::from),
        ..Default::default()
    }
}
