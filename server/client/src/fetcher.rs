//! Reads records, either once from one partition or continuously from several.
//!
//! The read position only moves forward. It advances past returned records, control batches, aborted transactions and
//! gaps left by compaction. Readers see only committed records, unless they ask for [`Isolation::ReadUncommitted`].
//!
//! A position comes with the latest leader epoch that the reader has seen. After an unclean election, the new leader uses the
//! offsets of the lost records again. It then reports that the epoch ends below the position (KIP-320), so that the reader does
//! not skip the new records.

mod caught_up;
pub(crate) mod decode;
mod fetch;
mod keeping;
mod last_records;
mod marker_scan;
mod producers;
mod tail;
#[cfg(test)]
mod tests;
mod unstable;

use std::time::Duration;

use model::record_batch::{DecompressionLimit, Record};
use model::{Arrivals, ErrorCode, LeaderEpoch, Offset, Timestamp, TopicPartition};
use protocol::ApiKey;
use tokio::time::Instant;

use crate::Boxed;
use crate::admin::OffsetSpec;
use crate::retry::Retry;
use crate::{CallContext, Client, Error, Target};
use decode::Decoded;
use fetch::{PartitionAnswer, PartitionFetch};

pub use caught_up::CaughtUp;
pub(crate) use caught_up::Findings;
pub use decode::record_bytes;
pub use keeping::{Keeping, LentRecords};
pub use marker_scan::MarkerScan;
pub use producers::BatchProducers;
pub use tail::{Chunk, GRANTED_DECODED_BYTES_MAX, OutOfRange, Tail, TailOptions};

/// The maximum decompressed size of one batch.
const BATCH_DECOMPRESSED: DecompressionLimit = DecompressionLimit::bytes(64 * 1024 * 1024);
/// How long a failed read is retried, even if the caller does not wait for records.
const RETRY_WAIT: Duration = Duration::from_secs(10);
/// The pause between fetches from beyond the visible end. A leader may answer those without waiting.
const AHEAD_PAUSE: Duration = Duration::from_millis(100);

/// The position at which reading starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Start {
    Offset(Offset),
    /// Where an earlier read has stopped, and the leader epoch that it returned.
    Resume(Offset, Option<LeaderEpoch>),
    /// The log start offset.
    Earliest,
    /// The end of the log that is visible at the isolation level.
    Latest,
    /// The first record at or after this timestamp, or the end of the log if there is none.
    Time(Timestamp),
    /// This many records before the end, but not before the log start offset. More than 100,000 offsets before the end, each
    /// offset counts as a record.
    Last(u64),
}

/// The isolation level of a reader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Isolation {
    /// Reads up to the high watermark, including the records of open and aborted transactions.
    ReadUncommitted,
    /// Hides aborted records, and reads up to the last stable offset, where the oldest open transaction starts.
    #[default]
    ReadCommitted,
}

impl Isolation {
    pub(crate) fn wire(self) -> i8 {
        match self {
            Isolation::ReadUncommitted => 0,
            Isolation::ReadCommitted => 1,
        }
    }
}

/// The size limits and maximum wait of one fetch.
#[derive(Clone, Debug)]
pub struct FetchLimits {
    pub records_max: usize,
    /// Measured in stored batch bytes. The first batch is returned even if it is larger. Batches that are compressed
    /// well may fill less of it.
    pub bytes_max: usize,
    pub wait: Duration,
    pub isolation: Isolation,
    /// Whether to ask for [`Fetched::arrivals`].
    pub wants_arrivals: bool,
    /// Whether to fill [`Fetched::producers`].
    pub wants_producers: bool,
}

impl Default for FetchLimits {
    fn default() -> Self {
        FetchLimits {
            records_max: 10_000,
            bytes_max: 1024 * 1024,
            wait: Duration::ZERO,
            isolation: Isolation::default(),
            wants_arrivals: false,
            wants_producers: false,
        }
    }
}

/// The result of a fetch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fetched<R = Vec<Record>> {
    pub records: R,
    /// The next offset to read.
    pub next: Offset,
    /// The latest leader epoch seen, for [`Start::Resume`] at `next` or at one of the records.
    pub epoch: Option<LeaderEpoch>,
    /// The high watermark or the last stable offset, depending on the isolation level. A new leader may report less
    /// than is committed. [`Start::Latest`] never does.
    pub end: Offset,
    /// The two differ while an open transaction holds the partition back.
    pub last_stable_offset: Offset,
    pub high_watermark: Offset,
    /// The log start offset, if the leader reported it.
    pub log_start: Option<Offset>,
    /// When the records arrived. Apache Kafka and releases before 0.3.0 do not tell. Outside a node, append times stand in.
    pub arrivals: Arrivals,
    pub producers: BatchProducers,
    /// How many of the offsets up to `next` belong to markers and aborted records.
    pub hidden_offsets: i64,
}

