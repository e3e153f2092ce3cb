//! `GET /api/v1/topics/{topic}/records`: returns a page of records or an event stream.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::header::ACCEPT;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use model::record_batch::Record;
use model::{PartitionIndex, TopicName};
use plugin::deployment::FromError;
use plugin::serde::Part;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use super::parameters::{Caller, NamedTopic, Parameters};
use super::produce::Header;
use super::stream;
use crate::decoded::show_part;
use crate::format::{Format, Rendered};
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};
use crate::read::{Cursor, From, Reader};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 10_000;
const WAIT_MAX: Duration = Duration::from_secs(30);
const EVENT_STREAM: &str = "text/event-stream";
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ConsumeParameters {
    /// The partition to read. By default, all partitions are read and merged by timestamp.
    #[param(minimum = 0)]
    partition: Option<i32>,
    /// The start position: `earliest` (default), `latest`, `offset:N` or `time:T`. T is milliseconds since 1970
    /// or an RFC 3339 time.
    #[param(pattern = "^(earliest|latest|offset:[0-9]+|time:.+)$")]
    from: Option<String>,
    /// Maximum number of records to return. Not allowed for event streams.
    #[param(minimum = 1, maximum = 10_000, default = 100)]
    limit: Option<usize>,
    /// Milliseconds to wait if no record is available. Not allowed for event streams.
    #[param(minimum = 0, maximum = 30_000, default = 0)]
    wait: Option<u64>,
    /// Continue from the `next` value of a response or from an event id. Cannot be combined with `from`.
    cursor: Option<String>,
    /// The format of returned keys (default `text`). If the topic has a key serde, it decodes keys when this is `json`
    /// or omitted.
    key_format: Option<Format>,
    /// The format of returned values (default `json`). If the topic has a value serde, it decodes values when the
    /// format is `json`.
    value_format: Option<Format>,
}

/// A page of records.
#[derive(Serialize, ToSchema)]
pub(crate) struct Records {
    records: Vec<ReadRecord>,
    /// The cursor for the next request. Present even if the page is empty.
    next: String,
}

/// A stored record.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReadRecord {
    partition: i32,
    offset: i64,
    /// Milliseconds since the Unix epoch.
    timestamp: i64,
    /// The key in `key_format`.
    #[schema(value_type = serde_json::Value, required)]
    key: Option<Box<RawValue>>,
    /// The reason the key could not be decoded. If present, `key` is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_error: Option<String>,
    /// The key in base64 if it could not be decoded: the stored bytes, or the raw bytes that a serde returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    /// The value in `value_format`. JSON is returned exactly as stored. Null is a tombstone unless `value_error` is
    /// present.
    #[schema(value_type = serde_json::Value, required)]
    value: Option<Box<RawValue>>,
    /// The reason the value could not be decoded. If present, `value` is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_error: Option<String>,
    /// The value in base64 if it could not be decoded: the stored bytes, or the raw bytes that a serde returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    headers: Vec<Header>,
}

/// The requested key and value formats.
#[derive(Clone, Copy, Debug)]
pub(super) struct Formats {
    key: Option<Format>,
    value: Option<Format>,
}

impl Formats {
    /// Renders records, passing them through the topic's serdes as one batch.
    pub(super) async fn show(
        self,
        gateway: &Gateway,
        topic: &TopicName,
        records: &[(PartitionIndex, Record)],
    ) -> Vec<ReadRecord> {
        let keys = records.iter().map(|(_, record)| record.key.clone()).collect();
        let values = records.iter().map(|(_, record)| record.value.clone()).collect();
        let keys = show_part(&gateway.coders, topic, Part::Key, self.key, keys).await;
        let values = show_part(&gateway.coders, topic, Part::Value, self.value, values).await;
        let parts = keys.into_iter().zip(values);
        let rows = records.iter().zip(parts);
        rows.map(|((partition, record), (key, value))| ReadRecord::new(*partition, record, key, value))
            .collect()
    }
}

impl ReadRecord {
    fn new(partition: PartitionIndex, record: &Record, key: Rendered, value: Rendered) -> Self {
        ReadRecord {
            partition: partition.get(),
            offset: record.offset.get(),
            timestamp: record.timestamp.millis(),
            key: key.value,
            key_error: key.error,
            key_base64: key.base64,
            value: value.value,
            value_error: value.error,
            value_base64: value.base64,
            headers: record.headers.iter().map(Header::show).collect(),
        }
    }
}

