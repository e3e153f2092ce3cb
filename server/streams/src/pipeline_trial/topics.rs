//! The topics of a trial, in memory.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use model::{Offset, PartitionIndex, Timestamp, TopicName, partition_for_key};
use plugin::{Batch, BatchBuilder, Header, Window};

use crate::emit::{WINDOW_END, WINDOW_START};
use crate::task::TopicEnds;
use crate::trial::TrialError;

/// A record as a consumer would read it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicRecord {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub timestamp: Timestamp,
    pub headers: Vec<Header>,
}

impl TopicRecord {
    /// The window that its headers name.
    #[must_use]
    pub fn window(&self) -> Option<Window> {
        let time = |name: &str| {
            let value = self.headers.iter().find(|it| it.name == name)?.value.as_deref()?;
            Timestamp::from_wire(std::str::from_utf8(value).ok()?.parse().ok()?)
        };
        let (start, end) = (time(WINDOW_START)?, time(WINDOW_END)?);
        Some(Window { start, end })
    }

    /// The size of its key, its value and the values of its headers.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let headers = self.headers.iter().map(|header| &header.value);
        let parts = [&self.key, &self.value].into_iter().chain(headers);
        parts.flatten().map(Bytes::len).sum()
    }
}

/// The topics that a stage reads.
#[derive(Default)]
pub(super) struct Topics(BTreeMap<TopicName, Vec<Log>>);

#[derive(Clone, Default)]
pub(super) struct Log {
    start: Offset,
    records: VecDeque<TopicRecord>,
}

impl Topics {
    pub(super) fn create(&mut self, topic: &TopicName, partitions: u32) {
        self.0.insert(topic.clone(), vec![Log::default(); partitions as usize]);
    }

    /// 0 if no stage reads the topic.
    pub(super) fn partition_count(&self, topic: &TopicName) -> u32 {
        self.0
            .get(topic)
            .map_or(0, |logs| u32::try_from(logs.len()).unwrap_or(u32::MAX))
    }

    /// Without a partition, the record goes where Kafka's Java client puts its key, or to the first one.
    pub(super) fn append(
        &mut self,
        topic: &TopicName,
        partition: Option<PartitionIndex>,
        record: TopicRecord,
    ) -> Result<(), TrialError> {
        let by_key = || partition_for_key(record.key.as_deref()?, self.partition_count(topic));
        let partition = partition.or_else(by_key).unwrap_or(PartitionIndex::new(0));
        self.log(topic, partition)?.records.push_back(record);
        Ok(())
    }

    pub(super) fn log(&mut self, topic: &TopicName, partition: PartitionIndex) -> Result<&mut Log, TrialError> {
        let logs = self.0.get_mut(topic);
        let logs = logs.ok_or_else(|| TrialError(format!("the pipeline does not read topic {topic}")))?;
        let log = logs.get_mut(partition.get().unsigned_abs() as usize);
        log.ok_or_else(|| TrialError(format!("topic {topic} has no partition {partition}")))
    }

    pub(super) fn ends(&self, topics: Vec<TopicName>) -> TopicEnds {
        let mut ends = TopicEnds::new();
        for topic in topics {
            let logs = self.0.get(&topic).into_iter().flatten();
            ends.insert(topic, logs.map(|log| Some(log.end())).collect());
        }
        ends
    }
}

impl Log {
    pub(super) fn end(&self) -> Offset {
        self.start
            .plus(i64::try_from(self.records.len()).expect("the records fit into memory"))
    }

    /// Deletes the records below an offset.
    pub(super) fn trim(&mut self, below: Offset) {
        while self.start < below && self.records.pop_front().is_some() {
            self.start = self.start.plus(1);
        }
    }

    /// Returns the rows from an offset on, and their offsets.
    pub(super) fn read(
        &self,
        partition: PartitionIndex,
        from: Offset,
        rows_max: usize,
    ) -> Result<(Batch, Range<Offset>), TrialError> {
        let skipped = usize::try_from(from.since(self.start));
        let skipped = skipped.map_err(|_| TrialError(format!("offset {from} was deleted before it was processed")))?;
        let (mut builder, mut next) = (BatchBuilder::new(0, partition, from), from);
        for record in self.records.iter().skip(skipped).take(rows_max.max(1)) {
            let headers = record
                .headers
                .iter()
                .map(|it| (it.name.as_bytes(), it.value.as_deref()));
            let (key, value) = (record.key.as_deref(), record.value.as_deref());
            match builder.push(next, record.timestamp, key, value, headers) {
                Ok(()) => next = next.plus(1),
                Err(_) if next > from => break,
                Err(_) => return Err(TrialError(format!("the record at offset {from} is too large"))),
            }
        }
        Ok((builder.finish(), from..next))
    }
}
