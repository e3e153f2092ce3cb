//! `topic`: topic administration.

mod compaction;
mod export;
mod get;
pub mod loading;
pub mod plugins;
mod restore;
mod search;

use std::collections::BTreeMap;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use client::admin::{ConfigChange, ConfigResource, NewTopic, OffsetSpec};
use client::{Error, Isolation, Start, Topic};
use model::{ErrorCode, Offset, PartitionIndex, TopicName, TopicPartition};
use serde_json::json;

use self::compaction::Compaction;
use crate::config::{alter, entry_json, is_set, key_value, print_entries, topic_name};
use crate::http::HttpArgs;
use crate::offset_argument::OffsetArgument;
use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs, Session};
use crate::output::{Table, cell, counted, ignore_closed_pipe, joined, print_json, print_line, tell};

const TRIM_EXAMPLES: &str = "\
Examples:
  millstream topic trim orders --before -7d
  millstream topic trim orders --before 1000 --partitions 0 --yes";

const CREATE_EXAMPLES: &str = "\
Examples:
  millstream topic create orders --partitions 3
  millstream topic create users --config cleanup.policy=compact";

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// List topics.
    List {
        /// Include internal topics.
        #[arg(short, long)]
        internal: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    Create(CreateArgs),
    Describe(DescribeArgs),
    Get(get::GetArgs),
    Search(search::SearchArgs),
    Export(export::ExportArgs),
    Restore(restore::RestoreArgs),
    /// Change a topic's configuration.
    Alter {
        /// Topic name.
        #[arg(value_parser = topic_name)]
        topic: TopicName,
        /// Set a configuration value (repeatable).
        #[arg(short, long, value_name = "KEY=VALUE", value_parser = key_value)]
        set: Vec<(String, String)>,
        /// Reset a configuration key to its default (repeatable).
        #[arg(short, long, value_name = "KEY")]
        unset: Vec<String>,
        /// Validate the request without applying it.
        #[arg(long)]
        dry_run: bool,
    },
    /// Delete topics and all their records.
    Delete {
        /// Topic names.
        #[arg(required = true, value_parser = topic_name)]
        topics: Vec<TopicName>,
        #[command(flatten)]
        confirm: ConfirmArgs,
    },
    /// Add partitions to a topic. New records with an existing key may then go to a different partition.
    AddPartitions {
        /// Topic name.
        #[arg(value_parser = topic_name)]
        topic: TopicName,
        /// Total number of partitions after the change.
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
        total: u32,
        /// Validate the request without applying it.
        #[arg(long)]
        dry_run: bool,
    },
    Trim(TrimArgs),
}

/// Delete a topic's oldest records.
#[derive(Args, Debug)]
#[command(after_help = TRIM_EXAMPLES)]
pub struct TrimArgs {
    /// Topic name.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// Delete records before this position: end, an offset, -N (N records before the end), or a time.
    ///
    /// A time is RFC 3339 (UTC if it has no zone), a date, relative such as -90m, or @MILLISECONDS.
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true)]
    before: OffsetArgument,
    /// Partitions to trim, separated by commas. Default: all.
    #[arg(short, long, value_name = "PARTITION", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    partitions: Vec<i32>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Show a topic's partitions, offsets and configuration.
