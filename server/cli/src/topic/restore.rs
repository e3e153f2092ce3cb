//! `topic restore`.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail};
use archive::commands::{Command, RestorePlan, RestoreRequest};
use archive::{At, PointId};
use clap::Args;
use client::admin::{ConfigResource, NewTopic};
use config::RESTORE_FROM_KEY;
use model::{ErrorCode, GroupId, Offset, PartitionIndex, TopicId, TopicName, rfc3339};
use monitor::backups::{plan_restore, send};
use tokio::time::sleep;

use crate::backup::{Progress, at_argument};
use crate::config::topic_name;
use crate::options::Session;
use crate::output::{counted, print_line, printable, size, tell};

const EXAMPLES: &str = "\
Examples:
  millstream topic restore orders --offsets
  millstream topic restore orders --at 2027-01-31T10:00:00Z --as orders-yesterday";

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Restore a topic from a backup, while the cluster runs.
///
/// The topic gets its partitions, its configuration and its records at their offsets. It refuses clients until it is whole.
/// The brokers go on if this command is interrupted; delete the topic to cancel.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct RestoreArgs {
    /// Name of the topic in the backup.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// Id of a backup point, or a time for the last point before it. Default: the newest point that has the topic.
    #[arg(long, value_name = "TIME_OR_POINT", value_parser = at_argument, allow_hyphen_values = true)]
    at: Option<At>,
    /// Give the restored topic this name.
    #[arg(long = "as", value_name = "NAME", value_parser = topic_name)]
    name: Option<TopicName>,
    /// Also set the offsets of the consumer groups to those of the point. Their consumers must be stopped.
    #[arg(long)]
    offsets: bool,
    /// Accept a point that lacks the latest records of some partitions.
    #[arg(long)]
    allow_partial: bool,
}

pub(super) async fn run(session: &Session, args: RestoreArgs) -> anyhow::Result<()> {
    let Session { client, context } = session;
    let name = args.name.clone().unwrap_or_else(|| args.topic.clone());
    let plan = plan_restore(client, context, request(&args)).await;
    let plan = plan.with_context(|| format!("cannot restore topic {}", args.topic))?;
    let groups = stopped_groups(session, &plan).await?;

    let topic = NewTopic {
        partitions: Some(plan.partitions.try_into()?),
        replication_factor: Some(plan.replication_factor.try_into()?),
        configs: plan.configs.clone(),
        ..NewTopic::named(name.clone())
    };
    let created = match client.create_topic(context, &topic, false).await {
        Err(error) if error.code() == ErrorCode::TopicAlreadyExists => {
            bail!("topic {name} exists: restore under another name with --as, or delete it first")
        }
        created => created?,
    };
    tell(&format!(
        "restoring {} from point {} of {}",
        size(plan.size_bytes),
        plan.point,
        rfc3339::utc(plan.point.time.millis())
    ));

    // Before the wait, which may be interrupted.
    let committed = commit_offsets(session, &name, groups).await;
    await_restore(session, &name, created.id).await?;
    let groups = committed.with_context(|| format!("topic {name} is restored, but some of its offsets are not"))?;

    let mut line = format!("restored topic {name} with {}", counted(plan.partitions, "partition"));
    if args.offsets {
        line.push_str(&format!(", and the offsets of {}", counted(groups, "group")));
    }
    print_line(&line)
}

fn request(args: &RestoreArgs) -> RestoreRequest {
    let (point, time_ms): (Option<PointId>, _) = match args.at {
        Some(At::Point(point)) => (Some(point), None),
        Some(At::Time(time)) => (None, Some(time.millis())),
        None => (None, None),
    };
    RestoreRequest {
        asked_ms: client::clock::now().millis(),
        topic: args.topic.clone(),
        point,
        time_ms,
        allows_partial: args.allow_partial,
        wants_offsets: args.offsets,
    }
}

/// A group with members takes no offsets from outside.
async fn stopped_groups<'a>(
    Session { client, context }: &Session,
    plan: &'a RestorePlan,
) -> anyhow::Result<Vec<(GroupId, &'a [(i32, i64)])>> {
    let mut groups = Vec::new();
    for (name, offsets) in &plan.offsets {
        let id =
            GroupId::new(name.as_str()).with_context(|| format!("cannot restore the offsets of the group {name:?}"))?;
        match client.describe_group(context, &id).await {
            Ok(group) if !group.members.is_empty() => bail!(
                "group {} has {}: stop them first, or restore without --offsets",
                printable(name),
                counted(group.members.len(), "consumer")
            ),
            Err(error) if error.code() != ErrorCode::GroupIdNotFound => return Err(error.into()),
            _ => groups.push((id, &offsets[..])),
        }
    }
    Ok(groups)
}

/// Returns the number of groups.
async fn commit_offsets(
    Session { client, context }: &Session,
    topic: &TopicName,
    groups: Vec<(GroupId, &[(i32, i64)])>,
) -> anyhow::Result<usize> {
    let mut outcome = Ok(groups.len());
    for (group, offsets) in groups {
        let valid = offsets.iter().filter_map(|(partition, offset)| {
            Some((
                topic.partition(PartitionIndex::from_wire(*partition)?),
                Offset::from_wire(*offset)?,
            ))
        });
        let results = client
            .alter_group_offsets(context, &group, &BTreeMap::from_iter(valid))
            .await;

        // The other groups still get theirs.
        if let Err(error) = results.and_then(|results| results.into_values().collect::<Result<(), _>>()) {
            outcome = outcome.and(Err(error.into()));
        }
    }
    outcome
}

async fn await_restore(
    session @ Session { client, context }: &Session,
    name: &TopicName,
    id: TopicId,
) -> anyhow::Result<()> {
    let mut progress = Progress::new();
    loop {
        match is_open(session, name, id).await {
            Ok(Some(true)) => return Ok(()),
            Ok(Some(false)) => {}
            Err(error) if error.code() != ErrorCode::UnknownTopicOrPartition => {
                return Err(error).with_context(|| {
                    format!("topic {name} is created and the brokers restore it, but this command cannot follow that")
                });
            }
            _ => bail!("topic {name} was deleted before it was restored"),
        }

        let restores = send(client, context, Command::Status).await?.restores;
        if let Some(restore) = restores.into_iter().find(|restore| restore.topic_id == id) {
            match restore.problem {
                Some(problem) if problem.is_lasting => {
                    bail!(
                        "cannot restore topic {name}: {}. The brokers keep trying until you delete the topic",
                        problem.cause
                    )
                }
                Some(problem) => progress.tell(|| format!("trying again: {}", problem.cause)),
                None => progress.tell(|| format!("{} left", size(restore.remaining_bytes))),
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// `None` if the name belongs to another topic by now.
async fn is_open(
    Session { client, context }: &Session,
    name: &TopicName,
    id: TopicId,
) -> Result<Option<bool>, client::Error> {
    let entries = client
        .describe_configs(context, &ConfigResource::Topic(name.clone()), None)
        .await?;
    let is_open = entries.iter().all(|entry| entry.name != RESTORE_FROM_KEY);
    Ok((client.describe_topic(context, name).await?.id == id).then_some(is_open))
}
