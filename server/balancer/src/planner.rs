//! Decides, round by round, what the cluster moves by itself.
//!
//! Nothing is stored. A broker that becomes the planner starts its clocks afresh, so a failover can only delay a move.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{BrokerId, Monotonic, TopicPartition};

use crate::{Cluster, Limits, Move, Obstacle, Partition, Plan, plan_balance, plan_healing};

/// A move has stalled if the bytes that it has yet to copy have reached no new low for this long.
const STALLED_AFTER: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Replaces the replicas of dead brokers.
    Heal,
    /// Also keeps the cluster even.
    Even,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Settings {
    pub mode: Mode,
    pub dead_after: Duration,
    pub moves_max: usize,
    pub disk_percent_max: u8,
}

/// What to do now.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Round {
    pub start: Vec<Move>,
    /// The moves to dead brokers.
    pub cancel: Vec<TopicPartition>,
    pub obstacles: Vec<Obstacle>,
}

#[derive(Default, Debug)]
pub struct Planner {
    down_since: BTreeMap<BrokerId, Monotonic>,
    progress: BTreeMap<TopicPartition, Progress>,
    /// Those of the last plan. They stand while its moves run.
    obstacles: Vec<Obstacle>,
}

/// The least that a move has had left to copy, and when that was.
#[derive(Clone, Debug)]
struct Progress {
    adding: Vec<BrokerId>,
    remaining_bytes: u64,
    since: Monotonic,
}

impl Planner {
    /// Notes whether each registered broker is fenced. Call it often: a broker that returns between two calls is missed.
    pub fn observe(&mut self, brokers: impl IntoIterator<Item = (BrokerId, bool)>, now: Monotonic) {
        for (id, is_fenced) in brokers {
            if is_fenced {
                self.down_since.entry(id).or_insert(now);
            } else {
                self.down_since.remove(&id);
            }
        }
    }

    #[must_use]
    pub fn dead_brokers(&self, settings: &Settings, now: Monotonic) -> BTreeSet<BrokerId> {
        let down = self.down_since.iter();
        down.filter(|(_, since)| now.since(**since) >= settings.dead_after)
            .map(|(id, _)| *id)
            .collect()
    }

    /// `foreign` has the brokers beside which nothing may move by itself.
    pub fn decide(
        &mut self,
        cluster: &Cluster,
        settings: &Settings,
        foreign: &BTreeSet<BrokerId>,
        now: Monotonic,
    ) -> Round {
        self.note_unregistered(cluster, now);
        let stalled = self.stalled_moves(cluster, now);
        let mut dead = self.dead_brokers(settings, now);
        dead.retain(|id| !cluster.is_running(*id));

        let mut cancel = Vec::new();
        let mut is_busy = false;
        for (name, partition) in &cluster.partitions {
            if is_hopeless(partition, &dead) {
                cancel.push(name.clone());
            }
            is_busy |= partition.is_moving() && partition.has_leader && stalled.binary_search(name).is_err();
        }

        let mut start = Vec::new();
        if !is_busy && cancel.is_empty() {
            let plan = next_plan(cluster, settings, &dead, stalled.len());
            start = plan.moves;
            self.obstacles = plan.obstacles;
        }

        if !foreign.is_empty() {
            let is_needed = !start.is_empty() || !cancel.is_empty();
            return Round {
                obstacles: Vec::from_iter(is_needed.then(|| Obstacle::ForeignBrokers(foreign.clone()))),
                ..Round::default()
            };
        }

        let mut obstacles = self.obstacles.clone();
        if !stalled.is_empty() {
            obstacles.push(Obstacle::StalledMoves(stalled));
        }
        Round {
            start,
            cancel,
            obstacles,
        }
    }

    /// A broker that was unregistered with its replicas is down too.
    fn note_unregistered(&mut self, cluster: &Cluster, now: Monotonic) {
        let missing = cluster.missing_brokers();
        self.down_since
            .retain(|id, _| cluster.brokers.contains_key(id) || missing.contains(id));

        for id in missing.into_iter().filter(|id| !cluster.brokers.contains_key(id)) {
            self.down_since.entry(id).or_insert(now);
        }
    }

    /// Sorted by partition.
    fn stalled_moves(&mut self, cluster: &Cluster, now: Monotonic) -> Vec<TopicPartition> {
        let mut earlier = std::mem::take(&mut self.progress);
        for (name, partition) in &cluster.partitions {
            if !partition.is_moving() || !partition.has_leader {
                continue;
            }

            let current = Progress {
                adding: partition.adding.clone(),
                remaining_bytes: partition.remaining_bytes(),
                since: now,
            };
            let best = earlier.remove(name);
            let best =
                best.filter(|best| best.adding == current.adding && best.remaining_bytes <= current.remaining_bytes);
            self.progress.insert(name.clone(), best.unwrap_or(current));
        }

        let moves = self.progress.iter();
        moves
            .filter(|(_, progress)| now.since(progress.since) >= STALLED_AFTER)
            .map(|(name, _)| name.clone())
            .collect()
    }
}

/// Whether a move waits for a dead broker, and can be cancelled without dropping a replica that is in sync.
fn is_hopeless(partition: &Partition, dead: &BTreeSet<BrokerId>) -> bool {
    let adding = &partition.adding;
    partition.has_leader
        && adding.iter().any(|id| dead.contains(id))
        && !adding.iter().any(|id| partition.in_sync.contains(id))
}

/// Stalled moves keep their places among the `moves_max`, but do not hold up the others.
fn next_plan(cluster: &Cluster, settings: &Settings, dead: &BTreeSet<BrokerId>, stalled: usize) -> Plan {
    let limits = Limits {
        disk_percent_max: settings.disk_percent_max,
        copies_max: Some(settings.moves_max.saturating_sub(stalled)),
    };
    if settings.mode == Mode::Even && cluster.missing_brokers().is_empty() {
        plan_balance(cluster, limits)
    } else {
        plan_healing(cluster, dead, limits)
    }
}
