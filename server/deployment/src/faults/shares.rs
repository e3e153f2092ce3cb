//! The faults that a high share of the records raises, such as that of late ones.
//!
//! A share that is no longer recent has still left wrong results, so it stays a fault for a day, under another code. Any other
//! loss is a warning.

use model::{Fault, FaultCode, Timestamp};

use super::{MISSES_LOOKUPS, incomplete, rounded_up};
use crate::allowance::Allowance;
use crate::operation::{JoinKind, JoinSpec, Kind, TimeSource};
use crate::running::{ProcessorStatus, TaskStatus};
use crate::tally::{HIGH_PERCENT, Loss, NEARLY_ALL_PERCENT, RECORDS_MIN, RecordCounts, Share};

/// Fewer records than [`RECORDS_MIN`] are enough if they are the majority.
const MAJORITY_RECORDS_MIN: u64 = 3;

/// The losses that share a fault. The first one that applies describes it.
const KINDS: [&[Loss]; 5] = [
    &[Loss::Late, Loss::LateKey],
    &[Loss::Unmatched, Loss::Missed],
    &[Loss::Misordered],
    &[Loss::WithoutKey],
    &[Loss::RejectedResults],
];

/// The least share that is a fault.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Threshold {
    /// The loss is only ever a warning.
    Never,
    Any,
    /// For results that are wrong, not merely missing. One record is enough.
    OnePercent,
    High,
    NearlyAll,
}

/// What a rule counts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unit {
    Records,
    /// One result can stand for any number of records, so their count is no share of the records.
    Results,
}

struct Rule {
    allowance: Allowance,
    threshold: Threshold,
    unit: Unit,
    code: FaultCode,
    condition: &'static str,
    /// Continues a sentence that begins with the share.
    what: String,
    remedy: &'static str,
}

impl Rule {
    /// Such as "3 of the last 100 records". `which` comes before the number of all records.
    fn amount(&self, Share { count, total }: Share, which: &str) -> String {
        // A window can lose its result long after its records were read.
        let total = total.max(count);
        match self.unit {
            Unit::Records => format!("{count} of {which}{total} records"),
            Unit::Results => format!("{count} of the results for {which}{total} records"),
        }
    }

    fn amount_with_percent(&self, share: Share, which: &str) -> String {
        let amount = self.amount(share, which);
        match share.percent() {
            percent @ 1.. if self.unit == Unit::Records => format!("{amount} ({percent}%)"),
            _ => amount,
        }
    }

    fn fault(&self, share: &str) -> Fault {
        incomplete(self.code, self.condition, format!("{share} {}", self.what), self.remedy)
    }
}

impl ProcessorStatus {
    /// A fault for each kind of recent loss, and one for all earlier ones.
    pub(super) fn losses(&self, now: Timestamp) -> Vec<Fault> {
        let (mut faults, mut details, mut remedies) = (Vec::new(), Vec::new(), Vec::new());
        for kind in KINDS {
            let allowance = self.rule(kind[0]).allowance;
            if matches!(kind, [Loss::WithoutKey | Loss::RejectedResults]) && self.is_rejecting() {
                continue;
            }
            if let Some(recent) = self.unless_allowed((allowance, self.recent_loss(kind))) {
                faults.push(recent);
            } else if let Some(earlier) = self.unless_allowed((allowance, self.earlier_loss(kind, now))) {
                details.push(earlier.detail);
                remedies.push(earlier.remedy);
            }
        }
        if !details.is_empty() {
            let remedy = format!(
                "If that is not done yet: {} This fault ends with a replay, or 24 hours after those records.",
                remedies.join(" ")
            );
            // The next version of a row corrects its result.
            let condition = if self.writes_rows() {
                "has earlier results that may still be wrong"
            } else {
                "has earlier results that are still wrong"
            };
            faults.push(incomplete(
                FaultCode::UncorrectedResults,
                condition,
                details.join(" "),
                &remedy,
            ));
        }
        faults
    }

    /// The losses since the processor's start or last replay that are no fault. One record is enough.
    pub(super) fn small_losses(&self, now: Timestamp) -> Vec<(Allowance, Option<Fault>)> {
        let counts = self.records();
        let is_small = |kind: &&[Loss]| self.recent_loss(kind).is_none() && self.earlier_loss(kind, now).is_none();
        let losses = KINDS
            .into_iter()
            .filter(is_small)
            .filter_map(|kind| kind.iter().find(|loss| loss.share(counts).count > 0))
            .map(|loss| (self.rule(*loss), loss.share(counts)));
        let (count, total) = (counts.rejected, counts.read());
        let rejected = self
            .rejected()
            .is_none()
            .then(|| (self.rejected_records(), Share { count, total }));
        let describe = |(rule, share): (Rule, Share)| {
            let fault = (share.count > 0).then(|| rule.fault(&rule.amount(share, "all ")));
            (rule.allowance, fault)
        };
        losses.chain(rejected).map(describe).collect()
    }

