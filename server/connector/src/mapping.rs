//! Runs the expressions of a sink: it fills the path for a record, and adds a response to that record.

use std::collections::BTreeMap;

use deployment::sink::HttpSink;
use expression::{Budget, CompileError, Computed, Expression, Header, Payload, Scope};
use model::TopicPartition;
use model::record_batch::Record;

use crate::path::{PathError, PathTemplate};

const SCOPE: Scope = Scope {
    has_window: false,
    has_position: true,
};

pub struct Mapping {
    path: PathTemplate,
    parameters: Vec<(String, Expression)>,
    reply_as: Option<String>,
}

/// A record's key and value after the serdes and the schemas of its topic.
pub struct Readable<'a> {
    pub key: Option<&'a [u8]>,
    /// Set if the key has a schema.
    pub key_json: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
}

/// Why a record becomes a dead letter, or a stored sink cannot run.
#[derive(Debug, thiserror::Error)]
pub enum MappingError {
    #[error(transparent)]
    Path(#[from] PathError),
    #[error("parameter `{0}`: {1}")]
    Compile(String, String),
    #[error("parameter `{0}`: {1}")]
    Parameter(String, expression::Error),
    #[error("parameter `{0}` is null")]
    Null(String),
    #[error("cannot add the reply: {0}")]
    Reply(expression::Error),
}

impl Mapping {
    /// # Errors
    /// If the path or an expression is invalid.
    pub fn new(sink: &HttpSink) -> Result<Self, MappingError> {
        let mut parameters = Vec::new();
        for (name, source) in &sink.parameters {
            let invalid = |error: CompileError| MappingError::Compile(name.clone(), error.message);
            parameters.push((name.clone(), Expression::compile(source, SCOPE).map_err(invalid)?));
        }

        Ok(Mapping {
            path: PathTemplate::parse(&sink.path)?,
            parameters,
            reply_as: sink.reply_as.clone(),
        })
    }

    /// # Errors
    /// If a parameter has no value that fits into the path, or no reply could be added to the record.
    pub fn path(
        &self,
        source: &TopicPartition,
        stored: &Record,
        readable: &Readable<'_>,
    ) -> Result<String, MappingError> {
        let key = Payload::decoded(readable.key, readable.key_json);
        let value = Payload::new(readable.value);
        let headers = stored.headers.iter();
        let headers: Vec<Header<'_>> = headers
            .map(|header| (&header.key[..], header.value.as_deref()))
            .collect();
        let record = expression::Record {
            headers: &headers,
            topic: source.topic.as_str(),
            partition: source.partition,
            offset: stored.offset,
            timestamp: stored.timestamp,
            stored_bytes: Some(stored.size_bytes()),
            ..expression::Record::new(&key, &value)
        };
        let budget = Budget::for_bytes(stored.size_bytes() + readable.value.map_or(0, <[u8]>::len));

        let mut values = BTreeMap::new();
        for (name, expression) in &self.parameters {
            let text = expression
                .evaluate(&record, &budget)
                .and_then(|value| value.into_key(&budget));
            let text = text.map_err(|error| MappingError::Parameter(name.clone(), error))?;
            values.insert(name.as_str(), text.ok_or_else(|| MappingError::Null(name.clone()))?);
        }

        // The receiver is not asked about a record that could not take its answer.
        if let Some(value) = readable.value.filter(|_| self.reply_as.is_some()) {
            self.with_reply(value, None)?;
        }
        Ok(self
            .path
            .fill(|name| values.get(name).map_or(&[], |value| &value[..]))?)
    }

    /// The value with the response as a further field: its JSON, or else its text.
    ///
    /// # Errors
    /// If the value is no JSON object, or the response is not UTF-8.
    pub fn with_reply(&self, value: &[u8], reply: Option<&[u8]>) -> Result<Vec<u8>, MappingError> {
        let field = self.reply_as.as_deref().unwrap_or_default();
        let budget = Budget::for_bytes(value.len() + reply.map_or(0, <[u8]>::len));
        let value = Payload::new(Some(value));
        let reply = Payload::new(reply);

        let edited = Computed::of(&reply).and_then(|reply| value.edited(&[(field, Some(reply))], &budget));
        edited.map_err(MappingError::Reply)
    }
}
