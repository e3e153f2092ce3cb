//! The statistics of topics and their partitions.
//!
//! Counts and rates are differences of offsets without the transaction markers, so aborted records count as records.

use std::collections::BTreeMap;

use client::admin::{ClusterSample, PartitionState, Retention};
use model::{BrokerId, Offset, PartitionIndex, TopicName, TopicPartition};
use serde::{Deserialize, Serialize};

use super::markers::Markers;
use super::meter::{Meter, Tick, complete_sum, known_sum};
use super::series::{COARSE, Series};

/// Further topics have current figures, but no history.
pub(super) const HISTORIES_MAX: usize = 12_000;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Topics {
    pub by_name: BTreeMap<String, Topic>,
    #[serde(default)]
    pub(crate) markers: Markers,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Topic {
    pub id: String,
    pub last_write: Option<i64>,
    /// The sum of the end offsets that `last_write` accounts for.
    dated_end: i64,
    pub in_history: Series,
    pub out_history: Series,
    pub size_history: Series,
    #[serde(skip)]
    pub rate_in: Meter,
    #[serde(skip)]
    pub rate_out: Meter,
    /// By index.
    #[serde(skip)]
    pub partitions: Vec<Partition>,
    #[serde(skip)]
    pub current: TopicFigures,
}

/// What the last sample showed of a topic.
#[derive(Clone, Default)]
pub struct TopicFigures {
    pub is_internal: bool,
    /// The pipeline of which it is an internal topic.
    pub pipeline: Option<String>,
    pub replication_factor: usize,
    pub under_replicated: usize,
    pub offline: usize,
    pub messages: Option<i64>,
    pub size_bytes: Option<i64>,
    pub disk_bytes: Option<i64>,
    pub retention: Retention,
    pub groups: usize,
    pub processors: usize,
}

#[derive(Clone, Default)]
pub struct Partition {
    pub leader: Option<BrokerId>,
    pub start: Option<i64>,
    pub end: Option<i64>,
    pub rate_in: Meter,
    /// The offsets from `start` to `end` that are no markers.
    records: Option<i64>,
    /// The records written and read since the previous sample.
    pub(super) written: Option<i64>,
    pub(super) read: Option<i64>,
}

impl Topics {
    pub fn partition(&self, name: &TopicPartition) -> Option<&Partition> {
        self.by_name
            .get(name.topic.as_str())?
            .partitions
            .get(name.partition.get() as usize)
    }

    /// Tells the markers which offsets are new in `sample`, which has yet to be observed.
    pub(crate) fn follow_markers(&mut self, sample: &ClusterSample) {
        let mut markers = std::mem::take(&mut self.markers);
        let has_sampled = self.by_name.values().any(|topic| !topic.partitions.is_empty());

        markers.follow(sample, |name| match self.partition(name) {
            Some(partition) => partition.end,
            None => has_sampled.then_some(0),
        });
        self.markers = markers;
    }

    /// Takes the offsets and sizes. Groups and processors then add what they have read, before [`Topics::record`].
    pub(super) fn observe(&mut self, sample: &ClusterSample, tick: Tick) {
        let mut known = std::mem::take(&mut self.by_name);
        let topics = sample.state.topic_ids.iter().map(|(name, id)| {
            let id = id.to_string();
            let topic = known.remove(name.as_str()).filter(|topic| topic.id == id);
            let mut topic = topic.unwrap_or_else(|| Topic { id, ..Topic::default() });
            topic.observe(name, sample, &self.markers, tick);
            (name.to_string(), topic)
        });
        self.by_name = topics.collect();
    }

    pub(super) fn record(&mut self, tick: Tick) {
        let mut histories = self.by_name.values().filter(|topic| topic.has_history()).count();
        for topic in self.by_name.values_mut() {
            let written = known_sum(topic.partitions.iter().map(|it| it.written));
            let read = known_sum(topic.partitions.iter().map(|it| it.read));
            topic.rate_in.add(tick, written);
            topic.rate_out.add(tick, read);
            if written > Some(0) {
                topic.date(Some(tick.now));
            }
            if topic.has_history() || histories < HISTORIES_MAX {
                histories += usize::from(!topic.has_history());
                topic.in_history.record(COARSE, tick, tick.rate(written));
                topic.out_history.record(COARSE, tick, tick.rate(read));
                topic
                    .size_history
                    .record(COARSE, tick, topic.current.size_bytes.map(|it| it as f64));
            }
        }
    }
}

impl Topic {
    /// Whether records were written that no sample saw arrive.
    pub fn is_undated(&self) -> bool {
        self.end().is_some_and(|end| end != self.dated_end)
    }

    /// Notes the time of the last write.
    pub fn date(&mut self, time: Option<i64>) {
        self.last_write = time.or(self.last_write);
        self.dated_end = self.end().unwrap_or(self.dated_end);
    }

    /// Counts records that a group or processor has read.
    pub(super) fn add_read(&mut self, index: PartitionIndex, count: Option<i64>) -> Option<&Partition> {
        let partition = self.partitions.get_mut(index.get() as usize)?;
        partition.read = partition.read.map(|read| read.saturating_add(count.unwrap_or(0)));
        Some(partition)
    }

    fn has_history(&self) -> bool {
        !self.size_history.is_empty() || !self.in_history.is_empty()
    }

    fn end(&self) -> Option<i64> {
        complete_sum(self.partitions.iter().map(|it| it.end))
    }

    fn observe(&mut self, name: &TopicName, sample: &ClusterSample, markers: &Markers, tick: Tick) {
        let states: Vec<&PartitionState> = of_topic(&sample.state.partitions, name).map(|(_, it)| it).collect();
        // A partition that the previous sample lacked has grown from zero.
        self.partitions.resize_with(states.len(), || Partition {
            end: Some(0),
            ..Partition::default()
        });
        let [mut starts, mut ends] = [&sample.starts, &sample.ends].map(|it| of_topic(it, name).peekable());
        for (index, (partition, state)) in (0..).zip(self.partitions.iter_mut().zip(&states)) {
            let [start, end] =
                [&mut starts, &mut ends].map(|it| it.next_if(|(of, _)| *of == index).map(|(_, it)| Offset::get(*it)));
            let records_in =
                |offsets| markers.records_before(&name.partition(PartitionIndex::new(index)), end?, offsets);
            partition.records = records_in(start.zip(end).map(|(start, end)| (end - start).max(0)));
            partition.written = records_in(tick.growth(partition.end, end));
            partition.read = partition.written.map(|_| 0);
            partition.rate_in.add(tick, partition.written);
            (partition.leader, partition.start, partition.end) = (state.leader, start, end);
        }
        let sizes = || {
            states
                .iter()
                .map(|it| it.logs.values().map(|log| i64::try_from(log.size_bytes).ok()))
        };
        let wanted = |it: &PartitionState| it.replicas.len().saturating_sub(it.adding.len());
        self.current = TopicFigures {
            is_internal: name.as_str().starts_with("__") || name.as_str() == "_schemas",
            replication_factor: states.first().map_or(0, |it| wanted(it)),
            under_replicated: states
                .iter()
                .filter(|it| it.leader.is_some() && it.in_sync.len() < wanted(it))
                .count(),
            offline: states.iter().filter(|it| it.leader.is_none()).count(),
            messages: complete_sum(self.partitions.iter().map(|partition| partition.records)),
            size_bytes: complete_sum(sizes().map(|replicas| replicas.max()?)),
            disk_bytes: known_sum(sizes().flatten()),
            retention: sample.retention.get(name).cloned().unwrap_or_default(),
            pipeline: None,
            groups: 0,
            processors: 0,
        };
    }
}

/// The entries of one topic with their partition indexes.
fn of_topic<'a, T>(all: &'a BTreeMap<TopicPartition, T>, topic: &TopicName) -> impl Iterator<Item = (i32, &'a T)> {
    let [first, last] = [0, i32::MAX].map(|index| topic.partition(PartitionIndex::new(index)));
    all.range(first..=last)
        .map(|(name, value)| (name.partition.get(), value))
}
