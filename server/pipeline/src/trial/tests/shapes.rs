//! Random pipelines, their text, and random edits of them.
//!
//! A value has the numbers `id`, `n` and `g`, unless a step or the input has left one out.

use proptest::prelude::*;
use proptest::sample::select;

/// Times and durations are multiples of this, so that records often fall on the edge of a window, also of a calendar day.
pub(super) const TICK_MS: i64 = 3 * 3_600_000;

#[derive(Clone, Debug)]
pub(super) struct Shape {
    /// Whether the event time is the field `at`.
    pub(super) has_time: bool,
    /// The steps before each state, and after the last one.
    pub(super) runs: Vec<Vec<Plain>>,
    pub(super) states: Vec<State>,
}

/// A step without state.
#[derive(Clone, Copy, Debug)]
pub(super) enum Plain {
    Filter(i64),
    Map(i64),
    Set(i64),
    Remove,
    Key(By),
    Explode,
    Route(i64),
    Lookup,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum By {
    Group,
    Remainder,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum State {
    Dedupe { by: By, within: i64 },
    Aggregate(Aggregate),
    Join(Join),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Aggregate {
    pub(super) window: Window,
    pub(super) grace: i64,
    pub(super) emit: &'static str,
    /// Whether it has `first` and `last`.
    pub(super) has_order: bool,
    /// It changes a field, but no aggregate function.
    pub(super) shift: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Window {
    Tumbling {
        size: i64,
    },
    Hopping {
        size: i64,
        advance: i64,
    },
    /// In Tokyo.
    Day,
    Sliding {
        size: i64,
    },
    Session {
        gap: i64,
    },
    Global,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Join {
    pub(super) form: Form,
    pub(super) kind: &'static str,
    /// Whether the key of the right side is its field `g`.
    pub(super) has_key: bool,
    pub(super) field: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// With a grace period, the table has a history.
    StreamTable {
        grace: Option<i64>,
    },
    StreamStream {
        before: i64,
        after: i64,
        grace: i64,
    },
    TableTable,
}

/// Each begins with a number that chooses its place.
#[derive(Clone, Debug)]
pub(super) enum Change {
    /// Removes so many steps, and inserts these.
    Steps(usize, usize, Vec<Plain>),
    /// Changes the grace period and a field, `within`, or `as`.
    Setting(usize, i64),
    State(usize, State),
    Time,
}

impl Shape {
    pub(super) fn changed(&self, changes: &[Change]) -> Shape {
        let (mut shape, count) = (self.clone(), self.states.len());
        for change in changes {
            match change {
                Change::Steps(at, removed, added) => {
                    let run = &mut shape.runs[at % (count + 1)];
                    let start = at / (count + 1) % (run.len() + 1);
                    let end = run.len().min(start + removed);
                    run.splice(start..end, added.iter().copied());
                }
                Change::Setting(at, ticks) if count > 0 => match &mut shape.states[at % count] {
                    State::Dedupe { within, .. } => *within += ticks * TICK_MS,
                    State::Aggregate(it) => (it.grace, it.shift) = ((it.grace + ticks * TICK_MS).max(0), 1),
                    State::Join(join) => join.field = "partner",
                },
                Change::State(at, state) if count > 0 => shape.states[at % count] = *state,
                _ => shape.has_time = !shape.has_time,
            }
        }
        shape.settled()
    }

    /// Whether the last result of each window replaces the earlier ones.
    pub(super) fn has_updates(&self) -> bool {
        matches!(self.states.last(), Some(State::Aggregate(it)) if it.emit != "final")
    }

    pub(super) fn has_join(&self) -> bool {
        self.states.iter().any(|it| matches!(it, State::Join(_)))
    }

    /// Whether the first state gets the records of all partitions.
    pub(super) fn is_repartitioned(&self) -> bool {
        !matches!(self.states.first(), Some(State::Aggregate(_)))
            || self.runs[0].iter().any(|it| matches!(it, Plain::Key(_)))
    }

    pub(super) fn text(&self) -> String {
        let mut steps: Vec<String> = Vec::new();
        for (index, run) in self.runs.iter().enumerate() {
            steps.extend(run.iter().map(Plain::text));
            steps.extend(self.states.get(index).map(|state| state.text(index)));
        }
        let time = if self.has_time { "time: value.at\n" } else { "" };
        let steps = String::from_iter(
            steps
                .iter()
                .map(|step| format!("\n  - {}", step.replace('\n', "\n      "))),
        );
        let steps = if steps.is_empty() {
            steps
        } else {
            format!("steps:{steps}\n")
        };
        format!("from: in\n{time}{steps}to: out\n")
    }

    /// Leaves out what is refused, and what may depend on pace.
    fn settled(mut self) -> Shape {
        for (index, state) in self.states.iter_mut().enumerate() {
            match state {
                State::Aggregate(it) if it.window == Window::Global && it.emit == "final" => {
                    (it.emit, it.shift) = ("update", 0);
                }
                State::Aggregate(it) if it.emit != "final" => it.shift = 0,
                // The wait follows the time that the first state passes on, of which the model knows only that of its results.
                State::Join(Join {
                    form: Form::StreamTable { grace },
                    ..
                }) if index > 0 => *grace = None,
                _ => {}
            }
        }
        let is_updating = |state: &State| match state {
            State::Dedupe { .. } => false,
            State::Aggregate(it) => it.emit != "final",
            State::Join(it) => it.form == Form::TableTable,
        };
        if self.states.first().is_some_and(is_updating) {
            self.states.truncate(1);
        }
        self.runs.truncate(self.states.len() + 1);
        for state in &mut self.states {
            if let State::Join(
                join @ Join {
                    form: Form::TableTable, ..
                },
            ) = state
            {
                join.has_key = false;
                let keeps_rows =
                    |it: &Plain| matches!(it, Plain::Map(_) | Plain::Set(_) | Plain::Remove | Plain::Lookup);
                self.runs.iter_mut().for_each(|run| run.retain(keeps_rows));
            }
        }
        // Only the last update of a window is the same at any pace, and only if one task writes them all.
        if self.has_updates() {
            self.runs[self.states.len()].clear();
            if !self.is_repartitioned() {
                self.runs[0].push(Plain::Key(By::Group));
            }
        }
        self
    }
}

impl Plain {
    fn text(&self) -> String {
        match self {
            Plain::Filter(number) => format!("filter: value.n % 4 != {number}"),
            Plain::Map(number) => format!("map:\nid: value.id\nn: value.n + {number}\ng: value.g"),
            Plain::Set(number) => format!("set:\ng: (value.n + {number}) % 3\nold: value.g"),
            Plain::Remove => "remove: [at, row, other]".to_owned(),
            Plain::Key(by) => format!("key: {}", by.text()),
            Plain::Explode => "explode:\nitems: '[value.n, value.g].filter(it, it > 1)'\nas: n".to_owned(),
            Plain::Route(number) => format!("route:\n- when: value.n % 5 == {number}\n  to: routed-{number}"),
            Plain::Lookup => "lookup: { topic: table, key: value.g, as: row }".to_owned(),
        }
    }
}

impl By {
    fn text(self) -> &'static str {
        match self {
            By::Group => "value.g",
            By::Remainder => "value.n % 4",
        }
    }
}

impl State {
    fn text(&self, index: usize) -> String {
        let (kind, fields) = match self {
            State::Dedupe { by, within } => ("dedupe", format!("by: {}\nwithin: {within}ms", by.text())),
            State::Aggregate(aggregate) => ("aggregate", aggregate.text()),
            State::Join(join) => ("join", join.text()),
        };
        format!("{kind}:\nname: state-{index}\n{fields}")
    }
}

impl Aggregate {
    fn text(&self) -> String {
        let (emit, shift) = (self.emit, self.shift);
        let mut window = match self.window {
            Window::Tumbling { size } => format!("tumbling, size: {size}ms"),
            Window::Hopping { size, advance } => format!("hopping, size: {size}ms, advance: {advance}ms"),
            Window::Day => "calendar, unit: day, time_zone: Asia/Tokyo".to_owned(),
            Window::Sliding { size } => format!("sliding, size: {size}ms"),
            Window::Session { gap } => format!("session, gap: {gap}ms"),
            Window::Global => "global".to_owned(),
        };
        let (id, group) = ("value.?id.orValue(0)", format!("g: (count() + {shift}) % 3"));
        let mut fields = vec![
            group,
            "n: sum(value.?n.orValue(1))".to_owned(),
            "rows: count()".to_owned(),
        ];
        fields.push("kinds: count_distinct(value.?g.orValue(0))".to_owned());
        fields.extend(match self.has_order {
            true => [format!("id: first({id})"), format!("last_id: last({id})")],
            false => [format!("id: min({id})"), format!("last_id: max({id})")],
        });
        if self.window != Window::Global {
            window += &format!(", grace: {}ms", self.grace);
            fields.push(r#"start: unixTime(window.start, "ms")"#.to_owned());
        }
        let interval = if emit == "interval" {
            "\nemit_interval: 500ms"
        } else {
            ""
        };
        let fields = fields.join("\n  ");
        format!("window: {{ type: {window} }}\nemit: {emit}{interval}\nfields:\n  {fields}")
    }
}

impl Join {
    fn text(&self) -> String {
        let form = match self.form {
            Form::StreamTable { grace: None } => "stream-table".to_owned(),
            Form::StreamTable { grace: Some(grace) } => format!("stream-table\nhistory: 365d\ngrace: {grace}ms"),
            Form::StreamStream { before, after, grace } => {
                format!("stream-stream\nbefore: {before}ms\nafter: {after}ms\ngrace: {grace}ms")
            }
            Form::TableTable => "table-table".to_owned(),
        };
        let key = if self.has_key { "\nkey: value.g" } else { "" };
        format!(
            "topic: right{key}\ntype: {form}\nkind: {}\nas: {}",
            self.kind, self.field
        )
    }
}

pub(super) fn any_shape() -> impl Strategy<Value = Shape> {
    let runs = prop::collection::vec(prop::collection::vec(any_plain(), 0..4), 3);
    let count = select(vec![0_usize, 1, 1, 2, 2, 2, 2, 2]);
    let states = prop::collection::vec(any_state(), 2);
    (any::<bool>(), runs, states, count).prop_map(|(has_time, runs, mut states, count)| {
        states.truncate(count);
        Shape { has_time, runs, states }.settled()
    })
}

pub(super) fn any_change() -> impl Strategy<Value = Change> {
    let steps = (0..60_usize, 0..2_usize, prop::collection::vec(any_plain(), 0..3));
    prop_oneof![
        6 => steps.prop_map(|(at, removed, added)| Change::Steps(at, removed, added)),
        6 => (0..2_usize, -1..5_i64).prop_map(|(at, ticks)| Change::Setting(at, ticks)),
        1 => (0..2_usize, any_state()).prop_map(|(at, state)| Change::State(at, state)),
        1 => Just(Change::Time),
    ]
}

fn ticks(counts: std::ops::Range<i64>) -> impl Strategy<Value = i64> {
    counts.prop_map(|count| count * TICK_MS)
}

fn any_by() -> impl Strategy<Value = By> {
    select(vec![By::Group, By::Remainder])
}

fn any_plain() -> impl Strategy<Value = Plain> {
    prop_oneof![
        1 => (0..4_i64).prop_map(Plain::Filter),
        1 => (0..4_i64).prop_map(Plain::Map),
        1 => (0..3_i64).prop_map(Plain::Set),
        1 => (0..5_i64).prop_map(Plain::Route),
        3 => select(vec![Plain::Remove, Plain::Explode, Plain::Lookup]),
        2 => any_by().prop_map(Plain::Key),
    ]
}

fn any_state() -> impl Strategy<Value = State> {
    prop_oneof![
        1 => (any_by(), ticks(3..9)).prop_map(|(by, within)| State::Dedupe { by, within }),
        4 => any_aggregate().prop_map(State::Aggregate),
        2 => any_join().prop_map(State::Join),
    ]
}

fn any_aggregate() -> impl Strategy<Value = Aggregate> {
    let window = prop_oneof![
        ticks(1..8).prop_map(|size| Window::Tumbling { size }),
        (ticks(1..4), ticks(1..6)).prop_map(|(advance, more)| Window::Hopping {
            size: advance + more,
            advance
        }),
        Just(Window::Day),
        ticks(1..6).prop_map(|size| Window::Sliding { size }),
        ticks(1..5).prop_map(|gap| Window::Session { gap }),
        Just(Window::Global),
    ];
    let emit = select(vec!["final", "final", "final", "final", "update", "interval"]);
    (window, ticks(0..4), emit, any::<bool>()).prop_map(|(window, grace, emit, has_order)| Aggregate {
        window,
        grace,
        emit,
        has_order,
        shift: 0,
    })
}

fn any_join() -> impl Strategy<Value = Join> {
    let form = prop_oneof![
        2 => prop::option::of(ticks(0..5)).prop_map(|grace| Form::StreamTable { grace }),
        2 => (ticks(0..3), ticks(1..4), ticks(0..4))
            .prop_map(|(before, after, grace)| Form::StreamStream { before, after, grace }),
        1 => Just(Form::TableTable),
    ];
    (form, select(vec!["inner", "left", "outer"]), any::<bool>()).prop_map(|(form, kind, has_key)| Join {
        form,
        kind: match (form, kind) {
            (Form::StreamTable { .. }, "outer") => "left",
            _ => kind,
        },
        has_key,
        field: "other",
    })
}
