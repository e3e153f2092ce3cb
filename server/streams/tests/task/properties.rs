//! Tests that committed output matches the oracle for any input, batching and crash point.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Monotonic, Timestamp};
use plugin::Batch;
use plugin::state::{KeyRange, StateQuery};
use proptest::prelude::*;
use streams::{Effect, Emit, Hopping, Limits, Restoration, Task, TaskEpoch, TaskOptions, TaskState, Tumbling, Windows};

use crate::disk_store::DiskStore;
use crate::doubles::{Behaviour, Event, Listing, Seen, Shell, batch, feed, offset, panes, restore};
use crate::oracle::{Expected, Rules, expected};

fn any_event() -> impl Strategy<Value = Event> {
    // The long keys differ only after the prefix by which the cache sorts.
    let rare = prop::sample::select(&["", "a\0", "a key of 17 bytes", "a key of 17 byteZ"][..]).prop_map(Some);
    let key = prop_oneof![8 => Just(Some("a")), 6 => Just(Some("b")), 6 => rare, 1 => Just(None)];
    let conduct = prop_oneof![
        20 => Just(Behaviour::Fold),
        1 => Just(Behaviour::RejectKey),
        1 => Just(Behaviour::TrapKey),
        1 => Just(Behaviour::Reject),
        1 => Just(Behaviour::Trap),
        1 => Just(Behaviour::Interrupt),
    ];
    (key, conduct).prop_map(|(key, conduct)| Event { key, time: 0, conduct })
}

/// Advancing event times, including out-of-order, late and negative times and occasional jumps.
fn any_events() -> impl Strategy<Value = Vec<Event>> {
    let step = prop_oneof![10 => 0..4i64, 4 => -6..0i64, 2 => -40..-10i64, 1 => 20..60i64];
    prop::collection::vec((any_event(), step), 0..60).prop_map(|steps| {
        let mut now = 0;
        let mut events = Vec::new();
        for (event, step) in steps {
            events.push(Event {
                time: now + step,
                ..event
            });
            now = now.max(now + step);
        }
        events
    })
}

fn any_rules(emits: &'static [Emit]) -> impl Strategy<Value = Rules> {
    (1..12i64, 1..12i64, 0..8i64, prop::sample::select(emits)).prop_map(|(size, advance, grace, emit)| Rules {
        size,
        advance: advance.min(size),
        grace,
        emit,
    })
}

fn options(rules: Rules) -> TaskOptions {
    let windows = if rules.advance == rules.size {
        Windows::Tumbling(Tumbling::new(rules.size).unwrap())
    } else {
        Windows::Hopping(Hopping::new(rules.size, rules.advance).unwrap())
    };
    let mut options = TaskOptions::new(windows, rules.grace, rules.emit).unwrap();
    options.limits = Limits {
        traps_per_step: 10_000,
        ..Limits::default()
    };
    options
}

fn check(expected: &Expected, shell: &Shell) -> Result<(), TestCaseError> {
    prop_assert_eq!(&shell.results, &expected.results);
    for (cause, expected) in shell.causes.iter().zip(&expected.causes) {
        // A result that was still due when the task was restored has lost its cause.
        prop_assert!(cause.is_none_or(|cause| cause.get() == *expected));
    }
    check_rejections(expected, shell)
}

fn check_rejections(expected: &Expected, shell: &Shell) -> Result<(), TestCaseError> {
    prop_assert_eq!(shell.dead_rows(), &expected.dead[..]);
    prop_assert_eq!(shell.refused_rows(), &expected.refused[..]);
    Ok(())
}

/// Interval updates must be true intermediate results, in order, and end with the last one of each window.
fn check_updates(expected: &Expected, shell: &Shell) -> Result<(), TestCaseError> {
    let by_pane = |results: &[Seen]| {
        let mut panes: BTreeMap<_, Vec<Seen>> = BTreeMap::new();
        for seen in results {
            panes
                .entry((seen.start, seen.key.clone()))
                .or_default()
                .push(seen.clone());
        }
        panes
    };
    let (all, mut emitted) = (by_pane(&expected.results), by_pane(&shell.results));
    prop_assert!(all.keys().eq(emitted.keys()), "{:?}", emitted);
    for (all, emitted) in all.values().zip(emitted.values_mut()) {
        // A commit in the middle of an emission does not record how far it got.
        emitted.dedup();
        let mut later = all.iter();
        prop_assert!(emitted.iter().all(|seen| later.any(|it| it == seen)), "{:?}", emitted);
        prop_assert_eq!(emitted.last(), all.last());
    }
    check_rejections(expected, shell)
}

