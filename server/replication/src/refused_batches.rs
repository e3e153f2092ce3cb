//! Keeps the batches of an idempotent producer in order while the log does not know that producer.
//!
//! A log checks sequences only from a producer's first stored batch on. That batch may have any sequence, because the
//! earlier ones may have expired or gone with a deleted topic (KIP-360). If it overtakes a batch that the producer is
//! about to retry, the retry is refused for good, and librdkafka even reports it as delivered (KAFKA-15591).
//!
//! - After a retriable refusal, the producer's later batches are refused until the refused one returns.
//! - Where this broker may have missed such a refusal, it refuses a first batch with a sequence above 0 once. Clients
//!   retry in order, so the lowest sequence that comes a second time has no predecessor left.
//! - The same rule applies once the refused batch has stayed away for [`RETRY_PAUSE_MAX`]. Its producer may have given it up, as
//!   librdkafka does when a topic is deleted.
//!
//! These refusals must be retriable. OUT_OF_ORDER_SEQUENCE_NUMBER is fatal to a librdkafka producer that only continues
//! its sequence in a recreated topic.

use std::collections::BTreeMap;
use std::time::Duration;

use model::record_batch::BatchHeader;
use model::{Monotonic, ProducerEpoch, ProducerId, Sequence};

/// The longest default request timeout of the clients. A batch that was sent before a refusal or an election arrives
/// within this time.
pub(crate) const IN_FLIGHT_MAX: Duration = Duration::from_mins(1);
/// Several times the longest default pause of the clients between two attempts.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// The most refusals that are kept, in about 15 MB.
const REFUSALS_MAX: usize = 100_000;

/// What a leader's log knows about the earlier batches of a producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProducerHistory {
    /// The log has one, and checks the sequence itself.
    Known,
    /// The log has none. Any that is still in flight was sent to this broker.
    Unknown,
    /// The log never had a record. A batch may be in flight to another broker.
    Doubtful,
    /// The same holds for a leader that took over at this time. Its predecessor may have stored what it had refused before.
    NewLeader(Monotonic),
}

/// The place of a batch among those that its producer sends to one partition.
#[derive(Clone, Copy, Debug)]
pub struct BatchSequence {
    sender: Sender,
    first: Sequence,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Sender {
    producer: ProducerId,
    epoch: ProducerEpoch,
    partition: u64,
}

/// The lowest refused sequence of each producer and partition on one broker.
#[derive(Debug, Default)]
pub struct RefusedBatches {
    lowest: BTreeMap<Sender, Awaited>,
    /// When refusals were last dropped for lack of room.
    overflowed_at: Option<Monotonic>,
}

/// A refused batch that its producer is expected to send again.
#[derive(Clone, Copy, Debug)]
struct Awaited {
    first: Sequence,
    refused_at: Monotonic,
    /// The lowest later batch that was refused since this one is overdue, and when.
    successor: Option<(Sequence, Monotonic)>,
}

impl BatchSequence {
    /// Returns `None` unless the producer is idempotent. `partition` is any number that tells its partitions apart. A
    /// refused request may name a partition that the broker does not know yet.
    #[must_use]
    pub fn of(header: &BatchHeader, partition: impl FnOnce() -> u64) -> Option<Self> {
        Some(BatchSequence {
            first: header.base_sequence()?,
            sender: Sender {
                producer: header.producer_id()?,
                epoch: header.producer_epoch()?,
                partition: partition(),
            },
        })
    }

