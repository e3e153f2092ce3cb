//! One group's queue in one partition, for one leader epoch: locking and wake-ups around its [`SharePartition`].

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};

use config::GroupOptions;
use coordinator::share::requests::ShareKey;
use coordinator::share::{Acknowledgement, Limits, SharePartition};
use model::{ErrorCode, LeaderEpoch, Monotonic};
use protocol::Text;
use tokio::sync::{Notify, watch};
use tracing::warn;

use super::{FAULT_AFTER, STATE_REMEDY, lock};
use crate::clock::Clock;
use crate::partitions::{Isolation, Listeners, Partition, PartitionQueue};

pub(crate) struct Queue {
    pub(super) key: ShareKey,
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) clock: Clock,
    pub(super) state: Mutex<State>,
    /// The task has something to do.
    pub(super) due: Notify,
    /// The stored version, or why the queue has ended.
    pub(super) saved: watch::Sender<Result<u64, ErrorCode>>,
    /// The size of a record and of a batch in the last read.
    pub(super) sizes: [AtomicUsize; 2],
}

#[derive(Default)]
pub(super) struct State {
    /// `None` before it is loaded, and after the end.
    pub(super) share: Option<SharePartition>,
    /// The fetches that wait for locked records, or for the task.
    pub(super) fetches: Listeners,
    pub(super) used_at: Monotonic,
    /// When the coordinator last had this queue's state, and the latest time for which a fetch wants to know that.
    pub(super) confirmed_at: Option<Monotonic>,
    pub(super) doubted_at: Monotonic,
    /// Why and since when each [`Duty`] fails.
    troubles: [Option<(String, Monotonic)>; 2],
}

#[derive(Clone, Copy)]
pub(super) enum Duty {
    Storing,
    DeadLetters,
}

/// What a queue has for a fetch.
pub(crate) enum Offer {
    /// The share coordinator has yet to answer.
    Pending,
    Nothing,
    From(i64),
}

impl Queue {
    pub(super) fn new(key: ShareKey, partition: Arc<Partition>, clock: Clock) -> Self {
        Queue {
            key,
            leader_epoch: partition.assignment().leader_epoch,
            partition,
            state: Mutex::new(State {
                used_at: clock.monotonic(),
                ..State::default()
            }),
            clock,
            due: Notify::new(),
            saved: watch::Sender::new(Ok(0)),
            sizes: Default::default(),
        }
    }

    pub(crate) fn is_current(&self) -> bool {
        self.ending().is_none()
            && self.partition.assignment().leader_epoch == self.leader_epoch
            && self.partition.is_leader()
            && !self.partition.is_offline()
    }

    /// Why the queue has ended, if it has.
    pub(crate) fn ending(&self) -> Option<ErrorCode> {
        self.saved.borrow().err()
    }

    /// Unless it offers records, it adds the partition to `changed` when that may be different.
    ///
    /// An operator can set the offsets of a group without members, and no leader is told. The state must therefore have been confirmed at
    /// `since` or later.
    pub(crate) fn offer(&self, options: &GroupOptions, since: Monotonic, changed: &Arc<PartitionQueue>) -> Offer {
        let log_start = self.partition.ends().log_start_offset.get();
        if let Some(records @ 1..) = self.change(|it| it.skip(0..log_start)) {
            let (topic, partition) = (self.partition.topic(), self.partition.index());
            warn!(group_id = %self.key.0, %topic, %partition, records, "records were deleted before the share group had finished them");
        }
        let mut state = lock(&self.state);
        (state.used_at, state.doubted_at) = (self.clock.monotonic(), state.doubted_at.max(since));
        let is_confirmed = state.confirmed_at >= Some(since);
        let next = state.share.as_mut().filter(|_| is_confirmed).map(|share| {
            share.limits = limits(options);
            share.next_offset()
        });
        let is_readable = |offset: &i64| *offset < isolation(options).end(self.partition.ends()).get();
        if let Some(offset) = next.flatten().filter(is_readable) {
            return Offer::From(offset);
        }
        state.fetches.add(changed);
        drop(state);
        self.partition.listen(changed);
        match next {
            Some(next) => next.filter(is_readable).map_or(Offer::Nothing, Offer::From),
            None => {
                self.due.notify_one();
                self.ending()
                    .into_iter()
                    .for_each(|_| changed.add(self.partition.key()));
                Offer::Pending
            }
        }
    }

