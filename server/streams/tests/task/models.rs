//! Naive models of the operators that take one row at a time. They forget nothing and search all history for each row.

use std::collections::{BTreeMap, BTreeSet};

use deployment::operation::JoinKind;
use deployment::tally::RecordCounts;
use streams::definition::{Session, Sliding, StreamStream, StreamTable, Table};
use streams::{Definition, Emit};

use crate::doubles::{Behaviour, Seen};

#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) offset: i64,
    pub(crate) input: u32,
    pub(crate) key: Option<&'static str>,
    pub(crate) value: Option<String>,
    pub(crate) time: i64,
}

#[derive(Default)]
pub(crate) struct Model {
    /// Each result with the row that causes it.
    pub(crate) results: Vec<(i64, Seen)>,
    pub(crate) dead: Vec<i64>,
    /// The rows for the late topic.
    pub(crate) late: Vec<i64>,
    pub(crate) counts: RecordCounts,
    /// The stream rows that have had a partner, and those that have looked for one in vain.
    matched: BTreeSet<i64>,
    missed: BTreeSet<i64>,
    now: i64,
    cause: i64,
    accepted: Vec<Record>,
    /// Windows or rows whose last result is out.
    done: BTreeSet<(&'static str, i64)>,
    sessions: Vec<Vec<Record>>,
    timers: BTreeMap<&'static str, i64>,
}

pub(crate) fn model(definition: &Definition, records: &[Record]) -> Model {
    let mut model = Model {
        now: -1,
        ..Model::default()
    };
    for record in records {
        model.cause = record.offset;
        let is = |conduct: Behaviour| record.value.as_deref().map(str::as_bytes) == Some(conduct.value());
        if is(Behaviour::Trap) || (is(Behaviour::Reject) && record.key.is_some()) {
            model.dead.push(record.offset);
            continue;
        }
        match definition {
            Definition::Sliding(rules) => model.sliding(rules, record),
            Definition::Session(rules) => model.session(rules, record),
            Definition::StreamStream(rules) => model.stream_stream(rules, record),
            Definition::StreamTable(rules) => model.stream_table(rules, record),
            Definition::TableTable(kind) => model.table_table(*kind, record),
            Definition::Table(rules) => model.table(rules, record),
            Definition::Rekey { field } => model.rekey(field.is_some(), record),
            Definition::Transform => model.bursts(record),
            Definition::Aligned(_) => unreachable!("aligned windows have their own oracle"),
        }
    }
    for record in records {
        *model.count_of(definition, record) += 1;
    }
    if let Definition::StreamTable(_) = definition {
        model.counts.table_updates = model.accepted.iter().filter(|row| row.input == 1).count() as u64;
    }
    model
}

/// A burst of a key ends when stream time is this far past its last row.
pub(crate) const BURST_MS: i64 = 7;

impl Model {
    /// The count that a record is in at the end.
    fn count_of(&mut self, definition: &Definition, record: &Record) -> &mut u64 {
        let (counts, offset) = (&mut self.counts, &record.offset);
        let (has_key, has_value) = (record.key.is_some(), record.value.is_some());
        let has_result = |text: &str| {
            self.results
                .iter()
                .any(|(cause, it)| cause == offset && it.rows.starts_with(text))
        };
        let was_kept = self.accepted.iter().any(|row| row.offset == *offset);
        match definition {
            _ if self.dead.contains(offset) => &mut counts.rejected,
            _ if self.late.contains(offset) => &mut counts.late,
            Definition::Transform if has_result("begin") => &mut counts.used,
            Definition::Transform => &mut counts.filtered,
            Definition::Rekey { .. } if has_result("") => &mut counts.used,
            Definition::Rekey { .. } => &mut counts.without_key,
            Definition::StreamStream(_) if !has_value => &mut counts.filtered,
            Definition::StreamTable(it)
                if record.input == 0 && !has_value && (has_key || it.kind == JoinKind::Left) =>
            {
                &mut counts.filtered
            }
            _ if !has_key => &mut counts.without_key,
            Definition::Table(it) if it.count_by.is_some() && has_value && group(record).is_none() => {
                &mut counts.without_key
            }
            Definition::Sliding(_) if !has_value => &mut counts.filtered,
            Definition::StreamStream(_) | Definition::StreamTable(_) if self.matched.contains(offset) => {
                &mut counts.used
            }
            Definition::StreamStream(_) if !was_kept => &mut counts.late,
            Definition::StreamStream(it) if self.now > record.time + it.before_ms + it.after_ms + it.grace_ms + 1 => {
                &mut counts.unmatched
            }
            Definition::StreamTable(_) if self.missed.contains(offset) => &mut counts.unmatched,
            Definition::StreamTable(_) if record.input == 1 => &mut counts.used,
            Definition::StreamStream(_) | Definition::StreamTable(_) => &mut counts.waiting,
            _ => &mut counts.used,
        }
    }