    fn recent_loss(&self, kind: &[Loss]) -> Option<Fault> {
        self.loss(kind, "the last ", |loss, task| loss.share(task.tally.recent()))
    }

    fn earlier_loss(&self, kind: &[Loss], now: Timestamp) -> Option<Fault> {
        self.loss(kind, "an earlier ", |loss, task| task.tally.worst(loss, now))
    }

    fn loss(&self, kind: &[Loss], which: &str, of: impl Fn(Loss, &TaskStatus) -> Share) -> Option<Fault> {
        kind.iter().find_map(|loss| {
            let rule = self.rule(*loss);
            Some(rule.fault(&self.share(&rule, which, |task| of(*loss, task))?))
        })
    }

    /// A record that should have extended a closed session begins a new one. The task has forgotten the closed one, so it cannot
    /// count that record as late.
    pub(super) fn split_sessions(&self) -> Option<Fault> {
        (self.had_harmful_disorder() && self.operation().table.is_none() && self.records().late == 0).then(|| {
            let detail = format!(
                "A record that comes after the grace period begins a new session if the previous one has closed.{}",
                self.disorder()
            );
            incomplete(
                FaultCode::LateRecords,
                "may have split sessions",
                detail,
                self.late().remedy,
            )
        })
    }

    /// Readers that keep a history need the older record, so the table cannot leave it out.
    pub(super) fn outdated_output(&self) -> Option<Fault> {
        (self.had_harmful_disorder() && self.operation().table.is_some() && self.records().misordered == 0).then(|| {
            let detail = "It has written an older record after the latest value of a key. Its queries are right, but the last \
                          record of a key in its output may be outdated.";
            let remedy = "Query the table, or read each key's record with the latest timestamp, as `--history` does. Do not compact \
                          the output.";
            incomplete(FaultCode::MisorderedRecords, "writes values out of time order", detail.to_owned(), remedy)
        })
    }

    fn had_harmful_disorder(&self) -> bool {
        self.tasks.iter().any(|task| task.tally.had_harmful_disorder)
    }

    fn rule(&self, loss: Loss) -> Rule {
        match loss {
            Loss::Late => self.late(),
            Loss::LateKey => Rule {
                threshold: Threshold::Any,
                what: format!(
                    "came too late, ten or more in a row for one key.{} Its producer may be slow, or have a slow clock.",
                    self.disorder()
                ),
                ..self.late()
            },
            Loss::Unmatched => self.unmatched(),
            Loss::Missed => Rule {
                allowance: Allowance::Unmatched,
                threshold: Threshold::NearlyAll,
                unit: Unit::Records,
                code: FaultCode::UnmatchedRecords,
                condition: MISSES_LOOKUPS,
                what: "found no row in the table of a lookup.".to_owned(),
                remedy: "Check that the step's `key` gives the keys as the table has them, and that the table's topic is compacted.",
            },
            Loss::Misordered => self.misordered(),
            Loss::WithoutKey => self.without_key(),
            Loss::RejectedResults => self.rejected_results(),
        }
    }

    pub(super) fn without_value(&self) -> Option<Fault> {
        let rule = self.valueless()?;
        let share = self.share(&rule, "the last ", |task| filtered(task.tally.recent()))?;
        Some(rule.fault(&share))
    }

    pub(super) fn few_without_value(&self) -> Option<Fault> {
        let rule = self.valueless()?;
        let share = filtered(self.records());
        let is_few = share.count > 0 && self.without_value().is_none();
        is_few.then(|| rule.fault(&rule.amount(share, "all ")))
    }

    /// Only a transform and the steps of a pipeline filter on purpose.
    fn valueless(&self) -> Option<Rule> {
        (self.operation().kind() != Kind::Transform && self.deployed.deployment.stage.is_none()).then(|| Rule {
            allowance: Allowance::WithoutValue,
            threshold: Threshold::NearlyAll,
            unit: Unit::Records,
            code: FaultCode::ValuelessRecords,
            condition: "gets records without a value",
            what: "had a null value and were skipped.".to_owned(),
            remedy: "Write the records with a value. An empty one is enough.",
        })
    }

