//! Fetch, versions 4–18: returns whole committed batches from the requested offsets. Waits if there is too little data.
//!
//! - Topics are identified by name up to version 12, and by id from version 13 (KIP-516).
//! - Fetch sessions are not supported. Responses have session id 0, so clients send full requests (KIP-227).
//! - The wait ends at `min_bytes` (at most `max_bytes`), at `max_wait_ms`, when a partition has more committed records
//!   than the response can take, or when a known partition fails. Unknown partitions end the wait only if all requested
//!   partitions are unknown.
//! - A first batch larger than the limits is returned whole, so that a consumer always makes progress (KIP-74).
//! - Followers are not supported. A request with a replica id is rejected, because that replica is not assigned.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::{ErrorCode, LeaderEpoch, Offset};
use network::{Answer, RequestContext};
use protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use protocol::messages::fetch_response::{FetchResponse, FetchableTopicResponse, PartitionData};
use storage::Wait;
use tokio::time::Instant;

use crate::errors::Refusal;
use crate::handlers::keep_last_entries;
use crate::node::Broker;
use crate::partitions::{FetchWait, Partition, Slice};

pub(crate) const VERSIONS: RangeInclusive<i16> = 4..=18;
const FIRST_WITH_TOPIC_IDS: i16 = 13;
/// The epoch that closes a session, also used by requests without a session (KIP-227).
const SESSIONLESS_EPOCH: i32 = -1;
const NEW_SESSION_EPOCH: i32 = 0;
const READ_COMMITTED: i8 = 1;

/// One requested partition with its fetch offset and size limit.
struct Wanted {
    index: i32,
    offset: i64,
    bytes_max: usize,
    partition: Result<Arc<Partition>, Refusal>,
}

/// A fetch in progress, with the state needed to read the partitions again.
struct Fetch {
    topics: Vec<(FetchTopic, Vec<Wanted>)>,
    bytes_max: usize,
    read_committed: bool,
}

/// The result of one read of all partitions.
struct Found {
    response: FetchResponse,
    bytes: usize,
    /// A known partition has an error, which is reported at once.
    refused: bool,
    /// A partition has committed records beyond those in the response, so waiting would only slow the consumer down.
    has_more: bool,
    /// Some data is not in memory, and the read was not allowed to block on the disk.
    on_disk: bool,
}

pub(crate) async fn handle(broker: &Arc<Broker>, context: &RequestContext, request: FetchRequest) -> Answer {
    if request.session_id != 0 && !matches!(request.session_epoch, SESSIONLESS_EPOCH | NEW_SESSION_EPOCH) {
        return Answer::now(FetchResponse {
            error_code: ErrorCode::FetchSessionIdNotFound.code(),
            ..FetchResponse::default()
        });
    }
    let replica_id = if context.api_version >= 15 {
        request.replica_state.replica_id
    } else {
        request.replica_id
    };
    let bytes_min = usize::try_from(request.min_bytes).unwrap_or(0);
    let wait_max = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let fetch = Arc::new(Fetch::new(broker, context, replica_id, request));
    let bytes_min = bytes_min.min(fetch.bytes_max);
    let deadline = Instant::now() + wait_max;
    loop {
        // Created before the read, so that records appended between the read and the wait are not missed.
        let wait = FetchWait::new(fetch.partitions());
        let found = look(&fetch).await;
        let enough = found.bytes >= bytes_min
            || found.refused
            || (found.has_more && found.bytes > 0)
            || fetch.partitions().next().is_none();
        if enough || Instant::now() >= deadline {
            return Answer::now(found.response);
        }
        // At the deadline, the next read returns whatever is available.
        wait.until_grown(bytes_min - found.bytes, deadline).await;
    }
}

/// Reads from memory, and falls back to the blocking pool if the data is on disk.
async fn look(fetch: &Arc<Fetch>) -> Found {
    let found = fetch.look(Wait::Refused);
    if !found.on_disk {
        return found;
    }
    let again = fetch.clone();
    match tokio::task::spawn_blocking(move || again.look(Wait::Allowed)).await {
        Ok(found) => found,
        // The node is shutting down.
        Err(_) => found,
    }
}