    fn give(&mut self, key: Option<&str>, (start, end): (i64, i64), rows: &str, timestamp: i64) {
        let (key, rows) = (key.unwrap_or_default().to_owned(), rows.to_owned());
        self.results.push((
            self.cause,
            Seen {
                key,
                start,
                end,
                rows,
                timestamp,
            },
        ));
    }

    fn give_window(&mut self, rows: &[Record], bounds: (i64, i64)) {
        let offsets: Vec<_> = rows.iter().map(|row| row.offset.to_string()).collect();
        self.give(rows[0].key, bounds, &offsets.join(","), span(rows).1);
    }

    fn give_pair(&mut self, key: Option<&str>, sides: [Option<&Record>; 2], timestamp: i64) {
        let [left, right] = sides.map(|side| side.and_then(|side| side.value.as_deref()).unwrap_or("null"));
        self.give(key, (-1, -1), &format!("[{left},{right}]"), timestamp);
    }

    /// All windows that hold a row: by key and start.
    fn sliding_windows(&self, size_ms: i64) -> BTreeMap<(&'static str, i64), Vec<Record>> {
        let starts = self
            .accepted
            .iter()
            .flat_map(|row| [(row.time - size_ms).max(0), row.time + 1].map(|start| (row.key.unwrap(), start)));
        let window = |(key, start): (&'static str, i64)| {
            let holds = |row: &&Record| row.key == Some(key) && (start..=start + size_ms).contains(&row.time);
            (
                (key, start),
                self.accepted.iter().filter(holds).cloned().collect::<Vec<_>>(),
            )
        };
        starts.map(window).filter(|(_, rows)| !rows.is_empty()).collect()
    }

    fn sliding(
        &mut self,
        &Sliding {
            size_ms,
            grace_ms,
            emit,
        }: &Sliding,
        record: &Record,
    ) {
        if record.key.is_none() || record.value.is_none() {
            return;
        }
        let (was, before) = (self.now, self.sliding_windows(size_ms));
        self.now = self.now.max(record.time);
        if record.time + size_ms < self.now - grace_ms {
            return self.late.push(record.offset);
        }
        self.accepted.push(record.clone());
        self.counts.partly_late += u64::from(record.time.max(size_ms) < self.now - grace_ms);
        for ((key, start), rows) in self.sliding_windows(size_ms) {
            let (end, old) = (start + size_ms, before.get(&(key, start)));
            let is_open = |now| end >= now - grace_ms;
            match (emit, old) {
                (Emit::Update, _) if is_open(self.now) && old.map(Vec::len) != Some(rows.len()) => {
                    self.give_window(&rows, (start, end))
                }
                (Emit::Final, Some(old)) if is_open(was) && !is_open(self.now) => self.give_window(old, (start, end)),
                _ => {}
            }
        }
    }

