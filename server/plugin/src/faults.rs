//! The rules that find a processor's faults in the status of its tasks. Each fault says what is wrong and what to do.

use std::collections::BTreeMap;

use model::Timestamp;
use serde::{Deserialize, Serialize};

use crate::operation::{JoinSpec, TimeSource};
use crate::running::{ProcessorStatus, TaskPhase};
use crate::tally::RecordCounts;

/// Fewer records than this are no fault, whatever their share.
const RECORDS_MIN: u64 = 10;
const SKIPPED_PERCENT_MIN: u64 = 5;
/// Many joins expect most records to have no partner.
const UNMATCHED_PERCENT_MIN: u64 = 90;
const DELETION_SHOWN_MS: i64 = 86_400_000;
/// Another partitioner rarely agrees with murmur2 on this many keys.
const PLACED_KEYS_MIN: usize = 12;

/// Something that a deployment intends, although it is usually a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Allowance {
    Late,
    Unmatched,
    WithoutKey,
    Rejected,
    SplitKeys,
    Loop,
}

impl Allowance {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Allowance::Late => "late",
            Allowance::Unmatched => "unmatched",
            Allowance::WithoutKey => "without_key",
            Allowance::Rejected => "rejected",
            Allowance::SplitKeys => "split_keys",
            Allowance::Loop => "loop",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub code: &'static str,
    pub impact: Impact,
    /// Continues a sentence that begins with the processor's name.
    pub condition: &'static str,
    pub detail: String,
    pub remedy: String,
}

/// The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    /// A task gives no results until somebody acts.
    Stalled,
    /// The results lack records.
    Incomplete,
    /// A task continues by itself.
    Delayed,
}

impl ProcessorStatus {
    /// The worst fault of a task, then the faults of the records.
    #[must_use]
    pub fn faults(&self, now: Timestamp) -> Vec<Fault> {
        self.task_fault().into_iter().chain(self.record_faults(now)).collect()
    }

    /// The reasons why the results lack records.
    #[must_use]
    pub fn record_faults(&self, now: Timestamp) -> Vec<Fault> {
        let tallies = self.tasks.iter().map(|task| task.tally.recent());
        let recent = tallies.fold(RecordCounts::default(), RecordCounts::plus);
        let found = [
            (Allowance::SplitKeys, self.split_keys()),
            (Allowance::Late, self.late(recent)),
            (Allowance::Unmatched, self.unmatched(recent)),
            (Allowance::WithoutKey, self.without_key(recent)),
            (Allowance::Rejected, self.rejected(recent)),
        ];
        let mut faults = Vec::from_iter(self.deleted_unread(now));
        for (allowance, fault) in found {
            if let Some(mut fault) = fault.filter(|_| !self.deployed.deployment.allow.contains(&allowance)) {
                fault.remedy += &format!(" If this is intended, deploy with `--allow {}`.", allowance.name());
                faults.push(fault);
            }
        }
        faults
    }

    /// The counts of all tasks.
    #[must_use]
    pub fn records(&self) -> RecordCounts {
        let counts = self.tasks.iter().map(|task| task.tally.counts);
        counts.fold(RecordCounts::default(), RecordCounts::plus)
    }

    fn task_fault(&self) -> Option<Fault> {
        let faults = self.tasks.iter().filter_map(|task| {
            let (code, impact, condition, reason, remedy) = match &task.phase {
                TaskPhase::Stopped { reason } => (
                    "processor_failed",
                    Impact::Stalled,
                    "has stopped",
                    reason.as_str(),
                    "Remove the cause, then resume the processor.",
                ),
                _ if self.deployed.deployment.paused => return None,
                TaskPhase::BackingOff { reason } => (
                    "processor_retrying",
                    Impact::Delayed,
                    "is retrying",
                    reason.as_str(),
                    "It continues by itself when the cause is gone.",
                ),
                TaskPhase::Running if task.is_rejecting => (
                    "processor_rejecting",
                    Impact::Stalled,
                    "rejects its rows",
                    task.last_rejection
                        .as_deref()
                        .unwrap_or("all recent rows were rejected"),
                    "Correct its configuration or its input, then redrive the dead letters.",
                ),
                _ => return None,
            };
            Some(Fault {
                code,
                impact,
                condition,
                detail: format!("Partition {}: {reason}.", task.partition),
                remedy: remedy.to_owned(),
            })
        });
        faults.min_by_key(|fault| (fault.impact, fault.code))
    }

