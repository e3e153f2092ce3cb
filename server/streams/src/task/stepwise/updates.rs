//! The updates of sliding windows and sessions. With [`Emit::Interval`], they wait in a table until the next emission.
//!
//! ```text
//! Unemitted | key | 0 | start | end   ──►   time: the result's, no value: the tombstone of a replaced session
//! Unemitted | key | 0 | start | 0     ──►   time: the last start, marked: these sliding windows of a busy key have changed
//! Unemitted | key | 1 | start | end   ──►   time: the result's, value: accumulator, marked: the window has no result yet
//! ```
//!
//! The tombstones of a key sort first, so a reader never holds a session together with the one that replaces it.

use bytes::Bytes;
use model::Timestamp;
use plugin::Window;

use super::Pattern;
use super::call::Call;
use crate::emit::Emit;
use crate::store::{ScanLimit, StoreError};
use crate::task::entries::Entries;
use crate::task::entry_format::{Key, Parts, Stored, Table};
use crate::task::setback::Setback;

const TOMBSTONE: i64 = 0;
const UPDATE: i64 = 1;

/// The state of a window after a row.
pub(super) struct Update {
    pub window: Window,
    pub accumulator: Bytes,
    pub time: i64,
    /// The row has created the window.
    pub is_new: bool,
}

impl Call<'_> {
    pub(super) fn update(&mut self, emit: Emit, key: &[u8], update: Update) -> Result<(), Setback> {
        match emit {
            Emit::Final => {}
            Emit::Update => self.fire(key, update.window, update.accumulator, update.time, false),
            Emit::Interval => {
                let entry = unemitted(key, UPDATE, update.window);
                let earlier = if update.is_new {
                    None
                } else {
                    self.entries().get(&entry)?
                };
                let stored = Stored {
                    is_marked: earlier.as_ref().map_or(update.is_new, |earlier| earlier.is_marked),
                    ..Stored::new(update.time, Some(update.accumulator))
                };
                match earlier {
                    Some(_) => self.entries().put(&entry, &stored),
                    None => self.entries().insert(&entry, &stored),
                }
                self.core.has_unemitted_entries = true;
            }
        }
        Ok(())
    }

    /// Withdraws the result of a session that `successor` replaces.
    pub(super) fn withdraw(
        &mut self,
        emit: Emit,
        key: &[u8],
        session: Window,
        successor: Window,
    ) -> Result<(), Setback> {
        match emit {
            // As in Kafka Streams, this includes a session that keeps its bounds, unless it is a single instant.
            Emit::Update if successor.start < successor.end => self.tombstone(key, session),
            Emit::Interval if session != successor => {
                let entry = unemitted(key, UPDATE, session);
                let update = self.entries().get(&entry)?;
                if update.is_some() {
                    self.entries().remove(&entry);
                }
                if !update.is_some_and(|update| update.is_marked) {
                    let tombstone = Stored::new(session.end.millis(), None);
                    self.entries().insert(&unemitted(key, TOMBSTONE, session), &tombstone);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Emits up to `limit` waiting results from the entry `from` on, while the call has room.
    pub(super) fn emit_updates(&mut self, pattern: &dyn Pattern, from: &[u8], limit: usize) -> Result<(), Setback> {
        let page = ScanLimit {
            entries: limit,
            bytes: self.core.options.limits.pane_bytes,
        };
        self.cause = None;
        for (entry, stored) in self.entries().scan(from, &Key::new(Table::Unemitted).end(), page)? {
            let mut parts = Parts::of(&entry)?;
            let (key, _) = (parts.bytes()?, parts.number()?);
            let [start, end] = [parts.number()?, parts.number()?].map(Timestamp::from_millis);
            self.entries().remove(&entry);
            match stored.value {
                // This adds entries, so the rest of the page is out of date.
                None if stored.is_marked => return pattern.on_changed(&key, start.millis()..=stored.time, limit, self),
                Some(accumulator) => self.fire(&key, Window { start, end }, accumulator, stored.time, false),
                None => self.tombstone(&key, Window { start, end }),
            }
            self.handled += 1;
            if self.is_full() {
                break;
            }
        }
        Ok(())
    }

    fn tombstone(&mut self, key: &[u8], session: Window) {
        let key = Some(Bytes::copy_from_slice(key));
        self.send(key, None, session.end.millis()).window = Some(session);
    }
}

/// The first waiting result from the entry `from` on.
pub(super) fn first_unemitted(entries: &Entries, from: &[u8]) -> Result<Option<Bytes>, StoreError> {
    let one = ScanLimit { entries: 1, bytes: 0 };
    let mut found = entries.scan(from, &Key::new(Table::Unemitted).end(), one)?;
    Ok(found.pop().map(|(entry, _)| entry))
}

/// The entry of the changed windows from `start` on. It sorts before the key's results, as a tombstone does.
pub(super) fn changed_range(key: &[u8], start: i64) -> Key {
    Key::new(Table::Unemitted)
        .bytes(key)
        .number(TOMBSTONE)
        .number(start)
        .number(0)
}

fn unemitted(key: &[u8], kind: i64, window: Window) -> Key {
    let entry = Key::new(Table::Unemitted).bytes(key).number(kind);
    entry.number(window.start.millis()).number(window.end.millis())
}
