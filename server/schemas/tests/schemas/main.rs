//! Tests of the formats and the store, through the crate's public interface.

#![allow(
    clippy::unwrap_used,
    reason = "the helpers of tests are not covered by the exception for tests"
)]

mod debezium;
mod evolution;
mod hostile;
mod ledger;
mod limits;
mod plain_form;
mod recorded;
mod subjects;
mod topic;
mod validity;
