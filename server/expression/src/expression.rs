//! The expression of a step, and the ways in which its result becomes a part of a record.

#[cfg(test)]
mod tests;

use std::borrow::Cow;

use crate::budget::Budget;
use crate::compile::{Place, Scope, compile};
use crate::encode::{Change, Edit, Style, Writer, check_size, json_of, plain_text, size_hint};
use crate::error::{CompileError, Error};
use crate::evaluate::evaluate;
use crate::node::{Node, Uses};
use crate::record::{Payload, Record};
use crate::time::{self, EventTime};
use crate::value::{Value, deeper};

/// An error of its methods names the expression and the cause.
#[derive(Clone, Debug)]
pub struct Expression {
    source: String,
    root: Box<Node>,
}

impl Expression {
    pub fn compile(source: &str, scope: Scope) -> Result<Self, CompileError> {
        let (root, _) = compile(source, Place::Step(scope))?;
        let (source, root) = (source.to_owned(), Box::new(root));
        Ok(Expression { source, root })
    }

    /// Whether it needs the record's value, which a tombstone lacks.
    #[must_use]
    pub fn reads_value(&self) -> bool {
        self.root.reads_value()
    }

    /// Adds the top-level fields of the value that it reads. `None` if it needs the whole value.
    pub fn add_value_fields(&self, fields: &mut Vec<String>) -> Option<()> {
        self.root.add_value_fields(fields)
    }

    pub fn add_uses(&self, uses: &mut Uses) {
        self.root.add_uses(uses);
    }

    pub fn evaluate<'a>(&'a self, record: &Record<'a>, budget: &Budget) -> Result<Computed<'a>, Error> {
        self.with_result(record, budget, |value| Ok(Computed(value)))
    }

    /// The result, which must be true or false.
    pub fn holds(&self, record: &Record<'_>, budget: &Budget) -> Result<bool, Error> {
        self.with_result(record, budget, |value| match value {
            Value::Bool(truth) => Ok(truth),
            other => Err(other.mismatch("the result", "true or false")),
        })
    }

    /// The items of the result, which must be a list of at most `limit`.
    pub fn items<'a>(&'a self, record: &Record<'a>, budget: &Budget, limit: usize) -> Result<Vec<Computed<'a>>, Error> {
        self.with_result(record, budget, |value| {
            let list = value.items(budget)?;
            let list = list.ok_or_else(|| value.mismatch("the result", "a list"))?;
            match list.items.len() {
                count if count > limit => Err(Error::new(format!("the list has {count} items, the limit is {limit}"))),
                _ => Ok(list.items.iter().cloned().map(Computed).collect()),
            }
        })
    }

    /// The result as an event time: a timestamp, RFC 3339 text or a Unix time. `other_forms` reads texts in other forms, and
    /// returns milliseconds.
    pub fn time(
        &self,
        record: &Record<'_>,
        budget: &Budget,
        other_forms: fn(&str) -> Option<i64>,
    ) -> Result<EventTime, Error> {
        self.with_result(record, budget, |value| time::event_time(&value, other_forms))
    }

    #[inline]
    fn with_result<'a, T>(
        &'a self,
        record: &Record<'a>,
        budget: &Budget,
        convert: impl FnOnce(Value<'a>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let result = evaluate(&self.root, record, &[], budget).and_then(convert);
        result.map_err(|error| error.within(&self.source))
    }
}

/// The result of an expression. Writing it fails if it is too large, too deep or has no JSON.
#[derive(Clone, Debug)]
pub struct Computed<'a>(Value<'a>);

impl<'a> Computed<'a> {
    #[must_use]
    pub fn list(items: Vec<Computed<'a>>) -> Self {
        Computed(Value::list(items.into_iter().map(|item| item.0).collect()))
    }

    /// The names must differ.
    #[must_use]
    pub fn object(fields: Vec<(&'a str, Computed<'a>)>) -> Self {
        let entries = fields
            .into_iter()
            .map(|(name, item)| (Value::Text(Cow::Borrowed(name)), item.0));
        Computed(Value::map(entries.collect()))
    }

    /// The JSON of another record's value, or else its text. It fails for bytes that are not UTF-8.
    pub fn of(payload: &'a Payload<'a>) -> Result<Self, Error> {
        match payload.parsed()? {
            Value::Bytes(_) => Err(Error::new("the value to add is not UTF-8")),
            value => Ok(Computed(value)),
        }
    }

