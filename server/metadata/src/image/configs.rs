//! Dynamic configuration as stored in the metadata log: unparsed strings by resource and key.

use std::collections::BTreeMap;

use config::{BrokerConfigs, Configs};
use model::TopicName;
use protocol::Text;
use protocol::internal_records::metadata::{ConfigRecord, MetadataRecord};

use super::ReplayError;

/// The type of a configurable resource.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(i8)]
pub enum ConfigResourceType {
    Topic = 2,
    /// One broker by id, or all brokers if the name is empty.
    Broker = 4,
    ClientMetrics = 16,
    Group = 32,
}

impl ConfigResourceType {
    /// `None` for a type that the log does not have.
    #[must_use]
    pub const fn from_wire(value: i8) -> Option<Self> {
        match value {
            2 => Some(ConfigResourceType::Topic),
            4 => Some(ConfigResourceType::Broker),
            16 => Some(ConfigResourceType::ClientMetrics),
            32 => Some(ConfigResourceType::Group),
            _ => None,
        }
    }

    #[must_use]
    pub const fn wire(self) -> i8 {
        self as i8
    }
}

/// A configurable resource.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConfigResource {
    pub kind: ConfigResourceType,
    pub name: Text,
}

impl ConfigResource {
    #[must_use]
    pub fn topic(name: &str) -> Self {
        ConfigResource {
            kind: ConfigResourceType::Topic,
            name: name.into(),
        }
    }

    /// One broker, by its id.
    #[must_use]
    pub fn broker(name: Text) -> Self {
        ConfigResource {
            kind: ConfigResourceType::Broker,
            name,
        }
    }

    /// The defaults of all brokers.
    #[must_use]
    pub fn all_brokers() -> Self {
        ConfigResource::broker(Text::new())
    }

    /// The record that sets a key of this resource, or deletes it.
    #[must_use]
    pub fn record(&self, name: Text, value: Option<Text>) -> MetadataRecord {
        MetadataRecord::from(ConfigRecord {
            resource_type: self.kind.wire(),
            resource_name: self.name.clone(),
            name,
            value,
            ..ConfigRecord::default()
        })
    }
}

/// Values by resource; a resource without values is absent.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConfigsImage {
    values: BTreeMap<ConfigResource, BTreeMap<Text, Text>>,
}

impl ConfigsImage {
    /// The resource's own values; empty where it has none.
    #[must_use]
    pub fn of(&self, resource: &ConfigResource) -> &BTreeMap<Text, Text> {
        static NONE: BTreeMap<Text, Text> = BTreeMap::new();
        self.values.get(resource).unwrap_or(&NONE)
    }

    #[must_use]
    pub fn get(&self, resource: &ConfigResource, key: &str) -> Option<&Text> {
        self.of(resource).get(key)
    }

    /// The layers of a broker's configuration: `static_values`, and the dynamic values of all brokers and of this one.
    #[must_use]
    pub fn broker_layers(&self, broker: Text, static_values: &Configs) -> BrokerConfigs {
        BrokerConfigs {
            static_values: static_values.clone(),
            dynamic_default: texts(self.of(&ConfigResource::all_brokers())),
            dynamic_broker: texts(self.of(&ConfigResource::broker(broker))),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&ConfigResource, &BTreeMap<Text, Text>)> {
        self.values.iter()
    }

    pub(super) fn set(&mut self, record: &ConfigRecord) -> Result<(), ReplayError> {
        let kind = ConfigResourceType::from_wire(record.resource_type)
            .ok_or(ReplayError::value("ConfigRecord.ResourceType", record.resource_type))?;
        let resource = ConfigResource {
            kind,
            name: record.resource_name.clone(),
        };
        match &record.value {
            Some(value) => {
                let values = self.values.entry(resource).or_default();
                values.insert(record.name.clone(), value.clone());
            }
            None => {
                if let Some(values) = self.values.get_mut(&resource) {
                    values.remove(&record.name);
                    if values.is_empty() {
                        self.values.remove(&resource);
                    }
                }
            }
        }
        Ok(())
    }

    pub(super) fn remove_topic(&mut self, topic: &TopicName) {
        self.values.remove(&ConfigResource::topic(topic.as_str()));
    }
}

/// Converts a resource's configuration to the form that the key table uses.
#[must_use]
pub fn texts(values: &BTreeMap<Text, Text>) -> Configs {
    values
        .iter()
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect()
}
