//! ConsumerGroupHeartbeat, versions 0–1: a member joins, changes its subscription, reports its partitions or leaves.
//!
//! A null field has not changed. In version 0, the coordinator makes the member id. Version 1 adds subscriptions by pattern.

use std::time::Duration;

use model::{ErrorCode, Uuid};
use protocol::messages::consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest as Heartbeat;
use protocol::messages::consumer_group_heartbeat_response::{
    Assignment, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use protocol::{Response, Text};

use super::classic_members::classic_of;
use super::group::{Current, Member, Partitions, UNASSIGNED, new_member, pattern_of, sorted};
use super::records::Change;
use super::update::{Outdated, Update};
use super::{HeartbeatContext, JOINING_EPOCH, LEAVING_EPOCH, RESTARTING_EPOCH, Refused, require};
use crate::shard::{Call, from_topics, topic_rows};

/// A pattern is matched again at the first heartbeat after this time, for new topics and ACLs.
const PATTERN_AGE_MAX: Duration = Duration::from_secs(2);

impl Update<'_> {
    pub(super) fn consumer_heartbeat(
        &mut self,
        request: &Heartbeat,
        call: &Call<'_>,
        context: &HeartbeatContext<'_>,
    ) -> Result<Response, Refused> {
        self.check_heartbeat(request, call.version)?;
        let (epoch, instance_id) = (request.member_epoch, request.instance_id.as_ref());
        let id = &match request.member_id.is_empty() {
            true => Uuid::from_bytes(call.entropy).to_string().into(),
            false => request.member_id.clone(),
        };
        let owned = request
            .topic_partitions
            .as_ref()
            .map(|it| Partitions::from_iter(from_topics!(it)));
        let mut response = ConsumerGroupHeartbeatResponse {
            member_id: Some(id.clone()),
            member_epoch: epoch,
            ..Default::default()
        };
        if epoch == JOINING_EPOCH {
            self.upgrade(request, call, context)?;
        }
        self.open(epoch == JOINING_EPOCH)?;
        self.check_sender(id, epoch, call, context)?;
        match epoch {
            JOINING_EPOCH => self.take_instance(id, instance_id)?,
            LEAVING_EPOCH | RESTARTING_EPOCH => return self.leave(id, instance_id, epoch).map(|()| response.into()),
            _ => self
                .member(id, instance_id)
                .and_then(|_| check_epoch(self.group().current(id), epoch, owned.as_ref()))?,
        }
        self.put_member(id, updated(self.group().members.get(id), request), call)?;
        self.resolve_pattern(id, context)?;
        self.update_target(call.topics, context.assignment_interval);
        let has_changed = self.reconcile(id, owned.as_ref());
        response.heartbeat_interval_ms = self.heard(id, call, context);
        let current = self.group().current(id);
        // A client repeats all fields after an error, when it may have missed an assignment.
        let is_full = request.rebalance_timeout_ms != -1 && owned.is_some();
        response.member_epoch = current.epoch;
        response.assignment = (has_changed || is_full).then(|| Assignment {
            topic_partitions: topic_rows!(TopicPartitions, current.assigned.keys()),
            ..Default::default()
        });
        Ok(response.into())
    }

    fn check_heartbeat(&self, it: &Heartbeat, version: i16) -> Result<(), Refused> {
        let is_joining = it.member_epoch == JOINING_EPOCH;
        let is_blank = |text: &Text| text.trim().is_empty();
        require(
            !is_blank(&it.member_id) || (version == 0 && is_joining),
            "the member id is empty",
        )?;
        require(
            !it.instance_id.iter().chain(&it.rack_id).any(is_blank),
            "the instance id or the rack id is empty",
        )?;
        require(it.member_epoch >= RESTARTING_EPOCH, "the member epoch is below -2")?;
        require(
            it.member_epoch != RESTARTING_EPOCH || it.instance_id.is_some(),
            "only a static member can leave with epoch -2",
        )?;
        if is_joining {
            require(
                it.rebalance_timeout_ms != -1,
                "a joining member must state its rebalance timeout",
            )?;
            require(
                it.topic_partitions.as_ref().is_some_and(Vec::is_empty),
                "a joining member must report that it owns no partitions",
            )?;
            require(
                it.subscribed_topic_names.is_some() || it.subscribed_topic_regex.is_some(),
                "a joining member must state its subscription",
            )?;
        }
        let assignors = &self.shard.config.assignors;
        match it.server_assignor.as_deref().filter(|it| !assignors.contains(it)) {
            Some(name) => Err(Refused(
                ErrorCode::UnsupportedAssignor,
                format!("there is no assignor {name}; use {}", assignors.join(" or ")),
            )),
            None => Ok(()),
        }
    }

    pub(super) fn check_sender(
        &self,
        id: &Text,
        epoch: i32,
        call: &Call<'_>,
        context: &HeartbeatContext<'_>,
    ) -> Result<(), Refused> {
        match self.group().local.connections.get(id) {
            // A request that its client has given up can still arrive. It would free partitions that the member has taken since, or bring
            // back an old subscription.
            Some((newest, _)) if call.connection < *newest => Err(Refused(
                ErrorCode::CoordinatorNotAvailable,
                "the member has used a newer connection".to_owned(),
            )),
            // Only a join states the whole subscription. Otherwise one user's pattern could be matched with the rights of another.
            Some((_, principal)) if **principal != *context.principal && epoch != JOINING_EPOCH => Err(Refused(
                ErrorCode::UnknownMemberId,
                format!("member {id} has joined as another user"),
            )),
            _ => Ok(()),
        }
    }

    /// A classic member does not say that it stops, so it can be replaced at any time.
    fn take_instance(&mut self, id: &Text, instance_id: Option<&Text>) -> Result<(), Refused> {
        let group = self.group();
        let Some((instance_id, old)) = instance_id.and_then(|it| group.static_members.get_key_value(it)) else {
            return Ok(());
        };
        if old != id
            && group.current(old).epoch != RESTARTING_EPOCH
            && group.members.get(old).and_then(classic_of).is_none()
        {
            return Err(Refused(
                ErrorCode::UnreleasedInstanceId,
                format!("member {old} still has the instance id {instance_id}"),
            ));
        }
        self.replace_member(&old.clone(), id);
        Ok(())
    }

    /// Gives a restarted static member its partitions back, without a new group epoch.
    pub(super) fn replace_member(&mut self, old: &Text, new: &Text) {
        let group = self.group();
        let (member, target) = (group.members.get(old).cloned(), group.target(old).clone());
        let current = Current {
            assigned: group.current(old).assigned.clone(),
            ..UNASSIGNED.clone()
        };
        if old != new && group.members.contains_key(new) {
            self.outdated = Outdated::Subscriptions;
        }
        self.erase_member(old);
        self.push(Change::Member(new.clone(), member.map(Box::new)));
        self.push(Change::Target(new.clone(), Some(target)));
        self.push(Change::Current(new.clone(), Some(current)));
    }

    fn leave(&mut self, id: &Text, instance_id: Option<&Text>, epoch: i32) -> Result<(), Refused> {
        self.member(id, instance_id)?;
        if epoch == LEAVING_EPOCH {
            self.remove_member(id);
            return Ok(());
        }
        let assigned = self.group().current(id).assigned.keys().map(|it| (*it, 0)).collect();
        self.push(Change::Current(
            id.clone(),
            Some(Current {
                epoch,
                assigned,
                ..UNASSIGNED.clone()
            }),
        ));
        self.end_rebalance_timer(id);
        Ok(())
    }

    /// Members can have different rights. Only the first with a pattern matches it again, so that the topics do not go back and forth.
    fn resolve_pattern(&mut self, id: &Text, context: &HeartbeatContext<'_>) -> Result<(), Refused> {
        let (group, now) = (self.group(), self.now);
        let Some(pattern) = group.members.get(id).and_then(pattern_of).cloned() else {
            return Ok(());
        };
        let known = group.patterns.get(&pattern).map(|it| &it.0);
        let is_fresh = group
            .local
            .resolved_at
            .get(&pattern)
            .is_some_and(|at| now.monotonic < at.plus(PATTERN_AGE_MAX));
        let first = || {
            group
                .members
                .iter()
                .find(|it| pattern_of(it.1) == Some(&pattern))
                .map(|it| it.0)
        };
        if known.is_some() && (is_fresh || first() != Some(id)) {
            return Ok(());
        }
        let topics = matching(&pattern, context)?;
        if known != Some(&topics) {
            self.push(Change::Pattern(pattern.clone(), Some((topics, now.wall))));
            self.outdated = Outdated::Subscriptions;
        }
        self.local().resolved_at.insert(pattern, now.monotonic);
        Ok(())
    }
}

