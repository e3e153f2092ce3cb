//! Feeds a case's input to a task, and crashes the task on request. A row's offset is its index among the rows of all inputs.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use model::{Offset, PartitionIndex, Timestamp};
use plugin::{Batch, BatchBuilder};

use super::CaseError;
use crate::changelog::ChangelogRecord;
use crate::store::MemoryStore;
use crate::task::{Delivery, Effect, Plugin, Task, TaskOptions, TaskState};

/// Whether the task loses its memory and its local store after each call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crashes {
    None,
    /// The commit interval is longer than the case, so each new task repeats all output.
    Uncommitted,
    /// Each call commits, so each new task continues from the changelog.
    Committed,
    /// The task is transactional, and crashes between the output of each call and its commit. Only committed output counts.
    Aborted,
}

pub(super) struct Row {
    pub input: u32,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub timestamp: i64,
    /// The index of the case's record that this row is, or derives from.
    pub origin: usize,
}

pub(super) struct Fed {
    pub task: Task,
    /// Output that was repeated after a crash counts once.
    pub deliveries: Vec<Delivery>,
    pub faults: Vec<String>,
    pub guest_calls: u64,
}

type NewPlugin<'a> = &'a mut dyn FnMut() -> Result<Plugin, CaseError>;

/// What outlives a task.
#[derive(Default)]
struct Written {
    changelog: Vec<ChangelogRecord>,
    deliveries: Vec<Delivery>,
    /// The number of deliveries before the last commit.
    committed: usize,
    /// The task crashes when it tries to commit.
    is_cut_off: bool,
}

pub(super) fn feed(
    options: &TaskOptions,
    input: &[Row],
    plugin: NewPlugin<'_>,
    cut: &mut dyn FnMut() -> usize,
    crashes: Crashes,
) -> Result<Fed, CaseError> {
    let mut options = options.clone();
    if crashes != Crashes::Committed {
        options.commit_interval = Duration::from_secs(1);
    }
    options.is_transactional = crashes == Crashes::Aborted;
    let mut restore = |changelog: &[ChangelogRecord]| {
        Task::restore(
            options.clone(),
            plugin()?,
            Box::new(MemoryStore::new()),
            changelog.to_vec(),
        )
        .map_err(|error| CaseError::Param("input", error.to_string()))
    };
    let (mut task, mut written) = (restore(&[])?, Written::default());
    let (mut calls, mut faults, mut guest_calls): (Vec<Range<usize>>, _, _) = (Vec::new(), Vec::new(), 0);
    let mut at = 0;
    while at < input.len() && *task.state() == TaskState::Running {
        // A call has rows of one input, so that the order of the case is kept.
        let same_input = input[at..].iter().take_while(|row| row.input == input[at].input);
        let rows = at..at + same_input.take(cut().max(1)).count();
        at = rows.end;
        written.is_cut_off = crashes == Crashes::Aborted;
        written.call(&mut task, input, rows.clone());
        calls.push(rows);
        let was_cut_off = std::mem::take(&mut written.is_cut_off);
        if crashes == Crashes::None || (!was_cut_off && *task.state() != TaskState::Running) {
            continue;
        }
        guest_calls += task.calls().guest_calls;
        let uncommitted = written.deliveries.split_off(written.committed);
        task = restore(&written.changelog)?;
        for rows in &calls {
            if offset(rows.end) > task.positions()[input[rows.start].input as usize] {
                written.call(&mut task, input, rows.clone());
            }
        }
        if !was_cut_off && written.deliveries[written.committed..] != uncommitted {
            faults.push(format!(
                "the output was repeated differently after a crash at input {at}"
            ));
        }
    }
    if crashes == Crashes::Aborted {
        written.run(&mut task, Task::flush);
        written.deliveries.truncate(written.committed);
    }
    Ok(Fed {
        guest_calls: guest_calls + task.calls().guest_calls,
        task,
        deliveries: written.deliveries,
        faults,
    })
}

impl Written {
    fn call(&mut self, task: &mut Task, input: &[Row], rows: Range<usize>) {
        let batch = batch(input, rows.clone());
        self.run(task, |task, effects| task.on_rows(&batch, offset(rows.end), effects));
    }

    fn run(&mut self, task: &mut Task, call: impl Fn(&mut Task, &mut Vec<Effect>)) {
        loop {
            let mut effects = Vec::new();
            call(task, &mut effects);
            let yields = effects.last() == Some(&Effect::Yield);
            for effect in effects {
                match effect {
                    Effect::Deliver(delivery) => self.deliveries.push(delivery),
                    Effect::Commit(_) if self.is_cut_off => return,
                    Effect::Commit(commit) => {
                        self.changelog.extend(commit.copy_changelog());
                        self.committed = self.deliveries.len();
                    }
                    Effect::Checkpoint => {
                        let written = task.checkpoint(offset(self.changelog.len()));
                        written.expect("a store in memory does not fail");
                    }
                    // The task's state tells the same.
                    Effect::Yield | Effect::BackOff { .. } | Effect::Stop { .. } | Effect::StoreFailed { .. } => {}
                }
            }
            if !yields {
                return;
            }
        }
    }
}

fn batch(input: &[Row], rows: Range<usize>) -> Batch {
    let mut builder = BatchBuilder::new(input[rows.start].input, PartitionIndex::new(0), offset(rows.start));
    for (index, row) in rows.clone().zip(&input[rows]) {
        let (key, value) = (row.key.as_deref(), row.value.as_deref());
        let time = Timestamp::from_millis(row.timestamp);
        let pushed = builder.push(offset(index), time, key, value, std::iter::empty());
        pushed.expect("a case is small");
    }
    builder.finish()
}

fn offset(index: usize) -> Offset {
    Offset::new(i64::try_from(index).expect("a case is small"))
}