/// One call into the task.
#[derive(Clone, Debug)]
struct Step {
    rows: usize,
    elapsed_ms: u64,
    crash: Option<Crash>,
    /// The node's memory budget can resize the cache before any call.
    cache_bytes: Option<usize>,
}

#[derive(Clone, Debug)]
struct Crash {
    /// The number of effects that are executed first.
    after: usize,
    store: StoreFate,
}

#[derive(Clone, Copy, Debug)]
enum StoreFate {
    Kept,
    /// A checkpoint that was about to run has written its panes, but not its offset.
    Torn,
    /// The task moves to another node, which finds a compacted changelog.
    Lost,
}

fn any_steps() -> impl Strategy<Value = Vec<Step>> {
    let store = prop::sample::select(&[StoreFate::Kept, StoreFate::Torn, StoreFate::Lost][..]);
    let crash = (0..5usize, store).prop_map(|(after, store)| Crash { after, store });
    let cache_bytes = prop::option::weighted(0.2, prop::sample::select(&[1, 600, 1 << 20][..]));
    let step = (0..15usize, 0..8u64, prop::option::weighted(0.25, crash), cache_bytes);
    let step = step.prop_map(|(rows, elapsed_ms, crash, cache_bytes)| Step {
        cache_bytes,
        rows,
        elapsed_ms,
        crash,
    });
    prop::collection::vec(step, 1..30)
}

/// Small limits and intervals, so that every kind of commit, yield and eviction happens.
fn any_options() -> impl Strategy<Value = (Rules, TaskOptions)> {
    let size = |small: std::ops::Range<usize>| prop_oneof![small, Just(1 << 20)];
    let calls = (1..8usize, 1..4usize, size(0..100), size(1..5));
    let bytes = (size(0..200), size(0..400), size(0..4_000));
    let intervals = [0..20u64, 0..20u64, 0..40u64].prop_map(|it| it.map(Duration::from_millis));
    let rules = any_rules(&[Emit::Update, Emit::Final, Emit::Interval]);
    (rules, calls, bytes, intervals, any::<[u64; 2]>()).prop_map(|(rules, calls, bytes, intervals, hash_key)| {
        let mut options = options(rules);
        let (per_row, limits) = (options.definition.folds_per_row(), &mut options.limits);
        (
            limits.rows_per_call,
            limits.firings_per_call,
            limits.call_bytes,
            limits.step_results,
        ) = calls;
        // Large enough for the panes of any one row.
        limits.commit_bytes = 256 * per_row + bytes.0;
        (options.commit_after_bytes, options.cache_bytes) = (bytes.1, bytes.2);
        [
            options.emit_interval,
            options.commit_interval,
            options.checkpoint_interval,
        ] = intervals;
        options.hash_key = hash_key;
        (rules, options)
    })
}

/// A task and everything that outlives it.
struct World {
    options: TaskOptions,
    shell: Shell,
    store: DiskStore,
    now: Monotonic,
    /// The results that were written and then not committed.
    aborted: Vec<Seen>,
}

impl World {
    fn restore(&self) -> Task {
        let mut restoration = Restoration::new(self.options.clone(), self.store.reopen()).unwrap();
        for record in &self.shell.changelog[self.store.end()..] {
            restoration.apply(record.clone()).unwrap();
        }
        restoration.committed(offset(self.shell.changelog.len())).unwrap();
        let plugin = Listing {
            keyed: true,
            ..Listing::default()
        };
        let mut task = restoration
            .finish(streams::Plugin::Aggregator(Box::new(plugin)))
            .unwrap();
        task.set_clock(self.now);
        task
    }

