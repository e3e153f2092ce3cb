//! Aggregates in windows that are the same for all keys: tumbling, hopping, calendar and global.
//!
//! The windows of a row follow from its time alone, so all rows of a call are folded in one plugin call. Open windows
//! live in the [cache](super::cache).

mod close;
mod firing;
mod fold;
mod members;
mod panes;
mod stored;
mod updates;

use bytes::Bytes;
use model::{Offset, Timestamp};
use plugin::state::{StatePage, StateQuery};
use plugin::{Batch, CallError, WindowAggregator};

use super::QueryError;
use super::fire::render;
use super::operator::{Core, Operator};
use super::setback::{Halt, Setback};
use super::step::Step;
use crate::changelog::pane_bound;
use crate::definition::Aligned;
use crate::emit::Emit;
use crate::store::StoreError;
use crate::watermark::Watermark;
use crate::window::Windows;
use fold::Folded;
use members::Sweeper;
use updates::Emission;

pub(super) struct Aggregation {
    core: Core,
    rules: Aligned,
    aggregator: Box<dyn WindowAggregator>,
    /// All panes with a lower changelog key have been closed.
    closed_below: Bytes,
    /// How the latest plugin call's rows advanced stream time.
    advances: Vec<close::Advance>,
    emission: Option<Emission>,
    /// The first changed panes of the store, which had their updates before the restore.
    panes_to_skip: u64,
    /// What the latest call amounts to if its only row is given up. A row that fails in a window still advances stream
    /// time and keeps its late counts.
    admitted: Folded,
    sweeper: Sweeper,
    /// The rows for the next call. It shrinks when their new members do not fit into a commit, and then grows again.
    rows_for_sets: usize,
}

impl Aggregation {
    pub(super) fn new(core: Core, rules: Aligned, aggregator: Box<dyn WindowAggregator>) -> Self {
        let first_pane = pane_bound(Timestamp::from_millis(0));
        let owes_updates = rules.emit == Emit::Interval && core.emitted_below < core.positions[0];
        Aggregation {
            emission: owes_updates.then(|| Emission::Stored(first_pane.clone())),
            panes_to_skip: core.tally.emitted_panes,
            closed_below: first_pane,
            advances: Vec::new(),
            admitted: Folded::default(),
            sweeper: Sweeper::new(aggregator.sets()),
            rows_for_sets: usize::MAX,
            core,
            rules,
            aggregator,
        }
    }

    fn watermark(&self) -> Watermark {
        Watermark::new(self.core.stream_time, self.rules.grace_ms)
    }

    fn closes_at(&self, start: Timestamp) -> Timestamp {
        Timestamp::from_millis(self.rules.windows.starting_at(start).end.millis() + self.rules.grace_ms)
    }

    fn settle(&mut self, mut folded: Folded, rows: &Batch, end: Offset, step: &mut Step<'_>) {
        self.core.make_room(folded.change_bytes, step);
        for change in &folded.changes {
            self.core.cache.update(change.id, &change.state(&folded.accumulators));
        }
        folded.members.write(&mut self.core.entries);
        self.advances = folded.advances;
        self.hide_global_window(&mut folded.outcome.results);
        self.core.settle_rows(folded.outcome, rows, rows.len(), end, step);
    }
}

impl Operator for Aggregation {
    fn core(&self) -> &Core {
        &self.core
    }

    fn core_mut(&mut self) -> &mut Core {
        &mut self.core
    }

    /// Neither rows nor folds exceed their limit.
    fn rows_per_call(&self) -> usize {
        let limits = &self.core.options.limits;
        let rows_max = limits.rows_per_call.min(self.rows_for_sets);
        (limits.folds_per_call / self.rules.windows.per_row_max()).clamp(1, rows_max.max(1))
    }

    fn process(&mut self, rows: &Batch, end: Offset, step: &mut Step<'_>) -> Result<usize, Setback> {
        let folded = self.fold(rows).inspect_err(|_| self.aggregator.forget())?;
        self.settle(folded, rows, end, step);
        Ok(rows.len())
    }

    fn give_up(&mut self, rows: &Batch, end: Offset, reason: String, step: &mut Step<'_>) {
        let mut folded = std::mem::take(&mut self.admitted);
        folded.outcome.give_up(&rows.row(0), reason);
        self.settle(folded, rows, end, step);
    }

    fn catch_up(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        self.close_due(step)?;
        self.continue_emission(step)?;
        Ok(self.sweeper.sweep(&mut self.core, step)?)
    }

    fn emit_if_due(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        match self.is_emission_due() {
            true => self.emit_now(step),
            false => Ok(()),
        }
    }

    fn emit_outstanding(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        if self.rules.emit != Emit::Interval {
            return Ok(());
        }
        self.close_due(step)?;
        self.emit_now(step)
    }

    fn next_close(&mut self) -> Result<Option<Timestamp>, StoreError> {
        Ok(self.first_start()?.map(|start| self.closes_at(start)))
    }

    fn needed_time(&self) -> Result<Option<Timestamp>, StoreError> {
        if self.rules.windows == Windows::Global {
            return Ok(None);
        }
        Ok(self.last_start()?.map(|start| self.closes_at(start)))
    }

    fn entries(&mut self, query: &StateQuery) -> Result<StatePage, QueryError> {
        self.page(query)
    }

    fn render(&mut self, page: &mut StatePage) -> Result<(), CallError> {
        render(self.aggregator.as_mut(), &self.core.options, page)
    }
}
