//! Lets a window aggregator set each row's key and event time before windows are assigned.

use crate::bindings::exports::millstream::plugin::keying;
use crate::bindings::millstream::plugin::types::{Batch, Rejection};
use crate::plugin::{Adapter, Plugin, with};
use crate::rows::{Row, Rows, append};

/// The key that a row is grouped by.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub enum Key {
    /// Use the record's key.
    #[default]
    Kept,
    /// No key. The row is not added to any window.
    Nothing,
    Is(Vec<u8>),
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Assigned {
    pub key: Key,
    /// Event time in milliseconds since 1970; `None` is the record's own timestamp.
    pub timestamp: Option<i64>,
}

pub trait Keying: Plugin {
    /// # Errors
    /// The reason for rejecting the row. It is sent to the dead-letter topic with the row.
    fn assign(&mut self, row: &Row<'_>) -> Result<Assigned, String>;
}

impl<P: Keying> keying::Guest for Adapter<P> {
    fn assign(rows: Batch) -> keying::Keys {
        with(|plugin: &mut P| assign(plugin, &Rows::new(rows)))
    }
}

/// Omits unchanged columns.
fn assign<P: Keying>(plugin: &mut P, rows: &Rows) -> keying::Keys {
    let mut keys = keying::Keys {
        spans: Vec::new(),
        timestamps: Vec::new(),
        arena: Vec::new(),
        rejections: Vec::new(),
    };
    // A column begins at the first row that changes it, with the unchanged values of the rows before.
    let (mut new_keys, mut new_timestamps) = (false, false);
    for (index, row) in (0u32..).zip(rows.iter()) {
        let assigned = plugin.assign(&row).unwrap_or_else(|reason| {
            keys.rejections.push(Rejection { row: index, reason });
            Assigned::default()
        });
        let earlier = || rows.iter().take(row.index());
        if assigned.timestamp.is_some() && !std::mem::replace(&mut new_timestamps, true) {
            keys.timestamps.extend(earlier().map(|row| row.timestamp()));
        }
        if new_timestamps {
            keys.timestamps.push(assigned.timestamp.unwrap_or(row.timestamp()));
        }
        if assigned.key != Key::Kept && !std::mem::replace(&mut new_keys, true) {
            keys.spans
                .extend(earlier().flat_map(|row| append(&mut keys.arena, row.key())));
        }
        if new_keys {
            let key = match &assigned.key {
                Key::Kept => row.key(),
                Key::Nothing => None,
                Key::Is(key) => Some(key.as_slice()),
            };
            keys.spans.extend(append(&mut keys.arena, key));
        }
    }
    keys
}
