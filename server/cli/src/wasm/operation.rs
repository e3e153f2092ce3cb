//! The options of `wasm deploy` that say what a processor does.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use deployment::operation::TimeSource;
use model::TopicName;
use serde_json::{Map, Value, json};

use crate::config::topic_name;
use crate::duration::duration_argument;

#[derive(Args, Debug)]
#[group(skip)]
pub(crate) struct OperationArgs {
    /// Aggregate in windows of this type. The global window keeps a running total for each key.
    #[arg(short, long, conflicts_with_all = ["join", "table", "rekey"], help_heading = "Windows")]
    window: Option<WindowType>,
    /// Window size, such as 60m or 90d.
    #[arg(short, long, value_name = "DURATION", value_parser = duration_argument, requires = "window", help_heading = "Windows")]
    #[arg(required_if_eq_any = [("window", "tumbling"), ("window", "hopping"), ("window", "sliding")])]
    size: Option<i64>,
    /// Interval between the starts of hopping windows.
    #[arg(short, long, value_name = "DURATION", value_parser = duration_argument, requires = "window", help_heading = "Windows")]
    #[arg(required_if_eq("window", "hopping"))]
    advance: Option<i64>,
    /// Longest pause within a session.
    #[arg(long, value_name = "DURATION", value_parser = duration_argument, requires = "window", help_heading = "Windows")]
    #[arg(required_if_eq("window", "session"))]
    gap: Option<i64>,
    /// Length of calendar windows. A week begins on Monday.
    #[arg(
        long,
        requires = "window",
        required_if_eq("window", "calendar"),
        help_heading = "Windows"
    )]
    unit: Option<CalendarUnit>,
    /// Time zone of calendar windows, such as Europe/Berlin or UTC.
    #[arg(
        long,
        value_name = "ZONE",
        requires = "window",
        required_if_eq("window", "calendar"),
        help_heading = "Windows"
    )]
    time_zone: Option<String>,
    /// When to emit results: after every record (update, the default), once when the window closes (final), or once per
    /// --emit-interval for each window that has changed (interval).
    #[arg(short, long, requires = "window", help_heading = "Windows")]
    emit: Option<Emit>,
    /// Time between two updates of a window, with --emit interval: 1ms to 1d.
    #[arg(long, value_name = "DURATION", value_parser = duration_argument, required_if_eq("emit", "interval"))]
    #[arg(help_heading = "Windows")]
    emit_interval: Option<i64>,

    /// Join the input with a second topic. Without --module, a result is the JSON array [left, right].
    #[arg(long, requires = "with", conflicts_with_all = ["table", "rekey"], help_heading = "Joins and tables")]
    join: Option<JoinType>,
    /// Topic of the right side. It needs as many partitions as the input.
    #[arg(long, value_name = "TOPIC", value_parser = topic_name, requires = "join", help_heading = "Joins and tables")]
    with: Option<TopicName>,
    /// Which records give a result without a partner: none (inner, the default), the left ones, or all (outer).
    #[arg(long, value_name = "KIND", requires = "join", help_heading = "Joins and tables")]
    join_kind: Option<JoinKind>,
    /// How far a right record may be before its left partner.
    #[arg(long, value_name = "DURATION", value_parser = duration_argument, requires = "join")]
    #[arg(required_if_eq("join", "stream-stream"), help_heading = "Joins and tables")]
    before: Option<i64>,
    /// How far a right record may be after its left partner.
    #[arg(long, value_name = "DURATION", value_parser = duration_argument, requires = "join")]
    #[arg(required_if_eq("join", "stream-stream"), help_heading = "Joins and tables")]
    after: Option<i64>,
    /// Keep the latest value of each key, and write each change. Needs no module.
    #[arg(long, conflicts_with = "rekey", help_heading = "Joins and tables")]
    table: bool,
    /// Order a table by event time, and keep this much of its past. A stream then joins the value at each record's time.
    #[arg(long, value_name = "DURATION", value_parser = duration_argument, help_heading = "Joins and tables")]
    history: Option<i64>,
    /// Write the changes in the number of a table's keys for each value of this JSON field.
    #[arg(long, value_name = "FIELD", requires = "table", help_heading = "Joins and tables")]
    count_by: Option<String>,
    /// Copy each record with this JSON field as its key. Needs no module.
    #[arg(long, value_name = "FIELD", value_parser = NonEmptyStringValueParser::new(), help_heading = "Joins and tables")]
    rekey: Option<String>,
    /// Copy each record with its own key, to the partition that a Java producer would choose. Needs no module.
    #[arg(long, conflicts_with_all = ["window", "join", "table", "rekey"], help_heading = "Joins and tables")]
    repartition: bool,

    /// Grace period: how long a window or a join waits for late records. The default is 0ms.
    #[arg(short, long, value_name = "DURATION", value_parser = duration_argument, help_heading = "Time")]
    grace: Option<i64>,
    /// Origin of the event time: record (the default), field:NAME, append or processing.
    ///
    /// NAME may be nested, and may end with a unit: field:order.created:s. The units are s, ms, us and ns.
    #[arg(long, value_name = "SOURCE", help_heading = "Time")]
    time: Option<TimeSource>,
    /// After this long without a record, let stream time advance with the clock, so that the last windows close.
    #[arg(long, value_name = "DURATION", value_parser = duration_argument, help_heading = "Time")]
    idle_after: Option<i64>,
}

