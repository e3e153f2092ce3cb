//! Rejects settings that would protect data in Kafka and that Millstream cannot enforce.
//!
//! Ignoring such a setting would serve clients that the operator meant to keep out. Settings that have no effect in Kafka
//! either, such as a key store that no listener uses, are accepted.

use crate::error::{ConfigError, cut};
use crate::layers::Configs;
use crate::listeners::SecurityProtocol;

const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// Keys that Kafka's authorizer reads. They are not in the broker's key table.
pub(crate) const AUTHORIZER_KEYS: [&str; 2] = ["super.users", ALLOW_EVERYONE];

/// Each key, its harmless value, and the feature that any other value needs.
const PROTECTING_KEYS: [(&str, &str, &str); 6] = [
    ("authorizer.class.name", "", "ACLs"),
    ("super.users", "", "ACLs"),
    (ALLOW_EVERYONE, "true", "ACLs"),
    ("alter.config.policy.class.name", "", "Java policy classes"),
    ("create.topic.policy.class.name", "", "Java policy classes"),
    ("security.inter.broker.protocol", "PLAINTEXT", "TLS or SASL"),
];

/// # Errors
/// Names every setting that cannot be enforced.
pub(crate) fn check(values: &Configs) -> Result<(), ConfigError> {
    let value = |key: &str| values.get(key).map_or("", |value| value.trim());
    let mut found = Vec::new();
    for (key, harmless, feature) in PROTECTING_KEYS {
        if !value(key).is_empty() && !value(key).eq_ignore_ascii_case(harmless) {
            found.push(format!("{key} needs {feature}"));
        }
    }
    for key in ["listeners", "advertised.listeners"] {
        for (name, _) in value(key).split(',').filter_map(|entry| entry.trim().split_once("://")) {
            let mut pairs = value(PROTOCOL_MAP).split(',').filter_map(|pair| pair.rsplit_once(':'));
            let mapped = pairs.rfind(|(listener, _)| listener.trim().eq_ignore_ascii_case(name));
            let protocol = mapped.map_or(name, |(_, protocol)| protocol.trim());
            if SecurityProtocol::from_name(protocol).is_some_and(|it| it != SecurityProtocol::Plaintext) {
                let source = mapped.map_or(String::new(), |_| format!(" (see {PROTOCOL_MAP})"));
                found.push(format!("listener {} in {key} needs {protocol}{source}", cut(name)));
            }
        }
    }
    if found.is_empty() {
        return Ok(());
    }
    Err(ConfigError::plain(format!(
        "unsupported security settings: {}. Millstream cannot enforce them. Remove them only if every client that can reach \
         the node may read and change all data",
        found.join("; ")
    )))
}

/// Whether an unknown key looks like a security setting. Such a key is rejected instead of ignored.
pub(crate) fn looks_protective(name: &str) -> bool {
    let is_protective = |word: &str| {
        word.starts_with("auth")
            || word.starts_with("super")
            || ["acl", "acls", "sasl", "ssl", "tls", "security"].contains(&word)
    };
    name.to_ascii_lowercase().split(['.', '_', '-']).any(is_protective)
}
