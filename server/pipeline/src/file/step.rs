//! Reads the steps of a pipeline, and follows which variables each of them leaves to the next.

use std::collections::BTreeMap;

use deployment::operation::{JoinSpec, WindowSpec};
use deployment::records::{CONFIG_BYTES_MAX, CONFIG_ENTRIES_MAX};
use deployment::stage::{Action, Branch, RowFormat, Template};
use expression::Scope;
use model::TopicName;
use plugin::ModuleLimits;
use plugin::script::Script;

use super::chain::{Aggregator, Body, Join, Located, Module, SOURCE, Step};
use super::error::{FileError, brief};
use super::expressions::Role;
use super::reader::{Fields, Reader};
use super::script::{SCRIPT_PREFIX, unmarked_code};
use super::{ROUTES_MAX, STEPS_MAX};
use crate::duration::duration_ms;
use crate::size::{shown_size, size_argument};
use crate::yaml::{Entry, Node, Scalar, Value};

pub(super) const KINDS: &[&str] = &[
    "filter",
    "map",
    "set",
    "remove",
    "headers",
    "key",
    "explode",
    "route",
    "dedupe",
    "sort",
    "delay",
    "aggregate",
    "lookup",
    "join",
    "table",
    "script",
    "wasm",
];
pub(super) const EXPLODE_FIELDS: &[&str] = &["items", "as"];
pub(super) const ROUTE_FIELDS: &[&str] = &["when", "to"];
pub(super) const DEDUPE_FIELDS: &[&str] = &["name", "by", "within"];
pub(super) const SORT_FIELDS: &[&str] = &["name", "grace"];
pub(super) const DELAY_FIELDS: &[&str] = &["name", "until"];
pub(super) const AGGREGATE_FIELDS: &[&str] = &[
    "name",
    "window",
    "emit",
    "emit_interval",
    "fields",
    "module",
    "code",
    "config",
    "call_time",
    "memory",
];
pub(super) const LOOKUP_FIELDS: &[&str] = &["topic", "format", "key", "as"];
pub(super) const ROW_FORMATS: &[(&str, RowFormat)] = &[("debezium", RowFormat::Debezium)];
pub(super) const SCRIPT_FIELDS: &[&str] = &["name", "code", "state", "expire_after", "call_time", "memory"];
pub(super) const JOIN_FIELDS: &[&str] = &[
    "name",
    "topic",
    "on",
    "format",
    "key",
    "stable_key",
    "time",
    "type",
    "kind",
    "before",
    "after",
    "grace",
    "history",
    "as",
];
pub(super) const TABLE_FIELDS: &[&str] = &["name", "format"];
pub(super) const WASM_FIELDS: &[&str] = &["name", "module", "code", "config", "call_time", "memory"];

/// The variables of a record that comes straight from a topic.
pub(super) const TOPIC_SCOPE: Scope = Scope {
    has_window: false,
    has_position: true,
};

/// What a step has apart from its body.
#[derive(Default)]
struct Parts {
    name: Option<Located<String>>,
    topics: Vec<Located<TopicName>>,
}

