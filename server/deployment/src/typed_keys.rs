//! Keys that tell a string from other JSON, so that a key serde gets `"42"` and `42` as they were read or computed.
//!
//! ```text
//! JSON    "ada"   "42"   42   {"id":7}
//! plain    ada     42    42   {"id":7}     what steps see, and topics without a key serde hold
//! typed    ada    "42"   42   {"id":7}     see `key_of_json`
//! ```
//! A pipeline has typed keys between its steps only if they [are needed](are_needed). Bytes that are no text are the same in both forms.

use bytes::Bytes;
use model::TopicName;
use serde_json::Value;

use crate::records::Deployment;
use crate::stage::{Action, Stage};
use plugin::serde::as_json;

/// Both are white space, so a marked value is still JSON.
const STRING_MARK: u8 = b' ';
const JSON_MARK: u8 = b'\t';

/// Whether the stages of a pipeline can give a key serde anything but strings.
#[must_use]
pub fn are_needed(stages: &[&Deployment], has_key_serde: &dyn Fn(&TopicName) -> bool) -> bool {
    let mut has_types = false;
    let mut writes_types = false;

    for deployment in stages {
        let is_coded = |topic: &TopicName| deployment.applies_plugins_of(topic) && has_key_serde(topic);
        let mut steps = deployment.stage.iter().flat_map(Stage::steps);

        has_types |= is_coded(&deployment.input);
        has_types |= steps.any(|step| matches!(step.action, Action::Key(_) | Action::PrepareJoin(Some(_))));
        writes_types |= deployment.written_topics().any(|(_, topic)| is_coded(topic));
    }
    has_types && writes_types
}

/// The typed form of a string, if it differs from the plain one.
#[must_use]
pub fn quoted(plain: &[u8]) -> Option<Bytes> {
    let text = std::str::from_utf8(plain).ok()?;
    as_json(text).map(|_| Bytes::from(Value::from(text).to_string()))
}

/// The plain form of a key, if it differs from the typed one.
#[must_use]
pub fn unquoted(typed: &[u8]) -> Option<Bytes> {
    if !typed.starts_with(b"\"") {
        return None;
    }
    serde_json::from_slice::<String>(typed).ok().map(Bytes::from)
}

#[must_use]
pub fn of_string(plain: Bytes) -> Bytes {
    quoted(&plain).unwrap_or(plain)
}

#[must_use]
pub fn to_plain(typed: Bytes) -> Bytes {
    unquoted(&typed).unwrap_or(typed)
}

/// A join matches `42` with `"42"`, so it gets all keys as strings. A byte before each value says what the key was, because the
/// state of a join keeps no headers.
#[must_use]
pub fn marked_for_join(value: &[u8], is_string: bool) -> Vec<u8> {
    let mark = if is_string { STRING_MARK } else { JSON_MARK };
    [&[mark][..], value].concat()
}

/// The key that a record had before [`marked_for_join`].
#[must_use]
pub fn key_before_join(key: Bytes, marked: Option<&[u8]>) -> Bytes {
    match marked {
        Some([JSON_MARK, ..]) => to_plain(key),
        _ => key,
    }
}

/// The reverse of [`marked_for_join`].
#[must_use]
pub fn value_before_join(marked: Bytes) -> Bytes {
    match marked.first().copied() {
        Some(STRING_MARK | JSON_MARK) => marked.slice(1..),
        _ => marked,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use plugin::serde::json_of_key;

    #[test]
    fn any_text_stays_that_string() {
        for text in [
            "",
            "ada",
            "42",
            " 42 ",
            "007",
            "null",
            "[1]",
            "\"a\"",
            "\"a",
            "\"\\ud800\"",
        ] {
            let typed = of_string(Bytes::from(text));
            assert_eq!(json_of_key(&typed).unwrap(), Value::from(text).to_string());
            assert_eq!(to_plain(typed), text);
        }
    }

    #[test]
    fn a_record_leaves_a_join_as_it_came() {
        for (is_string, key) in [(true, "\"42\""), (false, "42")] {
            let marked = marked_for_join(b"\t{}", is_string);
            assert_eq!(key_before_join(of_string(Bytes::from("42")), Some(&marked[..])), key);
            assert_eq!(value_before_join(marked.into()), "\t{}");
        }
    }
}