    fn session(&mut self, &Session { gap_ms, grace_ms, emit }: &Session, record: &Record) {
        if record.key.is_none() {
            return;
        }
        self.now = self.now.max(record.time);
        let horizon = self.now - grace_ms - gap_ms;
        let closed: Vec<_> = self.sessions.extract_if(.., |rows| span(rows).1 < horizon).collect();
        for rows in closed.iter().filter(|_| emit == Emit::Final) {
            self.give_window(rows, span(rows));
        }
        let is_near = |row: &Record| row.key == record.key && (row.time - record.time).abs() <= gap_ms;
        let mut near: Vec<_> = self.sessions.extract_if(.., |rows| rows.iter().any(is_near)).collect();
        near.sort_by_key(|rows| span(rows));
        let merged = [near.concat(), vec![record.clone()]].concat();
        let (first, last) = span(&merged);
        if last < horizon {
            return self.late.push(record.offset);
        }
        if emit == Emit::Update {
            for rows in near.iter().filter(|_| first < last) {
                self.give(record.key, span(rows), "", span(rows).1);
            }
            self.give_window(&merged, (first, last));
        }
        self.sessions.push(merged);
    }

    fn stream_stream(&mut self, rules: &StreamStream, record: &Record) {
        self.now = self.now.max(record.time);
        let now = self.now;
        let is_closed =
            |row: &Record| now > row.time + [rules.after_ms, rules.before_ms][row.input as usize] + rules.grace_ms;
        let is_preserved =
            |row: &Record| rules.kind == JoinKind::Outer || (rules.kind == JoinKind::Left && row.input == 0);
        match (&record.value, record.key) {
            (None, _) => {}
            (_, Some(key)) if !is_closed(record) => {
                let mut was_alone = false;
                for other in self
                    .accepted
                    .clone()
                    .iter()
                    .filter(|other| other.key == record.key && other.input != record.input)
                {
                    let (left, right) = if record.input == 0 {
                        (record, other)
                    } else {
                        (other, record)
                    };
                    if (left.time - rules.before_ms..=left.time + rules.after_ms).contains(&right.time) {
                        self.give_pair(record.key, [Some(left), Some(right)], left.time.max(right.time));
                        was_alone |= self.done.contains(&(key, other.offset)) && !self.matched.contains(&other.offset);
                        self.done.extend([(key, left.offset), (key, right.offset)]);
                        self.matched.extend([left.offset, right.offset]);
                    }
                }
                self.counts.partly_late += u64::from(was_alone);
                self.accepted.push(record.clone());
            }
            _ if is_preserved(record) => self.give_pair(record.key, alone(record), record.time),
            (_, Some(_)) => self.late.push(record.offset),
            (_, None) => {}
        }
        for row in &self.accepted.clone() {
            if is_preserved(row) && is_closed(row) && self.done.insert((row.key.unwrap(), row.offset)) {
                self.give_pair(row.key, alone(row), row.time);
            }
        }
    }

    /// The history is longer than the scenario, so nothing is too old for it.
    fn stream_table(&mut self, rules: &StreamTable, record: &Record) {
        if record.input == 1 {
            return self.accepted.extend(record.key.map(|_| record.clone()));
        }
        if record.value.is_none() || (record.key.is_none() && rules.kind == JoinKind::Inner) {
            return;
        }
        self.now = self.now.max(record.time);
        self.accepted.push(record.clone());
        let all = self.accepted.clone();
        for row in all.iter().filter(|row| row.input == 0) {
            if (row.key.is_none() || self.now >= row.time + rules.grace_ms) && self.done.insert(("", row.offset)) {
                let mut versions = all
                    .iter()
                    .filter(|version| version.input == 1 && version.key == row.key);
                let version = match rules.history_ms {
                    Some(_) => versions
                        .filter(|version| version.time <= row.time)
                        .max_by_key(|version| version.time),
                    None => versions.next_back(),
                };
                let is_found = version.is_some_and(|version| version.value.is_some());
                if is_found { &mut self.matched } else { &mut self.missed }.insert(row.offset);
                if rules.kind == JoinKind::Left || is_found {
                    self.give_pair(row.key, [Some(row), version], row.time);
                }
            }
        }
    }

    fn latest(&self, key: Option<&str>, input: u32) -> Option<Record> {
        let last = self.accepted.iter().rfind(|row| row.key == key && row.input == input);
        last.filter(|row| row.value.is_some()).cloned()
    }

