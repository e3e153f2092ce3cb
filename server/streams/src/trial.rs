//! Runs one task in memory, with a clock that moves only on request. It lets users try a module without deploying it.

use std::time::Duration;

use model::{Monotonic, Offset, Timestamp};
use plugin::Batch;
use plugin::state::{StatePage, StateQuery};

use crate::store::MemoryStore;
use crate::task::{Delivery, Effect, Plugin, QueryError, RestoreError, Task, TaskOptions};

/// How often one call may yield. Only a plugin that keeps its own timers due comes near it.
const STEPS_MAX: usize = 1_000;
/// The most results, dead letters and late rows that are held until they are taken, and the size of their keys and values.
pub(crate) const HELD_MAX: usize = 1_000_000;
pub(crate) const HELD_BYTES_MAX: usize = 256 << 20;

/// The task cannot go on. A deployed task would stop or back off.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TrialError(pub String);

pub struct Trial {
    task: Task,
    started_at: Timestamp,
    elapsed: Duration,
    held: Delivery,
    held_bytes: usize,
    is_overdue: Box<dyn Fn() -> bool>,
}

impl Trial {
    /// The task's wall clock starts at `now`.
    ///
    /// # Errors
    /// If the plugin does not fit the definition.
    pub fn new(mut options: TaskOptions, plugin: Plugin, now: Timestamp) -> Result<Self, RestoreError> {
        options.limits.commit_bytes =
            usize::try_from(*deployment::records::StateSettings::COMMIT_BYTES.end()).unwrap_or(usize::MAX);
        options.keeps_late_rows = true;
        Ok(Trial {
            task: Task::restore(options, plugin, Box::new(MemoryStore::new()), [])?,
            started_at: now,
            elapsed: Duration::ZERO,
            held: Delivery::default(),
            held_bytes: 0,
            is_overdue: Box::new(|| false),
        })
    }

    /// Sets a condition that is checked between steps and ends the trial.
    pub fn give_up_when(&mut self, is_overdue: impl Fn() -> bool + 'static) {
        self.is_overdue = Box::new(is_overdue);
    }

    /// Processes rows of one input. Their offsets must be above those of its earlier rows.
    ///
    /// # Errors
    /// If the task fails.
    pub fn push(&mut self, rows: &Batch) -> Result<(), TrialError> {
        self.push_merged(&[rows])
    }

    /// Processes one batch of each input, in the order in which a deployed task would.
    ///
    /// # Errors
    /// If the task fails, or has no such input.
    pub fn push_merged(&mut self, batches: &[&Batch]) -> Result<(), TrialError> {
        if batches
            .iter()
            .any(|batch| batch.input() as usize >= self.task.positions().len())
        {
            return Err(TrialError("only a join has a right side".to_owned()));
        }
        let with_next = |batch: &&'_ Batch| Some(batch.rows().last()?.offset().plus(1));
        let mut inputs: Vec<(&Batch, Offset)> = batches
            .iter()
            .filter_map(|batch| Some((*batch, with_next(batch)?)))
            .collect();
        // Each call uses up a batch.
        for _ in 0..inputs.len() {
            self.run(|task, effects| task.on_inputs(&inputs, effects))?;
            inputs.retain(|(batch, next)| self.task.positions()[batch.input() as usize] < *next);
            if inputs.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Lets time pass without a row. Interval updates, wall-clock timers and idle windows become due.
    ///
    /// # Errors
    /// If the task fails.
    pub fn wait(&mut self, duration: Duration) -> Result<(), TrialError> {
        self.set_clocks();
        self.elapsed = self.elapsed.saturating_add(duration);
        self.run(Task::on_idle)
    }

    /// Emits the interval updates that are not due yet.
    ///
    /// # Errors
    /// If the task fails.
    pub fn flush(&mut self) -> Result<(), TrialError> {
        self.run(Task::flush)
    }

    /// Takes the output so far.
    pub fn take(&mut self) -> Delivery {
        self.held_bytes = 0;
        std::mem::take(&mut self.held)
    }

    /// # Errors
    /// See [`Task::query`].
    pub fn query(&mut self, query: &StateQuery) -> Result<StatePage, QueryError> {
        self.task.query(query)
    }

    #[must_use]
    pub fn task(&self) -> &Task {
        &self.task
    }

    fn set_clocks(&mut self) {
        let elapsed_ms = i64::try_from(self.elapsed.as_millis()).unwrap_or(i64::MAX);
        let now = self
            .started_at
            .millis()
            .saturating_add(elapsed_ms)
            .min(crate::window::TIME_MS_MAX);
        self.task.set_wall_clock(Timestamp::from_millis(now));
        self.task.set_clock(Monotonic::default().plus(self.elapsed));
    }

    fn run(&mut self, call: impl Fn(&mut Task, &mut Vec<Effect>)) -> Result<(), TrialError> {
        self.set_clocks();
        for _ in 0..STEPS_MAX {
            let mut effects = Vec::new();
            call(&mut self.task, &mut effects);
            let is_done = effects.last() != Some(&Effect::Yield);
            effects.into_iter().try_for_each(|effect| self.execute(effect))?;
            if is_done {
                return Ok(());
            }
            if (self.is_overdue)() {
                return Err(TrialError("the test takes too long".to_owned()));
            }
        }
        Err(TrialError(
            "the task does not come to an end; does a timer set itself again?".to_owned(),
        ))
    }

    fn execute(&mut self, effect: Effect) -> Result<(), TrialError> {
        match effect {
            Effect::Deliver(delivery) => self.hold(delivery),
            Effect::Commit(_) | Effect::Yield => Ok(()),
            Effect::Checkpoint => self
                .task
                .checkpoint(Offset::ZERO)
                .map_err(|error| TrialError(error.to_string())),
            Effect::BackOff { reason, .. } | Effect::Stop { reason } | Effect::StoreFailed { reason } => {
                Err(TrialError(reason))
            }
        }
    }

    fn hold(&mut self, delivery: Delivery) -> Result<(), TrialError> {
        let parts = delivery.results.iter().flat_map(|result| [&result.key, &result.value]);
        self.held_bytes += parts.flatten().map(bytes::Bytes::len).sum::<usize>();
        let held = &mut self.held;
        held.results.extend(delivery.results);
        held.dead_letters.extend(delivery.dead_letters);
        held.late.extend(delivery.late);
        held.refusals.extend(delivery.refusals);
        if held.results.len() + held.dead_letters.len() + held.late.len() > HELD_MAX || self.held_bytes > HELD_BYTES_MAX
        {
            return Err(TrialError(format!(
                "the output exceeds {HELD_MAX} records or {HELD_BYTES_MAX} bytes"
            )));
        }
        Ok(())
    }
}
