//! The local replica of a partition: its log, its high watermark and the requests waiting for it to advance.
//!
//! - All changes to the log pass through this type. Readers use a separate `LogReader`.
//! - One sync runs at a time and covers everything appended before it started (group commit). It starts immediately if
//!   a request is waiting, and otherwise within the broker's flush interval.
//! - A failed sync takes the log offline. All waiters and later appends fail.

use std::io;

use model::{LeaderEpoch, Offset, Timestamp};
use storage::{
    AppendError, Appended, Disk, Durability, IncomingBatch, LogOptions, Origin, PartitionLog, SyncDone, SyncHandle,
};

use crate::high_watermark::counted;
use crate::waiters::{WaiterId, WaiterNumbers, Waiters};

/// An action for the caller to execute, in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Call [`Replica::begin_sync`] and run the sync on a thread that may block.
    Sync,
    /// There is unsynced data without a waiter. Sync it within the flush interval.
    SyncSoon,
    /// The wait succeeded: a producer's records are below the high watermark, or a consumer has new records to read.
    Reached(WaiterId),
    /// The wait failed because the log is offline.
    Failed(WaiterId),
}

/// A batch to append.
#[derive(Clone, Copy, Debug)]
pub struct Produced<'a> {
    pub batch: IncomingBatch<'a>,
    /// Whether to return a [`WaiterId`] that is reached when the records are committed. None is returned if they
    /// already are.
    pub wait: bool,
}

/// A leader's log with its high watermark.
pub struct Replica<D: Disk> {
    log: PartitionLog<D>,
    leader_epoch: LeaderEpoch,
    high_watermark: Offset,
    producers: Waiters,
    consumers: Waiters,
    numbers: WaiterNumbers,
    /// A sync is running.
    syncing: bool,
    /// A sync has been requested from the caller and has not started yet.
    announced: bool,
    offline: bool,
}

