//! The faults and warnings of a sink.

use model::{Fault, FaultCode, Impact, Timestamp};

use super::{LACKS_RIGHT, incomplete, is_denial, rounded_up};
use crate::running::{ProcessorStatus, TaskPhase, TaskStatus};
use crate::sink::{SinkProgress, Target, way_to_resend};

/// A task is blocked if records have waited this long, and none has finished.
const BLOCKED_MS_MIN: i64 = 60_000;

impl ProcessorStatus {
    pub(super) fn sink_faults(&self, now: Timestamp) -> Vec<Fault> {
        let of_tasks = self.tasks.iter().filter_map(|task| self.halted_sink_task(task));
        let faults = [
            of_tasks.min_by_key(|fault| (fault.impact, fault.code)),
            self.blocked_sink(now),
            self.rejecting_sink(),
            self.sink_near_retention(),
        ];
        faults.into_iter().flatten().collect()
    }

    pub(super) fn sink_warnings(&self, now: Timestamp) -> Vec<Fault> {
        let warnings = [
            self.failing_requests().filter(|_| self.blocked_sink(now).is_none()),
            self.sink_dead_letters().filter(|_| self.rejecting_sink().is_none()),
            self.skipped_losses(),
            self.throttled(),
            self.abandoned_input().map(|warning| Fault {
                remedy: "If another topic has replaced it, delete the sink and apply it with that topic.".to_owned(),
                ..warning
            }),
        ];
        warnings.into_iter().flatten().collect()
    }

    /// The tasks of a sink that know their progress.
    pub fn sink_tasks(&self) -> impl Iterator<Item = (&TaskStatus, &SinkProgress)> {
        self.tasks.iter().filter_map(|task| Some((task, task.sink.as_deref()?)))
    }

    /// A task that only waits for its receiver is not halted.
    fn halted_sink_task(&self, task: &TaskStatus) -> Option<Fault> {
        let deployment = &self.deployed.deployment;
        let waits_for_receiver = task.sink.as_ref().is_some_and(|sink| sink.failure.is_some());
        let reason = match &task.phase {
            TaskPhase::Stopped { reason } => return Some(self.stopped_sink_task(task, reason)),
            TaskPhase::BackingOff { reason } if !deployment.paused && !waits_for_receiver => reason,
            _ => return None,
        };

        let detail = format!("Partition {}: {reason}.", task.partition);
        let code = FaultCode::ProcessorRetrying;
        if is_denial(deployment, reason) {
            let remedy = "Grant the right with `millstream acl allow`, and it continues by itself. Or apply it with another owner.";
            return Some(Fault::of_processor(code, Impact::Stalled, LACKS_RIGHT, detail, remedy));
        }

        let impact = if task.is_stuck {
            Impact::Stalled
        } else {
            Impact::Delayed
        };
        let remedy = "It continues by itself when the cause is gone.";
        Some(Fault::of_processor(code, impact, "is retrying", detail, remedy))
    }

    /// A reason that a resume does not cure ends with its own remedy.
    fn stopped_sink_task(&self, task: &TaskStatus, reason: &str) -> Fault {
        let own = reason
            .rsplit_once("; ")
            .filter(|(_, advice)| advice.contains("`millstream sink "));
        let (cause, remedy) = match own {
            Some((cause, advice)) => {
                let mut letters = advice.chars();
                let first = letters.next().unwrap_or_default().to_ascii_uppercase();
                (cause, format!("{first}{}.", letters.as_str()))
            }
            None => (
                reason,
                format!(
                    "Remove the cause, then run `millstream sink resume {}`.",
                    self.deployed.name
                ),
            ),
        };

        let detail = format!("Partition {}: {cause}.", task.partition);
        Fault::of_processor(
            FaultCode::ProcessorFailed,
            Impact::Stalled,
            "has stopped",
            detail,
            remedy,
        )
    }

    fn blocked_sink(&self, now: Timestamp) -> Option<Fault> {
        let waits = self.sink_tasks().filter_map(|(task, sink)| {
            let waited_ms = now.millis().saturating_sub(sink.waiting_since_ms?);
            (waited_ms >= BLOCKED_MS_MIN).then_some((waited_ms, task, sink))
        });
        let (waited_ms, task, sink) = waits.max_by_key(|(waited_ms, ..)| *waited_ms)?;

        let name = &self.deployed.name;
        let partition = task.partition;
        let cause = sink.failure.as_deref().unwrap_or("its receiver has not answered yet");
        let detail = format!(
            "Partition {partition} has finished no record for {}, because {cause}.",
            rounded_up(waited_ms.unsigned_abs())
        );
        let remedy = format!(
            "It continues by itself when the receiver works. If one record is the cause, `millstream sink skip {name} --partition \
             {partition}` makes it a dead letter."
        );
        Some(Fault::of_processor(
            FaultCode::SinkBlocked,
            Impact::Stalled,
            "is blocked",
            detail,
            remedy,
        ))
    }

