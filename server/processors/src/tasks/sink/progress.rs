//! Remembers the latest attempts of a sink's task, and shows them in its status with the records that wait.

use std::collections::VecDeque;
use std::time::Duration;

use client::clock::{monotonic, now};
use deployment::running::TaskPhase;
use deployment::sink::{Attempt, SinkProgress};
use model::{Monotonic, Offset};
use tracing::{info, warn};

use super::super::board::TaskEntry;
use super::Subject;

/// Of successes, and of failures. Successes alone would soon push out the failure that an operator looks for.
const KEPT_MAX: usize = 3;
const ANSWER_BYTES_MAX: usize = 512;
/// A task with failed records counts as backing off if none has finished for this long.
const STALLED_AFTER: Duration = Duration::from_secs(2);

pub(super) struct Progress {
    /// The attempts since the status was last shown.
    successes: Latest,
    failures: Latest,
    /// Why the latest attempt has failed, while a record waits for a retry.
    failure: Option<String>,
    /// The cause in the phase that the status shows.
    shown_failure: Option<String>,
}

/// The records that a task has read and not delivered.
#[derive(Default)]
pub(super) struct Waiting {
    pub(super) count: usize,
    /// Those among them that have failed.
    pub(super) failing: usize,
    /// The most attempts that the task allows itself at a time.
    pub(super) concurrency: usize,
    /// Since when records are due, and none has finished.
    pub(super) since: Option<Monotonic>,
}

#[derive(Default)]
struct Latest {
    count: u64,
    attempts: VecDeque<Attempt>,
}

impl Progress {
    /// The task counts as running from now on.
    pub(super) fn begin(subject: &Subject) -> Self {
        subject.entry.set_phase(TaskPhase::Running);
        Progress {
            successes: Latest::default(),
            failures: Latest::default(),
            failure: None,
            shown_failure: None,
        }
    }

    /// `failure` says why the records are tried again. Any user who may describe the sink sees it.
    pub(super) fn note(&mut self, attempt: Attempt, failure: Option<&str>) {
        let latest = if attempt.is_success {
            &mut self.successes
        } else {
            &mut self.failures
        };
        latest.count += 1;
        latest.attempts.push_back(attempt);
        if latest.attempts.len() > KEPT_MAX {
            latest.attempts.pop_front();
        }

        if let Some(failure) = failure {
            self.failure = Some(failure.to_owned());
        }
    }

    pub(super) fn show(&mut self, subject: &Subject, waiting: &Waiting) {
        self.failure.take_if(|_| waiting.failing == 0);
        let waited = waiting.since.map(|since| monotonic().since(since));

        subject.entry.show_sink(|_, progress| {
            subject.sink.target.connection().clone_into(&mut progress.connection);
            subject.input.topic.as_str().clone_into(&mut progress.input);
            progress.waiting = u32::try_from(waiting.count).unwrap_or(u32::MAX);
            progress.failing = u32::try_from(waiting.failing).unwrap_or(u32::MAX);
            progress.concurrency = u32::try_from(waiting.concurrency).unwrap_or(u32::MAX);
            progress.failure.clone_from(&self.failure);
            show_waiting(progress, waited);

            progress.successes += self.successes.move_to(&mut progress.attempts, true);
            progress.failures += self.failures.move_to(&mut progress.attempts, false);
            progress.attempts.sort_by_key(|attempt| attempt.time_ms);
        });

        let is_stalled = waited.is_some_and(|waited| waited >= STALLED_AFTER);
        self.show_phase(subject, self.failure.clone().filter(|_| is_stalled));
    }

    fn show_phase(&mut self, subject: &Subject, failure: Option<String>) {
        if failure == self.shown_failure {
            return;
        }

        let partition = subject.input.partition;
        match failure.clone() {
            Some(reason) => {
                warn!(sink = %subject.name, %partition, reason, "deliveries fail; retrying after a backoff");
                subject.entry.set_phase(TaskPhase::BackingOff { reason });
            }
            None => {
                info!(sink = %subject.name, %partition, "deliveries succeed again");
                subject.entry.set_phase(TaskPhase::Running);
            }
        }
        self.shown_failure = failure;
    }
}

/// An attempt that ends now. `answer` comes from behind the connection, so only a user with the right to that sees it.
pub(super) fn attempt(offset: Offset, duration: Duration, is_success: bool, answer: &[u8]) -> Attempt {
    let start = &answer[..answer.len().min(ANSWER_BYTES_MAX)];
    Attempt {
        time_ms: now().millis(),
        duration_ms: duration.as_millis().try_into().unwrap_or(u64::MAX),
        offset: offset.get(),
        is_success,
        answer: (!start.is_empty()).then(|| String::from_utf8_lossy(start).into_owned()),
        ..Attempt::default()
    }
}

/// A task that does not deliver holds no records.
pub(super) fn hide_waiting(entry: &TaskEntry) {
    entry.show_sink(|_, progress| {
        progress.waiting = 0;
        progress.failing = 0;
        progress.waiting_since_ms = None;
        progress.failure = None;
    });
}

impl Latest {
    /// Returns how many attempts there were.
    fn move_to(&mut self, shown: &mut Vec<Attempt>, is_success: bool) -> u64 {
        shown.extend(self.attempts.drain(..));

        let mut surplus = shown
            .iter()
            .filter(|attempt| attempt.is_success == is_success)
            .count()
            .saturating_sub(KEPT_MAX);
        shown.retain(|attempt| {
            let is_dropped = attempt.is_success == is_success && surplus > 0;
            surplus -= usize::from(is_dropped);
            !is_dropped
        });
        std::mem::take(&mut self.count)
    }
}

/// The two clocks differ by a millisecond now and then. That alone must not make the node write a new report.
fn show_waiting(progress: &mut SinkProgress, waiting: Option<Duration>) {
    let since_ms = waiting.map(|waiting| now().millis() - i64::try_from(waiting.as_millis()).unwrap_or(0));
    let is_same = since_ms
        .zip(progress.waiting_since_ms)
        .is_some_and(|(new, old)| new.abs_diff(old) < 1_000);
    if !is_same {
        progress.waiting_since_ms = since_ms;
    }
}
