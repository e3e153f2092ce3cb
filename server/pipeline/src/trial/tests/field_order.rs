//! Keys that are objects, and that come with their fields in different orders.

use std::collections::BTreeMap;

use deployment::typed_keys::{of_string, to_plain};
use deployment::{Deployment, ProcessorName};
use model::{PartitionIndex, Timestamp};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::Value;
use streams::{Limits, PipelineTrial};

use super::properties::{Move, any_limits, any_move};
use super::{preview, record, sources, text, topic, values};
use crate::compile::compile;
use crate::file::Pipeline;
use crate::plan::{Edit, combine, compare, compare_key_bytes, keep_key_comparison};
use crate::trial::preview::Sample;
use crate::trial::{Environment, TrialSettings};

type Stages = Vec<(ProcessorName, Deployment)>;

const PARTITIONS: u32 = 3;
const PLACES: u8 = 6;
const BY_PLACE: &str = "- key: value.place";
const COUNT: &str = "- aggregate: { window: { type: global }, fields: { n: count() } }";
const SUM_OF_PARTNERS: &str = "- aggregate: { window: { type: global }, fields: { n: sum(value.partner) } }";
const STEPS: [&[&str]; 9] = [
    &[BY_PLACE, COUNT],
    &["- key: [value.place, 1]", COUNT],
    &[
        BY_PLACE,
        "- aggregate: { window: { type: tumbling, size: 10ms }, emit: final, fields: { n: count() } }",
    ],
    &[
        BY_PLACE,
        "- aggregate: { window: { type: session, gap: 5ms }, emit: final, fields: { n: count() } }",
    ],
    &[BY_PLACE, "- dedupe: { by: key, within: 10ms }", COUNT],
    &[BY_PLACE, "- join: { topic: places, as: partner }", SUM_OF_PARTNERS],
    &[BY_PLACE, "- table: {}", "- map: value.at"],
    &["- table: {}", BY_PLACE, COUNT],
    &[
        "- table: {}",
        "- join: { topic: places, on: value.place, as: partner }",
        "- map: value.partner",
    ],
];

