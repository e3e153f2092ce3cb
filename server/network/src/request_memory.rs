//! Charges a connection's read buffer to the memory budget, once it grows for a large request.
//!
//! Without room, the connection stops reading and TCP slows its client down. One request at a time may exceed the budget, so even
//! the largest gets through.

use std::time::Duration;

use memory::{Account, Charge, Overdraft};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// While others wait for memory, a client that sends nothing for this long in the middle of a request loses its connection.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// So does one that has not filled its buffer in this time. It is the default of `request.timeout.ms`.
const FILLING_MAX: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct RequestMemory {
    charge: Charge,
    overdraft: Option<Overdraft>,
    /// At most one task.
    waiting: JoinSet<Grant>,
    /// Set while a request arrives in charged memory.
    arrival: Option<Arrival>,
}

/// Holds the room until the connection has charged it.
struct Grant {
    _room: Charge,
    overdraft: Option<Overdraft>,
}

struct Arrival {
    began_at: Instant,
    received_bytes: usize,
    received_at: Instant,
}

impl RequestMemory {
    pub(crate) fn new(account: Account) -> Self {
        RequestMemory {
            charge: account.charge(0),
            overdraft: None,
            waiting: JoinSet::new(),
            arrival: None,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.charge.bytes()
    }

    /// For requests that must not wait behind producers.
    pub(crate) fn grow_now(&mut self, bytes: usize) {
        self.charge.set(bytes.max(self.bytes()));
    }

    /// Cancel safe. The wait is a task of its own, so it keeps its place in the line while the connection sends responses, and
    /// does not hold up the line meanwhile.
    pub(crate) async fn grow(&mut self, bytes: usize) {
        if !self.is_waiting() && self.overdraft.is_none() && self.charge.try_set(bytes).is_err() {
            // The time of this wait is not the client's.
            self.arrival = None;
            self.waiting
                .spawn(await_grant(self.charge.account(), bytes - self.bytes()));
        }

        let grant = self.waiting.join_next().await;
        self.charge.set(bytes);
        if let Some(Ok(grant)) = grant {
            self.overdraft = grant.overdraft;
        }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns when the client keeps others waiting with a request of which it has sent `received_bytes`. Cancel safe.
    pub(crate) async fn stalled(&mut self, received_bytes: usize) {
        let now = Instant::now();
        let arrival = self.arrival.get_or_insert(Arrival {
            began_at: now,
            received_bytes,
            received_at: now,
        });
        if arrival.received_bytes != received_bytes {
            arrival.received_bytes = received_bytes;
            arrival.received_at = now;
        }

        sleep_until((arrival.received_at + SILENCE_MAX).min(arrival.began_at + FILLING_MAX)).await;
        while !self.charge.account().is_awaited() {
            sleep(CHECK_INTERVAL).await;
        }
    }

    pub(crate) fn note_arrived(&mut self) {
        self.arrival = None;
    }

    /// Whether the buffer should be freed after a request, and not kept for the next.
    pub(crate) fn is_wanted_back(&self) -> bool {
        let account = self.charge.account();
        self.bytes() > 0 && (self.overdraft.is_some() || account.is_short() || account.is_awaited())
    }

    pub(crate) fn release(&mut self) {
        *self = RequestMemory::new(self.charge.account());
    }
}

async fn await_grant(account: Account, bytes: usize) -> Grant {
    let mut room = account.charge(0);
    let overdraft = room.await_set_or_overdraw(bytes).await;
    Grant { _room: room, overdraft }
}
