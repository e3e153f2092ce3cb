//! Produces a list of records in v2. If one record is malformed, none is written.

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use client::ProduceRecord;
use gateway::bodies::at_most;
use gateway::format::{Embedded, Format, RecordSchema, plain_text};
use gateway::idempotency::Answer;
use gateway::problem::Problem;
use gateway::rest_proxy_errors::{V2_JSON, Version};
use gateway::routes::time_field;
use gateway::schema_writing::{Choice, Encoder, Pending};
use gateway::streaming_produce::{self, Drafted, Settled};
use model::TopicName;
use schemas::{Part, Style};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::media::Body;
use crate::rest_proxy::call::Call;
use crate::rest_proxy::jackson;
use crate::rest_proxy::writing::{self, Header};

const RECORDS_MAX: usize = 20_000;
const REQUEST_HEADERS_MAX: usize = 100_000;

#[derive(Deserialize)]
struct Produce<'a> {
    #[serde(borrow, deserialize_with = "at_most::<_, _, RECORDS_MAX>")]
    records: Vec<&'a RawValue>,
    #[serde(borrow)]
    key_schema: Option<&'a RawValue>,
    #[serde(borrow)]
    key_schema_id: Option<&'a RawValue>,
    #[serde(borrow)]
    value_schema: Option<&'a RawValue>,
    #[serde(borrow)]
    value_schema_id: Option<&'a RawValue>,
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

#[derive(Serialize)]
struct Produced {
    offsets: Vec<Outcome>,
    key_schema_id: Option<i32>,
    value_schema_id: Option<i32>,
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
    let wanted: Produce<'_> = body.parse()?;
    let schemas = [
        (wanted.key_schema, wanted.key_schema_id),
        (wanted.value_schema, wanted.value_schema_id),
    ];
    // With another explicit format, the REST Proxy ignores a schema.
    let format = match body.embedded {
        Some(Embedded::Plain(format)) => format,
        Some(Embedded::Schema(_)) => Format::Schema,
        None if schemas.iter().all(|it| it.0.or(it.1).is_none()) => Format::Base64,
        None => {
            let detail =
                "a schema needs a content type that names its format, such as application/vnd.kafka.avro.v2+json";
            return Err(Problem::unprocessable("wrong_schema", detail));
        }
    };
    let mut drafts = read_records(wanted.records, &body, format)?;
    let topic = writing::destination(&call).await?;
    if call.has("partition") {
        let (_, partition) = call.partition().await?;
        for record in drafts.iter_mut().flatten() {
            record.partition.get_or_insert(partition.index);
        }
    }
    let [key_schema_id, value_schema_id] = match body.embedded {
        Some(Embedded::Schema(format)) => Box::pin(encode(&call, &topic, format, schemas, &mut drafts)).await?,
        _ => [None; 2],
    };
    writing::apply_plugins(&call, &topic, [format; 2], &mut drafts).await?;
    let (producer, bytes, format) = (call.producer(), body.json.bytes.clone(), [format as u8]);
    let write = async move {
        let outcomes = streaming_produce::send(&producer, &topic, drafts).await?;
        // The body counts towards the node's memory until its records are written.
        drop(body);
        let produced = Produced {
            offsets: outcomes.into_iter().map(shown).collect(),
            key_schema_id,
            value_schema_id,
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

/// `schemas` has the text and the id that the request gives, for keys and for values. Returns the ids.
async fn encode(
    call: &Call,
    topic: &TopicName,
    format: schemas::Format,
    schemas: [(Option<&RawValue>, Option<&RawValue>); 2],
    drafts: &mut [Drafted],
) -> Result<[Option<i32>; 2], Problem> {
    let (encoder, mut ids) = (
        Encoder::new(&call.gateway, &call.context, topic, Style::RestProxy),
        [None; 2],
    );
    for (at, (part, (text, id))) in [Part::Key, Part::Value].into_iter().zip(schemas).enumerate() {
        let name = part.name();
        if text.or(id).is_none() {
            if drafts
                .iter()
                .flatten()
                .any(|it| if part == Part::Key { &it.key } else { &it.value }.is_some())
            {
                let detail =
                    format!("the records have {name}s, so the request needs `{name}_schema` or `{name}_schema_id`");
                return Err(Problem::unprocessable(
                    ["key_schema_missing", "value_schema_missing"][at],
                    detail,
                ));
            }
            continue;
        }
        let id = id.map(|it| plain_text(it).parse()).transpose();
        let named = RecordSchema {
            id: id.map_err(|_| Problem::field(&format!("{name}_schema_id"), "must be a number"))?,
            ..Default::default()
        };
        let mut choice = Choice {
            named,
            text: text.map(|it| plain_text(it).into()),
            format: Some(format),
            subject_prefix: None,
        };
        ids[at] = Some(encoder.choose(part, &choice).await?.0.id);
        (choice.named.id, choice.text) = (ids[at], None);
        let pending = Vec::from_iter((0..drafts.len()).map(|index| Pending {
            index,
            part,
            choice: choice.clone(),
        }));
        encoder.encode(pending, drafts).await?;
    }
    match drafts
        .iter()
        .enumerate()
        .find_map(|(index, it)| Some((index, it.as_ref().err()?)))
    {
        Some((index, problem)) => Err(Problem::unprocessable(
            "invalid_for_schema",
            format!("records[{index}]: {}", problem.detail),
        )),
        None => Ok(ids),
    }
}

fn read_records(records: Vec<&RawValue>, body: &Body<{ usize::MAX }>, format: Format) -> Result<Vec<Drafted>, Problem> {
    if records.is_empty() {
        return Err(Problem::field("records", "must contain at least one record"));
    }
    let mut headers = 0;
    let mut drafts = Vec::with_capacity(records.len());
    for (index, text) in records.into_iter().enumerate() {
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
