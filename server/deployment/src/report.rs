//! The records through which brokers tell each other the status of their tasks.
//!
//! ```text
//! __millstream_tasks     key: NAME/PARTITION/BROKER     value: JSON
//! ```
//! The key includes the broker, so a late report of a former owner cannot replace that of the current one.

use bytes::Bytes;
use model::{BrokerId, LeaderEpoch, Offset, PartitionIndex, Timestamp};
use serde::{Deserialize, Serialize};

use crate::records::{ProcessorName, decode_value, encode_value};
use crate::running::{TaskPhase, TaskStatus};
use crate::sink::SinkProgress;
use crate::stage::StageProgress;
use crate::tally::Tally;

/// The topic of task reports. It exists only in a cluster of several brokers.
pub const TASKS_TOPIC: &str = "__millstream_tasks";

/// Identifies a task on one broker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReportKey {
    pub name: ProcessorName,
    pub partition: PartitionIndex,
    pub broker: BrokerId,
}

/// What a broker knew when it last started or instructed a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskAssignment {
    /// The leader epoch of the input partition.
    pub leader_epoch: LeaderEpoch,
    /// The offset of the processor's record in the deployments topic.
    pub deployment_offset: Offset,
}

/// The status of a task, as its broker reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskReport {
    pub assignment: TaskAssignment,
    pub status: TaskStatus,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    leader_epoch: i32,
    deployment_offset: i64,
    position: Option<i64>,
    end_offset: Option<i64>,
    right_position: Option<i64>,
    right_end_offset: Option<i64>,
    restore: Option<(i64, i64)>,
    stream_time: Option<i64>,
    /// Only if it is not stream time. -1 stands for none.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    closed_time: Option<i64>,
    processed: u64,
    late: u64,
    null_keys: u64,
    last_late: Option<i64>,
    last_null_key: Option<i64>,
    rejected: u64,
    future_rows: u64,
    is_rejecting: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    is_stuck: bool,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    quota: Option<String>,
    last_rejection: Option<String>,
    guest_calls: u64,
    traps: u64,
    /// Release 0.2.0 writes none.
    tally: Option<Vec<u64>>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    stage: Option<StageProgress>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    sink: Option<Box<SinkProgress>>,
    phase: TaskPhase,
}

impl ReportKey {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        format!("{}/{}/{}", self.name, self.partition, self.broker).into()
    }

    #[must_use]
    pub fn decode(key: &[u8]) -> Option<Self> {
        let mut parts = std::str::from_utf8(key).ok()?.splitn(3, '/');
        Some(ReportKey {
            name: ProcessorName::new(parts.next()?).ok()?,
            partition: PartitionIndex::from_wire(parts.next()?.parse().ok()?)?,
            broker: BrokerId::from_wire(parts.next()?.parse().ok()?)?,
        })
    }
}

impl TaskReport {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let TaskReport { assignment, status } = self.clone();
        encode_value(&Stored {
            leader_epoch: assignment.leader_epoch.get(),
            deployment_offset: assignment.deployment_offset.get(),
            position: status.position.map(Offset::get),
            end_offset: status.end_offset.map(Offset::get),
            right_position: status.right_position.map(Offset::get),
            right_end_offset: status.right_end_offset.map(Offset::get),
            restore: status.restore.map(|(at, end)| (at.get(), end.get())),
            stream_time: status.stream_time.map(Timestamp::millis),
            closed_time: (status.closed_time != status.stream_time)
                .then(|| status.closed_time.map_or(-1, Timestamp::millis)),
            processed: status.processed,
            late: status.late,
            null_keys: status.null_keys,
            last_late: status.last_late.map(Offset::get),
            last_null_key: status.last_null_key.map(Offset::get),
            rejected: status.rejected,
            future_rows: status.future_rows,
            is_rejecting: status.is_rejecting,
            is_stuck: status.is_stuck,
            quota: status.quota,
            last_rejection: status.last_rejection,
            guest_calls: status.guest_calls,
            traps: status.traps,
            tally: Some(status.tally.numbers()),
            stage: status.stage,
            sink: status.sink,
            phase: status.phase,
        })
    }

    #[must_use]
    pub fn decode(key: &ReportKey, value: &[u8]) -> Option<Self> {
        let stored: Stored = decode_value(value).ok()?;
        let assignment = TaskAssignment {
            leader_epoch: LeaderEpoch::from_wire(stored.leader_epoch)?,
            deployment_offset: Offset::from_wire(stored.deployment_offset)?,
        };
        let status = TaskStatus {
            partition: key.partition,
            broker: key.broker,
            position: stored.position.and_then(Offset::from_wire),
            end_offset: stored.end_offset.and_then(Offset::from_wire),
            right_position: stored.right_position.and_then(Offset::from_wire),
            right_end_offset: stored.right_end_offset.and_then(Offset::from_wire),
            restore: stored
                .restore
                .and_then(|(at, end)| Offset::from_wire(at).zip(Offset::from_wire(end))),
            stream_time: stored.stream_time.and_then(Timestamp::from_wire),
            closed_time: stored.closed_time.or(stored.stream_time).and_then(Timestamp::from_wire),
            processed: stored.processed,
            late: stored.late,
            null_keys: stored.null_keys,
            last_late: stored.last_late.and_then(Offset::from_wire),
            last_null_key: stored.last_null_key.and_then(Offset::from_wire),
            rejected: stored.rejected,
            future_rows: stored.future_rows,
            is_rejecting: stored.is_rejecting,
            is_stuck: stored.is_stuck,
            quota: stored.quota,
            last_rejection: stored.last_rejection,
            guest_calls: stored.guest_calls,
            traps: stored.traps,
            tally: stored
                .tally
                .and_then(|it| Tally::from_numbers(it.into_iter()))
                .unwrap_or_else(|| Tally::estimate(stored.processed, stored.late, stored.null_keys, stored.rejected)),
            stage: stored.stage,
            sink: stored.sink,
            phase: stored.phase,
        };
        Some(TaskReport { assignment, status })
    }
}
