//! Turns a record into the message for its requests.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Ending, Mapping, Message, message_id};
use deployment::sink::HttpSink;
use model::record_batch::Record;

use super::super::Subject;
use super::super::reading::{Input, copied};

/// What a record takes beside its bytes, while a task holds it.
const RECORD_OVERHEAD_BYTES: usize = 512;

/// A record on its way. It has copies of its bytes, because it can wait much longer than the rest of its fetch.
pub(super) struct Item {
    pub(super) stored: Record,
    /// `Err` if it needs no request.
    pub(super) message: Result<Arc<Message>, Ending>,
    /// The key for its result. After a key serde, it is [typed](deployment::typed_keys).
    pub(super) key: Option<Bytes>,
    pub(super) has_typed_key: bool,
}

impl Item {
    pub(super) fn new(input: &Input, subject: &Subject, http: &HttpSink, mapping: &Mapping) -> Self {
        let stored = copied(&input.stored);
        let message = message(input, subject, http, mapping).map(|message| Message {
            key: own(message.key.as_ref(), &input.stored.key, &stored.key),
            value: own(message.value.as_ref(), &input.stored.value, &stored.value),
            ..message
        });

        Item {
            message: message.map(Arc::new),
            key: own(input.key.as_ref(), &input.stored.key, &stored.key),
            has_typed_key: input.has_typed_key,
            stored,
        }
    }

    pub(super) fn size_bytes(&self) -> usize {
        let decoded_bytes = self.message.as_ref().map_or(0, |message| {
            let decoded = message
                .value
                .as_ref()
                .filter(|value| !is_same(value, &self.stored.value));
            message.path.len() + decoded.map_or(0, Bytes::len)
        });
        RECORD_OVERHEAD_BYTES + self.stored.size_bytes() + decoded_bytes
    }
}

fn message(input: &Input, subject: &Subject, http: &HttpSink, mapping: &Mapping) -> Result<Message, Ending> {
    let Record { offset, timestamp, .. } = input.stored;
    let content = input
        .content
        .as_ref()
        .map_err(|reason| Ending::Rejected(reason.clone()))?;
    // A tombstone has no field for a reply, so it passes on as it is.
    if http.reply_as.is_some() && content.value.is_none() {
        return Err(Ending::Delivered(None));
    }

    let path = mapping.path(&subject.input, &input.stored, &content.readable());
    Ok(Message {
        id: message_id(subject.input_id, &subject.input, input.epoch, offset),
        method: http.method,
        path: path.map_err(|error| Ending::Rejected(error.to_string()))?,
        source: subject.input.clone(),
        offset,
        timestamp,
        key: content.key_json.as_ref().or(content.key.as_ref()).cloned(),
        value: content.value.clone(),
    })
}

/// Bytes that no serde or schema has changed share the copy of the stored ones.
fn own(bytes: Option<&Bytes>, stored: &Option<Bytes>, copy: &Option<Bytes>) -> Option<Bytes> {
    let bytes = bytes?;
    if is_same(bytes, stored) {
        return copy.clone();
    }
    Some(Bytes::copy_from_slice(bytes))
}

fn is_same(bytes: &Bytes, other: &Option<Bytes>) -> bool {
    other.as_deref().is_some_and(|other| std::ptr::eq(&**bytes, other))
}
