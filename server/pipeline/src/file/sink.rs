//! Reads the sinks of a file. A sink names a connection, and never a host or a secret.

use std::collections::BTreeMap;

use connector::PathTemplate;
use deployment::Deployment;
use deployment::operation::Operation;
use deployment::records::{From as Start, Guarantee, ProcessorName, StateSettings};
use deployment::sink::{self, HttpSink, Method};
use model::TopicName;
use plugin::host::ModuleLimits;
use plugin::schemas::InputFormat;

use super::error::{FileError, brief};
use super::expressions::Role;
use super::reader::{DURATION_MS_MAX, Fields, Reader};
use super::step::TOPIC_SCOPE;
use super::{FIELDS_MAX, rules, source};
use crate::yaml::{Entry, Node, Position};

pub(super) const SINK_FIELDS: &[&str] = &["from", "start", "http"];
pub(super) const HTTP_FIELDS: &[&str] = &[
    "connection",
    "method",
    "path",
    "parameters",
    "concurrency",
    "timeout",
    "give_up_after",
    "reply",
];
pub(super) const REPLY_FIELDS: &[&str] = &["as", "to"];
pub(super) const CONCURRENCY_MAX: u32 = 256;
const CONCURRENCY_DEFAULT: u32 = 16;
const TIMEOUT_MS_DEFAULT: i64 = 15_000;
const TIMEOUT_MS_MAX: i64 = 600_000;
const GIVE_UP_AFTER_MS_DEFAULT: i64 = 3_600_000;

#[derive(Clone, Debug)]
pub struct Sink {
    pub name: ProcessorName,
    /// A text from which [`Sink::parse`] reads the same sink.
    pub text: String,
    pub from: TopicName,
    pub start: Option<Start>,
    pub http: HttpSink,
    /// The topic for the results of `reply`.
    pub to: Option<TopicName>,
}

impl Sink {
    /// Reads one sink, with `from` at the top level.
    ///
    /// # Errors
    /// The mistakes in the order of the text, at least one.
    pub fn parse(name: &str, bytes: &[u8]) -> Result<Sink, Vec<FileError>> {
        let source = source::read(bytes)?;
        let mut reader = Reader::new(&source);
        reader.check_name(Position::START, "a sink", name);

        let sink = match &source.documents[..] {
            [] => reader.fail(Position::START, "the text is empty; a sink needs `from` and `http`"),
            [root] => reader.sink(name, root, source.text.clone()),
            [_, second, ..] => reader.fail(second.at, "expected one sink, but a second document begins here"),
        };
        reader.finish(sink)
    }

    /// Its first version, without an owner.
    #[must_use]
    pub fn deployment(&self) -> Deployment {
        Deployment {
            version: 1,
            module: None,
            input: self.from.clone(),
            from: self.start.unwrap_or(Start::Earliest),
            output: self.to.clone().unwrap_or_else(|| self.name.dead_letter_topic()),
            extra_outputs: Vec::new(),
            late_topic: None,
            input_format: InputFormat::default(),
            output_schema: None,
            topic_plugins: Some(true),
            operation: Operation::default(),
            state: StateSettings::default(),
            // That holds for its results and dead letters. Its requests can repeat.
            guarantee: Guarantee::ExactlyOnce,
            max_future_ms: None,
            config: BTreeMap::new(),
            limits: ModuleLimits::default(),
            paused: false,
            previous: None,
            is_shadow: false,
            first_partitions: None,
            first_offsets: Vec::new(),
            changelog_id: None,
            allow: Vec::new(),
            owner: None,
            stage: None,
            sink: Some(sink::Sink {
                http: self.http.clone(),
                skipped: BTreeMap::new(),
            }),
        }
    }
}

