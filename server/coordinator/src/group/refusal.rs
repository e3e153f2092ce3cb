//! The error responses of a group coordinator.

use model::ErrorCode;
use protocol::messages::leave_group_response::LeaveGroupResponse;
use protocol::messages::offset_delete_response::OffsetDeleteResponse;
use protocol::{Request, Response};

/// Fails a whole request, as while a partition is loading or led elsewhere. Heartbeats succeed during loading, because membership
/// cannot be checked yet.
///
/// # Panics
/// If the request is not for a group coordinator.
#[must_use]
pub fn refusal(request: &Request, version: i16, error: ErrorCode) -> Response {
    let error = match (request, error) {
        (Request::Heartbeat(_), ErrorCode::CoordinatorLoadInProgress) => ErrorCode::None,
        _ => error,
    };
    request
        .refusal(version, error, None)
        .expect("each group API has a refusal")
}

/// Converts the prepared response of a failed write to an error response.
pub(super) fn fail(response: Response, error: ErrorCode) -> Response {
    let error_code = error.code();
    match response {
        Response::LeaveGroup(_) => LeaveGroupResponse {
            error_code,
            ..LeaveGroupResponse::default()
        }
        .into(),
        Response::OffsetCommit(mut response) => {
            for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.error_code = error_code;
            }
            response.into()
        }
        Response::OffsetDelete(_) => OffsetDeleteResponse {
            error_code,
            ..OffsetDeleteResponse::default()
        }
        .into(),
        Response::DeleteGroups(mut response) => {
            for result in &mut response.results {
                result.error_code = error_code;
            }
            response.into()
        }
        other => other,
    }
}

/// Append errors concern the coordinator's partition, not the client's topics. Transient errors become
/// COORDINATOR_NOT_AVAILABLE. Errors that require a new coordinator lookup become NOT_COORDINATOR.
pub(super) fn append_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize => {
            ErrorCode::UnknownServerError
        }
        other => other,
    }
}
