//! Lets a transactional batch into a log only if its coordinator knows that the transaction includes the partition.

use std::collections::BTreeMap;

use coordinator::Producer;
use coordinator::transaction::Partitions;
use futures_util::future::join_all;
use model::ErrorCode;
use model::record_batch::BatchHeader;
use protocol::Text;
use replication::ProducerHistory;

use super::{Accepted, Started, note_outcome};
use crate::components::Components;
use crate::coordinators::{Joining, Verdicts};
use crate::errors::Refusal;

/// The first version in which an unverified batch fails with TRANSACTION_ABORTABLE (KIP-890).
const FIRST_WITH_ABORTABLE_ERROR: i16 = 11;
/// The first version in which the producer leaves it to the leader to add the partition.
const FIRST_THAT_ADDS: i16 = 12;

/// Asks the coordinators about the batches that would open a transaction, and keeps those that may be appended.
///
/// An answer can take a replicated write, and the connection reads no request meanwhile. So the requests that have arrived together are
/// verified at the same time, with one call for each producer.
pub(super) async fn verify(components: &Components, requests: &mut [Started], batches: &mut Vec<Accepted>) {
    let mut joinings = Joinings::default();
    retain(components, requests, batches, |batch, request| {
        joinings.add(batch, request)
    });

    let calls = joinings
        .all
        .iter()
        .map(|joining| components.coordinators.verify(joining));
    let verdicts = join_all(calls).await;

    retain(components, requests, batches, |batch, request| {
        match joinings.by_request.get(&batch.position.0) {
            Some(&index) => judge(&verdicts[index], batch, request.context.api_version),
            None => Ok(()),
        }
    });
}

/// Refuses the batches that fail `check`.
fn retain(
    components: &Components,
    requests: &mut [Started],
    batches: &mut Vec<Accepted>,
    mut check: impl FnMut(&mut Accepted, &Started) -> Result<(), Refusal>,
) {
    batches.retain_mut(|batch| {
        let request = &mut requests[batch.position.0];
        let checked = check(batch, request);
        if let Err(refusal) = &checked {
            note_outcome(components, batch.sequence, Some(refusal));
            request.refuse(batch.position, refusal);
        }
        checked.is_ok()
    });
}

/// The calls to coordinators for the requests that have arrived together.
#[derive(Default)]
struct Joinings {
    all: Vec<Joining>,
    /// For the index of each request that needs a call, the index of that call.
    by_request: BTreeMap<usize, usize>,
}

impl Joinings {
    /// Gives the batch a guard if it would open a transaction in its partition.
    fn add(&mut self, batch: &mut Accepted, request: &Started) -> Result<(), Refusal> {
        let header = BatchHeader::parse(&batch.batch).ok().filter(|_| batch.is_transactional);
        let (Some(header), Some(id)) = (header, &request.transactional_id) else {
            return Ok(());
        };
        let producer = Producer::from_wire(header.producer_id, header.producer_epoch);
        let producer = producer.ok_or(ErrorCode::InvalidProducerIdMapping)?;

        batch.guard = batch.partition.begin_verification(&header)?;
        if batch.guard.is_none() {
            return Ok(());
        }

        let adds = request.context.api_version >= FIRST_THAT_ADDS;
        let known = self.by_request.get(&batch.position.0).copied();
        let index = known.unwrap_or_else(|| self.index_of(id, producer, adds));
        self.by_request.insert(batch.position.0, index);
        if self.all[index].producer != producer {
            let message = "the request has transactional batches of several producers";
            return Err(Refusal::new(ErrorCode::InvalidProducerIdMapping, message));
        }

        let partition = (
            batch.partition.topic().to_string().into(),
            batch.partition.index().get(),
        );
        self.all[index].partitions.insert(partition);
        Ok(())
    }

    fn index_of(&mut self, id: &Text, producer: Producer, adds: bool) -> usize {
        let is_same =
            |known: &Joining| known.producer == producer && known.adds == adds && known.transactional_id == *id;
        self.all.iter().position(is_same).unwrap_or_else(|| {
            self.all.push(Joining {
                transactional_id: id.clone(),
                producer,
                partitions: Partitions::new(),
                adds,
            });
            self.all.len() - 1
        })
    }
}

/// With transactions V2, each transaction has its own epoch. Its first batch is missing unless the sequence begins at 0.
pub(super) fn check_first_sequence(
    accepted: &Accepted,
    history: ProducerHistory,
    started: &Started,
) -> Result<(), Refusal> {
    let is_first = accepted.guard.is_some() && history != ProducerHistory::Known;
    let has_gap = || BatchHeader::parse(&accepted.batch).is_ok_and(|it| it.base_sequence != 0);
    match is_first && started.context.api_version >= FIRST_THAT_ADDS && has_gap() {
        true => Err(ErrorCode::OutOfOrderSequenceNumber.into()),
        false => Ok(()),
    }
}

fn judge(verdicts: &Verdicts, accepted: &Accepted, version: i16) -> Result<(), Refusal> {
    let (topic, index) = (accepted.partition.topic(), accepted.partition.index());
    match verdicts.of(topic.as_str(), index.get()) {
        _ if accepted.guard.is_none() => Ok(()),
        Ok(()) => Ok(()),
        Err(code) if code.is_retriable() => Err(unverified(code, version)),
        Err(ErrorCode::TransactionAbortable) if version < FIRST_WITH_ABORTABLE_ERROR => Err(Refusal::new(
            ErrorCode::InvalidTxnState,
            "the partition was not added to the transaction",
        )),
        Err(code) => Err(code.into()),
    }
}

/// All producers retry after NOT_ENOUGH_REPLICAS, whereas some fail after a coordinator's code.
pub(super) fn unverified(cause: ErrorCode, version: i16) -> Refusal {
    if cause == ErrorCode::ConcurrentTransactions && version >= FIRST_THAT_ADDS {
        return cause.into();
    }
    let message = format!("cannot verify that the transaction includes this partition: {cause}");
    Refusal::new(ErrorCode::NotEnoughReplicas, message)
}
