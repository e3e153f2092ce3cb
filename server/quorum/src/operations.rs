//! The APIs that the active controller decides. Each has one row here.

use std::ops::RangeInclusive;

use metadata::{Controller, OpContext, Outcome, Refusal};
use model::{BrokerId, ErrorCode};
use protocol::{ApiKey, Request, Response};
use raft::VoterSet;

pub(crate) struct Operation {
    pub(crate) api_key: ApiKey,
    pub(crate) versions: RangeInclusive<i16>,
    /// Whether only nodes of the cluster send the request.
    pub(crate) is_between_nodes: bool,
}

pub(crate) const OPERATIONS: &[Operation] = &[
    from_nodes(ApiKey::BrokerRegistration, 0..=4),
    from_nodes(ApiKey::BrokerHeartbeat, 0..=2),
    from_nodes(ApiKey::ControllerRegistration, 0..=0),
    from_nodes(ApiKey::AllocateProducerIds, 0..=0),
    from_nodes(ApiKey::AlterPartition, 2..=3),
    from_nodes(ApiKey::AssignReplicasToDirs, 0..=0),
    from_clients(ApiKey::CreateTopics, 2..=7),
    from_clients(ApiKey::DeleteTopics, 1..=6),
    from_clients(ApiKey::CreateAcls, 1..=3),
    from_clients(ApiKey::DeleteAcls, 1..=3),
    from_clients(ApiKey::AlterUserScramCredentials, 0..=0),
    from_clients(ApiKey::AlterClientQuotas, 0..=1),
    from_clients(ApiKey::CreatePartitions, 0..=3),
    from_clients(ApiKey::IncrementalAlterConfigs, 0..=1),
    from_clients(ApiKey::AlterConfigs, 0..=2),
    from_clients(ApiKey::AlterPartitionReassignments, 0..=1),
    from_clients(ApiKey::ListPartitionReassignments, 0..=0),
    from_clients(ApiKey::ElectLeaders, 0..=2),
    from_clients(ApiKey::UpdateFeatures, 0..=2),
    from_clients(ApiKey::UnregisterBroker, 0..=0),
    from_clients(ApiKey::UnregisterController, 0..=0),
];

const fn from_nodes(api_key: ApiKey, versions: RangeInclusive<i16>) -> Operation {
    Operation {
        is_between_nodes: true,
        ..from_clients(api_key, versions)
    }
}

const fn from_clients(api_key: ApiKey, versions: RangeInclusive<i16>) -> Operation {
    Operation {
        api_key,
        versions,
        is_between_nodes: false,
    }
}

pub(crate) fn decide(
    controller: &mut Controller,
    request: &Request,
    version: i16,
    voters: &VoterSet,
    context: &mut OpContext<'_>,
) -> Result<Outcome<Response>, Refusal> {
    match request {
        Request::BrokerRegistration(it) => controller.register_broker(it, context).map(general),
        Request::BrokerHeartbeat(it) => controller.broker_heartbeat(it, context).map(general),
        Request::ControllerRegistration(it) => controller.register_controller(it).map(general),
        Request::AllocateProducerIds(it) => controller.allocate_producer_ids(it).map(general),
        Request::AlterPartition(it) => controller.alter_partition(it, version).map(general),
        Request::AssignReplicasToDirs(it) => controller.assign_replicas_to_directories(it).map(general),
        Request::CreateTopics(it) => controller.create_topics(it, context).map(general),
        Request::DeleteTopics(it) => controller.delete_topics(it, version).map(general),
        Request::CreateAcls(it) => controller.create_acls(it, context).map(general),
        Request::DeleteAcls(it) => controller.delete_acls(it).map(general),
        Request::AlterUserScramCredentials(it) => controller.alter_scram_credentials(it).map(general),
        Request::AlterClientQuotas(it) => controller.alter_client_quotas(it).map(general),
        Request::CreatePartitions(it) => controller.create_partitions(it, context).map(general),
        Request::IncrementalAlterConfigs(it) => controller.incremental_alter_configs(it).map(general),
        Request::AlterConfigs(it) => controller.alter_configs(it).map(general),
        Request::AlterPartitionReassignments(it) => Ok(general(controller.alter_partition_reassignments(it))),
        Request::ListPartitionReassignments(it) => Ok(general(controller.list_partition_reassignments(it))),
        Request::ElectLeaders(it) => controller.elect_leaders(it).map(general),
        Request::UpdateFeatures(it) => {
            let voters: Vec<BrokerId> = voters.iter().map(|voter| voter.key.id).collect();
            controller.update_features(it, &voters).map(general)
        }
        Request::UnregisterBroker(it) => controller.unregister_broker(it).map(general),
        Request::UnregisterController(it) => controller.unregister_controller(it).map(general),
        _ => Err(Refusal::bare(ErrorCode::UnsupportedVersion)),
    }
}

