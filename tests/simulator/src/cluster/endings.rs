//! The last part of a run that has recovered: a series of faults in an order that the random ones hardly ever have.

use std::time::Duration;

use model::{BrokerId, PartitionIndex};
use storage::Durability;

use super::{Cluster, RECOVERY_CHECK_INTERVAL, RECOVERY_MAX, node};
use crate::faults;
use crate::scenario::{COMPACTED_PARTITION, TOPIC};

const STEP: Duration = Duration::from_millis(10);
const REPAIR_PERIOD: Duration = Duration::from_secs(3);
/// This is long enough to elect a controller and fence a broker.
const ABSENCE: Duration = Duration::from_secs(8);
const LATE_PERIOD: Duration = Duration::from_secs(15);
const LATE_PERCENT: usize = 20;

impl Cluster {
    pub(super) fn end(&mut self) {
        if self.scenario.transacts && !self.has_lost_records() && self.around.world.random.percent(35) {
            self.survive_late_requests();
        }
        if self.has_lost_records() {
            return;
        }
        let (scenario, random) = (self.scenario, &mut self.around.world.random);
        let is_intact = !self.around.checkers.complete_leader.has_lost_disk && self.around.dead.is_none();
        let may_lose_node =
            scenario.durability == Durability::Fsync && self.faults.may_lose_voter(&scenario, &self.around.checkers);
        if is_intact && may_lose_node && (scenario.in_sync_min == 1 || random.percent(30)) {
            self.survive_outage();
        } else if is_intact && (scenario.durability == Durability::Replicated || !scenario.compacts) {
            self.survive_restore();
            if self.around.world.random.percent(30) && self.is_healthy() {
                self.survive_late_truncations();
            }
        } else if scenario.compacts && scenario.in_sync_min == 1 && self.around.dead.is_none() {
            match random.percent(50) {
                true => self.survive_copied_gap(),
                false => self.survive_unclean_election(),
            }
        } else if scenario.compacts {
            if random.percent(40) && self.is_healthy() {
                self.survive_missed_tombstones();
            }
            self.survive_bit_rot();
        }
    }

    /// Only the messages of transactions have trouble. Among the other faults, too few transactions follow each other closely.
    fn survive_late_requests(&mut self) {
        self.note("the messages of transactions are late");
        self.around.network.transaction_trouble = LATE_PERCENT;
        self.run_for(LATE_PERIOD);
        self.heal();
        self.recover();
    }

    /// A healthy cluster loses power, and one node is gone for good. No operator helps. If records are committed to two disks,
    /// that node comes back for just long enough to register.
    fn survive_outage(&mut self) {
        self.around.has_operator = false;
        if !self.is_healthy() {
            return;
        }
        let dead = self.around.world.random.pick(&self.scenario.ids());
        self.note(&format!("the power fails, and node {dead} is lost"));
        for node in self.nodes.values_mut() {
            node.lose_power(&mut self.around);
        }
        if self.scenario.in_sync_min > 1 {
            let epoch = |it: &Cluster| it.around.checkers.image.cluster.broker(dead).map(|it| it.epoch);
            let before = epoch(self);
            self.heal();
            self.run_until(|it| epoch(it) != before);
            node(&mut self.nodes, dead).lose_power(&mut self.around);
        }
        self.around.dead = Some(dead);
        self.heal();
        self.recover();
    }

