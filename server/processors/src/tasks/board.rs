//! The shared status of all tasks on this node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use deployment::ProcessorName;
use deployment::pipeline::PipelineName;
use deployment::report::{ReportKey, TaskAssignment, TaskReport};
use deployment::running::{TaskPhase, TaskStatus};
use deployment::sink::SinkProgress;
use deployment::stage::StageProgress;
use model::{BrokerId, Monotonic, Offset, PartitionIndex, TopicPartition};
use plugin::state::{QueryError, StatePage, StateQuery};
use streams::{Refusal, Refused, Rejections, Task};
use tokio::sync::watch;

use super::queries::Queries;
use client::clock::monotonic;

/// A task that has failed for this long is a fault of the cluster.
const STUCK_AFTER: Duration = Duration::from_secs(60);
/// A task restores and may run for a moment between two attempts. After this long without a failure, it has recovered.
const RECOVERED_AFTER: Duration = Duration::from_secs(10);
/// A task at its quota works and waits in turns. It counts as slowed down for this long after a wait.
const THROTTLED_FOR: Duration = Duration::from_secs(10);

/// The latest series of failures of a task.
#[derive(Clone, Copy, Default)]
struct Failures {
    first: Option<Monotonic>,
    /// When the task last left the phase of backing off. `None` during that phase.
    retried: Option<Monotonic>,
}

impl Failures {
    fn note(&mut self, is_backing_off: bool, now: Monotonic) {
        if !is_backing_off {
            self.retried.get_or_insert(now);
        } else if self.retried.take().is_some_and(|at| now.since(at) >= RECOVERED_AFTER) || self.first.is_none() {
            self.first = Some(now);
        }
    }

    fn is_stuck(self, now: Monotonic) -> bool {
        self.retried.is_none() && self.first.is_some_and(|at| now.since(at) >= STUCK_AFTER)
    }
}

/// The status entry of one task.
pub(super) struct TaskEntry {
    status: Mutex<TaskStatus>,
    failures: Mutex<Failures>,
    /// The key of the quota that the task has last waited for, and when.
    quota: Mutex<Option<(&'static str, Monotonic)>>,
    /// The input, then the right side of a join.
    pub(super) inputs: Vec<TopicPartition>,
    /// `None` for an entry that stands for no task.
    assignment: Mutex<Option<TaskAssignment>>,
    /// Results that became dead letters since the task started.
    results: Mutex<Rejections>,
    pub(super) queries: Queries,
    /// Counts phase changes. Shared with the board.
    changes: watch::Sender<u64>,
}

impl TaskEntry {
    /// Ignores lock poisoning, because a panic cannot leave partial values.
    fn lock(&self) -> MutexGuard<'_, TaskStatus> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn results(&self) -> MutexGuard<'_, Rejections> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn status(&self) -> TaskStatus {
        let is_stuck = self.failures().is_stuck(monotonic());
        let quota = *self.quota.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = quota.filter(|(_, at)| monotonic().since(*at) < THROTTLED_FOR);
        TaskStatus {
            is_stuck,
            quota: recent.map(|(key, _)| key.to_owned()),
            ..self.lock().clone()
        }
    }

    /// Notes that the task waits for a quota. Returns whether it has done so before.
    pub(super) fn note_quota(&self, key: &'static str) -> bool {
        let mut quota = self.quota.lock().unwrap_or_else(PoisonError::into_inner);
        quota.replace((key, monotonic())).is_some()
    }

    fn failures(&self) -> MutexGuard<'_, Failures> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The position of the last commit.
    pub(super) fn position(&self) -> Option<Offset> {
        self.lock().position
    }

    pub(super) fn has_stopped(&self) -> bool {
        matches!(self.lock().phase, TaskPhase::Stopped { .. })
    }

    pub(super) fn set_held(&self, is_held: bool) {
        if let Some(stage) = &mut self.lock().stage {
            stage.is_held = is_held;
        }
    }

    pub(super) fn set_awaits_table(&self, awaits_table: bool, replayed: Option<&PipelineName>) {
        if let Some(stage) = &mut self.lock().stage {
            stage.awaits_table = awaits_table;
            stage.awaits_replay_of = replayed.filter(|_| awaits_table).map(ToString::to_string);
        }
    }

    /// Changes the status of a sink's task.
    pub(super) fn show_sink(&self, change: impl FnOnce(&mut TaskStatus, &mut SinkProgress)) {
        let mut status = self.lock();
        let mut progress = status.sink.take().unwrap_or_default();
        change(&mut status, &mut progress);
        status.sink = Some(progress);
    }

    pub(super) fn set_phase(&self, phase: TaskPhase) {
        self.set_held(false);
        let is_backing_off = matches!(phase, TaskPhase::BackingOff { .. });
        self.failures().note(is_backing_off, monotonic());
        self.lock().phase = phase;
        self.changes.send_modify(|changes| *changes += 1);
    }

