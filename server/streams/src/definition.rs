//! The validated operator of a task.

use std::fmt;

use deployment::operation::{CalendarUnit, EmitSpec, FieldError, JoinKind, JoinSpec, Operation, WindowSpec};
use plugin::state::{LEFT_STORE, RIGHT_STORE, TABLE_STORE, WINDOWS_STORE};

use crate::changelog::Layout;
use crate::emit::Emit;
use crate::window::{Calendar, Hopping, TIME_MS_MAX, Tumbling, WindowError, Windows, check_grace};

/// The longest duration of a sliding window, a session gap or a join. The sum of a time and four of them is valid.
const DURATION_MS_MAX: i64 = TIME_MS_MAX / 4;

/// What a task does with its rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Definition {
    Transform,
    /// Without a field, records keep their key.
    Rekey {
        field: Option<String>,
    },
    Aligned(Aligned),
    Sliding(Sliding),
    Session(Session),
    Table(Table),
    StreamTable(StreamTable),
    StreamStream(StreamStream),
    TableTable(JoinKind),
}

/// An aggregation in windows that are the same for all keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aligned {
    pub windows: Windows,
    pub grace_ms: i64,
    pub emit: Emit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sliding {
    pub size_ms: i64,
    pub grace_ms: i64,
    pub emit: Emit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    pub gap_ms: i64,
    pub grace_ms: i64,
    pub emit: Emit,
}

/// See [`deployment::operation::TableSpec`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    pub history_ms: Option<i64>,
    pub count_by: Option<String>,
}

/// See [`JoinSpec::StreamTable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamTable {
    pub kind: JoinKind,
    pub history_ms: Option<i64>,
    pub grace_ms: i64,
}

/// A left row at time `l` joins the right rows from `l - before_ms` to `l + after_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamStream {
    pub kind: JoinKind,
    pub before_ms: i64,
    pub after_ms: i64,
    pub grace_ms: i64,
}

impl Definition {
    /// # Errors
    /// If a setting is out of range or does not fit the others.
    pub fn of(operation: &Operation) -> Result<Self, FieldError> {
        operation.check()?;
        Ok(match operation {
            Operation {
                window: Some(window),
                emit: Some(emit),
                ..
            } => aggregation(window, *emit)?,
            Operation { join: Some(spec), .. } => join(spec)?,
            Operation { table: Some(table), .. } => Definition::Table(Table {
                history_ms: history("table.history_ms", table.history_ms)?,
                count_by: table.count_by.clone(),
            }),
            Operation { rekey: Some(rekey), .. } => Definition::Rekey {
                field: Some(rekey.field.clone()).filter(|it| !it.is_empty()),
            },
            _ => Definition::Transform,
        })
    }

    /// # Errors
    /// If the grace period is out of range.
    pub fn aligned(windows: Windows, grace_ms: i64, emit: Emit) -> Result<Self, WindowError> {
        let grace_ms = check_grace(grace_ms)?;
        Ok(Definition::Aligned(Aligned {
            windows,
            grace_ms,
            emit,
        }))
    }

    /// The number of topics that the task reads.
    #[must_use]
    pub fn inputs(&self) -> usize {
        match self {
            Definition::StreamTable(_) | Definition::StreamStream(_) | Definition::TableTable(_) => 2,
            _ => 1,
        }
    }

    /// `None` unless the task aggregates.
    #[must_use]
    pub fn emit(&self) -> Option<Emit> {
        match self {
            Definition::Aligned(Aligned { emit, .. })
            | Definition::Sliding(Sliding { emit, .. })
            | Definition::Session(Session { emit, .. }) => Some(*emit),
            _ => None,
        }
    }

    /// Whether a row from a fast clock could make other rows late, or fire their timers early.
    pub(crate) fn closes_by_time(&self) -> bool {
        match self {
            Definition::Rekey { .. } | Definition::TableTable(_) => false,
            Definition::Aligned(aligned) => aligned.windows != Windows::Global,
            Definition::Table(Table { history_ms, .. }) | Definition::StreamTable(StreamTable { history_ms, .. }) => {
                history_ms.is_some()
            }
            _ => true,
        }
    }

    /// How many aligned windows one row can be in, or 1.
    #[must_use]
    pub fn folds_per_row(&self) -> usize {
        match self {
            Definition::Aligned(aligned) => aligned.windows.per_row_max(),
            _ => 1,
        }
    }