#[derive(Args, Debug)]
pub struct DescribeArgs {
    /// Topic name.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// Include configuration keys with default values.
    #[arg(short, long)]
    all_configs: bool,
    /// Include compaction progress. Uses the HTTP API (--http) and covers the partitions that this node leads.
    #[arg(long)]
    compaction: bool,
    #[command(flatten)]
    api: HttpArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Create topics.
#[derive(Args, Debug)]
#[command(after_help = CREATE_EXAMPLES)]
pub struct CreateArgs {
    /// Topic names.
    #[arg(required = true, value_parser = topic_name)]
    topics: Vec<TopicName>,
    /// Number of partitions. Default: the cluster's num.partitions.
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    partitions: Option<u32>,
    /// Replication factor. Default: the cluster's default.replication.factor.
    #[arg(short, long, visible_alias = "replication-factor", value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replicas: Option<u16>,
    /// Topic configuration value (repeatable).
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = key_value)]
    configs: Vec<(String, String)>,
    /// Skip topics that already exist.
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the request without applying it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    match verb {
        Verb::List { internal, output } => list(&cluster.connect().await?, internal, output).await,
        Verb::Create(args) => create(&cluster.connect().await?, args).await,
        Verb::Describe(args) => describe(cluster, args).await,
        Verb::Get(args) => get::run(cluster, args).await,
        Verb::Search(args) => search::run(cluster, args).await,
        Verb::Export(args) => export::run(cluster, args).await,
        Verb::Restore(args) => restore::run(&cluster.connect().await?, args).await,
        Verb::Alter {
            topic,
            set,
            unset,
            dry_run,
        } => {
            anyhow::ensure!(
                !set.is_empty() || !unset.is_empty(),
                "nothing to change: use --set or --unset"
            );
            let set = set.into_iter().map(|(key, value)| ConfigChange::Set(key, value));
            let changes: Vec<_> = set.chain(unset.into_iter().map(ConfigChange::Unset)).collect();
            alter(
                &cluster.connect().await?,
                &ConfigResource::Topic(topic),
                &changes,
                dry_run,
            )
            .await
        }
        Verb::Delete { topics, confirm } => delete(cluster, &topics, confirm).await,
        Verb::AddPartitions { topic, total, dry_run } => {
            let Session { client, context } = cluster.connect().await?;
            client.create_partitions(&context, &topic, total, dry_run).await?;
            tell(&format!(
                "{topic} {} {}",
                if dry_run { "would have" } else { "has" },
                counted(total, "partition")
            ));
            Ok(())
        }
        Verb::Trim(args) => trim(&cluster.connect().await?, args).await,
    }
}

async fn list(session: &Session, internal: bool, output: OutputArgs) -> anyhow::Result<()> {
    let mut topics = session.client.list_topics(&session.context).await?;
    topics.retain(|topic| internal || !topic.internal);
    let replicas = |topic: &Topic| {
        topic
            .partitions
            .iter()
            .map(|partition| partition.replicas.len())
            .max()
            .unwrap_or(0)
    };
    if output.is_json() {
        let rows = topics.iter().map(|topic| {
            json!({
                "name": topic.name.as_str(),
                "id": topic.id.to_string(),
                "internal": topic.internal,
                "partitions": topic.partitions.len(),
                "replicas": replicas(topic),
            })
        });
        return print_json(&rows.collect());
    }
    Table::of(&topics)
        .column("TOPIC", |topic| &topic.name)
        .column("PARTITIONS", |topic| topic.partitions.len())
        .column("REPLICAS", replicas)
        .print()
}

async fn create(session: &Session, args: CreateArgs) -> anyhow::Result<()> {
    for name in &args.topics {
        let topic = NewTopic {
            partitions: args.partitions,
            replication_factor: args.replicas,
            configs: args.configs.iter().cloned().collect(),
            ..NewTopic::named(name.clone())
        };
        let created = match session
            .client
            .create_topic(&session.context, &topic, args.dry_run)
            .await
        {
            Err(error) if args.if_not_exists && error.code() == ErrorCode::TopicAlreadyExists => {
                tell(&format!("{name} already exists"));
                continue;
            }
            created => created?,
        };
        if args.output.is_json() {
            ignore_closed_pipe(print_json(&json!({
                "name": name.as_str(),
                "id": created.id.to_string(),
                "partitions": created.partitions,
                "replicas": created.replication_factor,
                "created": !args.dry_run,
            })))?;
        } else {
            let count = created
                .partitions
                .map_or_else(String::new, |count| format!(" with {}", counted(count, "partition")));
            let done = if args.dry_run { "would be created" } else { "created" };
            tell(&format!("{name} {done}{count}"));
        }
    }
    Ok(())
}