    /// Returns the version that must be stored before the acknowledgements are confirmed. With `is_strict`, an offset before the start is
    /// an error too.
    pub(crate) fn acknowledge(
        &self,
        options: &GroupOptions,
        member: &Text,
        all: &[Acknowledgement],
        is_strict: bool,
    ) -> Result<u64, ErrorCode> {
        let acknowledged = self.change(|share| {
            share.limits = limits(options);
            if is_strict && all.iter().any(|it| it.0.start < share.start()) {
                return Err(ErrorCode::InvalidRecordState);
            }
            share
                .acknowledge(member, all, self.clock.monotonic())
                .map(|()| share.version())
        });
        acknowledged
            .filter(|it| it.is_ok() || !is_strict)
            .unwrap_or(Err(ErrorCode::InvalidRecordState))
    }

    /// Also returns when the queue has ended.
    pub(crate) async fn until_loaded(&self) {
        let mut saves = self.saved.subscribe();
        while self.ending().is_none() && lock(&self.state).share.is_none() && saves.changed().await.is_ok() {}
    }

    pub(crate) async fn until_saved(&self, version: u64) -> Result<(), ErrorCode> {
        let mut versions = self.saved.subscribe();
        let reached = versions.wait_for(|it| !it.is_ok_and(|saved| saved < version)).await;
        reached
            .is_ok_and(|it| it.is_ok())
            .then_some(())
            .ok_or(ErrorCode::NotLeaderOrFollower)
    }

    /// Wakes the task and the fetches if there is something to store. `None` unless the state is loaded.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut SharePartition) -> T) -> Option<T> {
        let mut state = lock(&self.state);
        let share = state.share.as_mut()?;
        let (before, done) = (share.version(), change(share));
        if share.version() > before {
            self.due.notify_one();
            if share
                .next_offset()
                .is_some_and(|it| it < self.partition.log_end_offset().get())
            {
                state.fetches.wake(self.partition.key());
            }
        }
        Some(done)
    }

    pub(super) fn doubt(&self) {
        let mut state = lock(&self.state);
        (state.confirmed_at, state.doubted_at) = (None, self.clock.monotonic());
        self.due.notify_one();
    }

    /// `None` ends the trouble.
    pub(super) fn note_trouble(&self, duty: Duty, what: Option<String>) {
        let trouble = &mut lock(&self.state).troubles[duty as usize];
        *trouble = what.map(|what| (what, trouble.as_ref().map_or_else(|| self.clock.monotonic(), |it| it.1)));
    }

    /// What the group cannot do, and the remedy.
    pub(super) fn lasting_trouble(&self) -> Option<(String, &'static str)> {
        let (state, now) = (lock(&self.state), self.clock.monotonic());
        if state
            .share
            .as_ref()
            .is_some_and(|it| it.start() > self.partition.log_end_offset().get())
            && self.is_current()
        {
            let remedy = "Stop its consumers, and set its offsets with `kafka-share-groups --reset-offsets`.";
            return Some((
                "is ahead of the log's end, and skips the next records".to_owned(),
                remedy,
            ));
        }
        let remedies = [
            STATE_REMEDY,
            "The records wait. Correct that topic, or the group's errors.deadletterqueue.topic.name.",
        ];
        let mut troubles = state.troubles.iter().zip(remedies);
        troubles.find_map(|(it, remedy)| {
            Some((
                it.as_ref().filter(|it| now.since(it.1) >= FAULT_AFTER)?.0.clone(),
                remedy,
            ))
        })
    }
}

pub(super) fn limits(options: &GroupOptions) -> Limits {
    Limits {
        deliveries_max: options.deliveries_max,
        locks_max: options.locks_max,
        lock_duration: options.lock_duration,
        has_dead_letter_topic: options.dead_letter_topic.is_some(),
    }
}

pub(super) fn isolation(options: &GroupOptions) -> Isolation {
    Isolation::from_wire(options.reads_committed.into())
}
