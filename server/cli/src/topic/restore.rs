//! `topic restore`.

use std::time::Duration;

use anyhow::{Context, bail};
use archive::commands::{Command, RestorePlan, RestoreRequest};
use archive::{At, PointId};
use clap::Args;
use client::admin::{ConfigResource, NewTopic};
use config::RESTORE_FROM_KEY;
use model::{ErrorCode, GroupId, TopicId, TopicName, rfc3339};
use monitor::backups::{plan_restore, send};
use tokio::time::sleep;

use crate::backup::at_argument;
use crate::config::topic_name;
use crate::options::Session;
use crate::output::{Progress, counted, print_line, printable, size, tell};

const EXAMPLES: &str = "\
Examples:
  millstream topic restore orders --offsets
  millstream topic restore orders --at 2027-01-31T10:00:00Z --as orders-yesterday";

const MIN_IN_SYNC_KEY: &str = "min.insync.replicas";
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
    /// Replication factor. Default: that of the original, or the number of brokers if that is lower.
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replicas: Option<u16>,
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
    if let Some(reason) = &plan.passed_over {
        tell(&format!("warning: a later point is passed over: {reason}"));
    }
    check_stopped(session, &plan).await?;

    let topic = new_topic(name.clone(), &plan, args.replicas)?;
    let created = match client.create_topic(context, &topic, false).await {
        Err(error) if error.code() == ErrorCode::TopicAlreadyExists => {
            bail!("topic {name} exists: restore under another name with --as, or delete it first")
        }
        Err(error) if error.code() == ErrorCode::InvalidReplicationFactor => {
            return Err(error).context("too few brokers take new replicas: ask for fewer with --replicas");
        }
        created => created?,
    };
    tell(&format!(
        "restoring {} from point {} of {}",
        size(plan.size_bytes),
        plan.point,
        rfc3339::utc(plan.point.time.millis())
    ));

    await_restore(session, &name, created.id).await?;

    let mut line = format!("restored topic {name} with {}", counted(plan.partitions, "partition"));
    if args.offsets {
        line.push_str(&format!(", and the offsets of {}", counted(plan.groups.len(), "group")));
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

/// A group with members takes no offsets from outside, and would hold up the restore.
async fn check_stopped(Session { client, context }: &Session, plan: &RestorePlan) -> anyhow::Result<()> {
    for id in plan.groups.iter().filter_map(|name| GroupId::new(name)) {
        match client.describe_group(context, &id).await {
            Ok(group) if !group.members.is_empty() => bail!(
                "group {} has {}: stop them first, or restore without --offsets",
                printable(id.as_str()),
                counted(group.members.len(), "consumer")
            ),
            Err(error) if error.code() != ErrorCode::GroupIdNotFound => return Err(error.into()),
            _ => {}
        }
    }
    Ok(())
}

fn new_topic(name: TopicName, plan: &RestorePlan, replicas: Option<u16>) -> anyhow::Result<NewTopic> {
    let replicas = replicas.unwrap_or(plan.replication_factor.try_into()?);
    let mut configs = plan.configs.clone();

    let min_in_sync = configs
        .get(MIN_IN_SYNC_KEY)
        .and_then(|value| value.trim().parse::<u16>().ok());
    if let Some(original) = min_in_sync.filter(|count| *count > replicas) {
        tell(&format!(
            "warning: {MIN_IN_SYNC_KEY} is lowered from {original} to {replicas}, the number of replicas"
        ));
        configs.insert(MIN_IN_SYNC_KEY.to_owned(), replicas.to_string());
    }
    Ok(NewTopic {
        partitions: Some(plan.partitions.try_into()?),
        replication_factor: Some(replicas),
        configs,
        ..NewTopic::named(name)
    })
}

async fn await_restore(
    session @ Session { client, context }: &Session,
    name: &TopicName,
    id: TopicId,
) -> anyhow::Result<()> {
    let mut progress = Progress::begin();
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
