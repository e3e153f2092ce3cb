//! Produces a list of records in v2. If one record is malformed, none is written.

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use client::ProduceRecord;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::media::{Body, Embedded};
use crate::bodies::at_most;
use crate::format::Format;
use crate::idempotency::Answer;
use crate::problem::Problem;
use crate::rest_proxy_errors::{V2_JSON, Version};
use crate::routes::rest_proxy::call::Call;
use crate::routes::rest_proxy::jackson;
use crate::routes::rest_proxy::writing::{self, Header};
use crate::routes::time_field;
use crate::streaming_produce::{self, Drafted, Settled};

const RECORDS_MAX: usize = 20_000;
const REQUEST_HEADERS_MAX: usize = 100_000;

#[derive(Deserialize)]
struct Produce<'a> {
    #[serde(borrow, deserialize_with = "at_most::<_, _, RECORDS_MAX>")]
    records: Vec<&'a RawValue>,
    key_schema: Option<IgnoredAny>,
    key_schema_id: Option<IgnoredAny>,
    value_schema: Option<IgnoredAny>,
    value_schema_id: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    #[serde(default, deserialize_with = "jackson::quotable")]
    partition: Option<i32>,
    #[serde(borrow)]
    headers: Option<Vec<Header<'a>>>,
    #[serde(default, deserialize_with = "time_field::deserialize")]
    timestamp: Option<i64>,
}

#[derive(Default, Serialize)]
struct Produced {
    offsets: Vec<Outcome>,
    key_schema_id: (),
    value_schema_id: (),
}

#[derive(Default, Serialize)]
struct Outcome {
    partition: Option<i32>,
    offset: Option<i64>,
    error_code: Option<u16>,
    error: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    outcome_open: bool,
}

pub(super) async fn produce(call: Call, headers: HeaderMap, body: Body<{ usize::MAX }>) -> Result<Response, Problem> {
    let format = body.embedded.format()?;
    let mut drafts = read_records(&body, format)?;
    let topic = writing::destination(&call).await?;
    if call.has("partition") {
        let (_, partition) = call.partition().await?;
        for record in drafts.iter_mut().flatten() {
            record.partition.get_or_insert(partition.index);
        }
    }
    writing::apply_plugins(&call, &topic, [format; 2], &mut drafts).await?;
    let (producer, bytes, format) = (call.producer(), body.json.bytes.clone(), [format as u8]);
    let write = async move {
        let outcomes = streaming_produce::send(&producer, &topic, drafts).await?;
        // The body counts towards the node's memory until its records are written.
        drop(body);
        let produced = Produced {
            offsets: outcomes.into_iter().map(shown).collect(),
            ..Produced::default()
        };
        Ok(Answer(
            StatusCode::OK,
            serde_json::to_vec(&produced).expect("results are plain data"),
        ))
    };
    let content: [&[u8]; 4] = [b"v2", &format, call.parameter("partition").as_bytes(), &bytes];
    let response = call.once(&headers, &content, write).await?;
    Ok(([(CONTENT_TYPE, V2_JSON)], response).into_response())
}

fn read_records(body: &Body<{ usize::MAX }>, format: Format) -> Result<Vec<Drafted>, Problem> {
    let wanted: Produce<'_> = body.parse()?;
    let schema = wanted
        .key_schema
        .or(wanted.key_schema_id)
        .or(wanted.value_schema)
        .or(wanted.value_schema_id);
    // With an explicit format, the REST Proxy ignores a schema.
    if schema.is_some() && body.embedded == Embedded::Unspecified {
        return Err(writing::no_schema_registry());
    }
    if wanted.records.is_empty() {
        return Err(Problem::field("records", "must contain at least one record"));
    }
    let mut headers = 0;
    let mut drafts = Vec::with_capacity(wanted.records.len());
    for (index, text) in wanted.records.into_iter().enumerate() {
        let record = read_record(text, format, &body.json.bytes)
            .map_err(|error| Problem::field(&format!("records[{index}]"), error))?;
        headers += record.headers.len();
        if headers > REQUEST_HEADERS_MAX {
            return Err(Problem::field(
                "records",
                format!("have more than {REQUEST_HEADERS_MAX} headers"),
            ));
        }
        drafts.push(Ok(record));
    }
    Ok(drafts)
}

fn read_record(text: &RawValue, format: Format, body: &Bytes) -> Result<ProduceRecord, String> {
    let record: NewRecord<'_> = writing::parse_record(text.get().as_bytes())?;
    Ok(ProduceRecord {
        key: writing::compact_key(writing::field("the key", format, record.key, body)?, format),
        value: writing::field("the value", format, record.value, body)?,
        ..writing::envelope(record.partition, record.timestamp, record.headers.unwrap_or_default())?
    })
}

fn shown(outcome: Settled) -> Outcome {
    match outcome.map_err(|problem| Version::V2.record_document(problem)) {
        Ok(written) => Outcome {
            partition: Some(written.partition.get()),
            offset: Some(written.offset.get()),
            ..Outcome::default()
        },
        Err(error) => Outcome {
            error_code: Some(error.error_code),
            error: Some(error.message),
            outcome_open: error.outcome_open,
            ..Outcome::default()
        },
    }
}
