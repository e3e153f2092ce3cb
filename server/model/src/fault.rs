//! Something that needs an operator's attention, in a cluster, a processor or a pipeline.
//!
//! A new fault gets a row in `fault/code.rs` and in `docs/reference/faults.md`. The rule that finds it belongs to the crate that has the
//! evidence, such as `monitor::health` or `deployment::faults`.

mod code;

use crate::{BrokerId, TopicPartition};
pub use code::FaultCode;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub code: FaultCode,
    pub impact: Impact,
    /// Continues a sentence that begins with the name of a processor or a pipeline. Empty for a fault of the cluster.
    pub condition: &'static str,
    /// The evidence, and the likely causes.
    pub detail: String,
    /// What to do.
    pub remedy: String,
    /// The nodes that cause it.
    pub nodes: Vec<BrokerId>,
    pub partitions: Vec<TopicPartition>,
}

/// The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    /// Requests fail, readers are stuck, or a task gives no results. That probably lasts until somebody acts.
    Stalled,
    /// Results lack records, or the cluster has less margin for the next failure.
    Degraded,
    /// The work continues by itself.
    Delayed,
}

impl Fault {
    #[must_use]
    pub fn of_cluster(code: FaultCode, detail: String, remedy: impl Into<String>) -> Self {
        let impact = if code.is_outage() {
            Impact::Stalled
        } else {
            Impact::Degraded
        };
        Fault::of_processor(code, impact, "", detail, remedy)
    }

    /// Also for a pipeline.
    #[must_use]
    pub fn of_processor(
        code: FaultCode,
        impact: Impact,
        condition: &'static str,
        detail: String,
        remedy: impl Into<String>,
    ) -> Self {
        Fault {
            code,
            impact,
            condition,
            detail,
            remedy: remedy.into(),
            nodes: Vec::new(),
            partitions: Vec::new(),
        }
    }

    #[must_use]
    pub fn caused_by(mut self, nodes: &[BrokerId]) -> Self {
        self.nodes = nodes.to_vec();
        self
    }

    #[must_use]
    pub fn affecting(mut self, partitions: Vec<TopicPartition>) -> Self {
        // A full disk lists the partitions whose writes fail.
        if self.code == FaultCode::FullDisk && !partitions.is_empty() {
            self.impact = Impact::Stalled;
        }

        self.partitions = partitions;
        self
    }
}

/// `broker 1` or `brokers 1, 2`, for the text of a fault.
#[must_use]
pub fn brokers<'a>(ids: impl IntoIterator<Item = &'a BrokerId>) -> String {
    let shown: Vec<String> = ids.into_iter().map(ToString::to_string).collect();
    format!("broker{} {}", if shown.len() == 1 { "" } else { "s" }, shown.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PartitionIndex, TopicName};

    #[test]
    fn a_full_disk_is_an_outage_only_while_writes_to_it_fail() {
        let orders = TopicName::new("orders").unwrap().partition(PartitionIndex::new(0));
        let impact = |code, partitions| Fault::of_cluster(code, String::new(), "").affecting(partitions).impact;

        assert_eq!(impact(FaultCode::FullDisk, Vec::new()), Impact::Degraded);
        assert_eq!(impact(FaultCode::FullDisk, vec![orders.clone()]), Impact::Stalled);
        assert_eq!(impact(FaultCode::CorruptRecords, vec![orders]), Impact::Degraded);
        assert_eq!(impact(FaultCode::NoQuorum, Vec::new()), Impact::Stalled);
    }
}
