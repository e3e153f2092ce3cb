//! `topic describe --compaction`: shows the compaction progress that a node's HTTP API reports.

use std::collections::BTreeMap;

use model::TopicName;
use serde_json::Value;

use crate::duration::shown;
use crate::http::{HttpClient, items};
use crate::output::{Table, cell, print_line, tell};

/// The compaction status of each compacted partition.
pub(super) struct Compaction(BTreeMap<i64, Value>);

impl Compaction {
    pub(super) async fn ask(api: &HttpClient, topic: &TopicName) -> anyhow::Result<Self> {
        let topic = api.get(&format!("/api/v1/topics/{topic}")).await?;
        let partitions = items(&topic["partitions"]);
        let compacted = partitions
            .iter()
            .filter_map(|partition| Some((partition["partition"].as_i64()?, partition.get("compaction")?.clone())));
        Ok(Compaction(compacted.collect()))
    }

    pub(super) fn of(&self, partition: i32) -> Value {
        self.0.get(&i64::from(partition)).cloned().unwrap_or_default()
    }

    pub(super) fn print(&self) -> anyhow::Result<()> {
        if self.0.is_empty() {
            tell("the topic has no compacted partitions on this node");
            return Ok(());
        }
        print_line("")?;
        self.print_table()?;
        for (partition, compaction) in &self.0 {
            if let Some(reason) = compaction["reason"].as_str() {
                print_line(&format!("partition {partition}: {reason}"))?;
            }
        }
        Ok(())
    }

    fn print_table(&self) -> anyhow::Result<()> {
        let number = |compaction: &Value, name: &str| match &compaction["backlog"][name] {
            Value::Null => "-".to_owned(),
            number => number.to_string(),
        };
        let ratio = |compaction: &Value| {
            let ratio = compaction["backlog"]["dirty_ratio"].as_f64();
            cell(ratio.map(|ratio| format!("{ratio:.2}")))
        };
        let rows = Vec::from_iter(&self.0);
        Table::of(&rows)
            .column("PARTITION", |(partition, _)| partition)
            .column("COMPACTION", |&(_, it)| cell(it["state"].as_str()))
            .column("FIRST DIRTY", |&(_, it)| number(it, "first_dirty"))
            .column("CLEAN BYTES", |&(_, it)| number(it, "clean_bytes"))
            .column("DIRTY BYTES", |&(_, it)| number(it, "dirty_bytes"))
            .column("DIRTY RATIO", |&(_, it)| ratio(it))
            .column("HELD BACK BYTES", |&(_, it)| number(it, "held_back_bytes"))
            .column("LAST ROUND", |&(_, it)| round(&it["last_round"]))
            .print()
    }
}

/// `1000 to 200 bytes in 3s`.
fn round(round: &Value) -> String {
    match (
        &round["bytes_before"],
        &round["bytes_after"],
        round["duration_ms"].as_i64(),
    ) {
        (before, after, Some(millis)) => format!("{before} to {after} bytes in {}", shown(millis)),
        _ => "-".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_round_is_shown_on_one_line_or_as_a_dash() {
        assert_eq!(round(&Value::Null), "-");
        let ended =
            json!({"ended": 1, "duration_ms": 1500, "bytes_before": 1000, "bytes_after": 200, "records_removed": 3});
        assert_eq!(round(&ended), "1000 to 200 bytes in 1500ms");
    }
}
