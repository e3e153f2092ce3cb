//! Finds the value of a security key: that of the mechanism, of the listener, of the node, or the default.

use model::Secret;

use super::{KAFKA_CLASSES, Mechanism};
use crate::error::{ConfigError, cut};
use crate::keys::{Scope, lookup};
use crate::layers::Configs;

pub(super) struct Lookup<'a> {
    values: &'a Configs,
    /// The most specific comes first. The last is empty.
    prefixes: Vec<String>,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(values: &'a Configs) -> Self {
        let prefixes = vec![String::new()];
        Lookup { values, prefixes }
    }

    pub(super) fn of_listener(&self, name: &str) -> Self {
        self.below(format!("listener.name.{}.", name.to_ascii_lowercase()))
    }

    pub(super) fn of_mechanism(&self, mechanism: Mechanism) -> Self {
        self.below(format!(
            "{}{}.",
            self.prefixes[0],
            mechanism.name().to_ascii_lowercase()
        ))
    }

    fn below(&self, prefix: String) -> Self {
        Lookup {
            values: self.values,
            prefixes: [&[prefix][..], &self.prefixes].concat(),
        }
    }

    /// The most specific name of a key.
    pub(super) fn name(&self, key: &str) -> String {
        format!("{}{key}", self.prefixes[0])
    }

    /// Kafka ignores a prefix in upper case. That would drop a setting such as `listener.name.SSL.ssl.client.auth`.
    fn get(&self, name: &str) -> Option<&'a str> {
        let in_any_case = || {
            self.values
                .iter()
                .find(|(it, _)| it.eq_ignore_ascii_case(name))
                .map(|(_, value)| value)
        };
        self.values.get(name).or_else(in_any_case).map(|it| it.trim())
    }

    /// The value of the most specific name, and of no other.
    pub(super) fn own_text(&self, key: &str) -> Option<&'a str> {
        self.get(&self.name(key)).filter(|it| !it.is_empty())
    }

    /// `None` for an empty value.
    pub(super) fn text(&self, key: &str) -> Option<&'a str> {
        let set = self
            .prefixes
            .iter()
            .find_map(|prefix| self.get(&format!("{prefix}{key}")));
        let text = set.or_else(|| lookup(Scope::Broker, key)?.default_text());
        text.filter(|it| !it.is_empty())
    }

    pub(super) fn secret(&self, key: &str) -> Option<Secret> {
        self.text(key).map(Secret::new)
    }

    pub(super) fn list(&self, key: &str) -> Vec<String> {
        let entries = self.text(key).unwrap_or_default().split(',').map(str::trim);
        entries.filter(|it| !it.is_empty()).map(str::to_owned).collect()
    }

    /// A negative number counts as 0.
    pub(super) fn number(&self, key: &str) -> Result<u64, ConfigError> {
        let text = self.text(key).unwrap_or_default();
        let number: i64 = text
            .parse()
            .map_err(|_| ConfigError::invalid(key, text, "expected a number"))?;
        Ok(number.max(0).unsigned_abs())
    }

    /// Kafka's own classes are built in, except those that accept unsigned tokens.
    pub(super) fn check_class(&self, key: &str) -> Result<(), ConfigError> {
        match self.text(key) {
            Some(class) if !class.starts_with(KAFKA_CLASSES) || class.contains("Unsecured") => Err(ConfigError::plain(
                format!("{key} names the Java class {}, which Millstream cannot run", cut(class)),
            )),
            _ => Ok(()),
        }
    }
}