    fn deleted_unread(&self, now: Timestamp) -> Option<Fault> {
        let latest_ms = self.tasks.iter().filter_map(|task| task.tally.deleted_at_ms).max()?;
        (now.millis().saturating_sub(latest_ms) < DELETION_SHOWN_MS).then(|| {
            let count = self.records().deleted_unread;
            incomplete(
                "deleted_unread",
                "has missed records",
                format!("In total, {count} of its input records were deleted before it read them. The results lack them."),
                "Raise the input's retention, or keep the processor's lag lower. This fault ends 24 hours after the last loss.",
            )
        })
    }

    fn split_keys(&self) -> Option<Fault> {
        let inputs = Vec::from_iter(self.deployed.deployment.inputs());
        let (mut places, mut split) = (BTreeMap::new(), None);
        // By input: the sampled keys, and those that are not where murmur2 puts them.
        let mut placed = [(0, 0); 2];
        for task in &self.tasks {
            for (side, sample) in task.tally.keys.iter().enumerate().take(inputs.len()) {
                for key in sample.keys() {
                    placed[side].0 += 1;
                    placed[side].1 += usize::from(!key.belongs_in(task.partition, self.tasks.len()));
                    let first = *places.entry(*key).or_insert((side, task.partition));
                    split = split.or((first.1 != task.partition).then_some([first, (side, task.partition)]));
                }
            }
        }
        let misplaced = Vec::from_iter((0..inputs.len()).filter(|side| placed[*side].1 > 0));
        let detail = match (split, &misplaced[..]) {
            (Some([(one, first), (other, second)]), _) => format!(
                "The same key is in partition {first} of {} and in partition {second} of {}.",
                inputs[one], inputs[other]
            ),
            (None, &[side]) if placed[1 - side].0 >= PLACED_KEYS_MIN => format!(
                "{} places keys as Kafka's Java client does, and {} uses other partitions.",
                inputs[1 - side],
                inputs[side]
            ),
            _ => return None,
        };
        let to_copy = Vec::from_iter(misplaced.iter().map(|side| inputs[*side].as_str())).join(" and ");
        Some(incomplete(
            "split_keys",
            "gets the records of one key in several partitions",
            format!(
                "{detail} Each partition has its own state, so results are partial. The usual causes are added partitions, \
                 a module that chooses the key, and different partitioners: librdkafka uses CRC32, and Java murmur2."
            ),
            &format!(
                "Copy {to_copy} with a `--repartition` processor, or with `--rekey FIELD` if the module chooses the key. \
                 Then deploy a new processor that reads the copy."
            ),
        ))
    }

    fn late(&self, recent: RecordCounts) -> Option<Fault> {
        let share = share(recent.late, recent.read(), SKIPPED_PERCENT_MIN)?;
        let cause = match self.deployed.deployment.operation.time {
            TimeSource::Field(_) => "A rekey, a redrive, a slow producer or a wrong time field can cause this.",
            _ => "A rekey, a redrive, a slow producer or a wrong clock can cause this.",
        };
        Some(incomplete(
            "late_records",
            "gets records too late",
            format!("{share} arrived after the grace period or history had passed. {cause}"),
            "The processor's log shows which. Deploy a new processor with a longer grace period or history.",
        ))
    }

