//! What a broker reports about elections: its logs to the controller, and the records that they cost to the operator.

use std::sync::Arc;
use std::time::Duration;

use client::admin::{ClusterFault, FaultKind};
use metadata::{Image, LogReports};
use tokio::time::sleep;

use crate::node::Broker;
use crate::partitions::shown;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const FILES_NAMED_MAX: usize = 3;

/// Reports the logs of the partitions that have no leader in `image`, which the broker has applied.
pub(crate) fn log_reports(broker: &Broker, image: &Image) -> LogReports {
    // No log is open before the image has this process's registration.
    if image
        .cluster
        .broker(broker.id())
        .is_none_or(|it| it.epoch.get() != broker.epoch())
    {
        return LogReports::default();
    }
    LogReports::collect(image, broker.id(), |topic, index| {
        let partition = broker.partitions().get(topic, index).filter(|it| !it.is_offline())?;
        partition.with_replica(|replica| replica.summary())
    })
}

/// Shows a fault for as long as a partition has `*.truncated` files. Runs until the task is aborted.
pub(crate) async fn watch_truncated_records(broker: Arc<Broker>) {
    loop {
        let checked = broker.clone();
        if let Ok(fault) = tokio::task::spawn_blocking(move || truncated_records(&checked)).await {
            broker.faults().set(FaultKind::TruncatedRecords, Vec::from_iter(fault));
        }
        sleep(CHECK_INTERVAL).await;
    }
}

fn truncated_records(broker: &Broker) -> Option<ClusterFault> {
    let (mut partitions, mut files) = (Vec::new(), Vec::new());
    for partition in broker.partitions().all() {
        // A directory that cannot be listed is a fault of its own.
        let saved = partition.with_replica(|replica| replica.log().saved_tails().unwrap_or_default());
        partitions.extend((!saved.is_empty()).then(|| partition.place()));
        files.extend(saved);
    }
    files.sort();
    let mut named: Vec<String> = files.iter().take(FILES_NAMED_MAX).map(|path| shown(path)).collect();
    named.extend((files.len() > FILES_NAMED_MAX).then(|| format!("and {} more", files.len() - FILES_NAMED_MAX)));
    (!files.is_empty()).then(|| ClusterFault {
        kind: FaultKind::TruncatedRecords,
        detail: format!(
            "Broker {} discarded records that may have been acknowledged, after an unclean election or corruption. \
             Consumers no longer see them. A copy is in {}.",
            broker.id(),
            named.join(", ")
        ),
        remedy: "Read the records with `millstream log dump --print-records FILE`, and produce those that you need \
                 again. Skip internal topics, copies that another broker has saved too, and keys of compacted topics \
                 that have been written since. Then delete the files."
            .to_owned(),
        nodes: vec![broker.id()],
        partitions,
    })
}
