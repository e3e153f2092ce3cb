//! Returns records in v2, for an instance or from an offset of one partition.

use std::time::Duration;

use axum::extract::State;
use axum::http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, USER_AGENT};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use client::{CallContext, FetchLimits, Start};
use gateway::consumers::{ConsumerId, PAGE_BYTES_MAX, PAGE_RECORDS_MAX, Page, ReadLimits};
use gateway::decoded::Renderer;
use gateway::format::{Embedded, Format, ReadFormat, Rendered};
use gateway::guard::has_own_content_type;
use gateway::isolation::{IsolationLevel, isolation};
use gateway::problem::Problem;
use gateway::read::within_budget;
use gateway::response_memory::page_bytes;
use gateway::routes::parameters::{Caller, Parameters};
use gateway::schema_reading::Decoding;
use gateway::{Gateway, Shared};
use model::record_batch::{Record, RecordHeader};
use model::{Offset, TopicPartition};
use plugin::serde::Part;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::media::{BINARY, accepted, type_of};
use crate::rest_proxy::call::Call;

const WAIT_MAX: Duration = Duration::from_secs(30);
const PARTITION_WAIT_DEFAULT: Duration = Duration::from_secs(1);
const PARTITION_FETCH_BYTES_MAX: usize = 1024 * 1024;

#[derive(Deserialize)]
pub(super) struct ReadParameters {
    offset: Option<i64>,
    timeout: Option<i64>,
    max_bytes: Option<i64>,
    received: Option<u64>,
    /// Only for a partition. An instance has the setting `isolation.level`.
    isolation_level: Option<IsolationLevel>,
    /// The added fields are opt-in, because strict clients fail on unknown fields.
    #[serde(default)]
    include_headers: bool,
    #[serde(default)]
    include_timestamp: bool,
}

#[derive(Serialize)]
struct ShownRecord<'a> {
    #[serde(skip)]
    source: &'a TopicPartition,
    topic: &'a str,
    key: Option<Box<RawValue>>,
    value: Option<Box<RawValue>>,
    partition: i32,
    offset: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    headers: Option<Vec<ShownHeader>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
}

#[derive(Serialize)]
struct ShownHeader {
    key: String,
    value: Option<Box<RawValue>>,
}

pub(super) async fn of_instance(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    id: ConsumerId,
    Parameters(wanted): Parameters<ReadParameters>,
    method: Method,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    // A HEAD would consume records without returning them.
    if method == Method::HEAD {
        return Ok((StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "GET")]).into_response());
    }
    // So would an image or a link on any web page. Browsers send no `Origin` for those.
    if is_from_markup(&headers) {
        let detail = "this request consumes records, so it cannot come from a link or an element of a web page; \
                      a script must set `content-type: application/json`";
        return Err(Problem::new(StatusCode::FORBIDDEN, "origin_not_allowed", detail));
    }
    if wanted.isolation_level.is_some() {
        return Err(Problem::invalid(
            "`isolation_level` cannot be used with an instance; create it with `isolation.level`",
        ));
    }
    let consumer = gateway.consumers.get(&id)?;
    let (format, accepted) = (consumer.settings.format, accepted(&headers));
    if !accepted.is_empty() && !accepted.contains(&format) {
        let detail = format!(
            "`accept` does not match the format of the instance, which is {}",
            type_of(format)
        );
        return Err(Problem::new(StatusCode::NOT_ACCEPTABLE, "format_mismatch", detail));
    }
    let page = consumer
        .read(&wanted.limits(consumer.settings.wait), wanted.received)
        .await?;
    consumer.authorize(&caller, &page)?;
    let mut records = show(&gateway, &caller, &page, format, &wanted).await?;
    if wanted.received.is_some() {
        let ends = consumer.offer(&page)?;
        records.retain(|it| ends.get(it.source).is_some_and(|end| it.offset < end.get()));
    } else if !consumer.hand_over(&page) {
        records.clear();
    }
    Ok((Extension(page.receipt.clone()), respond(format, &records)).into_response())
}

/// Whether any web page could have made a browser send this request, for example as an image.
fn is_from_markup(headers: &HeaderMap) -> bool {
    if let Some(mode) = headers.get("sec-fetch-mode") {
        return mode == "no-cors" || mode == "navigate";
    }
    // Browsers omit that header over plain HTTP. They all name Gecko, and another site cannot add a content type.
    let agent = headers.get(USER_AGENT).map(|it| String::from_utf8_lossy(it.as_bytes()));
    agent.is_some_and(|it| it.contains("Gecko")) && !has_own_content_type(headers)
}

