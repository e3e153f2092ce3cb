//! What each step with state must give in a pipeline, computed from all rows at once. No model knows of tasks, pace or silence.

use std::collections::{BTreeMap, BTreeSet};

use crate::stage_doubles::TIMEOUT_MS;

/// A row that reaches the step. The models take them in the order of carried time, side, partition and offset.
#[derive(Clone, Debug)]
pub(crate) struct Arrived {
    pub(crate) is_right: bool,
    pub(crate) key: String,
    pub(crate) id: String,
    pub(crate) time: i64,
    /// The highest event time of its partition so far.
    pub(crate) carried: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Given {
    pub(crate) key: String,
    pub(crate) window: Option<(i64, i64)>,
    pub(crate) time: i64,
    pub(crate) value: String,
}

#[derive(Debug, Default)]
pub(crate) struct Expected {
    pub(crate) results: Vec<Given>,
    pub(crate) late: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Model {
    Hopping {
        size: i64,
        advance: i64,
        grace: i64,
    },
    Sliding {
        size: i64,
        grace: i64,
    },
    Session {
        gap: i64,
        grace: i64,
    },
    Timeouts,
    StreamStream {
        is_left: bool,
        grace: i64,
    },
    /// With a grace period, the table has a history.
    StreamTable {
        grace: Option<i64>,
    },
    TableTable,
}

/// The reach of a left row in a stream-stream join.
const BEFORE: i64 = 2;
const AFTER: i64 = 6;

impl Model {
    pub(crate) fn is_join(self) -> bool {
        matches!(
            self,
            Model::StreamStream { .. } | Model::StreamTable { .. } | Model::TableTable
        )
    }

