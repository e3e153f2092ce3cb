//! Compiles a pipeline to processors: one for each step with state, and one for each topic that must be repartitioned.
//!
//! ```text
//! from ─► P.source ─► P.a.repartition ─► P.a ─► P.j.repartition ─► P.j ─► to
//!                                                      ▲
//!                          the join's topic ─► P.j.right
//! ```
//! With several topics in `from`, each has a copy of the first processor: `P.source.1`, `P.source.2`, in the order of their names.
//!
//! Steps without state run in the processor upstream of them. The result depends only on the pipeline and its modules.

mod modules;
mod table;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;

use deployment::operation::{Operation, WindowSpec};
use deployment::pipeline::REPARTITION_SUFFIX;
use deployment::records::{CLOCK_SKEW_MS, From as Start, StateSettings};
use deployment::stage::{self, Action, Order, Source, Stage, StateAction, StateStep, Template, Writer};
use deployment::{Deployment, ProcessorName};
use model::TopicName;
use plugin::schemas::{InputFormat, OutputSchema};
use plugin::{Digest, ModuleInfo};

use self::modules::Modules;
use self::table::Segment;
use crate::file::chain::{Aggregator, Body, Join, MaxFuture, Module, SOURCE, Step, aggregation};
use crate::file::{FileError, Pipeline, distinct};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compiled {
    /// Upstream first. Each has version 1, is not paused and has no owner.
    pub stages: Vec<(ProcessorName, Deployment)>,
    pub repartition_topics: Vec<TopicName>,
    /// `from`, then the topics of lookups and joins.
    pub inputs: Vec<TopicName>,
    /// `to`, then the topics of routes, then the late topic if a step has state.
    pub outputs: Vec<TopicName>,
}

impl Compiled {
    /// Whether several tasks of this stage would put the records of a key out of order. `dedupe` spreads them by their ids, and only a
    /// later step with state would sort them again. A `delay` does not.
    #[must_use]
    pub fn needs_one_task(&self, stage: &Deployment) -> bool {
        let mut writers = self.stages.iter().filter(|(_, it)| it.output == stage.input);
        let last_step = writers.find_map(|(_, it)| it.stage.as_ref()?.steps().last());
        let by_key = Template::Expression("key".to_owned());
        let spreads_keys = last_step.is_some_and(|it| matches!(&it.action, Action::PrepareDedupe(id) if *id != by_key));

        let mut readers = self.stages.iter().filter(|(_, reader)| reader.input == stage.output);
        let feeds_delay = readers.any(|(_, reader)| reader.stage.as_ref().is_some_and(Stage::delays));
        spreads_keys && (feeds_delay || !self.repartition_topics.contains(&stage.output))
    }
}

/// `module` finds a module by one of [`Pipeline::modules`].
///
/// # Errors
/// If a module is missing or does not fit its step.
pub fn compile(pipeline: &Pipeline, module: &dyn Fn(&str) -> Option<ModuleInfo>) -> Result<Compiled, Vec<FileError>> {
    let modules = Modules::resolve(pipeline, module)?;
    let mut compiler = Compiler {
        pipeline,
        modules,
        stages: Vec::new(),
        repartition_topics: Vec::new(),
        open: Draft::of_topic(
            pipeline,
            SOURCE,
            pipeline.from(),
            pipeline.time.as_deref(),
            pipeline.start,
        ),
        needs_repartition: pipeline.sources().count() > 1,
        table: None,
    };
    for (index, step) in (0_u16..).zip(&pipeline.steps) {
        if compiler.table.is_some() {
            compiler.add_to_table(index, step);
        } else {
            compiler.add_step(index, step);
        }
    }
    compiler.end_table();

    compiler.open.deployment.output_schema = pipeline.output_subject.clone().map(OutputSchema::latest_of);
    let mut stages = compiler.stages;
    stages.extend(compiler.open.for_each_source(pipeline).into_iter().map(Draft::finish));
    let outputs = pipeline.outputs().map(|topic| topic.value.clone());
    Ok(Compiled {
        inputs: distinct(pipeline.inputs().map(|topic| topic.value.clone())),
        outputs: distinct(outputs.filter(|topic| stages.iter().any(|(_, stage)| stage.writes_to(topic)))),
        repartition_topics: compiler.repartition_topics,
        stages,
    })
}

