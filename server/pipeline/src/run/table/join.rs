//! Joins many rows to one. The key of a record is that of the partner, and each result has the key of its left row again.
//!
//! ```text
//!   right    | key                 ──►   | event time i64 | value |
//!   left     | length | key | id   ──►   | version i64 | event time i64 | own key | header count u32 | name | value | … | value |
//!   owed     | key                 ──►   the entry of `left` from which the rows still lack the partner's last change
//! ```
//! The own key and the headers are stored as [`parts`].
//!
//! A partner can have more rows than one call can answer. A timer that is always due then answers the others. It reads the partner
//! again each time, so records that come in between do no harm.

use std::cell::Cell;
use std::sync::PoisonError;

use bytes::{Buf, BufMut, Bytes};
use deployment::operation::JoinKind;
use deployment::stage::RowJoin;
use deployment::typed_keys::value_before_join;
use expression::{Budget, Payload};
use model::Timestamp;
use plugin::error::lossy;
use plugin::state::{KeyRange, LEFT_STORE, RIGHT_STORE, SharedState, State, StatePage, Timer};
use plugin::{Batch, CallError, Header, Output, OutputRow, Rejection, Row, Transform};
use streams::parts;

use super::overtaking::Overtaking;
use super::{
    CHANGE, CallSize, Change, ChangeKind, Failure, KEY, KEY_BYTES_MAX, ROW_BYTES_MAX, find, go_on_later,
    headers_without, id_of, prefix, range,
};
use crate::run::Label;
use crate::run::step::with_field;

const OWED_STORE: &str = "owed";
/// One call copies about so many bytes of stored rows and their partners.
const ANSWER_BYTES_MAX: usize = 2 << 20;
/// Room for the parts of a stored left row before its value.
const USUAL_PARTS_BYTES: usize = 128;

pub(in crate::run) struct Partners {
    label: Label,
    join: RowJoin,
    has_typed_keys: bool,
    call_size: CallSize,
    has_found_partner: Cell<bool>,
}

struct Left {
    version: i64,
    time: Timestamp,
    key: Option<Bytes>,
    headers: Vec<Header>,
    /// `None` only on its way. A deleted row is not stored.
    value: Option<Bytes>,
}

struct Right {
    time: Timestamp,
    value: Bytes,
}

/// One call of the plugin.
struct Call<'a> {
    join: &'a RowJoin,
    state: &'a mut dyn State,
    output: &'a mut Output,
    answers_left: usize,
    bytes_left: usize,
    has_found_partner: &'a Cell<bool>,
}

impl Partners {
    pub(in crate::run) fn new(label: Label, join: RowJoin, has_typed_keys: bool) -> Self {
        Partners {
            label,
            join,
            has_typed_keys,
            call_size: CallSize::default(),
            has_found_partner: Cell::new(false),
        }
    }

    fn call<T>(
        &self,
        state: &SharedState,
        output: &mut Output,
        work: impl FnOnce(&mut Call<'_>) -> Result<T, Failure>,
    ) -> Result<T, CallError> {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let mut call = Call {
            join: &self.join,
            state: &mut *state,
            output,
            answers_left: self.call_size.0,
            bytes_left: ANSWER_BYTES_MAX,
            has_found_partner: &self.has_found_partner,
        };
        work(&mut call).map_err(|failure| failure.blamed_on(self.label))
    }

    /// Returns the cause if the row is deleted because it cannot be joined.
    fn take(&self, row: &Row<'_>, overtaking: &mut Overtaking, call: &mut Call<'_>) -> Result<Option<String>, Failure> {
        if row.input() == 0 {
            return call.take_left(row);
        }

        let key = row.key().ok_or(Failure::Damaged)?;
        if key.len() > KEY_BYTES_MAX {
            let size_bytes = key.len();
            return Ok(Some(format!(
                "the key has {size_bytes} bytes, and the limit in a table is {KEY_BYTES_MAX}"
            )));
        }
        if !overtaking.admit(row, key, call.state)? {
            return Ok(None);
        }

        let mut value = row.shared_value();
        if self.has_typed_keys {
            value = value.map(value_before_join);
        }
        call.take_right(key, value, row.timestamp())
    }
}

impl Transform for Partners {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        self.call(state, output, |call| {
            let mut overtaking = Overtaking::begin(call.state)?;
            let mut rejections = Vec::new();
            for (index, row) in (0_u32..).zip(rows.rows()) {
                rejections.extend(self.take(&row, &mut overtaking, call)?.map(|cause| Rejection {
                    row: index,
                    reason: self.label.blame(cause),
                }));
            }

            overtaking.end(call.state)?;
            Ok(rejections)
        })
    }

