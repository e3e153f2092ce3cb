//! Chooses and injects faults. Half of them hit the active controller.

use std::collections::BTreeMap;

use metadata::Entropy;
use model::BrokerId;
use storage::Durability;

use crate::checkers::Checkers;
use crate::event::{Event, Input, QuorumInput};
use crate::node::Node;
use crate::scenario::{Membership, Scenario};
use crate::surroundings::Surroundings;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Shutdown,
    Pause,
    PowerLoss,
    /// The power fails in the middle of whatever the node next does on its disk.
    PowerLossAtDiskCall,
    PowerLossEverywhere,
    ReplaceDisk,
    RestoreSnapshot,
    /// The node never returns.
    Death,
    /// Three leaders in a row are killed, so that their logs end in different epochs.
    KillLeaders,
    Isolate,
    CutOneWay,
    Split,
}

const FAULTS: [Fault; 15] = [
    Fault::Kill,
    Fault::Shutdown,
    Fault::Pause,
    Fault::PowerLoss,
    Fault::PowerLossAtDiskCall,
    Fault::PowerLossAtDiskCall,
    Fault::PowerLossEverywhere,
    Fault::ReplaceDisk,
    Fault::RestoreSnapshot,
    Fault::Death,
    Fault::KillLeaders,
    Fault::Isolate,
    Fault::Isolate,
    Fault::CutOneWay,
    Fault::Split,
];

#[derive(Default)]
pub(crate) struct Faults {
    has_lost_voter: bool,
}

impl Faults {
    /// Injects one fault and schedules the next.
    pub(crate) fn inject(
        &mut self,
        nodes: &mut BTreeMap<BrokerId, Node>,
        scenario: &Scenario,
        around: &mut Surroundings,
    ) {
        let (world, ids) = (&mut around.world, scenario.ids());
        // A fault soon after another one meets an election or a recovery.
        let range = if world.random.percent(35) { 1..150 } else { 150..4000 };
        let delay = world.random.millis(range);
        world.schedule(delay, Event::Fault);
        let active = nodes
            .values()
            .find(|node| node.quorum().is_some_and(quorum::Node::is_active));
        let active = active.map(|node| node.key.id).filter(|_| world.random.percent(50));
        let (id, fault) = (
            active.unwrap_or_else(|| world.random.pick(&ids)),
            world.random.pick(&FAULTS),
        );
        world.note(format_args!("fault: {fault:?} at node {id}"));
        let node = nodes.get_mut(&id).expect("every id has a node");
        if world.random.percent(30) {
            node.take_snapshot(around);
        }
        let world = &mut around.world;
        match (fault, &mut node.process) {
            (Fault::Kill, Some(_)) => node.kill(around),
            (Fault::Shutdown, Some(process)) => {
                let resigns = world.random.millis(0..300);
                let exits = resigns + world.random.millis(0..50);
                world.schedule(resigns, Event::Input(process.id, Input::Quorum(QuorumInput::Shutdown)));
                world.schedule(exits, Event::Exit(process.id));
                process.broker.wants_shutdown = true;
                process.broker.keep_session(around);
            }
            // This mode does not promise to survive the loss of the page cache.
            (Fault::PowerLoss | Fault::PowerLossAtDiskCall, _) if scenario.durability == Durability::Replicated => {
                node.kill(around)
            }
            (Fault::Pause, Some(process)) => process.paused_until = world.now.plus(world.random.millis(50..6000)),
            (Fault::PowerLoss, _) => node.lose_power(around),
            (Fault::PowerLossAtDiskCall, _) => node
                .disk
                .crash_at_call(node.disk.calls() + 1 + world.random.next_u64() % 150),
            (Fault::PowerLossEverywhere, _) => {
                for node in nodes.values_mut() {
                    match scenario.durability {
                        Durability::Fsync => node.lose_power(around),
                        Durability::Replicated => node.kill(around),
                    }
                }
                // The worst time to lose a disk or a node is while no replica is trusted.
                let node = nodes.get_mut(&id).expect("every id has a node");
                match around.world.random.below(3) {
                    0 => restore(node, around),
                    1 => self.end_for_good(node, scenario, around),
                    _ => {}
                }
            }
            (Fault::RestoreSnapshot, _) => restore(node, around),
            (Fault::Death, _) if world.random.percent(20) => self.end_for_good(node, scenario, around),
            (Fault::ReplaceDisk, _)
                if self.may_lose_voter(scenario, &around.checkers)
                    && scenario.in_sync_min > 1
                    && !around.checkers.complete_leader.has_lost_disk =>
            {
                self.has_lost_voter = true;
                node.replace_disk(scenario, around);
            }
            (Fault::KillLeaders, _) => around.doomed_leaders = 3,
            (Fault::Isolate, _) => isolate(id, &ids, around),
            (Fault::CutOneWay, _) => {
                let (other, kind) = (world.random.pick(&ids), world.random.below(3));
                cut(&ids, around, |from, to| {
                    [from == id, to == id, from == id && to == other][kind]
                });
            }
            (Fault::Split, _) => {
                let side = [id, world.random.pick(&ids)];
                cut(&ids, around, |from, to| side.contains(&from) != side.contains(&to));
            }
            (Fault::Kill | Fault::Shutdown | Fault::Pause | Fault::ReplaceDisk | Fault::Death, _) => {}
        }
    }

    /// A quorum survives the loss of a minority of its disks only. A founder that has yet to see a commit may truncate its whole
    /// log, and after a crash it takes that for a lost disk.
    pub(crate) fn may_lose_voter(&self, scenario: &Scenario, checkers: &Checkers) -> bool {
        let is_founded = (1..=scenario.founders).all(|id| checkers.nodes_with_commits.contains(&BrokerId::new(id)));
        !self.has_lost_voter && scenario.membership == Membership::AutoJoin && scenario.founders >= 3 && is_founded
    }

    /// Founding needs every voter, and the topic three brokers.
    fn end_for_good(&mut self, node: &mut Node, scenario: &Scenario, around: &mut Surroundings) {
        if self.may_lose_voter(scenario, &around.checkers) && !around.checkers.image.topics.is_empty() {
            around.world.note(format_args!("node {} never returns", node.key.id));
            (self.has_lost_voter, around.dead) = (true, Some(node.key.id));
            node.lose_power(around);
        }
    }
}

/// A run loses the contents of one disk at most.
fn restore(node: &mut Node, around: &mut Surroundings) {
    if !around.checkers.complete_leader.has_lost_disk {
        node.restore_snapshot(around);
    }
}

pub(crate) fn isolate(id: BrokerId, ids: &[BrokerId], around: &mut Surroundings) {
    cut(ids, around, |from, to| (from == id) != (to == id));
}

/// Replaces the current partition for a while.
fn cut(ids: &[BrokerId], around: &mut Surroundings, is_cut: impl Fn(BrokerId, BrokerId) -> bool) {
    let pairs = ids.iter().flat_map(|from| ids.iter().map(|to| (*from, *to)));
    around.network.cuts = pairs.filter(|(from, to)| from != to && is_cut(*from, *to)).collect();
    let delay = around.world.random.millis(200..8000);
    around.world.schedule(delay, Event::Reconnect);
}
