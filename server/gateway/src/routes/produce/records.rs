//! A record in a write request, its way through the topic's plugins, and its result.
//!
//! A JSON value is sliced from the request body and stored verbatim.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client::{CallContext, ProduceRecord};
use model::record_batch::RecordHeader;
use model::{PartitionIndex, Timestamp, TopicName};
use schemas::{Part, Style};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::bodies::at_most;
use crate::format::{Format, RecordSchema};
use crate::gateway::Gateway;
use crate::problem::{Problem, RecordProblem};
use crate::routes::outgoing::{Outgoing, WriteFormats};
use crate::routes::time_field;
use crate::schema_writing::{Choice, Encoder, Pending};
use crate::streaming_produce::{Drafted, Settled};

/// Maximum headers per record.
const HEADERS_MAX: usize = 1000;

/// A record to be written.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRecord<'a> {
    /// The key in `key_format`. Records with the same key go to the same partition.
    #[serde(borrow, default)]
    #[schema(value_type = Option<serde_json::Value>)]
    key: Option<&'a RawValue>,
    /// The value in `value_format`. JSON is stored exactly as sent. Null is a tombstone.
    #[serde(borrow, default, deserialize_with = "even_if_null")]
    #[schema(value_type = serde_json::Value, required = true)]
    value: Option<&'a RawValue>,
    /// The bytes of the key in base64, in place of `key`.
    #[serde(borrow)]
    #[schema(value_type = Option<String>)]
    key_base64: Option<&'a RawValue>,
    /// The bytes of the value in base64. `value` must then be null or absent.
    #[serde(borrow)]
    #[schema(value_type = Option<String>)]
    value_base64: Option<&'a RawValue>,
    #[serde(default, deserialize_with = "at_most::<_, _, HEADERS_MAX>")]
    #[schema(max_items = 1000)]
    pub(super) headers: Vec<Header>,
    /// The target partition. If omitted, the topic's partitioner plugin chooses. Without one, keys are hashed as in
    /// Kafka's Java client, and records without a key are spread across partitions.
    #[schema(minimum = 0)]
    partition: Option<i32>,
    #[serde(default, deserialize_with = "time_field::deserialize")]
    #[schema(schema_with = time_field::schema)]
    timestamp: Option<i64>,
    /// Replaces the request's `key_format` for this record.
    key_format: Option<Format>,
    /// Replaces the request's `value_format` for this record.
    value_format: Option<Format>,
    /// With the format `schema`: the key's schema, by default the latest version of the subject `TOPIC-key`.
    key_schema: Option<Box<RecordSchema>>,
    /// With the format `schema`: the value's schema, by default the latest version of the subject `TOPIC-value`.
    value_schema: Option<Box<RecordSchema>>,
    /// Marks the copy of a record that was read. The copy gets a new offset.
    offset: Option<i64>,
    /// With `offset`, marks the output of `topic consume -o json`. The formats then default to `text`.
    topic: Option<String>,
}

/// A header of a record.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Header {
    pub(crate) name: String,
    /// The name in base64, for bytes that are not UTF-8. It replaces `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) name_base64: Option<String>,
    /// The value as text. Null if the header has no value or uses `value_base64`.
    #[serde(default)]
    pub(crate) value: Option<String>,
    /// The value in base64, for bytes that are not UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) value_base64: Option<String>,
}

/// The partition and offset of a written record, or its error.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProducedRecord {
    #[serde(skip_serializing_if = "Option::is_none")]
    partition: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    offset: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp: Option<i64>,
    /// Present only if the record failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<RecordProblem>,
}

/// Where the records of a request go.
pub(super) struct Destination {
    pub(super) gateway: Gateway,
    pub(super) context: CallContext,
    pub(super) topic: TopicName,
    pub(super) formats: WriteFormats,
}

/// Collects records. Neighbours with the same formats pass through the topic's plugins together.
pub(super) struct Drafts<'a> {
    destination: &'a Destination,
    records: Vec<Drafted>,
    /// The number of records that have passed the plugins.
    finished: usize,
    formats: WriteFormats,
    outgoing: Outgoing<'a>,
    /// What must still be encoded by a schema. The indexes count from `finished`.
    pending: Vec<Pending>,
}

impl Destination {
    pub(super) fn outgoing(&self, formats: WriteFormats) -> Outgoing<'_> {
        Outgoing::new(&self.gateway, &self.context, &self.topic, &formats)
    }

    pub(super) async fn encode(&self, pending: Vec<Pending>, records: &mut [Drafted]) -> Result<(), Problem> {
        let encoder = Encoder::new(&self.gateway, &self.context, &self.topic, Style::Plain);
        encoder.encode(pending, records).await.map(drop)
    }

    pub(super) fn drafts(&self, count: usize) -> Drafts<'_> {
        Drafts {
            destination: self,
            records: Vec::with_capacity(count),
            finished: 0,
            formats: self.formats,
            outgoing: self.outgoing(self.formats),
            pending: Vec::new(),
        }
    }
}

