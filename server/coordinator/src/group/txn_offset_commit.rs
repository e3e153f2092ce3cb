//! TxnOffsetCommit, versions 0–6: stores a group's offsets as part of a producer's transaction.
//!
//! The broker has checked that the transaction includes this partition. From version 3, the producer can name the group's
//! member, which fences one that has lost its partitions (KIP-447). Version 6 identifies topics by id.
//!
//! Before version 5, a late request could reach the producer's next transaction. See [`STALE_CONNECTION`].

use model::{ErrorCode, Offset, ProducerId};
use protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::messages::offset_commit_response::OffsetCommitResponse;
use protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequest;
use protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};

use super::config::{PRODUCER_CONNECTIONS_MAX, TRANSACTIONAL_OFFSETS_MAX};
use super::offset_commit::TOPIC_ID_VERSION;
use super::shard::{Effects, GroupShard, respond};
use crate::refusal;
use crate::shard::{Call, Now, Producer, Token};
use crate::transaction::STALE_CONNECTION;

const FIRST_WITH_OWN_EPOCHS: i16 = 5;
const FIRST_WITH_TOPIC_IDS: i16 = 6;

impl GroupShard {
    pub(super) fn txn_offset_commit(
        &mut self,
        request: &TxnOffsetCommitRequest,
        call: &Call<'_>,
        token: Token,
        now: Now,
        effects: &mut Effects,
    ) {
        let plain = plain_request(request);
        let plain_call = Call {
            version: if call.version >= FIRST_WITH_TOPIC_IDS {
                TOPIC_ID_VERSION
            } else {
                0
            },
            ..*call
        };
        let checked = match Producer::from_wire(request.producer_id, request.producer_epoch) {
            _ if request.group_id.is_empty() => Err(ErrorCode::InvalidGroupId),
            None => Err(ErrorCode::InvalidProducerIdMapping),
            Some(_) if self.transactional_offsets.keys().len() >= TRANSACTIONAL_OFFSETS_MAX => {
                Err(ErrorCode::CoordinatorNotAvailable)
            }
            Some(producer) if !self.is_newest_connection(producer.id, call) => Err(STALE_CONNECTION),
            Some(producer) => self.check_commit(&plain, &plain_call, true).map(|()| producer),
        };
        let producer = match checked {
            Ok(producer) => producer,
            Err(error) => return respond(effects, token, refusal(call.request, call.version, error)),
        };
        let (records, response) = self.commit_records(&plain, &plain_call, now.wall);
        let response = transactional_response(response);
        match records.is_empty() {
            true => respond(effects, token, response),
            false => self
                .writes
                .append_transactional(producer, records, token, response.into(), effects),
        }
    }

    /// Remembers the connection, unless the producer has used a newer one.
    fn is_newest_connection(&mut self, producer: ProducerId, call: &Call<'_>) -> bool {
        if call.version >= FIRST_WITH_OWN_EPOCHS || call.connection == 0 {
            return true;
        }
        if self.producer_connections.len() >= PRODUCER_CONNECTIONS_MAX {
            // Ids are given out in rising order, so the lowest belongs to one of the oldest producers.
            self.producer_connections.pop_first();
        }
        let newest = self.producer_connections.entry(producer).or_default();
        *newest = call.connection.max(*newest);
        *newest == call.connection
    }

    /// Reports that the broker has appended a marker to the shard's partition. `end` is the offset after it. No other input
    /// may come between the append and this call.
    pub fn marker_appended(&mut self, producer: ProducerId, commits: bool, end: Offset) {
        self.writes.note_marker(producer, commits, end);
    }

    /// Applies a committed marker.
    pub(super) fn end_transaction(&mut self, producer: ProducerId, commits: bool) {
        for ((group_id, topic, partition), offset) in self.transactional_offsets.end(producer, commits) {
            self.keep_committed_group(&group_id);
            self.offsets.put(group_id, topic, partition, offset);
        }
    }
}

fn plain_request(request: &TxnOffsetCommitRequest) -> OffsetCommitRequest {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| OffsetCommitRequestPartition {
            partition_index: it.partition_index,
            committed_offset: it.committed_offset,
            committed_leader_epoch: it.committed_leader_epoch,
            committed_metadata: it.committed_metadata.clone(),
            ..Default::default()
        });
        OffsetCommitRequestTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    OffsetCommitRequest {
        group_id: request.group_id.clone(),
        generation_id_or_member_epoch: request.generation_id_or_member_epoch,
        member_id: request.member_id.clone(),
        group_instance_id: request.group_instance_id.clone(),
        topics: topics.collect(),
        ..Default::default()
    }
}

fn transactional_response(response: OffsetCommitResponse) -> TxnOffsetCommitResponse {
    let topics = response.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| TxnOffsetCommitResponsePartition {
            partition_index: it.partition_index,
            error_code: it.error_code,
            ..Default::default()
        });
        TxnOffsetCommitResponseTopic {
            partitions: partitions.collect(),
            name: topic.name,
            topic_id: topic.topic_id,
            ..Default::default()
        }
    });
    TxnOffsetCommitResponse {
        topics: topics.collect(),
        ..Default::default()
    }
}
