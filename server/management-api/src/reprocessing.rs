//! Routes to process an input again, to try a new version beside the current one, and to go back.
//!
//! Each change holds the deployment lock, and orders its steps so that repeating an interrupted request completes it.

pub(super) mod comparison;
pub(super) mod replay;
pub(super) mod rollback;
pub(super) mod shadow;
