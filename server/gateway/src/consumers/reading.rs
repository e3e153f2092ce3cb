//! Reads one page of records for a consumer.
//!
//! Reading moves no position. [`Consumer::hand_over`] does, once the response is ready, so a request that fails or
//! whose client disconnects skips nothing.

use std::ops::Range;
use std::time::Duration;

use client::admin::OffsetSpec;
use client::{FetchLimits, Fetched, Start, TailOptions};
use memory::Purpose;
use model::record_batch::Record;
use model::{ErrorCode, LeaderEpoch, Offset, TopicPartition};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::consumer::{Consumer, State};
use super::definition::{Delivery, Reset};
use super::error::Error;
use super::progress::{Epochs, Offsets};
use super::source::Source;
use crate::read::within_budget;
use crate::receipt::Receipt;
use crate::response_memory;

pub const PAGE_RECORDS_MAX: usize = 10_000;
pub const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Partitions are fetched in turn, so this bounds the latency of a page.
const FETCHES_PER_ROUND_MAX: usize = 64;
const FETCH_BYTES_MAX: usize = 1024 * 1024;
/// How long a read waits for the first assignment, in addition to its own wait.
const FIRST_ASSIGNMENT_WAIT_MAX: Duration = Duration::from_secs(15);
/// How often a waiting read looks for partitions that have become readable.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const MEMBERSHIP_CHECK_WAIT_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub struct ReadLimits {
    pub records_max: usize,
    /// The size of keys, values and headers. The first record may exceed it.
    pub bytes_max: usize,
    pub wait: Duration,
}

/// Records that were fetched but not yet sent.
#[derive(Default)]
pub struct Page {
    pub records: Vec<(TopicPartition, Vec<Record>)>,
    /// The position after this page, for each partition in which it moves.
    pub(crate) next: Offsets,
    /// The offsets that were deleted before the consumer read them.
    pub(crate) deleted_unread: Vec<(TopicPartition, Range<Offset>)>,
    pub receipt: Receipt,
    leader_epochs: Epochs,
    count: usize,
    bytes: usize,
    is_full: bool,
    epoch: u64,
    read: u64,
}

impl Page {
    /// Adds as many records as the limits allow.
    pub fn add(&mut self, partition: &TopicPartition, fetched: Fetched, limits: &ReadLimits) {
        let (mut next, mut taken) = (fetched.next, Vec::new());
        for record in fetched.records {
            let bytes = self.bytes + payload_bytes(&record);
            self.is_full |= self.count > 0 && bytes > limits.bytes_max;
            if self.is_full {
                next = record.offset;
                break;
            }
            taken.push(record);
            self.bytes = bytes;
            self.count += 1;
            self.is_full = self.count >= limits.records_max;
        }
        self.next.insert(partition.clone(), next);
        self.note_epoch(partition, fetched.epoch);
        if !taken.is_empty() {
            self.records.push((partition.clone(), taken));
        }
    }

    fn note_epoch(&mut self, partition: &TopicPartition, epoch: Option<LeaderEpoch>) {
        let latest = epoch.max(self.leader_epochs.get(partition).copied());
        self.leader_epochs
            .extend(latest.map(|epoch| (partition.clone(), epoch)));
    }

    fn hand_over(&self, state: &mut State, ends: &Offsets) -> bool {
        if !self.is_current(state) {
            return false;
        }
        state.progress.on_sent(ends);
        state.progress.note_epochs(&self.leader_epochs);
        if let Some((partition, _)) = self.records.last() {
            state.last_read = Some(partition.clone());
            state.last_page.receipt = Some(self.receipt.clone());
            state.sent_at = Some(Instant::now());
        }
        true
    }

    /// The positions that have moved only past transaction markers and aborted records.
    fn without_records(&self) -> Offsets {
        let mut passed = self.next.clone();
        let gaps = self.deleted_unread.iter().map(|(partition, _)| partition);
        for partition in self.records.iter().map(|(partition, _)| partition).chain(gaps) {
            passed.remove(partition);
        }
        passed
    }

    fn is_current(&self, state: &State) -> bool {
        state.can_read() && state.epoch == self.epoch && state.reads == self.read
    }
}

fn payload_bytes(record: &Record) -> usize {
    // Empty headers take memory too.
    record.size_bytes() + size_of_val(&record.headers[..])
}

