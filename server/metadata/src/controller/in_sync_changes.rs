//! AlterPartition: a partition leader proposes new in-sync replicas (KIP-497, KIP-841, KIP-903).
//!
//! A proposal names a partition epoch, so duplicate and stale proposals are rejected. A proposal that brings the last
//! new replica in sync also completes the reassignment.

use std::collections::BTreeSet;

use model::{BrokerId, ErrorCode};
use protocol::internal_records::metadata::PartitionChangeRecord;
use protocol::messages::alter_partition_request::{self as request, AlterPartitionRequest};
use protocol::messages::alter_partition_response::{self as response, AlterPartitionResponse};

use super::config_layers::ElectionSettings;
use super::{Controller, Outcome, Refusal};
use crate::image::{LeaderRecoveryState, PartitionImage, TopicImage, wire_ids};

impl Controller {
    /// # Errors
    /// If the broker epoch is stale. Errors for individual partitions are in the response.
    pub fn alter_partition(
        &self,
        request: &AlterPartitionRequest,
        version: i16,
    ) -> Result<Outcome<AlterPartitionResponse>, Refusal> {
        let broker = self.registered(request.broker_id, request.broker_epoch)?.id;
        let mut outcome = Outcome::of(AlterPartitionResponse::default());
        let defaults = self.election_defaults();
        let mut seen = BTreeSet::new();
        for topic in &request.topics {
            let known = self.image().topics.by_id(topic.topic_id);
            let partitions = topic.partitions.iter().map(|proposal| {
                let decided = match known {
                    None => Err(ErrorCode::UnknownTopicId),
                    Some(known) if !seen.insert((known.id, proposal.partition_index)) => Err(ErrorCode::InvalidRequest),
                    Some(known) => self.alter_one((broker, version), known, proposal, defaults),
                };
                match decided {
                    Ok((next, record)) => {
                        outcome.records.push(record.into());
                        accepted(proposal.partition_index, broker, &next)
                    }
                    Err(code) => response::PartitionData {
                        partition_index: proposal.partition_index,
                        error_code: code.code(),
                        ..Default::default()
                    },
                }
            });
            let partitions = partitions.collect();
            outcome.response.topics.push(response::TopicData {
                topic_id: topic.topic_id,
                partitions,
                ..Default::default()
            });
        }
        Ok(outcome)
    }

    /// Returns the updated partition and its change record.
    fn alter_one(
        &self,
        (broker, version): (BrokerId, i16),
        topic: &TopicImage,
        proposal: &request::PartitionData,
        defaults: ElectionSettings,
    ) -> Result<(PartitionImage, PartitionChangeRecord), ErrorCode> {
        let (index, partition) = topic
            .find(proposal.partition_index)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        check_epochs(broker, partition, proposal)?;
        let in_sync = self.proposed_in_sync(partition, proposal, version)?;
        let recovery =
            LeaderRecoveryState::from_wire(proposal.leader_recovery_state).ok_or(ErrorCode::InvalidRequest)?;
        let recovering = recovery == LeaderRecoveryState::Recovering;
        let goes_back = recovering && partition.leader_recovery_state == LeaderRecoveryState::Recovered;
        if goes_back || (recovering && in_sync.len() > 1) {
            return Err(ErrorCode::InvalidRequest);
        }
        let mut change = self.change_of(topic, (index, partition), defaults);
        change.next.in_sync_replicas = in_sync;
        change.next.leader_recovery_state = recovery;
        // A proposal that changes nothing still raises the partition epoch. A leader cancels a delayed proposal that way.
        let record = change.decide().unwrap_or_else(|| PartitionChangeRecord {
            partition_id: index.get(),
            topic_id: topic.id,
            isr: Some(wire_ids(&partition.in_sync_replicas)),
            ..PartitionChangeRecord::default()
        });
        let next = partition
            .changed_by(&record)
            .map_err(|_| ErrorCode::UnknownServerError)?;
        Ok((next, record))
    }

    /// Validates and returns the proposed in-sync replicas.
    fn proposed_in_sync(
        &self,
        partition: &PartitionImage,
        proposal: &request::PartitionData,
        version: i16,
    ) -> Result<Vec<BrokerId>, ErrorCode> {
        let proposed: Vec<(i32, i64)> = if version >= 3 {
            let states = proposal.new_isr_with_epochs.iter();
            states.map(|state| (state.broker_id, state.broker_epoch)).collect()
        } else {
            proposal.new_isr.iter().map(|id| (*id, -1)).collect()
        };
        let ids: Option<Vec<BrokerId>> = proposed.iter().map(|(id, _)| BrokerId::from_wire(*id)).collect();
        let ids = ids.ok_or(ErrorCode::InvalidRequest)?;
        let distinct: BTreeSet<BrokerId> = ids.iter().copied().collect();
        let are_replicas = distinct.iter().all(|id| partition.replicas.contains(id));
        let has_leader = partition.leader.is_some_and(|leader| distinct.contains(&leader));
        if distinct.len() != ids.len() || !are_replicas || !has_leader {
            return Err(ErrorCode::InvalidRequest);
        }
        let eligible = |(id, epoch): &(i32, i64)| {
            let broker = BrokerId::from_wire(*id).and_then(|id| self.image().cluster.broker(id));
            broker.is_some_and(|broker| broker.is_active() && (*epoch == -1 || *epoch == broker.epoch.get()))
        };
        if proposed.iter().all(eligible) {
            Ok(ids)
        } else {
            Err(ErrorCode::IneligibleReplica)
        }
    }
}

/// A higher epoch in the request means that another controller has taken over.
fn check_epochs(
    broker: BrokerId,
    partition: &PartitionImage,
    proposal: &request::PartitionData,
) -> Result<(), ErrorCode> {
    let (leader_epoch, partition_epoch) = (partition.leader_epoch.get(), partition.partition_epoch.get());
    if proposal.leader_epoch > leader_epoch || proposal.partition_epoch > partition_epoch {
        Err(ErrorCode::NotController)
    } else if proposal.leader_epoch < leader_epoch {
        Err(ErrorCode::FencedLeaderEpoch)
    } else if partition.leader != Some(broker) {
        Err(ErrorCode::InvalidRequest)
    } else if proposal.partition_epoch < partition_epoch {
        Err(ErrorCode::InvalidUpdateVersion)
    } else {
        Ok(())
    }
}

fn accepted(partition_index: i32, proposer: BrokerId, partition: &PartitionImage) -> response::PartitionData {
    let code = match partition.leader == Some(proposer) {
        true => ErrorCode::None,
        false => ErrorCode::NewLeaderElected,
    };
    response::PartitionData {
        partition_index,
        error_code: code.code(),
        leader_id: partition.leader.map_or(-1, BrokerId::get),
        leader_epoch: partition.leader_epoch.get(),
        isr: wire_ids(&partition.in_sync_replicas),
        leader_recovery_state: partition.leader_recovery_state.wire(),
        partition_epoch: partition.partition_epoch.get(),
        ..Default::default()
    }
}
