//! Fetch, versions 4–18: returns whole committed batches from the requested offsets. Waits if there is too little data.
//!
//! - Topics are identified by name up to version 12, and by id from version 13 (KIP-516).
//! - From version 7, followers and consumers can have a fetch session (KIP-227).
//! - The wait ends at `min_bytes` (at most `max_bytes`), at `max_wait_ms`, when a partition has more committed records
//!   than the response can take, or when a known partition fails. Unknown partitions end the wait only if all requested
//!   partitions are unknown.
//! - A `read_committed` consumer stops at the last stable offset, and gets the aborted transactions among its batches.
//! - A first batch larger than the limits is returned whole, so that a consumer always makes progress (KIP-74).
//! - A consumer gets less than it has asked for while memory is short. A follower does not.
//! - From version 12, a reader may name the epoch of its last record. If the log differs there, the response says where
//!   the two diverge and has no records (KIP-595).
//! - Followers, and readers that ask with a tagged field, also get the times at which the records arrived.
//! - Followers must use version 13 or later, as every KRaft broker does.

mod follower;
mod session;
mod source;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use coordinator::TopicLookup;
use model::{Arrivals, BrokerId, ErrorCode, LeaderEpoch, Offset};
use network::{Answer, RequestContext};
use protocol::messages::fetch_request::{FetchRequest, FetchTopic};
use protocol::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, FetchResponse, FetchableTopicResponse, PartitionData,
};
use replication::FollowerIdentity;
use security::{CallContext, Operation, Resource};
use storage::Wait;
use tokio::time::Instant;

use crate::components::Components;
use crate::errors::Refusal;
use crate::handlers::keep_last_entries;
use crate::leader_hints;
use crate::node::Broker;
use crate::partitions::{FetchWait, Isolation, Partition, Slice, TopicKey};
use crate::peers::DEBUGGING_REPLICA_ID;
use crate::response_memory::{ResponseMemory, await_disk_turn};
use source::Reader;

pub(crate) const VERSIONS: RangeInclusive<i16> = 4..=18;
const FIRST_WITH_TOPIC_IDS: i16 = 13;
const CONSUMER_REPLICA_ID: i32 = -1;

/// One requested partition with its fetch offset and size limit.
struct Wanted {
    index: i32,
    offset: i64,
    leader_epoch: Option<LeaderEpoch>,
    last_epoch: Option<LeaderEpoch>,
    bytes_max: usize,
    partition: Result<Arc<Partition>, Refusal>,
    /// The records that the latest read has found.
    record_count: AtomicU64,
}

/// A fetch in progress, with the state needed to read the partitions again.
struct Fetch {
    reader: Reader,
    topics: Vec<(FetchTopic, Vec<Wanted>)>,
    bytes_min: usize,
    bytes_max: usize,
    wants_arrivals: bool,
    is_remote: bool,
}

/// The result of one read of all partitions.
struct Found {
    response: FetchResponse,
    memory: ResponseMemory,
    bytes: usize,
    /// A known partition has an error, a preferred replica or a diverging epoch, which is reported at once.
    refused: bool,
    /// A partition has committed records beyond those in the response, so waiting would only slow the consumer down.
    has_more: bool,
    /// Some data is not in memory, and the read was not allowed to block on the disk.
    on_disk: bool,
}

pub(crate) async fn handle(components: &Arc<Components>, context: &RequestContext, request: FetchRequest) -> Answer {
    answer(components, context, request).await.unwrap_or_else(|code| {
        Answer::now(FetchResponse {
            error_code: code.code(),
            ..FetchResponse::default()
        })
    })
}