pub(crate) fn find(api_key: ApiKey) -> Option<&'static Operation> {
    OPERATIONS.iter().find(|operation| operation.api_key == api_key)
}

/// Returns a response that fails all of `request`.
pub(crate) fn refused(request: &Request, version: i16, refusal: &Refusal) -> Option<Response> {
    raft::refused(request.api_key(), refusal.code)
        .or_else(|| request.refusal(version, refusal.code, refusal.message.as_deref()))
}

/// Whether a response says that the request must go to another controller. The request may still take effect, because
/// the next leader can commit the records of the previous one.
#[must_use]
pub fn is_not_controller(response: &Response) -> bool {
    let (not_leader, moved) = (ErrorCode::NotLeaderOrFollower.code(), ErrorCode::NotController.code());
    match response {
        Response::AddRaftVoter(it) => it.error_code == not_leader,
        Response::RemoveRaftVoter(it) => it.error_code == not_leader,
        Response::DescribeQuorum(it) => it
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .any(|it| it.error_code == not_leader),
        Response::BrokerRegistration(it) => it.error_code == moved,
        Response::BrokerHeartbeat(it) => it.error_code == moved,
        Response::ControllerRegistration(it) => it.error_code == moved,
        Response::AllocateProducerIds(it) => it.error_code == moved,
        Response::AlterPartition(it) => it.error_code == moved,
        Response::AssignReplicasToDirs(it) => it.error_code == moved,
        Response::AlterPartitionReassignments(it) => it.error_code == moved,
        Response::ListPartitionReassignments(it) => it.error_code == moved,
        Response::ElectLeaders(it) => it.error_code == moved,
        Response::UpdateFeatures(it) => it.error_code == moved,
        Response::UnregisterBroker(it) => it.error_code == moved,
        Response::UnregisterController(it) => it.error_code == moved,
        Response::CreateTopics(it) => it.topics.iter().any(|it| it.error_code == moved),
        Response::DeleteTopics(it) => it.responses.iter().any(|it| it.error_code == moved),
        Response::CreateAcls(it) => it.results.iter().any(|it| it.error_code == moved),
        Response::DeleteAcls(it) => it.filter_results.iter().any(|it| it.error_code == moved),
        Response::AlterUserScramCredentials(it) => it.results.iter().any(|it| it.error_code == moved),
        Response::AlterClientQuotas(it) => it.entries.iter().any(|it| it.error_code == moved),
        Response::CreatePartitions(it) => it.results.iter().any(|it| it.error_code == moved),
        Response::IncrementalAlterConfigs(it) => it.responses.iter().any(|it| it.error_code == moved),
        Response::AlterConfigs(it) => it.responses.iter().any(|it| it.error_code == moved),
        _ => false,
    }
}

pub(crate) fn not_controller() -> Refusal {
    Refusal::bare(ErrorCode::NotController)
}

/// The error for operations whose records could not be written.
pub(crate) fn disk_refused() -> Refusal {
    Refusal::new(ErrorCode::KafkaStorageError, "the controller cannot write to its disk")
}

fn general<R: Into<Response>>(outcome: Outcome<R>) -> Outcome<Response> {
    Outcome {
        records: outcome.records,
        response: outcome.response.into(),
    }
}
