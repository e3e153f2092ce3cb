//! Applies a topic's plugins to records before they are produced.
//!
//! Serdes encode keys and values first. The partitioner then sees the encoded records that have no explicit partition.
//! Each step handles the whole batch, and a failed record does not affect the others.

use bytes::Bytes;
use client::clock::now;
use client::{CallContext, ProduceRecord};
use model::TopicName;
use plugin::serde::{Datum, Part};
use processors::coders::{Bound, NewRow, Role};

use crate::format::Format;
use crate::gateway::Gateway;
use crate::problem::{Problem, RecordProblem};
use crate::streaming_produce::Drafted;

/// The formats that a request names for its keys and values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct WriteFormats {
    pub key_format: Option<Format>,
    pub value_format: Option<Format>,
}

pub struct Outgoing<'a> {
    gateway: &'a Gateway,
    context: &'a CallContext,
    topic: &'a TopicName,
    /// The format of keys in the request. It is JSON if a serde encodes them.
    pub(super) key_format: Format,
    pub(super) value_format: Format,
    serdes: Vec<(Part, Bound)>,
    partitioner: Option<Bound>,
}

impl<'a> Outgoing<'a> {
    pub fn new(gateway: &'a Gateway, context: &'a CallContext, topic: &'a TopicName, formats: &WriteFormats) -> Self {
        let mut serdes = Vec::new();
        let mut format = |part, wanted: Option<Format>, without| {
            if matches!(wanted, None | Some(Format::Json))
                && let Some(bound) = gateway.coders.bound(topic, Role::serde_of(part))
            {
                serdes.push((part, bound));
                return Format::Json;
            }
            wanted.unwrap_or(without)
        };
        let key_format = format(Part::Key, formats.key_format, Format::Text);
        let value_format = format(Part::Value, formats.value_format, Format::Json);
        Outgoing {
            gateway,
            context,
            topic,
            key_format,
            value_format,
            serdes,
            partitioner: gateway.coders.bound(topic, Role::Partitioner),
        }
    }

    /// Encodes the records and assigns their partitions.
    pub async fn finish(&self, records: &mut [Drafted]) -> Result<(), Problem> {
        // Most topics have no plugins. Boxing keeps these large futures out of every request.
        for (part, bound) in &self.serdes {
            Box::pin(self.encode(*part, bound, records)).await?;
        }
        match &self.partitioner {
            Some(bound) => Box::pin(self.partition(bound, records)).await,
            None => Ok(()),
        }
    }

    async fn encode(&self, part: Part, bound: &Bound, records: &mut [Drafted]) -> Result<(), Problem> {
        let mut indexes = Vec::new();
        let mut items = Vec::new();
        for (index, record) in records.iter_mut().enumerate() {
            let Some(json) = record.as_mut().ok().and_then(|record| half(record, part).as_ref()) else {
                continue;
            };
            let text = std::str::from_utf8(json).map_err(|error| Problem::invalid(error.to_string()))?;
            items.push(Datum::Json(text.to_owned()));
            indexes.push(index);
        }
        if items.is_empty() {
            return Ok(());
        }
        let encoded = self.gateway.coders.encode(bound, items).await?;
        let what = match part {
            Part::Key => "the key cannot be encoded",
            Part::Value => "the value cannot be encoded",
        };
        for (index, answer) in indexes.into_iter().zip(encoded) {
            match (&mut records[index], answer) {
                (Ok(record), Ok(bytes)) => *half(record, part) = Some(bytes),
                (record, Err(error)) => *record = Err(RecordProblem::from_plugin_error(what, &error)),
                (Err(_), Ok(_)) => {}
            }
        }
        Ok(())
    }

    async fn partition(&self, bound: &Bound, records: &mut [Drafted]) -> Result<(), Problem> {
        let mut indexes = Vec::new();
        let mut rows = Vec::new();
        let now = now();
        for (index, record) in records.iter().enumerate() {
            let Ok(record) = record else { continue };
            if record.partition.is_some() {
                continue;
            }
            indexes.push(index);
            rows.push(NewRow {
                timestamp: record.timestamp.unwrap_or(now),
                key: record.key.clone(),
                value: record.value.clone(),
                headers: record.headers.clone(),
            });
        }
        if rows.is_empty() {
            return Ok(());
        }
        let topic = self.gateway.client.topic(self.context, self.topic).await?;
        let chosen = self.gateway.coders.partition(bound, &topic, rows).await?;
        for (index, answer) in indexes.into_iter().zip(chosen) {
            match (&mut records[index], answer) {
                (Ok(record), Ok(partition)) => record.partition = partition,
                (record, Err(error)) => {
                    *record = Err(RecordProblem::from_plugin_error("cannot choose a partition", &error));
                }
                (Err(_), Ok(_)) => {}
            }
        }
        Ok(())
    }
}

fn half(record: &mut ProduceRecord, part: Part) -> &mut Option<Bytes> {
    match part {
        Part::Key => &mut record.key,
        Part::Value => &mut record.value,
    }
}
