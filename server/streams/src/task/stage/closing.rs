//! One task's part in closing the windows of its pipeline. [`deployment::closing`] has the order of the tasks.
//!
//! Each phase is committed at once, and after the results that it stands for.

use deployment::closing::{Clearance, ClosingId, ClosingPhase, ClosingProgress};
use deployment::records::CLOCK_SKEW_MS;
use model::{Offset, Timestamp};

use super::running::{advance_time, note_time};
use crate::task::Task;
use crate::task::operator::{Core, Operator};
use crate::task::setback::Halt;
use crate::task::step::Step;

/// What a task is told of a request to close the windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosingOrder {
    pub id: ClosingId,
    /// Where the input ends. `None` while an earlier stage may still write to it.
    pub end: Option<Offset>,
    pub clearance: Clearance,
}

impl Task {
    /// Call it before the task gets rows, and whenever the order changes. Returns whether it has changed. [`Task::resume`] acts on it.
    ///
    /// # Panics
    /// If the task belongs to no stage.
    pub fn set_closing_order(&mut self, order: Option<ClosingOrder>) -> bool {
        let core = self.operator.core_mut();
        let before = std::mem::replace(&mut core.staging_mut().closing_order, order);
        core.update_closing_end();
        before != order
    }

    /// Whether the task has an order that it has not finished.
    #[must_use]
    pub fn is_closing(&self) -> bool {
        self.core().is_closing()
    }

    /// Whether the task takes no rows until all windows have closed. It needs [`Task::on_idle`] meanwhile.
    #[must_use]
    pub fn awaits_closing(&self) -> bool {
        let core = self.core();
        matches!(core.closing_phase(), Some(ClosingPhase::Ready | ClosingPhase::Closed)) && core.staging().reads_topic()
    }
}

impl Core {
    pub(super) fn is_closing(&self) -> bool {
        self.closing_phase().is_some_and(|phase| phase != ClosingPhase::Resumed)
    }

    /// The offset from which the task must leave the records of its input for later.
    pub(super) fn read_limit(&self) -> Option<Offset> {
        match self.closing_phase()? {
            ClosingPhase::Reading => self.staging().closing_order?.end,
            ClosingPhase::Ready | ClosingPhase::Closed => Some(self.staging().position),
            ClosingPhase::Resumed => None,
        }
    }

    /// `None` without an order.
    fn closing_phase(&self) -> Option<ClosingPhase> {
        let order = self.stage.as_deref()?.closing_order?;
        let progress = self.tally.closing.filter(|progress| progress.id == order.id);
        Some(progress.map_or(ClosingPhase::Reading, |progress| progress.phase))
    }

    /// Writers stop holding each other back only until the end is reached. Later records are merged by time again.
    fn update_closing_end(&mut self) {
        let is_reading = self.closing_phase() == Some(ClosingPhase::Reading);
        let end = self.read_limit().filter(|_| is_reading);
        if let Some(sequencer) = self.sequencer_mut() {
            sequencer.closing_end = end;
        }
    }
}

/// Goes to the next phase if the order allows that. Call it when all rows that the front can release have been processed.
pub(super) fn proceed(operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
    let core = operator.core_mut();
    let Some(order) = core.staging().closing_order else {
        return Ok(());
    };
    core.update_position();
    let is_at_end = order.end.is_some_and(|end| core.staging().position >= end);

    let known = core.tally.closing.filter(|progress| progress.id == order.id);
    let mut progress = known.unwrap_or(ClosingProgress {
        id: order.id,
        phase: ClosingPhase::Reading,
        needed_time: None,
    });
    match (progress.phase, order.clearance) {
        (ClosingPhase::Reading, _) if is_at_end => {
            progress.needed_time = operator.needed_time()?;
            progress.phase = ClosingPhase::Ready;
        }
        (ClosingPhase::Ready, Clearance::Close(time)) => {
            close(operator, time, step)?;
            progress.phase = ClosingPhase::Closed;
        }
        (ClosingPhase::Closed, Clearance::Resume) => progress.phase = ClosingPhase::Resumed,
        _ => {}
    }

    if known != Some(progress) {
        let core = operator.core_mut();
        core.tally.closing = Some(progress);
        core.update_closing_end();
        core.uncommitted.is_changed = true;
        core.commit(step);
    }
    Ok(())
}

/// The timestamp for a result of a task that has had an order. A window that was closed early can end in the future, and topics
/// and pipelines refuse such a time.
pub(super) fn not_in_future(timestamp: Timestamp, now: Timestamp) -> Timestamp {
    if timestamp.millis().saturating_sub(now.millis()) > CLOCK_SKEW_MS {
        return now;
    }
    timestamp
}

fn close(operator: &mut dyn Operator, time: Option<Timestamp>, step: &mut Step<'_>) -> Result<(), Halt> {
    advance_time(operator, time, step)?;
    operator.emit_outstanding(step)?;
    note_time(operator, step)?;

    // A module may have set its timers again.
    let has_closed_all = operator.needed_time()?.is_none();
    operator.core_mut().tally.has_closed_all = has_closed_all;
    Ok(())
}
