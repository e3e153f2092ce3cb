//! `group list|describe|seek|delete`: manages consumer groups and their offsets.

mod lag;
mod queue;

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use client::admin::{CommittedOffset, GroupDescription, GroupKind, GroupListing, StableEnds};
use client::{Isolation, Start};
use model::{GroupId, Offset, TopicName, TopicPartition};
use monitor::queue_documents::queue_backlog;
use monitor::transaction_documents::open_transaction;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use self::lag::{GroupProgress, Progress, TotalLag, add_log_offsets};
use crate::config::{group_id, topic_name};
use crate::offset_argument::OffsetArgument;
use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs, Session};
use crate::output::{Table, cell, counted, ignore_closed_pipe, joined, print_json, print_line, printable, tell};

const SEEK_EXAMPLES: &str = "\
Examples:
  millstream group seek billing --to earliest
  millstream group seek billing --to -2h --topic orders --dry-run";

/// The state of a group without members.
const STATE_EMPTY: &str = "Empty";
/// How many groups `group list` reads at the same time.
const GROUPS_AT_ONCE_MAX: usize = 16;

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// List consumer groups and their lag.
    ///
    /// A group of the type `share` is a queue. The lag is a range while a partition has records but no committed offset.
    List(OutputArgs),
    /// Show a group's members, committed offsets and lag.
    Describe {
        /// Group ID.
        #[arg(value_parser = group_id)]
        group: GroupId,
        #[command(flatten)]
        output: OutputArgs,
    },
    #[command(alias = "reset")]
    Seek(SeekArgs),
    /// Delete empty groups and their committed offsets.
    Delete {
        /// IDs of the groups to delete.
        #[arg(required = true, value_parser = group_id)]
        groups: Vec<GroupId>,
        #[command(flatten)]
        confirm: ConfirmArgs,
    },
}

/// Reset the committed offsets of a group. The group must have no active members.
#[derive(Args, Debug)]
#[command(after_help = SEEK_EXAMPLES)]
pub struct SeekArgs {
    /// Group ID.
    #[arg(value_parser = group_id)]
    group: GroupId,
    /// New position: earliest, latest, an offset, -N (N records before the end), or a time.
    ///
    /// A time is RFC 3339 (UTC if it has no zone), a date, relative such as -90m, or @MILLISECONDS. An offset outside
    /// a partition is replaced by the start or end of that partition, with a warning. Positions other than an offset never
    /// pass the start of an open transaction.
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true)]
    to: OffsetArgument,
    /// Topic to reset, even if the group has not read it yet (repeatable). Default: all topics with committed offsets.
    #[arg(short, long = "topic", value_name = "TOPIC", value_parser = topic_name)]
    topics: Vec<TopicName>,
    /// Show the new offsets without committing them.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    match verb {
        Verb::List(output) => list(&cluster.connect().await?, output).await,
        Verb::Describe { group, output } => describe(&cluster.connect().await?, &group, output).await,
        Verb::Seek(args) => seek(&cluster.connect().await?, args).await,
        Verb::Delete { groups, confirm } => {
            confirm.confirm(&format!("deleting {}", joined(&groups, ", ")))?;
            let Session { client, context } = cluster.connect().await?;
            for group in &groups {
                client.delete_group(&context, group).await?;
                tell(&format!("{group} deleted"));
            }
            Ok(())
        }
    }
}

async fn list(session: &Session, output: OutputArgs) -> anyhow::Result<()> {
    let groups = session.client.list_groups(&session.context).await?;
    let lags = total_lags(session, &groups).await;
    let lag = |group: &GroupListing| lags.get(&group.id).copied().unwrap_or(TotalLag::Unknown);
    if output.is_json() {
        let rows = groups.iter().map(|group| {
            lag(group).add_to(json!({
                "id": group.id.as_str(),
                "state": group.state,
                "type": group.kind,
                "protocol_type": group.protocol_type,
                "coordinator": group.coordinator.get(),
            }))
        });
        return print_json(&rows.collect());
    }
    Table::of(&groups)
        .column("GROUP", |group| &group.id)
        .column("STATE", |group| dash(&group.state))
        .column("TYPE", |group| dash(&group.kind))
        .column("COORDINATOR", |group| group.coordinator)
        .column("LAG", lag)
        .print()
}

