//! Merges the configuration file, the environment and the command line into a broker's static configuration.
//!
//! The environment overrides the file, and `--set` overrides both. The caller reads the sources; this module does no I/O.

mod environment;
mod file;
mod single_node;
mod zookeeper_mode;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fmt;

use crate::broker_settings::RACK_AWARE_SELECTOR;
use crate::error::{ConfigError, cut};
use crate::layers::{BrokerConfigs, Configs, without_secrets};
use crate::names::{self, Notice};
use crate::protection;
use crate::security::KAFKA_CLASSES;
use environment::Variable;
use file::parse_properties;

pub use file::decode_text;
pub use single_node::DEFAULT_LOG_DIRECTORY;

/// One `key=value` setting from the command line.
#[derive(Clone, PartialEq, Eq)]
pub struct Setting {
    pub name: String,
    pub value: String,
}

impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pair = Configs::from([(self.name.clone(), self.value.clone())]);
        without_secrets(&pair).fmt(f)
    }
}

impl std::str::FromStr for Setting {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        match text.split_once('=') {
            Some((name, value)) if !name.trim().is_empty() => Ok(Setting {
                name: name.trim().to_owned(),
                value: value.trim().to_owned(),
            }),
            _ => Err(ConfigError::plain(format!("{} is not KEY=VALUE", cut(text)))),
        }
    }
}

/// A node's startup configuration and the warnings about it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Loaded {
    pub configs: BrokerConfigs,
    pub notices: Vec<Notice>,
    /// `listeners` had no controller listener, so one was added. See [`ServerProperties::with_controller_port`].
    pub has_added_controller: bool,
    /// The operator set `controller.quorum.voters` or `controller.quorum.bootstrap.servers`. Otherwise the latter holds
    /// the node's own controller address.
    pub names_controllers: bool,
}

/// The merged configuration sources of a node.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct ServerProperties {
    values: Configs,
    /// The keys of the configuration file; `None` without a file.
    file_keys: Option<BTreeSet<String>>,
    ignored_variables: Vec<String>,
    controller_port: u16,
}

impl fmt::Debug for ServerProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServerProperties")
            .field(&without_secrets(&self.values))
            .finish()
    }
}

impl ServerProperties {
    /// Starts without a file. Loading then fills in everything that a single node needs.
    #[must_use]
    pub fn single_node() -> Self {
        ServerProperties::default()
    }

    /// Starts with the text of a properties file.
    ///
    /// # Errors
    /// If the text is malformed.
    pub fn from_file(text: &str) -> Result<Self, ConfigError> {
        let values = parse_properties(text)?;
        Ok(ServerProperties {
            file_keys: Some(values.keys().cloned().collect()),
            values,
            ..ServerProperties::default()
        })
    }

    /// The values that were given so far.
    #[must_use]
    pub fn values(&self) -> &Configs {
        &self.values
    }

    /// Adds variables such as `MILLSTREAM_LOG_SEGMENT_BYTES`.
    ///
    /// # Errors
    /// If a variable looks like a misspelt key, or sets a key to a value that is not UTF-8.
    pub fn with_environment<S: AsRef<OsStr>>(
        mut self,
        variables: impl IntoIterator<Item = (S, S)>,
    ) -> Result<Self, ConfigError> {
        // Sorted, so that the same variable always wins when two name one key.
        let variables: BTreeMap<String, S> = variables
            .into_iter()
            .map(|(name, value)| (name.as_ref().to_string_lossy().into_owned(), value))
            .collect();
        for (variable, value) in variables {
            match environment::classify(&variable)? {
                Variable::Key(name) => {
                    let not_text =
                        || ConfigError::plain(format!("environment variable {} is not valid UTF-8", cut(&variable)));
                    // An environment file from Windows leaves a carriage return at the end.
                    self.values
                        .insert(name, value.as_ref().to_str().ok_or_else(not_text)?.trim().to_owned());
                }
                Variable::Ignored => self.ignored_variables.push(cut(&variable)),
                Variable::Unrelated => {}
            }
        }
        Ok(self)
    }

    /// Adds command line settings. The last value of a key wins.
    #[must_use]
    pub fn with_settings(mut self, settings: impl IntoIterator<Item = Setting>) -> Self {
        self.values
            .extend(settings.into_iter().map(|setting| (setting.name, setting.value)));
        self
    }

    /// Sets the loopback port for the controller in case `listeners` has no controller listener. The default is 0.
    #[must_use]
    pub fn with_controller_port(mut self, port: u16) -> Self {
        self.controller_port = port;
        self
    }

    /// Checks the key names, fills in what a single node lacks, and returns the broker's static configuration.
    ///
    /// # Errors
    /// If a key is misspelt, or asks for protection that the node cannot enforce.
    pub fn load(mut self) -> Result<Loaded, ConfigError> {
        // A misspelt key is reported first, because it may be the one that is missing here.
        let is_enforceable = protection::check(&self.values);
        let has_file = self.file_keys.is_some();
        let names_controllers = single_node::names_controllers(&self.values);
        let is_zookeeper_mode = has_file && !self.values.contains_key("process.roles");
        let adapted = is_zookeeper_mode.then(|| zookeeper_mode::adapt(&mut self.values));
        let (mut notices, is_secured) = (Vec::new(), protection::asks_for_security(&self.values));
        for (name, value) in &self.values {
            match names::notice(name) {
                Ok(_) if name == "replica.selector.class" && !["", RACK_AWARE_SELECTOR].contains(&value.as_str()) => {
                    notices.push(Notice::NotApplicable(name.clone()));
                }
                _ if name == protection::CLIENT_PROTOCOL => {
                    notices.push(Notice::Ignored(
                        name.clone(),
                        "it is a client setting, and each listener has its own protocol",
                    ));
                }
                Ok(None) if !is_secured && protection::is_security_key(name) => {
                    notices.push(Notice::Ignored(name.clone(), "no listener uses TLS or SASL"));
                }
                Ok(None) if protection::is_for_unknown_listener(&self.values, name) => {
                    notices.push(Notice::Ignored(name.clone(), "no listener has this name"));
                }
                // The node checks the classes that it needs, and has Kafka's own built in.
                Ok(_) if is_secured && name.ends_with(".class") && value.starts_with(KAFKA_CLASSES) => {}
                Ok(notice) => notices.extend(notice),
                Err(ConfigError::Unknown { hint: None, .. }) if self.may_be_foreign(name) => {
                    notices.push(Notice::Unknown(cut(name)))
                }
                Err(error) => return Err(error),
            }
        }
        is_enforceable?;
        if !self.ignored_variables.is_empty() {
            notices.push(Notice::IgnoredVariables(self.ignored_variables));
        }
        notices.extend(adapted.into_iter().flatten());
        let mut has_added_controller = false;
        if !has_file || single_node::is_partial(&self.values) {
            has_added_controller = single_node::complete(&mut self.values, has_file, self.controller_port);
        }
        Ok(Loaded {
            configs: BrokerConfigs::from_static(self.values),
            notices,
            has_added_controller,
            names_controllers,
        })
    }

    /// Whether an unknown key may belong to a Kafka plugin or distribution. Kafka ignores such keys in its file. A name that
    /// is not dotted words means that the file is in another format.
    fn may_be_foreign(&self, name: &str) -> bool {
        self.file_keys.as_ref().is_some_and(|keys| keys.contains(name))
            && name.contains('.')
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
            && !name.starts_with("millstream.")
            && !protection::looks_protective(name)
    }
}

#[cfg(test)]
mod tests;
