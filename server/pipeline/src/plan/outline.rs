//! Puts the stages of a pipeline back together as one chain of steps, so that two versions can be compared step by step.

use std::collections::BTreeMap;

use deployment::stage::{Action, RowFormat, RowTarget, Source, Stage, StateAction, StateStep, Writer};
use deployment::{Deployment, ProcessorName};
use plugin::script::LINES_ABOVE;

use crate::file::error::brief;
use crate::file::summary::{of_action, of_template};

/// The time of a stage without an expression for it.
const RECORD_TIME: &str = "timestamp";

pub(super) struct Outline<'a> {
    /// Its topics, sorted.
    pub(super) from: String,
    /// The stage that reads the first of them.
    pub(super) first: &'a Deployment,
    /// The stage that writes to `to`.
    pub(super) last: &'a Deployment,
    pub(super) time: &'a str,
    pub(super) states: Vec<State<'a>>,
    /// The steps after the last one with state.
    pub(super) tail: Vec<Stateless<'a>>,
}

/// A step with state.
pub(super) struct State<'a> {
    pub(super) step: &'a StateStep,
    pub(super) deployment: &'a Deployment,
    /// The steps since the previous one with state.
    pub(super) before: Vec<Stateless<'a>>,
    pub(super) is_repartitioned: bool,
    /// See [`Stage::keeps_keyless`].
    pub(super) keeps_keyless: bool,
    /// `by` of a `dedupe`, `until` of a `delay`, or `on` of the join that these rows go to. Otherwise it is empty.
    pub(super) id: String,
    /// Both are empty unless the step is a `join`.
    pub(super) right_key: String,
    pub(super) right_time: &'a str,
    pub(super) right_format: Option<RowFormat>,
}

/// A step without state that is in the file.
pub(super) struct Stateless<'a> {
    action: &'a Action,
    pub(super) kind: &'static str,
    pub(super) text: String,
}

impl<'a> Outline<'a> {
    /// `None` if the stages do not form a chain.
    pub(super) fn of(stages: &'a [(ProcessorName, Deployment)]) -> Option<Self> {
        let right_sides = right_sides(stages);
        let stages = stages.iter().map(|(_, it)| Some((it, it.stage.as_ref()?)));
        let stages: Vec<(&'a Deployment, &'a Stage)> = stages.collect::<Option<_>>()?;
        let is_right = |stage: &Stage| right_sides.iter().any(|right| std::ptr::eq(*right, stage));

        // The stages of several inputs have the same steps.
        let mut sources = stages.clone();
        sources.retain(|&(_, stage)| time(stage).is_some() && !is_right(stage));
        sources.sort_by_key(|&(deployment, _)| &deployment.input);
        let (first, mut stage) = *sources.first()?;

        let mut outline = Outline {
            from: Vec::from_iter(sources.iter().map(|(deployment, _)| deployment.input.as_str())).join(" and "),
            first,
            last: first,
            time: time(stage)?,
            states: Vec::new(),
            tail: Vec::new(),
        };
        let mut id = String::new();
        for _ in 0..stages.len() {
            let deployment = outline.last;
            outline.add_steps(stage.before.iter().map(|step| &step.action), &mut id);
            if let Some(step) = &stage.state {
                let right = Vec::from_iter(right_sides.iter().copied().filter(|right| {
                    matches!(step.action, StateAction::Join { .. } | StateAction::JoinRows(_))
                        && right.steps().all(|of_right| of_right.index == step.index)
                }));
                outline.states.push(State {
                    step,
                    deployment,
                    before: std::mem::take(&mut outline.tail),
                    is_repartitioned: time(stage).is_none(),
                    keeps_keyless: stages
                        .iter()
                        .any(|(writer, stage)| writer.output == deployment.input && stage.keeps_keyless),
                    id: std::mem::take(&mut id),
                    right_key: right.iter().find_map(|stage| join_key(stage)).unwrap_or_default(),
                    right_format: right
                        .iter()
                        .flat_map(|stage| stage.steps())
                        .find_map(|step| step.action.read_format()),
                    right_time: right.iter().find_map(|stage| time(stage)).unwrap_or_default(),
                });
            }
            outline.add_steps(stage.after.iter().map(|step| &step.action), &mut id);
            if stage.writes_as.is_none() {
                return Some(outline);
            }
            let mut all = stages.iter().copied();
            (outline.last, stage) = all.find(|(next, _)| next.input == deployment.output)?;
        }
        None
    }

