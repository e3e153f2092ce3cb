//! DescribeProducers, version 0: lists the producers that a replica remembers, with their open transactions (KIP-664).
//!
//! Any replica answers, so that an operator can compare them. A partition that the request names twice is answered once.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{ErrorCode, Offset, Sequence, TopicName};
use network::Answer;
use protocol::messages::describe_producers_request::DescribeProducersRequest;
use protocol::messages::describe_producers_response::{
    DescribeProducersResponse, PartitionResponse, ProducerState, TopicResponse,
};
use storage::ActiveProducer;

use crate::errors::Refusal;
use crate::node::Broker;
use crate::partitions::TopicKey;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=0;

pub(crate) fn handle(broker: &Arc<Broker>, request: &DescribeProducersRequest) -> Answer {
    let mut seen = BTreeSet::new();
    let mut response = DescribeProducersResponse::default();
    for topic in &request.topics {
        let name: &str = &topic.name;
        let indexes = topic.partition_indexes.iter().copied();
        let partitions = indexes
            .filter(|index| seen.insert((name, *index)))
            .map(|index| render(index, find(broker, name, index)));
        response.topics.push(TopicResponse {
            name: topic.name.clone(),
            partitions: partitions.collect(),
            ..TopicResponse::default()
        });
    }
    Answer::now(response)
}

fn find(broker: &Broker, topic: &str, index: i32) -> Result<Vec<ActiveProducer>, Refusal> {
    if TopicName::new(topic).is_err() {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    let partition = broker.replica(TopicKey::Name(topic), index)?;
    match partition.is_offline() {
        true => Err(ErrorCode::KafkaStorageError.into()),
        false => Ok(partition.active_producers()),
    }
}

fn render(partition_index: i32, found: Result<Vec<ActiveProducer>, Refusal>) -> PartitionResponse {
    let (code, producers) = match found {
        Ok(producers) => (ErrorCode::None, producers),
        Err(refusal) => (refusal.code, Vec::new()),
    };
    let producers = producers.into_iter().map(|producer| ProducerState {
        producer_id: producer.id.get(),
        producer_epoch: i32::from(producer.epoch.get()),
        last_sequence: producer.last_sequence.map_or(-1, Sequence::get),
        last_timestamp: producer.last_timestamp.millis(),
        coordinator_epoch: producer.coordinator_epoch.unwrap_or(-1),
        current_txn_start_offset: producer.transaction_start_offset.map_or(-1, Offset::get),
        ..ProducerState::default()
    });
    PartitionResponse {
        partition_index,
        error_code: code.code(),
        error_message: None,
        active_producers: producers.collect(),
        ..PartitionResponse::default()
    }
}
