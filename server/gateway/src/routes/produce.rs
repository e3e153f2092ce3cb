//! `POST /api/v1/topics/{topic}/records`: writes a JSON list of records, a stream of lines or one raw value.

pub(super) mod atomic;
pub(super) mod ingestion;
mod lines;
mod records;

use axum::extract::{FromRequest, Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use client::ProduceRecord;
use ingest::cloud_event;
use model::record_batch::RecordHeader;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use utoipa::{IntoParams, ToSchema};

use super::outgoing::WriteFormats;
use super::parameters::{Caller, Parameters, WritableTopic};
use super::positions;
use crate::bodies::{JSON, NDJSON, OCTET_STREAM, RawBytes, RecordsBody, at_most, essence, unsupported};
use crate::format::Format;
use crate::gateway::Gateway;
use crate::idempotency::{self, Answer};
use crate::problem::{Document, Problem};
use crate::schema_writing::{Choice, Pending};
use crate::streaming_produce::{self, Drafted};
pub(crate) use lines::Reports;
pub(crate) use records::Header;
use records::{Destination, NewRecord, ProducedRecord};

/// HTTP headers with this prefix become the headers of a raw record.
const HEADER_PREFIX: &str = "x-header-";
/// Maximum records per request.
const RECORDS_MAX: usize = 20_000;
/// Maximum record headers per request.
const REQUEST_HEADERS_MAX: usize = 100_000;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ProduceParameters {
    /// The format of keys in the request. The default is `text`, or `json` if the topic has a key serde. The serde
    /// encodes only `json` keys.
    key_format: Option<Format>,
    /// The format of values in the request (default `json`). If the topic has a value serde, it encodes `json` values.
    /// `schema` encodes them by the latest version of the subject `TOPIC-value`.
    value_format: Option<Format>,
    /// Only for NDJSON: which records are reported (default `all`).
    reports: Option<Reports>,
    /// Only for a raw body: the record's key, as text unless `key_format` names another format.
    key: Option<String>,
    /// Only for a raw body: the record's partition.
    #[param(minimum = 0)]
    partition: Option<i32>,
    /// Only for a raw body: the record's timestamp, as milliseconds since 1970 or RFC 3339.
    timestamp: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BodyKind {
    List,
    Lines,
    Raw,
}

/// Records to be written.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Produce<'a> {
    // Records are parsed one at a time to bound memory use.
    #[serde(borrow, deserialize_with = "at_most::<_, _, RECORDS_MAX>")]
    #[schema(value_type = Vec<NewRecord<'_>>, max_items = 20_000)]
    records: Vec<&'a RawValue>,
}

/// The result for each record, in request order.
#[derive(Serialize, ToSchema)]
pub(crate) struct Produced {
    offsets: Vec<ProducedRecord>,
}

/// Write records
///
/// Responds once all in-sync replicas have the records. Two more content types are accepted:
///
/// - `application/x-ndjson`: a stream of any length with one record on each line. The response has one report for each
///   record, in order, and ends with a line that has `done`. If no record is written, the same lines have an error status.
/// - `application/octet-stream`: the body is the value of one record. `x-header-NAME` headers become its headers, and so do the
///   attributes of a CloudEvent.
#[utoipa::path(
    post,
    path = "/api/v1/topics/{topic}/records",
    tag = "records",
    operation_id = "produce",
    params(
        ProduceParameters,
        ("idempotency-key" = Option<String>, Header, nullable = false,
            description = "For ten minutes, a request with the same key writes nothing and gets the first response"),
    ),
    request_body(content((Produce<'_> = "application/json"), (String = "application/x-ndjson"), (RawBytes = "application/octet-stream"))),
    responses(
        (status = 200, description = "All records were written, or a stream has begun",
            content((Produced = "application/json"), (String = "application/x-ndjson"))),
        (status = 207, description = "Some records were written; the others have an `error`", body = Produced),
        (status = "default", description = "No record was acknowledged", body = Document),
    )
)]
pub(crate) async fn produce(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    WritableTopic(topic): WritableTopic,
    Parameters(wanted): Parameters<ProduceParameters>,
    request: Request,
) -> Result<Response, Problem> {
    let (kind, key) = (wanted.body_kind(&request)?, idempotency::key_of(request.headers())?);
    let formats = WriteFormats {
        key_format: wanted.key_format,
        value_format: wanted.value_format,
    };
    let to = Destination {
        gateway,
        context,
        topic,
        formats,
    };
    let (key, mut headers) = (key.map(|key| (key, request.uri().clone())), Vec::new());
    let (drafts, body) = match kind {
        BodyKind::List => {
            let body = RecordsBody::from_request(request, &to.gateway).await?;
            (read_list(&to, &body).await?, body)
        }
        BodyKind::Raw => {
            headers = record_headers(request.headers());
            headers.extend(event_attributes(request.headers()).unwrap_or_default());
            let body = RecordsBody::raw(request, &to.gateway).await?;
            (
                Box::pin(wanted.read_raw(&to, body.bytes.clone(), headers.clone())).await?,
                body,
            )
        }
        BodyKind::Lines if key.is_some() => {
            return Err(Problem::invalid("`Idempotency-Key` cannot be used with NDJSON"));
        }
        BodyKind::Lines => return Box::pin(lines::respond(to, wanted.reports.unwrap_or(Reports::All), request)).await,
    };
    let Some((key, target)) = key else {
        return Ok(write(to, drafts, body).await?.into_response());
    };
    let (gateway, context, topic) = (to.gateway.clone(), to.context.clone(), to.topic.clone());
    let (kind, bytes) = ([kind as u8], body.bytes.clone());
    let mut content = vec![&kind, target.query().unwrap_or_default().as_bytes(), &bytes];
    content.extend(
        headers
            .iter()
            .flat_map(|it| [&it.key[..], it.value.as_deref().unwrap_or_default()]),
    );
    let writing = Box::pin(write(to, drafts, body));
    Box::pin(gateway.idempotency_keys.once(&context, &topic, &key, &content, writing)).await
}

impl ProduceParameters {
    fn body_kind(&self, request: &Request) -> Result<BodyKind, Problem> {
        let kinds = [
            (JSON, BodyKind::List),
            (NDJSON, BodyKind::Lines),
            ("application/jsonl", BodyKind::Lines),
            (OCTET_STREAM, BodyKind::Raw),
        ];
        let given = essence(request).unwrap_or_default();
        let Some((_, kind)) = kinds.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(given)) else {
            return Err(unsupported(format!(
                "the content type must be {JSON}, {NDJSON} or {OCTET_STREAM}; the route `ingest` takes CSV and other data"
            )));
        };
        let misplaced = [
            ("reports", self.reports.is_some() && kind != BodyKind::Lines),
            ("value_format", self.value_format.is_some() && kind == BodyKind::Raw),
            ("key", self.key.is_some() && kind != BodyKind::Raw),
            ("partition", self.partition.is_some() && kind != BodyKind::Raw),
            ("timestamp", self.timestamp.is_some() && kind != BodyKind::Raw),
        ];
        match misplaced.into_iter().find(|(_, is_misplaced)| *is_misplaced) {
            Some((name, _)) => Err(Problem::invalid(format!(
                "the parameter `{name}` cannot be used with {given}"
            ))),
            None => Ok(kind),
        }
    }

    /// The value is stored as it is. Like a base64 value, it does not pass the topic's serde.
    async fn read_raw(
        &self,
        to: &Destination,
        value: Bytes,
        headers: Vec<RecordHeader>,
    ) -> Result<Vec<Drafted>, Problem> {
        let key_format = self.key_format.unwrap_or(Format::Text);
        let key = self.key.as_deref().map_or(Ok(None), |key| raw_key(key, key_format));
        let mut drafts = vec![Ok(ProduceRecord {
            partition: positions::partition(self.partition)?,
            timestamp: positions::record_timestamp(self.timestamp.as_deref())?,
            key: key.map_err(|error| Problem::invalid(format!("`key` {error}")))?,
            value: Some(value),
            headers,
        })];
        let formats = WriteFormats {
            key_format: Some(key_format),
            value_format: Some(Format::Base64),
        };
        if key_format == Format::Schema {
            let pending = Pending {
                index: 0,
                part: schemas::Part::Key,
                choice: Choice::default(),
            };
            Box::pin(to.encode(vec![pending], &mut drafts)).await?;
        }
        to.outgoing(formats).finish(&mut drafts).await?;
        Ok(drafts)
    }
}

fn raw_key(key: &str, format: Format) -> Result<Option<Bytes>, String> {
    let text = Bytes::copy_from_slice(key.as_bytes());
    match format {
        Format::Json | Format::Schema => format.bytes(
            serde_json::from_slice(&text).map_err(|it| format!("is not JSON: {it}"))?,
            &text,
        ),
        // The query's decoder has replaced the bytes, so the key would be stored changed.
        _ if key.contains(char::REPLACEMENT_CHARACTER) => Err("is not UTF-8; use key_format=base64".to_owned()),
        _ => format.bytes(&to_raw_value(key).expect("a string is JSON"), &text),
    }
}

/// Sorted by name, because HTTP does not keep the order of different headers.
fn record_headers(headers: &HeaderMap) -> Vec<RecordHeader> {
    let headers = headers.iter().filter_map(|(name, value)| {
        Some(RecordHeader {
            key: name.as_str().strip_prefix(HEADER_PREFIX)?.to_owned().into(),
            value: Some(Bytes::copy_from_slice(value.as_bytes())),
        })
    });
    let mut headers: Vec<RecordHeader> = headers.collect();
    headers.sort_by(|one, other| one.key.cmp(&other.key));
    headers
}

/// The record headers for a CloudEvent in binary mode, if the request is one.
fn event_attributes(headers: &HeaderMap) -> Option<Vec<RecordHeader>> {
    let all = headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    headers
        .contains_key(cloud_event::VERSION_HEADER)
        .then(|| cloud_event::headers(all))
}

/// Whether the body is JSON that was not written for this route.
fn is_plain_json(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Envelope {
        records: Option<IgnoredAny>,
    }
    body.trim_ascii_start().starts_with(b"[")
        || serde_json::from_slice(body).is_ok_and(|found: Envelope| found.records.is_none())
}

/// Parses the records in a body. Each invalid record has its own error.
async fn read_list(to: &Destination, body: &RecordsBody) -> Result<Vec<Drafted>, Problem> {
    let wanted: Produce<'_> = match body.parse() {
        Err(problem) if is_plain_json(&body.bytes) => {
            return Err(problem.with_advice(&format!(
                "to write plain JSON, post it to /api/v1/topics/{}/ingest",
                to.topic
            )));
        }
        parsed => parsed?,
    };
    if wanted.records.is_empty() {
        return Err(Problem::invalid("`records` must contain at least one record"));
    }
    read_records(to, &wanted.records, &body.bytes, &mut 0).await
}

