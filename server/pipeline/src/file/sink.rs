//! Reads the sinks of a file. A sink names a connection, and never a host or a secret.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use connector::PathTemplate;
use deployment::Deployment;
use deployment::operation::Operation;
use deployment::records::{From as Start, Guarantee, ProcessorName, StateSettings};
use deployment::sink::{self, FilesSink, HttpSink, Method, PostgresSink, Target};
use model::TopicName;
use plugin::host::ModuleLimits;
use plugin::schemas::InputFormat;

use super::error::{FileError, brief};
use super::expressions::Role;
use super::reader::{DURATION_MS_MAX, Fields, Reader};
use super::step::TOPIC_SCOPE;
use super::{FIELDS_MAX, rules};
use crate::yaml::{Entry, Node};

pub(super) const SINK_FIELDS: &[&str] = &["from", "start", "http", "postgres", "files"];
const TARGETS: [&str; 3] = ["http", "postgres", "files"];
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
pub(super) const POSTGRES_FIELDS: &[&str] = &["connection", "table", "upsert"];
pub(super) const FILES_FIELDS: &[&str] = &["connection", "prefix", "every"];
/// An index of PostgreSQL has no more columns.
pub(super) const UPSERT_COLUMNS_MAX: usize = 32;
const PREFIX_BYTES_MAX: usize = 200;
const EVERY_MS_DEFAULT: i64 = 300_000;
const EVERY_MS_RANGE: RangeInclusive<i64> = 1_000..=86_400_000;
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
    pub target: Target,
    /// The topic for the results of `reply`.
    pub to: Option<TopicName>,
}

impl Sink {
    /// Reads one sink, with `from` at the top level.
    ///
    /// # Errors
    /// The mistakes in the order of the text, at least one.
    pub fn parse(name: &str, bytes: &[u8]) -> Result<Sink, Vec<FileError>> {
        Reader::read_one(
            bytes,
            "sink",
            name,
            "`from` and a target, such as `http`",
            |reader, root, text| reader.sink(name, root, text),
        )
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
                target: self.target.clone(),
                skipped: BTreeMap::new(),
                restore_id: None,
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
        let (target, to) = self.target(name, &fields)?;

        Some(Sink {
            name: ProcessorName::new(name).ok()?,
            text,
            from: from?.value,
            start,
            target,
            to,
        })
    }

    /// Also returns the topic for the results of `reply`.
    fn target(&mut self, name: &str, fields: &Fields<'_>) -> Option<(Target, Option<TopicName>)> {
        let mut given = TARGETS.iter().filter_map(|target| fields.get(target));
        let Some(entry) = given.next() else {
            if !TARGETS.iter().any(|target| fields.is_misspelt(target)) {
                self.report(fields.at, "a sink needs `http`, `postgres` or `files`");
            }
            return None;
        };
        if let Some(second) = given.next() {
            let message = format!("a sink has one target; make another sink for `{}`", second.name);
            return self.fail(second.at, message);
        }
        if let Some(url) = entry.value.get("url") {
            let message = "a sink names a `connection`, and the node defines its URL, as with `--connection NAME=URL`";
            return self.fail(url.at, message);
        }

        match entry.name.as_str() {
            "postgres" => Some((Target::Postgres(self.postgres(entry)?), None)),
            "files" => Some((Target::Files(self.files(name, entry)?), None)),
            _ => self.http(entry).map(|(http, to)| (Target::Http(http), to)),
        }
    }

    fn postgres(&mut self, entry: &Entry) -> Option<PostgresSink> {
        let fields = self.fields(&entry.value, "`postgres`", POSTGRES_FIELDS)?;
        let connection = self
            .required(&fields, "connection")
            .and_then(|entry| self.connection(entry));
        let table = self.required(&fields, "table").and_then(|entry| self.text(entry));
        let upsert = fields.get("upsert").and_then(|entry| self.upsert_columns(entry));

        Some(PostgresSink {
            connection: connection?,
            table: table?.to_owned(),
            upsert: upsert.unwrap_or_default(),
        })
    }

