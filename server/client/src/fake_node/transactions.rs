//! A transaction coordinator that writes its markers at once. It checks that each request has the version of its protocol.

use std::collections::{BTreeMap, BTreeSet};

use model::ErrorCode;
use model::record_batch::BatchHeader;
use protocol::messages::add_offsets_to_txn_response::AddOffsetsToTxnResponse;
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnRequest;
use protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResponse, AddPartitionsToTxnTopicResult,
};
use protocol::messages::describe_producers_request::DescribeProducersRequest;
use protocol::messages::describe_producers_response::{
    DescribeProducersResponse, PartitionResponse, ProducerState, TopicResponse,
};
use protocol::messages::describe_transactions_response::{
    DescribeTransactionsResponse, TopicData, TransactionState as Described,
};
use protocol::messages::end_txn_request::EndTxnRequest;
use protocol::messages::end_txn_response::EndTxnResponse;
use protocol::messages::init_producer_id_request::InitProducerIdRequest;
use protocol::messages::init_producer_id_response::InitProducerIdResponse;
use protocol::messages::list_transactions_response::{ListTransactionsResponse, TransactionState as Listed};
use protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequest;
use protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use protocol::messages::write_txn_markers_request::WritableTxnMarker;
use protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult, WriteTxnMarkersResponse,
};
use protocol::{Request, Response, Text};

use super::{State, code};

/// The transactions of the cluster that the node plays.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Flavor {
    #[default]
    V2,
    Verified,
    Unverified,
    /// Kafka 2.8, which also lacks DescribeTransactions.
    Undescribed,
}

#[derive(Default)]
pub(crate) struct Transaction {
    pub(crate) producer_id: i64,
    pub(crate) epoch: i16,
    /// The identity with which the last end may be requested again.
    previous: Option<(i64, i16)>,
    pub(crate) state: &'static str,
    pub(crate) started_at: i64,
    timeout_ms: i32,
    partitions: BTreeSet<(String, i32)>,
    /// By group, topic and partition.
    offsets: BTreeMap<(String, String, i32), i64>,
}

impl State {
    pub(super) fn transaction_request(
        &mut self,
        request: Request,
        version: i16,
        refusal: Option<ErrorCode>,
    ) -> Response {
        let is_v2 = self.flavor == Flavor::V2;
        match request {
            Request::InitProducerId(request) => self.init(&request, refusal).into(),
            Request::AddPartitionsToTxn(request) => {
                assert!(!is_v2 && version <= 3);
                self.add_partitions(&request, refusal).into()
            }
            Request::AddOffsetsToTxn(request) => {
                assert!(!is_v2);
                let identity = (request.producer_id, request.producer_epoch);
                let refusal = refusal.or_else(|| self.begin(&request.transactional_id, identity).err());
                AddOffsetsToTxnResponse {
                    error_code: code(refusal),
                    ..Default::default()
                }
                .into()
            }
            Request::TxnOffsetCommit(request) => {
                assert_eq!(version, if is_v2 { 5 } else { 4 });
                self.stage_offsets(&request, refusal).into()
            }
            Request::EndTxn(request) => {
                assert_eq!(version, if is_v2 { 5 } else { 4 });
                let refusal = refusal.or_else(|| self.end(&request).err());
                let transaction = &self.transactions[&*request.transactional_id];
                EndTxnResponse {
                    error_code: code(refusal),
                    producer_id: if is_v2 { transaction.producer_id } else { -1 },
                    producer_epoch: if is_v2 { transaction.epoch } else { -1 },
                    ..Default::default()
                }
                .into()
            }
            Request::ListTransactions(_) => self.list_transactions(refusal).into(),
            Request::DescribeTransactions(_) if self.flavor == Flavor::Undescribed => panic!("the API is not offered"),
            Request::DescribeTransactions(request) => DescribeTransactionsResponse {
                transaction_states: request.transactional_ids.iter().map(|id| self.describe(id)).collect(),
                ..Default::default()
            }
            .into(),
            Request::DescribeProducers(request) => self.describe_producers(&request).into(),
            Request::WriteTxnMarkers(request) => self.write_marker(&request.markers[0]).into(),
            request => self.group_request(request, refusal),
        }
    }

    fn init(&mut self, request: &InitProducerIdRequest, refusal: Option<ErrorCode>) -> InitProducerIdResponse {
        let identity = match (refusal, &request.transactional_id) {
            (Some(error), _) => Err(error),
            (None, Some(id)) => self.take_over(id, request),
            (None, None) => Ok((self.new_producer_id(), 0)),
        };
        let (producer_id, producer_epoch) = identity.unwrap_or((-1, -1));
        InitProducerIdResponse {
            error_code: code(identity.err()),
            producer_id,
            producer_epoch,
            ..Default::default()
        }
    }

    fn new_producer_id(&mut self) -> i64 {
        self.producer_ids += 1;
        self.producer_ids
    }

