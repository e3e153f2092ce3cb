//! The `state` import: a transform's key-value stores.
//!
//! A handle holds only the index of its store, so it stays valid between calls. The deadline cannot interrupt a host
//! function, so the functions for many keys check it themselves.

use std::sync::PoisonError;

use bytes::Bytes;
use plugin::NULL;
use plugin::state::{KeyRange, State};
use wasmtime::Result;
use wasmtime::component::Resource;
use wasmtime::error::Error;

use super::HostState;
use crate::bindings::millstream::plugin::state;

/// The most bytes that one function returns.
const READ_BYTES_MAX: usize = 16 << 20;
/// Keys between two checks of the deadline.
const KEYS_PER_CHECK: usize = 256;

type Handle = Resource<state::Store>;

impl HostState {
    pub(super) fn with_state<T>(&self, work: impl FnOnce(&mut dyn State) -> Result<T>) -> Result<T> {
        let closed = || Error::msg("state and timers are available only while a transform handles rows or timers");
        let state = self.call.state.as_ref().ok_or_else(closed)?;
        work(&mut *state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn with_store<T>(&self, handle: &Handle, work: impl FnOnce(&mut dyn State, &str) -> Result<T>) -> Result<T> {
        let name = self.settings.task.stores.get(handle.rep() as usize);
        let name = name.ok_or_else(|| Error::msg("unknown store handle"))?;
        self.with_state(|state| work(state, name))
    }

    fn for_each<I, T>(
        &self,
        handle: &Handle,
        items: impl IntoIterator<Item = I>,
        mut work: impl FnMut(&mut dyn State, &str, I) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.with_store(handle, |state, store| {
            let one = |(index, item): (usize, I)| {
                if index % KEYS_PER_CHECK == KEYS_PER_CHECK - 1 {
                    self.call.deadline.ticks_left()?;
                }
                work(state, store, item)
            };
            items.into_iter().enumerate().map(one).collect()
        })
    }

    fn read_all<K: AsRef<[u8]>>(&self, handle: &Handle, keys: Vec<K>) -> Result<Vec<Option<Bytes>>> {
        let mut bytes = 0;
        self.for_each(handle, keys, |state, store, key| {
            let value = state.get(store, key.as_ref())?;
            bytes += value.as_ref().map_or(0, Bytes::len);
            match bytes > READ_BYTES_MAX {
                true => Err(Error::msg(format!(
                    "the values exceed the limit of {READ_BYTES_MAX} bytes for one read"
                ))),
                false => Ok(value),
            }
        })
    }
}

impl state::Host for HostState {}

impl state::HostStore for HostState {
    fn open(&mut self, name: String) -> Result<Handle> {
        let declared = (0..).zip(&self.settings.task.stores).find(|(_, store)| **store == name);
        let unknown = || {
            Error::msg(format!(
                "the store {name:?} is not among the stores of the plugin's descriptor"
            ))
        };
        Ok(Resource::new_own(declared.ok_or_else(unknown)?.0))
    }

    fn get(&mut self, handle: Handle, key: Vec<u8>) -> Result<Option<Vec<u8>>> {
        self.with_store(&handle, |state, store| Ok(state.get(store, &key)?.map(Vec::from)))
    }

    fn get_many(&mut self, handle: Handle, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>> {
        Ok(self
            .read_all(&handle, keys)?
            .into_iter()
            .map(|value| value.map(Vec::from))
            .collect())
    }

    fn add(&mut self, handle: Handle, key: Vec<u8>, delta: i64) -> Result<i64> {
        self.with_store(&handle, |state, store| add(state, store, &key, delta))
    }

    fn put(&mut self, handle: Handle, key: Vec<u8>, value: Vec<u8>, ttl_ms: Option<u64>) -> Result<()> {
        self.with_store(&handle, |state, store| Ok(state.put(store, &key, &value, ttl_ms)?))
    }

    fn put_many(&mut self, handle: Handle, entries: Vec<(Vec<u8>, Vec<u8>)>) -> Result<()> {
        self.for_each(&handle, entries, |state, store, (key, value)| {
            Ok(state.put(store, &key, &value, None)?)
        })
        .map(drop)
    }

    fn remove(&mut self, handle: Handle, key: Vec<u8>) -> Result<()> {
        self.with_store(&handle, |state, store| Ok(state.remove(store, &key)?))
    }

    fn get_columns(&mut self, handle: Handle, keys: state::Columns) -> Result<state::Values> {
        let mut values = state::Values {
            spans: Vec::new(),
            arena: Vec::new(),
        };
        for value in self.read_all(&handle, keys_of(&keys)?)? {
            let position = u32::try_from(values.arena.len())?;
            values.spans.extend([
                position,
                value.as_ref().map_or(Ok(NULL), |value| u32::try_from(value.len()))?,
            ]);
            values.arena.extend_from_slice(value.as_deref().unwrap_or_default());
        }
        Ok(values)
    }

    fn add_columns(&mut self, handle: Handle, keys: state::Columns, deltas: Vec<i64>) -> Result<Vec<i64>> {
        let keys = keys_of(&keys)?;
        if keys.len() != deltas.len() {
            return Err(Error::msg(format!("{} keys, but {} deltas", keys.len(), deltas.len())));
        }
        self.for_each(&handle, keys.into_iter().zip(deltas), |state, store, (key, delta)| {
            add(state, store, key, delta)
        })
    }

    /// A null value removes its key.
    fn put_columns(&mut self, handle: Handle, entries: state::Columns) -> Result<()> {
        let parts = plugin::columns::parts(&entries.spans, &entries.arena)?;
        let put = |state: &mut dyn State, store: &str, entry: &[Option<&[u8]>]| match *entry {
            [Some(key), Some(value)] => Ok(state.put(store, key, value, None)?),
            [Some(key), None] => Ok(state.remove(store, key)?),
            _ => Err(Error::msg(
                "each entry needs a key span and a value span, and a key must not be null",
            )),
        };
        self.for_each(&handle, parts.chunks(2), put).map(drop)
    }

    fn scan(
        &mut self,
        handle: Handle,
        start: Vec<u8>,
        end: Option<Vec<u8>>,
        limit: u32,
        reverse: bool,
    ) -> Result<state::Page> {
        let keys = KeyRange {
            start: start.into(),
            end: end.map(Bytes::from),
        };
        let (found, more) = self.with_store(&handle, |state, store| {
            Ok(state.scan(store, &keys, limit as usize, reverse)?)
        })?;
        let entries = found
            .into_iter()
            .map(|(key, value)| (key.into(), value.into()))
            .collect();
        Ok(state::Page { entries, more })
    }

    fn drop(&mut self, _: Handle) -> Result<()> {
        Ok(())
    }
}

fn add(state: &mut dyn State, store: &str, key: &[u8], delta: i64) -> Result<i64> {
    let before = state.get(store, key)?.map_or(Ok([0; 8]), |value| value[..].try_into());
    let before = before.map_err(|_| Error::msg("the value is not a counter of 8 bytes"))?;
    let sum = i64::from_le_bytes(before)
        .checked_add(delta)
        .ok_or_else(|| Error::msg("the counter overflows"))?;
    state.put(store, key, &sum.to_le_bytes(), None)?;
    Ok(sum)
}

fn keys_of(columns: &state::Columns) -> Result<Vec<&[u8]>> {
    let keys: Option<_> = plugin::columns::parts(&columns.spans, &columns.arena)?
        .into_iter()
        .collect();
    keys.ok_or_else(|| Error::msg("a key must not be null"))
}

#[cfg(test)]
mod tests;
