//! Plans moves in steps. A step replaces one replica of a partition, or changes its preferred leader.
//!
//! Each step lowers one of these measures, and raises none above it in the list. So balancing ends, even if only the first
//! steps of each plan are carried out.
//!
//! 1. The replicas on dead brokers.
//! 2. The pairs of replicas of a partition that share a rack.
//! 3. The differences between brokers in the replicas of each topic, then in all their replicas.
//! 4. The same for preferred leaders.
//!
//! No step changes the number of replicas. The controller drops the old replica only once the new one is in sync.

mod draft;
mod evening;

use std::collections::BTreeSet;

use model::{BrokerId, TopicPartition};

use crate::{Cluster, Obstacle};
use draft::Draft;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// How full a disk may be once all planned replicas have arrived.
    pub disk_percent_max: u8,
    /// How many replicas the plan may copy, each for another partition. `None` plans to the end.
    pub copies_max: Option<usize>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    /// Sorted by partition.
    pub moves: Vec<Move>,
    pub obstacles: Vec<Obstacle>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Move {
    pub partition: TopicPartition,
    pub from: Vec<BrokerId>,
    /// The preferred leader comes first.
    pub to: Vec<BrokerId>,
    pub reason: Reason,
    /// What it copies.
    pub size_bytes: u64,
}

/// The most urgent comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Reason {
    DeadBroker,
    Racks,
    Replicas,
    Leaders,
}

impl Reason {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Reason::DeadBroker => "dead_broker",
            Reason::Racks => "racks",
            Reason::Replicas => "replicas",
            Reason::Leaders => "leaders",
        }
    }
}

/// Replaces the replicas on `dead` brokers. The partitions with the fewest in-sync replicas come first.
///
/// A partition without a leader stays, because there is nothing to copy from.
#[must_use]
pub fn plan_healing(cluster: &Cluster, dead: &BTreeSet<BrokerId>, limits: Limits) -> Plan {
    let missing = cluster.missing_brokers();
    let running = cluster.brokers.values().filter(|broker| broker.is_running).count();
    if missing.is_disjoint(dead) {
        return Plan::default();
    }
    // Brokers that fail together are not declared dead in the same instant, so all that are down count.
    if 3 * missing.len() > running + missing.len() {
        return Plan {
            moves: Vec::new(),
            obstacles: vec![Obstacle::TooManyDown(missing)],
        };
    }

    let mut draft = Draft::new(cluster, limits);
    let mut damaged = Vec::new();
    for (index, row) in draft.rows().iter().enumerate() {
        if row.partition.has_leader && !row.partition.is_moving() {
            let lost = row
                .replicas
                .iter()
                .filter(|id| dead.contains(id) && missing.contains(id));
            damaged.extend(lost.map(|id| (row.partition.in_sync.len(), index, *id)));
        }
    }
    damaged.sort_unstable();

    let mut without_spare = BTreeSet::new();
    for (_, index, lost) in damaged {
        if draft.newcomers(index).is_empty() {
            without_spare.insert(draft.rows()[index].name.clone());
        } else if draft.may_copy(index) {
            draft.replace_by_best(index, lost, usize::MAX, Reason::DeadBroker);
        }
    }

    let mut plan = draft.into_plan();
    if !without_spare.is_empty() {
        plan.obstacles
            .push(Obstacle::NoSpareBroker(Vec::from_iter(without_spare)));
    }
    plan
}

/// Spreads each partition over the racks, then evens out the replicas and the preferred leaders of the open brokers.
///
/// The plan is empty while a broker with replicas is down, because its return would make other moves the right ones.
#[must_use]
pub fn plan_balance(cluster: &Cluster, limits: Limits) -> Plan {
    if !cluster.missing_brokers().is_empty() {
        return Plan::default();
    }

    let mut draft = Draft::new(cluster, limits);
    evening::even_out(&mut draft);
    draft.into_plan()
}