    fn assignment(&self) -> MutexGuard<'_, Option<TaskAssignment>> {
        self.assignment.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn assign(&self, assignment: TaskAssignment) {
        if self.assignment().replace(assignment) != Some(assignment) {
            self.changes.send_modify(|changes| *changes += 1);
        }
    }

    /// The last known end offset of each input.
    pub(super) fn ends(&self) -> [Option<Offset>; 2] {
        let status = self.lock();
        [status.end_offset, status.right_end_offset]
    }

    pub(super) fn set_end(&self, input: usize, end: Offset) {
        let mut status = self.lock();
        *(if input == 0 {
            &mut status.end_offset
        } else {
            &mut status.right_end_offset
        }) = Some(end);
    }

    pub(super) fn set_restored(&self, progress: Option<(Offset, Offset)>) {
        self.lock().restore = progress;
    }

    pub(super) fn note_skipped(&self, rows: &[Refusal]) {
        let mut status = self.lock();
        for row in rows.iter().filter(|row| row.input == 0) {
            match row.why {
                Refused::NullKey => status.last_null_key = Some(row.offset),
                Refused::Late { .. } => status.last_late = Some(row.offset),
                Refused::NullValue => {}
            }
        }
    }

    /// Whether the task has begun or ceased to reject everything since its status was published.
    pub(super) fn hides_change_of_rejecting(&self, task: &Task) -> bool {
        self.rejecting(task).0 != self.lock().is_rejecting
    }

    /// Whether the task rejects all recent rows or results, and the most telling reason.
    fn rejecting(&self, task: &Task) -> (bool, Option<String>) {
        let results = self.results();
        let sources = [task.rejections(), &*results];
        let persistent = sources
            .into_iter()
            .find(|source| source.is_persistent(task.counters().processed));
        let reason = persistent
            .into_iter()
            .chain(sources)
            .find_map(|source| source.last_reason.clone());
        (persistent.is_some(), reason)
    }

