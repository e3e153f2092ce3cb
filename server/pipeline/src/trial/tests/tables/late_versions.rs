//! The versions of a row in several partitions end the same, whether they come live or from a backlog.

use std::collections::BTreeMap;

use model::PartitionIndex;
use proptest::prelude::*;
use serde_json::{Value, json};
use streams::Limits;

use super::{Run, file, record, topic};

const TOPICS: [&str; 3] = ["a", "b", "c"];

#[derive(Clone, Debug)]
struct Version {
    id: u8,
    source: usize,
    time_ms: i64,
    is_deletion: bool,
    /// Whether the topics fall silent after it.
    is_followed_by_silence: bool,
}

fn table_after(format: &str, time: &str, versions: &[Version], is_live: bool) -> BTreeMap<String, Value> {
    let text = format!("from: [a, b, c]\nto: out\ntime: {time}\nsteps:\n- table: {{ {format} }}\n");
    let mut run = Run::with(&[text], 1, Limits::default(), false);

    for (number, version) in versions.iter().enumerate() {
        let row = json!({ "op": "u", "at": version.time_ms, "number": number, "after": { "number": number } });
        let value = (!version.is_deletion).then(|| row.to_string());
        let record = record(Some(&version.id.to_string()), value.as_deref(), version.time_ms);

        run.trial.push(&topic(TOPICS[version.source]), None, record).unwrap();
        if is_live && version.is_followed_by_silence {
            run.rest();
        }
    }
    BTreeMap::from_iter(run.rest().into_iter().map(|(id, row)| (id, row["number"].clone())))
}

/// The topic in which a row has reached the latest time has its current version.
fn expected(versions: &[Version]) -> BTreeMap<String, Value> {
    let mut last = BTreeMap::new();
    for (number, version) in versions.iter().enumerate() {
        let own = last.entry((version.id, version.source)).or_insert((0, None));
        *own = (version.time_ms.max(own.0), (!version.is_deletion).then_some(number));
    }

    let mut in_order = Vec::from_iter(last);
    in_order.sort_by_key(|&((_, source), (time_ms, _))| (time_ms, source));
    let rows = BTreeMap::from_iter(in_order.into_iter().map(|((id, _), (_, number))| (id, number)));
    rows.into_iter()
        .filter_map(|(id, number)| Some((id.to_string(), json!(number?))))
        .collect()
}

fn any_version() -> impl Strategy<Value = Version> {
    let parts = (
        0..3_u8,
        0..TOPICS.len(),
        1..30_i64,
        prop::bool::weighted(0.3),
        any::<bool>(),
    );
    parts.prop_map(|(id, source, time_ms, is_deletion, is_followed_by_silence)| Version {
        id,
        source,
        time_ms,
        is_deletion,
        is_followed_by_silence,
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn an_older_version_after_a_silence_ends_as_it_does_in_a_backlog(
        versions in prop::collection::vec(any_version(), 0..14),
        format in prop::sample::select(&["", "format: debezium"]),
        time in prop::sample::select(&["timestamp", "value.at"]),
    ) {
        let expected = expected(&versions);
        prop_assert_eq!(&table_after(format, time, &versions, false), &expected);
        prop_assert_eq!(&table_after(format, time, &versions, true), &expected);
    }
}

#[test]
fn an_older_version_from_another_topic_does_not_bring_a_deleted_row_back() {
    let text = "from: [in, other]\nto: out\nsteps: [{ table: {} }]\n".to_owned();
    let mut run = Run::with(&[text], 1, Limits::default(), false);
    run.time_ms = 100;
    assert_eq!(run.change("in", "a", json!(1)), ["a 1"]);
    assert_eq!(run.change("in", "a", Value::Null), ["a deleted"]);

    run.time_ms = 50;
    assert_eq!(run.change("other", "a", json!(0)), [""; 0]);
    run.time_ms = 200;
    assert_eq!(run.change("other", "a", json!(2)), ["a 2"]);
}

#[test]
fn a_tombstone_of_a_keyed_topic_is_remembered_only_until_all_partitions_have_passed_it() {
    let mut run = Run::with(&[file(&["- table: {}", "time: value.at"])], 2, Limits::default(), false);
    for id in 0..200 {
        let partition = Some(PartitionIndex::new(id % 2));
        run.push_to("in", partition, &id.to_string(), Some(json!({ "at": run.time_ms })));
        run.push_to("in", partition, &id.to_string(), None);
        run.rest();
    }

    let remembered = run.stored(&["ahead"]).len();
    assert!((1..=4).contains(&remembered), "{remembered}");
    assert_eq!(run.stored(&["ahead.times"]).len(), remembered);
}

/// The table of the topic `rows`, with two partitions, as a `table` or a join sees it.
fn readers() -> [Run; 2] {
    let table = "from: rows\nsteps:\n- table: {}";
    let join = "from: in\nsteps:\n- table: {}\n- join: { topic: rows, as: row }\n- map: value.row";

    [table, join].map(|start| {
        let mut run = Run::with(
            &[format!("{start}\nto: out\ntime: value.at\n")],
            2,
            Limits::default(),
            false,
        );
        if start == join {
            run.push("in", "k", Some(json!({ "at": 0 })));
        }
        run
    })
}

#[test]
fn after_a_topic_has_grown_the_version_that_arrives_later_counts() {
    for mut run in readers() {
        for (partition, at) in [(0, 100), (1, 50)] {
            run.push_to(
                "rows",
                Some(PartitionIndex::new(partition)),
                "k",
                Some(json!({ "at": at })),
            );
            assert_eq!(run.rest()["k"]["at"], at);
        }
    }
}

#[test]
fn in_a_backlog_a_tombstone_that_begins_a_new_partition_deletes_its_row() {
    for mut run in readers() {
        run.push_to("rows", Some(PartitionIndex::new(0)), "k", Some(json!({ "at": 100 })));
        run.time_ms = 200;
        run.push_to("rows", Some(PartitionIndex::new(1)), "k", None);
        assert_eq!(run.rest(), BTreeMap::new());
    }
}
