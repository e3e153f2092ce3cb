//! The file that describes topics, sources, pipelines and sinks.
//!
//! Reading it checks everything that needs neither a module nor a cluster. It reports all errors that do not follow from
//! another one, each with its line and column.

pub(crate) mod chain;
mod document;
mod edits;
pub(crate) mod error;
mod expressions;
pub mod fields;
mod operation;
pub(crate) mod quoting;
mod reader;
pub(crate) mod rules;
pub mod script;
mod secrets;
mod sink;
mod source;
mod step;
pub(crate) mod summary;
pub mod table;
#[cfg(test)]
mod tests;
mod text;
mod webhook;

use std::collections::BTreeMap;

use deployment::allowance::Allowance;
use deployment::records::{EXTRA_OUTPUTS_MAX, From as Start, Guarantee};
use model::TopicName;

use self::chain::{Body, Located, MaxFuture, Step};
use self::reader::Reader;

pub use self::error::FileError;
pub use self::sink::Sink;
pub use self::webhook::Source;
pub use deployment::pipeline::NAME_LENGTH_MAX;

/// The JSON Schema of a file, for editors.
pub const SCHEMA: &str = include_str!("../../../openapi/pipelines.schema.json");

/// The largest file. Aliases may repeat as much again.
pub const FILE_BYTES_MAX: usize = 256 << 10;
/// The most pipelines in a file, and the most sources and sinks.
pub const PIPELINES_MAX: usize = 100;
/// The most topics that a file declares, and the most schemas.
pub const TOPICS_MAX: usize = 1000;
/// The most topics in `from`.
pub const SOURCES_MAX: usize = 16;
/// The most steps in a pipeline.
pub const STEPS_MAX: usize = 100;
/// The most fields of an object, or items of a list, that a step names.
pub const FIELDS_MAX: usize = 256;
/// The deepest nesting of the lists and objects that a step builds. A stored deployment needs three levels of JSON for each.
pub const NESTING_MAX: usize = 16;
/// The most routes in a pipeline.
pub const ROUTES_MAX: usize = EXTRA_OUTPUTS_MAX;

#[derive(Clone, Debug)]
pub struct File {
    pub topics: Vec<TopicSpec>,
    /// Each subject, and the path of its schema relative to the file.
    pub schemas: Vec<(String, String)>,
    pub sources: Vec<Source>,
    pub pipelines: Vec<Pipeline>,
    pub sinks: Vec<Sink>,
}

/// A topic that the file declares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSpec {
    pub name: TopicName,
    pub partitions: Option<u32>,
    pub replication_factor: Option<u16>,
    pub configs: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub struct Pipeline {
    pub name: String,
    /// A text from which [`Pipeline::parse`] reads the same pipeline. From a [`File`], it is the pipeline's own lines with
    /// their comments, without the indentation. If those cannot stand alone, as with JSON or an anchor elsewhere in the
    /// file, it is the same content as YAML without comments.
    pub text: String,
    /// At least one topic, each once.
    pub(crate) from: Vec<Located<TopicName>>,
    pub(crate) to: Located<TopicName>,
    pub(crate) output_subject: Option<String>,
    pub(crate) start: Start,
    pub(crate) time: Option<String>,
    pub(crate) guarantee: Guarantee,
    pub(crate) late_topic: Option<Located<TopicName>>,
    pub(crate) idle_after_ms: Option<u64>,
    pub(crate) max_future: MaxFuture,
    pub(crate) allow: Vec<Allowance>,
    pub(crate) steps: Vec<Step>,
}

/// A step, as a status or a drawing shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepInfo {
    /// The position in `steps`, from 0.
    pub index: u16,
    pub kind: &'static str,
    /// Set for `aggregate`, `dedupe`, `delay`, `join`, `script`, `sort`, `table` and `wasm`.
    pub name: Option<String>,
    pub line: usize,
    pub summary: String,
    /// The topics of a `route`, a `lookup` or a `join`.
    pub topics: Vec<TopicName>,
}

impl File {
    /// Reads YAML or JSON. The topics and pipelines of several YAML documents add up.
    ///
    /// # Errors
    /// The mistakes in the order of the file, at least one.
    pub fn parse(bytes: &[u8]) -> Result<File, Vec<FileError>> {
        let source = source::read(bytes)?;
        let mut reader = Reader::new(&source);
        let file = reader.file(&source.documents);
        reader.finish(Some(file))
    }
}

impl Pipeline {
    /// Reads one pipeline with `from` at the top level, or a file that has only this pipeline and no `topics`. Its `text`
    /// is the whole text.
    ///
    /// # Errors
    /// The mistakes in the order of the text, at least one.
    pub fn parse(name: &str, bytes: &[u8]) -> Result<Pipeline, Vec<FileError>> {
        let source = source::read(bytes)?;
        let mut reader = Reader::new(&source);
        let pipeline = reader.only_pipeline(name, &source.documents, &source.text);
        reader.finish(pipeline)
    }

    /// The first topic of `from`.
    #[must_use]
    pub fn from(&self) -> &TopicName {
        &self.from[0].value
    }

    /// All topics of `from`, in the order of the file.
    pub fn sources(&self) -> impl Iterator<Item = &TopicName> {
        self.from.iter().map(|topic| &topic.value)
    }

    #[must_use]
    pub fn to(&self) -> &TopicName {
        &self.to.value
    }

    #[must_use]
    pub fn guarantee(&self) -> Guarantee {
        self.guarantee
    }

    /// The values of `module` as they are written, each once: a path, or a module's SHA-256.
    #[must_use]
    pub fn modules(&self) -> Vec<&str> {
        let modules = self
            .steps
            .iter()
            .filter_map(Step::module)
            .filter(|module| module.code.is_none());
        distinct(modules.map(|module| module.path.value.as_str()))
    }

    #[must_use]
    pub fn steps(&self) -> Vec<StepInfo> {
        let info = |(index, step): (u16, &Step)| StepInfo {
            index,
            kind: step.kind,
            name: (!matches!(step.body, Body::Stateless(_))).then(|| step.state_name().to_owned()),
            line: step.at.line,
            summary: summary::of_step(step),
            topics: distinct(step.topics.iter().map(|topic| topic.value.clone())),
        };
        (0_u16..).zip(&self.steps).map(info).collect()
    }

    /// The name and the topic of each stream-table join that takes its keys from values, without `stable_key`. If that topic is
    /// compacted, a changed value would leave the row under its earlier key too.
    #[must_use]
    pub fn rekeyed_tables(&self) -> Vec<(String, TopicName)> {
        let joins = rules::rekeyed_tables(&self.steps);
        joins.map(|(name, topic)| (name.to_owned(), topic.clone())).collect()
    }

    /// What is valid, but often not what its author expects.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        rules::warnings(self)
    }
}

/// The first of each set of equal items, in their order.
pub(crate) fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
}
