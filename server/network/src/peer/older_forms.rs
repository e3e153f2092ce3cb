//! Fits a request to a broker that lacks its current form, such as Kafka 2.8 or Redpanda.
//!
//! Callers build the current form of a request, and get the current form of its response. A field is left out only if the
//! answer means the same without it. Otherwise the call fails, and names the Kafka version that it needs.

use std::collections::BTreeMap;
use std::mem::replace;

use futures_util::future::try_join_all;
use model::ErrorCode;
use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use protocol::messages::find_coordinator_response::{Coordinator, FindCoordinatorResponse};
use protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic};
use protocol::messages::offset_fetch_response::{
    OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::messages::offset_for_leader_epoch_response::EpochEndOffset;
use protocol::{ApiKey, Request, Response, Text};

use super::{CallError, Peer};

/// The timestamp with which ListOffsets asks for the newest record (KIP-734). An older broker takes it for a time.
const MAX_TIMESTAMP: i64 = -3;
const GROUP_RESOURCE: i8 = 32;
const BROKER_ENDPOINTS: i8 = 1;
/// Where the header of a record batch has its leader epoch.
const BATCH_EPOCH_AT: usize = 12;

/// The fetch offset and the last fetched epoch, by topic and partition.
type Positions = BTreeMap<(String, i32), (i64, i32)>;

impl Peer {
    pub(super) async fn exchange_fitted(&self, mut request: Request, version: i16) -> Result<Response, CallError> {
        self.check_features(&request, version)?;
        drop_optional_fields(&mut request, version);

        match request {
            Request::FindCoordinator(request) if version < 4 && !request.coordinator_keys.is_empty() => {
                Box::pin(self.find_each_coordinator(&request, version)).await
            }
            Request::OffsetFetch(request) if version < 8 && !request.groups.is_empty() => {
                Box::pin(self.fetch_each_group(&request, version)).await
            }
            Request::Fetch(request) if version < 12 => Box::pin(self.fetch_and_check_epochs(request, version)).await,
            request => self.exchange(request, version).await,
        }
    }

    fn check_features(&self, request: &Request, version: i16) -> Result<(), CallError> {
        // No version of the configuration requests tells whether groups have one. This version came in the same release.
        let lacks_group_configs = || self.version(ApiKey::DescribeCluster, 2).ok() < Some(2);
        let (feature, kafka_version) = match request {
            Request::ListOffsets(request) if version < 7 => {
                let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
                if partitions.all(|partition| partition.timestamp != MAX_TIMESTAMP) {
                    return Ok(());
                }
                ("looking up the largest timestamp", "3.0")
            }
            Request::DescribeCluster(request) if version < 1 && request.endpoint_type != BROKER_ENDPOINTS => {
                ("listing the controllers", "3.7")
            }
            Request::DescribeConfigs(request)
                if request.resources.iter().any(|row| row.resource_type == GROUP_RESOURCE) && lacks_group_configs() =>
            {
                ("the configuration of a group", "4.0")
            }
            Request::IncrementalAlterConfigs(request)
                if request.resources.iter().any(|row| row.resource_type == GROUP_RESOURCE) && lacks_group_configs() =>
            {
                ("the configuration of a group", "4.0")
            }
            _ => return Ok(()),
        };
        Err(CallError::TooOld {
            address: self.address.clone(),
            feature,
            kafka_version,
        })
    }

    /// Before KIP-699, a request has one key.
    async fn find_each_coordinator(
        &self,
        request: &FindCoordinatorRequest,
        version: i16,
    ) -> Result<Response, CallError> {
        let keys = request.coordinator_keys.iter();
        let found = try_join_all(keys.map(|key| self.find_one_coordinator(request.key_type, key, version)));
        let response = FindCoordinatorResponse {
            coordinators: found.await?,
            ..Default::default()
        };
        Ok(response.into())
    }

    async fn find_one_coordinator(&self, key_type: i8, key: &Text, version: i16) -> Result<Coordinator, CallError> {
        let request = FindCoordinatorRequest {
            key: key.clone(),
            key_type,
            ..Default::default()
        };
        let Response::FindCoordinator(found) = self.exchange(request.into(), version).await? else {
            return Err(self.disconnected());
        };

        Ok(Coordinator {
            key: key.clone(),
            node_id: found.node_id,
            host: found.host,
            port: found.port,
            error_code: found.error_code,
            error_message: found.error_message,
            ..Default::default()
        })
    }

    /// Before KIP-709, a request has one group.
    async fn fetch_each_group(&self, request: &OffsetFetchRequest, version: i16) -> Result<Response, CallError> {
        let groups = request.groups.iter();
        let fetched = try_join_all(groups.map(|group| self.fetch_one_group(group, request.require_stable, version)));
        let response = OffsetFetchResponse {
            groups: fetched.await?,
            ..Default::default()
        };
        Ok(response.into())
    }

    async fn fetch_one_group(
        &self,
        group: &OffsetFetchRequestGroup,
        require_stable: bool,
        version: i16,
    ) -> Result<OffsetFetchResponseGroup, CallError> {
        if require_stable && version < 7 {
            return Err(CallError::TooOld {
                address: self.address.clone(),
                feature: "waiting for the offsets of open transactions",
                kafka_version: "2.5",
            });
        }
        let topics = group.topics.as_ref().map(|topics| {
            Vec::from_iter(topics.iter().map(|topic| OffsetFetchRequestTopic {
                name: topic.name.clone(),
                partition_indexes: topic.partition_indexes.clone(),
                ..Default::default()
            }))
        });
        let request = OffsetFetchRequest {
            group_id: group.group_id.clone(),
            topics,
            require_stable,
            ..Default::default()
        };
        let Response::OffsetFetch(fetched) = self.exchange(request.into(), version).await? else {
            return Err(self.disconnected());
        };

        let topics = fetched.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|row| OffsetFetchResponsePartitions {
                partition_index: row.partition_index,
                committed_offset: row.committed_offset,
                committed_leader_epoch: row.committed_leader_epoch,
                metadata: row.metadata,
                error_code: row.error_code,
                ..Default::default()
            });
            OffsetFetchResponseTopics {
                name: topic.name,
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        Ok(OffsetFetchResponseGroup {
            group_id: group.group_id.clone(),
            topics: topics.collect(),
            error_code: fetched.error_code,
            ..Default::default()
        })
    }

    /// Before version 12, a leader does not check that it has the reader's last epoch. Records of that same epoch prove it. For
    /// any others, a second request asks where the epoch ends (KIP-320).
    async fn fetch_and_check_epochs(&self, mut request: FetchRequest, version: i16) -> Result<Response, CallError> {
        let positions = take_positions(&mut request);
        let Response::Fetch(mut response) = self.exchange(request.into(), version).await? else {
            return Err(self.disconnected());
        };

        let mut doubtful = Positions::new();
        for topic in &response.responses {
            for row in &topic.partitions {
                let partition = (topic.topic.to_string(), row.partition_index);
                if let Some(position) = positions.get(&partition).filter(|(_, epoch)| may_diverge(row, *epoch)) {
                    doubtful.insert(partition, *position);
                }
            }
        }
        if doubtful.is_empty() {
            return Ok(Response::Fetch(response));
        }

        let ends = self.epoch_ends(&doubtful).await?;
        for topic in &mut response.responses {
            for row in &mut topic.partitions {
                let partition = (topic.topic.to_string(), row.partition_index);
                if let Some((position, end)) = doubtful.get(&partition).zip(ends.get(&partition)) {
                    note_divergence(row, *position, end);
                }
            }
        }
        Ok(Response::Fetch(response))
    }

    /// Empty if the broker keeps no epochs.
    async fn epoch_ends(&self, positions: &Positions) -> Result<BTreeMap<(String, i32), EpochEndOffset>, CallError> {
        let Ok(version) = self.version(ApiKey::OffsetForLeaderEpoch, i16::MAX) else {
            return Ok(BTreeMap::new());
        };
        let mut by_topic = BTreeMap::<&str, Vec<_>>::new();
        for ((topic, partition), (_, epoch)) in positions {
            by_topic.entry(topic).or_default().push(OffsetForLeaderPartition {
                partition: *partition,
                leader_epoch: *epoch,
                ..Default::default()
            });
        }
        let topics = by_topic.into_iter().map(|(topic, partitions)| OffsetForLeaderTopic {
            topic: topic.into(),
            partitions,
            ..Default::default()
        });
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: topics.collect(),
            ..Default::default()
        };
        let Response::OffsetForLeaderEpoch(response) = self.exchange(request.into(), version).await? else {
            return Err(self.disconnected());
        };

        let mut ends = BTreeMap::new();
        for topic in response.topics {
            for end in topic.partitions {
                ends.insert((topic.topic.to_string(), end.partition), end);
            }
        }
        Ok(ends)
    }
}