/// Leaves out the groups that cannot be read, such as one that was deleted meanwhile.
async fn total_lags(session: &Session, groups: &[GroupListing]) -> BTreeMap<GroupId, TotalLag> {
    let (mut found, mut queues) = (Vec::new(), Vec::new());
    for chunk in groups.chunks(GROUPS_AT_ONCE_MAX) {
        let (mut asked, mut asked_queues) = (JoinSet::new(), JoinSet::new());
        for group in chunk {
            let (client, context, id) = (session.client.clone(), session.context.clone(), group.id.clone());
            if group.is_share_group() {
                asked_queues.spawn(async move {
                    let queue = queue_backlog(&id, &client.share_progress(&context, &id).await.unwrap_or_default());
                    (id, TotalLag::of_queue(&queue))
                });
            } else {
                asked.spawn(async move {
                    GroupProgress::read(&client, &context, client.describe_group(&context, &id).await?).await
                });
            }
        }
        queues.extend(asked_queues.join_all().await);
        found.extend(asked.join_all().await.into_iter().flatten());
    }
    add_log_offsets(session, found.iter_mut().flat_map(|it| &mut it.partitions).collect()).await;
    let totals = found
        .into_iter()
        .map(|it| (it.description.id, TotalLag::of(&it.partitions)));
    totals.chain(queues).collect()
}

fn dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

async fn describe(session: &Session, id: &GroupId, output: OutputArgs) -> anyhow::Result<()> {
    let group = session.client.describe_any_group(&session.context, id).await?;
    if group.kind == GroupKind::Share {
        return queue::describe(session, &group, output).await;
    }
    let mut found = GroupProgress::read(&session.client, &session.context, group).await?;
    add_log_offsets(session, found.partitions.iter_mut().collect()).await;
    let (group, progress) = (found.description, found.partitions);
    let total = TotalLag::of(&progress);
    for row in progress
        .iter()
        .filter(|row| row.end.is_some() && row.committed > row.end)
    {
        tell(&format!(
            "warning: the offset of {} is beyond its end, so the group may skip new records; run `millstream group seek`",
            row.partition
        ));
    }
    let ends: BTreeMap<_, _> = progress
        .iter()
        .filter_map(|row| Some((row.partition.clone(), row.end?)))
        .collect();
    let stable = session.client.stable_ends(&session.context, &ends).await;
    if output.is_json() {
        return print_json(&total.add_to(group_json(&group, &progress, &stable)));
    }
    let coordinator = cell(group.coordinator);
    print_line(&format!(
        "group {id}, state {}, assignor {}, coordinator {coordinator}, {}\n",
        group.state,
        dash(&group.assignor),
        counted(group.members.len(), "member")
    ))?;
    Table::of(&progress)
        .column("TOPIC", |row| &row.partition.topic)
        .column("PARTITION", |row| row.partition.partition)
        .column("OFFSET", |row| cell(row.committed))
        .column("END", |row| cell(row.end))
        .column("LAG", |row| cell(row.lag()))
        .column("MEMBER", |row| cell(row.member.as_ref()))
        .print()?;
    let reason = match total {
        TotalLag::Range { .. } => ", because some partitions have records but no committed offset",
        _ => "",
    };
    print_line(&format!("\ntotal lag {total}{reason}"))?;
    for note in progress.iter().filter_map(Progress::deleted_note) {
        print_line(&note)?;
    }
    for (partition, open) in &stable.held_back_by {
        print_line(&printable(&open_transaction(open).holding_back(partition)))?;
    }
    Ok(())
}

fn group_json(group: &GroupDescription, progress: &[Progress], stable: &StableEnds) -> Value {
    let members: Vec<Value> = group
        .members
        .iter()
        .map(|member| {
            json!({
                "id": member.id,
                "instance_id": member.instance_id,
                "client_id": member.client_id,
                "client_host": member.client_host,
                "partitions": member.assignment.len(),
            })
        })
        .collect();
    let partitions: Vec<Value> = progress
        .iter()
        .map(|row| {
            json!({
                "topic": row.partition.topic.as_str(),
                "partition": row.partition.partition.get(),
                "offset": row.committed.map(Offset::get),
                "end_offset": row.end.map(Offset::get),
                "last_stable_offset": stable.last_stable_offsets.get(&row.partition).map(|offset| offset.get()),
                "held_back_by": stable.held_back_by.get(&row.partition).map(open_transaction),
                "lag": row.lag(),
                "member": row.member,
            })
        })
        .collect();
    json!({
        "id": group.id.as_str(),
        "state": group.state,
        "protocol_type": group.protocol_type,
        "assignor": group.assignor,
        "coordinator": group.coordinator.map(|id| id.get()),
        "members": members,
        "partitions": partitions,
    })
}

