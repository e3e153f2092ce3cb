//! `transaction list|describe|abort`: inspects and ends the transactions of all producers.

use anyhow::bail;
use clap::{ArgGroup, Args, Subcommand};
use client::admin::TransactionAbort;
use model::{Offset, PartitionIndex, TopicName, TopicPartition, rfc3339};
use monitor::transaction_documents::{read_producers, transaction_detail, transaction_summaries};
use serde_json::json;

use crate::config::topic_name;
use crate::duration::shown;
use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs, Session};
use crate::output::{Table, cell, ignore_closed_pipe, print_json, print_line, tell};

const DESCRIBE_EXAMPLES: &str = "\
Examples:
  millstream transaction describe billing-1
  millstream transaction describe --topic orders --partition 0";

const ABORT_EXAMPLES: &str = "\
Examples:
  millstream transaction abort billing-1
  millstream transaction abort --topic orders --partition 0 --start-offset 1200";

/// The longest string of the Kafka protocol.
const ID_BYTES_MAX: usize = i16::MAX as usize;

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// List transactional IDs and the state of their latest transaction.
    ///
    /// Exits with 1 if IDs may be missing, because a coordinator did not answer.
    List {
        /// List only open transactions.
        #[arg(long)]
        open: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    Describe(DescribeArgs),
    Abort(AbortArgs),
}

