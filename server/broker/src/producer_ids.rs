//! Allocates producer ids from blocks that the controller assigns to this broker (KIP-730).
//!
//! If the metadata log is replaced by an older copy, the controller assigns blocks a second time. The first batches of
//! a reused id would be treated as duplicates and acknowledged without being written. Ids that appear in this broker's
//! logs are therefore skipped.

use std::sync::atomic::{AtomicI64, Ordering};

use model::{ErrorCode, ProducerId};
use protocol::messages::allocate_producer_ids_request::AllocateProducerIdsRequest;
use protocol::{Request, Response};
use tokio::sync::Mutex;
use tracing::warn;

use crate::controller_client::ControllerClient;

/// The maximum number of ids to skip. An id further ahead was invented by a client, not allocated.
const IDS_PASSED_MAX: i64 = 1_000_000;

/// The unused ids of the current block.
#[derive(Default)]
pub(crate) struct ProducerIds {
    block: Mutex<Block>,
    /// An id higher than all ids in the local logs.
    unused_from: AtomicI64,
}

#[derive(Default)]
struct Block {
    next: i64,
    left: i32,
}

impl ProducerIds {
    /// Records an id that appears in a log.
    pub(crate) fn note_used(&self, id: ProducerId) {
        self.unused_from
            .fetch_max(id.get().saturating_add(1), Ordering::Relaxed);
    }

    /// Returns the next id. If the block is exhausted, fetches a new one while other callers wait.
    pub(crate) async fn next(
        &self,
        controller: &ControllerClient,
        broker_id: i32,
        broker_epoch: i64,
    ) -> Result<ProducerId, ErrorCode> {
        let mut block = self.block.lock().await;
        loop {
            if block.left == 0 {
                *block = fetch(controller, broker_id, broker_epoch).await?;
                if self.is_used(block.next) {
                    let first = block.next;
                    warn!(
                        first,
                        "the controller allocated producer ids that already appear in the logs; skipping them"
                    );
                }
            }
            let id = block.next;
            block.next += 1;
            block.left -= 1;
            if !self.is_used(id) {
                return ProducerId::from_wire(id).ok_or(ErrorCode::UnknownServerError);
            }
        }
    }

    fn is_used(&self, id: i64) -> bool {
        let unused_from = self.unused_from.load(Ordering::Relaxed);
        id < unused_from && unused_from - id <= IDS_PASSED_MAX
    }
}

async fn fetch(controller: &ControllerClient, broker_id: i32, broker_epoch: i64) -> Result<Block, ErrorCode> {
    let request = AllocateProducerIdsRequest {
        broker_id,
        broker_epoch,
        ..Default::default()
    };
    let response = match controller.call(Request::from(request)).await {
        Ok(Response::AllocateProducerIds(response)) => response,
        Ok(_) => return Err(ErrorCode::UnknownServerError),
        Err(error) => {
            warn!(%error, "cannot request a producer id block from the controller");
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
    };
    match ErrorCode::from_code(response.error_code) {
        Some(ErrorCode::None) if response.producer_id_len > 0 => Ok(Block {
            next: response.producer_id_start,
            left: response.producer_id_len,
        }),
        code => {
            warn!(?code, "the controller did not allocate a producer id block");
            Err(ErrorCode::CoordinatorLoadInProgress)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::Offset;
    use protocol::messages::allocate_producer_ids_response::AllocateProducerIdsResponse;

    use super::*;
    use crate::controller_client::{ControllerChannel, ControllerError, ControllerFuture};

    const BLOCK: i32 = 10;

    /// Allocates ids starting at 0.
    #[derive(Default)]
    struct Controller(AtomicI64);

    impl ControllerChannel for Controller {
        fn call(&self, request: Request) -> ControllerFuture {
            let answer = match request {
                Request::AllocateProducerIds(_) => Ok(Response::AllocateProducerIds(AllocateProducerIdsResponse {
                    producer_id_start: self.0.fetch_add(BLOCK.into(), Ordering::Relaxed),
                    producer_id_len: BLOCK,
                    ..AllocateProducerIdsResponse::default()
                })),
                _ => Err(ControllerError::NotActive),
            };
            Box::pin(async { answer })
        }

        fn committed_end(&self) -> Option<Offset> {
            None
        }
    }

    #[tokio::test]
    async fn ids_that_the_logs_know_are_not_given_out_again() {
        let controller = ControllerClient::new(Arc::new(Controller::default()));
        let ids = ProducerIds::default();
        let next = || async { ids.next(&controller, 1, 1).await.unwrap().get() };
        assert_eq!((next().await, next().await), (0, 1));
        ids.note_used(ProducerId::from_wire(4).unwrap());
        assert_eq!(next().await, 5);
        ids.note_used(ProducerId::from_wire(34).unwrap());
        assert_eq!((next().await, next().await), (35, 36));
        // An id invented by a client.
        ids.note_used(ProducerId::from_wire(i64::MAX).unwrap());
        assert_eq!(next().await, 37);
    }
}
