//! The records that a task holds, and the order in which it sends them.
//!
//! ```text
//! admit ──► waits for its key ──► due ──► in flight ──► finished ──► release ──► commit
//!                                  ▲          │
//!                                  └─ failed ─┘
//! ```
//! Invariants:
//! - A record is sent only after all earlier ones of its key have finished. Records without a key have no order.
//! - An offset counts as finished in [`Window::position`] only once it has been released.
//! - A record is given up only if it fails while others succeed. An outage makes no dead letters, however long it lasts.

mod pace;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use deployment::sink::SinkPosition;
use model::{Monotonic, Offset};

use self::pace::Pace;
use crate::answer::Verdict;

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub records_max: usize,
    /// One record more may exceed it. Replies may take as much again.
    pub bytes_max: usize,
    pub concurrency: usize,
    pub give_up_after: Duration,
    /// Whether records are released in the order of their offsets, and with their replies.
    pub has_reply: bool,
}

pub struct Window<T> {
    limits: Limits,
    held: BTreeMap<Offset, Held<T>>,
    size_bytes: usize,
    /// The unfinished records of each key.
    keys: BTreeMap<Bytes, VecDeque<Offset>>,
    /// The first of each key, unless it is in flight. Whichever has waited longest goes next, so no record starves the others.
    due: BTreeSet<(Monotonic, Offset)>,
    finished: BTreeSet<Offset>,
    in_flight: usize,
    /// Deliveries that needed no release, since the last one.
    delivered: u64,
    /// The position that the task has begun with, and the offset up to which it has read since.
    resumed: SinkPosition,
    read: Offset,
    pace: Pace,
    /// The number of the latest request, and of the latest among those that have succeeded.
    sent: u64,
    latest_success: u64,
    waiting_since: Option<Monotonic>,
}

struct Held<T> {
    payload: T,
    key: Option<Bytes>,
    size_bytes: usize,
    due_at: Monotonic,
    failures: u32,
    /// The number of the latest request when the record first failed in a way that may be its own fault.
    first_failed_after: Option<u64>,
    /// When it first failed although a request sent after that had succeeded.
    blamed_since: Option<Monotonic>,
    ending: Option<Ending>,
}

/// Names a request that is in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    pub offset: Offset,
    number: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// With its reply.
    Delivered(Option<Bytes>),
    /// With the reason for its dead letter.
    Rejected(String),
}

/// What the next commit must write and count.
pub struct Released<T> {
    /// The deliveries that leave nothing to write.
    pub delivered: u64,
    pub records: Vec<(T, Ending)>,
}

impl<T> Window<T> {
    #[must_use]
    pub fn new(limits: Limits, resumed: SinkPosition, seed: u64) -> Self {
        Window {
            limits,
            held: BTreeMap::new(),
            size_bytes: 0,
            keys: BTreeMap::new(),
            due: BTreeSet::new(),
            finished: BTreeSet::new(),
            in_flight: 0,
            delivered: 0,
            read: Offset::new(resumed.first_unfinished()),
            resumed,
            pace: Pace::new(limits.concurrency, seed),
            sent: 0,
            latest_success: 0,
            waiting_since: None,
        }
    }

    /// Where to read on. After a restart, it passes over what was finished before.
    #[must_use]
    pub fn fetch_position(&self) -> Offset {
        Offset::new(self.resumed.unfinished_from(self.read.get()))
    }

    #[must_use]
    pub fn has_room(&self) -> bool {
        self.held.len() < self.limits.records_max && self.size_bytes < self.limits.bytes_max
    }

    /// Takes the next record. With an `ending`, it needs no request.
    pub fn admit(
        &mut self,
        offset: Offset,
        key: Option<Bytes>,
        size_bytes: usize,
        payload: T,
        ending: Option<Ending>,
        now: Monotonic,
    ) {
        if offset < self.read || self.resumed.unfinished_from(offset.get()) != offset.get() {
            return;
        }
        self.read = offset.plus(1);
        self.size_bytes += size_bytes;
        self.waiting_since.get_or_insert(now);

        let key = key.filter(|_| ending.is_none());
        let queue = key.clone().map(|key| self.keys.entry(key).or_default());
        if ending.is_some() {
            self.finished.insert(offset);
        } else if queue.as_ref().is_none_or(|queue| queue.is_empty()) {
            self.due.insert((now, offset));
        }
        if let Some(queue) = queue {
            queue.push_back(offset);
        }

        let held = Held {
            payload,
            key,
            size_bytes,
            due_at: now,
            failures: 0,
            first_failed_after: None,
            blamed_since: None,
            ending,
        };
        self.held.insert(offset, held);
    }

    /// The input has no further record below this offset.
    pub fn skip_to(&mut self, offset: Offset) {
        self.read = self.read.max(offset);
    }

    /// The next request to send now. Its ticket must be settled, unless the window is dropped.
    pub fn next_request(&mut self, now: Monotonic) -> Option<(Ticket, &T)> {
        let (at, offset) = self.next_due()?;
        if at.max(self.pace.paused_until) > now {
            return None;
        }

        self.due.remove(&(at, offset));
        self.in_flight += 1;
        self.sent += 1;
        let number = self.sent;
        Some((Ticket { offset, number }, &self.held[&offset].payload))
    }

