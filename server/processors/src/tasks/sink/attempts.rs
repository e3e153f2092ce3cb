//! Remembers the latest requests of a sink's task, and shows them in its status.

use std::collections::VecDeque;
use std::time::Duration;

use client::clock::{monotonic, now};
use connector::{Answer, Body, Verdict, Window};
use deployment::sink::{Attempt, SinkProgress};
use model::{Offset, Timestamp};

use super::super::board::TaskEntry;
use super::Subject;
use super::reading::Item;

/// Of successes, and of failures. Successes alone would soon push out the failure that an operator looks for.
const KEPT_MAX: usize = 3;
const ANSWER_BYTES_MAX: usize = 512;
/// A task with failed records counts as backing off if none has finished for this long.
const STALLED_AFTER: Duration = Duration::from_secs(2);

/// The requests since the status was last shown.
#[derive(Default)]
pub(super) struct Attempts {
    successes: Latest,
    failures: Latest,
    /// Why the latest request has failed, while a record waits for a retry.
    failure: Option<String>,
}

#[derive(Default)]
struct Latest {
    count: u64,
    answers: VecDeque<(Timestamp, Offset, Duration, Answer)>,
}

impl Attempts {
    pub(super) fn note(&mut self, offset: Offset, duration: Duration, answer: Answer, verdict: &Verdict) {
        let latest = match verdict {
            Verdict::Delivered(_) => &mut self.successes,
            _ => &mut self.failures,
        };
        latest.count += 1;
        latest.answers.push_back((now(), offset, duration, answer));
        if latest.answers.len() > KEPT_MAX {
            latest.answers.pop_front();
        }

        if let Verdict::ReceiverDown { cause, .. } | Verdict::Failed(cause) = verdict {
            self.failure = Some(cause.clone());
        }
    }

    /// Returns why the task waits, if no record finishes.
    pub(super) fn show(&mut self, subject: &Subject, window: &Window<Item>) -> Option<String> {
        let failing = window.failing();
        self.failure.take_if(|_| failing == 0);
        let waiting = window.waiting_since().map(|since| monotonic().since(since));

        subject.entry.show_sink(|_, progress| {
            progress.connection.clone_from(&subject.sink.http.connection);
            subject.input.topic.as_str().clone_into(&mut progress.input);
            progress.waiting = u32::try_from(window.len()).unwrap_or(u32::MAX);
            progress.failing = u32::try_from(failing).unwrap_or(u32::MAX);
            progress.concurrency = u32::try_from(window.concurrency()).unwrap_or(u32::MAX);
            progress.failure.clone_from(&self.failure);
            show_waiting(progress, waiting);

            progress.successes += self.successes.move_to(&mut progress.attempts, true);
            progress.failures += self.failures.move_to(&mut progress.attempts, false);
            progress.attempts.sort_by_key(|attempt| attempt.time_ms);
        });
        self.failure
            .clone()
            .filter(|_| waiting.is_some_and(|waiting| waiting >= STALLED_AFTER))
    }

    /// A task that does not deliver holds no records.
    pub(super) fn hide_waiting(&self, entry: &TaskEntry) {
        entry.show_sink(|_, progress| {
            progress.waiting = 0;
            progress.failing = 0;
            progress.waiting_since_ms = None;
            progress.failure = None;
        });
    }
}

impl Latest {
    /// Returns how many requests there were.
    fn move_to(&mut self, shown: &mut Vec<Attempt>, is_success: bool) -> u64 {
        for (time, offset, duration, answer) in self.answers.drain(..) {
            let mut attempt = Attempt {
                time_ms: time.millis(),
                duration_ms: duration.as_millis().try_into().unwrap_or(u64::MAX),
                offset: offset.get(),
                is_success,
                ..Attempt::default()
            };
            match answer {
                Answer::Response { status, body, .. } => {
                    attempt.status = Some(status);
                    attempt.answer = start_of(&body);
                }
                Answer::NoConnection(cause) | Answer::NoResponse(cause) => attempt.error = Some(cause),
            }
            shown.push(attempt);
        }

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

fn start_of(body: &Body) -> Option<String> {
    match body {
        Body::Whole(bytes) if !bytes.is_empty() => {
            Some(String::from_utf8_lossy(&bytes[..bytes.len().min(ANSWER_BYTES_MAX)]).into_owned())
        }
        _ => None,
    }
}
