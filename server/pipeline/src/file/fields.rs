//! Finds the fields that a pipeline reads from the values of its input, so that a plan can look for them in the input's schema.

use std::collections::BTreeSet;

use expression::{Expression, ValuePath};
use plugin::stage::{Action, Template};

use super::chain::{Aggregator, Body, aggregation};
use super::{FileError, Pipeline};
use crate::run::SCOPE;
use crate::yaml::Position;

pub use expression::nearest;

/// A chain of fields, such as `value.customer.name`.
#[derive(Debug, PartialEq, Eq)]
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

impl Pipeline {
    /// The fields that `time` and the steps read, up to the first step that replaces the value. A field that a step has added is left out.
    #[must_use]
    pub fn input_fields(&self) -> Vec<FieldUse> {
        let (mut uses, mut added, mut paths) = (Vec::new(), BTreeSet::new(), Vec::new());
        self.time.iter().for_each(|it| add_source(it, &mut paths));
        uses.extend(paths.drain(..).map(|path| FieldUse { path, at: self.from.at }));
        for step in &self.steps {
            let new_fields = add_step(&step.body, &mut paths);
            let of_input = paths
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
}

/// Returns the fields that the step adds, or `None` if it replaces the value.
fn add_step<'a>(body: &'a Body, paths: &mut Vec<ValuePath>) -> Option<Vec<&'a String>> {
    match body {
        Body::Stateless(Action::Filter(condition)) => add_source(condition, paths),
        Body::Stateless(Action::Route(branches)) => branches.iter().for_each(|it| add_source(&it.when, paths)),
        Body::Stateless(Action::Key(template)) | Body::Dedupe { by: template, .. } => add_template(template, paths),
        Body::Stateless(Action::Remove(_)) => {}
        Body::Stateless(Action::Set(fields)) => {
            fields.iter().for_each(|(_, it)| add_template(it, paths));
            return Some(fields.iter().map(|(name, _)| name).collect());
        }
        Body::Stateless(Action::Lookup { key, field, .. }) => {
            add_template(key, paths);
            return Some(vec![field]);
        }
        Body::Stateless(Action::Explode { items, field }) => {
            add_source(items, paths);
            return field.as_ref().map(|it| vec![it]);
        }
        Body::Join(join) => return Some(vec![&join.field]),
        Body::Stateless(Action::Map(template)) => {
            add_template(template, paths);
            return None;
        }
        Body::Aggregate {
            aggregator: Aggregator::Fields(fields),
            ..
        } => {
            fields
                .iter()
                .filter_map(|(_, it)| aggregation(it))
                .for_each(|it| it.add_value_paths(paths));
            return None;
        }
        Body::Stateless(_) | Body::Aggregate { .. } | Body::Wasm(_) => return None,
    }
    Some(Vec::new())
}

fn add_template(template: &Template, paths: &mut Vec<ValuePath>) {
    match template {
        Template::Expression(source) => add_source(source, paths),
        Template::List(items) => items.iter().for_each(|it| add_template(it, paths)),
        Template::Object(fields) => fields.iter().for_each(|(_, it)| add_template(it, paths)),
    }
}

fn add_source(source: &str, paths: &mut Vec<ValuePath>) {
    if let Ok(expression) = Expression::compile(source, SCOPE) {
        expression.add_value_paths(paths);
    }
}
