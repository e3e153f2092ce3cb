//! Waits for the tasks of a processor with a new changelog to choose their start offsets.
//!
//! A node applies a deployment without waiting for tasks that replace others. A task's first changelog record shows that
//! its predecessor has ended, and that `latest` will not skip what the caller writes next.

use std::time::Duration;

use client::log_bounds::partitions_of;
use client::{FetchLimits, Start};
use plugin::ProcessorName;
use tokio::time::{sleep, timeout};

use super::{Writer, topics};

const START_WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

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
