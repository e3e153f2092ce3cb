//! `GET /api/v1/topics/{topic}/export`: streams all matches of a search as a file.
//!
//! ```text
//!   find the last record of each key ──► find the fields ──► respond, and write the rows
//!   (only with `latest`)                 (only if the layout needs them)
//! ```
//! Each pass reads the topic again, so no pass keeps records in memory.

mod columns;
mod last_records;
mod layout;
mod matches;
mod row;

use std::io;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{StreamExt, iter, try_unfold};
use serde::Deserialize;
use tokio::task::coop::consume_budget;
use utoipa::{IntoParams, ToSchema};

use super::consume::held_back_header;
use super::parameters::{Caller, NamedTopic, ParameterPair};
use super::search::Selection;
use crate::bodies::{JSON, NDJSON};
use crate::gateway::Gateway;
use crate::problem::Problem;
use layout::{Layout, Survey};
use matches::{Matches, PAGE_RECORDS_MAX, Pass};

/// Small records with many different fields make wide rows, so a page is also limited in cells.
const PAGE_CELLS_MAX: usize = 2_000_000;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct FileOptions {
    /// The file format (default `ndjson`). `json` is one array.
    format: Option<ExportFormat>,
    /// Write plain values instead of records, and leave out tombstones. CSV gets a column for each field. `key_format` and
    /// `value_format` then default to `schema`.
    #[serde(default)]
    values: bool,
    /// What to add to plain values: any of `key`, `time` and `window`, separated by commas.
    with: Option<String>,
    /// Keep only the last record of each key and window. `text` and `filter` then choose among those.
    #[serde(default)]
    latest: bool,
    /// Fields of JSON values that become additional CSV columns, such as `id,customer.name`. With `values`, the other
    /// fields are left out.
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
    Json,
}

struct Export {
    matches: Matches,
    pass: Pass,
    format: ExportFormat,
    layout: Layout,
    has_rows: bool,
}

/// Export records
///
/// Streams the matching records that exist when the request starts. If compaction has left gaps, newer records follow, so
/// that no key is missing. An NDJSON file can be written to a topic again. If reading fails partway, the connection is
/// closed before the end of the body. The header `x-held-back-partitions` lists the partitions whose newest records are
/// left out, because they are behind an open transaction.
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/export",
    tag = "records",
    operation_id = "export_records",
    params(Selection, FileOptions),
    responses(
        (status = 200, description = "The file", content(
            (String = "application/x-ndjson"),
            (String = "text/csv"),
            (Vec<serde_json::Value> = "application/json"),
        )),
    )
)]
pub(crate) async fn export(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    ParameterPair(selection, file): ParameterPair<Selection, FileOptions>,
) -> Result<Response, Problem> {
    let survey = Survey::new(&file)?;
    let matches = Matches::open(gateway, context, topic, selection, &file).await?;

    let (content_type, extension) = match file.format() {
        ExportFormat::Ndjson => (NDJSON, "ndjson"),
        ExportFormat::Csv => ("text/csv; charset=utf-8", "csv"),
        ExportFormat::Json => (JSON, "json"),
    };
    let disposition = format!("attachment; filename=\"{}.{extension}\"", matches.topic);
    let headers = [
        (CONTENT_TYPE, content_type.to_owned()),
        (CONTENT_DISPOSITION, disposition),
    ];
    let held_back = held_back_header(matches.held_back());

    let mut export = Export {
        layout: find_layout(&matches, survey).await?,
        pass: matches.begin_pass(),
        matches,
        format: file.format(),
        has_rows: false,
    };
    // The first page precedes the status, so that the usual mistakes get a problem document.
    let first = export.head() + &export.next_page().await?;
    let pieces = iter([Ok(first)]).chain(try_unfold(export, Export::next_piece));

    Ok((headers, held_back, Body::from_stream(pieces)).into_response())
}

async fn find_layout(matches: &Matches, mut survey: Survey) -> Result<Layout, Problem> {
    let mut pass = matches.begin_pass();

    while survey.needs_records() && !pass.is_over() {
        matches.check_running()?;
        for record in matches.next_page(&mut pass, PAGE_RECORDS_MAX).await? {
            survey.observe(&record)?;
            consume_budget().await;
        }
    }

    Ok(survey.finish())
}

impl FileOptions {
    fn format(&self) -> ExportFormat {
        self.format.unwrap_or(ExportFormat::Ndjson)
    }
}

impl Export {
    fn head(&self) -> String {
        match self.format {
            ExportFormat::Ndjson => String::new(),
            ExportFormat::Csv => self.layout.csv_head(),
            ExportFormat::Json => "[".to_owned(),
        }
    }

    async fn next_piece(mut self) -> io::Result<Option<(String, Self)>> {
        if self.pass.is_over() {
            return Ok(None);
        }

        match self.next_page().await {
            Ok(page) => Ok(Some((page, self))),
            Err(problem) => {
                tracing::warn!(topic = %self.matches.topic, error = problem.detail(), "export failed");
                Err(io::Error::other(problem.detail()))
            }
        }
    }

    async fn next_page(&mut self) -> Result<String, Problem> {
        let limit = PAGE_RECORDS_MAX.min(PAGE_CELLS_MAX / self.layout.width().max(1));
        let mut out = String::new();

        for record in self.matches.take_page(&mut self.pass, limit).await? {
            match self.format {
                ExportFormat::Csv => self.layout.write_csv(&mut out, &record)?,
                ExportFormat::Ndjson => {
                    self.layout.write_json(&mut out, &record);
                    out.push('\n');
                }
                ExportFormat::Json => {
                    out.push_str(if self.has_rows { ",\n" } else { "\n" });
                    self.layout.write_json(&mut out, &record);
                }
            }
            self.has_rows = true;
            consume_budget().await;
        }

        if self.format == ExportFormat::Json && self.pass.is_over() {
            out.push_str("\n]\n");
        }
        Ok(out)
    }
}
