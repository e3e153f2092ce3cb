//! The rules that find a processor's faults in the status of its tasks. Each fault says what is wrong and what to do.

use std::collections::BTreeMap;
use std::ops::Range;

use model::Timestamp;
use serde::{Deserialize, Serialize};

use crate::json_field::split_unit;
use crate::operation::{CalendarUnit, EmitSpec, JoinKind, JoinSpec, Kind, Operation, TimeSource, WindowSpec};
use crate::running::{ProcessorStatus, TaskPhase, TaskStatus};
use crate::tally::RecordCounts;

/// A share is a fault only with this many records, or with fewer if they are the majority.
const RECORDS_MIN: u64 = 10;
const MAJORITY_RECORDS_MIN: u64 = 3;
const SKIPPED_PERCENT_MIN: u64 = 5;
/// Many joins expect most records to have no partner, and half of a stream of changes can be tombstones.
const NEARLY_ALL_PERCENT: u64 = 90;
const DAY_MS: i64 = 86_400_000;
const DELETION_SHOWN_MS: i64 = DAY_MS;
/// Seconds that are read as milliseconds are below this.
const FIRST_YEAR_MS: i64 = 365 * DAY_MS;
/// The Unix seconds of the years 2001 to 2096.
const RECENT_SECONDS: Range<i64> = 1_000_000_000..4_000_000_000;
/// Times of this century that are written as year, month, day, hour and minute.
const DATES_AS_DIGITS: Range<i64> = 200_001_010_000..210_000_000_000;
/// Results that wait for more input are a fault once they are overdue by this much.
const OVERDUE_MS_MIN: i64 = 30 * 60_000;
/// Another partitioner rarely agrees with murmur2 on this many keys.
const PLACED_KEYS_MIN: usize = 12;

/// Something that a deployment intends, although it is usually a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Allowance {
    Late,
    Unmatched,
    WithoutKey,
    WithoutValue,
    Rejected,
    SplitKeys,
    Idle,
    MixedState,
    Misordered,
    Loop,
}

impl Allowance {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Allowance::Late => "late",
            Allowance::Unmatched => "unmatched",
            Allowance::WithoutKey => "without_key",
            Allowance::WithoutValue => "without_value",
            Allowance::Rejected => "rejected",
            Allowance::SplitKeys => "split_keys",
            Allowance::Idle => "idle",
            Allowance::MixedState => "mixed_state",
            Allowance::Misordered => "misordered",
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
        let found = [
            (Allowance::SplitKeys, self.split_keys()),
            (Allowance::Late, self.late()),
            (Allowance::Unmatched, self.unmatched()),
            (Allowance::Misordered, self.misordered()),
            (Allowance::WithoutKey, self.without_key()),
            (Allowance::WithoutValue, self.without_value()),
            (Allowance::Rejected, self.rejected()),
            (Allowance::Rejected, self.rejected_results()),
            (Allowance::Idle, self.overdue(now)),
            (Allowance::MixedState, self.mixed_state()),
        ];
        let mut faults = Vec::from_iter(self.deleted_unread(now).into_iter().chain(self.unclear_time_unit()));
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
                    "Correct its configuration or its input, then replay the processor. A redrive is not enough for records that \
                     had no key, or whose windows have closed.",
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

    fn unclear_time_unit(&self) -> Option<Fault> {
        let is_in = |range: Range<i64>| {
            let mut times = self.tasks.iter().filter_map(|task| task.stream_time);
            times.any(|time| range.contains(&time.millis()))
        };
        let (detail, remedy) = match &self.operation().time {
            TimeSource::Record if self.operation().window.is_some() && is_in(RECENT_SECONDS) => (
                "The records' timestamps are in early 1970. They are probably seconds, and must be milliseconds.".to_owned(),
                "Correct the producer, or take the time from a field with `--time field:NAME`. Then replay the processor.".to_owned(),
            ),
            TimeSource::Field(name) if split_unit(name).is_none() && is_in(0..FIRST_YEAR_MS) => (
                format!("The numbers in field {name:?} are read as milliseconds, so the event times are in 1970."),
                format!(
                    "If they are seconds, deploy with `--time field:{name}:s` and replay the processor. Otherwise deploy with \
                     `--time field:{name}:ms`."
                ),
            ),
            TimeSource::Field(name) if split_unit(name).is_none() && is_in(DATES_AS_DIGITS) => (
                format!("The numbers in field {name:?} look like dates, such as 202612280700, and are read as milliseconds."),
                format!("Write Unix times or RFC 3339 times. If the year 1976 is right, deploy with `--time field:{name}:ms`."),
            ),
            _ => return None,
        };
        Some(incomplete(
            "unclear_time_unit",
            "may misread its event times",
            detail,
            &remedy,
        ))
    }