    /// Publishes the task's current status. `refused` is the number of results that the output topic has rejected since
    /// the task started.
    pub(super) fn show(&self, task: &Task, refused: u64) {
        let (counters, calls, rejecting) = (task.counters(), task.calls(), self.rejecting(task));
        let mut status = self.lock();
        status.position = Some(task.position());
        // An unknown end stays unknown. The position in its place would show a lag of 0.
        let at_least = |end: Option<Offset>, position| end.and(end.max(position));
        status.end_offset = at_least(status.end_offset, status.position);
        status.right_position = task.positions().get(1).copied();
        status.right_end_offset = at_least(status.right_end_offset, status.right_position);
        (status.stream_time, status.closed_time) = (task.stream_time(), task.closed_time());
        status.processed = counters.processed;
        status.late = counters.late;
        status.null_keys = counters.null_keys;
        status.rejected = counters.rejected + refused;
        status.future_rows = counters.future_rows;
        (status.is_rejecting, status.last_rejection) = rejecting;
        status.guest_calls = calls.guest_calls;
        status.traps = calls.traps;
        let has_new_phase = status.tally.closing != task.tally().closing;
        status.tally.clone_from(task.tally());
        let earlier = status.stage.take().unwrap_or_default();
        status.stage = task.stage_progress().map(|stage| StageProgress {
            is_held: earlier.is_held,
            awaits_table: earlier.awaits_table,
            awaits_replay_of: earlier.awaits_replay_of.clone(),
            ..stage
        });
        drop(status);

        // The other tasks of the pipeline wait for this report.
        if has_new_phase {
            self.changes.send_modify(|changes| *changes += 1);
        }
    }
}

type Tasks = BTreeMap<PartitionIndex, Arc<TaskEntry>>;

/// All tasks of this node.
pub(crate) struct TaskBoard {
    broker: BrokerId,
    entries: Mutex<BTreeMap<ProcessorName, Tasks>>,
    changes: watch::Sender<u64>,
    /// The generation of deployments up to which tasks have been started and stopped.
    reconciled: watch::Sender<u64>,
}

impl TaskBoard {
    pub(crate) fn new(broker: BrokerId) -> Self {
        TaskBoard {
            broker,
            entries: Mutex::default(),
            changes: watch::Sender::new(0),
            reconciled: watch::Sender::new(0),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ProcessorName, Tasks>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The tasks of a processor, by partition.
    pub(crate) fn of(&self, name: &ProcessorName) -> Vec<TaskStatus> {
        let entries = self.lock();
        let tasks = entries.get(name).into_iter().flat_map(Tasks::values);
        tasks.map(|entry| entry.status()).collect()
    }

    pub(super) fn all(&self) -> Vec<Arc<TaskEntry>> {
        self.lock().values().flat_map(Tasks::values).cloned().collect()
    }

    /// Reads the state of a task.
    pub(crate) fn query(
        &self,
        name: &ProcessorName,
        partition: PartitionIndex,
        query: StateQuery,
    ) -> impl Future<Output = Result<StatePage, QueryError>> + use<> {
        let task = self.lock().get(name).and_then(|tasks| tasks.get(&partition).cloned());
        async move {
            let task =
                task.ok_or_else(|| QueryError::Unavailable("the task is moving to another broker".to_owned()))?;
            let mut changes = task.changes.subscribe();
            let mut answer = std::pin::pin!(task.queries.ask(query));
            // The task may start over while the query waits.
            loop {
                if task.status().phase == TaskPhase::Restoring {
                    return Err(super::queries::unavailable("is restoring its state"));
                }
                tokio::select! {
                    answer = &mut answer => return answer,
                    _ = changes.changed() => {}
                }
            }
        }
    }

    /// What other brokers need to know of the tasks.
    pub(crate) fn reports(&self) -> BTreeMap<ReportKey, TaskReport> {
        let mut reports = BTreeMap::new();
        for (name, tasks) in self.lock().iter() {
            for (&partition, task) in tasks {
                let Some(assignment) = *task.assignment() else { continue };
                let key = ReportKey {
                    name: name.clone(),
                    partition,
                    broker: self.broker,
                };
                reports.insert(
                    key,
                    TaskReport {
                        assignment,
                        status: task.status(),
                    },
                );
            }
        }
        reports
    }

    /// Subscribes to changes other than those of positions and counts.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Creates the status entry for a starting task.
    pub(super) fn add(
        &self,
        name: &ProcessorName,
        partition: PartitionIndex,
        inputs: Vec<TopicPartition>,
        phase: TaskPhase,
    ) -> Arc<TaskEntry> {
        let entry = Arc::new(TaskEntry {
            status: Mutex::new(TaskStatus::new(partition, self.broker, phase)),
            failures: Mutex::default(),
            quota: Mutex::default(),
            inputs,
            assignment: Mutex::default(),
            results: Mutex::default(),
            queries: Queries::default(),
            changes: self.changes.clone(),
        });
        self.lock()
            .entry(name.clone())
            .or_default()
            .insert(partition, entry.clone());
        self.changes.send_modify(|changes| *changes += 1);
        entry
    }

    /// Removes a task that no longer runs on this node.
    pub(super) fn remove(&self, name: &ProcessorName, partition: PartitionIndex) {
        let mut entries = self.lock();
        if let Some(tasks) = entries.get_mut(name) {
            tasks.remove(&partition);
            if tasks.is_empty() {
                entries.remove(name);
            }
        }
        drop(entries);
        self.changes.send_modify(|changes| *changes += 1);
    }

    /// Shows a task that cannot start yet as restoring, unless the board has an entry for it.
    pub(super) fn add_awaited(&self, name: &ProcessorName, partition: PartitionIndex) {
        let is_shown = self
            .lock()
            .get(name)
            .is_some_and(|tasks| tasks.contains_key(&partition));
        if !is_shown {
            let entry = self.add(name, partition, Vec::new(), TaskPhase::Restoring);
            entry.queries.close();
        }
    }

    /// Removes deleted processors.
    pub(super) fn keep_only(&self, is_deployed: impl Fn(&ProcessorName) -> bool) {
        self.lock().retain(|name, _| is_deployed(name));
    }

    pub(super) fn set_reconciled(&self, generation: u64) {
        self.reconciled.send_replace(generation);
    }

    /// Changes when the metadata or the deployments do, or the node's lease has ended, even if the generation stays the same.
    pub(super) fn reconciliations(&self) -> watch::Receiver<u64> {
        self.reconciled.subscribe()
    }

    /// Returns when all tasks deployed up to this generation have started or failed to start.
    pub(crate) async fn settled(&self, generation: u64) {
        let mut reconciled = self.reconciled.subscribe();
        let mut changes = self.changes.subscribe();
        if reconciled
            .wait_for(|reconciled| *reconciled >= generation)
            .await
            .is_err()
        {
            return;
        }
        loop {
            changes.mark_unchanged();
            if !self.is_restoring() || changes.changed().await.is_err() {
                return;
            }
        }
    }

    fn is_restoring(&self) -> bool {
        let entries = self.lock();
        let mut tasks = entries.values().flat_map(Tasks::values);
        tasks.any(|entry| entry.lock().phase == TaskPhase::Restoring)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_stuck_after_a_minute_of_failures_without_a_recovery() {
        let mut failures = Failures::default();
        let events = [
            (0, true),
            (30, false),
            (31, true),
            (61, true),
            (62, false),
            (63, true),
            (64, false),
            (74, true),
        ];
        let stuck = events.map(|(second, is_backing_off)| {
            let now = Monotonic::from_start(Duration::from_secs(second));
            failures.note(is_backing_off, now);
            failures.is_stuck(now)
        });
        assert_eq!(stuck, [false, false, false, true, false, true, false, false]);
    }
}
