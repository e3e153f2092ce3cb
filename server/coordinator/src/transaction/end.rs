//! EndTxn, versions 0–5: decides whether a transaction commits or aborts. The response follows the commit of that
//! decision, and precedes the markers.
//!
//! Version 5 raises the producer's epoch (KIP-890), so a retry is known by its old epoch. It may also abort when there is no
//! transaction, because the producer cannot know whether a failed write has begun one.

use model::ErrorCode;
use protocol::Text;
use protocol::messages::end_txn_request::EndTxnRequest;
use protocol::messages::end_txn_response::EndTxnResponse;

use super::init_producer::NEEDS_PRODUCER_ID;
use super::shard::{Caller, Decision, TransactionShard};
use super::state::{LAST_EPOCH, Local, Status, Transaction};
use crate::shard::{Now, Producer};

const FIRST_THAT_RAISES_EPOCH: i16 = 5;

/// Not for clients: the broker closes the connection instead.
///
/// Before version 5, all transactions of a producer have the same epoch. A request that it has given up and sent again on
/// a new connection could therefore arrive late, and end its next transaction halfway. Such a request comes on an older
/// connection than the last one on which partitions were added. A producer that does use both connects again and retries.
pub const STALE_CONNECTION: ErrorCode = ErrorCode::NetworkException;

impl TransactionShard {
    pub(super) fn end(&mut self, id: &Text, request: &EndTxnRequest, caller: &Caller, now: Now) -> Decision {
        let known = self.transactions.get(id).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        let (commits, raises_epoch) = (request.committed, caller.version >= FIRST_THAT_RAISES_EPOCH);
        let decided = match known.status {
            Status::Prepared { commits } | Status::Complete { commits } => Some(commits),
            Status::Empty | Status::Ongoing => None,
        };
        let stated = Producer::from_wire(request.producer_id, request.producer_epoch);
        let is_retry = match raises_epoch {
            true => stated.is_some() && stated == known.local.earlier,
            false => stated == Some(known.producer),
        };
        match decided {
            Some(decided) if is_retry && decided == commits => return ended(known, raises_epoch),
            Some(_) if is_retry => return Err(ErrorCode::InvalidTxnState),
            _ if known.status.is_prepared() && raises_epoch && stated == Some(known.next_producer()) => {
                return Ok(None);
            }
            _ => known.check_producer(request.producer_id, request.producer_epoch)?,
        }
        if known.status != Status::Ongoing && (commits || !raises_epoch) {
            return Err(self.refuse_without_transaction(id, raises_epoch));
        }
        if !raises_epoch && caller.connection != 0 && caller.connection < known.local.connection {
            return Err(STALE_CONNECTION);
        }
        let mut prepared = known.prepared(commits, raises_epoch, now);
        if prepared.producer.epoch > LAST_EPOCH {
            prepared.next_id = Some(caller.new_producer_id.ok_or(NEEDS_PRODUCER_ID)?);
        }
        let decision = ended(&prepared, raises_epoch);
        self.store(id, Some(prepared), now);
        decision
    }

    /// The Java producer's commit can overtake all batches of its transaction, if its sender thread is delayed at the wrong
    /// moment. INVALID_TXN_STATE would be fatal to it. After a retriable error, it sends the batches first.
    fn refuse_without_transaction(&mut self, id: &Text, raises_epoch: bool) -> ErrorCode {
        let transaction = self.transactions.get_mut(id).filter(|_| raises_epoch);
        match transaction.is_some_and(|it| !std::mem::replace(&mut it.local.has_early_commit, true)) {
            true => ErrorCode::ConcurrentTransactions,
            false => ErrorCode::InvalidTxnState,
        }
    }

    /// Aborts the ongoing transaction without its producer, which cannot continue in its epoch.
    pub(super) fn abort_and_fence(&mut self, id: &Text, now: Now) {
        let prepared = self.transactions.get(id).map(|it| it.prepared(false, true, now));
        self.store(id, prepared, now);
    }
}

impl Transaction {
    fn prepared(&self, commits: bool, raises_epoch: bool, now: Now) -> Transaction {
        let mut prepared = self.clone();
        if self.status != Status::Ongoing {
            prepared.partitions.clear();
            prepared.started_at = Some(now.wall);
        }
        (prepared.status, prepared.local) = (Status::Prepared { commits }, Local::default());
        let raised = self.producer.epoch.next().filter(|_| raises_epoch);
        prepared.raises_epoch = raised.is_some();
        if let Some(epoch) = raised {
            (prepared.producer.epoch, prepared.local.earlier) = (epoch, Some(self.producer));
        }
        prepared
    }
}

fn ended(transaction: &Transaction, raises_epoch: bool) -> Decision {
    let producer = transaction.next_producer();
    // The coordinator has aborted the transaction in the producer's last epoch.
    if raises_epoch && producer.epoch > LAST_EPOCH {
        return Err(ErrorCode::ProducerFenced);
    }
    let response = EndTxnResponse {
        producer_id: producer.id.get(),
        producer_epoch: producer.epoch.get(),
        ..EndTxnResponse::default()
    };
    Ok(Some(response.into()))
}
