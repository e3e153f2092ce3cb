//! Configurations of topics, brokers and groups.

use model::{BrokerId, GroupId, TopicName};
use protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::{ApiKey, Text};

use super::answer_of;
use super::config_hints::ConfigHints;
use crate::{CallContext, Client, Error, Target};

/// The longest string in the Kafka protocol.
pub const CONFIG_TEXT_BYTES_MAX: usize = i16::MAX as usize;

/// A resource that has a configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConfigResource {
    Topic(TopicName),
    Broker(BrokerId),
    /// The cluster-wide defaults for brokers.
    BrokerDefault,
    Group(GroupId),
}

impl ConfigResource {
    pub(super) fn wire(&self) -> (i8, Text) {
        match self {
            ConfigResource::Topic(name) => (2, Text::from(name.as_str())),
            ConfigResource::Broker(id) => (4, Text::from(id.to_string())),
            ConfigResource::BrokerDefault => (4, Text::default()),
            ConfigResource::Group(id) => (32, Text::from(id.as_str())),
        }
    }

    /// A broker describes its own configuration. Any broker can describe the other resources.
    fn described_by(&self) -> Target {
        match self {
            ConfigResource::Broker(id) => Target::Broker(*id),
            _ => Target::AnyBroker,
        }
    }

    fn shown(&self) -> String {
        match self {
            ConfigResource::Topic(name) => format!("topic {name}"),
            ConfigResource::Broker(id) => format!("broker {id}"),
            ConfigResource::BrokerDefault => "all brokers".to_owned(),
            ConfigResource::Group(id) => format!("group {id}"),
        }
    }
}

/// The source of a configuration value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ConfigSource {
    Topic,
    /// Set for one broker while it runs.
    DynamicBroker,
    /// Set for all brokers while they run.
    DynamicBrokerDefault,
    /// From the broker's file.
    StaticBroker,
    Default,
    DynamicBrokerLogger,
    ClientMetrics,
    Group,
    /// A source that this release does not know.
    Unknown,
}

impl ConfigSource {
    pub(crate) fn from_wire(code: i8) -> Self {
        match code {
            1 => ConfigSource::Topic,
            2 => ConfigSource::DynamicBroker,
            3 => ConfigSource::DynamicBrokerDefault,
            4 => ConfigSource::StaticBroker,
            5 => ConfigSource::Default,
            6 => ConfigSource::DynamicBrokerLogger,
            7 => ConfigSource::ClientMetrics,
            8 => ConfigSource::Group,
            _ => ConfigSource::Unknown,
        }
    }

    /// Kafka's name, as in `DYNAMIC_TOPIC_CONFIG`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            ConfigSource::Topic => "DYNAMIC_TOPIC_CONFIG",
            ConfigSource::DynamicBroker => "DYNAMIC_BROKER_CONFIG",
            ConfigSource::DynamicBrokerDefault => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            ConfigSource::StaticBroker => "STATIC_BROKER_CONFIG",
            ConfigSource::Default => "DEFAULT_CONFIG",
            ConfigSource::DynamicBrokerLogger => "DYNAMIC_BROKER_LOGGER_CONFIG",
            ConfigSource::ClientMetrics => "DYNAMIC_CLIENT_METRICS_CONFIG",
            ConfigSource::Group => "DYNAMIC_GROUP_CONFIG",
            ConfigSource::Unknown => "UNKNOWN",
        }
    }
}

/// The type of a configuration value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConfigType {
    Boolean,
    String,
    Int,
    Short,
    Long,
    Double,
    List,
    Class,
    Password,
    Unknown,
}

impl ConfigType {
    fn from_wire(code: i8) -> Self {
        match code {
            1 => ConfigType::Boolean,
            2 => ConfigType::String,
            3 => ConfigType::Int,
            4 => ConfigType::Short,
            5 => ConfigType::Long,
            6 => ConfigType::Double,
            7 => ConfigType::List,
            8 => ConfigType::Class,
            9 => ConfigType::Password,
            _ => ConfigType::Unknown,
        }
    }
}

/// A configuration key with its value and source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigEntry {
    pub name: String,
    /// `None` if the value is unset or sensitive.
    pub value: Option<String>,
    pub source: ConfigSource,
    pub read_only: bool,
    pub sensitive: bool,
    pub kind: ConfigType,
    /// The candidate values in order of precedence.
    pub synonyms: Vec<ConfigSynonym>,
    pub documentation: Option<String>,
    pub hints: ConfigHints,
}

/// A value that applies unless one with higher precedence is set.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigSynonym {
    pub name: String,
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// A change to one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConfigChange {
    Set(String, String),
    /// Reverts the key to its default.
    Unset(String),
}

