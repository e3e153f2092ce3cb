//! Compiles the steps of a table. [`deployment::table`] draws the stages.

use deployment::operation::{JoinKind, JoinSpec, Operation, WindowSpec};
use deployment::stage::{Action, Order, RowFormat, RowJoin, RowTarget, StateAction, StateStep, Template};

use super::{Compiler, Draft, State};
use crate::file::chain::{Aggregator, Body, Step, reads_value};
use crate::file::table::split;

/// The steps since `table`, or since its last aggregate or join. One step with state tracks the rows that they give.
#[derive(Clone)]
pub(super) struct Segment {
    /// Of that step.
    name: String,
    order: Order,
    /// Whether it can give a tombstone for a row that its reader has never had, or answers that are out of date.
    needs_tracking: bool,
}

impl Compiler<'_> {
    pub(super) fn begin_table(&mut self, index: u16, step: &Step, format: Option<RowFormat>) {
        // Unless an aggregate or a join has given them, the records of one key can come from several tasks. Even an input has
        // them in two partitions once it has grown.
        self.needs_repartition = true;
        let mut earlier = self.pipeline.steps[..usize::from(index)].iter().rev();
        let origin = earlier.find(|step| match &step.body {
            Body::Stateless(action) => matches!(action, Action::Key(_)),
            Body::Wasm(_) => !step.is_script(),
            _ => true,
        });
        let (is_windowed, mut order) = match origin.map(|step| &step.body) {
            Some(Body::Aggregate { operation, .. }) => {
                let has_windows = operation.window != Some(WindowSpec::Global {});
                (has_windows && format.is_none(), Order::Arrival)
            }
            Some(Body::Join(_)) => (false, Order::Arrival),
            _ => (false, Order::Strict),
        };

        self.open.push(index, Action::Table { is_windowed, format });
        if format.is_some() {
            let state = State::new(StateAction::CompleteRows { is_joined: false }, Operation::default());
            self.add_tracker(index, &format!("{}.read", step.state_name()), State { order, ..state });
            order = Order::Arrival;
        }

        self.table = Some(Segment {
            name: step.state_name().to_owned(),
            order,
            needs_tracking: true,
        });
    }

    /// Reading the file has refused the steps that a table cannot have.
    pub(super) fn add_to_table(&mut self, index: u16, step: &Step) {
        let state = match &step.body {
            Body::Aggregate {
                aggregator: Aggregator::Fields(fields),
                ..
            } => {
                self.open.push(index, Action::PrepareRows(None));
                self.track_rows(index - 1, RowTarget::Aggregate);
                State {
                    order: Order::Arrival,
                    ..State::new(StateAction::GroupRows(fields.clone()), Operation::default())
                }
            }
            Body::Join(join) => {
                let own_key = Template::Expression("key".to_owned());
                self.open
                    .push(index, Action::PrepareRows(join.on.clone().or(Some(own_key))));
                self.track_rows(index - 1, RowTarget::Join);

                let action = StateAction::JoinRows(RowJoin {
                    topic: join.topic.clone(),
                    kind: join.operation.join.as_ref().map_or(JoinKind::Inner, JoinSpec::kind),
                    field: join.field.clone(),
                });
                // Only the time tells which of two records for a key of the other topic is the later one, so the order is strict.
                State {
                    right: Some(self.right_side(index, step, join)),
                    ..State::new(action, Operation::default())
                }
            }
            _ => {
                let segment = self.table.as_mut().expect("the compiler is in a table");
                segment.needs_tracking |= step.kind == "filter" || step.is_script();
                return self.add_step(index, step);
            }
        };

        self.add_state(index, step.state_name(), false, state);
        self.table = Some(Segment {
            name: format!("{}.rows", step.state_name()),
            // The results of a row come from one task, or have versions. The order between rows does not change the last results.
            order: Order::Arrival,
            needs_tracking: matches!(step.body, Body::Join(_)),
        });
    }

    pub(super) fn end_table(&mut self) {
        if self.table.as_ref().is_some_and(|segment| segment.needs_tracking) {
            let last = u16::try_from(self.pipeline.steps.len() - 1).expect("a pipeline has few steps");
            self.track_rows(last, RowTarget::Output);
        }
    }

    /// Sends the events of a join's topic through a stage that keeps their rows.
    pub(super) fn complete_joined_rows(&mut self, index: u16, step: &Step, events: Draft) -> Draft {
        let name = format!("{}.read", step.state_name());
        let mut rows = self.reader_of(&name, Order::Strict, vec![events], None);
        rows.stage.state = Some(StateStep {
            index,
            name,
            action: StateAction::CompleteRows { is_joined: true },
            layout: None,
            is_script: false,
        });
        rows
    }

    /// Ends the segment, whose last step has this index.
    fn track_rows(&mut self, index: u16, target: RowTarget) {
        let Segment { name, order, .. } = self.table.clone().expect("the compiler is in a table");
        let state = State::new(StateAction::Rows(target), Operation::default());
        self.add_tracker(index, &name, State { order, ..state });
    }

    /// Only the first step with state of a table has a strict order.
    fn add_tracker(&mut self, index: u16, name: &str, state: State<'_>) {
        let is_first = state.order == Order::Strict;
        self.add_state(index, name, false, state);

        let (events, _) = split(&self.pipeline.steps);
        let has_several_topics = self.pipeline.sources().count() > 1;
        self.open.stage.merges_versions = is_first && (has_several_topics || events.iter().any(may_spread_ids));
    }
}

/// Whether records with one key can come from different partitions of the input after this step.
fn may_spread_ids(step: &Step) -> bool {
    match &step.body {
        Body::Stateless(Action::Key(template)) => reads_value(template),
        Body::Stateless(_) => false,
        _ => !step.is_script(),
    }
}
