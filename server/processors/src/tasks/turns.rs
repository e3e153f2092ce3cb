//! Lets tasks with a backlog take turns, because each holds megabytes of rows and results.
//!
//! A task needs a turn to keep a large fetch. It gives the turn back when it has caught up, when it waits for other tasks, and
//! after [`TURN_TIME`]. With light traffic it needs none, so it never waits behind a backlog.

use std::time::{Duration, Instant};

use client::fetcher::LentRecords;
use futures_util::FutureExt;
use memory::Turn;
use streams::Task;
use tokio::task::JoinSet;
use tokio::task::coop::unconstrained;
use tokio::time::sleep;

use super::halt::Halt;
use super::inputs::Inputs;
use super::run::{Call, Job};
use super::step_size::StepSize;

/// The end of a turn can cost a commit and a fetch.
const TURN_TIME: Duration = Duration::from_millis(250);
const LIGHT_FETCH_BYTES_MAX: usize = 64 << 10;
/// A task that waits longer commits, because its transaction would hold readers back.
const UNCOMMITTED_WAIT_MAX: Duration = Duration::from_millis(20);

pub(super) struct TaskTurn {
    _turn: Turn,
    since: Instant,
    /// Whether other tasks are probably waiting too.
    pub(super) has_waited: bool,
}

pub(super) fn need_turn(records: &LentRecords) -> bool {
    records.decoded_bytes() > LIGHT_FETCH_BYTES_MAX
}

impl TaskTurn {
    fn new(turn: Turn, has_waited: bool) -> Self {
        TaskTurn {
            _turn: turn,
            since: Instant::now(),
            has_waited,
        }
    }
}

impl Job {
    pub(super) fn free_turn(&self) -> Option<TaskTurn> {
        let turn = unconstrained(self.parts.turns.take(self.name.to_string())).now_or_never()?;
        Some(TaskTurn::new(turn, false))
    }

    /// Call it after each step. If another task is next, this one frees its rows and later fetches them again.
    pub(super) async fn share_turn(
        &mut self,
        task: Task,
        inputs: &mut Inputs,
        size: &mut StepSize,
    ) -> Result<Task, Halt> {
        if !inputs.has_backlog() {
            inputs.turn = None;
        }
        if inputs.turn.take_if(|turn| turn.since.elapsed() >= TURN_TIME).is_none() {
            return Ok(task);
        }

        inputs.turn = self.free_turn();
        if inputs.turn.is_some() {
            return Ok(task);
        }

        *inputs = Inputs::at(&task, self.inputs.epochs);
        Box::pin(self.await_turn(task, inputs, size)).await
    }

    /// Answers queries meanwhile. Returns without a turn if a command arrives.
    pub(super) async fn await_turn(
        &mut self,
        mut task: Task,
        inputs: &mut Inputs,
        size: &mut StepSize,
    ) -> Result<Task, Halt> {
        let parts = self.parts.clone();
        let subject = self.name.to_string();
        // The line must move on while this task commits or answers.
        let mut in_line = JoinSet::new();
        in_line.spawn(async move { parts.turns.take(subject).await });

        let mut commands = self.commands.clone();
        while self.may_run() {
            tokio::select! {
                biased;
                Some(Ok(turn)) = in_line.join_next() => {
                    inputs.turn = Some(TaskTurn::new(turn, true));
                    break;
                }
                _ = commands.changed() => {}
                query = self.entry.queries.next() => task = self.commit_and_answer(task, query, size).await?,
                () = sleep(UNCOMMITTED_WAIT_MAX), if !task.is_committed() => task = self.advance(task, Call::Commit, size).await?,
            }
        }
        Ok(task)
    }
}
