//! `GET /api/v1/topics/{topic}/records`: returns a page of records or an event stream.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName};
use axum::response::{IntoResponse, Response};
use client::CallContext;
use model::record_batch::Record;
use model::{PartitionIndex, TopicName};
use plugin::serde::Part;
use schemas::Style;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use super::parameters::{Caller, NamedTopic, Parameters, checked_limit};
use super::produce::Header;
use super::{positions, stream};
use crate::accepted::accepts;
use crate::bodies::{JSON, NDJSON};
use crate::decoded::Renderer;
use crate::format::{Format, ReadFormat, RecordSchema, Rendered, push_on_one_line};
use crate::gateway::Gateway;
use crate::isolation::{IsolationLevel, isolation};
use crate::problem::{Document, Problem};
use crate::read::{Cursor, From, Reader};
use crate::schema_reading::Decoding;
use crate::search::{Conditions, Matcher};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 10_000;
const WAIT_MAX: Duration = Duration::from_secs(30);
const EVENT_STREAM: &str = "text/event-stream";
const NEXT_CURSOR: HeaderName = HeaderName::from_static("x-next-cursor");
const HELD_BACK: HeaderName = HeaderName::from_static("x-held-back-partitions");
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
    /// The format of returned keys (default `text`). If the topic has a key serde, it decodes keys when this is `json`,
    /// `auto` or omitted.
    key_format: Option<ReadFormat>,
    /// The format of returned values (default `json`). If the topic has a value serde, it decodes values when the
    /// format is `json` or `auto`. `auto` returns JSON, text or base64, whichever fits each record.
    value_format: Option<ReadFormat>,
    /// Whether the records of open and aborted transactions are returned (default `read_committed`).
    isolation_level: Option<IsolationLevel>,
    /// Only for event streams: text that the key, the value or a header must contain.
    text: Option<String>,
    /// Only for event streams: a CEL condition, as for a search.
    filter: Option<String>,
}

/// A page of records.
#[derive(Serialize, ToSchema)]
pub(crate) struct Records {
    records: Vec<ReadRecord>,
    /// The cursor for the next request. Present even if the page is empty.
    next: String,
    /// The partitions that were left out because they have no leader. Once the others are read, the request fails.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    offline_partitions: Vec<i32>,
    /// The partitions that have more records behind an open transaction. Those can be read once it has ended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    held_back_partitions: Vec<i32>,
}

/// A stored record.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReadRecord {
    pub(super) partition: i32,
    pub(super) offset: i64,
    /// Milliseconds since the Unix epoch.
    pub(super) timestamp: i64,
    /// The key in `key_format`.
    #[schema(value_type = serde_json::Value, required)]
    pub(super) key: Option<Box<RawValue>>,
    /// The format that `auto` or `schema` has chosen for this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_format: Option<Format>,
    /// The schema by which it was decoded. The key is then no tombstone, even if it is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_schema: Option<Box<RecordSchema>>,
    /// The reason the key could not be decoded. If present, `key` is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_error: Option<String>,
    /// The key in base64 if it could not be decoded: the stored bytes, or the raw bytes that a serde returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_base64: Option<String>,
    /// The value in `value_format`. JSON is returned exactly as stored. Null is a tombstone unless `value_error` is
    /// present.
    #[schema(value_type = serde_json::Value, required)]
    pub(super) value: Option<Box<RawValue>>,
    /// The format that `auto` or `schema` has chosen for this value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value_format: Option<Format>,
    /// The schema by which it was decoded. The value is then no tombstone, even if it is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_schema: Option<Box<RecordSchema>>,
    /// The reason the value could not be decoded. If present, `value` is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value_error: Option<String>,
    #[serde(skip)]
    pub(super) is_value_unchecked: bool,
    /// The value in base64 if it could not be decoded: the stored bytes, or the raw bytes that a serde returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value_base64: Option<String>,
    pub(super) headers: Vec<Header>,
}

/// The requested key and value formats.
#[derive(Clone, Copy, Debug)]
pub(super) struct Formats {
    pub(super) key: Option<ReadFormat>,
    value: Option<ReadFormat>,
}

impl Formats {
    pub(super) fn new(key: Option<ReadFormat>, value: Option<ReadFormat>) -> Self {
        Formats { key, value }
    }