    fn step(&mut self, mut task: Task, events: &[Event], step: &Step) -> Task {
        self.now = self.now.plus(Duration::from_millis(step.elapsed_ms));
        task.set_clock(self.now);
        if let Some(bytes) = step.cache_bytes {
            task.set_cache_bytes(bytes);
        }
        let first = usize::try_from(task.position().get()).unwrap();
        let end = events.len().min(first + step.rows);
        // The call brings rows from before the position too, as a read of whole batches does.
        let rows = batch(events, first.saturating_sub(3), end);
        let mut effects = Vec::new();
        match step.rows {
            0 if step.elapsed_ms == 0 => task.flush(&mut effects),
            0 if step.elapsed_ms == 1 => task.commit_now(&mut effects),
            0 => task.resume(&mut effects),
            _ => task.on_rows(&rows, offset(end), &mut effects),
        }
        assert_eq!(*task.state(), TaskState::Running);
        let Some(crash) = &step.crash else {
            self.shell.execute(&mut task, effects);
            return task;
        };
        let lost = effects.split_off(crash.after.min(effects.len()));
        self.shell.execute(&mut task, effects);
        match crash.store {
            StoreFate::Torn if lost.first() == Some(&Effect::Checkpoint) => {
                self.store.tear_next_checkpoint();
                task.checkpoint(offset(self.shell.changelog.len())).unwrap_err();
            }
            StoreFate::Kept | StoreFate::Torn => {}
            StoreFate::Lost => (self.store, self.shell.changelog) = (DiskStore::default(), self.shell.compacted()),
        }
        let aborted = self.shell.abort();
        self.options.epoch = TaskEpoch::new(self.options.epoch.get() + 1);
        let task = self.restore();
        // A broker commits the start position before the first row. This world does not.
        if !aborted.is_empty() && !self.shell.changelog.is_empty() {
            assert!(task.tally().repeated_from[0] <= task.position().get());
        }
        self.aborted.extend(aborted);
        task
    }

