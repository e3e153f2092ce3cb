//! One run of a sink's task: it restores its position, then reads, sends and commits until it is stopped or fails.
//!
//! ```text
//! reading ──► connector::Window ──► requests, each a tokio task ──► answers ──► commit: results, dead letters, position
//! ```
//! Invariants:
//! - A request is sent outside any transaction. After a crash, those since the last commit are sent again.
//! - Results and dead letters commit in one transaction with the position, so they never repeat.
//! - No request, however slow, delays a commit or a command.

mod attempts;
mod commit;
mod delivery;
mod reading;
mod restore;
mod retention;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use client::{BackOff, CallContext};
use deployment::running::TaskPhase;
use deployment::sink::{Sink, SinkCommit};
use deployment::{Deployment, ProcessorName};
use model::{LeaderEpoch, TopicId, TopicPartition};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{error, info, warn};

use self::delivery::Delivery;
use super::board::TaskEntry;
use super::halt::Halt;
use super::launch::{Command, Launch};
use super::parts::TaskParts;
use super::task_log::TaskLog;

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
    entry: Arc<TaskEntry>,
}

impl SinkTask {
    pub(super) fn new(launch: Launch) -> Self {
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
        subject.entry.queries.close();

        tokio::select! {
            () = self.retry_until_stopped() => {}
            never = subject.watch_retention() => match never {},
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
            let delivered = Delivery::new(self)?.run().await;

            if self.committed.position != before {
                back_off.reset();
            }
            delivered?;
        }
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
