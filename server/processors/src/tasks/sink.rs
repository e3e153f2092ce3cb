//! One run of a sink's task: it restores its position, then reads, sends and commits until it is stopped or fails.
//!
//! ```text
//! reading ──► the loop of the target: http, postgres or files ──► commit: results, dead letters, position
//! ```
//! Invariants:
//! - The target is called outside any transaction of the cluster.
//! - Results and dead letters commit in one transaction with the position, so they never repeat.
//! - No call, however slow, delays a command by more than a moment.

mod commit;
mod files;
mod http;
mod postgres;
mod progress;
mod reading;
mod restore;
mod retention;

use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use client::{BackOff, CallContext};
use deployment::dead_letter::SkippedCopies;
use deployment::running::TaskPhase;
use deployment::sink::{Sink, SinkCommit, Target};
use deployment::{Deployment, ProcessorName};
use model::{ErrorCode, LeaderEpoch, Offset, TopicId, TopicPartition};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use self::restore::again;
use super::board::TaskEntry;
use super::halt::Halt;
use super::launch::{Command, Launch};
use super::parts::TaskParts;
use super::task_log::TaskLog;
use crate::connections::Outside;

/// A pause or a stop waits this long for the calls in flight. The others are made again later.
const DRAIN_WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) struct SinkTask {
    subject: Arc<Subject>,
    task_log: TaskLog,
    commands: watch::Receiver<Command>,
    epoch: LeaderEpoch,
    /// What the changelog has.
    committed: SinkCommit,
}

/// What stays the same for a run. Its reads and its requests share it.
struct Subject {
    parts: Arc<TaskParts>,
    name: ProcessorName,
    deployment: Arc<Deployment>,
    sink: Sink,
    /// Reads the input, and writes the results and the dead letters.
    owner: CallContext,
    input: TopicPartition,
    input_id: TopicId,
    changelog_id: TopicId,
    skipped_copies: SkippedCopies,
    entry: Arc<TaskEntry>,
}

impl SinkTask {
    pub(super) fn new(launch: Launch) -> Self {
        let skipped_copies = launch.skipped_copies().swap_remove(0);
        let deployed = launch.processor.deployed;
        let subject = Subject {
            parts: launch.parts,
            name: deployed.name,
            sink: deployed
                .deployment
                .sink
                .clone()
                .expect("only a sink is launched as one"),
            owner: crate::owner::of(&deployed.deployment),
            deployment: deployed.deployment,
            input: launch.entry.inputs[0].clone(),
            input_id: launch.input_id,
            changelog_id: launch.changelog_id,
            skipped_copies,
            entry: launch.entry,
        };

        SinkTask {
            subject: Arc::new(subject),
            task_log: launch.task_log,
            commands: launch.commands,
            epoch: launch.assignment.leader_epoch,
            committed: SinkCommit::default(),
        }
    }

    /// Returns when the run has ended. The outcome is published on the task board.
    pub(super) async fn run(mut self) {
        let subject = self.subject.clone();
        let commands = self.commands.clone();
        subject.entry.queries.close();

        tokio::select! {
            () = self.retry_until_stopped() => {}
            never = subject.watch_retention(commands) => match never {},
        }
        info!(sink = %subject.name, partition = %subject.input.partition, "task ended");
    }

    async fn retry_until_stopped(&mut self) {
        let subject = self.subject.clone();
        let Subject { name, input, entry, .. } = &*subject;
        let mut back_off = BackOff::default();

        let reason = loop {
            let Err(halt) = self.restore_and_deliver(&mut back_off).await;
            self.task_log.abandon_transactions().await;

            match self.check_commands().err().unwrap_or(halt) {
                Halt::Asked(None) => return,
                Halt::Asked(Some(reason)) | Halt::Stop(reason) | Halt::Store(reason) => break reason,
                Halt::Again(reason) => {
                    let wait = back_off.next_wait();
                    warn!(sink = %name, partition = %input.partition, reason, wait_ms = wait.as_millis(), "task failed; retrying after a backoff");
                    entry.set_phase(TaskPhase::BackingOff { reason });
                    self.await_stop(wait).await;
                }
            }
        };

        error!(sink = %name, partition = %input.partition, reason, "task stopped");
        entry.set_phase(TaskPhase::Stopped { reason });
        self.await_stop(Duration::MAX).await;
    }

    async fn restore_and_deliver(&mut self, back_off: &mut BackOff) -> Result<Infallible, Halt> {
        self.check_commands()?;
        self.subject.entry.set_phase(TaskPhase::Restoring);
        self.restore().await?;

        loop {
            self.wait_while_paused().await?;
            let before = self.committed.position.clone();
            let delivered = self.deliver().await;

            if self.committed.position != before {
                back_off.reset();
            }
            delivered?;
        }
    }

