//! Asks the leaders what [`Markers`](crate::stats::markers::Markers) wants to know. The next sample goes on with what is left.
//!
//! It reads the batch headers of topics with transactions, because no request counts their markers.

use std::time::Duration;

use client::admin::ClusterSample;
use client::{CallContext, Client};
use tokio::sync::RwLock;
use tokio::time::timeout;

use crate::stats::Stats;

/// The time for each of the two steps.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// A sample begins no further round of fetches after this many bytes.
const READ_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Runs before the statistics observe `sample`. Older records are read only if `is_watched`.
pub(crate) async fn run(client: &Client, stats: &RwLock<Stats>, sample: &ClusterSample, is_watched: bool) {
    stats.write().await.keep_only_cluster(&sample.state.id);

    let _ = timeout(WAIT_MAX, find_topics(client, stats, sample)).await;
    stats.write().await.topics.follow_markers(sample);
    let _ = timeout(WAIT_MAX, read_logs(client, stats, sample, is_watched)).await;
}

async fn find_topics(client: &Client, stats: &RwLock<Stats>, sample: &ClusterSample) {
    let unchecked = stats.write().await.topics.markers.unchecked(sample);

    for (leader, partitions) in unchecked {
        match client
            .have_transactions(&CallContext::node(), leader, &partitions)
            .await
        {
            Ok(found) => stats.write().await.topics.markers.learn_producers(sample, found),
            Err(error) => tracing::debug!(%error, "cannot look for transactional producers"),
        }
    }
}

async fn read_logs(client: &Client, stats: &RwLock<Stats>, sample: &ClusterSample, is_watched: bool) {
    let mut read_bytes = 0;
    let mut has_advanced = true;

    while has_advanced && read_bytes < READ_BYTES_MAX {
        has_advanced = false;
        let unread = stats.read().await.topics.markers.unread(sample, is_watched);

        for (leader, positions) in unread {
            let scans = client.scan_markers(&CallContext::node(), leader, positions).await;
            let scans = scans.inspect_err(|error| tracing::debug!(%error, "cannot look for markers"));

            let mut stats = stats.write().await;
            for scan in scans.unwrap_or_default() {
                read_bytes += scan.size_bytes;
                has_advanced |= stats.topics.markers.learn(&scan);
            }
        }

        // An in-process request may never wait, and the timeout would then not be noticed.
        tokio::task::yield_now().await;
    }
}