pub(super) fn matching(pattern: &str, context: &HeartbeatContext<'_>) -> Result<Vec<Text>, Refused> {
    (context.matching)(pattern).map_err(|reason| Refused(ErrorCode::InvalidRegularExpression, reason))
}

/// The previous epoch passes if the member has only missed a response.
pub(super) fn check_epoch(current: &Current, epoch: i32, owned: Option<&Partitions>) -> Result<(), Refused> {
    let owns_no_other = owned.is_some_and(|all| {
        all.iter()
            .all(|it| current.assigned.contains_key(it) || current.revoking.contains_key(it))
    });
    if epoch == current.epoch || (epoch < current.epoch && epoch == current.previous_epoch && owns_no_other) {
        return Ok(());
    }
    let message = format!(
        "the member's epoch is {}, not {epoch}; it must give up its partitions and join again",
        current.epoch
    );
    Err(Refused(ErrorCode::FencedMemberEpoch, message))
}

/// A member that joins states everything, so nothing is left of a static member's earlier subscription.
fn updated(old: Option<&Member>, it: &Heartbeat) -> Member {
    let old = old
        .filter(|_| it.member_epoch != JOINING_EPOCH)
        .cloned()
        .unwrap_or_else(new_member);
    Member {
        instance_id: it.instance_id.clone().or(old.instance_id),
        rack_id: it.rack_id.clone().or(old.rack_id),
        subscribed_topic_names: it
            .subscribed_topic_names
            .as_deref()
            .map_or(old.subscribed_topic_names, sorted),
        subscribed_topic_regex: it.subscribed_topic_regex.clone().or(old.subscribed_topic_regex),
        server_assignor: it.server_assignor.clone().or(old.server_assignor),
        rebalance_timeout_ms: if it.rebalance_timeout_ms == -1 {
            old.rebalance_timeout_ms
        } else {
            it.rebalance_timeout_ms
        },
        ..new_member()
    }
}
