//! `GET /api/v1/topics/{topic}/export`: streams all matches of a search as a file.

use std::io;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use chrono::{DateTime, SecondsFormat};
use client::{CallContext, Isolation};
use futures_util::stream::{StreamExt, iter, try_unfold};
use model::TopicName;
use plugin::json_field::JsonFields;
use serde::Deserialize;
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use super::consume::{Formats, ReadRecord, held_back_header};
use super::parameters::{Caller, NamedTopic, ParameterPair};
use super::search::{Selection, WAIT_DEFAULT};
use crate::bodies::NDJSON;
use crate::csv::{self, Cell};
use crate::format::{Format, plain_text};
use crate::gateway::Gateway;
use crate::problem::Problem;
use crate::read::Reader;
use crate::search::{Order, Remaining, Search};
use crate::stream_permit::StreamPermit;

const PAGE_RECORDS_MAX: usize = 10_000;
const COLUMNS_MAX: usize = 64;
const FIXED_COLUMNS: [&str; 8] = [
    "partition",
    "offset",
    "timestamp",
    "key",
    "value",
    "headers",
    "key_format",
    "value_format",
];

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct FileOptions {
    /// The file format (default `ndjson`).
    format: Option<ExportFormat>,
    /// Fields of JSON values that become additional CSV columns, such as `id,customer.name`.
    columns: Option<String>,
    /// Maximum number of records. By default, all matches are exported.
    #[param(minimum = 1)]
    limit: Option<usize>,
    /// Leave out the records that the filter or a serde fails on. By default, the export fails at such a record, unless it
    /// only lacks a field.
    #[serde(default)]
    skip_errors: bool,
}

/// The format of an exported file.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ExportFormat {
    Ndjson,
    Csv,
}

struct Export {
    permit: StreamPermit,
    context: CallContext,
    topic: TopicName,
    isolation: Isolation,
    search: Search,
    remaining: Remaining,
    formats: Formats,
    format: ExportFormat,
    columns: Vec<String>,
    records_left: usize,
    /// Whether the filter has returned true or false for any record.
    has_verdict: bool,
    skips_errors: bool,
}

/// Export records
///
/// Streams the matching records that exist when the request starts. An NDJSON file can be written to a topic again. If
/// reading fails partway, the connection is closed before the end of the body. The header `x-held-back-partitions` lists
/// the partitions whose newest records are left out, because they are behind an open transaction.
#[schema_attributes::operation(
    tag = "records",
    operation_id = "export_records",
    params(Selection, FileOptions),
    responses(
        (status = 200, description = "The file", content((String = "application/x-ndjson"), (String = "text/csv"))),
    )
)]
pub(crate) async fn export(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    ParameterPair(selection, file): ParameterPair<Selection, FileOptions>,
) -> Result<Response, Problem> {
    let (format, columns) = (file.format.unwrap_or(ExportFormat::Ndjson), file.check()?);
    let isolation = selection.isolation();
    let reader = Reader::new(&gateway.reads, &context, &topic).with_isolation(isolation);
    let (search, remaining, formats) = selection.start(&gateway, &reader, Order::Oldest).await?;
    reader.check_none_offline(&remaining.offline)?;
    let (mut first, content_type, extension) = match format {
        ExportFormat::Ndjson => (String::new(), NDJSON, "ndjson"),
        ExportFormat::Csv => (csv_head(&columns), "text/csv; charset=utf-8", "csv"),
    };
    let disposition = format!("attachment; filename=\"{topic}.{extension}\"");
    let held_back = held_back_header(&remaining.held_back);
    let mut export = Export {
        permit: StreamPermit::new(gateway)?,
        context,
        topic,
        isolation,
        search,
        remaining,
        formats,
        format,
        columns,
        has_verdict: false,
        skips_errors: file.skip_errors,
        records_left: file.limit.unwrap_or(usize::MAX),
    };
    first += &export.next_page().await?;
    let rest = try_unfold(export, |mut export| async move {
        if export.records_left == 0 {
            return Ok(None);
        }
        match export.next_page().await {
            Ok(page) => Ok(Some((page, export))),
            Err(problem) => {
                tracing::warn!(topic = %export.topic, error = problem.detail(), "export failed");
                Err(io::Error::other(problem.detail()))
            }
        }
    });
    let headers = [
        (CONTENT_TYPE, content_type.to_owned()),
        (CONTENT_DISPOSITION, disposition),
    ];
    Ok((headers, held_back, Body::from_stream(iter([Ok(first)]).chain(rest))).into_response())
}

