//! Reads the top level of a file: its topics, and the fields of each pipeline.

use std::collections::BTreeMap;

use deployment::allowance::Allowance;
use deployment::records::{From as Start, Guarantee};
use model::TopicName;

use super::chain::{Located, MaxFuture};
use super::error::brief;
use super::expressions::Role;
use super::reader::{DURATION_MS_MAX, Fields, Reader};
use super::step::TOPIC_SCOPE;
use super::{FIELDS_MAX, File, PIPELINES_MAX, Pipeline, SOURCES_MAX, TOPICS_MAX, TopicSpec, rules, text};
use crate::yaml::{Entry, Node, Position, Value};

/// Editors find the schema of a JSON file in `$schema`.
pub(super) const FILE_FIELDS: &[&str] = &["topics", "schemas", "sources", "pipelines", "sinks", "$schema"];
pub(super) const TOPIC_FIELDS: &[&str] = &["partitions", "replication_factor", "configs"];
pub(super) const PIPELINE_FIELDS: &[&str] = &[
    "from",
    "to",
    "output_subject",
    "steps",
    "start",
    "time",
    "guarantee",
    "late_topic",
    "idle_after",
    "max_future",
    "allow",
];
pub(super) const GUARANTEES: &[(&str, Guarantee)] = &[
    ("exactly_once", Guarantee::ExactlyOnce),
    ("at_least_once", Guarantee::AtLeastOnce),
];
/// A pipeline cannot be part of a loop, and no step of it has the fault of records without a value.
pub(super) const ALLOWANCES: &[Allowance] = &[
    Allowance::Late,
    Allowance::Unmatched,
    Allowance::WithoutKey,
    Allowance::Rejected,
    Allowance::SplitKeys,
    Allowance::Idle,
    Allowance::MixedState,
    Allowance::Misordered,
    Allowance::Repeated,
    Allowance::EventTime,
];

