//! What a broker tells the controller about its logs of partitions that have no leader.
//!
//! The reports are a tagged field of BrokerHeartbeat, which Apache Kafka ignores. The field is in every heartbeat, so
//! the controller also learns which brokers can report.
//!
//! ```text
//! for each partition: topic id | index i32 | leader epoch i32 | flags u8 | summary, if the flags say so
//! summary: end i64 | high watermark i64 | in-sync epoch i32 | count u8 | for each epoch: epoch i32 | start offset i64
//! ```

use std::collections::BTreeMap;

use bytes::{Buf, BufMut};
use model::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId};
use protocol::messages::broker_heartbeat_request::BrokerHeartbeatRequest;

use crate::Image;

/// Kafka numbers its own tags from 0.
const TAG: u32 = 0x4d4c;
const HAS_LOG: u8 = 1;
const IS_DURABLE: u8 = 2;
const IS_CORRUPT: u8 = 4;

/// The reports of one broker. Each holds for the leader epoch in which the partition had no leader, because no log
/// changes during that epoch. A replica whose log cannot be opened has no summary.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogReports(pub(crate) BTreeMap<(TopicId, PartitionIndex), (LeaderEpoch, Option<LogSummary>)>);

/// Enough of a log to compare it with others.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogSummary {
    pub end: Offset,
    /// The records below it are committed. After a crash, later ones may be committed too.
    pub high_watermark: Offset,
    /// The last leader epoch in which the replica was in sync, as its own disk has it.
    pub in_sync_epoch: Option<LeaderEpoch>,
    /// The last [`LogSummary::EPOCHS_MAX`] epochs that have records, each with its start offset, ascending.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// Whether the replica still has all that it has acknowledged: it syncs records first, and none of its files is missing.
    pub is_durable: bool,
    pub is_corrupt: bool,
}

impl LogSummary {
    pub const EPOCHS_MAX: usize = 16;

    /// The log with the greater position has the later records.
    pub(crate) fn position(&self) -> (Option<LeaderEpoch>, Offset) {
        (self.epoch_before(self.end), self.end)
    }

    /// The last epoch at whose start this log had all committed records, and whether it has records of that epoch. Without
    /// those, it may end in records that the leader of that epoch did not have.
    pub(crate) fn currency(&self) -> (Option<LeaderEpoch>, bool) {
        let last = self.epoch_before(self.end);
        (last.max(self.in_sync_epoch), last >= self.in_sync_epoch)
    }

    /// Whether this log has the records that `other` has below `end`. Two logs with the same epoch at an offset are
    /// equal up to there. Records that are older than the listed epochs count as equal.
    pub(crate) fn contains(&self, other: &LogSummary, end: Offset) -> bool {
        let epochs = self.epoch_before(end).zip(other.epoch_before(end));
        end <= self.end && epochs.is_none_or(|(own, others)| own == others)
    }

    fn epoch_before(&self, end: Offset) -> Option<LeaderEpoch> {
        let entry = self.epochs.iter().rfind(|(_, start)| *start < end);
        entry.map(|(epoch, _)| *epoch)
    }
}

impl LogReports {
    /// Reports on each replica of `broker` that has no leader, and others to compare it with.
    pub fn collect(
        image: &Image,
        broker: BrokerId,
        mut summary: impl FnMut(TopicId, PartitionIndex) -> Option<LogSummary>,
    ) -> Self {
        let mut reports = BTreeMap::new();
        for topic in image.topics.iter() {
            for (index, partition) in &topic.partitions {
                if partition.leader.is_none() && partition.replicas.len() > 1 && partition.replicas.contains(&broker) {
                    reports.insert((topic.id, *index), (partition.leader_epoch, summary(topic.id, *index)));
                }
            }
        }
        LogReports(reports)
    }

