//! `config describe|set|unset`: the configuration of a topic, a broker, all brokers or a group.

use clap::{Args, Subcommand};
use client::admin::{ConfigChange, ConfigEntry, ConfigResource, ConfigSource};
use model::{BrokerId, GroupId, TopicName};
use serde_json::json;

use crate::options::{ClusterArgs, OutputArgs, Session};
use crate::output::{Table, print_json, tell};

const SET_EXAMPLES: &str = "\
Example:
  millstream config set --topic orders retention.ms=86400000";

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Show configuration values and their sources.
    Describe {
        #[command(flatten)]
        resource: ResourceArgs,
        /// Keys to show. Default: the keys that were set dynamically.
        keys: Vec<String>,
        /// Include keys with default or static values.
        #[arg(short, long)]
        all: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Set configuration values.
    #[command(after_help = SET_EXAMPLES)]
    Set {
        #[command(flatten)]
        resource: ResourceArgs,
        /// Values to set.
        #[arg(required = true, value_name = "KEY=VALUE", value_parser = key_value)]
        settings: Vec<(String, String)>,
        /// Validate the change without applying it.
        #[arg(long)]
        dry_run: bool,
    },
    /// Reset configuration keys to their defaults.
    Unset {
        #[command(flatten)]
        resource: ResourceArgs,
        /// Keys to reset.
        #[arg(required = true, value_name = "KEY")]
        keys: Vec<String>,
        /// Validate the change without applying it.
        #[arg(long)]
        dry_run: bool,
    },
}

/// The resource to configure.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub struct ResourceArgs {
    /// Select a topic.
    #[arg(long, value_name = "NAME", value_parser = topic_name)]
    topic: Option<TopicName>,
    /// Select a broker.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    broker: Option<i32>,
    /// Select the cluster-wide defaults, which apply to every broker without its own value.
    #[arg(long)]
    all_brokers: bool,
    /// Select a consumer group.
    #[arg(long, value_name = "ID", value_parser = group_id)]
    group: Option<GroupId>,
}

impl ResourceArgs {
    fn resource(&self) -> ConfigResource {
        match (&self.topic, self.broker, &self.group) {
            (Some(name), _, _) => ConfigResource::Topic(name.clone()),
            (_, Some(id), _) => ConfigResource::Broker(BrokerId::new(id)),
            (_, _, Some(id)) => ConfigResource::Group(id.clone()),
            (None, None, None) => ConfigResource::BrokerDefault,
        }
    }
}

pub fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

pub fn topic_name(text: &str) -> Result<TopicName, String> {
    TopicName::new(text).map_err(|error| error.to_string())
}

pub fn group_id(text: &str) -> Result<GroupId, String> {
    GroupId::new(text).ok_or_else(|| "the group ID must not be empty".to_owned())
}

pub(crate) async fn run(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    let session = cluster.connect().await?;
    match verb {
        Verb::Describe {
            resource,
            keys,
            all,
            output,
        } => {
            let keys = (!keys.is_empty()).then_some(keys);
            let Session { client, context } = &session;
            let mut entries = client
                .describe_configs(context, &resource.resource(), keys.as_deref())
                .await?;
            if !all && keys.is_none() {
                entries.retain(is_set);
            }
            show(&entries, output)
        }
        Verb::Set {
            resource,
            settings,
            dry_run,
        } => {
            let changes: Vec<_> = settings
                .into_iter()
                .map(|(key, value)| ConfigChange::Set(key, value))
                .collect();
            alter(&session, &resource.resource(), &changes, dry_run).await
        }
        Verb::Unset {
            resource,
            keys,
            dry_run,
        } => {
            let changes: Vec<_> = keys.into_iter().map(ConfigChange::Unset).collect();
            alter(&session, &resource.resource(), &changes, dry_run).await
        }
    }
}

pub(crate) fn is_set(entry: &ConfigEntry) -> bool {
    !matches!(entry.source, ConfigSource::Default | ConfigSource::StaticBroker)
}

pub(crate) async fn alter(
    session: &Session,
    resource: &ConfigResource,
    changes: &[ConfigChange],
    dry_run: bool,
) -> anyhow::Result<()> {
    session
        .client
        .alter_configs(&session.context, resource, changes, dry_run)
        .await?;
    tell(if dry_run {
        "configuration would be changed (dry run)"
    } else {
        "configuration changed"
    });
    Ok(())
}

fn show(entries: &[ConfigEntry], output: OutputArgs) -> anyhow::Result<()> {
    if output.is_json() {
        return print_json(&entries.iter().map(entry_json).collect());
    }
    print_entries(entries)
}

pub(crate) fn print_entries(entries: &[ConfigEntry]) -> anyhow::Result<()> {
    Table::of(entries)
        .column("KEY", |entry| &entry.name)
        .column("VALUE", |entry| match &entry.value {
            Some(value) => value.as_str(),
            None if entry.sensitive => "(hidden)",
            None => "-",
        })
        .column("SOURCE", |entry| entry.source.name())
        .print()
}

pub(crate) fn entry_json(entry: &ConfigEntry) -> serde_json::Value {
    json!({
        "name": entry.name,
        "value": entry.value,
        "source": entry.source.name(),
        "read_only": entry.read_only,
        "sensitive": entry.sensitive,
    })
}
