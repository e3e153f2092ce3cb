//! When the task of a stage is silent, and when it believes that its sources are.
//!
//! A silent task holds nobody back. That alone would lose the results of its open windows, which the next stage would find late. So its
//! claim names the carried time of the first result that it still owes, and the next stage does not go beyond that.

use std::time::Duration;

use deployment::operation::JoinKind;
use deployment::stage::StateAction;
use model::{Monotonic, Timestamp, TopicName};
use plugin::Batch;

use super::envelope::Claim;
use super::outlet::delay_ms;
use super::{Front, TopicEnds};
use crate::definition::Definition;
use crate::emit::Emit;
use crate::task::Task;
use crate::task::operator::Core;

/// A partition of a user's topic is silent when it has been read to its end, and has had no record for this long.
pub const SILENT_AFTER: Duration = Duration::from_secs(2);

impl Task {
    /// The topics whose ends the task needs. Ask after [`Task::on_stage_rows`], and before [`Task::on_idle`].
    #[must_use]
    pub fn wanted_ends(&self) -> Vec<TopicName> {
        let Some(stage) = self.core().stage.as_deref() else {
            return Vec::new();
        };
        // The clock must not close a window because the sources were silent some time ago.
        let may_close = || self.options().idle_after.is_some() && stage.closes_at.is_some();
        match stage.sequencer() {
            Some(it) if it.awaits_lookup() || (may_close() && self.core().may_follow_clock()) => it.claimed_topics(),
            _ => Vec::new(),
        }
    }

    /// Answers [`Task::wanted_ends`]. The lookup must have begun after the task was last given rows. The next call acts on it.
    pub fn note_ends(&mut self, ends: &TopicEnds) {
        if let Some(sequencer) = self.operator.core_mut().sequencer_mut() {
            sequencer.note_ends(ends);
        }
    }
}

impl Core {
    /// Whether `idle_after` may act while the input has no records.
    pub(in crate::task) fn may_follow_clock(&self) -> bool {
        self.is_upstream_caught_up() && self.are_sources_silent() && !self.is_closing()
    }

    /// Whether the writers of its repartition topic owe nothing. True for a task that reads none.
    pub(in crate::task) fn are_sources_silent(&self) -> bool {
        let sequencer = self.stage.as_deref().and_then(|stage| stage.sequencer());
        sequencer.is_none_or(|it| it.silence().is_some_and(|claim| claim.hold.is_none()))
    }

    /// When the task can claim to be silent, unless it has.
    pub(in crate::task) fn silence_deadline(&self) -> Option<Monotonic> {
        let outlet = self.stage.as_deref()?.outlet.as_ref()?;
        outlet
            .claims_at
            .filter(|_| outlet.claim.is_none() && self.silence().is_some())
    }

    /// The input waits for an open transaction, which may bring any records.
    pub(in crate::task) fn defer_silence(&mut self) {
        let later = self.schedule.now().plus(SILENT_AFTER);
        if let Some(outlet) = self.stage.as_deref_mut().and_then(|stage| stage.outlet.as_mut()) {
            (outlet.claim, outlet.claims_at) = (None, Some(later));
        }
    }

    /// The input has grown. A batch without rows holds only markers, so the claim is renewed at once.
    pub(super) fn end_silence(&mut self, batch: &Batch) {
        let (claims_at, is_repartitioned) = (self.next_claim(), self.staging().sequencer().is_some());
        if let Some(outlet) = &mut self.staging_mut().outlet {
            outlet.claim = None;
            if is_repartitioned || !batch.is_empty() {
                outlet.claims_at = Some(claims_at);
            }
        }
    }

    /// Call it when all that stream time has made due has been emitted.
    pub(super) fn pass_time_on(&mut self) {
        let (claims_at, stream_time) = (self.next_claim(), self.stream_time);
        let now = self.schedule.now();
        let is_complete = !self.owes_updates() && !self.staging().is_ending;
        let Some(outlet) = &mut self.staging_mut().outlet else {
            return;
        };
        outlet.claims_at.get_or_insert(claims_at);
        if is_complete {
            outlet.time = outlet.delayed(stream_time);
        }
        let has_news = outlet.has_news(now);
        self.uncommitted.is_changed |= has_news;
    }

    /// Call it when the input has been read to its end.
    pub(super) fn claim_silence(&mut self) {
        let (now, claim) = (self.schedule.now(), self.silence());
        let Some(outlet) = &mut self.staging_mut().outlet else {
            return;
        };
        if let Some(claim) = claim.filter(|_| outlet.claims_at.is_some_and(|at| at <= now)) {
            outlet.set_claim(claim);
        }
        let has_news = outlet.has_news(now);
        self.uncommitted.is_changed |= has_news;
    }

    /// A later stage need not wait, because its sources have.
    fn next_claim(&self) -> Monotonic {
        match self.staging().front {
            Front::Topic(_) => self.schedule.now().plus(SILENT_AFTER),
            Front::Repartition(_) => self.schedule.now(),
        }
    }

    /// What the task could claim at the end of its input.
    fn silence(&self) -> Option<Claim> {
        let stage = self.staging();
        let outlet = stage.outlet.as_ref()?;
        if stage.is_ending || self.owes_updates() {
            return None;
        }
        let claim = match &stage.front {
            Front::Topic(front) => Claim {
                end: front.position,
                hold: None,
                sums: Vec::new(),
            },
            Front::Repartition(sequencer) => sequencer.silence()?,
        };
        let first = claim.hold.into_iter().chain(self.owed_time()).min();
        let hold = first.map(|time| outlet.delayed(Some(time)).unwrap_or_default());
        Some(Claim { hold, ..claim })
    }

    /// No result that is still to come has an earlier timestamp.
    pub(super) fn owed_timestamp_ms(&self) -> Option<i64> {
        let time = self.owed_time().filter(|_| !self.tally.has_closed_all)?;
        Some(time.millis().saturating_sub(delay_ms(&self.options)).max(0))
    }

    /// The earliest stream time from which a result that is still to come gets its carried time.
    fn owed_time(&self) -> Option<Timestamp> {
        let (closes_at, has_waiting_rows) = (self.staging().closes_at?, self.tally.counts.waiting > 0);
        // A final result has its window's last millisecond.
        if self.options.definition.emit() == Some(Emit::Final) {
            return Some(Timestamp::from_millis(closes_at.millis() - 1));
        }
        let has_results = match self.options.definition {
            Definition::StreamStream(join) => has_waiting_rows && join.kind != JoinKind::Inner,
            Definition::StreamTable(_) => has_waiting_rows,
            Definition::Transform => matches!(
                self.options.state_action(),
                Some(StateAction::Module | StateAction::Sort { .. })
            ),
            _ => false,
        };
        has_results.then_some(closes_at)
    }
}