#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
enum WindowType {
    Tumbling,
    Hopping,
    Sliding,
    Session,
    Calendar,
    Global,
}

#[derive(ValueEnum, Debug, Clone, Copy)]
enum CalendarUnit {
    Day,
    Week,
    Month,
}

#[derive(ValueEnum, Debug, Clone, Copy)]
enum Emit {
    Update,
    Final,
    Interval,
}

#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
enum JoinType {
    StreamTable,
    StreamStream,
    TableTable,
}

#[derive(ValueEnum, Debug, Clone, Copy)]
enum JoinKind {
    Inner,
    Left,
    Outer,
}

impl OperationArgs {
    /// The fields of the deploy request.
    pub(super) fn fields(&self) -> anyhow::Result<Map<String, Value>> {
        self.check()?;
        let grace = self.has_grace().then(|| self.grace.unwrap_or(0));
        let window = |window| {
            without_nulls(json!({
                "type": word(window), "size_ms": self.size, "advance_ms": self.advance, "gap_ms": self.gap,
                "unit": self.unit.map(word), "time_zone": self.time_zone, "grace_ms": grace,
            }))
        };
        let join = |join| {
            without_nulls(json!({
                "type": word(join), "with": self.with.as_ref().map(TopicName::as_str),
                "kind": word(self.join_kind.unwrap_or(JoinKind::Inner)),
                "before_ms": self.before, "after_ms": self.after, "grace_ms": grace, "history_ms": self.history,
            }))
        };
        let table = || without_nulls(json!({"history_ms": self.history, "count_by": self.count_by}));
        Ok(without_nulls(json!({
            "window": self.window.map(window),
            "emit": self.window.map(|_| word(self.emit.unwrap_or(Emit::Update))),
            "emit_interval_ms": self.emit_interval,
            "join": self.join.map(join),
            "table": self.table.then(table),
            "rekey": self.rekey.as_deref().or(self.repartition.then_some("")).map(|field| json!({"field": field})),
            "time": self.time.as_ref().map(ToString::to_string),
            "idle_after_ms": self.idle_after,
        })))
    }

    fn has_grace(&self) -> bool {
        self.window.is_some_and(|window| window != WindowType::Global)
            || self.join.is_some_and(|join| join != JoinType::TableTable)
    }

    /// Refuses options that would have no effect.
    fn check(&self) -> anyhow::Result<()> {
        use WindowType::{Calendar, Hopping, Session, Sliding, Tumbling};
        let window_is = |types: &[WindowType]| self.window.is_some_and(|window| types.contains(&window));
        let joins_streams = self.join == Some(JoinType::StreamStream);
        let has_table = self.table || self.join == Some(JoinType::StreamTable);
        let options = [
            (
                "--size",
                self.size.is_some(),
                window_is(&[Tumbling, Hopping, Sliding]),
                "tumbling, hopping and sliding windows",
            ),
            (
                "--advance",
                self.advance.is_some(),
                window_is(&[Tumbling, Hopping]),
                "hopping windows",
            ),
            ("--gap", self.gap.is_some(), window_is(&[Session]), "session windows"),
            (
                "--unit",
                self.unit.is_some(),
                window_is(&[Calendar]),
                "calendar windows",
            ),
            (
                "--time-zone",
                self.time_zone.is_some(),
                window_is(&[Calendar]),
                "calendar windows",
            ),
            ("--before", self.before.is_some(), joins_streams, "stream-stream joins"),
            ("--after", self.after.is_some(), joins_streams, "stream-stream joins"),
            (
                "--history",
                self.history.is_some(),
                has_table,
                "--table and stream-table joins",
            ),
            (
                "--grace",
                self.grace.is_some(),
                self.has_grace(),
                "windows that close and joins with a stream",
            ),
        ];
        match options
            .into_iter()
            .find(|(_, is_given, applies, _)| *is_given && !applies)
        {
            Some((option, .., what)) => anyhow::bail!("{option} applies only to {what}"),
            None => Ok(()),
        }
    }
}

/// The name of a value, which is the same on the command line and in the HTTP API.
fn word(value: impl ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}

/// The fields of an object that are set. A node of an earlier release refuses fields that it does not know.
pub(super) fn without_nulls(object: Value) -> Map<String, Value> {
    let Value::Object(mut fields) = object else {
        return Map::new();
    };
    fields.retain(|_, value| !value.is_null());
    fields
}
