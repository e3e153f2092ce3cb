//! The statistics of a cluster: current rates, sizes and lag, their history, and the faults that follow from them.
//!
//! This module is deterministic. [`crate::Monitor`] feeds it samples and the time. Rates are differences between two
//! consecutive samples of one process, so a restart or an unreachable broker leaves a gap and no spike. The fields that
//! serde does not skip survive a restart. All times are milliseconds since 1970.

pub mod brokers;
pub mod events;
pub mod faults;
pub mod groups;
pub(crate) mod markers;
pub mod meter;
mod overtaken;
pub mod processors;
pub mod queues;
#[cfg(any(test, feature = "testing"))]
pub mod script;
pub mod series;
#[cfg(test)]
mod tests;
pub mod topics;
mod waiting;

use std::collections::BTreeMap;

use api::transactions::OpenTransaction;
use client::admin::ClusterSample;
use deployment::running::ProcessorStatus;
use model::{Monotonic, TopicPartition};
use serde::{Deserialize, Serialize};

use crate::transaction_documents::open_transaction;
use brokers::Brokers;
use events::Events;
use faults::Faults;
use groups::Groups;
use meter::{MINUTE_MS, Tick};
use processors::Processors;
use series::{HistoryRange, Resolution, TimeAxis};
use topics::Topics;

/// Samples further apart than this have a gap between them.
const SAMPLE_DISTANCE_MS_MAX: i64 = 3 * MINUTE_MS;

/// Everything that the samples have shown.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Stats {
    pub cluster_id: String,
    recorded_since: Option<i64>,
    pub topics: Topics,
    pub groups: Groups,
    pub processors: Processors,
    pub brokers: Brokers,
    pub events: Events,
    #[serde(skip)]
    pub faults: Faults,
    /// The open transactions of each partition that is held back, the oldest first.
    #[serde(skip)]
    pub open_transactions: BTreeMap<TopicPartition, Vec<OpenTransaction>>,
    #[serde(skip)]
    pub sampled_at: i64,
    #[serde(skip)]
    previous: Option<Monotonic>,
}

impl Stats {
    /// Adds a sample. `processors` is `None` while the node has not loaded them.
    pub fn observe(
        &mut self,
        sample: &ClusterSample,
        processors: Option<&[ProcessorStatus]>,
        now: i64,
        clock: Monotonic,
    ) {
        self.keep_only_cluster(&sample.state.id);
        let elapsed = self.previous.replace(clock).map(|previous| clock.since(previous));
        let elapsed_ms = elapsed.and_then(|it| i64::try_from(it.as_millis()).ok());
        let tick = Tick {
            now,
            elapsed_ms: elapsed_ms.filter(|ms| (1..=SAMPLE_DISTANCE_MS_MAX).contains(ms)),
        };
        self.sampled_at = now;
        self.recorded_since = Some(self.recorded_since.map_or(now, |since| since.min(now)));
        self.open_transactions.clear();
        for found in &sample.state.open_transactions {
            let of_partition = self.open_transactions.entry(found.partition.clone()).or_default();
            of_partition.push(open_transaction(found));
        }
        self.topics.observe(sample, tick);
        self.groups.observe(sample, &mut self.topics, &mut self.events, tick);
        if let Some(processors) = processors {
            self.processors.observe(processors, &mut self.topics, tick);
        }
        self.topics.record(tick);
        self.brokers.observe(sample, &self.topics, &mut self.events, tick);
        self.faults.observe(
            &sample.state,
            &self.brokers,
            processors.unwrap_or_default(),
            &mut self.events,
            now,
        );
    }

    /// Starts again if the statistics are those of another cluster.
    pub(crate) fn keep_only_cluster(&mut self, id: &str) {
        if self.cluster_id != id {
            *self = Stats {
                cluster_id: id.to_owned(),
                ..Stats::default()
            };
        }
    }

    /// The axis that ends at the last sample. `auto` becomes at most `longest`.
    pub fn axis(&self, resolution: &Resolution, range: HistoryRange, longest: HistoryRange) -> TimeAxis {
        let recorded_ms = self.recorded_since.map_or(0, |since| self.sampled_at - since);
        let range = match range {
            HistoryRange::Auto => HistoryRange::covering(recorded_ms).min(longest),
            range => range,
        };
        TimeAxis::new(resolution, range, self.sampled_at)
    }
}
