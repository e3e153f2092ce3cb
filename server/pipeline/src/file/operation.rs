//! Reads the window of an aggregate and the settings of a join. The rules are those of a processor.

use deployment::operation::{CalendarUnit, EmitSpec, INTERVAL_MS, JoinKind, JoinSpec, Operation, WindowSpec};
use model::TopicName;
use streams::Definition;

use super::reader::{DURATION_MS_MAX, Fields, Reader};
use crate::duration::shown;
use crate::yaml::Entry;

/// A type of window or join, with the fields that apply to it.
type Variant = (&'static str, &'static [&'static str]);

pub(super) const WINDOW_FIELDS: &[&str] = &["type", "size", "advance", "gap", "unit", "time_zone", "grace"];
pub(super) const WINDOW_TYPES: &[Variant] = &[
    ("tumbling", &["size", "grace"]),
    ("hopping", &["size", "advance", "grace"]),
    ("sliding", &["size", "grace"]),
    ("session", &["gap", "grace"]),
    ("calendar", &["unit", "time_zone", "grace"]),
    ("global", &[]),
];
pub(super) const JOIN_TYPES: &[Variant] = &[STREAM_TABLE, STREAM_STREAM, TABLE_TABLE];
const TABLE_TABLE: Variant = ("table-table", &["on"]);
const STREAM_TABLE: Variant = ("stream-table", &["history", "grace", "stable_key"]);
const STREAM_STREAM: Variant = ("stream-stream", &["before", "after", "grace"]);

pub(super) const UNITS: &[(&str, CalendarUnit)] = &[
    ("day", CalendarUnit::Day),
    ("week", CalendarUnit::Week),
    ("month", CalendarUnit::Month),
];
pub(super) const EMIT_MODES: &[(&str, EmitSpec)] = &[
    ("update", EmitSpec::Update),
    ("final", EmitSpec::Final),
    ("interval", EmitSpec::Interval),
];
pub(super) const JOIN_KINDS: &[(&str, JoinKind)] = &[
    ("inner", JoinKind::Inner),
    ("left", JoinKind::Left),
    ("outer", JoinKind::Outer),
];

impl Reader<'_> {
    pub(super) fn aggregate_operation(&mut self, step: &Fields<'_>) -> Option<Operation> {
        if step.get("window").is_none() && !step.is_misspelt("window") {
            let message = "`aggregate` needs a `window`, such as { type: tumbling, size: 1m }, or { type: global } for \
                           running totals";
            self.report(step.at, message);
        }
        let fields = step.get("window");
        let fields = fields.and_then(|entry| self.fields(&entry.value, "a window", WINDOW_FIELDS));
        let window = fields.as_ref().and_then(|fields| self.window(fields));
        let emit = match step.get("emit") {
            Some(entry) => self.choice(entry, EMIT_MODES),
            None => (!step.is_misspelt("emit")).then_some(EmitSpec::Update),
        };
        let emit_interval_ms = match step.get("emit_interval") {
            Some(entry) => Some(self.interval(entry)?),
            None if step.is_misspelt("emit_interval") => return None,
            None => None,
        };
        let operation = Operation {
            window: Some(window?),
            emit: Some(emit?),
            emit_interval_ms,
            ..Operation::default()
        };
        self.checked(operation, step, fields.as_ref())
    }

    pub(super) fn join_operation(&mut self, step: &Fields<'_>, topic: Option<TopicName>) -> Option<Operation> {
        let has_range = step.get("before").or(step.get("after")).is_some();
        let variant = match step.get("type") {
            Some(entry) => self.variant(entry, JOIN_TYPES),
            None if step.get("on").is_some() => Some(TABLE_TABLE),
            None if has_range => Some(STREAM_STREAM),
            None if self.follows_table => Some(TABLE_TABLE),
            None => Some(STREAM_TABLE),
        };
        let kind = match step.get("kind") {
            Some(entry) => self.choice(entry, JOIN_KINDS),
            None => Some(JoinKind::Inner),
        };
        let [before, after, grace, history] = ["before", "after", "grace", "history"].map(|name| self.span(step, name));
        let variant = variant?;
        self.refuse_unused(step, JOIN_TYPES, variant, "join");
        let (with, kind) = (topic?, kind?);
        let join = match variant.0 {
            "stream-table" => JoinSpec::StreamTable {
                with,
                kind,
                history_ms: step.get("history").and(Some(history?)),
                grace_ms: grace?,
            },
            "stream-stream" if !has_range => {
                return self.fail(step.at, "a stream-stream join needs `before`, `after` or both");
            }
            "stream-stream" => JoinSpec::StreamStream {
                with,
                kind,
                before_ms: before?,
                after_ms: after?,
                grace_ms: grace?,
            },
            _ => JoinSpec::TableTable { with, kind },
        };
        let operation = Operation {
            join: Some(join),
            ..Operation::default()
        };
        self.checked(operation, step, None)
    }

    /// Reads `emit_interval` or `idle_after`.
    pub(super) fn interval(&mut self, entry: &Entry) -> Option<u64> {
        let range = INTERVAL_MS.start().cast_signed()..=INTERVAL_MS.end().cast_signed();
        self.duration(entry, range).map(i64::unsigned_abs)
    }

    /// A required duration above 0.
    pub(super) fn length(&mut self, fields: &Fields<'_>, name: &str) -> Option<i64> {
        let entry = self.required(fields, name)?;
        self.duration(entry, 1..=DURATION_MS_MAX)
    }

    /// A duration that is 0 by default.
    fn span(&mut self, fields: &Fields<'_>, name: &str) -> Option<i64> {
        match fields.get(name) {
            Some(entry) => self.duration(entry, 0..=DURATION_MS_MAX),
            None => Some(0),
        }
    }

    fn window(&mut self, fields: &Fields<'_>) -> Option<WindowSpec> {
        let grace = self.span(fields, "grace");
        let entry = self.required(fields, "type")?;
        let variant = self.variant(entry, WINDOW_TYPES)?;
        self.refuse_unused(fields, WINDOW_TYPES, variant, "window");
        Some(match variant.0 {
            "tumbling" => WindowSpec::Tumbling {
                size_ms: self.length(fields, "size")?,
                grace_ms: grace?,
            },
            "hopping" => {
                let (size, advance) = (self.length(fields, "size"), self.length(fields, "advance"));
                WindowSpec::Hopping {
                    size_ms: size?,
                    advance_ms: advance?,
                    grace_ms: grace?,
                }
            }
            "sliding" => WindowSpec::Sliding {
                size_ms: self.length(fields, "size")?,
                grace_ms: grace?,
            },
            "session" => WindowSpec::Session {
                gap_ms: self.length(fields, "gap")?,
                grace_ms: grace?,
            },
            "calendar" => {
                let unit = self.required(fields, "unit").and_then(|it| self.choice(it, UNITS));
                let time_zone = fields.get("time_zone").map_or(Some("UTC"), |it| self.text(it));
                WindowSpec::Calendar {
                    unit: unit?,
                    time_zone: time_zone?.to_owned(),
                    grace_ms: grace?,
                }
            }
            _ => WindowSpec::Global {},
        })
    }

    fn variant(&mut self, entry: &Entry, variants: &[Variant]) -> Option<Variant> {
        let choices: Vec<_> = variants.iter().map(|variant| (variant.0, *variant)).collect();
        self.choice(entry, &choices)
    }

    /// Refuses the fields of the other types, which would have no effect.
    fn refuse_unused(&mut self, fields: &Fields<'_>, variants: &[Variant], (name, own): Variant, what: &str) {
        let all = super::distinct(variants.iter().flat_map(|(_, names)| names.iter().copied()));
        for field in all.into_iter().filter(|field| !own.contains(field)) {
            if let Some(entry) = fields.get(field) {
                self.report(entry.at, format!("`{field}` does not apply to a {name} {what}"));
            }
        }
    }

    /// Applies the rules of a processor, and words their errors with the names and the units of the file.
    fn checked(&mut self, operation: Operation, step: &Fields<'_>, window: Option<&Fields<'_>>) -> Option<Operation> {
        let Err(error) = Definition::of(&operation) else {
            return Some(operation);
        };
        let name = match error.field.rsplit('.').next().unwrap_or_default() {
            // The size and the grace period are known to be in range.
            "window" => "advance",
            name => name.trim_end_matches("_ms"),
        };
        let entry = window.and_then(|window| window.get(name)).or(step.get(name));
        let reason = with_units(&error.reason).replace(" row ", " record ");
        let message = match reason.split(' ').next() {
            Some("must") => format!("`{name}` {reason}"),
            Some("required" | "allowed") => format!("`{name}` is {reason}"),
            _ => reason,
        };
        self.fail(entry.map_or(step.at, |entry| entry.value.at), message)
    }
}

/// Rewrites each `60000 ms` as `1m`.
fn with_units(text: &str) -> String {
    let reworded = |part: &str| {
        let amount = part.strip_suffix(" ms")?;
        let words = amount.trim_end_matches(|it: char| it.is_ascii_digit());
        Some(format!("{words}{}", shown(amount[words.len()..].parse().ok()?)))
    };
    let parts = text.split_inclusive(" ms");
    parts
        .map(|part| reworded(part).unwrap_or_else(|| part.to_owned()))
        .collect()
}
