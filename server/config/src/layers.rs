//! Resolves broker values and their synonyms. The order of precedence is dynamic per-broker, dynamic cluster-wide,
//! static, default.

use crate::alter::check_broker;
use crate::balance::{BALANCE_MODE_KEY, FOUNDING_BALANCE_MODE_KEY};
use crate::definition::Synonym;
use crate::error::ConfigError;
use crate::keys::{Scope, all, lookup};
use crate::names;
use crate::value::Value;
use std::collections::BTreeMap;
use std::fmt;

/// A resource's unparsed configuration values, by key name.
pub type Configs = BTreeMap<String, String>;

/// The three layers that a broker's value may come from, before the default (KIP-226).
#[derive(Clone, PartialEq, Eq, Default)]
pub struct BrokerConfigs {
    /// The properties file with environment and command line merged in.
    pub static_values: Configs,
    /// The cluster-wide dynamic values, stored under the BROKER resource with an empty name.
    pub dynamic_default: Configs,
    /// The dynamic values of this broker.
    pub dynamic_broker: Configs,
}

impl fmt::Debug for BrokerConfigs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BrokerConfigs")
            .field("static_values", &without_secrets(&self.static_values))
            .field("dynamic_default", &without_secrets(&self.dynamic_default))
            .field("dynamic_broker", &without_secrets(&self.dynamic_broker))
            .finish()
    }
}

/// Redacts values for logging. Unknown keys are also hidden, because they may be secrets.
pub(crate) fn without_secrets(configs: &Configs) -> BTreeMap<&str, &str> {
    configs
        .iter()
        .map(|(name, text)| {
            let is_open = names::broker_key(name).is_some_and(|(key, _)| !key.is_sensitive());
            (name.as_str(), if is_open { text.as_str() } else { "[hidden]" })
        })
        .collect()
}

impl BrokerConfigs {
    #[must_use]
    pub fn from_static(static_values: Configs) -> Self {
        BrokerConfigs {
            static_values,
            ..BrokerConfigs::default()
        }
    }

    /// Merges all layers. A dynamic value also replaces its synonyms in lower layers, so a dynamic `log.retention.ms`
    /// overrides a static `log.retention.minutes`.
    #[must_use]
    pub fn merged(&self) -> Configs {
        let mut merged = self.static_values.clone();
        for layer in [&self.dynamic_default, &self.dynamic_broker] {
            for (name, text) in layer {
                for synonym in synonym_group(name) {
                    merged.remove(*synonym);
                }
                merged.insert(name.clone(), text.clone());
            }
        }
        if let Some(mode) = merged.remove(FOUNDING_BALANCE_MODE_KEY) {
            merged.entry(BALANCE_MODE_KEY.to_owned()).or_insert(mode);
        }
        merged
    }

    /// Returns a broker key's effective value: per-broker, cluster-wide, static or default.
    #[must_use]
    pub fn broker_value(&self, name: &str) -> Option<String> {
        let set = self.values().texts.remove(name);
        let by_default = || names::broker_key(name).and_then(|(key, _)| key.default_text());
        set.or_else(|| by_default().map(str::to_owned))
    }

    /// Returns the layers without invalid dynamic values, and the dropped names. Metadata written by another version
    /// must not stop the node.
    #[must_use]
    pub fn usable(&self) -> (BrokerConfigs, Vec<String>) {
        if check_broker(self).is_ok() {
            return (self.clone(), Vec::new());
        }
        let mut kept = BrokerConfigs::from_static(self.static_values.clone());
        let mut dropped = Vec::new();
        for (name, text) in &self.dynamic_default {
            kept.dynamic_default.insert(name.clone(), text.clone());
            if check_broker(&kept).is_err() {
                kept.dynamic_default.remove(name);
                dropped.push(name.clone());
            }
        }
        for (name, text) in &self.dynamic_broker {
            kept.dynamic_broker.insert(name.clone(), text.clone());
            if check_broker(&kept).is_err() {
                kept.dynamic_broker.remove(name);
                dropped.push(name.clone());
            }
        }
        (kept, dropped)
    }

    /// Returns a static value. `node.id` and the older `broker.id` are aliases.
    #[must_use]
    pub fn static_value(&self, name: &str) -> Option<&str> {
        let other = match name {
            "broker.id" => "node.id",
            "node.id" => "broker.id",
            _ => return self.static_values.get(name).map(String::as_str),
        };
        let found = self.static_values.get(name).or_else(|| self.static_values.get(other));
        found.map(String::as_str)
    }

    /// One snapshot of values to read keys from.
    #[must_use]
    pub(crate) fn values(&self) -> BrokerValues {
        let mut texts = self.merged();
        for name in ["broker.id", "node.id"] {
            if let Some(text) = self.static_value(name) {
                texts.entry(name.to_owned()).or_insert_with(|| text.to_owned());
            }
        }
        BrokerValues { texts }
    }
}

/// Effective broker values by name, read as types.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct BrokerValues {
    texts: Configs,
}

impl BrokerValues {
    /// The defaults and bounds of groups, which include no secret.
    pub(crate) fn of_groups(&self) -> Self {
        let mut texts = self.texts.clone();
        texts.retain(|name, _| name.starts_with("group."));
        BrokerValues { texts }
    }