    /// Renders records so that they can be written again with the same bytes.
    pub(super) async fn show_exactly(
        self,
        gateway: &Gateway,
        caller: &CallContext,
        topic: &TopicName,
        records: &[(PartitionIndex, Record)],
    ) -> Result<Vec<ReadRecord>, Problem> {
        let decoding = Decoding {
            style: Style::Plain,
            is_exact: true,
        };
        let renderer = Renderer {
            gateway,
            caller,
            topic,
            decoding,
        };
        self.render(renderer, records).await
    }

    /// Renders records, passing them through the topic's serdes as one batch.
    pub(super) async fn show(
        self,
        gateway: &Gateway,
        caller: &CallContext,
        topic: &TopicName,
        records: &[(PartitionIndex, Record)],
    ) -> Result<Vec<ReadRecord>, Problem> {
        let decoding = Decoding {
            style: Style::Plain,
            is_exact: false,
        };
        self.render(
            Renderer {
                gateway,
                caller,
                topic,
                decoding,
            },
            records,
        )
        .await
    }

    async fn render(
        self,
        renderer: Renderer<'_>,
        records: &[(PartitionIndex, Record)],
    ) -> Result<Vec<ReadRecord>, Problem> {
        let all = Vec::from_iter(records.iter().map(|it| &it.1));
        let keys = renderer.show(Part::Key, self.key, &all).await?;
        let values = renderer.show(Part::Value, self.value, &all).await?;
        let rows = records.iter().zip(keys.into_iter().zip(values));
        Ok(rows
            .map(|((partition, record), (key, value))| ReadRecord::new(*partition, record, key, value))
            .collect())
    }
}

impl ReadRecord {
    pub(super) fn write_on_one_line(&self, out: &mut String) {
        push_on_one_line(out, &serde_json::to_string(self).expect("a record is plain data"));
    }