    fn take_over(&mut self, id: &str, request: &InitProducerIdRequest) -> Result<(i64, i16), ErrorCode> {
        if !self.transactions.contains_key(id) {
            let created = Transaction {
                producer_id: self.new_producer_id(),
                epoch: -1,
                ..Transaction::default()
            };
            self.transactions.insert(id.to_owned(), created);
        }
        if request.producer_id >= 0 {
            self.owned(id, (request.producer_id, request.producer_epoch))?;
        }
        let transaction = self.transactions.get_mut(id).unwrap();
        (transaction.epoch, transaction.previous) = (transaction.epoch + 1, None);
        if transaction.state == "Ongoing" {
            self.complete(id, false);
            return Err(ErrorCode::ConcurrentTransactions);
        }
        (transaction.state, transaction.timeout_ms) = ("Empty", request.transaction_timeout_ms);
        Ok((transaction.producer_id, transaction.epoch))
    }

    fn owned(&mut self, id: &str, identity: (i64, i16)) -> Result<&mut Transaction, ErrorCode> {
        let transaction = self.transactions.get_mut(id).unwrap();
        if (transaction.producer_id, transaction.epoch) == identity {
            Ok(transaction)
        } else {
            Err(ErrorCode::ProducerFenced)
        }
    }

    fn begin(&mut self, id: &str, identity: (i64, i16)) -> Result<&mut Transaction, ErrorCode> {
        let transaction = self.owned(id, identity)?;
        if transaction.state != "Ongoing" {
            (transaction.state, transaction.started_at) = ("Ongoing", crate::clock::now().millis());
        }
        Ok(transaction)
    }

    fn add_partitions(
        &mut self,
        request: &AddPartitionsToTxnRequest,
        refusal: Option<ErrorCode>,
    ) -> AddPartitionsToTxnResponse {
        let id = &request.v3_and_below_transactional_id;
        let identity = (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch);
        let refusal = refusal.or_else(|| self.begin(id, identity).err());
        let mut response = AddPartitionsToTxnResponse::default();
        for topic in &request.v3_and_below_topics {
            if refusal.is_none() {
                let added = topic.partitions.iter().map(|index| (topic.name.to_string(), *index));
                self.owned(id, identity).unwrap().partitions.extend(added);
            }
            let rows = topic.partitions.iter().map(|index| AddPartitionsToTxnPartitionResult {
                partition_index: *index,
                partition_error_code: code(refusal),
                ..Default::default()
            });
            response
                .results_by_topic_v3_and_below
                .push(AddPartitionsToTxnTopicResult {
                    name: topic.name.clone(),
                    results_by_partition: rows.collect(),
                    ..Default::default()
                });
        }
        response
    }

    /// What a leader asks the coordinator before it appends a transactional batch.
    pub(super) fn verify(
        &mut self,
        id: &str,
        version: i16,
        header: &BatchHeader,
        partition: (String, i32),
    ) -> Result<(), ErrorCode> {
        assert!(header.attributes.is_transactional());
        assert_eq!(version >= 12, self.flavor == Flavor::V2);
        let identity = (header.producer_id, header.producer_epoch);
        let verified = match self.flavor {
            Flavor::V2 => self.begin(id, identity).map(|it| {
                it.partitions.insert(partition);
                true
            }),
            Flavor::Verified => self.owned(id, identity).map(|it| it.partitions.contains(&partition)),
            Flavor::Unverified | Flavor::Undescribed => Ok(true),
        };
        match verified {
            Ok(true) => Ok(()),
            Ok(false) => Err(ErrorCode::InvalidTxnState),
            Err(_) => Err(ErrorCode::InvalidProducerEpoch),
        }
    }

    fn stage_offsets(
        &mut self,
        request: &TxnOffsetCommitRequest,
        refusal: Option<ErrorCode>,
    ) -> TxnOffsetCommitResponse {
        let (id, identity) = (&request.transactional_id, (request.producer_id, request.producer_epoch));
        assert!(self.flavor == Flavor::V2 || self.transactions[id.as_str()].state == "Ongoing");
        let generation = self.groups.entry(request.group_id.to_string()).or_default().generation;
        let is_stale = ![-1, generation].contains(&request.generation_id_or_member_epoch);
        let refusal = refusal.or(is_stale.then_some(ErrorCode::IllegalGeneration));
        let refusal = refusal.or_else(|| self.begin(id, identity).err());
        let mut response = TxnOffsetCommitResponse::default();
        for topic in &request.topics {
            let mut partitions = Vec::new();
            for row in &topic.partitions {
                if refusal.is_none() {
                    let key = (
                        request.group_id.to_string(),
                        topic.name.to_string(),
                        row.partition_index,
                    );
                    self.owned(id, identity)
                        .unwrap()
                        .offsets
                        .insert(key, row.committed_offset);
                }
                partitions.push(TxnOffsetCommitResponsePartition {
                    partition_index: row.partition_index,
                    error_code: code(refusal),
                    ..Default::default()
                });
            }
            response.topics.push(TxnOffsetCommitResponseTopic {
                name: topic.name.clone(),
                partitions,
                ..Default::default()
            });
        }
        response
    }

    pub(super) fn has_unstable_offsets(&self, group: &str) -> bool {
        self.transactions
            .values()
            .flat_map(|it| it.offsets.keys())
            .any(|key| key.0 == group)
    }

