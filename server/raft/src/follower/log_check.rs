//! Checks that the leader has this node's last batch, before the node appends to it.
//!
//! Raft takes two logs with the same epoch at an offset to be equal. That fails if a voter was restored from a snapshot and
//! has voted twice in one epoch. The follower therefore fetches its last batch once more, and compares the checksums.

use model::Offset;
use model::record_batch::BatchHeader;

use crate::Log;

#[derive(Clone, Copy, Debug, Default)]
pub(super) enum LogCheck {
    #[default]
    Due,
    Fetching(BatchHeader),
    Done,
}

impl LogCheck {
    /// The offset to fetch from in place of the log's end, until the check is done.
    pub(super) fn fetch_offset(&mut self, log: &dyn Log) -> Option<Offset> {
        if let LogCheck::Due = self {
            let last = Offset::from_wire(log.end().offset.get() - 1).filter(|last| *last >= log.start_offset());
            let header = last.and_then(|last| BatchHeader::parse(&log.read(last, 1)?).ok());
            *self = header.map_or(LogCheck::Done, LogCheck::Fetching);
        }
        match self {
            LogCheck::Fetching(own) => Some(own.first_offset()),
            LogCheck::Due | LogCheck::Done => None,
        }
    }
}

/// Whether the leader's batch at the offset of `own` shows that the epoch has had two leaders. One of a later epoch only shows
/// that `own` was not committed, and the next fetch truncates it.
pub(super) fn is_forked(own: &BatchHeader, leaders: &BatchHeader) -> bool {
    let identity = |it: &BatchHeader| (it.first_offset(), it.partition_leader_epoch, it.crc);
    leaders.partition_leader_epoch <= own.partition_leader_epoch && identity(leaders) != identity(own)
}
