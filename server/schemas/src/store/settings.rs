//! The configuration and the mode of subjects and contexts. A scope is the name of either.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::content::Metadata;
use super::error::{Code, Error};
use super::names::{GLOBAL_SCOPE, check_scope, context_of, in_context, is_context};
use super::records::Key;
use super::{Change, Store};
use crate::comparison::Directions;

const CONFIG_BYTES_MAX: usize = 64 << 10;

/// What is not set comes from the context.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Config {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_level: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_policy: Option<Policy>,
    /// Only versions with the same value of this property are compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_rule_set: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_rule_set: Option<Value>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Level {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Policy {
    Strict,
    Lenient,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Mode {
    #[default]
    Readwrite,
    Readonly,
    /// On a context, it also applies to subjects that have a mode of their own.
    ReadonlyOverride,
    Import,
}

impl Config {
    #[must_use]
    pub fn level(&self) -> Level {
        self.compatibility_level.unwrap_or_default()
    }

    fn or(self, other: &Config) -> Config {
        let other = other.clone();
        Config {
            alias: self.alias.or(other.alias),
            normalize: self.normalize.or(other.normalize),
            compatibility_level: self.compatibility_level.or(other.compatibility_level),
            compatibility_policy: self.compatibility_policy.or(other.compatibility_policy),
            compatibility_group: self.compatibility_group.or(other.compatibility_group),
            default_metadata: self.default_metadata.or(other.default_metadata),
            override_metadata: self.override_metadata.or(other.override_metadata),
            default_rule_set: self.default_rule_set.or(other.default_rule_set),
            override_rule_set: self.override_rule_set.or(other.override_rule_set),
        }
    }
}

impl Level {
    pub(super) fn directions(self) -> Directions {
        Directions {
            backward: !matches!(self, Level::None | Level::Forward | Level::ForwardTransitive),
            forward: !matches!(self, Level::None | Level::Backward | Level::BackwardTransitive),
        }
    }

    pub(super) fn is_transitive(self) -> bool {
        matches!(
            self,
            Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive
        )
    }

    #[must_use]
    pub fn name(self) -> String {
        json!(self).as_str().unwrap_or_default().to_owned()
    }
}

impl Mode {
    #[must_use]
    pub fn name(self) -> String {
        json!(self).as_str().unwrap_or_default().to_owned()
    }
}

impl Store {
    #[must_use]
    pub fn own_config(&self, scope: &str) -> Option<&Config> {
        self.configs.get(scope)
    }

    /// With what it inherits.
    #[must_use]
    pub fn config(&self, scope: &str) -> Config {
        let layers = layers(scope).into_iter().filter_map(|it| self.configs.get(&it));
        let config = layers.fold(Config::default(), Config::or);
        Config {
            compatibility_level: Some(config.level()),
            ..config
        }
    }

    #[must_use]
    pub fn own_mode(&self, scope: &str) -> Option<Mode> {
        self.modes.get(scope).copied()
    }

    #[must_use]
    pub fn mode(&self, scope: &str) -> Mode {
        let overrides = |it: &str| self.own_mode(it) == Some(Mode::ReadonlyOverride);
        match layers(scope) {
            all if overrides("") || all.iter().any(|it| overrides(it)) => Mode::ReadonlyOverride,
            all => all.iter().find_map(|it| self.own_mode(it)).unwrap_or_default(),
        }
    }

    /// Changes what `update` sets, and keeps the rest.
    ///
    /// # Errors
    /// In a read-only mode.
    pub fn update_config(&self, scope: &str, update: Config) -> Result<Change<()>, Error> {
        check_scope(scope).and_then(|()| self.check_writable(scope))?;
        let record =
            Key::Config(scope.to_owned()).with(update.or(self.own_config(scope).unwrap_or(&Config::default())));
        if record.value.as_ref().is_some_and(|it| it.len() > CONFIG_BYTES_MAX) {
            return Err(Code::TooLarge.because(format!("a configuration has at most {CONFIG_BYTES_MAX} bytes")));
        }
        Ok(Change {
            records: vec![record],
            answer: (),
        })
    }

    /// The answer is what applied before.
    ///
    /// # Errors
    /// If a subject has none, and in a read-only mode.
    pub fn delete_config(&self, scope: &str) -> Result<Change<Config>, Error> {
        self.check_writable(scope)?;
        let answer = match self.own_config(scope) {
            None if !scope.is_empty() => {
                return Err(Code::UnknownSubject.because(format!("{scope} has no configuration of its own")));
            }
            _ => self.config(scope),
        };
        Ok(Change {
            records: self.tombstones(&Key::Config(scope.to_owned())).collect(),
            answer,
        })
    }

    /// # Errors
    /// If `IMPORT` is not forced on a scope that has versions.
    pub fn set_mode(&self, scope: &str, mode: Mode, is_forced: bool) -> Result<Change<()>, Error> {
        check_scope(scope)?;
        let mut records = Vec::new();
        if mode == Mode::Import && self.mode(scope) != Mode::Import && !is_forced {
            if let Some(live) = self.in_scope(scope).find(|it| !it.is_deleted) {
                let reason = format!(
                    "subject {} has versions; add `force=true` to import beside them",
                    live.subject
                );
                return Err(Code::NotPermitted.because(reason));
            }
            records = self.removal(&Vec::from_iter(self.in_scope(scope)))?;
            records.push(Key::ClearSubject(scope.to_owned()).with(json!({})));
        }
        records.push(Key::Mode(scope.to_owned()).with(json!({ "mode": mode })));
        Ok(Change { records, answer: () })
    }

    /// With `is_recursive`, the subjects of a context lose theirs too. The answer is the mode before.
    ///
    /// # Errors
    /// If a subject has none.
    pub fn delete_mode(&self, scope: &str, is_recursive: bool) -> Result<Change<Mode>, Error> {
        let is_inside = |name: &&String| {
            *name == scope || (is_recursive && is_context(scope) && context_of(name) == context_of(scope))
        };
        let records = Vec::from_iter(
            self.modes
                .keys()
                .filter(is_inside)
                .flat_map(|it| self.tombstones(&Key::Mode(it.clone()))),
        );
        if records.is_empty() && !is_context(scope) {
            return Err(Code::UnknownSubject.because(format!("{scope} has no mode of its own")));
        }
        Ok(Change {
            records,
            answer: self.own_mode(scope).unwrap_or_default(),
        })
    }

    pub(super) fn check_writable(&self, scope: &str) -> Result<(), Error> {
        let what = if scope.is_empty() { "the registry" } else { scope };
        match self.mode(scope) {
            Mode::Readwrite | Mode::Import => Ok(()),
            mode => Err(Code::NotPermitted.because(format!("{what} is in the mode {}", mode.name()))),
        }
    }
}

fn layers(scope: &str) -> [String; 3] {
    [
        scope.to_owned(),
        in_context(context_of(scope), ""),
        GLOBAL_SCOPE.to_owned(),
    ]
}
