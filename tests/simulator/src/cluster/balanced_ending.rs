//! The last part of some runs: the cluster heals and evens out by itself, first among random faults and then without.

use std::time::Duration;

use super::{Cluster, RECOVERY_MAX};
use crate::balancing::{Balancing, DEAD_AFTER};
use crate::checkers::balanced_replicas;
use crate::event::Event;

const FAULT_PERIOD: Duration = Duration::from_secs(20);
/// Balancing has ended if no planner has asked for a move in this time. A new planner needs part of it to find a broker dead.
const QUIET_PERIOD: Duration = DEAD_AFTER.saturating_mul(6);
const SEEDS_PER_BALANCING: u64 = 4;

impl Cluster {
    /// The operator's moves must be over, because they may change replication factors.
    pub(super) fn may_balance(&self, seed: u64) -> bool {
        let topics = self.around.checkers.image.topics.iter();
        let mut partitions = topics.flat_map(|topic| topic.partitions.values());
        seed.is_multiple_of(SEEDS_PER_BALANCING)
            && !self.has_lost_records()
            && !partitions.any(|partition| partition.is_reassigning())
    }

    pub(super) fn balance_among_faults(&mut self) {
        let world = &mut self.around.world;
        world.note(format_args!("balancing begins"));
        self.admin.balancing = Some(Balancing::new(world));
        self.around.checkers.is_balancing = true;
        world.is_healed = false;
        world.schedule(Duration::ZERO, Event::Fault);

        self.run_for(FAULT_PERIOD);
        self.heal();
        self.recover();

        let deadline = self.around.world.now.plus(RECOVERY_MAX);
        let moves = |cluster: &Cluster| cluster.admin.balancing.as_ref().map(|balancing| balancing.moves);
        loop {
            let before = moves(self);
            self.run_for(QUIET_PERIOD);
            if self.has_lost_records() {
                return;
            }
            if moves(self) == before {
                return balanced_replicas::check_end(&self.around.checkers.image, self.around.dead);
            }
            assert!(self.around.world.now < deadline, "balancing does not end");
        }
    }
}
