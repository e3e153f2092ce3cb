//! The record formats of Kafka's internal logs and files.

pub mod control;
pub mod group_coordinator;
pub mod metadata;
pub mod prefixed;
pub mod raft;
pub mod share_coordinator;
pub mod storage;
pub mod transaction_coordinator;

mod framed;
