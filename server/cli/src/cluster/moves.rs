//! `cluster move`, `cluster moves`, `cluster balance` and `cluster drain`.

use std::collections::BTreeSet;
use std::mem::take;
use std::time::Duration;

use anyhow::Context;
use api::cluster::ClusterStatus;
use clap::Args;
use client::admin::{Election, Move, MoveOptions, Selection};
use model::{BrokerId, PartitionIndex, TopicName};
use monitor::cluster_documents::partition_moves;
use monitor::moves::Destination;
use serde_json::json;
use tokio::time::sleep;

use super::arguments::{FilterArgs, node_id, partition};
use crate::config::topic_name;
use crate::options::{OutputArgs, Session};
use crate::output::{Table, counted, ignore_closed_pipe, joined, print_json, tell};

/// How often `--wait` looks for brokers that have failed.
const OBSTACLES_INTERVAL: Duration = Duration::from_secs(2);

const MOVE_EXAMPLES: &str = "\
Examples:
  millstream cluster move orders --replication-factor 3 --wait
  millstream cluster move orders --partitions 0,1 --replicas 2,3,4 --throttle 10000000 --wait";

/// Move a topic's partitions to other brokers, or change their replication factor.
#[derive(Args, Debug)]
#[command(after_help = MOVE_EXAMPLES)]
pub struct MoveArgs {
    /// Topic name.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// Partitions, separated by commas. Default: all.
    #[arg(short, long, value_name = "PARTITION", value_delimiter = ',', value_parser = partition)]
    partitions: Vec<PartitionIndex>,
    #[command(flatten)]
    destination: DestinationArgs,
    #[command(flatten)]
    how: StartArgs,
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
struct DestinationArgs {
    /// Broker IDs for each partition, separated by commas. The first is the preferred leader.
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = node_id)]
    replicas: Vec<BrokerId>,
    /// Number of replicas. They are added or removed evenly across brokers and racks.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
}

/// Even out the cluster once: spread partitions over racks, and give all brokers the same share of replicas and leaders.
///
/// Without --throttle, the brokers copy at millstream.balance.bytes.per.second. With --wait, the moves that are under way finish
/// first, and the new preferred leaders take over at the end.
#[derive(Args, Debug)]
pub struct BalanceArgs {
    #[command(flatten)]
    how: StartArgs,
}

/// Move all replicas off a broker, and keep new ones away from it. The broker may be down.
#[derive(Args, Debug)]
pub struct DrainArgs {
    /// Broker ID.
    #[arg(value_parser = node_id)]
    id: BrokerId,
    /// Drop the replicas that no other broker can take.
    #[arg(long)]
    reduce_replication: bool,
    #[command(flatten)]
    how: StartArgs,
}

#[derive(Args, Debug)]
struct StartArgs {
    /// Limit for copying on each broker, in bytes per second.
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    throttle: Option<u64>,
    /// Wait until the moves are complete, then remove the throttle. The moves continue if you interrupt it.
    #[arg(long)]
    wait: bool,
    /// Show the moves without starting them.
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// List, wait for or cancel the partition moves that are under way.
#[derive(Args, Debug)]
pub struct MovesArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// Wait until the moves are complete, then remove the throttles of all topics that are not moving.
    #[arg(long)]
    wait: bool,
    /// Return the partitions to their original brokers. The preferred leader may differ.
    #[arg(long, conflicts_with = "wait")]
    cancel: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn start(session: &Session, args: MoveArgs) -> anyhow::Result<()> {
    let selection = Selection {
        topic: args.topic,
        partitions: args.partitions,
    };
    let destination = match args.destination.replication_factor {
        Some(factor) => Destination::ReplicationFactor(factor.into()),
        None => Destination::Replicas(args.destination.replicas),
    };
    let moves = monitor::moves::move_partitions(
        &session.client,
        &session.context,
        &selection,
        &destination,
        args.how.options(),
    )
    .await?;
    args.how.follow(session, &moves).await
}

pub(super) async fn balance(session: &Session, BalanceArgs { how }: BalanceArgs) -> anyhow::Result<()> {
    let Session { client, context } = session;
    // A partition that is moving cannot be planned. These may be the moves of an interrupted run, with its throttle.
    let running = if how.wait {
        client.list_moves(context).await?
    } else {
        Vec::new()
    };
    if !running.is_empty() {
        let obstacles = warn_of_obstacles(session, &running, BTreeSet::new()).await;
        wait(session, &running, obstacles).await?;
        client.clear_throttles(context, Some(&running)).await?;
    }

    let hidden = hidden_partitions(session).await?;
    anyhow::ensure!(
        hidden == 0,
        "this user lacks the right Describe on the topics of {}, so the plan would not make the cluster even",
        counted(hidden, "partition")
    );

    let balanced = monitor::moves::balance(client, context, context, how.options()).await?;
    if balanced.unsettled > 0 {
        let left_out = counted(balanced.unsettled, "partition");
        tell(&format!(
            "warning: the plan leaves out {left_out} with a move under way or a replica out of sync"
        ));
    }

    how.follow(session, &balanced.moves).await?;
    if how.wait {
        client.elect_leaders(context, Election::Preferred, None).await?;
    }

    match balanced.obstacles.first() {
        Some(obstacle) => anyhow::bail!("the cluster stays uneven. {} {}", obstacle.detail, obstacle.remedy),
        None => Ok(()),
    }
}

/// How many partitions this user cannot see. Only a broker of this release tells.
async fn hidden_partitions(Session { client, context }: &Session) -> anyhow::Result<usize> {
    // Asking before and after keeps a topic that is created or deleted meanwhile from counting as hidden.
    let before = client.planning_state(context).await?.partitions.len();
    let Some(json) = client.broker_survey(context).await? else {
        return Ok(0);
    };
    let after = client.planning_state(context).await?.partitions.len();

    let status: ClusterStatus =
        serde_json::from_slice(&json).context("cannot read the broker's status of the cluster")?;
    let brokers = status.nodes.iter().filter_map(|node| node.broker.as_ref());
    let all: usize = brokers.map(|broker| broker.preferred_leaders).sum();
    Ok(all.saturating_sub(before.max(after)))
}

pub(super) async fn drain(session: &Session, args: DrainArgs) -> anyhow::Result<()> {
    let DrainArgs {
        id,
        reduce_replication,
        how,
    } = args;
    let moves = monitor::moves::drain(&session.client, &session.context, id, reduce_replication, how.options()).await?;
    if how.dry_run {
        return how.follow(session, &moves).await;
    }
    let undo = format!("`millstream cluster undrain {id}`");
    tell(&format!("broker {id} takes no new replicas until {undo}"));
    how.follow(session, &moves)
        .await
        .with_context(|| format!("broker {id} stays cordoned (drain it again, or run {undo})"))
}

pub(super) async fn manage(session: &Session, args: MovesArgs) -> anyhow::Result<()> {
    let Session { client, context } = session;
    let selection = args.filter.selection();
    if args.cancel {
        let moves = client.cancel_moves(context, selection.as_ref()).await?;
        tell(&format!("{} cancelled", counted(moves.len(), "move")));
        return print(&moves, args.output);
    }
    let moves = client.selected_moves(context, selection.as_ref()).await?;
    print(&moves, args.output)?;
    let obstacles = warn_of_obstacles(session, &moves, BTreeSet::new()).await;
    if moves.is_empty() {
        tell("no partition is moving");
    } else if args.wait {
        wait(session, &moves, obstacles).await?;
    }
    if args.wait {
        client.clear_throttles(context, None).await?;
    }
    Ok(())
}

impl StartArgs {
    fn options(&self) -> MoveOptions {
        MoveOptions {
            throttle: self.throttle,
            validate_only: self.dry_run,
        }
    }

