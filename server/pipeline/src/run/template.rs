//! Expressions, and lists and objects of them.

use deployment::stage;
use expression::{Budget, Computed, Error, Expression, Record};

use super::SCOPE;

pub(super) enum Template {
    Expression(Expression),
    List(Vec<Template>),
    Object(Vec<(String, Template)>),
}

impl Template {
    pub(super) fn new(template: &stage::Template) -> Result<Self, String> {
        Ok(match template {
            stage::Template::Expression(source) => Template::Expression(compile(source)?),
            stage::Template::List(items) => {
                Template::List(items.iter().map(Template::new).collect::<Result<_, String>>()?)
            }
            stage::Template::Object(fields) => Template::Object(Template::fields(fields)?),
        })
    }

    pub(super) fn fields<Name: Clone>(fields: &[(Name, stage::Template)]) -> Result<Vec<(Name, Template)>, String> {
        let compiled = fields
            .iter()
            .map(|(name, it)| Template::new(it).map(|it| (name.clone(), it)));
        compiled.collect()
    }

    pub(super) fn reads_value(&self) -> bool {
        match self {
            Template::Expression(expression) => expression.reads_value(),
            Template::List(items) => items.iter().any(Template::reads_value),
            Template::Object(fields) => fields.iter().any(|(_, template)| template.reads_value()),
        }
    }

    pub(super) fn evaluate<'a>(&'a self, record: &Record<'a>, budget: &Budget) -> Result<Computed<'a>, Error> {
        match self {
            Template::Expression(expression) => expression.evaluate(record, budget),
            Template::List(templates) => {
                let items = templates.iter().map(|it| it.evaluate(record, budget));
                Ok(Computed::list(items.collect::<Result<_, Error>>()?))
            }
            Template::Object(templates) => {
                let mut fields = Vec::with_capacity(templates.len());
                for (name, template) in templates {
                    fields.push((name.as_str(), template.evaluate(record, budget)?));
                }
                Ok(Computed::object(fields))
            }
        }
    }
}

pub(super) fn compile(source: &str) -> Result<Expression, String> {
    Expression::compile(source, SCOPE).map_err(|error| format!("`{source}`: {error}"))
}
