//! A stage is the part of a pipeline that one processor runs. It is stored in that processor's deployment.
//!
//! ```text
//!                       ┌──────────────────────── one task ────────────────────────┐
//!   a user's topic ───► │ time, `before` steps ─┐                                  │ ─► `to`, and the topics of `route`
//!                       │                       ├─► `state` step ─► `after` steps  │
//!   repartition topic ► │ sorted by carried time┘                                  │ ─► the next repartition topic
//!                       └──────────────────────────────────────────────────────────┘
//! ```
//! A stage has at most one step with state. Without one, all its steps are `before`, and it reads a user's topic.

use std::collections::BTreeMap;
use std::fmt::Display;

use bytes::Bytes;
use model::{Timestamp, TopicName};
use serde::{Deserialize, Serialize, Serializer};

use crate::operation::{JoinKind, WindowSpec};
use crate::records::ProcessorName;
use crate::string_encoded::text;
use plugin::batch::Batch;
use plugin::error::{CallError, Rejection};
use plugin::host::{Digest, ModuleLimits};
use plugin::output::{Output, OutputRow};
use plugin::schemas::OutputSchema;
use plugin::window_aggregator::WindowAggregator;

/// The store of a `dedupe` step.
pub const DEDUPE_STORE: &str = "kept";
/// The store of an aggregate of a table that has its results.
pub const GROUPS_STORE: &str = "groups";
/// The header that holds a record's own key while its id is the key.
pub const DEDUPE_KEY_HEADER: &str = "dedupe.key";
/// The header that holds a record's due time on its way to `delay`, as a big-endian i64 of milliseconds.
pub const DUE_TIME_HEADER: &str = "delay.until";
/// Begins the reason to reject a record for its event time, which belongs to no step.
pub const TIME_BLAME: &str = "time: ";
/// The same for a record that its serde or its schema cannot decode.
pub const INPUT_BLAME: &str = "input: ";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage {
    pub pipeline: String,
    pub source: Source,
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub before: Vec<Step>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub state: Option<StateStep>,
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub after: Vec<Step>,
    /// Set if output 0 is a repartition topic: this stage's index among that topic's writers.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub writes_as: Option<u8>,
    /// Whether the pipeline's state and repartition topics hold [typed keys](crate::typed_keys).
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub stores_typed_keys: bool,
    /// Whether keys that differ only in the [order of their fields](crate::field_order) are one key in its repartition topics. That
    /// decides where their state is, so only a replay can change it.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub ignores_field_order: bool,
    /// Whether it writes to a join that gives its records without a partner too. It then passes on those without a key.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub keeps_keyless: bool,
    /// Whether the versions of a row can come from several sources at any time, and not only after their topic has grown.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub merges_versions: bool,
    /// The latest schemas of the pipeline's inputs when it was applied. The steps see other versions of those subjects through them.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub reader_schemas: Vec<OutputSchema>,
    /// Set if it sends partial results to the aggregate behind its repartition topic, in place of the records.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub combining: Option<Combining>,
}

/// What a stage knows of the aggregate that it combines records for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Combining {
    pub window: WindowSpec,
    /// See [`StateAction::Aggregate`].
    pub fields: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub layout: Option<Layout>,
    /// The records of a larger partial result are sent as they are.
    pub bytes_max: usize,
}

/// What the processor's input is.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Source {
    Topic {
        /// The expression for the event time. Without one, it is the record's timestamp.
        time: Option<String>,
    },
    #[serde(alias = "combined")]
    Repartition {
        /// One writer for each topic of `from` or else one, and then the right side of a join.
        writers: Vec<Writer>,
        order: Order,
    },
}