/// Only Millstream reads our own tagged fields. Kafka ignores them in the versions that have room for them.
fn drop_optional_fields(request: &mut Request, version: i16) {
    match request {
        Request::Produce(request) if version < 9 => {
            for row in request
                .topic_data
                .iter_mut()
                .flat_map(|topic| &mut topic.partition_data)
            {
                row.unknown_tagged_fields = Default::default();
            }
        }
        Request::Fetch(request) if version < 12 => request.unknown_tagged_fields = Default::default(),
        Request::DescribeLogDirs(request) if version < 2 => request.unknown_tagged_fields = Default::default(),
        Request::DescribeConfigs(request) if version < 4 => {
            request.unknown_tagged_fields = Default::default();
            request.include_documentation &= version >= 3;
        }
        Request::DescribeCluster(request) if version < 2 => request.include_fenced_brokers = false,
        Request::DeleteTopics(request) if version < 6 && !request.topic_names.is_empty() => request.topics.clear(),
        _ => {}
    }
}

fn take_positions(request: &mut FetchRequest) -> Positions {
    let mut positions = Positions::new();
    for topic in &mut request.topics {
        for row in &mut topic.partitions {
            let epoch = replace(&mut row.last_fetched_epoch, -1);
            if epoch >= 0 {
                positions.insert((topic.topic.to_string(), row.partition), (row.fetch_offset, epoch));
            }
        }
    }
    positions
}

