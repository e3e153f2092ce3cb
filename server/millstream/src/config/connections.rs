//! Reads the connections of a node, from `millstream.connections.file` and from `--connection`, and keeps them current.
//!
//! A mistake stops a node from starting. A running node keeps its earlier connections, and reports the mistake in its health.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, anyhow, ensure};
use bucket::Bucket;
use clap::Args;
use client::Connector;
use config::security::TlsSettings;
use config::{BrokerSettings, Configs};
use connector::postgres::Address;
use connector::{Connection, ConnectionError, Sender, Setting, TLS_PREFIX};
use deployment::pipeline::PipelineName;
use processors::connections::{Connections, Database, Endpoint, Outside};
use tls::{Tls, Usage};
use tracing::{info, warn};

use super::{placeholders, read_properties};
use crate::protection::RELOAD_INTERVAL;

const PROVIDERS_KEY: &str = "config.providers";
/// For a node that lists no providers of its own.
const BUILT_IN_PROVIDERS: &str = "env,file,directory";
const CONNECTIONS_MAX: usize = 1_000;

#[derive(Args, Debug, Default)]
pub(crate) struct ConnectionArgs {
    /// Let sinks call this URL under this name. For headers and secrets, use millstream.connections.file.
    #[arg(long = "connection", value_name = "NAME=URL")]
    urls: Vec<config::Setting>,
}

/// Where a node's connections come from.
pub(crate) struct ConnectionSource {
    file: Option<PathBuf>,
    /// The keys that the arguments stand for.
    given: Configs,
    /// The node's `config.providers.*`, with their limits.
    providers: Configs,
    loaded: BTreeMap<String, Loaded>,
    connections: Arc<Connections>,
}

/// The keys of one connection, without its name.
type Settings = BTreeMap<String, Setting>;

#[derive(Clone)]
struct Loaded {
    settings: Settings,
    tls: Option<Arc<Tls>>,
    outside: Outside,
}

impl ConnectionSource {
    /// `node` has the node's keys.
    pub(crate) fn load(args: &ConnectionArgs, settings: &BrokerSettings, node: &Configs) -> anyhow::Result<Self> {
        let mut providers = node.clone();
        providers.retain(|key, _| key.starts_with(PROVIDERS_KEY));
        providers
            .entry(PROVIDERS_KEY.to_owned())
            .or_insert_with(|| BUILT_IN_PROVIDERS.to_owned());

        let mut source = ConnectionSource {
            file: settings.connections_file.as_ref().map(PathBuf::from),
            given: args
                .urls
                .iter()
                .map(|url| (format!("{}.url", url.name), url.value.clone()))
                .collect(),
            providers,
            loaded: BTreeMap::new(),
            connections: Arc::default(),
        };
        source.read().context("invalid connections")?;
        Ok(source)
    }

    /// Call it inside the runtime.
    pub(crate) fn follow(self) -> Arc<Connections> {
        let connections = self.connections.clone();
        if self.file.is_some() || !self.given.is_empty() {
            tokio::spawn(self.keep_current());
        }
        connections
    }

    async fn keep_current(mut self) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            self.connections.close_idle_sockets();

            let reading = tokio::task::spawn_blocking(move || {
                let failure = self.read().err().map(|error| format!("{error:#}"));
                (self, failure)
            });
            let failure;
            (self, failure) = match reading.await {
                Ok(read) => read,
                Err(_) => return,
            };