    /// The dead letters stay in sight until they are redriven, so only a recent share counts.
    pub(super) fn rejected(&self) -> Option<Fault> {
        let share = self.share(&self.rejected_records(), "the last ", |task| {
            let (count, total) = (task.tally.recent().rejected, task.tally.recent().read());
            Share { count, total }
        });
        let (share, rule) = (share.filter(|_| !self.is_rejecting())?, self.rejected_records());
        Some(incomplete(
            rule.code,
            "rejects many records",
            format!("{share} {}", rule.what),
            rule.remedy,
        ))
    }

    fn rejected_records(&self) -> Rule {
        // A record without a key also leaves a reason, but no dead letter.
        let reason = self
            .tasks
            .iter()
            .filter(|task| task.null_keys == 0)
            .find_map(|task| task.last_rejection.as_deref()?.lines().next());
        let reason = reason.map(|it| format!(" One reason: {it}.")).unwrap_or_default();
        Rule {
            allowance: Allowance::Rejected,
            threshold: Threshold::High,
            unit: Unit::Records,
            code: FaultCode::RejectedRecords,
            condition: "has rejected records",
            what: format!("went to {}.{reason}", self.deployed.name.dead_letter_topic()),
            remedy: if self.deployed.deployment.reads_rows() {
                "Correct its input, and write the current value of each rejected key again. Or correct its configuration, and replay it."
            } else {
                "Correct its configuration or its input. Then redrive the dead letters, or replay if their windows have closed \
                 or they belong to the right side of a join."
            },
        }
    }

    fn late(&self) -> Rule {
        let cause = match self.operation().time {
            _ if self.may_get_repeats() => {
                "With `at_least_once`, these can be copies that a crash has repeated, and are then no loss. Records that are out of \
                 order in their partition, or that come after it was silent, are lost."
            }
            _ if self.deployed.deployment.stage.is_some() => {
                "Records that are out of order in their partition, or that come after it was silent, can cause this."
            }
            TimeSource::Field(_) => "A redrive, a slow producer or a wrong time field can cause this.",
            _ => "A redrive, a slow producer, or a clock that is slow or fast can cause this.",
        };
        Rule {
            allowance: Allowance::Late,
            threshold: Threshold::High,
            unit: Unit::Records,
            code: FaultCode::LateRecords,
            condition: "gets records too late",
            what: format!(
                "arrived after a grace period or the history had passed.{} {cause}",
                self.disorder()
            ),
            remedy: match (&self.operation().window, &self.operation().join) {
                (Some(_), _) => {
                    "Deploy it again with a longer `--grace`, and then replay it with a new `--output-topic`. Against a fast \
                     clock, lower `--max-future` instead."
                }
                (_, Some(JoinSpec::StreamStream { .. })) => {
                    "Deploy a new processor with a longer `--grace` and a new output topic."
                }
                _ => "Deploy a new processor with a longer `--history` and a new output topic.",
            },
        }
    }

    /// Sentences from which the grace period can be chosen. Empty if the tasks have not measured it.
    fn disorder(&self) -> String {
        let mut sentences = match self.tasks.iter().map(|task| task.tally.behind_ms).max() {
            None | Some(0) => String::new(),
            Some(behind_ms) => format!(" Records were up to {} behind stream time.", rounded_up(behind_ms)),
        };
        if self.tasks.iter().any(|task| task.tally.closing.is_some()) {
            sentences += " Records for a window that `close-windows` has closed are late whatever the grace period.";
        }
        sentences
    }

    fn unmatched(&self) -> Rule {
        let join = &self.operation().join;
        let (threshold, condition) = match join {
            Some(JoinSpec::StreamTable {
                kind: JoinKind::Inner, ..
            }) => (Threshold::High, "drops records that have no partner"),
            _ => (Threshold::NearlyAll, "has records without a partner"),
        };
        Rule {
            allowance: Allowance::Unmatched,
            threshold,
            unit: Unit::Records,
            code: FaultCode::UnmatchedRecords,
            condition,
            what: match join {
                Some(JoinSpec::StreamStream { .. }) => "of both streams found no partner.".to_owned(),
                _ => "of the stream found no partner.".to_owned(),
            },
            remedy: match join {
                Some(JoinSpec::StreamTable { .. }) => {
                    "Check that both topics write their keys alike, including any spaces in JSON. Check their times too: both are \
                     read in time order, so old records miss a table that was loaded after them, unless you write it to a new topic \
                     with older timestamps. If either topic is out of order, the join needs a `--history` that is twice as long as \
                     the disorder."
                }
                _ => {
                    "Check that both topics write their keys alike, including any spaces in JSON, and that `before` and `after` \
                     cover the time between partners."
                }
            },
        }
    }

