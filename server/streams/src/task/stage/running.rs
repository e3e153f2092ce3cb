//! The calls into the task of a stage, and how each feeds the operator.

use std::ops::Range;

use deployment::shortcuts::Shortcuts;
use deployment::stage::StageProgress;
use model::{Offset, Timestamp, TopicName};
use plugin::Batch;

use super::early::EarlyRule;
use super::released::Releasing;
use super::sequencer::{Phase, Sequencer};
use super::{Front, Staging, closing};
use crate::task::idle::Idle;
use crate::task::operator::{Core, Operator};
use crate::task::setback::Halt;
use crate::task::step::Step;
use crate::task::{Effect, Task, upstream, work};
use crate::window::TIME_MS_MAX;

impl Task {
    /// Like [`Task::on_rows`], for the task of a stage. The batch holds all records that the input has at `offsets`, which must
    /// include the [`read_position`](Task::read_position).
    ///
    /// # Panics
    /// If the task belongs to no stage.
    pub fn on_stage_rows(&mut self, batch: &Batch, offsets: Range<Offset>, effects: &mut Vec<Effect>) {
        let mut is_active = false;
        self.advance(effects, |operator, step| {
            operator.catch_up(step)?;
            let core = operator.core_mut();
            core.end_silence(batch);
            if core.sequencer_mut().is_some() {
                is_active = core.queue_rows(batch, offsets, step);
                drain(operator, step)?;
            } else {
                is_active = true;
                take_rows(operator, batch, offsets.end, step)?;
            }
            conclude(operator, step)
        });
        if is_active {
            self.operator.core_mut().permits.is_idle_allowed = false;
            self.idle = Idle::since(self.core().schedule.now());
        }
    }

    /// Where to read the first input next. In a repartition topic that is at or above the position, and can jump in both directions.
    #[must_use]
    pub fn read_position(&self) -> Offset {
        let sequencer = self.core().stage.as_deref().and_then(Staging::sequencer);
        sequencer.map_or(self.position(), Sequencer::read_position)
    }

    /// Tells the reader of a repartition topic how many partitions the input of a writer has. It releases nothing until it knows all.
    pub fn set_writer_partitions(&mut self, input: &TopicName, count: u32) {
        if let Some(sequencer) = self.operator.core_mut().sequencer_mut() {
            sequencer.set_partition_count(input, count);
        }
    }

    /// Call it before the first step, and whenever the pipeline's stages change. Without it, the task takes none.
    pub fn set_shortcuts(&mut self, shortcuts: Shortcuts) {
        let core = self.operator.core_mut();
        let early_rule = EarlyRule::of(&core.options.definition).filter(|_| shortcuts.takes_records_early);
        if let Some(sequencer) = core.sequencer_mut() {
            sequencer.early_rule = early_rule;
        }
        if let Some(outlet) = core.stage.as_deref_mut().and_then(|stage| stage.outlet.as_mut()) {
            outlet.passes_time_seldom = shortcuts.passes_time_seldom;
        }
    }

    /// `None` unless the task belongs to a stage.
    #[must_use]
    pub fn stage_progress(&self) -> Option<StageProgress> {
        let core = self.core();
        let mut progress = core.stage.as_deref()?.progress(core.stream_time, core.latest_time());
        progress.owed_time_ms = core.owed_timestamp_ms();
        if core.options.delays() {
            progress.next_due_ms = core.entries.next_wall_timer().map(Timestamp::millis);
        }

        // The position has passed a change of many rows, such as a TRUNCATE, that is still being worked off.
        progress.waiting_records += u64::from(core.options.has_rows() && core.entries.next_wall_timer().is_some());
        Some(progress)
    }

    /// The time that the writer of a repartition topic has reached. All its results with a lower carried time have been emitted.
    #[must_use]
    pub fn passed_time(&self) -> Option<Timestamp> {
        self.core().stage.as_deref()?.outlet.as_ref()?.time
    }

    /// Declares that the input will get no further record. Once it has been read, [`Task::on_idle`] closes all windows.
    pub(crate) fn end_input(&mut self) {
        let core = self.operator.core_mut();
        core.staging_mut().is_ending = true;
        if let Some(sequencer) = core.sequencer_mut().filter(|it| it.phase == Phase::Endless) {
            sequencer.phase = Phase::Ending;
        }
    }

    pub(in crate::task) fn resume_stage(&mut self, effects: &mut Vec<Effect>) {
        self.advance(effects, |operator, step| {
            operator.catch_up(step)?;
            drain(operator, step)?;
            conclude(operator, step)
        });
    }

    pub(in crate::task) fn on_stage_idle(&mut self, effects: &mut Vec<Effect>) {
        let mut idle = self.idle;
        self.advance(effects, |operator, step| {
            let sequencer = operator.core_mut().sequencer_mut();
            if let Some(sequencer) = sequencer.filter(|it| it.phase == Phase::Ending) {
                sequencer.phase = Phase::Ended;
            }
            operator.catch_up(step)?;
            drain(operator, step)?;
            if operator.core().staging().is_ending {
                close_all(operator, step)?;
            } else if operator.core().may_follow_clock() {
                idle.follow_clock(operator, step)?;
            }
            operator.core_mut().permits.is_idle_allowed = false;
            conclude(operator, step)?;
            operator.core_mut().claim_silence();
            Ok(())
        });
        self.idle = idle;
    }
}

