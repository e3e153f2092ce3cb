//! The state of a consumer group or share group.
//!
//! Compaction leaves the records of a group in any order, so [`ModernGroup::apply`] assumes none.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::replace;
use std::time::Duration;

use model::{Monotonic, Timestamp, Uuid};
use protocol::Text;
use protocol::internal_records::group_coordinator::ConsumerGroupMemberMetadataValue;

use super::records::Change;
use crate::shard::{PartitionId, WriteId};

/// The group epoch and the target's epoch of a new group, as in Kafka.
pub(super) const FIRST_EPOCH: i32 = 1;

/// What a member has said about itself. That of a share group has only some of the fields.
pub(crate) type Member = ConsumerGroupMemberMetadataValue;
pub(crate) type Partitions = BTreeSet<PartitionId>;
/// Partitions, each with the member epoch in which it was assigned (KIP-1251).
pub(crate) type Held = BTreeMap<PartitionId, i32>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Consumer,
    Share,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberState {
    Stable = 0,
    /// The member must give up partitions before it gets the next epoch.
    Revoking = 1,
    /// Other members still own partitions of its target.
    Waiting = 2,
}

/// A member's current assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Current {
    pub(crate) epoch: i32,
    pub(crate) previous_epoch: i32,
    pub(crate) state: MemberState,
    pub(crate) assigned: Held,
    pub(crate) revoking: Held,
}

pub(super) static UNASSIGNED: Current = Current {
    epoch: 0,
    previous_epoch: -1,
    state: MemberState::Stable,
    assigned: Held::new(),
    revoking: Held::new(),
};

/// The partitions of one topic for which the share coordinators keep a group's state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareTopic {
    pub(crate) name: Text,
    pub(crate) initializing: BTreeSet<i32>,
    pub(crate) initialized: BTreeSet<i32>,
    pub(crate) is_deleting: bool,
}

#[derive(Debug)]
pub(crate) struct ModernGroup {
    pub(crate) kind: Kind,
    pub(crate) epoch: i32,
    /// Of the subscribed topics and their partitions, when the epoch began.
    pub(crate) topics_hash: i64,
    pub(crate) members: BTreeMap<Text, Member>,
    pub(crate) current: BTreeMap<Text, Current>,
    pub(crate) targets: BTreeMap<Text, Partitions>,
    pub(crate) target_epoch: i32,
    /// When the target was computed, or the last member left.
    pub(crate) target_time: Timestamp,
    /// The topics that each pattern matches, and since when.
    pub(crate) patterns: BTreeMap<Text, (Vec<Text>, Timestamp)>,
    pub(crate) share_topics: BTreeMap<Uuid, ShareTopic>,

    /// The member id of each instance id.
    pub(crate) static_members: BTreeMap<Text, Text>,
    /// How many members and patterns name each topic.
    pub(crate) subscribed: BTreeMap<Text, usize>,
    /// How many members hold each partition. In a consumer group, it is more than one only during a replay.
    pub(crate) owned: BTreeMap<PartitionId, usize>,
    pub(crate) local: Local,
}

/// What a new coordinator does not need.
#[derive(Debug, Default)]
pub(crate) struct Local {
    pub(crate) last_write: Option<WriteId>,
    /// It is in the group's configuration, which comes with the first heartbeat.
    pub(crate) session_timeout: Option<Duration>,
    pub(crate) assigned_at: Option<Monotonic>,
    pub(crate) resolved_at: BTreeMap<Text, Monotonic>,
    /// The newest connection of each member, and its principal.
    pub(crate) connections: BTreeMap<Text, (u64, Text)>,
    /// The latest ids that classic members were told to join with.
    pub(crate) pending_ids: VecDeque<Text>,
}

impl Current {
    /// The assigned partitions, and those that the member has yet to give up.
    pub(super) fn held(&self) -> BTreeSet<&PartitionId> {
        self.assigned.keys().chain(self.revoking.keys()).collect()
    }
}

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Consumer => "consumer",
            Kind::Share => "share",
        }
    }
}

impl ModernGroup {
    pub(super) fn new(kind: Kind) -> Self {
        ModernGroup {
            kind,
            epoch: FIRST_EPOCH,
            topics_hash: 0,
            members: BTreeMap::new(),
            current: BTreeMap::new(),
            targets: BTreeMap::new(),
            target_epoch: FIRST_EPOCH,
            target_time: Timestamp::from_millis(0),
            patterns: BTreeMap::new(),
            share_topics: BTreeMap::new(),
            static_members: BTreeMap::new(),
            subscribed: BTreeMap::new(),
            owned: BTreeMap::new(),
            local: Local::default(),
        }
    }

