//! Validates AlterConfigs and IncrementalAlterConfigs operations and computes the changed values (KIP-339).
//!
//! The caller first checks that the resource exists and that the change is authorized. It then writes the result as
//! metadata records, which take effect on replay.

use crate::balance::FOUNDING_BALANCE_MODE_KEY;
use crate::broker_rules::check_local_retention;
use crate::definition::{KeyDefinition, Kind, UpdateMode};
use crate::error::{AlterError, ConfigError};
use crate::group_checks::{check_client_metrics, check_group};
use crate::keys::{Scope, lookup};
use crate::layers::{BrokerConfigs, Configs};
use crate::topic_settings::{REMOTE_STORAGE_KEY, RESTORE_FROM_KEY, TopicSettings};
use crate::{BrokerSettings, names, protection, topic_settings};
use std::collections::BTreeSet;

/// The dynamic keys whose validity depends on the static values of their own node.
const NODE_KEYS: [&str; 3] = ["cordoned.log.dirs", "listener.security.protocol.map", "listeners"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    Set,
    /// Reverts the key to its default.
    Delete,
    /// Adds missing entries to a list.
    Append,
    /// Removes entries from a list.
    Subtract,
}

impl Operation {
    /// Converts from the protocol code.
    #[must_use]
    pub const fn from_code(code: i8) -> Option<Self> {
        match code {
            0 => Some(Operation::Set),
            1 => Some(Operation::Delete),
            2 => Some(Operation::Append),
            3 => Some(Operation::Subtract),
            _ => None,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Operation::Set => "SET",
            Operation::Delete => "DELETE",
            Operation::Append => "APPEND",
            Operation::Subtract => "SUBTRACT",
        }
    }
}

/// One operation on one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Change<'a> {
    pub name: &'a str,
    pub operation: Operation,
    /// `None` is valid only for a deletion.
    pub value: Option<&'a str>,
}

/// The kind of resource that changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Target {
    Topic,
    /// The broker described by the given configuration layers.
    Broker,
    /// A broker whose static values are unknown. Its listeners and directories are checked only for their type.
    OtherBroker,
    /// The cluster-wide defaults. They are validated together with this broker's layers.
    BrokerDefaults,
    Group,
    ClientMetrics,
}

impl Target {
    const fn scope(self) -> Scope {
        match self {
            Target::Topic => Scope::Topic,
            Target::Broker | Target::OtherBroker | Target::BrokerDefaults => Scope::Broker,
            Target::Group => Scope::Group,
            Target::ClientMetrics => Scope::ClientMetrics,
        }
    }

    /// Kafka appends to the lists of topics and brokers, not to those of groups and client metrics.
    const fn has_lists(self) -> bool {
        matches!(self.scope(), Scope::Topic | Scope::Broker)
    }

    /// Validates the resource name.
    ///
    /// # Errors
    /// If a required name is empty.
    pub fn check_name(self, name: &str) -> Result<(), AlterError> {
        match self {
            Target::Group if name.is_empty() => Err(AlterError::Request(
                "Default group resources are not allowed.".to_owned(),
            )),
            Target::ClientMetrics if name.is_empty() => {
                Err(AlterError::Request("Subscription name can't be empty".to_owned()))
            }
            _ => Ok(()),
        }
    }
}

/// A new value of a key, `None` where it is deleted.
pub type Changed = (String, Option<String>);

