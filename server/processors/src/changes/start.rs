//! Finds where a processor with a new changelog starts, and waits for its tasks to take that up.
//!
//! A node applies a deployment without waiting for tasks that replace others. A task's first changelog record shows that
//! its predecessor has ended, and that it has a start offset also where the deployment lacks one.

use std::collections::BTreeMap;
use std::time::Duration;

use client::admin::OffsetSpec;
use client::log_bounds::partitions_of;
use client::{FetchLimits, Isolation, Start};
use deployment::records::From;
use deployment::{Deployment, ProcessorName};
use model::TopicPartition;
use tokio::time::{sleep, timeout};

use super::{Writer, topics};
use crate::error::Error;

const START_WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The offsets must fit into the deployment's record.
const STORED_OFFSETS_MAX: usize = 10_000;

/// See [`Deployment::first_offsets`]. A transaction that is open now commits after the deployment, so all of it counts.
pub(crate) async fn first_offsets(
    writer: &Writer<'_>,
    deployment: &Deployment,
) -> Result<Vec<Vec<Option<i64>>>, Error> {
    let mut offsets = Vec::new();
    if deployment.from != From::Latest {
        return Ok(offsets);
    }
    for input in Vec::from_iter(deployment.inputs()) {
        let topic = topics::find(writer, input).await?;
        let mut partitions = topic.as_ref().map(partitions_of).unwrap_or_default();
        partitions.sort();
        partitions.truncate(STORED_OFFSETS_MAX);
        let specs: BTreeMap<_, _> = partitions
            .iter()
            .map(|partition| (partition.clone(), OffsetSpec::Latest))
            .collect();
        let client = &writer.plugins.client;
        let listed = client
            .list_available_offsets(writer.context, &specs, Isolation::ReadCommitted)
            .await;
        let end = |partition: &TopicPartition| Some(listed.get(partition)?.as_ref().ok()?.as_ref()?.offset.get());
        offsets.push(partitions.iter().map(end).collect());
    }
    Ok(offsets)
}

/// Gives up silently, because the deployment is stored and the status shows why a task does not start.
pub(crate) async fn await_start(writer: &Writer<'_>, name: &ProcessorName) {
    let has_started = || async {
        let partitions = partitions_of(&topics::find(writer, &name.changelog_topic()).await.ok()??);
        let limits = FetchLimits {
            records_max: 1,
            bytes_max: 1,
            ..FetchLimits::default()
        };
        // The end offset does not tell, because a marker for the previous changelog can land in this one.
        for partition in &partitions {
            let fetched = writer
                .plugins
                .client
                .fetch(writer.context, partition, Start::Earliest, &limits);
            fetched.await.ok()?.records.first()?;
        }
        Some(())
    };
    let started = async {
        while has_started().await.is_none() {
            sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(START_WAIT_MAX, started).await;
}
