//! Compares each row-by-row operator with its model, under random batching, limits and crashes.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use deployment::operation::JoinKind;
use deployment::tally::RecordCounts;
use model::{Monotonic, Offset, PartitionIndex, Timestamp};
use plugin::json_pairs::JsonPairs;
use plugin::state::{Clock, SharedState, Timer};
use plugin::{Batch, BatchBuilder, CallError, Output, OutputRow, Rejection, Transform, Trap, TrapKind};
use proptest::prelude::*;
use streams::definition::{Session, Sliding, StreamStream, StreamTable, Table};
use streams::{DeadLetterSource, Definition, Emit, Plugin, Restoration, Task, TaskOptions, TaskState};

use crate::disk_store::DiskStore;
use crate::doubles::{Behaviour, Seen, Shell, listing, offset};
use crate::models::{BURST_MS, Record, model};

/// Writes `begin` at the first row of a key, and the number of its rows once the key has been quiet.
pub(crate) struct Bursts;

impl Transform for Bursts {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let (mut state, mut rejections) = (state.lock().unwrap(), Vec::new());
        for (index, row) in (0u32..).zip(rows.rows()) {
            let key = row.shared_key();
            if row.value() == Some(Behaviour::Trap.value()) {
                return Err(Trap::new(TrapKind::Fault, "after the writes of earlier rows").into());
            }
            let Some(key) = key else { continue };
            let count = state.get("counts", &key).unwrap().map_or(0, |count| count[0]);
            state.put("counts", &key, &[count + 1], None).unwrap();
            let at = Timestamp::from_millis(row.timestamp().millis() + BURST_MS);
            state
                .set_timer(&Timer {
                    clock: Clock::EventTime,
                    at,
                    key: key.clone(),
                    tag: "end".into(),
                })
                .unwrap();
            if row.value() == Some(Behaviour::Reject.value()) {
                rejections.push(Rejection {
                    row: index,
                    reason: "after its writes".into(),
                });
            } else if count == 0 {
                output.send(OutputRow {
                    origin: Some(index),
                    key: Some(key),
                    value: Some("begin".into()),
                    ..OutputRow::default()
                })?;
            }
        }
        Ok(rejections)
    }

    fn on_timers(&mut self, timers: &[Timer], state: &SharedState, output: &mut Output) -> Result<(), CallError> {
        let mut state = state.lock().unwrap();
        for timer in timers {
            let count = state.get("counts", &timer.key).unwrap().unwrap()[0];
            state.remove("counts", &timer.key).unwrap();
            output.send(OutputRow {
                key: Some(timer.key.clone()),
                value: Some(count.to_string().into()),
                ..OutputRow::default()
            })?;
        }
        Ok(())
    }
}

pub(crate) fn batch(records: &[Record]) -> Batch {
    let mut builder = BatchBuilder::new(records[0].input, PartitionIndex::new(0), Offset::new(records[0].offset));
    for record in records {
        let (key, value) = (
            record.key.map(str::as_bytes),
            record.value.as_deref().map(str::as_bytes),
        );
        let time = Timestamp::from_millis(record.time);
        builder
            .push(Offset::new(record.offset), time, key, value, std::iter::empty())
            .unwrap();
    }
    builder.finish()
}

