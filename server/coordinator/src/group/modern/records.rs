//! The `__consumer_offsets` records of consumer groups (types 3 to 8, and 16) and share groups (10 to 15), in the format of Kafka 4.4.0.

use std::collections::{BTreeMap, BTreeSet};

use model::{Timestamp, Uuid};
use protocol::internal_records::group_coordinator::share_group_state_partition_metadata_value::{
    TopicInfo, TopicPartitionsInfo,
};
use protocol::internal_records::group_coordinator::*;
use protocol::{EncodeError, Text};

use super::group::{Current, Held, Kind, Member, MemberState, Partitions, ShareTopic, new_member};
use crate::group::records::{GroupRecord, GroupSnapshot};
use crate::shard::{Record, by_topic, from_topics, topic_rows};

/// One record of a modern group. `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// The group epoch, and the hash of the subscribed topics. The tombstone deletes the group.
    Epoch(Option<(i32, i64)>),
    Member(Text, Option<Box<Member>>),
    Current(Text, Option<Current>),
    Target(Text, Option<Partitions>),
    TargetEpoch(Option<(i32, Timestamp)>),
    Pattern(Text, Option<(Vec<Text>, Timestamp)>),
    ShareTopics(Option<BTreeMap<Uuid, ShareTopic>>),
    /// Kafka 4.0 stored the subscribed topics. Only their tombstone is written.
    OldTopics,
    /// The classic group's record in a change of protocol. That group has already changed when the record is committed.
    Classic(Option<GroupSnapshot>),
}

/// The value of a record, with defaults for the other fields.
macro_rules! value {
    ($kind:ident { $($field:ident $(: $value:expr)?),* }) => { Value::from($kind { $($field $(: $value)?,)* ..Default::default() }) };
}

impl Change {
    pub(crate) fn is_of_type(record_type: i16) -> bool {
        matches!(record_type, 3..=8 | 10..=16)
    }

    pub(super) fn needs_group(&self) -> bool {
        use Change::*;
        matches!(
            self,
            Epoch(Some(_))
                | Member(_, Some(_))
                | Current(_, Some(_))
                | Target(_, Some(_))
                | TargetEpoch(Some(_))
                | Pattern(_, Some(_))
                | ShareTopics(Some(_))
        )
    }