async fn describe(cluster: &ClusterArgs, args: DescribeArgs) -> anyhow::Result<()> {
    let name = &args.topic;
    let session = &cluster.connect().await?;
    let Session { client, context } = session;
    let topic = client.describe_topic(context, name).await?;
    let (starts, ends) = tokio::join!(
        offsets(session, &topic, OffsetSpec::Earliest),
        offsets(session, &topic, OffsetSpec::Latest)
    );
    let stable = stable_offsets(session, name, &ends).await;
    warn_of_leaderless(session, &topic).await;
    let mut configs = client
        .describe_configs(context, &ConfigResource::Topic(name.clone()), None)
        .await?;
    configs.retain(|entry| args.all_configs || is_set(entry));
    let compaction = match args.compaction {
        true => Some(Compaction::ask(&args.api.client(cluster).await?, name).await?),
        false => None,
    };
    if args.output.is_json() {
        let partitions: Vec<_> = topic
            .partitions
            .iter()
            .map(|partition| {
                let mut row = json!({
                    "partition": partition.index.get(),
                    "leader": partition.leader.map(|id| id.get()),
                    "leader_epoch": partition.leader_epoch.map(|epoch| epoch.get()),
                    "replicas": ids(&partition.replicas),
                    "in_sync_replicas": ids(&partition.in_sync_replicas),
                    "offline_replicas": ids(&partition.offline_replicas),
                    "start_offset": starts.get(&partition.index),
                    "end_offset": ends.get(&partition.index),
                    "last_stable_offset": stable.get(&partition.index),
                });
                if let Some(compaction) = &compaction {
                    row["compaction"] = compaction.of(partition.index.get());
                }
                row
            })
            .collect();
        return print_json(&json!({
            "name": name.as_str(),
            "id": topic.id.to_string(),
            "internal": topic.internal,
            "partitions": partitions,
            "configs": configs.iter().map(entry_json).collect::<Vec<_>>(),
        }));
    }
    print_line(&format!("topic {name}, id {}\n", topic.id))?;
    print_partitions(&topic, &starts, &ends, &stable)?;
    if !configs.is_empty() {
        print_line("")?;
        print_entries(&configs)?;
    }
    compaction.map_or(Ok(()), |compaction| compaction.print())
}

type Offsets = BTreeMap<PartitionIndex, i64>;

/// Warns about partitions without a leader, giving the reason for the first one.
async fn warn_of_leaderless(session: &Session, topic: &Topic) {
    let mut leaderless = topic.partitions.iter().filter(|partition| partition.leader.is_none());
    let Some(first) = leaderless.next() else { return };
    let partition = topic.name.partition(first.index);
    if let Err(error) = session.client.leader(&session.context, &partition).await {
        let more = match leaderless.count() {
            0 => String::new(),
            1 => "; 1 more partition has no leader".to_owned(),
            more => format!("; {more} more partitions have no leader"),
        };
        tell(&format!("warning: {error}{more}"));
    }
}

/// Lists the offsets of the partitions that have a leader.
async fn offsets(session: &Session, topic: &Topic, spec: OffsetSpec) -> Offsets {
    let specs = topic
        .partitions
        .iter()
        .filter(|found| found.leader.is_some())
        .map(|found| (topic.name.partition(found.index), spec))
        .collect();
    let listed = session
        .client
        .list_available_offsets(&session.context, &specs, Isolation::ReadUncommitted)
        .await;
    let found = listed.into_iter().filter_map(|(partition, listed)| match listed {
        Ok(listed) => Some((partition.partition, listed?.offset.get())),
        Err(error) => {
            tell(&format!("warning: {error}"));
            None
        }
    });
    found.collect()
}

async fn stable_offsets(session: &Session, topic: &TopicName, ends: &Offsets) -> Offsets {
    let ends: BTreeMap<_, _> = ends
        .iter()
        .map(|(index, end)| (topic.partition(*index), Offset::new(*end)))
        .collect();
    let found = session.client.last_stable_offsets(&session.context, &ends).await;
    found
        .into_iter()
        .map(|(name, offset)| (name.partition, offset.get()))
        .collect()
}

