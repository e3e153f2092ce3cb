//! The results of a pipeline do not depend on pace: any schedule, with any crashes and buffer sizes, gives those of a naive model.

use std::time::Duration;

use deployment::stage::Order;
use model::PartitionIndex;
use proptest::prelude::*;
use streams::pipeline_trial::TopicRecord;
use streams::{Limits, PipelineTrial};

use crate::stage_doubles::{Stages, add_state, reader, record, repartition, start, text, topic};
use crate::stage_models::{Arrived, Expected, Given, Model};

const INPUTS: [&str; 2] = ["in", "right"];
/// The second step with state, which must find no result of the first one late.
const OUTER: Model = Model::Hopping {
    size: 7,
    advance: 7,
    grace: 0,
};

#[derive(Clone, Debug)]
struct Input {
    key: u8,
    time: i64,
    what: &'static str,
}

#[derive(Clone, Debug)]
struct Case {
    model: Model,
    is_repartitioned: bool,
    is_chained: bool,
    is_strict: bool,
    /// By side and partition.
    inputs: [Vec<Vec<Input>>; 2],
    /// Of the repartition topics.
    partitions: usize,
    commit_interval_ms: u64,
    limits: Limits,
}

#[derive(Clone, Copy, Debug)]
enum Move {
    /// The next records of a partition.
    Push(usize, usize),
    Step(usize, usize),
    Crash(usize),
    Tick,
}

fn any_model() -> impl Strategy<Value = Model> {
    prop_oneof![
        (1..4i64, 1..6i64, 0..6i64).prop_map(|(count, advance, grace)| Model::Hopping {
            size: count * advance,
            advance,
            grace
        }),
        (1..8i64, 0..6i64).prop_map(|(size, grace)| Model::Sliding { size, grace }),
        (1..6i64, 0..6i64).prop_map(|(gap, grace)| Model::Session { gap, grace }),
        Just(Model::Timeouts),
        (any::<bool>(), 0..4i64).prop_map(|(is_left, grace)| Model::StreamStream { is_left, grace }),
        prop::option::of(0..6i64).prop_map(|grace| Model::StreamTable { grace }),
        Just(Model::TableTable),
    ]
}

/// Partitions differ in their length and in how fast their time runs.
fn any_topic() -> impl Strategy<Value = Vec<Vec<Input>>> {
    let whats = vec![
        "pass", "pass", "pass", "pass", "pass", "explode", "drop", "route", "reject",
    ];
    let disorder = prop_oneof![3 => Just(0i64), 1 => 0..12i64];
    let row = (0..3u8, 0..3i64, disorder, prop::sample::select(whats));
    let partition = (1..4i64, prop::collection::vec(row, 0..20)).prop_map(|(speed, rows)| {
        let (mut clock, mut inputs) = (0i64, Vec::new());
        for (key, gain, behind, what) in rows {
            clock += speed * gain;
            let time = (clock - behind).max(0);
            inputs.push(Input { key, time, what });
        }
        inputs
    });
    prop::collection::vec(partition, 1..4)
}

fn any_limits() -> impl Strategy<Value = Limits> {
    let sizes = || prop::sample::select(vec![1usize, 3, 10_000]);
    (sizes(), sizes(), sizes(), sizes()).prop_map(|(waiting, rows_per_call, step_results, quiet_key_rows)| Limits {
        waiting_bytes: waiting * 1_000 - 999,
        rows_per_call,
        step_results,
        step_calls: step_results as u64,
        quiet_key_rows,
        ..Limits::default()
    })
}

