//! A member that uses the classic protocol, and gives up all partitions before it joins. It makes the group change its protocol.

use coordinator::TopicLookup;
use model::{ErrorCode, Monotonic};
use protocol::internal_records::prefixed::{decode_versioned, encode_versioned};
use protocol::messages::consumer_protocol_assignment::{ConsumerProtocolAssignment, TopicPartition};
use protocol::messages::consumer_protocol_subscription::ConsumerProtocolSubscription;
use protocol::messages::heartbeat_request::HeartbeatRequest;
use protocol::messages::join_group_request::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::messages::join_group_response::JoinGroupResponseMember;
use protocol::messages::sync_group_request::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::{Request, Response, Text};

use super::client::{CONSUMER_GROUP, Client};
use super::hosted::{SESSION_TIMEOUT, Topics, id_of};

/// Its partition count never changes, so the leader need not watch it.
pub(super) const CLASSIC_TOPIC: &str = "a";

#[derive(Default)]
pub(super) enum Phase {
    #[default]
    Joining,
    /// The generation, and the leader's assignments.
    Syncing(i32, Vec<SyncGroupRequestAssignment>),
    Working,
}

impl Client {
    pub(super) fn classic_request(&self) -> Request {
        let (group_id, member_id, timeout) = (
            CONSUMER_GROUP.into(),
            self.id.clone(),
            SESSION_TIMEOUT.as_millis() as i32,
        );
        match &self.phase {
            Phase::Joining => {
                let subscription = ConsumerProtocolSubscription {
                    topics: self.topic_names(),
                    ..Default::default()
                };
                let metadata = encode_versioned(&subscription, 3).expect("the names are short");
                Request::from(JoinGroupRequest {
                    group_id,
                    member_id,
                    session_timeout_ms: timeout,
                    rebalance_timeout_ms: timeout,
                    protocol_type: "consumer".into(),
                    protocols: vec![JoinGroupRequestProtocol {
                        name: "roundrobin".into(),
                        metadata,
                        ..Default::default()
                    }],
                    ..Default::default()
                })
            }
            Phase::Syncing(generation, assignments) => Request::from(SyncGroupRequest {
                group_id,
                member_id,
                generation_id: *generation,
                assignments: assignments.clone(),
                protocol_type: Some("consumer".into()),
                protocol_name: Some("roundrobin".into()),
                ..Default::default()
            }),
            Phase::Working => HeartbeatRequest {
                group_id,
                member_id,
                generation_id: self.epoch,
                ..Default::default()
            }
            .into(),
        }
    }

    pub(super) fn on_classic(&mut self, response: Response, sent_at: Monotonic, topics: &Topics) {
        let code = match (response, &self.phase) {
            (Response::JoinGroup(it), _) if it.error_code == ErrorCode::MemberIdRequired.code() => {
                return self.id = it.member_id;
            }
            (Response::JoinGroup(it), _) if it.error_code == 0 => {
                return self.phase = Phase::Syncing(it.generation_id, assign(&it.members, topics));
            }
            (Response::SyncGroup(it), &Phase::Syncing(generation, _)) if it.error_code == 0 => {
                let (assignment, _) = decode_versioned::<ConsumerProtocolAssignment>(it.assignment).unwrap_or_default();
                let rows = assignment.assigned_partitions.iter();
                self.assignment = rows
                    .flat_map(|row| row.partitions.iter().map(|it| (id_of(&row.topic), *it)))
                    .collect();
                (self.owned, self.phase) = (self.assignment.clone(), Phase::Working);
                self.enter(generation);
                it.error_code
            }
            (Response::JoinGroup(it), _) => it.error_code,
            (Response::SyncGroup(it), _) => it.error_code,
            (Response::Heartbeat(it), _) => it.error_code,
            (other, _) => panic!("{other:?} answers no request of a classic member"),
        };
        match ErrorCode::from_code(code) {
            Some(ErrorCode::None) => self.safe_until = Some(sent_at.plus(SESSION_TIMEOUT)),
            Some(ErrorCode::UnknownMemberId) => {
                self.id = Text::new();
                self.lose();
            }
            _ => (self.assignment, self.owned, self.phase) = Default::default(),
        }
    }
}

fn assign(members: &[JoinGroupResponseMember], topics: &Topics) -> Vec<SyncGroupRequestAssignment> {
    let assignments = (0..).zip(members).map(|(first, member)| {
        let partitions = (first..topics.partitions(CLASSIC_TOPIC))
            .step_by(members.len())
            .collect();
        let assigned_partitions = vec![TopicPartition {
            topic: CLASSIC_TOPIC.into(),
            partitions,
        }];
        let assignment = encode_versioned(
            &ConsumerProtocolAssignment {
                assigned_partitions,
                user_data: None,
            },
            3,
        )
        .expect("the names are short");
        SyncGroupRequestAssignment {
            member_id: member.member_id.clone(),
            assignment,
            ..Default::default()
        }
    });
    assignments.collect()
}
