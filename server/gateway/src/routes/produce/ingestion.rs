//! `POST /api/v1/topics/{topic}/ingest`: writes a body that is the data itself, such as a CSV file or the JSON of a webhook.
//!
//! ```text
//!   body ──► reading ──► intake: schemas, plugins, the topic's rules ──► all records in memory ──► writing
//! ```
//! Senders look only at the status. So 200 means that every record is stored, unless the caller has asked to skip bad ones. What a retry
//! can cure is 503.

mod intake;
mod multipart;
mod reading;
mod report;
mod schema_validation;
mod sender;
mod writing;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use ingest::Options;
use schemas::{Part, Style};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use super::records::Destination;
use crate::bodies::{DataBody, RawBytes};
use crate::format::Format;
use crate::gateway::Gateway;
use crate::idempotency;
use crate::problem::{Document, Problem};
use crate::routes::outgoing::WriteFormats;
use crate::routes::parameters::{Caller, Parameters, WritableTopic};
use crate::schema_writing::{Choice, Encoder};
use intake::{Intake, RECORDS_BYTES_MAX};
use report::Ingested;
use sender::Sender;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct IngestParameters {
    /// `json`, `ndjson`, `csv`, `lines`, `form`, or `records` for an export. By default, the content type or the content decides.
    format: Option<String>,
    /// The name of the file. Its ending decides the format if the content type does not.
    filename: Option<String>,
    /// The array inside a JSON object that has the records, such as `features` or `data.rows`.
    items: Option<String>,
    /// The column or dotted path that gives each record its key.
    key: Option<String>,
    /// The column or dotted path that gives each record its timestamp, or two such as `date,time`. By default, records get the current time.
    time: Option<String>,
    /// The unit of Unix times (`s`, `ms`, `us`, `ns`), the order in dates (`dmy`, `mdy`), or a strftime pattern.
    time_format: Option<String>,
    /// The zone of times without an offset, such as `Europe/Berlin` (default UTC).
    time_zone: Option<String>,
    /// The types of CSV columns, such as `zip:text,total:number`. The others are `boolean` and `json`.
    types: Option<String>,
    /// The decimal mark of CSV numbers: `.` or `,`.
    decimal: Option<String>,
    /// The separator of CSV cells: one character, or `tab`.
    separator: Option<String>,
    /// The text encoding, such as `windows-1250`.
    encoding: Option<String>,
    /// The line with the names of the CSV columns, or `none`.
    header: Option<String>,
    /// Write the records in the order of `time`.
    #[serde(default)]
    sort: bool,
    /// `schema` encodes keys by the latest version of the subject `TOPIC-key`, and `json` stores them as JSON.
    key_format: Option<Format>,
    /// `schema` encodes values by the latest version of the subject `TOPIC-value`, which also gives CSV columns their types.
    value_format: Option<Format>,
    /// What a bad item does (default `fail`).
    on_error: Option<OnError>,
    /// Write nothing, and describe the data. The topic need not exist.
    #[serde(default)]
    dry_run: bool,
}

/// With `fail`, one bad item keeps all from being written. With `skip`, the others are written.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum OnError {
    Fail,
    Skip,
}

/// Write a file or plain JSON
///
/// The body is the data: JSON, JSON Lines, CSV, lines of text, a form or CloudEvents. It can be compressed with gzip or zstd, and
/// have 64 MiB after decompression. A multipart form can carry one such file. All of it is checked before any record is written.
#[utoipa::path(
    post,
    path = "/api/v1/topics/{topic}/ingest",
    tag = "records",
    operation_id = "ingest",
    params(
        IngestParameters,
        ("idempotency-key" = Option<String>, Header, nullable = false,
            description = "Makes the body one transaction. For ten minutes after a success, the same request writes nothing again"),
    ),
    request_body(content((RawBytes = "application/octet-stream"), ("text/csv"))),
    responses(
        (status = 200, description = "Every record is stored, except those that `on_error=skip` has skipped", body = Ingested),
        (status = 503, description = "Repeat the request. Without an `Idempotency-Key`, that can write records twice", body = Document),
        (status = "default", description = "The data is refused; `line` is that of the first bad item", body = Document),
    )
)]
pub(crate) async fn ingest(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    WritableTopic(topic): WritableTopic,
    Parameters(wanted): Parameters<IngestParameters>,
    request: Request,
) -> Result<Response, Problem> {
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
    respond(to, wanted, request).await.map_err(Problem::for_sender)
}

