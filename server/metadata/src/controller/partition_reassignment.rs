//! AlterPartitionReassignments and ListPartitionReassignments (KIP-455).
//!
//! During a reassignment the replica list is the target followed by the replicas being removed. The reassignment
//! completes when the leader reports the new replicas in sync, or at once if it adds none.

use std::collections::BTreeSet;

use model::{BrokerId, ErrorCode, PartitionIndex};
use protocol::internal_records::metadata::MetadataRecord;
use protocol::messages::alter_partition_reassignments_request::{
    AlterPartitionReassignmentsRequest, ReassignablePartition,
};
use protocol::messages::alter_partition_reassignments_response::{
    AlterPartitionReassignmentsResponse, ReassignablePartitionResponse, ReassignableTopicResponse,
};
use protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsRequest;
use protocol::messages::list_partition_reassignments_response::{
    ListPartitionReassignmentsResponse, OngoingPartitionReassignment, OngoingTopicReassignment,
};

use super::config_layers::ElectionSettings;
use super::partition_change::PartitionChange;
use super::{Controller, Outcome, RECORDS_PER_OPERATION_MAX, Refusal};
use crate::image::{PartitionImage, TopicImage, wire_ids};

impl Controller {
    /// Errors for individual partitions are in the response.
    #[must_use]
    pub fn alter_partition_reassignments(
        &self,
        request: &AlterPartitionReassignmentsRequest,
    ) -> Outcome<AlterPartitionReassignmentsResponse> {
        let defaults = self.election_defaults();
        let mut records = Vec::new();
        let mut seen = BTreeSet::new();
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                let decided = if !seen.insert((&topic.name, partition.partition_index)) {
                    Err(Refusal::new(ErrorCode::InvalidRequest, "Duplicate partition."))
                } else if records.len() >= RECORDS_PER_OPERATION_MAX {
                    Err(Refusal::new(
                        ErrorCode::PolicyViolation,
                        "Too many reassignments in one request.",
                    ))
                } else {
                    self.reassign(
                        &topic.name,
                        partition,
                        request.allow_replication_factor_change,
                        defaults,
                    )
                };
                let refusal = decided.map(|record| records.extend(record)).err();
                let refusal = refusal.unwrap_or(Refusal::bare(ErrorCode::None));
                ReassignablePartitionResponse {
                    partition_index: partition.partition_index,
                    error_code: refusal.code.code(),
                    error_message: refusal.message.map(Into::into),
                    ..ReassignablePartitionResponse::default()
                }
            });
            ReassignableTopicResponse {
                name: topic.name.clone(),
                partitions: partitions.collect(),
                ..ReassignableTopicResponse::default()
            }
        });
        let response = AlterPartitionReassignmentsResponse {
            error_message: None,
            allow_replication_factor_change: request.allow_replication_factor_change,
            responses: topics.collect(),
            ..AlterPartitionReassignmentsResponse::default()
        };
        Outcome { records, response }
    }

    fn reassign(
        &self,
        topic: &str,
        wanted: &ReassignablePartition,
        factor_may_change: bool,
        defaults: ElectionSettings,
    ) -> Result<Option<MetadataRecord>, Refusal> {
        let unknown =
            |what: String| Refusal::new(ErrorCode::UnknownTopicOrPartition, format!("Unable to find {what}."));
        let known = self.image().topics.by_name(topic);
        let known = known.ok_or_else(|| unknown(format!("a topic named {topic}")))?;
        let index = wanted.partition_index;
        let (index, partition) = known
            .find(index)
            .ok_or_else(|| unknown(format!("partition {topic}:{index}")))?;
        let mut change = self.change_of(known, (index, partition), defaults);
        let Some(replicas) = &wanted.replicas else {
            return cancel(change, partition, &format!("{topic}:{index}"));
        };
        let target: Vec<BrokerId> = self.checked_replicas(replicas, &partition.replicas)?;
        let (from, to) = (partition.replication_factor(), target.len());
        if !factor_may_change && from != to {
            let message = format!("The replication factor is changed from {from} to {to}");
            return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
        }
        change.reassign(&target);
        Ok(change.into_record())
    }

    /// Lists the reassignments that are under way.
    #[must_use]
    pub fn list_partition_reassignments(
        &self,
        request: &ListPartitionReassignmentsRequest,
    ) -> Outcome<ListPartitionReassignmentsResponse> {
        let mut asked = BTreeSet::new();
        for topic in request.topics.iter().flatten() {
            asked.extend(topic.partition_indexes.iter().map(|index| (&*topic.name, *index)));
        }
        let is_asked = |topic: &TopicImage, index: PartitionIndex| {
            request.topics.is_none() || asked.contains(&(topic.name.as_str(), index.get()))
        };
        let topics = self.image().topics.iter().filter_map(|topic| {
            let partitions = topic.partitions.iter();
            let ongoing =
                partitions.filter(|(index, partition)| partition.is_reassigning() && is_asked(topic, **index));
            let partitions: Vec<OngoingPartitionReassignment> = ongoing
                .map(|(index, partition)| ongoing_one(*index, partition))
                .collect();
            (!partitions.is_empty()).then(|| OngoingTopicReassignment {
                name: topic.name.as_str().into(),
                partitions,
                ..OngoingTopicReassignment::default()
            })
        });
        Outcome::of(ListPartitionReassignmentsResponse {
            topics: topics.collect(),
            ..ListPartitionReassignmentsResponse::default()
        })
    }
}

/// Cancels a reassignment, unless the partition depends on the replicas that it added.
fn cancel(
    mut change: PartitionChange<'_>,
    partition: &PartitionImage,
    name: &str,
) -> Result<Option<MetadataRecord>, Refusal> {
    if !partition.is_reassigning() {
        let message = "No partition reassignment is in progress.";
        return Err(Refusal::new(ErrorCode::NoReassignmentInProgress, message));
    }
    change.cancel_reassignment();
    let record = change.decide();
    let is_safe = match change.next.leader {
        Some(leader) => partition.relies_on(leader) || change.settings.unclean_allowed,
        None => !partition.adding_replicas.iter().any(|id| partition.relies_on(*id)),
    };
    if !is_safe {
        let message = format!(
            "Unable to revert partition assignment for {name} because it would require an unclean leader election."
        );
        return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    Ok(record.map(Into::into))
}

fn ongoing_one(index: PartitionIndex, partition: &PartitionImage) -> OngoingPartitionReassignment {
    OngoingPartitionReassignment {
        partition_index: index.get(),
        replicas: wire_ids(&partition.replicas),
        adding_replicas: wire_ids(&partition.adding_replicas),
        removing_replicas: wire_ids(&partition.removing_replicas),
        ..OngoingPartitionReassignment::default()
    }
}