    fn table_table(&mut self, kind: JoinKind, record: &Record) {
        let sides = |model: &Model| [0, 1].map(|input| model.latest(record.key, input));
        let exists = |[left, right]: &[Option<Record>; 2]| match kind {
            JoinKind::Inner => left.is_some() && right.is_some(),
            JoinKind::Left => left.is_some(),
            JoinKind::Outer => left.is_some() || right.is_some(),
        };
        let before = sides(self);
        if record.key.is_none() || (record.value.is_none() && before[record.input as usize].is_none()) {
            return;
        }
        self.accepted.push(record.clone());
        let after = sides(self);
        let time = after.iter().flatten().map(|row| row.time).fold(record.time, i64::max);
        if exists(&after) {
            self.give_pair(record.key, [after[0].as_ref(), after[1].as_ref()], time);
        } else if exists(&before) {
            self.give(record.key, (-1, -1), "", time);
        }
    }

    fn table(&mut self, rules: &Table, record: &Record) {
        if record.key.is_none() {
            return;
        }
        self.now = self.now.max(record.time);
        if rules
            .history_ms
            .is_some_and(|history_ms| record.time < self.now - history_ms)
        {
            return self.late.push(record.offset);
        }
        let old = self.latest(record.key, 0);
        let is_outdated = self
            .accepted
            .iter()
            .any(|row| row.key == record.key && row.time > record.time);
        let is_latest = rules.history_ms.is_none() || !is_outdated;
        self.accepted.extend(is_latest.then(|| record.clone()));
        let changes = match (old.as_ref().and_then(group), group(record)) {
            _ if rules.count_by.is_none() => vec![(
                record.key.map(str::to_owned),
                record.value.as_deref().unwrap_or_default(),
            )],
            _ if !is_latest => Vec::new(),
            (old, new) if old == new => vec![(new, "0")],
            (old, new) => vec![(old, "-1"), (new, "1")],
        };
        for (key, value) in changes.into_iter().filter(|(key, _)| key.is_some()) {
            self.give(key.as_deref(), (-1, -1), value, record.time);
        }
    }

    fn rekey(&mut self, has_field: bool, record: &Record) {
        let has_own_key = |row: &Record| group(row).as_deref() == row.key;
        let keeps_keys = !has_field || (!self.accepted.is_empty() && self.accepted.iter().all(has_own_key));
        let value = record.value.as_deref().unwrap_or_default();
        match (group(record).filter(|_| has_field), &record.value, record.key) {
            (Some(key), ..) => {
                self.give(Some(&key), (-1, -1), value, record.time);
                self.accepted.extend(record.key.map(|_| record.clone()));
            }
            (None, None, Some(_)) if !keeps_keys => self.dead.push(record.offset),
            (None, None, Some(_)) => self.give(record.key, (-1, -1), value, record.time),
            _ if !has_field => self.give(record.key, (-1, -1), value, record.time),
            _ => {}
        }
    }

    /// See `Bursts` in the operator tests.
    fn bursts(&mut self, record: &Record) {
        self.now = self.now.max(record.time);
        if let Some(key) = record.key {
            if self.timers.insert(key, record.time + BURST_MS).is_none() {
                self.give(record.key, (-1, -1), "begin", record.time);
            }
            self.accepted.push(record.clone());
        }
        let now = self.now;
        for (key, due) in self.timers.extract_if(.., |_, due| *due <= now).collect::<Vec<_>>() {
            let count = self.accepted.extract_if(.., |row| row.key == Some(key)).count();
            self.give(Some(key), (-1, -1), &count.to_string(), due);
        }
    }
}

fn span(rows: &[Record]) -> (i64, i64) {
    rows.iter().fold((i64::MAX, -1), |(first, last), row| {
        (first.min(row.time), last.max(row.time))
    })
}

fn alone(row: &Record) -> [Option<&Record>; 2] {
    if row.input == 0 {
        [Some(row), None]
    } else {
        [None, Some(row)]
    }
}

fn group(record: &Record) -> Option<String> {
    let value: serde_json::Value = serde_json::from_str(record.value.as_ref()?).unwrap();
    let group = value.get("group").filter(|it| !it.is_null())?;
    Some(group.as_str().map_or_else(|| group.to_string(), str::to_owned))
}
