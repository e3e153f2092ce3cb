//! InitProducerId with a transactional id: gives the id to a new producer, and fences the previous one.
//!
//! An ongoing transaction is aborted first. From version 3, a producer can state its id and epoch in order to continue in
//! the next epoch (KIP-360). A producer that has been replaced cannot.

use std::time::Duration;

use model::ErrorCode;
use protocol::Text;
use protocol::messages::init_producer_id_request::InitProducerIdRequest;
use protocol::messages::init_producer_id_response::InitProducerIdResponse;

use super::config::IDS_MAX;
use super::shard::{Caller, Decision, TransactionShard};
use super::state::{LAST_EPOCH, Local, Partitions, Status, Transaction};
use crate::shard::{Now, Producer};

/// Not for clients: the broker repeats the request with [`Call::new_producer_id`](crate::Call::new_producer_id).
pub const NEEDS_PRODUCER_ID: ErrorCode = ErrorCode::UnknownProducerId;

impl TransactionShard {
    pub(super) fn init_producer(
        &mut self,
        id: &Text,
        request: &InitProducerIdRequest,
        caller: &Caller,
        now: Now,
    ) -> Decision {
        if (request.producer_id < 0) != (request.producer_epoch < 0) {
            return Err(ErrorCode::InvalidRequest);
        }
        let timeout = Duration::from_millis(u64::try_from(request.transaction_timeout_ms).unwrap_or(0));
        if timeout.is_zero() || timeout > self.config.timeout_max {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        let stated = Producer::from_wire(request.producer_id, request.producer_epoch);
        let with_new_id = || {
            caller
                .new_producer_id
                .map(Producer::first_epoch)
                .ok_or(NEEDS_PRODUCER_ID)
        };
        let (producer, previous_id) = match self.transactions.get(id) {
            None if self.transactions.len() >= IDS_MAX => return Err(ErrorCode::CoordinatorNotAvailable),
            None => (with_new_id()?, None),
            Some(known) if known.status.is_prepared() => return Ok(None),
            Some(known) => {
                let is_retry = stated.is_some() && stated == known.local.earlier;
                if !is_retry && stated.is_some_and(|stated| stated != known.producer) {
                    return Err(ErrorCode::ProducerFenced);
                }
                if known.status == Status::Ongoing {
                    self.abort_and_fence(id, now);
                    return Ok(None);
                }
                let epoch = match is_retry {
                    true => Some(known.producer.epoch),
                    false => known.producer.epoch.next(),
                };
                match epoch.filter(|epoch| *epoch <= LAST_EPOCH) {
                    Some(epoch) => (
                        Producer {
                            epoch,
                            ..known.producer
                        },
                        known.previous_id,
                    ),
                    None => (with_new_id()?, Some(known.producer.id)),
                }
            }
        };
        let transaction = Transaction {
            producer,
            previous_id,
            next_id: None,
            timeout,
            status: Status::Empty,
            partitions: Partitions::new(),
            started_at: None,
            updated_at: now.wall,
            raises_epoch: false,
            local: Local {
                earlier: stated,
                ..Local::default()
            },
        };
        self.store(id, Some(transaction), now);
        let response = InitProducerIdResponse {
            producer_id: producer.id.get(),
            producer_epoch: producer.epoch.get(),
            ..InitProducerIdResponse::default()
        };
        Ok(Some(response.into()))
    }
}
