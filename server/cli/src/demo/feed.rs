//! Writes a data set to its topic at a steady rate.
//!
//! The feed keeps no state. Rows are partitioned by key, so the end offsets of the topic determine which rows come next,
//! after a restart as well as after a failed request. Each record from another producer makes the feed skip one row.

use std::time::Duration;

use anyhow::{Context, ensure};
use hyper::{Method, StatusCode};
use model::partition_for_key;
use serde_json::{Value, json};
use tokio::time::MissedTickBehavior;

use super::PARTITIONS;
use super::data::DataSet;
use crate::http::{HttpClient, Payload};
use crate::output::tell;

/// A few failures in a row are normal while the node starts or stops.
pub(super) const FAILURES_BEFORE_WARNING: u64 = 20;

/// Runs until the node stops or the data set ends.
pub(super) async fn run(api: HttpClient, data: &'static DataSet) {
    let mut ticks = tokio::time::interval(Duration::from_millis(data.request_interval_ms));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut failures = 0;
    loop {
        ticks.tick().await;
        match write_next(&api, data).await {
            Ok(0) => break,
            Ok(_) => failures = 0,
            Err(error) => {
                failures += 1;
                if failures == FAILURES_BEFORE_WARNING {
                    tell(&format!(
                        "demo: cannot write to {}, still retrying: {error:#}",
                        data.topic
                    ));
                }
            }
        }
    }
    tell(&format!("demo: the {} feed has reached its last record", data.topic));
}

/// Returns the number of rows written.
async fn write_next(api: &HttpClient, data: &DataSet) -> anyhow::Result<usize> {
    let path = format!("/api/v1/topics/{}", data.topic);
    let ends = end_offsets(&api.get(&path).await?).context("a partition has no leader")?;
    let count = data
        .initial_rows
        .saturating_sub(ends.iter().sum())
        .max(data.rows_per_request);
    let mut records: Vec<Value> = Vec::new();
    for (number, partition) in next_rows(data, &ends, count) {
        let (key, value) = (data.keys[number % data.keys.len()], (data.row)(number));
        records.push(json!({"key": key, "partition": partition, "value": value}));
    }
    let count = records.len();
    write(api, data.topic, records).await?;
    Ok(count)
}

pub(super) async fn write(api: &HttpClient, topic: &str, records: Vec<Value>) -> anyhow::Result<()> {
    if !records.is_empty() {
        let (path, body) = (format!("/api/v1/topics/{topic}/records"), json!({"records": records}));
        let (status, _) = api.send(Method::POST, &path, Payload::Json(body)).await?;
        ensure!(status == StatusCode::OK, "some records were rejected ({status})");
    }
    Ok(())
}

pub(super) fn end_offsets(topic: &Value) -> Option<Vec<usize>> {
    let partitions = topic["partitions"]
        .as_array()
        .filter(|partitions| !partitions.is_empty())?;
    let mut ends = vec![0; partitions.len()];
    for partition in partitions {
        let index = usize::try_from(partition["partition"].as_u64()?).ok()?;
        *ends.get_mut(index)? = usize::try_from(partition["end"].as_u64()?).ok()?;
    }
    Some(ends)
}

/// The number and partition of the first `count` rows that the topic does not have yet.
fn next_rows(data: &DataSet, ends: &[usize], count: usize) -> Vec<(usize, i32)> {
    // Added partitions stay unused. Moving keys to them would change which rows the end offsets stand for.
    let partitions = i32::try_from(ends.len().min(PARTITIONS as usize)).unwrap_or(i32::MAX);
    let mut rows: Vec<(usize, i32)> = Vec::new();
    for (partition, &end) in (0..partitions).zip(ends) {
        let slots: Vec<usize> = (0..data.keys.len())
            .filter(|slot| {
                partition_for_key(data.keys[*slot].as_bytes(), partitions.unsigned_abs())
                    .is_some_and(|index| index.get() == partition)
            })
            .collect();
        if slots.is_empty() {
            continue;
        }
        for offset in end..end + count {
            rows.push((
                offset / slots.len() * data.keys.len() + slots[offset % slots.len()],
                partition,
            ));
        }
    }
    rows.retain(|(number, _)| *number < data.rows_max);
    rows.sort_unstable();
    rows.truncate(count);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::demo::data::DATA_SETS;

    #[test]
    fn added_partitions_do_not_change_the_next_rows() {
        for data in &DATA_SETS {
            assert_eq!(
                next_rows(data, &[40, 50, 60, 0, 0], 8),
                next_rows(data, &[40, 50, 60], 8)
            );
        }
    }

    #[test]
    fn each_row_is_written_once_although_requests_fail_in_part() {
        for data in &DATA_SETS {
            let mut ends = [0_usize; 3];
            let mut written = Vec::new();
            for request in 0..50 {
                for (number, partition) in next_rows(data, &ends, 7) {
                    if partition != request % 5 {
                        ends[usize::try_from(partition).unwrap()] += 1;
                        written.push(number);
                    }
                }
            }
            written.sort_unstable();
            written.truncate(100);
            assert_eq!(written, (0..100).collect::<Vec<usize>>());
        }
    }
}
