//! The changes that one request or timer makes to a modern group. They are written together, or undone together.

use model::ErrorCode;
use protocol::{Response, Text};

use super::group::{FIRST_EPOCH, Kind, Member, ModernGroup, pattern_of};
use super::records::Change;
use super::{Refused, require};
use crate::group::classic::member::client_host;
use crate::group::config::{GROUPS_MAX, MEMBER_PROTOCOLS_BYTES_MAX};
use crate::group::records::GroupRecord;
use crate::group::shard::{Effects, GroupShard, TimerKey, respond};
use crate::group::writes::{AfterCommit, Before, Undo};
use crate::shard::{Call, Now, Token};

pub(super) struct Update<'a> {
    pub(super) shard: &'a mut GroupShard,
    pub(super) group_id: &'a Text,
    pub(super) kind: Kind,
    pub(super) now: Now,
    pub(super) effects: &'a mut Effects,
    records: Vec<GroupRecord>,
    pub(super) undo: Undo,
    pub(super) outdated: Outdated,
}

/// How the target assignment differs from what the members now want.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outdated {
    No,
    /// A member has come. It can wait for others that come with it.
    Members,
    Subscriptions,
}

impl<'a> Update<'a> {
    pub(super) fn new(
        shard: &'a mut GroupShard,
        group_id: &'a Text,
        kind: Kind,
        now: Now,
        effects: &'a mut Effects,
    ) -> Self {
        Update {
            shard,
            group_id,
            kind,
            now,
            effects,
            records: Vec::new(),
            undo: Undo::new(),
            outdated: Outdated::No,
        }
    }

    pub(super) fn group(&self) -> &ModernGroup {
        self.shard.modern.get(self.group_id).expect("the group has been opened")
    }

    pub(super) fn local(&mut self) -> &mut super::group::Local {
        &mut self
            .shard
            .modern
            .get_mut(self.group_id)
            .expect("the group has been opened")
            .local
    }

    pub(super) fn push(&mut self, change: Change) {
        let (group_id, kind) = (self.group_id.clone(), self.kind);
        self.undo.push((
            group_id.clone(),
            Before::Modern(kind, self.shard.apply_modern(&group_id, kind, change.clone())),
        ));
        self.records.push(GroupRecord::Modern { group_id, kind, change });
    }

    /// Checks that the group exists and is of this kind.
    pub(super) fn open(&mut self, may_create: bool) -> Result<(), Refused> {
        require(!self.group_id.trim().is_empty(), "the group id is empty")?;
        match self.shard.modern_of_kind(self.group_id, self.kind) {
            Ok(_) => Ok(()),
            Err(refused) if !may_create || self.shard.has_group(self.group_id) => Err(refused),
            Err(_) if self.shard.modern.len() >= GROUPS_MAX => Err(ErrorCode::CoordinatorNotAvailable.into()),
            Err(_) => {
                self.push(Change::Epoch(Some((FIRST_EPOCH, 0))));
                Ok(())
            }
        }
    }

    /// Checks that the member exists, and is the current owner of its instance id.
    pub(super) fn member(&self, id: &Text, instance_id: Option<&Text>) -> Result<&Member, Refused> {
        let unknown = || {
            Refused(
                ErrorCode::UnknownMemberId,
                format!("group {} has no member {id}", self.group_id),
            )
        };
        if let Some(instance_id) = instance_id
            && self.group().static_members.get(instance_id).ok_or_else(unknown)? != id
        {
            return Err(Refused(
                ErrorCode::FencedInstanceId,
                format!("another member has taken the instance id {instance_id}"),
            ));
        }
        self.group().members.get(id).ok_or_else(unknown)
    }

    /// Adds a member, or stores what it has changed.
    pub(super) fn put_member(&mut self, id: &Text, mut member: Member, call: &Call<'_>) -> Result<(), Refused> {
        (member.client_id, member.client_host) = (call.client_id.into(), client_host(call.client_address));
        let size_max = match self.kind {
            Kind::Consumer => self.shard.config.consumer_size_max,
            Kind::Share => self.shard.config.share_size_max,
        };
        let wishes = |it: &Member| {
            (
                it.subscribed_topic_names.clone(),
                pattern_of(it).cloned(),
                it.server_assignor.clone(),
            )
        };
        let outdated = match self.group().members.get(id) {
            Some(old) if *old == member => return Ok(()),
            Some(old) if wishes(old) == wishes(&member) => Outdated::No,
            Some(_) => Outdated::Subscriptions,
            None if self.group().members.len() < size_max => Outdated::Members,
            None => {
                let message = format!(
                    "the group has {size_max} members, which is the limit (group.{}.max.size)",
                    self.kind.name()
                );
                return Err(Refused(ErrorCode::GroupMaxSizeReached, message));
            }
        };
        let bytes: usize = member.subscribed_topic_names.iter().map(|it| it.len()).sum();
        require(
            bytes <= MEMBER_PROTOCOLS_BYTES_MAX,
            "the names of the subscribed topics take more than 1 MiB",
        )?;
        self.outdated = self.outdated.max(outdated);
        self.push(Change::Member(id.clone(), Some(member.into())));
        self.drop_unused_patterns();
        Ok(())
    }

