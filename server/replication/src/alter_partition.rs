//! The form of proposals and their outcomes in AlterPartition, version 3.

use std::collections::BTreeMap;

use metadata::image::LeaderRecoveryState;
use model::{BrokerId, ErrorCode};
use protocol::messages::alter_partition_request::{AlterPartitionRequest, BrokerState, PartitionData, TopicData};
use protocol::messages::alter_partition_response::{self, AlterPartitionResponse};

use crate::in_sync_replicas::{Proposal, ProposalOutcome};
use crate::partition_state::{PartitionKey, by_topic};

/// The proposals of one request.
pub type Proposals = BTreeMap<PartitionKey, Proposal>;

#[must_use]
pub fn request(broker: BrokerId, broker_epoch: i64, proposals: &Proposals) -> AlterPartitionRequest {
    let partitions = proposals.iter().map(|((topic, index), proposal)| {
        let members = proposal.members.iter().map(|(id, epoch)| BrokerState {
            broker_id: id.get(),
            broker_epoch: epoch.unwrap_or(-1),
            ..BrokerState::default()
        });
        let data = PartitionData {
            partition_index: index.get(),
            leader_epoch: proposal.leader_epoch.get(),
            new_isr_with_epochs: members.collect(),
            leader_recovery_state: LeaderRecoveryState::Recovered.wire(),
            partition_epoch: proposal.partition_epoch,
            ..PartitionData::default()
        };
        (*topic, data)
    });
    let topics = by_topic(partitions).map(|(topic_id, partitions)| TopicData {
        topic_id,
        partitions,
        ..TopicData::default()
    });
    AlterPartitionRequest {
        broker_id: broker.get(),
        broker_epoch,
        topics: topics.collect(),
        ..AlterPartitionRequest::default()
    }
}

/// Returns the outcome of each proposal. `response` is `None` if the request failed.
#[must_use]
pub fn outcomes(
    proposals: Proposals,
    response: Option<&AlterPartitionResponse>,
) -> Vec<(PartitionKey, Proposal, ProposalOutcome)> {
    let mut answers = BTreeMap::new();
    let accepted = response.filter(|response| response.error_code == ErrorCode::None.code());
    for topic in accepted.iter().flat_map(|response| &response.topics) {
        for answer in &topic.partitions {
            answers.insert((topic.topic_id, answer.partition_index), answer);
        }
    }
    let outcomes = proposals.into_iter().map(|((topic, index), proposal)| {
        let answer = answers.get(&(topic, index.get()));
        let outcome = answer.map_or(ProposalOutcome::Unknown, |answer| outcome(&proposal, answer));
        ((topic, index), proposal, outcome)
    });
    outcomes.collect()
}

fn outcome(proposal: &Proposal, answer: &alter_partition_response::PartitionData) -> ProposalOutcome {
    match ErrorCode::from_code(answer.error_code) {
        Some(ErrorCode::None) if answer.partition_epoch == proposal.partition_epoch => ProposalOutcome::Unchanged,
        Some(
            ErrorCode::None
            | ErrorCode::NewLeaderElected
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::UnknownTopicId,
        ) => ProposalOutcome::Superseded,
        Some(ErrorCode::IneligibleReplica) => ProposalOutcome::Ineligible,
        _ => ProposalOutcome::Unknown,
    }
}
