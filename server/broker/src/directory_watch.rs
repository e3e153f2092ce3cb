//! Handles log directory failures. The partitions of a failed directory go offline and the controller is notified. The
//! node stops if no writable directory remains or if the failed directory holds the metadata log.
//!
//! A directory that becomes read-only is not reported to the controller. The broker keeps leading its partitions to
//! serve reads.
//!
//! `storage`'s `disk/guarded` detects the failure and blocks writes. The controller then elects other replicas.

use std::sync::Arc;

use storage::disk::FailureKind;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{error, warn};

use crate::lifecycle;
use crate::node::Broker;
use crate::partitions::FailedDirectory;

/// Watches for failures until the task is aborted. Sends the reason for a fatal failure to `fail`.
pub(crate) async fn keep_watch(broker: Arc<Broker>, fail: watch::Sender<Option<String>>) {
    loop {
        broker.directories().failed().await;
        let work = broker.clone();
        // Appends that are blocked on a disk may hold partition locks.
        let Ok(failed) = tokio::task::spawn_blocking(move || take_offline(&work)).await else {
            return;
        };
        let fatal = failed.iter().find_map(|failed| why_fatal(&broker, failed));
        if let Some(why) = fatal {
            fail.send_replace(Some(why));
            return;
        }
        if failed.iter().any(|failed| failed.failure.kind == FailureKind::Dead)
            && timeout(
                broker.settings().log.directory_failure_timeout,
                lifecycle::report_failed_directories(&broker),
            )
            .await
            .is_err()
        {
            let why = "timed out reporting a failed log directory to the controller";
            fail.send_replace(Some(why.to_owned()));
            return;
        }
    }
}

fn take_offline(broker: &Arc<Broker>) -> Vec<FailedDirectory> {
    let failed = broker.directories().take_failures();
    for failed in &failed {
        let mut partitions = 0;
        for partition in broker.partitions().all() {
            if partition.log_directory() == failed.path {
                partition.directory_failed();
                partitions += 1;
            }
        }
        let (directory, cause) = (failed.path.display(), &failed.failure.cause);
        match failed.failure.kind {
            FailureKind::Dead => error!(%directory, cause, partitions, "the log directory is offline"),
            FailureKind::ReadOnly => {
                warn!(%directory, cause, partitions, "the log directory is read-only and no longer accepts records")
            }
        }
    }
    failed
}

/// Returns the reason if the failure of this directory is fatal for the node.
fn why_fatal(broker: &Broker, failed: &FailedDirectory) -> Option<String> {
    let (directory, cause) = (failed.path.display(), &failed.failure.cause);
    if failed.holds_metadata {
        return Some(format!(
            "the log directory {directory}, which holds the metadata log, has failed: {cause}"
        ));
    }
    let is_last = !broker.directories().has_writable();
    is_last.then(|| format!("the last log directory, {directory}, has failed: {cause}"))
}
