//! Rejects settings that would protect data in Kafka and that Millstream cannot enforce.
//!
//! Ignoring such a setting would serve clients that the operator meant to keep out. Settings that have no effect in Kafka
//! either, such as a key store that no listener uses, are accepted.

use crate::definition::UpdateMode;
use crate::error::{ConfigError, cut};
use crate::layers::Configs;
use crate::listeners::SecurityProtocol;
use crate::names::{broker_key, without_listener};

pub const AUTHORIZER: &str = "authorizer.class.name";
pub(crate) const AUTHORIZER_MODE: &str = "millstream.authorizer.mode";
pub(crate) const SUPER_USERS: &str = "super.users";
pub(crate) const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
pub const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
/// A key of clients. Kafka's own examples set it on brokers, which ignore it.
pub(crate) const CLIENT_PROTOCOL: &str = "security.protocol";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// Keys that Kafka's authorizer reads. They are not in the broker's key table.
pub const AUTHORIZER_KEYS: [&str; 2] = [SUPER_USERS, ALLOW_EVERYONE];

/// Checks a node's static values.
///
/// # Errors
/// Names every setting that cannot be enforced.
pub(crate) fn check(values: &Configs) -> Result<(), ConfigError> {
    let (mut found, authorizer) = (Vec::new(), value(values, AUTHORIZER));
    if !["", STANDARD_AUTHORIZER].contains(&authorizer) {
        found.push(format!("{AUTHORIZER} can only be {STANDARD_AUTHORIZER}"));
    }
    for (key, harmless) in [(SUPER_USERS, ""), (ALLOW_EVERYONE, "true"), (AUTHORIZER_MODE, "")] {
        if authorizer.is_empty()
            && !["", harmless]
                .iter()
                .any(|it| value(values, key).eq_ignore_ascii_case(it))
        {
            found.push(format!("{key} needs {AUTHORIZER}={STANDARD_AUTHORIZER}"));
        }
    }
    for key in ["alter.config.policy.class.name", "create.topic.policy.class.name"] {
        if !value(values, key).is_empty() {
            found.push(format!("{key} needs a Java class"));
        }
    }
    let wanted = value(values, CLIENT_PROTOCOL).to_ascii_uppercase();
    let is_served = secured_listeners(values)
        .iter()
        .any(|(_, protocol)| *protocol == wanted);
    let has_clients = value(values, "process.roles") != "controller";
    if has_clients && !is_served && !["", "PLAINTEXT"].contains(&wanted.as_str()) {
        found.push(format!(
            "{CLIENT_PROTOCOL} is a client setting, and no listener has that protocol in {PROTOCOL_MAP}"
        ));
    }
    refuse(
        &found,
        "Millstream cannot enforce them. Remove them only if the cluster may do without that protection",
    )
}

/// Checks a broker's dynamic values, of which `changed` are being set.
///
/// # Errors
/// Names every setting that a running node cannot apply.
pub(crate) fn check_dynamic<'a>(
    static_values: &Configs,
    dynamic: &Configs,
    changed: impl Iterator<Item = &'a str>,
) -> Result<(), ConfigError> {
    let (mut merged, before) = (static_values.clone(), secured_listeners(static_values));
    merged.extend(dynamic.clone());
    let added = secured_listeners(&merged)
        .into_iter()
        .filter(|listener| !before.contains(listener));
    let mut found = Vec::from_iter(added.map(|(name, protocol)| format!("listener {name} with {protocol}")));
    let is_fixed = |name: &&str| AUTHORIZER_KEYS.contains(name) || is_security_key(name) && !is_dynamic(name);
    found.extend(changed.filter(is_fixed).map(cut));
    refuse(
        &found,
        "They cannot change while a node runs. Set them in its file, and restart it",
    )
}

fn refuse(found: &[String], advice: &str) -> Result<(), ConfigError> {
    match found {
        [] => Ok(()),
        _ => Err(ConfigError::plain(format!(
            "unsupported security settings: {}. {advice}",
            found.join("; ")
        ))),
    }
}

fn value<'a>(values: &'a Configs, key: &str) -> &'a str {
    values.get(key).map_or("", |value| value.trim())
}

/// The name and the protocol of each listener that has TLS or SASL, in upper case.
fn secured_listeners(values: &Configs) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for key in ["listeners", "advertised.listeners", "controller.listener.names"] {
        for name in value(values, key)
            .split(',')
            .filter_map(|entry| entry.trim().split("://").next())
        {
            let mut pairs = value(values, PROTOCOL_MAP)
                .split(',')
                .filter_map(|pair| pair.rsplit_once(':'));
            let mapped = pairs.rfind(|(listener, _)| listener.trim().eq_ignore_ascii_case(name));
            let protocol = mapped.map_or(name, |(_, protocol)| protocol.trim());
            if SecurityProtocol::from_name(protocol).is_some_and(|it| it != SecurityProtocol::Plaintext) {
                found.push((cut(&name.to_ascii_uppercase()), protocol.to_ascii_uppercase()));
            }
        }
    }
    found.dedup();
    found
}

/// Whether the node uses any key for which [`is_security_key`] holds.
#[must_use]
pub fn asks_for_security(values: &Configs) -> bool {
    !secured_listeners(values).is_empty()
        || !value(values, AUTHORIZER).is_empty()
        || value(values, "millstream.http.listeners").contains("https:")
        || !["", "none"].contains(&value(values, "millstream.http.authentication"))
}

/// Whether a key configures TLS, SASL or the authorizer, for the node or for one listener.
#[must_use]
pub fn is_security_key(name: &str) -> bool {
    let name = without_listener(name).map_or(name, |(_, key)| key);
    name.starts_with("ssl.") || name.starts_with("sasl.") || name == "connections.max.reauth.ms" || name == SUPER_USERS
}

/// Whether a security key has the prefix of a listener that no key names. Its operator may believe that it protects another.
pub(crate) fn is_for_unknown_listener(values: &Configs, name: &str) -> bool {
    let Some((listener, _)) = without_listener(name).filter(|_| is_security_key(name)) else {
        return false;
    };
    let lists = ["listeners", "controller.listener.names", PROTOCOL_MAP].map(|key| value(values, key));
    let names = lists
        .iter()
        .flat_map(|it| it.split(','))
        .filter_map(|it| it.trim().split(':').next());
    !names.chain(["http"]).any(|it| it.eq_ignore_ascii_case(listener))
}

/// Whether a dynamic value of a security key counts. One that names a class or a URL never does.
pub(crate) fn is_dynamic(name: &str) -> bool {
    broker_key(name).is_some_and(|(key, _)| key.update != UpdateMode::ReadOnly && !key.name.ends_with(".class"))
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
