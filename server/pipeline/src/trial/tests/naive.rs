//! What a pipeline must give by the manual, computed from all records at once. The model knows nothing of tasks, pace or expressions.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::inputs::{AT_LEAD_MS, Inputs, Log, Object, TABLE_KEYS, object};
use super::shapes::{Aggregate, By, Form, Join, Plain, Shape, State, TICK_MS, Window};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    /// Sorted. Of updates, it has the last one of each window, without its time.
    pub(super) records: Vec<String>,
    pub(super) dead_letters: usize,
    pub(super) late: usize,
}

pub(super) fn line(topic: &str, key: Option<&str>, time: i64, value: Option<&Object>) -> String {
    format!("{topic} {key:?} {time} {}", json!(value))
}

/// `versions` are the pipeline before and after its edit. `None` if the manual leaves the result open.
pub(super) fn expected(versions: [&Shape; 2], inputs: &Inputs) -> Option<Outcome> {
    let [old, new] = versions;
    let mut model = Model {
        outcome: Outcome::default(),
        is_open: false,
        edit_time: inputs.edit_ms + if old.has_time { AT_LEAD_MS } else { 0 },
        left_time: -1,
    };
    let mut rows: Vec<Row> = Vec::new();
    for log in inputs.logs.iter().filter(|log| !log.is_right) {
        for (offset, row) in read(log, versions).into_iter().enumerate() {
            model.left_time = model.left_time.max(row.carried);
            rows.extend(model.run(row, if offset < log.before_edit { old } else { new }, 0));
        }
    }
    for (index, state) in old.states.iter().enumerate() {
        if let State::Join(join) = state {
            for log in inputs.logs.iter().filter(|log| log.is_right) {
                rows.extend(
                    read(log, versions)
                        .into_iter()
                        .filter_map(|row| model.right_row(row, join)),
                );
            }
        }
        rows.sort_by_key(|row| (row.carried, !row.is_right));
        let mut groups: BTreeMap<(i32, String), Vec<Row>> = BTreeMap::new();
        for row in std::mem::take(&mut rows) {
            let partition = if index == 0 && !old.is_repartitioned() {
                row.partition
            } else {
                0
            };
            groups.entry((partition, row.group.clone())).or_default().push(row);
        }
        for group in groups.values() {
            model.is_open |= index > 0 && depends_on_ties(state, group);
            for mut row in model.results(group, [*state, new.states[index]]) {
                let version = if row.carried < model.edit_time { old } else { new };
                row.carried = match state {
                    State::Aggregate(_) => row.time,
                    _ => row.carried - delay(state),
                };
                rows.extend(model.run(row, version, index + 1));
            }
        }
        model.edit_time -= delay(state);
    }
    for row in rows {
        let time = if old.has_updates() { 0 } else { row.time };
        let written = line("out", row.key.as_deref(), time, row.value.as_ref());
        model.outcome.records.push(written);
    }
    model.outcome.records.sort();
    (!model.is_open).then_some(model.outcome)
}

#[derive(Clone, Default)]
struct Row {
    key: Option<String>,
    value: Option<Object>,
    time: i64,
    /// The stream time at which a state takes it. For a new result, that at which it arises.
    carried: i64,
    partition: i32,
    is_right: bool,
    /// What the next state groups it by.
    group: String,
}

impl Row {
    fn number(&self, field: &str) -> Option<i64> {
        self.value.as_ref()?.get(field)?.as_i64()
    }

    fn by(&self, by: By) -> Option<String> {
        let number = match by {
            By::Group => self.number("g")?,
            By::Remainder => self.number("n")? % 4,
        };
        Some(number.to_string())
    }

    fn with(&self, field: &str, value: impl Into<Value>) -> Row {
        let mut row = self.clone();
        row.value.get_or_insert_default().insert(field.to_owned(), value.into());
        row
    }
}

struct Model {
    outcome: Outcome,
    is_open: bool,
    /// The stream time of the current state when the pipeline is edited.
    edit_time: i64,
    /// The highest event time of `from`.
    left_time: i64,
}

impl Model {
    /// Takes a record through the steps before a state. A failure undoes all that they have made of it.
    fn run(&mut self, row: Row, shape: &Shape, index: usize) -> Vec<Row> {
        let mut routed = Vec::new();
        let Some(rows) = through(row, &shape.runs[index], shape.states.get(index), &mut routed) else {
            self.outcome.dead_letters += 1;
            return Vec::new();
        };
        self.outcome.records.extend(routed);
        rows
    }

