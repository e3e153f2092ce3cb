//! Tests that no instance of a plugin gets a row twice.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use deployment::operation::{EmitSpec, Operation, WindowSpec};
use model::Offset;
use plugin::state::SharedState;
use plugin::{
    Accumulated, Batch, CallError, Firing, Output, OutputRow, Pane, Rejection, Transform, Trap, WindowAggregator,
};
use streams::{Definition, MemoryStore, Plugin, Task, TaskOptions};

use crate::doubles::{Behaviour, Listing, Shell, event, feed};
use crate::operators::Bursts;

/// Wraps a plugin, and panics at a row that it remembers.
struct Remembering<P> {
    inner: P,
    seen: BTreeSet<Offset>,
    restarts: Arc<AtomicUsize>,
}

impl<P> Remembering<P> {
    fn new(inner: P, restarts: &Arc<AtomicUsize>) -> Self {
        Remembering {
            inner,
            seen: BTreeSet::new(),
            restarts: Arc::clone(restarts),
        }
    }

    fn see(&mut self, rows: &Batch) {
        for row in rows.rows() {
            assert!(self.seen.insert(row.offset()), "row {} came twice", row.offset());
        }
    }

    fn restart(&mut self) {
        self.seen.clear();
        self.restarts.fetch_add(1, Ordering::Relaxed);
    }
}

impl<P: Transform> Transform for Remembering<P> {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        self.see(rows);
        self.inner.transform(rows, state, output)
    }

    fn forget(&mut self) {
        self.restart();
    }

    fn restarts_to_forget(&self) -> bool {
        true
    }
}

impl WindowAggregator for Remembering<Listing> {
    fn accumulate(&mut self, rows: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError> {
        self.see(rows);
        self.inner.accumulate(rows, panes)
    }

    fn forget(&mut self) {
        self.restart();
    }

    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap> {
        self.inner.merge(pairs)
    }

    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError> {
        self.inner.fire(firings, output)
    }
}

/// Changes the state for each row that it accepts.
struct Storing;

impl Transform for Storing {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let mut rejections = Vec::new();
        for (index, row) in (0u32..).zip(rows.rows()) {
            if row.value() == Some(Behaviour::Reject.value()) {
                rejections.push(Rejection {
                    row: index,
                    reason: "bad".into(),
                });
                continue;
            }

            state
                .lock()
                .unwrap()
                .put("ids", b"last", &index.to_be_bytes(), None)
                .unwrap();
            output.send(OutputRow {
                origin: Some(index),
                ..OutputRow::default()
            })?;
        }
        Ok(rejections)
    }
}

/// Feeds 200 rows. Every tenth has this behaviour.
fn run(options: TaskOptions, plugin: Plugin, conduct: Behaviour, interval_ms: i64) -> Shell {
    let mut events = Vec::from_iter((0..200).map(|index| event("k", index * interval_ms)));
    for event in events.iter_mut().skip(5).step_by(10) {
        event.conduct = conduct;
    }

    let mut task = Task::restore(options, plugin, Box::new(MemoryStore::new()), []).unwrap();
    let mut shell = Shell::default();
    feed(&mut task, &events, &mut shell);
    assert_eq!(task.position(), Offset::new(200));
    shell
}

#[test]
fn many_rejections_cost_one_restart_and_no_other_row() {
    let restarts = Arc::new(AtomicUsize::new(0));
    let plugin = Plugin::Transform(Box::new(Remembering::new(Storing, &restarts)));
    let shell = run(
        TaskOptions::for_definition(Definition::Transform),
        plugin,
        Behaviour::Reject,
        0,
    );

    assert_eq!((shell.results.len(), shell.dead.len()), (180, 20));
    assert_eq!(restarts.load(Ordering::Relaxed), 1);
}

#[test]
fn a_transform_forgets_rejected_writes_and_calls_that_pass_a_timer() {
    for (conduct, interval_ms, expected) in [(Behaviour::Reject, 0, 21), (Behaviour::Fold, 1_000, 1)] {
        let restarts = Arc::new(AtomicUsize::new(0));
        let plugin = Plugin::Transform(Box::new(Remembering::new(Bursts, &restarts)));
        run(
            TaskOptions::for_definition(Definition::Transform),
            plugin,
            conduct,
            interval_ms,
        );

        assert_eq!(restarts.load(Ordering::Relaxed), expected, "{conduct:?}");
    }
}

#[test]
fn an_aggregator_restarts_after_a_failed_call_but_not_after_a_full_one() {
    for window in [WindowSpec::Global {}, WindowSpec::Session { gap_ms: 5, grace_ms: 0 }] {
        let operation = Operation {
            window: Some(window),
            emit: Some(EmitSpec::Update),
            ..Operation::default()
        };
        let mut options = TaskOptions::of(&operation).unwrap();
        options.limits.firings_per_call = 7;

        for (conduct, letters) in [(Behaviour::Fold, 0), (Behaviour::Trap, 20)] {
            let restarts = Arc::new(AtomicUsize::new(0));
            let plugin = Plugin::Aggregator(Box::new(Remembering::new(Listing::default(), &restarts)));
            let shell = run(options.clone(), plugin, conduct, 10);

            assert_eq!(shell.dead.len(), letters);
            assert_eq!(restarts.load(Ordering::Relaxed) > 0, letters > 0);
        }
    }
}