/// Show the latest transaction of a transactional ID, or the producers and open transactions of a partition.
#[derive(Args, Debug)]
#[command(after_help = DESCRIBE_EXAMPLES, group(ArgGroup::new("subject").required(true).args(["id", "topic"])))]
pub struct DescribeArgs {
    /// Transactional ID.
    #[arg(value_parser = transactional_id)]
    id: Option<String>,
    /// Topic of the partition.
    #[arg(short, long, value_parser = topic_name, requires = "partition")]
    topic: Option<TopicName>,
    /// Partition to describe.
    #[arg(short, long, conflicts_with = "id", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Abort an open transaction.
///
/// With a transactional ID, this aborts the transaction in all its partitions and fences its producer, which must then start
/// again. A hanging transaction has no coordinator that knows it. Name it by topic, partition and start offset, which
/// `millstream cluster health` shows.
#[derive(Args, Debug)]
#[command(after_help = ABORT_EXAMPLES, group(ArgGroup::new("subject").required(true).args(["id", "topic"])))]
pub struct AbortArgs {
    /// Transactional ID.
    #[arg(value_parser = transactional_id)]
    id: Option<String>,
    /// Topic of the hanging transaction.
    #[arg(short, long, value_parser = topic_name, requires_all = ["partition", "start_offset"])]
    topic: Option<TopicName>,
    /// Partition of the hanging transaction.
    #[arg(short, long, conflicts_with = "id", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// First offset of the hanging transaction.
    #[arg(long, value_name = "OFFSET", conflicts_with = "id", value_parser = clap::value_parser!(i64).range(0..))]
    start_offset: Option<i64>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

fn transactional_id(text: &str) -> Result<String, String> {
    match text.len() {
        1..=ID_BYTES_MAX => Ok(text.to_owned()),
        _ => Err(format!("a transactional ID has 1 to {ID_BYTES_MAX} bytes")),
    }
}

pub(crate) async fn run(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    match verb {
        Verb::List { open, output } => list(&cluster.connect().await?, open, output).await,
        Verb::Describe(args) => match (args.id, partition_of(args.topic, args.partition)) {
            (Some(id), _) => describe(&cluster.connect().await?, &id, args.output).await,
            (_, Some(partition)) => describe_partition(&cluster.connect().await?, &partition, args.output).await,
            _ => bail!("name a transactional ID, or a topic and a partition"),
        },
        Verb::Abort(args) => match (args.id, partition_of(args.topic, args.partition), args.start_offset) {
            (Some(id), ..) => abort(cluster, &id, args.confirm).await,
            (_, Some(partition), Some(start)) => {
                abort_hanging(cluster, &partition, Offset::new(start), args.confirm).await
            }
            _ => bail!("name a transactional ID, or a topic, a partition and a start offset"),
        },
    }
}

fn partition_of(topic: Option<TopicName>, index: Option<i32>) -> Option<TopicPartition> {
    Some(topic?.partition(PartitionIndex::from_wire(index?)?))
}

async fn list(Session { client, context }: &Session, only_open: bool, output: OutputArgs) -> anyhow::Result<()> {
    let mut found = client.list_transactions(context).await?;
    found.transactions.retain(|it| it.is_open() || !only_open);
    let rows = transaction_summaries(client, context, found.transactions).await;
    // A closed pipe must not turn the exit code into success.
    ignore_closed_pipe(if output.is_json() {
        print_json(&json!(rows))
    } else {
        Table::of(&rows)
            .column("TRANSACTIONAL ID", |it| &it.transactional_id)
            .column("PRODUCER", |it| it.producer_id)
            .column("STATE", |it| &it.state)
            .column("AGE", |it| cell(it.age_ms.map(age)))
            .column("COORDINATOR", |it| it.coordinator)
            .print()
    })?;
    if !found.is_complete {
        for (broker, error) in &found.failures {
            tell(&format!("warning: broker {broker}: {error}"));
        }
        bail!("the list may be incomplete, because a coordinator is down, loading or moving");
    }
    Ok(())
}

async fn describe(Session { client, context }: &Session, id: &str, output: OutputArgs) -> anyhow::Result<()> {
    let found = transaction_detail(client.describe_transaction(context, id).await?, client::clock::now());
    if output.is_json() {
        return print_json(&json!(found));
    }
    Table::of(std::slice::from_ref(&found))
        .column("TRANSACTIONAL ID", |it| &it.transactional_id)
        .column("PRODUCER", |it| it.producer_id)
        .column("EPOCH", |it| it.producer_epoch)
        .column("STATE", |it| &it.state)
        .column("STARTED", |it| cell(it.started_at.map(rfc3339::utc)))
        .column("AGE", |it| cell(it.age_ms.map(age)))
        .column("TIMEOUT", |it| shown(it.timeout_ms))
        .column("COORDINATOR", |it| cell(it.coordinator))
        .print()?;
    if found.partitions.is_empty() {
        return Ok(());
    }
    print_line("")?;
    Table::of(&found.partitions)
        .column("TOPIC", |it| &it.topic)
        .column("PARTITION", |it| it.partition)
        .print()
}

async fn describe_partition(session: &Session, partition: &TopicPartition, output: OutputArgs) -> anyhow::Result<()> {
    let found = read_producers(&session.client, &session.context, partition).await?;
    if output.is_json() {
        return print_json(&json!(found));
    }
    let mut rows = Vec::from_iter(found.producers.iter().map(|it| (it, it.open_transaction.as_ref())));
    rows.sort_by_key(|(_, open)| open.is_none());
    Table::of(&rows)
        .column("PRODUCER", |(it, _)| it.producer_id)
        .column("EPOCH", |(it, _)| it.producer_epoch)
        .column("LAST TIMESTAMP", |(it, _)| cell(it.last_timestamp.map(rfc3339::utc)))
        .column("START OFFSET", |(_, open)| cell(open.map(|it| it.start_offset)))
        .column("STATUS", |(_, open)| cell(open.map(|it| it.status)))
        .column("AGE", |(_, open)| cell(open.and_then(|it| it.age_ms).map(age)))
        .column("TRANSACTIONAL ID", |(_, open)| {
            cell(open.and_then(|it| it.transactional_id.as_ref()))
        })
        .print()
}

async fn abort(cluster: &ClusterArgs, id: &str, confirm: ConfirmArgs) -> anyhow::Result<()> {
    confirm.confirm(&format!("aborting the transaction of {id} and fencing its producer"))?;
    let Session { client, context } = cluster.connect().await?;
    match client.abort_transaction(&context, id).await? {
        TransactionAbort::Aborted => tell(&format!(
            "the transaction of {id} is aborted, and its producer is fenced"
        )),
        TransactionAbort::Unconfirmed => tell(&format!(
            "the producer of {id} is fenced, and its transaction has ended; none of its records could be read, so a commit may have come first"
        )),
        TransactionAbort::NoneOpen { last_committed: false } => {
            tell(&format!("{id} had no open transaction; its producer is fenced"));
        }
        TransactionAbort::NoneOpen { last_committed: true } => tell(&format!(
            "{id} had no open transaction, and its last one is committed; its producer is fenced, and may report that commit as failed"
        )),
        TransactionAbort::CommittedFirst => {
            bail!("the producer of {id} is fenced, but it committed its transaction just before that")
        }
        TransactionAbort::AlreadyCommitting => bail!(
            "the transaction of {id} is committed, and waits for its partitions to take the markers; see `millstream cluster health`"
        ),
    }
    Ok(())
}

async fn abort_hanging(
    cluster: &ClusterArgs,
    partition: &TopicPartition,
    start: Offset,
    confirm: ConfirmArgs,
) -> anyhow::Result<()> {
    let what = format!("the transaction at offset {start} of {partition}");
    confirm.confirm(&format!("aborting {what}"))?;
    let Session { client, context } = cluster.connect().await?;
    client.abort_hanging_transaction(&context, partition, start).await?;
    tell(&format!("{what} is aborted"));
    Ok(())
}

fn age(millis: i64) -> String {
    format!("{} s", millis / 1000)
}
