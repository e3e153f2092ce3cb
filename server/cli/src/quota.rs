//! `quota set|remove|list`: manages the same client quotas as `kafka-configs`.

use anyhow::ensure;
use clap::{Args, Subcommand};
use client::admin::{QuotaEntity, quota_entity, quota_names};
use security::quotas::QuotaKind;
use serde_json::json;

use crate::options::{ClusterArgs, OutputArgs, Session};
use crate::output::{Table, counted, print_json, tell};

const EXAMPLES: &str = "\
Keys, each per second and broker:
  producer_byte_rate, consumer_byte_rate  bytes
  request_percentage                      percent of one thread
  controller_mutation_rate                partitions that are created or deleted
  connection_creation_rate                new connections, only with --ip

Examples:
  millstream quota set --user billing consumer_byte_rate=1048576
  millstream quota set --user '*' --client-id http producer_byte_rate=500000";

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Set quotas of a user, a client ID, both, or an IP address.
    #[command(after_help = EXAMPLES)]
    Set {
        #[command(flatten)]
        entity: Entity,
        /// The quotas.
        #[arg(required = true, value_name = "KEY=VALUE", value_parser = setting)]
        values: Vec<(String, Option<f64>)>,
    },
    /// Remove quotas.
    Remove {
        #[command(flatten)]
        entity: Entity,
        /// The keys to remove. Defaults to all.
        #[arg(value_name = "KEY", value_parser = key)]
        keys: Vec<String>,
    },
    /// List quotas.
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// Whom a quota is for.
#[derive(Args, Debug)]
#[group(required = true)]
pub struct Entity {
    /// User name. Here and below, * gives each one without an entry a quota of its own.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Client ID. HTTP requests have `http`, and a processor has `processor:NAME`.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// IP address.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["user", "client_id"])]
    ip: Option<String>,
}

impl From<Entity> for QuotaEntity {
    fn from(Entity { user, client_id, ip }: Entity) -> Self {
        quota_entity([user, client_id, ip])
    }
}

fn key(text: &str) -> Result<String, String> {
    let keys = QuotaKind::ALL.map(QuotaKind::key);
    let known = QuotaKind::from_key(&text.replace(['-', '.'], "_"));
    Ok(known
        .ok_or_else(|| format!("expected one of {}", keys.join(", ")))?
        .key()
        .to_owned())
}

fn setting(text: &str) -> Result<(String, Option<f64>), String> {
    let (name, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    let value = value
        .parse()
        .map_err(|_| "expected a number without a unit, such as 1048576");
    Ok((key(name)?, Some(value?)))
}

pub(crate) async fn run(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    let Session { client, context } = cluster.connect().await?;
    match verb {
        Verb::Set { entity, values } => {
            client.alter_quotas(&context, &entity.into(), &values).await?;
            tell(&format!("set {}", counted(values.len(), "quota")));
            Ok(())
        }
        Verb::Remove { entity, keys } => {
            let entity = QuotaEntity::from(entity);
            let stored = client.list_quotas(&context).await?.remove(&entity).unwrap_or_default();
            let removed = stored.into_keys().filter(|it| keys.is_empty() || keys.contains(it));
            let removed = Vec::from_iter(removed.map(|key| (key, None)));
            ensure!(!removed.is_empty(), "no such quota exists; see `millstream quota list`");
            client.alter_quotas(&context, &entity, &removed).await?;
            tell(&format!("removed {}", counted(removed.len(), "quota")));
            Ok(())
        }
        Verb::List { output } => {
            let quotas = client.list_quotas(&context).await?;
            let rows = quotas.iter().flat_map(|(entity, values)| {
                let names = quota_names(entity);
                values.iter().map(move |(key, value)| (names, key, value))
            });
            if output.is_json() {
                let documents = rows.map(|([user, client_id, ip], key, value)| {
                    json!({"user": user, "client_id": client_id, "ip": ip, "key": key, "value": value})
                });
                return print_json(&documents.collect());
            }
            Table::of(&Vec::from_iter(rows))
                .column("USER", |it| it.0[0].unwrap_or("-"))
                .column("CLIENT ID", |it| it.0[1].unwrap_or("-"))
                .column("IP", |it| it.0[2].unwrap_or("-"))
                .column("KEY", |it| it.1)
                .column("VALUE", |it| it.2)
                .print()
        }
    }
}
