//! What a processor does with its input, as it is stored in a deployment.
//!
//! At most one of `window`, `join`, `table` and `rekey` is set. Without any of them, the processor is a transform.

use std::fmt;
use std::ops::RangeInclusive;

use model::TopicName;
use serde::{Deserialize, Serialize};

use crate::string_encoded::{StringEncoded, text};
use plugin::descriptor::Descriptor;
use plugin::host::World;
use plugin::json_field::split_unit;
use plugin::state::{LEFT_STORE, RIGHT_STORE, TABLE_STORE, WINDOWS_STORE};

/// The valid values of [`Operation::emit_interval_ms`] and [`Operation::idle_after_ms`].
pub const INTERVAL_MS: RangeInclusive<u64> = 1..=86_400_000;
/// The longest name of a JSON field.
const FIELD_BYTES_MAX: usize = 255;

/// The settings that decide a processor's results.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Operation {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<WindowSpec>,
    /// Set together with `window`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub emit: Option<EmitSpec>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub emit_interval_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<JoinSpec>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<TableSpec>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rekey: Option<RekeySpec>,
    #[serde(with = "text", skip_serializing_if = "TimeSource::is_record")]
    pub time: TimeSource,
    /// After this long without a record, stream time advances with the clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_after_ms: Option<u64>,
}

/// The kinds of processors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Transform,
    Aggregate,
    Join,
    Table,
    Rekey,
}

/// The requested windows. The code that runs the processor checks their limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase", deny_unknown_fields)]
pub enum WindowSpec {
    Tumbling {
        size_ms: i64,
        grace_ms: i64,
    },
    Hopping {
        size_ms: i64,
        advance_ms: i64,
        grace_ms: i64,
    },
    Sliding {
        size_ms: i64,
        grace_ms: i64,
    },
    Session {
        gap_ms: i64,
        grace_ms: i64,
    },
    Calendar {
        unit: CalendarUnit,
        time_zone: String,
        grace_ms: i64,
    },
    /// One window that never closes: a running total for each key.
    Global {},
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CalendarUnit {
    Day,
    /// From Monday to Sunday.
    Week,
    Month,
}

/// Controls when windows emit results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EmitSpec {
    Update,
    Final,
    /// Needs [`Operation::emit_interval_ms`].
    Interval,
}

/// A join of the input, which is the left side, with a second topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", deny_unknown_fields)]
pub enum JoinSpec {
    StreamTable {
        #[serde(with = "text")]
        with: TopicName,
        kind: JoinKind,
        /// The table keeps old values for this long, and a record is joined with the value at its event time.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        history_ms: Option<i64>,
        /// A record waits this long for table updates. Needs `history_ms`.
        #[serde(default)]
        grace_ms: i64,
    },
    StreamStream {
        #[serde(with = "text")]
        with: TopicName,
        kind: JoinKind,
        before_ms: i64,
        after_ms: i64,
        grace_ms: i64,
    },
    TableTable {
        #[serde(with = "text")]
        with: TopicName,
        kind: JoinKind,
    },
}

/// Decides which records give a result without a partner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JoinKind {
    Inner,
    Left,
    Outer,
}

/// A table holds the latest value of each key.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TableSpec {
    /// The latest value is chosen by event time, and older records are accepted for this long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_ms: Option<i64>,
    /// The results are the changes in the number of keys for each value of this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count_by: Option<String>,
}

/// Copies each record with a field of its value as the key, or with its own key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RekeySpec {
    /// Empty for the record's own key.
    pub field: String,
}

/// The origin of a row's event time.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub enum TimeSource {
    /// The record's timestamp, unless the module assigns a time.
    #[default]
    Record,
    /// The record's timestamp, in a topic whose broker sets it.
    Append,
    /// The node's clock.
    Processing,
    /// A field of the JSON value.
    Field(String),
}

/// An invalid setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{field}`: {reason}")]
pub struct FieldError {
    pub field: &'static str,
    pub reason: String,
}

impl FieldError {
    #[must_use]
    pub fn new(field: &'static str, reason: impl fmt::Display) -> Self {
        let reason = reason.to_string();
        FieldError { field, reason }
    }
}

