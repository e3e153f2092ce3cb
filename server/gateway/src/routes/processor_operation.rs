//! The parts of a deploy request that say what a processor does: `window`, `join`, `table` and `rekey`.

use std::collections::BTreeMap;

use deployment::operation::{JoinSpec, RekeySpec, TableSpec, WindowSpec};
use model::TopicName;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::fields::{optional, parsed, required};
use crate::problem::Problem;

/// The windows of an aggregation. A request may omit a size or grace period that its type does not have.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorWindow {
    r#type: WindowType,
    /// The size of tumbling, hopping and sliding windows. It is 0 for the other types.
    #[schema(minimum = 0)]
    size_ms: i64,
    /// The interval between window starts. Required for hopping windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    advance_ms: Option<i64>,
    /// The longest pause within a session. Required for session windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0, nullable = false)]
    gap_ms: Option<i64>,
    /// Required for calendar windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<CalendarUnit>, nullable = false)]
    unit: Option<deployment::operation::CalendarUnit>,
    /// An IANA name such as `Europe/Berlin`. Required for calendar windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    time_zone: Option<String>,
    /// The grace period: how long a window accepts records after its end. It is 0 for `global` and `none`.
    #[schema(minimum = 0)]
    grace_ms: i64,
}

impl ProcessorWindow {
    pub(super) fn show(window: Option<WindowSpec>) -> Self {
        let of = |r#type, size_ms, grace_ms| ProcessorWindow {
            r#type,
            size_ms,
            advance_ms: None,
            gap_ms: None,
            unit: None,
            time_zone: None,
            grace_ms,
        };
        match window {
            Some(WindowSpec::Tumbling { size_ms, grace_ms }) => of(WindowType::Tumbling, size_ms, grace_ms),
            Some(WindowSpec::Hopping {
                size_ms,
                advance_ms,
                grace_ms,
            }) => ProcessorWindow {
                advance_ms: Some(advance_ms),
                ..of(WindowType::Hopping, size_ms, grace_ms)
            },
            Some(WindowSpec::Sliding { size_ms, grace_ms }) => of(WindowType::Sliding, size_ms, grace_ms),
            Some(WindowSpec::Session { gap_ms, grace_ms }) => ProcessorWindow {
                gap_ms: Some(gap_ms),
                ..of(WindowType::Session, 0, grace_ms)
            },
            Some(WindowSpec::Calendar {
                unit,
                time_zone,
                grace_ms,
            }) => ProcessorWindow {
                unit: Some(unit),
                time_zone: Some(time_zone),
                ..of(WindowType::Calendar, 0, grace_ms)
            },
            Some(WindowSpec::Global {}) => of(WindowType::Global, 0, 0),
            None => of(WindowType::None, 0, 0),
        }
    }
}

/// `tumbling` windows are adjacent. `hopping` windows can overlap. `sliding` windows move with each record. A `session`
/// ends after a pause. `calendar` windows follow a time zone. The `global` window never closes. `none` is the type of a
/// processor that is not an aggregation.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum WindowType {
    Tumbling,
    Hopping,
    Sliding,
    Session,
    Calendar,
    Global,
    None,
}

/// A week begins on Monday.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
#[expect(dead_code, reason = "it only describes the JSON of a `WindowSpec`")]
pub(crate) enum CalendarUnit {
    Day,
    Week,
    Month,
}

/// A join of the input, which is the left side, with a second topic. Both need the same number of partitions.
#[derive(ToSchema)]
#[expect(dead_code, reason = "it only describes the JSON of a `JoinSpec`")]
pub(crate) struct ProcessorJoin {
    r#type: JoinType,
    /// The topic of the right side.
    with: String,
    kind: JoinKind,
    /// How far a right record may be before its left partner. Required for a stream-stream join.
    #[schema(minimum = 0, nullable = false)]
    before_ms: Option<i64>,
    /// How far a right record may be after its left partner. Required for a stream-stream join.
    #[schema(minimum = 0, nullable = false)]
    after_ms: Option<i64>,
    /// How long records wait for late partners. Required for a stream-stream join. A stream-table join needs
    /// `history_ms` with it.
    #[schema(minimum = 0, nullable = false)]
    grace_ms: Option<i64>,
    /// In a stream-table join, keep old values for this long, and join each record with the value at its event time.
    #[schema(minimum = 0, nullable = false)]
    history_ms: Option<i64>,
}

