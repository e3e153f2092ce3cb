//! Remembers the positions of versions that may have overtaken an older one from another source, so that this one is ignored.
//!
//! ```text
//!   ahead         | id                ──►   | time i64 | source u64 |
//!   ahead.times   | time i64 | id     ──►   nothing
//!   ahead.first   | nothing           ──►   | time i64 |     no row has an earlier one; absent if there is no row
//! ```
//! The last two have only the rows that are forgotten once all sources have passed their time. A stage has either those or the others.

use bytes::{Buf, Bytes};
use deployment::table::{ORIGIN_HEADER, Retention, RowOrigin, RowPosition};
use plugin::Row;
use plugin::state::{KeyRange, State};

use super::{Failure, find};

const POSITIONS: &str = "ahead";
const TIMES: &str = "ahead.times";
const FIRST: &str = "ahead.first";

/// For one call of a plugin.
pub(super) struct Overtaking {
    /// A store is slow to pass over deleted entries, so a scan begins here.
    first_ms: Option<i64>,
    stored_first_ms: Option<i64>,
    settled_ms: i64,
    rows: usize,
}

impl Overtaking {
    pub(super) fn begin(state: &mut dyn State) -> Result<Self, Failure> {
        let first_ms = state.get(FIRST, &[])?.map(time_of).transpose()?;
        Ok(Overtaking {
            first_ms,
            stored_first_ms: first_ms,
            settled_ms: 0,
            rows: 0,
        })
    }

    /// Returns false if another source has already sent a later version of the row.
    pub(super) fn admit(&mut self, row: &Row<'_>, id: &[u8], state: &mut dyn State) -> Result<bool, Failure> {
        let Some(origin) = origin_of(row) else { return Ok(true) };
        let position = origin.position;
        self.settled_ms = origin.settled_ms;
        self.rows += 1;

        let may_expire = self.first_ms.is_some();
        if (may_expire || origin.retention == Retention::Always)
            && let Some(stored) = state.get(POSITIONS, id)?
        {
            let ahead = RowPosition::read(&mut &stored[..]).ok_or(Failure::Damaged)?;
            if ahead >= position {
                return Ok(ahead.source == position.source);
            }
            if may_expire {
                forget(&time_key(ahead.time_ms, id), state)?;
            }
        }

        if origin.retention != Retention::None {
            let mut stored = Vec::new();
            position.put(&mut stored);
            state.put(POSITIONS, id, &stored, None)?;
        }
        if origin.retention == Retention::UntilSettled {
            state.put(TIMES, &time_key(position.time_ms, id), &[], None)?;
            self.first_ms = Some(self.first_ms.unwrap_or(i64::MAX).min(position.time_ms));
        }
        Ok(true)
    }

    pub(super) fn end(mut self, state: &mut dyn State) -> Result<(), Failure> {
        if let Some(first_ms) = self.first_ms.filter(|first_ms| *first_ms < self.settled_ms) {
            self.first_ms = self.forget_settled(first_ms, state)?;
        }

        match self.first_ms {
            _ if self.first_ms == self.stored_first_ms => {}
            Some(first_ms) => state.put(FIRST, &[], &first_ms.to_be_bytes(), None)?,
            None => state.remove(FIRST, &[])?,
        }
        Ok(())
    }

    /// Forgets more rows than the call can have added. Returns the time of the first that remains.
    fn forget_settled(&self, first_ms: i64, state: &mut dyn State) -> Result<Option<i64>, Failure> {
        let keys = KeyRange {
            start: time_key(first_ms, &[]).into(),
            end: None,
        };
        let (entries, has_more) = state.scan(TIMES, &keys, 2 * self.rows + 1, false)?;

        let mut time_ms = first_ms;
        for (key, _) in entries {
            time_ms = time_of(key.clone())?;
            if time_ms >= self.settled_ms {
                return Ok(Some(time_ms));
            }
            forget(&key, state)?;
        }
        Ok(has_more.then_some(time_ms))
    }
}

/// `None` in a stage that takes its records as they arrive.
pub(super) fn origin_of(row: &Row<'_>) -> Option<RowOrigin> {
    RowOrigin::read(find(row.headers(), ORIGIN_HEADER)?)
}

fn forget(time_key: &[u8], state: &mut dyn State) -> Result<(), Failure> {
    state.remove(POSITIONS, &time_key[size_of::<i64>()..])?;
    Ok(state.remove(TIMES, time_key)?)
}

fn time_key(time_ms: i64, id: &[u8]) -> Vec<u8> {
    [&time_ms.to_be_bytes()[..], id].concat()
}

fn time_of(mut bytes: Bytes) -> Result<i64, Failure> {
    Ok(bytes.try_get_i64()?)
}