    fn late(&self) -> Option<Fault> {
        let share = self.share(SKIPPED_PERCENT_MIN, |it| {
            (it.late.saturating_add(it.partly_late), it.read())
        })?;
        let cause = match self.operation().time {
            TimeSource::Field(_) => "A rekey, a redrive, a slow producer or a wrong time field can cause this.",
            _ => "A rekey, a redrive, a slow producer or a wrong clock can cause this.",
        };
        let remedy = match self.operation().window {
            Some(_) => {
                "Deploy it again with a longer grace period, and then replay it to correct the earlier results. For a backlog that \
                 a rekey has copied, the grace period must cover its time span."
            }
            None => "Deploy a new processor with a longer grace period or history.",
        };
        let detail = format!("{share} arrived after a grace period or the history had passed. {cause}");
        Some(incomplete("late_records", "gets records too late", detail, remedy))
    }

    fn unmatched(&self) -> Option<Fault> {
        let join = self.operation().join.as_ref()?;
        let (percent_min, condition) = match join {
            JoinSpec::StreamTable {
                kind: JoinKind::Inner, ..
            } => (SKIPPED_PERCENT_MIN, "drops records that have no partner"),
            _ => (NEARLY_ALL_PERCENT, "finds few partners"),
        };
        let share = self.share(percent_min, |it| {
            let joined = it.used.saturating_sub(it.table_updates);
            (it.unmatched, it.unmatched.saturating_add(joined))
        })?;
        let remedy = match join {
            JoinSpec::StreamTable { .. } => {
                "Check that both topics write their keys alike. Check their times too: both are read in time order, so old \
                 records miss a table that was loaded after them. A table that is out of order needs `--history`."
            }
            _ => {
                "Check that both topics write their keys alike, and that `before` and `after` cover the time between partners."
            }
        };
        let detail = format!("{share} of the stream found no partner.");
        Some(incomplete("unmatched_records", condition, detail, remedy))
    }

    /// These results are wrong, not merely missing, so a small share is enough.
    fn misordered(&self) -> Option<Fault> {
        let (count, total) = (self.recent().misordered, self.recent().read());
        let (what, remedy) = match &self.operation().join {
            _ if count == 0 || count.saturating_mul(100) < total => return None,
            Some(JoinSpec::StreamTable { history_ms: None, .. }) => (
                "met the table out of time order, so some results have a table value from another time.",
                "Deploy a new processor with `--history`, at least twice as long as records can be out of order. For a backlog \
                 that a rekey has copied, that is twice its time span. Add `--grace` if table records arrive after the stream's.",
            ),
            Some(_) => (
                "were table records that came after stream records which they apply to, or after a value from a fast clock.",
                "Check the producers' clocks. Deploy a new processor with a longer `--grace` and `--history`.",
            ),
            None => (
                "did not replace their key's value, because that value has a time from a fast clock.",
                "Correct that clock and write the records again, or deploy a new processor without `--history`.",
            ),
        };
        let detail = format!("{count} of the last {total} records {what}");
        Some(incomplete(
            "misordered_records",
            "gets records out of order",
            detail,
            remedy,
        ))
    }

