//! A table: the latest value of each key. A null value deletes the key, and each change is a result.
//!
//! With history, the latest value is the one with the greatest event time. An older row is still passed on, as in Kafka
//! Streams, and a tombstone is remembered for the length of the history.
//!
//! With `count_by`, the results are the changes in the sizes of groups. A sum over them counts the keys of each group,
//! whichever partitions they are in.
//!
//! ```text
//! Right | key   ──►   event time, value
//! ```

use bytes::Bytes;
use plugin::json_field::JsonFields;

use super::call::Call;
use super::{Event, Pattern};
use crate::definition;
use crate::task::entry_format::{Key, Stored, Table};
use crate::task::setback::Setback;

impl definition::Table {
    /// Fails with the reason to reject the row.
    fn group(&self, value: Option<&[u8]>) -> Result<Option<Bytes>, String> {
        match (&self.count_by, value) {
            (Some(field), Some(value)) => Ok(JsonFields::parse_for(value, field)?.key(field)),
            _ => Ok(None),
        }
    }
}

impl Pattern for definition::Table {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        let Some(key) = call.key(event) else { return Ok(()) };
        let group = match self.group(event.row.value()) {
            Ok(group) => group,
            Err(reason) => {
                call.outcome.give_up(&event.row, reason);
                return Ok(());
            }
        };
        let (entry, now) = (Key::new(Table::Right).bytes(key), call.observe(event));
        if self.history_ms.is_some_and(|history_ms| event.time < now - history_ms) {
            call.late(event, now);
            return Ok(());
        }
        let lacks_field = self.count_by.is_some() && group.is_none() && event.row.value().is_some();
        call.outcome.unused.without_key += u64::from(lacks_field);
        if self.history_ms.is_none() {
            call.outcome.unused.misordered += u64::from(call.replaces_later(&entry, event, now)?);
        }
        let needs_old = self.history_ms.is_some() || self.count_by.is_some();
        let old = if needs_old { call.entries().get(&entry)? } else { None };
        let is_older = |old: &Stored| old.time <= event.time || event.follows_tombstone(old);
        let is_latest = self.history_ms.is_none() || old.as_ref().is_none_or(is_older);
        let is_future = |old: &Stored| call.core.arrival(&event.row).is_some_and(|it| it.millis() < old.time);
        call.outcome.unused.misordered += u64::from(!is_latest && old.as_ref().is_some_and(is_future));
        match (event.row.value(), self.history_ms) {
            _ if !is_latest => {}
            (None, None) => call.entries().remove(&entry),
            (None, Some(history_ms)) => {
                call.entries().put(&entry, &event.version());
                call.set_timer_again(event.time + history_ms + 1, &entry);
            }
            (Some(_), _) => call.entries().put(&entry, &event.version()),
        }
        if self.count_by.is_none() {
            let stored = event.row.stored();
            call.send(stored.shared_key(), stored.shared_value(), event.time)
                .headers = stored.copied_headers();
            call.outcome.had_harmful_disorder |= !is_latest;
        } else if is_latest {
            let old_group = self.group(old.and_then(|old| old.value).as_deref()).unwrap_or_default();
            let changes = match old_group == group {
                true => vec![(group, "0")],
                false => vec![(old_group, "-1"), (group, "1")],
            };
            for (group, change) in changes.into_iter().filter(|(group, _)| group.is_some()) {
                call.send(group, Some(change.into()), event.time);
            }
        }
        Ok(())
    }

    fn on_timer(&self, entry: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
        let start = call.stream_time() - self.history_ms.unwrap_or(0);
        if call
            .entries()
            .get(entry)?
            .is_some_and(|latest| latest.value.is_none() && latest.time < start)
        {
            call.entries().remove(entry);
        }
        Ok(())
    }
}