/// How the left and the right side are read: as a stream of events, or as a table with one value for each key.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum JoinType {
    StreamTable,
    StreamStream,
    TableTable,
}

/// `inner` gives only pairs. `left` also gives left records without a partner, and `outer` those of both sides.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
#[expect(dead_code, reason = "it only describes the JSON of a `JoinSpec`")]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Outer,
}

/// A table holds the latest value of each key and writes each change. A null value deletes a key.
#[derive(ToSchema)]
#[expect(dead_code, reason = "it only describes the JSON of a `TableSpec`")]
pub(crate) struct ProcessorTable {
    /// Choose the latest value by event time, and accept older records for this long.
    #[schema(minimum = 0, nullable = false)]
    history_ms: Option<i64>,
    /// Write 1, -1 or 0 for the value of this JSON field when a key joins it, leaves it or stays in it.
    #[schema(nullable = false)]
    count_by: Option<String>,
}

/// Copies each record with a new key, so that the output is partitioned by that key.
#[derive(ToSchema)]
#[expect(dead_code, reason = "it only describes the JSON of a `RekeySpec`")]
pub(crate) struct ProcessorRekey {
    /// The JSON field that holds the key, such as `order.customer`. If it is empty, each record keeps its own key.
    field: String,
}

/// The members of a JSON object that have not been read yet. A null counts as absent.
struct Members<'a> {
    object: &'static str,
    unread: BTreeMap<String, &'a RawValue>,
}

impl<'a> Members<'a> {
    fn of(object: &'static str, known: &[&str], written: &'a RawValue) -> Result<Self, Problem> {
        let unread = serde_json::from_str(written.get()).map_err(|_| Problem::field(object, "must be an object"));
        let mut unread: BTreeMap<String, &RawValue> = unread?;
        if let Some(name) = unread.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(Problem::field(
                object,
                format!("unknown field `{name}`, expected one of {}", known.join(", ")),
            ));
        }
        unread.retain(|_, value| value.get() != "null");
        Ok(Members { object, unread })
    }

    fn optional<T: Deserialize<'a>>(&mut self, name: &str) -> Result<Option<T>, Problem> {
        optional(&self.path(name), self.unread.remove(name))
    }

    fn required<T: Deserialize<'a>>(&mut self, name: &str) -> Result<T, Problem> {
        required(&self.path(name), self.unread.remove(name))
    }

    fn at_least(&mut self, name: &str, least: i64) -> Result<i64, Problem> {
        match self.required(name)? {
            value if value >= least => Ok(value),
            _ if least == 0 => Err(Problem::field(&self.path(name), "must not be negative")),
            _ => Err(Problem::field(&self.path(name), format!("must be at least {least}"))),
        }
    }

    fn finish<T>(self, read: T) -> Result<T, Problem> {
        match self.unread.keys().next() {
            Some(name) => Err(Problem::field(
                &self.path(name),
                format!("not allowed for this type of {}", self.object),
            )),
            None => Ok(read),
        }
    }

    /// Accepts the zeroes that responses have for a size or grace period that does not apply.
    fn finish_window(mut self, read: Option<WindowSpec>) -> Result<Option<WindowSpec>, Problem> {
        self.unread
            .retain(|name, value| !matches!((name.as_str(), value.get()), ("size_ms" | "grace_ms", "0")));
        self.finish(read)
    }

    fn path(&self, name: &str) -> String {
        format!("{}.{name}", self.object)
    }
}

