//! A transactional producer (KIP-98, KIP-447, KIP-890). Its records and offsets take effect together or not at all.
//!
//! ```text
//!    ┌──────────────────────── next transaction ◄────────────────────────┐
//!    ▼                                                                   │
//!  open ── commit ──► waits for the writes ──► committing ──► committed ─┤
//!    │                   │ one has failed        │ ▲ outcome unknown     │
//!    │                   ▼               refused │ └─┘                   │
//!    └──── abort ────► aborting ◄────────────────┘──────────► aborted ───┘
//! ```
//! Invariants:
//! - The commit is requested only after every write of the transaction has been acknowledged and reported to its caller.
//! - Once it may have been requested, the transaction is never aborted unless the coordinator has refused the commit.
//! - The next transaction begins only when `commit` or `abort` returns a certain outcome. After a cancelled call, writes
//!   are refused, and the next call of either method goes on with the same transaction.

#[cfg(test)]
mod tests;

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use model::{ErrorCode, GroupId, Offset, TopicId, TopicPartition};
use security::{Operation, Resource};

use super::delivery::deliver_encoded;
use super::session::Session;
use super::transaction::{CurrentTransaction, Transaction};
use super::{LANES_IDLE_MAX, Producer, ProducerOptions};
use crate::conditional::CONFLICT;
use crate::group_member::{Commit, MemberGeneration};
use crate::{Boxed, CallContext, Client, Error};

/// The longest string of the protocol.
const ID_BYTES_MAX: usize = i16::MAX as usize;
/// How long an abort waits for requests in flight. The open transaction holds readers back meanwhile.
const ANSWERS_WAIT_MAX: Duration = Duration::from_secs(2);

/// The owner of a transactional id. A transaction begins with its first write.
///
/// Dropping the producer sends nothing. An open transaction then ends at its timeout, or when the id gets a new owner.
pub struct TransactionalProducer {
    producer: Producer,
    current: Arc<CurrentTransaction>,
    stage: Stage,
}

enum Stage {
    Writing,
    /// The coordinator may have the request to commit.
    Committing,
    Fenced(Error),
}