    fn new(partition: PartitionIndex, record: &Record, key: Rendered, value: Rendered) -> Self {
        ReadRecord {
            partition: partition.get(),
            offset: record.offset.get(),
            timestamp: record.timestamp.millis(),
            key: key.value,
            key_format: key.format,
            key_schema: key.schema,
            key_error: key.error,
            key_base64: key.base64,
            value: value.value,
            value_format: value.format,
            value_schema: value.schema,
            value_error: value.error,
            is_value_unchecked: value.is_unchecked,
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
///
/// With `accept: application/x-ndjson`, each line is a record and the cursor is in the `x-next-cursor` header. The header
/// `x-held-back-partitions` replaces the field `held_back_partitions`.
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/records",
    tag = "records",
    operation_id = "consume",
    params(
        ConsumeParameters,
        ("last-event-id" = Option<String>, Header, description = "The id of the last event received, to resume an event stream"),
    ),
    responses(
        (status = 200, description = "Records", content(
            (Records = "application/json"),
            (String = "text/event-stream"),
            (String = "application/x-ndjson"),
        )),
        (status = 409, description = "The cursor belongs to another topic, or to a deleted one of this name", body = Document),
        (status = 410, description = "The offset is before the start of the log; see `log_start` and `next`", body = Document),
        (status = 416, description = "The offset is past the end of the log, or the log was truncated; see `log_end` and `truncated_to`", body = Document),
    )
)]
pub(crate) async fn consume(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    Parameters(wanted): Parameters<ConsumeParameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let formats = Formats::new(wanted.key_format, wanted.value_format);
    let partition = positions::partition(wanted.partition)?;
    let reader = Reader::new(&gateway.reads, &context, &topic).with_isolation(isolation(wanted.isolation_level));
    let is_filtered = wanted.text.is_some() || wanted.filter.is_some();
    if wants_stream(&headers) {
        if wanted.limit.is_some() || wanted.wait.is_some() {
            return Err(Problem::invalid(
                "`limit` and `wait` cannot be used with an event stream",
            ));
        }
        let from = match last_event(&headers, Cursor::parse)? {
            Some(cursor) => From::Cursor(cursor),
            None => wanted.from()?,
        };
        let selected = reader.select(partition, &from).await?;
        let start = reader.resolve(&selected, &from).await?;
        let matcher = match is_filtered {
            true => Some(Matcher::new(&gateway, &context, wanted.conditions()).await?),
            false => None,
        };
        return stream::open(&gateway, &reader, selected.topic_id, start, formats, matcher).await;
    }
    if is_filtered {
        let detail = format!("`text` and `filter` need an event stream; for pages, use /api/v1/topics/{topic}/search");
        return Err(Problem::invalid(detail));
    }
    let (limit, wait) = page_bounds(wanted.limit, Duration::from_millis(wanted.wait.unwrap_or(0)))?;
    let from = wanted.from()?;
    let wants_lines = accepts(&headers, ACCEPT, NDJSON) && !accepts(&headers, ACCEPT, JSON);

    let selected = reader.select_online(partition, &from).await?;
    // Other start positions need an offset from each leader, and lines have no place to name what they leave out.
    if wants_lines || selected.online.is_empty() || !matches!(from, From::Earliest | From::Cursor(_)) {
        reader.check_none_offline(&selected.offline)?;
    }
    let mut start = reader.resolve(&selected, &from).await?;
    let mut gathered = match reader.gather(start.clone(), limit, wait).await {
        Ok(gathered) => gathered,
        Err(error) => {
            start.positions.extend(selected.offline_positions(&from));
            return Err(reader.with_corrected_cursor(error, &start).await.into());
        }
    };
    reader.check_same_topic(selected.topic_id).await?;
    if gathered.records.is_empty() {
        reader.check_none_offline(&selected.offline)?;
    }
    gathered.next.positions.extend(selected.offline_positions(&from));
    if wants_lines {
        let headers = [
            (CONTENT_TYPE, NDJSON.to_owned()),
            (NEXT_CURSOR, gathered.next.text(gateway.monitor.all_read_full_cursors())),
        ];
        let mut lines = String::new();
        for record in formats
            .show_exactly(&gateway, &context, &topic, &gathered.records)
            .await?
        {
            record.write_on_one_line(&mut lines);
            lines.push('\n');
        }
        return Ok((headers, held_back_header(&gathered.held_back), lines).into_response());
    }
    let answer = Records {
        records: formats.show(&gateway, &context, &topic, &gathered.records).await?,
        next: gathered.next.text(gateway.monitor.all_read_full_cursors()),
        offline_partitions: selected.offline.iter().map(|index| index.get()).collect(),
        held_back_partitions: gathered.held_back.iter().map(|index| index.get()).collect(),
    };
    Ok(Json(answer).into_response())
}

/// For a response whose body has only records.
pub(super) fn held_back_header(partitions: &BTreeSet<PartitionIndex>) -> Option<[(HeaderName, String); 1]> {
    let names: Vec<String> = partitions.iter().map(ToString::to_string).collect();
    (!names.is_empty()).then(|| [(HELD_BACK, names.join(","))])
}

pub fn wants_stream(headers: &HeaderMap) -> bool {
    accepts(headers, ACCEPT, EVENT_STREAM)
}

/// Some clients always send `Last-Event-ID`, and leave it empty on their first connection.
pub fn last_event<T>(headers: &HeaderMap, parse: fn(&str) -> Option<T>) -> Result<Option<T>, Problem> {
    let id = headers.get(LAST_EVENT_ID).filter(|id| !id.is_empty());
    let invalid = || Problem::invalid("`Last-Event-ID` is not a valid event id for this stream");
    id.map(|id| id.to_str().ok().and_then(parse).ok_or_else(invalid))
        .transpose()
}

impl ConsumeParameters {
    fn from(&self) -> Result<From, Problem> {
        Ok(positions::start(self.from.as_deref(), self.cursor.as_deref())?.unwrap_or(From::Earliest))
    }

    fn conditions(self) -> Conditions {
        Conditions {
            text: self.text,
            filter: self.filter,
            key_format: self.key_format,
            value_format: self.value_format,
            ..Conditions::default()
        }
    }
}

pub(super) fn page_bounds(limit: Option<usize>, wait: Duration) -> Result<(usize, Duration), Problem> {
    let limit = checked_limit(limit, LIMIT_DEFAULT, LIMIT_MAX)?;
    if wait > WAIT_MAX {
        let max = WAIT_MAX.as_millis();
        return Err(Problem::invalid(format!("`wait` must be at most {max} milliseconds")));
    }
    Ok((limit, wait))
}
