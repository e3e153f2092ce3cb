//! Validates records before they are appended (`validation`). The producer gets per-record errors (KIP-467).

use crate::batch::Batch;
use crate::columns::ColumnsError;
use crate::error::{Rejection, Trap};
use crate::keying;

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
