//! Looks up how far partitions have been written. A transaction that is open now may still commit below that point.

use client::admin::OffsetSpec;
use client::log_bounds::{Bounds, bounds};
use client::{CallContext, Client, Isolation};
use model::TopicPartition;

/// Like [`bounds`], up to the high watermarks.
pub(crate) async fn written_bounds(
    client: &Client,
    context: &CallContext,
    partitions: &[TopicPartition],
) -> Result<Bounds, client::Error> {
    let mut found = bounds(client, context, partitions).await?;
    let specs = partitions
        .iter()
        .map(|name| (name.clone(), OffsetSpec::Latest))
        .collect();
    let ends = client
        .list_available_offsets(context, &specs, Isolation::ReadUncommitted)
        .await;
    for (name, end) in ends {
        if let Some((log, end)) = found.get_mut(&name).zip(end?) {
            log.end = log.end.max(end.offset.get());
        }
    }
    Ok(found)
}
