//! The routes under `/api/v1/stats`. They answer from the monitor's samples.

pub(super) mod groups;
mod listing;
pub(super) mod overview;
pub(super) mod processors;
pub(super) mod topics;
