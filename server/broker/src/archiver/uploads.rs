//! Uploads the partitions that this broker leads: all of them for a point, and between points those that have grown by a piece.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use archive::messages::{Led, Reply};
use archive::{ArchivedLog, Cut, Host, PartitionKey, PieceId, PointId, UploadError, Writer};
use model::causes::describe;
use model::{Monotonic, TopicPartition};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::holding::Hold;
use super::{Archiver, lock};
use crate::partitions::{LogDisk, Partition};

/// Small partitions mostly wait for the answers of the bucket. The memory budget limits the large ones.
const CONCURRENT_UPLOADS_MAX: usize = 32;
const GROWTH_CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Uploads {
    slots: Mutex<BTreeMap<PartitionKey, Arc<Slot>>>,
    /// Whether the archive was this cluster's at the last attempt at a point.
    is_claimed: AtomicBool,
    newest_point: Mutex<Option<PointId>>,
    /// Counts the times that the archive may have been emptied. A writer from before then must read its manifest again.
    generation: AtomicU64,
}

/// The uploads of one partition.
struct Slot {
    name: TopicPartition,
    /// With the generation that it belongs to.
    writer: tokio::sync::Mutex<(u64, Writer)>,
    /// [`Partition::appended_bytes`] when the last successful upload began.
    appended_bytes: AtomicU64,
    backlog: Mutex<Option<Backlog>>,
}

/// Records that an upload has begun with, and that are not archived yet.
#[derive(Clone)]
pub(super) struct Backlog {
    pub(super) since: Monotonic,
    pub(super) error: Option<String>,
}

impl Uploads {
    pub(super) fn on_prepare(&self, is_claimed: bool, newest: Option<PointId>) {
        self.is_claimed.store(is_claimed, Ordering::Release);
        let before = std::mem::replace(&mut *lock(&self.newest_point), newest);
        if newest.is_none() || newest < before {
            self.generation.fetch_add(1, Ordering::AcqRel);
        }
    }

    pub(super) fn backlogs(&self) -> Vec<(TopicPartition, Backlog)> {
        let slots = lock(&self.slots);
        let backlogs = slots
            .values()
            .filter_map(|slot| Some((slot.name.clone(), lock(&slot.backlog).clone()?)));
        backlogs.collect()
    }

    fn slot(&self, partition: &Partition) -> Arc<Slot> {
        let new = || {
            Arc::new(Slot {
                name: partition.topic_partition(),
                writer: tokio::sync::Mutex::default(),
                appended_bytes: AtomicU64::new(0),
                backlog: Mutex::default(),
            })
        };
        lock(&self.slots).entry(partition.key()).or_insert_with(new).clone()
    }
}

impl Archiver {
    /// Uploads the cuts of a point, and writes this broker's part of it.
    pub(super) async fn upload_point(
        self: Arc<Self>,
        hold: Arc<Hold>,
        cuts: Vec<(Arc<Partition>, Cut<LogDisk>)>,
        damaged: BTreeSet<PieceId>,
    ) -> Reply {
        let damaged = Arc::new(damaged);
        let mut logs = Vec::new();
        let mut failed = Vec::new();
        let mut waiting = cuts.into_iter();
        let mut running = JoinSet::new();
        let mut refusal = None;

        loop {
            // Running uploads go on after a failure, because the next point uses their pieces.
            let goes_on = refusal.is_none() && !hold.is_replaced.load(Ordering::Acquire);
            let room = if goes_on {
                CONCURRENT_UPLOADS_MAX - running.len()
            } else {
                0
            };
            for (partition, cut) in waiting.by_ref().take(room) {
                let archiver = self.clone();
                let damaged = damaged.clone();
                running.spawn(async move {
                    let uploaded = archiver.upload_cut(&partition, &cut, &damaged).await;
                    (cut.key, cut.leader_epoch, uploaded)
                });
            }

            match running.join_next().await {
                None => break,
                Some(Ok((_, _, Ok(log)))) => logs.push(log),
                Some(Ok((_, _, Err(error)))) if error.is_of_store() => refusal = Some(describe(&error)),
                Some(Ok(((topic_id, partition), leader_epoch, Err(error)))) => failed.push(Led {
                    topic_id,
                    partition,
                    leader_epoch,
                    problem: Some(describe(&error)),
                }),
                Some(Err(_)) => refusal = Some("an upload has died; its server log says why".to_owned()),
            }
        }

        if let Some(reason) = refusal.or_else(|| (waiting.len() > 0).then(|| "it has begun another point".to_owned())) {
            return Reply::Refused(reason);
        }
        let file = format!("broker-{}", self.broker.id());
        match archive::write_part(&self.host, hold.point, file, &logs).await {
            Ok(part) => Reply::Uploaded { part, failed },
            Err(error) => Reply::Refused(error.to_string()),
        }
    }

    /// Uploads busy partitions between points, so that a point has little left to do. Runs until it is dropped.
    pub(super) async fn keep_up(self: Arc<Self>) {
        loop {
            sleep(GROWTH_CHECK_INTERVAL).await;
            let led = self.broker.partitions().matching(Partition::is_leader);
            let keys: BTreeSet<PartitionKey> = led.iter().map(|partition| partition.key()).collect();
            lock(&self.uploads.slots).retain(|key, _| self.is_enabled() && keys.contains(key));

            let piece_bytes = self.host.options().piece_bytes as u64;
            for partition in led {
                if !self.is_enabled() || !self.uploads.is_claimed.load(Ordering::Acquire) || self.holding.is_busy() {
                    break;
                }
                let uploaded_bytes = self.uploads.slot(&partition).appended_bytes.load(Ordering::Acquire);
                if partition.appended_bytes().abs_diff(uploaded_bytes) >= piece_bytes
                    && let Some(cut) = self.cut_now(&partition)
                {
                    // A panic must not end this loop. The backlog reports any failure.
                    let archiver = self.clone();
                    let uploading = async move { archiver.upload_cut(&partition, &cut, &BTreeSet::new()).await };
                    let _ = tokio::spawn(uploading).await;
                }
            }
        }
    }

    fn cut_now(&self, partition: &Arc<Partition>) -> Option<Cut<LogDisk>> {
        let image = self.broker.view().image;
        image.topics.by_id(partition.topic_id())?;

        let (leader_epoch, log) =
            partition.with_replica(|replica| (replica.state().leader_epoch, replica.pin_committed()));
        Some(Cut {
            topic: partition.topic().clone(),
            key: partition.key(),
            leader_epoch,
            metadata_offset: image.end_offset,
            log: log.ok()?,
        })
    }

    async fn upload_cut(
        &self,
        partition: &Partition,
        cut: &Cut<LogDisk>,
        damaged: &BTreeSet<PieceId>,
    ) -> Result<ArchivedLog, UploadError> {
        let slot = self.uploads.slot(partition);
        let appended_bytes = partition.appended_bytes();
        let mut guard = slot.writer.lock().await;
        let (generation, writer) = &mut *guard;

        let current = self.uploads.generation.load(Ordering::Acquire);
        if std::mem::replace(generation, current) != current {
            *writer = Writer::default();
        }
        let since = self.broker.clock().monotonic();
        lock(&slot.backlog).get_or_insert(Backlog { since, error: None });

        let uploaded = writer.upload(&self.host, cut, damaged).await;
        let mut backlog = lock(&slot.backlog);
        match (&uploaded, &mut *backlog) {
            (Err(error), Some(backlog)) => backlog.error = Some(describe(error)),
            _ => {
                slot.appended_bytes.store(appended_bytes, Ordering::Release);
                *backlog = None;
            }
        }
        uploaded
    }
}