    #[rustfmt::skip]
    pub(crate) fn encode(self, group_id: Text, kind: Kind) -> Result<Record, EncodeError> {
        let (key, value): (Key, _) = match (self, kind) {
            (Change::Classic(value), _) => return GroupRecord::Group { group_id, value }.encode(),
            (Change::OldTopics, _) => (ConsumerGroupPartitionMetadataKey { group_id }.into(), None),
            (Change::Epoch(it), Kind::Consumer) => (
                ConsumerGroupMetadataKey { group_id }.into(),
                it.map(|(epoch, metadata_hash)| value!(ConsumerGroupMetadataValue { epoch, metadata_hash })),
            ),
            (Change::Epoch(it), Kind::Share) => (
                ShareGroupMetadataKey { group_id }.into(),
                it.map(|(epoch, metadata_hash)| value!(ShareGroupMetadataValue { epoch, metadata_hash })),
            ),
            (Change::Member(member_id, it), Kind::Consumer) => (ConsumerGroupMemberMetadataKey { group_id, member_id }.into(), it.map(|it| (*it).into())),
            (Change::Member(member_id, it), Kind::Share) => (
                ShareGroupMemberMetadataKey { group_id, member_id }.into(),
                it.map(|it| value!(ShareGroupMemberMetadataValue {
                    rack_id: it.rack_id, client_id: it.client_id, client_host: it.client_host, subscribed_topic_names: it.subscribed_topic_names
                })),
            ),
            (Change::Current(member_id, it), Kind::Consumer) => (
                ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id }.into(),
                it.map(|it| value!(ConsumerGroupCurrentMemberAssignmentValue {
                    member_epoch: it.epoch, previous_member_epoch: it.previous_epoch, state: it.state as i8,
                    assigned_partitions: held_rows(&it.assigned), partitions_pending_revocation: held_rows(&it.revoking)
                })),
            ),
            (Change::Current(member_id, it), Kind::Share) => (
                ShareGroupCurrentMemberAssignmentKey { group_id, member_id }.into(),
                it.map(|it| value!(ShareGroupCurrentMemberAssignmentValue {
                    member_epoch: it.epoch, previous_member_epoch: it.previous_epoch,
                    assigned_partitions: topic_rows!(share_group_current_member_assignment_value::TopicPartitions, it.assigned.keys())
                })),
            ),
            (Change::Target(member_id, it), Kind::Consumer) => (
                ConsumerGroupTargetAssignmentMemberKey { group_id, member_id }.into(),
                it.map(|it| value!(ConsumerGroupTargetAssignmentMemberValue {
                    topic_partitions: topic_rows!(consumer_group_target_assignment_member_value::TopicPartition, &it)
                })),
            ),
            (Change::Target(member_id, it), Kind::Share) => (
                ShareGroupTargetAssignmentMemberKey { group_id, member_id }.into(),
                it.map(|it| value!(ShareGroupTargetAssignmentMemberValue {
                    topic_partitions: topic_rows!(share_group_target_assignment_member_value::TopicPartition, &it)
                })),
            ),
            (Change::TargetEpoch(it), Kind::Consumer) => (
                ConsumerGroupTargetAssignmentMetadataKey { group_id }.into(),
                it.map(|it| value!(ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch: it.0, assignment_timestamp: it.1.millis() })),
            ),
            (Change::TargetEpoch(it), Kind::Share) => (
                ShareGroupTargetAssignmentMetadataKey { group_id }.into(),
                it.map(|it| value!(ShareGroupTargetAssignmentMetadataValue { assignment_epoch: it.0, assignment_timestamp: it.1.millis() })),
            ),
            (Change::Pattern(regular_expression, it), _) => (
                ConsumerGroupRegularExpressionKey { group_id, regular_expression }.into(),
                it.map(|(topics, time)| value!(ConsumerGroupRegularExpressionValue { topics, timestamp: time.millis() })),
            ),
            (Change::ShareTopics(it), _) => (ShareGroupStatePartitionMetadataKey { group_id }.into(), it.map(|it| share_topics_value(&it))),
        };
        Ok(Record { key: key.to_bytes()?, value: value.map(|it| it.to_bytes(0)).transpose()? })
    }

    /// `None` for the record of another kind of group.
    #[rustfmt::skip]
    pub(crate) fn decode(key: Key, value: Option<Value>) -> Option<GroupRecord> {
        macro_rules! read {
            ($($variant:ident($key:ident, $it:ident) => $kind:ident, $change:expr;)+) => {
                match key {
                    $(Key::$variant($key) => {
                        let $it = if let Some(Value::$variant(it)) = value { Some(it) } else { None };
                        Some(GroupRecord::Modern { group_id: $key.group_id, kind: Kind::$kind, change: $change })
                    })+
                    _ => None,
                }
            };
        }
        let time = Timestamp::from_millis;
        read! {
            ConsumerGroupMetadata(key, it) => Consumer, Change::Epoch(it.map(|it| (it.epoch, it.metadata_hash)));
            ConsumerGroupPartitionMetadata(key, _it) => Consumer, Change::OldTopics;
            ConsumerGroupMemberMetadata(key, it) => Consumer, Change::Member(key.member_id, it.map(Box::new));
            ConsumerGroupCurrentMemberAssignment(key, it) => Consumer, Change::Current(key.member_id, it.map(|it| Current {
                epoch: it.member_epoch,
                previous_epoch: it.previous_member_epoch,
                state: match it.state { 0 => MemberState::Stable, 2 => MemberState::Waiting, _ => MemberState::Revoking },
                assigned: held(&it.assigned_partitions, it.member_epoch),
                revoking: held(&it.partitions_pending_revocation, it.member_epoch),
            }));
            ConsumerGroupTargetAssignmentMember(key, it) => Consumer, Change::Target(key.member_id, it.map(|it| from_topics!(it.topic_partitions).collect()));
            ConsumerGroupTargetAssignmentMetadata(key, it) => Consumer, Change::TargetEpoch(it.map(|it| (it.assignment_epoch, time(it.assignment_timestamp))));
            ConsumerGroupRegularExpression(key, it) => Consumer, Change::Pattern(key.regular_expression, it.map(|it| (it.topics, time(it.timestamp))));
            ShareGroupMetadata(key, it) => Share, Change::Epoch(it.map(|it| (it.epoch, it.metadata_hash)));
            ShareGroupMemberMetadata(key, it) => Share, Change::Member(key.member_id, it.map(|it| Box::new(Member {
                rack_id: it.rack_id, client_id: it.client_id, client_host: it.client_host, subscribed_topic_names: it.subscribed_topic_names,
                ..new_member()
            })));
            ShareGroupCurrentMemberAssignment(key, it) => Share, Change::Current(key.member_id, it.map(|it| Current {
                epoch: it.member_epoch,
                previous_epoch: it.previous_member_epoch,
                state: MemberState::Stable,
                assigned: from_topics!(it.assigned_partitions).map(|it| (it, 0)).collect(),
                revoking: Held::new(),
            }));
            ShareGroupTargetAssignmentMember(key, it) => Share, Change::Target(key.member_id, it.map(|it| from_topics!(it.topic_partitions).collect()));
            ShareGroupTargetAssignmentMetadata(key, it) => Share, Change::TargetEpoch(it.map(|it| (it.assignment_epoch, time(it.assignment_timestamp))));
            ShareGroupStatePartitionMetadata(key, it) => Share, Change::ShareTopics(it.map(share_topics));
        }
    }
}

