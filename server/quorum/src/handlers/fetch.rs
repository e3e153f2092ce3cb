//! Fetch 4–18 on a controller. As in Kafka, every version is offered and needs ClusterAction, but only those with topic ids can name
//! the metadata log. `raft` answers these.

use std::ops::RangeInclusive;

use model::ErrorCode;
use protocol::{Request, Response};

pub(crate) const VERSIONS: RangeInclusive<i16> = 4..=18;
pub(crate) const FIRST_WITH_TOPIC_IDS: i16 = 13;

/// Fails the whole request. The oldest versions have no code for that, so all before topic ids repeat it for each partition.
pub(crate) fn refusal(request: &Request, version: i16, code: ErrorCode) -> Option<Response> {
    let mut refusal = request.refusal(version, code, None)?;
    if let Response::Fetch(response) = &mut refusal {
        response.error_code = code.code();
        if version >= FIRST_WITH_TOPIC_IDS {
            response.responses.clear();
        }
    }
    Some(refusal)
}