    /// The stores that can be queried, the main one first. A transform names its own.
    #[must_use]
    pub fn stores(&self) -> &'static [&'static str] {
        match self {
            Definition::Transform | Definition::Rekey { .. } => &[],
            Definition::Aligned(_) | Definition::Sliding(_) | Definition::Session(_) => &[WINDOWS_STORE],
            Definition::Table(_) | Definition::StreamTable(_) => &[TABLE_STORE],
            Definition::StreamStream(_) | Definition::TableTable(_) => &[LEFT_STORE, RIGHT_STORE],
        }
    }

    /// The same windows with another grace period. `None` if the task has no windows.
    pub(crate) fn with_window_grace(&self, grace_ms: i64) -> Option<Self> {
        match *self {
            Definition::Aligned(rules) => Some(Definition::Aligned(Aligned { grace_ms, ..rules })),
            Definition::Sliding(rules) => Some(Definition::Sliding(Sliding { grace_ms, ..rules })),
            Definition::Session(rules) => Some(Definition::Session(Session { grace_ms, ..rules })),
            _ => None,
        }
    }

    /// What identifies the state in the changelog.
    pub(crate) fn layout(&self) -> Layout {
        match *self {
            Definition::Aligned(Aligned {
                windows: Windows::Tumbling(tumbling),
                grace_ms,
                emit,
            }) => Layout::Fixed {
                size_ms: tumbling.size_ms(),
                advance_ms: None,
                grace_ms,
                emit,
            },
            Definition::Aligned(Aligned {
                windows: Windows::Hopping(hopping),
                grace_ms,
                emit,
            }) => Layout::Fixed {
                size_ms: hopping.size_ms(),
                advance_ms: Some(hopping.advance_ms()),
                grace_ms,
                emit,
            },
            _ => Layout::Described(self.to_string()),
        }
    }
}

/// The text is stored in changelogs and compared at each restore, so it must not change.
impl fmt::Display for Definition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = |kind: &JoinKind| match kind {
            JoinKind::Inner => "inner",
            JoinKind::Left => "left",
            JoinKind::Outer => "outer",
        };
        let history = |history_ms: &Option<i64>| history_ms.map_or(String::new(), |ms| format!(" history={ms}"));
        match self {
            Definition::Transform => write!(f, "transform"),
            Definition::Rekey { .. } => write!(f, "rekey"),
            Definition::Aligned(Aligned { windows, grace_ms, .. }) => match windows {
                Windows::Tumbling(it) => write!(f, "tumbling size={} grace={grace_ms}", it.size_ms()),
                Windows::Hopping(it) => {
                    write!(
                        f,
                        "hopping size={} advance={} grace={grace_ms}",
                        it.size_ms(),
                        it.advance_ms()
                    )
                }
                Windows::Calendar(Calendar { unit, zone }) => {
                    let unit = match unit {
                        CalendarUnit::Day => "day",
                        CalendarUnit::Week => "week",
                        CalendarUnit::Month => "month",
                    };
                    write!(f, "calendar {unit} zone={} grace={grace_ms}", zone.name)
                }
                Windows::Global => write!(f, "global"),
            },
            Definition::Sliding(it) => write!(f, "sliding size={} grace={}", it.size_ms, it.grace_ms),
            Definition::Session(it) => write!(f, "session gap={} grace={}", it.gap_ms, it.grace_ms),
            Definition::Table(Table { history_ms, count_by }) => {
                let count_by = count_by
                    .as_ref()
                    .map_or(String::new(), |field| format!(" count_by={field}"));
                write!(f, "table{}{count_by}", history(history_ms))
            }
            Definition::StreamTable(StreamTable {
                kind,
                history_ms,
                grace_ms,
            }) => {
                write!(f, "stream-table {}{} grace={grace_ms}", side(kind), history(history_ms))
            }
            Definition::StreamStream(StreamStream {
                kind,
                before_ms,
                after_ms,
                grace_ms,
            }) => {
                write!(
                    f,
                    "stream-stream {} before={before_ms} after={after_ms} grace={grace_ms}",
                    side(kind)
                )
            }
            Definition::TableTable(kind) => write!(f, "table-table {}", side(kind)),
        }?;
        match self.emit() {
            None => Ok(()),
            Some(Emit::Interval) => write!(f, " emit=interval"),
            Some(emit) => write!(f, " emit={}", emit.kind()),
        }
    }
}

