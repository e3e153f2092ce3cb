//! Hands the [orders of fields](deployment::field_order) from the tasks of a pipeline to those of its replay.
//!
//! If keys come in several orders, pace decides which one a task sees first. A replay that chose another would write its results under
//! other keys, and a compacted output would keep the earlier ones.

use std::time::Duration;

use client::log_bounds::partitions_of;
use deployment::field_order::{FieldOrders, TaskOrders};
use deployment::pipeline::{DeployedPipeline, StoredPipeline};
use model::causes::describe;
use tokio::time::timeout;
use tracing::warn;

use crate::changes::last_commit::find_last;
use crate::changes::topics::find_topic;
use crate::error::Error;
use crate::plugins::Plugins;
use crate::tasks::progress_of;

/// A replay is also the remedy for a changelog that cannot be read, so it must not wait for one.
const READING_TIME_MAX: Duration = Duration::from_secs(10);
/// The orders must fit into the pipeline's record. The tasks beyond this size choose again.
const INHERITED_BYTES_MAX: usize = 64 << 10;

/// The orders for the replay `next`. An edit gets none, because it may name the fields in order to choose another order.
pub(super) async fn of_replay(plugins: &Plugins, current: &DeployedPipeline, next: &StoredPipeline) -> TaskOrders {
    let earlier = &current.record;
    if earlier.text != next.text || earlier.modules != next.modules {
        return TaskOrders::default();
    }

    // These serve the tasks that have not committed since the last replay.
    let mut orders = earlier.inherited_orders.clone();
    if earlier.unfinished.is_some() {
        return orders;
    }

    let failure = match timeout(READING_TIME_MAX, add_committed(plugins, current, &mut orders)).await {
        Ok(Ok(())) => return orders,
        Ok(Err(error)) => describe(&error),
        Err(elapsed) => elapsed.to_string(),
    };
    warn!(pipeline = %current.name, error = failure, "cannot read a changelog; the replay may order the fields of keys differently");
    orders
}

async fn add_committed(plugins: &Plugins, pipeline: &DeployedPipeline, orders: &mut TaskOrders) -> Result<(), Error> {
    for deployed in &pipeline.stages {
        let Some(stage) = deployed.deployment.stage.as_ref().filter(|stage| stage.unifies_keys()) else {
            continue;
        };
        let changelog = find_topic(plugins, &deployed.name.changelog_topic()).await?;

        for partition in changelog.iter().flat_map(partitions_of) {
            let progress = find_last(&plugins.client, &plugins.context, &partition, progress_of).await?;
            let committed = progress.and_then(|progress| streams::task::committed_orders(stage, &progress));

            let fits = |added: &FieldOrders| orders.size_bytes() + added.size_bytes() <= INHERITED_BYTES_MAX;
            if let Some(committed) = committed.filter(fits) {
                orders.insert(&deployed.name, partition.partition, committed);
            }
        }
    }
    Ok(())
}
