//! The parameter `isolation_level` of the routes that read records.

use client::Isolation;
use serde::Deserialize;
use utoipa::ToSchema;

/// `read_committed` hides the records of aborted transactions, and ends where the oldest open transaction starts.
/// `read_uncommitted` returns all records.
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum IsolationLevel {
    #[default]
    ReadCommitted,
    ReadUncommitted,
}

pub fn isolation(wanted: Option<IsolationLevel>) -> Isolation {
    match wanted.unwrap_or_default() {
        IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
        IsolationLevel::ReadUncommitted => Isolation::ReadUncommitted,
    }
}