type HeldRow = consumer_group_current_member_assignment_value::TopicPartitions;

fn held_rows(held: &Held) -> Vec<HeldRow> {
    let rows = by_topic(held.keys()).into_iter().map(|(topic_id, partitions)| HeldRow {
        assignment_epochs: Some(partitions.iter().map(|it| held[&(topic_id, *it)]).collect()),
        topic_id,
        partitions,
        ..Default::default()
    });
    rows.collect()
}

/// Older records have no epoch for each partition.
fn held(rows: &[HeldRow], member_epoch: i32) -> Held {
    let all = rows.iter().flat_map(|row| {
        let epochs = row
            .assignment_epochs
            .iter()
            .flatten()
            .copied()
            .chain(std::iter::repeat(member_epoch.max(0)));
        row.partitions.iter().map(|it| (row.topic_id, *it)).zip(epochs)
    });
    all.collect()
}

fn share_topics_value(topics: &BTreeMap<Uuid, ShareTopic>) -> Value {
    let rows = |of: fn(&ShareTopic) -> &BTreeSet<i32>| {
        let rows = topics
            .iter()
            .filter(|it| !of(it.1).is_empty())
            .map(|(id, it)| TopicPartitionsInfo {
                topic_id: *id,
                topic_name: it.name.clone(),
                partitions: of(it).iter().copied().collect(),
                ..Default::default()
            });
        rows.collect()
    };
    let deleting = topics.iter().filter(|it| it.1.is_deleting);
    let deleting = deleting.map(|(id, it)| TopicInfo {
        topic_id: *id,
        topic_name: it.name.clone(),
        ..Default::default()
    });
    value!(ShareGroupStatePartitionMetadataValue {
        initializing_topics: rows(|it| &it.initializing),
        initialized_topics: rows(|it| &it.initialized),
        deleting_topics: deleting.collect()
    })
}

fn share_topics(value: ShareGroupStatePartitionMetadataValue) -> BTreeMap<Uuid, ShareTopic> {
    let mut topics = BTreeMap::<_, ShareTopic>::new();
    for row in value.initializing_topics {
        let it = topics.entry(row.topic_id).or_default();
        (it.name, it.initializing) = (row.topic_name, row.partitions.into_iter().collect());
    }
    for row in value.initialized_topics {
        let it = topics.entry(row.topic_id).or_default();
        (it.name, it.initialized) = (row.topic_name, row.partitions.into_iter().collect());
    }
    for row in value.deleting_topics {
        let it = topics.entry(row.topic_id).or_default();
        (it.name, it.is_deleting) = (row.topic_name, true);
    }
    topics
}
