//! Replaces corrupt records with the copies on other replicas. Recovery, reads and the scrubber find the corruption.
//!
//! One thread repairs one segment at a time. The replica keeps its role meanwhile: its other records are valid, and may
//! be the ones that a peer needs for its own repair.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use model::causes::describe;
use model::{BrokerId, Offset};
use protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use protocol::messages::fetch_response::PartitionData;
use replication::{PartitionKey, peer_compacted};
use storage::compaction::{CleanError, Repair, SwapError};
use tokio::runtime::Handle;
use tracing::{info, warn};

use crate::background::Background;
use crate::node::Broker;
use crate::partitions::{LogDirectoriesError, LogDisk, Partition};
use crate::peers::{self, DEBUGGING_REPLICA_ID};

/// How often the partitions are checked for known corruption.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of checks between two attempts at a repair that keeps failing.
const CHECKS_SKIPPED_MAX: u64 = 128;
const FETCH_BYTES_MAX: i32 = 1 << 20;
const FETCH_WAIT_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
enum RepairError {
    #[error("no reachable replica has a valid copy of offset {0}")]
    NoCopy(Offset),
    #[error(
        "compaction has not got equally far here and on the other replicas, so their copy of offset {0} could bring deleted \
         keys back"
    )]
    OtherTombstones(Offset),
    #[error(transparent)]
    Write(CleanError),
    #[error(transparent)]
    Swap(#[from] SwapError),
    #[error(transparent)]
    Checkpoint(#[from] LogDirectoriesError),
}

pub(crate) struct Repairer {
    broker: Arc<Broker>,
    thread: Background,
    segments: AtomicU64,
}

impl Repairer {
    pub(crate) fn new(broker: Arc<Broker>) -> Arc<Self> {
        Arc::new(Repairer {
            broker,
            thread: Background::new("repairer"),
            segments: AtomicU64::new(0),
        })
    }

    pub(crate) fn start(self: &Arc<Self>) {
        let (repairer, runtime) = (self.clone(), Handle::current());
        self.thread.start(move || repairer.run(&runtime));
    }

    pub(crate) fn stop(&self) {
        self.thread.stop();
    }

    /// Returns the number of segments repaired since the node started.
    pub(crate) fn repaired_segments(&self) -> u64 {
        self.segments.load(Ordering::Relaxed)
    }

    fn run(&self, runtime: &Handle) {
        let mut checks: BTreeMap<PartitionKey, u64> = BTreeMap::new();
        while !self.thread.pause(CHECK_INTERVAL) {
            let earlier = std::mem::take(&mut checks);
            let is_repairable = |it: &Partition| it.is_replicated() && !it.damage().is_empty() && it.is_writable();
            for partition in self.broker.partitions().matching_in_replication(is_repairable) {
                let count = earlier.get(&partition.key()).map_or(1, |count| count + 1);
                checks.insert(partition.key(), count);
                let is_due = count.is_power_of_two() || count.is_multiple_of(CHECKS_SKIPPED_MAX);
                self.settle_torn_tail(&partition);
                if is_due && partition.cleaning_state().claim() {
                    self.repair(runtime, &partition);
                    partition.cleaning_state().busy = false;
                    self.settle_torn_tail(&partition);
                }
            }
        }
    }

    fn settle_torn_tail(&self, partition: &Arc<Partition>) {
        let clock = self.broker.clock();
        let settled = partition.drive(|replica, effects| {
            let mut lower = self.broker.directories().checkpoint_lowering(partition);
            let old_end = replica.log().log_end_offset();
            replica.settle_torn_tail(clock.now(), clock.monotonic(), &mut lower, effects)?;
            std::io::Result::Ok((replica.log().log_end_offset(), old_end))
        });
        let (topic, partition) = (partition.topic(), partition.index());
        match settled {
            Ok((offset, old_end)) if offset < old_end => {
                info!(%topic, %partition, %offset, %old_end, "truncated the log at records that a crash left corrupt")
            }
            Ok(_) => {}
            Err(error) => warn!(%topic, %partition, %error, "cannot truncate corrupt records"),
        }
    }

    /// Tries each corrupt segment of a partition once.
    fn repair(&self, runtime: &Handle, partition: &Arc<Partition>) {
        let (topic, index, now) = (partition.topic(), partition.index(), self.broker.clock().now());
        let mut from = Offset::ZERO;
        while !self.thread.is_stopping() {
            let begun = partition.with_replica(|replica| match partition.is_writable() {
                true => replica.log_mut().begin_repair(from, now),
                false => Ok(None),
            });
            let repair = match begun {
                Ok(Some(repair)) => repair,
                Ok(None) => return,
                Err(error) => return warn!(%topic, partition = %index, %error, "cannot repair corrupt records"),
            };
            from = match self.rewrite(runtime, partition, &repair) {
                Ok(end) => {
                    info!(%topic, partition = %index, "repaired corrupt records from another replica");
                    end
                }
                Err(error) => {
                    warn!(%topic, partition = %index, error = describe(&error), "cannot repair corrupt records");
                    repair.end()
                }
            };
        }
    }

    /// Returns the offset after the repaired segment.
    fn rewrite(
        &self,
        runtime: &Handle,
        partition: &Arc<Partition>,
        repair: &Repair<LogDisk>,
    ) -> Result<Offset, RepairError> {
        let (directories, topic_partition, reader) = (
            self.broker.directories(),
            partition.topic_partition(),
            partition.reader(),
        );
        let (mut refused, cleaned_to) = (None, directories.cleaned_to(&topic_partition));
        let mut copies = |from| {
            let (view, assignment) = (self.broker.view(), partition.assignment());
            let others = assignment.replicas.iter().filter(|id| **id != self.broker.id());
            let live = others.filter(|id| view.live_broker(**id).is_some());
            let (fitting, others): (Vec<_>, Vec<_>) = live
                .filter_map(|id| runtime.block_on(self.fetch(*id, partition, from)))
                .partition(|copy| {
                    let records = copy.records.as_deref().unwrap_or_default();
                    repair.accepts(from, records, reader.compacted(cleaned_to), peer_compacted(copy, from))
                });
            refused = (!others.is_empty()).then_some(from);
            fitting.into_iter().filter_map(|copy| copy.records).collect()
        };
        let mut pace = |_| match self.thread.is_stopping() || !partition.is_writable() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        };
        let repaired = repair.run(&mut copies, &mut pace).map_err(|error| match error {
            CleanError::Damaged(offset) if refused == Some(offset) => RepairError::OtherTombstones(offset),
            CleanError::Damaged(offset) => RepairError::NoCopy(offset),
            error => RepairError::Write(error),
        })?;
        let end = repaired.end();
        // The copy can have values that the cleaner had removed here. It must find them again before it removes their tombstones.
        if cleaned_to.is_some() {
            directories.write_cleaned_to(&topic_partition, Offset::ZERO)?;
            partition.cleaning_state().cleaned_to = Some(None);
        }
        // The directory may belong to another partition by now.
        let removed = partition.with_replica(|replica| match partition.is_writable() {
            true => replica.log_mut().complete_repair(repaired),
            false => Err(SwapError::Changed),
        })?;
        self.broker.unlink_later(partition.topic(), removed.files);
        self.segments.fetch_add(1, Ordering::Relaxed);
        partition.cleaning_state().uncleanable = None;
        Ok(end)
    }

    async fn fetch(&self, peer: BrokerId, partition: &Partition, from: Offset) -> Option<PartitionData> {
        let asked = FetchPartition {
            partition: partition.index().get(),
            fetch_offset: from.get(),
            partition_max_bytes: FETCH_BYTES_MAX,
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            replica_state: ReplicaState {
                replica_id: DEBUGGING_REPLICA_ID,
                ..ReplicaState::default()
            },
            topics: vec![FetchTopic {
                topic_id: partition.topic_id(),
                partitions: vec![asked],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        let peer = peers::connect(&self.broker, peer, "repair").await.ok()?;
        let mut response = peers::fetch(&peer, request, FETCH_WAIT_MAX).await.ok()?;
        response.responses.pop()?.partitions.pop()
    }
}
