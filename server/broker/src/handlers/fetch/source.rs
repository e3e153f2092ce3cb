//! Decides whether this broker serves a fetch that is not from a follower, and up to which offset.
//!
//! The leader serves consumers. With the rack-aware `replica.selector.class`, it refers a consumer in another rack to an
//! in-sync follower there (KIP-392). That follower sends the consumer back when it cannot help.

use std::ops::Range;
use std::sync::Arc;

use model::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use protocol::Text;

use crate::node::Broker;
use crate::partitions::{Isolation, Partition};
use crate::peers::DEBUGGING_REPLICA_ID;

/// The sender of a fetch.
pub(super) struct Reader {
    broker: Arc<Broker>,
    replica_id: i32,
    /// The consumer's rack, if it may read from followers.
    rack: Option<Text>,
    pub(super) isolation: Isolation,
}

pub(super) struct Source {
    /// The offsets to read here.
    pub(super) range: Range<Offset>,
    /// The replica to read from instead.
    pub(super) preferred: Option<BrokerId>,
}

impl Reader {
    pub(super) fn new(broker: &Arc<Broker>, replica_id: i32, rack: Text, isolation_level: i8) -> Self {
        Reader {
            broker: broker.clone(),
            replica_id,
            rack: Some(rack).filter(|rack| !rack.is_empty() && broker.settings().replication.rack_aware_reads),
            isolation: match replica_id {
                DEBUGGING_REPLICA_ID => Isolation::ReadUncommitted,
                _ => Isolation::from_wire(isolation_level),
            },
        }
    }

    /// Whether the sender is a broker that repairs its own log.
    pub(super) fn is_repairing(&self) -> bool {
        self.replica_id == DEBUGGING_REPLICA_ID
    }

    pub(super) fn source(
        &self,
        partition: &Partition,
        epoch: Option<LeaderEpoch>,
        offset: i64,
    ) -> Result<Source, ErrorCode> {
        partition.assignment().check_leader_epoch(epoch)?;
        // A negative offset is out of range, like the largest one.
        let from = Offset::from_wire(offset).unwrap_or(Offset::MAX);
        let (ends, log_end) = (partition.ends(), partition.log_end_offset());
        let up_to = |end| Source {
            range: from..end,
            preferred: None,
        };
        match self.replica_id {
            DEBUGGING_REPLICA_ID => Ok(up_to(log_end)),
            // The sender claims to be a follower, but is not a broker that this one knows.
            0.. if epoch.is_some() => Err(ErrorCode::UnknownLeaderEpoch),
            0.. => Err(ErrorCode::NotLeaderOrFollower),
            _ if self.rack.is_some() && !partition.is_leader() => {
                let can_serve = partition.is_in_sync() && (ends.log_start_offset..=log_end).contains(&from);
                can_serve
                    .then(|| up_to(self.isolation.end(ends)))
                    .ok_or(ErrorCode::NotLeaderOrFollower)
            }
            _ => {
                self.broker.check_leads(partition, epoch)?;
                Ok(match self.follower_in_rack(partition, from) {
                    None => up_to(self.isolation.end(ends)),
                    preferred => Source {
                        preferred,
                        ..up_to(from)
                    },
                })
            }
        }
    }

    /// Returns the in-sync follower in the consumer's rack that has the most records, unless the leader is there too.
    fn follower_in_rack(&self, partition: &Partition, from: Offset) -> Option<BrokerId> {
        let rack = self.rack.as_ref()?;
        let view = self.broker.view();
        let is_near = |id| view.live_broker(id).is_some_and(|it| it.rack.as_ref() == Some(rack));
        if is_near(self.broker.id()) {
            return None;
        }
        let near = partition
            .followers()
            .into_iter()
            .filter(|it| it.is_in_sync && is_near(it.id));
        let positions = near.filter_map(|it| Some((it.id, it.last_fetch?.0)));
        let able = positions.filter(|(_, it)| (it.log_start_offset..=it.offset).contains(&from));
        able.max_by_key(|(_, position)| position.offset).map(|(id, _)| id)
    }
}
