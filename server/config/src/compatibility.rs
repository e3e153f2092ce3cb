//! Generates the tables of configuration keys for the manual.

use std::fmt::Write;

use crate::definition::KeySupport;
use crate::keys::{Scope, all};

/// Returns Markdown tables of the keys that have an effect, by scope.
#[must_use]
pub fn compatibility_table() -> String {
    let mut text = String::new();
    let scopes = [
        (Scope::Broker, "Broker"),
        (Scope::Topic, "Topic"),
        (Scope::Group, "Group"),
        (Scope::ClientMetrics, "Client metrics"),
    ];
    for (scope, title) in scopes {
        let mut keys = Vec::from_iter(all(scope).filter(|key| key.support == KeySupport::InEffect));
        keys.retain(|key| scope == Scope::Broker || !key.is_local());
        keys.sort_by_key(|key| key.name);
        if !keys.is_empty() {
            let _ = writeln!(
                text,
                "\n### {title} keys\n\n| Key | Default | Description |\n|---|---|---|"
            );
        }
        for key in keys {
            let default = match key.default_text() {
                None => "–".to_owned(),
                Some("") => "empty".to_owned(),
                Some(default) => format!("`{default}`"),
            };
            let _ = writeln!(text, "| `{}` | {default} | {} |", key.name, key.documentation);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_keys_with_an_effect_are_listed() {
        let table = compatibility_table();
        assert!(table.contains("| `retention.ms` | `604800000` |") && !table.contains("`remote.storage.enable`"));
    }
}
