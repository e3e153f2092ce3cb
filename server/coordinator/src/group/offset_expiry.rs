//! Deletes offsets that were unused for `offsets.retention.minutes`, and empty groups without offsets (KIP-211).
//!
//! The retention period starts:
//! - For an empty group, when the last member left.
//! - For an active consumer group, at the commit. Only offsets of unsubscribed topics expire.
//! - For a group that never had members, at the commit.
//! - For a group of the consumer protocol, at the later of the commit and the time when the last member left.
//!
//! Other groups with members keep all offsets. A share group never expires. No retention period starts before a restore.

use std::collections::BTreeSet;

use model::Timestamp;
use protocol::Text;

use super::classic::group::{ClassicGroup, GroupState};
use super::config::TOMBSTONES_PER_WRITE_MAX;
use super::modern::group::Kind;
use super::offset_commit::plus;
use super::records::{CommittedOffset, GroupRecord};
use super::shard::{Effects, GroupShard, TimerKey};
use super::writes::{AfterCommit, Undo};
use crate::shard::Now;

/// The start of the retention period for a group's offsets.
#[derive(Clone, Copy)]
enum Expiry {
    Never,
    FromCommit,
    FromStateChange(Timestamp),
    FromCommitOrLater(Timestamp),
}

impl Expiry {
    fn of(group: &ClassicGroup) -> Self {
        match (group.state(), group.state_since()) {
            _ if group.protocol_type.is_none() => Expiry::FromCommit,
            (GroupState::Empty, Some(since)) => Expiry::FromStateChange(since),
            (GroupState::Empty, None) => Expiry::FromCommit,
            (GroupState::Stable, _) if group.is_consumer_group() && group.knows_subscriptions() => Expiry::FromCommit,
            _ => Expiry::Never,
        }
    }
}

impl GroupShard {
    pub(super) fn schedule_offset_expiry(&mut self, now: Now) {
        let at = now.monotonic.plus(self.config.offsets_retention_check_interval);
        self.timers.set(TimerKey::OffsetExpiry, at);
    }

    pub(super) fn expire_offsets(&mut self, now: Now, effects: &mut Effects) {
        let pending = self.pending_offsets();
        let none = BTreeSet::new();
        let mut expired = Vec::new();
        let mut unused = Vec::new();
        let classic = self
            .groups
            .iter()
            .map(|(id, it)| (id, Expiry::of(it), it.is_unused() && it.is_stored()));
        let consumers = self.modern.iter().filter(|it| it.1.kind == Kind::Consumer);
        let consumers = consumers.map(|(id, it)| match it.members.is_empty() {
            true => (id, Expiry::FromCommitOrLater(it.target_time), true),
            false => (id, Expiry::FromCommit, false),
        });
        for (group_id, expiry, is_unused) in classic.chain(consumers) {
            let (offsets, all) =
                self.expired_offsets(group_id, expiry, pending.get(group_id).unwrap_or(&none), now.wall);
            expired.extend(offsets);
            if all && is_unused {
                unused.push(group_id.clone());
            }
        }
        // Group tombstones follow the offset tombstones in the log.
        self.append_tombstones(expired, effects);
        self.delete_unused(&unused, now, effects);
        self.schedule_offset_expiry(now);
    }

    /// Returns the tombstones for a group's expired offsets, and whether all its offsets expired.
    fn expired_offsets(
        &self,
        group_id: &Text,
        expiry: Expiry,
        pending: &BTreeSet<(Text, i32)>,
        now: Timestamp,
    ) -> (Vec<GroupRecord>, bool) {
        if !self.offsets.has_group(group_id) {
            return (Vec::new(), pending.is_empty());
        }
        let mut all = pending.is_empty();
        let mut tombstones = Vec::new();
        for (topic, partitions) in self.offsets.topics(group_id) {
            let in_use = self.is_subscribed(group_id, topic);
            for (partition, offset) in partitions {
                let busy = in_use || pending.contains(&(topic.clone(), *partition));
                if busy || !self.is_expired(offset, expiry, now) {
                    all = false;
                    continue;
                }
                tombstones.push(GroupRecord::Offset {
                    group_id: group_id.clone(),
                    topic: topic.clone(),
                    partition: *partition,
                    value: None,
                });
            }
        }
        (tombstones, all)
    }

    fn is_expired(&self, offset: &CommittedOffset, expiry: Expiry, now: Timestamp) -> bool {
        let since = match expiry {
            Expiry::Never => return false,
            _ if offset.expire_timestamp.is_some() => return offset.expire_timestamp <= Some(now),
            Expiry::FromCommit => offset.commit_timestamp,
            Expiry::FromStateChange(since) => since,
            Expiry::FromCommitOrLater(since) => since.max(offset.commit_timestamp),
        };
        let since = self
            .config
            .restored_at
            .map_or(since, |restored_at| since.max(restored_at));
        plus(since, self.config.offsets_retention) <= now
    }

    /// Appends tombstones in writes that are small enough for one batch.
    pub(super) fn append_tombstones(&mut self, mut records: Vec<GroupRecord>, effects: &mut Effects) {
        while !records.is_empty() {
            let rest = records.split_off(records.len().min(TOMBSTONES_PER_WRITE_MAX));
            self.writes.append(records, AfterCommit::Nothing, Undo::new(), effects);
            records = rest;
        }
    }

    fn delete_unused(&mut self, group_ids: &[Text], now: Now, effects: &mut Effects) {
        for chunk in group_ids.chunks(TOMBSTONES_PER_WRITE_MAX) {
            let (mut records, mut groups) = Default::default();
            chunk
                .iter()
                .for_each(|it| self.delete_group(it, now, &mut records, &mut groups));
            self.writes.append(records, AfterCommit::Nothing, groups, effects);
        }
    }
}
