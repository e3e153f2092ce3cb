//! The APIs that the active controller decides. Each has one row here.

mod refusals;

use std::ops::RangeInclusive;

use metadata::{Controller, OpContext, Outcome, Refusal};
use model::ErrorCode;
use protocol::messages::allocate_producer_ids_response::AllocateProducerIdsResponse;
use protocol::messages::alter_partition_reassignments_response::AlterPartitionReassignmentsResponse;
use protocol::messages::alter_partition_response::AlterPartitionResponse;
use protocol::messages::assign_replicas_to_dirs_response::AssignReplicasToDirsResponse;
use protocol::messages::broker_heartbeat_response::BrokerHeartbeatResponse;
use protocol::messages::broker_registration_response::BrokerRegistrationResponse;
use protocol::messages::controller_registration_response::ControllerRegistrationResponse;
use protocol::messages::describe_quorum_response::DescribeQuorumResponse;
use protocol::messages::list_partition_reassignments_response::ListPartitionReassignmentsResponse;
use protocol::messages::unregister_broker_response::UnregisterBrokerResponse;
use protocol::{ApiKey, Request, Response};

use refusals::WireRefusal;

pub(crate) struct Operation {
    pub(crate) api_key: ApiKey,
    pub(crate) versions: RangeInclusive<i16>,
    /// Whether only nodes of the cluster may send the request.
    pub(crate) is_between_nodes: bool,
    pub(crate) decide: fn(&mut Controller, &mut Input<'_>) -> Result<Outcome<Response>, Refusal>,
    /// Builds the response that fails the whole request.
    refuse: fn(&Request, WireRefusal) -> Option<Response>,
    /// Recognises such a response by its code.
    has_error: fn(&Response, i16) -> bool,
}

pub(crate) struct Input<'a> {
    pub(crate) request: &'a Request,
    pub(crate) version: i16,
    pub(crate) context: OpContext<'a>,
}

