//! Writes values as JSON. A timestamp becomes RFC 3339 text in UTC, a duration text in seconds, and bytes become base64.
//!
//! Keys and identities decide where state is stored, so their form must not change.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::budget::Budget;
use crate::error::{Error, quoted};
use crate::json::Json;
use crate::number::Kind;
use crate::time;
use crate::time_text::usual_form;
use crate::value::{Entry, Value, deeper};

/// The largest key or value that expressions make.
const RESULT_BYTES_MAX: usize = 8 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// Numbers, arrays and objects from JSON keep their text.
    Original,
    /// Without spaces, and with one spelling for each number and text.
    Key,
    /// As a key, with the fields sorted. Equal values have the same identity.
    Identity,
}

/// What happens to one field of an object.
pub(crate) struct Edit<'a> {
    pub name: &'a str,
    pub change: Change<'a>,
}

pub(crate) enum Change<'a> {
    Set(&'a Value<'a>),
    Remove,
    /// The field is an object, and some of its own fields change.
    Within(Vec<Edit<'a>>),
}

impl<'a> Edit<'a> {
    /// Adds the change of a nested field to the edits of an object. Of two paths that overlap, the first counts.
    pub(crate) fn insert(edits: &mut Vec<Edit<'a>>, path: &'a [String], change: Change<'a>) {
        let Some((name, rest)) = path.split_first() else {
            return;
        };
        let known = edits.iter().position(|edit| edit.name == name);
        if known.is_none() && rest.is_empty() {
            edits.push(Edit { name, change });
            return;
        }

        let at = known.unwrap_or_else(|| {
            let change = Change::Within(Vec::new());
            edits.push(Edit { name, change });
            edits.len() - 1
        });
        if let Change::Within(inner) = &mut edits[at].change {
            Edit::insert(inner, rest, change);
        }
    }

    fn adds(&self) -> bool {
        match &self.change {
            Change::Set(_) => true,
            Change::Remove => false,
            Change::Within(inner) => inner.iter().any(Edit::adds),
        }
    }
}

pub(crate) struct Writer<'a> {
    pub style: Style,
    pub budget: &'a Budget,
    pub out: &'a mut Vec<u8>,
}

pub(crate) fn json_of(value: &Value<'_>, style: Style, budget: &Budget) -> Result<Vec<u8>, Error> {
    let mut json = Vec::with_capacity(value.cost().min(RESULT_BYTES_MAX));
    let out = &mut json;
    Writer { style, budget, out }.value(value, 0)?;
    Ok(json)
}

