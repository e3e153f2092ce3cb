//! The loop of a running sink task. It moves records from the reader into the window, and answers back into it.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use client::clock::{monotonic, now};
use connector::{Answer, Limits, Mapping, Ticket, Verdict, Window};
use deployment::running::TaskPhase;
use memory::{Charge, Purpose};
use model::{LeaderEpoch, Monotonic, Offset};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use super::super::halt::Halt;
use super::attempts::Attempts;
use super::reading::{Item, Read};
use super::restore::{GONE, again};
use super::{SinkTask, Subject};
use crate::connections::{Endpoint, Outside};

const RECORDS_MAX: usize = 1_000;
const BYTES_MAX: usize = 16 << 20;
/// A task may hold this much however short memory is.
const BYTES_MIN: usize = 1 << 20;
/// How often a busy task commits, shows its status and checks its owner's rights.
const TICK: Duration = Duration::from_millis(250);
/// A pause or a stop waits this long for the requests in flight. The others are sent again later.
const DRAIN_WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) struct Delivery<'a> {
    task: &'a mut SinkTask,
    subject: Arc<Subject>,
    mapping: Arc<Mapping>,
    window: Window<Item>,
    memory: Charge,
    /// At most one.
    reading: JoinSet<Result<Read, Halt>>,
    /// What the window has had no room for, and where that read has ended.
    unadmitted: VecDeque<Item>,
    read_end: Offset,
    input_epoch: Option<LeaderEpoch>,
    /// Offsets that were deleted unread. The task first delivers what it holds.
    deleted: Option<Range<Offset>>,
    requests: JoinSet<(Ticket, Duration, Answer)>,
    attempts: Attempts,
    is_gone: bool,
    /// The cause in the phase that the status shows.
    shown_failure: Option<String>,
    /// `None` while nothing has happened since the last tick.
    tick_at: Option<Monotonic>,
}

impl<'a> Delivery<'a> {
    pub(super) fn new(task: &'a mut SinkTask) -> Result<Self, Halt> {
        let subject = task.subject.clone();
        let http = &subject.sink.http;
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
            mapping: Arc::new(mapping),
            window: Window::new(limits, task.committed.position.clone(), seed),
            memory,
            reading: JoinSet::new(),
            unadmitted: VecDeque::new(),
            read_end: Offset::ZERO,
            input_epoch: task.committed.input_epoch.and_then(LeaderEpoch::from_wire),
            deleted: None,
            requests: JoinSet::new(),
            attempts: Attempts::default(),
            is_gone: false,
            shown_failure: None,
            tick_at: None,
            subject,
            task,
        })
    }

    /// Returns when the task is paused or stopped.
    pub(super) async fn run(mut self) -> Result<(), Halt> {
        self.check_start().await?;
        self.subject.entry.set_phase(TaskPhase::Running);
        self.show();

        let delivered = self.deliver().await;
        self.attempts.hide_waiting(&self.subject.entry);
        delivered
    }

    /// No request is sent whose outcome could not be written.
    async fn check_start(&self) -> Result<(), Halt> {
        let Subject {
            parts,
            name,
            deployment,
            ..
        } = &*self.subject;
        self.subject.check_rights()?;
        self.subject.endpoint()?;

        for topic in deployment.outputs().cloned().chain([name.dead_letter_topic()]) {
            if parts.placement.layout().topic(topic.as_str()).is_none() {
                let found = parts.client.describe_topic(&parts.context, &topic).await;
                found.map_err(|error| match error.code() {
                    model::ErrorCode::UnknownTopicOrPartition => {
                        Halt::Again(format!("topic {topic} does not exist; apply the sink again"))
                    }
                    _ => again(error),
                })?;
            }
        }
        Ok(())
    }

    async fn deliver(&mut self) -> Result<(), Halt> {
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
        self.attempts.show(&self.subject, &self.window);
        outcome
    }

    fn end(&self) -> Option<Result<(), Halt>> {
        if !self.task.may_run() {
            return Some(Ok(()));
        }
        if self.is_gone {
            return Some(Err(Halt::Stop(GONE.to_owned())));
        }

        let Range { start, end } = self.deleted.as_ref().filter(|_| self.window.is_empty())?;
        let Subject { name, input, .. } = &*self.subject;
        Some(Err(Halt::Stop(format!(
            "the offsets {start} to {} of {input} were deleted before their delivery; to go on without them, run `millstream sink skip \
             {name} --partition {}`",
            end.get() - 1,
            input.partition
        ))))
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
            Some(read) = self.reading.join_next() => self.take(read?)?,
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
            let reading =
                self.subject
                    .clone()
                    .read(self.mapping.clone(), self.window.fetch_position(), self.input_epoch);
            self.reading.spawn(reading);
        }
    }

    fn send(&mut self) -> Result<(), Halt> {
        let now = monotonic();
        if self.window.deadline().is_none_or(|deadline| deadline > now) {
            return Ok(());
        }

        // A record can wait for days, and a right or a connection can go meanwhile.
        self.subject.check_rights()?;
        let endpoint = self.subject.endpoint()?;
        let timeout = Duration::from_millis(self.subject.sink.http.timeout_ms);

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
        let verdict = answer.verdict(self.subject.sink.http.reply_as.is_some(), now());
        self.attempts.note(ticket.offset, duration, answer, &verdict);
        self.is_gone |= verdict == Verdict::Gone;
        self.window.settle(ticket, verdict, monotonic());
    }

    fn take(&mut self, read: Result<Read, Halt>) -> Result<(), Halt> {
        // The error of a fetch names neither the owner nor the right.
        if read.is_err() {
            self.subject.check_rights()?;
        }

        let position = self.window.fetch_position();
        match read? {
            Read::Items { items, next, epoch } => {
                self.unadmitted = items.into();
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
        Ok(())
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
        self.task.commit(commit, released, &self.mapping).await
    }

    fn show(&mut self) {
        let unadmitted_bytes: usize = self.unadmitted.iter().map(Item::size_bytes).sum();
        self.memory.set(self.window.size_bytes() + unadmitted_bytes);

        let failure = self.attempts.show(&self.subject, &self.window);
        if failure != self.shown_failure {
            let phase = failure
                .clone()
                .map_or(TaskPhase::Running, |reason| TaskPhase::BackingOff { reason });
            self.subject.entry.set_phase(phase);
            self.subject.log_failure(failure.as_deref());
            self.shown_failure = failure;
        }
    }
}

impl Subject {
    fn check_rights(&self) -> Result<(), Halt> {
        self.parts.check_rights(&self.owner, &self.name, &self.deployment)
    }

    fn endpoint(&self) -> Result<Arc<Endpoint>, Halt> {
        let name = &self.sink.http.connection;
        let missing = || {
            Halt::Again(format!(
                "node {} has no connection {name} with a URL",
                self.parts.placement.node()
            ))
        };
        self.parts
            .connections
            .get(name)
            .and_then(Outside::receiver)
            .ok_or_else(missing)
    }

    fn log_failure(&self, failure: Option<&str>) {
        let partition = self.input.partition;
        match failure {
            Some(reason) => {
                tracing::warn!(sink = %self.name, %partition, reason, "requests fail; retrying after a backoff")
            }
            None => tracing::info!(sink = %self.name, %partition, "requests succeed again"),
        }
    }
}
