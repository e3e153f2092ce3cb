//! Runs a stage of a pipeline, so that its results do not depend on the pace of its input.
//!
//! ```text
//!  topic_front: steps, carried time ─┐                                  ┌─► the outputs
//!                                    ├─► released ─► operator ─► results ┤
//!  sequencer: order, silence ────────┘                                  └─► outlet: envelopes, progress ─► combiner
//! ```
//! Invariants:
//! - The operator's offsets and positions are sequence numbers. All that leaves the task has the offsets of the input.
//! - Event times do not move stream time. It moves to a row's carried time before that row is handled, and all timers that are due by
//!   then fire first. It therefore makes no difference whether a progress record has brought that time earlier. The exception is a row
//!   that is [taken early](early).
//! - Each commit holds the cursor of the front at the operator's position, and the counts of the steps.

mod closing;
mod combiner;
mod counts;
mod early;
mod envelope;
mod origins;
mod outlet;
mod released;
mod results;
mod running;
mod sequencer;
mod silence;
mod source;
mod steps;
mod topic_front;

pub use closing::ClosingOrder;
pub(super) use counts::with_rejected_results;
pub(super) use envelope::Partial;
pub use envelope::{STAGE_HEADER, is_progress};
pub(super) use results::ResultCounts;
pub(super) use running::{advance_time, finish_record};
pub use silence::SILENT_AFTER;

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use deployment::field_order::FieldOrders;
use deployment::operation::JoinKind;
use deployment::stage::{Order, Source, Stage, StageProgress, StageSteps};
use model::{Monotonic, Offset, Timestamp, TopicName};
use plugin::state::SharedState;
use plugin::{Batch, CallError, Output, Rejection, Transform};

use super::operator::Core;
use super::outcome::Outcome;
use super::step::Step;
use super::{DeadLetter, DeadLetterSource, Effect, RestoreError, StageOptions, TaskOptions};
use crate::changelog::{ChangelogError, Progress};
use crate::definition::Definition;
use combiner::Combiner;
use counts::Counts;
use outlet::{Outlet, Sealer};
use released::Released;
use sequencer::Sequencer;
use steps::StepList;
use topic_front::TopicFront;

/// The high watermarks of topics, by partition. `None` where a lookup has failed.
pub type TopicEnds = BTreeMap<TopicName, Vec<Option<Offset>>>;

/// What the task of a stage has in addition to its operator.
pub(super) struct Staging {
    front: Front,
    released: Released,
    after: StepList,
    outlet: Option<Outlet>,
    combiner: Option<Combiner>,
    counts: Counts,
    /// The first offset of the input that a restore must read.
    position: Offset,
    /// The lowest stream time at which something closes.
    closes_at: Option<Timestamp>,
    /// See [`Task::end_input`](super::Task::end_input).
    is_ending: bool,
    /// The stream time at which all is closed, once the input has ended.
    last_time: Option<Timestamp>,
    closing_order: Option<ClosingOrder>,
}

enum Front {
    Topic(TopicFront),
    Repartition(Sequencer),
}

/// The plugin of a stage without state. Its front releases no rows.
pub(super) struct NoState;

impl Transform for NoState {
    fn transform(&mut self, _: &Batch, _: &SharedState, _: &mut Output) -> Result<Vec<Rejection>, CallError> {
        Ok(Vec::new())
    }
}

impl Staging {
    /// Without a `cursor`, the task is new and begins at `start`.
    pub(super) fn restore(
        options: &TaskOptions,
        StageOptions {
            stage,
            outputs,
            first_orders,
        }: &StageOptions,
        StageSteps {
            before,
            after,
            combiner,
        }: StageSteps,
        (start, cursor): (Offset, Option<&[u8]>),
    ) -> Result<Self, RestoreError> {
        let has_time_expression = matches!(stage.source, Source::Topic { time: Some(_) });
        let needs_before = has_time_expression || !stage.before.is_empty();
        if (needs_before && before.is_none()) || (!stage.after.is_empty() && after.is_none()) {
            return Err(RestoreError::OtherPlugin);
        }
        let front = match &stage.source {
            Source::Topic { .. } => {
                let steps = StepList::new(before, &stage.before, *outputs, stage.begins_table_before_state());
                Front::Topic(TopicFront::new(steps, has_time_expression, start))
            }
            Source::Repartition { writers, order } => {
                let follows_left = matches!(options.definition, Definition::StreamTable(_));
                let mut sequencer = Sequencer::new(writers, *order, follows_left, start);
                sequencer.notes_origins = *order == Order::Strict && stage.has_rows_in_state();
                sequencer.merges_versions = stage.merges_versions;
                sequencer.unifies_keys = stage.unifies_keys();
                sequencer.has_typed_keys = stage.stores_typed_keys;
                sequencer.field_orders = first_orders.clone();
                Front::Repartition(sequencer)
            }
        };
        let combiner = stage.combining.as_ref().map(|combining| {
            let combiner = combiner.and_then(|aggregator| Combiner::new(combining, aggregator, options));
            combiner.ok_or(RestoreError::OtherPlugin)
        });
        let outlet = |writer| Outlet::new(writer, options);
        let mut staging = Staging {
            front,
            released: Released::default(),
            after: StepList::new(after, &stage.after, *outputs, stage.writes_rows()),
            outlet: stage.writes_as.map(outlet),
            combiner: combiner.transpose()?,
            counts: Counts::new(stage),
            position: start,
            closes_at: None,
            is_ending: false,
            last_time: None,
            closing_order: None,
        };
        if let Some(cursor) = cursor {
            staging.read(cursor).ok_or(ChangelogError::Length(cursor.len()))?;
        }
        staging.update_position();
        Ok(staging)
    }

