//! After the faults have ended, a whole point completes, and the sweep deletes the objects that nothing names.

use replication::PartitionState;

use super::{Cluster, RECOVERY_CHECK_INTERVAL, RECOVERY_MAX};

/// Three passes of the sweep make a run much longer, so only some runs wait for them.
const SWEPT_PERCENT: usize = 15;

impl Cluster {
    pub(super) fn recover_backups(&mut self) {
        let began = self.around.world.moment().wall;
        let deadline = self.around.world.now.plus(RECOVERY_MAX);
        let mut orphans = Vec::new();
        if self.around.world.random.percent(SWEPT_PERCENT) {
            orphans = self.orphans();
        }

        while !self.has_lost_records() {
            let newest = self.around.checkers.whole_points.last();
            let has_point = newest.is_some_and(|point| point.time >= began) || !self.can_commit_everywhere();
            if !orphans.is_empty() {
                let remaining = self.orphans();
                orphans.retain(|name| remaining.binary_search(name).is_ok());
            }
            if has_point && orphans.is_empty() {
                return;
            }

            let is_in_time = self.around.world.now < deadline;
            assert!(has_point || is_in_time, "no whole point completes after the faults");
            assert!(is_in_time, "the sweep leaves {orphans:?}");
            self.run_for(RECOVERY_CHECK_INTERVAL);
        }
    }

    /// In the order of their names.
    fn orphans(&self) -> Vec<String> {
        let names = self.around.bucket.objects.names();
        let named = &self.around.checkers.named_objects;
        names.filter(|name| named.is_orphan(name)).cloned().collect()
    }

    /// A dead node can keep a new leader from learning what is committed. Points are partial then.
    fn can_commit_everywhere(&self) -> bool {
        let topics = self.around.checkers.image.topics.iter();
        topics.flat_map(|topic| topic.partitions.values()).all(|partition| {
            let state = PartitionState::of(partition, self.scenario.in_sync_min);
            partition.leader.is_some() && state.has_enough_in_sync()
        })
    }
}