impl Operation {
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Operation { window: Some(_), .. } => Kind::Aggregate,
            Operation { join: Some(_), .. } => Kind::Join,
            Operation { table: Some(_), .. } => Kind::Table,
            Operation { rekey: Some(_), .. } => Kind::Rekey,
            _ => Kind::Transform,
        }
    }

    /// The grace period of the windows or the join, or 0.
    #[must_use]
    pub fn grace_ms(&self) -> i64 {
        match (&self.window, &self.join) {
            (
                Some(
                    WindowSpec::Tumbling { grace_ms, .. }
                    | WindowSpec::Hopping { grace_ms, .. }
                    | WindowSpec::Sliding { grace_ms, .. }
                    | WindowSpec::Session { grace_ms, .. }
                    | WindowSpec::Calendar { grace_ms, .. },
                ),
                _,
            )
            | (_, Some(JoinSpec::StreamTable { grace_ms, .. } | JoinSpec::StreamStream { grace_ms, .. })) => *grace_ms,
            _ => 0,
        }
    }

    /// Whether the right side of the join is a table. It is complete only if it is read from its beginning.
    #[must_use]
    pub fn joins_table(&self) -> bool {
        matches!(
            self.join,
            Some(JoinSpec::StreamTable { .. } | JoinSpec::TableTable { .. })
        )
    }

    /// The stores that users can query, the main one first. A transform declares its own.
    #[must_use]
    pub fn stores(&self, module: Option<&Descriptor>) -> Vec<String> {
        let names: &[&str] = match (self.kind(), &self.join) {
            (Kind::Transform, _) => return module.map(|module| module.stores.clone()).unwrap_or_default(),
            (Kind::Rekey, _) => &[],
            (Kind::Aggregate, _) => &[WINDOWS_STORE],
            (Kind::Table, _) | (_, Some(JoinSpec::StreamTable { .. })) => &[TABLE_STORE],
            (Kind::Join, _) => &[LEFT_STORE, RIGHT_STORE],
        };
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    /// Checks that the settings fit together.
    ///
    /// # Errors
    /// If they do not.
    pub fn check(&self) -> Result<(), FieldError> {
        let kinds = [
            ("window", self.window.is_some()),
            ("join", self.join.is_some()),
            ("table", self.table.is_some()),
            ("rekey", self.rekey.is_some()),
        ];
        let mut kinds = kinds.into_iter().filter(|(_, is_set)| *is_set);
        if let (Some((one, _)), Some((other, _))) = (kinds.next(), kinds.next()) {
            let reason = format!("cannot be combined with {one}; chain two processors through a topic");
            return Err(FieldError::new(other, reason));
        }
        for (field, value) in [
            ("emit_interval_ms", self.emit_interval_ms),
            ("idle_after_ms", self.idle_after_ms),
        ] {
            let (min, max) = (INTERVAL_MS.start(), INTERVAL_MS.end());
            let is_valid = value.is_none_or(|value| INTERVAL_MS.contains(&value));
            require(is_valid, field, format_args!("must be between {min} and {max}"))?;
        }
        let is_idle_allowed = self.idle_after_ms.is_none() || self.time != TimeSource::Processing;
        require(
            is_idle_allowed,
            "idle_after_ms",
            "not allowed with processing time, which always follows the clock",
        )?;
        let names = [
            (
                "rekey.field",
                self.rekey
                    .as_ref()
                    .map(|rekey| &rekey.field)
                    .filter(|it| !it.is_empty()),
            ),
            (
                "table.count_by",
                self.table.as_ref().and_then(|table| table.count_by.as_ref()),
            ),
        ];
        for (field, name) in names {
            let is_valid = name.is_none_or(|name| is_field_name(name));
            require(is_valid, field, format_args!("must have 1 to {FIELD_BYTES_MAX} bytes"))?;
        }
        self.check_emit()?;
        self.join.as_ref().map_or(Ok(()), JoinSpec::check)
    }

    fn check_emit(&self) -> Result<(), FieldError> {
        let problem = match (&self.window, self.emit, self.emit_interval_ms) {
            (None, Some(_), _) => ("window", "required if emit is set"),
            (Some(_), None, _) => ("emit", "required if window is set"),
            (Some(WindowSpec::Global {}), Some(EmitSpec::Final), _) => (
                "emit",
                "must be update or interval, because a global window never closes",
            ),
            (_, Some(EmitSpec::Interval), None) => ("emit_interval_ms", "required if emit is interval"),
            (_, None | Some(EmitSpec::Update | EmitSpec::Final), Some(_)) => {
                ("emit_interval_ms", "allowed only if emit is interval")
            }
            _ => return Ok(()),
        };
        Err(FieldError::new(problem.0, problem.1))
    }
}

impl Kind {
    /// The kind of processor that runs such a module. `None` for topic plugins.
    #[must_use]
    pub const fn of_world(world: World) -> Option<Kind> {
        match world {
            World::Partitioner | World::Serde | World::Validator => None,
            World::WindowAggregator | World::KeyedAggregator | World::MigratingAggregator => Some(Kind::Aggregate),
            World::Transform | World::Processor => Some(Kind::Transform),
            World::Joiner | World::KeyedJoiner => Some(Kind::Join),
        }
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Kind::Transform => "transform",
            Kind::Aggregate => "aggregate",
            Kind::Join => "join",
            Kind::Table => "table",
            Kind::Rekey => "rekey",
        }
    }

    /// Checks that a processor of this kind can run a module of this world, or run without one.
    ///
    /// # Errors
    /// If it cannot.
    pub fn check_module(self, world: Option<World>) -> Result<(), FieldError> {
        let Some(world) = world else {
            let is_optional = !matches!(self, Kind::Transform | Kind::Aggregate);
            return require(is_optional, "module", "required unless join, table or rekey is set");
        };
        let expected = match (self, Kind::of_world(world)) {
            (kind, Some(fitting)) if kind == fitting => return Ok(()),
            (Kind::Transform, Some(Kind::Aggregate)) => {
                return Err(FieldError::new(
                    "window",
                    "required, because the module is a window aggregator",
                ));
            }
            (Kind::Transform, Some(Kind::Join)) => {
                return Err(FieldError::new("join", "required, because the module is a joiner"));
            }
            (Kind::Transform, _) => "a transform",
            (Kind::Aggregate, _) => "a window aggregator",
            (Kind::Join, _) => "a joiner",
            (Kind::Table | Kind::Rekey, _) => "no module",
        };
        let reason = format!("expected {expected}, but the module is a {world}");
        Err(FieldError::new("module", reason))
    }
}

