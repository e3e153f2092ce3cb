//! Handles key names that are not in the table: listener-prefixed, misspelled, removed from Kafka or owned by a plugin.

use model::spelling;

use crate::definition::{KeyDefinition, KeySupport};
use crate::error::{ConfigError, cut};
use crate::keys::{Scope, all, lookup};
use crate::protection::{AUTHORIZER_KEYS, is_security_key};

/// A warning about an accepted key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    /// Applies only to the JVM or to Java classes.
    NotApplicable(String),
    /// The key was removed from Kafka.
    Removed(String, &'static str),
    /// The key has no effect, for the given reason.
    Ignored(String, &'static str),
    /// Read, but without effect so far.
    NotYet(String),
    /// A key in the file that resembles no known key.
    Unknown(String),
    /// A replication factor that a single node cannot meet.
    OneReplica(&'static str),
    /// Environment variables that look like configuration but set no key.
    IgnoredVariables(Vec<String>),
}

impl std::fmt::Display for Notice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Notice::NotApplicable(name) => {
                write!(f, "{name} is ignored: it applies only to the JVM or to Java classes")
            }
            Notice::Removed(name, reason) | Notice::Ignored(name, reason) => write!(f, "{name} is ignored: {reason}"),
            Notice::NotYet(name) => write!(f, "{name} is accepted but not yet in effect"),
            Notice::OneReplica(name) => write!(
                f,
                "{name} is ignored: this file describes a single node, so data is NOT replicated by default"
            ),
            Notice::Unknown(name) => write!(f, "{name} is ignored: it is not a known configuration key"),
            Notice::IgnoredVariables(names) => write!(
                f,
                "ignoring environment variables that are not MILLSTREAM_ followed by a configuration key: {}",
                names.join(", ")
            ),
        }
    }
}

/// Common incorrect key names and their corrections.
const KNOWN_WRONG: &[(&str, &str)] = &[
    ("auto.commit.offset", "enable.auto.commit (a consumer setting)"),
    ("broker.http.listeners", "millstream.http.listeners"),
    ("data.dir", "log.dirs or the flag --data-dir"),
    ("default.partitions", "num.partitions"),
    ("http.listeners", "millstream.http.listeners"),
    ("log.directory", "log.dirs"),
    ("log.flush.messages", "log.flush.interval.messages"),
    ("log.flush.ms", "log.flush.interval.ms"),
    ("log.max.message.bytes", "message.max.bytes"),
    ("log.retention.checkinterval.ms", "log.retention.check.interval.ms"),
    ("log.segment.ms", "log.roll.ms"),
    ("max.message.size", "message.max.bytes"),
    ("message.max.size", "message.max.bytes"),
    ("min.isr", "min.insync.replicas"),
    ("num.replicas", "default.replication.factor"),
    ("partitions", "num.partitions"),
    ("replica.lag.max.messages", "replica.lag.time.max.ms"),
    ("replication.factor", "default.replication.factor"),
];

/// Removed Kafka keys that old files may contain. Kafka 4 ignores them with a warning.
const REMOVED: &[(&str, &str)] = &[
    ("advertised.host.name", "replaced by advertised.listeners in Kafka 3.0"),
    ("advertised.port", "replaced by advertised.listeners in Kafka 3.0"),
    (
        "broker.id.generation.enable",
        "broker id generation was removed in Kafka 4.0",
    ),
    (
        "control.plane.listener.name",
        "controllers use their own listeners as of Kafka 4.0",
    ),
    (
        "delegation.token.master.key",
        "replaced by delegation.token.secret.key in Kafka 4.0",
    ),
    (
        "group.coordinator.new.enable",
        "the old group coordinator was removed in Kafka 4.0",
    ),
    ("host.name", "replaced by listeners in Kafka 3.0"),
    (
        "inter.broker.protocol.version",
        "replaced by the metadata.version feature in Kafka 4.0",
    ),
    (
        "leader.imbalance.per.broker.percentage",
        "leader rebalancing has no threshold as of Kafka 4.0",
    ),
    (
        "log.message.downconversion.enable",
        "old record formats were removed in Kafka 4.0",
    ),
    (
        "log.message.format.version",
        "old record formats were removed in Kafka 4.0",
    ),
    (
        "log.message.timestamp.difference.max.ms",
        "replaced by log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
    ),
    (
        "offsets.commit.required.acks",
        "offset commits always wait for the in-sync replicas since Kafka 4.0",
    ),
    ("password.encoder.secret", "passwords are no longer stored in ZooKeeper"),
    ("port", "replaced by listeners in Kafka 3.0"),
    (
        "reserved.broker.max.id",
        "broker id generation was removed in Kafka 4.0",
    ),
];

