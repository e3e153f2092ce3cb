//! Compares the partition directories on disk with the replicas that run, and reports the differences to health.
//!
//! A replica whose files another program has deleted takes no more records. It hands over and is refilled if it can
//! ([`crate::withdrawal`]). Otherwise it serves reads from its open files, which may be the last copy.

use std::sync::Arc;
use std::time::Duration;

use client::admin::{ClusterFault, FaultKind};
use tokio::time::sleep;
use tracing::error;

use crate::node::Broker;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the task is aborted.
pub(crate) async fn keep_watch(broker: Arc<Broker>) {
    loop {
        let broker = broker.clone();
        let _ = tokio::task::spawn_blocking(move || {
            check_replicas(&broker);
            check_strays(&broker);
        })
        .await;
        sleep(CHECK_INTERVAL).await;
    }
}

fn check_replicas(broker: &Broker) {
    let mut partitions = Vec::new();
    for partition in broker.partitions().all() {
        if partition.check_files() {
            error!(topic = %partition.topic(), partition = %partition.index(), "the log's files were deleted; it takes no more records");
        }
        partitions.extend(partition.is_unlinked().then(|| partition.place()));
    }
    let id = broker.id();
    let fault = (!partitions.is_empty()).then(|| ClusterFault {
        kind: FaultKind::OfflineDirectory,
        detail: format!(
            "Files of partitions were deleted while broker {id} had them open. These replicas take no writes."
        ),
        remedy: format!(
            "A replica is refilled once the others can do without it. If it is the only one, copy its records with a \
             consumer before you restart broker {id}."
        ),
        nodes: vec![id],
        partitions,
    });
    broker.faults().set(FaultKind::OfflineDirectory, Vec::from_iter(fault));
}

fn check_strays(broker: &Broker) {
    let (id, now) = (broker.id(), broker.clock().monotonic());
    let partitions = broker.directories().sweep_strays(&broker.view().image, now);
    let fault = (!partitions.is_empty()).then(|| ClusterFault {
        kind: FaultKind::StrayPartitions,
        detail: format!("Broker {id} keeps logs that the metadata does not assign to it, in directories that end in -stray."),
        remedy: "If these topics were deleted or are complete on other brokers, delete the directories. No restart is needed."
            .to_owned(),
        nodes: vec![id],
        partitions,
    });
    broker.faults().set(FaultKind::StrayPartitions, Vec::from_iter(fault));
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use model::ErrorCode;
    use model::record_batch::{BatchBuilder, BatchOptions};
    use storage::{LogOptions, Origin, Wait};

    use super::*;
    use crate::fixture::{broker, lead};

    const SEGMENT: &str = "00000000000000000000.log";

    #[tokio::test]
    async fn a_log_whose_files_are_gone_refuses_writes_and_serves_reads() {
        let accidents: [fn(&Path) -> std::io::Result<()>; 4] = [
            |folder| fs::remove_dir_all(folder),
            |folder| fs::rename(folder, folder.with_file_name("elsewhere")),
            |folder| fs::remove_file(folder.join(SEGMENT)),
            |folder| fs::remove_file(folder.join(SEGMENT)).and_then(|()| fs::write(folder.join(SEGMENT), "")),
        ];
        for accident in accidents {
            let temporary = tempfile::tempdir().unwrap();
            let broker = broker(temporary.path());
            let partition = lead(&broker, "a", LogOptions::default(), |_| {});
            let (mut builder, now) = (BatchBuilder::new(BatchOptions::default()), broker.clock().now());
            builder.append(now, None, Some(b"v"), &[]).unwrap();
            let batch = builder.build().unwrap();
            let append = || partition.append(&batch, Origin::Client, now, true);
            check_replicas(&broker);
            append().unwrap().1.unwrap().await.unwrap().unwrap();
            assert!(broker.faults().encode().is_empty());

            accident(&temporary.path().join("a-0")).unwrap();
            check_replicas(&broker);
            assert_eq!(append().unwrap_err().code, ErrorCode::KafkaStorageError);
            let read = partition.read(model::Offset::ZERO, 1000, true, Wait::Allowed).unwrap();
            assert_eq!(read.records.len(), batch.len());
            assert!(!broker.faults().encode().is_empty());
        }
    }
}