fn any_case() -> impl Strategy<Value = Case> {
    let shape = (any_model(), any::<[bool; 3]>(), 1..4usize);
    let pace = (prop::sample::select(vec![0u64, 500]), any_limits());
    (shape, any_topic(), any_topic(), pace).prop_map(|((model, flags, partitions), left, right, pace)| {
        // The other results can be as late as their rows.
        let is_never_late = match model {
            Model::StreamStream { is_left, .. } => !is_left,
            _ => !model.is_join() && model != Model::Timeouts,
        };
        Case {
            model,
            is_repartitioned: flags[0] || model.is_join(),
            is_chained: flags[1] && is_never_late,
            is_strict: flags[2] || !matches!(model, Model::Hopping { .. }),
            inputs: [left, if model.is_join() { right } else { Vec::new() }],
            partitions,
            commit_interval_ms: pace.0,
            limits: pace.1,
        }
    })
}

fn any_move() -> impl Strategy<Value = Move> {
    prop_oneof![
        4 => (0..6usize, 1..30usize).prop_map(|(partition, count)| Move::Push(partition, count)),
        20 => (0..36usize, 1..12usize).prop_map(|(task, rows)| Move::Step(task, rows)),
        2 => (0..36usize).prop_map(Move::Crash),
        4 => Just(Move::Tick),
    ]
}

impl Case {
    fn stages(&self) -> Stages {
        let mut stages = vec![reader("source", INPUTS[0])];
        stages.extend(self.model.is_join().then(|| reader("table", INPUTS[1])));
        if self.is_repartitioned {
            let (count, order) = (stages.len(), if self.is_strict { Order::Strict } else { Order::Time });
            repartition(&mut stages, count, "first", order);
        }
        add_state(&mut stages, 1, &self.model.operation());
        if self.is_chained {
            repartition(&mut stages, 1, "second", Order::Time);
            add_state(&mut stages, 2, &OUTER.operation());
        }
        for (_, deployment) in &mut stages {
            deployment.state.commit_interval_ms = self.commit_interval_ms;
        }
        stages
    }

    /// Each partition with its side and its index.
    fn logs(&self) -> Vec<(usize, usize, &[Input])> {
        let mut logs = Vec::new();
        for (side, partitions) in self.inputs.iter().enumerate() {
            logs.extend(partitions.iter().enumerate().map(|(index, it)| (side, index, &it[..])));
        }
        logs
    }

    fn count(&self, what: &str) -> usize {
        self.inputs
            .iter()
            .flatten()
            .flatten()
            .filter(|it| it.what == what)
            .count()
    }

    fn expected(&self) -> Expected {
        let mut by_partition = Vec::new();
        for (side, partition, inputs) in self.logs() {
            let (mut rows, mut carried) = (Vec::new(), 0);
            for (offset, input) in inputs.iter().enumerate() {
                carried = input.time.max(carried);
                let suffixes: &[&str] = match input.what {
                    "pass" => &[""],
                    "explode" => &["", "0"],
                    _ => &[],
                };
                rows.extend(suffixes.iter().map(|suffix| Arrived {
                    is_right: side == 1,
                    key: input.key.to_string(),
                    id: format!("{}{suffix}", id(side, partition, offset)),
                    time: input.time,
                    carried,
                }));
            }
            by_partition.push(rows);
        }
        if self.is_repartitioned {
            let mut all = by_partition.concat();
            all.sort_by_key(|row| (row.carried, !row.is_right));
            by_partition = vec![all];
        }
        let left_time = self.inputs[0].iter().flatten().map(|it| it.time).max().unwrap_or(-1);
        let mut expected = Expected::default();
        for rows in &by_partition {
            self.model.add_expected(rows, left_time, &mut expected);
        }
        if self.is_chained {
            let arrived = |it: Given| Arrived {
                is_right: false,
                key: it.key,
                id: it.value,
                time: it.time,
                carried: 0,
            };
            let rows = Vec::from_iter(std::mem::take(&mut expected.results).into_iter().map(arrived));
            OUTER.add_expected(&rows, left_time, &mut expected);
        }
        expected
    }

    /// Sorts the results, and the values of each where their order is open.
    fn normal(&self, mut results: Vec<Given>) -> Vec<Given> {
        let is_ordered = !self.is_chained && self.is_strict && !matches!(self.model, Model::Session { .. });
        for result in results.iter_mut().filter(|it| !is_ordered && it.window.is_some()) {
            let mut values = Vec::from_iter(result.value.split(','));
            values.sort_unstable();
            result.value = values.join(",");
        }
        results.sort();
        results
    }

