//! A plan in the making: the replicas after the steps so far, with the counts and the bytes that follow from them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::{BrokerId, TopicPartition};

use super::{Limits, Move, Plan, Reason};
use crate::{Cluster, Obstacle, Partition};

pub(super) struct Draft<'a> {
    pub(super) cluster: &'a Cluster,
    /// The brokers that can take a new replica.
    pub(super) open: Vec<BrokerId>,
    limits: Limits,
    rows: Vec<Row<'a>>,
    /// The rows of each topic.
    topics: Vec<Range<usize>>,
    in_topic: BTreeMap<(Share, usize, BrokerId), usize>,
    in_total: BTreeMap<(Share, BrokerId), usize>,
    /// What each broker has yet to receive, by this plan and by the moves under way.
    incoming_bytes: BTreeMap<BrokerId, u64>,
    copies: usize,
    /// The brokers whose disks have prevented a step.
    pub(super) full: BTreeSet<BrokerId>,
}

pub(super) struct Row<'a> {
    pub(super) name: &'a TopicPartition,
    pub(super) partition: &'a Partition,
    pub(super) replicas: Vec<BrokerId>,
    topic: usize,
    reason: Option<Reason>,
}

/// What is counted for each broker.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Share {
    Replicas,
    Leaders,
}

/// A broker's share. The topic counts more than the total, because the partitions of one topic are alike in size and traffic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Load {
    pub(super) in_topic: usize,
    pub(super) in_total: usize,
}

impl<'a> Draft<'a> {
    pub(super) fn new(cluster: &'a Cluster, limits: Limits) -> Self {
        let mut draft = Draft {
            cluster,
            open: cluster.open_brokers(),
            limits,
            rows: Vec::new(),
            topics: Vec::new(),
            in_topic: BTreeMap::new(),
            in_total: BTreeMap::new(),
            incoming_bytes: BTreeMap::new(),
            copies: 0,
            full: BTreeSet::new(),
        };

        for (index, (name, partition)) in cluster.partitions.iter().enumerate() {
            let is_same_topic = draft.rows.last().is_some_and(|row| row.name.topic == name.topic);
            match draft.topics.last_mut() {
                Some(rows) if is_same_topic => rows.end += 1,
                _ => draft.topics.push(index..index + 1),
            }
            draft.rows.push(Row {
                name,
                partition,
                replicas: partition.target(),
                topic: draft.topics.len() - 1,
                reason: None,
            });
            draft.count(index, |count| *count += 1);

            for id in &partition.adding {
                let incoming = draft.incoming_bytes.entry(*id).or_default();
                *incoming = incoming.saturating_add(partition.missing_bytes(*id));
            }
        }
        draft
    }

    pub(super) fn rows(&self) -> &[Row<'a>] {
        &self.rows
    }

    pub(super) fn topics(&self) -> &[Range<usize>] {
        &self.topics
    }

    pub(super) fn total(&self, share: Share, id: BrokerId) -> usize {
        self.in_total.get(&(share, id)).copied().unwrap_or(0)
    }

    /// The load of a broker, for the topic of row `index`.
    pub(super) fn load(&self, share: Share, index: usize, id: BrokerId) -> Load {
        let key = (share, self.rows[index].topic, id);
        Load {
            in_topic: self.in_topic.get(&key).copied().unwrap_or(0),
            in_total: self.total(share, id),
        }
    }

    pub(super) fn has_copies_left(&self) -> bool {
        self.limits.copies_max.is_none_or(|most| self.copies < most)
    }

    /// With a limit, a move adds one replica at most. Cancelling it for a dead target then drops no replica that is in sync.
    pub(super) fn may_copy(&self, index: usize) -> bool {
        self.has_copies_left() && (self.limits.copies_max.is_none() || self.rows[index].reason.is_none())
    }

    /// The open brokers that have no replica of the partition.
    pub(super) fn newcomers(&self, index: usize) -> Vec<BrokerId> {
        let open = self.open.iter().copied();
        open.filter(|id| !self.rows[index].replicas.contains(id)).collect()
    }