impl JoinSpec {
    /// The topic of the right side.
    #[must_use]
    pub fn with(&self) -> &TopicName {
        let (JoinSpec::StreamTable { with, .. }
        | JoinSpec::StreamStream { with, .. }
        | JoinSpec::TableTable { with, .. }) = self;
        with
    }

    #[must_use]
    pub fn kind(&self) -> JoinKind {
        let (JoinSpec::StreamTable { kind, .. }
        | JoinSpec::StreamStream { kind, .. }
        | JoinSpec::TableTable { kind, .. }) = self;
        *kind
    }

    fn check(&self) -> Result<(), FieldError> {
        let JoinSpec::StreamTable {
            kind,
            history_ms,
            grace_ms,
            ..
        } = *self
        else {
            return Ok(());
        };
        require(
            kind != JoinKind::Outer,
            "join.kind",
            "must be inner or left for a stream-table join",
        )?;
        let is_covered = grace_ms <= 0 || history_ms.is_some_and(|history_ms| history_ms > grace_ms);
        require(
            is_covered,
            "join.history_ms",
            "must be set and be longer than the grace period",
        )
    }
}

impl TimeSource {
    /// Naming the unit of a field is no change of the source.
    #[must_use]
    pub fn without_unit(&self) -> String {
        let text = self.to_string();
        split_unit(&text).map_or(&*text, |(name, _)| name).to_owned()
    }

    fn is_record(&self) -> bool {
        *self == TimeSource::Record
    }
}

impl fmt::Display for TimeSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TimeSource::Record => f.write_str("record"),
            TimeSource::Append => f.write_str("append"),
            TimeSource::Processing => f.write_str("processing"),
            TimeSource::Field(name) => write!(f, "field:{name}"),
        }
    }
}

/// An invalid time source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected record, append, processing or field:NAME")]
pub struct TimeSourceError;

impl std::str::FromStr for TimeSource {
    type Err = TimeSourceError;

    fn from_str(text: &str) -> Result<Self, TimeSourceError> {
        match (text, text.strip_prefix("field:")) {
            ("record", _) => Ok(TimeSource::Record),
            ("append", _) => Ok(TimeSource::Append),
            ("processing", _) => Ok(TimeSource::Processing),
            (_, Some(name)) if is_field_name(name) => Ok(TimeSource::Field(name.to_owned())),
            _ => Err(TimeSourceError),
        }
    }
}

fn is_field_name(name: &str) -> bool {
    (1..=FIELD_BYTES_MAX).contains(&name.len())
}

fn require(holds: bool, field: &'static str, reason: impl fmt::Display) -> Result<(), FieldError> {
    match holds {
        true => Ok(()),
        false => Err(FieldError::new(field, reason)),
    }
}

impl StringEncoded for TimeSource {
    fn word(&self) -> String {
        self.to_string()
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map_err(|error: TimeSourceError| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(json: &str) -> Option<&'static str> {
        let operation: Operation = serde_json::from_str(json).unwrap();
        operation.check().err().map(|error| error.field)
    }

    #[test]
    fn settings_that_do_not_fit_together_name_their_field() {
        let session = r#""window":{"type":"session","gap_ms":1,"grace_ms":0}"#;
        let lookup = r#""type":"stream-table","with":"t""#;
        for (json, field) in [
            (String::new(), None),
            (format!(r#"{session},"emit":"final""#), None),
            (session.to_owned(), Some("emit")),
            (format!(r#"{session},"emit":"interval","emit_interval_ms":1"#), None),
            (format!(r#"{session},"emit":"final","table":{{}}"#), Some("table")),
            (r#""window":{"type":"global"},"emit":"final""#.to_owned(), Some("emit")),
            (r#""emit":"final""#.to_owned(), Some("window")),
            (
                r#""time":"processing","idle_after_ms":5"#.to_owned(),
                Some("idle_after_ms"),
            ),
            (r#""rekey":{"field":""}"#.to_owned(), None),
            (
                format!(r#""rekey":{{"field":"{}"}}"#, "a".repeat(256)),
                Some("rekey.field"),
            ),
            (format!(r#""join":{{{lookup},"kind":"outer"}}"#), Some("join.kind")),
            (
                format!(r#""join":{{{lookup},"kind":"left","grace_ms":5}}"#),
                Some("join.history_ms"),
            ),
            (
                format!(r#""join":{{{lookup},"kind":"left","grace_ms":5,"history_ms":6}}"#),
                None,
            ),
        ] {
            assert_eq!(refused(&format!("{{{json}}}")), field, "{json}");
        }
    }
}
