//! Every kind of processor gives the same results live, from a backlog, after a pause and in a replay.

use std::collections::BTreeMap;
use std::time::Duration;

use deployment::tally::RecordCounts;
use model::{Arrival, Offset, Timestamp};
use plugin::Batch;
use plugin::json_pairs::JsonPairs;
use proptest::prelude::*;
use streams::trial::Trial;
use streams::{DeadLetterSource, Definition, Plugin, TaskOptions};

use crate::doubles::{Behaviour, Seen, listing};
use crate::models::Record;
use crate::operators::{Bursts, batch};

const START_MS: i64 = 1_700_000_000_000;
const HOUR_MS: i64 = 3_600_000;

/// Each operation, and by how many seconds its records may be out of order. Live, a join takes its inputs in the order of their
/// arrival. That gives the same results as the order of event time only within its grace period. A table's history covers all
/// drawn records: a row that waits for longer is counted as partly late.
const OPERATIONS: [(&str, i64); 17] = [
    (
        r#""window":{"type":"tumbling","size_ms":5000,"grace_ms":2000},"emit":"final""#,
        12,
    ),
    (
        r#""window":{"type":"hopping","size_ms":6000,"advance_ms":2000,"grace_ms":0},"emit":"update""#,
        12,
    ),
    (
        r#""window":{"type":"hopping","size_ms":6000,"advance_ms":3000,"grace_ms":0},"emit":"interval","emit_interval_ms":2500"#,
        12,
    ),
    (
        r#""window":{"type":"calendar","unit":"day","time_zone":"Asia/Tokyo","grace_ms":0},"emit":"final""#,
        12,
    ),
    (
        r#""window":{"type":"sliding","size_ms":5000,"grace_ms":2000},"emit":"final""#,
        12,
    ),
    (
        r#""window":{"type":"session","gap_ms":3000,"grace_ms":2000},"emit":"final""#,
        12,
    ),
    (
        r#""window":{"type":"session","gap_ms":3000,"grace_ms":0},"emit":"interval","emit_interval_ms":2500"#,
        12,
    ),
    (r#""window":{"type":"global"},"emit":"update""#, 12),
    (r#""table":{"count_by":"group"}"#, 12),
    (r#""table":{"history_ms":5000}"#, 12),
    (r#""rekey":{"field":"group"}"#, 12),
    (r#""idle_after_ms":null"#, 12),
    (r#""join":{"type":"stream-table","with":"t","kind":"left"}"#, 0),
    (
        r#""join":{"type":"stream-table","with":"t","kind":"inner","history_ms":120000,"grace_ms":4000}"#,
        3,
    ),
    (
        r#""join":{"type":"stream-stream","with":"t","kind":"inner","before_ms":3000,"after_ms":5000,"grace_ms":4000}"#,
        3,
    ),
    (
        r#""join":{"type":"stream-stream","with":"t","kind":"outer","before_ms":3000,"after_ms":5000,"grace_ms":4000}"#,
        3,
    ),
    (r#""join":{"type":"table-table","with":"t","kind":"outer"}"#, 0),
];

/// A record's input, key, kind of value, seconds since the previous record, disorder, and how many seconds its clock is fast.
type Drawn = (u32, Option<&'static str>, u8, i64, i64, i64);

/// A record, and when it arrived.
type Sent = (Record, i64);

fn any_record() -> impl Strategy<Value = Drawn> {
    let key = prop::option::weighted(0.95, prop::sample::select(&["a", "b"][..]));
    let fast = prop_oneof![5 => Just(0), 1 => 14..600_i64];
    (
        0..2_u32,
        key,
        0..12_u8,
        1..5_i64,
        prop_oneof![2 => Just(0), 1 => 0..12_i64],
        fast,
    )
}

fn send(options: &TaskOptions, disorder_max: i64, drawn: &[Drawn]) -> Vec<Sent> {
    let (mut now, mut ends, inputs) = (START_MS, [0, 0], options.definition.inputs() as u32);
    // The last record of each input closes everything.
    let closing = (0..inputs).map(|input| (input, Some("~"), 11, 48 * 3600, 0, 0));
    let record = |(input, key, kind, pause, disorder, fast): Drawn| {
        now += pause * 1000;
        let (input, time) = (input % inputs, now + (fast - disorder.min(disorder_max)) * 1000);
        let conduct = |conduct: Behaviour| Some(String::from_utf8(conduct.value().to_vec()).unwrap());
        let value = match kind {
            0 => conduct(Behaviour::Trap),
            1 => conduct(Behaviour::Reject),
            2 | 3 => None,
            _ => Some(format!(r#"{{"at":{time},"group":{}}}"#, kind % 2)),
        };
        let offset = ends[input as usize];
        ends[input as usize] += 1;
        (
            Record {
                offset,
                input,
                key,
                value,
                time,
            },
            now,
        )
    };
    drawn.iter().copied().chain(closing).map(record).collect()
}

fn fetched(sent: &[&Sent]) -> Batch {
    let arrival = |(record, at): &&Sent| Arrival::new(Offset::new(record.offset + 1), Timestamp::from_millis(*at));
    batch(&Vec::from_iter(sent.iter().map(|it| it.0.clone()))).with_arrivals(sent.iter().map(arrival).collect())
}

#[derive(PartialEq, Debug)]
struct Outcome {
    results: Vec<Seen>,
    dead_letters: Vec<(u32, i64)>,
    counts: RecordCounts,
}

/// Processes the first `live` records as they arrive, and the others `delay_ms` after the last one has.
fn run(options: &TaskOptions, sent: &[Sent], live: usize, delay_ms: i64) -> Trial {
    let plugin = match &options.definition {
        Definition::Transform => Plugin::Transform(Box::new(Bursts)),
        definition if definition.emit().is_some() => listing(),
        definition if definition.inputs() == 2 => Plugin::Joiner(Box::new(JsonPairs)),
        _ => Plugin::None,
    };
    let mut trial = Trial::new(options.clone(), plugin, Timestamp::from_millis(START_MS)).unwrap();
    let mut now = START_MS;
    let mut wait_until = |trial: &mut Trial, time: i64| {
        let wait_ms = time - std::mem::replace(&mut now, time);
        trial.wait(Duration::from_millis(wait_ms as u64)).unwrap();
    };
    for one in &sent[..live] {
        wait_until(&mut trial, one.1);
        trial.push(&fetched(&[one])).unwrap();
    }
    trial.flush().unwrap();
    wait_until(&mut trial, sent[sent.len() - 1].1 + delay_ms);
    let sides = [0, 1].map(|input| Vec::from_iter(sent[live..].iter().filter(|it| it.0.input == input)));
    let backlog = Vec::from_iter(sides.iter().filter(|it| !it.is_empty()).map(|it| fetched(it)));
    trial.push_merged(&Vec::from_iter(&backlog)).unwrap();
    trial.flush().unwrap();
    trial
}

fn process(options: &TaskOptions, sent: &[Sent], live: usize, delay_ms: i64) -> Outcome {
    let mut trial = run(options, sent, live, delay_ms);
    let output = trial.take();
    let mut dead_letters = Vec::from_iter(output.dead_letters.iter().filter_map(|it| match it.source {
        DeadLetterSource::Row(offset) => Some((it.input, offset.get())),
        _ => None,
    }));
    dead_letters.sort_unstable();
    Outcome {
        results: last_results(&options.definition, output.results.iter().map(Seen::of).collect()),
        dead_letters,
        counts: trial.task().tally().counts,
    }
}

/// Interval updates depend on the clock, so only the last one of each window counts.
fn last_results(definition: &Definition, mut results: Vec<Seen>) -> Vec<Seen> {
    if definition.emit() == Some(streams::Emit::Interval) {
        let last = BTreeMap::from_iter(results.into_iter().map(|it| ((it.key.clone(), it.start, it.end), it)));
        return last.into_values().filter(|it| !it.rows.is_empty()).collect();
    }
    if definition.inputs() == 2 {
        results.sort();
    }
    results
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn results_do_not_depend_on_when_the_records_are_processed(
        (operation, disorder_max) in prop::sample::select(&OPERATIONS[..]),
        time in prop::sample::select(&["record", "field:at"][..]),
        drawn in prop::collection::vec(any_record(), 1..24),
        max_future_ms in prop::sample::select(&[1_000, 60_000][..]),
        paused_at in any::<prop::sample::Index>(),
    ) {
        let operation = serde_json::from_str(&format!(r#"{{{operation},"time":"{time}"}}"#)).unwrap();
        let mut options = TaskOptions::of(&operation).unwrap();
        // A fast clock within the limit moves stream time, which puts the records after it beyond a join's grace period.
        let has_grace = options.definition.inputs() == 2 && disorder_max > 0;
        options.max_future_ms = Some(if has_grace { 1_000 } else { max_future_ms });
        let sent = send(&options, disorder_max, &drawn);
        let live = process(&options, &sent, sent.len(), 0);
        prop_assert_eq!(live.counts.read(), sent.len() as u64);
        prop_assert_eq!(&process(&options, &sent, 0, 0), &live, "from a backlog");
        prop_assert_eq!(&process(&options, &sent, paused_at.index(sent.len()), HOUR_MS), &live, "after a pause");
        prop_assert_eq!(&process(&options, &sent, 0, 1000 * HOUR_MS), &live, "in a replay");
    }
}

#[test]
fn in_a_load_of_old_events_a_row_from_a_fast_clock_does_not_wait_for_the_whole_table() {
    let join = r#"{"join":{"type":"stream-table","with":"t","kind":"left"}}"#;
    let mut trial = crate::clocks::trial(join, Plugin::Joiner(Box::new(JsonPairs)));
    let stream = crate::clocks::rows(0, 0, &[("1", 20), ("2", START_MS)]);
    let table = crate::clocks::rows(1, 0, &[("7", 10), ("8", 30)]);
    trial.push_merged(&[&stream, &table]).unwrap();
    assert_eq!(crate::clocks::values(&mut trial), ["[1,7]", "[2,7]"]);
}

/// 120 records that alternate between the sides. `time` gives the event time from the input and the arrival.
fn joined(join: &str, step_ms: i64, time: impl Fn(u32, i64) -> i64, live: usize) -> deployment::tally::Tally {
    let join = format!(r#"{{"join":{{"with":"t","kind":"left",{join}}}}}"#);
    let options = TaskOptions::of(&serde_json::from_str(&join).unwrap()).unwrap();
    let record = |number: i64| {
        let (input, at) = ((number % 2) as u32, START_MS + number * step_ms);
        let (offset, key, value, time) = (number / 2, Some("a"), Some("1".to_owned()), time(input, at));
        (
            Record {
                offset,
                input,
                key,
                value,
                time,
            },
            at,
        )
    };
    run(&options, &Vec::from_iter((0..120).map(record)), live, HOUR_MS)
        .task()
        .tally()
        .clone()
}

fn misordered(time: impl Fn(u32, i64) -> i64, live: usize) -> u64 {
    joined(r#""type":"stream-table""#, 500, time, live).counts.misordered
}

#[test]
fn each_join_of_a_stream_measures_how_far_its_clocks_differ() {
    for join in [
        r#""type":"stream-table""#,
        r#""type":"stream-table","history_ms":600000,"grace_ms":60000"#,
        r#""type":"stream-stream","before_ms":900,"after_ms":900,"grace_ms":60000"#,
    ] {
        for (step_ms, live) in [(130, 0), (130, 120), (7_130, 0)] {
            let skew_ms = |time: &dyn Fn(u32, i64) -> i64| joined(join, step_ms, time, live).skew_ms;
            for slow_ms in [500, 1_500, 20_000, HOUR_MS, -20_000] {
                for (side, sign) in [(0, -1), (1, 1)] {
                    let found_ms = sign * skew_ms(&|input, at| at - slow_ms * i64::from(input == side));
                    assert!(
                        found_ms != 0 && (found_ms - slow_ms).abs() < 1_000,
                        "{found_ms} for {slow_ms} on side {side} of {join}, {step_ms} ms apart"
                    );
                }
            }
            assert_eq!(
                skew_ms(&|input, at| at - HOUR_MS - 100 * i64::from(input)),
                0,
                "equal clocks"
            );
            assert_eq!(
                skew_ms(&|input, at| (at - START_MS) * 50 + HOUR_MS * i64::from(input)),
                0,
                "old records"
            );
        }
    }
}

#[test]
fn a_slow_clock_on_one_side_of_a_join_is_noticed_live_and_in_a_backlog() {
    for slow_ms in [10_000, HOUR_MS] {
        for (side, live) in [(0, 0), (1, 0), (0, 120), (1, 120)] {
            let count = misordered(|input, at| at - slow_ms * i64::from(input == side), live);
            assert!(
                count > 40,
                "{count} with side {side} behind by {slow_ms} ms, and {live} records live"
            );
        }
        assert_eq!(misordered(|_, at| at - slow_ms, 0), 0, "both clocks are equally slow");
    }
    let load = |input, at| (at - START_MS) * 1000 + HOUR_MS * i64::from(input);
    assert_eq!(misordered(load, 0), 0, "a load of old records");
}

#[test]
fn two_clocks_within_one_topic_are_distinguished_from_disorder() {
    let join = r#""type":"stream-table","history_ms":600000"#;
    let skew_ms = |side, delays_s: &[i64]| {
        let delay_ms = |at: i64| 1000 * delays_s[(at / 400) as usize % delays_s.len()];
        joined(join, 200, |input, at| at - delay_ms(at) * i64::from(input == side), 0).skew_ms / 1000
    };
    assert_eq!(
        [skew_ms(0, &[0, 60]), skew_ms(1, &[0, 60]), skew_ms(1, &[0, 60, 25])],
        [-60, 60, 0]
    );
}

#[test]
fn one_update_of_a_loaded_table_is_enough_to_compare_the_clocks() {
    let join = r#"{"join":{"type":"stream-table","with":"t","kind":"left","history_ms":7200000}}"#;
    let options = TaskOptions::of(&serde_json::from_str(join).unwrap()).unwrap();
    let sent = |input, offset, at, slow_ms: i64| {
        let (key, value, time) = (Some("a"), Some("1".to_owned()), START_MS + at - slow_ms);
        (
            Record {
                offset,
                input,
                key,
                value,
                time,
            },
            START_MS + at,
        )
    };
    for (stream_ms, table_ms) in [(0, 0), (60_000, 0), (-30_000, 0), (0, 600_000), (0, -30_000)] {
        let mut all = vec![sent(1, 0, 0, HOUR_MS), sent(1, 1, 8_000, table_ms)];
        all.extend((0..100).map(|offset| sent(0, offset, 200 * (offset + 1), stream_ms)));
        all.sort_by_key(|(_, at)| *at);
        for live in [0, all.len()] {
            assert_eq!(
                run(&options, &all, live, HOUR_MS).task().tally().skew_ms,
                table_ms - stream_ms
            );
        }
    }
}
