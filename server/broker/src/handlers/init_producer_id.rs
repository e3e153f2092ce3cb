//! InitProducerId, versions 0–5: returns a new producer id with epoch 0 for an idempotent producer (KIP-98).
//!
//! Ids come from blocks allocated by the controller, so they are unique across restarts. A request with a transactional
//! id goes to [`super::transactions`].

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{ErrorCode, ProducerId};
use network::Answer;
use protocol::messages::init_producer_id_request::InitProducerIdRequest;
use protocol::messages::init_producer_id_response::InitProducerIdResponse;

use crate::components::Components;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=5;

pub(crate) async fn handle(components: &Arc<Components>, request: &InitProducerIdRequest) -> Answer {
    let drawn = if (request.producer_id < 0) == (request.producer_epoch < 0) {
        components.new_producer_id().await
    } else {
        Err(ErrorCode::InvalidRequest)
    };
    let (code, producer_id, producer_epoch) = match drawn {
        Ok(id) => (ErrorCode::None, id.get(), 0),
        Err(code) => (code, -1, -1),
    };
    debug_assert!(code != ErrorCode::None || ProducerId::from_wire(producer_id).is_some());
    Answer::now(InitProducerIdResponse {
        error_code: code.code(),
        producer_id,
        producer_epoch,
        ..Default::default()
    })
}
