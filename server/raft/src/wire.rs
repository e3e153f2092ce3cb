//! Converts between the quorum's messages and Kafka's requests and responses.

mod read_request;
mod read_response;
mod stamp;
mod write_request;
mod write_response;

use std::ops::RangeInclusive;

use model::ErrorCode;
use protocol::{ApiKey, Response};

use crate::message::{Body, Reply};
pub(crate) use read_request::read_request;
pub(crate) use read_response::read_response;
pub(crate) use stamp::{stamp_of_request, stamp_of_response, stamp_request, stamp_response};
pub(crate) use write_request::write_request;
pub(crate) use write_response::write_response;

/// The APIs that [`crate::Raft::on_request`] handles.
pub const APIS: [(ApiKey, RangeInclusive<i16>); 8] = [
    (ApiKey::Fetch, 13..=18),
    (ApiKey::Vote, 0..=2),
    (ApiKey::BeginQuorumEpoch, 0..=1),
    (ApiKey::EndQuorumEpoch, 0..=1),
    (ApiKey::FetchSnapshot, 0..=1),
    (ApiKey::AddRaftVoter, 0..=1),
    (ApiKey::RemoveRaftVoter, 0..=0),
    (ApiKey::UpdateRaftVoter, 0..=0),
];

/// The response that fails a whole request, in any version. `None` if the API is not one of the [`APIS`].
#[must_use]
pub fn refused(api_key: ApiKey, code: ErrorCode) -> Option<Response> {
    write_response(api_key, 0, Reply::bare(code, Body::None))
}
