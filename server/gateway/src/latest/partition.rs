//! Finds the last committed record of a key in one partition.
//!
//! ```text
//! | forgotten: scanned | indexed: one read | behind an open transaction: scanned |
//!                                          ▲ last stable offset                  ▲ high watermark
//! ```

use std::hash::BuildHasher;

use client::{FetchLimits, Fetched, Start};
use deployment::dead_letter::SkippedCopies;
use model::record_batch::Record;
use model::{LeaderEpoch, Offset, Timestamp};

use super::index::{IndexPosition, IndexView, KeyHash, KeyLocation, LogId};
use super::{KeyForm, LatestRecords};
use crate::problem::Problem;
use crate::read::{Error, FetchMemory, Reader, within_budget};

/// How often a lookup starts over because records have been removed under it.
const ATTEMPTS_MAX: usize = 8;
const FETCH_RECORDS_MAX: usize = 65_536;

pub(super) struct PartitionLookup<'a> {
    pub(super) shared: &'a LatestRecords,
    pub(super) reader: &'a Reader<'a>,
    pub(super) keys: &'a [KeyForm],
    pub(super) hashes: &'a [KeyHash],
    pub(super) log: LogId,
    pub(super) copies: &'a SkippedCopies,
    /// As of the start of the lookup.
    pub(super) high_watermark: Offset,
    pub(super) leader_epoch: Option<LeaderEpoch>,
}

