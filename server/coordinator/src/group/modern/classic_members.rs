//! Serves the members of a consumer group that still use the classic protocol.
//!
//! The member epoch is their generation. A heartbeat tells them to join when the coordinator has something new for them. The join reports
//! their partitions, and the sync returns their assignment. None of them is the leader.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use model::ErrorCode;
use protocol::internal_records::group_coordinator::consumer_group_member_metadata_value::{
    ClassicMemberMetadata, ClassicProtocol,
};
use protocol::internal_records::prefixed::encode_versioned;
use protocol::messages::consumer_protocol_assignment::{ConsumerProtocolAssignment, TopicPartition};
use protocol::messages::consumer_protocol_subscription::ConsumerProtocolSubscription;
use protocol::messages::heartbeat_request::HeartbeatRequest;
use protocol::messages::heartbeat_response::HeartbeatResponse;
use protocol::messages::join_group_request::JoinGroupRequest;
use protocol::messages::join_group_response::JoinGroupResponse;
use protocol::messages::leave_group_request::LeaveGroupRequest;
use protocol::messages::sync_group_request::SyncGroupRequest;
use protocol::messages::sync_group_response::SyncGroupResponse;
use protocol::{Message, Reader, Response, Text};

use super::Refused;
use super::group::{Current, Member, MemberState, ModernGroup, Partitions, new_member, sorted};
use super::update::Update;
use crate::group::classic::group::CONSUMER_PROTOCOL;
use crate::group::classic::member::JoinSettings;
use crate::group::classic::{Join, KNOWN_MEMBER_ID_VERSION, leave, sync_check};
use crate::shard::{Call, Token, TopicLookup, by_topic};

/// Of subscriptions and assignments. Later versions only append fields.
const EMBEDDED_VERSION_MAX: i16 = 3;
/// A member whose id is forgotten asks for another.
const PENDING_IDS_MAX: usize = 100;