async fn answer(
    components: &Arc<Components>,
    context: &RequestContext,
    mut request: FetchRequest,
) -> Result<Answer, ErrorCode> {
    let broker = &components.broker;
    let replica_id = if context.api_version >= 15 {
        request.replica_state.replica_id
    } else {
        request.replica_id
    };
    if replica_id >= 0 || replica_id == DEBUGGING_REPLICA_ID {
        let follower = FollowerIdentity::of(&request, &broker.view().image);
        if let Some(follower) = follower.filter(|_| context.api_version >= FIRST_WITH_TOPIC_IDS) {
            return follower::handle(components, follower, &request).await.map(Answer::now);
        }
    }
    let sessions_max = if replica_id == CONSUMER_REPLICA_ID {
        broker.settings().fetch.sessions_max
    } else {
        0
    };
    let uses_topic_ids = context.api_version >= FIRST_WITH_TOPIC_IDS;
    if let Some(session) =
        components
            .consumer_sessions
            .take(context.connection, &mut request, uses_topic_ids, sessions_max)?
    {
        return Box::pin(session::handle(components, context, session, request)).await;
    }
    let (deadline, mut has_waited) = (deadline_of(&request), false);
    let fetch = Arc::new(Fetch::new(broker, context, replica_id, request));
    loop {
        // Created before the read, so that records appended between the read and the wait are not missed.
        let wait = FetchWait::new(fetch.partitions(), fetch.reader.isolation);
        let mut found = look(&fetch).await;
        if fetch.is_enough(&found) || fetch.partitions().next().is_none() || Instant::now() >= deadline {
            if found.refused {
                leader_hints::add_to_fetch(broker, context, &mut found.response);
            }
            // The client's next request then gets the denial.
            if has_waited && found.bytes > 0 && !fetch.is_still_allowed(broker, &context.caller) {
                let partitions = found.response.responses.iter_mut().flat_map(|it| &mut it.partitions);
                partitions.for_each(|it| it.records = Some(bytes::Bytes::new()));
            }
            fetch.count(&found.response);
            return Ok(found.memory.answer(found.response));
        }
        // At the deadline, the next read returns whatever is available.
        wait.until_grown(fetch.lacking_bytes(found), deadline).await;
        has_waited = true;
    }
}

fn deadline_of(request: &FetchRequest) -> Instant {
    Instant::now() + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0))
}

