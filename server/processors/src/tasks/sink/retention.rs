//! Looks out for retention that comes near the undelivered records of a sink's task, also while that is paused or stopped.

use std::convert::Infallible;
use std::time::Duration;

use client::{FetchLimits, Isolation, Start};
use connector::{Backlog, Retention};
use model::record_batch::Record;
use tokio::sync::watch;
use tokio::time::sleep;

use super::super::launch::Command;
use super::Subject;

const INTERVAL: Duration = Duration::from_secs(10);
/// The first records stand for the size of all.
const SAMPLE_RECORDS_MAX: usize = 100;
const SAMPLE_BYTES_MAX: usize = 64 << 10;
const KEYS: [&str; 3] = ["cleanup.policy", "retention.ms", "retention.bytes"];

impl Subject {
    pub(super) async fn watch_retention(&self, commands: watch::Receiver<Command>) -> Infallible {
        loop {
            sleep(INTERVAL).await;
            // The task itself reports an input that cannot be read.
            let is_paused = *commands.borrow() == Command::Pause;
            let risk = self.retention_risk(is_paused).await;
            if self.entry.position().is_some() {
                self.entry.show_sink(|_, progress| progress.retention_risk = risk);
            }
        }
    }

    async fn retention_risk(&self, is_paused: bool) -> Option<String> {
        let position = self.entry.position()?;
        let offsets = self.entry.ends()[0]?.since(position);
        if offsets <= 0 {
            return None;
        }

        let limits = FetchLimits {
            records_max: SAMPLE_RECORDS_MAX,
            bytes_max: SAMPLE_BYTES_MAX,
            isolation: Isolation::ReadCommitted,
            ..FetchLimits::default()
        };
        let fetching = self
            .parts
            .client
            .fetch_step(&self.parts.context, &self.input, Start::Offset(position), &limits);
        let sample = match fetching.await {
            Ok(fetched) => fetched.records,
            // A running task may hold those records, and otherwise stops and names them.
            Err(client::Error::OutOfRange { log_start, .. }) if position < log_start && is_paused => {
                let last = log_start.get() - 1;
                return Some(format!(
                    "the undelivered offsets {position} to {last} are deleted already"
                ));
            }
            Err(_) => return None,
        };
        let record_bytes = sample
            .iter()
            .map(Record::size_bytes)
            .sum::<usize>()
            .checked_div(sample.len())?;

        let backlog = Backlog {
            first_timestamp: sample[0].timestamp,
            size_bytes: offsets.saturating_mul(record_bytes.try_into().ok()?),
        };
        let risk = self.retention().await?.risk(backlog, client::clock::now());
        risk.map(str::to_owned)
    }

    /// `None` for a topic that is only compacted.
    pub(super) async fn retention(&self) -> Option<Retention> {
        let topic = &self.input.topic;
        let found = self
            .parts
            .client
            .topic_values(&self.parts.context, std::slice::from_ref(topic), &KEYS)
            .await;
        let values = found.ok()?.remove(topic.as_str())?;
        let [policy, ms, bytes] = KEYS.map(|key| values.get(key));

        let limit = |text: Option<&String>| text?.parse().ok().filter(|limit| *limit >= 0);
        policy?.contains("delete").then(|| Retention {
            ms: limit(ms),
            bytes: limit(bytes),
        })
    }
}
