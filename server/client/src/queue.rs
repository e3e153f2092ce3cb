//! Uses a share group (KIP-932) as a work queue, without a session or a membership.
//!
//! Each receive locks records under a new random member id. A record's [`Receipt`] has that id, so any client can acknowledge it.
//!
//! A fetch that locks records is never cancelled or repeated, because each lost response costs its records a delivery. All waiting is
//! done by fetches of 0 records. Locked records that reach no worker are given back, and that delivery does not count.

mod acknowledge;
mod receipt;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use model::record_batch::{Batches, Record};
use model::{BrokerId, ErrorCode, GroupId, Offset, PartitionIndex, TopicName, Uuid};
use network::quotas::part_of_request;
use protocol::messages::share_fetch_request::{FetchPartition, FetchTopic, ShareFetchRequest};
use protocol::messages::share_fetch_response::{PartitionData, ShareFetchResponse};
use protocol::messages::share_group_heartbeat_request::ShareGroupHeartbeatRequest;
use protocol::share::{CLOSING_EPOCH, RECORD_LIMIT_MODE, SESSIONLESS_TAG};
use protocol::{ApiKey, Text};
use security::Operation;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::admin::answer_of;
use crate::clock::wire_millis;
use crate::fetcher::decode::{Decoding, record_bytes};
use crate::{Boxed, CallContext, Client, Error, Target, Topic};

pub use protocol::share::AcknowledgeType;
pub use receipt::Receipt;

/// Measured in stored batch bytes. The first batch is returned even if it is larger.
const RECEIVE_BYTES_MAX: i32 = 4 * 1024 * 1024;
/// How long a silent leader delays the partitions of the others.
const PROBE_WAIT_MAX: Duration = Duration::from_secs(1);
const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
const KAFKA_LEADER: &str = "the leader runs Apache Kafka, which serves queues only to Kafka's share consumers";

/// A share group, as one caller uses it.
#[derive(Clone)]
pub struct Queue {
    pub client: Client,
    pub context: CallContext,
    pub group: GroupId,
}

/// The result of asking the leaders once. Dropping it gives back the records that were not taken out of it.
#[derive(Default)]
pub struct Received {
    pub records: Vec<LockedRecord>,
    queue: Option<Queue>,
    /// Present if there are records.
    pub lock_duration: Option<Duration>,
    pub failures: BTreeMap<PartitionIndex, Error>,
    /// Offsets without a record were passed, so records may follow.
    pub has_gaps: bool,
    /// The requests that wait for the partitions which had nothing.
    idle: Vec<(BrokerId, ShareFetchRequest)>,
}

pub struct LockedRecord {
    pub record: Record,
    pub receipt: Receipt,
    /// From 1.
    pub delivery_count: i16,
}