fn print_partitions(topic: &Topic, starts: &Offsets, ends: &Offsets, stable: &Offsets) -> anyhow::Result<()> {
    Table::of(&topic.partitions[..])
        .column("PARTITION", |it| it.index)
        .column("LEADER", |it| it.leader.map_or("none".to_owned(), |id| id.to_string()))
        .column("EPOCH", |it| cell(it.leader_epoch))
        .column("REPLICAS", |it| joined(ids(&it.replicas), ","))
        .column("IN SYNC", |it| joined(ids(&it.in_sync_replicas), ","))
        .column("START", |it| cell(starts.get(&it.index)))
        .column("END", |it| cell(ends.get(&it.index)))
        .column("LAST STABLE", |it| cell(stable.get(&it.index)))
        .print()
}

fn ids(brokers: &[model::BrokerId]) -> Vec<i32> {
    brokers.iter().map(|id| id.get()).collect()
}

async fn delete(cluster: &ClusterArgs, topics: &[TopicName], confirm: ConfirmArgs) -> anyhow::Result<()> {
    confirm.confirm(&format!("deleting {}", joined(topics, ", ")))?;
    let Session { client, context } = cluster.connect().await?;
    for name in topics {
        client.delete_topic(&context, name).await?;
        tell(&format!("{name} deleted"));
    }
    Ok(())
}

async fn trim(Session { client, context }: &Session, args: TrimArgs) -> anyhow::Result<()> {
    let topic = client.describe_topic(context, &args.topic).await?;
    let partitions = chosen_partitions(&topic, &args.partitions)?;
    let mut targets = Vec::new();
    for partition in partitions {
        // Only an explicit offset deletes the first records of an open transaction, which would then commit without them.
        let position = |start, isolation| client.position(context, &partition, start, isolation);
        let high_watermark = position(Start::Latest, Isolation::ReadUncommitted).await?;
        let offset = position(args.before.start(), Isolation::ReadCommitted).await?;
        if offset < high_watermark && offset == position(Start::Latest, Isolation::ReadCommitted).await? {
            tell(&format!(
                "warning: {partition} keeps its records from offset {offset} on, where an open transaction starts"
            ));
        }
        targets.push((partition, offset));
    }
    let shown = targets
        .iter()
        .map(|(partition, offset)| format!("{partition} below {offset}"));
    args.confirm
        .confirm(&format!("deleting the records of {}", joined(shown, ", ")))?;
    let mut starts = Vec::new();
    for (partition, offset) in targets {
        let start = client.delete_records(context, &partition, Some(offset)).await;
        let start = start.with_context(|| format!("deleting the records of {partition} below {offset}"))?;
        starts.push((partition.partition.get(), start.get()));
    }
    if args.output.is_json() {
        let rows = starts
            .iter()
            .map(|(partition, start)| json!({"partition": partition, "start_offset": start}));
        return print_json(&rows.collect());
    }
    Table::of(&starts)
        .column("PARTITION", |(partition, _)| partition)
        .column("START", |(_, start)| start)
        .print()
}

/// Returns the partitions in `only`, or all partitions if it is empty.
pub fn chosen_partitions(topic: &Topic, only: &[i32]) -> Result<Vec<TopicPartition>, Error> {
    let of = |index| topic.name.partition(index);
    if only.is_empty() {
        return Ok(topic.partitions.iter().map(|partition| of(partition.index)).collect());
    }
    let chosen = only.iter().map(|index| {
        let known = PartitionIndex::from_wire(*index).filter(|index| topic.partition(*index).is_some());
        known.map(of).ok_or_else(|| {
            let count = topic.partitions.len();
            Error::Invalid(format!(
                "topic {} has no partition {index} (partition count: {count})",
                topic.name
            ))
        })
    });
    chosen.collect()
}
