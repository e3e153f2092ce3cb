//! ShareFetch and ShareAcknowledge, versions 1–2: a member of a share group reports on the records that it has locked, and gets more.
//!
//! - A request acknowledges first. The response confirms that only when the outcome is stored.
//! - A fetch returns as soon as it has a record, whatever `min_bytes` is.
//! - Version 2 adds the renewal of locks (KIP-1222), and a mode that never exceeds `max_records` (KIP-1206).
//! - The HTTP API sends requests without a session. See [`protocol::share`].

mod acknowledging;
mod acquiring;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use config::{GroupOptions, OffsetReset};
use coordinator::share::is_member_id;
use coordinator::{PartitionId, TopicLookup};
use metadata::image::FeaturesImage;
use model::{ErrorCode, Monotonic};
use network::{Answer, RequestContext};
use protocol::messages::share_fetch_request::{FetchPartition, ShareFetchRequest};
use protocol::messages::share_fetch_response::{
    LeaderIdAndEpoch, PartitionData, ShareFetchResponse, ShareFetchableTopicResponse,
};
use protocol::share::{CLOSING_EPOCH, OPENING_EPOCH, is_sessionless};
use protocol::{Request, Text};
use security::{Operation, Resource};

use crate::components::Components;
use crate::errors::Refusal;
use crate::leader_hints;
use crate::partitions::{Partition, TopicKey};
use crate::queues::{Queue, QueueParts, ShareQueues};
use crate::response_memory::ResponseMemory;

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=2;
/// A fetch without a session can get records from offsets that an operator has replaced this long ago.
const STATE_AGE_MAX: Duration = Duration::from_secs(1);
/// A client that gets no session asks again at once.
const REFUSAL_DELAY: Duration = Duration::from_millis(500);

/// A request in progress.
struct Exchange<'a> {
    components: &'a Arc<Components>,
    context: &'a RequestContext,
    request: &'a ShareFetchRequest,
    group_id: &'a Text,
    member_id: &'a Text,
    has_session: bool,
    options: GroupOptions,
    rows: BTreeMap<PartitionId, PartitionData>,
}

pub(crate) async fn handle(components: &Arc<Components>, context: &RequestContext, request: Request) -> Answer {
    let (request, is_fetch) = match request {
        Request::ShareFetch(it) => (it, true),
        Request::ShareAcknowledge(it) => (acknowledging::as_fetch(it), false),
        _ => return Answer::Close,
    };
    let mut memory = ResponseMemory::new(context.is_remote());
    let mut response = answer(components, context, &request, is_fetch, &mut memory)
        .await
        .unwrap_or_else(|it| ShareFetchResponse {
            error_code: it.code.code(),
            error_message: it.message.map(Into::into),
            ..Default::default()
        });
    if response.error_code == ErrorCode::ShareSessionLimitReached.code() {
        tokio::time::sleep(REFUSAL_DELAY).await;
    }
    for row in response
        .responses
        .iter_mut()
        .flat_map(|it| &mut it.partitions)
        .filter(|_| !is_fetch)
    {
        row.error_code = row.acknowledge_error_code;
    }
    leader_hints::add_to_share_fetch(&components.broker, context, &mut response);
    if is_fetch {
        memory.answer(response)
    } else {
        Answer::now(acknowledging::as_acknowledged(response))
    }
}

async fn answer(
    components: &Arc<Components>,
    context: &RequestContext,
    request: &ShareFetchRequest,
    is_fetch: bool,
    memory: &mut ResponseMemory,
) -> Result<ShareFetchResponse, Refusal> {
    let broker = &components.broker;
    broker
        .view()
        .image
        .check_enabled(FeaturesImage::SHARE)
        .map_err(|reason| Refusal::new(ErrorCode::UnsupportedVersion, reason))?;
    let ids = check(request, is_fetch).map_err(|reason| Refusal::new(ErrorCode::InvalidRequest, reason))?;
    let key = (ids.0, ids.1, context.caller.principal.clone());
    let (group_id, member_id, has_session) = (&key.0, &key.1, !is_sessionless(&request.unknown_tagged_fields));
    let lately = Monotonic::from_start(broker.clock().monotonic().since_start().saturating_sub(STATE_AGE_MAX));
    let partitions = if has_session {
        components
            .queues
            .continue_session(broker, context, &key, request, is_fetch)?
    } else {
        named(request).map(|(partition, _)| (partition, lately)).collect()
    };
    let options = broker.group_options(group_id);
    let mut exchange = Exchange {
        components,
        context,
        request,
        group_id,
        member_id,
        has_session,
        options,
        rows: BTreeMap::new(),
    };
    if !has_session && !is_fetch {
        exchange.resume_dead_letters().await;
    }
    let unsaved = exchange.acknowledge(is_fetch);
    if has_session && request.share_session_epoch == CLOSING_EPOCH {
        components.queues.close_session(broker, &key, &context.caller);
    }
    exchange.await_saves(unsaved).await;
    if is_fetch && !partitions.is_empty() && (request.max_records > 0 || !has_session) {
        exchange.acquire(&partitions, memory).await;
    }
    Ok(exchange.response())
}