/// Read records
///
/// With `accept: text/event-stream`, records are streamed as `record` events until the client disconnects. To resume,
/// send the last event id as `Last-Event-ID`. A `ping` event means there are no new records. An `error` event contains
/// a problem document and ends the stream.
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/records",
    tag = "records",
    operation_id = "consume",
    params(
        ("topic" = String, Path, description = "The topic's name"),
        ConsumeParameters,
        ("last-event-id" = Option<String>, Header, description = "The id of the last event received, to resume an event stream"),
    ),
    responses(
        (status = 200, description = "Records", content(
            (Records = "application/json"),
            (String = "text/event-stream"),
        )),
        (status = 410, description = "The offset is before the start of the log; see `log_start`", body = Document,
            content_type = "application/problem+json"),
        (status = 416, description = "The offset is past the end of the log; see `log_end`", body = Document,
            content_type = "application/problem+json"),
        (status = "default", description = "The request failed", body = Document, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn consume(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    Parameters(wanted): Parameters<ConsumeParameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let formats = Formats {
        key: wanted.key_format,
        value: wanted.value_format,
    };
    let partition = match wanted
        .partition
        .map(|index| PartitionIndex::from_wire(index).ok_or(index))
    {
        Some(Ok(partition)) => Some(partition),
        Some(Err(_)) => return Err(Problem::invalid("`partition` must not be negative")),
        None => None,
    };
    let reader = Reader {
        gateway: &gateway,
        context: &context,
        topic: &topic,
    };
    if wants_stream(&headers) {
        if wanted.limit.is_some() || wanted.wait.is_some() {
            return Err(Problem::invalid(
                "`limit` and `wait` cannot be used with an event stream",
            ));
        }
        let from = match last_event_id(&headers) {
            Some(id) => last_event(id.to_str().ok())?,
            None => wanted.from()?,
        };
        let start = reader.resolve(partition, &from).await?;
        return stream::open(&reader, start, formats).await;
    }
    let (limit, wait) = wanted.bounds()?;
    let start = reader.resolve(partition, &wanted.from()?).await?;
    let gathered = reader.gather(start, limit, wait).await?;
    let answer = Records {
        records: formats.show(&gateway, &topic, &gathered.records).await,
        next: gathered.next.text(),
    };
    Ok(Json(answer).into_response())
}

pub(super) fn wants_stream(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    accepted.flat_map(|value| value.split(',')).any(|kind| {
        kind.split(';')
            .next()
            .unwrap_or_default()
            .trim()
            .eq_ignore_ascii_case(EVENT_STREAM)
    })
}

/// Some clients always send `Last-Event-ID`, and leave it empty on their first connection.
pub(super) fn last_event_id(headers: &HeaderMap) -> Option<&HeaderValue> {
    headers.get(LAST_EVENT_ID).filter(|id| !id.is_empty())
}

fn last_event(id: Option<&str>) -> Result<From, Problem> {
    let cursor = id.and_then(Cursor::parse);
    cursor
        .map(From::Cursor)
        .ok_or_else(|| Problem::invalid("`Last-Event-ID` is not a valid event id for this stream"))
}

impl ConsumeParameters {
    fn from(&self) -> Result<From, Problem> {
        let [from, cursor] = [&self.from, &self.cursor].map(|text| text.as_deref().filter(|text| !text.is_empty()));
        match (from, cursor) {
            (Some(_), Some(_)) => Err(Problem::invalid("`from` and `cursor` cannot be used together")),
            (None, None) => Ok(From::Earliest),
            (Some(from), None) => From::parse(from).ok_or_else(|| Problem::invalid(format!("`from`: {FromError}"))),
            (None, Some(cursor)) => Cursor::parse(cursor)
                .map(From::Cursor)
                .ok_or_else(|| Problem::invalid("invalid `cursor`; use the `next` value of a previous response")),
        }
    }

    fn bounds(&self) -> Result<(usize, Duration), Problem> {
        let limit = self.limit.unwrap_or(LIMIT_DEFAULT);
        if !(1..=LIMIT_MAX).contains(&limit) {
            return Err(Problem::invalid(format!("`limit` must be between 1 and {LIMIT_MAX}")));
        }
        let wait = Duration::from_millis(self.wait.unwrap_or(0));
        if wait > WAIT_MAX {
            let max = WAIT_MAX.as_millis();
            return Err(Problem::invalid(format!("`wait` must be at most {max} milliseconds")));
        }
        Ok((limit, wait))
    }
}
