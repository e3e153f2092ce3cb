//! A join of two tables. A change of either gives the new result for its key, or a tombstone if that result has ceased
//! to exist.
//!
//! ```text
//! Left | key, Right | key   ──►   event time, value
//! ```

use bytes::Bytes;
use deployment::operation::JoinKind;
use deployment::typed_keys::key_before_join;

use super::call::Call;
use super::results::{Match, Side};
use super::stream_stream::{is_preserved, side_table};
use super::{Event, Pattern};
use crate::task::DeadLetterSource;
use crate::task::entry_format::{Key, Stored};
use crate::task::setback::Setback;

pub(super) struct TableTable {
    pub kind: JoinKind,
}

impl Pattern for TableTable {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        let Some(key) = call.key(event) else { return Ok(()) };
        call.observe(event);
        let (input, latest) = (event.row.input(), call.latest_time());
        let entry = Key::new(side_table(input)).bytes(key);
        call.outcome.unused.misordered += u64::from(call.replaces_later(&entry, event, latest)?);
        let other = call.entries().get(&Key::new(side_table(1 - input)).bytes(key))?;
        let other = other.and_then(|other| {
            Some(Side {
                value: other.value?,
                time: other.time,
            })
        });
        let own = event.row.shared_value().map(|value| Side {
            value,
            time: event.time,
        });
        call.outcome.has_found_partner |= own.is_some() && other.is_some();
        let has_result = |has_own: bool| match (has_own, other.is_some()) {
            (true, has_other) => has_other || is_preserved(self.kind, input),
            (false, has_other) => has_other && is_preserved(self.kind, 1 - input),
        };
        let deleted = if own.is_none() {
            call.entries().get(&entry)?
        } else {
            None
        };
        let had_own = deleted.is_some();
        match &own {
            Some(own) => call
                .entries()
                .put(&entry, &Stored::new(own.time, Some(own.value.clone()))),
            None if had_own => call.entries().remove(&entry),
            None => return Ok(()),
        }
        let mut key = Some(Bytes::copy_from_slice(key));
        let time = other.as_ref().map_or(event.time, |other| other.time.max(event.time));
        if has_result(own.is_some()) {
            call.join(Match {
                key,
                sides: if input == 0 { [own, other] } else { [other, own] },
                time,
                input,
                headers: event.row.copied_headers(),
                source: DeadLetterSource::Result(Some(event.row.offset())),
            });
        } else if has_result(had_own) {
            // The tombstone needs the key of the result that it deletes, which has the type of its left side if it has one.
            if call.core.options.stores_typed_keys() {
                let value = match other {
                    Some(left) if input == 1 => Some(left.value),
                    _ => deleted.and_then(|stored| stored.value),
                };
                key = key.map(|key| key_before_join(key, value.as_deref()));
            }
            call.send(key, None, time).headers = event.row.copied_headers();
        }
        Ok(())
    }
}
