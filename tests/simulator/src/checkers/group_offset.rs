//! A coordinator that takes over knows every offset that an earlier one acknowledged.

use model::LeaderEpoch;

#[derive(Default)]
pub(crate) struct GroupOffset {
    /// The last commit in log order.
    pub(crate) acknowledged: (LeaderEpoch, i64),
}

impl GroupOffset {
    pub(crate) fn on_acknowledged(&mut self, offset: i64, epoch: LeaderEpoch) {
        self.acknowledged = self.acknowledged.max((epoch, offset));
    }

    pub(crate) fn on_loaded(&self, offset: i64, epoch: LeaderEpoch) {
        let (acknowledged_in, acknowledged) = self.acknowledged;
        assert!(
            epoch < acknowledged_in || offset >= acknowledged,
            "the group's offset moved back"
        );
    }
}