    /// When [`Window::next_request`] gives one, unless an answer comes first.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        self.next_due().map(|(at, _)| at.max(self.pace.paused_until))
    }

    pub fn settle(&mut self, ticket: Ticket, verdict: Verdict, now: Monotonic) {
        self.in_flight -= 1;
        let offset = ticket.offset;

        match verdict {
            Verdict::Delivered(reply) => {
                self.latest_success = self.latest_success.max(ticket.number);
                self.pace.speed_up(ticket.number);
                self.finish(offset, Ending::Delivered(reply), now);
            }
            Verdict::Refused(reason) => {
                self.pace.speed_up(ticket.number);
                self.finish(offset, Ending::Rejected(reason), now);
            }
            Verdict::ReceiverDown { retry_after, .. } => {
                self.pace.slow_down(ticket.number, self.sent, retry_after, now);
                self.retry_later(offset, now);
            }
            Verdict::Failed(cause) if self.is_hopeless(offset, now) => {
                let reason = format!("{cause}, and the record has failed for `give_up_after` while others succeeded");
                self.finish(offset, Ending::Rejected(reason), now);
            }
            Verdict::Failed(_) | Verdict::Gone => self.retry_later(offset, now),
        }
    }

    /// Whether [`Window::release`] would give anything.
    #[must_use]
    pub fn can_release(&self) -> bool {
        let first = self.finished.first();
        self.delivered > 0 || (first.is_some() && (!self.limits.has_reply || first == self.held.keys().next()))
    }

    /// Whether finished records take so much room that their commit should not wait.
    #[must_use]
    pub fn is_clogged(&self) -> bool {
        let is_crowded = self.finished.len() >= self.limits.records_max / 2 || self.size_bytes >= self.limits.bytes_max;
        is_crowded && !self.finished.is_empty() && self.can_release()
    }

    /// Call it before [`Window::position`]. If the commit fails, drop the window.
    pub fn release(&mut self, now: Monotonic) -> Released<T> {
        let mut records = Vec::new();
        while let Some(&offset) = self.finished.first() {
            if self.limits.has_reply && self.held.keys().next() != Some(&offset) {
                break;
            }

            self.finished.remove(&offset);
            let held = self.remove(offset, now);
            records.extend(held.ending.map(|ending| (held.payload, ending)));
        }

        Released {
            delivered: std::mem::take(&mut self.delivered),
            records,
        }
    }

    #[must_use]
    pub fn position(&self) -> SinkPosition {
        let read = self.read.get();
        let mut position = SinkPosition {
            next: read.max(self.resumed.next),
            unfinished: Vec::new(),
        };

        for offset in self.held.keys() {
            position.add_unfinished(offset.get(), offset.get() + 1);
        }
        for (start, end) in self.resumed.unfinished.iter().filter(|(_, end)| *end > read) {
            position.add_unfinished(read.max(*start), *end);
        }
        position
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.held.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// How many records have failed and are not finished.
    #[must_use]
    pub fn failing(&self) -> usize {
        self.held
            .values()
            .filter(|held| held.failures > 0 && held.ending.is_none())
            .count()
    }

    #[must_use]
    pub fn concurrency(&self) -> usize {
        self.pace.concurrency
    }

    /// Since when records are held, and none has left.
    #[must_use]
    pub fn waiting_since(&self) -> Option<Monotonic> {
        self.waiting_since
    }

    fn next_due(&self) -> Option<(Monotonic, Offset)> {
        if self.in_flight >= self.pace.concurrency {
            return None;
        }
        if !self.limits.has_reply || self.size_bytes < 2 * self.limits.bytes_max {
            return self.due.first().copied();
        }

        // Further replies would only wait for the first record.
        let (offset, held) = self.held.first_key_value()?;
        self.due.get(&(held.due_at, *offset)).copied()
    }

    fn held_mut(&mut self, offset: Offset) -> &mut Held<T> {
        self.held
            .get_mut(&offset)
            .expect("a record is held until it is finished")
    }

    fn retry_later(&mut self, offset: Offset, now: Monotonic) {
        let failures = self.held_mut(offset).failures.saturating_add(1);
        let due_at = now.plus(self.pace.wait_after(failures));

        let held = self.held_mut(offset);
        held.failures = failures;
        held.due_at = due_at;
        self.due.insert((due_at, offset));
    }

    /// A request that was in flight when an outage began can still succeed, so only one that was sent after the failure counts.
    fn is_hopeless(&mut self, offset: Offset, now: Monotonic) -> bool {
        let Window {
            sent,
            latest_success,
            limits,
            ..
        } = *self;
        let held = self.held_mut(offset);
        if latest_success > *held.first_failed_after.get_or_insert(sent) {
            held.blamed_since.get_or_insert(now);
        }
        held.blamed_since
            .is_some_and(|since| now.since(since) >= limits.give_up_after)
    }

    fn finish(&mut self, offset: Offset, ending: Ending, now: Monotonic) {
        if let Some(key) = self.held_mut(offset).key.take() {
            self.pass_on_key(&key);
        }

        let reply_bytes = match &ending {
            Ending::Delivered(_) if !self.limits.has_reply => {
                self.delivered += 1;
                self.remove(offset, now);
                return;
            }
            Ending::Delivered(reply) => reply.as_ref().map_or(0, Bytes::len),
            Ending::Rejected(_) => 0,
        };

        self.size_bytes += reply_bytes;
        self.finished.insert(offset);
        let held = self.held_mut(offset);
        held.size_bytes += reply_bytes;
        held.ending = Some(ending);
    }

    fn pass_on_key(&mut self, key: &Bytes) {
        let queue = self
            .keys
            .get_mut(key)
            .expect("an unfinished record is in the queue of its key");
        queue.pop_front();

        match queue.front().copied() {
            Some(next) => drop(self.due.insert((self.held[&next].due_at, next))),
            None => drop(self.keys.remove(key)),
        }
    }

    fn remove(&mut self, offset: Offset, now: Monotonic) -> Held<T> {
        let held = self.held.remove(&offset).expect("a record leaves once");
        self.size_bytes -= held.size_bytes;
        self.waiting_since = (!self.held.is_empty()).then_some(now);
        held
    }
}
