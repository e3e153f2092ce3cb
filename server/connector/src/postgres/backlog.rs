//! The records that a task has read and not yet written, and how many of them the next transaction takes.
//!
//! The database names no record when it refuses a batch. So the batch is halved until one record is left, and grows again with each
//! success. A dead letter is finished in the position at once, so it does not repeat while the rows before it wait.

use std::collections::VecDeque;

use deployment::sink::{DatabasePosition, PostgresSink, SinkCommit, SinkPosition};

/// A task's row in `millstream_offsets`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredPosition {
    pub next: i64,
    /// That of the record before `next`.
    pub leader_epoch: Option<i32>,
    /// How many records the task has written.
    pub records: i64,
}

/// The database had a position for the task, and has none now.
#[derive(Debug, PartialEq, Eq)]
pub struct MissingPosition;

pub struct Backlog {
    /// What the changelog should get.
    pub commit: SinkCommit,
    sink: PostgresSink,
    /// The offsets of the records that wait, each with its leader epoch.
    waiting: VecDeque<(i64, Option<i32>)>,
    /// Where reading goes on, and the latest leader epoch before that.
    read: (i64, Option<i32>),
    batch_max: usize,
}

impl Backlog {
    #[must_use]
    pub fn new(sink: &PostgresSink, mut commit: SinkCommit) -> Self {
        // Another table may have its position in another schema or database.
        commit
            .in_database
            .take_if(|known| known.connection != sink.connection || known.table != sink.table);

        Backlog {
            sink: sink.clone(),
            waiting: VecDeque::new(),
            read: (commit.position.first_unfinished(), commit.input_epoch),
            batch_max: usize::MAX,
            commit,
        }
    }

    #[must_use]
    pub fn fetch_position(&self) -> (i64, Option<i32>) {
        self.read
    }

    /// Takes the offsets and the leader epochs of a fetch, and where that has ended.
    pub fn admit(&mut self, records: impl Iterator<Item = (i64, Option<i32>)>, end: (i64, Option<i32>)) {
        let position = &self.commit.position;
        let unfinished = records.filter(|(offset, _)| position.unfinished_from(*offset) == *offset);
        self.waiting.extend(unfinished);
        self.read = end;
        // With an epoch that is too low, the next run would take the log for truncated.
        self.commit.input_epoch = self.commit.input_epoch.max(end.1);
        self.advance();
    }

    /// Goes on without the records below this offset.
    pub fn skip_deleted(&mut self, log_start: i64) {
        self.commit.counts.lost += self.commit.position.unfinished_between(self.read.0, log_start);
        self.commit.input_epoch = None;
        self.admit(std::iter::empty(), (log_start, None));
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The offsets for the next transaction.
    pub fn batch(&self) -> impl ExactSizeIterator<Item = i64> {
        self.waiting.iter().take(self.batch_max).map(|(offset, _)| *offset)
    }

    /// The offset that the database must have for the batch to be written.
    #[must_use]
    pub fn expected(&self) -> Option<i64> {
        self.commit.in_database.as_ref().map(|known| known.next)
    }

    /// What the database has once the batch is written. `None` if that is empty.
    #[must_use]
    pub fn after_batch(&self) -> Option<StoredPosition> {
        let count = self.batch().len();
        let (offset, leader_epoch) = self.waiting[count.checked_sub(1)?];
        Some(StoredPosition {
            next: offset + 1,
            leader_epoch,
            records: self.commit.counts.delivered.saturating_add(count as u64).cast_signed(),
        })
    }

    pub fn note_written(&mut self) {
        let Some(stored) = self.after_batch() else {
            return;
        };
        let count = self.batch().len();
        self.waiting.drain(..count);
        self.batch_max = self.batch_max.saturating_mul(2);

        self.commit.counts.delivered = stored.records.cast_unsigned();
        self.commit.counts.rejected_in_a_row = 0;
        self.remember(stored);
        self.advance();
    }

    /// Returns false if the batch is a single record already.
    pub fn halve(&mut self) -> bool {
        let count = self.batch().len();
        self.batch_max = (count / 2).max(1);
        count > 1
    }

    /// The caller commits their dead letters with the position, before the next transaction. They are in ascending order.
    pub fn reject(&mut self, offsets: &[i64]) {
        self.waiting
            .retain(|(offset, _)| offsets.binary_search(offset).is_err());
        for offset in offsets {
            self.commit.position.finish(*offset);
        }
        self.advance();
    }

    /// The database has another position than the expected one. The task drops what it has read, and reads on from there.
    ///
    /// It is ahead if a commit's answer was lost, the task has crashed, or a stale task has written. It is behind after a failover or a
    /// restore of the database, and the lost rows are then written again.
    ///
    /// # Errors
    /// If it has none. Nothing then says which rows the table has.
    pub fn follow(&mut self, stored: Option<StoredPosition>) -> Result<(), MissingPosition> {
        let stored = stored.ok_or(MissingPosition)?;
        let is_behind = self.expected().is_some_and(|expected| stored.next < expected);
        let commit = &mut self.commit;

        if is_behind {
            commit.position = SinkPosition::default();
            commit.input_epoch = None;
        }
        if is_behind || stored.next > commit.position.first_unfinished() {
            commit.input_epoch = commit.input_epoch.max(stored.leader_epoch);
            commit.counts.delivered = stored.records.max(0).cast_unsigned();
        }
        commit.position.finish_below(stored.next);

        self.waiting.clear();
        self.read = (commit.position.first_unfinished(), commit.input_epoch);
        self.remember(stored);
        Ok(())
    }

    /// Whether the task's row is still that of the cluster which this one was restored from. Nothing may be written with it.
    #[must_use]
    pub fn shares_row(&self) -> bool {
        self.commit.restore.as_ref().is_some_and(|restore| restore.shares_row)
    }

    /// Leaves the shared row, which has `stored`, for a new one. The caller commits that before the next transaction.
    ///
    /// A row that is ahead has counted records that this cluster lacks, and new records get their offsets. So the task stays where it
    /// is, and may repeat rows. A row that is behind has lost rows, as always.
    ///
    /// # Errors
    /// As [`Backlog::follow`].
    pub fn leave_row(&mut self, stored: Option<StoredPosition>, now_ms: i64) -> Result<(), MissingPosition> {
        if stored.map(|stored| stored.next) < self.expected() {
            self.follow(stored)?;
        }

        let commit = &mut self.commit;
        commit.in_database = None;
        commit.started_ms = Some(now_ms.max(commit.started_ms.unwrap_or_default().saturating_add(1)));
        if let Some(restore) = &mut commit.restore {
            restore.shares_row = false;
        }
        Ok(())
    }

    fn remember(&mut self, stored: StoredPosition) {
        self.commit.in_database = Some(DatabasePosition {
            connection: self.sink.connection.clone(),
            table: self.sink.table.clone(),
            next: stored.next,
        });
    }

    fn advance(&mut self) {
        let (first, _) = self.waiting.front().copied().unwrap_or(self.read);
        self.commit.position.finish_below(first);
    }
}

#[cfg(test)]
mod tests;
