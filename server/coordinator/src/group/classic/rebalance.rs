//! Starts, times and completes rebalances.
//!
//! The join phase ends when all members have joined and no member id is pending, or when the longest rebalance timeout
//! of the members expires. A group's first rebalance waits `group.initial.rebalance.delay.ms` for more members. It
//! repeats this wait while new members arrive, up to the rebalance timeout (KIP-134).

use std::collections::BTreeMap;
use std::time::Duration;

use model::ErrorCode;

use super::Classic;
use super::group::{GroupState, InitialDelay};
use super::join;
use super::member::MemberId;
use crate::group::config::REBALANCE_RETRY_WAIT_MIN;
use crate::group::records::GroupRecord;
use crate::group::shard::TimerKey;

impl Classic<'_> {
    /// Starts a rebalance or tries to complete the current one. If the group becomes empty, returns a record that the
    /// caller must append.
    #[must_use]
    pub(super) fn rebalance_or_complete(&mut self) -> Option<GroupRecord> {
        match self.group.state() {
            GroupState::PreparingRebalance => self.complete_if_all_joined(),
            _ => self.prepare_rebalance(),
        }
    }

    /// Ends the join phase if all members have joined. A group's first join phase ends only by its timer.
    #[must_use]
    pub(super) fn complete_if_all_joined(&mut self) -> Option<GroupRecord> {
        let preparing = self.group.state() == GroupState::PreparingRebalance;
        let first = self.group.previous_state() == GroupState::Empty;
        if preparing && !first && self.group.all_have_joined() {
            return self.complete_join();
        }
        None
    }

    #[must_use]
    pub(super) fn prepare_rebalance(&mut self) -> Option<GroupRecord> {
        if self.group.state() == GroupState::CompletingRebalance {
            self.reset_assignments(ErrorCode::RebalanceInProgress);
        }
        self.group.pending_sync.clear();
        self.timers.cancel(&TimerKey::Sync(self.group_id.clone()));
        let first = self.group.state() == GroupState::Empty;
        self.group.transition(GroupState::PreparingRebalance, self.now.wall);
        if first {
            let wait = self.config.initial_rebalance_delay;
            let remaining = self.group.rebalance_timeout().saturating_sub(wait);
            self.wait_initially(InitialDelay { wait, remaining });
            return None;
        }
        self.group.initial_delay = None;
        if self.group.all_have_joined() {
            return self.complete_join();
        }
        self.set_timer(TimerKey::Join(self.group_id.clone()), self.group.rebalance_timeout());
        None
    }

    fn wait_initially(&mut self, delay: InitialDelay) {
        self.group.initial_delay = Some(delay);
        self.group.new_member_added = false;
        self.set_timer(TimerKey::Join(self.group_id.clone()), delay.wait);
    }

    /// Handles the join timeout.
    #[must_use]
    pub(in crate::group) fn on_join_timeout(&mut self) -> Option<GroupRecord> {
        if self.group.state() != GroupState::PreparingRebalance {
            return None;
        }
        if let Some(delay) = self.group.initial_delay
            && self.group.new_member_added
            && delay.remaining > Duration::ZERO
        {
            self.wait_initially(InitialDelay {
                wait: self.config.initial_rebalance_delay.min(delay.remaining),
                remaining: delay.remaining.saturating_sub(delay.wait),
            });
            return None;
        }
        self.complete_join()
    }

    /// Ends the join phase: removes dynamic members that did not join, starts the next generation and responds to
    /// pending joins. Static members stay until their sessions expire.
    #[must_use]
    pub(super) fn complete_join(&mut self) -> Option<GroupRecord> {
        self.timers.cancel(&TimerKey::Join(self.group_id.clone()));
        let missing = self
            .group
            .members
            .iter()
            .filter(|(_, member)| member.awaiting_join.is_none() && member.group_instance_id.is_none());
        let missing: Vec<MemberId> = missing.map(|(id, _)| id.clone()).collect();
        for id in missing {
            self.remove_member(&id, ErrorCode::UnknownMemberId);
        }
        if !self.group.elect_joined_leader() && !self.group.members.is_empty() {
            // Only static members remain, and none has joined. Session expiry removes those that never do.
            let wait = self.group.rebalance_timeout().max(REBALANCE_RETRY_WAIT_MIN);
            self.set_timer(TimerKey::Join(self.group_id.clone()), wait);
            return None;
        }
        self.group.initial_delay = None;
        self.group.next_generation(self.now.wall);
        if self.group.members.is_empty() {
            return Some(self.group.record(self.group_id, &BTreeMap::new()));
        }
        self.respond_to_joins();
        None
    }

    /// Responds to all joins and restarts the session timers. Members must sync within the rebalance timeout.
    fn respond_to_joins(&mut self) {
        let ids: Vec<MemberId> = self.group.members.keys().cloned().collect();
        for id in ids {
            let Some(member) = self.group.members.get_mut(&id) else {
                continue;
            };
            member.is_new = false;
            let waiting = member.awaiting_join.take();
            self.group.pending_sync.insert(id.clone());
            if let Some(waiting) = waiting {
                let response = join::joined(self.group, &id, waiting.version);
                self.respond(waiting.token, response);
            }
            self.renew_session(&id);
        }
        self.set_timer(TimerKey::Sync(self.group_id.clone()), self.group.rebalance_timeout());
    }

    /// Handles the sync timeout by removing the members that have not sent SyncGroup.
    #[must_use]
    pub(in crate::group) fn on_sync_timeout(&mut self) -> Option<GroupRecord> {
        let synced = self.group.pending_sync.is_empty();
        let rebalanced = matches!(self.group.state(), GroupState::CompletingRebalance | GroupState::Stable);
        if synced || !rebalanced {
            return None;
        }
        for id in std::mem::take(&mut self.group.pending_sync) {
            self.remove_member(&id, ErrorCode::UnknownMemberId);
        }
        self.prepare_rebalance()
    }
}
