//! Aggregates the rows of a table. The key of a record is its group, and each record gives that group's new result.
//!
//! ```text
//!   groups   | group                  ──►   | latest event time i64 | the group |
//!   members  | length | group | id    ──►   the accumulator of the row alone
//!   index    | length | group | key   ──►   see `expression::Index`
//! ```

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::PoisonError;

use bytes::{Buf, Bytes};
use deployment::stage::GROUPS_STORE;
use deployment::typed_keys::unquoted;
use expression::{Accumulator, Aggregator, Error, Group, Payload, Record};
use model::{Offset, Timestamp};
use plugin::state::{SharedState, State, StateEntry, StatePage};
use plugin::{Batch, CallError, Output, OutputRow, Rejection, Row, Transform};
use sha2::{Digest as _, Sha256};

use super::group_index::{GroupIndex, Sections};
use super::{Failure, id_of, prefix};
use crate::run::{Label, record_of};

const MEMBERS: &str = "members";

pub(in crate::run) struct Groups {
    label: Label,
    fields: Aggregator,
    has_typed_keys: bool,
    own: Accumulator,
}

/// A group that a call has changed. It is stored once, at the end.
struct Open {
    group: Group,
    time: Timestamp,
}

impl Groups {
    pub(in crate::run) fn new(label: Label, fields: Aggregator, has_typed_keys: bool) -> Self {
        Groups {
            label,
            own: fields.accumulator(),
            fields,
            has_typed_keys,
        }
    }

    fn take_all(
        &mut self,
        rows: &Batch,
        state: &mut dyn State,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, Failure> {
        let mut open: BTreeMap<&[u8], Open> = BTreeMap::new();
        let mut sections = Sections::default();
        let mut rejections = Vec::new();
        for (index, row) in (0_u32..).zip(rows.rows()) {
            let key = row.key().ok_or(Failure::Damaged)?;
            let group = match open.entry(key) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(self.read(key, state)?),
            };

            let flaw = self.take(&row, key, group, &mut sections, state, output)?;
            rejections.extend(flaw.map(|cause| Rejection {
                row: index,
                reason: self.label.blame(cause),
            }));
        }

        for (key, Open { group, time }) in open {
            if group.is_empty() {
                state.remove(GROUPS_STORE, key)?;
                continue;
            }
            let mut stored = time.millis().to_be_bytes().to_vec();
            group.write(&mut stored);
            state.put(GROUPS_STORE, key, &stored, None)?;
        }
        Ok(rejections)
    }

    fn read(&self, key: &[u8], state: &mut dyn State) -> Result<Open, Failure> {
        let mut stored = state.get(GROUPS_STORE, key)?;
        let time_ms = match &mut stored {
            Some(stored) => stored.try_get_i64()?,
            None => 0,
        };

        Ok(Open {
            group: Group::read(self.fields.accumulator(), stored.as_deref())?,
            time: Timestamp::from_millis(time_ms),
        })
    }

    /// Returns the cause if the row, or the result of its group, is deleted because an expression fails.
    fn take(
        &mut self,
        row: &Row<'_>,
        key: &[u8],
        open: &mut Open,
        sections: &mut Sections,
        state: &mut dyn State,
        output: &mut Output,
    ) -> Result<Option<String>, Failure> {
        let id = id_of(Some(key), row.headers()).ok_or(Failure::Damaged)?;
        let plain = self.unquoted(key);
        let plain = plain.as_deref().unwrap_or(key);
        let (new, flaw) = match self.evaluate(row, plain, &id, &open.group) {
            Ok(new) => (new, None),
            Err(error) => (None, Some(error.to_string())),
        };

        let prefix = prefix(key);
        let member = [&prefix[..], &id].concat();
        let old = state.get(MEMBERS, &member)?;
        match &new {
            Some(new) if old.as_deref() == Some(new) => {}
            Some(new) => state.put(MEMBERS, &member, new, None)?,
            None if old.is_some() => state.remove(MEMBERS, &member)?,
            None => return Ok(flaw),
        }

        let mut index = GroupIndex {
            prefix: &prefix,
            state,
            sections,
        };
        open.group.replace(&id, old.as_deref(), new.as_deref(), &mut index)?;
        if new.is_some() {
            open.time = open.time.max(row.timestamp());
        }

        let result = self.result(plain, &open.group);
        output.send(OutputRow {
            origin: Some(row.index() as u32),
            key: row.shared_key(),
            value: result.clone().unwrap_or_default(),
            timestamp: Some(open.time),
            ..OutputRow::default()
        })?;
        Ok(flaw.or(result.err()))
    }

    /// The stored accumulator of the row alone. A tombstone has none.
    fn evaluate(&mut self, row: &Row<'_>, key: &[u8], id: &[u8], group: &Group) -> Result<Option<Vec<u8>>, Error> {
        if row.value().is_none() {
            return Ok(None);
        }

        let headers: Vec<_> = row.headers().collect();
        let key = Payload::new(Some(key));
        let value = Payload::new(row.value());
        let mut record: Record<'_> = record_of(row, &key, &value, &headers);
        if self.fields.depends_on_order() {
            // Rows come in any order, so their ids break the ties of `first` and `last`.
            record.offset = Offset::new((&Sha256::digest(id)[..]).get_i64() & i64::MAX);
        }
        self.fields.start(&record, &mut self.own)?;

        let mut stored = Vec::new();
        self.own.write(&mut stored);
        group.check(&stored)?;
        Ok(Some(stored))
    }

    /// The key that the fields see, if it differs from the stored one.
    fn unquoted(&self, key: &[u8]) -> Option<Bytes> {
        self.has_typed_keys.then(|| unquoted(key)).flatten()
    }

    /// Replaces a stored group with its result. A field that fails is null.
    fn show(&self, entry: &mut StateEntry, state: &mut dyn State) -> Result<(), Failure> {
        let Open { mut group, time } = self.read(&entry.key, state)?;
        let prefix = prefix(&entry.key);
        group.complete(&mut GroupIndex {
            prefix: &prefix,
            state,
            sections: &mut Sections::default(),
        })?;

        let plain = self.unquoted(&entry.key);
        let (value, _) = self.fields_of(plain.as_deref().unwrap_or(&entry.key), &group);
        entry.value = Some(value.into());
        entry.timestamp = Some(time);
        Ok(())
    }

    fn fields_of(&self, key: &[u8], group: &Group) -> (Vec<u8>, Option<Error>) {
        let mut total = Vec::new();
        group.total().write(&mut total);
        self.fields.result(&total, key, [Timestamp::default(); 2])
    }

    /// `None` for a group without rows.
    fn result(&self, key: &[u8], group: &Group) -> Result<Option<Bytes>, String> {
        if group.is_empty() {
            return Ok(None);
        }

        match self.fields_of(key, group) {
            (value, None) => Ok(Some(value.into())),
            (value, Some(error)) => Err(format!(
                "{error}; the result so far is {}",
                String::from_utf8_lossy(&value)
            )),
        }
    }
}

impl Transform for Groups {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let taken = self.take_all(rows, &mut *state, output);
        taken.map_err(|failure| failure.blamed_on(self.label))
    }

    fn render(&mut self, store: &str, page: &mut StatePage, state: &SharedState) -> Result<(), CallError> {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        for entry in page.entries.iter_mut().filter(|_| store == GROUPS_STORE) {
            let shown = self.show(entry, &mut *state);
            shown.map_err(|failure| failure.blamed_on(self.label))?;
        }
        Ok(())
    }

    fn inherits_headers(&self) -> bool {
        false
    }
}
