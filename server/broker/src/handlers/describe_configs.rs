//! DescribeConfigs, versions 1–4: returns the configuration of topics, this broker and its loggers, groups and client metrics. Each key
//! has its effective value, source and synonyms (KIP-133, KIP-226, KIP-569).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use client::admin::ConfigHints;
use config::{Check, ConfigEntry, Configs, Described, KeySupport, Scope, describe, lookup};
use metadata::describe_resource;
use metadata::image::{ConfigResource, ConfigResourceType, texts};
use model::{ErrorCode, TopicName};
use network::Answer;
use protocol::Text;
use protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
};

use super::loggers::{self, Loggers};
use crate::errors::Refusal;
use crate::node::Broker;
use crate::view::View;

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=4;

pub(crate) fn handle(broker: &Arc<Broker>, loggers: Option<&dyn Loggers>, request: &DescribeConfigsRequest) -> Answer {
    let view = broker.view();
    // Resolving the defaults is slow, and most topics of a large request have the same overrides.
    let mut rendered = BTreeMap::new();
    let results = request.resources.iter().map(|resource| {
        let describe = || configs(broker, &view, request, resource);
        let described = match topic_overrides(&view, resource) {
            Some(overrides) => rendered
                .entry((overrides, &resource.configuration_keys))
                .or_insert_with(describe)
                .clone(),
            None if resource.resource_type == loggers::RESOURCE_TYPE => loggers::describe(broker, loggers, resource),
            None => describe(),
        };
        let (code, message, configs) = match described {
            Ok(configs) => (ErrorCode::None, None, configs),
            Err(refusal) => (refusal.code, refusal.message, Vec::new()),
        };
        DescribeConfigsResult {
            error_code: code.code(),
            error_message: message.map(Text::from),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs,
            ..Default::default()
        }
    });
    Answer::now(DescribeConfigsResponse {
        results: results.collect(),
        ..Default::default()
    })
}

/// The overrides of the resource, if it is an existing topic.
fn topic_overrides<'a>(view: &'a View, resource: &DescribeConfigsResource) -> Option<&'a BTreeMap<Text, Text>> {
    let (kind, name) = (
        ConfigResourceType::from_wire(resource.resource_type)?,
        resource.resource_name.clone(),
    );
    let exists = kind == ConfigResourceType::Topic && view.image.topics.by_name(&name).is_some();
    exists.then(|| view.image.configs.of(&ConfigResource { kind, name }))
}

fn configs(
    broker: &Arc<Broker>,
    view: &View,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    let mut configs = entries(broker, view, request, resource)?;
    if request.unknown_tagged_fields.get(ConfigHints::TAG).is_some() && topic_overrides(view, resource).is_some() {
        for default in describe(Described::Topic(&Configs::new()), &broker.configs(view), None) {
            if let Some(config) = configs.iter_mut().find(|it| *it.name == *default.name) {
                hints(default).write(&mut config.unknown_tagged_fields);
            }
        }
    }
    Ok(configs)
}

fn hints(default: ConfigEntry) -> ConfigHints {
    let key = lookup(Scope::Topic, &default.name);
    let mut hints = ConfigHints {
        default: default.value,
        in_effect: key.map(|key| key.support == KeySupport::InEffect),
        ..ConfigHints::default()
    };
    let range = |least: &dyn ToString, most: &dyn ToString| (Some(least.to_string()), Some(most.to_string()));
    match key.map_or(&Check::Any, |key| &key.check) {
        Check::AtLeast(least) => hints.minimum = Some(least.to_string()),
        Check::Between(least, most) => (hints.minimum, hints.maximum) = range(least, most),
        Check::BetweenOr(least, most, other) => {
            (hints.minimum, hints.maximum) = range(least.min(other), most.max(other))
        }
        Check::DoubleBetween(least, most) => (hints.minimum, hints.maximum) = range(least, most),
        Check::OneOf(values)
        | Check::OneOfIgnoringCase(values)
        | Check::EntriesOf(values)
        | Check::SomeEntriesOf(values) => hints.allowed_values = Some(values.join(",")),
        _ => {}
    }
    hints
}

fn entries(
    broker: &Arc<Broker>,
    view: &View,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    let Some(kind) = ConfigResourceType::from_wire(resource.resource_type) else {
        return invalid(&format!("resource type {} is not supported", resource.resource_type));
    };
    let name = &resource.resource_name;
    let own = || {
        texts(view.image.configs.of(&ConfigResource {
            kind,
            name: name.clone(),
        }))
    };
    let described = |described: Described<'_>| describe_resource(described, &broker.configs(view), request, resource);
    match kind {
        ConfigResourceType::Topic => {
            check_topic(view, name)?;
            Ok(described(Described::Topic(&own())))
        }
        ConfigResourceType::Broker if name.is_empty() => Ok(described(Described::BrokerDefaults)),
        ConfigResourceType::Broker => {
            let id = broker.id().to_string();
            if **name != *id {
                let message = format!(
                    "unexpected broker id: use {id} for this broker, or an empty name for the cluster-wide defaults"
                );
                return invalid(&message);
            }
            Ok(described(Described::Broker))
        }
        ConfigResourceType::Group if name.is_empty() => invalid("the group name must not be empty"),
        ConfigResourceType::Group => Ok(described(Described::Group(&own()))),
        ConfigResourceType::ClientMetrics if name.is_empty() => {
            invalid("the client metrics subscription name must not be empty")
        }
        ConfigResourceType::ClientMetrics => Ok(described(Described::ClientMetrics(&own()))),
    }
}

fn check_topic(view: &View, name: &str) -> Result<(), Refusal> {
    if view.image.topics.by_name(name).is_some() {
        return Ok(());
    }
    match TopicName::new(name) {
        Ok(_) => Err(ErrorCode::UnknownTopicOrPartition.into()),
        Err(error) => Err(Refusal::new(ErrorCode::InvalidTopicException, error.to_string())),
    }
}