    async fn follow(&self, session: &Session, moves: &[Move]) -> anyhow::Result<()> {
        print(moves, self.output)?;
        let obstacles = warn_of_obstacles(session, moves, BTreeSet::new()).await;
        let count = counted(moves.len(), "move");
        if moves.is_empty() {
            tell("nothing to move");
        } else if self.dry_run {
            tell(&format!("{count} would start"));
        } else if self.wait {
            wait(session, moves, obstacles).await?;
            if self.throttle.is_some() {
                session.client.clear_throttles(&session.context, Some(moves)).await?;
            }
        } else {
            let then = self.throttle.map_or("", |_| " and remove the throttle");
            tell(&format!(
                "{count} started; run `millstream cluster moves --wait` to wait{then}"
            ));
        }
        Ok(())
    }
}

/// Prints the obstacles that are not among `known`, and returns all.
async fn warn_of_obstacles(session: &Session, moves: &[Move], known: BTreeSet<String>) -> BTreeSet<String> {
    // The moves have started, so a failed look-up must not fail the command.
    let Ok(obstacles) = session.client.move_obstacles(&session.context, moves).await else {
        return known;
    };
    for obstacle in obstacles.difference(&known) {
        tell(&format!("warning: {obstacle}"));
    }
    obstacles
}

async fn wait(session: &Session, moves: &[Move], mut obstacles: BTreeSet<String>) -> anyhow::Result<()> {
    let report = |remaining| tell(&format!("waiting for {}", counted(remaining, "move")));
    let awaited = BTreeSet::from_iter(moves.iter().map(|moved| &moved.partition));
    let watch = async {
        loop {
            sleep(OBSTACLES_INTERVAL).await;
            let Ok(mut running) = session.client.list_moves(&session.context).await else {
                continue;
            };

            // A broker that fails after its move has finished is no obstacle.
            running.retain(|moved| awaited.contains(&moved.partition));
            obstacles = warn_of_obstacles(session, &running, take(&mut obstacles)).await;
        }
    };
    tokio::select! {
        outcome = session.client.await_moves(&session.context, moves, report) => outcome?,
        () = watch => {}
    }

    tell(&format!("{} complete", counted(moves.len(), "move")));
    Ok(())
}

fn print(moves: &[Move], output: OutputArgs) -> anyhow::Result<()> {
    if output.is_json() {
        return ignore_closed_pipe(print_json(&json!(partition_moves(moves))));
    }
    if moves.is_empty() {
        return Ok(());
    }
    let table = Table::of(moves)
        .column("TOPIC", |it| &it.partition.topic)
        .column("PARTITION", |it| it.partition.partition)
        .column("FROM", |it| joined(&it.from, ","))
        .column("TO", |it| joined(&it.to, ","));
    ignore_closed_pipe(table.print())
}
