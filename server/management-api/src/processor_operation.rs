//! The parts of a deploy request that say what a processor does: `window`, `join`, `table` and `rekey`.

use std::collections::BTreeMap;

use api::processor_operations::{JoinType, WindowType};
use deployment::operation::{JoinSpec, RekeySpec, TableSpec, WindowSpec};
use gateway::fields::{optional, parsed, required};
use gateway::problem::Problem;
use model::TopicName;
use serde::Deserialize;
use serde_json::value::RawValue;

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
