//! Validates records before they are appended (`validation`). The producer gets per-record errors (KIP-467).

use model::TopicName;

use crate::batch::Batch;
use crate::columns::ColumnsError;
use crate::error::{Rejection, Trap};
use crate::keying;

/// An empty topic that is created before the cluster's first validator is bound. A starting broker sees it in the
/// metadata, and so knows whether it must read the bindings before it accepts writes.
pub const VALIDATORS_TOPIC: &str = "__millstream_validators";

/// The cluster's own topics must stay writable, so that a validator can be loaded, replaced and unbound.
#[must_use]
pub fn can_have_validator(topic: &TopicName) -> bool {
    !topic.as_str().starts_with("__millstream_") && topic.as_str() != "__consumer_offsets"
}

/// Rejects rows that must not be appended to a topic.
pub trait Validator: Send {
    /// # Errors
    /// If the plugin traps or returns an invalid reply.
    fn validate(&mut self, topic: &str, rows: &Batch) -> Result<Vec<Rejection>, Trap>;
}

/// Every rejection names a row of the batch.
///
/// # Errors
/// If one does not.
pub fn check_rejections(rejections: &[Rejection], rows: usize) -> Result<(), ColumnsError> {
    keying::check_rejections(rejections, rows)
}
