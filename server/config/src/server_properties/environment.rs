//! Maps environment variables such as `MILLSTREAM_LOG_SEGMENT_BYTES` to configuration keys.
//!
//! Other programs also set variables with this prefix, so an unknown name is ignored unless it looks like a misspelt key.

use crate::error::{ConfigError, cut};
use crate::keys::{Scope, all};
use crate::names;

/// The rest of the name is the key in upper case, with `_` for `.`.
const PREFIX: &str = "MILLSTREAM_";
/// The prefix that Kafka's container images use.
const KAFKA_PREFIX: &str = "KAFKA_";
/// Variables that the command line and the logger read.
const READ_ELSEWHERE: &[&str] = &[
    "MILLSTREAM_BOOTSTRAP",
    "MILLSTREAM_COMMAND_CONFIG",
    "MILLSTREAM_LOG",
    "MILLSTREAM_URL",
    "MILLSTREAM_BROKER",
];

/// The meaning of an environment variable for the node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Variable {
    Key(String),
    /// Looks like configuration but sets no key. The node logs its name.
    Ignored,
    Unrelated,
}

/// # Errors
/// If the name is close to that of a key.
pub(super) fn classify(variable: &str) -> Result<Variable, ConfigError> {
    let Some(rest) = variable.strip_prefix(PREFIX) else {
        let is_for_kafka = variable.strip_prefix(KAFKA_PREFIX).and_then(exact_key).is_some();
        return Ok(if is_for_kafka {
            Variable::Ignored
        } else {
            Variable::Unrelated
        });
    };
    if READ_ELSEWHERE.contains(&variable) {
        return Ok(Variable::Unrelated);
    }
    // Keys under `millstream.` may be written with the prefix once or twice.
    if let Some(key) = exact_key(rest)
        .or_else(|| exact_key(variable))
        .or_else(|| listener_key(rest))
    {
        return Ok(Variable::Key(key));
    }
    if is_service_variable(rest) {
        return Ok(Variable::Ignored);
    }
    let dotted = |name: &str| name.to_ascii_lowercase().replace('_', ".");
    if names::notice(&dotted(rest)).is_ok() {
        return Ok(Variable::Key(dotted(rest)));
    }
    let near_miss = [dotted(rest), dotted(variable)]
        .into_iter()
        .find(|name| names::hint(Scope::Broker, name).is_some());
    match near_miss {
        Some(name) => Err(ConfigError::plain(format!(
            "environment variable {}: {}",
            cut(variable),
            names::unknown(Scope::Broker, &name)
        ))),
        None => Ok(Variable::Ignored),
    }
}

fn variable_form(key: &str) -> String {
    key.replace(|character: char| !character.is_ascii_alphanumeric(), "_")
        .to_ascii_uppercase()
}

fn exact_key(name: &str) -> Option<String> {
    all(Scope::Broker)
        .find(|key| variable_form(key.name) == name)
        .map(|key| key.name.to_owned())
}

/// `LISTENER_NAME_<listener>_<key>`. Listener names may contain `_`, so the longest key wins. The keys of a SASL mechanism have its
/// name after that of the listener.
fn listener_key(name: &str) -> Option<String> {
    let rest = name.strip_prefix("LISTENER_NAME_")?;
    let (listener, key) = all(Scope::Broker)
        .filter_map(|key| {
            Some((
                rest.strip_suffix(&variable_form(key.name))?.strip_suffix('_')?,
                key.name,
            ))
        })
        .filter(|(listener, _)| !listener.is_empty())
        .min_by_key(|(listener, _)| listener.len())?;
    let listener = listener.to_ascii_lowercase();
    let of_mechanism = |mechanism: &str| {
        let listener = listener.strip_suffix(&mechanism.replace('-', "_"))?.strip_suffix('_')?;
        Some(format!("{listener}.{mechanism}"))
    };
    let takes_mechanism = key == "sasl.jaas.config" || (key.starts_with("sasl.") && key.ends_with(".class"));
    let mechanisms = ["plain", "scram-sha-256", "scram-sha-512", "oauthbearer"].into_iter();
    let prefix = mechanisms.filter(|_| takes_mechanism).find_map(of_mechanism);
    Some(format!("listener.name.{}.{key}", prefix.as_ref().unwrap_or(&listener)))
}

/// Whether Kubernetes or a Docker link sets this variable for a service whose name starts with `millstream`.
fn is_service_variable(name: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    matches!(words[..], ["ENV", ..] | [.., "PORT"])
        || words.windows(2).any(|pair| match pair {
            ["SERVICE", "HOST" | "PORT"] => true,
            ["PORT", number] => number.parse::<u16>().is_ok(),
            _ => false,
        })
}
