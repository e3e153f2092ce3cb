//! What a pattern can do during one call: read and write entries, merge accumulators and ask for results.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::{Offset, Timestamp};
use plugin::state::Clock;
use plugin::{Batch, Pane, Trap, TrapKind, Window};

use super::Event;
use super::rekey::SeenKeys;
use super::results::Pending;
use crate::definition::Definition;
use crate::store::ScanLimit;
use crate::task::Refused;
use crate::task::busy_keys::BusyKey;
use crate::task::entries::{Entries, Layers};
use crate::task::entry_format::Stored;
use crate::task::operator::{Core, Plugin};
use crate::task::outcome::{Assigned, Outcome};
use crate::task::row_parts::reasons;
use crate::task::setback::Setback;

pub(super) struct Call<'a> {
    pub core: &'a mut Core,
    pub(super) plugin: &'a mut Plugin,
    pub outcome: Outcome,
    pub(super) pending: Pending,
    /// The input and offset of the row that is the reason for the next results.
    pub cause: Option<(u32, Offset)>,
    /// The number of timers that have begun to fire and of waiting results that were emitted.
    pub handled: usize,
    /// The time of the timer that is firing.
    pub due: i64,
    /// See [`ResultRow::due`](crate::ResultRow::due).
    pub timer: Option<Timestamp>,
    /// Saves a rekey from reading its only entry for each row.
    pub seen_keys: Option<SeenKeys>,
    /// The results of this call become dead letters.
    pub is_giving_up: bool,
    /// The busy keys that this call has used. They are forgotten if it fails.
    busy_keys: BTreeMap<Bytes, BusyKey>,
    /// The size of the rows that were read for busy keys.
    pub loaded_bytes: usize,
}

impl<'a> Call<'a> {
    pub(super) fn new(core: &'a mut Core, plugin: &'a mut Plugin) -> Self {
        Call {
            outcome: core.outcome(),
            cause: core.last_row,
            pending: Pending::default(),
            handled: 0,
            due: 0,
            timer: None,
            seen_keys: None,
            is_giving_up: false,
            busy_keys: BTreeMap::new(),
            loaded_bytes: 0,
            core,
            plugin,
        }
    }