    /// As the value of a record: null is a tombstone, bytes are written as they are, and anything else as JSON.
    pub fn into_value(self, budget: &Budget) -> Result<Option<Vec<u8>>, Error> {
        match self.0 {
            Value::Null => Ok(None),
            Value::Bytes(bytes) => check_size(bytes.len()).map(|()| Some(bytes.into_owned())),
            other => json_of(&other, Style::Original, budget).map(Some),
        }
    }

    /// As the key of a record: null is no key, texts, times and bytes are written as they are, and anything else as JSON. Equal
    /// numbers give the same key.
    pub fn into_key(self, budget: &Budget) -> Result<Option<Cow<'a, [u8]>>, Error> {
        let key = match self.0 {
            Value::Null => return Ok(None),
            Value::Text(Cow::Borrowed(text)) => Cow::Borrowed(text.as_bytes()),
            Value::Text(Cow::Owned(text)) => Cow::Owned(text.into_bytes()),
            Value::Bytes(bytes) => bytes,
            other => match plain_text(&other) {
                Some(text) => Cow::Owned(text.into_owned().into_bytes()),
                None => Cow::Owned(json_of(&other, Style::Key, budget)?),
            },
        };
        check_size(key.len())?;
        Ok(Some(key))
    }

    /// Whether [`Computed::into_key`] gives the JSON of a value that is no string.
    #[inline]
    #[must_use]
    pub fn is_json_key(&self) -> bool {
        matches!(
            self.0,
            Value::Bool(_) | Value::Number(..) | Value::List(_) | Value::Map(_) | Value::Json(_)
        )
    }

    /// Bytes that are the same for equal values. Null has none.
    pub fn identity(&self, budget: &Budget) -> Result<Option<Vec<u8>>, Error> {
        (!self.0.is_null())
            .then(|| json_of(&self.0, Style::Identity, budget))
            .transpose()
    }
}

impl Payload<'_> {
    #[must_use]
    pub fn is_object(&self) -> bool {
        matches!(self.json(), Ok(Some(json)) if json.is_object())
    }

    /// This JSON object with some fields set, or removed if they have no value. The others keep their order and their text, and
    /// new ones come last.
    pub fn edited(&self, edits: &[(&str, Option<Computed<'_>>)], budget: &Budget) -> Result<Vec<u8>, Error> {
        let added_bytes = edits
            .iter()
            .map(|(name, item)| name.len() + size_of_item(item.as_ref()))
            .sum();
        let edits = edits.iter().map(|(name, item)| Edit {
            name,
            change: change_to(item.as_ref()),
        });
        self.with_edits(&edits.collect::<Vec<_>>(), added_bytes, budget)
    }

    /// Like [`Payload::edited`], for the paths of nested fields. Setting a field creates its missing parents.
    pub fn edited_at(&self, edits: &[(&[String], Option<Computed<'_>>)], budget: &Budget) -> Result<Vec<u8>, Error> {
        let mut tree = Vec::new();
        for (path, item) in edits {
            deeper(path.len())?;
            budget.charge(edits.len() + path.len())?;
            Edit::insert(&mut tree, path, change_to(item.as_ref()));
        }

        let added_bytes = edits.iter().map(|(_, item)| size_of_item(item.as_ref())).sum();
        self.with_edits(&tree, added_bytes, budget)
    }

    fn with_edits(&self, edits: &[Edit<'_>], added_bytes: usize, budget: &Budget) -> Result<Vec<u8>, Error> {
        let object = match self.parsed()? {
            Value::Json(json) if json.is_object() => json,
            other => return Err(other.mismatch("the value", "a JSON object")),
        };

        let mut edited = Vec::with_capacity(object.raw().len() + added_bytes);
        let (style, out) = (Style::Original, &mut edited);
        Writer { style, budget, out }.edited(Some(object), edits)?;
        Ok(edited)
    }
}

fn change_to<'a>(item: Option<&'a Computed<'a>>) -> Change<'a> {
    item.map_or(Change::Remove, |item| Change::Set(&item.0))
}

fn size_of_item(item: Option<&Computed<'_>>) -> usize {
    item.map_or(0, |item| size_hint(&item.0))
}