    /// A leader's snapshot has records that it truncates later. Then a second replica leaves the in-sync replicas, all nodes crash,
    /// and the snapshot is restored. The third replica, which is the only one to be trusted, returns late.
    fn survive_restore(&mut self) {
        let Some((restored, [left, late])) = self.replicas(PartitionIndex::new(0)) else {
            return;
        };
        self.note(&format!("node {restored} is cut off for a snapshot"));
        faults::isolate(restored, &self.scenario.ids(), &mut self.around);
        self.run_for(RECOVERY_CHECK_INTERVAL);
        node(&mut self.nodes, restored).take_snapshot(&mut self.around);
        node(&mut self.nodes, restored).kill(&mut self.around);
        self.heal();
        self.recover();

        // Synced logs may decide without the third replica, so they must lose nothing only if the second has all records.
        self.around.is_quiet = self.scenario.durability == Durability::Fsync;
        self.run_for(RECOVERY_CHECK_INTERVAL);
        self.note(&format!("node {left} crashes"));
        node(&mut self.nodes, left).kill(&mut self.around);
        // The operator would take a node that stays down for dead, and force an election.
        (self.around.dead, self.around.has_operator) = (Some(left), false);
        self.run_for(ABSENCE / 2);

        self.note(&format!("all nodes crash, and node {late} stays down"));
        for node in self.nodes.values_mut() {
            node.kill(&mut self.around);
        }
        node(&mut self.nodes, restored).restore_snapshot(&mut self.around);
        self.around.dead = Some(late);
        self.heal();
        self.run_for(ABSENCE);
        (self.around.dead, self.around.has_operator, self.around.is_quiet) = (None, true, false);
        self.heal();
        self.recover();
    }

    /// A new leader lacks records that both followers have, tells them to truncate, and crashes. They get those responses only after one
    /// of them has been elected and has committed the records.
    fn survive_late_truncations(&mut self) {
        let Some((first, [second, _])) = self.replicas(PartitionIndex::new(0)) else {
            return;
        };
        self.note(&format!("node {first} writes records that node {second} does not copy"));
        self.around.unheard = vec![second];
        self.run_for(2 * RECOVERY_CHECK_INTERVAL);
        self.around.is_quiet = true;
        self.run_for(10 * STEP);

        self.held_truncations = Some(Vec::new());
        self.around.unheard.clear();
        node(&mut self.nodes, first).kill(&mut self.around);
        self.heal();
        let deadline = self.around.world.now.plus(ABSENCE / 2);
        self.run_until(|it| it.held_truncations.iter().flatten().count() >= 2 || it.around.world.now >= deadline);

        let held = self.held_truncations.take().unwrap_or_default();
        node(&mut self.nodes, second).kill(&mut self.around);
        self.heal();
        self.run_for(ABSENCE / 2);

        self.note(&format!("{} responses of an old leader arrive", held.len()));
        for response in held {
            self.handle(response);
        }
        self.around.is_quiet = false;
        self.recover();
    }

    /// A leader crashes with uncommitted records. Its successor compacts the records at the same offsets, and the third replica
    /// copies that gap and leads when the first one catches up. No later gap may follow, or the first one copies the log again.
    fn survive_copied_gap(&mut self) {
        let Some((first, followers)) = self.replicas(COMPACTED_PARTITION) else {
            return;
        };
        self.note(&format!("node {first} writes records that nobody copies"));
        self.around.unheard = self.scenario.ids();
        self.run_for(3 * RECOVERY_CHECK_INTERVAL);
        node(&mut self.nodes, first).kill(&mut self.around);
        self.around.is_quiet = true;
        self.heal();
        let leader = |it: &Cluster| Some(it.replicas(COMPACTED_PARTITION)?.0);
        self.run_until(|it| leader(it).is_some_and(|it| it != first));
        (self.around.is_quiet, self.around.has_one_key) = (false, true);
        self.run_for(3 * RECOVERY_CHECK_INTERVAL);
        (self.around.is_quiet, self.around.has_one_key) = (true, false);
        self.run_for(ABSENCE / 2);

        let second = leader(self);
        self.set_cleaners(|_| false);
        self.around.unheard = vec![first];
        self.run_for(ABSENCE / 2);
        if let Some(second) = second.filter(|it| followers.contains(it)) {
            node(&mut self.nodes, second).kill(&mut self.around);
            self.heal();
            self.run_for(ABSENCE / 2);
        }
        self.around.unheard.clear();
        self.run_for(ABSENCE / 2);
        self.set_cleaners(|_| true);
        self.around.is_quiet = false;
        self.recover();
    }

