//! The authorization point for requests between nodes.

use model::ErrorCode;

use crate::dispatch::RequestContext;

/// Checks that the sender may act as a node of this cluster (Kafka's `CLUSTER_ACTION`). Every request between nodes
/// passes this call.
///
/// # Errors
/// The error code for the response. Access control lists are not enforced, so every sender is allowed.
pub fn authorize_cluster_action(_context: &RequestContext) -> Result<(), ErrorCode> {
    Ok(())
}
