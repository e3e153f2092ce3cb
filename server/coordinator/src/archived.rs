//! Reads what the restore of a topic needs from the coordinators' logs in a backup point.

use std::collections::{BTreeMap, BTreeSet};

use model::ProducerId;
use model::record_batch::Batch;
use protocol::Text;

use crate::group::records::GroupRecord;
use crate::loader::{Entry, LoadError, read_entries};
use crate::transaction::committing_producer;

/// The transactions whose commit is decided, while some of their markers may be missing.
#[derive(Default)]
pub struct Commits {
    by_transactional_id: BTreeMap<Text, ProducerId>,
}

/// The offsets of all groups in one topic.
pub struct TopicOffsets {
    topic: Text,
    committed: Offsets,
    in_transactions: BTreeMap<ProducerId, Offsets>,
    records: u64,
}

/// By group and partition. Each has the number of its record, because the later record wins, whichever is committed first.
type Offsets = BTreeMap<(Text, i32), (u64, Option<i64>)>;

impl Commits {
    /// Takes the next batch of a partition of `__transaction_state`.
    ///
    /// # Errors
    /// If it cannot be decoded.
    pub fn replay(&mut self, batch: Batch<'_>) -> Result<(), LoadError> {
        read_entries(batch, |entry| {
            if let Entry::Record(_, record) = entry {
                match committing_producer(&record)? {
                    Some((id, Some(producer))) => self.by_transactional_id.insert(id, producer),
                    Some((id, None)) => self.by_transactional_id.remove(&id),
                    None => None,
                };
            }
            Ok(())
        })
    }

    #[must_use]
    pub fn into_producers(self) -> BTreeSet<ProducerId> {
        self.by_transactional_id.into_values().collect()
    }
}

impl TopicOffsets {
    #[must_use]
    pub fn new(topic: Text) -> Self {
        TopicOffsets {
            topic,
            committed: Offsets::new(),
            in_transactions: BTreeMap::new(),
            records: 0,
        }
    }

    /// Takes the next batch of a partition of `__consumer_offsets`.
    ///
    /// # Errors
    /// If it cannot be decoded.
    pub fn replay(&mut self, batch: Batch<'_>) -> Result<(), LoadError> {
        read_entries(batch, |entry| {
            match entry {
                Entry::Marker(producer, commits) => self.end_transaction(producer, commits),
                Entry::Record(transaction, record) => {
                    if let Ok(GroupRecord::Offset {
                        group_id,
                        topic,
                        partition,
                        value,
                    }) = GroupRecord::decode(&record)?
                        && topic == self.topic
                    {
                        self.records += 1;
                        let offsets = match transaction {
                            Some(producer) => self.in_transactions.entry(producer).or_default(),
                            None => &mut self.committed,
                        };
                        offsets.insert((group_id, partition), (self.records, value.map(|value| value.offset)));
                    }
                }
            }
            Ok(())
        })
    }

    /// Returns each group and partition with its offset. Open transactions count if their producers are among `committing`.
    pub fn finish(mut self, committing: &BTreeSet<ProducerId>) -> impl Iterator<Item = (Text, i32, i64)> + use<> {
        for producer in committing {
            self.end_transaction(*producer, true);
        }
        let committed = self.committed.into_iter();
        committed.filter_map(|((group, partition), (_, offset))| Some((group, partition, offset?)))
    }

    fn end_transaction(&mut self, producer: ProducerId, commits: bool) {
        let offsets = self.in_transactions.remove(&producer).filter(|_| commits);
        for (key, offset) in offsets.unwrap_or_default() {
            let known = self.committed.entry(key).or_insert(offset);
            *known = offset.max(*known);
        }
    }
}

#[cfg(test)]
mod tests {
    use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer, ControlType};
    use model::{ProducerEpoch, Timestamp, Uuid};

    use super::*;
    use crate::group::records::CommittedOffset;

    const NOW: Timestamp = Timestamp::from_millis(1);

    fn builder(producer: Option<i64>, control: bool) -> BatchBuilder {
        BatchBuilder::new(BatchOptions {
            producer: producer.map(|id| BatchProducer {
                id: ProducerId::new(id),
                epoch: ProducerEpoch::new(0),
                base_sequence: None,
            }),
            transactional: producer.is_some(),
            control,
            ..BatchOptions::default()
        })
    }

    fn commit(producer: Option<i64>, group: &'static str, topic: &'static str, offset: Option<i64>) -> BatchBuilder {
        let value = offset.map(|offset| CommittedOffset {
            offset,
            leader_epoch: None,
            metadata: Text::default(),
            commit_timestamp: NOW,
            expire_timestamp: None,
            topic_id: Uuid::ZERO,
        });
        let record = GroupRecord::Offset {
            group_id: group.into(),
            topic: topic.into(),
            partition: 0,
            value,
        };
        let record = record.encode().unwrap();

        let mut batch = builder(producer, false);
        batch
            .append(NOW, Some(&record.key), record.value.as_deref(), &[])
            .unwrap();
        batch
    }

    fn marker(producer: i64, control: ControlType) -> BatchBuilder {
        let mut batch = builder(Some(producer), true);
        batch.append_control(control, NOW, &[0; 6]).unwrap();
        batch
    }

    #[test]
    fn offsets_count_if_their_transaction_has_committed_or_was_about_to() {
        let log = [
            commit(None, "plain", "orders", Some(1)),
            commit(None, "plain", "others", Some(9)),
            commit(None, "deleted", "orders", Some(1)),
            commit(None, "deleted", "orders", None),
            commit(Some(1), "committed", "orders", Some(2)),
            commit(Some(1), "overtaken", "orders", Some(9)),
            commit(None, "overtaken", "orders", Some(3)),
            commit(Some(2), "aborted", "orders", Some(9)),
            commit(Some(3), "open", "orders", Some(9)),
            commit(Some(4), "decided", "orders", Some(4)),
            marker(1, ControlType::Commit),
            marker(2, ControlType::Abort),
        ];
        let mut offsets = TopicOffsets::new("orders".into());
        for batch in log {
            offsets
                .replay(Batch::split_first(&batch.build().unwrap()).unwrap().0)
                .unwrap();
        }

        let found = offsets.finish(&BTreeSet::from([2, 4].map(ProducerId::new)));
        let found = Vec::from_iter(found.map(|(group, _, offset)| format!("{group} {offset}")));
        assert_eq!(found, ["committed 2", "decided 4", "overtaken 3", "plain 1"]);
    }
}
