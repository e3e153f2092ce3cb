//! Tests sources of time, idle tasks, the order of two inputs and the history of tables.

use std::time::Duration;

use model::Timestamp;
use plugin::json_pairs::JsonPairs;
use plugin::state::{Clock, SharedState, StateQuery, Timer};
use plugin::{Batch, CallError, Output, OutputRow, Rejection, Transform, Trap, TrapKind};
use streams::trial::Trial;
use streams::{DeadLetterSource, Plugin, TaskOptions};

use crate::doubles::{Listing, PluginControls, Seen, listing};
use crate::models::Record;
use crate::operators::batch;

pub(crate) const NOW: i64 = 1_000_000;

pub(crate) fn trial(operation: &str, plugin: Plugin) -> Trial {
    let mut options = TaskOptions::of(&serde_json::from_str(operation).unwrap()).unwrap();
    (options.max_future_ms, options.limits.entries_per_row) = (Some(1_000), 5);
    Trial::new(options, plugin, Timestamp::from_millis(NOW)).unwrap()
}

/// Rows of the key `k`, from offset `first` on. An empty value is a tombstone.
pub(crate) fn rows(input: u32, first: i64, rows: &[(&str, i64)]) -> Batch {
    let record = |(offset, &(value, time)): (i64, &(&str, i64))| {
        let value = (!value.is_empty()).then(|| value.to_owned());
        Record {
            offset,
            input,
            key: Some("k"),
            value,
            time,
        }
    };
    batch(&(first..).zip(rows).map(record).collect::<Vec<_>>())
}

pub(crate) fn values(trial: &mut Trial) -> Vec<String> {
    trial
        .take()
        .results
        .iter()
        .map(|result| Seen::of(result).rows)
        .collect()
}

fn wait(trial: &mut Trial, millis: u64) -> Vec<String> {
    trial.wait(Duration::from_millis(millis)).unwrap();
    values(trial)
}

