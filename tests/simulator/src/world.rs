//! The clock, the random source and the queue of events.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use coordinator::Now;
use model::{Monotonic, Timestamp};
use quorum::Moment;

use crate::event::Event;
use crate::random::Random;

/// The wall clock at the start of a run.
const START_MILLIS: i64 = 1_800_000_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trace {
    Off,
    Print,
    #[cfg(test)]
    Hash,
}

pub(crate) struct World {
    pub(crate) now: Monotonic,
    pub(crate) random: Random,
    /// Whether the period of faults is over.
    pub(crate) is_healed: bool,
    /// Events at the same time keep the order in which they were scheduled.
    queue: BTreeMap<(Monotonic, u64), Event>,
    scheduled: u64,
    trace: Trace,
    hasher: DefaultHasher,
}

impl World {
    pub(crate) fn new(seed: u64, trace: Trace) -> Self {
        World {
            now: Monotonic::default(),
            random: Random(seed),
            is_healed: false,
            queue: BTreeMap::new(),
            scheduled: 0,
            trace,
            hasher: DefaultHasher::new(),
        }
    }

    pub(crate) fn moment(&self) -> Moment {
        Moment {
            wall: Timestamp::from_millis(START_MILLIS + self.now.since_start().as_millis() as i64),
            monotonic: self.now,
        }
    }

    pub(crate) fn clocks(&self) -> Now {
        let Moment { wall, monotonic } = self.moment();
        Now { wall, monotonic }
    }

    pub(crate) fn schedule(&mut self, delay: Duration, event: Event) {
        self.scheduled += 1;
        self.queue.insert((self.now.plus(delay), self.scheduled), event);
    }

    /// Advances the clock to the next event, unless that comes after `end`.
    pub(crate) fn next_until(&mut self, end: Monotonic) -> Option<Event> {
        let next = self.queue.first_entry().filter(|entry| entry.key().0 <= end);
        self.now = next.as_ref().map_or(end, |entry| entry.key().0);
        next.map(|entry| entry.remove())
    }

    /// The duration of a sync.
    pub(crate) fn disk_delay(&mut self) -> Duration {
        let is_slow = !self.is_healed && self.random.percent(5);
        self.random.millis(if is_slow { 20..600 } else { 0..8 })
    }

    /// Adds a line to the trace.
    pub(crate) fn note(&mut self, line: fmt::Arguments<'_>) {
        if self.trace != Trace::Off {
            let line = format!("{:10.6} {line}", self.now.since_start().as_secs_f64());
            self.hasher.write(line.as_bytes());
            if self.trace == Trace::Print {
                eprintln!("{line}");
            }
        }
    }

    pub(crate) fn trace_hash(&self) -> u64 {
        self.hasher.finish()
    }
}