impl FileOptions {
    /// Returns the columns.
    fn check(&self) -> Result<Vec<String>, Problem> {
        let mut columns = Vec::new();
        for name in self.columns.iter().flat_map(|it| it.split(',')).map(str::to_owned) {
            if !name.is_empty() && !columns.contains(&name) {
                columns.push(name);
            }
        }
        match (self.limit, columns.len()) {
            (Some(0), _) => Err(Problem::invalid("`limit` must be at least 1")),
            (_, 1..) if self.format != Some(ExportFormat::Csv) => {
                Err(Problem::invalid("`columns` requires `format=csv`"))
            }
            (_, ..=COLUMNS_MAX) => Ok(columns),
            _ => Err(Problem::invalid(format!(
                "`columns` must have at most {COLUMNS_MAX} entries"
            ))),
        }
    }
}

impl Export {
    async fn next_page(&mut self) -> Result<String, Problem> {
        let (gateway, limit) = (&self.permit.gateway, self.records_left.min(PAGE_RECORDS_MAX));
        let reader = Reader::new(&gateway.reads, &self.context, &self.topic).with_isolation(self.isolation);
        let page = self
            .search
            .page(&reader, &mut self.remaining, limit, WAIT_DEFAULT)
            .await?;
        self.records_left = page.next.map_or(0, |_| self.records_left - page.records.len());
        self.has_verdict |= page.tally.errors < page.tally.records;
        if let (0, false, Some(error)) = (self.records_left, self.has_verdict, page.tally.first_error) {
            return Err(crate::read::Error::InvalidFilter(format!("the filter fails on every record: {error}")).into());
        }
        if let Some(error) = page.tally.first_doubt.filter(|_| !self.skips_errors) {
            return Err(crate::read::Error::InvalidFilter(format!(
                "the conditions cannot be checked on some records: {error}; correct them, or leave those records out with \
                 `skip_errors=true`"
            )).into());
        }
        if self.format == ExportFormat::Ndjson {
            return self
                .formats
                .lines(gateway, &self.context, &self.topic, &page.records)
                .await;
        }
        let mut out = String::new();
        for record in self
            .formats
            .show(gateway, &self.context, &self.topic, &page.records)
            .await?
        {
            write_csv(&mut out, &record, &self.columns);
            tokio::task::coop::consume_budget().await;
        }
        Ok(out)
    }
}

fn csv_head(columns: &[String]) -> String {
    let mut head = csv::BYTE_ORDER_MARK.to_owned();
    let fields: Vec<String> = columns.iter().map(|name| format!("value.{name}")).collect();
    csv::write_row(
        &mut head,
        FIXED_COLUMNS
            .into_iter()
            .chain(fields.iter().map(String::as_str))
            .map(|it| Cell::Text(it.into())),
    );
    head
}

fn write_csv(out: &mut String, record: &ReadRecord, columns: &[String]) {
    let time = DateTime::from_timestamp_millis(record.timestamp).filter(|_| record.timestamp >= 0);
    let time = time.map(|it| it.to_rfc3339_opts(SecondsFormat::Millis, true));
    let headers = serde_json::to_string(&record.headers).expect("headers are plain data");
    let [(key, key_format), (value, value_format)] = [
        (&record.key, &record.key_base64, record.key_format),
        (&record.value, &record.value_base64, record.value_format),
    ]
    .map(|(shown, undecoded, format)| match undecoded {
        Some(base64) => (Cell::Text(base64.into()), Some(Format::Base64)),
        None => (cell_of(shown.as_deref()), format),
    });
    let name = |format: Option<Format>| format.map_or(Cell::Empty, |it| Cell::Text(it.name().into()));
    let number = |number: i64| Cell::Number(number.to_string().into());
    let fixed = [
        number(record.partition.into()),
        number(record.offset),
        time.map_or_else(|| number(record.timestamp), |it| Cell::Text(it.into())),
        key,
        value,
        Cell::Text(headers.into()),
        name(key_format),
        name(value_format),
    ];
    let object = record
        .value
        .as_deref()
        .filter(|_| !columns.is_empty())
        .and_then(|json| JsonFields::parse(json.get().as_bytes()).ok())
        .unwrap_or_default();
    csv::write_row(
        out,
        fixed
            .into_iter()
            .chain(columns.iter().map(|path| cell_of(object.get(path)))),
    );
}

fn cell_of(json: Option<&RawValue>) -> Cell<'_> {
    match json.filter(|it| it.get() != "null") {
        Some(json) if matches!(json.get().as_bytes(), [b'-' | b'0'..=b'9', ..]) => Cell::Number(json.get().into()),
        Some(json) => Cell::Text(plain_text(json)),
        None => Cell::Empty,
    }
}
