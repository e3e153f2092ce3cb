//! Locks records for a ShareFetch, and waits if there are none.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use coordinator::PartitionId;
use coordinator::share::Wanted;
use model::{ErrorCode, Monotonic};
use protocol::messages::share_fetch_response::AcquiredRecords;
use protocol::share::RECORD_LIMIT_MODE;
use tokio::time::{Instant, timeout_at};

use super::Exchange;
use crate::partitions::PartitionQueue;
use crate::queues::{Offer, Queue, Room, SessionPartitions};
use crate::response_memory::ResponseMemory;

/// A fetch without records waits this long for its queues to load, even if it has asked for less.
const LOAD_WAIT_MAX: Duration = Duration::from_secs(3);
/// A fetch without a session waits this long for all its queues, even if one has records.
const PREPARATION_WAIT_MAX: Duration = Duration::from_millis(200);
/// A login that has ended is noticed only when the next request arrives.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// A read can find only markers, or records that another fetch takes first.
const READS_PER_VISIT_MAX: usize = 16;

struct Progress<'a> {
    room: Room<'a>,
    changed: Arc<PartitionQueue>,
    /// The queues that wait for their share coordinator.
    pending: BTreeMap<PartitionId, Arc<Queue>>,
    has_news: bool,
}

impl Exchange<'_> {
    pub(super) async fn acquire(&mut self, partitions: &SessionPartitions, memory: &mut ResponseMemory) {
        let (request, start) = (self.request, Instant::now());
        let wait = Duration::from_millis(request.max_wait_ms.try_into().unwrap_or(0)).min(WAIT_MAX);
        let wanted = Wanted {
            member: self.member_id,
            records_max: request.max_records.into(),
            completes_batch: request.share_acquire_mode != RECORD_LIMIT_MODE,
        };
        let bytes = usize::try_from(request.max_bytes)
            .unwrap_or(0)
            .min(self.components.broker.settings().fetch.response_bytes_max as usize);
        let mut progress = Progress {
            room: Room {
                wanted,
                bytes,
                is_empty: true,
                memory,
            },
            changed: Arc::default(),
            pending: BTreeMap::new(),
            has_news: false,
        };
        let mut due = Vec::from_iter(partitions.keys().copied());
        // A client's requests can come in any rhythm, so simply counting them could always begin with the same partitions.
        let turn = (self.components.queues.turns.fetch_add(1, Ordering::Relaxed) as u64)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            >> 32;
        due.rotate_left(turn as usize % partitions.len());
        if !self.has_session && request.max_records > 0 {
            self.prepare(&due, partitions, &mut progress).await;
            due.retain(|id| self.row(*id).error_code == ErrorCode::None.code());
            progress.has_news = due.len() < partitions.len();
        }
        loop {
            self.visit_all(&due, partitions, &mut progress).await;
            let deadline = start
                + if progress.pending.is_empty() {
                    wait
                } else {
                    wait.max(LOAD_WAIT_MAX)
                };
            if progress.has_news
                || Instant::now() >= deadline
                || timeout_at(deadline, progress.changed.added()).await.is_err()
                || !self.may_read_group()
            {
                break;
            }
            due = progress
                .changed
                .take()
                .into_iter()
                .map(|(id, index)| (id, index.get()))
                .collect();
        }
        // Java's consumer would throw this error to the application.
        if !self.has_session && !progress.has_news {
            progress
                .pending
                .keys()
                .for_each(|id| self.row(*id).error_code = ErrorCode::CoordinatorNotAvailable.code());
        }
    }

    /// Waits for the queues without locking anything. Otherwise the one with the nearest coordinator would always be first, and the caller
    /// would not learn that a new partition has no state.
    async fn prepare(&mut self, all: &[PartitionId], partitions: &SessionPartitions, progress: &mut Progress<'_>) {
        let (records_max, deadline) = (
            std::mem::take(&mut progress.room.wanted.records_max),
            Instant::now() + PREPARATION_WAIT_MAX,
        );
        self.visit_all(all, partitions, progress).await;
        while !progress.pending.is_empty()
            && Instant::now() < deadline
            && timeout_at(deadline, progress.changed.added()).await.is_ok()
        {
            self.visit_all(&Vec::from_iter(progress.pending.keys().copied()), partitions, progress)
                .await;
        }
        progress.room.wanted.records_max = records_max;
    }

    /// Only an error that a session's client can act on ends the wait. It would repeat the others at once.
    async fn visit_all(&mut self, due: &[PartitionId], partitions: &SessionPartitions, progress: &mut Progress<'_>) {
        for &id in due {
            let (code, ends_wait) = match self.visit(id, partitions[&id], progress).await {
                Ok(()) => continue,
                // The group has no state for the partition.
                Err(ErrorCode::InvalidRequest) if self.has_session => (ErrorCode::UnknownServerError, false),
                Err(code) => (code, code != ErrorCode::TopicAuthorizationFailed),
            };
            self.row(id).error_code = code.code();
            progress.has_news |= ends_wait;
        }
        progress.has_news |= partitions.keys().all(|id| {
            self.rows
                .get(id)
                .is_some_and(|it| it.error_code == ErrorCode::TopicAuthorizationFailed.code())
        });
    }

    async fn visit(&mut self, id: PartitionId, since: Monotonic, progress: &mut Progress<'_>) -> Result<(), ErrorCode> {
        let Progress {
            room,
            changed,
            pending,
            has_news,
        } = progress;
        if let Some(code) = pending
            .remove(&id)
            .and_then(|it| it.ending())
            .filter(|it| *it != ErrorCode::FencedStateEpoch)
        {
            return Err(code);
        }
        let partition = self.partition(id)?;
        let queue = self.open(&partition)?;
        if !room.is_empty && (room.wanted.records_max <= 0 || room.bytes == 0) {
            return Ok(());
        }
        for _ in 0..READS_PER_VISIT_MAX {
            let read = match queue.offer(&self.options, since, changed) {
                Offer::From(offset) if room.wanted.records_max > 0 => {
                    queue.acquire(&self.options, offset, room).await?
                }
                offer => {
                    *has_news |= matches!(offer, Offer::From(_));
                    pending.extend(matches!(offer, Offer::Pending).then_some((id, queue)));
                    return Ok(());
                }
            };
            let Some((records, acquired)) = read else {
                partition.listen(changed);
                return Ok(());
            };
            if !acquired.is_empty() {
                room.wanted.records_max -= acquired.iter().map(|it| it.offsets.end - it.offsets.start).sum::<i64>();
                (room.bytes, room.is_empty, *has_news) = (room.bytes.saturating_sub(records.len()), false, true);
                let row = self.row(id);
                (row.error_code, row.records) = (ErrorCode::None.code(), records);
                row.acquired_records.extend(acquired.iter().map(|it| AcquiredRecords {
                    first_offset: it.offsets.start,
                    last_offset: it.offsets.end - 1,
                    delivery_count: it.deliveries,
                    ..Default::default()
                }));
                return Ok(());
            }
        }
        changed.add(partition.key());
        tokio::task::yield_now().await;
        Ok(())
    }
}
