//! Produces records in v3, as a stream of concatenated JSON objects or as a batch. Each record has its own formats.

use std::collections::BTreeSet;

use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use chrono::{DateTime, SecondsFormat};
use client::ProduceRecord;
use gateway::bodies::{self, JSON, RecordsBody, at_most};
use gateway::format::{Format, RecordSchema};
use gateway::idempotency::{self, Answer};
use gateway::problem::{Problem, RecordProblem};
use gateway::rest_proxy_errors::{ErrorDocument, Version};
use gateway::schema_writing::{Choice, Encoder, Pending};
use gateway::streaming_produce::{self, Begin, Codec, Drafted, Settled};
use model::TopicName;
use schemas::{Part, Style};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;

use super::scope::Scope;
use super::splitter::Splitter;
use crate::rest_proxy::call::Call;
use crate::rest_proxy::jackson;
use crate::rest_proxy::writing::{self, Header};

const BATCH_ENTRIES_MAX: usize = 1000;
const ENTRY_ID_BYTES_MAX: usize = 80;
const TYPES: [(&str, Format); 3] = [
    ("BINARY", Format::Base64),
    ("JSON", Format::Json),
    ("STRING", Format::Text),
];
const SCHEMA_TYPES: [(&str, schemas::Format); 3] = [
    ("AVRO", schemas::Format::Avro),
    ("JSONSCHEMA", schemas::Format::Json),
    ("PROTOBUF", schemas::Format::Protobuf),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord<'a> {
    #[serde(rename = "id")]
    _entry_id: Option<IgnoredAny>,
    #[serde(default, deserialize_with = "jackson::quotable")]
    partition_id: Option<i32>,
    #[serde(borrow)]
    headers: Option<Vec<Header<'a>>>,
    #[serde(borrow)]
    key: Option<Data<'a>>,
    #[serde(borrow)]
    value: Option<Data<'a>>,
    #[serde(default, deserialize_with = "jackson::instant")]
    timestamp: Option<i64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Data<'a> {
    #[serde(rename = "type")]
    kind: Option<&'a str>,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
    subject: Option<String>,
    subject_name_strategy: Option<String>,
    #[serde(default, deserialize_with = "jackson::quotable")]
    schema_id: Option<i32>,
    #[serde(default, deserialize_with = "jackson::quotable")]
    schema_version: Option<i32>,
    schema: Option<String>,
}

#[derive(Deserialize)]
struct Batch<'a> {
    #[serde(borrow, deserialize_with = "at_most::<_, _, BATCH_ENTRIES_MAX>")]
    entries: Vec<&'a RawValue>,
}

#[derive(Deserialize)]
struct EntryId {
    id: String,
}

/// What a report says about a key or a value.
#[derive(Clone, Serialize)]
struct DataReport {
    #[serde(rename = "type")]
    kind: &'static str,
    /// The stored size, or -1 for null.
    size: i64,
    #[serde(skip)]
    format: Format,
    #[serde(flatten)]
    schema: Option<Box<SchemaReport>>,
}

#[derive(Clone, Serialize)]
struct SchemaReport {
    subject: String,
    schema_id: i32,
    schema_version: i32,
}

/// For the key and the value.
type DataReports = [Option<DataReport>; 2];

#[derive(Serialize)]
struct Report<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<u16>,
    cluster_id: &'a str,
    topic_name: &'a str,
    partition_id: i32,
    offset: i64,
    timestamp: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<DataReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<DataReport>,
}

pub(super) async fn stream(scope: Scope, request: Request) -> Result<Response, Problem> {
    bodies::require_type(&request, JSON)?;
    if request.headers().contains_key(idempotency::HEADER) {
        return Err(Problem::invalid(
            "`Idempotency-Key` cannot be used with a stream of records; send them to `records:batch`",
        ));
    }
    let codec = Records::open(scope).await?;
    let (call, topic) = (Call::clone(&codec.scope), codec.topic.clone());
    let body = streaming_produce::respond(
        &call.gateway,
        &call.context,
        topic,
        request,
        codec,
        Begin::WithFirstReport,
    )
    .await?;
    Ok(([(CONTENT_TYPE, JSON)], body).into_response())
}

pub(super) async fn batch(scope: Scope, headers: HeaderMap, body: RecordsBody) -> Result<Response, Problem> {
    let invalid = |detail: &str| Problem::unprocessable("invalid_batch", detail);
    let entries = body
        .parse::<Batch<'_>>()
        .map_err(|problem| invalid(problem.detail()))?
        .entries;
    let ids = entry_ids(&entries).map_err(|detail| invalid(&detail))?;
    let texts = entries
        .iter()
        .map(|entry| body.bytes.slice_ref(entry.get().as_bytes()))
        .collect();
    let mut records = Records::open(scope).await?;
    let (notes, drafts): (Vec<_>, Vec<_>) = records.prepare(texts).await?.into_iter().unzip();
    let (call, bytes) = (Call::clone(&records.scope), body.bytes.clone());
    let write = async move {
        let outcomes = streaming_produce::send(&records.scope.producer(), &records.topic, drafts).await?;
        // The body counts towards the node's memory until its records are written.
        drop(body);
        let (mut successes, mut failures) = (Vec::new(), Vec::new());
        for ((id, note), outcome) in ids.into_iter().zip(notes).zip(outcomes) {
            let (list, mut entry) = match records.describe(note, outcome, None) {
                Ok(report) => (&mut successes, json!(report)),
                Err(error) => (&mut failures, json!(error)),
            };
            entry["id"] = id.into();
            list.push(entry);
        }
        let report = json!({"successes": successes, "failures": failures});
        Ok(Answer(StatusCode::MULTI_STATUS, report.to_string().into_bytes()))
    };
    call.once(&headers, &[b"v3", &bytes], write).await
}