/// The fields of a place, in one of four orders. The first is not the sorted one.
fn place(number: u8, order: u8) -> String {
    let position = match order & 1 {
        0 => format!(r#"{{"y":{},"x":0}}"#, number % 2),
        _ => format!(r#"{{"x":0,"y":{}}}"#, number % 2),
    };
    match order & 2 {
        0 => format!(r#"{{"zone":{},"at":{position}}}"#, number / 2),
        _ => format!(r#"{{"at":{position},"zone":{}}}"#, number / 2),
    }
}

fn compiled(steps: &[&str]) -> Stages {
    let text = format!("from: in\nto: out\nsteps:\n{}", steps.join("\n"));
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{text}\n{errors:#?}"));
    compile(&pipeline, &|_| None).unwrap().stages
}

#[derive(Clone, Debug)]
struct Case {
    steps: &'static [&'static str],
    /// The key of each record, its place and the order of that.
    events: Vec<(u8, u8, u8)>,
    has_typed_keys: bool,
    limits: Limits,
}

/// The last value of each key and window.
type Results = BTreeMap<(String, String), String>;

impl Case {
    fn stages(&self) -> Stages {
        let mut stages = compiled(self.steps);
        for stage in stages.iter_mut().flat_map(|(_, deployment)| &mut deployment.stage) {
            stage.stores_typed_keys = self.has_typed_keys;
        }
        combine(&[], &mut stages);
        stages
    }

    /// Unless `is_mixed`, all places have the first order.
    fn play(&self, stages: &Stages, is_mixed: bool, moves: &[Move]) -> Results {
        let spelled = |number, order| place(number, if is_mixed { order } else { 0 });
        let settings = TrialSettings {
            now: Timestamp::from_millis(1 << 41),
            partitions: stages
                .iter()
                .map(|(_, stage)| (stage.input.clone(), PARTITIONS))
                .collect(),
            limits: self.limits.clone(),
            ..TrialSettings::default()
        };
        let mut trial = Environment::default().start(stages, settings).unwrap();

        if stages.iter().any(|(_, stage)| stage.input == topic("places")) {
            for number in 0..PLACES {
                let mut row = record(Some(&spelled(number, number)), Some(&(number + 1).to_string()), 0);
                row.key = row
                    .key
                    .map(|key| if self.has_typed_keys { of_string(key) } else { key });
                trial.push(&topic("places"), None, row).unwrap();
            }
        }

        let tasks = trial.tasks().len();
        let mut events = (1..).zip(&self.events);
        for next in moves.iter().chain([&Move::Push(0, usize::MAX)]) {
            match *next {
                Move::Push(_, count) => {
                    for (time_ms, (key, number, order)) in events.by_ref().take(count) {
                        let value = format!(r#"{{"at":{time_ms},"place":{}}}"#, spelled(*number, *order));
                        let partition = PartitionIndex::new(i32::from(*key) % PARTITIONS.cast_signed());
                        let event = record(Some(&format!("row {key}")), Some(&value), time_ms);
                        trial.push(&topic("in"), Some(partition), event).unwrap();
                    }
                }
                Move::Step(task, rows) => drop(trial.step(task % tasks, rows).unwrap()),
                Move::Crash(task) => trial.crash(task % tasks).unwrap(),
                Move::Tick => {}
            }
        }

        trial.finish().unwrap();
        self.results(&mut trial)
    }

    fn results(&self, trial: &mut PipelineTrial<'_>) -> Results {
        let output = trial.take();
        assert!(output.dead_letters.is_empty(), "{:?}", output.dead_letters);

        let mut results = Results::new();
        for (_, record) in output.records.into_iter().filter(|(name, _)| *name == topic("out")) {
            let key = record.key.clone().map(to_plain);
            let id = (text(key.as_deref()).unwrap(), format!("{:?}", record.window()));
            match text(record.value.as_deref()) {
                Some(value) => results.insert(id, value),
                None => results.remove(&id),
            };
        }
        results
    }
}

/// The results, with the fields of their keys sorted. Two spellings of a key remain two results.
fn by_value(results: Results) -> Vec<(String, String, String)> {
    let sorted = results.into_iter().map(|((key, window), value)| {
        let Ok(mut json) = key.parse::<Value>() else {
            return (key, window, value);
        };
        json.sort_all_objects();
        (json.to_string(), window, value)
    });

    let mut sorted = Vec::from_iter(sorted);
    sorted.sort();
    sorted
}

fn any_case() -> impl Strategy<Value = Case> {
    let events = prop::collection::vec((0..8_u8, 0..PLACES, 0..4_u8), 1..60);
    (select(&STEPS[..]), events, any::<bool>(), any_limits()).prop_map(|(steps, events, has_typed_keys, limits)| Case {
        steps,
        events,
        has_typed_keys,
        limits,
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn the_order_of_fields_changes_no_result_at_any_pace(case in any_case(), moves in prop::collection::vec(any_move(), 0..200)) {
        let stages = case.stages();
        let mut by_bytes = stages.clone();
        compare_key_bytes(&mut by_bytes);
        let expected = case.play(&by_bytes, false, &[]);
        prop_assert!(!expected.is_empty());

        // Keys that all have one order keep their bytes.
        prop_assert_eq!(&case.play(&stages, false, &moves), &expected);
        prop_assert_eq!(by_value(case.play(&stages, true, &moves)), by_value(expected));
    }
}

#[test]
fn a_lookup_finds_a_row_however_its_key_is_written() {
    let mut sources = sources(&[
        r#"{"city":"Tromsø","zone":7}"#,
        r#"{"zone":7,"city":"Tromsø"}"#,
        r#"{"zone":8,"city":"Tromsø"}"#,
        "[1,2]",
        r#""{text""#,
    ]);
    let rows = [
        (r#"{"zone": 7.0, "city": "Troms\u00f8"}"#, "1"),
        ("[1, 2]", "2"),
        ("{text", "3"),
    ];
    let rows = rows.map(|(key, value)| record(Some(key), Some(value), 0));
    sources.others.insert(topic("places"), Sample::numbered(rows));

    let lines = [
        "steps:",
        "- map: { place: value }",
        "- lookup: { topic: places, key: value.place, as: row }",
        "- map: [value.row]",
    ];
    let found = preview(&lines, &sources);
    assert_eq!(values(&found.steps[2].records), ["[1]", "[1]", "[null]", "[2]", "[3]"]);
}

#[test]
fn an_edit_keeps_the_way_in_which_keys_are_compared() {
    let new = compiled(&[BY_PLACE, COUNT]);
    let mut released = new.clone();
    compare_key_bytes(&mut released);
    assert_ne!(released, new);
    assert_eq!(compare(&released, &new), Edit::None);

    for current in [&released, &new] {
        let mut wanted = new.clone();
        keep_key_comparison(current, &mut wanted);
        assert_eq!(&wanted, current);
    }
}
