//! A transform's key-value stores and timers.
//!
//! ```text
//! Stores | store name | key    ──►   value; if marked, the time is when it expires on the wall clock
//! Timers | clock | key | tag   ──►   time: when the timer is due
//! ```

use bytes::Bytes;
use model::Timestamp;
use plugin::state::{Clock, KeyRange, Scanned, State, StateEntry, StateError, StatePage, StateQuery, Timer};

use crate::store::{ScanLimit, StoreError};
use crate::task::entries::{Entries, successor};
use crate::task::entry_format::{Key, NUMBER_MAX, Parts, Stored, Table};
use crate::task::operator::Core;
use crate::task::setback::Setback;
use crate::task::{Limits, QueryError};

/// The limits of one scan.
const SCAN_ENTRIES_MAX: usize = 10_000;
const SCAN_BYTES_MAX: usize = 1 << 20;
/// The longest key of a store or a timer. The local store limits a key to 64 KiB, and escaping can double it.
const KEY_BYTES_MAX: usize = 16 << 10;

/// The task's entries while the plugin has them.
pub(super) struct Stores {
    entries: Entries,
    limits: Limits,
    stream_time: Option<Timestamp>,
    now: Timestamp,
    /// The earliest event-time timer that the call has set.
    earliest: Option<Timestamp>,
    /// Why the call has to end. The plugin's trap is only the consequence.
    setback: Option<Setback>,
}

impl Stores {
    pub(super) fn borrow(core: &mut Core) -> Self {
        Stores {
            entries: std::mem::take(&mut core.entries),
            limits: core.options.limits.clone(),
            stream_time: core.stream_time,
            now: now(core),
            earliest: None,
            setback: None,
        }
    }

    /// Returns the earliest event-time timer that the call has set.
    pub(super) fn give_back(&mut self, core: &mut Core) -> Result<Option<Timestamp>, Setback> {
        core.entries = std::mem::take(&mut self.entries);
        self.setback.take().map_or(Ok(self.earliest), Err)
    }

    fn access<T>(
        &mut self,
        key_bytes: usize,
        work: impl FnOnce(&mut Entries) -> Result<T, StoreError>,
    ) -> Result<T, StateError> {
        if key_bytes > KEY_BYTES_MAX {
            return Err(StateError(format!(
                "the key has {key_bytes} bytes, the limit is {KEY_BYTES_MAX}"
            )));
        }
        let done = work(&mut self.entries).map_err(Setback::from);
        done.and_then(|done| self.entries.check_call(&self.limits).map(|()| done))
            .map_err(|setback| {
                self.setback = Some(setback);
                StateError("the state is not available".to_owned())
            })
    }
}

impl State for Stores {
    fn get(&mut self, store: &str, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        let stored = self.access(key.len(), |entries| entries.get(&store_key(store).bytes(key)))?;
        Ok(stored.and_then(|stored| live(stored, self.now)))
    }

    fn put(&mut self, store: &str, key: &[u8], value: &[u8], ttl_ms: Option<u64>) -> Result<(), StateError> {
        let expires_at = ttl_ms.map(|ttl_ms| self.now.millis().saturating_add_unsigned(ttl_ms).min(NUMBER_MAX));
        self.access(key.len(), |entries| {
            let entry = store_key(store).bytes(key);
            if let Some(expires_at) = expires_at {
                replace_timer(entries, Clock::WallClock, &entry, Some(expires_at))?;
            }
            let (time, value) = (expires_at.unwrap_or(0), Some(Bytes::copy_from_slice(value)));
            entries.put(
                &entry,
                &Stored {
                    time,
                    is_marked: expires_at.is_some(),
                    value,
                },
            );
            Ok(())
        })
    }

    fn remove(&mut self, store: &str, key: &[u8]) -> Result<(), StateError> {
        self.access(key.len(), |entries| {
            entries.remove(&store_key(store).bytes(key));
            Ok(())
        })
    }

    fn scan(&mut self, store: &str, keys: &KeyRange, limit: usize, reverse: bool) -> Result<Scanned, StateError> {
        let (now, limit) = (self.now, limit.clamp(1, SCAN_ENTRIES_MAX));
        self.access(
            keys.start.len().max(keys.end.as_ref().map_or(0, Bytes::len)),
            |entries| {
                let (from, to) = store_key(store).range(keys);
                let (mut from, mut to) = (Bytes::copy_from_slice(&from), Bytes::copy_from_slice(&to));
                let (mut found, mut bytes) = (Vec::new(), 0);
                loop {
                    let page = match reverse {
                        true => Vec::from_iter(entries.last(&from, &to)?),
                        false => entries.scan(
                            &from,
                            &to,
                            ScanLimit {
                                entries: limit - found.len() + 1,
                                bytes: SCAN_BYTES_MAX,
                            },
                        )?,
                    };
                    match page.last() {
                        None => return Ok((found, false)),
                        Some((last, _)) if reverse => to = last.clone(),
                        Some((last, _)) => from = successor(last),
                    }
                    for (entry, stored) in page {
                        let Some(value) = live(stored, now) else { continue };
                        if found.len() == limit || bytes > SCAN_BYTES_MAX {
                            return Ok((found, true));
                        }
                        bytes += entry.len() + value.len();
                        found.push((user_key(Parts::of(&entry)?)?, value));
                    }
                }
            },
        )
    }