impl Fetch {
    fn new(broker: &Arc<Broker>, context: &RequestContext, replica_id: i32, mut request: FetchRequest) -> Self {
        let entries = request
            .topics
            .iter_mut()
            .map(|topic| ((topic.topic_id, &topic.topic), &mut topic.partitions));
        keep_last_entries(entries, |asked| asked.partition);
        let by_id = context.api_version >= FIRST_WITH_TOPIC_IDS;
        let mut topics = Vec::with_capacity(request.topics.len());
        for mut topic in request.topics {
            let wanted = std::mem::take(&mut topic.partitions)
                .into_iter()
                .map(|asked| Wanted {
                    index: asked.partition,
                    offset: asked.fetch_offset,
                    bytes_max: usize::try_from(asked.partition_max_bytes).unwrap_or(0),
                    partition: find(broker, by_id, replica_id, &topic, &asked),
                })
                .collect();
            topics.push((topic, wanted));
        }
        let asked = usize::try_from(request.max_bytes).unwrap_or(0);
        Fetch {
            topics,
            bytes_max: asked.min(broker.settings().fetch.response_bytes_max as usize),
            read_committed: request.isolation_level == READ_COMMITTED,
        }
    }

    fn partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.topics
            .iter()
            .flat_map(|(_, wanted)| wanted)
            .filter_map(|wanted| wanted.partition.as_ref().ok())
    }

    fn look(&self, wait: Wait) -> Found {
        let mut found = Found {
            response: FetchResponse::default(),
            bytes: 0,
            refused: false,
            has_more: false,
            on_disk: false,
        };
        for (topic, wanted) in &self.topics {
            let mut answer = FetchableTopicResponse {
                topic: topic.topic.clone(),
                topic_id: topic.topic_id,
                ..FetchableTopicResponse::default()
            };
            for wanted in wanted {
                let data = self.read(wanted, wait, &mut found);
                answer.partitions.push(data);
            }
            found.response.responses.push(answer);
        }
        found
    }

    fn read(&self, wanted: &Wanted, wait: Wait, found: &mut Found) -> PartitionData {
        let room = self.bytes_max.saturating_sub(found.bytes).min(wanted.bytes_max);
        // The first batch of a response is returned regardless of its size.
        let first = found.bytes == 0;
        let slice = match &wanted.partition {
            Err(refusal) => Err(refusal.clone()),
            Ok(partition) => match Offset::from_wire(wanted.offset) {
                None => Err(ErrorCode::OffsetOutOfRange.into()),
                Some(offset) => partition.read(offset, room, first, wait),
            },
        };
        let (slice, code) = match slice {
            Ok(slice) => (slice, ErrorCode::None),
            Err(refusal) => {
                found.refused |= !matches!(
                    refusal.code,
                    ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId
                );
                let ends = wanted.partition.as_ref().ok().map(|partition| partition.ends());
                (
                    Slice {
                        records: Bytes::new(),
                        ends,
                        on_disk: false,
                        has_more: false,
                    },
                    refusal.code,
                )
            }
        };
        found.bytes += slice.records.len();
        found.on_disk |= slice.on_disk;
        found.has_more |= slice.has_more;
        PartitionData {
            partition_index: wanted.index,
            error_code: code.code(),
            high_watermark: slice.ends.map_or(-1, |ends| ends.high_watermark.get()),
            last_stable_offset: slice.ends.map_or(-1, |ends| ends.high_watermark.get()),
            log_start_offset: slice.ends.map_or(-1, |ends| ends.log_start_offset.get()),
            aborted_transactions: self.read_committed.then(Vec::new),
            records: Some(slice.records),
            ..PartitionData::default()
        }
    }
}

fn find(
    broker: &Arc<Broker>,
    by_id: bool,
    replica_id: i32,
    topic: &FetchTopic,
    asked: &FetchPartition,
) -> Result<Arc<Partition>, Refusal> {
    let partition = if by_id {
        broker.partitions().by_id(topic.topic_id, asked.partition)?
    } else {
        broker.partitions().by_name(&topic.topic, asked.partition)?
    };
    let epoch = LeaderEpoch::from_wire(asked.current_leader_epoch);
    partition.check_leader_epoch(epoch)?;
    if replica_id >= 0 {
        let code = if epoch.is_some() {
            ErrorCode::UnknownLeaderEpoch
        } else {
            ErrorCode::NotLeaderOrFollower
        };
        return Err(code.into());
    }
    Ok(partition)
}