    /// Returns the change that undoes this one.
    pub(super) fn apply(&mut self, change: Change) -> Change {
        match change {
            Change::Epoch(new) => {
                let (epoch, hash) = new.unwrap_or_default();
                Change::Epoch(Some((
                    replace(&mut self.epoch, epoch),
                    replace(&mut self.topics_hash, hash),
                )))
            }
            Change::Member(id, new) => {
                let old = put(&mut self.members, &id, new.map(|it| *it));
                let both = [old.as_ref(), self.members.get(&id)];
                recount(
                    &mut self.subscribed,
                    both.map(|it| it.into_iter().flat_map(|it| &it.subscribed_topic_names)),
                );
                let [before, after] = both.map(|it| it?.instance_id.clone());
                if let Some(instance) = before.filter(|it| self.static_members.get(it) == Some(&id)) {
                    self.static_members.remove(&instance);
                }
                self.static_members.extend(after.map(|it| (it, id.clone())));
                Change::Member(id, old.map(Box::new))
            }
            Change::Current(id, new) => {
                let old = put(&mut self.current, &id, new);
                let both = [old.as_ref(), self.current.get(&id)].map(|it| it.unwrap_or(&UNASSIGNED));
                recount(
                    &mut self.owned,
                    both.map(|it| it.assigned.keys().chain(it.revoking.keys())),
                );
                Change::Current(id, old)
            }
            Change::Target(id, new) => Change::Target(id.clone(), put(&mut self.targets, &id, new)),
            Change::TargetEpoch(new) => {
                let (epoch, time) = new.unwrap_or((FIRST_EPOCH, self.target_time));
                Change::TargetEpoch(Some((
                    replace(&mut self.target_epoch, epoch),
                    replace(&mut self.target_time, time),
                )))
            }
            Change::Pattern(pattern, new) => {
                let old = put(&mut self.patterns, &pattern, new);
                let both = [old.as_ref(), self.patterns.get(&pattern)];
                recount(&mut self.subscribed, both.map(|it| it.into_iter().flat_map(|it| &it.0)));
                self.local.resolved_at.remove(&pattern);
                Change::Pattern(pattern, old)
            }
            Change::ShareTopics(new) => {
                Change::ShareTopics(Some(replace(&mut self.share_topics, new.unwrap_or_default())))
            }
            Change::OldTopics | Change::Classic(_) => change,
        }
    }

    pub(super) fn current(&self, member_id: &str) -> &Current {
        self.current.get(member_id).unwrap_or(&UNASSIGNED)
    }

    pub(super) fn target(&self, member_id: &str) -> &Partitions {
        self.targets.get(member_id).unwrap_or(const { &Partitions::new() })
    }

    /// Also those that have lost a record to corruption. They must time out, or their partitions would never be free.
    pub(super) fn member_ids(&self) -> BTreeSet<Text> {
        self.members
            .keys()
            .chain(self.current.keys())
            .chain(self.targets.keys())
            .cloned()
            .collect()
    }

    pub(super) fn topics_of<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a Text> {
        let matched = pattern_of(member).and_then(|it| self.patterns.get(it));
        member
            .subscribed_topic_names
            .iter()
            .chain(matched.into_iter().flat_map(|it| &it.0))
    }

    /// Whether the member has all that it will get in this group epoch.
    pub(super) fn is_reconciled(&self, member_id: &str) -> bool {
        let current = self.current(member_id);
        (current.state, current.epoch) == (MemberState::Stable, self.epoch)
    }

    pub(crate) fn state(&self) -> &'static str {
        match self.kind {
            _ if self.members.is_empty() => "Empty",
            Kind::Consumer if self.epoch > self.target_epoch => "Assigning",
            Kind::Consumer if !self.members.keys().all(|it| self.is_reconciled(it)) => "Reconciling",
            _ => "Stable",
        }
    }
}

/// The fields have the values that Kafka writes for a member that has not set them.
pub(super) fn new_member() -> Member {
    Member {
        instance_id: None,
        rack_id: None,
        subscribed_topic_regex: Some(Text::new()),
        server_assignor: None,
        classic_member_metadata: None,
        ..Default::default()
    }
}

pub(super) fn pattern_of(member: &Member) -> Option<&Text> {
    member.subscribed_topic_regex.as_ref().filter(|it| !it.is_empty())
}

pub(super) fn sorted(names: &[Text]) -> Vec<Text> {
    BTreeSet::from_iter(names.iter().cloned()).into_iter().collect()
}

fn put<T>(map: &mut BTreeMap<Text, T>, key: &Text, value: Option<T>) -> Option<T> {
    match value {
        Some(value) => map.insert(key.clone(), value),
        None => map.remove(key),
    }
}

fn recount<'a, K: Ord + Clone + 'a>(counts: &mut BTreeMap<K, usize>, [old, new]: [impl Iterator<Item = &'a K>; 2]) {
    new.for_each(|key| *counts.entry(key.clone()).or_default() += 1);
    for key in old {
        match counts.get_mut(key) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(counts.remove(key)),
        }
    }
}
