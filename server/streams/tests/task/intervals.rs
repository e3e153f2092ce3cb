//! Tests when a task commits, emits interval updates, writes its store and evicts panes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::{Monotonic, Timestamp};
use streams::definition::{Session, Sliding};
use streams::{DeadLetterSource, Definition, Emit, Restoration, Task, TaskOptions, Tumbling, Windows};

use crate::disk_store::DiskStore;
use crate::doubles::{Event, Listing, PluginControls, Shell, event, feed, listing, restore};

struct Run {
    task: Task,
    shell: Shell,
    store: DiskStore,
    events: Vec<Event>,
}

/// Windows of 10 ms. Updates every 100 ms, commits every second, checkpoints every 10 s.
fn options(emit: Emit) -> TaskOptions {
    let mut options = TaskOptions::new(Windows::Tumbling(Tumbling::new(10).unwrap()), 0, emit).unwrap();
    options.emit_interval = Duration::from_millis(100);
    options.commit_interval = Duration::from_secs(1);
    options
}

impl Run {
    fn new(options: TaskOptions) -> Run {
        let store = DiskStore::default();
        let restoration = Restoration::new(options, store.reopen()).unwrap();
        let mut task = restoration.finish(listing()).unwrap();
        task.set_clock(Monotonic::default());
        Run {
            task,
            shell: Shell::default(),
            store,
            events: Vec::new(),
        }
    }