impl PartitionLookup<'_> {
    /// Indexes the records up to `end`, or up to an open transaction. The progress stays if the client goes away.
    pub(super) async fn catch_up(&self, mut end: Offset) -> Result<IndexView, Problem> {
        let mut restarts = 0;
        loop {
            let view = self.view().await;
            let from = view.position;
            if from.next >= end.max(from.compacted_to) && from.leader_epoch >= self.leader_epoch {
                return Ok(view);
            }

            let _turn = view.turns.indexing.lock().await;
            if self.view().await.position != from {
                continue;
            }

            let (fetched, _memory) = match self.fetch(Start::Resume(from.next, from.record_epoch)).await {
                Err(client::Error::OutOfRange { log_start, .. }) if restarts < ATTEMPTS_MAX => {
                    restarts += 1;
                    self.shared.indexes.lock().await.restart(&self.log, log_start);
                    continue;
                }
                fetched => fetched?,
            };
            if fetched.is_held_back() {
                end = end.min(fetched.next);
            }
            if fetched.next == from.next && from.next < end.max(from.compacted_to) {
                return Err(self.leader_behind(from.next));
            }
            self.extend_index(from, fetched).await?;
        }
    }

    /// `view` is from [`PartitionLookup::catch_up`]. A record that is older than `since` may be left out.
    pub(super) async fn last_record(
        &self,
        mut view: IndexView,
        since: Option<Timestamp>,
    ) -> Result<Option<Record>, Problem> {
        let client = self.reader.client();
        let context = self.reader.context;
        let partition = &self.log.partition;

        if view.position.next < self.high_watermark {
            let is_wanted = |record: &Record| self.has_key(record);
            let unstable = view.position.next..self.high_watermark;
            if let Some(record) = client.last_committed(context, partition, unstable, &is_wanted).await? {
                return Ok(Some(record));
            }
        }

        for _ in 0..ATTEMPTS_MAX {
            let scanned = match view.location {
                KeyLocation::Nowhere => return Ok(None),
                KeyLocation::Below(end) => self.scan(&view, since, end).await?,
                KeyLocation::At(offset) => match self.read(offset).await? {
                    Some(record) if self.has_key(&record) => return Ok(Some(record)),
                    // Another key has the same hash.
                    Some(_) => self.scan(&view, since, offset).await?,
                    None => None,
                },
            };

            // Compaction may just have removed the record in favour of one that is not indexed yet.
            let end = client
                .position(context, partition, Start::Latest, self.reader.isolation)
                .await?;
            let earlier = std::mem::replace(&mut view, self.catch_up(end).await?);
            let is_still_forgotten = matches!(
                (earlier.location, view.location),
                (KeyLocation::Below(_), KeyLocation::Below(offset)) if offset <= earlier.position.next
            );
            if view.location == earlier.location || is_still_forgotten {
                return Ok(scanned);
            }
        }
        Err(Error::Timeout.into())
    }

    async fn view(&self) -> IndexView {
        let mut indexes = self.shared.indexes.lock().await;
        indexes.view(&self.log, self.hashes, client::clock::monotonic())
    }

    async fn extend_index(&self, from: IndexPosition, fetched: Fetched) -> Result<(), Problem> {
        let mut to = IndexPosition {
            next: fetched.next,
            record_epoch: fetched.epoch,
            leader_epoch: from.leader_epoch.max(self.leader_epoch),
            compacted_to: from.compacted_to,
        };
        if fetched.has_gaps(from.next) {
            to.compacted_to = to.compacted_to.max(fetched.end);
        }

        let log = self.log.clone();
        let hasher = self.shared.hasher.clone();
        let mut indexes = self.shared.indexes.clone().lock_owned().await;
        let copies = self.copies.clone();
        // Even one key can make a table of millions grow.
        let extending = tokio::task::spawn_blocking(move || {
            let entry = |record: &Record| Some((KeyHash(hasher.hash_one(record.key.as_ref()?)), record.offset));
            let is_original = |record: &&Record| !copies.contains(record);
            let originals = fetched.records.iter().filter(is_original);
            indexes.extend(&log, from, to, originals.filter_map(entry));
        });
        Ok(extending.await?)
    }

    /// `None` if retention or compaction has removed the record.
    async fn read(&self, offset: Offset) -> Result<Option<Record>, Problem> {
        let limits = FetchLimits {
            records_max: 1,
            bytes_max: 1,
            ..FetchLimits::default()
        };
        let client = self.reader.client();
        let fetch = || client.fetch_step(self.reader.context, &self.log.partition, Start::Offset(offset), &limits);
        let (mut fetched, _memory) = match within_budget(fetch).await {
            Err(client::Error::OutOfRange { log_start, .. }) if offset < log_start => return Ok(None),
            fetched => fetched?,
        };

        if fetched.end <= offset {
            return Err(self.leader_behind(offset));
        }
        Ok(fetched.records.pop_if(|record| record.offset == offset))
    }

    /// The key's last record below `end`.
    async fn scan(&self, view: &IndexView, since: Option<Timestamp>, end: Offset) -> Result<Option<Record>, Problem> {
        // A search by time passes over records without a timestamp.
        let start = since
            .filter(|time| time.millis() >= 0)
            .map_or(Start::Earliest, Start::Time);
        let client = self.reader.client();
        let mut position = client
            .position(self.reader.context, &self.log.partition, start, self.reader.isolation)
            .await?;

        let mut last = None;
        while position < end {
            let _turn = view.turns.scanning.lock().await;
            let (fetched, _memory) = match self.fetch(Start::Offset(position)).await {
                Err(client::Error::OutOfRange { log_start, .. }) if position < log_start => {
                    position = log_start;
                    last = None;
                    continue;
                }
                fetched => fetched?,
            };
            if fetched.next == position {
                return Err(self.leader_behind(position));
            }

            position = fetched.next;
            last = fetched
                .records
                .into_iter()
                .rfind(|record| self.has_key(record))
                .or(last);
            // A fetch in this process may never wait.
            tokio::task::yield_now().await;
        }
        Ok(last)
    }

    async fn fetch(&self, start: Start) -> Result<(Fetched, FetchMemory), client::Error> {
        let limits = FetchLimits {
            records_max: FETCH_RECORDS_MAX,
            ..FetchLimits::default()
        };
        let client = self.reader.client();
        within_budget(|| client.fetch_step(self.reader.context, &self.log.partition, start, &limits)).await
    }

    fn has_key(&self, record: &Record) -> bool {
        self.keys.iter().any(|key| key.matches(record)) && !self.copies.contains(record)
    }

    fn leader_behind(&self, offset: Offset) -> Problem {
        Error::LeaderBehind(self.log.partition.clone(), offset).into()
    }
}