impl ConfigChange {
    fn wire(&self) -> AlterableConfig {
        let (name, config_operation, value) = match self {
            ConfigChange::Set(name, value) => (name, 0, Some(value)),
            ConfigChange::Unset(name) => (name, 1, None),
        };
        AlterableConfig {
            name: Text::from(name),
            config_operation,
            value: value.map(Text::from),
            ..Default::default()
        }
    }
}

impl Client {
    /// Returns all configuration keys of a resource, or the named ones, sorted by name.
    ///
    /// # Errors
    /// A broker error such as UNKNOWN_TOPIC_OR_PARTITION, or an error from [`Client::call`].
    pub async fn describe_configs(
        &self,
        context: &CallContext,
        resource: &ConfigResource,
        keys: Option<&[String]>,
    ) -> Result<Vec<ConfigEntry>, Error> {
        let (resource_type, resource_name) = resource.wire();
        let wanted = DescribeConfigsResource {
            resource_type,
            resource_name,
            configuration_keys: keys.map(|keys| keys.iter().map(Text::from).collect()),
            ..Default::default()
        };
        let mut request = DescribeConfigsRequest {
            resources: vec![wanted],
            include_synonyms: true,
            include_documentation: true,
            ..Default::default()
        };
        request
            .unknown_tagged_fields
            .push(ConfigHints::TAG, bytes::Bytes::new());
        self.administer(context, resource.described_by(), request, |response| {
            let response = answer_of!(response, DescribeConfigs);
            let row = response
                .results
                .first()
                .ok_or_else(|| Error::lacking(ApiKey::DescribeConfigs, resource.shown()))?;
            Error::check(row.error_code, row.error_message.as_deref(), || {
                format!("describing the configuration of {}", resource.shown())
            })?;
            let mut entries: Vec<ConfigEntry> = row.configs.iter().map(entry).collect();
            entries.sort_by(|one, other| one.name.cmp(&other.name));
            Ok(entries)
        })
        .await
    }

    /// Changes the given keys atomically and keeps the others.
    ///
    /// # Errors
    /// A broker error such as INVALID_CONFIG, or an error from [`Client::call`].
    pub async fn alter_configs(
        &self,
        context: &CallContext,
        resource: &ConfigResource,
        changes: &[ConfigChange],
        validate_only: bool,
    ) -> Result<(), Error> {
        let target = match resource {
            ConfigResource::Broker(id) => Target::Broker(*id),
            _ => Target::Controller,
        };
        self.alter_configs_at(context, target, resource, changes, validate_only)
            .await
    }

    pub(super) async fn alter_configs_at(
        &self,
        context: &CallContext,
        target: Target,
        resource: &ConfigResource,
        changes: &[ConfigChange],
        validate_only: bool,
    ) -> Result<(), Error> {
        let (resource_type, resource_name) = resource.wire();
        let altered = AlterConfigsResource {
            resource_type,
            resource_name,
            configs: changes.iter().map(ConfigChange::wire).collect(),
            ..Default::default()
        };
        // A broker could not encode the request to forward it, and would close the connection.
        let sizes = altered.configs.iter();
        let sizes = sizes.map(|it| it.name.len().max(it.value.as_ref().map_or(0, |value| value.len())));
        if sizes.max() > Some(CONFIG_TEXT_BYTES_MAX) {
            return Err(Error::Invalid(format!(
                "a configuration key or value can have at most {CONFIG_TEXT_BYTES_MAX} bytes"
            )));
        }
        let request = IncrementalAlterConfigsRequest {
            resources: vec![altered],
            validate_only,
            ..Default::default()
        };
        self.administer(context, target, request, |response| {
            let response = answer_of!(response, IncrementalAlterConfigs);
            let row = response
                .responses
                .first()
                .ok_or_else(|| Error::lacking(ApiKey::IncrementalAlterConfigs, resource.shown()))?;
            Error::check(row.error_code, row.error_message.as_deref(), || {
                format!("changing the configuration of {}", resource.shown())
            })
        })
        .await
    }
}

fn entry(row: &DescribeConfigsResourceResult) -> ConfigEntry {
    let owned = |text: &Option<Text>| text.as_ref().map(ToString::to_string);
    ConfigEntry {
        name: row.name.to_string(),
        value: owned(&row.value),
        source: ConfigSource::from_wire(row.config_source),
        read_only: row.read_only,
        sensitive: row.is_sensitive,
        kind: ConfigType::from_wire(row.config_type),
        synonyms: row
            .synonyms
            .iter()
            .map(|synonym| ConfigSynonym {
                name: synonym.name.to_string(),
                value: owned(&synonym.value),
                source: ConfigSource::from_wire(synonym.source),
            })
            .collect(),
        documentation: owned(&row.documentation),
        hints: ConfigHints::read(&row.unknown_tagged_fields),
    }
}
