//! Finds a committed record behind an open transaction. A leader hides all those from readers of committed records, so this reads
//! the records of every transaction, and follows their markers.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use model::record_batch::{Batch, BatchError, Batches, ControlType, Record, records};
use model::{ErrorCode, Offset, TopicPartition};

use super::decode::control_type;
use super::fetch::PartitionFetch;
use super::{BATCH_DECOMPRESSED, FetchLimits, Isolation, RETRY_WAIT, Start};
use crate::retry::retrying;
use crate::{CallContext, Client, Error};

type IsWanted<'a> = &'a (dyn Fn(&Record) -> bool + Sync);

/// The wanted records among those that have been read.
struct Candidates<'a> {
    is_wanted: IsWanted<'a>,
    next: Offset,
    committed: Option<Record>,
    /// By producer id: the last one in its open transaction.
    undecided: BTreeMap<i64, Record>,
}

impl Client {
    /// The last wanted record at `offsets` that was written without a transaction, or whose commit was acknowledged before the
    /// call. It may also be a later committed one.
    ///
    /// # Errors
    /// As for [`Client::fetch`], or if the outcome of a transaction with such a record stays unknown.
    pub async fn last_committed(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        offsets: Range<Offset>,
        is_wanted: IsWanted<'_>,
    ) -> Result<Option<Record>, Error> {
        let mut found = Candidates {
            is_wanted,
            next: offsets.start,
            committed: None,
            undecided: BTreeMap::new(),
        };
        self.read_candidates(context, partition, offsets.end, &mut found)
            .await?;

        // A coordinator acknowledges a commit before it writes the markers.
        if !found.undecided.is_empty() {
            let producer_ids = Vec::from_iter(found.undecided.keys().copied());
            retrying(RETRY_WAIT, || self.check_none_committing(&producer_ids)).await?;
            let end = self
                .position(context, partition, Start::Latest, Isolation::ReadUncommitted)
                .await?;
            self.read_candidates(context, partition, end, &mut found).await?;
        }
        Ok(found.committed)
    }

    async fn read_candidates(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        end: Offset,
        found: &mut Candidates<'_>,
    ) -> Result<(), Error> {
        let limits = FetchLimits {
            isolation: Isolation::ReadUncommitted,
            ..FetchLimits::default()
        };
        while found.next < end {
            let wanted = PartitionFetch {
                partition: partition.clone(),
                position: found.next,
                epoch: None,
                bytes_max: limits.bytes_max,
            };
            let answer = retrying(RETRY_WAIT, || {
                self.fetch_one(context, wanted.clone(), limits.wait, &limits)
            })
            .await?;
            found.read(&answer.records).map_err(|source| Error::Batch {
                partition: partition.clone(),
                offset: found.next,
                source,
            })?;

            if found.next == wanted.position {
                let what = format!("reading offset {} of {partition}", found.next);
                return Err(Error::refused(ErrorCode::OffsetNotAvailable.code(), None, what));
            }
            // A fetch in this process may never wait.
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

impl Candidates<'_> {
    /// A truncated last batch is left for the next fetch.
    fn read(&mut self, bytes: &Bytes) -> Result<(), BatchError> {
        for batch in Batches::new(bytes) {
            match batch {
                Err(BatchError::Truncated { .. }) => break,
                batch => self.read_batch(&batch?, bytes)?,
            }
        }
        Ok(())
    }

    fn read_batch(&mut self, batch: &Batch<'_>, fetched: &Bytes) -> Result<(), BatchError> {
        batch.check_crc()?;
        let header = batch.header;
        let bytes = fetched.slice_ref(batch.bytes());

        if header.attributes.is_control() {
            let ended = self.undecided.remove(&header.producer_id);
            if let Some(record) = ended.filter(|_| control_type(&bytes) == Some(ControlType::Commit)) {
                self.commit(record);
            }
        } else if let Some(record) = self.last_wanted(&bytes)? {
            if header.attributes.is_transactional() {
                self.undecided.insert(header.producer_id, record);
            } else {
                self.commit(record);
            }
        }

        self.next = self.next.max(header.next_offset());
        Ok(())
    }

    fn last_wanted(&self, batch: &Bytes) -> Result<Option<Record>, BatchError> {
        let mut last = None;
        for record in records(batch, BATCH_DECOMPRESSED)? {
            let record = record?;
            if record.offset >= self.next && (self.is_wanted)(&record) {
                last = Some(record);
            }
        }
        Ok(last)
    }

    /// Earlier records cannot be the last any more, however their transactions end.
    fn commit(&mut self, record: Record) {
        self.undecided.retain(|_, open| open.offset > record.offset);
        self.committed = Some(record);
    }
}
