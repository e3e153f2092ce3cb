//! Writes transaction markers to this node's partitions, and carries a coordinator's markers to the other leaders.
//!
//! A marker for a Millstream leader has a condition in tagged fields, which Kafka ignores: the leader epoch that it is meant
//! for, and the offset of its decision. A delayed marker can therefore not end a later transaction.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::transaction::{Markers, Partitions, by_topic, is_marker_settled};
use coordinator::{GroupShard, TransactionShard};
use model::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId};
use protocol::Response;
use protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult, WriteTxnMarkersResponse,
};
use replication::{Marker, MarkerCondition};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use super::coordinator::Coordinator;
use super::led::Led;
use crate::internal_topics::OFFSETS_TOPIC;
use crate::node::Broker;
use crate::partitions::{Committed, TopicKey};
use crate::peers::Peers;
use crate::view::View;

/// A marker's field with the offset of the decision, and a topic's field with the leader epochs of its partitions.
const CONDITION_TAG: u32 = 0x4d53;
/// The transaction version from which a marker has a higher epoch than its transaction.
const RAISING_VERSION: i8 = 2;
/// How long a leader waits for the commit of a marker, and how long a coordinator waits for its response.
const COMMIT_WAIT_MAX: Duration = Duration::from_secs(3);
const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(4);

pub(crate) struct MarkerWriter {
    broker: Arc<Broker>,
    groups: Arc<Led<GroupShard>>,
    peers: Arc<Peers>,
}

impl MarkerWriter {
    pub(super) fn new(broker: Arc<Broker>, groups: Arc<Led<GroupShard>>, peers: Arc<Peers>) -> Self {
        MarkerWriter { broker, groups, peers }
    }

    /// Appends the markers of a request. The future resolves when they are committed.
    pub(crate) fn write(
        &self,
        request: WriteTxnMarkersRequest,
    ) -> impl Future<Output = WriteTxnMarkersResponse> + use<> {
        let mut appended = Vec::new();
        for marker in &request.markers {
            for topic in &marker.topics {
                appended.extend(topic.partition_indexes.iter().enumerate().map(|(at, index)| {
                    let marker = decode(marker, topic, at).ok_or(ErrorCode::InvalidRequest)?;
                    self.append(&topic.name, *index, &marker)
                }));
            }
        }
        async move {
            let (deadline, mut codes) = (Instant::now() + COMMIT_WAIT_MAX, Vec::new());
            for appended in appended {
                codes.push(match appended {
                    Ok(None) => ErrorCode::None,
                    Ok(Some(committed)) => match timeout_at(deadline, committed).await {
                        Ok(Ok(result)) => result.err().unwrap_or(ErrorCode::None),
                        Ok(Err(_)) => ErrorCode::NotLeaderOrFollower,
                        Err(_) => ErrorCode::RequestTimedOut,
                    },
                    Err(code) => code,
                });
            }
            response(request, codes)
        }
    }

    /// Appends one marker. The group coordinator must learn of those in its partitions.
    pub(super) fn append(&self, topic: &str, index: i32, marker: &Marker) -> Result<Option<Committed>, ErrorCode> {
        let partition = self.broker.leader(TopicKey::Name(topic), index, None);
        let partition = partition.map_err(|it| it.code)?;
        if topic == OFFSETS_TOPIC {
            let coordinator = self.groups.get(partition.index());
            return coordinator.ok_or(ErrorCode::NotLeaderOrFollower)?.append_marker(marker);
        }
        let appended = partition.append_marker(marker, self.broker.clock().now());
        appended.map(|(_, committed)| committed).map_err(|it| it.code)
    }