impl Update<'_> {
    pub(super) fn classic_join(
        &mut self,
        request: &JoinGroupRequest,
        call: &Call<'_>,
        token: Token,
    ) -> Result<Response, Refused> {
        let (join, instance_id) = (Join::new(request, call, token), request.group_instance_id.as_ref());
        join.check(&self.shard.config)?;
        let common = self.group().common_protocols();
        let fits = request.protocol_type == CONSUMER_PROTOCOL
            && (self.shard.config.upgrades || self.shard.config.downgrades)
            && request
                .protocols
                .iter()
                .any(|it| common.as_ref().is_none_or(|all| all.contains(&it.name)));
        if !fits {
            return Err(ErrorCode::InconsistentGroupProtocol.into());
        }
        let (member, owned) = from_classic(&join.join_settings(), instance_id, call)?;
        let member_id = if join.has_member_id() {
            request.member_id.clone()
        } else {
            join.new_member_id().into()
        };
        // A sync would tell it the names of the topics that another member's pattern has matched.
        if self
            .group()
            .members
            .get(&member_id)
            .is_some_and(|it| classic_of(it).is_none())
        {
            return Err(ErrorCode::UnknownMemberId.into());
        }
        match (instance_id, join.has_member_id()) {
            (None, false) if call.version >= KNOWN_MEMBER_ID_VERSION => {
                self.local().pending_ids.push_front(member_id.clone());
                self.local().pending_ids.truncate(PENDING_IDS_MAX);
                return Ok(JoinGroupResponse {
                    member_id,
                    ..join.refusal(ErrorCode::MemberIdRequired)
                }
                .into());
            }
            (Some(instance_id), false) => {
                if let Some(old) = self.group().static_members.get(instance_id).cloned() {
                    self.replace_member(&old, &member_id);
                }
            }
            // After its removal, franz-go joins with a new id and its old partitions. The sync takes them away.
            (None, _) if self.group().local.pending_ids.contains(&member_id) => {
                self.local().pending_ids.retain(|it| *it != member_id);
            }
            // Any other unknown member with partitions was removed, and must learn that it has lost them.
            (None, has_id) if !has_id || owned.is_empty() => {}
            _ => drop(self.member(&member_id, instance_id)?),
        }
        self.put_member(&member_id, member, call)?;
        self.update_target(call.topics, Duration::ZERO);
        self.reconcile(&member_id, Some(&owned));
        self.renew_session(&member_id);
        self.end_rebalance_timer(&member_id);
        self.start_rebalance_timer(&member_id);
        Ok(Response::from(JoinGroupResponse {
            generation_id: self.group().current(&member_id).epoch,
            protocol_type: Some(CONSUMER_PROTOCOL.into()),
            protocol_name: request.protocols.first().map(|it| it.name.clone()),
            member_id,
            ..Default::default()
        }))
    }

    pub(super) fn classic_sync(&mut self, request: &SyncGroupRequest, call: &Call<'_>) -> Result<Response, Refused> {
        sync_check(request, call.version)?;
        let id = &request.member_id;
        let offered = &self
            .classic_member(id, request.group_instance_id.as_ref(), request.generation_id)?
            .supported_protocols;
        let protocol = offered
            .iter()
            .find(|it| request.protocol_name.as_ref().is_none_or(|name| *name == it.name));
        let protocol = protocol.filter(|_| request.protocol_type.as_ref().is_none_or(|it| *it == CONSUMER_PROTOCOL));
        let (protocol, current) = (
            protocol.ok_or(ErrorCode::InconsistentGroupProtocol)?,
            self.group().current(id),
        );
        if current.epoch < self.group().target_epoch && current.state != MemberState::Revoking {
            return Err(ErrorCode::RebalanceInProgress.into());
        }
        let response = SyncGroupResponse {
            protocol_type: request.protocol_type.clone(),
            protocol_name: request.protocol_name.clone(),
            assignment: classic_assignment(current, protocol, call.topics),
            ..Default::default()
        };
        self.renew_session(id);
        self.time_revocation(id);
        Ok(response.into())
    }

    pub(super) fn classic_heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        call: &Call<'_>,
    ) -> Result<Response, Refused> {
        let id = &request.member_id;
        self.classic_member(id, request.group_instance_id.as_ref(), request.generation_id)?;
        self.renew_session(id);
        self.update_epoch(call.topics);
        let (group, current) = (self.group(), self.group().current(id));
        let can_complete = || {
            group
                .target(id)
                .iter()
                .all(|it| current.assigned.contains_key(it) || !group.owned.contains_key(it))
        };
        let must_join = match current.state {
            MemberState::Waiting if current.epoch == group.epoch => can_complete(),
            _ => !group.is_reconciled(id),
        };
        if must_join {
            self.start_rebalance_timer(id);
        }
        let error = if must_join || self.downgrade(call.topics) {
            ErrorCode::RebalanceInProgress
        } else {
            ErrorCode::None
        };
        Ok(HeartbeatResponse {
            error_code: error.code(),
            ..Default::default()
        }
        .into())
    }

    /// An operator can also remove members of the consumer protocol this way.
    pub(super) fn classic_leave(&mut self, request: &LeaveGroupRequest, version: i16) -> Response {
        let outcomes = leave::leaving(request, version).into_iter().map(|it| {
            let instance_id = it.group_instance_id.as_ref();
            let of_instance = instance_id.and_then(|it| self.group().static_members.get(it));
            let id = of_instance
                .filter(|_| it.member_id.is_empty())
                .unwrap_or(&it.member_id)
                .clone();
            let removed = self
                .member(&id, instance_id)
                .map(drop)
                .map(|()| self.remove_member(&id));
            (it, removed.err().map_or(ErrorCode::None, |it| it.0))
        });
        leave::response(outcomes.collect(), version).into()
    }

    fn classic_member(
        &self,
        id: &Text,
        instance_id: Option<&Text>,
        generation: i32,
    ) -> Result<&ClassicMemberMetadata, Refused> {
        let classic = classic_of(self.member(id, instance_id)?).ok_or(ErrorCode::UnknownMemberId)?;
        Ok((generation == self.group().current(id).epoch)
            .then_some(classic)
            .ok_or(ErrorCode::IllegalGeneration)?)
    }
}

