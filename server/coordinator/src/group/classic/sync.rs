//! SyncGroup, versions 0–5: the leader submits the assignments, and each member receives its own.
//!
//! The assignments and the generation are appended as one record. Members wait until it is committed. From version 5,
//! the request must name the group's protocol type and protocol (KIP-559).

use std::collections::BTreeMap;

use bytes::Bytes;
use model::ErrorCode;
use protocol::Text;
use protocol::messages::sync_group_request::SyncGroupRequest;
use protocol::messages::sync_group_response::SyncGroupResponse;

use super::Classic;
use super::group::GroupState;
use super::member::MemberId;
use crate::group::records::GroupRecord;
use crate::group::shard::TimerKey;
use crate::group::writes::AfterCommit;
use crate::shard::{Token, WriteId};

/// The first version that requires the protocol type and name.
const NAMED_PROTOCOL_VERSION: i16 = 5;

/// Builds a SyncGroup error response.
pub(in crate::group) fn refusal(error: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse {
        error_code: error.code(),
        ..SyncGroupResponse::default()
    }
}

/// Runs the checks that do not depend on the group's state.
pub(in crate::group) fn check(request: &SyncGroupRequest, version: i16) -> Result<(), ErrorCode> {
    if version >= NAMED_PROTOCOL_VERSION && (request.protocol_type.is_none() || request.protocol_name.is_none()) {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    Ok(())
}

impl Classic<'_> {
    /// Responds immediately in a stable group, otherwise when the leader's assignments are committed.
    pub(in crate::group) fn sync(&mut self, request: &SyncGroupRequest, token: Token) {
        let member_id = match self.check_sync(request) {
            Ok(member_id) => member_id,
            Err(error) => return self.respond(token, refusal(error)),
        };
        match self.group.state() {
            GroupState::Empty => self.respond(token, refusal(ErrorCode::UnknownMemberId)),
            GroupState::PreparingRebalance => self.respond(token, refusal(ErrorCode::RebalanceInProgress)),
            GroupState::Stable => {
                // The member now takes its partitions, and counts on a whole session before they can go to another.
                self.renew_session(&member_id);
                self.has_synced(&member_id);
                let response = self.assignment_of(&member_id);
                self.respond(token, response);
            }
            GroupState::CompletingRebalance => {
                self.has_synced(&member_id);
                self.await_assignment(&member_id, token);
                if self.group.is_leader(&member_id) && self.group.assignment_in_flight.is_none() {
                    self.store_assignments(request);
                }
            }
        }
    }

    fn check_sync(&self, request: &SyncGroupRequest) -> Result<MemberId, ErrorCode> {
        let differs = |given: &Option<Text>, own: &Option<Text>| given.is_some() && own.is_some() && given != own;
        let member_id = self
            .group
            .check_member(&request.member_id, request.group_instance_id.as_ref())?;
        if request.generation_id != self.group.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        if differs(&request.protocol_type, &self.group.protocol_type)
            || differs(&request.protocol_name, &self.group.protocol_name)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(member_id)
    }

    fn has_synced(&mut self, member_id: &MemberId) {
        self.group.pending_sync.remove(member_id);
        if self.group.pending_sync.is_empty() {
            self.timers.cancel(&TimerKey::Sync(self.group_id.clone()));
        }
    }

    /// Stores the pending sync. An earlier one was abandoned by the client and fails with REBALANCE_IN_PROGRESS.
    fn await_assignment(&mut self, member_id: &MemberId, token: Token) {
        let member = self.group.members.get_mut(member_id);
        if let Some(before) = member.and_then(|member| member.awaiting_sync.replace(token)) {
            self.respond(before, refusal(ErrorCode::RebalanceInProgress));
        }
    }

    fn store_assignments(&mut self, request: &SyncGroupRequest) {
        let given = request.assignments.iter().filter_map(|given| {
            let (id, _) = self.group.members.get_key_value(&*given.member_id)?;
            Some((id.clone(), Bytes::copy_from_slice(&given.assignment)))
        });
        let assignments: BTreeMap<MemberId, Bytes> = given.collect();
        let record = self.group.record(self.group_id, &assignments);
        let group_id = self.group_id.clone();
        let write = self.append(record, AfterCommit::Assign { group_id, assignments });
        self.group.assignment_in_flight = Some(write);
    }

    fn assignment_of(&self, member_id: &MemberId) -> SyncGroupResponse {
        SyncGroupResponse {
            protocol_type: self.group.protocol_type.clone(),
            protocol_name: self.group.protocol_name.clone(),
            assignment: self
                .group
                .members
                .get(member_id)
                .map(|member| member.assignment.clone())
                .unwrap_or_default(),
            ..SyncGroupResponse::default()
        }
    }

    /// Clears the in-flight assignment. Returns false if the current generation is not waiting for `write`.
    fn take_assignment(&mut self, write: WriteId) -> bool {
        let waits =
            self.group.state() == GroupState::CompletingRebalance && self.group.assignment_in_flight == Some(write);
        if waits {
            self.group.assignment_in_flight = None;
        }
        waits
    }

    pub(in crate::group) fn assignment_committed(&mut self, write: WriteId, assignments: &BTreeMap<MemberId, Bytes>) {
        if !self.take_assignment(write) {
            return;
        }
        for (id, member) in &mut self.group.members {
            member.assignment = assignments.get(id).cloned().unwrap_or_default();
        }
        self.group.transition(GroupState::Stable, self.now.wall);
        for (id, token) in self.take_waiting_syncs() {
            let response = self.assignment_of(&id);
            self.respond(token, response);
        }
    }

    #[must_use]
    pub(in crate::group) fn assignment_failed(&mut self, write: WriteId, error: ErrorCode) -> Option<GroupRecord> {
        if !self.take_assignment(write) {
            return None;
        }
        self.reset_assignments(error);
        self.rebalance_or_complete()
    }

    /// Clears all assignments and fails pending syncs with `error`.
    pub(super) fn reset_assignments(&mut self, error: ErrorCode) {
        for member in self.group.members.values_mut() {
            member.assignment = Bytes::new();
        }
        for (_, token) in self.take_waiting_syncs() {
            self.respond(token, refusal(error));
        }
    }

    /// Takes the pending syncs and restarts their members' sessions, which could not expire while they waited.
    fn take_waiting_syncs(&mut self) -> Vec<(MemberId, Token)> {
        let members = self.group.members.iter_mut();
        let waiting = members.filter_map(|(id, member)| Some((id.clone(), member.awaiting_sync.take()?)));
        let waiting: Vec<_> = waiting.collect();
        for (id, _) in &waiting {
            self.renew_session(id);
        }
        waiting
    }
}
