//! Decides which replicas move, so that a dead broker is replaced and all brokers carry the same share.
//!
//! [`plan_healing`] and [`plan_balance`] are functions of a [`Cluster`]. A [`Planner`] adds what takes time to know: which
//! brokers are dead, and which moves make no progress. The moves are ordinary reassignments (KIP-455).

mod cluster;
mod obstacle;
mod plan;
mod planner;
#[cfg(test)]
mod tests;

pub use cluster::{Broker, Cluster, Disk, Partition};
pub use obstacle::Obstacle;
pub use plan::{Limits, Move, Plan, Reason, plan_balance, plan_healing};
pub use planner::{Mode, Planner, Round, Settings};
