//! The values of expressions. They borrow from the record and from the expression wherever they can.
//!
//! There is no type for optional values: an empty one is null.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::budget::{Budget, VALUE_COST};
use crate::error::{Cause, Error, quoted};
use crate::json::Json;
use crate::number::{Kind, Number};
use crate::time_text;

/// How deep an operation goes into lists and maps. JSON that is only passed on can be deeper.
pub(crate) const NESTING_MAX: usize = 64;
/// Searching so many fields for a name is quicker than an index of them.
const SEARCHED_FIELDS_MAX: usize = 16;

pub(crate) type Entry<'a> = (Value<'a>, Value<'a>);

#[derive(Clone, Debug)]
pub(crate) enum Value<'a> {
    Null,
    Bool(bool),
    /// With its JSON, unless it was calculated.
    Number(Number, Option<Cow<'a, [u8]>>),
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
    /// Nanoseconds since 1970, in the years 1 to 9999.
    Timestamp(i128),
    /// Nanoseconds.
    Duration(i128),
    Type(&'static str),
    List(Arc<Collection<Value<'a>>>),
    /// In the order of writing. The keys differ.
    Map(Arc<Collection<Entry<'a>>>),
    /// An array or an object that has not been taken apart.
    Json(Json<'a>),
}

#[derive(Clone, Debug)]
pub(crate) struct Collection<T> {
    pub items: Vec<T>,
    /// The cost of all that is inside. A shared item counts each time, as it would when it is written.
    cost: usize,
}

impl<'a> Value<'a> {
    pub(crate) fn number(number: Number) -> Self {
        Value::Number(number, None)
    }

    pub(crate) fn int(number: i64) -> Self {
        Value::number(Number::int(number))
    }

    pub(crate) fn text(text: impl Into<String>) -> Self {
        Value::Text(Cow::Owned(text.into()))
    }

    pub(crate) fn list(items: Vec<Value<'a>>) -> Self {
        Value::List(list_of(items))
    }

    pub(crate) fn map(entries: Vec<Entry<'a>>) -> Self {
        Value::Map(map_of(entries))
    }

    /// A text, or bytes if they are not UTF-8.
    pub(crate) fn of_bytes(bytes: Option<&'a [u8]>) -> Self {
        bytes.map_or(Value::Null, |bytes| match std::str::from_utf8(bytes) {
            Ok(text) => Value::Text(Cow::Borrowed(text)),
            Err(_) => Value::Bytes(Cow::Borrowed(bytes)),
        })
    }

    /// A call would copy the result twice, which takes longer than making it.
    #[inline(always)]
    pub(crate) fn of_json(json: Json<'a>) -> Result<Self, Error> {
        let raw = json.raw();
        Ok(match raw[0] {
            b'{' | b'[' => Value::Json(json),
            b'"' => Value::Text(json.text()),
            b't' => Value::Bool(true),
            b'f' => Value::Bool(false),
            b'n' => Value::Null,
            _ => {
                let shown = || quoted(&String::from_utf8_lossy(raw));
                let number = Number::parse(raw).ok_or_else(|| Error::new(format!("{} is out of range", shown())))?;
                Value::Number(number, Some(Cow::Borrowed(raw)))
            }
        })
    }

    /// CEL's name.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Value::Null => "null_type",
            Value::Bool(_) => "bool",
            Value::Number(number, _) => match number.kind {
                Kind::Int => "int",
                Kind::Uint => "uint",
                Kind::Decimal | Kind::Float => "double",
            },
            Value::Text(_) => "string",
            Value::Bytes(_) => "bytes",
            Value::Timestamp(_) => "timestamp",
            Value::Duration(_) => "duration",
            Value::Type(_) => "type",
            Value::Json(json) if json.is_object() => "map",
            Value::Map(_) => "map",
            Value::List(_) | Value::Json(_) => "list",
        }
    }

    /// The name of the type in messages.
    pub(crate) fn described(&self) -> &'static str {
        if self.is_null() { "null" } else { self.type_name() }
    }

    /// The error for a value that is not what `subject` must be.
    pub(crate) fn mismatch(&self, subject: &str, expected: &str) -> Error {
        let cause = if self.is_null() { Cause::Null } else { Cause::Other };
        Error::of(cause, format!("{subject} is {}, not {expected}", self.described()))
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// Whether it is the text that stands for a float which JSON has no number for.
    pub(crate) fn is_non_finite(&self) -> bool {
        matches!(self, Value::Text(text) if matches!(&**text, "NaN" | "Infinity" | "-Infinity"))
    }

    #[inline]
    pub(crate) fn cost(&self) -> usize {
        VALUE_COST
            + match self {
                Value::Number(_, Some(bytes)) | Value::Bytes(bytes) => bytes.len(),
                Value::Text(text) => text.len(),
                Value::List(list) => list.cost,
                Value::Map(map) => map.cost,
                _ => 0,
            }
    }

    /// The same value without a copy of its text.
    #[inline]
    pub(crate) fn borrowed(&self) -> Value<'_> {
        match self {
            Value::Number(number, raw) => Value::Number(*number, raw.as_deref().map(Cow::Borrowed)),
            Value::Text(text) => Value::Text(Cow::Borrowed(&**text)),
            other => other.clone(),
        }
    }

    /// A copy that borrows nothing.
    pub(crate) fn detached(&self, budget: &Budget, depth: usize) -> Result<Value<'static>, Error> {
        if let Some(list) = self.items(budget)? {
            let depth = deeper(depth)?;
            let items = list.items.iter().map(|item| item.detached(budget, depth));
            return Ok(Value::list(items.collect::<Result<_, Error>>()?));
        }
        if let Some(map) = self.entries(budget)? {
            let (depth, mut entries) = (deeper(depth)?, Vec::new());
            for (key, item) in &map.items {
                entries.push((key.detached(budget, depth)?, item.detached(budget, depth)?));
            }
            return Ok(Value::map(entries));
        }
        Ok(match self {
            Value::Bool(truth) => Value::Bool(*truth),
            Value::Number(number, raw) => Value::Number(*number, raw.as_ref().map(|it| Cow::Owned(it.to_vec()))),
            Value::Text(text) => Value::text(&**text),
            Value::Bytes(bytes) => Value::Bytes(Cow::Owned(bytes.to_vec())),
            Value::Timestamp(nanos) => Value::Timestamp(*nanos),
            Value::Duration(nanos) => Value::Duration(*nanos),
            Value::Type(name) => Value::Type(name),
            Value::Null | Value::List(_) | Value::Map(_) | Value::Json(_) => Value::Null,
        })
    }

    /// `None` unless this is a list.
    pub(crate) fn items(&self, budget: &Budget) -> Result<Option<Arc<Collection<Value<'a>>>>, Error> {
        match self {
            Value::List(list) => Ok(Some(list.clone())),
            Value::Json(json) if !json.is_object() => {
                let mut items = Vec::new();
                for child in json.children() {
                    let item = Value::of_json(child)?;
                    budget.charge(item.cost())?;
                    items.push(item);
                }
                Ok(Some(list_of(items)))
            }
            _ => Ok(None),
        }
    }

    /// `None` unless this is a map.
    pub(crate) fn entries(&self, budget: &Budget) -> Result<Option<Arc<Collection<Entry<'a>>>>, Error> {
        match self {
            Value::Map(map) => Ok(Some(map.clone())),
            Value::Json(json) if json.is_object() => {
                let fields = json
                    .children()
                    .map(|it| Value::of_json(it).map(|item| (it.name(), item)));
                Ok(Some(map_of(last_of_each(fields, budget)?)))
            }
            _ => Ok(None),
        }
    }

    /// `None` unless this is a map that has the field.
    #[inline]
    pub(crate) fn field(&self, name: &str, budget: &Budget) -> Result<Option<Value<'a>>, Error> {
        match self {
            Value::Json(json) if json.is_object() => json.field(name, budget)?.map(Value::of_json).transpose(),
            Value::Map(map) => map.find(&Value::Text(Cow::Borrowed(name)), budget),
            _ => Ok(None),
        }
    }

    /// The value of a key in a map, or the item at an index of a list.
    pub(crate) fn get(&self, key: &Value<'_>, budget: &Budget) -> Result<Option<Value<'a>>, Error> {
        let index = match key {
            Value::Text(name) => return self.field(name, budget),
            Value::Number(number, _) => number.integer().and_then(|it| usize::try_from(it).ok()),
            _ => None,
        };
        match (self, index) {
            (Value::Map(map), _) => map.find(key, budget),
            (Value::List(list), Some(index)) => Ok(list.items.get(index).cloned()),
            (Value::Json(json), Some(index)) if !json.is_object() => {
                budget.charge(index.min(json.raw().len()))?;
                json.children().nth(index).map(Value::of_json).transpose()
            }
            _ => Ok(None),
        }
    }

    /// `None` if the types differ or have no order.
    #[inline]
    pub(crate) fn compare(&self, other: &Value<'_>) -> Option<Ordering> {
        match (self, other) {
            (Value::Number(left, _), Value::Number(right, _)) => Some(left.compare(*right)),
            (Value::Text(left), Value::Text(right)) => Some(left.as_bytes().cmp(right.as_bytes())),
            (Value::Bytes(left), Value::Bytes(right)) => Some(left[..].cmp(&right[..])),
            (Value::Bool(left), Value::Bool(right)) => Some(left.cmp(right)),
            (Value::Timestamp(left), Value::Timestamp(right)) | (Value::Duration(left), Value::Duration(right)) => {
                Some(left.cmp(right))
            }
            _ => None,
        }
    }

    /// The order of the operators, in which a text can be a time. The keys of a map are only texts.
    #[inline]
    pub(crate) fn order(&self, other: &Value<'_>) -> Option<Ordering> {
        time_text::compare(self, other).or_else(|| self.compare(other))
    }

    /// Values of different types differ, unless they have an [order](Value::order).
    pub(crate) fn equals(&self, other: &Value<'_>, budget: &Budget, depth: usize) -> Result<bool, Error> {
        if let Some(order) = self.order(other) {
            return Ok(order.is_eq() && !time_text::are_different_words(self, other));
        }
        if self.type_name() != other.type_name() {
            return Ok(false);
        }
        if let (Value::Type(left), Value::Type(right)) = (self, other) {
            return Ok(left == right);
        }
        if let (Some(left), Some(right)) = (self.items(budget)?, other.items(budget)?) {
            for (left, right) in left.items.iter().zip(&right.items) {
                if !left.equals(right, budget, deeper(depth)?)? {
                    return Ok(false);
                }
            }
            return Ok(left.items.len() == right.items.len());
        }
        if let (Some(left), Some(right)) = (self.entries(budget)?, other.entries(budget)?) {
            for (key, left) in &left.items {
                match right.find(key, budget)? {
                    Some(right) if left.equals(&right, budget, deeper(depth)?)? => {}
                    _ => return Ok(false),
                }
            }
            return Ok(left.items.len() == right.items.len());
        }
        Ok(self.is_null())
    }
}

