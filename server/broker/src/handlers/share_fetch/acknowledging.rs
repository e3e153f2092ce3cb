//! Applies the acknowledgements of a request. A ShareAcknowledge is handled as a ShareFetch that asks for no records.

use std::sync::Arc;
use std::time::Duration;

use coordinator::PartitionId;
use coordinator::share::Acknowledgement;
use model::ErrorCode;
use protocol::messages::share_acknowledge_request::ShareAcknowledgeRequest;
use protocol::messages::share_acknowledge_response::*;
use protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest};
use protocol::messages::share_fetch_response::ShareFetchResponse;
use protocol::share::{AcknowledgeType, InFlight, UNDELIVERED_TAG};
use tokio::time::{Instant, timeout_at};

use super::{Exchange, named};
use crate::queues::Queue;

/// Far more than one partition has locks.
const ACKNOWLEDGEMENTS_MAX: usize = 100_000;
/// Less than a description of the group waits for a leader.
const LOAD_WAIT_MAX: Duration = Duration::from_secs(1);

/// A partition, its queue, and the version that must be stored.
type Unsaved = (PartitionId, Arc<Queue>, u64);

impl Exchange<'_> {
    /// Opens the queues whose counts the request asks for, because an earlier leader may have left dead letters. The statistics ask for
    /// all, so these are written or shown as a fault even if no worker runs.
    pub(super) async fn resume_dead_letters(&self) {
        if self.options.dead_letter_topic.is_none() {
            return;
        }
        let counted = named(self.request).filter(|it| it.1.acknowledgement_batches.is_empty());
        let queues = Vec::from_iter(counted.filter_map(|it| self.open(&self.partition(it.0).ok()?).ok()));
        let deadline = Instant::now() + LOAD_WAIT_MAX;
        for queue in queues {
            let _unknown_counts = timeout_at(deadline, queue.until_loaded()).await;
        }
    }

    /// Each partition that the request names gets a row.
    pub(super) fn acknowledge(&mut self, is_fetch: bool) -> Vec<Unsaved> {
        let mut unsaved = Vec::new();
        for (id, asked) in named(self.request) {
            self.row(id);
            if !is_fetch || !asked.acknowledgement_batches.is_empty() {
                match self.acknowledge_in(id, &asked.acknowledgement_batches) {
                    Ok(waits) => unsaved.extend(waits),
                    Err(code) => self.row(id).acknowledge_error_code = code.code(),
                }
            }
        }
        unsaved
    }

    pub(super) async fn await_saves(&mut self, unsaved: Vec<Unsaved>) {
        let deadline = Instant::now() + 2 * self.components.broker.settings().share_groups.write_timeout;
        for (id, queue, version) in unsaved {
            if let Err(code) = timeout_at(deadline, queue.until_saved(version))
                .await
                .unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))
            {
                self.row(id).acknowledge_error_code = code.code();
            }
        }
    }

    fn acknowledge_in(
        &mut self,
        id: PartitionId,
        batches: &[AcknowledgementBatch],
    ) -> Result<Option<Unsaved>, ErrorCode> {
        let mut all = read(batches, self.request.is_renew_ack).ok_or(ErrorCode::InvalidRequest)?;
        if self.request.unknown_tagged_fields.get(UNDELIVERED_TAG).is_some() {
            for (_, kind) in all.iter_mut().filter(|(_, kind)| *kind == AcknowledgeType::Release) {
                *kind = AcknowledgeType::Undelivered;
            }
        }

        let partition = self.partition(id)?;
        let queue = self.components.queues.find(self.group_id, &partition);
        if all.is_empty() {
            let log_start = partition.ends().log_start_offset.get();
            let counts = queue.map_or(Some(InFlight::default()), |it| it.change(|it| it.in_flight(log_start)));
            if let Some(mut counts) = counts.filter(|_| !self.has_session) {
                let plain_from = partition.with_replica(|it| it.log().without_transactions_from());
                let dense_from = plain_from.filter(|_| !partition.reader().may_have_gaps());
                counts.dense_from = dense_from.map(|from| log_start.max(from.get()));
                counts.add_to(&mut self.row(id).unknown_tagged_fields);
            }
            return Ok(None);
        }
        let is_allowed = self.options.allows_renewal || all.iter().all(|it| it.1 != AcknowledgeType::Renew);
        let queue = queue.filter(|_| is_allowed).ok_or(ErrorCode::InvalidRecordState)?;
        let version = queue.acknowledge(&self.options, self.member_id, &all, !self.has_session)?;
        Ok(Some((id, queue, version)))
    }
}

/// `None` unless the batches ascend, and each has one valid type for all its offsets or for each of them.
fn read(batches: &[AcknowledgementBatch], may_renew: bool) -> Option<Vec<Acknowledgement>> {
    let mut all = Vec::<Acknowledgement>::new();
    for batch in batches {
        let (mut start, end, types) = (
            batch.first_offset,
            batch.last_offset.checked_add(1)?,
            &batch.acknowledge_types,
        );
        let follows = (all.last().map_or(0, |it| it.0.end)..end).contains(&start);
        (follows && [1, end - start].contains(&(types.len() as i64))).then_some(())?;
        for same in types.chunk_by(|one, next| one == next) {
            let kind = AcknowledgeType::from_wire(same[0]).filter(|it| may_renew || *it != AcknowledgeType::Renew)?;
            let next = if types.len() == 1 {
                end
            } else {
                start + same.len() as i64
            };
            (all.len() < ACKNOWLEDGEMENTS_MAX).then(|| all.push((std::mem::replace(&mut start, next)..next, kind)))?;
        }
    }
    Some(all)
}

/// A struct with these fields of another, and the further ones.
macro_rules! like {
    ($from:expr => $kind:ident { $($same:ident),* $(; $($field:ident: $value:expr),*)? }) => {
        $kind { $($same: $from.$same,)* $($($field: $value,)*)? ..Default::default() }
    };
}

pub(super) fn as_fetch(request: ShareAcknowledgeRequest) -> ShareFetchRequest {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|it| {
            let batches = it.acknowledgement_batches.into_iter();
            let batches =
                batches.map(|it| like!(it => AcknowledgementBatch { first_offset, last_offset, acknowledge_types }));
            like!(it => FetchPartition { partition_index; acknowledgement_batches: batches.collect() })
        });
        like!(topic => FetchTopic { topic_id; partitions: partitions.collect() })
    });
    like!(request => ShareFetchRequest {
        group_id, member_id, share_session_epoch, is_renew_ack, unknown_tagged_fields; max_bytes: 0, topics: topics.collect()
    })
}

pub(super) fn as_acknowledged(response: ShareFetchResponse) -> ShareAcknowledgeResponse {
    let topics = response.responses.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|it| {
            let leader = like!(it.current_leader => LeaderIdAndEpoch { leader_id, leader_epoch });
            like!(it => PartitionData { partition_index, error_code, unknown_tagged_fields; current_leader: leader })
        });
        like!(topic => ShareAcknowledgeTopicResponse { topic_id; partitions: partitions.collect() })
    });
    let endpoints = response
        .node_endpoints
        .into_iter()
        .map(|it| like!(it => NodeEndpoint { node_id, host, port, rack }));
    like!(response => ShareAcknowledgeResponse {
        error_code, error_message, acquisition_lock_timeout_ms; responses: topics.collect(), node_endpoints: endpoints.collect()
    })
}
