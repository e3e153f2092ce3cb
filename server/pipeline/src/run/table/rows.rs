//! Remembers where each row was sent last, and withdraws it from there when it moves or is deleted. A tombstone for a row that was
//! never sent gives nothing.
//!
//! ```text
//!   id   ──►   | version i64 | open moves u64 | 0 if it is not sent, 1 if it has no target, or 2 and the target |
//! ```
//! Behind a join, a row that has changed its partner has answers on two paths. Those to an older version are dropped. A deleted
//! row must be remembered while such an answer can come, which is until both halves of each of its moves are here.

use std::sync::PoisonError;

use bytes::{Buf, BufMut, Bytes};
use deployment::stage::RowTarget;
use plugin::state::{SharedState, State};
use plugin::{Batch, CallError, Output, OutputRow, Rejection, Row, Transform};
use sha2::{Digest as _, Sha256};

use super::overtaking::Overtaking;
use super::{CHANGE, Change, ChangeKind, Failure, KEY, TARGET, WINDOW, find, header, headers_without, id_of};
use crate::run::Label;

const STORE: &str = "rows";

pub(in crate::run) struct Rows {
    pub label: Label,
    pub target: RowTarget,
}

#[derive(Clone, Default, PartialEq, Eq)]
struct Known {
    /// Of the latest answer from a join.
    version: i64,
    /// The hashes of the moves of which one half has come. The other half cancels it.
    open_moves: u64,
    sent: Option<Place>,
}

/// The group of a row, or the key of its partner. `None` in the output, and for a row whose `on` is null.
type Place = Option<Bytes>;

impl Rows {
    fn take_all(&self, rows: &Batch, state: &mut dyn State, output: &mut Output) -> Result<(), Failure> {
        let mut overtaking = Overtaking::begin(state)?;
        for row in rows.rows() {
            let id = id_of(row.key(), row.headers()).ok_or(Failure::Damaged)?;
            if overtaking.admit(&row, &id, state)? {
                self.take(&row, &id, state, output)?;
            }
        }
        overtaking.end(state)
    }

    fn take(&self, row: &Row<'_>, id: &[u8], state: &mut dyn State, output: &mut Output) -> Result<(), Failure> {
        let before = match state.get(STORE, id)? {
            Some(stored) => Known::read(stored).ok_or(Failure::Damaged)?,
            None => Known::default(),
        };

        let mut known = before.clone();
        if Change::of(row).is_none_or(|answer| known.admit(answer)) {
            let place = find(row.headers(), TARGET).map(Bytes::copy_from_slice);
            known.sent = row.value().map(|_| place);
            self.send(row, before.sent.as_ref(), known.sent.as_ref(), output)?;
        }

        if known.sent.is_none() && known.open_moves == 0 {
            if before != Known::default() {
                state.remove(STORE, id)?;
            }
        } else if known != before {
            state.put(STORE, id, &known.write(), None)?;
        }
        Ok(())
    }

    fn send(
        &self,
        row: &Row<'_>,
        old: Option<&Place>,
        new: Option<&Place>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let is_move = old.is_some() && new.is_some() && old != new;
        let [old_kind, new_kind] = if is_move {
            [ChangeKind::Leaves, ChangeKind::Arrives]
        } else {
            [ChangeKind::Stays; 2]
        };

        if let Some(place) = old.filter(|_| old != new) {
            output.send(self.record(row, place, None, old_kind))?;
        }
        if let Some(place) = new {
            output.send(self.record(row, place, row.shared_value(), new_kind))?;
        }
        Ok(())
    }

    fn record(&self, row: &Row<'_>, place: &Place, value: Option<Bytes>, kind: ChangeKind) -> OutputRow {
        let mut headers = match self.target {
            RowTarget::Output => headers_without(row, &[TARGET, CHANGE, WINDOW]),
            RowTarget::Aggregate | RowTarget::Join => headers_without(row, &[TARGET, CHANGE]),
        };
        if place.is_some() {
            headers.extend(row.key().map(|key| header(KEY, key)));
        }
        if self.target == RowTarget::Join {
            // The offsets of a stage count its rows, also across restores.
            let version = row.offset().get();
            headers.push(Change { kind, version }.header());
        }

        OutputRow {
            origin: Some(row.index() as u32),
            key: place.clone().or_else(|| row.shared_key()),
            value,
            headers,
            ..OutputRow::default()
        }
    }
}

impl Transform for Rows {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let taken = self.take_all(rows, &mut *state, output);
        taken.map_err(|failure| failure.blamed_on(self.label))?;
        Ok(Vec::new())
    }

    fn inherits_headers(&self) -> bool {
        false
    }
}

impl Known {
    /// Notes a record from a join. Returns whether it is the row's current value.
    fn admit(&mut self, answer: Change) -> bool {
        if answer.kind != ChangeKind::Stays {
            let hash = Sha256::digest(answer.version.to_be_bytes());
            self.open_moves ^= (&hash[..]).get_u64();
        }

        let is_current = answer.kind != ChangeKind::Leaves && answer.version >= self.version;
        if is_current {
            self.version = answer.version;
        }
        is_current
    }

    fn read(mut stored: Bytes) -> Option<Self> {
        let version = stored.try_get_i64().ok()?;
        let open_moves = stored.try_get_u64().ok()?;
        let sent = match stored.try_get_u8().ok()? {
            0 => None,
            1 => Some(None),
            _ => Some(Some(stored)),
        };

        Some(Known {
            version,
            open_moves,
            sent,
        })
    }

    fn write(&self) -> Vec<u8> {
        let place_bytes = self.sent.iter().flatten().map(Bytes::len).sum::<usize>();
        let mut bytes = Vec::with_capacity(size_of::<(i64, u64, u8)>() + place_bytes);
        bytes.put_i64(self.version);
        bytes.put_u64(self.open_moves);

        match &self.sent {
            None => bytes.put_u8(0),
            Some(None) => bytes.put_u8(1),
            Some(Some(place)) => {
                bytes.put_u8(2);
                bytes.put_slice(place);
            }
        }
        bytes
    }
}