    /// Removes a member that has left or timed out. The next heartbeat shares out its partitions.
    pub(super) fn remove_member(&mut self, id: &Text) {
        self.erase_member(id);
        self.drop_unused_patterns();
        self.next_epoch(self.group().topics_hash);
        if self.group().members.is_empty() {
            // The target is empty, and the retention of the group's offsets begins now.
            self.push(Change::TargetEpoch(Some((self.group().epoch, self.now.wall))));
            self.local().assigned_at = None;
        }
    }

    /// Kafka replays the tombstones only in this order.
    pub(super) fn erase_member(&mut self, id: &Text) {
        self.push(Change::Current(id.clone(), None));
        self.push(Change::Target(id.clone(), None));
        self.push(Change::Member(id.clone(), None));
        self.local().connections.remove(id);
        self.shard
            .timers
            .cancel(&TimerKey::Session(self.group_id.clone(), id.clone().into()));
        self.end_rebalance_timer(id);
    }

    pub(super) fn erase_group(&mut self) {
        self.group().member_ids().iter().for_each(|id| self.erase_member(id));
        self.push(Change::TargetEpoch(None));
        self.drop_unused_patterns();
        self.push(if self.kind == Kind::Share {
            Change::ShareTopics(None)
        } else {
            Change::OldTopics
        });
        self.push(Change::Epoch(None));
    }

    pub(super) fn next_epoch(&mut self, topics_hash: i64) {
        self.push(Change::Epoch(Some((self.group().epoch.saturating_add(1), topics_hash))));
    }

    fn drop_unused_patterns(&mut self) {
        let group = self.group();
        let is_unused = |pattern: &&Text| !group.members.values().any(|it| pattern_of(it) == Some(*pattern));
        for pattern in Vec::from_iter(group.patterns.keys().filter(is_unused).cloned()) {
            self.push(Change::Pattern(pattern, None));
        }
    }

    /// Writes the changes, and responds when they and all earlier ones of the group are committed.
    pub(super) fn finish(self, answer: Option<(Token, Response)>) {
        let (writes, group) = (&mut self.shard.writes, self.shard.modern.get_mut(self.group_id));
        let is_committed = !group
            .as_ref()
            .and_then(|it| it.local.last_write)
            .is_some_and(|it| writes.is_pending(it));
        match answer {
            Some((token, response)) if self.records.is_empty() && is_committed => {
                respond(self.effects, token, response)
            }
            Some((token, response)) if self.records.is_empty() => writes.respond_after_all(token, response),
            None if self.records.is_empty() => {}
            answer => {
                let then = answer.map_or(AfterCommit::Nothing, |it| AfterCommit::Respond(it.0, it.1.into()));
                let write = writes.append(self.records, then, self.undo, self.effects);
                group.into_iter().for_each(|it| it.local.last_write = Some(write));
            }
        }
    }

    pub(super) fn roll_back(self) {
        self.shard
            .undo(self.undo, ErrorCode::RebalanceInProgress, self.now, self.effects);
    }
}

impl GroupShard {
    /// Returns the change that undoes this one. A modern group takes the place of a classic one, such as one that only has offsets.
    pub(in crate::group) fn apply_modern(&mut self, group_id: &Text, kind: Kind, change: Change) -> Change {
        match self.modern.get_mut(group_id).filter(|it| it.kind == kind) {
            Some(group) if matches!(change, Change::Epoch(None)) => {
                let inverse = group.apply(change);
                self.modern.remove(group_id);
                inverse
            }
            Some(group) => group.apply(change),
            None if change.needs_group() => {
                let mut group = ModernGroup::new(kind);
                group.apply(change);
                self.groups.remove(group_id);
                self.modern.insert(group_id.clone(), group);
                Change::Epoch(None)
            }
            None => change,
        }
    }

    /// Deletes a modern group, if there is one. The caller must append the records.
    pub(in crate::group) fn take_modern(&mut self, group_id: &Text, now: Now) -> Option<(Vec<GroupRecord>, Undo)> {
        let (kind, effects) = (self.modern.get(group_id)?.kind, &mut Effects::new());
        let mut update = Update::new(self, group_id, kind, now, effects);
        update.erase_group();
        Some((update.records, update.undo))
    }

    pub(in crate::group) fn has_group(&self, group_id: &str) -> bool {
        self.groups.contains_key(group_id) || self.modern.contains_key(group_id)
    }

    /// Kafka's tools print these messages.
    pub(super) fn modern_of_kind(&self, group_id: &str, kind: Kind) -> Result<&ModernGroup, Refused> {
        self.modern.get(group_id).filter(|it| it.kind == kind).ok_or_else(|| {
            let message = match self.has_group(group_id) {
                true => format!("Group {group_id} is not a {} group.", kind.name()),
                false => format!("Group {group_id} not found."),
            };
            Refused(ErrorCode::GroupIdNotFound, message)
        })
    }
}
