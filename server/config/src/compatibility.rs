//! Generates the configuration tables of `docs/compatibility.md`.

use crate::definition::{KeyDefinition, KeySupport};
use crate::keys::{Scope, all};
use std::fmt::Write;

/// Returns Markdown tables of the keys that are not yet in effect or not applicable, by scope.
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
        let of = |support: KeySupport| -> Vec<&'static KeyDefinition> {
            all(scope).filter(|key| key.support == support).collect()
        };
        let (total, not_yet, not_applicable) = (
            all(scope).count(),
            of(KeySupport::NotYet),
            of(KeySupport::NotApplicable),
        );
        let in_effect = total - not_yet.len() - not_applicable.len();
        let _ = writeln!(text, "### {title} keys\n\n{in_effect} of {total} are in effect.\n");
        section(&mut text, "Not yet in effect", &not_yet);
        section(
            &mut text,
            "Not applicable (specific to the JVM or to Java classes)",
            &not_applicable,
        );
    }
    text
}

fn section(text: &mut String, title: &str, keys: &[&KeyDefinition]) {
    if keys.is_empty() {
        return;
    }
    let _ = writeln!(text, "{title}:\n\n| Key | Default | Description |\n|---|---|---|");
    for key in keys {
        let default = match key.default_text() {
            None => "–".to_owned(),
            Some("") => "empty".to_owned(),
            Some(default) => format!("`{default}`"),
        };
        let _ = writeln!(text, "| `{}` | {default} | {} |", key.name, key.documentation);
    }
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_without_effect_is_listed() {
        let table = compatibility_table();
        for key in [Scope::Broker, Scope::Topic, Scope::Group, Scope::ClientMetrics]
            .into_iter()
            .flat_map(all)
        {
            let is_listed = table.contains(&format!("| `{}` |", key.name));
            if key.support != KeySupport::InEffect {
                assert!(is_listed, "{}", key.name);
            }
        }
    }
}