    /// Returns when the task is paused or stopped.
    async fn deliver(&mut self) -> Result<(), Halt> {
        let subject = self.subject.clone();
        subject.check_start().await?;

        let delivered = match &subject.sink.target {
            Target::Http(http) => http::Delivery::new(self, http)?.run().await,
            Target::Postgres(postgres) => postgres::Delivery::new(self, postgres)?.run().await,
            Target::Files(files) => files::deliver(self, files).await,
        };
        progress::hide_waiting(&subject.entry);
        delivered
    }

    /// A paused task holds no records.
    async fn wait_while_paused(&mut self) -> Result<(), Halt> {
        if *self.commands.borrow() == Command::Pause {
            self.subject.entry.set_phase(TaskPhase::Paused);
            // The check below finds a supervisor that has ended.
            let _ = self.commands.wait_for(|command| *command != Command::Pause).await;
        }
        self.check_commands()
    }

    async fn await_stop(&mut self, wait_max: Duration) {
        let stopped = self.commands.wait_for(|command| matches!(command, Command::Stop(_)));
        let _ = timeout(wait_max, stopped).await;
    }

    /// `None` if a pause or a stop comes first, and the work does not end within `grace` after it.
    async fn unless_halted<T>(&self, grace: Duration, work: impl Future<Output = T>) -> Option<T> {
        let mut commands = self.commands.clone();
        let halted = async {
            // An error means that the supervisor has ended.
            let _ = commands.wait_for(|command| *command != Command::Run).await;
            sleep(grace).await;
        };

        tokio::select! {
            outcome = work => Some(outcome),
            () = halted => None,
        }
    }

    fn may_run(&self) -> bool {
        self.commands.has_changed().is_ok() && *self.commands.borrow() == Command::Run
    }

    fn check_commands(&self) -> Result<(), Halt> {
        match (&*self.commands.borrow(), self.commands.has_changed()) {
            (Command::Stop(reason), _) => Err(Halt::Asked(reason.clone())),
            (_, Err(_)) => Err(Halt::Asked(None)),
            _ => Ok(()),
        }
    }
}

impl Subject {
    /// Nothing is delivered whose outcome could not be written.
    async fn check_start(&self) -> Result<(), Halt> {
        let parts = &self.parts;
        self.check_rights()?;

        for topic in self
            .deployment
            .outputs()
            .cloned()
            .chain([self.name.dead_letter_topic()])
        {
            if parts.placement.layout().topic(topic.as_str()).is_none() {
                let found = parts.client.describe_topic(&parts.context, &topic).await;
                found.map_err(|error| match error.code() {
                    ErrorCode::UnknownTopicOrPartition => {
                        Halt::Again(format!("topic {topic} does not exist; apply the sink again"))
                    }
                    _ => again(error),
                })?;
            }
        }
        Ok(())
    }

    fn check_rights(&self) -> Result<(), Halt> {
        self.parts.check_rights(&self.owner, &self.name, &self.deployment)
    }

    /// Call it before each attempt. A record can wait for days, and a right or a connection can go meanwhile.
    fn connection<T>(&self, of_kind: impl FnOnce(Outside) -> Option<T>) -> Result<T, Halt> {
        self.check_rights()?;
        let outside = self.parts.connections.get(self.sink.target.connection());
        outside.and_then(of_kind).ok_or_else(|| self.missing_connection())
    }

    fn missing_connection(&self) -> Halt {
        let target = &self.sink.target;
        Halt::Again(format!(
            "node {} has no connection {} with {}",
            self.parts.placement.node(),
            target.connection(),
            target.needed_url()
        ))
    }

    fn deleted_unread(&self, Range { start, end }: &Range<Offset>) -> Halt {
        let Subject { name, input, .. } = self;
        Halt::Stop(format!(
            "the offsets {start} to {} of {input} were deleted before their delivery; to go on without them, run `millstream sink skip \
             {name} --partition {}`",
            end.get() - 1,
            input.partition
        ))
    }

    /// The advice for a position that no longer fits its topic.
    fn way_to_start_over(&self) -> String {
        format!(
            "run `millstream sink delete {}`, and apply it again with a `start`",
            self.name
        )
    }

    /// The offset that an operator has told this task to give up on.
    fn skipped_offset(&self) -> Option<i64> {
        self.sink.skipped.get(&self.input.partition.get()).copied()
    }
}
