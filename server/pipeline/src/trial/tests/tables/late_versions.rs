//! The versions of a row in several partitions end the same, whether they come live or from a backlog.

use std::collections::BTreeMap;

use model::PartitionIndex;
use proptest::prelude::*;
use serde_json::{Value, json};
use streams::Limits;

use super::{Run, file, record, topic};

const PARTITIONS: i32 = 3;

#[derive(Clone, Debug)]
struct Version {
    id: u8,
    partition: i32,
    time_ms: i64,
    is_deletion: bool,
    /// Whether the partitions fall silent after it.
    is_followed_by_silence: bool,
}

/// Each gives the table of the topic `rows`.
#[derive(Clone, Copy, Debug)]
enum Reader {
    Table,
    Events,
    Join,
}

impl Reader {
    fn start(self, time: &str) -> Run {
        let steps = match self {
            Reader::Table => "from: rows\nsteps: [{ table: {} }]",
            Reader::Events => "from: rows\nsteps: [{ table: { format: debezium } }]",
            Reader::Join => "from: in\nsteps: [{ table: {} }, { join: { topic: rows, as: row } }, { map: value.row }]",
        };
        let text = format!("{steps}\nto: out\ntime: {time}\n");
        let mut run = Run::with(&[text], PARTITIONS.unsigned_abs(), Limits::default(), false);

        for id in (0..3).filter(|_| matches!(self, Reader::Join)) {
            run.push("in", &id.to_string(), Some(json!({ "at": 0 })));
        }
        run
    }

    fn table_after(self, time: &str, versions: &[Version], is_live: bool) -> BTreeMap<String, Value> {
        let mut run = self.start(time);
        for (number, version) in versions.iter().enumerate() {
            let at = version.time_ms;
            let value = match self {
                Reader::Events => json!({ "op": "u", "at": at, "after": { "number": number } }),
                Reader::Table | Reader::Join => json!({ "at": at, "number": number }),
            };
            let value = (!version.is_deletion).then(|| value.to_string());
            let record = record(Some(&version.id.to_string()), value.as_deref(), at);

            let partition = Some(PartitionIndex::new(version.partition));
            run.trial.push(&topic("rows"), partition, record).unwrap();
            if is_live && version.is_followed_by_silence {
                run.rest();
            }
        }
        BTreeMap::from_iter(run.rest().into_iter().map(|(id, row)| (id, row["number"].clone())))
    }
}

/// The partition in which a row has reached the latest time has its current version.
fn expected(versions: &[Version], has_time_expression: bool) -> BTreeMap<String, Value> {
    let mut carried = [0; PARTITIONS as usize];
    let mut last = BTreeMap::new();
    for (number, version) in versions.iter().enumerate() {
        let carried = &mut carried[version.partition as usize];
        let time_ms = version.time_ms.max(*carried);
        if !(version.is_deletion && has_time_expression) {
            *carried = time_ms;
        }

        let own = last.entry((version.id, version.partition)).or_insert((0, None));
        *own = (time_ms.max(own.0), (!version.is_deletion).then_some(number));
    }

    let mut in_order = Vec::from_iter(last);
    in_order.sort_by_key(|&((_, partition), (time_ms, _))| (time_ms, partition));
    let rows = BTreeMap::from_iter(in_order.into_iter().map(|((id, _), (_, number))| (id, number)));
    rows.into_iter()
        .filter_map(|(id, number)| Some((id.to_string(), json!(number?))))
        .collect()
}

fn any_version() -> impl Strategy<Value = Version> {
    let parts = (
        0..3_u8,
        0..PARTITIONS,
        1..30_i64,
        prop::bool::weighted(0.3),
        any::<bool>(),
    );
    parts.prop_map(
        |(id, partition, time_ms, is_deletion, is_followed_by_silence)| Version {
            id,
            partition,
            time_ms,
            is_deletion,
            is_followed_by_silence,
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn an_older_version_after_a_silence_ends_as_it_does_in_a_backlog(
        versions in prop::collection::vec(any_version(), 0..14),
        reader in prop::sample::select(&[Reader::Table, Reader::Events, Reader::Join]),
        time in prop::sample::select(&["timestamp", "value.at"]),
    ) {
        let expected = expected(&versions, time == "value.at");
        prop_assert_eq!(&reader.table_after(time, &versions, false), &expected);
        prop_assert_eq!(&reader.table_after(time, &versions, true), &expected);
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
fn a_row_is_remembered_only_until_all_partitions_have_passed_it() {
    let mut run = Run::with(&[file(&["- table: {}"])], 2, Limits::default(), false);
    for id in 0..200 {
        run.push_to("in", Some(PartitionIndex::new(id % 2)), &id.to_string(), None);
        run.rest();
    }

    let remembered = run.stored(&["ahead"]).len();
    assert!((1..=4).contains(&remembered), "{remembered}");
    assert_eq!(run.stored(&["ahead.times"]).len(), remembered);
}
