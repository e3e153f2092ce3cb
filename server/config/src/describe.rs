//! Builds DescribeConfigs entries: each key's effective value, source and synonyms (KIP-226, KIP-569).

use crate::balance::{BALANCE_MODE_KEY, FOUNDING_BALANCE_MODE_KEY};
use crate::definition::{KeyDefinition, Kind};
use crate::keys::{Scope, all, lookup};
use crate::layers::{BrokerConfigs, BrokerValues, Configs, broker_chain};
use crate::{group_checks, names, topic_settings};

/// The source of a configuration value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConfigSource {
    DynamicTopic = 1,
    DynamicBroker = 2,
    DynamicDefaultBroker = 3,
    StaticBroker = 4,
    Default = 5,
    ClientMetrics = 7,
    Group = 8,
}

impl ConfigSource {
    #[must_use]
    pub const fn code(self) -> i8 {
        self as i8
    }
}

/// A candidate value with its key name and source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigSynonym {
    pub name: String,
    /// `None` if the value is sensitive.
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// One key of a resource.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigEntry {
    pub name: String,
    /// `None` if the value is unset or sensitive.
    pub value: Option<String>,
    pub source: ConfigSource,
    pub read_only: bool,
    pub is_sensitive: bool,
    /// In order of precedence. The response includes them only on request.
    pub synonyms: Vec<ConfigSynonym>,
    /// `None` for an unknown key.
    pub kind: Option<Kind>,
    pub documentation: Option<&'static str>,
}

