//! The task of a queue: loads its state, ends expired locks, and stores its changes one write at a time.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use config::OffsetReset;
use coordinator::share::requests::StateRequest;
use coordinator::share::{NO_START, SharePartition, StoredState};
use model::{ErrorCode, Timestamp};
use protocol::share::InFlight;
use tokio::time::{sleep, timeout};

use super::queue::{Duty, Queue, limits};
use super::{QueueParts, dead_letters, lock};
use crate::internal_topics::SHARE_TOPIC;
use crate::partitions::Isolation;

/// No lock is shorter, so a new one need not wake the task.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// A queue that nobody has fetched from for this long is closed.
const IDLE_MAX: Duration = Duration::from_secs(300);
const CONFIRMATION_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn run(parts: QueueParts, queue: Arc<Queue>, reset: OffsetReset) {
    let Err(ending) = tokio::select! {
        ended = keep(&parts, &queue, reset) => ended,
        never = dead_letters::keep_writing(&parts, &queue) => Ok(never),
    };
    let _before = queue.saved.send_replace(Err(ending));
    let mut open = lock(&parts.queues.open);
    if open.get(&queue.key).is_some_and(|it| Arc::ptr_eq(it, &queue)) {
        open.remove(&queue.key);
    }
    drop(open);
    let mut state = lock(&queue.state);
    state.share = None;
    state.fetches.wake(queue.partition.key());
}

/// Fails with FENCED_STATE_EPOCH if the queue should simply be opened again.
async fn keep(parts: &QueueParts, queue: &Queue, reset: OffsetReset) -> Result<Infallible, ErrorCode> {
    const REOPEN: ErrorCode = ErrorCode::FencedStateEpoch;
    let mut loaded_at = Some(queue.clock.monotonic());
    load(parts, queue, reset).await?;
    loop {
        let now = queue.clock.monotonic();
        let step = queue.change(|share| {
            if share.next_expiry().is_some_and(|it| it <= now) {
                share.limits = limits(&parts.broker.group_options(&queue.key.0));
                share.release(|_, until| until <= now);
            }
            (
                share.unsaved(),
                share.next_expiry(),
                share.in_flight(0) == InFlight::default(),
            )
        });
        let (unsaved, expiry, is_settled) = step.filter(|_| queue.is_current()).ok_or(REOPEN)?;
        let (confirmed_at, doubted_at, used_at) = {
            let state = lock(&queue.state);
            (state.confirmed_at.or(loaded_at), state.doubted_at, state.used_at)
        };
        // The dead letters of a deleted group must not wait forever.
        let is_old = !is_settled && confirmed_at.is_none_or(|it| now.since(it) > CONFIRMATION_INTERVAL);
        let mut confirmed = loaded_at.take();
        if confirmed_at < Some(doubted_at) || is_old {
            let summary = ask(parts, queue, StateRequest::Summary).await?;
            queue
                .change(|it| it.continues(&summary))
                .filter(|it| *it)
                .ok_or(REOPEN)?;
            confirmed = Some(now);
        }
        if let Some((version, update)) = unsaved {
            let start = update.start;
            ask(parts, queue, StateRequest::Write(update)).await?;
            queue.change(|it| it.saved(version, start));
            let _before = queue.saved.send_replace(Ok(version));
        } else if is_settled && now.since(used_at) > IDLE_MAX {
            return Err(REOPEN);
        }
        if confirmed.is_some() {
            let mut state = lock(&queue.state);
            state.confirmed_at = confirmed;
            state.fetches.wake(queue.partition.key());
        }
        let wait = expiry.map_or(TICK_INTERVAL, |it| it.since(now).min(TICK_INTERVAL));
        let _tick = timeout(wait, queue.due.notified()).await;
    }
}

async fn load(parts: &QueueParts, queue: &Queue, reset: OffsetReset) -> Result<(), ErrorCode> {
    // `latest` means the time of the first fetch, however long the coordinator takes.
    let (ends, leader_epoch) = (queue.partition.ends(), queue.leader_epoch.get());
    parts
        .broker
        .view()
        .partition_count(SHARE_TOPIC)
        .ok_or(ErrorCode::InvalidRequest)?;
    let stored = ask(parts, queue, StateRequest::Read { leader_epoch }).await?;
    let first = match reset {
        OffsetReset::Ago(age) if stored.start == NO_START => {
            let millis = queue
                .clock
                .now()
                .millis()
                .saturating_sub(age.as_millis().try_into().unwrap_or(i64::MAX));
            let partition = queue.partition.clone();
            let found = tokio::task::spawn_blocking(move || {
                partition.offset_at(Timestamp::from_millis(millis.max(0)), Isolation::ReadUncommitted)
            });
            found
                .await
                .or(Err(ErrorCode::NotLeaderOrFollower))?
                .map_err(|it| it.code)?
                .map_or(ends.high_watermark, |it| it.offset)
        }
        OffsetReset::Earliest => ends.log_start_offset,
        _ => ends.high_watermark,
    };
    let limits = limits(&parts.broker.group_options(&queue.key.0));
    lock(&queue.state).share = Some(SharePartition::load(&stored, leader_epoch, first.get(), limits));
    // The previous leader may have left dead letters.
    queue.saved.send_modify(|_| {});
    Ok(())
}

/// Repeats the request until the coordinator answers, for as long as this broker leads the partition.
async fn ask(parts: &QueueParts, queue: &Queue, request: StateRequest) -> Result<StoredState, ErrorCode> {
    while queue.is_current() {
        match parts.coordinators.share_state(&queue.key, &request).await {
            Err(ErrorCode::FencedLeaderEpoch) => break,
            outcome @ (Ok(_) | Err(ErrorCode::FencedStateEpoch | ErrorCode::InvalidRequest)) => {
                queue.note_trouble(Duty::Storing, None);
                return outcome;
            }
            Err(code) => queue.note_trouble(
                Duty::Storing,
                Some(format!("cannot load or store its progress: {}", code.name())),
            ),
        }
        sleep(RETRY_PAUSE).await;
    }
    Err(ErrorCode::NotLeaderOrFollower)
}
