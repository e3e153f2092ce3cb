//! Test doubles: a plugin that lists its rows and misbehaves on request, and a shell that executes effects as the
//! broker does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use model::{Offset, PartitionIndex, Timestamp};
use plugin::state::{StateEntry, StateQuery};
use plugin::{
    Accumulated, Batch, BatchBuilder, CallError, Failure, Firing, FiringReason, Keying, Keys, KeysColumns, Output,
    OutputRow, Pane, Rejection, Row, Trap, TrapKind, WindowAggregator,
};
use streams::{
    ChangelogRecord, DeadLetter, DeadLetterSource, Effect, MemoryStore, Plugin, Refusal, Refused, ResultRow, Task,
    TaskOptions,
};

/// The plugin behaviour that a row triggers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Behaviour {
    Fold,
    RejectKey,
    TrapKey,
    Reject,
    Trap,
    Interrupt,
}

impl Behaviour {
    pub(crate) fn value(self) -> &'static [u8] {
        match self {
            Behaviour::Fold => b"fold",
            Behaviour::RejectKey => b"reject key",
            Behaviour::TrapKey => b"trap key",
            Behaviour::Reject => b"reject",
            Behaviour::Trap => b"trap",
            Behaviour::Interrupt => b"interrupt",
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) key: Option<&'static str>,
    pub(crate) time: i64,
    pub(crate) conduct: Behaviour,
}

pub(crate) fn event(key: &'static str, time: i64) -> Event {
    Event {
        key: Some(key),
        time,
        conduct: Behaviour::Fold,
    }
}

/// The events from `first` to `end`, each with its index as offset.
pub(crate) fn batch(events: &[Event], first: usize, end: usize) -> Batch {
    let mut builder = BatchBuilder::new(0, PartitionIndex::new(0), offset(first));
    for (index, event) in (first..).zip(&events[first..end]) {
        let key = event.key.map(str::as_bytes);
        let (time, value) = (Timestamp::from_millis(event.time), Some(event.conduct.value()));
        builder
            .push(offset(index), time, key, value, std::iter::empty())
            .expect("a test is small");
    }
    builder.finish()
}

pub(crate) fn offset(index: usize) -> Offset {
    Offset::new(i64::try_from(index).expect("a test is small"))
}

/// Fault settings and observations, shared between the test and the plugin.
#[derive(Debug, Default)]
pub(crate) struct PluginControls {
    /// Errors for the next `accumulate` calls. `None` succeeds.
    pub(crate) failures: Vec<Option<CallError>>,
    /// Trap when one of these windows (by start) is fired.
    pub(crate) trap_at_firing: Vec<i64>,
    /// Ask for a retry when any window is fired.
    pub(crate) retry_at_firing: bool,
    /// Trap when this accumulator is merged.
    pub(crate) trap_at_merging: Option<&'static str>,
    /// Leave the origins of results out.
    pub(crate) no_origins: bool,
    /// Give out no result for the first firing of a call.
    pub(crate) skip_first: bool,
    /// Give one accumulator too few.
    pub(crate) short_answer: bool,
    /// The observed firing reasons and accumulator bytes per call.
    pub(crate) reasons: Vec<FiringReason>,
    pub(crate) accumulator_bytes: Vec<usize>,
    pub(crate) merged_pairs: usize,
}

/// The accumulator is a text: the offsets of its rows, in the order in which they came, separated by commas.
#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) keyed: bool,
    pub(crate) wishes: Arc<Mutex<PluginControls>>,
}

impl Listing {
    pub(crate) fn wishing(wishes: &Arc<Mutex<PluginControls>>) -> Box<Listing> {
        Box::new(Listing {
            keyed: false,
            wishes: Arc::clone(wishes),
        })
    }
}

fn index(row: &Row<'_>) -> u32 {
    u32::try_from(row.index()).expect("a test is small")
}

fn rejecting(rows: &Batch, value: &[u8]) -> Vec<Rejection> {
    let bad = rows.rows().filter(|row| row.value() == Some(value));
    bad.map(|row| Rejection {
        row: index(&row),
        reason: format!("row {} asks for it", row.offset()),
    })
    .collect()
}

impl Keying for Listing {
    fn assign(&mut self, rows: &Batch) -> Result<Keys, Trap> {
        if let Some(row) = rows.rows().find(|row| row.value() == Some(Behaviour::TrapKey.value())) {
            return Err(Trap::new(TrapKind::Fault, format!("key of row {}", row.offset())));
        }
        let rejections = rejecting(rows, Behaviour::RejectKey.value());
        Ok(Keys::from_columns(
            KeysColumns {
                rejections,
                ..KeysColumns::default()
            },
            rows.len(),
        )?)
    }
}