impl Reader<'_> {
    pub(super) fn file(&mut self, documents: &[Node]) -> File {
        let mut roots = Vec::new();
        for document in documents {
            match document.get("from").filter(|_| document.get("pipelines").is_none()) {
                Some(from) => {
                    let message = "a file names its pipelines; indent this one under `pipelines:` and a line `NAME:`";
                    self.report(from.at, message);
                }
                None => roots.extend(self.fields(document, "a file", FILE_FIELDS)),
            }
        }
        let mut file = File {
            topics: Vec::new(),
            schemas: Vec::new(),
            sources: Vec::new(),
            pipelines: Vec::new(),
            sinks: Vec::new(),
        };
        for entry in self.section(&roots, "topics", TOPICS_MAX) {
            file.topics.extend(self.topic_spec(entry));
        }
        for entry in self.section(&roots, "schemas", TOPICS_MAX) {
            file.schemas
                .extend(self.text(entry).map(|path| (entry.name.clone(), path.to_owned())));
        }
        for entry in self.section(&roots, "sources", PIPELINES_MAX) {
            self.check_name(entry.at, "a source", &entry.name);
            let text = text::own_text(self.lines, entry);
            file.sources
                .extend(self.webhook_source(&entry.name, &entry.value, text));
        }
        for entry in self.section(&roots, "pipelines", PIPELINES_MAX) {
            self.check_name(entry.at, "a pipeline", &entry.name);
            let text = text::own_text(self.lines, entry);
            file.pipelines.extend(self.pipeline(&entry.name, &entry.value, text));
        }
        for entry in self.section(&roots, "sinks", PIPELINES_MAX) {
            self.check_name(entry.at, "a sink", &entry.name);
            if file.sources.iter().any(|source| source.name.as_str() == entry.name) {
                self.report(
                    entry.at,
                    "a source has the same name, and their dead letters would share a topic",
                );
            }
            let text = text::own_text(self.lines, entry);
            file.sinks.extend(self.sink(&entry.name, &entry.value, text));
        }
        let count =
            file.topics.len() + file.schemas.len() + file.sources.len() + file.pipelines.len() + file.sinks.len();
        if count == 0 && !self.has_errors() {
            self.report(Position::START, "the file has neither `pipelines` nor `topics`");
        }
        for error in rules::between_pipelines(&file.pipelines) {
            self.add(error);
        }
        file
    }

    pub(super) fn only_pipeline(&mut self, name: &str, documents: &[Node], text: &str) -> Option<Pipeline> {
        self.check_name(Position::START, "a pipeline", name);
        let root = match documents {
            [] => return self.fail(Position::START, "the text is empty; a pipeline needs `from` and `to`"),
            [root] => root,
            [_, second, ..] => return self.fail(second.at, "expected one pipeline, but a second document begins here"),
        };
        if root.get("pipelines").is_none() {
            return self.pipeline(name, root, text.to_owned());
        }
        let fields = self.fields(root, "a file", FILE_FIELDS)?;
        for entry in ["topics", "schemas", "sources", "sinks"]
            .into_iter()
            .filter_map(|name| fields.get(name))
        {
            let message = format!(
                "`{}` cannot be part of a single pipeline; remove it, or use `millstream apply`",
                entry.name
            );
            self.report(entry.at, message);
        }
        let entry = match self.section(&[fields], "pipelines", PIPELINES_MAX)[..] {
            [] => return self.fail(root.at, "expected one pipeline, but found none"),
            [entry] => entry,
            [_, second, ..] => {
                return self.fail(second.at, "expected one pipeline; use `millstream apply` for several");
            }
        };
        if entry.name != name {
            let message = format!("expected the pipeline `{}`, not `{}`", brief(name), brief(&entry.name));
            self.report(entry.at, message);
        }
        self.pipeline(name, &entry.value, text.to_owned())
    }

    /// The entries of a section in all documents.
    fn section<'a>(&mut self, roots: &[Fields<'a>], name: &str, limit: usize) -> Vec<&'a Entry> {
        let what = format!("`{name}`");
        let (mut all, mut lines) = (Vec::new(), BTreeMap::new());
        for section in roots.iter().filter_map(|root| root.get(name)) {
            for entry in self.entries(&section.value, &what, limit).unwrap_or_default() {
                if let Some(line) = lines.insert(entry.name.as_str(), entry.at.line) {
                    self.report(
                        entry.at,
                        format!("`{}` is already set on line {line}", brief(&entry.name)),
                    );
                } else if all.len() == limit {
                    self.report(entry.at, format!("{what} has more than {limit} entries"));
                    return all;
                } else {
                    all.push(entry);
                }
            }
        }
        all
    }

    fn topic_spec(&mut self, entry: &Entry) -> Option<TopicSpec> {
        let name = match TopicName::new(&entry.name) {
            Ok(name) if rules::is_internal(&name) => self.fail(entry.at, format!("`{name}` is an internal topic")),
            Ok(name) => Some(name),
            Err(error) => self.fail(entry.at, error.to_string()),
        };
        let fields = self.fields(&entry.value, "a topic", TOPIC_FIELDS)?;
        // The protocol has signed numbers for both.
        let mut count = |name: &str, max: u32| fields.get(name).and_then(|entry| self.count(entry, max));
        let partitions = count("partitions", i32::MAX.unsigned_abs());
        let replicas = count("replication_factor", u32::from(i16::MAX.unsigned_abs()));
        let configs = fields.get("configs").map(|entry| self.texts(entry, FIELDS_MAX));
        Some(TopicSpec {
            name: name?,
            partitions,
            replication_factor: replicas.and_then(|count| u16::try_from(count).ok()),
            configs: configs
                .into_iter()
                .flatten()
                .map(|(name, it)| (name, it.value))
                .collect(),
        })
    }

    fn pipeline(&mut self, name: &str, node: &Node, text: String) -> Option<Pipeline> {
        let fields = self.fields(node, "a pipeline", PIPELINE_FIELDS)?;
        (self.scope, self.follows_wasm) = (TOPIC_SCOPE, false);
        let from = self.required(&fields, "from").and_then(|entry| self.sources(entry));
        let to = self.required(&fields, "to").and_then(|entry| self.topic(entry));
        let output_subject = fields.get("output_subject").and_then(|entry| self.text(entry));
        let start = fields.get("start").and_then(|entry| self.start(entry));
        let time = fields.get("time").map(|it| self.expression(&it.value, Role::Computed));
        let guarantee = fields.get("guarantee").and_then(|it| self.choice(it, GUARANTEES));
        let late_topic = fields.get("late_topic").and_then(|entry| self.topic(entry));
        let idle_after_ms = fields.get("idle_after").and_then(|entry| self.interval(entry));
        let max_future = fields.get("max_future").and_then(|entry| self.max_future(entry));
        let allow = fields.get("allow").map(|entry| self.allowances(entry));
        let steps = fields.get("steps").map(|entry| self.steps(&entry.value));
        let steps = steps.unwrap_or_default();
        for error in rules::of_steps(&steps, guarantee) {
            self.add(error);
        }
        let pipeline = Pipeline {
            name: name.to_owned(),
            text,
            from: from?,
            to: to?,
            output_subject: output_subject.map(str::to_owned),
            start: start.unwrap_or(Start::Earliest),
            time,
            guarantee: guarantee.unwrap_or(Guarantee::ExactlyOnce),
            late_topic,
            idle_after_ms,
            max_future: max_future.unwrap_or(MaxFuture::Default),
            allow: allow.unwrap_or_default(),
            steps,
        };
        for error in rules::of_topics(&pipeline) {
            self.add(error);
        }
        Some(pipeline)
    }

    /// A topic, or a list of them.
    fn sources(&mut self, entry: &Entry) -> Option<Vec<Located<TopicName>>> {
        if !matches!(entry.value.value, Value::List(_)) {
            return Some(vec![self.topic(entry)?]);
        }

        let items = self.items(&entry.value, "`from`", SOURCES_MAX)?;
        if items.is_empty() {
            return self.fail(entry.value.at, "`from` needs at least one topic");
        }

        let mut topics: Vec<Located<TopicName>> = Vec::new();
        for item in items {
            let topic = self.topic(&Entry {
                name: entry.name.clone(),
                is_quoted: entry.is_quoted,
                at: entry.at,
                value: item.clone(),
            })?;
            if topics.iter().any(|earlier| earlier.value == topic.value) {
                return self.fail(topic.at, format!("`from` already has `{}`", topic.value));
            }
            topics.push(topic);
        }
        Some(topics)
    }

    pub(super) fn start(&mut self, entry: &Entry) -> Option<Start> {
        match self.text(entry)?.parse::<Start>() {
            Ok(start) => Some(start),
            Err(error) => self.fail(entry.value.at, format!("invalid `start`: {error}")),
        }
    }

    /// A list, or a single word.
    fn allowances(&mut self, entry: &Entry) -> Vec<Allowance> {
        let choices = Vec::from_iter(ALLOWANCES.iter().map(|it| (it.name(), *it)));
        let items = match entry.value.scalar() {
            Some(_) if !entry.value.is_null() => std::slice::from_ref(&entry.value),
            _ => self.items(&entry.value, "`allow`", FIELDS_MAX).unwrap_or_default(),
        };
        let mut allowed = Vec::new();
        for item in items {
            let word = Entry {
                name: entry.name.clone(),
                is_quoted: entry.is_quoted,
                at: entry.at,
                value: item.clone(),
            };
            allowed.extend(self.choice(&word, &choices[..]));
        }
        allowed.sort();
        allowed.dedup();
        allowed
    }

    fn max_future(&mut self, entry: &Entry) -> Option<MaxFuture> {
        match self.text(entry)? {
            "none" => Some(MaxFuture::Unlimited),
            _ => self.duration(entry, 0..=DURATION_MS_MAX).map(MaxFuture::Millis),
        }
    }
}