    /// The part of a progress record that only a stage has: the cursor of its front, then its counts.
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        match &self.front {
            Front::Topic(front) => front.put(&mut bytes),
            Front::Repartition(sequencer) => sequencer.put(self.released.done, &mut bytes),
        }
        self.counts.put(&mut bytes);
        bytes.freeze()
    }

    pub(super) fn reject_results(&mut self, stage: &Stage, outputs: &[u32]) {
        self.counts.reject_results(stage, outputs);
    }

    pub(super) fn has_state(&self) -> bool {
        self.counts.state.is_some()
    }

    /// Whether the input has [ended](super::Task::end_input), and the operator has had all its rows.
    pub(super) fn has_ended(&self) -> bool {
        self.last_time.is_some()
    }

    pub(super) fn reads_topic(&self) -> bool {
        matches!(self.front, Front::Topic(_))
    }

    /// The highest event time that the front has seen and not carried. Stream time may have passed it since.
    pub(super) fn withheld_time(&self) -> Option<Timestamp> {
        match &self.front {
            Front::Topic(front) => front.withheld_time,
            Front::Repartition(_) => None,
        }
    }

    /// As of the last [`Staging::update_position`].
    pub(super) fn positions(&self) -> &[Offset] {
        std::slice::from_ref(&self.position)
    }

    pub(super) fn update_position(&mut self) {
        self.position = match &self.front {
            Front::Topic(front) => front.position,
            Front::Repartition(sequencer) => sequencer.position(self.released.done),
        };
    }

    /// The stream time at which the operator handles a row.
    #[inline]
    pub(super) fn time_of(&self, sequence: Offset) -> Option<Timestamp> {
        self.released.row(sequence)?.time
    }

    pub(super) fn has_time(&self, sequence: Offset) -> bool {
        self.released.row(sequence).is_none_or(|row| row.has_time)
    }

    /// `None` unless the row is a partial result.
    #[inline]
    pub(super) fn partial(&self, sequence: Offset) -> Option<Partial> {
        self.released.row(sequence)?.partial
    }

    /// Replaces the records of each delivery with partial results, if the stage does that.
    pub(super) fn combine(&mut self, effects: &mut [Effect]) {
        for effect in effects {
            if let (Effect::Deliver(delivery), Some(combiner)) = (effect, &mut self.combiner) {
                combiner.combine(&mut delivery.results);
            }
        }
    }

    /// Adds a progress record to the output before a commit, if there is news.
    pub(super) fn announce(&mut self, joined_at: Option<Timestamp>, now: Monotonic, step: &mut Step<'_>) {
        if let Some(header) = self.outlet.as_mut().and_then(|outlet| outlet.announce(joined_at, now)) {
            step.delivery.progress = Some(header);
        }
    }

    /// Counts the outcome of a call of the operator with `rows` rows, and gives it the offsets of the input.
    pub(super) fn account(&mut self, outcome: &mut Outcome, rows: u64, options: &TaskOptions) {
        let (unused, of_results) = (outcome.unused, &outcome.of_results);
        let drops_unmatched = match options.definition {
            Definition::StreamTable(join) => join.kind == JoinKind::Inner,
            Definition::StreamStream(join) => join.kind == JoinKind::Inner,
            _ => false,
        };
        if let Some(state) = &mut self.counts.state {
            state.received += rows;
            state.passed += of_results.emitted;
            state.dropped += unused.filtered + unused.without_key + if drops_unmatched { unused.unmatched } else { 0 };
            state.rejected += unused.rejected + unused.rejected_results - of_results.rejected;
            state.late += unused.late;
        }
        self.counts.after.entered += of_results.emitted;
        of_results.changes.iter().for_each(|it| self.counts.after.note(*it));

        if options.has_marked_rows() {
            for letter in outcome.dead_letters.iter_mut().chain(&mut outcome.late) {
                if matches!(letter.source, DeadLetterSource::Row(_)) {
                    letter.unmark();
                }
            }
        }

        for letter in &mut outcome.dead_letters {
            let source = letter.source;
            self.locate(letter);
            if let (Front::Topic(front), DeadLetterSource::Row(sequence)) = (&self.front, source)
                && let Some(index) = self.released.index(sequence)
            {
                front.restore_original(index, letter);
            }
        }
        outcome.late.iter_mut().for_each(|letter| self.locate(letter));
        for refusal in &mut outcome.refusals {
            (refusal.input, refusal.offset) = (0, self.offset_of(refusal.offset).unwrap_or(self.position));
        }
        for result in &mut outcome.results {
            (result.input, result.cause) = (0, result.cause.and_then(|cause| self.offset_of(cause)));
        }
        // A result ends the claim at its reader, which then needs a new one.
        if let Some(outlet) = self.outlet.as_mut().filter(|_| !outcome.results.is_empty()) {
            outlet.claim = None;
        }
    }

    /// `latest_time` is [`Core::latest_time`].
    pub(super) fn progress(&self, stream_time: Option<Timestamp>, latest_time: Option<Timestamp>) -> StageProgress {
        let sequencer = self.sequencer();
        let withheld = sequencer.map_or(self.withheld_time(), |sequencer| sequencer.withheld_time(latest_time));
        StageProgress {
            steps: self.counts.show(),
            closes_at_ms: self.closes_at.map(Timestamp::millis),
            waits_for: sequencer.and_then(Sequencer::laggard),
            waiting_records: sequencer.map_or(0, Sequencer::waiting_records) as u64,
            read_offset: sequencer.map_or(self.position, Sequencer::first_unread).get(),
            has_read_ahead: sequencer.is_some_and(|it| it.first_unread() < it.frontier),
            is_held: false,
            awaits_table: false,
            awaits_replay_of: None,
            owed_time_ms: None,
            next_due_ms: None,
            can_close_windows: true,
            withheld_time_ms: withheld.filter(|time| Some(*time) > stream_time).map(Timestamp::millis),
        }
    }

    fn read(&mut self, mut bytes: &[u8]) -> Option<()> {
        match &mut self.front {
            Front::Topic(front) => front.restore(&mut bytes)?,
            Front::Repartition(sequencer) => sequencer.restore(&mut bytes)?,
        }
        self.counts.restore(bytes)
    }

    fn sequencer(&self) -> Option<&Sequencer> {
        match &self.front {
            Front::Topic(_) => None,
            Front::Repartition(sequencer) => Some(sequencer),
        }
    }

    /// `None` for a row that has waited in the state.
    fn offset_of(&self, sequence: Offset) -> Option<Offset> {
        Some(self.released.row(sequence)?.offset)
    }

    fn locate(&self, letter: &mut DeadLetter) {
        letter.input = 0;
        letter.source = match letter.source {
            DeadLetterSource::Row(sequence) => self
                .offset_of(sequence)
                .map_or(DeadLetterSource::Result(None), DeadLetterSource::Row),
            DeadLetterSource::Result(cause) => DeadLetterSource::Result(cause.and_then(|it| self.offset_of(it))),
            window @ DeadLetterSource::Window(_) => window,
        };
    }
}