impl WindowAggregator for Listing {
    fn keying(&mut self) -> Option<&mut dyn Keying> {
        if self.keyed { Some(self) } else { None }
    }

    fn accumulate(&mut self, rows: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError> {
        let mut wishes = self.wishes.lock().expect("no test panics while it holds the wishes");
        let brought = panes.iter().filter_map(|pane| pane.accumulator).map(<[u8]>::len).sum();
        wishes.accumulator_bytes.push(brought);
        if !wishes.failures.is_empty()
            && let Some(failure) = wishes.failures.remove(0)
        {
            return Err(failure);
        }
        for (conduct, kind) in [
            (Behaviour::Trap, TrapKind::Fault),
            (Behaviour::Interrupt, TrapKind::Interrupted),
        ] {
            if let Some(row) = rows.rows().find(|row| row.value() == Some(conduct.value())) {
                return Err(Trap::new(kind, format!("row {}", row.offset())).into());
            }
        }
        let rejections = rejecting(rows, Behaviour::Reject.value());
        let mut accumulators = Vec::new();
        for pane in panes {
            let mut list = pane.accumulator.unwrap_or_default().to_vec();
            for row in pane.rows {
                if rejections.iter().all(|rejection| rejection.row != *row) {
                    let separator = if list.is_empty() { "" } else { "," };
                    list.extend(format!("{separator}{}", rows.row(*row as usize).offset()).bytes());
                }
                if pane.each {
                    accumulators.push(Bytes::from(list.clone()));
                }
            }
            if !pane.each {
                accumulators.push(Bytes::from(list));
            }
        }
        if wishes.short_answer {
            accumulators.pop();
        }
        Ok(Accumulated {
            accumulators,
            rejections,
        })
    }

    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap> {
        let mut wishes = self.wishes.lock().expect("no test panics while it holds the wishes");
        wishes.merged_pairs += pairs.len();
        if let Some(bad) = wishes.trap_at_merging
            && pairs.iter().any(|(left, right)| left == bad || right == bad)
        {
            return Err(Trap::new(TrapKind::Fault, format!("merging {bad}")));
        }
        Ok(pairs
            .iter()
            .map(|(left, right)| Bytes::from([left, &b","[..], right].concat()))
            .collect())
    }

    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError> {
        if self.wishes.lock().unwrap().retry_at_firing {
            return Err(Failure::Retry("not now".into()).into());
        }

        let mut wishes = self.wishes.lock().expect("no test panics while it holds the wishes");
        wishes.reasons.extend(firings.iter().map(|firing| firing.reason));
        for (index, firing) in (0u32..).zip(firings) {
            if wishes.trap_at_firing.contains(&firing.window.start.millis()) {
                let reason = format!("window {}", firing.window.start);
                return Err(Trap::new(TrapKind::Fault, reason).into());
            }
            if index == 0 && wishes.skip_first {
                continue;
            }
            output.send(OutputRow {
                origin: (!wishes.no_origins).then_some(index),
                key: Some(Bytes::copy_from_slice(firing.key)),
                value: Some(Bytes::copy_from_slice(firing.accumulator)),
                ..OutputRow::default()
            })?;
        }
        Ok(())
    }
}

pub(crate) fn retry() -> Option<CallError> {
    Some(Failure::Retry("not now".into()).into())
}

/// A result as the tests look at it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Seen {
    pub(crate) key: String,
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) rows: String,
    pub(crate) timestamp: i64,
}

impl Seen {
    pub(crate) fn of(result: &ResultRow) -> Seen {
        let text = |bytes: &Option<Bytes>| String::from_utf8_lossy(bytes.as_deref().unwrap_or_default()).into_owned();
        Seen {
            key: text(&result.key),
            start: result.window.map_or(-1, |window| window.start.millis()),
            end: result.window.map_or(-1, |window| window.end.millis()),
            rows: text(&result.value),
            timestamp: result.timestamp.millis(),
        }
    }
}

/// The output and changelog that have been written.
#[derive(Default)]
pub(crate) struct Shell {
    pub(crate) results: Vec<Seen>,
    /// The row that triggered each result.
    pub(crate) causes: Vec<Option<Offset>>,
    pub(crate) dead: Vec<DeadLetter>,
    pub(crate) late: Vec<DeadLetter>,
    pub(crate) refusals: Vec<Refusal>,
    pub(crate) changelog: Vec<ChangelogRecord>,
    pub(crate) commits: usize,
    /// The largest commit, without its progress record.
    pub(crate) commit_bytes_max: usize,
    pub(crate) checkpoints: usize,
    pub(crate) yields: usize,
    /// The lengths of `results`, `dead`, `refusals` and `late` at the last commit.
    pub(crate) committed: [usize; 4],
    pub(crate) back_offs: Vec<u64>,
    pub(crate) stopped: Option<String>,
    pub(crate) store_failed: Option<String>,
}

