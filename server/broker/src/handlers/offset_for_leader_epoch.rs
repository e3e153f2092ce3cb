//! OffsetForLeaderEpoch, versions 2–4: returns the end offset of a leader epoch, so that a client can detect log
//! truncation (KIP-320).

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{ErrorCode, LeaderEpoch};
use network::Answer;
use protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};
use storage::EpochEnd;

use crate::errors::Refusal;
use crate::node::Broker;
use crate::partitions::TopicKey;

pub(crate) const VERSIONS: RangeInclusive<i16> = 2..=4;

pub(crate) fn handle(broker: &Arc<Broker>, request: &OffsetForLeaderEpochRequest) -> Answer {
    let topics = request.topics.iter().map(|topic| OffsetForLeaderTopicResult {
        topic: topic.topic.clone(),
        partitions: topic
            .partitions
            .iter()
            .map(|asked| render(asked, find(broker, topic, asked)))
            .collect(),
        ..Default::default()
    });
    Answer::now(OffsetForLeaderEpochResponse {
        topics: topics.collect(),
        ..Default::default()
    })
}

fn find(
    broker: &Arc<Broker>,
    topic: &OffsetForLeaderTopic,
    asked: &OffsetForLeaderPartition,
) -> Result<Option<EpochEnd>, Refusal> {
    let current = LeaderEpoch::from_wire(asked.current_leader_epoch);
    let partition = broker.leader(TopicKey::Name(&topic.topic), asked.partition, current)?;
    Ok(LeaderEpoch::from_wire(asked.leader_epoch).and_then(|epoch| partition.reader().end_of_epoch(epoch)))
}

fn render(asked: &OffsetForLeaderPartition, found: Result<Option<EpochEnd>, Refusal>) -> EpochEndOffset {
    let (code, found) = match found {
        Ok(found) => (ErrorCode::None, found),
        Err(refusal) => (refusal.code, None),
    };
    EpochEndOffset {
        error_code: code.code(),
        partition: asked.partition,
        leader_epoch: found.map_or(-1, |end| end.epoch.get()),
        end_offset: found.map_or(-1, |end| end.end_offset.get()),
        ..Default::default()
    }
}
