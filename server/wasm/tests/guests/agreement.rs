//! Tests that native and WebAssembly plugins return the same results.

use model::{Offset, PartitionIndex, TopicName};
use plugin::host::Host;
use plugin::partitioner::{Partitioner, Topic};
use plugin::testing::{DelayStatistics, FieldKey, KeyPartitioner};
use plugin::{Batch, OutputBounds, WindowAggregator};
use proptest::prelude::*;
use streams::changelog::Progress;
use streams::window_cases::{Case, CaseError, Example, Tally};
use streams::{Definition, Effect, Emit, Hopping, MemoryStore, Plugin, Task, TaskOptions, TaskState, Windows};

use crate::fixtures::{Event, aggregator, batch, component, engine, module, settings};

fn guest(definition: &Definition, example: &Example) -> Result<Plugin, CaseError> {
    let config: Vec<_> = example
        .config
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect();
    Ok(Plugin::start(definition, Some(module(example.name).as_ref()), settings(&config)).unwrap())
}

#[test]
#[ignore = "needs built plugins; `make test-all` runs it"]
fn every_window_case_passes_with_guests() {
    let mut tally = Tally::default();
    for entry in std::fs::read_dir(format!("{}/../../tests/cases/windows", env!("CARGO_MANIFEST_DIR"))).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "json") {
            let case = Case::parse(&std::fs::read_to_string(path).unwrap()).unwrap();
            assert_eq!(tally.judge(&case, &mut guest).unwrap(), [format!("pass {}", case.name)]);
        }
    }
    assert_eq!(tally.passed, 40);
    assert!(tally.guest_calls > 0);
}

/// Earlier releases ignore `column-aggregation`, as this one does under another name.
#[test]
fn an_aggregator_gives_the_same_results_without_its_column_export() {
    let (mut bytes, name) = (component("window-aggregates"), b"column-aggregation");
    let places = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at..].starts_with(name)));
    assert!(!places.is_empty());
    places.into_iter().for_each(|at| bytes[at] = b'x');
    let without = engine().load(&bytes).unwrap();
    let events = batch((0..90).map(|index| Event {
        key: Some(&b"ab"[index % 3..]),
        value: Some(&b"x1234"[index % 5..]),
        time: 3 * index as i64,
    }));
    for emit in [Emit::Final, Emit::Update] {
        let config = [("aggregate", "stats")];
        assert_eq!(
            effects(without.window_aggregator(settings(&config)).unwrap(), &events, 7, emit),
            effects(aggregator("window-aggregates", &config), &events, 7, emit)
        );
    }
}

/// The effects that a task produces with `rows` rows per call.
fn effects(plugin: Box<dyn WindowAggregator>, events: &Batch, rows: usize, emit: Emit) -> Vec<Effect> {
    let windows = Windows::Hopping(Hopping::new(60, 20).unwrap());
    let options = TaskOptions::new(windows, 10, emit).unwrap();
    let mut task = Task::restore(options, Plugin::Aggregator(plugin), Box::new(MemoryStore::new()), []).unwrap();
    let mut effects = Vec::new();
    for start in (0..events.len()).step_by(rows) {
        let end = events.len().min(start + rows);
        let next = Offset::new(i64::try_from(end).unwrap());
        task.on_rows(&events.slice(start..end), next, &mut effects);
    }
    assert_eq!(*task.state(), TaskState::Running);
    effects.into_iter().map(comparable).collect()
}

/// Removes allowed differences: error wording and field order.
fn comparable(mut effect: Effect) -> Effect {
    match &mut effect {
        Effect::Commit(commit) => {
            let mut progress = Progress::decode(commit.records[0].value.take().unwrap()).unwrap();
            progress.rejections.last_reason = None;
            commit.records[0].value = Some(progress.encode());
        }
        Effect::Deliver(delivery) => {
            delivery
                .dead_letters
                .iter_mut()
                .for_each(|letter| letter.reason.clear());
            for result in &mut delivery.results {
                let value: serde_json::Value = serde_json::from_slice(result.value.as_deref().unwrap()).unwrap();
                let fields: std::collections::BTreeMap<_, _> = value.as_object().unwrap().iter().collect();
                result.value = Some(format!("{fields:?}").into());
            }
        }
        other => panic!("{other:?}"),
    }
    effect
}