    /// One name, or a list of them.
    fn upsert_columns(&mut self, entry: &Entry) -> Option<Vec<String>> {
        const EXPECTED: &str = "`upsert` needs the columns that identify a row, such as [id]";
        let nodes = match entry.value.scalar() {
            Some(_) => std::slice::from_ref(&entry.value),
            None => self.items(&entry.value, "`upsert`", UPSERT_COLUMNS_MAX)?,
        };
        if nodes.is_empty() {
            return self.fail(entry.value.at, EXPECTED);
        }

        let mut columns = Vec::new();
        for node in nodes {
            let Some(name) = node.scalar().filter(|_| !node.is_null()).map(|scalar| &scalar.text) else {
                return self.fail(node.at, EXPECTED);
            };
            if columns.contains(name) {
                return self.fail(node.at, format!("`upsert` has `{}` twice", brief(name)));
            }
            columns.push(name.clone());
        }
        Some(columns)
    }

    fn files(&mut self, name: &str, entry: &Entry) -> Option<FilesSink> {
        let fields = self.fields(&entry.value, "`files`", FILES_FIELDS)?;
        let connection = self
            .required(&fields, "connection")
            .and_then(|entry| self.connection(entry));
        let prefix = fields.get("prefix").and_then(|entry| self.prefix(entry));
        let every_ms = fields
            .get("every")
            .and_then(|entry| self.duration(entry, EVERY_MS_RANGE));

        Some(FilesSink {
            connection: connection?,
            prefix: prefix.unwrap_or(name).to_owned(),
            every_ms: every_ms.unwrap_or(EVERY_MS_DEFAULT).unsigned_abs(),
        })
    }

    fn prefix<'a>(&mut self, entry: &'a Entry) -> Option<&'a str> {
        let prefix = self.text(entry)?.trim_matches('/');
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-=".contains(&byte);
        let is_folder = |name: &str| !name.is_empty() && !name.starts_with('.') && name.bytes().all(is_allowed);

        if prefix.len() > PREFIX_BYTES_MAX || !prefix.split('/').all(is_folder) {
            let message = format!(
                "`prefix` must be folders such as shop/orders, with at most {PREFIX_BYTES_MAX} characters from a-z, A-Z, 0-9, '.', \
                 '_', '-' and '='; no folder can start with '.'"
            );
            return self.fail(entry.value.at, message);
        }
        Some(prefix)
    }

    fn http(&mut self, entry: &Entry) -> Option<(HttpSink, Option<TopicName>)> {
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
        assert!(matches!(&sink.target, Target::Http(http) if (http.concurrency, http.timeout_ms) == (16, 15_000)));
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

    #[test]
    fn a_mistake_in_a_target_names_its_cause() {
        for (target, cause) in [
            ("", "needs `http`, `postgres` or `files`"),
            ("postgresql: { connection: a, table: b }", "did you mean `postgres`"),
            ("http: { connection: a }\nfiles: { connection: a }", "one target"),
            ("postgres: { url: 'postgres://h/d' }", "the node defines its URL"),
            ("postgres: { connection: a }", "needs `table`"),
            ("postgres: { connection: a, table: b, upsert: [] }", "such as [id]"),
            ("postgres: { connection: a, table: b, upsert: [c, c] }", "twice"),
            ("files: { connection: a, prefix: b/../../c }", "must be folders"),
            ("files: { connection: a, prefix: 'b\\c' }", "must be folders"),
            ("files: { connection: a, every: 10ms }", "between 1s and"),
        ] {
            let errors = Sink::parse("s", format!("from: a\n{target}").as_bytes()).unwrap_err();
            assert!(
                errors.len() == 1 && errors[0].message.contains(cause),
                "{target}: {errors:?}"
            );
        }
    }
}