            if let Some(error) = failure.as_ref().filter(|_| failure != self.connections.failure()) {
                warn!(error, "cannot read the connections again; keeping the earlier ones");
            }
            self.connections.set_failure(failure);
        }
    }

    /// Changes nothing if one of them is invalid.
    fn read(&mut self) -> anyhow::Result<()> {
        let mut loaded = BTreeMap::new();
        for (name, settings) in self.read_settings()? {
            let connection = match self.loaded.get(&name).filter(|known| known.settings == settings) {
                Some(known) => known.clone().with_current_stores(),
                None => Loaded::new(&name, settings),
            };
            let connection = connection.with_context(|| format!("connection {name}"))?;
            loaded.insert(name, connection);
        }

        for (name, connection) in &loaded {
            if self
                .loaded
                .get(name)
                .is_none_or(|known| known.settings != connection.settings)
            {
                info!(connection = name, "connection loaded");
            }
        }
        let connections = loaded
            .iter()
            .map(|(name, connection)| (name.clone(), connection.outside.clone()));
        self.connections.replace(connections.collect());
        self.loaded = loaded;
        Ok(())
    }

    fn read_settings(&self) -> anyhow::Result<BTreeMap<String, Settings>> {
        let mut values = match &self.file {
            Some(file) => read_properties(file)?.values().clone(),
            None => Configs::new(),
        };
        values.extend(self.given.clone());

        let mut connections: BTreeMap<String, Settings> = BTreeMap::new();
        for (key, value) in values {
            // A line that is no key may be the second line of a secret, so the message does not quote it.
            let parts = key.split_once('.').filter(|(name, _)| PipelineName::new(name).is_ok());
            let (name, own_key) = parts
                .context("each key must be NAME.KEY, such as crm.url, with a name of letters, digits, '_' and '-'")?;

            let (text, resolved) = placeholders::expand_with_parts(&value, true, &self.providers)
                .with_context(|| format!("invalid value for {key}"))?;
            let setting = Setting { text, resolved };
            connections
                .entry(name.to_owned())
                .or_default()
                .insert(own_key.to_owned(), setting);
        }

        ensure!(
            connections.len() <= CONNECTIONS_MAX,
            "there are more than {CONNECTIONS_MAX} connections"
        );
        Ok(connections)
    }
}

impl Loaded {
    fn new(name: &str, settings: Settings) -> anyhow::Result<Self> {
        if let Some(secrets) = settings.get("secrets").filter(|_| settings.len() == 1) {
            let sender = Sender::read(&secrets.text).map_err(|problem| anyhow!("{name}.secrets {problem}"))?;
            return Ok(Loaded {
                settings,
                tls: None,
                outside: Outside::Sender(Arc::new(sender)),
            });
        }

        let invalid = |error: ConnectionError| anyhow!("{name}.{error}");
        let url = settings.get("url").map_or("", |url| &url.text);
        let tls;
        let outside = if Address::is_meant_by(url) {
            let address = Address::read(&settings).map_err(invalid)?;
            tls = load_tls(&settings, address.is_secure)?;
            Outside::Database(Arc::new(Database::new(address, Connector::new(tls.clone(), None))))
        } else if bucket::Settings::is_for(url) {
            let pairs = settings
                .iter()
                .map(|(key, setting)| (key.as_str(), setting.text.as_str()));
            let read = bucket::Settings::read(pairs).map_err(|error| anyhow!("{name}.{error}"))?;
            tls = load_tls(&settings, read.needs_tls())?;
            Outside::Bucket(Arc::new(Bucket::new(read, Connector::new(tls.clone(), None))?))
        } else {
            let connection = Connection::read(&settings).map_err(invalid)?;
            tls = load_tls(&settings, connection.is_secure)?;
            Outside::Receiver(Arc::new(Endpoint::new(connection, Connector::new(tls.clone(), None))))
        };
        Ok(Loaded { settings, tls, outside })
    }

    fn with_current_stores(self) -> anyhow::Result<Self> {
        let usage = Usage {
            is_served: false,
            is_between_nodes: false,
            hosts: Vec::new(),
            has_node_rights: &|_| true,
        };
        if let Some(tls) = &self.tls {
            tls.reload(None, &usage)?;
        }
        Ok(self)
    }
}

fn load_tls(settings: &Settings, is_secure: bool) -> anyhow::Result<Option<Arc<Tls>>> {
    if !is_secure {
        return Ok(None);
    }

    let keys = settings.iter().filter(|(key, _)| key.starts_with(TLS_PREFIX));
    let keys = keys.map(|(key, setting)| (key.clone(), setting.text.clone())).collect();
    Ok(Some(Arc::new(Tls::load(&TlsSettings::of_client(&keys)?)?)))
}