impl Shell {
    /// Returns whether the task has yielded.
    pub(crate) fn execute(&mut self, task: &mut Task, effects: Vec<Effect>) -> bool {
        let yields = self.yields;
        for effect in effects {
            match effect {
                Effect::Deliver(delivery) => {
                    self.results.extend(delivery.results.iter().map(Seen::of));
                    self.causes.extend(delivery.results.iter().map(|result| result.cause));
                    self.dead.extend(delivery.dead_letters);
                    self.refusals.extend(delivery.refusals);
                    self.late.extend(delivery.late);
                }
                Effect::Commit(commit) => {
                    let bytes = commit.copy_changelog().skip(1).map(|it| it.size_bytes()).sum();
                    self.commit_bytes_max = self.commit_bytes_max.max(bytes);
                    self.changelog.extend(commit.copy_changelog());
                    self.commits += 1;
                    self.committed = [
                        self.results.len(),
                        self.dead.len(),
                        self.refusals.len(),
                        self.late.len(),
                    ];
                }
                Effect::Checkpoint => {
                    task.checkpoint(offset(self.changelog.len())).expect("the store works");
                    self.checkpoints += 1;
                }
                Effect::Yield => self.yields += 1,
                Effect::BackOff { wait, .. } => {
                    self.back_offs
                        .push(u64::try_from(wait.as_millis()).expect("a wait is short"));
                }
                Effect::Stop { reason } => self.stopped = Some(reason),
                Effect::StoreFailed { reason } => self.store_failed = Some(reason),
            }
        }
        self.yields > yields
    }

    /// Repeats a call until the task no longer yields.
    pub(crate) fn run(&mut self, task: &mut Task, call: impl Fn(&mut Task, &mut Vec<Effect>)) {
        for _ in 0..10_000 {
            let mut effects = Vec::new();
            call(task, &mut effects);
            if !self.execute(task, effects) {
                return;
            }
        }
        panic!("the task yields without progress");
    }

    /// Takes back the output since the last commit, as an aborted transaction would, and returns its results.
    pub(crate) fn abort(&mut self) -> Vec<Seen> {
        let [results, dead, refusals, late] = self.committed;
        self.late.truncate(late);
        self.dead.truncate(dead);
        self.refusals.truncate(refusals);
        self.causes.truncate(results);
        self.results.split_off(results)
    }

    /// The latest value for each key, without tombstones.
    pub(crate) fn compacted(&self) -> Vec<ChangelogRecord> {
        let last: BTreeMap<&Bytes, usize> = self
            .changelog
            .iter()
            .enumerate()
            .map(|(place, record)| (&record.key, place))
            .collect();
        let kept = self
            .changelog
            .iter()
            .enumerate()
            .filter(|(place, record)| last[&record.key] == *place);
        kept.map(|(_, record)| record)
            .filter(|record| record.value.is_some())
            .cloned()
            .collect()
    }

    pub(crate) fn dead_rows(&self) -> Vec<i64> {
        let rows = self.dead.iter().filter_map(|letter| match letter.source {
            DeadLetterSource::Row(offset) => Some(offset.get()),
            DeadLetterSource::Window(_) | DeadLetterSource::Result(_) => None,
        });
        rows.collect()
    }

    /// Offset and number of windows that refused it; 0 for a null key.
    pub(crate) fn refused_rows(&self) -> Vec<(i64, u32)> {
        let windows = |why| match why {
            Refused::NullKey | Refused::NullValue => 0,
            Refused::Late { windows, .. } => windows,
        };
        self.refusals
            .iter()
            .map(|refusal| (refusal.offset.get(), windows(refusal.why)))
            .collect()
    }
}

/// A task with this plugin, as the changelog left it.
pub(crate) fn restore(options: &TaskOptions, plugin: Box<Listing>, changelog: Vec<ChangelogRecord>) -> Task {
    Task::restore(
        options.clone(),
        Plugin::Aggregator(plugin),
        Box::new(MemoryStore::new()),
        changelog,
    )
    .expect("the changelog is sound")
}

pub(crate) fn listing() -> Plugin {
    Plugin::Aggregator(Box::<Listing>::default())
}

/// The open windows with their accumulators.
pub(crate) fn panes(task: &mut Task) -> Vec<StateEntry> {
    task.entries(&StateQuery::all("windows", usize::MAX))
        .expect("the store works")
        .entries
}

/// Feeds all events in one call.
pub(crate) fn feed(task: &mut Task, events: &[Event], shell: &mut Shell) {
    let first = usize::try_from(task.position().get()).expect("not negative");
    let rows = batch(events, first, events.len());
    shell.run(task, |task, effects| task.on_rows(&rows, offset(events.len()), effects));
}