    fn set_timer(&mut self, timer: &Timer) -> Result<(), StateError> {
        let due = timer.at.millis().clamp(0, NUMBER_MAX);
        if timer.clock == Clock::EventTime {
            self.earliest = self.earliest.into_iter().chain([Timestamp::from_millis(due)]).min();
        }
        self.access(timer.key.len() + timer.tag.len(), |entries| {
            let entry = timer_key(timer.clock, &timer.key, &timer.tag);
            replace_timer(entries, timer.clock, &entry, Some(due))?;
            entries.put(
                &entry,
                &Stored {
                    time: due,
                    is_marked: true,
                    value: None,
                },
            );
            Ok(())
        })
    }

    fn cancel_timer(&mut self, clock: Clock, key: &[u8], tag: &str) -> Result<(), StateError> {
        self.access(key.len() + tag.len(), |entries| {
            let entry = timer_key(clock, key, tag);
            if replace_timer(entries, clock, &entry, None)? {
                entries.remove(&entry);
            }
            Ok(())
        })
    }

    fn stream_time(&self) -> Option<Timestamp> {
        self.stream_time
    }

    fn now(&self) -> Timestamp {
        self.now
    }
}

/// Removes up to `limit` due timers. Returns those of the plugin, and deletes the entries that have expired.
///
/// The plugin's timers all have the same time, so that it can set or cancel later ones before they fire.
pub(super) fn take_timers(
    core: &mut Core,
    clock: Clock,
    mut until: Timestamp,
    limit: usize,
) -> Result<Vec<Timer>, StoreError> {
    let (entries, mut timers) = (&mut core.entries, Vec::new());
    for _ in 0..limit {
        let Some((at, entry)) = entries.first_timer(clock, until)? else {
            break;
        };
        entries.cancel_timer(clock, at.millis(), &entry);
        // An entry that was written again without a time to live keeps its old timer.
        if entries
            .get(&entry)?
            .is_some_and(|stored| stored.is_marked && stored.time == at.millis())
        {
            entries.remove(&entry);
            let mut parts = Parts::of(&entry)?;
            if parts.is_in(Table::Timers) {
                let (_, key, tag) = (parts.number()?, parts.bytes()?, parts.bytes()?);
                timers.push(Timer {
                    clock,
                    at,
                    key,
                    tag: plugin::error::lossy(&tag).into_owned(),
                });
                until = at;
            }
        }
        if entries.written_bytes() > core.options.limits.call_state_bytes() / 4 {
            break;
        }
    }
    Ok(timers)
}

pub(super) fn page(core: &Core, query: &StateQuery) -> Result<StatePage, QueryError> {
    core.entries.page(store_key(&query.store), query, |parts, stored| {
        let (key, value) = (user_key(parts)?, live(stored, now(core)));
        Ok(value.is_some().then_some(StateEntry {
            key,
            window: None,
            timestamp: None,
            value,
        }))
    })
}

/// Gives an entry another timer, or none. Returns whether it had one.
fn replace_timer(entries: &mut Entries, clock: Clock, entry: &[u8], due: Option<i64>) -> Result<bool, StoreError> {
    let old = entries.get(entry)?.filter(|old| old.is_marked);
    if let Some(old) = &old {
        entries.cancel_timer(clock, old.time, entry);
    }
    if let Some(due) = due {
        entries.set_timer_again(clock, due, entry);
    }
    Ok(old.is_some())
}

fn now(core: &Core) -> Timestamp {
    core.wall_clock.unwrap_or(Timestamp::from_millis(0))
}

fn live(stored: Stored, now: Timestamp) -> Option<Bytes> {
    stored.value.filter(|_| !stored.is_marked || now.millis() < stored.time)
}

fn store_key(store: &str) -> Key {
    Key::new(Table::Stores).bytes(store.as_bytes())
}

fn user_key(mut parts: Parts<'_>) -> Result<Bytes, crate::changelog::ChangelogError> {
    parts.bytes()?;
    parts.bytes()
}

fn timer_key(clock: Clock, key: &[u8], tag: &str) -> Key {
    let clock = i64::from(clock == Clock::WallClock);
    Key::new(Table::Timers).number(clock).bytes(key).bytes(tag.as_bytes())
}