    fn misordered(&self) -> Rule {
        let operation = self.operation();
        let goes_by_offset = matches!(operation.join, Some(JoinSpec::TableTable { .. }))
            || operation.table.as_ref().is_some_and(|it| it.history_ms.is_none());
        let (what, remedy) = match &operation.join {
            _ if goes_by_offset => (
                "replaced a value that has a later event time, because the last record of a key counts. A rekey can cause this.",
                "To keep the value with the latest time, deploy a new `--table` or stream-table join with a `--history` that covers \
                 the disorder. A table-table join needs the records of each key in time order.",
            ),
            Some(JoinSpec::StreamTable { history_ms: None, .. }) => (
                "met the table out of time order, so some results have a table value from another time.",
                "Check the producers' clocks. If they are right, deploy a new processor with `--history`, at least twice as long as \
                 records can be out of order. For a backlog that a rekey has copied, that is twice its time span. Add `--grace` if \
                 table records arrive after the stream's.",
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
        Rule {
            allowance: Allowance::Misordered,
            // Timestamps that nobody chose may merely come from a slow clock, and then the order of the log is right.
            threshold: match operation.time {
                TimeSource::Record if goes_by_offset => Threshold::Never,
                _ => Threshold::OnePercent,
            },
            unit: Unit::Records,
            code: FaultCode::MisorderedRecords,
            condition: "gets records out of order",
            what: format!("{what}{}", self.disorder()),
            remedy,
        }
    }

    fn without_key(&self) -> Rule {
        const CORRECT_FIELD: &str = "Correct the name of the field, then replay the processor.";
        let operation = self.operation();
        let (what, remedy) = match (
            &operation.rekey,
            operation.table.as_ref().and_then(|it| it.count_by.as_ref()),
        ) {
            (Some(_), _) => ("had no value in the key field.".to_owned(), CORRECT_FIELD),
            (_, Some(field)) => (format!("had no key, or no value in field {field:?}."), CORRECT_FIELD),
            _ => (
                "had no key.".to_owned(),
                "Write the records with a key, or put a `--rekey FIELD` processor before this one.",
            ),
        };
        Rule {
            allowance: Allowance::WithoutKey,
            threshold: Threshold::High,
            unit: Unit::Records,
            code: FaultCode::KeylessRecords,
            condition: "gets records without a key",
            what,
            remedy,
        }
    }

    /// One result can stand for any number of records, and cannot be redriven. So each one is a fault.
    fn rejected_results(&self) -> Rule {
        let topic = self.deployed.name.dead_letter_topic();
        Rule {
            allowance: Allowance::Rejected,
            threshold: Threshold::Any,
            unit: Unit::Results,
            code: FaultCode::RejectedResults,
            condition: "has lost results",
            what: format!("could not be computed or written, and went to {topic}."),
            remedy: "The dead letters give the reason. Remove it, then replay the processor.",
        }
    }

    /// Describes a share that is a fault, in all tasks together or in one.
    fn share(&self, rule: &Rule, which: &str, of: impl Fn(&TaskStatus) -> Share) -> Option<String> {
        let describe = |share: Share, is_whole: bool| {
            let count = share.count;
            let percent = share.percent();
            let is_enough = count >= RECORDS_MIN || (is_whole && count >= MAJORITY_RECORDS_MIN && percent > 50);
            let is_fault = match rule.threshold {
                Threshold::Never => false,
                Threshold::Any => count > 0,
                Threshold::OnePercent => percent >= 1 && (is_whole || is_enough),
                Threshold::High => percent >= HIGH_PERCENT && is_enough,
                Threshold::NearlyAll => percent >= NEARLY_ALL_PERCENT && is_enough,
            };
            is_fault.then(|| rule.amount_with_percent(share, which))
        };
        let in_task = |task: &TaskStatus| {
            Some(format!(
                "In partition {}, {}",
                task.partition,
                describe(of(task), false)?
            ))
        };
        let whole = self.tasks.iter().map(&of).fold(Share::default(), |sum, it| Share {
            count: sum.count.saturating_add(it.count),
            total: sum.total.saturating_add(it.total),
        });
        describe(whole, true).or_else(|| self.tasks.iter().find_map(in_task))
    }
}

fn filtered(counts: RecordCounts) -> Share {
    let (count, total) = (counts.filtered, counts.read().saturating_sub(counts.table_updates));
    Share { count, total }
}
