//! Counts the records in ranges of offsets by reading them. Markers, aborted records and the gaps of compaction take offsets too.

use std::ops::Range;
use std::time::Duration;

use client::{CallContext, Client, Error, FetchLimits, Isolation, Start};
use deployment::pipeline_status::UnreadCount;
use model::record_batch::Record;
use model::{Offset, TopicPartition};
use tokio::time::{Instant, timeout_at};

/// How much one request reads.
const OFFSETS_MAX: i64 = 100_000;
const BYTES_MAX: usize = 16 << 20;
const TIME_MAX: Duration = Duration::from_secs(5);

/// Each offset that it cannot read, or no longer may, counts as a record.
pub(crate) struct Counter<'a> {
    client: &'a Client,
    context: &'a CallContext,
    pub(crate) offsets_left: i64,
    bytes_left: usize,
    time_left: Duration,
}

impl<'a> Counter<'a> {
    pub(crate) fn new(client: &'a Client, context: &'a CallContext) -> Self {
        Counter {
            client,
            context,
            offsets_left: OFFSETS_MAX,
            bytes_left: BYTES_MAX,
            time_left: TIME_MAX,
        }
    }

    /// The records of an open transaction count, although they may be aborted.
    pub(crate) async fn count(
        &mut self,
        partition: &TopicPartition,
        mut offsets: Range<i64>,
        counts: fn(&Record) -> bool,
    ) -> UnreadCount {
        let (mut count, mut limits) = (UnreadCount::ZERO, FetchLimits::default());
        let until = Instant::now() + self.time_left;
        while !offsets.is_empty() && self.offsets_left > 0 && self.bytes_left > 0 {
            let start = Offset::new(offsets.start);
            let fetching = self
                .client
                .fetch_step(self.context, partition, Start::Offset(start), &limits);
            match timeout_at(until, fetching).await {
                Ok(Ok(fetched)) if fetched.next > start => {
                    let wanted = fetched
                        .records
                        .iter()
                        .filter(|it| it.offset.get() < offsets.end && counts(it));
                    count.records += wanted.count() as i64;
                    offsets.start = fetched.next.get().min(offsets.end);
                    self.offsets_left -= offsets.start - start.get();
                    self.bytes_left = self
                        .bytes_left
                        .saturating_sub(fetched.records.iter().map(Record::size_bytes).sum());
                }
                Ok(Ok(fetched)) if fetched.is_held_back() && count.is_exact => {
                    (limits.isolation, count.is_exact) = (Isolation::ReadUncommitted, false)
                }
                Ok(Err(Error::OutOfRange { log_start, .. })) if log_start > start => {
                    offsets.start = log_start.get().min(offsets.end)
                }
                _ => break,
            }
            tokio::task::yield_now().await;
        }
        self.time_left = until.saturating_duration_since(Instant::now());
        count.plus(UnreadCount::at_most(offsets.end - offsets.start))
    }
}
