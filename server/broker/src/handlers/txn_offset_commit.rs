//! TxnOffsetCommit, versions 0–6: checks with the producer's coordinator that its transaction includes the group's
//! partition, and passes the request to the group coordinator.
//!
//! From version 5, the producer sends no AddOffsetsToTxn first, and the partition is added here (KIP-890).

use std::ops::RangeInclusive;
use std::sync::Arc;

use coordinator::transaction::STALE_CONNECTION;
use coordinator::{Producer, TopicLookup, refusal};
use model::record_batch::BatchHeader;
use model::{ErrorCode, coordinator_partition};
use network::{Answer, RequestContext};
use protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequest;
use protocol::{Request, Response};
use replication::VerificationGuard;

use crate::components::Components;
use crate::coordinators::{Extras, Joining};
use crate::internal_topics::OFFSETS_TOPIC;
use crate::partitions::TopicKey;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=6;
const FIRST_WITH_ABORTABLE_ERROR: i16 = 4;
const FIRST_THAT_ADDS: i16 = 5;

pub(crate) async fn handle(
    components: &Arc<Components>,
    context: &RequestContext,
    request: TxnOffsetCommitRequest,
) -> Answer {
    let version = context.api_version;
    let verified = verify(components, &request, version).await;
    let request = Request::from(request);
    let response = match verified {
        Ok(guard) => {
            let extras = Extras {
                guard,
                ..Extras::default()
            };
            components.coordinators.groups.call(context, &request, extras).await
        }
        Err(code) => refusal(&request, version, code),
    };
    if let Response::TxnOffsetCommit(it) = &response {
        let mut partitions = it.topics.iter().flat_map(|topic| &topic.partitions);
        if partitions.any(|it| it.error_code == STALE_CONNECTION.code()) {
            return Answer::Close;
        }
    }
    Answer::now(response)
}

async fn verify(
    components: &Components,
    request: &TxnOffsetCommitRequest,
    version: i16,
) -> Result<Option<VerificationGuard>, ErrorCode> {
    let broker = &components.broker;
    let producer = Producer::from_wire(request.producer_id, request.producer_epoch);
    let producer = producer.ok_or(ErrorCode::InvalidProducerIdMapping)?;
    let view = broker.view();
    let has_known_partition = request.topics.iter().any(|topic| {
        let name = view.name(topic.topic_id).unwrap_or_else(|| topic.name.to_string());
        topic
            .partitions
            .iter()
            .any(|it| view.has_partition(&name, it.partition_index))
    });
    if !has_known_partition || request.group_id.is_empty() {
        // Nothing will be written, so no transaction begins.
        return Ok(None);
    }
    let partitions = view.partition_count(OFFSETS_TOPIC);
    let index = coordinator_partition(&request.group_id, partitions.ok_or(ErrorCode::NotCoordinator)?).get();
    let partition = broker.leader(TopicKey::Name(OFFSETS_TOPIC), index, None);
    let partition = partition.or(Err(ErrorCode::NotCoordinator))?;
    let guard = partition.begin_verification(&BatchHeader {
        producer_id: request.producer_id,
        producer_epoch: request.producer_epoch,
        base_sequence: -1,
        ..BatchHeader::default()
    });
    let Some(guard) = guard.map_err(|code| {
        if code.is_retriable() {
            ErrorCode::NotCoordinator
        } else {
            code
        }
    })?
    else {
        return Ok(None);
    };
    let joining = Joining {
        transactional_id: request.transactional_id.clone(),
        producer,
        partitions: [(OFFSETS_TOPIC.into(), index)].into(),
        adds: version >= FIRST_THAT_ADDS,
    };
    match components.coordinators.verify(&joining).await.of(OFFSETS_TOPIC, index) {
        Ok(()) => Ok(Some(guard)),
        // The group's coordinator is the right one, so the client need not look for another.
        Err(code) if code.is_retriable() => Err(ErrorCode::CoordinatorLoadInProgress),
        Err(ErrorCode::TransactionAbortable) if version < FIRST_WITH_ABORTABLE_ERROR => Err(ErrorCode::InvalidTxnState),
        Err(code) => Err(code),
    }
}
