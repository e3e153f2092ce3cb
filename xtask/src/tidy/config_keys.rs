//! Checks that code reads every configuration key that the key table lists as in effect.
//!
//! Keys are parsed into fields of settings structs. The compiler does not report unread public fields, so this check
//! searches the sources for them by name.

use std::path::Path;

use config::{ARCHIVE_PREFIX, KeySupport, Scope, all};

use crate::root;

const PARSERS: &str = "server/config/src";
const TABLE: &str = "server/config/src/keys";
const USERS: [&str; 9] = [
    "server/bucket/src",
    "server/broker/src",
    "server/config/src",
    "server/quorum/src",
    "server/replication/src",
    "server/millstream/src",
    "server/metadata/src",
    "server/network/src",
    "server/tls/src",
];

pub(super) fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let (mut parsers, mut users) = (String::new(), String::new());
    for file in root::files(root)? {
        let name = file.to_string_lossy();
        if !name.ends_with(".rs")
            || name.contains("/tests")
            || file.starts_with(TABLE)
            || !USERS.iter().any(|user| file.starts_with(user))
        {
            continue;
        }
        let text = std::fs::read_to_string(root.join(&file))?;
        let code = text.split("\nmod tests {").next().unwrap_or_default();
        if file.starts_with(PARSERS) {
            &mut parsers
        } else {
            &mut users
        }
        .push_str(code);
    }
    let in_effect = |scope| all(scope).filter(|key| key.support == KeySupport::InEffect);
    let is_default = |name| {
        in_effect(Scope::Topic)
            .chain(in_effect(Scope::Group))
            .flat_map(|key| key.synonyms)
            .any(|synonym| synonym.name == name)
    };
    Ok(in_effect(Scope::Broker)
        .filter(|key| !is_default(key.name))
        .chain(in_effect(Scope::Topic))
        .filter(|key| !is_read(key.name, &parsers, &users))
        .filter(|key| !is_read_by_archive(key.name, &parsers, &users))
        .map(|key| format!("{TABLE}: {} is listed as in effect, but no code reads it", key.name))
        .collect())
}

fn is_read(key: &str, parsers: &str, users: &str) -> bool {
    let quoted = format!("\"{key}\"");
    let field = parsers.lines().filter(|line| line.contains(&quoted)).find_map(|line| {
        let (field, _) = line.trim().split_once(": ")?;
        field
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte == b'_')
            .then_some(field)
    });
    users.contains(&quoted)
        || field.map_or_else(
            || parsers.contains(&quoted),
            |field| users.contains(&format!(".{field}")),
        )
}

/// The bucket and its TLS settings get their keys without the prefix.
fn is_read_by_archive(key: &str, parsers: &str, users: &str) -> bool {
    key.strip_prefix(ARCHIVE_PREFIX)
        .is_some_and(|name| is_read(name, parsers, users))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_only_parsed_is_not_read() {
        let parsers = "    queue_max: values.size(\"queue.max\")?,";
        assert!(is_read("queue.max", parsers, "settings.queue_max"));
        assert!(!is_read("queue.max", parsers, "settings.other"));
        assert!(!is_read("other.max", parsers, "settings.other"));
    }
}
