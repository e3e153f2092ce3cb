//! The loop of an HTTP sink's task. It moves records from the reader into the window, and answers back into it.
//!
//! ```text
//! reading ──► connector::Window ──► requests, each a tokio task ──► answers ──► commit
//! ```
//! After a crash, the requests since the last commit are sent again. No request, however slow, delays a commit.

mod item;
mod replies;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use client::clock::{monotonic, now};
use connector::{Answer, Body, Limits, Mapping, Ticket, Verdict, Window};
use deployment::sink::HttpSink;
use memory::{Charge, Purpose};
use model::{LeaderEpoch, Monotonic, Offset};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use self::item::Item;
use super::super::halt::Halt;
use super::progress::{Progress, Waiting, attempt};
use super::reading::{Fetch, Input, Read};
use super::restore::GONE;
use super::{DRAIN_WAIT_MAX, SinkTask, Subject};
use crate::connections::Outside;

const FETCH_BYTES_MAX: usize = 256 << 10;
const FETCH_RECORDS_MAX: usize = 2_000;
const RECORDS_MAX: usize = 1_000;
const BYTES_MAX: usize = 16 << 20;
/// A task may hold this much however short memory is.
const BYTES_MIN: usize = 1 << 20;
/// How often a busy task commits, shows its status and checks its owner's rights.
const TICK: Duration = Duration::from_millis(250);

pub(super) struct Delivery<'a> {
    task: &'a mut SinkTask,
    subject: Arc<Subject>,
    http: Arc<HttpSink>,
    mapping: Arc<Mapping>,
    window: Window<Item>,
    memory: Charge,
    /// At most one.
    reading: JoinSet<Result<Read<Vec<Item>>, Halt>>,
    /// What the window has had no room for, and where that read has ended.
    unadmitted: VecDeque<Item>,
    read_end: Offset,
    input_epoch: Option<LeaderEpoch>,
    /// Offsets that were deleted unread. The task first delivers what it holds.
    deleted: Option<Range<Offset>>,
    requests: JoinSet<(Ticket, Duration, Answer)>,
    progress: Progress,
    is_gone: bool,
    /// `None` while nothing has happened since the last tick.
    tick_at: Option<Monotonic>,
}

impl<'a> Delivery<'a> {
    pub(super) fn new(task: &'a mut SinkTask, http: &HttpSink) -> Result<Self, Halt> {
        let subject = task.subject.clone();
        subject.connection(Outside::receiver)?;
        let mapping = Mapping::new(http).map_err(|error| Halt::Stop(error.to_string()))?;

        let memory = Purpose::Caches.account().charge(0);
        let limits = Limits {
            records_max: RECORDS_MAX,
            bytes_max: memory.fair_bytes().clamp(BYTES_MIN, BYTES_MAX),
            concurrency: http.concurrency as usize,
            give_up_after: Duration::from_millis(http.give_up_after_ms),
            has_reply: http.reply_as.is_some(),
        };
        let seed = now().millis().cast_unsigned() ^ (u64::from(subject.input.partition.get().cast_unsigned()) << 32);

        Ok(Delivery {
            http: Arc::new(http.clone()),
            mapping: Arc::new(mapping),
            window: Window::new(limits, task.committed.position.clone(), seed),
            memory,
            reading: JoinSet::new(),
            unadmitted: VecDeque::new(),
            read_end: Offset::ZERO,
            input_epoch: task.committed.input_epoch.and_then(LeaderEpoch::from_wire),
            deleted: None,
            requests: JoinSet::new(),
            progress: Progress::begin(&subject),
            is_gone: false,
            tick_at: None,
            subject,
            task,
        })
    }

    /// Returns when the task is paused or stopped.
    pub(super) async fn run(mut self) -> Result<(), Halt> {
        self.show();

        // After a failed commit the window is ahead of the changelog, so only the other ends lead to a last commit.
        let outcome = loop {
            if let Some(outcome) = self.end() {
                break outcome;
            }
            if let Err(halt) = self.step().await {
                break Err(halt);
            }

            if self.tick_at.is_some_and(|at| at <= monotonic()) || self.window.is_clogged() {
                self.commit().await?;
                self.show();
                self.tick_at = (!self.window.is_empty()).then(|| monotonic().plus(TICK));
            }
        };

        let deadline = Instant::now() + DRAIN_WAIT_MAX;
        while let Ok(Some(answered)) = timeout_at(deadline, self.requests.join_next()).await {
            self.settle(answered?);
        }
        self.requests.abort_all();
        self.commit().await?;
        self.show();
        outcome
    }

    fn end(&self) -> Option<Result<(), Halt>> {
        if !self.task.may_run() {
            return Some(Ok(()));
        }
        if self.is_gone {
            return Some(Err(Halt::Stop(GONE.to_owned())));
        }

        let deleted = self.deleted.as_ref().filter(|_| self.window.is_empty())?;
        Some(Err(self.subject.deleted_unread(deleted)))
    }

