//! Any pipeline gives the results of the model, at any pace and across crashes. So does one whose edit keeps its state.
//!
//! Where the manual leaves a result open, it must still be that of a run without crashes in which all records are there from the start.

use std::collections::BTreeMap;
use std::time::Duration;

use deployment::{Deployment, ProcessorName};
use model::{PartitionIndex, Timestamp};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestCaseResult;
use serde_json::json;
use streams::{DeadLetter, Limits, PipelineTrial};

use super::inputs::{Inputs, Log, Object, TABLE_KEYS, Topic, any_topic};
use super::naive::{Outcome, expected, line};
use super::shapes::{Change, Shape, any_change, any_shape};
use super::{record, text, topic};
use crate::compile::compile;
use crate::file::Pipeline;
use crate::plan::{Edit, combine, compare};
use crate::trial::{Environment, TopicRecord, TrialSettings};

/// Together, the short ticks are shorter than a silence.
const SHORT_TICK: Duration = Duration::from_millis(260);
const SHORT_TICKS_MAX: u32 = 7;
const LONG_TICK: Duration = Duration::from_millis(1_100);

type Stages = Vec<(ProcessorName, Deployment)>;

#[derive(Clone, Debug)]
struct Case {
    shape: Shape,
    left: Topic,
    right: Topic,
    /// Of the repartition topics.
    partitions: u32,
    commit_interval_ms: u64,
    limits: Limits,
}

#[derive(Clone, Debug, Default)]
struct Pace {
    before_edit: Vec<Move>,
    moves: Vec<Move>,
    ends_in_silence: bool,
    /// If set, a request to close the windows ends the run, and these moves follow it.
    closing: Option<Vec<Move>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Move {
    /// The next records of a partition.
    Push(usize, usize),
    Step(usize, usize),
    Crash(usize),
    Tick,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn any_pipeline_gives_the_results_of_the_model_at_any_pace(case in any_case(), pace in any_pace()) {
        case.check(None, &pace)?;
    }

    #[test]
    fn closing_the_windows_gives_all_results_at_any_pace(
        case in any_case(),
        pace in any_pace(),
        moves in prop::collection::vec(any_move(), 0..400),
    ) {
        case.check(None, &Pace { closing: Some(moves), ..pace })?;
    }

    #[test]
    fn an_edit_that_keeps_the_state_goes_on_with_the_results_of_the_model(
        case in any_case(),
        changes in any_changes(),
        pace in any_pace(),
    ) {
        let edited = case.shape.changed(&changes);
        match compare(&case.stages(&case.shape), &case.stages(&edited)) {
            Edit::NeedsReplay(reasons) => prop_assert!(!reasons.is_empty()),
            Edit::None | Edit::KeepsState(_) => case.check(Some(&edited), &pace)?,
        }
    }
}

impl Case {
    fn check(&self, edited: Option<&Shape>, pace: &Pace) -> TestCaseResult {
        let right = self.shape.has_join().then_some(&self.right);
        let inputs = Inputs::new(&self.left, right, edited.is_some());
        let found = self.play(&inputs, edited, pace);
        let wanted = expected([&self.shape, edited.unwrap_or(&self.shape)], &inputs);
        let source = if wanted.is_some() { "the model" } else { "a calm run" };
        let wanted = wanted.unwrap_or_else(|| self.play(&inputs, edited, &Pace::default()));
        let texts = Vec::from_iter([&self.shape].into_iter().chain(edited).map(Shape::text));
        prop_assert_eq!(
            found,
            wanted,
            "the right side is from {}:\n{}",
            source,
            texts.join("---\n")
        );
        Ok(())
    }

    fn stages(&self, shape: &Shape) -> Stages {
        let text = shape.text();
        let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{text}\n{errors:#?}"));
        let mut stages = compile(&pipeline, &|_| None).unwrap().stages;
        combine(&[], &mut stages);
        for (_, deployment) in &mut stages {
            deployment.state.commit_interval_ms = self.commit_interval_ms;
        }
        stages
    }

    fn start(&self) -> PipelineTrial<'static> {
        let environment = Environment::default();
        for key in TABLE_KEYS {
            let (key, value) = (key.to_string(), (10 * key).to_string());
            let row = record(Some(key.as_str()), Some(value.as_str()), 0);
            environment.put(&topic("table"), PartitionIndex::new(0), &row);
        }
        let stages = self.stages(&self.shape);
        let mut partitions = BTreeMap::from_iter(stages.iter().map(|(_, it)| (it.input.clone(), self.partitions)));
        partitions.insert(topic("in"), self.left.len() as u32);
        partitions.insert(topic("right"), self.right.len() as u32);
        let settings = TrialSettings {
            now: Timestamp::from_millis(1 << 41),
            partitions,
            limits: self.limits.clone(),
            ..TrialSettings::default()
        };
        environment.start(&stages, settings).unwrap()
    }

