//! FindCoordinator, versions 0–6: returns the leader of a group's `__consumer_offsets` partition. The first request
//! creates that topic.
//!
//! From version 4, a request has several keys. Transaction and share coordinators (key types 1 and 2) are not
//! supported. Requests for them fail immediately, so that clients do not retry forever.

use std::ops::RangeInclusive;
use std::sync::Arc;

use coordinator::routing::partition_for;
use model::{BrokerId, ErrorCode};
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use protocol::messages::find_coordinator_response::{Coordinator, FindCoordinatorResponse};

use crate::errors::Refusal;
use crate::internal_topics::OFFSETS_TOPIC;
use crate::node::Broker;
use crate::topic_creation::create_offsets_topic;
use crate::view::View;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=6;
const FIRST_WITH_SEVERAL_KEYS: i16 = 4;
const KEY_TYPE_GROUP: i8 = 0;
const KEY_TYPE_TRANSACTION: i8 = 1;
const KEY_TYPE_SHARE: i8 = 2;

pub(crate) async fn handle(broker: &Arc<Broker>, context: &RequestContext, request: FindCoordinatorRequest) -> Answer {
    let several = context.api_version >= FIRST_WITH_SEVERAL_KEYS;
    let keys = if several {
        request.coordinator_keys
    } else {
        vec![request.key]
    };
    let topic_missing = broker.view().image.topics.by_name(OFFSETS_TOPIC).is_none();
    if request.key_type == KEY_TYPE_GROUP && topic_missing && !keys.is_empty() {
        create_offsets_topic(broker).await;
    }
    let view = broker.view();
    let mut coordinators = keys
        .into_iter()
        .map(|key| render(context, &view, request.key_type, key));
    if several {
        return Answer::now(FindCoordinatorResponse {
            coordinators: coordinators.collect(),
            ..Default::default()
        });
    }
    let one = coordinators.next().unwrap_or_default();
    Answer::now(FindCoordinatorResponse {
        error_code: one.error_code,
        error_message: one.error_message,
        node_id: one.node_id,
        host: one.host,
        port: one.port,
        ..Default::default()
    })
}

fn render(context: &RequestContext, view: &View, key_type: i8, key: Text) -> Coordinator {
    match find(context, view, key_type, &key) {
        Ok((broker, host, port)) => Coordinator {
            key,
            node_id: broker.get(),
            host,
            port: i32::from(port),
            ..Default::default()
        },
        Err(refusal) => Coordinator {
            key,
            node_id: -1,
            port: -1,
            error_code: refusal.code.code(),
            error_message: Some(refusal.message.unwrap_or_else(|| refusal.code.name().to_owned()).into()),
            ..Default::default()
        },
    }
}

fn find(context: &RequestContext, view: &View, key_type: i8, key: &Text) -> Result<(BrokerId, Text, u16), Refusal> {
    let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    match key_type {
        KEY_TYPE_GROUP => {}
        KEY_TYPE_TRANSACTION => return invalid("transactions are not supported by this broker"),
        KEY_TYPE_SHARE => return invalid("share groups are not supported by this broker"),
        _ => return invalid(&format!("unknown coordinator type {key_type}")),
    }
    let topic = view
        .image
        .topics
        .by_name(OFFSETS_TOPIC)
        .ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let count = i32::try_from(topic.partitions.len()).ok().filter(|count| *count > 0);
    let index = partition_for(key, count.ok_or(ErrorCode::CoordinatorNotAvailable)?);
    let leader = topic.partitions.get(&index).and_then(|partition| partition.leader);
    let registration = leader.and_then(|leader| view.live_broker(leader));
    let endpoint = registration.and_then(|it| it.endpoint(&context.listener).map(|endpoint| (it.id, endpoint)));
    let (broker, endpoint) = endpoint.ok_or(ErrorCode::CoordinatorNotAvailable)?;
    Ok((broker, endpoint.host.clone(), endpoint.port))
}