    #[must_use]
    pub fn producer(&self) -> ProducerId {
        self.sender.producer
    }
}

impl RefusedBatches {
    /// Whether the batch may be passed to the log. If not, the caller refuses it with a retriable error and calls
    /// [`RefusedBatches::on_refused`].
    #[must_use]
    pub fn admits(&mut self, batch: BatchSequence, history: ProducerHistory, now: Monotonic) -> bool {
        if let ProducerHistory::NewLeader(elected_at) = history {
            self.forget_if(batch, |_, refused_at| refused_at < elected_at);
        }
        let has_forgotten = self.overflowed_at.is_some_and(|at| is_recent(at, now));
        match (history, self.awaited(batch, now)) {
            (ProducerHistory::Known, _) => true,
            (_, Some(awaited)) if awaited.first == batch.first => true,
            (_, Some(awaited)) if precedes(awaited.first, batch.first) => {
                awaited.successor.is_some_and(|(first, _)| first == batch.first)
            }
            _ => batch.first == Sequence::ZERO || (history == ProducerHistory::Unknown && !has_forgotten),
        }
    }

    /// The batch was refused with a retriable error.
    pub fn on_refused(&mut self, batch: BatchSequence, now: Monotonic) {
        if let Some(mut awaited) = self.awaited(batch, now)
            && precedes(awaited.first, batch.first)
        {
            awaited.note_later(batch.first, now);
            self.lowest.insert(batch.sender, awaited);
            return;
        }
        if self.lowest.len() >= REFUSALS_MAX {
            self.lowest.retain(|_, awaited| is_recent(awaited.refused_at, now));
            // Freeing only a few places would repeat this scan for every batch.
            if self.lowest.len() > REFUSALS_MAX / 2 {
                self.lowest.clear();
                self.overflowed_at = Some(now);
            }
        }
        let awaited = Awaited {
            first: batch.first,
            refused_at: now,
            successor: None,
        };
        self.lowest.insert(batch.sender, awaited);
    }

    /// The log has the batch, and so all earlier ones. Another leader may have appended the one that was refused here.
    pub fn on_appended(&mut self, batch: BatchSequence) {
        self.forget_if(batch, |awaited, _| !precedes(batch.first, awaited));
    }

    /// The batch was refused for good, so its producer will not send it again.
    pub fn on_rejected(&mut self, batch: BatchSequence) {
        self.forget_if(batch, |awaited, _| awaited == batch.first);
    }

    fn forget_if(&mut self, batch: BatchSequence, is_over: impl FnOnce(Sequence, Monotonic) -> bool) {
        if self
            .lowest
            .get(&batch.sender)
            .is_some_and(|awaited| is_over(awaited.first, awaited.refused_at))
        {
            self.lowest.remove(&batch.sender);
        }
    }

    fn awaited(&self, batch: BatchSequence, now: Monotonic) -> Option<Awaited> {
        let awaited = self.lowest.get(&batch.sender)?;
        is_recent(awaited.refused_at, now).then_some(*awaited)
    }
}

impl Awaited {
    fn note_later(&mut self, first: Sequence, now: Monotonic) {
        let is_overdue = |refused_at| now.since(refused_at) >= RETRY_PAUSE_MAX;
        let is_next = match self.successor {
            None => is_overdue(self.refused_at),
            Some((successor, refused_at)) => !precedes(successor, first) || is_overdue(refused_at),
        };
        if is_next {
            self.successor = Some((first, now));
        }
    }
}

fn is_recent(at: Monotonic, now: Monotonic) -> bool {
    now.since(at) < IN_FLIGHT_MAX
}

/// Sequences wrap around, so the shorter distance decides.
fn precedes(one: Sequence, other: Sequence) -> bool {
    (1..=i32::MAX / 2).contains(&other.plus(-one.get()).get())
}

#[cfg(test)]
mod tests {
    use super::ProducerHistory::{Doubtful, Known, NewLeader, Unknown};
    use super::*;

    const START: Monotonic = Monotonic::from_millis(0);

    fn batch(partition: u64, first: i32) -> BatchSequence {
        BatchSequence {
            sender: Sender {
                producer: ProducerId::new(7),
                epoch: ProducerEpoch::ZERO,
                partition,
            },
            first: Sequence::from_wire(first).unwrap(),
        }
    }