    fn rejecting_sink(&self) -> Option<Fault> {
        let task = self.tasks.iter().find(|task| task.is_rejecting)?;
        let reason = task
            .last_rejection
            .as_deref()
            .unwrap_or("the dead letters give the reason");
        let detail = format!(
            "All recent records of partition {} became dead letters: {reason}.",
            task.partition
        );
        let code = FaultCode::ProcessorRejecting;
        Some(Fault::of_processor(
            code,
            Impact::Stalled,
            "rejects its records",
            detail,
            self.redrive_remedy(),
        ))
    }

    fn sink_near_retention(&self) -> Option<Fault> {
        let mut tasks = self.sink_tasks();
        let (task, risk) = tasks.find_map(|(task, sink)| Some((task, sink.retention_risk.as_ref()?)))?;
        let input = &self.deployed.deployment.input;

        let detail = format!("In partition {} of {input}, {risk}.", task.partition);
        let remedy = format!("Raise the retention of {input} until the sink has caught up.");
        Some(incomplete(
            FaultCode::SinkNearRetention,
            "may lose records to retention",
            detail,
            &remedy,
        ))
    }

    fn failing_requests(&self) -> Option<Fault> {
        let mut tasks = self.sink_tasks();
        let (task, failure) = tasks.find_map(|(task, sink)| Some((task, sink.failure.as_ref()?)))?;

        let detail = format!("Partition {}: {failure}.", task.partition);
        let target = self.deployed.deployment.sink.as_ref().map(|sink| &sink.target);
        let remedy = match target {
            Some(Target::Http(http)) if http.reply_as.is_none() => {
                "It continues by itself. Later records with the same key wait."
            }
            _ => "It continues by itself. The later records of that partition wait.",
        };
        let code = FaultCode::ProcessorRetrying;
        Some(Fault::of_processor(
            code,
            Impact::Delayed,
            "is retrying",
            detail,
            remedy,
        ))
    }

    fn sink_dead_letters(&self) -> Option<Fault> {
        let count: u64 = self.sink_tasks().map(|(_, sink)| sink.counts.rejected).sum();
        if count == 0 {
            return None;
        }

        let reason = self.tasks.iter().find_map(|task| task.last_rejection.as_ref());
        let detail = format!(
            "In total, {count} went to {}.{}",
            self.deployed.name.dead_letter_topic(),
            reason
                .map(|reason| format!(" One reason: {reason}."))
                .unwrap_or_default()
        );
        Some(incomplete(
            FaultCode::RejectedRecords,
            "has rejected records",
            detail,
            &self.redrive_remedy(),
        ))
    }

    fn skipped_losses(&self) -> Option<Fault> {
        let count: u64 = self.sink_tasks().map(|(_, sink)| sink.counts.lost).sum();
        let detail =
            format!("In total, {count} offsets of its input were deleted before their delivery, and were skipped.");
        let remedy = "Raise the input's retention, or keep the sink's lag lower.";
        (count > 0).then(|| incomplete(FaultCode::DeletedUnread, "has missed records", detail, remedy))
    }

    fn redrive_remedy(&self) -> String {
        let name = &self.deployed.name;
        if self.deployed.deployment.upserts() {
            return format!(
                "If a pipeline has written wrong records, correct it and replay it. If the table was wrong, correct that, {}.",
                way_to_resend(name)
            );
        }
        format!(
            "Correct the sink or its receiver. `millstream sink redrive {name}` then sends the dead letters again as they are, unless \
             the input is compacted. If the records are wrong, correct them with a pipeline that reads {}, and give its results a sink \
             of their own.",
            name.dead_letter_topic()
        )
    }
}

impl TaskStatus {
    /// For the task of a sink: the records that are not finished. It is never too low.
    #[must_use]
    pub fn sink_lag(&self) -> Option<i64> {
        let offsets = self.end_offset?.since(self.position?);
        let progress = self.sink.as_ref()?;
        Some((offsets - progress.finished_ahead - progress.empty_offsets).max(0))
    }
}
