//! A group's offset is that of a committed transaction. A stable one is that of the last acknowledged commit, or newer.

use super::Checkers;

impl Checkers {
    /// A coordinator has returned the offset that `transaction` wrote. `is_stable` says that it has all committed records,
    /// and was asked for a stable offset.
    pub(crate) fn on_offset_fetched(&mut self, id: &str, transaction: Option<usize>, is_stable: bool) {
        if self.complete_leader.has_lost_records {
            return;
        }
        if let Some(transaction) = transaction {
            self.transactions.on_outcome(transaction, true, "a group's offset");
        }
        let acknowledged = self.acknowledged_commits.last_with_offset.get(id).copied();
        assert!(
            !is_stable || transaction >= acknowledged,
            "group {id} lacks the offset of committed transaction {acknowledged:?}"
        );
    }
}
