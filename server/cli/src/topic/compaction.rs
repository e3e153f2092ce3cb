//! `topic describe --compaction`: shows the compaction progress that a node's HTTP API reports.

use std::collections::BTreeMap;

use api::compaction::{CompactionBacklog, CompactionRound, PartitionCompaction};
use model::TopicName;
use serde_json::Value;

use crate::duration::shown;
use crate::http::{HttpClient, document, items};
use crate::output::{Table, api_name, cell, print_line, tell};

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

        let mut rows = Vec::new();
        for (partition, compaction) in &self.0 {
            rows.push((*partition, document::<PartitionCompaction>(compaction)?));
        }

        print_line("")?;
        print_table(&rows)?;
        for (partition, compaction) in &rows {
            if let Some(reason) = &compaction.reason {
                print_line(&format!("partition {partition}: {reason}"))?;
            }
        }
        Ok(())
    }
}

fn print_table(rows: &[(i64, PartitionCompaction)]) -> anyhow::Result<()> {
    let ratio = |backlog: CompactionBacklog| format!("{:.2}", backlog.dirty_ratio);
    Table::of(rows)
        .column("PARTITION", |(partition, _)| partition)
        .column("COMPACTION", |(_, row)| api_name(&row.state))
        .column("FIRST DIRTY", |(_, row)| {
            cell(row.backlog.map(|backlog| backlog.first_dirty))
        })
        .column("CLEAN BYTES", |(_, row)| {
            cell(row.backlog.map(|backlog| backlog.clean_bytes))
        })
        .column("DIRTY BYTES", |(_, row)| {
            cell(row.backlog.map(|backlog| backlog.dirty_bytes))
        })
        .column("DIRTY RATIO", |(_, row)| cell(row.backlog.map(ratio)))
        .column("HELD BACK BYTES", |(_, row)| {
            cell(row.backlog.map(|backlog| backlog.held_back_bytes))
        })
        .column("LAST ROUND", |(_, row)| round(row.last_round))
        .print()
}

/// `1000 to 200 bytes in 3s`.
fn round(round: Option<CompactionRound>) -> String {
    let Some(round) = round else { return "-".to_owned() };
    let duration = shown(round.duration_ms.cast_signed());
    format!("{} to {} bytes in {duration}", round.bytes_before, round.bytes_after)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_round_is_shown_on_one_line_or_as_a_dash() {
        assert_eq!(round(None), "-");
        let ended =
            json!({"ended": 1, "duration_ms": 1500, "bytes_before": 1000, "bytes_after": 200, "records_removed": 3});
        assert_eq!(round(document(&ended).unwrap()), "1000 to 200 bytes in 1500ms");
    }
}
