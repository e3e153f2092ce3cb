//! A task whose input other processors write moves its time only as far as it is allowed to.

use std::time::Duration;

use model::{Monotonic, Timestamp};
use streams::task::Upstream;
use streams::{Emit, Task, TaskOptions, Tumbling, Windows};

use crate::doubles::{Event, Shell, batch, event, offset, restore};

fn options() -> TaskOptions {
    TaskOptions {
        idle_after: Some(Duration::from_secs(1)),
        ..TaskOptions::new(Windows::Tumbling(Tumbling::new(10).unwrap()), 0, Emit::Final).unwrap()
    }
}

fn start(shell: &Shell, upstream: Upstream) -> Task {
    let mut task = restore(&options(), Box::default(), shell.changelog.clone());
    task.set_wall_clock(Timestamp::from_millis(1_000_000));
    task.set_clock(Monotonic::from_millis(0));
    task.set_upstream(upstream);
    task
}

fn feed(task: &mut Task, shell: &mut Shell, events: &[Event], first: usize, end: usize) {
    let rows = batch(events, first, end);
    shell.run(task, |task, effects| task.on_rows(&rows, offset(end), effects));
}

fn results(shell: &Shell) -> Vec<&str> {
    shell.results.iter().map(|it| it.rows.as_str()).collect()
}

#[test]
fn a_mark_releases_only_the_times_that_were_seen_before_it() {
    let events = [1, 15, 2, 35, 16].map(|time| event("k", time));
    let mut shell = Shell::default();
    let mut task = start(&shell, Upstream::Interleaved);
    feed(&mut task, &mut shell, &events, 0, 2);
    let mark = task.time_mark().unwrap();
    feed(&mut task, &mut shell, &events, 2, 4);
    assert!(shell.results.is_empty());
    task.release_time(mark);
    assert_eq!(task.deadline(), Some(Monotonic::from_millis(0)));
    feed(&mut task, &mut shell, &events, 4, 5);
    assert_eq!((results(&shell), task.counters().late), (vec!["0,2"], 0));

    // The highest time is committed, and follows once nothing is upstream.
    let mut task = start(&shell, Upstream::None);
    shell.run(&mut task, Task::resume);
    assert_eq!(results(&shell), ["0,2", "1,4"]);
    assert_eq!(
        (task.time_mark(), task.closed_time()),
        (None, Some(Timestamp::from_millis(35)))
    );
}

#[test]
fn the_clock_closes_nothing_until_no_processor_upstream_is_behind() {
    let mut shell = Shell::default();
    let mut task = start(&shell, Upstream::InOrder);
    feed(&mut task, &mut shell, &[event("k", 1)], 0, 1);
    task.set_clock(Monotonic::from_millis(5_000));
    shell.run(&mut task, Task::on_idle);
    assert!(shell.results.is_empty());
    assert_eq!(task.idle_deadline(), Some(Monotonic::from_millis(1_000)));
    task.allow_idle(None);
    shell.run(&mut task, Task::on_idle);
    assert_eq!(results(&shell), ["0"]);
}

#[test]
fn the_clock_does_not_overtake_a_result_that_is_owed() {
    let events = [1, 9].map(|time| event("k", time));
    let mut shell = Shell::default();
    let mut task = start(&shell, Upstream::InOrder);
    feed(&mut task, &mut shell, &events, 0, 1);

    task.set_clock(Monotonic::from_millis(5_000));
    task.allow_idle(Some(Timestamp::from_millis(9)));
    shell.run(&mut task, Task::on_idle);
    assert!(shell.results.is_empty());
    assert_eq!(task.idle_deadline(), Some(Monotonic::from_millis(6_000)));

    feed(&mut task, &mut shell, &events, 1, 2);
    task.set_clock(Monotonic::from_millis(10_000));
    task.allow_idle(Some(Timestamp::from_millis(19)));
    shell.run(&mut task, Task::on_idle);
    assert_eq!(results(&shell), ["0,1"]);
    assert_eq!(task.stream_time(), Some(Timestamp::from_millis(19)));
}