fn entry_ids(entries: &[&RawValue]) -> Result<Vec<String>, String> {
    let id_of = |entry: &&RawValue| {
        let EntryId { id } = writing::parse_record(entry.get().as_bytes()).ok()?;
        (1..=ENTRY_ID_BYTES_MAX).contains(&id.len()).then_some(id)
    };
    match entries.iter().map(id_of).collect::<Option<Vec<_>>>() {
        None => Err(format!(
            "each entry needs an `id`, a string of 1 to {ENTRY_ID_BYTES_MAX} bytes"
        )),
        Some(ids) if ids.is_empty() => Err("`entries` must contain at least one record".to_owned()),
        Some(ids) if BTreeSet::from_iter(&ids).len() < ids.len() => Err("two entries have the same `id`".to_owned()),
        Some(ids) => Ok(ids),
    }
}

/// The records of one request.
struct Records {
    scope: Scope,
    topic: TopicName,
    splitter: Splitter,
    is_empty: bool,
}

impl Records {
    async fn open(scope: Scope) -> Result<Self, Problem> {
        let topic = writing::destination(&scope).await?;
        Ok(Records {
            scope,
            topic,
            splitter: Splitter::default(),
            is_empty: true,
        })
    }

    async fn encode(
        &self,
        pending: Vec<Pending>,
        notes: &mut [DataReports],
        drafts: &mut [Drafted],
    ) -> Result<(), Problem> {
        let places = Vec::from_iter(pending.iter().map(|it| (it.index, usize::from(it.part == Part::Value))));
        let encoder = Encoder::new(&self.scope.gateway, &self.scope.context, &self.topic, Style::RestProxy);
        for ((index, part), version) in places.into_iter().zip(encoder.encode(pending, drafts).await?) {
            if let (Some(report), Some(version)) = (&mut notes[index][part], version) {
                report.kind = SCHEMA_TYPES
                    .iter()
                    .find(|it| it.1 == version.content.format)
                    .map_or(report.kind, |it| it.0);
                let (subject, schema_id, schema_version) = (version.subject.to_string(), version.id, version.number);
                report.schema = Some(
                    SchemaReport {
                        subject,
                        schema_id,
                        schema_version,
                    }
                    .into(),
                );
            }
        }
        Ok(())
    }

    fn describe(
        &self,
        [key, value]: DataReports,
        outcome: Settled,
        error_code: Option<u16>,
    ) -> Result<Report<'_>, ErrorDocument> {
        let written = outcome.map_err(|problem| Version::V3.record_document(problem))?;
        let time = DateTime::from_timestamp_millis(written.timestamp.millis());
        Ok(Report {
            error_code,
            cluster_id: &self.scope.cluster_id,
            topic_name: self.topic.as_str(),
            partition_id: written.partition.get(),
            offset: written.offset.get(),
            timestamp: time.map(|time| time.to_rfc3339_opts(SecondsFormat::AutoSi, true)),
            key,
            value,
        })
    }
}

impl Codec for Records {
    type Note = DataReports;

    fn split(&mut self, input: &mut BytesMut, at_end: bool) -> Option<Bytes> {
        self.splitter.split(input, at_end)
    }

    async fn prepare(&mut self, texts: Vec<Bytes>) -> Result<Vec<(DataReports, Drafted)>, Problem> {
        self.is_empty = false;
        let mut notes = vec![DataReports::default(); texts.len()];
        let (mut drafts, mut pending) = (Vec::with_capacity(texts.len()), Vec::new());
        for (index, (text, note)) in texts.iter().zip(&mut notes).enumerate() {
            let mut encode = |part, choice| pending.push(Pending { index, part, choice });
            drafts.push(read_record(text, &self.topic, note, &mut encode));
        }
        if !pending.is_empty() {
            Box::pin(self.encode(pending, &mut notes, &mut drafts)).await?;
        }
        // Plugins run once for each run of records that have the same formats.
        let formats: Vec<_> = notes
            .iter()
            .map(|note| {
                note.each_ref()
                    .map(|it| it.as_ref().map_or(Format::Json, |it| it.format))
            })
            .collect();
        let mut start = 0;
        while let Some(first) = formats.get(start) {
            let end = start + formats[start..].iter().take_while(|it| *it == first).count();
            writing::apply_plugins(&self.scope, &self.topic, *first, &mut drafts[start..end]).await?;
            start = end;
        }
        for (note, draft) in notes.iter_mut().zip(&drafts) {
            for (report, stored) in note.iter_mut().zip(draft.iter().flat_map(|it| [&it.key, &it.value])) {
                if let (Some(report), Some(stored)) = (report, stored) {
                    report.size = i64::try_from(stored.len()).unwrap_or(i64::MAX);
                }
            }
        }
        Ok(notes.into_iter().zip(drafts).collect())
    }