    fn on_timers(&mut self, _timers: &[Timer], state: &SharedState, output: &mut Output) -> Result<(), CallError> {
        self.call(state, output, |call| call.answer_owed())
    }

    fn render(&mut self, store: &str, page: &mut StatePage, _state: &SharedState) -> Result<(), CallError> {
        for entry in page.entries.iter_mut().filter(|_| store == RIGHT_STORE) {
            let right = entry.value.take().and_then(Right::read);
            let right = right.ok_or_else(|| Failure::Damaged.blamed_on(self.label))?;
            entry.value = Some(right.value);
            entry.timestamp = Some(right.time);
        }
        Ok(())
    }

    fn inherits_headers(&self) -> bool {
        false
    }

    fn has_found_partner(&self) -> bool {
        self.has_found_partner.get()
    }

    fn resize_calls(&mut self, has_failed: bool) -> bool {
        self.call_size.resize(has_failed)
    }
}

impl Call<'_> {
    fn take_left(&mut self, row: &Row<'_>) -> Result<Option<String>, Failure> {
        let change = Change::of(row).ok_or(Failure::Damaged)?;
        let own_key = find(row.headers(), KEY);
        let mut left = Left {
            version: change.version,
            time: row.timestamp(),
            key: own_key.map(Bytes::copy_from_slice).or_else(|| row.shared_key()),
            headers: headers_without(row, &[KEY, CHANGE]),
            value: row.shared_value(),
        };

        // A partner that comes later could not be added to this row either.
        let value = Payload::new(row.value());
        let is_unfit = row.value().is_some() && !value.is_object();
        let stored = left.write();
        let flaw = is_unfit.then(|| self.joined(&value, None).err()).flatten();
        let flaw = flaw.or_else(|| too_large(&stored));
        left.value = left.value.filter(|_| flaw.is_none());

        // A row whose `on` is null keeps its own key.
        let mut right = None;
        if let Some(partner) = row.key().filter(|_| own_key.is_some()) {
            let id = id_of(row.key(), row.headers()).ok_or(Failure::Damaged)?;
            let entry = [prefix(partner), id].concat();
            if left.value.is_some() {
                self.state.put(LEFT_STORE, &entry, &stored, None)?;
                right = self.right(partner)?;
            } else {
                self.state.remove(LEFT_STORE, &entry)?;
            }
        }

        self.answer(left, &value, right.as_ref(), change.kind, Some(row.index() as u32))?;
        Ok(flaw)
    }

    fn take_right(&mut self, key: &[u8], value: Option<Bytes>, time: Timestamp) -> Result<Option<String>, Failure> {
        let flaw = value
            .as_deref()
            .and_then(|value| too_large(value).or_else(|| self.joined(&Payload::new(Some(b"{}")), Some(value)).err()));
        let right = value.filter(|_| flaw.is_none()).map(|value| Right { time, value });
        match &right {
            Some(right) => self.state.put(RIGHT_STORE, key, &right.write(), None)?,
            None if self.right(key)?.is_some() => self.state.remove(RIGHT_STORE, key)?,
            None => return Ok(flaw),
        }

        if self.answer_rows(key, right.as_ref(), &prefix(key))? {
            go_on_later(self.state)?;
        }
        Ok(flaw)
    }

    fn answer_owed(&mut self) -> Result<(), Failure> {
        // Each round takes an entry away, or uses up the call.
        while let Some((key, from)) = self.state.scan(OWED_STORE, &KeyRange::default(), 1, false)?.0.pop() {
            if self.is_full() {
                return go_on_later(self.state);
            }

            let right = self.right(&key)?;
            self.state.remove(OWED_STORE, &key)?;
            self.answer_rows(&key, right.as_ref(), &from)?;
            self.answers_left = self.answers_left.saturating_sub(1);
        }
        Ok(())
    }

    /// Answers the rows of a partner from an entry on, as far as the call has room. Returns whether some are left.
    fn answer_rows(&mut self, key: &[u8], right: Option<&Right>, from: &[u8]) -> Result<bool, Failure> {
        let partner_bytes = right.map_or(0, |right| right.value.len());
        let keys = range(&prefix(key), from);
        let (rows, has_more) = self.state.scan(LEFT_STORE, &keys, self.answers_left, false)?;

        let mut next = None;
        for (entry, stored) in rows {
            if self.is_full() {
                self.state.put(OWED_STORE, key, &entry, None)?;
                return Ok(true);
            }
            self.answers_left -= 1;
            self.bytes_left = self.bytes_left.saturating_sub(partner_bytes + stored.len());

            let left = Left::read(stored).ok_or(Failure::Damaged)?;
            let value = left.value.clone();
            self.answer(left, &Payload::new(value.as_deref()), right, ChangeKind::Stays, None)?;
            next = Some(entry);
        }

        if let Some(last) = next.filter(|_| has_more) {
            self.state.put(OWED_STORE, key, &[&last[..], &[0]].concat(), None)?;
        }
        Ok(has_more)
    }

    /// Every change gets an answer, because the next stage must learn of its version. `value` is that of the left row, unless it is deleted.
    fn answer(
        &mut self,
        left: Left,
        value: &Payload<'_>,
        right: Option<&Right>,
        kind: ChangeKind,
        origin: Option<u32>,
    ) -> Result<(), Failure> {
        if right.is_some() {
            self.has_found_partner.set(true);
        }

        let has_result = left.value.is_some() && (right.is_some() || self.join.kind == JoinKind::Left);
        let joined = has_result.then(|| self.joined(value, right.map(|right| &right.value[..])));

        let mut headers = left.headers;
        let version = left.version;
        headers.push(Change { kind, version }.header());
        self.output.send(OutputRow {
            origin,
            key: left.key,
            value: joined.transpose().map_err(|_| Failure::Damaged)?.map(Bytes::from),
            timestamp: Some(right.map_or(left.time, |right| right.time.max(left.time))),
            headers,
            ..OutputRow::default()
        })?;
        Ok(())
    }

    fn joined(&self, left: &Payload<'_>, right: Option<&[u8]>) -> Result<Vec<u8>, String> {
        let joined = with_field(left, &self.join.field, right, &Budget::default());
        joined.map_err(|error| error.to_string())
    }

    fn right(&mut self, key: &[u8]) -> Result<Option<Right>, Failure> {
        let stored = self.state.get(RIGHT_STORE, key)?;
        stored
            .map(|stored| Right::read(stored).ok_or(Failure::Damaged))
            .transpose()
    }

    fn is_full(&self) -> bool {
        self.answers_left == 0 || self.bytes_left == 0
    }
}