/// `texts` are slices of `body`. `headers` counts the record headers of the request.
async fn read_records(
    to: &Destination,
    texts: &[&RawValue],
    body: &Bytes,
    headers: &mut usize,
) -> Result<Vec<Drafted>, Problem> {
    let mut drafts = to.drafts(texts.len());
    for (index, text) in texts.iter().enumerate() {
        let record = NewRecord::parse(text.get())
            .map_err(|error| Problem::invalid(format!("cannot parse record {index}: {error}")))?;
        *headers += record.headers.len();
        if *headers > REQUEST_HEADERS_MAX {
            let detail = format!("the request exceeds the limit of {REQUEST_HEADERS_MAX} record headers");
            return Err(Problem::invalid(detail));
        }
        drafts.add(record, body).await?;
    }
    drafts.finish().await
}

/// The body counts against the memory limit until its records are written.
async fn write(to: Destination, drafts: Vec<Drafted>, _body: RecordsBody) -> Result<Answer, Problem> {
    let outcomes = streaming_produce::send(&to.gateway.producer.for_caller(&to.context), &to.topic, drafts).await?;
    let failed = outcomes.iter().filter(|outcome| outcome.is_err()).count();
    if failed == outcomes.len() {
        let errors = outcomes.into_iter().enumerate();
        let errors = errors.filter_map(|(index, outcome)| Some((index, outcome.err()?)));
        return Err(Problem::none_written(errors.collect()));
    }
    let status = if failed == 0 {
        StatusCode::OK
    } else {
        StatusCode::MULTI_STATUS
    };
    let offsets = outcomes.into_iter().map(ProducedRecord::from).collect();
    Ok(Answer(
        status,
        serde_json::to_vec(&Produced { offsets }).expect("results are plain data"),
    ))
}
