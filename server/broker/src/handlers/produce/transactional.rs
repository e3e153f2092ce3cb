//! Lets a transactional batch into a log only if its coordinator knows that the transaction includes the partition.

use coordinator::Producer;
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

/// Asks the coordinator about those of a request's batches that would open a transaction, and returns the batches that may
/// be appended.
pub(super) async fn verify(
    components: &Components,
    id: &Text,
    started: &mut Started,
    mut batches: Vec<Accepted>,
) -> Vec<Accepted> {
    let version = started.context.api_version;
    let mut retain = |batches: &mut Vec<Accepted>, check: &mut dyn FnMut(&mut Accepted) -> Result<(), Refusal>| {
        batches.retain_mut(|accepted| {
            let checked = check(accepted).inspect_err(|refusal| {
                note_outcome(components, accepted.sequence, Some(refusal));
                started.refuse(accepted.position, refusal);
            });
            checked.is_ok()
        });
    };
    let mut joining = None::<Joining<'_>>;
    retain(&mut batches, &mut |accepted| {
        let header = BatchHeader::parse(&accepted.batch).ok();
        let Some(header) = header.filter(|_| accepted.is_transactional) else {
            return Ok(());
        };
        let producer = Producer::from_wire(header.producer_id, header.producer_epoch);
        let producer = producer.ok_or(ErrorCode::InvalidProducerIdMapping)?;
        accepted.guard = accepted.partition.begin_verification(&header)?;
        if accepted.guard.is_some() {
            let joining = joining.get_or_insert_with(|| Joining {
                transactional_id: id,
                producer,
                partitions: Default::default(),
                adds: version >= FIRST_THAT_ADDS,
            });
            if joining.producer != producer {
                let message = "the request has transactional batches of several producers";
                return Err(Refusal::new(ErrorCode::InvalidProducerIdMapping, message));
            }
            let (topic, index) = (accepted.partition.topic(), accepted.partition.index());
            joining.partitions.insert((topic.to_string().into(), index.get()));
        }
        Ok(())
    });
    if let Some(joining) = joining {
        let verdicts = components.coordinators.verify(&joining).await;
        retain(&mut batches, &mut |accepted| judge(&verdicts, accepted, version));
    }
    batches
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
