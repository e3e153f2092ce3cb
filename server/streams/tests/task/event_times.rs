//! Tests fast clocks where time decides nothing, and tombstones that have no event time.

use model::{Offset, Timestamp};
use plugin::json_pairs::JsonPairs;
use plugin::state::StateQuery;
use streams::task::TOMBSTONE_RUN_MAX;
use streams::trial::Trial;
use streams::{Definition, MemoryStore, Plugin, Task, TaskOptions};

use crate::clocks::{NOW, rows, trial, values};
use crate::doubles::{Shell, listing};
use crate::operators::Bursts;

const BY_FIELD: &str = r#""time":"field:t""#;

fn pairs() -> Plugin {
    Plugin::Joiner(Box::new(JsonPairs))
}

fn join(settings: &str) -> Trial {
    let operation = format!(r#"{{"join":{{"type":"stream-table","with":"t","kind":"left"{settings}}},{BY_FIELD}}}"#);
    trial(&operation, pairs())
}

#[test]
fn a_row_from_a_fast_clock_is_applied_where_nothing_closes() {
    const FAST: i64 = NOW + 120_000;
    for (operation, plugin, timestamps) in [
        (r#"{"table":{}}"#, Plugin::None, [FAST, NOW]),
        (r#"{"rekey":{"field":""}}"#, Plugin::None, [FAST, NOW]),
        (
            r#"{"join":{"type":"stream-table","with":"t","kind":"left"}}"#,
            pairs(),
            [FAST, NOW],
        ),
        (
            r#"{"join":{"type":"table-table","with":"t","kind":"left"}}"#,
            pairs(),
            [NOW, NOW],
        ),
        (r#"{"window":{"type":"global"},"emit":"update"}"#, listing(), [NOW, NOW]),
    ] {
        let mut trial = trial(operation, plugin);
        trial.push(&rows(0, 0, &[("1", FAST), ("2", NOW)])).unwrap();
        let results = trial.take().results;
        let found = Vec::from_iter(results.iter().map(|it| it.timestamp.millis()));
        assert_eq!(
            (found, trial.task().counters().rejected),
            (timestamps.to_vec(), 0),
            "{operation}"
        );
    }
}

#[test]
fn a_tombstone_without_an_event_time_makes_no_row_late() {
    let window = |kind| format!(r#""window":{{"type":{kind},"grace_ms":0}},"emit":"final","#);
    let streams =
        r#""join":{"type":"stream-stream","with":"t","kind":"inner","before_ms":9,"after_ms":9,"grace_ms":0},"#;
    let versions = r#""join":{"type":"stream-table","with":"t","kind":"inner","history_ms":9},"#;
    for (operation, plugin, input, stream_time) in [
        (window(r#""tumbling","size_ms":9"#), listing(), 0, Some(2)),
        (window(r#""session","gap_ms":9"#), listing(), 0, Some(2)),
        (window(r#""sliding","size_ms":9"#), listing(), 0, Some(2)),
        (r#""table":{"history_ms":9},"#.to_owned(), Plugin::None, 0, Some(2)),
        (streams.to_owned(), pairs(), 0, Some(2)),
        (versions.to_owned(), pairs(), 1, None),
        (String::new(), Plugin::Transform(Box::new(Bursts)), 0, Some(2)),
    ] {
        let mut trial = trial(&format!("{{{operation}{BY_FIELD}}}"), plugin);
        let load = [(r#"{"t":1}"#, NOW), ("", NOW), (r#"{"t":2}"#, NOW)];
        trial.push(&rows(input, 0, &load)).unwrap();
        let found = (trial.task().stream_time(), trial.task().counters().late);
        assert_eq!(found, (stream_time.map(Timestamp::from_millis), 0), "{operation}");
    }
}

#[test]
fn a_row_that_is_written_after_a_tombstone_without_an_event_time_replaces_it() {
    // The second case has true timestamps, and the last row is out of order.
    for (timestamps, is_deleted) in [([NOW; 3], false), ([1, 5, 2], true)] {
        let load = [
            (r#"{"t":1}"#, timestamps[0]),
            ("", timestamps[1]),
            (r#"{"t":2}"#, timestamps[2]),
        ];
        let mut table = trial(&format!(r#"{{"table":{{"history_ms":9}},{BY_FIELD}}}"#), Plugin::None);
        table.push(&rows(0, 0, &load)).unwrap();
        let entries = table.query(&StateQuery::all("table", 9)).unwrap().entries;
        assert_eq!(entries.iter().all(|it| it.value.is_none()), is_deleted);

        let mut join = join(r#","history_ms":9"#);
        join.push(&rows(1, 0, &load)).unwrap();
        join.push(&rows(0, 0, &[(r#"{"t":1000500}"#, NOW)])).unwrap();
        assert_eq!(values(&mut join)[0].ends_with("null]"), is_deleted);
    }
}

#[test]
fn a_tombstone_without_an_event_time_is_merged_by_its_timestamp_or_before_the_next_row() {
    let stream = rows(0, 0, &[(r#"{"t":3}"#, NOW), (r#"{"t":6}"#, NOW), (r#"{"t":9}"#, NOW)]);
    for (timestamp, partners) in [(5, [Some(1), None, Some(8)]), (NOW, [Some(1), Some(1), Some(8)])] {
        let mut join = join("");
        let table = rows(1, 0, &[(r#"{"t":1}"#, 1), ("", timestamp), (r#"{"t":8}"#, 8)]);
        join.push_merged(&[&stream, &table]).unwrap();
        let partner = |pair: &String| serde_json::from_str::<serde_json::Value>(pair).unwrap()[1]["t"].as_i64();
        assert_eq!(Vec::from_iter(values(&mut join).iter().map(partner)), partners);
    }
}

#[test]
fn times_that_grow_to_ten_digits_need_a_unit() {
    let load = rows(0, 0, &[(r#"{"t":999999999}"#, NOW), (r#"{"t":1000000000}"#, NOW)]);
    for kind in [r#""table":{},"#, ""] {
        for (unit, stream_time) in [("", 999_999_999), (":ms", 1_000_000_000)] {
            let operation = serde_json::from_str(&format!(r#"{{{kind}"time":"field:t{unit}"}}"#)).unwrap();
            let plugin = match kind {
                "" => Plugin::Transform(Box::new(Bursts)),
                _ => Plugin::None,
            };
            let options = TaskOptions::of(&operation).unwrap();
            let mut trial = Trial::new(options, plugin, Timestamp::from_millis(NOW)).unwrap();
            let refusal = trial.push(&load).err().map(|error| error.to_string());
            assert_eq!(refusal.is_some_and(|it| it.contains("field:t:ms")), unit.is_empty());
            assert_eq!(trial.task().stream_time(), Some(Timestamp::from_millis(stream_time)));
        }
    }
}

#[test]
fn a_date_or_milliseconds_after_nine_digits_need_no_unit() {
    for later in [r#"{"t":"2001-09-09T01:46:40Z"}"#, r#"{"t":1000000000000}"#] {
        let operation = serde_json::from_str(r#"{"table":{},"time":"field:t"}"#).unwrap();
        let options = TaskOptions::of(&operation).unwrap();
        let mut trial = Trial::new(options, Plugin::None, Timestamp::from_millis(NOW)).unwrap();
        trial
            .push(&rows(0, 0, &[(r#"{"t":999999999}"#, NOW), (later, NOW)]))
            .unwrap();
        assert_eq!(
            trial.task().stream_time(),
            Some(Timestamp::from_millis(1_000_000_000_000))
        );
    }
}

#[test]
fn a_rekey_forgets_how_the_keys_compared_with_its_former_field() {
    let mut shell = Shell::default();
    for (field, first, value) in [("same", 0, r#"{"same":"k"}"#), ("same", 1, ""), ("other", 2, "")] {
        let options = TaskOptions::for_definition(Definition::Rekey {
            field: Some(field.to_owned()),
        });
        let store = Box::new(MemoryStore::new());
        let mut task = Task::restore(options, Plugin::None, store, shell.changelog.clone()).unwrap();
        let row = rows(0, first, &[(value, NOW)]);
        shell.run(&mut task, |task, effects| {
            task.on_rows(&row, Offset::new(first + 1), effects)
        });
    }
    assert_eq!((shell.results.len(), shell.dead_rows()), (2, vec![2]));
}

#[test]
fn only_a_very_long_run_of_tombstones_goes_before_its_timestamps() {
    for (count, expected) in [(1, r#"[{"t":3},{"t":1}]"#), (TOMBSTONE_RUN_MAX, r#"[{"t":3},null]"#)] {
        let mut join = join("");
        let table = [vec![(r#"{"t":1}"#, NOW)], vec![("", NOW); count]].concat();
        let stream = rows(0, 0, &[(r#"{"t":3}"#, NOW)]);
        join.push_merged(&[&stream, &rows(1, 0, &table)]).unwrap();
        assert_eq!(values(&mut join), [expected]);
    }
}