    fn without_key(&self) -> Option<Fault> {
        let share = self.share(SKIPPED_PERCENT_MIN, |it| (it.without_key, it.read()));
        let share = share.filter(|_| !self.is_rejecting())?;
        let Operation { rekey, table, .. } = self.operation();
        let (what, remedy) = match (rekey, table.as_ref().and_then(|it| it.count_by.as_ref())) {
            (Some(_), _) => (
                "no value in the key field".to_owned(),
                "Correct the name of the field, then replay the processor.",
            ),
            (_, Some(field)) => (
                format!("no key, or no value in field {field:?}"),
                "Correct the name of the field, then replay the processor.",
            ),
            _ => (
                "no key".to_owned(),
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

    /// Only a transform filters on purpose.
    fn without_value(&self) -> Option<Fault> {
        let share = self.share(NEARLY_ALL_PERCENT, |it| {
            (it.filtered, it.read().saturating_sub(it.table_updates))
        });
        let share = share.filter(|_| self.operation().kind() != Kind::Transform)?;
        Some(incomplete(
            "valueless_records",
            "gets records without a value",
            format!("{share} had a null value and were skipped."),
            "Write the records with a value. An empty one is enough.",
        ))
    }

    fn rejected(&self) -> Option<Fault> {
        let share = self.share(SKIPPED_PERCENT_MIN, |it| (it.rejected, it.read()));
        let (share, topic) = (
            share.filter(|_| !self.is_rejecting())?,
            self.deployed.name.dead_letter_topic(),
        );
        Some(incomplete(
            "rejected_records",
            "rejects many records",
            format!("{share} went to {topic}."),
            "Correct its configuration or its input. Then redrive the dead letters, or replay if their windows have closed.",
        ))
    }

    /// One result can stand for any number of records, and cannot be redriven. So each one is a fault.
    fn rejected_results(&self) -> Option<Fault> {
        let (count, topic) = (self.recent().rejected_results, self.deployed.name.dead_letter_topic());
        (count > 0 && !self.is_rejecting()).then(|| {
            incomplete(
                "rejected_results",
                "has lost results",
                format!("{count} of its recent results could not be computed or written, and went to {topic}."),
                "The dead letters give the reason. Remove it, then replay the processor.",
            )
        })
    }

    fn overdue(&self, now: Timestamp) -> Option<Fault> {
        let held_ms = held_ms(self.operation())?;
        let quiet_ms = |task: &TaskStatus| Some(now.millis().saturating_sub(task.tally.read_at_ms?));
        let mut overdue = self.tasks.iter().filter(|task| {
            let counts = task.tally.counts;
            let holds_results = counts.waiting > 0 || (self.operation().window.is_some() && counts.used > 0);
            let is_quiet = quiet_ms(task) > Some(held_ms.saturating_add(OVERDUE_MS_MIN));
            holds_results && is_quiet && task.phase == TaskPhase::Running && task.position == task.end_offset
        });
        let first = overdue.next()?;
        let others = match overdue.count() {
            0 => String::new(),
            count => format!(" The same holds for {count} more."),
        };
        let detail = format!(
            "Partition {} has had no record for {} minutes, so its event time stands still.{others}",
            first.partition,
            quiet_ms(first)? / 60_000
        );
        let remedy = "Deploy it with `--idle-after`, so that the clock closes what is open.";
        Some(incomplete("overdue_results", "holds back results", detail, remedy))
    }

    fn mixed_state(&self) -> Option<Fault> {
        let open_ms = open_ms(self.operation().window.as_ref()?).saturating_add(self.operation().grace_ms());
        let has_old_windows = |task: &TaskStatus| {
            let times = task.stream_time.zip(task.tally.changed_at_ms);
            times.is_some_and(|(now, changed_ms)| now.millis().saturating_sub(changed_ms) <= open_ms)
        };
        self.tasks.iter().any(has_old_windows).then(|| {
            incomplete(
                "mixed_state",
                "continues windows that began with other settings",
                "Its `config` or `time` has changed. The windows that were open then mix results of the old and the new \
                 settings."
                    .to_owned(),
                "Replay the processor. Otherwise this fault ends when those windows have closed.",
            )
        })
    }

    /// Describes a share of the recent records that is a fault, in all tasks together or in one. `of` gives the part and the whole.
    fn share(&self, percent_min: u64, of: impl Fn(RecordCounts) -> (u64, u64)) -> Option<String> {
        let describe = |counts: RecordCounts, is_whole: bool| {
            let (count, total) = of(counts);
            let percent = count.saturating_mul(100).checked_div(total)?.min(100);
            let is_enough = count >= RECORDS_MIN || (is_whole && count >= MAJORITY_RECORDS_MIN && percent > 50);
            (is_enough && percent >= percent_min).then(|| format!("{count} of the last {total} records ({percent}%)"))
        };
        let in_task = |task: &TaskStatus| {
            Some(format!(
                "In partition {}, {}",
                task.partition,
                describe(task.tally.recent(), false)?
            ))
        };
        describe(self.recent(), true).or_else(|| self.tasks.iter().find_map(in_task))
    }

    fn recent(&self) -> RecordCounts {
        let tallies = self.tasks.iter().map(|task| task.tally.recent());
        tallies.fold(RecordCounts::default(), RecordCounts::plus)
    }

    fn operation(&self) -> &Operation {
        &self.deployed.deployment.operation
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

/// The longest event time for which a result waits. `None` if none waits, or if the clock ends the wait.
fn held_ms(operation: &Operation) -> Option<i64> {
    let length_ms = match (&operation.window, &operation.join) {
        _ if operation.idle_after_ms.is_some() || operation.time == TimeSource::Processing => return None,
        (Some(window), _) if operation.emit == Some(EmitSpec::Final) => open_ms(window),
        (_, Some(JoinSpec::StreamTable { .. })) => 0,
        (
            _,
            Some(JoinSpec::StreamStream {
                kind,
                before_ms,
                after_ms,
                ..
            }),
        ) if *kind != JoinKind::Inner => before_ms.saturating_add(*after_ms),
        _ => return None,
    };
    Some(length_ms.saturating_add(operation.grace_ms()))
}

/// How much event time can pass between a record and the end of its window. Further records can extend a session.
fn open_ms(window: &WindowSpec) -> i64 {
    match *window {
        WindowSpec::Tumbling { size_ms, .. }
        | WindowSpec::Hopping { size_ms, .. }
        | WindowSpec::Sliding { size_ms, .. } => size_ms,
        WindowSpec::Session { gap_ms, .. } => gap_ms,
        WindowSpec::Calendar { unit, .. } => match unit {
            CalendarUnit::Day => DAY_MS,
            CalendarUnit::Week => 7 * DAY_MS,
            CalendarUnit::Month => 31 * DAY_MS,
        },
        WindowSpec::Global {} => i64::MAX,
    }
}

#[cfg(test)]
mod tests {
    use model::{BrokerId, PartitionIndex};

    use super::*;
    use crate::builtin::partition_for_key;
    use crate::deployment::{ProcessorName, decode_value};
    use crate::running::{Deployed, TaskStatus};

    fn join(partitions: i32, allow: &str) -> ProcessorStatus {
        let join = r#""join":{"type":"stream-table","kind":"left","with":"customers","grace_ms":0}"#;
        processor(partitions, &format!(r#""allow":[{allow}],{join}"#))
    }

    fn processor(partitions: i32, fields: &str) -> ProcessorStatus {
        let deployment =
            format!(r#"{{"version":1,"input":"orders","from":"earliest","output":"out","paused":false,{fields}}}"#);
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
            (18, r#"{"late":9}"#, "", &[]),
            (5, r#"{"late":3}"#, "", &["late_records"]),
            (2, r#"{"late":2}"#, "", &[]),
            (200, r#"{"late":4,"partly_late":6}"#, "", &["late_records"]),
            (900, r#"{"rejected_results":1}"#, "", &["rejected_results"]),
            (900, r#"{"rejected_results":1}"#, r#""rejected""#, &[]),
            (100, r#"{"filtered":50}"#, "", &[]),
            (
                900,
                r#"{"filtered":90,"table_updates":800}"#,
                "",
                &["valueless_records"],
            ),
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

    fn read(status: &mut ProcessorStatus, task: usize, records: u64, counts: &str) {
        let (unused, now) = (decode_value(counts.as_bytes()).unwrap(), Timestamp::from_millis(0));
        status.tasks[task].tally.add(records, 0, unused, Some(now));
    }

    #[test]
    fn one_late_partition_among_many_is_a_fault() {
        let mut status = join(32, "");
        for task in 0..32 {
            read(&mut status, task, 100, if task == 7 { r#"{"late":99}"# } else { "{}" });
        }
        assert!(
            status
                .late()
                .unwrap()
                .detail
                .starts_with("In partition 7, 99 of the last 100")
        );
    }

    #[test]
    fn what_is_a_fault_depends_on_the_kind_of_processor() {
        let inner = r#""join":{"type":"stream-table","kind":"inner","with":"customers"}"#;
        for (fields, counts, expected) in [
            (inner, r#"{"unmatched":10}"#, &["unmatched_records"][..]),
            (r#""config":{}"#, r#"{"filtered":200}"#, &[]),
            (
                r#""table":{"count_by":"shpo"}"#,
                r#"{"without_key":200}"#,
                &["keyless_records"],
            ),
            (r#""table":{},"time":"field:at""#, "{}", &["unclear_time_unit"]),
            (r#""table":{},"time":"field:at:ms""#, "{}", &[]),
        ] {
            let mut status = processor(1, fields);
            read(&mut status, 0, 200, counts);
            status.tasks[0].stream_time = Some(Timestamp::from_millis(999_999_999));
            assert_eq!(codes(&status, 0), expected, "{fields}");
        }
    }

    #[test]
    fn results_that_wait_for_a_quiet_partition_become_a_fault() {
        let window = r#""window":{"type":"tumbling","size_ms":60,"grace_ms":40}"#;
        let streams = r#""join":{"type":"stream-stream","with":"t","before_ms":10,"after_ms":50,"grace_ms":40"#;
        for (fields, counts, is_fault) in [
            (format!(r#"{window},"emit":"final""#), "{}", true),
            (format!(r#"{window},"emit":"final","idle_after_ms":5"#), "{}", false),
            (format!(r#"{window},"emit":"final","allow":["idle"]"#), "{}", false),
            (format!(r#"{window},"emit":"update""#), "{}", false),
            (format!(r#"{streams},"kind":"left"}}"#), r#"{"waiting":1}"#, true),
            (format!(r#"{streams},"kind":"left"}}"#), "{}", false),
            (format!(r#"{streams},"kind":"inner"}}"#), r#"{"waiting":1}"#, false),
        ] {
            let mut status = processor(2, &fields);
            read(&mut status, 1, 2, counts);
            assert!(codes(&status, OVERDUE_MS_MIN + 100).is_empty());
            assert_eq!(
                codes(&status, OVERDUE_MS_MIN + 101) == ["overdue_results"],
                is_fault,
                "{fields}"
            );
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