impl Consumer {
    /// Returns as soon as there are records, or with none after the wait. A read with the same `received` as the last one starts
    /// where that one did.
    pub async fn read(&self, limits: &ReadLimits, received: Option<u64>) -> Result<Page, Error> {
        self.await_reset().await;
        let read = self.update(|state| {
            state.last_page.check(received)?;
            if state.source == Source::Nothing {
                let detail = "the consumer has no subscription and no assigned partitions";
                return Err(Error::IllegalState(detail.into()));
            }
            self.settle_last_page(state, received);
            state.reads += 1;
            Ok(state.reads)
        })?;
        let has_assignment = |state: &State| state.assigned_revision == state.revision;
        self.reaches(Instant::now() + FIRST_ASSIGNMENT_WAIT_MAX, has_assignment)
            .await?;
        let deadline = Instant::now() + limits.wait;
        while self.reaches(deadline, State::can_read).await? {
            let (epoch, latest_read) = self.view(|state| (state.epoch, state.reads));
            if latest_read != read && received.is_some() {
                break;
            }
            if latest_read != read {
                // The client has most likely given up on this request. If it reads from two threads instead, an
                // immediate answer would make them displace each other without end.
                self.reaches(deadline, |_| false).await?;
                break;
            }
            let mut page = Page {
                epoch,
                read,
                ..Page::default()
            };
            self.fill(&mut page, limits, deadline).await?;
            if self.view(|state| page.is_current(state)) {
                return self.check_membership(page).await;
            }
            if Instant::now() > deadline + RECHECK_INTERVAL {
                break;
            }
        }
        // No assignment has this epoch, so the page counts as outdated.
        Ok(Page {
            read,
            epoch: u64::MAX,
            ..Page::default()
        })
    }

    /// Moves the positions past the page. If this returns false, the page is outdated and must not be sent.
    #[must_use]
    pub fn hand_over(&self, page: &Page) -> bool {
        self.update(|state| {
            let is_current = page.hand_over(state, &page.next);
            if is_current && self.settings.delivery == Delivery::UntilCommitted {
                state.progress.on_passed(&page.without_records());
            }
            is_current
        })
    }

    /// Like [`Consumer::hand_over`], for a counted read. Returns the offsets at which the response must end.
    ///
    /// The node cannot tell which attempt of a read reaches the client, so none goes further than an earlier one.
    pub fn offer(&self, page: &Page) -> Result<Offsets, Error> {
        self.update(|state| {
            if state.reads != page.read {
                let detail = "another read of this instance began meanwhile; repeat this one with the same `received`";
                return Err(Error::IllegalState(detail.into()));
            }
            let (mut ends, offered) = (page.next.clone(), state.progress.offered());
            for (partition, end) in &mut ends {
                *end = offered.get(partition).map_or(*end, |it| (*end).min(*it));
            }
            if !page.hand_over(state, &ends) {
                ends.clear();
            }
            state.progress.on_offered();
            Ok(ends)
        })
    }

    /// A replaced consumer must not answer: the client's next commit could reach its successor and confirm a page that
    /// was lost.
    async fn check_membership(&self, page: Page) -> Result<Page, Error> {
        let membership = self.view(|state| state.membership.clone());
        let Some(membership) = membership.filter(|_| self.settings.delivery == Delivery::UntilCommitted) else {
            return Ok(page);
        };
        match membership
            .heartbeat(&self.client, &self.context, MEMBERSHIP_CHECK_WAIT_MAX)
            .await
        {
            Ok(()) => Ok(page),
            Err(error) if error.code() == ErrorCode::RebalanceInProgress => Ok(page),
            Err(error) if error.ends_generation() => Err(self.rebalancing()),
            Err(error) => Err(self.refusal(error)),
        }
    }

    async fn fill(&self, page: &mut Page, limits: &ReadLimits, deadline: Instant) -> Result<(), Error> {
        let mut not_before = Instant::now();
        while self.view(|state| page.is_current(state)) {
            let mut positions = self.readable_positions().await?;
            positions.extend(page.next.clone());
            self.fetch_round(page, &positions, limits).await?;
            if page.is_full || (page.count > 0 && page.bytes >= self.settings.bytes_min) || Instant::now() >= deadline {
                break;
            }
            positions.extend(page.next.clone());
            let news = async {
                // A partition that keeps failing ends each wait at once.
                sleep_until(not_before).await;
                self.await_records(positions).await;
            };
            tokio::select! {
                waited = timeout_at(deadline, news) => if waited.is_err() { break },
                () = sleep(RECHECK_INTERVAL) => {}
                () = self.until(|state| !page.is_current(state)) => {}
            }
            not_before = Instant::now() + RETRY_PAUSE;
        }
        Ok(())
    }

    async fn readable_positions(&self) -> Result<Offsets, Error> {
        let topics = self.existing_topics().await?;
        self.find_starts().await.map_err(|error| self.refusal(error))?;
        let (mut positions, lacking) =
            self.view(|state| (state.progress.positions(), state.progress.without_position()));
        if let (Reset::Fail, Some(partition)) = (self.settings.reset, lacking.first()) {
            let detail = format!("{partition} has no committed offset and `auto.offset.reset` is `none`; seek first");
            return Err(Error::IllegalState(detail));
        }
        positions.retain(|partition, _| topics.contains(&partition.topic));
        Ok(positions)
    }