impl Writer<'_> {
    pub(crate) fn value(&mut self, value: &Value<'_>, depth: usize) -> Result<(), Error> {
        match (value, self.style) {
            (Value::Null, _) => self.raw(b"null"),
            (Value::Number(_, Some(raw)), Style::Original) => self.raw(raw),
            (Value::Json(json), Style::Original) => self.raw(json.raw()),
            (Value::List(_) | Value::Map(_) | Value::Json(_), _) => self.collection(value, deeper(depth)?),
            (Value::Text(text), Style::Identity) => self.string(usual_form(text).as_deref().unwrap_or(text)),
            (Value::Bytes(bytes), _) => self.string(&STANDARD.encode(bytes)),
            (Value::Type(name), _) => Err(Error::new(format!("the type `{name}` cannot be written; use string()"))),
            (Value::Bool(_) | Value::Number(..), _) => self.raw(plain_text(value).unwrap_or_default().as_bytes()),
            _ => self.string(&plain_text(value).unwrap_or_default()),
        }
    }

    /// Writes an object with some fields changed. The others keep their order and their text, and new ones come last.
    /// Without an object, it writes only the new ones. It recurses once for each part of a path.
    pub(crate) fn edited(&mut self, object: Option<Json<'_>>, edits: &[Edit<'_>]) -> Result<(), Error> {
        let mut is_done = vec![false; edits.len()];
        let mut is_first = true;
        self.raw(b"{")?;

        if let Some(object) = object {
            for field in object.children() {
                self.budget.charge(edits.len() + field.raw_name().len())?;
                let Some(at) = edits.iter().position(|edit| field.is_named(edit.name)) else {
                    self.comma(&mut is_first);
                    self.out.extend_from_slice(field.raw_name());
                    self.out.push(b':');
                    self.raw(field.raw())?;
                    continue;
                };
                if !std::mem::replace(&mut is_done[at], true) {
                    self.edited_field(Some(object), &edits[at], &mut is_first)?;
                }
            }
        }

        for (edit, is_done) in edits.iter().zip(is_done) {
            if !is_done {
                self.edited_field(None, edit, &mut is_first)?;
            }
        }
        self.raw(b"}")
    }

    /// `parent` is the object that has the field so far.
    #[inline]
    fn edited_field(&mut self, parent: Option<Json<'_>>, edit: &Edit<'_>, is_first: &mut bool) -> Result<(), Error> {
        let inner = match &edit.change {
            Change::Remove => return Ok(()),
            Change::Set(value) => {
                self.comma(is_first);
                return self.field(edit.name, value, 0);
            }
            Change::Within(inner) => inner,
        };
        let old = match parent {
            Some(parent) => parent.field(edit.name, self.budget)?,
            None => None,
        };
        let adds = inner.iter().any(Edit::adds);
        if old.is_none() && !adds {
            return Ok(());
        }

        self.comma(is_first);
        self.string(edit.name)?;
        self.out.push(b':');
        let Some(old) = old else {
            return self.edited(None, inner);
        };
        match Value::of_json(old)? {
            Value::Json(object) if object.is_object() => self.edited(Some(object), inner),
            Value::Null if adds => self.edited(None, inner),
            // The items of a list may have the field, which would stay without a sign.
            other if adds || other.type_name() == "list" => {
                Err(other.mismatch(&format!("the field {}", quoted(edit.name)), "a JSON object"))
            }
            _ => self.raw(old.raw()),
        }
    }

    fn collection(&mut self, value: &Value<'_>, depth: usize) -> Result<(), Error> {
        if let Some(map) = value.entries(self.budget)? {
            return self.object(&map.items, depth);
        }
        let mut is_first = true;
        self.raw(b"[")?;
        if let Some(list) = value.items(self.budget)? {
            for item in &list.items {
                self.comma(&mut is_first);
                self.value(item, depth)?;
            }
        }
        self.raw(b"]")
    }

    fn object(&mut self, entries: &[Entry<'_>], depth: usize) -> Result<(), Error> {
        let mut fields = Vec::with_capacity(entries.len());
        for (key, item) in entries {
            let name = plain_text(key).ok_or_else(|| key.mismatch("the name of a field", "a string"))?;
            fields.push((name, item));
        }
        if self.style == Style::Identity {
            fields.sort_by(|left, right| left.0.cmp(&right.0));
        }
        let mut is_first = true;
        self.raw(b"{")?;
        for (name, item) in fields {
            self.comma(&mut is_first);
            self.field(&name, item, depth)?;
        }
        self.raw(b"}")
    }

    fn field(&mut self, name: &str, value: &Value<'_>, depth: usize) -> Result<(), Error> {
        self.string(name)?;
        self.out.push(b':');
        self.value(value, depth)
    }

    fn comma(&mut self, is_first: &mut bool) {
        if !std::mem::take(is_first) {
            self.out.push(b',');
        }
    }

    fn string(&mut self, text: &str) -> Result<(), Error> {
        let before = self.out.len();
        check_size(before + text.len())?;
        write_string(text, self.out);
        check_size(self.out.len())?;
        self.budget.charge(self.out.len() - before)
    }

    fn raw(&mut self, bytes: &[u8]) -> Result<(), Error> {
        check_size(self.out.len() + bytes.len())?;
        self.out.extend_from_slice(bytes);
        self.budget.charge(bytes.len())
    }
}

/// The text of a value without quotes. `None` for null, bytes, lists and maps.
pub(crate) fn plain_text<'a>(value: &'a Value<'_>) -> Option<Cow<'a, str>> {
    Some(match value {
        Value::Text(text) => Cow::Borrowed(&**text),
        Value::Bool(truth) => Cow::Borrowed(if *truth { "true" } else { "false" }),
        // Only the JSON has all digits of a very long number.
        Value::Number(number, Some(raw)) if number.kind == Kind::Float => String::from_utf8_lossy(raw),
        Value::Number(number, _) => Cow::Owned(number.text()),
        Value::Timestamp(nanos) => Cow::Owned(time::timestamp_text(*nanos)),
        Value::Duration(nanos) => Cow::Owned(time::duration_text(*nanos)),
        Value::Type(name) => Cow::Borrowed(*name),
        Value::Null | Value::Bytes(_) | Value::List(_) | Value::Map(_) | Value::Json(_) => return None,
    })
}

pub(crate) fn write_string(text: &str, out: &mut Vec<u8>) {
    let mut rest = text.as_bytes();
    out.push(b'"');
    while let Some(at) = rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..0x20)) {
        out.extend_from_slice(&rest[..at]);
        match rest[at] {
            byte @ (b'"' | b'\\') => out.extend_from_slice(&[b'\\', byte]),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            byte => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
        }
        rest = &rest[at + 1..];
    }
    out.extend_from_slice(rest);
    out.push(b'"');
}

pub(crate) fn check_size(size_bytes: usize) -> Result<(), Error> {
    match size_bytes <= RESULT_BYTES_MAX {
        true => Ok(()),
        false => Err(Error::new(format!(
            "the result is larger than {RESULT_BYTES_MAX} bytes"
        ))),
    }
}
