//! Finds the fields that a pipeline reads from its input and writes to its output, so that a plan can look for them in the schemas.

use std::collections::BTreeSet;

use deployment::stage::{Action, Template};
use expression::{Expression, Uses, ValuePath};
use model::TopicName;

use super::Pipeline;
use super::chain::{Aggregator, Body, aggregation};
use super::error::FileError;
use crate::run::SCOPE;
use crate::yaml::Position;

pub use expression::nearest;

/// A chain of fields, such as `value.customer.name`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldUse {
    pub path: ValuePath,
    at: Position,
}

impl FieldUse {
    #[must_use]
    pub fn error(&self, message: String) -> FileError {
        FileError::new(self.at, message)
    }
}

/// A step that takes the keys of a topic for text. It goes wrong if they have a schema, because keys stay bytes.
#[derive(Debug)]
pub struct KeyUse {
    pub topic: TopicName,
    kind: KeyUseKind,
    at: Position,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyUseKind {
    Text,
    /// The fields of an aggregate read `key_json`.
    Aggregated,
    /// A join compares the keys of one side with computed ones, and would never find one.
    JoinedLeft,
    JoinedRight,
    /// They are the ids of a table, and a new version of their schema would give each row another.
    RowId,
}

impl KeyUse {
    /// For keys that have the schemas of this subject.
    #[must_use]
    pub fn error(&self, subject: &str) -> FileError {
        let advice = match self.kind {
            KeyUseKind::Text => "read `key_json` instead of `key`, or write bytes(key) if you mean the bytes",
            KeyUseKind::Aggregated => "to read them in an aggregate, put a step such as `key: key_json.id` before it",
            KeyUseKind::JoinedLeft => {
                "no computed key would match; put a step such as `key: key_json.id` before the join"
            }
            KeyUseKind::RowId => {
                "they change with each version of the schema; put a step such as `key: key_json.id` before `table`"
            }
            KeyUseKind::JoinedRight => "no computed key would match; give the join a field such as `key: key_json.id`",
        };
        let topic = &self.topic;
        FileError::new(
            self.at,
            format!(
                "the keys of topic {topic} have a schema (subject {subject}), and this step sees only their bytes: {advice}"
            ),
        )
    }
}

impl Pipeline {
    #[must_use]
    pub fn key_uses(&self) -> Vec<KeyUse> {
        let (mut uses, mut is_stored) = (Vec::new(), true);
        let mut add_at = |at, topic: &TopicName, kind| {
            let topic = topic.clone();
            // What a step does to the keys of `from`, it does to those of each of its topics.
            if topic == *self.from() && kind != KeyUseKind::JoinedRight {
                let others = self.sources().skip(1).cloned();
                uses.extend(others.map(|topic| KeyUse { topic, kind, at }));
            }
            uses.push(KeyUse { topic, kind, at });
        };
        let mut of_time = Uses::default();
        self.time.iter().for_each(|it| add_source(it, &mut of_time));
        if of_time.has_key {
            add_at(self.from[0].at, self.from(), KeyUseKind::Text);
        }
        for step in &self.steps {
            let mut add = |topic: &TopicName, kind| add_at(step.at, topic, kind);
            match &step.body {
                Body::Stateless(Action::Lookup { key, .. }) | Body::Dedupe { by: key, .. }
                    if is_stored && key.is_key() =>
                {
                    continue;
                }
                Body::Stateless(Action::Key(key)) if key.is_key() => continue,
                Body::Join(join) if !join.computes_key() && (!is_stored || join.on.is_some()) => {
                    add(&join.topic, KeyUseKind::JoinedRight)
                }
                Body::Join(join) if join.computes_key() && is_stored && join.on.is_none() => {
                    add(self.from(), KeyUseKind::JoinedLeft)
                }
                Body::Table(None) if is_stored => add(self.from(), KeyUseKind::RowId),
                // A module can read any key, and choose another.
                Body::Wasm(_) => break,
                _ => {}
            }
            if let Body::Join(join) = &step.body {
                let mut of_right = Uses::default();
                join.key
                    .iter()
                    .filter(|key| !key.is_key() && join.format.is_none())
                    .for_each(|key| add_template(key, &mut of_right));
                join.time.iter().for_each(|it| add_source(it, &mut of_right));
                if of_right.has_key {
                    add(&join.topic, KeyUseKind::Text);
                }
            }
            let mut read = Uses::default();
            add_step(&step.body, &mut read);
            if is_stored && read.has_key {
                add(self.from(), KeyUseKind::Text);
            } else if is_stored && read.has_key_json && matches!(step.body, Body::Aggregate { .. }) {
                add(self.from(), KeyUseKind::Aggregated);
            }
            is_stored &= !matches!(step.body, Body::Stateless(Action::Key(_)) | Body::Table(Some(_)));
        }
        uses
    }

    /// The fields that `time` and the steps read, up to the first step that replaces the value. A field that a step has added is left out.
    #[must_use]
    pub fn input_fields(&self) -> Vec<FieldUse> {
        let (mut uses, mut added, mut read) = (Vec::new(), BTreeSet::new(), Uses::default());
        self.time.iter().for_each(|it| add_source(it, &mut read));
        uses.extend(read.paths.drain(..).map(|path| FieldUse {
            path,
            at: self.from[0].at,
        }));
        for step in &self.steps {
            let new_fields = add_step(&step.body, &mut read);
            let of_input = read
                .paths
                .drain(..)
                .filter(|it| it.first().is_some_and(|(name, _)| !added.contains(name)));
            uses.extend(of_input.map(|path| FieldUse { path, at: step.at }));
            match new_fields {
                Some(names) => added.extend(names),
                None => break,
            }
        }
        uses
    }