impl ModernGroup {
    /// The protocols that all classic members offer. `None` if there is no such member.
    pub(super) fn common_protocols(&self) -> Option<BTreeSet<Text>> {
        let offers = self.members.values().filter_map(classic_of);
        let offers = offers.map(|it| BTreeSet::from_iter(it.supported_protocols.iter().map(|it| it.name.clone())));
        offers.reduce(|common, own| &common & &own)
    }
}

/// `None` for a member of the consumer protocol.
pub(super) fn classic_of(member: &Member) -> Option<&ClassicMemberMetadata> {
    member
        .classic_member_metadata
        .as_ref()
        .filter(|it| !it.supported_protocols.is_empty())
}

/// Also returns the partitions that the member keeps while it joins.
pub(super) fn from_classic(
    settings: &JoinSettings,
    instance_id: Option<&Text>,
    call: &Call<'_>,
) -> Result<(Member, Partitions), ErrorCode> {
    let subscription = settings.protocols.first().and_then(|it| embedded(&it.metadata));
    let subscription: ConsumerProtocolSubscription = subscription.ok_or(ErrorCode::InconsistentGroupProtocol)?;
    subscription.topics.iter().try_for_each(|it| check_topic(it, call))?;
    let protocols = settings.protocols.iter().map(|it| ClassicProtocol {
        name: it.name.clone(),
        metadata: it.metadata.clone(),
        ..Default::default()
    });
    let member = Member {
        instance_id: instance_id.cloned(),
        rack_id: subscription.rack_id.filter(|it| !it.is_empty()),
        subscribed_topic_names: sorted(&subscription.topics),
        rebalance_timeout_ms: settings.rebalance_timeout_ms,
        classic_member_metadata: Some(ClassicMemberMetadata {
            session_timeout_ms: settings.session_timeout_ms,
            supported_protocols: protocols.collect(),
            ..Default::default()
        }),
        ..new_member()
    };
    let owned = subscription.owned_partitions.iter();
    Ok((member, with_ids(owned.map(|it| (&it.topic, &it.partitions)), call)?))
}

pub(super) fn with_ids<'a>(
    named: impl Iterator<Item = (&'a Text, &'a Vec<i32>)>,
    call: &Call<'_>,
) -> Result<Partitions, ErrorCode> {
    let mut partitions = Partitions::new();
    for (name, indexes) in named {
        check_topic(name, call)?;
        if let Some(id) = call.topics.id(name) {
            partitions.extend(indexes.iter().map(|it| (id, *it)));
        }
    }
    Ok(partitions)
}

/// An assignment would tell the caller whether the topic exists.
fn check_topic(name: &str, call: &Call<'_>) -> Result<(), ErrorCode> {
    (call.may_describe)(name)
        .then_some(())
        .ok_or(ErrorCode::TopicAuthorizationFailed)
}

/// Some clients, such as kafka-go, state a version whose later fields they do not write.
pub(super) fn embedded<M: Message>(bytes: &Bytes) -> Option<M> {
    (0..=version_of(bytes)?)
        .rev()
        .find_map(|version| M::decode(&mut Reader::new(bytes.slice(2..)), version).ok())
}

/// It has the version of the member's subscription.
pub(super) fn classic_assignment(current: &Current, protocol: &ClassicProtocol, topics: &dyn TopicLookup) -> Bytes {
    let rows = by_topic(current.assigned.keys()).into_iter();
    let rows = rows.filter_map(|(id, partitions)| {
        Some(TopicPartition {
            topic: topics.name(id)?.into(),
            partitions,
        })
    });
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: rows.collect(),
        user_data: None,
    };
    encode_versioned(&assignment, version_of(&protocol.metadata).unwrap_or(0).max(0)).expect("a topic's name is short")
}

fn version_of(bytes: &[u8]) -> Option<i16> {
    Some(i16::from_be_bytes(*bytes.first_chunk()?).min(EMBEDDED_VERSION_MAX))
}
