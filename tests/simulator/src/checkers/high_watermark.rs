//! A replica's high watermark never moves back, and neither does the latest offset at a change of leader.
//!
//! The exception is a replica that has missed tombstones and starts again.

use model::Offset;
use replication::Replica;
use storage::SimDisk;

use super::committed_records::CommittedRecords;

pub(crate) fn check(replica: &Replica<SimDisk>, before: Offset, committed: &CommittedRecords) {
    let broker = replica.broker();
    let starts_again = replica.log().options().compact && replica.log().size_bytes() == 0;
    assert!(
        replica.high_watermark() >= before || starts_again,
        "the high watermark of broker {broker} moved back"
    );
    if replica.is_leader() && replica.state().leader_epoch >= committed.epoch {
        assert!(
            replica.log().log_end_offset() >= committed.end,
            "leader {broker} lacks committed records"
        );
        let latest = replica.latest_offset();
        assert!(
            latest.unwrap_or(Offset::MAX) >= committed.end,
            "the latest offset moved back on leader {broker}"
        );
    }
}
