//! The cluster's topics and partition counts. All consumers share one listing to notice changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::{CallContext, Client, Error};
use model::TopicName;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The same allocation is returned for as long as nothing changes.
pub(super) type PartitionCounts = Arc<BTreeMap<TopicName, i32>>;

#[derive(Default)]
pub(super) struct Catalog(Mutex<(Option<Instant>, PartitionCounts)>);

impl Catalog {
    /// Returns a listing that was requested at `since` or later.
    pub(super) async fn listed_since(&self, client: &Client, since: Instant) -> Result<PartitionCounts, Error> {
        let mut guard = self.0.lock().await;
        let (listed_at, counts) = &mut *guard;
        if *listed_at < Some(since) {
            let now = Instant::now();
            let topics = client.list_topics(&CallContext::node()).await?.into_iter();
            let current = topics.map(|topic| (topic.name, i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)));
            let current = Arc::new(current.collect());
            if *counts != current {
                *counts = current;
            }
            *listed_at = Some(now);
        }
        Ok(counts.clone())
    }
}