/// Release 0.3.0 would make dead letters of partial results. It does not know the type `combined`, so it runs no such task.
impl Serialize for Source {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        #[serde(tag = "type", rename_all = "snake_case")]
        enum Stored<'a> {
            Topic { time: Option<&'a str> },
            Repartition { writers: &'a [Writer], order: Order },
            Combined { writers: &'a [Writer], order: Order },
        }

        let stored = match *self {
            Source::Topic { ref time } => Stored::Topic { time: time.as_deref() },
            Source::Repartition { ref writers, order } if self.has_partials() => Stored::Combined { writers, order },
            Source::Repartition { ref writers, order } => Stored::Repartition { writers, order },
        };
        stored.serialize(serializer)
    }
}

impl Source {
    /// Whether it can have partial results among its records.
    #[must_use]
    pub fn has_partials(&self) -> bool {
        matches!(self, Source::Repartition { writers, .. } if writers.iter().any(|writer| writer.combines))
    }
}

/// A processor that writes to a repartition topic. It has one task for each partition of its input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    #[serde(with = "text")]
    pub processor: ProcessorName,
    #[serde(with = "text")]
    pub input: TopicName,
    /// Set if several writers have the same side. See [`Writer::sides`].
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub side: Option<u8>,
    /// Whether it sends partial results, or has sent some. They may still be on their way after an edit has ended [`Stage::combining`].
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub combines: bool,
}

impl Writer {
    /// The input of the step with state that each writer feeds: 1 for the right side of a join, and otherwise 0.
    pub fn sides(writers: &[Writer]) -> impl Iterator<Item = usize> {
        let indexed = writers.iter().enumerate();
        indexed.map(|(index, writer)| writer.side.map_or(index, usize::from))
    }
}

/// The order in which a step with state takes the records of its writers. A stricter order makes records wait longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// As they arrive, because the result depends on neither time nor order.
    Arrival,
    /// By carried time. Records with the same one come in any order.
    Time,
    /// By carried time, input partition and offset. The right side of a join comes first in a tie.
    Strict,
}

/// A step without state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The position in the file's `steps`, from 0. A step that the compiler adds has that of the step which needs it.
    pub index: u16,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Filter(String),
    Map(Template),
    Set(Vec<(String, Template)>),
    Remove(Vec<String>),
    /// A `filter` that drops all tombstones.
    FilterWithoutTombstones(String),
    /// A `set` or a `remove` with a nested field.
    SetPaths(Vec<(FieldPath, Template)>),
    RemovePaths(Vec<FieldPath>),
    /// Sets each header, or removes it if its value is null.
    Headers(Vec<(String, Template)>),
    Key(Template),
    Explode {
        items: String,
        field: Option<String>,
    },
    Route(Vec<Branch>),
    Lookup {
        #[serde(with = "text")]
        topic: TopicName,
        key: Template,
        field: String,
        #[serde(skip_serializing_if = "Option::is_none", default)]
        format: Option<RowFormat>,
    },
    /// A transform that has neither stores nor timers.
    Wasm {
        name: String,
        #[serde(with = "text")]
        module: Digest,
        config: BTreeMap<String, String>,
        #[serde(skip_serializing_if = "ModuleLimits::is_unset", default)]
        limits: ModuleLimits,
        /// Whether the file has it as the step `script`.
        #[serde(skip_serializing_if = "std::ops::Not::not", default)]
        is_script: bool,
    },
    /// Added before an aggregate. It drops tombstones, and rejects records without a key.
    PrepareAggregate,
    /// Added before `dedupe`. It makes the id the key, and puts the record's own key into a header until after that step.
    PrepareDedupe(Template),
    /// Added before `delay`, with its `until`. It adds the header [`DUE_TIME_HEADER`].
    PrepareDelay(String),
    /// Added on each side of a join. It sets the key if it has an expression, and rejects records without one.
    PrepareJoin(Option<Template>),
    /// The later steps take each record for the new value of a row. See [`crate::table`].
    Table {
        /// Whether the window of a record is a part of its id.
        is_windowed: bool,
        /// With one, each record first becomes its row. [`StateAction::CompleteRows`] then follows.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        format: Option<RowFormat>,
    },
    /// Added in a table before an aggregate, or with the expression `on` before a join. It notes where the row must go.
    PrepareRows(Option<Template>),
    /// Added first on the right side of a join that is in a table or has a `format`. It is [`Action::Table`] for that topic.
    JoinedTable(Option<RowFormat>),
}