impl Reader<'_> {
    pub(super) fn sink(&mut self, name: &str, node: &Node, text: String) -> Option<Sink> {
        let fields = self.fields(node, "a sink", SINK_FIELDS)?;
        self.scope = TOPIC_SCOPE;
        self.follows_wasm = false;

        let from = self.required(&fields, "from").and_then(|entry| self.topic(entry));
        let start = fields.get("start").and_then(|entry| self.start(entry));
        let (http, to) = self.required(&fields, "http").and_then(|entry| self.http(entry))?;

        Some(Sink {
            name: ProcessorName::new(name).ok()?,
            text,
            from: from?.value,
            start,
            http,
            to,
        })
    }

    fn http(&mut self, entry: &Entry) -> Option<(HttpSink, Option<TopicName>)> {
        if let Some(url) = entry.value.get("url") {
            let message = "a sink names a `connection`, and the node defines its URL, as with `--connection NAME=URL`";
            return self.fail(url.at, message);
        }

        let fields = self.fields(&entry.value, "`http`", HTTP_FIELDS)?;
        let connection = self
            .required(&fields, "connection")
            .and_then(|entry| self.connection(entry));
        let methods = Method::ALL.map(|method| (method.name(), method));
        let method = fields.get("method").and_then(|entry| self.choice(entry, &methods));
        let (path, parameters) = self.path_with_parameters(&fields);
        let concurrency = fields
            .get("concurrency")
            .and_then(|entry| self.count(entry, CONCURRENCY_MAX));
        let timeout_ms = fields
            .get("timeout")
            .and_then(|entry| self.duration(entry, 1..=TIMEOUT_MS_MAX));
        let give_up_after_ms = fields
            .get("give_up_after")
            .and_then(|entry| self.duration(entry, 0..=DURATION_MS_MAX));
        let (reply_as, to) = fields.get("reply").and_then(|entry| self.reply(entry)).unzip();

        let http = HttpSink {
            connection: connection?,
            method: method.unwrap_or(Method::Post),
            path,
            parameters,
            concurrency: concurrency.unwrap_or(CONCURRENCY_DEFAULT),
            timeout_ms: timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT).unsigned_abs(),
            give_up_after_ms: give_up_after_ms.unwrap_or(GIVE_UP_AFTER_MS_DEFAULT).unsigned_abs(),
            reply_as,
        };
        Some((http, to))
    }

    pub(super) fn connection(&mut self, entry: &Entry) -> Option<String> {
        let name = self.text(entry)?;
        self.check_name(entry.value.at, "a connection", name);
        Some(name.to_owned())
    }

    fn path_with_parameters(&mut self, fields: &Fields<'_>) -> (String, BTreeMap<String, String>) {
        let path_entry = fields.get("path");
        let path = path_entry.and_then(|entry| self.text(entry)).unwrap_or_default();
        let path_at = path_entry.map_or(fields.at, |entry| entry.value.at);
        let template = PathTemplate::parse(path)
            .map_err(|error| self.report(path_at, error.to_string()))
            .ok();

        let mut parameters = BTreeMap::new();
        let entries = fields
            .get("parameters")
            .and_then(|entry| self.entries(&entry.value, "`parameters`", FIELDS_MAX));
        for entry in entries.unwrap_or_default() {
            let name = &entry.name;
            if template
                .as_ref()
                .is_some_and(|template| template.names().all(|used| used != name))
            {
                self.report(entry.at, format!("`path` has no `{{{}}}`", brief(name)));
            }
            parameters.insert(name.clone(), self.expression(&entry.value, Role::Value));
        }

        let mut names = template.iter().flat_map(PathTemplate::names);
        if let Some(name) = names.find(|name| !parameters.contains_key(*name)).map(brief) {
            self.report(
                path_at,
                format!("`{name}` has no value; add one, such as `parameters: {{ {name}: key }}`"),
            );
        }
        (path.to_owned(), parameters)
    }

    fn reply(&mut self, entry: &Entry) -> Option<(String, TopicName)> {
        let fields = self.fields(&entry.value, "`reply`", REPLY_FIELDS)?;
        let to = self.required(&fields, "to").and_then(|entry| self.topic(entry));
        let field = self.required(&fields, "as")?;
        let name = self.text(field)?;

        let is_quoted = field.value.scalar().is_some_and(|scalar| !scalar.is_plain());
        self.check_field(field.value.at, name, is_quoted);
        let to = to?;
        if rules::is_internal(&to.value) {
            return self.fail(to.at, format!("`{}` is an internal topic", to.value));
        }
        Some((name.to_owned(), to.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::File;

    #[test]
    fn the_text_of_a_sink_in_a_file_gives_the_same_sink() {
        let file = "sinks:\n  enrich:\n    from: orders\n    http:\n      connection: crm\n      method: GET\n      \
                    path: /customers/{id}\n      parameters: { id: value.customer }\n      reply: { as: profile, to: enriched }\n";
        let sink = File::parse(file.as_bytes()).unwrap().sinks.remove(0);

        assert_eq!(
            Sink::parse("enrich", sink.text.as_bytes()).unwrap().deployment(),
            sink.deployment()
        );
        assert_eq!((sink.http.concurrency, sink.http.timeout_ms), (16, 15_000));
        assert_eq!(sink.deployment().outputs().count(), 1);
    }

    #[test]
    fn a_mistake_in_a_sink_names_its_cause() {
        for (fields, cause) in [
            ("url: 'http://example.com'", "the node defines its URL"),
            ("connection: 'http://example.com'", "the name of a connection"),
            ("connection: '${env:URL}'", "the name of a connection"),
            ("connection: a, path: 'http://example.com'", "begins with one `/`"),
            (
                "connection: a, path: '/${file:/etc/passwd:root}'",
                "a parameter is written as",
            ),
            ("connection: a, path: '/{id}'", "`id` has no value"),
            ("connection: a, parameters: { id: key }", "`path` has no `{id}`"),
            ("connection: a, method: post", "POST"),
            ("connection: a, timeout: 5", "needs a unit"),
            ("connection: a, reply: { as: b }", "`reply` needs `to`"),
        ] {
            let errors = Sink::parse("s", format!("from: a\nhttp: {{ {fields} }}").as_bytes()).unwrap_err();
            assert!(errors[0].message.contains(cause), "{fields}: {errors:?}");
        }
    }
}
