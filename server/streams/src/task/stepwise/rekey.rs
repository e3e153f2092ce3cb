//! Copies each row with a field of its value as the key, or with its own key. The output topic then has all rows of a key in
//! one partition.
//!
//! A tombstone has no fields. It is copied if the field has been the record's own key in all rows so far.
//!
//! ```text
//! Right   ──►   the name of the field, after the first row with a key; marked once the field has differed from that key
//! ```

use deployment::dead_letter::REKEY_ARRIVAL;
use plugin::Header;
use plugin::json_field::JsonFields;

use super::call::Call;
use super::{Event, Pattern};
use crate::task::Refused;
use crate::task::entry_format::{Key, Stored, Table};
use crate::task::setback::Setback;

pub(super) struct Rekey {
    pub field: Option<String>,
}

/// How the keys of the rows so far compare with their field.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SeenKeys {
    None,
    Equal,
    Different,
}

impl Pattern for Rekey {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        let key = match (&self.field, event.row.value()) {
            (Some(field), Some(value)) => {
                let key = JsonFields::parse_for(value, field).map(|fields| fields.key(field));
                if let (Ok(Some(key)), Some(own)) = (&key, event.key) {
                    note_key(field, **key == *own, call)?;
                }
                key
            }
            (Some(field), None) if event.key.is_some() && seen_keys(field, call)? != SeenKeys::Equal => Err(format!(
                "a tombstone has no field {field:?}, so its new key is unknown; to keep tombstones, repartition the topic by \
                 its own key"
            )),
            _ => Ok(event.row.shared_key()),
        };
        match key {
            Err(reason) => call.outcome.give_up(&event.row, reason),
            Ok(None) if self.field.is_some() => call.outcome.refuse(&event.row, Refused::NullKey),
            Ok(key) => {
                call.observe(event);
                let stored = event.row.stored();
                let mut headers = stored.copied_headers();
                if let Some(arrival) = call.core.arrival(&event.row).filter(|it| it.millis() < event.time) {
                    headers.retain(|it| it.name != REKEY_ARRIVAL);
                    let (name, value) = (REKEY_ARRIVAL.into(), Some(format!("{},{arrival}", event.time).into()));
                    headers.push(Header { name, value });
                }
                call.send(key, stored.shared_value(), event.time).headers = headers;
            }
        }
        Ok(())
    }
}

fn seen_keys(field: &str, call: &mut Call<'_>) -> Result<SeenKeys, Setback> {
    if let Some(seen) = call.seen_keys {
        return Ok(seen);
    }
    // A new deployment may have changed the field.
    let stored = call.entries().get(&Key::new(Table::Right))?;
    let seen = match stored.filter(|stored| stored.value.as_deref() == Some(field.as_bytes())) {
        None => SeenKeys::None,
        Some(stored) if stored.is_marked => SeenKeys::Different,
        Some(_) => SeenKeys::Equal,
    };
    Ok(*call.seen_keys.insert(seen))
}

fn note_key(field: &str, is_equal: bool, call: &mut Call<'_>) -> Result<(), Setback> {
    let seen = if is_equal { SeenKeys::Equal } else { SeenKeys::Different };
    if seen > seen_keys(field, call)? {
        let stored = Stored {
            is_marked: !is_equal,
            ..Stored::new(0, Some(field.to_owned().into()))
        };
        call.entries().put(&Key::new(Table::Right), &stored);
        call.seen_keys = Some(seen);
    }
    Ok(())
}
