//! What the code of an error means for a sink. See <https://www.postgresql.org/docs/current/errcodes-appendix.html>.

/// What an error of the database says about the records of its statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blame {
    /// One of them can never be written.
    Record,
    /// One of them may be the cause, as with a trigger's exception. The task narrows the batch down, so that `skip` finds it, and waits.
    Unknown,
    Database,
}

impl Blame {
    /// `is_from_function` is true if a trigger or another function of the database's users has failed.
    #[must_use]
    pub fn of(sqlstate: &str, is_from_function: bool) -> Self {
        match sqlstate.get(..2) {
            // Cardinality, data, constraints, a view's check option, and limits such as the size of an index entry.
            Some("21" | "22" | "23" | "44" | "54") => Blame::Record,
            // Types such as `tsvector` and `jsonpath` refuse a value with a syntax error.
            Some("42") if sqlstate == "42601" && !is_from_function => Blame::Record,
            // A smaller batch may finish within the statement's timeout.
            Some("57") if sqlstate == "57014" => Blame::Unknown,
            Some("08" | "25" | "53" | "55" | "57" | "58") => Blame::Database,
            _ => Blame::Unknown,
        }
    }
}

/// For those who may not see the database's message.
#[must_use]
pub fn meaning_of(sqlstate: &str) -> Option<&'static str> {
    Some(match (sqlstate, sqlstate.get(..2)?) {
        ("25006", _) => "it is read-only",
        ("42501", _) => "a right is missing",
        ("42P10", _) => "the unique index for `upsert` is missing",
        ("53100", _) => "its disk is full",
        ("53300", _) => "it has too many connections",
        ("55P03", _) => "another session holds a lock",
        ("57014", _) => "the statement takes too long",
        (_, "22") => "a value is invalid",
        (_, "23") => "a constraint is violated",
        (_, "28") => "the login has failed",
        (_, "3D") => "the database does not exist",
        (_, "40") => "the transaction conflicts with another",
        (_, "57") => "it is starting or stopping",
        (_, "P0") => "a function has raised an exception",
        _ => return None,
    })
}