    /// The fields that the last steps name for every result.
    #[must_use]
    pub fn output_fields(&self) -> Vec<FieldUse> {
        self.named_fields(false)
    }

    /// The same, and those of an aggregate before these steps.
    #[must_use]
    pub fn result_fields(&self) -> Vec<FieldUse> {
        self.named_fields(true)
    }

    fn named_fields(&self, has_aggregates: bool) -> Vec<FieldUse> {
        let mut uses = Vec::new();
        for step in self.steps.iter().rev() {
            let (fields, is_whole) = match &step.body {
                Body::Stateless(Action::Filter(_) | Action::Route(_) | Action::Key(_))
                | Body::Dedupe { .. }
                | Body::Delay { .. }
                | Body::Table(None) => {
                    continue;
                }
                Body::Stateless(Action::FilterWithoutTombstones(_) | Action::Headers(_)) | Body::Sort { .. } => {
                    continue;
                }
                Body::Stateless(Action::SetPaths(fields)) => {
                    uses.extend(fields.iter().map(|(path, _)| FieldUse {
                        path: path.iter().map(|name| (name.clone(), true)).collect(),
                        at: step.at,
                    }));
                    continue;
                }
                Body::Stateless(Action::Set(fields)) => (fields, false),
                Body::Stateless(Action::Map(Template::Object(fields))) => (fields, true),
                Body::Aggregate {
                    aggregator: Aggregator::Fields(fields),
                    ..
                } if has_aggregates => {
                    uses.extend(fields.iter().map(|(name, _)| FieldUse {
                        path: vec![(name.clone(), true)],
                        at: step.at,
                    }));
                    break;
                }
                _ => break,
            };
            uses.extend(fields.iter().map(|(name, _)| FieldUse {
                path: vec![(name.clone(), true)],
                at: step.at,
            }));
            if is_whole {
                break;
            }
        }
        uses
    }
}

/// Whether a step without state reads `key_json`.
pub(crate) fn reads_key_json(action: &Action) -> bool {
    let mut read = Uses::default();
    match action {
        Action::PrepareDedupe(key) | Action::PrepareJoin(Some(key)) => add_template(key, &mut read),
        Action::PrepareDelay(until) => add_source(until, &mut read),
        written => drop(add_step(&Body::Stateless(written.clone()), &mut read)),
    }
    read.has_key_json
}

/// Whether an expression reads `key_json`.
pub(crate) fn source_reads_key_json(source: &str) -> bool {
    let mut read = Uses::default();
    add_source(source, &mut read);
    read.has_key_json
}

/// Returns the fields that the step adds, or `None` if it replaces the value.
fn add_step<'a>(body: &'a Body, read: &mut Uses) -> Option<Vec<&'a String>> {
    match body {
        Body::Stateless(Action::Filter(condition) | Action::FilterWithoutTombstones(condition)) => {
            add_source(condition, read)
        }
        Body::Delay { until } => add_source(until, read),
        Body::Stateless(Action::Route(branches)) => branches.iter().for_each(|it| add_source(&it.when, read)),
        Body::Stateless(Action::Key(template)) | Body::Dedupe { by: template, .. } => add_template(template, read),
        Body::Stateless(Action::Remove(_) | Action::RemovePaths(_)) | Body::Sort { .. } | Body::Table(None) => {}
        Body::Stateless(Action::Headers(headers)) => {
            headers.iter().for_each(|(_, template)| add_template(template, read));
        }
        Body::Stateless(Action::SetPaths(fields)) => {
            fields.iter().for_each(|(_, template)| add_template(template, read));
            return Some(fields.iter().filter_map(|(path, _)| path.first()).collect());
        }
        Body::Stateless(Action::Set(fields)) => {
            fields.iter().for_each(|(_, it)| add_template(it, read));
            return Some(fields.iter().map(|(name, _)| name).collect());
        }
        Body::Stateless(Action::Lookup { key, field, .. }) => {
            add_template(key, read);
            return Some(vec![field]);
        }
        Body::Stateless(Action::Explode { items, field }) => {
            add_source(items, read);
            return field.as_ref().map(|it| vec![it]);
        }
        Body::Join(join) => {
            if let Some(on) = &join.on {
                add_template(on, read);
            }
            return Some(vec![&join.field]);
        }
        Body::Stateless(Action::Map(template)) => {
            add_template(template, read);
            return None;
        }
        Body::Aggregate {
            aggregator: Aggregator::Fields(fields),
            ..
        } => {
            fields
                .iter()
                .filter_map(|(_, it)| aggregation(it))
                .for_each(|it| it.add_uses(read));
            return None;
        }
        Body::Stateless(_) | Body::Aggregate { .. } | Body::Wasm(_) | Body::Table(Some(_)) => return None,
    }
    Some(Vec::new())
}

fn add_template(template: &Template, read: &mut Uses) {
    match template {
        Template::Expression(source) => add_source(source, read),
        Template::List(items) => items.iter().for_each(|it| add_template(it, read)),
        Template::Object(fields) => fields.iter().for_each(|(_, it)| add_template(it, read)),
    }
}

fn add_source(source: &str, read: &mut Uses) {
    if let Ok(expression) = Expression::compile(source, SCOPE) {
        expression.add_uses(read);
    }
}