    fn unmatched(&self, recent: RecordCounts) -> Option<Fault> {
        let joined = recent.used.saturating_sub(recent.table_updates);
        let share = share(
            recent.unmatched,
            recent.unmatched.saturating_add(joined),
            UNMATCHED_PERCENT_MIN,
        )?;
        let remedy = match self.deployed.deployment.operation.join.as_ref()? {
            JoinSpec::StreamTable { .. } => {
                "Check that both topics write their keys alike. Check their times too: both are read in time order, so old \
                 records miss a table that was loaded after them."
            }
            _ => {
                "Check that both topics write their keys alike, and that `before` and `after` cover the time between partners."
            }
        };
        let detail = format!("{share} of the stream found no partner.");
        Some(incomplete("unmatched_records", "finds few partners", detail, remedy))
    }

    fn without_key(&self, recent: RecordCounts) -> Option<Fault> {
        let share = share(recent.without_key, recent.read(), SKIPPED_PERCENT_MIN).filter(|_| !self.is_rejecting())?;
        let (what, remedy) = match &self.deployed.deployment.operation.rekey {
            Some(_) => ("no value in the key field", "Check the name of the field."),
            None => (
                "no key",
                "Write the records with a key, or put a `--rekey FIELD` processor before this one.",
            ),
        };
        let detail = format!("{share} had {what}.");
        Some(incomplete(
            "keyless_records",
            "gets records without a key",
            detail,
            remedy,
        ))
    }

    fn rejected(&self, recent: RecordCounts) -> Option<Fault> {
        let share = share(recent.rejected, recent.read(), SKIPPED_PERCENT_MIN).filter(|_| !self.is_rejecting())?;
        let topic = self.deployed.name.dead_letter_topic();
        Some(incomplete(
            "rejected_records",
            "rejects many records",
            format!("{share} went to {topic}."),
            "Correct its configuration or its input, then redrive the dead letters.",
        ))
    }

    /// `processor_rejecting` then gives the cause.
    fn is_rejecting(&self) -> bool {
        self.task_fault().is_some_and(|it| it.code == "processor_rejecting")
    }
}

fn incomplete(code: &'static str, condition: &'static str, detail: String, remedy: &str) -> Fault {
    Fault {
        code,
        impact: Impact::Incomplete,
        condition,
        detail,
        remedy: remedy.to_owned(),
    }
}

/// Describes a share that is high enough to be a fault.
fn share(count: u64, total: u64, percent_min: u64) -> Option<String> {
    let percent = count.saturating_mul(100).checked_div(total)?;
    (count >= RECORDS_MIN && percent >= percent_min)
        .then(|| format!("{count} of the last {total} records ({percent}%)"))
}

#[cfg(test)]
mod tests {
    use model::{BrokerId, PartitionIndex};

    use super::*;
    use crate::builtin::partition_for_key;
    use crate::deployment::{ProcessorName, decode_value};
    use crate::running::{Deployed, TaskStatus};