async fn seek(session: &Session, args: SeekArgs) -> anyhow::Result<()> {
    let Session { client, context } = session;
    anyhow::ensure!(
        client.describe_share_group(context, &args.group).await.is_err(),
        "group {} is a queue, which has no committed offsets: use kafka-share-groups.sh --reset-offsets",
        args.group
    );
    let before = client.group_offsets(context, &args.group, None, false).await?;
    let partitions = partitions_to_move(session, &args, &before).await?;
    anyhow::ensure!(
        !partitions.is_empty(),
        "group {} has no offsets: select topics with --topic",
        args.group
    );
    let mut targets = BTreeMap::new();
    for partition in partitions {
        let offset = client
            .position(context, &partition, args.to.start(), Isolation::ReadCommitted)
            .await?;
        targets.insert(partition, offset);
    }
    if matches!(args.to, OffsetArgument::At(_))
        && clamp(session, &mut targets).await?
        && let Some(hint) = args.to.time_hint()
    {
        tell(&hint);
    }
    ignore_closed_pipe(show_move(&before, &targets, args.output))?;
    if args.dry_run {
        tell("nothing was changed (dry run)");
        return Ok(());
    }
    if let Ok(group) = client.describe_group(context, &args.group).await {
        let is_empty = group.state == STATE_EMPTY || group.members.is_empty();
        anyhow::ensure!(
            is_empty,
            "group {} is {}: its members must stop first",
            args.group,
            group.state
        );
    }
    for (_, outcome) in client.alter_group_offsets(context, &args.group, &targets).await? {
        outcome?;
    }
    tell(&format!("offsets reset for {}", counted(targets.len(), "partition")));
    Ok(())
}

/// Moves each target into its log and returns whether any was outside. A consumer that finds its committed offset out
/// of range falls back to `auto.offset.reset`, and so rereads or skips the whole partition.
async fn clamp(session: &Session, targets: &mut BTreeMap<TopicPartition, Offset>) -> anyhow::Result<bool> {
    let Session { client, context } = session;
    let mut clamped = false;
    for (partition, target) in targets {
        let position = |start: Start| client.position(context, partition, start, Isolation::ReadUncommitted);
        let (start, end) = (position(Start::Earliest).await?, position(Start::Latest).await?);
        let (place, limit) = match *target {
            offset if offset < start => ("before the start", start),
            offset if offset > end => ("beyond the end", end),
            _ => continue,
        };
        tell(&format!(
            "warning: offset {target} is {place} of {partition}; using {limit}"
        ));
        *target = limit;
        clamped = true;
    }
    Ok(clamped)
}

async fn partitions_to_move(
    session: &Session,
    args: &SeekArgs,
    before: &BTreeMap<TopicPartition, CommittedOffset>,
) -> anyhow::Result<BTreeSet<TopicPartition>> {
    let topics = match args.topics.is_empty() {
        true => BTreeSet::from_iter(before.keys().map(|it| &it.topic)),
        false => BTreeSet::from_iter(&args.topics),
    };
    let mut partitions = BTreeSet::new();
    for name in topics {
        let topic = session.client.describe_topic(&session.context, name).await?;
        partitions.extend(topic.partitions.iter().map(|partition| name.partition(partition.index)));
    }
    Ok(partitions)
}

fn show_move(
    before: &BTreeMap<TopicPartition, CommittedOffset>,
    targets: &BTreeMap<TopicPartition, Offset>,
    output: OutputArgs,
) -> anyhow::Result<()> {
    let from = |partition: &TopicPartition| before.get(partition).map(|committed| committed.offset.get());
    if output.is_json() {
        let rows = targets.iter().map(|(partition, to)| {
            json!({
                "topic": partition.topic.as_str(),
                "partition": partition.partition.get(),
                "from": from(partition),
                "to": to.get(),
            })
        });
        return print_json(&rows.collect());
    }
    let rows = Vec::from_iter(targets);
    Table::of(&rows)
        .column("TOPIC", |(partition, _)| &partition.topic)
        .column("PARTITION", |(partition, _)| partition.partition)
        .column("FROM", |&(partition, _)| cell(from(partition)))
        .column("TO", |(_, to)| to)
        .print()
}