pub(crate) const OPERATIONS: &[Operation] = &[
    Operation {
        api_key: ApiKey::BrokerRegistration,
        versions: 0..=4,
        is_between_nodes: true,
        decide: |controller, input| match input.request {
            Request::BrokerRegistration(request) => controller.register_broker(request, &input.context).map(general),
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(BrokerRegistrationResponse {
                error_code: refusal.code,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::BrokerRegistration(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::BrokerHeartbeat,
        versions: 0..=2,
        is_between_nodes: true,
        decide: |controller, input| match input.request {
            Request::BrokerHeartbeat(request) => controller.broker_heartbeat(request, &input.context).map(general),
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(BrokerHeartbeatResponse {
                error_code: refusal.code,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::BrokerHeartbeat(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::ControllerRegistration,
        versions: 0..=0,
        is_between_nodes: true,
        decide: |controller, input| match input.request {
            Request::ControllerRegistration(request) => controller.register_controller(request).map(general),
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(ControllerRegistrationResponse {
                error_code: refusal.code,
                error_message: refusal.message,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::ControllerRegistration(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::AllocateProducerIds,
        versions: 0..=0,
        is_between_nodes: true,
        decide: |controller, input| match input.request {
            Request::AllocateProducerIds(request) => controller.allocate_producer_ids(request).map(general),
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(AllocateProducerIdsResponse {
                error_code: refusal.code,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::AllocateProducerIds(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::AlterPartition,
        versions: 2..=3,
        is_between_nodes: true,
        decide: |controller, input| match input.request {
            Request::AlterPartition(request) => controller.alter_partition(request, input.version).map(general),
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(AlterPartitionResponse {
                error_code: refusal.code,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::AlterPartition(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::AssignReplicasToDirs,
        versions: 0..=0,
        is_between_nodes: true,
        decide: |controller, input| match input.request {
            Request::AssignReplicasToDirs(request) => controller.assign_replicas_to_directories(request).map(general),
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(AssignReplicasToDirsResponse {
                error_code: refusal.code,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::AssignReplicasToDirs(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::CreateTopics,
        versions: 2..=7,
        is_between_nodes: false,
        decide: |controller, input| match input.request {
            Request::CreateTopics(request) => controller.create_topics(request, &mut input.context).map(general),
            _ => Err(unsupported()),
        },
        refuse: refusals::create_topics,
        has_error: |response, code| {
            let Response::CreateTopics(it) = response else {
                return false;
            };
            it.topics.iter().any(|it| it.error_code == code)
        },
    },
    Operation {
        api_key: ApiKey::DeleteTopics,
        versions: 1..=6,
        is_between_nodes: false,
        decide: |controller, input| match input.request {
            Request::DeleteTopics(request) => controller.delete_topics(request, input.version).map(general),
            _ => Err(unsupported()),
        },
        refuse: refusals::delete_topics,
        has_error: |response, code| {
            let Response::DeleteTopics(it) = response else {
                return false;
            };
            it.responses.iter().any(|it| it.error_code == code)
        },
    },
    Operation {
        api_key: ApiKey::CreatePartitions,
        versions: 0..=3,
        is_between_nodes: false,
        decide: |controller, input| match input.request {
            Request::CreatePartitions(request) => {
                controller.create_partitions(request, &mut input.context).map(general)
            }
            _ => Err(unsupported()),
        },
        refuse: refusals::create_partitions,
        has_error: |response, code| {
            let Response::CreatePartitions(it) = response else {
                return false;
            };
            it.results.iter().any(|it| it.error_code == code)
        },
    },
    Operation {
        api_key: ApiKey::IncrementalAlterConfigs,
        versions: 0..=1,
        is_between_nodes: false,
        decide: |controller, input| match input.request {
            Request::IncrementalAlterConfigs(request) => controller.incremental_alter_configs(request).map(general),
            _ => Err(unsupported()),
        },
        refuse: refusals::incremental_alter_configs,
        has_error: |response, code| {
            let Response::IncrementalAlterConfigs(it) = response else {
                return false;
            };
            it.responses.iter().any(|it| it.error_code == code)
        },
    },
    Operation {
        api_key: ApiKey::AlterPartitionReassignments,
        versions: 0..=1,
        is_between_nodes: false,
        decide: |controller, input| match input.request {
            Request::AlterPartitionReassignments(request) => {
                Ok(general(controller.alter_partition_reassignments(request)))
            }
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(AlterPartitionReassignmentsResponse {
                error_code: refusal.code,
                error_message: refusal.message,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::AlterPartitionReassignments(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::ListPartitionReassignments,
        versions: 0..=0,
        is_between_nodes: false,
        decide: |controller, input| match input.request {
            Request::ListPartitionReassignments(request) => {
                Ok(general(controller.list_partition_reassignments(request)))
            }
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(ListPartitionReassignmentsResponse {
                error_code: refusal.code,
                error_message: refusal.message,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::ListPartitionReassignments(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::ElectLeaders,
        versions: 0..=2,
        is_between_nodes: false,
        decide: |controller, input| match input.request {
            Request::ElectLeaders(request) => controller.elect_leaders(request).map(general),
            _ => Err(unsupported()),
        },
        refuse: refusals::elect_leaders,
        has_error: |response, code| {
            let Response::ElectLeaders(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
    Operation {
        api_key: ApiKey::UnregisterBroker,
        versions: 0..=0,
        is_between_nodes: false,
        decide: |controller, input| match input.request {
            Request::UnregisterBroker(request) => controller.unregister_broker(request).map(general),
            _ => Err(unsupported()),
        },
        refuse: |_, refusal| {
            Some(Response::from(UnregisterBrokerResponse {
                error_code: refusal.code,
                error_message: refusal.message,
                ..Default::default()
            }))
        },
        has_error: |response, code| {
            let Response::UnregisterBroker(it) = response else {
                return false;
            };
            it.error_code == code
        },
    },
];

pub(crate) fn find(api_key: ApiKey) -> Option<&'static Operation> {
    OPERATIONS.iter().find(|operation| operation.api_key == api_key)
}

/// Returns a response that fails all of `request`, or `None` if the quorum does not handle the API.
pub(crate) fn refused(request: &Request, version: i16, refusal: &Refusal) -> Option<Response> {
    let (code, message) = (refusal.code.code(), refusal.message.as_ref().map(Into::into));
    match (find(request.api_key()), request) {
        (Some(operation), _) => (operation.refuse)(request, WireRefusal { code, message, version }),
        (None, Request::DescribeQuorum(_)) => Some(Response::from(DescribeQuorumResponse {
            error_code: code,
            error_message: message,
            ..Default::default()
        })),
        (None, _) => raft::refused(request.api_key(), refusal.code),
    }
}

/// Whether a response says that the request must go to another controller. The request may still take effect, because
/// the next leader can commit the records of the previous one.
#[must_use]
pub fn is_not_controller(response: &Response) -> bool {
    let not_leader = ErrorCode::NotLeaderOrFollower.code();
    match response {
        Response::AddRaftVoter(it) => it.error_code == not_leader,
        Response::RemoveRaftVoter(it) => it.error_code == not_leader,
        Response::DescribeQuorum(it) => it
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .any(|it| it.error_code == not_leader),
        _ => find(response.api_key()).is_some_and(|it| (it.has_error)(response, ErrorCode::NotController.code())),
    }
}

pub(crate) fn not_controller() -> Refusal {
    Refusal {
        code: ErrorCode::NotController,
        message: None,
    }
}

/// The error for operations whose records could not be written.
pub(crate) fn disk_refused() -> Refusal {
    Refusal {
        code: ErrorCode::KafkaStorageError,
        message: Some("the controller cannot write to its disk".to_owned()),
    }
}

fn unsupported() -> Refusal {
    Refusal {
        code: ErrorCode::UnsupportedVersion,
        message: None,
    }
}

fn general<R: Into<Response>>(outcome: Outcome<R>) -> Outcome<Response> {
    Outcome {
        records: outcome.records,
        response: outcome.response.into(),
    }
}
