//! A worker's settings and its data directory.

use std::fs::{self, File, TryLockError};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;
use config::security::{ClientAuth, HTTP_LISTENER, SecuritySettings};
use config::{
    AUTHORIZER, AUTHORIZER_KEYS, BrokerSettings, STANDARD_AUTHORIZER, Scope, ServerProperties, Setting, all, hint,
    lookup,
};
use model::BrokerId;
use quorum::exchange::LOG_FOLDER;

use super::connections::ConnectionArgs;
use super::holds_data;
use crate::directories::draw;

/// A worker has an HTTP API, plugins and nothing else of a broker.
const KEY_PREFIX: &str = "millstream.http.";
const PLUGIN_PREFIX: &str = "millstream.plugin.";
const MEMORY_KEY: &str = "millstream.memory.bytes";
const CONNECTIONS_KEY: &str = "millstream.connections.file";
const WEBHOOKS_KEY: &str = "millstream.webhook.listeners";
const TLS_PREFIX: &str = "listener.name.http.ssl.";
const LOGINS_KEY: &str = "millstream.http.authentication";
const ID_FILE: &str = "worker.id";
const ID_FILE_BYTES_MAX: u64 = 64;
/// Six digits set a worker's id apart from those of brokers. The group detects two that are equal.
const ID_MIN: i32 = 100_000;
const ID_COUNT: i32 = 900_000;

/// The arguments of `worker`.
#[derive(Args, Debug)]
pub(crate) struct WorkerArgs {
    /// Directory for the worker's id, and for its copies of modules and state. Each worker needs its own.
    #[arg(long, value_name = "DIR", default_value = "./millstream-worker")]
    pub(crate) data_dir: PathBuf,
    /// Set a configuration key of the HTTP API or of plugins, such as millstream.http.listeners. Overrides the environment.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<Setting>,
    #[command(flatten)]
    pub(crate) connections: ConnectionArgs,
}

impl WorkerArgs {
    /// Only the settings of the HTTP API and of plugins mean anything. With logins, the worker also has an authorizer.
    pub(crate) fn settings(&self) -> anyhow::Result<(BrokerSettings, SecuritySettings)> {
        for setting in &self.settings {
            check_key(&setting.name)?;
        }
        // An image or a service may set variables for a broker too.
        let environment = ServerProperties::single_node().with_environment(std::env::vars_os())?;
        let inherited = environment.values().clone().into_iter();
        let inherited = inherited.map(|(name, value)| Setting { name, value });
        let mut properties = ServerProperties::single_node()
            .with_settings(inherited.filter(|it| {
                [
                    KEY_PREFIX,
                    PLUGIN_PREFIX,
                    MEMORY_KEY,
                    CONNECTIONS_KEY,
                    WEBHOOKS_KEY,
                    TLS_PREFIX,
                ]
                .iter()
                .any(|prefix| it.name.starts_with(prefix))
            }))
            .with_settings(self.settings.iter().cloned());
        let values = properties.values();
        if values
            .get(LOGINS_KEY)
            .is_some_and(|it| !["", "none"].contains(&it.trim()))
        {
            let (name, value) = (AUTHORIZER.to_owned(), STANDARD_AUTHORIZER.to_owned());
            properties = properties.with_settings([Setting { name, value }]);
        } else if let Some(key) = AUTHORIZER_KEYS.iter().find(|it| values.contains_key(**it)) {
            bail!("{key} needs {LOGINS_KEY}=required");
        }
        let configs = properties.load()?.configs;
        let settings = BrokerSettings::resolve(&configs)?;
        let security = SecuritySettings::resolve(&configs, &settings)?;
        let tls = security.listeners.get(HTTP_LISTENER).and_then(|it| it.tls.as_ref());
        ensure!(
            security.http.oauth.is_none() && tls.is_none_or(|it| it.client_auth == ClientAuth::None),
            "a worker takes no client certificates and no tokens: its callers log in with their Kafka passwords"
        );
        ensure!(
            settings.http_listeners.iter().all(|it| it.has_tls == tls.is_some()),
            "a worker's listeners must be all https or all http, like those of the other workers"
        );
        Ok((settings, security))
    }
}