impl Core {
    /// Returns whether a writer has been active.
    fn queue_rows(&mut self, batch: &Batch, offsets: Range<Offset>, step: &mut Step<'_>) -> bool {
        let mut outcome = self.outcome();
        let Some(Front::Repartition(sequencer)) = self.stage.as_deref_mut().map(|stage| &mut stage.front) else {
            return false;
        };
        let news = sequencer.read(batch, offsets, &self.options.limits);
        self.tally.joined_at_ms = self.tally.joined_at_ms.max(news.joined_at.map(Timestamp::millis));
        for index in &news.foreign {
            let reason = "the record does not come from this pipeline; only its steps may write to a repartition topic";
            self.rejections.reject(reason);
            outcome.give_up(&batch.row(*index), reason.to_owned());
        }
        let count = news.foreign.len() as u64;
        if count > 0 {
            self.counters.processed += count;
            self.apply(outcome, count, step);
        }
        self.note_progress();
        news.is_active
    }

    /// Returns false if no record can be released.
    fn release_rows(&mut self) -> bool {
        let mut releasing = Releasing::new(self);
        let Some(stage) = self.stage.as_deref_mut() else {
            return false;
        };
        let Front::Repartition(sequencer) = &mut stage.front else {
            return false;
        };
        sequencer.release(&mut releasing, &self.options.limits, self.wall_clock);
        let has_rows = releasing.len() > 0;
        stage.released = releasing.finish();
        has_rows
    }
}

/// Moves stream time, and fires all timers on the way.
pub(in crate::task) fn advance_time(
    operator: &mut dyn Operator,
    to: Option<Timestamp>,
    step: &mut Step<'_>,
) -> Result<(), Halt> {
    let to = to.min(Some(Timestamp::from_millis(operator.core().time_ms_max())));
    while operator.core().stream_time < to {
        // A module can read stream time, so each of its timers fires at its own time.
        let timer = match operator.core().options.runs_transform() {
            true => operator.next_close()?,
            false => None,
        };
        let next = timer
            .filter(|due| Some(*due) > operator.core().stream_time)
            .min(to)
            .or(to);
        note_move(operator, next)?;

        let core = operator.core_mut();
        (core.stream_time, core.last_row) = (next, None);
        operator.catch_up(step)?;
    }
    Ok(())
}

/// A time from the writers of a repartition topic is mere progress, unless it closes something.
fn note_move(operator: &mut dyn Operator, to: Option<Timestamp>) -> Result<(), Halt> {
    let core = operator.core();
    let may_be_progress = !core.uncommitted.is_changed && !core.staging().reads_topic();

    if may_be_progress && operator.next_close()?.is_none_or(|close| Some(close) > to) {
        operator.core_mut().note_progress();
    } else {
        operator.core_mut().uncommitted.is_changed = true;
    }
    Ok(())
}

/// The cursor counts the rows that the steps have made of a record. Other steps would skip the wrong ones, so a task that ends must
/// not leave it inside a record.
pub(in crate::task) fn finish_record(operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
    let front = operator.core().stage.as_deref().map(|stage| &stage.front);
    if matches!(front, Some(Front::Topic(it)) if it.is_inside_record()) {
        operator.catch_up(step)?;
        drain(operator, step)?;
    }
    Ok(())
}

/// Takes the rows of a user's topic through the steps and the operator.
fn take_rows(operator: &mut dyn Operator, batch: &Batch, next: Offset, step: &mut Step<'_>) -> Result<(), Halt> {
    // Each round takes at least one row.
    loop {
        drain(operator, step)?;
        match operator.core_mut().prepare_rows(batch, next, step) {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            Err(Halt::Yield) => return operator.emit_if_due(step).and(Err(Halt::Yield)),
            Err(halt) => return Err(halt),
        }
    }
}

/// Processes all rows that the front can release without further input, and moves stream time as far as it allows.
fn drain(operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
    loop {
        while let Some(run) = operator.core().staging().released.next_run() {
            // The front sets the positions, so the one after the batch does not matter.
            work::work(operator, (&run.batches[run.input], Offset::ZERO), run.indexes, step)?;
        }
        if operator.core_mut().sequencer_mut().is_none() || !operator.core_mut().release_rows() {
            break;
        }
    }
    let time = match &operator.core().staging().front {
        Front::Topic(front) => front.prepared_time(),
        Front::Repartition(sequencer) => Some(sequencer.time()),
    };
    if let Some(time) = time {
        advance_time(operator, time, step)?;
        if operator.core().staging().reads_topic() {
            operator.core_mut().pass_rows(None, step);
            step.has_progressed = true;
        }
    }
    // No row is prepared now that would carry an earlier time.
    let released = operator.core().released_time();
    advance_time(operator, released, step)
}

/// Ends a call in which all that was due has fired.
fn conclude(operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
    note_time(operator, step)?;
    closing::proceed(operator, step)
}

/// Notes what closes next, and passes stream time on.
pub(super) fn note_time(operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
    upstream::conclude(operator, step)?;
    // The global window ends beyond all times.
    let holds_results = !operator.core().options.runs_script();
    let closes_at = operator
        .next_close()?
        .filter(|time| holds_results && time.millis() <= TIME_MS_MAX);
    let core = operator.core_mut();
    core.staging_mut().closes_at = closes_at;
    core.pass_time_on();
    Ok(())
}

/// Closes all windows once the last record has been processed. A module may set its timer again for ever, so only the timers fire
/// that are due by the last one which is set now.
fn close_all(operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
    let core = operator.core_mut();
    if !core.staging().sequencer().is_none_or(Sequencer::is_exhausted) {
        return Ok(());
    }
    let last_time = match core.staging().last_time {
        None if core.options.runs_transform() => core.entries.last_event_timer()?,
        None => Some(Timestamp::from_millis(TIME_MS_MAX)),
        known => known,
    };
    core.staging_mut().last_time = last_time;
    advance_time(operator, last_time, step)
}