    pub fn add_to(&self, heartbeat: &mut BrokerHeartbeatRequest) {
        let mut bytes = Vec::new();
        for ((topic, index), (leader_epoch, summary)) in &self.0 {
            bytes.put_slice(topic.as_bytes());
            bytes.put_i32(index.get());
            bytes.put_i32(leader_epoch.get());
            let Some(log) = summary else {
                bytes.put_u8(0);
                continue;
            };
            let epochs = &log.epochs[log.epochs.len().saturating_sub(LogSummary::EPOCHS_MAX)..];
            bytes.put_u8(HAS_LOG | (IS_DURABLE * u8::from(log.is_durable)) | (IS_CORRUPT * u8::from(log.is_corrupt)));
            bytes.put_i64(log.end.get());
            bytes.put_i64(log.high_watermark.get());
            bytes.put_i32(log.in_sync_epoch.map_or(-1, LeaderEpoch::get));
            bytes.put_u8(u8::try_from(epochs.len()).expect("the list was cut"));
            for (epoch, start) in epochs {
                bytes.put_i32(epoch.get());
                bytes.put_i64(start.get());
            }
        }
        heartbeat.unknown_tagged_fields.push(TAG, bytes.into());
    }

    /// Returns `None` if the broker cannot report, or its field is malformed.
    pub(crate) fn of(heartbeat: &BrokerHeartbeatRequest) -> Option<Self> {
        let bytes = &mut &heartbeat.unknown_tagged_fields.get(TAG)?[..];
        let epoch = |bytes: &mut &[u8]| LeaderEpoch::from_wire(bytes.try_get_i32().ok()?);
        let offset = |bytes: &mut &[u8]| Offset::from_wire(bytes.try_get_i64().ok()?);
        let mut reports = BTreeMap::new();
        while !bytes.is_empty() {
            let topic = TopicId::from_bytes(bytes.try_get_u128().ok()?.to_be_bytes());
            let index = PartitionIndex::from_wire(bytes.try_get_i32().ok()?)?;
            let (leader_epoch, flags) = (epoch(bytes)?, bytes.try_get_u8().ok()?);
            let summary = match flags & HAS_LOG {
                0 => None,
                _ => Some(LogSummary {
                    end: offset(bytes)?,
                    high_watermark: offset(bytes)?,
                    in_sync_epoch: LeaderEpoch::from_wire(bytes.try_get_i32().ok()?),
                    epochs: (0..bytes.try_get_u8().ok()?)
                        .map(|_| epoch(bytes).zip(offset(bytes)))
                        .collect::<Option<_>>()?,
                    is_durable: flags & IS_DURABLE != 0,
                    is_corrupt: flags & IS_CORRUPT != 0,
                }),
            };
            reports.insert((topic, index), (leader_epoch, summary));
        }
        Some(LogReports(reports))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_read_back_and_a_cut_field_is_refused() {
        let summary = LogSummary {
            end: Offset::new(9),
            high_watermark: Offset::new(7),
            in_sync_epoch: Some(LeaderEpoch::new(3)),
            epochs: vec![(LeaderEpoch::new(2), Offset::new(3))],
            is_durable: false,
            is_corrupt: true,
        };
        for summary in [None, Some(summary)] {
            let key = (TopicId::from_bytes([7; 16]), PartitionIndex::new(1));
            let reports = LogReports(BTreeMap::from([(key, (LeaderEpoch::new(4), summary))]));
            let mut heartbeat = BrokerHeartbeatRequest::default();
            assert_eq!(LogReports::of(&heartbeat), None);
            reports.add_to(&mut heartbeat);
            assert_eq!(LogReports::of(&heartbeat), Some(reports));
            let field = heartbeat.unknown_tagged_fields.get(TAG).unwrap();
            for length in 1..field.len() {
                let mut cut = BrokerHeartbeatRequest::default();
                cut.unknown_tagged_fields.push(TAG, field.slice(..length));
                assert_eq!(LogReports::of(&cut), None);
            }
        }
    }
}