    /// Makes one attempt for each partition, and reports the result to the coordinator.
    pub(super) async fn send(self: Arc<Self>, coordinator: Arc<Coordinator<TransactionShard>>, markers: Markers) {
        let view = self.broker.view();
        let (mut by_leader, mut settled) = (BTreeMap::<BrokerId, Partitions>::new(), Partitions::new());
        for (topic, index) in &markers.partitions {
            // The topic existed when it was added, and this broker has seen all metadata up to its own election.
            let Some(partition) =
                PartitionIndex::from_wire(*index).and_then(|it| view.image.topics.partition(topic, it))
            else {
                settled.insert((topic.clone(), *index));
                continue;
            };
            let registration = partition.leader.and_then(|leader| view.image.cluster.broker(leader));
            if let Some(leader) = registration.filter(|it| it.takes_markers()) {
                by_leader.entry(leader.id).or_default().insert((topic.clone(), *index));
            }
        }
        let local = by_leader.remove(&self.broker.id());
        let mut remote = JoinSet::new();
        for (leader, partitions) in by_leader {
            let (peers, request) = (self.peers.clone(), encode(&markers, &partitions, &view));
            remote.spawn(async move { peers.call(leader, request.into(), RESPONSE_WAIT_MAX).await });
        }
        let mut responses = Vec::new();
        if let Some(partitions) = local {
            responses.push(self.write(encode(&markers, &partitions, &view)).await);
        }
        while let Some(answer) = remote.join_next().await {
            match answer {
                Ok(Ok(Response::WriteTxnMarkers(response))) => responses.push(response),
                Ok(Err(error)) => debug!(%error, "cannot send transaction markers"),
                _ => {}
            }
        }
        for topic in responses.iter().flat_map(|it| &it.markers).flat_map(|it| &it.topics) {
            let partitions = topic.partitions.iter();
            let partitions = partitions.filter(|it| ErrorCode::from_code(it.error_code).is_some_and(is_marker_settled));
            settled.extend(partitions.map(|it| (topic.name.clone(), it.partition_index)));
        }
        coordinator.notify(&|shard, now, effects| shard.markers_sent(&markers, &settled, now, effects));
    }
}

fn encode(markers: &Markers, partitions: &Partitions, view: &View) -> WriteTxnMarkersRequest {
    let topics = by_topic(partitions).into_iter().map(|(name, partition_indexes)| {
        let epochs = partition_indexes.iter().flat_map(|index| {
            let partition = PartitionIndex::from_wire(*index).and_then(|it| view.image.topics.partition(&name, it));
            partition.map_or(0, |it| it.leader_epoch.get()).to_be_bytes()
        });
        let epochs = Bytes::from_iter(epochs);
        let mut topic = WritableTxnMarkerTopic {
            name,
            partition_indexes,
            ..Default::default()
        };
        topic.unknown_tagged_fields.push(CONDITION_TAG, epochs);
        topic
    });
    let mut marker = WritableTxnMarker {
        producer_id: markers.producer.id.get(),
        producer_epoch: markers.producer.epoch.get(),
        transaction_result: markers.commits,
        topics: topics.collect(),
        coordinator_epoch: markers.coordinator_epoch.get(),
        transaction_version: if markers.raises_epoch { RAISING_VERSION } else { 0 },
        ..Default::default()
    };
    let decision = Bytes::copy_from_slice(&markers.decision.get().to_be_bytes());
    marker.unknown_tagged_fields.push(CONDITION_TAG, decision);
    WriteTxnMarkersRequest {
        markers: vec![marker],
        ..Default::default()
    }
}

/// The marker for the partition at position `at` of a topic. `None` if a field is invalid.
fn decode(marker: &WritableTxnMarker, topic: &WritableTxnMarkerTopic, at: usize) -> Option<Marker> {
    let condition = match marker.unknown_tagged_fields.get(CONDITION_TAG) {
        None => MarkerCondition::None,
        Some(decision) => {
            let (epochs, _) = topic.unknown_tagged_fields.get(CONDITION_TAG)?.as_chunks();
            MarkerCondition::Decided {
                leader_epoch: LeaderEpoch::from_wire(i32::from_be_bytes(*epochs.get(at)?))?,
                decision: Offset::from_wire(i64::from_be_bytes(*decision.first_chunk()?))?,
            }
        }
    };
    Some(Marker {
        producer_id: ProducerId::from_wire(marker.producer_id)?,
        producer_epoch: ProducerEpoch::from_wire(marker.producer_epoch)?,
        commits: marker.transaction_result,
        coordinator_epoch: marker.coordinator_epoch,
        raises_epoch: marker.transaction_version >= RAISING_VERSION,
        condition,
    })
}

/// `codes` has one entry for each partition of the request, in its order.
fn response(request: WriteTxnMarkersRequest, codes: Vec<ErrorCode>) -> WriteTxnMarkersResponse {
    let mut codes = codes.into_iter();
    let markers = request.markers.into_iter().map(|marker| {
        let topics = marker.topics.into_iter().map(|topic| {
            let results = topic.partition_indexes.into_iter().zip(codes.by_ref());
            let partitions = results.map(|(partition_index, code)| WritableTxnMarkerPartitionResult {
                partition_index,
                error_code: code.code(),
                ..Default::default()
            });
            WritableTxnMarkerTopicResult {
                name: topic.name,
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        WritableTxnMarkerResult {
            producer_id: marker.producer_id,
            topics: topics.collect(),
            ..Default::default()
        }
    });
    WriteTxnMarkersResponse {
        markers: markers.collect(),
        ..Default::default()
    }
}