    fn right_row(&mut self, row: Row, join: &Join) -> Option<Row> {
        let key = if join.has_key {
            row.by(By::Group)
        } else {
            row.key.clone()
        };
        if !join.has_key && key.is_none() && keeps_keyless(join, true) {
            // Of the records that mark the time of an edit, only the first in the join's order is taken before the edit.
            let precedes_edit = row.partition == 0 && row.number("id").is_none();
            let carried = row.carried - i64::from(precedes_edit);
            return Some(Row { carried, ..row });
        }

        self.outcome.dead_letters += usize::from(key.is_none());
        Some(Row {
            group: key.clone()?,
            key,
            ..row
        })
    }

    /// The results of one key.
    fn results(&mut self, rows: &[Row], versions: [State; 2]) -> Vec<Row> {
        match versions {
            [State::Dedupe { within: old, .. }, State::Dedupe { within: new, .. }] => self.dedupe(rows, old, new),
            [State::Aggregate(old), State::Aggregate(new)] => self.aggregate(rows, old, new),
            [State::Join(old), State::Join(new)] => {
                let mut results = Vec::new();
                for (left, right, carried) in self.matches(rows, old) {
                    let times = [left, right].into_iter().flatten().map(|it| it.time);
                    let time = match (old.form, left) {
                        (Form::StreamTable { .. }, Some(left)) => left.time,
                        _ => times.max().unwrap(),
                    };
                    let row = Row {
                        key: rows[0].key.clone(),
                        value: left.and_then(|it| it.value.clone()),
                        time,
                        carried,
                        ..Row::default()
                    };
                    let field = if carried < self.edit_time { old.field } else { new.field };
                    results.push(row.with(field, json!(right.map(|it| &it.value))));
                }
                results
            }
            _ => panic!("no state fits another kind of step: {versions:?}"),
        }
    }

    fn dedupe(&mut self, rows: &[Row], old: i64, new: i64) -> Vec<Row> {
        let mut kept: Vec<Row> = Vec::new();
        for row in rows {
            let within = if row.carried < self.edit_time { old } else { new };
            if row.value.is_some() && row.carried - row.time > within {
                self.outcome.late += 1;
                continue;
            }
            let is_near = |time: &i64| row.value.is_some() && (time - row.time).abs() <= within;
            let twin = kept.iter().map(|it| it.time).filter(is_near).max();
            match twin {
                // A record may have been forgotten before the span grew.
                Some(time) => self.is_open |= row.carried > time + 2 * old.min(new),
                None => kept.push(row.clone()),
            }
        }
        kept
    }

    fn aggregate(&mut self, rows: &[Row], old: Aggregate, new: Aggregate) -> Vec<Row> {
        let edit_time = self.edit_time;
        // A window that has closed before the edit stays closed.
        let closes_at = |last: i64| {
            let end = last + 1 + gap(old.window);
            end + if end + old.grace < edit_time {
                old.grace
            } else {
                new.grace
            }
        };
        let is_open = |last: i64, row: &Row| row.carried < closes_at(last);
        let windows = match old.window {
            Window::Tumbling { size } => aligned(rows, [size, size, 0], &is_open),
            Window::Hopping { size, advance } => aligned(rows, [size, advance, 0], &is_open),
            Window::Day => aligned(rows, [8 * TICK_MS, 8 * TICK_MS, 3 * TICK_MS], &is_open),
            Window::Sliding { size } => sliding(rows, size, &is_open),
            Window::Session { gap } => sessions(rows, gap, &is_open),
            Window::Global => Windows::from([((0, 0), Vec::from_iter(0..rows.len()))]),
        };
        self.outcome.late += match old.window {
            Window::Sliding { size } => rows.iter().filter(|row| !is_open(row.time + size, row)).count(),
            _ => rows.len() - BTreeSet::from_iter(windows.values().flatten()).len(),
        };
        let mut results = Vec::new();
        for ((start, last), mut members) in windows {
            members.sort_by_key(|index| (rows[*index].time, *index));
            let column = |field: &str, missing: i64| {
                Vec::from_iter(
                    members
                        .iter()
                        .map(|index| rows[*index].number(field).unwrap_or(missing)),
                )
            };
            let (mut ids, count, carried) = (column("id", 0), members.len() as i64, closes_at(last));
            if !old.has_order {
                ids.sort_unstable();
            }
            let shift = if carried < edit_time { old.shift } else { new.shift };
            let fields = [
                ("g", (count + shift) % 3),
                ("n", column("n", 1).into_iter().sum::<i64>()),
                ("rows", count),
                ("kinds", BTreeSet::from_iter(column("g", 0)).len() as i64),
                ("id", ids[0]),
                ("last_id", ids[ids.len() - 1]),
            ];
            let start = (old.window != Window::Global).then_some(("start", start));
            results.push(Row {
                key: rows[0].key.clone(),
                value: Some(object(fields.into_iter().chain(start))),
                time: last,
                carried,
                ..Row::default()
            });
        }
        results
    }

