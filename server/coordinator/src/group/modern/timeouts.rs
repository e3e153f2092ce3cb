//! Removes a member that sends no heartbeats, or that takes longer than its rebalance timeout to give up partitions.

use std::time::Duration;

use protocol::Text;

use super::HeartbeatContext;
use super::classic_members::classic_of;
use super::group::MemberState;
use super::update::Update;
use crate::group::classic::member::millis;
use crate::group::shard::{Effects, GroupShard, TimerKey};
use crate::shard::{Call, Now};

/// A member that waits for partitions is told to ask again this soon.
const WAITING_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

impl Update<'_> {
    /// Renews the session. Returns the milliseconds until the next heartbeat.
    pub(super) fn heard(&mut self, id: &Text, call: &Call<'_>, context: &HeartbeatContext<'_>) -> i32 {
        let sender = (call.connection, context.principal.into());
        self.local().connections.insert(id.clone(), sender);
        if self.local().session_timeout.replace(context.session_timeout).is_none() {
            self.group().member_ids().iter().for_each(|it| self.renew_session(it));
        }
        self.renew_session(id);
        let group = self.group();
        let is_initializing = group.share_topics.values().any(|it| !it.initializing.is_empty());
        let interval = match group.is_reconciled(id) && !is_initializing {
            true => context.heartbeat_interval,
            false => context.heartbeat_interval.min(WAITING_HEARTBEAT_INTERVAL),
        };
        i32::try_from(interval.as_millis()).unwrap_or(i32::MAX)
    }

    pub(super) fn renew_session(&mut self, id: &Text) {
        let deadline = self.now.monotonic.plus(self.session_timeout(id));
        self.shard
            .timers
            .set(TimerKey::Session(self.group_id.clone(), id.clone().into()), deadline);
    }

    fn session_timeout(&self, id: &Text) -> Duration {
        let own = self
            .group()
            .members
            .get(id)
            .and_then(classic_of)
            .map(|it| millis(it.session_timeout_ms));
        own.or(self.group().local.session_timeout)
            .unwrap_or(self.shard.config.modern_session_timeout_max)
    }

    /// Does nothing if the timer is running.
    pub(super) fn start_rebalance_timer(&mut self, id: &Text) {
        let wait = self.group().members.get(id).map(|it| millis(it.rebalance_timeout_ms));
        let deadline = self.now.monotonic.plus(wait.unwrap_or_default());
        self.shard
            .timers
            .set_if_absent(TimerKey::Rebalance(self.group_id.clone(), id.clone().into()), deadline);
    }

    pub(super) fn end_rebalance_timer(&mut self, id: &Text) {
        self.shard
            .timers
            .cancel(&TimerKey::Rebalance(self.group_id.clone(), id.clone().into()));
    }

    pub(super) fn has_rebalance_timer(&self, id: &Text) -> bool {
        let key = TimerKey::Rebalance(self.group_id.clone(), id.clone().into());
        self.shard.timers.is_set(&key)
    }

    pub(super) fn time_revocation(&mut self, id: &Text) {
        match self.group().current(id).state {
            MemberState::Revoking => self.start_rebalance_timer(id),
            _ => self.end_rebalance_timer(id),
        }
    }
}

impl GroupShard {
    /// Makes the timers fit a group that was loaded, or whose write was undone.
    pub(in crate::group) fn restore_modern_timers(&mut self, group_id: &Text, now: Now, effects: &mut Effects) {
        let Some(kind) = self.modern.get(group_id).map(|it| it.kind) else {
            return;
        };
        let mut update = Update::new(self, group_id, kind, now, effects);
        let ids = update.group().member_ids();
        update.local().connections.retain(|id, _| ids.contains(id));
        for id in ids {
            let deadline = now.monotonic.plus(update.session_timeout(&id));
            update.time_revocation(&id);
            update
                .shard
                .timers
                .set_if_absent(TimerKey::Session(group_id.clone(), id.into()), deadline);
        }
    }

    pub(in crate::group) fn modern_member_timed_out(
        &mut self,
        group_id: &Text,
        id: &Text,
        now: Now,
        effects: &mut Effects,
    ) {
        let group = self.modern.get(group_id);
        let group = group
            .filter(|it| it.members.contains_key(id) || it.current.contains_key(id) || it.targets.contains_key(id));
        if let Some(kind) = group.map(|it| it.kind) {
            let mut update = Update::new(self, group_id, kind, now, effects);
            update.remove_member(id);
            update.finish(None);
        }
    }
}
