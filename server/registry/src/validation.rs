//! Checks keys or values as a topic with schema validation demands, by the schemas in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::{SchemaValidation, SubjectNameStrategy};
use model::TopicName;
use schemas::store::in_context;
use schemas::{Framed, Part, Schema, SchemaKey};

use crate::Registry;

/// The schemas of one batch that are remembered.
const SCHEMAS_MAX: usize = 64;

/// The check of the keys or of the values in one batch.
pub struct SchemaCheck<'a> {
    registry: &'a Registry,
    topic: &'a TopicName,
    part: Part,
    wanted: SchemaValidation,
    /// The last schema that has passed, and what checks the payload. Most batches have only one.
    passed: Option<(SchemaKey, Option<Arc<Schema>>)>,
    parsed: BTreeMap<SchemaKey, Arc<Schema>>,
}

impl<'a> SchemaCheck<'a> {
    #[must_use]
    pub fn new(registry: &'a Registry, topic: &'a TopicName, part: Part, wanted: SchemaValidation) -> Self {
        SchemaCheck {
            registry,
            topic,
            part,
            wanted,
            passed: None,
            parsed: BTreeMap::new(),
        }
    }

    #[must_use]
    pub fn part(&self) -> Part {
        self.part
    }

    /// `header` is the last one that can name the schema. Sets `is_unknown` if a newer state of the registry could change the result.
    ///
    /// # Errors
    /// The reason for the producer.
    #[inline]
    pub fn judge(&mut self, data: &[u8], header: Option<&[u8]>, is_unknown: &mut bool) -> Result<(), String> {
        match Framed::of(data, header) {
            Some(framed) if self.passes_again(&framed) => Ok(()),
            Some(framed) => self.judge_framed(&framed, is_unknown),
            None => Err(format!(
                "the {} names no schema, which this topic requires; write it with a schema registry's serializer",
                self.part.name()
            )),
        }
    }

    #[inline]
    fn passes_again(&self, data: &Framed<'_>) -> bool {
        let passed = self.passed.as_ref().filter(|it| it.0 == data.key);
        passed.is_some_and(|(_, schema)| schema.as_ref().is_none_or(|it| it.check(data).is_ok()))
    }

    #[inline(never)]
    fn judge_framed(&mut self, data: &Framed<'_>, is_unknown: &mut bool) -> Result<(), String> {
        let (topic, part, key) = (self.topic.as_str(), self.part.name(), data.key);
        let usual = self.part.subject(topic);
        let schema = self
            .wanted
            .needs_parsing()
            .then(|| self.schema(key, &usual))
            .transpose();
        let schema = schema.inspect_err(|_| *is_unknown = true)?;
        let name = || {
            schema
                .as_ref()
                .and_then(|it| it.record_name(Some(data)))
                .ok_or_else(|| format!("{key} has no name for a subject"))
        };
        let subject = match self.wanted.strategy {
            SubjectNameStrategy::Topic => usual,
            SubjectNameStrategy::Record => name()?,
            SubjectNameStrategy::TopicRecord => format!("{topic}-{}", name()?),
        };
        // A reason must not quote a schema that belongs to another topic, which the producer may have no right to.
        let mut is_own = self.wanted.strategy == SubjectNameStrategy::Topic;
        let is_registered = self.registry.known().is_some_and(|store| {
            let subject = store
                .alias(&subject)
                .inspect(|_| is_own = false)
                .unwrap_or_else(|| subject.clone());
            store
                .holders(key, &subject)
                .any(|it| *it.subject == in_context(schemas::store::context_of(&it.subject), &subject))
        });
        if !is_registered {
            *is_unknown = true;
            let subject = match self.wanted.strategy {
                SubjectNameStrategy::Topic => format!("subject {subject}"),
                SubjectNameStrategy::Record => "the subject with its record's name".to_owned(),
                SubjectNameStrategy::TopicRecord => format!("the subject with `{topic}-` and its record's name"),
            };
            return Err(format!("the {part} has {key}, which is not registered under {subject}"));
        }
        let schema = schema.filter(|_| self.wanted.checks_payload);
        schema
            .iter()
            .try_for_each(|it| it.check(data))
            .map_err(|error| match is_own {
                true => format!("the {part} does not fit {key}: {error}"),
                false => format!("the {part} does not fit {key}"),
            })?;
        // With a strategy by name, each Protobuf message of a schema has its own subject.
        self.passed = (self.wanted.strategy == SubjectNameStrategy::Topic).then_some((key, schema));
        Ok(())
    }

    fn schema(&mut self, key: SchemaKey, subject: &str) -> Result<Arc<Schema>, String> {
        if let Some(known) = self.parsed.get(&key) {
            return Ok(known.clone());
        }
        let source = self
            .registry
            .known()
            .and_then(|store| Some(store.source(store.holders(key, subject).next()?)));
        let source = source.ok_or_else(|| format!("the {} has {key}, which is not registered", self.part.name()))?;
        let schema = source.schema().map_err(|_| format!("{key} cannot be parsed"))?;
        if self.parsed.len() >= SCHEMAS_MAX {
            self.parsed.clear();
        }
        Ok(self.parsed.entry(key).or_insert(schema).clone())
    }
}