    fn matches<'a>(&mut self, rows: &'a [Row], join: Join) -> Vec<Match<'a>> {
        let is_preserved = |row: &Row| join.kind == "outer" || (join.kind == "left" && !row.is_right);
        let mut matches = Vec::new();
        for (index, row) in rows.iter().enumerate() {
            let mut give = |other: Option<&'a Row>, carried: i64| match row.is_right {
                true => matches.push((other, Some(row), carried)),
                false => matches.push((Some(row), other, carried)),
            };
            if row.key.is_none() {
                give(None, row.carried);
                continue;
            }

            let others = rows.iter().enumerate().filter(|(_, it)| it.is_right != row.is_right);
            let (partner, carried) = match join.form {
                Form::StreamTable { .. } if row.is_right => continue,
                Form::StreamTable { grace: None } | Form::TableTable => (
                    rows[..index].iter().rfind(|it| it.is_right != row.is_right),
                    row.carried,
                ),
                Form::StreamTable { grace: Some(grace) } => {
                    // Only the stream moves stream time.
                    let due = row.time + grace;
                    let seen = others.filter(|(at, it)| *at < index || it.carried.min(self.left_time) < due);
                    let valid = seen.map(|(_, it)| it).filter(|it| it.time <= row.time);
                    (valid.max_by_key(|it| it.time), row.carried.max(due))
                }
                Form::StreamStream { before, after, grace } => {
                    let closes_at = |it: &Row| it.time + grace + 1 + if it.is_right { before } else { after };
                    let is_open = |it: &Row| it.carried < closes_at(it);
                    self.outcome.late += usize::from(!is_open(row) && !is_preserved(row));
                    let mut is_alone = true;
                    for (at, other) in others.filter(|(_, it)| is_open(row) && is_open(it)) {
                        let lead = if row.is_right {
                            row.time - other.time
                        } else {
                            other.time - row.time
                        };
                        if (-before..=after).contains(&lead) {
                            is_alone &= other.carried >= closes_at(row);
                            if at < index {
                                give(Some(other), row.carried);
                            }
                        }
                    }
                    if !is_alone {
                        continue;
                    }
                    (None, row.carried.max(closes_at(row)))
                }
            };
            if partner.is_some() || is_preserved(row) {
                give(partner, carried);
            }
        }
        matches
    }
}

/// The left row, the right row, and the stream time at which they give a result.
type Match<'a> = (Option<&'a Row>, Option<&'a Row>, i64);
/// The indexes of the rows, by the first and the last millisecond of their window.
type Windows = BTreeMap<(i64, i64), Vec<usize>>;
/// Whether the window with this last millisecond is open when the row arrives.
type IsOpen<'a> = &'a dyn Fn(i64, &Row) -> bool;

fn read(log: &Log, versions: [&Shape; 2]) -> Vec<Row> {
    let (mut rows, mut carried) = (Vec::new(), -1);
    for (offset, event) in log.events.iter().enumerate() {
        let has_time = versions[usize::from(offset >= log.before_edit)].has_time;
        let is_in_value = has_time && event.value.is_some();
        let time = event.timestamp + if is_in_value { AT_LEAD_MS } else { 0 };
        if is_in_value || !has_time {
            carried = time.max(carried);
        }
        rows.push(Row {
            key: event.key.clone(),
            value: event.value.clone(),
            time,
            carried,
            partition: log.partition,
            is_right: log.is_right,
            group: String::new(),
        });
    }
    rows
}

fn keeps_keyless(join: &Join, is_right: bool) -> bool {
    join.form != Form::TableTable && (join.kind == "outer" || (join.kind == "left" && !is_right))
}

/// `None` if the record is rejected.
fn through(row: Row, steps: &[Plain], next: Option<&State>, routed: &mut Vec<String>) -> Option<Vec<Row>> {
    let mut rows = vec![row];
    for step in steps {
        for row in std::mem::take(&mut rows) {
            rows.extend(apply(*step, row, routed)?);
        }
    }
    rows.retain(|row| row.value.is_some() || !matches!(next, Some(State::Aggregate(_))));
    for row in &mut rows {
        row.group = match next {
            Some(State::Dedupe { by, .. }) if row.value.is_some() => row.by(*by)?,
            Some(State::Join(join)) if row.key.is_none() && keeps_keyless(join, false) => String::new(),
            Some(State::Aggregate(_) | State::Join(_)) => row.key.clone()?,
            _ => String::new(),
        };
    }
    Some(rows)
}

