//! Turns the fetched records of a lookup table into its changes, by their schemas and the table's format.

use deployment::stage::RowFormat;
use model::Monotonic;
use model::record_batch::Record;
use pipeline::run::rows::{lookup_key, lookup_key_of_event};
use plugin::schemas::{Decode, Decoder};
use schemas::debezium::{self, Event};

use crate::coders::Role;
use crate::coders::records::{Misfit, Serdes};
use crate::error::blocking;
use crate::schema_use::{TopicSchemas, key_and_header, value_and_header};

#[derive(Clone)]
pub(super) struct Decoding {
    values: TopicSchemas,
    keys: TopicSchemas,
    format: Option<RowFormat>,
    /// A part that has a serde names no schema.
    serdes: Serdes,
    /// See [`TopicSchemas::learn_keys`].
    asks_for_keys_at: Monotonic,
    /// Whether the table holds keys as bytes that their subject would decode, if it existed.
    lacks_key_subject: bool,
}

pub(super) struct Change {
    /// With the key that the table has it by.
    pub(super) record: Record,
    pub(super) content: Content,
    pub(super) has_decoded_key: bool,
}

pub(super) enum Content {
    /// The record's own value, which may be null.
    Stored,
    Event(Event),
    UnreadableValue(String),
    UnreadableKey(String),
}

impl Decoding {
    pub(super) fn new(mut values: TopicSchemas, format: Option<RowFormat>, serdes: &Serdes) -> Self {
        // A lookup decodes a stored value with the rights of its own task. The table decodes keys and events for all tasks.
        values.converts_connect_types = format.is_some();
        values.is_shared = format.is_some();
        let mut keys = values.keys();
        keys.is_shared = true;

        Decoding {
            values,
            keys,
            format,
            serdes: serdes.clone(),
            asks_for_keys_at: Monotonic::default(),
            lacks_key_subject: false,
        }
    }

    /// Whether a table that is read again would have other keys. A registry that does not answer is asked again later.
    pub(super) async fn is_outdated(&mut self) -> bool {
        self.lacks_key_subject && self.keys.finds_subject(&mut self.asks_for_keys_at).await == Ok(true)
    }

    /// `misfits` are those of the topic's serdes. It fails if the registry cannot be read.
    pub(super) async fn changes(
        &mut self,
        records: Vec<Record>,
        misfits: Vec<Option<Misfit>>,
    ) -> Result<Vec<Change>, String> {
        if records.is_empty() {
            return Ok(Vec::new());
        }
        if self.serdes.value.is_none() {
            self.values.learn(records.iter().map(value_and_header)).await?;
        }
        if self.serdes.key.is_none() {
            let keys = records.iter().map(key_and_header);
            self.lacks_key_subject |= self.keys.learn_keys(keys, &mut self.asks_for_keys_at).await?;
        }

        let decoding = self.clone();
        let converting = blocking(move || {
            let mut decode_key = decoding.keys.begin(None);
            let mut decode_value = decoding.values.begin(None);
            let mut misfits = misfits.into_iter();

            let change = |record| decoding.change(record, misfits.next().flatten(), &mut decode_key, &mut decode_value);
            records.into_iter().map(change).collect()
        });
        converting.await.map_err(|error| error.to_string())
    }

    fn change(
        &self,
        mut record: Record,
        misfit: Option<Misfit>,
        decode_key: &mut Decode<'_>,
        decode_value: &mut Decode<'_>,
    ) -> Change {
        let content = match (misfit, self.format) {
            (Some(misfit), _) if misfit.role == Role::KeySerde => Content::UnreadableKey(misfit.to_string()),
            (Some(misfit), _) => Content::UnreadableValue(misfit.to_string()),
            (None, Some(RowFormat::Debezium)) => content_of_event(&record, decode_value),
            (None, None) => {
                // The table keeps no headers, so a value that names its schema in one gets a prefix instead.
                if let (Some(value), Some(header)) = value_and_header(&record)
                    && self.serdes.value.is_none()
                    && let Some(prefixed) = self.values.with_prefix(value, header)
                {
                    record.value = Some(prefixed);
                }
                Content::Stored
            }
        };

        let decoded_key = self.decoded_key(&record, decode_key);
        let has_decoded_key = decoded_key.is_some();
        record.key = decoded_key.map(Into::into).or(record.key);
        Change {
            record,
            content,
            has_decoded_key,
        }
    }

    /// `None` leaves the key as it is stored, so that the same bytes still find it.
    fn decoded_key(&self, record: &Record, decode: &mut Decode<'_>) -> Option<Vec<u8>> {
        let (key, header) = key_and_header(record);
        let key = key?;

        let mut json = Vec::new();
        if self.serdes.key.is_none() && decode(key, header, &mut json) == Some(Ok(())) {
            return lookup_key(&json);
        }
        match self.format? {
            RowFormat::Debezium => lookup_key_of_event(key),
        }
    }
}

fn content_of_event(record: &Record, decode: &mut Decode<'_>) -> Content {
    let (stored, header) = value_and_header(record);
    let mut json = Vec::new();
    let value = match stored.and_then(|value| decode(value, header, &mut json)) {
        Some(Ok(())) => Some(&json[..]),
        Some(Err(reason)) => return Content::UnreadableValue(reason),
        None => stored,
    };

    debezium::event(value).map_or_else(|error| Content::UnreadableValue(error.to_string()), Content::Event)
}