    fn end(&mut self, request: &EndTxnRequest) -> Result<(), ErrorCode> {
        let (id, identity) = (
            request.transactional_id.as_str(),
            (request.producer_id, request.producer_epoch),
        );
        let (is_v2, known) = (self.flavor == Flavor::V2, &self.transactions[id]);
        if known.state != "Ongoing" && known.previous == Some(identity) {
            let is_same = (known.state == "CompleteCommit") == request.committed;
            return if is_same {
                Ok(())
            } else {
                Err(ErrorCode::InvalidTxnState)
            };
        }
        let transaction = self.owned(id, identity)?;
        if transaction.state != "Ongoing" && (request.committed || !is_v2) {
            return Err(ErrorCode::InvalidTxnState);
        }
        (transaction.epoch, transaction.previous) = (transaction.epoch + i16::from(is_v2), Some(identity));
        self.complete(id, request.committed);
        if self.transactions[id].epoch == i16::MAX {
            let producer_id = self.new_producer_id();
            let transaction = self.transactions.get_mut(id).unwrap();
            (transaction.producer_id, transaction.epoch) = (producer_id, 0);
        }
        Ok(())
    }

    fn complete(&mut self, id: &str, commits: bool) {
        let transaction = self.transactions.get_mut(id).unwrap();
        transaction.state = if commits { "CompleteCommit" } else { "CompleteAbort" };
        let identity = (transaction.producer_id, transaction.epoch);
        let partitions = std::mem::take(&mut transaction.partitions);
        for ((group, topic, index), offset) in std::mem::take(&mut transaction.offsets) {
            if commits {
                self.groups
                    .entry(group)
                    .or_default()
                    .offsets
                    .insert((topic, index), offset);
            }
        }
        for (topic, index) in partitions {
            if !self.is_kafka || self.topics[topic.as_str()].leader >= 0 {
                self.log(&topic, index).append_marker(identity, commits);
            }
        }
    }

    fn list_transactions(&self, refusal: Option<ErrorCode>) -> ListTransactionsResponse {
        let rows = self.transactions.iter().map(|(id, it)| Listed {
            transactional_id: Text::from(id),
            producer_id: it.producer_id,
            transaction_state: Text::from(it.state),
            ..Default::default()
        });
        ListTransactionsResponse {
            error_code: code(refusal),
            transaction_states: rows.collect(),
            ..Default::default()
        }
    }

    fn describe(&self, id: &Text) -> Described {
        let Some(transaction) = self.transactions.get(id.as_str()) else {
            return Described {
                transactional_id: id.clone(),
                error_code: ErrorCode::TransactionalIdNotFound.code(),
                ..Default::default()
            };
        };
        let topics = transaction.partitions.iter().map(|(topic, index)| TopicData {
            topic: Text::from(topic),
            partitions: vec![*index],
            ..Default::default()
        });
        Described {
            transactional_id: id.clone(),
            transaction_state: Text::from(transaction.state),
            transaction_timeout_ms: transaction.timeout_ms,
            transaction_start_time_ms: transaction.started_at,
            producer_id: transaction.producer_id,
            producer_epoch: transaction.epoch,
            topics: topics.collect(),
            ..Default::default()
        }
    }

    fn describe_producers(&mut self, request: &DescribeProducersRequest) -> DescribeProducersResponse {
        let mut response = DescribeProducersResponse::default();
        for topic in &request.topics {
            let mut partitions = Vec::new();
            let refusal = (self.topics[topic.name.as_str()].leader < 0).then_some(ErrorCode::NotLeaderOrFollower);
            for index in &topic.partition_indexes {
                let log = &*self.log(&topic.name, *index);
                let rows = log.epochs.iter().map(|(id, epoch)| ProducerState {
                    producer_id: *id,
                    producer_epoch: i32::from(*epoch),
                    // As from a producer that sets event times.
                    last_timestamp: 0,
                    coordinator_epoch: -1,
                    current_txn_start_offset: log.open.get(id).copied().unwrap_or(-1),
                    ..Default::default()
                });
                partitions.push(PartitionResponse {
                    partition_index: *index,
                    active_producers: rows.collect(),
                    error_code: code(refusal),
                    ..Default::default()
                });
            }
            response.topics.push(TopicResponse {
                name: topic.name.clone(),
                partitions,
                ..Default::default()
            });
        }
        response
    }

    fn write_marker(&mut self, marker: &WritableTxnMarker) -> WriteTxnMarkersResponse {
        let log = self.log(&marker.topics[0].name, marker.topics[0].partition_indexes[0]);
        log.append_marker((marker.producer_id, marker.producer_epoch), marker.transaction_result);
        let topic = WritableTxnMarkerTopicResult {
            partitions: vec![WritableTxnMarkerPartitionResult::default()],
            ..Default::default()
        };
        let result = WritableTxnMarkerResult {
            topics: vec![topic],
            ..Default::default()
        };
        WriteTxnMarkersResponse {
            markers: vec![result],
            ..Default::default()
        }
    }
}
