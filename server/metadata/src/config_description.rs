//! The configuration of one resource in a DescribeConfigs response, which brokers and controllers both send.

use config::{BrokerConfigs, ConfigEntry, Described, describe};
use protocol::Text;
use protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsSynonym};

/// Describes the keys that `resource` names, or all keys.
#[must_use]
pub fn describe_resource(
    described: Described<'_>,
    broker: &BrokerConfigs,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> Vec<DescribeConfigsResourceResult> {
    let keys = resource.configuration_keys.as_ref();
    let wanted: Option<Vec<&str>> = keys.map(|keys| keys.iter().map(|key| &**key).collect());
    let entries = describe(described, broker, wanted.as_deref()).into_iter();
    entries.map(|entry| render(entry, request)).collect()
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
