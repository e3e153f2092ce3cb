//! Handles a restarted static member, which joins without a member id and replaces its previous instance (KIP-345).
//!
//! The member gets a new id, and the old id is fenced immediately. If the group is stable and its protocol is
//! unchanged, there is no rebalance: the new id is stored and returned with the current generation. In version 9, a
//! leader is instructed to skip the assignment (KIP-814).

use std::collections::BTreeMap;

use model::ErrorCode;
use protocol::Text;

use super::Classic;
use super::group::GroupState;
use super::join::{self, Join};
use super::member::{MemberId, WaitingJoin, client_host};
use super::sync;
use crate::group::records::GroupRecord;
use crate::group::writes::{AfterCommit, Before};

/// The first version that lets the leader skip the assignment.
const SKIP_ASSIGNMENT_VERSION: i16 = 9;

/// An uncommitted replacement of a static member's id.
#[derive(Debug)]
pub(in crate::group) struct StaticRejoin {
    pub(in crate::group) group_id: Text,
    new_id: MemberId,
    join: WaitingJoin,
    /// The previous leader id. Responses below version 9 use it, so that the member does not compute an assignment.
    leader: Option<MemberId>,
}

impl Classic<'_> {
    #[must_use]
    pub(super) fn rejoin_static(
        &mut self,
        join: &Join<'_>,
        old_id: &MemberId,
        new_id: MemberId,
    ) -> Option<GroupRecord> {
        let before = (self.group.state() == GroupState::Stable).then(|| self.group.clone());
        let leader = self.group.leader.clone();
        let mut old = self.group.replace_static(old_id, &new_id)?;
        self.timers.cancel(&self.session_key(old_id));
        if let Some(waiting) = old.awaiting_join.take() {
            let fenced = join::refusal(old_id.clone().into(), ErrorCode::FencedInstanceId, waiting.version);
            self.respond(waiting.token, fenced);
        }
        if let Some(token) = old.awaiting_sync.take() {
            self.respond(token, sync::refusal(ErrorCode::FencedInstanceId));
        }
        if let Some(member) = self.group.members.get_mut(&new_id) {
            member.client_id = join.call.client_id.into();
            member.client_host = client_host(join.call.client_address);
        }
        self.update_member(join, &new_id);
        self.renew_session(&new_id);
        match self.group.state() {
            GroupState::Stable if self.group.select_protocol() == self.group.protocol_name => {
                let then = AfterCommit::Rejoin(Box::new(StaticRejoin {
                    group_id: self.group_id.clone(),
                    new_id,
                    join: join.waiting,
                    leader,
                }));
                let assignments = self
                    .group
                    .members
                    .iter()
                    .map(|(id, member)| (id.clone(), member.assignment.clone()));
                let record = self
                    .group
                    .record(self.group_id, &assignments.collect::<BTreeMap<_, _>>());
                let undo = vec![(self.group_id.clone(), Before::Classic(before.map(Box::new)))];
                self.writes.append(vec![record], then, undo, self.effects);
                None
            }
            // The leader may be assigning partitions to the old id, so the rebalance must restart.
            GroupState::Stable | GroupState::CompletingRebalance => self.prepare_rebalance(),
            GroupState::PreparingRebalance => self.complete_if_all_joined(),
            // An empty group has no static members to replace.
            GroupState::Empty => None,
        }
    }

    /// Responds after the new id is committed, unless a rebalance has already responded to the join.
    pub(in crate::group) fn static_rejoin_committed(&mut self, rejoin: &StaticRejoin) {
        let member = self.group.members.get_mut(&rejoin.new_id);
        if member
            .and_then(|it| it.awaiting_join.take_if(|it| *it == rejoin.join))
            .is_none()
        {
            return;
        }
        let mut response = join::joined(self.group, &rejoin.new_id, rejoin.join.version);
        if rejoin.join.version >= SKIP_ASSIGNMENT_VERSION {
            response.skip_assignment = self.group.is_leader(&rejoin.new_id);
        } else {
            response.members = Vec::new();
            response.leader = rejoin.leader.clone().map(Text::from).unwrap_or_default();
        }
        self.respond(rejoin.join.token, response);
        self.renew_session(&rejoin.new_id);
    }
}
