//! Reports to the controller that a partition has recovered from an unclean election (KIP-704). At that point the
//! leader has opened and synced the log.
//!
//! A partition is reported once per leadership. An error caused by newer controller state is ignored: the metadata
//! change will reach this broker and queue the partition again if necessary.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use metadata::image::{Image, LeaderRecoveryState};
use model::{BrokerId, ErrorCode, PartitionIndex, TopicId};
use protocol::messages::alter_partition_request::{AlterPartitionRequest, BrokerState, PartitionData, TopicData};
use protocol::messages::alter_partition_response::AlterPartitionResponse;
use protocol::{Request, Response};
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::node::Broker;

/// The delay before a request to the controller is retried.
const RETRY_WAIT: Duration = Duration::from_secs(1);
/// The maximum number of partitions per request.
const PARTITIONS_MAX: usize = 1000;

type PartitionKey = (TopicId, PartitionIndex);

/// The partitions not yet reported. Bounded by the number of partitions that this broker leads.
#[derive(Default)]
pub(crate) struct Recovered {
    pending: Mutex<BTreeSet<PartitionKey>>,
    something: Notify,
}

impl Recovered {
    pub(crate) fn add(&self, places: impl IntoIterator<Item = PartitionKey>) {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        pending.extend(places);
        if !pending.is_empty() {
            self.something.notify_one();
        }
    }

    fn take(&self) -> Vec<PartitionKey> {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        let next = pending.iter().nth(PARTITIONS_MAX).copied();
        let rest = next.map(|next| pending.split_off(&next)).unwrap_or_default();
        std::mem::replace(&mut *pending, rest).into_iter().collect()
    }
}

/// Reports partitions until the task is aborted, with one request in flight at a time.
pub(crate) async fn report_to_controller(broker: Arc<Broker>) {
    loop {
        let places = broker.recovered().take();
        if places.is_empty() {
            broker.recovered().something.notified().await;
            continue;
        }
        let image = broker.view().image;
        let Some(request) = request(broker.id(), broker.epoch(), &image, &places) else {
            continue;
        };
        let again = match broker.controller().call(Request::from(request)).await {
            Ok(Response::AlterPartition(response)) => partitions_to_retry(&response, &places),
            Ok(_) => places,
            Err(error) => {
                warn!(%error, partitions = places.len(), "cannot report recovered partitions to the controller");
                places
            }
        };
        if !again.is_empty() {
            broker.recovered().add(again);
            sleep(RETRY_WAIT).await;
        }
    }
}

/// Builds the request. Returns `None` if no partition still needs to be reported.
fn request(
    broker: BrokerId,
    broker_epoch: i64,
    image: &Image,
    places: &[PartitionKey],
) -> Option<AlterPartitionRequest> {
    let mut topics: Vec<TopicData> = Vec::new();
    for (topic_id, index) in places {
        let partition = image
            .topics
            .by_id(*topic_id)
            .and_then(|topic| topic.partitions.get(index));
        let Some(partition) = partition.filter(|partition| {
            partition.leader == Some(broker) && partition.leader_recovery_state == LeaderRecoveryState::Recovering
        }) else {
            continue;
        };
        let in_sync = partition.in_sync_replicas.iter().map(|id| BrokerState {
            broker_id: id.get(),
            broker_epoch: if *id == broker { broker_epoch } else { -1 },
            ..Default::default()
        });
        let data = PartitionData {
            partition_index: index.get(),
            leader_epoch: partition.leader_epoch.get(),
            new_isr_with_epochs: in_sync.collect(),
            leader_recovery_state: LeaderRecoveryState::Recovered.wire(),
            partition_epoch: partition.partition_epoch.get(),
            ..Default::default()
        };
        match topics.last_mut().filter(|topic| topic.topic_id == *topic_id) {
            Some(topic) => topic.partitions.push(data),
            None => topics.push(TopicData {
                topic_id: *topic_id,
                partitions: vec![data],
                ..Default::default()
            }),
        }
    }
    (!topics.is_empty()).then(|| AlterPartitionRequest {
        broker_id: broker.get(),
        broker_epoch,
        topics,
        ..Default::default()
    })
}

/// Returns the partitions that failed with a retriable error.
fn partitions_to_retry(response: &AlterPartitionResponse, places: &[PartitionKey]) -> Vec<PartitionKey> {
    if response.error_code != ErrorCode::None.code() {
        warn!(
            code = response.error_code,
            "the controller rejected the report of recovered partitions"
        );
        return places.to_vec();
    }
    let mut again = Vec::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let Some(index) = PartitionIndex::from_wire(partition.partition_index) else {
                continue;
            };
            match ErrorCode::from_code(partition.error_code) {
                Some(ErrorCode::None) => {
                    info!(topic_id = %topic.topic_id, partition = %index, "partition has recovered from an unclean election")
                }
                // The active controller has changed, or this broker is temporarily fenced.
                Some(ErrorCode::NotController | ErrorCode::IneligibleReplica) => again.push((topic.topic_id, index)),
                code => {
                    info!(topic_id = %topic.topic_id, partition = %index, ?code, "the controller rejected the partition's recovery report")
                }
            }
        }
    }
    again
}

#[cfg(test)]
mod tests;
