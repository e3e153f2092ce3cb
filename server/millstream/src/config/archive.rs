//! Opens the archive that a node's keys `millstream.archive.*` describe.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use bucket::Bucket;
use client::Connector;
use config::security::TlsSettings;
use config::{ARCHIVE_PREFIX, ARCHIVE_RATE_KEY, Configs};
use tls::Tls;

use super::{ServeArgs, merge_sources};

/// The archive of a node, if it has one. Touches neither the network nor the store.
pub(crate) fn of_node(configs: &Configs) -> anyhow::Result<Option<Bucket>> {
    let keys = bucket_keys(configs);
    if keys.contains_key("url") {
        return open(configs, None).map(Some);
    }

    let is_enabled = configs
        .get("millstream.backup.enable")
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    match keys.keys().next() {
        Some(key) => bail!("{ARCHIVE_PREFIX}{key} needs {ARCHIVE_PREFIX}url"),
        None if is_enabled => bail!("millstream.backup.enable needs {ARCHIVE_PREFIX}url"),
        None => Ok(None),
    }
}

/// For a command that reads an archive without a cluster. The environment can give keys too, as for a node.
pub(crate) fn open_for_command(file: Option<&Path>, url: Option<&str>) -> anyhow::Result<Bucket> {
    let args = ServeArgs {
        config: file.map(Path::to_owned),
        ..ServeArgs::default()
    };
    open(merge_sources(&args)?.values(), url)
}

/// With `other_url`, the keys give only the endpoint and the credentials. A directory needs neither.
pub(crate) fn open(configs: &Configs, other_url: Option<&str>) -> anyhow::Result<Bucket> {
    let mut keys = bucket_keys(configs);
    if let Some(url) = other_url {
        keys.retain(|_, _| !url.trim_start().starts_with("file:"));
        keys.insert("url".to_owned(), url.to_owned());
    }

    let pairs = keys.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    let settings = bucket::Settings::read(pairs).map_err(|error| match other_url {
        Some(_) if error.key == "url" => anyhow!("--from {}", error.problem),
        _ => anyhow!("{ARCHIVE_PREFIX}{error}"),
    })?;

    let tls = settings.needs_tls().then(|| load_tls(&keys)).transpose();
    let tls = tls.with_context(|| format!("invalid keys {ARCHIVE_PREFIX}ssl.*"))?;
    Ok(Bucket::new(settings, Connector::new(tls, None))?)
}

/// Without their prefix. An empty value counts as none, because that is what a placeholder gives for a variable without a value.
fn bucket_keys(configs: &Configs) -> Configs {
    let set = configs
        .iter()
        .filter(|(key, value)| *key != ARCHIVE_RATE_KEY && !value.trim().is_empty());
    set.filter_map(|(key, value)| Some((key.strip_prefix(ARCHIVE_PREFIX)?.to_owned(), value.clone())))
        .collect()
}

fn load_tls(keys: &Configs) -> anyhow::Result<Arc<Tls>> {
    Ok(Arc::new(Tls::load(&TlsSettings::of_client(keys)?)?))
}