    /// Offers a batch to partition 0, as a broker does.
    fn offer(refused: &mut RefusedBatches, first: i32, history: ProducerHistory) -> bool {
        let is_admitted = refused.admits(batch(0, first), history, START);
        match is_admitted {
            true => refused.on_appended(batch(0, first)),
            false => refused.on_refused(batch(0, first), START),
        }
        is_admitted
    }

    #[test]
    fn later_batches_are_refused_until_the_refused_one_returns() {
        for (first, later) in [(0, 3), (500, 501), (i32::MAX, 0)] {
            let mut refused = RefusedBatches::default();
            refused.on_refused(batch(0, first), START);
            assert!(refused.admits(batch(1, later), Unknown, START), "another partition");
            assert!(refused.admits(batch(0, later), Known, START), "the log decides");
            assert_eq!(
                [later, later, first, later].map(|it| offer(&mut refused, it, Unknown)),
                [false, false, true, true]
            );
            assert!(refused.lowest.is_empty());
        }
    }

    #[test]
    fn a_batch_that_may_have_overtaken_another_must_come_twice() {
        let offers = |sequences: [i32; 4]| {
            let mut refused = RefusedBatches::default();
            sequences.map(|it| offer(&mut refused, it, Doubtful))
        };
        assert_eq!(offers([5, 6, 0, 0]), [false, false, true, true]);
        assert_eq!(offers([5, 6, 6, 5]), [false, false, false, true]);
        assert_eq!(offers([6, 5, 6, 5]), [false, false, false, true]);
    }

    #[test]
    fn a_batch_that_never_returns_holds_nothing_back_for_long() {
        let mut refused = RefusedBatches::default();
        refused.on_refused(batch(0, 0), START);
        refused.on_refused(batch(0, 1), Monotonic::from_millis(1000));
        assert!(refused.admits(batch(0, 1), Unknown, START.plus(IN_FLIGHT_MAX)));
    }

    #[test]
    fn once_a_batch_is_overdue_the_lowest_one_that_comes_twice_replaces_it() {
        let offers = |sequences: [i32; 4]| {
            let mut refused = RefusedBatches::default();
            refused.on_refused(batch(0, 3), START);

            let now = START.plus(RETRY_PAUSE_MAX);
            sequences.map(|first| {
                let is_admitted = refused.admits(batch(0, first), Doubtful, now);
                if !is_admitted {
                    refused.on_refused(batch(0, first), now);
                }
                is_admitted
            })
        };
        assert_eq!(offers([8, 9, 9, 8]), [false, false, false, true]);
        assert_eq!(offers([9, 8, 9, 8]), [false, false, false, true]);
        assert_eq!(offers([8, 9, 10, 3]), [false, false, false, true]);
    }

    #[test]
    fn a_batch_that_another_leader_has_stored_is_not_awaited_when_its_producer_expires() {
        let mut refused = RefusedBatches::default();
        refused.on_refused(batch(0, 5), START);
        assert!(offer(&mut refused, 6, Known));
        assert!(offer(&mut refused, 7, Unknown));

        let elected_at = Monotonic::from_millis(1000);
        for (refused_at, expected) in [(START, true), (elected_at, false)] {
            let mut refused = RefusedBatches::default();
            refused.on_refused(batch(0, 5), refused_at);
            assert!(!refused.admits(batch(0, 6), NewLeader(elected_at), elected_at));
            refused.on_refused(batch(0, 6), elected_at);
            assert_eq!(refused.admits(batch(0, 6), NewLeader(elected_at), elected_at), expected);
        }
    }

    #[test]
    fn memory_is_bounded_and_a_dropped_refusal_lets_no_batch_overtake() {
        let mut refused = RefusedBatches::default();
        for partition in 0..=REFUSALS_MAX as u64 {
            refused.on_refused(batch(partition, 0), START);
        }
        assert_eq!(refused.lowest.len(), 1);
        assert_eq!([1, 0].map(|it| offer(&mut refused, it, Unknown)), [false, true]);
    }
}
