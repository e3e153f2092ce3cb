//! What each step without state, apart from a module, makes of one record.

use std::borrow::Cow;

use deployment::field_order;
use deployment::stage::{self, Action, Fate, FieldPath, RowFormat};
use expression::{Budget, Computed, Error, Expression, Payload, Record};
use plugin::calendar::parse_millis;
use schemas::debezium::EventError;
use sha2::{Digest as _, Sha256};

use super::edits::{self, HeaderEdit};
use super::lookup::Lookup;
use super::module::ModuleStep;
use super::plain_keys::PlainKeys;
use super::rows::Change;
use super::table::steps::RowEdit;
use super::template::{Template, compile};
use super::{Label, Resources};

/// The most records that one record becomes in a task.
pub(super) const EXPLODED_RECORDS_MAX: usize = 10_000;
const TOO_MANY_COPIES: &str =
    "a copy of the value for each item is too costly; leave out `as`, so that each record has only its item";
/// A longer id is replaced by its hash, because it becomes a key of the state.
const ID_BYTES_MAX: usize = 128;

pub(super) enum Compiled {
    Native(Step),
    Module(ModuleStep),
}

pub(super) struct Step {
    pub label: Label,
    /// A record that it drops then goes on as a tombstone.
    pub is_in_table: bool,
    work: Work,
}

enum Work {
    Filter(Expression),
    Map(Template),
    Set(Vec<(String, Template)>),
    Remove(Vec<String>),
    FilterWithoutTombstones(Expression),
    SetPaths(Vec<(FieldPath, Template)>),
    RemovePaths(Vec<FieldPath>),
    Headers(Vec<(String, Template)>),
    Key(Template),
    /// `key: key` only repartitions. As an expression, it would make a string of a typed key.
    KeepKey,
    Explode(Expression, Option<String>),
    Route(Vec<(Expression, u32)>),
    Lookup(Lookup, Template, String),
    ReadDebezium,
    PrepareAggregate,
    PrepareDedupe {
        by: Template,
        /// Whether `by` sees an object in the key with its fields sorted. To an expression, the key is only text.
        sorts_key: bool,
    },
    PrepareDelay(Expression),
    PrepareJoin(Option<Template>),
    /// For a side whose records give a result without a partner. They need no key.
    PrepareOuterJoin(Option<Template>),
    Table {
        is_windowed: bool,
    },
    /// `key` in a table.
    Group(Template),
    PrepareRows(Option<Template>),
}