fn apply(step: Plain, mut row: Row, routed: &mut Vec<String>) -> Option<Vec<Row>> {
    let (n, g) = (row.number("n"), row.number("g"));
    match step {
        Plain::Key(by) => row.key = Some(row.by(by)?),
        Plain::Explode => {
            let items = [n?, g?].into_iter().filter(|item| *item > 1);
            return Some(items.map(|item| row.with("n", item)).collect());
        }
        Plain::Route(number) if n? % 5 == number => {
            let topic = format!("routed-{number}");
            routed.push(line(&topic, row.key.as_deref(), row.time, row.value.as_ref()));
            return Some(Vec::new());
        }
        Plain::Route(_) => {}
        _ if row.value.is_none() => {}
        Plain::Filter(number) => return Some(Vec::from_iter((n? % 4 != number).then_some(row))),
        Plain::Map(number) => row.value = Some(object([("id", row.number("id")?), ("n", n? + number), ("g", g?)])),
        Plain::Set(number) => row = row.with("g", (n? + number) % 3).with("old", g?),
        Plain::Remove => row
            .value
            .as_mut()?
            .retain(|name, _| !["at", "row", "other"].contains(&name.as_str())),
        Plain::Lookup => row = row.with("row", TABLE_KEYS.contains(&g?).then_some(10 * g?)),
    }
    Some(vec![row])
}

/// Behind a state, the order of records with one carried time follows from the partitions of its repartition topic.
fn depends_on_ties(state: &State, rows: &[Row]) -> bool {
    let left = Vec::from_iter(rows.iter().filter(|row| !row.is_right && row.value.is_some()));
    let mut ties = left.windows(2).filter(|pair| pair[0].carried == pair[1].carried);
    ties.any(|pair| match state {
        State::Dedupe { .. } => true,
        State::Join(join) => join.form == Form::TableTable,
        State::Aggregate(it) => it.has_order || (gap(it.window) > 0 && pair.iter().any(|row| row.time < row.carried)),
    })
}

/// How far the time that a state passes on is behind its stream time, so that none of its results is late.
fn delay(state: &State) -> i64 {
    match state {
        State::Dedupe { .. } => 0,
        State::Aggregate(it) => gap(it.window) + it.grace,
        State::Join(join) => match join.form {
            Form::StreamTable { grace } => grace.unwrap_or(0),
            Form::StreamStream { before, after, grace } => before.max(after) + grace + 1,
            Form::TableTable => 0,
        },
    }
}

fn gap(window: Window) -> i64 {
    match window {
        Window::Session { gap } => gap,
        _ => 0,
    }
}

/// `zone` is the offset of local time from UTC.
fn aligned(rows: &[Row], [size, advance, zone]: [i64; 3], is_open: IsOpen<'_>) -> Windows {
    let mut windows = Windows::new();
    for (index, row) in rows.iter().enumerate() {
        let latest = row.time - (row.time + zone) % advance;
        let bounds = (0_i64..).map(|back| (latest - back * advance, latest - back * advance + size - 1));
        for window in bounds.take_while(|(_, last)| *last >= row.time && is_open(*last, row)) {
            windows.entry(window).or_default().push(index);
        }
    }
    windows
}

/// One window ends at each record, and one begins right after it.
fn sliding(rows: &[Row], size: i64, is_open: IsOpen<'_>) -> Windows {
    let mut starts = BTreeSet::new();
    for row in rows.iter().filter(|row| is_open(row.time + size, row)) {
        starts.extend(is_open(row.time, row).then_some(row.time - size));
        starts.insert(row.time + 1);
    }
    let mut windows = Windows::new();
    for start in starts {
        for (index, row) in rows.iter().enumerate() {
            if (start..=start + size).contains(&row.time) && is_open(start + size, row) {
                windows.entry((start, start + size)).or_default().push(index);
            }
        }
    }
    windows
}

fn sessions(rows: &[Row], gap: i64, is_open: IsOpen<'_>) -> Windows {
    let mut windows = Windows::new();
    for (index, row) in rows.iter().enumerate() {
        let (mut first, mut last, mut members) = (row.time, row.time, vec![index]);
        windows.retain(|&(start, end), others| {
            let is_near = is_open(end, row) && (start - gap..=end + gap).contains(&row.time);
            if is_near {
                (first, last) = (first.min(start), last.max(end));
                members.append(others);
            }
            !is_near
        });
        if is_open(last, row) {
            windows.insert((first, last), members);
        }
    }
    windows
}