    /// Asks the plugin for the keys and event times of the rows. An aggregator also gives an accumulator for each.
    pub(super) fn prepare(&mut self, rows: &Batch) -> Result<(Assigned, Vec<Bytes>), Setback> {
        let keying = match &mut self.plugin {
            Plugin::Aggregator(aggregator) => aggregator.keying(),
            Plugin::Joiner(joiner) => joiner.keying(),
            Plugin::None | Plugin::Transform(_) => None,
        };
        self.core.calls.guest_calls += u64::from(keying.is_some());
        let mut assigned = Assigned::new(keying.map(|keying| keying.assign(rows)).transpose()?);
        let Plugin::Aggregator(aggregator) = &mut self.plugin else {
            return Ok((assigned, Vec::new()));
        };
        let indexes: Vec<u32> = (0..).take(rows.len()).collect();
        // Sliding windows skip tombstones, so the plugin must not reject them.
        let takes_tombstones = !matches!(self.core.options.definition, Definition::Sliding(_));
        let wanted = rows.rows().filter(|row| takes_tombstones || row.value().is_some());
        let wanted = wanted.filter(|row| !assigned.rejected.contains_key(&row.index()));
        let pane = |row: plugin::Row<'_>| {
            // The row's windows are not known yet.
            let time = assigned.time(&row);
            Some(Pane {
                window: Window { start: time, end: time },
                key: assigned.key(&rows.row(row.index()))?,
                accumulator: None,
                rows: std::slice::from_ref(&indexes[row.index()]),
                each: false,
            })
        };
        let panes: Vec<_> = wanted.filter_map(pane).collect();
        self.core.calls.guest_calls += 1;
        let reply = aggregator.accumulate(rows, &panes)?;
        reply.check(&panes, rows.len())?;
        let (mut accumulators, mut rejected) = (vec![Bytes::new(); rows.len()], reasons(&reply.rejections));
        let asked: Vec<usize> = panes.iter().map(|pane| pane.rows[0] as usize).collect();
        for (row, accumulator) in asked.into_iter().zip(reply.accumulators) {
            accumulators[row] = accumulator;
            assigned.rejected.extend(rejected.remove_entry(&row));
        }
        Ok((assigned, accumulators))
    }

    /// Computes the results and checks the limits.
    pub(super) fn finish(mut self) -> Result<Outcome, Setback> {
        self.core.entries.check_call(&self.core.options.limits)?;
        self.compute_results()?;
        self.core.finish_results(&mut self.outcome)?;
        for (key, busy) in self.busy_keys {
            self.core.busy_keys.put_back(key, busy, self.core.options.cache_bytes);
        }
        Ok(self.outcome)
    }

    /// Whether the call should end. The margin leaves room for the row or timer that fills it.
    pub(super) fn is_full(&self) -> bool {
        let limits = &self.core.options.limits;
        self.core.entries.written_bytes() > limits.call_state_bytes() / 4
            || self.pending.size_bytes > limits.call_bytes / 4
            || self.pending.len() >= limits.firings_per_call.max(1)
            || self.has_loaded_enough()
    }

    pub(super) fn has_loaded_enough(&self) -> bool {
        self.loaded_bytes > self.core.options.limits.call_bytes
    }

    /// What is remembered about a busy key. It is forgotten unless it is passed to [`Call::keep_busy`].
    pub(super) fn take_busy(&mut self, key: &[u8]) -> BusyKey {
        let used = self.busy_keys.remove(key);
        used.or_else(|| self.core.busy_keys.take(key)).unwrap_or_default()
    }

    pub(super) fn keep_busy(&mut self, key: &[u8], busy: BusyKey) {
        self.busy_keys.insert(Bytes::copy_from_slice(key), busy);
    }

    pub(super) fn entries(&mut self) -> &mut Entries {
        &mut self.core.entries
    }

    /// All entries in a range. A row that needs more of them than fit into a call is rejected.
    pub(super) fn all(&self, from: &[u8], to: &[u8]) -> Result<Vec<(Bytes, Stored)>, Setback> {
        self.all_in(Layers::All, from, to)
    }

    pub(super) fn all_in(&self, layers: Layers, from: &[u8], to: &[u8]) -> Result<Vec<(Bytes, Stored)>, Setback> {
        let (found, bytes) = self.up_to_limits(layers, from, to)?;
        self.check_limits(found.len(), bytes)?;
        Ok(found)
    }

    /// The entries in a range, and their size. If these are not all, they fail [`Call::check_limits`].
    pub(super) fn up_to_limits(
        &self,
        layers: Layers,
        from: &[u8],
        to: &[u8],
    ) -> Result<(Vec<(Bytes, Stored)>, usize), Setback> {
        let limits = &self.core.options.limits;
        let page = ScanLimit {
            entries: limits.entries_per_row + 1,
            bytes: limits.call_bytes.saturating_add(limits.pane_bytes),
        };
        let found = self.core.entries.scan_in(layers, from, to, page)?;
        let bytes = found.iter().map(|(key, stored)| entry_bytes(key, stored)).sum();
        Ok((found, bytes))
    }

    pub(super) fn check_limits(&self, entries: usize, bytes: usize) -> Result<(), Setback> {
        let limits = &self.core.options.limits;
        if entries > limits.entries_per_row || bytes > limits.call_bytes {
            return Err(Setback::TooLarge(format!(
                "the key has more than {} records or {} bytes in reach of this record",
                limits.entries_per_row, limits.call_bytes
            )));
        }
        Ok(())
    }

    /// Sets a timer on stream time.
    pub(super) fn set_timer(&mut self, due: i64, entry: &[u8]) {
        self.core.entries.set_timer(Clock::EventTime, due, entry);
    }

    /// Sets a timer that the entry may have already.
    pub(super) fn set_timer_again(&mut self, due: i64, entry: &[u8]) {
        self.core.entries.set_timer_again(Clock::EventTime, due, entry);
    }

    /// Removes the first entries of a range. Returns whether that were all.
    pub(super) fn remove_some(&mut self, from: &[u8], to: &[u8]) -> Result<bool, Setback> {
        /// More than a row adds, and far less than a call may write.
        const PAGE: ScanLimit = ScanLimit {
            entries: 16,
            bytes: 16 << 10,
        };
        let entries = &mut self.core.entries;
        for (key, _) in entries.scan(from, to, PAGE)? {
            entries.remove(&key);
        }
        Ok(entries.last(from, to)?.is_none())
    }

    /// Records the event's time, and returns stream time.
    pub(super) fn observe(&mut self, event: &Event<'_>) -> i64 {
        if event.has_time {
            self.outcome.observe(Timestamp::from_millis(event.time));
        }
        self.stream_time()
    }

    pub(super) fn stream_time(&self) -> i64 {
        self.outcome.stream_time.map_or(-1, Timestamp::millis)
    }

    /// See [`Core::latest_time`].
    pub(super) fn latest_time(&self) -> i64 {
        self.outcome.latest_time().map_or(-1, Timestamp::millis)
    }

    /// The event's key. A row without one is counted.
    pub(super) fn key<'e>(&mut self, event: &Event<'e>) -> Option<&'e [u8]> {
        if event.key.is_none() {
            self.outcome.refuse(&event.row, Refused::NullKey);
        }
        event.key
    }

    /// Whether a table's row replaces a value with a later event time that is not from a fast clock. `latest` is at least the time
    /// of each stored value, so a row in order needs no lookup.
    pub(super) fn replaces_later(&mut self, entry: &[u8], event: &Event<'_>, latest: i64) -> Result<bool, Setback> {
        if !event.has_time || event.time >= latest {
            return Ok(false);
        }
        let arrival_ms = self.core.arrival(&event.row).map_or(i64::MAX, |it| it.millis());
        Ok(self
            .entries()
            .get(entry)?
            .is_some_and(|old| event.time < old.time && old.time <= arrival_ms))
    }

    /// The event's value. A row without one is logged.
    pub(super) fn value(&mut self, event: &Event<'_>) -> Option<Bytes> {
        let value = event.row.shared_value();
        if value.is_none() {
            self.outcome.refuse(&event.row, Refused::NullValue);
        }
        value
    }

    /// The event is too far behind `now` to have any effect.
    pub(super) fn late(&mut self, event: &Event<'_>, now: i64) {
        self.outcome.refuse(&event.row, Refused::Late { windows: 1, of: 1 });
        let [time, now] = [event.time, now].map(Timestamp::from_millis);
        self.outcome.keep_late(&self.core.options, &event.row, time, now);
    }

    /// Merges each list into one accumulator, keeping the order. All lists share one plugin call for each level.
    pub(super) fn merge(&mut self, mut lists: Vec<Vec<Bytes>>) -> Result<Vec<Bytes>, Setback> {
        while lists.iter().any(|list| list.len() > 1) {
            let Plugin::Aggregator(aggregator) = &mut self.plugin else {
                return Err(Trap::new(TrapKind::Fault, "the plugin is not an aggregator").into());
            };
            let pairs = lists.iter().flat_map(|list| list.chunks_exact(2));
            let pairs: Vec<_> = pairs.map(|pair| (pair[0].clone(), pair[1].clone())).collect();
            self.core.calls.guest_calls += 1;
            let merged = aggregator.merge(&pairs)?;
            plugin::serde::check_items(merged.len(), pairs.len())?;
            let mut merged = merged.into_iter();
            for list in &mut lists {
                let odd = if list.len() % 2 == 1 { list.pop() } else { None };
                *list = merged.by_ref().take(list.len() / 2).chain(odd).collect();
            }
        }
        Ok(lists
            .into_iter()
            .map(|mut list| list.pop().unwrap_or_default())
            .collect())
    }
}

pub(super) fn entry_bytes(key: &[u8], stored: &Stored) -> usize {
    key.len() + stored.size_bytes()
}
