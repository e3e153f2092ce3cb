//! What producing shares between v2 and v3: headers, topic creation and the topic's plugins.

use bytes::Bytes;
use client::ProduceRecord;
use client::admin::ConfigResource;
use gateway::format::Format;
use gateway::problem::Problem;
use gateway::routes::outgoing::{Outgoing, WriteFormats};
use gateway::streaming_produce::Drafted;
use model::record_batch::RecordHeader;
use model::{ErrorCode, PartitionIndex, Timestamp, TopicName};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::call::{Call, is_internal};
use super::jackson;

/// Maximum headers per record.
const HEADERS_MAX: usize = 1000;
const AUTO_CREATE_KEY: &str = "auto.create.topics.enable";

/// A header with a value in base64.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Header<'a> {
    #[serde(alias = "key")]
    name: String,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
}

/// Parses one record. Serde alone would accept an array and assign the fields by position.
pub(super) fn parse_record<'a, T: Deserialize<'a>>(text: &'a [u8]) -> Result<T, String> {
    if !text.starts_with(b"{") {
        return Err("a record must be a JSON object".to_owned());
    }
    serde_json::from_slice(text).map_err(|error| format!("cannot parse the record: {error}"))
}

/// A record without its key and value.
pub(super) fn envelope(
    partition: Option<i32>,
    timestamp: Option<i64>,
    headers: Vec<Header<'_>>,
) -> Result<ProduceRecord, String> {
    if headers.len() > HEADERS_MAX {
        return Err(format!("a record can have at most {HEADERS_MAX} headers"));
    }
    let partition = partition.map(|index| PartitionIndex::from_wire(index).ok_or("the partition must not be negative"));
    let timestamp = timestamp.map(|millis| Timestamp::from_wire(millis).ok_or("`timestamp` must not be before 1970"));
    let headers = headers.into_iter().map(|Header { name, value }| {
        let value = field("a header value", Format::Base64, value, &Bytes::new())?;
        Ok(RecordHeader {
            key: name.into(),
            value,
        })
    });
    Ok(ProduceRecord {
        partition: partition.transpose()?,
        timestamp: timestamp.transpose()?,
        headers: headers.collect::<Result<_, String>>()?,
        ..ProduceRecord::default()
    })
}

/// The bytes of `data`, which is a slice of `body`.
pub(super) fn field(
    what: &str,
    format: Format,
    data: Option<&RawValue>,
    body: &Bytes,
) -> Result<Option<Bytes>, String> {
    let Some(data) = data else { return Ok(None) };
    format
        .bytes(data, body)
        .or_else(|error| match jackson::loose_base64(data) {
            Some(bytes) if format == Format::Base64 => Ok(Some(bytes.into())),
            _ => Err(format!("{what} {error}")),
        })
}

/// The spelling of a JSON key must not decide its partition.
pub(super) fn compact_key(key: Option<Bytes>, format: Format) -> Option<Bytes> {
    match key.as_deref().map(std::str::from_utf8) {
        Some(Ok(json)) if format == Format::Json => Some(jackson::compact(json).into()),
        _ => key,
    }
}

/// Refuses a topic that holds the node's own data.
pub(super) fn changeable(topic: TopicName) -> Result<TopicName, Problem> {
    if is_internal(&topic) || topic.as_str() == schemas::store::TOPIC {
        let detail = format!("topic {topic} is internal and cannot be changed through this API");
        return Err(Problem::conflict("internal_topic", detail));
    }
    Ok(topic)
}

/// Creates a missing topic if the broker would create it for a Kafka producer, which the REST Proxy is.
pub(super) async fn destination(call: &Call) -> Result<TopicName, Problem> {
    let topic = changeable(call.topic_name()?)?;
    gateway::routes::parameters::check_writable(&call.gateway, &topic)?;
    let Err(error) = call.client().topic(&call.context, &topic).await else {
        return Ok(topic);
    };
    let is_missing = error.code() == ErrorCode::UnknownTopicOrPartition && !topic.as_str().starts_with("__");
    if is_missing && Box::pin(auto_create(call, &topic)).await? {
        return Ok(topic);
    }
    Err(error.into())
}

async fn auto_create(call: &Call, topic: &TopicName) -> Result<bool, client::Error> {
    let broker = match call.client().local_id() {
        None => call.client().nodes(&call.context).await?.first().map(|it| it.id),
        own => own,
    };
    let Some(broker) = broker.map(ConfigResource::Broker) else {
        return Ok(false);
    };
    let entries = call
        .client()
        .describe_configs(&call.context, &broker, Some(&[AUTO_CREATE_KEY.to_owned()]))
        .await?;
    let mut values = entries
        .iter()
        .filter(|entry| entry.name == AUTO_CREATE_KEY)
        .flat_map(|entry| &entry.value);
    if !values.any(|value| value.eq_ignore_ascii_case("true")) {
        return Ok(false);
    }
    let options = client::ProducerOptions {
        auto_create_topics: true,
        ..Default::default()
    };
    client::Producer::new(call.client().clone(), call.context.clone(), options)
        .partition_count(topic)
        .await?;
    Ok(true)
}

/// Runs the topic's serdes on JSON keys and values, then its partitioner.
pub(super) async fn apply_plugins(
    call: &Call,
    topic: &TopicName,
    [key, value]: [Format; 2],
    drafts: &mut [Drafted],
) -> Result<(), Problem> {
    let formats = WriteFormats {
        key_format: Some(key),
        value_format: Some(value),
    };
    Outgoing::new(&call.gateway, &call.context, topic, &formats)
        .finish(drafts)
        .await
}