impl<R: Keeping> Fetched<R> {
    /// Whether compaction has removed any offset between the start of the fetch and `next`.
    #[must_use]
    pub fn has_gaps(&self, start: Offset) -> bool {
        usize::try_from(self.next.since(start) - self.hidden_offsets) != Ok(self.records.count())
    }

    /// Whether an open transaction keeps a reader of committed records from going beyond `next`.
    #[must_use]
    pub fn is_held_back(&self) -> bool {
        (self.last_stable_offset..self.high_watermark).contains(&self.next)
    }
}

impl Client {
    /// Reads a partition from `start`. Returns as soon as records are available, or with no records after
    /// [`FetchLimits::wait`].
    ///
    /// # Errors
    /// [`Error::OutOfRange`] if `start` is outside the log, [`Error::Batch`] if a stored batch is corrupt, or an error
    /// from [`Client::call`].
    pub fn fetch<'a>(
        &'a self,
        context: &'a CallContext,
        partition: &'a TopicPartition,
        start: Start,
        limits: &'a FetchLimits,
    ) -> Boxed<'a, Result<Fetched, Error>> {
        self.fetch_until(context, partition, start, limits, true)
    }

    /// Like [`Client::fetch`], but also returns as soon as it has passed markers or aborted records.
    ///
    /// # Errors
    /// As for [`Client::fetch`].
    pub fn fetch_step<'a>(
        &'a self,
        context: &'a CallContext,
        partition: &'a TopicPartition,
        start: Start,
        limits: &'a FetchLimits,
    ) -> Boxed<'a, Result<Fetched, Error>> {
        self.fetch_until(context, partition, start, limits, false)
    }

    /// Like [`Client::fetch_step`], for a reader that copies the records.
    ///
    /// # Errors
    /// As for [`Client::fetch`].
    pub fn fetch_lent<'a>(
        &'a self,
        context: &'a CallContext,
        partition: &'a TopicPartition,
        start: Start,
        limits: &'a FetchLimits,
    ) -> Boxed<'a, Result<Fetched<LentRecords>, Error>> {
        self.fetch_until(context, partition, start, limits, false)
    }

    fn fetch_until<'a, R: Keeping>(
        &'a self,
        context: &'a CallContext,
        partition: &'a TopicPartition,
        start: Start,
        limits: &'a FetchLimits,
        needs_records: bool,
    ) -> Boxed<'a, Result<Fetched<R>, Error>> {
        Box::pin(async move {
            let (mut position, mut epoch) = self.locate(context, partition, start, limits.isolation).await?;
            let until = Instant::now() + limits.wait;
            let mut retry = Retry::within(limits.wait.max(RETRY_WAIT));
            let (mut was_fenced, mut first_end, mut hidden_offsets) = (false, None, 0);
            loop {
                let left = until.saturating_duration_since(Instant::now());
                let wanted = PartitionFetch {
                    partition: partition.clone(),
                    position,
                    epoch,
                    bytes_max: limits.bytes_max,
                };
                let answer = match self.fetch_one(context, wanted, left, limits).await {
                    refused if refuses_position(&refused) => {
                        epoch = self.recheck(context, partition, (position, epoch), &refused).await?;
                        continue;
                    }
                    Ok(answer) => answer,
                    Err(error)
                        if error.is_unknown_topic() && !self.is_leader_behind(context, partition, &error).await =>
                    {
                        return Err(error);
                    }
                    // Fencing a frozen leader takes about as long as the retries may. Its successor gets its own time.
                    Err(Error::Fenced { .. }) if !was_fenced => {
                        was_fenced = true;
                        retry = Retry::within(RETRY_WAIT);
                        continue;
                    }
                    Err(error) if error.is_retriable() && retry.pause().await => continue,
                    Err(error) => return Err(error),
                };
                let decoded = answer.decode::<R>(partition, position, limits)?;
                let Decoded { records, next, .. } = decoded;
                epoch = epoch.max(decoded.epoch);
                hidden_offsets += decoded.hidden_offsets;
                let nothing_skipped = next == position;
                position = next;
                // Aborted records that keep arriving must not prolong the call.
                let end = answer.end.min(*first_end.get_or_insert(answer.end));
                let is_over = left.is_zero() && (nothing_skipped || position >= end);
                let has_advanced = records.count() > 0 || !(needs_records || nothing_skipped);
                if has_advanced || is_over {
                    let producers = limits.wants_producers.then(|| BatchProducers::read(&answer.records));
                    let arrivals = if limits.wants_arrivals && self.local_id().is_none() {
                        answer.arrivals_or_append_times()
                    } else {
                        answer.arrivals
                    };
                    return Ok(Fetched {
                        records,
                        next,
                        epoch,
                        end: answer.end,
                        last_stable_offset: answer.last_stable_offset,
                        high_watermark: answer.high_watermark,
                        log_start: answer.log_start,
                        arrivals,
                        producers: producers.unwrap_or_default(),
                        hidden_offsets,
                    });
                }
                if position > answer.end {
                    tokio::time::sleep_until(until.min(Instant::now() + AHEAD_PAUSE)).await;
                }
            }
        })
    }

    /// Checks that the partition still has the records before `offset`, for a reader that has seen `epoch`.
    ///
    /// # Errors
    /// [`Error::OutOfRange`] if it does not, or another error of [`Client::fetch`]. A corrupt batch is left to the read.
    pub async fn check_position(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        offset: Offset,
        epoch: LeaderEpoch,
    ) -> Result<(), Error> {
        let limits = FetchLimits {
            records_max: 1,
            bytes_max: 1,
            isolation: Isolation::ReadUncommitted,
            ..FetchLimits::default()
        };
        match self
            .fetch(context, partition, Start::Resume(offset, Some(epoch)), &limits)
            .await
        {
            Err(error) if error.code() != ErrorCode::CorruptMessage => Err(error),
            _ => Ok(()),
        }
    }

    async fn fetch_one(
        &self,
        context: &CallContext,
        wanted: PartitionFetch,
        wait: Duration,
        limits: &FetchLimits,
    ) -> Result<PartitionAnswer, Error> {
        let target = Target::LeaderOf(wanted.partition.clone());
        let partition = wanted.partition.clone();
        let limits = FetchLimits { wait, ..limits.clone() };
        let answers = self.fetch_from(context, target, vec![wanted], limits).await?;
        let answer = answers.into_iter().find(|(of, _)| *of == partition);
        let (_, answer) = answer.ok_or_else(|| Error::lacking(ApiKey::Fetch, format!("partition {partition}")))?;
        answer.inspect_err(|error| self.invalidate_route(&Target::LeaderOf(partition), error))
    }

    /// Resolves `start` to an offset.
    ///
    /// # Errors
    /// An error from [`Client::list_offset`].
    pub async fn position(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        start: Start,
        isolation: Isolation,
    ) -> Result<Offset, Error> {
        Ok(self.locate(context, partition, start, isolation).await?.0)
    }

    /// Resolves `start` to an offset and a leader epoch for [`Start::Resume`].
    ///
    /// # Errors
    /// An error from [`Client::list_offset`].
    pub fn locate<'a>(
        &'a self,
        context: &'a CallContext,
        partition: &'a TopicPartition,
        start: Start,
        isolation: Isolation,
    ) -> Boxed<'a, Result<(Offset, Option<LeaderEpoch>), Error>> {
        Box::pin(async move {
            let list = async |spec| {
                let listed = self.list_offset(context, partition, spec, isolation).await?;
                Ok::<_, Error>(listed.map(|it| (it.offset, it.leader_epoch)))
            };
            let end = async || Ok(list(OffsetSpec::Latest).await?.unwrap_or_default());
            match start {
                Start::Offset(offset) => Ok((offset, None)),
                Start::Resume(offset, epoch) => Ok((offset, epoch)),
                Start::Earliest => Ok(list(OffsetSpec::Earliest).await?.unwrap_or_default()),
                Start::Latest => end().await,
                Start::Time(timestamp) => {
                    // The end comes first: otherwise a record appended between the two lookups would be skipped.
                    let end = end().await?;
                    Ok(list(OffsetSpec::Time(timestamp)).await?.unwrap_or(end))
                }
                Start::Last(count) => {
                    let (earliest, _) = list(OffsetSpec::Earliest).await?.unwrap_or_default();
                    let (end, epoch) = end().await?;
                    let found = self.start_of_last(context, partition, earliest..end, count, isolation);
                    Ok((found.await?, epoch))
                }
            }
        })
    }

    /// Finds out why the leader has refused a position. If only the epoch was the cause, returns a lower one or none to go on
    /// with. The leader may lack an epoch because it had no records, or because it is that of another cluster's commit.
    ///
    /// # Errors
    /// [`Error::OutOfRange`], or an error from the lookup of the log's bounds.
    async fn recheck(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        (offset, epoch): (Offset, Option<LeaderEpoch>),
        refused: &Result<PartitionAnswer, Error>,
    ) -> Result<Option<LeaderEpoch>, Error> {
        let diverging = refused.as_ref().ok().and_then(|answer| answer.diverging);
        if let Some((shared, _)) = diverging.filter(|(shared, end)| Some(*shared) < epoch && *end >= offset) {
            return Ok(Some(shared));
        }
        let isolation = Isolation::ReadUncommitted;
        let log_start = self.position(context, partition, Start::Earliest, isolation).await?;
        let log_end = self.position(context, partition, Start::Latest, isolation).await?;
        let truncated_to = diverging.filter(|(_, end)| *end < offset && log_start <= offset);
        if truncated_to.is_none() && epoch.is_some() {
            return Ok(None);
        }
        Err(Error::OutOfRange {
            partition: partition.clone(),
            offset,
            log_start,
            log_end,
            truncated_to: truncated_to.map(|(_, end)| end.max(log_start)),
        })
    }
}

fn refuses_position(answer: &Result<PartitionAnswer, Error>) -> bool {
    match answer {
        Ok(answer) => answer.diverging.is_some(),
        Err(error) => error.code() == ErrorCode::OffsetOutOfRange,
    }
}