impl Drafts<'_> {
    /// Adds a record that was parsed from `body`.
    pub(super) async fn add(&mut self, mut record: NewRecord<'_>, body: &Bytes) -> Result<(), Problem> {
        let printed = record.topic.is_some().then_some(Format::Text);
        let formats = WriteFormats {
            key_format: record.key_format.or(self.destination.formats.key_format).or(printed),
            value_format: record
                .value_format
                .or(self.destination.formats.value_format)
                .or(printed),
        };
        if formats != self.formats {
            // Boxed, so that the future of each record stays small.
            Box::pin(self.pass_on()).await?;
            (self.finished, self.formats) = (self.records.len(), formats);
            self.outgoing = self.destination.outgoing(formats);
        }
        for (part, format, named) in [
            (Part::Key, self.outgoing.key_format, record.key_schema.take()),
            (Part::Value, self.outgoing.value_format, record.value_schema.take()),
        ] {
            if format == Format::Schema {
                let choice = Choice {
                    named: *named.unwrap_or_default(),
                    ..Choice::default()
                };
                self.pending.push(Pending {
                    index: self.records.len() - self.finished,
                    part,
                    choice,
                });
            } else if named.is_some() {
                self.refuse(RecordProblem::invalid(format!(
                    "`{0}_schema` needs `{0}_format=schema`",
                    part.name()
                )));
                return Ok(());
            }
        }
        let record = record.read(body, self.outgoing.key_format, self.outgoing.value_format);
        self.records.push(record.map_err(RecordProblem::invalid));
        Ok(())
    }

    pub(super) fn refuse(&mut self, problem: RecordProblem) {
        self.records.push(Err(problem));
    }

    pub(super) async fn finish(mut self) -> Result<Vec<Drafted>, Problem> {
        self.pass_on().await?;
        Ok(self.records)
    }

    async fn pass_on(&mut self) -> Result<(), Problem> {
        let records = &mut self.records[self.finished..];
        if !self.pending.is_empty() {
            Box::pin(self.destination.encode(std::mem::take(&mut self.pending), records)).await?;
        }
        self.outgoing.finish(records).await
    }
}

impl From<Settled> for ProducedRecord {
    fn from(outcome: Settled) -> Self {
        let written = outcome.as_ref().ok();
        ProducedRecord {
            partition: written.map(|it| it.partition.get()),
            offset: written.map(|it| it.offset.get()),
            timestamp: written.map(|it| it.timestamp.millis()),
            error: outcome.err(),
        }
    }
}

impl<'a> NewRecord<'a> {
    pub(super) fn parse(json: &'a str) -> Result<Self, serde_json::Error> {
        let mut record: Self = serde_json::from_str(json)?;

        if let Some(base64) = record.key_base64 {
            record.key = Some(in_place_of("key", record.key, base64)?);
            record.key_format = Some(Format::Base64);
        }
        if let Some(base64) = record.value_base64 {
            record.value = Some(in_place_of("value", record.value, base64)?);
            record.value_format = Some(Format::Base64);
        }

        if record.value.is_none() {
            return Err(Error::missing_field("value"));
        }
        if record.topic.is_some() && record.offset.is_none() {
            return Err(Error::custom("a record cannot choose its `topic`"));
        }
        Ok(record)
    }

    /// Validates the record and converts it for the producer.
    fn read(self, body: &Bytes, key_format: Format, value_format: Format) -> Result<ProduceRecord, String> {
        let key = match self.key {
            Some(key) => key_format
                .bytes(key, body)
                .map_err(|error| format!("the key {error}"))?,
            None => None,
        };
        let value = value_format
            .bytes(self.value.unwrap_or(RawValue::NULL), body)
            .map_err(|error| format!("the value {error}"))?;
        let partition = match self.partition {
            Some(index) => Some(PartitionIndex::from_wire(index).ok_or("`partition` must not be negative")?),
            None => None,
        };
        let timestamp = match self.timestamp {
            // Kafka marks a record without a timestamp with -1.
            Some(-1) if self.offset.is_some() => Some(Timestamp::from_millis(-1)),
            Some(millis) => Some(Timestamp::from_wire(millis).ok_or("`timestamp` must not be before 1970")?),
            None => None,
        };
        let headers = self.headers.into_iter().map(Header::read);
        Ok(ProduceRecord {
            partition,
            timestamp,
            key,
            value,
            headers: headers.collect::<Result<_, _>>()?,
        })
    }
}

fn even_if_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

fn in_place_of<'a>(
    name: &str,
    plain: Option<&RawValue>,
    base64: &'a RawValue,
) -> Result<&'a RawValue, serde_json::Error> {
    if plain.is_some_and(|json| json.get() != "null") {
        return Err(Error::custom(format!(
            "the record has both `{name}` and `{name}_base64`"
        )));
    }
    Ok(base64)
}

impl Header {
    fn read(self) -> Result<RecordHeader, String> {
        let decode = |base64: String| {
            let bytes = STANDARD.decode(base64).map(Bytes::from);
            bytes.map_err(|error| format!("header {} is not base64: {error}", self.name))
        };

        let value = match (self.value, self.value_base64) {
            (Some(_), Some(_)) => return Err(format!("header {} has both `value` and `value_base64`", self.name)),
            (Some(text), None) => Some(Bytes::from(text)),
            (None, base64) => base64.map(decode).transpose()?,
        };
        let key = self
            .name_base64
            .map(decode)
            .transpose()?
            .unwrap_or_else(|| self.name.into());

        Ok(RecordHeader { key, value })
    }

    pub(crate) fn show(header: &RecordHeader) -> Self {
        let text = header.value.as_deref().map(std::str::from_utf8);
        let binary = header.value.as_deref().filter(|_| matches!(text, Some(Err(_))));
        Header {
            name: String::from_utf8_lossy(&header.key).into_owned(),
            name_base64: std::str::from_utf8(&header.key)
                .is_err()
                .then(|| STANDARD.encode(&header.key)),
            value: text.and_then(Result::ok).map(str::to_owned),
            value_base64: Format::Text.show(binary).base64,
        }
    }
}