pub(super) fn window(written: &RawValue) -> Result<Option<WindowSpec>, Problem> {
    let mut members = Members::of(
        "window",
        &[
            "type",
            "size_ms",
            "advance_ms",
            "gap_ms",
            "unit",
            "time_zone",
            "grace_ms",
        ],
        written,
    )?;
    let window = match members.required("type")? {
        WindowType::None => return members.finish_window(None),
        WindowType::Tumbling => {
            let size_ms = members.at_least("size_ms", 1)?;
            if members
                .optional("advance_ms")?
                .is_some_and(|advance_ms: i64| advance_ms != size_ms)
            {
                let reason = "must be omitted or equal to the window size for tumbling windows";
                return Err(Problem::field("window.advance_ms", reason));
            }
            WindowSpec::Tumbling {
                size_ms,
                grace_ms: members.at_least("grace_ms", 0)?,
            }
        }
        WindowType::Hopping => {
            let size_ms = members.at_least("size_ms", 1)?;
            let advance_ms = match members.optional("advance_ms")? {
                Some(advance_ms) if (1..=size_ms).contains(&advance_ms) => advance_ms,
                Some(_) => {
                    return Err(Problem::field(
                        "window.advance_ms",
                        "must be between 1 and the window size",
                    ));
                }
                None => return Err(Problem::field("window.advance_ms", "required for hopping windows")),
            };
            WindowSpec::Hopping {
                size_ms,
                advance_ms,
                grace_ms: members.at_least("grace_ms", 0)?,
            }
        }
        WindowType::Sliding => WindowSpec::Sliding {
            size_ms: members.at_least("size_ms", 1)?,
            grace_ms: members.at_least("grace_ms", 0)?,
        },
        WindowType::Session => WindowSpec::Session {
            gap_ms: members.at_least("gap_ms", 0)?,
            grace_ms: members.at_least("grace_ms", 0)?,
        },
        WindowType::Calendar => WindowSpec::Calendar {
            unit: members.required("unit")?,
            time_zone: members.required("time_zone")?,
            grace_ms: members.at_least("grace_ms", 0)?,
        },
        WindowType::Global => WindowSpec::Global {},
    };
    members.finish_window(Some(window))
}

pub(super) fn join(written: &RawValue) -> Result<JoinSpec, Problem> {
    let mut members = Members::of(
        "join",
        &[
            "type",
            "with",
            "kind",
            "before_ms",
            "after_ms",
            "grace_ms",
            "history_ms",
        ],
        written,
    )?;
    let (sides, with): (_, String) = (members.required("type")?, members.required("with")?);
    let (with, kind) = (parsed("join.with", TopicName::new(&with))?, members.required("kind")?);
    let join = match sides {
        JoinType::StreamTable => JoinSpec::StreamTable {
            with,
            kind,
            history_ms: members.optional("history_ms")?,
            grace_ms: members.optional("grace_ms")?.unwrap_or(0),
        },
        JoinType::StreamStream => JoinSpec::StreamStream {
            with,
            kind,
            before_ms: members.at_least("before_ms", 0)?,
            after_ms: members.at_least("after_ms", 0)?,
            grace_ms: members.at_least("grace_ms", 0)?,
        },
        JoinType::TableTable => JoinSpec::TableTable { with, kind },
    };
    members.finish(join)
}

pub(super) fn table(written: &RawValue) -> Result<TableSpec, Problem> {
    let mut members = Members::of("table", &["history_ms", "count_by"], written)?;
    Ok(TableSpec {
        history_ms: members.optional("history_ms")?,
        count_by: members.optional("count_by")?,
    })
}

pub(super) fn rekey(written: &RawValue) -> Result<RekeySpec, Problem> {
    let mut members = Members::of("rekey", &["field"], written)?;
    let field = members.required("field")?;
    Ok(RekeySpec { field })
}
