//! FindCoordinator, versions 0–6: returns the leader of a group's partition of `__consumer_offsets`, or of a
//! transactional id's partition of `__transaction_state`. The first request creates that topic.
//!
//! From version 4, a request has several keys. From version 6, brokers can ask for a share coordinator. Requests for transactions fail
//! immediately while a broker is too old for them, so that clients do not retry forever.

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{BrokerId, ErrorCode};
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use protocol::messages::find_coordinator_response::{Coordinator, FindCoordinatorResponse};

use crate::errors::Refusal;
use crate::internal_topics::{OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC};
use crate::node::Broker;
use crate::topic_creation::create_coordinator_topic;
use crate::view::View;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=6;
const FIRST_WITH_SEVERAL_KEYS: i16 = 4;
const FIRST_WITH_SHARE_KEYS: i16 = 6;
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
    let topic = topic_of(&broker.view(), request.key_type, context.api_version);
    if let (Ok(topic), false) = (&topic, keys.is_empty()) {
        create_coordinator_topic(broker, topic).await;
    }
    let view = broker.view();
    let mut coordinators = keys
        .into_iter()
        .map(|key| render(topic.clone().and_then(|topic| find(context, &view, topic, &key)), key));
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

fn render(found: Result<(BrokerId, Text, u16), Refusal>, key: Text) -> Coordinator {
    match found {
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

fn topic_of(view: &View, key_type: i8, version: i16) -> Result<&'static str, Refusal> {
    let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    match key_type {
        KEY_TYPE_GROUP => Ok(OFFSETS_TOPIC),
        KEY_TYPE_TRANSACTION => match view.image.check_transactions() {
            Ok(()) => Ok(TRANSACTIONS_TOPIC),
            Err(reason) => Err(Refusal::new(ErrorCode::UnsupportedVersion, reason.to_string())),
        },
        KEY_TYPE_SHARE if version >= FIRST_WITH_SHARE_KEYS => Ok(SHARE_TOPIC),
        _ => invalid(&format!("unknown coordinator type {key_type}")),
    }
}

fn find(context: &RequestContext, view: &View, topic: &str, key: &str) -> Result<(BrokerId, Text, u16), Refusal> {
    if topic == SHARE_TOPIC && key.matches(':').count() < 2 {
        return Err(Refusal::new(
            ErrorCode::InvalidRequest,
            "the key of a share coordinator is GROUP:TOPIC_ID:PARTITION",
        ));
    }
    let leader = view.coordinator_of(topic, key);
    let registration = leader.and_then(|leader| view.live_broker(leader));
    let endpoint = registration.and_then(|it| it.endpoint(&context.listener).map(|endpoint| (it.id, endpoint)));
    let (broker, endpoint) = endpoint.ok_or(ErrorCode::CoordinatorNotAvailable)?;
    Ok((broker, endpoint.host.clone(), endpoint.port))
}