async fn respond(to: Destination, wanted: IngestParameters, request: Request) -> Result<Response, Problem> {
    let mut sender = Sender::of(request.headers(), &wanted);
    let key = idempotency::key_of(request.headers())?.filter(|_| !wanted.dry_run);
    let target = request.uri().clone();

    // Many clients read no response until they have sent the whole body, so it is read before anything is refused.
    let mut body = read_body(request, &to.gateway, &wanted, &mut sender)
        .await
        .map_err(with_advice_on_size)?;
    let key = match key {
        Some(key) => Some(Box::pin(writing::transactional_key(&to, &key, &target, &sender, &body)).await?),
        None => None,
    };
    let checked = check(&to, &wanted, sender, &mut body).await;

    match key {
        Some(key) => Box::pin(writing::write_once(to, checked, body, key)).await,
        None if wanted.dry_run => Ok(checked?.report.answer().into_response()),
        None => writing::write(to, checked?, body, wanted.skips_errors()).await,
    }
}

async fn read_body(
    request: Request,
    gateway: &Gateway,
    wanted: &IngestParameters,
    sender: &mut Sender,
) -> Result<DataBody, Problem> {
    let mut body = DataBody::read(request, gateway).await?;
    if sender.event_attributes.is_some() {
        return Ok(body);
    }

    if let Some(boundary) = sender.boundary.take() {
        body.charge_records(multipart::COPIES_MAX * body.bytes.len()).await?;
        (body.bytes, sender.declared) = Box::pin(multipart::content(body.bytes, boundary, wanted)).await?;
    }
    body.unpacked(gateway).await
}

async fn check(
    to: &Destination,
    wanted: &IngestParameters,
    sender: Sender,
    body: &mut DataBody,
) -> Result<intake::Checked, Problem> {
    let mut options = wanted.options()?;
    options.output_bytes_max = RECORDS_BYTES_MAX as u64;
    options.has_json_keys = to.outgoing(to.formats).key_format != Format::Text;
    if wanted.value_format == Some(Format::Schema) && !wanted.has_records() {
        let encoder = Encoder::new(&to.gateway, &to.context, &to.topic, Style::Plain);
        let (_, schema) = Box::pin(encoder.choose(Part::Value, &Choice::default())).await?;
        options.schema = schema.outline(None).ok();
    }

    let mut intake = Intake::new(to, wanted, sender.headers.clone()).await?;
    let plan = reading::read(body, sender, options, &mut intake)
        .await
        .map_err(with_advice_on_size)?;
    intake.finish(plan.as_ref(), body)
}

fn with_advice_on_size(problem: Problem) -> Problem {
    if problem.status() != StatusCode::PAYLOAD_TOO_LARGE || problem.has_line() {
        return problem;
    }
    problem.with_advice("`millstream topic load` takes files of any size")
}

impl IngestParameters {
    fn options(&self) -> Result<Options, Problem> {
        if self.sort && self.time.is_none() {
            return Err(Problem::invalid("`sort` needs `time`"));
        }
        if !self.has_records() {
            if self.key_format == Some(Format::Base64) {
                return Err(Problem::invalid("`key_format` must be text, json or schema"));
            }
            if matches!(self.value_format, Some(Format::Text | Format::Base64)) {
                return Err(Problem::invalid(
                    "`value_format` must be json or schema; `format=lines` stores text",
                ));
            }
        }

        Ok(Options::parse(&ingest::Parameters {
            format: self.format.as_deref(),
            items: self.items.as_deref(),
            key: self.key.as_deref(),
            time: self.time.as_deref(),
            time_format: self.time_format.as_deref(),
            time_zone: self.time_zone.as_deref(),
            types: self.types.as_deref(),
            decimal: self.decimal.as_deref(),
            separator: self.separator.as_deref(),
            encoding: self.encoding.as_deref(),
            header: self.header.as_deref(),
        })?)
    }

    fn has_records(&self) -> bool {
        self.format.as_deref() == Some(ingest::Format::Records.name())
    }

    fn skips_errors(&self) -> bool {
        self.on_error == Some(OnError::Skip)
    }
}
