//! Finds the pipeline's rows in one partition, as many at a time as fit into [`Keys`].
//!
//! ```text
//!            unread.start            unread.end = where the partition ended at first          followed
//! ── done ──────┼──── rows of the pipeline and of others ────┼──── tombstones, and rows of others ────┼── new ──
//! ```

use std::ops::Range;

use client::Isolation;
use model::record_batch::Record;
use model::{Offset, ProducerId, TopicPartition};

use super::keys::Keys;
use super::offsets_of;
use super::scan::Scan;
use super::writers::{Writers, WrittenBy};
use crate::error::Error;
use crate::plugins::Plugins;

pub(super) struct RowReader<'a> {
    plugins: &'a Plugins,
    pub(super) partition: &'a TopicPartition,
    writers: &'a Writers<'a>,
    unread: Range<Offset>,
    /// The current keys are checked against all records below this offset.
    followed: Offset,
    /// No other writer has a row between this and `followed`. It saves a partition without such rows from being read for each set of
    /// keys.
    others_end: Offset,
}

impl<'a> RowReader<'a> {
    pub(super) fn new(
        plugins: &'a Plugins,
        partition: &'a TopicPartition,
        writers: &'a Writers<'a>,
        offsets: Range<Offset>,
    ) -> Self {
        RowReader {
            plugins,
            partition,
            writers,
            followed: offsets.end,
            others_end: offsets.end,
            unread: offsets,
        }
    }

    /// A key can come in several calls, which costs only a further tombstone.
    pub(super) async fn next_keys(&mut self) -> Result<Option<Keys>, Error> {
        if self.unread.is_empty() {
            return Ok(None);
        }

        let mut keys = Keys::default();
        let mut scan = Scan::new(self.plugins, self.partition, self.unread.clone());
        self.unread.start = self.unread.end;
        while let Some((record, producer)) = scan.next().await? {
            if record.value.is_some() && !self.is_row_of_other(&record, producer)? {
                keys.insert(&record);
            } else {
                keys.remove(&record);
            }

            if keys.is_full() {
                self.unread.start = record.offset.plus(1);
                break;
            }
        }

        let later = self.unread.start..std::mem::replace(&mut self.others_end, self.unread.start);
        self.remove_keys_of_others(&mut keys, later).await?;
        Ok(Some(keys))
    }

    /// Removes the keys that others have written meanwhile. It waits for their open transactions.
    pub(super) async fn catch_up(&mut self, keys: &mut Keys) -> Result<(), Error> {
        let end = offsets_of(self.plugins, self.partition, Isolation::ReadUncommitted)
            .await?
            .end;
        self.remove_keys_of_others(keys, self.followed..end).await?;
        self.followed = self.followed.max(end);
        Ok(())
    }

    /// Whether another writer may have written one of the keys since the last catch-up, and below `end`.
    pub(super) async fn has_new_row_of(&self, keys: &Keys, end: Offset) -> Result<bool, Error> {
        let mut scan = Scan::new(self.plugins, self.partition, self.followed..end).uncommitted();
        while let Some((record, _)) = scan.next().await? {
            if record.value.is_some() && keys.contains(&record) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn remove_keys_of_others(&mut self, keys: &mut Keys, offsets: Range<Offset>) -> Result<(), Error> {
        let mut scan = Scan::new(self.plugins, self.partition, offsets);
        while let Some((record, producer)) = scan.next().await? {
            if self.is_row_of_other(&record, producer)? {
                keys.remove(&record);
                self.others_end = record.offset.plus(1);
            }
        }
        Ok(())
    }

    /// The pipeline is stopped, so each new row is another writer's.
    fn is_row_of_other(&self, record: &Record, producer: Option<ProducerId>) -> Result<bool, Error> {
        if record.value.is_none() {
            return Ok(false);
        }
        Ok(record.offset >= self.unread.end || self.writers.of(self.partition, record, producer)? == WrittenBy::Other)
    }
}