    fn play(&self, inputs: &Inputs, edited: Option<&Shape>, pace: &Pace) -> Outcome {
        let mut player = Player {
            trial: self.start(),
            logs: &inputs.logs,
            pushed: vec![0; inputs.logs.len()],
            short_ticks: 0,
        };
        if let Some(edited) = edited {
            player.play(&pace.before_edit, false);
            player.trial.run().unwrap();
            let mut stages = self.stages(edited);
            combine(&self.stages(&self.shape), &mut stages);
            for (name, deployment) in stages {
                player.trial.redeploy(&name, &deployment).unwrap();
            }
        }
        player.play(&pace.moves, true);
        if pace.ends_in_silence {
            player.trial.wait(Duration::from_secs(5)).unwrap();
        }
        match &pace.closing {
            Some(moves) => {
                player.trial.request_closing();
                player.play(moves, true);
                player.trial.run().unwrap();
            }
            None => player.trial.finish().unwrap(),
        }

        let (output, mut records, mut updates) = (player.trial.take(), Vec::new(), BTreeMap::new());
        for (topic, record) in &output.records {
            if topic.as_str() == "out" && self.shape.has_updates() {
                let window = record.window().map(|it| (it.start, it.end));
                updates.insert((record.key.clone(), window), record);
            } else {
                records.push(shown(topic.as_str(), record, record.timestamp.millis()));
            }
        }
        // A tombstone withdraws a session.
        let updates = updates.into_values().filter(|it| it.value.is_some());
        records.extend(updates.map(|it| shown("out", it, 0)));
        records.sort();
        Outcome {
            records,
            dead_letters: output.dead_letters.len(),
            late: late_count(&self.stages(edited.unwrap_or(&self.shape)), &player.trial, &output.late),
        }
    }
}

struct Player<'a> {
    trial: PipelineTrial<'static>,
    logs: &'a [Log],
    pushed: Vec<usize>,
    short_ticks: u32,
}

impl Player<'_> {
    /// Pushes all records, or those before the edit. No partition is silent before its last record, which may change results.
    fn play(&mut self, moves: &[Move], is_last: bool) {
        let (logs, tasks) = (self.logs, self.trial.tasks().len());
        let rest = (0..logs.len()).map(|log| Move::Push(log, usize::MAX));
        for next in moves.iter().copied().chain(rest) {
            let has_all = is_last
                && logs
                    .iter()
                    .zip(&self.pushed)
                    .all(|(log, done)| log.events.len() == *done);
            match next {
                Move::Push(log, count) => self.push(log % logs.len(), count, is_last),
                Move::Step(task, rows) => {
                    self.trial.step(task % tasks, rows).unwrap();
                }
                Move::Crash(task) => self.trial.crash(task % tasks).unwrap(),
                Move::Tick if has_all => self.trial.move_clock(LONG_TICK),
                Move::Tick if self.short_ticks < SHORT_TICKS_MAX => {
                    self.short_ticks += 1;
                    self.trial.move_clock(SHORT_TICK);
                }
                Move::Tick => {}
            }
        }
    }

    fn push(&mut self, index: usize, count: usize, is_last: bool) {
        let log = &self.logs[index];
        let end = if is_last { log.events.len() } else { log.before_edit };
        let (topic, partition) = (topic(if log.is_right { "right" } else { "in" }), log.partition);
        for event in log.events[self.pushed[index]..end].iter().take(count) {
            let value = event.value.as_ref().map(|it| json!(it).to_string());
            let record = record(event.key.as_deref(), value.as_deref(), event.timestamp);
            self.trial
                .push(&topic, Some(PartitionIndex::new(partition)), record)
                .unwrap();
            self.pushed[index] += 1;
        }
    }
}

/// A late partial result is counted, but has no records to list. Its writer cannot know that a window had closed before an edit
/// extended its grace period.
fn late_count(stages: &Stages, trial: &PipelineTrial<'_>, listed: &[(ProcessorName, DeadLetter)]) -> usize {
    let counts = trial.step_counts();
    let of_stage = |(name, deployment): &(ProcessorName, Deployment)| {
        let stage = deployment.stage.as_ref().unwrap();
        match &stage.state {
            Some(state) if stage.source.has_partials() => {
                let step = counts.iter().find(|step| step.index == state.index);
                step.map_or(0, |step| step.late as usize)
            }
            _ => listed.iter().filter(|(other, _)| other == name).count(),
        }
    };
    stages.iter().map(of_stage).sum()
}

fn shown(topic: &str, record: &TopicRecord, time: i64) -> String {
    let value = record.value.as_deref();
    let value = value.map(|it| serde_json::from_slice::<Object>(it).unwrap());
    line(topic, text(record.key.as_deref()).as_deref(), time, value.as_ref())
}

fn any_case() -> impl Strategy<Value = Case> {
    let topics = (any_topic(), any_topic(), 1..4_u32);
    let parts = (any_shape(), topics, select(vec![0_u64, 500]), any_limits());
    parts.prop_map(|(shape, (left, right, partitions), commit_interval_ms, limits)| Case {
        shape,
        left,
        right,
        partitions,
        commit_interval_ms,
        limits,
    })
}

pub(super) fn any_limits() -> impl Strategy<Value = Limits> {
    let sizes = || select(vec![1_usize, 3, 10_000, 10_000]);
    (sizes(), sizes(), sizes(), sizes()).prop_map(|(waiting, rows_per_call, step_results, quiet_key_rows)| Limits {
        waiting_bytes: waiting * 1_000 - 999,
        rows_per_call,
        step_results,
        step_calls: step_results as u64,
        quiet_key_rows,
        ..Limits::default()
    })
}

fn any_changes() -> impl Strategy<Value = Vec<Change>> {
    prop::collection::vec(any_change(), 1..3)
}

fn any_pace() -> impl Strategy<Value = Pace> {
    let moves = || prop::collection::vec(any_move(), 0..160);
    (moves(), moves(), any::<bool>()).prop_map(|(before_edit, moves, ends_in_silence)| Pace {
        before_edit,
        moves,
        ends_in_silence,
        closing: None,
    })
}

pub(super) fn any_move() -> impl Strategy<Value = Move> {
    prop_oneof![
        4 => (0..60_usize, 1..30_usize).prop_map(|(log, count)| Move::Push(log, count)),
        20 => (0..360_usize, 1..12_usize).prop_map(|(task, rows)| Move::Step(task, rows)),
        2 => (0..360_usize).prop_map(Move::Crash),
        4 => Just(Move::Tick),
    ]
}
