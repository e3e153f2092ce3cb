//! Tests the sliding windows of keys with many rows: their cost, and that they equal those of quiet keys.

use std::sync::{Arc, Mutex};

use plugin::state::{StateEntry, StateQuery};
use proptest::prelude::*;
use streams::definition::Sliding;
use streams::{DeadLetterSource, Definition, Emit, Task, TaskOptions};

use crate::doubles::{Event, Listing, PluginControls, Shell, event, feed, restore};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 3_600_000;

fn options(size_ms: i64, grace_ms: i64) -> TaskOptions {
    emitting(Emit::Final, size_ms, grace_ms)
}

/// The clock of these tests stands still, so only a flush ends an interval.
fn emitting(emit: Emit, size_ms: i64, grace_ms: i64) -> TaskOptions {
    TaskOptions::for_definition(Definition::Sliding(Sliding {
        size_ms,
        grace_ms,
        emit,
    }))
}

/// Every key is busy from its first row.
fn always_busy(mut options: TaskOptions) -> TaskOptions {
    options.limits.quiet_key_rows = 0;
    options
}

/// The task writes the state that release 0.2.0 writes.
fn never_busy(mut options: TaskOptions) -> TaskOptions {
    options.limits.quiet_key_rows = usize::MAX;
    options
}

/// Feeds the rows of one key in four intervals, and then a row that closes all windows.
fn run(options: &TaskOptions, times: impl IntoIterator<Item = i64>, wishes: &Arc<Mutex<PluginControls>>) -> Shell {
    let events = times.into_iter().map(|time| event("a", HOUR_MS + time));
    let events: Vec<_> = events.chain([event("end", 2 * HOUR_MS)]).collect();
    let (mut task, mut shell) = (restore(options, Listing::wishing(wishes), Vec::new()), Shell::default());
    for quarter in 1..=4 {
        feed(&mut task, &events[..events.len() * quarter / 4], &mut shell);
        shell.run(&mut task, Task::flush);
    }
    shell
}

/// The rows and windows that are passed to the plugin, and the pairs that it merges.
fn plugin_work(options: &TaskOptions, times: impl ExactSizeIterator<Item = i64>) -> usize {
    let (rows, wishes) = (times.len(), Arc::default());
    let shell = run(options, times, &wishes);
    assert!(shell.dead.is_empty() && shell.refusals.is_empty() && shell.results.len() >= rows);
    rows + shell.results.len() + wishes.lock().unwrap().merged_pairs
}

fn assert_grows_at_most_15_times(work: impl Fn(i32) -> usize) {
    let [few, many] = [150, 1_500].map(work);
    println!("COUNTS {few} {many}");
    assert!(many <= 15 * few, "{few} became {many}");
}

#[test]
fn ten_times_the_rows_in_one_window_cost_at_most_15_times_the_work() {
    assert_grows_at_most_15_times(|rows| plugin_work(&options(MINUTE_MS, 0), (0..rows).map(|row| 10 * i64::from(row))));
}

#[test]
fn ten_times_the_rate_costs_at_most_15_times_the_work() {
    let times = |rows| (0..rows).map(move |row| 3 * MINUTE_MS * i64::from(row) / i64::from(rows));
    assert_grows_at_most_15_times(|rows| plugin_work(&options(MINUTE_MS, 0), times(rows)));
}

#[test]
fn ten_times_the_rate_costs_at_most_15_times_the_work_with_interval_updates() {
    let times = |rows| (0..rows).map(move |row| 3 * MINUTE_MS * i64::from(row) / i64::from(rows));
    assert_grows_at_most_15_times(|rows| plugin_work(&emitting(Emit::Interval, MINUTE_MS, 0), times(rows)));
}

#[test]
fn ten_times_the_rows_in_any_order_cost_at_most_15_times_the_work() {
    let times = |rows| (0..rows).map(move |row| 10 * i64::from(row * 577 % rows));
    assert_grows_at_most_15_times(|rows| plugin_work(&options(MINUTE_MS, MINUTE_MS), times(rows)));
}

#[test]
fn a_row_that_traps_in_merge_is_left_out_of_its_windows() {
    let wishes: Arc<Mutex<PluginControls>> = Arc::default();
    wishes.lock().unwrap().trap_at_merging = Some("20");
    let busy = run(&options(100, 0), 0..30, &wishes);
    assert_eq!((busy.dead_rows(), busy.dead.len()), (vec![20], 1));
    assert_eq!(busy.results, run(&never_busy(options(100, 0)), 0..30, &wishes).results);
}

#[test]
fn a_window_that_traps_in_merge_does_not_hold_back_the_others() {
    let wishes: Arc<Mutex<PluginControls>> = Arc::default();
    wishes.lock().unwrap().trap_at_merging = Some("0,1");
    let shell = run(&always_busy(options(10, 0)), 0..3, &wishes);
    let results: Vec<_> = shell.results.iter().map(|seen| seen.rows.as_str()).collect();
    assert_eq!(results, ["0", "0,1", "1,2", "2"]);
    let [letter] = &shell.dead[..] else {
        panic!("{:?}", shell.dead)
    };
    assert!(matches!(letter.source, DeadLetterSource::Window(window) if window.end.millis() == HOUR_MS + 2));
}

