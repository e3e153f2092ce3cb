//! Tests of future event times and of tasks that reject all of their input.

use model::Timestamp;
use streams::{Emit, TaskOptions, Tumbling, Windows};

use crate::doubles::{Behaviour, Event, Shell, event, feed, restore};

fn options(max_future_ms: Option<i64>) -> TaskOptions {
    let mut options = TaskOptions::new(Windows::Tumbling(Tumbling::new(100).unwrap()), 0, Emit::Update).unwrap();
    options.max_future_ms = max_future_ms;
    options
}

#[test]
fn a_row_beyond_the_bound_enters_no_window_and_closes_none() {
    let events = [event("k", 9000), event("k", 1000), event("k", 1011), event("k", 1010)];
    for (bound, dead, late, stream_time) in [
        (Some(10), vec![0, 2], 0, 1010),
        (None, vec![], 3, 9000),
        (Some(i64::MAX), vec![], 3, 9000),
    ] {
        let mut shell = Shell::default();
        let mut task = restore(&options(bound), Box::default(), vec![]);
        task.set_wall_clock(Timestamp::from_millis(1000));
        feed(&mut task, &events, &mut shell);
        assert_eq!(shell.dead_rows(), dead);
        assert_eq!(
            shell.results.last().unwrap().rows,
            if dead.is_empty() { "0" } else { "1,3" }
        );
        let restored = restore(&options(bound), Box::default(), shell.compacted());
        assert_eq!(
            (restored.counters().future_rows, restored.counters().late),
            (dead.len() as u64, late)
        );
        assert_eq!(restored.stream_time(), Some(Timestamp::from_millis(stream_time)));
    }
}

#[test]
fn a_task_is_rejecting_until_it_accepts_a_row() {
    let good = event("k", 1);
    for (bad, reason) in [
        (
            Event {
                conduct: Behaviour::Reject,
                ..good
            },
            "asks for it",
        ),
        (
            Event {
                conduct: Behaviour::Trap,
                ..good
            },
            "row",
        ),
        (Event { key: None, ..good }, "no key"),
        (event("k", -5), "event time"),
    ] {
        for (rows, expected) in [
            ("x", true),
            ("x.", false),
            (".xxxx", false),
            (".xxxxx", true),
            ("xxxxx.x", false),
        ] {
            let events: Vec<_> = rows
                .chars()
                .map(|row| if row == 'x' { &bad } else { &good })
                .cloned()
                .collect();
            let mut shell = Shell::default();
            feed(
                &mut restore(&options(None), Box::default(), vec![]),
                &events,
                &mut shell,
            );
            let task = restore(&options(None), Box::default(), shell.compacted());
            assert_eq!(
                task.rejections().is_persistent(task.counters().processed),
                expected,
                "{rows} {reason}"
            );
            assert!(task.rejections().last_reason.as_ref().unwrap().contains(reason));
        }
    }
}