struct Compiler<'a> {
    pipeline: &'a Pipeline,
    modules: Modules,
    stages: Vec<(ProcessorName, Deployment)>,
    repartition_topics: Vec<TopicName>,
    /// The stage that takes the next step without state.
    open: Draft,
    /// Whether records with one key may now be in different partitions. It stays set after the first step with state.
    needs_repartition: bool,
    /// Set from the step `table` on.
    table: Option<Segment>,
}

/// What a step with state brings to its stage.
struct State<'a> {
    action: StateAction,
    operation: Operation,
    order: Order,
    module: Option<&'a Module>,
    /// The right side of a join.
    right: Option<Draft>,
}

impl Compiler<'_> {
    fn add_step(&mut self, index: u16, step: &Step) {
        let state = match &step.body {
            Body::Stateless(action) => {
                self.needs_repartition |= matches!(action, Action::Key(_));
                let action = self.open.with_outputs(action.clone(), step);
                self.open.push(index, action);
                return;
            }
            Body::Table(format) => return self.begin_table(index, step, *format),
            Body::Wasm(module) if !self.modules.has_state(step) => {
                // A module may change keys, but a script cannot.
                self.needs_repartition |= !step.is_script();
                let action = Action::Wasm {
                    name: step.state_name().to_owned(),
                    module: self.digest(module),
                    config: module.settings(),
                    limits: module.limits,
                    is_script: step.is_script(),
                };
                self.open.push(index, action);
                return;
            }
            Body::Wasm(module) => State {
                module: Some(module),
                ..State::new(StateAction::Module, Operation::default())
            },
            Body::Dedupe { by, within_ms } => {
                self.needs_repartition = true;
                self.open.push(index, Action::PrepareDedupe(by.clone()));
                State::new(StateAction::Dedupe { within_ms: *within_ms }, Operation::default())
            }
            Body::Sort { grace_ms } => State::new(StateAction::Sort { grace_ms: *grace_ms }, Operation::default()),
            Body::Delay { until } => {
                self.open.push(index, Action::PrepareDelay(until.clone()));
                State {
                    // A record that is due must not wait for the event time of another partition.
                    order: Order::Arrival,
                    ..State::new(StateAction::Delay, Operation::default())
                }
            }
            Body::Aggregate { operation, aggregator } => {
                self.open.push(index, Action::PrepareAggregate);
                State::of_aggregate(operation, aggregator)
            }
            Body::Join(join) => {
                self.needs_repartition = true;
                self.open.push(index, Action::PrepareJoin(None));
                self.open.stage.keeps_keyless = join.keeps_keyless()[0];
                let field = join.field.clone();
                State {
                    right: Some(self.right_side(index, step, join)),
                    ..State::new(StateAction::Join { field }, join.operation.clone())
                }
            }
        };
        self.add_state(index, step.state_name(), step.is_script(), state);
    }

    fn add_state(&mut self, index: u16, name: &str, is_script: bool, state: State<'_>) {
        let pipeline = self.pipeline;
        if self.open.stage.state.is_none() {
            self.open.deployment.max_future_ms = match state.action {
                // No window can close too early, and the event time may well be the due time.
                StateAction::Delay if matches!(pipeline.max_future, MaxFuture::Default) => None,
                StateAction::Sort { grace_ms } => max_future_ms(pipeline, grace_ms),
                _ => max_future_ms(pipeline, state.operation.grace_ms()),
            };
        }
        if self.needs_repartition {
            self.repartition(name, state.order, state.right);
        }
        self.needs_repartition = true;
        let module = state.module.map(|module| self.digest(module));
        let open = &mut self.open;
        open.name = processor_name(pipeline, name);
        open.deployment.module = module;
        open.deployment.config = state.module.map(Module::settings).unwrap_or_default();
        open.deployment.limits = state.module.map(|module| module.limits).unwrap_or_default();
        open.deployment.late_topic = pipeline.late_topic.as_ref().map(|topic| topic.value.clone());
        open.deployment.operation = Operation {
            idle_after_ms: pipeline.idle_after_ms,
            ..state.operation
        };
        open.stage.state = Some(StateStep {
            index,
            name: name.to_owned(),
            action: state.action,
            layout: None,
            is_script,
        });
    }

    /// Ends the open stage, and the right side of a join, in a new topic. The next stage reads it.
    fn repartition(&mut self, name: &str, order: Order, right: Option<Draft>) {
        // In a tie of times, the later writer comes first.
        let mut drafts = self.open.clone().for_each_source(self.pipeline);
        drafts.reverse();
        self.open = self.reader_of(name, order, drafts, right);
    }

    /// Finishes the writers of a new repartition topic, and begins the stage that reads it.
    fn reader_of(&mut self, name: &str, order: Order, mut drafts: Vec<Draft>, right: Option<Draft>) -> Draft {
        let topic = format!("{}{REPARTITION_SUFFIX}", processor_name(self.pipeline, name));
        let topic = TopicName::new(&topic).expect("a processor's name leaves room for a suffix");

        let left_count = drafts.len();
        drafts.extend(right);

        let writer = |(index, draft): (usize, &Draft)| Writer {
            processor: draft.name.clone(),
            input: draft.deployment.input.clone(),
            side: (left_count > 1).then_some(u8::from(index >= left_count)),
            combines: false,
        };
        let writers = drafts.iter().enumerate().map(writer).collect();
        let mut reader = Draft::new(self.pipeline, name, &topic, Source::Repartition { writers, order });
        reader.stage.ignores_field_order = true;

        for (index, mut draft) in (0_u8..).zip(drafts) {
            draft.deployment.output = topic.clone();
            draft.stage.writes_as = Some(index);
            draft.stage.ignores_field_order = true;
            self.stages.push(draft.finish());
        }
        self.repartition_topics.push(topic);
        reader
    }

    /// The stage that writes the other topic to a join. With a format, a stage before it is finished here.
    fn right_side(&mut self, index: u16, step: &Step, join: &Join) -> Draft {
        let pipeline = self.pipeline;
        let name = format!("{}.right", step.state_name());
        let time = join.time.as_deref().or(pipeline.time.as_deref());
        // A table is complete only from its beginning.
        let start = match join.operation.joins_table() {
            true => Start::Earliest,
            false => pipeline.start,
        };
        let mut right = Draft::of_topic(pipeline, &name, &join.topic, time, start);
        right.deployment.max_future_ms = max_future_ms(pipeline, join.operation.grace_ms());

        // The steps of a table delete the row of a record that they reject.
        if join.format.is_some() || self.table.is_some() {
            right.push(index, Action::JoinedTable(join.format));
        }
        if join.format.is_some() {
            right = self.complete_joined_rows(index, step, right);
        }

        right.push(index, Action::PrepareJoin(join.key.clone()));
        right.stage.keeps_keyless = join.keeps_keyless()[1];
        right
    }

    fn digest(&self, module: &Module) -> Digest {
        self.modules.get(module).expect("all modules were resolved").digest
    }
}