/// Why a transaction did not end as asked.
#[derive(Debug, thiserror::Error)]
pub enum TransactionError {
    /// Nothing of it is committed, now or later. The producer can go on with the next transaction.
    #[error("the transaction is aborted")]
    Aborted(#[source] Error),
    /// Nothing of it is committed, now or later, and this producer is of no further use. Another one has taken the
    /// transactional id, the transaction has timed out, or the id has expired.
    #[error("the producer is fenced, and its transaction is aborted")]
    Fenced(#[source] Error),
    /// All of it is committed or nothing. Call `commit` again to find out, or start a new producer, which ends it.
    #[error("the outcome of the commit is unknown")]
    OutcomeUnknown(#[source] Error),
    /// Only from `abort`: an earlier `commit`, which was cancelled or had an unknown outcome, has succeeded.
    #[error("the transaction is already committed")]
    AlreadyCommitted,
}

/// One record batch for one partition. It is never split or merged.
#[derive(Clone, Debug)]
pub struct EncodedBatch {
    pub partition: TopicPartition,
    /// Keeps the batch out of a recreated topic.
    pub topic_id: TopicId,
    /// The offset that the first record must get, as in [`crate::conditional`]. Each transaction marker takes an offset too.
    pub expected_offset: Option<Offset>,
    /// The producer fills in its own fields of the header.
    pub batch: Bytes,
}

/// The outcome of [`TransactionalProducer::send_batch`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub enum BatchOutcome {
    /// All in-sync replicas have the batch, from this offset on.
    Written(Offset),
    /// The partition did not end at the expected offset. The transaction has failed.
    Conflict,
}

impl TransactionalProducer {
    /// Takes over a transactional id. Fences its earlier producers, and returns when their last transaction has ended. The
    /// coordinator aborts a transaction that stays open for longer than `timeout`.
    ///
    /// # Errors
    /// UNSUPPORTED_VERSION if the cluster has no transactions, INVALID_TRANSACTION_TIMEOUT, or an error from
    /// [`Client::call`].
    pub fn init(
        client: Client,
        context: CallContext,
        options: ProducerOptions,
        transactional_id: &str,
        timeout: Duration,
    ) -> Boxed<'static, Result<Self, Error>> {
        let id = Arc::<str>::from(transactional_id);
        Box::pin(async move {
            if !(1..=ID_BYTES_MAX).contains(&id.len()) {
                return Err(Error::Invalid(format!(
                    "a transactional id must have 1 to {ID_BYTES_MAX} bytes"
                )));
            }
            let session =
                Session::start(client.clone(), context.clone(), id, timeout, &options.inherited_topics).await?;
            let current = Arc::new(CurrentTransaction::new(Arc::new(session)));
            Ok(TransactionalProducer {
                producer: Producer::build(client, context, options, Some(current.clone())),
                current,
                stage: Stage::Writing,
            })
        })
    }

    /// Each send of this producer and its clones joins the transaction that is open when the send is first polled. An error
    /// or a record that is not acknowledged fails that transaction, and so does cancelling the send.
    #[must_use]
    pub fn producer(&self) -> &Producer {
        &self.producer
    }

    /// Writes a batch in the transaction.
    ///
    /// # Errors
    /// If the leader rejects the batch or cannot be reached. The transaction has then failed.
    pub fn send_batch<'a>(&'a self, batch: &'a EncodedBatch) -> Boxed<'a, Result<BatchOutcome, Error>> {
        Box::pin(async move {
            let participation = self.current.get().join()?;
            let written = deliver_encoded(&self.producer.inner, &participation.transaction, batch).await;
            let written = written.and_then(|offset| match batch.expected_offset {
                // Apache Kafka ignores the condition. The abort takes the batch back.
                Some(expected) if expected != offset => {
                    let reason = format!("the partition does not end at offset {expected}");
                    let what = format!("writing to {}", batch.partition);
                    Err(Error::refused(CONFLICT.code(), Some(&reason), what))
                }
                _ => Ok(offset),
            });
            participation.finish(written.as_ref().err());
            match written {
                Ok(offset) => Ok(BatchOutcome::Written(offset)),
                Err(error) if error.code() == CONFLICT => Ok(BatchOutcome::Conflict),
                Err(error) => Err(error),
            }
        })
    }

    /// Commits a group's offsets with the transaction. `caller` needs the right to read the group and the topics. Without a
    /// `member`, the coordinator does not check who owns the partitions.
    ///
    /// # Errors
    /// ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID if the member's generation has ended, or an error from
    /// [`Client::call`]. The transaction has then failed.
    pub fn send_offsets<'a>(
        &'a self,
        caller: &'a CallContext,
        group: &'a GroupId,
        member: Option<&'a MemberGeneration>,
        offsets: &'a Commit,
    ) -> Boxed<'a, Result<(), Error>> {
        Box::pin(async move {
            let participation = self.current.get().join()?;
            let mut sent = self.authorize_offsets(caller, group, offsets);
            if sent.is_ok() && !offsets.offsets.is_empty() {
                sent = participation.transaction.add_offsets(group, member, offsets).await;
            }
            participation.finish(sent.as_ref().err());
            sent
        })
    }

    /// Waits for all writes and commits them. If one has failed, aborts instead. Readers see the records a little later, when
    /// the coordinator has written the markers. A transaction without writes takes no request.
    ///
    /// # Errors
    /// [`TransactionError::Aborted`], [`TransactionError::Fenced`] or [`TransactionError::OutcomeUnknown`].
    pub fn commit(&mut self) -> Boxed<'_, Result<(), TransactionError>> {
        Box::pin(async move {
            let transaction = self.current.get();
            match &self.stage {
                Stage::Writing => {}
                Stage::Committing => return self.request_commit(&transaction, true).await,
                Stage::Fenced(cause) => return Err(TransactionError::Fenced(cause.duplicate())),
            }
            let inner = &self.producer.inner;
            let wait = inner.options.delivery_wait_max + inner.client.options().call_wait_max;
            transaction.close(wait).await;
            if let Some(cause) = transaction.failure() {
                return Err(self.give_up(&transaction, cause).await);
            }
            let traces = transaction.traces();
            if traces.has_written {
                return self.request_commit(&transaction, false).await;
            }
            if !traces.has_sent {
                self.begin_next(false);
                return Ok(());
            }
            // All records were rejected. The coordinator may not know the transaction, and would then refuse a commit.
            match self.abort().await {
                Err(TransactionError::Aborted(_)) => Ok(()),
                ended => ended,
            }
        })
    }

    /// Returns when readers can see how the last transaction has ended, in all its partitions.
    ///
    /// # Errors
    /// If one of them accepts no writes, or the coordinator does not answer.
    pub fn await_markers(&self) -> Boxed<'_, Result<(), Error>> {
        Box::pin(async move { self.current.get().session.await_markers().await })
    }

    /// Whether [`Client::describe_transaction`] works for its id. Otherwise only [`Self::await_markers`] tells when a transaction is complete.
    #[must_use]
    pub fn is_describable(&self) -> bool {
        self.current.get().session.is_describable
    }

    /// Aborts the transaction. Writes that are still under way fail, or are aborted with it.
    ///
    /// # Errors
    /// [`TransactionError::Aborted`] if the coordinator could not be told: the next transaction tells it first.
    /// [`TransactionError::Fenced`]. If a commit is under way, it is completed, with the errors
    /// [`TransactionError::AlreadyCommitted`] and [`TransactionError::OutcomeUnknown`].
    pub fn abort(&mut self) -> Boxed<'_, Result<(), TransactionError>> {
        Box::pin(async move {
            let transaction = self.current.get();
            match &self.stage {
                Stage::Writing => self.roll_back(&transaction, &abandoned("it is being aborted")).await,
                Stage::Committing => match self.request_commit(&transaction, true).await {
                    Ok(()) => Err(TransactionError::AlreadyCommitted),
                    Err(TransactionError::Aborted(_)) => Ok(()),
                    Err(error) => Err(error),
                },
                Stage::Fenced(cause) => Err(TransactionError::Fenced(cause.duplicate())),
            }
        })
    }

    fn authorize_offsets(&self, caller: &CallContext, group: &GroupId, offsets: &Commit) -> Result<(), Error> {
        let client = &self.producer.inner.client;
        client
            .authorizer()
            .check(caller, Operation::Read, Resource::Group(group.as_str()))?;
        let mut partitions = offsets.offsets.keys();
        partitions.try_for_each(|it| client.authorize(caller, Operation::Read, &it.topic))
    }

    async fn request_commit(
        &mut self,
        transaction: &Transaction,
        mut may_have_arrived: bool,
    ) -> Result<(), TransactionError> {
        self.stage = Stage::Committing;
        let evicts = self.has_too_many_lanes();
        let raises = evicts || transaction.traces().has_unanswered_requests;
        let Err(error) = transaction.session.commit(raises, &mut may_have_arrived).await else {
            transaction.session.confirm_in_background();
            self.begin_next(evicts);
            return Ok(());
        };
        // These say that the coordinator has decided otherwise. A producer may also be fenced after its commit.
        let is_aborted = matches!(
            error.code(),
            ErrorCode::InvalidTxnState | ErrorCode::TransactionAbortable
        );
        if may_have_arrived && !is_aborted {
            return Err(TransactionError::OutcomeUnknown(error));
        }
        Err(self.give_up(transaction, error).await)
    }

    /// Aborts a transaction that cannot commit, and returns the error for the caller.
    async fn give_up(&mut self, transaction: &Transaction, cause: Error) -> TransactionError {
        match self.roll_back(transaction, &cause).await {
            Err(fenced @ TransactionError::Fenced(_)) => fenced,
            _ => TransactionError::Aborted(cause),
        }
    }

    async fn roll_back(&mut self, transaction: &Transaction, cause: &Error) -> Result<(), TransactionError> {
        transaction.fail(cause);
        self.stage = Stage::Writing;
        transaction.await_answers(ANSWERS_WAIT_MAX).await;
        let traces = transaction.traces();
        let aborted = if traces.has_sent {
            transaction.session.abort(traces.has_unanswered_requests).await
        } else {
            // The abort of an earlier transaction may be incomplete.
            transaction.session.identity().await.map(drop)
        };
        match aborted {
            Err(error) if is_fencing(error.code()) => {
                self.stage = Stage::Fenced(error.duplicate());
                Err(TransactionError::Fenced(error))
            }
            aborted => {
                let evicts = traces.has_sent && self.has_too_many_lanes();
                self.begin_next(evicts);
                aborted.map_err(TransactionError::Aborted)
            }
        }
    }

    fn has_too_many_lanes(&self) -> bool {
        let lanes = self.producer.inner.lanes.lock().unwrap_or_else(PoisonError::into_inner);
        lanes.len() >= LANES_IDLE_MAX
    }

    /// Evicting the lanes loses their sequences, so the next transaction must then have a higher epoch.
    fn begin_next(&mut self, evicts_lanes: bool) {
        if evicts_lanes {
            self.producer
                .inner
                .lanes
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .clear();
        }
        self.current.begin_next();
        self.stage = Stage::Writing;
    }
}

impl Drop for TransactionalProducer {
    fn drop(&mut self) {
        let transaction = self.current.get();
        // Clones of the producer must not write records that nobody can commit.
        transaction.fail(&abandoned("its producer is closed"));
        // An abort may have been cancelled or have failed before it found its markers.
        transaction.session.confirm_in_background();
    }
}

fn abandoned(reason: &str) -> Error {
    Error::refused(
        ErrorCode::TransactionAbortable.code(),
        Some(reason),
        "continuing the transaction",
    )
}

/// Whether a coordinator's error says that the producer no longer owns its transactional id.
pub(super) fn is_fencing(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch | ErrorCode::InvalidProducerIdMapping
    )
}