    pub(crate) fn texts(&self) -> &Configs {
        &self.texts
    }

    /// Returns a key's value or default, or `None` if it has neither.
    ///
    /// # Errors
    /// If the value is invalid.
    pub(crate) fn get(&self, name: &'static str) -> Result<Option<Value>, ConfigError> {
        let key = lookup(Scope::Broker, name).expect("the key is in the table");
        match self.texts.get(name).map(String::as_str).or(key.default_text()) {
            Some(text) => key.parse(text).map(Some),
            None => Ok(None),
        }
    }

    pub(crate) fn boolean(&self, name: &'static str) -> Result<bool, ConfigError> {
        match self.get(name)? {
            Some(Value::Boolean(value)) => Ok(value),
            _ => Err(ConfigError::Missing(name)),
        }
    }

    /// Any of the integer types.
    pub(crate) fn integer(&self, name: &'static str) -> Result<i64, ConfigError> {
        self.integer_if_set(name)?.ok_or(ConfigError::Missing(name))
    }

    pub(crate) fn integer_if_set(&self, name: &'static str) -> Result<Option<i64>, ConfigError> {
        Ok(self.get(name)?.and_then(|value| value.number()))
    }

    pub(crate) fn int(&self, name: &'static str) -> Result<i32, ConfigError> {
        let value = self.integer(name)?;
        i32::try_from(value).map_err(|_| ConfigError::Missing(name))
    }

    pub(crate) fn double(&self, name: &'static str) -> Result<f64, ConfigError> {
        match self.get(name)? {
            Some(Value::Double(value)) => Ok(value),
            _ => Err(ConfigError::Missing(name)),
        }
    }

    pub(crate) fn text(&self, name: &'static str) -> Result<Option<String>, ConfigError> {
        match self.get(name)? {
            Some(Value::Text(text)) => Ok(Some(text)),
            _ => Ok(None),
        }
    }

    /// The entries, none if the key is not set.
    pub(crate) fn list(&self, name: &'static str) -> Result<Vec<String>, ConfigError> {
        match self.get(name)? {
            Some(Value::List(entries)) => Ok(entries),
            _ => Ok(Vec::new()),
        }
    }

    /// A non-negative count or size.
    pub(crate) fn count<T: TryFrom<i64>>(&self, name: &'static str) -> Result<T, ConfigError> {
        let value = self.integer(name)?;
        T::try_from(value).map_err(|_| ConfigError::invalid(name, &value.to_string(), "Value must be at least 0"))
    }

    /// Resolves a topic or group key's default from its broker synonyms, converted to the key's unit.
    pub(crate) fn by_synonyms(&self, synonyms: &[Synonym]) -> Option<String> {
        let set = synonyms
            .iter()
            .find_map(|synonym| self.texts.get(synonym.name).map(|text| (synonym, text.as_str())));
        let by_default = || {
            synonyms.iter().rev().find_map(|synonym| {
                let key = lookup(Scope::Broker, synonym.name)?;
                key.default_text().map(|text| (synonym, text))
            })
        };
        set.or_else(by_default)
            .map(|(synonym, text)| converted(text, synonym.factor))
    }

    /// Validates all set values and checks that required keys are present.
    ///
    /// # Errors
    /// The first invalid value in name order, or a missing key.
    pub(crate) fn check_each(&self) -> Result<(), ConfigError> {
        for (name, text) in &self.texts {
            if let Some((key, _)) = names::broker_key(name) {
                key.parse_named(name, text)?;
            }
        }
        for key in all(Scope::Broker) {
            if key.default == super::definition::DefaultValue::Required && !self.texts.contains_key(key.name) {
                return Err(ConfigError::Missing(key.name));
            }
        }
        Ok(())
    }
}

fn converted(text: &str, factor: i64) -> String {
    if factor == 1 {
        return text.to_owned();
    }
    match text.trim().parse::<i32>() {
        Ok(value) => i64::from(value).saturating_mul(factor).to_string(),
        Err(_) => text.to_owned(),
    }
}

/// Returns a broker key and its synonyms, in order of precedence.
///
/// A listener-prefixed key falls back to the key without the prefix.
#[must_use]
pub(crate) fn broker_chain(name: &str) -> Vec<&str> {
    match (synonym_group(name), names::without_listener(name)) {
        ([], Some((_, base))) => vec![name, base],
        ([], None) => vec![name],
        (group, _) => group.to_vec(),
    }
}

fn synonym_group(name: &str) -> &'static [&'static str] {
    const RETENTION: &[&str] = &["log.retention.ms", "log.retention.minutes", "log.retention.hours"];
    const ROLL: &[&str] = &["log.roll.ms", "log.roll.hours"];
    const JITTER: &[&str] = &["log.roll.jitter.ms", "log.roll.jitter.hours"];
    const FLUSH: &[&str] = &["log.flush.interval.ms", "log.flush.scheduler.interval.ms"];
    if name == "log.flush.interval.ms" {
        return FLUSH;
    }
    [RETENTION, ROLL, JITTER]
        .into_iter()
        .find(|group| group.contains(&name))
        .unwrap_or(&[])
}
