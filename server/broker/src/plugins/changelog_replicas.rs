//! Gives each changelog partition at least as many replicas as its input partition, so that state survives the same
//! failures as the input. The leader of the input partition asks for the move. Replicas are never removed.

use std::sync::Arc;

use client::admin::Move;
use client::{CallContext, Client};
use metadata::image::PartitionImage;
use model::{BrokerId, TopicPartition};
use plugin::running::Deployed;
use tracing::{info, warn};

use super::deployments::Deployments;
use crate::errors::describe;
use crate::node::Broker;
use crate::stream_tasks::BackOff;
use crate::view::View;

/// Runs until the node stops.
pub(super) async fn grow(broker: Arc<Broker>, client: Client, context: CallContext, deployments: Arc<Deployments>) {
    let (mut views, mut generations) = (broker.views(), deployments.generations());
    let mut back_off = BackOff::default();
    loop {
        let mut has_failed = false;
        for processor in deployments.processors() {
            let name = &processor.deployed.name;
            let moves = moves(&broker.view(), broker.id(), &processor.deployed);
            if moves.is_empty() {
                continue;
            }
            info!(plugin = %name, partitions = moves.len(), "adding replicas to the changelog to match the input");
            if let Err(error) = client.start_planned_moves(&context, &moves).await {
                warn!(plugin = %name, error = describe(&error), "cannot add replicas to the changelog; will retry");
                has_failed = true;
            }
        }
        if has_failed {
            tokio::time::sleep(back_off.next()).await;
            continue;
        }
        back_off.reset();
        tokio::select! {
            Ok(()) = views.changed() => {}
            Ok(()) = generations.changed() => {}
            else => return,
        }
    }
}

fn moves(view: &View, broker: BrokerId, deployed: &Deployed) -> Vec<Move> {
    let input = view.image.topics.by_name(deployed.deployment.input.as_str());
    let changelog = view.image.topics.by_name(deployed.name.changelog_topic().as_str());
    let Some((input, changelog)) = input.zip(changelog) else {
        return Vec::new();
    };
    let led = input.partitions.iter().filter(|(_, it)| it.leader == Some(broker));
    let moves = led.filter_map(|(&partition, input)| {
        let current = changelog.partitions.get(&partition)?;
        Some(Move {
            to: grown(input, current)?,
            from: current.replicas.clone(),
            partition: TopicPartition {
                topic: changelog.name.clone(),
                partition,
            },
        })
    });
    moves.collect()
}

/// Adds brokers of the input. A moving partition lists both its old and its new replicas, so its count means nothing.
fn grown(input: &PartitionImage, changelog: &PartitionImage) -> Option<Vec<BrokerId>> {
    let is_moving = |it: &PartitionImage| !it.adding_replicas.is_empty() || !it.removing_replicas.is_empty();
    if is_moving(input) || is_moving(changelog) || changelog.replicas.len() >= input.replicas.len() {
        return None;
    }
    let added = input.replicas.iter().filter(|id| !changelog.replicas.contains(id));
    Some(
        changelog
            .replicas
            .iter()
            .chain(added)
            .take(input.replicas.len())
            .copied()
            .collect(),
    )
}
