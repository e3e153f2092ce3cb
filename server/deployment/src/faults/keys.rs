//! Finds keys whose records go to several tasks, from the [samples](crate::tally::KeySample) of all tasks.

use std::collections::BTreeMap;

use model::{Fault, FaultCode};

use super::{FINDS_NO_PARTNERS, incomplete};
use crate::operation::JoinSpec;
use crate::running::{ProcessorStatus, TaskStatus};
use crate::stage::StateAction;
use crate::tally::{Partitioner, TaskPartition};

/// Two partitioners rarely agree on this many keys.
const PLACED_KEYS_MIN: usize = 12;
const COMPARED_KEYS_MIN: usize = 3;

impl ProcessorStatus {
    pub(super) fn split_keys(&self) -> Option<Fault> {
        let inputs = Vec::from_iter(self.deployed.deployment.inputs().map(|it| it.as_str()));
        let is_misplaced = |side: &usize| {
            self.placed(*side, Partitioner::Java).1 > 0 || self.outlier(*side, Partitioner::Java).is_some()
        };
        let misplaced = Vec::from_iter((0..inputs.len()).filter(is_misplaced));
        let other_side = || match misplaced[..] {
            // The join of a pipeline has only one input.
            [side] if inputs.len() == 2 && self.placed(1 - side, Partitioner::Java).0 >= PLACED_KEYS_MIN => {
                Some(format!(
                    "{} partitions keys as Kafka's Java client does, and {} uses other partitions.",
                    inputs[1 - side],
                    inputs[side]
                ))
            }
            _ => None,
        };
        let mixed = || (0..inputs.len()).find_map(|side| self.mixed_partitioners(side, inputs[side]));
        // A misplaced key is split only if another producer writes it to its usual partition.
        let (condition, detail) = match self.shared_key(&inputs) {
            Some(detail) => ("gets the records of one key in several partitions", detail),
            None => (
                "may get the records of one key in several partitions",
                other_side().or_else(mixed)?,
            ),
        };
        let to_copy = Vec::from_iter(misplaced.iter().map(|side| inputs[*side])).join(" and ");
        Some(incomplete(
            FaultCode::SplitKeys,
            condition,
            format!(
                "{detail} Each partition has its own state, so a key that is in several has partial results. The usual causes are added partitions, \
                 a module that chooses the key, and different partitioners: librdkafka uses CRC32, and Java murmur2."
            ),
            &format!(
                "Copy {to_copy} with another processor: `--rekey FIELD` if the module chooses the key, otherwise `--repartition`. \
                 Then deploy a new processor that reads the copy."
            ),
        ))
    }

    /// The first side of each key finds no partner, so the counts of a table-table join say nothing.
    pub(super) fn disjoint_tables(&self) -> Option<Fault> {
        if self.joins_rows() {
            return self.rows_without_partners();
        }

        let tallies = || self.tasks.iter().map(|task| &task.tally);
        let [left, right]: [usize; 2] = [0, 1].map(|side| tallies().map(|it| it.keys[side].keys().len()).sum());
        let is_disjoint = matches!(self.operation().join, Some(JoinSpec::TableTable { .. }))
            && left.min(right) > 0
            && left.max(right) >= COMPARED_KEYS_MIN
            && !tallies().any(|it| it.has_found_partner);
        is_disjoint.then(|| {
            let detail = "Both tables have records, but no key has been in both.".to_owned();
            let remedy = "Check that both topics write their keys alike, for example without quotes.";
            incomplete(FaultCode::UnmatchedRecords, "may find no partners", detail, remedy)
        })
    }

    fn joins_rows(&self) -> bool {
        let state = self
            .deployed
            .deployment
            .stage
            .as_ref()
            .and_then(|stage| stage.state.as_ref());
        state.is_some_and(|state| matches!(state.action, StateAction::JoinRows(_)))
    }

    fn rows_without_partners(&self) -> Option<Fault> {
        let changes = self.records().read();
        if changes <= COMPARED_KEYS_MIN as u64 || self.tasks.iter().any(|task| task.tally.has_found_partner) {
            return None;
        }

        let detail = format!("The join has had {changes} changes, and no row has found a partner.");
        let remedy = "Check that `on` gives the keys as the joined topic has them. For keys such as `{\"id\": 1}`, give the join \
                      `key: key_json.id`.";
        Some(incomplete(
            FaultCode::UnmatchedRecords,
            FINDS_NO_PARTNERS,
            detail,
            remedy,
        ))
    }

    fn shared_key(&self, inputs: &[&str]) -> Option<String> {
        let mut partitions = BTreeMap::new();
        for task in &self.tasks {
            for (sample, input) in task.tally.keys.iter().zip(inputs) {
                for key in sample.keys() {
                    let (one, first) = *partitions.entry(*key).or_insert((input, task.partition));
                    if first != task.partition {
                        let second = task.partition;
                        return Some(format!(
                            "The same key is in partition {first} of {one} and in partition {second} of {input}."
                        ));
                    }
                }
            }
        }
        None
    }

    /// Finds a few keys from a second producer, which the samples are unlikely to hold.
    fn mixed_partitioners(&self, side: usize, input: &str) -> Option<String> {
        let usual = Partitioner::ALL.into_iter().find(|it| {
            let (placed, misplaced) = self.placed(side, *it);
            placed >= PLACED_KEYS_MIN + 3 * misplaced
        })?;
        let client = match usual {
            Partitioner::Java => "Kafka's Java client",
            Partitioner::Librdkafka => "librdkafka",
        };
        Some(format!(
            "{input} partitions most keys as {client} does, but partition {} has a key that this client writes to another one.",
            self.outlier(side, usual)?.partition
        ))
    }

    /// How many sampled keys are where a partitioner puts them, and how many are not.
    fn placed(&self, side: usize, partitioner: Partitioner) -> (usize, usize) {
        let keys = self.tasks.iter().flat_map(|task| {
            let keys = task.tally.keys[side].keys().iter();
            keys.map(move |key| key.is_placed_by(partitioner, self.task_partition(task)))
        });
        let placed = keys.clone().filter(|is_placed| *is_placed).count();
        (placed, keys.count() - placed)
    }

    fn outlier(&self, side: usize, partitioner: Partitioner) -> Option<&TaskStatus> {
        let has_outlier =
            |task: &&TaskStatus| task.tally.keys[side].has_outlier(partitioner, self.task_partition(task));
        self.tasks.iter().find(has_outlier)
    }

    fn task_partition(&self, task: &TaskStatus) -> TaskPartition {
        TaskPartition {
            index: task.partition,
            count: u32::try_from(self.tasks.len()).unwrap_or(u32::MAX),
        }
    }
}