/// Returns the group and the member.
fn check(it: &ShareFetchRequest, is_fetch: bool) -> Result<(Text, Text), &'static str> {
    let group_id = it
        .group_id
        .clone()
        .filter(|it| (1..=i16::MAX as usize).contains(&it.len()))
        .ok_or("the group id is empty or too long")?;
    let member_id = it
        .member_id
        .clone()
        .filter(|it| is_member_id(it))
        .ok_or("a member id has 1 to 36 characters")?;
    if it.is_renew_ack && [it.max_bytes, it.min_bytes, it.max_records, it.max_wait_ms] != [0; 4] {
        return Err("a request that renews locks cannot ask for records");
    }
    if is_fetch
        && it.share_session_epoch == OPENING_EPOCH
        && named(it).any(|it| !it.1.acknowledgement_batches.is_empty())
    {
        return Err("the first request of a session cannot acknowledge records");
    }
    Ok((group_id, member_id))
}

fn named(request: &ShareFetchRequest) -> impl Iterator<Item = (PartitionId, &FetchPartition)> {
    request.topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|it| ((topic.topic_id, it.partition_index), it))
    })
}

impl Exchange<'_> {
    /// Checks the caller's right each time, because a session outlives its request, and a fetch can wait for long.
    fn partition(&self, (topic_id, index): PartitionId) -> Result<Arc<Partition>, ErrorCode> {
        let broker = &self.components.broker;
        let caller = &self.context.caller;
        let authorizer = broker.authorizer();
        if !authorizer.allows_all(caller) {
            let name = broker.view().name(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
            authorizer
                .check_lease(caller, network::lease::monotonic)
                .or(Err(ErrorCode::NotLeaderOrFollower))?;
            authorizer
                .check(caller, Operation::Read, Resource::Topic(&name))
                .map_err(|it| it.code)?;
        }
        broker.leader(TopicKey::Id(topic_id), index, None).map_err(|it| it.code)
    }

    fn may_read_group(&self) -> bool {
        let authorizer = self.components.broker.authorizer();
        authorizer.allows(&self.context.caller, Operation::Read, Resource::Group(self.group_id))
    }

    fn open(&self, partition: &Arc<Partition>) -> Result<Arc<Queue>, ErrorCode> {
        let usual = if self.has_session {
            OffsetReset::Latest
        } else {
            OffsetReset::Earliest
        };
        let parts = QueueParts {
            broker: self.components.broker.clone(),
            coordinators: self.components.coordinators.clone(),
            queues: self.components.queues.clone(),
            brokers: self.components.clone(),
        };
        ShareQueues::open(
            parts,
            self.group_id,
            partition,
            self.options.offset_reset.unwrap_or(usual),
        )
    }

    fn row(&mut self, id: PartitionId) -> &mut PartitionData {
        self.rows.entry(id).or_insert_with(|| PartitionData {
            partition_index: id.1,
            current_leader: LeaderIdAndEpoch {
                leader_id: -1,
                leader_epoch: -1,
                ..Default::default()
            },
            ..Default::default()
        })
    }

    fn response(self) -> ShareFetchResponse {
        let mut responses = Vec::<ShareFetchableTopicResponse>::new();
        for ((topic_id, _), row) in self.rows {
            match responses.last_mut().filter(|it| it.topic_id == topic_id) {
                Some(topic) => topic.partitions.push(row),
                None => responses.push(ShareFetchableTopicResponse {
                    topic_id,
                    partitions: vec![row],
                    ..Default::default()
                }),
            }
        }
        let acquisition_lock_timeout_ms = self.options.lock_duration.as_millis().try_into().unwrap_or(i32::MAX);
        ShareFetchResponse {
            acquisition_lock_timeout_ms,
            responses,
            ..Default::default()
        }
    }
}