pub(crate) fn aggregation(window: &WindowSpec, emit: EmitSpec) -> Result<Definition, FieldError> {
    let emit = match emit {
        EmitSpec::Update => Emit::Update,
        EmitSpec::Final => Emit::Final,
        EmitSpec::Interval => Emit::Interval,
    };
    let (windows, grace_ms) = match *window {
        WindowSpec::Tumbling { size_ms, grace_ms } => (Tumbling::new(size_ms).map(Windows::Tumbling), grace_ms),
        WindowSpec::Hopping {
            size_ms,
            advance_ms,
            grace_ms,
        } => (Hopping::new(size_ms, advance_ms).map(Windows::Hopping), grace_ms),
        WindowSpec::Calendar {
            unit,
            ref time_zone,
            grace_ms,
        } => {
            let calendar =
                Calendar::new(unit, time_zone).map_err(|error| FieldError::new("window.time_zone", error))?;
            (Ok(Windows::Calendar(calendar)), grace_ms)
        }
        WindowSpec::Global {} => (Ok(Windows::Global), 0),
        WindowSpec::Sliding { size_ms, grace_ms } => {
            return Ok(Definition::Sliding(Sliding {
                size_ms: duration("window.size_ms", size_ms)?,
                grace_ms: duration("window.grace_ms", grace_ms)?,
                emit,
            }));
        }
        WindowSpec::Session { gap_ms, grace_ms } => {
            return Ok(Definition::Session(Session {
                gap_ms: duration("window.gap_ms", gap_ms)?,
                grace_ms: duration("window.grace_ms", grace_ms)?,
                emit,
            }));
        }
    };
    let aligned = windows.and_then(|windows| Definition::aligned(windows, grace_ms, emit));
    aligned.map_err(|error| FieldError::new("window", error))
}

fn join(spec: &JoinSpec) -> Result<Definition, FieldError> {
    Ok(match *spec {
        JoinSpec::StreamTable {
            kind,
            history_ms,
            grace_ms,
            ..
        } => Definition::StreamTable(StreamTable {
            kind,
            history_ms: history("join.history_ms", history_ms)?,
            grace_ms: duration("join.grace_ms", grace_ms)?,
        }),
        JoinSpec::StreamStream {
            kind,
            before_ms,
            after_ms,
            grace_ms,
            ..
        } => Definition::StreamStream(StreamStream {
            kind,
            before_ms: duration("join.before_ms", before_ms)?,
            after_ms: duration("join.after_ms", after_ms)?,
            grace_ms: duration("join.grace_ms", grace_ms)?,
        }),
        JoinSpec::TableTable { kind, .. } => Definition::TableTable(kind),
    })
}

fn history(field: &'static str, millis: Option<i64>) -> Result<Option<i64>, FieldError> {
    millis.map(|millis| duration(field, millis)).transpose()
}

fn duration(field: &'static str, millis: i64) -> Result<i64, FieldError> {
    match (0..=DURATION_MS_MAX).contains(&millis) {
        true => Ok(millis),
        false => Err(FieldError::new(
            field,
            format_args!("must be between 0 and {DURATION_MS_MAX}"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_descriptions_stay() {
        for (json, text) in [
            ("", "transform"),
            (r#""rekey":{"field":"a"}"#, "rekey"),
            (
                r#""window":{"type":"global"},"emit":"interval","emit_interval_ms":1"#,
                "global emit=interval",
            ),
            (
                r#""window":{"type":"calendar","unit":"week","time_zone":"utc","grace_ms":1},"emit":"final""#,
                "calendar week zone=UTC grace=1 emit=final",
            ),
            (
                r#""window":{"type":"sliding","size_ms":2,"grace_ms":1},"emit":"update""#,
                "sliding size=2 grace=1 emit=update",
            ),
            (
                r#""window":{"type":"session","gap_ms":2,"grace_ms":1},"emit":"final""#,
                "session gap=2 grace=1 emit=final",
            ),
            (
                r#""table":{"history_ms":3,"count_by":"c"}"#,
                "table history=3 count_by=c",
            ),
            (
                r#""join":{"type":"stream-table","with":"t","kind":"left"}"#,
                "stream-table left grace=0",
            ),
            (
                r#""join":{"type":"stream-stream","with":"t","kind":"outer","before_ms":3,"after_ms":2,"grace_ms":1}"#,
                "stream-stream outer before=3 after=2 grace=1",
            ),
            (
                r#""join":{"type":"table-table","with":"t","kind":"inner"}"#,
                "table-table inner",
            ),
        ] {
            let definition = Definition::of(&serde_json::from_str(&format!("{{{json}}}")).unwrap()).unwrap();
            assert_eq!(definition.layout(), Layout::Described(text.to_owned()));
        }
    }
}