/// Reads from memory, and falls back to the blocking pool if the data is on disk.
async fn look(fetch: &Arc<Fetch>) -> Found {
    let found = fetch.look(Wait::Refused);
    if !found.on_disk {
        return found;
    }
    // Many fetches can wait for the pool, and must hold no records meanwhile.
    drop(found);
    let _turn = Box::pin(await_disk_turn()).await;

    let again = fetch.clone();
    match tokio::task::spawn_blocking(move || again.look(Wait::Allowed)).await {
        Ok(found) => found,
        // The node is shutting down.
        Err(_) => fetch.look(Wait::Refused),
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
            let key = if by_id {
                TopicKey::Id(topic.topic_id)
            } else {
                TopicKey::Name(&topic.topic)
            };
            let wanted = std::mem::take(&mut topic.partitions)
                .into_iter()
                .map(|asked| Wanted {
                    index: asked.partition,
                    offset: asked.fetch_offset,
                    bytes_max: usize::try_from(asked.partition_max_bytes).unwrap_or(0),
                    leader_epoch: LeaderEpoch::from_wire(asked.current_leader_epoch),
                    last_epoch: LeaderEpoch::from_wire(asked.last_fetched_epoch),
                    partition: broker.replica(key, asked.partition),
                    record_count: AtomicU64::new(0),
                })
                .collect();
            topics.push((topic, wanted));
        }
        let asked = usize::try_from(request.max_bytes).unwrap_or(0);
        let bytes_max = asked.min(broker.settings().fetch.response_bytes_max as usize);
        Fetch {
            reader: Reader::new(broker, replica_id, request.rack_id, request.isolation_level),
            topics,
            bytes_min: usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
            bytes_max,
            wants_arrivals: request.unknown_tagged_fields.get(Arrivals::TAG).is_some(),
            is_remote: context.is_remote(),
        }
    }

    fn is_enough(&self, found: &Found) -> bool {
        found.bytes >= self.bytes_min || found.refused || (found.has_more && found.bytes > 0)
    }

    /// Frees the records of a read that was not enough. They are read again after the wait.
    fn lacking_bytes(&self, found: Found) -> usize {
        self.bytes_min - found.bytes
    }

    fn partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.topics
            .iter()
            .flat_map(|(_, wanted)| wanted)
            .filter_map(|wanted| wanted.partition.as_ref().ok())
    }

    /// The client chooses how long a fetch waits, and its right can end meanwhile.
    fn is_still_allowed(&self, broker: &Broker, caller: &CallContext) -> bool {
        let authorizer = broker.authorizer();
        let allows = |name: &str| authorizer.allows(caller, Operation::Read, Resource::Topic(name));
        let may_read = |(topic, wanted): &(FetchTopic, Vec<Wanted>)| {
            match wanted.iter().find_map(|it| it.partition.as_ref().ok()) {
                Some(partition) => allows(partition.topic().as_str()),
                // The response would tell whether the topic exists, and who leads it.
                None if topic.topic.is_empty() => broker.view().name(topic.topic_id).is_none_or(|it| allows(&it)),
                None => allows(&topic.topic),
            }
        };
        authorizer.allows_all(caller)
            || (authorizer.check_lease(caller, network::lease::monotonic).is_ok() && self.topics.iter().all(may_read))
            || (self.reader.is_repairing() && authorizer.allows(caller, Operation::ClusterAction, Resource::Cluster))
    }

    /// Adds the response of the latest read to the metrics of its topics.
    fn count(&self, response: &FetchResponse) {
        for ((_, wanted), topic) in self.topics.iter().zip(&response.responses) {
            for (wanted, data) in wanted.iter().zip(&topic.partitions) {
                if let (Ok(partition), Some(records)) = (&wanted.partition, &data.records)
                    && !records.is_empty()
                    && !self.reader.is_repairing()
                {
                    let count = wanted.record_count.load(Ordering::Relaxed);
                    partition.traffic.count_read(count, records.len() as u64);
                }
            }
        }
    }

    fn look(&self, wait: Wait) -> Found {
        let mut found = Found {
            response: FetchResponse::default(),
            memory: ResponseMemory::new(self.is_remote),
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
                let source = wanted.partition.as_ref().ok().filter(|_| self.reader.is_repairing());
                let cleaned_to = || source?.cleaning_state().cleaned_to.flatten();
                let cleaned_before = cleaned_to();
                let mut data = self.read(wanted, wait, &mut found);
                if let Some(partition) = source {
                    // The cleaner raises this offset during the read, and a repair lowers it.
                    let compacted = partition.reader().compacted(cleaned_before.min(cleaned_to()));
                    replication::add_compacted(&mut data, compacted);
                }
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
        let (mut preferred, mut diverging) = (None, None);
        let slice = wanted.partition.as_ref().map_err(Clone::clone).and_then(|partition| {
            let source = self.reader.source(partition, wanted.leader_epoch, wanted.offset)?;
            preferred = source.preferred;
            if let (None, Some(offset), Some(epoch)) = (preferred, Offset::from_wire(wanted.offset), wanted.last_epoch)
            {
                diverging = partition.divergence(offset, epoch)?;
            }
            if diverging.is_some() {
                return Ok(Slice::empty(Some(partition.ends())));
            }

            // Most partitions of a waiting fetch have nothing, and need not ask the budget.
            let room = if source.range.is_empty() {
                0
            } else {
                found.memory.begin_read(room)
            };
            let slice = partition.read_range(source.range, self.reader.isolation, room, first, wait);
            found.memory.end_read(slice.as_ref().ok());
            slice
        });
        found.refused |= preferred.is_some() || diverging.is_some();
        let (slice, code) = match slice {
            Ok(slice) => (slice, ErrorCode::None),
            Err(refusal) => {
                found.refused |= !matches!(
                    refusal.code,
                    ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId
                );
                let ends = wanted
                    .partition
                    .as_ref()
                    .ok()
                    .filter(|it| it.is_leader())
                    .map(|it| it.ends());
                (Slice::empty(ends), refusal.code)
            }
        };
        wanted.record_count.store(slice.record_count, Ordering::Relaxed);
        found.bytes += slice.records.len();
        found.on_disk |= slice.on_disk;
        found.has_more |= slice.has_more;
        let aborted = slice.aborted.iter().map(|aborted| AbortedTransaction {
            producer_id: aborted.producer_id.get(),
            first_offset: aborted.first_offset.get(),
            ..AbortedTransaction::default()
        });
        let mut data = PartitionData {
            partition_index: wanted.index,
            error_code: code.code(),
            high_watermark: slice.ends.map_or(-1, |ends| ends.high_watermark.get()),
            last_stable_offset: slice.ends.map_or(-1, |ends| ends.last_stable_offset.get()),
            log_start_offset: slice.ends.map_or(-1, |ends| ends.log_start_offset.get()),
            aborted_transactions: (self.reader.isolation == Isolation::ReadCommitted).then(|| aborted.collect()),
            preferred_read_replica: preferred.map_or(-1, BrokerId::get),
            diverging_epoch: diverging.map_or_else(EpochEndOffset::default, |end| EpochEndOffset {
                epoch: end.epoch.get(),
                end_offset: end.end_offset.get(),
                ..EpochEndOffset::default()
            }),
            records: Some(slice.records),
            ..PartitionData::default()
        };
        if let (true, Ok(partition)) = (self.wants_arrivals, &wanted.partition) {
            let arrivals = partition.reader().arrivals(slice.offsets, wait);
            found.on_disk |= arrivals.is_none();
            if let Some(field) = arrivals.and_then(|it| it.to_wire()) {
                data.unknown_tagged_fields.push(Arrivals::TAG, field);
            }
        }
        data
    }
}
