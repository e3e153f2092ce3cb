//! The classic group protocol (KIP-62, KIP-345, KIP-394). Members join, the coordinator selects a protocol and a
//! leader, the leader computes the assignment, and all members sync.
//!
//! ```text
//!            join               all joined or timeout          assignment committed
//!   Empty ─────────▶ Preparing ───────────────────▶ Completing ─────────────────────▶ Stable
//!     ▲                │  ▲ ▲                           │                              │
//!     └────────────────┘  │ └─── join, leave, expiry ───┘                              │
//!      no members left    └────────── join with changes, leave, expiry ────────────────┘
//! ```
//!
//! [`Classic`] combines one group with the shard state that a request or timer can change. Each submodule adds the
//! methods for one request or decision.

pub(super) mod group;
mod heartbeat;
mod join;
pub(super) mod leave;
pub(super) mod member;
mod member_expiry;
mod rebalance;
pub(super) mod static_rejoin;
mod sync;

use std::time::Duration;

use model::ErrorCode;
use protocol::messages::leave_group_request::LeaveGroupRequest;
use protocol::messages::leave_group_response::LeaveGroupResponse;
use protocol::{Response, Text};

use self::group::ClassicGroup;
use self::member::MemberId;
use super::config::GroupConfig;
use super::records::GroupRecord;
use super::shard::{TimerKey, respond};
use super::writes::{AfterCommit, Undo, Writes};
use crate::shard::{Effect, Now, Token, WriteId};
use crate::timers::Timers;

pub(super) use self::join::{Join, KNOWN_MEMBER_ID_VERSION};
pub(super) use self::sync::{check as sync_check, refusal as sync_refusal};

/// One group and the shard state that a request or timer can change.
pub(super) struct Classic<'a> {
    pub(super) group_id: &'a Text,
    pub(super) group: &'a mut ClassicGroup,
    pub(super) config: &'a GroupConfig,
    pub(super) timers: &'a mut Timers<TimerKey>,
    pub(super) writes: &'a mut Writes,
    pub(super) now: Now,
    pub(super) effects: &'a mut Vec<Effect>,
}

impl ClassicGroup {
    /// Responds to all pending joins and syncs.
    pub(super) fn fail_waiting(&mut self, error: ErrorCode, effects: &mut Vec<Effect>) {
        for member in self.members.values_mut() {
            if let Some(it) = member.awaiting_join.take() {
                respond(effects, it.token, join::refusal(Text::new(), error, it.version));
            }
            if let Some(token) = member.awaiting_sync.take() {
                respond(effects, token, sync::refusal(error));
            }
        }
    }
}

/// The LeaveGroup response for an unknown group.
pub(super) fn leave_refusal(request: &LeaveGroupRequest, version: i16) -> LeaveGroupResponse {
    let unknown = leave::leaving(request, version)
        .into_iter()
        .map(|member| (member, ErrorCode::UnknownMemberId));
    leave::response(unknown.collect(), version)
}

impl Classic<'_> {
    /// Rebalances a group that was downgraded, or loaded with too many members. Excess members are rejected when they rejoin.
    #[must_use]
    pub(super) fn begin_rebalance(&mut self) -> Option<GroupRecord> {
        self.prepare_rebalance()
    }

    fn respond(&mut self, token: Token, response: impl Into<Response>) {
        let response = response.into();
        self.effects.push(Effect::Respond { token, response });
    }

    fn append(&mut self, record: GroupRecord, then: AfterCommit) -> WriteId {
        self.writes.append(vec![record], then, Undo::new(), self.effects)
    }

    /// Prepares timers and waiting requests for the group's return to `before`.
    pub(super) fn go_back_to(&mut self, before: Option<&ClassicGroup>, error: ErrorCode) {
        let is_new =
            |id: &&MemberId| before.is_none_or(|it| !it.members.contains_key(*id) && !it.pending_members.contains(*id));
        let ids = self.group.members.keys().chain(&self.group.pending_members);
        for id in Vec::from_iter(ids.filter(is_new).cloned()) {
            self.remove_member(&id, error);
        }
        if before.is_none() {
            self.timers.cancel(&TimerKey::Join(self.group_id.clone()));
            self.timers.cancel(&TimerKey::Sync(self.group_id.clone()));
        }
    }

    fn set_timer(&mut self, key: TimerKey, wait: Duration) {
        self.timers.set(key, self.now.monotonic.plus(wait));
    }

    fn session_key(&self, member_id: &MemberId) -> TimerKey {
        TimerKey::Session(self.group_id.clone(), member_id.clone())
    }

    /// Restarts the member's session timer.
    pub(super) fn renew_session(&mut self, member_id: &MemberId) {
        if let Some(member) = self.group.members.get(member_id) {
            let wait = member.session_timeout();
            self.set_timer(self.session_key(member_id), wait);
        }
    }

    /// Removes a member or a pending member id. Its pending requests fail with `error`.
    fn remove_member(&mut self, member_id: &MemberId, error: ErrorCode) {
        self.timers.cancel(&self.session_key(member_id));
        if let Some(mut member) = self.group.remove(member_id) {
            if let Some(waiting) = member.awaiting_join.take() {
                self.respond(waiting.token, join::refusal(Text::new(), error, waiting.version));
            }
            if let Some(token) = member.awaiting_sync.take() {
                self.respond(token, sync::refusal(error));
            }
        }
    }
}
