//! What a follower and a leader tell each other about one partition, and its form in Fetch.

use bytes::Bytes;
use metadata::Image;
use model::{Arrivals, BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex};
use protocol::messages::fetch_request::{FetchPartition, FetchRequest};
use protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use storage::EpochEnd;

use crate::tombstones::RemovedTombstones;

/// The sender of a follower fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FollowerIdentity {
    pub id: BrokerId,
    /// `None` before Fetch version 15.
    pub broker_epoch: Option<i64>,
    /// Whether the controller would admit this incarnation to the in-sync replicas (KIP-841, KIP-903).
    pub may_join: bool,
}

impl FollowerIdentity {
    /// Returns `None` unless the sender is a registered broker that no later incarnation has replaced.
    #[must_use]
    pub fn of(request: &FetchRequest, image: &Image) -> Option<Self> {
        let id = BrokerId::from_wire(request.replica_state.replica_id.max(request.replica_id))?;
        let registration = image.cluster.broker(id)?;
        let broker_epoch = Some(request.replica_state.replica_epoch).filter(|epoch| *epoch >= 0);
        let registered = registration.epoch.get();
        let claimed = broker_epoch.unwrap_or(registered);
        (claimed >= registered).then(|| FollowerIdentity {
            id,
            broker_epoch,
            may_join: claimed == registered && registration.is_active(),
        })
    }
}

/// Where a follower's log ends. A fetch from this position acknowledges all records below it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FetchPosition {
    /// The current leader epoch, as the follower knows it.
    pub leader_epoch: Option<LeaderEpoch>,
    pub offset: Offset,
    /// The epoch of the record before `offset`.
    pub last_epoch: Option<LeaderEpoch>,
    pub log_start_offset: Offset,
}

impl FetchPosition {
    pub(crate) fn from_wire(asked: &FetchPartition) -> Self {
        FetchPosition {
            leader_epoch: LeaderEpoch::from_wire(asked.current_leader_epoch),
            // A negative offset is out of range, like the largest one.
            offset: Offset::from_wire(asked.fetch_offset).unwrap_or(Offset::MAX),
            last_epoch: LeaderEpoch::from_wire(asked.last_fetched_epoch),
            log_start_offset: Offset::from_wire(asked.log_start_offset).unwrap_or_default(),
        }
    }

    pub(crate) fn to_wire(self, index: PartitionIndex, bytes_max: i32) -> FetchPartition {
        FetchPartition {
            partition: index.get(),
            current_leader_epoch: self.leader_epoch.map_or(-1, LeaderEpoch::get),
            fetch_offset: self.offset.get(),
            last_fetched_epoch: self.last_epoch.map_or(-1, LeaderEpoch::get),
            log_start_offset: self.log_start_offset.get(),
            partition_max_bytes: bytes_max,
            ..FetchPartition::default()
        }
    }
}

/// The offset range that consumers can read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogEnds {
    pub log_start_offset: Offset,
    /// Where `read_committed` consumers stop.
    pub last_stable_offset: Offset,
    pub high_watermark: Offset,
}

/// The leader's answer for one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fetched {
    /// The follower's log is a prefix of the leader's. `records` continues it and may be empty.
    Records {
        records: Bytes,
        ends: LogEnds,
        tombstones: RemovedTombstones,
        arrivals: Arrivals,
    },
    /// The logs differ after this point at the latest (KIP-595).
    Diverged(EpochEnd),
    /// The position is outside the leader's log. Kafka does not include the log start offset.
    OutOfRange {
        log_start_offset: Option<Offset>,
    },
    Refused(ErrorCode),
}

impl Fetched {
    /// An answer that says nothing about tombstones and arrival times.
    #[must_use]
    pub fn records(records: Bytes, ends: LogEnds) -> Self {
        Fetched::Records {
            records,
            ends,
            tombstones: RemovedTombstones::Untold,
            arrivals: Arrivals::default(),
        }
    }

    #[must_use]
    pub fn size_bytes(&self) -> usize {
        match self {
            Fetched::Records { records, .. } => records.len(),
            _ => 0,
        }
    }

    pub(crate) fn from_wire(data: PartitionData) -> Self {
        let log_start_offset = Offset::from_wire(data.log_start_offset);
        match ErrorCode::from_code(data.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => {}
            ErrorCode::OffsetOutOfRange => return Fetched::OutOfRange { log_start_offset },
            code => return Fetched::Refused(code),
        }
        let diverging = &data.diverging_epoch;
        match LeaderEpoch::from_wire(diverging.epoch).zip(Offset::from_wire(diverging.end_offset)) {
            Some((epoch, end_offset)) => Fetched::Diverged(EpochEnd { epoch, end_offset }),
            None => Fetched::Records {
                tombstones: RemovedTombstones::from_wire(&data),
                arrivals: Arrivals::from_wire(data.unknown_tagged_fields.get(Arrivals::TAG)),
                records: data.records.unwrap_or_default(),
                ends: LogEnds {
                    log_start_offset: log_start_offset.unwrap_or_default(),
                    last_stable_offset: Offset::from_wire(data.last_stable_offset).unwrap_or_default(),
                    high_watermark: Offset::from_wire(data.high_watermark).unwrap_or_default(),
                },
            },
        }
    }

    pub(crate) fn into_wire(self, index: PartitionIndex) -> PartitionData {
        let mut data = PartitionData {
            partition_index: index.get(),
            high_watermark: -1,
            aborted_transactions: None,
            records: Some(Bytes::new()),
            ..PartitionData::default()
        };
        match self {
            Fetched::Records {
                records,
                ends,
                tombstones,
                arrivals,
            } => {
                tombstones.add_to(&mut data);
                if let Some(field) = arrivals.to_wire() {
                    data.unknown_tagged_fields.push(Arrivals::TAG, field);
                }
                data.records = Some(records);
                data.high_watermark = ends.high_watermark.get();
                data.last_stable_offset = ends.last_stable_offset.get();
                data.log_start_offset = ends.log_start_offset.get();
            }
            Fetched::Diverged(end) => {
                data.diverging_epoch = EpochEndOffset {
                    epoch: end.epoch.get(),
                    end_offset: end.end_offset.get(),
                    ..EpochEndOffset::default()
                };
            }
            Fetched::OutOfRange { log_start_offset } => {
                data.error_code = ErrorCode::OffsetOutOfRange.code();
                data.log_start_offset = log_start_offset.map_or(-1, Offset::get);
            }
            Fetched::Refused(code) => data.error_code = code.code(),
        }
        data
    }
}
