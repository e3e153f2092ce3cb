//! Finds the offsets of transaction markers. No Kafka request counts them, so this fetches batches and reads their headers.

use model::record_batch::Batches;
use model::{BrokerId, Offset, TopicPartition};

use super::fetch::PartitionFetch;
use super::{FetchLimits, Isolation};
use crate::{CallContext, Client, Error, Target};

const PARTITION_BYTES_MAX: usize = 1024 * 1024;
const FETCH_BYTES_MAX: usize = 2 * PARTITION_BYTES_MAX;

/// What one fetch has found in a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MarkerScan {
    pub partition: TopicPartition,
    pub markers: Vec<Offset>,
    /// The offset after the last batch.
    pub next: Offset,
    pub size_bytes: usize,
}

impl Client {
    /// Fetches once from each position. Leaves out the partitions that have failed or did not fit in the response.
    ///
    /// # Errors
    /// An error from [`Client::call`].
    pub async fn scan_markers(
        &self,
        context: &CallContext,
        leader: BrokerId,
        positions: Vec<(TopicPartition, Offset)>,
    ) -> Result<Vec<MarkerScan>, Error> {
        let wanted = positions.into_iter().map(|(partition, position)| PartitionFetch {
            partition,
            position,
            epoch: None,
            bytes_max: PARTITION_BYTES_MAX,
        });
        let limits = FetchLimits {
            bytes_max: FETCH_BYTES_MAX,
            isolation: Isolation::ReadUncommitted,
            ..FetchLimits::default()
        };

        let mut scans = Vec::new();
        for (partition, answer) in self
            .fetch_from(context, Target::Broker(leader), wanted.collect(), limits)
            .await?
        {
            match answer {
                Ok(answer) => scans.extend(scan(partition, &answer.records)),
                Err(error) => self.invalidate_route(&Target::LeaderOf(partition), &error),
            }
        }
        Ok(scans)
    }
}

fn scan(partition: TopicPartition, batches: &[u8]) -> Option<MarkerScan> {
    let mut markers = Vec::new();
    let mut next = None;

    for batch in Batches::new(batches).map_while(Result::ok) {
        let end = batch.header.next_offset();
        if batch.header.attributes.is_control() {
            markers.push(end.plus(-1));
        }
        next = Some(end);
    }

    Some(MarkerScan {
        partition,
        markers,
        next: next?,
        size_bytes: batches.len(),
    })
}