fn may_diverge(row: &PartitionData, last_epoch: i32) -> bool {
    let header = row.records.as_deref().and_then(|records| records.get(BATCH_EPOCH_AT..));
    let first_epoch = header.and_then(<[u8]>::first_chunk).copied().map(i32::from_be_bytes);

    row.error_code == ErrorCode::OffsetOutOfRange.code() || first_epoch.is_some_and(|epoch| epoch != last_epoch)
}

/// Gives the row what a leader answers from version 12 on.
fn note_divergence(row: &mut PartitionData, (offset, epoch): (i64, i32), end: &EpochEndOffset) {
    if end.error_code != ErrorCode::None.code() {
        row.error_code = end.error_code;
    } else if end.end_offset < 0 || end.leader_epoch < 0 {
        row.error_code = ErrorCode::OffsetOutOfRange.code();
    } else if end.leader_epoch < epoch || end.end_offset < offset {
        row.error_code = ErrorCode::None.code();
        row.diverging_epoch.epoch = end.leader_epoch;
        row.diverging_epoch.end_offset = end.end_offset;
    } else {
        return;
    }
    row.records = None;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(first_epoch: i32) -> PartitionData {
        let header = [&[0; BATCH_EPOCH_AT][..], &first_epoch.to_be_bytes()].concat();
        PartitionData {
            records: Some(header.into()),
            ..Default::default()
        }
    }

    #[test]
    fn only_records_of_another_epoch_or_a_refused_offset_need_a_check() {
        let refused = PartitionData {
            error_code: ErrorCode::OffsetOutOfRange.code(),
            ..Default::default()
        };
        let rows = [row(3), PartitionData::default(), row(4), row(2), refused];
        assert_eq!(rows.map(|row| may_diverge(&row, 3)), [false, false, true, true, true]);
    }

    #[test]
    fn records_are_withheld_unless_the_readers_epoch_reaches_its_offset() {
        for (leader_epoch, end_offset, expected) in [
            (3, 10, (0, -1, true)),
            (3, 9, (0, 9, false)),
            (2, 12, (0, 12, false)),
            (-1, -1, (ErrorCode::OffsetOutOfRange.code(), -1, false)),
        ] {
            let end = EpochEndOffset {
                leader_epoch,
                end_offset,
                ..Default::default()
            };
            let mut row = row(4);
            note_divergence(&mut row, (10, 3), &end);
            let found = (row.error_code, row.diverging_epoch.end_offset, row.records.is_some());
            assert_eq!(found, expected);
        }
    }
}