    fn report(&mut self, note: DataReports, outcome: Settled, out: &mut Vec<u8>) {
        match self.describe(note, outcome, Some(StatusCode::OK.as_u16())) {
            Ok(report) => write_line(&report, out),
            Err(error) => write_line(&error, out),
        }
    }

    /// An error that ends the stream stands in the place of the first record that was not written.
    fn finish(&mut self, error: Option<Problem>, out: &mut Vec<u8>) {
        let empty = || Problem::unprocessable("invalid_field", "the request contains no record");
        if let Some(problem) = error.or(self.is_empty.then(empty)) {
            write_line(&Version::V3.document(&problem), out);
        }
    }
}

fn write_line(document: &impl Serialize, out: &mut Vec<u8>) {
    serde_json::to_writer(&mut *out, document).expect("a report is plain data");
    out.extend_from_slice(b"\r\n");
}

/// Calls `encode` for each part that needs a schema.
fn read_record(
    text: &Bytes,
    topic: &TopicName,
    [key, value]: &mut DataReports,
    encode: &mut dyn FnMut(Part, Choice),
) -> Drafted {
    let record: NewRecord<'_> = writing::parse_record(text).map_err(RecordProblem::invalid)?;
    let envelope = writing::envelope(
        record.partition_id,
        record.timestamp,
        record.headers.unwrap_or_default(),
    );
    let mut read = |part, data: Option<Data<'_>>, report: &mut Option<DataReport>| -> Result<_, RecordProblem> {
        let Some(data) = data else { return Ok(None) };
        let (json, what) = (data.data, if part == Part::Key { "the key" } else { "the value" });
        let (kind, format, choice) = data
            .read_type(topic)
            .map_err(|reason| RecordProblem::invalid(format!("{what}: {reason}")))?;
        choice.into_iter().for_each(|choice| encode(part, choice));
        *report = Some(DataReport {
            kind,
            size: -1,
            format,
            schema: None,
        });
        let bytes = writing::field(what, format, json, text).map_err(RecordProblem::invalid)?;
        Ok(if part == Part::Key {
            writing::compact_key(bytes, format)
        } else {
            bytes
        })
    };
    Ok(ProduceRecord {
        key: read(Part::Key, record.key, key)?,
        value: read(Part::Value, record.value, value)?,
        ..envelope.map_err(RecordProblem::invalid)?
    })
}

impl Data<'_> {
    /// Data without a type has a schema, by default the latest of the topic's subject.
    fn read_type(self, topic: &TopicName) -> Result<(&'static str, Format, Option<Choice>), &'static str> {
        let is_type = |name: &str| self.kind.is_some_and(|kind| kind.eq_ignore_ascii_case(name));
        let named = RecordSchema {
            id: self.schema_id,
            subject: self.subject,
            version: self.schema_version,
            message: None,
        };
        let names_schema =
            named != RecordSchema::default() || self.schema.is_some() || self.subject_name_strategy.is_some();
        let schema_type = SCHEMA_TYPES.into_iter().find(|it| is_type(it.0));
        match TYPES.into_iter().find(|it| is_type(it.0)) {
            Some(_) if names_schema => return Err("a schema needs the `type` AVRO, JSONSCHEMA or PROTOBUF"),
            Some((kind, format)) => return Ok((kind, format, None)),
            None if self.kind.is_some() != schema_type.is_some() => {
                return Err("`type` must be BINARY, JSON, STRING, AVRO, JSONSCHEMA or PROTOBUF");
            }
            None if self.schema.is_some() && schema_type.is_none() => return Err("`schema` needs a `type`"),
            None if [named.id.is_some(), named.version.is_some(), self.schema.is_some()]
                .iter()
                .filter(|it| **it)
                .count()
                > 1 =>
            {
                return Err("only one of `schema_id`, `schema_version` and `schema` can be given");
            }
            None => {}
        }
        let subject_prefix = match self.subject_name_strategy.as_deref() {
            None | Some("TOPIC_NAME") => None,
            Some("RECORD_NAME") => Some(String::new()),
            Some("TOPIC_RECORD_NAME") => Some(format!("{topic}-")),
            Some(_) => return Err("`subject_name_strategy` must be TOPIC_NAME, RECORD_NAME or TOPIC_RECORD_NAME"),
        };
        let choice = Choice {
            named,
            text: self.schema.map(Into::into),
            format: schema_type.map(|it| it.1),
            subject_prefix,
        };
        Ok((schema_type.map_or("AVRO", |it| it.0), Format::Schema, Some(choice)))
    }
}
