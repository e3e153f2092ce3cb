//! The offsets that open transactions have committed. They take effect when the commit marker is committed (KIP-98).
//!
//! An offset counts at its own place in the log, not at the marker's. It is dropped if a later record for its partition
//! takes effect first, because compaction would keep only that one.

use std::collections::{BTreeMap, BTreeSet};

use model::ProducerId;
use protocol::Text;

use super::records::CommittedOffset;

/// A group, a topic and a partition.
pub(super) type OffsetKey = (Text, Text, i32);

#[derive(Debug, Default)]
pub(super) struct TransactionalOffsets {
    /// In the order of the log. A list is never empty. A replaced offset is `None`, and still makes its partition unstable.
    by_key: BTreeMap<OffsetKey, Vec<(ProducerId, Option<CommittedOffset>)>>,
    by_producer: BTreeMap<ProducerId, BTreeSet<OffsetKey>>,
}

impl TransactionalOffsets {
    pub(super) fn put(&mut self, producer: ProducerId, key: OffsetKey, offset: CommittedOffset) {
        self.by_producer.entry(producer).or_default().insert(key.clone());
        let offsets = self.by_key.entry(key).or_default();
        offsets.retain(|(of, _)| *of != producer);
        offsets.push((producer, Some(offset)));
    }

    /// Applies a commit or a tombstone outside of a transaction.
    pub(super) fn supersede(&mut self, group_id: &Text, topic: &Text, partition: i32, is_tombstone: bool) {
        if self.by_key.is_empty() {
            return;
        }
        let key = (group_id.clone(), topic.clone(), partition);
        if is_tombstone {
            self.by_key.remove(&key);
        } else if let Some(offsets) = self.by_key.get_mut(&key) {
            offsets.iter_mut().for_each(|(_, offset)| *offset = None);
        }
    }

    /// Ends a producer's transaction, and returns the offsets that take effect.
    pub(super) fn end(&mut self, producer: ProducerId, commits: bool) -> Vec<(OffsetKey, CommittedOffset)> {
        let mut effective = Vec::new();
        for key in self.by_producer.remove(&producer).unwrap_or_default() {
            let mut offsets = self.by_key.remove(&key).unwrap_or_default();
            if let Some(at) = offsets.iter().position(|(of, _)| *of == producer)
                && let (_, Some(offset)) = offsets.remove(at)
                && commits
            {
                offsets[..at].iter_mut().for_each(|(_, earlier)| *earlier = None);
                effective.push((key.clone(), offset));
            }
            if !offsets.is_empty() {
                self.by_key.insert(key, offsets);
            }
        }
        effective
    }

    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &OffsetKey> {
        self.by_key.keys()
    }

    /// The topics and partitions of one group.
    pub(super) fn of_group(&self, group_id: &Text) -> impl Iterator<Item = (Text, i32)> {
        let from = self.by_key.range((group_id.clone(), Text::new(), i32::MIN)..);
        from.take_while(move |((of, ..), _)| of == group_id)
            .map(|((_, topic, partition), _)| (topic.clone(), *partition))
    }
}

#[cfg(test)]
mod tests {
    use model::{Timestamp, Uuid};

    use super::*;

    /// Replays lines of the form `producer topic offset` (`-` for no producer), `commit producer` or `abort producer`.
    /// Returns the offsets that take effect, in order.
    fn effective(log: &[&'static str]) -> Vec<i64> {
        let id = |text: &str| ProducerId::new(text.parse().unwrap());
        let (mut offsets, mut effective) = (TransactionalOffsets::default(), Vec::new());
        for line in log {
            match line.split(' ').collect::<Vec<_>>()[..] {
                [end, producer] => {
                    let ended = offsets.end(id(producer), end == "commit");
                    effective.extend(ended.into_iter().map(|(_, it)| it.offset));
                }
                ["-", topic, offset] => {
                    offsets.supersede(&"g".into(), &topic.into(), 0, false);
                    effective.push(offset.parse().unwrap());
                }
                [producer, topic, offset] => {
                    let offset = CommittedOffset {
                        offset: offset.parse().unwrap(),
                        leader_epoch: None,
                        metadata: Text::new(),
                        commit_timestamp: Timestamp::default(),
                        expire_timestamp: None,
                        topic_id: Uuid::ZERO,
                    };
                    offsets.put(id(producer), ("g".into(), topic.into(), 0), offset);
                }
                _ => panic!("{line}"),
            }
        }
        effective
    }

    #[test]
    fn only_committed_transactions_take_effect() {
        let log = ["1 a 1", "- b 2", "2 a 3", "1 c 4", "abort 2", "commit 1", "3 a 5"];
        assert_eq!(effective(&log), [2, 1, 4]);
        assert_eq!(effective(&["commit 7", "abort 7"]), [0; 0]);
    }

    #[test]
    fn an_offset_takes_effect_at_its_own_place_in_the_log() {
        assert_eq!(effective(&["1 a 1", "- a 2", "commit 1"]), [2]);
        assert_eq!(effective(&["1 a 1", "2 a 2", "commit 2", "commit 1"]), [2]);
        assert_eq!(effective(&["1 a 1", "2 a 2", "commit 1", "commit 2"]), [1, 2]);
        assert_eq!(effective(&["1 a 1", "1 a 2", "commit 1"]), [2]);
    }

    #[test]
    fn a_producer_begins_its_next_transaction_with_nothing() {
        assert_eq!(effective(&["1 a 1", "abort 1", "1 b 2", "commit 1"]), [2]);
    }
}