    /// The JSON of a deployment's operation.
    pub(crate) fn operation(self) -> String {
        let window = |fields: String| format!(r#""emit":"final","window":{{{fields}}}"#);
        let join = |fields: String| format!(r#""join":{{"with":"right",{fields}}}"#);
        match self {
            Model::Hopping { size, advance, grace } => window(format!(
                r#""type":"hopping","size_ms":{size},"advance_ms":{advance},"grace_ms":{grace}"#
            )),
            Model::Sliding { size, grace } => {
                window(format!(r#""type":"sliding","size_ms":{size},"grace_ms":{grace}"#))
            }
            Model::Session { gap, grace } => window(format!(r#""type":"session","gap_ms":{gap},"grace_ms":{grace}"#)),
            Model::Timeouts => String::new(),
            Model::StreamStream { is_left, grace } => join(format!(
                r#""type":"stream-stream","kind":"{}","before_ms":{BEFORE},"after_ms":{AFTER},"grace_ms":{grace}"#,
                if is_left { "left" } else { "inner" }
            )),
            Model::StreamTable { grace: None } => join(r#""type":"stream-table","kind":"left""#.to_owned()),
            Model::StreamTable { grace: Some(grace) } => join(format!(
                r#""type":"stream-table","kind":"left","history_ms":100000,"grace_ms":{grace}"#
            )),
            Model::TableTable => join(r#""type":"table-table","kind":"inner""#.to_owned()),
        }
    }

    /// `left_time` is the highest event time of the left side's input.
    pub(crate) fn add_expected(self, rows: &[Arrived], left_time: i64, expected: &mut Expected) {
        let keys = BTreeSet::from_iter(rows.iter().map(|row| &row.key));
        for key in keys {
            let rows = Vec::from_iter(rows.iter().filter(|row| row.key == *key));
            let mut results = Results { key, expected };
            match self {
                Model::Hopping { size, advance, grace } => results.hopping(&rows, size, advance, grace),
                Model::Sliding { size, grace } => results.sliding(&rows, size, grace),
                Model::Session { gap, grace } => results.sessions(&rows, gap, grace),
                Model::Timeouts => results.timeouts(&rows),
                Model::StreamStream { is_left, grace } => results.stream_stream(&rows, is_left, grace),
                Model::StreamTable { grace } => results.stream_table(&rows, grace, left_time),
                Model::TableTable => results.table_table(&rows),
            }
        }
    }
}

/// The results of one key.
struct Results<'a> {
    key: &'a str,
    expected: &'a mut Expected,
}

impl Results<'_> {
    fn give(&mut self, window: Option<(i64, i64)>, time: i64, value: String) {
        let key = self.key.to_owned();
        self.expected.results.push(Given {
            key,
            window,
            time,
            value,
        });
    }

    fn pair(&mut self, left: &Arrived, right: Option<&Arrived>, time: i64) {
        let right = right.map_or("null", |it| it.id.as_str());
        self.give(None, time, format!("[{},{right}]", left.id));
    }

    fn hopping(&mut self, rows: &[&Arrived], size: i64, advance: i64, grace: i64) {
        let mut windows: BTreeMap<i64, Vec<&str>> = BTreeMap::new();
        for row in rows {
            let is_open = |start: &i64| start % advance == 0 && row.carried < start + size + grace;
            let starts = Vec::from_iter(((row.time - size + 1).max(0)..=row.time).filter(is_open));
            self.expected.late += usize::from(starts.is_empty());
            for start in starts {
                windows.entry(start).or_default().push(&row.id);
            }
        }
        for (start, ids) in windows {
            self.give(Some((start, start + size)), start + size - 1, ids.join(","));
        }
    }

    fn sliding(&mut self, rows: &[&Arrived], size: i64, grace: i64) {
        let is_open = |start: i64, row: &Arrived| row.carried <= start + size + grace;
        let mut starts = BTreeSet::new();
        for row in rows {
            if !is_open(row.time, row) {
                self.expected.late += 1;
                continue;
            }
            starts.extend(Some((row.time - size).max(0)).filter(|start| is_open(*start, row)));
            starts.insert(row.time + 1);
        }
        for start in starts {
            let inside = rows
                .iter()
                .filter(|row| (start..=start + size).contains(&row.time) && is_open(start, row));
            let ids = Vec::from_iter(inside.map(|row| row.id.as_str()));
            if !ids.is_empty() {
                self.give(Some((start, start + size)), start + size, ids.join(","));
            }
        }
    }

    fn sessions(&mut self, rows: &[&Arrived], gap: i64, grace: i64) {
        let mut sessions: Vec<(i64, i64, Vec<&str>)> = Vec::new();
        for row in rows {
            let is_open = |last: i64| row.carried <= last + gap + grace;
            let (mut first, mut last, mut ids) = (row.time, row.time, vec![row.id.as_str()]);
            let is_near =
                |it: &mut (i64, i64, Vec<&str>)| is_open(it.1) && (it.0 - gap..=it.1 + gap).contains(&row.time);
            for (other_first, other_last, others) in sessions.extract_if(.., is_near) {
                (first, last) = (first.min(other_first), last.max(other_last));
                ids.extend(others);
            }
            match is_open(last) {
                true => sessions.push((first, last, ids)),
                false => self.expected.late += 1,
            }
        }
        for (first, last, ids) in sessions {
            self.give(Some((first, last)), last, ids.join(","));
        }
    }

    fn timeouts(&mut self, rows: &[&Arrived]) {
        let mut due = -1;
        for row in rows {
            if due <= row.carried {
                due = row.time + TIMEOUT_MS;
                self.give(None, row.time, row.id.clone());
                self.give(None, due, format!("at-{}", due.max(row.carried)));
            }
        }
    }

    fn stream_stream(&mut self, rows: &[&Arrived], is_left_join: bool, grace: i64) {
        let closes_at = |row: &Arrived| row.time + grace + 1 + if row.is_right { BEFORE } else { AFTER };
        let is_open = |row: &Arrived| row.carried < closes_at(row);
        for &row in rows {
            self.expected.late += usize::from(!is_open(row) && (row.is_right || !is_left_join));
            if row.is_right {
                continue;
            }
            let mut is_alone = true;
            for &right in rows.iter().filter(|it| it.is_right) {
                if is_open(row) && is_open(right) && (row.time - BEFORE..=row.time + AFTER).contains(&right.time) {
                    self.pair(row, Some(right), row.time.max(right.time));
                    is_alone &= right.carried >= closes_at(row);
                }
            }
            if is_left_join && is_alone {
                self.pair(row, None, row.time);
            }
        }
    }

    fn stream_table(&mut self, rows: &[&Arrived], grace: Option<i64>, left_time: i64) {
        for (index, &row) in rows.iter().enumerate().filter(|(_, row)| !row.is_right) {
            // Only the stream moves stream time.
            let waits_for = |it: &Arrived| grace.is_some_and(|grace| it.carried.min(left_time) < row.time + grace);
            let seen = rows.iter().enumerate().filter(|(at, it)| *at < index || waits_for(it));
            let mut table = seen.map(|(_, it)| *it).filter(|it| it.is_right);
            let found = match grace {
                None => table.next_back(),
                Some(_) => table.filter(|it| it.time <= row.time).max_by_key(|it| it.time),
            };
            self.pair(row, found, row.time);
        }
    }

    fn table_table(&mut self, rows: &[&Arrived]) {
        let mut sides: [Option<&Arrived>; 2] = [None, None];
        for &row in rows {
            sides[usize::from(row.is_right)] = Some(row);
            if let [Some(left), Some(right)] = sides {
                self.pair(left, Some(right), left.time.max(right.time));
            }
        }
    }
}
