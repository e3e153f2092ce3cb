//! Begins a new group epoch when the members or their topics have changed, and computes its target assignment.

use std::collections::BTreeMap;
use std::time::Duration;

use model::Uuid;

use super::assignors::{self, Topic};
use super::group::{Kind, ModernGroup};
use super::records::Change;
use super::update::{Outdated, Update};
use crate::group::GroupConfig;
use crate::shard::TopicLookup;

impl Update<'_> {
    /// The topics are compared at each heartbeat, so no change to them is missed during a failover.
    pub(super) fn update_epoch(&mut self, topics: &dyn TopicLookup) {
        let group = self.group();
        let assignable = group
            .subscribed
            .keys()
            .filter_map(|name| group.assignable(name, topics));
        let bytes = assignable.flat_map(|(id, count)| (*id.as_bytes()).into_iter().chain(count.to_be_bytes()));
        // FNV-1a. Kafka's hash differs, which only costs an epoch when the coordinator moves between the two.
        let hash = bytes.fold(0, |hash: i64, byte| {
            (hash ^ i64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        if hash != group.topics_hash {
            self.outdated = Outdated::Subscriptions;
        }
        if self.outdated != Outdated::No {
            self.next_epoch(hash);
        }
    }

    /// Does nothing within `interval` of the last time, unless subscriptions or topics have changed.
    pub(super) fn update_target(&mut self, topics: &dyn TopicLookup, interval: Duration) {
        self.update_epoch(topics);
        let group = self.group();
        let is_early = group
            .local
            .assigned_at
            .is_some_and(|at| self.now.monotonic < at.plus(interval));
        if group.target_epoch >= group.epoch || (is_early && self.outdated != Outdated::Subscriptions) {
            return;
        }
        // A static member keeps its place in this order when it restarts.
        let mut members = Vec::from_iter(&group.members);
        members.sort_by_key(|(_, it)| (it.instance_id.is_none(), it.instance_id.clone()));
        let mut subscribers = BTreeMap::<_, Vec<usize>>::new();
        for (at, (_, member)) in members.iter().enumerate() {
            group
                .topics_of(member)
                .for_each(|name| subscribers.entry(name).or_default().push(at));
        }
        let topics = Vec::from_iter(subscribers.into_iter().filter_map(|(name, mut subscribers)| {
            let (id, partitions) = group.assignable(name, topics)?;
            subscribers.dedup();
            Some(Topic {
                id,
                partitions,
                subscribers,
            })
        }));
        let before = Vec::from_iter(members.iter().map(|it| group.target(it.0)));
        let targets = assignors::assign(group.assignor(&self.shard.config), &topics, &before);
        let changed = members
            .iter()
            .zip(targets)
            .filter(|(it, target)| group.targets.get(it.0) != Some(target));
        let mut changes = Vec::from_iter(changed.map(|(it, target)| Change::Target(it.0.clone(), Some(target))));
        changes.push(Change::TargetEpoch(Some((group.epoch, self.now.wall))));
        changes.into_iter().for_each(|it| self.push(it));
        self.local().assigned_at = Some(self.now.monotonic);
    }
}

impl ModernGroup {
    /// The assignor that most members ask for, or the default.
    pub(super) fn assignor(&self, config: &GroupConfig) -> &'static str {
        let votes = |name: &&str| {
            self.members
                .values()
                .filter(|it| it.server_assignor.as_deref() == Some(*name))
                .count()
        };
        match self.kind {
            Kind::Consumer => config
                .assignors
                .iter()
                .copied()
                .rev()
                .max_by_key(votes)
                .unwrap_or(assignors::UNIFORM),
            Kind::Share => assignors::SIMPLE,
        }
    }

    /// A topic's id and partition count. A share group gets a partition only when its state is initialized.
    fn assignable(&self, name: &str, topics: &dyn TopicLookup) -> Option<(Uuid, i32)> {
        let (id, count) = (topics.id(name)?, topics.partitions(name));
        let ready = match self.kind {
            Kind::Consumer => count,
            Kind::Share => {
                let topic = self.share_topics.get(&id).filter(|it| !it.is_deleting)?;
                topic.initializing.first().map_or(count, |it| count.min(*it))
            }
        };
        (ready > 0).then_some((id, ready))
    }
}