    /// A leader compacts records that only it has, and is away during an unclean election. Afterwards all replicas have the same
    /// values.
    fn survive_unclean_election(&mut self) {
        let Some((leader, _)) = self.replicas(COMPACTED_PARTITION) else {
            return;
        };
        self.note(&format!("node {leader} commits alone, and then stays away"));
        self.around.unheard = self.scenario.ids();
        self.run_for(ABSENCE / 2);
        node(&mut self.nodes, leader).kill(&mut self.around);
        (self.around.dead, self.around.is_quiet) = (Some(leader), self.around.world.random.percent(50));
        self.around.unheard.clear();
        self.run_despite_loss(ABSENCE);
        self.around.dead = None;
        self.heal();
        self.run_despite_loss(ABSENCE / 2);
        self.around.is_quiet = true;
        self.run_despite_loss(ABSENCE / 4);
        let replicas = Vec::from_iter(
            self.nodes
                .values()
                .filter_map(|it| it.process.as_ref()?.broker.values()),
        );
        for ((end, values), (other_end, others)) in replicas.iter().zip(replicas.iter().skip(1)) {
            assert!(
                end != other_end || values == others,
                "replicas have different values after an unclean election"
            );
        }
    }

    fn run_despite_loss(&mut self, duration: Duration) {
        let end = self.around.world.now.plus(duration);
        while let Some(event) = self.around.world.next_until(end) {
            self.handle(event);
        }
    }

    /// A follower is restored from a snapshot that is older than tombstones which the leader has removed.
    fn survive_missed_tombstones(&mut self) {
        let Some((_, [follower, _])) = self.replicas(COMPACTED_PARTITION) else {
            return;
        };
        node(&mut self.nodes, follower).take_snapshot(&mut self.around);
        self.run_for(ABSENCE / 2);
        node(&mut self.nodes, follower).restore_snapshot(&mut self.around);
        self.heal();
        self.recover();
    }

    /// A segment becomes corrupt, while the cleaner of this replica or those of the others lag. The repair may have to wait for an operator,
    /// but it must not change the values.
    fn survive_bit_rot(&mut self) {
        let partition = self.around.checkers.image.topics.partition(TOPIC, COMPACTED_PARTITION);
        let replicas = partition.map(|it| it.replicas.clone()).unwrap_or_default();
        let random = &mut self.around.world.random;
        let (id, others_lag) = (random.pick(&replicas), random.percent(60));
        let lag_max_ms = random.pick(&[1200, 3000]);
        let lag = random.millis(300..lag_max_ms);
        self.set_cleaners(|node| (node == id) == others_lag);
        self.run_for(lag);
        if let Some(process) = &mut node(&mut self.nodes, id).process {
            process.broker.rot(&mut self.around.world).expect("the disk works");
            self.run_for(REPAIR_PERIOD);
        }
    }

    fn set_cleaners(&mut self, has_cleaner: impl Fn(BrokerId) -> bool) {
        for process in self.nodes.values_mut().filter_map(|it| it.process.as_mut()) {
            process.broker.has_cleaner = has_cleaner(process.id.node);
        }
    }

    /// Whether all partitions have three replicas in sync.
    fn is_healthy(&mut self) -> bool {
        self.run_for(RECOVERY_CHECK_INTERVAL);
        let topics = self.around.checkers.image.topics.iter();
        let mut partitions = topics.flat_map(|it| it.partitions.values());
        partitions.all(|it| it.in_sync_replicas.len() == 3 && !it.is_reassigning())
    }

    /// The leader and the followers of a partition that has three replicas.
    fn replicas(&self, index: PartitionIndex) -> Option<(BrokerId, [BrokerId; 2])> {
        let partition = self.around.checkers.image.topics.partition(TOPIC, index)?;
        let followers = partition.replicas.iter().filter(|id| Some(**id) != partition.leader);
        Some((partition.leader?, Vec::from_iter(followers.copied()).try_into().ok()?))
    }

    fn run_until(&mut self, is_done: impl Fn(&Cluster) -> bool) {
        let deadline = self.around.world.now.plus(RECOVERY_MAX);
        while !is_done(self) && !self.has_lost_records() && self.around.world.now < deadline {
            self.run_for(STEP);
        }
    }

    fn note(&mut self, line: &str) {
        self.around.world.note(format_args!("{line}"));
    }
}
