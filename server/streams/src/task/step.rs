//! Collects the effects of one call into a task.

use super::{Commit, Delivery, Effect, Limits, ResultRow};

pub(super) struct Step<'a> {
    effects: &'a mut Vec<Effect>,
    /// Output since the last effect.
    pub delivery: Delivery,
    /// The size of all results and commits so far.
    size_bytes: usize,
    results: usize,
    /// The calls that have cost an instance. They end the step, but never the task.
    pub traps: u32,
    /// Whether any row or timer has been handled.
    pub has_progressed: bool,
    /// The task's count of plugin calls when the step began.
    pub calls_before: u64,
    /// Whether the step ends with a checkpoint even if none is due.
    pub wants_checkpoint: bool,
}

impl<'a> Step<'a> {
    pub(super) fn new(effects: &'a mut Vec<Effect>, calls_before: u64) -> Self {
        Step {
            effects,
            delivery: Delivery::default(),
            size_bytes: 0,
            results: 0,
            traps: 0,
            has_progressed: false,
            calls_before,
            wants_checkpoint: false,
        }
    }

    pub(super) fn add_results(&mut self, results: Vec<ResultRow>, size_bytes: usize) {
        self.size_bytes += size_bytes;
        self.results += results.len();
        match self.delivery.results.is_empty() {
            true => self.delivery.results = results,
            false => self.delivery.results.extend(results),
        }
    }

    pub(super) fn commit(&mut self, commit: Commit) {
        self.size_bytes += commit.size_bytes();
        self.push(Effect::Commit(commit));
    }

    /// Adds an effect after the output so far.
    pub(super) fn push(&mut self, effect: Effect) {
        self.deliver();
        self.effects.push(effect);
    }

    pub(super) fn deliver(&mut self) {
        if self.delivery != Delivery::default() {
            self.effects.push(Effect::Deliver(std::mem::take(&mut self.delivery)));
        }
    }

    pub(super) fn is_full(&self, limits: &Limits) -> bool {
        self.size_bytes > limits.step_bytes
            || self.results >= limits.step_results
            || self.traps >= limits.traps_per_step
    }
}
