//! Finds the start of a partition's last records. Markers, aborted records and compaction leave offsets without a record, so
//! the records are counted, in growing windows from the end.

use std::ops::Range;

use model::{ErrorCode, Offset, TopicPartition};

use super::{FetchLimits, Isolation, Start};
use crate::{CallContext, Client, Error};

/// How far back records are counted. Before that, each offset counts as a record.
const COUNTED_OFFSETS_MAX: i64 = 100_000;

impl Client {
    /// The offset from which `log` has `count` records, or its start if it has fewer.
    pub(super) async fn start_of_last(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        log: Range<Offset>,
        count: u64,
        isolation: Isolation,
    ) -> Result<Offset, Error> {
        let (start, mut until) = (log.start.get(), log.end.get());
        let floor = start.max(until - COUNTED_OFFSETS_MAX);
        let mut missing = i64::try_from(count).unwrap_or(i64::MAX);
        let mut window = missing;
        while missing > 0 && missing < until - start && until > floor {
            let from = (until - window).max(floor);
            let offsets = Offset::new(from)..Offset::new(until);
            let found = match self.record_offsets(context, partition, offsets, isolation).await {
                Ok(found) => found,
                // These concern only a caller that goes on to read the records.
                Err(error) if matches!(error.code(), ErrorCode::CorruptMessage | ErrorCode::OffsetOutOfRange) => break,
                Err(error) => return Err(error),
            };
            for offset in found.into_iter().rev() {
                missing -= 1;
                if missing == 0 {
                    return Ok(offset);
                }
            }
            (until, window) = (from, window.saturating_mul(2));
        }
        Ok(Offset::new((until - missing).max(start)))
    }

    async fn record_offsets(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        mut unread: Range<Offset>,
        isolation: Isolation,
    ) -> Result<Vec<Offset>, Error> {
        let mut offsets = Vec::new();
        while !unread.is_empty() {
            let limits = FetchLimits {
                records_max: usize::try_from(unread.end.since(unread.start)).unwrap_or(usize::MAX),
                isolation,
                ..FetchLimits::default()
            };
            let fetched = self
                .fetch(context, partition, Start::Offset(unread.start), &limits)
                .await?;
            if fetched.next == unread.start {
                break;
            }
            offsets.extend(fetched.records.iter().map(|it| it.offset).filter(|it| *it < unread.end));
            unread.start = fetched.next;
        }
        Ok(offsets)
    }
}
