//! The steps of a pipeline as the file gives them, with the positions that later errors need.

use std::collections::BTreeMap;

use deployment::operation::{JoinKind, JoinSpec, Operation};
use deployment::stage::{Action, RowFormat, Template};
use expression::{Aggregation, Expression};
use model::TopicName;
use plugin::ModuleLimits;
use plugin::script::{LINES_ABOVE, Script};

use super::Pipeline;
use super::error::FileError;
use crate::run::SCOPE;
use crate::yaml::Position;

/// What stands for the step in the name of a first processor without state.
pub(crate) const SOURCE: &str = "source";

#[derive(Clone, Debug)]
pub(crate) struct Located<T> {
    pub(crate) value: T,
    pub(crate) at: Position,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum MaxFuture {
    Default,
    Unlimited,
    Millis(i64),
}

#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) kind: &'static str,
    pub(crate) at: Position,
    pub(crate) name: Option<Located<String>>,
    /// The topic of a lookup or a join, or that of each route.
    pub(crate) topics: Vec<Located<TopicName>>,
    pub(crate) body: Body,
    /// The error to report if an earlier `wasm` step turns out to have state, which only its module tells.
    pub(crate) error_after_state: Option<FileError>,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    /// The output of a route is an index into the step's topics, from 1.
    Stateless(Action),
    Wasm(Module),
    Dedupe {
        by: Template,
        within_ms: i64,
    },
    Sort {
        grace_ms: i64,
    },
    Delay {
        until: String,
    },
    Aggregate {
        operation: Operation,
        aggregator: Aggregator,
    },
    Join(Join),
    Table(Option<RowFormat>),
}

#[derive(Clone, Debug)]
pub(crate) enum Aggregator {
    Fields(Vec<(String, String)>),
    Module(Module),
}

#[derive(Clone, Debug)]
pub(crate) struct Join {
    pub(crate) operation: Operation,
    pub(crate) topic: TopicName,
    /// In a table: the key of the row's partner.
    pub(crate) on: Option<Template>,
    pub(crate) format: Option<RowFormat>,
    pub(crate) key: Option<Template>,
    /// The author says that `key` is the same in all records with one key of their own.
    pub(crate) has_stable_key: bool,
    pub(crate) time: Option<String>,
    pub(crate) field: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Module {
    pub(crate) path: Located<String>,
    /// Each value has the position of its name.
    pub(crate) config: BTreeMap<String, Located<String>>,
    pub(crate) limits: ModuleLimits,
    /// Set if the module is made from the text of the step.
    pub(crate) code: Option<Code>,
    /// Whether `config` has a value that the text hides, and that its sender may not know.
    pub(crate) has_stored_secret: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Code {
    pub(crate) script: Script,
    /// In its author's file. `None` if its lines are not those of the file, as in a JSON string with `\n`.
    pub(crate) lines_above: Option<usize>,
}

impl Step {
    /// A step without a name is named after its type.
    pub(crate) fn state_name(&self) -> &str {
        self.name.as_ref().map_or(self.kind, |name| name.value.as_str())
    }

    pub(crate) fn module(&self) -> Option<&Module> {
        match &self.body {
            Body::Wasm(module)
            | Body::Aggregate {
                aggregator: Aggregator::Module(module),
                ..
            } => Some(module),
            _ => None,
        }
    }

    pub(crate) fn module_mut(&mut self) -> Option<&mut Module> {
        match &mut self.body {
            Body::Wasm(module)
            | Body::Aggregate {
                aggregator: Aggregator::Module(module),
                ..
            } => Some(module),
            _ => None,
        }
    }

    /// Whether the step has state, whatever its module declares.
    pub(crate) fn always_has_state(&self) -> bool {
        !matches!(self.body, Body::Stateless(_) | Body::Wasm(_))
    }

    /// Whether its code is a function of a record. That of other steps is a plugin.
    pub(crate) fn is_script(&self) -> bool {
        self.kind == "script"
    }

    pub(crate) fn is_route(&self) -> bool {
        matches!(self.body, Body::Stateless(Action::Route(_)))
    }
}

impl Join {
    /// Whether the right side has other keys than its stored ones.
    pub(crate) fn computes_key(&self) -> bool {
        self.format.is_some() || self.key.as_ref().is_some_and(|key| !key.is_key())
    }

    /// For the left and the right side: whether a record without a key gives a result. The row of a table needs its key.
    pub(crate) fn keeps_keyless(&self) -> [bool; 2] {
        match self.operation.join {
            Some(JoinSpec::StreamTable { kind, .. } | JoinSpec::StreamStream { kind, .. }) => {
                [kind != JoinKind::Inner, kind == JoinKind::Outer]
            }
            _ => [false; 2],
        }
    }
}

impl Module {
    pub(crate) fn settings(&self) -> BTreeMap<String, String> {
        let lines_above = self.code.as_ref().and_then(|code| code.lines_above);
        let place = lines_above.map(|count| (LINES_ABOVE.to_owned(), count.to_string()));

        let written = self
            .config
            .iter()
            .map(|(name, setting)| (name.clone(), setting.value.clone()));
        written.chain(place).collect()
    }
}

impl Pipeline {
    /// `from`, then the topics of lookups and joins.
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Located<TopicName>> {
        let readers = self.steps.iter().filter(|step| !step.is_route());
        self.from.iter().chain(readers.flat_map(|step| &step.topics))
    }

    /// `to`, then the topics of routes, then the late topic.
    pub(crate) fn outputs(&self) -> impl Iterator<Item = &Located<TopicName>> {
        std::iter::once(&self.to).chain(self.routes()).chain(&self.late_topic)
    }

    pub(crate) fn routes(&self) -> impl Iterator<Item = &Located<TopicName>> {
        let routers = self.steps.iter().filter(|step| step.is_route());
        routers.flat_map(|step| &step.topics)
    }
}

/// Compiles a field of an aggregate again. Its variables were checked when it was read.
pub(crate) fn aggregation(source: &str) -> Option<Aggregation> {
    Aggregation::compile(source, SCOPE, true).ok()
}

/// Whether it needs the value of a record, which a tombstone lacks.
pub(crate) fn reads_value(template: &Template) -> bool {
    match template {
        Template::Expression(source) => Expression::compile(source, SCOPE).is_ok_and(|it| it.reads_value()),
        Template::List(items) => items.iter().any(reads_value),
        Template::Object(fields) => fields.iter().any(|(_, it)| reads_value(it)),
    }
}