#[test]
fn an_interval_update_that_traps_in_merge_does_not_hold_back_the_others() {
    for last in [event("a", 6), event("end", HOUR_MS)] {
        let wishes: Arc<Mutex<PluginControls>> = Arc::default();
        wishes.lock().unwrap().trap_at_merging = Some("0,1");
        let options = always_busy(emitting(Emit::Interval, 1, 10));
        let (mut task, mut shell) = (
            restore(&options, Listing::wishing(&wishes), Vec::new()),
            Shell::default(),
        );
        feed(
            &mut task,
            &[event("a", 1), event("a", 1), event("a", 2), event("a", 5), last],
            &mut shell,
        );
        shell.run(&mut task, Task::flush);
        let results = Vec::from_iter(shell.results.iter().map(|seen| seen.rows.as_str()));
        assert!(results.starts_with(&["0,1"]) && results.contains(&"3"), "{results:?}");
        let [letter] = &shell.dead[..] else {
            panic!("{:?}", shell.dead)
        };
        assert!(matches!(letter.source, DeadLetterSource::Window(window) if window.start.millis() == 1));
    }
}

#[test]
fn only_rows_with_too_many_rows_in_reach_are_rejected() {
    let mut options = always_busy(options(100, 1_000));
    options.limits.entries_per_row = 4;
    let shell = run(&options, [0, 1, 2, 3, 4, 101, 102, 103, 104, 104, 3], &Arc::default());
    assert_eq!(shell.dead_rows(), [4, 5, 9, 10]);
}

#[test]
fn only_a_busy_key_writes_state_that_earlier_releases_refuse() {
    let is_refused = |rows| {
        let options = options(100, 0);
        let events: Vec<_> = (0..rows).map(|time| event("a", time)).collect();
        let (mut task, mut shell) = (restore(&options, Box::default(), Vec::new()), Shell::default());
        feed(&mut task, &events, &mut shell);
        shell.compacted().iter().any(|it| matches!(it.key[..], [2, 10, ..]))
    };
    assert_eq!([16, 17].map(is_refused), [false, true]);
}

fn open_windows(task: &mut Task, limit: usize) -> Vec<StateEntry> {
    let (mut query, mut windows) = (StateQuery::all("windows", limit), Vec::new());
    loop {
        let page = task.query(&query).unwrap();
        windows.extend(page.entries);
        let Some(next) = page.next else { return windows };
        query.cursor = Some(next);
    }
}

#[test]
fn a_query_of_many_rows_continues_on_the_next_page() {
    let events: Vec<_> = (0..20).map(|time| event(["a", "b"][time % 2], time as i64)).collect();
    let [mut busy, mut quiet] = [always_busy, never_busy].map(|kind| {
        let mut options = kind(options(100, 0));
        options.limits.call_bytes = 1_400;
        let mut task = restore(&options, Box::default(), Vec::new());
        feed(&mut task, &events, &mut Shell::default());
        task
    });
    assert!(busy.query(&StateQuery::all("windows", 100)).unwrap().next.is_some());
    assert_eq!(open_windows(&mut busy, 100), open_windows(&mut quiet, 100));
}

fn any_events() -> impl Strategy<Value = Vec<Event>> {
    let step = prop_oneof![20 => 0..3i64, 1 => 0..80i64];
    let disorder = prop_oneof![Just(0), 0..60i64];
    prop::collection::vec((prop::sample::select(&["a", "a", "b"][..]), step, disorder), 1..100).prop_map(|drawn| {
        let mut now = 0;
        let events = drawn.into_iter().map(|(key, step, disorder)| {
            now += step;
            event(key, (now - disorder).max(0))
        });
        events.chain([event("end", HOUR_MS)]).collect()
    })
}

proptest! {
    #[test]
    fn busy_keys_give_the_results_and_answers_of_quiet_keys_and_continue_their_state(
        (size_ms, grace_ms) in (1..40i64, 0..40i64),
        (emit, firings_per_call) in (prop_oneof![Just(Emit::Final), Just(Emit::Interval)], prop_oneof![1..5usize, Just(4_096)]),
        events in any_events(),
        (quiet_key_rows, cache_bytes) in (0..12usize, prop_oneof![0..20_000usize, Just(1 << 20)]),
        stops in prop::collection::vec((1..30usize, any::<bool>(), 1..20usize), 0..8),
    ) {
        let quiet_options = never_busy(emitting(emit, size_ms, grace_ms));
        let mut options = TaskOptions { cache_bytes, ..quiet_options.clone() };
        (options.limits.quiet_key_rows, options.limits.firings_per_call) = (quiet_key_rows, firings_per_call);
        let mut runs = [(); 2].map(|()| (restore(&quiet_options, Box::default(), Vec::new()), Shell::default()));
        let mut end = 0;
        for (stop, (rows, is_restored, limit)) in stops.into_iter().chain([(events.len(), false, 1)]).enumerate() {
            end = events.len().min(end + rows);
            for (task, shell) in &mut runs {
                feed(task, &events[..end], shell);
                shell.run(task, Task::flush);
            }
            let [(quiet, expected), (busy, shell)] = &mut runs;
            if is_restored || stop == 0 {
                *busy = restore(&options, Box::default(), shell.compacted());
            }
            prop_assert_eq!(&shell.results, &expected.results);
            prop_assert_eq!(busy.counters(), quiet.counters());
            prop_assert_eq!(open_windows(busy, limit), open_windows(quiet, usize::MAX));
        }
    }
}