    /// Feeds rows, or none, at a time. Returns the new results as `key=rows`.
    fn at(&mut self, now_ms: u64, rows: &[(&'static str, i64)]) -> Vec<String> {
        let before = self.shell.results.len();
        self.events.extend(rows.iter().map(|(key, time)| event(key, *time)));
        self.task.set_clock(Monotonic::from_millis(now_ms));
        match rows.is_empty() {
            true => self.shell.run(&mut self.task, Task::resume),
            false => feed(&mut self.task, &self.events, &mut self.shell),
        }
        let new = self.shell.results[before..].iter();
        new.map(|seen| format!("{}={}", seen.key, seen.rows)).collect()
    }

    fn deadline_ms(&self) -> Option<u128> {
        self.task.deadline().map(|it| it.since_start().as_millis())
    }
}

const NONE: [&str; 0] = [];

#[test]
fn results_leave_at_once_and_state_once_per_interval() {
    let mut run = Run::new(options(Emit::Update));
    assert_eq!(run.at(1, &[("a", 1)]), ["a=0"]);
    assert_eq!(run.at(999, &[("a", 2)]), ["a=0,1"]);
    assert_eq!((run.shell.commits, run.deadline_ms()), (0, Some(1_000)));
    run.at(1_000, &[]);
    assert_eq!(
        run.shell.changelog.len(),
        2,
        "the progress and the latest state of the pane"
    );
    assert_eq!((run.store.end(), run.deadline_ms()), (0, Some(10_000)));
    run.at(5_000, &[("a", 3)]);
    assert_eq!(
        run.shell.commits, 2,
        "a row after a quiet interval is committed at once"
    );
    run.at(10_000, &[]);
    assert_eq!((run.store.end(), run.deadline_ms()), (4, None));
}

#[test]
fn enough_changed_bytes_commit_early() {
    let mut options = options(Emit::Final);
    options.commit_after_bytes = 100;
    let mut run = Run::new(options);
    run.at(1, &[("a", 1), ("a", 1), ("a", 1)]);
    assert_eq!(run.shell.commits, 0);
    run.at(2, &[("b", 1)]);
    assert_eq!(run.shell.commits, 1);
}

#[test]
fn a_window_that_closes_before_its_first_commit_never_reaches_the_changelog() {
    let mut run = Run::new(options(Emit::Final));
    assert_eq!(run.at(1, &[("b", 1), ("a", 1), ("c", 10)]), ["a=1", "b=0"]);
    run.shell.run(&mut run.task, Task::flush);
    assert_eq!(run.shell.changelog.len(), 2, "the progress and the open pane");
    assert_eq!(run.store.reads(), 1, "only the progress was looked up");
}

#[test]
fn a_window_gets_one_update_per_interval_and_its_last_when_it_closes() {
    let mut run = Run::new(options(Emit::Interval));
    assert_eq!(run.at(10, &[("a", 1), ("b", 1), ("a", 2)]), NONE);
    assert_eq!(run.deadline_ms(), Some(100));
    assert_eq!(run.at(100, &[]), ["a=0,2", "b=1"]);
    assert_eq!(run.at(199, &[("a", 3)]), NONE);
    assert_eq!(run.at(200, &[("a", 4)]), ["a=0,2,3,4"]);
    assert_eq!(run.at(210, &[("b", 5), ("c", 10)]), ["b=1,5"]);
    assert_eq!(run.at(300, &[]), ["c=6"]);
    assert_eq!(run.at(400, &[]), NONE);
}

#[test]
fn an_update_that_was_committed_but_not_emitted_follows_the_restore() {
    let mut run = Run::new(options(Emit::Interval));
    run.at(100, &[("a", 1), ("b", 1)]);
    run.at(110, &[("b", 1)]);
    run.shell.run(&mut run.task, Task::commit_now);
    assert_eq!(run.shell.results.len(), 2, "a commit emits nothing");
    run.task = restore(&options(Emit::Interval), Box::default(), run.shell.compacted());
    assert_eq!(run.at(0, &[]), ["b=1,2"]);
}

fn transactional(emit: Emit) -> TaskOptions {
    TaskOptions {
        is_transactional: true,
        ..options(emit)
    }
}

#[test]
fn output_in_a_transaction_commits_soon_and_before_the_next_step() {
    let mut run = Run::new(transactional(Emit::Update));
    run.at(1, &[("a", 1)]);
    assert_eq!(run.shell.commits, 1, "the first output commits at once");
    run.at(50, &[("a", 2)]);
    assert_eq!((run.shell.commits, run.deadline_ms()), (1, Some(101)));
    run.at(101, &[("a", 3)]);
    assert_eq!((run.shell.committed[0], run.shell.results.len()), (2, 3));
    run.task.note_transaction_cost(Duration::from_millis(100));
    assert_eq!(run.deadline_ms(), Some(501));
    let restored = restore(&transactional(Emit::Update), Box::default(), run.shell.compacted());
    assert!(restored.tally().repeated_from.is_empty());

    let mut quiet = Run::new(transactional(Emit::Final));
    quiet.at(1, &[("a", 1)]);
    assert_eq!(
        quiet.deadline_ms(),
        Some(1_000),
        "state alone keeps the commit interval"
    );
}

#[test]
fn a_transaction_in_the_middle_of_an_emission_repeats_no_update() {
    let mut options = transactional(Emit::Interval);
    (options.limits.firings_per_call, options.limits.step_results) = (1, 1);
    let mut run = Run::new(options.clone());
    assert_eq!(run.at(100, &[("bb", 1)]), ["bb=0"]);
    assert_eq!(run.at(110, &[("c", 1), ("a", 1), ("d", 1), ("b", 1)]), NONE);
    run.task.set_clock(Monotonic::from_millis(200));
    for _ in 0..6 {
        let mut effects = Vec::new();
        run.task.resume(&mut effects);
        run.shell.execute(&mut run.task, effects);
        run.shell.abort();
        run.task = restore(&options, Box::default(), run.shell.compacted());
    }
    let keys = Vec::from_iter(run.shell.results.iter().map(|seen| seen.key.as_str()));
    assert_eq!(keys, ["bb", "a", "b", "c", "d"]);
}

#[test]
fn time_behind_an_open_transaction_is_not_idle_time() {
    let mut run = Run::new(TaskOptions {
        idle_after: Some(Duration::from_millis(100)),
        ..options(Emit::Final)
    });
    run.task.set_wall_clock(Timestamp::from_millis(1_000_000));
    run.at(1, &[("a", 1)]);
    run.task.set_clock(Monotonic::from_millis(200));
    run.shell.run(&mut run.task, Task::on_held_back);
    assert_eq!((run.shell.results.len(), run.deadline_ms()), (0, Some(300)));
    run.task.set_clock(Monotonic::from_millis(300));
    run.shell.run(&mut run.task, Task::on_idle);
    assert_eq!(run.shell.results.len(), 1);
}

fn sessions() -> TaskOptions {
    let (gap_ms, grace_ms, emit) = (10, 100, Emit::Interval);
    TaskOptions {
        definition: Definition::Session(Session { gap_ms, grace_ms, emit }),
        ..options(emit)
    }
}

#[test]
fn only_sessions_that_had_a_result_are_withdrawn() {
    let mut run = Run::new(sessions());
    assert_eq!(run.at(10, &[("a", 1), ("a", 2), ("a", 20)]), NONE);
    assert_eq!(run.deadline_ms(), Some(100));
    assert_eq!(run.at(100, &[]), ["a=0,1", "a=2"]);
    assert_eq!(run.at(150, &[("a", 2)]), NONE);
    assert_eq!(run.at(200, &[]), ["a=0,1,3"]);
    assert_eq!(run.at(300, &[("a", 11), ("a", 21)]), ["a=", "a=", "a=0,1,3,2,4,5"]);
    assert_eq!(run.at(400, &[]), NONE);
}

#[test]
fn a_session_that_was_emitted_just_before_a_crash_is_withdrawn_after_it() {
    let mut run = Run::new(sessions());
    assert_eq!(run.at(100, &[("a", 1)]), ["a=0"]);
    run.task = restore(&sessions(), Box::default(), run.shell.compacted());
    assert_eq!(run.at(0, &[("a", 2)]), ["a=0"]);
    assert_eq!(run.at(100, &[]), ["a=", "a=0,1"]);
}

#[test]
fn a_sliding_window_gets_one_update_per_interval_also_after_it_has_closed() {
    let (size_ms, grace_ms, emit) = (10, 0, Emit::Interval);
    let mut run = Run::new(TaskOptions {
        definition: Definition::Sliding(Sliding {
            size_ms,
            grace_ms,
            emit,
        }),
        ..options(emit)
    });
    assert_eq!(run.at(10, &[("a", 10), ("a", 10), ("b", 50)]), NONE);
    assert_eq!(run.at(100, &[]), ["a=0,1", "b=2"]);
    assert_eq!(run.at(200, &[]), NONE);
}

#[test]
fn a_waiting_update_that_traps_does_not_hold_back_the_others() {
    let mut run = Run::new(sessions());
    let wishes: Arc<Mutex<PluginControls>> = Arc::default();
    wishes.lock().unwrap().trap_at_firing.push(2);
    run.task = restore(&sessions(), Listing::wishing(&wishes), Vec::new());
    assert_eq!(run.at(0, &[("a", 1), ("b", 2), ("c", 3)]), NONE);
    assert_eq!(run.at(100, &[]), ["a=0", "c=2"]);
    assert!(matches!(&run.shell.dead[..], [letter] if matches!(letter.source, DeadLetterSource::Window(_))));
}

#[test]
fn a_flush_leaves_nothing_outstanding() {
    let mut options = options(Emit::Interval);
    (options.limits.firings_per_call, options.limits.step_results) = (1, 1);
    let mut run = Run::new(options);
    assert_eq!(run.at(1, &[("a", 1), ("b", 1)]), NONE);
    run.shell.run(&mut run.task, Task::flush);
    assert_eq!(
        (run.shell.results.len(), run.store.end(), run.deadline_ms()),
        (2, 3, None)
    );
}

#[test]
fn a_full_cache_evicts_the_least_recently_touched_panes() {
    const COLD: [&str; 12] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];
    let mut options = options(Emit::Final);
    options.cache_bytes = 900;
    let mut run = Run::new(options);
    for key in COLD {
        run.at(1, &[(key, 1), ("hot", 1)]);
    }
    assert!(run.shell.checkpoints > 0);
    let reads = run.store.reads();
    run.at(1, &[("hot", 1), ("l", 1)]);
    assert_eq!(run.store.reads(), reads);
    run.at(1, &[("a", 1)]);
    assert_eq!(run.store.reads(), reads + 1);
    let results = run.at(1, &[("z", 10)]);
    assert_eq!(
        (results.len(), &results[..2]),
        (13, &["a=0,26".to_owned(), "b=2".to_owned()][..])
    );
}

#[test]
fn much_state_in_memory_is_written_to_the_store_less_often_but_at_least_every_80_seconds() {
    for (count, due_ms) in [(420, 30_000), (1_300, 80_000)] {
        let mut options = options(Emit::Final);
        options.cache_bytes = 128 << 20;
        let mut run = Run::new(options);
        for key in (0..count).map(|key| &*format!("{key}{}", "k".repeat(60_000)).leak()) {
            run.at(1, &[(key, 1)]);
        }
        run.at(due_ms - 1, &[]);
        assert_eq!((run.store.end(), run.deadline_ms()), (0, Some(due_ms.into())));
        run.at(due_ms, &[]);
        assert_eq!((run.shell.checkpoints, run.deadline_ms()), (1, None));
    }
}