/// How the records of a topic describe the rows of a table, if they are not the rows themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RowFormat {
    Debezium,
}

/// The names that lead to a field of the value, from the top level down.
pub type FieldPath = Vec<String>;

/// An expression, or a list or an object of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Template {
    Expression(String),
    List(Vec<Template>),
    Object(Vec<(String, Template)>),
}

impl Template {
    /// Whether it is the record's own key.
    #[must_use]
    pub fn is_key(&self) -> bool {
        matches!(self, Template::Expression(source) if source.trim() == "key")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    pub when: String,
    /// An index into the processor's outputs, from 1.
    pub output: u32,
}

/// A step with state. Its window or join is in the deployment's operation, and its module and configuration are the deployment's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateStep {
    pub index: u16,
    pub name: String,
    pub action: StateAction,
    /// Whether the file has it as the step `script`.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub is_script: bool,
    /// Set once an edit has added or removed a function of an aggregate. Until then, its functions are in the order of their texts.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub layout: Option<Layout>,
}

/// Where the aggregate functions have their parts in a stored accumulator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// By the text of the call.
    pub calls: BTreeMap<String, CallPlace>,
    /// Includes the parts of functions that were removed.
    pub part_count: u32,
    pub edit_count: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallPlace {
    pub first_part: u32,
    /// The edit from which the function counts, from 1. It is 0 if the function has seen all records.
    pub added_by: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StateAction {
    /// The name and the expression of each field.
    Aggregate(Vec<(String, String)>),
    /// A module's aggregator, or a transform with stores or timers.
    Module,
    Dedupe {
        within_ms: i64,
    },
    /// Holds each record until stream time is this far beyond its event time.
    Sort {
        grace_ms: i64,
    },
    /// Holds each record until the wall clock reaches the time that [`Action::PrepareDelay`] has given it.
    Delay,
    /// Adds the right side's value to the left side's as this field.
    Join {
        field: String,
    },
    /// Added in a table. It remembers where each row was sent, and has the index of the step before it.
    Rows(RowTarget),
    /// An aggregate of a table, with the name and the expression of each field.
    GroupRows(Vec<(String, String)>),
    JoinRows(RowJoin),
    /// Added for a `table` or a `join` with a format, whose index it has. It keeps the rows, to give each the columns that its event
    /// has left out, and to delete them at a TRUNCATE.
    CompleteRows {
        is_joined: bool,
    },
}

/// Where a step that tracks rows sends them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RowTarget {
    Output,
    Aggregate,
    Join,
}

/// A join of many rows to one row of another table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowJoin {
    #[serde(with = "text")]
    pub topic: TopicName,
    /// `inner` or `left`.
    pub kind: JoinKind,
    /// It receives the other row.
    pub field: String,
}

impl Stage {
    #[must_use]
    pub fn dedupes(&self) -> bool {
        self.state
            .as_ref()
            .is_some_and(|it| matches!(it.action, StateAction::Dedupe { .. }))
    }

    #[must_use]
    pub fn delays(&self) -> bool {
        self.state
            .as_ref()
            .is_some_and(|state| state.action == StateAction::Delay)
    }

    /// Whether the plugin of its step with state takes [typed keys](crate::typed_keys) as they are. Those of `dedupe` are its ids.
    #[must_use]
    pub fn shows_typed_keys(&self) -> bool {
        self.dedupes() || self.has_rows_in_state()
    }

    /// Whether its step with state gets each key in one order of its fields. `dedupe`, `sort` and `delay` do not compare keys, and pass
    /// them on as they came.
    #[must_use]
    pub fn unifies_keys(&self) -> bool {
        let compares_keys = |state: &StateStep| {
            !matches!(
                state.action,
                StateAction::Dedupe { .. } | StateAction::Sort { .. } | StateAction::Delay
            )
        };
        self.ignores_field_order && self.state.as_ref().is_some_and(compares_keys)
    }