impl Reader<'_> {
    /// The steps that can be read. Each of the others has an error.
    pub(super) fn steps(&mut self, node: &Node) -> Vec<Step> {
        let mut steps = Vec::new();
        self.follows_table = false;
        for item in self.items(node, "`steps`", STEPS_MAX).unwrap_or_default() {
            let count = steps.len();
            for entry in self.steps_of_item(item) {
                steps.extend(self.step(entry));
            }
            assert!(
                steps.len() == count + 1 || self.has_errors(),
                "no step is lost in silence"
            );
        }
        steps
    }

    /// An item has exactly one step, unless its indentation is wrong.
    fn steps_of_item<'a>(&mut self, item: &'a Node) -> Vec<&'a Entry> {
        let (first, others) = match &item.value {
            Value::Map(entries) if !entries.is_empty() => (&entries[0], &entries[1..]),
            _ => {
                let message = "expected a step such as `- filter: value.total > 0`, with a space after the colon";
                self.report(item.at, message);
                return Vec::new();
            }
        };
        let mut steps = vec![first];
        for other in others {
            if first.value.is_missing() || !KINDS.contains(&other.name.as_str()) {
                let (name, kind) = (brief(&other.name), brief(&first.name));
                self.report(
                    other.at,
                    format!("`{name}` is level with `{kind}`; indent it further if it belongs to that step"),
                );
                self.assume_window();
                return Vec::new();
            }
            let corrected = self.split_line(other.at).and_then(|(before, rest)| {
                let margin = before
                    .strip_suffix("  ")
                    .filter(|it| it.trim().is_empty() && !self.is_json)?;
                Some(format!("{margin}- {rest}"))
            });
            let message = format!(
                "`{}` is a second step in one list item; give it its own item",
                other.name
            );
            self.add(FileError::new(other.at, message).corrected(corrected));
            steps.push(other);
        }
        steps
    }

    /// A step that cannot be read may be an aggregate, so a later `window` is no error of its own.
    fn assume_window(&mut self) {
        self.scope.has_window = true;
    }

    fn step(&mut self, entry: &Entry) -> Option<Step> {
        let Some(kind) = KINDS.iter().copied().find(|kind| *kind == entry.name) else {
            let problem = format!("unknown step `{}`", brief(&entry.name));
            self.unknown(entry.at, &problem, &entry.name, KINDS);
            self.assume_window();
            return None;
        };
        let (node, mut parts) = (&entry.value, Parts::default());
        let body = match kind {
            "dedupe" => self.dedupe(node, &mut parts),
            "sort" => self.sort(node, &mut parts),
            "delay" => self.delay(node, &mut parts),
            "aggregate" => self.aggregate(node, &mut parts),
            "join" => self.join(node, &mut parts),
            "table" => self.table(node, &mut parts),
            "script" => self.script(entry, &mut parts).map(Body::Wasm),
            "wasm" => self.wasm(node, &mut parts),
            _ => self.action(kind, node, &mut parts).map(Body::Stateless),
        };
        let error_after_state = self.error_after_state.take();
        Some(Step {
            kind,
            at: entry.at,
            name: parts.name,
            topics: parts.topics,
            body: body?,
            error_after_state,
        })
    }

    fn action(&mut self, kind: &str, node: &Node, parts: &mut Parts) -> Option<Action> {
        match kind {
            "filter" => self.filter(node),
            "map" => Some(Action::Map(self.template(node, 0))),
            "key" => Some(Action::Key(self.template(node, 0))),
            "set" => self.set(node),
            "remove" => self.remove(node),
            "headers" => self.headers(node),
            "explode" => self.explode(node),
            "route" => self.route(node, parts),
            _ => self.lookup(node, parts),
        }
    }

    fn explode(&mut self, node: &Node) -> Option<Action> {
        if !matches!(node.value, Value::Map(_)) {
            let items = self.expression(node, Role::Computed);
            return Some(Action::Explode { items, field: None });
        }
        let fields = self.fields(node, "`explode`", EXPLODE_FIELDS)?;
        let field = fields.get("as").map(|entry| self.field_name(&entry.value));
        let items = self.required(&fields, "items")?;
        let items = self.expression(&items.value, Role::Computed);
        Some(Action::Explode { items, field })
    }

    fn route(&mut self, node: &Node, parts: &mut Parts) -> Option<Action> {
        let items = self.items(node, "`route`", ROUTES_MAX)?;
        if items.is_empty() {
            return self.fail(node.at, "`route` needs at least one item with `when` and `to`");
        }
        let mut conditions = Vec::new();
        for item in items {
            let Some(fields) = self.fields(item, "a route", ROUTE_FIELDS) else {
                continue;
            };
            let when = self.required(&fields, "when");
            let when = when.map(|entry| self.expression(&entry.value, Role::Computed));
            let topic = self.required(&fields, "to").and_then(|entry| self.topic(entry));
            if let Some((when, topic)) = when.zip(topic) {
                conditions.push(when);
                parts.topics.push(topic);
            }
        }
        let branches = (1_u32..).zip(conditions).map(|(output, when)| Branch { when, output });
        Some(Action::Route(branches.collect()))
    }

    fn lookup(&mut self, node: &Node, parts: &mut Parts) -> Option<Action> {
        let fields = self.fields(node, "`lookup`", LOOKUP_FIELDS)?;
        let topic = self.other_topic(&fields, parts);
        let key = self.required_template(&fields, "key");
        let field = self.target_field(&fields);
        Some(Action::Lookup {
            format: self.row_format(&fields),
            topic: topic?,
            key: key?,
            field: field?,
        })
    }

    fn dedupe(&mut self, node: &Node, parts: &mut Parts) -> Option<Body> {
        let fields = self.named_fields(node, "`dedupe`", DEDUPE_FIELDS, parts)?;
        let by = self.required_template(&fields, "by");
        let within = self.length(&fields, "within");
        self.scope.has_position = false;
        Some(Body::Dedupe {
            by: by?,
            within_ms: within?,
        })
    }

    fn sort(&mut self, node: &Node, parts: &mut Parts) -> Option<Body> {
        self.scope.has_position = false;
        let fields = self.named_fields(node, "`sort`", SORT_FIELDS, parts)?;
        let grace_ms = self.length(&fields, "grace")?;
        Some(Body::Sort { grace_ms })
    }

    fn delay(&mut self, node: &Node, parts: &mut Parts) -> Option<Body> {
        let fields = self.named_fields(node, "`delay`", DELAY_FIELDS, parts)?;
        let node = &self.required(&fields, "until")?.value;

        let text = node.scalar().map_or("", |scalar| scalar.text.trim());
        let argument = text.strip_prefix("duration(").and_then(|rest| rest.strip_suffix(')'));
        let text = argument.map_or(text, |quoted| quoted.trim_matches(['"', '\'']));
        if text.ends_with(char::is_alphabetic) && duration_ms(text).is_some() {
            let message = format!(
                "`until` is a time, not a duration; write `timestamp + duration(\"{}\")`",
                brief(text)
            );
            return self.fail(node.at, message);
        }

        let until = self.expression(node, Role::Computed);
        self.scope.has_position = false;
        Some(Body::Delay { until })
    }

    fn aggregate(&mut self, node: &Node, parts: &mut Parts) -> Option<Body> {
        self.scope.has_position = false;
        let Some(fields) = self.named_fields(node, "`aggregate`", AGGREGATE_FIELDS, parts) else {
            self.assume_window();
            return None;
        };
        let operation = self.aggregate_operation(&fields);
        let has_window = operation
            .as_ref()
            .is_none_or(|it| it.window != Some(WindowSpec::Global {}));
        let of_module = ["module", "code", "config", "call_time", "memory"]
            .into_iter()
            .find_map(|name| fields.get(name));
        let aggregator = match (fields.get("fields"), of_module) {
            (Some(_), Some(other)) => self.fail(other.at, format!("`{}` cannot be combined with `fields`", other.name)),
            (Some(entry), None) => self.aggregate_fields(&entry.value, has_window),
            (None, Some(_)) => self.module(&fields).map(Aggregator::Module),
            (None, None) if ["fields", "module", "code"].iter().any(|name| fields.is_misspelt(name)) => None,
            (None, None) => self.fail(fields.at, "`aggregate` needs `fields`, `code` or a `module`"),
        };
        self.scope.has_window = has_window;
        Some(Body::Aggregate {
            operation: operation?,
            aggregator: aggregator?,
        })
    }

    fn aggregate_fields(&mut self, node: &Node, has_window: bool) -> Option<Aggregator> {
        let mut fields = Vec::new();
        for member in self.members(node, "`fields`")? {
            let source = self.expression(&member.value, Role::Aggregated { has_window });
            fields.push((member.name.clone(), source));
        }
        match fields.is_empty() {
            true => self.fail(node.at, "`fields` needs at least one field, such as `orders: count()`"),
            false => Some(Aggregator::Fields(fields)),
        }
    }

    fn join(&mut self, node: &Node, parts: &mut Parts) -> Option<Body> {
        let fields = self.named_fields(node, "`join`", JOIN_FIELDS, parts)?;
        let on = fields.get("on").map(|entry| self.template(&entry.value, 0));
        // These expressions see the records of the other topic.
        (self.scope, self.follows_wasm) = (TOPIC_SCOPE, false);
        let key = fields.get("key").map(|entry| self.template(&entry.value, 0));
        let time = fields.get("time").map(|it| self.expression(&it.value, Role::Computed));
        self.scope = Scope::default();
        let topic = self.other_topic(&fields, parts);
        let field = self.target_field(&fields);
        let has_stable_key = fields
            .get("stable_key")
            .and_then(|it| self.choice(it, &[("true", true), ("false", false)]));
        let format = self.row_format(&fields);
        let operation = self.join_operation(&fields, topic.clone())?;
        if let Some(entry) = fields.get("format")
            && matches!(operation.join, Some(JoinSpec::StreamStream { .. }))
        {
            self.report(entry.at, "`format` reads a table, and a stream-stream join has none");
        }

        Some(Body::Join(Join {
            format,
            has_stable_key: has_stable_key.unwrap_or(false),
            operation,
            topic: topic?,
            on,
            key,
            time,
            field: field?,
        }))
    }

    fn table(&mut self, node: &Node, parts: &mut Parts) -> Option<Body> {
        self.follows_table = true;
        let fields = self.named_fields(node, "`table`", TABLE_FIELDS, parts)?;
        let format = self.row_format(&fields);

        // A format needs state before the next step.
        self.scope.has_position &= format.is_none();
        Some(Body::Table(format))
    }

    fn script(&mut self, entry: &Entry, parts: &mut Parts) -> Option<Module> {
        self.follows_wasm = true;
        if entry.value.scalar().is_some() || unmarked_code(self.lines, entry.at.line).is_some() {
            return self.module_of_code(entry, &|code| Script::of_step(code, false, None));
        }

        let fields = self.named_fields(&entry.value, "`script`", SCRIPT_FIELDS, parts)?;
        let limits = self.module_limits(&fields);
        Some(Module {
            limits,
            ..self.script_of_fields(&fields)?
        })
    }

    fn wasm(&mut self, node: &Node, parts: &mut Parts) -> Option<Body> {
        self.follows_wasm = true;
        let fields = self.named_fields(node, "`wasm`", WASM_FIELDS, parts)?;
        self.module(&fields).map(Body::Wasm)
    }

    fn module(&mut self, fields: &Fields<'_>) -> Option<Module> {
        let config = fields.get("config").map(|entry| self.texts(entry, CONFIG_ENTRIES_MAX));
        let config = config.unwrap_or_default();
        let bytes: usize = config.iter().map(|(name, it)| name.len() + it.value.len()).sum();
        if bytes > CONFIG_BYTES_MAX {
            self.report(fields.at, format!("`config` has more than {CONFIG_BYTES_MAX} bytes"));
        }

        let limits = self.module_limits(fields);
        let module = match (fields.get("module"), fields.get("code")) {
            (Some(_), Some(code)) => self.fail(code.at, "`code` cannot be combined with `module`"),
            (Some(path), None) => self.module_of_path(path),
            (None, Some(code)) => self.module_of_code(code, &Script::of_plugin_in_step),
            (None, None) if fields.is_misspelt("module") || fields.is_misspelt("code") => None,
            (None, None) => self.fail(fields.at, "this step needs `module` or `code`"),
        };
        Some(Module {
            config,
            limits,
            ..module?
        })
    }

    fn module_of_path(&mut self, entry: &Entry) -> Option<Module> {
        let path = Located {
            value: self.text(entry)?.to_owned(),
            at: entry.value.at,
        };
        // A node deletes the module of a script once no step has it. That must not hit an uploaded one.
        if path.value.starts_with(SCRIPT_PREFIX) {
            return self.fail(
                path.at,
                format!("a path cannot begin with `{SCRIPT_PREFIX}`; put `./` before it"),
            );
        }

        Some(Module {
            path,
            config: BTreeMap::new(),
            limits: ModuleLimits::UNSET,
            code: None,
            has_stored_secret: false,
        })
    }

    fn module_limits(&mut self, fields: &Fields<'_>) -> ModuleLimits {
        let times_ms =
            ModuleLimits::CALL_TIME_MS.start().cast_signed()..=ModuleLimits::CALL_TIME_MS.end().cast_signed();
        let call_time_ms = fields.get("call_time").and_then(|entry| self.duration(entry, times_ms));

        ModuleLimits {
            call_time_ms: call_time_ms.map(i64::unsigned_abs),
            memory_bytes: fields.get("memory").and_then(|entry| self.memory_bytes(entry)),
        }
    }

    fn memory_bytes(&mut self, entry: &Entry) -> Option<u64> {
        let range = ModuleLimits::MEMORY_BYTES;
        if let Ok(bytes) = size_argument(self.text(entry)?)
            && range.contains(&bytes.unsigned_abs())
        {
            return Some(bytes.unsigned_abs());
        }

        let least = shown_size(range.start().cast_signed());
        let most = shown_size(range.end().cast_signed());
        self.fail(
            entry.value.at,
            format!("`memory` must be a size from {least} to {most}, such as 128MiB"),
        )
    }

    /// Reads the fields of a step that can have a name, and that name.
    fn named_fields<'a>(
        &mut self,
        node: &'a Node,
        what: &'static str,
        known: &[&'static str],
        parts: &mut Parts,
    ) -> Option<Fields<'a>> {
        let fields = self.fields(node, what, known)?;
        if let Some(entry) = fields.get("name")
            && let Some(name) = self.text(entry)
        {
            let (value, at) = (name.to_owned(), entry.value.at);
            self.check_name(at, "a step", name);
            if name == SOURCE {
                self.report(
                    at,
                    format!("the name `{SOURCE}` is reserved for the processor that reads `from`"),
                );
            }
            parts.name = Some(Located { value, at });
        }
        Some(fields)
    }

    pub(super) fn row_format(&mut self, fields: &Fields<'_>) -> Option<RowFormat> {
        self.choice(fields.get("format")?, ROW_FORMATS)
    }

    fn other_topic(&mut self, fields: &Fields<'_>, parts: &mut Parts) -> Option<TopicName> {
        let entry = self.required(fields, "topic")?;
        let topic = self.topic(entry)?;
        parts.topics.push(topic.clone());
        Some(topic.value)
    }

    fn required_template(&mut self, fields: &Fields<'_>, name: &str) -> Option<Template> {
        let entry = self.required(fields, name)?;
        Some(self.template(&entry.value, 0))
    }

    fn target_field(&mut self, fields: &Fields<'_>) -> Option<String> {
        let entry = self.required(fields, "as")?;
        Some(self.field_name(&entry.value))
    }

    fn field_name(&mut self, node: &Node) -> String {
        let Some(scalar) = self.one_field(node) else {
            return String::new();
        };
        self.check_field(node.at, &scalar.text, !scalar.is_plain());
        scalar.text.clone()
    }

    pub(super) fn one_field<'a>(&mut self, node: &'a Node) -> Option<&'a Scalar> {
        let Some(scalar) = node.scalar().filter(|_| !node.is_null()) else {
            return self.fail(node.at, "expected the name of a field");
        };
        if scalar.is_plain() && scalar.text.contains(',') {
            self.report(
                node.at,
                "expected the name of one field; write several as a list, such as [a, b]",
            );
        }
        Some(scalar)
    }
}
