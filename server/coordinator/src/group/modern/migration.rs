//! Changes the protocol of a group with members. They keep their partitions, and the generation goes on as the epoch.
//!
//! The first member of the consumer protocol upgrades a classic group. It is downgraded when only classic members are left.

use model::ErrorCode;
use protocol::Text;
use protocol::messages::consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest;
use protocol::messages::consumer_protocol_assignment::ConsumerProtocolAssignment;

use super::classic_members::{classic_assignment, classic_of, embedded, from_classic, with_ids};
use super::consumer_heartbeat::matching;
use super::group::{Current, FIRST_EPOCH, Held, Member, MemberState, Partitions};
use super::records::Change;
use super::update::{Outdated, Update};
use super::{HeartbeatContext, Refused};
use crate::group::classic::group::ClassicGroup;
use crate::group::records::{GroupSnapshot, MemberSnapshot};
use crate::group::writes::Before;
use crate::shard::{Call, TopicLookup};

struct Converted {
    id: Text,
    member: Member,
    assigned: Partitions,
    /// What it had at its last join. A cooperative member may still be giving some of them up.
    owned: Partitions,
}

impl Update<'_> {
    /// Does nothing unless the group is classic.
    pub(super) fn upgrade(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
        call: &Call<'_>,
        context: &HeartbeatContext<'_>,
    ) -> Result<(), Refused> {
        let Some(classic) = self.shard.groups.get(self.group_id) else {
            return Ok(());
        };
        let members = self.convert(classic, call).map_err(|reason| {
            Refused(
                ErrorCode::GroupIdNotFound,
                format!(
                    "group {} cannot change to the consumer protocol while it has members: {reason}",
                    self.group_id
                ),
            )
        })?;
        // A request that will be refused must not interrupt a rebalance.
        request
            .subscribed_topic_regex
            .iter()
            .try_for_each(|it| matching(it, context).map(drop))?;
        let epoch = classic.generation;
        if let Some(classic) = self.shard.groups.get_mut(self.group_id) {
            classic.fail_waiting(ErrorCode::RebalanceInProgress, self.effects);
        }
        self.undo.extend(self.shard.take_group(self.group_id));
        self.push(Change::Classic(None));
        self.push(Change::Epoch(Some((epoch.max(FIRST_EPOCH), 0))));
        self.push(Change::TargetEpoch(Some((epoch.max(FIRST_EPOCH), self.now.wall))));
        // Old reports can overlap, and an assignment is newer than all of them.
        let mut taken = Partitions::from_iter(members.iter().flat_map(|it| &it.assigned).copied());
        for Converted {
            id,
            member,
            assigned: target,
            owned,
        } in members
        {
            let assigned = Held::from_iter(target.iter().map(|it| (*it, epoch)));
            let revoking = Held::from_iter(owned.into_iter().filter(|it| taken.insert(*it)).map(|it| (it, epoch)));
            let state = if revoking.is_empty() {
                MemberState::Stable
            } else {
                MemberState::Revoking
            };
            self.push(Change::Member(id.clone(), Some(member.into())));
            self.push(Change::Target(id.clone(), Some(target)));
            self.push(Change::Current(
                id.clone(),
                Some(Current {
                    epoch,
                    previous_epoch: epoch,
                    state,
                    assigned,
                    revoking,
                }),
            ));
            self.renew_session(&id);
        }
        self.outdated = Outdated::Subscriptions;
        Ok(())
    }

    fn convert(&self, classic: &ClassicGroup, call: &Call<'_>) -> Result<Vec<Converted>, &'static str> {
        match &self.shard.config {
            _ if classic.members.is_empty() => {}
            _ if !classic.is_consumer_group() => return Err("they are not consumers"),
            config if !config.upgrades => return Err("group.consumer.migration.policy does not allow it"),
            config if classic.members.len() >= config.consumer_size_max => {
                return Err("it would exceed group.consumer.max.size");
            }
            _ => {}
        }
        let reason = |code: ErrorCode| match code {
            ErrorCode::TopicAuthorizationFailed => "one of them reads a topic that the caller may not describe",
            _ => "a subscription cannot be read",
        };
        let members = classic.members.iter().map(|(id, it)| {
            let (mut member, owned) =
                from_classic(&it.join_settings, it.group_instance_id.as_ref(), call).map_err(reason)?;
            (member.client_id, member.client_host) = (it.client_id.clone(), it.client_host.clone());
            let assignment = match it.assignment.is_empty() {
                true => ConsumerProtocolAssignment::default(),
                false => embedded(&it.assignment).ok_or("an assignment cannot be read")?,
            };
            if assignment.user_data.is_some_and(|it| !it.is_empty()) {
                return Err("their assignor sends them data of its own, as that of Kafka Streams does");
            }
            let named = assignment.assigned_partitions.iter();
            let assigned = with_ids(named.map(|it| (&it.topic, &it.partitions)), call).map_err(reason)?;
            Ok(Converted {
                id: id.clone().into(),
                member,
                assigned,
                owned,
            })
        });
        members.collect()
    }

    /// Returns whether the group is now classic. It then rebalances, because it needs a leader that watches the topics.
    ///
    /// All members must first be in the same epoch. Otherwise some would get ILLEGAL_GENERATION, and could not commit their offsets.
    /// All must have synced too, because the classic group may have another protocol than a member was told.
    pub(super) fn downgrade(&mut self, topics: &dyn TopicLookup) -> bool {
        let (group, config) = (self.group(), &self.shard.config);
        let is_due = config.downgrades
            && group.members.len() <= config.group_size_max
            && group
                .members
                .iter()
                .all(|(id, it)| classic_of(it).is_some() && group.is_reconciled(id) && !self.has_rebalance_timer(id));
        let Some(snapshot) = is_due.then(|| self.snapshot(topics)).flatten() else {
            return false;
        };
        let (ids, classic) = (group.member_ids(), ClassicGroup::from_snapshot(&snapshot));
        self.erase_group();
        self.push(Change::Classic(Some(snapshot)));
        self.shard.groups.insert(self.group_id.clone(), classic);
        self.undo.push((self.group_id.clone(), Before::Classic(None)));
        if let Some(mut classic) = self.shard.classic(self.group_id, self.now, self.effects) {
            ids.into_iter().for_each(|id| classic.renew_session(&id.into()));
            let emptied = classic.begin_rebalance();
            debug_assert!(emptied.is_none(), "the members have yet to join");
        }
        true
    }

    fn snapshot(&self, topics: &dyn TopicLookup) -> Option<GroupSnapshot> {
        let group = self.group();
        let name = group.common_protocols()?.pop_first()?;
        let members = group.members.iter().map(|(id, it)| {
            let classic = classic_of(it)?;
            let protocol = classic.supported_protocols.iter().find(|it| it.name == name)?;
            Some(MemberSnapshot {
                member_id: id.clone().into(),
                group_instance_id: it.instance_id.clone(),
                client_id: it.client_id.clone(),
                client_host: it.client_host.clone(),
                rebalance_timeout_ms: it.rebalance_timeout_ms,
                session_timeout_ms: classic.session_timeout_ms,
                subscription: protocol.metadata.clone(),
                assignment: classic_assignment(group.current(id), protocol, topics),
            })
        });
        Some(GroupSnapshot {
            members: members.collect::<Option<_>>()?,
            protocol_type: Some(crate::group::classic::group::CONSUMER_PROTOCOL.into()),
            generation: group.epoch,
            protocol_name: Some(name),
            leader: group.members.keys().next().cloned().map(Into::into),
            state_since: Some(self.now.wall),
        })
    }
}