    /// Whether it or a later stage has state.
    #[must_use]
    pub fn feeds_state(&self) -> bool {
        self.state.is_some() || self.writes_as.is_some()
    }

    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.before.iter().chain(&self.after)
    }

    /// The index and the kind of the step whose records go to this output. `None` unless there is exactly one.
    #[must_use]
    pub fn sender_of(&self, output: u32) -> Option<(u16, &'static str)> {
        let routes_there =
            |step: &&Step| matches!(&step.action, Action::Route(all) if all.iter().any(|it| it.output == output));
        let named = |step: &Step| (step.index, step.action.kind());
        match (output, &self.state) {
            (1.., _) if self.steps().filter(routes_there).count() > 1 => None,
            (1.., _) => self.steps().find(routes_there).map(named),
            (0, Some(state)) if self.after.is_empty() => Some((state.index, state.kind())),
            (0, _) => self.steps().last().map(named),
        }
    }

    /// The modules of the steps without state.
    pub fn modules(&self) -> impl Iterator<Item = Digest> {
        self.steps().filter_map(|step| match step.action {
            Action::Wasm { module, .. } => Some(module),
            _ => None,
        })
    }

    pub fn lookup_topics(&self) -> impl Iterator<Item = &TopicName> {
        self.lookup_tables().map(|(topic, _)| topic)
    }

    pub fn lookup_tables(&self) -> impl Iterator<Item = (&TopicName, Option<RowFormat>)> {
        self.steps().filter_map(|step| match &step.action {
            Action::Lookup { topic, format, .. } => Some((topic, *format)),
            _ => None,
        })
    }
}

impl Action {
    /// The format of the records that it turns into rows.
    #[must_use]
    pub fn read_format(&self) -> Option<RowFormat> {
        match self {
            Action::Table { format, .. } | Action::JoinedTable(format) => *format,
            _ => None,
        }
    }

    /// The word for the step in a file.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Action::Filter(_) | Action::FilterWithoutTombstones(_) => "filter",
            Action::Map(_) => "map",
            Action::Set(_) | Action::SetPaths(_) => "set",
            Action::Remove(_) | Action::RemovePaths(_) => "remove",
            Action::Headers(_) => "headers",
            Action::Key(_) => "key",
            Action::Explode { .. } => "explode",
            Action::Route(_) => "route",
            Action::Lookup { .. } => "lookup",
            Action::Wasm { is_script: true, .. } => "script",
            Action::Wasm { .. } => "wasm",
            Action::Table { .. } => "table",
            Action::PrepareAggregate | Action::PrepareRows(None) => "aggregate",
            Action::PrepareDedupe(_) => "dedupe",
            Action::PrepareDelay(_) => "delay",
            Action::PrepareJoin(_) | Action::PrepareRows(Some(_)) | Action::JoinedTable(_) => "join",
        }
    }
}

impl StateStep {
    /// The word for the step in a file.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self.action {
            StateAction::Aggregate(_) | StateAction::GroupRows(_) => "aggregate",
            StateAction::Rows(_) | StateAction::CompleteRows { is_joined: false } => "table",
            StateAction::Module if self.is_script => "script",
            StateAction::Module => "wasm",
            StateAction::Dedupe { .. } => "dedupe",
            StateAction::Sort { .. } => "sort",
            StateAction::Delay => "delay",
            StateAction::Join { .. } | StateAction::JoinRows(_) | StateAction::CompleteRows { is_joined: true } => {
                "join"
            }
        }
    }
}

/// A reason that names its step, counted from 1.
#[must_use]
pub fn blame(index: u16, kind: &str, cause: impl Display) -> String {
    format!("step {} ({kind}): {cause}", u32::from(index) + 1)
}

/// The index of the step that a reason from [`blame`] names.
#[must_use]
pub fn blamed_step(reason: &str) -> Option<u16> {
    let (number, _) = reason.strip_prefix("step ")?.split_once(" (")?;
    number.parse::<u16>().ok()?.checked_sub(1)
}