impl Left {
    fn read(mut stored: Bytes) -> Option<Self> {
        let version = stored.try_get_i64().ok()?;
        let time = Timestamp::from_millis(stored.try_get_i64().ok()?);
        let key = parts::take(&mut stored).ok()?;

        let mut headers = Vec::new();
        for _ in 0..stored.try_get_u32().ok()? {
            let name = lossy(&parts::take(&mut stored).ok()??).into_owned().into();
            let value = parts::take(&mut stored).ok()?;
            headers.push(Header { name, value });
        }

        Some(Left {
            version,
            time,
            key,
            headers,
            value: Some(stored),
        })
    }

    fn write(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(USUAL_PARTS_BYTES + self.value.as_ref().map_or(0, Bytes::len));
        bytes.put_i64(self.version);
        bytes.put_i64(self.time.millis());
        parts::put(self.key.as_deref(), &mut bytes);

        bytes.put_u32(u32::try_from(self.headers.len()).expect("a record's headers are bounded"));
        for header in &self.headers {
            parts::put(Some(header.name.as_bytes()), &mut bytes);
            parts::put(header.value.as_deref(), &mut bytes);
        }

        bytes.put_slice(self.value.as_deref().unwrap_or_default());
        bytes
    }
}

impl Right {
    fn read(mut stored: Bytes) -> Option<Self> {
        let time = Timestamp::from_millis(stored.try_get_i64().ok()?);
        Some(Right { time, value: stored })
    }

    fn write(&self) -> Vec<u8> {
        [&self.time.millis().to_be_bytes()[..], &self.value].concat()
    }
}

fn too_large(row: &[u8]) -> Option<String> {
    let size_bytes = row.len();
    (size_bytes > ROW_BYTES_MAX)
        .then(|| format!("the row has {size_bytes} bytes, and the limit in a join is {ROW_BYTES_MAX}"))
}
