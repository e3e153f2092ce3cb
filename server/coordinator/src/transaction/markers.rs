//! Sends the markers of a prepared transaction until all its partitions have them, and then completes it.

use model::{ErrorCode, LeaderEpoch, Offset};
use protocol::Text;

use super::config::{COMPLETION_STORE_DELAY, RETRY_PAUSE_MAX, RETRY_PAUSE_MIN};
use super::shard::{TimerKey, TransactionShard};
use super::state::{Partitions, Status};
use crate::shard::{Effect, Now, Producer};

/// One attempt to write a transaction's markers. Its result must be reported to [`TransactionShard::markers_sent`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    pub transactional_id: Text,
    pub producer: Producer,
    pub commits: bool,
    /// Whether the epoch is above that of the transaction's records.
    pub raises_epoch: bool,
    pub coordinator_epoch: LeaderEpoch,
    /// An offset of the coordinator's log. It is higher for each later transaction of the producer, so a leader can tell a
    /// delayed marker from a new one.
    pub decision: Offset,
    pub partitions: Partitions,
}

/// Whether a leader's answer ends the attempts for its partition. A leader that knows a later epoch of the producer has
/// ended the transaction before.
#[must_use]
pub fn is_marker_settled(answer: ErrorCode) -> bool {
    matches!(answer, ErrorCode::None | ErrorCode::InvalidProducerEpoch)
}

impl TransactionShard {
    /// Reports the end of an attempt. `settled` has the partitions that need no further one, including deleted ones.
    pub fn markers_sent(&mut self, sent: &Markers, settled: &Partitions, now: Now, effects: &mut Vec<Effect>) {
        let id = &sent.transactional_id;
        let is_current = sent.coordinator_epoch == self.coordinator_epoch;
        let transaction = self.transactions.get_mut(id);
        let Some(transaction) = transaction.filter(|it| is_current && it.local.decision == Some(sent.decision)) else {
            return;
        };
        transaction.partitions.retain(|it| !settled.contains(it));
        if transaction.partitions.is_empty() {
            self.complete(id, now);
        } else {
            let pause =
                RETRY_PAUSE_MIN.saturating_mul(2u32.saturating_pow(transaction.local.attempts.saturating_sub(1)));
            let at = now.monotonic.plus(pause.min(RETRY_PAUSE_MAX));
            self.timers.set(TimerKey::Transaction(id.clone()), at);
        }
        self.finish_input(effects);
    }

    /// Does nothing until the transaction's decision is committed.
    pub(super) fn send_markers(&mut self, id: &Text, now: Now, effects: &mut Vec<Effect>) {
        let Some(transaction) = self.transactions.get_mut(id) else {
            return;
        };
        let (Status::Prepared { commits }, Some(decision)) = (transaction.status, transaction.local.decision) else {
            return;
        };
        if transaction.partitions.is_empty() {
            return self.complete(id, now);
        }
        transaction.local.attempts = transaction.local.attempts.saturating_add(1);
        effects.push(Effect::SendMarkers(Markers {
            transactional_id: id.clone(),
            producer: transaction.producer,
            commits,
            raises_epoch: transaction.raises_epoch,
            coordinator_epoch: self.coordinator_epoch,
            decision,
            partitions: transaction.partitions.clone(),
        }));
    }

    /// The completion is stored late, because its sync would be one of five for each transaction. If the producer begins
    /// the next one in time, one record stores both changes. A coordinator that loads the log before then sends the
    /// markers again, which does no harm.
    fn complete(&mut self, id: &Text, now: Now) {
        let Some(transaction) = self.transactions.get_mut(id) else {
            return;
        };
        let Status::Prepared { commits } = transaction.status else {
            return;
        };
        (transaction.status, transaction.local.decision) = (Status::Complete { commits }, None);
        if let Some(next_id) = transaction.next_id.take() {
            transaction.previous_id = Some(transaction.producer.id);
            transaction.producer = Producer::first_epoch(next_id);
        }
        (transaction.updated_at, transaction.local.is_unstored) = (now.wall, true);
        let due = now.monotonic.plus(COMPLETION_STORE_DELAY);
        self.timers.set(TimerKey::Transaction(id.clone()), due);
        self.resume(id, now);
    }
}