    pub(super) fn has_room(&self, index: usize, id: BrokerId) -> bool {
        let partition = self.rows[index].partition;
        let Some(disk) = self.cluster.brokers.get(&id).and_then(|broker| broker.disk) else {
            return true;
        };

        let incoming = self.incoming_bytes.get(&id).copied().unwrap_or(0);
        let used = u128::from(disk.used_bytes) + u128::from(incoming) + u128::from(partition.size_bytes());
        partition.replicas.contains(&id)
            || used * 100 <= u128::from(disk.total_bytes) * u128::from(self.limits.disk_percent_max)
    }

    /// Replaces `leaving` by the broker with the fewest replicas of the partition in its rack, and then the lowest load. It
    /// must have fewer than `mates_limit` there. Returns whether such a broker has room.
    pub(super) fn replace_by_best(
        &mut self,
        index: usize,
        leaving: BrokerId,
        mates_limit: usize,
        reason: Reason,
    ) -> bool {
        let mates = |id: BrokerId| self.cluster.rack_mates(id, &self.rows[index].replicas, leaving);
        let mut candidates = self.newcomers(index);
        candidates.retain(|id| mates(*id) < mates_limit);

        let with_room = candidates.iter().copied().filter(|id| self.has_room(index, *id));
        let Some(best) = with_room.min_by_key(|id| (mates(*id), self.load(Share::Replicas, index, *id))) else {
            self.full.extend(candidates);
            return false;
        };
        self.replace(index, leaving, best, reason);
        true
    }

    /// The new replica takes the old one's place in the list, and so perhaps its leadership.
    pub(super) fn replace(&mut self, index: usize, leaving: BrokerId, arriving: BrokerId, reason: Reason) {
        let partition = self.rows[index].partition;
        if !partition.replicas.contains(&arriving) {
            let incoming = self.incoming_bytes.entry(arriving).or_default();
            *incoming = incoming.saturating_add(partition.size_bytes());
        }
        if !partition.replicas.contains(&leaving) {
            let incoming = self.incoming_bytes.entry(leaving).or_default();
            *incoming = incoming.saturating_sub(partition.size_bytes());
        }

        self.copies += 1;
        self.change(index, reason, |replicas| {
            for id in replicas.iter_mut().filter(|id| **id == leaving) {
                *id = arriving;
            }
        });
    }

    pub(super) fn prefer(&mut self, index: usize, leader: BrokerId) {
        self.change(index, Reason::Leaders, |replicas| {
            replicas.sort_by_key(|id| *id != leader)
        });
    }

    pub(super) fn into_plan(self) -> Plan {
        let mut plan = Plan::default();
        for row in self.rows {
            let from = &row.partition.replicas;
            let Some(reason) = row.reason.filter(|_| row.replicas != *from) else {
                continue;
            };

            let copies = row.replicas.iter().filter(|id| !from.contains(id)).count();
            plan.moves.push(Move {
                partition: row.name.clone(),
                from: from.clone(),
                to: row.replicas,
                reason,
                size_bytes: row.partition.size_bytes().saturating_mul(copies as u64),
            });
        }

        if !self.full.is_empty() {
            plan.obstacles.push(Obstacle::FullDisks(self.full));
        }
        plan
    }

    fn change(&mut self, index: usize, reason: Reason, edit: impl FnOnce(&mut [BrokerId])) {
        self.count(index, |count| *count -= 1);
        let row = &mut self.rows[index];
        edit(&mut row.replicas);
        row.reason = Some(row.reason.map_or(reason, |earlier| earlier.min(reason)));
        self.count(index, |count| *count += 1);
    }

    fn count(&mut self, index: usize, change: fn(&mut usize)) {
        let row = &self.rows[index];
        let replicas = row.replicas.iter().map(|id| (Share::Replicas, *id));
        for (share, id) in replicas.chain(row.replicas.first().map(|id| (Share::Leaders, *id))) {
            change(self.in_topic.entry((share, row.topic, id)).or_default());
            change(self.in_total.entry((share, id)).or_default());
        }
    }
}
