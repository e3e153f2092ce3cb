//! The per-partition record queue (lane) and the collector of a call's outcomes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use model::{PartitionIndex, Sequence, TopicPartition};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::delivery::Identity;
use super::groups::Encoded;
use super::transaction::Transaction;
use super::{Outcome, RecordError};

/// How many records one batch may have.
const BATCH_RECORDS_MAX: usize = 100_000;

/// A queued record.
pub(super) struct Pending {
    pub(super) record: Encoded,
    pub(super) ticket: Arc<Ticket>,
}

/// What the records that were queued together share. Dropping it frees their buffer space.
pub(super) struct Ticket {
    collector: Arc<Collector>,
    contents: Vec<u8>,
    _room: OwnedSemaphorePermit,
}

impl Ticket {
    pub(super) fn new(collector: Arc<Collector>, contents: Vec<u8>, room: OwnedSemaphorePermit) -> Self {
        Ticket {
            collector,
            contents,
            _room: room,
        }
    }
}

impl Pending {
    pub(super) fn collector(&self) -> &Collector {
        &self.ticket.collector
    }

    /// The encoded key, value and headers.
    pub(super) fn content(&self) -> &[u8] {
        &self.ticket.contents[self.record.content.clone()]
    }

    pub(super) fn is_of_same_call(&self, other: &Pending) -> bool {
        Arc::ptr_eq(&self.ticket.collector, &other.ticket.collector)
    }

    pub(super) fn settle(self, outcome: Outcome) {
        self.collector().settle([(self.record.index, outcome)]);
    }
}

/// The queue of one partition. The sender that finds it idle starts a task to drain it.
pub(super) struct Lane {
    pub(super) partition: TopicPartition,
    queue: Mutex<Queue>,
    /// The producer identity and next sequence number. Only the draining task uses it.
    pub(super) position: tokio::sync::Mutex<Option<ProducerPosition>>,
    /// Tells the draining task to fail all records.
    pub(super) shed: Notify,
    /// One permit, with which a group of records may queue although the producer's buffer is full.
    pub(super) own_room: Arc<Semaphore>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ProducerPosition {
    pub(super) identity: Identity,
    pub(super) next: Sequence,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Pending>,
    is_driven: bool,
    /// When the batch in flight was taken.
    sending_since: Option<Instant>,
}

impl Lane {
    pub(super) fn new(partition: TopicPartition) -> Self {
        Lane {
            partition,
            queue: Mutex::default(),
            position: tokio::sync::Mutex::default(),
            shed: Notify::new(),
            own_room: Arc::new(Semaphore::new(1)),
        }
    }

    /// Queues records. Returns true if the caller must start the draining task.
    pub(super) fn push(&self, pending: impl Iterator<Item = Pending>) -> bool {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.waiting.extend(pending);
        !std::mem::replace(&mut queue.is_driven, true)
    }

    /// Takes the next batch. If the queue is empty, marks the lane idle and returns `None`.
    pub(super) fn take_batch(&self, bytes_max: usize) -> Option<Vec<Pending>> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let mut bytes = 0;
        let mut count = 0;
        for pending in queue.waiting.iter().take(BATCH_RECORDS_MAX) {
            bytes += pending.record.size_bytes();
            if count > 0 && bytes > bytes_max {
                break;
            }
            count += 1;
        }
        queue.sending_since = (count > 0).then(Instant::now);
        if count == 0 {
            queue.is_driven = false;
            return None;
        }
        Some(queue.waiting.drain(..count).collect())
    }

    pub(super) fn sending_since(&self) -> Option<Instant> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner).sending_since
    }

    /// Removes and returns the matching records without marking the lane idle.
    pub(super) fn take_waiting(&self, is_meant: impl Fn(&Pending) -> bool) -> Vec<Pending> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let waiting = std::mem::take(&mut queue.waiting);
        let (meant, others): (Vec<_>, Vec<_>) = waiting.into_iter().partition(is_meant);
        queue.waiting = others.into();
        meant
    }
}

/// Gathers the outcomes of one call.
pub(super) struct Collector {
    /// The delivery deadline for all records of the call.
    pub(super) deadline: Instant,
    pub(super) transaction: Option<Arc<Transaction>>,
    state: Mutex<Collected>,
    complete: Notify,
}

struct Collected {
    outcomes: Vec<Option<Outcome>>,
    open: usize,
    /// Abandoned partitions. Sending the call's remaining records to them would leave a gap.
    given_up: BTreeMap<PartitionIndex, RecordError>,
}

impl Collector {
    pub(super) fn new(count: usize, deadline: Instant, transaction: Option<Arc<Transaction>>) -> Self {
        let state = Collected {
            outcomes: vec![None; count],
            open: count,
            given_up: BTreeMap::new(),
        };
        Collector {
            deadline,
            transaction,
            state: Mutex::new(state),
            complete: Notify::new(),
        }
    }

    /// Takes outcomes with the places of their records in the call.
    pub(super) fn settle(&self, outcomes: impl IntoIterator<Item = (usize, Outcome)>) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        for (index, outcome) in outcomes {
            debug_assert!(state.outcomes[index].is_none(), "an outcome is settled once");
            state.outcomes[index] = Some(outcome);
            state.open -= 1;
        }
        if state.open == 0 {
            self.complete.notify_one();
        }
    }

    /// Fails the call's remaining records for a partition with `error`.
    pub(super) fn give_up(&self, partition: PartitionIndex, error: &RecordError) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.given_up.entry(partition).or_insert_with(|| error.clone());
    }

    /// Returns the error for an unsent record if its partition was abandoned, its transaction has failed or the deadline
    /// has passed.
    pub(super) fn abort_reason(&self, partition: PartitionIndex) -> Option<RecordError> {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let given_up = state.given_up.get(&partition).cloned().or_else(|| {
            let error = self.transaction.as_ref()?.check().err()?;
            Some(RecordError {
                code: error.code(),
                message: error.message().map(Arc::from),
                partition: Some(partition),
                outcome_open: false,
            })
        });
        given_up.or_else(|| (self.deadline <= Instant::now()).then(|| RecordError::not_sent_in_time(partition)))
    }

    /// Waits for all outcomes. The send call is the only waiter.
    pub(super) async fn outcomes(&self) -> Vec<Outcome> {
        loop {
            {
                let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
                if state.open == 0 {
                    let outcomes = std::mem::take(&mut state.outcomes).into_iter();
                    return outcomes.map(|outcome| outcome.expect("none is open")).collect();
                }
            }
            self.complete.notified().await;
        }
    }
}