/// Returns the changed values, sorted by name.
///
/// # Errors
/// If the operations conflict or the resulting configuration is invalid.
pub fn alter(
    target: Target,
    current: &Configs,
    changes: &[Change<'_>],
    broker: &BrokerConfigs,
) -> Result<Vec<Changed>, AlterError> {
    check_request(changes)?;
    let mut next = current.clone();
    for change in changes {
        match applied(target, current, change)? {
            Some(value) => next.insert(change.name.to_owned(), value),
            None => next.remove(change.name),
        };
    }
    check_names(target, changes)?;
    if target == Target::Topic
        && next
            .get(RESTORE_FROM_KEY)
            .is_some_and(|source| current.get(RESTORE_FROM_KEY) != Some(source))
    {
        return Err(AlterError::Config(format!(
            "{RESTORE_FROM_KEY} can only be set when a topic is created"
        )));
    }
    check(target, &next, broker)?;
    // Deleting stays possible, so that a stored setting can be removed.
    if target.scope() == Scope::Broker && changes.iter().any(|change| change.operation != Operation::Delete) {
        let set = changes.iter().filter(|change| change.operation != Operation::Delete);
        protection::check_dynamic(&broker.static_values, &next, set.map(|change| change.name))
            .map_err(|error| AlterError::Request(error.to_string()))?;
    }
    let mut changed: Vec<Changed> = changes
        .iter()
        .map(|change| (change.name.to_owned(), next.get(change.name).cloned()))
        .filter(|(name, value)| target.scope() == Scope::Broker || current.get(name) != value.as_ref())
        .collect();
    changed.sort();
    Ok(changed)
}

/// Returns the values that change when `next` replaces all of `current` (legacy AlterConfigs).
///
/// # Errors
/// If `next` is invalid.
pub fn replace(
    target: Target,
    current: &Configs,
    next: &[(&str, Option<&str>)],
    broker: &BrokerConfigs,
) -> Result<Vec<Changed>, AlterError> {
    let set = next.iter().map(|(name, value)| Change {
        name,
        operation: Operation::Set,
        value: *value,
    });
    let described = current
        .keys()
        .filter(|name| ![FOUNDING_BALANCE_MODE_KEY, RESTORE_FROM_KEY].contains(&name.as_str()));
    let gone = described.filter(|name| !next.iter().any(|(each, _)| each == name));
    let deleted = gone.map(|name| Change {
        name,
        operation: Operation::Delete,
        value: None,
    });
    let changes: Vec<Change<'_>> = set.chain(deleted).collect();
    alter(target, current, &changes, broker)
}

/// Validates a topic's overrides.
///
/// # Errors
/// The first invalid name, value or combination.
pub fn check_topic(overrides: &Configs, broker: &BrokerConfigs) -> Result<(), AlterError> {
    if let Some(name) = overrides
        .keys()
        .find(|name| lookup(Scope::Topic, name).is_none_or(KeyDefinition::is_local))
    {
        return Err(names::unknown(Scope::Topic, name).into());
    }
    check(Target::Topic, overrides, broker)
}

/// Validates a broker's values. Unknown names are ignored.
///
/// # Errors
/// The first invalid value or combination.
pub fn check_broker(configs: &BrokerConfigs) -> Result<(), ConfigError> {
    BrokerSettings::resolve(configs).map(|_| ())
}

/// Checks that keys are unique and that only deletions lack a value.
fn check_request(changes: &[Change<'_>]) -> Result<(), AlterError> {
    let mut seen = BTreeSet::new();
    if !changes.iter().all(|change| seen.insert(change.name)) {
        return Err(AlterError::Request("Error due to duplicate config keys".to_owned()));
    }
    let without: Vec<&str> = changes
        .iter()
        .filter(|change| change.operation != Operation::Delete && change.value.is_none())
        .map(|change| change.name)
        .collect();
    if without.is_empty() {
        return Ok(());
    }
    Err(AlterError::Request(format!(
        "Null value not supported for : {}",
        without.join(", ")
    )))
}

/// The value after the operation.
fn applied(target: Target, current: &Configs, change: &Change<'_>) -> Result<Option<String>, AlterError> {
    let value = change.value.unwrap_or_default();
    let joins = match change.operation {
        Operation::Set => return Ok(Some(value.to_owned())),
        Operation::Delete => return Ok(None),
        Operation::Append => true,
        Operation::Subtract => false,
    };
    let key = lookup(target.scope(), change.name);
    let is_list = key.is_some_and(|key| key.kind == Kind::List);
    if !is_list || !target.has_lists() {
        return Err(no_list(target, key.is_some(), change));
    }
    // As in Kafka, an unset list starts from the table's default, not from the broker's static value.
    let text = current.get(change.name).map(String::as_str);
    let text = text.or(key.and_then(|key| key.default_text())).unwrap_or_default();
    let mut entries: Vec<&str> = text
        .split(',')
        .map(str::trim)
        .filter(|_| !text.trim().is_empty())
        .collect();
    for entry in value.split(',').map(str::trim) {
        if !joins {
            entries.retain(|each| *each != entry);
        } else if !entries.contains(&entry) {
            entries.push(entry);
        }
    }
    Ok(Some(entries.join(",")))
}

fn no_list(target: Target, is_known: bool, change: &Change<'_>) -> AlterError {
    let name = change.name;
    AlterError::Config(match (target.scope(), is_known) {
        (Scope::Broker, false) => format!("Unknown config name: {name}"),
        (Scope::Broker, true) => format!(
            "Config value {} is not allowed for config key: {name}",
            change.operation.name().to_ascii_lowercase()
        ),
        _ => format!(
            "Can't {} to key {name} because its type is not LIST.",
            change.operation.name()
        ),
    })
}

/// Rejects unknown names. Kafka accepts any broker key. Millstream rejects those that resemble a known key, because a
/// typo would be stored permanently.
fn check_names(target: Target, changes: &[Change<'_>]) -> Result<(), AlterError> {
    let scope = target.scope();
    let given = changes.iter().filter(|change| change.operation != Operation::Delete);
    let mut unknown: Vec<&str> = given
        .map(|change| change.name)
        .filter(|name| match scope {
            Scope::Broker => names::broker_key(name).is_none() && names::hint(scope, name).is_some(),
            Scope::ClientMetrics => false,
            Scope::Topic | Scope::Group => lookup(scope, name).is_none_or(KeyDefinition::is_local),
        })
        .collect();
    unknown.sort_unstable();
    match unknown.first() {
        None => Ok(()),
        Some(name) if scope == Scope::Broker => Err(AlterError::Request(names::unknown(scope, name).to_string())),
        Some(name) => Err(names::unknown(scope, name).into()),
    }
}

fn check(target: Target, next: &Configs, broker: &BrokerConfigs) -> Result<(), AlterError> {
    match target {
        Target::Topic => Ok(check_topic_values(next, broker)?),
        Target::Group => Ok(check_group(next, &broker.values())?),
        Target::ClientMetrics => check_client_metrics(next),
        Target::OtherBroker => {
            let mut portable = next.clone();
            for name in NODE_KEYS {
                if let Some((text, key)) = portable.remove(name).zip(lookup(Scope::Broker, name)) {
                    key.parse(&text)?;
                }
            }
            check(Target::Broker, &portable, broker)
        }
        Target::Broker => {
            check_dynamic(next, false)?;
            check_layers(BrokerConfigs {
                dynamic_broker: next.clone(),
                ..broker.clone()
            })
        }
        Target::BrokerDefaults => {
            check_dynamic(next, true)?;
            check_layers(BrokerConfigs {
                dynamic_default: next.clone(),
                ..broker.clone()
            })
        }
    }
}

fn check_layers(layers: BrokerConfigs) -> Result<(), AlterError> {
    check_broker(&layers)
        .and_then(|()| check_local_retention(&layers.values()))
        .map_err(|error| AlterError::Request(error.to_string()))
}

fn check_topic_values(overrides: &Configs, broker: &BrokerConfigs) -> Result<(), ConfigError> {
    for (name, text) in overrides {
        if let Some(key) = lookup(Scope::Topic, name) {
            key.parse(text)?;
        }
    }
    let values = broker.values();
    let defaults = topic_settings::default_texts(&values)?;
    let number = |name: &str| {
        let text = overrides.get(name).or_else(|| defaults.get(name));
        text.and_then(|text| text.trim().parse::<i64>().ok()).unwrap_or(-1)
    };
    let (least, most) = (number("min.compaction.lag.ms"), number("max.compaction.lag.ms"));
    if least > most {
        return Err(ConfigError::plain(format!(
            "conflict topic config setting min.compaction.lag.ms ({least}) > max.compaction.lag.ms ({most})"
        )));
    }
    if !TopicSettings::wants_remote_storage(overrides.get(REMOTE_STORAGE_KEY).map(String::as_str)) {
        return Ok(());
    }
    if !values.boolean("remote.log.storage.system.enable")? {
        return Err(ConfigError::plain(
            "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.",
        ));
    }
    for (local, whole) in [
        ("local.retention.ms", "retention.ms"),
        ("local.retention.bytes", "retention.bytes"),
    ] {
        let (value, limit) = (number(local), number(whole));
        if value == -2 || limit == -1 {
            continue;
        }
        if value == -1 || value > limit {
            let reason = if value == -1 {
                format!("Value must not be -1 as {whole} value is set as {limit}.")
            } else {
                format!("Value must not be more than property: {whole} value.")
            };
            return Err(ConfigError::invalid(local, &value.to_string(), reason));
        }
    }
    Ok(())
}

/// The TLS keys that can be updated dynamically only with a listener prefix.
const SECURITY_KEYS: &[&str] = &[
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// The keys that can be set cluster-wide with a listener prefix.
const CLUSTER_LISTENER_KEYS: &[&str] = &["max.connections", "max.connection.creation.rate", "num.network.threads"];

/// Checks that each key can be set in this dynamic layer and has a valid value.
fn check_dynamic(layer: &Configs, is_for_all: bool) -> Result<(), AlterError> {
    let refuse = |message: &str, is_refused: &dyn Fn(&str) -> bool| {
        let found = Vec::from_iter(layer.keys().map(String::as_str).filter(|name| is_refused(name)));
        if found.is_empty() {
            return Ok(());
        }
        Err(AlterError::Request(format!("{message}: [{}]", found.join(", "))))
    };
    let mode = |name: &str| lookup(Scope::Broker, name).map(|key| key.update);
    let is_read_only = |name: &str| mode(name) == Some(UpdateMode::ReadOnly);
    refuse("Cannot update these configs dynamically", &is_read_only)?;
    refuse(
        "These security configs can be dynamically updated only per-listener using the listener prefix",
        &|name: &str| SECURITY_KEYS.contains(&name),
    )?;
    for (name, text) in layer {
        if let Some((key, _)) = names::broker_key(name) {
            key.parse_named(name, text)
                .map_err(|error| AlterError::Request(error.to_string()))?;
        }
    }
    let is_of_one_broker = |name: &str| match names::without_listener(name) {
        Some((_, base)) => !CLUSTER_LISTENER_KEYS.contains(&base),
        None => mode(name) == Some(UpdateMode::PerBroker),
    };
    if is_for_all {
        refuse(
            "Cannot update these configs at default cluster level, broker id must be specified",
            &is_of_one_broker,
        )?;
    }
    Ok(())
}

#[cfg(test)]
#[path = "alter/tests.rs"]
mod tests;