/// A resource to describe, with its overrides.
#[derive(Clone, Copy, Debug)]
pub enum Described<'a> {
    Topic(&'a Configs),
    /// The broker described by the given configuration layers.
    Broker,
    /// The cluster-wide defaults. Only explicitly set keys are listed.
    BrokerDefaults,
    Group(&'a Configs),
    ClientMetrics(&'a Configs),
}

/// Returns a resource's entries, sorted by name. A non-empty `names` filters them.
#[must_use]
pub fn describe(resource: Described<'_>, broker: &BrokerConfigs, names: Option<&[&str]>) -> Vec<ConfigEntry> {
    let mut entries = match resource {
        Described::Topic(overrides) => topic_entries(overrides, broker),
        Described::Broker => broker_entries(broker),
        Described::BrokerDefaults => broker_default_entries(broker),
        Described::Group(overrides) => group_entries(overrides, broker),
        Described::ClientMetrics(overrides) => client_metrics_entries(overrides),
    };
    if let Some(names) = names.filter(|names| !names.is_empty()) {
        entries.retain(|entry| names.contains(&entry.name.as_str()));
    }
    entries.sort_by(|one, other| one.name.cmp(&other.name));
    entries
}

fn topic_entries(overrides: &Configs, broker: &BrokerConfigs) -> Vec<ConfigEntry> {
    let values = broker.values();
    let defaults = topic_settings::default_texts(&values).unwrap_or_default();
    let known = shown_keys(Scope::Topic, overrides).map(|key| {
        let mut synonyms = match key.synonyms.first() {
            Some(first) => broker_synonyms(first.name, key.is_sensitive(), broker),
            None => Vec::new(),
        };
        let text = overrides.get(key.name).or_else(|| defaults.get(key.name));
        let value = text.map(|text| key.canonical(text)).or_else(|| default_value(key));
        if overrides.contains_key(key.name) {
            synonyms.insert(0, own_synonym(key.name, value.clone(), ConfigSource::DynamicTopic));
        }
        entry(key, value, synonyms)
    });
    let unknown = unknown_entries(Scope::Topic, overrides, ConfigSource::DynamicTopic);
    known.chain(unknown).collect()
}

fn broker_entries(broker: &BrokerConfigs) -> Vec<ConfigEntry> {
    let values = broker.values();
    let texts = values.texts();
    // Some keys are listed only when set: listener-prefixed keys, quotas and unknown keys.
    let others = texts.keys().filter(|name| lookup(Scope::Broker, name).is_none());
    let described = |name: &str| {
        let text = texts.get(name).map(|text| text.trim());
        let value = match names::broker_key(name) {
            Some((key, _)) => text.map(|text| key.canonical(text)).or_else(|| default_value(key)),
            None => text.map(str::to_owned),
        };
        broker_entry(name, value, broker)
    };
    let known =
        shown_keys(Scope::Broker, texts).filter(|key| !is_only_dynamic(key.name) || texts.contains_key(key.name));
    known
        .map(|key| described(key.name))
        .chain(others.map(|name| described(name)))
        .collect()
}

fn broker_default_entries(broker: &BrokerConfigs) -> Vec<ConfigEntry> {
    let described = |(name, text): (&String, &String)| {
        let mut entry = broker_entry(name, Some(text.clone()), broker);
        entry
            .synonyms
            .retain(|it| it.source == ConfigSource::DynamicDefaultBroker);
        entry.source = source_of(&entry.synonyms);
        entry
    };
    let set = broker.dynamic_default.iter();
    set.filter(|(name, _)| *name != FOUNDING_BALANCE_MODE_KEY)
        .map(described)
        .collect()
}

fn broker_entry(name: &str, value: Option<String>, broker: &BrokerConfigs) -> ConfigEntry {
    let key = names::broker_key(name).map(|(key, _)| key);
    let is_sensitive = key.is_none_or(KeyDefinition::is_sensitive);
    let synonyms = broker_synonyms(name, is_sensitive, broker);
    ConfigEntry {
        name: name.to_owned(),
        value: value.filter(|_| !is_sensitive),
        source: source_of(&synonyms),
        read_only: !is_dynamic(name),
        is_sensitive,
        synonyms,
        kind: key.map(|key| key.kind),
        documentation: key.map(|key| key.documentation),
    }
}

fn source_of(synonyms: &[ConfigSynonym]) -> ConfigSource {
    synonyms.first().map_or(ConfigSource::Default, |first| first.source)
}

fn group_entries(overrides: &Configs, broker: &BrokerConfigs) -> Vec<ConfigEntry> {
    let values = broker.values();
    let known = shown_keys(Scope::Group, overrides).map(|key| {
        let mut synonyms = match key.synonyms.first() {
            Some(first) => broker_synonyms(first.name, key.is_sensitive(), broker),
            None => default_value(key)
                .map(|value| own_synonym(key.name, Some(value), ConfigSource::Default))
                .into_iter()
                .collect(),
        };
        let value = match overrides.get(key.name) {
            Some(text) => Some(group_checks::clamped(key, &key.canonical(text), &values)),
            None => group_default(key, &values),
        };
        if overrides.contains_key(key.name) {
            synonyms.insert(0, own_synonym(key.name, value.clone(), ConfigSource::Group));
        }
        entry(key, value, synonyms)
    });
    let unknown = unknown_entries(Scope::Group, overrides, ConfigSource::Group);
    known.chain(unknown).collect()
}

/// The broker's default for a group key. The default assignor is the first in the broker's list.
fn group_default(key: &KeyDefinition, values: &BrokerValues) -> Option<String> {
    let text = values
        .by_synonyms(key.synonyms)
        .or_else(|| key.default_text().map(str::to_owned))?;
    if key.name == "streams.assignor.name" {
        return text.split(',').next().map(|first| first.trim().to_owned());
    }
    Some(key.canonical(&text))
}

fn client_metrics_entries(overrides: &Configs) -> Vec<ConfigEntry> {
    let known = shown_keys(Scope::ClientMetrics, overrides).map(|key| {
        let set = overrides.get(key.name).map(|text| key.canonical(text));
        let synonyms = match &set {
            Some(text) => vec![own_synonym(key.name, Some(text.clone()), ConfigSource::ClientMetrics)],
            None => Vec::new(),
        };
        entry(key, set.or_else(|| default_value(key)), synonyms)
    });
    let unknown = unknown_entries(Scope::ClientMetrics, overrides, ConfigSource::ClientMetrics);
    known.chain(unknown).collect()
}

/// All keys of the scope, except internal keys that are not set.
fn shown_keys(scope: Scope, set: &Configs) -> impl Iterator<Item = &'static KeyDefinition> {
    all(scope).filter(move |key| !key.internal || set.contains_key(key.name))
}

/// The entries for unknown keys. Their values are hidden because they may be secrets.
fn unknown_entries(scope: Scope, set: &Configs, source: ConfigSource) -> impl Iterator<Item = ConfigEntry> {
    set.keys()
        .filter(move |name| lookup(scope, name).is_none())
        .map(move |name| ConfigEntry {
            name: name.clone(),
            value: None,
            source,
            read_only: false,
            is_sensitive: true,
            synonyms: vec![own_synonym(name, None, source)],
            kind: None,
            documentation: None,
        })
}

fn entry(key: &'static KeyDefinition, value: Option<String>, synonyms: Vec<ConfigSynonym>) -> ConfigEntry {
    ConfigEntry {
        name: key.name.to_owned(),
        value: value.filter(|_| !key.is_sensitive()),
        source: source_of(&synonyms),
        read_only: false,
        is_sensitive: key.is_sensitive(),
        synonyms,
        kind: Some(key.kind),
        documentation: Some(key.documentation),
    }
}

fn own_synonym(name: &str, value: Option<String>, source: ConfigSource) -> ConfigSynonym {
    ConfigSynonym {
        name: name.to_owned(),
        value,
        source,
    }
}

fn default_value(key: &KeyDefinition) -> Option<String> {
    key.default_text().map(str::to_owned)
}

/// Lists the values of a broker key and its synonyms, layer by layer. As in Kafka, entries before the first one named
/// `name` are dropped. The list is therefore empty if only a lower-precedence synonym has a value.
fn broker_synonyms(name: &str, is_sensitive: bool, broker: &BrokerConfigs) -> Vec<ConfigSynonym> {
    let chain = broker_chain(name);
    let shown = |value: &str| Some(value.to_owned()).filter(|_| !is_sensitive);
    let mut found = Vec::new();
    let layers = [
        (&broker.dynamic_broker, ConfigSource::DynamicBroker),
        (&broker.dynamic_default, ConfigSource::DynamicDefaultBroker),
    ];
    for (layer, source) in layers {
        let set = chain.iter().filter_map(|name| Some((name, layer.get(*name)?)));
        found.extend(set.map(|(name, value)| own_synonym(name, shown(value), source)));
    }
    let set = chain.iter().filter_map(|name| Some((name, broker.static_value(name)?)));
    found.extend(set.map(|(name, value)| own_synonym(name, shown(value.trim()), ConfigSource::StaticBroker)));
    let defaults = chain.iter().filter_map(|name| {
        let key = lookup(Scope::Broker, name).filter(|key| !is_only_dynamic(key.name))?;
        let founded = broker.dynamic_default.get(FOUNDING_BALANCE_MODE_KEY);
        let founded = founded.filter(|_| key.name == BALANCE_MODE_KEY).map(String::as_str);
        Some((name, founded.or(key.default_text())?))
    });
    found.extend(defaults.map(|(name, value)| own_synonym(name, shown(value), ConfigSource::Default)));
    let first = found
        .iter()
        .position(|synonym| synonym.name == name)
        .unwrap_or(found.len());
    found.drain(..first);
    found
}

/// Whether the key may be set while the broker runs, under exactly this name.
fn is_dynamic(name: &str) -> bool {
    lookup(Scope::Broker, name).is_some_and(|key| key.update != super::UpdateMode::ReadOnly)
}

/// Quotas of replication can only be set dynamically; they have no static value and are not shown unset.
pub(crate) fn is_only_dynamic(name: &str) -> bool {
    matches!(
        name,
        "leader.replication.throttled.rate"
            | "follower.replication.throttled.rate"
            | "replica.alter.log.dirs.io.max.bytes.per.second"
    )
}

#[cfg(test)]
#[path = "describe/tests.rs"]
mod tests;
