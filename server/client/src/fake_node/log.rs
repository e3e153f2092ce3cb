//! The fake node's partition log. Appends check producer sequences strictly.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use model::record_batch::{
    BatchBuilder, BatchHeader, BatchMut, BatchOptions, BatchProducer, ControlType, DecompressionLimit, Record, records,
};
use model::{ErrorCode, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use protocol::messages::fetch_request::{FetchPartition, FetchRequest};
use protocol::messages::fetch_response::{AbortedTransaction, FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::messages::list_offsets_request::ListOffsetsRequest;
use protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use protocol::messages::produce_request::ProduceRequest;
use protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};

use super::{FakeTopic, Flavor, State, code};

#[derive(Default)]
pub(crate) struct Log {
    pub(crate) batches: Vec<Bytes>,
    pub(crate) start: i64,
    /// By producer id: its next sequence, and the first sequence and offset of its last batch.
    pub(crate) producers: BTreeMap<i64, (i32, i32, i64)>,
    /// By producer id: its latest epoch, and the first offset of its open transaction.
    pub(super) epochs: BTreeMap<i64, i16>,
    pub(super) open: BTreeMap<i64, i64>,
    /// The producer id of each aborted transaction, and its offsets including the marker.
    aborted: Vec<(i64, Range<i64>)>,
}

impl Log {
    pub(crate) fn end(&self) -> i64 {
        self.batches.last().map_or(0, |batch| header(batch).next_offset().get())
    }

    /// The end for a reader with this isolation level.
    fn visible_end(&self, isolation_level: i8) -> i64 {
        let first_open = self.open.values().min().filter(|_| isolation_level == 1);
        first_open.copied().unwrap_or(self.end())
    }

    pub(super) fn committed_values(&self) -> Vec<String> {
        let mut values = Vec::new();
        for batch in &self.batches {
            let header = header(batch);
            let (id, offset) = (header.producer_id, header.base_offset);
            let is_aborted = self
                .aborted
                .iter()
                .any(|(of, offsets)| *of == id && offsets.contains(&offset));
            if !header.attributes.is_control() && !is_aborted && offset < self.visible_end(1) {
                let records = records(batch, DecompressionLimit::DEFAULT).unwrap();
                values.extend(records.map(|it| String::from_utf8(it.unwrap().value.unwrap().to_vec()).unwrap()));
            }
        }
        values
    }

    pub(super) fn append_transactional(&mut self, id: i64, value: &str) {
        let next = self.producers.get(&id).map_or(0, |(next, _, _)| *next);
        let mut builder = BatchBuilder::new(transactional((id, 0), Sequence::from_wire(next)));
        builder
            .append(Timestamp::from_millis(1), None, Some(value.as_bytes()), &[])
            .unwrap();
        self.append(&builder.build().unwrap()).unwrap();
    }

    pub(super) fn append_marker(&mut self, (id, epoch): (i64, i16), commits: bool) {
        let offset = self.end();
        let mut builder = BatchBuilder::new(BatchOptions {
            base_offset: Offset::new(offset),
            control: true,
            ..transactional((id, epoch), None)
        });
        let kind = if commits {
            ControlType::Commit
        } else {
            ControlType::Abort
        };
        builder
            .append_control(kind, Timestamp::from_millis(1), &[0; 6])
            .unwrap();
        self.batches.push(builder.build().unwrap());
        self.note_epoch(id, epoch).unwrap();
        if let Some(first) = self.open.remove(&id).filter(|_| !commits) {
            self.aborted.push((id, first..offset + 1));
        }
    }

    /// A higher epoch starts its sequences at 0 again.
    fn note_epoch(&mut self, id: i64, epoch: i16) -> Result<(), ErrorCode> {
        let known = self.epochs.entry(id).or_insert(epoch);
        if epoch < *known {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if std::mem::replace(known, epoch) < epoch {
            self.producers.remove(&id);
        }
        Ok(())
    }

    pub(crate) fn records(&self) -> Vec<Record> {
        let read = |batch| records(batch, DecompressionLimit::DEFAULT).unwrap().map(Result::unwrap);
        self.batches.iter().flat_map(read).collect()
    }

    pub(crate) fn values(&self) -> Vec<String> {
        let text = |record: Record| String::from_utf8(record.value.unwrap().to_vec()).unwrap();
        self.records().into_iter().map(text).collect()
    }

    pub(crate) fn append(&mut self, batch: &Bytes) -> Result<i64, ErrorCode> {
        let header = header(batch);
        let (id, first) = (header.producer_id, header.base_sequence);
        self.note_epoch(id, header.producer_epoch)?;
        match self.producers.get(&id) {
            _ if id < 0 => {}
            Some((_, last_first, offset)) if *last_first == first => return Ok(*offset),
            Some((next, _, _)) if *next != first => return Err(ErrorCode::OutOfOrderSequenceNumber),
            None if first != 0 => return Err(ErrorCode::OutOfOrderSequenceNumber),
            _ => {}
        }
        let offset = self.end();
        let mut bytes = BytesMut::from(&batch[..]);
        BatchMut::first(&mut bytes)
            .unwrap()
            .set_base_offset(Offset::new(offset))
            .unwrap();
        self.batches.push(bytes.freeze());
        if header.attributes.is_transactional() {
            self.open.entry(id).or_insert(offset);
        }
        self.producers
            .insert(id, (first + header.last_offset_delta + 1, first, offset));
        Ok(offset)
    }

    fn offset_at(&self, time: i64) -> i64 {
        let found = self
            .records()
            .into_iter()
            .find(|record| record.timestamp.millis() >= time);
        found.map_or(-1, |record| record.offset.get())
    }

    fn read(&self, offsets: Range<i64>, batches_max: usize) -> Bytes {
        let wanted = self.batches.iter().filter(|batch| {
            let header = header(batch);
            header.next_offset().get() > offsets.start && header.base_offset < offsets.end
        });
        wanted
            .take(batches_max)
            .map(Bytes::as_ref)
            .collect::<Vec<_>>()
            .concat()
            .into()
    }

    fn aborted_from(&self, position: i64) -> Vec<AbortedTransaction> {
        let overlapping = self.aborted.iter().filter(|(_, offsets)| offsets.end > position);
        let rows = overlapping.map(|(id, offsets)| AbortedTransaction {
            producer_id: *id,
            first_offset: offsets.start,
            ..Default::default()
        });
        rows.collect()
    }
}

fn transactional((id, epoch): (i64, i16), base_sequence: Option<Sequence>) -> BatchOptions {
    BatchOptions {
        producer: Some(BatchProducer {
            id: ProducerId::new(id),
            epoch: ProducerEpoch::new(epoch),
            base_sequence,
        }),
        transactional: true,
        ..BatchOptions::default()
    }
}

fn header(batch: &Bytes) -> BatchHeader {
    BatchHeader::parse(batch).unwrap()
}

impl State {
    pub(super) fn log(&mut self, topic: &str, index: i32) -> &mut Log {
        &mut self.topics.get_mut(topic).unwrap().partitions[usize::try_from(index).unwrap()]
    }

    pub(super) fn produce(
        &mut self,
        request: &ProduceRequest,
        version: i16,
        refusal: Option<ErrorCode>,
    ) -> ProduceResponse {
        assert_eq!(request.acks, -1);
        let mut responses = Vec::new();
        for row in &request.topic_data {
            let rows = row.partition_data.iter().map(|data| {
                let batch = data.records.clone().unwrap();
                let expected = crate::conditional::expected_offset(data).unwrap();
                let conflict = expected.filter(|it| it.get() != self.topics[&*row.name].partitions[0].end());
                // Apache Kafka ignores the condition.
                let conflict = conflict.filter(|_| self.flavor == Flavor::V2);
                let refusal = refusal.or_else(|| {
                    let (id, partition) = (request.transactional_id.as_ref()?, (row.name.to_string(), data.index));
                    self.verify(id, version, &header(&batch), partition).err()
                });
                let refusal = refusal.or(conflict.map(|_| crate::conditional::CONFLICT));
                let (outcome, record_errors) = self.append(&row.name, data.index, &batch, refusal);
                PartitionProduceResponse {
                    index: data.index,
                    error_code: outcome.err().map_or(0, ErrorCode::code),
                    base_offset: outcome.unwrap_or(-1),
                    record_errors,
                    ..Default::default()
                }
            });
            let partition_responses = rows.collect();
            responses.push(TopicProduceResponse {
                topic_id: row.topic_id,
                partition_responses,
                ..Default::default()
            });
        }
        ProduceResponse {
            responses,
            ..Default::default()
        }
    }

    fn append(
        &mut self,
        name: &str,
        index: i32,
        batch: &Bytes,
        refusal: Option<ErrorCode>,
    ) -> (Result<i64, ErrorCode>, Vec<BatchIndexAndErrorMessage>) {
        if let Some(refused) = refusal {
            return (Err(refused), Vec::new());
        }
        if self.batch_bytes_max.is_some_and(|max| batch.len() > max) {
            return (Err(ErrorCode::MessageTooLarge), Vec::new());
        }
        let to_blame: Vec<_> = (0..)
            .zip(records(batch, DecompressionLimit::DEFAULT).unwrap())
            .filter(|(_, record)| {
                let value = record.as_ref().unwrap().value.as_ref();
                value.is_some() && value == self.forbidden_value.as_ref()
            })
            .map(|(batch_index, _)| BatchIndexAndErrorMessage {
                batch_index,
                batch_index_error_message: Some("forbidden".into()),
                ..Default::default()
            })
            .collect();
        if !to_blame.is_empty() {
            return (Err(ErrorCode::InvalidRecord), to_blame);
        }
        let log = self
            .topics
            .get_mut(name)
            .and_then(|topic| topic.partitions.get_mut(usize::try_from(index).unwrap()));
        (
            log.map_or(Err(ErrorCode::UnknownTopicOrPartition), |log| log.append(batch)),
            Vec::new(),
        )
    }

    fn topic_of(&self, row: &protocol::messages::fetch_request::FetchTopic) -> Option<&FakeTopic> {
        self.topics.values().find(|topic| topic.id == row.topic_id)
    }

    pub(super) fn has_records_for(&self, request: &FetchRequest) -> bool {
        request.topics.iter().any(|row| {
            let Some(topic) = self.topic_of(row) else { return true };
            row.partitions.iter().any(|wanted| {
                let log = topic.partitions.get(usize::try_from(wanted.partition).unwrap());
                // Like Apache Kafka, this does not always wait for a reader that is beyond the last stable offset.
                let position = wanted.fetch_offset;
                log.is_none_or(|log| log.visible_end(request.isolation_level) != position || position < log.start)
            })
        })
    }

    pub(super) fn fetch(&self, request: &FetchRequest, refusal: Option<ErrorCode>) -> FetchResponse {
        let responses = request.topics.iter().map(|row| FetchableTopicResponse {
            topic_id: row.topic_id,
            partitions: row
                .partitions
                .iter()
                .map(|wanted| self.fetch_partition(self.topic_of(row), wanted, request.isolation_level, refusal))
                .collect(),
            ..Default::default()
        });
        FetchResponse {
            responses: responses.collect(),
            ..Default::default()
        }
    }

    fn fetch_partition(
        &self,
        topic: Option<&FakeTopic>,
        wanted: &FetchPartition,
        isolation_level: i8,
        refusal: Option<ErrorCode>,
    ) -> PartitionData {
        let (index, position) = (wanted.partition, wanted.fetch_offset);
        let refused = |error: ErrorCode| PartitionData {
            partition_index: index,
            error_code: error.code(),
            high_watermark: -1,
            ..Default::default()
        };
        if let Some(error) = refusal {
            return refused(error);
        }
        let Some(topic) = topic else {
            return refused(ErrorCode::UnknownTopicId);
        };
        let Some(log) = topic.partitions.get(usize::try_from(index).unwrap()) else {
            return refused(ErrorCode::UnknownTopicOrPartition);
        };
        if position < log.start || position > log.end() {
            return refused(ErrorCode::OffsetOutOfRange);
        }
        PartitionData {
            partition_index: index,
            high_watermark: log.end(),
            last_stable_offset: log.visible_end(1),
            aborted_transactions: Some(log.aborted_from(position)),
            log_start_offset: log.start,
            records: Some(log.read(
                position..log.visible_end(isolation_level),
                self.fetch_batches_max.unwrap_or(usize::MAX),
            )),
            ..Default::default()
        }
    }

    pub(super) fn list_offsets(&self, request: &ListOffsetsRequest, refusal: Option<ErrorCode>) -> ListOffsetsResponse {
        let topics = request.topics.iter().map(|row| ListOffsetsTopicResponse {
            name: row.name.clone(),
            partitions: row
                .partitions
                .iter()
                .map(|wanted| {
                    let log = &self.topics[&*row.name].partitions[usize::try_from(wanted.partition_index).unwrap()];
                    let offset = match wanted.timestamp {
                        -2 => log.start,
                        -1 => log.visible_end(request.isolation_level),
                        time => log.offset_at(time),
                    };
                    ListOffsetsPartitionResponse {
                        partition_index: wanted.partition_index,
                        error_code: code(refusal),
                        offset,
                        ..Default::default()
                    }
                })
                .collect(),
            ..Default::default()
        });
        ListOffsetsResponse {
            topics: topics.collect(),
            ..Default::default()
        }
    }
}