fn any_value() -> impl Strategy<Value = String> {
    let number = prop_oneof![
        (-1_000..1_000i64).prop_map(|n| n.to_string()),
        (-1e6..1e6f64).prop_map(|n| n.to_string())
    ];
    let time = prop_oneof![
        (0..200i64).prop_map(|millis| millis.to_string()),
        (0..200i64).prop_map(|millis| format!(r#""1970-01-01T01:00:00.{millis:03}+01:00""#))
    ];
    let origin = prop_oneof![Just("\"JFK\""), Just("\"LAX\""), Just("7"), Just("null")];
    prop_oneof![
        9 => (number, time, origin)
            .prop_map(|(delay, time, origin)| format!(r#"{{"delay":{delay},"at":{time},"origin":{origin}}}"#)),
        1 => prop_oneof![Just("{}"), Just("[1]"), Just("no json"), Just(r#"{"delay":"1","at":5}"#)].prop_map(str::to_owned),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn delay_statistics_of_the_guest_are_those_of_its_twin(
        values in prop::collection::vec(prop::option::weighted(0.95, any_value()), 1..80),
        rows in 1..40usize,
        updates: bool,
        fields in 0..3usize,
    ) {
        let events = batch(values.iter().zip(0..).map(|(value, time)| Event {
            key: Some(b"key"),
            value: value.as_ref().map(String::as_bytes),
            time: time * 3,
        }));
        let keying = (fields > 0).then(|| FieldKey { key_field: (fields > 1).then(|| "origin".into()), time_field: Some("at".into()) });
        let native = DelayStatistics { value_field: "delay".into(), keying };
        let config = &[("time_field", "at"), ("key_field", "origin")][..fields];
        let emit = if updates { Emit::Update } else { Emit::Final };
        prop_assert_eq!(
            effects(aggregator("delay-statistics", config), &events, rows, emit),
            effects(Box::new(native), &events, rows, emit)
        );
    }

    #[test]
    #[ignore = "needs built plugins; `make test-all` runs it"]
    fn the_partitions_of_the_guest_are_those_of_kafkas_clients(
        keys in prop::collection::vec(prop::option::of(prop::collection::vec(any::<u8>(), 0..40)), 0..50),
        partitions in 1..100u32,
    ) {
        let rows = batch(keys.iter().map(|key| Event { key: key.as_deref(), value: None, time: 0 }));
        let topic = Topic { name: TopicName::new("t").unwrap(), partitions, offline: vec![PartitionIndex::new(0)] };
        let mut guest = module("key-partitioner").partitioner(settings(&[])).unwrap();
        prop_assert_eq!(guest.partition(&topic, &rows), KeyPartitioner.partition(&topic, &rows));
    }
}

#[test]
#[ignore = "needs built plugins; `make test-all` runs it"]
fn with_a_separator_only_the_head_of_the_key_counts() {
    let mut guest = module("key-partitioner")
        .partitioner(settings(&[("separator", ":")]))
        .unwrap();
    let rows = batch(
        [&b"customer-7:order-1"[..], b"customer-7:order-2", b"customer-7"].map(|key| Event {
            key: Some(key),
            value: None,
            time: 0,
        }),
    );
    let topic = Topic {
        name: TopicName::new("t").unwrap(),
        partitions: 1_000,
        offline: vec![],
    };
    let chosen = guest.partition(&topic, &rows).unwrap();
    assert!(
        chosen[0].is_some() && chosen.iter().all(|partition| *partition == chosen[0]),
        "{chosen:?}"
    );
}

#[test]
fn event_times_are_read_from_dates() {
    let texts = [
        "\"2001-01-14 21:55\"",
        "\"2001/01/14T21:55:30.250Z\"",
        "\"Jan 1 2000\"",
        "979509300000",
        "\"soon\"",
    ];
    let values = texts.map(|text| format!(r#"{{"delay":1,"date":{text}}}"#));
    let rows = batch(values.iter().map(|value| Event {
        key: Some(b"k"),
        value: Some(value.as_bytes()),
        time: 1,
    }));
    let mut guest = aggregator("delay-statistics", &[("time_field", "date")]);
    let keys = guest.keying().unwrap().assign(&rows).unwrap();
    let times: Vec<i64> = (0..4).map(|row| keys.timestamp(row).unwrap().millis()).collect();
    assert_eq!(
        times,
        [979_509_300_000, 979_509_330_250, 946_684_800_000, 979_509_300_000]
    );
    assert_eq!(keys.rejections().len(), 1);
    assert_eq!(keys.rejections()[0].row, 4);
}

#[test]
fn accumulators_merge_as_their_twins_do() {
    let state = |count: u64, minimum: f64, sum: f64| {
        let parts = [count.to_le_bytes(), minimum.to_le_bytes(), sum.to_le_bytes()];
        bytes::Bytes::from(parts.concat())
    };
    let pairs = [
        (state(2, -1.0, 4.0), state(1, -3.0, -3.0)),
        (state(1, 0.5, 0.5), state(1, 2.0, 2.0)),
    ];
    let mut native = DelayStatistics {
        value_field: "delay".into(),
        keying: None,
    };
    let mut guest = aggregator("delay-statistics", &[]);
    assert_eq!(guest.merge(&pairs), native.merge(&pairs));
    let mut output = plugin::Output::new(OutputBounds { outputs: 1, origins: 0 });
    assert_eq!(guest.fire(&[], &mut output), Ok(()));
    assert!(output.rows().is_empty());
}
