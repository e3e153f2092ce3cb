//! Lets an atomic write commit the offsets of a consumer of the native API.
//!
//! Invariants, which together give each record one result:
//! - From the arrival of the write until its end, no poll returns records. They could overlap those that the write commits.
//! - The write commits only offsets that the consumer has sent and not committed. No other commit runs meanwhile.
//! - None of the records that its results come from is committed. A write can arrive after the next poll.
//! - After an unknown outcome, the consumer does nothing until it has read the group's stable offsets again.

use client::group_member::{Commit, MemberGeneration};
use model::{Offset, TopicPartition};
use tokio::sync::MutexGuard;
use tokio::time::{Instant, timeout_at};

use super::consumer::{Consumer, Lease, REBALANCE_WAIT_MAX, State};
use super::error::Error;
use super::progress::Offsets;

/// An atomic write that has arrived and not ended.
pub(crate) struct PendingWrite(Lease);

/// The exclusive right to commit some offsets. Dropping it means that they were not committed.
pub(crate) struct CommitTurn<'a> {
    consumer: &'a Consumer,
    /// The coordinator refuses the offsets once this generation has ended.
    pub(crate) member: MemberGeneration,
    pub(crate) commit: Commit,
    _turn: MutexGuard<'a, ()>,
}

impl PendingWrite {
    pub(crate) fn new(consumer: Lease) -> Self {
        consumer.update(|state| state.pending_writes += 1);
        PendingWrite(consumer)
    }

    /// Waits for a rebalance and for other commits, and checks the offsets.
    pub(crate) async fn take_turn(
        &self,
        starts: &[(TopicPartition, Offset)],
        offsets: &Offsets,
    ) -> Result<CommitTurn<'_>, Error> {
        let consumer: &Consumer = &self.0;
        let deadline = Instant::now() + REBALANCE_WAIT_MAX;
        while Instant::now() < deadline && consumer.reaches(deadline, State::can_commit).await? {
            // The positions of a deleted topic would skip records of its successor.
            consumer.existing_topics().await?;
            let Ok(turn) = timeout_at(deadline, consumer.offsets_turn.lock()).await else {
                break;
            };
            if let Some((member, commit)) = consumer.view(|state| prepare(consumer, state, starts, offsets))? {
                return Ok(CommitTurn {
                    consumer,
                    member,
                    commit,
                    _turn: turn,
                });
            }
        }
        Err(consumer.rebalancing())
    }
}

impl Drop for PendingWrite {
    fn drop(&mut self) {
        self.0.update(|state| {
            state.pending_writes -= 1;
            state.epoch += 1;
        });
    }
}

impl CommitTurn<'_> {
    pub(crate) fn note_committed(&self) {
        self.consumer
            .update(|state| state.progress.on_transaction(&self.commit.offsets));
    }

    pub(crate) fn note_unknown_outcome(&self) {
        self.consumer.update(|state| state.revision += 1);
    }

    /// Converts the error with which the group's coordinator has refused the offsets.
    pub(crate) fn refusal(&self, error: client::Error) -> Error {
        if error.ends_generation() {
            return self.consumer.rebalancing();
        }
        self.consumer.refusal(error)
    }
}

/// `None` if a rebalance has begun.
fn prepare(
    consumer: &Consumer,
    state: &State,
    starts: &[(TopicPartition, Offset)],
    offsets: &Offsets,
) -> Result<Option<(MemberGeneration, Commit)>, Error> {
    if !state.can_commit() {
        return Ok(None);
    }
    consumer.check_delivered(state, offsets)?;
    if let Some((partition, offset)) = offsets
        .iter()
        .find(|(it, offset)| !state.progress.advances(it, **offset))
    {
        return Err(Error::AlreadyCommitted(format!(
            "the records before offset {offset} of {partition} are already committed, so their results are not written again; \
             poll again"
        )));
    }
    if let Some((partition, start)) = starts.iter().find(|(it, start)| state.progress.has_passed(it, *start)) {
        return Err(Error::AlreadyCommitted(format!(
            "the record at offset {start} of {partition} is already committed, so these results would repeat others; poll again"
        )));
    }
    let membership = state.membership.as_ref().ok_or_else(|| consumer.rebalancing())?;
    let commit = Commit {
        offsets: offsets.clone(),
        epochs: state.progress.epochs(offsets),
        ..Commit::default()
    };
    Ok(Some((membership.member_generation(), commit)))
}