impl<'a> State<'a> {
    fn new(action: StateAction, operation: Operation) -> Self {
        State {
            action,
            operation,
            order: Order::Strict,
            module: None,
            right: None,
        }
    }

    fn of_aggregate(operation: &Operation, aggregator: &'a Aggregator) -> Self {
        let fields = match aggregator {
            Aggregator::Fields(fields) => fields,
            Aggregator::Module(module) => {
                return State {
                    module: Some(module),
                    ..State::new(StateAction::Module, operation.clone())
                };
            }
        };
        let mut aggregations = fields.iter().map(|(_, source)| aggregation(source));
        let depends_on_order = aggregations.any(|it| it.is_none_or(|it| it.depends_on_order()));
        let order = match &operation.window {
            _ if depends_on_order => Order::Strict,
            Some(WindowSpec::Global {}) => Order::Arrival,
            Some(WindowSpec::Tumbling { .. } | WindowSpec::Hopping { .. } | WindowSpec::Calendar { .. }) => Order::Time,
            _ => Order::Strict,
        };
        State {
            order,
            ..State::new(StateAction::Aggregate(fields.clone()), operation.clone())
        }
    }
}

/// A processor that is being built. It writes to `to`, unless a repartition ends it.
#[derive(Clone)]
struct Draft {
    name: ProcessorName,
    deployment: Deployment,
    stage: Stage,
}