/// The input, key, kind of value, step in time and disorder of each record.
type Drawn = Vec<(u32, Option<&'static str>, u8, i64, i64)>;

/// The rows of a call, and the number of effects after which the task crashes. The flag loses the local store too.
type Steps = Vec<(usize, Option<(usize, bool)>)>;

#[derive(Clone, Debug)]
struct Scenario {
    drawn: Drawn,
    steps: Steps,
    /// Rows per call, timers per call, results per step, cache bytes and the commit interval.
    limits: (usize, usize, usize, usize, u64),
    emit_interval_ms: u64,
    quiet_key_rows: usize,
}

fn any_scenario() -> impl Strategy<Value = Scenario> {
    // One key is the prefix of another, with a byte that must be escaped.
    let key = prop::option::weighted(0.95, prop::sample::select(&["a", "a", "a\0", ""][..]));
    let drawn = prop::collection::vec(
        (0..2u32, key, 0..24u8, 0..5i64, prop_oneof![2 => Just(0), 1 => 0..20i64]),
        1..16,
    );
    let steps = prop::collection::vec(
        (1..8usize, prop::option::weighted(0.25, (0..4usize, any::<bool>()))),
        0..8,
    );
    let size = |small: std::ops::Range<usize>| prop_oneof![small, Just(1 << 20)];
    let limits = (size(1..4), size(1..4), size(1..4), size(0..3_000), 0..3u64);
    (drawn, steps, limits, 1..4u64, 0..6usize).prop_map(|(drawn, steps, limits, emit_interval_ms, quiet_key_rows)| {
        Scenario {
            drawn,
            steps,
            limits,
            emit_interval_ms,
            quiet_key_rows,
        }
    })
}

fn records(definition: &Definition, drawn: &Drawn) -> Vec<Record> {
    let runs_user_code = definition.emit().is_some() || *definition == Definition::Transform;
    let mut now = 0;
    let record = |(offset, &(input, key, kind, step, disorder)): (i64, &(u32, _, u8, i64, i64))| {
        now += step;
        let conduct = |conduct: Behaviour| Some(String::from_utf8(conduct.value().to_vec()).unwrap());
        let value = match kind {
            0 if runs_user_code => conduct(Behaviour::Trap),
            1 if runs_user_code => conduct(Behaviour::Reject),
            2..6 => None,
            6..9 => Some(format!(r#"{{"at":{offset}}}"#)),
            9..23 if matches!(definition, Definition::Rekey { .. }) => {
                Some(serde_json::json!({"group": key}).to_string())
            }
            _ => Some(format!(r#"{{"at":{offset},"group":{}}}"#, kind % 2)),
        };
        Record {
            offset,
            input: input.min(definition.inputs() as u32 - 1),
            key,
            value,
            time: (now - disorder).max(0),
        }
    };
    (0..).zip(drawn).map(record).collect()
}

/// A task's surroundings, which outlive it.
struct World {
    options: TaskOptions,
    shell: Shell,
    store: DiskStore,
    now: Monotonic,
    /// Everything that was written before the last crash, with the results that it took back from `shell`.
    written: Vec<Seen>,
    /// How many results of `shell` are in `written`.
    copied: usize,
}

impl World {
    fn restore(&self) -> Task {
        let mut restoration = Restoration::new(self.options.clone(), self.store.reopen()).unwrap();
        for record in &self.shell.changelog[self.store.end()..] {
            restoration.apply(record.clone()).unwrap();
        }
        restoration.committed(offset(self.shell.changelog.len())).unwrap();
        let plugin = match &self.options.definition {
            Definition::Transform => Plugin::Transform(Box::new(Bursts)),
            definition if definition.emit().is_some() => listing(),
            definition if definition.inputs() == 2 => Plugin::Joiner(Box::new(JsonPairs)),
            _ => Plugin::None,
        };
        restoration.finish(plugin).unwrap()
    }

    /// Makes one call with the next rows of one input.
    fn step(&mut self, mut task: Task, records: &[Record], rows: usize, crash: Option<(usize, bool)>) -> Task {
        self.now = self.now.plus(Duration::from_millis(1));
        task.set_clock(self.now);
        // The node's memory budget can resize the cache before any call.
        task.set_cache_bytes(if rows == 3 { 200 } else { self.options.cache_bytes });
        let rest = &records[usize::try_from(task.counters().processed).unwrap()..];
        let count = rest
            .iter()
            .take(rows)
            .take_while(|record| record.input == rest[0].input)
            .count();
        let mut effects = Vec::new();
        match rest[..count].last() {
            Some(last) => task.on_rows(&batch(&rest[..count]), Offset::new(last.offset + 1), &mut effects),
            None => task.resume(&mut effects),
        }
        assert_eq!(*task.state(), TaskState::Running);
        effects.truncate(crash.map_or(usize::MAX, |(after, _)| after));
        self.shell.execute(&mut task, effects);
        let Some((_, loses_store)) = crash else { return task };
        if loses_store {
            (self.store, self.shell.changelog) = (DiskStore::default(), self.shell.compacted());
        }
        self.written.extend_from_slice(&self.shell.results[self.copied..]);
        self.shell.abort();
        self.copied = self.shell.results.len();
        self.restore()
    }

    fn finish(&mut self, mut task: Task, records: &[Record]) -> Task {
        while task.counters().processed < records.len() as u64 {
            task = self.step(task, records, usize::MAX, None);
        }
        self.shell.run(&mut task, Task::resume);
        self.shell.run(&mut task, Task::flush);
        task
    }
}

fn check(definition: Definition, scenario: &Scenario) -> Result<(), TestCaseError> {
    let mut records = records(&definition, &scenario.drawn);
    // A last row, far ahead, closes everything.
    let (last, value) = (records.len() as i64, Some("{}".to_owned()));
    records.push(Record {
        offset: last,
        input: 0,
        key: Some("~"),
        value,
        time: 10_000,
    });
    let expected = match definition {
        Definition::Sliding(rules) if rules.emit == Emit::Interval => model(
            &Definition::Sliding(Sliding {
                emit: Emit::Update,
                ..rules
            }),
            &records,
        ),
        Definition::Session(rules) if rules.emit == Emit::Interval => model(
            &Definition::Session(Session {
                emit: Emit::Update,
                ..rules
            }),
            &records,
        ),
        _ => model(&definition, &records),
    };
    let mut options = TaskOptions::for_definition(definition.clone());
    let (limits, interval_ms);
    limits = &mut options.limits;
    (
        limits.rows_per_call,
        limits.firings_per_call,
        limits.step_results,
        options.cache_bytes,
        interval_ms,
    ) = scenario.limits;
    limits.quiet_key_rows = scenario.quiet_key_rows;
    (options.commit_interval, options.keeps_late_rows) = (Duration::from_millis(interval_ms), true);
    options.emit_interval = Duration::from_millis(scenario.emit_interval_ms);
    let (shell, store, now, written, copied) = Default::default();
    let mut world = World {
        options,
        shell,
        store,
        now,
        written,
        copied,
    };
    let mut task = world.restore();
    for (rows, crash) in &scenario.steps {
        task = world.step(task, &records, *rows, *crash);
    }
    world.finish(task, &records);
    // A task forgets its lookups and late keys in a crash, so these counts are only warning signs.
    let counts = RecordCounts {
        misordered: 0,
        late_in_a_row: 0,
        ..world.restore().tally().counts
    };
    prop_assert_eq!(counts, expected.counts);

    let shell = &world.shell;
    if definition.emit() == Some(Emit::Interval) {
        let written = world.written.iter().chain(&shell.results[world.copied..]);
        prop_assert_eq!(
            latest(written),
            latest(expected.results.iter().map(|(_, result)| result))
        );
    } else {
        check_results(shell, expected.results)?;
    }
    prop_assert_eq!(shell.dead_rows(), expected.dead);
    let late: Vec<_> = shell.late.iter().map(|row| row.source).collect();
    prop_assert_eq!(
        late,
        expected
            .late
            .into_iter()
            .map(|offset| DeadLetterSource::Row(Offset::new(offset)))
            .collect::<Vec<_>>()
    );
    if !matches!(
        definition,
        Definition::Table(_) | Definition::StreamTable(_) | Definition::TableTable(_) | Definition::Rekey { .. }
    ) {
        let is_of_last_row = |key: &Bytes| key.windows(3).any(|part| part == b"~\0\0");
        let left: Vec<_> = shell
            .compacted()
            .into_iter()
            .filter(|record| record.key.len() > 1 && !is_of_last_row(&record.key))
            .collect();
        prop_assert_eq!(left, [], "state outlives its windows");
    }
    Ok(())
}

fn check_results(shell: &Shell, mut expected: Vec<(i64, Seen)>) -> Result<(), TestCaseError> {
    // After a restore, a timer has no cause. Nor has the timer of a transform.
    let knows_causes = shell.causes.iter().all(Option::is_some);
    let causes = shell
        .causes
        .iter()
        .map(|cause| cause.filter(|_| knows_causes).map_or(0, Offset::get));
    let mut results: Vec<_> = causes.zip(shell.results.iter().cloned()).collect();
    prop_assert!(results.is_sorted_by_key(|(cause, _)| *cause));
    expected
        .iter_mut()
        .for_each(|(cause, _)| *cause *= i64::from(knows_causes));
    results.sort();
    expected.sort();
    prop_assert_eq!(results, expected);
    Ok(())
}

/// What a reader holds in the end, if it overwrites each window's result and deletes it at a tombstone.
fn latest<'a>(results: impl Iterator<Item = &'a Seen>) -> Vec<&'a Seen> {
    let mut by_window = BTreeMap::new();
    by_window.extend(results.map(|it| ((&it.key, it.start, it.end), it)));
    by_window.into_values().filter(|it| !it.rows.is_empty()).collect()
}

fn any_emit() -> impl Strategy<Value = Emit> {
    prop_oneof![Just(Emit::Update), Just(Emit::Final), Just(Emit::Interval)]
}

fn any_kind() -> impl Strategy<Value = JoinKind> {
    prop_oneof![Just(JoinKind::Inner), Just(JoinKind::Left), Just(JoinKind::Outer)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn sliding_windows(size_ms in 1..8i64, grace_ms in 0..8i64, emit in any_emit(), scenario in any_scenario()) {
        check(Definition::Sliding(Sliding { size_ms, grace_ms, emit }), &scenario)?;
    }

    #[test]
    fn session_windows(gap_ms in 0..6i64, grace_ms in 0..16i64, emit in any_emit(), scenario in any_scenario()) {
        check(Definition::Session(Session { gap_ms, grace_ms, emit }), &scenario)?;
    }

    #[test]
    fn stream_stream_joins(kind in any_kind(), [before_ms, after_ms, grace_ms] in [0..8i64, 0..8i64, 0..8i64], scenario in any_scenario()) {
        check(Definition::StreamStream(StreamStream { kind, before_ms, after_ms, grace_ms }), &scenario)?;
    }

    #[test]
    fn stream_table_joins(is_left: bool, grace_ms in prop::option::of(0..8i64), scenario in any_scenario()) {
        let kind = if is_left { JoinKind::Left } else { JoinKind::Inner };
        let (history_ms, grace_ms) = (grace_ms.map(|_| 1_000), grace_ms.unwrap_or(0));
        check(Definition::StreamTable(StreamTable { kind, history_ms, grace_ms }), &scenario)?;
    }

    #[test]
    fn table_table_joins(kind in any_kind(), scenario in any_scenario()) {
        check(Definition::TableTable(kind), &scenario)?;
    }

    #[test]
    fn tables(history_ms in prop::option::of(0..12i64), counts: bool, scenario in any_scenario()) {
        check(Definition::Table(Table { history_ms, count_by: counts.then(|| "group".to_owned()) }), &scenario)?;
    }

    #[test]
    fn rekeying(has_field: bool, scenario in any_scenario()) {
        check(Definition::Rekey { field: has_field.then(|| "group".to_owned()) }, &scenario)?;
    }

    #[test]
    fn transforms_with_state_and_timers(scenario in any_scenario()) {
        check(Definition::Transform, &scenario)?;
    }
}

fn world_of(window: &str, grace_ms: i64) -> World {
    let operation = format!(r#"{{"window":{{"type":{window},"grace_ms":{grace_ms}}},"emit":"final"}}"#);
    World {
        options: TaskOptions::of(&serde_json::from_str(&operation).unwrap()).unwrap(),
        shell: Shell::default(),
        store: DiskStore::default(),
        now: Monotonic::default(),
        written: Vec::new(),
        copied: 0,
    }
}

proptest! {
    /// A short grace period acts like a long one in which a row of another key runs ahead of each row by the difference.
    #[test]
    fn a_raised_grace_period_reopens_no_window_and_keeps_the_open_ones_longer(
        window in prop::sample::select(vec![
            r#""tumbling","size_ms":5"#, r#""hopping","size_ms":6,"advance_ms":2"#, r#""sliding","size_ms":5"#, r#""session","gap_ms":3"#,
        ]),
        (short_ms, gain_ms, quiet_key_rows) in (0..4i64, 1..12i64, 0..12usize),
        drawn in prop::collection::vec((prop::sample::select(vec!["a", "b"]), 0..12i64), 2..40),
        raised_at in any::<prop::sample::Index>(),
    ) {
        let row = |offset, key, time| Record { offset, input: 0, key: Some(key), value: Some("1".to_owned()), time };
        let mut rows = Vec::from_iter((0..).zip(drawn).map(|(at, (key, ahead))| row(2 * at, key, at + ahead)));
        let (before, mut led) = (raised_at.index(rows.len()), Vec::new());
        rows.push(row(1000, "~", 10_000));
        for (at, it) in rows.iter().enumerate() {
            led.push(it.clone());
            led.extend((at < before).then(|| row(it.offset + 1, "~", it.time + gain_ms)));
        }
        let (mut raised, mut long) = (world_of(window, short_ms), world_of(window, short_ms + gain_ms));
        (raised.options.limits.quiet_key_rows, long.options.limits.quiet_key_rows) = (quiet_key_rows, quiet_key_rows);
        raised.finish(raised.restore(), &rows[..before]);
        raised.options = long.options.clone();
        raised.finish(raised.restore(), &rows);
        long.finish(long.restore(), &led);
        let results = |world: &World| {
            let mut own = Vec::from_iter(world.shell.results.iter().filter(|it| it.key != "~").cloned());
            own.sort_by_key(|it| (it.key.clone(), it.start));
            own
        };
        prop_assert_eq!(results(&raised), results(&long));
    }
}
