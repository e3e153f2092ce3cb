//! The APIs of the transaction coordinators: AddPartitionsToTxn 0–5, AddOffsetsToTxn 0–4, EndTxn 0–5,
//! DescribeTransactions 0 and ListTransactions 0–2. See [`coordinator::transaction`].

use std::ops::RangeInclusive;
use std::sync::Arc;

use coordinator::transaction::{NEEDS_PRODUCER_ID, STALE_CONNECTION, with_partition_codes};
use coordinator::{TopicLookup, refusal};
use model::{ErrorCode, coordinator_partition};
use network::{Answer, RequestContext};
use protocol::messages::add_offsets_to_txn_request::AddOffsetsToTxnRequest;
use protocol::messages::add_offsets_to_txn_response::AddOffsetsToTxnResponse;
use protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::{ApiKey, Request, Response, Text};
use regex_lite::{Regex, RegexBuilder};

use crate::components::Components;
use crate::coordinators::Extras;
use crate::internal_topics::{OFFSETS_TOPIC, is_internal};
use crate::topic_creation::create_coordinator_topic;

pub(crate) const VERSIONS: [(ApiKey, RangeInclusive<i16>); 5] = [
    (ApiKey::AddPartitionsToTxn, 0..=5),
    (ApiKey::AddOffsetsToTxn, 0..=4),
    (ApiKey::EndTxn, 0..=5),
    (ApiKey::DescribeTransactions, 0..=0),
    (ApiKey::ListTransactions, 0..=2),
];
/// The last version of AddPartitionsToTxn for producers. The later ones are for brokers.
const LAST_FOR_PRODUCERS: i16 = 3;
/// Limits the time that matching one id takes.
const PATTERN_BYTES_MAX: usize = 64 * 1024;

/// Also handles InitProducerId with a transactional id.
pub(crate) async fn handle(components: &Arc<Components>, context: &RequestContext, request: Request) -> Answer {
    let broker = &components.broker;
    let version = context.api_version;
    let pattern = match &request {
        Request::AddOffsetsToTxn(request) => return add_offsets(components, context, request).await,
        Request::AddPartitionsToTxn(it) if it.v3_and_below_topics.iter().any(|it| is_internal(&it.name)) => {
            let code = |topic: &Text, _| match is_internal(topic) {
                true => ErrorCode::TopicAuthorizationFailed,
                false => ErrorCode::OperationNotAttempted,
            };
            return Answer::now(with_partition_codes(refusal(&request, version, ErrorCode::None), code));
        }
        Request::ListTransactions(it) => it.transactional_id_pattern.as_deref().filter(|it| !it.is_empty()),
        _ => None,
    };
    let Ok(pattern) = pattern.map(whole_match).transpose() else {
        return Answer::now(refusal(&request, version, ErrorCode::InvalidRegularExpression));
    };
    let shards = &components.coordinators.transactions;
    let mut response = shards.call(context, &request, Extras::default()).await;
    if has_code(&response, NEEDS_PRODUCER_ID) {
        response = match components.new_producer_id().await {
            Ok(id) => {
                let (new_producer_id, guard) = (Some(id), None);
                shards.call(context, &request, Extras { new_producer_id, guard }).await
            }
            Err(code) => refusal(&request, version, code),
        };
    }
    if has_code(&response, STALE_CONNECTION) {
        return Answer::Close;
    }
    if let (Response::ListTransactions(listed), Some(pattern)) = (&mut response, pattern) {
        listed
            .transaction_states
            .retain(|it| pattern.is_match(&it.transactional_id));
    }
    broker
        .authorizer()
        .filter(&context.caller, &mut response, &|id| broker.view().name(id));
    Answer::now(response)
}

/// Adds the group's partition of the offsets topic.
async fn add_offsets(components: &Components, context: &RequestContext, request: &AddOffsetsToTxnRequest) -> Answer {
    create_coordinator_topic(&components.broker, OFFSETS_TOPIC).await;
    let mut error_code = ErrorCode::CoordinatorLoadInProgress.code();
    if let Some(partitions) = components.broker.view().partition_count(OFFSETS_TOPIC) {
        let addition = Request::from(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: request.transactional_id.clone(),
            v3_and_below_producer_id: request.producer_id,
            v3_and_below_producer_epoch: request.producer_epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: OFFSETS_TOPIC.into(),
                partitions: vec![coordinator_partition(&request.group_id, partitions).get()],
                ..Default::default()
            }],
            ..Default::default()
        });
        let context = RequestContext {
            api_version: context.api_version.min(LAST_FOR_PRODUCERS),
            ..context.clone()
        };
        let shards = &components.coordinators.transactions;
        if let Response::AddPartitionsToTxn(added) = shards.call(&context, &addition, Extras::default()).await {
            let topics = added.results_by_topic_v3_and_below.iter();
            let result = topics.flat_map(|it| &it.results_by_partition).next();
            error_code = result.map_or(error_code, |it| it.partition_error_code);
        }
    }
    Answer::now(AddOffsetsToTxnResponse {
        error_code,
        ..Default::default()
    })
}

fn has_code(response: &Response, code: ErrorCode) -> bool {
    match response {
        Response::InitProducerId(it) => it.error_code == code.code(),
        Response::EndTxn(it) => it.error_code == code.code(),
        _ => false,
    }
}

fn whole_match(pattern: &str) -> Result<Regex, regex_lite::Error> {
    let build = |pattern: &str| RegexBuilder::new(pattern).size_limit(PATTERN_BYTES_MAX).build();
    // `a)(b` would be valid between the brackets.
    build(pattern)?;
    build(&format!("^(?:{pattern})$"))
}