    pub(super) fn state(&self, name: &str) -> Option<&State<'a>> {
        self.states.iter().find(|state| state.name() == name)
    }

    /// Adds steps of the stage `last`. `id` receives that of a `dedupe` which they lead to.
    fn add_steps(&mut self, actions: impl Iterator<Item = &'a Action>, id: &mut String) {
        for action in actions {
            let (kind, text) = of_action(action, &self.last.extra_outputs);
            match action {
                Action::PrepareDedupe(_) | Action::PrepareDelay(_) | Action::PrepareRows(_) => *id = text,
                Action::PrepareAggregate | Action::PrepareJoin(_) => {}
                _ => self.tail.push(Stateless { action, kind, text }),
            }
        }
    }
}

impl State<'_> {
    pub(super) fn name(&self) -> &str {
        &self.step.name
    }

    pub(super) fn is_delay(&self) -> bool {
        self.step.action == StateAction::Delay
    }

    pub(super) fn kind(&self) -> &'static str {
        match self.step.action {
            StateAction::Aggregate(_) => "an aggregate with fields",
            StateAction::Module if self.deployment.operation.window.is_some() => "an aggregate with a module",
            StateAction::Module if self.step.is_script => "script",
            StateAction::Module => "wasm",
            StateAction::Dedupe { .. } => "dedupe",
            StateAction::Sort { .. } => "sort",
            StateAction::Delay => "delay",
            StateAction::Join { .. } => "join",
            StateAction::Rows(RowTarget::Output) => "a table that is written",
            StateAction::Rows(RowTarget::Aggregate) => "a table that is aggregated",
            StateAction::Rows(RowTarget::Join) => "a table that is joined",
            StateAction::CompleteRows { .. } => "a table of change events",
            StateAction::GroupRows(_) => "an aggregate of a table",
            StateAction::JoinRows(_) => "a join of a table",
        }
    }

    /// The expressions of the `key` steps that lead to this step. Those before `table` set the id, and the others the group.
    pub(super) fn keys(&self) -> String {
        let keys = Vec::from_iter(self.before.iter().filter_map(|step| match step.action {
            Action::Key(_) => Some(step.text.as_str()),
            Action::Table { .. } => Some("`table`"),
            _ => None,
        }));
        match keys.is_empty() {
            true => "none".to_owned(),
            false => keys.join(", then "),
        }
    }
}

impl Stateless<'_> {
    pub(super) fn is_same(&self, other: &Stateless<'_>) -> bool {
        match (self.action, other.action) {
            // The number of an output depends on the other routes of its stage.
            (Action::Route(_), Action::Route(_)) => self.text == other.text,
            (
                Action::Wasm {
                    module, config, limits, ..
                },
                Action::Wasm {
                    module: other_module,
                    config: other_config,
                    limits: other_limits,
                    ..
                },
            ) => {
                module == other_module
                    && is_same_config(config, other_config)
                    && limits == other_limits
                    && self.text == other.text
            }
            (one, other) => one == other,
        }
    }

    pub(super) fn label(&self) -> String {
        format!("`{}: {}`", self.kind, brief(&self.text))
    }
}

/// Code that only moves to another line keeps its `config`.
pub(super) fn is_same_config(one: &BTreeMap<String, String>, other: &BTreeMap<String, String>) -> bool {
    let mut names = one.keys().chain(other.keys());
    names.all(|name| name == LINES_ABOVE || one.get(name) == other.get(name))
}

/// The stages between the topic of a join and that join.
fn right_sides(stages: &[(ProcessorName, Deployment)]) -> Vec<&Stage> {
    let mut names = Vec::new();
    for stage in stages.iter().flat_map(|(_, deployment)| &deployment.stage) {
        if let Source::Repartition { writers, .. } = &stage.source {
            let action = stage.state.as_ref().map(|state| &state.action);
            let is_on_right = action == Some(&StateAction::CompleteRows { is_joined: true });
            let sides = writers.iter().zip(Writer::sides(writers));
            let right = sides.filter(|(_, side)| *side == 1 || is_on_right);
            names.extend(right.map(|(writer, _)| &writer.processor));
        }
    }

    let found = stages.iter().filter(|(name, _)| names.contains(&name));
    found.flat_map(|(_, deployment)| &deployment.stage).collect()
}

/// The expression for the event time. `None` if the stage reads a repartition topic.
fn time(stage: &Stage) -> Option<&str> {
    match &stage.source {
        Source::Topic { time } => Some(time.as_deref().unwrap_or(RECORD_TIME)),
        Source::Repartition { .. } => None,
    }
}

fn join_key(right: &Stage) -> Option<String> {
    right.steps().find_map(|step| match &step.action {
        Action::PrepareJoin(key) => Some(key.as_ref().map_or_else(|| "none".to_owned(), of_template)),
        _ => None,
    })
}