    /// Does what is possible now, and waits for the next event.
    async fn step(&mut self) -> Result<(), Halt> {
        self.admit();
        self.send()?;

        let deadline = self.window.deadline().into_iter().chain(self.tick_at).min();
        let wait = deadline.map(|deadline| deadline.since(monotonic()));
        tokio::select! {
            Some(answered) = self.requests.join_next() => {
                self.settle(answered?);
                while let Some(answered) = self.requests.try_join_next() {
                    self.settle(answered?);
                }
            }
            Some(read) = self.reading.join_next() => self.take(read??),
            () = sleep(wait.unwrap_or_default()), if wait.is_some() => {}
            // The caller looks at the command.
            _ = self.task.commands.changed() => {}
        }

        self.tick_at.get_or_insert_with(|| monotonic().plus(TICK));
        Ok(())
    }

    fn admit(&mut self) {
        let now = monotonic();
        while self.window.has_room()
            && let Some(item) = self.unadmitted.pop_front()
        {
            let Item { stored, message, .. } = &item;
            let ending = message.as_ref().err().cloned();
            self.window
                .admit(stored.offset, stored.key.clone(), item.size_bytes(), item, ending, now);
        }

        if self.unadmitted.is_empty() && self.reading.is_empty() && self.deleted.is_none() {
            self.window.skip_to(self.read_end);
            self.read_on();
        }
    }

    fn read_on(&mut self) {
        let fetch = Fetch {
            position: self.window.fetch_position(),
            epoch: self.input_epoch,
            records_max: FETCH_RECORDS_MAX,
            bytes_max: FETCH_BYTES_MAX,
        };
        let subject = self.subject.clone();
        let http = self.http.clone();
        let mapping = self.mapping.clone();

        let prepare = move |inputs: Vec<Input>| {
            Vec::from_iter(inputs.iter().map(|input| Item::new(input, &subject, &http, &mapping)))
        };
        self.reading.spawn(self.subject.clone().read(fetch, prepare));
    }

    fn send(&mut self) -> Result<(), Halt> {
        let now = monotonic();
        if self.window.deadline().is_none_or(|deadline| deadline > now) {
            return Ok(());
        }

        let endpoint = self.subject.connection(Outside::receiver)?;
        let timeout = Duration::from_millis(self.http.timeout_ms);

        while let Some((ticket, item)) = self.window.next_request(now) {
            let message = item.message.clone().expect("a record without a message is finished");
            let endpoint = endpoint.clone();
            self.requests.spawn(async move {
                let start = Instant::now();
                let answer = endpoint.call(&message, timeout).await;
                (ticket, start.elapsed(), answer)
            });
        }
        Ok(())
    }

    fn settle(&mut self, (ticket, duration, answer): (Ticket, Duration, Answer)) {
        let verdict = answer.verdict(self.http.reply_as.is_some(), now());
        let body = match &answer {
            Answer::Response {
                body: Body::Whole(bytes),
                ..
            } => &bytes[..],
            _ => &[],
        };
        let mut attempt = attempt(ticket.offset, duration, matches!(verdict, Verdict::Delivered(_)), body);
        match answer {
            Answer::Response { status, .. } => attempt.status = Some(status),
            Answer::NoConnection(cause) | Answer::NoResponse(cause) => attempt.error = Some(cause),
        }

        let failure = match &verdict {
            Verdict::ReceiverDown { cause, .. } | Verdict::Failed(cause) => Some(cause.as_str()),
            _ => None,
        };
        self.progress.note(attempt, failure);
        self.is_gone |= verdict == Verdict::Gone;
        self.window.settle(ticket, verdict, monotonic());
    }

    fn take(&mut self, read: Read<Vec<Item>>) {
        let position = self.window.fetch_position();
        match read {
            Read::Records { prepared, next, epoch } => {
                self.unadmitted = prepared.into();
                self.read_end = next;
                self.input_epoch = epoch;
            }
            Read::Deleted(log_start) if self.subject.skipped_offset() == Some(position.get()) => {
                self.task.committed.counts.lost += self
                    .window
                    .position()
                    .unfinished_between(position.get(), log_start.get());
                self.read_end = log_start;
                self.input_epoch = None;
                self.window.skip_to(log_start);
            }
            Read::Deleted(log_start) => self.deleted = Some(position..log_start),
        }
    }

    async fn commit(&mut self) -> Result<(), Halt> {
        // That it has read more records is nothing to remember, unless only markers were among them.
        let has_moved = self.window.position().first_unfinished() != self.task.committed.position.first_unfinished();
        if !(self.window.can_release() || has_moved || self.is_gone) {
            return Ok(());
        }

        let released = self.window.release(monotonic());
        let mut commit = self.task.committed.clone();
        commit.position = self.window.position();
        commit.input_epoch = self.input_epoch.map(LeaderEpoch::get);
        commit.gone_in_version = self.is_gone.then_some(self.subject.deployment.version);

        let count = released.delivered + released.records.len() as u64;
        let mut rejected = Vec::new();
        if !released.records.is_empty() {
            let producer = self.task.producer();
            rejected = self
                .subject
                .write_results(&producer, released.records, &self.mapping)
                .await?;
        }
        self.task.commit(commit, count - rejected.len() as u64, rejected).await
    }

    fn show(&mut self) {
        let unadmitted_bytes: usize = self.unadmitted.iter().map(Item::size_bytes).sum();
        self.memory.set(self.window.size_bytes() + unadmitted_bytes);

        let waiting = Waiting {
            count: self.window.len(),
            failing: self.window.failing(),
            concurrency: self.window.concurrency(),
            since: self.window.waiting_since(),
        };
        self.progress.show(&self.subject, &waiting);
    }
}