/// The orders of fields in a commit of a task of `stage`. `None` if it has no valid cursor of a repartition topic.
#[must_use]
pub fn committed_orders(stage: &Stage, progress: &Progress) -> Option<FieldOrders> {
    let Source::Repartition { writers, order } = &stage.source else {
        return None;
    };

    let mut sequencer = Sequencer::new(writers, *order, false, Offset::ZERO);
    sequencer.restore(&mut progress.stage.as_deref()?)?;
    Some(sequencer.field_orders)
}

impl Core {
    /// Moves the front behind the operator's row `last`, which belongs to `outcome`.
    pub(super) fn pass_released(&mut self, last: Offset, outcome: &mut Outcome, step: &mut Step<'_>) {
        let stage = self.staging_mut();
        let done = 1 + stage.released.index(last).expect("the operator has only released rows");
        stage.released.done = done;
        outcome.stream_time = outcome.stream_time.max(stage.time_of(last));
        self.positions.fill(last.plus(1));
        self.pass_rows(Some(done), step);
    }

    fn staging(&self) -> &Staging {
        self.stage.as_deref().expect("the task belongs to a stage")
    }

    fn staging_mut(&mut self) -> &mut Staging {
        self.stage.as_deref_mut().expect("the task belongs to a stage")
    }

    fn sealer(&self) -> Option<Sealer> {
        Some(
            self.staging()
                .outlet
                .as_ref()?
                .sealer(self.wall_clock, self.joined_at()),
        )
    }

    fn sequencer_mut(&mut self) -> Option<&mut Sequencer> {
        match &mut self.stage.as_deref_mut()?.front {
            Front::Topic(_) => None,
            Front::Repartition(sequencer) => Some(sequencer),
        }
    }
}