    /// Fetches once from each partition that has records. A partition's error is reported only if the page is empty.
    async fn fetch_round(
        &self,
        page: &mut Page,
        positions: &Offsets,
        limits: &ReadLimits,
    ) -> Result<(), client::Error> {
        let specs = positions
            .keys()
            .map(|partition| (partition.clone(), OffsetSpec::Latest))
            .collect();
        let mut ends = self
            .client
            .list_available_offsets(&self.context, &specs, self.settings.isolation)
            .await;
        let (mut due, mut errors) = (Vec::new(), Vec::new());
        let mut epochs = self.view(|state| state.progress.epochs(&state.progress.positions()));
        epochs.extend(page.leader_epochs.clone());
        for (partition, position) in positions {
            let epoch = epochs.get(partition).copied();
            match ends.remove(partition) {
                // After an election, other records may have filled the log up to the same position.
                Some(Ok(Some(end))) if end.offset != *position || epoch < end.leader_epoch => {
                    let current = end.leader_epoch.filter(|_| *position <= end.offset);
                    due.push((partition, (Start::Resume(*position, epoch.or(current)), current)));
                }
                Some(Err(error)) => errors.push(error),
                _ => {}
            }
        }
        let served = self.view(|state| due.partition_point(|(it, _)| Some(*it) <= state.last_read.as_ref()));
        due.rotate_left(served);
        due.truncate(FETCHES_PER_ROUND_MAX);
        for (partition, (start, current)) in due {
            match self.fetch_into(page, partition, start, limits).await {
                Ok(()) => page.note_epoch(partition, current),
                Err(error) => errors.push(error),
            }
            if page.is_full {
                break;
            }
        }
        let lasting = errors.into_iter().find(|error| !error.is_retriable());
        lasting.filter(|_| page.count == 0).map_or(Ok(()), Err)
    }

    async fn fetch_into(
        &self,
        page: &mut Page,
        partition: &TopicPartition,
        start: Start,
        limits: &ReadLimits,
    ) -> Result<(), client::Error> {
        let _turn = self.fetches.take(partition.to_string()).await;
        let room = FetchLimits {
            records_max: limits.records_max.saturating_sub(page.count),
            bytes_max: limits.bytes_max.saturating_sub(page.bytes).clamp(1, FETCH_BYTES_MAX),
            isolation: self.settings.isolation,
            ..FetchLimits::default()
        };
        let fetch_from = |start| {
            let room = &room;
            within_budget(move || self.client.fetch(&self.context, partition, start, room))
        };

        match fetch_from(start).await {
            // The fetch has only checked the epoch.
            Ok((fetched, _)) if matches!(start, Start::Resume(position, _) if position == fetched.next) => {}
            Ok((fetched, _memory)) => page.add(partition, fetched, limits),
            Err(client::Error::OutOfRange {
                log_start,
                truncated_to,
                ..
            }) if self.settings.reset != Reset::Fail => {
                let gap = match start {
                    Start::Resume(position, _) if position < log_start => Some(position..log_start),
                    _ => None,
                };
                // Without the seek, each poll reports the gap again until the client commits.
                let repeats = gap.is_some() && self.settings.delivery == Delivery::UntilCommitted;
                let skips = self.settings.reset == Reset::Latest && self.settings.delivery != Delivery::UntilCommitted;
                let start = match truncated_to {
                    Some(end) => end,
                    // The high watermark could lie within an open transaction.
                    None if skips => {
                        self.client
                            .position(&self.context, partition, Start::Latest, room.isolation)
                            .await?
                    }
                    None => log_start,
                };
                self.update(|state| {
                    if page.is_current(state) && !repeats {
                        state.progress.seek(&[(partition.clone(), start)].into());
                    }
                });
                let (fetched, _memory) = fetch_from(Start::Offset(start)).await?;
                page.deleted_unread.extend(gap.map(|gap| (partition.clone(), gap)));
                page.add(partition, fetched, limits);
            }
            Err(error) => return Err(error),
        }

        response_memory::await_room(page.bytes).await;
        Ok(())
    }

    /// Returns when a partition has records or fails.
    async fn await_records(&self, positions: Offsets) {
        if positions.is_empty() {
            return std::future::pending().await;
        }
        let starts = positions
            .into_iter()
            .map(|(partition, offset)| (partition, Start::Offset(offset)));
        // One batch is enough of a signal.
        let options = TailOptions {
            partition_bytes_max: 1,
            bytes_max: 1,
            memory: Some(Purpose::HttpReads.account()),
            isolation: self.settings.isolation,
            ..TailOptions::default()
        };
        if let Ok(mut tail) = self.client.tail(&self.context, starts.collect(), options).await {
            while matches!(tail.next().await, Some(Ok(chunk)) if chunk.records.is_empty()) {}
        }
    }
}
