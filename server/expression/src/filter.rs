//! The condition of a search.

#[cfg(test)]
mod tests;

use crate::budget::Budget;
use crate::compile::{Place, compile};
use crate::error::Cause;
use crate::evaluate::evaluate;
use crate::node::Node;
use crate::record::{Header, Payload, Record};
use crate::value::Value;

/// A compiled filter. It evaluates one record at a time.
pub struct Filter {
    root: Node,
}

/// A record, with its key and value as the reader sees them.
#[derive(Clone, Copy)]
pub struct Subject<'a> {
    pub partition: model::PartitionIndex,
    pub record: &'a model::record_batch::Record,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
}

/// Why a filter cannot tell whether a record matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterError {
    pub text: String,
    /// The record lacks a field that the filter uses, or the field is null. Nobody expects such a record to match.
    pub is_absent_field: bool,
}

impl Filter {
    pub fn compile(source: &str) -> Result<Self, String> {
        let (root, _) = compile(source, Place::Search).map_err(|error| {
            let before = &source[..error.at];
            let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
            match before.matches('\n').count() {
                0 => format!("column {column}: {error}"),
                breaks => format!("line {}, column {column}: {error}", breaks + 1),
            }
        })?;
        Ok(Filter { root })
    }

    /// The top-level fields of the value that it reads. `None` if it needs the whole value.
    #[must_use]
    pub fn value_fields(&self) -> Option<Vec<String>> {
        let mut fields = Vec::new();
        self.root.add_value_fields(&mut fields).map(|()| fields)
    }

    pub fn matches(&self, subject: Subject<'_>) -> Result<bool, FilterError> {
        let (stored, key, value) = (subject.record, Payload::new(subject.key), Payload::new(subject.value));
        let headers = stored.headers.iter().map(|it| (&it.key[..], it.value.as_deref()));
        let headers: Vec<Header<'_>> = headers.collect();
        let record = Record {
            headers: &headers,
            partition: subject.partition,
            offset: stored.offset,
            timestamp: stored.timestamp,
            stored_bytes: Some(stored.size_bytes()),
            ..Record::new(&key, &value)
        };
        match evaluate(&self.root, &record, &[], &Budget::default()) {
            Ok(Value::Bool(matches)) => Ok(matches),
            Ok(other) => Err(format!("the filter returns {}, not true or false", other.described()).into()),
            Err(error) => Err(FilterError {
                is_absent_field: error.cause() != Cause::Other,
                text: error.to_string(),
            }),
        }
    }
}

impl From<String> for FilterError {
    fn from(text: String) -> Self {
        FilterError {
            text,
            is_absent_field: false,
        }
    }
}
