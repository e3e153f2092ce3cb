//! The scrubber reads all logs repeatedly to find undetected corruption.
//!
//! - One thread reads at `millstream.log.scrub.bytes.per.second`. The storage layer quarantines the corruption it
//!   finds.
//! - A round covers all partitions, segment by segment, and is followed by a pause.
//! - After a restart, scrubbing starts over once all logs of this broker are open. If it started sooner, logs
//!   opened later would not be checked until the next round.
//! - The thread stops before the logs are closed.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use model::Offset;
use model::causes::describe;
use tracing::warn;

use crate::background::Background;
use crate::node::Broker;
use crate::partitions::Partition;

/// The minimum time between two rounds.
const ROUND_PAUSE: Duration = Duration::from_secs(3600);
/// The bytes read between two throttling pauses.
const PACE_BYTES: usize = 256 << 10;
/// The delay before checking again whether there are open logs to read.
const EMPTY_PAUSE: Duration = Duration::from_secs(1);

/// The scrubber thread and its counters.
pub(crate) struct Scrubber {
    broker: Arc<Broker>,
    thread: Background,
    bytes: AtomicU64,
    rounds: AtomicU64,
    found: AtomicU64,
}

/// Corruption and scrubber metrics.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DamageFigures {
    pub ranges: usize,
    pub partitions: usize,
    pub scrubbed_bytes: u64,
    pub scrub_rounds: u64,
    /// The segments in which the scrubber found previously unknown corruption.
    pub scrub_found: u64,
}

impl Scrubber {
    pub(crate) fn new(broker: Arc<Broker>) -> Arc<Self> {
        Arc::new(Scrubber {
            broker,
            thread: Background::new("scrubber"),
            bytes: AtomicU64::new(0),
            rounds: AtomicU64::new(0),
            found: AtomicU64::new(0),
        })
    }

    /// Starts the thread if a rate is configured.
    pub(crate) fn start(self: &Arc<Self>) {
        let Some(rate) = self.broker.settings().log.scrub_bytes_per_second else {
            return;
        };
        let scrubber = self.clone();
        self.thread.start(move || {
            let broker = &scrubber.broker;
            // Like retention, scrubbing is delayed after startup.
            let mut pause = broker.settings().log.initial_task_delay;
            while !scrubber.thread.pause(pause) {
                pause = if broker.view().shows(broker.id(), broker.epoch()) && round(&scrubber, rate) {
                    ROUND_PAUSE
                } else {
                    EMPTY_PAUSE
                };
            }
        });
    }

    pub(crate) fn figures(&self) -> DamageFigures {
        let damage: Vec<usize> = self
            .broker
            .partitions()
            .all()
            .iter()
            .map(|partition| partition.damage().len())
            .filter(|ranges| *ranges > 0)
            .collect();
        DamageFigures {
            ranges: damage.iter().sum(),
            partitions: damage.len(),
            scrubbed_bytes: self.bytes.load(Ordering::Relaxed),
            scrub_rounds: self.rounds.load(Ordering::Relaxed),
            scrub_found: self.found.load(Ordering::Relaxed),
        }
    }

    /// Stops and joins the thread, interrupting the current segment.
    pub(crate) fn stop(&self) {
        self.thread.stop();
    }
}

/// Scrubs all partitions once. Returns false if there was nothing to read.
fn round(scrubber: &Scrubber, rate: u64) -> bool {
    let (mut unpaid, mut has_read) = (0, false);
    for partition in scrubber.broker.partitions().all() {
        // Later records wait for the next round. Otherwise a busy partition's last segment would be read again and again.
        let (mut from, end) = (Offset::ZERO, partition.log_end_offset());
        while from < end
            && let Some(next) = step(scrubber, &partition, from, rate, &mut unpaid)
        {
            from = next;
            has_read = true;
        }
        if scrubber.thread.is_stopping() {
            return has_read;
        }
    }
    scrubber.rounds.fetch_add(u64::from(has_read), Ordering::Relaxed);
    has_read
}

/// Checks the next segment of a partition. Returns the offset to continue from, or `None` if no segment is left.
fn step(scrubber: &Scrubber, partition: &Partition, from: Offset, rate: u64, unpaid: &mut usize) -> Option<Offset> {
    if partition.is_offline() {
        return None;
    }
    let from = from.max(partition.ends().log_start_offset);
    let scrubbed = partition.reader().scrub(from, |bytes| {
        *unpaid += bytes;
        if *unpaid < PACE_BYTES {
            return ControlFlow::Continue(());
        }
        let wait = Duration::from_secs_f64(*unpaid as f64 / rate as f64);
        *unpaid = 0;
        if scrubber.thread.pause(wait) || partition.is_offline() {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    match scrubbed {
        Ok(scrubbed) => {
            let scrubbed = scrubbed?;
            scrubber.bytes.fetch_add(scrubbed.bytes, Ordering::Relaxed);
            scrubber.found.fetch_add(u64::from(scrubbed.found), Ordering::Relaxed);
            Some(scrubbed.next)
        }
        Err(error) => {
            warn!(topic = %partition.topic(), partition = %partition.index(), error = describe(&error), "cannot scrub the log");
            None
        }
    }
}