    /// No partition becomes silent before its last record, because that is allowed to change the results.
    fn play(&self, moves: &[Move]) -> PipelineTrial<'static> {
        let counts = [
            (INPUTS[0], self.inputs[0].len()),
            (INPUTS[1], self.inputs[1].len()),
            ("first", self.partitions),
            ("second", self.partitions),
        ];
        let (mut trial, logs) = (start(&self.stages(), &counts, self.limits.clone()), self.logs());
        let (tasks, mut pushed, mut short_ticks) = (trial.tasks().len(), vec![0; logs.len()], 0);
        let rest = (0..logs.len()).map(|log| Move::Push(log, usize::MAX));
        for next in moves.iter().copied().chain(rest) {
            match next {
                Move::Push(log, count) => {
                    let (log, done) = (logs[log % logs.len()], &mut pushed[log % logs.len()]);
                    for (offset, input) in log.2.iter().enumerate().skip(*done).take(count) {
                        let record = record(
                            &input.key.to_string(),
                            &id(log.0, log.1, offset),
                            input.what,
                            input.time,
                        );
                        let partition = PartitionIndex::new(i32::try_from(log.1).unwrap());
                        trial.push(&topic(INPUTS[log.0]), Some(partition), record).unwrap();
                        *done = offset + 1;
                    }
                }
                Move::Step(task, rows) => {
                    trial.step(task % tasks, rows).unwrap();
                }
                Move::Crash(task) => trial.crash(task % tasks).unwrap(),
                Move::Tick if logs.iter().zip(&pushed).all(|(log, done)| log.2.len() == *done) => {
                    trial.move_clock(Duration::from_millis(1_100));
                }
                Move::Tick if short_ticks < 7 => {
                    short_ticks += 1;
                    trial.move_clock(Duration::from_millis(260));
                }
                Move::Tick => {}
            }
        }
        trial
    }
}

/// A JSON number that no other record has, even with a 0 after it.
fn id(side: usize, partition: usize, offset: usize) -> String {
    format!("{}{partition}{offset:02}", side + 1)
}

fn given(record: &TopicRecord) -> Given {
    Given {
        key: text(record.key.as_deref()),
        window: record.window().map(|it| (it.start.millis(), it.end.millis())),
        time: record.timestamp.millis(),
        value: text(record.value.as_deref()),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn any_pace_gives_the_results_of_the_model(
        case in any_case(),
        moves in prop::collection::vec(any_move(), 0..250),
        waits: bool,
    ) {
        let mut trial = case.play(&moves);
        if waits {
            trial.wait(Duration::from_secs(5)).unwrap();
        }
        trial.finish().unwrap();
        let (output, expected) = (trial.take(), case.expected());
        let of = |name: &str| Vec::from_iter(output.records.iter().filter(|it| it.0 == topic(name)).map(|it| given(&it.1)));
        prop_assert_eq!(case.normal(of("out")), case.normal(expected.results));
        prop_assert_eq!(
            [output.late.len(), of("routed").len(), output.dead_letters.len()],
            [expected.late, case.count("route"), case.count("reject")]
        );

        let counts = trial.step_counts();
        let passed = case.count("pass") + 2 * case.count("explode");
        prop_assert_eq!(
            [counts[0].passed, counts[0].dropped, counts[0].routed, counts[0].rejected, counts[1].received],
            [passed, case.count("drop"), case.count("route"), case.count("reject"), passed].map(|it| it as u64)
        );
        prop_assert_eq!(counts.last().unwrap().passed, of("out").len() as u64);
        for (_, task) in trial.tasks() {
            prop_assert_eq!(task.tally().counts.read(), task.counters().processed);
            prop_assert_eq!(task.position(), task.read_position());
        }
    }
}