impl Draft {
    fn new(pipeline: &Pipeline, step: &str, input: &TopicName, source: Source) -> Self {
        Draft {
            name: processor_name(pipeline, step),
            deployment: Deployment {
                version: 1,
                module: None,
                input: input.clone(),
                from: Start::Earliest,
                output: pipeline.to().clone(),
                extra_outputs: Vec::new(),
                late_topic: None,
                input_format: InputFormat::default(),
                output_schema: None,
                topic_plugins: None,
                operation: Operation::default(),
                state: StateSettings::default(),
                guarantee: pipeline.guarantee,
                max_future_ms: None,
                config: BTreeMap::new(),
                paused: false,
                previous: None,
                is_shadow: false,
                limits: plugin::ModuleLimits::UNSET,
                first_partitions: None,
                first_offsets: Vec::new(),
                changelog_id: None,
                allow: pipeline.allow.clone(),
                owner: None,
                stage: None,
                sink: None,
            },
            stage: Stage {
                pipeline: pipeline.name.clone(),
                source,
                before: Vec::new(),
                state: None,
                after: Vec::new(),
                writes_as: None,
                stores_typed_keys: false,
                ignores_field_order: false,
                keeps_keyless: false,
                merges_versions: false,
                reader_schemas: Vec::new(),
                combining: None,
            },
        }
    }

    /// A stage that reads a user's topic.
    fn of_topic(pipeline: &Pipeline, step: &str, topic: &TopicName, time: Option<&str>, start: Start) -> Self {
        let time = time.filter(|time| *time != "timestamp").map(str::to_owned);
        let mut draft = Draft::new(pipeline, step, topic, Source::Topic { time });
        draft.deployment.from = start;
        draft.deployment.max_future_ms = max_future_ms(pipeline, 0);
        draft
    }

    /// A copy for each topic of `from`, if it reads those. The order of the file makes no difference.
    fn for_each_source(self, pipeline: &Pipeline) -> Vec<Draft> {
        let mut topics = Vec::from_iter(pipeline.sources());
        if topics.len() == 1 || self.stage.is_repartitioned() {
            return vec![self];
        }
        topics.sort();

        let copy = |(number, topic): (usize, &TopicName)| {
            let mut draft = self.clone();
            draft.name = processor_name(pipeline, &format!("{SOURCE}.{number}"));
            draft.deployment.input = topic.clone();
            draft
        };
        (1..).zip(topics).map(copy).collect()
    }

    fn push(&mut self, index: u16, action: Action) {
        let steps = match self.stage.state {
            None => &mut self.stage.before,
            Some(_) => &mut self.stage.after,
        };
        steps.push(stage::Step { index, action });
    }

    /// Makes the topics of a route outputs of this processor, each once, and has the branches refer to those.
    fn with_outputs(&mut self, mut action: Action, step: &Step) -> Action {
        if let Action::Route(branches) = &mut action {
            let outputs = &mut self.deployment.extra_outputs;
            for (branch, topic) in branches.iter_mut().zip(&step.topics) {
                let index = outputs.iter().take_while(|output| **output != topic.value).count();
                if index == outputs.len() {
                    outputs.push(topic.value.clone());
                }
                branch.output = u32::try_from(index + 1).expect("a pipeline has few routes");
            }
        }
        action
    }

    fn finish(self) -> (ProcessorName, Deployment) {
        let stage = Some(self.stage);
        (
            self.name,
            Deployment {
                stage,
                ..self.deployment
            },
        )
    }
}

fn processor_name(pipeline: &Pipeline, step: &str) -> ProcessorName {
    ProcessorName::new(format!("{}.{step}", pipeline.name)).expect("the names were checked when they were read")
}

/// `grace_ms` is that of the first step with state that the records reach.
fn max_future_ms(pipeline: &Pipeline, grace_ms: i64) -> Option<i64> {
    match pipeline.max_future {
        MaxFuture::Default => Some(grace_ms.saturating_add(CLOCK_SKEW_MS)),
        MaxFuture::Unlimited => None,
        MaxFuture::Millis(millis) => Some(millis),
    }
}