impl<'a> Collection<Entry<'a>> {
    fn find(&self, key: &Value<'_>, budget: &Budget) -> Result<Option<Value<'a>>, Error> {
        budget.charge(self.items.len().saturating_mul(key.cost() - VALUE_COST + 1))?;
        let found = self.items.iter().find(|it| it.0.compare(key) == Some(Ordering::Equal));
        Ok(found.map(|it| it.1.clone()))
    }
}

fn list_of(items: Vec<Value<'_>>) -> Arc<Collection<Value<'_>>> {
    let cost = items.iter().map(Value::cost).sum();
    Arc::new(Collection { items, cost })
}

fn map_of(items: Vec<Entry<'_>>) -> Arc<Collection<Entry<'_>>> {
    let cost = items.iter().map(|(key, item)| key.cost() + item.cost()).sum();
    Arc::new(Collection { items, cost })
}

/// Of fields with one name, the first gives the place and the last the value.
pub(crate) fn last_of_each<'a>(
    fields: impl Iterator<Item = Result<(Cow<'a, str>, Value<'a>), Error>>,
    budget: &Budget,
) -> Result<Vec<Entry<'a>>, Error> {
    let (mut entries, mut places) = (Vec::<Entry<'a>>::with_capacity(SEARCHED_FIELDS_MAX), BTreeMap::new());
    for field in fields {
        let (name, item) = field?;
        budget.charge(VALUE_COST + name.len() + item.cost())?;
        let mut first = entries.iter().take(SEARCHED_FIELDS_MAX);
        let place = match first.position(|(known, _)| matches!(known, Value::Text(known) if *known == name)) {
            Some(place) => place,
            None if entries.len() < SEARCHED_FIELDS_MAX => entries.len(),
            None => *places.entry(name.clone()).or_insert(entries.len()),
        };
        if place < entries.len() {
            entries[place].1 = item;
        } else {
            entries.push((Value::Text(name), item));
        }
    }
    Ok(entries)
}

#[inline]
pub(crate) fn deeper(depth: usize) -> Result<usize, Error> {
    match depth < NESTING_MAX {
        true => Ok(depth + 1),
        false => Err(Error::new(format!(
            "a value is nested more than {NESTING_MAX} levels deep"
        ))),
    }
}