    /// Processes the remaining events and follows the task's deadlines until it has none.
    fn finish(&mut self, task: &mut Task, events: &[Event]) {
        feed(task, events, &mut self.shell);
        // At most a commit and a checkpoint, before and after an emission.
        for _ in 0..=5 {
            let Some(deadline) = task.deadline() else { return };
            self.now = self.now.max(deadline);
            task.set_clock(self.now);
            self.shell.run(task, Task::resume);
        }
        panic!("the task never comes to rest");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn the_task_does_what_the_rules_say_however_rows_are_cut(
        events in any_events(),
        rules in any_rules(&[Emit::Update, Emit::Final]),
        cuts in prop::collection::vec(1..20usize, 1..10),
        rows_per_call in 1..20usize,
    ) {
        let expected = expected(&events, rules);
        let mut options = options(rules);
        options.limits.rows_per_call = rows_per_call;
        let mut task = restore(&options, Box::new(Listing { keyed: true, ..Listing::default() }), vec![]);
        let mut shell = Shell::default();
        let mut cuts = cuts.iter().cycle();
        let mut first = 0;
        while first < events.len() {
            let end = events.len().min(first + cuts.next().unwrap());
            feed(&mut task, &events[..end], &mut shell);
            first = end;
        }
        check(&expected, &shell)?;
        let causes: Vec<i64> = shell.causes.iter().map(|cause| cause.unwrap().get()).collect();
        prop_assert_eq!(causes, expected.causes);
        prop_assert_eq!(task.counters(), expected.counters);
        prop_assert_eq!(task.stream_time(), expected.stream_time.map(Timestamp::from_millis));
        let panes: Vec<_> = panes(&mut task).into_iter().map(|pane| {
            let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
            let place = (pane.window.unwrap().start.millis(), text(&pane.key));
            (place, (text(&pane.value.unwrap()), pane.timestamp.unwrap().millis()))
        }).collect();
        prop_assert_eq!(panes, expected.open.into_iter().collect::<Vec<_>>());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn crashes_between_effects_lose_and_repeat_nothing_that_was_committed(
        events in any_events(),
        (rules, options) in any_options(),
        steps in any_steps(),
    ) {
        let expected = expected(&events, rules);
        let (shell, store, now, aborted) = Default::default();
        let mut world = World { options, shell, store, now, aborted };
        let mut task = world.restore();
        for step in &steps {
            task = world.step(task, &events, step);
        }
        world.finish(&mut task, &events);
        let World { options, shell, aborted, .. } = &world;
        match rules.emit {
            Emit::Interval => check_updates(&expected, shell)?,
            Emit::Update | Emit::Final => check(&expected, shell)?,
        }
        prop_assert!(shell.commit_bytes_max <= options.limits.commit_bytes);
        prop_assert_eq!(shell.committed[0], shell.results.len(), "results without a commit");
        let true_results: BTreeSet<_> = expected.results.iter().collect();
        for seen in aborted {
            prop_assert!(true_results.contains(seen), "{:?} was written before a crash, and is wrong", seen);
        }
        let mut pages = StateQuery { keys: KeyRange::only(b"a"), ..StateQuery::all("windows", 2) };
        let mut paged = Vec::new();
        loop {
            let page = task.entries(&pages).unwrap();
            paged.extend(page.entries);
            let Some(next) = page.next else { break };
            pages.cursor = Some(next);
        }
        prop_assert_eq!(paged, panes(&mut task).into_iter().filter(|pane| pane.key == "a").collect::<Vec<_>>());
        // The store and the compacted changelog each have the whole state.
        prop_assert_eq!(world.store.end(), shell.changelog.len());
        let open = panes(&mut task);
        prop_assert_eq!(open.len(), expected.open.len());
        for mut restored in [world.restore(), restore(options, Box::default(), shell.compacted())] {
            prop_assert_eq!((restored.counters(), restored.position()), (expected.counters, offset(events.len())));
            let (counts, it) = (restored.tally().counts, expected.counters);
            prop_assert_eq!(
                [counts.read(), counts.late, counts.rejected, counts.without_key, counts.used],
                [it.processed, it.late_rows, it.rejected, it.null_keys, it.processed - it.late_rows - it.rejected - it.null_keys]
            );
            prop_assert_eq!(&panes(&mut restored), &open);
            let mut after = Shell::default();
            after.run(&mut restored, Task::resume);
            prop_assert_eq!(after.results, []);
        }
    }
}

#[test]
fn an_empty_read_moves_the_position_past_a_gap() {
    let rules = FIVES;
    let mut task = restore(&options(rules), Box::default(), vec![]);
    let empty: Batch = batch(&[], 0, 0);
    let mut shell = Shell::default();
    shell.run(&mut task, |task, effects| task.on_rows(&empty, offset(7), effects));
    assert_eq!(
        restore(&options(rules), Box::default(), shell.changelog).position(),
        offset(7)
    );
    let mut effects = Vec::new();
    task.on_rows(&empty, offset(7), &mut effects);
    assert_eq!(effects, [], "nothing has moved");
}

const FIVES: Rules = Rules {
    size: 5,
    advance: 5,
    grace: 0,
    emit: Emit::Update,
};

#[test]
fn a_run_after_a_flush_repeats_nothing() {
    let event = Event {
        key: Some("a"),
        time: 1,
        conduct: Behaviour::Fold,
    };
    let (events, mut shell) = (vec![event; 3], Shell::default());
    let start = |shell: &Shell| restore(&options(FIVES), Box::default(), shell.changelog.clone());
    let mut task = start(&shell);
    feed(&mut task, &events[..1], &mut shell);
    shell.run(&mut task, Task::flush);
    let commits = shell.commits;
    task = start(&shell);
    shell.run(&mut task, Task::resume);
    shell.run(&mut task, Task::flush);
    assert_eq!((shell.commits, start(&shell).tally().repeated_from.len()), (commits, 0));
    feed(&mut task, &events, &mut shell);
    task = start(&shell);
    assert_eq!(task.tally().repeated_from, [3]);
    feed(&mut task, &[&events[..], &events[..]].concat(), &mut shell);
    task = start(&shell);
    assert_eq!((task.position().get(), &task.tally().repeated_from[..]), (6, &[3][..]));
}

#[test]
fn deleted_offsets_count_once_the_position_has_passed_them() {
    let (mut task, mut shell) = (restore(&options(FIVES), Box::default(), vec![]), Shell::default());
    let empty: Batch = batch(&[], 0, 0);
    for (gap, next, deleted) in [(2..5, 2, 0), (2..7, 7, 5), (9..10, 12, 6)] {
        task.note_deleted(0, offset(gap.start)..offset(gap.end));
        shell.run(&mut task, |task, effects| task.on_rows(&empty, offset(next), effects));
        let restored = restore(&options(FIVES), Box::default(), shell.changelog.clone());
        assert_eq!(restored.tally().counts.deleted_unread, deleted);
    }
}