impl<D: Disk> Replica<D> {
    /// Creates the leader replica for a newly opened log. Data left unsynced by a crash is synced first, so that all of
    /// it is committed. It may already have been acknowledged in `replicated` mode.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn lead(mut log: PartitionLog<D>, leader_epoch: LeaderEpoch) -> io::Result<Self> {
        if !log.is_synced() {
            log.sync_now()?;
        }
        log.begin_epoch(leader_epoch);
        let high_watermark = counted(log.options().durability, log.synced_offset(), log.log_end_offset());
        Ok(Replica {
            log,
            leader_epoch,
            high_watermark,
            producers: Waiters::default(),
            consumers: Waiters::default(),
            numbers: WaiterNumbers::default(),
            syncing: false,
            announced: false,
            offline: false,
        })
    }

    #[must_use]
    pub fn log(&self) -> &PartitionLog<D> {
        &self.log
    }

    /// Returns the log for maintenance: retention, options and checkpoints. Use [`Replica::append`] to append.
    pub fn log_mut(&mut self) -> &mut PartitionLog<D> {
        &mut self.log
    }

    #[must_use]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Replaces the log with a fully synced copy in another directory. No sync may be running.
    pub fn replace_log(&mut self, log: PartitionLog<D>, effects: &mut Vec<Effect>) {
        assert_eq!(
            (log.log_start_offset(), log.log_end_offset(), self.syncing),
            (self.log.log_start_offset(), self.log.log_end_offset(), false),
            "the replacement log has the same offset range and no sync is running"
        );
        self.log = log;
        self.advance(effects);
    }

    /// Whether a sync is running.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        self.syncing
    }

    /// Sets the new leader epoch after a re-election of this node.
    pub fn set_leader_epoch(&mut self, leader_epoch: LeaderEpoch) {
        self.log.begin_epoch(leader_epoch);
        self.leader_epoch = leader_epoch;
    }

    /// Applies new settings. They never lower the high watermark.
    pub fn set_options(&mut self, options: LogOptions, effects: &mut Vec<Effect>) {
        self.log.set_options(options);
        self.advance(effects);
        self.want_sync(effects);
    }

    /// Appends one batch from `origin`. See [`Produced`] for `wait`.
    ///
    /// # Errors
    /// See [`PartitionLog::append`].
    pub fn append(
        &mut self,
        batch: &[u8],
        origin: Origin,
        now: Timestamp,
        wait: bool,
        effects: &mut Vec<Effect>,
    ) -> Result<(Appended, Option<WaiterId>), AppendError> {
        let mut outcomes = self.append_all(
            &[Produced {
                batch: batch.into(),
                wait,
            }],
            origin,
            now,
            effects,
        );
        outcomes.pop().expect("each batch has an outcome")
    }

    /// Like [`Replica::append`] for several batches, which are written together if possible.
    pub fn append_all(
        &mut self,
        produced: &[Produced<'_>],
        origin: Origin,
        now: Timestamp,
        effects: &mut Vec<Effect>,
    ) -> Vec<Result<(Appended, Option<WaiterId>), AppendError>> {
        let batches = produced.iter().map(|produced| produced.batch);
        let appended = self.log.append_all(batches, self.leader_epoch, origin, now);
        let has_changed = appended.iter().any(Result::is_ok);
        if has_changed {
            self.advance(effects);
        }
        let outcomes = appended.into_iter().zip(produced).map(|(appended, produced)| {
            let appended = appended?;
            // A duplicate may have been synced long ago, or not yet.
            let end = appended.last_offset.plus(1);
            let waits = produced.wait && end > self.high_watermark;
            Ok((appended, waits.then(|| self.producers.add(end, &mut self.numbers))))
        });
        let outcomes = outcomes.collect();
        if has_changed {
            self.want_sync(effects);
        }
        outcomes
    }

    /// Registers a waiter for records beyond `seen`. Returns `None` if they are already readable.
    pub fn wait_for_more(&mut self, seen: Offset, effects: &mut Vec<Effect>) -> Option<WaiterId> {
        if self.high_watermark > seen || self.offline {
            return None;
        }
        let waiter = self.consumers.add(seen.plus(1), &mut self.numbers);
        self.want_sync(effects);
        Some(waiter)
    }

    /// Unregisters a waiter.
    pub fn forget(&mut self, waiter: WaiterId) {
        if !self.producers.remove(waiter) {
            self.consumers.remove(waiter);
        }
    }

    /// Starts a sync if there is unsynced data and no sync is running.
    pub fn begin_sync(&mut self) -> Option<SyncHandle<D>> {
        self.announced = false;
        if self.syncing || self.offline {
            return None;
        }
        let handle = self.log.begin_sync()?;
        self.syncing = true;
        Some(handle)
    }

    /// A sync has ended.
    ///
    /// # Errors
    /// The sync's error: the log is offline from now on.
    pub fn synced(&mut self, done: SyncDone, effects: &mut Vec<Effect>) -> io::Result<()> {
        self.syncing = false;
        if let Err(error) = self.log.synced(done) {
            self.go_offline(effects);
            return Err(error);
        }
        self.advance(effects);
        self.want_sync(effects);
        Ok(())
    }

    /// Takes the replica offline and fails all waiters.
    pub fn go_offline(&mut self, effects: &mut Vec<Effect>) {
        self.offline = true;
        effects.extend(
            self.producers
                .take_all()
                .chain(self.consumers.take_all())
                .map(Effect::Failed),
        );
    }

    fn durability(&self) -> Durability {
        self.log.options().durability
    }

    fn advance(&mut self, effects: &mut Vec<Effect>) {
        let counted = counted(self.durability(), self.log.synced_offset(), self.log.log_end_offset());
        if counted <= self.high_watermark {
            return;
        }
        self.high_watermark = counted;
        effects.extend(self.producers.take_reached(counted).map(Effect::Reached));
        effects.extend(self.consumers.take_reached(counted).map(Effect::Reached));
    }

    /// Requests a sync if unsynced data has a waiter or has not been reported to the caller yet.
    fn want_sync(&mut self, effects: &mut Vec<Effect>) {
        let dirty = self.log.synced_offset() < self.log.log_end_offset();
        if self.durability() == Durability::Replicated || self.syncing || !dirty {
            return;
        }
        if !self.producers.is_empty() || !self.consumers.is_empty() {
            self.announced = true;
            effects.push(Effect::Sync);
        } else if !self.announced {
            self.announced = true;
            effects.push(Effect::SyncSoon);
        }
    }
}

#[cfg(test)]
mod tests;