#[test]
fn an_idle_task_gains_the_idle_time_and_moves_only_to_close_something() {
    for window in [r#""tumbling","size_ms":100"#, r#""session","gap_ms":89"#] {
        let operation = format!(r#"{{"window":{{"type":{window},"grace_ms":0}},"emit":"final","idle_after_ms":30}}"#);
        let mut trial = trial(&operation, listing());
        trial.push(&rows(0, 0, &[("1", 10)])).unwrap();
        assert_eq!(
            (wait(&mut trial, 89), trial.task().stream_time()),
            (vec![], Some(Timestamp::from_millis(10)))
        );
        assert_eq!(wait(&mut trial, 1), ["0"]);
        assert_eq!((wait(&mut trial, 20_000), trial.task().deadline()), (vec![], None));
        trial.push(&rows(0, 1, &[("1", 5)])).unwrap();
        assert_eq!(trial.take().late.len(), 1);
        // The idle time counts from the last row, and stream time never overtakes the wall clock.
        trial.push(&rows(0, 2, &[("1", NOW + 20_500)])).unwrap();
        assert!(wait(&mut trial, 400).is_empty());
        assert_eq!(wait(&mut trial, 110), ["2"]);
    }
}

#[test]
fn an_idle_task_knows_that_nothing_is_open_after_closing_took_several_steps() {
    for window in [r#""tumbling","size_ms":100"#, r#""session","gap_ms":89"#] {
        let operation = format!(r#"{{"window":{{"type":{window},"grace_ms":0}},"emit":"final","idle_after_ms":30}}"#);
        let mut options = TaskOptions::of(&serde_json::from_str(&operation).unwrap()).unwrap();
        (options.limits.firings_per_call, options.limits.step_results) = (1, 1);
        let mut trial = Trial::new(options, listing(), Timestamp::from_millis(NOW)).unwrap();
        let record = |(offset, key)| Record {
            offset,
            input: 0,
            key: Some(key),
            value: Some("1".to_owned()),
            time: 10,
        };
        trial.push(&batch(&[(0, "a"), (1, "b"), (2, "c")].map(record))).unwrap();
        assert!(wait(&mut trial, 89).is_empty() && !trial.task().tally().has_closed_all);
        assert_eq!(wait(&mut trial, 1).len(), 3);
        assert!(trial.task().tally().has_closed_all, "{window}");
        assert_eq!((wait(&mut trial, 20_000), trial.task().deadline()), (vec![], None));
    }
}

#[test]
fn processing_time_ignores_timestamps_and_closes_windows_by_the_clock() {
    let window = r#""window":{"type":"tumbling","size_ms":100,"grace_ms":0},"emit":"final""#;
    let mut trial = trial(&format!(r#"{{{window},"time":"processing"}}"#), listing());
    trial.push(&rows(0, 0, &[("1", -1), ("1", i64::MAX)])).unwrap();
    assert!(wait(&mut trial, 99).is_empty());
    assert_eq!(wait(&mut trial, 1), ["0,1"]);
}

#[test]
fn two_inputs_are_merged_by_event_time_and_a_bad_time_holds_nothing_back() {
    let join = r#"{"join":{"type":"stream-table","with":"t","kind":"left","history_ms":99},"time":"field:t"}"#;
    let mut trial = trial(join, Plugin::Joiner(Box::new(JsonPairs)));
    let stream = rows(0, 0, &[(r#"{"t":1}"#, 90), (r#"{"t":5}"#, 90), (r#"{"t":8}"#, 90)]);
    let table = rows(
        1,
        0,
        &[(r#"{"t":9000000}"#, 0), ("{}", 0), (r#"{"t":5}"#, 0), (r#"{"t":9}"#, 0)],
    );
    trial.push_merged(&[&stream, &table]).unwrap();
    assert_eq!(
        values(&mut trial),
        [r#"[{"t":1},null]"#, r#"[{"t":5},{"t":5}]"#, r#"[{"t":8},{"t":5}]"#]
    );
    let counters = trial.task().counters();
    assert_eq!((counters.processed, counters.rejected, counters.future_rows), (7, 2, 1));
}

#[test]
fn a_table_forgets_what_is_older_than_its_history() {
    let join = r#"{"join":{"type":"stream-table","with":"t","kind":"left","history_ms":10}}"#;
    let mut trial = trial(join, Plugin::Joiner(Box::new(JsonPairs)));
    let stored = |trial: &mut Trial| trial.query(&StateQuery::all("table", 9)).unwrap().entries.len();
    trial
        .push(&rows(1, 0, &[("1", 1), ("2", 5), ("3", 20), ("4", 9)]))
        .unwrap();
    assert_eq!((trial.take().late.len(), stored(&mut trial)), (1, 2));
    trial.push(&rows(0, 0, &[("0", 10), ("0", 9)])).unwrap();
    assert_eq!(values(&mut trial), ["[0,2]", "[0,null]"]);
    assert_eq!(trial.task().tally().counts.partly_late, 1);
    trial.push(&rows(1, 4, &[("", 21)])).unwrap();
    trial.push(&rows(0, 2, &[("0", 31)])).unwrap();
    assert_eq!(stored(&mut trial), 3);
    trial.push(&rows(0, 3, &[("0", 32)])).unwrap();
    assert_eq!(stored(&mut trial), 0);
}

#[test]
fn a_row_with_too_many_partners_is_a_dead_letter_and_leaves_no_trace() {
    let join = r#"{"join":{"type":"stream-stream","with":"t","kind":"inner","before_ms":9,"after_ms":9,"grace_ms":0}}"#;
    let mut trial = trial(join, Plugin::Joiner(Box::new(JsonPairs)));
    trial
        .push(&rows(
            1,
            0,
            &[("1", 1), ("1", 2), ("1", 3), ("1", 4), ("1", 5), ("1", 6)],
        ))
        .unwrap();
    trial.push(&rows(0, 0, &[("7", 10), ("8", 15)])).unwrap();
    let output = trial.take();
    assert_eq!((output.results.len(), output.dead_letters.len()), (1, 1));
    assert!(output.dead_letters[0].reason.contains("more than 5 records"));
    assert_eq!(trial.query(&StateQuery::all("left", 9)).unwrap().entries.len(), 1);
}

#[test]
fn a_session_whose_result_traps_is_a_dead_letter_and_its_neighbours_are_not() {
    let controls = PluginControls {
        trap_at_firing: vec![20],
        ..PluginControls::default()
    };
    let plugin = Plugin::Aggregator(Listing::wishing(&std::sync::Arc::new(controls.into())));
    let mut trial = trial(
        r#"{"window":{"type":"session","gap_ms":1,"grace_ms":50},"emit":"final"}"#,
        plugin,
    );
    trial
        .push(&rows(0, 0, &[("1", 10), ("1", 20), ("1", 30), ("1", 500), ("1", 900)]))
        .unwrap();
    let output = trial.take();
    assert_eq!(
        Vec::from_iter(output.results.iter().map(|result| Seen::of(result).rows)),
        ["0", "2", "3"]
    );
    assert_eq!(output.dead_letters.len(), 1);
    assert!(matches!(output.dead_letters[0].source, DeadLetterSource::Window(window) if window.start.millis() == 20));
}

/// Stores each value for 50 ms, and sets a wall-clock timer with the value as its tag.
struct Reminders;

impl Transform for Reminders {
    fn transform(&mut self, rows: &Batch, state: &SharedState, _: &mut Output) -> Result<Vec<Rejection>, CallError> {
        let mut state = state.lock().unwrap();
        for row in rows.rows() {
            let (value, at) = (row.value().unwrap(), Timestamp::from_millis(state.now().millis() + 20));
            state.put("seen", value, b"", Some(50)).unwrap();
            let tag = String::from_utf8(value.to_vec()).unwrap();
            state
                .set_timer(&Timer {
                    clock: Clock::WallClock,
                    at,
                    key: "k".into(),
                    tag,
                })
                .unwrap();
        }
        Ok(Vec::new())
    }

    fn on_timers(&mut self, timers: &[Timer], state: &SharedState, output: &mut Output) -> Result<(), CallError> {
        for timer in timers {
            match timer.tag.as_str() {
                "trap" => return Err(Trap::new(TrapKind::Fault, "asked for").into()),
                "again" => state.lock().unwrap().set_timer(timer).unwrap(),
                tag => output.send(OutputRow {
                    value: Some(tag.to_owned().into()),
                    ..OutputRow::default()
                })?,
            }
        }
        Ok(())
    }
}

#[test]
fn timers_and_expiry_follow_the_wall_clock() {
    let mut trial = trial("{}", Plugin::Transform(Box::new(Reminders)));
    let stored = |trial: &mut Trial| trial.query(&StateQuery::all("seen", 9)).unwrap().entries.len();
    trial.push(&rows(0, 0, &[("a", 0), ("trap", 0), ("z", 0)])).unwrap();
    assert!(wait(&mut trial, 19).is_empty());
    assert_eq!(wait(&mut trial, 1), ["a", "z"]);
    assert_eq!((trial.task().counters().rejected, stored(&mut trial)), (1, 3));
    trial.push(&rows(0, 3, &[("a", 0)])).unwrap();
    assert_eq!((wait(&mut trial, 30), stored(&mut trial)), (vec!["a".to_owned()], 1));
    wait(&mut trial, 20_000);
    assert_eq!((stored(&mut trial), trial.task().deadline()), (0, None));
}

#[test]
fn a_timer_that_stays_due_does_not_keep_the_task_to_itself() {
    let mut trial = trial("{}", Plugin::Transform(Box::new(Reminders)));
    trial.push(&rows(0, 0, &[("again", 0)])).unwrap();
    trial.give_up_when(|| true);
    assert_eq!(
        trial.wait(Duration::from_millis(20)).unwrap_err().0,
        "the test takes too long"
    );
}

#[test]
fn a_time_that_was_never_set_does_not_count_as_disorder() {
    let operation = r#"{"window":{"type":"tumbling","size_ms":100,"grace_ms":0},"emit":"final"}"#;
    let (options, now) = (
        TaskOptions::of(&serde_json::from_str(operation).unwrap()).unwrap(),
        1_700_000_000_000,
    );
    let mut trial = Trial::new(options, listing(), Timestamp::from_millis(now)).unwrap();
    trial
        .push(&rows(0, 0, &[("1", now), ("1", 0), ("1", now - 700)]))
        .unwrap();
    assert_eq!(
        (trial.task().tally().counts.late, trial.task().tally().behind_ms),
        (2, 700)
    );
}
