//! Writes values as JSON. A timestamp becomes RFC 3339 text in UTC, a duration text in seconds, and bytes become base64.
//!
//! Keys and identities decide where state is stored, so their form must not change.

use std::borrow::Cow;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::budget::Budget;
use crate::error::{Error, quoted};
use crate::json::{Json, plain_bytes};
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
    let mut json = Vec::with_capacity(size_hint(value));
    let out = &mut json;
    Writer { style, budget, out }.value(value, 0)?;
    Ok(json)
}

/// About the size of a value's JSON.
#[inline]
pub(crate) fn size_hint(value: &Value<'_>) -> usize {
    let json_bytes = match value {
        Value::Json(json) => json.raw().len(),
        _ => 0,
    };
    (value.cost() + json_bytes).min(RESULT_BYTES_MAX)
}

impl Writer<'_> {
    pub(crate) fn value(&mut self, value: &Value<'_>, depth: usize) -> Result<(), Error> {
        match (value, self.style) {
            (Value::Null, _) => self.raw(b"null"),
            (Value::Number(_, Some(raw)), Style::Original) => self.raw(raw),
            (Value::Json(json), Style::Original) => self.raw(json.raw()),
            (Value::List(_) | Value::Map(_) | Value::Json(_), _) => self.collection(value, deeper(depth)?),
            (Value::Text(text), Style::Identity) => self.string(usual_form(text).as_deref().unwrap_or(text)),
            (Value::Text(text), _) => self.string(text),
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
            // Unchanged fields that have only commas between them are copied at once.
            let mut unchanged = 0..0;
            for field in object.children() {
                self.budget.charge(edits.len())?;
                let edit = edits.iter().position(|edit| field.is_named(edit.name));
                match field.field_span().filter(|_| edit.is_none()) {
                    Some(span) if span.start == unchanged.end + 1 && !unchanged.is_empty() => unchanged.end = span.end,
                    Some(span) => self.fields_at(object, std::mem::replace(&mut unchanged, span), &mut is_first)?,
                    None => {
                        self.fields_at(object, std::mem::take(&mut unchanged), &mut is_first)?;
                        self.budget.charge(field.raw_name().len())?;
                        match edit {
                            None => self.field_without_spaces(field, &mut is_first)?,
                            Some(at) if std::mem::replace(&mut is_done[at], true) => {}
                            Some(at) => self.edited_field(Some(object), &edits[at], &mut is_first)?,
                        }
                    }
                }
            }
            self.fields_at(object, unchanged, &mut is_first)?;
        }

        for (edit, is_done) in edits.iter().zip(is_done) {
            if !is_done {
                self.edited_field(None, edit, &mut is_first)?;
            }
        }
        self.raw(b"}")
    }

    #[inline]
    fn fields_at(&mut self, object: Json<'_>, span: Range<usize>, is_first: &mut bool) -> Result<(), Error> {
        if span.is_empty() {
            return Ok(());
        }
        self.comma(is_first);
        self.raw(&object.scanned()[span])
    }

    fn field_without_spaces(&mut self, field: Json<'_>, is_first: &mut bool) -> Result<(), Error> {
        self.comma(is_first);
        self.out.extend_from_slice(field.raw_name());
        self.out.push(b':');
        self.raw(field.raw())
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
        let mut entries = Cow::Borrowed(entries);
        if self.style == Style::Identity {
            let by_name = |left: &Entry<'_>, right: &Entry<'_>| plain_text(&left.0).cmp(&plain_text(&right.0));
            entries.to_mut().sort_by(by_name);
        }

        let mut is_first = true;
        self.raw(b"{")?;
        for (key, item) in entries.iter() {
            let name = plain_text(key).ok_or_else(|| key.mismatch("the name of a field", "a string"))?;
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

    #[inline]
    fn raw(&mut self, bytes: &[u8]) -> Result<(), Error> {
        check_size(self.out.len() + bytes.len())?;
        self.out.extend_from_slice(bytes);
        self.budget.charge(bytes.len())
    }
}

/// The text of a value without quotes. `None` for null, bytes, lists and maps.
#[inline]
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
    loop {
        let (plain, later) = rest.split_at(plain_bytes(rest));
        out.extend_from_slice(plain);
        match later.first() {
            None => return out.push(b'"'),
            Some(&byte @ (b'"' | b'\\')) => out.extend_from_slice(&[b'\\', byte]),
            Some(b'\n') => out.extend_from_slice(b"\\n"),
            Some(b'\r') => out.extend_from_slice(b"\\r"),
            Some(b'\t') => out.extend_from_slice(b"\\t"),
            Some(byte) => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
        }
        rest = &later[1..];
    }
}

#[inline]
pub(crate) fn check_size(size_bytes: usize) -> Result<(), Error> {
    match size_bytes <= RESULT_BYTES_MAX {
        true => Ok(()),
        false => Err(Error::new(format!(
            "the result is larger than {RESULT_BYTES_MAX} bytes"
        ))),
    }
}