/// The key prefixes used by Kafka plugins and JVM tools.
const FOREIGN_PREFIXES: &[&str] = &[
    "rlmm.config.",
    "rsm.config.",
    "client.quota.callback.",
    "confluent.",
    "metrics.jmx.",
];

const LISTENER_PREFIX: &str = "listener.name.";

/// Keys that accept a SASL mechanism after the listener prefix, as in `listener.name.x.plain.sasl.jaas.config`.
const MECHANISM_KEYS: &[&str] = &[
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
    "connections.max.reauth.ms",
];

/// Splits `listener.name.NAME.KEY` into listener and key. The key may be unknown.
#[must_use]
pub(crate) fn without_listener(name: &str) -> Option<(&str, &str)> {
    let (listener, key) = name.strip_prefix(LISTENER_PREFIX)?.split_once('.')?;
    if listener.is_empty() || key.is_empty() {
        return None;
    }
    let base = MECHANISM_KEYS
        .iter()
        .find(|each| key.strip_suffix(**each).is_some_and(|rest| rest.ends_with('.')));
    Some((listener, base.copied().unwrap_or(key)))
}

/// Resolves a broker key name to its definition and optional listener.
#[must_use]
pub(crate) fn broker_key(name: &str) -> Option<(&'static KeyDefinition, Option<&str>)> {
    if let Some(key) = lookup(Scope::Broker, name) {
        return Some((key, None));
    }
    let (listener, base) = without_listener(name)?;
    lookup(Scope::Broker, base).map(|key| (key, Some(listener)))
}

/// The error for a name that is not in the table.
#[must_use]
pub(crate) fn unknown(scope: Scope, name: &str) -> ConfigError {
    ConfigError::Unknown {
        scope: scope.word(),
        name: cut(name),
        hint: hint(scope, name),
    }
}

/// Returns the warning for a key in a properties file, if any.
///
/// # Errors
/// If the key is unknown. The error suggests a similar key where possible.
pub(crate) fn notice(name: &str) -> Result<Option<Notice>, ConfigError> {
    if let Some((key, listener)) = broker_key(name) {
        return Ok(match key.support {
            // Only security keys have values for each listener.
            KeySupport::InEffect if listener.is_some() && !is_security_key(name) => {
                Some(Notice::NotYet(name.to_owned()))
            }
            KeySupport::InEffect => None,
            KeySupport::NotYet => Some(Notice::NotYet(name.to_owned())),
            KeySupport::NotApplicable => Some(Notice::NotApplicable(name.to_owned())),
            KeySupport::Ignored(reason) => Some(Notice::Ignored(name.to_owned(), reason)),
        });
    }
    if let Some((_, since)) = REMOVED.iter().find(|(removed, _)| *removed == name) {
        return Ok(Some(Notice::Removed(name.to_owned(), since)));
    }
    if name.starts_with("zookeeper.") {
        return Ok(Some(Notice::Removed(
            name.to_owned(),
            "Millstream does not use ZooKeeper",
        )));
    }
    if name.starts_with("config.providers.") || AUTHORIZER_KEYS.contains(&name) {
        return Ok(None);
    }
    if FOREIGN_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
        return Ok(Some(Notice::NotApplicable(name.to_owned())));
    }
    Err(unknown(Scope::Broker, name))
}

