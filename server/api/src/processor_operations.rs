//! What a processor does: its `window`, `join`, `table` or `rekey`.
//!
//! A type without serde's traits describes the JSON of a type in `deployment::operation`.

use deployment::operation::WindowSpec;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;

/// The windows of an aggregation. A request may omit a size or grace period that its type does not have.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ProcessorWindow {
    #[schema(value_type = WindowType)]
    pub r#type: Extensible<WindowType>,
    /// The size of tumbling, hopping and sliding windows. It is 0 for the other types.
    #[schema(minimum = 0)]
    pub size_ms: i64,
    /// The interval between window starts. Required for hopping windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub advance_ms: Option<i64>,
    /// The longest pause within a session. Required for session windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0, nullable = false)]
    pub gap_ms: Option<i64>,
    /// Required for calendar windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<CalendarUnit>, nullable = false)]
    pub unit: Option<Extensible<deployment::operation::CalendarUnit>>,
    /// An IANA name such as `Europe/Berlin`. Required for calendar windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub time_zone: Option<String>,
    /// The grace period: how long a window accepts records after its end. It is 0 for `global` and `none`.
    #[schema(minimum = 0)]
    pub grace_ms: i64,
}

/// `tumbling` windows are adjacent. `hopping` windows can overlap. `sliding` windows move with each record. A `session`
/// ends after a pause. `calendar` windows follow a time zone. The `global` window never closes. `none` is the type of a
/// processor that is not an aggregation.
#[derive(PartialEq, Eq, Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum WindowType {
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
pub enum CalendarUnit {
    Day,
    Week,
    Month,
}

/// A join of the input, which is the left side, with a second topic. Both need the same number of partitions.
#[derive(ToSchema)]
pub struct ProcessorJoin {
    pub r#type: JoinType,
    /// The topic of the right side.
    pub with: String,
    pub kind: JoinKind,
    /// How far a right record may be before its left partner. Required for a stream-stream join.
    #[schema(minimum = 0, nullable = false)]
    pub before_ms: Option<i64>,
    /// How far a right record may be after its left partner. Required for a stream-stream join.
    #[schema(minimum = 0, nullable = false)]
    pub after_ms: Option<i64>,
    /// How long records wait for late partners. Required for a stream-stream join. A stream-table join needs
    /// `history_ms` with it.
    #[schema(minimum = 0, nullable = false)]
    pub grace_ms: Option<i64>,
    /// In a stream-table join, keep old values for this long, and join each record with the value at its event time.
    #[schema(minimum = 0, nullable = false)]
    pub history_ms: Option<i64>,
}

/// How the left and the right side are read: as a stream of events, or as a table with one value for each key.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum JoinType {
    StreamTable,
    StreamStream,
    TableTable,
}

/// `inner` gives only pairs. `left` also gives left records without a partner, and `outer` those of both sides.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum JoinKind {
    Inner,
    Left,
    Outer,
}

/// A table holds the latest value of each key and writes each change. A null value deletes a key.
#[derive(ToSchema)]
pub struct ProcessorTable {
    /// Choose the latest value by event time, and accept older records for this long.
    #[schema(minimum = 0, nullable = false)]
    pub history_ms: Option<i64>,
    /// Write 1, -1 or 0 for the value of this JSON field when a key joins it, leaves it or stays in it.
    #[schema(nullable = false)]
    pub count_by: Option<String>,
}

/// Copies each record with a new key, so that the output is partitioned by that key.
#[derive(ToSchema)]
pub struct ProcessorRekey {
    /// The JSON field that holds the key, such as `order.customer`. If it is empty, each record keeps its own key.
    pub field: String,
}

impl ProcessorWindow {
    #[must_use]
    pub fn show(window: Option<WindowSpec>) -> Self {
        let of = |r#type: WindowType, size_ms, grace_ms| ProcessorWindow {
            r#type: r#type.into(),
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
                unit: Some(unit.into()),
                time_zone: Some(time_zone),
                ..of(WindowType::Calendar, 0, grace_ms)
            },
            Some(WindowSpec::Global {}) => of(WindowType::Global, 0, 0),
            None => of(WindowType::None, 0, 0),
        }
    }
}