/// What becomes of a record.
pub(super) enum Effect<'a> {
    Pass,
    Drop,
    Route(u32),
    Value(Option<Vec<u8>>),
    /// The value after a lookup that has searched for a key, and whether it has found a row.
    LookedUp(Vec<u8>, Fate),
    Key {
        key: Option<Cow<'a, [u8]>>,
        is_json: bool,
    },
    /// The key by which `dedupe` gets the record. Its own key goes with it in a header.
    Id(Option<Cow<'a, [u8]>>),
    /// When the record may leave a `delay`, in milliseconds.
    DueTime(i64),
    /// Each replaces all headers of its name. One without a value only removes them.
    Headers(Vec<HeaderEdit<'a>>),
    /// The key and the row of a change event.
    Change(Box<Change>),
    /// One record for each value.
    Values(Vec<Vec<u8>>),
    Row(RowEdit<'a>),
}

enum Refusal {
    Failed(Error),
    Unfit(&'static str),
    UndecodableRow(String),
    NoRow(EventError),
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Refusal::Failed(error)
    }
}

impl Compiled {
    pub(super) fn new(step: &stage::Step, is_in_table: bool, resources: &mut dyn Resources) -> Result<Self, String> {
        let label = Label {
            index: step.index,
            kind: step.action.kind(),
        };
        Compiled::of(&step.action, label, is_in_table, resources).map_err(|cause| label.blame(cause))
    }

    fn of(action: &Action, label: Label, is_in_table: bool, resources: &mut dyn Resources) -> Result<Self, String> {
        let work = match action {
            Action::Filter(condition) => Work::Filter(compile(condition)?),
            Action::Map(template) => Work::Map(Template::new(template)?),
            Action::Set(fields) => Work::Set(Template::fields(fields)?),
            Action::Remove(fields) => Work::Remove(fields.clone()),
            Action::FilterWithoutTombstones(condition) => Work::FilterWithoutTombstones(compile(condition)?),
            Action::SetPaths(fields) => Work::SetPaths(Template::fields(fields)?),
            Action::RemovePaths(paths) => Work::RemovePaths(paths.clone()),
            Action::Headers(headers) => Work::Headers(Template::fields(headers)?),
            Action::Key(template) if template.is_key() && resources.has_typed_keys() => Work::KeepKey,
            Action::Key(template) if is_in_table => Work::Group(Template::new(template)?),
            Action::Key(template) => Work::Key(Template::new(template)?),
            Action::Explode { items, field } => Work::Explode(compile(items)?, field.clone()),
            Action::Route(branches) => {
                let branches = branches
                    .iter()
                    .map(|it| compile(&it.when).map(|when| (when, it.output)));
                Work::Route(branches.collect::<Result<_, String>>()?)
            }
            Action::Lookup {
                topic,
                key,
                field,
                format,
            } => Work::Lookup(
                Lookup::new(topic, *format, resources)?,
                Template::new(key)?,
                field.clone(),
            ),
            Action::Wasm {
                name,
                module,
                config,
                limits,
                ..
            } => {
                let limits = plugin::InstanceLimits::of_processor(*limits);
                let mut transform = resources.transform(name, *module, config, limits)?;
                if resources.has_typed_keys() {
                    let adapted = PlainKeys { inner: transform };
                    transform = Box::new(adapted);
                }
                return Ok(Compiled::Module(ModuleStep::new(
                    label,
                    transform,
                    resources.clock(),
                    is_in_table,
                )));
            }
            Action::PrepareAggregate => Work::PrepareAggregate,
            Action::PrepareDedupe(id) => Work::PrepareDedupe {
                by: Template::new(id)?,
                sorts_key: false,
            },
            Action::PrepareDelay(until) => Work::PrepareDelay(compile(until)?),
            Action::PrepareJoin(Some(key)) if key.is_key() && resources.has_typed_keys() => Work::PrepareJoin(None),
            Action::PrepareJoin(key) => Work::PrepareJoin(key.as_ref().map(Template::new).transpose()?),
            Action::Table { is_windowed, .. } => Work::Table {
                is_windowed: *is_windowed,
            },
            Action::JoinedTable(_) => Work::Table { is_windowed: false },
            Action::PrepareRows(on) => Work::PrepareRows(on.as_ref().map(Template::new).transpose()?),
        };
        Ok(Compiled::Native(Step {
            label,
            is_in_table,
            work,
        }))
    }
}

impl Step {
    /// The part of a `table` or a `join` with a format that comes before the row enters the table.
    pub(super) fn reading_rows(step: &stage::Step) -> Option<Self> {
        let work = match step.action.read_format()? {
            RowFormat::Debezium => Work::ReadDebezium,
        };
        Some(Step {
            label: Label {
                index: step.index,
                kind: step.action.kind(),
            },
            is_in_table: true,
            work,
        })
    }

    pub(super) fn reads_events(&self) -> bool {
        matches!(self.work, Work::ReadDebezium)
    }

    /// See [`stage::Stage::keeps_keyless`].
    pub(super) fn keep_keyless(&mut self) {
        if let Work::PrepareJoin(key) = &mut self.work {
            self.work = Work::PrepareOuterJoin(key.take());
        }
    }

    /// See [`stage::Stage::ignores_field_order`].
    pub(super) fn ignore_field_order(&mut self) {
        if let Work::PrepareDedupe { sorts_key, .. } = &mut self.work {
            *sorts_key = true;
        }
    }

    /// Adds the top-level fields that a step reads which leaves the value as it is. `None` for any other step.
    pub(super) fn add_tested_fields(&self, fields: &mut Vec<String>) -> Option<()> {
        match &self.work {
            Work::Filter(condition) | Work::FilterWithoutTombstones(condition) => condition.add_value_fields(fields),
            Work::Route(branches) => branches.iter().try_for_each(|(when, _)| when.add_value_fields(fields)),
            _ => None,
        }
    }

    /// Fails with the reason to reject the record.
    #[inline]
    pub(super) fn apply<'a>(&'a self, record: &Record<'a>, budget: &Budget) -> Result<Effect<'a>, String> {
        self.effect(record, budget).map_err(|refusal| match refusal {
            Refusal::Failed(error) if record.value.bytes().is_none() => {
                self.label.blame(format_args!("{error}; the record is a tombstone"))
            }
            Refusal::Failed(error) => self.label.blame(error),
            Refusal::NoRow(error) => self.label.blame(error),
            Refusal::Unfit(reason) => self.label.blame(reason),
            Refusal::UndecodableRow(reason) => self.label.blame(format_args!("in the table, {reason}")),
        })
    }

    #[inline]
    fn effect<'a>(&'a self, record: &Record<'a>, budget: &Budget) -> Result<Effect<'a>, Refusal> {
        let (has_key, is_tombstone) = (record.key.bytes().is_some(), record.value.bytes().is_none());
        Ok(match &self.work {
            Work::Filter(_) | Work::Map(_) | Work::Set(_) | Work::Remove(_) | Work::Lookup(..) if is_tombstone => {
                Effect::Pass
            }
            Work::Filter(condition) if condition.holds(record, budget)? => Effect::Pass,
            Work::Filter(_) => Effect::Drop,
            Work::Map(template) => Effect::Value(template.evaluate(record, budget)?.into_value(budget)?),
            Work::Set(fields) => Effect::Value(Some(set(fields, record, budget)?)),
            Work::Remove(fields) => {
                let edits: Vec<_> = fields.iter().map(|name| (name.as_str(), None)).collect();
                Effect::Value(Some(record.value.edited(&edits, budget)?))
            }
            Work::FilterWithoutTombstones(condition) if !is_tombstone && condition.holds(record, budget)? => {
                Effect::Pass
            }
            Work::FilterWithoutTombstones(_) => Effect::Drop,
            Work::SetPaths(_) | Work::RemovePaths(_) if is_tombstone => Effect::Pass,
            Work::SetPaths(fields) => Effect::Value(Some(edits::set_paths(fields, record, budget)?)),
            Work::RemovePaths(paths) => Effect::Value(Some(edits::remove_paths(paths, record, budget)?)),
            Work::Headers(headers) => Effect::Headers(edits::header_edits(headers, record, budget)?),
            Work::Key(template) => key_effect(template, record, budget)?,
            Work::KeepKey => Effect::Pass,
            Work::ReadDebezium => {
                let change = Change::of(record.key.readable(), record.value.bytes());
                Effect::Change(Box::new(change.map_err(Refusal::NoRow)?))
            }
            Work::Explode(items, field) => Effect::Values(explode(items, field.as_deref(), record, budget)?),
            Work::Route(branches) => route(branches, record, budget)?,
            Work::Lookup(lookup, key, field) => {
                let key = key.evaluate(record, budget)?.into_key(budget)?;
                let found = key.as_deref().map_or(Ok(None), |key| lookup.find(key));
                let found = found.map_err(Refusal::UndecodableRow)?;
                budget.widen(found.as_ref().map_or(0, |it| it.len()));
                let value = with_field(record.value, field, found.as_deref(), budget)?;
                match (key, found) {
                    (None, _) => Effect::Value(Some(value)),
                    (Some(_), None) => Effect::LookedUp(value, Fate::Unmatched),
                    (Some(_), Some(_)) => Effect::LookedUp(value, Fate::Matched),
                }
            }
            Work::Table { is_windowed } => Effect::Row(RowEdit::Enter {
                is_windowed: *is_windowed,
            }),
            Work::Group(_) | Work::PrepareRows(Some(_)) if is_tombstone => Effect::Pass,
            Work::Group(template) => {
                let group = template.evaluate(record, budget)?;
                let is_json = group.is_json_key();
                // As in SQL, null is a group too.
                let (key, is_json) = match group.into_key(budget)? {
                    Some(key) if looks_like_null(&key) => (Cow::Owned([b"\"", &*key, b"\""].concat()), false),
                    Some(key) => (key, is_json),
                    None => (Cow::Borrowed(&b"null"[..]), true),
                };
                Effect::Row(RowEdit::Group { key, is_json })
            }
            Work::PrepareRows(None) => Effect::Row(RowEdit::ToGroup),
            Work::PrepareRows(Some(on)) => {
                Effect::Row(RowEdit::ToPartner(on.evaluate(record, budget)?.into_key(budget)?))
            }
            Work::PrepareAggregate if is_tombstone => Effect::Drop,
            Work::PrepareAggregate | Work::PrepareJoin(None) if has_key => Effect::Pass,
            Work::PrepareAggregate | Work::PrepareJoin(None) => {
                return Err(Refusal::Unfit("the record has no key; give it one with a `key` step"));
            }
            // A tombstone's own key may be that of another row of the join, so it does not stand in.
            Work::PrepareJoin(Some(template)) => match key_effect(template, record, budget)? {
                Effect::Key { key: None, .. } => return Err(Refusal::Unfit("the `key` of the join is null")),
                effect => effect,
            },
            Work::PrepareOuterJoin(None) => Effect::Pass,
            Work::PrepareOuterJoin(Some(template)) => key_effect(template, record, budget)?,
            Work::PrepareDelay(until) => {
                let due = until.time(record, budget, parse_millis)?;
                Effect::DueTime(due.time.millis() + i64::from(due.is_rounded_down))
            }
            Work::PrepareDedupe { by, sorts_key } => match id(by, *sorts_key, record, budget) {
                Ok(Some(id)) => Effect::Id(Some(Cow::Owned(id))),
                // It is never dropped, so it needs no id.
                _ if is_tombstone => Effect::Id(record.key.bytes().map(Cow::Borrowed)),
                Ok(None) => return Err(Refusal::Unfit("`by` is null, so the record has no id")),
                Err(error) => return Err(error.into()),
            },
        })
    }
}

/// Such a text gets a further pair of quotes as the key of a group, so that it has neither the key of null nor that of another text.
fn looks_like_null(key: &[u8]) -> bool {
    let mut inner = key;
    while let [b'"', rest @ .., b'"'] = inner {
        inner = rest;
    }
    inner == b"null"
}

#[inline]
fn key_effect<'a>(template: &'a Template, record: &Record<'a>, budget: &Budget) -> Result<Effect<'a>, Error> {
    let computed = template.evaluate(record, budget)?;
    let is_json = computed.is_json_key();
    let key = computed.into_key(budget)?;
    Ok(Effect::Key { key, is_json })
}

/// An object with another record's value, or null, as one of its fields.
pub(super) fn with_field(
    object: &Payload<'_>,
    field: &str,
    value: Option<&[u8]>,
    budget: &Budget,
) -> Result<Vec<u8>, Error> {
    let value = Payload::new(value);
    object.edited(&[(field, Some(Computed::of(&value)?))], budget)
}

/// All expressions see the value as it was before the step.
fn set(fields: &[(String, Template)], record: &Record<'_>, budget: &Budget) -> Result<Vec<u8>, Error> {
    let mut edits = Vec::with_capacity(fields.len());
    for (name, template) in fields {
        edits.push((name.as_str(), Some(template.evaluate(record, budget)?)));
    }
    record.value.edited(&edits, budget)
}

fn explode(
    items: &Expression,
    field: Option<&str>,
    record: &Record<'_>,
    budget: &Budget,
) -> Result<Vec<Vec<u8>>, Refusal> {
    // Each new record gets its own key and headers.
    let value_bytes = record.value.bytes().map_or(0, <[u8]>::len);
    let copied_bytes = record.size_bytes() - value_bytes + record.headers.len() * size_of::<plugin::Header>();
    let mut values = Vec::new();
    for item in items.items(record, budget, EXPLODED_RECORDS_MAX)? {
        budget.charge(copied_bytes)?;
        values.push(match field {
            Some(field) => match record.value.edited(&[(field, Some(item))], budget) {
                Err(_) if budget.is_spent() => return Err(Refusal::Unfit(TOO_MANY_COPIES)),
                edited => edited?,
            },
            // As a tombstone, a null item would delete its key.
            None => item.into_value(budget)?.unwrap_or_else(|| b"null".to_vec()),
        });
    }
    Ok(values)
}

fn route(branches: &[(Expression, u32)], record: &Record<'_>, budget: &Budget) -> Result<Effect<'static>, Error> {
    for (condition, output) in branches {
        if condition.holds(record, budget)? {
            return Ok(Effect::Route(*output));
        }
    }
    Ok(Effect::Pass)
}

fn id(by: &Template, sorts_key: bool, record: &Record<'_>, budget: &Budget) -> Result<Option<Vec<u8>>, Error> {
    let key = record.key.bytes().filter(|_| sorts_key);
    if let Some(Cow::Owned(sorted)) = key.map(|key| field_order::sorted(key, false)) {
        let key = &Payload::new(Some(&sorted));
        return id(by, false, &Record { key, ..*record }, budget);
    }

    let id = by.evaluate(record, budget)?.identity(budget)?;
    Ok(id.map(|id| {
        if id.len() > ID_BYTES_MAX {
            Sha256::digest(&id).to_vec()
        } else {
            id
        }
    }))
}
