//! The producers of a partition, as its leader sees them (KIP-664).

use std::collections::{BTreeMap, BTreeSet};

use model::{BrokerId, ErrorCode, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicPartition};
use protocol::ApiKey;
use protocol::messages::describe_producers_request::{DescribeProducersRequest, TopicRequest};
use protocol::messages::describe_producers_response::ProducerState;

use super::answer_of;
use crate::topic_rows::{by_topic, with_partitions};
use crate::{CallContext, Client, Error, Target};

/// An idempotent or transactional producer that has written to a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ActiveProducer {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    pub last_sequence: Option<Sequence>,
    /// That of its last batch. The producer may have chosen it.
    pub last_timestamp: Option<Timestamp>,
    /// That of its last marker.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of its open transaction.
    pub open_since: Option<Offset>,
}

impl Client {
    /// Lists the producers of a partition, sorted by id.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION, or an error from [`Client::call`].
    pub async fn describe_producers(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
    ) -> Result<Vec<ActiveProducer>, Error> {
        let request = producers_request(std::slice::from_ref(partition));
        self.administer(context, Target::LeaderOf(partition.clone()), request, |response| {
            let response = answer_of!(response, DescribeProducers);
            let row = response.topics.iter().flat_map(|topic| &topic.partitions).next();
            let row = row.ok_or_else(|| Error::lacking(ApiKey::DescribeProducers, format!("partition {partition}")))?;
            Error::check(row.error_code, row.error_message.as_deref(), || {
                format!("describing the producers of {partition}")
            })?;
            let mut producers: Vec<_> = row.active_producers.iter().filter_map(producer_from).collect();
            producers.sort_by_key(|it| it.id);
            Ok(producers)
        })
        .await
    }

    /// Like [`Client::describe_producers`], with one attempt for each leader. Leaves out the partitions that do not exist, and those
    /// whose leader lacks this request.
    pub(crate) async fn producers_of(
        &self,
        context: &CallContext,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, Vec<ActiveProducer>>, Error> {
        let mut by_leader: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
        for partition in partitions {
            match self.leader(context, partition).await {
                Ok(leader) => by_leader.entry(leader).or_default().push(partition.clone()),
                Err(error) if error.is_unknown_topic() => {}
                Err(error) => return Err(error),
            }
        }
        let mut found = BTreeMap::new();
        for (leader, led) in by_leader {
            let described = self.producers_at(context, leader, &led).await;
            if matches!(described, Err(Error::Unsupported(_))) {
                continue;
            }
            // The leaders may have changed.
            let forget = |_: &Error| led.iter().for_each(|it| self.routing().forget_topic(&it.topic));
            found.extend(described.inspect_err(forget)?);
        }
        Ok(found)
    }

    /// Whether each partition has a producer that has ended a transaction there, as far as the caller may know. Leaves out the
    /// partitions with other errors.
    ///
    /// # Errors
    /// An error from [`Client::call`].
    pub async fn have_transactions(
        &self,
        context: &CallContext,
        leader: BrokerId,
        led: &[TopicPartition],
    ) -> Result<Vec<(TopicPartition, bool)>, Error> {
        let response = self.call(context, Target::Broker(leader), producers_request(led).into());
        let response = answer_of!(response.await?, DescribeProducers);

        let mut found = Vec::new();
        for topic in &response.topics {
            for (partition, row) in with_partitions(&topic.name, &topic.partitions, |row| row.partition_index) {
                if row.error_code == 0 || row.error_code == ErrorCode::TopicAuthorizationFailed.code() {
                    let has_marker = row
                        .active_producers
                        .iter()
                        .any(|producer| producer.coordinator_epoch >= 0);
                    found.push((partition, has_marker));
                }
            }
        }
        Ok(found)
    }

    async fn producers_at(
        &self,
        context: &CallContext,
        leader: BrokerId,
        led: &[TopicPartition],
    ) -> Result<Vec<(TopicPartition, Vec<ActiveProducer>)>, Error> {
        let response = self.call(context, Target::Broker(leader), producers_request(led).into());
        let (response, mut found) = (answer_of!(response.await?, DescribeProducers), Vec::new());
        for topic in &response.topics {
            for (partition, row) in with_partitions(&topic.name, &topic.partitions, |it| it.partition_index) {
                Error::check(row.error_code, row.error_message.as_deref(), || {
                    format!("describing the producers of {partition}")
                })?;
                found.push((
                    partition,
                    row.active_producers.iter().filter_map(producer_from).collect(),
                ));
            }
        }
        match found.len() < led.len() {
            true => Err(Error::lacking(ApiKey::DescribeProducers, "a partition")),
            false => Ok(found),
        }
    }
}

pub(super) fn producers_request(partitions: &[TopicPartition]) -> DescribeProducersRequest {
    let topics = by_topic(partitions.iter().map(|it| (&it.topic, it.partition.get())));
    let topics = topics.map(|(name, partition_indexes)| TopicRequest {
        name,
        partition_indexes,
        ..Default::default()
    });
    DescribeProducersRequest {
        topics: topics.collect(),
        ..Default::default()
    }
}

pub(super) fn producer_from(row: &ProducerState) -> Option<ActiveProducer> {
    Some(ActiveProducer {
        id: ProducerId::from_wire(row.producer_id)?,
        epoch: ProducerEpoch::from_wire(i16::try_from(row.producer_epoch).ok()?)?,
        last_sequence: Sequence::from_wire(row.last_sequence),
        last_timestamp: Timestamp::from_wire(row.last_timestamp),
        coordinator_epoch: (row.coordinator_epoch >= 0).then_some(row.coordinator_epoch),
        open_since: Offset::from_wire(row.current_txn_start_offset),
    })
}
