//! What the steps without state do to the key and the headers of a row, so that it can be found again.

use std::borrow::Cow;

use deployment::typed_keys;
use expression::{Header, Payload, Record};

use super::{EVENT_HEADER, KEY, KEY_BYTES_MAX, TARGET, WINDOW, find, is_internal};

/// What a step does to a row, apart from its value.
pub(in crate::run) enum RowEdit<'a> {
    /// The record becomes a row.
    Enter { is_windowed: bool },
    /// The group becomes the key that later steps see.
    Group { key: Cow<'a, [u8]>, is_json: bool },
    /// The row gets its own key back, and goes to an aggregate.
    ToGroup,
    /// The row goes to a join, with the key of its partner.
    ToPartner(Option<Cow<'a, [u8]>>),
}

/// The parts that differ from the record before the edit.
#[derive(Default)]
pub(in crate::run) struct Edited<'a> {
    pub key: Option<Cow<'a, [u8]>>,
    /// Whether the new key may need quotes. One that comes back from a header has them.
    pub is_string: bool,
    removes: &'static [&'static str],
    removes_all: bool,
    added: Option<(&'static str, Vec<u8>)>,
}

impl<'a> RowEdit<'a> {
    /// `stored_key` is the record's key as it would be stored. Fails with the reason to reject the record.
    pub(in crate::run) fn apply(
        self,
        record: &Record<'a>,
        stored_key: Option<&[u8]>,
        has_typed_keys: bool,
    ) -> Result<Edited<'a>, String> {
        let own_key = find(record.headers.iter().copied(), KEY);
        let is_tombstone = record.value.bytes().is_none();
        let mut edited = Edited::default();

        match self {
            RowEdit::Enter { is_windowed } => {
                let missing = "the record has no key, so it has no row; give it one with a `key` step";
                checked(stored_key.ok_or(missing)?)?;

                let bounds = record.window.filter(|_| is_windowed);
                let window = bounds.map(|bounds| bounds.map(|time| time.millis().to_be_bytes()).concat());
                edited.added = window.map(|window| (WINDOW, window));
                edited.removes_all = true;
            }
            RowEdit::Group { key, is_json } => {
                edited.key = Some(key);
                edited.is_string = !is_json;
                edited.added = stored_key.filter(|_| own_key.is_none()).map(|key| (KEY, key.to_vec()));
            }
            RowEdit::ToGroup => {
                if !is_tombstone {
                    let group = checked(stored_key.unwrap_or_default())?;
                    edited.added = Some((TARGET, group.to_vec()));
                }
                edited.key = own_key.map(Cow::Borrowed);
                edited.removes = &[KEY];
            }
            RowEdit::ToPartner(None) => {}
            RowEdit::ToPartner(Some(partner)) => {
                // The other side has all its keys as strings, so that 42 matches "42".
                let quoted = has_typed_keys.then(|| typed_keys::quoted(&partner)).flatten();
                let partner = checked(quoted.as_deref().unwrap_or(&partner))?;
                edited.added = Some((TARGET, partner.to_vec()));
            }
        }
        Ok(edited)
    }
}

impl Edited<'_> {
    /// Calls `go_on` with the record after the edit.
    pub(in crate::run) fn with_record<T>(&self, record: &Record<'_>, go_on: impl FnOnce(&Record<'_>) -> T) -> T {
        let is_removed = |name: &[u8]| {
            let is_forged = self.removes_all && is_internal(name) && name != EVENT_HEADER.as_bytes();
            is_forged || self.removes.iter().any(|other| name == other.as_bytes())
        };
        let kept = record.headers.iter().copied().filter(|(name, _)| !is_removed(name));
        let added = self
            .added
            .iter()
            .map(|(name, value)| (name.as_bytes(), Some(&value[..])));
        let headers: Vec<Header<'_>> = kept.chain(added).collect();

        let key = self.key.as_deref().map(|key| Payload::new(Some(key)));
        go_on(&Record {
            key: key.as_ref().unwrap_or(record.key),
            headers: &headers,
            ..*record
        })
    }
}

fn checked(key: &[u8]) -> Result<&[u8], String> {
    if key.len() > KEY_BYTES_MAX {
        let size_bytes = key.len();
        return Err(format!(
            "the key has {size_bytes} bytes, and the limit in a table is {KEY_BYTES_MAX}"
        ));
    }
    Ok(key)
}
