//! What the plugins of a table store. A later release must still read these bytes.

use std::fmt::Write as _;

use model::PartitionIndex;
use serde_json::json;
use streams::Limits;

use super::{Run, file, record, topic};

/// Begins the changelog's key for an entry of a transform's store.
const STORE_ENTRY: &[u8] = &[2, 7];

#[test]
fn the_stored_bytes_of_a_table_stay() {
    let steps = [
        "- table: { format: debezium }",
        "- join: { topic: right, on: value.to, as: found }",
        "- key: value.found",
        "- aggregate: { window: { type: global }, fields: { total: sum(value.to), most: max(value.to) } }",
        "time: '1'",
    ];
    let mut run = Run::with(&[file(&steps)], 2, Limits::default(), false);
    let first = Some(PartitionIndex::new(0));
    let truncate = record(None, Some(r#"{"op":"t","ts_ns":3}"#), 1);
    run.trial.push(&topic("in"), first, truncate).unwrap();
    run.push_to(
        "in",
        first,
        "k",
        Some(json!({ "op": "c", "after": { "to": 7 }, "ts_ns": 4 })),
    );
    run.push_to("right", first, "7", Some(json!("g")));
    run.push_to("right", first, "8", None);
    run.rest();

    let mut found = String::new();
    for (index, (name, _)) in run.trial.tasks().enumerate() {
        let changelog = run.trial.changelog(index).iter();
        for (key, value) in changelog.filter(|(key, _)| key.starts_with(STORE_ENTRY)) {
            writeln!(found, "{name} {} = {value:x}", key.escape_ascii()).unwrap();
        }
    }
    assert_eq!(found, include_str!("stored_bytes.txt"), "\n{found}");
}