pub(super) async fn of_partition(
    call: Call,
    Parameters(wanted): Parameters<ReadParameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let format = *accepted(&headers).first().unwrap_or(&BINARY);
    let offset = wanted.offset.and_then(Offset::from_wire);
    let offset = offset.ok_or_else(|| Problem::invalid("`offset` is required and must not be negative"))?;
    let (partition, _) = call.partition().await?;
    let limits = wanted.limits(PARTITION_WAIT_DEFAULT);
    let fetch = FetchLimits {
        bytes_max: limits.bytes_max.min(PARTITION_FETCH_BYTES_MAX),
        wait: limits.wait,
        isolation: isolation(wanted.isolation_level),
        ..FetchLimits::default()
    };
    let (mut page, mut stop) = (Page::default(), call.gateway.stop.clone());
    let client = call.client();
    let fetching = within_budget(|| client.fetch(&call.context, &partition, Start::Offset(offset), &fetch));
    tokio::select! {
        charged = fetching => {
            let (fetched, _memory) = charged?;
            page.add(&partition, fetched, &limits);
        }
        _ = stop.wait_for(|stop| *stop) => {}
    }
    Ok(respond(
        format,
        &show(&call.gateway, &call.context, &page, format, &wanted).await?,
    ))
}

impl ReadParameters {
    /// Negative values select the defaults, and large ones the maxima.
    fn limits(&self, default_wait: Duration) -> ReadLimits {
        let wait = self.timeout.and_then(|millis| u64::try_from(millis).ok());
        let bytes_max = self.max_bytes.and_then(|bytes| usize::try_from(bytes).ok());
        ReadLimits {
            records_max: PAGE_RECORDS_MAX,
            bytes_max: bytes_max
                .filter(|bytes| (1..PAGE_BYTES_MAX).contains(bytes))
                .map_or_else(|| page_bytes(PAGE_BYTES_MAX), page_bytes),
            wait: wait.map_or(default_wait, Duration::from_millis).min(WAIT_MAX),
        }
    }
}

fn respond(format: Embedded, records: &[ShownRecord<'_>]) -> Response {
    (
        [(CONTENT_TYPE, type_of(format)), (CACHE_CONTROL, "no-store".to_owned())],
        Json(records),
    )
        .into_response()
}

async fn show<'a>(
    gateway: &Shared,
    caller: &CallContext,
    page: &'a Page,
    format: Embedded,
    wanted: &ReadParameters,
) -> Result<Vec<ShownRecord<'a>>, Problem> {
    let (mut shown, decoding) = (
        Vec::new(),
        Decoding {
            style: schemas::Style::RestProxy,
            is_exact: false,
        },
    );
    for (partition, records) in &page.records {
        let (renderer, all) = (
            Renderer {
                gateway,
                caller,
                topic: &partition.topic,
                decoding,
            },
            Vec::from_iter(records),
        );
        let (keys, values) = (
            render(renderer, Part::Key, format, &all).await?,
            render(renderer, Part::Value, format, &all).await?,
        );
        for (record, (key, value)) in records.iter().zip(keys.into_iter().zip(values)) {
            shown.push(ShownRecord {
                source: partition,
                topic: partition.topic.as_str(),
                key: key.value.or_else(|| as_text(record.key.as_deref()?)),
                value: value.value.or_else(|| as_text(record.value.as_deref()?)),
                partition: partition.partition.get(),
                offset: record.offset.get(),
                timestamp: wanted.include_timestamp.then_some(record.timestamp.millis()),
                headers: wanted
                    .include_headers
                    .then(|| record.headers.iter().map(show_header).collect()),
                key_error: key.error,
                key_base64: key.base64,
                value_error: value.error,
                value_base64: value.base64,
            });
        }
    }
    Ok(shown)
}

async fn render(
    renderer: Renderer<'_>,
    part: Part,
    format: Embedded,
    records: &[&Record],
) -> Result<Vec<Rendered>, Problem> {
    let wanted = match format {
        Embedded::Plain(format) => return renderer.show(part, Some(format.into()), records).await,
        Embedded::Schema(_) => Some(ReadFormat::Schema),
    };
    let mut shown = renderer.show(part, wanted, records).await?;
    for (shown, record) in shown.iter_mut().zip(records) {
        let stored = if part == Part::Key { &record.key } else { &record.value };
        // A key is often plain text beside a value with a schema.
        let is_text_key = part == Part::Key && shown.format == Some(Format::Text);
        if let Some(stored) = stored
            .as_ref()
            .filter(|_| shown.schema.is_none() && shown.error.is_none() && !is_text_key)
        {
            *shown = Rendered::bytes(stored, "the bytes name no registered schema".to_owned());
        }
    }
    Ok(shown)
}

/// Bytes that are not in the format. A client that does not know `value_error` would take null for a tombstone.
fn as_text(stored: &[u8]) -> Option<Box<RawValue>> {
    Rendered::text(&String::from_utf8_lossy(stored)).value
}

fn show_header(header: &RecordHeader) -> ShownHeader {
    ShownHeader {
        key: String::from_utf8_lossy(&header.key).into_owned(),
        value: Format::Base64.show(header.value.as_deref()).value,
    }
}
