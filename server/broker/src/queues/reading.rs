//! Reads a queue's next batches, and locks their available records.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use config::GroupOptions;
use coordinator::share::{Acquired, LogBatch, Wanted};
use model::record_batch::{BatchHeader, Batches};
use model::{ErrorCode, Offset};
use storage::Wait;

use super::gaps;
use super::queue::{Queue, isolation};
use crate::partitions::Slice;
use crate::response_memory::ResponseMemory;

/// The size of a queue's first read. Later ones take about as much as the wanted records need.
const FIRST_READ_BYTES: usize = 1 << 20;
const READ_BYTES_MIN: usize = 16 << 10;

/// What a response can still take.
pub(crate) struct Room<'a> {
    pub(crate) wanted: Wanted<'a>,
    pub(crate) bytes: usize,
    /// The first batch of a response is returned whatever its size.
    pub(crate) is_empty: bool,
    pub(crate) memory: &'a mut ResponseMemory,
}

impl Queue {
    /// Returns whole batches, and the records in them that are now locked. `None` if there is no batch to read.
    pub(crate) async fn acquire(
        &self,
        options: &GroupOptions,
        from: i64,
        room: &mut Room<'_>,
    ) -> Result<Option<(Bytes, Vec<Acquired>)>, ErrorCode> {
        let read = self.read(options, from, room).await;
        // The records are charged below, if any of them can be locked.
        room.memory.end_read(None);

        let slice = match read {
            // Retention has just passed the offset.
            Err(ErrorCode::OffsetOutOfRange) => return Ok(Some(Default::default())),
            read => read?,
        };
        let headers = Vec::from_iter(Batches::new(&slice.records).map_while(|it| Some(it.ok()?.header)));
        let Some(largest) = headers.iter().map(BatchHeader::size_bytes).max() else {
            return Ok(None);
        };
        self.sizes[0].store(
            slice.records.len().div_ceil(slice.record_count.max(1) as usize),
            Ordering::Relaxed,
        );
        self.sizes[1].store(largest, Ordering::Relaxed);
        let mut batches = Vec::from_iter(headers.iter().map(|it| LogBatch {
            offsets: it.base_offset..it.next_offset().get(),
            is_hidden: is_hidden(it, &slice),
        }));

        let has_gaps = |(header, batch): (&BatchHeader, &LogBatch)| !batch.is_hidden && gaps::has_gaps(header);
        if !room.wanted.completes_batch && headers.iter().zip(&batches).any(has_gaps) {
            let records = slice.records.clone();
            let records_max = room.wanted.records_max.min(options.locks_max);
            let splitting = tokio::task::spawn_blocking(move || gaps::split(&records, batches, from, records_max));
            batches = splitting.await.or(Err(ErrorCode::NotLeaderOrFollower))?;
        }

        let acquired = self
            .change(|it| it.acquire(&room.wanted, from, &batches, self.clock.monotonic()))
            .unwrap_or_default();
        let Some((first, last)) = acquired.first().zip(acquired.last()) else {
            return Ok(Some(Default::default()));
        };
        let bytes_while = |holds: &dyn Fn(&&BatchHeader) -> bool| {
            headers
                .iter()
                .take_while(holds)
                .map(BatchHeader::size_bytes)
                .sum::<usize>()
        };
        let bytes = bytes_while(&|it| it.last_offset().get() < first.offsets.start)..bytes_while(&|it| {
            it.base_offset < last.offsets.end
        });
        self.partition.traffic.count_read(
            acquired
                .iter()
                .map(|it| it.offsets.end.abs_diff(it.offsets.start))
                .sum(),
            bytes.len() as u64,
        );
        room.memory.end_read(Some(&slice));
        Ok(Some((slice.records.slice(bytes), acquired)))
    }

    async fn read(&self, options: &GroupOptions, from: i64, room: &mut Room<'_>) -> Result<Slice, ErrorCode> {
        let records = room.wanted.records_max.min(options.locks_max) as usize;
        let needed = match self.sizes.each_ref().map(|it| it.load(Ordering::Relaxed)) {
            [0, _] => FIRST_READ_BYTES,
            [record, batch] => (records * record + batch).max(READ_BYTES_MIN),
        };
        let (partition, isolation, bytes, is_first) = (
            self.partition.clone(),
            isolation(options),
            room.memory.begin_read(needed.min(room.bytes)),
            room.is_empty,
        );
        let read = move |wait| {
            let offsets = Offset::new(from)..isolation.end(partition.ends());
            partition
                .read_range(offsets, isolation, bytes, is_first, wait)
                .map_err(|it| it.code)
        };
        match read(Wait::Refused)? {
            slice if slice.on_disk => tokio::task::spawn_blocking(move || read(Wait::Allowed))
                .await
                .or(Err(ErrorCode::NotLeaderOrFollower))?,
            slice => Ok(slice),
        }
    }
}

fn is_hidden(batch: &BatchHeader, slice: &Slice) -> bool {
    let mut of_producer = slice
        .aborted
        .iter()
        .filter(|it| it.producer_id.get() == batch.producer_id);
    let is_aborted = batch.attributes.is_transactional()
        && of_producer.any(|it| (it.first_offset..it.marker_offset).contains(&batch.last_offset()));
    is_aborted || batch.attributes.is_control() || batch.record_count == 0
}
