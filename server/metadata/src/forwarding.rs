//! The client requests that a broker passes on to the active controller (KIP-590).

use std::ops::RangeInclusive;

use protocol::ApiKey;

/// The forwarded APIs, with the versions that brokers offer and controllers serve.
pub const FORWARDED_APIS: &[(ApiKey, RangeInclusive<i16>)] = &[
    (ApiKey::CreateTopics, 2..=7),
    (ApiKey::DeleteTopics, 1..=6),
    (ApiKey::CreateAcls, 1..=3),
    (ApiKey::DeleteAcls, 1..=3),
    (ApiKey::AlterUserScramCredentials, 0..=0),
    (ApiKey::AlterClientQuotas, 0..=1),
    (ApiKey::CreatePartitions, 0..=3),
    (ApiKey::ElectLeaders, 0..=2),
    (ApiKey::IncrementalAlterConfigs, 0..=1),
    (ApiKey::AlterConfigs, 0..=2),
    (ApiKey::AlterPartitionReassignments, 0..=1),
    (ApiKey::ListPartitionReassignments, 0..=0),
    (ApiKey::DescribeQuorum, 0..=2),
    (ApiKey::UpdateFeatures, 0..=2),
    (ApiKey::UnregisterBroker, 0..=0),
    (ApiKey::UnregisterController, 0..=0),
    (ApiKey::AddRaftVoter, 0..=1),
    (ApiKey::RemoveRaftVoter, 0..=0),
];