    fn join(partitions: i32, allow: &str) -> ProcessorStatus {
        let deployment = format!(
            r#"{{"version":1,"input":"orders","from":"earliest","output":"out","paused":false,"allow":[{allow}],
                "join":{{"type":"stream-table","kind":"inner","with":"customers","grace_ms":0}}}}"#
        );
        let task = |index| TaskStatus::new(PartitionIndex::new(index), BrokerId::new(1), TaskPhase::Running);
        ProcessorStatus {
            deployed: Deployed {
                name: ProcessorName::new("p").unwrap(),
                deployment: std::sync::Arc::new(decode_value(deployment.as_bytes()).unwrap()),
                since: Timestamp::from_millis(0),
            },
            tasks: (0..partitions).map(task).collect(),
        }
    }

    fn codes(status: &ProcessorStatus, now_ms: i64) -> Vec<&'static str> {
        let faults = status.faults(Timestamp::from_millis(now_ms));
        faults.iter().map(|it| it.code).collect()
    }

    /// Writes keys to one side, `shift` partitions away from where murmur2 puts them.
    fn write(status: &mut ProcessorStatus, side: usize, numbers: std::ops::Range<u32>, shift: usize) {
        let count = status.tasks.len();
        for key in numbers.map(|number| format!("customer-{number}")) {
            let partition = partition_for_key(key.as_bytes(), u32::try_from(count).unwrap()).unwrap();
            let sample = &mut status.tasks[(usize::try_from(partition.get()).unwrap() + shift) % count]
                .tally
                .keys[side];
            if let Some(key) = sample.candidate(key.as_bytes()) {
                sample.add(key);
            }
        }
    }

    #[test]
    fn a_high_share_of_enough_records_is_a_fault_unless_it_is_allowed() {
        for (read, counts, allow, expected) in [
            (200, r#"{"late":10}"#, "", &["late_records"][..]),
            (201, r#"{"late":10}"#, "", &[]),
            (9, r#"{"late":9}"#, "", &[]),
            (99, r#"{"late":30,"rejected":30}"#, r#""late""#, &["rejected_records"]),
            (99, r#"{"without_key":30}"#, "", &["keyless_records"]),
            (100, r#"{"unmatched":89}"#, "", &[]),
            (
                900,
                r#"{"unmatched":90,"table_updates":800}"#,
                "",
                &["unmatched_records"],
            ),
            (100, r#"{"waiting":100}"#, "", &[]),
        ] {
            let mut status = join(2, allow);
            let unused = decode_value(counts.as_bytes()).unwrap();
            status.tasks[1].tally.add(read, 0, unused, None);
            assert_eq!(codes(&status, 0), expected, "{counts} of {read}");
        }
    }

    #[test]
    fn sides_that_are_partitioned_differently_are_found_whatever_their_sizes() {
        for (customers, shifts, to_copy) in [
            (100, [0, 0], None),
            (100, [1, 1], None),
            (100, [0, 1], Some("Copy customers with")),
            (100, [1, 2], Some("Copy orders and customers with")),
            (100_000, [0, 1], Some("Copy customers with")),
            (100_000, [1, 0], Some("Copy orders with")),
        ] {
            let mut status = join(3, "");
            write(&mut status, 0, 0..100, shifts[0]);
            write(&mut status, 1, 0..customers, shifts[1]);
            let remedy = status.split_keys().map(|fault| fault.remedy);
            assert_eq!(remedy.is_some(), to_copy.is_some(), "{customers} {shifts:?}");
            assert!(remedy.unwrap_or_default().starts_with(to_copy.unwrap_or_default()));
        }
    }

    #[test]
    fn the_worst_task_gives_the_fault() {
        let (mut status, reason) = (join(3, ""), || "the cause".to_owned());
        status.tasks[0].phase = TaskPhase::BackingOff { reason: reason() };
        assert_eq!(codes(&status, 0), ["processor_retrying"]);
        status.tasks[1].is_rejecting = true;
        assert_eq!(codes(&status, 0), ["processor_rejecting"]);
        status.tasks[2].phase = TaskPhase::Stopped { reason: reason() };
        assert_eq!(codes(&status, 0), ["processor_failed"]);
        assert_eq!(status.task_fault().unwrap().detail, "Partition 2: the cause.");
    }

    #[test]
    fn a_pause_hides_a_retry_but_not_a_stopped_task() {
        let (mut status, reason) = (join(2, ""), || "the cause".to_owned());
        std::sync::Arc::make_mut(&mut status.deployed.deployment).paused = true;
        status.tasks[0].phase = TaskPhase::BackingOff { reason: reason() };
        assert!(codes(&status, 0).is_empty());
        status.tasks[1].phase = TaskPhase::Stopped { reason: reason() };
        assert_eq!(codes(&status, 0), ["processor_failed"]);
    }

    #[test]
    fn a_deletion_is_shown_for_a_day() {
        let mut status = join(1, "");
        status.tasks[0].tally.deleted_at_ms = Some(5);
        assert_eq!(codes(&status, DELETION_SHOWN_MS + 4), ["deleted_unread"]);
        assert!(codes(&status, DELETION_SHOWN_MS + 5).is_empty());
    }
}
