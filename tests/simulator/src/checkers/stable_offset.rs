//! A replica's last stable offset is never above its high watermark or above a transaction that is open there. On a replica
//! that has reached the last commit it is exact, and no leader that answers has a lower one than an earlier leader had.

use model::Offset;
use replication::Replica;
use storage::SimDisk;

use super::committed_records::CommittedRecords;

/// `answered` is the highest that a leader of the partition has had.
pub(super) fn check(replica: &Replica<SimDisk>, committed: &CommittedRecords, answered: &mut Offset) {
    let (broker, log) = (replica.broker(), replica.log());
    let (stable, high_watermark) = (replica.last_stable_offset(), replica.high_watermark());
    assert!(
        stable <= high_watermark,
        "broker {broker} takes uncommitted records for stable"
    );
    if let Some(expected) = committed.history.stable_at(high_watermark) {
        // A replica that lags may never have seen the first batches of a transaction that has ended since.
        let has_all_batches = !log.options().compact && log.log_start_offset() <= expected;
        let is_right = match high_watermark == committed.end {
            true => stable == expected,
            false => stable <= expected || !has_all_batches,
        };
        assert!(
            is_right,
            "the last stable offset of broker {broker} at {high_watermark} is {stable}, not {expected}"
        );
    }
    if replica.latest_offset().is_ok() && replica.state().leader_epoch >= committed.epoch {
        assert!(
            stable >= *answered,
            "the last stable offset moved back on leader {broker}"
        );
        *answered = stable;
    }
}