/// Suggests the intended key for a common mistake, a key of another scope or a misspelling.
#[must_use]
pub fn hint(scope: Scope, name: &str) -> Option<String> {
    if let Some((_, right)) = KNOWN_WRONG.iter().find(|(wrong, _)| *wrong == name) {
        return Some(format!("did you mean {right}?"));
    }
    if scope == Scope::Broker
        && let Some(topic_key) = lookup(Scope::Topic, name)
    {
        return Some(match topic_key.synonyms.first() {
            Some(synonym) => format!(
                "{name} is a topic config; to set its default for all topics, use {}",
                synonym.name
            ),
            None => format!("{name} is a topic config"),
        });
    }
    if scope == Scope::Topic
        && let Some(topic_key) = all(Scope::Topic).find(|key| key.synonyms.iter().any(|each| each.name == name))
    {
        if topic_key.is_local() {
            return Some(format!("{name} can only be set for a whole broker"));
        }
        return Some(format!(
            "{name} is a broker config; for a topic, use {}",
            topic_key.name
        ));
    }
    let base = if scope == Scope::Broker {
        without_listener(name).map_or(name, |(_, base)| base)
    } else {
        name
    };
    nearest(scope, base).map(|key| format!("did you mean {key}?"))
}

/// Returns the closest key within one edit per five characters (at most four), or one that differs only in separators.
fn nearest(scope: Scope, name: &str) -> Option<&'static str> {
    if name.len() > spelling::COMPARED_BYTES_MAX {
        return None;
    }
    let plain = |text: &str| -> String {
        let kept = text.chars().filter(|character| character.is_ascii_alphanumeric());
        kept.map(|character| character.to_ascii_lowercase()).collect()
    };
    let squeezed = plain(name);
    if let Some(key) = all(scope).find(|key| plain(key.name) == squeezed) {
        return Some(key.name);
    }
    let limit = (name.len() / 5).min(4);
    all(scope)
        .map(|key| key.name)
        .chain(
            AUTHORIZER_KEYS
                .into_iter()
                .filter(|key| scope == Scope::Broker && *key != name),
        )
        .filter(|key| key.len().abs_diff(name.len()) <= limit)
        .filter_map(|key| Some((spelling::distance(name, key)?, key)))
        .filter(|(distance, _)| *distance <= limit)
        .min()
        .map(|(_, key)| key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_names_get_a_hint() {
        let broker = |name: &str| hint(Scope::Broker, name).unwrap_or_default();
        assert_eq!(broker("log.segment.ms"), "did you mean log.roll.ms?");
        assert_eq!(
            broker("log.retention.checkinterval.ms"),
            "did you mean log.retention.check.interval.ms?"
        );
        assert_eq!(broker("log.segmnet.bytes"), "did you mean log.segment.bytes?");
        assert_eq!(broker("num_partitions"), "did you mean num.partitions?");
        assert_eq!(broker("logDirs"), "did you mean log.dirs?");
        assert_eq!(
            broker("retention.ms"),
            "retention.ms is a topic config; to set its default for all topics, use log.retention.ms"
        );
        assert_eq!(
            hint(Scope::Topic, "log.cleanup.policy"),
            Some("log.cleanup.policy is a broker config; for a topic, use cleanup.policy".to_owned())
        );
        assert_eq!(
            hint(Scope::Topic, "millstream.acks.durability").unwrap(),
            "millstream.acks.durability can only be set for a whole broker"
        );
        assert_eq!(hint(Scope::Broker, "bogus"), None);
        assert_eq!(hint(Scope::Broker, &"x".repeat(100_000)), None);
    }

    #[test]
    fn a_listener_prefix_leads_to_the_key_behind_it() {
        let (key, listener) = broker_key("listener.name.internal.ssl.keystore.type").expect("known");
        assert_eq!((key.name, listener), ("ssl.keystore.type", Some("internal")));
        let (key, _) = broker_key("listener.name.internal.plain.sasl.jaas.config").expect("known");
        assert_eq!(key.name, "sasl.jaas.config");
        assert!(broker_key("listener.name.internal.bogus").is_none());
        assert!(broker_key("listener.name..max.connections").is_none());
    }

    #[test]
    fn java_only_and_obsolete_keys_are_accepted_with_a_notice() {
        let word = |name: &str| {
            notice(name)
                .ok()
                .flatten()
                .map(|notice| notice.to_string())
                .unwrap_or_default()
        };
        assert!(word("metric.reporters").contains("only to the JVM"));
        assert!(word("zookeeper.connect").contains("not use ZooKeeper"));
        assert!(word("rsm.config.bucket").contains("only to the JVM"));
        assert_eq!(notice("num.partitions"), Ok(None));
        assert!(notice("nun.partitions").is_err());
    }
}
