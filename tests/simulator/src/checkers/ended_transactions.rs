//! After the faults have ended, no transaction stays open, each id commits a new one, and the processor catches up.

use std::collections::BTreeMap;

use model::{BrokerId, Offset, PartitionIndex};
use replication::PartitionState;

use super::Checkers;
use crate::scenario::{Scenario, TOPIC};
use crate::transactions::IDS;
use crate::transactions::processor::INPUT;

/// The state at the time of healing.
pub(crate) struct EndedTransactions {
    ends: BTreeMap<PartitionIndex, Offset>,
    commits: BTreeMap<&'static str, usize>,
}

impl EndedTransactions {
    pub(crate) fn since(checkers: &Checkers) -> Self {
        EndedTransactions {
            ends: checkers.records.iter().map(|(index, it)| (*index, it.end)).collect(),
            commits: checkers.acknowledged_commits.last.clone(),
        }
    }

    /// Returns what is still missing. Nothing is if a dead node keeps a partition from committing.
    pub(crate) fn check(&self, checkers: &Checkers, scenario: &Scenario, dead: Option<BrokerId>) -> Result<(), String> {
        let topic = checkers.image.topics.by_name(TOPIC).ok_or("the topic is not created")?;
        let can_commit = topic.partitions.values().all(|it| {
            let live = it.replicas.iter().filter(|id| Some(**id) != dead);
            it.leader.is_some() && live.count() >= PartitionState::of(it, scenario.in_sync_min).in_sync_min
        });
        if !scenario.transacts || !can_commit {
            return Ok(());
        }
        for (index, end) in &self.ends {
            let stable = checkers.records[index].history.stable();
            if stable < *end {
                return Err(format!("the transaction at {stable} of partition {index} stays open"));
            }
            if *index == INPUT && checkers.results.has_pending_below(*end) {
                return Err("the processor does not catch up".to_owned());
            }
        }
        let last = &checkers.acknowledged_commits.last;
        match IDS.iter().find(|id| last.get(*id) == self.commits.get(*id)) {
            Some(id) => Err(format!("producer {id} does not commit")),
            None => Ok(()),
        }
    }
}
