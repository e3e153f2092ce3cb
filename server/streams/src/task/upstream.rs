//! Protects a task whose input other processors write. Their tasks copy at different speeds, so an event time that it sees says nothing
//! about the records that are still on their way.
//!
//! Rows then do not move stream time. The caller takes a [`TimeMark`], waits until all that was upstream at that moment has been
//! processed here, and releases the mark. No event times of different processors are compared, because they may have different sources.
//!
//! In a pipeline, the stages that read a user's topic withhold the time that they carry.

use deployment::operation::TimeSource;
use model::{Monotonic, Timestamp};

use super::Task;
use super::operator::{Core, Operator};
use super::setback::Halt;
use super::step::Step;
use crate::definition::Definition;

/// The processors between the producers and a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Upstream {
    #[default]
    None,
    /// The records keep their order. Only the clock must not close windows while they are delayed.
    InOrder,
    /// The records of several tasks are mixed.
    Interleaved,
}

/// The highest event times that a task had seen at some moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeMark {
    rows: Option<Timestamp>,
    /// Of a table with history, which has a time of its own.
    table_ms: i64,
}

/// What the caller has allowed.
#[derive(Default)]
pub(super) struct Permits {
    is_needed: bool,
    /// Whether time waits for [`Task::release_time`].
    pub holds_time: bool,
    released: TimeMark,
    pub is_idle_allowed: bool,
    /// How far the clock may move stream time. A result with this timestamp is still to come.
    pub idle_limit: Option<Timestamp>,
}

impl Task {
    /// Call it before the first step, and whenever it changes.
    pub fn set_upstream(&mut self, upstream: Upstream) {
        let core = self.operator.core_mut();
        if let Some(stage) = core.stage.as_deref() {
            core.permits.is_needed = upstream != Upstream::None;
            core.permits.holds_time = upstream == Upstream::Interleaved && stage.reads_topic();
            return;
        }
        let definition = &core.options.definition;
        let has_event_time = definition.closes_by_time() && core.options.time != TimeSource::Processing;
        core.permits.is_needed = has_event_time && upstream != Upstream::None;
        // A transform finds no record late, and expects each timer right after the record that makes it due.
        core.withholds_time =
            has_event_time && upstream == Upstream::Interleaved && *definition != Definition::Transform;
        core.permits.holds_time = core.withholds_time;
    }

    /// `None` unless the task has seen a time that has not been released.
    #[must_use]
    pub fn time_mark(&self) -> Option<TimeMark> {
        let (core, released) = (self.core(), self.core().permits.released);
        let has_table = matches!(core.options.definition, Definition::StreamTable(_));
        let mark = TimeMark {
            rows: core.withheld_time(),
            table_ms: if has_table { core.delays[1].latest_time } else { 0 },
        };
        let is_ahead = mark.rows > released.rows || mark.table_ms > released.table_ms;
        (core.permits.holds_time && is_ahead).then_some(mark)
    }

    /// Lets stream time go up to a mark in the next call.
    pub fn release_time(&mut self, mark: TimeMark) {
        let released = &mut self.operator.core_mut().permits.released;
        (released.rows, released.table_ms) = (released.rows.max(mark.rows), released.table_ms.max(mark.table_ms));
    }

    /// When `idle_after` would act, if that waits for [`Task::allow_idle`].
    #[must_use]
    pub fn idle_deadline(&self) -> Option<Monotonic> {
        let (core, permits) = (self.core(), &self.core().permits);
        let deadline = self.idle.deadline(&core.options);
        deadline.filter(|_| permits.is_needed && !permits.is_idle_allowed && core.are_sources_silent())
    }

    /// Says that no processor upstream is behind. That holds for the next [`Task::on_idle`], unless rows come first. The clock
    /// does not move stream time beyond `owed_time`, the earliest timestamp of the results that those processors hold back.
    pub fn allow_idle(&mut self, owed_time: Option<Timestamp>) {
        let permits = &mut self.operator.core_mut().permits;
        permits.is_idle_allowed = true;
        permits.idle_limit = owed_time;
    }

    /// The stream time up to which all results have been emitted. It is behind while windows close, or updates wait for their interval.
    #[must_use]
    pub fn closed_time(&self) -> Option<Timestamp> {
        self.core().closed_time
    }
}

impl Core {
    pub(super) fn is_upstream_caught_up(&self) -> bool {
        !self.permits.is_needed || (self.permits.is_idle_allowed && self.withheld_time().is_none())
    }

    /// See [`Task::allow_idle`].
    pub(super) fn idle_limit(&self) -> Option<Timestamp> {
        self.permits.idle_limit.filter(|_| self.permits.is_needed)
    }

    /// The highest event time that waits for the processors upstream.
    pub(super) fn withheld_time(&self) -> Option<Timestamp> {
        match self.stage.as_deref() {
            Some(stage) => stage.withheld_time().filter(|time| Some(*time) > self.stream_time),
            None => self.tally.withheld_time,
        }
    }

    /// The time that stream time may now move to.
    pub(super) fn released_time(&self) -> Option<Timestamp> {
        let withheld = self.withheld_time();
        let time = match self.permits.holds_time {
            true => withheld.min(self.permits.released.rows),
            false => withheld,
        };
        time.filter(|time| Some(*time) > self.stream_time)
    }

    /// How far the time of a table with history may go.
    pub(super) fn table_time_ms_max(&self) -> i64 {
        match self.permits.holds_time {
            true => self.permits.released.table_ms,
            false => i64::MAX,
        }
    }

    /// Call it when all that stream time has made due has been emitted.
    pub(super) fn note_closed(&mut self) {
        if !self.owes_updates() {
            self.closed_time = self.stream_time;
        }
    }
}

/// Does what is due, also by the time that has been released.
pub(super) fn catch_up(operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
    operator.catch_up(step)?;
    let core = operator.core_mut();
    let Some(time) = core.released_time() else {
        return Ok(());
    };
    (core.stream_time, core.last_row, core.uncommitted.is_changed) = (Some(time), None, true);
    core.tally.withheld_time.take_if(|withheld| *withheld <= time);
    operator.catch_up(step)
}

/// Ends a call in which all that was due has fired.
pub(super) fn conclude(operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
    operator.emit_if_due(step)?;
    operator.core_mut().note_closed();
    Ok(())
}
