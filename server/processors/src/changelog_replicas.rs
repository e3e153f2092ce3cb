//! Gives each changelog partition at least as many replicas as its input partition, so that state survives the same
//! failures as the input. The leader of the input partition asks for the move. Replicas are never removed.

use std::sync::Arc;

use client::admin::Move;
use client::{CallContext, Client};
use deployment::placement::{Layout, PartitionLayout, Placement};
use deployment::running::Deployed;
use model::BrokerId;
use model::causes::describe;
use tracing::{info, warn};

use crate::deployments::Deployments;
use crate::reconcile::{Retry, after_each_change};

/// Runs until the node stops.
pub(crate) async fn grow(
    placement: Arc<dyn Placement>,
    client: Client,
    context: CallContext,
    deployments: Arc<Deployments>,
) {
    let attempt = || start_moves(&*placement, &client, &context, &deployments);
    after_each_change(&*placement, &deployments, attempt).await;
}

async fn start_moves(
    placement: &dyn Placement,
    client: &Client,
    context: &CallContext,
    deployments: &Deployments,
) -> Result<(), Retry> {
    let mut outcome = Ok(());
    for processor in deployments.processors() {
        let moves = moves(&*placement.layout(), placement.node(), &processor.deployed);
        if moves.is_empty() {
            continue;
        }

        let name = &processor.deployed.name;
        info!(plugin = %name, partitions = moves.len(), "adding replicas to the changelog to match the input");
        if let Err(error) = client.start_planned_moves(context, &moves).await {
            warn!(plugin = %name, error = describe(&error), "cannot add replicas to the changelog; will retry");
            outcome = Err(Retry);
        }
    }
    outcome
}

fn moves(layout: &dyn Layout, broker: BrokerId, deployed: &Deployed) -> Vec<Move> {
    let (input, changelog) = (
        layout.partitions(deployed.deployment.input.as_str()),
        deployed.name.changelog_topic(),
    );
    let led = input.into_iter().filter(|(_, it)| it.leader == Some(broker));
    let moves = led.filter_map(|(partition, input)| {
        let current = layout.partition(changelog.as_str(), partition)?;
        Some(Move {
            to: grown(&input, &current)?,
            from: current.replicas,
            partition: changelog.partition(partition),
        })
    });
    moves.collect()
}

/// Adds brokers of the input. A moving partition lists both its old and its new replicas, so its count means nothing.
fn grown(input: &PartitionLayout, changelog: &PartitionLayout) -> Option<Vec<BrokerId>> {
    if input.is_moving || changelog.is_moving || changelog.replicas.len() >= input.replicas.len() {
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