/// Runs a list of steps without state. A failed call has no effect.
pub trait Steps: Send {
    /// Each output row has its origin in `rows`, in ascending order, and all its headers. A row that a step rejects has no output.
    ///
    /// # Errors
    /// If a module fails or traps, or the output is too large. The caller may then try fewer rows.
    fn run(&mut self, rows: &Batch, output: &mut Output) -> Result<Stepped, CallError>;

    /// The tombstones for the rows of a table that these records would have changed. Call it for a record that is rejected.
    fn deletions(&mut self, _rows: &Batch) -> Vec<OutputRow> {
        Vec::new()
    }
}

/// What a call of [`Steps`] has done, apart from its output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stepped {
    /// The event time of each row, or `None` where the expression has failed, which is also a rejection. Empty if all rows keep
    /// their timestamps. A tombstone has its timestamp here.
    pub times: Vec<Option<Timestamp>>,
    /// The rows whose time was a number that only its 10 digits show to be seconds, in ascending order.
    pub rows_in_seconds: Vec<u32>,
    pub rejections: Vec<Rejection>,
    /// In ascending order of rows. A rejected row has only its rejection.
    pub changes: Vec<CountChange>,
}

/// A step has looked a record up, or has done something other than pass it on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CountChange {
    pub row: u32,
    /// See [`Step::index`]. `None` for the time expression.
    pub step: Option<u16>,
    pub fate: Fate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Dropped,
    Routed,
    Rejected,
    /// It has made this many further records.
    Added(u32),
    /// A lookup has found a row for it.
    Matched,
    /// A lookup has found none.
    Unmatched,
}

/// The steps of one task. `before` is set for each stage that reads a user's topic and has a time expression or such steps.
#[derive(Default)]
pub struct StageSteps {
    pub before: Option<Box<dyn Steps>>,
    pub after: Option<Box<dyn Steps>>,
    /// The aggregator of the next stage, for [`Stage::combining`].
    pub combiner: Option<Box<dyn WindowAggregator>>,
}

/// The latest value of each key in a compacted topic.
pub trait LookupTable: Send + Sync {
    /// # Errors
    /// With the reason why the record of the key could not be read.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, String>;

    /// Whether it holds keys that were decoded by a schema or a format. They are in the form of `pipeline::run::rows::lookup_key`.
    fn has_decoded_keys(&self) -> bool {
        false
    }
}

/// The committed counts of one step in one task. They start again when the stage gains or loses a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StepCounts {
    pub index: u16,
    pub received: u64,
    pub passed: u64,
    pub dropped: u64,
    pub routed: u64,
    pub rejected: u64,
    pub late: u64,
}

/// What a task of a stage adds to its status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StageProgress {
    pub steps: Vec<StepCounts>,
    /// The stream time at which the next window or timer closes.
    pub closes_at_ms: Option<i64>,
    /// The writer's task that is furthest behind and not silent. One that still has results to give counts too.
    pub waits_for: Option<Laggard>,
    /// Records that were read from a repartition topic, and wait for their turn. The task's position has not passed them.
    pub waiting_records: u64,
    /// The repartition topic has no record below this offset that the task has not read.
    pub read_offset: i64,
    /// It has also read some of the records beyond that offset.
    pub has_read_ahead: bool,
    /// The task reads nothing, because it is ahead and its repartition topic is full.
    pub is_held: bool,
    /// The task reads nothing until other processors have filled the table of a lookup.
    pub awaits_table: bool,
    /// The pipeline whose replay it waits for, if that is the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaits_replay_of: Option<String>,
    /// No result that the task holds back has an earlier timestamp. `None` if it holds none.
    pub owed_time_ms: Option<i64>,
    /// The stream time that the task will move to once the processors upstream have caught up, or its writers prove to be silent.
    pub withheld_time_ms: Option<i64>,
    /// When the next record leaves a `delay`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_due_ms: Option<i64>,
    /// False in the reports of release 0.3.0, which ignores a [request](crate::closing) for that.
    pub can_close_windows: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Laggard {
    /// An index into the writers.
    pub writer: u8,
    pub partition: i32,
    /// `None` until that task has passed on a time.
    pub time_ms: Option<i64>,
}