impl Queue {
    /// Locks available records at the first leader that has any. The first use of a topic creates the group. The records
    /// end with the batch that exceeds `bytes_max` after decompression.
    ///
    /// # Errors
    /// If the topic cannot be read at all, or GROUP_ID_NOT_FOUND if the name belongs to another kind of group.
    pub fn receive(
        &self,
        topic: &TopicName,
        records_max: usize,
        bytes_max: usize,
    ) -> Boxed<'static, Result<Received, Error>> {
        let (queue, name) = (self.clone(), topic.clone());
        let task = tokio::spawn(part_of_request(async move {
            queue.client.authorize(&queue.context, Operation::Read, &name)?;
            let topic = queue.client.describe_topic(&queue.context, &name).await?;
            let mut received = queue.ask_leaders(&topic, records_max, bytes_max).await;
            if received.failures.values().any(lacks_state) {
                if received.records.is_empty() {
                    queue.initialize(&topic).await?;
                    received = queue.ask_leaders(&topic, records_max, bytes_max).await;
                } else {
                    // The locks are running out. If this fails, the next receive tries again.
                    tokio::spawn(async move { queue.initialize(&topic).await });
                }
            }
            for error in received.failures.values_mut().filter(|it| lacks_state(it)) {
                let message = Some("the group has no state for this partition yet");
                *error = Error::refused(
                    ErrorCode::CoordinatorLoadInProgress.code(),
                    message,
                    format!("receiving from {name}"),
                );
            }
            Ok(received)
        }));
        Box::pin(async { task.await.unwrap_or(Err(Error::Closed(ApiKey::ShareFetch))) })
    }

    /// Waits until a partition that had nothing for `last` may have records. It is safe to cancel.
    pub fn await_records(&self, mut last: Received, wait: Duration) -> Boxed<'static, ()> {
        let mut waiting = JoinSet::new();
        for (leader, mut request) in std::mem::take(&mut last.idle) {
            request.max_wait_ms = wire_millis(wait);
            let queue = self.clone();
            waiting.spawn(part_of_request(async move { drop(queue.fetch(leader, request).await) }));
        }
        Box::pin(async move {
            if waiting.is_empty() {
                return sleep(wait).await;
            }
            let start = tokio::time::Instant::now();
            let _ = timeout(wait + PROBE_WAIT_MAX, waiting.join_next()).await;
            // The others are about to answer too, and cancelling them would close their connections.
            if start.elapsed() >= wait {
                waiting.detach_all();
            }
        })
    }

    async fn ask_leaders(&self, topic: &Topic, records_max: usize, bytes_max: usize) -> Received {
        let (mut received, member) = (Received::default(), new_member());
        received.queue = Some(self.clone());
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for partition in &topic.partitions {
            if let Some(leader) = partition.leader {
                by_leader.entry(leader).or_default().push(partition.index);
            } else {
                let error = Error::refused(
                    ErrorCode::LeaderNotAvailable.code(),
                    None,
                    receiving(topic, partition.index),
                );
                received.failures.insert(partition.index, error);
            }
        }
        let mut leaders = Vec::from_iter(by_leader);
        let (count, random) = (leaders.len(), usize::from(member.as_bytes()[0]));
        leaders.rotate_left(random % count.max(1));
        for (leader, mut partitions) in leaders {
            let mut request = self.request(topic, &partitions, member);
            let fetched = async {
                if count > 1 && self.client.local_id() != Some(leader) {
                    self.probe(leader, request.clone()).await?;
                }
                request.max_records = i32::try_from(records_max).unwrap_or(i32::MAX);
                request.max_bytes = i32::try_from(bytes_max).unwrap_or(i32::MAX).clamp(1, RECEIVE_BYTES_MAX);
                request.batch_size = request.max_records;
                self.fetch(leader, request).await
            };
            match fetched.await {
                Ok(response) => {
                    let undelivered = received.add(topic, member, &response, bytes_max.max(1));
                    // If this fails, these offsets come again when their locks expire.
                    let _ = self.acknowledge(&undelivered).await;
                }
                Err(error) => received
                    .failures
                    .extend(partitions.iter().map(|it| (*it, error.duplicate()))),
            }
            if !received.records.is_empty() {
                break;
            }
            partitions.retain(|it| !received.failures.contains_key(it));
            if !partitions.is_empty() {
                received.idle.push((leader, self.request(topic, &partitions, member)));
            }
        }
        received
    }

    /// A fetch of 0 records.
    fn request(&self, topic: &Topic, partitions: &[PartitionIndex], member: Uuid) -> ShareFetchRequest {
        let partitions = partitions.iter().map(|index| FetchPartition {
            partition_index: index.get(),
            ..Default::default()
        });
        let mut request = ShareFetchRequest {
            group_id: Some(Text::from(self.group.as_str())),
            member_id: Some(Text::from(member.to_string())),
            share_session_epoch: CLOSING_EPOCH,
            min_bytes: 1,
            max_bytes: RECEIVE_BYTES_MAX,
            share_acquire_mode: RECORD_LIMIT_MODE,
            topics: vec![FetchTopic {
                topic_id: topic.id,
                partitions: partitions.collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        request.unknown_tagged_fields.push(SESSIONLESS_TAG, Bytes::new());
        request
    }

    /// Finds a frozen leader with a request that may be abandoned.
    async fn probe(&self, leader: BrokerId, request: ShareFetchRequest) -> Result<(), Error> {
        let answer = timeout(PROBE_WAIT_MAX, self.fetch(leader, request)).await;
        let silent = |_| {
            Error::refused(
                ErrorCode::LeaderNotAvailable.code(),
                None,
                format!("broker {leader} does not answer"),
            )
        };
        answer.map_err(silent)?.map(drop)
    }

    async fn fetch(&self, leader: BrokerId, request: ShareFetchRequest) -> Result<ShareFetchResponse, Error> {
        let response = self
            .client
            .call(&self.context, Target::Broker(leader), request.into())
            .await?;
        let response = answer_of!(response, ShareFetch);
        self.check_response(leader, response.error_code, response.error_message.as_deref())?;
        Ok(response)
    }

    fn check_response(&self, leader: BrokerId, code: i16, message: Option<&str>) -> Result<(), Error> {
        let what = || format!("using queue {} at broker {leader}", self.group);
        if code == ErrorCode::ShareSessionNotFound.code() {
            return Err(Error::refused(
                ErrorCode::UnsupportedVersion.code(),
                Some(KAFKA_LEADER),
                what(),
            ));
        }
        Error::check(code, message, what)
    }

    /// The coordinator creates the state of a topic's partitions when a member subscribes to it.
    async fn initialize(&self, topic: &Topic) -> Result<(), Error> {
        let member = new_member();
        for member_epoch in [JOIN_EPOCH, LEAVE_EPOCH] {
            let request = ShareGroupHeartbeatRequest {
                group_id: Text::from(self.group.as_str()),
                member_id: Text::from(member.to_string()),
                member_epoch,
                subscribed_topic_names: (member_epoch == JOIN_EPOCH).then(|| vec![Text::from(topic.name.as_str())]),
                ..Default::default()
            };
            let target = Target::CoordinatorOf(self.group.clone());
            let sent = self.client.administer(&self.context, target, request, |response| {
                let response = answer_of!(response, ShareGroupHeartbeat);
                Error::check(response.error_code, response.error_message.as_deref(), || {
                    format!("opening queue {}", self.group)
                })
            });
            match sent.await {
                // Other receives are doing the same.
                Err(error) if error.code() == ErrorCode::GroupMaxSizeReached => return Ok(()),
                Err(error) if member_epoch == JOIN_EPOCH => return Err(error),
                _ => {}
            }
        }
        // This fixes the start offsets at all leaders, although the receive may end at the first.
        self.ask_leaders(topic, 0, 0).await;
        Ok(())
    }
}

impl Received {
    /// Takes a leader's response. Returns the acknowledgements for the locked offsets that the caller does not get.
    fn add(
        &mut self,
        topic: &Topic,
        member: Uuid,
        response: &ShareFetchResponse,
        mut room_bytes: usize,
    ) -> Vec<(Receipt, AcknowledgeType)> {
        let mut undelivered = Vec::new();
        for row in response.responses.iter().flat_map(|it| &it.partitions) {
            let Some(index) = PartitionIndex::from_wire(row.partition_index) else {
                continue;
            };
            let receipt = |offset| Receipt {
                member,
                topic_id: topic.id,
                partition: topic.name.partition(index),
                offset,
            };
            let (records, decoded_end) = match decode(topic, index, row, room_bytes) {
                Ok(decoded) => decoded,
                Err(error) => {
                    self.failures.insert(index, error);
                    let others = behind_first_batch(row).map(|offset| (receipt(offset), AcknowledgeType::Undelivered));
                    undelivered.extend(others);
                    continue;
                }
            };
            room_bytes = room_bytes.saturating_sub(records.iter().map(record_bytes).sum());
            let mut records = records.into_iter().peekable();
            for range in &row.acquired_records {
                for offset in (range.first_offset..=range.last_offset).filter_map(Offset::from_wire) {
                    let receipt = receipt(offset);
                    while records.next_if(|it| it.offset < offset).is_some() {}
                    match records.next_if(|it| it.offset == offset) {
                        Some(record) => self.records.push(LockedRecord {
                            record,
                            receipt,
                            delivery_count: range.delivery_count,
                        }),
                        None if offset < decoded_end => undelivered.push((receipt, AcknowledgeType::Gap)),
                        None => undelivered.push((receipt, AcknowledgeType::Undelivered)),
                    }
                }
            }
        }
        self.has_gaps |= undelivered.iter().any(|it| it.1 == AcknowledgeType::Gap);
        if !self.records.is_empty() {
            self.lock_duration = u64::try_from(response.acquisition_lock_timeout_ms)
                .ok()
                .map(Duration::from_millis);
        }
        undelivered
    }
}

impl Drop for Received {
    fn drop(&mut self) {
        if !self.records.is_empty()
            && let Some(queue) = self.queue.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let receipts = self.records.drain(..).map(|record| record.receipt);
            let undelivered = Vec::from_iter(receipts.map(|receipt| (receipt, AcknowledgeType::Undelivered)));
            // If this fails, the records come again when their locks expire.
            runtime.spawn(async move { drop(queue.acknowledge(&undelivered).await) });
        }
    }
}

/// The locked offsets after a first batch that cannot be decoded. That batch keeps its locks, so it uses up its deliveries and the
/// queue moves on.
fn behind_first_batch(row: &PartitionData) -> impl Iterator<Item = Offset> {
    let first = Batches::new(&row.records).next().and_then(Result::ok);
    let end = first.map_or(i64::MAX, |batch| batch.header.next_offset().get());

    let ranges = row.acquired_records.iter();
    let offsets = ranges.flat_map(move |range| range.first_offset.max(end)..=range.last_offset);
    offsets.filter_map(Offset::from_wire)
}

/// Returns the records from the first locked offset on, and the offset up to which they are complete.
fn decode(
    topic: &Topic,
    index: PartitionIndex,
    row: &PartitionData,
    bytes_max: usize,
) -> Result<(Vec<Record>, Offset), Error> {
    Error::check(row.error_code, row.error_message.as_deref(), || receiving(topic, index))?;
    let (Some(first), Some(last)) = (row.acquired_records.first(), row.acquired_records.last()) else {
        return Ok(Default::default());
    };
    let span = usize::try_from(last.last_offset - first.first_offset + 1).unwrap_or(0);
    let start = Offset::from_wire(first.first_offset).unwrap_or_default();
    let decoded = Decoding::new(&row.records, start, &[]).part::<Vec<Record>>(span, bytes_max);
    let decoded = decoded.map_err(|damage| damage.of(&topic.name.partition(index)))?;
    Ok((decoded.records, decoded.next))
}

fn receiving(topic: &Topic, index: PartitionIndex) -> String {
    format!("receiving from {}", topic.name.partition(index))
}

fn lacks_state(error: &Error) -> bool {
    error.code() == ErrorCode::InvalidRequest
}

fn new_member() -> Uuid {
    Uuid::from_bytes(*tls::random().first_chunk().expect("there are 32 random bytes"))
}
