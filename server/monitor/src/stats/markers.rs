//! Knows which offsets are transaction markers, so that counts and rates can leave them out.
//!
//! Markers are found by reading, and only in topics that have had a transactional producer. An offset that has not been read
//! counts as a record.

mod log;

use std::collections::{BTreeMap, BTreeSet};

use client::MarkerScan;
use client::admin::ClusterSample;
use model::{BrokerId, Offset, PartitionIndex, TopicId, TopicPartition};
use serde::{Deserialize, Serialize};

use log::LogMarkers;

/// The partitions of one round of requests.
const ASKED_PARTITIONS_MAX: usize = 2000;
/// In a larger partition, only new records are read.
const BACKLOG_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// A topic that is created again has another id.
type LogId = (TopicId, PartitionIndex);
type ByLeader<T> = BTreeMap<BrokerId, Vec<T>>;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Markers {
    /// The ids of the topics with transactions. They are saved, because a leader forgets idle producers.
    topics: BTreeSet<String>,
    #[serde(skip)]
    checks: BTreeMap<LogId, Check>,
    /// Counts the samples.
    #[serde(skip)]
    round: u64,
    #[serde(skip)]
    logs: BTreeMap<TopicPartition, LogMarkers>,
}

/// When a partition's producers were last looked at.
#[derive(Clone, Copy, Default)]
struct Check {
    end: Offset,
    round: u64,
}

impl Markers {
    /// The number of records among the `count` offsets before `end`.
    pub(super) fn records_before(&self, partition: &TopicPartition, end: i64, count: Option<i64>) -> Option<i64> {
        let count = count?;
        let markers = self.logs.get(partition).map_or(0, |log| log.within(end - count..end));

        Some((count - markers).max(0))
    }

    /// Begins a sample. Returns the partitions that have grown and may have had their first transaction.
    pub(crate) fn unchecked(&mut self, sample: &ClusterSample) -> ByLeader<TopicPartition> {
        let existing = BTreeSet::from_iter(sample.state.topic_ids.values());
        self.checks.retain(|(id, _), _| existing.contains(id));
        self.round += 1;

        let grown = sample.ends.iter().filter_map(|(partition, end)| {
            let check = self
                .checks
                .get(&log_id(sample, partition)?)
                .copied()
                .unwrap_or_default();
            let is_wanted =
                check.end != *end && !self.logs.contains_key(partition) && !partition.topic.as_str().starts_with("__");
            is_wanted.then(|| (check.round, partition, partition.clone()))
        });
        by_leader(sample, grown.collect())
    }

    /// Takes whether each partition has a transactional producer.
    pub(crate) fn learn_producers(&mut self, sample: &ClusterSample, found: Vec<(TopicPartition, bool)>) {
        for (partition, has_transactions) in found {
            let Some((log @ (topic_id, _), &end)) = log_id(sample, &partition).zip(sample.ends.get(&partition)) else {
                continue;
            };

            self.checks.insert(log, Check { end, round: self.round });
            if has_transactions {
                self.topics.insert(topic_id.to_string());
            }
        }
    }

    /// Takes the bounds of the logs. `previous_end` returns a partition's end in the previous sample.
    pub(super) fn follow(&mut self, sample: &ClusterSample, previous_end: impl Fn(&TopicPartition) -> Option<i64>) {
        let topics = std::mem::take(&mut self.topics);
        let mut logs = std::mem::take(&mut self.logs);
        if topics.is_empty() {
            return;
        }

        for (name, id) in sample
            .state
            .topic_ids
            .iter()
            .filter(|(_, id)| topics.contains(&id.to_string()))
        {
            self.topics.insert(id.to_string());

            let partitions = (0..).map(|index| name.partition(PartitionIndex::new(index)));
            for partition in partitions.take_while(|partition| sample.state.partitions.contains_key(partition)) {
                let known = logs.remove(&partition).filter(|log| log.topic_id == *id);
                let mut log = known.unwrap_or_else(|| LogMarkers::new(*id));

                if let Some((start, end)) = sample.starts.get(&partition).zip(sample.ends.get(&partition)) {
                    log.follow(start.get()..end.get(), previous_end(&partition));
                }
                self.logs.insert(partition, log);
            }
        }
    }

    /// Where to read next. New records come first because rates need them now, and short ranges before long ones.
    pub(crate) fn unread(&self, sample: &ClusterSample, with_backlog: bool) -> ByLeader<(TopicPartition, Offset)> {
        let wanted = self.logs.iter().filter_map(|(partition, log)| {
            let offsets = log.unread().filter(|_| sample.ends.contains_key(partition))?;
            let mut replicas = sample.state.partitions.get(partition)?.logs.values();
            let is_small = replicas.all(|replica| replica.size_bytes <= BACKLOG_BYTES_MAX);

            let rank = (!log.has_new_records(), offsets.end - offsets.start);
            let is_wanted = log.has_new_records() || (with_backlog && is_small);
            is_wanted.then(|| (rank, partition, (partition.clone(), Offset::new(offsets.start))))
        });
        by_leader(sample, wanted.collect())
    }

    /// Takes a read from the position that [`Markers::unread`] has named. Returns whether that position has moved.
    pub(crate) fn learn(&mut self, scan: &MarkerScan) -> bool {
        let markers = scan.markers.iter().map(|offset| offset.get());
        self.logs
            .get_mut(&scan.partition)
            .is_some_and(|log| log.learn(markers, scan.next.get()))
    }
}

fn log_id(sample: &ClusterSample, partition: &TopicPartition) -> Option<LogId> {
    Some((*sample.state.topic_ids.get(&partition.topic)?, partition.partition))
}

/// Chooses the questions with the lowest ranks.
fn by_leader<T>(sample: &ClusterSample, mut ranked: Vec<(impl Ord + Copy, &TopicPartition, T)>) -> ByLeader<T> {
    ranked.sort_by_key(|(rank, ..)| *rank);

    let mut chosen = ByLeader::new();
    for (_, partition, question) in ranked.into_iter().take(ASKED_PARTITIONS_MAX) {
        if let Some(leader) = sample.state.partitions.get(partition).and_then(|state| state.leader) {
            chosen.entry(leader).or_default().push(question);
        }
    }
    chosen
}