fn check_key(name: &str) -> anyhow::Result<()> {
    let keys = Vec::from_iter(all(Scope::Broker).map(|key| key.name).filter(|key| {
        key.starts_with(KEY_PREFIX)
            || key.starts_with(PLUGIN_PREFIX)
            || [MEMORY_KEY, CONNECTIONS_KEY, WEBHOOKS_KEY].contains(key)
    }));
    if keys.contains(&name) || name.starts_with(TLS_PREFIX) || AUTHORIZER_KEYS.contains(&name) {
        return Ok(());
    }
    let advice = match hint(Scope::Broker, name) {
        _ if name == "bootstrap.servers" => "use --bootstrap".to_owned(),
        _ if name.starts_with("schema.registry.") => "put it into the file of --command-config".to_owned(),
        _ if ["security.", "sasl.", "ssl."].iter().any(|it| name.starts_with(it)) => {
            format!("for Kafka, put it into the file of --command-config; for HTTPS, use {TLS_PREFIX}*")
        }
        _ if lookup(Scope::Broker, name).is_some() => "that key configures a broker, and a worker runs none".to_owned(),
        Some(hint) if hint.contains(KEY_PREFIX) => hint,
        _ => "that key is unknown".to_owned(),
    };
    bail!(
        "a worker does not take {name}: {advice} (its keys are {})",
        keys.join(", ")
    )
}

/// The file with a worker's id. Its lock keeps a second worker out of the directory.
pub(crate) struct IdFile {
    file: File,
    path: PathBuf,
}

impl IdFile {
    pub(crate) fn open(directory: &Path) -> anyhow::Result<Self> {
        ensure!(
            !holds_data(&directory.join(LOG_FOLDER)),
            "{} is the data directory of a broker: give the worker another --data-dir",
            directory.display()
        );
        let path = directory.join(ID_FILE);
        let opened = fs::create_dir_all(directory).and_then(|()| {
            File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .open(&path)
        });
        let file = opened.with_context(|| format!("cannot open {}", path.display()))?;
        match file.try_lock() {
            Ok(()) => Ok(IdFile { file, path }),
            Err(TryLockError::WouldBlock) => {
                bail!(
                    "another worker is using {}: give each its own --data-dir",
                    directory.display()
                )
            }
            Err(TryLockError::Error(error)) => Err(error).with_context(|| format!("cannot lock {}", path.display())),
        }
    }

    /// No state depends on the id, so a missing or damaged one is replaced.
    pub(crate) fn read(&self) -> anyhow::Result<BrokerId> {
        let mut text = String::new();
        let read = (&self.file).take(ID_FILE_BYTES_MAX).read_to_string(&mut text);
        match read.ok().and_then(|_| BrokerId::from_wire(text.trim().parse().ok()?)) {
            Some(id) => Ok(id),
            None => self.renew(),
        }
    }

    pub(crate) fn renew(&self) -> anyhow::Result<BrokerId> {
        let [a, b, c, d, ..] = *draw()?.as_bytes();
        let id = BrokerId::new(ID_MIN + i32::from_be_bytes([a, b, c, d]).rem_euclid(ID_COUNT));
        let text = format!("{id}\n");
        let written = self
            .file
            .set_len(0)
            .and_then(|()| self.file.write_all_at(text.as_bytes(), 0));
        written.with_context(|| format!("cannot write {}", self.path.display()))?;
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_a_worker_does_not_take_is_refused_with_a_hint() {
        check_key("millstream.http.listeners").unwrap();
        for (key, advice) in [
            ("millstream.http.listener", "did you mean millstream.http.listeners?"),
            ("num.partitions", "configures a broker"),
            ("bootstrap.servers", "use --bootstrap"),
            ("security.protocol", "--command-config"),
            ("schema.registry.url", "--command-config"),
            ("colour", "is unknown"),
        ] {
            let refusal = check_key(key).unwrap_err().to_string();
            assert!(refusal.contains(advice), "{refusal}");
        }
    }

    #[test]
    fn a_directory_keeps_its_id_and_takes_one_worker_at_a_time() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(ID_FILE), b"\xffdamaged").unwrap();
        let first = IdFile::open(directory.path()).unwrap();
        let id = first.read().unwrap();
        let refusal = IdFile::open(directory.path()).err().unwrap().to_string();
        assert!(refusal.contains("another worker"), "{refusal}");
        drop(first);
        assert_eq!(IdFile::open(directory.path()).unwrap().read().unwrap(), id);
    }
}
